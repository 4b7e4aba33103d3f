//! Begins each run of a booted job at the latest checkpoint that it has in common with earlier runs.
//!
//! The runs of one test with a fault at one request are equal until that request. So a run stops shortly before it, and
//! takes a checkpoint if that pays. A later run continues from there with its own fault.
//!
//! A job takes checkpoints before the test's first request and before that of the fault, if they save enough real time.
//! They form a tree below the boot, of which old and cheap leaves are evicted. A finding is confirmed without them.
//!
//! Functions, a lack of memory or descriptors, and resizing a privately mapped file prevent such checkpoints.
//! `SEEDFAST_LOG_STARTS=1` logs them, and `SEEDFAST_FORCE_CHECKPOINTS=1` takes them regardless of time.
//!
//! # Booting once
//!
//! With `Cluster::boot_once`, the warm-up has a fixed seed and no faults. A job runs it once, freezes its processes and
//! copies its shared memory. Each seed continues in forks of those processes, and copies the pages of files that it
//! writes. A diagnostic replay runs the boot itself, and has the same trace. The first job also measures the warm-up,
//! so a boot must not depend on its length until all servers are ready.
//!
//! Jobs also share up to 1 GiB of scanned executables and Python bytecode. Both are computed outside the run, so no
//! trace depends on that cache.

use super::requests;
use super::serving::{RunStart, next_request, variant_of};
use crate::cluster::Cluster;
use crate::cluster::plan::switches;
use crate::cluster::run::scene::ProgramScene;
use crate::cluster::spec::network::request_faults;
use crate::job::messages::{JobQuery, JobRequest, JobStream};
use crate::platform::executable::checkpoints::{self, BOOT, CheckpointId, RunMoment};
use crate::platform::leave_nodes;
use crate::platform::sys_status::{OrExhausted, job_status};
use seedfast_boundary::checksum::xxh3_64;
use seedfast_campaign::execute::refusing_on_panic;
use seedfast_campaign::machine_memory;
use seedfast_sim::trace::TraceSink;
use seedfast_sim::{
    Nanos, PlanKey, ProgramFault, RequestDeviation, RunRequest, World, begin_booted, run_before,
};
use std::ops::ControlFlow;
use std::sync::LazyLock;

const MEMORY_VARIABLE: &str = "SEEDFAST_CHECKPOINT_MIB";
/// By default a job has at most this, and one job for each CPU together have a third of the machine's memory.
const DEFAULT_MEMORY: usize = 2 << 30;
const MACHINE_SHARE: usize = 3;

#[derive(Clone, Copy)]
pub(super) struct CheckpointSettings {
    max_memory: usize,
    /// Whether a checkpoint is taken even if it does not pay, so that tests need not depend on real time.
    is_forced: bool,
    is_logged: bool,
}

impl CheckpointSettings {
    /// The worker calls this before it starts a job, which inherits the result.
    pub(super) fn get() -> Result<Self, String> {
        static SETTINGS: LazyLock<Result<CheckpointSettings, String>> =
            LazyLock::new(CheckpointSettings::read);
        SETTINGS.clone()
    }

    fn read() -> Result<Self, String> {
        let max_memory = match std::env::var(MEMORY_VARIABLE).ok().filter(|text| !text.is_empty()) {
            Some(text) => text.parse::<usize>().map(|number| number.saturating_mul(1 << 20)).map_err(|_| {
                format!("{MEMORY_VARIABLE} is `{text}`: set it to a number of MiB for each job, such as 512, or to 0")
            })?,
            None => {
                let cpus = std::thread::available_parallelism().map_or(1, usize::from);
                DEFAULT_MEMORY.min(machine_memory().unwrap_or(0) / MACHINE_SHARE / cpus)
            }
        };
        Ok(CheckpointSettings {
            max_memory,
            is_forced: std::env::var_os("SEEDFAST_FORCE_CHECKPOINTS").is_some(),
            is_logged: std::env::var_os("SEEDFAST_LOG_STARTS").is_some(),
        })
    }

    fn log(self, time: Nanos, what: &str) {
        if self.is_logged {
            eprintln!("checkpoint at {time} ns: {what}");
        }
    }
}

/// What a run has in common with others.
struct SharedPrefix {
    /// A hash of all that decides the run before its fault.
    key: u64,
    /// The times before which it may take checkpoints.
    stops: [Nanos; 2],
    deviation: RequestDeviation,
    settings: CheckpointSettings,
}

/// Keeps the trace of a prefix, which each run that continues it may have to send.
#[derive(Default)]
struct PrefixTrace(Vec<Vec<u8>>);

impl TraceSink for PrefixTrace {
    fn write(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        leave_nodes();
        self.0.push(bytes.to_vec());
        ControlFlow::Continue(())
    }
}

fn resume(checkpoint: CheckpointId, request: &JobRequest) -> ! {
    checkpoints::resume(checkpoint, &serde_json::to_vec(request).expect("it was received as JSON"))
}

fn request_of(message: &[u8]) -> JobRequest {
    serde_json::from_slice(message).expect("the job wrote it")
}

impl Cluster {
    /// Returns `None` if a run has to begin at the end of the boot.
    fn shared_prefix(&self, request: &JobRequest) -> Option<SharedPrefix> {
        let [first, own] = PlanKey::CHECKPOINT_TIMES.map(|name| request.plan.get(&name));
        let stops = [first?, own?];
        let settings = CheckpointSettings::get().ok()?;
        let is_plain =
            request.branch.is_none() && request.until.is_none() && request.query != Some(JobQuery::Switches);
        // Functions run in the process that restores checkpoints, or in its one fork.
        if !is_plain
            || self.has_functions()
            || settings.max_memory == 0
            || request_faults(&request.plan.schedule).ok()?.len() != 1
        {
            return None;
        }
        let mut common = request.plan.clone();
        common
            .schedule
            .faults
            .retain(|timed| !matches!(timed.fault.program(), Some(ProgramFault::Request(_))));
        for name in PlanKey::CHECKPOINT_TIMES.into_iter().chain([PlanKey::TestRepeats, PlanKey::HealDelay]) {
            common.remove(&name);
        }
        let key =
            xxh3_64(&serde_json::to_vec(&(common, request.seed, request.control, request.overtime)).ok()?);
        Some(SharedPrefix { key, stops, deviation: RequestDeviation::of_plan(&request.plan)?, settings })
    }

    fn best_checkpoint(&self, request: &JobRequest) -> CheckpointId {
        let find = |SharedPrefix { key, stops: [_, time], .. }| checkpoints::find(RunMoment { key, time });
        self.shared_prefix(request).map_or(BOOT, find)
    }

    /// Takes the checkpoint of the boot. Returns once for each request, and with `None` when the worker has closed the stream.
    pub(super) fn begin_run(
        &self,
        world: &mut World,
        mut scene: ProgramScene,
        stream: &JobStream,
    ) -> Option<(JobRequest, RunStart)> {
        let request = match checkpoints::take_boot().or_exhausted("copy the booted cluster") {
            Some(message) => request_of(&message),
            None => {
                let request = next_request(stream)?;
                match self.best_checkpoint(&request) {
                    BOOT => request,
                    later => resume(later, &request),
                }
            }
        };
        checkpoints::begin_at_boot();
        // An invalid plan is reported on the usual path.
        if let Some(prefix) = self.shared_prefix(&request)
            && let Ok(of_seed) =
                refusing_on_panic(|| self.program_scene(&request.plan, request.seed, variant_of(&request)))
        {
            scene.adopt(of_seed);
            begin_booted(
                world,
                RunRequest::whole(request.seed, &switches::for_world(&request.plan)),
                &mut scene,
            );
            return Some(self.run_prefix(world, scene, request, prefix));
        }
        Some((request, RunStart::Booted(scene)))
    }

    /// Runs up to the request of the fault. Returns once more for each run that continues from a checkpoint on the way.
    fn run_prefix(
        &self,
        world: &mut World,
        mut scene: ProgramScene,
        mut request: JobRequest,
        mut prefix: SharedPrefix,
    ) -> (JobRequest, RunStart) {
        let SharedPrefix { key, settings, .. } = prefix;
        let mut trace = PrefixTrace::default();
        let mut reached = 0;
        while let Some(time) = prefix.stops.into_iter().find(|stop| *stop > reached) {
            reached = time;
            requests::seek(&scene.kernels, &request);
            let continues = run_before(world, time, &mut scene, &mut trace);
            let now = world.now().as_nanos();
            // The watchdog may have changed the last turn.
            if !continues
                || job_status().is_overdue()
                || !scene.precedes(now, &prefix.deviation, &request.plan)
            {
                break;
            }
            leave_nodes();
            if !settings.is_forced && !checkpoints::is_worthwhile() {
                continue;
            }
            match checkpoints::take(RunMoment { key, time }, settings.max_memory) {
                Err(why) => settings.log(time, &format!("not taken ({why})")),
                Ok(None) => settings.log(time, "taken"),
                Ok(Some(message)) => {
                    request = request_of(&message);
                    prefix = self.shared_prefix(&request).expect("its key has led here");
                    // The times of a plan are only hints.
                    if !scene.precedes(now, &prefix.deviation, &request.plan) {
                        settings.log(time, "too late");
                        resume(checkpoints::find(RunMoment { key, time: time - 1 }), &request);
                    }
                    settings.log(time, "resumed");
                    scene.replace_fault(&prefix.deviation, &request.plan);
                }
            }
        }
        (request, RunStart::Begun(scene, trace.0))
    }

    /// Discards a run that has ended. Returns only when the worker has closed the stream.
    pub(super) fn leave_run(&self, ended: &JobRequest, stream: &JobStream) {
        // The next run is probably alike. If it will begin at the boot, the job returns there while the worker is busy.
        if self.shared_prefix(ended).is_none() {
            checkpoints::resume(BOOT, &[]);
        }
        if let Some(next) = next_request(stream) {
            resume(self.best_checkpoint(&next), &next);
        }
    }
}
