//! Stops reading a history while the memory still suffices to say so.
//!
//! The size of a file says little about the memory of its history, so the growth of the process is measured instead.

use crate::base::memory::{machine_memory, number_in};
use std::io::{self, Read};

/// A history may take one part in this number of the usable memory. Checking transactions triples what reading them
/// takes, and a growing vector briefly needs both its allocations.
const SHARE: usize = 5;

/// Returns the bytes of a field of this process's status.
fn used(field: &str) -> Option<usize> {
    number_in("/proc/self/status", field).map(|kibibytes| kibibytes << 10)
}

/// Returns the bytes that the heap of this process can reach.
fn usable_memory() -> Option<usize> {
    // The allocator maps writable memory ahead of its use, so only the other mappings are lost.
    let address_space = number_in("/proc/self/limits", "Max address space")
        .and_then(|limit| Some((limit + used("VmData:")?).saturating_sub(used("VmSize:")?)));
    let data = number_in("/proc/self/limits", "Max data size");
    [machine_memory(), address_space, data].into_iter().flatten().min()
}

/// A source that fails once its history has taken too much memory.
pub(super) struct MemoryLimitedReader<R> {
    source: R,
    /// The resident bytes before the first read.
    start: usize,
}

impl<R> MemoryLimitedReader<R> {
    pub(super) fn new(source: R) -> Self {
        MemoryLimitedReader { source, start: used("RssAnon:").unwrap_or(0) }
    }
}

impl<R: Read> Read for MemoryLimitedReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // Other threads may map memory after the first read, so the limit is not computed only once.
        if let Some(limit) = usable_memory().map(|usable| usable.saturating_sub(self.start) / SHARE)
            && used("RssAnon:").is_some_and(|now| now.saturating_sub(self.start) > limit)
        {
            return Err(io::Error::other(format!(
                "the history exceeds the limit of {} MiB, a fifth of the usable memory; split it by key, or provide more memory",
                limit >> 20
            )));
        }
        self.source.read(buffer)
    }
}
