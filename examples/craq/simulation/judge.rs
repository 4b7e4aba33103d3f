//! Judges the two invariants of the protocol. A stale read needs several coincidences more than the step that makes it
//! possible, so these find a bug much sooner than linearizability does, and name its cause.

use example_craq::chain::{ChainTable, PublicState};
use example_craq::messages::CraqEvent;
use example_craq::store::Inventory;
use seedfast_core::{Instant, NodeId};
use seedfast_harness::history::{History, OperationEnd};
use seedfast_sim::{Nanos, Violation};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) fn violation(invariant: &str, what: String) -> Result<(), Violation> {
    Err(Violation { invariant: invariant.to_owned(), what })
}

/// What one member has reported about its store.
#[derive(Default)]
struct Holdings {
    newest: Inventory,
    dirty: BTreeSet<String>,
}

#[derive(Default)]
pub(crate) struct Judge {
    /// The newest table that any manager has applied.
    pub(crate) table: ChainTable,
    /// All tables so far, each with the time from which it held.
    tables: Vec<(Nanos, ChainTable)>,
    /// The newest version of each key that any member has committed.
    committed: Inventory,
    members: BTreeMap<NodeId, Holdings>,
}

impl Judge {
    pub(crate) fn observe(&mut self, at: Instant, node: NodeId, event: CraqEvent) -> Result<(), Violation> {
        let holdings = self.members.entry(node).or_default();
        match event {
            CraqEvent::Decided(table) if table.version <= self.table.version => {}
            CraqEvent::Decided(table) => {
                self.tables.push((at.as_nanos(), table.clone()));
                self.table = table;
                return self.committed.keys().try_for_each(|key| self.check_replicated(key));
            }
            CraqEvent::Joining(newest) => *holdings = Holdings { newest, dirty: BTreeSet::new() },
            CraqEvent::Stored(key, version) => {
                holdings.dirty.insert(key.clone());
                holdings.newest.insert(key, version);
            }
            CraqEvent::Committed(key, version) => {
                if holdings.newest.get(&key) == Some(&version) {
                    holdings.dirty.remove(&key);
                }
                if self.committed.get(&key) < Some(&version) {
                    self.committed.insert(key.clone(), version);
                    return self.check_replicated(&key);
                }
            }
        }
        Ok(())
    }

    /// Checks **replicated**: every serving member has the committed version of a key, or a newer one.
    fn check_replicated(&self, key: &str) -> Result<(), Violation> {
        let (table, committed) = (&self.table, &self.committed[key]);
        for member in table.members(PublicState::Serving) {
            if self.members.get(&member).and_then(|holdings| holdings.newest.get(key)) < Some(committed) {
                let what = format!("{member} lacks the committed version {committed:?} of {key}, in {table}");
                return violation("replicated", what);
            }
        }
        Ok(())
    }

    /// Checks **leased**: the member that served a read was listed as serving at some time during that read.
    pub(crate) fn check_leased(&self, history: &History) -> Result<(), Violation> {
        let time = |entry: u32| history.entries()[entry as usize].time;
        let tables_until = |entry| self.tables.partition_point(|(since, _)| *since <= time(entry));
        for read in history.operations() {
            let (Some((ended, OperationEnd::Read(_))), Some(member)) = (&read.ended, read.node) else {
                continue;
            };
            let during = &self.tables[tables_until(read.invoked).saturating_sub(1)..tables_until(*ended)];
            if !during.iter().any(|(_, table)| table.is(member, PublicState::Serving)) {
                let at = Instant::from_nanos(time(*ended));
                let table = during.last().map(|(_, table)| table.clone()).unwrap_or_default();
                return violation(
                    "leased",
                    format!("{member} served a read of {} at {at}, in {table}", read.key),
                );
            }
        }
        Ok(())
    }

    pub(crate) fn dirty_key(&self, member: NodeId) -> Option<&String> {
        self.members.get(&member)?.dirty.first()
    }
}
