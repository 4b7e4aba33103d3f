//! How a replica gets a role: as a candidate with drawn reports, as a leader's successor, or as a learner.

use super::driver::{HOME, LARGE, LoneReplica, ME, MEDIUM, PEER, SMALL};
use super::machine::HashMachine;
use super::peers::{BEAT, BOTH, THIRD, proposal, sent, three_voters};
use super::values::{entry, stop_sign};
use super::{CaseVerdict, EdgeDraws, same, takes};
use seedfast_core::codec::long;
use seedfast_core::journal::DeviceOrigin;
use seedfast_core::paxos::wire::{Entry, Heartbeat, Message, PreVoteReply, Reject, SlowSnapshot, TakeOver};
use seedfast_core::paxos::{Ballot, Config, Members, Slot, commands_of};
use seedfast_core::random::Random;
use seedfast_core::{Duration, NodeId, PeerSet, Process};
use seedfast_sim::sorting::SharedSort;

const FIVE: PeerSet = PeerSet::first(5);
/// Votes are drawn for the slots below this one.
const SLOTS: u64 = 5;

fn is_stop_sign(vote: &Entry) -> bool {
    Members::of_value(&vote.value).is_some()
}

/// Draws the votes of one acceptor. `stops` has a bit for each slot and round whose value is a stop-sign.
fn draw_votes(random: &mut Random, stops: u64) -> Vec<Entry> {
    let draw = |slot| {
        let round = 1 + random.below(4);
        let mut vote = proposal(slot, round, 50);
        if stops >> (round * SLOTS + slot) & 1 == 1 {
            let next = Members { epoch: 1, first: Slot(slot + 1), ..Members::initial(HOME.cluster, FIVE) };
            vote = Entry { ballot: vote.ballot, ..entry(vote.slot, &stop_sign(round as i64, &next)) };
        }
        random.one_in(3).then_some(vote)
    };
    (0..SLOTS).filter_map(draw).collect()
}

/// Returns those of `votes` whose values may have been decided, in the order of their slots ("Stoppable Paxos").
fn binding(mut votes: Vec<Entry>, decided: Option<Slot>) -> Vec<Entry> {
    votes.shared_sort_by_key(|vote| (vote.slot, !vote.ballot.0));
    votes.dedup_by_key(|vote| vote.slot);
    let is_void = |stop: &Entry| {
        decided == Some(stop.slot)
            || votes.iter().any(|vote| vote.slot > stop.slot && vote.ballot > stop.ballot)
    };
    let valid: Vec<_> = votes.iter().filter(|vote| !(is_stop_sign(vote) && is_void(vote))).cloned().collect();
    valid.split_inclusive(is_stop_sign).next().unwrap_or_default().into()
}

/// Two of four peers report all their votes in parts, one reports a part, and one promises another ballot.
pub(super) fn adopt(random: &mut Random) -> CaseVerdict {
    let mut lone = LoneReplica::started(Config { voters: FIVE, ..three_voters() }, MEDIUM);
    let stops = random.next() & random.next();
    let mut votes = draw_votes(random, stops);
    votes.shared_sort_by_key(|vote| vote.ballot);
    votes.iter().for_each(|vote| _ = lone.propose(vote, 0));
    let learned = random.one_in(2).then(|| proposal(1 + random.below(SLOTS), 20, 50));
    learned.iter().for_each(|value| lone.decide(value));
    let latest = votes.iter().chain(&learned).map(|vote| long(&vote.value, 0)).max();
    if random.one_in(3) {
        lone.restart();
    }
    let ballot = lone.campaign();
    lone.report(NodeId(4), Ballot::new(8, ME), [Slot(0), Slot::END], &draw_votes(random, stops));
    for peer in [NodeId(3), PEER, THIRD] {
        let (mut report, cut) = (draw_votes(random, stops), Slot(1 + random.below(SLOTS)));
        lone.report(peer, ballot, [Slot(0), cut], &report);
        same("the next part", sent!(lone, Prepare).pop().map(|prepare| prepare.from), Some(cut))?;
        same("whether a minority elects a leader", lone.leads(), false)?;
        if BOTH.contains(&peer) {
            lone.report(peer, ballot, [cut, Slot::END], &report);
        } else {
            report.retain(|vote| vote.slot < cut);
        }
        votes.extend(report);
    }
    let decided = learned.map(|value| value.slot);
    let binding = binding(votes, decided);
    let end = binding.last().map_or(Slot(0), |last| last.slot.next());
    // A decision above all reports proves that there is a higher ballot.
    same("whether the candidate leads", lone.leads(), decided < Some(end))?;
    if !lone.leads() {
        return Ok(());
    }
    let (proposals, barrier) = (lone.proposals(), u64::from(!binding.iter().any(is_stop_sign)));
    let open: Vec<_> = (0..end.0 + barrier).map(Slot).filter(|slot| Some(*slot) != decided).collect();
    same("the proposed slots", proposals.iter().map(|found| found.slot).collect(), open)?;
    proposals.iter().try_for_each(|found| match binding.iter().find(|vote| vote.slot == found.slot) {
        Some(vote) => same("the adopted value", found.id, vote.id),
        None => {
            let is_no_op = !is_stop_sign(found) && commands_of(&found.value) == Ok(Vec::new());
            same("whether a free slot gets a no-op", is_no_op, true)?;
            same("whether its timestamp is the latest", Some(long(&found.value, 0)) > latest, true)
        }
    })
}

/// A candidate fills a window of holes. A hundred windows are a wrong report, which would exhaust its memory.
pub(super) fn holes(random: &mut Random) -> CaseVerdict {
    let window = 1 + random.below(3);
    let windows = random.pick(&[1, 100]);
    let mut lone = LoneReplica::started(Config { window: window as u32, ..three_voters() }, LARGE);
    lone.elect(&[proposal(windows * window, 1, 50)]);
    same("whether a candidate with holes leads", lone.leads(), windows == 1)
}

/// Votes of an earlier term do not count, even for the same value (I10).
pub(super) fn second_term(random: &mut Random) -> CaseVerdict {
    let mut lone = LoneReplica::started(Config { voters: FIVE, ..three_voters() }, SMALL);
    let promised = Ballot::new(lone.elect(&[]).round() + 1 + random.below(9), PEER);
    let earlier = lone.proposals();
    lone.acknowledge(&[NodeId(3)], &earlier);
    lone.deliver(PEER, Message::Reject(Reject { promised }));
    same("whether the next ballot is above a reject", lone.elect(&[]) > promised, true)?;
    let proposals = lone.proposals();
    lone.acknowledge(&[NodeId(4)], &earlier);
    [(PEER, 0), (THIRD, 2)].into_iter().try_for_each(|(peer, decided)| {
        lone.acknowledge(&[peer], &proposals);
        same("the slots decided in a second term", lone.status().decided, Slot(decided))
    })
}

/// A follower takes over from a slow leader only if it is much faster, reaches a quorum and is not drained.
pub(super) fn take_over(random: &mut Random) -> CaseVerdict {
    let (mut lone, ballot) = (LoneReplica::started(three_voters(), SMALL), Ballot::new(3, PEER));
    let (is_fit, took) = (&mut true, Duration::from_millis(10 + random.below(200)));
    lone.decide(&proposal(0, 1, 50));
    lone.heartbeat(ballot, 1);
    lone.control("snapshot");
    lone.now.monotonic += took;
    lone.settle();
    lone.control(random.edge(is_fit, &["undrain"], &["drain"]));
    let nanos = took.as_nanos() * random.edge(is_fit, &[20], &[1]);
    lone.deliver(PEER, Message::SlowSnapshot(SlowSnapshot::new(ballot, nanos)));
    let check = sent!(lone, PreVote).pop();
    same("whether a nominee checks its quorum", check.is_some(), *is_fit)?;
    if let Some(check) = check {
        lone.control(random.edge(is_fit, &["undrain"], &["drain"]));
        let decided = check.decided.plus(u64::from(lone.config.window) * random.edge(is_fit, &[0], &[8]));
        let reply = PreVoteReply { ballot: check.ballot, granted: false, promised: ballot, decided };
        lone.deliver(PEER, Message::PreVoteReply(reply));
        lone.deliver(THIRD, Message::PreVoteReply(PreVoteReply { decided: check.decided, ..reply }));
        same("whether a nominee volunteers", !sent!(lone, Volunteer).is_empty(), *is_fit)?;
    }
    lone.now.monotonic += BEAT.times(random.edge(is_fit, &[1], &[64]));
    let expires = lone.now.monotonic.as_nanos() + random.edge(is_fit, &[1], &[0]);
    let ballot = random.edge(is_fit, &[ballot], &[Ballot::new(2, PEER)]);
    lone.deliver(PEER, Message::TakeOver(TakeOver { ballot, commit: Slot(1), expires }));
    same("whether a nominee takes over", !sent!(lone, Prepare).is_empty(), *is_fit)
}

/// A node with a priority claims the leadership soon, and after a takeover only with a pause.
pub(super) fn claim(random: &mut Random) -> CaseVerdict {
    let mut lone = LoneReplica::started(three_voters(), SMALL);
    lone.control(&format!("priority {}", 1 + random.below(255)));
    for (round, bounds) in [(1, 1..=20), (10, 6..=200), (20, 6..=800)] {
        let ballot = Ballot::new(round, PEER);
        let mut check = None;
        takes("the intervals until a claim", bounds, || {
            lone.heartbeat(ballot, 1);
            lone.wait(BEAT);
            check = sent!(lone, PreVote).pop();
            check.is_some()
        })?;
        let check = check.expect("the last step found one");
        let reply = PreVoteReply { ballot: check.ballot, granted: false, promised: ballot, decided: Slot(0) };
        lone.deliver(PEER, Message::PreVoteReply(reply));
        lone.deliver(PEER, Message::TakeOver(TakeOver { ballot, commit: Slot(0), expires: u64::MAX }));
    }
    Ok(())
}

/// Requests wait for the successor of a leader that is alive, but not for ever.
pub(super) fn held_requests(random: &mut Random) -> CaseVerdict {
    let mut lone = LoneReplica::started(three_voters(), SMALL);
    lone.heartbeat(Ballot::new(1 + random.below(9), PEER), 1);
    lone.prepare(0);
    same("the room during a takeover", lone.replica.room(HOME.group).requests, 0)?;
    takes("the intervals for which requests wait", 1..=20, || {
        lone.wait(BEAT);
        lone.replica.room(HOME.group).requests > 0
    })
}

/// A learner asks for its promotion only if it has caught up, on its original device, which is not stalled.
pub(super) fn learner(random: &mut Random) -> CaseVerdict {
    let (is_fit, voters) = (&mut true, PeerSet::first(2));
    let origin = random.edge(is_fit, &[DeviceOrigin::Founding], &[DeviceOrigin::Replacement]);
    let mut lone =
        LoneReplica::new(Config { voters, ..three_voters() }, HashMachine::default(), SMALL, origin);
    lone.restart();
    let next =
        Members { epoch: 1, first: Slot(1), learner: Some(ME), ..Members::initial(HOME.cluster, voters) };
    lone.is_stalled = random.edge(is_fit, &[false], &[true]);
    lone.learn(&[stop_sign(1, &next)]);
    lone.wait(BEAT.times(20));
    // Under load a learner never has the latest slot, so it is enough to reach a recent commit index.
    let is_over = random.one_in(2);
    for (commit, has_caught_up) in [(Slot(1), true), (Slot(2), !is_over)] {
        lone.deliver(PEER, Message::Heartbeat(Heartbeat { ballot: Ballot::new(1, PEER), round: 1, commit }));
        same("whether a learner replies", !sent!(lone, HeartbeatReply).is_empty(), *is_fit && has_caught_up)?;
        same("the leader that a learner names", lone.status().leader, Some(PEER))?;
        lone.now.monotonic += if is_over { BEAT.times(20) } else { BEAT.over(2) };
    }
    Ok(())
}
