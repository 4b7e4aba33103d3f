//! Cluster files on machines with limits or with other files, and programs that do not stop.

use crate::binary::ended;
use crate::fakes::{Ran, Scratch, read_text};
use std::process::Command;

const ONE_SEED: &str = "run c.toml --seeds 0..1 --jobs 1 --no-shrink --out .";

fn cluster(name: &str, text: &str) -> Scratch {
    let scratch = Scratch::new(name);
    scratch.put("c.toml", format!("faults = []\nfaults_for = '1s'\n{text}"));
    scratch
}

/// Runs the command with these arguments, behind the beginning of a line of the shell.
fn under(scratch: &Scratch, prefix: &str, arguments: &str) -> Ran {
    let mut shell = Command::new("bash");
    shell.args(["-c", &format!("{prefix} \"$0\" {arguments}"), env!("CARGO_BIN_EXE_seedfast")]);
    ended(
        shell.current_dir(scratch.path()).env_remove("RUST_BACKTRACE").envs([crate::binary::STATE]).output(),
    )
}

fn run(scratch: &Scratch, arguments: &str) -> Ran {
    under(scratch, "", arguments)
}

#[test]
fn a_limit_of_the_machine_is_lifted_or_named() {
    let scratch = cluster("machine-limits", "client.a.instances = 8\nclient.a.command = 'sleep 1 | cat'");
    let plain = run(&scratch, "replay c.toml 0").exits(0).out;
    let unusual = "ulimit -S -f 9999 -n 16 -d 8000000 -v 8000000; env --ignore-signal=CHLD --block-signal";
    assert_eq!(under(&scratch, unusual, "replay c.toml 0").exits(0).out, plain);
    for (limit, value) in [("ulimit -f", 9_999), ("ulimit -n", 16), ("ulimit -v", 8_000_000)] {
        under(&scratch, &format!("{limit} {value};"), "replay c.toml 0").exits(2).notes(limit);
    }
}

#[test]
fn a_campaign_awaits_all_of_its_processes() {
    let scratch =
        cluster("machine-orphans", "server.a = { command = 'echo up; sleep 99', ready.line = 'up' }");
    scratch.put(
        "adopt.c",
        "#include <sys/prctl.h>\n#include <sys/wait.h>\n#include <unistd.h>
        int main(int count, char **words) {
            prctl(PR_SET_CHILD_SUBREAPER, 1);
            if (!fork()) execv(words[1], words + 1);
            for (count = -1; wait(0) > 0;) count++;
            return count;
        }",
    );
    under(&scratch, "cc adopt.c && ./a.out", ONE_SEED).exits(0).prints("HELD");
}

#[test]
fn endless_output_is_a_failure_of_its_node() {
    for command in ["yes", "cat /dev/zero"] {
        let scratch =
            cluster("machine-output", &format!("max_output = '100kB'\nserver.loud.command = '{command}'"));
        run(&scratch, ONE_SEED).exits(1).prints("output limit  loud-0: ").prints("`max_output`");
    }
}

#[test]
fn the_resident_memory_of_all_processes_of_a_node_is_bounded() {
    let text = |length| {
        let child = format!("head -c {length} /dev/zero | dd bs=20G iflag=fullblock | sleep 9999");
        format!(
            "max_resident_memory = '40MiB'\nspin_limit = '500ms'\nserver.idle.command = 'sleep 99'
            server.greedy.command = 'for n in 1 2 3; do {child} & done; sleep 5; while :; do n=$((n + 1)); done'"
        )
    };
    run(&cluster("machine-reserved", &text("2M")), ONE_SEED)
        .exits(1)
        .prints("spin  greedy-0: ")
        .prints("`spin_limit`");
    let greedy = cluster("machine-resident", &text("16M").replace("500ms", "50s"));
    let ran = run(&greedy, "run c.toml --seeds 0..9 --jobs 1").exits(2);
    ran.prints("REFUSED  c.toml, seed 0\n")
        .prints("greedy-0 uses more than 40 MiB")
        .prints("`max_resident_memory`");
}

#[test]
fn a_stuck_run_names_its_node_and_shows_its_events() {
    let text = "spin_limit = '1h'\nserver.idle.command = 'sleep 99'
        client.busy.command = 'echo counting; while :; do n=$((n + 1)); done'";
    let scratch = cluster("machine-stuck", text);
    // On a slow machine, a short watchdog ends the run before the loop has begun.
    assert!([2, 8, 64].into_iter().any(|seconds| {
        let ran = run(&scratch, &format!("replay c.toml 0 --verbose --watchdog {seconds}s")).exits(1);
        ran.prints("STUCK").out.contains("busy-0 took the most") && ran.out.contains("counting")
    }));
}

#[test]
fn a_long_trace_stays_whole_and_long_lines_are_abbreviated() {
    let text = "max_output = '1GiB'\njudges.good.never = 'bad'
        client.a.command = 'for n in $(seq 10); do dd if=/dev/zero bs=1M count=8 >>/dev/observations; done; echo whole; printf bad%099999d 0'";
    let ran = run(&cluster("machine-long", text), "replay c.toml 0").exits(1);
    assert!(ran.prints("logs: whole").prints(" more bytes").out.len() < 30_000);
    let key = run(&cluster("machine-key", &format!("{} = 1", "k".repeat(99_999))), ONE_SEED).exits(2);
    assert!(key.notes("unknown key").err.len() < 1_000);
}

#[test]
fn a_replay_shows_the_whole_log_of_a_boot_that_fails() {
    let text = "server.a = { command = 'echo first; seq 50; sleep 999', ready.port = 80 }";
    run(&cluster("machine-boot", text), "replay c.toml 0 --verbose --kind log").exits(2).prints("first");
}

#[test]
fn a_bundle_names_what_its_run_read_and_what_differs() {
    let modules = Scratch::new("machine-modules");
    let names = ["read", "measured", "timed.py", "listed"];
    names.iter().for_each(|name| _ = modules.put(name, "1"));
    let text = format!(
        "machine_paths.'/m' = '{}'\njudges.good.never = 'bad'\nclient.b.command = 'echo bad'\nserver.a.ready.line = 'up'
        server.a.command = 'cd /m; echo *; cat read new; stat -c %s-%Y measured timed.py; echo up; sleep 99'",
        modules.path()
    );
    let scratch = cluster("machine-bundle", &text);
    run(&scratch, ONE_SEED).exits(1);
    assert_eq!(run(&scratch, "replay c-0.repro").exits(1).err, "");

    for (name, contents) in [("read", "2"), ("measured", "22"), ("listed", "22"), ("new", "")] {
        modules.put(name, contents);
    }
    std::fs::File::open(modules.file("timed.py")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    scratch.put(
        "c-0.repro",
        read_text(scratch.file("c-0.repro")).replace("processor = \"", "processor = \"Other "),
    );
    let ran = run(&scratch, "replay c-0.repro").exits(1);
    let named = ran
        .prints("the difference comes from")
        .err
        .lines()
        .skip(1)
        .filter_map(|line| line.split_whitespace().next());
    assert_eq!(Vec::from_iter(named), ["/m", "/m/measured", "/m/new", "/m/read", "/m/timed.py", "the"]);
}

#[test]
fn a_stored_bundle_and_campaign_with_a_machine_open() {
    let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/campaigns/machine");
    let scratch = Scratch::new("machine-stored");
    run(&scratch, &format!("merge '{stored}'")).exits(1).prints("replay stored.toml 0");
    run(&scratch, &format!("replay '{stored}/stored-0.repro'")).exits(1).prints("a-0 logged \"bad\"");
}

#[test]
fn the_length_of_the_cache_of_the_loader_moves_no_library() {
    let text =
        "machine_paths.'/etc/ld.so.cache' = 'ld.so.cache'\nclient.a.command = 'grep libc /proc/self/maps'";
    let scratch = cluster("machine-cache", text);
    let [short, long] = [0, 100_000].map(|added| {
        scratch.put("ld.so.cache", [crate::fakes::read("/etc/ld.so.cache"), vec![0; added]].concat());
        run(&scratch, "replay c.toml 0 --verbose --kind logs:").exits(0).prints("libc").out.clone()
    });
    assert_eq!(short, long);
}
