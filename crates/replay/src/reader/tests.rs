//! The rule for equal messages, on one link.

use super::merge::MergedTurns;
use super::{RecordedTurn, clocks};
use seedfast_boundary::{Buffer, GroupId, Input, Kind, NodeId, Now, Output, PeerSet};
use seedfast_runtime::recording::ReplayedTurn;

/// The times of some heartbeats, in microseconds.
const HEARTBEATS: [i128; 3] = [10_000, 20_000, 30_000];

/// Returns a turn in which node 0 sends a frame, or node 1 receives it.
fn turn(node: u8, began: i128, (at, text): (i128, &str)) -> RecordedTurn {
    let (node, kind, group) = (NodeId(node), Kind(0), GroupId(0));
    let frame = Buffer::copy_from(text.as_bytes());
    let (input, outputs) = match node {
        NodeId(0) => {
            (Input::EndOfBurst, vec![Output::Send { to: PeerSet::one(NodeId(1)), kind, group, frame }])
        }
        _ => (Input::Receive { from: NodeId(0), kind, group, frame }, Vec::new()),
    };
    let turn = ReplayedTurn { number: 1, now: Now::default(), input, outputs };
    RecordedTurn {
        at: at * 1000,
        began: began * 1000,
        recording: 0,
        node,
        arrival: clocks::received(node, &turn),
        turn,
        writes: Vec::new(),
        is_last: false,
        first_id: 0,
        received: None,
    }
}

/// Returns the index of the send of each arrival. The recording of the sender `began` at some time.
fn sends_of(began: i128, sends: &[(i128, &str)], arrivals: &[(i128, &str)]) -> Vec<Option<u64>> {
    let mut lanes = [sends.iter(), arrivals.iter()];
    let source = move |node: usize| Ok(lanes[node].next().map(|next| turn(node as u8, began, *next)));
    let mut merged = MergedTurns::new(2, Box::new(source)).unwrap();
    let (mut sent_at, mut found) = (Vec::new(), Vec::new());
    while let Some(turn) = merged.next_turn().unwrap() {
        if turn.arrival.is_none() {
            sent_at.push(turn.at);
            continue;
        }
        let send = turn.received.map(|id| id - 1);
        assert!(send.is_none_or(|send| sent_at[send as usize] < turn.at), "it arrives before its send");
        found.push(send);
    }
    found
}

fn heartbeats(began: i128, sends: &[i128], arrivals: &[i128]) -> Vec<Option<u64>> {
    let equal = |times: &[i128]| times.iter().map(|at| (*at, "beat")).collect::<Vec<_>>();
    sends_of(began, &equal(sends), &equal(arrivals))
}

#[test]
fn equal_messages_are_matched_by_time() {
    let pairs = |arrivals| heartbeats(HEARTBEATS[0], &HEARTBEATS, arrivals);
    assert_eq!(pairs(&[10_100, 30_100]), [Some(0), Some(2)], "one is lost");
    assert_eq!(pairs(&[35_000; 3]), [Some(0), Some(1), Some(2)], "the receiver was paused");
    assert_eq!(pairs(&[9_900, 10_100]), [None, Some(0)], "one was sent before the recording");
    assert_eq!(pairs(&[19_950, 30_010]), [Some(1), Some(2)], "the clocks are not exact");
    assert_eq!(heartbeats(0, &[1_050_000], &[1_010_000]), [Some(0)], "there is no other candidate");
}

#[test]
fn a_message_that_differs_decides_between_the_equal_ones_around_it() {
    let sends = [(10_000, "beat"), (15_000, "vote"), (20_000, "beat")];
    assert_eq!(sends_of(0, &sends, &[(25_000, "beat"), (25_000, "vote")]), [Some(0), Some(1)]);
}

#[test]
fn a_loss_and_a_drift_shift_no_pair_beyond_the_look_ahead() {
    let sends: Vec<i128> = (0..12_000).map(|beat| 10_000_000 + beat * 10_000).collect();
    let after_outage: Vec<i128> = sends[100..].iter().map(|at| at + 500).collect();
    assert!(heartbeats(0, &sends, &after_outage).into_iter().eq((100..12_000).map(Some)));
    let seemingly_early: Vec<i128> = sends.iter().map(|at| at - 3000).collect();
    assert!(heartbeats(0, &sends, &seemingly_early).into_iter().eq((0..12_000).map(Some)));
}
