//! A process that checks the guarantees of the boundary between runtime and process.

use super::{ENOUGH, GROUP, KIND};
use seedfast_core::buffer::Buffer;
use seedfast_core::id::{DeviceId, Incarnation, NodeId, OperationId, PeerSet, SessionId, TimerId};
use seedfast_core::input::{Input, Start};
use seedfast_core::outbox::Outbox;
use seedfast_core::output::Output;
use seedfast_core::process::Process;
use seedfast_core::random::Random;
use seedfast_core::storage::{Completion, Durability, Failure, Range, Step};
use seedfast_core::time::{Duration, Instant, Now};
use std::cell::Cell;
use std::rc::Rc;

/// A process that uses timers, frames, devices and requests, and checks its inputs.
pub(super) struct Auditor {
    pub(super) me: NodeId,
    pub(super) peers: PeerSet,
    pub(super) devices: Vec<u64>,
    pub(super) random: Random,
    pub(super) now: Now,
    pub(super) started: bool,
    pub(super) last_was_end: bool,
    pub(super) timers: Vec<(TimerId, Instant)>,
    /// Operations in flight: the id, whether it is a read, and its place on the devices. Writes must not overlap.
    pub(super) in_flight: Vec<(OperationId, bool, u64)>,
    pub(super) next_op: u32,
    pub(super) fired: u32,
    pub(super) received: u32,
    pub(super) completed: u32,
    pub(super) requested: u32,
    /// Number of closed connections. A task can watch it while the process is driven.
    pub(super) closed: Rc<Cell<u32>>,
    /// The peers that reported that they are done.
    pub(super) content: PeerSet,
    pub(super) broken: Option<String>,
    pub(super) never_idle: bool,
}

impl Auditor {
    pub(super) fn new(never_idle: bool) -> Self {
        Auditor {
            me: NodeId(0),
            peers: PeerSet::EMPTY,
            devices: Vec::new(),
            random: Random::from_seed(0),
            now: Now::default(),
            started: false,
            last_was_end: true,
            timers: Vec::new(),
            in_flight: Vec::new(),
            next_op: 0,
            fired: 0,
            received: 0,
            completed: 0,
            requested: 0,
            closed: Rc::default(),
            content: PeerSet::EMPTY,
            broken: None,
            never_idle,
        }
    }

    fn breaks(&mut self, what: String) {
        self.broken.get_or_insert(what);
    }

    fn has_enough(&self) -> bool {
        let counts = [self.fired, self.received, self.completed, self.requested];
        counts.iter().all(|count| *count >= ENOUGH)
    }

    pub(super) fn timer(&mut self, id: u16, after: u64, out: &mut Outbox) {
        let at = self.now.monotonic + Duration::from_nanos(after);
        self.timers.retain(|(other, _)| other.0 != id);
        self.timers.push((TimerId(id), at));
        out.timer(TimerId(id), Some(at));
    }

    fn begin(&mut self, start: Start, out: &mut Outbox) {
        self.random = Random::new(&start.entropy);
        self.devices = start.devices.iter().map(|geometry| u64::from(geometry.alignment).max(512)).collect();
        self.started = true;
        if self.never_idle {
            return self.timer(0, 5_000, out);
        }
        // One timer is replaced at once, one is cancelled at once, and one is due at once.
        self.timer(1, 0, out);
        self.timer(1, 2_000_000, out);
        self.timer(2, 1, out);
        self.timers.retain(|(id, _)| id.0 != 2);
        out.timer(TimerId(2), None);
        self.timer(3, 0, out);
        self.timer(4, 3_000_000, out);
        for _ in 0..4 {
            self.store(out);
        }
    }

    /// Starts a read or a write at a free place of a random device.
    fn store(&mut self, out: &mut Outbox) {
        if self.devices.is_empty() {
            return;
        }
        let device = self.random.below(self.devices.len() as u64) as usize;
        let block = self.devices[device];
        self.next_op += 1;
        let op = OperationId { incarnation: Incarnation(5), number: self.next_op };
        let is_free = |place: &u64| self.in_flight.iter().all(|(_, _, other)| other != place);
        let place = (0..).find(is_free).unwrap_or_default();
        let range = Range { at: place * self.devices.iter().copied().max().unwrap_or(block), length: block };
        let read = self.random.below(2) == 0;
        self.in_flight.push((op, read, place));
        if read {
            return out.read(op, DeviceId(device as u8), range);
        }
        let mut chain = out.chain();
        chain.push(Step::Write { at: range.at, buffer: Buffer::from(vec![7; block as usize]) });
        let durable = self.random.below(2) == 0;
        let durability = if durable { Durability::Durable } else { Durability::Visible };
        out.submit(op, DeviceId(device as u8), chain, durability);
    }

    pub(super) fn fired(&mut self, id: TimerId, out: &mut Outbox) {
        let Some(place) = self.timers.iter().position(|(other, _)| *other == id) else {
            return self.breaks(format!("{id:?} fired, but it was not set"));
        };
        let (_, at) = self.timers.swap_remove(place);
        if at > self.now.monotonic {
            self.breaks(format!("{id:?} was set for {at} and fired at {}", self.now.monotonic));
        }
        self.fired += 1;
        if self.never_idle {
            return self.timer(0, 5_000, out);
        }
        let after = self.random.below(2_000_000);
        self.timer(id.0, after, out);
        // Another timer is changed or cancelled, possibly while it is due.
        match self.random.below(4) {
            0 => self.timer(4, 1_000_000, out),
            1 => {
                self.timers.retain(|(other, _)| other.0 != 3);
                out.timer(TimerId(3), None);
                self.timer(4, 0, out);
            }
            _ => {}
        }
        let mut frame = out.buffer();
        frame.extend_from_slice(&[self.me.0, u8::from(self.has_enough())]);
        out.send(self.peers, KIND, GROUP, frame.freeze());
    }

    fn done(&mut self, op: OperationId, result: &Completion, out: &mut Outbox) {
        let Some(place) = self.in_flight.iter().position(|(other, ..)| *other == op) else {
            return self.breaks(format!("{op:?} completed, but it was not in flight"));
        };
        let (_, read, _) = self.in_flight.swap_remove(place);
        match result {
            Completion::Done if !read => {}
            Completion::Data(_) if read => {}
            Completion::Failed(Failure::Device) if op.number == 0 => return,
            other => self.breaks(format!("{op:?} ended with {other:?}")),
        }
        self.completed += 1;
        self.store(out);
        if self.completed == 5 {
            // The driver does not support this operation, so it must complete with a failure.
            let op = OperationId { incarnation: Incarnation(5), number: 0 };
            self.in_flight.push((op, false, u64::MAX));
            out.push(Output::Revoke { op, region: 1 });
        }
    }
}

impl Process for Auditor {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if now.monotonic < self.now.monotonic {
            self.breaks(format!("the clock read {} after {}", now.monotonic, self.now.monotonic));
        }
        self.now = now;
        let is_end = matches!(input, Input::EndOfBurst);
        if is_end && self.last_was_end {
            self.breaks("two ends of a burst arrived in a row".into());
        }
        self.last_was_end = is_end;
        if self.started == matches!(input, Input::Start(_)) {
            self.breaks(format!("`{}` arrived, and the process had started: {}", input.name(), self.started));
        }
        match input {
            Input::Start(start) => self.begin(start, out),
            Input::Timer { id } => self.fired(id, out),
            Input::Receive { from, kind, group, frame } => {
                if kind != KIND || group != GROUP || frame.first() != Some(&from.0) {
                    self.breaks(format!("{from} sent {} bytes of {kind:?} in {group:?}", frame.len()));
                }
                self.received += 1;
                if frame.get(1) == Some(&1) {
                    self.content = self.content.with(from);
                }
            }
            Input::Completed { op, result } => self.done(op, &result, out),
            Input::Request { group, connection, session, sequence, bytes } => {
                if group != GROUP || session != SessionId(4) {
                    self.breaks(format!("a request arrived for {group:?} in {session:?}"));
                }
                self.requested += 1;
                let mut answer = out.buffer();
                answer.extend_from_slice(&sequence.to_le_bytes());
                answer.extend_from_slice(&bytes);
                out.respond(connection, answer.freeze());
            }
            Input::Closed { .. } => self.closed.set(self.closed.get() + 1),
            Input::EndOfBurst => {
                let all = self.content == self.peers.without(self.me);
                if self.broken.is_some() || (!self.never_idle && self.has_enough() && all) {
                    out.halt("enough");
                }
            }
            Input::Writable { .. } => {}
            _ => self.breaks(format!("`{}` was never requested", input.name())),
        }
    }
}
