//! `io_uring_register`, and what a ring keeps for its operations: files, buffers and an `eventfd`.

use super::abi::{RingCommand as Command, *};
use super::invalid_if;
use super::submission::SubmissionEntry;
use crate::kernel::CallStop::{Errno, Refused, Wait};
use crate::kernel::arguments::CallArgument;
use crate::kernel::descriptors::{IoBuffers, ObjectId, ObjectKind};
use crate::kernel::{Awaited, CallResult, Kernel};
use libc::*;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

const IORING_REGISTER_USE_REGISTERED_RING: u32 = 1 << 31;
const IORING_REGISTER_FILES_SKIP: i32 = -2;
/// The index that asks for any free one.
const ANY_INDEX: u32 = u32::MAX;
/// Maximum number of rings that a thread can register.
const MOST_RINGS: u32 = 16;
const MOST_REGISTERED_BUFFERS: u32 = 1 << 14;
const LONGEST_REGISTERED_BUFFER: usize = 1 << 30;
/// Maximum number of buffers in a group.
const MOST_PROVIDED_BUFFERS: usize = 1 << 16;
/// The length of `io_uring_rsrc_register` and of `io_uring_rsrc_update2`.
const RESOURCE_ARGUMENT: u32 = 32;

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
            address: entry.address + index * length as usize,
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

    fn head_of_shared(&self, group: u16) -> CallResult<u16> {
        match self.groups.get(&group).ok_or(Errno(ENOENT))? {
            BufferGroup::Shared { head, .. } => Ok(*head),
            BufferGroup::Listed(_) => Err(Errno(EINVAL)),
        }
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

impl Kernel {
    fn resources(&mut self, id: ObjectId) -> CallResult<&mut RingResources> {
        Ok(&mut self.ring(id)?.resources)
    }

    /// Returns the object of a descriptor, or the ring that a thread has registered under this index.
    pub(super) fn ring_named(&mut self, thread: usize, fd: i32, is_registered: bool) -> CallResult<ObjectId> {
        if !is_registered {
            return self.caller.object_id(fd);
        }
        invalid_if(fd as u32 >= MOST_RINGS)?;
        self.caller
            .process
            .descriptors
            .registered_rings
            .get(&(thread, fd as u32))
            .copied()
            .ok_or(Errno(EBADF))
    }

    /// Returns the object of a descriptor, or the file that is registered with a ring under this index.
    pub(super) fn ring_file(&mut self, id: ObjectId, fd: i32, is_registered: bool) -> CallResult<ObjectId> {
        if !is_registered {
            return self.caller.object_id(fd);
        }
        self.resources(id)?.files.get(fd as usize).copied().flatten().ok_or(Errno(EBADF))
    }

    pub(super) fn ring_register(
        &mut self,
        thread: usize,
        fd: i32,
        word: u32,
        argument: usize,
        count: u32,
    ) -> CallResult {
        let command = Command::decode((word & !IORING_REGISTER_USE_REGISTERED_RING) as usize)?;
        let id = self.ring_named(thread, fd, word & IORING_REGISTER_USE_REGISTERED_RING != 0)?;
        self.ring(id)?.check_issuer(thread)?;
        match command {
            Command::IORING_REGISTER_BUFFERS | Command::IORING_REGISTER_FILES if argument == 0 => {
                Err(Errno(EFAULT))
            }
            Command::IORING_UNREGISTER_BUFFERS
            | Command::IORING_UNREGISTER_FILES
            | Command::IORING_UNREGISTER_EVENTFD
            | Command::IORING_REGISTER_ENABLE_RINGS
                if argument != 0 || count != 0 =>
            {
                Err(Errno(EINVAL))
            }
            Command::IORING_REGISTER_EVENTFD
            | Command::IORING_REGISTER_PBUF_RING
            | Command::IORING_UNREGISTER_PBUF_RING
            | Command::IORING_REGISTER_PBUF_STATUS
            | Command::IORING_REGISTER_SYNC_CANCEL
                if count != 1 =>
            {
                Err(Errno(EINVAL))
            }
            Command::IORING_REGISTER_BUFFERS => self.register_buffers(id, argument, count),
            Command::IORING_REGISTER_FILES => self.register_files(id, argument, count),
            Command::IORING_REGISTER_BUFFERS2
            | Command::IORING_REGISTER_FILES2
            | Command::IORING_REGISTER_BUFFERS_UPDATE
            | Command::IORING_REGISTER_FILES_UPDATE2 => {
                invalid_if(count != RESOURCE_ARGUMENT)?;
                self.register_with_structure(id, command, argument)
            }
            Command::IORING_REGISTER_FILES_UPDATE => {
                let (first, array) = (self.caller.get_u32(argument)?, self.caller.get_word(argument + 8)?);
                self.update_files(id, first, array, count)
            }
            Command::IORING_UNREGISTER_BUFFERS => {
                std::mem::take(&mut self.resources(id)?.buffers).first().map(|_| 0).ok_or(Errno(ENXIO))
            }
            Command::IORING_UNREGISTER_FILES => self.unregister_files(id),
            Command::IORING_REGISTER_FILE_ALLOC_RANGE => {
                let ([first, count], resources) = (self.get_words(argument)?, self.resources(id)?);
                let range = first as usize..first as usize + count as usize;
                invalid_if(range.end > resources.files.len())?;
                (resources.allocatable, resources.next_index) = (range, 0);
                Ok(0)
            }
            Command::IORING_REGISTER_EVENTFD => self.register_counter(id, argument),
            Command::IORING_UNREGISTER_EVENTFD => {
                let counter = self.resources(id)?.counter.take().ok_or(Errno(ENXIO))?;
                self.release(counter);
                Ok(0)
            }
            Command::IORING_REGISTER_PROBE => self.probe_opcodes(argument, count),
            Command::IORING_REGISTER_ENABLE_RINGS if self.ring(id)?.issuer.is_some() => Err(Errno(EBADFD)),
            Command::IORING_REGISTER_ENABLE_RINGS => {
                self.ring(id)?.issuer = Some(thread);
                Ok(0)
            }
            Command::IORING_REGISTER_RING_FDS => self.register_rings(thread, argument, count, true),
            Command::IORING_UNREGISTER_RING_FDS => self.register_rings(thread, argument, count, false),
            Command::IORING_REGISTER_PBUF_RING => self.register_group(id, argument),
            Command::IORING_UNREGISTER_PBUF_RING => {
                let (group, resources) = (self.caller.get_u32(argument + 12)? as u16, self.resources(id)?);
                resources.head_of_shared(group)?;
                resources.groups.remove(&group);
                Ok(0)
            }
            Command::IORING_REGISTER_PBUF_STATUS => {
                let group = self.caller.get_u32(argument)? as u16;
                let head = self.resources(id)?.head_of_shared(group)?;
                self.put_words(argument + 4, &[head.into()]).map(|()| 0)
            }
            Command::IORING_REGISTER_SYNC_CANCEL => self.cancel_and_wait(id, argument),
            Command::IORING_REGISTER_IOWQ_AFF
            | Command::IORING_UNREGISTER_IOWQ_AFF
            | Command::IORING_REGISTER_IOWQ_MAX_WORKERS
            | Command::IORING_REGISTER_NAPI
            | Command::IORING_UNREGISTER_NAPI => Ok(0),
        }
    }

    fn register_with_structure(&mut self, id: ObjectId, command: Command, argument: usize) -> CallResult {
        let [first, flags, .., updated, _] = self.get_words::<8>(argument)?;
        let is_update = matches!(
            command,
            Command::IORING_REGISTER_BUFFERS_UPDATE | Command::IORING_REGISTER_FILES_UPDATE2
        );
        let (count, pointers) = if is_update { (updated, argument + 8) } else { (first, argument + 16) };
        let (array, tags) = (self.caller.get_word(pointers)?, self.caller.get_word(pointers + 8)?);
        invalid_if(
            RingResourceFlags::decode(flags as usize)?.has(IORING_RSRC_REGISTER_SPARSE) && array != 0,
        )?;
        if tags != 0 && self.caller.bytes(tags, 8 * count as usize)?.iter().any(|byte| *byte != 0) {
            return Err(Refused("a tag of a registered file or buffer"));
        }
        match command {
            Command::IORING_REGISTER_BUFFERS2 => self.register_buffers(id, array, count),
            Command::IORING_REGISTER_FILES2 => self.register_files(id, array, count),
            Command::IORING_REGISTER_FILES_UPDATE2 => self.update_files(id, first, array, count),
            _ => {
                let range = updated_range(self.resources(id)?.buffers.len(), first, count)?;
                let buffers = self.get_buffers(array, count)?;
                self.resources(id)?.buffers[range].clone_from_slice(&buffers);
                Ok(count.into())
            }
        }
    }

    fn get_buffers(&mut self, array: usize, count: u32) -> CallResult<Vec<Range<usize>>> {
        let get = |index| match self.caller.buffer(IoBuffers::vector(array, count as usize), index)? {
            (0, 0) => Ok(0..0),
            (start @ 1.., length @ 1..=LONGEST_REGISTERED_BUFFER) => Ok(start..start.saturating_add(length)),
            _ => Err(Errno(EFAULT)),
        };
        (0..count as usize).map(get).collect()
    }

    /// Registers buffers, or empty places for them if `array` is null.
    fn register_buffers(&mut self, id: ObjectId, array: usize, count: u32) -> CallResult {
        if !self.resources(id)?.buffers.is_empty() {
            return Err(Errno(EBUSY));
        }
        invalid_if(!(1..=MOST_REGISTERED_BUFFERS).contains(&count))?;
        self.resources(id)?.buffers =
            if array == 0 { vec![Range::default(); count as usize] } else { self.get_buffers(array, count)? };
        Ok(0)
    }

    /// Registers files, or empty places for them if `array` is null.
    fn register_files(&mut self, id: ObjectId, array: usize, count: u32) -> CallResult {
        let (limit, resources) = (self.caller.soft_limit(RLIMIT_NOFILE), self.resources(id)?);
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
        self.resources(id)?.next_index = 0;
        Ok(0)
    }

    fn unregister_files(&mut self, id: ObjectId) -> CallResult {
        let files = std::mem::take(&mut self.resources(id)?.files);
        files.iter().flatten().for_each(|file| self.release(*file));
        if files.is_empty() { Err(Errno(ENXIO)) } else { Ok(0) }
    }

    /// Replaces a registered file, and returns whether there was one.
    fn set_file(&mut self, id: ObjectId, index: usize, file: Option<ObjectId>) -> CallResult<bool> {
        let resources = self.resources(id)?;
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
        for (done, index) in updated_range(self.resources(id)?.files.len(), first, count)?.enumerate() {
            let fd = self.caller.get_u32(array + 4 * done)? as i32;
            if fd == IORING_REGISTER_FILES_SKIP {
                continue;
            }
            let file = self.caller.object_id(fd).ok().filter(|file| self.ring(*file).is_err());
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
            ANY_INDEX => self.resources(id)?.free_index(),
            _ => Ok(slot as usize - 1),
        };
        let placed =
            index.and_then(|index| self.set_file(id, index, self.caller.path_object_id(fd as i32).ok()));
        self.close_descriptor(fd as i32)?;
        placed.and(index).map(|index| if slot == ANY_INDEX { index as i64 } else { 0 })
    }

    fn register_counter(&mut self, id: ObjectId, argument: usize) -> CallResult {
        if self.resources(id)?.counter.is_some() {
            return Err(Errno(EBUSY));
        }
        let counter = self.caller.get_u32(argument).and_then(|fd| self.caller.object_id(fd as i32))?;
        invalid_if(!matches!(self.objects.get(counter)?.kind, ObjectKind::Counter(_)))?;
        self.objects.retain(counter);
        self.resources(id)?.counter = Some(counter);
        Ok(0)
    }

    fn probe_opcodes(&mut self, to: usize, room: u32) -> CallResult {
        const HEADER: usize = 16;
        const ENTRY: usize = 8;
        let count = room.min(IORING_OP_LISTEN + 1) as usize;
        invalid_if(
            to == 0
                || room > 256
                || self.caller.bytes(to, HEADER + ENTRY * count)?.iter().any(|byte| *byte != 0),
        )?;
        self.caller.put(to, &[IORING_OP_LISTEN as u8, count as u8])?;
        for code in 0..count {
            self.caller
                .put(to + HEADER + ENTRY * code, &[code as u8, 0, RingOpcode::decode(code).is_ok().into()])?;
        }
        Ok(0)
    }

    /// Registers or unregisters the rings in an array of `io_uring_rsrc_update`.
    fn register_rings(&mut self, thread: usize, array: usize, count: u32, adds: bool) -> CallResult {
        invalid_if(!(1..=MOST_RINGS).contains(&count))?;
        for update in (0..count as usize).map(|position| array + 16 * position) {
            let [index, reserved, fd] = self.get_words(update)?;
            invalid_if(reserved != 0 || (index >= MOST_RINGS && !(adds && index == ANY_INDEX)))?;
            if !adds {
                self.caller
                    .process
                    .descriptors
                    .registered_rings
                    .remove(&(thread, index))
                    .into_iter()
                    .for_each(|id| self.release(id));
                continue;
            }
            let id = self.caller.object_id(fd as i32)?;
            self.ring(id)?;
            let rings = &mut self.caller.process.descriptors.registered_rings;
            let is_free =
                |one: &u32| (index == ANY_INDEX || index == *one) && !rings.contains_key(&(thread, *one));
            let index = (0..MOST_RINGS).find(is_free).ok_or(Errno(EBUSY))?;
            rings.insert((thread, index), id);
            self.objects.retain(id);
            self.caller.put_value(update, index)?;
        }
        Ok(count.into())
    }

    fn register_group(&mut self, id: ObjectId, argument: usize) -> CallResult {
        let (entries, [_, _, count, packed, reserved @ ..]) =
            (self.caller.get_word(argument)?, self.get_words::<10>(argument)?);
        let (group, count) = (packed as u16, u16::try_from(count).or(Err(Errno(EINVAL)))?);
        BufferRingFlags::decode(packed as usize >> 16)?;
        invalid_if(reserved != [0; 6] || !count.is_power_of_two() || entries % 4_096 != 0)?;
        self.caller.bytes(entries, 16 * usize::from(count))?;
        let groups = &mut self.resources(id)?.groups;
        if groups.get(&group).is_some_and(|old| !matches!(old, BufferGroup::Listed(list) if list.is_empty()))
        {
            return Err(Errno(EEXIST));
        }
        groups.insert(group, BufferGroup::Shared { entries, count, head: 0 });
        Ok(0)
    }

    /// Returns the next buffer of a group, which keeps it until [`RingResources::consume_provided`].
    pub(super) fn next_provided(&mut self, id: ObjectId, group: u16) -> CallResult<ProvidedBuffer> {
        match *self.resources(id)?.groups.get(&group).ok_or(Errno(ENOBUFS))? {
            BufferGroup::Listed(ref list) => list.front().copied().ok_or(Errno(ENOBUFS)),
            BufferGroup::Shared { entries, count, head } => {
                // The tail lies in the first entry.
                if u16::from_ne_bytes(self.caller.get(entries + 14)?) == head {
                    return Err(Errno(ENOBUFS));
                }
                let entry = entries + 16 * usize::from(head % count);
                let [_, _, length, number] = self.get_words(entry)?;
                Ok(ProvidedBuffer { address: self.caller.get_word(entry)?, length, number: number as u16 })
            }
        }
    }

    /// Cancels operations, and waits for the end of one that has reached the file system.
    fn cancel_and_wait(&mut self, id: ObjectId, argument: usize) -> CallResult {
        let (user_data, [_, _, fd, flags, .., code]) =
            (self.caller.get_word(argument)?, self.get_words::<9>(argument)?);
        let has_waited = !self.caller.call.begin();
        let result = self.cancel_matching(id, flags, (user_data, fd as i32, code as u8));
        self.advance_ring(id)?;
        match result {
            Err(Errno(ENOENT)) if has_waited => Ok(0),
            Err(Errno(EALREADY)) => {
                // A time of -1 stands for no timeout.
                let timeout = self.caller.get_time(argument + 16).or(Err(Wait(Awaited::Disk)))?;
                self.caller.wait_at_most(Awaited::Disk, timeout).and(Err(Errno(ETIME)))
            }
            result => result,
        }
    }
}
