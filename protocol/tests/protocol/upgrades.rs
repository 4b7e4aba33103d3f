//! `--upgrade-from` with unusual protocols and unusable programs, and the format of `turns`. `examples/releases` tests the
//! search and the commands on bundles.

use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::process::Command;
use tempfile::TempDir;

const NODE: &str = env!("CARGO_BIN_EXE_protocol-test-node");

fn build(name: &str) -> String {
    format!("PROTOCOL_BUILD={name} exec '{NODE}' \"$@\"")
}

/// Runs a few seeds of a build beside a script, and checks the exit code and some phrases of the output.
#[track_caller]
fn check(new: &str, old_script: &str, flags: &str, code: i32, phrases: &[&str]) {
    let directory = TempDir::new().unwrap();
    let old = directory.path().join("old");
    std::fs::write(&old, format!("#!/bin/sh\n{old_script}\n")).unwrap();
    std::fs::set_permissions(&old, PermissionsExt::from_mode(0o755)).unwrap();
    let mut run = Command::new(NODE);
    run.args("run --upgrade-from old --seeds 0..12 -j1 --no-shrink".split(' '))
        .args(flags.split_whitespace());
    let output = run.env("PROTOCOL_BUILD", new).current_dir(&directory).output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{text}");
    phrases.iter().for_each(|phrase| assert!(text.contains(phrase), "no `{phrase}` in:\n{text}"));
}

#[test]
fn an_old_build_that_prints_keeps_its_ordered_links_and_no_partial_judge_fails() {
    let phrases = ["state digests agree: ", "`two of the first type`: it sees only the new nodes"];
    check("new-pingers", &build("old-pingers"), "--set trouble=4 --strict", 0, &phrases);
}

#[test]
fn the_failures_of_old_nodes_name_their_build() {
    let fails = |flags, phrases| check("new-pingers", &build("old-pingers"), flags, 1, phrases);
    fails("--set trouble=1", &["in the old build: the timer is early (pinger.rs:", "builds: old on [n"]);
    fails("--set trouble=2", &["in the old build: a task has failed", "has caught this panic"]);
    fails("--set trouble=5", &["state digests agree", "has the digest"]);
}

#[test]
fn an_unusable_program_is_an_error_and_no_verdict() {
    let refuses = |script: &str, phrase| check("new-pingers", script, "", 2, &[phrase]);
    refuses("exit 3", "old has ended (exit status: 3), and seems to lack the command `turns`");
    refuses("echo another protocol >&0", "old is no program of Seedfast");
    refuses("printf 'SEEDTURN\\2' >&0", "old has version 2 of `turns`");
    refuses("printf 'SEEDTURN\\1\\1\\0\\0\\0x' >&0", "old has sent a malformed reply");
    refuses(&build("first"), "old is a build of `tally`, not of `pingers`");
    check(
        "new-pingers",
        &build("old-pingers"),
        "--set trouble=3",
        2,
        &["old has ended (exit status: 7) while it ran n"],
    );
    check(
        "swapped",
        &build("first"),
        "",
        2,
        &["old has other types than this build (variant 0 of `messages`"],
    );
    check("refixed", &build("fixed"), "", 2, &["would change that fixed setting to 2", "--set factor=1"]);
    check("ordered", &build("unordered"), "", 2, &["differs from this build in `ordered_links`"]);
}

#[cfg(target_os = "linux")]
#[test]
fn old_nodes_have_seeded_randomness_and_clocks() {
    check("gambler", &build("gambler"), "--rerun 100", 0, &["12 run twice, byte for byte the same"]);
}

/// Each line of the fixture has a call after `>`, or after `<` a fact that the last reply must have.
#[test]
fn version_1_of_turns_is_pinned() {
    let (mut replies, stdin) = UnixStream::pair().unwrap();
    let (stdout, mut calls) = std::io::pipe().unwrap();
    let mut command = Command::new(NODE);
    command.args(["turns", "1"]).env("PROTOCOL_BUILD", "old-pingers");
    let mut child = command.stdin(OwnedFd::from(stdin)).stdout(stdout).spawn().unwrap();
    drop(command);
    let mut beginning = [0; 9];
    replies.read_exact(&mut beginning).unwrap();
    assert_eq!(&beginning, b"SEEDTURN\x01");

    let mut reply = Vec::new();
    let mut receive = |reply: &mut Vec<u8>| {
        let mut length = [0; 4];
        replies.read_exact(&mut length).unwrap();
        reply.resize(u32::from_le_bytes(length) as usize, 0);
        replies.read_exact(reply).unwrap();
    };
    receive(&mut reply);
    for line in include_str!("../fixtures/turns-1").lines().filter(|line| !line.starts_with('#')) {
        let (direction, digits) = line.split_at(2);
        let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap();
        let bytes: Vec<u8> = (0..digits.len()).step_by(2).map(byte).collect();
        if direction == "> " {
            calls.write_all(&[&(bytes.len() as u32).to_le_bytes()[..], &bytes].concat()).unwrap();
            receive(&mut reply);
        } else {
            // A later release may add facts.
            assert!(reply.windows(bytes.len()).any(|part| part == bytes), "{line} is not in {reply:02x?}");
        }
    }
    drop(calls);
    assert!(child.wait().unwrap().success());
}
