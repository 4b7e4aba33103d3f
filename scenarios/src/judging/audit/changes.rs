//! A leader changes the members (C1, C2) and the version (I38) only as an operator requested, and only after the replies
//! that make the change safe.

use super::term::TermRecord;
use super::{AuditEvent, AuditedTurn, PATIENCE, SLACK};
use crate::oracles::Verdict;
use seedfast_core::client::Status;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::control::Control;
use seedfast_core::paxos::observe::{MembersSeen, Observation};
use seedfast_core::paxos::{FIRST_VERSION, MemberChange, Members, Slot};
use seedfast_core::{Input, Instant, Output, PeerSet, SessionId};

struct RequestedMembers {
    voters: PeerSet,
    all: PeerSet,
    /// The first slot that is proposed after the request.
    slot: Slot,
}

struct RequestedUpgrade {
    /// The last round that was sent before the request.
    round: u64,
    /// The voters whose builds have to be known.
    awaited: PeerSet,
    /// When the operator stops waiting.
    until: Instant,
}

/// The last requests that a leader has accepted.
#[derive(Default)]
pub(super) struct ChangeAudit {
    members: Option<RequestedMembers>,
    upgrade: Option<RequestedUpgrade>,
}

impl ChangeAudit {
    #[inline(always)]
    pub(super) fn see<M: ChunkedMachine>(
        &mut self,
        turn: &AuditedTurn<'_, M>,
        term: &TermRecord,
        event: &AuditEvent<'_>,
    ) -> Verdict {
        match (event, turn.input) {
            (AuditEvent::Responded(response), Input::Control(command))
                if (response.status, response.session, response.sequence)
                    == (Status::Done, SessionId::NONE, 0) =>
            {
                self.accepted(turn, term, &command.bytes)
            }
            // A stop-sign in the first turn is that of an earlier leader.
            (AuditEvent::Observed(Observation::StopSign(_, next)), _) if term.inherited.is_some() => {
                self.judge_stop_sign(turn, term, *next)
            }
            (AuditEvent::Probe(b"upgrade-proposed"), _) => self.judge_upgrade(turn, term),
            _ => Ok(()),
        }
    }

    fn accepted(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        term: &TermRecord,
        command: &[u8],
    ) -> Verdict {
        let (voters, all, version) = (turn.members.voters, turn.members.all(), turn.replica.version());
        let replied = |is_timely: &dyn Fn(Instant) -> bool| {
            term.peers_with(|peer| peer.at.is_some_and(|at| term.begun < at && is_timely(at)))
        };
        if let Some(change) = MemberChange::parse(command) {
            let (voters, all) = match change {
                MemberChange::Add { node, .. } => (voters, all.with(node)),
                MemberChange::Remove(node) => (voters.without(node), all.without(node)),
            };
            let responsive = replied(&|at| turn.is_within(at, SLACK));
            let has_stop_signs = version.max(turn.config.least_version) > FIRST_VERSION;
            require!("I38", "change-version", has_stop_signs, "`{change}` is accepted in version {version}");
            require!(
                "C2",
                "change-quorum",
                turn.is_quorum(responsive, voters),
                "`{change}` is accepted, but only {responsive:?} respond"
            );
            self.members = Some(RequestedMembers { voters, all, slot: term.next });
        } else if let Some(Control::Upgrade { force }) = Control::parse(command)
            && version < turn.config.newest_version
        {
            let awaited =
                if force { voters.and(replied(&|at| turn.is_recent(at))) } else { voters.without(turn.me) };
            let until = turn.now.monotonic + turn.config.election_max.times(PATIENCE);
            self.upgrade = Some(RequestedUpgrade { round: term.round, awaited, until });
        }
        Ok(())
    }

    fn judge_stop_sign(
        &self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        term: &TermRecord,
        next: MembersSeen,
    ) -> Verdict {
        let members = turn.members;
        if let Some(learner) = members.learner.filter(|learner| next.voters.contains(*learner)) {
            let has_reported = term.peers_with(|peer| peer.round > 0).contains(learner);
            require!(
                "C2",
                "promotion-earned",
                has_reported,
                "{learner} is promoted before it has reported that it caught up"
            );
            let voters = members.replaced.map_or(members.all(), |replaced| members.all().without(replaced));
            require!(
                "C1",
                "promoted-members",
                next.voters == voters,
                "a promotion leaves {:?} instead of {voters:?}",
                next.voters
            );
            return Ok(());
        }
        let request =
            self.members.as_ref().filter(|request| (request.voters, request.all) == (next.voters, next.all));
        require!(
            "C1",
            "requested-members",
            request.is_some(),
            "no request asks for the members {:?}",
            next.all
        );
        // Only in this case can a quorum decide the stop-sign without being one of the next configuration.
        if next.voters.len() < members.voters.len() && members.voters.len() % 2 == 1 {
            let voted = term.peers_with(|peer| request.is_some_and(|request| peer.voted > request.slot));
            require!(
                "C2",
                "removal-confirmed",
                turn.is_quorum(voted, next.voters),
                "only {voted:?} voted since the request for a removal"
            );
        }
        Ok(())
    }

    fn judge_upgrade(&self, turn: &AuditedTurn<'_, impl ChunkedMachine>, term: &TermRecord) -> Verdict {
        let Some(request) = self.upgrade.as_ref().filter(|request| turn.now.monotonic < request.until) else {
            return super::broken_rule(
                "I38",
                "upgrade-requested",
                "an upgrade is proposed for which no operator waits".into(),
            );
        };
        let awaited = request.awaited;
        let confirmed = term.peers_with(|peer| peer.round_of_new_build > request.round).and(awaited);
        require!(
            "I38",
            "upgrade-confirmed",
            confirmed == awaited,
            "an upgrade is proposed, but of {awaited:?} only {confirmed:?} support it"
        );
        Ok(())
    }
}

/// Checks that the turn in which a replica entered `members` passed them to the transport.
pub(super) fn judge_connections(members: &Members, outputs: &[Output]) -> Verdict {
    let is_connected = |peer| {
        outputs.iter().rev().find_map(|output| match output {
            Output::Peer { node, address } if *node == peer => Some(address.is_some()),
            _ => None,
        })
    };
    for node in members.addresses.keys() {
        require!(
            "C2",
            "member-connected",
            is_connected(*node) == Some(true),
            "the transport does not get the address of {node}"
        );
    }
    for node in members.retired.iter() {
        // The node that has just left may be the only one with the decision.
        let (is_needed, is_closed) = (members.leaving == Some(node), is_connected(node) == Some(false));
        require!(
            "C2",
            "leaver-connected",
            !(is_needed && is_closed),
            "{node} is disconnected as soon as it leaves"
        );
        require!(
            "C2",
            "retired-disconnected",
            is_needed || is_closed,
            "the removed node {node} stays connected"
        );
    }
    Ok(())
}
