//! When an acceptor sends a promise, and which votes it reports.

use super::driver::{HOME, LoneReplica, MEDIUM, PEER, SMALL, WIDE};
use super::offers::{name, offer};
use super::peers::{BEAT, proposal, sent, three_voters};
use super::values::stop_sign;
use super::{CaseVerdict, EdgeDraws, same, within};
use seedfast_core::codec::long;
use seedfast_core::paxos::wire::{Message, Prepare};
use seedfast_core::paxos::{Ballot, Config, Members, Slot};
use seedfast_core::random::Random;

/// A promise that becomes durable only in the next configuration is not sent.
pub(super) fn pending(random: &mut Random) -> CaseVerdict {
    let mut lone = LoneReplica::started(three_voters(), SMALL);
    let [promised, ballot] = [(); 2].map(|()| Ballot::new(1 + random.below(9), PEER));
    lone.receive(&Message::Prepare(Prepare { ballot: promised, from: Slot(0) }));
    let is_durable = random.one_in(3);
    if is_durable {
        lone.settle();
    }
    let next =
        Members { epoch: 1, first: Slot(1), ballot, ..Members::initial(HOME.cluster, lone.config.voters) };
    lone.learn(&[stop_sign(1, &next)]);
    lone.settle();
    same("the number of promises", sent!(lone, Promise).len(), is_durable.into())?;
    same("whether the next ballot is the highest", lone.await_pre_vote(5) > Some(promised.max(ballot)), true)
}

/// A long report is repeated, but not for every prepare, because its copies would fill a slow link. A short one is.
pub(super) fn long_report(random: &mut Random) -> CaseVerdict {
    let mut lone = LoneReplica::started(Config { batch_bytes: 33 << 10, ..three_voters() }, WIDE);
    for slot in 0..=8 {
        lone.propose(&proposal(slot, 1, if slot < 8 { 32 << 10 } else { 50 + random.below(50) }), slot);
    }
    let mut copies = 0;
    for _ in 0..40 {
        copies += u64::from(lone.prepare(0).is_some());
        lone.now.monotonic += BEAT;
    }
    within("the copies of a long report for 40 prepares", copies, 2..=24)?;
    same("whether a short report is repeated", (0..3).all(|_| lone.prepare(8).is_some()), true)
}

/// With a damaged snapshot, an acceptor reports its last votes below it, down to the first slot without one (I8).
pub(super) fn below_damaged_snapshot(random: &mut Random) -> CaseVerdict {
    let (mut lone, slots) = (LoneReplica::started(three_voters(), MEDIUM), 2 + random.below(4));
    let mut votes = Vec::new();
    for slot in 0..=slots {
        let (mut vote, count) = (proposal(slot, 0, 50), random.pick(&[0, 1, 1, 2, 2, 3]));
        for round in (1..=count).map(|nth| 3 * slot + nth) {
            vote = random.pick(&[vote, proposal(slot, round, 60)]);
            vote.ballot = Ballot::new(round, PEER);
            lone.propose(&vote, 0);
        }
        if slot < slots {
            lone.decide(&vote);
        }
        if count > 0 {
            votes.push(vote);
        } else if slot < slots {
            votes.clear();
        }
    }
    lone.control("snapshot");
    lone.wait(BEAT);
    let is_damaged = !random.one_in(4);
    if is_damaged {
        lone.damage_snapshot();
    } else {
        votes.retain(|vote| vote.slot.0 == slots);
    }
    lone.restart();
    lone.wait(lone.config.election_max);
    let from = votes.first().map_or(Slot(slots), |vote| vote.slot);
    same(
        "the report after a restart",
        lone.prepare(0).map(|found| (found.from, found.votes)),
        Some((from, votes)),
    )?;
    if !is_damaged {
        let latest = lone.replica.machine().time.0 as u64;
        lone.elect(&[]);
        let barrier = lone.proposals().pop().map(|barrier| long(&barrier.value, 0));
        return same("whether timestamps continue after a snapshot", barrier > Some(latest), true);
    }
    let slot = slots - 1 + random.below(3);
    same("whether a snapshot is fetched", offer(&mut lone, PEER, name(slot, 99)).is_some(), slot >= slots)
}
