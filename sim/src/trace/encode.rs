//! Encodes trace records: little-endian fields of fixed size, which are hashed in large pieces.

mod clients;
mod fields;

use super::{MAGIC, Placement, RemoteAction, TraceSink, tag};
use crate::disk::SurvivingWrite;
use fields::{Fields, TraceBuffer};
use seedfast_boundary::{
    Completion, ControlCommand, Durability, Failure, GroupId, Input, Kind, Media, Now, ObservationKind,
    OperationId, PeerSet, Range, Step,
};
use std::ops::ControlFlow;
use twox_hash::XxHash3_128;

/// The buffer is hashed and handed to the sink when it holds this much.
const FLUSH: usize = 64 << 10;

/// What is recorded of an input besides the input itself.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Carried {
    /// Identifier of the message that carried the input, 0 if there was none; for a timer its generation; for a read
    /// the hash of its bytes.
    pub(crate) id: u64,
    /// Whether the input's bytes differ from those that were sent.
    pub(crate) changed: bool,
}

/// The fields with which the record of every turn begins.
#[derive(Clone, Copy)]
struct TurnHead {
    at: u64,
    node: u8,
    incarnation: u32,
    now: Now,
}

/// The trace of the current run.
pub(crate) struct Trace {
    buffer: TraceBuffer,
    hasher: XxHash3_128,
    flushed: u64,
    records: u64,
}

impl Trace {
    pub(crate) fn new() -> Self {
        Trace { buffer: TraceBuffer::default(), hasher: XxHash3_128::new(), flushed: 0, records: 0 }
    }

    /// Begins the trace of another run.
    pub(crate) fn begin(&mut self, seed: u64, nodes: u8, clients: u8, end: u64) {
        self.buffer.clear();
        self.hasher = XxHash3_128::new();
        (self.flushed, self.records) = (0, 0);
        self.buffer.extend_from_slice(&MAGIC);
        self.buffer.extend_from_slice(&seed.to_le_bytes());
        self.buffer.extend_from_slice(&[nodes, clients]);
        self.buffer.extend_from_slice(&end.to_le_bytes());
    }

    /// Number of records so far.
    pub(crate) fn records(&self) -> u64 {
        self.records
    }

    /// Whether the buffer is full enough to be flushed.
    #[inline]
    pub(crate) fn is_full(&self) -> bool {
        self.buffer.len() >= FLUSH
    }

    /// Hashes the buffered bytes and passes them to the sink.
    #[cold]
    pub(crate) fn flush(&mut self, sink: &mut dyn TraceSink) -> ControlFlow<()> {
        // The sink comes first. That of a simulated program loads the statics of the simulator, which the hasher reads.
        let flow = sink.write(&self.buffer);
        self.hasher.write(&self.buffer);
        self.flushed += self.buffer.len() as u64;
        self.buffer.clear();
        flow
    }

    /// Hash and length of everything flushed.
    pub(crate) fn digest(&self) -> (u128, u64) {
        (self.hasher.finish_128(), self.flushed)
    }

    /// Begins a record whose fields of fixed size have at most `N` bytes.
    #[inline(always)]
    fn record<const N: usize>(&mut self, tag: u8) -> Fields<'_, N> {
        self.records = self.records.wrapping_add(1);
        self.buffer.fields(tag)
    }

    #[inline(always)]
    fn block(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(&(bytes.len() as u32).to_le_bytes());
        self.buffer.extend_from_slice(bytes);
    }

    #[inline(always)]
    fn begin_turn(&mut self, tag: u8, head: TurnHead) -> Fields<'_, 64> {
        let mut fields = self.record(tag);
        fields.u64(head.at);
        fields.u8(head.node);
        fields.u32(head.incarnation);
        fields.u64(head.now.monotonic.as_nanos());
        fields.u64(head.now.wall.0 as u64);
        fields
    }

    /// A process takes a turn.
    #[inline(always)]
    #[deny(clippy::wildcard_enum_match_arm)]
    pub(crate) fn turn(
        &mut self,
        at: u64,
        node: u8,
        incarnation: u32,
        now: Now,
        input: &Input,
        carried: Carried,
    ) {
        let head = TurnHead { at, node, incarnation, now };
        match input {
            Input::EndOfBurst => self.begin_turn(tag::END_OF_BURST, head).end(),
            Input::Receive { from, kind, group: _, frame } => {
                let mut fields = self.begin_turn(tag::RECEIVE, head);
                fields.u64(carried.id);
                fields.u8(from.0);
                fields.u8(kind.0);
                fields.u8(u8::from(carried.changed));
                fields.end();
                if carried.changed {
                    self.block(frame);
                }
            }
            Input::Timer { id } => {
                let mut fields = self.begin_turn(tag::TIMER, head);
                fields.u16(id.0);
                fields.end();
            }
            Input::Request { connection, session, sequence, .. } => {
                let mut fields = self.begin_turn(tag::REQUEST, head);
                fields.u64(carried.id);
                fields.u64(connection.0);
                fields.u64(session.0);
                // The bytes are in the client's record of the same message.
                fields.end();
                self.buffer.extend_from_slice(&sequence.to_le_bytes());
            }
            Input::Completed { op, result } => {
                let mut fields = self.begin_turn(tag::COMPLETED, head);
                fields.op(*op);
                match result {
                    Completion::Done => fields.u8(0),
                    Completion::Data(bytes) => {
                        fields.u8(1);
                        fields.u32(bytes.len() as u32);
                        fields.u64(carried.id);
                    }
                    Completion::Failed(why) => {
                        fields.u8(2);
                        fields.u8(match why {
                            Failure::Device => 0,
                            Failure::NoSpace => 1,
                            Failure::Media => 2,
                        });
                    }
                    Completion::Unknown => fields.u8(3),
                    Completion::Volatile => fields.u8(4),
                }
                fields.end();
            }
            Input::Closed { connection } => {
                let mut fields = self.begin_turn(tag::CLOSED, head);
                fields.u64(connection.0);
                fields.end();
            }
            Input::Start(start) => {
                self.begin_turn(tag::START, head).end();
                self.buffer.extend_from_slice(&start.entropy);
                self.buffer.extend_from_slice(&start.queue_depth.to_le_bytes());
                self.buffer.extend_from_slice(&start.frame_limit.to_le_bytes());
                self.buffer.push(start.devices.len() as u8);
                for geometry in &start.devices {
                    self.buffer.push(match geometry.media {
                        Media::Disk => 0,
                        Media::Nvm => 1,
                        Media::Memory => 2,
                    });
                    self.buffer.extend_from_slice(&geometry.atomic.to_le_bytes());
                    self.buffer.extend_from_slice(&geometry.alignment.to_le_bytes());
                    self.buffer.extend_from_slice(&geometry.capacity.to_le_bytes());
                }
            }
            Input::Control(command) => self.command_turn(head, command),
            Input::QueueRelease(release) => self.command_turn(head, &release.encode()),
            Input::Writable { peer } => {
                let mut fields = self.begin_turn(tag::WRITABLE, head);
                fields.u8(peer.0);
                fields.end();
            }
            Input::Landed { from, region, range } => {
                let mut fields = self.begin_turn(tag::LANDED_REMOTE, head);
                fields.u8(from.0);
                fields.u32(*region);
                fields.u64(range.at);
                fields.u64(range.length);
                fields.end();
            }
            _ => unreachable!("the input `{}` has no record", input.name()),
        }
    }

    fn command_turn(&mut self, head: TurnHead, command: &ControlCommand) {
        let mut fields = self.begin_turn(tag::CONTROL, head);
        fields.u64(command.connection.0);
        fields.end();
        self.block(&command.bytes);
    }

    /// A slow turn ends and its outputs take effect.
    pub(crate) fn slow_turn_ended(&mut self, at: u64, node: u8, incarnation: u32) {
        let mut fields = self.record::<16>(tag::SLOW_TURN_ENDED);
        fields.u64(at);
        fields.u8(node);
        fields.u32(incarnation);
        fields.end();
    }

    /// A process sends a frame; one [`fate`](Self::fate) per destination follows.
    #[inline]
    pub(crate) fn send(&mut self, to: PeerSet, kind: Kind, group: GroupId, first_id: u64, frame: &[u8]) {
        let mut fields = self.record::<32>(tag::SEND);
        fields.u8(kind.0);
        fields.u32(group.0);
        fields.u64(to.0);
        fields.u64(first_id);
        fields.u32(frame.len() as u32);
        fields.end();
        self.buffer.extend_from_slice(frame);
    }

    /// The initial fate of one message (or of the bytes on a stream).
    #[inline]
    pub(crate) fn fate(&mut self, fate: u8, at: u64, copy: u64) {
        let mut fields = self.buffer.fields::<17>(fate);
        if fate & 0x0f == super::fate::IN_TRANSIT {
            fields.u64(at);
            if fate & super::fate::DUPLICATED != 0 {
                fields.u64(copy);
            }
        }
        fields.end();
    }

    /// A process sets or cancels (`due` = `u64::MAX`) a timer.
    #[inline]
    pub(crate) fn set_timer(&mut self, id: u16, due: u64) {
        let mut fields = self.record::<16>(tag::SET_TIMER);
        fields.u16(id);
        fields.u64(due);
        fields.end();
    }

    /// A process submits a chain.
    pub(crate) fn submit(&mut self, op: OperationId, device: u8, durability: Durability, chain: &[Step]) {
        let mut fields = self.record::<16>(tag::SUBMIT);
        fields.op(op);
        fields.u8(device);
        fields.u8(u8::from(durability == Durability::Durable));
        fields.u16(chain.len() as u16);
        fields.end();
        for step in chain {
            match step {
                Step::Write { at, buffer } => {
                    self.buffer.push(0);
                    self.buffer.extend_from_slice(&at.to_le_bytes());
                    self.block(buffer);
                }
                Step::Barrier => self.buffer.push(1),
                Step::Drain => self.buffer.push(2),
                Step::Persist(range) => {
                    self.buffer.push(3);
                    self.buffer.extend_from_slice(&range.at.to_le_bytes());
                    self.buffer.extend_from_slice(&range.length.to_le_bytes());
                }
            }
        }
    }

    /// A process reads from a device.
    pub(crate) fn read(&mut self, op: OperationId, device: u8, at: u64, length: u64) {
        let mut fields = self.record::<32>(tag::READ);
        fields.op(op);
        fields.u8(device);
        fields.u64(at);
        fields.u64(length);
        fields.end();
    }

    /// A process responds to a client; one fate follows.
    pub(crate) fn respond(&mut self, connection: u64, id: u64, bytes: &[u8]) {
        let mut fields = self.record::<32>(tag::RESPOND);
        fields.u64(connection);
        fields.u64(id);
        fields.end();
        self.block(bytes);
    }

    /// A process makes an observation.
    #[inline]
    pub(crate) fn observe(&mut self, kind: ObservationKind, bytes: &[u8]) {
        let mut fields = self.record::<8>(tag::OBSERVE);
        fields.u8(kind.0);
        fields.u32(bytes.len() as u32);
        fields.end();
        self.buffer.extend_from_slice(bytes);
    }

    /// A process starts a one-sided operation.
    pub(crate) fn remote(
        &mut self,
        op: OperationId,
        action: RemoteAction,
        peer: u8,
        region: u32,
        range: Range,
        bytes: &[u8],
    ) {
        let mut fields = self.record::<32>(tag::REMOTE);
        fields.op(op);
        fields.u8(action as u8);
        fields.u8(peer);
        fields.u32(region);
        fields.u64(range.at);
        fields.u64(range.length);
        fields.end();
        self.block(bytes);
    }

    /// A one-sided write of `from` has an effect on the memory of `node`, in this incarnation of it.
    pub(crate) fn placed(
        &mut self,
        at: u64,
        node: (u8, u32),
        from: u8,
        op: OperationId,
        placement: Placement,
    ) {
        let mut fields = self.record::<32>(tag::PLACED);
        fields.u64(at);
        fields.u8(node.0);
        fields.u32(node.1);
        fields.u8(from);
        fields.op(op);
        fields.u8(placement as u8);
        fields.end();
    }

    /// A process reports the address of a peer.
    #[cold]
    pub(crate) fn peer(&mut self, node: u8, address: Option<&[u8]>) {
        let mut fields = self.record::<8>(tag::PEER);
        fields.u8(node);
        fields.u8(u8::from(address.is_some()));
        fields.end();
        self.block(address.unwrap_or_default());
    }

    /// A process halts itself.
    #[cold]
    pub(crate) fn halt(&mut self, why: &[u8]) {
        self.record::<1>(tag::HALT).end();
        self.block(why);
    }

    /// A message in transit did not arrive (or waits in a clogged link).
    #[cold]
    pub(crate) fn stopped(&mut self, at: u64, id: u64, why: u8) {
        let mut fields = self.record::<24>(tag::STOPPED);
        fields.u64(at);
        fields.u64(id);
        fields.u8(why);
        fields.end();
    }

    /// A fault strikes; `target` is 255 if it has none.
    pub(crate) fn fault(&mut self, at: u64, number: u32, target: u8, text: &str) {
        let mut fields = self.record::<24>(tag::FAULT);
        fields.u64(at);
        fields.u32(number);
        fields.u8(target);
        fields.end();
        self.block(text.as_bytes());
    }

    /// A fault ends.
    pub(crate) fn fault_ended(&mut self, at: u64, number: u32) {
        let mut fields = self.record::<16>(tag::FAULT_ENDED);
        fields.u64(at);
        fields.u32(number);
        fields.end();
    }

    /// A node goes down; the crash prevented `dropped` outputs of its last turn.
    pub(crate) fn down(&mut self, at: u64, node: u8, incarnation: u32, power: bool, dropped: u32) {
        let mut fields = self.record::<24>(tag::DOWN);
        fields.u64(at);
        fields.u8(node);
        fields.u32(incarnation);
        fields.u8(u8::from(power));
        fields.u32(dropped);
        fields.end();
    }

    /// What a power loss left of a device's volatile writes.
    pub(crate) fn image(&mut self, at: u64, node: u8, device: u8, kept: &[SurvivingWrite]) {
        let mut fields = self.record::<24>(tag::IMAGE);
        fields.u64(at);
        fields.u8(node);
        fields.u8(device);
        fields.u32(kept.len() as u32);
        fields.end();
        for write in kept {
            self.buffer.extend_from_slice(&write.op.incarnation.0.to_le_bytes());
            self.buffer.extend_from_slice(&write.op.number.to_le_bytes());
            self.buffer.extend_from_slice(&write.step.to_le_bytes());
            self.buffer.extend_from_slice(&write.at.to_le_bytes());
            self.buffer.extend_from_slice(&write.units.to_le_bytes());
            self.buffer.extend_from_slice(&write.survived);
        }
    }

    /// A storage step has its effect: `tag` is `WRITE_LANDED`, `DURABLE` or `VANISHED`.
    pub(crate) fn storage(&mut self, tag: u8, at: u64, node: u8, device: u8, op: OperationId, step: u16) {
        let mut fields = self.record::<24>(tag);
        fields.u64(at);
        fields.u8(node);
        fields.u8(device);
        fields.op(op);
        fields.u16(step);
        fields.end();
    }

    /// The run is over; both texts are empty if no invariant was violated.
    pub(crate) fn verdict(&mut self, at: u64, invariant: &str, what: &str) {
        let mut fields = self.record::<16>(tag::VERDICT);
        fields.u64(at);
        fields.end();
        self.block(invariant.as_bytes());
        self.block(what.as_bytes());
    }
}
