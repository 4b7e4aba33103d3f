//! The contents of a device at a cut. Each chunk is read once: in order, or earlier if a write is waiting for that.

use seedfast_boundary::{Completion, Range};
use seedfast_runtime::runtime::remember;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::fmt;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// Maximum number of reads in flight.
const MAX_READS: usize = 8;
/// Number of chunks that are read before the command is ready for them.
const READ_AHEAD: usize = 2;

/// The sizes of a snapshot, in bytes.
#[derive(Clone, Copy)]
pub struct SnapshotLimits {
    /// The length of a chunk. It is a multiple of the device's alignment.
    pub(crate) chunk: u64,
    /// Chunks that wait for the command are spilled once they exceed this.
    pub(crate) spill: usize,
    /// The snapshot fails once they exceed this, because the process never waits for memory.
    pub(crate) memory: usize,
}

impl SnapshotLimits {
    /// The limits of a real node.
    pub const SHIPPED: Self = SnapshotLimits { chunk: 256 << 10, spill: 8 << 20, memory: 128 << 20 };
}

/// A part of a device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeviceChunk {
    /// The offset on the device, in bytes.
    pub at: u64,
    /// They are left out if all are zero.
    pub bytes: Vec<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SnapshotFailure {
    /// The chunk at this offset cannot be read.
    Unreadable(u64),
    OutOfMemory,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ChunkProgress {
    Unread,
    Reading,
    Read,
}

/// What a device shares with the task that takes its snapshots.
pub struct SnapshotControl {
    pub(super) capacity: u64,
    limits: SnapshotLimits,
    /// Whether the process has read or written the device.
    pub(super) is_used: Cell<bool>,
    /// Whether a backup is connected.
    pub(super) is_claimed: Cell<bool>,
    /// Counts the cuts.
    pub(crate) cuts: Cell<u64>,
    pub(super) state: RefCell<Option<SnapshotState>>,
    /// The task of the loop, which alone polls the device.
    pub(super) driver: RefCell<Option<Waker>>,
}

pub(super) struct SnapshotState {
    capacity: u64,
    limits: SnapshotLimits,
    chunks: Vec<ChunkProgress>,
    /// No chunk before this index is unread.
    cursor: usize,
    reads: usize,
    ready: VecDeque<DeviceChunk>,
    ready_bytes: usize,
    pub(super) failure: Option<SnapshotFailure>,
    reader: Option<Waker>,
}

/// The handle of a snapshot. Dropping it releases the writes that wait.
pub(super) struct DeviceSnapshot(Rc<SnapshotControl>);

impl SnapshotControl {
    /// Creates the control of a device with this capacity in bytes.
    pub fn new(capacity: u64, limits: SnapshotLimits) -> Rc<Self> {
        let (is_used, is_claimed, cuts, state, driver) = Default::default();
        Rc::new(SnapshotControl { capacity, limits, is_used, is_claimed, cuts, state, driver })
    }

    /// Begins a snapshot of all that has been submitted so far. The former one must have been dropped.
    pub(super) fn cut(self: &Rc<Self>) -> DeviceSnapshot {
        let former = self.state.replace(Some(SnapshotState {
            capacity: self.capacity,
            limits: self.limits,
            chunks: vec![ChunkProgress::Unread; self.capacity.div_ceil(self.limits.chunk) as usize],
            cursor: 0,
            reads: 0,
            ready: VecDeque::new(),
            ready_bytes: 0,
            failure: None,
            reader: None,
        }));
        assert!(former.is_none(), "a device has one snapshot at a time");
        self.cuts.update(|cuts| cuts + 1);
        DeviceSnapshot(self.clone())
    }

    fn wake_driver(&self) {
        self.driver.borrow().iter().for_each(Waker::wake_by_ref);
    }
}

impl SnapshotState {
    /// Returns whether `range` may be written. Otherwise it passes `read` the chunks to read first, with their indices.
    pub(super) fn preserve(&mut self, range: Range, read: &mut impl FnMut(usize, Range)) -> bool {
        let first = (range.at / self.limits.chunk) as usize;
        // The device refuses a write beyond its end.
        let end = (range.at.saturating_add(range.length).div_ceil(self.limits.chunk) as usize)
            .min(self.chunks.len());
        (first..end).for_each(|index| self.begin_read(index, read));
        (first..end).all(|index| self.chunks[index] == ChunkProgress::Read)
    }

    /// Passes `read` the next chunks in order, unless enough are waiting for the command.
    pub(super) fn read_ahead(&mut self, read: &mut impl FnMut(usize, Range)) {
        while self.cursor < self.chunks.len() && self.ready.len() + self.reads < READ_AHEAD {
            self.begin_read(self.cursor, read);
            self.cursor += 1;
        }
    }

    fn begin_read(&mut self, index: usize, read: &mut impl FnMut(usize, Range)) {
        if self.chunks[index] == ChunkProgress::Unread && self.reads < MAX_READS {
            self.chunks[index] = ChunkProgress::Reading;
            self.reads += 1;
            let at = index as u64 * self.limits.chunk;
            read(index, Range { at, length: self.limits.chunk.min(self.capacity - at) });
        }
    }

    pub(super) fn complete_read(&mut self, index: usize, result: &Completion) {
        let at = index as u64 * self.limits.chunk;
        self.reads -= 1;
        self.chunks[index] = ChunkProgress::Read;
        if let Completion::Data(data) = result {
            let bytes = if is_zero(data) { Vec::new() } else { data.to_vec() };
            self.ready_bytes += bytes.len();
            self.ready.push_back(DeviceChunk { at, bytes });
            if self.ready_bytes > self.limits.memory {
                self.fail(SnapshotFailure::OutOfMemory);
            }
        } else {
            self.fail(SnapshotFailure::Unreadable(at));
        }
        self.reader.take().into_iter().for_each(Waker::wake);
    }

    fn fail(&mut self, failure: SnapshotFailure) {
        self.failure = Some(failure);
        self.ready.clear();
        self.ready_bytes = 0;
    }
}

fn is_zero(bytes: &[u8]) -> bool {
    bytes.chunks(4096).all(|page| *page == [0; 4096][..page.len()])
}

impl DeviceSnapshot {
    /// Returns the number of chunks of the device.
    pub(super) fn chunks(&self) -> u64 {
        self.0.capacity.div_ceil(self.0.limits.chunk)
    }

    /// Takes a chunk that no call has returned yet.
    pub(super) fn poll_chunk(&self, cx: &Context<'_>) -> Poll<Result<DeviceChunk, SnapshotFailure>> {
        self.0.wake_driver();
        self.poll(cx, |state| {
            let chunk = state.ready.pop_front()?;
            state.ready_bytes -= chunk.bytes.len();
            Some(chunk)
        })
    }

    /// Takes the waiting chunks once they have to be spilled. One stays, so a pending [`poll_chunk`](Self::poll_chunk)
    /// still ends. Both have to be polled by the same task.
    pub(super) fn poll_excess(&self, cx: &Context<'_>) -> Poll<Result<Vec<DeviceChunk>, SnapshotFailure>> {
        self.poll(cx, |state| {
            if state.ready_bytes <= state.limits.spill || state.ready.len() == 1 {
                return None;
            }
            state.ready_bytes = state.ready[0].bytes.len();
            Some(state.ready.drain(1..).collect())
        })
    }

    fn poll<T>(
        &self,
        cx: &Context<'_>,
        take: impl FnOnce(&mut SnapshotState) -> Option<T>,
    ) -> Poll<Result<T, SnapshotFailure>> {
        let mut state = self.0.state.borrow_mut();
        let state = state.as_mut().expect("it lasts as long as its handle");
        if let Some(failure) = state.failure {
            return Poll::Ready(Err(failure));
        }
        remember(&mut state.reader, cx);
        take(state).map_or(Poll::Pending, |taken| Poll::Ready(Ok(taken)))
    }
}

impl Drop for DeviceSnapshot {
    fn drop(&mut self) {
        self.0.state.take();
        self.0.wake_driver();
    }
}

impl fmt::Display for SnapshotFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SnapshotFailure::Unreadable(at) => write!(f, "its journal cannot be read from byte {at} on: check its disk"),
            SnapshotFailure::OutOfMemory => {
                f.write_str("it has overwritten its journal faster than it could save the former contents: check its disk")
            }
        }
    }
}
