//! A message of an earlier ballot has no effect, although all of its other fields fit the current one.

use super::driver::{HOME, LoneReplica, MEDIUM, PEER};
use super::leases::with_leases;
use super::peers::{BEAT, BOTH, THIRD, proposal, sent};
use super::values::DrawnRequest;
use super::{CaseVerdict, EdgeDraws, same};
use seedfast_core::client::Verb;
use seedfast_core::paxos::wire::{self, Message};
use seedfast_core::paxos::{Ballot, Slot};
use seedfast_core::random::Random;

/// Delivers `message`, which may cause nothing but a reject.
fn is_ignored(lone: &mut LoneReplica, message: &Message) -> CaseVerdict {
    let state = |lone: &LoneReplica| {
        let silence = lone.replica.silence_of(PEER, lone.now);
        (lone.status(), lone.replica.has_lease(lone.now), silence, lone.outputs.responses.len())
    };
    lone.now.monotonic += BEAT.over(100);
    let before = state(lone);
    lone.outputs.sent.clear();
    lone.deliver(PEER, message.clone());
    lone.outputs.sent.retain(|sent| !matches!(sent, Message::Reject(_)));
    same(format_args!("the state after {message:?}"), state(lone), before)?;
    same(format_args!("the reply to {message:?}"), lone.outputs.sent.pop(), None)
}

/// A leader in its second term, at which a write and a read wait, receives a reply from its first one.
pub(super) fn replies(random: &mut Random) -> CaseVerdict {
    let (mut lone, ballot) = LoneReplica::elected(with_leases());
    let reject = Message::Reject(wire::Reject { promised: Ballot::new(ballot.round() + 1, PEER) });
    lone.deliver(PEER, reject.clone());
    lone.elect(&[]);
    lone.follow(2, BOTH, BOTH);
    lone.write(50);
    lone.request(HOME.group, 0, &DrawnRequest::plain(Verb::Query, 1));
    lone.settle();
    let round = sent!(lone, Heartbeat).pop().expect("a read begins a round").round;
    let first = lone.status().decided;
    let offer = wire::RegionOffer {
        ballot,
        number: 1,
        region: 1,
        key: 1,
        ring: 4096,
        until: 4096,
        below: first.plus(9),
    };
    let messages = [
        reject,
        Message::Accepted(wire::Accepted { ballot, first, count: 1 }),
        Message::HeartbeatReply(wire::HeartbeatReply { ballot, round }),
        Message::LeaseGrant(wire::LeaseGrant { ballot, round, nanos: 2 * BEAT.as_nanos(), clock: 0 }),
        Message::Volunteer(wire::Volunteer { ballot, priority: 1, expires: u64::MAX }),
        Message::RegionOffer(offer),
    ];
    let proposals = lone.proposals();
    is_ignored(&mut lone, &random.pick(&messages))?;
    lone.acknowledge(BOTH, &proposals);
    lone.outputs.receivers.clear();
    lone.write(50);
    lone.settle();
    let receivers = lone.outputs.receivers.get(&wire::kind::ACCEPT);
    same(
        "whether the next proposal is sent as a message",
        receivers.is_some_and(|to| to.contains(PEER)),
        true,
    )
}

/// A follower with an undecided vote receives a request of its former leader.
pub(super) fn requests(random: &mut Random) -> CaseVerdict {
    let mut lone = LoneReplica::started(with_leases(), MEDIUM);
    let ballot = Ballot::new(1, PEER);
    let commit = Slot(1);
    lone.propose(&proposal(0, 1, 50), 0);
    let current = Ballot::new(2, random.pick(&[PEER, THIRD]));
    [1, 2].into_iter().for_each(|round| lone.heartbeat(current, round));
    let clock = sent!(lone, LeaseGrant).pop().map_or(0, |grant| grant.clock);
    let messages = [
        Message::Prepare(wire::Prepare { ballot, from: Slot(0) }),
        Message::Accept(wire::Accept { ballot, commit, entries: vec![proposal(1, 1, 50)] }),
        Message::Heartbeat(wire::Heartbeat { ballot, round: 3, commit }),
        Message::Nominate(wire::Nominate { ballot }),
        Message::SlowSnapshot(wire::SlowSnapshot::new(ballot, u64::MAX)),
        Message::LeaseRelease(wire::LeaseRelease { ballot, round: 3 }),
        Message::ReadIndex(wire::ReadIndex { ballot, commit, clock }),
    ];
    is_ignored(&mut lone, &random.pick(&messages))?;
    same("a promise during the lease of the current leader", lone.prepare(0), None)
}
