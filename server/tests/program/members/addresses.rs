//! Replicas that move, and addresses that are mistyped.

use super::{refused, wait_for_list, wait_for_voters};
use crate::common::{Cluster, ask, assert_contains, free_ports, new_node, run, until};
use std::fs;

#[test]
fn a_replica_that_moves_with_its_disk_votes_before_any_other_one_has_its_address() {
    let (mut cluster, ports) = (Cluster::start(3), free_ports(2));
    assert_eq!(cluster.ask(&["SET", "color", "blue"]), "OK");
    cluster.more = vec!["--peer".into(), format!("2=127.0.0.1:{}/{}", ports[0], ports[1])];
    cluster.nodes[1].clients = ports[1];
    cluster.restart(1);
    cluster.more.clear();
    cluster.kill(0);
    cluster.restart(2);
    assert_eq!(cluster.ask(&["SET", "color", "red"]), "OK");
    cluster.succeed(&["leader", "move", "--to", "3"]);
    wait_for_list(&cluster, &format!("2=127.0.0.1:{}/127.0.0.1:{}  voter\n", ports[0], ports[1]));
    cluster.succeed(&["leader", "move", "--to", "2"]);
    let redirects = |cluster: &Cluster, port: u16| {
        ask(cluster.nodes[2].clients, &["GET", "color"])
            .ok()
            .filter(|reply| reply.ends_with(&format!(":{port}")))
    };
    until("a redirection", || redirects(&cluster, ports[1]));

    // Without the flag it is back at its first address.
    let first = cluster.list.split(',').nth(1).unwrap().rsplit('/').next().unwrap().parse().unwrap();
    cluster.nodes[1].clients = first;
    cluster.restart(1);
    cluster.succeed(&["leader", "move", "--to", "2"]);
    until("a redirection", || redirects(&cluster, first));
}

#[test]
fn a_learner_with_a_mistyped_peer_address_is_not_connected_until_it_is_corrected() {
    let (mut cluster, ports) = (Cluster::start(1), free_ports(5));
    cluster.list.clear();
    let (node, right) = new_node(2, &ports, &cluster.directory);
    let wrong = format!("2=127.0.0.1:{}/{}", ports[4], ports[1]);
    cluster.succeed(&["member", "add", &wrong, "--data", &node.data]);
    let data = node.data.clone();
    cluster.nodes.push(node);
    cluster.more = vec!["--listen-peers".into(), format!("127.0.0.1:{}", ports[0])];
    cluster.serve(1);
    assert_contains(&wait_for_list(&cluster, "restart it with --peer 2="), &["learner, not connected"]);

    // One correction is a new id in the same directory.
    cluster.succeed(&["member", "remove", "2"]);
    let wrong = wrong.replacen('2', "3", 1);
    refused(&cluster, &["member", "add", &wrong, "--data", &data], "stop that process first");
    cluster.kill(1);
    cluster.succeed(&["member", "add", &wrong, "--data", &data]);
    // The other one is the flag.
    cluster.more = vec!["--peer".into(), right.replacen('2', "3", 1)];
    cluster.serve(1);
    wait_for_voters(&cluster, &[1, 3]);
}

#[test]
fn the_tools_find_a_leader_with_a_mistyped_client_address_and_send_nothing_to_the_cluster_there() {
    let (mut cluster, other, ports) = (Cluster::start(1), Cluster::start(1), free_ports(4));
    cluster.list.clear();
    let (node, _) = new_node(2, &ports, &cluster.directory);
    let wrong = format!("2=127.0.0.1:{}/{}", ports[0], other.nodes[other.leader()].clients);
    cluster.succeed(&["member", "add", &wrong, "--data", &node.data]);
    cluster.nodes.push(node);
    cluster.more = vec!["--listen".into(), format!("127.0.0.1:{}", ports[1])];
    cluster.serve(1);
    wait_for_voters(&cluster, &[1, 2]);
    cluster.succeed(&["leader", "move", "--to", "2"]);
    let server = format!("127.0.0.1:{}", cluster.nodes[0].clients);
    let advice = format!("restart it with --peer 2=127.0.0.1:{}/127.0.0.1:{}", ports[0], ports[1]);
    let list = until(&advice, || {
        Some(run(&["member", "list", "--server", &server]).out).filter(|list| list.contains(&advice))
    });
    assert_contains(&list, &["\n1=", "\n2="]);
    until("the move", || {
        (run(&["leader", "move", "--to", "1", "--server", &server]).code == 0).then_some(())
    });
    assert_eq!(cluster.leader(), 0);
}

#[test]
fn an_address_that_cannot_work_is_refused_and_the_corrected_command_succeeds() {
    let cluster = Cluster::start(2);
    let (ports, taken) = (free_ports(4), cluster.nodes[1].clients);
    let (node, entry) = new_node(3, &ports, &cluster.directory);
    for (wrong, sentence) in [
        (format!("3=127.0.0.1:{}/{taken}", ports[0]), "replica 2 has this address"),
        (format!("3=localhost:{taken}/{}", ports[1]), "replica 2 has this address"),
        (format!("3=127.0.0.1:{0}/{0}", ports[0]), "give each its own port"),
        (format!("3=0.0.0.0:{}/{}", ports[0], ports[1]), "cannot connect"),
    ] {
        refused(&cluster, &["member", "add", &wrong, "--data", &node.data], sentence);
    }
    refused(&cluster, &["member", "replace", "9", &entry, "--data", &node.data], "replica 9 is not a member");
    assert!(fs::metadata(&node.data).is_err(), "a refused request leaves no directory");
    cluster.succeed(&["member", "add", &entry, "--data", &node.data]);
    refused(&cluster, &["leader", "move", "--to", "3"], "`member list` shows the voters");
}
