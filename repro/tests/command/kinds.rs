//! Tests that campaigns and the shrinker do not confuse two bugs that break the same invariant.

use crate::fakes::{Scratch, read_text, seedfast_over};
use seedfast_core::{Input, NodeId, Now, Outbox, Process};
use seedfast_sim::{KnownFailures, Plan, Scenario, Scene, Schedule};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicU64, Ordering};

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
        Plan { workload: workload.map(|(name, value)| (name.into(), value)).into(), schedule }
    }

    fn pinned(&self) -> Vec<&'static str> {
        vec!["pinned"]
    }

    fn scene(&self, plan: &Plan, _: u64) -> Result<Box<dyn Scene>, String> {
        Ok(Box::new(Panicking { variant: plan.workload[&"variant".into()] }))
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
    assert_eq!(signatures[0]["kind"], "panic: slot # is missing at repro/tests/command/kinds.rs");
}

#[test]
fn shrinking_keeps_the_message_and_the_pinned_numbers() {
    let scratch = Scratch::new("kinds-shrink");
    let shrunk = object(&["shrink", "two", "4", "--out", &scratch.file("small.repro")]);
    assert_eq!(shrunk["settings"], json!(["workload: pinned 7", "workload: variant 1"]));
}

#[test]
fn no_command_overwrites_the_bundle_of_another_failure() {
    let scratch = Scratch::new("kinds-replaced");
    let (first, second) = (scratch.file("first.repro"), scratch.file("second.repro"));
    object(&["shrink", "two", "0", "--out", &first]);
    object(&["shrink", "two", "4", "--out", &second]);
    let other = read_text(&second);
    let kept = || {
        let files = std::fs::read_dir(scratch.file("replaced")).into_iter().flatten();
        files.map(|file| read_text(file.unwrap().path())).collect::<Vec<_>>()
    };

    object(&["shrink", "two", "0", "--out", &scratch.put("no-bundle.tmp", "notes")]);
    object(&["shrink", "two", "0", "--out", &scratch.put("empty.repro", "")]);
    assert!(kept().is_empty());
    object(&["shrink", "two", "0", "--out", &second]);
    assert_eq!(kept(), [&*other]);
    let unfixed = scratch.put("two-0-unfixed.repro", &other);
    object(&["fixed", &first, "--out", scratch.path()]);
    assert_ne!(read_text(unfixed), other);
    assert_eq!(kept(), [&*other, &*other]);
}

/// Has another kind in each seed, of which the first 150 are known. From seed 1,000 on, no two runs are the same.
struct ManyKinds;

struct NamedFailure(String);

impl Process for NamedFailure {
    fn turn(&mut self, _: Now, _: Input, _: &mut Outbox) {
        panic!("{}", self.0);
    }
}

impl Scene for NamedFailure {
    fn process(&mut self, _: NodeId) -> Box<dyn Process> {
        Box::new(NamedFailure(self.0.clone()))
    }
}

impl Scenario for ManyKinds {
    fn name(&self) -> &'static str {
        "many"
    }

    fn about(&self) -> &'static str {
        "a panic for each seed"
    }

    fn plan(&self, _: u64) -> Plan {
        TwoPanics.plan(0)
    }

    fn known_failures(&self) -> KnownFailures {
        KnownFailures::default().known("later", "familiar")
    }

    fn scene(&self, _: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        static RUNS: AtomicU64 = AtomicU64::new(0);
        let word = String::from_iter(seed.to_string().bytes().map(|digit| char::from(digit - b'0' + b'k')));
        Ok(Box::new(NamedFailure(match seed {
            ..150 => format!("familiar {word}"),
            150..1000 => format!("novel {word}"),
            _ => format!("familiar {}", RUNS.fetch_add(1, Ordering::Relaxed)),
        })))
    }
}

#[test]
fn known_kinds_hide_neither_new_ones_nor_a_mismatch() {
    let scratch = Scratch::new("kinds-many");
    let run = |seeds| {
        seedfast_over(
            &[&ManyKinds],
            &["run", "--seeds", seeds, "--no-shrink", "--json", "--out", scratch.path()],
        )
    };
    let found = run("49..200").exits(1).json();
    assert_eq!([&found["known_failures"], &found["unlisted"], &found["new_failures"]], [101, 1, 1]);
    assert_eq!(found["signatures"].as_array().map(Vec::len), Some(101));
    run("1000..1001").exits(3);
    let explored = seedfast_over(&[&ManyKinds], &["explore", "many", "-k", "0", "--out", scratch.path()]);
    explored.exits(1).prints("DOUBTFUL  1 schedule, no new failure (1 known); 1 warning: known failures");
}
