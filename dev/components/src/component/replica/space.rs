//! Replicas whose logs are always short of space: they rewrite them, and are elected without room (I46).

use super::driver::{HOME, LoneReplica, PEER};
use super::peers::{BEAT, BOTH, proposal, sent, three_voters};
use super::values::{BATCH_OVERHEAD, DrawnRequest, entry, stop_sign};
use super::{CaseVerdict, EdgeDraws, same, within};
use seedfast_core::client::{REQUEST_HEADER, Status, Verb};
use seedfast_core::journal::Options;
use seedfast_core::paxos::wire::{Accept, Entry, Message, Prepare};
use seedfast_core::paxos::{Ballot, Members, Slot};
use seedfast_core::process::Room;
use seedfast_core::random::Random;
use seedfast_core::storage::Geometry;
use seedfast_core::{Buffer, Process};
use seedfast_sim::BTreeMap;

/// The length of the largest batch.
const LARGEST: u64 = 1 << 10;

/// Draws a log that barely meets the inequality of space, or a slightly longer one.
fn draw_format(random: &mut Random) -> Options {
    let (segment, segments) =
        random.pick(&[(2 << 10, 7), (2 << 10, 10), (4 << 10, 4), (4 << 10, 6), (12 << 10, 2)]);
    Options { copy: 512, area: 1 << 10, segment, segments }
}

/// Whether a leader reports room for a request that makes up a batch of `bytes` bytes.
fn has_room_for(lone: &LoneReplica, bytes: u64) -> bool {
    lone.replica.room(HOME.group).first >= bytes as usize - BATCH_OVERHEAD + REQUEST_HEADER + Room::EACH
}

/// A follower, and what it has to keep of its open slots.
struct RewrittenFollower {
    lone: LoneReplica,
    /// The highest ballot that it has acknowledged.
    promised: Ballot,
    /// The bytes that it reported to have room for after the first open slot.
    window: u64,
    /// Its last vote in each slot, with the configuration in which it was cast.
    votes: BTreeMap<u64, (u32, Entry)>,
    /// The decided values that it has stored.
    decided: BTreeMap<u64, Entry>,
    epoch: u32,
    round: u64,
}

impl RewrittenFollower {
    fn first_open(&self) -> u64 {
        (0..).find(|slot| !self.decided.contains_key(slot)).expect("some slot is open")
    }

    /// Returns the bytes of the values after the first open slot, with `overhead` for each.
    fn ahead(&self, overhead: u64) -> u64 {
        let votes = self.votes.range(self.first_open() + 1..).map(|(_, (_, vote))| vote);
        let learned = self.decided.range(self.first_open()..).map(|(_, value)| value);
        votes.chain(learned).map(|entry| entry.value.len() as u64 + overhead).sum()
    }

    /// Proposes a new value under a new ballot, or now and then the one that it has voted for.
    fn propose(&mut self, random: &mut Random, slot: u64, bytes: u64) -> CaseVerdict {
        let mut vote = proposal(slot, self.round, bytes);
        let earlier = self.votes.get(&slot).filter(|_| random.one_in(4));
        if let Some((_, earlier)) = earlier {
            vote = Entry { ballot: vote.ballot, ..earlier.clone() };
        }
        let has_room = bytes <= LARGEST / 4 && self.ahead(200) + bytes + 200 <= self.window;
        let is_owed = slot == self.first_open() || earlier.is_some() || has_room;
        if !self.lone.propose(&vote, 0) {
            return same(
                format_args!("whether a vote that was refused in slot {slot} had room"),
                is_owed,
                false,
            );
        }
        self.promised = vote.ballot;
        self.votes.insert(slot, (self.epoch, vote));
        Ok(())
    }

    /// Proposes values for the next open slots in one message, whose votes have to fit together.
    fn propose_several(&mut self, bytes: u64) {
        let open = (self.first_open()..).take(7).take_while(|slot| !self.decided.contains_key(slot));
        let entries = Vec::from_iter(open.map(|slot| proposal(slot, self.round, bytes)));
        let (ballot, from) = (entries[0].ballot, entries[0].slot.0);
        self.lone
            .deliver(PEER, Message::Accept(Accept { ballot, commit: Slot(0), entries: entries.clone() }));
        for reply in sent!(self.lone, Accepted) {
            self.promised = ballot;
            let voted = &entries[(reply.first.0 - from) as usize..][..reply.count as usize];
            self.votes.extend(voted.iter().map(|vote| (vote.slot.0, (self.epoch, vote.clone()))));
        }
    }

    fn learn(&mut self, value: Entry) {
        let earlier = self.lone.outputs.probes.len();
        self.lone.decide(&value);
        let is_stored =
            self.lone.outputs.probes[earlier..].iter().any(|probe| probe[..] == *b"value-learned");
        if is_stored || value.slot.0 == self.first_open() {
            self.decided.insert(value.slot.0, value);
        }
    }

    /// Ends the configuration in the first open slot, which makes the votes above it void.
    fn stop(&mut self) {
        let (slot, initial) =
            (Slot(self.first_open()), Members::initial(HOME.cluster, self.lone.config.voters));
        self.epoch += 1;
        let next = Members {
            epoch: self.epoch,
            first: slot.next(),
            ballot: Ballot::new(self.round, PEER),
            ..initial
        };
        self.learn(entry(slot, &stop_sign(1, &next)));
    }

    fn prepare(&mut self) -> CaseVerdict {
        let (ballot, from) = (Ballot::new(self.round, PEER), self.first_open());
        // A restart binds a replica for the time of a lease.
        self.lone.now.monotonic += self.lone.config.election_max;
        self.lone.is_stalled = true;
        self.lone.deliver(PEER, Message::Prepare(Prepare { ballot, from: Slot(from) }));
        same("the promises before any write", sent!(self.lone, Promise).len(), 0)?;
        self.lone.is_stalled = false;
        self.lone.settle();
        self.promised = ballot;
        let name = |vote: &Entry| (vote.slot, vote.ballot, vote.id, vote.value.len());
        let valid = self.votes.range(from..).filter(|(_, (epoch, _))| *epoch == self.epoch);
        let expected: Vec<_> = valid.map(|(_, (_, vote))| name(vote)).collect();
        let found = sent!(self.lone, Promise).pop().map(|promise| promise.votes.iter().map(name).collect());
        same("the votes in a promise", found, Some(expected))
    }

    /// Sends a burst of proposals for the first open slot, and crashes during the writes that they cause.
    fn interrupt(&mut self, random: &mut Random, probes: &mut Vec<Buffer>) -> CaseVerdict {
        for _ in 0..=random.below(12) {
            let vote = proposal(self.first_open(), self.round, LARGEST);
            self.lone.receive(&Message::Accept(Accept {
                ballot: vote.ballot,
                commit: Slot(0),
                entries: vec![vote],
            }));
            self.round += 1;
            (0..random.below(2)).for_each(|_| _ = self.lone.step());
        }
        self.lone.execute_some_steps(random.below(4) as usize, random.one_in(2));
        self.restart(probes)?;
        self.votes.remove(&self.first_open());
        self.propose(random, self.first_open(), LARGEST)
    }

    fn restart(&mut self, probes: &mut Vec<Buffer>) -> CaseVerdict {
        let before = self.lone.status();
        probes.append(&mut self.lone.outputs.probes);
        self.lone.restart();
        let after = self.lone.status();
        same("whether the promise survives a restart", after.promised >= self.promised, true)?;
        same("the state after a restart", (after.decided, after.digest), (before.decided, before.digest))
    }
}

/// After any votes, decisions, elections and restarts, a follower has lost nothing and can vote in its first open slot.
pub(super) fn rewrites(random: &mut Random, probes: &mut Vec<Buffer>) -> CaseVerdict {
    let mut lone = LoneReplica::started(three_voters(), draw_format(random));
    let (window, ring) = (lone.report_to_leader(1)?.window, lone.status().log_bytes);
    within("the window", window, ring / 64..=ring / 4)?;
    let (votes, decided, promised) = Default::default();
    let follower = &mut RewrittenFollower { lone, promised, window, votes, decided, epoch: 0, round: 1 };
    for _ in 0..120 {
        follower.round += 1;
        let (first, bytes) = (follower.first_open(), random.pick(&[50, 50, 200, 600, 920, LARGEST]));
        let ahead = Some(first + 1 + random.below(6)).filter(|slot| !follower.decided.contains_key(slot));
        match (random.below(24), ahead) {
            (0..=4, Some(slot)) => follower.propose(random, slot, bytes)?,
            (5, Some(slot)) => follower.learn(proposal(slot, follower.round, bytes)),
            (6 | 7, _) => follower.learn(proposal(first, follower.round, bytes)),
            (8, _) => follower.stop(),
            (9..=13, _) => follower.prepare()?,
            (14, _) => follower.interrupt(random, probes)?,
            (15..=17, _) => follower.propose_several(bytes),
            _ => follower.propose(random, first, bytes.max(600))?,
        }
        same("the decided prefix", follower.lone.status().decided.0, follower.first_open())?;
        within("the bytes after the first open slot", follower.ahead(0), 0..=window)?;
        // Later records could hide what a rewrite has lost.
        let is_rewritten = follower.lone.outputs.probes.iter().any(|probe| probe[..] == *b"log-rewritten");
        probes.append(&mut follower.lone.outputs.probes);
        if is_rewritten && random.one_in(2) {
            follower.restart(probes)?;
        }
    }
    Ok(())
}

/// Without snapshots the log fills for good. Elections then take no space, and each leader serves reads.
pub(super) fn elections(random: &mut Random, probes: &mut Vec<Buffer>) -> CaseVerdict {
    let lone = &mut LoneReplica::started(three_voters(), Options { area: 0, ..draw_format(random) });
    lone.elect(&[]);
    lone.follow(1, BOTH, BOTH);
    let shortest = random.pick(&[50, 300, LARGEST]);
    for bytes in [LARGEST, shortest] {
        for count in 0.. {
            within("the commands that fill the log", count, 0..=200)?;
            let has_room = has_room_for(lone, bytes);
            lone.write(bytes);
            lone.follow(1, BOTH, BOTH);
            let is_executed = lone.take_responses(|response| response.status) == [Status::Done];
            // The room is cautious. But while the largest batch fits, no snapshot is due that would end a wait.
            if has_room || bytes == LARGEST {
                same("whether a command is executed, by the reported room", is_executed, has_room)?;
            }
            if !is_executed {
                break;
            }
        }
    }
    let full = lone.status();
    within("the bytes of a full log", full.log_used, full.log_bytes / 2..=full.log_bytes)?;
    for _ in 0..4 {
        let promised = lone.status().promised;
        probes.append(&mut lone.outputs.probes);
        lone.restart();
        same("the promise after a restart", lone.status().promised, promised)?;
        lone.elect(&[]);
        lone.request(HOME.group, 0, &DrawnRequest::plain(Verb::Query, 1));
        lone.follow(2, BOTH, BOTH);
        same("the response to a read", lone.take_responses(|response| response.status), vec![Status::Done])?;
    }
    same("the bytes of the log after elections", lone.status().log_used, full.log_used)?;

    // Without a barrier, a read still has to wait for the slots of earlier leaders.
    lone.restart();
    lone.elect(&[proposal(full.decided.0, 9, 50)]);
    lone.request(HOME.group, 0, &DrawnRequest::plain(Verb::Query, 1));
    lone.settle();
    let inherited = lone.proposals();
    lone.follow(1, BOTH, &[]);
    same(
        "the responses while an earlier slot is open",
        lone.take_responses(|response| response.status),
        vec![],
    )?;
    lone.acknowledge(BOTH, &inherited);
    lone.follow(2, BOTH, BOTH);
    if shortest == LARGEST {
        same(
            "whether a slot with the present time follows",
            lone.status().decided > full.decided.next(),
            true,
        )?;
    }
    same(
        "the response once it is decided",
        lone.take_responses(|response| response.status),
        vec![Status::Done],
    )
}

/// A log below the inequality still decides the largest batches, one at a time.
pub(super) fn small_ring(random: &mut Random) -> CaseVerdict {
    let format = Options { copy: 512, area: 1 << 10, segment: 2 << 10, segments: 2 + random.below(3) as u32 };
    let lone = &mut LoneReplica::started(three_voters(), format);
    lone.elect(&[]);
    lone.follow(1, BOTH, BOTH);
    for _ in 0..12 {
        let bytes = random.pick(&[50, 600, LARGEST]);
        // Short commands can take the room without making a snapshot due. That is the stall of which the start warns.
        if !has_room_for(lone, LARGEST) {
            let full = lone.status();
            within("the bytes in use without room", full.log_used, full.log_bytes / 2..=full.log_bytes)?;
            lone.control("snapshot");
            lone.settle();
        }
        same("whether the largest request has room", has_room_for(lone, LARGEST), true)?;
        lone.write(bytes);
        lone.follow(1, BOTH, BOTH);
        same(
            "the response to a command",
            lone.take_responses(|response| response.status),
            vec![Status::Done],
        )?;
    }
    Ok(())
}

/// A follower cannot refuse one-sided accepts. What it offers for them, in the shortest records, comes out of its window.
pub(super) fn shared_window(random: &mut Random) -> CaseVerdict {
    let format = Options { copy: 512, area: 1 << 10, segment: 4 << 10, segments: 8 + random.below(8) as u32 };
    let lone = &mut LoneReplica::started(three_voters(), format);
    let whole = lone.report_to_leader(1)?.window;
    lone.ring = vec![0; 16 << 10];
    lone.start.devices.push(Geometry::nvm(16 << 10));
    lone.restart();
    let for_messages = lone.report_to_leader(2)?.window;
    lone.wait(BEAT);
    let offered = sent!(lone, RegionOffer).pop().map_or(0, |offer| offer.until);
    within("the bytes that are offered", offered, whole / 64..=whole.saturating_sub(for_messages) / 2)
}
