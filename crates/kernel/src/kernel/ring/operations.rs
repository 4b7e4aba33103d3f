//! What each opcode does. Most are a system call with its arguments in other places.

use super::abi::{RingOpcode as Op, *};
use super::chains::{RingOperation, RingOutcome};
use super::{CompletionEntry, RingObject, SubmissionEntry};
use crate::kernel::CallStop::{Errno, Refused, Wait};
use crate::kernel::base::arguments::CallArgument;
use crate::kernel::base::{ObjectId, READ_ENDED, when};
use crate::kernel::{Awaited, CallResult, Kernel, SystemCall};
use libc::*;

/// The descriptor by which the system call of an operation names that operation's object.
const OWN_DESCRIPTOR: i32 = i32::MAX;

impl Op {
    pub(super) fn is_read_or_write(self) -> bool {
        matches!(
            self,
            Op::IORING_OP_READ
                | Op::IORING_OP_READV
                | Op::IORING_OP_READ_FIXED
                | Op::IORING_OP_READ_MULTISHOT
                | Op::IORING_OP_WRITE
                | Op::IORING_OP_WRITEV
                | Op::IORING_OP_WRITE_FIXED
        )
    }

    /// Whether a ring with `IORING_SETUP_IOPOLL` accepts it.
    pub(super) fn suits_polled_devices(self) -> bool {
        self.is_read_or_write()
            || matches!(
                self,
                Op::IORING_OP_NOP
                    | Op::IORING_OP_FILES_UPDATE
                    | Op::IORING_OP_PROVIDE_BUFFERS
                    | Op::IORING_OP_REMOVE_BUFFERS
                    | Op::IORING_OP_MSG_RING
            )
    }

    /// Whether Linux continues a chain after an error of its system call.
    fn keeps_link_on_error(self) -> bool {
        matches!(
            self,
            Op::IORING_OP_FSYNC
                | Op::IORING_OP_SYNC_FILE_RANGE
                | Op::IORING_OP_FALLOCATE
                | Op::IORING_OP_FTRUNCATE
                | Op::IORING_OP_MADVISE
                | Op::IORING_OP_STATX
                | Op::IORING_OP_RENAMEAT
                | Op::IORING_OP_UNLINKAT
                | Op::IORING_OP_MKDIRAT
                | Op::IORING_OP_SYMLINKAT
                | Op::IORING_OP_LINKAT
                | Op::IORING_OP_SHUTDOWN
        )
    }
}

/// Turns `EAGAIN` into a wait, which operations do whatever the mode of their object is.
pub(super) fn waiting_unless(is_nonblocking: bool, result: CallResult) -> CallResult {
    if matches!(result, Err(Errno(EAGAIN))) && !is_nonblocking { Err(Wait(Awaited::Polled)) } else { result }
}

impl RingObject {
    fn change_poll(&mut self, entry: &SubmissionEntry) -> CallResult {
        let poll = self.find(Op::IORING_OP_POLL_ADD, entry.address)?;
        if entry.length & IORING_POLL_UPDATE_EVENTS != 0 {
            (poll.entry.options, poll.mark) = (entry.options, None);
        }
        if entry.length & IORING_POLL_UPDATE_USER_DATA != 0 {
            poll.entry.user_data = entry.offset as u64;
        }
        if entry.length == 0 { poll.cancel() } else { Ok(0) }
    }

    fn change_timeout(&mut self, change: &RingOperation) -> CallResult {
        let timeout = self.find(Op::IORING_OP_TIMEOUT, change.entry.address)?;
        if change.entry.options == 0 {
            return timeout.cancel();
        }
        timeout.entry.options =
            timeout.entry.options & !IORING_TIMEOUT_ABS | change.entry.options & IORING_TIMEOUT_ABS;
        (timeout.time, timeout.entry.offset, timeout.state.deadline) = (change.time, 0, None);
        Ok(0)
    }
}

impl Kernel {
    /// Returns the object of an operation. It is looked up when the operation starts, and then stays open.
    pub(super) fn object_of(&mut self, id: ObjectId, operation: &mut RingOperation) -> CallResult<ObjectId> {
        if let Some(object) = operation.object {
            return Ok(object);
        }
        let object = self.objects.ring(id)?.resources.file(
            &self.caller,
            operation.entry.fd,
            operation.entry.has(IOSQE_FIXED_FILE),
        )?;
        self.objects.retain(object);
        Ok(*operation.object.insert(object))
    }

    /// Attempts an operation of the ring `id`.
    pub(super) fn operate(&mut self, id: ObjectId, operation: &mut RingOperation) -> CallResult<RingOutcome> {
        match self.may_continue().and_then(|()| self.attempt_operation(id, operation)) {
            Err(Errno(number)) if number != EBADF && operation.opcode.keeps_link_on_error() => {
                Ok(RingOutcome::success((-number).into(), 0))
            }
            result => result,
        }
    }

    fn attempt_operation(&mut self, id: ObjectId, operation: &mut RingOperation) -> CallResult<RingOutcome> {
        let entry @ SubmissionEntry { offset, address, .. } = operation.entry;
        let (fd, length, options) = (entry.fd as usize, entry.length as usize, entry.options as usize);
        let own = OWN_DESCRIPTOR as usize;
        let or_length = |wide| if wide == 0 { length } else { wide };
        let opcode = operation.opcode;
        let mut call =
            |number, arguments: &[usize]| self.call_for(id, operation, SystemCall::new(number, arguments));
        let result = match opcode {
            Op::IORING_OP_READ
            | Op::IORING_OP_READV
            | Op::IORING_OP_READ_FIXED
            | Op::IORING_OP_READ_MULTISHOT => return self.ring_read(id, operation),
            Op::IORING_OP_WRITE | Op::IORING_OP_WRITEV | Op::IORING_OP_WRITE_FIXED => {
                return self.ring_write(id, operation);
            }
            Op::IORING_OP_RECV | Op::IORING_OP_RECVMSG => return self.ring_receive(id, operation),
            Op::IORING_OP_SEND | Op::IORING_OP_SEND_ZC | Op::IORING_OP_SENDMSG | Op::IORING_OP_SENDMSG_ZC => {
                return self.ring_send(id, operation);
            }
            Op::IORING_OP_SPLICE | Op::IORING_OP_TEE => return self.ring_splice(id, operation),
            Op::IORING_OP_ACCEPT => return self.ring_accept(id, operation),
            Op::IORING_OP_POLL_ADD => return self.ring_poll(id, operation),
            Op::IORING_OP_TIMEOUT | Op::IORING_OP_LINK_TIMEOUT => return self.ring_timeout(id, operation),

            Op::IORING_OP_FSYNC => call(if options == 0 { SYS_fsync } else { SYS_fdatasync }, &[own]),
            Op::IORING_OP_SYNC_FILE_RANGE => call(SYS_sync_file_range, &[own, offset, length, options]),
            Op::IORING_OP_FALLOCATE => call(SYS_fallocate, &[own, length, offset, address]),
            Op::IORING_OP_FTRUNCATE => call(SYS_ftruncate, &[own, offset]),
            Op::IORING_OP_FADVISE => call(SYS_fadvise64, &[own, offset, or_length(address), options]),
            Op::IORING_OP_MADVISE => call(SYS_madvise, &[address, or_length(offset), options]),
            Op::IORING_OP_STATX => call(SYS_statx, &[fd, address, options, length, offset]),
            Op::IORING_OP_RENAMEAT => call(SYS_renameat2, &[fd, address, length, offset, options]),
            Op::IORING_OP_UNLINKAT => call(SYS_unlinkat, &[fd, address, options]),
            Op::IORING_OP_MKDIRAT => call(SYS_mkdirat, &[fd, address, length]),
            Op::IORING_OP_SYMLINKAT => call(SYS_symlinkat, &[address, fd, offset]),
            Op::IORING_OP_LINKAT => call(SYS_linkat, &[fd, address, length, offset, options]),
            Op::IORING_OP_EPOLL_CTL => call(SYS_epoll_ctl, &[fd, length, offset, address]),
            Op::IORING_OP_SHUTDOWN => call(SYS_shutdown, &[own, length]),
            Op::IORING_OP_BIND => call(SYS_bind, &[own, address, offset]),
            Op::IORING_OP_LISTEN => call(SYS_listen, &[own, length]),
            Op::IORING_OP_OPENAT => call(SYS_openat, &[fd, address, options, length])
                .and_then(|fd| self.place_file(id, fd, entry.slot)),
            Op::IORING_OP_OPENAT2 => call(SYS_openat2, &[fd, address, offset, length])
                .and_then(|fd| self.place_file(id, fd, entry.slot)),
            Op::IORING_OP_SOCKET => {
                call(SYS_socket, &[fd, offset, length]).and_then(|fd| self.place_file(id, fd, entry.slot))
            }

            Op::IORING_OP_NOP => Ok((when(options != 0, entry.length) as i32).into()),
            Op::IORING_OP_CONNECT => {
                let object = self.object_of(id, operation)?;
                waiting_unless(
                    false,
                    self.with_sockets(|call| call.connect_object(object, address, offset as u32)),
                )
            }
            Op::IORING_OP_CLOSE if entry.slot != 0 => self.remove_file(id, entry.slot - 1),
            Op::IORING_OP_CLOSE if self.objects.ring(self.caller.path_object_id(entry.fd)?).is_ok() => {
                Err(Errno(EBADF))
            }
            Op::IORING_OP_CLOSE => self.call_for(id, operation, SystemCall::new(SYS_close, &[fd])),
            Op::IORING_OP_FIXED_FD_INSTALL if !entry.has(IOSQE_FIXED_FILE) => Err(Errno(EBADF)),
            Op::IORING_OP_FIXED_FD_INSTALL => {
                let (flags, object) = (RingInstallFlags::decode(options)?, self.object_of(id, operation)?);
                self.objects.add_descriptor(
                    &mut self.caller,
                    object,
                    0,
                    !flags.has(IORING_FIXED_FD_NO_CLOEXEC),
                )
            }
            Op::IORING_OP_FILES_UPDATE if offset as u32 == u32::MAX => {
                Err(Refused("`IORING_FILE_INDEX_ALLOC` in an update"))
            }
            Op::IORING_OP_FILES_UPDATE => self.update_files(id, offset as u32, address, entry.length),
            Op::IORING_OP_PROVIDE_BUFFERS => self.objects.ring(id)?.resources.provide_buffers(&entry),
            Op::IORING_OP_REMOVE_BUFFERS => self.objects.ring(id)?.resources.remove_buffers(&entry),
            Op::IORING_OP_ASYNC_CANCEL => self.objects.ring(id)?.cancel_matching(
                &self.caller,
                entry.options,
                (address, entry.fd, length as u8),
            ),
            Op::IORING_OP_POLL_REMOVE => self.objects.ring(id)?.change_poll(&entry),
            Op::IORING_OP_TIMEOUT_REMOVE => self.objects.ring(id)?.change_timeout(operation),
            Op::IORING_OP_MSG_RING => self.message_ring(id, operation),
        };
        result.map(|value| RingOutcome { has_failed: value < 0, ..RingOutcome::success(value, 0) })
    }

    /// Attempts a system call for an operation.
    fn call_for(&mut self, id: ObjectId, operation: &mut RingOperation, call: SystemCall) -> CallResult {
        if call.arguments[0] == OWN_DESCRIPTOR as usize {
            let object = self.object_of(id, operation)?;
            self.objects.hold(&mut self.caller, Some(OWN_DESCRIPTOR), object);
        } else if operation.entry.has(IOSQE_FIXED_FILE) {
            return Err(Errno(EBADF));
        }
        self.dispatch(operation.thread, &call)
    }

    fn ring_splice(&mut self, id: ObjectId, operation: &mut RingOperation) -> CallResult<RingOutcome> {
        let (entry, object) = (operation.entry, self.object_of(id, operation)?);
        if entry.options & SPLICE_F_FD_IN_FIXED != 0 {
            return Err(Refused("`SPLICE_F_FD_IN_FIXED`"));
        }
        // The system call takes the addresses of the offsets.
        let mut offsets = [entry.address, entry.offset];
        let [from_at, to_at] = offsets
            .each_mut()
            .map(|at| if *at == usize::MAX { 0 } else { crate::platform::address_of_copy(at) });
        let [from, to, length, flags] =
            [entry.slot, OWN_DESCRIPTOR as u32, entry.length, entry.options].map(|word| word as usize);
        let call = match operation.opcode {
            Op::IORING_OP_TEE => SystemCall::new(SYS_tee, &[from, to, length, flags]),
            _ => SystemCall::new(SYS_splice, &[from, from_at, to, to_at, length, flags]),
        };
        self.objects.hold(&mut self.caller, Some(OWN_DESCRIPTOR), object);
        Ok(RingOutcome::transfer(self.dispatch(operation.thread, &call)?, length))
    }

    fn ring_accept(&mut self, id: ObjectId, operation: &mut RingOperation) -> CallResult<RingOutcome> {
        let (entry, object) = (operation.entry, self.object_of(id, operation)?);
        let result = self.with_sockets(|call| {
            call.accept_object(object, entry.address, entry.offset, entry.options as i32)
        });
        let fd = waiting_unless(entry.has_mode(IORING_ACCEPT_DONTWAIT), result)?;
        let flags =
            when(entry.has_mode(IORING_ACCEPT_MULTISHOT), IORING_CQE_F_MORE) | self.nonempty_flag(object)?;
        Ok(RingOutcome::success(self.place_file(id, fd, entry.slot)?, flags))
    }

    fn ring_poll(&mut self, id: ObjectId, operation: &mut RingOperation) -> CallResult<RingOutcome> {
        let (object, now) = (self.object_of(id, operation)?, self.caller.now());
        let state =
            self.poll_object(object, operation.entry.options | READ_ENDED, now).ok_or(Errno(EBADF))?;
        if state.events == 0 || operation.mark.replace(state.version) == Some(state.version) {
            return Err(Wait(Awaited::Polled));
        }
        // A ring that polled itself repeatedly would never stop.
        let repeats =
            operation.entry.length != 0 && object != id && !self.objects.get(object)?.kind.is_seekable();
        Ok(RingOutcome::success(state.events.into(), when(repeats, IORING_CQE_F_MORE)))
    }

    fn ring_timeout(&mut self, id: ObjectId, operation: &mut RingOperation) -> CallResult<RingOutcome> {
        let (flags, count) =
            (RingTimeoutFlags::decode(operation.entry.options as usize)?, operation.entry.offset);
        let (repeats, completions) =
            (flags.has(IORING_TIMEOUT_MULTISHOT), self.objects.ring(id)?.completions);
        if !repeats
            && count > 0
            && completions >= *operation.mark.get_or_insert(completions + u64::from(count as u32))
        {
            return Ok(RingOutcome::success(0, 0));
        }
        self.wait_for_timeout(operation)?;
        // The count of a multishot timeout is that of its remaining expiries, or 0 for no limit.
        (operation.entry.offset, self.caller.call.deadline) = (count.saturating_sub(1), None);
        let has_failed = !flags.has(IORING_TIMEOUT_ETIME_SUCCESS);
        Ok(RingOutcome { result: -ETIME, flags: when(repeats && count != 1, IORING_CQE_F_MORE), has_failed })
    }

    fn message_ring(&mut self, id: ObjectId, operation: &mut RingOperation) -> CallResult {
        let (entry, target) = (operation.entry, self.object_of(id, operation)?);
        let RingMessageKind::IORING_MSG_DATA = RingMessageKind::decode(entry.address)?;
        let passes_flags = RingMessageFlags::decode(entry.options as usize)?.has(IORING_MSG_RING_FLAGS_PASS);
        super::invalid_if(entry.slot != 0 && !passes_flags)?;
        let ring =
            self.objects.ring(target).ok().filter(|ring| ring.issuer.is_some()).ok_or(Errno(EBADFD))?;
        ring.push_completion(
            CompletionEntry {
                user_data: entry.offset as u64,
                result: entry.length as i32,
                flags: entry.slot,
            },
            false,
        );
        // The queues of another process are in its memory, so it publishes the completion in its own round.
        if self.objects.ring_of(target, self.caller.process.id()).is_none() {
            self.objects.wakeups.request_round();
            return Ok(0);
        }
        self.post_completions(target).map(|()| 0)
    }
}
