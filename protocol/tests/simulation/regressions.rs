//! A kept regression catches its bug after harmless edits, and `fixed` decides a rare bug by the same search.

use crate::commands::command;
use crate::run;
use seedfast_protocol::prelude::*;
use seedfast_testkit::pins::assert_replay_pinned;
use std::fs;

/// Panics after one start in 50, if its bug is armed.
struct UnluckyNode {
    is_armed: bool,
    /// Stands for an edit that fixes nothing.
    extra_draws: usize,
}

impl TypedProcess for UnluckyNode {
    type Message = ();

    fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
        (0..self.extra_draws).for_each(|_| _ = cx.random.next());
        // Pinned traces contain the number of the next line.
        assert!(!self.is_armed || cx.random.below(50) > 0, "bad luck");
    }

    fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}
}

impl TypedService for UnluckyNode {
    type Request = ();
    type Response = ();

    fn request(&mut self, (): (), _: ReplyTo, _: &mut Context<'_, Self>) {}
}

fn unlucky(has_bug: bool, extra_draws: usize) -> Protocol<UnluckyNode> {
    Protocol::new("unlucky", 1, move |config| UnluckyNode {
        is_armed: has_bug && config.setting("mode") == 7,
        extra_draws,
    })
    .setting("mode", 0, 0..=19)
    .faults(&[])
    .allow_warning("no-judges")
}

/// Runs a test again in an empty directory, where regressions affect no other test. Returns true in that run.
pub(crate) fn is_isolated(test: &str) -> bool {
    if fs::exists("isolated").unwrap() {
        return true;
    }
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("isolated"), "").unwrap();
    let ran = std::process::Command::new(std::env::current_exe().unwrap())
        .arg(test)
        .current_dir(&folder)
        .output()
        .unwrap();
    let output = String::from_utf8_lossy(&ran.stdout);
    assert!(output.contains("ok. 1 passed"), "{output}");
    false
}

/// Leaves `small.repro`, as after a campaign that took ten million seeds.
fn find_and_shrink() {
    let protocol = unlucky(true, 0);
    let seed = (0..).find(|seed| run(&protocol, *seed).broken.is_some()).unwrap();
    command(protocol.clone(), "run --no-shrink --seeds", &format!("{seed}..{}", seed + 1), 1);
    let bundle = fs::read_to_string(format!("seedfast-failures/unlucky-{seed}.repro")).unwrap();
    fs::write("rare.repro", bundle + "\n[rate]\nfailed = 1\nseeds = 10000000\n").unwrap();
    command(protocol, "shrink rare.repro --out", "small.repro", 0);
}

#[track_caller]
fn assert_regression(protocol: Protocol<UnluckyNode>, code: u8, expected: &str) {
    let report = command(protocol, "run --seeds", "0..1", code);
    assert!(report.contains(expected), "{report}");
}

#[test]
fn a_kept_bug_is_caught_after_edits() {
    if !is_isolated("a_kept_bug_is_caught_after_edits") {
        return;
    }
    find_and_shrink();
    for (has_bug, reliability) in [(false, "not measured"), (true, "catches the bug after about 99 %")] {
        let kept = command(unlucky(has_bug, 0), "keep", "small.repro", 0);
        assert!(kept.contains(&format!("reliability  {reliability}")), "{kept}");
        (1..4).for_each(|draws| assert_regression(unlucky(true, draws), 1, "regressions  1 failed"));
    }
    assert_regression(unlucky(true, 1).setting("added", 1, 1..=2), 1, "regressions  1 failed");
    assert_regression(unlucky(false, 1), 0, "regressions  1 held");
}

#[test]
fn formats_2_and_3_open_and_damage_is_refused() {
    if !is_isolated("formats_2_and_3_open_and_damage_is_refused") {
        return;
    }
    let stored = include_str!("../fixtures/kept-2.regression");
    fs::create_dir_all("seedfast-regressions/unlucky").unwrap();
    for (name, text) in [("kept-2", stored), ("kept-3", include_str!("../fixtures/kept-3.regression"))] {
        fs::write("seedfast-regressions/unlucky/kept.regression", text).unwrap();
        let report = command(unlucky(true, 1), "run --seeds", "0..1", 1);
        assert!(report.contains("regressions  1 failed"), "{report}");
        let bundle = report.lines().find_map(|line| line.strip_prefix("  its bundle")).unwrap().trim();
        let replay = command(unlucky(true, 1), "replay", bundle, 1);
        assert_replay_pinned(&format!("protocol/{name}.regression"), &replay);
    }
    let without_search = format!(
        "{}{}",
        &stored[..stored.find("[search]").unwrap()],
        &stored[stored.find("[failure]").unwrap()..]
    );
    for (text, expected) in [
        (&without_search, "only one of [unshrunk] and [search]"),
        (&stored.replace("similar = ", "similar = -"), "not a valid regression (line"),
        (&stored.replace("similar", "alike"), "unknown variant `alike`"),
        (&stored.replace("format 2", "format 5"), "use the build that wrote it"),
    ] {
        fs::write("seedfast-regressions/unlucky/kept.regression", text).unwrap();
        assert_regression(unlucky(true, 1), 2, expected);
    }
}

#[test]
fn related_runs_decide_the_fix_of_a_rare_bug() {
    if !is_isolated("related_runs_decide_the_fix_of_a_rare_bug") {
        return;
    }
    find_and_shrink();
    let verdict = command(unlucky(true, 1), "fixed --variations 1", "small.repro", 1);
    assert!(verdict.contains("but a variation of it does"), "{verdict}");
    // The time for optional runs is divided by `--jobs`. The runs that the verdict needs have ten minutes.
    let verdict = command(unlucky(false, 1), "fixed --variations 1 --jobs 16", "small.repro", 0);
    assert!(verdict.contains("variations of the shrunk failure held"), "{verdict}");
}
