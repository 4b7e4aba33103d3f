//! Runs plans in a job process, one for each worker thread and cluster.
//!
//! The statics of a process can belong to only one node at a time, so worlds with programs cannot share it. A job is a
//! fork of the worker, and therefore has the cluster with all of its closures. It runs one plan after another. If the
//! cluster [boots once](crate::cluster::boot), a job runs one boot and returns to its end after each plan.

mod serving;
pub(crate) mod sys_job;

use crate::cluster::Cluster;
use crate::cluster::switches;
use crate::job::sys_job::JobProcess;
use crate::kernel::file_system::stricter_than_ext4;
use crate::platform::function::imports;
use crate::platform::function::sys_coverage::{self, CoverageCounts};
use seedfast_boundary::Instant;
use seedfast_campaign::CoreFiles;
use seedfast_campaign::execute::refusing_on_panic;
use seedfast_sim::draw::Branch;
use seedfast_sim::explanation::{Explanation, ExplanationRequest, StopPoint};
use seedfast_sim::trace::{NoTrace, TraceSink};
use seedfast_sim::{
    Broken, Outcome, Plan, PlanExecutor, RunOutput, RunRequest, Scenario, Schedule, Timed, Violation, World,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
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
    core_files: Option<CoreFiles>,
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
                core_files: CoreFiles::requested(),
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
            for (path, contents) in &program.files {
                // Inputs are only compared, and a file may be large.
                add(
                    format!("the file {path}"),
                    &seedfast_boundary::checksum::xxh3_64(contents).to_le_bytes(),
                );
            }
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
