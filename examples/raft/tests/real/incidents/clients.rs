//! Which cluster a new client, `status` and `format --join` choose from a list that spans two.

use crate::nodes::free_address;
use crate::site::{ALL, Site, assert_refused};
use crate::{PATIENCE, connect, repeat_until};
use raft::Raft;
use raft::StoreRequest::{Get, Put};
use raft::StoreResponse::{Value, Written};
use seedfast::Client;
use seedfast_node::identity::with_checksum;
use std::fs;

/// Returns a list whose nth node is that of the nth site.
fn list(sites: &[&Site]) -> String {
    sites.iter().zip(0..).map(|(site, node)| site.nodes.list(&[node])).collect::<Vec<_>>().join(",")
}

fn client_of(sites: &[&Site]) -> Client<Raft> {
    Client::new("raft", &list(sites)).unwrap().with_timeout(PATIENCE)
}

/// Returns a stopped cluster, and one that was restored from it as release 0.1.7 did, which stored no intent.
fn restored_without_intent() -> (Site, Site) {
    let mut original = Site::new();
    original.back_up();
    let mut restored = original.restore("--found rescued --supersede", &[]);
    for node in ALL {
        let data = restored.directory.path().join(format!("raft-data/node-{node}"));
        let identity = fs::read_to_string(data.join("identity")).unwrap();
        let body = identity[..identity.find("checksum: ").unwrap()].replace("intent: supersede\n", "");
        fs::write(data.join("identity"), with_checksum(body.replace("format: 4", "format: 3"))).unwrap();
        fs::remove_file(data.join("history")).unwrap();
    }
    restored.start(&ALL);
    restored.put(1, 6);
    (original, restored)
}

#[test]
fn a_rehearsal_in_the_list_is_never_used_without_a_majority_of_it() {
    let mut live = Site::new();
    live.back_up();
    live.start(&ALL);
    let mut drill = live.restore("--found drill --separate", &[]);
    drill.start(&ALL);
    drill.await_connected();
    live.await_connected();
    for (value, sites) in (1..).zip([[&drill, &live, &live], [&live, &drill, &live], [&live, &live, &drill]])
    {
        repeat_until(&mut client_of(&sites), Put(1, value), Written);
        assert_eq!(connect(&live.nodes).call(&Get(1)), Ok(Value(Some(value))));
        live.expect(
            &format!("status --cluster {} --timeout 60s --json", list(&sites)),
            0,
            "\"generation\": null",
        );
    }
    assert_eq!(client_of(&[&drill, &drill, &live]).call(&Get(1)), Ok(Value(None)));

    let tie = list(&[&drill, &live]);
    for side in ["(generation: `drill`) at", "(generation: the original) at"] {
        assert_refused(client_of(&[&drill, &live]), side);
        live.expect(&format!("status --cluster {tie} --timeout 60s"), 1, side);
    }
    let join = format!("format --id 3 --size 1MiB --address {} --timeout 60s --join", free_address());
    live.expect(&format!("{join} {tie}"), 2, "several installations");
    live.expect(&format!("{join} {}", list(&[&drill, &live, &live])), 0, "of cluster");
    live.shell("! grep -q drill raft-data/node-3/identity");

    // Production hangs, and later is down.
    [1, 2].into_iter().for_each(|node| live.nodes.signal(node, "STOP"));
    let client = assert_refused(client_of(&[&drill, &live, &live]), "only a cluster (generation: `drill`)");
    live.nodes.kill(&ALL);
    let mut client = assert_refused(client, "only a cluster (generation: `drill`)");
    live.start(&ALL);
    assert_eq!(client.call(&Get(1)), Ok(Value(Some(3))));
    assert_eq!(connect(&drill.nodes).call(&Get(1)), Ok(Value(None)));
}

#[test]
fn one_stale_node_does_not_lock_clients_out_of_a_generation_without_an_intent() {
    let (mut old, mut new) = restored_without_intent();
    new.nodes.kill(&ALL);
    old.start(&[0]);
    let mut early = assert_refused(client_of(&[&old, &old, &new]), "it responded");
    new.start(&ALL);
    new.await_connected();
    assert_eq!(early.call(&Get(1)), Ok(Value(Some(6))));
    for sites in [&[&old, &new, &new][..], &[&old, &old, &new], &[&old, &new]] {
        assert_eq!(client_of(sites).call(&Get(1)), Ok(Value(Some(6))));
        let status = format!("status --cluster {} --timeout 60s", list(sites));
        old.expect(&status, 0, "stale, because it belongs to an earlier generation");
    }
}

#[test]
fn an_ancestor_that_serves_keeps_a_generation_without_an_intent_from_winning_with_a_minority() {
    let (mut old, new) = restored_without_intent();
    old.start(&[0, 2]);
    old.put(1, 5);
    // Node 2 of the original is not listed.
    let both = "the original and `rescued`";
    assert_refused(client_of(&[&old, &new]), both);
    old.expect(&format!("status --cluster {} --timeout 60s", list(&[&old, &new])), 1, both);
    assert_eq!(connect(&old.nodes).call(&Get(1)), Ok(Value(Some(5))));
}
