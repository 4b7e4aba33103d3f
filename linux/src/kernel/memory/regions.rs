//! The table of a program's mappings.

use crate::kernel::descriptors::ObjectId;
use crate::kernel::files::InodeId;
use crate::kernel::{CallResult, CallStop};
use crate::platform::executable::sys_process::{RealProcess, go_home};
use crate::platform::sys_mappings::{LOW, MAPPED, MappingArea, SharedPages};
use crate::platform::sys_space::{PAGE, lies_in};
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

/// The file of one call of `mmap`. It stays open until the last part of that mapping is removed.
pub(in crate::kernel) struct MappingSource {
    pub(in crate::kernel) object: ObjectId,
    pub(in crate::kernel) inode: InodeId,
    pub(in crate::kernel) pages: Rc<SharedPages>,
    /// Whether stores reach the file, or would after `mprotect`.
    pub(in crate::kernel) may_write: bool,
}

/// Adjacent pages with the same properties.
#[derive(Clone)]
pub(in crate::kernel) struct MappedRegion {
    pub(in crate::kernel) range: Range<usize>,
    pub(in crate::kernel) protection: i32,
    pub(in crate::kernel) is_shared: bool,
    pub(in crate::kernel) is_locked: bool,
    /// Whether it was mapped as a stack.
    pub(super) is_stack: bool,
    /// Whether all pages were made resident.
    pub(super) is_populated: bool,
    pub(in crate::kernel) source: Option<Rc<MappingSource>>,
    /// The pages of shared memory that is no file.
    pub(super) shared_zeros: Option<Rc<SharedPages>>,
    /// Whether a child gets zeros instead of a copy.
    pub(super) is_wiped_on_fork: bool,
    /// The offset of the first page in the file.
    pub(in crate::kernel) offset: u64,
}

impl MappedRegion {
    pub(super) fn anonymous(range: Range<usize>, protection: i32) -> Self {
        MappedRegion {
            range,
            protection,
            is_shared: false,
            is_locked: false,
            is_stack: false,
            is_populated: false,
            source: None,
            shared_zeros: None,
            is_wiped_on_fork: false,
            offset: 0,
        }
    }

    /// Returns the real file behind it.
    pub(super) fn pages(&self) -> Option<&SharedPages> {
        self.source.as_ref().map(|source| &*source.pages).or(self.shared_zeros.as_deref())
    }

    /// Returns the part that lies within a range.
    fn clipped(&self, to: &Range<usize>) -> Self {
        let range = self.range.start.max(to.start)..self.range.end.min(to.end);
        MappedRegion { offset: self.offset + (range.start - self.range.start) as u64, range, ..self.clone() }
    }

    pub(super) fn bytes_of_file(&self) -> Range<u64> {
        self.offset..self.offset + self.range.len() as u64
    }

    /// Whether no page lies beyond the end of the file.
    pub(super) fn is_backed(&self) -> bool {
        let end_of = |source: &Rc<MappingSource>| source.pages.length().next_multiple_of(PAGE as u64);
        self.source.as_ref().is_none_or(|source| self.bytes_of_file().end <= end_of(source))
    }

    /// Whether Linux would join this region and the next into one.
    pub(super) fn continues_in(&self, next: &Self) -> bool {
        let properties = |region: &Self| {
            (
                region.protection,
                region.is_shared,
                region.is_locked,
                region.source.as_ref().map(|source| source.object),
            )
        };
        properties(self) == properties(next)
            && (self.source.is_none() || self.bytes_of_file().end == next.offset)
    }
}

#[derive(Default)]
pub(crate) struct MappingTable {
    /// It is reserved for the first mapping, because most programs make none.
    pub(crate) area: Option<MappingArea>,
    /// The regions by their end. They do not overlap.
    regions: BTreeMap<usize, MappedRegion>,
    /// Whether `MCL_FUTURE` is in effect.
    pub(super) locks_new: bool,
    /// The real process that has these mappings, unless it is the home of all functions.
    pub(crate) process: Option<RealProcess>,
    /// Whether the process has no other memory, as is the case for an executable.
    pub(super) is_complete: bool,

    /// The memory of its rings.
    pub(crate) of_kernel: Range<usize>,
    /// The memory of an executable up to its break.
    pub(super) heap: Range<usize>,
    /// Where the first stack of an executable has its auxiliary vector.
    pub(super) auxiliary_vector: Range<usize>,
    /// The memory of its dynamic loader.
    pub(in crate::kernel) loader: Range<usize>,
    pub(crate) shortcuts: super::shortcuts::CallShortcuts,
}

impl MappingTable {
    /// Removes all memory of a program from a process, and returns the table for an executable there.
    pub(in crate::kernel) fn of_executable(process: RealProcess) -> CallResult<Self> {
        let area = Some(MappingArea::of_executable(&process)?);
        Ok(MappingTable { area, process: Some(process), is_complete: true, ..Self::default() })
    }

    /// Returns the table of a real fork of this table's process.
    pub(in crate::kernel) fn fork(&self, process: RealProcess) -> CallResult<Self> {
        process.enter();
        let mut area = self.area.as_ref().map(MappingArea::fork);
        if let Some(area) = &mut area {
            let mut wiped = self.regions().filter(|region| region.is_wiped_on_fork);
            wiped.try_for_each(|region| area.discard(&region.range, libc::MADV_DONTNEED))?;
        }
        Ok(MappingTable {
            area,
            regions: self.regions.clone(),
            locks_new: false,

            process: Some(process),
            is_complete: self.is_complete,
            of_kernel: self.of_kernel.clone(),
            heap: self.heap.clone(),
            loader: self.loader.clone(),
            auxiliary_vector: self.auxiliary_vector.clone(),
            shortcuts: self.shortcuts.clone(),
        })
    }

    /// Continues in the real process that has these mappings.
    #[inline(always)]
    pub(crate) fn enter(&self) {
        match &self.process {
            Some(process) => process.enter(),
            None => go_home(),
        }
    }

    pub(crate) fn own_process(&self) -> &RealProcess {
        self.process.as_ref().expect("an executable has a process of its own")
    }

    pub(in crate::kernel) fn region_at(&self, address: usize) -> Option<&MappedRegion> {
        self.regions
            .range(address.checked_add(1)?..)
            .next()
            .map(|(_, region)| region)
            .filter(|region| region.range.start <= address)
    }

    pub(crate) fn is_unmapped(&self, address: usize) -> bool {
        self.region_at(address).is_none()
    }

    /// Returns what identifies a byte of shared memory in all processes.
    pub(in crate::kernel) fn shared_place(&self, address: usize) -> Option<(usize, u64)> {
        let region = self.region_at(address).filter(|region| region.is_shared)?;
        Some((
            std::ptr::from_ref(region.pages()?).addr(),
            region.offset + (address - region.range.start) as u64,
        ))
    }

    pub(crate) fn writable_ranges(&self) -> Vec<Range<usize>> {
        self.regions()
            .filter(|region| region.protection & libc::PROT_WRITE != 0)
            .map(|region| region.range.clone())
            .collect()
    }

    pub(in crate::kernel) fn regions(&self) -> impl Iterator<Item = &MappedRegion> {
        self.regions.values()
    }

    /// Returns the memory that an executable's allocators have requested, with its zeroed statics.
    pub(in crate::kernel) fn allocated_bytes(&self) -> usize {
        let allocated =
            self.regions().filter(|region| region.is_data() && region.source.is_none() && !region.is_stack);
        allocated.map(|region| region.range.len()).sum()
    }

    /// Returns the mapped parts of a range, in order.
    pub(super) fn within(&self, range: &Range<usize>) -> impl Iterator<Item = MappedRegion> {
        let later = self.regions.range(range.start + 1..).map(|(_, region)| region.clipped(range));
        later.take_while(|part| !part.range.is_empty())
    }

    /// Whether all of a range is mapped, in parts that have a property.
    pub(super) fn covers(&self, range: &Range<usize>, is_suitable: impl Fn(&MappedRegion) -> bool) -> bool {
        self.within(range).filter(is_suitable).map(|part| part.range.len()).sum::<usize>() == range.len()
    }

    /// Checks that memory of a call has one of these protections, if it lies among the mappings.
    #[inline]
    pub(crate) fn check_access(&self, address: usize, length: usize, protections: i32) -> CallResult<()> {
        // Rings lie elsewhere, and their operations refer to the kernel's copies of their arguments.
        let is_listed = lies_in(MAPPED, address)
            || (self.is_complete && (address < LOW.end || self.of_kernel.is_empty()));
        match !is_listed || self.allows(address..address.saturating_add(length), protections) {
            true => Ok(()),
            false => Err(CallStop::Errno(libc::EFAULT)),
        }
    }

    fn allows(&self, range: Range<usize>, protections: i32) -> bool {
        let is_allowed = |part: &MappedRegion| part.protection & protections != 0 && part.is_backed();
        match self.region_at(range.start) {
            Some(first) => {
                (range.end <= first.range.end && is_allowed(first)) || self.covers(&range, is_allowed)
            }
            None => range.is_empty(),
        }
    }

    pub(in crate::kernel) fn may_write_to(&self, inode: InodeId) -> bool {
        self.regions()
            .flat_map(|region| &region.source)
            .any(|source| source.inode == inode && source.may_write)
    }

    /// Returns the highest free range of a length, as Linux chooses it.
    pub(super) fn find_free(&self, area: Range<usize>, length: usize) -> Option<Range<usize>> {
        let mut end = area.end;
        for region in self.regions.values().rev().take_while(|region| region.range.end > area.start) {
            if end.saturating_sub(region.range.end) >= length {
                break;
            }
            end = region.range.start.clamp(area.start, end);
        }
        (end - area.start >= length).then(|| end - length..end)
    }

    pub(super) fn insert(&mut self, region: MappedRegion) {
        if !region.range.is_empty() {
            self.regions.insert(region.range.end, region);
        }
    }

    /// Removes the mapped parts of a range, and returns them.
    pub(super) fn remove(&mut self, range: &Range<usize>) -> Vec<MappedRegion> {
        let parts: Vec<_> = self.within(range).collect();
        for part in &parts {
            let (_, whole) =
                self.regions.extract_if(part.range.end.., |_, _| true).next().expect("it has this part");
            self.insert(whole.clipped(&(0..range.start)));
            self.insert(whole.clipped(&(range.end..usize::MAX)));
        }
        parts
    }

    pub(super) fn update(&mut self, range: &Range<usize>, change: impl Fn(&mut MappedRegion)) {
        for mut part in self.remove(range) {
            change(&mut part);
            self.insert(part);
        }
    }
}
