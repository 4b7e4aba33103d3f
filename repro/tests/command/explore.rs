//! `explore SCENARIO` as a campaign: its bundles, shards, saved state and refusals.

use crate::fakes::*;
use seedfast_scenarios::toy::{TOY, TOY_DOUBLE_VOTE};

/// With this seed, a node that has lost its vote draws the other one.
const BROKEN: &str = "explore toy-double-vote --seed 4 --until 10ms -k 2";
const SOUND: &str = "explore toy --seed 4 --until 10ms -k 2";

fn command(line: &str, more: &[&str]) -> Ran {
    let mut scenarios = all();
    scenarios.extend([&TOY as &dyn seedfast::prelude::Scenario, &TOY_DOUBLE_VOTE]);
    seedfast_over(&scenarios, &[&Vec::from_iter(line.split(' ')), more].concat())
}

#[test]
fn a_failure_has_the_fewest_deviations_and_an_ordinary_bundle() {
    let scratch = Scratch::new("explore");
    let (out, junit) = (scratch.file("out"), scratch.file("junit.xml"));
    let found = command(BROKEN, &["--json", "--out", &out, "--junit", &junit]).exits(1).json();
    let bundle = found["failed"][0]["bundle"].as_str().expect("it was saved");
    assert_eq!(
        seedfast::bundle::Bundle::read(bundle.as_ref()).expect("it opens").plan.schedule.faults.len(),
        2,
        "with the heal"
    );
    assert!(read_text(&junit).contains(&format!("replay {bundle}")));
    command("replay --check", &[bundle]).exits(1).prints("T1");
    command("replay", &[found["shrunk"][0]["bundle"].as_str().expect("it was shrunk")]).exits(1).prints("T1");
    command("merge", &[&out]).exits(1).prints(&format!("replay {bundle}"));
}

#[test]
fn shards_add_up_to_the_whole_whatever_the_jobs() {
    let scratch = Scratch::new("explore");
    let whole = command(SOUND, &["--json", "-j", "1"]).exits(0).json();
    assert_eq!(whole["exploration"]["exhausted_bound"], 2);
    for part in ["1", "2", "3"] {
        command("merge", &[&scratch.file("")]).exits(2);
        let ran =
            command(SOUND, &["-j", part, "--shard", &format!("{part}/3"), "--out", &scratch.file(part)]);
        assert!(!ran.exits(0).out.contains("every schedule"));
    }
    let merged = command("merge --json", &[&scratch.file("")]).exits(0).json();
    for field in ["exploration", "trace_hash_sum", "faults"] {
        assert_eq!(merged[field], whole[field]);
    }
    command(SOUND, &["--delay", "1ms", "--resume", "--out", &scratch.file("1")])
        .exits(2)
        .notes("--delay 0.001s");
    command("run toy --seeds 900..901 --out", &[&scratch.file("4")]).exits(0);
    command("merge", &[&scratch.file("")]).exits(2).notes("are not parts of one exploration");
}

#[test]
fn an_exploration_that_runs_out_of_time_is_no_pass_and_resumes() {
    let scratch = Scratch::new("explore");
    let explore = |more: &str| command(&format!("explore toy -k 0 {more} --out"), &[&scratch.file("")]);
    explore("--for 1ns").exits(2).prints("INCOMPLETE").notes("1 schedule for which --for left no time");
    command("merge", &[&scratch.file("")]).exits(2);
    explore("--resume").exits(0).prints("HELD  1 schedule");
    explore("--resume").exits(0).notes("continuing after 1 schedule");
}

#[test]
fn a_schedule_without_a_verdict_is_reported_with_its_bundle() {
    for (scenario, code, word) in [("own-randomness", 3, "NOT THE SAME"), ("refuses", 2, "REFUSED")] {
        let scratch = Scratch::new("explore");
        let ran = command("explore --seed 3 --out", &[&scratch.file(""), scenario]).exits(code);
        ran.prints(&format!("{word}  {scenario}, schedule 0")).prints("-schedule-0.repro");
    }
}

#[test]
fn bounds_that_cover_nothing_are_refused() {
    for (line, why) in [
        ("explore toy --until 1h", "its faults end at 0.15s"),
        ("explore toy --from 9ms --until 9ms", "choose a --from before --until"),
        ("explore toy --delay 1d", "choose a --delay"),
        ("explore toy --deviations loss,fire", "`fire` is not a kind of deviation"),
        ("explore toy --from 0s --until 1ns --deviations loss", "no place for a deviation"),
        ("explore toy --for 1ns", "before the schedules were counted"),
        ("explore plan-panics", "it panicked when it drew its plan"),
    ] {
        command(line, &[]).exits(2).notes(why);
    }
}

#[test]
fn a_stored_exploration_opens() {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/campaigns/explored");
    let merged = command("merge --json", &[directory]).exits(1).json();
    let bundle = merged["failed"][0]["bundle"].as_str().expect("it is stored too");
    command("replay --check", &[bundle]).exits(1).prints("T1");
}

#[test]
#[should_panic = "but the test expects 2"]
fn a_test_pins_the_number_of_its_schedules() {
    seedfast::check(TOY).explore(1).until(std::time::Duration::from_millis(10)).expect_schedules(2).run();
}

#[test]
fn the_shipped_replica_holds_under_each_single_deviation() {
    let scratch = Scratch::new("explore-steady");
    let found =
        crate::cluster_file::in_directory(&scratch, "explore steady -k 1 --rerun 0 --json").exits(0).json();
    assert!(found["exploration"]["levels"][1]["by_last_deviation"]["timer"].as_u64() > Some(0), "{found}");
}
