//! A [`Protocol`](crate::Protocol) in the simulated world: its clients, its judges and its faults.

mod builder;
mod clients;
mod judges;
mod nodes;
mod scenario;
mod scene;
mod workload;

pub use builder::PendingDeadline;
pub use judges::{IntoVerdict, ObservedEvent, StateJudge};
pub use nodes::ClusterState;
pub use seedfast_campaign::cli::main_with;
pub use seedfast_harness::process_cluster::ProcessCluster;
pub use seedfast_runtime_sim::{AsyncNode, SimRuntime};
pub use workload::{ClientWorkload, ReferenceModel, RequestDraw, RequestId, Returned, TxnStep};
pub use {seedfast_harness as harness, seedfast_sim as world};

use clients::ClientsFactory;
use judges::JudgeFactory;
use seedfast_boundary::Media;
use seedfast_harness::__private::ProcessSpec;
use seedfast_harness::sampler::generic::bound_delays;
use seedfast_harness::sampler::{Draw, SECOND};
use seedfast_sim::{Nanos, Probe, Scenario, Schedule};
use std::sync::Arc;

/// The default time without progress that is a stall, unless the clients have a long timeout.
const DEFAULT_RECOVERY: Nanos = 10 * SECOND;
/// A correct protocol may leave a few requests without a response while it recovers, and each costs a whole timeout.
const TIMEOUTS_PER_RECOVERY: u64 = 5;

type SeededEdit = Arc<dyn Fn(&mut Schedule, &mut Draw) + Send + Sync>;

/// The clients of a protocol.
#[derive(Clone)]
struct ClientsSpec {
    count: u8,
    operations: u64,
    timeout: Nanos,
    factory: ClientsFactory,
}

/// What only the simulator needs of a protocol.
#[derive(Clone)]
pub(crate) struct SimulationSpec {
    processes: ProcessSpec,
    clients: Option<ClientsSpec>,
    judges: Vec<(&'static str, JudgeFactory)>,
    max_message_delays: Vec<std::time::Duration>,
    /// `None` derives it from the timeout of the clients.
    recovery: Option<Nanos>,
    device_size: u64,
    /// `None` draws it for each seed.
    media: Option<Media>,
    edits: Vec<SeededEdit>,
    probes: Vec<Probe>,
    others: Vec<&'static dyn Scenario>,
}

impl SimulationSpec {
    pub(crate) fn new(name: &'static str) -> Self {
        SimulationSpec {
            processes: ProcessSpec::new(name, "the protocol under seeded faults"),
            clients: None,
            judges: Vec::new(),
            max_message_delays: Vec::new(),
            recovery: None,
            // Every restart reads the whole log, so a larger device makes seeds slower.
            device_size: 1 << 20,
            media: None,
            edits: Vec::new(),
            probes: Vec::new(),
            others: Vec::new(),
        }
    }

    fn has_edits(&self) -> bool {
        !self.max_message_delays.is_empty() || !self.edits.is_empty()
    }

    fn edit(&self, schedule: &mut Schedule, draw: &mut Draw) {
        self.max_message_delays.iter().for_each(|longest| bound_delays(schedule, *longest));
        for edit in &self.edits {
            edit(schedule, draw);
            schedule.faults.sort_by_key(|timed| timed.at);
        }
    }

    /// Returns the maximum time without progress once the faults have ended.
    fn recovery(&self) -> Nanos {
        let timeout = self.clients.as_ref().map_or(0, |clients| clients.timeout);
        self.recovery.unwrap_or(DEFAULT_RECOVERY.max(TIMEOUTS_PER_RECOVERY * timeout))
    }
}

/// Converts a duration of either kind, and limits it to a year, so that sums of times cannot overflow.
fn nanos(duration: impl Into<std::time::Duration>) -> Nanos {
    const YEAR: Nanos = 365 * 24 * 3600 * SECOND;
    duration.into().as_nanos().min(YEAR.into()) as Nanos
}
