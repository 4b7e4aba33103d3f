//! A leader whose peers or device make no progress: it gives up changes, upgrades, transfers or its term in time.

use super::driver::{HOME, LoneReplica, ME, MEDIUM, PEER};
use super::peers::{BEAT, BOTH, THIRD, sent, three_voters, up_to};
use super::values::DrawnRequest;
use super::{CaseVerdict, EdgeDraws, same};
use seedfast_core::client::{Status, Verb};
use seedfast_core::paxos::wire::{HeartbeatReply, Message, Volunteer};
use seedfast_core::paxos::{Ballot, Config, NEWEST_VERSION};
use seedfast_core::random::Random;

/// A change without votes ends after four election timeouts. If it held up clients, the next one waits as long.
pub(super) fn stuck_change(random: &mut Random) -> CaseVerdict {
    let (mut lone, _) = LoneReplica::elected(Config { batch_bytes: 256, ..three_voters() });
    let too_long = format!("add 5 {}", "a".repeat(200 + random.below(56) as usize));
    same("the response to members that exceed a batch", lone.control(&too_long), Some(Status::Malformed))?;
    let (change, holds_clients) = random.pick(&[("add 5 a", true), ("remove 0", false)]);
    lone.write(50);
    same("the response to a change", lone.control(change), Some(Status::Done))?;
    for (beats, is_pending) in [(15, true), (1, false)] {
        lone.follow(beats, BOTH, &[]);
        same("whether the change is pending", lone.status().steering.is_transferring, is_pending)?;
    }
    let beats = 15 + random.below(2);
    lone.follow(beats, BOTH, BOTH);
    let status = if holds_clients && beats < 16 { Status::Overloaded } else { Status::Done };
    same("the response to the next change", lone.control(change), Some(status))
}

/// An upgrade needs a timely confirmation of every peer, and a batch with room for it.
pub(super) fn upgrade(random: &mut Random) -> CaseVerdict {
    let ((mut lone, ballot), is_confirmed) = (LoneReplica::elected(three_voters()), &mut true);
    same("the response to `upgrade`", lone.control("upgrade"), Some(Status::Done))?;
    lone.settle();
    let round = sent!(lone, Heartbeat).pop().expect("an upgrade begins a round").round;
    lone.deliver(PEER, Message::HeartbeatReply(HeartbeatReply { ballot, round }));
    same("the proposals before the last confirmation", lone.proposals(), vec![])?;
    lone.now.monotonic += up_to(BEAT.times(8), random.edge(is_confirmed, &[false], &[true]));
    let ballot = random.edge(is_confirmed, &[ballot], &[Ballot::new(1, ME)]);
    let round = random.edge(is_confirmed, &[round], &[round - 1]);
    lone.peer_version = random.edge(is_confirmed, &[NEWEST_VERSION], &[NEWEST_VERSION - 1]);
    lone.receive_from(THIRD, &Message::HeartbeatReply(HeartbeatReply { ballot, round }));
    lone.write(u64::from(lone.config.batch_bytes) - random.below(66));
    lone.settle();
    for _ in 0..2 {
        let proposals = lone.proposals();
        let fits = proposals.iter().all(|found| found.value.len() <= lone.config.batch_bytes as usize);
        same("whether the batches are within their limit", fits, true)?;
        lone.acknowledge(BOTH, &proposals);
    }
    same("whether the group is upgraded", lone.replica.version() == NEWEST_VERSION, *is_confirmed)
}

/// A leader resigns after four election timeouts without a decision, but only if some voter is silent.
pub(super) fn missing_votes(random: &mut Random) -> CaseVerdict {
    let ((mut lone, _), responsive) = (LoneReplica::elected(three_voters()), random.pick(&[BOTH, &[PEER]]));
    lone.follow(random.below(8), responsive, &[]);
    lone.write(50);
    if random.one_in(2) {
        lone.follow(1, responsive, responsive);
        lone.write(50);
    }
    lone.follow(15, responsive, &[]);
    same("whether a leader waits for votes", lone.leads(), true)?;
    lone.follow(2, responsive, &[]);
    same("whether a leader without votes stays", lone.leads(), responsive == BOTH)
}

/// A leader resigns if its vote is late by two election timeouts and by twice the time that the others took. It then
/// leaves the next elections to them.
pub(super) fn slow_device(random: &mut Random) -> CaseVerdict {
    let ((mut lone, _), others) = (LoneReplica::elected(three_voters()), random.below(8));
    lone.is_stalled = true;
    lone.write(50);
    lone.settle();
    let proposals = lone.proposals();
    lone.follow(others, BOTH, &[]);
    lone.acknowledge(BOTH, &proposals);
    lone.follow(8.max(2 * others) - 1, BOTH, &[]);
    same("whether a leader waits for its device", lone.leads(), true)?;
    lone.is_stalled = !random.one_in(3);
    lone.follow(1, BOTH, &[]);
    same("whether a leader with a slow device stays", lone.leads(), !lone.is_stalled)?;
    if std::mem::take(&mut lone.is_stalled) {
        same("its pre-vote after resigning", lone.await_pre_vote(15), None)?;
        same("whether it campaigns if no other node does", lone.await_pre_vote(6).is_some(), true)?;
    }
    Ok(())
}

/// After each transfer that held up clients in vain, a leader ignores volunteers for twice as long.
pub(super) fn failed_transfers(random: &mut Random) -> CaseVerdict {
    let (mut lone, ballot) = LoneReplica::elected(three_voters());
    let volunteer = Volunteer { ballot, priority: 1 + random.below(255) as u8, expires: random.next() };
    lone.deliver(PEER, Message::Volunteer(volunteer));
    for pause in [32, 64] {
        // The transfer itself takes one election timeout.
        for (beats, is_over) in [(4 + pause - 1, false), (1, true)] {
            lone.follow(beats, &[PEER], &[]);
            lone.deliver(PEER, Message::Volunteer(volunteer));
            same("whether a volunteer is accepted", lone.status().steering.is_transferring, is_over)?;
        }
    }
    Ok(())
}

/// A leader with a full log resigns if eight votes in a row, over two election timeouts, were late. It also does if its
/// last vote was late and four timeouts have passed since.
pub(super) fn late_votes(random: &mut Random) -> CaseVerdict {
    let (mut lone, _) = LoneReplica::elected(Config { log_bytes: 4 << 10, eager: 32, ..three_voters() });
    let (is_full, lag, votes) = (!random.one_in(4), 1 + random.below(2), random.pick(&[2, 14]));
    // The peers never vote for these values, so no snapshot makes room.
    (0..if is_full { 3 } else { 1 }).for_each(|_| lone.write(1 << 10));
    lone.settle();
    let timely = random.one_in(3).then_some(votes / 2);
    for vote in 0..votes {
        // The first period of the term includes the timely votes above.
        same("whether a leader outlasts a few late votes", lone.leads() || vote > 11, true)?;
        lone.outputs.sent.clear();
        lone.is_stalled = timely != Some(vote);
        lone.write(50);
        lone.follow(1, BOTH, &[PEER]);
        lone.follow(lag - 1, BOTH, &[]);
        lone.is_stalled = false;
        lone.settle();
    }
    if votes < 8 {
        lone.follow(15, BOTH, &[]);
        same("whether a leader waits for room", lone.leads(), true)?;
        lone.follow(1, BOTH, &[]);
    }
    same(
        format_args!("whether a leader stays after {votes} votes with a lag of {lag}"),
        lone.leads(),
        !is_full || timely.is_some(),
    )
}

/// A leader with a full log resigns if its device hangs for two election timeouts, and looks for a successor if its
/// snapshot takes three.
pub(super) fn slow_snapshot(random: &mut Random) -> CaseVerdict {
    let config = Config { log_bytes: 2 << 10, piece_bytes: 8, eager: 32, ..three_voters() };
    let (mut lone, is_full, hangs) =
        (LoneReplica::started(config, MEDIUM), !random.one_in(3), random.one_in(2));
    lone.elect(&[]);
    let founding = lone.proposals();
    // A quarter of a short log counts as room.
    for bytes in [1 << 10, (1 << 9) - founding[0].value.len() as u64 + u64::from(is_full)] {
        lone.write(bytes);
        lone.settle();
    }
    lone.is_stalled = true;
    lone.acknowledge(BOTH, &founding);
    lone.control("snapshot");
    for beat in 1..=12 {
        lone.follow(1, BOTH, &[]);
        let expected = (is_full && hangs && beat >= 8, is_full && !hangs && beat == 12);
        let found = (!lone.leads(), !sent!(lone, SlowSnapshot).is_empty());
        same(format_args!("the resignation and the nomination at heartbeat {beat}"), found, expected)?;
        lone.is_stalled = hangs || beat % 3 > 0;
        lone.step();
        lone.is_stalled = true;
    }
    Ok(())
}

/// A peer that replies after a silence soon receives the open proposals. It confirms no round that has not begun.
pub(super) fn returning_peer(random: &mut Random) -> CaseVerdict {
    let (mut lone, ballot) = LoneReplica::elected(three_voters());
    lone.request(HOME.group, 0, &DrawnRequest::plain(Verb::Query, 1));
    lone.settle();
    let round = sent!(lone, Heartbeat).pop().expect("a read begins a round").round;
    for (round, served) in [(round + 1, 0), (round, 1)] {
        lone.deliver(PEER, Message::HeartbeatReply(HeartbeatReply { ballot, round }));
        same("the number of served reads", lone.outputs.responses.len(), served)?;
    }
    lone.write(50);
    lone.follow(4 + random.below(8), &[PEER], &[]);
    lone.follow(1, BOTH, &[]);
    lone.wait(BEAT);
    same("whether a returning peer receives the proposal", !lone.proposals().is_empty(), true)
}
