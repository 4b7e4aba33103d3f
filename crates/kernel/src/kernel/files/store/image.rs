//! One state of a file, and the changes that lead from one state to the next.

use crate::platform::{FileContents, FilePage};
use seedfast_sim::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

/// The length of a page and of a block.
pub(in crate::kernel) const PAGE: u64 = 4096;
/// The longest write that a disk never tears, and the alignment of direct I/O.
pub(in crate::kernel) const SECTOR: u64 = 512;

pub(in crate::kernel) type PageBytes = [u8; PAGE as usize];
pub(super) const ZEROS: &PageBytes = &[0; PAGE as usize];

/// Returns the numbers of the pages that a range of bytes touches.
pub(in crate::kernel) fn pages_of(bytes: &Range<u64>) -> Range<u64> {
    if bytes.is_empty() { 0..0 } else { bytes.start / PAGE..bytes.end.div_ceil(PAGE) }
}

/// Splits a range of bytes into its pages, each with the range within it.
pub(super) fn split_into_pages(bytes: Range<u64>) -> impl Iterator<Item = (u64, Range<usize>)> {
    pages_of(&bytes).map(move |page| {
        let within = |offset: u64| offset.saturating_sub(page * PAGE).min(PAGE) as usize;
        (page, within(bytes.start)..within(bytes.end))
    })
}

/// The contents of a page at one time.
#[derive(Clone, Default)]
pub(super) enum PageVersion {
    /// Zeros take no memory, because programs fill large files with them.
    #[default]
    Blank,
    /// The page with this number of a file that the node has started with.
    Initial(Arc<FileContents>, u32),
    Written(Rc<FilePage>),
}

impl PartialEq for PageVersion {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.bytes(), other.bytes()) || self.bytes() == other.bytes()
    }
}

impl PageVersion {
    pub(super) fn bytes(&self) -> &PageBytes {
        match self {
            Self::Blank => ZEROS,
            Self::Initial(contents, page) => &contents.as_chunks().0[*page as usize],
            Self::Written(bytes) => bytes,
        }
    }

    pub(super) fn is_blank(&self) -> bool {
        matches!(self, Self::Blank)
    }

    /// Overwrites a part, without affecting the clones of this version.
    pub(super) fn write(&mut self, at: usize, bytes: &[u8]) {
        let part = at..at + bytes.len();
        if self.bytes()[part.clone()] == *bytes {
            return;
        }
        let mut own = match std::mem::take(self) {
            Self::Written(own) => own,
            other => FilePage::copy_of(other.bytes()),
        };
        FilePage::make_mut(&mut own)[part].copy_from_slice(bytes);
        *self = Self::Written(own);
    }
}

/// A set of pages, as disjoint ranges by their start.
#[derive(Clone, Default)]
pub(super) struct PageRanges {
    ends: BTreeMap<u64, u64>,
    count: u64,
}

impl PageRanges {
    pub(super) fn count(&self) -> u64 {
        self.count
    }

    fn overlapping(&self, pages: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        let earlier = self.ends.range(..pages.end).rev().map(|(start, end)| *start..*end);
        earlier.take_while(move |own| own.end > pages.start)
    }

    pub(super) fn ranges(&self) -> impl Iterator<Item = Range<u64>> {
        self.ends.iter().map(|(start, end)| *start..*end)
    }

    /// Counts those of the pages that are not in the set.
    pub(super) fn missing(&self, pages: Range<u64>) -> u64 {
        let shared = |own: Range<u64>| own.end.min(pages.end) - own.start.max(pages.start);
        pages.end - pages.start - self.overlapping(pages.clone()).map(shared).sum::<u64>()
    }

    fn insert(&mut self, pages: Range<u64>) {
        if pages.is_empty() || self.missing(pages.clone()) == 0 {
            return;
        }
        self.remove(pages.clone());
        self.count += pages.end - pages.start;
        let before = self.ends.range(..pages.start).next_back().filter(|(_, end)| **end == pages.start);
        let start = before.map_or(pages.start, |(start, _)| *start);
        self.ends.insert(start, pages.end);
    }

    fn remove(&mut self, pages: Range<u64>) {
        self.count -= pages.end - pages.start - self.missing(pages.clone());
        for own in self.overlapping(pages.clone()).collect::<Vec<_>>() {
            self.ends.remove(&own.start);
            let rests = [(own.start, pages.start), (pages.end, own.end)];
            self.ends.extend(rests.into_iter().filter(|(start, end)| start < end));
        }
    }
}

/// A change of a file. All but `Write` concern its metadata, and are atomic.
#[derive(Clone)]
pub(super) enum FileChange {
    /// A page has a new version.
    Write(u64, PageVersion),
    /// The `Write` before this change has extended the file to this length.
    Grow(u64),
    /// A call has cut the file off at this length.
    Shorten(u64),
    /// A call has extended the file to this length, with a hole.
    Extend(u64),
    /// These pages have space on the disk.
    Allocate(Range<u64>),
    /// These pages are a hole.
    Punch(Range<u64>),
    /// The end of the file has moved from one page to another.
    Shift { from: u64, to: u64 },
}

impl FileChange {
    /// Returns the pages that lose their blocks.
    pub(super) fn discarded(&self) -> Option<Range<u64>> {
        match self {
            Self::Shorten(length) => Some(length.div_ceil(PAGE)..u64::MAX),
            Self::Punch(pages) => Some(pages.clone()),
            Self::Shift { from, to } => Some(*from.min(to)..u64::MAX),
            _ => None,
        }
    }

    /// Whether the call itself puts it into the journal. The others wait for the write-back of their page.
    pub(super) fn is_journalled(&self) -> bool {
        !matches!(self, Self::Write(..) | Self::Grow(_))
    }
}

#[derive(Clone, Default)]
pub(super) struct FileImage {
    pub(super) length: u64,
    /// The pages that were written. The others are zeros.
    pub(super) pages: BTreeMap<u64, PageVersion>,
    /// The pages that take space, written or not.
    pub(super) allocated: PageRanges,
}

impl FileImage {
    /// Returns an image that refers to contents without copying them.
    pub(super) fn initial(contents: &Arc<FileContents>) -> Self {
        let (whole, rest) = contents.as_chunks::<{ PAGE as usize }>();
        let count = whole.len() as u64;
        let pages = (0..count).map(|page| (page, PageVersion::Initial(contents.clone(), page as u32)));
        let mut image =
            FileImage { length: contents.len() as u64, pages: pages.collect(), ..FileImage::default() };
        image.allocated.insert(0..count);
        if !rest.is_empty() {
            image.apply(&FileChange::Write(count, image.written(count, 0, rest)));
        }
        image
    }

    pub(super) fn page(&self, page: u64) -> &PageBytes {
        self.pages.get(&page).map_or(ZEROS, PageVersion::bytes)
    }

    /// Returns the version that a write to a page would produce.
    pub(super) fn written(&self, page: u64, at: usize, bytes: &[u8]) -> PageVersion {
        // A file that is filled with a pattern needs only one page.
        if bytes.len() == PAGE as usize
            && let Some(previous @ PageVersion::Written(own)) = self.pages.get(&page.wrapping_sub(1))
            && own[..] == *bytes
            && bytes != ZEROS
        {
            return previous.clone();
        }
        let mut version = self.pages.get(&page).cloned().unwrap_or_default();
        version.write(at, bytes);
        version
    }

    pub(super) fn apply(&mut self, change: &FileChange) {
        match *change {
            FileChange::Write(page, ref version) => {
                if self.pages.insert(page, version.clone()).is_none() {
                    self.allocated.insert(page..page + 1);
                }
            }
            FileChange::Grow(length) | FileChange::Extend(length) => self.length = length,
            FileChange::Shorten(length) => {
                self.length = length;
                self.allocated.remove(length.div_ceil(PAGE)..u64::MAX);
                self.trim();
            }
            FileChange::Allocate(ref pages) => self.allocated.insert(pages.clone()),
            FileChange::Punch(ref pages) => {
                self.pages.retain(|page, _| !pages.contains(page));
                self.allocated.remove(pages.clone());
            }
            FileChange::Shift { from, to } => {
                let moved = |page: u64| page.saturating_sub(from) + to;
                let pages = self.pages.split_off(&from);
                let allocated: Vec<_> = self.allocated.overlapping(from..u64::MAX).collect();
                self.apply(&FileChange::Punch(from.min(to)..u64::MAX));
                self.pages.extend(pages.into_iter().map(|(page, version)| (moved(page), version)));
                allocated.into_iter().for_each(|own| self.allocated.insert(moved(own.start)..moved(own.end)));
                self.length = self.length + to * PAGE - from * PAGE;
            }
        }
    }

    /// Removes the bytes behind the end, which must not reappear when the file grows.
    pub(super) fn trim(&mut self) {
        self.pages.split_off(&self.length.div_ceil(PAGE));
        let end = (self.length % PAGE) as usize;
        if let Some(last) = self.pages.get_mut(&(self.length / PAGE)) {
            last.write(end, &ZEROS[end..]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::random::Random;

    #[test]
    fn ranges_agree_with_a_bitmap() {
        let (mut random, mut ranges, mut bitmap) = (Random::from_seed(1), PageRanges::default(), 0u64);
        for _ in 0..2_000 {
            let (start, count) = (random.below(50), random.below(12));
            let (pages, bits) = (start..start + count, ((1 << count) - 1) << start);
            assert_eq!(ranges.missing(pages.clone()), u64::from((!bitmap & bits).count_ones()));
            if random.below(2) == 0 {
                ranges.insert(pages);
                bitmap |= bits;
            } else {
                ranges.remove(pages);
                bitmap &= !bits;
            }
            assert_eq!(ranges.count(), u64::from(bitmap.count_ones()));
        }
    }
}
