//! The text of a program reaches no log as a command of the CI system, and advised commands survive a shell.

use crate::fakes::{self, Scratch, read_text, seedfast_over};
use seedfast::cli::Console;
use seedfast_core::{Input, NodeId, Now, Outbox, Process};
use seedfast_sim::{Plan, Scenario, Scene, Seen, Violation};
use std::process::Command;

const TEXT: &str = "a\n  ::warning::b\r::add-mask::c ##[group]d ##vso[task.complete]e ##teamcity[f] \
                    \x1b[0Ksection_start:1:g\r\x1b[0K \x1b]0;h\x07";
const NAME: &str = "it's ##[name]";

/// By its seed, a node logs [`TEXT`] and panics with it (0), the scenario refuses with it (1), or the node panics
/// with it outside the run as well (2).
struct Hostile;

struct Node {
    seed: u64,
}

impl Scenario for Hostile {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        TEXT
    }

    fn plan(&self, seed: u64) -> Plan {
        fakes::all()[0].plan(seed)
    }

    fn scene(&self, _: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        if seed == 1 { Err(TEXT.to_owned()) } else { Ok(Box::new(Node { seed })) }
    }
}

impl Scene for Node {
    fn process(&mut self, _: NodeId) -> Box<dyn Process> {
        Box::new(Node { seed: self.seed })
    }

    fn observe(&mut self, _: Seen<'_>) -> Result<(), Violation> {
        Ok(())
    }

    fn history(&self) -> String {
        assert!(self.seed != 2, "{TEXT}");
        String::new()
    }
}

impl Process for Node {
    fn turn(&mut self, _: Now, input: Input, out: &mut Outbox) {
        assert!(matches!(input, Input::Start(_)), "{TEXT}");
        out.observe(seedfast_core::ObservationKind(253), |bytes| bytes.extend(TEXT.as_bytes()));
    }
}

/// Asserts that a log has no command except for annotations of the campaign, and shows the text.
#[track_caller]
fn assert_inert(log: &str) {
    for line in log.split('\n') {
        assert!(!line.trim_start().starts_with("::") || line.starts_with("::error title="), "{line:?}");
        for command in ["##[", "##vso", "##teamcity[", "section_start:", "\r", "\x1b", "\x07"] {
            assert!(!line.contains(command), "{line:?}");
        }
    }
    assert!(log.contains("::warning::b"), "{log}");
}

#[test]
fn no_command_prints_a_command_of_the_program() {
    let scratch = Scratch::new("hostile");
    let (out, junit, small) =
        (scratch.file("##[out]"), scratch.file("junit.xml"), scratch.file("small.repro"));
    let run = ["run", "--seeds", "0..2", "--keep-going", "--annotate", "--out", &out, "--junit", &junit];
    let shrink = ["shrink", NAME, "0", "--out", &small];
    let merge = ["merge", &out, "--annotate"];
    for arguments in [&run[..], &merge, &shrink, &["scenarios"]] {
        for format in [&[][..], &["--json"]] {
            let ran = seedfast_over(&[&Hostile], &[arguments, format].concat());
            assert_inert(&(ran.out + &ran.err));
        }
    }
    for arguments in
        [&["replay", NAME, "0", "--verbose"][..], &["replay", &small], &["replay", NAME, "1"], &[TEXT]]
    {
        let ran = seedfast_over(&[&Hostile], arguments);
        assert_inert(&(ran.out + &ran.err));
    }
    assert_inert(&read_text(&junit));

    let ran = seedfast_over(&[&Hostile], &[&run[..], &["--json"]].concat());
    assert_eq!(ran.err.lines().filter(|line| line.starts_with("::error title=")).count(), 2, "{}", ran.err);
    assert!(ran.json()["failed"][0]["what"].as_str().is_some_and(|what| what.contains(TEXT)), "{}", ran.out);
}

#[test]
fn only_our_own_styles_reach_a_terminal() {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut console = Console { out: &mut out, err: &mut err, colour: true, live: false };
    let paint = console.paint();
    let styled = [paint.bold("a"), paint.dim("b"), paint.good("c"), paint.bad("d")].concat();
    console.print(&format!("{styled}\x1b[2J")).expect("a vector takes it");
    assert_eq!(out, format!("{styled}\\u{{1b}}[2J").as_bytes());
}

#[test]
fn the_advised_command_passes_the_name_of_a_scenario_through_a_shell() {
    let found = seedfast_over(&[&Hostile], &["run", "--seeds", "1..2", "--json"]).json();
    let advice = found["refusals"][0]["replay"].as_str().expect("it is text");
    let arguments = advice.split_once(" replay ").expect("it replays").1;
    let output = Command::new("sh").args(["-c", &format!("printf '%s|' {arguments}")]).output();
    assert_eq!(output.expect("the shell runs").stdout, format!("{NAME}|1|").as_bytes());
}

/// Fails in each way in which a test can print the text.
fn fail() {
    let bundle = seedfast::bundle::Bundle::new(NAME, 0, Hostile.plan(0), None).and_then(|one| one.to_text());
    let _ = std::panic::catch_unwind(|| seedfast::replay_bundle(&[&Hostile], &bundle.expect("it is valid")));
    let scratch = Scratch::new("hostile-history");
    let replay = ["replay", NAME, "2", "--history", &scratch.file("history")];
    let _ = std::panic::catch_unwind(|| seedfast_over(&[&Hostile], &replay));
    seedfast::check(Hostile).seeds(1).run();
}

#[test]
fn no_failing_test_prints_a_command_of_the_program() {
    // The test runs itself in another process to see what the test harness prints.
    const FAILS: &str = "SEEDFAST_TEST_FAILS";
    if std::env::var_os(FAILS).is_some() {
        return fail();
    }
    let mut test = Command::new(std::env::current_exe().expect("it has a path"));
    let output = test.arg("no_failing_test_prints").env(FAILS, "").output().expect("it runs");
    let log = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(log.matches("panicked at").count(), 3, "{log}");
    assert_inert(&log);
}
