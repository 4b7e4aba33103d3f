//! Takes entries from the submission queue, checks their fields, and copies what they point to.

use super::abi::{RingOpcode as Op, *};
use super::chains::{OperationChain, RingOperation};
use super::{RingObject, SubmissionEntry, invalid_if};
use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::base::arguments::CallArgument;
use crate::kernel::sockets::SocketFlags;
use crate::kernel::{CallResult, Caller};
use crate::platform::sys_plain;
use libc::*;

impl SubmissionEntry {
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
            _ if self.extension != [0; 2] => return Err(Refused("`addr3` or an attribute of io_uring")),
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

impl RingObject {
    /// Turns at most `most` entries into operations, and returns their number.
    pub(super) fn take_submissions(
        &mut self,
        caller: &mut Caller,
        thread: usize,
        most: u32,
    ) -> CallResult<u32> {
        let layout = self.layout;
        let count = layout.queued_submissions(caller).min(most);
        let mut taken = 0;
        let mut open_chain = None::<OperationChain>;
        while taken < count
            && let Some(entry) = layout.pop_submission(caller)?
        {
            taken += 1;
            let (chain, mut operation) =
                (open_chain.get_or_insert_default(), RingOperation::new(thread, entry));
            match chain.prepare(caller, layout.flags, &mut operation) {
                Err(Errno(number)) => operation.verdict = Some(-number),
                result => result?,
            }
            chain.push(operation);
            if !entry.has(IOSQE_IO_LINK | IOSQE_IO_HARDLINK) {
                self.chains.extend(open_chain.take());
                if operation.verdict.is_some() && !layout.flags.has(IORING_SETUP_SUBMIT_ALL) {
                    break;
                }
            }
        }
        self.chains.extend(open_chain);
        Ok(taken)
    }
}

/// Reads a `timespec`, whose nanoseconds may exceed a second here.
fn get_time(caller: &mut Caller, address: usize) -> CallResult<u64> {
    let timespec { tv_sec, tv_nsec } = caller.get(address)?;
    invalid_if(tv_sec < 0 || tv_nsec < 0)?;
    Ok(tv_sec.saturating_mul(1_000_000_000).saturating_add(tv_nsec) as u64)
}

impl OperationChain {
    /// Checks an operation, and copies its arguments other than buffers, which the program may reuse from now on.
    fn prepare(
        &mut self,
        caller: &mut Caller,
        setup: RingSetupFlags,
        operation: &mut RingOperation,
    ) -> CallResult<()> {
        let entry = &mut operation.entry;
        let opcode = Op::decode(entry.code.into())?;
        entry.check(opcode)?;
        entry.check_options(opcode)?;
        invalid_if(setup.has(IORING_SETUP_IOPOLL) && !opcode.suits_polled_devices())?;
        invalid_if(opcode == Op::IORING_OP_LINK_TIMEOUT && !self.accepts_timeout())?;
        let length = entry.length as usize;
        match opcode {
            Op::IORING_OP_TIMEOUT | Op::IORING_OP_LINK_TIMEOUT => {
                operation.time = get_time(caller, entry.address)?
            }
            Op::IORING_OP_TIMEOUT_REMOVE if entry.options != 0 => {
                operation.time = get_time(caller, entry.offset)?
            }
            Op::IORING_OP_READV if entry.has(IOSQE_BUFFER_SELECT) => {
                entry.length = caller.get::<iovec>(entry.address)?.iov_len as u32
            }
            Op::IORING_OP_READV | Op::IORING_OP_WRITEV => {
                entry.address = self.copy_vector(caller, entry.address, length)?
            }
            Op::IORING_OP_CONNECT | Op::IORING_OP_BIND => {
                entry.address = self.copy_address(caller, entry.address, entry.offset)?
            }
            Op::IORING_OP_SEND | Op::IORING_OP_SEND_ZC if entry.offset != 0 => {
                entry.offset = self.copy_address(caller, entry.offset, entry.slot as usize)?
            }
            Op::IORING_OP_SENDMSG | Op::IORING_OP_SENDMSG_ZC => {
                entry.address = self.copy_header(caller, entry.address)?
            }
            Op::IORING_OP_EPOLL_CTL if length as i32 != EPOLL_CTL_DEL => {
                entry.address = self.copy_argument(caller, entry.address, size_of::<epoll_event>())?
            }
            Op::IORING_OP_OPENAT2 => {
                entry.offset = self.copy_argument(caller, entry.offset, length)?;
                entry.address = self.copy_path(caller, entry.address)?;
            }
            Op::IORING_OP_OPENAT | Op::IORING_OP_STATX | Op::IORING_OP_UNLINKAT | Op::IORING_OP_MKDIRAT => {
                entry.address = self.copy_path(caller, entry.address)?
            }
            Op::IORING_OP_RENAMEAT | Op::IORING_OP_SYMLINKAT | Op::IORING_OP_LINKAT => {
                entry.address = self.copy_path(caller, entry.address)?;
                entry.offset = self.copy_path(caller, entry.offset)?;
            }
            _ => {}
        }
        operation.opcode = opcode;
        Ok(())
    }

    fn copy_argument(&mut self, caller: &mut Caller, address: usize, length: usize) -> CallResult<usize> {
        Ok(self.keep(caller.bytes(address, length)?.to_vec()))
    }

    fn copy_path(&mut self, caller: &mut Caller, address: usize) -> CallResult<usize> {
        Ok(self.keep([caller.string(address)?, vec![0]].concat()))
    }

    fn copy_vector(&mut self, caller: &mut Caller, address: usize, count: usize) -> CallResult<usize> {
        invalid_if(count > UIO_MAXIOV as usize)?;
        self.copy_argument(caller, address, count * size_of::<iovec>())
    }

    fn copy_address(&mut self, caller: &mut Caller, address: usize, length: usize) -> CallResult<usize> {
        invalid_if(length > size_of::<sockaddr_storage>())?;
        self.copy_argument(caller, address, length)
    }

    fn copy_header(&mut self, caller: &mut Caller, address: usize) -> CallResult<usize> {
        let header: msghdr = caller.get(address)?;
        let name = match header.msg_name as usize {
            0 => 0,
            name => self.copy_address(caller, name, header.msg_namelen as usize)?,
        };
        let vector = self.copy_vector(caller, header.msg_iov as usize, header.msg_iovlen)?;
        let mut bytes = vec![0; size_of::<msghdr>()];
        sys_plain::encode(&mut bytes, |copy: &mut msghdr| {
            copy.msg_name = name as _;
            copy.msg_namelen = header.msg_namelen;
            copy.msg_iov = vector as _;
            copy.msg_iovlen = header.msg_iovlen;
            copy.msg_control = header.msg_control;
            copy.msg_controllen = header.msg_controllen;
        });
        Ok(self.keep(bytes))
    }
}
