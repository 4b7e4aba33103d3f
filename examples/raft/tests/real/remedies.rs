//! Each remedy that a message about identity advises is followed. The cluster then takes writes, one more node fails, and
//! the writes are read ([`Site::assert_writes_survive`]). The store has the same tests, in its module `identity`.
//!
//! | the node | the advice | the test is in |
//! |---|---|---|
//! | has gone back in time | put the latest directory back; `readmit --accept-loss` | `incidents`, `forks` |
//! | | replace it | here |
//! | was readmitted, and waits | start the members; send a request | `forks` |
//! | remembers another history | replace it; put the right directory back | `forks` |
//! | | restore the cluster | here |
//! | waits for a founder | start it; `serve --absent` | here |
//! | is a late founder | start the others; `serve --absent` | here |
//! | was formatted again, or lacks a file | put the original back; replace it | here |
//! | | `format --rejoin`, if the protocol recovers lost data | `protocol/tests/protocol/members.rs` |
//! | was formatted again before the cluster formed | create all directories again; `serve --absent`, then replace it | here |
//! | is superseded | stop the restored nodes, and `readmit` | `incidents` |
//! | | put its directory aside | here |
//! | is of another installation, or a rival | stop one; restore with `--also-supersede` | `incidents` |
//! | is of a restore that has not formed | stop it; complete the restore | here |
//! | has an older or newer backup | restore from one backup; replace it | `incidents` |
//! | was restored twice | restore all under a new name | here |
//! | runs twice, or from before its move | stop the outdated one | here |

use crate::forks::with_refused_witness;
use crate::nodes::free_address;
use crate::site::{ALL, REVERTED, Site};
use crate::{connect, repeat_until};
use raft::StoreRequest::RemoveNode;
use raft::StoreResponse::Done;
use seedfast::prelude::NodeId;
use seedfast_node::launcher::{ChildProcess, run_to_success};

const LATE: &str = "votes only after it has met [1]: start them; if one is lost, name it at the start of this node, \
                    as in `serve --absent 1`";

#[test]
fn a_reverted_node_is_replaced() {
    let mut site = Site::new();
    site.back_up();
    site.start(&ALL);
    site.await_connected();
    site.put(1, 5);
    site.await_seen(0, 1);
    site.nodes.kill(&[1]);
    site.swap(&[1], "backup", "lost");
    site.start(&[1]);
    site.nodes.prints(1, REVERTED);
    site.nodes.kill(&[1]);
    site.replace(1);
    site.assert_value(1, Some(5));
    site.assert_writes_survive([0, 2, 3]);
}

#[test]
fn a_forked_cluster_is_restored_from_the_side_that_it_has_left() {
    let mut site = with_refused_witness();
    site.nodes.kill(&ALL);
    site.shell("mv raft-data forked");
    site.expect("restore --from forked/node-2 --found x --supersede", 2, "restore all nodes with --from-one");
    for node in ALL {
        let restore = format!(
            "restore --from-one forked/node-2 --found rescued --supersede --accept-loss --id {node} --cluster {}",
            site.nodes.cluster
        );
        site.expect(&restore, 0, "generation `rescued`");
    }
    site.start(&ALL);
    site.assert_value(1, Some(5));
    site.assert_writes_survive(ALL);
}

#[test]
fn a_forked_cluster_is_restored_from_the_side_that_has_gone_on() {
    let mut site = with_refused_witness();
    site.nodes.kill(&ALL);
    site.shell("mv raft-data forked");
    let restore = "restore --found rescued --supersede --from forked/node-";
    site.expect(&format!("{restore}2 --accept-loss"), 2, "restore only those, with --absent 2");
    [0, 1]
        .into_iter()
        .for_each(|node| site.expect(&format!("{restore}{node} --absent 2"), 0, "generation `rescued`"));
    site.start(&[0, 1]);
    site.assert_value(2, Some(6));
    site.replace(2);
    site.assert_writes_survive([0, 1, 3]);
}

#[test]
fn an_absent_founder_is_named_to_those_that_have_started() {
    let mut site = Site::unformatted();
    site.format(&ALL, "");
    site.start(&[0, 1]);
    site.await_reason("as in `serve --absent 2`");
    site.nodes.kill(&[0, 1]);
    for absent in ["0", "7"] {
        site.expect(&format!("serve --id 0 --absent {absent}"), 2, "is not among the other founders");
    }
    [0, 1].into_iter().for_each(|node| site.nodes.start_with(node, &["--absent", "2"]));
    site.put(1, 5);
    site.nodes.kill(&[0]);
    site.nodes.start_with(0, &["--absent", "2"]);
    site.nodes.prints(0, "--absent has no effect");
    site.start(&[2]);
    site.assert_writes_survive(ALL);
}

/// Returns a site that has formed without node 2. That has come while node 1 is down, and waits.
fn with_late_founder() -> Site {
    let mut site = Site::unformatted();
    site.format(&[0, 1], " --absent 2");
    site.start(&[0, 1]);
    site.put(1, 5);
    site.nodes.kill(&[1]);
    site.format(&[2], "");
    site.start(&[2]);
    site.await_reason(LATE);
    site
}

#[test]
fn a_late_founder_votes_once_it_has_met_all_that_were_present() {
    let mut site = with_late_founder();
    // That node 0 knows it by now changes nothing.
    site.nodes.kill(&[2]);
    site.start(&[2]);
    site.await_reason(LATE);
    site.start(&[1]);
    site.assert_writes_survive([1, 0, 2]);
}

#[test]
fn a_readmitted_node_does_not_wait_for_a_late_founder_that_waits_for_it() {
    let mut site = Site::unformatted();
    site.format(&[0, 1], " --absent 2");
    site.start(&[0, 1]);
    site.put(1, 5);
    site.nodes.kill(&[0]);
    site.shell("mkdir backup; cp -a raft-data/node-0 backup");
    site.start(&[0]);
    site.put(2, 6);
    site.await_seen(1, 0);
    site.nodes.kill(&[0]);
    site.swap(&[0], "backup", "lost");
    site.start(&[0]);
    site.await_stored(0, "excluded: reverted");
    site.nodes.kill(&[0]);
    site.expect("readmit --data raft-data/node-0 --accept-loss", 0, "takes part again");
    site.format(&[2], "");
    site.start(&[2]);
    site.await_reason("votes only after it has met [0]");
    site.start(&[0]);
    site.assert_value(2, Some(6));
    site.assert_writes_survive([1, 2, 0]);
}

#[test]
fn a_lost_founder_is_named_to_a_late_one() {
    let mut site = with_late_founder();
    site.nodes.kill(&[2]);
    site.nodes.start_with(2, &["--absent", "1"]);
    site.assert_value(1, Some(5));
    site.replace(1);
    site.assert_writes_survive([3, 0, 2]);
}

#[test]
fn a_late_founder_that_is_formatted_again_does_not_vote_with_the_founder_that_it_had_not_met() {
    let mut site = with_late_founder();
    site.nodes.kill(&[2]);
    site.nodes.start_with(2, &["--absent", "1"]);
    site.put(2, 6);
    site.nodes.kill(&[0, 2]);
    site.format(&[2], "");
    site.start(&[1, 2]);
    site.await_reason("votes only after it has met [0]");
    site.start(&[0]);
    site.nodes.refuses(2, "this node was formatted again");
    site.assert_value(2, Some(6));
}

#[test]
fn a_late_founder_does_not_wait_for_one_that_was_removed() {
    let mut site = Site::unformatted();
    site.format(&[0, 1], " --absent 2");
    site.start(&[0, 1]);
    site.put(1, 5);
    site.nodes.join(3, free_address());
    let mut client = connect(&site.nodes);
    repeat_until(&mut client, raft::StoreRequest::AddNode(NodeId(3)), Done);
    repeat_until(&mut client, RemoveNode(NodeId(1)), Done);
    site.nodes.kill(&[1]);
    site.format(&[2], "");
    site.start(&[2]);
    site.assert_writes_survive([3, 0, 2]);
}

/// Returns a site whose node 2 has met node 0 and was formatted again, all before node 1 came. Only node 0 runs.
fn formatted_again_before_forming() -> Site {
    let mut site = Site::unformatted();
    site.format(&ALL, "");
    site.start(&[0, 2]);
    site.await_stored(0, " 2=");
    site.nodes.kill(&[2]);
    site.format(&[2], "");
    site.start(&[2]);
    site.nodes.refuses(
        2,
        "no founder has been ready yet, stop all founders, and create all of their directories again",
    );
    site.nodes.prints(
        2,
        "otherwise start the others with `serve --absent 2`, and once they are ready, remove this node",
    );
    site
}

#[test]
fn founders_that_have_not_formed_are_all_formatted_again() {
    let mut site = formatted_again_before_forming();
    site.nodes.kill(&[0]);
    site.format(&ALL, "");
    site.start(&ALL);
    site.assert_writes_survive(ALL);
}

#[test]
fn founders_form_without_the_one_that_was_formatted_again_and_replace_it() {
    let mut site = formatted_again_before_forming();
    site.nodes.kill(&[0]);
    [0, 1].into_iter().for_each(|node| site.nodes.start_with(node, &["--absent", "2"]));
    site.replace(2);
    site.assert_writes_survive([0, 1, 3]);
}

#[test]
fn the_original_of_a_directory_or_of_a_file_is_put_back_or_else_the_node_is_replaced() {
    let mut site = Site::new();
    site.put(1, 5);
    site.nodes.kill(&[2]);
    site.shell("cp -a raft-data original");
    for (damage, advice) in [
        ("rm raft-data/node-2/identity", "put the file back"),
        ("tr '\\0' x < original/node-2/history | tr 0-9 x > raft-data/node-2/history", "put it back"),
    ] {
        site.shell(damage);
        site.expect("serve --id 2", 2, advice);
        site.shell("cp original/node-2/identity original/node-2/history raft-data/node-2");
    }
    site.format(&[2], "");
    site.start(&[2]);
    site.nodes
        .refuses(2, "put the original directory back; if it is lost, remove this node from the members");
    site.swap(&[2], "original", "formatted");
    site.start(&[2]);
    site.assert_writes_survive(ALL);

    site.start(&[1]);
    site.nodes.kill(&[2]);
    site.swap(&[2], "formatted", "lost");
    site.start(&[2]);
    site.nodes.refuses(2, "was formatted again");
    site.replace(2);
    site.assert_writes_survive([0, 1, 3]);
}

#[test]
fn a_restore_that_has_not_formed_is_stopped_or_completed_and_the_superseded_nodes_are_put_aside() {
    let mut site = Site::new();
    site.back_up();
    site.start(&[0, 1]);
    let mut restored = site.restore("--found fire --supersede", &[2]);
    restored.start(&[2]);
    site.nodes.prints(0, "complete it, or stop the restored node");
    restored.nodes.kill(&[2]);
    site.start(&[2]);
    site.assert_writes_survive(ALL);

    site.nodes.kill(&[2]);
    restored.start(&ALL);
    site.nodes.prints(0, "stop it, and put its directory aside");
    site.nodes.kill(&[0]);
    restored.assert_writes_survive(ALL);
}

#[test]
fn a_node_that_was_restored_twice_is_restored_with_all_under_a_new_name() {
    let mut site = Site::new();
    site.put(1, 5);
    site.back_up();
    let mut first = site.restore("--found first --supersede", &[]);
    first.start(&ALL);
    first.await_connected();
    first.nodes.kill(&[2]);
    first.shell("rm -r raft-data/node-2");
    let restore = format!("restore --found first --supersede --cluster {} --from", first.nodes.cluster);
    run_to_success(first.nodes.command(&restore).arg(site.directory.path().join("backup/node-2"))).unwrap();
    first.start(&[2]);
    first.nodes.refuses(2, "restore all nodes under a new name");
    drop(first);
    let mut second = site.restore("--found second --supersede --also-supersede first", &[]);
    second.start(&ALL);
    second.assert_value(1, Some(5));
    second.assert_writes_survive(ALL);
}

#[test]
fn the_outdated_one_of_two_copies_is_stopped() {
    let mut site = Site::new();
    site.nodes.kill(&[2]);
    site.shell("cp -a raft-data/node-2 copy");
    let former = site.nodes.addresses[&2].clone();
    site.nodes.start_with(2, &["--address", &free_address()]);
    site.await_connected();
    let mut serve = site.nodes.command(&format!("serve --data copy --address {former}"));
    let copy = ChildProcess::spawn(&mut serve, &site.directory.path().join("copy.log")).unwrap();
    site.nodes.prints(0, "stop the one that is outdated, and delete its directory");
    drop(copy);
    site.shell("rm -r copy");
    site.assert_writes_survive(ALL);
}
