//! Keeps mapped files coherent with the page cache.
//!
//! All mappings of a file share one copy of it ([`SharedPages`]), on which programs work at the speed of the machine.
//! A call that changes the file changes that copy too. Stores are found by comparing the copy with the cache, wherever
//! they could be observed: before a read, a write, a sync, and the end of a mapping, of the program or of the power.
//! From there on they are unsynced writes like any other.

use super::inodes::{InodeKind, Mount};
use super::store::{PAGE, WHOLE_FILE, pages_of};
use super::{FileCall, InodeId, NodeFiles};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::ObjectId;
use crate::kernel::memory::MappingSource;
use crate::platform::SharedPages;
use libc::*;
use std::ops::Range;
use std::rc::Rc;

/// Number of pages that are compared at a time.
const BATCH: u64 = 16;

/// The copy of a file. It is kept until the file is closed, because programs map a growing file again and again.
pub(super) struct MappedFile {
    pub(super) pages: Rc<SharedPages>,
    mappings: u32,
    /// Whether a mapping is or was writable, so that the copy may be newer than the cache.
    has_stores: bool,
}

impl NodeFiles {
    /// Notes that a shared mapping becomes writable, if it may.
    pub(in crate::kernel) fn expect_stores(&mut self, source: &MappingSource) -> CallResult<()> {
        self.mapped.get_mut(&source.inode).filter(|_| source.may_write).ok_or(Errno(EACCES))?.has_stores =
            true;
        self.program.stores_to_files = true;
        Ok(())
    }

    /// Drops the copy of a file before its pages leave the cache. Returns false if it is mapped, so that they stay.
    pub(super) fn drop_mapped_copy(&mut self, inode: InodeId) -> bool {
        if self.mapped.get(&inode).is_some_and(|file| file.mappings == 0) {
            self.mapped.remove(&inode);
        }
        !self.mapped.contains_key(&inode)
    }

    /// Shows mappings the length of a file and the pages of a range, after a call has changed them.
    pub(super) fn refresh_mapped(&mut self, inode: InodeId, bytes: Range<u64>) {
        let Some(MappedFile { pages: copy, .. }) = self.mapped.get(&inode) else { return };
        let (store, changed) = (&self.store, pages_of(&bytes));
        let (length, mut next) = (store.length(inode), changed.start);
        copy.set_length(length);
        let end = changed.end.min(length.div_ceil(PAGE));
        for page in store.written_pages(inode, changed.start).take_while(|page| *page < end) {
            copy.clear(next * PAGE..page * PAGE);
            copy.write(page * PAGE, &store.page(inode, page)[..(length - page * PAGE).min(PAGE) as usize]);
            next = page + 1;
        }
        copy.clear(next * PAGE..end * PAGE);
    }
}

impl FileCall<'_> {
    /// Prepares an open file for a mapping, which keeps it open.
    pub(in crate::kernel) fn open_mapping(
        &mut self,
        object: ObjectId,
        is_shared: bool,
        writes: bool,
    ) -> CallResult<MappingSource> {
        let inode = self.files.inode_of_object(object).ok_or(Errno(ENODEV))?;
        if is_shared && super::shared::is_shared(inode) {
            // The mapping has to show what another node writes later.
            self.copy_contents(inode)?;
        }
        let file = self.files.inode(inode);
        let is_sealed = file.seals & (F_SEAL_WRITE | F_SEAL_FUTURE_WRITE) != 0;
        let pages = match file.kind {
            _ if file.file_type() != S_IFREG || matches!(file.mount, Mount::Proc | Mount::Sys) => {
                return Err(Errno(ENODEV));
            }
            _ if is_sealed && is_shared && writes => return Err(Errno(EPERM)),
            InodeKind::Real(ref pages) => pages.clone(),
            _ => self.share_pages(inode)?,
        };
        let may_write = is_shared && !is_sealed && self.objects.get(object)?.is_writable();
        let source = MappingSource { object, inode, pages, may_write };
        if is_shared && writes {
            self.files.expect_stores(&source)?;
        }
        self.objects.retain(object);
        Ok(source)
    }

    fn share_pages(&mut self, inode: InodeId) -> CallResult<Rc<SharedPages>> {
        if let Some(file) = self.files.mapped.get_mut(&inode) {
            file.mappings += 1;
            return Ok(file.pages.clone());
        }
        self.load(inode, WHOLE_FILE)?;
        let pages = Rc::new(SharedPages::new());
        self.files.mapped.insert(inode, MappedFile { pages: pages.clone(), mappings: 1, has_stores: false });
        self.files.refresh_mapped(inode, WHOLE_FILE);
        Ok(pages)
    }

    /// Ends a mapping. Its object is still to be released.
    pub(in crate::kernel) fn close_mapping(&mut self, source: &MappingSource) {
        self.collect_mapped(source.inode, WHOLE_FILE);
        // A mapping of a file of the machine may have begun before that was copied to the disk.
        if let Some(file) = self.files.mapped.get_mut(&source.inode)
            && Rc::ptr_eq(&file.pages, &source.pages)
        {
            file.mappings -= 1;
            file.has_stores &= file.mappings > 0;
        }
    }

    /// Brings the stores to the pages of a range into the cache.
    pub(in crate::kernel) fn collect_mapped(&mut self, inode: InodeId, bytes: Range<u64>) {
        let Some(MappedFile { pages, has_stores: true, .. }) = self.files.mapped.get(&inode) else { return };
        let (copy, wanted, mut batch) = (pages.clone(), pages_of(&bytes), Vec::new());
        let mut next = wanted.start;
        while next < wanted.end
            && let Some(data) = copy.next_data(next * PAGE)
        {
            let data = pages_of(&data);
            next = data.end.min(wanted.end);
            for first in (data.start..next).step_by(BATCH as usize) {
                batch.resize(((next - first).min(BATCH) * PAGE) as usize, 0);
                copy.read(first * PAGE, &mut batch);
                for (page, contents) in (first..).zip(batch.as_chunks().0) {
                    if self.files.store_mapped_page(inode, page, contents) {
                        self.touch(inode);
                    }
                }
            }
        }
    }

    /// Collects the stores that can reach the disk.
    pub(super) fn collect_mapped_on_disk(&mut self) {
        let on_disk =
            self.files.mapped.own.keys().filter(|inode| self.files.inode(**inode).mount == Mount::Disk);
        // A mapping keeps its file open, and only an open inode shows its mount.
        let shared = self.files.opened.values().filter(|inode| self.files.store.is_writer_of(**inode));
        for inode in on_disk.chain(shared).copied().collect::<Vec<_>>() {
            self.collect_mapped(inode, WHOLE_FILE);
        }
    }

    pub(super) fn collect_all_mapped(&mut self) {
        for inode in self.files.mapped.own.keys().copied().collect::<Vec<_>>() {
            self.collect_mapped(inode, WHOLE_FILE);
        }
    }
}
