//! What a voter sends: its promises are those that the oracles judged (I8), only voters take part (I20,
//! C1), and it helps to elect no leader while it has granted a lease (I36) or a region (I39) to another one.

use super::{AuditEvent, AuditedTurn};
use crate::oracles::Verdict;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::observe::{Observation, VoteSeen};
use seedfast_core::paxos::wire::{Message, Promise};
use seedfast_core::paxos::{Ballot, Config, Slot};
use seedfast_core::{Duration, Input, Instant, NodeId, OperationId, Output};

/// What one incarnation has committed itself to.
#[derive(Default)]
pub(super) struct VoterAudit {
    pub(super) started: Instant,
    is_amnesiac: bool,
    /// The highest ballot that was recovered, or under which a reply was sent.
    floor: Ballot,

    /// The first slot and the votes of the last promise that was reported to the oracles.
    promised: (Slot, Vec<VoteSeen>),
    /// The ballot and the round of the latest lease.
    granted: (Ballot, u64),
    granted_until: Instant,
    /// When a lease that the previous incarnation may have granted ends.
    inherited_until: Instant,
    /// The node that can write into the region.
    writer: Option<NodeId>,
    revocation: Option<OperationId>,
}

impl VoterAudit {
    #[inline(always)]
    pub(super) fn see(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        event: &AuditEvent<'_>,
    ) -> Verdict {
        match *event {
            AuditEvent::Sent { message, .. } => return self.sent(turn, message),
            AuditEvent::Received { message: Message::LeaseRelease(release), .. }
                if self.granted <= (release.ballot, release.round) =>
            {
                self.granted_until = Instant::ZERO;
            }
            AuditEvent::Observed(Observation::Amnesiac) => self.is_amnesiac = true,

            AuditEvent::Observed(Observation::Promise { from, votes, .. }) => {
                self.promised = (*from, votes.clone())
            }
            AuditEvent::Observed(Observation::Restart { promised, .. }) => {
                self.floor = *promised;
                if *promised > Ballot::ZERO && turn.config.voters.len() > 1 {
                    self.inherited_until = self.started + longest_lease(turn.config);
                }
            }
            // A leader gives up its lease when it proposes a stop-sign, and a single voter grants none.
            AuditEvent::Observed(Observation::Configure(members)) => {
                self.granted_until = Instant::ZERO;
                if members.voters.len() == 1 {
                    self.inherited_until = Instant::ZERO;
                }
            }
            AuditEvent::Output(Output::Grant { to, .. }) => self.writer = Some(*to),
            AuditEvent::Output(Output::Revoke { op, .. }) => self.revocation = Some(*op),
            AuditEvent::Input(Input::Completed { op, .. }) if self.revocation == Some(*op) => {
                self.writer = None
            }

            _ => {}
        }
        Ok(())
    }

    /// Until when the replica may wait for the end of a lease of this incarnation or of the previous one.
    pub(super) fn bound_until(&self, config: &Config) -> Instant {
        self.granted_until.max(self.started + config.election_max)
    }

    fn sent(&mut self, turn: &AuditedTurn<'_, impl ChunkedMachine>, message: &Message) -> Verdict {
        let ballot = match message {
            Message::Prepare(prepare) => {
                self.judge_election(turn, prepare.ballot)?;
                prepare.ballot
            }
            Message::Promise(promise) => {
                self.judge_election(turn, promise.ballot)?;
                self.judge_promise(promise)?;
                promise.ballot
            }
            Message::Accepted(accepted) => accepted.ballot,
            Message::LeaseGrant(grant) => {
                let lasts = Duration::from_nanos(grant.nanos);
                require!(
                    "I36",
                    "lease-length",
                    lasts <= longest_lease(turn.config),
                    "a lease of {lasts} outlasts the wait after a restart"
                );
                self.granted = self.granted.max((grant.ballot, grant.round));
                self.granted_until = turn.now.monotonic + lasts;
                grant.ballot
            }
            // The learner reports its progress with this message.
            Message::HeartbeatReply(_) if turn.members.learner == Some(turn.me) && !self.is_amnesiac => {
                return Ok(());
            }
            Message::HeartbeatReply(reply) => reply.ballot,
            Message::Heartbeat(heartbeat) => heartbeat.ballot,
            Message::RegionOffer(offer) => offer.ballot,
            Message::Volunteer(volunteer) => volunteer.ballot,
            _ => return Ok(()),
        };
        // These replies may have waited for the device while their sender was removed.
        let was_pending = matches!(message, Message::Promise(_) | Message::Accepted(_))
            && turn.members.retired.contains(turn.me);
        require!(
            "I20",
            "amnesiac-silent",
            !self.is_amnesiac,
            "a replica that lost its votes takes part in {ballot}"
        );
        require!(
            "C1",
            "only-voters",
            turn.members.voters.contains(turn.me) || was_pending,
            "a replica that is no voter takes part in {ballot}"
        );
        require!(
            "I4",
            "ballot-floor",
            ballot >= self.floor,
            "a message supports {ballot} after one for {}",
            self.floor
        );
        self.floor = ballot;
        Ok(())
    }

    fn judge_election(&self, turn: &AuditedTurn<'_, impl ChunkedMachine>, ballot: Ballot) -> Verdict {
        // The promise was made earlier, or the ballot was elected without it.
        if ballot <= self.floor || turn.replica.leader() == Some(ballot.node()) {
            return Ok(());
        }
        let left = self.granted_until.max(self.inherited_until).since(turn.now.monotonic);
        require!(
            "I36",
            "grant-kept",
            left == Duration::ZERO,
            "{ballot} is promised {left} before the end of a granted lease"
        );
        let is_closed = self.writer.is_none_or(|writer| writer == ballot.node());
        require!(
            "I39",
            "region-closed",
            is_closed,
            "{ballot} is promised while another leader can write into the region"
        );
        Ok(())
    }

    fn judge_promise(&self, promise: &Promise) -> Verdict {
        let (from, votes) = &self.promised;
        let held = votes.iter().copied().filter(|vote| vote.slot < promise.to);
        let sent = promise.votes.iter().map(|vote| VoteSeen {
            slot: vote.slot,
            ballot: vote.ballot,
            value: vote.id,
        });
        let is_same = promise.from == *from && sent.eq(held);
        require!(
            "I8",
            "reported-votes",
            is_same,
            "the promise of {} differs from the votes in the log",
            promise.ballot
        );
        Ok(())
    }
}

/// The time for which every build stays out of elections after its start, and so the limit of a lease. It is no
/// heuristic: a replica may restart into another release, which has to wait for its grants.
fn longest_lease(config: &Config) -> Duration {
    config.election_min.over(4).times(3)
}
