//! Termination on request: a replica sends its pending replies and exits with code 0, and no acknowledged write is
//! lost.

use crate::common::{Cluster, Resp, ended, signal, until, wait_until};
use seedfast_server::launcher::ChildProcess;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

#[test]
fn a_replica_that_terminates_under_load_loses_no_acknowledged_write() {
    let mut cluster = Cluster::start(3);
    let leader = cluster.leader();
    let port = cluster.nodes[leader].clients;
    let in_flight = Arc::new(AtomicU64::new(0));
    let clients: Vec<_> = (0..4)
        .map(|client| {
            let in_flight = in_flight.clone();
            thread::spawn(move || {
                let mut resp = Resp::connect(port).expect("it runs");
                let (mut sent, mut acknowledged) = (0, Vec::new());
                // Bursts of eight, until the connection ends.
                'connection: loop {
                    for _ in 0..8 {
                        let key = format!("{client}:{sent}");
                        if resp.send(&["SET", &key, &sent.to_string()]).is_err() {
                            break 'connection;
                        }
                        sent += 1;
                    }
                    for number in sent - 8..sent {
                        match resp.reply().as_deref() {
                            Ok("OK") => acknowledged.push((format!("{client}:{number}"), number)),
                            Ok(_) => {}
                            Err(_) => break 'connection,
                        }
                    }
                    in_flight.fetch_add(8, Ordering::Relaxed);
                }
                acknowledged
            })
        })
        .collect();
    wait_until("load", || in_flight.load(Ordering::Relaxed) > 400);
    assert_eq!(cluster.terminate(leader), Some(0));
    let acknowledged: Vec<_> =
        clients.into_iter().flat_map(|client| client.join().expect("no thread panicked")).collect();
    let log = cluster.log(leader);
    assert!(log.contains("shutting down") && log.contains("stopped on request"), "{log}");
    assert!(!log.contains("before they received all responses"), "{log}");
    assert!(acknowledged.len() >= 400);
    cluster.serve(leader);
    for (key, value) in acknowledged.iter().step_by(7) {
        assert_eq!(cluster.ask(&["GET", key]), value.to_string());
    }
}

#[test]
fn a_replica_terminates_on_sigint_and_at_the_end_of_its_standard_input() {
    let mut cluster = Cluster::start(1);
    cluster.leader();
    let mut child = cluster.nodes[0].child.take().expect("it runs");
    signal(&child, "INT");
    assert_eq!(ended(&mut child), Some(0));

    let node = &cluster.nodes[0];
    let mut child = crate::common::program()
        .args(["serve", "--with-parent", "--id", "1", "--cluster", &cluster.list, "--data", &node.data])
        .stdin(std::process::Stdio::piped())
        .stderr(std::process::Stdio::null())
        .spawn()
        .map(ChildProcess::from)
        .expect("the program starts");
    until("a leader", || {
        crate::common::ask(node.clients, &["SET", "key", "value"]).ok().filter(|reply| reply == "OK")
    });
    drop(child.stdin.take());
    assert_eq!(ended(&mut child), Some(0));
}

#[test]
fn a_replica_that_was_started_with_nohup_continues_after_sighup() {
    let mut cluster = Cluster::formatted(1);
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", "trap '' HUP && exec \"$0\" \"$@\"", env!("CARGO_BIN_EXE_seedfast-kv")]);
    shell.args(["serve", "--id", "1", "--cluster", &cluster.list, "--data", &cluster.nodes[0].data]);
    let child = shell.stderr(std::process::Stdio::null()).spawn().expect("a shell");
    cluster.nodes[0].child = Some(child.into());
    cluster.leader();
    signal(cluster.nodes[0].child.as_ref().expect("it runs"), "HUP");
    assert_eq!(cluster.ask(&["SET", "key", "value"]), "OK");
    assert_eq!(cluster.terminate(0), Some(0));
}

#[test]
fn a_leader_that_terminates_has_a_successor_by_then() {
    let mut cluster = Cluster::start(3);
    let leader = cluster.leader();
    cluster.wait_for_peers();
    assert_eq!(cluster.terminate(leader), Some(0));
    let leads = |index: usize| cluster.info(index).contains("paxos_leads:1");
    assert!(leads((leader + 1) % 3) || leads((leader + 2) % 3));
}
