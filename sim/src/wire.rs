//! Messages between nodes, from the send to the delivery.
//!
//! A cut link can stop a message at two times: when it is sent, and when it would be delivered. A message that was in
//! transit when a cut began is therefore lost if the link is still cut when the message would arrive, and arrives
//! otherwise.

use crate::draw::KeyedDraws;
use crate::effects::Effect;
use crate::event::{MessageInTransit, QueuedEvent};
use crate::network::{Delivery, LinkDecision, damage};
use crate::scene::{Scene, Violation};
use crate::timers::NEVER;
use crate::trace::encode::Carried;
use crate::trace::{fate, stop};
use crate::world::World;
use seedfast_boundary::{Buffer, GroupId, Input, Kind, NodeId, PeerSet};

impl World {
    /// Sends a process's frame to several peers.
    #[inline(never)]
    pub(crate) fn send(&mut self, from: usize, to: PeerSet, kind: Kind, group: GroupId, frame: Buffer) {
        self.nodes[from].has_sent = true;
        if frame.len() > self.frame_limit as usize {
            return self.report_oversized(from, frame.len());
        }
        let to = to.without(NodeId(from as u8));
        self.trace.send(to, kind, group, self.messages + 1, &frame);
        for peer in to.iter() {
            let (id, to) = (self.next_id(), usize::from(peer.0));
            if to >= self.node_count {
                self.trace.fate(fate::NO_RECEIVER, 0, 0);
                continue;
            }
            let index = self.link(from, to);
            let draws = self.links[index].identify(self.now);
            if (self.links[index].is_faulty || self.starving)
                && let Some(stopped) = self.stopped_at_send(from, to, kind)
            {
                self.trace.fate(stopped, 0, 0);
                continue;
            }
            let message = || MessageInTransit {
                id,
                frame: frame.clone(),
                group: group.0,
                from: from as u8,
                to: peer.0,
                kind: kind.0,
                flags: 0,
            };
            match self.links[index].decide(draws, self.now, frame.len()) {
                LinkDecision::Deliver(at) => {
                    self.trace.fate(fate::IN_TRANSIT, at, 0);
                    self.queue.push_with(at, || QueuedEvent::Deliver(message()));
                }
                LinkDecision::Disturbed(delivery) => self.send_disturbed(message(), delivery, draws),
                LinkDecision::Lost => {
                    self.effects.count(Effect::Lost);
                    self.trace.fate(fate::LOST, 0, 0);
                }
            }
        }
        // If no copy was queued, the buffer can be reused at once.
        self.out.pool().recycle(frame);
    }

    #[cold]
    fn report_oversized(&mut self, from: usize, length: usize) {
        let what = format!("n{from} sent a frame of {length} bytes; the limit is {}", self.frame_limit);
        self.violate(Violation { invariant: "boundary".into(), what });
    }

    /// Queues a message that is delayed, duplicated or damaged.
    #[cold]
    fn send_disturbed(&mut self, message: MessageInTransit, delivery: Delivery, draws: KeyedDraws) {
        if delivery.late {
            self.effects.count(Effect::Late);
        }
        if delivery.throttled {
            self.effects.count(Effect::Throttled);
        }
        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        let encoded = fate::IN_TRANSIT
            | flag(delivery.held_back, fate::HELD_BACK)
            | flag(delivery.corrupt, fate::CORRUPT)
            | flag(delivery.copy != NEVER, fate::DUPLICATED)
            | flag(delivery.copy != NEVER && delivery.corrupt_copy, fate::COPY_CORRUPT);
        self.trace.fate(encoded, delivery.at, delivery.copy);
        let mut queue = |at: u64, is_copy: bool, is_corrupt: bool| {
            let frame = if is_corrupt {
                let mut damaged = self.out.buffer();
                damaged.extend_from_slice(&message.frame);
                damage(draws, is_copy, &mut damaged);
                damaged.freeze()
            } else {
                message.frame.clone()
            };
            let flags = flag(is_copy, MessageInTransit::COPY) | flag(is_corrupt, MessageInTransit::CHANGED);
            self.queue.push(at, QueuedEvent::Deliver(MessageInTransit { frame, flags, ..message }));
        };
        queue(delivery.at, false, delivery.corrupt);
        if delivery.copy != NEVER {
            queue(delivery.copy, true, delivery.corrupt_copy);
        }
    }

    #[cold]
    fn stopped_at_send(&mut self, from: usize, to: usize, kind: Kind) -> Option<u8> {
        if self.is_cut(from, to) {
            self.effects.count(Effect::PartitionStopped);
            return Some(fate::CUT);
        }
        if self.is_starved(to, kind) {
            self.effects.count(Effect::Starved);
            return Some(fate::STARVED);
        }
        None
    }

    /// Delivers a message to its destination, unless a fault stops it.
    #[inline]
    pub(crate) fn deliver(&mut self, message: MessageInTransit, scene: &mut dyn Scene) {
        let (from, to) = (usize::from(message.from), usize::from(message.to));
        let index = self.link(from, to);
        if self.links[index].is_faulty {
            if self.is_cut(from, to) {
                self.effects.count(Effect::PartitionStopped);
                self.trace.stopped(self.now, message.id, stop::CUT);
                self.out.pool().recycle(message.frame);
                return;
            }
            if self.links[index].clogged {
                self.effects.count(Effect::Clogged);
                self.trace.stopped(self.now, message.id, stop::CLOGGED);
                self.held.push((index, QueuedEvent::Deliver(message)));
                return;
            }
        }
        if self.nodes[to].process.is_none() {
            self.effects.count(Effect::ArrivedAtDead);
            self.trace.stopped(self.now, message.id, stop::NODE_DOWN);
            self.out.pool().recycle(message.frame);
            return;
        }
        self.delivered += 1;
        let link = &mut self.links[index];
        if message.id > link.newest {
            link.newest = message.id;
        } else if message.flags & MessageInTransit::COPY == 0 && message.id < link.newest {
            self.effects.count(Effect::Reordered);
        }
        if message.flags != 0 {
            if message.flags & MessageInTransit::COPY != 0 {
                self.effects.count(Effect::Duplicated);
            }
            if message.flags & MessageInTransit::CHANGED != 0 {
                self.effects.count(Effect::Corrupted);
            }
        }
        let carried = Carried { id: message.id, changed: message.flags & MessageInTransit::CHANGED != 0 };
        let input = Input::Receive {
            from: NodeId(message.from),
            kind: Kind(message.kind),
            group: GroupId(message.group),
            frame: message.frame,
        };
        self.arrive(to, input, carried, scene);
    }
}
