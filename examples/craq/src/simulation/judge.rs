//! Judges the two invariants of the protocol. A stale read needs several coincidences more than the step that makes it
//! possible, so these find a bug much sooner than linearizability does, and name its cause.

use crate::ChainMember;
use crate::chain::ChainTable;
use crate::chain::PublicState::{LastServing, Serving};
use crate::messages::CraqEvent;
use crate::store::Inventory;
use seedfast::prelude::*;
use std::collections::BTreeMap;
use std::ops::Range;

/// **replicated**: every serving member has the committed version of each key on its disk, or a newer one.
#[derive(Default)]
pub(super) struct ReplicatedJudge {
    /// The newest table that any manager has applied.
    table: ChainTable,
    /// The newest version of each key that any member has committed.
    committed: Inventory,
    stored: BTreeMap<NodeId, Inventory>,
}

impl StateJudge for ReplicatedJudge {
    fn observe(&mut self, event: &ObservedEvent<'_>) -> Result<(), String> {
        let member = event.node;
        let stored = self.stored.entry(member).or_default();
        match event.value() {
            CraqEvent::Decided(table) if table.version > self.table.version => {
                self.table = table;
                self.committed.keys().try_for_each(|key| self.check(key))?;
            }
            CraqEvent::Committed(key, version) if self.committed.get(&key) < Some(&version) => {
                self.committed.insert(key.clone(), version);
                self.check(&key)?;
            }
            CraqEvent::Recovered(recovered)
                if self.table.is(member, Serving) || self.table.is(member, LastServing) =>
            {
                if let Some((key, version)) =
                    stored.iter().find(|(key, version)| recovered.get(*key) < Some(version))
                {
                    return Err(format!("{member} acted on version {version:?} of {key}, and lost it"));
                }
            }
            CraqEvent::Joining(newest) => *stored = newest,
            CraqEvent::Stored(key, version) => _ = stored.insert(key, version),
            _ => {}
        }
        Ok(())
    }
}

impl ReplicatedJudge {
    fn check(&self, key: &str) -> Result<(), String> {
        let (table, committed) = (&self.table, &self.committed[key]);
        for member in table.members(Serving) {
            if self.stored.get(&member).and_then(|stored| stored.get(key)) < Some(committed) {
                return Err(format!(
                    "{member} lacks the committed version {committed:?} of {key}, in {table}"
                ));
            }
        }
        Ok(())
    }
}

/// **leased**: a member that served a request was listed as serving at some time during it.
#[derive(Default)]
pub(super) struct LeasedJudge {
    /// All tables so far, each with the time from which it held.
    tables: Vec<(Instant, ChainTable)>,
    /// When each version query of each member began.
    queries: BTreeMap<(NodeId, u64), Instant>,
    last_events: BTreeMap<NodeId, Instant>,
}

impl StateJudge for LeasedJudge {
    fn observe(&mut self, event: &ObservedEvent<'_>) -> Result<(), String> {
        let ObservedEvent { at, node, .. } = *event;
        // A slow turn reports its events late, but it cannot have begun before the node's previous event.
        let earliest = self.last_events.insert(node, at).unwrap_or_default();
        match event.value() {
            CraqEvent::Decided(table)
                if self.tables.last().is_none_or(|(_, last)| last.version < table.version) =>
            {
                self.tables.push((at, table));
            }
            CraqEvent::Reading => self.check(node, "a read", earliest..at)?,
            CraqEvent::Querying(id) => _ = self.queries.insert((node, id), at),
            CraqEvent::Resolved(id, tail) => {
                self.check(tail, "a version query", self.queries[&(node, id)]..at)?
            }
            _ => {}
        }
        Ok(())
    }
}

impl LeasedJudge {
    fn check(&self, member: NodeId, request: &str, during: Range<Instant>) -> Result<(), String> {
        let decided_until = |time| self.tables.partition_point(|(since, _)| *since <= time);
        let tables = &self.tables[decided_until(during.start).saturating_sub(1)..decided_until(during.end)];
        if tables.iter().any(|(_, table)| table.is(member, Serving)) {
            return Ok(());
        }
        let (_, table) = tables.last().cloned().unwrap_or_default();
        Err(format!("{member} served {request} after {}, in {table}", during.start))
    }
}

/// Whether all members serve, and all acknowledgements have arrived.
pub(super) fn is_complete(members: &[&ChainMember]) -> bool {
    members.iter().all(|member| {
        member.table.members(Serving).count() == members.len() && member.store.dirty_keys().is_empty()
    })
}
