//! Runs plans in a job process, one for each worker thread and cluster.
//!
//! The statics of a process can belong to only one node at a time, so worlds with programs cannot share it. A job is a
//! fork of the worker, and therefore has the cluster with all of its closures. It runs one plan after another. If the
//! cluster [boots once](crate::boot), a job runs one boot and returns to its end after each plan.

use crate::cluster::Cluster;
use crate::file_system::{FileSystem, stricter_than_ext4};
use crate::image::sys_checkpoint::JobCheckpoint;
use crate::image::sys_process::{finish_run, go_home, with_forked_home};
use crate::imports;
use crate::kernel::diagnosis::LockAddress;
use crate::kernel::{ClusterState, Kernel};
use crate::scene::ProgramScene;
use crate::switches;
use crate::sys_coverage::{self, CoverageCounts};
use crate::sys_job::JobProcess;
use crate::sys_space::leave_nodes;
use crate::{explain, sys_wakers};
use seedfast_boundary::Instant;
use seedfast_campaign::execute::refusing_on_panic;
use seedfast_sim::draw::Branch;
use seedfast_sim::explanation::{Explanation, ExplanationRequest, StopPoint};
use seedfast_sim::trace::{Memory, NoTrace, TraceSink};
use seedfast_sim::{
    Broken, Outcome, Plan, PlanExecutor, RunOutput, RunRequest, Scenario, Scene, Schedule, Timed, Violation,
    World,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufReader, Read, Write};
use std::ops::ControlFlow;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::{Arc, Mutex, PoisonError, Weak};

/// The number of runs after which a job is replaced. Memory that libc allocates for a node is never freed.
const RUNS_PER_JOB: u32 = 2_000;

#[derive(Default, Serialize, Deserialize)]
struct JobRequest {
    seed: u64,
    plan: Plan,
    branch: Option<Branch>,
    until: Option<u64>,
    wants_history: bool,
    wants_trace: bool,
    /// Whether the crash model of ext4 replaces that of the cluster.
    is_on_ext4: bool,
    wants_switches: bool,
    diagnosis: Option<DiagnosisRequest>,
}

/// What makes a run a diagnostic replay.
#[derive(Serialize, Deserialize)]
struct DiagnosisRequest {
    environment: Vec<(String, String)>,
    stop: Option<StopPoint>,
}

/// What a run has to know from its beginning, but only an earlier run of the same plan can find.
#[derive(Clone, Default, PartialEq)]
struct Hindsight {
    suspect_locks: Vec<(usize, Vec<LockAddress>)>,
    /// The node and its step at which a debugger takes over.
    stop: Option<(u8, u64)>,
}

/// The results of a run. The bytes of its trace follow.
#[derive(Serialize, Deserialize)]
struct JobResponse {
    /// The invariant, what happened, the time and the event.
    broken: Option<(String, String, u64, u64)>,
    trace_hash: u128,
    /// The bytes of the trace, its events, the delivered messages and the simulated nanoseconds.
    counts: [u64; 4],
    effects: BTreeMap<String, u64>,
    probes: BTreeMap<String, u64>,
    declared: BTreeSet<String>,
    executed: BTreeSet<PathBuf>,
    history: String,
    switches: Vec<Timed>,
    explanation: Option<Explanation>,
    losses_beyond_ext4: Vec<String>,
    is_cut: bool,
    is_judged_at_end: bool,
    is_tainted: bool,
    /// Whether the verdict needs a second run from the beginning, which a job that has booted cannot make.
    needs_hindsight: bool,
    coverage: CoverageCounts,
}

type NodeKernels = Vec<Rc<RefCell<Kernel>>>;

/// Keeps the trace, if it is wanted.
struct JobSink<'a>(Option<&'a mut Memory>);

impl TraceSink for JobSink<'_> {
    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        // However a run ends, the world writes its verdict here before it uses statics again.
        leave_nodes();
        self.0.as_mut().map_or(ControlFlow::Continue(()), |memory| memory.write(bytes))
    }
}

struct ClusterJob {
    cluster: Weak<Mutex<BTreeSet<&'static str>>>,
    process: JobProcess,
    runs: u32,
    /// The boot that it continues with each plan.
    boot: Option<Plan>,
}

thread_local! {
    static JOBS: RefCell<Vec<ClusterJob>> = const { RefCell::new(Vec::new()) };
}

/// Sends a value and the bytes that belong to it.
fn send(mut to: &UnixStream, value: &impl Serialize, bytes: &[u8]) -> io::Result<()> {
    let value = serde_json::to_vec(value)?;
    to.write_all(&[&value.len().to_ne_bytes()[..], &bytes.len().to_ne_bytes(), &value].concat())?;
    to.write_all(bytes)
}

fn receive<T: DeserializeOwned>(from: &UnixStream) -> io::Result<(T, Vec<u8>)> {
    // The two sides take turns, so that the buffer cannot read beyond this message.
    let (mut from, mut lengths) = (BufReader::new(from), [[0; 8]; 2]);
    from.read_exact(lengths.as_flattened_mut())?;
    let [mut value, mut bytes] = lengths.map(|length| vec![0; usize::from_ne_bytes(length)]);
    from.read_exact(&mut value)?;
    from.read_exact(&mut bytes)?;
    Ok((serde_json::from_slice(&value)?, bytes))
}

impl Cluster {
    /// Runs in the job process until the worker closes the stream.
    fn serve(&self, stream: &UnixStream, is_ready: &Result<(), String>) {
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
    fn serve_booted(&self, stream: &UnixStream, boot: &Plan) -> Result<(), String> {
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
        if let Some(DiagnosisRequest { environment, .. }) = &request.diagnosis {
            state.findings.is_tainted.set(true);
            for (kernel, node) in kernels.iter().zip(0..) {
                let step = hindsight.stop.filter(|(stopped, _)| *stopped == node).map(|(_, step)| step);
                kernel.borrow_mut().begin_diagnosis(step, environment);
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
    ) -> Result<(Box<dyn Scene>, Rc<ClusterState>, NodeKernels), String> {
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

    /// Removes this thread's job for the cluster from the list, or starts one.
    fn take_job(&self, plan: &Plan, seed: u64, boot: Option<Plan>) -> Result<ClusterJob, String> {
        let cluster = Arc::downgrade(&self.declared);
        let running = JOBS.with_borrow_mut(|jobs| {
            jobs.retain(|job| job.cluster.strong_count() > 0);
            let is_alike =
                |job: &ClusterJob| job.cluster.ptr_eq(&cluster) && job.boot.is_some() == boot.is_some();
            jobs.iter().position(is_alike).map(|index| jobs.swap_remove(index))
        });
        if let Some(job) = running.filter(|job| job.boot == boot) {
            return Ok(job);
        }
        imports::warn_once();
        self.check_executables()?;
        // The first world of a process installs a panic hook. A fork while another thread does that would inherit the
        // lock, so an empty run makes sure that it is over.
        let mut scene = refusing_on_panic(|| self.scene(plan, seed))?;
        World::new().run(0, &Schedule::default(), &mut *scene, &mut NoTrace);
        drop(scene);
        let serve = |stream, is_ready: Result<(), String>| {
            let is_ready =
                is_ready.and_then(|()| boot.as_ref().map_or(Ok(()), |boot| self.serve_booted(&stream, boot)));
            self.serve(&stream, &is_ready);
        };
        let process = JobProcess::start(self.times.spin_limit, serve).map_err(|why| {
            format!("no process can be started for its programs ({why}); ask for fewer jobs")
        })?;
        Ok(ClusterJob { cluster, process, runs: 0, boot })
    }

    /// Returns the results of a run and the bytes of its trace.
    fn run_in_job(&self, request: &JobRequest) -> Result<(JobResponse, Vec<u8>), String> {
        let may_skip_boot =
            request.diagnosis.is_none() && request.until.is_none_or(|until| until >= self.boot_end());
        if let Some(boot) = self.boot_of(&request.plan).filter(|_| may_skip_boot) {
            let results = self.exchange(request, Some(boot))?;
            if !results.0.needs_hindsight {
                return Ok(results);
            }
        }
        self.exchange(request, None)
    }

    fn exchange(&self, request: &JobRequest, boot: Option<Plan>) -> Result<(JobResponse, Vec<u8>), String> {
        let mut job = self.take_job(&request.plan, request.seed, boot)?;
        let exchanged = send(&job.process.stream, request, &[]).and_then(|()| receive(&job.process.stream));
        let (response, bytes): (Result<JobResponse, String>, _) = exchanged.map_err(|_| {
            let how = job.process.stop();
            format!("the process of its programs ended ({how}); check whether the machine ran out of memory")
        })?;
        job.runs += 1;
        response.iter().for_each(|response| sys_coverage::add(&response.coverage));
        let is_worn = job.runs >= RUNS_PER_JOB || response.as_ref().is_ok_and(|response| response.is_tainted);
        // A return to the checkpoint undoes both.
        if !is_worn || job.boot.is_some() {
            JOBS.with_borrow_mut(|jobs| jobs.push(job));
        }
        Ok((response?, bytes))
    }

    fn run_branch(
        &self,
        request: RunRequest<'_>,
        branch: Option<Branch>,
        trace: &mut dyn TraceSink,
    ) -> Result<RunOutput, String> {
        let request = JobRequest {
            seed: request.seed,
            plan: request.plan.clone(),
            branch,
            until: request.until.map(Instant::as_nanos),
            wants_history: request.history,
            wants_trace: !trace.discards(),
            wants_switches: false,
            diagnosis: None,
            is_on_ext4: false,
        };
        let (mut response, bytes) = self.run_in_job(&request)?;
        if let Some((_, what, ..)) = &mut response.broken
            && !response.losses_beyond_ext4.is_empty()
            && request.branch.is_none()
        {
            let on_ext4 = JobRequest { is_on_ext4: true, wants_trace: false, until: None, ..request };
            if self.run_in_job(&on_ext4)?.0.broken.is_none() {
                *what += &stricter_than_ext4(&response.losses_beyond_ext4);
            }
        }
        // The run is over, so it does not matter whether the sink wants more.
        let _ = trace.write(&bytes);
        let declared = response.declared.iter().map(|name| seedfast_campaign::names::kept(name));
        self.declared.lock().unwrap_or_else(PoisonError::into_inner).extend(declared);
        self.executables.used.lock().unwrap_or_else(PoisonError::into_inner).append(&mut response.executed);
        let [trace_bytes, events, delivered, sim_nanos] = response.counts;
        let outcome = Outcome {
            broken: response.broken.map(|(invariant, what, at, event)| Broken {
                violation: Violation { invariant, what },
                at,
                event,
            }),
            trace_hash: response.trace_hash,
            trace_bytes,
            events,
            delivered,
            sim_nanos,
            effects: response
                .effects
                .iter()
                .map(|(name, count)| (seedfast_campaign::names::kept(name), *count))
                .collect(),
            probes: response.probes,
        };
        let JobResponse { history, is_cut, is_judged_at_end, .. } = response;
        Ok(RunOutput { outcome, history, events: String::new(), is_cut, is_judged_at_end })
    }
}

impl PlanExecutor for Cluster {
    fn list_drawn_faults(&self, seed: u64, plan: &Plan) -> Result<Option<Plan>, String> {
        let request = JobRequest { seed, plan: plan.clone(), wants_switches: true, ..JobRequest::default() };
        let listed = self.run_in_job(&request)?.0.switches;
        Ok((!listed.is_empty()).then(|| switches::with_listed(plan, listed)))
    }

    fn execute(&self, request: RunRequest<'_>, trace: &mut dyn TraceSink) -> Result<RunOutput, String> {
        self.run_branch(request, None, trace)
    }

    fn explain(
        &self,
        request: ExplanationRequest<'_>,
        trace: &mut dyn TraceSink,
    ) -> Result<Option<Explanation>, String> {
        let (response, bytes) = self.run_in_job(&JobRequest {
            seed: request.run.seed,
            plan: request.run.plan.clone(),
            until: request.run.until.map(Instant::as_nanos),
            wants_trace: true,
            diagnosis: Some(DiagnosisRequest {
                environment: request.environment.to_vec(),
                stop: request.stop,
            }),
            ..JobRequest::default()
        })?;
        let _ = trace.write(&bytes);
        Ok(response.explanation)
    }

    fn inputs(&self) -> Vec<(String, Vec<u8>)> {
        let mut inputs = Vec::new();
        for program in &self.programs {
            let mut add = |what: String, bytes: &[u8]| {
                inputs.push((format!("{what} of `{}`", program.name), bytes.to_vec()))
            };
            program.files.iter().for_each(|(path, bytes)| add(format!("the file {path}"), bytes));
            program
                .environment
                .iter()
                .for_each(|(name, value)| add(format!("the variable {name}"), value.as_bytes()));
            program
                .arguments
                .iter()
                .zip(1..)
                .for_each(|(value, number)| add(format!("argument {number}"), value.as_bytes()));
        }
        inputs
    }

    fn code_files(&self) -> Vec<String> {
        self.known_code()
    }

    fn machine_path_of(&self, on_node: &str) -> String {
        self.executables.on_machine(on_node.as_ref()).display().to_string()
    }

    fn execute_branch(&self, request: RunRequest<'_>, branch: Branch) -> Result<RunOutput, String> {
        self.run_branch(request, Some(branch), &mut NoTrace)
    }
}
