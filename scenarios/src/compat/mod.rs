//! What release 0.1.0 offered under other names or in other forms. Everything here is hidden, and nothing
//! else in the crate uses it. `docs/simulating/upgrading.md` lists what has no alias.

#![allow(deprecated, non_upper_case_globals)]

pub(crate) mod names;
pub(crate) mod probes;
#[doc(hidden)]
#[deprecated = "only guided campaigns used it"]
pub mod states;

use crate::client::operations::{PlannedOperation, ReadMode, Verbs};
use crate::explore::Rule;
use crate::history::OperationEnd;
use crate::oracles::Judge;
use crate::oracles::liveness::Liveness;
use crate::story::{Story, StorySettings};

impl Verbs {
    #[doc(hidden)]
    #[deprecated = "renamed to `record`"]
    pub fn saw(&mut self, operation: &PlannedOperation, end: &OperationEnd) {
        self.record(operation, end);
    }
}

impl ReadMode {
    #[doc(hidden)]
    #[deprecated = "renamed to `NotARead`"]
    pub const No: ReadMode = ReadMode::NotARead;
}

impl Rule {
    #[doc(hidden)]
    #[deprecated = "list the rules that you need"]
    pub const ALL: [Rule; 8] = [
        Rule::Acknowledged,
        Rule::Appended,
        Rule::Unbroken,
        Rule::Metadata,
        Rule::NoFalseAlarm,
        Rule::GoesOn,
        Rule::Struck,
        Rule::Panic,
    ];
}

impl Judge {
    #[doc(hidden)]
    #[deprecated = "renamed to `damage_may_affect_every_node`"]
    pub fn spare_nobody(&mut self) {
        self.damage_may_affect_every_node();
    }
}

impl Liveness {
    #[doc(hidden)]
    #[deprecated = "renamed to `damage_may_affect_every_node`"]
    pub fn spare_nobody(&mut self) {
        self.damage_may_affect_every_node();
    }

    #[doc(hidden)]
    #[deprecated = "renamed to `running`"]
    pub fn live(&self) -> impl Iterator<Item = usize> {
        self.running()
    }

    #[doc(hidden)]
    #[deprecated = "use `is_required`"]
    pub fn is_owed(&self) -> bool {
        !self.no_node_spared
    }
}

impl Story {
    #[doc(hidden)]
    #[deprecated = "use `with_settings`"]
    pub fn seeded(nodes: u8, seed: u64) -> Self {
        Story::with_snapshots(nodes, seed, None)
    }

    #[doc(hidden)]
    #[deprecated = "use `with_settings`"]
    pub fn with_snapshots(nodes: u8, seed: u64, snapshot_slots: Option<u64>) -> Self {
        Story::with_settings(nodes, seed, StorySettings { snapshot_slots, ..StorySettings::default() })
    }

    #[doc(hidden)]
    #[deprecated = "renamed to `propose_in_unknown_session`"]
    pub fn propose_as_stranger(&mut self, word: &str, node: u8) {
        self.propose_in_unknown_session(word, node);
    }

    #[doc(hidden)]
    #[deprecated = "renamed to `propose_acknowledging`"]
    pub fn propose_knowing(&mut self, word: &str, known: &str, node: u8) {
        self.propose_acknowledging(word, known, node);
    }
}
