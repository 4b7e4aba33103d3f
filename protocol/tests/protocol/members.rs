//! Nodes join, leave, move and lose their data, and clients follow them.

#[expect(dead_code, reason = "clients need only its types")]
#[path = "../program/club.rs"]
pub(crate) mod club;

use crate::connections::send;
use crate::processes::{Running, Site, wait_for};
use club::{Club, Request, Response};
use seedfast_boundary::{NodeId, PeerSet, SessionId};
use seedfast_node::launcher::{PATIENCE, signal};
use seedfast_protocol::{CallError, Client};
use seedfast_runtime::frame::put_request;
use std::fs;
use std::io::Read;

/// Six places for nodes. In command lines, `@N` stands for the address of one.
pub(crate) struct ClubSite {
    pub(crate) site: Site,
    further: Site,
    build: &'static str,
}

impl ClubSite {
    pub(crate) fn new(build: &'static str) -> Self {
        ClubSite { site: Site::new(), further: Site::new(), build }
    }

    pub(crate) fn expand(&self, line: &str) -> String {
        let ports = [self.site.port, self.further.port].into_iter().flat_map(|port| port..port + 3);
        ports.enumerate().fold(line.replace("CLUSTER", &self.site.cluster), |line, (place, port)| {
            line.replace(&format!("@{place}"), &format!("127.0.0.1:{port}"))
        })
    }

    pub(crate) fn start(&self, line: &str) -> Running {
        self.site.start_build(self.build, &self.expand(line))
    }

    #[track_caller]
    pub(crate) fn expect(&self, line: &str, code: i32, part: &str) -> String {
        self.start(line).ends(code, part)
    }

    #[track_caller]
    pub(crate) fn format(&self, node: u8, flags: &str) {
        self.expect(&format!("format --id {node} --size 1MiB {flags}"), 0, "of cluster");
    }

    #[track_caller]
    pub(crate) fn serve(&self, node: u8, flags: &str) -> Running {
        self.site.serve_build(self.build, node, &self.expand(flags))
    }

    pub(crate) fn client(&self, list: &str) -> Client<Club> {
        Client::new("tally", &self.expand(list)).unwrap().with_timeout(PATIENCE)
    }

    /// Checks that messages travel between the one node of `entry` and its peer.
    #[track_caller]
    pub(crate) fn ping(&self, entry: &str, peer: u8) {
        let client = self.client(entry);
        let node = client.node();
        assert_eq!(client.with_only_node(node).call(&Request::Ping(NodeId(peer))), number(peer.into()));
    }

    fn lose(&self, node: u8, to: &str) {
        fs::rename(self.site.path(&format!("tally-data/node-{node}")), self.site.path(to)).unwrap();
    }

    /// Writes the files `user` and `admin`, and returns the flags of a node and those of a client without a password.
    pub(crate) fn secure(&self) -> (String, &'static str) {
        fs::write(self.site.path("user"), "secret-of-ordinary-users\n").unwrap();
        fs::write(self.site.path("admin"), "\u{feff}secret-of-administrators\r\n").unwrap();
        let passwords = "--password-file user --admin-password-file admin";
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        fs::write(self.site.path("pem"), made.cert.pem() + &made.signing_key.serialize_pem()).unwrap();
        // Another crate of the same build may have enabled TLS, so this crate's feature does not decide.
        match self.client("0=@0").with_credentials(Some(&self.site.path("pem")), None) {
            Ok(_) => (
                format!(
                    "{passwords} --tls-cert pem --tls-key pem --peer-ca pem --peer-cert pem --peer-key pem"
                ),
                "--tls-ca pem",
            ),
            Err(_) => (format!("{passwords} --peer-secret-file user"), ""),
        }
    }
}

pub(crate) fn number(value: u64) -> Result<Response, CallError> {
    Ok(Response::Number(value))
}

pub(crate) fn set_members(version: u64, members: &[u8]) -> Request {
    Request::SetMembers(version, members.iter().copied().map(NodeId).collect())
}

#[test]
fn clients_are_served_after_every_founder_was_replaced() {
    let club = ClubSite::new("club");
    let founders = [0, 1, 2].map(|node| club.serve(node, ""));
    let [mut redirected, mut idle] = [(); 2].map(|()| club.client("CLUSTER"));
    assert_eq!(idle.call(&Request::Echo(1)), number(1));
    let spares = [3, 4, 5].map(|node| {
        club.format(node, &format!("--join @{} --address @{node}", node - 1));
        club.serve(node, "--record recordings")
    });
    club.ping("3=@3", 5);
    club.expect("call Origin --cluster CLUSTER --id 4 --timeout 60s", 0, "Spare");
    club.expect("call Origin --cluster 4=@4 --timeout 60s", 0, "Founder");
    assert_eq!(redirected.call(&set_members(1, &[3, 4, 5])), number(1));
    assert_eq!(redirected.call(&Request::Lead), number(5));
    founders[1].prints("the members are [3, 4, 5]");
    assert_eq!(club.client("1=@1").call(&Request::Lead), number(5));
    club.ping("0=@0", 5);
    drop(founders);
    assert_eq!(idle.call(&Request::Lead), number(5));
    club.expect("call Lead --cluster 0=@0,2=@2,4=@4 --timeout 60s", 0, "Number(5)");

    for spare in spares {
        spare.prints("the members are [3, 4, 5]");
        signal(&spare.process, "TERM").unwrap();
        assert!(!spare.ends(0, "").contains("was refused"));
    }
    if cfg!(feature = "recordings") {
        club.expect("replay recordings", 0, "SAME");
    }
    let _members = [3, 4, 5].map(|node| club.serve(node, "--cluster CLUSTER"));
    club.ping("3=@3", 5);
    let _removed = club.serve(0, "");
    assert_eq!(idle.call(&set_members(2, &[0])), number(2));
    assert_eq!(idle.call(&Request::Lead), number(0));
}

#[test]
fn a_node_that_was_down_is_found_by_new_nodes_also_at_the_address_of_a_dead_one() {
    let club = ClubSite::new("club");
    let [first, second, third] = [0, 1, 2].map(|node| club.serve(node, ""));
    club.ping("0=@0", 2);
    drop((second, third));
    let spares = [(7, 1), (63, 3)].map(|(node, place)| {
        club.format(node, &format!("--join 2=@2,0=@0 --address @{place}"));
        club.serve(node, "")
    });
    assert_eq!(club.client("0=@0").call(&set_members(1, &[2, 7, 63])), number(1));
    assert_eq!(club.client("0=@0").call(&Request::Lead), number(63));
    spares[0].prints("the members are [2, 7, 63]");
    drop(first);
    assert_eq!(club.client("CLUSTER").call(&Request::Lead), number(63));

    club.expect("status --cluster CLUSTER --timeout 60s", 1, "node 63 (");

    // Neither of the new nodes has ever been connected to node 2.
    club.lose(2, "original");
    club.site.format(2);
    club.expect("serve --id 2", 2, "`format --join`");
    let _late = club.serve(2, "--data original --cluster CLUSTER");
    club.ping("2=@2", 63);
    club.ping("2=@2", 7);
    assert!(!spares[0].output().contains("was named"), "{}", spares[0].output());
}

#[test]
fn nodes_move_one_by_one_or_all_at_once_and_an_outdated_list_does_not_undo_that() {
    let club = ClubSite::new("club");
    let [first, second] = [0, 1].map(|node| club.serve(node, ""));
    let mut client = club.client("CLUSTER").with_only_node(NodeId(1));
    assert_eq!(client.call(&Request::Ping(NodeId(0))), number(0));
    drop(second);
    let second = club.serve(1, "--cluster CLUSTER --address @3");
    assert_eq!(client.call(&Request::Ping(NodeId(0))), number(0));
    drop((first, second));
    let nodes = [0, 1].map(|node| club.serve(node, "--cluster CLUSTER"));
    club.ping("1=@3", 0);
    drop(nodes);
    club.expect("serve --id 0 --cluster 0=@4,1=@5", 2, "belongs to another cluster");
    club.expect("serve --id 0 --cluster 0=0.0.0.0:7300,1=@1 --listen-peers @0 --listen @3", 2, "cannot move");
    for [one, other] in [[4, 5], [0, 1]] {
        let _nodes = [(0, one), (1, other)].map(|(node, place)| {
            club.serve(node, &format!("--cluster 0=@{one},1=@{other} --address @{place}"))
        });
        club.ping(&format!("0=@{one}"), 1);
    }
}

#[test]
fn a_node_rejoins_twice_and_none_of_its_lost_disks_returns() {
    let club = ClubSite::new("recovering");
    let [first, second, third] = [0, 1, 2].map(|node| club.serve(node, ""));
    club.ping("2=@2", 1);
    club.expect("format --id 1 --rejoin @0 --data other", 2, "node 1 is running");
    club.expect("format --id 3 --rejoin @0", 2, "never had a node 3");
    drop((second, third));
    for (lost, flags, entry) in [("oldest", "", "1=@1"), ("older", "--address @3", "1=@3")] {
        club.lose(1, lost);
        club.expect("serve --id 1", 2, "`format --rejoin`");
        club.format(1, &format!("--rejoin @0 {flags}"));
        let node = club.serve(1, "--cluster CLUSTER --record recordings");
        club.ping(entry, 0);
        club.expect("call Origin --cluster CLUSTER --id 1 --timeout 60s", 0, "LostData");
        signal(&node.process, "TERM").unwrap();
        node.ends(0, "");
    }
    // Node 2 has met only the oldest disk.
    let third = club.serve(2, "");
    third.prints(&club.expand("node 1 is at @3"));
    drop((first, third));
    let _third = club.serve(2, "");
    for lost in ["oldest", "older"] {
        club.expect(&format!("serve --data {lost}"), 2, "has been replaced");
    }
    club.site.start_build("club", "serve --id 1").ends(2, "recovers_lost_data");
    let _second = club.serve(1, "");
    club.ping("2=@2", 1);
    if cfg!(feature = "recordings") {
        club.expect("replay recordings", 0, "SAME");
    }
}

#[test]
fn a_node_that_rejoins_as_its_message_advises_keeps_later_writes() {
    let club = ClubSite::new("rejoining");
    (0..3).for_each(|node| club.format(node, "--cluster CLUSTER"));
    let [first, second, third] = [0, 1, 2].map(|node| club.serve(node, ""));
    let call = |node: u8, request: &str, response: &str| {
        let line = format!("call {request} --cluster CLUSTER --id {node} --timeout 60s");
        wait_for(response, || club.expect(&line, 0, "").find(response));
    };
    call(1, "Put(1,5)", "Written");
    drop(second);
    club.lose(1, "lost");
    club.format(1, "--cluster CLUSTER");
    club.expect(
        "serve --id 1",
        2,
        "if it is lost, create a new directory for this node with `format --rejoin`",
    );
    club.lose(1, "formatted");
    club.format(1, "--rejoin @0");
    let _second = club.serve(1, "");
    drop(third);
    call(1, "Put(2,6)", "Written");
    drop(first);
    let _third = club.serve(2, "");
    call(2, "Get(2)", "Value(Some(6))");
}

#[test]
fn a_spare_joins_a_local_cluster_and_wrong_attempts_are_refused() {
    let club = ClubSite::new("club");
    let _local = club.start(&format!("local --port {} --size 1MiB", club.site.port));
    club.format(3, "--join @0 --address @3 --name local --timeout 60s");
    club.format(3, "--join @0 --address @4 --data twin");
    let _spare = club.serve(3, "");
    (0..3).for_each(|node| club.ping("3=@3", node));
    club.expect("serve --data twin", 2, "under a new id");
    for (flags, part) in [
        ("--id 2 --join @0 --address @4", "such as --id 4"),
        ("--id 3 --join @0 --address @4", "the id 3 has been used"),
        ("--id 4 --join @0 --address @3", "node 3 is running"),
        ("--id 4 --join @0 --address @4 --name live", "not to `live`"),
        ("--id 4 --join @5 --address @4 --timeout 100ms", "name a running node"),
        ("--id 4 --join @0 --address 0.0.0.0:7300", "cannot connect"),
        ("--id 4 --join @0 --address @4 --cluster CLUSTER", "cannot be used with"),
        ("--id 4 --join @0", "--address"),
        ("--id 4", "use --join"),
        ("--id 1 --rejoin @0", "recovers_lost_data"),
    ] {
        club.expect(&format!("format --data new {flags}"), 2, part);
        assert!(!club.site.path("new").exists());
    }
    club.site.expect(&club.expand("format --id 4 --join @0 --address @4"), 2, "changes_members");
}

#[test]
fn a_spare_gets_a_device_as_large_as_that_of_the_running_node() {
    let club = ClubSite::new("club");
    club.expect("format --id 0 --cluster CLUSTER --absent 1,2 --size 65MiB", 0, "of cluster");
    let _node = club.serve(0, "");
    club.expect("format --id 3 --join @0 --address @3 --timeout 60s", 0, "a device of 65");
}

#[test]
fn a_dead_node_that_was_removed_does_not_block_the_restart_for_a_recording() {
    let club = ClubSite::new("club");
    let node = club.serve(0, "--record recordings --record-limit 1MiB --record-restart=1");
    let mut client = club.client("0=@0");
    assert_eq!(client.call(&set_members(1, &[0])), number(1));
    let mut filler = Vec::new();
    put_request(&mut filler, SessionId::NONE, 1, &vec![7; 1_500_000]);
    let _stream = send(club.site.port + 1000, &filler);
    wait_for("a second start", || (node.output().matches("listening").count() > 1).then_some(()));
    assert_eq!(client.call(&Request::Echo(2)), number(2));
}

#[test]
fn only_an_administrator_changes_the_members_and_no_secret_is_written() {
    let club = ClubSite::new("club");
    let (flags, tls) = club.secure();
    club.format(0, "--absent 1,2 --cluster CLUSTER --name live");
    let node = club.serve(0, &format!("{flags} --log debug --record recordings"));
    club.expect(&format!("format --id 3 --join @0 --address @3 {tls}"), 2, "needs a password");
    club.format(3, &format!("--join @0 --address @3 {tls} --password-file user"));
    club.expect("serve --id 3 --admin-password-file admin", 2, "--password-file");
    let _spare = club.serve(3, &flags);
    let call = format!("call --cluster 0=@0 --name live --timeout 60s {tls} --password-file");
    club.expect(&format!("{call} user SetMembers(9,[0])"), 5, "needs an administrator's password");
    club.expect(&format!("{call} admin SetMembers(1,[0,3])"), 0, "Number(1)");
    club.expect(&format!("{call} user Lead"), 0, "Number(3)");
    signal(&node.process, "TERM").unwrap();
    assert!(!node.ends(0, "").contains("secret-of"));
    let recording = fs::read(club.site.path("recordings/n0-000001.rec")).unwrap();
    assert!(!String::from_utf8_lossy(&recording).contains("secret-of"));
}

#[test]
fn with_passwords_a_node_needs_further_flags_for_plain_text_and_for_administrators() {
    let club = ClubSite::new("club");
    club.secure();
    club.format(0, "--absent 1,2 --cluster CLUSTER");
    let flags = "--password-file user --peer-secret-file user";
    for port in ["--listen", "--listen-peers"] {
        club.expect(&format!("serve --id 0 {flags} {port} 0.0.0.0:0"), 2, "--plain-text");
    }
    let _node = club.serve(0, &format!("{flags} --listen-peers 0.0.0.0:0 --plain-text"));
    let call = "call --cluster CLUSTER --id 0 --timeout 60s --password-file user";
    club.expect(&format!("{call} Echo(1)"), 0, "Number(1)");
    club.expect(&format!("{call} SetMembers(1,[0])"), 5, "--admin-password-file");
}

#[test]
fn a_wrong_password_is_logged_and_a_revoked_one_loses_its_connections() {
    let club = ClubSite::new("club");
    fs::write(club.site.path("user"), "old\n").unwrap();
    club.format(0, "--absent 1,2 --cluster CLUSTER");
    let node = club.serve(0, "--password-file user");
    let mut idle = send(club.site.port + 1000, b"\x03\0\0\0old");
    let mut greeting_and_verdict = [0; 20];
    idle.read_exact(&mut greeting_and_verdict).unwrap();
    assert_eq!(greeting_and_verdict[19], 1);
    fs::write(club.site.path("user"), "new\n").unwrap();
    assert_eq!(idle.read(&mut [0]).unwrap(), 0);

    fs::write(club.site.path("stale"), "old\n").unwrap();
    let call = "call Echo(1) --cluster CLUSTER --id 0 --timeout 60s --password-file";
    club.expect(&format!("{call} stale"), 1, "the password was refused");
    node.prints("wrong passwords were refused");
    club.expect(&format!("{call} user"), 0, "Number(1)");
}

#[test]
fn a_node_without_the_secrets_of_the_others_is_noticed() {
    let club = ClubSite::new("club");
    club.secure();
    (0..3).for_each(|node| club.format(node, "--cluster CLUSTER"));
    let _careful = club.serve(0, "--password-file user --admin-password-file admin --peer-secret-file user");
    let careless = club.serve(1, "--password-file user");
    careless.prints("all nodes or none have --peer-secret-file or --peer-ca");
    let status = club.expect("status --cluster CLUSTER --password-file user", 1, "--admin-password-file");
    let (of_careful, _) = status.split_once("\nnode 1").unwrap();
    assert!(!of_careful.contains("warning"), "{status}");
}

#[test]
fn a_spare_gets_the_present_members_beside_the_founders() {
    let club = ClubSite::new("club");
    let _founder = club.serve(0, "");
    assert_eq!(club.client("0=@0").call(&Request::SetMembers(1, PeerSet(0b101))), number(1));
    club.format(3, "--join @0 --address @3");
    let _spare = club.serve(3, "");
    let members = club.client("3=@3").with_only_node(NodeId(3)).call(&Request::Members);
    assert_eq!(members, Ok(Response::Text("111 101".into())));
}
