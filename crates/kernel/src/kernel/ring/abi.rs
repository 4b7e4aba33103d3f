//! The numbers of `linux/io_uring.h`, and what the model does with each.

use crate::kernel::base::arguments::{choices, flags};
use linux_raw_sys::io_uring::io_uring_msg_ring_flags::{IORING_MSG_DATA, IORING_MSG_SEND_FD};
use linux_raw_sys::io_uring::io_uring_op::*;
use linux_raw_sys::io_uring::io_uring_register_op::*;
use linux_raw_sys::io_uring::io_uring_register_pbuf_ring_flags::{IOU_PBUF_RING_INC, IOU_PBUF_RING_MMAP};
use linux_raw_sys::io_uring::io_uring_sqe_flags_bit as Bit;

pub(super) use linux_raw_sys::io_uring::*;

// `linux-raw-sys` has only the positions of these bits.
pub(super) const IOSQE_FIXED_FILE: u32 = 1 << Bit::IOSQE_FIXED_FILE_BIT as u32;
pub(super) const IOSQE_IO_DRAIN: u32 = 1 << Bit::IOSQE_IO_DRAIN_BIT as u32;
pub(super) const IOSQE_IO_LINK: u32 = 1 << Bit::IOSQE_IO_LINK_BIT as u32;
pub(super) const IOSQE_IO_HARDLINK: u32 = 1 << Bit::IOSQE_IO_HARDLINK_BIT as u32;
pub(super) const IOSQE_ASYNC: u32 = 1 << Bit::IOSQE_ASYNC_BIT as u32;
pub(super) const IOSQE_BUFFER_SELECT: u32 = 1 << Bit::IOSQE_BUFFER_SELECT_BIT as u32;
pub(super) const IOSQE_CQE_SKIP_SUCCESS: u32 = 1 << Bit::IOSQE_CQE_SKIP_SUCCESS_BIT as u32;

// These are newer than its headers.
const IORING_SETUP_CQE_MIXED: u32 = 1 << 18;
const IORING_SETUP_SQE_MIXED: u32 = 1 << 19;
const IORING_SETUP_SQ_REWIND: u32 = 1 << 20;
const IORING_REGISTER_QUERY: u32 = 35;
const IORING_REGISTER_ZCRX_CTRL: u32 = 36;
const IORING_REGISTER_BPF_FILTER: u32 = 37;
const IORING_OP_NOP128: u32 = 63;
const IORING_OP_URING_CMD128: u32 = 64;
const IORING_NOP_CQE32: u32 = 1 << 5;
const IORING_TIMEOUT_IMMEDIATE_ARG: u32 = 1 << 7;

flags! {
    pub(super) struct RingSetupFlags {
        modelled: [
            IORING_SETUP_IOPOLL, IORING_SETUP_SQPOLL, IORING_SETUP_CQSIZE, IORING_SETUP_CLAMP,
            IORING_SETUP_R_DISABLED, IORING_SETUP_SUBMIT_ALL, IORING_SETUP_TASKRUN_FLAG, IORING_SETUP_SQE128,
            IORING_SETUP_CQE32, IORING_SETUP_SINGLE_ISSUER, IORING_SETUP_DEFER_TASKRUN, IORING_SETUP_NO_SQARRAY,
        ],
        ignored: [
            IORING_SETUP_SQ_AFF | IORING_SETUP_ATTACH_WQ | IORING_SETUP_COOP_TASKRUN
                => "they affect only performance",
        ],
        refused: [
            IORING_SETUP_NO_MMAP, IORING_SETUP_REGISTERED_FD_ONLY, IORING_SETUP_HYBRID_IOPOLL,
            IORING_SETUP_CQE_MIXED, IORING_SETUP_SQE_MIXED, IORING_SETUP_SQ_REWIND,
        ],
        otherwise: EINVAL,
    }
}

flags! {
    pub(super) struct RingEnterFlags {
        modelled: [
            IORING_ENTER_GETEVENTS, IORING_ENTER_SQ_WAKEUP, IORING_ENTER_SQ_WAIT, IORING_ENTER_EXT_ARG,
            IORING_ENTER_REGISTERED_RING, IORING_ENTER_ABS_TIMER,
        ],
        ignored: [IORING_ENTER_NO_IOWAIT => "it affects only performance"],
        refused: [IORING_ENTER_EXT_ARG_REG],
        otherwise: EINVAL,
    }
}

choices! {
    pub(super) enum RingCommand {
        modelled: [
            IORING_REGISTER_BUFFERS, IORING_UNREGISTER_BUFFERS, IORING_REGISTER_FILES, IORING_UNREGISTER_FILES,
            IORING_REGISTER_EVENTFD, IORING_UNREGISTER_EVENTFD, IORING_REGISTER_FILES_UPDATE, IORING_REGISTER_PROBE,
            IORING_REGISTER_ENABLE_RINGS, IORING_REGISTER_FILES2, IORING_REGISTER_FILES_UPDATE2,
            IORING_REGISTER_BUFFERS2, IORING_REGISTER_BUFFERS_UPDATE, IORING_REGISTER_RING_FDS,
            IORING_UNREGISTER_RING_FDS, IORING_REGISTER_PBUF_RING, IORING_UNREGISTER_PBUF_RING,
            IORING_REGISTER_SYNC_CANCEL, IORING_REGISTER_FILE_ALLOC_RANGE, IORING_REGISTER_PBUF_STATUS,
        ],
        ignored: [
            IORING_REGISTER_IOWQ_AFF | IORING_UNREGISTER_IOWQ_AFF | IORING_REGISTER_IOWQ_MAX_WORKERS |
            IORING_REGISTER_NAPI | IORING_UNREGISTER_NAPI
                => "they affect only performance",
        ],
        refused: [
            IORING_REGISTER_EVENTFD_ASYNC, IORING_REGISTER_PERSONALITY, IORING_UNREGISTER_PERSONALITY,
            IORING_REGISTER_RESTRICTIONS, IORING_REGISTER_CLOCK, IORING_REGISTER_CLONE_BUFFERS,
            IORING_REGISTER_SEND_MSG_RING, IORING_REGISTER_ZCRX_IFQ, IORING_REGISTER_RESIZE_RINGS,
            IORING_REGISTER_MEM_REGION, IORING_REGISTER_QUERY, IORING_REGISTER_ZCRX_CTRL,
            IORING_REGISTER_BPF_FILTER,
        ],
        otherwise: EINVAL,
    }
}

choices! {
    pub(super) enum RingOpcode {
        modelled: [
            IORING_OP_NOP, IORING_OP_READV, IORING_OP_WRITEV, IORING_OP_FSYNC, IORING_OP_READ_FIXED,
            IORING_OP_WRITE_FIXED, IORING_OP_POLL_ADD, IORING_OP_POLL_REMOVE, IORING_OP_SYNC_FILE_RANGE,
            IORING_OP_SENDMSG, IORING_OP_RECVMSG, IORING_OP_TIMEOUT, IORING_OP_TIMEOUT_REMOVE, IORING_OP_ACCEPT,
            IORING_OP_ASYNC_CANCEL, IORING_OP_LINK_TIMEOUT, IORING_OP_CONNECT, IORING_OP_FALLOCATE,
            IORING_OP_OPENAT, IORING_OP_CLOSE, IORING_OP_FILES_UPDATE, IORING_OP_STATX, IORING_OP_READ,
            IORING_OP_WRITE, IORING_OP_FADVISE, IORING_OP_MADVISE, IORING_OP_SEND, IORING_OP_RECV,
            IORING_OP_OPENAT2, IORING_OP_EPOLL_CTL, IORING_OP_SPLICE, IORING_OP_PROVIDE_BUFFERS,
            IORING_OP_REMOVE_BUFFERS, IORING_OP_TEE, IORING_OP_SHUTDOWN, IORING_OP_RENAMEAT, IORING_OP_UNLINKAT,
            IORING_OP_MKDIRAT, IORING_OP_SYMLINKAT, IORING_OP_LINKAT, IORING_OP_MSG_RING, IORING_OP_SOCKET,
            IORING_OP_SEND_ZC, IORING_OP_SENDMSG_ZC, IORING_OP_READ_MULTISHOT, IORING_OP_FIXED_FD_INSTALL,
            IORING_OP_FTRUNCATE, IORING_OP_BIND, IORING_OP_LISTEN,
        ],
        refused: [
            IORING_OP_FSETXATTR, IORING_OP_SETXATTR, IORING_OP_FGETXATTR, IORING_OP_GETXATTR, IORING_OP_URING_CMD,
            IORING_OP_WAITID, IORING_OP_FUTEX_WAIT, IORING_OP_FUTEX_WAKE, IORING_OP_FUTEX_WAITV, IORING_OP_RECV_ZC,
            IORING_OP_EPOLL_WAIT, IORING_OP_READV_FIXED, IORING_OP_WRITEV_FIXED, IORING_OP_PIPE, IORING_OP_NOP128,
            IORING_OP_URING_CMD128,
        ],
        otherwise: EINVAL,
    }
}

flags! {
    pub(super) struct SubmissionFlags {
        modelled: [
            IOSQE_FIXED_FILE, IOSQE_IO_DRAIN, IOSQE_IO_LINK, IOSQE_IO_HARDLINK, IOSQE_BUFFER_SELECT,
            IOSQE_CQE_SKIP_SUCCESS,
        ],
        ignored: [IOSQE_ASYNC => "it affects only performance"],
        otherwise: EINVAL,
    }
}

flags! {
    pub(super) struct RingNopFlags {
        modelled: [IORING_NOP_INJECT_RESULT],
        refused: [
            IORING_NOP_FILE, IORING_NOP_FIXED_FILE, IORING_NOP_FIXED_BUFFER, IORING_NOP_TW, IORING_NOP_CQE32,
        ],
        otherwise: EINVAL,
    }
}

flags! {
    pub(super) struct RingSyncFlags {
        modelled: [IORING_FSYNC_DATASYNC],
        otherwise: EINVAL,
    }
}

flags! {
    pub(super) struct RingTimeoutFlags {
        modelled: [
            IORING_TIMEOUT_ABS, IORING_TIMEOUT_UPDATE, IORING_TIMEOUT_BOOTTIME, IORING_TIMEOUT_REALTIME,
            IORING_TIMEOUT_ETIME_SUCCESS, IORING_TIMEOUT_MULTISHOT,
        ],
        refused: [IORING_LINK_TIMEOUT_UPDATE, IORING_TIMEOUT_IMMEDIATE_ARG],
        otherwise: EINVAL,
    }
}

flags! {
    pub(super) struct RingPollFlags {
        modelled: [IORING_POLL_ADD_MULTI, IORING_POLL_UPDATE_EVENTS, IORING_POLL_UPDATE_USER_DATA],
        otherwise: EINVAL,
    }
}

flags! {
    pub(super) struct RingCancelFlags {
        modelled: [
            IORING_ASYNC_CANCEL_ALL, IORING_ASYNC_CANCEL_FD, IORING_ASYNC_CANCEL_ANY, IORING_ASYNC_CANCEL_FD_FIXED,
            IORING_ASYNC_CANCEL_USERDATA, IORING_ASYNC_CANCEL_OP,
        ],
        otherwise: EINVAL,
    }
}

flags! {
    pub(super) struct RingSocketFlags {
        modelled: [IORING_RECV_MULTISHOT, IORING_RECVSEND_FIXED_BUF, IORING_SEND_ZC_REPORT_USAGE],
        ignored: [IORING_RECVSEND_POLL_FIRST => "it affects only performance"],
        refused: [IORING_RECVSEND_BUNDLE, IORING_SEND_VECTORIZED],
        otherwise: EINVAL,
    }
}

flags! {
    pub(super) struct RingAcceptFlags {
        modelled: [IORING_ACCEPT_MULTISHOT, IORING_ACCEPT_DONTWAIT],
        ignored: [IORING_ACCEPT_POLL_FIRST => "it affects only performance"],
        otherwise: EINVAL,
    }
}

flags! {
    pub(super) struct RingMessageFlags {
        modelled: [IORING_MSG_RING_FLAGS_PASS],
        refused: [IORING_MSG_RING_CQE_SKIP],
        otherwise: EINVAL,
    }
}

choices! {
    pub(super) enum RingMessageKind {
        modelled: [IORING_MSG_DATA],
        refused: [IORING_MSG_SEND_FD],
        otherwise: EINVAL,
    }
}

flags! {
    pub(super) struct RingInstallFlags {
        modelled: [IORING_FIXED_FD_NO_CLOEXEC],
        otherwise: EINVAL,
    }
}

flags! {
    pub(super) struct RingResourceFlags {
        modelled: [IORING_RSRC_REGISTER_SPARSE],
        otherwise: EINVAL,
    }
}

flags! {
    pub(super) struct BufferRingFlags {
        modelled: [],
        refused: [IOU_PBUF_RING_MMAP, IOU_PBUF_RING_INC],
        otherwise: EINVAL,
    }
}
