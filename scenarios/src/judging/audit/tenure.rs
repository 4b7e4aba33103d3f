//! A leader gives up its office only for one of the documented reasons (I29, I34), and without a quorum it does (I42).

use super::term::TermRecord;
use super::{AuditEvent, AuditedTurn, SLACK};
use crate::oracles::Verdict;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::Message;
use seedfast_core::{Duration, Instant, PeerSet};
use std::collections::VecDeque;

/// The evidence of one term that another node should lead.
#[derive(Default)]
pub(super) struct TenureAudit {
    /// The rounds that no quorum has confirmed, and when each began.
    rounds: VecDeque<(u64, Instant)>,
    slowest_round: Duration,
    /// When each proposal was made for which the leader's own vote is not durable.
    own_votes: VecDeque<Instant>,
    slowest_vote: Duration,
    last_decision: Instant,
    /// When a heartbeat last found the leader's device busy with a slow operation.
    last_delay: Option<Instant>,
    /// Whether a peer has requested decided values.
    was_asked: bool,
    /// The peers that were nominated, or have a higher priority or a faster device.
    successors: PeerSet,
}

impl TenureAudit {
    #[inline(always)]
    pub(super) fn see(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        term: &TermRecord,
        event: &AuditEvent<'_>,
    ) -> Verdict {
        let (now, voters) = (turn.now.monotonic, turn.members.voters);
        match *event {
            AuditEvent::Sent { message: Message::Heartbeat(heartbeat), .. } if voters.len() > 1 => {
                self.rounds.push_back((heartbeat.round, now));
                if turn.is_timer(Timer::Heartbeat) {
                    if turn.replica.is_stalled(turn.now, turn.config.heartbeat.over(SLACK)) {
                        self.last_delay = Some(now);
                    }
                    let reached = responsive(turn, term, turn.config.election_max.times(SLACK));
                    require!(
                        "I42",
                        "leader-quorum",
                        turn.is_quorum(reached, voters),
                        "a leader stays although only {reached:?} respond"
                    );
                }
            }
            AuditEvent::Received { message: Message::HeartbeatReply(_) | Message::LeaseGrant(_), .. } => {
                while let Some(&(round, begun)) = self.rounds.front()
                    && turn.is_quorum(term.peers_with(|peer| peer.round >= round), voters)
                {
                    self.slowest_round = self.slowest_round.max(now.since(begun));
                    self.rounds.pop_front();
                }
            }
            AuditEvent::Received { message: Message::CatchUp(_), .. } => self.was_asked = true,
            AuditEvent::Observed(Observation::Propose { .. }) => self.own_votes.push_back(now),
            AuditEvent::Observed(Observation::Accept { .. }) => {
                self.slowest_vote =
                    self.slowest_vote.max(now.since(self.own_votes.pop_front().unwrap_or(now)));
            }
            AuditEvent::Observed(Observation::Apply { .. }) => self.last_decision = now,

            AuditEvent::Probe(b"leader-with-slow-snapshot") => self.successors = voters,
            AuditEvent::Sent { to, message: Message::Nominate(_) } => self.successors.0 |= to.0,
            AuditEvent::Received { from, message: Message::Volunteer(volunteer), .. }
                if volunteer.priority > turn.status().steering.priority =>
            {
                self.successors = self.successors.with(from);
            }
            AuditEvent::Sent { to, message: Message::TakeOver(_) } => {
                require!(
                    "I34",
                    "successor-wanted",
                    to.and(self.successors) == to,
                    "{to:?} is to take over, but is neither nominated nor preferred"
                );
            }
            AuditEvent::Sent { message: Message::SlowSnapshot(slow), .. } => {
                let taken = Duration::from_nanos(slow.nanos);
                require!(
                    "I29",
                    "slow-snapshot-cause",
                    taken >= turn.config.election_min,
                    "a snapshot counts as slow after {taken}"
                );
            }
            _ => {}
        }
        Ok(())
    }

    /// Whether there is any sign that another leader could do better. How much it takes is up to the core.
    pub(super) fn may_resign(&self, turn: &AuditedTurn<'_, impl ChunkedMachine>, term: &TermRecord) -> bool {
        let (now, config, voters) = (turn.now.monotonic, turn.config, turn.members.voters);
        let has_lasted = |since: Instant| since.max(term.begun) + config.election_min <= now;
        let reached = responsive(turn, term, config.election_min.over(2));
        let has_open_slots = turn.status().decided < term.next;
        let round = self.slowest_round.max(now.since(self.rounds.front().map_or(now, |(_, begun)| *begun)));
        let vote = self.slowest_vote.max(now.since(self.own_votes.front().copied().unwrap_or(now)));

        let has_slow_links = round > config.heartbeat.over(SLACK) && has_lasted(term.begun);
        // Voters may be waiting for a snapshot from the leader's device.
        let is_awaited = self.was_asked && self.last_delay > Some(self.last_decision);
        let has_cause = reached.with(turn.me) != voters || is_awaited;
        let lacks_votes = has_open_slots && has_cause && has_lasted(self.last_decision);
        let has_slow_device = vote >= config.heartbeat.over(SLACK) && has_lasted(term.begun)
            || turn.replica.is_stalled(turn.now, config.election_min);
        let has_rival = voters.len() > 1 && (has_slow_links || lacks_votes || has_slow_device);
        has_rival || !turn.is_quorum(reached, voters)
    }
}

/// The voters that have replied within `time`, or have not had that much time.
fn responsive<M>(turn: &AuditedTurn<'_, M>, term: &TermRecord, time: Duration) -> PeerSet {
    let is_recent = |at: Instant| turn.now.monotonic < at + time;
    if is_recent(term.begun) {
        return turn.members.voters;
    }
    term.peers_with(|peer| peer.at.is_some_and(is_recent)).and(turn.members.voters)
}
