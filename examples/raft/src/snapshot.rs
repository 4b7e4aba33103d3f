//! Sends the store in parts to a follower that needs entries which the leader has discarded (section 7).
//!
//! The leader sends a frozen copy, and keeps the entries after it until the follower has caught up. Otherwise continuous
//! writes would outdate every snapshot before it has arrived.

use crate::leader::FollowerProgress;
use crate::messages::{EntryId, MAX_HEADER_BYTES, RaftMessage};
use crate::state::RaftState;
use crate::store::{ClusterDecisions, MAX_PAIR_BYTES, RegisterStore, StorePairs};
use crate::{Cx, Raft, RaftRole};
use seedfast::RaftStep;
use seedfast::prelude::*;
use serde::{Deserialize, Serialize};

/// The leader keeps at most this many entries for a follower, and two more for each key.
const MAX_LAG: u64 = 1 << 20;

/// Some keys of the store after the entry `last`.
#[derive(Debug, Serialize, Deserialize)]
pub struct StorePart {
    last: EntryId,
    /// The leader's present commit index, so that the follower does not count as ready with the snapshot alone.
    commit: u64,
    cluster: ClusterDecisions,
    /// The number of keys in all parts.
    keys: u64,
    /// The key that `pairs` follow.
    after: Option<u64>,
    pairs: StorePairs,
}

impl StorePart {
    pub(crate) fn whole(last: EntryId, pairs: StorePairs) -> Self {
        StorePart {
            last,
            commit: last.index,
            cluster: ClusterDecisions::default(),
            keys: pairs.len() as u64,
            after: None,
            pairs,
        }
    }
}

/// A snapshot on its way, at either end.
#[derive(Default)]
pub(crate) struct StoreTransfer {
    pub(crate) last: EntryId,
    store: RegisterStore,
    /// The last key that the follower has received.
    after: Option<u64>,
}

impl FollowerProgress {
    /// Returns the next message for a follower that lacks discarded entries.
    pub(crate) fn next_part(&mut self, id: u64, max_keys: usize, state: &RaftState, cx: &Cx) -> RaftMessage {
        let (term, last, store) = (state.term, state.last_committed(), &state.store);
        let fitting = (cx.limits().message - MAX_HEADER_BYTES) / MAX_PAIR_BYTES;

        // A node of release 0.1.5 reports no capacity, and takes only whole snapshots.
        if self.capacity.is_none()
            && store.cluster == ClusterDecisions::default()
            && store.keys <= fitting as u64
        {
            self.previous = last.index;
            self.in_flight = Some(id);
            return RaftMessage::Snapshot { term, id, last, store: store.pairs(None).collect() };
        }
        self.is_catching_up = true;
        let transfer =
            self.transfer.get_or_insert_with(|| StoreTransfer { last, store: store.clone(), after: None });
        // While a part is in flight, a heartbeat has no keys. Its response shows whether that part was lost.
        let count = if self.in_flight.is_some() { 0 } else { max_keys.min(fitting) };
        self.in_flight.get_or_insert(id);
        let StoreTransfer { last, ref store, after } = *transfer;
        let pairs = store.pairs(after).take(count).collect();
        RaftMessage::Part {
            term,
            id,
            part: StorePart {
                last,
                commit: state.commit,
                cluster: store.cluster,
                keys: store.keys,
                after,
                pairs,
            },
        }
    }
}

impl Raft {
    pub(crate) fn on_part(&mut self, leader: NodeId, id: u64, part: StorePart, cx: &mut Cx) {
        self.follow_leader(leader, part.commit, cx);
        // A log that contains the snapshot's last entry is kept, because its later entries may have been acknowledged.
        if self.storage.state().contains(part.last) {
            return self.acknowledge(leader, id, part.last.index, cx);
        }
        self.incoming.take_if(|transfer| transfer.last < part.last);
        let transfer = self
            .incoming
            .get_or_insert_with(|| StoreTransfer { last: part.last, ..StoreTransfer::default() });
        if transfer.last != part.last {
            // The part is late: this leader has begun another transfer since.
            return;
        }
        if transfer.after == part.after {
            transfer.store.cluster = part.cluster;
            transfer.store.extend(&part.pairs);
            transfer.after = transfer.store.last_key();
        }
        let (term, after) = (self.storage.state().term, transfer.after);
        match self.incoming.take_if(|transfer| transfer.store.keys == part.keys) {
            // A later heartbeat is acknowledged, once the snapshot is durable.
            Some(transfer) => {
                cx.out.sometimes(true, "snapshot-installed");
                cx.out.sometimes(part.after.is_some(), "snapshot-in-parts");
                self.counters.snapshots += 1;
                cx.step(|| RaftStep::Installs { index: transfer.last.index, term: transfer.last.term });
                self.storage.install(transfer.last, transfer.store, cx);
            }
            None => {
                cx.step(|| RaftStep::Follows { term });
                cx.send(leader, &RaftMessage::PartReceived { term, id, after });
            }
        }
    }

    pub(crate) fn on_part_received(&mut self, from: NodeId, id: u64, after: Option<u64>, cx: &mut Cx) {
        let Some(follower) = self.responder(from, cx) else { return };
        follower.confirmed = follower.confirmed.max(id);
        // After a restart of the follower, this goes back to the beginning.
        if let Some(transfer) = &mut follower.transfer
            && follower.in_flight.take_if(|awaited| *awaited <= id).is_some()
        {
            transfer.after = after;
        }
    }

    /// Returns the index after which a follower may still need the entries.
    pub(crate) fn needed_index(&self, cx: &Cx) -> u64 {
        let RaftState { commit, ref store, .. } = *self.storage.state();
        // A follower that lags a little gets entries, which cost less than all keys.
        let recent = commit.saturating_sub(store.keys / 4);
        let RaftRole::Leader(leader) = &self.role else { return recent };
        let lagging =
            leader.progress.values().filter(|follower| follower.is_catching_up && follower.is_reachable(cx));
        let needed = lagging.map(|follower| {
            follower.transfer.as_ref().map_or(follower.previous, |transfer| transfer.last.index)
        });
        needed.fold(recent, u64::min).max(commit.saturating_sub(MAX_LAG + 2 * store.keys))
    }
}
