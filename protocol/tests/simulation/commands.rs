//! The commands of the simulator on a protocol with clients.

use crate::primary::{Bug, with_registers};
use seedfast_campaign::cli::{Console, leak, run_with};
use seedfast_protocol::prelude::*;

#[track_caller]
pub(crate) fn command(protocol: impl Scenario + 'static, line: &str, last: &str, code: u8) -> String {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut console = Console { out: &mut out, err: &mut err, colour: false, live: false };
    let arguments = ["primary"].into_iter().chain(line.split(' ')).chain([last]);
    let ended = run_with(&leak([protocol]), arguments, &mut console);
    let text = String::from_utf8([out, err].concat()).unwrap();
    assert_eq!(ended, code, "{text}");
    text
}

#[test]
fn a_stall_is_shrunk_on_all_its_nodes_and_then_fixed() {
    let folder = tempfile::tempdir().unwrap();
    let report =
        command(with_registers(Bug::Stall), "run --seeds 50 --out", folder.path().to_str().unwrap(), 1);
    assert!(
        report.contains("the cluster of 2 nodes stalled") && !report.contains("the node stalled"),
        "{report}"
    );
    assert!(report.contains("the clients run up to") && !report.contains("operations-"), "{report}");

    let mut files =
        std::fs::read_dir(&folder).unwrap().map(|file| file.unwrap().path().display().to_string());
    let bundle = files.find(|path| path.ends_with(".repro")).unwrap();
    let replay = command(with_registers(Bug::Stall), "replay --verbose", &bundle, 1);
    assert!(replay.contains("writes Put(") || replay.contains("writes Get("), "{replay}");
    assert!(command(with_registers(Bug::None), "fixed --rate 1/1", &bundle, 0).contains("FIXED"));
}

#[test]
fn a_seed_without_its_scenario_gets_the_whole_command() {
    assert!(command(with_registers(Bug::None), "replay", "5", 2).contains("write: replay primary 5"));
}

#[test]
fn the_kind_log_selects_only_logged_lines() {
    let events = |seed: u64, word| {
        let text = command(with_registers(Bug::None), &format!("replay primary {seed} -v --kind"), word, 0);
        text.split("HELD").next().unwrap().to_owned()
    };
    let seed = (0..50).find(|seed| events(*seed, "clog").contains("clog")).expect("a seed clogs a link");
    let logged = events(seed, "log");
    assert!(logged.contains("is primary") && !logged.contains("clog"), "{logged}");
}

#[test]
fn evidence_counts_the_operations_in_doubt() {
    let folder = tempfile::tempdir().unwrap();
    let report =
        command(with_registers(Bug::None), "run --seeds 0..20 --out", folder.path().to_str().unwrap(), 0);
    assert!(report.contains(" in doubt") && !report.contains(" info"), "{report}");
}

#[test]
fn one_explored_crash_reveals_a_loss() {
    let folder = tempfile::tempdir().unwrap();
    for (bug, code) in [(Bug::None, 0), (Bug::Amnesia, 1)] {
        command(
            with_registers(bug),
            "explore primary -k 1 --deviations crash --out",
            folder.path().to_str().unwrap(),
            code,
        );
    }
}

#[test]
fn a_known_failure_does_not_fail_the_campaign() {
    let folder = tempfile::tempdir().unwrap();
    // About half of the seeds stall, and the executable decides which seeds run.
    let known = with_registers(Bug::Stall)
        .known("restarts stall", "progress")
        .allow_warning("known failures: mostly-known");
    assert!(
        command(known, "run --seeds 20 --out", folder.path().to_str().unwrap(), 0).contains("restarts stall")
    );
}

#[test]
fn a_fix_says_that_a_bundle_without_a_new_setting_was_not_run() {
    let folder = tempfile::tempdir().unwrap();
    let report = command(
        with_registers(Bug::Stall),
        "run --seeds 50 --no-shrink --out",
        folder.path().to_str().unwrap(),
        1,
    );
    let bundle = report.split_whitespace().find(|word| word.ends_with(".repro")).unwrap();
    let verdict =
        command(with_registers(Bug::None).setting("batch", 1, 1..=2), "fixed --rate 1/1", bundle, 0);
    assert!(verdict.contains("the bundle itself could not be run"), "{verdict}");
}

#[test]
fn a_build_is_identified_by_the_sources_that_simulate_a_protocol() {
    assert_eq!(seedfast_protocol::identity::BuildIdentity::current().sources, env!("SEEDFAST_SOURCES"));
}
