//! A seed whose plan its scenario refuses is reported and counted, and the other seeds are run.

use super::{cases, expected};
use crate::fakes::{self, Ran, Scratch, read_text, saved_campaign, seedfast_over};
use seedfast_campaign::campaign::{Campaign, CampaignError};
use seedfast_campaign::seeds::{SeedRange, Shard};
use seedfast_sim::{Plan, Scenario, Scene};
use serde_json::json;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The scenario of `fakes` with this name, but of each ten seeds one has no plan, one is refused and one has no scene.
struct Picky(&'static str);

impl Picky {
    fn inner(&self) -> &'static dyn Scenario {
        fakes::all().into_iter().find(|scenario| scenario.name() == self.0).expect("it exists")
    }
}

impl Scenario for Picky {
    fn name(&self) -> &'static str {
        self.0
    }

    fn about(&self) -> &'static str {
        "refuses some seeds"
    }

    fn plan(&self, seed: u64) -> Plan {
        assert!(seed % 10 != 1, "no plan");
        self.inner().plan(seed)
    }

    fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        assert!(seed % 10 != 5, "no scene");
        if seed % 10 == 2 { Err("too odd".to_owned()) } else { self.inner().scene(plan, seed) }
    }
}

fn seedfast(arguments: &[&str]) -> Ran {
    seedfast_over(&[&Picky("pings"), &Picky("broken")], arguments)
}

#[test]
fn refused_seeds_are_counted_in_every_report() {
    let scratch = Scratch::new("refusals");
    let junit = scratch.file("junit.xml");
    let flags = ["run", "pings", "--seeds", "0..100", "--junit", &junit, "--annotate"];
    let ran = seedfast(&flags).exits(2);
    ran.prints("REFUSED  pings, seeds 1, 2, 5 and 27 more\n").prints("for seed 1: no plan");
    ran.prints("seed 2: too odd").prints("for seed 5: no scene").prints(" replay pings 1\n");
    ran.prints("REFUSED  30 of 100 seeds could not be run, in pings; no invariant broken in the others\n");
    ran.prints("\n::error title=pings%3A 30 seeds could not be run::");
    assert!(!ran.out.contains("HELD"), "{}", ran.out);
    let outcomes = [("pings", "holds", "error"), ("pings", "repeats", "passed")];
    assert_eq!(cases(&read_text(&junit)), expected(&outcomes));

    let found = seedfast(&[&flags[..], &["--json"]].concat()).exits(2).json();
    assert_eq!(json!([found["exit_code"], found["seeds"], found["refused"]]), json!([2, 70, 30]));
    assert_eq!(found["refusals"][0]["examples"][2]["seed"], 5);
    seedfast(&["replay", "pings", "0", "--check"]).exits(0);
}

#[test]
fn a_violation_outranks_a_refusal() {
    let scratch = Scratch::new("refusals-broken");
    let ran = seedfast(&["run", "broken", "--seeds", "0..100", "--no-shrink", "--out", scratch.path()]);
    ran.exits(1).prints("BROKEN  1 of 2 seeds: F1 in broken; 2 other seeds refused in broken\n");
}

#[test]
fn the_report_does_not_grow_with_the_number_of_refused_seeds() {
    let ran = fakes::seedfast(&["run", "refuses", "--seeds", "0..50000"]).exits(2);
    ran.prints("REFUSED  50,000 of 50,000 seeds could not be run, in refuses\n");
    assert!(ran.out.lines().count() < 30, "{}", ran.out);
}

#[test]
fn shards_and_resumed_campaigns_count_the_same_refusals() {
    let scratch = Scratch::new("refusals-parts");
    let run = |directory: &str, more: &[&str]| {
        let flags = ["run", "pings", "--seeds", "0..100", "--resume", "--out", &scratch.file(directory)];
        seedfast(&[&flags[..], more].concat())
    };
    let whole = run("whole", &["--json"]).exits(2).json();
    for shard in ["1/3", "2/3", "3/3"] {
        run(&format!("parts/{}", &shard[..1]), &["--shard", shard]).exits(2);
    }
    let merged = seedfast(&["merge", &scratch.file("parts"), "--partial", "--json"]).exits(2).json();
    assert_eq!((&merged["refusals"], &merged["seeds"]), (&whole["refusals"], &whole["seeds"]));

    // The state after 40 seeds is that of a campaign of 40 seeds.
    seedfast(&["run", "pings", "--seeds", "0..40", "--out", &scratch.file("pieces")]).exits(2);
    let begun = read_text(scratch.file("pieces/campaign.json")).replace("\"end\":40,", "\"end\":100,");
    scratch.put("pieces/campaign.json", begun);
    run("pieces", &[]).exits(2).notes("continuing after 40 seeds");
    assert_eq!(saved_campaign(&scratch.file("pieces")), saved_campaign(&scratch.file("whole")));
}

#[test]
fn a_seed_that_is_refused_in_its_second_run_counts_once() {
    struct OnlyOnce(AtomicBool);
    impl Scenario for OnlyOnce {
        fn name(&self) -> &'static str {
            "only-once"
        }
        fn about(&self) -> &'static str {
            "draws the plan of seed 0 only once"
        }
        fn plan(&self, seed: u64) -> Plan {
            assert!(seed != 0 || !self.0.swap(true, Ordering::Relaxed), "not again");
            fakes::all()[0].plan(seed)
        }
        fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
            fakes::all()[0].scene(plan, seed)
        }
    }
    static ONLY_ONCE: OnlyOnce = OnlyOnce(AtomicBool::new(false));
    let ran = seedfast_over(&[&ONLY_ONCE], &["run", "--seeds", "0..50", "--jobs", "2"]);
    ran.exits(2).prints("REFUSED  1 of 50 seeds");
}

#[test]
#[should_panic(expected = "REFUSED  6 of 20 seeds could not be run")]
fn a_test_runs_the_other_seeds_and_fails() {
    seedfast::check(Picky("pings")).seeds(20).run();
}

#[test]
fn the_library_returns_a_refusal_as_an_error() {
    let campaign = Campaign {
        scenarios: vec![&Picky("pings")],
        span: SeedRange { first: 2, end: u64::MAX, shard: Shard::WHOLE },
        jobs: 2,
        limit: None,
        rerun_percent: 0,
        keep_going: true,
        watchdog: Duration::from_secs(60),
    };
    let Err(CampaignError::UserError(problem)) = campaign.run(&mut |_| {}) else { panic!("it was refused") };
    assert_eq!(problem.to_string(), "scenario `pings` cannot run the plan of seed 2: too odd");
}

#[test]
fn the_saved_campaigns_of_every_release_and_format_are_merged() {
    let merge =
        |name| fakes::seedfast(&["merge", &format!("{}/tests/campaigns/{name}", env!("CARGO_MANIFEST_DIR"))]);
    for name in ["edcd701", "edcd701-guided", "29cd609"] {
        merge(name).exits(1).prints("BROKEN  1 of 27 seeds: T1 in toy-double-vote\n");
    }
    merge("format-2").exits(2).prints("REFUSED  4 of 8 seeds could not be run, in picky;");
}
