//! A panic without a failed call fails the seed, unless its program has declared it with the line that the report prints.

use crate::cluster_file::{in_directory, one_seed};
use crate::fakes::Scratch;
use std::process::Command;

const CLUSTER: &str = "
parameters = { way = 'stream', reaction = 'stops' }
server.leader = { command = './follower leader {way}', files = 'follower' }
server.follower = { command = './follower follower {way} {reaction}', files = 'follower' }
client.waits.command = 'sleep 8'
";
const PARTITION: &str = "script.steps = [
    { at = '1.55s', kind = 'partition', groups = [['leader-0'], ['follower-0', 'waits-0']], lasts = '1.1s' },
]";
const RUN: &str = "run c.toml -j1 --rerun 0 --no-shrink";

fn project(name: &str) -> Scratch {
    let scratch = Scratch::new(name);
    scratch.put("follower.rs", include_str!("panics/follower.rs"));
    let mut rustc = Command::new("rustc");
    rustc.args(["--edition", "2021", "follower.rs"]).current_dir(scratch.path());
    assert!(rustc.status().expect("rustc has built this test").success());
    scratch
}

/// Requires that a cluster is broken, and returns it with the line that its report prints.
#[track_caller]
fn with_printed_line(scratch: &Scratch, cluster: &str, flags: &str) -> String {
    scratch.put("c.toml", cluster);
    let ran = in_directory(scratch, &format!("{RUN} {flags}")).exits(1);
    let report = &ran.prints("BROKEN").out;
    let line = report.lines().find_map(|line| line.strip_prefix("  if intended")).expect(report);
    let declared = format!("{}\n{cluster}", line.trim());
    scratch.put("c.toml", &declared);
    declared
}

#[test]
fn the_printed_line_accepts_one_kind_of_one_program() {
    let scratch = project("panics-scripted");
    let run =
        |reaction: &str| in_directory(&scratch, &format!("{RUN} --seeds 0..1 --set reaction={reaction}"));
    let declared = with_printed_line(&scratch, &format!("{CLUSTER}{PARTITION}"), "--seeds 0..1");
    assert!(
        declared.starts_with("allow_panics.follower.\"crash: the lease has expired at follower.rs\" = true")
    );
    run("stops").exits(0).prints("intended panic");
    // The idle connection has delivered nothing since the partition, which excuses nothing.
    run("reconnects").exits(1).prints("BROKEN").prints("a gap in the log");
    run("indexes").exits(1).prints("BROKEN").prints("index out of bounds");

    with_printed_line(&scratch, &declared, "--seeds 0..1 --set reaction=aborts");
    run("aborts").exits(0).prints("intended panic");

    scratch.put("c.toml", declared.replace("allow_panics.follower", "allow_panics.leader"));
    run("stops").exits(1).prints("BROKEN");
}

#[test]
fn a_follower_that_declares_its_panic_holds_under_the_default_faults() {
    let scratch = project("panics-drawn");
    with_printed_line(&scratch, CLUSTER, "--seeds 0..30");
    for way in ["stream", "watchdog", "datagrams"] {
        in_directory(&scratch, &format!("{RUN} --seeds 0..30 --set way={way}"))
            .exits(0)
            .prints("intended panic");
    }
}

#[test]
fn a_declared_assertion_leaves_no_warning_and_the_run_continues() {
    let scratch = Scratch::new("panics-assertions");
    for role in ["server", "client"] {
        let cluster = format!(
            r#"faults = []
            {role}.it.command = '''[ -e seen ] && echo again && exec sleep 2; : >seen
                printf 'Traceback (most recent call last):\n  File a\nAssertionError: "no" {{lease}} 7\n'; exit 1'''
            client.waits.command = 'sleep 3'
            judges.restarts.at_end = 'again'"#
        );
        with_printed_line(&scratch, &cluster, "--seeds 0..1");
        in_directory(&scratch, &format!("{RUN} --seeds 0..1")).exits(0).prints("intended panic");
    }
}

#[test]
fn servers_count_as_the_load_only_while_a_client_waits() {
    let scratch = project("panics-load");
    let run = |client: &str| {
        scratch.put("c.toml", format!("faults = []{}", CLUSTER.replace("sleep 8", client)));
        in_directory(&scratch, &format!("{RUN} --seeds 0..1"))
    };
    run("sleep 8").exits(0).prints("HELD");
    run("true").exits(1).prints("no-requests");
}

#[test]
fn a_timeout_within_a_reply_is_a_failed_call() {
    let scratch = Scratch::new("panics-partial-reply");
    // The reply exceeds the window of the client, which begins to read only during the partition.
    let server = r#"
import socket, threading
def reply(client):
    try:
        client.recv(1)
        client.sendall(bytes(20_000_000))
    except OSError:
        pass
    client.close()
listener = socket.create_server(("", 80))
while True:
    threading.Thread(target=reply, args=[listener.accept()[0]]).start()
"#;
    let client = r#"
import os, socket, sys, time
if os.path.exists("tried"):
    sys.exit()
open("tried", "w").close()
server = socket.create_connection(("api", 80), timeout=1)
server.send(b"?")
time.sleep(3)
while server.recv(1_000_000):
    pass
"#;
    scratch.put("server.py", server);
    scratch.put("client.py", client);
    let cluster = "
        server.api = { command = '/usr/bin/python3 server.py', files = 'server.py', ready = { port = 80 } }
        client.user = { command = '/usr/bin/python3 client.py', files = 'client.py' }
        script.steps = [{ at = '2s', kind = 'partition', groups = [['api-0'], ['user-0']], lasts = '5s' }]";
    scratch.put("c.toml", cluster);
    in_directory(&scratch, &format!("{RUN} --seeds 0..1")).exits(0).prints("exited after a failed call");

    // This client has read the beginning, and leaves the rest unread.
    let (request, _) = client.split_once("time.sleep(3)").unwrap();
    scratch.put("client.py", format!("{request}server.recv(1)\ntime.sleep(3)\nassert False\n"));
    in_directory(&scratch, &format!("{RUN} --seeds 0..1")).exits(1).prints("BROKEN");
}

#[test]
fn a_declaration_needs_a_program_and_the_kind_of_a_panic() {
    let scratch = Scratch::new("panics-mistakes");
    for (line, error) in [
        ("allow_panics.other.'crash: a' = true", "there is no program `other`"),
        ("allow_panics.it.'crash (SIGSEGV)' = true", "`crash (SIGSEGV)` is not the kind of a panic"),
        ("allow_panics.it = true", "allow_panics.it.\"KIND\" = true"),
        ("allow_panics = ['it']", "allow_panics.PROGRAM.\"KIND\" = true"),
    ] {
        let ran = one_seed(&scratch, format!("{line}\nserver.it.command = 'sleep 9'")).exits(2);
        assert!(ran.err.contains(error), "{}", ran.err);
    }
}

#[test]
fn a_stored_run_continues_after_the_errors_that_its_release_has_excused() {
    let scratch = Scratch::new("panics-stored");
    scratch.put("stored.toml", include_str!("panics/stored.toml"));
    scratch.put("old.repro", include_str!("excused-0.1.7.repro"));
    let replay = in_directory(&scratch, "replay old.repro").exits(1);
    replay.prints("the second start");
    assert!(!replay.out.contains("crash: it: AssertionError"), "{}", replay.out);
}
