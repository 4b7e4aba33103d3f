//! Transactions through the replicas' log: across leader changes, sent twice, and of the maximum size. And keys that
//! expire by the time in that log.

use crate::common::Op;
use seedfast_core::client::{Response, Status, Verb};
use seedfast_core::journal::Options;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::{Duration, Input, NodeId, SessionId};
use seedfast_kv::{Command, Condition, ExpireIf, Expiry, Reply, Store, server};
use seedfast_testkit::cluster::TestCluster;

const LOG: Options = Options { copy: 512, area: 1 << 20, segment: 512 << 10, segments: 4 };

/// Returns three replicas and their leader.
fn three() -> (TestCluster<Store>, usize) {
    let mut cluster = TestCluster::of(3, &LOG, |_| {});
    let leader = cluster.elect();
    (cluster, leader)
}

/// Sends a request to `to` and calls `check` with the response.
fn ask(
    cluster: &mut TestCluster<Store>,
    to: usize,
    (verb, session, sequence): (Verb, SessionId, u64),
    command: &[u8],
    check: impl FnOnce(Response<'_>),
) {
    cluster.request(to, verb, session, sequence, command);
    while cluster.responses.is_empty() {
        cluster.settle();
        cluster.now += 1_000_000;
        cluster.fire_timers();
    }
    let answer = cluster.responses.pop().expect("there is a response");
    check(Response::decode(&answer).expect("a valid response"));
}

const ONCE: (Verb, SessionId, u64) = (Verb::Once, SessionId::NONE, 1);

fn add(key: &str) -> Op {
    Op::IncrementBy(key.into(), 1)
}

#[track_caller]
fn replies(expected: Reply<'_>) -> impl FnOnce(Response<'_>) {
    let mut encoded = Vec::new();
    expected.encode(&mut encoded);
    move |response| {
        assert_eq!(response.status, Status::Done);
        assert_eq!(Reply::decode(response.payload), Reply::decode(&encoded));
    }
}

/// Partitions `leader` until another node leads, and returns the new leader.
fn depose(cluster: &mut TestCluster<Store>, leader: usize) -> usize {
    let gone = NodeId(leader as u8);
    loop {
        cluster.nodes[leader].inbox.clear();
        for node in &mut cluster.nodes {
            node.inbox.retain(|input| !matches!(input, Input::Receive { from, .. } if *from == gone));
        }
        let leads =
            |id: &usize| cluster.nodes[*id].replica.status().is_some_and(|status| status.leads.is_some());
        if let Some(next) = (0..3).filter(|id| *id != leader).find(leads) {
            return next;
        }
        if cluster.idle() {
            cluster.now += 10_000_000;
            cluster.fire_timers();
        } else {
            cluster.round();
        }
    }
}

#[test]
fn a_watch_remains_valid_after_a_leader_change() {
    let (mut cluster, first) = three();
    ask(&mut cluster, first, ONCE, &add("n").encoded(), replies(Reply::Integer(1)));
    let mut revision = 0;
    ask(&mut cluster, first, (Verb::Query, SessionId::NONE, 2), &Op::Revision.encoded(), |response| {
        let Ok(Reply::Integer(read)) = Reply::decode(response.payload) else { panic!("{response:?}") };
        revision = read as u64;
    });
    let transaction = Op::Transaction(vec![(revision, b"n".to_vec())], vec![add("other")]).encoded();
    let second = depose(&mut cluster, first);
    ask(&mut cluster, second, ONCE, &transaction, replies(Reply::Several(vec![Reply::Integer(1)])));
    ask(&mut cluster, second, ONCE, &add("n").encoded(), replies(Reply::Integer(2)));
    ask(&mut cluster, second, ONCE, &transaction, replies(Reply::Aborted));
}

#[test]
fn a_transaction_sent_twice_in_a_session_is_executed_once() {
    let (mut cluster, leader) = three();
    let mut session = SessionId::NONE;
    ask(&mut cluster, leader, (Verb::OpenSession, SessionId::NONE, 1), &[], |response| {
        session = response.session
    });
    let transaction = Op::Transaction(vec![], vec![add("a"), add("b"), add("a")]).encoded();
    for _ in 0..3 {
        let sums = [1, 1, 2].map(Reply::Integer).to_vec();
        ask(&mut cluster, leader, (Verb::Command, session, 1), &transaction, replies(Reply::Several(sums)));
    }
}

#[test]
fn replicas_accept_the_largest_transaction_of_a_connection() {
    let (mut cluster, leader) = three();
    let of = |length: usize| {
        let value = vec![b'v'; length];
        Op::Transaction(vec![], vec![Op::set(b"a".to_vec(), value)]).encoded()
    };
    let beside = of(0).len();
    let largest = of(server::Limits::DEFAULT.transaction - beside);
    assert_eq!(largest.len(), server::Limits::DEFAULT.transaction);
    ask(&mut cluster, leader, ONCE, &largest, replies(Reply::Several(vec![Reply::Ok])));
    ask(&mut cluster, leader, ONCE, &of(256 << 10), |response| {
        assert_eq!(response.status, Status::Malformed)
    });
}

fn encoded(command: Command<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    command.encode(&mut bytes);
    bytes
}

fn expiring(key: &[u8], expiry: Expiry) -> Vec<u8> {
    encoded(Command::Set { key, value: b"7", condition: Condition::Always, return_old: false, expiry })
}

/// I35.
#[test]
fn a_read_sees_the_expiry_of_its_key_and_other_reads_need_no_slot() {
    let (mut cluster, leader) = three();
    cluster.request(leader, Verb::Once, SessionId::NONE, 1, &expiring(b"a", Expiry::After(10)));
    cluster.settle();
    let (get, ttl) = (Command::Get { key: b"a" }, Command::TimeToLive { key: b"a", in_seconds: false });
    let other = Command::Get { key: b"b" };
    // No timer fires in between, so only the reads themselves can let the time pass.
    for (after, read, reply, slots) in [
        (4, ttl, Reply::Integer(6), 1),
        (5, get, Reply::Bytes(b"7"), 0),
        (1, other, Reply::Nil, 0),
        (0, get, Reply::Nil, 1),
    ] {
        cluster.now += Duration::from_millis(after).as_nanos();
        let before = cluster.status(leader).decided;
        cluster.request(leader, Verb::Query, SessionId::NONE, 2, &encoded(read));
        cluster.settle();
        let response = cluster.responses.pop().expect("a response");
        assert_eq!(Reply::decode(Response::decode(&response).expect("it is valid").payload), Ok(reply));
        assert_eq!(cluster.status(leader).decided, before.plus(slots));
    }
}

#[test]
fn an_idle_cluster_frees_expired_keys_in_limited_steps_and_hides_the_rest() {
    let (mut cluster, leader) = three();
    let keys: Vec<_> = (0..3_000_u64).map(u64::to_le_bytes).collect();
    for key in &keys {
        cluster.request(leader, Verb::Once, SessionId::NONE, 1, &expiring(key, Expiry::At(2_000)));
    }
    let left = |cluster: &TestCluster<Store>, id: usize| cluster.nodes[id].replica.machine().len();
    cluster.settle();
    while left(&cluster, leader) == keys.len() {
        assert!(cluster.now < Duration::from_secs(3).as_nanos(), "nothing expires");
        cluster.run(Duration::from_millis(5));
    }
    assert_eq!(left(&cluster, leader), 3_000 - 1_024);
    // The remaining entries survive a snapshot, and no command sees them.
    let (mut snapshot, mut store) = (Vec::new(), Store::new());
    cluster.nodes[leader].replica.machine().clone().snapshot(&mut snapshot);
    store.restore(&snapshot).expect("the snapshot is valid");
    for (index, key) in keys.iter().enumerate() {
        let (mut reply, named) = (Vec::new(), [&key[..]]);
        let commands = [
            (Command::Get { key }, Reply::Nil),
            (Command::IncrementBy { key, by: 1 }, Reply::Integer(1)),
            (Command::Delete { keys: named[..].into() }, Reply::Integer(0)),
            (Command::Expire { key, expiry: Expiry::Never, condition: ExpireIf::Always }, Reply::Integer(0)),
        ];
        let (command, expected) = &commands[index % commands.len()];
        store.execute(command, &mut reply);
        assert_eq!(Reply::decode(&reply).as_ref(), Ok(expected));
    }
    assert!(store.audit());
    cluster.run(Duration::from_millis(200));
    assert_eq!([0, 1, 2].map(|id| left(&cluster, id)), [0; 3]);
    let decided = cluster.status(leader).decided;
    cluster.run(Duration::from_secs(1));
    assert_eq!(cluster.status(leader).decided, decided, "there is nothing more to do");
}

/// I40.
#[test]
fn a_follower_names_its_leader() {
    let (mut cluster, leader) = three();
    cluster.request((leader + 1) % 3, Verb::Query, SessionId::NONE, 1, &encoded(Command::Count));
    cluster.settle();
    let response = cluster.responses.pop().expect("a response");
    let hint = Response::decode(&response).expect("it is valid").leader;
    assert_eq!(hint.map(|node| usize::from(node.0)), Some(leader));
}

/// I41.
#[test]
fn an_expired_key_leaves_every_replica_within_four_heartbeats() {
    let (mut cluster, leader) = three();
    cluster.request(leader, Verb::Once, SessionId::NONE, 1, &expiring(b"a", Expiry::After(10)));
    cluster.settle();
    assert!(cluster.nodes[leader].replica.machine().bytes() > 0);
    cluster.run(Duration::from_millis(210));
    assert!(cluster.nodes.iter().all(|node| node.replica.machine().bytes() == 0));
}
