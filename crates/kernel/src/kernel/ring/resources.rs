//! What a ring keeps for its operations: files, buffers and an `eventfd`.

use super::SubmissionEntry;
use super::abi::*;
use super::invalid_if;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::ObjectId;
use crate::kernel::base::arguments::CallArgument;
use crate::kernel::descriptors::{IoBuffers, ObjectTable};
use crate::kernel::{CallResult, Caller, Kernel};
use libc::*;
use seedfast_sim::BTreeMap;
use std::collections::VecDeque;
use std::ops::Range;

/// The index that asks for any free one.
pub(super) const ANY_INDEX: u32 = IORING_FILE_INDEX_ALLOC as u32;
const MOST_REGISTERED_BUFFERS: u32 = 1 << 14;
const LONGEST_REGISTERED_BUFFER: usize = 1 << 30;
/// Maximum number of buffers in a group.
const MOST_PROVIDED_BUFFERS: usize = 1 << 16;

#[derive(Clone, Copy)]
pub(super) struct ProvidedBuffer {
    pub(super) address: usize,
    pub(super) length: u32,
    pub(super) number: u16,
}

/// Buffers from which operations select.
enum BufferGroup {
    /// A ring in the program's memory.
    Shared { entries: usize, count: u16, head: u16 },
    /// Those of `IORING_OP_PROVIDE_BUFFERS`.
    Listed(VecDeque<ProvidedBuffer>),
}

#[derive(Default)]
pub(super) struct RingResources {
    files: Vec<Option<ObjectId>>,
    /// The indexes from which one is chosen for a new file, and where the search begins.
    allocatable: Range<usize>,
    next_index: usize,
    buffers: Vec<Range<usize>>,
    groups: BTreeMap<u16, BufferGroup>,
    /// The `eventfd` that counts batches of completions.
    pub(super) counter: Option<ObjectId>,
}

impl RingResources {
    pub(super) fn objects(&self) -> impl Iterator<Item = ObjectId> {
        self.files.iter().flatten().copied().chain(self.counter)
    }

    /// Checks that the memory of an entry lies in the registered buffer that it names.
    pub(super) fn check_buffer(&self, entry: &SubmissionEntry) -> CallResult<()> {
        match self.buffers.get(usize::from(entry.buffer)) {
            Some(buffer)
                if buffer.start <= entry.address
                    && entry.address.saturating_add(entry.length as usize) <= buffer.end =>
            {
                Ok(())
            }
            _ => Err(Errno(EFAULT)),
        }
    }

    pub(super) fn provide_buffers(&mut self, entry: &SubmissionEntry) -> CallResult {
        let (count, first, length) = (entry.fd as usize, entry.offset, entry.length);
        if !(1..=MOST_PROVIDED_BUFFERS).contains(&count) || first >= MOST_PROVIDED_BUFFERS {
            return Err(Errno(E2BIG));
        }
        invalid_if(first + count > MOST_PROVIDED_BUFFERS || length == 0)?;
        let group = self.groups.entry(entry.buffer).or_insert(BufferGroup::Listed(VecDeque::new()));
        let BufferGroup::Listed(list) = group else { return Err(Errno(EINVAL)) };
        list.extend((0..count).map(|index| ProvidedBuffer {
            address: entry.address.wrapping_add(index * length as usize),
            length,
            number: (first + index) as u16,
        }));
        Ok(0)
    }

    pub(super) fn remove_buffers(&mut self, entry: &SubmissionEntry) -> CallResult {
        match self.groups.get_mut(&entry.buffer).ok_or(Errno(ENOENT))? {
            BufferGroup::Listed(list) if entry.fd > 0 => {
                Ok(list.drain(..list.len().min(entry.fd as usize)).len() as i64)
            }
            _ => Err(Errno(EINVAL)),
        }
    }

    pub(super) fn consume_provided(&mut self, group: u16) {
        match self.groups.get_mut(&group) {
            Some(BufferGroup::Shared { head, .. }) => *head = head.wrapping_add(1),
            Some(BufferGroup::Listed(list)) => _ = list.pop_front(),
            None => {}
        }
    }

    pub(super) fn head_of_shared(&self, group: u16) -> CallResult<u16> {
        match self.groups.get(&group).ok_or(Errno(ENOENT))? {
            BufferGroup::Shared { head, .. } => Ok(*head),
            BufferGroup::Listed(_) => Err(Errno(EINVAL)),
        }
    }

    /// Returns the object of a descriptor, or the file that is registered with a ring under this index.
    pub(super) fn file(&self, caller: &Caller, fd: i32, is_registered: bool) -> CallResult<ObjectId> {
        if !is_registered {
            return caller.object_id(fd);
        }
        self.files.get(fd as usize).copied().flatten().ok_or(Errno(EBADF))
    }

    /// Registers buffers, or empty places for them if `array` is null.
    pub(super) fn register_buffers(&mut self, caller: &mut Caller, array: usize, count: u32) -> CallResult {
        if !self.buffers.is_empty() {
            return Err(Errno(EBUSY));
        }
        invalid_if(!(1..=MOST_REGISTERED_BUFFERS).contains(&count))?;
        self.buffers = if array == 0 {
            vec![Range::default(); count as usize]
        } else {
            get_buffers(caller, array, count)?
        };
        Ok(0)
    }

    pub(super) fn register_group(&mut self, caller: &mut Caller, argument: usize) -> CallResult {
        let io_uring_buf_reg { ring_addr, ring_entries, bgid: group, flags, resv } = caller.get(argument)?;
        let entries = ring_addr as usize;
        let count = u16::try_from(ring_entries).or(Err(Errno(EINVAL)))?;
        BufferRingFlags::decode(flags.into())?;
        invalid_if(resv != [0; 3] || !count.is_power_of_two() || !entries.is_multiple_of(4_096))?;
        caller.bytes(entries, size_of::<io_uring_buf>() * usize::from(count))?;
        let groups = &mut self.groups;
        if groups.get(&group).is_some_and(|old| !matches!(old, BufferGroup::Listed(list) if list.is_empty()))
        {
            return Err(Errno(EEXIST));
        }
        groups.insert(group, BufferGroup::Shared { entries, count, head: 0 });
        Ok(0)
    }

    /// Returns the next buffer of a group, which keeps it until [`RingResources::consume_provided`].
    pub(super) fn next_provided(&mut self, caller: &mut Caller, group: u16) -> CallResult<ProvidedBuffer> {
        match *self.groups.get(&group).ok_or(Errno(ENOBUFS))? {
            BufferGroup::Listed(ref list) => list.front().copied().ok_or(Errno(ENOBUFS)),
            BufferGroup::Shared { entries, count, head } => {
                // The tail lies in the reserved field of the first entry.
                if caller.get::<io_uring_buf>(entries)?.resv == head {
                    return Err(Errno(ENOBUFS));
                }
                let entry: io_uring_buf =
                    caller.get(entries + size_of::<io_uring_buf>() * usize::from(head % count))?;
                Ok(ProvidedBuffer { address: entry.addr as usize, length: entry.len, number: entry.bid })
            }
        }
    }

    pub(super) fn update_buffers(
        &mut self,
        caller: &mut Caller,
        update: &io_uring_rsrc_update2,
    ) -> CallResult {
        let range = updated_range(self.buffers.len(), update.offset, update.nr)?;
        self.buffers[range].clone_from_slice(&get_buffers(caller, update.data as usize, update.nr)?);
        Ok(update.nr.into())
    }

    pub(super) fn unregister_buffers(&mut self) -> CallResult {
        std::mem::take(&mut self.buffers).first().map(|_| 0).ok_or(Errno(ENXIO))
    }

    pub(super) fn unregister_group(&mut self, group: u16) -> CallResult {
        self.head_of_shared(group)?;
        self.groups.remove(&group);
        Ok(0)
    }

    pub(super) fn set_allocatable(&mut self, range: io_uring_file_index_range) -> CallResult {
        let range = range.off as usize..range.off as usize + range.len as usize;
        invalid_if(range.end > self.files.len())?;
        self.allocatable = range;
        self.next_index = 0;
        Ok(0)
    }

    fn free_index(&self) -> CallResult<usize> {
        let later = self.next_index.max(self.allocatable.start)..self.allocatable.end;
        later
            .chain(self.allocatable.clone())
            .find(|index| self.files.get(*index) == Some(&None))
            .ok_or(Errno(ENFILE))
    }
}

/// Returns the indexes that an update changes in a table of this length.
fn updated_range(length: usize, first: u32, count: u32) -> CallResult<Range<usize>> {
    let range = first as usize..first as usize + count as usize;
    if length == 0 { Err(Errno(ENXIO)) } else { invalid_if(count == 0 || range.end > length).map(|()| range) }
}

fn get_buffers(caller: &mut Caller, array: usize, count: u32) -> CallResult<Vec<Range<usize>>> {
    let get = |index| match caller.buffer(IoBuffers::vector(array, count as usize), index)? {
        (0, 0) => Ok(0..0),
        (start @ 1.., length @ 1..=LONGEST_REGISTERED_BUFFER) => Ok(start..start.saturating_add(length)),
        _ => Err(Errno(EFAULT)),
    };
    (0..count as usize).map(get).collect()
}

impl ObjectTable {
    pub(super) fn ring_resources(&mut self, id: ObjectId) -> CallResult<&mut RingResources> {
        Ok(&mut self.ring(id)?.resources)
    }
}

// To replace a registered file may close it, which can concern any part of the kernel.
impl Kernel {
    /// Registers files, or empty places for them if `array` is null.
    pub(super) fn register_files(&mut self, id: ObjectId, array: usize, count: u32) -> CallResult {
        let (limit, resources) = (self.caller.soft_limit(RLIMIT_NOFILE), self.objects.ring_resources(id)?);
        if !resources.files.is_empty() {
            return Err(Errno(EBUSY));
        }
        invalid_if(count == 0)?;
        if u64::from(count) > limit {
            return Err(Errno(EMFILE));
        }
        (resources.files, resources.allocatable) = (vec![None; count as usize], 0..count as usize);
        if array != 0
            && let Err(stop) = self.caller.bytes(array, size_of::<i32>() * count as usize)
        {
            return self.unregister_files(id).and(Err(stop));
        }
        if array != 0 && self.update_files(id, 0, array, count) != Ok(count.into()) {
            return self.unregister_files(id).and(Err(Errno(EBADF)));
        }
        self.objects.ring_resources(id)?.next_index = 0;
        Ok(0)
    }

    pub(super) fn unregister_files(&mut self, id: ObjectId) -> CallResult {
        let files = std::mem::take(&mut self.objects.ring_resources(id)?.files);
        files.iter().flatten().for_each(|file| self.release(*file));
        if files.is_empty() { Err(Errno(ENXIO)) } else { Ok(0) }
    }

    /// Replaces a registered file, and returns whether there was one.
    fn set_file(&mut self, id: ObjectId, index: usize, file: Option<ObjectId>) -> CallResult<bool> {
        let resources = self.objects.ring_resources(id)?;
        updated_range(resources.files.len(), index as u32, 1)?;
        let former = std::mem::replace(&mut resources.files[index], file);
        if former.or(file).is_some() {
            resources.next_index = index + usize::from(file.is_some());
        }
        file.into_iter().for_each(|file| self.objects.retain(file));
        former.into_iter().for_each(|file| self.release(file));
        Ok(former.is_some())
    }

    pub(super) fn update_files(&mut self, id: ObjectId, first: u32, array: usize, count: u32) -> CallResult {
        for (done, index) in
            updated_range(self.objects.ring_resources(id)?.files.len(), first, count)?.enumerate()
        {
            let fd = self.caller.get_u32(array + size_of::<i32>() * done)? as i32;
            if fd == IORING_REGISTER_FILES_SKIP {
                continue;
            }
            let file = self.caller.object_id(fd).ok().filter(|file| self.objects.ring(*file).is_err());
            self.set_file(id, index, file)?;
            if file.is_none() && fd != -1 {
                return if done == 0 { Err(Errno(EBADF)) } else { Ok(done as i64) };
            }
        }
        Ok(count.into())
    }

    pub(super) fn remove_file(&mut self, id: ObjectId, index: u32) -> CallResult {
        if self.set_file(id, index as usize, None)? { Ok(0) } else { Err(Errno(EBADF)) }
    }

    /// Returns the result of an operation that has opened `fd`. With a `slot`, which counts from 1, the descriptor
    /// becomes a registered file.
    pub(super) fn place_file(&mut self, id: ObjectId, fd: i64, slot: u32) -> CallResult {
        let index = match slot {
            0 => return Ok(fd),
            ANY_INDEX => self.objects.ring_resources(id)?.free_index(),
            _ => Ok(slot as usize - 1),
        };
        let placed =
            index.and_then(|index| self.set_file(id, index, self.caller.path_object_id(fd as i32).ok()));
        self.close_descriptor(fd as i32)?;
        placed.and(index).map(|index| if slot == ANY_INDEX { index as i64 } else { 0 })
    }
}
