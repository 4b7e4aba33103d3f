//! The data directories and backups that each release has written (`dev/fixtures/`).

use crate::common::{Cluster, Node, ask, command, contents, free_ports, new_node, wait_until};
use seedfast_core::client::{Response, Status};
use seedfast_kv::resp::answer::{RespValue, take};
use seedfast_server::access::RespConnection;
use seedfast_testkit::fixtures::{Fixture, releases};
use seedfast_testkit::overlap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::{fs, path::Path};

/// Returns the clusters of all releases.
fn cases() -> impl Iterator<Item = Fixture> {
    let is_cluster = |case: &Fixture| !case.parts().is_empty();
    releases().into_iter().flat_map(|release| release.parts()).filter(is_cluster)
}

/// Returns the cluster of a fixture at free addresses, before its start.
pub(crate) fn unpack(case: &Fixture) -> Cluster {
    println!("{case:?}");
    let mut cluster = Cluster::unformatted(0);
    case.unpack(&cluster.directory.0);
    for id in 0..case.parts().len() as u8 {
        let (node, entry) = new_node(id, &free_ports(4), &cluster.directory);
        cluster.nodes.push(node);
        cluster.more.extend(["--peer".into(), entry]);
    }
    cluster
}

/// Returns the reply of the leader.
fn exchange(cluster: &Cluster, leader: &mut RespConnection, request: &[Vec<u8>]) -> RespValue {
    loop {
        leader.send(request).expect("it runs");
        match leader.receive().expect("it replies") {
            RespValue::Error(text) if crate::common::is_elsewhere(&format!("-{text}")) => {
                *leader = cluster.connect(cluster.leader()).expect("it runs")
            }
            reply => return reply,
        }
    }
}

/// Asserts that the cluster gives every reply that the release gave, and repeats the commands of its sessions.
fn compare(cluster: &Cluster, case: &Fixture) {
    for (request, stored) in case.exchanges("sessions") {
        let stored = Response::decode(&stored).expect("a response");
        wait_until("the session", || {
            let port = cluster.nodes[cluster.leader()].native;
            let (mut stream, mut length) =
                (TcpStream::connect(("127.0.0.1", port)).expect("it runs"), [0; 4]);
            stream.write_all(&request[0]).and_then(|()| stream.read_exact(&mut length)).expect("it responds");
            let mut bytes = vec![0; u32::from_le_bytes(length) as usize];
            stream.read_exact(&mut bytes).expect("it responds");
            let response = Response::decode(&bytes).expect("a response");
            let is_final = !matches!(response.status, Status::NotLeader | Status::InDoubt);
            assert!(
                !is_final || (response.status, response.payload) == (Status::Done, stored.payload),
                "{response:?}"
            );
            is_final
        });
    }
    let mut leader = cluster.connect(cluster.leader()).expect("it runs");
    // The number of keys comes first. It is complete only when every group has its leader.
    for (request, mut stored) in case.exchanges("keys").into_iter().rev() {
        let (reply, name) = (exchange(cluster, &mut leader, &request), request.join(&b' '));
        assert!(take(&mut stored) == Ok(Some(reply)), "{case:?}: {}", name.escape_ascii());
    }
}

/// Waits until all running replicas have the same state.
fn converge(cluster: &Cluster) {
    wait_until("equal states", || {
        let running = cluster.nodes.iter().filter(|node| node.child.is_some());
        let digest = |node: &Node| {
            let status: serde_json::Value =
                serde_json::from_str(&ask(node.clients, &["SEEDFAST", "JSON"]).ok()?).ok()?;
            Some(status["groups"][0]["replica"]["digest"].to_string())
        };
        let digests: Option<Vec<String>> = running.map(digest).collect();
        digests.is_some_and(|digests| digests.iter().all(|digest| *digest == digests[0]))
    });
}

fn backups(cluster: &Cluster) -> Vec<String> {
    (0..cluster.nodes.len() / 2 + 1).map(|id| cluster.directory.path(&format!("{id}.backup"))).collect()
}

/// Founds a cluster of one replica from backups, and starts it.
pub(super) fn found(backups: &[String], more: &str) -> Cluster {
    let mut new = Cluster::unformatted(1);
    let words = format!(
        "restore {} --found again --supersede --id 1 --cluster {} --data {{}} {more}",
        "{} ".repeat(backups.len()),
        new.list
    );
    let paths: Vec<&str> = backups.iter().chain([&new.nodes[0].data]).map(String::as_str).collect();
    command(&words, &paths).ended(0);
    new.serve_all();
    new
}

#[test]
fn directories_are_verified_unchanged_and_served_with_every_key_before_and_after_a_snapshot() {
    overlap::each(cases(), |case| {
        let mut cluster = unpack(&case);
        let before = contents(&cluster.directory.0);
        for path in cluster.nodes.iter().map(|node| &node.data).chain(&backups(&cluster)) {
            command("inspect {} --records", &[path]).ended(0);
            command("verify {}", &[path]).ended(0).with("sound: a replica starts from it");
        }
        command("verify {}", &[&cluster.directory.path("0/journal")]).ended(0);
        assert!(contents(&cluster.directory.0) == before);
        cluster.serve_all();
        compare(&cluster, &case);
        converge(&cluster);
        for node in &cluster.nodes {
            assert!(ask(node.clients, &["SEEDFAST", "SNAPSHOT"]).expect("it runs").contains("is durable"));
        }
        (0..cluster.nodes.len()).for_each(|index| cluster.restart(index));
        compare(&cluster, &case);
        cluster.succeed(&["upgrade"]);
        compare(&cluster, &case);
    });
}

#[test]
fn backups_are_restored_with_every_key_into_the_same_size_and_a_larger_one() {
    overlap::each(cases(), |case| {
        let old = unpack(&case);
        for size in ["", "--size 20MiB"] {
            compare(&found(&backups(&old), size), &case);
        }
    });
}

#[test]
fn a_cluster_of_every_release_takes_new_members_and_is_backed_up_and_restored() {
    overlap::each(releases().iter().map(|release| release.part("three")), |case| {
        let mut cluster = unpack(&case);
        cluster.serve_all();
        cluster.succeed(&["upgrade"]);
        let (node, entry) = new_node(3, &free_ports(4), &cluster.directory);
        let data = node.data.clone();
        cluster.succeed(&["member", "replace", "2", &entry, "--data", &data]);
        cluster.nodes.push(node);
        cluster.serve(3);
        wait_until("its vote", || !cluster.succeed(&["member", "list"]).contains("learner"));
        cluster.kill(2);
        cluster.succeed(&["leader", "move", "--to", "3"]);
        compare(&cluster, &case);
        converge(&cluster);

        // The backup of an added replica replaces it with the list that it has.
        let saved = [0, 3].map(|index| {
            cluster.kill(index);
            let file = cluster.directory.path(&format!("{index}.again"));
            command("backup {} --to {}", &[&cluster.nodes[index].data, &file]).ended(0);
            file
        });
        let identity = fs::read_to_string(Path::new(&data).join("identity")).expect("it has one");
        let list = identity.lines().find_map(|line| line.strip_prefix("members: ")).expect("it has members");
        cluster.erase(3);
        let replace = "restore {} --replace --id 3 --data {} --cluster {}";
        command(replace, &[&saved[1], &data, "3=127.0.0.1:1"])
            .ended(2)
            .with(&format!("which is {list}: correct it"));
        command(replace, &[&saved[1], &data, list]).ended(0);
        [0, 3].into_iter().for_each(|index| cluster.serve(index));
        compare(&cluster, &case);
        converge(&cluster);
        compare(&found(&saved, ""), &case);
    });
}

#[test]
fn a_cluster_of_the_first_release_locks_that_release_out_and_has_watches_and_replacements() {
    let case = releases()[0].part("three");
    let mut cluster = unpack(&case);
    let identity =
        |cluster: &Cluster| fs::read_to_string(cluster.directory.path("2/identity")).expect("it has one");
    let list = identity(&cluster)
        .lines()
        .find_map(|line| line.strip_prefix("members: "))
        .expect("members")
        .to_owned();
    cluster.serve_all();
    wait_until("the upgrade", || !identity(&cluster).contains("format: 1\n"));
    cluster.kill(2);
    cluster.erase(2);
    let format = "format --replacement --legacy --id 2 --name fixture --size 16MiB --cluster {} --data {}";
    command(format, &[&list, &cluster.nodes[2].data]).ended(0);
    cluster.serve(2);
    compare(&cluster, &case);
    for (is_changed, expected) in [(false, "OK"), (true, "(nil)")] {
        wait_until("a transaction without a change of the leader", || {
            let mut client =
                crate::common::Resp::connect(cluster.nodes[cluster.leader()].clients).expect("it runs");
            let mut ask = |words: &[&str]| client.ask(words).expect("it runs");
            ask(&["WATCH", "counter"]);
            if is_changed {
                cluster.ask(&["INCR", "counter"]);
            }
            ask(&["MULTI"]);
            ask(&["SET", "counter", "1", "EX", "1000"]);
            ask(&["EXEC"]) == expected
        });
    }
    converge(&cluster);
}

#[test]
fn a_full_store_of_the_first_release_keeps_its_capacity() {
    let mut cluster = unpack(&releases()[0].part("full"));
    cluster.serve_all();
    let value = "w".repeat(20_000);
    assert!(cluster.ask(&["SET", "other", &value]).starts_with("-OOM"));
    assert_eq!(cluster.ask(&["DEL", "0"]), "1");
    assert_eq!(cluster.ask(&["SET", "0", &value]), "OK");
}
