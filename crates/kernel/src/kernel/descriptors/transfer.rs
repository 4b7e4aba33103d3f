//! `read`, `write` and their variants, for every kind of object.

use super::IoBuffers::{self, One};
use super::ObjectKind;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::arguments::{Address, CallArgument, Fd, Length, Offset, flags};
use crate::kernel::base::{ObjectId, WRITABLE};
use crate::kernel::calls::calls;
use crate::kernel::sockets::{MessageFlags, OutgoingMessage, ReceivedMessage};
use crate::kernel::{Awaited, CallResult, Kernel};
use libc::*;

const RWF_NOSIGNAL: i32 = 0x100;

flags! {
    pub(in crate::kernel) struct TransferFlags {
        modelled: [RWF_DSYNC, RWF_SYNC, RWF_APPEND, RWF_NOAPPEND, RWF_NOWAIT, RWF_NOSIGNAL],
        ignored: [RWF_HIPRI | RWF_DONTCACHE => "they affect only performance"],
        refused: [RWF_ATOMIC],
        otherwise: EOPNOTSUPP,
    }
}

calls! { |kernel, _|
    SYS_read(fd: Fd, to: Address, length: Length) => kernel.read(fd, One(to, length), None);
    SYS_readv(fd: Fd, to: Address, count: Length) => kernel.read(fd, IoBuffers::vector(to, count), None);
    SYS_pread64(fd: Fd, to: Address, length: Length, at: Offset) =>
        kernel.read(fd, One(to, length), Some(at as u64));
    SYS_preadv(fd: Fd, to: Address, count: Length, at: Offset) =>
        kernel.read(fd, IoBuffers::vector(to, count), Some(at as u64));
    /// With `RWF_NOWAIT`, a read of a file still waits for the disk.
    SYS_preadv2(fd: Fd, to: Address, count: Length, at: Offset, _: Offset, flags: TransferFlags) =>
        kernel.read_with(fd, IoBuffers::vector(to, count), (at != -1).then_some(at as u64), flags);
    SYS_write(fd: Fd, from: Address, length: Length) => kernel.write(fd, One(from, length), None);
    SYS_writev(fd: Fd, from: Address, count: Length) => kernel.write(fd, IoBuffers::vector(from, count), None);
    SYS_pwrite64(fd: Fd, from: Address, length: Length, at: Offset) =>
        kernel.write(fd, One(from, length), Some(at as u64));
    SYS_pwritev(fd: Fd, from: Address, count: Length, at: Offset) =>
        kernel.write(fd, IoBuffers::vector(from, count), Some(at as u64));
    SYS_pwritev2(fd: Fd, from: Address, count: Length, at: Offset, _: Offset, flags: TransferFlags) =>
        kernel.write_with(fd, IoBuffers::vector(from, count), (at != -1).then_some(at as u64), flags);
}

impl Kernel {
    /// Turns `EAGAIN` into a wait if the object blocks. A socket may have a timeout for that.
    #[inline]
    pub(in crate::kernel) fn blocking(
        &mut self,
        id: ObjectId,
        is_write: bool,
        result: CallResult,
    ) -> CallResult {
        if !matches!(result, Err(Errno(EAGAIN))) || self.objects.get(id)?.is_nonblocking {
            return result;
        }
        let timeout = self
            .sockets()
            .socket_options(id)
            .ok()
            .and_then(|options| options.timeouts[usize::from(is_write)]);
        self.caller.wait_at_most(Awaited::Object(id), timeout).and(result)
    }

    /// Returns the object of a descriptor, if it can transfer the buffers at this offset.
    #[inline]
    fn object_at(&mut self, fd: i32, buffers: IoBuffers, at: Option<u64>) -> CallResult<ObjectId> {
        let Some(at) = at else { return self.caller.object_id(fd) };
        let at = i64::try_from(at).map_err(|_| Errno(EINVAL))?;
        let id = self.caller.object_id(fd)?;
        if !self.objects.get(id)?.kind.is_seekable() {
            return Err(Errno(ESPIPE));
        }
        at.checked_add(self.caller.length_of(buffers)? as i64).map(|_| id).ok_or(Errno(EINVAL))
    }

    #[inline]
    pub(in crate::kernel) fn read(&mut self, fd: i32, buffers: IoBuffers, at: Option<u64>) -> CallResult {
        self.read_with(fd, buffers, at, TransferFlags::default())
    }

    #[inline]
    pub(in crate::kernel) fn read_with(
        &mut self,
        fd: i32,
        buffers: IoBuffers,
        at: Option<u64>,
        flags: TransferFlags,
    ) -> CallResult {
        let id = self.object_at(fd, buffers, at)?;
        if flags.has(RWF_NOWAIT) {
            self.read_object(id, buffers, at)
        } else if self.objects.get(id)?.kind.is_socket() {
            self.with_sockets(|call| call.read_socket(id, buffers))
        } else if let Some(end) = self.objects.terminal(id)
            && self.objects.get(id)?.is_readable()
        {
            self.terminals().read(id, end, buffers)
        } else {
            let result = self.read_object(id, buffers, at);
            self.blocking(id, false, result)
        }
    }

    #[inline]
    pub(in crate::kernel) fn write(&mut self, fd: i32, buffers: IoBuffers, at: Option<u64>) -> CallResult {
        self.write_with(fd, buffers, at, TransferFlags::default())
    }

    #[inline]
    pub(in crate::kernel) fn write_with(
        &mut self,
        fd: i32,
        buffers: IoBuffers,
        at: Option<u64>,
        flags: TransferFlags,
    ) -> CallResult {
        let id = self.object_at(fd, buffers, at)?;
        if flags.has(RWF_NOWAIT) || self.objects.get(id)?.kind.is_seekable() {
            return self.write_once(id, buffers, at, flags);
        }
        match self.objects.get(id)?.kind.is_socket() && !flags.has(RWF_NOSIGNAL) {
            true => self.with_sockets(|call| call.write_socket(id, buffers)),
            false => self.write_fully(id, buffers, flags),
        }
    }

    /// Attempts a write with the flags of `pwritev2`, and raises `SIGPIPE` where Linux does.
    #[inline]
    pub(in crate::kernel) fn write_once(
        &mut self,
        id: ObjectId,
        buffers: IoBuffers,
        at: Option<u64>,
        flags: TransferFlags,
    ) -> CallResult {
        if self.objects.get(id)?.kind.is_socket() {
            let flags =
                MessageFlags::decode(if flags.has(RWF_NOSIGNAL) { MSG_NOSIGNAL as usize } else { 0 })?;
            return self.with_sockets(|call| call.try_send(id, &OutgoingMessage::new(buffers, flags)));
        }
        let status = if flags.bits() == 0 { 0 } else { self.status_for_write(id, flags)? };
        let object = self.objects.get(id)?;
        let suspended = if flags.has(RWF_NOAPPEND) { object.flags & O_APPEND } else { 0 };
        object.flags &= !suspended;
        let result = self.write_object(id, buffers, at, status);
        self.objects.get(id)?.flags |= suspended;
        if matches!(result, Err(Errno(EPIPE))) && !flags.has(RWF_NOSIGNAL) {
            self.caller.process.signal_caller(SIGPIPE, &mut self.objects);
        }
        result
    }

    /// Translates the flags of one write to those of `open`.
    fn status_for_write(&mut self, id: ObjectId, flags: TransferFlags) -> CallResult<i32> {
        let object = self.objects.get(id)?;
        if flags.has(RWF_NOAPPEND) && flags.has(RWF_APPEND) {
            return Err(Errno(EINVAL));
        }
        if flags.has(RWF_NOWAIT) && matches!(object.kind, ObjectKind::File(_)) && object.flags & O_DIRECT == 0
        {
            return Err(Errno(EOPNOTSUPP));
        }
        let pairs = [(RWF_DSYNC, O_DSYNC), (RWF_SYNC, O_SYNC), (RWF_APPEND, O_APPEND)];
        Ok(pairs.iter().filter(|(flag, _)| flags.has(*flag)).fold(0, |all, (_, status)| all | status))
    }

    /// Continues a write. If the object blocks, it ends only when all bytes were taken, or on an error.
    #[inline]
    fn write_fully(&mut self, id: ObjectId, buffers: IoBuffers, flags: TransferFlags) -> CallResult {
        let mut result = self.write_once(id, buffers, None, flags);
        if self.caller.call.transferred == 0 && self.objects.get(id)?.is_nonblocking {
            return result;
        }
        if let Ok(count) = result {
            self.caller.call.transferred += count as usize;
            let is_complete = self.caller.call.transferred >= self.caller.length_of(buffers)?;
            result = if is_complete { Ok(self.caller.call.transferred as i64) } else { Err(Errno(EAGAIN)) };
        }
        match self.blocking(id, true, result) {
            Err(Errno(_)) if self.caller.call.transferred > 0 => Ok(self.caller.call.transferred as i64),
            result => result,
        }
    }

    /// Reads without waiting for a peer.
    pub(in crate::kernel) fn read_object(
        &mut self,
        id: ObjectId,
        buffers: IoBuffers,
        at: Option<u64>,
    ) -> CallResult {
        let most = self.caller.length_of(buffers)?;
        self.caller.scratch.clear();
        let object = self.objects.objects[id].as_mut();
        let object = object.filter(|object| object.is_readable()).ok_or(Errno(EBADF))?;
        match &mut object.kind {
            ObjectKind::Epoll(_) | ObjectKind::Ring(_) | ObjectKind::Process(_) => return Err(Errno(EINVAL)),
            _ if most == 0 && matches!(buffers, IoBuffers::Vector(..)) => {}
            ObjectKind::Console(_) | ObjectKind::Null => {}
            ObjectKind::Zero { .. } => self.caller.scratch.resize(most, 0),
            ObjectKind::Random => self.caller.scratch.resize_with(most, || self.random.next() as u8),
            ObjectKind::File(_) => self.with_files(|call| call.read_file(id, buffers, at))?,
            ObjectKind::Socket(_) | ObjectKind::Unix(_) | ObjectKind::Netlink(_) if most == 0 => {}
            ObjectKind::Socket(_) | ObjectKind::Unix(_) | ObjectKind::Netlink(_) => {
                return self.with_sockets(|call| {
                    call.try_receive(id, buffers, MessageFlags::default(), &mut ReceivedMessage::default())
                });
            }
            ObjectKind::Pipe(_) => return self.objects.read_pipe(&mut self.caller, id, buffers, most),
            &mut ObjectKind::Terminal(end) => return self.terminals().read_once(end, buffers),
            ObjectKind::Counter(counter) => {
                self.caller.scratch.extend(counter.take(most)?.to_ne_bytes());
                self.objects.wake(id, WRITABLE);
            }
            ObjectKind::Timer(_) => self.objects.read_timer(&mut self.caller, id, most)?,
            &mut ObjectKind::Signals(set) => self.caller.read_signals(set, most)?,
            ObjectKind::Watcher(watcher) => {
                let events = watcher.take(most)?;
                self.caller.scratch.extend(events);
            }
        }
        self.caller.scatter(buffers)
    }

    /// Attempts a write to an object that is no socket. `flags` are those of `open` that apply to this write only.
    fn write_object(&mut self, id: ObjectId, buffers: IoBuffers, at: Option<u64>, flags: i32) -> CallResult {
        let length = self.caller.length_of(buffers)?;
        let object = self.objects.get(id)?;
        match object.kind {
            _ if !object.is_writable() => Err(Errno(EBADF)),
            ObjectKind::File(_) => self.with_files(|call| call.write_file(id, buffers, at, flags)),
            ObjectKind::Zero { is_full: true } => Err(Errno(ENOSPC)),
            ObjectKind::Zero { .. } | ObjectKind::Null | ObjectKind::Random => Ok(length as i64),
            ObjectKind::Console(console) => {
                let count = self.caller.gather(buffers, length)?;
                self.print_for_caller(console);
                Ok(count as i64)
            }
            ObjectKind::Pipe(_) => {
                let left = length - self.caller.call.transferred;
                self.objects.write_pipe(&mut self.caller, id, buffers, left)
            }
            ObjectKind::Counter(_) => self.objects.write_counter(&mut self.caller, id, buffers),
            ObjectKind::Terminal(end) => self.terminals().write(end, buffers),
            _ => Err(Errno(EINVAL)),
        }
    }
}
