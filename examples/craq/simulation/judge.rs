//! Judges the two invariants of the protocol. A stale read needs several coincidences more than the step that makes it
//! possible, so these find a bug much sooner than linearizability does, and name its cause.

use example_craq::chain::ChainTable;
use example_craq::chain::PublicState::{LastServing, Serving};
use example_craq::messages::CraqEvent;
use example_craq::store::Inventory;
use seedfast_core::{Instant, NodeId};
use seedfast_harness::history::{History, OperationEnd};
use seedfast_sim::{Fault, Schedule, Violation};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

pub(crate) fn violation(invariant: &str, what: String) -> Result<(), Violation> {
    Err(Violation { invariant: invariant.to_owned(), what })
}

/// What one member has reported.
#[derive(Default)]
struct Reports {
    newest: Inventory,
    dirty: BTreeSet<String>,
    /// When each version query began.
    queries: BTreeMap<u64, Instant>,
}

#[derive(Default)]
pub(crate) struct Judge {
    /// The newest table that any manager has applied.
    pub(crate) table: ChainTable,
    /// All tables so far, each with the time from which it held.
    tables: Vec<(Instant, ChainTable)>,
    /// The newest version of each key that any member has committed.
    committed: Inventory,
    members: BTreeMap<NodeId, Reports>,
    /// Whether the schedule destroys durable data.
    disks_lose_data: bool,
}

impl Judge {
    pub(crate) fn new(schedule: &Schedule) -> Self {
        use Fault::{LoseDevices, LoseWrite, Misdirect, Rot};

        let loses_data = |fault: &Fault| {
            matches!(fault, LoseDevices { .. } | LoseWrite { .. } | Misdirect { .. } | Rot { .. })
        };
        Judge {
            disks_lose_data: schedule.faults.iter().any(|timed| loses_data(&timed.fault)),
            ..Judge::default()
        }
    }

    pub(crate) fn observe(&mut self, at: Instant, node: NodeId, event: CraqEvent) -> Result<(), Violation> {
        let reports = self.members.entry(node).or_default();
        match event {
            CraqEvent::Decided(table) if table.version <= self.table.version => {}
            CraqEvent::Decided(table) => {
                self.tables.push((at, table.clone()));
                self.table = table;
                return self.committed.keys().try_for_each(|key| self.check_replicated(key));
            }
            CraqEvent::Querying(id) => _ = reports.queries.insert(id, at),
            CraqEvent::Resolved(id, tail) => {
                let began = reports.queries[&id];
                return self.check_leased(tail, "a version query", began..at);
            }
            CraqEvent::Recovered(recovered) => return self.check_recovered(node, &recovered),
            CraqEvent::Joining(newest) => (reports.newest, reports.dirty) = (newest, BTreeSet::new()),
            CraqEvent::Stored(key, version) => {
                reports.dirty.insert(key.clone());
                reports.newest.insert(key, version);
            }
            CraqEvent::Committed(key, version) => {
                if reports.newest.get(&key) == Some(&version) {
                    reports.dirty.remove(&key);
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
        for member in table.members(Serving) {
            if self.members.get(&member).and_then(|reports| reports.newest.get(key)) < Some(committed) {
                let what = format!("{member} lacks the committed version {committed:?} of {key}, in {table}");
                return violation("replicated", what);
            }
        }
        Ok(())
    }

    /// Checks that what **replicated** counted was on the disk: a serving member recovers all that it reported as stored.
    fn check_recovered(&self, member: NodeId, recovered: &Inventory) -> Result<(), Violation> {
        let is_needed = self.table.is(member, Serving) || self.table.is(member, LastServing);
        let lost =
            self.members[&member].newest.iter().find(|(key, stored)| recovered.get(*key) < Some(stored));
        match lost {
            Some((key, version)) if is_needed && !self.disks_lose_data => violation(
                "replicated",
                format!("{member} acted on version {version:?} of {key}, and lost it"),
            ),
            _ => Ok(()),
        }
    }

    /// Checks **leased** for the reads of clients.
    pub(crate) fn check_reads(&self, history: &History) -> Result<(), Violation> {
        let time = |entry: u32| Instant::from_nanos(history.entries()[entry as usize].time);
        for read in history.operations() {
            if let (Some((ended, OperationEnd::Read(_))), Some(member)) = (&read.ended, read.node) {
                self.check_leased(member, "a read", time(read.invoked)..time(*ended))?;
            }
        }
        Ok(())
    }

    /// Checks **leased**: a member that served a request was listed as serving at some time during it.
    fn check_leased(&self, member: NodeId, request: &str, during: Range<Instant>) -> Result<(), Violation> {
        let decided_until = |time| self.tables.partition_point(|(since, _)| *since <= time);
        let tables = &self.tables[decided_until(during.start).saturating_sub(1)..decided_until(during.end)];
        if tables.iter().any(|(_, table)| table.is(member, Serving)) {
            return Ok(());
        }
        let (_, table) = tables.last().cloned().unwrap_or_default();
        violation(
            "leased",
            format!("{member} served {request} that was sent at {}, in {table}", during.start),
        )
    }

    pub(crate) fn dirty_key(&self, member: NodeId) -> Option<&String> {
        self.members.get(&member)?.dirty.first()
    }
}
