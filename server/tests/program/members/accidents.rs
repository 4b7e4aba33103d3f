//! Commands that are repeated, raced or mistyped cost neither the majority nor the data.

use super::{add, advised, refused, wait_for_list, wait_for_voters};
use crate::common::{
    Cluster, Node, ask, assert_contains, command, contents, free_ports, new_node, run, signal, until,
};
use serde_json::Value;
use std::fs;
use std::path::Path;

/// Formats a founder again, as provisioning would after its directory was lost, and serves it.
fn provision(cluster: &mut Cluster, list: &str, index: usize) {
    let data = cluster.nodes[index].data.clone();
    let _ = fs::remove_dir_all(&data);
    command("format --id {} --cluster {} --size 16MiB --data {}", &[&(index + 1).to_string(), list, &data])
        .ended(0);
    cluster.serve(index);
}

/// Sends writes to these replicas until all have ended with code 2, and asserts that none is acknowledged.
#[track_caller]
fn assert_never_serve(cluster: &mut Cluster, indexes: &[usize]) {
    until("their end", || {
        let mut codes = Vec::new();
        for index in indexes {
            let node = &mut cluster.nodes[*index];
            assert!(!ask(node.clients, &["SET", "color", "red"]).is_ok_and(|reply| reply == "OK"));
            codes.push(node.child.as_mut().unwrap().try_wait().unwrap().map(|status| status.code()));
        }
        codes.into_iter().collect::<Option<Vec<_>>>()
    })
    .into_iter()
    .for_each(|code| assert_eq!(code, Some(2)));
    indexes.iter().for_each(|index| cluster.nodes[*index].child = None);
}

#[test]
fn a_replacement_directory_is_listed_as_one_that_never_votes_and_counts_in_no_majority() {
    let mut cluster = Cluster::start(3);
    cluster.wait_until_ready();
    cluster.kill(2);
    cluster.erase(2);
    cluster.format(2, "16MiB", &["--replacement"]);
    cluster.serve(2);
    let list = wait_for_list(&cluster, "  replacement, never votes\n");
    assert_contains(&list, &["`member replace 3`"]);
    wait_for_voters(&cluster, &[1, 2]);
    let own: Value =
        serde_json::from_str(&ask(cluster.nodes[2].clients, &["SEEDFAST", "JSON"]).unwrap()).unwrap();
    assert_eq!(own["groups"][0]["members"][2]["learns_only"], true);
    refused(&cluster, &["member", "remove", "2"], "majority");
    refused(&cluster, &["leader", "move", "--to", "3"], "neither votes nor leads");
    // Replica 2 would have to stop before its successor can start.
    let (entry, data) =
        (cluster.list.split(',').nth(1).unwrap().replacen('2', "4", 1), cluster.directory.path("4"));
    refused(&cluster, &["member", "replace", "2", &entry, "--data", &data], "no majority runs without it");

    let (node, entry) = new_node(4, &free_ports(4), &cluster.directory);
    cluster.succeed(&["member", "replace", "3", &entry, "--data", &node.data]);
    cluster.nodes.push(node);
    cluster.list.clear();
    cluster.serve(3);
    wait_for_voters(&cluster, &[1, 2, 4]);
}

#[test]
fn no_voter_is_removed_just_after_another_one_has_stopped() {
    let cluster = Cluster::start(3);
    cluster.wait_for_peers();
    let leader = cluster.leader();
    let [stopped, other] = [1, 2].map(|offset| &cluster.nodes[(leader + offset) % 3]);
    // A stopped process keeps its connections, so only its silence shows it.
    signal(stopped.child.as_ref().unwrap(), "STOP");
    let reply = ask(cluster.nodes[leader].clients, &["SEEDFAST", "MEMBER", "REMOVE", &other.id.to_string()]);
    assert!(reply.as_ref().unwrap().starts_with("-ERR"), "{reply:?}");
    let mut cluster = cluster;
    let server = format!("127.0.0.1:{}", cluster.nodes[leader].clients);
    until("the list", || {
        run(&["member", "list", "--server", &server]).out.contains("voter, not responding").then_some(())
    });
    cluster.kill((leader + 1) % 3);
    assert_eq!(cluster.ask(&["SET", "color", "blue"]), "OK");
    let id = cluster.nodes[(leader + 1) % 3].id.to_string();
    cluster.succeed(&["member", "remove", &id]);
    assert_contains(&cluster.succeed(&["member", "remove", &id]), &["removed already"]);
    refused(&cluster, &["member", "remove", "9"], "not a member").ended(1);
}

#[test]
fn of_two_operators_with_one_id_only_one_gets_a_directory() {
    let mut cluster = Cluster::start(3);
    cluster.list.clear();
    let server = format!("127.0.0.1:{}", cluster.nodes[cluster.leader()].clients);
    let mut rivals = ["a", "b"].map(|name| {
        let (mut node, entry) = new_node(4, &free_ports(4), &cluster.directory);
        node.data = cluster.directory.path(name);
        (node, entry)
    });
    let request = |(node, entry): &(Node, String)| {
        run(&["member", "add", entry, "--data", &node.data, "--server", &server])
    };
    let winner = until("a winner", || {
        let outcomes = std::thread::scope(|scope| {
            rivals.each_ref().map(|rival| scope.spawn(|| request(rival))).map(|thread| thread.join().unwrap())
        });
        assert!(outcomes.iter().any(|outcome| outcome.code != 0));
        outcomes.iter().position(|outcome| outcome.code == 0)
    });
    rivals.swap(0, winner);
    let [(winner, entry), (loser, other)] = rivals;
    for entry in [&other, &entry] {
        refused(&cluster, &["member", "add", entry, "--data", &loser.data], "another request")
            .ended(2)
            .with("such as 5");
    }
    run(&["serve", "--data", &loser.data]).ended(2);
    assert_contains(&cluster.succeed(&["member", "add", &entry, "--data", &winner.data]), &["start it with"]);

    // A copy that has never run must not be started in the place of the voter.
    let copy = cluster.directory.path("copy");
    fs::create_dir(&copy).unwrap();
    for (path, bytes) in contents(Path::new(&winner.data)) {
        fs::write(Path::new(&copy).join(path.file_name().unwrap()), bytes).unwrap();
    }
    cluster.nodes.push(winner);
    cluster.serve(3);
    wait_for_voters(&cluster, &[1, 2, 3, 4]);
    refused(&cluster, &["member", "add", &entry, "--data", &copy], "never used again");
    cluster.succeed(&["member", "add", &entry, "--data", &cluster.nodes[3].data]);
}

#[test]
fn removed_founders_that_are_formatted_again_never_serve() {
    let mut cluster = Cluster::start(3);
    assert_eq!(cluster.ask(&["SET", "color", "blue"]), "OK");
    let list = std::mem::take(&mut cluster.list);
    for (old, voters) in [(1, [2, 3, 4]), (2, [3, 4, 5]), (3, [4, 5, 6])] {
        let (node, entry) = new_node(old + 3, &free_ports(4), &cluster.directory);
        cluster.succeed(&["member", "replace", &old.to_string(), &entry, "--data", &node.data]);
        cluster.nodes.push(node);
        cluster.serve(usize::from(old) + 2);
        wait_for_voters(&cluster, &voters);
        cluster.kill(usize::from(old) - 1);
    }
    // The members stay connected to the last one that was removed, and to no earlier one.
    for indexes in [[0, 1], [1, 2]] {
        indexes.iter().for_each(|index| provision(&mut cluster, &list, *index));
        assert_never_serve(&mut cluster, &indexes);
    }
    assert_contains(&cluster.log(1), &["was removed from a cluster that still runs", "member add"]);
    assert_eq!(cluster.ask(&["GET", "color"]), "blue");
}

#[test]
fn founders_that_are_formatted_again_at_the_addresses_of_their_successors_never_serve() {
    let mut cluster = Cluster::start(3);
    cluster.wait_until_ready();
    let list = std::mem::take(&mut cluster.list);
    for (index, voters) in [(0, [2, 3, 4]), (1, [3, 4, 5])] {
        cluster.kill(index);
        cluster.erase(index);
        let (old, new) = ((index + 1).to_string(), (index + 4).to_string());
        let entry = list.split(',').nth(index).unwrap().replacen(&old, &new, 1);
        cluster.succeed(&["member", "replace", &old, &entry, "--data", &cluster.nodes[index].data]);
        cluster.serve(index);
        wait_for_voters(&cluster, &voters);
    }
    (0..2).for_each(|index| cluster.kill(index));
    (0..2).for_each(|index| provision(&mut cluster, &list, index));
    assert_never_serve(&mut cluster, &[0, 1]);
}

#[test]
fn a_sole_founder_that_was_formatted_again_never_serves_however_often_it_is_started() {
    let mut cluster = Cluster::start(1);
    let list = std::mem::take(&mut cluster.list);
    add(&mut cluster, 2);
    cluster.serve(1);
    wait_for_voters(&cluster, &[1, 2]);
    cluster.kill(0);
    provision(&mut cluster, &list, 0);
    assert_never_serve(&mut cluster, &[0]);
    cluster.serve(0);
    assert_never_serve(&mut cluster, &[0]);
    assert_contains(&cluster.log(0), &["member replace 1 3="]);
}

#[test]
fn the_commands_that_are_advised_for_a_lost_directory_restore_its_vote() {
    let mut cluster = Cluster::formatted(3);
    let secret = cluster.directory.file("secret", b"0123456789abcdef0123456789abcdef\n");
    cluster.more = vec!["--peer-secret-file".into(), secret.clone()];
    cluster.serve_all();
    cluster.wait_until_ready();
    let list = std::mem::take(&mut cluster.list);
    cluster.kill(2);
    provision(&mut cluster, &list, 2);
    assert_never_serve(&mut cluster, &[2]);
    cluster.wait_for_log(0, "member replace 3 4=");
    let log = cluster.log(2);
    assert!(!log.contains("--replacement"), "a majority runs: {log}");
    let replace = advised(log.lines().last().unwrap());
    let out = until("the replacement", || Some(run(&replace)).filter(|outcome| outcome.code == 0)).out;
    let start = out.lines().last().unwrap().strip_prefix("start it with: seedfast-kv serve --data ").unwrap();
    assert_eq!(start, format!("{} --peer-secret-file {secret}", cluster.nodes[2].data));
    cluster.serve(2);
    wait_for_voters(&cluster, &[1, 2, 4]);
}

#[test]
fn the_directory_of_a_member_or_of_another_cluster_is_never_used_for_a_new_replica() {
    let (mut cluster, other) = (Cluster::start(3), Cluster::formatted(1));
    assert_eq!(cluster.ask(&["SET", "color", "blue"]), "OK");
    let leader = cluster.leader();
    cluster.kill(leader);
    let (entry, id) =
        (new_node(4, &free_ports(4), &cluster.directory).1, cluster.nodes[leader].id.to_string());
    for data in [&cluster.nodes[leader].data, &other.nodes[0].data] {
        let before = contents(Path::new(data));
        refused(&cluster, &["member", "replace", &id, &entry, "--data", data], "already a data directory")
            .ended(2);
        assert!(contents(Path::new(data)) == before);
    }
}

/// The ring that formats the directory interrupts the next system call of the thread.
#[test]
fn a_learner_is_added_and_removed_again_and_again_with_one_directory() {
    let cluster = Cluster::start(1);
    let (node, entry) = new_node(2, &free_ports(4), &cluster.directory);
    for id in (2..12).map(|id| id.to_string()) {
        cluster.tool(&["member", "add", &entry.replacen('2', &id, 1), "--data", &node.data]).ended(0);
        cluster.tool(&["member", "remove", &id]).ended(0);
    }
}
