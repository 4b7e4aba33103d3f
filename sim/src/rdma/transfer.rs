//! The course of a one-sided operation after it was posted: placement, flush, acknowledgement or failure.

use super::{RdmaEnds, RdmaModel, RemoteConnection, RemoteEvent, RemoteTransfer, draw, remote_draws};
use crate::context::{QueuedEvent, WorldContext};
use crate::effects::Effect;
use crate::nodes::NodeTable;
use crate::trace::Placement;
use seedfast_boundary::nvm::{PersistentMemory, WORD};
use seedfast_boundary::{Completion, Failure, Input, NodeId, OperationId, Range};

impl RdmaModel {
    /// Handles a queued event. Returns the input that results, with the node whose running process receives it.
    pub(crate) fn on_event(
        &mut self,
        event: RemoteEvent,
        ends: &mut RdmaEnds<'_>,
        cx: &mut WorldContext,
    ) -> Option<(usize, Input)> {
        match event {
            RemoteEvent::Begin(write) => self.begin_write(write, ends, cx),
            RemoteEvent::Finish(write) => return self.finish_write(write, ends, cx),
            RemoteEvent::Flush(write) => self.flush_write(write, ends, cx),
            RemoteEvent::Acknowledge(write, is_durable) => {
                let RemoteConnection { owner: (owner, _), writer: (writer, _), fails_from, .. } =
                    self.grants[write.connection];
                if fails_from <= write.number || ends.network.is_blocked(owner, writer, cx.now()) {
                    self.fail_write(&write, Effect::RemoteFailedApplied, cx);
                    return None;
                }
                let result = if is_durable { Completion::Done } else { Completion::Volatile };
                return completion(writer, write.op, result, ends.nodes);
            }
            RemoteEvent::Switch(node, op, revoked) => {
                let n = usize::from(node);
                if let Some(index) = revoked.and_then(|region| self.granted(n, region, ends))
                    && self.grants[index].owner.1 == op.incarnation.0
                {
                    self.grants[index].is_revoked = true;
                }
                return completion(n, op, Completion::Done, ends.nodes);
            }
            RemoteEvent::Fail(node, op) => {
                // The status says nothing about what was applied.
                let is_timeout = remote_draws(node.into(), op, &cx.keys).bits(draw::WHEN) & 1 == 0;
                let result =
                    if is_timeout { Completion::Unknown } else { Completion::Failed(Failure::Device) };
                return completion(node.into(), op, result, ends.nodes);
            }
        }
        None
    }

    /// Whether the packets of a write reach the owner's memory now.
    fn passes(&self, write: &RemoteTransfer, ends: &RdmaEnds<'_>, cx: &WorldContext) -> bool {
        let RemoteConnection { owner: (owner, _), writer: (writer, _), stops_at, .. } =
            self.grants[write.connection];
        write.number < stops_at
            && self.is_open(write.connection, ends)
            && !ends.network.is_blocked(writer, owner, cx.now())
    }

    /// Returns whether the connection breaks before (0), within (1) or after (2) this write by itself.
    fn breaks(&self, write: &RemoteTransfer) -> Option<u64> {
        write.draws.chance(draw::FAILS, self.settings.failure).then(|| write.draws.below(draw::WHEN, 3))
    }

    /// Fails a write and all later ones of its connection. The owner is not informed.
    fn fail_write(&mut self, write: &RemoteTransfer, effect: Effect, cx: &mut WorldContext) {
        cx.effects.count(effect);
        let connection = &mut self.grants[write.connection];
        connection.fails_from = connection.fails_from.min(write.number);
        // A card that refuses a write says so. In every other case it stays silent.
        let delay = if connection.is_revoked { write.times.1 } else { self.settings.timeout };
        let event = RemoteEvent::Fail(connection.writer.0 as u8, write.op);
        cx.timeline.push(cx.now() + delay, QueuedEvent::Remote(event));
    }

    fn stop_write(&mut self, write: &RemoteTransfer, cx: &mut WorldContext) {
        let connection = &mut self.grants[write.connection];
        connection.stops_at = connection.stops_at.min(write.number);
        self.fail_write(
            write,
            if write.is_begun { Effect::RemoteFailedPartly } else { Effect::RemoteFailedUnapplied },
            cx,
        );
    }

    fn begin_write(
        &mut self,
        mut write: Box<RemoteTransfer>,
        ends: &mut RdmaEnds<'_>,
        cx: &mut WorldContext,
    ) {
        if !self.passes(&write, ends, cx) || self.breaks(&write) == Some(0) {
            return self.stop_write(&write, cx);
        }
        if write.draws.bits(draw::TEARS) & 1 == 0 || self.breaks(&write) == Some(1) {
            write.is_begun = true;
            cx.effects.count(Effect::RemoteTorn);
            self.place(&write, Placement::Part, ends, cx);
        }
        cx.timeline.push(write.times.0, QueuedEvent::Remote(RemoteEvent::Finish(write)));
    }

    /// Completes the placement of a write. Returns the hint for the owner's process, if it receives one.
    fn finish_write(
        &mut self,
        write: Box<RemoteTransfer>,
        ends: &mut RdmaEnds<'_>,
        cx: &mut WorldContext,
    ) -> Option<(usize, Input)> {
        if !self.passes(&write, ends, cx) || self.breaks(&write) == Some(1) {
            self.stop_write(&write, cx);
            return None;
        }
        self.place(&write, Placement::Whole, ends, cx);
        let RemoteConnection { owner: (owner, _), writer: (writer, _), region, range, flushes, .. } =
            self.grants[write.connection];
        if self.breaks(&write) == Some(2) {
            self.fail_write(&write, Effect::RemoteFailedApplied, cx);
            return None;
        }
        if flushes && write.wants_flush {
            let at = cx.now() + write.draws.between(draw::FLUSH, 0, self.settings.flush_max);
            cx.timeline.push(at, QueuedEvent::Remote(RemoteEvent::Flush(write)));
            return None;
        }
        let is_hint = |input: &&Input| matches!(input, Input::Landed { region: of, .. } if *of == region);
        if ends.nodes[owner].queued().filter(is_hint).count() >= self.settings.receives as usize {
            cx.effects.count(Effect::ReceivesExhausted);
            self.grants[write.connection].stops_at = write.number;
            self.fail_write(&write, Effect::RemoteFailedApplied, cx);
            return None;
        }
        cx.effects.count(Effect::RemoteVolatile);
        let range = Range { at: write.at - range.at, length: write.buffer.len() as u64 };
        cx.timeline
            .push(cx.now() + write.times.1, QueuedEvent::Remote(RemoteEvent::Acknowledge(write, false)));
        Some((owner, Input::Landed { from: NodeId(writer as u8), region, range }))
    }

    fn flush_write(&mut self, write: Box<RemoteTransfer>, ends: &mut RdmaEnds<'_>, cx: &mut WorldContext) {
        let RemoteConnection { owner: (owner, _), .. } = self.grants[write.connection];
        if !self.is_open(write.connection, ends) || ends.storage.hangs(owner) {
            return self.fail_write(&write, Effect::RemoteFailedApplied, cx);
        }
        self.place(&write, Placement::Durable, ends, cx);
        cx.timeline
            .push(cx.now() + write.times.1, QueuedEvent::Remote(RemoteEvent::Acknowledge(write, true)));
    }

    /// Stores some or all words of a write in the owner's memory, or makes them durable.
    fn place(
        &self,
        write: &RemoteTransfer,
        placement: Placement,
        ends: &mut RdmaEnds<'_>,
        cx: &mut WorldContext,
    ) {
        let RemoteConnection { owner: (owner, incarnation), writer: (writer, _), device, .. } =
            self.grants[write.connection];
        let range = Range { at: write.at, length: write.buffer.len() as u64 };
        cx.trace.placed(cx.now(), (owner as u8, incarnation), writer as u8, write.op, placement);
        let device = ends.storage.memory(owner, device);
        if placement == Placement::Durable {
            device.flush(range);
            return device.fence();
        }
        let (words, draws) = (range.length / WORD, write.draws.part(draw::WORDS));
        let id = device.open_write(write.op, 0, range.at, words as u32, false);
        device.resume_write(id);
        // Runs of words of drawn lengths arrive or do not.
        let mut first = 0;
        while first < words {
            let is_part = placement == Placement::Part;
            let end = if is_part {
                words.min(first + draws.between(2 * first, 1, words.div_ceil(2)))
            } else {
                words
            };
            if !is_part || draws.bits(2 * first + 1) & 1 == 0 {
                device.store_words(
                    range.at + first * WORD,
                    &write.buffer[(first * WORD) as usize..(end * WORD) as usize],
                );
            }
            first = end;
        }
        device.close_write(id);
    }
}

/// The completion of an operation, unless the incarnation that started it is over.
fn completion(n: usize, op: OperationId, result: Completion, nodes: &NodeTable) -> Option<(usize, Input)> {
    nodes[n].runs(op.incarnation.0).then_some((n, Input::Completed { op, result }))
}
