//! Judges descriptors, threads and memory that grow beyond a limit, and names the code that created them.

use super::stacks::StackId;
use crate::kernel::settings::GrowthLimits;
use crate::kernel::{CALLS_PER_TURN, Kernel, SystemCall, pseudo};
use libc::{SYS_brk, SYS_clone, SYS_clone3, SYS_mmap, SYS_mprotect, SYS_mremap};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{BTreeMap, FailureName};

/// Number of allocations whose stacks are sampled while the heap grows to its limit.
const HEAP_SAMPLES: usize = 256;
/// Maximum number of places that are named for a leak.
const ORIGINS: usize = 3;
/// The bytes by which a process may exceed `max_memory` without being hurried to the end of its turn.
const TRANSIENT: usize = 256 << 20;
/// Beyond that, the turn ends after this number of allocations. A few large, temporary buffers are no leak.
const EXCESSIVE_ALLOCATIONS: i32 = 8;
/// The calls by which an executable allocates.
const ALLOCATIONS: [i64; 4] = [SYS_brk, SYS_mmap, SYS_mprotect, SYS_mremap];

/// Returns stacks, each with the amount of a resource that it created.
type OriginSearch = fn(&mut Kernel) -> Vec<(StackId, usize)>;

impl Kernel {
    #[inline]
    pub(super) fn judge_limits(&mut self) {
        let GrowthLimits { descriptors, threads, memory, .. } = self.cluster.supervision.growth;
        if descriptors.or(threads).or(memory).is_some() {
            self.find_in_processes(|kernel| kernel.judge_process().then_some(()));
        }
    }

    /// Returns whether the current process fails the run.
    fn judge_process(&mut self) -> bool {
        let GrowthLimits { descriptors, threads, memory, .. } = self.cluster.supervision.growth;
        if let Some(limit) = descriptors.filter(|limit| self.caller.open_descriptors().count() > *limit) {
            self.exceed(FailureName::DescriptorLimit, limit, "open descriptors", Self::descriptor_origins);
        } else if let Some(limit) =
            threads.filter(|limit| self.caller.process.threads.records().count() > *limit)
        {
            self.exceed(FailureName::ThreadLimit, limit, "threads", Self::thread_origins);
        } else if let Some(limit) = memory.filter(|_| self.supervisor.is_running) {
            match self.allocated_bytes() {
                Some(bytes) if bytes <= limit => return false,
                Some(_) => self.exceed(FailureName::MemoryLimit, limit, "allocated bytes", |kernel| {
                    kernel.heap_growth().clone().into_iter().collect()
                }),
                None => self.violate(
                    FailureName::Unsupported,
                    "`max_memory` cannot measure another global allocator; leave that out under `cfg(test)`",
                ),
            }
        } else {
            return false;
        }
        true
    }

    /// Shortens the turn of a process that keeps allocating far beyond its limit, so that it is judged although it never
    /// waits. Returns whether the turn has to end for that reason.
    pub(super) fn charge_allocation(&mut self, call: &SystemCall) -> bool {
        let Some(limit) = self.cluster.supervision.growth.memory else { return false };
        let allocates = call.number == pseudo::HEAP_GREW
            || (self.caller.process.space.is_mapped_by_kernel() && ALLOCATIONS.contains(&call.number));
        if !allocates || self.allocated_bytes() <= Some(limit.saturating_add(TRANSIENT)) {
            return false;
        }
        self.caller.clock().budget -= CALLS_PER_TURN / EXCESSIVE_ALLOCATIONS;
        self.calls_left() < 0
    }

    /// Returns the number of calls that the latest turn has left.
    pub fn calls_left(&mut self) -> i64 {
        self.caller.clock().budget.into()
    }

    fn allocated_bytes(&mut self) -> Option<usize> {
        if self.caller.process.space.is_mapped_by_kernel() {
            return Some(self.caller.process.mappings.allocated_bytes());
        }
        self.caller.process.space.global_heap().map(|heap| heap.allocated)
    }

    fn heap_growth(&mut self) -> &mut BTreeMap<StackId, usize> {
        let process = self.caller.process.id();
        self.diagnosis().program.growth.entry(process).or_default()
    }

    #[cold]
    fn exceed(&mut self, invariant: FailureName, limit: usize, unit: &str, origins: OriginSearch) {
        let child = match (self.caller.process.id(), self.caller.process.threads.records().next()) {
            (id, _) if id == self.program.processes.first_id() => String::new(),
            (_, None) => String::new(),
            (id, Some((thread, _))) => {
                format!(" (process {id} `{}`)", self.caller.process.threads.name(thread).escape_ascii())
            }
        };
        self.violate(invariant, &format!("has more than {limit} {unit}{child}"));
        if self.diagnosis.is_none() {
            return;
        }
        let mut amounts = BTreeMap::<String, usize>::new();
        for (stack, amount) in origins(self) {
            *amounts.entry(self.diagnosis().stacks.location(stack)).or_default() += amount;
        }
        let mut amounts = Vec::from_iter(amounts);
        amounts.shared_sort_by_key(|(_, amount)| std::cmp::Reverse(*amount));
        let line =
            |(location, amount): &(String, usize)| format!("{amount} of the {unit} originate {location}");
        self.diagnosis().causes = amounts.iter().take(ORIGINS).map(line).collect();
    }

    fn descriptor_origins(&mut self) -> Vec<(StackId, usize)> {
        let (open, origins) =
            (Vec::from_iter(self.caller.open_descriptors()), &self.diagnosis().program.opened_at);
        open.iter().filter_map(|(_, id)| Some((*origins.get(id)?, 1))).collect()
    }

    fn thread_origins(&mut self) -> Vec<(StackId, usize)> {
        let threads: Vec<usize> = self.caller.process.threads.records().map(|(thread, _)| thread).collect();
        threads.into_iter().filter_map(|thread| Some((self.activity(thread).spawned_at?, 1))).collect()
    }

    /// Records the stack of a call that created objects, a thread, or memory of an executable.
    pub(super) fn record_origin(&mut self, thread: usize, call: &SystemCall, result: i64) {
        let end = self.objects.next_id();
        for id in self.diagnosis().program.known_objects.replace(end).unwrap_or(end)..end {
            let stack = self.stack_id(thread);
            self.diagnosis().program.opened_at.insert(id, stack);
        }
        if self.caller.process.space.is_mapped_by_kernel() && self.cluster.supervision.growth.memory.is_some()
        {
            self.record_mapped(thread, call);
        }
        if [pseudo::SPAWN, SYS_clone, SYS_clone3].contains(&call.number)
            && result >= 0
            && let Some((child, _)) =
                self.caller.process.threads.records().max_by_key(|(_, record)| record.id)
        {
            self.activity(child).spawned_at = Some(self.stack_id(thread));
        }
    }

    fn record_mapped(&mut self, thread: usize, call: &SystemCall) {
        let (process, bytes) = (self.caller.process.id(), self.caller.process.mappings.allocated_bytes());
        let peak = self.diagnosis().program.peaks.entry(process).or_insert(bytes);
        let growth = bytes.saturating_sub(*peak);
        *peak += growth;
        if growth > 0 && ALLOCATIONS.contains(&call.number) {
            self.record_growth(thread, growth);
        }
    }

    pub(super) fn sample_heap(&mut self) {
        if let (Some(limit), Some(heap)) =
            (self.cluster.supervision.growth.memory, self.caller.process.space.global_heap())
        {
            heap.report_growth_every(limit / HEAP_SAMPLES);
        }
    }

    pub(super) fn record_growth(&mut self, thread: usize, bytes: usize) -> i64 {
        if self.diagnosis.is_some() {
            let stack = self.stack_id(thread);
            *self.heap_growth().entry(stack).or_default() += bytes;
        }
        0
    }
}
