//! Which offers of snapshots a replica takes, when sources are slow or silent and transfers are interrupted.

use super::driver::{LoneReplica, MEDIUM, PEER};
use super::peers::{BEAT, THIRD, sent, three_voters, up_to};
use super::{CaseVerdict, EdgeDraws, same};
use seedfast_core::paxos::wire::{Message, SnapshotName, SnapshotOffer, SnapshotPiece};
use seedfast_core::paxos::{Config, Slot};
use seedfast_core::random::Random;
use seedfast_core::{Duration, NodeId};

const PIECE: u64 = 100;

pub(super) fn name(slot: u64, bytes: u64) -> SnapshotName {
    SnapshotName { slot: Slot(slot), bytes, checksum: 0 }
}

/// Offers a snapshot, and returns the offset from which the replica requests it.
pub(super) fn offer(lone: &mut LoneReplica, from: NodeId, name: SnapshotName) -> Option<u64> {
    lone.outputs.sent.clear();
    lone.deliver(from, Message::Snapshot(SnapshotOffer { name, digest: 0, decided: name.slot }));
    sent!(lone, Fetch).iter().find(|fetch| fetch.name == name).map(|fetch| fetch.offset)
}

/// Returns a replica that has received `bytes` bytes of a snapshot of ten pieces at slot 5.
fn fetching(bytes: u64) -> LoneReplica {
    let mut lone = LoneReplica::started(Config { piece_bytes: PIECE as u32, ..three_voters() }, MEDIUM);
    let name = name(5, 10 * PIECE);
    offer(&mut lone, PEER, name);
    if bytes > 0 {
        lone.deliver(
            PEER,
            Message::Piece(SnapshotPiece { name, offset: 0, bytes: vec![1; bytes as usize].into() }),
        );
    }
    lone
}

/// A transfer ends after 64 requests without a response, and its source is ignored for ten seconds. A new offer resets
/// the count only if the last one brought bytes.
pub(super) fn silent_source(random: &mut Random) -> CaseVerdict {
    let (bytes, renewal) = (random.pick(&[0, PIECE]), 1 + random.below(9));
    let mut lone = fetching(bytes);
    let timeouts = (0..100).find(|count| {
        if *count == renewal {
            offer(&mut lone, PEER, name(6, PIECE));
        }
        lone.now.monotonic += BEAT.times(16);
        lone.settle();
        lone.replica.progress(lone.now.monotonic).is_some_and(|progress| !progress.is_fetching)
    });
    // A renewed request that inherits failures is overdue at once, and takes no timeout.
    same("the timeouts of a silent source", timeouts, Some(if bytes > 0 { 64 + renewal } else { 63 }))?;
    let (from, is_over) = random.pick(&[(PEER, false), (PEER, true), (THIRD, false)]);
    lone.now.monotonic += up_to(Duration::from_secs(10), is_over);
    same(
        "whether the next offer is taken",
        offer(&mut lone, from, name(7, PIECE)).is_some(),
        is_over || from != PEER,
    )
}

/// A source has two seconds for each half of a short snapshot. Then a newer one of another peer is preferred.
pub(super) fn slow_source(random: &mut Random) -> CaseVerdict {
    let ((bytes, seconds), is_late) = (random.pick(&[(5 * PIECE - 1, 2), (5 * PIECE, 4)]), random.one_in(2));
    let mut lone = fetching(bytes - 1);
    lone.now.monotonic += up_to(Duration::from_secs(seconds), is_late);
    let last = SnapshotPiece { name: name(5, 10 * PIECE), offset: bytes - 1, bytes: vec![1].into() };
    lone.deliver(PEER, Message::Piece(last));
    let slot = random.pick(&[5, 6, 6]);
    same(
        "whether the source is replaced",
        offer(&mut lone, THIRD, name(slot, PIECE)).is_some(),
        is_late && slot > 5,
    )
}

/// After a restart, whole pieces are kept if they can be the beginning of the offered snapshot.
pub(super) fn resume(random: &mut Random) -> CaseVerdict {
    let stored = PIECE * (1 + random.below(8));
    let mut lone = fetching(stored + random.pick(&[0, 1, PIECE - 1]));
    lone.restart();
    let (name, offset) = random.pick(&[
        (name(5, 10 * PIECE), Some(stored)),
        (name(5, stored + 1), Some(stored)),
        (name(5, stored), Some(0)),
        (name(5, stored - 1), Some(0)),
        (name(6, 10 * PIECE), Some(0)),
        (name(6, MEDIUM.area), None),
    ]);
    same(format_args!("the first request for {name:?}"), offer(&mut lone, THIRD, name), offset)
}

/// A leader has one election timeout to decide the slots of a snapshot itself. Later it resigns and fetches it.
pub(super) fn to_leader(random: &mut Random) -> CaseVerdict {
    let (mut lone, is_late) = (LoneReplica::started(three_voters(), MEDIUM), random.one_in(2));
    lone.elect(&[]);
    lone.now.monotonic += up_to(lone.config.election_max, is_late);
    let fetches = offer(&mut lone, PEER, name(1 + random.below(9), PIECE)).is_some();
    same("whether a leader fetches, and whether it stays", (fetches, lone.leads()), (is_late, !is_late))
}

/// A source whose bytes are overdue is replaced one second after its last response.
pub(super) fn stopped_source(random: &mut Random) -> CaseVerdict {
    let (mut lone, is_overdue, is_late) =
        (fetching(1 + random.below(3 * PIECE)), random.one_in(2), random.one_in(2));
    let end = lone.now.monotonic + up_to(Duration::from_secs(1), is_late);
    lone.wait(if is_overdue { BEAT } else { BEAT.over(2) });
    lone.now.monotonic = end;
    same(
        "whether the source is replaced",
        offer(&mut lone, THIRD, name(6, PIECE)).is_some(),
        is_overdue && is_late,
    )
}
