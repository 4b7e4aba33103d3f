//! The calls that read and change the contents of files.

use super::disk::DiskTask;
use super::{BLOCK, BLOCKS, InodeId, RegularFile};
use crate::kernel::CallStop::Errno;
use crate::kernel::descriptors::{IoBuffers, ObjectId, ObjectKind};
use crate::kernel::{CallResult, Kernel};
use libc::*;
use std::ops::Range;

/// Maximum length of a file.
const LONGEST_FILE: u64 = 1 << 36;

/// A file or a directory that is open.
pub(in crate::kernel) struct OpenInode {
    pub(in crate::kernel) inode: InodeId,
    pub(in crate::kernel) flags: i32,
    pub(super) position: u64,
    /// The entries of a directory, as they were when it was listed from its beginning.
    pub(super) listing: Vec<(Vec<u8>, InodeId)>,
}

/// Splits a range of a file into its pages, each with the range within it.
fn pages(bytes: Range<u64>) -> impl Iterator<Item = (usize, Range<usize>)> {
    let (start, end) = (bytes.start as usize, bytes.end as usize);
    let touched = if start < end { start / BLOCK..end.div_ceil(BLOCK) } else { 0..0 };
    touched.map(move |page| (page, start.saturating_sub(page * BLOCK)..(end - page * BLOCK).min(BLOCK)))
}

impl Kernel {
    pub(in crate::kernel) fn open_inode(&mut self, id: ObjectId) -> CallResult<&mut OpenInode> {
        match &mut self.object(id)?.kind {
            ObjectKind::File(open) => Ok(open),
            _ => Err(Errno(EINVAL)),
        }
    }

    /// Returns the position of an open regular file, and the file's length.
    pub(in crate::kernel) fn file_cursor(&mut self, id: ObjectId) -> CallResult<(&mut u64, u64)> {
        let inode = self.open_inode(id)?.inode;
        let length = self.regular(inode)?.layout.length;
        Ok((&mut self.open_inode(id)?.position, length))
    }

    fn regular(&mut self, inode: InodeId) -> CallResult<&mut RegularFile> {
        self.files.file(inode).ok_or(Errno(EISDIR))
    }

    /// Returns when the pages of a range are in the cache.
    fn load(&mut self, inode: InodeId, bytes: Range<u64>) -> CallResult<()> {
        let file = self.regular(inode)?;
        match pages(bytes).find(|(page, _)| file.block(*page) != 0 && !file.cache.contains_key(page)) {
            Some((page, _)) => Err(self.wait_for_disk(DiskTask::Load(inode, page))),
            None => Ok(()),
        }
    }

    /// Returns when the page is in the cache that has bytes before and behind an offset, if there is one.
    fn load_around(&mut self, inode: InodeId, offset: u64) -> CallResult<()> {
        self.load(inode, offset - offset % BLOCK as u64..offset)
    }

    /// Reads at most `most` bytes into `scratch`.
    pub(in crate::kernel) fn read_file(
        &mut self,
        id: ObjectId,
        most: usize,
        at: Option<u64>,
    ) -> CallResult<()> {
        let &mut OpenInode { inode, flags, position, .. } = self.open_inode(id)?;
        if flags & O_ACCMODE == O_WRONLY {
            return Err(Errno(EBADF));
        }
        let start = at.unwrap_or(position);
        let end = start.saturating_add(most as u64).min(self.regular(inode)?.layout.length).max(start);
        self.load(inode, start..end)?;
        let file = self.files.file(inode).ok_or(Errno(EISDIR))?;
        for (page, within) in pages(start..end) {
            self.scratch
                .extend_from_slice(&file.cache.get(&page).map_or(&[0; BLOCK][..], Vec::as_slice)[within]);
        }
        if at.is_none() {
            self.open_inode(id)?.position = end;
        }
        Ok(())
    }

    pub(in crate::kernel) fn write_file(
        &mut self,
        id: ObjectId,
        buffers: IoBuffers,
        at: Option<u64>,
        more: i32,
    ) -> CallResult {
        const SYNCING: u8 = 2;
        let length = self.length_of(buffers)?;
        if self.call.stage == SYNCING || length == 0 {
            return Ok(length as i64);
        }
        let &mut OpenInode { inode, flags, position, .. } = self.open_inode(id)?;
        if flags & O_ACCMODE == O_RDONLY {
            return Err(Errno(EBADF));
        }
        let old_length = self.regular(inode)?.layout.length;
        let start =
            if (self.object(id)?.flags | more) & O_APPEND == 0 { at.unwrap_or(position) } else { old_length };
        let end = start.checked_add(length as u64).filter(|end| *end <= LONGEST_FILE).ok_or(Errno(EFBIG))?;
        [start, end, old_length].into_iter().try_for_each(|offset| self.load_around(inode, offset))?;
        let file = self.regular(inode)?;
        let needed = pages(start..end).filter(|(page, _)| file.block(*page) == 0).count();
        if needed > (BLOCKS - self.files.unused_block) as usize {
            return Err(Errno(ENOSPC));
        }
        self.commit_point(needed > 0)?;
        self.gather(buffers, length)?;
        if end > old_length {
            self.set_length(inode, end)?;
        }
        self.copy_to_cache(inode, start..end)?;
        if at.is_none() {
            self.open_inode(id)?.position = end;
        }
        if (flags | more) & O_DSYNC == 0 {
            return Ok(length as i64);
        }
        self.call.stage = SYNCING;
        Err(self.wait_for_disk(DiskTask::Sync { inode, with_names: self.cluster.syncs_names }))
    }

    /// Copies `scratch` to a range of a file.
    fn copy_to_cache(&mut self, inode: InodeId, range: Range<u64>) -> CallResult<()> {
        let mut unused_block = self.files.unused_block;
        let file = self.files.file(inode).ok_or(Errno(EISDIR))?;
        let mut rest = &self.scratch[..];
        for (page, within) in pages(range) {
            let bytes = rest.split_off(..within.len()).expect("the range has the length of the bytes");
            if file.block(page) == 0 {
                // Programs fill large files with zeros to allocate them. A hole reads the same.
                if *bytes == [0; BLOCK][..bytes.len()] {
                    continue;
                }
                let blocks = &mut file.change_layout().blocks;
                blocks.resize(blocks.len().max(page + 1), 0);
                blocks[page] = unused_block;
                unused_block += 1;
            }
            file.cache.entry(page).or_insert_with(|| vec![0; BLOCK])[within].copy_from_slice(bytes);
            file.dirty.insert(page);
        }
        self.files.unused_block = unused_block;
        self.touch(inode)
    }

    /// Notes a change of a file.
    fn touch(&mut self, inode: InodeId) -> CallResult<()> {
        let clock = *self.space.clock();
        self.regular(inode)?.modified = clock.monotonic as i64 + clock.wall_offset;
        if let Some(delay) = self.cluster.write_back_delay {
            self.files.disk.write_back_at.get_or_insert(clock.monotonic + delay);
        }
        Ok(())
    }

    /// Sets the length of a file, whose page at the shorter of the two lengths is in the cache.
    pub(super) fn set_length(&mut self, inode: InodeId, length: u64) -> CallResult<()> {
        let file = self.regular(inode)?;
        if length == file.layout.length {
            return Ok(());
        }
        let (kept, count) = (length.min(file.layout.length) as usize, length.div_ceil(BLOCK as u64) as usize);
        let layout = file.change_layout();
        layout.length = length;
        layout.blocks.truncate(count);
        file.cache.split_off(&count);
        file.dirty.split_off(&count);
        // The disk may have bytes behind the end, which must not become part of the file.
        if let Some(page) = file.cache.get_mut(&(kept / BLOCK)).filter(|_| kept % BLOCK != 0) {
            page[kept % BLOCK..].fill(0);
            file.dirty.insert(kept / BLOCK);
        }
        self.touch(inode)
    }

    /// Implements `ftruncate`, and `fallocate`, which never shortens.
    pub(in crate::kernel) fn resize(&mut self, fd: i32, length: u64, may_shorten: bool) -> CallResult {
        let &mut OpenInode { inode, flags, .. } = self.open_inode(self.object_id(fd)?)?;
        if flags & O_ACCMODE == O_RDONLY || length > LONGEST_FILE {
            return Err(Errno(if length > LONGEST_FILE { EFBIG } else { EINVAL }));
        }
        let old_length = self.regular(inode)?.layout.length;
        self.load_around(inode, length.min(old_length))?;
        self.commit_point(!may_shorten)?;
        self.set_length(inode, if may_shorten { length } else { length.max(old_length) }).map(|()| 0)
    }

    pub(in crate::kernel) fn sync(&mut self, id: ObjectId) -> CallResult {
        let inode = self.open_inode(id)?.inode;
        if std::mem::replace(&mut self.call.stage, 1) > 0 {
            return Ok(0);
        }
        Err(self.wait_for_disk(DiskTask::Sync { inode, with_names: self.cluster.syncs_names }))
    }

    pub(in crate::kernel) fn seek(&mut self, fd: i32, offset: i64, from: i32) -> CallResult {
        let id = self.object_id(fd)?;
        let &mut OpenInode { inode, position, .. } = self.open_inode(id).map_err(|_| Errno(ESPIPE))?;
        let base = match from {
            SEEK_SET => 0,
            SEEK_CUR => position,
            SEEK_END => self.regular(inode)?.layout.length,
            _ => return Err(Errno(EINVAL)),
        };
        let position =
            (base as i64).checked_add(offset).filter(|position| *position >= 0).ok_or(Errno(EINVAL))?;
        self.open_inode(id)?.position = position as u64;
        Ok(position)
    }

    pub(in crate::kernel) fn advise(&mut self, fd: i32, advice: i32) -> CallResult {
        let inode = self.open_inode(self.object_id(fd)?)?.inode;
        if advice == POSIX_FADV_DONTNEED && !self.files.is_writing() {
            self.regular(inode)?.drop_clean_pages();
        }
        Ok(0)
    }
}
