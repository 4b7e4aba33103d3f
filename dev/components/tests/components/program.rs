//! The program `seedfast-components` as a process.

use seedfast_components::explore::{CrashCase, generate};
use seedfast_crash_images::CrashModel;
use seedfast_testkit::fixtures::releases;
use seedfast_testkit::pins::assert_replay_pinned;
use std::fs;
use std::process::{Command, Output};
use tempfile::TempDir;

const PROGRAM: &str = env!("CARGO_BIN_EXE_seedfast-components");

fn scratch() -> TempDir {
    TempDir::new().expect("a directory can be made")
}

/// Runs the program, requires its exit code, and returns all that it has printed.
#[track_caller]
fn run(directory: &TempDir, line: &str, code: i32) -> String {
    let output = Command::new(PROGRAM).args(line.split(' ')).current_dir(directory).output();
    printed(output.expect("the program was built"), code)
}

#[track_caller]
fn printed(output: Output, code: i32) -> String {
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

#[test]
fn a_bundle_that_seedfast_has_stored_is_replayed() {
    let release = releases().into_iter().find(|release| release.name() == "0.2.0").expect("it has fixtures");
    let archive = String::from_utf8(release.read("bundles")).expect("bundles are text");
    let bundle = archive.split('\0').find(|text| text.contains("scenario = \"transport\""));
    let here = scratch();
    fs::write(here.path().join("stored.repro"), bundle.expect("each scenario has one"))
        .expect("it is writable");
    assert_replay_pinned("0.2.0/bundles/transport", &run(&here, "replay stored.repro", 0));
}

#[test]
fn the_journal_is_explored_within_bounds_that_cover_something() {
    let here = scratch();
    let report = run(&here, "explore journal --media disk --seeds 0..1 --images 100", 0);
    assert!(report.contains("every image was recovered correctly"), "{report}");
    assert!(run(&here, "explore --images 0 journal", 2).contains("0 images test nothing"));
}

#[test]
fn a_case_of_the_journal_is_replayed_and_not_shrunk() {
    let sequence = generate::drawn(CrashModel::Sectors, 3);
    let case = CrashCase { sequence, path: Vec::new(), broken: "J1".to_owned(), what: "a loss".to_owned() };
    let here = scratch();
    fs::write(here.path().join("case.repro"), case.to_string()).expect("it is writable");
    assert!(run(&here, "replay case.repro", 0).contains("all held\nthe recorded violation was J1: a loss"));
    assert!(run(&here, "shrink case.repro", 2).contains("shrinks its own cases"));
}

#[test]
fn the_help_of_explore_journal_fits_a_terminal_and_has_a_valid_example() {
    let here = scratch();
    assert!(run(&here, "help --man", 0).contains("\n.SS explore journal\n"));
    let help = run(&here, "help explore journal", 0);
    assert_eq!(help, run(&here, "explore journal --help", 0));
    assert!(help.lines().all(|line| line.chars().count() <= 80), "{help}");
    let example = help.split_once("Examples:\n  seedfast ").and_then(|(_, rest)| rest.lines().next());
    assert_eq!(help, run(&here, &format!("{} --help", example.expect(&help)), 0));
}

/// Linux delivers no signal with the default action to the first process of a container.
#[test]
#[cfg(target_os = "linux")]
#[expect(clippy::disallowed_methods, reason = "it waits for a real process")]
fn a_signal_ends_an_exploration_as_process_1() {
    use std::process::Stdio;
    use std::time::Duration;

    let unshare = || {
        let mut command = Command::new("unshare");
        command.args(["--user", "--map-root-user", "--pid", "--fork", "--kill-child"]);
        command
    };
    if !unshare().arg("true").output().is_ok_and(|ran| ran.status.success()) {
        return seedfast_testkit::skip::leave_out("`unshare` may not create a PID namespace");
    }
    let here = scratch();
    let mut command = unshare();
    command.args([PROGRAM, "explore", "journal", "--for", "90s"]).current_dir(&here);
    let outer = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it ran before");
    let children = format!("/proc/{0}/task/{0}/children", outer.id());
    let inner = || fs::read_to_string(&children).expect("it has not been awaited").trim().to_owned();
    // The others are the main thread and those for signals and progress.
    let has_worker = |_| {
        std::thread::sleep(Duration::from_millis(5));
        fs::read_dir(format!("/proc/{}/task", inner())).map_or(0, Iterator::count) >= 4
    };
    assert!((0..12_000).any(has_worker), "it starts no worker");
    let killed = Command::new("sh").args(["-c", "kill -s TERM $0", &inner()]).status();
    assert!(killed.expect("the shell runs").success());
    let report = printed(outer.wait_with_output().expect("it was started"), 143);
    assert!(!report.contains("recovered correctly"), "{report}");
}
