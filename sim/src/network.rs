//! The network: messages between nodes from the send to the delivery, and the links that streams share with them.
//!
//! A cut link can stop a message at two times: when it is sent, and when it would be delivered. A message that was in
//! transit when a cut began is therefore lost if the link is still cut when the message would arrive, and arrives
//! otherwise. Only a very late message is not stopped a second time.

mod copies;
mod intercept;
mod late;
mod link;

pub(crate) use intercept::{ArrivalKind, InterceptedFate};
pub(crate) use late::LateDelivery;

use crate::FRAME_LIMIT;
use crate::context::{MessageInTransit, QueuedEvent, WorldContext};
use crate::draw::{KeyedDraws, Purpose, SeedKeys};
use crate::effects::Effect;
use crate::failure::FailureName;
use crate::faults::{AffectedLinks, FaultTable, FlappingLink};
use crate::schedule::{Nanos, Network, Schedule};
use crate::timers::NEVER;
use crate::trace::{fate, stop};
use intercept::{Interception, Interceptor};
use link::{Delivery, Link, LinkDecision, damage};
use seedfast_boundary::{Buffer, GroupId, Kind, NodeId, PeerSet};
use std::collections::BTreeMap;
use std::ops::Range;

/// The links between all endpoints: the nodes, and after them the clients.
#[derive(Default)]
pub(crate) struct NetworkModel {
    /// Behaviour of the links on which no fault is active.
    settings: Network,
    /// The maximum length of a frame, in bytes.
    frame_limit: u32,
    node_count: usize,
    endpoints: usize,
    /// Directed links, at index `from * endpoints + to`.
    links: Vec<Link>,
    /// Messages held by clogged links, in order, each with its link.
    held: Vec<(usize, QueuedEvent)>,
    flapping: Vec<FlappingLink>,
    interceptor: Interceptor,
    late: Option<LateDelivery>,
    /// The kinds of messages that are lost, each with the only node to which that applies, if there is one.
    starved: Vec<(u8, Option<u8>)>,
    /// Number of messages sent, which is also the identifier of the last one.
    messages: u64,
    /// Number of messages delivered to processes.
    delivered: u64,
}

fn link_key(keys: &SeedKeys, from: usize, to: usize) -> u64 {
    keys.key(Purpose::Network, (from << 8 | to) as u64)
}

impl NetworkModel {
    /// Discards the messages and the faults of the last run, and leaves no endpoint.
    pub(crate) fn clear(&mut self) {
        (self.node_count, self.endpoints, self.messages, self.delivered) = (0, 0, 0, 0);
        self.held.clear();
        self.late = None;
        self.interceptor = Interceptor::default();
        self.flapping.clear();
        self.starved.clear();
    }

    /// Connects the endpoints of a schedule.
    pub(crate) fn configure(&mut self, schedule: &Schedule, keys: &SeedKeys) {
        self.settings = schedule.network;
        self.frame_limit = if schedule.frame_limit == 0 { FRAME_LIMIT } else { schedule.frame_limit };
        self.node_count = usize::from(schedule.nodes);
        let endpoints = self.node_count + usize::from(schedule.clients);
        self.endpoints = endpoints;
        self.links.resize_with(self.links.len().max(endpoints * endpoints), Link::default);
        for from in 0..endpoints {
            for to in 0..endpoints {
                let link = &mut self.links[from * endpoints + to];
                link.reset(link_key(keys, from, to));
                link.configure(&self.settings);
            }
        }
    }

    /// Gives the links between nodes the latencies that no fault changes.
    pub(crate) fn set_distances(&mut self, latencies: &BTreeMap<(u8, u8), Nanos>) {
        for from in 0..self.node_count {
            for to in 0..self.node_count {
                self.links[from * self.endpoints + to].distance =
                    latencies.get(&(from as u8, to as u8)).copied().unwrap_or_default();
            }
        }
    }

    /// Draws the fates of later messages from other keys.
    pub(crate) fn rekey(&mut self, keys: &SeedKeys) {
        for from in 0..self.endpoints {
            for to in 0..self.endpoints {
                self.links[from * self.endpoints + to].rekey(link_key(keys, from, to));
            }
        }
    }

    pub(crate) fn frame_limit(&self) -> u32 {
        self.frame_limit
    }

    /// The ordinary maximum latency of a link on which no fault is active.
    pub(crate) fn latency_max(&self) -> u64 {
        self.settings.latency_max
    }

    pub(crate) fn delivered(&self) -> u64 {
        self.delivered
    }

    #[inline]
    fn link(&self, from: usize, to: usize) -> usize {
        from * self.endpoints + to
    }

    /// Returns the identifier of the next message.
    #[inline]
    pub(crate) fn next_id(&mut self) -> u64 {
        self.messages += 1;
        self.messages
    }

    /// Sends a process's frame to several peers.
    #[inline(never)]
    pub(crate) fn send(
        &mut self,
        from: usize,
        to: PeerSet,
        kind: Kind,
        group: GroupId,
        frame: Buffer,
        cx: &mut WorldContext,
    ) {
        if frame.len() > self.frame_limit as usize {
            return self.report_oversized(from, frame.len(), cx);
        }
        let to = to.without(NodeId(from as u8));
        cx.trace.send(to, kind, group, self.messages + 1, &frame);
        for peer in to.iter() {
            let (id, to) = (self.next_id(), usize::from(peer.0));
            if to >= self.node_count {
                cx.trace.fate(fate::NO_RECEIVER, 0, 0);
                continue;
            }
            if cx.byzantine.contains(NodeId(from as u8)) {
                cx.storms.prompted(from);
            } else {
                cx.traffic.messages += 1;
                cx.traffic.bytes += frame.len() as u64;
            }
            cx.storms.sent(from, to, id, &frame);
            let index = self.link(from, to);
            let draws = self.links[index].identify(cx.now());
            if (self.links[index].is_faulty() || !self.starved.is_empty())
                && let Some(stopped) = self.stopped_at_send(from, to, kind, cx)
            {
                cx.trace.fate(stopped, 0, 0);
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
            match self.links[index].decide(draws, cx.now(), frame.len()) {
                LinkDecision::Deliver(at) => {
                    if let Some(late) = &self.late
                        && let Some(arrival) = late.arrival(at, draws)
                    {
                        late.send(message(), at, arrival, cx);
                        continue;
                    }
                    cx.trace.fate(fate::IN_TRANSIT, at, 0);
                    cx.timeline.push_with(at, || QueuedEvent::Deliver(message()));
                }
                LinkDecision::Disturbed(delivery) => send_disturbed(message(), delivery, draws, cx),
                LinkDecision::Lost => {
                    cx.effects.count(Effect::Lost);
                    cx.trace.fate(fate::LOST, 0, 0);
                }
            }
        }
        // If no copy was queued, the buffer can be reused at once.
        cx.out.pool().recycle(frame);
    }

    #[cold]
    fn report_oversized(&self, from: usize, length: usize, cx: &mut WorldContext) {
        let what = format!("n{from} sent a frame of {length} bytes; the limit is {}", self.frame_limit);
        cx.fail(FailureName::Boundary, Some(from), what);
    }

    #[cold]
    fn stopped_at_send(&self, from: usize, to: usize, kind: Kind, cx: &mut WorldContext) -> Option<u8> {
        if self.is_cut(from, to, cx.now()) {
            cx.effects.count(Effect::PartitionStopped);
            return Some(fate::CUT);
        }
        if self
            .starved
            .iter()
            .any(|(of, only)| *of == kind.0 && only.is_none_or(|only| usize::from(only) == to))
        {
            cx.effects.count(Effect::Starved);
            return Some(fate::STARVED);
        }
        None
    }

    /// Returns when `length` bytes that are sent on a stream now can arrive, or the [`fate`] that stops them.
    pub(crate) fn send_stream(
        &mut self,
        from: usize,
        to: usize,
        length: usize,
        cx: &mut WorldContext,
    ) -> Result<u64, u8> {
        if self.links[self.link(from, to)].is_faulty() && self.is_cut(from, to, cx.now()) {
            cx.effects.count(Effect::PartitionStopped);
            return Err(fate::CUT);
        }
        let Some(at) = self.decide_stream(from, to, cx.now(), length) else {
            cx.effects.count(Effect::Lost);
            return Err(fate::LOST);
        };
        Ok(at)
    }

    /// Draws the earliest arrival time of bytes on a stream, whether or not the link is cut; `None` if they are lost.
    #[inline]
    pub(crate) fn decide_stream(&mut self, from: usize, to: usize, now: u64, length: usize) -> Option<u64> {
        let index = self.link(from, to);
        self.links[index].decide_stream(now, length)
    }

    /// Checks whether the link lets message `id` arrive now. If not, the reason to [`stop`] it is traced and returned.
    #[inline(always)]
    pub(crate) fn pass(
        &mut self,
        from: usize,
        to: usize,
        id: u64,
        kind: ArrivalKind,
        cx: &mut WorldContext,
    ) -> Result<(), u8> {
        if self.links[self.link(from, to)].is_faulty() {
            self.pass_faulty(from, to, id, kind, cx)
        } else {
            Ok(())
        }
    }

    #[cold]
    fn pass_faulty(
        &mut self,
        from: usize,
        to: usize,
        id: u64,
        kind: ArrivalKind,
        cx: &mut WorldContext,
    ) -> Result<(), u8> {
        let link = self.link(from, to);
        let (effect, why) = match self.interceptor.intercept(link, id, kind, cx.now()) {
            Some(Interception::Lost) => (Effect::Lost, stop::CUT),
            Some(Interception::Delayed) => (Effect::Late, stop::CLOGGED),
            None if self.interceptor.detained.contains_key(&id) => (Effect::Clogged, stop::CLOGGED),
            None if self.is_cut(from, to, cx.now()) => (Effect::PartitionStopped, stop::CUT),
            None if self.links[link].is_clogged() => (Effect::Clogged, stop::CLOGGED),
            None => return Ok(()),
        };
        Err(record_stop(id, effect, why, cx))
    }

    /// Changes the fate of the message that arrives on a link after `skip` others.
    pub(crate) fn intercept(&mut self, from: usize, to: usize, skip: u32, fate: InterceptedFate) {
        // A fault that is injected into a running world has not been checked.
        if from.max(to) < self.endpoints {
            let link = self.link(from, to);
            self.links[link].intercept();
            self.interceptor.await_message(link, skip, fate);
        }
    }

    /// Holds one message when it arrives, until it is [released](Self::release).
    pub(crate) fn detain(&mut self, from: usize, to: usize, id: u64) {
        let link = self.link(from, to);
        self.links[link].intercept();
        self.interceptor.detained.entry(id).or_default();
    }

    /// Lets a detained message arrive now, or drops it.
    pub(crate) fn release(&mut self, id: u64, is_dropped: bool, cx: &mut WorldContext) {
        for message in self.interceptor.detained.remove(&id).unwrap_or_default() {
            if is_dropped {
                record_stop(id, Effect::Lost, stop::CUT, cx);
            } else {
                cx.timeline.push(cx.now(), QueuedEvent::Deliver(message));
            }
        }
    }

    /// Makes some messages very late, instead of those that were so far.
    pub(crate) fn set_late(&mut self, late: LateDelivery) {
        self.late = Some(late);
    }

    /// Counts a message as delivered, unless it does not [pass](Self::pass) or its receiver is not up.
    #[inline(always)]
    pub(crate) fn accept(
        &mut self,
        message: &MessageInTransit,
        is_up: bool,
        cx: &mut WorldContext,
    ) -> Result<(), u8> {
        let (from, to) = (usize::from(message.from), usize::from(message.to));
        let index = self.link(from, to);
        if message.flags & MessageInTransit::LATE == 0 && self.links[index].is_faulty() {
            self.pass_and_repeat(message, cx)?;
        }
        if !is_up {
            return Err(record_stop(message.id, Effect::ArrivedAtDead, stop::NODE_DOWN, cx));
        }
        self.delivered += 1;
        if let Some(storm) = cx.storms.delivered(to, message.id, &cx.timeline) {
            cx.fail(FailureName::Storm, None, storm);
        }
        if self.links[index].record_delivery(message.id) && message.flags & MessageInTransit::COPY == 0 {
            cx.effects.count(Effect::Reordered);
        }
        if message.flags != 0 {
            if message.flags & MessageInTransit::COPY != 0 {
                cx.effects.count(Effect::Duplicated);
            }
            if message.flags & MessageInTransit::CHANGED != 0 {
                cx.effects.count(Effect::Corrupted);
            }
        }
        Ok(())
    }

    /// Disposes of a message that was not [accepted](Self::accept), for the reason `why`.
    #[inline(always)]
    pub(crate) fn hold_or_drop(&mut self, message: MessageInTransit, why: u8, cx: &mut WorldContext) {
        if why == stop::CLOGGED {
            self.hold(message.from.into(), message.to.into(), QueuedEvent::Deliver(message), cx);
        } else {
            cx.out.pool().recycle(message.frame);
        }
    }

    /// Holds an arrival back until its delay is over, or until its link is no longer clogged.
    pub(crate) fn hold(&mut self, from: usize, to: usize, arrival: QueuedEvent, cx: &mut WorldContext) {
        match (self.interceptor.take_release(), arrival) {
            (Some(at), arrival) => cx.timeline.push(at, arrival),
            (None, QueuedEvent::Deliver(message))
                if let Some(copies) = self.interceptor.detained.get_mut(&message.id) =>
            {
                copies.push(message)
            }
            (None, arrival) => self.held.push((self.link(from, to), arrival)),
        }
    }

    fn is_cut(&self, from: usize, to: usize, now: u64) -> bool {
        self.links[self.link(from, to)].is_cut() || self.flapping.iter().any(|flap| flap.cuts(from, to, now))
    }

    /// Whether a directed link is cut or clogged at this moment.
    pub(crate) fn is_blocked(&self, from: usize, to: usize, now: u64) -> bool {
        self.is_cut(from, to, now) || self.links[self.link(from, to)].is_clogged()
    }

    /// Makes the links behave as the active faults require, and releases in order what they no longer hold.
    pub(crate) fn apply_faults(&mut self, faults: &mut FaultTable, cx: &mut WorldContext) {
        self.starved.clear();
        self.starved.extend(faults.starved());
        self.flapping.clear();
        self.flapping.extend(faults.flapping());
        let all = 0..self.endpoints;
        for change in faults.take_link_changes() {
            match change {
                AffectedLinks::One { from, to } => self.update_links(from..from + 1, to..to + 1, faults),
                AffectedLinks::OfEndpoint(end) => {
                    self.update_links(end..end + 1, all.clone(), faults);
                    self.update_links(all.clone(), end..end + 1, faults);
                }
                AffectedLinks::All => self.update_links(all.clone(), all.clone(), faults),
            }
        }
        for (_, event) in self.held.extract_if(.., |(link, _)| !self.links[*link].is_clogged()) {
            cx.timeline.push(cx.now(), event);
        }
    }

    fn update_links(&mut self, senders: Range<usize>, receivers: Range<usize>, faults: &FaultTable) {
        // A fault that is injected into a running world has not been checked.
        for from in senders.start..senders.end.min(self.endpoints) {
            for to in receivers.start..receivers.end.min(self.endpoints) {
                let condition = faults.link_condition(from, to, self.node_count, self.settings);
                self.links[from * self.endpoints + to].set_condition(&condition);
            }
        }
    }

    /// Ends loss, duplication and corruption from the next [`apply_faults`](Self::apply_faults) on.
    pub(crate) fn heal(&mut self) {
        self.interceptor.heal();
        self.late = None;
        self.settings = Network { loss: 0, duplication: 0, corruption: 0, ..self.settings };
    }
}

/// Counts and traces that a message does not arrive. Returns `why`.
#[inline]
fn record_stop(id: u64, effect: Effect, why: u8, cx: &mut WorldContext) -> u8 {
    cx.effects.count(effect);
    cx.trace.stopped(cx.now(), id, why);
    why
}

/// Queues a message that is delayed, duplicated or damaged.
#[cold]
fn send_disturbed(message: MessageInTransit, delivery: Delivery, draws: KeyedDraws, cx: &mut WorldContext) {
    if delivery.late {
        cx.effects.count(Effect::Late);
    }
    if delivery.throttled {
        cx.effects.count(Effect::Throttled);
    }
    let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
    let encoded = fate::IN_TRANSIT
        | flag(delivery.held_back, fate::HELD_BACK)
        | flag(delivery.corrupt, fate::CORRUPT)
        | flag(delivery.copy != NEVER, fate::DUPLICATED)
        | flag(delivery.copy != NEVER && delivery.corrupt_copy, fate::COPY_CORRUPT);
    cx.trace.fate(encoded, delivery.at, delivery.copy);
    let mut queue = |at: u64, is_copy: bool, is_corrupt: bool| {
        let frame = if is_corrupt {
            let mut damaged = cx.out.buffer();
            damaged.extend_from_slice(&message.frame);
            damage(draws, is_copy, &mut damaged);
            damaged.freeze()
        } else {
            message.frame.clone()
        };
        let flags = flag(is_copy, MessageInTransit::COPY) | flag(is_corrupt, MessageInTransit::CHANGED);
        cx.timeline.push(at, QueuedEvent::Deliver(MessageInTransit { frame, flags, ..message }));
    };
    queue(delivery.at, false, delivery.corrupt);
    if delivery.copy != NEVER {
        queue(delivery.copy, true, delivery.corrupt_copy);
    }
}
