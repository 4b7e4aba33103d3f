//! What a stopped node knows of all histories, so that a restore can refuse to merge the backups of two of them.

use super::record::{IdentityRecord, parse_seen, write_seen};
use super::tail::{Divergence, HistoryTail};
use crate::id::NodeId;
use alloc::collections::BTreeMap;
use core::fmt;

/// The latest starts of a node and of its peers. They are written as the lines `seen` of a record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KnownHistories(BTreeMap<NodeId, HistoryTail>);

impl KnownHistories {
    /// Returns those in the record of `node`.
    pub fn of(node: NodeId, record: &IdentityRecord) -> Self {
        let mut tails = record.seen.clone();
        // A start that has not ended shows no fork by its position.
        tails.extend(record.history.tail(0).map(|own| (node, own)));
        KnownHistories(tails)
    }

    /// Returns a node of which the two have different histories, of which one has served since they forked.
    pub fn fork_with(&self, other: &KnownHistories) -> Option<NodeId> {
        let has_forked = |(node, own): &(&NodeId, &HistoryTail)| {
            other.0.get(node).is_some_and(|theirs| own.divergence(theirs) == Divergence::Served)
        };
        self.0.iter().find(has_forked).map(|(node, _)| *node)
    }

    /// Reads their lines, and skips all others.
    pub fn parse(text: &str) -> Option<Self> {
        parse_seen(text).map(KnownHistories)
    }
}

impl fmt::Display for KnownHistories {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_seen(f, &self.0)
    }
}
