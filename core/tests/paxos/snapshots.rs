//! Snapshots end to end: they are taken while commands are executed, sent to replicas that lag behind, and read after a
//! restart; also with a crash between any two effects, and with damaged or replaced devices.

use crate::common::{elected, settle_and_advance};
use crate::lab::{Lab, OPTIONS};
use seedfast_core::client::Verb;
use seedfast_core::journal::{Layout, Options};
use seedfast_core::paxos::Slot;
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{
    CatchUp, Fetch, Learn, Message, SnapshotName, SnapshotOffer, SnapshotPiece, kind,
};
use seedfast_core::{Buffer, Duration, Geometry, Input, NodeId, Output, PeerSet, SessionId};
use seedfast_testkit::cluster::{ADDRESS, TestCluster};

fn installs(lab: &Lab, id: usize) -> usize {
    let observations = lab.members[id].observations.iter();
    observations.filter(|observation| matches!(observation, Observation::Install { .. })).count()
}

fn has_observed(lab: &Lab, id: usize, what: fn(&Observation) -> bool) -> bool {
    lab.members[id].observations.iter().any(what)
}

/// Creates a group of three whose replicas have all applied `commands` commands.
fn served(commands: u64) -> (Lab, seedfast_core::SessionId) {
    let mut lab = Lab::new(3, |_| {});
    let session = lab.open_session();
    lab.commands(session, 1, commands + 1);
    lab.converge(commands + 1);
    (lab, session)
}

/// I21, I32.
#[test]
fn a_snapshot_is_taken_and_the_slots_it_covers_are_discarded() {
    let (mut lab, session) = served(60);
    for id in 0..3 {
        assert!(has_observed(&lab, id, |seen| matches!(seen, Observation::Snapshot { .. })), "n{id}");
        assert!(has_observed(&lab, id, |seen| matches!(seen, Observation::Trim { .. })), "n{id}");
        let status = lab.cluster.status(id);
        assert!(status.snapshot >= Slot(48) && status.first >= Slot(40), "{status:?}");
        assert_eq!(status.snapshot.0 % 8, 0, "replicas take snapshots at the same slots");
    }
    // After a crash of all replicas, only the contents of their devices remain.
    (0..3).for_each(|id| lab.cluster.crash(id));
    (0..3).for_each(|id| lab.cluster.start(id));
    lab.commands(session, 61, 71);
    lab.converge(71);
    assert!((0..3).all(|id| installs(&lab, id) == 1), "each replica installed its snapshot");
}

/// I27, I30.
#[test]
fn an_unreachable_voter_does_not_block_others_and_receives_a_snapshot_later() {
    let (mut lab, session) = served(4);
    let away = (lab.leader().expect("there is a leader") + 1) % 3;
    lab.cluster.nodes[away].cut = true;
    // Many times the capacity of the journal's log.
    lab.commands(session, 5, 1500);
    assert_eq!(lab.overloaded, 0);
    lab.cluster.nodes[away].cut = false;
    lab.commands(session, 1500, 1510);
    lab.converge(1510);
    assert!(installs(&lab, away) >= 1);
}

#[test]
fn a_snapshot_transfer_resumes_from_another_peer_after_losses_and_a_restart() {
    let (mut lab, session) = served(4);
    let leader = lab.leader().expect("there is a leader");
    let (away, other) = ((leader + 1) % 3, (leader + 2) % 3);
    lab.cluster.nodes[away].cut = true;
    lab.commands(session, 5, 41);
    lab.rounds(100);
    lab.cluster.nodes[away].cut = false;
    let pieces = |lab: &Lab, id: usize| lab.members[id].pieces;
    lab.until("a piece was sent", |lab| pieces(lab, leader) + pieces(lab, other) >= 2);
    // The peer that sends the snapshot crashes; the one that fetches it restarts with the pieces on its device.
    let source = if pieces(&lab, leader) > 0 { leader } else { other };
    lab.cluster.crash(source);
    lab.crashes_lose_power(false);
    lab.cluster.crash(away);
    lab.cluster.start(away);
    lab.cluster.lost = Some(kind::PIECE);
    lab.rounds(300);
    lab.cluster.lost = None;
    let before = pieces(&lab, 0) + pieces(&lab, 1) + pieces(&lab, 2);
    lab.until("the snapshot is installed", |lab| installs(lab, away) >= 1);
    lab.cluster.start(source);
    lab.commands(session, 41, 45);
    lab.converge(45);
    assert!(before >= 2);
}

/// Delivers a message of `peer` to `to`, and returns the replies.
fn replies(cluster: &mut TestCluster, to: usize, peer: usize, message: &Message) -> Vec<Message> {
    let down = cluster.down.take();
    cluster.deliver(to, NodeId(peer as u8), message);
    cluster.down = down;
    let decode = |input| match input {
        Input::Receive { kind, frame, .. } => Message::decode(&ADDRESS, NodeId(to as u8), kind, &frame).ok(),
        _ => None,
    };
    cluster.nodes[peer].inbox.drain(..).filter_map(decode).collect()
}

#[test]
fn a_log_is_kept_while_a_peer_installs_the_snapshot_before_it() {
    let (mut cluster, leader) = elected(3, |config| (config.snapshot_slots, config.tail_slots) = (8, 0));
    // The test sends and receives the messages of this peer.
    let peer = (leader + 1) % 3;
    cluster.down = Some(peer);
    let mut sequence = 0;
    let mut pass = |cluster: &mut TestCluster| {
        sequence += 1;
        cluster.request(leader, Verb::Once, SessionId(3), sequence, &[0; 8]);
        for _ in 0..10 {
            settle_and_advance(cluster, Duration::from_millis(10));
        }
    };
    let snapshot = |cluster: &TestCluster| cluster.status(leader).snapshot;
    while snapshot(&cluster) == Slot(0) {
        pass(&mut cluster);
    }
    let lagging = Message::CatchUp(CatchUp { from: Slot(1), stateless: false, messages: 1 });
    let [Message::Snapshot(SnapshotOffer { name, .. })] = replies(&mut cluster, leader, peer, &lagging)[..]
    else {
        panic!("the leader offers its snapshot")
    };
    replies(&mut cluster, leader, peer, &Message::Fetch(Fetch { name, offset: 0, until: name.bytes }));
    // The peer has all pieces. It installs them for three seconds, and repeats its request for values meanwhile.
    for _ in 0..30 {
        pass(&mut cluster);
        replies(&mut cluster, leader, peer, &lagging);
    }
    let installed = Message::CatchUp(CatchUp { from: name.slot, stateless: false, messages: 1 });
    let values = replies(&mut cluster, leader, peer, &installed);
    assert!(
        matches!(&values[..], [Message::Learn(Learn { entries, .. })] if entries[0].slot == name.slot),
        "{values:?}"
    );
    // The leader takes snapshots again, although the peer requests each new value, as a replica does that must not
    // vote.
    for _ in 0..16 {
        pass(&mut cluster);
        let from = cluster.status(leader).decided;
        let newest = Message::CatchUp(CatchUp { from, stateless: false, messages: 1 });
        replies(&mut cluster, leader, peer, &newest);
    }
    assert!(snapshot(&cluster) > name.slot);
}

/// The other peer's snapshot is older, the same, or newer.
#[test]
fn a_snapshot_is_fetched_from_another_peer_if_the_first_one_is_slow() {
    let offer = |slot: u64| {
        let name = SnapshotName { slot: Slot(slot), bytes: 256 << 10, checksum: slot };
        (name, Message::Snapshot(SnapshotOffer { name, digest: 0, decided: Slot(slot) }))
    };
    let fetched = |replies: &[Message]| {
        replies.iter().find_map(|reply| match reply {
            Message::Fetch(Fetch { name, offset, .. }) => Some((name.slot, *offset)),
            _ => None,
        })
    };
    for slot in [50, 100, 200] {
        let options = Options { copy: 512, area: 512 << 10, segment: 1 << 20, segments: 4 };
        let mut cluster = TestCluster::with_log(3, &options, |_| {});
        let leader = cluster.elect();
        let (away, other) = ((leader + 1) % 3, (leader + 2) % 3);
        cluster.down = Some(away);
        let ((name, first), (_, second)) = (offer(100), offer(slot));
        assert_eq!(fetched(&replies(&mut cluster, away, leader, &first)), Some((Slot(100), 0)));
        // The leader sends 1 KiB every 100 ms.
        let mut pieces = 0;
        let request = loop {
            let piece = SnapshotPiece { name, offset: pieces << 10, bytes: Buffer::from(vec![0; 1 << 10]) };
            replies(&mut cluster, away, leader, &Message::Piece(piece));
            cluster.settle();
            cluster.now += Duration::from_millis(100).as_nanos();
            pieces += 1;
            if let Some(request) = fetched(&replies(&mut cluster, away, other, &second)) {
                break request;
            }
            assert!(pieces < 30, "the slow transfer goes on despite a snapshot at {slot}");
        };
        assert!(pieces >= 20, "the transfer was given up after {pieces} pieces");
        assert_eq!(request, (Slot(slot), if slot == 100 { pieces << 10 } else { 0 }));
    }
}

/// The first source's link is so slow that its pieces still arrive after the other peer has sent the same bytes.
#[test]
fn late_pieces_of_an_earlier_source_neither_hide_a_lost_request_nor_take_the_transfer_back() {
    let options = Options { copy: 512, area: 512 << 10, segment: 1 << 20, segments: 4 };
    let mut cluster = TestCluster::with_log(3, &options, |_| {});
    let slow = cluster.elect();
    let (away, fast) = ((slow + 1) % 3, (slow + 2) % 3);
    cluster.down = Some(away);
    let name = SnapshotName { slot: Slot(100), bytes: 256 << 10, checksum: 1 };
    let offer = Message::Snapshot(SnapshotOffer { name, digest: 0, decided: Slot(100) });
    let piece = |kib: usize| {
        Message::Piece(SnapshotPiece { name, offset: 0, bytes: Buffer::from(vec![0; kib << 10]) })
    };
    let is_fetch = |reply: &Message| matches!(reply, Message::Fetch(_));
    replies(&mut cluster, away, slow, &offer);
    cluster.now += Duration::from_secs(2).as_nanos();
    assert!(replies(&mut cluster, away, fast, &offer).iter().any(is_fetch));
    replies(&mut cluster, away, fast, &piece(1));
    // All further requests are lost.
    cluster.log = Some(Vec::new());
    for _ in 0..100 {
        cluster.now += Duration::from_millis(50).as_nanos();
        cluster.turn(away, Input::Timer { id: Timer::Snapshot.id() });
        replies(&mut cluster, away, slow, &piece(1));
        // A piece that begins among the known bytes is discarded whole.
        replies(&mut cluster, away, slow, &piece(2));
    }
    let asked = cluster.log.iter().flatten().filter_map(|(_, output)| match output {
        Output::Send { to, kind: kind::FETCH, .. } => Some(*to),
        _ => None,
    });
    let asked: Vec<_> = asked.collect();
    assert!(asked.len() > 1 && asked.iter().all(|to| *to == PeerSet::one(NodeId(fast as u8))), "{asked:?}");
}

/// The replica's own link is slow, so both peers seem to be. The older snapshot is too large for the device at first.
#[test]
fn a_transfer_that_is_slow_from_every_peer_settles_on_the_newest_snapshot() {
    let options = Options { copy: 512, area: 512 << 10, segment: 1 << 20, segments: 4 };
    let mut cluster = TestCluster::with_log(3, &options, |_| {});
    let leader = cluster.elect();
    let (away, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.down = Some(away);
    let name = |slot: u64, kib: u64| SnapshotName { slot: Slot(slot), bytes: kib << 10, checksum: slot };
    let (newer, older) = ((leader, name(100, 480)), (other, name(50, 480)));
    let (mut sources, mut offset) = (Vec::new(), 0);
    for step in 0..400 {
        for (peer, name) in [newer, if step < 50 { (other, name(40, 600)) } else { older }] {
            let offer = Message::Snapshot(SnapshotOffer { name, digest: 0, decided: Slot(100) });
            let is_fetched = |reply: &Message| matches!(reply, Message::Fetch(fetch) if fetch.name == name);
            if replies(&mut cluster, away, peer, &offer).iter().any(is_fetched) {
                sources.push((peer, name));
                offset = 0;
            }
        }
        let &(peer, name) = sources.last().expect("a snapshot is fetched");
        let piece = SnapshotPiece { name, offset, bytes: Buffer::from(vec![0; 1 << 10]) };
        replies(&mut cluster, away, peer, &Message::Piece(piece));
        offset += 1 << 10;
        cluster.settle();
        cluster.now += Duration::from_millis(100).as_nanos();
    }
    assert_eq!(sources, [newer, older, newer]);
}

#[test]
fn a_snapshot_that_does_not_fit_the_device_is_not_fetched() {
    let options = Options { copy: 512, area: 512 << 10, segment: 1 << 20, segments: 4 };
    let mut cluster = TestCluster::with_log(3, &options, |_| {});
    let leader = cluster.elect();
    let small = (leader + 1) % 3;
    let mut is_fetched = |bytes: u64| {
        let name = SnapshotName { slot: Slot(100), bytes, checksum: 1 };
        let offer = Message::Snapshot(SnapshotOffer { name, digest: 0, decided: Slot(100) });
        let replies = replies(&mut cluster, small, leader, &offer);
        replies.iter().any(|reply| matches!(reply, Message::Fetch(_)))
    };
    assert!(!is_fetched(512 << 10), "the headers of its pieces need room too");
    assert!(is_fetched(500 << 10));
}

fn damage_snapshots(lab: &mut Lab, victim: usize) {
    let layout = Layout::new(&Geometry::disk(crate::lab::CAPACITY), &OPTIONS).expect("it fits");
    for area in 0..2 {
        let at = layout.snapshot(area) as usize + 130;
        lab.cluster.nodes[victim].device.bytes[at] ^= 1;
    }
}

/// I27. The only other replica lacks slots below the damaged snapshot, more than a window of them.
#[test]
fn a_replica_with_a_damaged_snapshot_and_one_that_lags_recover_together() {
    let mut lab = Lab::new(3, |config| config.window = 2);
    let session = lab.open_session();
    lab.commands(session, 1, 3);
    lab.converge(3);
    let leader = lab.leader().expect("there is a leader");
    let (victim, laggard) = ((leader + 1) % 3, (leader + 2) % 3);
    lab.cluster.nodes[laggard].cut = true;
    lab.commands(session, 3, 10);
    lab.until("a snapshot", |lab| lab.cluster.status(victim).snapshot == Slot(8));
    assert!(lab.cluster.status(laggard).decided < Slot(6));
    lab.cluster.crash(leader);
    lab.cluster.crash(victim);
    damage_snapshots(&mut lab, victim);
    lab.cluster.start(victim);
    lab.cluster.nodes[laggard].cut = false;
    lab.until("a leader", |lab| lab.leader() == Some(laggard));
    lab.commands(session, 10, 12);
    lab.cluster.start(leader);
    lab.converge(12);
    assert_eq!(installs(&lab, victim), 1);
}

#[test]
fn a_replica_with_a_damaged_snapshot_still_votes_and_fetches_another() {
    let (mut lab, session) = served(40);
    let victim = (lab.leader().expect("there is a leader") + 1) % 3;
    let other = (victim + 1) % 3;
    lab.cluster.crash(victim);
    damage_snapshots(&mut lab, victim);
    // There is no quorum without this replica: it must vote although it has no state.
    lab.cluster.crash(other);
    lab.cluster.lost = Some(kind::PIECE);
    lab.cluster.start(victim);
    lab.until("a leader", |lab| lab.leader().is_some());
    lab.commands(session, 41, 44);
    assert_eq!(installs(&lab, victim), 0);
    let status = lab.cluster.status(victim);
    assert!(status.applied == Slot(0) && !status.amnesiac, "{status:?}");
    lab.cluster.lost = None;
    lab.cluster.start(other);
    lab.commands(session, 44, 50);
    lab.converge(50);
    assert_eq!(installs(&lab, victim), 1);
}

/// I20.
#[test]
fn a_replica_on_a_new_device_learns_and_never_votes() {
    let (mut lab, session) = served(40);
    let victim = (lab.leader().expect("there is a leader") + 1) % 3;
    lab.replace(victim);
    lab.cluster.start(victim);
    lab.commands(session, 41, 80);
    lab.converge(80);
    assert!(has_observed(&lab, victim, |observation| *observation == Observation::Amnesiac));
    assert!(installs(&lab, victim) >= 1);
    // A later incarnation does not vote either.
    lab.cluster.crash(victim);
    lab.cluster.start(victim);
    lab.commands(session, 80, 90);
    lab.converge(90);
    // Two voters are left, and both are needed.
    let other = (0..3).find(|id| *id != victim && lab.leader() != Some(*id)).expect("there are three");
    lab.cluster.crash(other);
    lab.until("the leader steps down", |lab| lab.leader().is_none());
    lab.rounds(2000);
    assert_eq!(lab.leader(), None, "an amnesiac does not count towards a quorum");
}

#[test]
fn a_restart_recovers_every_vote_that_no_snapshot_covers() {
    let mut lab = Lab::new(3, |config| config.window = 16);
    let session = lab.open_session();
    lab.commands(session, 1, 3);
    let mut next = 3;
    for restarts in 0..8 {
        // Slots above the one at which the snapshot stops are voted on while it is written.
        lab.burst(session, next, next + 12);
        lab.rounds(8 + restarts);
        (0..3).for_each(|id| lab.cluster.crash(id));
        (0..3).for_each(|id| lab.cluster.start(id));
        lab.commands(session, next, next + 12);
        next += 12;
    }
    lab.converge(next);
}

#[test]
fn repeated_leader_changes_without_decisions_do_not_fill_the_journal() {
    let mut lab = Lab::new(3, |config| config.window = 16);
    let session = lab.open_session();
    lab.commands(session, 1, 3);
    // Votes fill a third of the log, and the leader receives none of them.
    lab.cluster.lost = Some(kind::ACCEPTED);
    lab.burst(session, 3, 15);
    lab.rounds(20);
    for _ in 0..8 {
        let leader = lab.leader().expect("there is a leader");
        lab.cluster.crash(leader);
        lab.cluster.start(leader);
        lab.until("a leader is elected", |lab| lab.leader().is_some());
        lab.rounds(20);
    }
    lab.cluster.lost = None;
    lab.commands(session, 3, 16);
    lab.converge(16);
}

/// Runs `play` repeatedly, with a crash after the first effect of its victim, then after the second, and so on.
/// `play` receives this number, and returns the victim and the end of the commands.
fn crash_everywhere(power: bool, play: impl Fn(&mut Lab, u64) -> (usize, u64)) {
    for after in 0.. {
        let mut lab = Lab::new(3, |_| {});
        lab.crashes_lose_power(power);
        let (victim, to) = play(&mut lab, after);
        let crashed = lab.cluster.nodes[victim].crash_after.take().is_none();
        if crashed {
            lab.cluster.start(victim);
        }
        lab.converge(to);
        if !crashed {
            return assert!(after >= 10, "n{victim} had only {after} effects");
        }
    }
}

/// I22.
#[test]
fn a_crash_while_a_snapshot_is_taken_leaves_the_old_or_the_new_one() {
    for power in [true, false] {
        for follower in [false, true] {
            crash_everywhere(power, |lab, after| {
                let session = lab.open_session();
                lab.commands(session, 1, 12);
                let leader = lab.leader().expect("there is a leader");
                let victim = if follower { (leader + 1) % 3 } else { leader };
                lab.cluster.nodes[victim].crash_after = Some(after);
                lab.commands(session, 12, 20);
                lab.rounds(60);
                (victim, 20)
            });
        }
    }
}

#[test]
fn a_crash_during_a_snapshot_transfer_leaves_the_old_or_the_new_state() {
    for power in [true, false] {
        for receives in [true, false] {
            crash_everywhere(power, |lab, after| {
                let session = lab.open_session();
                lab.commands(session, 1, 4);
                let leader = lab.leader().expect("there is a leader");
                let away = (leader + 1) % 3;
                lab.cluster.nodes[away].cut = true;
                lab.commands(session, 4, 30);
                lab.rounds(100);
                lab.cluster.nodes[away].cut = false;
                let victim = if receives { away } else { leader };
                lab.cluster.nodes[victim].crash_after = Some(after);
                lab.rounds(400);
                (victim, 30)
            });
        }
    }
}
