//! Two histories of a directory never join, and the one in which a majority serves goes on.

use crate::site::{ALL, Site};
use crate::{connect, repeat_until};
use raft::StoreRequest::{HandOver, Snapshot};
use raft::StoreResponse::Done;
use seedfast::prelude::NodeId;

const OUTVOTED: &str = "node 2 takes no part, because the cluster has forked";

/// Returns a stopped site whose `backup` lacks the last start, in which key 1 got the value 5. Node 2 has seen that start.
fn after_lost_start() -> Site {
    let mut site = Site::new();
    site.back_up();
    site.start(&ALL);
    site.await_connected();
    site.put(1, 5);
    [0, 1].into_iter().for_each(|node| site.await_seen(2, node));
    site.nodes.kill(&ALL);
    site
}

/// Returns a site in which nodes 0 and 1 have gone back to the backup and have served, and refuse node 2.
pub(crate) fn with_refused_witness() -> Site {
    let mut site = after_lost_start();
    site.swap(&[0, 1], "backup", "lost");
    site.start(&[0, 1]);
    site.put(2, 6);
    site.start(&[2]);
    site.await_reason(OUTVOTED);
    for (node, line) in [(0, "fork: 2"), (1, "fork: 2"), (2, "fork: 0"), (2, "fork: 1")] {
        site.await_stored(node, line);
    }
    site
}

#[test]
fn a_majority_that_has_served_refuses_the_witness_also_after_restarts() {
    let mut site = with_refused_witness();
    for node in [0, 1] {
        site.nodes.prints(node, "the nodes [0, 1] refuse the nodes [2]");
    }
    site.nodes.kill(&ALL);
    site.start(&[2]);
    site.nodes.prints(2, "the nodes [0, 1] have gone on with another history");
    site.start(&[0, 1]);
    site.assert_value(2, Some(6));
    site.await_reason(OUTVOTED);
    site.nodes.kill(&[2]);
    site.nodes.kill(&[0]);
    site.start(&[0]);
    site.await_status(|status| status.matches("refuse the nodes [2]").count() == 2);
    site.assert_value(1, None);
}

#[test]
fn until_a_request_the_witness_wins() {
    let mut site = after_lost_start();
    site.swap(&[0, 1], "backup", "lost");
    site.start(&[0, 1]);
    site.await_status(|status| status.contains("2 of 3 members are ready"));
    site.start(&[2]);
    [0, 1].into_iter().for_each(|node| site.await_stored(node, "excluded: reverted"));
    site.nodes.kill(&[0, 1]);
    site.swap(&[0, 1], "lost", "wrong");
    site.start(&[0, 1]);
    site.assert_value(1, Some(5));
    site.assert_writes_survive([2, 0, 1]);
}

/// Returns a stopped site whose nodes 0 and 2 have written key 1 since the `backup`, while node 1 was down.
fn with_lagging_node() -> Site {
    let mut site = Site::new();
    site.back_up();
    site.start(&[0, 2]);
    site.put(1, 5);
    site.await_seen(2, 0);
    site.await_stored(0, "served: 2");
    site.await_stored(2, "served=2");
    site.nodes.kill(&[0, 2]);
    site
}

#[test]
fn a_node_that_has_served_with_a_reverted_one_refuses_the_witness_while_that_is_down() {
    let mut site = with_lagging_node();
    site.swap(&[0], "backup", "lost");
    site.start(&[0, 1]);
    repeat_until(&mut connect(&site.nodes), HandOver(NodeId(1)), Done);
    site.put(2, 6);
    site.await_stored(1, "served=2");
    site.nodes.kill(&[0]);
    site.start(&[2]);
    site.nodes.prints(1, "refuse the nodes [2], which remember another history of node 0");
    site.start(&[0]);
    site.await_reason(OUTVOTED);
    site.assert_value(2, Some(6));
}

#[test]
fn a_node_that_has_elected_a_leader_with_an_old_volume_stays_apart_from_the_witness() {
    let mut site = with_lagging_node();
    site.swap(&[0], "backup", "latest");
    // Node 1 accepts the copy, and commits an entry in the place of one that node 2 has committed.
    site.start(&[0, 1]);
    site.await_status(|status| status.contains("2 of 3 members are ready"));
    site.await_seen(1, 0);
    site.start(&[2]);
    site.await_stored(0, "excluded: reverted");
    site.nodes.prints(1, "refuse the nodes [2]");
    site.nodes.kill(&[0]);
    site.swap(&[0], "latest", "wrong");
    site.start(&[0]);
    site.await_reason("node 1 takes no part, because the cluster has forked");
    site.assert_value(1, Some(5));
}

#[test]
fn a_run_from_the_volume_of_an_abandoned_history_stops_none_of_the_others() {
    let mut site = after_lost_start();
    site.swap(&ALL, "backup", "abandoned");
    site.start(&ALL);
    site.await_connected();
    [0, 1].into_iter().for_each(|node| site.await_seen(node, 2));
    site.nodes.kill(&[2]);
    site.swap(&[2], "abandoned", "latest");
    site.start(&[2]);
    site.await_reason("if one of the nodes runs on the wrong directory, put the right one back");
    site.put(2, 6);
    site.nodes.kill(&[2]);
    site.swap(&[2], "latest", "wrong");
    site.start(&[2]);
    site.await_status(|status| !status.contains("forked"));
    site.assert_writes_survive(ALL);
}

#[test]
fn a_readmitted_node_waits_for_an_intact_member_that_only_pauses() {
    let mut site = after_lost_start();
    site.swap(&[0], "backup", "lost");
    site.start(&[1, 2, 0]);
    site.await_stored(0, "excluded: reverted");
    site.put(2, 6);
    site.nodes.kill(&[0]);
    site.expect("readmit --data raft-data/node-0 --accept-loss", 0, "takes part again");
    site.nodes.signal(1, "STOP");
    site.start(&[0]);
    site.await_reason("waits for the members [1], to which others are connected");
    site.nodes.signal(1, "CONT");
    site.assert_writes_survive([1, 2, 0]);
}

#[test]
fn a_readmitted_node_rejoins_only_after_a_lagging_member_has_caught_up() {
    let mut site = with_lagging_node();
    site.start(&[0, 2]);
    site.put(2, 6);
    site.await_stored(2, "served: 3");
    site.nodes.kill(&[0]);
    site.swap(&[0], "backup", "lost");
    site.start(&[0]);
    site.await_stored(0, "excluded: reverted");
    site.nodes.kill(&[0]);
    site.expect("readmit --data raft-data/node-0 --accept-loss", 0, "takes part again");
    site.start(&[1, 0]);
    site.await_reason("rejoins once the nodes [1, 2] have completed a request");
    site.put(3, 7);
    site.assert_writes_survive([1, 2, 0]);
    site.assert_value(2, Some(6));
}

/// Returns a stopped site whose nodes 0 and 1 have been readmitted. Node 2 has a checkpoint that they lack.
fn with_readmitted_majority() -> Site {
    let mut site = after_lost_start();
    site.start(&ALL);
    let mut client = connect(&site.nodes);
    repeat_until(&mut client, HandOver(NodeId(2)), Done);
    (10..60).for_each(|key| site.put(key, key));
    repeat_until(&mut client, Snapshot, Done);
    site.nodes.kill(&ALL);
    site.swap(&[0, 1], "backup", "lost");
    site.start(&[2, 0, 1]);
    [0, 1].into_iter().for_each(|node| site.await_stored(node, "excluded: reverted"));
    site.nodes.kill(&ALL);
    for node in [0, 1] {
        site.expect(&format!("readmit --data raft-data/node-{node} --accept-loss"), 0, "takes part again");
    }
    site
}

#[test]
fn a_witness_stays_out_of_a_readmitted_majority_even_before_a_request_and_is_replaced() {
    let mut site = with_readmitted_majority();
    site.start(&[0]);
    site.await_reason("waits for a majority: start the members [1, 2]");
    site.start(&[1]);
    site.await_status(|status| status.contains("2 of 3 members are ready"));
    site.start(&[2]);
    site.await_reason(OUTVOTED);
    site.await_reason("remove this node from the members");
    site.nodes.kill(&[2]);
    site.replace(2);
    site.await_status(|status| !status.contains("forked"));
    site.assert_writes_survive([0, 1, 3]);
}

#[test]
fn readmitted_nodes_join_their_witness_one_at_a_time_and_lose_nothing() {
    let mut site = with_readmitted_majority();
    site.start(&[2, 0]);
    site.await_stored(0, "with 2");
    site.start(&[1]);
    site.await_reason("rejoins once the nodes [0, 2] have completed a request");
    site.assert_value(59, Some(59));
    site.assert_writes_survive([2, 0, 1]);
}
