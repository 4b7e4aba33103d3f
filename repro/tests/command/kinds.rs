//! Tests that campaigns and the shrinker do not confuse two bugs that break the same invariant.

use crate::fakes::{Scratch, seedfast_over};
use seedfast_core::{Input, NodeId, Now, Outbox, Process};
use seedfast_sim::{Plan, Scenario, Scene, Schedule};
use serde_json::{Value, json};

/// Panics at one place in every run: with one message if `variant` is 0, with another one otherwise. From 2 on,
/// the message is so long that reports abbreviate it.
#[derive(Clone, Copy)]
struct Panicking {
    variant: u64,
}

impl Process for Panicking {
    fn turn(&mut self, _: Now, _: Input, _: &mut Outbox) {
        let numbers = "1, ".repeat(self.variant as usize * 400);
        panic!("{} {numbers}{} is missing", if self.variant == 0 { "term" } else { "slot" }, self.variant);
    }
}

impl Scene for Panicking {
    fn process(&mut self, _: NodeId) -> Box<dyn Process> {
        Box::new(*self)
    }
}

struct TwoPanics;

impl Scenario for TwoPanics {
    fn name(&self) -> &'static str {
        "two"
    }

    fn about(&self) -> &'static str {
        "two panics at one place"
    }

    fn plan(&self, seed: u64) -> Plan {
        let workload = [("variant", seed), ("free", 7), ("pinned", 7)];
        let schedule = Schedule { nodes: 1, end: 1, ..Schedule::default() };
        Plan { workload: workload.map(|(name, value)| (name.to_owned(), value)).into(), schedule }
    }

    fn pinned(&self) -> Vec<&'static str> {
        vec!["pinned"]
    }

    fn scene(&self, plan: &Plan, _: u64) -> Result<Box<dyn Scene>, String> {
        Ok(Box::new(Panicking { variant: plan.workload["variant"] }))
    }
}

fn object(arguments: &[&str]) -> Value {
    seedfast_over(&[&TwoPanics], &[arguments, &["--json"]].concat()).json()
}

#[test]
fn a_campaign_counts_panics_by_their_words() {
    let scratch = Scratch::new("kinds-run");
    let found = object(&["run", "two", "--seeds", "0..5", "--keep-going", "--out", scratch.path()]);
    let signatures = found["signatures"].as_array().expect("a list");
    let seeds: Vec<_> = signatures.iter().map(|signature| &signature["seeds"]).collect();
    assert_eq!(seeds, [4, 1]);
    assert!(signatures[0]["kind"].as_str().is_some_and(|kind| kind.ends_with("(slot # is missing)")));
}

#[test]
fn shrinking_keeps_the_message_and_the_pinned_numbers() {
    let scratch = Scratch::new("kinds-shrink");
    let shrunk = object(&["shrink", "two", "4", "--out", &scratch.file("small.repro")]);
    assert_eq!(shrunk["settings"], json!(["workload: pinned 7", "workload: variant 1"]));
}
