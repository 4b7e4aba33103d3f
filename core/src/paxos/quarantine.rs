//! Quarantine: a replica gives up a state that is outvoted or damaged (I51, I52).
//!
//! It is then like a replica whose snapshot is damaged. It still votes, because votes do not depend on the state. It
//! applies nothing, serves no client and does not campaign until it has installed the snapshot of a peer. An
//! outvoted state may be the only copy of acknowledged writes, so its repair [is held](super::repairs) at first (I54).

use super::Slot;
use super::digests::frame_of_peer;
use super::ended::HaltReason;
use super::protocol::Paxos;
use super::running::Running;
use super::service::Service;
use super::turn::StorageTurn;
use crate::id::{NodeId, PeerSet};
use crate::machine::ChunkedMachine;
use crate::outbox::Outbox;
use crate::time::{Duration, Now};
use core::fmt;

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
    /// Processes a frame with which replicas compare their states, their logs or their limits.
    #[cold]
    pub(super) fn on_digest_frame<M: ChunkedMachine>(
        &mut self,
        service: &mut Service<M>,
        now: Now,
        from: NodeId,
        frame: &[u8],
        out: &mut Outbox,
    ) {
        let Some(frame) = frame_of_peer(&self.paxos.acceptor, from, frame) else { return };
        if self.paxos.compare_logs(now, &frame, out) && !self.snapshots.is_fetching() {
            self.paxos.digests.standing.concede(PeerSet::one(from));
            return self.quarantine(service, now, QuarantineCause::Outvoted, out);
        }
        let Paxos { acceptor, digests, limits, .. } = &mut self.paxos;
        let reported = digests.receive(acceptor, limits, frame, out);
        limits.pass_on(acceptor, out);
        limits.apply(acceptor, &mut self.snapshots.quota, &mut self.storage.reservation);
        let compared = digests.compare(acceptor, limits, &service.machine, service.applied(), out);
        self.snapshots.wake();
        for slot in reported.into_iter().chain(compared) {
            self.judge_state(service, now, slot, out);
        }
    }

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

    /// Checks that a repair of damaged memory is still to be expected.
    ///
    /// # Errors
    /// No peer has offered a snapshot, so a restart has to rebuild the state.
    pub(super) fn check_repair(&self, now: Now) -> Result<(), HaltReason> {
        let standing = &self.paxos.digests.standing;
        let is_waiting = standing.quarantine == Some(QuarantineCause::DamagedMemory)
            && !standing.is_held
            && !self.snapshots.is_fetching();
        let is_late = self.repairs.since + OFFER_TIMEOUT <= now.monotonic;
        if is_waiting && is_late { Err(HaltReason::DamagedMemory) } else { Ok(()) }
    }

    /// Gives up the state.
    #[cold]
    pub(super) fn quarantine<M: ChunkedMachine>(
        &mut self,
        service: &mut Service<M>,
        now: Now,
        cause: QuarantineCause,
        out: &mut Outbox,
    ) {
        let Running { paxos, storage, snapshots, effects, repairs } = self;
        let turn = &mut StorageTurn { now, storage, effects, out };
        paxos.digests.logs.had_state |= paxos.acceptor.has_state;
        paxos.acceptor.has_state = false;
        let standing = &mut paxos.digests.standing;
        standing.quarantine = Some(cause);
        // Damaged memory leaves the log intact, so any snapshot will do that is not older than the stored one (I22).
        standing.repair_from =
            if standing.is_rejected() { paxos.acceptor.log.decided() } else { snapshots.durable() };
        standing.is_held = cause == QuarantineCause::Outvoted
            || (repairs.is_manual && cause == QuarantineCause::DamagedMemory);
        repairs.since = now.monotonic;
        paxos.digests.discard_reports(paxos.acceptor.me);
        paxos.cancel_deferred();
        turn.step(|turn| paxos.step_down(turn));
        snapshots.give_up_state(paxos, service, turn);
    }
}
