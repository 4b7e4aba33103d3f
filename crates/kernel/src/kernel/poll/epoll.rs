//! `epoll`.

use super::{PolledState, millis, with_normal};
use crate::kernel::CallStop::Errno;
use crate::kernel::base::arguments::{Address, CallArgument, Fd, Length, Signed, choices, flags};
use crate::kernel::base::{ObjectId, READABLE, when};
use crate::kernel::calls::calls;
use crate::kernel::descriptors::{ObjectKind, OpenObject};
use crate::kernel::{Awaited, CallResult, Kernel};
use libc::*;
use std::ops::Range;

const EVENT: usize = size_of::<epoll_event>();
/// Maximum number of instances in a chain in which each watches the next.
const DEEPEST_NESTING: usize = 5;
/// The bits that an exclusive watch may have.
const WITH_EXCLUSIVE: i32 = EPOLLEXCLUSIVE | EPOLLIN | EPOLLOUT | EPOLLERR | EPOLLHUP | EPOLLWAKEUP | EPOLLET;
/// The bits without a meaning. They are kept, because `EPOLLEXCLUSIVE` rejects them.
const UNASSIGNED: i32 = 0x0fff_d820;

flags! {
    struct EpollFlags { modelled: [EPOLL_CLOEXEC], otherwise: EINVAL }
    struct EpollInterest {
        modelled: [
            EPOLLIN, EPOLLPRI, EPOLLOUT, EPOLLERR, EPOLLHUP, EPOLLRDNORM, EPOLLRDBAND, EPOLLWRNORM, EPOLLWRBAND,
            EPOLLMSG, EPOLLRDHUP, EPOLLET, EPOLLONESHOT, EPOLLEXCLUSIVE,
        ],
        ignored: [EPOLLWAKEUP => "a node is never suspended", UNASSIGNED => "no file reports them"],
    }
}

choices! {
    enum EpollOperation { modelled: [EPOLL_CTL_ADD, EPOLL_CTL_MOD, EPOLL_CTL_DEL], otherwise: EINVAL }
}

calls! { |kernel, _|
    SYS_epoll_create(size: Signed) => if size > 0 { kernel.open_epoll(0) } else { Err(Errno(EINVAL)) };
    SYS_epoll_create1(flags: EpollFlags) => kernel.open_epoll(flags.bits());
    /// An event wakes all exclusive watches, where Linux promises one or more.
    SYS_epoll_ctl(epoll: Fd, operation: EpollOperation, fd: Fd, event: Address) with [EpollInterest] =>
        kernel.epoll_control(epoll, operation, fd, event);
    SYS_epoll_wait(epoll: Fd, to: Address, room: Signed, timeout: Signed) =>
        kernel.epoll_wait(epoll, to, room, millis(timeout));
    SYS_epoll_pwait(epoll: Fd, to: Address, room: Signed, timeout: Signed, mask: Address, size: Length) => {
        kernel.caller.mask_during_call(&mut kernel.objects, mask, size)?;
        kernel.epoll_wait(epoll, to, room, millis(timeout))
    };
    SYS_epoll_pwait2(epoll: Fd, to: Address, room: Signed, time: Address, mask: Address, size: Length) => {
        let timeout = kernel.caller.get_time(time)?;
        kernel.caller.mask_during_call(&mut kernel.objects, mask, size)?;
        kernel.epoll_wait(epoll, to, room, timeout)
    };
}

struct EpollWatch {
    fd: i32,
    object: ObjectId,
    interest: EpollInterest,
    data: u64,
    /// How many watches were added before it.
    ordinal: u64,
    /// The version of the object's state at the last report.
    reported: Option<u64>,
    /// The sequence number with which it entered what Linux calls the ready list, while it is there.
    queued: Option<u64>,
}

#[derive(Default)]
pub(in crate::kernel) struct EpollObject {
    /// The watches, ordered by their objects.
    watches: Vec<EpollWatch>,
    /// The objects that may be ready, in order. A wait examines no others.
    candidates: Vec<ObjectId>,
    /// The number of watches that were ever added.
    added: u64,
    /// The indexes and states of the ready watches during a wait. It is kept for its allocation.
    ready: Vec<(usize, PolledState)>,
}

/// Whether an object notifies its watches whenever it becomes ready. Others depend on time, the caller or another object.
#[inline]
fn announces_changes(object: &OpenObject) -> bool {
    matches!(object.kind, ObjectKind::Socket(_) | ObjectKind::Pipe(_) | ObjectKind::Counter(_))
}

/// Returns the indexes of the watches of an object.
#[inline]
fn watches_of(watches: &[EpollWatch], object: ObjectId) -> Range<usize> {
    let first = watches.partition_point(|watch| watch.object < object);
    first..first + watches[first..].iter().take_while(|watch| watch.object == object).count()
}

impl EpollObject {
    /// Notes that a watched object has changed.
    #[inline]
    pub(in crate::kernel) fn add_candidate(&mut self, object: ObjectId) {
        if let Err(index) = self.candidates.binary_search(&object) {
            self.candidates.insert(index, object);
        }
    }

    /// Returns the object of each watch.
    pub(in crate::kernel) fn objects(&self) -> impl Iterator<Item = ObjectId> {
        self.watches.iter().map(|watch| watch.object)
    }
}

impl Kernel {
    fn open_epoll(&mut self, flags: i32) -> CallResult {
        self.objects.open(&mut self.caller, ObjectKind::Epoll(EpollObject::default()), flags)
    }

    #[inline]
    fn epoll(&mut self, id: ObjectId) -> CallResult<&mut EpollObject> {
        match &mut self.objects.get(id)?.kind {
            ObjectKind::Epoll(epoll) => Ok(epoll),
            _ => Err(Errno(EINVAL)),
        }
    }

    /// Returns the open objects that an object watches, if it is an instance of `epoll`.
    pub(in crate::kernel) fn watched_objects(&self, id: ObjectId) -> impl Iterator<Item = ObjectId> {
        let watches = match self.objects.peek(id).map(|object| &object.kind) {
            Some(ObjectKind::Epoll(epoll)) => &epoll.watches[..],
            _ => &[],
        };
        watches.iter().map(|watch| watch.object).filter(|id| self.objects.peek(*id).is_some())
    }

    /// Returns what a watch reports now.
    #[inline]
    fn pending_report(&self, watch: &EpollWatch, now: u64) -> Option<PolledState> {
        let state = self.poll_object(watch.object, watch.interest.bits() as u32, now)?;
        let is_old = |reported| {
            watch.interest.has(EPOLLONESHOT) || (watch.interest.has(EPOLLET) && reported == state.version)
        };
        (state.events != 0 && !watch.reported.is_some_and(is_old)).then_some(state)
    }

    pub(super) fn epoll_readiness(&self, epoll: &EpollObject, now: u64) -> (u32, u64) {
        let is_ready = epoll.watches.iter().any(|watch| self.pending_report(watch, now).is_some());
        let states = epoll
            .watches
            .iter()
            .filter_map(|watch| self.poll_object(watch.object, watch.interest.bits() as u32, now));
        // The factor keeps the removal of one watch from cancelling the wake-up of another.
        let edges =
            states.fold(0, |sum: u64, state| sum.wrapping_add(state.version).wrapping_mul(0x9e37_79b9));
        (with_normal(when(is_ready, READABLE)), edges)
    }

    /// Returns the length of the longest chain of instances that begins with `id`, or `None` if one reaches `outer`.
    fn nesting_below(&self, id: ObjectId, outer: ObjectId) -> Option<usize> {
        match self.objects.peek(id)?.kind {
            _ if id == outer => None,
            ObjectKind::Epoll(_) => self
                .watched_objects(id)
                .try_fold(1, |most, inner| Some(most.max(1 + self.nesting_below(inner, outer)?))),
            _ => Some(0),
        }
    }

    /// Returns the length of the longest chain of instances that ends with `id`.
    fn nesting_above(&self, id: ObjectId) -> usize {
        let outer =
            (0..self.objects.next_id()).filter(|outer| self.watched_objects(*outer).any(|inner| inner == id));
        1 + outer.map(|outer| self.nesting_above(outer)).max().unwrap_or(0)
    }

    /// Checks whether an instance may watch an object in this way.
    fn check_watch(&mut self, epoll: ObjectId, watch: &EpollWatch, is_new: bool) -> CallResult<()> {
        let kind = &self.objects.get(watch.object)?.kind;
        let is_nested = matches!(kind, ObjectKind::Epoll(_));
        if kind.is_seekable() && !matches!(kind, ObjectKind::Random) {
            return Err(Errno(EPERM));
        }
        self.epoll(epoll)?;
        let may_be_exclusive = is_new && !is_nested && !watch.interest.has(!WITH_EXCLUSIVE);
        if epoll == watch.object || (watch.interest.has(EPOLLEXCLUSIVE) && !may_be_exclusive) {
            return Err(Errno(EINVAL));
        }
        let is_too_deep = |below| below + self.nesting_above(epoll) > DEEPEST_NESTING;
        if is_new && is_nested && self.nesting_below(watch.object, epoll).is_none_or(is_too_deep) {
            return Err(Errno(ELOOP));
        }
        Ok(())
    }

    fn epoll_control(&mut self, epoll: i32, operation: EpollOperation, fd: i32, event: usize) -> CallResult {
        use EpollOperation::{EPOLL_CTL_ADD, EPOLL_CTL_DEL, EPOLL_CTL_MOD};
        let (interest, data) = match operation {
            EPOLL_CTL_DEL => Default::default(),
            _ => {
                let event: epoll_event = self.caller.get(event)?;
                (EpollInterest::decode(event.events as usize)?, event.u64)
            }
        };
        let (epoll, object, now) =
            (self.caller.object_id(epoll)?, self.caller.object_id(fd)?, self.caller.now());
        let mut new = EpollWatch { fd, object, interest, data, ordinal: 0, reported: None, queued: None };
        self.check_watch(epoll, &new, operation == EPOLL_CTL_ADD)?;
        let is_ready = operation != EPOLL_CTL_DEL && self.pending_report(&new, now).is_some();
        new.queued = is_ready.then(|| self.objects.next_sequence());
        let instance = self.epoll(epoll)?;
        instance.add_candidate(object);
        let watches = &mut instance.watches;
        let of_object = watches_of(watches, object);
        match (operation, of_object.clone().find(|index| watches[*index].fd == fd)) {
            (EPOLL_CTL_ADD, None) => {
                watches.insert(of_object.end, EpollWatch { ordinal: instance.added, ..new });
                instance.added += 1;
            }
            (EPOLL_CTL_ADD, Some(_)) => return Err(Errno(EEXIST)),
            (_, None) => return Err(Errno(ENOENT)),
            (EPOLL_CTL_MOD, Some(index)) if watches[index].interest.has(EPOLLEXCLUSIVE) => {
                return Err(Errno(EINVAL));
            }
            (EPOLL_CTL_MOD, Some(index)) => {
                let EpollWatch { ordinal, queued, .. } = watches[index];
                watches[index] = EpollWatch { ordinal, queued: queued.or(new.queued), ..new }
            }
            (EPOLL_CTL_DEL, Some(index)) => _ = watches.remove(index),
        }
        if operation != EPOLL_CTL_MOD {
            self.objects.set_watched(object, epoll, operation == EPOLL_CTL_ADD);
        }
        if is_ready {
            self.objects.wake(epoll, READABLE);
        }
        Ok(0)
    }

    fn epoll_wait(&mut self, fd: i32, to: usize, room: i32, timeout: Option<u64>) -> CallResult {
        let id = self.caller.object_id(fd)?;
        if !(1..=i32::MAX / EVENT as i32).contains(&room) {
            return Err(Errno(EINVAL));
        }
        let mut result = Ok(0);
        if !self.epoll(id)?.candidates.is_empty() || self.cluster.supervision.checks_wakeups {
            let mut epoll = std::mem::take(self.epoll(id)?);
            self.collect_ready(&mut epoll);
            result = self.report_events(&mut epoll, to, room as usize);
            *self.epoll(id)? = epoll;
        }
        if let Ok(0) = result {
            self.objects.hold(&mut self.caller, Some(fd), id);
            self.caller.wait_at_most(Awaited::Object(id), timeout)?;
        }
        result
    }

    /// Lists the watches that are ready, and drops the candidates that will announce their next change.
    #[inline]
    fn collect_ready(&self, EpollObject { watches, candidates, ready, .. }: &mut EpollObject) {
        let now = self.caller.now();
        ready.clear();
        candidates.retain(|id| {
            let indexes = watches_of(watches, *id);
            let Some(object) = self.objects.peek(*id).filter(|_| !indexes.is_empty()) else {
                // The candidates are in order, so this moves no watch that is listed already.
                watches.drain(indexes);
                return false;
            };
            let listed = ready.len();
            for index in indexes {
                let watch = &mut watches[index];
                if let Some(state) = self.pending_report(watch, now) {
                    watch.queued.get_or_insert(state.woken);
                    ready.push((index, state));
                } else {
                    watch.queued = None;
                }
            }
            ready.len() > listed || !announces_changes(object)
        });
        if self.cluster.supervision.checks_wakeups {
            let all = watches.iter().filter(|watch| self.pending_report(watch, now).is_some());
            assert_eq!(all.count(), ready.len(), "a wake-up was lost: an object in `epoll` is ready");
        }
    }

    /// Reports the watches that have been ready longest.
    #[inline]
    fn report_events(
        &mut self,
        EpollObject { watches, candidates, ready, .. }: &mut EpollObject,
        to: usize,
        room: usize,
    ) -> CallResult {
        if ready.len() > 1 {
            ready.sort_by_key(|(index, _)| (watches[*index].queued, watches[*index].ordinal));
            ready.truncate(room);
        }
        for (place, (index, state)) in ready.iter().enumerate() {
            let watch = &mut watches[*index];
            self.caller
                .put_value(to + place * EVENT, epoll_event { events: state.events, u64: watch.data })?;
            watch.reported = Some(state.version);
            // A level-triggered watch goes to the end of the list, so that all get their turn.
            watch.queued =
                (!watch.interest.has(EPOLLET | EPOLLONESHOT)).then(|| self.objects.next_sequence());
        }
        // After its only edge is reported, the next wait has nothing to examine.
        if let ([(index, _)], [id]) = (&ready[..], &candidates[..])
            && room > 1
            && watches[*index].queued.is_none()
            && self.objects.peek(*id).is_some_and(announces_changes)
        {
            candidates.clear();
        }
        Ok(ready.len() as i64)
    }
}
