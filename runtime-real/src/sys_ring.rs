//! A safe interface to one `io_uring`: requests that own all memory that the kernel reads or writes, and their
//! completions.
//!
//! A request is stored in a slot from its submission to its last completion, with all memory and descriptors that the
//! kernel may access; no other code can access it there. If requests are in flight when the ring is dropped, their
//! memory is leaked rather than freed while the kernel may write to it.
//!
//! Source: `io_uring_setup(2)`, `io_uring_enter(2)`, `io_uring_register(2)`, and `io_uring/rw.c` of Linux for the
//! effect of a short write on a link.
#![expect(unsafe_code, reason = "the only files of this crate where it belongs")]

mod request;
#[cfg(test)]
mod tests;

pub(crate) use request::{RingCompletion, RingRequest, Synced, Token, Wait};

pub use request::{Abilities, RingCounters};

use crate::files::{FileReference, Files, OpenFile};
use crate::options::Options;
use crate::sys_memory::{AlignedMemory, BlockPool};
use crate::sys_provided::Provided;
use crate::sys_uring::{RingParts, Uring};
use io_uring::types::{Fd, FsyncFlags, SubmitArgs, Timespec};
use io_uring::{CompletionQueue, Submitter, cqueue, opcode, squeue};
pub(crate) use request::Lease;
use seedfast_runtime::runtime::Error;
use std::collections::VecDeque;
use std::mem::ManuallyDrop;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};

struct RequestSlot<S> {
    generation: u32,
    entry: Option<SubmittedRequest<S>>,
}

struct SubmittedRequest<S> {
    request: RingRequest,
    owner: S,
    tag: u64,
}

/// The ring. `S` identifies the owner of each request.
pub(crate) struct Ring<S> {
    uring: ManuallyDrop<Uring>,
    slots: Vec<RequestSlot<S>>,
    free: Vec<u32>,
    files: Files,
    /// Entries for which the kernel's queue had no room; a linked pair stays together.
    waiting: VecDeque<(squeue::Entry, Option<squeue::Entry>)>,
    pub(crate) blocks: ManuallyDrop<BlockPool>,
    provided: Option<ManuallyDrop<Provided>>,
    abilities: Abilities,
    /// Number of queued requests that complete during their submission.
    at_once: usize,
    /// Whether a task waits for such a completion and for nothing else.
    hurry: bool,
    /// Number of completions in the last harvest other than those of sends made at once.
    arrived: usize,
    pub(crate) counts: RingCounters,
}

/// Identifier of cancellations, whose completions are ignored.
const NO_OWNER: u64 = u64::MAX;
/// The lowest bit of an identifier distinguishes a linked sync from its write.
const SYNC: u64 = 1;
pub(crate) const GROUP: u16 = 0;
/// Time after which one completion is enough to end a wait for several, in microseconds.
const MOMENT: u32 = 20;
/// Maximum delay before the completions of sends made at once are processed. Bytes that the socket did not accept
/// have to be sent again, and these completions alone do not end a wait.
const GLANCE: std::time::Duration = std::time::Duration::from_millis(5);
/// A timeout longer than any run.
const FOR_EVER: std::time::Duration = std::time::Duration::from_secs(1 << 20);

impl<S: Clone> Ring<S> {
    /// Creates a ring for the current thread.
    ///
    /// # Errors
    /// `io_uring` is forbidden or missing on this machine; the message names the cause and the remedy.
    pub(crate) fn new(options: &Options) -> Result<Self, Error> {
        let mut uring = Uring::new(options)?;
        let submitter = &mut uring.parts.submitter;
        let blocks = BlockPool::new(options.blocks);
        let registered_blocks = options.blocks > 0 && register(submitter, blocks.memory());
        let provided = if options.multishot && uring.multishot {
            Provided::register(submitter, options.receive_buffers)
        } else {
            None
        };
        // Files are registered and removed while others stay in use. Before Linux 6.13 a removed file stayed open
        // until requests on other files ended. The first kernel whose feature flags show that it is newer is 6.15.
        let files = if options.files > 0 && uring.parameters.is_feature_no_iowait() {
            Files::register(submitter, options.files)
        } else {
            None
        };
        let abilities = Abilities {
            deferred: uring.deferred,
            multishot: provided.is_some(),
            linked_sync: uring.parameters.is_feature_skip_cqe_on_success(),
            registered_blocks,
            registered_files: files.is_some(),
            registered_ring: uring.registered,
            patience: uring.parameters.is_feature_min_timeout(),
        };
        Ok(Ring {
            uring: ManuallyDrop::new(uring),
            slots: Vec::new(),
            free: Vec::new(),
            files: files.unwrap_or_default(),
            waiting: VecDeque::new(),
            blocks: ManuallyDrop::new(blocks),
            provided: provided.map(ManuallyDrop::new),
            abilities,
            at_once: 0,
            hurry: false,
            arrived: 0,
            counts: RingCounters::default(),
        })
    }

    pub(crate) fn abilities(&self) -> Abilities {
        self.abilities
    }

    /// Stops the use of multishot requests after the kernel refused one: from now on each request completes once.
    pub(crate) fn disable_multishot(&mut self) {
        self.abilities.multishot = false;
    }

    /// Queues a request; the kernel receives it at the next [`enter`](Self::enter).
    pub(crate) fn submit(&mut self, request: RingRequest, owner: S, tag: u64) -> Token {
        let index = self.free.pop().unwrap_or_else(|| {
            self.slots.push(RequestSlot { generation: 0, entry: None });
            self.slots.len() as u32 - 1
        });
        let slot = &mut self.slots[index as usize];
        slot.generation = slot.generation.wrapping_add(1) & 0x3fff_ffff;
        let name = u64::from(slot.generation) << 33 | u64::from(index) << 1;
        slot.entry = Some(SubmittedRequest { request, owner, tag });
        let (first, second) = self.describe(index);
        let linked = second.is_some();
        let first = if linked {
            let flags = squeue::Flags::IO_LINK | squeue::Flags::SKIP_SUCCESS;
            first.flags(flags).user_data(name)
        } else {
            first.user_data(name)
        };
        self.push(first, second.map(|second| second.user_data(name | SYNC)));
        Token(name)
    }

    /// Makes the next [`enter`](Self::enter) return without waiting, because a task needs a completion that comes
    /// with it.
    pub(crate) fn hurry(&mut self) {
        self.hurry = true;
    }

    /// Requests cancellation. The request still completes, possibly as if it had not been cancelled.
    pub(crate) fn cancel(&mut self, token: Token) {
        let (index, generation) = place(token.0);
        let alive =
            self.slots.get(index).is_some_and(|slot| slot.generation == generation && slot.entry.is_some());
        if alive {
            self.push(opcode::AsyncCancel::new(token.0).build().user_data(NO_OWNER), None);
        }
    }

    /// Builds the kernel's entries for the request in slot `index`.
    fn describe(&mut self, index: u32) -> (squeue::Entry, Option<squeue::Entry>) {
        let Some(SubmittedRequest { request, .. }) = &mut self.slots[index as usize].entry else {
            unreachable!("the slot was filled by the caller")
        };
        let name = request.name();
        let (fd, place) = match name {
            FileReference::Descriptor(fd) => (Fd(fd), squeue::Flags::empty()),
            FileReference::Place(place) => (Fd(place as i32), squeue::Flags::FIXED_FILE),
        };
        // Every pointer below points into heap memory that the request owns, or into a block that is exclusively its
        // own while it holds it: moving the request does not move that memory, and the slot keeps the request until
        // its last completion.
        let mut sync = None;
        let entry = match request {
            RingRequest::Accept { multishot: true, .. } => {
                opcode::AcceptMulti::new(fd).flags(libc::SOCK_CLOEXEC).build()
            }
            RingRequest::Accept { .. } => {
                let no_address = std::ptr::null_mut();
                opcode::Accept::new(fd, no_address, no_address.cast()).flags(libc::SOCK_CLOEXEC).build()
            }
            RingRequest::Connect { address, .. } => {
                let (start, length) = address.parts();
                opcode::Connect::new(fd, start, length).build()
            }
            RingRequest::ReceiveMany { .. } => opcode::RecvMulti::new(fd, GROUP).build(),
            RingRequest::Receive { into, .. } => {
                let room = into.spare_capacity_mut();
                let (start, length) = (room.as_mut_ptr().cast(), room.len() as u32);
                opcode::Recv::new(fd, start, length).build()
            }
            RingRequest::Send { bytes, from, at_once, .. } => {
                let bytes = &bytes[*from..];
                let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
                // Not both flags: some kernels lose the count of bytes sent by a request with both.
                let patience = if *at_once { libc::MSG_DONTWAIT } else { libc::MSG_WAITALL };
                let flags = libc::MSG_NOSIGNAL | patience;
                self.at_once += usize::from(*at_once);
                opcode::Send::new(fd, bytes.as_ptr(), length).flags(flags).build()
            }
            RingRequest::Write { at, block, from, to, sync: how, .. } => {
                let (start, pooled) = self.blocks.start(block);
                let (start, length) = (start.wrapping_add(*from), (*to - *from) as u32);
                let flags = if *how == Synced::Through { libc::RWF_DSYNC } else { 0 };
                if *how == Synced::Linked {
                    sync = Some(opcode::Fsync::new(fd).flags(FsyncFlags::DATASYNC).build().flags(place));
                }
                if pooled && self.abilities.registered_blocks {
                    opcode::WriteFixed::new(fd, start, length, 0).offset(*at).rw_flags(flags).build()
                } else {
                    opcode::Write::new(fd, start, length).offset(*at).rw_flags(flags).build()
                }
            }
            RingRequest::Read { at, into, length, .. } => {
                let room = &mut into.spare_capacity_mut()[..*length];
                opcode::Read::new(fd, room.as_mut_ptr().cast(), room.len() as u32).offset(*at).build()
            }
            RingRequest::Sync { .. } => opcode::Fsync::new(fd).flags(FsyncFlags::DATASYNC).build(),
            RingRequest::Readable { .. } => opcode::PollAdd::new(fd, libc::POLLIN as u32).build(),
            RingRequest::Listen { into, .. } => {
                let room = into.spare_capacity_mut();
                let (start, length) = (room.as_mut_ptr().cast(), room.len() as u32);
                opcode::Read::new(fd, start, length).build()
            }
        };
        if matches!(name, FileReference::Place(_)) {
            self.counts.registered += 1 + u64::from(sync.is_some());
        }
        (entry.flags(place), sync)
    }

    fn push(&mut self, first: squeue::Entry, second: Option<squeue::Entry>) {
        if self.waiting.is_empty() && self.room(1 + usize::from(second.is_some())) {
            self.queue(&first, second.as_ref());
        } else {
            self.waiting.push_back((first, second));
        }
    }

    fn room(&self, wanted: usize) -> bool {
        let queue = &self.uring.parts.queue;
        queue.capacity() - queue.len() >= wanted
    }

    fn queue(&mut self, first: &squeue::Entry, second: Option<&squeue::Entry>) {
        for entry in std::iter::once(first).chain(second) {
            self.counts.submissions += 1;
            // SAFETY: `describe` built the entry from memory and descriptors that the slot owns until the last
            // completion; a cancellation refers to no memory. There is room: the caller checked.
            unsafe { self.uring.parts.queue.push(entry) }.expect("there is room");
        }
    }

    /// Registers a file with the kernel, if that is supported and there is room.
    pub(crate) fn add_file<F: AsRawFd>(&mut self, file: F) -> OpenFile<F> {
        self.files.add_file(&self.uring.parts.submitter, file)
    }

    /// Submits the queued requests and, if there are no completions to harvest, waits. This takes one system call, or
    /// none if there is nothing to do.
    ///
    /// A wait ends with the first completion from outside. Completions of sends made at once do not end it, unless
    /// [`hurry`](Self::hurry) was called; they are processed a little later. With `gather` above 1, the wait
    /// continues until that many requests completed, but only for a short time and where the kernel [supports
    /// it](Abilities::patience). A busy thread is then woken once for several requests.
    pub(crate) fn enter(&mut self, wait: Wait, gather: usize) {
        self.files.close_dropped(&self.uring.parts.submitter);
        loop {
            while let Some((_, second)) = self.waiting.front() {
                let wanted = 1 + usize::from(second.is_some());
                if !self.room(wanted) {
                    break;
                }
                if let Some((first, second)) = self.waiting.pop_front() {
                    self.queue(&first, second.as_ref());
                }
            }
            // Entries that do not fit the queue are submitted in several calls; only the last call waits.
            let last = self.waiting.is_empty();
            self.call(if last { wait } else { Wait::No }, gather);
            if last || self.ready() {
                return;
            }
        }
    }

    fn call(&mut self, wait: Wait, gather: usize) {
        let RingParts { submitter, queue, .. } = &mut *self.uring.parts;
        queue.sync();
        let idle = queue.is_empty() && !queue.taskrun() && !queue.cq_overflow();
        if wait == Wait::No && idle {
            return;
        }
        let at_once = std::mem::take(&mut self.at_once);
        let wait = if std::mem::take(&mut self.hurry) { Wait::No } else { wait.bounded(at_once > 0) };
        let gather = if self.abilities.patience { gather } else { 1 };
        // The kernel supports a minimum wait only together with a timeout.
        let time = Timespec::from(match wait {
            Wait::For(most) => most,
            Wait::No | Wait::Ever => FOR_EVER,
        });
        let (want, args) = match wait {
            Wait::No => (0, SubmitArgs::new()),
            Wait::Ever if gather == 1 => (at_once + 1, SubmitArgs::new()),
            Wait::For(_) if gather == 1 => (at_once + 1, SubmitArgs::new().timespec(&time)),
            _ => (at_once + gather, SubmitArgs::new().timespec(&time).min_wait_usec(MOMENT)),
        };
        self.counts.enters += 1;
        let entered = submitter.submit_with_args(want, &args);
        queue.sync();
        match entered {
            Ok(_) => {}
            Err(why) => match why.raw_os_error() {
                // The timeout expired, a signal arrived, or completions must be harvested first.
                Some(libc::ETIME | libc::EINTR | libc::EBUSY | libc::EAGAIN) => {}
                _ => panic!("io_uring_enter failed in a way that it should not: {why}"),
            },
        }
    }

    /// Whether a harvest would find a completion, or would after an [`enter`](Self::enter).
    pub(crate) fn ready(&mut self) -> bool {
        let RingParts { queue, completions, .. } = &mut *self.uring.parts;
        completions.sync();
        queue.taskrun() || !CompletionQueue::is_empty(completions)
    }

    /// Appends all available completions, each with its owner.
    pub(crate) fn harvest(&mut self, into: &mut Vec<(S, RingCompletion)>) {
        let Ring { uring, slots, free, counts, arrived, .. } = self;
        *arrived = 0;
        let completions = &mut uring.parts.completions;
        completions.sync();
        for completion in &mut *completions {
            counts.completions += 1;
            let name = completion.user_data();
            let (index, generation) = place(name & !SYNC);
            let slot = match slots.get_mut(index) {
                Some(slot) if name != NO_OWNER && slot.generation == generation => slot,
                _ => continue,
            };
            let Some(entry) = &mut slot.entry else { continue };
            *arrived += usize::from(!matches!(entry.request, RingRequest::Send { at_once: true, .. }));
            let (owner, tag) = (entry.owner.clone(), entry.tag);
            let result = completion.result();
            let more = cqueue::more(completion.flags());
            let lease = cqueue::buffer_select(completion.flags())
                .map(|index| Lease { index, length: usize::try_from(result).unwrap_or(0) });
            let accepting = matches!(entry.request, RingRequest::Accept { .. });
            let accepted = (accepting && result >= 0).then(|| {
                // SAFETY: the kernel has just created this descriptor for this request, and nothing else owns it.
                unsafe { OwnedFd::from_raw_fd(result) }
            });
            let through = matches!(entry.request, RingRequest::Write { sync: Synced::Through, from, to, .. }
                if usize::try_from(result).is_ok_and(|count| count == to - from));
            let request = if more {
                None
            } else {
                free.push(index as u32);
                slot.entry.take().map(|entry| filled(entry.request, result))
            };
            let synced = name & SYNC != 0 || through;
            into.push((owner, RingCompletion { tag, result, synced, more, lease, accepted, request }));
        }
        // Returns the entries of the completion queue to the kernel.
        completions.sync();
    }

    /// Number of completions in the last harvest other than those of sends made at once.
    pub(crate) fn arrived(&self) -> usize {
        self.arrived
    }

    /// The bytes in a leased buffer.
    pub(crate) fn leased(&self, lease: Lease) -> &[u8] {
        self.provided.as_ref().map_or(&[], |provided| provided.bytes(lease))
    }

    /// Returns a leased buffer to the kernel.
    pub(crate) fn give_back(&mut self, lease: Lease) {
        if let Some(provided) = &mut self.provided {
            provided.give(lease.index);
            provided.publish();
        }
    }

    /// The requests that have not completed.
    pub(crate) fn in_flight(&self) -> Vec<Token> {
        let busy = self.slots.iter().enumerate().filter(|(_, slot)| slot.entry.is_some());
        busy.map(|(index, slot)| Token(u64::from(slot.generation) << 33 | (index as u64) << 1)).collect()
    }
}

impl<S> Drop for Ring<S> {
    fn drop(&mut self) {
        let in_flight = self.slots.iter().any(|slot| slot.entry.is_some());
        if in_flight {
            // The kernel may still write to this memory. Leaking it is better than letting it be allocated again.
            std::mem::forget(std::mem::take(&mut self.slots));
            return;
        }
        // The kernel releases the files of a closed ring only later. They are removed now, so that they can be opened
        // again at once without being found in use.
        if self.abilities.registered_files {
            let _ = self.uring.parts.submitter.unregister_files();
        }
        // SAFETY: nothing is in flight, so the kernel accesses neither; each is dropped once, the ring before the
        // memory that is registered with it.
        unsafe {
            ManuallyDrop::drop(&mut self.uring);
            ManuallyDrop::drop(&mut self.blocks);
            if let Some(provided) = &mut self.provided {
                ManuallyDrop::drop(provided);
            }
        }
    }
}

/// Sets the length of the request's vector to include the bytes that the kernel wrote.
fn filled(mut request: RingRequest, result: i32) -> RingRequest {
    if let RingRequest::Receive { into, .. }
    | RingRequest::Listen { into, .. }
    | RingRequest::Read { into, .. } = &mut request
    {
        let count = usize::try_from(result).unwrap_or(0);
        assert!(count <= into.capacity() - into.len(), "the kernel wrote more than there was room for");
        // SAFETY: the kernel has written `count` bytes to the spare capacity, which is at least that long.
        unsafe { into.set_len(into.len() + count) };
    }
    request
}

/// Splits a request identifier into the index of its slot and the generation that the slot must have.
fn place(name: u64) -> (usize, u32) {
    ((name as u32 >> 1) as usize, (name >> 33) as u32)
}

fn register(submitter: &Submitter<'_>, memory: &AlignedMemory) -> bool {
    let vector = libc::iovec { iov_base: memory.start().cast(), iov_len: memory.len() };
    // SAFETY: the memory is owned by the ring's blocks, which are dropped after the ring or never.
    unsafe { submitter.register_buffers(&[vector]) }.is_ok()
}
