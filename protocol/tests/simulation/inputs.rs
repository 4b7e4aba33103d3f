//! Values come in any order, and some clients outwait a node.

use crate::commands::command;
use crate::primary::{Bug, Database, Request, primary, returned};
use crate::{run, seeds_with, violation_of, violations, warnings};
use seedfast_protocol::prelude::*;
use seedfast_sim::PlanKey;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Copy, PartialEq)]
enum StoreQuirk {
    KeepsGreater,
    /// It stores the low 16 bits of a value.
    Narrow,
    /// It executes a write at once, and reports after three seconds that the write had no effect.
    GivesUpLate,
}

#[derive(Debug, Serialize, Deserialize)]
enum StoreResponse {
    Written,
    Refused,
    Value(Option<u64>),
}

struct QuirkyStore {
    quirk: StoreQuirk,
    registers: BTreeMap<u64, u64>,
    delayed: Option<ReplyTo>,
}

impl TypedProcess for QuirkyStore {
    type Message = ();

    fn start(&mut self, _: &Start, _: &mut Context<'_, Self>) {}

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}

    fn timer(&mut self, _: TimerId, cx: &mut Context<'_, Self>) {
        cx.respond(self.delayed.unwrap(), &StoreResponse::Refused);
    }
}

impl TypedService for QuirkyStore {
    type Request = Request;
    type Response = StoreResponse;

    fn request(&mut self, request: Request, reply: ReplyTo, cx: &mut Context<'_, Self>) {
        let Request::Put(key, value) = request else {
            let Request::Get(key) = request else { unreachable!("the workload has only registers") };
            return cx.respond(reply, &StoreResponse::Value(self.registers.get(&key).copied()));
        };
        let stored = self.registers.entry(key).or_default();
        *stored = match self.quirk {
            StoreQuirk::KeepsGreater => value.max(*stored),
            StoreQuirk::Narrow => value & 0xffff,
            StoreQuirk::GivesUpLate => value,
        };
        if self.quirk == StoreQuirk::GivesUpLate && self.delayed.is_none() {
            self.delayed = Some(reply);
            return cx.set_timer(TimerId(0), Duration::from_secs(3));
        }
        cx.respond(reply, &StoreResponse::Written);
    }
}

fn registers() -> ClientWorkload<Request, StoreResponse> {
    ClientWorkload::registers(Request::Put, Request::Get, |response| match *response {
        StoreResponse::Written => Returned::Done,
        StoreResponse::Refused => Returned::Failed,
        StoreResponse::Value(value) => Returned::Value(value),
    })
}

fn store(quirk: StoreQuirk, workload: ClientWorkload<Request, StoreResponse>) -> Protocol<QuirkyStore> {
    let node = move |_: &NodeConfig| QuirkyStore { quirk, registers: BTreeMap::new(), delayed: None };
    // The edit rules out restarts by the operator.
    Protocol::new("store", 1, node).clients(3, workload).faults(&[]).edit_schedule(|_, _| ())
}

#[test]
fn a_register_that_keeps_the_greater_value_fails_with_small_values() {
    let folder = tempfile::tempdir().unwrap();
    let protocol = store(StoreQuirk::KeepsGreater, registers());
    let report = command(protocol, "run --seeds 0..3 --out", folder.path().to_str().unwrap(), 1);
    assert!(report.contains("the written values come in no order"), "{report}");
    let (_, shrunk) = report.split_once("minimal reproduction").unwrap();
    let (shrunk, _) = shrunk.split_once("replay it").unwrap();
    let values = shrunk.split("Put(").skip(1).map(|rest| rest.split([' ', ')']).nth(1).unwrap());
    assert!(values.map(|value| value.parse::<u64>().unwrap()).max().unwrap() < 256, "{report}");
}

#[test]
fn values_are_wide_unless_the_workload_states_a_limit() {
    violation_of(&store(StoreQuirk::Narrow, registers()), "linearizable");
    assert_eq!(violations(&store(StoreQuirk::Narrow, registers().values_below(1 << 16)), 20).next(), None);

    let crowded = store(StoreQuirk::Narrow, registers().values_below(256));
    let refusal = crowded.scene(&crowded.plan(0), 0).err().unwrap();
    assert!(
        refusal.contains("`values_below(256)` leaves too few unique values: raise it to 1024"),
        "{refusal}"
    );
}

#[test]
fn only_patient_clients_see_a_node_give_up_after_their_timeout() {
    let workload = registers().timeout(Duration::from_secs(2));
    let protocol = store(StoreQuirk::GivesUpLate, workload).faults_for(Duration::from_secs(5));
    let failing: Vec<u64> = (0..200).filter(|seed| run(&protocol, *seed).broken.is_some()).collect();
    let patient: Vec<u64> = seeds_with(&protocol, PlanKey::PatientClients).collect();
    assert!(!failing.is_empty() && failing.iter().all(|seed| patient.contains(seed)), "{failing:?}");
}

/// The database, with its registers as independent objects.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct KeyedDatabase(Database);

impl ReferenceModel for KeyedDatabase {
    type Request = Request;
    type Response = <Database as ReferenceModel>::Response;

    fn apply(&mut self, request: &Request) -> Self::Response {
        self.0.apply(request)
    }

    fn key(request: &Request) -> u64 {
        let (Request::Put(key, _) | Request::Get(key)) = *request else {
            unreachable!("only registers have keys")
        };
        key
    }
}

#[test]
fn clients_that_never_meet_at_a_key_are_a_warning() {
    let with_keys = |clients, key: fn(u64, u64) -> u64| {
        let workload = ClientWorkload::modelled(KeyedDatabase::default(), move |draw| {
            let key = key(draw.client, draw.unique);
            if draw.random.below(2) == 0 { Request::Put(key, draw.unique) } else { Request::Get(key) }
        });
        warnings(&primary(Bug::None).clients(clients, workload), 3)
    };
    assert!(with_keys(3, |_, unique| unique % 3).is_empty());
    assert!(with_keys(1, |client, _| client).is_empty());
    assert_eq!(with_keys(3, |client, _| client), ["no-contention"]);
    assert_eq!(with_keys(1, |_, unique| unique), ["no-contention"]);
}

#[test]
fn amounts_stay_small() {
    let counter = ClientWorkload::counter(Request::Add, || Request::Get(0), returned);
    let small = |nodes: &[&crate::primary::Primary]| {
        nodes.iter().flat_map(|node| node.database.registers.values()).all(|sum| *sum < 100_000)
    };
    assert_eq!(violations(&primary(Bug::None).clients(2, counter).invariant("small", small), 5).next(), None);
}
