//! Pipes and FIFOs.
//!
//! As in Linux, a pipe holds a number of pages rather than of bytes. A write continues the last page only if its odd
//! bytes fit there, which makes writes of up to `PIPE_BUF` bytes atomic.

use super::{IoBuffers, LARGE_FILE, ObjectKind, ObjectTable};
use crate::kernel::CallStop::{Errno, Wait};
use crate::kernel::base::arguments::{Address, flags};
use crate::kernel::base::{FAILED, HUNG_UP, ObjectId, READABLE, WRITABLE, when};
use crate::kernel::calls::calls;
use crate::kernel::files::InodeId;
use crate::kernel::{Awaited, CallResult, Caller};
use libc::*;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

/// The capacity of a new pipe in bytes.
pub(super) const PIPE_CAPACITY: usize = 64 << 10;
/// The largest capacity that an unprivileged program can set (`pipe-max-size`).
const LARGEST_CAPACITY: usize = 1 << 20;
const O_NOTIFICATION_PIPE: i32 = O_EXCL;

flags! {
    struct PipeFlags { modelled: [O_CLOEXEC, O_NONBLOCK, O_DIRECT], refused: [O_NOTIFICATION_PIPE], otherwise: EINVAL }
}

calls! { |kernel, _|
    SYS_pipe(to: Address) => kernel.objects.open_pipe(&mut kernel.caller, to, PipeFlags::default());
    SYS_pipe2(to: Address, flags: PipeFlags) => kernel.objects.open_pipe(&mut kernel.caller, to, flags);
}

struct PipePage {
    bytes: Vec<u8>,
    /// Number of bytes at the beginning that have been read.
    read: usize,
    /// Whether it was written with `O_DIRECT`, so that a read ends with it and discards what does not fit.
    is_packet: bool,
}

/// The readers or the writers of a pipe.
#[derive(Default)]
struct PipeSide {
    ends: Vec<ObjectId>,
    /// Number of ends that were ever opened.
    opened: u64,
}

#[derive(Default)]
pub(super) struct PipeBuffer {
    pages: VecDeque<PipePage>,
    pub(super) capacity: usize,
    readers: PipeSide,
    writers: PipeSide,
    /// The first end that was opened, which identifies the pipe.
    pub(super) number: ObjectId,
    fifo: Option<InodeId>,
}

pub(super) type SharedPipe = Rc<RefCell<PipeBuffer>>;

impl PipeBuffer {
    pub(super) fn unread(&self) -> usize {
        self.pages.iter().map(|page| page.bytes.len() - page.read).sum()
    }

    fn room(&self) -> usize {
        self.capacity - PIPE_BUF * self.pages.len()
    }

    /// Returns the number of bytes that fit into free pages, or the error of a write that needs one.
    pub(super) fn check_room(&self) -> CallResult<usize> {
        match self.room() {
            _ if self.readers.ends.is_empty() => Err(Errno(EPIPE)),
            0 => Err(Errno(EAGAIN)),
            room => Ok(room),
        }
    }
}

/// An open end of a pipe or of a FIFO.
pub(in crate::kernel) struct PipeEnd {
    pub(super) pipe: SharedPipe,
    mode: i32,
    /// If the other side had no end when this one was opened, its count of openings then.
    unpaired_at: Option<u64>,
}

impl PipeEnd {
    /// Whether the other side has been open at any time since this end was opened.
    fn was_paired(&self) -> bool {
        let pipe = self.pipe.borrow();
        self.unpaired_at
            != Some(if self.mode == O_RDONLY { pipe.writers.opened } else { pipe.readers.opened })
    }

    pub(in crate::kernel) fn readiness(&self) -> u32 {
        let pipe = self.pipe.borrow();
        let reading = when(!pipe.pages.is_empty(), READABLE)
            | when(pipe.writers.ends.is_empty() && self.was_paired(), HUNG_UP);
        let writing = when(pipe.room() > 0, WRITABLE) | when(pipe.readers.ends.is_empty(), FAILED);
        when(self.mode != O_WRONLY, reading) | when(self.mode != O_RDONLY, writing)
    }
}

/// A pipe to which the kernel writes.
pub(in crate::kernel) struct InputPipe(SharedPipe);

impl InputPipe {
    pub(in crate::kernel) fn is_empty(&self) -> bool {
        self.0.borrow().pages.is_empty()
    }

    /// Whether a thread waits for input.
    pub(in crate::kernel) fn is_awaited(&self, objects: &ObjectTable) -> bool {
        let pipe = self.0.borrow();
        pipe.readers
            .ends
            .iter()
            .any(|end| objects.peek(*end).is_some_and(|object| !object.waiters.is_empty()))
    }

    /// Writes at most a page to the empty pipe.
    pub(in crate::kernel) fn write(&self, objects: &mut ObjectTable, bytes: Vec<u8>) {
        let mut pipe = self.0.borrow_mut();
        pipe.pages.push_back(PipePage { bytes, read: 0, is_packet: false });
        pipe.readers.ends.iter().for_each(|end| objects.wake(*end, READABLE));
    }
}

impl ObjectTable {
    /// Opens the reading end of a pipe whose writing end has no descriptor, and stays open until the program ends.
    pub(super) fn open_input_pipe(&mut self, caller: &mut Caller) -> CallResult<InputPipe> {
        let pipe = self.new_pipe(None);
        let reader = self.create_end(caller, &pipe, O_RDONLY);
        self.create_end(caller, &pipe, O_WRONLY);
        self.add_descriptor(caller, reader, 0, false)?;
        Ok(InputPipe(pipe))
    }

    fn pipe_end(&self, id: ObjectId) -> CallResult<&PipeEnd> {
        match self.peek(id).map(|object| &object.kind) {
            Some(ObjectKind::Pipe(end)) => Ok(end),
            _ => Err(Errno(EBADF)),
        }
    }

    pub(super) fn pipe_of(&self, id: ObjectId) -> CallResult<SharedPipe> {
        Ok(self.pipe_end(id)?.pipe.clone())
    }

    pub(in crate::kernel) fn fifo_inode(&self, id: ObjectId) -> Option<InodeId> {
        self.pipe_end(id).ok()?.pipe.borrow().fifo
    }

    fn new_pipe(&self, fifo: Option<InodeId>) -> SharedPipe {
        let number = self.next_id();
        Rc::new(RefCell::new(PipeBuffer { capacity: PIPE_CAPACITY, number, fifo, ..PipeBuffer::default() }))
    }

    fn create_end(&mut self, caller: &Caller, pipe: &SharedPipe, flags: i32) -> ObjectId {
        let (mode, mut unpaired_at) = (flags & O_ACCMODE, None);
        let PipeBuffer { readers, writers, .. } = &mut *pipe.borrow_mut();
        for (side, is_own) in [(readers, mode != O_WRONLY), (writers, mode != O_RDONLY)] {
            if is_own {
                side.ends.push(self.next_id());
                side.opened += 1;
            } else if side.ends.is_empty() {
                unpaired_at = Some(side.opened);
            }
        }
        self.notify(Awaited::FifoPeer);
        self.create(caller, ObjectKind::Pipe(PipeEnd { pipe: pipe.clone(), mode, unpaired_at }), flags)
    }

    /// Opens another end of a pipe, by its path in `/proc/self/fd`.
    pub(in crate::kernel) fn reopen_pipe(
        &mut self,
        caller: &mut Caller,
        id: ObjectId,
        flags: i32,
    ) -> CallResult {
        let end = self.create_end(caller, &self.pipe_of(id)?, flags | LARGE_FILE);
        self.add_descriptor(caller, end, 0, flags & O_CLOEXEC != 0)
    }

    /// Opens a FIFO. Without `O_NONBLOCK`, that waits until its other side is opened too.
    pub(in crate::kernel) fn open_fifo(
        &mut self,
        caller: &mut Caller,
        inode: InodeId,
        flags: i32,
    ) -> CallResult {
        let id = match caller.call.held {
            Some((_, id)) => id,
            None => {
                let open = (0..self.next_id()).rfind(|id| self.fifo_inode(*id) == Some(inode));
                let pipe = open.map_or_else(|| Ok(self.new_pipe(Some(inode))), |id| self.pipe_of(id))?;
                if flags & O_ACCMODE == O_ACCMODE || flags & O_DIRECT != 0 {
                    return Err(Errno(EINVAL));
                }
                if flags & (O_ACCMODE | O_NONBLOCK) == O_WRONLY | O_NONBLOCK
                    && pipe.borrow().readers.ends.is_empty()
                {
                    return Err(Errno(ENXIO));
                }
                self.create_end(caller, &pipe, flags | LARGE_FILE)
            }
        };
        self.hold(caller, None, id);
        if flags & O_NONBLOCK == 0 && !self.pipe_end(id)?.was_paired() {
            return Err(Wait(Awaited::FifoPeer));
        }
        self.add_descriptor(caller, id, 0, flags & O_CLOEXEC != 0)
    }

    fn open_pipe(&mut self, caller: &mut Caller, to: usize, flags: PipeFlags) -> CallResult {
        caller.put_free_pair(to)?;
        let pipe = self.new_pipe(None);
        for status in [O_RDONLY | flags.bits() & !O_DIRECT, O_WRONLY | flags.bits()] {
            let id = self.create_end(caller, &pipe, status);
            self.add_descriptor(caller, id, 0, flags.has(O_CLOEXEC))?;
        }
        Ok(0)
    }

    pub(super) fn close_pipe(&mut self, id: ObjectId, end: &PipeEnd) {
        let PipeBuffer { readers, writers, .. } = &mut *end.pipe.borrow_mut();
        readers.ends.retain(|end| *end != id);
        writers.ends.retain(|end| *end != id);
        if readers.ends.is_empty() || writers.ends.is_empty() {
            readers.ends.iter().chain(&writers.ends).for_each(|end| self.edge(*end));
        }
    }

    pub(super) fn read_pipe(
        &mut self,
        caller: &mut Caller,
        id: ObjectId,
        buffers: IoBuffers,
        most: usize,
    ) -> CallResult {
        let pipe = self.pipe_of(id)?;
        let count = self.peek_pipe(caller, &pipe.borrow(), buffers, most)?;
        self.consume_pipe(&mut pipe.borrow_mut(), count as usize);
        Ok(count)
    }

    /// Copies what a read of `most` bytes gets, and leaves it in the pipe.
    pub(super) fn peek_pipe(
        &mut self,
        caller: &mut Caller,
        pipe: &PipeBuffer,
        buffers: IoBuffers,
        most: usize,
    ) -> CallResult {
        if most > 0 && pipe.pages.is_empty() && !pipe.writers.ends.is_empty() {
            return Err(Errno(EAGAIN));
        }
        caller.scratch.clear();
        for page in &pipe.pages {
            let unread = &page.bytes[page.read..];
            caller.scratch.extend_from_slice(&unread[..unread.len().min(most - caller.scratch.len())]);
            if page.is_packet || caller.scratch.len() == most {
                break;
            }
        }
        caller.scatter(buffers)
    }

    pub(super) fn consume_pipe(&mut self, pipe: &mut PipeBuffer, mut count: usize) {
        let was_full = pipe.room() == 0;
        while let Some(page) = pipe.pages.front_mut().filter(|_| count > 0) {
            let taken = count.min(page.bytes.len() - page.read);
            page.read += taken;
            count -= taken;
            if page.is_packet || page.read == page.bytes.len() {
                pipe.pages.pop_front();
            }
        }
        if was_full && pipe.room() > 0 {
            pipe.writers.ends.iter().for_each(|end| self.wake(*end, WRITABLE));
        }
    }

    /// Writes as many as fit of the `left` bytes that the call has not transferred yet.
    pub(super) fn write_pipe(
        &mut self,
        caller: &mut Caller,
        id: ObjectId,
        buffers: IoBuffers,
        left: usize,
    ) -> CallResult {
        if left == 0 {
            return Ok(0);
        }
        let (pipe, is_packet) = (self.pipe_of(id)?, self.get(id)?.flags & O_DIRECT != 0);
        let (mut pipe, odd) = (pipe.borrow_mut(), left % PIPE_BUF);
        let fits =
            pipe.pages.back().is_some_and(|last| !last.is_packet && last.bytes.len() + odd <= PIPE_BUF);
        let merged = if fits { odd } else { 0 };
        let room = match pipe.check_room() {
            Err(Errno(EAGAIN)) if merged > 0 => 0,
            room => room?,
        };
        let count = caller.gather(buffers, merged + room)?;
        let (first, rest) = caller.scratch.split_at(merged);
        if let Some(last) = pipe.pages.back_mut() {
            last.bytes.extend_from_slice(first);
        }
        pipe.pages.extend(rest.chunks(PIPE_BUF).map(|bytes| PipePage {
            bytes: bytes.to_vec(),
            read: 0,
            is_packet,
        }));
        pipe.readers.ends.iter().for_each(|end| self.wake(*end, READABLE));
        Ok(count as i64)
    }

    pub(super) fn resize_pipe(&mut self, id: ObjectId, wanted: u32) -> CallResult {
        let pipe = self.pipe_of(id)?;
        let mut pipe = pipe.borrow_mut();
        let capacity = PIPE_BUF.max(wanted.checked_next_power_of_two().ok_or(Errno(EINVAL))? as usize);
        if capacity > LARGEST_CAPACITY {
            return Err(Errno(EPERM));
        }
        if capacity < PIPE_BUF * pipe.pages.len() {
            return Err(Errno(EBUSY));
        }
        pipe.capacity = capacity;
        pipe.writers.ends.iter().for_each(|end| self.wake(*end, WRITABLE));
        Ok(capacity as i64)
    }
}
