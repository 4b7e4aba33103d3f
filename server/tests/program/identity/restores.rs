//! What a restored cluster means for the one that was backed up, and for its native clients.

use super::{assert_writes_survive, formed, readmit, restore, save, set, wait_for_exclusion};
use crate::common::{Cluster, Node, Resp, Temporary, command, encoded, free_ports, new_node, wait_until};
use crate::offline::releases::unpack;
use seedfast_core::client::{Request, Response, Status, Verb};
use seedfast_core::{NodeId, SessionId};
use seedfast_kv::native::frame::put_request;
use seedfast_kv::{Command, Reply};
use seedfast_server::client::Client;
use seedfast_server::launcher::{PATIENCE, loopback};
use seedfast_testkit::fixtures::{Fixture, releases};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

const INCREMENT: Command<'_> = Command::IncrementBy { key: b"counter", by: 1 };

/// Returns a stopped cluster of one replica whose key `color` is `blue`, and its backup.
fn saved_single() -> (Cluster, [String; 1]) {
    let mut cluster = Cluster::start(1);
    set(&cluster, "color", "blue");
    cluster.kill(0);
    let backup = save(&cluster, 0);
    (cluster, [backup])
}

/// Chooses a cluster of `count` replicas, of which the last one has the addresses of `former`.
fn on_machine_of(former: &Node, count: u8) -> Cluster {
    let mut cluster = Cluster::unformatted(count);
    let last = cluster.nodes.last_mut().expect("it has a replica");
    (last.peers, last.clients, last.native) = (former.peers, former.clients, former.native);
    cluster.list = cluster.nodes.iter().map(Node::entry).collect::<Vec<_>>().join(",");
    cluster
}

/// Restores all replicas of `cluster`, and waits until they serve.
fn restored(mut cluster: Cluster, backups: &[String], flags: &str) -> Cluster {
    for index in 0..cluster.nodes.len() {
        restore(&cluster, index, backups, flags).ended(0);
    }
    cluster.serve_all();
    cluster.wait_until_ready();
    cluster
}

fn client_of<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Client {
    Client::new(nodes.into_iter().zip(1..).map(|(node, id)| (NodeId(id), loopback(node.native))).collect())
}

#[track_caller]
fn increment(client: &mut Client) -> i64 {
    let reply = client.command(&encoded(&INCREMENT), PATIENCE).expect("the command is executed");
    let Ok(Reply::Integer(value)) = Reply::decode(&reply) else { panic!("{reply:?}") };
    value
}

/// Repeats a query, which must fail, until the error has this cause.
#[track_caller]
fn wait_for_refusal(client: &mut Client, cause: &str) {
    let query = encoded(&Command::Count);
    wait_until(cause, || {
        client.query(&query, Duration::from_secs(1)).expect_err("it is refused").to_string().contains(cause)
    });
}

/// Sends a command as a client of an earlier release does, which asks for no lineage.
fn status_without_introduction(node: &Node) -> Status {
    let (mut request, mut frame) = (Vec::new(), Vec::new());
    Request { verb: Verb::Once, acknowledged_below: 0, payload: &encoded(&INCREMENT) }.encode(&mut request);
    put_request(&mut frame, SessionId::NONE, 1, &request);
    let mut stream = TcpStream::connect(loopback(node.native)).expect("it runs");
    let mut length = [0; 4];
    stream.write_all(&frame).and_then(|()| stream.read_exact(&mut length)).expect("it responds");
    let mut response = vec![0; u32::from_le_bytes(length) as usize];
    stream.read_exact(&mut response).expect("it responds");
    Response::decode(&response).expect("a response").status
}

#[test]
fn a_restore_needs_one_intent_and_prints_the_age_of_its_backups() {
    let (_old, backup) = saved_single();
    let new = Cluster::unformatted(1);
    restore(&new, 0, &backup, "--found again").ended(2).with("--supersede").with("--separate");
    for flags in [
        "--found again --supersede --separate",
        "--found again --separate --also-supersede other",
        "--found again --supersede --also-supersede again",
        "--found again --supersede --absent 1",
        "--replace --supersede",
        "--replace --also-supersede other",
    ] {
        restore(&new, 0, &backup, flags).ended(2);
        assert!(!Path::new(&new.nodes[0].data).exists(), "{flags}");
    }
    restore(&new, 0, &backup, "--found again --supersede").ended(0).with("made at 2").with("s ago)");
}

#[test]
fn replicas_with_different_intents_form_no_cluster() {
    let (_old, backup) = saved_single();
    let mut new = Cluster::unformatted(2);
    restore(&new, 0, &backup, "--found again --supersede").ended(0);
    restore(&new, 1, &backup, "--found again --separate").ended(0);
    new.serve_all();
    for index in 0..2 {
        new.wait_for_log(index, "refused");
        new.wait_for_readyz(index, "503", "all of its founders");
    }
}

#[test]
fn the_backups_of_a_minority_need_a_flag() {
    let mut old = formed(&[]);
    old.kill(0);
    let (backup, new) = ([save(&old, 0)], Cluster::unformatted(1));
    restore(&new, 0, &backup, "--found again --supersede").ended(2).with("1 of 3").with("--accept-loss");
    assert!(!Path::new(&new.nodes[0].data).exists());
    restore(&new, 0, &backup, "--found again --supersede --accept-loss").ended(0).with("may be missing");
}

#[test]
fn a_rehearsal_at_an_address_of_production_gets_neither_its_clients_nor_its_replicas() {
    let mut production = formed(&[]);
    production.succeed(&["leader", "move", "--to", "3"]);
    let mut clients = [client_of(&production.nodes), client_of([&production.nodes[2]])];
    assert_eq!(increment(&mut clients[0]), 1);
    wait_until("a read at the third replica", || {
        production.succeed(&["leader", "move", "--to", "3"]);
        clients[1].query(&encoded(&Command::Count), Duration::from_secs(1)).is_ok()
    });
    production.kill(2);
    let backup = [save(&production, 2)];
    let flags = "--found rehearsal --separate --accept-loss";
    let rehearsal = restored(on_machine_of(&production.nodes[2], 3), &backup, flags);
    rehearsal.succeed(&["leader", "move", "--to", "3"]);
    let before = rehearsal.ask(&["GET", "counter"]);

    wait_for_refusal(&mut clients[1], "another installation");
    assert_eq!(status_without_introduction(&rehearsal.nodes[2]), Status::NotLeader);
    for round in 0..2 {
        production.restart(round);
        assert_eq!(increment(&mut clients[0]), 2 + round as i64);
    }
    production.wait_until_ready();
    assert_eq!(production.ask(&["GET", "counter"]), "3");
    assert_eq!(rehearsal.ask(&["GET", "counter"]), before);
    increment(&mut client_of(&rehearsal.nodes));
}

#[test]
fn a_new_client_uses_the_installation_that_has_a_majority_of_its_list() {
    let mut production = formed(&[]);
    production.kill(2);
    let flags = "--found drill --separate --accept-loss";
    let rehearsal = restored(Cluster::unformatted(1), &[save(&production, 2)], flags);
    let stranger = Cluster::start(1);
    stranger.wait_until_ready();
    let mut written = 0;
    for odd in [&rehearsal.nodes[0], &stranger.nodes[0]] {
        // Replica 3 is down, so no redirect names the id of the odd address.
        let own = [&production.nodes[0], &production.nodes[1]];
        for place in 0..3 {
            let mut list: Vec<_> =
                own.iter().zip(1..).map(|(node, id)| (NodeId(id), loopback(node.native))).collect();
            list.insert(place, (NodeId([0, 3, 4][place]), loopback(odd.native)));
            written += 1;
            assert_eq!(increment(&mut Client::new(list)), written);
        }
    }
    assert_eq!(production.ask(&["GET", "counter"]), written.to_string());

    production.kill(1);
    let list = [&production.nodes[0], &production.nodes[1], &rehearsal.nodes[0]];
    wait_for_refusal(&mut client_of(list), "several installations");
    production.kill(0);
    let list = [&production.nodes[0], &production.nodes[1], &rehearsal.nodes[0]];
    wait_for_refusal(&mut client_of(list), "only a cluster (generation: `drill`)");
}

#[test]
fn a_stale_majority_stops_serving_when_it_meets_its_successor_until_it_is_readmitted() {
    let mut old = formed(&[]);
    set(&old, "color", "blue");
    (0..3).for_each(|index| old.kill(index));
    let backups = [0, 1].map(|index| save(&old, index));
    (0..2).for_each(|index| old.serve(index));
    old.wait_until_ready();
    let mut connection = Resp::connect(old.nodes[old.leader()].clients).expect("it runs");
    assert_eq!(connection.ask(&["PING"]).expect("it runs"), "PONG");

    let mut new = restored(on_machine_of(&old.nodes[2], 3), &backups, "--found again --supersede");
    (0..2).for_each(|index| wait_for_exclusion(&old, index, "restored as `again`"));
    let closed = connection.reply().expect_err("a pending request would get no response");
    assert_eq!(closed.kind(), std::io::ErrorKind::UnexpectedEof);
    set(&new, "color", "red");

    (0..3).for_each(|index| new.kill(index));
    for index in 0..2 {
        old.restart(index);
        wait_for_exclusion(&old, index, "restored as `again`");
        assert_eq!(old.terminate(index), Some(0));
        readmit(&old, index, "").ended(0).with("serves again");
    }
    old.serve_all();
    assert_eq!(old.ask(&["GET", "color"]), "blue");
    assert_writes_survive(&mut old, [2, 0, 1]);
}

#[test]
fn rivals_stop_no_replica_and_get_no_client_until_a_restore_names_them() {
    let (mut old, backup) = saved_single();
    let mut first = restored(Cluster::unformatted(3), &backup, "--found first --supersede");
    first.kill(2);
    let mut second = restored(on_machine_of(&first.nodes[2], 3), &backup, "--found second --supersede");
    first.wait_for_log(0, "neither replaces the other");
    set(&first, "color", "red");
    set(&second, "color", "green");

    let addresses = [&old.nodes[0], &first.nodes[0], &second.nodes[0]];
    wait_for_refusal(&mut client_of(addresses), "neither replaces the other");

    (0..3).for_each(|index| second.kill(index));
    let flags = "--found third --supersede --also-supersede first";
    let mut third = restored(on_machine_of(&first.nodes[2], 3), &backup, flags);
    (0..2).for_each(|index| wait_for_exclusion(&first, index, "restored as `third`"));
    // The original is stale too, but has met no successor.
    old.serve(0);
    old.leader();
    let mut client = client_of(third.nodes.iter().chain(&old.nodes).chain(&first.nodes[..2]));
    assert_eq!(increment(&mut client), 1);
    assert_eq!(third.ask(&["GET", "counter"]), "1");
    assert_writes_survive(&mut third, [0, 1, 2]);
}

#[test]
fn a_client_follows_a_successor_with_a_new_session_and_never_returns() {
    let (mut old, backup) = saved_single();
    old.serve(0);
    let mut early = client_of(&old.nodes);
    assert_eq!(increment(&mut early), 1);
    old.kill(0);
    // The query notices the closed connection, which would leave a command in doubt.
    early.query(&encoded(&Command::Count), Duration::from_millis(100)).expect_err("no replica runs");

    // The backup lacks the session, so the restored cluster gives its id to another client.
    let mut new = restored(on_machine_of(&old.nodes[0], 1), &backup, "--found again --supersede");
    let mut late = client_of(&new.nodes);
    assert_eq!([increment(&mut late), increment(&mut late)], [1, 2]);
    assert_eq!([increment(&mut early), increment(&mut late)], [3, 4]);
    assert_eq!(status_without_introduction(&new.nodes[0]), Status::Done);

    new.kill(0);
    old.serve(0);
    old.leader();
    wait_for_refusal(&mut early, "an earlier generation");
}

#[test]
fn a_replica_that_joins_a_restored_cluster_belongs_to_its_generation() {
    let (_old, backup) = saved_single();
    let mut cluster = restored(Cluster::unformatted(1), &backup, "--found again --separate");
    let (node, entry) = new_node(2, &free_ports(4), &cluster.directory);
    cluster.succeed(&["member", "add", &entry, "--data", &node.data]);
    cluster.nodes.push(node);
    cluster.list.clear();
    let mut client = client_of(&cluster.nodes);
    assert_eq!(increment(&mut client), 1);
    cluster.serve(1);
    cluster.wait_until_ready();
    cluster.succeed(&["leader", "move", "--to", "2"]);
    assert_eq!(increment(&mut client), 2);
    assert_eq!(status_without_introduction(&cluster.nodes[1]), Status::NotLeader);
}

#[test]
fn backups_without_a_lineage_supersede_their_cluster() {
    let release = releases().into_iter().find(|release| release.name() == "0.1.7").expect("it has fixtures");
    let mut old = unpack(&release.part("three"));
    let backups = [0, 1].map(|id| old.directory.path(&format!("{id}.backup")));
    // The successor has other ids than its predecessor.
    let _new = restored(on_machine_of(&old.nodes[2], 1), &backups, "--found again --supersede");
    (0..2).for_each(|index| old.serve(index));
    (0..2).for_each(|index| wait_for_exclusion(&old, index, "restored as `again`"));
}

/// The stored backups are of two replicas with different histories of the first one.
#[test]
fn backups_of_version_3_keep_their_keys_and_their_histories() {
    let directory = Temporary::new();
    let fixture = Fixture::at(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/directories")).part("backup-3");
    assert_eq!(fixture.read("served")[16..20], 3_u32.to_le_bytes());
    let backups = ["served", "witness"].map(|name| directory.file(name, &fixture.read(name)));
    let (new, flags) = (Cluster::unformatted(1), "--found again --supersede --accept-loss");
    restore(&new, 0, &backups, flags).ended(1).with("the cluster has forked");
    assert_eq!(restored(new, &backups[..1], flags).ask(&["GET", "color"]), "red");
}

/// The stored backup is of a cluster that was restored as `stored`.
#[test]
fn a_backup_of_version_2_keeps_its_keys_and_its_generation() {
    let directory = Temporary::new();
    let fixture = Fixture::at(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/directories")).part("backup-2");
    let bytes = fixture.read("backup");
    assert_eq!(bytes[16..20], 2_u32.to_le_bytes());
    let backup = [directory.file("backup", &bytes)];
    command("verify {}", &[&backup[0]]).ended(0);
    let new = Cluster::unformatted(1);
    restore(&new, 0, &backup, "--found stored --supersede").ended(2).with("has had a generation `stored`");
    let new = restored(new, &backup, "--found again --supersede");
    assert_eq!(new.ask(&["GET", "color"]), "blue");
}
