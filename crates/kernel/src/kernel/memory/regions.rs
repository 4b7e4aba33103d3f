//! The table of a program's mappings.

use super::occupancy::OccupiedRuns;
use crate::kernel::CallResult;
use crate::kernel::base::ObjectId;
use crate::kernel::files::InodeId;
use crate::platform::{AddressSpace, MemoryMap, PAGE, SharedPages};
use seedfast_sim::BTreeMap;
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

#[derive(Clone, Default)]
pub(crate) struct MappingTable {
    /// The files of the regions that the current call has removed.
    unmapped: Vec<Rc<MappingSource>>,
    /// The regions by their end. They do not overlap.
    regions: BTreeMap<usize, MappedRegion>,
    runs: OccupiedRuns,
    /// Whether `MCL_FUTURE` is in effect.
    pub(super) locks_new: bool,
    /// The memory of an executable up to its break.
    pub(in crate::kernel) heap: Range<usize>,
    /// Where the first stack of an executable has its auxiliary vector.
    pub(super) auxiliary_vector: Range<usize>,
    /// The memory of its dynamic loader.
    pub(in crate::kernel) loader: Range<usize>,
}

impl MappingTable {
    /// Returns the table of a child, whose space has a copy of the memory.
    pub(in crate::kernel) fn fork(&self, child: &mut AddressSpace) -> CallResult<Self> {
        for region in self.regions().filter(|region| region.is_wiped_on_fork) {
            child.mapping_area()?.discard(&region.range, libc::MADV_DONTNEED)?;
        }
        Ok(MappingTable { locks_new: false, ..self.clone() })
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

    pub(in crate::kernel) fn regions(&self) -> impl Iterator<Item = &MappedRegion> {
        self.regions.values()
    }

    /// Returns the memory that an executable's allocators have requested, with its zeroed statics.
    pub(in crate::kernel) fn allocated_bytes(&self) -> usize {
        let allocated =
            self.regions().filter(|region| region.is_data() && region.source.is_none() && !region.is_stack);
        allocated.map(|region| region.range.len()).sum()
    }

    /// Returns the size of the code that is mapped from files.
    pub(in crate::kernel) fn code_bytes(&self) -> usize {
        self.regions()
            .filter(|region| self.is_code_of_file(&region.range))
            .map(|region| region.range.len())
            .sum()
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

    pub(in crate::kernel) fn may_write_to(&self, inode: InodeId) -> bool {
        self.regions()
            .flat_map(|region| &region.source)
            .any(|source| source.inode == inode && source.may_write)
    }

    pub(super) fn find_free(&self, area: Range<usize>, length: usize) -> Option<Range<usize>> {
        self.runs.find_free(area, length)
    }

    /// Adds a region at free addresses.
    pub(super) fn map(&mut self, region: MappedRegion) {
        self.runs.insert(&region.range);
        self.insert(region);
    }

    fn insert(&mut self, region: MappedRegion) {
        if !region.range.is_empty() {
            self.regions.insert(region.range.end, region);
        }
    }

    /// Removes the mapped parts of a range, and returns them.
    fn remove(&mut self, range: &Range<usize>) -> Vec<MappedRegion> {
        let parts: Vec<_> = self.within(range).collect();
        for part in &parts {
            let (_, whole) =
                self.regions.extract_if(part.range.end.., |_, _| true).next().expect("it has this part");
            self.insert(whole.clipped(&(0..range.start)));
            self.insert(whole.clipped(&(range.end..usize::MAX)));
        }
        parts
    }

    pub(super) fn unmap(&mut self, range: &Range<usize>) {
        for region in self.remove(range) {
            self.runs.remove(&region.range);
            self.unmapped.extend(region.source);
        }
    }

    /// Returns the files whose last region was removed, in all processes.
    pub(super) fn take_unmapped_files(&mut self) -> Vec<MappingSource> {
        self.unmapped.drain(..).filter_map(Rc::into_inner).collect()
    }

    pub(super) fn update(&mut self, range: &Range<usize>, change: impl Fn(&mut MappedRegion)) {
        for mut part in self.remove(range) {
            change(&mut part);
            self.insert(part);
        }
    }
}

impl MemoryMap for MappingTable {
    fn is_code_of_file(&self, range: &Range<usize>) -> bool {
        self.region_at(range.start).is_some_and(|region| {
            let is_code = region.protection == libc::PROT_READ | libc::PROT_EXEC;
            is_code && range.end <= region.range.end && !region.is_shared && region.source.is_some()
        })
    }
}
