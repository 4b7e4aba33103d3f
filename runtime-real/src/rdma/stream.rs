//! One RDMA connection as a stream of bytes.
//!
//! Reads and writes post their requests themselves. A task of the connection takes the completions and the events, and
//! outlasts the handle until the last bytes are delivered.

use super::credits::{FlowControl, MessageHeader, NextMessage, RECEIVES, SENDS};
use super::{CompletionWatch, RdmaCounters};
use crate::machine::Machine;
use crate::runtime::RealAlarm;
use crate::sys_rdma::{MESSAGE, QueuePair, RdmaEvent, RdmaId};
use crate::sys_verbs::WorkCompletion;
use seedfast_boundary::time::Instant;
use seedfast_runtime::runtime::{Alarm, Ends, Error, Stream, remember};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::ops::Range;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// Names the protocol on top of the messages. Connections of any other are rejected.
pub(super) const PROTOCOL: &[u8] = b"seedfast stream 1";
/// Marks the id of a send, whose other bits are its number. The id of a receive is the number of its buffer.
const SEND: u64 = 1 << 63;

#[derive(Clone, Copy, PartialEq, Eq)]
enum RdmaPhase {
    Opening,
    Established,
    /// The handshake failed.
    Failed(io::ErrorKind),
    /// The connection was established, and has ended since. With `Unsupported`, the device has refused a send, and with
    /// `ConnectionAborted`, this end has broken the connection in another way.
    Over(io::ErrorKind),
}

struct RdmaConnection {
    machine: Rc<Machine>,
    pair: Rc<QueuePair>,
    flow: FlowControl,
    phase: RdmaPhase,
    /// Whether this end asked for the connection.
    is_requester: bool,
    /// The buffers with unread bytes, in order.
    unread: VecDeque<(usize, Range<usize>)>,
    unsent: VecDeque<u8>,
    is_closed: bool,
    /// Whether the connection is to be broken as soon as its handshake is complete.
    is_aborted: bool,
    /// Whether written bytes were discarded.
    has_lost: bool,
    /// When the handle was dropped.
    dropped: Option<Instant>,
    /// The tasks that read and that write, and the connection's own.
    wakers: [Option<Waker>; 3],
}

const READER: usize = 0;
const WRITER: usize = 1;
const OWN_TASK: usize = 2;

impl RdmaConnection {
    fn count(&self, change: impl FnOnce(&mut RdmaCounters)) {
        change(&mut self.machine.rdma.borrow_mut());
    }

    fn wake(&mut self, task: usize) {
        self.wakers[task].take().into_iter().for_each(Waker::wake);
    }

    fn is_over(&self) -> bool {
        matches!(self.phase, RdmaPhase::Failed(_) | RdmaPhase::Over(_))
    }

    fn end(&mut self, why: io::ErrorKind) {
        if !self.is_over() {
            self.pair.disconnect();
            self.phase =
                if self.phase == RdmaPhase::Opening { RdmaPhase::Failed(why) } else { RdmaPhase::Over(why) };
        }
        self.has_lost |= !std::mem::take(&mut self.unsent).is_empty();
        [READER, WRITER, OWN_TASK].into_iter().for_each(|task| self.wake(task));
    }

    fn next_message(&mut self) -> Option<NextMessage> {
        let probe = if self.is_requester { self.flow.probe() } else { None };
        probe.or_else(|| self.flow.next(!self.unsent.is_empty(), self.is_closed))
    }

    /// Posts every message that flow control allows.
    fn send(&mut self) {
        if self.is_aborted && self.phase == RdmaPhase::Established {
            return self.end(io::ErrorKind::ConnectionAborted);
        }
        while self.phase == RdmaPhase::Established
            && let Some(message) = self.next_message()
        {
            let first = self.unsent.as_slices().0;
            let bytes = &first[..if message.has_bytes { first.len().min(MESSAGE) } else { 0 }];
            let (buffer, length) = (RECEIVES + (message.number % SENDS) as usize, bytes.len());
            let id = message.is_signalled.then_some(SEND | message.number);
            if let Err(why) = self.pair.send(buffer, bytes, message.header.encode(), id) {
                let is_refusal = message.number == 0
                    && matches!(why.raw_os_error(), Some(libc::EINVAL | libc::EOPNOTSUPP));
                if is_refusal {
                    self.machine.send_refused_at.set(Some(self.machine.monotonic()));
                }
                return self.end(if is_refusal {
                    io::ErrorKind::Unsupported
                } else {
                    io::ErrorKind::ConnectionAborted
                });
            }
            self.count(|counters| counters.sends += 1);
            self.unsent.drain(..length);
            if message.has_bytes && self.unsent.is_empty() {
                // Otherwise the next bytes could wrap around, and take two messages where one is enough.
                self.unsent.clear();
                self.wake(WRITER);
            }
        }
    }

    /// Handles a completion. Returns false if the connection cannot go on.
    fn completed(&mut self, completion: &WorkCompletion) -> bool {
        if completion.status != 0 {
            return false;
        }
        if completion.id & SEND != 0 {
            self.count(|counters| counters.send_completions += 1);
            if !self.flow.has_sent() {
                self.wake(WRITER);
            }
            self.flow.sent(completion.id & !SEND);
            return true;
        }
        self.count(|counters| counters.receive_completions += 1);
        let (buffer, length) = (completion.id as usize, completion.length as usize);
        if !self.flow.received(MessageHeader::decode(completion.immediate), length > 0) {
            return false;
        }
        // The first message can overtake the connection manager's event.
        if self.phase == RdmaPhase::Opening {
            self.phase = RdmaPhase::Established;
            self.wake(WRITER);
        }
        self.wake(READER);
        self.unread.extend((length > 0).then_some((buffer, 0..length)));
        length > 0 || self.pair.receive(buffer).is_ok()
    }

    /// Takes the completions that are there, but no more than can be there at once. Returns whether there were any.
    fn take_completions(&mut self) -> bool {
        let mut completions = [WorkCompletion::default(); RECEIVES + SENDS as usize];
        let taken = self.pair.poll(&mut completions).ok();
        if !taken
            .is_some_and(|count| completions[..count].iter().all(|completion| self.completed(completion)))
        {
            self.end(io::ErrorKind::ConnectionAborted);
        }
        self.send();
        taken != Some(0)
    }

    fn on_event(&mut self, event: &RdmaEvent) {
        match event {
            RdmaEvent::Established(_) if !self.is_over() => {
                self.phase = RdmaPhase::Established;
                self.wake(WRITER);
                self.send();
            }
            RdmaEvent::Rejected => self.end(io::ErrorKind::ConnectionRefused),
            _ => {
                // The last messages may have arrived just before the event.
                self.take_completions();
                self.end(io::ErrorKind::HostUnreachable);
            }
        }
    }
}

impl Drop for RdmaConnection {
    fn drop(&mut self) {
        self.count(|counters| counters.connections -= 1);
    }
}

/// Drives a connection until it is over.
async fn drive(shared: Rc<RefCell<RdmaConnection>>, mut watch: CompletionWatch) {
    let (machine, pair) = (shared.borrow().machine.clone(), shared.borrow().pair.clone());
    let mut linger = RealAlarm::new(machine.clone());
    poll_fn(|cx| {
        let connection = &mut *shared.borrow_mut();
        remember(&mut connection.wakers[OWN_TASK], cx);
        let is_watched = watch.poll(&pair, cx, |event| {
            connection.on_event(&event);
            !connection.is_over()
        });
        if !is_watched {
            connection.end(io::ErrorKind::ConnectionAborted);
        }
        if !connection.is_over() && connection.take_completions() {
            watch.saw_completion();
        }
        linger.set(connection.dropped.map(|dropped| dropped + machine.options.network.linger));
        if connection.dropped.is_some() && (connection.flow.is_delivered() || linger.poll_due(cx).is_ready())
        {
            connection.end(io::ErrorKind::ConnectionAborted);
        }
        if connection.is_over() { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// A stream over RDMA. Dropping it sends what was written, for a bounded time, and closes it.
pub(crate) struct RdmaStream(Rc<RefCell<RdmaConnection>>);

impl RdmaStream {
    /// Posts the receives, and asks for the connection or accepts it.
    pub(super) fn open(machine: &Rc<Machine>, id: RdmaId, is_requester: bool) -> io::Result<Self> {
        let pair = Rc::new(QueuePair::new(id, SENDS as usize, RECEIVES, SENDS as usize + RECEIVES)?);
        let watch = CompletionWatch::new(machine, &pair)?;
        (0..RECEIVES).try_for_each(|buffer| pair.receive(buffer))?;
        pair.open(is_requester, PROTOCOL, 0)?;
        machine.rdma.borrow_mut().connections += 1;
        let connection = Rc::new(RefCell::new(RdmaConnection {
            machine: machine.clone(),
            pair,
            flow: FlowControl::default(),
            phase: RdmaPhase::Opening,
            is_requester,
            unread: VecDeque::new(),
            unsent: VecDeque::new(),
            is_closed: false,
            is_aborted: false,
            has_lost: false,
            dropped: None,
            wakers: Default::default(),
        }));
        machine.spawn(Box::pin(drive(connection.clone(), watch)));
        Ok(RdmaStream(connection))
    }

    /// Waits for the handshake, and for the completion of the first send. An iWARP device connects like any other, and
    /// then refuses sends with immediate data.
    pub(super) fn poll_established(&self, cx: &Context<'_>) -> Poll<io::Result<()>> {
        let connection = &mut *self.0.borrow_mut();
        remember(&mut connection.wakers[WRITER], cx);
        let has_sent = connection.flow.has_sent();
        match connection.phase {
            RdmaPhase::Opening => Poll::Pending,
            RdmaPhase::Established if !has_sent => Poll::Pending,
            RdmaPhase::Over(io::ErrorKind::Unsupported) => Poll::Ready(Err(io::Error::other(
                "the device connects but cannot send; use one with InfiniBand or RoCE instead of iWARP, or --rdma never",
            ))),
            RdmaPhase::Over(io::ErrorKind::ConnectionAborted) if !has_sent => Poll::Ready(Err(
                io::Error::other("the device connects, but its first send has failed; see the kernel's log"),
            )),
            RdmaPhase::Failed(why) => Poll::Ready(Err(why.into())),
            // The other end may have closed or broken the stream before this task ran. Reading reports that.
            RdmaPhase::Established | RdmaPhase::Over(_) => Poll::Ready(Ok(())),
        }
    }
}

impl Stream for RdmaStream {
    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        into: &mut Vec<u8>,
        most: usize,
    ) -> Poll<Result<usize, Error>> {
        let (connection, mut count) = (&mut *self.0.borrow_mut(), 0);
        while let Some((buffer, range)) = connection.unread.front_mut().filter(|_| count < most) {
            let (buffer, length) = (*buffer, range.len().min(most - count));
            connection.pair.read(buffer, range.start..range.start + length, into);
            (range.start, count) = (range.start + length, count + length);
            if range.start == range.end {
                connection.unread.pop_front();
                connection.flow.read();
                if !connection.is_over() && connection.pair.receive(buffer).is_err() {
                    connection.end(io::ErrorKind::ConnectionAborted);
                }
            }
        }
        connection.send();
        if count > 0 || connection.flow.has_ended {
            return Poll::Ready(Ok(count));
        }
        remember(&mut connection.wakers[READER], cx);
        if connection.is_over() { Poll::Ready(Err(Error::Broken)) } else { Poll::Pending }
    }

    fn write(&mut self, bytes: &mut Vec<u8>) {
        let connection = &mut *self.0.borrow_mut();
        if connection.is_over() {
            connection.has_lost |= !bytes.is_empty();
        } else if !connection.is_closed {
            connection.unsent.extend(&bytes[..]);
            connection.send();
        }
        bytes.clear();
    }

    fn backlog(&self) -> usize {
        self.0.borrow().unsent.len()
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        let connection = &mut *self.0.borrow_mut();
        // As with TCP, an end that has left in order is no error until something is written to it.
        if connection.is_over() && (connection.has_lost || !connection.flow.has_ended) {
            return Poll::Ready(Err(Error::Broken));
        }
        if connection.unsent.is_empty() {
            return Poll::Ready(Ok(()));
        }
        remember(&mut connection.wakers[WRITER], cx);
        Poll::Pending
    }

    fn close(&mut self) {
        let connection = &mut *self.0.borrow_mut();
        connection.is_closed = true;
        connection.send();
    }

    fn abort(&mut self) {
        let connection = &mut *self.0.borrow_mut();
        // To the other end, an end in the middle of the handshake could look like a refusal.
        if connection.phase == RdmaPhase::Opening && !connection.is_requester {
            connection.is_aborted = true;
        } else {
            connection.end(io::ErrorKind::ConnectionAborted);
        }
    }

    fn ends(&self) -> Option<Ends> {
        let [local, peer] = self.0.borrow().pair.id.addresses().map(|address| address.to_string());
        Some(Ends { peer, local, descriptor: -1 })
    }
}

impl Drop for RdmaStream {
    fn drop(&mut self) {
        self.close();
        let connection = &mut *self.0.borrow_mut();
        connection.dropped = Some(connection.machine.monotonic());
        // An attempt that is given up must not hold its memory for the time that a stream may linger. An accepted
        // stream completes its handshake, so that what was written to it is delivered.
        if connection.is_requester && !connection.flow.has_sent() {
            connection.end(io::ErrorKind::ConnectionAborted);
        }
        connection.wake(OWN_TASK);
    }
}
