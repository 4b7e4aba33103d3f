//! Faults on named files, and the changes of files for which strikes wait.

use super::inodes::{InodeKind, Mount};
use super::store::PAGE;
use super::{FileCall, InodeId, NodeFiles};
use crate::kernel::strikes::names_file;
use seedfast_boundary::ObservationKind;
use seedfast_boundary::random::Random;
use seedfast_sim::strike::FileFault;
use seedfast_sim::{KernelNotice, NOTICE};

impl NodeFiles {
    /// Sets whether the turn ends after the current call, because a strike may be waiting for what it did.
    #[inline]
    pub(in crate::kernel) fn yield_to_strike(&mut self, yields: bool) {
        self.program.yields_to_strike = yields;
    }

    /// Returns the pages that hold more than zeros. Logs are often preallocated, and damage to that part is harmless.
    fn used_pages(&self, inode: InodeId) -> impl Iterator<Item = u64> {
        self.store
            .written_pages(inode, 0)
            .filter(move |page| self.store.page(inode, *page).iter().any(|byte| *byte != 0))
    }
}

impl FileCall<'_> {
    fn notice(&mut self, notice: KernelNotice<'_>) {
        self.crashes.out.observe(ObservationKind::LOG, |to| to.extend(format!("{NOTICE}{notice}").bytes()));
    }

    /// Reports the change of a file, if a strike waits for it.
    #[inline]
    pub(super) fn report_change(&mut self, path: impl FnOnce(&NodeFiles) -> Option<String>) {
        let awaited = self.progress.strikes.awaited_files.borrow();
        if !awaited.is_empty()
            && let Some(path) = path(self.files)
            && awaited.iter().any(|pattern| names_file(pattern, &path))
        {
            self.notice(KernelNotice::ChangedFile(&path));
            self.files.yield_to_strike(true);
        }
    }

    fn report_strike(&mut self, rule: String, what: KernelNotice<'_>) {
        self.progress.strikes.uncounted.borrow_mut().push(rule);
        self.notice(what);
    }

    /// Uses up the strike that fails the next sync of a file, if there is one.
    pub(super) fn take_failing_sync(&mut self, inode: InodeId) -> Option<()> {
        let mut failing = self.progress.strikes.failing_syncs.borrow_mut();
        if failing.is_empty() || self.progress.recovery.is_healed.get() {
            return None;
        }
        let path = self.files.names.path_of(inode)?;
        let own = self.node.setup.node;
        let is_due = |(node, pattern): &(u8, String), (_, skip): &mut (String, u32)| {
            *node == own && names_file(pattern, &path) && std::mem::replace(skip, skip.saturating_sub(1)) == 0
        };
        let (_, (rule, _)) = failing.extract_if(.., is_due).next()?;
        self.report_strike(rule, KernelNotice::SyncRejected(&path));
        Some(())
    }

    /// Changes a file both in the cache and on the disk, unless none that matches holds data.
    pub(in crate::kernel) fn damage_file(
        &mut self,
        pattern: &str,
        fault: FileFault,
        rule: String,
    ) -> Option<()> {
        let (FileFault::Damage(seed) | FileFault::Truncation(seed)) = fault else { return None };
        let mut random = Random::from_seed(seed.into());
        let mut below = |count: usize| random.below(count.max(1) as u64) as usize;
        self.collect_mapped_on_disk();
        let files = &mut *self.files;
        let regular = files
            .inodes
            .own
            .iter()
            .filter(|(_, inode)| matches!(inode.kind, InodeKind::File) && inode.mount == Mount::Disk);
        let mut found =
            Vec::from_iter(regular.filter_map(|(inode, _)| Some((*inode, files.names.path_of(*inode)?))));
        found.retain(|(_, path)| names_file(pattern, path));
        found.iter().for_each(|(inode, _)| files.machine.copies.note_search_for_zeros(*inode));
        found.retain(|(inode, _)| files.used_pages(*inode).next().is_some());
        let (inode, path) = found.get(below(found.len()))?.clone();
        let pages = Vec::from_iter(files.used_pages(inode));
        // Recovery treats the last records of a log differently from the others.
        let page = if below(3) == 0 { *pages.last()? } else { pages[below(pages.len())] };
        let bytes = files.store.page(inode, page);
        let within = below(bytes.iter().rposition(|byte| *byte != 0)? + 1);
        let flipped = bytes[within] ^ (1 << below(8));
        let at = page * PAGE + within as u64;
        let length = files.store.length(inode);
        let mut editor = files.store.edit(inode, &mut files.names.clock);
        let (changed, what) = if let FileFault::Damage(_) = fault {
            editor.write(at, &[flipped]);
            (at..at + 1, format!("flipped a bit at offset {at} of {path}"))
        } else {
            editor.set_length(at);
            (at..length, format!("cut {path} from {length} to {at} bytes"))
        };
        editor.make_durable(&changed);
        files.refresh_mapped(inode, changed);
        self.report_strike(rule, KernelNotice::FileDamaged(&what));
        Some(())
    }
}
