//! Collects the outputs of a turn in a list that is reused, and provides the buffers for them.

use crate::HostNote;
use crate::buffer::{Buffer, BufferMut, Pool};
use crate::id::{ConnectionId, DeviceId, GroupId, Kind, ObservationKind, OperationId, PeerSet, TimerId};
use crate::output::Output;
use crate::storage::{Chain, Durability, Range};
use crate::time::Instant;
use alloc::string::String;
use alloc::vec::Vec;

/// The outputs of one turn, in order, and spare buffers for the next ones.
pub struct Outbox {
    outputs: Vec<Output>,
    pool: Pool,
    chains: Vec<Chain>,
    observing: bool,
    /// Bytes of responses that the turn may still send, if the host bounds them.
    pub(crate) response_room: Option<usize>,
    /// The connections whose responses exceeded that room.
    pub(crate) unanswered: Vec<ConnectionId>,
    /// `None` unless the host collects descriptions.
    pub(crate) descriptions: Option<Vec<(OperationId, String)>>,
    /// `None` unless the host collects notes.
    pub(crate) notes: Option<Vec<HostNote>>,
}

/// Maximum numbers of spare buffers and spare chains in an outbox.
const SPARE_BUFFERS: usize = 1024;
const SPARE_CHAINS: usize = 16;

impl Outbox {
    /// Creates an empty outbox. `observing` states whether observations are recorded. In production they are not, and
    /// they cost nothing.
    pub fn new(observing: bool) -> Self {
        let pool = Pool::new(SPARE_BUFFERS);
        Outbox {
            outputs: Vec::new(),
            pool,
            chains: Vec::new(),
            observing,
            response_room: None,
            unanswered: Vec::new(),
            descriptions: None,
            notes: None,
        }
    }

    /// Whether observations are recorded. A process checks this before it encodes one.
    #[inline]
    pub fn observing(&self) -> bool {
        self.observing
    }

    /// Describes what a storage operation of this turn writes, for readers of a report. `text` is called only in a
    /// replay, and is no part of the trace.
    pub fn describe_write(&mut self, op: OperationId, text: impl FnOnce() -> String) {
        if let Some(descriptions) = &mut self.descriptions {
            descriptions.push((op, text()));
        }
    }

    /// An empty buffer to write a frame or a record into.
    #[inline]
    pub fn buffer(&mut self) -> BufferMut {
        self.pool.take()
    }

    /// The spare buffers.
    #[inline]
    pub fn pool(&mut self) -> &mut Pool {
        &mut self.pool
    }

    /// An empty chain to fill with storage steps.
    #[inline]
    pub fn chain(&mut self) -> Chain {
        self.chains.pop().unwrap_or_default()
    }

    /// Takes back a completed chain and its buffers for reuse.
    #[inline]
    pub fn recycle_chain(&mut self, mut chain: Chain) {
        for step in chain.drain(..) {
            if let crate::storage::Step::Write { buffer, .. } = step {
                self.pool.recycle(buffer);
            }
        }
        if self.chains.len() < SPARE_CHAINS {
            self.chains.push(chain);
        }
    }

    /// Appends any output.
    #[inline]
    pub fn push(&mut self, output: Output) {
        self.outputs.push(output);
    }

    /// Appends an output that is built in its place. `push` builds it on the stack first, and the copy has to wait
    /// until each of its fields was stored.
    #[inline(always)]
    fn push_with(&mut self, output: impl FnOnce() -> Output) {
        self.outputs.extend(core::iter::once_with(output));
    }

    /// Sends one frame to every member of `to`; does nothing if `to` is empty.
    #[inline]
    pub fn send(&mut self, to: PeerSet, kind: Kind, group: GroupId, frame: Buffer) {
        if !to.is_empty() {
            self.push_with(|| Output::Send { to, kind, group, frame });
        }
    }

    /// Sets a timer, or cancels it with `None`.
    #[inline]
    pub fn timer(&mut self, id: TimerId, at: Option<Instant>) {
        self.push_with(|| Output::Timer { id, at });
    }

    /// Submits storage steps.
    #[inline]
    pub fn submit(&mut self, op: OperationId, device: DeviceId, chain: Chain, durability: Durability) {
        self.push_with(|| Output::Submit { op, device, chain, durability });
    }

    /// Reads from a device.
    #[inline]
    pub fn read(&mut self, op: OperationId, device: DeviceId, range: Range) {
        self.push(Output::Read { op, device, range });
    }

    /// Stops the process, with the reason.
    pub fn halt(&mut self, why: &str) {
        let why = self.pool.copy_from(why.as_bytes());
        self.push(Output::Halt { why });
    }

    /// Sends a response to a client.
    #[inline]
    pub fn respond(&mut self, connection: ConnectionId, bytes: Buffer) {
        if let Some(room) = &mut self.response_room {
            let Some(left) = room.checked_sub(bytes.len()) else { return self.unanswered.push(connection) };
            *room = left;
        }
        self.push_with(|| Output::Respond { connection, bytes });
    }

    /// Reports what `encode` writes to the oracles, if observations are recorded.
    #[inline]
    pub fn observe(&mut self, kind: ObservationKind, encode: impl FnOnce(&mut Vec<u8>)) {
        if self.observing {
            let mut buffer = self.pool.take();
            encode(&mut buffer);
            let bytes = buffer.freeze();
            self.push_with(|| Output::Observe { kind, bytes });
        }
    }

    /// Marks a probe: a place that a campaign must reach (`sometimes`, after Antithesis). It is reported only if
    /// `condition` holds and observations are recorded.
    #[inline]
    pub fn sometimes(&mut self, condition: bool, probe: &'static str) {
        if condition && self.observing {
            self.observe(ObservationKind::PROBE, |bytes| bytes.extend_from_slice(probe.as_bytes()));
        }
    }

    /// The outputs so far.
    #[inline]
    pub fn outputs(&self) -> &[Output] {
        &self.outputs
    }

    /// The outputs so far, for a driver that carries them out in their place and then clears the list.
    #[inline]
    pub fn outputs_mut(&mut self) -> &mut Vec<Output> {
        &mut self.outputs
    }

    /// Takes the outputs in exchange for an empty list (`spare`), which the next turn fills. A second call puts
    /// them back.
    #[inline]
    pub fn swap(&mut self, spare: &mut Vec<Output>) {
        debug_assert!(spare.is_empty() || self.outputs.is_empty());
        core::mem::swap(&mut self.outputs, spare);
    }
}
