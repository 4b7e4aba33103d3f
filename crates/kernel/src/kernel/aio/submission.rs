//! `io_submit`. A control block that is invalid fails the call, and any later error is the result in its event.

use super::AioRequest;
use crate::kernel::CallStop::{Errno, Wait};
use crate::kernel::base::ObjectId;
use crate::kernel::base::arguments::{CallArgument, choices};
use crate::kernel::descriptors::transfer::TransferFlags;
use crate::kernel::descriptors::{IoBuffers, ObjectKind};
use crate::kernel::{Awaited, CallResult, CallState, Kernel};
use crate::platform::AioControlBlock;
use libc::{EAGAIN, EBADF, EINTR, EINVAL, EPERM, O_APPEND, O_DIRECT, RWF_APPEND};
use std::mem::offset_of;

const IOCB_CMD_PREAD: u32 = 0;
const IOCB_CMD_PWRITE: u32 = 1;
const IOCB_CMD_FSYNC: u32 = 2;
const IOCB_CMD_FDSYNC: u32 = 3;
const IOCB_CMD_POLL: u32 = 5;
const IOCB_CMD_PREADV: u32 = 7;
const IOCB_CMD_PWRITEV: u32 = 8;
const IOCB_FLAG_RESFD: u32 = 1;
const IOCB_FLAG_IOPRIO: u32 = 2;

choices! {
    pub(super) enum AioOpcode {
        modelled: [
            IOCB_CMD_PREAD, IOCB_CMD_PWRITE, IOCB_CMD_FSYNC, IOCB_CMD_FDSYNC, IOCB_CMD_POLL, IOCB_CMD_PREADV,
            IOCB_CMD_PWRITEV,
        ],
        otherwise: EINVAL,
    }
}

/// What a request does.
pub(super) enum AioOperation {
    /// `buffers` is a copy of the array of `iovec`, which the program may reuse after the submission.
    Transfer {
        writes: bool,
        buffers: Vec<[usize; 2]>,
        flags: TransferFlags,
    },
    Sync {
        is_data_only: bool,
    },
    Poll(u16),
}

/// Checks a value of `ioprio_set(2)`. No program has the capability for the real-time class.
fn check_priority(priority: u16) -> CallResult<()> {
    let class = priority >> 13;
    let level = priority & 7;
    match (class, level) {
        (0, 0) | (2 | 3, _) => Ok(()),
        (1, _) => Err(Errno(EPERM)),
        _ => Err(Errno(EINVAL)),
    }
}

impl Kernel {
    pub(super) fn submit_requests(
        &mut self,
        thread: usize,
        context: usize,
        count: i64,
        blocks: usize,
    ) -> CallResult {
        let count = usize::try_from(count).or(Err(Errno(EINVAL)))?;
        if count == 0 {
            self.live_context(context)?;
        }
        loop {
            if let Some((_, request)) = self.own_requests().find(|(_, request)| request.blocks_thread(thread))
            {
                return Err(Wait(if request.is_at_disk() { Awaited::Disk } else { Awaited::AioEvent }));
            }
            let done = self.caller.call.transferred;
            if done == count {
                return Ok(done as i64);
            }
            match self.add_request(thread, context, blocks + done * size_of::<usize>()) {
                Err(Errno(_)) if done > 0 => return Ok(done as i64),
                added => self.advance_request(added?)?,
            }
            self.caller.call.transferred += 1;
        }
    }

    /// Ends the transfer on a pipe or a socket for which the calling thread waits in `io_submit`.
    pub(in crate::kernel) fn interrupt_submission(&mut self) {
        let thread = self.caller.process.signals.caller;
        self.end_requests(-i64::from(EINTR), |request| request.blocks_thread(thread));
    }

    /// Adds the request for the control block whose address is at `pointer`, and returns its serial number.
    fn add_request(&mut self, thread: usize, context: usize, pointer: usize) -> CallResult<usize> {
        let &mut super::AioContext { process, ring, in_flight, .. } = self.live_context(context)?;
        let block_address = self.caller.get_word(pointer)?;
        let block: AioControlBlock = self.caller.get(block_address)?;
        if block.reserved != 0 || block.length > isize::MAX as usize {
            return Err(Errno(EINVAL));
        }
        if in_flight >= ring.room(&self.caller) {
            return Err(Errno(EAGAIN));
        }
        let object = self.caller.object_id(block.fd)?;
        let counter =
            (block.flags & IOCB_FLAG_RESFD != 0).then(|| self.event_counter(block.counter_fd)).transpose()?;
        self.caller.put_value(block_address + offset_of!(AioControlBlock, key), 0u32)?;
        let operation = self.decode_operation(&block, object)?;
        let open = self.objects.get(object)?;
        let is_direct = matches!(open.kind, ObjectKind::File(_)) && open.flags & O_DIRECT != 0;
        // An append takes its place in the file before the next one is submitted.
        let is_synchronous = matches!(operation, AioOperation::Transfer { flags, .. }
            if !is_direct || open.flags & O_APPEND != 0 || flags.has(RWF_APPEND));
        [object].into_iter().chain(counter).for_each(|held| self.objects.retain(held));
        self.live_context(context)?.in_flight += 1;
        // With this, the descriptor means the object even after it was closed.
        let state = CallState { held: Some((Some(block.fd), object)), ..CallState::default() };
        let request = AioRequest {
            process,
            thread,
            context,
            block_address,
            block,
            operation,
            object,
            counter,
            is_synchronous,
            state,
        };
        let table = &mut self.objects.aio;
        table.last_serial += 1;
        table.requests.insert(table.last_serial, request);
        Ok(table.last_serial)
    }

    fn event_counter(&mut self, fd: i32) -> CallResult<ObjectId> {
        let id = self.caller.object_id(fd)?;
        if matches!(self.objects.get(id)?.kind, ObjectKind::Counter(_)) { Ok(id) } else { Err(Errno(EINVAL)) }
    }

    fn decode_operation(&mut self, block: &AioControlBlock, object: ObjectId) -> CallResult<AioOperation> {
        let one = IoBuffers::One(block.address, block.length);
        let vector = IoBuffers::vector(block.address, block.length);
        let is_file = matches!(self.objects.get(object)?.kind, ObjectKind::File(_));
        match AioOpcode::decode(block.code.into())? {
            AioOpcode::IOCB_CMD_PREAD => self.decode_transfer(block, object, one, false),
            AioOpcode::IOCB_CMD_PWRITE => self.decode_transfer(block, object, one, true),
            AioOpcode::IOCB_CMD_PREADV => self.decode_transfer(block, object, vector, false),
            AioOpcode::IOCB_CMD_PWRITEV => self.decode_transfer(block, object, vector, true),
            _ if (block.offset, block.length, block.options) != (0, 0, 0) => Err(Errno(EINVAL)),
            AioOpcode::IOCB_CMD_POLL => {
                block.address.try_into().map(AioOperation::Poll).or(Err(Errno(EINVAL)))
            }
            _ if block.address != 0 || !is_file => Err(Errno(EINVAL)),
            AioOpcode::IOCB_CMD_FSYNC => Ok(AioOperation::Sync { is_data_only: false }),
            AioOpcode::IOCB_CMD_FDSYNC => Ok(AioOperation::Sync { is_data_only: true }),
        }
    }

    fn decode_transfer(
        &mut self,
        block: &AioControlBlock,
        object: ObjectId,
        buffers: IoBuffers,
        writes: bool,
    ) -> CallResult<AioOperation> {
        if block.flags & IOCB_FLAG_IOPRIO != 0 {
            check_priority(block.priority)?;
        }
        let flags = TransferFlags::decode(block.options as usize)?;
        let open = self.objects.get(object)?;
        if !(if writes { open.is_writable() } else { open.is_readable() }) {
            return Err(Errno(EBADF));
        }
        let is_supported = match open.kind {
            ObjectKind::File(_) => self.with_files(|call| call.file_cursor(object)).is_ok(),
            ObjectKind::Epoll(_) | ObjectKind::Ring(_) | ObjectKind::Process(_) | ObjectKind::Watcher(_) => {
                false
            }
            ObjectKind::Counter(_) | ObjectKind::Timer(_) | ObjectKind::Signals(_) => !writes,
            _ => true,
        };
        let end = block.offset.checked_add(self.caller.length_of(buffers)? as i64);
        if !is_supported || block.offset < 0 || end.is_none() {
            return Err(Errno(EINVAL));
        }
        let copies = (0..buffers.count()).map(|index| self.caller.buffer(buffers, index).map(Into::into));
        Ok(AioOperation::Transfer { writes, buffers: copies.collect::<CallResult<_>>()?, flags })
    }
}
