//! Changes that only some of the groups have made.

use crate::common::{Cluster, ask, assert_contains, free_ports, new_node, run, until};
use serde_json::{Value, json};
use std::fs;

/// Runs a command until its output contains `sentence`, and returns its exit code. With several groups no replica
/// executes every key, so the first one is asked.
#[track_caller]
fn tool(cluster: &Cluster, words: &[&str], sentence: &str) -> i32 {
    let server = format!("127.0.0.1:{}", cluster.nodes[0].clients);
    until(sentence, || {
        Some(run(&[words, &["--server", &server]].concat()))
            .filter(|outcome| outcome.all().contains(sentence))
    })
    .code
}

/// Sends a request to the leader of one group until its reply contains `sentence`.
#[track_caller]
fn in_group(cluster: &Cluster, group: &str, request: &str, sentence: &str) {
    let words: Vec<&str> =
        ["SEEDFAST", "GROUP", group, "MEMBER"].into_iter().chain(request.split(' ')).collect();
    cluster.first_reply(&words, |reply| reply.contains(sentence));
}

#[test]
fn a_removal_from_one_group_is_shown_and_has_to_be_finished_before_another_change() {
    let mut cluster = Cluster::formatted_with(3, &["--groups", "3"]);
    cluster.serve_all();
    in_group(&cluster, "1", "REMOVE 3", "was removed");
    tool(
        &cluster,
        &["member", "list"],
        "unfinished: replica 3 was not removed from groups 2, 3; run `member remove 3`",
    );
    let unfinished = || {
        let status: Value =
            serde_json::from_str(&ask(cluster.nodes[0].clients, &["SEEDFAST", "JSON"]).ok()?).ok()?;
        Some(status["unfinished"].clone())
    };
    until("the status", || {
        unfinished().filter(|found| *found == json!([{"change": "remove", "id": 3, "groups": [2, 3]}]))
    });
    let (node, entry) = new_node(4, &free_ports(4), &cluster.directory);
    for words in
        [&["member", "remove", "2"][..], &["member", "add", &entry, "--data", &node.data], &["upgrade"]]
    {
        assert_eq!(tool(&cluster, words, "another change is unfinished"), 1);
    }
    in_group(&cluster, "2", "REMOVE 2", "another change is unfinished");
    until("the removal", || (tool(&cluster, &["member", "remove", "3"], "") == 0).then_some(()));
    until("the status", || unfinished().filter(|found| *found == json!([])));
}

#[test]
fn an_interrupted_addition_cannot_be_served_and_is_finished_by_its_repetition() {
    let mut cluster = Cluster::formatted_with(1, &["--groups", "3"]);
    cluster.list.clear();
    cluster.serve_all();
    let (node, entry) = new_node(2, &free_ports(4), &cluster.directory);
    let add = ["member", "add", &entry, "--data", &node.data];
    // Another cluster with the same ID supplies the directory that a command leaves if it is killed after the first group.
    tool(&cluster, &add, "start it with");
    fs::rename(format!("{}/identity", node.data), format!("{}/unfinished", node.data)).unwrap();
    cluster.kill(0);
    let founder = fs::read_to_string(format!("{}/identity", cluster.nodes[0].data)).unwrap();
    cluster.list = founder.lines().find_map(|line| line.strip_prefix("members: ")).unwrap().into();
    cluster.erase(0);
    cluster.format(0, "16MiB", &["--groups", "3"]);
    cluster.list.clear();
    cluster.serve(0);
    in_group(&cluster, "1", &format!("ADD {entry}"), "was added");

    assert_contains(&run(&["serve", "--data", &node.data]).ended(2).error, &["`member add`"]);
    tool(&cluster, &["member", "list"], "unfinished: replica 2 was not added to groups 2, 3");
    assert_eq!(tool(&cluster, &["member", "remove", "1"], "another change is unfinished"), 1);
    assert_eq!(tool(&cluster, &add, "start it with"), 0);
    cluster.nodes.push(node);
    cluster.serve(1);
    until("three groups of two voters", || {
        let list =
            run(&["member", "list", "--server", &format!("127.0.0.1:{}", cluster.nodes[0].clients)]).out;
        (list.matches("  voter\n").count() == 3 && !list.contains("unfinished")).then_some(())
    });
}
