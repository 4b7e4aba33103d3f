//! What a user sees while a command runs, and what is left after a signal.

use crate::binary::{ended, seedfast};
use crate::cluster_file::{in_directory, lossy};
use crate::fakes::Scratch;
use std::io::{Read, Write};
use std::process::{Command, Stdio};

const BUSY: &str = "echo counting; while :; do n=$((n + 1)); done";

/// Reads until the text so far is enough, and returns it.
fn read_until(from: &mut impl Read, is_enough: impl Fn(&str) -> bool) -> String {
    let mut text = String::new();
    let mut piece = [0; 4096];
    while !is_enough(&text) {
        let length = from.read(&mut piece).unwrap();
        assert!(length > 0, "the output has ended:\n{text}");
        text += &String::from_utf8_lossy(&piece[..length]);
    }
    text
}

/// Runs a command on a terminal, presses Ctrl-C once that shows enough, and returns what follows.
fn interrupt_on_terminal(scratch: &Scratch, line: &str, is_enough: impl Fn(&str) -> bool) -> Option<String> {
    let line = format!("stty cols 200 rows 40; exec timeout --foreground 300 \"$PROGRAM\" {line}");
    let mut command = Command::new("script");
    command.args(["-qec", &line, "/dev/null"]).current_dir(scratch.path()).env_remove("NO_COLOR");
    command.envs([
        ("PROGRAM", env!("CARGO_BIN_EXE_seedfast")),
        ("TERM", "xterm"),
        ("SHELL", "/bin/sh"),
        crate::binary::STATE,
    ]);
    let Ok(mut terminal) = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn() else {
        seedfast_testkit::skip::leave_out("`script` of util-linux is not installed");
        return None;
    };
    read_until(terminal.stdout.as_mut().unwrap(), is_enough);
    let mut keyboard = terminal.stdin.take().unwrap();
    keyboard.write_all(b"\x03").unwrap();
    Some(ended(terminal.wait_with_output()).exits(130).out)
}

#[test]
fn a_run_that_never_ends_shows_its_phase_and_its_program() {
    let scratch = Scratch::new("progress-phases");
    let head = "spin_limit = '1h'\nrules.r = { fault = 'pause', at = '1s', lasts = '1ms' }\nfaults = []\nfaults_for = '5s'";
    let server = format!("{{ command = '[ -e once ] || {{ :>once; exit 1; }}; {BUSY}', ready.port = 1 }}");
    scratch.put("boot.toml", format!("{head}\nserver.db = {server}"));
    for (file, seconds) in [("early.toml", 2), ("late.toml", 7)] {
        scratch.put(
            file,
            format!("{head}\nserver.db.command = 'sleep 99'\nclient.app.command = 'sleep {seconds}; {BUSY}'"),
        );
    }
    for (line, shown, last) in [
        ("explore boot.toml", " simulated, mostly in db-0 (2 starts)", "by SIGINT: boot, "),
        ("run early.toml -j1 --seeds 4..9", "seed 4: faults, 2.1", "by SIGINT after 0 seeds"),
        ("shrink late.toml 4 -j1", "settling, 7.1", "no simpler case was found yet"),
        ("replay late.toml 4 --verbose", "settling, 7.1", "[seedfast] started"),
    ] {
        let Some(rest) = interrupt_on_terminal(&scratch, line, |text| text.contains(shown)) else { return };
        assert!(rest.contains(last) && rest.contains("INTERRUPTED"), "{line}: {rest}");
    }
}

#[test]
fn a_failure_is_saved_at_once_and_survives_any_signal() {
    for signal in ["TERM", "KILL"] {
        let scratch = lossy("progress-signal");
        // The first seed is not merged before its second run, which follows the failure.
        let mut command =
            seedfast(&["run", "c.toml", "--seeds=0..999", "-j1", "--keep-going", "--rerun=1", "--json"]);
        command.current_dir(scratch.path()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut campaign = command.spawn().unwrap();
        let notice = read_until(campaign.stderr.as_mut().unwrap(), |text| text.contains(".repro\n"));
        Command::new("sh").args(["-c", &format!("kill -s {signal} {}", campaign.id())]).status().unwrap();
        let output = campaign.wait_with_output();
        assert!(notice.contains(": created once: "), "{notice}");
        let bundle = notice.split_whitespace().find(|word| word.ends_with(".repro")).unwrap();
        if signal == "TERM" {
            assert_eq!(ended(output).exits(143).json()["failed"][0]["bundle"], bundle);
        } else {
            in_directory(&scratch, &format!("replay {bundle}")).exits(1).prints("recorded the same trace");
        }
    }
}

#[test]
fn the_runs_boots_and_starts_of_a_failure_are_counted() {
    let scratch = Scratch::new("progress-counts");
    let head =
        "faults = []\nboot_once = true\nserver.db.command = 'exec sleep 9999'\njudges.good.never = 'bad'";
    for (client, flags, runs, boots) in [
        ("echo bad", " --json", 2, "1 boot"),
        ("echo bad", "", 2, "2 boots"),
        // A run without faults shows that the client would not gain from more time.
        ("exec sleep 9999", " --json", 3, "1 boot"),
    ] {
        scratch.put("c.toml", format!("{head}\nclient.app.command = '{client}'"));
        let ran =
            in_directory(&scratch, &format!("run c.toml --seeds 0..99 -j1 --no-shrink -v{flags}")).exits(1);
        ran.notes(&format!("in {runs} runs with {boots} ")).notes(&format!("app, started {runs} times"));
    }
}
