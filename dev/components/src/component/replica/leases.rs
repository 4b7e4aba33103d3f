//! Both sides of a lease (I36), with late messages and clocks at the bound of their drift.

use super::driver::{HOME, LoneReplica, PEER, SMALL};
use super::machine::EXPIRY;
use super::peers::{BEAT, BOTH, proposal, sent, three_voters, up_to};
use super::values::DrawnRequest;
use super::{CaseVerdict, EdgeDraws, same, takes};
use seedfast_core::Duration;
use seedfast_core::client::{Status, Verb};
use seedfast_core::paxos::wire::{LeaseGrant, LeaseRelease, Message, ReadIndex, Volunteer};
use seedfast_core::paxos::{Ballot, Config, Slot};
use seedfast_core::random::Random;

/// Returns a configuration in which one clock may be one and a half times as fast as another.
pub(super) fn with_leases() -> Config {
    Config { clock_drift: 200_000, ..three_voters() }
}

/// A follower promises nothing until its grant has expired, or its latest round is released.
pub(super) fn grant(random: &mut Random) -> CaseVerdict {
    let (mut lone, ballot) = (LoneReplica::started(with_leases(), SMALL), Ballot::new(3, PEER));
    let [first, second, round] = [(); 3].map(|()| 1 + random.below(4));
    lone.heartbeat(ballot, 0);
    same("the grants before a promise is durable", sent!(lone, LeaseGrant).len(), 0)?;
    [first, second].into_iter().for_each(|round| lone.heartbeat(ballot, round));
    let grant = sent!(lone, LeaseGrant).pop().expect("a follower with a durable promise grants leases");
    let released = random.pick(&[ballot, ballot, Ballot::new(2, PEER)]);
    lone.deliver(PEER, Message::LeaseRelease(LeaseRelease { ballot: released, round }));
    let has_expired = random.one_in(3);
    lone.now.monotonic += up_to(Duration::from_nanos(grant.nanos), has_expired);
    same(
        "whether a grantor promises",
        lone.prepare(0).is_some(),
        has_expired || released == ballot && round >= first.max(second),
    )
}

/// Replies to the next heartbeat with a grant, and returns it. The peer's `clock` runs at `percent` of the leader's rate.
fn renew(lone: &mut LoneReplica, clock: &mut u64, percent: u64) -> LeaseGrant {
    lone.outputs.sent.clear();
    let step = BEAT.over(4);
    let next = (0..16).find_map(|_| {
        lone.wait(step);
        *clock += step.as_nanos() * percent / 100;
        sent!(lone, Heartbeat).pop()
    });
    let next = next.expect("a leader sends heartbeats");
    let grant =
        LeaseGrant { ballot: next.ballot, round: next.round, nanos: 2 * BEAT.as_nanos(), clock: *clock };
    lone.deliver(PEER, Message::LeaseGrant(grant));
    grant
}

/// A leader does without leases once a peer's clock is too fast, and never counts a grant that it has released.
pub(super) fn hold(random: &mut Random) -> CaseVerdict {
    let (mut lone, ballot) = LoneReplica::elected(with_leases());
    let clock = &mut (random.next() >> 1);
    let mut gains_lease = |lone: &mut LoneReplica, percent| {
        renew(lone, clock, percent);
        lone.replica.has_lease(lone.now)
    };
    same(
        "whether a clock within the bound gives a lease",
        (0..4).all(|_| gains_lease(&mut lone, 149)),
        true,
    )?;
    if random.one_in(4) {
        // A clock that stood still long ago gets no credit for that.
        (0..random.pick(&[0, 40])).for_each(|_| _ = gains_lease(&mut lone, 0));
        return takes("the grants of a fast clock that count", 1..=100, || !gains_lease(&mut lone, 170));
    }
    // If the slot stays open until the transfer is about to fail, the released grant would outlast the transfer.
    lone.write(50);
    lone.deliver(PEER, Message::Volunteer(Volunteer { ballot, priority: 1, expires: 0 }));
    let proposals = lone.proposals();
    lone.follow(random.below(4), BOTH, &[]);
    let late = renew(&mut lone, clock, 100);
    lone.acknowledge(BOTH, &proposals);
    if !sent!(lone, LeaseRelease).is_empty() {
        lone.deliver(PEER, Message::LeaseGrant(late));
        lone.wait(BEAT);
        same("whether a released grant counts", lone.replica.has_lease(lone.now), false)?;
    }
    takes("the grants until there is a lease again", 1..=80, || {
        renew(&mut lone, clock, 100);
        lone.replica.has_lease(lone.now)
    })
}

/// A read index counts once its slots are applied, which they are not while the snapshot is damaged (I37).
pub(super) fn read_index(random: &mut Random) -> CaseVerdict {
    let (mut lone, ballot, is_current) =
        (LoneReplica::started(with_leases(), SMALL), Ballot::new(3, PEER), &mut true);
    lone.decide(&proposal(0, 1, 50));
    lone.control("snapshot");
    lone.wait(BEAT);
    if random.edge(is_current, &[false], &[true]) {
        lone.damage_snapshot();
    }
    lone.restart();
    lone.heartbeat(ballot, 1);
    lone.now.wall = random.edge(is_current, &[lone.now.wall], &[EXPIRY]);
    lone.now.monotonic += Duration::from_millis(1);
    let staleness = random.pick(&[0, 1_000]);
    lone.request(
        HOME.group,
        0,
        &DrawnRequest { acknowledged_below: staleness, ..DrawnRequest::plain(Verb::QueryAnywhere, 1) },
    );
    lone.now.monotonic +=
        Duration::from_nanos(if staleness > 0 { 0 } else { random.edge(is_current, &[1, 1_000], &[0]) });
    lone.heartbeat(ballot, 2);
    let grant = sent!(lone, LeaseGrant).pop().expect("a follower with a durable promise grants leases");
    let index = ReadIndex {
        ballot: random.edge(is_current, &[ballot], &[Ballot::new(2, PEER), Ballot::new(4, PEER)]),
        commit: Slot(random.edge(is_current, &[1], &[2])),
        clock: grant.clock.wrapping_add(random.edge(is_current, &[0], &[1 << 20, 1 << 63])),
    };
    lone.deliver(PEER, Message::ReadIndex(index));
    let is_served = lone.take_responses(|response| response.status).contains(&Status::Done);
    same("whether a follower serves a read", is_served, *is_current)
}
