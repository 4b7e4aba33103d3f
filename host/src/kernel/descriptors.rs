//! File descriptors and what they refer to, and `read` and `write` for every kind of object.

use super::CallStop::{Errno, Wait};
use super::console::ConsoleKind;
use super::files::OpenInode;
use super::network::SocketObject;
use super::poll::EpollWatch;
use super::ring::RingObject;
use super::{CallResult, Kernel};
use libc::*;
use std::collections::{BTreeMap, VecDeque};

/// Maximum number of descriptors of a program.
pub(super) const DESCRIPTORS: usize = 65_536;
/// The capacity of a pipe in bytes.
pub(super) const PIPE_CAPACITY: usize = 64 << 10;
/// Maximum number of bytes that one call transfers.
const LONGEST_TRANSFER: usize = 1 << 30;

/// An open object, by number. Numbers are not reused, so that a stale one finds nothing.
pub(super) type ObjectId = usize;

pub(super) enum ObjectKind {
    Console(ConsoleKind),
    Null,
    Random,
    File(OpenInode),
    Socket(SocketObject),
    /// One end of a pipe or of a pair of sockets, with the bytes that it can read.
    Channel {
        unread: VecDeque<u8>,
        other: ObjectId,
        is_ended: bool,
        /// For datagrams, the length of each one in `unread`.
        lengths: Option<VecDeque<usize>>,
    },
    /// An `eventfd`.
    Counter {
        count: u64,
        is_semaphore: bool,
    },
    /// A `timerfd`.
    Timer {
        clock: i32,
        due: Option<u64>,
        period: u64,
    },
    /// A `signalfd` for a set of signals.
    Signals(u64),
    Epoll(Vec<EpollWatch>),
    Ring(Box<RingObject>),
}

pub(super) struct OpenObject {
    pub(super) kind: ObjectKind,
    pub(super) is_nonblocking: bool,
    /// Counts the events that an edge-triggered watch reports.
    pub(super) edges: u64,
    /// Number of descriptors and of operations in rings that refer to it.
    pub(super) references: u32,
}

#[derive(Default)]
pub(super) struct DescriptorTable {
    descriptors: Vec<Option<ObjectId>>,
    pub(super) objects: Vec<Option<OpenObject>>,
    /// The options of sockets by level and name, so that programs read what they have set.
    pub(super) options: BTreeMap<(ObjectId, i32, i32), Vec<u8>>,
    /// The timers and rings, which make progress without a call.
    pub(super) active: Vec<ObjectId>,
}

/// The memory that a call reads from or writes to.
#[derive(Clone, Copy, Debug)]
pub(super) enum IoBuffers {
    /// An address and a length.
    One(usize, usize),
    /// The address and the length of an array of `iovec`.
    Vector(usize, usize),
}

impl IoBuffers {
    pub(super) fn vector(address: usize, count: usize) -> Self {
        IoBuffers::Vector(address, count as u32 as usize)
    }

    fn count(self) -> usize {
        if let IoBuffers::Vector(_, count) = self { count } else { 1 }
    }
}

impl Kernel {
    #[inline]
    fn buffer(&mut self, buffers: IoBuffers, index: usize) -> CallResult<(usize, usize)> {
        match buffers {
            IoBuffers::One(address, length) => Ok((address, length)),
            IoBuffers::Vector(array, _) => {
                Ok((self.get_word(array + 16 * index)?, self.get_word(array + 16 * index + 8)?))
            }
        }
    }

    #[inline]
    pub(super) fn length_of(&mut self, buffers: IoBuffers) -> CallResult<usize> {
        let add =
            |sum: usize, index| Ok(sum.saturating_add(self.buffer(buffers, index)?.1).min(LONGEST_TRANSFER));
        (0..buffers.count()).try_fold(0, add)
    }

    /// Fills `scratch` with at most `most` bytes, from those on that the call has not transferred yet.
    #[inline]
    pub(super) fn gather(&mut self, buffers: IoBuffers, most: usize) -> CallResult<usize> {
        self.scratch.clear();
        let mut skip = self.call.progress;
        for index in 0..buffers.count() {
            let (address, length) = self.buffer(buffers, index)?;
            let skipped = skip.min(length);
            skip -= skipped;
            let taken = (length - skipped).min(most.min(LONGEST_TRANSFER) - self.scratch.len());
            self.scratch.extend_from_slice(self.space.bytes(address + skipped, taken)?);
        }
        Ok(self.scratch.len())
    }

    /// Copies as much of `scratch` to the buffers as fits.
    #[inline]
    pub(super) fn scatter(&mut self, buffers: IoBuffers) -> CallResult {
        let mut done = 0;
        for index in 0..buffers.count() {
            let (address, length) = self.buffer(buffers, index)?;
            let length = length.min(self.scratch.len() - done);
            self.space.bytes(address, length)?.copy_from_slice(&self.scratch[done..done + length]);
            done += length;
        }
        Ok(done as i64)
    }

    #[inline]
    pub(super) fn object_id(&self, fd: i32) -> CallResult<ObjectId> {
        self.program.descriptors.descriptors.get(fd as usize).copied().flatten().ok_or(Errno(EBADF))
    }

    #[inline]
    pub(super) fn object(&mut self, id: ObjectId) -> CallResult<&mut OpenObject> {
        self.program.descriptors.objects.get_mut(id).and_then(Option::as_mut).ok_or(Errno(EBADF))
    }

    /// Notes an event of an object, if it still exists.
    #[inline]
    pub(super) fn edge(&mut self, id: ObjectId) {
        if let Ok(object) = self.object(id) {
            object.edges += 1;
        }
        self.turn.has_changed = true;
    }

    /// Creates an object and returns its descriptor.
    pub(super) fn open_object(&mut self, kind: ObjectKind, flags: i32) -> CallResult {
        let table = &mut self.program.descriptors;
        let id = table.objects.len();
        if matches!(kind, ObjectKind::Timer { .. } | ObjectKind::Ring(_)) {
            table.active.push(id);
        }
        table.objects.push(Some(OpenObject {
            kind,
            is_nonblocking: flags & O_NONBLOCK != 0,
            edges: 0,
            references: 0,
        }));
        self.add_descriptor(id, 0)
    }

    fn add_descriptor(&mut self, id: ObjectId, lowest: usize) -> CallResult {
        let descriptors = &mut self.program.descriptors.descriptors;
        let is_free = |fd: &usize| descriptors.get(*fd).is_none_or(Option::is_none);
        let fd = (lowest..DESCRIPTORS).find(is_free).ok_or(Errno(EMFILE))?;
        descriptors.resize(descriptors.len().max(fd + 1), None);
        descriptors[fd] = Some(id);
        self.object(id)?.references += 1;
        Ok(fd as i64)
    }

    pub(super) fn open_console(&mut self) {
        for kind in [
            ObjectKind::Null,
            ObjectKind::Console(ConsoleKind::Output),
            ObjectKind::Console(ConsoleKind::Errors),
        ] {
            self.open_object(kind, 0).expect("a new program has free descriptors");
        }
    }

    pub(super) fn close(&mut self, fd: i32) -> CallResult {
        let id = self.object_id(fd)?;
        self.program.descriptors.descriptors[fd as usize] = None;
        self.release(id);
        Ok(0)
    }

    /// Removes a reference to an object, and the object with the last one.
    pub(super) fn release(&mut self, id: ObjectId) {
        let Ok(object) = self.object(id) else { return };
        object.references -= 1;
        if object.references == 0 {
            self.destroy(id);
        }
    }

    fn destroy(&mut self, id: ObjectId) {
        self.program.descriptors.active.retain(|active| *active != id);
        self.turn.has_changed = true;
        match self.program.descriptors.objects[id].take().map(|object| object.kind) {
            Some(ObjectKind::Socket(socket)) => self.close_socket(&socket),
            Some(ObjectKind::Channel { other, .. }) => self.end_channel(other),
            Some(ObjectKind::Ring(ring)) => ring.objects().for_each(|held| self.release(held)),
            _ => {}
        }
    }

    pub(super) fn close_all(&mut self) {
        (0..self.program.descriptors.objects.len()).for_each(|id| self.destroy(id));
    }

    /// Lets the end `id` of a channel read the end of its bytes.
    pub(super) fn end_channel(&mut self, id: ObjectId) {
        if let Ok(OpenObject { kind: ObjectKind::Channel { is_ended, .. }, .. }) = self.object(id) {
            *is_ended = true;
        }
        self.edge(id);
    }

    pub(super) fn duplicate_to(&mut self, fd: i32, new: i32) -> CallResult {
        let id = self.object_id(fd)?;
        if new == fd {
            return Ok(new.into());
        }
        // The new descriptor need not have been open.
        let _ = self.close(new);
        self.add_descriptor(id, new as usize)
    }

    pub(super) fn fcntl(&mut self, fd: i32, command: i32, argument: usize) -> CallResult {
        let id = self.object_id(fd)?;
        let object = self.object(id)?;
        match command {
            F_DUPFD | F_DUPFD_CLOEXEC => self.add_descriptor(id, argument as u32 as usize),
            F_GETFD => Ok(FD_CLOEXEC.into()),
            F_GETFL => {
                let flags = if let ObjectKind::File(file) = &object.kind { file.flags } else { O_RDWR };
                Ok((flags & !O_NONBLOCK | if object.is_nonblocking { O_NONBLOCK } else { 0 }).into())
            }
            F_SETFL => {
                object.is_nonblocking = argument as i32 & O_NONBLOCK != 0;
                Ok(0)
            }
            F_GETLK | F_OFD_GETLK => self.put(argument, &(F_UNLCK as i16).to_ne_bytes()).map(|()| 0),
            F_SETFD | F_SETLK | F_SETLKW | F_OFD_SETLK | F_OFD_SETLKW => Ok(0),
            _ => Err(Errno(EINVAL)),
        }
    }

    pub(super) fn ioctl(&mut self, fd: i32, request: u32, argument: usize) -> CallResult {
        let id = self.object_id(fd)?;
        match request.into() {
            FIONBIO => self.object(id)?.is_nonblocking = self.get_u32(argument)? != 0,
            FIOCLEX => {}
            _ => return Err(Errno(ENOTTY)),
        }
        Ok(0)
    }

    /// Creates a pipe or a pair of sockets. Both work in each direction here.
    pub(super) fn pipe(&mut self, to: usize, flags: i32, has_datagrams: bool) -> CallResult {
        let (first, lengths) = (self.program.descriptors.objects.len(), has_datagrams.then(VecDeque::new));
        for (place, other) in [(to, first + 1), (to + 4, first)] {
            let fd = self.open_object(
                ObjectKind::Channel {
                    unread: VecDeque::new(),
                    other,
                    is_ended: false,
                    lengths: lengths.clone(),
                },
                flags,
            )?;
            self.put(place, &(fd as i32).to_ne_bytes())?;
        }
        Ok(0)
    }

    /// Turns `EAGAIN` into a wait if the object blocks. A socket may have a timeout for that.
    #[inline]
    pub(super) fn blocking(&mut self, id: ObjectId, is_write: bool, result: CallResult) -> CallResult {
        if result != Err(Errno(EAGAIN)) || self.object(id)?.is_nonblocking {
            return result;
        }
        let ObjectKind::Socket(socket) = &self.object(id)?.kind else { return Err(Wait) };
        let timeout = socket.timeouts[usize::from(is_write)];
        self.wait_at_most(timeout).and(result)
    }

    #[inline]
    pub(super) fn read(&mut self, fd: i32, buffers: IoBuffers, at: Option<u64>) -> CallResult {
        let id = self.object_id(fd)?;
        let result = self.read_object(id, buffers, at, 0);
        self.blocking(id, false, result)
    }

    /// Writes to a descriptor. A blocking write to a stream returns only when all bytes were taken, or on an error.
    #[inline]
    pub(super) fn write(&mut self, fd: i32, buffers: IoBuffers, at: Option<u64>) -> CallResult {
        let id = self.object_id(fd)?;
        let mut result = self.write_object(id, buffers, at, 0);
        if let OpenObject { kind: ObjectKind::File(_), .. } | OpenObject { is_nonblocking: true, .. } =
            self.object(id)?
        {
            return result;
        }
        if let Ok(count) = result {
            self.call.progress += count as usize;
            let is_complete = self.call.progress >= self.length_of(buffers)?;
            result = if is_complete { Ok(self.call.progress as i64) } else { Err(Errno(EAGAIN)) };
        }
        match self.blocking(id, true, result) {
            Err(Errno(_)) if self.call.progress > 0 => Ok(self.call.progress as i64),
            result => result,
        }
    }

    /// Reads without waiting for a peer. `flags` are those of `recv`.
    pub(super) fn read_object(
        &mut self,
        id: ObjectId,
        buffers: IoBuffers,
        at: Option<u64>,
        flags: i32,
    ) -> CallResult {
        let (most, now) = (self.length_of(buffers)?, self.now());
        self.scratch.clear();
        let object = self.program.descriptors.objects[id].as_mut().ok_or(Errno(EBADF))?;
        match &mut object.kind {
            ObjectKind::Console(_) | ObjectKind::Null => {}
            ObjectKind::Random => self.scratch.resize_with(most, || self.random.next() as u8),
            ObjectKind::File(_) => self.read_file(id, most, at)?,
            ObjectKind::Socket(_) => self.read_socket(id, most, flags & MSG_PEEK != 0)?,
            ObjectKind::Channel { unread, other, is_ended, lengths } => {
                if !*is_ended && lengths.as_ref().map_or(unread.is_empty(), VecDeque::is_empty) {
                    return Err(Errno(EAGAIN));
                }
                let (other, was_full) = (*other, unread.len() >= PIPE_CAPACITY);
                let count = lengths
                    .as_ref()
                    .and_then(VecDeque::front)
                    .map_or(unread.len().min(most), |length| *length);
                self.scratch.extend_from_slice(&unread.make_contiguous()[..count]);
                if flags & MSG_PEEK == 0 {
                    unread.drain(..count);
                    lengths.as_mut().map(VecDeque::pop_front);
                }
                if was_full {
                    self.edge(other);
                }
            }
            ObjectKind::Counter { count: 0, .. } => return Err(Errno(EAGAIN)),
            ObjectKind::Counter { count, is_semaphore } => {
                let taken = if *is_semaphore { 1 } else { *count };
                *count -= taken;
                self.scratch.extend(taken.to_ne_bytes());
            }
            ObjectKind::Timer { due, period, .. } => {
                let expired = due.filter(|due| *due <= now).ok_or(Errno(EAGAIN))?;
                let count = (now - expired).checked_div(*period).map(|missed| missed + 1);
                *due = count.map(|count| expired + count * *period);
                object.edges += 1;
                self.scratch.extend(count.unwrap_or(1).to_ne_bytes());
            }
            ObjectKind::Signals(set) => {
                let signal = self.program.signals.take(*set).ok_or(Errno(EAGAIN))?;
                object.edges += 1;
                self.scratch.extend(signal.to_ne_bytes());
                self.scratch.resize(size_of::<signalfd_siginfo>(), 0);
            }
            ObjectKind::Epoll(_) | ObjectKind::Ring(_) => return Err(Errno(EINVAL)),
        }
        self.scatter(buffers)
    }

    /// Writes without waiting for a peer. `flags` are those of `open` that apply to this write only.
    pub(super) fn write_object(
        &mut self,
        id: ObjectId,
        buffers: IoBuffers,
        at: Option<u64>,
        flags: i32,
    ) -> CallResult {
        match self.object(id)?.kind {
            ObjectKind::File(_) => self.write_file(id, buffers, at, flags),
            ObjectKind::Socket(_) => self.write_socket(id, buffers, None),
            ObjectKind::Null | ObjectKind::Random => self.length_of(buffers).map(|length| length as i64),
            ObjectKind::Console(console) => {
                let count = self.gather(buffers, usize::MAX)?;
                self.print(console);
                Ok(count as i64)
            }
            ObjectKind::Channel { other, .. } => {
                let count = self.gather(buffers, 4 * PIPE_CAPACITY)?;
                let Some(OpenObject {
                    kind: ObjectKind::Channel { unread, is_ended: false, lengths, .. },
                    ..
                }) = &mut self.program.descriptors.objects[other]
                else {
                    return Err(Errno(EPIPE));
                };
                // A write that finds room may exceed the capacity, so that datagrams and short writes stay whole.
                if unread.len() >= PIPE_CAPACITY {
                    return Err(Errno(EAGAIN));
                }
                unread.extend(&self.scratch);
                lengths.iter_mut().for_each(|lengths| lengths.push_back(count));
                self.edge(other);
                Ok(count as i64)
            }
            ObjectKind::Counter { .. } => {
                self.gather(buffers, 8)?;
                let added = u64::from_ne_bytes(*self.scratch.first_chunk().ok_or(Errno(EINVAL))?);
                if let ObjectKind::Counter { count, .. } = &mut self.object(id)?.kind {
                    *count = count.saturating_add(added);
                }
                self.edge(id);
                Ok(8)
            }
            _ => Err(Errno(EINVAL)),
        }
    }

    pub(super) fn set_timer_object(&mut self, fd: i32, flags: i32, new: usize, old: usize) -> CallResult {
        let id = self.object_id(fd)?;
        let ObjectKind::Timer { clock, .. } = self.object(id)?.kind else { return Err(Errno(EINVAL)) };
        let period = self.get_time(new)?.ok_or(Errno(EFAULT))?;
        let time = self.get_time(new + 16)?.filter(|time| *time != 0);
        let timeout =
            time.map(|time| if flags & TFD_TIMER_ABSTIME == 0 { time } else { self.until(clock, time) });
        let due = timeout.map(|timeout| self.now().saturating_add(timeout));
        self.object(id)?.kind = ObjectKind::Timer { clock, due, period };
        self.edge(id);
        if old == 0 { Ok(0) } else { self.put_fields(old, size_of::<itimerspec>(), &[]) }
    }

    /// Returns when the next timer, or the next operation of a ring, is due.
    pub(super) fn descriptors_deadline(&self) -> Option<u64> {
        let table = &self.program.descriptors;
        let deadlines = table.active.iter().filter_map(|id| match &table.objects[*id].as_ref()?.kind {
            // A timer stays expired until it is read. Waiting calls have seen it if it was so when the turn began.
            ObjectKind::Timer { due, .. } => due.filter(|due| *due > self.turn.began),
            ObjectKind::Ring(ring) => ring.next_attempt(),
            _ => None,
        });
        deadlines.min()
    }
}
