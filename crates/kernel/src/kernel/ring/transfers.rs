//! The operations that read, write, send and receive.

use super::abi::{RingOpcode as Op, *};
use super::chains::{RingOperation, RingOutcome};
use super::operations::waiting_unless;
use crate::kernel::CallStop::{Errno, Wait};
use crate::kernel::base::arguments::CallArgument;
use crate::kernel::base::{ObjectId, READABLE, when};
use crate::kernel::descriptors::IoBuffers;
use crate::kernel::descriptors::transfer::TransferFlags;
use crate::kernel::sockets::{MessageFlags, OutgoingMessage, ReceivedMessage};
use crate::kernel::{Awaited, CallResult, Kernel};
use libc::*;

impl RingOutcome {
    /// The end of a transfer, which has failed if it is short.
    pub(super) fn transfer(count: i64, wanted: usize) -> Self {
        RingOutcome { result: count as i32, flags: 0, has_failed: (count as usize) < wanted }
    }
}

impl Kernel {
    fn has_input(&mut self, object: ObjectId) -> bool {
        let now = self.caller.now();
        self.poll_object(object, READABLE, now).is_some_and(|state| state.events != 0)
    }

    /// Returns `IORING_CQE_F_SOCK_NONEMPTY` if a stream or a listener has more to read.
    pub(super) fn nonempty_flag(&mut self, object: ObjectId) -> CallResult<u32> {
        Ok(when(
            self.sockets().socket_options(object)?.kind == SOCK_STREAM && self.has_input(object),
            IORING_CQE_F_SOCK_NONEMPTY,
        ))
    }

    fn buffers_of(&mut self, id: ObjectId, operation: &RingOperation) -> CallResult<IoBuffers> {
        let (entry, length) = (&operation.entry, operation.entry.length as usize);
        let is_registered = match operation.opcode {
            Op::IORING_OP_READV | Op::IORING_OP_WRITEV => {
                return Ok(IoBuffers::vector(entry.address, length));
            }
            Op::IORING_OP_RECVMSG | Op::IORING_OP_SENDMSG | Op::IORING_OP_SENDMSG_ZC => {
                let header: msghdr = self.caller.get(entry.address)?;
                return Ok(IoBuffers::vector(header.msg_iov as usize, header.msg_iovlen));
            }
            Op::IORING_OP_SEND_ZC => entry.has_mode(IORING_RECVSEND_FIXED_BUF),
            opcode => matches!(opcode, Op::IORING_OP_READ_FIXED | Op::IORING_OP_WRITE_FIXED),
        };
        if is_registered && !operation.has_started {
            self.objects.ring(id)?.resources.check_buffer(entry)?;
        }
        Ok(IoBuffers::One(entry.address, length))
    }

    /// Returns the object, the offset and the flags of a read or a write.
    fn target_of(
        &mut self,
        id: ObjectId,
        operation: &mut RingOperation,
    ) -> CallResult<(ObjectId, Option<u64>, TransferFlags)> {
        let (object, is_polled) =
            (self.object_of(id, operation)?, self.objects.ring(id)?.layout.flags.has(IORING_SETUP_IOPOLL));
        let open = self.objects.get(object)?;
        let at = match operation.entry.offset as i64 {
            _ if is_polled && open.flags & O_DIRECT == 0 => return Err(Errno(EOPNOTSUPP)),
            -1 => None,
            ..=-2 => return Err(Errno(EINVAL)),
            1.. if open.kind.is_socket() => return Err(Errno(ESPIPE)),
            at => Some(at as u64),
        };
        Ok((object, at, TransferFlags::decode(operation.entry.options as usize)?))
    }

    /// Calls `read` with the buffers of an operation, or with the next one of its group.
    fn with_buffers(
        &mut self,
        id: ObjectId,
        operation: &RingOperation,
        repeats: bool,
        read: impl FnOnce(&mut Self, IoBuffers) -> CallResult<RingOutcome>,
    ) -> CallResult<RingOutcome> {
        let entry = &operation.entry;
        if !entry.has(IOSQE_BUFFER_SELECT) {
            let buffers = self.buffers_of(id, operation)?;
            return read(self, buffers);
        }
        // An operation that waits needs a buffer only when there is input.
        if operation.has_started && operation.object.is_some_and(|object| !self.has_input(object)) {
            return Err(Wait(Awaited::Polled));
        }
        let buffer = self.objects.ring(id)?.resources.next_provided(&mut self.caller, entry.buffer)?;
        let length = if entry.length == 0 { buffer.length } else { buffer.length.min(entry.length) };
        let end = read(self, IoBuffers::One(buffer.address, length as usize))?;
        if end.result == 0 && (repeats || operation.opcode == Op::IORING_OP_RECV) {
            return Ok(end);
        }
        self.objects.ring(id)?.resources.consume_provided(entry.buffer);
        let flags = IORING_CQE_F_BUFFER | u32::from(buffer.number) << IORING_CQE_BUFFER_SHIFT;
        Ok(RingOutcome { flags: end.flags | flags | when(repeats, IORING_CQE_F_MORE), ..end })
    }

    pub(super) fn ring_read(
        &mut self,
        id: ObjectId,
        operation: &mut RingOperation,
    ) -> CallResult<RingOutcome> {
        let ((object, at, flags), repeats) =
            (self.target_of(id, operation)?, operation.opcode == Op::IORING_OP_READ_MULTISHOT);
        if repeats && self.objects.get(object)?.kind.is_seekable() {
            return Err(Errno(EBADFD));
        }
        self.with_buffers(id, operation, repeats, |kernel, buffers| {
            let count = waiting_unless(flags.has(RWF_NOWAIT), kernel.read_object(object, buffers, at))?;
            Ok(RingOutcome::transfer(count, kernel.caller.length_of(buffers)?))
        })
    }

    pub(super) fn ring_write(
        &mut self,
        id: ObjectId,
        operation: &mut RingOperation,
    ) -> CallResult<RingOutcome> {
        let ((object, at, flags), buffers) =
            (self.target_of(id, operation)?, self.buffers_of(id, operation)?);
        let count = waiting_unless(flags.has(RWF_NOWAIT), self.write_once(object, buffers, at, flags))?;
        Ok(RingOutcome::transfer(count, self.caller.length_of(buffers)?))
    }

    /// Attempts a transfer on a socket. With `MSG_WAITALL`, that of a stream continues until it is complete.
    fn transfer_on_socket(
        &mut self,
        object: ObjectId,
        buffers: IoBuffers,
        flags: MessageFlags,
        attempt: impl Fn(&mut Self) -> CallResult,
    ) -> CallResult<RingOutcome> {
        let wanted = if flags.has(MSG_WAITALL) { self.caller.length_of(buffers)? } else { 0 };
        loop {
            let count = match waiting_unless(flags.has(MSG_DONTWAIT), attempt(self)) {
                Err(Errno(_)) if self.caller.call.transferred > 0 => 0,
                result => result? as usize,
            };
            self.caller.call.transferred += count;
            if count == 0
                || self.caller.call.transferred >= wanted
                || self.sockets().socket_options(object)?.kind != SOCK_STREAM
            {
                return Ok(RingOutcome::transfer(
                    std::mem::take(&mut self.caller.call.transferred) as i64,
                    wanted,
                ));
            }
        }
    }

    pub(super) fn ring_receive(
        &mut self,
        id: ObjectId,
        operation: &mut RingOperation,
    ) -> CallResult<RingOutcome> {
        let (entry, object) = (operation.entry, self.object_of(id, operation)?);
        let flags = MessageFlags::decode(entry.options as usize)?;
        self.with_buffers(id, operation, entry.has_mode(IORING_RECV_MULTISHOT), |kernel, buffers| {
            let end = kernel.transfer_on_socket(object, buffers, flags, |kernel| match operation.opcode {
                Op::IORING_OP_RECVMSG => kernel.with_sockets(|call| {
                    call.receive_message(object, entry.address, flags.without_waiting())
                }),
                _ => kernel.with_sockets(|call| {
                    call.try_receive(object, buffers, flags, &mut ReceivedMessage::default())
                }),
            })?;
            Ok(RingOutcome { flags: kernel.nonempty_flag(object)?, ..end })
        })
    }

    pub(super) fn ring_send(
        &mut self,
        id: ObjectId,
        operation: &mut RingOperation,
    ) -> CallResult<RingOutcome> {
        let (entry, object, buffers) =
            (operation.entry, self.object_of(id, operation)?, self.buffers_of(id, operation)?);
        let flags = MessageFlags::decode(entry.options as usize | MSG_NOSIGNAL as usize)?;
        if matches!(operation.opcode, Op::IORING_OP_SEND_ZC | Op::IORING_OP_SENDMSG_ZC)
            && self.sockets().socket_options(object)?.domain == AF_UNIX
        {
            return Err(Errno(EOPNOTSUPP));
        }
        let mut message = OutgoingMessage::new(buffers, flags);
        if entry.offset != 0 {
            message.to = Some(self.caller.bytes(entry.offset, entry.slot as usize)?.to_vec());
        }
        self.transfer_on_socket(object, buffers, flags, |kernel| match operation.opcode {
            // Control messages accompany only the first bytes.
            Op::IORING_OP_SENDMSG | Op::IORING_OP_SENDMSG_ZC if kernel.caller.call.transferred == 0 => {
                kernel.with_sockets(|call| call.send_message(object, entry.address, flags.without_waiting()))
            }
            _ => kernel.with_sockets(|call| call.try_send(object, &message)),
        })
    }
}
