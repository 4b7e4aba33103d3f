//! Takes entries from the submission queue, checks their fields, and copies what they point to.

use super::abi::{RingOpcode as Op, *};
use super::chains::{OperationChain, RingOperation};
use super::{DROPPED, SUBMISSIONS, invalid_if};
use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::arguments::CallArgument;
use crate::kernel::descriptors::ObjectId;
use crate::kernel::sockets::SocketFlags;
use crate::kernel::{CallResult, Kernel};
use libc::*;
use std::mem::offset_of;

/// A `struct io_uring_sqe`. What most fields mean depends on the opcode.
#[derive(Clone, Copy, Default)]
pub(super) struct SubmissionEntry {
    pub(super) code: u8,
    flags: u8,
    /// `ioprio`, which holds flags for operations on sockets.
    pub(super) priority: u16,
    pub(super) fd: i32,
    /// `off`, or `addr2`.
    pub(super) offset: usize,
    pub(super) address: usize,
    pub(super) length: u32,
    /// The flags that belong to the opcode.
    pub(super) options: u32,
    pub(super) user_data: u64,
    /// `buf_index`, or `buf_group`.
    pub(super) buffer: u16,
    personality: u16,
    /// `file_index`, `splice_fd_in` or `addr_len`.
    pub(super) slot: u32,
    /// Whether `addr3` or `attr_type_mask` is set.
    has_extension: bool,
}

impl SubmissionEntry {
    fn from_words(words: [u32; 16]) -> Self {
        let wide = |index: usize| words[index] as usize | (words[index + 1] as usize) << 32;
        SubmissionEntry {
            code: words[0] as u8,
            flags: (words[0] >> 8) as u8,
            priority: (words[0] >> 16) as u16,
            fd: words[1] as i32,
            offset: wide(2),
            address: wide(4),
            length: words[6],
            options: words[7],
            user_data: wide(8) as u64,
            buffer: words[10] as u16,
            personality: (words[10] >> 16) as u16,
            slot: words[11],
            has_extension: words[12..] != [0; 4],
        }
    }

    /// Whether any of these `IOSQE_` flags is set.
    pub(super) fn has(&self, flags: u32) -> bool {
        u32::from(self.flags) & flags != 0
    }

    /// Whether any of these flags of an operation on a socket is set.
    pub(super) fn has_mode(&self, flags: u32) -> bool {
        u32::from(self.priority) & flags != 0
    }

    /// Returns the union of the fields that Linux requires to be zero. It ignores other fields without a meaning.
    fn reserved_fields(&self, opcode: Op) -> usize {
        let &SubmissionEntry { offset, address, .. } = self;
        let [length, options, buffer, slot] =
            [self.length, self.options, self.buffer.into(), self.slot].map(|field| field as usize);
        match opcode {
            Op::IORING_OP_FSYNC | Op::IORING_OP_SYNC_FILE_RANGE => address | buffer | slot,
            Op::IORING_OP_POLL_ADD => offset | address | buffer,
            Op::IORING_OP_TIMEOUT => (length ^ 1) | buffer | slot,
            Op::IORING_OP_LINK_TIMEOUT => offset | (length ^ 1) | buffer | slot,
            Op::IORING_OP_TIMEOUT_REMOVE => length | buffer | slot,
            Op::IORING_OP_ACCEPT => length | buffer,
            Op::IORING_OP_ASYNC_CANCEL => offset | slot,
            Op::IORING_OP_CONNECT | Op::IORING_OP_BIND | Op::IORING_OP_SYMLINKAT => {
                length | options | buffer | slot
            }
            Op::IORING_OP_FALLOCATE => options | buffer | slot,
            Op::IORING_OP_OPENAT | Op::IORING_OP_OPENAT2 | Op::IORING_OP_MSG_RING => buffer,
            Op::IORING_OP_CLOSE => offset | address | length | options | buffer,
            Op::IORING_OP_FILES_UPDATE | Op::IORING_OP_PROVIDE_BUFFERS => options | slot,
            Op::IORING_OP_REMOVE_BUFFERS => offset | address | length | options | slot,
            Op::IORING_OP_POLL_REMOVE
            | Op::IORING_OP_STATX
            | Op::IORING_OP_FADVISE
            | Op::IORING_OP_MADVISE
            | Op::IORING_OP_EPOLL_CTL
            | Op::IORING_OP_RENAMEAT
            | Op::IORING_OP_LINKAT => buffer | slot,
            Op::IORING_OP_RECV | Op::IORING_OP_RECVMSG => offset,
            Op::IORING_OP_SENDMSG | Op::IORING_OP_SENDMSG_ZC => offset | slot,
            Op::IORING_OP_TEE => offset | address,
            Op::IORING_OP_SHUTDOWN | Op::IORING_OP_LISTEN => offset | address | options | buffer | slot,
            Op::IORING_OP_UNLINKAT => offset | length | buffer | slot,
            Op::IORING_OP_MKDIRAT => offset | options | buffer | slot,
            Op::IORING_OP_SOCKET => address | options | buffer,
            Op::IORING_OP_READ_MULTISHOT => address | length,
            Op::IORING_OP_FIXED_FD_INSTALL => offset | address | length | buffer | slot,
            Op::IORING_OP_FTRUNCATE => address | length | options | buffer | slot,
            _ => 0,
        }
    }

    /// Checks the fields that all opcodes share.
    fn check(&self, opcode: Op) -> CallResult<()> {
        SubmissionFlags::decode(self.flags.into())?;
        invalid_if(self.personality != 0 || self.reserved_fields(opcode) != 0)?;
        match (opcode, self.has(IOSQE_BUFFER_SELECT)) {
            _ if self.has_extension => return Err(Refused("`addr3` or an attribute of io_uring")),
            (Op::IORING_OP_READ_MULTISHOT, false) => return Err(Errno(EINVAL)),
            (Op::IORING_OP_READ | Op::IORING_OP_RECV | Op::IORING_OP_READ_MULTISHOT, _) | (_, false) => {}
            (Op::IORING_OP_READV, _) => invalid_if(self.length != 1)?,
            (Op::IORING_OP_RECVMSG | Op::IORING_OP_SEND, _) => {
                return Err(Refused("`IOSQE_BUFFER_SELECT` with a message or a send"));
            }
            _ => return Err(Errno(EOPNOTSUPP)),
        }
        let permitted = match opcode {
            // A priority changes only the order in which a device works.
            _ if opcode.is_read_or_write() => return Ok(()),
            Op::IORING_OP_ACCEPT => return RingAcceptFlags::decode(self.priority.into()).map(drop),
            Op::IORING_OP_RECV if self.has(IOSQE_BUFFER_SELECT) && self.options as i32 & MSG_WAITALL == 0 => {
                IORING_RECV_MULTISHOT
            }
            Op::IORING_OP_RECV | Op::IORING_OP_RECVMSG | Op::IORING_OP_SEND | Op::IORING_OP_SENDMSG => 0,
            Op::IORING_OP_SEND_ZC | Op::IORING_OP_SENDMSG_ZC => {
                IORING_RECVSEND_FIXED_BUF | IORING_SEND_ZC_REPORT_USAGE
            }
            _ => return invalid_if(self.priority != 0),
        };
        invalid_if(
            RingSocketFlags::decode(self.priority.into())?.has(!(permitted | IORING_RECVSEND_POLL_FIRST)),
        )
    }

    /// Checks the flags of an opcode, unless they are those of a system call, which checks them itself.
    fn check_options(&self, opcode: Op) -> CallResult<()> {
        let options = self.options as usize;
        match opcode {
            Op::IORING_OP_NOP => RingNopFlags::decode(options).map(drop),
            Op::IORING_OP_FSYNC => RingSyncFlags::decode(options).map(drop),
            Op::IORING_OP_ASYNC_CANCEL => RingCancelFlags::decode(options).map(drop),
            Op::IORING_OP_POLL_ADD => invalid_if(self.length & !IORING_POLL_ADD_MULTI != 0),
            Op::IORING_OP_POLL_REMOVE => RingPollFlags::decode(self.length as usize).map(drop),
            Op::IORING_OP_TIMEOUT | Op::IORING_OP_LINK_TIMEOUT => {
                let flags = RingTimeoutFlags::decode(options)?;
                invalid_if(flags.has(IORING_TIMEOUT_UPDATE))?;
                invalid_if(flags.has(IORING_TIMEOUT_BOOTTIME) && flags.has(IORING_TIMEOUT_REALTIME))?;
                invalid_if(flags.has(IORING_TIMEOUT_MULTISHOT) && flags.has(IORING_TIMEOUT_ABS))
            }
            Op::IORING_OP_TIMEOUT_REMOVE => invalid_if(
                RingTimeoutFlags::decode(options)?.has(!(IORING_TIMEOUT_UPDATE | IORING_TIMEOUT_ABS)),
            ),
            // A registered file is no descriptor, so that it cannot be closed on `exec`.
            Op::IORING_OP_ACCEPT => {
                invalid_if(SocketFlags::decode(options)?.has(SOCK_CLOEXEC) && self.slot != 0)
            }
            Op::IORING_OP_OPENAT => invalid_if(options as i32 & O_CLOEXEC != 0 && self.slot != 0),
            Op::IORING_OP_SOCKET => invalid_if(self.offset as i32 & SOCK_CLOEXEC != 0 && self.slot != 0),
            Op::IORING_OP_CLOSE => invalid_if(self.fd != 0 && self.slot != 0),
            Op::IORING_OP_SEND_ZC | Op::IORING_OP_SENDMSG_ZC => invalid_if(self.has(IOSQE_CQE_SKIP_SUCCESS)),
            _ => Ok(()),
        }
    }
}

impl Kernel {
    /// Turns at most `most` entries into operations, and returns their number.
    pub(super) fn take_submissions(&mut self, thread: usize, id: ObjectId, most: u32) -> CallResult<u32> {
        let layout = self.ring(id)?.layout;
        let count = self.queue_length(layout, SUBMISSIONS).min(layout.submission_count).min(most);
        let (mut head, mut taken, mut open_chain) =
            (self.caller.get_u32(layout.queues + SUBMISSIONS)?, 0, None);
        while taken < count {
            let mut index = head % layout.submission_count;
            head = head.wrapping_add(1);
            if !layout.flags.has(IORING_SETUP_NO_SQARRAY) {
                index = self.caller.get_u32(layout.queues + layout.array_offset() + 4 * index as usize)?;
            }
            if index >= layout.submission_count {
                let dropped = self.caller.get_u32(layout.queues + DROPPED)?;
                self.caller.put(layout.queues + DROPPED, &dropped.wrapping_add(1).to_ne_bytes())?;
                break;
            }
            taken += 1;
            let entry = SubmissionEntry::from_words(
                self.get_words(layout.entries + layout.submission_size() * index as usize)?,
            );
            let (chain, mut operation) =
                (open_chain.get_or_insert_default(), RingOperation::new(thread, entry));
            match self.prepare(layout.flags, &mut operation, chain) {
                Err(Errno(number)) => operation.verdict = Some(-number),
                result => result?,
            }
            chain.push(operation);
            if !entry.has(IOSQE_IO_LINK | IOSQE_IO_HARDLINK) {
                self.ring(id)?.chains.extend(open_chain.take());
                if operation.verdict.is_some() && !layout.flags.has(IORING_SETUP_SUBMIT_ALL) {
                    break;
                }
            }
        }
        self.ring(id)?.chains.extend(open_chain);
        self.caller.put_value(layout.queues + SUBMISSIONS, head).map(|()| taken)
    }

    /// Checks an operation, and copies its arguments other than buffers, which the program may reuse from now on.
    fn prepare(
        &mut self,
        setup: RingSetupFlags,
        operation: &mut RingOperation,
        chain: &mut OperationChain,
    ) -> CallResult<()> {
        let entry = &mut operation.entry;
        let opcode = Op::decode(entry.code.into())?;
        entry.check(opcode)?;
        entry.check_options(opcode)?;
        invalid_if(setup.has(IORING_SETUP_IOPOLL) && !opcode.suits_polled_devices())?;
        invalid_if(opcode == Op::IORING_OP_LINK_TIMEOUT && !chain.accepts_timeout())?;
        let length = entry.length as usize;
        match opcode {
            Op::IORING_OP_TIMEOUT | Op::IORING_OP_LINK_TIMEOUT => {
                operation.time = self.get_ring_time(entry.address)?
            }
            Op::IORING_OP_TIMEOUT_REMOVE if entry.options != 0 => {
                operation.time = self.get_ring_time(entry.offset)?
            }
            Op::IORING_OP_READV if entry.has(IOSQE_BUFFER_SELECT) => {
                entry.length =
                    self.caller.get_u32(entry.address.saturating_add(offset_of!(iovec, iov_len)))?
            }
            Op::IORING_OP_READV | Op::IORING_OP_WRITEV => {
                entry.address = self.copy_vector(chain, entry.address, length)?
            }
            Op::IORING_OP_CONNECT | Op::IORING_OP_BIND => {
                entry.address = self.copy_address(chain, entry.address, entry.offset)?
            }
            Op::IORING_OP_SEND | Op::IORING_OP_SEND_ZC if entry.offset != 0 => {
                entry.offset = self.copy_address(chain, entry.offset, entry.slot as usize)?
            }
            Op::IORING_OP_SENDMSG | Op::IORING_OP_SENDMSG_ZC => {
                entry.address = self.copy_header(chain, entry.address)?
            }
            Op::IORING_OP_EPOLL_CTL if length as i32 != EPOLL_CTL_DEL => {
                entry.address = self.copy_argument(chain, entry.address, size_of::<epoll_event>())?
            }
            Op::IORING_OP_OPENAT2 => {
                entry.offset = self.copy_argument(chain, entry.offset, length)?;
                entry.address = self.copy_path(chain, entry.address)?;
            }
            Op::IORING_OP_OPENAT | Op::IORING_OP_STATX | Op::IORING_OP_UNLINKAT | Op::IORING_OP_MKDIRAT => {
                entry.address = self.copy_path(chain, entry.address)?
            }
            Op::IORING_OP_RENAMEAT | Op::IORING_OP_SYMLINKAT | Op::IORING_OP_LINKAT => {
                entry.address = self.copy_path(chain, entry.address)?;
                entry.offset = self.copy_path(chain, entry.offset)?;
            }
            _ => {}
        }
        operation.opcode = opcode;
        Ok(())
    }

    /// Reads a `timespec`, whose nanoseconds may exceed a second here.
    fn get_ring_time(&mut self, address: usize) -> CallResult<u64> {
        let (seconds, nanos) =
            (self.caller.get_word(address)? as i64, self.caller.get_word(address + 8)? as i64);
        invalid_if(seconds < 0 || nanos < 0)?;
        Ok(seconds.saturating_mul(1_000_000_000).saturating_add(nanos) as u64)
    }

    fn copy_argument(
        &mut self,
        chain: &mut OperationChain,
        address: usize,
        length: usize,
    ) -> CallResult<usize> {
        Ok(chain.keep(self.caller.bytes(address, length)?.to_vec()))
    }

    fn copy_path(&mut self, chain: &mut OperationChain, address: usize) -> CallResult<usize> {
        Ok(chain.keep([self.caller.string(address)?, vec![0]].concat()))
    }

    fn copy_vector(&mut self, chain: &mut OperationChain, address: usize, count: usize) -> CallResult<usize> {
        invalid_if(count > UIO_MAXIOV as usize)?;
        self.copy_argument(chain, address, count * size_of::<iovec>())
    }

    fn copy_address(
        &mut self,
        chain: &mut OperationChain,
        address: usize,
        length: usize,
    ) -> CallResult<usize> {
        invalid_if(length > size_of::<sockaddr_storage>())?;
        self.copy_argument(chain, address, length)
    }

    fn copy_header(&mut self, chain: &mut OperationChain, address: usize) -> CallResult<usize> {
        let header = self.copy_argument(chain, address, size_of::<msghdr>())?;
        let (name, length) =
            (self.caller.get_word(header)?, self.caller.get_u32(header + offset_of!(msghdr, msg_namelen))?);
        if name != 0 {
            let name = self.copy_address(chain, name, length as usize)?;
            self.caller.put_value(header, name)?;
        }
        let (vector, count) = self.vector_of_header(header)?;
        let vector = self.copy_vector(chain, vector, count)?;
        self.caller.put(header + offset_of!(msghdr, msg_iov), &vector.to_ne_bytes()).map(|()| header)
    }

    pub(super) fn vector_of_header(&mut self, header: usize) -> CallResult<(usize, usize)> {
        Ok((
            self.caller.get_word(header.saturating_add(offset_of!(msghdr, msg_iov)))?,
            self.caller.get_word(header.saturating_add(offset_of!(msghdr, msg_iovlen)))?,
        ))
    }
}
