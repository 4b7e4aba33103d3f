//! Other installations, stale generations and copied directories can do nothing to a cluster or its clients.

use crate::connections::send;
use crate::members::club::Request::{Echo, Lead};
use crate::members::{ClubSite, number, set_members};
use crate::processes::{Request, Response, Running, Site, Tally, wait_for};
use seedfast_boundary::{NodeId, SessionId};
use seedfast_node::launcher::PATIENCE;
use seedfast_protocol::{CallError, Client};
use seedfast_runtime::frame::put_request;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

const ADD: Request = Request::Add { amount: 1 };

fn shell(site: &Site, line: &str) {
    assert!(Command::new("sh").args(["-c", line]).current_dir(site.path("")).status().unwrap().success());
}

/// Waits until the node of a directory has stored that its founding or generation has formed.
fn await_formed(site: &Site, data: &str) {
    let is_formed = || fs::read_to_string(site.path(data).join("history")).ok()?.find("formed: true");
    wait_for("a founding", is_formed);
}

#[track_caller]
fn assert_runs(node: &mut Running) {
    assert!(node.process.try_wait().unwrap().is_none(), "{}", node.output());
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, CallError>, part: &str) {
    assert!(matches!(&result, Err(CallError::NotExecuted(why)) if why.contains(part)), "{result:?}");
}

#[test]
fn two_installations_with_one_id_refuse_each_other_and_a_client_keeps_to_its_own() {
    let site = Site::new();
    let first = [0, 1, 2].map(|node| site.serve(node, ""));
    (0..3).for_each(|node| await_formed(&site, &format!("tally-data/node-{node}")));
    let mut client = site.client();
    assert_eq!(client.call(&ADD), Ok(Response::Number(1)));
    drop(first);
    shell(&site, "mv tally-data first");
    let mut second = [0, 2].map(|node| site.serve(node, ""));
    [0, 2].iter().for_each(|node| await_formed(&site, &format!("tally-data/node-{node}")));
    assert_refused(client.call(&ADD), "another installation");

    let mut stranger = site.start("serve --with-parent --data first/node-1");
    stranger.prints("because it belongs to another installation");
    second[0].prints("because it belongs to another installation");
    second.iter_mut().chain([&mut stranger]).for_each(assert_runs);
    assert_eq!(site.client().call(&Request::Senders).map(drop), Ok(()));
}

#[test]
fn founders_on_reused_machines_are_not_ended_by_the_cluster_that_has_left_them() {
    let club = ClubSite::new("club");
    let founders = [0, 1, 2].map(|node| club.serve(node, ""));
    (0..3).for_each(|node| await_formed(&club.site, &format!("tally-data/node-{node}")));
    club.format(3, "--join @0 --address @3 --data spare");
    let spare = club.start("serve --with-parent --data spare");
    club.ping("3=@3", 0);
    assert_eq!(club.client("0=@0").call(&set_members(1, &[3, 4])), number(1));
    spare.prints("the members are [3, 4]");
    wait_for("the book", || fs::read_to_string(club.site.path("spare/addresses")).ok()?.find("members: 1"));
    drop((founders, spare));
    shell(&club.site, "rm -r tally-data");

    // The spare reaches no member, so it keeps trying all former addresses.
    let mut spare = club.start("serve --with-parent --data spare");
    spare.prints("listening");
    let mut founders = [0, 1].map(|node| club.serve(node, ""));
    club.ping("0=@0", 1);
    founders.iter_mut().chain([&mut spare]).for_each(assert_runs);
    assert!(!founders[0].output().contains("node 3"), "{}", founders[0].output());
}

#[test]
fn a_restore_refuses_stale_nodes_and_a_client_follows_it_and_never_goes_back() {
    let club = ClubSite::new("club");
    let site = &club.site;
    let original = [0, 1, 2].map(|node| club.serve(node, ""));
    (0..3).for_each(|node| await_formed(site, &format!("tally-data/node-{node}")));
    drop(original);
    shell(site, "cp -a tally-data backup");
    let original = [0, 1, 2].map(|node| club.serve(node, ""));
    let mut client = club.client("CLUSTER");
    assert_eq!(client.call(&set_members(7, &[0, 1])), number(7));
    assert_eq!(client.call(&Lead), number(1));
    drop(original);
    shell(site, "mv tally-data stale");

    let restore = |node, name: &str| {
        let line =
            format!("restore --from backup/node-{node} --found {name} --supersede --cluster 0=@0,1=@3,2=@2");
        club.expect(&line, 0, "writes after the backup are missing");
    };
    (0..3).for_each(|node| restore(node, "fire"));
    let restored = [0, 1, 2].map(|node| club.serve(node, "--cluster CLUSTER"));
    (0..3).for_each(|node| await_formed(site, &format!("tally-data/node-{node}")));
    assert_eq!(client.call(&set_members(1, &[0, 1, 2])), number(1));
    assert_eq!(client.call(&Lead), number(2));

    let mut stale = club.start("serve --with-parent --data stale/node-1");
    stale.prints("a later generation of this cluster (`fire`, not the original)");
    restored[0].prints("an earlier generation of this cluster (the original, not `fire`)");
    let status = club.expect("status --cluster CLUSTER --timeout 60s", 0, "generation: fire");
    assert!(status.contains("stale, because it belongs to an earlier generation"), "{status}");
    assert_runs(&mut stale);

    // A spare inherits the generation, and a node that is restored twice has lost its promises.
    club.format(4, "--join @0 --address @4");
    let spare = club.serve(4, "");
    club.ping("4=@4", 2);
    let [first, second, third] = restored;
    drop(third);
    shell(site, "rm -r tally-data/node-2");
    restore(2, "fire");
    club.expect("serve --id 2", 2, "restore all nodes under a new name");

    drop((first, second, spare));
    let stale = club.start("serve --with-parent --data stale/node-0");
    stale.prints("listening");
    let mut client = client.with_timeout(Duration::from_secs(2));
    wait_for("a refusal of the stale node", || {
        client.call(&Echo(1)).unwrap_err().to_string().find("an earlier generation")
    });
}

#[test]
fn fixed_members_are_restored_at_new_addresses_and_wrong_attempts_change_nothing() {
    let site = Site::new();
    let node = site.serve(0, "");
    assert_eq!(site.client().call(&ADD), Ok(Response::Number(1)));
    site.expect(
        "restore --from tally-data/node-0 --found fire --supersede --data new",
        2,
        "stop the node first",
    );
    drop(node);
    shell(&site, "mv tally-data/node-0 backup && cp -a backup copy");
    for (flags, part) in [
        ("--from missing", "unpack an archive first"),
        ("--from backup --id 1", "it is of node 0, not of node 1"),
        ("--from backup --cluster 0=a:1,1=b:1", "its members are fixed"),
        ("--from backup --data backup", "already a data directory"),
        ("--from backup --from-one backup --id 0 --cluster CLUSTER", "cannot be used with"),
        ("--from-one backup --id 0 --cluster CLUSTER", "does not declare `Protocol::founds_again`"),
        ("", "--from"),
    ] {
        site.expect(&format!("restore --found fire --supersede {flags}"), 2, part);
        assert!(!site.path("tally-data/node-0").exists());
    }

    // This is what a kill leaves. A complete directory is accepted until its node has run.
    shell(&site, "mkdir new && touch new/unfinished new/journal new/types.new new/incarnation-9");
    site.expect("serve --data new", 2, "run that command again");
    let other = Site::new();
    let restore = format!(
        "restore --from backup --found fire --supersede --data new --accept-loss --absent 1,2 --cluster {}",
        other.cluster
    );
    site.expect(&restore, 0, "node 0 of generation `fire`");
    site.expect(&restore, 0, "node 0 of generation `fire`");
    let node = site.start("serve --with-parent --data new");
    assert_eq!(other.client().call(&ADD), Ok(Response::Number(2)));
    drop(node);
    site.expect(&restore, 2, "already a data directory");
    site.expect("restore --from new --found fire --supersede", 2, "give --found a new name");
    shell(&site, "diff -r backup copy && test -e new/incarnation-2");
}

#[test]
fn of_two_copies_of_a_directory_the_peers_keep_one_and_name_both() {
    let club = ClubSite::new("club");
    let [first, second] = [0, 1].map(|node| club.serve(node, ""));
    club.ping("0=@0", 1);
    drop(second);
    shell(&club.site, "cp -a tally-data/node-1 moved");
    let moved = club.serve(1, "--data moved --address @3");
    club.ping("1=@3", 0);
    first.prints(&club.expand("node 1 is at @3"));
    assert!(!first.output().contains("two processes"), "{}", first.output());

    let copy = club.serve(1, "");
    for node in [&first, &copy] {
        let warning = node.prints("two processes run as node 1");
        let (kept, refused) = warning.split_once("is kept").unwrap();
        assert!(kept.contains(&club.expand("@3")) && refused.contains(&club.expand("@1")), "{warning}");
    }
    club.ping("1=@3", 0);
    assert!(!moved.output().contains("is refused"), "{}", moved.output());

    // The copy lacks the last start, so it is also refused while it runs alone.
    drop((moved, copy));
    let copy = club.serve(1, "");
    for node in [&first, &copy] {
        node.prints("its directory has gone back in time");
    }
    drop(copy);
    // Once that is accepted, it still lacks the move. A directory without a book does not.
    club.expect("readmit --data tally-data/node-1 --accept-loss", 0, "takes part again");
    let copy = club.serve(1, "");
    for node in [&first, &copy] {
        node.prints(&club.expand("a copy from before its move to @3"));
    }
    drop(copy);
    shell(&club.site, "rm moved/addresses");
    let _moved = club.serve(1, "--data moved");
    club.ping("1=@1", 0);
}

#[test]
fn the_book_of_the_members_overrules_a_first_contact() {
    let club = ClubSite::new("club");
    let [first, second, third] = [0, 1, 2].map(|node| club.serve(node, ""));
    (0..3).for_each(|node| await_formed(&club.site, &format!("tally-data/node-{node}")));
    club.format(3, "--join @0 --address @3");
    club.format(3, "--join @0 --address @4 --data twin");
    drop(third);
    let spare = club.serve(3, "");
    club.ping("3=@3", 0);
    assert_eq!(club.client("0=@0").call(&set_members(1, &[0, 1, 2, 3])), number(1));
    let book = club.site.path("tally-data/node-3/addresses");
    wait_for("the book", || fs::read_to_string(&book).ok()?.find("members: 1"));
    drop((first, second, spare));

    // Node 2 has missed the true spare, and meets its twin.
    let _third = club.serve(2, "");
    let twin = club.serve(3, "--data twin");
    club.ping("3=@4", 2);
    let mut spare = club.serve(3, "");
    club.ping("3=@3", 2);
    twin.ends(2, "was formatted again");
    assert_runs(&mut spare);
    assert_eq!(club.client("2=@2").with_only_node(NodeId(2)).call(&Echo(1)), number(1));
}

#[test]
fn the_files_of_a_restored_node_stay_valid() {
    let site = Site::new();
    let club = |line: &str| site.start_build("refounding", line);
    club("format --id 0 --size 1MiB --cluster CLUSTER --data data").ends(0, "");
    let founding = include_str!("../fixtures/founding-1");
    fs::write(site.path("data/identity"), include_str!("../fixtures/identity-3")).unwrap();
    fs::write(site.path("data/founding"), founding).unwrap();
    site.start_build("club", "serve --data data").ends(2, "does not declare `Protocol::founds_again`");
    // The other members are at this site's ports too, so that the node dials nothing else.
    let address =
        format!("serve --with-parent --data data --cluster CLUSTER --address 127.0.0.1:{}", site.port);
    let node = club(&address);
    assert!(node.prints("listening").contains("rescued"));
    site.expect("status --cluster CLUSTER --timeout 60s --name live", 1, "generation: rescued");
    // The introduction has the lines of the file.
    let introduction = read_until(&mut ask_host(&site, "introduce yourself"), "formed: true");
    let lineage = &founding[founding.find("founding: ").unwrap()..founding.find("checksum: ").unwrap()];
    assert!(introduction.ends_with(lineage), "{introduction}");
    drop(node);
    assert_eq!(fs::read_to_string(site.path("data/founding")).unwrap(), founding);
    // The history takes the place of the file.
    fs::remove_file(site.path("data/history")).unwrap();
    for (old, new, part) in
        [("formed: true", "formed: false", "is damaged"), ("format: 1", "format: 2", "newer")]
    {
        fs::write(site.path("data/founding"), founding.replace(old, new)).unwrap();
        club(&address).ends(2, part);
    }
}

/// Returns a connection to node 0 that has sent this request to its host.
fn ask_host(site: &Site, request: &str) -> BufReader<TcpStream> {
    let mut frame = Vec::new();
    put_request(&mut frame, SessionId::NONE, 1, request.as_bytes());
    BufReader::new(send(site.port + 1000, &frame))
}

/// Reads up to the first line that contains `part`, and returns all that was read.
fn read_until(stream: &mut BufReader<TcpStream>, part: &str) -> String {
    let mut bytes = Vec::new();
    while !String::from_utf8_lossy(&bytes).contains(part) {
        assert!(stream.read_until(b'\n', &mut bytes).unwrap() > 0);
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Runs three founders until all have formed.
fn found(club: &ClubSite) -> [Running; 3] {
    for node in (0..3).filter(|node| !club.site.path(&format!("tally-data/node-{node}")).exists()) {
        club.site.format_with(node, "");
    }
    let founders = [0, 1, 2].map(|node| club.serve(node, ""));
    (0..3).for_each(|node| await_formed(&club.site, &format!("tally-data/node-{node}")));
    founders
}

#[test]
fn a_client_that_begins_at_a_stale_majority_finds_the_rescued_node() {
    let club = ClubSite::new("refounding");
    (0..3).for_each(|node| club.format(node, "--cluster CLUSTER --name live"));
    drop(found(&club));
    let restore = "restore --from-one tally-data/node-2 --found rescued --supersede --accept-loss --id 0 --cluster 0=@2 --data rescued";
    club.expect(restore, 0, "generation `rescued`");
    // The former list does not move the node to the former address of its id.
    let rescued = club.start("serve --with-parent --data rescued --cluster CLUSTER");
    rescued.prints(&club.expand("which stays at @2"));
    await_formed(&club.site, "rescued");
    let stale = [0, 1].map(|node| club.serve(node, ""));
    stale.iter().for_each(|node| _ = node.prints("serves no more"));
    club.expect(
        "status --cluster 0=@0 --id 0 --timeout 60s",
        1,
        "its cluster has been restored as `rescued`",
    );

    club.expect("status --cluster CLUSTER --timeout 60s", 0, "generation: rescued");

    let mut clients = [club.client("CLUSTER"), club.client("CLUSTER").with_cluster_name("live")];
    for client in &mut clients {
        assert_eq!(client.call(&Echo(1)), number(1));
    }
    drop(rescued);
    for client in clients {
        let mut client = client.with_timeout(Duration::from_secs(1));
        wait_for("a refusal of the stale nodes", || {
            client.call(&Echo(1)).unwrap_err().to_string().find("an earlier generation")
        });
    }
    let mut client = club.client("CLUSTER").with_timeout(Duration::from_secs(1));
    wait_for("a refusal of a new client", || {
        client.call(&Echo(1)).unwrap_err().to_string().find("serves no more")
    });
}

#[test]
fn a_restore_accepts_neither_the_directory_of_another_backup_nor_a_blank_journal() {
    let site = Site::new();
    drop(site.serve(0, ""));
    shell(&site, "cp -a tally-data/node-0 monday");
    let node = site.serve(0, "");
    assert_eq!(site.client().call(&ADD), Ok(Response::Number(1)));
    drop(node);
    shell(&site, "mv tally-data/node-0 tuesday && cp -a monday other && cp tuesday/journal other");
    // A release that kept no history leaves nothing to compare.
    shell(&site, "rm monday/history other/history");
    site.expect(
        "restore --from monday --found fire --supersede --accept-loss --absent 1,2",
        0,
        "must come from one stop",
    );
    site.expect(
        "restore --from other --found fire --supersede --accept-loss --absent 1,2",
        2,
        "already a data directory",
    );
    drop(site.serve(0, ""));
    site.expect("restore --from tuesday --found fire --supersede", 2, "already a data directory");

    fs::write(site.path("other/journal"), vec![0; 1 << 20]).unwrap();
    let restore = "restore --from other --found fire --supersede --data new";
    site.expect(restore, 2, "only zeros");
    fs::write(site.path("other/journal"), vec![1; 1 << 20]).unwrap();
    site.start_build("refounding", restore).ends(2, "cannot be restored");
}

#[test]
fn a_sole_founder_that_was_formatted_again_exits_at_each_start() {
    let club = ClubSite::new("club");
    club.format(0, "--cluster 0=@0");
    let founder = club.serve(0, "");
    await_formed(&club.site, "tally-data/node-0");
    club.format(1, "--join @0 --address @1");
    let mut spare = club.serve(1, "");
    club.ping("1=@1", 0);
    assert_eq!(club.client("0=@0").call(&set_members(1, &[0, 1])), number(1));
    spare.prints("the members are [0, 1]");
    drop(founder);
    shell(&club.site, "rm -r tally-data/node-0");
    club.format(0, "--cluster 0=@0");
    for _ in 0..2 {
        club.expect("serve --with-parent --id 0", 2, "was formatted again");
    }
    assert_runs(&mut spare);
}

#[test]
fn with_fixed_members_a_running_client_follows_a_restore_to_a_new_address() {
    let club = ClubSite::new("");
    let original = found(&club);
    let client = Client::<Tally>::new("tally", &club.site.cluster);
    let mut client = client.unwrap().with_timeout(PATIENCE);
    assert_eq!(client.call(&ADD), Ok(Response::Number(1)));
    drop(original);
    shell(&club.site, "mv tally-data backup");
    for node in 0..3 {
        let restore =
            format!("restore --from backup/node-{node} --found fire --supersede --cluster 0=@3,1=@1,2=@2");
        club.expect(&restore, 0, "generation `fire`");
    }
    let _restored = found(&club);
    assert_eq!(client.call(&ADD), Ok(Response::Number(2)));
}

#[test]
fn a_node_that_has_not_formed_serves_and_binds_no_client_and_gets_no_healthy_node_stopped() {
    let club = ClubSite::new("club");
    drop(found(&club));
    shell(&club.site, "mv tally-data/node-0 backup");
    club.format(0, "--cluster CLUSTER --data formatted");
    club.expect(
        "restore --from backup --found mistake --supersede --data restored",
        0,
        "generation `mistake`",
    );
    for data in ["formatted", "restored"] {
        let lone = club.start(&format!("serve --with-parent --data {data}"));
        lone.prints("listening");
        let mut client = club.client("CLUSTER").with_timeout(Duration::from_secs(1));
        wait_for("a refusal", || client.call(&Echo(1)).unwrap_err().to_string().find("founders have met"));
        let healthy = club.serve(1, "");
        if data == "restored" {
            lone.prints("that restore has not formed");
            healthy.prints("that restore has not formed");
        }
        drop(lone);
        // The first request may still go to the connection of the killed node.
        wait_for("a response of the healthy node", || client.call(&Echo(2)).ok());
    }
}

#[test]
fn with_fixed_members_only_a_subscriber_gets_further_introductions() {
    let site = Site::new();
    site.format_with(0, "--absent 2");
    let _first = site.serve(0, "");
    let mut released = ask_host(&site, "introduce yourself");
    let mut subscriber = ask_host(&site, "report each change");
    read_until(&mut released, "formed: false");
    let _second = site.serve(1, "");
    read_until(&mut subscriber, "formed: true");
    let mut frame = Vec::new();
    put_request(&mut frame, SessionId::NONE, 2, b"report your status");
    put_request(&mut frame, SessionId::NONE, 3, b"introduce yourself");
    released.get_mut().write_all(&frame).unwrap();
    // The status is in JSON, and comes before any further introduction.
    assert!(read_until(&mut released, "seedfast node, format 1").contains("{\""));
}

#[test]
fn a_peer_that_has_missed_a_move_and_has_run_with_the_copy_stays_apart_from_the_moved_node() {
    let club = ClubSite::new("club");
    let [first, second, third] = found(&club);
    drop((second, third));
    shell(&club.site, "cp -a tally-data/node-1 moved");
    let moved = club.serve(1, "--data moved --address @3");
    let book = club.site.path("tally-data/node-0/addresses");
    wait_for("the move", || fs::read_to_string(&book).ok()?.find(&club.expand("node: 1 @3")));
    drop(first);
    let copy = club.serve(1, "");
    let _third = club.serve(2, "");
    club.ping("1=@1", 2);
    moved.prints("two processes run as node 1");
    drop(copy);
    let _first = club.serve(0, "");
    // Node 2 and the copy were a majority, so the moved node may lack their writes.
    moved.prints("lacks what node 2 has seen");
    wait_for("the exclusion", || fs::read_to_string(club.site.path("moved/history")).ok()?.find("excluded"));
    drop(moved);
    // The moved node and node 0 were a majority too.
    club.expect("readmit --data moved --accept-loss", 0, "with the majority in which it has run");
    let moved = club.serve(1, "--data moved");
    moved.prints("refuse the nodes [2]");
    club.ping("1=@3", 0);
}
