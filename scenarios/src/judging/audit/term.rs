//! One term of a leader: its reads (I16), its lease (I36), its transfers (I34) and its remote votes (I39) rest on what
//! voters have really sent under its ballot. It lets expired keys be removed (I41), and refuses no supported command (I38).

use super::changes::ChangeAudit;
use super::proposals::ProposalAudit;
use super::ring::header_of;
use super::tenure::TenureAudit;
use super::{AuditEvent, AuditedTurn};
use crate::oracles::Verdict;
use seedfast_core::client::Status;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{HeartbeatReply, LeaseGrant, Message, RegionOffer};
use seedfast_core::paxos::{Ballot, Slot};
use seedfast_core::{Completion, Duration, Input, Instant, NodeId, Now, OperationId, Output, PeerSet};
use seedfast_sim::BTreeMap;

/// Number of bursts with a heartbeat timer after which an idle leader has proposed the time that removes expired keys.
const IDLE_HEARTBEATS: u32 = 8;
/// A limit of the log in memory that no simulated workload reaches, in bytes.
const AMPLE_LOG: u64 = 32 << 20;

/// Two readings of a clock that are this many nanoseconds apart, 13 days, are those of different incarnations.
const OTHER_ORIGIN: u64 = 1 << 50;

/// What one peer has sent under the ballot.
#[derive(Default)]
pub(super) struct PeerReplies {
    /// When its last reply arrived.
    pub(super) at: Option<Instant>,
    /// The highest round that it has confirmed.
    pub(super) round: u64,
    /// The highest round that it has confirmed with a build as new as the leader's.
    pub(super) round_of_new_build: u64,
    /// The slot after its highest vote.
    pub(super) voted: Slot,
    /// The earliest time on the leader's clock at which its grant may end.
    bound_until: Instant,
    /// The clock reading in each of its grants, and when the round of that grant began.
    clocks: Vec<(u64, Instant)>,
    has_volunteered: bool,
    offers: Vec<RegionOffer>,
}

/// What was sent and received in a term.
#[derive(Default)]
pub(super) struct TermRecord {
    pub(super) begun: Instant,
    /// The slot after the proposals that cover all that earlier leaders may have decided.
    pub(super) inherited: Option<Slot>,
    /// Whether some of these proposals had to wait for space.
    is_inheriting: bool,
    /// The slot after the last proposal.
    pub(super) next: Slot,
    /// The last round that was sent.
    pub(super) round: u64,
    peers: Vec<(NodeId, PeerReplies)>,
    /// Whether a grant for the last round arrived in this turn, and has no reply yet.
    has_new_grant: bool,
    /// Whether a heartbeat of this burst has found expired keys. A slow process has several in one, and proposes at its end.
    pub(super) has_found_expired: bool,
}

impl TermRecord {
    fn peer(&mut self, node: NodeId) -> &mut PeerReplies {
        let index = self.peers.iter().position(|(other, _)| *other == node).unwrap_or_else(|| {
            self.peers.push((node, PeerReplies::default()));
            self.peers.len() - 1
        });
        &mut self.peers[index].1
    }

    pub(super) fn peers_with(&self, holds: impl Fn(&PeerReplies) -> bool) -> PeerSet {
        self.peers.iter().filter(|(_, peer)| holds(peer)).map(|(node, _)| *node).collect()
    }
}

/// The audit of one term.
#[derive(Default)]
pub(super) struct TermAudit {
    ballot: Ballot,
    pub(super) record: TermRecord,
    changes: ChangeAudit,
    proposals: ProposalAudit,
    tenure: TenureAudit,
    /// The rounds whose grants are not released, and when each was sent.
    unreleased: Vec<(u64, Instant)>,
    /// For the round that reads name, the last one that had been sent when they arrived.
    reads: BTreeMap<u64, u64>,
    /// The slot after the last one that was applied in this term.
    applied: Slot,
    is_stopped: bool,
    /// The one-sided writes of this term, and their receivers.
    writes: Vec<(OperationId, NodeId)>,
    idle_heartbeats: u32,
    /// Whether the leader has found a clock that breaks the bound of the drift.
    is_suspended: bool,
}

impl TermAudit {
    pub(super) fn new(ballot: Ballot, begun: Instant) -> Self {
        TermAudit { ballot, record: TermRecord { begun, ..TermRecord::default() }, ..TermAudit::default() }
    }

    #[inline(always)]
    pub(super) fn see(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        event: &AuditEvent<'_>,
    ) -> Verdict {
        match *event {
            AuditEvent::Received { from, newest, message } => self.received(turn, from, newest, message),
            AuditEvent::Sent { to, message } => self.sent(turn, to, message)?,
            AuditEvent::Observed(observed) => self.observed(turn, observed)?,
            AuditEvent::Responded(ref response) if response.status == Status::Unsupported => {
                self.judge_refusal(turn)?
            }
            AuditEvent::Output(Output::RemoteWrite { op, to, region, at, buffer, .. }) => {
                let ([_, _, position, _], length) = (header_of(buffer), buffer.len() as u64);
                let is_offered = self.has_offer(*to, |offer| {
                    offer.region == *region
                        && at + length <= offer.ring.into()
                        && position + length <= offer.until
                });
                require!(
                    "I39",
                    "memory-offered",
                    is_offered,
                    "{to} has not offered the memory that {} writes to",
                    self.ballot
                );
                self.writes.push((*op, *to));
            }
            // The leader is not idle: its open batch waits for further commands, possibly for many heartbeats.
            AuditEvent::Probe(b"batch-waited") => self.idle_heartbeats = 0,
            AuditEvent::Probe(b"leases-suspended") => self.judge_suspension(turn)?,
            AuditEvent::Input(Input::EndOfBurst) => self.record.has_found_expired = false,
            // Without a barrier, a read may come before this term applies anything.
            AuditEvent::Probe(b"no-room-to-lead") => self.applied = turn.status().applied,
            AuditEvent::Probe(b"leader-for-a-part") => self.record.is_inheriting = true,
            AuditEvent::Probe(b"leader-proposed-the-rest") => self.record.inherited = Some(self.record.next),
            AuditEvent::End => {
                if !self.record.is_inheriting {
                    self.record.inherited.get_or_insert(self.record.next);
                }
                self.judge_end_of_lease(turn)?;
            }
            _ => {}
        }
        self.proposals.see(turn, self.ballot, &self.record, event)?;
        self.tenure.see(turn, &self.record, event)?;
        self.changes.see(turn, &self.record, event)
    }

    pub(super) fn judge_end(&self, turn: &AuditedTurn<'_, impl ChunkedMachine>) -> Verdict {
        // Another node may have the space for which inherited values wait.
        let is_needless = turn.is_timer(Timer::Heartbeat)
            && self.record.inherited.is_some()
            && !self.tenure.may_resign(turn, &self.record);
        require!(
            "I29",
            "resignation-cause",
            !is_needless,
            "{} resigns although its quorum, its links and its device work",
            self.ballot
        );
        let is_released = self.unreleased.is_empty() || turn.members.voters.len() == 1;
        require!("I42", "lease-released", is_released, "{} ends without releasing its grants", self.ballot);
        Ok(())
    }

    fn judge_suspension(&mut self, turn: &AuditedTurn<'_, impl ChunkedMachine>) -> Verdict {
        let (slowest, fastest) = turn.clock_rates();
        let is_fast = |peer: &PeerReplies| {
            let Some(((latest, _), earlier)) = peer.clocks.split_last() else { return false };
            earlier.iter().any(|(clock, sent)| {
                let (theirs, ours) =
                    (latest.wrapping_sub(*clock), turn.now.monotonic.since(*sent).as_nanos());
                theirs < OTHER_ORIGIN && u128::from(theirs) * slowest > u128::from(ours) * fastest
            })
        };
        require!(
            "I42",
            "suspension-cause",
            !self.record.peers_with(is_fast).is_empty(),
            "leases are suspended although no clock is too fast"
        );
        require!(
            "I36",
            "lease-suspended",
            !turn.replica.has_lease(turn.now),
            "the lease is kept although a clock is too fast"
        );
        self.is_suspended = true;
        Ok(())
    }

    fn received<M: ChunkedMachine>(
        &mut self,
        turn: &AuditedTurn<'_, M>,
        from: NodeId,
        newest: u8,
        message: &Message,
    ) {
        let peer = self.record.peer(from);
        match *message {
            Message::Accepted(accepted) if accepted.ballot == self.ballot => {
                peer.at = Some(turn.now.monotonic);
                peer.voted = peer.voted.max(Slot(accepted.first.0 + u64::from(accepted.count)));
            }
            Message::HeartbeatReply(HeartbeatReply { ballot, round })
            | Message::LeaseGrant(LeaseGrant { ballot, round, .. })
                if ballot == self.ballot =>
            {
                (peer.at, peer.round) = (Some(turn.now.monotonic), peer.round.max(round));
                if newest >= turn.config.newest_version {
                    peer.round_of_new_build = peer.round_of_new_build.max(round);
                }
                if let Message::LeaseGrant(grant) = message
                    && let Some((_, sent)) = self.unreleased.iter().rfind(|(sent, _)| *sent == round)
                {
                    let (slowest, fastest) = turn.clock_rates();
                    let lasts = Duration::from_nanos((u128::from(grant.nanos) * slowest / fastest) as u64);
                    peer.bound_until = peer.bound_until.max(*sent + lasts);
                    peer.clocks.push((grant.clock, *sent));
                    self.record.has_new_grant = round == self.record.round;
                }
            }
            Message::Volunteer(volunteer) if volunteer.ballot == self.ballot => peer.has_volunteered = true,
            Message::RegionOffer(offer) if offer.ballot == self.ballot => peer.offers.push(offer),
            _ => {}
        }
    }

    fn sent(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        to: PeerSet,
        message: &Message,
    ) -> Verdict {
        match message {
            Message::Heartbeat(heartbeat) => {
                require!(
                    "I42",
                    "commit-sent",
                    heartbeat.commit >= self.applied,
                    "a heartbeat does not report slot {} as decided",
                    heartbeat.commit
                );
                self.record.round = heartbeat.round;
                self.unreleased.push((heartbeat.round, turn.now.monotonic));
                let mut audience = turn.members.all().iter().chain(turn.members.leaving);
                let reaches_all = audience.all(|node| node == turn.me || to.contains(node));
                require!(
                    "I40",
                    "heartbeat-audience",
                    reaches_all,
                    "only {to:?} get heartbeats, so another node cannot name the leader"
                );
                if matches!(turn.input, Input::Timer { .. }) {
                    self.judge_expiry(turn)?;
                }
            }
            Message::LeaseRelease(release) => {
                require!(
                    "I36",
                    "released-round",
                    release.round <= self.record.round || self.record.round == 0,
                    "a future round is released"
                );
                self.unreleased.clear();
                self.record.peers.iter_mut().for_each(|(_, peer)| peer.bound_until = Instant::ZERO);
            }
            Message::ReadIndex(index) => {
                require!(
                    "I36",
                    "index-leased",
                    self.is_leased(turn, turn.now.monotonic),
                    "a read index is sent without a lease"
                );
                self.judge_index(index.commit)?;
                self.record.has_new_grant = false;
            }
            Message::TakeOver(take_over) => {
                let volunteers = self.record.peers_with(|peer| peer.has_volunteered);
                require!(
                    "I34",
                    "successor-willing",
                    to.and(volunteers) == to,
                    "{to:?} is to take over, but has not offered to"
                );
                require!(
                    "I34",
                    "hand-over-decided",
                    take_over.commit >= self.record.next,
                    "the leader hands over with open proposals"
                );
                require!(
                    "I34",
                    "hand-over-released",
                    self.unreleased.is_empty(),
                    "the leader hands over without releasing its lease"
                );
            }
            Message::PreVoteReply(reply) => {
                require!(
                    "I29",
                    "leader-pre-vote",
                    !reply.granted,
                    "the leader grants a pre-vote for {}",
                    reply.ballot
                );
            }
            _ => {}
        }
        Ok(())
    }

    fn observed(&mut self, turn: &AuditedTurn<'_, impl ChunkedMachine>, observed: &Observation) -> Verdict {
        match *observed {
            Observation::Propose { slot, .. } => {
                // Without a barrier, only the first batch shows where the slots of earlier leaders end.
                if slot > self.record.next {
                    self.record.inherited = self.record.inherited.map(|_| slot);
                }

                (self.record.next, self.idle_heartbeats) = (self.record.next.max(slot.next()), 0);
            }
            Observation::Apply { slot, .. } => self.applied = slot.next(),
            Observation::StopSign(..) => self.is_stopped = true,
            Observation::Ask { index, round, .. } => {
                self.judge_index(index)?;
                let is_safe = round > 0 || self.is_leased(turn, turn.now.monotonic);
                require!("I36", "read-leased", is_safe, "a read relies on a lease that binds no majority");
                // A leader may end its lease early by a wide margin.
                let margin = turn.config.election_min.over(2);
                let is_needless = round > 0
                    && turn.config.clock_drift > 0
                    && !self.is_suspended
                    && self.is_leased(turn, turn.now.monotonic + margin);
                require!(
                    "I43",
                    "lease-used",
                    !is_needless,
                    "a read waits for a round although grants bind a majority"
                );
                self.reads.insert(round, self.record.round);
            }
            Observation::Read { index, round, .. } => {
                require!(
                    "I16",
                    "read-applied",
                    index <= self.applied,
                    "a read is served before slot {index} is reached"
                );
                let earlier = self.reads.get(&round).copied().unwrap_or(u64::MAX);
                let confirmed = self.record.peers_with(|peer| peer.round > earlier);
                let is_confirmed = round == 0 || turn.is_quorum(confirmed, turn.members.voters);
                require!(
                    "I16",
                    "read-confirmed",
                    is_confirmed,
                    "only {confirmed:?} confirmed a round that began after a read arrived"
                );
            }
            Observation::RemoteVote { voter, grant, vote } => {
                let is_durable = matches!(turn.input, Input::Completed { op, result: Completion::Done }
                    if self.writes.iter().rev().any(|write| *write == (*op, voter)));
                require!(
                    "I39",
                    "durable-remote-vote",
                    is_durable,
                    "a vote of {voter} is counted without a durable write of this term"
                );
                let is_offered =
                    self.has_offer(voter, |offer| offer.number == grant && vote.slot < offer.below);
                require!(
                    "I39",
                    "slot-offered",
                    is_offered,
                    "{voter} has not offered to vote in slot {}",
                    vote.slot
                );
            }
            _ => {}
        }
        Ok(())
    }

    fn has_offer(&self, from: NodeId, fits: impl Fn(&RegionOffer) -> bool) -> bool {
        self.record.peers.iter().any(|(node, peer)| *node == from && peer.offers.iter().rev().any(&fits))
    }

    /// Whether grants keep a majority from electing another leader at `at`.
    fn is_leased(&self, turn: &AuditedTurn<'_, impl ChunkedMachine>, at: Instant) -> bool {
        !self.is_stopped
            && turn.is_quorum(self.record.peers_with(|peer| at < peer.bound_until), turn.members.voters)
    }

    /// Checks that the replica would not rely on its lease at the first moment at which it binds no majority. A read
    /// hardly ever arrives just then. The wall clock stands still meanwhile, as it may.
    fn judge_end_of_lease(&mut self, turn: &AuditedTurn<'_, impl ChunkedMachine>) -> Verdict {
        let owes_index = std::mem::take(&mut self.record.has_new_grant)
            && self.record.inherited.is_some_and(|end| self.applied >= end);
        if !turn.replica.has_lease(turn.now) {
            return Ok(());
        }
        require!(
            "I36",
            "drift-bounded",
            turn.config.clock_drift > 0,
            "a leader relies on a lease without a bound of the drift"
        );
        require!(
            "I42",
            "index-sent",
            !owes_index,
            "a leader with a lease replies to a grant without a read index"
        );
        let now = turn.now.monotonic;
        let ends = self.record.peers.iter().map(|(_, peer)| peer.bound_until.max(now)).chain([now]);
        if let Some(monotonic) = ends.filter(|at| !self.is_leased(turn, *at)).min() {
            let outlasts = turn.replica.has_lease(Now { monotonic, ..turn.now });
            require!(
                "I36",
                "lease-end",
                !outlasts,
                "the lease outlasts its grants, which bind a majority for {}",
                monotonic.since(now)
            );
        }
        Ok(())
    }

    /// Checks that every write that may have been acknowledged lies below `index`.
    fn judge_index(&self, index: Slot) -> Verdict {
        require!(
            "I16",
            "read-after-stop",
            !self.is_stopped,
            "a read is accepted after a stop-sign was proposed"
        );
        let least = self.applied.max(self.record.inherited.unwrap_or(self.record.next));
        require!(
            "I16",
            "read-index",
            index >= least,
            "a read has the index {index}, but writes may be acknowledged below {least}"
        );
        Ok(())
    }

    fn judge_refusal(&self, turn: &AuditedTurn<'_, impl ChunkedMachine>) -> Verdict {
        let is_too_new = super::is_too_new(turn.replica, &turn.input.bytes());
        require!(
            "I38",
            "refusal-version",
            is_too_new,
            "a command is refused as too new, although its version is in force"
        );
        let is_certain = Some(turn.status().decided) >= self.record.inherited;
        require!(
            "I38",
            "refusal-certain",
            is_certain,
            "a command is refused as too new, but an open slot may hold the upgrade"
        );
        Ok(())
    }

    fn judge_expiry(&mut self, turn: &AuditedTurn<'_, impl ChunkedMachine>) -> Verdict {
        let may_propose = || {
            let status = turn.status();
            let has_room = 4 * status.log_used < status.log_bytes && turn.config.log_bytes >= AMPLE_LOG;
            let is_device_full = turn.replica.is_stalled(turn.now, Duration::ZERO);
            has_room && !is_device_full && !status.steering.is_transferring
        };
        let is_idle = self.applied >= self.record.next;
        let is_due = is_idle && turn.is_outdated(None) && may_propose();
        let is_first = !std::mem::replace(&mut self.record.has_found_expired, is_due);
        self.idle_heartbeats = if is_due { self.idle_heartbeats + u32::from(is_first) } else { 0 };
        require!(
            "I41",
            "idle-expiry",
            self.idle_heartbeats <= IDLE_HEARTBEATS,
            "an idle leader leaves expired keys in memory"
        );
        Ok(())
    }
}
