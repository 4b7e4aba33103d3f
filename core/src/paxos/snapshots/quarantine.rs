//! The part of a quarantine that concerns the device: snapshots of the state end, and its standing is stored (I51).

use super::{SnapshotTask, Snapshots};
use crate::journal::Checkpoint;
use crate::machine::ChunkedMachine;
use crate::paxos::Slot;
use crate::paxos::digests::broadcast;
use crate::paxos::protocol::Paxos;
use crate::paxos::service::Service;
use crate::paxos::standing::stores_quarantine;
use crate::paxos::turn::StorageTurn;
use crate::paxos::wire::DigestPurpose;

impl Snapshots {
    /// Causes a [`step`](Self::step) in this turn, because the standing may differ from the stored one.
    pub(crate) fn wake(&mut self) {
        self.is_settled = false;
    }

    /// Cancels a snapshot of the state that this replica has just given up, and begins to ask for that of a peer.
    pub(crate) fn give_up_state<M: ChunkedMachine>(
        &mut self,
        paxos: &Paxos,
        service: &mut Service<M>,
        turn: &mut StorageTurn<'_>,
    ) {
        match core::mem::take(&mut self.work) {
            SnapshotTask::Taking(taking) => {
                turn.storage.journal.abandon_snapshot();
                taking.abandon(service);
            }
            work => self.work = work,
        }
        self.schedule_turn(paxos, turn);
    }
}

/// Begins to write the standing to the metadata, unless that has it. Returns whether it has.
pub(super) fn store_standing(paxos: &Paxos, turn: &mut StorageTurn<'_>) -> bool {
    let metadata = turn.storage.journal.metadata();
    let field = paxos.digests.standing.encode(metadata.epoch, paxos.limits.stored, &paxos.acceptor);
    if field == metadata.epoch {
        // An update in flight may hold a standing that is outdated by now.
        return !turn.storage.journal.is_updating();
    }
    let members = metadata.configuration.clone();
    let checkpoint = Checkpoint {
        promised: paxos.acceptor.promised.0,
        decided: 0,
        snapshot: None,
        covered: 0,
        configuration: Some((field, &members)),
    };
    // The completion of the operation that is in the way causes the next attempt.
    let _ = turn.storage.journal.checkpoint(&checkpoint, turn.out);
    false
}

/// Reports a quarantine to the peers once it is durable. They end their dispute with this replica then, so a restart
/// must not bring its state back.
pub(super) fn announce(paxos: &Paxos, turn: &mut StorageTurn<'_>) {
    if paxos.digests.standing.is_rejected() && stores_quarantine(turn.storage.journal.metadata().epoch) {
        broadcast(&paxos.acceptor, DigestPurpose::Quarantined, Slot(0), 0, turn.out);
    }
}
