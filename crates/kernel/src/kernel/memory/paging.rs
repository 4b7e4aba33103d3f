//! The calls that discard, sync, lock and inspect the pages of mappings. The machine has no swap, and memory to spare.

use super::{MappedRegion, pages};
use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::base::arguments::{Address, Length, choices, flags};
use crate::kernel::calls::calls;
use crate::kernel::files::FileCall;
use crate::kernel::{CallPhase, CallResult, Caller};
use crate::platform::{MAPPED, PAGE};
use libc::*;
use std::ops::Range;

choices! {
    enum MemoryAdvice {
        modelled: [
            MADV_DONTNEED, MADV_DONTNEED_LOCKED, MADV_FREE, MADV_REMOVE, MADV_POPULATE_READ, MADV_POPULATE_WRITE,
            MADV_WIPEONFORK, MADV_KEEPONFORK,
        ],
        ignored: [
            MADV_NORMAL | MADV_RANDOM | MADV_SEQUENTIAL | MADV_WILLNEED | MADV_COLD | MADV_PAGEOUT | MADV_HUGEPAGE
                | MADV_NOHUGEPAGE | MADV_COLLAPSE | MADV_MERGEABLE | MADV_UNMERGEABLE => "they affect only performance",
            MADV_DONTFORK | MADV_DOFORK => "a correct child does not touch the pages",
            MADV_DONTDUMP | MADV_DODUMP => "there are no core dumps",
        ],
        refused: [MADV_HWPOISON, MADV_SOFT_OFFLINE],
        otherwise: EINVAL,
    }
}

flags! {
    struct MemorySyncFlags { modelled: [MS_SYNC, MS_ASYNC, MS_INVALIDATE], otherwise: EINVAL }
    struct MemoryLockFlags { modelled: [], ignored: [MLOCK_ONFAULT => "it affects only performance"], otherwise: EINVAL }
    struct LockAllFlags {
        modelled: [MCL_CURRENT, MCL_FUTURE],
        ignored: [MCL_ONFAULT => "it affects only performance"],
        otherwise: EINVAL,
    }
}

calls! { |kernel, _|
    /// After `MADV_FREE`, pages keep their contents.
    SYS_madvise(at: Address, length: Length, advice: MemoryAdvice) => kernel.with_files(|call| call.advise_memory(pages(at, length, EINVAL)?, advice));
    /// As on Linux, `MS_ASYNC` makes nothing durable.
    SYS_msync(at: Address, length: Length, flags: MemorySyncFlags) => kernel.with_files(|call| call.sync_memory(pages(at, length, ENOMEM)?, flags));
    /// An anonymous page of zeros counts as resident only if it was locked or populated.
    SYS_mincore(at: Address, length: Length, to: Address) => kernel.caller.report_residence(pages(at, length, ENOMEM)?, to);
    SYS_mlock(at: Address, length: Length) => kernel.caller.lock_memory(at, length, true);
    SYS_mlock2(at: Address, length: Length, _: MemoryLockFlags) => kernel.caller.lock_memory(at, length, true);
    SYS_munlock(at: Address, length: Length) => kernel.caller.lock_memory(at, length, false);
    SYS_mlockall(flags: LockAllFlags) => match flags.has(MCL_CURRENT | MCL_FUTURE) {
        true => kernel.caller.lock_all_memory(flags.has(MCL_CURRENT).then_some(true), flags.has(MCL_FUTURE)),
        false => Err(Errno(EINVAL)),
    };
    SYS_munlockall() => kernel.caller.lock_all_memory(Some(false), false);
    /// `ENOSYS`, as in a kernel without NUMA.
    SYS_mbind() => Err(Errno(ENOSYS));
    /// `ENOSYS`, as in a kernel without NUMA.
    SYS_get_mempolicy() => Err(Errno(ENOSYS));
    /// `ENOSYS`, as in a kernel without NUMA.
    SYS_set_mempolicy() => Err(Errno(ENOSYS));
}

fn check_advice(part: &MappedRegion, advice: MemoryAdvice) -> CallResult<()> {
    use MemoryAdvice as Advice;
    Err(match advice {
        Advice::MADV_DONTNEED
        | Advice::MADV_FREE
        | Advice::MADV_REMOVE
        | Advice::MADV_COLD
        | Advice::MADV_PAGEOUT
            if part.is_locked =>
        {
            Errno(EINVAL)
        }
        Advice::MADV_FREE | Advice::MADV_WIPEONFORK if part.is_shared || part.source.is_some() => {
            Errno(EINVAL)
        }
        Advice::MADV_REMOVE if part.source.as_ref().is_some_and(|source| !source.may_write) => Errno(EACCES),
        Advice::MADV_POPULATE_READ if part.protection & PROT_READ == 0 => Errno(EINVAL),
        Advice::MADV_POPULATE_WRITE if part.protection & PROT_WRITE == 0 => Errno(EINVAL),
        Advice::MADV_POPULATE_READ | Advice::MADV_POPULATE_WRITE if !part.is_backed() => Errno(EFAULT),
        _ => return Ok(()),
    })
}

impl Caller {
    pub(in crate::kernel) fn locked_memory(&self, range: &Range<usize>) -> usize {
        self.process.mappings.within(range).filter(|part| part.is_locked).map(|part| part.range.len()).sum()
    }

    fn discard_pages(&mut self, range: &Range<usize>, advice: i32) -> CallResult<()> {
        if self.process.mappings.within(range).any(|part| part.is_populated) {
            self.process.mappings.update(range, |part| part.is_populated = false);
        }
        match self.area()? {
            area if area.contains(range) || area.is_heap(range) => Ok(area.discard(range, advice)?),
            _ => self.check_mapped(range).and(Err(Refused("discarding the pages of a stack or a static"))),
        }
    }

    /// Implements `mincore`. The real kernel's answer would depend on the machine's huge pages and swap.
    fn report_residence(&mut self, range: Range<usize>, to: usize) -> CallResult {
        self.check_mapped(&range)?;
        for (index, page) in range.step_by(PAGE).enumerate() {
            let part = self.process.mappings.within(&(page..page + PAGE)).next();
            let is_resident = match part {
                Some(part) if part.source.is_some() => part.is_backed(),
                Some(part) if !part.is_locked && !part.is_populated => {
                    part.protection != PROT_NONE
                        && self.bytes(page, PAGE).is_ok_and(|bytes| *bytes != [0; PAGE])
                }
                _ => true,
            };
            self.put(to + index, &[is_resident.into()])?;
        }
        Ok(0)
    }

    pub(super) fn may_lock(&self, bytes: usize) -> bool {
        (self.locked_memory(&MAPPED) + bytes) as u64 <= self.soft_limit(RLIMIT_MEMLOCK)
    }

    fn lock_memory(&mut self, at: usize, length: usize, is_locked: bool) -> CallResult {
        let range = pages(at - at % PAGE, length.saturating_add(at % PAGE), ENOMEM)?;
        if is_locked && !self.may_lock(range.len() - self.locked_memory(&range)) {
            return Err(Errno(if self.soft_limit(RLIMIT_MEMLOCK) == 0 { EPERM } else { ENOMEM }));
        }
        self.check_mapped(&range)?;
        self.process.mappings.update(&range, |part| {
            (part.is_locked, part.is_populated) = (is_locked, part.is_populated || is_locked)
        });
        Ok(0)
    }

    fn lock_all_memory(&mut self, current: Option<bool>, future: bool) -> CallResult {
        if let Some(is_locked) = current {
            self.process.mappings.update(&MAPPED, |part| part.is_locked = is_locked);
        }
        self.process.mappings.locks_new = future;
        Ok(0)
    }
}

impl FileCall<'_> {
    fn advise_memory(&mut self, range: Range<usize>, advice: MemoryAdvice) -> CallResult {
        self.caller.process.mappings.within(&range).try_for_each(|part| check_advice(&part, advice))?;
        match advice {
            _ if range.is_empty() => {}
            MemoryAdvice::MADV_DONTNEED | MemoryAdvice::MADV_DONTNEED_LOCKED => {
                self.caller.discard_pages(&range, MADV_DONTNEED)?
            }
            MemoryAdvice::MADV_WIPEONFORK | MemoryAdvice::MADV_KEEPONFORK => {
                self.caller
                    .process
                    .mappings
                    .update(&range, |part| part.is_wiped_on_fork = advice == MemoryAdvice::MADV_WIPEONFORK);
            }
            MemoryAdvice::MADV_REMOVE => {
                for part in self.caller.process.mappings.within(&range).collect::<Vec<_>>() {
                    if let Some(source) = &part.source {
                        self.punch_hole(source.inode, &part.bytes_of_file())?;
                    }
                }
                self.caller.discard_pages(&range, MADV_REMOVE)?;
            }
            MemoryAdvice::MADV_POPULATE_READ | MemoryAdvice::MADV_POPULATE_WRITE => {
                self.caller.process.mappings.update(&range, |part| part.is_populated = true);
            }
            _ => {}
        }
        // Linux applies the advice to the parts that are mapped, and then reports the others.
        self.caller.check_mapped(&range).map(|()| 0)
    }

    fn sync_memory(&mut self, range: Range<usize>, flags: MemorySyncFlags) -> CallResult {
        if flags.has(MS_SYNC) && flags.has(MS_ASYNC) {
            return Err(Errno(EINVAL));
        }
        for part in self
            .caller
            .process
            .mappings
            .within(&(range.start + self.caller.call.transferred..range.end))
            .collect::<Vec<_>>()
        {
            match part.source.as_ref().filter(|source| source.may_write) {
                _ if flags.has(MS_INVALIDATE) && part.is_locked => return Err(Errno(EBUSY)),
                Some(source) if flags.has(MS_SYNC) => {
                    _ = self.sync_range(source.inode, part.bytes_of_file())?
                }
                Some(source) => self.collect_mapped(source.inode, part.bytes_of_file()),
                None => {}
            }
            self.caller.call.transferred = part.range.end - range.start;
            self.caller.call.phase = CallPhase::New;
        }
        self.caller.check_mapped(&range).map(|()| 0)
    }
}
