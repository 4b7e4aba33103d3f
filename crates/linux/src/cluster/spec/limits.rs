//! The limits that the programs of a cluster must keep.

use crate::Cluster;
use seedfast_sim::FailureName;

/// Returns what follows the sentence of a violation that a setting can allow. It is no part of the trace.
pub(crate) fn advice(invariant: &FailureName) -> &'static str {
    match invariant {
        FailureName::Spin => "; `spin_limit` raises the limit",
        FailureName::MemoryLimit => "; `max_memory` raises the limit",
        FailureName::OutputLimit => "; `max_output` raises the limit",
        _ => "",
    }
}

impl Cluster {
    /// Fails a run in which any program has more open descriptors than this while its threads wait. The report names the
    /// lines that opened them.
    pub fn max_descriptors(mut self, descriptors: usize) -> Self {
        self.growth.descriptors = Some(descriptors);
        self.changed()
    }

    /// Fails a run in which any program has more threads than this, including those that have ended and were neither
    /// joined nor detached. The report names the lines that spawned them.
    pub fn max_threads(mut self, threads: usize) -> Self {
        self.growth.threads = Some(threads);
        self.changed()
    }

    /// Fails a run in which any program has allocated more bytes than this while its threads wait. The report names the
    /// lines at which the heap grew. A function needs the default global allocator. Each process of an executable counts
    /// its private, writable, anonymous mappings, without stacks.
    pub fn max_memory(mut self, bytes: usize) -> Self {
        self.growth.memory = Some(bytes);
        self.changed()
    }

    /// Abandons a run in which the processes of one node together occupy more of the real machine's memory than this. Pages
    /// that were never touched do not count. The default is 2 GiB, or four times [`max_memory`](Self::max_memory) if that
    /// is more.
    ///
    /// The real kernel decides which pages are resident, so such a run has no verdict: its seed is refused.
    pub fn max_resident_memory(mut self, bytes: usize) -> Self {
        self.growth.resident_memory = Some(bytes);
        self.changed()
    }

    /// Fails a run in which one node prints more bytes than this, over all of its restarts; 64 MiB by default. A line counts
    /// as at least 64 bytes.
    pub fn max_output(mut self, bytes: usize) -> Self {
        self.growth.output = Some(bytes);
        self.changed()
    }
}
