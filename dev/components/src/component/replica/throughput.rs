//! Features that only save slots, round trips or writes. A cluster without them still gives correct responses.

use super::driver::{HOME, LARGE, LoneReplica, MEDIUM, PEER, WIDE};
use super::offers::name;
use super::peers::{BEAT, BOTH, proposal, sent, three_voters};
use super::values::entry;
use super::{CaseVerdict, EdgeDraws, same, takes, within};
use seedfast_core::journal::Options;
use seedfast_core::paxos::wire::{Fetch, Heartbeat, Learn, Message, SnapshotOffer, SnapshotPiece};
use seedfast_core::paxos::{Ballot, Config, Slot};
use seedfast_core::random::Random;
use seedfast_core::{Duration, Process};

/// A burst shares one slot, and `Config::gather` and `Config::eager` do what their documentation states.
pub(super) fn batches(random: &mut Random) -> CaseVerdict {
    let gather = Duration::from_millis(1);
    let eager = 1 + random.below(3) as usize;
    let (mut lone, _) = LoneReplica::elected(Config { gather, eager: eager as u32, ..three_voters() });
    (0..8).for_each(|_| lone.write(50));
    lone.settle();
    let proposals = lone.proposals();
    same("the slots for one burst at an idle leader", proposals.len(), 1)?;
    lone.wait(gather.times(4));
    lone.acknowledge(BOTH, &proposals);
    lone.write(50);
    lone.settle();
    same("the slots for the first of eight clients that return", lone.proposals().len(), 0)?;
    if random.one_in(2) {
        (1..8).for_each(|_| lone.write(50));
        lone.settle();
    } else {
        lone.wait(gather);
    }
    same("the slots once all have returned, or after `gather`", lone.proposals().len(), 1)?;
    for _ in 0..4 {
        lone.write(50);
        lone.wait(gather);
    }
    same("the small batches in flight", 1 + lone.proposals().len(), eager)
}

/// A leader admits less after its heartbeats have waited behind proposals, and more again when they are prompt.
pub(super) fn narrow_links(_: &mut Random) -> CaseVerdict {
    const BATCH: u32 = 16 << 10;
    let config =
        Config { batch_bytes: BATCH, window: 6, eager: 6, election_max: BEAT.times(20), ..three_voters() };
    let mut lone = LoneReplica::started(config, WIDE);
    let room = |lone: &LoneReplica| lone.replica.room(HOME.group).bytes;
    let fill = |lone: &mut LoneReplica, batches| (0..batches).for_each(|_| lone.write(BATCH.into()));
    lone.elect(&[]);
    lone.follow(2, BOTH, BOTH);
    let ample = room(&lone);
    fill(&mut lone, 6);
    lone.wait(BEAT.times(8));
    lone.follow(1, BOTH, BOTH);
    same("whether late heartbeats lower the room", room(&lone) < ample, true)?;
    takes("the busy intervals until the room is back", 1..=64, || {
        fill(&mut lone, 8);
        lone.follow(2, BOTH, BOTH);
        room(&lone) == ample
    })
}

/// Requests for values grow while responses are prompt, and follow them at once, even if their messages are reordered.
pub(super) fn catch_up(random: &mut Random) -> CaseVerdict {
    let mut lone = LoneReplica::started(three_voters(), LARGE);
    let decided = Slot(1 << 20);
    let is_reordered = random.one_in(2);
    takes("the intervals until the first request", 1..=4, || {
        lone.deliver(
            PEER,
            Message::Heartbeat(Heartbeat { ballot: Ballot::new(1, PEER), round: 1, commit: decided }),
        );
        lone.wait(BEAT);
        lone.outputs.sent.iter().any(|sent| matches!(sent, Message::CatchUp(_)))
    })?;
    takes("the round trips for 32 messages", 1..=24, || {
        let Some(request) = sent!(lone, CatchUp).pop() else { return false };
        let count = u64::from(request.messages);
        for index in 0..count {
            let slot = request.from.plus(if is_reordered { count - 1 - index } else { index });
            let entries = vec![entry(slot, &proposal(slot.0, 1, 50).value)];
            lone.deliver(PEER, Message::Learn(Learn { decided, entries }));
        }
        lone.status().decided >= Slot(32)
    })
}

/// A transfer has many pieces in flight. Otherwise it would be slower over a long link than the log grows (I30).
pub(super) fn transfer(_: &mut Random) -> CaseVerdict {
    let config = Config { piece_bytes: 32 << 10, ..three_voters() };
    let mut lone = LoneReplica::started(config, Options { area: 2_200 << 10, ..MEDIUM });
    let name = name(5, 2 << 20);
    lone.deliver(PEER, Message::Snapshot(SnapshotOffer { name, digest: 0, decided: name.slot }));
    takes("the round trips for two mebibytes", 1..=24, || {
        sent!(lone, Fetch).into_iter().any(|Fetch { offset, until, .. }| {
            let bytes = vec![1; (until - offset) as usize].into();
            lone.deliver(PEER, Message::Piece(SnapshotPiece { name, offset, bytes }));
            until == name.bytes
        })
    })
}

/// A follower marks its idle journal, and heeds `snapshot_bytes`.
pub(super) fn follower(random: &mut Random) -> CaseVerdict {
    let bytes = 100 + random.below(100);
    let mut lone =
        LoneReplica::started(Config { snapshot_bytes: 8 * bytes, rest: BEAT, ..three_voters() }, LARGE);
    lone.propose(&proposal(0, 1, bytes), 0);
    let unmarked = lone.device.clone();
    lone.wait(BEAT.times(4));
    same("whether an idle journal is marked", lone.device != unmarked, true)?;
    let mut snapshots = 0;
    for slot in 0..32 {
        let before = lone.status().snapshot;
        lone.decide(&proposal(slot, 1, bytes));
        snapshots += u64::from(lone.status().snapshot > before);
    }
    within("the snapshots for four times `snapshot_bytes`", snapshots, 3..=16)
}
