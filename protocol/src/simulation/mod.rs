//! A [`Protocol`](crate::Protocol) in the simulated world: its clients, its judges and its faults.
//!
//! It is a front end over [`ProcessCluster`], which draws the faults and judges the logged lines.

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
use seedfast_boundary::{Media, Process};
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
    name: &'static str,
    /// The faults, the judges of lines, the warnings and the known failures.
    cluster: ProcessCluster,
    clients: Option<ClientsSpec>,
    judges: Vec<(&'static str, JudgeFactory)>,
    faults_for: Nanos,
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
        let cluster = ProcessCluster::new(name, 0, |_| -> Box<dyn Process> {
            unreachable!("the scene of the protocol creates its processes")
        });
        SimulationSpec {
            name,
            cluster: cluster.described("the protocol under seeded faults"),
            clients: None,
            judges: Vec::new(),
            faults_for: 3 * SECOND,
            recovery: None,
            // Every restart reads the whole log, so a larger device makes seeds slower.
            device_size: 1 << 20,
            media: None,
            edits: Vec::new(),
            probes: Vec::new(),
            others: Vec::new(),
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
