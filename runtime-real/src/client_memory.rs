//! Bounds the memory for clients that their tasks cannot count: bytes that arrive before a task runs, and freed buffers
//! that stay resident.

use crate::sys_os;
use crate::sys_ring::Token;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

/// While the streams of clients together buffer more received bytes than this, each receives only a few, and only when
/// it has none. The kernel would otherwise deliver faster than their tasks run.
const MAX_READ_AHEAD: usize = 16 << 20;
/// After freed memory was returned to the kernel, that is not done again for this many times as long as it took.
const TRIM_PAUSE: u32 = 8;

#[derive(Default)]
pub(crate) struct ClientMemory {
    /// Bytes that the streams of clients have received ahead of their reads.
    pub(crate) read_ahead: Cell<usize>,
    /// Their multishot requests. One of them can take a socket's whole buffer at once.
    pub(crate) multishots: RefCell<BTreeSet<Token>>,
    next_trim: Cell<Duration>,
}

impl ClientMemory {
    pub(crate) fn is_rationed(&self) -> bool {
        self.read_ahead.get() > MAX_READ_AHEAD
    }

    /// Called when a client is evicted. Growing buffers leave gaps in the heap, which are too short to be used again.
    pub(crate) fn trim(&self) {
        let begin = sys_os::monotonic();
        if begin >= self.next_trim.get() {
            sys_os::return_freed_memory();
            let end = sys_os::monotonic();
            self.next_trim.set(end + (end - begin) * TRIM_PAUSE);
        }
    }
}
