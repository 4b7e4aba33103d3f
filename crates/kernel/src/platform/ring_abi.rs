//! The entries of `io_uring`. Those of `linux-raw-sys` have unions and flexible arrays, which safe code cannot copy.
//! It lacks the control block of `io_submit`.

use linux_raw_sys::io_uring::{io_uring_cqe, io_uring_sqe};
use std::mem::offset_of;

/// A `struct io_uring_sqe`. What most fields mean depends on the opcode.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct SubmissionEntry {
    pub(crate) code: u8,
    pub(crate) flags: u8,
    /// `ioprio`, which holds flags for operations on sockets.
    pub(crate) priority: u16,
    pub(crate) fd: i32,
    /// `off`, or `addr2`.
    pub(crate) offset: usize,
    pub(crate) address: usize,
    pub(crate) length: u32,
    /// The flags that belong to the opcode.
    pub(crate) options: u32,
    pub(crate) user_data: u64,
    /// `buf_index`, or `buf_group`.
    pub(crate) buffer: u16,
    pub(crate) personality: u16,
    /// `file_index`, `splice_fd_in` or `addr_len`.
    pub(crate) slot: u32,
    /// `addr3` and `attr_type_mask`.
    pub(crate) extension: [u64; 2],
}

/// A `struct io_uring_cqe`.
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct CompletionEntry {
    pub(crate) user_data: u64,
    pub(crate) result: i32,
    pub(crate) flags: u32,
}

/// A `struct iocb`.
#[derive(Clone, Copy)]
#[repr(C)]
pub(crate) struct AioControlBlock {
    pub(crate) user_data: u64,
    pub(crate) key: u32,
    /// The flags of `pwritev2`.
    pub(crate) options: u32,
    pub(crate) code: u16,
    pub(crate) priority: u16,
    pub(crate) fd: i32,
    /// The buffer, the array of buffers, or the events of a poll.
    pub(crate) address: usize,
    pub(crate) length: usize,
    pub(crate) offset: i64,
    pub(crate) reserved: u64,
    pub(crate) flags: u32,
    pub(crate) counter_fd: i32,
}

const _: () = {
    assert!(size_of::<AioControlBlock>() == size_of::<libc::iocb>());
    assert!(size_of::<SubmissionEntry>() == size_of::<io_uring_sqe>());
    assert!(offset_of!(SubmissionEntry, length) == offset_of!(io_uring_sqe, len));
    assert!(offset_of!(SubmissionEntry, personality) == offset_of!(io_uring_sqe, personality));
    assert!(size_of::<CompletionEntry>() == size_of::<io_uring_cqe>());
};
