//! A follower gives up a record of its ring, by offering the space again or by closing the region, only when the votes in
//! it are synced in the journal (I39). Otherwise only a loss of power within that one write would show it.

use super::{AuditEvent, AuditedTurn};
use crate::oracles::Verdict;
use seedfast_core::checksum::xxh3_64_with_seed;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::observe::{Observation, VoteSeen};
use seedfast_core::paxos::wire::{Message, RegionOffer, kind};
use seedfast_core::paxos::{Ballot, Slot};
use seedfast_core::{Buffer, Completion, DeviceId, Input, OperationId, Output};
use seedfast_sim::BTreeMap;

/// Records begin at multiples of this many bytes.
pub(super) const ALIGNMENT: usize = 64;
/// Length of a record's header in bytes.
pub(super) const HEADER: usize = 32;

/// Returns the header of a record: its checksum, its grant, its position and the length of its frame.
pub(super) fn header_of(record: &[u8]) -> [u64; 4] {
    std::array::from_fn(|word| u64::from_le_bytes(record.as_chunks().0[word]))
}

/// The proposals that a follower has read from its ring.
#[derive(Default)]
pub(super) struct RingAudit {
    offer: Option<RegionOffer>,
    read: Option<OperationId>,
    grant: Option<OperationId>,
    /// Whether a grant has completed in this burst, and is neither offered nor revoked yet (I42).
    pub(super) owes_offer: bool,
    /// The grant and the position of the record with each proposal.
    proposals: BTreeMap<(Slot, Ballot), (u64, u64)>,
    /// The records before this grant and position are given up.
    released: (u64, u64),
}

impl RingAudit {
    #[inline(always)]
    pub(super) fn see(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        event: &AuditEvent<'_>,
    ) -> Verdict {
        match *event {
            AuditEvent::Sent { message: &Message::RegionOffer(offer), .. } => {
                (self.offer, self.owes_offer) = (Some(offer), false);
                self.released = (offer.number, offer.until.saturating_sub(offer.ring.into()));
            }
            AuditEvent::Observed(Observation::RegionClosed { .. }) => self.released.1 = u64::MAX,
            AuditEvent::Output(Output::Read { op, device: DeviceId(1), .. }) => self.read = Some(*op),
            AuditEvent::Input(Input::Completed { op, result: Completion::Data(bytes) })
                if self.read == Some(*op) =>
            {
                self.find_proposals(turn, bytes);
            }
            AuditEvent::Output(Output::Grant { op, .. }) => self.grant = Some(*op),
            AuditEvent::Input(Input::Completed { op, result: Completion::Done })
                if self.grant == Some(*op) =>
            {
                self.owes_offer = true
            }
            AuditEvent::Output(Output::Revoke { .. }) => self.owes_offer = false,
            AuditEvent::End if matches!(turn.input, Input::EndOfBurst) => {
                require!("I42", "region-offered", !self.owes_offer, "a region is granted and not offered");
            }
            _ => {}
        }
        Ok(())
    }

    /// Whether the replica has a ring, from which it may have taken votes.
    pub(super) fn was_read(&self) -> bool {
        self.read.is_some()
    }

    fn find_proposals(&mut self, turn: &AuditedTurn<'_, impl ChunkedMachine>, bytes: &Buffer) {
        let Some(offer) = self.offer else { return };
        for (index, record) in bytes.as_chunks::<ALIGNMENT>().0.iter().enumerate() {
            let ([checksum, grant, position, length], start) =
                (header_of(record), index * ALIGNMENT + HEADER);
            if grant == offer.number
                && (grant, position) >= self.released
                && checksum == xxh3_64_with_seed(&record[8..HEADER + 8], offer.key)
                && let Some(end) = Some(start + length as usize).filter(|end| *end <= bytes.len())
                && let Some(Message::Accept(accept)) =
                    turn.decode(offer.ballot.node(), kind::ACCEPT, &bytes.slice(start, end))
            {
                self.proposals.extend(
                    accept.entries.iter().map(|entry| ((entry.slot, accept.ballot), (grant, position))),
                );
            }
        }
    }

    /// Judges a vote whose record in the journal has just become durable.
    pub(super) fn judge_durable(&mut self, vote: VoteSeen) -> Verdict {
        let is_late =
            self.proposals.remove(&(vote.slot, vote.ballot)).is_some_and(|place| place < self.released);
        require!(
            "I39",
            "region-vote-kept",
            !is_late,
            "the vote in slot {} left the region before the journal had it",
            vote.slot
        );
        Ok(())
    }
}
