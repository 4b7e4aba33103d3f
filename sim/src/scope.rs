//! The scope of an exploration: a run without faults, and the [deviations](crate::deviation) from it that are tried.

use crate::deviation::CrashSeverity;
use crate::plan::Plan;
use crate::schedule::{Disk, Fault, Nanos, Network, Timed};
use core::ops::Range;
use core::str::FromStr;
use serde::{Deserialize, Serialize};

/// The default of a delay and of a downtime, in maximum latencies: long enough to miss several round trips.
const LATENCIES: u64 = 20;
/// The minimum of that default, for a network without latency.
const SHORTEST: Nanos = 1_000_000;

/// The beginning of a probe by which a node offers a crash. A command such as `tear at point 7` follows.
/// Sent to that node at time 0, it causes the crash.
#[doc(hidden)]
pub const OFFERED_CRASH: &str = "offers ";

/// What `seedfast explore` enumerates for a scenario, unless flags change it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ExplorationScope {
    /// The run from which all others deviate. Its only faults are the heal and commands.
    pub plan: Plan,
    /// The kinds of deviations.
    pub kinds: Vec<DeviationKind>,
    /// The true times at which deviations strike.
    pub window: Range<Nanos>,
    /// Whether the window of each run closes with the last response that a client receives in it, if no request
    /// follows, so that an idle cluster adds no schedules.
    pub ends_when_idle: bool,
    /// How much later a delayed message, or a copy, arrives.
    pub delay: Nanos,
    /// Time from a crash to the restart.
    pub downtime: Nanos,
    /// A command that makes the nodes [offer](OFFERED_CRASH) their crashes, which then replace those at outputs.
    #[doc(hidden)]
    pub request_for_offers: Option<Timed>,
}

impl ExplorationScope {
    /// Creates the scope of all deviations before the heal. The plan keeps its workload, its latencies, its commands
    /// and its heal, and loses all other faults and every probability of one.
    pub fn without_faults(mut plan: Plan) -> Self {
        let schedule = &mut plan.schedule;
        schedule.faults.retain(|timed| {
            timed.fault == Fault::Heal || timed.fault.is_command() || timed.fault.deviation().is_some()
        });
        schedule.network = Network::between(schedule.network.latency_min, schedule.network.latency_max);
        schedule.disk = Disk { stall: 0, stall_max: 0, ..schedule.disk.sound() };
        (schedule.rdma.failure, schedule.rdma.unflushed) = (0, 0);
        schedule.clocks.clear();
        let pause = schedule.network.latency_max.saturating_mul(LATENCIES).max(SHORTEST);
        let mut scope = ExplorationScope {
            plan,
            kinds: DeviationKind::ALL.to_vec(),
            window: 0..0,
            ends_when_idle: false,
            delay: pause,
            downtime: pause,
            request_for_offers: None,
        };
        scope.window.end = scope.end_of_faults();
        scope
    }

    /// Returns the time of the heal, or else that of the end. Judges expect no fault from then on.
    pub fn end_of_faults(&self) -> Nanos {
        let schedule = &self.plan.schedule;
        let heals = schedule.faults.iter().filter(|timed| timed.fault == Fault::Heal);
        heals.map(|timed| timed.at).fold(schedule.end, Nanos::min)
    }
}

/// A kind of deviation, as `--deviations` names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DeviationKind {
    /// A message is lost.
    Loss,
    /// A message is delayed.
    Delay,
    /// A timer fires early.
    Timer,
    /// A crash with [`CrashSeverity::Process`].
    Crash,
    /// A crash with [`CrashSeverity::Power`].
    Power,
    /// A crash with [`CrashSeverity::Tear`].
    Tear,
    /// A fault at a request between two programs. It cannot be combined with the others.
    Requests,
    /// A message between nodes arrives a second time. No scope has it by default.
    Duplicate,
}

impl DeviationKind {
    /// The kinds of a default scope. They can be combined with each other, and with [`Duplicate`](Self::Duplicate).
    pub const ALL: &[DeviationKind] =
        &[Self::Loss, Self::Delay, Self::Timer, Self::Crash, Self::Power, Self::Tear];

    /// Returns its name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Loss => "loss",
            Self::Delay => "delay",
            Self::Timer => "timer",
            Self::Crash => "crash",
            Self::Power => "power",
            Self::Tear => "tear",
            Self::Requests => "requests",
            Self::Duplicate => "duplicate",
        }
    }
}

impl From<CrashSeverity> for DeviationKind {
    fn from(severity: CrashSeverity) -> Self {
        match severity {
            CrashSeverity::Process => Self::Crash,
            CrashSeverity::Power => Self::Power,
            CrashSeverity::Tear => Self::Tear,
        }
    }
}

impl FromStr for DeviationKind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let kinds = || Self::ALL.iter().copied().chain([Self::Duplicate, Self::Requests]);
        kinds().find(|kind| kind.name() == text.trim()).ok_or_else(|| {
            let names: Vec<_> = kinds().map(Self::name).collect();
            format!("`{text}` is not a kind of deviation; choose among {}", names.join(", "))
        })
    }
}
