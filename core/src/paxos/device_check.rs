//! Whether a leader's device is so much slower than those of the other voters that another node should lead.
//!
//! A leader's own vote is not needed for a quorum, so nothing else in the protocol reveals that its device hangs or
//! has become slow. Clients notice it nevertheless: the journal fills up, and there is no room for their commands. The
//! leader therefore compares its own votes with those of the others. If all devices are slow, it stays: the next leader
//! would have to wait just as long.
//!
//! Voters without room cast no votes to compare. If they wait for a snapshot that the leader's device is too slow to read,
//! it steps down too: under another leader they can decide those slots again from their votes.

use super::Slot;
use super::config::Config;
use crate::time::{Duration, Instant, Now};
use alloc::collections::VecDeque;

/// Minimum number of votes from which a leader concludes that its device is slower than others.
const ENOUGH_VOTES: u32 = 8;
/// How many syncs a single vote may take on a healthy device. A write with metadata has two, and the vote may have to wait
/// for another such write.
const SYNCS_OF_A_VOTE: u64 = 4;

pub(crate) struct DeviceCheck {
    /// The slots for which only this node's vote is missing to a quorum, or was when they were decided, and since when.
    outpaced: VecDeque<(Slot, Instant)>,
    /// How long the other voters usually take to vote: the longest of the last times.
    usual: Duration,
    /// When this leader last had room for the largest command, or last voted.
    had_room: Instant,
    /// By how much this leader's last durable vote was late.
    last_lag: Duration,
    shortage: Shortage,
    standstill: Standstill,
}

/// What has happened since the last decision.
#[derive(Default)]
struct Standstill {
    /// Whether a voter has turned out to need this leader's snapshot.
    needs_snapshot: bool,
    /// Rises at each heartbeat at which an operation of the device is overdue, and falls at the others, down to zero.
    overdue: u64,
}

/// How often the leader had no room for commands since the last check, and the shortest time by which its votes lagged
/// behind the quorum's.
#[derive(Default)]
struct Shortage {
    since: Instant,
    heartbeats: u32,
    without_room: u32,
    votes: u32,
    lag: Duration,
}

impl DeviceCheck {
    /// Creates the check of a leader whose term begins at `now`.
    pub(crate) fn new(now: Now) -> Self {
        DeviceCheck {
            outpaced: VecDeque::new(),
            usual: Duration::ZERO,
            had_room: now.monotonic,
            last_lag: Duration::ZERO,
            shortage: Shortage { since: now.monotonic, ..Shortage::default() },
            standstill: Standstill::default(),
        }
    }

    /// How long the other voters usually take to vote.
    pub(crate) fn usual(&self) -> Duration {
        self.usual
    }

    /// Records that enough other voters have voted in `slot` for a quorum with this node, `took` after the proposal.
    /// `has_voted` states whether this node's own vote is durable too.
    pub(crate) fn others_voted(&mut self, now: Now, slot: Slot, took: Duration, has_voted: bool) {
        self.usual = took.max(self.usual.over(2));
        if !has_voted {
            self.outpaced.push_back((slot, now.monotonic));
        }
    }

    /// Records that this node's own vote in `slot` is durable.
    pub(crate) fn voted(&mut self, now: Now, slot: Slot) {
        let index = self.outpaced.iter().position(|(outpaced, _)| *outpaced == slot);
        let since = index.and_then(|index| self.outpaced.remove(index)).map(|(_, since)| since);
        self.last_lag = since.map_or(Duration::ZERO, |since| self.lag(now, since));
        self.had_room = now.monotonic;
        let shortage = &mut self.shortage;
        (shortage.votes, shortage.lag) = (shortage.votes + 1, shortage.lag.min(self.last_lag));
    }

    /// By how much this node's vote is late if the other voters have been waiting for it since `since`. It is in time
    /// if they usually take half as long themselves.
    fn lag(&self, now: Now, since: Instant) -> Duration {
        let lag = now.monotonic.since(since);
        if lag >= self.usual.times(2) { lag } else { Duration::ZERO }
    }

    /// Records that a voter has requested slots which only a snapshot can give it.
    pub(crate) fn snapshot_needed(&mut self) {
        self.standstill.needs_snapshot = true;
    }

    /// Whether proposals have `waited` for `threshold` while a voter needed a snapshot, and this node's device was mostly
    /// busy with slow operations. Called once for each heartbeat; `is_overdue` states whether there is such an operation.
    pub(crate) fn holds_up_voters(
        &mut self,
        waited: Duration,
        is_overdue: bool,
        threshold: Duration,
        config: &Config,
    ) -> bool {
        if waited == Duration::ZERO {
            self.standstill = Standstill::default();
        }
        let Standstill { needs_snapshot, overdue } = &mut self.standstill;
        *overdue = if is_overdue { *overdue + 1 } else { overdue.saturating_sub(1) };
        *needs_snapshot && waited >= threshold && config.heartbeat.times(*overdue) >= threshold.over(2)
    }

    /// Whether the leader should step down. Called once for each heartbeat; `is_full` states whether there is no room
    /// for the largest command.
    ///
    /// Refused commands do not count, because requests without room wait outside the replica, and their clients may
    /// give up earlier.
    pub(crate) fn is_too_slow(&mut self, now: Now, is_full: bool, config: &Config) -> bool {
        let threshold = config.election_max.times(2);
        let shortage = &mut self.shortage;
        shortage.heartbeats += 1;
        shortage.without_room += u32::from(is_full);
        let mut is_short = false;
        if shortage.since + threshold <= now.monotonic && shortage.votes >= ENOUGH_VOTES {
            // The lag of this leader's votes shows whether the other devices are faster. A few late votes do not: every
            // device has such moments, and a quorum is always as fast as its fastest devices.
            is_short = shortage.without_room * 2 > shortage.heartbeats && shortage.lag >= config.heartbeat;
            *shortage = Shortage { since: now.monotonic, lag: self.last_lag, ..Shortage::default() };
        }
        if !is_full {
            self.had_room = now.monotonic;
        }
        // Without room there are no new votes to compare. The last one was late, and nothing is decided, so the group
        // loses nothing if another leader tries.
        let is_blocked =
            self.had_room + threshold.times(2) <= now.monotonic && self.last_lag >= config.heartbeat;
        let patience = threshold.max(self.usual.times(SYNCS_OF_A_VOTE));
        is_short
            || is_blocked
            || self.outpaced.front().is_some_and(|(_, since)| *since + patience <= now.monotonic)
    }
}
