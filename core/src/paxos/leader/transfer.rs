//! The leader's side of a planned change of the leader; [`steering`](crate::paxos::steering) shows the whole exchange.
//!
//! The leader stays in office until its successor has promised a higher ballot. If that does not happen in time, it
//! serves again without an election. A successor that fails later than that costs an ordinary election.

use super::{ChangePhase, Leader, MAX_DOUBLINGS};
use crate::id::{NodeId, PeerSet};
use crate::paxos::acceptor::Acceptor;
use crate::paxos::steering::Steering;
use crate::paxos::turn::Turn;
use crate::paxos::wire::{Message, Nominate, SlowSnapshot, TakeOver, Volunteer};
use crate::time::{Duration, Instant};

/// For how long a leader starts no transfer by itself after one that held up its clients in vain, in multiples of
/// `election_max`. The time doubles with each such transfer.
const RETRY_DELAY: u64 = 8;

/// Returns how long a leader's snapshot has taken, if it refuses commands until it ends and that is long enough to look for
/// a successor. A device can keep up with single votes and still be far too slow for the many pieces of a snapshot.
fn slow_snapshot(acceptor: &Acceptor, turn: &Turn<'_>) -> Option<Duration> {
    let (storage, config) = (turn.storage, &acceptor.config);
    let taken = storage.snapshot_time.current(turn.now)?;
    let refuses = || storage.snapshot_time.is_awaited || storage.is_full(acceptor.log.bytes(), config);
    (taken >= config.election_max.times(3) && refuses()).then_some(taken)
}

/// The progress of a transfer of leadership.
#[derive(Clone, Copy)]
pub(super) enum LeaderTransfer {
    /// There is no transfer, and only an operator can start one before `not_before`.
    None { not_before: Instant },
    /// The leader waits for one of these peers to volunteer. Clients are served as usual.
    Seeking { nominees: PeerSet, until: Instant },
    /// A peer has volunteered in this burst. The driver has already admitted the burst's other requests.
    Chosen { successor: NodeId, expires: u64 },
    /// The leader accepts no requests, and finishes those that it has.
    Finishing { successor: NodeId, expires: u64, is_sent: bool, until: Instant },
}

impl Leader {
    /// Whether a transfer or a change of the members is in progress. Both end this term.
    pub(crate) fn is_transferring(&self) -> bool {
        !matches!(self.transfer, LeaderTransfer::None { .. })
            || !matches!(self.closing, ChangePhase::Open { .. })
    }

    /// Whether this leader has a successor or ends its configuration, and accepts no more requests.
    pub(crate) fn is_finishing(&self) -> bool {
        matches!(self.transfer, LeaderTransfer::Finishing { .. })
            || matches!(self.closing, ChangePhase::Draining { .. } | ChangePhase::Stopped)
    }

    /// Ends a transfer for which no peer has volunteered yet.
    pub(crate) fn stop_seeking(&mut self) {
        if let LeaderTransfer::Seeking { .. } = self.transfer {
            self.transfer = LeaderTransfer::None { not_before: Instant::ZERO };
        }
    }

    /// Starts a transfer to the first of `nominees` that volunteers. There must be none in progress: two successors
    /// would compete with each other.
    pub(crate) fn seek_successor(&mut self, acceptor: &Acceptor, turn: &mut Turn<'_>, nominees: PeerSet) {
        let until = turn.now.monotonic + acceptor.config.election_max;
        self.transfer = LeaderTransfer::Seeking { nominees, until };
        acceptor.send(nominees, &Message::Nominate(Nominate { ballot: self.ballot }), turn.out);
    }

    /// Processes a peer's offer to lead.
    pub(crate) fn on_volunteer(
        &mut self,
        acceptor: &Acceptor,
        turn: &mut Turn<'_>,
        steering: &Steering,
        from: NodeId,
        volunteer: Volunteer,
    ) {
        let now = turn.now.monotonic;
        let is_wanted = match self.transfer {
            // The successor would not continue the change.
            LeaderTransfer::None { .. } if matches!(self.closing, ChangePhase::Confirming { .. }) => false,
            // With equal priorities, two nodes would pass the leadership back and forth.
            LeaderTransfer::None { not_before } => {
                let is_slow = slow_snapshot(acceptor, turn).is_some();
                turn.out.sometimes(is_slow, "leader-with-slow-snapshot");
                not_before <= now && (is_slow || volunteer.priority > steering.priority)
            }
            LeaderTransfer::Seeking { nominees, .. } => nominees.contains(from),
            LeaderTransfer::Chosen { .. } | LeaderTransfer::Finishing { .. } => false,
        };
        // An offer to an earlier term is old, and its sender may have failed or fallen behind since.
        if is_wanted && volunteer.ballot == self.ballot {
            self.transfer = LeaderTransfer::Chosen { successor: from, expires: volunteer.expires };
        }
    }

    /// Ends a burst, after which `reads` reads are waiting: lets the successor take over once no request waits here any
    /// more. The client of a command that is still in flight could not find out whether it was executed.
    #[cold]
    pub(crate) fn hand_over(
        &mut self,
        acceptor: &Acceptor,
        turn: &mut Turn<'_>,
        steering: &mut Steering,
        reads: usize,
    ) {
        if let LeaderTransfer::Chosen { successor, expires } = self.transfer {
            let until = turn.now.monotonic + acceptor.config.election_max;
            self.transfer = LeaderTransfer::Finishing { successor, expires, is_sent: false, until };
        }
        let LeaderTransfer::Finishing { successor, expires, is_sent: false, until } = self.transfer else {
            return;
        };
        let commit = acceptor.log.decided();
        if self.open.count() == 0 && commit >= self.next && reads == 0 {
            self.transfer = LeaderTransfer::Finishing { successor, expires, is_sent: true, until };
            steering.expect_leader(turn, &acceptor.config);
            // Followers that have granted a lease would refuse the successor until it has expired.
            self.release_lease(acceptor, turn);
            let take_over = Message::TakeOver(TakeOver { ballot: self.ballot, commit, expires });
            acceptor.send(PeerSet::one(successor), &take_over, turn.out);
        }
    }

    /// Repeats the last message of a transfer, gives the transfer up, or starts one because this node is drained, cannot
    /// date commands or keeps clients waiting for a snapshot. This is called with every heartbeat.
    pub(crate) fn continue_transfer(
        &mut self,
        acceptor: &Acceptor,
        turn: &mut Turn<'_>,
        steering: &Steering,
    ) {
        let (now, config) = (turn.now.monotonic, &acceptor.config);
        // A successor would see the same disagreement of clocks, but may not lack readings. In case it does, each term
        // lasts for a while.
        let lacks_time = core::mem::take(&mut self.lacked_time)
            && acceptor.estimate(turn.now).is_none()
            && self.begun + config.election_max.times(2) <= now
            && !self.is_transferring();
        match self.transfer {
            LeaderTransfer::None { not_before } => {
                if (steering.drained_since.is_some() || lacks_time) && not_before <= now {
                    self.seek_successor(acceptor, turn, config.peers(acceptor.me));
                } else if let Some(taken) = slow_snapshot(acceptor, turn) {
                    // This is no transfer yet, so that an operator can still start one, or change the members.
                    let slow = SlowSnapshot::new(self.ballot, taken.as_nanos());
                    acceptor.send(config.voters, &Message::SlowSnapshot(slow), turn.out);
                }
            }
            LeaderTransfer::Seeking { until, .. } if until <= now => {
                turn.out.sometimes(true, "handover-without-volunteer");
                // Clients were served all the time, so another attempt may follow at once.
                self.transfer = LeaderTransfer::None { not_before: now };
            }
            LeaderTransfer::Seeking { nominees, .. } => {
                acceptor.send(nominees, &Message::Nominate(Nominate { ballot: self.ballot }), turn.out);
            }
            LeaderTransfer::Finishing { until, .. } if until <= now => {
                turn.out.sometimes(true, "handover-given-up");
                // Clients have waited in vain. A peer that volunteers again and again without taking over must not stop
                // them most of the time.
                let delay = config.election_max.times(RETRY_DELAY << self.failed_transfers);
                self.failed_transfers = MAX_DOUBLINGS.min(self.failed_transfers + 1);
                self.transfer = LeaderTransfer::None { not_before: now + delay };
            }
            LeaderTransfer::Chosen { .. } => {}
            // The end of this burst sends the message again.
            LeaderTransfer::Finishing { ref mut is_sent, .. } => *is_sent = false,
        }
    }
}
