//! A leader uses each ring that it was offered, and only forwards (I39). It replaces a failed write by a message (I42).
//! Messages alone would serve clients correctly, so no oracle notices a ring that is never used.

use super::ring::{ALIGNMENT, HEADER, header_of};
use super::term::TermRecord;
use super::{AuditEvent, AuditedTurn};
use crate::oracles::Verdict;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::wire::Message;
use seedfast_core::paxos::{Ballot, Slot};
use seedfast_core::{Completion, Input, NodeId, OperationId, Output};
use seedfast_sim::BTreeMap;

/// The latest grant of one peer.
#[derive(Default)]
struct OfferedRing {
    grant: u64,
    below: Slot,
    until: u64,
    size: u64,
    /// Bytes of the accepts that the peer got as messages at the end of this burst.
    bypassed: u64,
    /// The position after the last write.
    end: u64,
    has_failed: bool,
    /// Whether the proposals of this burst have yet to be written.
    is_owed: bool,
}

impl OfferedRing {
    /// Whether the offered space holds the record of a frame in one piece.
    fn has_room(&self, frame: u64) -> bool {
        let record = (HEADER as u64 + frame).next_multiple_of(ALIGNMENT as u64);
        let left = self.size - self.end % self.size;
        record <= self.size && self.end + record + if record <= left { 0 } else { left } <= self.until
    }
}

/// A one-sided write in flight.
struct RingWrite {
    op: OperationId,
    to: NodeId,
    grant: u64,
    /// Its last slot, until that is decided.
    slot: Option<Slot>,
}

/// The one-sided writes of one term.
#[derive(Default)]
pub(super) struct RemoteAudit {
    rings: BTreeMap<NodeId, OfferedRing>,
    writes: Vec<RingWrite>,
    owes_accept: bool,
    owes_report: bool,
    owes_vote: bool,
}

impl RemoteAudit {
    pub(super) fn has_rings(&self) -> bool {
        !self.rings.is_empty()
    }

    #[inline(always)]
    pub(super) fn see<M>(
        &mut self,
        turn: &AuditedTurn<'_, M>,
        ballot: Ballot,
        term: &TermRecord,
        event: &AuditEvent<'_>,
    ) -> Verdict {
        match *event {
            AuditEvent::Received { from, message: Message::RegionOffer(offer), .. }
                if offer.ballot == ballot =>
            {
                let ring = self.rings.entry(from).or_default();
                if offer.number > ring.grant {
                    *ring = OfferedRing { grant: offer.number, ..OfferedRing::default() };
                }
                if offer.number == ring.grant {
                    (ring.until, ring.size) = (ring.until.max(offer.until), offer.ring.into());
                    (ring.below, self.owes_report) = (ring.below.max(offer.below), ring.has_failed);
                }
            }
            _ if self.rings.is_empty() => {}
            AuditEvent::Observed(Observation::Propose { .. }) => {
                self.rings.values_mut().for_each(|ring| ring.is_owed = true)
            }
            AuditEvent::Output(Output::Send { to, frame, .. }) => {
                self.rings
                    .iter_mut()
                    .filter(|(peer, _)| to.contains(**peer))
                    .for_each(|(_, ring)| ring.bypassed += frame.len() as u64);
            }
            AuditEvent::Observed(Observation::RemoteVote { .. }) => self.owes_vote = false,
            AuditEvent::Observed(&Observation::Decide { slot, .. }) => {
                self.writes
                    .iter_mut()
                    .filter(|write| write.slot == Some(slot))
                    .for_each(|write| write.slot = None);
            }
            AuditEvent::Output(&Output::RemoteWrite { op, to, ref buffer, .. }) => {
                let ([_, grant, position, length], ring) =
                    (header_of(buffer), self.rings.entry(to).or_default());
                require!(
                    "I39",
                    "ring-continued",
                    grant == ring.grant && position == ring.end,
                    "a write does not continue the ring of {to}"
                );
                require!(
                    "I43",
                    "broken-ring-unused",
                    !ring.has_failed,
                    "a write goes to the broken ring of {to}"
                );
                // A record without a frame skips the rest of the ring.
                let skipped = if length == 0 { ring.size - position % ring.size } else { 0 };
                ring.end = position + skipped.max(buffer.len() as u64);
                ring.is_owed = false;
                self.writes.push(RingWrite {
                    op,
                    to,
                    grant,
                    slot: (length > 0).then(|| Slot(term.next.0 - 1)),
                });
            }
            AuditEvent::Input(Input::Completed { op, result }) => self.completed(*op, result),
            AuditEvent::Sent { message: Message::Accept(_), .. } => self.owes_accept = false,
            AuditEvent::Sent { message: Message::RegionBroken(_), .. } => {
                require!(
                    "I43",
                    "broken-ring-cause",
                    std::mem::take(&mut self.owes_report),
                    "a ring is reported as broken without a cause"
                );
            }
            AuditEvent::End if matches!(turn.input, Input::EndOfBurst) => {
                for (peer, ring) in &mut self.rings {
                    let bypassed = std::mem::take(&mut ring.bypassed);
                    let is_unused = std::mem::take(&mut ring.is_owed)
                        && !ring.has_failed
                        && term.next <= ring.below
                        && ring.has_room(bypassed);
                    require!(
                        "I42",
                        "ring-used",
                        !is_unused,
                        "a proposal is not written to the ring of {peer}"
                    );
                }
            }
            AuditEvent::End => {
                require!(
                    "I42",
                    "ring-fallback",
                    !self.owes_accept,
                    "no message replaces a one-sided write that failed"
                );
                require!(
                    "I42",
                    "remote-vote-counted",
                    !self.owes_vote,
                    "a durable one-sided write does not count as a vote"
                );
                require!(
                    "I42",
                    "broken-ring-reported",
                    !self.owes_report,
                    "a broken ring is not reported to its owner"
                );
            }
            _ => {}
        }
        Ok(())
    }

    fn completed(&mut self, op: OperationId, result: &Completion) {
        let Some(index) = self.writes.iter().position(|write| write.op == op) else { return };
        let write = self.writes.swap_remove(index);
        self.owes_vote = matches!(result, Completion::Done) && write.slot.is_some();
        if matches!(result, Completion::Failed(_) | Completion::Unknown) {
            self.owes_accept = write.slot.is_some();
            if let Some(ring) = self.rings.get_mut(&write.to).filter(|ring| ring.grant == write.grant) {
                self.owes_report = !std::mem::replace(&mut ring.has_failed, true);
            }
        }
    }
}
