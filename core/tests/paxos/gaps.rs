//! An acceptor that skips slots keeps room in its journal for them, because the quorum may need its votes there (I27).

use crate::common::{batch, deliver, sent};
use seedfast_core::NodeId;
use seedfast_core::journal::Options;
use seedfast_core::paxos::wire::{Accept, Entry, Learn, Message, kind};
use seedfast_core::paxos::{Ballot, Slot, ValueId};
use seedfast_testkit::cluster::TestCluster;

/// The length of a large command.
const LARGE: usize = 30 << 10;

/// Returns a cluster whose journals hold 24 large commands, in twelve segments.
fn cluster() -> TestCluster {
    let format = Options { copy: 512, area: 4096, segment: 64 << 10, segments: 12 };
    let mut cluster = TestCluster::with_log(3, &format, |config| config.batch_bytes = 31 << 10);
    cluster.settle();
    cluster
}

fn entries(slot: u64, ballot: Ballot, bytes: usize) -> Vec<Entry> {
    vec![Entry { slot: Slot(slot), ballot, id: ValueId(slot + bytes as u64), value: batch(&vec![0; bytes]) }]
}

/// Sends node 1 a proposal of node 0, and returns whether it votes.
fn votes(cluster: &mut TestCluster, round: u64, commit: u64, slot: u64, bytes: usize) -> bool {
    let (ballot, before) = (Ballot::new(round, NodeId(0)), sent(cluster, kind::ACCEPTED));
    let accept = Accept { ballot, commit: Slot(commit), entries: entries(slot, ballot, bytes) };
    deliver(cluster, 1, 0, &Message::Accept(accept));
    sent(cluster, kind::ACCEPTED) > before
}

#[test]
fn votes_leave_room_for_each_slot_below_them_that_was_missed_or_has_an_older_vote() {
    for (gaps, has_older_votes) in [(1, false), (2, false), (5, false), (3, true)] {
        let cluster = &mut cluster();
        if has_older_votes {
            assert!((0..gaps).all(|slot| votes(cluster, 1, 0, slot, 8)));
        }
        let above = (gaps..32).filter(|slot| votes(cluster, 2, 0, *slot, LARGE)).count();
        assert!(above >= 4, "{gaps} gaps allow only {above} votes");
        for slot in 0..gaps {
            assert!(votes(cluster, 2, slot, slot, LARGE), "no room for slot {slot} of {gaps}");
        }
    }
}

#[test]
fn learned_values_leave_room_for_an_undecided_slot_below_a_vote() {
    let cluster = &mut cluster();
    assert!(
        votes(cluster, 1, 40, 41, LARGE),
        "decided slots need no room, because a snapshot can replace them"
    );
    for slot in 0..40 {
        let learn = Learn { decided: Slot(40), entries: entries(slot, Ballot::ZERO, LARGE) };
        deliver(cluster, 1, 0, &Message::Learn(learn));
    }
    assert!(cluster.status(1).decided > Slot(10));
    assert!(votes(cluster, 1, 40, 40, LARGE));
}
