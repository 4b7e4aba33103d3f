//! The actions of operators that concern more than one node.

use super::composer::TestComposer;
use seedfast_boundary::PeerSet;
use seedfast_sim::BTreeMap;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

/// The progress of the faults that strike after the clients and before the final read.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum LastFaults {
    /// There are none, or they have struck.
    #[default]
    Over,
    Held,
    Due,
}

/// How often a command or an upgrade has succeeded, and its first failure.
#[derive(Default)]
pub struct ActionTally {
    pub successes: u64,
    pub failures: u64,
    pub failure: Option<String>,
}

/// What the operators of all nodes share.
#[derive(Default)]
pub struct RunOperations {
    /// Whether the cluster has actions, last faults or test templates. Only then is readiness followed after the boot.
    pub is_active: Cell<bool>,
    /// Whether the examination of the final state has begun.
    pub is_final: Cell<bool>,
    /// The restarts, which take turns, each with whether it is an upgrade.
    pub rolling: RefCell<VecDeque<(u8, bool)>>,
    /// The nodes whose actions have not ended.
    pub busy: Cell<PeerSet>,
    pub last_faults: Cell<LastFaults>,
    pub tests: RefCell<TestComposer>,
    pub tallies: RefCell<BTreeMap<String, ActionTally>>,
}

impl RunOperations {
    pub(crate) fn count(&self, action: &str, result: Result<(), String>) {
        let mut tallies = self.tallies.borrow_mut();
        let tally = tallies.entry(action.to_owned()).or_default();
        tally.successes += u64::from(result.is_ok());
        tally.failures += u64::from(result.is_err());
        tally.failure = tally.failure.take().or(result.err());
    }
}
