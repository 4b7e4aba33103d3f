//! `RLIMIT_AS` and `RLIMIT_DATA`, which the heap and the mappings share. Source: `getrlimit(2)`.
//!
//! Stacks and code are not counted, so a request fails only if it would on Linux.

use super::regions::MappedRegion;
use crate::kernel::CallStop::Errno;
use crate::kernel::{CallResult, Caller};
use libc::{ENOMEM, PROT_WRITE, RLIM_INFINITY, RLIMIT_AS, RLIMIT_DATA};
use std::ops::Range;

impl MappedRegion {
    pub(super) fn is_data(&self) -> bool {
        !self.is_shared && self.protection & PROT_WRITE != 0
    }
}

impl Caller {
    /// Returns what the mappings outside `replaced` leave of a limit, in bytes.
    fn left_by_mappings(&self, resource: u32, replaced: &Range<usize>) -> usize {
        let (limit, table) = (self.soft_limit(resource), &self.process.mappings);
        if limit == RLIM_INFINITY {
            return usize::MAX;
        }
        let charge =
            |part: &MappedRegion| if resource == RLIMIT_AS || part.is_data() { part.range.len() } else { 0 };
        let freed: usize = table.within(replaced).map(|part| charge(&part)).sum();
        (limit as usize).saturating_sub(table.regions().map(charge).sum::<usize>() - freed)
    }

    /// Fails unless a limit allows `bytes` in place of the mappings in `replaced`.
    pub(super) fn check_memory_limit(
        &mut self,
        resource: u32,
        bytes: usize,
        replaced: &Range<usize>,
    ) -> CallResult<()> {
        let heap = self.process.space.global_heap().map_or(0, |heap| heap.least_requested());
        if heap + bytes > self.left_by_mappings(resource, replaced) { Err(Errno(ENOMEM)) } else { Ok(()) }
    }

    /// Lets `malloc` follow a change of the limits or the mappings.
    pub(in crate::kernel) fn limit_heap(&mut self) {
        let limit =
            self.left_by_mappings(RLIMIT_AS, &(0..0)).min(self.left_by_mappings(RLIMIT_DATA, &(0..0)));
        if let Some(heap) = self.process.space.global_heap() {
            heap.limit = limit;
        }
    }
}
