//! A replica that does not lead: it names its leader to clients (I40) and does not disturb it (I29, I34), its reads rest
//! on a read index (I35, I37), it supports no older build (I38), and as a learner it reports only real progress (C2).

use super::{AuditEvent, AuditedTurn, SLACK};
use crate::oracles::Verdict;
use seedfast_core::client::{REQUEST_HEADER, Request, Response, Status, Verb};
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::wire::{HeartbeatReply, LeaseGrant, Message, newest_of};
use seedfast_core::paxos::{Ballot, Slot};
use seedfast_core::{Buffer, Input, Instant, SessionId};
use seedfast_sim::BTreeMap;

/// A limit of waiting reads that no simulated workload reaches.
const AMPLE_READS: u32 = 1024;

/// What one incarnation has exchanged with its leaders.
#[derive(Default)]
pub(super) struct FollowerAudit {
    /// While a region is being closed, the replica acts on a change of the leader before its promise shows it.
    pub(super) has_region: bool,
    /// The ballot and the time of the last heartbeat that was confirmed, unless that leader has handed over.
    confirmed: Option<(Ballot, Instant)>,
    /// The clock reading in each grant, and when it was sent.
    grants: Vec<(u64, Instant)>,
    /// Each read index, and when the grant was sent to which it replies.
    indexes: Vec<(Slot, Instant)>,
    /// The first arrival and the query of each read that a follower may serve.
    reads: BTreeMap<(SessionId, u64), (Instant, Buffer)>,
    /// The commit indexes that a learner has received recently, and when.
    commits: Vec<(Slot, Instant)>,
}

impl FollowerAudit {
    #[inline(always)]
    pub(super) fn see(
        &mut self,
        turn: &AuditedTurn<'_, impl ChunkedMachine>,
        event: &AuditEvent<'_>,
    ) -> Verdict {
        match event {
            AuditEvent::Received { message, .. } => self.received(turn, message),
            AuditEvent::Sent { message, .. } => return self.sent(turn, message),
            AuditEvent::Observed(Observation::Configure(_)) => self.confirmed = None,
            AuditEvent::Input(Input::Request { session, sequence, bytes, .. })
                if Request::decode(bytes).is_ok_and(|request| request.verb == Verb::QueryAnywhere) =>
            {
                let query = Buffer::copy_from(&bytes[REQUEST_HEADER..]);
                self.reads.entry((*session, *sequence)).or_insert((turn.now.monotonic, query));
            }
            AuditEvent::Responded(response) => match response.status {
                Status::NotLeader => return self.judge_hint(turn, response),
                Status::Done => return self.judge_read(turn, response),
                _ => {}
            },
            _ => {}
        }
        Ok(())
    }

    /// Ends a term. The reads that it redirects may be repetitions of earlier ones.
    pub(super) fn forget_reads(&mut self) {
        self.reads.clear();
    }

    /// The ballot of the leader that this replica has every reason to follow.
    fn live_leader(&self, turn: &AuditedTurn<'_, impl ChunkedMachine>) -> Option<Ballot> {
        self.confirmed.filter(|(_, at)| turn.is_recent(*at) && !self.has_region).map(|(ballot, _)| ballot)
    }

    fn received(&mut self, turn: &AuditedTurn<'_, impl ChunkedMachine>, message: &Message) {
        let now = turn.now.monotonic;
        match message {
            Message::TakeOver(take_over) if now.as_nanos() < take_over.expires => {
                self.confirmed.take_if(|(ballot, _)| *ballot <= take_over.ballot);
            }
            Message::ReadIndex(index) => {
                let grant = self.grants.iter().rfind(|(clock, _)| *clock == index.clock);
                self.indexes.extend(grant.map(|(_, sent)| (index.commit, *sent)));
            }
            Message::Heartbeat(heartbeat) if turn.members.learner == Some(turn.me) => {
                self.commits.retain(|(_, at)| turn.is_within(*at, SLACK));
                self.commits.push((heartbeat.commit, now));
            }
            _ => {}
        }
    }

    fn sent(&mut self, turn: &AuditedTurn<'_, impl ChunkedMachine>, message: &Message) -> Verdict {
        let now = turn.now.monotonic;
        match *message {
            Message::HeartbeatReply(_) if turn.members.learner == Some(turn.me) => {
                let decided = turn.status().decided;
                let keeps_up = self.commits.iter().any(|(commit, _)| *commit <= decided);
                require!(
                    "C2",
                    "learner-progress",
                    keeps_up,
                    "a learner at slot {decided} reports that it has caught up"
                );
            }
            Message::HeartbeatReply(HeartbeatReply { ballot, .. }) => self.confirmed = Some((ballot, now)),
            Message::LeaseGrant(LeaseGrant { ballot, clock, .. }) => {
                self.confirmed = Some((ballot, now));
                self.grants.push((clock, now));
            }
            Message::Prepare(prepare) => {
                let is_needed = self.live_leader(turn).is_none();
                require!(
                    "I29",
                    "needless-campaign",
                    is_needed,
                    "a campaign for {} begins although the leader is alive",
                    prepare.ballot
                );
            }
            Message::PreVoteReply(reply) if reply.granted => {
                let (newest, version) = (newest_of(&turn.input.bytes()), turn.replica.version());
                require!(
                    "I38",
                    "candidate-version",
                    newest.max(1) >= version,
                    "a build of version {newest} gets a pre-vote in version {version}"
                );
            }
            Message::Volunteer(_) => {
                require!(
                    "I34",
                    "drained-volunteer",
                    !turn.status().steering.is_drained,
                    "a drained replica offers to lead"
                );
            }
            _ => {}
        }
        Ok(())
    }

    fn judge_hint(&self, turn: &AuditedTurn<'_, impl ChunkedMachine>, response: &Response<'_>) -> Verdict {
        let hint = response.leader;
        require!(
            "I40",
            "hint-to-self",
            hint != Some(turn.me),
            "a replica that does not lead redirects a client to itself"
        );
        if let Some(ballot) = self.live_leader(turn) {
            let is_right = hint == Some(ballot.node()) || turn.status().promised > ballot;
            require!(
                "I40",
                "hint-to-leader",
                is_right,
                "a follower of {ballot} redirects a client to {hint:?}"
            );
            if let Some((arrived, query)) = self.reads.get(&(response.session, response.sequence)) {
                let may_wait = hint.is_some()
                    && turn.config.clock_drift > 0
                    && turn.config.waiting >= AMPLE_READS
                    && turn.is_recent(*arrived);
                let needs_leader = turn.is_outdated(Some(query));
                require!(
                    "I42",
                    "follower-read-waits",
                    needs_leader || !may_wait,
                    "a follower of {ballot} redirects a read that could wait"
                );
            }
        }
        Ok(())
    }

    fn judge_read(&self, turn: &AuditedTurn<'_, impl ChunkedMachine>, response: &Response<'_>) -> Verdict {
        let read = self.reads.get(&(response.session, response.sequence));
        let (Some((arrived, query)), Some(stated)) = (read, response.payload.first_chunk()) else {
            return Ok(());
        };
        let (stated, applied) = (u64::from_le_bytes(*stated), turn.status().applied);
        let (slowest, fastest) = turn.clock_rates();
        let justifies = |(commit, granted): &(Slot, Instant)| {
            *commit <= applied
                && u128::from(arrived.since(*granted).as_nanos()) * fastest / slowest <= stated.into()
        };
        let is_justified = self.indexes.iter().rev().any(justifies);
        require!(
            "I37",
            "stated-staleness",
            is_justified,
            "no read index shows that slot {applied} is at most {stated} ns stale"
        );
        let is_outdated = turn.is_outdated(Some(query));
        require!(
            "I35",
            "follower-expiry",
            !is_outdated,
            "a follower serves a read whose reply has changed with time"
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_core::paxos::{Config, Members, Replica};
    use seedfast_core::{ClusterId, GroupId, NodeId, Now, PeerSet, WallTime};

    /// I40.
    #[test]
    fn a_follower_that_redirects_a_client_to_itself_is_caught() {
        let config = &Config::new(GroupId(0), PeerSet::first(3));
        let replica =
            &Replica::new(config.clone(), seedfast_kv::Store::new()).expect("the defaults are valid");
        let (now, members) = (
            Now { monotonic: Instant::ZERO, wall: WallTime(0) },
            &Members::initial(ClusterId(1), config.voters),
        );
        let turn = AuditedTurn {
            now,
            wall: now.wall,
            me: NodeId(0),
            input: &Input::EndOfBurst,
            config,
            frame_limit: 0,
            members,
            replica,
        };
        let redirect = |to| {
            let (status, leader, session) = (Status::NotLeader, Some(NodeId(to)), SessionId::NONE);
            let response = Response { status, leader, session, sequence: 1, payload: &[] };
            FollowerAudit::default().see(&turn, &AuditEvent::Responded(response))
        };
        assert_eq!(redirect(1), Ok(()));
        assert_eq!(redirect(0).unwrap_err().invariant, "I40");
    }
}
