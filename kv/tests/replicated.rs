//! Transactions through the replicas' log: across leader changes, sent twice, and of the maximum size.

mod common;

use common::{Op, When};
use seedfast_core::client::{Response, Status, Verb};
use seedfast_core::journal::Options;
use seedfast_core::{Input, NodeId, SessionId};
use seedfast_kv::{Reply, Store, server};
use seedfast_testkit::cluster::TestCluster;

const LOG: Options = Options { copy: 512, area: 1 << 20, segment: 512 << 10, segments: 4 };

fn three() -> TestCluster<Store> {
    TestCluster::of(3, &LOG, |_| {})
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
    let mut cluster = three();
    let first = cluster.elect();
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
    let mut cluster = three();
    let leader = cluster.elect();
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
    let mut cluster = three();
    let leader = cluster.elect();
    let of = |length: usize| {
        let value = vec![b'v'; length];
        Op::Transaction(vec![], vec![Op::Set(b"a".to_vec(), value, When::Always, false)]).encoded()
    };
    let beside = of(0).len();
    let largest = of(server::Limits::DEFAULT.transaction - beside);
    assert_eq!(largest.len(), server::Limits::DEFAULT.transaction);
    ask(&mut cluster, leader, ONCE, &largest, replies(Reply::Several(vec![Reply::Ok])));
    ask(&mut cluster, leader, ONCE, &of(256 << 10), |response| {
        assert_eq!(response.status, Status::Malformed)
    });
}
