//! The worker's side: starts jobs, sends them plans, and receives the results.

use super::causes;
use super::messages::{JobMessage, JobRequest, JobResponse, JobStream, MeasuredBoot, receive, send};
use super::scenario::{JobScenario, JobSettings};
use super::sys_job::JobProcess;
use super::watch::{INTERVAL, WatchedStream};
use crate::platform::function::{imports, sys_coverage};
use seedfast_campaign::execute::refusing_on_panic;
use seedfast_sim::trace::{NoTrace, TraceSink};
use seedfast_sim::{Plan, Schedule, World};
use std::any::Any;
use std::cell::RefCell;
use std::io::{self, BufReader};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

/// The number of runs after which a job is replaced. Memory that libc allocates for a node is never freed.
const RUNS_PER_JOB: u32 = 2_000;

pub(crate) struct StartedJob {
    owner: Weak<dyn Any + Send + Sync>,
    /// The thread that has used it last.
    user: Weak<()>,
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
    /// The idle jobs without a boot. They are cheap to start, and their runs may be too short to take a lock for each.
    static JOBS: RefCell<Vec<StartedJob>> = const { RefCell::new(Vec::new()) };
    /// An allocation that is freed when the thread ends.
    static THREAD: Arc<()> = Arc::default();
}

/// Returns the idle jobs that have booted, in the order of their last use. Any thread may take one.
fn booted_jobs() -> MutexGuard<'static, Vec<StartedJob>> {
    static BOOTED: Mutex<Vec<StartedJob>> = Mutex::new(Vec::new());
    BOOTED.lock().unwrap_or_else(PoisonError::into_inner)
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

/// Collects the pieces of a boot's trace, of which there is at least one.
fn receive_boot(
    stream: &mut dyn io::Read,
    trace: &mut Vec<Vec<u8>>,
    on_retry: &mut dyn FnMut(&str),
) -> io::Result<MeasuredBoot> {
    loop {
        let (message, piece) = receive(&mut *stream)?;
        trace.push(piece);
        match message {
            JobMessage::Booted(report) => {
                return Ok(report.map_or(MeasuredBoot::Undecided, MeasuredBoot::Ready));
            }
            JobMessage::BootFailed(failure) => return Ok(MeasuredBoot::Failed(failure, trace.concat())),
            JobMessage::BootRetry(sentence) => on_retry(&sentence),
            _ => {}
        }
    }
}

impl StartedJob {
    /// Starts a job that calls `serve`. It has no scenario until it is [kept](Self::keep).
    pub(crate) fn start(
        settings: &JobSettings,
        serve: impl FnOnce(&JobStream, Result<(), String>),
    ) -> Result<Self, String> {
        let out_of_memory_kills = causes::out_of_memory_kills();
        let denied = |why| causes::denied("start a process", &why, std::process::id());
        let process =
            JobProcess::start(settings.spin_limit, settings.has_functions, serve).map_err(denied)?;
        process.stream.input.set_read_timeout(Some(INTERVAL)).map_err(denied)?;
        Ok(StartedJob {
            owner: Weak::<()>::new(),
            user: Weak::new(),
            resident_limit: settings.resident_limit,
            process,
            runs: 0,
            boot: None,
            boot_trace: Vec::new(),
            out_of_memory_kills,
        })
    }

    /// Waits for a job that measures its boot.
    pub(crate) fn await_boot(
        &mut self,
        scenario: &dyn JobScenario,
        on_retry: &mut dyn FnMut(&str),
    ) -> Result<MeasuredBoot, String> {
        let stream = WatchedStream::new(scenario, &self.process, None, self.resident_limit);
        let report = receive_boot(&mut BufReader::new(stream), &mut self.boot_trace, on_retry);
        report.map_err(|error| self.cause_of(&error, &scenario.node_names()))
    }

    pub(crate) fn with_boot(self, boot: Option<Plan>) -> Self {
        StartedJob { boot, ..self }
    }

    /// Adds the job to the idle ones of a scenario, unless the watchdog has given it up.
    pub(crate) fn keep(mut self, scenario: &dyn JobScenario) {
        self.owner = scenario.identity();
        self.user = THREAD.with(Arc::downgrade);
        match self.boot {
            _ if self.process.status.is_overdue() => {}
            Some(_) => booted_jobs().push(self),
            None => JOBS.with_borrow_mut(|jobs| jobs.push(self)),
        }
    }

    fn exchange(
        &mut self,
        scenario: &dyn JobScenario,
        request: &JobRequest,
        spin_limit: Duration,
        trace: &mut TraceRelay<'_>,
    ) -> io::Result<Result<Box<JobResponse>, String>> {
        let mut stream =
            BufReader::new(WatchedStream::new(scenario, &self.process, Some(request), self.resident_limit));
        if self.boot.is_some() && self.boot_trace.is_empty() {
            receive_boot(&mut stream, &mut self.boot_trace, &mut |_| {})?;
        }
        let has_checkpoint = self.boot.is_some() && !self.process.status.is_overdue();
        self.process.status.set_spin_limit(spin_limit);
        self.runs += 1;
        send(&self.process.stream, request, &[])?;
        self.boot_trace.iter().for_each(|piece| trace.pass(trace.length, piece));
        loop {
            match receive(&mut stream)? {
                (JobMessage::Progress(offset), piece) => trace.pass(offset, &piece),
                (JobMessage::Booted(_) | JobMessage::BootRetry(_) | JobMessage::BootFailed(_), _) => {
                    unreachable!("a job boots before its first request")
                }
                (JobMessage::Ended(response), piece) => {
                    // The return to the checkpoint also undoes a run that was cancelled, which saves a boot.
                    // So nothing that outlasts the checkpoint may be stored while the job is overdue.
                    if has_checkpoint {
                        self.process.status.clear_overdue();
                    }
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

fn end_booted(is_unwanted: &dyn Fn(&StartedJob) -> bool) {
    let unwanted = Vec::from_iter(booted_jobs().extract_if(.., |job| is_unwanted(job)));
    // This waits for their processes, so the lock is released first.
    drop(unwanted);
}

/// Ends the booted jobs of a scenario that is dropped. It has to be dropped after the scenario's identity.
pub(crate) struct JobCleanup;

impl Drop for JobCleanup {
    fn drop(&mut self) {
        end_booted(&|job| job.owner.strong_count() == 0);
    }
}

/// Ends the idle jobs whose scenario was changed or dropped.
pub(crate) fn end_outdated() {
    JOBS.with_borrow_mut(|jobs| jobs.retain(|job| job.owner.strong_count() > 0));
    end_booted(&|job| job.owner.strong_count() == 0);
}

/// Checks a scenario and a plan, makes room for a new job, and returns its settings.
pub(crate) fn prepare(scenario: &dyn JobScenario, plan: &Plan, seed: u64) -> Result<JobSettings, String> {
    end_outdated();
    // The scenario of a file is never dropped, but its threads end when the command turns to another.
    end_booted(&|job| job.user.strong_count() == 0 && !job.owner.ptr_eq(&scenario.identity()));
    imports::warn_once();
    let settings = scenario.job_settings()?;
    // The first world of a process installs a panic hook. A fork while another thread does that would inherit the
    // lock, so an empty run makes sure that it is over.
    let mut scene = refusing_on_panic(|| scenario.scene(plan, seed))?;
    World::new().run(0, &Schedule::default(), &mut *scene, &mut NoTrace);
    Ok(settings)
}

/// Removes an idle job of the scenario from its list, or starts one.
fn take_job(
    scenario: &dyn JobScenario,
    plan: &Plan,
    seed: u64,
    boot: Option<Plan>,
) -> Result<StartedJob, String> {
    let owner = scenario.identity();
    let take = |jobs: &mut Vec<StartedJob>| {
        let own = || jobs.iter().enumerate().filter(|(_, job)| job.owner.ptr_eq(&owner));
        // One with another boot is replaced, so that a scenario has no more jobs than runs at the same time.
        let (index, _) = own().rfind(|(_, job)| job.boot == boot).or_else(|| own().next())?;
        Some(jobs.remove(index))
    };
    let idle = if boot.is_some() { take(&mut booted_jobs()) } else { JOBS.with_borrow_mut(take) };
    if let Some(job) = idle.filter(|job| job.boot == boot) {
        return Ok(job);
    }
    let serve = |stream: &JobStream, is_ready| scenario.serve_requests(stream, is_ready, boot.as_ref());
    Ok(StartedJob::start(&prepare(scenario, plan, seed)?, serve)?.with_boot(boot))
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
        if !is_worn || job.boot.is_some() {
            job.keep(scenario);
        }
        if is_final {
            return response.map(|response| *response);
        }
    }
}
