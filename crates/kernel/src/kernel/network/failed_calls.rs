//! Whether a call has just failed. Only that excuses a program's panic or failed assertion, whatever its message.
//!
//! An error number of the network or the disk is not the only failure: a stream may end before its reply, and a reply
//! may be overdue or refuse the service.
//!
//! Calls fail all the time under faults, so the excuse is short. It covers an exit within 100 ms, or somewhat later if
//! the program has been retrying, and ends when the program receives data again. It never covers the checks of a
//! language, such as an index out of range or a `NameError`.

use super::connection::{ConnectionOwner, TcpConnection};
use super::http::HttpExchange;
use super::{NetworkStack, SocketSlot};
use crate::kernel::ClusterProgress;
use crate::kernel::caller::Caller;
use crate::kernel::sockets::SocketCall;
use libc::{EADDRINUSE, ECONNABORTED, ECONNREFUSED, ECONNRESET, EHOSTUNREACH, EIO, ENOSPC};
use seedfast_languages::refuses_service;
use seedfast_sim::Nanos;

/// The errors that faults cause. `EPIPE` is one only on a socket.
const INJECTED_ERRORS: [i32; 7] =
    [EIO, ENOSPC, ECONNRESET, ECONNREFUSED, ECONNABORTED, EHOSTUNREACH, EADDRINUSE];
/// Maximum time from a failed call to the error that reports it.
const MAX_REPORT_DELAY: Nanos = 100_000_000;
/// The longest pause between two attempts of one loop.
const MAX_BACKOFF: Nanos = 30_000_000_000;
/// The shortest wait for a reply that may be a timeout.
const MIN_TIMEOUT: Nanos = 20_000_000;
/// For this long after data was received, an error is taken to be about that data, and not about a timeout.
const REACTION_TIME: Nanos = 1_000_000;

/// A process and one of its threads.
type CallingThread = (i32, usize);

struct FailedCall {
    at: Nanos,
    /// The time since the failure before it. A loop of retries may pause once more before it gives up.
    backoff: Nanos,
    /// Unknown if the network has ended a connection.
    thread: Option<CallingThread>,
    /// Whether another thread has received data since.
    is_superseded: bool,
}

#[derive(Default)]
pub(in crate::kernel) struct FailedCalls {
    /// The thread of the current call.
    pub(in crate::kernel) thread: usize,
    latest: Option<FailedCall>,
    received_at: Option<Nanos>,
}

impl FailedCalls {
    fn calling(&self, caller: &Caller) -> Option<CallingThread> {
        Some((caller.process.id(), self.thread))
    }

    fn note(&mut self, at: Nanos, thread: Option<CallingThread>) {
        let former = self.latest.as_ref().filter(|former| !former.is_superseded);
        let backoff = former.map_or(0, |former| match at.saturating_sub(former.at) {
            // One attempt may fail in several calls.
            ..MIN_TIMEOUT => former.backoff,
            pause @ MIN_TIMEOUT..MAX_BACKOFF => pause,
            _ => 0,
        });
        self.latest = Some(FailedCall { at, backoff, thread, is_superseded: false });
    }

    pub(in crate::kernel) fn note_error(&mut self, caller: &Caller, error: i32) {
        if INJECTED_ERRORS.contains(&error) {
            self.note(caller.now(), self.calling(caller));
        }
    }
}

/// What is known of the replies on one connection.
pub(super) struct ReplyWatch {
    pub(super) http: HttpExchange,
    /// When its opener has last written, unless it has read since.
    asked_at: Option<Nanos>,
    first_asked_at: Option<Nanos>,
    has_replies: bool,
    /// When its acceptor has first written since its last read.
    reply_began_at: Option<Nanos>,
    /// How often the peer's program had died when the connection began.
    peer_deaths: u32,
}

impl ReplyWatch {
    pub(super) fn new(peer_deaths: u32) -> Self {
        ReplyWatch {
            http: HttpExchange::default(),
            asked_at: None,
            first_asked_at: None,
            has_replies: false,
            reply_began_at: None,
            peer_deaths,
        }
    }

    pub(super) fn note_request(&mut self, now: Nanos) {
        // Replicas often send on one connection and receive on another, and then await nothing on the first.
        let is_one_way = !self.has_replies && *self.first_asked_at.get_or_insert(now) + MIN_TIMEOUT <= now;
        self.asked_at = (!is_one_way).then_some(now);
    }

    /// Notes a write of the acceptor. Returns whether it is part of a reply, unlike a later heartbeat.
    pub(super) fn note_acceptor_write(&mut self, now: Nanos) -> bool {
        self.has_replies && now < *self.reply_began_at.get_or_insert(now) + MIN_TIMEOUT
    }

    /// Returns whether a reply was awaited.
    fn note_reply(&mut self) -> bool {
        self.has_replies = true;
        self.reply_began_at = None;
        self.asked_at.take().is_some()
    }
}

impl TcpConnection {
    fn is_overdue(&self, node: u8, progress: &ClusterProgress, now: Nanos) -> bool {
        // The program cannot tell the rest of a reply from a missing one. With unread bytes, it is not waiting for either.
        let reply_end = progress.excuses.reply_ends.borrow().get(&(node, self.key.stream)).copied();
        let lacks_rest = self.key.is_opener
            && self.pipe.unread.is_empty()
            && reply_end.is_some_and(|end| self.pipe.received() < end);
        let since = self.watch.asked_at.or((self.pipe.opening || lacks_rest).then_some(self.last_arrival));
        !self.is_over
            && self.owner == ConnectionOwner::Program
            && since.is_some_and(|since| since + MIN_TIMEOUT <= now)
    }
}

impl NetworkStack {
    /// Whether what the calling thread does now may be its reaction to a failed call.
    pub(in crate::kernel) fn follows_failed_call(&self, caller: &Caller, progress: &ClusterProgress) -> bool {
        let calls = &self.usage.failed_calls;
        let now = caller.now();
        let is_recent = calls.latest.as_ref().is_some_and(|call| match call.is_superseded {
            true => call.thread == calls.calling(caller) && now <= call.at + MAX_REPORT_DELAY,
            false => now <= call.at + MAX_REPORT_DELAY + 2 * call.backoff,
        });
        // The timers of a runtime are invisible. Without faults, an open request is more likely a long poll.
        let may_time_out =
            progress.has_faults() && calls.received_at.is_none_or(|at| at + REACTION_TIME < now);
        let mut connections = self.sockets.iter().filter_map(|socket| socket.connection.as_ref());
        is_recent
            || (may_time_out
                && (connections.any(|one| one.is_overdue(self.node, progress, now))
                    || self.unanswered_datagrams().any(|since| since + MIN_TIMEOUT <= now)))
    }
}

impl SocketCall<'_> {
    /// Notes a read, whose data is in the scratch buffer.
    pub(super) fn note_received(&mut self, slot: SocketSlot) {
        let is_reply =
            self.network.sockets[slot].connection.as_mut().is_some_and(|one| one.watch.note_reply());
        let calls = &mut self.network.usage.failed_calls;
        let thread = calls.calling(self.caller);
        if is_reply && refuses_service(&self.caller.scratch) && self.progress.has_faults() {
            return calls.note(self.caller.now(), thread);
        }
        calls.received_at = Some(self.caller.now());
        // Another thread of the process may not have had the time to report its error yet.
        let is_of_sibling = |call: &FailedCall| {
            call.thread != thread
                && call.thread.is_some_and(|(process, _)| process == self.caller.process.id())
        };
        calls.latest.take_if(|call| !is_of_sibling(call));
        calls.latest.iter_mut().for_each(|call| call.is_superseded = true);
    }

    /// Whether an unanswered last write is more likely a `QUIT` than a request: the peer does reply, and nothing has failed.
    fn is_farewell(&self, connection: &TcpConnection) -> bool {
        connection.watch.has_replies && !self.progress.has_faults()
    }

    /// Notes a read at the end of a stream. It has failed if a reply is missing, or the peer's program has died.
    pub(super) fn note_end_of_stream(&mut self, slot: SocketSlot) {
        if let Some(connection) = &self.network.sockets[slot].connection
            && ((connection.watch.asked_at.is_some() && !self.is_farewell(connection))
                || connection.watch.peer_deaths
                    != self.progress.readiness.availability.of(connection.key.host()).deaths)
        {
            self.network.usage.failed_calls.note_error(self.caller, ECONNRESET);
        }
    }

    /// Notes that a connection ends. A ring or `SO_ERROR` reports an error without a failed call, and a program closes
    /// a connection after its own timeout.
    pub(super) fn note_lost_connection(&mut self, slot: SocketSlot, has_error: bool) {
        let node = self.network.node;
        let Some(connection) = self.network.sockets[slot].open_connection() else { return };
        let is_awaited = connection.owner == ConnectionOwner::Program
            && (connection.watch.asked_at.is_some() || connection.pipe.opening);
        let has_failed =
            (has_error && is_awaited) || connection.is_overdue(node, self.progress, self.caller.now());
        if connection.key.is_opener {
            self.progress.excuses.reply_ends.borrow_mut().remove(&(node, connection.key.stream));
        }
        if has_failed {
            self.network.usage.failed_calls.note(self.caller.now(), None);
        }
    }
}
