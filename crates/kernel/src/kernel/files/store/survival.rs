//! What a power loss leaves of the contents of files.
//!
//! What may happen: a file has the metadata that it had at any one time since its last sync. Independently, each page, or
//! each sector, has any version that it had since then in the block that this metadata names.
//!
//! What can never happen: a length that the file never had, where a write extends it page by page; data from after a
//! truncation that was lost; a torn sector; the loss of anything that was synced.

use super::file::RegularFile;
use super::image::{FileChange, FileImage, PageVersion};
use super::{FileStore, PAGE, SECTOR};
use crate::kernel::file_system::CrashRules;
use crate::kernel::files::InodeId;
use crate::kernel::files::names::{ChangeStamp, Namespace};
use seedfast_boundary::random::{Random, mix};
use seedfast_sim::BTreeMap;
use seedfast_sim::sorting::SharedSort;
use std::ops::Range;

const SECTORS: usize = (PAGE / SECTOR) as usize;

/// One loss of power.
pub(in crate::kernel) struct PowerCut {
    pub(in crate::kernel) rules: CrashRules,
    /// The source of its draws. They are keyed, so that other rules change only what they forbid.
    pub(in crate::kernel) key: u64,
    /// The time up to which the journal has reached the disk.
    pub(in crate::kernel) journal: ChangeStamp,
    /// Whether pages reach the disk without a call that asks for it.
    pub(in crate::kernel) has_write_back: bool,
    /// Whether as little survives as the rules allow, whatever is drawn.
    pub(in crate::kernel) loses_everything: bool,
}

impl PowerCut {
    pub(in crate::kernel) fn draws(&self, subject: u64) -> Random {
        Random::from_seed(self.key ^ mix(subject))
    }

    /// Draws the time of the first of these changes that is lost. Often all are, or none.
    pub(in crate::kernel) fn first_lost(stamps: &[ChangeStamp], random: &mut Random) -> ChangeStamp {
        let any = random.below(stamps.len() as u64 + 1) as usize;
        let kept = [0, any, stamps.len()][random.below(3) as usize];
        stamps.get(kept).copied().unwrap_or(ChangeStamp::MAX)
    }
}

/// What a power loss took from one file.
pub(in crate::kernel) struct FileLoss {
    pub(in crate::kernel) inode: InodeId,
    pub(in crate::kernel) length_before: u64,
    pub(in crate::kernel) length: u64,
    /// The pages within both lengths that have changed.
    pub(in crate::kernel) pages: Vec<u64>,
    /// Whether it shows what its new blocks held before.
    pub(in crate::kernel) has_stale_data: bool,
    /// Whether a sync of it was in progress.
    pub(in crate::kernel) was_writing_back: bool,
    pub(in crate::kernel) has_failed_sync: bool,
    /// Whether ext4 would have kept more.
    pub(in crate::kernel) exceeds_ext4: bool,
}

/// How the dirty pages of a file were written back.
#[derive(Clone, Copy)]
enum WriteBackOrder {
    /// Exactly the writes before this time have reached the disk.
    Before(ChangeStamp),
    /// Each page is independent of the others, and behind with this probability in percent.
    Pages(u64),
    /// The same, for each sector.
    Sectors(u64),
}

/// The changes of one file that survive.
#[derive(Clone, PartialEq, Eq)]
struct SurvivingChanges {
    /// The time of the first change of metadata that is lost.
    metadata: ChangeStamp,
    /// For each sector of each dirty page, the time of the first write that is lost.
    sectors: BTreeMap<u64, [ChangeStamp; SECTORS]>,
    shows_stale_data: bool,
}

impl FileImage {
    /// Applies those sectors of a write that have reached the disk.
    pub(super) fn apply_sectors(
        &mut self,
        page: u64,
        new: &PageVersion,
        has_landed: impl FnMut(usize) -> bool,
    ) {
        let landed: [bool; SECTORS] = std::array::from_fn(has_landed);
        if landed.contains(&true) {
            let mut version = new.clone();
            for at in (0..SECTORS).filter(|sector| !landed[*sector]).map(|sector| sector * SECTOR as usize) {
                version.write(at, &self.page(page)[at..at + SECTOR as usize]);
            }
            self.apply(&FileChange::Write(page, version));
        }
    }

    /// Returns the pages within both images that differ.
    fn differences(&self, other: &FileImage) -> Vec<u64> {
        let (length, own) = (self.length.min(other.length), self.pages.keys());
        let differs = |page: &u64| {
            let shared = length.saturating_sub(page * PAGE).min(PAGE) as usize;
            self.pages.get(page) != other.pages.get(page)
                && self.page(*page)[..shared] != other.page(*page)[..shared]
        };
        let all = own.chain(other.pages.keys().filter(|page| !self.pages.contains_key(page)));
        let mut pages: Vec<u64> = all.copied().filter(differs).collect();
        pages.shared_sort();
        pages
    }
}

impl RegularFile {
    pub(super) fn stamps(
        &self,
        is_wanted: fn(&FileChange) -> bool,
    ) -> impl DoubleEndedIterator<Item = ChangeStamp> {
        self.unsynced.iter().filter(move |(_, change)| is_wanted(change)).map(|(stamp, _)| *stamp)
    }

    /// Draws from everything that POSIX allows.
    fn draw_survivors(&self, has_write_back: bool, random: &mut Random) -> SurvivingChanges {
        let metadata = PowerCut::first_lost(&Vec::from_iter(self.stamps(|_| true)), random);
        let percent = [10, 50, 50, 90][random.below(4) as usize];
        let order = match random.below(8) {
            _ if !has_write_back && !self.is_writing_back => WriteBackOrder::Before(0),
            0 => WriteBackOrder::Before(0),
            1 | 2 => WriteBackOrder::Before(metadata),
            3..=5 => WriteBackOrder::Pages(percent),
            _ => WriteBackOrder::Sectors(percent),
        };
        let mut writes: BTreeMap<u64, Vec<ChangeStamp>> = BTreeMap::new();
        for (stamp, change) in &self.unsynced {
            if let FileChange::Write(page, _) = change {
                writes.entry(*page).or_default().push(*stamp);
            }
        }
        let shows_stale_data = random.below(4) == 0;
        let mut first_lost = |stamps: &[ChangeStamp], percent| match random.below(100) < percent {
            true => stamps[(random.below(2) * random.below(stamps.len() as u64)) as usize],
            false => ChangeStamp::MAX,
        };
        let sectors = writes.into_iter().map(|(page, stamps)| match order {
            WriteBackOrder::Before(stamp) => (page, [stamp; SECTORS]),
            WriteBackOrder::Pages(percent) => (page, [first_lost(&stamps, percent); SECTORS]),
            WriteBackOrder::Sectors(percent) => (page, std::array::from_fn(|_| first_lost(&stamps, percent))),
        });
        SurvivingChanges { metadata, sectors: sectors.collect(), shows_stale_data }
    }

    /// Restricts a draw to what a file system can leave. `renamed` is when the file replaced another one, if that survives.
    fn restrict(
        &self,
        mut kept: SurvivingChanges,
        rules: CrashRules,
        journal: ChangeStamp,
        renamed: Option<ChangeStamp>,
    ) -> SurvivingChanges {
        if rules.orders_lengths {
            let journalled = || self.stamps(FileChange::is_journalled);
            let least = journalled().rfind(|stamp| *stamp < journal).map_or(0, |stamp| stamp + 1);
            kept.metadata = kept.metadata.clamp(least, journal);
        }
        // Its new blocks read as zeros until a later commit marks them as written, so only the length is certain.
        let flushed = renamed.filter(|_| rules.flushes_before_rename).unwrap_or(0);
        kept.metadata = kept.metadata.max(flushed);
        if rules.copies_on_write {
            // New blocks become part of the file with the commit of the metadata.
            kept.sectors.values_mut().for_each(|sectors| *sectors = [sectors[0].min(journal); SECTORS]);
        }
        let survivors = self.unsynced.iter().rev().filter(|(stamp, _)| *stamp < kept.metadata);
        if rules.grows_after_write_back
            && let Some((grown, FileChange::Grow(length))) =
                survivors.into_iter().find(|(_, change)| !matches!(change, FileChange::Write(..)))
            && let Some(last) = kept.sectors.get_mut(&((length - 1) / PAGE))
        {
            *last = last.map(|stamp| stamp.max(*grown));
        }
        kept.shows_stale_data &= rules.exposes_stale_data;
        kept
    }

    /// Returns the image that some of the changes produce, and whether it has stale data.
    fn replay(&self, kept: &SurvivingChanges, mut random: Random) -> (FileImage, bool) {
        let (mut image, mut has_stale_data) = (self.durable.clone(), false);
        // Later writes to these pages went to blocks that the surviving metadata does not name.
        let mut detached: Vec<Range<u64>> = Vec::new();
        for (stamp, change) in &self.unsynced {
            match *change {
                FileChange::Write(page, _) if detached.iter().any(|pages| pages.contains(&page)) => {}
                FileChange::Write(page, ref version) => {
                    let first_lost = kept.sectors[&page];
                    image.apply_sectors(page, version, |sector| *stamp < first_lost[sector]);
                }
                _ if *stamp >= kept.metadata => detached.extend(change.discarded()),
                FileChange::Grow(length) if kept.shows_stale_data && length.is_multiple_of(PAGE) => {
                    let page = (length - 1) / PAGE;
                    if page * PAGE >= image.length && image.allocated.missing(page..page + 1) > 0 {
                        let stale = Vec::from_iter((0..PAGE / 8).flat_map(|_| random.next().to_le_bytes()));
                        image.apply(&FileChange::Write(page, image.written(page, 0, &stale)));
                        has_stale_data = true;
                    }
                    image.apply(change);
                }
                _ => image.apply(change),
            }
        }
        image.trim();
        (image, has_stale_data)
    }

    /// Replaces the durable image with what survives, and returns the difference from what programs saw.
    fn lose_power(&mut self, inode: InodeId, cut: &PowerCut, names: &Namespace) -> Option<FileLoss> {
        if self.unsynced.is_empty() && self.errors.count == 0 {
            return None;
        }
        let (mut random, renamed) = (cut.draws(inode as u64), names.replaced_at(inode));
        let mut drawn = self.draw_survivors(cut.has_write_back, &mut random);
        if cut.loses_everything {
            drawn.metadata = 0;
            drawn.sectors.values_mut().for_each(|sectors| sectors.fill(0));
        }
        let kept = self.restrict(drawn, cut.rules, cut.journal, renamed);
        let on_ext4 =
            self.restrict(kept.clone(), CrashRules::EXT4, cut.journal.max(names.ext4_journal), renamed);
        let (image, has_stale_data) = self.replay(&kept, random.clone());
        let exceeds_ext4 = on_ext4 != kept && {
            let (other, _) = self.replay(&on_ext4, random);
            other.length != image.length || !other.differences(&image).is_empty()
        };
        let loss = FileLoss {
            inode,
            length_before: self.visible.length,
            length: image.length,
            pages: image.differences(&self.visible),
            has_stale_data,
            was_writing_back: self.is_writing_back,
            has_failed_sync: self.errors.count > 0,
            exceeds_ext4,
        };
        self.durable = image;
        (loss.length != loss.length_before || !loss.pages.is_empty()).then_some(loss)
    }
}

impl FileStore {
    /// Returns the times of the changes that are ordered with those of names, in no order.
    pub(in crate::kernel) fn journalled_stamps(&self) -> impl Iterator<Item = ChangeStamp> {
        self.files.of_node(self.node).flat_map(|(_, file)| file.stamps(FileChange::is_journalled))
    }

    /// Draws what is left of the files that still have a name, and empties the cache.
    pub(in crate::kernel) fn lose_power(&mut self, cut: &PowerCut, names: &Namespace) -> Vec<FileLoss> {
        let mut losses = Vec::new();
        self.removed.clear();
        let mut survives = |&inode: &InodeId, file: &mut RegularFile| {
            if !file.has_disk() || file.writer.is_some_and(|writer| writer != self.node) {
                return true;
            }
            let has_name = names.links(inode) > 0;
            let used = self.space.of(file.volume);
            used.inodes = used.inodes + u64::from(has_name) - u64::from(!file.is_removed);
            if has_name {
                if file.is_removed {
                    self.space.account(file, |file| {
                        file.visible = file.durable.clone();
                        file.unsynced.iter().for_each(|(_, change)| file.visible.apply(change));
                    });
                }
                losses.extend(file.lose_power(inode, cut, names));
            }
            let durable = if has_name { std::mem::take(&mut file.durable) } else { FileImage::default() };
            self.space.release(file, |page| !durable.pages.contains_key(page));
            self.space.account(file, |file| {
                let blocks = std::mem::take(&mut file.blocks);
                *file = RegularFile {
                    volume: file.volume,
                    writer: file.writer,
                    visible: durable.clone(),
                    durable,
                    blocks,
                    writes_through: file.writes_through,
                    ..RegularFile::default()
                };
            });
            file.evict(0..u64::MAX);
            has_name
        };
        self.files.own.retain(&mut survives);
        self.files.shared.retain(&mut survives);
        losses
    }
}
