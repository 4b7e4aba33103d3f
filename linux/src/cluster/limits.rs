//! The limits that the programs of a cluster must keep.

use crate::Cluster;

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
}
