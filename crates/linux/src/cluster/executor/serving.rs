//! The job's side: runs the plans that its worker sends.

use super::checkpoints::CheckpointSettings;
use super::requests;
use crate::cluster::Cluster;
use crate::cluster::plan::switches;
use crate::cluster::run::copies;
use crate::cluster::run::explain;
use crate::cluster::run::scene::{PreparedRun, ProgramScene, RunVariant};
use crate::cluster::spec::limits;
use crate::job::messages::{
    BootReport, DiagnosisRequest, JobMessage, JobQuery, JobRequest, JobResponse, JobStream, RunControl,
    receive, send,
};
use crate::job::{JobScenario, JobSettings};
use crate::kernel::diagnosis::CorePaths;
use crate::kernel::file_system::FileSystem;
use crate::kernel::progress::LockAddress;
use crate::kernel::settings::StartMode;
use crate::kernel::{ClusterProgress, Kernel};
use crate::platform::executable::sys_process::{finish_run, go_home, with_forked_home};
use crate::platform::function::{sys_coverage, sys_wakers};
use crate::platform::leave_nodes;
use crate::platform::machine_files::{self, PathAspect};
use crate::platform::sys_status::{abandon_after_panic, job_status};
use seedfast_boundary::Instant;
use seedfast_campaign::execute::refusing_on_panic;
use seedfast_sim::MachineReads;
use seedfast_sim::sorting::CollectTree;
use seedfast_sim::trace::TraceSink;
use seedfast_sim::{Plan, RunOutput, RunRequest, World, run_booted, run_plan, run_rest};
use std::any::Any;
use std::cell::RefCell;
use std::io::BufReader;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

/// What a run has to know from its beginning, but only an earlier run of the same plan can find.
#[derive(Clone, Default, PartialEq)]
struct Hindsight {
    suspect_locks: Vec<(usize, Vec<LockAddress>)>,
    /// The node and its step at which a debugger takes over.
    stop: Option<(u8, u64)>,
}

/// How far a run has come before it is completed.
pub(super) enum RunStart {
    Cold,
    Booted(ProgramScene),
    /// It has its plan, and has written these pieces of the trace since the boot.
    Begun(ProgramScene, Vec<Vec<u8>>),
}

pub(super) fn variant_of(request: &JobRequest) -> RunVariant<'_> {
    RunVariant {
        overtime: request.overtime.unwrap_or(0),
        loops: request.loops.as_deref().unwrap_or_default(),
        records_switches: request.query == Some(JobQuery::Switches),
        crash_model: (request.control == Some(RunControl::Ext4)).then_some(FileSystem::Ext4),
        starts: match request.control {
            Some(RunControl::Starts(mode)) => mode,
            _ => StartMode::Drawn,
        },
        boot_limit: None,
    }
}

/// Sends the trace to the worker, if it is wanted.
struct JobSink<'a> {
    stream: &'a JobStream,
    is_wanted: bool,
    /// The latest piece, and its offset. It is held back because it may have a verdict that a second run replaces.
    held: Vec<u8>,
    offset: u64,
    /// The whole trace, which only a diagnostic replay needs.
    kept: Option<Vec<u8>>,
    /// The progress of a first attempt. What follows a loop that it finds is not sent, because the next attempt replaces it.
    attempt: Option<Rc<ClusterProgress>>,
}

impl<'a> JobSink<'a> {
    fn new(stream: &'a JobStream, request: &JobRequest) -> Self {
        let kept = request.diagnosis.is_some().then(Vec::new);
        JobSink { stream, is_wanted: request.wants_trace, held: Vec::new(), offset: 0, kept, attempt: None }
    }

    /// Sends a message with the piece that is held.
    fn send(&mut self, message: &JobMessage) {
        // If the worker has gone, the next request shows that.
        let _ = send(self.stream, message, &self.held);
        self.offset += self.held.len() as u64;
        self.held.clear();
    }
}

impl TraceSink for JobSink<'_> {
    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        // However a run ends, the world writes its verdict here before it uses statics again.
        leave_nodes();
        if let Some(kept) = &mut self.kept {
            kept.extend_from_slice(bytes);
        }
        if !self.held.is_empty() {
            self.send(&JobMessage::Progress(self.offset));
        }
        if self.is_wanted
            && self.attempt.as_ref().is_none_or(|progress| progress.findings.counting_loop.get().is_none())
        {
            self.held.extend_from_slice(bytes);
        }
        ControlFlow::Continue(())
    }
}

/// Returns `None` when the worker has closed the stream.
pub(super) fn next_request(stream: &JobStream) -> Option<JobRequest> {
    // The worker awaits each response, so that the buffer cannot read beyond this message.
    receive(BufReader::new(&stream.input)).ok().map(|(request, _)| request)
}

impl JobScenario for Cluster {
    fn identity(&self) -> Weak<dyn Any + Send + Sync> {
        Arc::downgrade(&self.declared) as Weak<_>
    }

    fn node_programs(&self) -> Vec<(&'static str, bool)> {
        self.nodes().map(|(program, _)| (program.name, program.role.is_in_boot())).collect()
    }

    fn end_of_boot(&self) -> u64 {
        self.boot_end()
    }

    fn job_settings(&self) -> Result<JobSettings, String> {
        self.check_executables()?;
        CheckpointSettings::get()?;
        Ok(JobSettings {
            spin_limit: self.times.spin_limit,
            resident_limit: self.growth.resident_limit(),
            has_functions: self.has_functions(),
        })
    }

    fn serve_requests(&self, stream: &JobStream, is_ready: Result<(), String>, boot: Option<&Plan>) {
        match boot {
            Some(boot) => self.serve_booted(stream, is_ready, boot),
            None => self.serve(stream, &is_ready),
        }
    }
}

impl Cluster {
    /// Runs in the job process until the worker closes the stream.
    fn serve(&self, stream: &JobStream, is_ready: &Result<(), String>) {
        // The parent keeps the counts that the fork inherited.
        sys_coverage::take();
        let mut world = World::new();
        while let Some(request) = next_request(stream) {
            let mut sink = JobSink::new(stream, &request);
            let response = is_ready.clone().and_then(|()| self.run_here(&mut world, &request, &mut sink));
            finish_run();
            sink.send(&JobMessage::Ended(response.map(Box::new)));
        }
    }

    /// Boots, and then serves each request from a checkpoint. It returns only when the worker has closed the stream.
    fn serve_booted(&self, stream: &JobStream, is_ready: Result<(), String>, boot: &Plan) {
        sys_coverage::take();
        let mut world = World::new();
        let mut sink = JobSink::new(stream, &JobRequest { wants_trace: true, ..JobRequest::default() });
        let mut scene = match is_ready
            .and_then(|()| refusing_on_panic(|| self.boot_scene(boot, RunVariant::default())))
        {
            Ok(scene) => scene,
            Err(why) => {
                sink.send(&JobMessage::Booted(None));
                return self.serve(stream, &Err(why));
            }
        };
        sink.attempt = Some(scene.progress.clone());
        self.run_boot(&mut world, boot, u64::MAX, &mut scene, &mut sink);
        sink.send(&JobMessage::Booted(None));
        self.serve_from_checkpoint(world, scene, sink);
    }

    /// Like [`Self::serve_booted`], in the job whose boot decides how long the warm-up is.
    pub(in crate::cluster) fn serve_measured(
        &mut self,
        stream: &JobStream,
        is_ready: Result<(), String>,
        boot: &Plan,
    ) {
        sys_coverage::take();
        let mut world = World::new();
        let mut sink = JobSink::new(stream, &JobRequest { wants_trace: true, ..JobRequest::default() });
        let ready = is_ready.and_then(|()| self.boot_scene(boot, RunVariant::default())).ok().and_then(
            |mut scene| {
                sink.attempt = Some(scene.progress.clone());
                self.watch_first_boot(&mut world, boot, &mut scene, &mut sink, JobSink::send).then_some(scene)
            },
        );
        let Some(mut scene) = ready else {
            finish_run();
            sink.send(&JobMessage::Booted(None));
            // The worker ends the job, and with it the processes of the boot.
            return drop(next_request(stream));
        };
        let report = BootReport {
            ready_at: world.now().as_nanos(),
            start_costs: scene.progress.recovery.costs.starts(),
            executed: scene.progress.findings.executed.borrow().clone(),
        };
        self.apply_boot_report(&report);
        self.finish_boot(&mut world, u64::MAX, &mut scene, &mut sink);
        sink.send(&JobMessage::Booted(Some(report.into())));
        self.serve_from_checkpoint(world, scene, sink);
    }

    fn serve_from_checkpoint(&self, mut world: World, scene: ProgramScene, mut sink: JobSink<'_>) {
        let Some((request, start)) = self.begin_run(&mut world, scene, sink.stream) else { return };
        sink.is_wanted = request.wants_trace;
        let run = || self.run_once(&mut world, start, &request, &mut Hindsight::default(), &mut sink);
        let response = if self.has_functions() { with_forked_home(run) } else { run() };
        finish_run();
        sink.send(&JobMessage::Ended(response.map(Box::new)));
        self.leave_run(&request, sink.stream);
    }

    fn run_here(
        &self,
        world: &mut World,
        request: &JobRequest,
        sink: &mut JobSink<'_>,
    ) -> Result<JobResponse, String> {
        if request.diagnosis.is_some() && self.has_functions() {
            sys_wakers::install();
        }
        let mut hindsight = Hindsight::default();
        let response = self.run_once(world, RunStart::Cold, request, &mut hindsight, sink)?;
        if hindsight == Hindsight::default() {
            return Ok(response);
        }
        *sink = JobSink::new(sink.stream, request);
        self.run_once(world, RunStart::Cold, request, &mut hindsight, sink)
    }

    /// Sorts what a run has read of the machine, by the paths on a node.
    fn reads_on_node(&self, recorded: Vec<(PathAspect, PathBuf)>) -> MachineReads {
        let mut reads = MachineReads::default();
        let files = self.programs.iter().flat_map(|program| &program.files);
        let origins = files.filter_map(|(_, contents)| contents.origin.as_ref());
        let inspected = origins.filter(|origin| origin.is_inspected.load(Ordering::Relaxed));
        reads.sources.extend(inspected.map(|origin| origin.path.clone()));
        for (aspect, path) in recorded {
            let paths = match aspect {
                PathAspect::Copy | PathAspect::StandIn => {
                    reads.sources.insert(path.display().to_string());
                    continue;
                }
                PathAspect::Contents => &mut reads.contents,
                PathAspect::Listing => &mut reads.listings,
                PathAspect::Entry => &mut reads.entries,
            };
            paths.insert(self.executables.on_node(&path).display().to_string());
        }
        reads
    }

    /// Makes the kernels watch what a request and an earlier run ask for.
    fn instrument(kernels: &[Rc<RefCell<Kernel>>], request: &JobRequest, hindsight: &Hindsight) {
        for (node, locks) in &hindsight.suspect_locks {
            kernels[*node].borrow_mut().watch_locks(locks.clone());
        }
        if let Some(DiagnosisRequest { environment, core_files, .. }) = &request.diagnosis {
            for (kernel, node) in kernels.iter().zip(0..) {
                let step = hindsight.stop.filter(|(stopped, _)| *stopped == node).map(|(_, step)| step);
                let paths = core_files.as_ref().map(|files| CorePaths {
                    core: files.core(),
                    executable: files.executable(),
                    libraries: files.libraries(),
                });
                kernel.borrow_mut().begin_diagnosis(step, paths, environment);
            }
        }
    }

    /// Returns the scene of a request, after its boot if it has one.
    fn prepare(
        &self,
        world: &mut World,
        start: RunStart,
        request: &JobRequest,
        hindsight: &Hindsight,
        sink: &mut JobSink<'_>,
    ) -> Result<PreparedRun, String> {
        let booted = match start {
            RunStart::Cold => None,
            RunStart::Booted(scene) => Some(scene),
            RunStart::Begun(scene, trace) => {
                trace.iter().for_each(|piece| _ = sink.write(piece));
                let (progress, kernels) = (scene.progress.clone(), scene.kernels.clone());
                return Ok((Box::new(scene), progress, kernels));
            }
        };
        let variant = variant_of(request);
        let Some(boot) = self.boot_of(&request.plan) else {
            let (scene, progress, kernels) =
                refusing_on_panic(|| self.prepared_run(&request.plan, request.seed, variant))?;
            Self::instrument(&kernels, request, hindsight);
            return Ok((scene, progress, kernels));
        };
        let of_seed = refusing_on_panic(|| self.program_scene(&request.plan, request.seed, variant))?;
        Self::instrument(&of_seed.kernels, request, hindsight);
        let mut scene = match booted {
            Some(scene) => scene,
            None => {
                // The boot is the same in every control.
                let mut scene = self.boot_scene(
                    &boot,
                    RunVariant { crash_model: None, starts: StartMode::Drawn, ..variant },
                )?;
                Self::instrument(&scene.kernels, request, hindsight);
                sink.attempt = request.loops.is_none().then(|| scene.progress.clone());
                self.run_boot(world, &boot, request.until.unwrap_or(u64::MAX), &mut scene, sink);
                leave_nodes();
                scene
            }
        };
        scene.adopt(of_seed);
        let (progress, kernels) = (scene.progress.clone(), scene.kernels.clone());
        Ok((Box::new(scene), progress, kernels))
    }

    fn run_once(
        &self,
        world: &mut World,
        start: RunStart,
        request: &JobRequest,
        hindsight: &mut Hindsight,
        sink: &mut JobSink<'_>,
    ) -> Result<JobResponse, String> {
        let complete = match start {
            RunStart::Begun(..) => run_rest,
            _ if self.times.boots_once => run_booted,
            _ => run_plan,
        };
        let (mut scene, progress, kernels) = self.prepare(world, start, request, hindsight, sink)?;
        sink.attempt = request.loops.is_none().then(|| progress.clone());
        requests::seek(&kernels, request);
        let plan = switches::for_world(&request.plan);
        let until = request.until.map(Instant::from_nanos);
        let run =
            RunRequest { until, history: request.wants_history, ..RunRequest::whole(request.seed, &plan) };
        let mut output = complete(world, run, request.branch, &mut *scene, sink);
        if job_status().has_kernel_panicked() {
            abandon_after_panic(
                output.outcome.broken.as_ref().map_or("a panic", |broken| &broken.violation.what),
            );
        }
        go_home();
        let is_in_counting_loop =
            request.loops.is_some() && kernels.iter().any(|kernel| kernel.borrow().is_in_counting_loop());
        let reads = Vec::from_iter(machine_files::take_reads());
        hindsight.suspect_locks = progress.findings.suspect_locks.take();
        if request.diagnosis.is_some() && explain::is_pile_up(&output) {
            // The run ended before the judge of deadlocks, and a cycle of locks may be what the threads wait behind.
            let suspects = kernels
                .iter()
                .enumerate()
                .filter_map(|(node, kernel)| Some((node, kernel.borrow_mut().deadlock().err()?)));
            hindsight.suspect_locks = suspects.collect();
        }
        output.outcome.activity = progress.activity.take();
        output.outcome.activity.start_costs = progress.recovery.costs.starts();
        let sender = requests::collect(&kernels, &request.plan, &mut output.outcome.activity);
        let mut explanation = request.diagnosis.as_ref().map(|DiagnosisRequest { stop, files, .. }| {
            if let Some(files) = files {
                return copies::copy_files(
                    &kernels,
                    &output,
                    sink.kept.as_deref().unwrap_or_default(),
                    files,
                );
            }
            let (explanation, step) = explain::assemble(
                &kernels,
                &output,
                sink.kept.as_deref().unwrap_or_default(),
                plan.schedule.end.max(output.outcome.sim_nanos),
                stop.unwrap_or_default(),
            );
            hindsight.stop = stop.and(step);
            leave_nodes();
            explanation
        });
        // A run with late clients and no overtime is repeated for the end of its trace.
        let is_repeated =
            request.wants_trace && request.overtime.is_none() && progress.findings.has_late_clients.get();
        if explanation.is_none() && !is_repeated && request.query != Some(JobQuery::Trace) {
            explain::locate_hangs(&mut output.outcome.failures, |node| {
                let snapshot = kernels[node].borrow_mut().final_snapshot();
                leave_nodes();
                // What a runtime reads for its dump is no input of this run or the next.
                drop(machine_files::take_reads());
                snapshot
            });
        }
        // The world keeps the kernels until its next run.
        kernels
            .iter()
            .filter_map(|kernel| kernel.try_borrow_mut().ok())
            .for_each(|mut kernel| kernel.discard_processes());
        progress.findings.core_error.take().map_or(Ok(()), Err)?;
        if let Some((_, path)) = reads.iter().find(|(aspect, _)| *aspect == PathAspect::StandIn) {
            return Err(format!(
                "this run reads {}, of which the bundle has only the hash; replay it in a directory that has that \
                 version of the file",
                path.display()
            ));
        }
        let RunOutput { mut outcome, history, is_cut, is_judged_at_end, .. } = output;
        self.attribute_to_request(&request.plan, &outcome.activity, &mut outcome.failures);
        if let Some(explanation) = &mut explanation {
            self.attribute_to_request(&request.plan, &outcome.activity, &mut explanation.failures);
        }
        // A missing timeout is found only now.
        let end = (!outcome.failures.is_empty()).then_some((outcome.sim_nanos, outcome.events));
        for failure in &mut outcome.failures {
            failure.what += limits::advice(&failure.identity.invariant);
        }
        let reports_reads = request.wants_reads || (end.is_some() && request.query.is_none());
        Ok(JobResponse {
            failures: outcome.failures,
            detected: outcome.broken.map(|broken| (broken.at, broken.event)).or(end),
            trace_hash: outcome.trace_hash,
            counts: [outcome.trace_bytes, outcome.events, outcome.delivered, outcome.sim_nanos],
            effects: outcome.effects.into_iter().map(|(name, count)| (name.to_owned(), count)).collect_map(),
            probes: outcome.probes,
            evidence: outcome.evidence,
            activity: outcome.activity,
            sender,
            losses_beyond_ext4: progress.findings.losses_beyond_ext4.take(),
            declared: progress.findings.declared.take(),
            executed: progress.findings.executed.take(),
            reads: reports_reads.then(|| self.reads_on_node(reads)),
            calls_left: kernels.iter().map(|kernel| kernel.borrow_mut().calls_left()).sum(),
            history,
            explanation,
            switches: progress.switches.take().recorded,
            is_cut,
            is_judged_at_end,
            is_tainted: request.diagnosis.is_some() || progress.findings.is_tainted.get(),
            has_late_clients: progress.findings.has_late_clients.get(),
            has_cached_start: progress.findings.has_cached_start.get(),
            needs_hindsight: !hindsight.suspect_locks.is_empty(),
            counting_loop: progress.findings.counting_loop.get(),
            is_in_counting_loop,
            coverage: sys_coverage::take(),
        })
    }
}
