//! A leader decides a slot with the vote that completes its quorum (I42), and sends nothing without a cause (I43): no
//! proposal that no request needs, no round that no read needs, and no copy of a proposal that cannot be lost.

use super::remote::RemoteAudit;
use super::term::TermRecord;
use super::{AuditEvent, AuditedTurn, SLACK};
use crate::oracles::Verdict;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{Accept, Message};
use seedfast_core::paxos::{Ballot, Slot};
use seedfast_core::{Input, Instant, NodeId, PeerSet};

/// A proposal that is not decided.
struct OpenProposal {
    slot: Slot,
    voters: PeerSet,
    /// When it was proposed or last repeated.
    sent: Instant,
    /// The last round that had begun when it was proposed.
    round: u64,
}

/// The proposals of one term.
#[derive(Default)]
pub(super) struct ProposalAudit {
    open: Vec<OpenProposal>,
    /// A slot whose quorum became complete in this turn.
    complete: Option<Slot>,
    /// Number of requests, stop-signs and expiries that have not led to a proposal.
    causes: u64,
    needs_round: bool,
    /// The proposals of earlier bursts are below this slot. In a long burst, the timer may be the first to send a later one.
    sent_below: Slot,
    waiting_reads: u64,
    /// Whether an operator has sent a command. Upgrades and removals need rounds and empty batches.
    is_steered: bool,
    remote: RemoteAudit,
}

impl ProposalAudit {
    #[inline(always)]
    pub(super) fn see(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        ballot: Ballot,
        term: &TermRecord,
        event: &AuditEvent<'_>,
    ) -> Verdict {
        let is_excused = self.is_steered || term.inherited.is_none();
        match *event {
            AuditEvent::Input(Input::Request { .. }) => self.causes += 1,
            AuditEvent::Input(_) if turn.is_timer(Timer::Heartbeat) => {
                self.causes +=
                    u64::from(turn.is_outdated(None) || turn.has_unlogged_time(1_000 / super::SLACK));
            }
            AuditEvent::Input(Input::EndOfBurst) => self.sent_below = term.next,
            AuditEvent::Input(Input::Control(_)) => self.is_steered = true,
            AuditEvent::Observed(Observation::Ask { round, .. }) => {
                self.needs_round |= *round > 0;
                self.waiting_reads += 1;
            }
            AuditEvent::Observed(Observation::Read { .. }) => self.waiting_reads -= 1,
            AuditEvent::Observed(Observation::StopSign(..))
            | AuditEvent::Sent { message: Message::TakeOver(_), .. }
                if term.inherited.is_some() =>
            {
                require!(
                    "I34",
                    "idle-hand-over",
                    self.open.is_empty() && self.waiting_reads == 0,
                    "a term is ended on purpose while requests wait"
                );
                self.causes += 1;
            }
            AuditEvent::Sent { message: Message::Heartbeat(_), .. } => {
                let is_needed = std::mem::take(&mut self.needs_round) || turn.is_timer(Timer::Heartbeat);
                require!(
                    "I43",
                    "round-cause",
                    is_needed || is_excused,
                    "a round begins for which no read waits"
                );
            }
            AuditEvent::Observed(&Observation::Propose { slot, ref commands, .. }) => {
                require!(
                    "I43",
                    "proposal-cause",
                    self.causes > 0 || is_excused,
                    "slot {slot} is proposed without a request"
                );
                require!(
                    "I18",
                    "batch-size",
                    commands.len() <= turn.config.batch_commands as usize,
                    "a batch has {} commands",
                    commands.len()
                );
                self.causes = self.causes.saturating_sub(u64::from(term.inherited.is_some()));
                self.open.push(OpenProposal {
                    slot,
                    voters: PeerSet::EMPTY,
                    sent: turn.now.monotonic,
                    round: term.round,
                });
            }
            AuditEvent::Received { from, message: Message::Accepted(accepted), .. }
                if accepted.ballot == ballot =>
            {
                self.count(turn, from, accepted.first, accepted.count);
            }
            AuditEvent::Observed(Observation::Accept { vote }) => self.count(turn, turn.me, vote.slot, 1),
            AuditEvent::Observed(Observation::RemoteVote { voter, vote, .. }) => {
                self.count(turn, *voter, vote.slot, 1)
            }
            AuditEvent::Observed(Observation::Decide { slot, .. }) => {
                self.open.retain(|open| open.slot != *slot);
                self.complete.take_if(|complete| complete == slot);
            }
            AuditEvent::Sent { to, message: Message::Accept(accept) } if turn.is_timer(Timer::Retransmit) => {
                self.judge_copy(turn, term, to, accept)?;
            }
            AuditEvent::End => {
                if let Some(slot) = self.complete {
                    return super::broken_rule(
                        "I42",
                        "quorum-decides",
                        format!("a quorum has voted in slot {slot}, which stays undecided"),
                    );
                }
            }
            _ => {}
        }
        self.remote.see(turn, ballot, term, event)
    }

    fn count(&mut self, turn: &AuditedTurn<'_, impl ChunkedMachine>, voter: NodeId, first: Slot, count: u32) {
        let (slots, voters) = (first..first.plus(count.into()), turn.members.voters);
        for open in self.open.iter_mut().filter(|open| slots.contains(&open.slot)) {
            open.voters = open.voters.with(voter).and(voters);
            if 2 * open.voters.len() > voters.len() {
                self.complete = Some(open.slot);
            }
        }
    }

    fn judge_copy(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        term: &TermRecord,
        to: PeerSet,
        accept: &Accept,
    ) -> Verdict {
        for slot in accept.entries.iter().map(|entry| entry.slot) {
            let Some(open) = self.open.iter_mut().find(|open| open.slot == slot) else {
                return super::broken_rule(
                    "I43",
                    "copy-after-decision",
                    format!("slot {slot} is sent again after its decision"),
                );
            };
            require!(
                "I43",
                "copy-to-voter",
                open.voters.and(to).is_empty(),
                "slot {slot} is sent again to {to:?}, which has voted"
            );
            // Several peers may get their copies in this turn.
            let waited = turn.now.monotonic.since(std::mem::replace(&mut open.sent, turn.now.monotonic));
            require!(
                "I43",
                "copy-rate",
                waited.as_nanos() == 0 || waited >= turn.config.retransmit.over(SLACK),
                "slot {slot} is sent again after {waited}"
            );
            // A one-sided write does not travel with the heartbeats.
            let is_lost =
                term.peers_with(|peer| peer.round > open.round).and(to) == to || self.remote.has_rings();
            require!(
                "I43",
                "copy-cause",
                is_lost || slot >= self.sent_below,
                "slot {slot} is sent again to {to:?}, which has confirmed no later round"
            );
        }
        Ok(())
    }
}
