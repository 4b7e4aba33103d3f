//! `/readyz` on real processes: 200 means that the replica votes, has its state and has caught up.

use crate::common::{Cluster, ask, free_ports, get, new_node, signal, until};
use seedfast_testkit::links::{LinkFault, LinkProxies};

/// Returns the body of the response to `/readyz`: `ready`, or the reason why the replica is not.
fn readiness(cluster: &Cluster, index: usize) -> Option<String> {
    let (status, body) =
        get(cluster.nodes[index].metrics, "/readyz").ok().filter(|(_, body)| !body.is_empty())?;
    assert_eq!(
        status,
        if body == "ready\n" { "HTTP/1.1 200 OK" } else { "HTTP/1.1 503 Service Unavailable" }
    );
    Some(body)
}

#[track_caller]
fn wait_for_reason(cluster: &Cluster, index: usize, reason: &str) {
    until(reason, || {
        let body = readiness(cluster, index)?;
        assert_ne!(body, "ready\n", "instead of: {reason}");
        body.contains(reason).then_some(())
    });
}

/// Returns the number of keys that a replica has as soon as it is ready.
#[track_caller]
fn keys_when_ready(cluster: &Cluster, index: usize) -> usize {
    // The requests follow each other without a pause, because a premature answer would be wrong only for a moment.
    until("readiness", || (0..50).find(|_| readiness(cluster, index).is_some_and(|body| body == "ready\n")));
    let (_, metrics) = get(cluster.nodes[index].metrics, "/metrics").expect("it runs");
    let keys = metrics.lines().filter(|line| line.starts_with("seedfast_keys"));
    keys.map(|line| line.rsplit(' ').next().and_then(|count| count.parse::<usize>().ok()).expect("a count"))
        .sum()
}

fn write(cluster: &Cluster, keys: std::ops::Range<usize>, bytes: usize) {
    let value = "v".repeat(bytes);
    keys.for_each(|key| assert_eq!(cluster.anywhere(&["SET", &format!("key{key}"), &value]), "+OK"));
}

#[test]
fn a_restarted_replica_is_ready_only_with_its_snapshot_and_all_that_it_missed_in_every_group() {
    let mut cluster = Cluster::formatted_with(3, &["--groups", "2"]);
    cluster.serve_all();
    write(&cluster, 0..20, 100_000);
    until("the keys", || (keys_when_ready(&cluster, 0) == 20).then_some(()));
    until("a snapshot", || {
        ask(cluster.nodes[0].clients, &["SEEDFAST", "SNAPSHOT"]).ok().filter(|reply| !reply.starts_with('-'))
    });
    // First it can learn the missed slots from a log. Then they exceed any log, and it has to fetch a snapshot.
    for (keys, times) in [(20..25, 1), (25..30, 25)] {
        cluster.kill(0);
        (0..times).for_each(|_| write(&cluster, keys.clone(), 100_000));
        cluster.serve(0);
        assert_eq!(keys_when_ready(&cluster, 0), keys.end);
    }
}

#[test]
fn a_replica_that_was_paused_is_ready_only_with_all_that_it_missed() {
    let cluster = Cluster::start(3);
    let paused = (cluster.leader() + 1) % 3;
    keys_when_ready(&cluster, paused);
    let (child, leader) = (cluster.nodes[paused].child.as_ref().expect("it runs"), (paused + 2) % 3);
    signal(child, "STOP");
    // No command may be sent to the paused replica, which would not respond.
    let set = |key: &str, value: &str| {
        let others = [leader, (paused + 1) % 3].map(|index| cluster.nodes[index].clients);
        until("a write", || {
            others.into_iter().find(|port| ask(*port, &["SET", key, value]).is_ok_and(|reply| reply == "OK"))
        });
    };
    (0..150).for_each(|_| set("often", &"v".repeat(100_000)));
    set("last", "1");
    std::thread::sleep(std::time::Duration::from_millis(700));
    signal(child, "CONT");
    assert_eq!(keys_when_ready(&cluster, paused), 2);
}

#[test]
fn a_replica_on_a_replacement_directory_is_never_ready() {
    let mut cluster = Cluster::start(3);
    write(&cluster, 0..1, 1);
    cluster.kill(2);
    cluster.erase(2);
    cluster.format(2, "16MiB", &["--replacement"]);
    cluster.serve(2);
    until("the key", || cluster.info(2).contains("db0:keys=1,").then_some(()));
    wait_for_reason(&cluster, 2, "never votes");
}

#[test]
fn a_new_replica_is_ready_from_its_promotion_to_its_removal() {
    let mut cluster = Cluster::start(1);
    cluster.list.clear();
    write(&cluster, 0..10, 100_000);
    let (node, entry) = new_node(2, &free_ports(4), &cluster.directory);
    cluster.succeed(&["member", "add", &entry, "--data", &node.data]);
    cluster.nodes.push(node);
    cluster.kill(0);
    cluster.serve(1);
    wait_for_reason(&cluster, 1, "is a learner");
    cluster.serve(0);
    assert_eq!(keys_when_ready(&cluster, 1), 10);
    cluster.succeed(&["member", "remove", "2"]);
    until("the removal", || readiness(&cluster, 1).filter(|body| body.contains("was removed")));
}

#[test]
fn no_replica_may_stop_while_a_needed_one_hangs() {
    let cluster = Cluster::start(3);
    let wait_for_answer = |index: usize, part: &str| {
        until(part, || {
            get(cluster.nodes[index].metrics, "/stoppable").ok().filter(|(_, body)| body.starts_with(part))
        });
    };
    (0..3).for_each(|index| wait_for_answer(index, "stoppable"));
    let child = cluster.nodes[2].child.as_ref().expect("it runs");
    signal(child, "STOP");
    (0..2).for_each(|index| wait_for_answer(index, "not stoppable: replica 3 does not respond"));
    signal(child, "CONT");
    (0..3).for_each(|index| wait_for_answer(index, "stoppable"));
}

#[test]
fn a_replica_may_not_stop_while_the_link_between_the_other_two_is_broken() {
    let mut cluster = Cluster::formatted_with(3, &[]);
    let proxies = LinkProxies::default();
    for (index, port) in free_ports(3).into_iter().enumerate() {
        proxies.forward(cluster.nodes[index].peers, port);
        cluster.more = vec!["--listen-peers".into(), format!("127.0.0.1:{port}")];
        cluster.serve(index);
    }
    let wait_for_answer = |index: usize, part: &str| {
        until(part, || {
            get(cluster.nodes[index].metrics, "/stoppable").ok().filter(|(_, body)| body.starts_with(part))
        });
    };
    for (from, to, fault) in [(1, 2, LinkFault::Silence), (2, 1, LinkFault::Reset)] {
        (0..3).for_each(|index| wait_for_answer(index, "stoppable"));
        proxies.inject(from, to, fault);
        wait_for_answer(2, "not stoppable: the link between node 1 and node 2");
        proxies.heal();
    }
    (0..3).for_each(|index| wait_for_answer(index, "stoppable"));
}
