//! Quarantine: a replica gives up a state that is outvoted or damaged (I51, I52).
//!
//! It is then like a replica whose snapshot is damaged. It still votes, because votes do not depend on the state. It
//! applies nothing, serves no client and does not campaign until it has installed the snapshot of a peer.

use super::Slot;
use super::ended::HaltReason;
use super::running::Running;
use super::service::{Service, Waiter};
use super::turn::StorageTurn;
use crate::client::Status;
use crate::id::{NodeId, PeerSet};
use crate::machine::ChunkedMachine;
use crate::outbox::Outbox;
use crate::time::{Duration, Now};
use core::fmt;

/// A quarantine within this time of the previous one has a lasting cause. Each repair costs the peers a snapshot, so it is
/// put off for twice as long each time, within these bounds.
const RELAPSE: Duration = Duration::from_secs(3_600);
const MIN_DELAY: Duration = Duration::from_secs(2);
const MAX_DELAY: Duration = Duration::from_secs(300);
/// How long a replica with damaged memory waits for an offer. All replicas may have found the same damage.
const OFFER_TIMEOUT: Duration = Duration::from_secs(60);

/// Why a replica has no state, and waits for that of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum QuarantineCause {
    /// A majority of the voters had another digest after the same slots. This outlasts a restart.
    Outvoted,
    /// An operator has chosen the state of another replica. This outlasts a restart.
    Discarded,
    /// The state in memory did not match its digest. A restart rebuilds it from the journal.
    DamagedMemory,
    /// The stored snapshot does not match its checksums or its digest.
    DamagedSnapshot,
}

impl fmt::Display for QuarantineCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            QuarantineCause::Outvoted => "its state differed from that of the majority",
            QuarantineCause::Discarded => "an operator chose the state of another replica",
            QuarantineCause::DamagedMemory => "its state was damaged in memory",
            QuarantineCause::DamagedSnapshot => "its snapshot was damaged",
        })
    }
}

impl Running {
    /// Counts the digests that were reported for `slot`, and quarantines this replica if it is outvoted.
    #[cold]
    pub(super) fn judge_state<M: ChunkedMachine>(
        &mut self,
        service: &mut Service<M>,
        now: Now,
        slot: Slot,
        out: &mut Outbox,
    ) {
        let paxos = &mut self.paxos;
        // A result for a state that is being replaced would be taken for one about its successor.
        if self.snapshots.is_fetching() {
            paxos.digests.discard_reports(paxos.acceptor.me);
        }
        self.snapshots.wake();
        if let Some(majority) = paxos.digests.tally(&paxos.acceptor, slot, out) {
            paxos.digests.standing.concede(majority);
            self.quarantine(service, now, QuarantineCause::Outvoted, out);
        }
    }

    /// Gives up a state that a snapshot has found damaged.
    ///
    /// # Errors
    /// There is no peer to repair it from.
    #[cold]
    pub(super) fn on_damaged_memory<M: ChunkedMachine>(
        &mut self,
        service: &mut Service<M>,
        now: Now,
        out: &mut Outbox,
    ) -> Result<(), HaltReason> {
        let acceptor = &self.paxos.acceptor;
        if acceptor.config.peers(acceptor.me).is_empty() {
            return Err(HaltReason::DamagedMemory);
        }
        self.quarantine(service, now, QuarantineCause::DamagedMemory, out);
        Ok(())
    }

    /// Checks that a repair of damaged memory is still to be expected.
    ///
    /// # Errors
    /// No peer has offered a snapshot, so a restart has to rebuild the state.
    pub(super) fn check_repair(&self, now: Now) -> Result<(), HaltReason> {
        let standing = &self.paxos.digests.standing;
        let is_waiting =
            standing.quarantine == Some(QuarantineCause::DamagedMemory) && !self.snapshots.is_fetching();
        let is_late =
            standing.since.is_some_and(|since| since + standing.delay + OFFER_TIMEOUT <= now.monotonic);
        if is_waiting && is_late { Err(HaltReason::DamagedMemory) } else { Ok(()) }
    }

    /// Processes an operator's command to take the state of `source`.
    #[cold]
    pub(super) fn adopt<M: ChunkedMachine>(
        &mut self,
        service: &mut Service<M>,
        now: Now,
        source: NodeId,
        waiter: Waiter,
        out: &mut Outbox,
    ) {
        let (acceptor, standing) = (&self.paxos.acceptor, &mut self.paxos.digests.standing);
        let (status, refusal) = if self.snapshots.is_fetching() {
            (Status::Overloaded, "this replica is fetching a snapshot: try again when that has ended")
        } else if self.snapshots.operator.is_some() {
            (Status::Overloaded, "this replica is storing an earlier choice: try again in a second")
        } else if source == acceptor.me && standing.is_rejected() {
            standing.is_released = true;
            // The operator restarts the replica next, so the response waits for the metadata.
            self.snapshots.operator = Some(waiter);
            return self.snapshots.wake();
        } else if source == acceptor.me {
            (Status::Malformed, "this replica has not given up its stored state: name another one")
        } else if !acceptor.members.voters.iter().any(|voter| voter == source) {
            (Status::Malformed, "the group has no such voter: name the one whose state is right")
        } else if standing.quarantined.contains(source) {
            (Status::Malformed, "that replica is quarantined: name one that has a state")
        } else {
            standing.concede(PeerSet::one(source));
            self.quarantine(service, now, QuarantineCause::Discarded, out);
            (Status::Done, "")
        };
        waiter.respond(status, self.paxos.leader, refusal.as_bytes(), out);
    }

    fn quarantine<M: ChunkedMachine>(
        &mut self,
        service: &mut Service<M>,
        now: Now,
        cause: QuarantineCause,
        out: &mut Outbox,
    ) {
        let Running { paxos, storage, snapshots, effects } = self;
        let turn = &mut StorageTurn { now, storage, effects, out };
        paxos.acceptor.has_state = false;
        let standing = &mut paxos.digests.standing;
        standing.quarantine = Some(cause);
        // Damaged memory leaves the log intact, so any snapshot will do that the log continues.
        standing.repair_from = if standing.is_rejected() { paxos.acceptor.log.decided() } else { Slot(0) };
        let is_relapse =
            standing.since.replace(now.monotonic).is_some_and(|last| now.monotonic < last + RELAPSE);
        standing.delay = if is_relapse && cause != QuarantineCause::Discarded {
            standing.delay.times(2).clamp(MIN_DELAY, MAX_DELAY)
        } else {
            Duration::ZERO
        };
        paxos.digests.discard_reports(paxos.acceptor.me);
        paxos.cancel_deferred();
        turn.step(|turn| paxos.step_down(turn));
        snapshots.give_up_state(paxos, service, turn);
    }
}
