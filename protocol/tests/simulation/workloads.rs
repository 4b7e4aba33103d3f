//! Every workload holds for a correct protocol, and fails for one that loses its data.

use crate::primary::Request::{self, *};
use crate::primary::{Bug, Database, Response, primary, returned, with_registers};
use crate::{run, seeds_with, violation_of, violations};
use seedfast_protocol::prelude::*;
use seedfast_sim::PlanKey;
use seedfast_sim::evidence::Evidence;

const SEEDS: u64 = 12;

#[track_caller]
fn check(invariant: &str, workload: fn() -> ClientWorkload<Request, Response>) {
    let correct = primary(Bug::None).clients(3, workload().operations(200));
    let mut evidence = Evidence::default();
    for seed in 0..SEEDS {
        let outcome = run(&correct, seed);
        assert_eq!(outcome.broken, None, "{invariant}, seed {seed}");
        evidence.merge(&outcome.evidence);
    }
    assert_eq!(evidence.warnings().next(), None);
    let counts = evidence.of(invariant).counts();
    assert!(counts["ok"] > 20 * SEEDS && counts["info"] > 0, "{counts:?}");
    let steady = correct.tolerates(NodeLimit::Minority, &[]);
    let mut outcome = run(&steady, seeds_with(&steady, PlanKey::EndsSteady).next().unwrap());
    assert_eq!((outcome.broken, outcome.evidence.of("steady service").counts()["requests"]), (None, 40));
    violation_of(&primary(Bug::Amnesia).clients(3, workload().operations(60)), invariant);
}

fn transaction(steps: Vec<TxnStep>) -> Request {
    Txn(steps.iter().map(|step| (step.key, step.write)).collect())
}

#[test]
fn registers() {
    check("linearizable", || ClientWorkload::registers(Put, Get, returned));
    check("linearizable", || ClientWorkload::cas_registers(Put, Get, Cas, returned));
}

#[test]
fn transactions() {
    check("serializable", || ClientWorkload::list_append(transaction, returned));
    check("strict-serializable", || {
        let last_values = |response: &Response| match response {
            Response::Lists(lists) => {
                Returned::Reads(lists.iter().map(|list| list.last().copied()).collect())
            }
            _ => Returned::Failed,
        };
        ClientWorkload::rw_registers(transaction, last_values)
            .consistency(ConsistencyModel::StrictSerializable)
    });
}

#[test]
fn collections() {
    check("set-full", || ClientWorkload::set(Push, || List, returned));
    check("queue", || ClientWorkload::queue(Push, || Pop, returned));
    check("stream", || ClientWorkload::stream(Push, Poll, returned));
}

#[test]
fn numbers() {
    check("counter", || ClientWorkload::counter(Add, || Get(0), returned));
    check("unique-ids", || ClientWorkload::unique_ids(|| Add(1), returned));
    check("fenced-lock", || {
        let is_current = |token| Cas(0, token, token);
        ClientWorkload::fenced_lock(|| Add(1), is_current, is_current, returned)
    });
    check("bank", || {
        ClientWorkload::bank(
            Open,
            Transfer,
            || List,
            |response| match response {
                Response::List(balances) => {
                    Returned::Balances(balances.iter().map(|sum| *sum as i64).collect())
                }
                other => returned(other),
            },
        )
    });
}

#[test]
fn a_model_of_registers() {
    check("linearizable", || {
        ClientWorkload::modelled(Database::default(), |draw| match (draw.previous, draw.random.below(3)) {
            (Some(Response::Value(Some(old))), key) => Cas(key, *old, draw.unique),
            (_, key) if draw.random.below(2) == 0 => Put(key, draw.unique),
            (_, key) => Get(key),
        })
    });
}

/// A queue reveals the order of its writes only much later, which is the hard case for the search.
#[test]
fn a_model_of_a_queue() {
    check("linearizable", || {
        ClientWorkload::modelled(Database::default(), |draw| {
            if draw.random.below(2) == 0 { Push(draw.unique) } else { Pop }
        })
    });
}

#[test]
fn all_attempts_of_a_request_have_one_id() {
    let counter = || ClientWorkload::counter(Add, || Get(0), returned);
    let once = counter().with_ids(|id, request| Once(id.client, id.sequence, request.into()));
    assert_eq!(violations(&primary(Bug::None).clients(3, once), SEEDS).next(), None);
    let confused = counter().with_ids(|id, request| Once(0, id.sequence, request.into()));
    violation_of(&primary(Bug::None).clients(3, confused), "counter");
}

#[test]
fn a_stale_read_is_named_with_its_client_its_server_and_the_missed_write() {
    let what = violation_of(&with_registers(Bug::StaleRead).faults(&[]), "linearizable");
    let (read, write) = what.split_once(" began after ").unwrap();
    assert!(read.contains(") -> Value(None) (c") && read.contains(" at n1, "), "{what}");
    assert!(
        write.starts_with("Put(") && write.contains(") -> Done (c") && write.contains(" at n0, "),
        "{what}"
    );
}

#[test]
fn a_stall_fails_every_kind_of_workload() {
    let what = violation_of(&with_registers(Bug::Stall), "progress");
    assert!(what.starts_with("the cluster of 2 nodes stalled for 10s") && what.contains("Put("), "{what}");
    violation_of(&primary(Bug::Stall).clients(1, ClientWorkload::unchecked(|_| Pop)), "progress");
}

#[test]
fn mistakes_in_the_types_and_the_settings_are_explained() {
    assert!(violation_of(&with_registers(Bug::WrongType), "response").contains("use `cx.respond`"));
    let no_values = || ClientWorkload::registers(Put, Get, |_| Returned::Done);
    assert!(
        violation_of(&primary(Bug::None).clients(1, no_values()), "response").contains("is mapped to Done")
    );

    let refusal = |scenario: &dyn Scenario| scenario.scene(&scenario.plan(0), 0).err().unwrap();
    assert!(
        refusal(&primary(Bug::None).clients(1, no_values().operations(0))).contains("`operations` needs")
    );
    assert!(refusal(&primary(Bug::None).device_size(100)).contains("check `device_size`"));
}
