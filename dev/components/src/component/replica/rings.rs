//! Whatever a leader has written whole into a follower's ring is a vote, and nothing else in it is (I39).

use super::driver::{HOME, LARGE, LoneReplica, PEER, SMALL};
use super::peers::{BEAT, proposal, sent, three_voters};
use super::{CaseVerdict, EdgeDraws, same, takes};
use seedfast_core::checksum::xxh3_64_with_seed;
use seedfast_core::paxos::wire::{Accept, Address, Entry, Heartbeat, Message, RegionBroken, RegionOffer};
use seedfast_core::paxos::{Ballot, Config, Slot};
use seedfast_core::random::Random;
use seedfast_core::storage::Geometry;
use seedfast_core::{Input, Outbox, Range};

/// Size of the ring, which holds more than the journal.
const RING: usize = 16 << 10;

/// Returns the record of a proposal, as `core/src/paxos/region/record.rs` describes it.
fn record(offer: &RegionOffer, position: usize, epoch: u32, entry: &Entry) -> Vec<u8> {
    let accept = Accept { ballot: entry.ballot, commit: Slot(0), entries: vec![entry.clone()] };
    let frame = Message::Accept(accept).encode(&Address { epoch, ..HOME }, PEER, &mut Outbox::new(false));
    let mut bytes = [0, offer.number, position as u64, frame.len() as u64].map(u64::to_le_bytes).concat();
    bytes.extend_from_slice(&frame);
    let checksum = xxh3_64_with_seed(&bytes[8..40], offer.key);
    bytes[..8].copy_from_slice(&checksum.to_le_bytes());
    bytes
}

/// The next promise reports the whole records, wherever they lie among torn and foreign ones. It waits while the journal
/// has no room for them.
pub(super) fn report(random: &mut Random) -> CaseVerdict {
    let (mut lone, ballot) = (LoneReplica::started(three_voters(), SMALL), Ballot::new(3, PEER));
    lone.ring = vec![0; RING];
    lone.start.devices.push(Geometry::nvm(RING as u64));
    let earlier = proposal(1 + random.below(4), 1, 50);
    lone.propose(&earlier, earlier.slot.0);
    lone.restart();
    lone.heartbeat(ballot, 1);
    lone.wait(BEAT);
    let offer = sent!(lone, RegionOffer).pop().expect("a follower offers its ring");
    let (bytes, mut position, mut votes) =
        (random.pick(&[60, 60, 1_000]), random.pick(&[0, RING - 128]), Vec::new());
    for slot in 1..=10 {
        let is_vote = &mut true;
        let entry = proposal(slot, random.edge(is_vote, &[3], &[2, 4]), bytes);
        let mut record = record(&offer, position, random.edge(is_vote, &[0], &[1]), &entry);
        let torn = random.below(record.len() as u64) as usize;
        record[torn] ^= random.edge(is_vote, &[0], &[1]);
        let at = if position % RING + record.len() > RING { 0 } else { position % RING };
        lone.ring[at..][..record.len()].copy_from_slice(&record);
        position = (at + record.len()).next_multiple_of(64);
        votes.extend(if *is_vote {
            Some(entry)
        } else {
            Some(earlier.clone()).filter(|vote| vote.slot.0 == slot)
        });
        if random.one_in(8) {
            // A commit index above the follower's votes makes it read the ring.
            lone.deliver(PEER, Message::Heartbeat(Heartbeat { ballot, round: 2, commit: Slot(1) }));
        }
    }
    if random.one_in(2) {
        lone.restart();
    }
    lone.wait(lone.config.election_max);
    let report = (0..3).find_map(|_| lone.prepare(0)).map(|promise| promise.votes);
    if report.is_none() && bytes > 60 {
        return Ok(());
    }
    same("the votes in a promise", report, Some(votes))
}

/// A follower takes the votes from its ring and offers the space again, lap after lap. It replaces a broken grant.
pub(super) fn laps(random: &mut Random) -> CaseVerdict {
    const RECORD: usize = 256;
    const SIZE: usize = 8 * RECORD;
    let mut lone = LoneReplica::started(Config { window: 4, ..three_voters() }, LARGE);
    let ballot = Ballot::new(3, PEER);
    lone.ring = vec![0; SIZE];
    lone.start.devices.push(Geometry::nvm(SIZE as u64));
    lone.restart();
    lone.heartbeat(ballot, 1);
    lone.wait(BEAT);
    let mut offer = sent!(lone, RegionOffer).pop().expect("a follower offers its ring");
    let bytes = (50 + RECORD - record(&offer, 0, 0, &proposal(0, 3, 50)).len()) as u64;
    for slot in 0..24 {
        let position = slot as usize * RECORD;
        same(
            "whether the next record is offered",
            (position + RECORD) as u64 <= offer.until && slot < offer.below.0,
            true,
        )?;
        lone.ring[position % SIZE..][..RECORD].copy_from_slice(&record(
            &offer,
            position,
            0,
            &proposal(slot, 3, bytes),
        ));
        if random.one_in(2) {
            let range = Range { at: (position % SIZE) as u64, length: RECORD as u64 };
            lone.turn(Input::Landed { from: PEER, region: offer.region, range });
        }
        for round in [2 * slot + 2, 2 * slot + 3] {
            lone.deliver(PEER, Message::Heartbeat(Heartbeat { ballot, round, commit: Slot(slot + 1) }));
        }
        same("the slots that are decided from the ring", lone.status().decided, Slot(slot + 1))?;
        let next = sent!(lone, RegionOffer).pop().unwrap_or(offer);
        same("whether the grant lasts", next.number == offer.number && next.until >= offer.until, true)?;
        offer = next;
    }
    lone.deliver(PEER, Message::RegionBroken(RegionBroken { ballot, number: offer.number }));
    takes("the intervals until a broken ring is offered again", 1..=20, || {
        lone.heartbeat(ballot, 99);
        lone.wait(BEAT);
        sent!(lone, RegionOffer).iter().any(|next| next.number > offer.number)
    })
}
