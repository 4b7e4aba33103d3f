//! Streams of bytes over TCP.
//!
//! Receiving begins with the first read and then continues by itself: received bytes are buffered up to a limit, beyond
//! which no more are taken from the kernel, so that back-pressure reaches the other end. A stream in [`bulk`] reads
//! only one vector ahead. Sending keeps one request in flight; bytes written meanwhile are buffered and sent with the
//! next one. A small write is first attempted at once and counts as sent until the kernel reports otherwise: almost
//! always the socket accepts it within the system call that submits it, and no task has to be woken for its completion.

use crate::files::OpenFile;
use crate::machine::{Machine, Owner};
use crate::sys_ring::{RingCompletion, RingRequest, Token};
use crate::sys_socket;
use bulk::{BULK_RECEIVE, BulkDetector};
use seedfast_boundary::time::Duration;
use seedfast_runtime::runtime::{Ends, Error, Stream, remember};
use std::cell::{Cell, RefCell};
use std::net::{Shutdown, TcpStream};
use std::os::fd::AsRawFd;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

mod bulk;
#[cfg(test)]
mod tests;

/// Maximum number of received bytes that are buffered before they are read.
const MOST_RECEIVED: usize = 256 << 10;
/// Writes of up to this many bytes are attempted at once, and count as sent before they complete.
const SMALL: usize = 64 << 10;
/// The maximum capacity that an empty buffer keeps, in bytes.
const MAX_IDLE_CAPACITY: usize = 64 << 10;
/// Number of bytes received by one request where the kernel has no multishot receive.
const RECEIVE: usize = 16 << 10;

/// Tags of the requests, which identify what completed.
const RECEIVED: u64 = 0;
const SENT: u64 = 1;

/// A stream over TCP. Dropping it sends what was written, for a bounded time, and closes it.
pub(crate) struct SocketStream {
    machine: Rc<Machine>,
    socket: Rc<Socket>,
}

struct Socket {
    tcp: Rc<OpenFile<TcpStream>>,
    /// How long the other end may read nothing while a send waits for it, if that is longer than usual.
    dead_after: Duration,
    unread_after: Option<Duration>,
    receiving: RefCell<Receiving>,
    sending: RefCell<Sending>,
    broken: Cell<bool>,
    dropped: Cell<bool>,
}

#[derive(Default)]
struct Receiving {
    bytes: Vec<u8>,
    /// Number of these bytes that were already read.
    read: usize,
    ended: bool,
    request: Option<Token>,
    stopping: bool,
    /// What this stream has added to `ClientMemory::read_ahead`; `None` unless a background task reads it.
    counted: Option<usize>,
    /// Clients are many, so only other streams get the long vectors of bulk data.
    bulk: BulkDetector,
    spare: Vec<u8>,
    waker: Option<Waker>,
}

#[derive(Default)]
struct Sending {
    /// Number of bytes that the request in flight still has to send.
    in_flight: usize,
    /// Whether the request in flight is attempted at once.
    at_once: bool,
    /// Whether the limit `unread_after` is in effect.
    extended: bool,
    request: Option<Token>,
    next: Vec<u8>,
    spare: Vec<u8>,
    closing: bool,
    closed: bool,
    waker: Option<Waker>,
}

impl Receiving {
    /// Updates this stream's part of the bytes that clients have sent ahead.
    fn count(&mut self, machine: &Machine) {
        if let Some(counted) = &mut self.counted {
            machine.clients.read_ahead.set(machine.clients.read_ahead.get() - *counted + self.bytes.len());
            *counted = self.bytes.len();
        }
    }

    fn is_rationed(&self, machine: &Machine) -> bool {
        self.counted.is_some() && machine.clients.is_rationed()
    }
}

/// Empties a buffer. A large one is freed whole, because its shrunk rest would fragment the heap. Clients are many, so
/// their streams keep less.
fn empty(buffer: &mut Vec<u8>, is_client: bool) {
    buffer.clear();
    if buffer.capacity() > if is_client { RECEIVE } else { MAX_IDLE_CAPACITY } {
        *buffer = Vec::new();
    }
}

impl Sending {
    /// Number of bytes that are known to wait.
    fn backlog(&self) -> usize {
        self.next.len() + if self.at_once { 0 } else { self.in_flight }
    }
}

fn wake(waker: &mut Option<Waker>) {
    if let Some(waker) = waker {
        waker.wake_by_ref();
    }
}

impl SocketStream {
    /// Creates the stream of a connected socket. With `unread_after`, the other end may read nothing for that long
    /// while a send waits for it.
    pub(crate) fn new(
        machine: Rc<Machine>,
        tcp: Rc<OpenFile<TcpStream>>,
        unread_after: Option<Duration>,
    ) -> Self {
        let socket = Socket {
            tcp,
            dead_after: machine.options.network.dead_after,
            unread_after,
            receiving: RefCell::default(),
            sending: RefCell::default(),
            broken: Cell::new(false),
            dropped: Cell::new(false),
        };
        SocketStream { machine, socket: Rc::new(socket) }
    }
}

impl Socket {
    fn receive(self: &Rc<Self>, machine: &Machine, receiving: &mut Receiving) {
        // A request on a dropped stream would keep its socket open.
        if self.dropped.get() || self.broken.get() || machine.is_over() {
            return;
        }
        let is_rationed = receiving.is_rationed(machine);
        if receiving.request.is_some() || receiving.ended || (is_rationed && !receiving.bytes.is_empty()) {
            return;
        }
        let socket = self.tcp.clone();
        let is_bulk = receiving.bulk.is_bulk();
        let request = if machine.abilities().multishot && !is_rationed && !is_bulk {
            RingRequest::ReceiveMany { socket }
        } else {
            let mut into = std::mem::take(&mut receiving.spare);
            into.reserve_exact(if is_bulk { BULK_RECEIVE } else { RECEIVE });
            RingRequest::Receive { socket, into }
        };
        receiving.stopping = false;
        let is_multishot = matches!(request, RingRequest::ReceiveMany { .. });
        receiving.request = Some(machine.submit(request, self.clone(), RECEIVED));
        if is_multishot && receiving.counted.is_some() {
            machine.clients.multishots.borrow_mut().extend(receiving.request);
        }
    }

    /// Sends `bytes` from index `from` on: at once if requested and if they are few, or else when the socket accepts
    /// them.
    fn send(
        self: &Rc<Self>,
        machine: &Machine,
        sending: &mut Sending,
        bytes: Vec<u8>,
        from: usize,
        at_once: bool,
    ) {
        sending.in_flight = bytes.len() - from;
        let at_once = at_once && sending.in_flight <= SMALL;
        sending.at_once = at_once;
        self.extend_limit(sending, !at_once);
        if at_once && (sending.closing || self.dropped.get()) {
            machine.ring.borrow_mut().driver.hurry();
        }
        let request = RingRequest::Send { socket: self.tcp.clone(), bytes, from, at_once };
        sending.request = Some(machine.submit(request, self.clone(), SENT));
    }

    /// Extends the time for which the other end may acknowledge nothing, or restores it. It is extended only while a
    /// send waits, because it also determines when an idle stream counts as broken.
    fn extend_limit(&self, sending: &mut Sending, extended: bool) {
        let Some(unread_after) = self.unread_after else { return };
        if std::mem::replace(&mut sending.extended, extended) != extended {
            let after = if extended { unread_after } else { self.dead_after };
            // An error means that the stream is already gone, which reading reports.
            let _ = sys_socket::set_user_timeout(&self.tcp, after);
        }
    }

    fn break_off(&self) {
        self.broken.set(true);
        wake(&mut self.receiving.borrow_mut().waker);
        let mut sending = self.sending.borrow_mut();
        sending.next.clear();
        wake(&mut sending.waker);
    }

    fn received(self: &Rc<Self>, machine: &Rc<Machine>, mut event: RingCompletion) {
        let mut receiving = self.receiving.borrow_mut();
        let receiving = &mut *receiving;
        if !event.more
            && let Some(request) = receiving.request.take()
        {
            machine.clients.multishots.borrow_mut().remove(&request);
        }
        if let Some(RingRequest::Receive { mut into, .. }) = event.request.take() {
            if receiving.bytes.is_empty() && receiving.read == 0 {
                std::mem::swap(&mut receiving.bytes, &mut into);
            } else {
                receiving.bytes.extend_from_slice(&into);
            }
            empty(&mut into, receiving.counted.is_some());
            if !machine.abilities().multishot || receiving.bulk.is_bulk() {
                receiving.spare = into;
            }
        }
        if let Some(lease) = event.lease
            && !self.dropped.get()
        {
            receiving.bytes.extend_from_slice(machine.ring.borrow().driver.leased(lease));
        }
        receiving.count(machine);
        if receiving.is_rationed(machine) {
            machine.clients.multishots.take().into_iter().for_each(|request| machine.cancel(request));
        }
        let is_full =
            receiving.bytes.len() - receiving.read >= MOST_RECEIVED || receiving.is_rationed(machine);
        match event.result {
            0 => receiving.ended = true,
            count if count > 0 => {
                if receiving.counted.is_none() {
                    receiving.bulk.note(receiving.bytes.len() - receiving.read);
                }
                if (is_full || receiving.bulk.is_bulk()) && !receiving.stopping {
                    receiving.stopping = true;
                    if let Some(request) = receiving.request {
                        machine.cancel(request);
                    }
                }
            }
            why => match -why {
                libc::ECANCELED => {}
                // At the limit, the next read starts the next request.
                libc::ENOBUFS | libc::EINTR | libc::EAGAIN if is_full => {}
                // Every buffer is in use for the moment; they are returned before the next submission.
                libc::ENOBUFS | libc::EINTR | libc::EAGAIN => self.receive(machine, receiving),
                libc::EINVAL if machine.abilities().multishot => {
                    machine.ring.borrow_mut().disable_multishot();
                    self.receive(machine, receiving);
                }
                _ => self.broken.set(true),
            },
        }
        wake(&mut receiving.waker);
    }

    fn sent(self: &Rc<Self>, machine: &Rc<Machine>, mut event: RingCompletion) {
        let Some(RingRequest::Send { mut bytes, from, at_once, .. }) = event.request.take() else { return };
        let mut sending = self.sending.borrow_mut();
        let sending = &mut *sending;
        sending.request = None;
        sending.in_flight = 0;
        let from = match event.result {
            count if count >= 0 => from + count as usize,
            why if [libc::EINTR, libc::EAGAIN, libc::ENOBUFS].contains(&-why) => from,
            _ => {
                self.broken.set(true);
                sending.next.clear();
                wake(&mut sending.waker);
                wake(&mut self.receiving.borrow_mut().waker);
                return;
            }
        };
        // A cancelled request may have sent a part, and the rest has been given up.
        if machine.is_over() || self.broken.get() {
            return;
        }
        if from < bytes.len() {
            if at_once {
                // These bytes counted as sent, but were not.
                wake(&mut sending.waker);
            }
            return self.send(machine, sending, bytes, from, false);
        }
        empty(&mut bytes, self.receiving.borrow().counted.is_some());
        sending.spare = bytes;
        if sending.next.is_empty() {
            self.extend_limit(sending, false);
        }
        if !sending.next.is_empty() {
            let next = std::mem::replace(&mut sending.next, std::mem::take(&mut sending.spare));
            self.send(machine, sending, next, 0, true);
        } else if sending.closing {
            self.shut(sending);
        } else if at_once && !self.dropped.get() {
            // These bytes already counted as sent, so no task waits for this.
            return;
        }
        wake(&mut sending.waker);
    }

    fn shut(&self, sending: &mut Sending) {
        if !std::mem::replace(&mut sending.closed, true) {
            // An error means that the stream is already gone, which reading reports.
            let _ = self.tcp.shutdown(Shutdown::Write);
        }
    }
}

impl Owner for Socket {
    fn completed(self: Rc<Self>, machine: &Rc<Machine>, event: RingCompletion) {
        match event.tag {
            RECEIVED => self.received(machine, event),
            _ => self.sent(machine, event),
        }
    }
}

impl Stream for SocketStream {
    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        into: &mut Vec<u8>,
        most: usize,
    ) -> Poll<Result<usize, Error>> {
        let mut receiving = self.socket.receiving.borrow_mut();
        let receiving = &mut *receiving;
        if self.machine.is_in_background.get() {
            receiving.counted.get_or_insert(0);
        }
        let have = receiving.bytes.len() - receiving.read;
        if have > 0 {
            let count = have.min(most);
            if into.is_empty() && receiving.read == 0 && count == have {
                std::mem::swap(into, &mut receiving.bytes);
            } else {
                into.extend_from_slice(&receiving.bytes[receiving.read..receiving.read + count]);
                receiving.read += count;
                if receiving.read == receiving.bytes.len() {
                    empty(&mut receiving.bytes, receiving.counted.is_some());
                    receiving.read = 0;
                } else if receiving.read >= MOST_RECEIVED {
                    // A client that always sends more never lets the buffer become empty.
                    receiving.bytes.drain(..receiving.read);
                    receiving.read = 0;
                }
            }
            receiving.count(&self.machine);
            if have - count < MOST_RECEIVED / 2 {
                self.socket.receive(&self.machine, receiving);
            }
            return Poll::Ready(Ok(count));
        }
        if receiving.ended {
            return Poll::Ready(Ok(0));
        }
        if self.socket.broken.get() {
            return Poll::Ready(Err(Error::Broken));
        }
        self.socket.receive(&self.machine, receiving);
        remember(&mut receiving.waker, cx);
        Poll::Pending
    }

    fn unread(&self) -> usize {
        // The memory of bytes that were read is reused only later, so they count as well.
        self.socket.receiving.borrow().bytes.len()
    }

    fn write(&mut self, bytes: &mut Vec<u8>) {
        let mut sending = self.socket.sending.borrow_mut();
        let sending = &mut *sending;
        if self.socket.broken.get() || sending.closing || bytes.is_empty() {
            return bytes.clear();
        }
        if sending.request.is_none() {
            let whole = std::mem::replace(bytes, std::mem::take(&mut sending.spare));
            self.socket.send(&self.machine, sending, whole, 0, true);
            return;
        }
        if sending.next.is_empty() {
            std::mem::swap(&mut sending.next, bytes);
        } else {
            sending.next.append(bytes);
        }
        // These bytes are sent once the previous request is known to be complete.
        self.machine.ring.borrow_mut().driver.hurry();
    }

    fn backlog(&self) -> usize {
        self.socket.sending.borrow().backlog()
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        let mut sending = self.socket.sending.borrow_mut();
        if self.socket.broken.get() {
            return Poll::Ready(Err(Error::Broken));
        }
        remember(&mut sending.waker, cx);
        if sending.backlog() == 0 { Poll::Ready(Ok(())) } else { Poll::Pending }
    }

    fn ends(&self) -> Option<Ends> {
        let tcp: &TcpStream = &self.socket.tcp;
        let (peer, local) = (tcp.peer_addr().ok()?.to_string(), tcp.local_addr().ok()?.to_string());
        Some(Ends { peer, local, descriptor: tcp.as_raw_fd() })
    }

    fn close(&mut self) {
        let mut sending = self.socket.sending.borrow_mut();
        sending.closing = true;
        if sending.request.is_none() && sending.next.is_empty() {
            self.socket.shut(&mut sending);
        } else {
            self.machine.ring.borrow_mut().driver.hurry();
        }
    }

    fn abort_for_memory(&mut self) {
        self.machine.clients.trim();
        self.abort();
    }

    fn abort(&mut self) {
        self.socket.break_off();
        let request = self.socket.sending.borrow().request;
        if let Some(request) = request {
            self.machine.cancel(request);
        }
    }
}

impl Drop for SocketStream {
    fn drop(&mut self) {
        self.socket.dropped.set(true);
        let receiving = self.socket.receiving.take();
        self.machine.clients.read_ahead.update(|bytes| bytes - receiving.counted.unwrap_or(0));
        if let Some(request) = receiving.request {
            self.machine.clients.multishots.borrow_mut().remove(&request);
            self.machine.cancel(request);
        }
        let waits = self.socket.sending.borrow().request.is_some() && !self.socket.broken.get();
        if !waits || self.machine.is_over() {
            return;
        }
        self.machine.ring.borrow_mut().driver.hurry();
        // The remaining bytes are sent in the background; if the other end does not accept them in time, the stream
        // is cut off.
        let until = self.machine.monotonic() + self.machine.options.network.linger;
        let mut alarm = crate::runtime::RealAlarm::new(self.machine.clone());
        let (machine, socket) = (self.machine.clone(), self.socket.clone());
        machine.lingering.update(|count| count + 1);
        self.machine.spawn(Box::pin(async move {
            seedfast_runtime::runtime::Alarm::set(&mut alarm, Some(until));
            std::future::poll_fn(|cx| {
                let mut sending = socket.sending.borrow_mut();
                if socket.broken.get() || (sending.request.is_none() && sending.next.is_empty()) {
                    return Poll::Ready(());
                }
                remember(&mut sending.waker, cx);
                seedfast_runtime::runtime::Alarm::poll_due(&mut alarm, cx)
            })
            .await;
            machine.lingering.update(|count| count - 1);
            let request = socket.sending.borrow_mut().request;
            if let Some(request) = request {
                socket.break_off();
                machine.cancel(request);
            }
        }));
    }
}
