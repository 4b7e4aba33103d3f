//! Stored bundles and regressions keep the verdicts that `dev/fixtures/pins.txt` gives them.

use crate::binary::{ended, seedfast};
use crate::fakes::{Scratch, read_text, seedfast_over};
use seedfast::bundle::Bundle;
use seedfast_testkit::fixtures::{Fixture, releases};
use seedfast_testkit::pins::{Pin, assert_pinned, assert_rows_of_releases};
use std::collections::BTreeMap;

const CAMPAIGNS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/campaigns");

/// The only row of a release that is not a bundle.
const KEPT_REGRESSION: &str = "0.1.4/kept.regression";

/// The name of a stored bundle in the table, and its text.
type StoredBundle = (String, String);

/// Returns the bundles in the campaigns of a release.
fn bundles_of_campaigns(release: &Fixture) -> Vec<StoredBundle> {
    let mut bundles = Vec::new();
    for part in release.parts() {
        for file in part.files().iter().filter(|file| file.ends_with(".repro")) {
            let text = String::from_utf8(part.read(file)).expect("a bundle is text");
            bundles.push((format!("{}/{}/{file}", release.name(), part.name()), text));
        }
    }
    bundles
}

/// Returns the bundles that a release has written of its scenarios.
fn bundles_of_scenarios(release: &Fixture) -> Vec<StoredBundle> {
    let archive = String::from_utf8(release.read("bundles")).expect("bundles are text");
    let name = |text: &str| format!("{}/bundles/{}", release.name(), scenario_of(text));
    let bundles: Vec<_> = archive.split_terminator('\0').map(|text| (name(text), text.to_owned())).collect();
    assert!(bundles.len() >= 18, "{release:?}");
    bundles
}

fn bundle_of_test(path: &str) -> StoredBundle {
    (format!("campaigns/{path}"), read_text(format!("{CAMPAIGNS}/{path}")))
}

/// Parses only the line of the scenario, because the unoptimised parser is slow and there are hundreds of bundles.
fn scenario_of(text: &str) -> String {
    let line = text.lines().find(|line| line.starts_with("scenario = ")).expect("a bundle has a scenario");
    let table: toml::Table = line.parse().expect("the name is on one line");
    table["scenario"].as_str().expect("the name is a string").to_owned()
}

fn is_of_cluster_file((_, text): &StoredBundle) -> bool {
    scenario_of(text).contains(".toml")
}

/// The tests in `dev/components/` run the bundles of the other scenarios.
fn is_built_in((_, text): &StoredBundle) -> bool {
    let name = scenario_of(text);
    seedfast_scenarios::all().iter().any(|scenario| scenario.name() == name)
}

/// Runs each bundle to its end. Many releases have stored the same plan, which is run only once.
fn assert_all_pinned(bundles: &[StoredBundle], run: impl Fn(&str) -> Pin) {
    let mut runs = BTreeMap::new();
    let mut pins = Vec::new();
    for (name, text) in bundles {
        let bundle = Bundle::from_text(text, "the stored bundle").expect("a bundle");
        assert!(!bundle.is_edited() || name.starts_with("campaigns/"), "{name} counts as edited");
        let key = (bundle.scenario, bundle.seed, format!("{:?}", (bundle.plan, bundle.inputs)));
        pins.push((name.as_str(), runs.entry(key).or_insert_with(|| run(text)).clone()));
    }
    assert_pinned(pins.iter().map(|(name, pin)| (*name, pin)));
}

#[test]
fn the_rows_of_the_releases_are_the_files_that_are_run() {
    let mut bundles: Vec<_> = releases().iter().flat_map(bundles_of_campaigns).collect();
    bundles.extend(releases().iter().flat_map(bundles_of_scenarios));
    assert_rows_of_releases(bundles.iter().map(|(name, _)| name.as_str()).chain([KEPT_REGRESSION]));
}

#[test]
fn bundles_of_built_in_scenarios_keep_their_verdicts() {
    let mut bundles: Vec<_> = releases().iter().flat_map(bundles_of_campaigns).collect();
    bundles.retain(|bundle| !is_of_cluster_file(bundle));
    bundles.extend(releases().iter().flat_map(bundles_of_scenarios).filter(is_built_in));
    let of_tests = [
        "bundle-format-3.repro",
        "explored/toy-double-vote-schedule-14.repro",
        "format-7/toy-double-vote-26.repro",
        "format-8/toy-double-vote-26.repro",
        "format-9/toy-double-vote-26.repro",
        "pasted-format-2.repro",
    ];
    bundles.extend(of_tests.map(bundle_of_test));
    assert_all_pinned(&bundles, |text| {
        let outcome = seedfast::judge_bundle(&seedfast_scenarios::all(), text).expect("the plan can be run");
        Pin { invariant: outcome.broken.map(|broken| broken.violation.invariant.to_string()) }
    });
}

#[test]
fn the_replay_of_a_component_names_the_program_that_has_it() {
    let scratch = Scratch::new("pinned-component");
    let replay = |operands: &[&str]| {
        ended(seedfast(&[&["replay"], operands].concat()).current_dir(scratch.path()).output()).exits(2)
    };
    let path = std::fs::canonicalize(scratch.path()).expect("it exists").join("stored.repro");
    let command = format!("write: cargo components replay {}\n", path.display());
    let mut bundles: Vec<_> = releases().iter().flat_map(bundles_of_scenarios).collect();
    bundles.retain(|bundle| !is_built_in(bundle));
    assert!(bundles.len() >= 34);
    let case = "seedfast explore journal, format 1\n";
    for text in bundles.iter().map(|(_, text)| text.as_str()).chain([case]) {
        scratch.put("stored.repro", text);
        replay(&["stored.repro"]).notes(&command);
    }
    replay(&["journal", "7"]).notes("write: cargo components replay journal 7\n");

    // A user's scenario may have the same name.
    scratch.put("stored.repro", bundles[0].1.replace("program = \"seedfast\"", "program = \"mine\""));
    replay(&["stored.repro"]).notes("there is no scenario");
    seedfast_over(&seedfast_scenarios::all(), &["replay", "store", "7"])
        .exits(2)
        .notes("there is no scenario");
}

#[cfg(all(feature = "executables", target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
pub(crate) mod programs {
    use super::{
        KEPT_REGRESSION, assert_all_pinned, bundle_of_test, bundles_of_campaigns, is_of_cluster_file,
    };
    use crate::binary::{ended, seedfast};
    use crate::fakes::{Ran, Scratch, read_text};
    use seedfast_testkit::fixtures::{self, releases};
    use seedfast_testkit::pins::{Pin, assert_replay_pinned};
    use seedfast_testkit::skip::leave_out;
    use std::fs;
    use twox_hash::XxHash3_128;

    /// The programs with which the bundles were pinned, and the first digits of their `xxh128sum`.
    const PINNED_PROGRAMS: [(&str, &str); 4] = [
        ("/usr/bin/dash", "7f569d72c9f1"),
        ("/usr/bin/python3.11", "b39b7083edf1"),
        ("/usr/bin/sleep", "986f433846a3"),
        ("/usr/lib/x86_64-linux-gnu/libc.so.6", "aff81b5f1b67"),
    ];

    fn has_pinned_programs() -> bool {
        PINNED_PROGRAMS.iter().all(|(path, hash)| {
            fs::read(path).is_ok_and(|code| format!("{:032x}", XxHash3_128::oneshot(&code)).starts_with(hash))
        })
    }

    fn run(scratch: &Scratch, arguments: &[&str]) -> Ran {
        ended(seedfast(arguments).current_dir(scratch.path()).output())
    }

    #[test]
    fn bundles_of_cluster_files_keep_their_verdicts() {
        let mut bundles: Vec<_> = releases().iter().flat_map(bundles_of_campaigns).collect();
        bundles.retain(is_of_cluster_file);
        let of_tests =
            ["cluster-file/stored-0.repro", "identity.repro", "machine/stored-0.repro", "unread.repro"];
        bundles.extend(of_tests.map(bundle_of_test));
        if !has_pinned_programs() {
            leave_out("the shrunk bundles, whose faults leave no margin for other builds of libc");
            bundles.retain(|(name, _)| !name.ends_with("-shrunk.repro"));
        }
        assert_all_pinned(&bundles, |text| {
            let scratch = Scratch::new("pinned-bundle");
            Pin::of_report(&run(&scratch, &["replay", &scratch.put("stored.repro", text)]).out)
        });
    }

    /// Replays the bundle of the only regression that a campaign in `scratch` has found to fail.
    #[track_caller]
    pub(crate) fn assert_regression_pinned(name: &str, scratch: &Scratch, summary: &serde_json::Value) {
        let bundle = summary["regressions"][0]["bundle"].as_str().expect("a failed regression has a bundle");
        assert_replay_pinned(name, &run(scratch, &["replay", bundle]).out);
    }

    #[test]
    fn the_regression_of_0_1_4_fails_until_its_bug_is_fixed() {
        let stored = |name: &str| read_text(fixtures::directory().join("0.1.4").join(name));
        let scratch = Scratch::new("pinned-regression");
        fs::create_dir_all(scratch.file("seedfast-regressions/restart")).unwrap();
        scratch.put("seedfast-regressions/restart/kept.regression", stored("kept.regression"));
        let campaign = |cluster_file: &str, code| {
            scratch.put("restart.toml", cluster_file);
            run(&scratch, &["run", "restart.toml", "--seeds", "0..1", "--no-shrink", "--json"])
                .exits(code)
                .json()
        };
        assert_regression_pinned(KEPT_REGRESSION, &scratch, &campaign(&stored("restart.toml"), 1));
        let fixed = stored("restart.toml").replace("echo restarted", "echo recovered");
        assert_eq!(campaign(&fixed, 0)["regressions"][0]["result"], "held");
    }
}
