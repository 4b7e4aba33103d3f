//! One-sided RDMA: grants, their revocation, and writes into the memory of a peer.
//!
//! Each grant is one reliable connection. What may happen:
//!
//! - The words of a write arrive in any order, and a read in between sees any mix of old and new ones.
//! - A write that fails was applied, not applied or partly applied.
//! - The two ends disagree. If a link is cut, a card fails or the receives are used up, only the writer notices, and
//!   only after a timeout. If the grant was revoked, only the next write shows it.
//! - Writes land while the owner's process is paused, and after the writer's process has crashed.
//! - Completions arrive in any order, and nothing orders two connections, or a write and a message.
//!
//! What can never happen: a write lands outside the range, from another node than the granted one, after the revocation
//! has completed, or after the owner's incarnation has ended; a write begins before the previous one of its connection
//! is whole; a write completes as done and is not durable, or as volatile and was not whole.

use crate::draw::{KeyedDraws, Purpose};
use crate::effects::Effect;
use crate::event::QueuedEvent;
use crate::scene::{Scene, Violation};
use crate::trace::encode::Carried;
use crate::trace::{Placement, RemoteAction};
use crate::world::World;
use seedfast_boundary::nvm::{PersistentMemory, WORD};
use seedfast_boundary::{
    Buffer, Completion, Durability, Failure, Input, Media, NodeId, OperationId, Output, Range,
};

/// How often a card sends a packet before it gives up.
const ATTEMPTS: u64 = 8;

/// A grant, and the state of its connection.
#[derive(Debug)]
pub(crate) struct RemoteConnection {
    /// The node that owns the memory, and its incarnation.
    owner: (usize, u32),
    region: u32,
    device: usize,
    range: Range,
    /// The node that may write, and the incarnation of it that has connected.
    writer: (usize, Option<u32>),
    is_revoked: bool,
    flushes: bool,
    /// Number of writes that were posted.
    posted: u64,
    /// The first write that does not land as a whole.
    stops_at: u64,
    /// The first write that completes with an error.
    fails_from: u64,
    /// When the last write that was posted is whole.
    busy_until: u64,
}

/// A write in flight.
#[derive(Debug)]
pub(crate) struct RemoteTransfer {
    connection: usize,
    /// Its position among the writes of the connection.
    number: u64,
    op: OperationId,
    /// The offset on the owner's device.
    at: u64,
    buffer: Buffer,
    wants_flush: bool,
    draws: KeyedDraws,
    /// When all of it has arrived, and how long its acknowledgement takes.
    times: (u64, u64),
    is_begun: bool,
}

/// An event of one-sided RDMA.
#[derive(Debug)]
pub(crate) enum RemoteEvent {
    /// The first packets of a write arrive.
    Begin(Box<RemoteTransfer>),
    /// The last ones do.
    Finish(Box<RemoteTransfer>),
    Flush(Box<RemoteTransfer>),
    /// An acknowledgement arrives at the writer, unless its connection has failed.
    Acknowledge(Box<RemoteTransfer>, bool),
    /// A grant or a revocation completes; the latter has the number of its region.
    Switch(u8, OperationId, Option<u32>),
    /// A write fails.
    Fail(u8, OperationId),
}

/// The draws of a write.
mod draw {
    pub(super) const FAILS: u64 = 0;
    pub(super) const WHEN: u64 = 1;
    pub(super) const TEARS: u64 = 2;
    pub(super) const LASTS: u64 = 3;
    pub(super) const FLUSH: u64 = 4;
    pub(super) const WORDS: u64 = 5;
}

impl World {
    /// Carries out a grant, a revocation or a write of the process on `n`.
    #[inline(never)]
    pub(crate) fn one_sided(&mut self, n: usize, output: Output) {
        let checked = match output {
            Output::Grant { op, to, region, device, range } => {
                self.trace.remote(op, RemoteAction::Grant, to.0, region, range, &[]);
                self.grant(n, op, (usize::from(to.0), region), usize::from(device.0), range)
            }
            Output::Revoke { op, region } => {
                self.trace.remote(op, RemoteAction::Revoke, n as u8, region, Range::default(), &[]);
                self.switch(n, op, Some(region))
            }
            Output::RemoteWrite { op, to, region, at, buffer, durability } => {
                let wants_flush = durability == Durability::Durable;
                let action = if wants_flush { RemoteAction::WriteAndFlush } else { RemoteAction::Write };
                self.trace.remote(
                    op,
                    action,
                    to.0,
                    region,
                    Range { at, length: buffer.len() as u64 },
                    &buffer,
                );
                self.post(n, op, (usize::from(to.0), region), at, buffer, wants_flush)
            }
            _ => Ok(()),
        };
        if let Err(what) = checked {
            self.violate(Violation { invariant: "storage".into(), what: format!("n{n}: {what}") });
        }
    }

    fn remote_draws(&self, n: usize, op: OperationId) -> KeyedDraws {
        let identity = u64::from(op.incarnation.0) << 32 | u64::from(op.number);
        KeyedDraws::of(self.draw.key(Purpose::Remote, n as u64), identity)
    }

    /// Returns the connection of the grant that the running process of `owner` made under this name, and has not revoked.
    fn granted(&self, owner: usize, region: u32) -> Option<usize> {
        let is = |connection: &RemoteConnection| (connection.owner.0, connection.region) == (owner, region);
        self.grants.iter().rposition(is).filter(|index| self.is_open(*index))
    }

    fn is_open(&self, connection: usize) -> bool {
        let RemoteConnection { owner: (owner, incarnation), is_revoked, .. } = self.grants[connection];
        !is_revoked && self.nodes[owner].process.is_some() && self.nodes[owner].incarnation == incarnation
    }

    fn grant(
        &mut self,
        n: usize,
        op: OperationId,
        (to, region): (usize, u32),
        device: usize,
        range: Range,
    ) -> Result<(), String> {
        let memory =
            self.nodes[n].devices().get(device).filter(|device| device.geometry().media != Media::Disk);
        let memory = memory.ok_or(format!("operation {} grants a device that is not memory", op.number))?;
        memory.check_range("grants", op, range)?;
        let is_persistent = memory.geometry().media == Media::Nvm;
        if !range.at.is_multiple_of(WORD) || self.granted(n, region).is_some() {
            return Err(format!(
                "operation {} grants region {region} twice, or at an unaligned offset",
                op.number
            ));
        }
        self.grants.push(RemoteConnection {
            owner: (n, self.nodes[n].incarnation),
            region,
            device,
            range,
            writer: (to, None),
            is_revoked: false,
            flushes: is_persistent && !self.remote_draws(n, op).chance(draw::FLUSH, self.rdma.unflushed),
            posted: 0,
            stops_at: u64::MAX,
            fails_from: u64::MAX,
            busy_until: 0,
        });
        self.switch(n, op, None)
    }

    /// Schedules the completion of a grant or a revocation. Reconfiguring a card takes about as long as a message.
    fn switch(&mut self, n: usize, op: OperationId, revoked: Option<u32>) -> Result<(), String> {
        self.nodes[n].check_name(op)?;
        let at = self.now + self.remote_draws(n, op).between(draw::LASTS, 0, self.network.latency_max);
        self.queue.push(at, QueuedEvent::Remote(RemoteEvent::Switch(n as u8, op, revoked)));
        Ok(())
    }

    /// Returns how long `length` bytes take over a link, with the card's retransmissions, or `None` if all are lost.
    fn remote_latency(&mut self, from: usize, to: usize, length: usize) -> Option<u64> {
        let (link, now) = (self.link(from, to), self.now);
        let attempt = |attempt| {
            Some(
                self.links[link].decide_stream(now, length)? - now + attempt * (self.rdma.timeout / ATTEMPTS),
            )
        };
        (0..ATTEMPTS).find_map(attempt)
    }

    fn post(
        &mut self,
        n: usize,
        op: OperationId,
        (to, region): (usize, u32),
        at: u64,
        buffer: Buffer,
        wants_flush: bool,
    ) -> Result<(), String> {
        self.nodes[n].check_name(op)?;
        let length = buffer.len() as u64;
        if !at.is_multiple_of(WORD) || !length.is_multiple_of(WORD) {
            return Err(format!(
                "operation {} is not aligned: pad it to multiples of {WORD} bytes",
                op.number
            ));
        }
        let is_mine = |index: &usize| {
            let (writer, incarnation) = self.grants[*index].writer;
            writer == n && incarnation.is_none_or(|incarnation| incarnation == op.incarnation.0)
        };
        let Some(index) = self.granted(to, region).filter(is_mine) else {
            self.effects.count(Effect::RemoteRefused);
            let delay = self.remote_draws(n, op).between(draw::LASTS, 0, self.rdma.timeout);
            self.queue.push(self.now + delay, QueuedEvent::Remote(RemoteEvent::Fail(n as u8, op)));
            return Ok(());
        };
        let latencies = self.remote_latency(n, to, buffer.len()).zip(self.remote_latency(to, n, 0));
        let (draws, connection) = (self.remote_draws(n, op), &mut self.grants[index]);
        let number = connection.posted;
        connection.posted += 1;
        connection.writer.1 = Some(op.incarnation.0);
        let is_inside = at.checked_add(length).is_some_and(|end| end <= connection.range.length);
        // A card whose connection is in error sends nothing more.
        if !is_inside || latencies.is_none() || connection.fails_from < number {
            connection.stops_at = connection.stops_at.min(number);
        }
        let (there, back) = latencies.unwrap_or_default();
        let whole = (self.now + there).max(connection.busy_until + 1);
        let earliest = connection.busy_until.max(self.now + there / 2);
        connection.busy_until = whole;
        let at = connection.range.at.wrapping_add(at);
        let times = (whole, back);
        let write = RemoteTransfer {
            connection: index,
            number,
            op,
            at,
            buffer,
            wants_flush,
            draws,
            times,
            is_begun: false,
        };
        let begins = draws.between(draw::LASTS, earliest + 1, whole).min(whole);
        self.queue.push(begins, QueuedEvent::Remote(RemoteEvent::Begin(Box::new(write))));
        Ok(())
    }

    #[inline(never)]
    pub(crate) fn remote_event(&mut self, event: RemoteEvent, scene: &mut dyn Scene) {
        match event {
            RemoteEvent::Begin(write) => self.begin_write(write),
            RemoteEvent::Finish(write) => self.finish_write(write, scene),
            RemoteEvent::Flush(write) => self.flush_write(write),
            RemoteEvent::Acknowledge(write, is_durable) => {
                let RemoteConnection { owner: (owner, _), writer: (writer, _), fails_from, .. } =
                    self.grants[write.connection];
                if fails_from <= write.number || self.is_blocked(owner, writer) {
                    return self.fail_write(&write, Effect::RemoteFailedApplied);
                }
                let result = if is_durable { Completion::Done } else { Completion::Volatile };
                self.complete_remote(writer, write.op, result, scene);
            }
            RemoteEvent::Switch(node, op, revoked) => {
                let n = usize::from(node);
                if let Some(index) = revoked.and_then(|region| self.granted(n, region))
                    && self.grants[index].owner.1 == op.incarnation.0
                {
                    self.grants[index].is_revoked = true;
                }
                self.complete_remote(n, op, Completion::Done, scene);
            }
            RemoteEvent::Fail(node, op) => {
                // The status says nothing about what was applied.
                let is_timeout = self.remote_draws(node.into(), op).bits(draw::WHEN) & 1 == 0;
                let result =
                    if is_timeout { Completion::Unknown } else { Completion::Failed(Failure::Device) };
                self.complete_remote(node.into(), op, result, scene);
            }
        }
    }

    fn complete_remote(&mut self, n: usize, op: OperationId, result: Completion, scene: &mut dyn Scene) {
        if self.nodes[n].process.is_some() && self.nodes[n].incarnation == op.incarnation.0 {
            self.arrive(n, Input::Completed { op, result }, Carried::default(), scene);
        }
    }

    fn is_blocked(&self, from: usize, to: usize) -> bool {
        self.is_cut(from, to) || self.links[self.link(from, to)].clogged
    }

    /// Whether the packets of a write reach the owner's memory now.
    fn passes(&self, write: &RemoteTransfer) -> bool {
        let RemoteConnection { owner: (owner, _), writer: (writer, _), stops_at, .. } =
            self.grants[write.connection];
        write.number < stops_at && self.is_open(write.connection) && !self.is_blocked(writer, owner)
    }

    /// Returns whether the connection breaks before (0), within (1) or after (2) this write by itself.
    fn breaks(&self, write: &RemoteTransfer) -> Option<u64> {
        write.draws.chance(draw::FAILS, self.rdma.failure).then(|| write.draws.below(draw::WHEN, 3))
    }

    /// Fails a write and all later ones of its connection. The owner is not informed.
    fn fail_write(&mut self, write: &RemoteTransfer, effect: Effect) {
        self.effects.count(effect);
        let connection = &mut self.grants[write.connection];
        connection.fails_from = connection.fails_from.min(write.number);
        // A card that refuses a write says so. In every other case it stays silent.
        let delay = if connection.is_revoked { write.times.1 } else { self.rdma.timeout };
        let event = RemoteEvent::Fail(connection.writer.0 as u8, write.op);
        self.queue.push(self.now + delay, QueuedEvent::Remote(event));
    }

    fn stop_write(&mut self, write: &RemoteTransfer) {
        let connection = &mut self.grants[write.connection];
        connection.stops_at = connection.stops_at.min(write.number);
        self.fail_write(
            write,
            if write.is_begun { Effect::RemoteFailedPartly } else { Effect::RemoteFailedUnapplied },
        );
    }

    fn begin_write(&mut self, mut write: Box<RemoteTransfer>) {
        if !self.passes(&write) || self.breaks(&write) == Some(0) {
            return self.stop_write(&write);
        }
        if write.draws.bits(draw::TEARS) & 1 == 0 || self.breaks(&write) == Some(1) {
            write.is_begun = true;
            self.effects.count(Effect::RemoteTorn);
            self.place(&write, Placement::Part);
        }
        self.queue.push(write.times.0, QueuedEvent::Remote(RemoteEvent::Finish(write)));
    }

    fn finish_write(&mut self, write: Box<RemoteTransfer>, scene: &mut dyn Scene) {
        if !self.passes(&write) || self.breaks(&write) == Some(1) {
            return self.stop_write(&write);
        }
        self.place(&write, Placement::Whole);
        let RemoteConnection { owner: (owner, _), writer: (writer, _), region, range, flushes, .. } =
            self.grants[write.connection];
        if self.breaks(&write) == Some(2) {
            return self.fail_write(&write, Effect::RemoteFailedApplied);
        }
        if flushes && write.wants_flush {
            let at = self.now + write.draws.between(draw::FLUSH, 0, self.rdma.flush_max);
            return self.queue.push(at, QueuedEvent::Remote(RemoteEvent::Flush(write)));
        }
        let is_hint = |(input, _): &&(Input, Carried)| matches!(input, Input::Landed { region: of, .. } if *of == region);
        if self.nodes[owner].inbox.iter().filter(is_hint).count() >= self.rdma.receives as usize {
            self.effects.count(Effect::ReceivesExhausted);
            self.grants[write.connection].stops_at = write.number;
            return self.fail_write(&write, Effect::RemoteFailedApplied);
        }
        self.effects.count(Effect::RemoteVolatile);
        let range = Range { at: write.at - range.at, length: write.buffer.len() as u64 };
        self.queue
            .push(self.now + write.times.1, QueuedEvent::Remote(RemoteEvent::Acknowledge(write, false)));
        self.arrive(
            owner,
            Input::Landed { from: NodeId(writer as u8), region, range },
            Carried::default(),
            scene,
        );
    }

    fn flush_write(&mut self, write: Box<RemoteTransfer>) {
        let RemoteConnection { owner: (owner, _), .. } = self.grants[write.connection];
        if !self.is_open(write.connection) || self.nodes[owner].hangs {
            return self.fail_write(&write, Effect::RemoteFailedApplied);
        }
        self.place(&write, Placement::Durable);
        self.queue.push(self.now + write.times.1, QueuedEvent::Remote(RemoteEvent::Acknowledge(write, true)));
    }

    /// Stores some or all words of a write in the owner's memory, or makes them durable.
    fn place(&mut self, write: &RemoteTransfer, placement: Placement) {
        let RemoteConnection { owner: (owner, incarnation), writer: (writer, _), device, .. } =
            self.grants[write.connection];
        let range = Range { at: write.at, length: write.buffer.len() as u64 };
        self.trace.placed(self.now, (owner as u8, incarnation), writer as u8, write.op, placement);
        let device = &mut self.nodes[owner].devices[device];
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
