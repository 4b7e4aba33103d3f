//! The job's side: runs the plans that its worker sends.

use super::{DiagnosisRequest, JobRequest, JobResponse, receive, send};
use crate::cluster::Cluster;
use crate::cluster::explain;
use crate::cluster::scene::ProgramScene;
use crate::cluster::switches;
use crate::kernel::diagnosis::CorePaths;
use crate::kernel::diagnosis::LockAddress;
use crate::kernel::file_system::FileSystem;
use crate::kernel::{ClusterState, Kernel};
use crate::platform::executable::sys_checkpoint::JobCheckpoint;
use crate::platform::executable::sys_process::{finish_run, go_home, with_forked_home};
use crate::platform::function::sys_coverage;
use crate::platform::function::sys_wakers;
use crate::platform::sys_space::leave_nodes;
use seedfast_boundary::Instant;
use seedfast_campaign::execute::refusing_on_panic;
use seedfast_sim::trace::{Memory, TraceSink};
use seedfast_sim::{Broken, Plan, RunOutput, RunRequest, Scene, World};
use std::cell::RefCell;
use std::ops::ControlFlow;
use std::os::unix::net::UnixStream;
use std::rc::Rc;

/// What a run has to know from its beginning, but only an earlier run of the same plan can find.
#[derive(Clone, Default, PartialEq)]
struct Hindsight {
    suspect_locks: Vec<(usize, Vec<LockAddress>)>,
    /// The node and its step at which a debugger takes over.
    stop: Option<(u8, u64)>,
}

type NodeKernels = Vec<Rc<RefCell<Kernel>>>;
type PreparedRun = (Box<dyn Scene>, Rc<ClusterState>, NodeKernels);

/// Keeps the trace, if it is wanted.
struct JobSink<'a>(Option<&'a mut Memory>);

impl TraceSink for JobSink<'_> {
    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        // However a run ends, the world writes its verdict here before it uses statics again.
        leave_nodes();
        self.0.as_mut().map_or(ControlFlow::Continue(()), |memory| memory.write(bytes))
    }
}

impl Cluster {
    /// Runs in the job process until the worker closes the stream.
    pub(super) fn serve(&self, stream: &UnixStream, is_ready: &Result<(), String>) {
        // The parent keeps the counts that the fork inherited.
        sys_coverage::take();
        let mut world = World::new();
        while let Ok((request, _)) = receive::<JobRequest>(stream) {
            let mut trace = Memory::default();
            let response = is_ready.clone().and_then(|()| self.run_here(&mut world, &request, &mut trace));
            finish_run();
            if send(stream, &response, &trace.0).is_err() {
                return;
            }
        }
    }

    /// Boots, and then serves each request from a checkpoint. It returns only when the worker has closed the stream.
    pub(super) fn serve_booted(&self, stream: &UnixStream, boot: &Plan) -> Result<(), String> {
        let failure = |why| format!("the booted world cannot be copied ({why}); ask for fewer jobs");
        sys_coverage::take();
        let (mut world, mut trace) = (World::new(), Memory::default());
        let mut scene = refusing_on_panic(|| self.program_scene(boot))?;
        self.run_boot(&mut world, boot, u64::MAX, &mut scene, &mut JobSink(Some(&mut trace)));
        let checkpoint = JobCheckpoint::take().map_err(failure)?;
        let Ok((request, _)) = receive::<JobRequest>(stream) else { return Ok(()) };
        let run = || self.run_once(&mut world, Some(scene), &request, &mut Hindsight::default(), &mut trace);
        let response =
            if self.has_functions() { with_forked_home(run).map_err(failure).flatten() } else { run() };
        finish_run();
        // If the worker has gone, the next request shows that.
        let _ = send(stream, &response, if request.wants_trace { &trace.0 } else { &[] });
        checkpoint.roll_back()
    }

    fn run_here(
        &self,
        world: &mut World,
        request: &JobRequest,
        trace: &mut Memory,
    ) -> Result<JobResponse, String> {
        if request.diagnosis.is_some() {
            sys_wakers::install();
        }
        let mut hindsight = Hindsight::default();
        let response = self.run_once(world, None, request, &mut hindsight, trace)?;
        if hindsight == Hindsight::default() {
            return Ok(response);
        }
        trace.0.clear();
        self.run_once(world, None, request, &mut hindsight, trace)
    }

    /// Applies what a request changes about a run beside its plan.
    fn configure(&self, request: &JobRequest, hindsight: &Hindsight, state: &ClusterState) -> NodeKernels {
        let kernels: NodeKernels = state.kernels.take().iter().filter_map(std::rc::Weak::upgrade).collect();
        for (node, locks) in &hindsight.suspect_locks {
            kernels[*node].borrow_mut().watch_locks(locks.clone());
        }
        if let Some(DiagnosisRequest { environment, core_files, .. }) = &request.diagnosis {
            state.findings.is_tainted.set(true);
            for (kernel, node) in kernels.iter().zip(0..) {
                let step = hindsight.stop.filter(|(stopped, _)| *stopped == node).map(|(_, step)| step);
                let paths = core_files
                    .as_ref()
                    .map(|files| CorePaths { core: files.core(), executable: files.executable() });
                kernel.borrow_mut().begin_diagnosis(step, paths, environment);
            }
        }
        state.switches.recorded.replace(request.wants_switches.then(Vec::new));
        if request.is_on_ext4 {
            state.files.crash_rules.set(self.crash_rules(FileSystem::Ext4));
        }
        kernels
    }

    /// Returns the scene of a request, after its boot if it has one.
    fn prepare(
        &self,
        world: &mut World,
        booted: Option<ProgramScene>,
        request: &JobRequest,
        hindsight: &Hindsight,
        sink: &mut JobSink<'_>,
    ) -> Result<PreparedRun, String> {
        let Some(boot) = self.boot_of(&request.plan) else {
            let (scene, state) = refusing_on_panic(|| self.scene_and_state(&request.plan, request.seed))?;
            let kernels = self.configure(request, hindsight, &state);
            return Ok((scene, state, kernels));
        };
        let of_seed = refusing_on_panic(|| self.program_scene(&request.plan))?;
        self.configure(request, hindsight, &of_seed.state);
        let mut scene = match booted {
            Some(scene) => scene,
            None => {
                let mut scene = self.program_scene(&boot)?;
                self.configure(request, hindsight, &scene.state);
                // The boot is the same under every crash model.
                scene.state.files.crash_rules.set(self.crash_rules(self.crashes.file_system));
                self.run_boot(world, &boot, request.until.unwrap_or(u64::MAX), &mut scene, sink);
                leave_nodes();
                scene
            }
        };
        scene.adopt(of_seed);
        let (state, kernels) = (scene.state.clone(), scene.kernels.clone());
        Ok((Box::new(scene), state, kernels))
    }

    fn run_once(
        &self,
        world: &mut World,
        booted: Option<ProgramScene>,
        request: &JobRequest,
        hindsight: &mut Hindsight,
        trace: &mut Memory,
    ) -> Result<JobResponse, String> {
        let mut sink = JobSink(request.wants_trace.then_some(&mut *trace));
        let (mut scene, state, kernels) = self.prepare(world, booted, request, hindsight, &mut sink)?;
        let plan = switches::for_world(&request.plan);
        let until = request.until.map(Instant::from_nanos);
        let run =
            RunRequest { until, history: request.wants_history, ..RunRequest::whole(request.seed, &plan) };
        let run_rest = if self.times.boots_once { World::run_booted } else { World::run_branch };
        let output = run_rest(world, run, request.branch, &mut *scene, &mut sink);
        go_home();
        hindsight.suspect_locks = state.findings.suspect_locks.take();
        if request.diagnosis.is_some() && explain::is_pile_up(&output) {
            // The run ended before the judge of deadlocks, and a cycle of locks may be what the threads wait behind.
            let suspects = kernels
                .iter()
                .enumerate()
                .filter_map(|(node, kernel)| Some((node, kernel.borrow_mut().deadlock().err()?)));
            hindsight.suspect_locks = suspects.collect();
        }
        let explanation = request.diagnosis.as_ref().map(|DiagnosisRequest { stop, .. }| {
            let (explanation, step) =
                explain::assemble(&kernels, &output, &trace.0, plan.schedule.end, stop.unwrap_or_default());
            hindsight.stop = stop.and(step);
            leave_nodes();
            explanation
        });
        // The world keeps the kernels until its next run.
        kernels
            .iter()
            .filter_map(|kernel| kernel.try_borrow_mut().ok())
            .for_each(|mut kernel| kernel.discard_processes());
        state.findings.core_error.take().map_or(Ok(()), Err)?;
        let RunOutput { outcome, history, is_cut, is_judged_at_end, .. } = output;
        let place = state.findings.place.take().map(|(_, place)| format!(", {place}")).unwrap_or_default();
        Ok(JobResponse {
            broken: outcome.broken.map(|Broken { violation, at, event }| {
                (violation.invariant, violation.what + &place, at, event)
            }),
            trace_hash: outcome.trace_hash,
            counts: [outcome.trace_bytes, outcome.events, outcome.delivered, outcome.sim_nanos],
            effects: outcome.effects.into_iter().map(|(name, count)| (name.to_owned(), count)).collect(),
            probes: outcome.probes,
            losses_beyond_ext4: state.findings.losses_beyond_ext4.take(),
            declared: state.findings.declared.take(),
            executed: state.findings.executed.take(),
            history,
            explanation,
            switches: state.switches.recorded.take().unwrap_or_default(),
            is_cut,
            is_judged_at_end,
            is_tainted: state.findings.is_tainted.get(),
            needs_hindsight: !hindsight.suspect_locks.is_empty(),
            coverage: sys_coverage::take(),
        })
    }
}
