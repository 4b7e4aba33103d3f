//! `SCAN`, `KEYS` and `FLUSHALL` on a node with several groups.

use crate::harness::{Bench, ME, service_of};
use seedfast_core::client::{Status, Verb};
use seedfast_core::{GroupId, NodeId};
use seedfast_kv::Store;
use seedfast_kv::resp::answer::{RespValue, take};
use seedfast_kv::resp::slot_of;
use seedfast_kv::server::Limits;
use std::cell::RefCell;
use std::rc::Rc;

const OTHER: NodeId = NodeId(2);
const KEYS: usize = 300;

/// A connection to a node, and a store and a leader for each group.
struct Node {
    bench: Bench,
    stores: Vec<Rc<RefCell<Store>>>,
    leaders: Vec<NodeId>,
}

impl Node {
    /// Fills all groups, and then gives them these leaders.
    fn new(leaders: &[NodeId]) -> Self {
        let bench = Bench::with(service_of(Limits::DEFAULT, leaders.len()), Rc::default(), 2);
        let stores = leaders.iter().map(|_| Rc::default()).collect();
        let mut node = Node { bench, stores, leaders: vec![ME; leaders.len()] };
        (0..KEYS).for_each(|key| _ = node.ask(&format!("SET {key} v")));
        node.leaders = leaders.to_vec();
        (0..)
            .zip(leaders)
            .for_each(|(group, leader)| node.bench.service.set_leader(GroupId(group), Some(*leader)));
        node
    }

    /// Sends the lines at once. Of the requests that are in progress together, the last gets its response first.
    fn pipeline(&mut self, lines: &[&str]) -> Vec<RespValue> {
        let bench = &mut self.bench;
        bench.send(lines);
        bench.turn();
        while !bench.asked.is_empty() {
            let mut responses = Vec::new();
            while let Some(mut asked) = bench.asked.pop_front() {
                let (group, is_anywhere) = (asked.group.0 as usize, asked.verb == Verb::QueryAnywhere);
                let is_served = is_anywhere || self.leaders[group] == ME;
                bench.store = self.stores[group].clone();
                bench.fate =
                    (if is_served { Status::Done } else { Status::NotLeader }, Some(self.leaders[group]));
                asked.verb = if is_anywhere { Verb::Query } else { asked.verb };
                let staleness = if is_anywhere { vec![0; 8] } else { Vec::new() };
                responses.push(([staleness, bench.carry_out(&asked)].concat(), bench.fate, asked));
            }
            for (payload, fate, asked) in responses.into_iter().rev() {
                bench.fate = fate;
                bench.answer(&asked, &payload);
                bench.turn();
            }
        }
        let mut sent = std::mem::take(&mut bench.wire.0.borrow_mut().sent);
        let replies: Vec<_> = std::iter::from_fn(|| take(&mut sent).expect("replies")).collect();
        assert_eq!(replies.len(), lines.len(), "{lines:?}: {replies:?}");
        replies
    }

    fn ask(&mut self, line: &str) -> RespValue {
        self.pipeline(&[line]).remove(0)
    }

    /// Continues an iteration to its end. Returns the cursor of a call that is refused, and the error.
    fn scan(&mut self, mut cursor: u64, keys: &mut Vec<usize>) -> Result<(), (u64, String)> {
        loop {
            match self.ask(&format!("SCAN {cursor} COUNT 7")) {
                RespValue::Row(page) => {
                    cursor = number(&page[0]) as u64;
                    keys.extend(sorted(&page[1]));
                }
                other => return Err((cursor, error(&other))),
            }
            assert!(cursor < 1 << 53);
            if cursor == 0 {
                keys.sort_unstable();
                return Ok(());
            }
        }
    }

    /// Returns the keys of the groups that are `wanted`.
    fn keys_of(&self, wanted: impl Fn(usize) -> bool) -> Vec<usize> {
        let map = self.bench.service.settings().groups;
        (0..KEYS).filter(|key| wanted(map.index(map.group_of(slot_of(key.to_string().as_bytes()))))).collect()
    }

    fn emptied(&self) -> Vec<bool> {
        self.stores.iter().map(|store| store.borrow().is_empty()).collect()
    }
}

fn number(value: &RespValue) -> usize {
    let RespValue::Bytes(digits) = value else { panic!("{value:?}") };
    digits.escape_ascii().to_string().parse().expect("a number")
}

fn sorted(keys: &RespValue) -> Vec<usize> {
    let RespValue::Row(keys) = keys else { panic!("{keys:?}") };
    let mut keys: Vec<_> = keys.iter().map(number).collect();
    keys.sort_unstable();
    keys
}

fn error(reply: &RespValue) -> String {
    let RespValue::Error(text) = reply else { panic!("{reply:?}") };
    text.clone()
}

#[test]
fn the_commands_cover_the_groups_that_the_node_leads() {
    for leaders in [&[ME][..], &[ME, OTHER, ME], &[OTHER, ME], &[ME; 32], &[OTHER, ME].repeat(16)] {
        let (mut node, mut scanned) = (Node::new(leaders), Vec::new());
        let own = node.keys_of(|group| leaders[group] == ME);
        assert_eq!(node.scan(0, &mut scanned), Ok(()));
        assert_eq!(scanned, own);
        let replies = node.pipeline(&["KEYS *", "PING", "FLUSHALL", "KEYS *", "SCAN x"]);
        assert_eq!((sorted(&replies[0]), sorted(&replies[3])), (own, Vec::new()));
        assert_eq!(replies[1..3], ["PONG", "OK"].map(|line| RespValue::Line(line.into())));
        assert_eq!(error(&replies[4]), "ERR invalid cursor");
        assert_eq!(node.emptied(), leaders.iter().map(|leader| *leader == ME).collect::<Vec<_>>());
    }
}

#[test]
fn a_group_that_moves_during_an_iteration_is_redirected_and_not_skipped() {
    let (mut node, mut scanned) = (Node::new(&[ME, OTHER, ME]), Vec::new());
    node.leaders[2] = OTHER;
    let (cursor, moved) = node.scan(0, &mut scanned).expect_err("the last group has moved");
    assert_eq!(moved, "MOVED 10923 10.0.0.2:7002");
    assert_eq!(node.scan(cursor, &mut scanned), Err((cursor, moved)), "also once the node has noticed");
    assert_eq!(Node::new(&[OTHER, ME, ME]).scan(cursor, &mut scanned), Ok(()));
    assert_eq!(scanned, node.keys_of(|group| group != 1));
}

#[test]
fn a_node_that_leads_nothing_redirects_or_serves_all_groups_as_a_follower() {
    let (mut node, mut scanned) = (Node::new(&[OTHER; 3]), Vec::new());
    for line in ["SCAN 0", "KEYS *", "FLUSHDB"] {
        assert_eq!(error(&node.ask(line)), "MOVED 0 10.0.0.2:7002");
    }
    node.ask("READONLY");
    assert_eq!(node.scan(0, &mut scanned), Ok(()));
    assert_eq!([scanned, sorted(&node.ask("KEYS *"))], [node.keys_of(|_| true), node.keys_of(|_| true)]);
}

#[test]
fn a_flush_of_only_some_groups_does_not_claim_that_nothing_was_executed() {
    let mut node = Node::new(&[ME, ME, OTHER]);
    node.leaders[1] = OTHER;
    assert!(error(&node.ask("FLUSHALL")).starts_with("UNKNOWN outcome: some groups"));
    assert_eq!(node.emptied(), [true, false, false]);
}

#[test]
fn the_number_of_keys_is_withheld_while_a_group_that_the_node_leads_is_in_a_dispute() {
    let mut node = Node::new(&[ME, ME, OTHER]);
    node.bench.service.set_keys(GroupId(0), 5);
    node.bench.service.set_withholds_data(GroupId(2), true);
    assert_eq!(node.ask("DBSIZE"), RespValue::Integer(5));
    node.bench.service.set_withholds_data(GroupId(1), true);
    assert!(error(&node.ask("DBSIZE")).starts_with("BUSY the replicas have different states"));
}

#[test]
fn a_transaction_takes_the_commands_that_stay_in_its_group() {
    // The slots of `b` and `c` are in the first and the second group.
    let mut node = Node::new(&[OTHER, ME, OTHER]);
    let replies = node.pipeline(&["MULTI", "SET c v", "FLUSHALL", "KEYS *", "SCAN 0", "EXEC"]);
    assert!(matches!(&replies[5], RespValue::Row(parts) if parts.len() == 4 && sorted(&parts[2]).is_empty()));
    assert_eq!(node.emptied(), [false, true, false]);
    let mut node = Node::new(&[ME, ME, OTHER]);
    for lines in [["SET c v", "SCAN 0"], ["SCAN 0", "SET c v"], ["SET b v", "FLUSHALL"], ["PING", "KEYS *"]] {
        let replies = node.pipeline(&["MULTI", lines[0], lines[1], "EXEC"]);
        assert!(error(&replies[2]).starts_with("CROSSSLOT") && error(&replies[3]).starts_with("EXECABORT"));
    }
}

#[test]
fn keys_above_the_limit_of_one_group_advises_scan() {
    let mut node = Node::new(&[ME, ME]);
    node.stores[1] =
        Rc::new(Store::with_limits(seedfast_kv::Limits { reply: 5, ..Default::default() }).into());
    node.ask("SET a v");
    assert!(error(&node.ask("KEYS *")).ends_with("use SCAN"));
}
