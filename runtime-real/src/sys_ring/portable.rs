//! The driver without `io_uring`. A request on a socket or a pipe waits until `mio` reports that its descriptor is
//! ready, and is then a call that does not block. Requests on files go to [`FileWorkers`].
//!
//! A descriptor is registered exactly while requests wait for it. They keep it open, so its number cannot be reused
//! meanwhile. Events are edge-triggered, but registering reports the present state: a request that leaves input behind
//! registers again, and continues after the other descriptors.

use super::driver::{RawCompletion, RingDriver};
use super::workers::{FileOperation, FileWorkers};
use super::{Abilities, Lease, RingCounters, RingRequest, Wait};
use crate::files::{FileReference, OpenFile};
use crate::options::IoBackend;
use crate::platform;
use crate::sys_memory::BlockPool;
use crate::sys_os::checked;
use mio::event::Event;
use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Registry, Token, Waker};
use seedfast_runtime::runtime::Error;
use std::io::{self, ErrorKind, Write};
use std::mem::MaybeUninit;
use std::net::{TcpListener, TcpStream};
use std::os::fd::{IntoRawFd, RawFd};
use std::ptr;
use std::rc::Rc;
use std::time::Duration;

/// Maximum number of events of one poll.
const MAX_EVENTS: usize = 1024;
/// Maximum number of bytes that are received after one poll: from all streams, which get equal shares, and from one.
const MAX_RECEIVED: usize = 8 << 20;
const MAX_SHARE: usize = 256 << 10;
/// Maximum number of streams that a listener accepts after one poll.
const MAX_ACCEPTS: usize = 64;
/// Maximum duration of one poll. `kevent` refuses very long timeouts.
const MAX_WAIT: Duration = Duration::from_hours(1);
/// The token of the workers. Every other token is a descriptor.
const WORKERS: Token = Token(usize::MAX);

pub(super) struct PortableDriver {
    poll: Poll,
    events: Events,
    /// The requests that wait, indexed by their descriptor.
    waiting: Vec<Vec<PolledRequest>>,
    results: PolledResults,
    workers: FileWorkers,
    counts: RingCounters,
}

/// What the next harvest delivers.
struct PolledResults {
    completions: Vec<RawCompletion>,
    /// The bytes of all leases. The index of a lease is its offset.
    received: Vec<u8>,
}

struct PolledRequest {
    name: u64,
    call: PolledCall,
}

/// What a request does once its descriptor is ready. The pointers refer to the request's buffers.
enum PolledCall {
    Accept { listener: Rc<TcpListener>, multishot: bool },
    FinishConnect(Rc<OpenFile<TcpStream>>),
    Send(Rc<OpenFile<TcpStream>>, *const [u8]),
    Read(*mut [MaybeUninit<u8>]),
    ReceiveMany,
    Nothing,
}

/// The state of a request after its call.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PolledOutcome {
    Complete,
    /// An event will report when it can continue.
    Blocked,
    /// It may have left input behind, for which no event would come.
    Yielded,
}

impl PortableDriver {
    pub(super) fn new() -> Result<Self, Error> {
        let explain = |why| Error::Exhausted(format!("the portable runtime cannot start: {why}"));
        let poll = Poll::new().map_err(explain)?;
        let workers = Waker::new(poll.registry(), WORKERS).and_then(FileWorkers::new).map_err(explain)?;
        Ok(PortableDriver {
            poll,
            events: Events::with_capacity(MAX_EVENTS),
            waiting: Vec::new(),
            results: PolledResults { completions: Vec::new(), received: Vec::with_capacity(MAX_RECEIVED) },
            workers,
            counts: RingCounters::default(),
        })
    }

    fn wait_for(&mut self, fd: RawFd, request: PolledRequest) {
        if self.waiting.len() <= fd as usize {
            self.waiting.resize_with(fd as usize + 1, Vec::new);
        }
        let requests = &mut self.waiting[fd as usize];
        if requests.is_empty() {
            match self.poll.registry().register(&mut SourceFd(&fd), Token(fd as usize), request.interest()) {
                Ok(()) => requests.push(request),
                Err(why) => self.results.finish(request.name, Err(why)),
            }
        } else {
            requests.push(request);
            reregister(self.poll.registry(), fd, requests, &mut self.results);
        }
    }

    /// Continues the requests whose descriptors the last poll has reported.
    fn handle_events(&mut self) {
        let share = (MAX_RECEIVED / self.events.iter().count().max(1)).min(MAX_SHARE);
        for event in self.events.iter().filter(|event| event.token() != WORKERS) {
            let requests = &mut self.waiting[event.token().0];
            let mut all_blocked = true;
            requests.retain(|request| {
                let state = request.resume(event, share, &mut self.results);
                all_blocked &= state == PolledOutcome::Blocked;
                state != PolledOutcome::Complete
            });
            if !all_blocked {
                reregister(self.poll.registry(), event.token().0 as RawFd, requests, &mut self.results);
            }
        }
    }
}

/// Adapts the registration of a descriptor to the requests that now wait for it. If that fails, so do they.
fn reregister(
    registry: &Registry,
    fd: RawFd,
    requests: &mut Vec<PolledRequest>,
    results: &mut PolledResults,
) {
    if let Some(interest) = requests.iter().map(PolledRequest::interest).reduce(Interest::add) {
        let Err(why) = registry.reregister(&mut SourceFd(&fd), Token(fd as usize), interest) else { return };
        let code = why.raw_os_error().unwrap_or(libc::EIO);
        for request in requests.drain(..) {
            results.finish(request.name, Err(io::Error::from_raw_os_error(code)));
        }
    }
    // If this fails, closing the descriptor removes it.
    let _ = registry.deregister(&mut SourceFd(&fd));
}

// SAFETY: a request leaves `waiting`, or its worker, with its last completion. Results are those of the system calls.
unsafe impl RingDriver for PortableDriver {
    fn backend(&self) -> IoBackend {
        IoBackend::Portable
    }

    fn abilities(&self) -> Abilities {
        Abilities { multishot: true, linked_sync: true, ..Abilities::NONE }
    }

    fn counts(&self) -> RingCounters {
        self.counts
    }

    unsafe fn submit(&mut self, name: u64, request: &mut RingRequest, blocks: &BlockPool) {
        self.counts.submissions += 1;
        let fd = descriptor(request);
        // SAFETY: the caller keeps the request's file and buffer until the completion.
        let mut on_worker = |operation| unsafe { self.workers.start(name, fd, operation) };
        let call = match request {
            RingRequest::Write { at, block, from, to, sync, .. } => {
                let bytes = ptr::slice_from_raw_parts(blocks.start(block).0.wrapping_add(*from), *to - *from);
                return on_worker(FileOperation::Write { at: *at as libc::off_t, bytes, sync: *sync });
            }
            RingRequest::Read { at, into, length, .. } => {
                let into = &raw mut into.spare_capacity_mut()[..*length];
                return on_worker(FileOperation::Read { at: *at as libc::off_t, into });
            }
            RingRequest::Sync { .. } => return on_worker(FileOperation::Sync),
            RingRequest::Accept { listener, multishot } => match listener.set_nonblocking(true) {
                Ok(()) => PolledCall::Accept { listener: listener.clone(), multishot: *multishot },
                Err(why) => return self.results.finish(name, Err(why)),
            },
            RingRequest::Connect { socket, address } => {
                let (start, length) = address.parts();
                // SAFETY: the call only reads the address, which has this length.
                match checked(unsafe { libc::connect(fd, start, length) }) {
                    Err(why) if why.raw_os_error() == Some(libc::EINPROGRESS) => {
                        PolledCall::FinishConnect(socket.clone())
                    }
                    result => return self.results.finish(name, result),
                }
            }
            RingRequest::Send { socket, bytes, from, at_once } => match send(socket, &bytes[*from..]) {
                Err(why) if why.kind() == ErrorKind::WouldBlock && !*at_once => {
                    PolledCall::Send(socket.clone(), &raw const bytes[*from..])
                }
                result => return self.results.finish(name, result),
            },
            RingRequest::Receive { into, .. } | RingRequest::Listen { into, .. } => {
                PolledCall::Read(into.spare_capacity_mut())
            }
            RingRequest::ReceiveMany { .. } => PolledCall::ReceiveMany,
            RingRequest::Readable { .. } => PolledCall::Nothing,
        };
        self.wait_for(fd, PolledRequest { name, call });
    }

    fn cancel(&mut self, name: u64, request: &RingRequest) {
        let fd = descriptor(request);
        // A request that does not wait here has completed, or is on a file and runs to its end.
        if let Some(requests) = self.waiting.get_mut(fd as usize)
            && let Some(index) = requests.iter().position(|request| request.name == name)
        {
            requests.remove(index);
            self.results.finish(name, Err(io::Error::from_raw_os_error(libc::ECANCELED)));
            reregister(self.poll.registry(), fd, requests, &mut self.results);
        }
    }

    fn enter(&mut self, wait: Wait, _: usize) {
        if !self.results.completions.iter().any(|completion| completion.lease.is_some()) {
            self.results.received.clear();
        }
        let timeout = match wait {
            _ if !self.results.completions.is_empty() => Duration::ZERO,
            Wait::No => Duration::ZERO,
            Wait::For(most) => most.min(MAX_WAIT),
            Wait::Ever => MAX_WAIT,
        };
        self.counts.enters += 1;
        match platform::poll(&mut self.poll, &mut self.events, timeout) {
            Ok(()) => self.handle_events(),
            Err(why) => assert_eq!(why.kind(), ErrorKind::Interrupted, "polling failed: {why}"),
        }
        self.workers.collect(&mut self.results.completions);
    }

    fn ready(&mut self) -> bool {
        if self.results.completions.is_empty() {
            self.enter(Wait::No, 1);
        }
        !self.results.completions.is_empty()
    }

    fn harvest(&mut self, into: &mut Vec<RawCompletion>) {
        self.counts.completions += self.results.completions.len() as u64;
        into.append(&mut self.results.completions);
    }

    fn leased(&self, lease: Lease) -> &[u8] {
        &self.results.received[lease.index as usize..][..lease.length]
    }
}

impl PolledRequest {
    fn interest(&self) -> Interest {
        match self.call {
            PolledCall::FinishConnect(_) | PolledCall::Send(..) => Interest::WRITABLE,
            #[cfg(target_os = "linux")]
            PolledCall::ReceiveMany => Interest::READABLE.add(Interest::PRIORITY),
            _ => Interest::READABLE,
        }
    }

    /// Makes the request's call if the event concerns it. A stream receives at most `share` bytes.
    fn resume(&self, event: &Event, share: usize, results: &mut PolledResults) -> PolledOutcome {
        let (is_ready, is_closed) = match self.interest().is_readable() {
            true => (event.is_readable(), event.is_read_closed() || event.is_error()),
            false => (event.is_writable(), event.is_write_closed() || event.is_error()),
        };
        if !is_ready && !is_closed {
            return PolledOutcome::Blocked;
        }
        let fd = event.token().0 as RawFd;
        let result = match &self.call {
            PolledCall::Accept { listener, multishot: false } => accept(listener),
            PolledCall::Accept { listener, multishot: true } => {
                match results.accept_many(self.name, listener) {
                    Ok(()) => return PolledOutcome::Yielded,
                    Err(why) => Err(why),
                }
            }
            PolledCall::FinishConnect(socket) => finish_connect(socket, is_closed),
            // SAFETY: the request has not completed, so its buffer is valid and nothing else accesses it.
            PolledCall::Send(socket, bytes) => send(socket, unsafe { &**bytes }),
            // SAFETY: as for a send.
            PolledCall::Read(into) => read(fd, unsafe { &mut **into }),
            PolledCall::ReceiveMany => match results.receive(self.name, fd, share) {
                // A short read has emptied the socket, which saves the call that would block. But the end of the stream
                // may have come with the same event, and a read also stops at urgent data, which only Linux reports.
                Ok(count @ 1..)
                    if count < share && !is_closed && cfg!(target_os = "linux") && !event.is_priority() =>
                {
                    return PolledOutcome::Blocked;
                }
                Ok(1..) => return PolledOutcome::Yielded,
                end => end,
            },
            PolledCall::Nothing => Ok(0),
        };
        if result.as_ref().is_err_and(|why| why.kind() == ErrorKind::WouldBlock) {
            return PolledOutcome::Blocked;
        }
        results.finish(self.name, result);
        PolledOutcome::Complete
    }
}

impl PolledResults {
    fn finish(&mut self, name: u64, result: io::Result<usize>) {
        self.completions.push(RawCompletion::last(name, result));
    }

    fn accept_many(&mut self, name: u64, listener: &TcpListener) -> io::Result<()> {
        for _ in 0..MAX_ACCEPTS {
            let result = accept(listener)? as i32;
            self.completions.push(RawCompletion { name, result, more: true, lease: None });
        }
        Ok(())
    }

    /// Receives up to `most` bytes into a lease.
    fn receive(&mut self, name: u64, fd: RawFd, most: usize) -> io::Result<usize> {
        let offset = self.received.len();
        self.received.reserve(most);
        let length = read(fd, &mut self.received.spare_capacity_mut()[..most])?;
        if length > 0 {
            // SAFETY: the kernel has written that many bytes to the spare capacity.
            unsafe { self.received.set_len(offset + length) };
            let lease = Some(Lease { index: offset as u32, length });
            self.completions.push(RawCompletion { name, result: length as i32, more: true, lease });
        }
        Ok(length)
    }
}

fn descriptor(request: &RingRequest) -> RawFd {
    match request.name() {
        FileReference::Descriptor(fd) => fd,
        FileReference::Place(_) => unreachable!("this driver registers no files"),
    }
}

fn accept(listener: &TcpListener) -> io::Result<usize> {
    listener.accept().map(|(stream, _)| stream.into_raw_fd() as usize)
}

fn finish_connect(socket: &TcpStream, is_closed: bool) -> io::Result<usize> {
    if let Some(why) = socket.take_error()? {
        return Err(why);
    }
    match socket.peer_addr() {
        // An event may be spurious.
        Err(why) if why.kind() == ErrorKind::NotConnected && !is_closed => Err(ErrorKind::WouldBlock.into()),
        address => address.map(|_| 0),
    }
}

/// The standard library suppresses SIGPIPE.
fn send(mut socket: &TcpStream, bytes: &[u8]) -> io::Result<usize> {
    socket.write(bytes)
}

fn read(fd: RawFd, into: &mut [MaybeUninit<u8>]) -> io::Result<usize> {
    // SAFETY: the kernel writes at most `into.len()` bytes.
    checked(unsafe { libc::read(fd, into.as_mut_ptr().cast(), into.len()) })
}
