//! Which offers of snapshots a replica takes, when sources are slow or silent and transfers are interrupted.

use super::driver::{LoneReplica, MEDIUM, PEER};
use super::peers::{BEAT, THIRD, sent, three_voters};
use super::{CaseVerdict, EdgeDraws, same, takes};
use seedfast_core::paxos::wire::{Message, SnapshotName, SnapshotOffer, SnapshotPiece};
use seedfast_core::paxos::{Config, Slot};
use seedfast_core::random::Random;
use seedfast_core::{Duration, NodeId};

pub(super) const PIECE: u64 = 100;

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
pub(super) fn fetching(bytes: u64) -> LoneReplica {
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

/// A transfer from a silent source ends, even if that makes new offers. These are then ignored for a while.
pub(super) fn silent_source(random: &mut Random) -> CaseVerdict {
    let mut lone = fetching(random.pick(&[0, PIECE]));
    let renews = random.one_in(2);
    let mut slot = 5;
    takes("the timeouts of a silent source", 8..=600, || {
        slot += 1;
        if renews && slot % 4 == 0 {
            offer(&mut lone, PEER, name(slot, PIECE));
        } else {
            lone.now.monotonic += Duration::from_secs(60);
            lone.settle();
        }
        lone.replica.progress(lone.now.monotonic).is_some_and(|progress| !progress.is_fetching)
    })?;
    let (from, seconds) = random.pick(&[(PEER, 0), (PEER, 120), (THIRD, 0)]);
    lone.now.monotonic += Duration::from_secs(seconds);
    let is_taken = offer(&mut lone, from, name(slot + 1, PIECE)).is_some();
    same("whether the next offer is taken", is_taken, seconds > 0 || from != PEER)
}

/// A source that needs half a minute for a kilobyte is left for any snapshot of another peer. A prompt one is not.
pub(super) fn slow_source(random: &mut Random) -> CaseVerdict {
    let bytes = random.pick(&[2 * PIECE, 8 * PIECE]);
    let is_late = random.one_in(2);
    let mut lone = fetching(bytes - 1);
    lone.now.monotonic += if is_late { Duration::from_secs(30) } else { BEAT };
    let last = SnapshotPiece { name: name(5, 10 * PIECE), offset: bytes - 1, bytes: vec![1].into() };
    lone.deliver(PEER, Message::Piece(last));
    if random.one_in(4) {
        let offset = offer(&mut lone, THIRD, name(5, 10 * PIECE));
        return same("where another source continues the same snapshot", offset, is_late.then_some(bytes));
    }
    let slot = random.pick(&[4, 5, 6]);
    same("whether the source is replaced", offer(&mut lone, THIRD, name(slot, PIECE)).is_some(), is_late)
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

/// A new leader first tries to decide the slots of a snapshot itself. Later it resigns and fetches it.
pub(super) fn to_leader(random: &mut Random) -> CaseVerdict {
    let (mut lone, is_late) = (LoneReplica::started(three_voters(), MEDIUM), random.one_in(2));
    lone.elect(&[]);
    lone.now.monotonic += if is_late { BEAT.times(20) } else { BEAT.over(2) };
    let fetches = offer(&mut lone, PEER, name(1 + random.below(9), PIECE)).is_some();
    same("whether a leader fetches, and whether it stays", (fetches, lone.leads()), (is_late, !is_late))
}

/// A source that has stopped is replaced within seconds.
pub(super) fn stopped_source(random: &mut Random) -> CaseVerdict {
    let mut lone = fetching(1 + random.below(9 * PIECE));
    takes("the half intervals until a silent source is replaced", 2..=64, || {
        lone.wait(BEAT.over(2));
        offer(&mut lone, THIRD, name(6, PIECE)).is_some()
    })
}

/// A transfer starts again if the device returns one of its pieces damaged.
pub(super) fn damaged_draft(_: &mut Random) -> CaseVerdict {
    let (mut lone, name) = (fetching(9 * PIECE), name(5, 10 * PIECE));
    let piece = [1; PIECE as usize];
    let at = lone.device.windows(piece.len()).position(|bytes| bytes == piece);
    lone.device[at.expect("the first piece is on the device")] ^= 1;
    lone.deliver(
        PEER,
        Message::Piece(SnapshotPiece { name, offset: 9 * PIECE, bytes: piece.to_vec().into() }),
    );
    same(
        "the snapshot, and the next request",
        (lone.status().snapshot, offer(&mut lone, PEER, name)),
        (Slot(0), Some(0)),
    )
}
