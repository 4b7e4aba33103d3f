//! The calls that move bytes from one object to another.
//!
//! An attempt reads the source without consuming it, writes to the target, and then consumes what the target took. So
//! no bytes are in between while the call waits.

use super::IoBuffers::{self, Staged};
use super::ObjectKind;
use super::buffers::LONGEST_TRANSFER;
use super::pipes::PIPE_CAPACITY;
use super::transfer::TransferFlags;
use crate::kernel::CallStop::{Errno, Wait};
use crate::kernel::base::ObjectId;
use crate::kernel::base::arguments::{Address, Fd, Length, flags};
use crate::kernel::calls::calls;
use crate::kernel::{Awaited, CallResult, Kernel};
use libc::*;
use std::rc::Rc;

flags! {
    struct SpliceFlags {
        modelled: [SPLICE_F_NONBLOCK],
        ignored: [SPLICE_F_MOVE | SPLICE_F_MORE | SPLICE_F_GIFT => "they affect only performance"],
        otherwise: EINVAL,
    }
    struct CopyFlags { modelled: [], otherwise: EINVAL }
}

calls! { |kernel, _|
    SYS_sendfile(to: Fd, from: Fd, at: Address, most: Length) => kernel.send_file((from, at), to, most);
    SYS_copy_file_range(from: Fd, from_at: Address, to: Fd, to_at: Address, most: Length, _: CopyFlags) =>
        kernel.copy_file_range((from, from_at), (to, to_at), most);
    /// The bytes are copied, so that a later change of their source does not show.
    SYS_splice(from: Fd, from_at: Address, to: Fd, to_at: Address, most: Length, flags: SpliceFlags) =>
        kernel.splice((from, from_at), (to, to_at), most, flags, true);
    SYS_tee(from: Fd, to: Fd, most: Length, flags: SpliceFlags) => kernel.splice((from, 0), (to, 0), most, flags, false);
    /// The bytes are copied, so that a later change of their source does not show.
    SYS_vmsplice(fd: Fd, array: Address, count: Length, flags: SpliceFlags) =>
        kernel.splice_memory(fd, IoBuffers::vector(array, count), flags);
}

/// A descriptor and the address of an offset, which is null for the object's own position.
type SpliceArgument = (i32, usize);

#[derive(Clone, Copy)]
struct SpliceEnd {
    id: ObjectId,
    /// The address of the offset, or null.
    offset: usize,
    is_pipe: bool,
}

impl Kernel {
    fn splice_end(&mut self, (fd, offset): SpliceArgument, is_target: bool) -> CallResult<SpliceEnd> {
        let id = self.caller.object_id(fd)?;
        let object = self.objects.get(id)?;
        let is_permitted = if is_target { object.is_writable() } else { object.is_readable() };
        match &object.kind {
            kind if kind.is_pipe() && offset != 0 => Err(Errno(ESPIPE)),
            _ if !is_permitted => Err(Errno(EBADF)),
            kind if kind.is_anonymous() || (kind.is_socket() && offset != 0) => Err(Errno(EINVAL)),
            kind if is_target && object.flags & O_APPEND != 0 && !kind.is_pipe() => Err(Errno(EINVAL)),
            kind => Ok(SpliceEnd { id, offset, is_pipe: kind.is_pipe() }),
        }
    }

    fn offset_of_end(&mut self, end: SpliceEnd) -> CallResult<Option<u64>> {
        match end.offset {
            0 => Ok(self.with_files(|call| call.file_cursor(end.id)).ok().map(|(position, _)| position)),
            address => {
                u64::try_from(self.caller.get_word(address)? as i64).map(Some).map_err(|_| Errno(EINVAL))
            }
        }
    }

    /// Moves at most `most` bytes without waiting for a peer. Unless `consumes` is set, a pipe keeps them.
    fn move_bytes(&mut self, from: SpliceEnd, to: SpliceEnd, most: usize, consumes: bool) -> CallResult {
        let (from_at, to_at) = (self.offset_of_end(from)?, self.offset_of_end(to)?);
        // The target of a socket is a pipe, which takes all that fits. So reading may consume these bytes.
        let room =
            self.objects.pipe_of(to.id).map_or(Ok(LONGEST_TRANSFER), |pipe| pipe.borrow().check_room());
        if room == Err(Errno(EPIPE)) {
            self.caller.process.signal_caller(SIGPIPE, &mut self.objects);
        }
        let (most, source) = (most.min(room?), self.objects.pipe_of(from.id).ok());
        let staged = match &source {
            Some(pipe) => self.objects.peek_pipe(&mut self.caller, &pipe.borrow(), Staged(most), most),
            None => self.read_object(from.id, Staged(most), from_at),
        };
        let count = match staged {
            Ok(0) => return Ok(0),
            Err(Errno(EISDIR)) => return Err(Errno(EINVAL)),
            staged => self.write_once(to.id, Staged(staged? as usize), to_at, TransferFlags::default())?,
        };
        if let Some(pipe) = source.filter(|_| consumes) {
            self.objects.consume_pipe(&mut pipe.borrow_mut(), count as usize);
        }
        for (end, at) in [(from, from_at), (to, to_at)] {
            match (at.map(|at| at + count as u64), end.offset) {
                (None, _) => {}
                (Some(next), 0) => self.with_files(|call| call.set_position(end.id, next))?,
                (Some(next), address) => self.caller.put_value(address, next)?,
            }
        }
        Ok(count)
    }

    fn send_file(&mut self, from: SpliceArgument, to: i32, most: usize) -> CallResult {
        let (from, to) = (self.splice_end(from, false)?, self.splice_end((to, 0), true)?);
        if from.is_pipe
            || !(to.is_pipe || self.objects.get(from.id)?.kind.is_seekable())
            || (most as isize) < 0
        {
            return Err(Errno(EINVAL));
        }
        if !self.objects.get(to.id)?.kind.is_socket() {
            let result = self.move_bytes(from, to, most, true);
            return self.blocking(to.id, true, result);
        }
        let mut done = std::mem::take(&mut self.caller.call.transferred);
        let result = loop {
            match self.move_bytes(from, to, PIPE_CAPACITY.min(most - done), true) {
                Ok(count @ 1..) => done += count as usize,
                result => break self.blocking(to.id, true, result),
            }
        };
        self.caller.call.transferred = done;
        match result {
            Ok(_) | Err(Errno(_)) if done > 0 => Ok(done as i64),
            result => result,
        }
    }

    fn copy_file_range(&mut self, from: SpliceArgument, to: SpliceArgument, most: usize) -> CallResult {
        let (source, target) = (self.caller.object_id(from.0)?, self.caller.object_id(to.0)?);
        let (length, _) = (
            self.with_files(|call| call.file_cursor(source))?.1,
            self.with_files(|call| call.file_cursor(target))?,
        );
        if self.objects.get(target)?.flags & O_APPEND != 0 {
            return Err(Errno(EBADF));
        }
        let (from, to) = (self.splice_end(from, false)?, self.splice_end(to, true)?);
        let (from_at, to_at) = (self.offset_of_end(from)?.unwrap_or(0), self.offset_of_end(to)?.unwrap_or(0));
        let count = length.saturating_sub(from_at).min(most as u64);
        if self.files.inode_of_object(source) == self.files.inode_of_object(target)
            && from_at.abs_diff(to_at) < count
        {
            return Err(Errno(EINVAL));
        }
        self.move_bytes(from, to, count as usize, true)
    }

    /// Implements `splice` and, unless `consumes` is set, `tee`.
    fn splice(
        &mut self,
        from: SpliceArgument,
        to: SpliceArgument,
        most: usize,
        flags: SpliceFlags,
        consumes: bool,
    ) -> CallResult {
        if most == 0 {
            return Ok(0);
        }
        let (from, to) = (self.splice_end(from, false)?, self.splice_end(to, true)?);
        let is_valid = match (self.objects.pipe_of(from.id), self.objects.pipe_of(to.id)) {
            (Ok(source), Ok(target)) => !Rc::ptr_eq(&source, &target),
            _ if consumes => from.is_pipe || to.is_pipe,
            _ => from.is_pipe && to.is_pipe,
        };
        if !is_valid {
            return Err(Errno(EINVAL));
        }
        let result = self.move_bytes(from, to, most, consumes);
        if result != Err(Errno(EAGAIN)) {
            return result;
        }
        // Whether a socket waits depends on its own mode, and whether a pipe does on the flag and on both pipes.
        let is_empty = self.objects.pipe_of(from.id).is_ok_and(|pipe| pipe.borrow().unread() == 0);
        let is_full = self.objects.pipe_of(to.id).is_ok_and(|pipe| pipe.borrow().check_room().is_err());
        if !is_empty && !is_full {
            return self.blocking(if from.is_pipe { to.id } else { from.id }, from.is_pipe, result);
        }
        let is_nonblocking =
            |end: SpliceEnd| end.is_pipe && self.objects.peek(end.id).is_some_and(|pipe| pipe.is_nonblocking);
        if flags.has(SPLICE_F_NONBLOCK) || is_nonblocking(from) || is_nonblocking(to) {
            result
        } else {
            Err(Wait(Awaited::Either(from.id, to.id)))
        }
    }

    fn splice_memory(&mut self, fd: i32, buffers: IoBuffers, flags: SpliceFlags) -> CallResult {
        let id = self.caller.object_id(fd)?;
        let object = self.objects.get(id)?;
        let result = match object.kind {
            ObjectKind::Pipe(_) | ObjectKind::Console(_) if object.is_writable() => {
                self.write_once(id, buffers, None, TransferFlags::default())
            }
            ObjectKind::Pipe(_) => self.read_object(id, buffers, None),
            _ => Err(Errno(EBADF)),
        };
        if result == Err(Errno(EAGAIN)) && !flags.has(SPLICE_F_NONBLOCK) {
            Err(Wait(Awaited::Object(id)))
        } else {
            result
        }
    }
}
