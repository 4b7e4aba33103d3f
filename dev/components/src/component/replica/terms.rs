//! A leader whose peers or device make no progress: it gives up changes, upgrades, transfers or its term in time.

use super::driver::{HOME, LARGE, LoneReplica, ME, PEER};
use super::peers::{BEAT, BOTH, THIRD, sent, three_voters};
use super::values::DrawnRequest;
use super::{CaseVerdict, EdgeDraws, same, takes};
use seedfast_core::client::{Status, Verb};
use seedfast_core::paxos::wire::{HeartbeatReply, Message, Volunteer, kind};
use seedfast_core::paxos::{Ballot, Config, NEWEST_VERSION};
use seedfast_core::random::Random;

/// A change without votes ends. If it held up clients, they are served before the next one.
pub(super) fn stuck_change(random: &mut Random) -> CaseVerdict {
    let (mut lone, _) = LoneReplica::elected(Config { batch_bytes: 256, ..three_voters() });
    let too_long = format!("add 5 {}", "a".repeat(200 + random.below(56) as usize));
    same("the response to members that exceed a batch", lone.control(&too_long), Some(Status::Malformed))?;
    let (change, holds_clients) = random.pick(&[("add 5 a", true), ("remove 0", false)]);
    lone.write(50);
    same("the response to a change", lone.control(change), Some(Status::Done))?;
    gives_up(&mut lone, 3)?;
    takes("the intervals until the next change", 1 + u64::from(holds_clients)..=80, || {
        lone.follow(1, BOTH, BOTH);
        lone.control(change) == Some(Status::Done)
    })
}

/// Waits for the end of a change or a transfer that makes no progress, which takes at least `least` intervals.
fn gives_up(lone: &mut LoneReplica, least: u64) -> CaseVerdict {
    takes("the intervals until a leader serves again", least..=80, || {
        !lone.resigns(BOTH) && !lone.status().steering.is_transferring
    })
}

/// An upgrade needs a timely confirmation of every peer, and a batch with room for it.
pub(super) fn upgrade(random: &mut Random) -> CaseVerdict {
    let ((mut lone, ballot), is_confirmed) = (LoneReplica::elected(three_voters()), &mut true);
    same("the response to `upgrade`", lone.control("upgrade"), Some(Status::Done))?;
    lone.settle();
    let round = sent!(lone, Heartbeat).pop().expect("an upgrade begins a round").round;
    lone.deliver(PEER, Message::HeartbeatReply(HeartbeatReply { ballot, round }));
    same("the proposals before the last confirmation", lone.proposals(), vec![])?;
    lone.now.monotonic += BEAT.times(random.edge(is_confirmed, &[1], &[64]));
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

/// A leader that refuses commands because it can read no clock looks for a successor (I50).
pub(super) fn unknown_time(random: &mut Random) -> CaseVerdict {
    let least_version = random.pick(&[4, NEWEST_VERSION]);
    let (mut lone, _) = LoneReplica::elected(Config { least_version, ..three_voters() });
    lone.follow(random.below(40), BOTH, BOTH);
    same("the nominations of an idle leader", sent!(lone, Nominate).len(), 0)?;
    takes("the intervals until a leader without a time hands over", 1..=80, || {
        lone.write(50);
        lone.follow(1, BOTH, BOTH);
        lone.status().steering.is_transferring
    })
}

/// A leader resigns after a long time without a decision, but only if some voter is silent.
pub(super) fn missing_votes(random: &mut Random) -> CaseVerdict {
    let ((mut lone, _), responsive) = (LoneReplica::elected(three_voters()), random.pick(&[BOTH, &[PEER]]));
    lone.follow(random.below(8), responsive, &[]);
    lone.write(50);
    // A slot is open all the time, but each is decided soon.
    for _ in 0..random.pick(&[0, 24]) {
        lone.settle();
        let proposals = lone.proposals();
        lone.wait(BEAT);
        lone.acknowledge(responsive, &proposals);
        lone.write(50);
    }
    if responsive == BOTH {
        return same(
            "whether a leader that reaches all voters resigns",
            (0..40).any(|_| lone.resigns(BOTH)),
            false,
        );
    }
    takes("the intervals until a leader without votes resigns", 3..=80, || lone.resigns(responsive))
}

/// A leader resigns if its device hangs while the others vote. It leaves the next election to them, but not for ever.
pub(super) fn slow_device(random: &mut Random) -> CaseVerdict {
    let (mut lone, _) = LoneReplica::elected(three_voters());
    lone.is_stalled = true;
    lone.write(50);
    lone.settle();
    let proposals = lone.proposals();
    lone.follow(random.below(8), BOTH, &[]);
    lone.acknowledge(BOTH, &proposals);
    if random.one_in(3) {
        lone.follow(1, BOTH, &[]);
        lone.is_stalled = false;
        return same("whether one late vote ends a term", (0..20).any(|_| lone.resigns(BOTH)), false);
    }
    takes("the intervals until a leader with a hanging device resigns", 2..=80, || lone.resigns(BOTH))?;
    lone.is_stalled = false;
    takes("the intervals until it campaigns again", 4..=80, || lone.await_pre_vote(1).is_some())
}

/// After a transfer that held up clients in vain, a leader serves them for a while before it tries again.
pub(super) fn failed_transfers(random: &mut Random) -> CaseVerdict {
    let (mut lone, ballot) = LoneReplica::elected(three_voters());
    let volunteer = Volunteer { ballot, priority: 1 + random.below(255) as u8, expires: random.next() };
    for bounds in [1..=1, 4..=200, 4..=800] {
        takes("the intervals until a volunteer is accepted", bounds, || {
            lone.follow(1, BOTH, &[]);
            lone.deliver(PEER, Message::Volunteer(volunteer));
            lone.status().steering.is_transferring
        })?;
        gives_up(&mut lone, 1)?;
    }
    Ok(())
}

/// A leader with a full log resigns if its votes are late, even if clients stop writing, and stays if they are not.
pub(super) fn late_votes(random: &mut Random) -> CaseVerdict {
    let (mut lone, _) = LoneReplica::elected(Config { log_bytes: 4 << 10, eager: 32, ..three_voters() });
    let is_late = !random.one_in(3);
    // The peers never vote for these values, so no snapshot makes room.
    [1 << 10, 1 << 10, 1 << 10, 700].into_iter().for_each(|bytes| lone.write(bytes));
    lone.settle();
    for _ in 0..=random.below(3) {
        lone.outputs.sent.clear();
        lone.is_stalled = is_late;
        lone.write(50);
        lone.follow(1, BOTH, &[PEER]);
        lone.follow(4, BOTH, &[]);
        lone.is_stalled = false;
        lone.settle();
    }
    same("whether a leader without room resigns", (0..80).any(|_| lone.resigns(BOTH)), is_late)
}

/// A leader with a full log resigns if its device hangs, and looks for a successor if its snapshot is very slow.
pub(super) fn slow_snapshot(random: &mut Random) -> CaseVerdict {
    let config = Config { log_bytes: 2 << 10, piece_bytes: 1, eager: 32, ..three_voters() };
    let mut lone = LoneReplica::started(config, LARGE);
    let is_full = !random.one_in(3);
    let hangs = random.one_in(2);
    lone.elect(&[]);
    let founding = lone.proposals();
    for bytes in if is_full { [1 << 10, 900] } else { [50, 50] } {
        lone.write(bytes);
        lone.settle();
    }
    lone.is_stalled = true;
    lone.acknowledge(BOTH, &founding);
    lone.control("snapshot");
    let mut gives_way = || {
        lone.is_stalled = hangs;
        lone.step();
        lone.is_stalled = true;
        let has_resigned = lone.resigns(BOTH);
        if hangs { has_resigned } else { !sent!(lone, SlowSnapshot).is_empty() }
    };
    if is_full {
        return takes("the intervals until a leader without room gives way", 2..=64, gives_way);
    }
    same("whether a leader with room gives way", (0..20).any(|_| gives_way()), false)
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
    // Without a silent voter, the waits grow and the leader stays.
    lone.follow(16 + random.below(16), BOTH, &[]);
    lone.now.monotonic += BEAT.times(13);
    lone.receive_from(THIRD, &Message::HeartbeatReply(HeartbeatReply { ballot, round }));
    lone.receive_from(PEER, &Message::HeartbeatReply(HeartbeatReply { ballot, round }));
    lone.outputs.receivers.clear();
    takes("the intervals until a returning peer receives the proposal", 1..=8, || {
        lone.follow(1, BOTH, &[]);
        lone.outputs.receivers.get(&kind::ACCEPT).is_some_and(|receivers| receivers.contains(THIRD))
    })
}
