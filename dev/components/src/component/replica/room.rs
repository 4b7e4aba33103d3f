//! A replica whose journal or log is nearly full.

use super::driver::{LoneReplica, MEDIUM, PEER, SMALL};
use super::peers::{BEAT, BOTH, proposal, sent, three_voters};
use super::values::batch;
use super::{CaseVerdict, EdgeDraws, same, takes};
use seedfast_core::Duration;
use seedfast_core::client::Status;
use seedfast_core::journal::Options;
use seedfast_core::paxos::wire::{CatchUp, Fetch, Message};
use seedfast_core::paxos::{Config, Slot};
use seedfast_core::random::Random;

/// A leader accepts commands up to exactly `log_bytes`. Each value that it holds counts once.
pub(super) fn full_log(random: &mut Random) -> CaseVerdict {
    let mut lone = LoneReplica::started(Config { log_bytes: 2 << 10, ..three_voters() }, MEDIUM);
    let mut held = 0;
    for slot in 1..4 {
        let values = [0, 1].map(|nth| proposal(slot, 2 * slot + nth, 50 + random.below(70)));
        let (votes, decided) = (&values[..random.below(3) as usize], random.pick(&values));
        votes.iter().for_each(|vote| _ = lone.propose(vote, 0));
        lone.decide(&decided);
        held += decided.value.len()
            + votes.last().filter(|vote| **vote != decided).map_or(0, |vote| vote.value.len());
    }
    lone.elect(&[proposal(4, 8, 1_000)]);
    held += lone.proposals().iter().map(|proposal| proposal.value.len()).sum::<usize>();
    [(1, vec![Status::Overloaded]), (0, vec![])].into_iter().try_for_each(|(excess, expected)| {
        lone.write(lone.config.log_bytes - held as u64 + excess);
        same(
            "the response at the limit of the log",
            lone.take_responses(|response| response.status),
            expected,
        )
    })
}

/// A leader whose state fits no snapshot fills its journal. It then refuses commands, and stays in office.
pub(super) fn full_journal(random: &mut Random) -> CaseVerdict {
    let mut lone = LoneReplica::started(three_voters(), Options { segments: 2, ..SMALL });
    lone.initial.padding = SMALL.area as usize;
    lone.restart();
    lone.elect(&[]);
    for bytes in [300 + random.below(500), 50] {
        let is_refused = (0..30).any(|_| {
            lone.write(bytes);
            lone.follow(1, BOTH, BOTH);
            lone.take_responses(|response| response.status).contains(&Status::Overloaded)
        });
        same("whether a full journal refuses commands", is_refused, true)?;
    }
    lone.follow(2, BOTH, BOTH);
    same("whether a leader with a full journal stays", lone.leads(), true)
}

/// Returns a follower with a log of 2 KiB and a snapshot of its first slot.
fn with_snapshot() -> LoneReplica {
    let config = Config { log_bytes: 2 << 10, tail_slots: 0, ..three_voters() };
    let mut lone = LoneReplica::started(config, MEDIUM);
    lone.decide(&proposal(0, 1, 50));
    lone.control("snapshot");
    lone.settle();
    lone
}

/// Begins to fetch the replica's snapshot, and returns the request.
fn begin_fetch(lone: &mut LoneReplica) -> Fetch {
    lone.deliver(PEER, Message::CatchUp(CatchUp { from: Slot(0), stateless: true, messages: 1 }));
    let name = sent!(lone, Snapshot).pop().expect("a peer without a state gets an offer").name;
    let fetch = Fetch { name, offset: 0, until: 1 };
    lone.deliver(PEER, Message::Fetch(fetch));
    fetch
}

/// A full log waits for a peer that fetches its snapshot, but only for seconds, and not twice in a row.
pub(super) fn kept_snapshot(random: &mut Random) -> CaseVerdict {
    let mut lone = with_snapshot();
    for (slot, (pause, bounds)) in [(1, (0, 2..=64)), (3, random.pick(&[(0, 1..=1), (600, 2..=64)]))] {
        lone.now.monotonic += Duration::from_secs(pause);
        let fetch = begin_fetch(&mut lone);
        lone.learn(&[slot, slot + 1].map(|slot| proposal(slot, 1, 1_000).value.to_vec()));
        takes("the intervals for which a full log waits", bounds, || {
            lone.deliver(PEER, Message::Fetch(fetch));
            lone.now.monotonic += BEAT;
            lone.status().snapshot > fetch.name.slot
        })?;
    }
    Ok(())
}

/// A full log waits neither for a peer that was sent all of it (I31), nor for one that has long been silent.
pub(super) fn served_peer(random: &mut Random) -> CaseVerdict {
    let mut lone = with_snapshot();
    begin_fetch(&mut lone);
    let is_supplied = random.one_in(3);
    let silence = random.pick(&[1, 64]);
    // The peer is more than a window behind, so that only the response shows that it needs nothing more.
    lone.learn(&vec![batch(1, &[], None); 40]);
    lone.wait(BEAT.times(silence));
    lone.deliver(PEER, Message::CatchUp(CatchUp { from: Slot(1), stateless: !is_supplied, messages: 4 }));
    [41, 42].into_iter().for_each(|slot| lone.decide(&proposal(slot, 1, 760)));
    same(
        "whether a fetched snapshot is replaced",
        lone.status().snapshot > Slot(1),
        is_supplied || silence > 1,
    )
}
