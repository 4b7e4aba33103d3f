//! What gets no response is tried again, and not so often that the copies load a slow peer or link (I42, I43).

use super::driver::{HOME, LoneReplica, ME, MEDIUM, PEER, SMALL};
use super::offers::{PIECE, fetching, name, offer};
use super::peers::{BEAT, BOTH, THIRD, proposal, sent, three_voters};
use super::values::DrawnRequest;
use super::{CaseVerdict, same, takes, within};
use seedfast_core::client::Verb;
use seedfast_core::paxos::wire::{Heartbeat, HeartbeatReply, Message, SnapshotPiece, kind};
use seedfast_core::paxos::{Ballot, Config, Slot};
use seedfast_core::random::Random;
use seedfast_core::{Duration, Kind, PeerSet};
use seedfast_sim::Violation;

/// Checks that a message is sent in some of a hundred intervals, and by far not in all. Returns who receives it.
fn backs_off(
    lone: &mut LoneReplica,
    kind: Kind,
    interval: impl Fn(&mut LoneReplica),
) -> Result<PeerSet, Violation> {
    let mut attempts = 0;
    let mut all = PeerSet::EMPTY;
    for _ in 0..100 {
        interval(lone);
        if let Some(receivers) = lone.outputs.receivers.remove(&kind) {
            attempts += 1;
            all.0 |= receivers.0;
        }
    }
    within("the attempts in a hundred intervals", attempts, 3..=75).map(|()| all)
}

pub(super) fn proposals(random: &mut Random) -> CaseVerdict {
    let (mut lone, _) = LoneReplica::elected(three_voters());
    lone.write(50 + random.below(50));
    lone.settle();
    lone.outputs.receivers.clear();
    // The round of each read shows the leader that the last copy is lost and not delayed.
    let receivers = backs_off(&mut lone, kind::ACCEPT, |lone| {
        lone.request(HOME.group, 0, &DrawnRequest::plain(Verb::Query, 1));
        lone.settle();
        for Heartbeat { ballot, round, .. } in sent!(lone, Heartbeat) {
            BOTH.iter().for_each(|peer| {
                lone.deliver(*peer, Message::HeartbeatReply(HeartbeatReply { ballot, round }))
            });
        }
        lone.wait(BEAT);
    })?;
    same("the receivers of the copies", receivers, lone.config.voters.without(ME))
}

/// A candidate reaches all voters before they time out, also those that have promised. If campaigns fail, it allows more
/// time, because devices may be slow.
pub(super) fn prepares(_: &mut Random) -> CaseVerdict {
    let mut lone = LoneReplica::started(Config { voters: PeerSet::first(5), ..three_voters() }, SMALL);
    let ballot = lone.campaign();
    lone.report(PEER, ballot, [Slot(0), Slot::END], &[]);
    lone.outputs.receivers.clear();
    lone.wait(lone.config.election_min);
    let receivers = lone.outputs.receivers.remove(&kind::PREPARE);
    same("the receivers of repeated prepares", receivers, Some(lone.config.voters.without(ME)))?;
    takes("the campaigns until one outlasts `election_max`", 1..=16, || {
        lone.campaign();
        lone.await_pre_vote(4).is_none()
    })
}

pub(super) fn catch_ups(random: &mut Random) -> CaseVerdict {
    let mut lone = LoneReplica::started(three_voters(), SMALL);
    let heartbeat = Heartbeat { ballot: Ballot::new(1, PEER), round: 1, commit: Slot(1 + random.below(9)) };
    let receivers = backs_off(&mut lone, kind::CATCH_UP, |lone| {
        lone.deliver(PEER, Message::Heartbeat(heartbeat));
        lone.wait(BEAT);
    })?;
    same("the peers that are asked for values", receivers, lone.config.voters.without(ME))
}

/// After a silence, a transfer goes on with the peer that sends, and not with one that only offers.
pub(super) fn fetches(random: &mut Random) -> CaseVerdict {
    let offset = 1 + random.below(PIECE);
    backs_off(&mut fetching(offset), kind::FETCH, |lone| lone.wait(BEAT))?;
    let mut lone = fetching(offset);
    let name = name(5, 10 * PIECE);
    takes("the intervals until another peer continues a transfer", 1..=64, || {
        lone.wait(BEAT);
        offer(&mut lone, THIRD, name) == Some(offset)
    })?;
    lone.outputs.receivers.clear();
    lone.deliver(PEER, Message::Piece(SnapshotPiece { name, offset, bytes: vec![1].into() }));
    lone.wait(BEAT.times(64));
    same("the source afterwards", lone.outputs.receivers.remove(&kind::FETCH), Some(PeerSet::one(PEER)))
}

/// A snapshot that does not fit is not tried again in every turn, but within minutes.
pub(super) fn snapshots(_: &mut Random) -> CaseVerdict {
    let mut lone = LoneReplica::started(three_voters(), MEDIUM);
    lone.initial.padding = MEDIUM.area as usize;
    lone.restart();
    lone.decide(&proposal(0, 1, 50));
    for _ in 0..16 {
        for _ in 0..4 {
            lone.control("snapshot");
            lone.settle();
        }
        let attempts = lone.outputs.probes.drain(..).filter(|probe| probe[..] == *b"snapshot-too-large");
        within("the attempts for four requests at once", attempts.count() as u64, 1..=2)?;
        lone.now.monotonic += Duration::from_secs(1_200);
    }
    Ok(())
}

/// A drained leader does not stop looking for a successor.
pub(super) fn nominations(random: &mut Random) -> CaseVerdict {
    let (mut lone, _) = LoneReplica::elected(three_voters());
    lone.control("drain");
    lone.follow(20 + random.below(8), BOTH, &[]);
    lone.outputs.sent.clear();
    takes("the intervals until the next nomination", 1..=80, || {
        lone.follow(1, BOTH, &[]);
        !sent!(lone, Nominate).is_empty()
    })
}
