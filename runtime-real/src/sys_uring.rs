//! The kernel's two queues and the calls that operate on them, set up with the features of this kernel.
//!
//! Source: `io_uring_setup(2)`, `io_uring_register(2)`.
#![expect(unsafe_code, reason = "the only files of this crate where it belongs")]

use crate::options::Options;
use io_uring::{CompletionQueue, IoUring, Parameters, Probe, SubmissionQueue, Submitter, opcode};
use seedfast_runtime::runtime::Error;
use std::io;
use std::mem::ManuallyDrop;
use std::ptr::NonNull;

/// The parts of a ring. The queues keep their own positions, which `sync` exchanges with the kernel.
pub(crate) struct RingParts {
    pub(crate) submitter: Submitter<'static>,
    pub(crate) queue: SubmissionQueue<'static>,
    pub(crate) completions: CompletionQueue<'static>,
}

/// An `io_uring` instance.
pub(crate) struct Uring {
    pub(crate) parts: ManuallyDrop<RingParts>,
    whole: NonNull<IoUring>,
    /// The parameters that the kernel returned at setup.
    pub(crate) parameters: Parameters,
    /// Whether completions are processed only when this thread asks for them.
    pub(crate) deferred: bool,
    /// Whether one request can accept, or receive into shared buffers, repeatedly.
    pub(crate) multishot: bool,
    /// Whether the ring itself is registered with the kernel for this thread.
    pub(crate) registered: bool,
}

impl Uring {
    /// Creates a ring for the current thread.
    ///
    /// # Errors
    /// `io_uring` is forbidden or missing on this machine; the message names the cause and the remedy.
    pub(crate) fn new(options: &Options) -> Result<Self, Error> {
        let entries = options.entries;
        let deferred = || {
            let mut builder = IoUring::builder();
            builder.setup_single_issuer().setup_defer_taskrun().setup_taskrun_flag();
            builder.setup_clamp().setup_cqsize(entries * 4).build(entries)
        };
        let plain = || IoUring::builder().setup_clamp().setup_cqsize(entries * 4).build(entries);
        // An older kernel rejects the flags that it does not support with EINVAL.
        let (uring, deferred): (IoUring, bool) = match deferred() {
            Ok(uring) if options.deferred => (uring, true),
            Err(why) if why.raw_os_error() != Some(libc::EINVAL) => return Err(forbidden(&why)),
            _ => (plain().map_err(|why| forbidden(&why))?, false),
        };
        let Probed { multishot } = probe(&uring)?;
        let parameters = uring.params().clone();
        let whole = NonNull::from(Box::leak(Box::new(uring)));
        // SAFETY: the ring was leaked, so it stays allocated until `drop` frees it, after the parts that borrow from
        // it here; no other code has the pointer.
        let (submitter, queue, completions) = unsafe { (*whole.as_ptr()).split() };
        let parts = ManuallyDrop::new(RingParts { submitter, queue, completions });
        let mut uring = Uring { parts, whole, parameters, deferred, multishot, registered: false };
        uring.registered = options.files > 0 && uring.parts.submitter.register_ring_fd().is_ok();
        Ok(uring)
    }
}

impl Drop for Uring {
    fn drop(&mut self) {
        // This thread's table refers to the ring as well as its descriptor does.
        if self.registered {
            let _ = self.parts.submitter.unregister_ring_fd();
        }
        // SAFETY: each is dropped once and not used again; the parts, which borrow from the whole ring, before it.
        // The pointer came from a box.
        unsafe {
            ManuallyDrop::drop(&mut self.parts);
            drop(Box::from_raw(self.whole.as_ptr()));
        }
    }
}

fn forbidden(why: &io::Error) -> Error {
    let sentence = match why.raw_os_error() {
        Some(libc::ENOSYS) => {
            "this kernel has no io_uring; use Linux 5.11 or newer, or allow it in the container's \
             system call filter"
                .into()
        }
        Some(libc::EPERM | libc::EACCES) => {
            "io_uring is forbidden here; set kernel.io_uring_disabled to 0 and allow \
             io_uring_setup, io_uring_enter and io_uring_register in the container's system call filter"
                .into()
        }
        Some(libc::ENOMEM) => {
            let why = "io_uring may lock no more memory; raise the limit of locked memory (ulimit -l)";
            return Error::Exhausted(why.into());
        }
        Some(libc::EMFILE | libc::ENFILE | libc::EAGAIN) => {
            return Error::Exhausted(format!("io_uring could not be set up: {why}"));
        }
        _ => format!("io_uring could not be set up: {why}"),
    };
    Error::Unsupported(sentence)
}

struct Probed {
    multishot: bool,
}

fn probe(uring: &IoUring) -> Result<Probed, Error> {
    let old = |what: &str| {
        let sentence = format!("this kernel's io_uring cannot {what}; use Linux 5.11 or newer");
        Err(Error::Unsupported(sentence))
    };
    if !uring.params().is_feature_ext_arg() {
        return old("wait for a limited time");
    }
    if !uring.params().is_feature_nodrop() {
        return old("keep completions that find no room");
    }
    // A filter may allow `io_uring_setup`, and refuse one of the other two calls.
    uring.submit().map_err(|why| forbidden(&why))?;
    let mut probe = Probe::new();
    uring.submitter().register_probe(&mut probe).map_err(|why| forbidden(&why))?;
    let needed = [
        (opcode::Accept::CODE, "accept a stream"),
        (opcode::Connect::CODE, "connect a stream"),
        (opcode::Recv::CODE, "receive"),
        (opcode::Send::CODE, "send"),
        (opcode::Read::CODE, "read"),
        (opcode::Write::CODE, "write"),
        (opcode::WriteFixed::CODE, "write from a registered buffer"),
        (opcode::ReadFixed::CODE, "read into a registered buffer"),
        (opcode::Fsync::CODE, "sync a file"),
        (opcode::AsyncCancel::CODE, "cancel"),
    ];
    match needed.into_iter().find(|(code, _)| !probe.is_supported(*code)) {
        Some((_, what)) => old(what),
        // Zero-copy sends were introduced together with multishot receives, which have no opcode to probe for.
        None => Ok(Probed { multishot: probe.is_supported(opcode::SendZc::CODE) }),
    }
}
