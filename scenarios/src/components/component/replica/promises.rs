//! When an acceptor sends a promise, and which votes it reports.

use super::driver::{HOME, LoneReplica, MEDIUM, PEER, SMALL};
use super::offers::{name, offer};
use super::peers::{BEAT, proposal, sent, three_voters, up_to};
use super::values::stop_sign;
use super::{CaseVerdict, EdgeDraws, same};
use seedfast_core::codec::long;
use seedfast_core::journal::Options;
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

/// The wait between copies of a report of 64 KiB doubles up to a limit. Other reports are sent at once.
pub(super) fn long_report(random: &mut Random) -> CaseVerdict {
    let config = Config { batch_bytes: 33 << 10, ..three_voters() };
    let mut lone = LoneReplica::started(config, Options { segment: 68 << 10, segments: 12, ..SMALL });
    for (slot, bytes) in (0..).zip([50, 32 << 10, 32 << 10]) {
        lone.propose(&proposal(slot, 1, bytes), 0);
    }
    same("the reported votes", lone.prepare(0).map(|promise| promise.votes.len()), Some(3))?;
    for beats in &[1, 2, 4, 8, 16, 16][..=random.below(6) as usize] {
        let last = lone.now.monotonic;
        for is_due in [false, true] {
            lone.now.monotonic = last + up_to(BEAT.times(*beats), is_due);
            same("whether a long report is repeated", lone.prepare(0).is_some(), is_due)?;
        }
    }
    same(
        "which reports are sent",
        [1, 1, 2, 2].map(|from| lone.prepare(from).is_some()),
        [true, false, true, true],
    )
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
    lone.wait(BEAT.times(2));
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
