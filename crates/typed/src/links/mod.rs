//! Ordered links over frames that are lost, duplicated and reordered (`docs/protocols/libraries.md`).
//!
//! The TCP of the real transport is not enough: it drops frames beyond its queue, lets short ones overtake long ones,
//! and reconnects silently. This layer is part of the process, so the fast world, the full stack, real nodes and their
//! recordings all run the same code. `peer` opens and ends connections, and `connection` orders the messages of one.

mod connection;
pub(crate) mod frame;
mod peer;

use crate::limits::QueueAccount;
use frame::LinkFrame;
use peer::PeerLink;
use seedfast_boundary::checksum::xxh3_64;
use seedfast_boundary::random::Random;
use seedfast_boundary::{Duration, GroupId, Instant, Kind, NodeId, Outbox, Output, PeerSet, Start, TimerId};
use std::collections::{BTreeMap, VecDeque};

/// The one timer of all links of a node.
pub const LINK_TIMER: TimerId = TimerId(u16::MAX - 2);
/// The time without an acknowledgement after which a connection breaks.
pub const LINK_TIMEOUT: Duration = Duration::from_secs(3);
/// The kind of the frames without a message.
const CONTROL: Kind = Kind(254);

/// The groups from this one on mark a message that an earlier turn has prepared, and add the reconnections until then.
pub(crate) const DEFERRED: u32 = 1 << 31;

/// Returns the time after which a frame is sent again. It stays short, because it delays the recovery from an outage.
fn retry_delay(retries: u32) -> Duration {
    Duration::from_millis(100 << retries.min(2))
}

/// What the protocol has to learn of a link.
pub(crate) enum LinkEvent {
    Up {
        was_down: bool,
    },
    Down {
        why: &'static str,
    },
    Message(Vec<u8>),
    /// The backlog may have become shorter.
    Room,
}

/// The environment of one link in one turn.
struct LinkTurn<'a> {
    peer: NodeId,
    now: Instant,
    frame_limit: usize,
    out: &'a mut Outbox,
    events: &'a mut VecDeque<(NodeId, LinkEvent)>,
}

impl LinkTurn<'_> {
    fn send(&mut self, kind: Kind, frame: LinkFrame<'_>) {
        let frame = frame.encode(self.out.buffer());
        self.out.send(PeerSet::one(self.peer), kind, GroupId(0), frame);
    }

    fn report(&mut self, event: LinkEvent) {
        self.events.push_back((self.peer, event));
    }
}

/// The links of one incarnation.
pub(crate) struct OrderedLinks {
    node: NodeId,
    frame_limit: usize,
    entropy: u64,
    members: PeerSet,
    peers: BTreeMap<NodeId, PeerLink>,
    /// The time to which [`LINK_TIMER`] is set.
    timer_at: Instant,
    events: VecDeque<(NodeId, LinkEvent)>,
    reconnections: u32,
}

impl OrderedLinks {
    pub(crate) fn new(start: &Start) -> Self {
        OrderedLinks {
            node: start.node,
            frame_limit: start.frame_limit as usize,
            entropy: xxh3_64(&start.entropy),
            members: PeerSet::EMPTY,
            peers: BTreeMap::new(),
            timer_at: Instant::FAR_FUTURE,
            events: VecDeque::new(),
            reconnections: 0,
        }
    }

    fn link<'a>(
        &'a mut self,
        peer: NodeId,
        now: Instant,
        out: &'a mut Outbox,
    ) -> (&'a mut PeerLink, LinkTurn<'a>) {
        let new = || PeerLink::new(Random::from_seed(self.entropy ^ u64::from(peer.0)));
        let turn = LinkTurn { peer, now, frame_limit: self.frame_limit, out, events: &mut self.events };
        (self.peers.entry(peer).or_insert_with(new), turn)
    }

    pub(crate) fn deferred_group(&self) -> GroupId {
        GroupId(DEFERRED | self.reconnections)
    }

    pub(crate) fn next_event(&mut self) -> Option<(NodeId, LinkEvent)> {
        let (peer, event) = self.events.pop_front()?;
        if let (LinkEvent::Up { was_down: true }, Some(link)) = (&event, self.peers.get_mut(&peer)) {
            self.reconnections += 1;
            link.reconnection = self.reconnections;
        }
        Some((peer, event))
    }

    /// Replaces the messages among the outputs from `first` on with frames. They keep their places, because a crash can
    /// cut the outputs anywhere. The links to `gaps` break, because the turn could not send one of their messages.
    pub(crate) fn wrap_messages(&mut self, first: usize, gaps: PeerSet, now: Instant, out: &mut Outbox) {
        for peer in gaps.without(self.node).iter() {
            self.link(peer, now, out).0.skip_message();
        }
        let first = first.min(out.outputs().len());
        for output in out.outputs_mut().split_off(first) {
            let Output::Send { to, kind, group: GroupId(group @ (0 | DEFERRED..)), frame } = output else {
                out.push(output);
                continue;
            };
            for peer in to.without(self.node).iter() {
                let (link, mut turn) = self.link(peer, now, out);
                if group == 0 || group - DEFERRED >= link.reconnection {
                    link.send(kind, &frame, &mut turn);
                }
            }
            out.pool().recycle(frame);
        }
    }

    pub(crate) fn receive(&mut self, from: NodeId, bytes: &[u8], now: Instant, out: &mut Outbox) {
        if let Some(frame) = LinkFrame::decode(bytes) {
            let (link, mut turn) = self.link(from, now, out);
            link.receive(frame, &mut turn);
        }
    }

    /// Breaks the link whose last message was not delivered, so that no later one follows it.
    pub(crate) fn refuse_message(&mut self, from: NodeId, now: Instant, out: &mut Outbox) {
        self.events.retain(|(peer, _)| *peer != from);
        let (link, mut turn) = self.link(from, now, out);
        link.close(peer::TOO_DEEP, &mut turn);
    }

    pub(crate) fn timer(&mut self, timeout: Duration, now: Instant, out: &mut Outbox) {
        self.timer_at = Instant::FAR_FUTURE;
        let due = self.peers.iter().filter(|(_, link)| link.deadline(timeout) <= now);
        for peer in due.map(|(peer, _)| *peer).collect::<PeerSet>().iter() {
            let (link, mut turn) = self.link(peer, now, out);
            link.timer(timeout, &mut turn);
        }
    }

    /// Follows a change of the members, and sets the timer.
    pub(crate) fn end_burst(&mut self, members: PeerSet, timeout: Duration, now: Instant, out: &mut Outbox) {
        let changed = PeerSet(members.0 ^ self.members.0);
        self.members = members;
        for peer in changed.without(self.node).iter() {
            let (link, _) = self.link(peer, now, out);
            // A removed node may never return. Messages that wait for it may announce that removal, though.
            link.is_wanted = members.contains(peer) || link.backlog() > 0;
        }
        // A timer that is early costs less than moving it with each message.
        let earliest = self.peers.values().map(|link| link.deadline(timeout).max(now)).min();
        if let Some(at) = earliest.filter(|at| *at < self.timer_at) {
            self.timer_at = at;
            out.timer(LINK_TIMER, Some(at));
        }
    }

    /// Makes the room towards each peer that of its link.
    pub(crate) fn report_backlogs(&self, queues: &mut QueueAccount) {
        for (peer, link) in &self.peers {
            *queues.queued(*peer) = link.backlog();
        }
    }
}
