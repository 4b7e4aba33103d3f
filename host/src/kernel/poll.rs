//! Readiness: `epoll` and `poll`.
//!
//! Nothing is queued. A wait examines all watched objects, and an edge-triggered watch compares the object's count of
//! events with the count at its last report.

use super::CallStop::Errno;
use super::descriptors::{ObjectId, ObjectKind, PIPE_CAPACITY};
use super::{CallResult, Kernel};
use libc::{EEXIST, EINVAL, ENOENT, EPERM, EPOLL_CTL_ADD, EPOLL_CTL_DEL, EPOLLET, EPOLLONESHOT};

pub(super) const READABLE: u32 = libc::EPOLLIN as u32;
pub(super) const WRITABLE: u32 = libc::EPOLLOUT as u32;
pub(super) const FAILED: u32 = libc::EPOLLERR as u32;
pub(super) const HUNG_UP: u32 = libc::EPOLLHUP as u32;
pub(super) const READ_ENDED: u32 = libc::EPOLLRDHUP as u32;
/// The length of `struct epoll_event`, which is packed on x86-64.
const EVENT: usize = 12;

#[derive(Clone, Copy)]
pub(super) struct EpollWatch {
    fd: i32,
    object: ObjectId,
    /// The requested events and flags; 0 after a one-shot watch has reported.
    interest: u32,
    data: [u8; 8],
    /// The object's count of events at the last report.
    reported: Option<u64>,
}

/// Returns `events` if `condition` holds, and otherwise none.
pub(super) fn when(condition: bool, events: u32) -> u32 {
    if condition { events } else { 0 }
}

impl Kernel {
    /// Returns the state of an object and its count of events, or `None` if it was closed.
    pub(super) fn readiness(&self, id: ObjectId, now: u64) -> Option<(u32, u64)> {
        let objects = &self.program.descriptors.objects;
        let object = objects[id].as_ref()?;
        let state = match &object.kind {
            ObjectKind::Socket(socket) => return Some(self.socket_readiness(socket)),
            ObjectKind::Channel { unread, other, is_ended, lengths } => {
                let other = objects[*other].as_ref().map(|other| &other.kind);
                let is_full = matches!(other, Some(ObjectKind::Channel { unread, .. }) if unread.len() >= PIPE_CAPACITY);
                when(!lengths.as_ref().map_or(unread.is_empty(), |lengths| lengths.is_empty()), READABLE)
                    | when(*is_ended, READABLE | READ_ENDED)
                    | when(!is_full, WRITABLE)
                    | when(other.is_none(), HUNG_UP)
            }
            ObjectKind::Counter { count, .. } => when(*count > 0, READABLE) | WRITABLE,
            ObjectKind::Timer { due, .. } => when(due.is_some_and(|due| due <= now), READABLE),
            ObjectKind::Signals(set) => when(self.program.signals.pending & set != 0, READABLE),
            ObjectKind::Epoll(watches) => {
                when(watches.iter().any(|watch| self.report(watch, now).is_some()), READABLE)
            }
            ObjectKind::Ring(_) => READABLE,
            _ => READABLE | WRITABLE,
        };
        Some((state, object.edges))
    }

    /// Returns the events that a watch reports now, and the object's count of events.
    #[inline]
    fn report(&self, watch: &EpollWatch, now: u64) -> Option<(u32, u64)> {
        let (state, edges) = self.readiness(watch.object, now)?;
        let is_old = watch.interest & EPOLLET as u32 != 0 && watch.reported == Some(edges);
        let events = state & (watch.interest | FAILED | HUNG_UP);
        (watch.interest != 0 && events != 0 && !is_old).then_some((events, edges))
    }

    fn watches(&mut self, epoll: ObjectId) -> CallResult<&mut Vec<EpollWatch>> {
        match &mut self.object(epoll)?.kind {
            ObjectKind::Epoll(watches) => Ok(watches),
            _ => Err(Errno(EINVAL)),
        }
    }

    pub(super) fn epoll_control(&mut self, epoll: i32, operation: i32, fd: i32, event: usize) -> CallResult {
        let (epoll, object) = (self.object_id(epoll)?, self.object_id(fd)?);
        if epoll == object || matches!(self.object(object)?.kind, ObjectKind::File(_)) {
            return Err(Errno(EPERM));
        }
        let new = match operation {
            EPOLL_CTL_DEL => None,
            _ => Some(EpollWatch {
                fd,
                object,
                interest: self.get_u32(event)?,
                data: self.get(event + 4)?,
                reported: None,
            }),
        };
        let mut watches = std::mem::take(self.watches(epoll)?);
        watches.retain(|watch| self.program.descriptors.objects[watch.object].is_some());
        let found = watches.iter().position(|watch| (watch.fd, watch.object) == (fd, object));
        let result = match (found, operation == EPOLL_CTL_ADD) {
            (Some(_), true) => Err(Errno(EEXIST)),
            (None, false) => Err(Errno(ENOENT)),
            _ => {
                found.map(|index| watches.remove(index));
                watches.extend(new);
                Ok(0)
            }
        };
        *self.watches(epoll)? = watches;
        self.turn.has_changed = true;
        result
    }

    pub(super) fn epoll_wait(
        &mut self,
        epoll: i32,
        to: usize,
        room: i32,
        timeout: Option<u64>,
    ) -> CallResult {
        let (epoll, now) = (self.object_id(epoll)?, self.now());
        let room = usize::try_from(room).ok().filter(|room| *room > 0).ok_or(Errno(EINVAL))?;
        let mut watches = std::mem::take(self.watches(epoll)?);
        self.scratch.clear();
        let mut examined = 0;
        while examined < watches.len() && self.scratch.len() < room * EVENT {
            let watch = &mut watches[examined];
            examined += 1;
            if let Some((events, edges)) = self.report(watch, now) {
                self.scratch.extend_from_slice(&events.to_ne_bytes());
                self.scratch.extend_from_slice(&watch.data);
                watch.reported = Some(edges);
                watch.interest = when(watch.interest & EPOLLONESHOT as u32 == 0, watch.interest);
            }
        }
        // The watches that found no room come first next time.
        watches.rotate_left(examined);
        *self.watches(epoll)? = watches;
        if self.scratch.is_empty() {
            return self.wait_at_most(timeout).map(|()| 0);
        }
        self.space.bytes(to, self.scratch.len())?.copy_from_slice(&self.scratch);
        Ok((self.scratch.len() / EVENT) as i64)
    }

    pub(super) fn poll(&mut self, array: usize, count: usize, timeout: Option<u64>) -> CallResult {
        let (mut ready, now) = (0, self.now());
        for entry in (0..count).map(|index| array + index * size_of::<libc::pollfd>()) {
            let (fd, interest) = (self.get_u32(entry)? as i32, u16::from_ne_bytes(self.get(entry + 4)?));
            let events = match self.object_id(fd).ok().and_then(|id| self.readiness(id, now)) {
                Some((state, _)) => state & (u32::from(interest) | FAILED | HUNG_UP),
                None => when(fd >= 0, libc::POLLNVAL as u32),
            };
            self.put(entry + 6, &(events as u16).to_ne_bytes())?;
            ready += i64::from(events != 0);
        }
        if ready == 0 { self.wait_at_most(timeout).map(|()| 0) } else { Ok(ready) }
    }
}
