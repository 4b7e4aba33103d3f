//! The curve of behaviours, and `--until-flat`.

use crate::fakes::{Ran, Scratch, read_text, seedfast_over};
use seedfast_core::{Buffer, GroupId, Input, Kind, NodeId, Now, Outbox, PeerSet, Process};
use seedfast_sim::{Plan, Scenario, Scene, Schedule};
use serde_json::{Value, json};

/// The seed after the one at which the curve is flat.
const FAILING_SEED: u64 = 1_042;

/// Its nodes send one message, whose kind is new in the seeds 0, 7 and 41.
struct Steps;

#[derive(Clone)]
struct Greeter {
    seed: u64,
}

impl Scenario for Steps {
    fn name(&self) -> &'static str {
        "steps"
    }

    fn about(&self) -> &'static str {
        "each node sends one message"
    }

    fn plan(&self, _seed: u64) -> Plan {
        Plan { schedule: Schedule { nodes: 2, end: 1_000_000_000, ..Schedule::default() }, ..Plan::default() }
    }

    fn scene(&self, _plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        Ok(Box::new(Greeter { seed }))
    }
}

impl Scene for Greeter {
    fn process(&mut self, _node: NodeId) -> Box<dyn Process> {
        Box::new(self.clone())
    }
}

impl Process for Greeter {
    fn turn(&mut self, _now: Now, input: Input, out: &mut Outbox) {
        assert_ne!(self.seed, FAILING_SEED);
        if let Input::Start(start) = input {
            let kind = Kind(u8::from(self.seed >= 7) + u8::from(self.seed >= 41));
            out.send(PeerSet::first(2).without(start.node), kind, GroupId(0), Buffer::copy_from(b"hello"));
        }
    }
}

fn run(flags: &str, out: &str) -> Ran {
    let words: Vec<_> = ["run", "--no-shrink", "--out", out].into_iter().chain(flags.split(' ')).collect();
    seedfast_over(&[&Steps], &words)
}

fn merged(directory: &str) -> Value {
    seedfast_over(&[&Steps], &["merge", "--json", directory]).json()["behaviours"].take()
}

#[test]
fn the_summary_and_the_page_name_the_last_new_behaviour() {
    let scratch = Scratch::new("behaviours");
    let sentence = "6 distinct, the last new one in seed 41; still rising, by 2 in the last 25 seeds";
    run("--seeds 0..50", scratch.path()).prints(&format!("  behaviours   {sentence}\n"));
    seedfast_over(&[&Steps], &["merge", scratch.path(), "--html", &scratch.file("page.html")]).exits(0);
    let page = read_text(scratch.file("page.html"));
    assert!(page.contains(sentence) && page.contains("class=\"curve\""));
    run("--seeds 0..100 --until-flat", scratch.path())
        .prints("none in the 58 seeds since")
        .prints("HELD  100 seeds");
}

#[test]
fn shards_add_up_to_the_curve_of_the_whole() {
    let scratch = Scratch::new("behaviours-shards");
    for shard in 1..=3 {
        run(&format!("--seeds 5..50 --shard {shard}/3"), &scratch.file(&format!("parts/{shard}"))).exits(0);
    }
    let whole = run("--seeds 5..50 --json", &scratch.file("whole")).json()["behaviours"].take();
    assert_eq!([&whole["curve"][1], &whole["curve"][2]], [&json!([2, 2]), &json!([3, 4])]);
    assert_eq!(whole["seeds_since_new"], 8);
    assert_eq!(merged(&scratch.file("parts")), whole);
}

#[test]
fn a_flat_curve_ends_the_campaign_at_one_seed_from_which_it_can_continue() {
    let scratch = Scratch::new("behaviours-flat");
    for flags in ["--jobs 1", "--jobs 4", "--resume"] {
        let ran = run(&format!("--seeds 0..3000 --until-flat {flags}"), scratch.path()).exits(0);
        ran.prints("flat for 1,000 seeds").prints("HELD  1,042 seeds");
        assert!(scratch.names().iter().all(|name| !name.ends_with(".repro")), "{ran:?}");
    }
    run("--seeds 0..3000 --resume", scratch.path()).exits(1).prints("BROKEN  1 of 1,043 seeds");
}

#[test]
fn format_6_has_a_curve_and_older_formats_have_none() {
    let campaigns = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/campaigns");
    assert_eq!(merged(&format!("{campaigns}/edcd701")), Value::Null);
    let stored = merged(&format!("{campaigns}/behaviours"));
    assert_eq!([&stored["distinct"], &stored["last_new_seed"]], [133, 2]);
}
