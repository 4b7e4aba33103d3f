//! The worker's side: starts jobs, sends them plans, and receives the results.

use super::causes;
use super::messages::{JobMessage, JobRequest, JobResponse, JobStream, receive, send};
use super::scenario::JobScenario;
use super::sys_job::JobProcess;
use super::watch::{INTERVAL, WatchedStream};
use crate::platform::function::{imports, sys_coverage};
use seedfast_campaign::execute::refusing_on_panic;
use seedfast_sim::trace::{NoTrace, TraceSink};
use seedfast_sim::{Plan, Schedule, World};
use std::any::Any;
use std::cell::RefCell;
use std::io::{self, BufReader};
use std::sync::Weak;
use std::time::Duration;

/// The number of runs after which a job is replaced. Memory that libc allocates for a node is never freed.
const RUNS_PER_JOB: u32 = 2_000;

struct StartedJob {
    owner: Weak<dyn Any>,
    resident_limit: usize,
    process: JobProcess,
    runs: u32,
    /// The boot that it continues with each plan.
    boot: Option<Plan>,
    /// The pieces of the boot's trace. In the job, each return to the checkpoint would copy them.
    boot_trace: Vec<Vec<u8>>,
    /// The machine's count when the job was started.
    out_of_memory_kills: Option<u64>,
}

thread_local! {
    static JOBS: RefCell<Vec<StartedJob>> = const { RefCell::new(Vec::new()) };
}

/// Passes each piece of a trace to a sink once.
struct TraceRelay<'a> {
    sink: &'a mut dyn TraceSink,
    length: u64,
    wants_more: bool,
}

impl TraceRelay<'_> {
    fn pass(&mut self, offset: u64, piece: &[u8]) {
        if self.wants_more && offset == self.length && !piece.is_empty() {
            self.length += piece.len() as u64;
            // The job is ahead, so it ends the run even if the sink wants no more.
            self.wants_more = self.sink.write(piece).is_continue();
        }
    }
}

impl StartedJob {
    fn exchange(
        &mut self,
        scenario: &dyn JobScenario,
        request: &JobRequest,
        spin_limit: Duration,
        trace: &mut TraceRelay<'_>,
    ) -> io::Result<Result<Box<JobResponse>, String>> {
        let mut stream =
            BufReader::new(WatchedStream::new(scenario, &self.process, request.seed, self.resident_limit));
        let mut is_booting = self.boot.is_some() && self.runs == 0;
        while is_booting {
            let (message, piece) = receive(&mut stream)?;
            is_booting = matches!(message, JobMessage::Progress(_));
            self.boot_trace.push(piece);
        }
        self.process.status.set_spin_limit(spin_limit);
        self.runs += 1;
        send(&self.process.stream, request, &[])?;
        self.boot_trace.iter().for_each(|piece| trace.pass(trace.length, piece));
        loop {
            match receive(&mut stream)? {
                (JobMessage::Progress(offset), piece) => trace.pass(offset, &piece),
                (JobMessage::Booted, _) => unreachable!("a job boots before its first request"),
                (JobMessage::Ended(response), piece) => {
                    let needs_overtime = request.overtime.is_none()
                        && response.as_ref().is_ok_and(|response| response.has_late_clients);
                    if !self.needs_another(&response) && !needs_overtime {
                        trace.pass(trace.length, &piece);
                    }
                    return Ok(response);
                }
            }
        }
    }

    /// Whether the verdict has to come from a job that has not booted.
    fn needs_another(&self, response: &Result<Box<JobResponse>, String>) -> bool {
        self.boot.is_some() && response.as_ref().is_ok_and(|response| response.needs_hindsight)
    }

    /// Returns the sentence for an exchange that has failed.
    fn cause_of(&mut self, error: &io::Error, names: &[String]) -> String {
        if error.kind() == io::ErrorKind::Other {
            return error.to_string();
        }
        let node = names.get(self.process.status.node()).map_or("no node", String::as_str);
        causes::ended(self.process.stop(), node, causes::out_of_memory_kills() > self.out_of_memory_kills)
    }
}

/// Removes this thread's job for the scenario from the list, or starts one.
fn take_job(
    scenario: &dyn JobScenario,
    plan: &Plan,
    seed: u64,
    boot: Option<Plan>,
) -> Result<StartedJob, String> {
    let owner = scenario.identity();
    let running = JOBS.with_borrow_mut(|jobs| {
        jobs.retain(|job| job.owner.strong_count() > 0);
        let is_alike = |job: &StartedJob| job.owner.ptr_eq(&owner) && job.boot.is_some() == boot.is_some();
        jobs.iter().position(is_alike).map(|index| jobs.swap_remove(index))
    });
    if let Some(job) = running.filter(|job| job.boot == boot) {
        return Ok(job);
    }
    imports::warn_once();
    let settings = scenario.job_settings()?;
    // The first world of a process installs a panic hook. A fork while another thread does that would inherit the
    // lock, so an empty run makes sure that it is over.
    let mut scene = refusing_on_panic(|| scenario.scene(plan, seed))?;
    World::new().run(0, &Schedule::default(), &mut *scene, &mut NoTrace);
    drop(scene);
    let serve = |stream: &JobStream, is_ready| scenario.serve_requests(stream, is_ready, boot.as_ref());
    let out_of_memory_kills = causes::out_of_memory_kills();
    let denied = |why| causes::denied("start a process", &why, std::process::id());
    let process = JobProcess::start(settings.spin_limit, settings.has_functions, serve).map_err(denied)?;
    process.stream.input.set_read_timeout(Some(INTERVAL)).map_err(denied)?;
    Ok(StartedJob {
        owner,
        resident_limit: settings.resident_limit,
        process,
        runs: 0,
        boot,
        boot_trace: Vec::new(),
        out_of_memory_kills,
    })
}

/// Returns the results of a run, and writes its trace to a sink. With a `boot`, the job continues from its end.
pub(crate) fn run(
    scenario: &dyn JobScenario,
    request: &JobRequest,
    mut boot: Option<Plan>,
    spin_limit: Duration,
    sink: &mut dyn TraceSink,
) -> Result<JobResponse, String> {
    let mut trace = TraceRelay { sink, length: 0, wants_more: true };
    loop {
        let mut job = take_job(scenario, &request.plan, request.seed, boot.take())?;
        let exchanged = job.exchange(scenario, request, spin_limit, &mut trace);
        let response = exchanged.map_err(|error| job.cause_of(&error, &scenario.node_names()))?;
        response.iter().for_each(|response| sys_coverage::add(&response.coverage));
        let is_final = !job.needs_another(&response);
        let is_worn = job.runs >= RUNS_PER_JOB || response.as_ref().is_ok_and(|response| response.is_tainted);
        // A return to the checkpoint undoes both.
        if (!is_worn || job.boot.is_some()) && !job.process.status.is_overdue() {
            JOBS.with_borrow_mut(|jobs| jobs.push(job));
        }
        if is_final {
            return response.map(|response| *response);
        }
    }
}
