//! Judges descriptors, threads and memory that grow beyond a limit, and names the code that created them.

use super::stacks::StackId;
use crate::Cluster;
use crate::kernel::{Kernel, SystemCall, pseudo};
use std::collections::BTreeMap;

/// Number of allocations whose stacks are sampled while the heap grows to its limit.
const HEAP_SAMPLES: usize = 256;
/// Maximum number of places that are named for a leak.
const ORIGINS: usize = 3;

/// What no program may exceed.
#[derive(Clone, Copy, Default)]
pub(crate) struct GrowthLimits {
    descriptors: Option<usize>,
    threads: Option<usize>,
    memory: Option<usize>,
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
    /// lines at which the heap grew. It needs the default global allocator, and does not apply to executables.
    pub fn max_memory(mut self, bytes: usize) -> Self {
        self.growth.memory = Some(bytes);
        self.changed()
    }
}

/// Returns stacks, each with the amount of a resource that it created.
type OriginSearch = fn(&mut Kernel) -> Vec<(StackId, usize)>;

impl Kernel {
    #[inline]
    pub(super) fn judge_limits(&mut self) {
        let GrowthLimits { descriptors, threads, memory } = self.cluster.supervision.growth;
        if let Some(limit) = descriptors.filter(|limit| self.open_descriptors().count() > *limit) {
            self.exceed("descriptor limit", limit, "open descriptors", Self::descriptor_origins);
        } else if let Some(limit) = threads.filter(|limit| self.program.threads.records().count() > *limit) {
            self.exceed("thread limit", limit, "threads", Self::thread_origins);
        } else if let Some(limit) = memory.filter(|_| self.supervisor.is_running && !self.runs_image()) {
            match self.space.global_heap().map(|heap| heap.allocated) {
                Some(bytes) if bytes <= limit => {}
                Some(_) => self.exceed("memory limit", limit, "allocated bytes", |kernel| {
                    kernel.diagnosis().program.growth.clone().into_iter().collect()
                }),
                None => self.violate(
                    "unsupported",
                    "`max_memory` cannot measure another global allocator; leave that out under `cfg(test)`",
                ),
            }
        }
    }

    #[cold]
    fn exceed(&mut self, invariant: &str, limit: usize, unit: &str, origins: OriginSearch) {
        self.violate(invariant, &format!("has more than {limit} {unit}"));
        if self.diagnosis.is_none() {
            return;
        }
        let mut amounts = BTreeMap::<String, usize>::new();
        for (stack, amount) in origins(self) {
            *amounts.entry(self.diagnosis().stacks.location(stack)).or_default() += amount;
        }
        let mut amounts = Vec::from_iter(amounts);
        amounts.sort_by_key(|(_, amount)| std::cmp::Reverse(*amount));
        let line =
            |(location, amount): &(String, usize)| format!("{amount} of the {unit} originate {location}");
        self.diagnosis().causes = amounts.iter().take(ORIGINS).map(line).collect();
    }

    fn descriptor_origins(&mut self) -> Vec<(StackId, usize)> {
        let (open, origins) = (Vec::from_iter(self.open_descriptors()), &self.diagnosis().program.opened_at);
        open.iter().filter_map(|(_, id)| Some((*origins.get(id)?, 1))).collect()
    }

    fn thread_origins(&mut self) -> Vec<(StackId, usize)> {
        let threads: Vec<usize> = self.program.threads.records().map(|(thread, _)| thread).collect();
        threads.into_iter().filter_map(|thread| Some((self.activity(thread).spawned_at?, 1))).collect()
    }

    /// Records the stack of a call that created objects or a thread.
    pub(super) fn record_origin(&mut self, thread: usize, call: &SystemCall) {
        let end = self.next_object_id();
        for id in self.diagnosis().program.known_objects.replace(end).unwrap_or(end)..end {
            let stack = self.stack_id(thread);
            self.diagnosis().program.opened_at.insert(id, stack);
        }
        if call.number == pseudo::SPAWN
            && let Some((child, _)) = self.program.threads.records().max_by_key(|(_, record)| record.id)
        {
            self.activity(child).spawned_at = Some(self.stack_id(thread));
        }
    }

    pub(super) fn sample_heap(&mut self) {
        if let (Some(limit), Some(heap)) = (self.cluster.supervision.growth.memory, self.space.global_heap())
        {
            heap.report_growth_every(limit / HEAP_SAMPLES);
        }
    }

    pub(super) fn record_growth(&mut self, thread: usize, bytes: usize) -> i64 {
        let stack = self.stack_id(thread);
        *self.diagnosis().program.growth.entry(stack).or_default() += bytes;
        0
    }
}
