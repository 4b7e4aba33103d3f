//! The readiness of objects, and the calls that wait for it.
//!
//! No event is stored. A wait examines the objects themselves, and an edge-triggered watch compares the object's wake-ups
//! with those at its last report.

pub(super) mod epoll;
pub(super) mod select;

pub(super) use epoll::EpollObject;

use super::Kernel;
use super::descriptors::ObjectKind;
use crate::kernel::base::{FAILED, HUNG_UP, ObjectId, READABLE, WRITABLE, when};
use libc::*;

/// The events that a wake-up of readers concerns, and those that one of writers does.
const INPUT: u32 = (EPOLLIN | EPOLLPRI | EPOLLRDNORM | EPOLLRDBAND | EPOLLRDHUP) as u32;
const OUTPUT: u32 = (EPOLLOUT | EPOLLWRNORM | EPOLLWRBAND) as u32;

/// Converts a timeout in milliseconds to nanoseconds. A negative one never expires.
#[inline]
fn millis(timeout: i32) -> Option<u64> {
    u64::try_from(timeout).ok().map(|millis| millis * 1_000_000)
}

/// Adds the events for normal data, which all objects have except `eventfd`, `timerfd` and `signalfd`.
#[inline]
fn with_normal(state: u32) -> u32 {
    state | when(state & READABLE != 0, EPOLLRDNORM as u32) | when(state & WRITABLE != 0, EPOLLWRNORM as u32)
}

/// The state of an object, as far as it concerns one watch.
#[derive(Clone, Copy)]
pub(super) struct PolledState {
    pub(super) events: u32,
    /// Changes with every wake-up.
    pub(super) version: u64,
    /// The sequence number of the last wake-up.
    woken: u64,
}

impl Kernel {
    /// Returns the state of an object and its count of edges, or `None` if it was closed.
    #[inline]
    pub(super) fn readiness(&self, id: ObjectId, now: u64) -> Option<(u32, u64)> {
        let object = self.objects.peek(id)?;
        // Nothing notes when a timer expires or a signal arrives, so that being ready counts as an edge.
        let passive = |is_ready: bool| (when(is_ready, READABLE), object.edges + u64::from(is_ready));
        let (state, edges) = match &object.kind {
            ObjectKind::Socket(socket) => (with_normal(self.network.socket_readiness(socket)), 0),
            ObjectKind::Pipe(end) => (with_normal(end.readiness()), 0),
            ObjectKind::Unix(socket) => (with_normal(socket.readiness(id, &self.objects)), 0),
            ObjectKind::Netlink(socket) => (with_normal(socket.readiness()), 0),
            ObjectKind::Terminal(end) => (with_normal(self.program.terminals.readiness(*end)), 0),
            ObjectKind::Counter(counter) => (counter.readiness(), 0),
            ObjectKind::Watcher(watcher) => (with_normal(when(watcher.has_events(), READABLE)), 0),
            ObjectKind::Timer(countdown) => passive(countdown.has_expired(now)),
            ObjectKind::Signals(set) => passive(self.caller.process.pending_signals() & set != 0),
            ObjectKind::Process(id) => passive(self.has_process_ended(*id)),
            ObjectKind::Epoll(epoll) => self.epoll_readiness(epoll, now),
            ObjectKind::Ring(ring) => (with_normal(ring.readiness(&self.caller)), 0),
            ObjectKind::Console(_) => (with_normal(WRITABLE), 0),
            _ => (with_normal(READABLE | WRITABLE), 0),
        };
        Some((state, object.edges.wrapping_add(edges)))
    }

    /// Examines an object for the events in `interest`, and for those that need none.
    #[inline]
    pub(super) fn poll_object(&self, id: ObjectId, interest: u32, now: u64) -> Option<PolledState> {
        let ((state, edges), [readers, writers]) = (self.readiness(id, now)?, self.objects.peek(id)?.woken);
        let woken =
            (readers * u64::from(interest & INPUT != 0)).max(writers * u64::from(interest & OUTPUT != 0));
        Some(PolledState {
            events: state & (interest | FAILED | HUNG_UP),
            version: edges.wrapping_add(woken),
            woken,
        })
    }
}
