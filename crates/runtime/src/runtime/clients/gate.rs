//! Passes waiting requests to the process, as far as their groups have room. A group without room holds up only the
//! connections whose next request is for it.

use super::limits::is_large;
use super::line::{DispatchResult, QueuedRequest, Scheduling};
use super::{ClientTable, Clients};
use crate::id::{ConnectionId, GroupId};
use crate::input::Input;
use crate::process::Room;
use crate::runtime::remember;
use crate::time::{Duration, Instant};
use crate::{invariant, is_query};
use alloc::vec::Vec;
use core::task::{Context, Poll};

/// Maximum time that requests wait for room in the process. After it they are passed on, and the process has to refuse
/// them.
pub const MAX_WAIT: Duration = Duration::from_secs(5);

/// The admission of requests to one group.
pub(super) struct GroupGate {
    group: GroupId,
    /// What is left of the group's room in the current poll.
    room: Room,
    poll: GateCounts,
    /// When requests stop waiting for room.
    deadline: Option<Instant>,
    /// The largest request for which the group had room when that wait began, in bytes.
    room_at_wait: usize,
    /// Number of requests that have waited for too long and are passed on to be refused.
    refusing: usize,
}

/// What happened at a gate in the last poll.
#[derive(Default)]
struct GateCounts {
    is_unlimited: bool,
    /// Whether requests are waiting, and the group has had no more room than when they began to.
    has_leftover: bool,
    passed: usize,
    /// Whether a request was passed on that needed room.
    had_room: bool,
    /// Whether a request found too few bytes.
    lacked_room: bool,
    /// Whether a connection still waits here.
    is_awaited: bool,
}

impl Clients {
    /// Appends at most `most` inputs from the connections; pending if there is none.
    pub fn poll_requests(&self, cx: &mut Context<'_>, into: &mut Vec<Input>, most: usize) -> Poll<()> {
        self.poll_within(cx, into, most, |_| Room::ANY, |_, _| 0)
    }

    /// Like [`poll_requests`](Self::poll_requests), but only as far as there is room in each group and for the
    /// responses, whose sizes `response_size` estimates. Pending also if there is room for none. A request larger
    /// than [`Room::largest`] is passed on at once, to be refused: it would otherwise block everything behind it.
    /// Queries need no bytes of the room, so that reads continue while the log is full.
    pub fn poll_within(
        &self,
        cx: &mut Context<'_>,
        into: &mut Vec<Input>,
        most: usize,
        room: impl Fn(GroupId) -> Room,
        response_size: impl Fn(GroupId, &[u8]) -> usize,
    ) -> Poll<()> {
        let mut shared = self.0.borrow_mut();
        let shared = &mut *shared;
        let (before, notifications) = (into.len(), shared.notifications.len().min(most));
        let most = before.saturating_add(most);
        into.extend(shared.notifications.drain(..notifications));
        for gate in &mut shared.gates {
            gate.room =
                if gate.refusing > 0 || shared.turns.is_empty() { Room::ANY } else { room(gate.group) };
            let (is_unlimited, largest) =
                (gate.room.bytes == usize::MAX, gate.room.bytes.max(gate.room.first));
            let has_leftover = gate.deadline.is_some() && largest <= gate.room_at_wait;
            if gate.deadline.is_none() {
                gate.room_at_wait = largest;
            }
            gate.poll = GateCounts { is_unlimited, has_leftover, ..GateCounts::default() };
        }
        // The connections at the front whose next request finds no room. They keep their places.
        let (mut blocked, mut producing) = (0, shared.limits.producing);
        while into.len() < most
            && shared.gates.iter().any(|gate| gate.room.requests > 0)
            && let Some(place) = shared.turns.get(blocked).copied()
        {
            match shared.dispatch(place, into, most, producing, &response_size) {
                DispatchResult::All => _ = shared.turns.remove(blocked),
                DispatchResult::Most => {
                    shared.turns.remove(blocked);
                    shared.turns.push_back(place);
                }
                DispatchResult::NoRoom => blocked += 1,
                // Only small responses may overtake this one.
                DispatchResult::Busy => (blocked, producing) = (blocked + 1, 0),
            }
        }
        if into.len() == before {
            remember(&mut shared.driver, cx);
            return Poll::Pending;
        }
        Poll::Ready(())
    }

    /// Lets the next polls pass on the requests that have waited for [`MAX_WAIT`] by `now`, without room.
    pub fn stop_waiting(&self, now: Instant) {
        let ClientTable { gates, owed, forecast, .. } = &mut *self.0.borrow_mut();
        if let Some(forecast) = forecast {
            forecast.advance(now, owed.count);
        }
        for gate in gates {
            if gate.deadline.take_if(|deadline| *deadline <= now).is_some() {
                gate.refusing = owed.count;
            }
        }
    }

    /// Starts the wait of the groups that made no progress in the last poll, and ends that of the others. Returns when
    /// [`stop_waiting`](Self::stop_waiting) is due.
    pub fn update_waits(&self, now: impl Fn() -> Instant) -> Option<Instant> {
        let ClientTable { gates, turns, lines, forecast, .. } = &mut *self.0.borrow_mut();
        let mut next_requests = turns.iter().filter_map(|place| lines[*place as usize].requests.front());
        while gates.iter().any(|gate| !gate.poll.is_awaited)
            && let Some(request) = next_requests.next()
        {
            gates[request.gate].poll.is_awaited = true;
        }
        for GroupGate { poll, deadline, refusing, .. } in gates.iter_mut() {
            // Every request that has waited that long is refused, in as many bursts as it takes, even if it is behind
            // one for another group.
            *refusing = if turns.is_empty() { 0 } else { refusing.saturating_sub(poll.passed) };
            // Requests that need no room, such as queries, do not show that the others find room again. Neither does a
            // small one that fits into what was left, once the larger one before it has gone with its connection.
            let is_moving =
                if poll.lacked_room { poll.had_room && !poll.has_leftover } else { poll.passed > 0 };
            *deadline = (poll.is_awaited && !is_moving).then(|| deadline.unwrap_or_else(|| now() + MAX_WAIT));
        }
        let widening = forecast.as_mut().and_then(|forecast| forecast.deadline(&now));
        gates.iter().filter_map(|gate| gate.deadline).chain(widening).min()
    }

    /// Takes back the last request of the last poll, which the process has not received. No response may have been
    /// delivered since.
    pub(crate) fn take_back(&self, request: Input) {
        let Input::Request { group, connection, session, sequence, bytes } = request else { return };
        let shared = &mut *self.0.borrow_mut();
        let request = QueuedRequest { gate: shared.gate_of(group), session, sequence, bytes };
        let place = connection.0 as u32;
        let line = &mut shared.lines[place as usize];
        if let Some((forecast, reserved)) = shared.forecast.as_mut().zip(line.forecast.pop_back()) {
            forecast.release(reserved);
        }
        let response = line.expected.pop_back().unwrap_or_default() as usize;
        shared.owed.large_bytes -= if is_large(response) { response } else { 0 };
        shared.total -= line.bytes();
        line.producing -= response;
        line.waiting += request.weight();
        shared.total += line.bytes();
        line.requests.push_front(request);
        if line.turn == Scheduling::Idle {
            line.turn = Scheduling::Queued;
            shared.turns.push_front(place);
        }
    }
}

impl ClientTable {
    /// Returns the index of a group's gate.
    pub(super) fn gate_of(&mut self, group: GroupId) -> usize {
        self.gates.iter().position(|gate| gate.group == group).unwrap_or_else(|| {
            let poll = GateCounts::default();
            self.gates.push(GroupGate {
                group,
                room: Room::ANY,
                poll,
                deadline: None,
                room_at_wait: 0,
                refusing: 0,
            });
            self.gates.len() - 1
        })
    }

    /// Passes the requests of one connection to the process, as far as there is room. `producing` limits the bytes of
    /// all responses in production.
    fn dispatch(
        &mut self,
        place: u32,
        into: &mut Vec<Input>,
        most: usize,
        producing: usize,
        response_size: &impl Fn(GroupId, &[u8]) -> usize,
    ) -> DispatchResult {
        let (line, before) = (&mut self.lines[place as usize], into.len());
        let connection = ConnectionId(u64::from(line.generation) << 32 | u64::from(place));
        while line.evicted.is_none()
            && let Some(request) = line.requests.front()
        {
            let GroupGate { group, room, poll, refusing, .. } = &mut self.gates[request.gate];
            if into.len() == most || room.requests == 0 {
                return if into.len() > before { DispatchResult::Most } else { DispatchResult::NoRoom };
            }
            let (weight, is_query) = (request.weight(), self.has_queries && is_query(&request.bytes));
            // Requests that are to be refused get small responses. Queries are still served.
            let response = if *refusing > 0 && !is_query { 0 } else { response_size(*group, &request.bytes) };
            if !line.takes(response, &self.limits) {
                line.turn = Scheduling::Blocked(response);
                return DispatchResult::All;
            }
            if is_large(response) && self.owed.large_bytes > 0 && self.owed.large_bytes + response > producing
            {
                // A read in the log is in production until its slot is decided. A connection with a pipeline of large
                // ones must not keep its place for all of them.
                if into.len() > before {
                    return DispatchResult::Most;
                }
                // With unlimited room, requests are passed on to be refused, and smaller responses need not wait.
                if poll.is_unlimited {
                    poll.lacked_room = true;
                    return DispatchResult::NoRoom;
                }
                return DispatchResult::Busy;
            }
            if self.forecast.as_mut().is_some_and(|forecast| !forecast.admits(&request.bytes)) {
                return if into.len() > before { DispatchResult::Most } else { DispatchResult::NoRoom };
            }
            if !is_query && request.bytes.len() <= room.largest {
                if weight > room.bytes.max(core::mem::take(&mut room.first)) {
                    // Only queries pass from now on, so that small requests do not overtake this one again and again.
                    (room.bytes, poll.lacked_room) = (0, true);
                    return DispatchResult::NoRoom;
                }
                (room.bytes, poll.had_room) = (room.bytes.saturating_sub(weight), true);
            }
            (room.requests, poll.passed) = (room.requests - 1, poll.passed + 1);
            let Some(QueuedRequest { session, sequence, bytes, .. }) = line.requests.pop_front() else {
                break;
            };
            line.waiting -= weight;
            // The task stopped reading at this limit. It would otherwise continue only after the next response.
            if line.waiting < self.limits.requests && line.waiting + weight >= self.limits.requests {
                line.wake();
            }
            let response = response.min(u32::MAX as usize);
            line.expected.push_back(response as u32);
            if let Some(forecast) = &mut self.forecast {
                line.forecast.push_back(forecast.reserve(&bytes, sequence));
                // A task without room reports a partial request, and may have room now.
                if line.waiting == 0 && line.held.partial.is_some() {
                    line.wake();
                }
            }
            line.producing += response;
            self.owed.large_bytes += if is_large(response) { response } else { 0 };
            self.total = self.total - weight + response;
            invariant!(
                "I18",
                line.ahead() == response + line.held.behind || line.ahead() <= self.limits.responses,
                "{} bytes of responses are produced for a client that does not read them",
                line.ahead()
            );
            into.push(Input::Request { group: *group, connection, session, sequence, bytes });
        }
        line.turn = Scheduling::Idle;
        DispatchResult::All
    }
}
