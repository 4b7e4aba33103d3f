//! Changes of the members.

use crate::common::{elected, restart, sent, started};
use seedfast_core::client::{Response, Status, Verb};
use seedfast_core::paxos::wire::{Accept, Address, Entry, Learn, Message, Prepare, kind};
use seedfast_core::paxos::{Ballot, MemberChange, Members, Slot, ValueId};
use seedfast_core::{
    Buffer, ClusterId, ConnectionId, ControlCommand, Duration, GroupId, Input, NodeId, PeerSet, Process,
    SessionId,
};
use seedfast_testkit::cluster::{ADDRESS, CLUSTER, GROUP, TestCluster};

const SECOND: Duration = Duration::from_secs(1);

/// Returns three voters and two spare nodes, and the leader.
fn with_spares() -> (TestCluster, usize) {
    let (mut cluster, leader) = elected(5, |config| config.voters = PeerSet::first(3));
    cluster.run(SECOND);
    (cluster, leader)
}

/// Sends a command, and returns the reason for its refusal.
pub(super) fn ask(cluster: &mut TestCluster, to: usize, text: &str) -> Result<(), String> {
    let bytes = Buffer::copy_from(text.as_bytes());
    cluster.turn(to, Input::Control(ControlCommand { connection: ConnectionId(1), bytes }));
    cluster.turn(to, Input::EndOfBurst);
    let frame = cluster.responses.pop().expect("a command gets its response at once");
    let response = Response::decode(&frame).expect("a valid response");
    if response.status == Status::Done {
        Ok(())
    } else {
        Err(String::from_utf8_lossy(response.payload).into())
    }
}

fn members(cluster: &TestCluster, id: usize) -> Members {
    cluster.nodes[id].replica.members().expect("it runs").clone()
}

/// C1.
#[test]
fn a_change_takes_effect_when_it_is_decided_and_not_when_it_is_accepted() {
    let (mut cluster, leader) = with_spares();
    let stop_sign = cluster.status(leader).decided;
    cluster.lost = Some(kind::ACCEPTED);
    assert_eq!(ask(&mut cluster, leader, "add 3 there"), Ok(()));
    cluster.request(leader, Verb::Query, SessionId(1), 1, &[]);
    cluster.settle();
    assert_eq!(
        cluster.statuses(),
        [Status::Overloaded],
        "another node may enter the next configuration first"
    );
    assert!((0..5).all(|id| members(&cluster, id).epoch == 0));
    (cluster.lost, cluster.down) = (None, Some(3));
    cluster.run(SECOND);
    let next = members(&cluster, leader);
    assert_eq!((next.epoch, next.first, next.learner), (1, stop_sign.next(), Some(NodeId(3))));
}

/// C2.
#[test]
fn a_leader_that_removes_itself_has_a_successor_without_a_timeout_and_fails_no_request() {
    let (mut cluster, leader) = with_spares();
    cluster.request(leader, Verb::Once, SessionId(1), 1, &[1; 8]);
    cluster.round();
    assert_eq!(ask(&mut cluster, leader, &format!("remove {leader}")), Ok(()));
    cluster.settle();
    assert_eq!(cluster.statuses(), [Status::Done]);
    let next = (0..3).find(|id| cluster.status(*id).leads.is_some()).expect("a successor");
    assert_eq!(cluster.status(leader).leader, Some(NodeId(next as u8)), "its clients are redirected");
    assert!(cluster.nodes[leader].replica.room(GROUP).requests > 0);
}

#[test]
fn a_node_that_missed_its_removal_learns_of_it_and_disturbs_no_leader() {
    let (mut cluster, leader) = with_spares();
    let gone = (leader + 1) % 3;
    cluster.nodes[gone].cut = true;
    for change in [&format!("replace {gone} 3 there"), "add 4 elsewhere"] {
        assert_eq!(ask(&mut cluster, leader, change), Ok(()));
        cluster.run(SECOND);
    }
    let ballot = cluster.status(leader).leads;
    cluster.nodes[gone].cut = false;
    cluster.run(SECOND.times(3));
    assert!(members(&cluster, gone).retired.contains(NodeId(gone as u8)));
    assert!(ballot.is_some() && cluster.status(leader).leads == ballot);
}

#[test]
fn impossible_and_overlapping_changes_are_refused_with_a_reason() {
    let (mut cluster, leader) = with_spares();
    let (down, other) = ((leader + 1) % 3, (leader + 2) % 3);
    (cluster.nodes[3].cut, cluster.nodes[down].cut) = (true, true);
    for (change, reason) in [
        ("add 1 there", "a member already"),
        ("remove 4", "not a member"),
        ("replace 4 3 there", "not a member"),
        (&format!("remove {other}"), "majority"),
        ("add 3 there", ""),
        ("add 4 there", "still being added"),
        (&format!("remove {down}"), "still being added"),
        ("remove 3", ""),
        ("add 3 there", "never used again"),
        (&format!("remove {down}"), ""),
        (&format!("remove {other}"), ""),
        (&format!("remove {leader}"), "last voter"),
    ] {
        cluster.run(SECOND);
        let refusal = ask(&mut cluster, leader, change).err().unwrap_or_default();
        assert!(refusal.contains(reason) && refusal.is_empty() == reason.is_empty(), "{change}: {refusal}");
    }
    assert_eq!(ask(&mut cluster, leader, "add 4 there"), Ok(()));
    for text in
        ["add 64 x", "add 3", "add 3 ", "add 3 x y", "remove", "replace 1 x", &format!("add 3 {:0256}", 1)]
    {
        assert_eq!(MemberChange::parse(text.as_bytes()), None, "{text}");
    }
}

/// The last reply of the failed voter is recent, so only a later one shows whether it runs.
#[test]
fn a_voter_is_not_removed_just_after_another_one_failed() {
    let (mut cluster, leader) = with_spares();
    let (down, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let ballot = cluster.status(leader).leads;
    cluster.nodes[down].cut = true;
    assert_eq!(ask(&mut cluster, leader, &format!("remove {other}")), Ok(()));
    cluster.request(leader, Verb::Once, SessionId(1), 1, &[1; 8]);
    cluster.settle();
    assert_eq!(cluster.statuses(), [Status::Done], "clients are served meanwhile");
    cluster.run(SECOND.times(3));
    assert_eq!((members(&cluster, leader).epoch, cluster.status(leader).leads), (0, ballot));
    assert_eq!(ask(&mut cluster, leader, &format!("remove {down}")), Ok(()));
    cluster.run(SECOND);
    assert!(members(&cluster, leader).retired.contains(NodeId(down as u8)));
}

#[test]
fn a_voter_is_not_removed_while_another_one_confirms_heartbeats_but_is_too_far_behind_to_vote() {
    let (mut cluster, leader) = with_spares();
    let (behind, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.nodes[behind].cut = true;
    for sequence in 1..=600 {
        cluster.request(leader, Verb::Once, SessionId(1), sequence, &[1; 8]);
        cluster.run(Duration::from_millis(2));
    }
    cluster.nodes[behind].cut = false;
    for (lost, epoch) in [(Some(kind::CATCH_UP), 0), (None, 1)] {
        cluster.lost = lost;
        cluster.run(SECOND.times(3));
        assert_eq!(ask(&mut cluster, leader, &format!("remove {other}")), Ok(()));
        cluster.run(SECOND.times(3));
        assert_eq!(members(&cluster, leader).epoch, epoch);
    }
}

#[test]
fn the_members_outlive_the_log_even_if_the_metadata_has_no_room_for_their_addresses() {
    let (mut cluster, leader) = with_spares();
    for command in [&format!("add 3 {:0255}", 3), &format!("add 4 {:0255}", 4), "snapshot"] {
        assert_eq!(ask(&mut cluster, leader, command), Ok(()));
        cluster.run(SECOND);
    }
    let before = members(&cluster, leader);
    assert!(before.voters == PeerSet::first(5) && cluster.status(leader).snapshot > before.first);
    restart(&mut cluster, leader);
    assert_eq!(members(&cluster, leader), before);
}

fn stop_sign(next: &Members) -> Entry {
    let value = [&[0; 8][..], &[0xff; 4], &next.encode()].concat().into();
    Entry { slot: Slot(0), ballot: Ballot::ZERO, id: ValueId(1), value }
}

#[test]
fn stop_signs_that_no_leader_proposes_and_those_of_other_clusters_change_nothing() {
    let good = Members { epoch: 1, first: Slot(1), ..Members::initial(CLUSTER, PeerSet::first(2)) };
    let changes: [fn(&mut Members); 7] = [
        |_| {},
        |next| next.ballot = Ballot(u64::MAX),
        |next| next.voters = PeerSet::EMPTY,
        |next| next.epoch = u32::MAX,
        |next| next.first = Slot(9),
        |next| next.learner = Some(NodeId(64)),
        |next| next.cluster.0 += 1,
    ];
    for (index, change) in changes.into_iter().enumerate() {
        let (mut cluster, mut next) = (TestCluster::new(3, |_| {}), good.clone());
        change(&mut next);
        cluster.settle();
        cluster.deliver(
            0,
            NodeId(1),
            &Message::Learn(Learn { decided: Slot(1), entries: vec![stop_sign(&next)] }),
        );
        cluster.settle_node(0);
        assert_eq!(members(&cluster, 0).epoch, u32::from(index == 0), "{next:?}");
    }
}

#[test]
fn an_accept_of_another_configuration_gets_no_vote() {
    let mut cluster = started(3);
    let (from, ballot) = (NodeId(1), Ballot::new(1, NodeId(1)));
    let accept =
        Message::Accept(Accept { ballot, commit: Slot(0), entries: vec![crate::roles::vote(0, ballot, 1)] });
    for (epoch, votes) in [(1, 0), (0, 1)] {
        let frame = accept.encode(&Address { epoch, ..ADDRESS }, from, &mut cluster.out);
        cluster.nodes[0].inbox.push_back(Input::Receive { from, kind: kind::ACCEPT, group: GROUP, frame });
        cluster.settle_node(0);
        assert_eq!(sent(&cluster, kind::ACCEPTED), votes);
    }
}

/// I17.
#[test]
fn frames_of_another_group_or_cluster_are_counted() {
    let mut cluster = started(3);
    let (from, message) =
        (NodeId(1), Message::Prepare(Prepare { ballot: Ballot::new(9, NodeId(1)), from: Slot(0) }));
    for address in [Address { group: GroupId(77), ..ADDRESS }, Address { cluster: ClusterId(77), ..ADDRESS }]
    {
        let frame = message.encode(&address, from, &mut cluster.out);
        cluster.turn(0, Input::Receive { from, kind: message.kind(), group: ADDRESS.group, frame });
    }
    assert_eq!((cluster.nodes[0].replica.foreign_frames(), cluster.status(0).promised), (2, Ballot::ZERO));
}
