//! The files in `deploy/`: systemd accepts the unit, and replicas work under the system call filters.

use super::certificate;
use crate::common::{Cluster, Temporary, assert_contains, command, run, wait_until};
use seccompiler::BpfProgram;
use seedfast_testkit::skip;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::process::Command;
use std::{env, fs, thread};

fn deployed(name: &str) -> String {
    fs::read_to_string(format!("{}/../deploy/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap()
}

/// Returns what `systemd-analyze` prints. Without that program, the test is left out.
fn analyze(words: &[&str]) -> Option<String> {
    let output = Command::new("systemd-analyze").args(words).output();
    let output =
        output.inspect_err(|_| skip::leave_out("no systemd-analyze (Debian's package `systemd`)")).ok()?;
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.success(), "{text}");
    Some(text)
}

/// Returns the system calls that a name or a group of systemd stands for.
fn expand(name: &str) -> Option<Vec<String>> {
    if !name.starts_with('@') {
        return Some(vec![name.to_owned()]);
    }
    let text = analyze(&["syscall-filter", name])?;
    let members =
        text.lines().skip(1).map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    Some(members.map(expand).collect::<Option<Vec<_>>>()?.concat())
}

/// Returns the system calls that the unit allows.
fn allowed_by_unit() -> Option<BTreeSet<String>> {
    let mut allowed = BTreeSet::new();
    for list in deployed("systemd/seedfast-kv.service")
        .lines()
        .filter_map(|line| line.strip_prefix("SystemCallFilter="))
    {
        let calls = list.trim_start_matches('~').split(' ').map(expand).collect::<Option<Vec<_>>>()?.concat();
        match list.starts_with('~') {
            true => allowed.retain(|call| !calls.contains(call)),
            false => allowed.extend(calls),
        }
    }
    Some(allowed)
}

/// Returns the system calls that are added to the profile of a container.
fn added_for_containers() -> Vec<String> {
    let additions: Value = serde_json::from_str(&deployed("seccomp/io_uring.json")).unwrap();
    let [rule] = &additions["syscalls"].as_array().unwrap()[..] else { panic!("there is one rule") };
    assert_eq!(rule["action"], "SCMP_ACT_ALLOW");
    serde_json::from_value(rule["names"].clone()).unwrap()
}

/// Compiles a filter, unless this architecture lacks one of the calls.
fn filter(calls: &[&String], listed: Value, others: Value) -> Option<BpfProgram> {
    let rules: Vec<Value> = calls.iter().map(|call| json!({ "syscall": call })).collect();
    let text =
        json!({ "only": { "match_action": listed, "mismatch_action": others, "filter": rules } }).to_string();
    seccompiler::compile_from_json(text.as_bytes(), env::consts::ARCH.try_into().ok()?).ok()?.remove("only")
}

/// Calls `start` on a thread with the filter, which the processes that it starts inherit.
fn under<T: Send>(filter: &BpfProgram, start: impl FnOnce() -> T + Send) -> T {
    thread::scope(|scope| {
        scope.spawn(|| seccompiler::apply_filter(filter).map(|()| start()).unwrap()).join().unwrap()
    })
}

#[test]
fn systemd_accepts_the_unit_and_rates_it_as_hardened() {
    let directory = Temporary::new();
    let unit = deployed("systemd/seedfast-kv.service")
        .replace("/usr/local/bin/seedfast-kv", env!("CARGO_BIN_EXE_seedfast-kv"));
    let unit = directory.file("seedfast-kv.service", unit.as_bytes());
    // An unknown setting is only a warning. Others may concern the units of this machine.
    let Some(warnings) = analyze(&["verify", &unit]) else { return };
    assert!(!warnings.contains("seedfast-kv.service"), "{warnings}");
    analyze(&["security", "--offline=true", "--threshold=20", &unit]);
}

#[test]
fn the_units_give_up_only_on_exit_code_2() {
    for unit in ["systemd/seedfast-kv.service", "../crates/new/template/deploy/node.service"].map(deployed) {
        // systemd reads the limit of starts from the first section.
        let (general, service) = unit.split_once("\n[Service]\n").unwrap();
        assert_contains(general, &["\nStartLimitIntervalSec=0\n"]);
        assert_contains(service, &["\nRestart=on-failure\n", "\nRestartPreventExitStatus=2\n"]);
    }
}

#[test]
fn the_flags_for_the_unit_suffice_beyond_loopback() {
    let mut cluster = Cluster::formatted(1);
    let [own, _] = certificate(&cluster, "own");
    fs::copy(&own, cluster.directory.path("ca.pem")).unwrap();
    cluster.directory.file("password", b"of applications\n");
    let admins = cluster.directory.file("admins", b"of operators\n");
    let text = deployed("systemd/serve.env").replace("/etc/seedfast/", &cluster.directory.path(""));
    let flags = text.split('"').nth(1).unwrap().split_whitespace().filter(|word| *word != "\\");
    super::serve(&mut cluster, 0, &flags.chain(["--listen-peers", "0.0.0.0:0"]).collect::<Vec<_>>());
    let server = format!("127.0.0.1:{}", cluster.nodes[0].clients);
    let upgrade = ["upgrade", "--server", &server, "--tls-ca", &own, "--password-file", &admins];
    wait_until("an administrator's command", || run(&upgrade).code == 0);
}

/// The filter kills where the unit returns an error, so that no refused call goes unnoticed. Container runtimes allow
/// what ordinary services need except `io_uring`, so the unit's list without that stands in for their profiles.
#[test]
fn a_cluster_works_under_the_filter_of_the_unit_and_with_the_additions_for_containers() {
    let mut cluster = Cluster::unformatted(3);
    let Some(mut allowed) = allowed_by_unit() else { return };
    let added = added_for_containers();
    assert!(added.iter().all(|call| allowed.contains(call)), "the unit allows all of {added:?}");
    allowed.retain(|call| !call.starts_with("io_uring") || added.contains(call));
    let compile = |calls: &[&String]| filter(calls, json!("allow"), json!("kill_process"));
    let known: Vec<&String> = allowed.iter().filter(|call| compile(&[call]).is_some()).collect();
    let Some(filter) = compile(&known) else { return skip::leave_out("no filter for this architecture") };

    let [own, key] = certificate(&cluster, "peer");
    let flags = ["--peer-ca", &own, "--peer-cert", &own, "--peer-key", &key, "--rdma", "prefer"];
    // A name makes the replica call the resolver.
    let (record, named) =
        (cluster.directory.path("recordings"), format!("localhost:{}", cluster.nodes[2].clients));
    under(&filter, || {
        for (index, more) in
            [&["--record", &record][..], &["--busy-poll"], &["--listen", &named, "--runtime=portable"]]
                .into_iter()
                .enumerate()
        {
            cluster.format(index, "16MiB", if index == 1 { &["--nvm"] } else { &[] });
            super::serve(&mut cluster, index, &[&flags, more].concat());
        }
    });
    assert_eq!(cluster.ask(&["SET", "key", "value"]), "OK");
    cluster.ask(&["SEEDFAST", "SNAPSHOT"]);
    cluster.wait_for_peers();
    (0..3).for_each(|index| assert_eq!(cluster.terminate(index), Some(0)));
    under(&filter, || command("verify {}", &[&cluster.nodes[0].data])).ended(0);
}

#[test]
fn without_any_one_addition_a_replica_falls_back_unless_it_insists() {
    seedfast_testkit::needs_io_uring!();
    let added = added_for_containers();
    for call in &added {
        let mut cluster = Cluster::formatted(1);
        // This is EPERM.
        let refusing = filter(&[call], json!({ "errno": 1 }), json!("allow"));
        let Some(refusing) = refusing else { return skip::leave_out("no filter for this architecture") };
        let insist = || run(&["serve", "--runtime", "io_uring", "--data", &cluster.nodes[0].data]);
        under(&refusing, insist).ended(2).with(call);
        under(&refusing, || cluster.serve(0));
        assert_eq!(cluster.ask(&["SET", "key", "value"]), "OK");
        let log = cluster.wait_for_log(0, "using the portable runtime, because io_uring is forbidden");
        assert_eq!(log.lines().filter(|line| line.contains("ring ")).count(), 1, "{log}");
    }
}

#[test]
fn the_portable_runtime_works_where_io_uring_is_fatal() {
    let (mut cluster, added) = (Cluster::unformatted(1), added_for_containers());
    let fatal = filter(&added.iter().collect::<Vec<_>>(), json!("kill_process"), json!("allow"));
    let Some(fatal) = fatal else { return skip::leave_out("no filter for this architecture") };
    cluster.more = vec!["--runtime=portable".into()];
    under(&fatal, || {
        cluster.format(0, "16MiB", &[]);
        cluster.serve(0);
    });
    assert_eq!(cluster.ask(&["SET", "key", "value"]), "OK");
    assert_contains(&cluster.info(0), &["runtime:portable", "ring_has:nothing"]);
    assert_eq!(cluster.terminate(0), Some(0));
}
