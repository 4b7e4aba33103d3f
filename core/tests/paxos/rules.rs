//! The numbered rules of `docs/internals/paxos.md`, each as a state, an event and the expected effects. The tests of other files
//! name the remaining rules, and `dev/xtask/tests/tidy/` fails if one has no test.

use crate::common::{elected, restart};
use crate::roles::{ROLES, accept, heartbeat, in_role, learn, prepare, promise, vote};
use seedfast_core::client::{Status, Verb};
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::wire::{Accepted, Message, Reject, kind};
use seedfast_core::paxos::{Ballot, Slot};
use seedfast_core::{Duration, NodeId, Outbox, Output, SessionId, WallTime};
use seedfast_testkit::cluster::{ADDRESS, TestCluster};

/// The ballots of the former leader, of replica 0, and of a later candidate.
const OLD: Ballot = Ballot::new(2, NodeId(1));
const OWN: Ballot = Ballot::new(3, NodeId(0));
const NEW: Ballot = Ballot::new(4, NodeId(2));

/// In each of these roles, replica 0 knows that slot 0 is decided, and has voted for value 1 in slot 1 under [`OLD`].
const FOLLOWER: &str = ROLES[0];
const CANDIDATE: &str = ROLES[2];
const LEADER: &str = ROLES[3];

/// Delivers a message to replica 0, and returns those that it sends until its writes have completed.
fn replies(cluster: &mut TestCluster, from: u8, message: &Message) -> Vec<Message> {
    cluster.log = Some(Vec::new());
    cluster.deliver(0, NodeId(from), message);
    cluster.settle_node(0);
    logged(cluster).collect()
}

/// The messages among the logged outputs that replica 0 has sent.
fn logged(cluster: &TestCluster) -> impl Iterator<Item = Message> {
    cluster.log.iter().flatten().filter_map(|(_, output)| match output {
        Output::Send { kind, frame, .. } => Message::decode(&ADDRESS, NodeId(0), *kind, frame).ok(),
        _ => None,
    })
}

/// I1, I10.
#[test]
fn a_commit_index_decides_only_votes_under_its_own_ballot() {
    for (ballot, decided) in [(OLD, 2), (NEW, 1)] {
        let mut cluster = in_role(FOLLOWER).0;
        replies(&mut cluster, ballot.node().0, &heartbeat(ballot, 1));
        assert_eq!(cluster.status(0).decided, Slot(decided));
    }
}

/// I4.
#[test]
fn a_promise_rejects_lower_ballots_after_a_restart() {
    let mut cluster = in_role(FOLLOWER).0;
    replies(&mut cluster, 2, &prepare(NEW));
    restart(&mut cluster, 0);
    assert_eq!(replies(&mut cluster, 1, &accept(OLD, 2, 2)), [Message::Reject(Reject { promised: NEW })]);
}

/// I5, I8, I23.
#[test]
fn a_promise_reports_the_first_vote_of_the_last_ballot_with_its_value() {
    let mut cluster = in_role(FOLLOWER).0;
    // The record of this vote holds only the value's id.
    replies(&mut cluster, 2, &accept(NEW, 1, 1));
    replies(&mut cluster, 2, &accept(NEW, 1, 9));
    restart(&mut cluster, 0);
    // Until then, a lease of the previous incarnation might bind it (I36).
    cluster.now += Duration::from_millis(225).as_nanos();
    let ballot = Ballot::new(5, NodeId(1));
    assert_eq!(replies(&mut cluster, 1, &prepare(ballot)), [promise(ballot, vec![vote(1, NEW, 1)])]);
}

/// I2, I6.
#[test]
fn a_new_leader_proposes_the_reported_value_with_the_highest_ballot() {
    for (round, adopted) in [(1, 1), (2, 7)] {
        let votes = vec![vote(1, Ballot::new(round, NodeId(2)), 7)];
        let sent = replies(&mut in_role(CANDIDATE).0, 2, &promise(OWN, votes));
        let [Message::Accept(accept)] = &sent[..] else { panic!("{sent:?}") };
        assert_eq!(accept.entries[0], vote(1, OWN, adopted));
    }
}

/// I7.
#[test]
fn nothing_is_acknowledged_before_it_is_durable() {
    for message in [accept(NEW, 2, 2), prepare(NEW)] {
        let mut cluster = in_role(FOLLOWER).0;
        cluster.hang(Some(0));
        assert_eq!(replies(&mut cluster, 2, &message), []);
        cluster.hang(None);
        assert!(matches!(
            replies(&mut cluster, 2, &message)[..],
            [Message::Accepted(_) | Message::Promise(_)]
        ));
    }
}

/// I9.
#[test]
fn a_restarted_candidate_uses_a_new_ballot() {
    let mut cluster = in_role(CANDIDATE).0;
    restart(&mut cluster, 0);
    let late = promise(OWN, Vec::new());
    assert_eq!(replies(&mut cluster, 2, &late), []);
    // Its timer is set before its peers have started, so it campaigns first.
    cluster.now += Duration::from_secs(1).as_nanos();
    cluster.fire_timers();
    let asked = logged(&cluster).next();
    assert!(matches!(asked, Some(Message::PreVote(pre_vote)) if pre_vote.ballot > OWN), "{asked:?}");
}

/// I11.
#[test]
fn a_decided_slot_is_applied_after_all_lower_ones() {
    let mut cluster = in_role(LEADER).0;
    for (slot, applied) in [(2, 1), (1, 3)] {
        replies(&mut cluster, 1, &Message::Accepted(Accepted { ballot: OWN, first: Slot(slot), count: 1 }));
        assert_eq!(cluster.status(0).applied, Slot(applied));
    }
}

/// I12, I15, I19.
#[test]
fn an_acknowledged_command_reaches_every_replica_after_all_have_crashed() {
    let (mut cluster, leader) = elected(3, |_| {});
    cluster.crash((leader + 1) % 3);
    cluster.request(leader, Verb::Once, SessionId(1), 1, &7_u64.to_le_bytes());
    cluster.settle();
    assert_eq!(cluster.statuses(), [Status::Done]);
    (0..3).for_each(|id| restart(&mut cluster, id));
    cluster.run(Duration::from_secs(2));
    for id in 0..3 {
        assert_eq!(
            (cluster.nodes[id].replica.machine().sum, cluster.status(id).digest),
            (7, cluster.status(0).digest)
        );
    }
}

/// I16, I31.
#[test]
fn a_read_that_no_quorum_confirms_is_refused_when_the_leader_steps_down() {
    let (mut cluster, leader) = elected(3, |_| {});
    cluster.lost = Some(kind::HEARTBEAT_REPLY);
    cluster.request(leader, Verb::Query, SessionId(1), 1, &[]);
    cluster.run(Duration::from_millis(500));
    assert_eq!(cluster.statuses(), []);
    cluster.run(Duration::from_millis(200));
    assert_eq!(cluster.statuses(), [Status::NotLeader]);
}

/// I25.
#[test]
fn an_earlier_timestamp_does_not_turn_the_state_machines_time_back() {
    let mut cluster = in_role(FOLLOWER).0;
    cluster.out = Outbox::new(true);
    // The number of each of these values is its timestamp.
    replies(&mut cluster, 1, &learn(1, 9));
    replies(&mut cluster, 1, &learn(2, 3));
    let time = cluster.log.iter().flatten().find_map(|(_, output)| {
        let Output::Observe { kind, bytes } = output else { return None };
        let Ok(Some(Observation::Apply { time, .. })) = Observation::decode(*kind, bytes) else {
            return None;
        };
        Some(time)
    });
    assert_eq!(time, Some(WallTime(9)));
}

/// I29, I33.
#[test]
fn a_node_that_was_isolated_causes_no_election_and_votes_again() {
    let (mut cluster, leader) = elected(3, |_| {});
    let (ballot, away) = (cluster.status(leader).leads, (leader + 1) % 3);
    for cut in [true, false] {
        cluster.nodes[away].cut = cut;
        cluster.run(Duration::from_secs(5));
    }
    cluster.crash((leader + 2) % 3);
    cluster.request(leader, Verb::Once, SessionId(1), 1, &[1; 8]);
    cluster.settle();
    assert_eq!((cluster.statuses(), cluster.status(leader).leads), (vec![Status::Done], ballot));
}
