//! The worker's side: starts jobs, sends them plans, and receives the results.

use super::causes;
use super::messages::{JobMessage, JobRequest, JobResponse, JobStream, receive, send};
use super::sys_job::JobProcess;
use super::watch::{INTERVAL, WatchedStream};
use crate::cluster::Cluster;
use crate::platform::function::{imports, sys_coverage};
use seedfast_campaign::execute::refusing_on_panic;
use seedfast_sim::trace::{NoTrace, TraceSink};
use seedfast_sim::{Plan, Scenario, Schedule, World};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io::{self, BufReader};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

/// The number of runs after which a job is replaced. Memory that libc allocates for a node is never freed.
const RUNS_PER_JOB: u32 = 2_000;

struct ClusterJob {
    cluster: Weak<Mutex<BTreeSet<&'static str>>>,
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
    static JOBS: RefCell<Vec<ClusterJob>> = const { RefCell::new(Vec::new()) };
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

impl ClusterJob {
    fn exchange(
        &mut self,
        cluster: &Cluster,
        request: &JobRequest,
        spin_limit: Duration,
        trace: &mut TraceRelay<'_>,
    ) -> io::Result<Result<Box<JobResponse>, String>> {
        let mut stream = BufReader::new(WatchedStream::new(cluster, &self.process, request.seed));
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
        let serve = |stream: &JobStream, is_ready| match &boot {
            Some(boot) => self.serve_booted(stream, is_ready, boot),
            None => self.serve(stream, &is_ready),
        };
        let out_of_memory_kills = causes::out_of_memory_kills();
        let denied = |why| causes::denied("start a process", &why, std::process::id());
        let process =
            JobProcess::start(self.times.spin_limit, self.has_functions(), serve).map_err(denied)?;
        process.stream.input.set_read_timeout(Some(INTERVAL)).map_err(denied)?;
        Ok(ClusterJob { cluster, process, runs: 0, boot, boot_trace: Vec::new(), out_of_memory_kills })
    }

    /// Returns the results of a run, and writes its trace to a sink.
    pub(super) fn run_with_spin_limit(
        &self,
        request: &JobRequest,
        spin_limit: Duration,
        sink: &mut dyn TraceSink,
    ) -> Result<JobResponse, String> {
        let may_skip_boot = request.diagnosis.is_none()
            && request.loops.is_none()
            && request.until.is_none_or(|until| until >= self.boot_end());
        let mut boot = self.boot_of(&request.plan).filter(|_| may_skip_boot);
        let mut trace = TraceRelay { sink, length: 0, wants_more: true };
        loop {
            let mut job = self.take_job(&request.plan, request.seed, boot.take())?;
            let exchanged = job.exchange(self, request, spin_limit, &mut trace);
            let response = exchanged.map_err(|error| job.cause_of(&error, &self.node_names()))?;
            response.iter().for_each(|response| sys_coverage::add(&response.coverage));
            let is_final = !job.needs_another(&response);
            let is_worn =
                job.runs >= RUNS_PER_JOB || response.as_ref().is_ok_and(|response| response.is_tainted);
            // A return to the checkpoint undoes both.
            if (!is_worn || job.boot.is_some()) && !job.process.status.is_overdue() {
                JOBS.with_borrow_mut(|jobs| jobs.push(job));
            }
            if is_final {
                return response.map(|response| *response);
            }
        }
    }
}
