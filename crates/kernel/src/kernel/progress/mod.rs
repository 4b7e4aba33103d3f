//! What changes during a run, and is shared by its kernels and its scene.

mod composer;
mod costs;
mod findings;
mod operations;
mod readiness;
mod strikes;
pub(super) mod volumes;

pub(super) use composer::TestRequest;
pub use composer::{TestComposer, TestKind};
pub use costs::RunCosts;
pub use findings::LockAddress;
pub(super) use findings::LockLayout;
pub use operations::{LastFaults, RunOperations};
pub use readiness::RunReadiness;

use crate::kernel::settings::ProgramRole;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_sim::{BTreeMap, RunActivity, Timed};
use std::cell::{Cell, OnceCell, RefCell};

/// How far a run has come. A seed that continues a shared boot keeps this value, and replaces only the settings. So
/// whatever depends on the numbers or the faults of a plan belongs to those.
#[derive(Default)]
pub struct ClusterProgress {
    pub readiness: RunReadiness,
    pub operations: RunOperations,
    /// The nodes whose program is a client, or whose server has an audit, that has not succeeded yet, by role.
    pub unfinished: RefCell<Vec<(u8, ProgramRole)>>,
    pub ports: RefCell<PortDirectory>,
    pub strikes: strikes::StrikeBoard,
    pub switches: RefCell<SwitchLog>,
    pub recovery: RunRecovery,
    pub judge_input: JudgeInput,
    pub volumes: RefCell<volumes::VolumeMail>,
    pub findings: findings::RunFindings,
    pub activity: RefCell<RunActivity>,
    pub excuses: ExcuseFacts,
}

/// What a kernel needs from the others and from the scene to decide whether an exit is excused.
#[derive(Default)]
pub struct ExcuseFacts {
    /// The offset at which a server's latest reply ends, by the node that has opened its connection and the stream.
    pub reply_ends: RefCell<BTreeMap<(u8, u64), u64>>,
    /// The true time of the current turn, in nanoseconds. It advances only in a run that tolerates panics.
    pub true_time: Cell<u64>,
}

/// The thread switches of a run.
#[derive(Default)]
pub struct SwitchLog {
    /// How often the program of each node has started with a second thread.
    pub(super) starts: BTreeMap<u8, u64>,
    /// The switches that have happened, if the settings ask for them.
    pub recorded: Vec<Timed>,
}

/// How far the recovery from the faults has come.
#[derive(Default)]
pub struct RunRecovery {
    pub is_healed: Cell<bool>,
    /// Whether a fault of the schedule has begun.
    pub has_had_fault: Cell<bool>,
    /// Whether the heal is over, and no deadline is late any more because a wall clock was wrong.
    pub has_settled: Cell<bool>,
    /// Whether so little is left of the time for recovery that a missing dependency excuses no failure any more.
    pub is_nearly_over: Cell<bool>,
    /// Whether a server has failed often enough for a crash loop, with an excuse. The run then lasts until its end.
    pub has_suspect_server: Cell<bool>,
    pub costs: RunCosts,
}

/// What the programs with the role [`ProgramRole::Judge`] wait for.
#[derive(Default)]
pub struct JudgeInput {
    /// When each judge is due, by its own clock.
    pub(in crate::kernel) due_at: RefCell<BTreeMap<u8, u64>>,
    /// The contents of their files. The scene provides them when the first judge is due.
    pub files: OnceCell<[String; 3]>,
}

/// The nodes that have bound each port, of UDP or not, at any time of the run.
#[derive(Default)]
pub struct PortDirectory(BTreeMap<(u16, bool), PeerSet>);

impl PortDirectory {
    /// Returns the nodes that have bound a port of TCP.
    pub fn owners(&self, port: u16) -> PeerSet {
        self.get((port, false)).unwrap_or_default()
    }

    pub(crate) fn get(&self, port: (u16, bool)) -> Option<PeerSet> {
        self.0.get(&port).copied()
    }

    pub(crate) fn insert(&mut self, port: (u16, bool), node: u8) {
        let nodes = self.0.entry(port).or_default();
        *nodes = nodes.with(NodeId(node));
    }
}
