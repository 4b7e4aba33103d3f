//! Tests the variables, the files and the regressions of a test.

use super::*;
use crate::run::execute::execute;
use crate::run::trial::Trial;
use crate::run::variation::redrawn;
use seedfast_scenarios::toy::{TOY, TOY_DOUBLE_VOTE};
use seedfast_sim::World;
use seedfast_sim::trace::NoTrace;

fn asked(name: &'static str, value: &'static str) -> Result<EnvironmentSelection, UserError> {
    EnvironmentSelection::read(|asked| (asked == name).then(|| value.to_owned()))
}

#[test]
fn the_environment_selects_a_seed_a_bundle_or_a_number_of_seeds() {
    assert_eq!(EnvironmentSelection::read(|_| None), Ok(EnvironmentSelection::Nothing));
    assert_eq!(asked("SEEDFAST_SEED", "26"), Ok(EnvironmentSelection::Seed(26)));
    assert_eq!(asked("SEEDFAST_SEED", "a.repro"), Ok(EnvironmentSelection::Bundle("a.repro".into())));
    assert_eq!(asked("SEEDFAST_SEEDS", "7..9"), Ok(EnvironmentSelection::Seeds(Seeds::Range(7, 9))));
    assert_eq!(asked("SEEDFAST_SEEDS", "20_000"), Ok(EnvironmentSelection::Seeds(Seeds::Count(20_000))));
    let wrong = asked("SEEDFAST_SEED", "x").expect_err("it is not a seed").to_string();
    assert!(wrong.starts_with("SEEDFAST_SEED: `x` is not a seed"), "{wrong}");
    let wrong = asked("SEEDFAST_SEEDS", "9..7").expect_err("it is empty").to_string();
    assert!(wrong.starts_with("SEEDFAST_SEEDS: the range 9..7 is empty"), "{wrong}");
}

#[test]
fn a_passing_test_reports_held_and_a_failing_one_the_replay_command() {
    let held = check(TOY).seeds(20).campaign(0, 20).expect("it runs");
    assert!(!held.broken && held.text.contains("\nHELD  20 seeds"), "{}", held.text);
    let check = check(TOY_DOUBLE_VOTE).named("mine::votes::agree");
    let TestReport { broken, text } = check.campaign(0, 1000).expect("it runs");
    assert!(broken, "{text}");
    assert!(text.contains("T1  n1 decided 0, and n0 decided 1"), "{text}");
    let line = "replay it    SEEDFAST_SEED=26 cargo test";
    assert!(text.contains(line) && text.contains("--exact votes::agree\n"), "{text}");
    let bundle = text.lines().find_map(|line| line.strip_prefix("  its bundle   ")).expect("it is named");
    let again = check.replay(Path::new(bundle)).expect("it can be read");
    assert!(again.broken && again.text.contains("T1  n1 decided 0"), "{}", again.text);
}

#[test]
fn a_single_seed_writes_its_events_and_its_picture() {
    let report = check(TOY).named("mine::whole").one(77).expect("it runs");
    assert!(!report.broken, "{}", report.text);
    for (word, content) in [("its events   ", "start"), ("its picture  ", "<!doctype html>")] {
        let path = report.text.lines().find_map(|line| line.strip_prefix(word)).expect("it is named");
        let text = std::fs::read_to_string(path).expect("it was written").to_lowercase();
        assert!(text.contains(content), "{path}");
    }
}

#[test]
fn a_test_tries_its_regressions_before_its_seeds() {
    for (toy, is_broken) in [(TOY_DOUBLE_VOTE, true), (TOY, false)] {
        let kept = tempfile::tempdir().expect("a temporary directory");
        let case = Trial { seed: 26, plan: toy.plan(26) };
        regression::Regression::new(&toy, "T1".into(), case).write(kept.path()).expect("it is writable");
        let directories = RegressionDirectories::of_test(&toy, kept.path());
        let report = check(toy).campaign_after(&[directories], 0, 1, Strictness::Campaign).expect("it runs");
        assert_eq!(report.broken, is_broken, "{}", report.text);
        assert!(!report.text.contains("1 skipped"), "{}", report.text);
    }
}

#[test]
fn a_test_tries_what_a_program_has_kept_but_not_what_another_test_has() {
    for (directory, is_tried) in [
        ("crate/seedfast-regressions/toy-double-vote", true),
        ("seedfast-regressions/toy-double-vote", true),
        ("crate/seedfast-regressions/other_test", false),
    ] {
        let workspace = tempfile::tempdir().expect("a temporary directory");
        let (root, toy) = (workspace.path(), TOY_DOUBLE_VOTE);
        std::fs::create_dir(root.join("crate")).expect("it is writable");
        for manifest in ["Cargo.toml", "crate/Cargo.toml"] {
            std::fs::write(root.join(manifest), "").expect("it is writable");
        }
        let case = Trial { seed: 26, plan: toy.plan(26) };
        let kept = regression::Regression::new(&toy, "T1".into(), case);
        kept.write(&root.join(directory)).expect("it is writable");
        let directories =
            RegressionDirectories::of_test(&toy, &root.join("crate/seedfast-regressions/a_test"));
        let report = check(toy).campaign_after(&[directories], 0, 1, Strictness::Campaign).expect("it runs");
        assert_eq!(report.broken, is_tried, "{directory}: {}", report.text);
    }
}

#[test]
fn zero_seeds_are_rejected() {
    assert!(check(TOY).campaign(0, 0).is_err_and(|why| why.to_string().starts_with("0 seeds")));
}

#[test]
fn a_regression_of_a_protocol_finds_a_bug_that_rarely_recurs() {
    let toy = TOY_DOUBLE_VOTE;
    let fails = |Trial { seed, plan }: &Trial| {
        execute(&mut World::new(), &toy, *seed, plan, &mut NoTrace).expect("it runs").broken.is_some()
    };
    let recurs_late = |case: &Trial| (0..200).find(|number| fails(&redrawn(case, *number))) > Some(50);
    let mut cases = (0..1_000).map(|seed| Trial { seed, plan: toy.plan(seed) });
    let case = cases.find(|case| !fails(case) && recurs_late(case)).expect("some plans rarely fail");

    let kept = tempfile::tempdir().expect("a temporary directory");
    regression::Regression::new(&toy, "T1".into(), case).write(kept.path()).expect("it is writable");
    let directories = RegressionDirectories::of_test(&toy, kept.path());
    let report = check(toy).campaign_after(&[directories], 0, 1, Strictness::Campaign).expect("it runs");
    assert!(report.broken && report.text.contains("1 of 1 regression"), "{}", report.text);
}
