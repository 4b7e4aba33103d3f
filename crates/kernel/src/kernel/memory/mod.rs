//! The calls that create, move, protect and remove mappings. Sources: `mmap(2)`, `mremap(2)`, `mprotect(2)`.
//!
//! The table has all memory of an executable but its rings. A function's heap, stacks and statics lie elsewhere too,
//! and stay mapped.

mod core_file;
mod limits;
pub(super) mod loader;
mod occupancy;
pub(super) mod paging;
mod regions;
mod saved;
pub(super) mod segments;

pub(super) use regions::MappingSource;
pub(crate) use regions::MappingTable;
pub(super) use saved::SavedMappings;

use super::CallStop::{Errno, Refused};
use super::base::arguments::{Address, Fd, Length, Offset, flags};
use super::calls::calls;
use super::descriptors::ObjectKind;
use super::files::{FileCall, NodeFiles};
use super::{CallResult, Caller, Kernel};
use crate::platform::{MappingArea, PAGE, SharedPages, USER_END};
use libc::*;
use regions::MappedRegion;
use std::ops::Range;
use std::rc::Rc;

/// The bits that select the size of huge pages.
const MAP_HUGE_SIZES: i32 = MAP_HUGE_MASK << MAP_HUGE_SHIFT;
/// The bits without a meaning. They are kept, because `MAP_SHARED_VALIDATE` rejects them.
const UNASSIGNED: i32 = 0x03e0_0680;
const PROT_SEM: i32 = 8;

flags! {
    struct PageProtection { modelled: [PROT_READ, PROT_WRITE, PROT_EXEC], otherwise: IGNORED }
    struct ProtectionChange {
        modelled: [PROT_READ, PROT_WRITE, PROT_EXEC],
        ignored: [PROT_SEM => "Linux ignores it too"],
        refused: [PROT_GROWSDOWN],
        otherwise: EINVAL,
    }
    struct MapFlags {
        modelled: [
            MAP_SHARED, MAP_PRIVATE, MAP_ANONYMOUS, MAP_FIXED, MAP_FIXED_NOREPLACE, MAP_LOCKED, MAP_NORESERVE,
            MAP_POPULATE, MAP_NONBLOCK, MAP_HUGETLB, MAP_HUGE_SIZES, MAP_SYNC, MAP_DROPPABLE, MAP_STACK, MAP_32BIT,
        ],
        ignored: [MAP_DENYWRITE | MAP_EXECUTABLE | UNASSIGNED => "they have no visible effect on Linux either"],
        refused: [MAP_GROWSDOWN],
    }
    struct RemapFlags { modelled: [MREMAP_MAYMOVE, MREMAP_FIXED], refused: [MREMAP_DONTUNMAP], otherwise: EINVAL }
}

calls! { |kernel, _|
    /// The machine has no huge pages and no persistent memory. In a function, `MAP_FIXED` needs an address that `mmap` has
    /// returned, and `MAP_32BIT` is refused.
    SYS_mmap(at: Address, length: Length, protection: PageProtection, flags: MapFlags, fd: Fd, offset: Offset) =>
        match kernel.with_memory(|call| call.map(at, length, protection, flags, (fd, offset)))? {
            Some(start) => Ok(start),
            None => kernel.objects.ring_memory(kernel.caller.object_id(fd)?, offset as usize)?.ok_or(Errno(EINVAL)),
        };
    SYS_munmap(at: Address, length: Length) => kernel.with_memory(|call| call.caller.unmap(at, length));
    /// The protection of stacks and statics cannot change.
    SYS_mprotect(at: Address, length: Length, change: ProtectionChange) =>
        kernel.caller.protect(&mut kernel.files, pages(at, length, ENOMEM)?, PageProtection(change.0 & !PROT_SEM as u32));
    SYS_mremap(at: Address, length: Length, new_length: Length, flags: RemapFlags, to: Address) =>
        kernel.with_memory(|call| call.caller.remap(pages(at, length, EINVAL)?, pages(0, new_length, EINVAL)?.end, flags, to));
}

/// The addresses that Linux gives to programs.
const USER_ADDRESSES: Range<usize> = 1 << 16..USER_END;
/// The addresses that it chooses under `MAP_32BIT`.
const SHORT_ADDRESSES: Range<usize> = 1 << 30..1 << 31;
/// The length from which writable memory needs `MAP_NORESERVE`, as under the heuristic against overcommitment.
const MOST_COMMITTED: usize = 128 << 30;

/// Returns the pages of a range that begins at the start of one, or `error` if they cannot exist.
fn pages(at: usize, length: usize, error: i32) -> CallResult<Range<usize>> {
    if !at.is_multiple_of(PAGE) {
        return Err(Errno(EINVAL));
    }
    let end = at.checked_add(length).filter(|end| *end <= USER_ADDRESSES.end).ok_or(Errno(error))?;
    Ok(at..end.next_multiple_of(PAGE))
}

/// Creates memory that processes can share without a file.
fn shared_zeros(length: usize) -> Rc<SharedPages> {
    let pages = SharedPages::new();
    pages.set_length(length as u64);
    Rc::new(pages)
}

impl Caller {
    fn area(&mut self) -> CallResult<&mut MappingArea> {
        Ok(self.process.space.mapping_area()?)
    }

    fn check_mapped(&self, range: &Range<usize>) -> CallResult<()> {
        let process = &self.process;
        let is_mapped = process.mappings.covers(range, |_| true) || process.space.has_unlisted(range);
        if is_mapped { Ok(()) } else { Err(Errno(ENOMEM)) }
    }

    fn is_free(&mut self, range: &Range<usize>) -> CallResult<bool> {
        Ok(self.area()?.contains(range) && self.process.mappings.within(range).next().is_none())
    }

    /// Chooses the addresses of a new mapping.
    fn place(&mut self, at: usize, length: usize, flags: MapFlags) -> CallResult<Range<usize>> {
        if !flags.has(MAP_FIXED | MAP_FIXED_NOREPLACE) {
            let area = match flags.has(MAP_32BIT) {
                true if self.process.space.is_mapped_by_kernel() => SHORT_ADDRESSES,
                true => return Err(Refused("`MAP_32BIT`")),
                false => self.area()?.range(),
            };
            return match pages(at - at % PAGE, length, ENOMEM) {
                Ok(hinted) if hinted.end <= area.end && self.is_free(&hinted)? => Ok(hinted),
                _ => {
                    self.process.mappings.find_free(area, pages(0, length, ENOMEM)?.end).ok_or(Errno(ENOMEM))
                }
            };
        }
        match pages(at, length, ENOMEM)? {
            _ if at < USER_ADDRESSES.start => Err(Errno(EPERM)),
            range if flags.has(MAP_FIXED_NOREPLACE) && !self.is_free(&range)? => Err(Errno(EEXIST)),
            range if self.area()?.contains(&range) => Ok(range),
            _ => Err(Refused("a fixed mapping outside the addresses that `mmap` returns")),
        }
    }

    /// Checks that the program's limits allow further mapped bytes, in place of those in `replaced`.
    fn check_growth(
        &mut self,
        bytes: usize,
        replaced: &Range<usize>,
        is_data: bool,
        is_locked: bool,
    ) -> CallResult<()> {
        self.check_memory_limit(RLIMIT_AS, bytes, replaced)?;
        if is_data {
            self.check_memory_limit(RLIMIT_DATA, bytes, replaced)?;
        }
        if is_locked && !self.may_lock(bytes) { Err(Errno(EAGAIN)) } else { Ok(()) }
    }

    /// Maps a region in place of what was there, and returns its address.
    fn map_region(&mut self, region: MappedRegion) -> CallResult {
        let file = region.pages().map(|pages| (pages, region.offset));
        self.area()?.map(&region.range, region.protection, region.is_shared, file)?;
        if let Some(code) = self.code_of(&region) {
            self.process.space.executable().patch_code(
                &region.range,
                region.protection,
                &code,
                region.offset as usize,
            )?;
        }
        Ok(self.replace_regions(region))
    }

    /// Returns the file of a region that holds code of an executable.
    fn code_of(&self, region: &MappedRegion) -> Option<Rc<SharedPages>> {
        let is_code = self.process.space.is_mapped_by_kernel()
            && region.protection & PROT_EXEC != 0
            && !region.is_shared;
        region.source.as_ref().filter(|_| is_code).map(|source| source.pages.clone())
    }

    /// Enters a region in place of what was there, and returns its address.
    fn replace_regions(&mut self, region: MappedRegion) -> i64 {
        let start = region.range.start;
        self.process.mappings.unmap(&region.range);
        self.process.mappings.map(region);
        self.limit_heap();
        start as i64
    }

    fn unmap(&mut self, at: usize, length: usize) -> CallResult {
        let (range, area) = (pages(at, length, EINVAL)?, self.area()?);
        if range.is_empty() {
            return Err(Errno(EINVAL));
        }
        if area.is_heap(&range) {
            return Err(Refused("the removal of memory that `malloc` has returned"));
        }
        area.parts_of(&range).iter().try_for_each(|part| area.unmap(part))?;
        self.process.mappings.unmap(&range);
        self.limit_heap();
        Ok(0)
    }

    fn protect(
        &mut self,
        files: &mut NodeFiles,
        range: Range<usize>,
        protection: PageProtection,
    ) -> CallResult {
        self.check_mapped(&range)?;
        let parts = self.process.mappings.within(&range).filter(|part| !part.is_shared && !part.is_data());
        let new_data: usize = parts.map(|part| part.range.len()).sum();
        if protection.has(PROT_WRITE) && new_data > 0 {
            self.check_memory_limit(RLIMIT_DATA, new_data, &(0..0))?;
        }
        let shared =
            self.process.mappings.within(&range).filter(|part| part.is_shared && protection.has(PROT_WRITE));
        for source in shared.filter_map(|part| part.source).collect::<Vec<_>>() {
            files.expect_stores(&source)?;
        }
        match self.area()? {
            area if area.contains(&range) || area.is_heap(&range) => {
                area.protect(&range, protection.bits())?
            }
            _ if range.is_empty() || protection.bits() == PROT_READ | PROT_WRITE => {}
            _ => return Err(Refused("another protection of a stack or a static")),
        }
        self.process.mappings.update(&range, |part| part.protection = protection.bits());
        self.limit_heap();
        Ok(0)
    }

    fn remap(&mut self, old: Range<usize>, length: usize, flags: RemapFlags, to: usize) -> CallResult {
        let (is_fixed, may_move) = (flags.has(MREMAP_FIXED), flags.has(MREMAP_MAYMOVE));
        if length == 0 || (is_fixed && (!may_move || (to < old.end && old.start < to + length))) {
            return Err(Errno(EINVAL));
        }
        let first =
            self.process.mappings.within(&(old.start..old.start + PAGE)).next().ok_or(Errno(EFAULT))?;
        // An old length of 0 asks for a second mapping of the same pages.
        if old.is_empty() && !first.is_shared {
            return Err(Errno(EINVAL));
        }
        let in_place = old.start..old.start + length;
        if length < old.len() {
            self.unmap(in_place.end, old.end - in_place.end)?;
        }
        if length <= old.len() && !is_fixed {
            return Ok(old.start as i64);
        }
        let (kept, table) = (old.start..old.end.min(in_place.end), &self.process.mappings);
        if !table.covers(&kept, |_| true) || !table.within(&kept).is_sorted_by(MappedRegion::continues_in) {
            return Err(Errno(EFAULT));
        }
        self.check_growth(length - kept.len(), &(0..0), first.is_data(), first.is_locked)?;
        let range = match is_fixed {
            true => self.place(to, length, MapFlags(MAP_FIXED as u32))?,
            false if self.is_free(&(kept.end..in_place.end))? => in_place,
            false if may_move => self.place(0, length, MapFlags::default())?,
            false => return Err(Errno(ENOMEM)),
        };
        self.area()?.remap(&kept, &range)?;
        self.process.mappings.unmap(&kept);
        Ok(self.replace_regions(MappedRegion { range, ..first }))
    }
}

impl FileCall<'_> {
    /// Implements `mmap`, except for a ring, whose memory is mapped already.
    fn map(
        &mut self,
        at: usize,
        length: usize,
        protection: PageProtection,
        flags: MapFlags,
        (fd, offset): (i32, i64),
    ) -> CallResult<Option<i64>> {
        let object = (!flags.has(MAP_ANONYMOUS)).then(|| self.caller.object_id(fd)).transpose()?;
        let is_shared = match (flags.bits() & MAP_TYPE, object) {
            _ if length == 0 || offset % PAGE as i64 != 0 => return Err(Errno(EINVAL)),
            _ if flags.has(MAP_HUGETLB) => return Err(Errno(if object.is_some() { EINVAL } else { ENOMEM })),
            (_, Some(_)) if flags.has(MAP_SYNC) => return Err(Errno(EOPNOTSUPP)),
            (MAP_SHARED_VALIDATE, Some(_)) if flags.has(UNASSIGNED) => return Err(Errno(EOPNOTSUPP)),
            (MAP_PRIVATE, _) | (MAP_DROPPABLE, None) => false,
            (MAP_SHARED, _) | (MAP_SHARED_VALIDATE, Some(_)) => true,
            _ => return Err(Errno(EINVAL)),
        };
        // Its length depends on the machine, so it lies where it moves no other mapping.
        let is_loader_cache = at == 0 && object.is_some_and(|id| self.files.is_loader_cache(id));
        let at = if is_loader_cache { self.caller.area()?.range().start } else { at };
        let (range, writes) = (self.caller.place(at, length, flags)?, protection.has(PROT_WRITE));
        let is_locked = flags.has(MAP_LOCKED) || self.caller.process.mappings.locks_new;
        self.caller.check_growth(range.len(), &range, writes && !is_shared, is_locked)?;
        if writes && length > MOST_COMMITTED && !(flags.has(MAP_NORESERVE) || (is_shared && object.is_some()))
        {
            return Err(Errno(ENOMEM));
        }
        let mut source = None;
        if let Some(id) = object {
            let open = self.objects.get(id)?;
            match open.kind {
                _ if !open.is_readable() || (is_shared && writes && !open.is_writable()) => {
                    return Err(Errno(EACCES));
                }
                ObjectKind::Ring(_) => return Ok(None),
                ObjectKind::Zero { is_full: false } => {}
                _ if offset < 0 || offset.checked_add(range.len() as i64).is_none() => {
                    return Err(Errno(EOVERFLOW));
                }
                _ => source = Some(Rc::new(self.open_mapping(id, is_shared, writes)?)),
            }
        }
        let (protection, offset) = (protection.bits(), if source.is_some() { offset as u64 } else { 0 });
        let is_populated = flags.has(MAP_POPULATE) && !flags.has(MAP_NONBLOCK);
        let shared_zeros = (is_shared && source.is_none()).then(|| shared_zeros(range.len()));
        let region = MappedRegion {
            is_shared,
            is_locked,
            is_stack: flags.has(MAP_STACK),
            is_populated,
            source,
            shared_zeros,
            offset,
            ..MappedRegion::anonymous(range, protection)
        };
        if let Some(code) = self.caller.code_of(&region) {
            self.note_executed(&code);
        }
        self.caller.map_region(region).map(Some)
    }
}

impl Kernel {
    /// Runs an operation that may remove mappings, and closes the files that are no longer mapped.
    pub(super) fn with_memory<T>(&mut self, operation: impl FnOnce(&mut FileCall<'_>) -> T) -> T {
        let result = self.with_files(operation);
        for source in self.caller.process.mappings.take_unmapped_files() {
            self.with_files(|call| call.close_mapping(&source));
            self.release(source.object);
        }
        result
    }

    /// Closes the mapped files of a process whose memory is about to be discarded.
    pub(super) fn remove_all_regions(&mut self) {
        self.with_memory(|call| call.caller.process.mappings.unmap(&USER_ADDRESSES));
    }
}
