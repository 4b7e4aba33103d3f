//! One-sided accepts at the leader: it writes new proposals into the rings that followers offer (`region/`). A follower
//! without a usable ring gets a message instead, and so does every retransmission.

use super::Leader;
use crate::id::{NodeId, PeerSet};
use crate::paxos::Slot;
use crate::paxos::acceptor::Acceptor;
use crate::paxos::observe::{Observation, VoteSeen, observe};
use crate::paxos::region::record::{self, size_of_record};
use crate::paxos::region::{RegionOperation, RemoteAccept};
use crate::paxos::turn::Turn;
use crate::paxos::wire::{Accept, Entry, Message, RegionBroken, RegionOffer};
use crate::storage::Completion;
use alloc::vec::Vec;

/// The ring of one follower.
pub(super) struct RemoteRing {
    /// The offer with the highest limits.
    offer: RegionOffer,
    /// The position of the next record.
    tail: u64,
    /// Whether a write failed. The connection of this grant accepts no more then.
    is_broken: bool,
}

impl RemoteRing {
    /// Returns the position for a record of `size` bytes, if the follower has offered the space.
    fn place(&self, size: u64) -> Option<u64> {
        let ring = u64::from(self.offer.ring);
        // A record never wraps around the end of the ring, because it has to be one write with one completion.
        let at = if self.tail % ring + size <= ring { self.tail } else { self.tail.next_multiple_of(ring) };
        (size <= ring && at + size <= self.offer.until).then_some(at)
    }
}

impl Leader {
    /// Processes the offer of a ring.
    pub(crate) fn on_region_offer(
        &mut self,
        acceptor: &Acceptor,
        turn: &mut Turn<'_>,
        from: NodeId,
        offer: RegionOffer,
    ) {
        let ballot = self.ballot;
        // A grant stands for the promise of one ballot. A write under another one would be a vote that the follower may
        // have promised not to give (I39).
        let Some(peer) = self.peers.iter_mut().find(|peer| peer.node == from && offer.ballot == ballot)
        else {
            return;
        };
        match &mut peer.ring {
            // A late offer of an earlier grant would make this leader forget its position in the current one. It
            // would then begin there again, and overwrite votes that it has counted.
            Some(ring) if offer.number < ring.offer.number => {}
            Some(ring) if offer.number == ring.offer.number => {
                // Offers may overtake each other, and the follower never takes back space that it has offered.
                ring.offer.until = ring.offer.until.max(offer.until);
                ring.offer.below = ring.offer.below.max(offer.below);
                // The follower still offers this grant, so the first report may have been lost.
                if ring.is_broken {
                    report_broken(acceptor, turn, from, &offer);
                }
            }
            _ => peer.ring = Some(RemoteRing { offer, tail: 0, is_broken: false }),
        }
    }

    /// Writes the proposals for `slots` into every ring that has room for all of them. Returns the owners of these.
    pub(super) fn write_accepts(
        &mut self,
        acceptor: &Acceptor,
        turn: &mut Turn<'_>,
        slots: &[Slot],
    ) -> PeerSet {
        // The follower cannot refuse a write, so the leader keeps to the slots for which it has agreed to vote.
        let is_usable =
            |ring: &RemoteRing| !ring.is_broken && slots.last().is_some_and(|last| *last < ring.offer.below);
        if !self.peers.iter().any(|peer| peer.ring.as_ref().is_some_and(is_usable)) {
            return PeerSet::EMPTY;
        }
        let (ballot, commit) = (self.ballot, acceptor.log.decided());
        let entry = |slot: &Slot| {
            let cell = acceptor.log.get(*slot).filter(|cell| cell.ballot == ballot)?;
            Some(Entry { slot: *slot, ballot, id: cell.vote.id, value: cell.vote.bytes.clone() })
        };
        let entries: Vec<Entry> = slots.iter().filter_map(entry).collect();
        let slots: Vec<Slot> = entries.iter().map(|entry| entry.slot).collect();
        // The record holds an ordinary frame, so the follower checks it with the same code as a message.
        let accept = Message::Accept(Accept { ballot, commit, entries });
        let frame =
            accept.encode_as(&acceptor.address(), acceptor.me, acceptor.config.newest_version, turn.out);
        let (size, mut written) = (size_of_record(frame.len()), PeerSet::EMPTY);
        for peer in &mut self.peers {
            let Some(ring) = peer.ring.as_mut().filter(|ring| is_usable(ring)) else { continue };
            let Some(position) = ring.place(size) else {
                turn.out.sometimes(true, "region-full");
                continue;
            };
            let (to, RegionOffer { number, region, key, .. }) = (peer.node, ring.offer);
            let mut write = |position, frame: &[u8], slots| {
                let record = record::encode(key, number, position, frame, turn.out);
                let at = position % u64::from(ring.offer.ring);
                let write = RemoteAccept { to, ballot, number, region, at, record, slots };
                turn.effects.operations.push(RegionOperation::Write(write));
            };
            // An empty record sends the reader to the beginning of the ring. It would otherwise wait here for ever.
            if position > ring.tail {
                write(ring.tail, &[], Vec::new());
            }
            write(position, &frame, slots.clone());
            ring.tail = position + size;
            written = written.with(to);
        }
        turn.out.pool().recycle(frame);
        written
    }

    /// Processes the completion of a write. It does not count as a reply, because the card of a follower also works
    /// while its process is stopped.
    pub(crate) fn on_remote_write(
        &mut self,
        acceptor: &mut Acceptor,
        turn: &mut Turn<'_>,
        write: &RemoteAccept,
        result: &Completion,
    ) {
        let &RemoteAccept { to, ballot, number, ref slots, .. } = write;
        // The write may be from an earlier term of this node, and votes of different ballots form no quorum.
        if ballot != self.ballot {
            return;
        }
        match result {
            Completion::Done => {
                for &slot in slots {
                    let Some(cell) = acceptor.log.get_mut(slot).filter(|cell| cell.ballot == ballot) else {
                        continue;
                    };
                    // This is kept apart from the replies, with which this leader compares its own device. A region
                    // is faster than any disk, so every leader would step down if all disks were slow.
                    cell.remote = cell.remote.with(to);
                    let vote = VoteSeen { slot, ballot, value: cell.vote.id };
                    observe(turn.out, || Observation::RemoteVote { voter: to, grant: number, vote });
                    turn.out.sometimes(true, "remote-vote-counted");
                    Self::decide_with_quorum(acceptor, turn, slot);
                }
            }
            // A loss of power would take this vote (I7). The follower was woken, and replies when its journal has it.
            Completion::Volatile => {}
            // The record may be there, or a part of it, or nothing. A message is correct in each case.
            Completion::Failed(_) | Completion::Unknown | Completion::Data(_) => {
                let ring =
                    self.peers.iter_mut().find(|peer| peer.node == to).and_then(|peer| peer.ring.as_mut());
                if let Some(ring) = ring.filter(|ring| ring.offer.number == number && !ring.is_broken) {
                    ring.is_broken = true;
                    report_broken(acceptor, turn, to, &ring.offer);
                }
                self.send_accepts(acceptor, turn, PeerSet::one(to), slots);
            }
        }
    }
}

/// Asks the follower to end a grant. It sees no failed write itself, and would keep the ring open for nothing.
fn report_broken(acceptor: &Acceptor, turn: &mut Turn<'_>, to: NodeId, offer: &RegionOffer) {
    turn.out.sometimes(true, "region-broken");
    let broken = RegionBroken { ballot: offer.ballot, number: offer.number };
    acceptor.send(PeerSet::one(to), &Message::RegionBroken(broken), turn.out);
}
