//! Upgrades from the first release, with the real commands.

use releases::{CellRequest, CellResponse, SecondRelease};
use seedfast::Rollback;
use seedfast::prelude::*;
use std::process::Command;
use tempfile::TempDir;

const FIRST: &str = env!("CARGO_BIN_EXE_release-1");
const SECOND: &str = env!("CARGO_BIN_EXE_release-2");

/// A directory with the first release as `old 1`, which a shell has to quote.
struct Workplace(TempDir);

impl Workplace {
    fn new() -> Self {
        let directory = TempDir::new().unwrap();
        std::os::unix::fs::symlink(FIRST, directory.path().join("old 1")).unwrap();
        Workplace(directory)
    }

    /// Runs the second release, in whose arguments `OLD` stands for the flag. Returns its output.
    #[track_caller]
    fn run(&self, line: &str, code: i32) -> String {
        let words = line
            .split(' ')
            .flat_map(|word| if word == "OLD" { vec!["--upgrade-from", "old 1"] } else { vec![word] });
        let output = Command::new(SECOND).args(words).current_dir(&self.0).output().unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.code(), Some(code), "{line}:\n{text}");
        text
    }

    #[track_caller]
    fn prints(&self, line: &str, code: i32, phrase: &str) {
        let text = self.run(line, code);
        assert!(text.contains(phrase), "{line}: no `{phrase}` in:\n{text}");
    }
}

#[test]
fn the_correct_release_holds_in_shards() {
    let place = Workplace::new();
    place.run("run OLD --seeds 0..16 --shard 1/2 --out one -j1", 0);
    place.run("run OLD --seeds 0..16 --shard 2/2 --out two -j1", 0);
    place.prints("merge one two --strict", 0, " stalled");
}

#[test]
fn seeds_find_each_planted_bug() {
    let symptoms = [
        "undecodable messages between them",
        "a record of another type",
        "",
        "",
        "its checkpoint is missing",
    ];
    // Each campaign has one job, and together they take longer than the other tests.
    seedfast_testkit::overlap::each(symptoms.into_iter().zip(1..), |(symptom, bug)| {
        let text =
            Workplace::new().run(&format!("run OLD --set bug={bug} --seeds 0..400 -j1 --no-shrink"), 1);
        assert!(text.contains(symptom) && text.contains("builds: "), "{text}");
    });
}

#[test]
fn a_bundle_needs_the_user_to_name_its_old_program() {
    let place = Workplace::new();
    let report = place.run("run OLD --set bug=5 --seeds 0..50 -j1 --no-shrink --out out", 1);
    assert!(report.contains(".repro --upgrade-from 'old 1'"), "{report}");
    let bundle = report.lines().find_map(|line| line.strip_prefix("  its bundle   ")).unwrap();
    for verb in ["replay", "shrink", "why", "fixed", "keep"] {
        place.prints(
            &format!("{verb} {bundle}"),
            2,
            &format!("{verb} {bundle} --upgrade-from DIRECTORY/old_1"),
        );
    }
    place.prints(&format!("replay {bundle} --upgrade-from missing"), 2, "missing cannot be read");
    place.prints(&format!("replay {bundle} OLD"), 1, "is upgraded to the new build");
    place.prints(
        &format!("replay {bundle} --upgrade-from {SECOND} --set bug=0"),
        0,
        "ran beside another old program",
    );
    place.prints(&format!("fixed {bundle} --upgrade-from {SECOND}"), 2, "name the same executable");
    place.prints(&format!("fixed {bundle} OLD --set bug=0 --variations 0 --rate 1/2 -j1"), 0, "FIXED");

    place.run(&format!("keep {bundle} OLD"), 0);
    place.prints("run --seeds 0..1", 0, "1 skipped (needs --upgrade-from)");
    place.prints("run OLD --set bug=5 --seeds 0..1", 1, "regression seedfast-regressions/cells/");
}

fn second_release() -> Protocol<releases::VersionedNode<SecondRelease>> {
    releases::protocol().setting("bug", 0, 0..=0)
}

#[test]
fn the_additions_wait_for_the_last_node() {
    second_release().directed().upgrade_from(FIRST).run(|cluster| {
        assert_eq!(cluster.call(CellRequest::Put(1, 5)), CellResponse::Written);
        cluster.upgrade(0);
        cluster.roll_back(0);
        for node in 0..3 {
            cluster.run_for(Duration::from_secs(1));
            assert!(cluster.state().is_old(NodeId(node)));
            assert!(cluster.lines().iter().all(|(_, line)| !line.contains("activates")));
            cluster.upgrade(node);
        }
        cluster.run_until("the activation", |cluster| {
            cluster.lines().iter().any(|(_, line)| line.contains("activates"))
        });
        assert_eq!(cluster.call(CellRequest::Get(1)), CellResponse::Value(Some(5)));
    });
}

fn roll_back_late(protocol: Protocol<releases::VersionedNode<SecondRelease>>) {
    protocol.directed().upgrade_from(FIRST).run(|cluster| {
        (0..3).for_each(|node| cluster.upgrade(node));
        cluster.run_for(Duration::from_secs(2));
        cluster.roll_back(0);
    });
}

#[test]
#[should_panic = "n0 cannot be rolled back"]
fn no_node_is_rolled_back_after_the_last_upgrade() {
    roll_back_late(second_release());
}

#[test]
#[should_panic = "n0 cannot be rolled back"]
fn nor_after_the_line_that_the_protocol_states() {
    roll_back_late(second_release().rollback(|_| Rollback::UntilLine("activates")));
}

#[test]
#[should_panic = "restart loop"]
fn a_protocol_that_promises_more_is_held_to_it() {
    roll_back_late(second_release().rollback(|_| Rollback::Always));
}
