//! A whole turn, for the rules about what a replica owes in return for an input.
//!
//! A missing reply or a needless message breaks no safety rule, and a retransmission usually hides it from the deadlines
//! of the oracles. It costs a timeout, an election or bandwidth all the same.

use super::catch_up::CatchUpAudit;
use super::election::{ElectionAudit, judge_succession};
use super::replies::ReplyAudit;
use super::timers::TimerAudit;
use super::{AuditedTurn, RoleAudits};
use crate::oracles::Verdict;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::wire::{Accept, Heartbeat, Message};
use seedfast_core::paxos::{Ballot, ReplicaStatus, Slot};
use seedfast_core::{Input, NodeId, PeerSet};

/// The messages of one turn, and the events that the rules depend on.
#[derive(Default)]
pub(super) struct TurnMessages {
    /// The message that arrived, unless it was refused or counts only in another configuration.
    pub(super) received: Option<(NodeId, Message)>,
    /// The sender and the epoch of a message that counts only in another configuration.
    pub(super) other_epoch: Option<(NodeId, u32)>,
    pub(super) sent: Vec<(PeerSet, Message)>,
    /// Whether observations are kept.
    pub(super) is_detailed: bool,
    pub(super) observed: Vec<Observation>,
    pub(super) has_stepped_down: bool,
    pub(super) has_installed: bool,
    has_trimmed: bool,
    /// Whether a leader resigned so that another node can do better.
    pub(super) abstains: bool,
}

impl TurnMessages {
    pub(super) fn clear(&mut self) {
        self.sent.clear();
        self.observed.clear();
        self.has_trimmed = false;
        (self.received, self.other_epoch) = (None, None);
        (self.has_stepped_down, self.has_installed, self.abstains) = (false, false, false);
    }

    pub(super) fn note(&mut self, observed: Observation) {
        match observed {
            Observation::StepDown { .. } => self.has_stepped_down = true,
            Observation::Trim { .. } => self.has_trimmed = true,
            Observation::Install { .. } => self.has_installed = true,
            _ => {}
        }
        if self.is_detailed {
            self.observed.push(observed);
        }
    }

    pub(super) fn note_probe(&mut self, probe: &[u8]) {
        self.abstains |= matches!(
            probe,
            b"leader-with-narrow-links" | b"leader-without-votes" | b"leader-with-slow-device"
        );
    }

    pub(super) fn sent_to(&self, peer: NodeId) -> impl Iterator<Item = &Message> {
        self.sent.iter().filter(move |(to, _)| to.contains(peer)).map(|(_, message)| message)
    }

    pub(super) fn has_prepare(&self) -> bool {
        self.sent.iter().any(|(_, message)| matches!(message, Message::Prepare(_)))
    }

    /// The ballot and the commit index of the accept or heartbeat that arrived.
    pub(super) fn commit_index(&self) -> Option<(Ballot, Slot)> {
        match self.received.as_ref()?.1 {
            Message::Accept(Accept { ballot, commit, .. })
            | Message::Heartbeat(Heartbeat { ballot, commit, .. }) => Some((ballot, commit)),
            _ => None,
        }
    }
}

/// The messages of a turn, between the states before and after it.
pub(super) struct TurnExchange<'a> {
    pub(super) messages: &'a TurnMessages,
    pub(super) before: &'a ReplicaStatus,
    pub(super) after: &'a ReplicaStatus,
    pub(super) is_voter: bool,
    /// Whether a higher ballot may have to wait until a region is closed.
    pub(super) has_region: bool,
    /// The slot after the last proposal of this term, or 0 before the first. `None` if the replica does not lead.
    pub(super) next_proposal: Option<Slot>,
}

/// The audits of whole turns.
#[derive(Default)]
pub(super) struct ExchangeAudits {
    before: Option<ReplicaStatus>,
    pub(super) timers: TimerAudit,
    replies: ReplyAudit,
    election: ElectionAudit,
    catch_up: CatchUpAudit,
}

impl ExchangeAudits {
    pub(super) fn judge(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        messages: &TurnMessages,
        roles: &RoleAudits,
    ) -> Verdict {
        // These frequent turns change nothing that the rules depend on.
        let is_plain = match turn.input {
            Input::Request { .. } => true,
            Input::EndOfBurst => !roles.follower.has_region,
            _ => false,
        };
        if is_plain && !messages.has_trimmed {
            return Ok(());
        }
        let after = &turn.status();
        let before = &self.before.replace(*after).unwrap_or(*after);
        let is_voter = turn.members.voters.contains(turn.me) && !after.amnesiac;
        let has_region = roles.follower.has_region;
        let next_proposal = roles.term.as_ref().map(|term| term.record.next);
        let exchange = &TurnExchange { messages, before, after, is_voter, has_region, next_proposal };
        self.timers.judge(turn, exchange)?;
        if turn.ends_configuration() {
            self.election.enter_configuration();
            self.catch_up.forget_requests(turn);
            return judge_succession(turn, exchange);
        }
        self.replies.judge(turn, exchange, roles)?;
        self.election.judge(turn, exchange)?;
        self.catch_up.judge(turn, exchange, &self.timers)
    }
}
