//! Requests to the kernel, and what it reports.

use crate::files::{FileReference, OpenFile};
use crate::sys_memory::Block;
use crate::sys_socket::RawAddress;
use std::fs::File;
use std::net::{TcpListener, TcpStream};
use std::os::fd::{AsRawFd, OwnedFd};
use std::rc::Rc;

/// An operation for the kernel, with all memory and descriptors that it needs.
pub(crate) enum RingRequest {
    /// Accepts the next stream, or with `multishot` all of them until the request is cancelled.
    Accept { listener: Rc<TcpListener>, multishot: bool },
    /// Connects a socket.
    Connect { socket: Rc<OpenFile<TcpStream>>, address: Box<RawAddress> },
    /// Receives into buffers of the ring until the request is cancelled.
    ReceiveMany { socket: Rc<OpenFile<TcpStream>> },
    /// Receives into the spare capacity of a vector.
    Receive { socket: Rc<OpenFile<TcpStream>>, into: Vec<u8> },
    /// Sends the bytes `from..`. With `at_once`, bytes that the socket does not accept during the submission are not
    /// sent, so that the completion is available after the same system call.
    Send { socket: Rc<OpenFile<TcpStream>>, bytes: Vec<u8>, from: usize, at_once: bool },
    /// Writes the bytes `from..to` of a block to a file; `sync` selects how they are made durable.
    Write { file: Rc<OpenFile<File>>, at: u64, block: Block, from: usize, to: usize, sync: Synced },
    /// Reads `length` bytes of a file into the spare capacity of a vector, which must be at least that long.
    Read { file: Rc<OpenFile<File>>, at: u64, into: Vec<u8>, length: usize },
    /// Makes durable what was written to a file.
    Sync { file: Rc<OpenFile<File>> },
    /// Reads a few bytes from a pipe.
    Listen { pipe: Rc<OwnedFd>, into: Vec<u8> },
    /// Waits until a descriptor can be read, and reads nothing.
    Readable { descriptor: Rc<OwnedFd> },
}

impl RingRequest {
    /// How the request refers to its file.
    pub(super) fn name(&self) -> FileReference {
        match self {
            RingRequest::Accept { listener, .. } => FileReference::Descriptor(listener.as_raw_fd()),
            RingRequest::Listen { pipe, .. } => FileReference::Descriptor(pipe.as_raw_fd()),
            RingRequest::Readable { descriptor } => FileReference::Descriptor(descriptor.as_raw_fd()),
            RingRequest::Connect { socket, .. }
            | RingRequest::ReceiveMany { socket }
            | RingRequest::Receive { socket, .. }
            | RingRequest::Send { socket, .. } => socket.name(),
            RingRequest::Write { file, .. } | RingRequest::Read { file, .. } | RingRequest::Sync { file } => {
                file.name()
            }
        }
    }
}

/// How a write is made durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Synced {
    /// The write is not made durable.
    No,
    /// A sync of the whole file is linked to the write, in the same submission.
    Linked,
    /// The write itself is synchronous, which makes only this write durable.
    Through,
}

/// Identifies a request in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Token(pub(super) u64);

/// A completion of a request.
pub(crate) struct RingCompletion {
    /// The tag that the submitter gave the request.
    pub(crate) tag: u64,
    /// The number of bytes, the descriptor or the negated error number, as returned by the kernel.
    pub(crate) result: i32,
    /// Whether the write and its sync are both done; `result` is then that of the sync.
    pub(crate) synced: bool,
    /// Whether more completions of this request follow.
    pub(crate) more: bool,
    /// The ring's buffer that holds the received bytes, if the kernel selected one.
    pub(crate) lease: Option<Lease>,
    /// The stream that was accepted, if any.
    pub(crate) accepted: Option<OwnedFd>,
    /// The request, returned with its last completion.
    pub(crate) request: Option<RingRequest>,
}

/// A filled buffer of the ring.
#[derive(Clone, Copy)]
pub(crate) struct Lease {
    /// Identifies the buffer to its driver.
    pub(crate) index: u32,
    pub(crate) length: usize,
}

/// Counters since the ring was created.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RingCounters {
    /// Number of calls of `io_uring_enter`, or of polls for readiness.
    pub enters: u64,
    /// Number of entries submitted; a write that is linked with its sync has two.
    pub submissions: u64,
    /// Number of submitted entries whose file was registered with the kernel.
    pub registered: u64,
    /// Number of entries that completed.
    pub completions: u64,
}

/// The `io_uring` features that this kernel supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Abilities {
    /// Completions are processed by the one submitting thread, when it asks for them (Linux 6.1).
    pub deferred: bool,
    /// One request accepts, or receives into shared buffers, repeatedly (Linux 6.0).
    pub multishot: bool,
    /// A write and its sync are one submission with one completion (Linux 5.17).
    pub linked_sync: bool,
    /// The blocks that writes read from are registered with the kernel.
    pub registered_blocks: bool,
    /// The files of devices and the sockets of streams are registered (Linux 6.15).
    pub registered_files: bool,
    /// The ring itself is registered (Linux 5.18).
    pub registered_ring: bool,
    /// A wait for several completions can accept fewer after a minimum time (Linux 6.12).
    pub patience: bool,
}

impl Abilities {
    pub(crate) const NONE: Abilities = Abilities {
        deferred: false,
        multishot: false,
        linked_sync: false,
        registered_blocks: false,
        registered_files: false,
        registered_ring: false,
        patience: false,
    };
}

impl std::fmt::Display for Abilities {
    /// Writes the names of the supported features, separated by commas.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let words = [
            (self.deferred, "deferred"),
            (self.multishot, "multishot"),
            (self.linked_sync, "linked_sync"),
            (self.registered_blocks, "registered_buffers"),
            (self.registered_files, "registered_files"),
            (self.registered_ring, "registered_ring"),
            (self.patience, "patience"),
        ];
        let mut rest = words.into_iter().filter_map(|(has, word)| has.then_some(word));
        f.write_str(rest.next().unwrap_or("nothing"))?;
        rest.try_for_each(|word| write!(f, ",{word}"))
    }
}

/// How long to wait for completions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// Does not wait.
    No,
    /// Waits at most this long.
    For(std::time::Duration),
    /// Waits without a limit.
    Ever,
}
