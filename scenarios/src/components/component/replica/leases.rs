//! Both sides of a lease (I36), with late messages and clocks at the bound of their drift.

use super::driver::{HOME, LoneReplica, PEER, SMALL};
use super::machine::EXPIRY;
use super::peers::{BEAT, BOTH, proposal, sent, three_voters, up_to};
use super::values::DrawnRequest;
use super::{CaseVerdict, EdgeDraws, same};
use seedfast_core::Duration;
use seedfast_core::client::{Status, Verb};
use seedfast_core::paxos::wire::{LeaseGrant, LeaseRelease, Message, ReadIndex, Volunteer};
use seedfast_core::paxos::{Ballot, Config, Slot};
use seedfast_core::random::Random;

/// Returns a configuration in which one clock may be one and a half times as fast as another.
fn with_leases() -> Config {
    Config { clock_drift: 200_000, ..three_voters() }
}

/// A follower promises nothing until its grant has expired, or its latest round is released.
pub(super) fn grant(random: &mut Random) -> CaseVerdict {
    let (mut lone, ballot) = (LoneReplica::started(with_leases(), SMALL), Ballot::new(3, PEER));
    let [first, second, round] = [(); 3].map(|()| 1 + random.below(4));
    [0, first, second].into_iter().for_each(|round| lone.heartbeat(ballot, round));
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

/// Replies to the next heartbeat with a grant, and returns it.
fn renew(lone: &mut LoneReplica, clock: u64) -> LeaseGrant {
    lone.wait(BEAT);
    let last = sent!(lone, Heartbeat).pop().expect("a leader sends heartbeats");
    let grant = LeaseGrant { ballot: last.ballot, round: last.round, nanos: 2 * BEAT.as_nanos(), clock };
    lone.deliver(PEER, Message::LeaseGrant(grant));
    grant
}

/// A leader does without leases once a peer's clock has been too fast over the last seconds.
pub(super) fn hold(random: &mut Random) -> CaseVerdict {
    let ((mut lone, ballot), mut clock) = (LoneReplica::elected(with_leases()), random.next() >> 1);
    renew(&mut lone, clock);
    // A clock that was slow in an earlier comparison, which takes two seconds, gets no credit for that.
    if random.one_in(2) {
        lone.follow(13, BOTH, &[]);
        renew(&mut lone, clock);
    }
    let (beats, is_fast) = (2 + random.below(3), random.one_in(2));
    (1..beats).for_each(|_| _ = renew(&mut lone, clock));
    clock += BEAT.as_nanos() * beats * 3 / 2 + 2 * u64::from(is_fast);
    let grant = renew(&mut lone, clock);
    same("whether the leader has a lease", lone.replica.has_lease(lone.now), !is_fast)?;

    // A slot stays open until the transfer is about to fail, so that the released grant would outlast the transfer.
    lone.write(50);
    lone.deliver(PEER, Message::Volunteer(Volunteer { ballot, priority: 1, expires: 0 }));
    let proposals = lone.proposals();
    lone.follow(2, BOTH, &[]);
    let late = renew(&mut lone, grant.clock);
    lone.acknowledge(BOTH, &proposals);
    same("the number of releases", sent!(lone, LeaseRelease).len(), 1)?;
    lone.deliver(PEER, Message::LeaseGrant(late));
    lone.wait(BEAT);
    same("whether a released grant counts", lone.replica.has_lease(lone.now), false)?;
    renew(&mut lone, clock);
    same("whether a new grant counts", lone.replica.has_lease(lone.now), !is_fast)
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
