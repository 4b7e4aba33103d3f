//! How commands are collected into batches, how much room a replica reports, and when an idle journal writes its mark.

use crate::common::{elected, propose, sent, tick};
use seedfast_core::client::{REQUEST_HEADER, Request, Response, Status, Verb};
use seedfast_core::journal::Options;
use seedfast_core::paxos::wire::kind;
use seedfast_core::process::Room;
use seedfast_core::runtime::clients::Clients;
use seedfast_core::{Duration, Input, Process, SessionId};
use seedfast_testkit::cluster::{GROUP, TestCluster};
use std::task::{Context, Waker};

fn decided(cluster: &TestCluster, id: usize) -> u64 {
    cluster.status(id).decided.0
}

/// Delivers `count` commands, each in a burst of its own, before any follower responds to the first.
fn deliver_one_by_one(cluster: &mut TestCluster, leader: usize, count: u64) {
    for sequence in 1..=count {
        propose(cluster, leader, SessionId::NONE, sequence, &sequence.to_le_bytes());
    }
}

fn responses(cluster: &TestCluster) -> Vec<(u64, Status)> {
    let responses = cluster.responses.iter().map(|bytes| Response::decode(bytes).expect("a response"));
    responses.map(|answer| (answer.sequence, answer.status)).collect()
}

#[test]
fn commands_are_collected_while_a_batch_is_in_flight() {
    for (eager, slots) in [(4096, 9), (3, 4), (1, 2)] {
        let (mut cluster, leader) = elected(3, |config| config.eager = eager);
        let before = decided(&cluster, leader);
        deliver_one_by_one(&mut cluster, leader, 9);
        cluster.settle();
        assert_eq!(decided(&cluster, leader) - before, slots, "eager {eager}");
        let expected: Vec<_> = (1..=9).map(|sequence| (sequence, Status::Done)).collect();
        assert_eq!(responses(&cluster), expected, "each command gets a response, in order");
    }
}

#[test]
fn a_full_batch_is_proposed_without_delay() {
    let (mut cluster, leader) = elected(3, |config| (config.eager, config.batch_commands) = (1, 2));
    let before = decided(&cluster, leader);
    deliver_one_by_one(&mut cluster, leader, 9);
    // No client sends another command, and time passes: a full batch is not delayed for them.
    cluster.now += Duration::from_micros(300).as_nanos();
    cluster.settle();
    assert_eq!(decided(&cluster, leader) - before, 5, "one alone, and four of two");
}

/// Runs one command that takes 300 us while two more wait in the open batch. If `back`, its client then sends another
/// command; otherwise none arrives before the timer fires. Returns the number of slots used and of responses.
fn after_a_decision(gather: Duration, back: bool) -> (u64, usize) {
    let (mut cluster, leader) = elected(3, |config| config.gather = gather);
    let before = decided(&cluster, leader);
    deliver_one_by_one(&mut cluster, leader, 3);
    cluster.now += Duration::from_micros(300).as_nanos();
    cluster.settle();
    if back {
        cluster.now += Duration::from_micros(50).as_nanos();
        deliver_one_by_one(&mut cluster, leader, 1);
        cluster.settle();
    } else {
        tick(&mut cluster, Duration::from_micros(299));
        let early = cluster.responses.len();
        assert_eq!(
            early,
            if gather == Duration::ZERO { 3 } else { 1 },
            "the batch is proposed when the timer fires, and not before"
        );
        tick(&mut cluster, Duration::from_micros(1));
    }
    (decided(&cluster, leader) - before, cluster.responses.len())
}

#[test]
fn a_batch_waits_for_clients_that_just_received_responses_but_not_forever() {
    let most = Duration::from_millis(1);
    assert_eq!(after_a_decision(most, true), (2, 4), "one alone, then three together");
    assert_eq!(after_a_decision(Duration::ZERO, true), (3, 4), "one, two, one");
    assert_eq!(after_a_decision(most, false), (2, 3), "the timer ends the wait");
    assert_eq!(after_a_decision(Duration::ZERO, false), (2, 3));
}

#[test]
fn a_leader_accepts_as_many_commands_as_it_reports_room_for() {
    let (mut cluster, leader) = elected(3, |config| {
        (config.window, config.batch_commands, config.batch_bytes) = (1, 4, 1024);
    });
    let room = |cluster: &TestCluster, id: usize| cluster.nodes[id].replica.room(GROUP);
    assert_eq!(room(&cluster, (leader + 1) % 3), Room::ANY, "a follower responds to every request at once");
    assert!(room(&cluster, leader).requests >= 2);
    deliver_one_by_one(&mut cluster, leader, 1);
    // The window is full: only the open batch has room.
    assert_eq!(room(&cluster, leader).requests, 4);
    deliver_one_by_one(&mut cluster, leader, 4);
    assert_eq!(room(&cluster, leader).requests, 0);
    assert!(cluster.responses.is_empty(), "no command was refused");
    deliver_one_by_one(&mut cluster, leader, 1);
    assert_eq!(responses(&cluster), [(1, Status::Overloaded)], "one more command is refused");
    cluster.settle();
    assert!(room(&cluster, leader).requests > 0, "and there is room again");
}

/// Returns a cluster whose leader has limited its bytes in flight, because its followers paused under load.
fn after_a_pause(mut cluster: TestCluster) -> (TestCluster, usize) {
    let leader = cluster.elect();
    cluster.run(Duration::from_millis(200));
    let unlimited = cluster.nodes[leader].replica.room(GROUP);
    propose(&mut cluster, leader, SessionId::NONE, 1, &[7; 20_000]);
    for _ in 0..5 {
        cluster.now += Duration::from_millis(50).as_nanos();
        cluster.fire_timers();
    }
    cluster.settle();
    assert_eq!(cluster.statuses(), [Status::Done]);
    assert!(cluster.nodes[leader].replica.room(GROUP).requests < unlimited.requests, "there is a limit");
    (cluster, leader)
}

#[test]
fn a_leader_that_limits_its_bytes_in_flight_refuses_nothing_that_it_reported_room_for() {
    for size in [8, 300, 5_000, 200_000] {
        let (mut cluster, leader) = after_a_pause(TestCluster::new(3, |_| {}));
        let clients = Clients::new(1 << 20);
        let connections = [(); 3].map(|()| clients.connect());
        let count = (600_000 / size).min(600) as u64;
        for sequence in 0..count {
            let mut bytes = Vec::new();
            Request { verb: Verb::Once, acknowledged_below: 0, payload: &vec![7; size] }.encode(&mut bytes);
            connections[sequence as usize % 3].request(GROUP, SessionId::NONE, sequence, bytes.into());
        }
        for _ in 0..1_000 {
            let (mut inputs, cx) = (Vec::new(), &mut Context::from_waker(Waker::noop()));
            let room = |group| cluster.nodes[leader].replica.room(group);
            let _ = clients.poll_within(cx, &mut inputs, 1_024, room, |_, _| 0);
            cluster.nodes[leader].inbox.extend(inputs);
            cluster.round();
            cluster.now += 100_000;
            cluster.fire_timers();
        }
        let statuses = cluster.statuses();
        let done = statuses.iter().filter(|status| **status == Status::Done).count();
        assert_eq!((done as u64, statuses.len() as u64), (count, count), "commands of {size} bytes");
    }
}

#[test]
fn a_ring_below_the_inequality_takes_the_largest_commands_one_at_a_time() {
    let format = Options { copy: 512, area: 4096, segment: 32 << 10, segments: 4 };
    let mut cluster =
        TestCluster::with_log(3, &format, |config| (config.batch_bytes, config.eager) = (31 << 10, 32));
    let leader = cluster.elect();
    for _ in 0..20 {
        assert!(cluster.nodes[leader].replica.room(GROUP).first > 30 << 10);
        let before = sent(&cluster, kind::ACCEPT);
        (1..=2).for_each(|sequence| propose(&mut cluster, leader, SessionId::NONE, sequence, &[7; 30 << 10]));
        assert_eq!(sent(&cluster, kind::ACCEPT) - before, 1);
        cluster.run(Duration::from_millis(500));
        assert!(cluster.statuses().contains(&Status::Done));
    }
}

#[test]
fn a_group_of_one_has_no_links_that_could_limit_its_batches() {
    let (mut cluster, leader) = elected(1, |_| {});
    let before = cluster.nodes[leader].replica.room(GROUP).requests;
    cluster.hang(Some(leader));
    propose(&mut cluster, leader, SessionId::NONE, 1, &[7; 20_000]);
    cluster.run(Duration::from_millis(500));
    cluster.hang(None);
    cluster.settle();
    assert_eq!(cluster.statuses(), [Status::Done]);
    assert_eq!(cluster.nodes[leader].replica.room(GROUP).requests, before);
}

#[test]
fn a_journal_writes_its_mark_when_it_has_been_idle_for_a_while() {
    let writes = |rest: Duration| {
        let (mut cluster, leader) = elected(3, |config| config.rest = rest);
        // Write the mark that is due after the election.
        tick(&mut cluster, Duration::from_millis(20));
        let before = cluster.nodes[leader].device.bytes.clone();
        let marks = 2 * 512..2 * 512 + 2 * 512;
        cluster.request(leader, Verb::Once, SessionId::NONE, 1, &1_u64.to_le_bytes());
        cluster.settle();
        let at_once = cluster.nodes[leader].device.bytes[marks.clone()] != before[marks.clone()];
        tick(&mut cluster, Duration::from_millis(10));
        let later = cluster.nodes[leader].device.bytes[marks.clone()] != before[marks];
        (at_once, later)
    };
    assert_eq!(writes(Duration::ZERO), (true, true));
    assert_eq!(writes(Duration::from_millis(10)), (false, true));
}

#[test]
fn the_journal_has_room_for_what_a_leader_reports() {
    for size in [200_usize, 700, 1500] {
        let format = Options { copy: 512, area: 16 << 10, segment: 8 << 10, segments: 16 };
        let mut cluster = TestCluster::with_log(3, &format, |config| config.batch_bytes = 2048);
        let leader = cluster.elect();
        let mut taken = 0;
        // The followers do not respond, so nothing is decided and no slot is discarded.
        for sequence in 1..=1000 {
            let room = cluster.nodes[leader].replica.room(GROUP);
            if room.requests == 0 || room.bytes < REQUEST_HEADER + size + Room::EACH {
                break;
            }
            propose(&mut cluster, leader, SessionId::NONE, sequence, &vec![7; size]);
            assert_eq!(
                responses(&cluster),
                [],
                "a command of {size} bytes was refused after {taken}, although the room was {room:?}"
            );
            taken += 1;
        }
        assert!(taken * size > 20 << 10, "only {taken} commands of {size} bytes were accepted");
    }
}

#[test]
fn queries_in_the_log_are_refused_once_a_burst_has_produced_64_mebibytes_of_responses() {
    let (mut cluster, leader) = elected(3, |config| config.gather = Duration::ZERO);
    let mut query = |sequences: std::ops::RangeInclusive<u64>| {
        cluster.responses.clear();
        for sequence in sequences {
            let length = (16_u64 << 20).to_le_bytes();
            cluster.request(leader, Verb::QueryInLog, SessionId::NONE, sequence, &length);
        }
        cluster.settle();
        responses(&cluster).into_iter().map(|(_, status)| status).collect::<Vec<_>>()
    };
    let (done, refused) = (Status::Done, Status::Overloaded);
    assert_eq!(query(1..=6), [done, done, done, done, refused, refused]);
    assert_eq!(query(7..=7), [done], "the limit applies to each burst");
}

#[test]
fn a_turn_stops_after_a_mebibyte_of_query_responses_and_schedules_the_next() {
    let (mut cluster, leader) = elected(3, |_| ());
    for sequence in 1..=10 {
        cluster.request(leader, Verb::Query, SessionId::NONE, sequence, &vec![0; 200 << 10]);
    }
    cluster.round();
    let mut so_far = vec![];
    for _ in 0..100 {
        let before = cluster.responses.len();
        if cluster.idle() {
            cluster.now += Duration::from_micros(1).as_nanos();
            cluster.fire_timers();
        }
        let id = (0..3).find(|id| !cluster.nodes[*id].inbox.is_empty());
        if let Some(id) = id {
            let input = cluster.nodes[id].inbox.pop_front().expect("it is not empty");
            let ends = cluster.nodes[id].inbox.is_empty();
            cluster.turn(id, input);
            if ends {
                cluster.turn(id, Input::EndOfBurst);
            }
        }
        so_far.extend(Some(cluster.responses.len()).filter(|now| *now > before));
    }
    // The end of a burst is a turn too.
    assert_eq!(so_far.last(), Some(&10), "{so_far:?}");
    assert!(so_far.windows(2).all(|two| two[1] - two[0] <= 2 * 6) && so_far[0] <= 2 * 6, "{so_far:?}");
}
