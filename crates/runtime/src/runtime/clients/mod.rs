//! Queues between client connections and the process: requests in, responses out, both batched and bounded.
//!
//! Each connection's task holds a [`Connection`]; [`drive`](super::drive::drive) holds the [`Clients`]. All of them
//! run on one thread.
//!
//! # What clients can make a node hold
//! All limits are fields of [`Limits`]. Connections take turns in passing requests to the process, each in its own
//! order, and only while there is room for the responses: nothing is produced that the client does not read. The
//! connection's further requests wait, its task has no room for more and stops reading, and so back-pressure reaches
//! the client. Each task reports the bytes that it buffers itself ([`Connection::hold`]), so that one sum covers
//! everything that a node holds for its clients.

mod forecast;
mod gate;
mod limits;
mod line;
mod pending;
#[cfg(test)]
mod tests;

pub use gate::MAX_WAIT;
pub use limits::Limits;
pub use line::{BufferedBytes, Evicted};

use super::remember;
use crate::buffer::Buffer;
use crate::id::{ConnectionId, GroupId, SessionId};
use crate::input::{ControlCommand, Input};
use crate::time::Instant;
use crate::{ensures, invariant};
use alloc::collections::VecDeque;
use alloc::rc::Rc;
use alloc::vec::Vec;
use core::cell::RefCell;
use core::task::{Context, Poll, Waker};
use forecast::ResponseForecast;
use gate::GroupGate;
use limits::is_large;
use line::{ConnectionState, QueuedRequest, Scheduling};

/// The generation of an index before its first use. Generations wrap around. Starting just below the maximum makes
/// every run, simulated or real, exercise the wrap-around.
const BEFORE_FIRST: u32 = u32::MAX - 2;
/// Above this number of requests of all connections, each submits one at a time. A short request takes several times
/// the memory that it counts.
const MAX_IN_FLIGHT: usize = 1 << 16;

/// The client connections of one node. A clone is another handle to the same connections.
#[derive(Clone)]
pub struct Clients(Rc<RefCell<ClientTable>>);

struct ClientTable {
    limits: Limits,
    /// Whether requests have the encoding of `seedfast-core`, in which queries can be recognised.
    has_queries: bool,
    /// Paces the requests if the process does not estimate its responses.
    forecast: Option<ResponseForecast>,
    /// Inputs that need no room: closed connections and operators' commands.
    notifications: VecDeque<Input>,
    /// The indices of the connections that are queued for their turn.
    turns: VecDeque<u32>,
    driver: Option<Waker>,
    /// One for each group that has had a request.
    gates: Vec<GroupGate>,
    lines: Vec<ConnectionState>,
    free: Vec<u32>,
    owed: OwedResponses,
    /// Bytes that all connections hold, as [`Limits::total`] counts them.
    total: usize,
    /// Logical clock of client activity: it advances when any client completes a request or accepts a response.
    steps: u64,
}

/// The responses that all connections together wait for.
#[derive(Default)]
struct OwedResponses {
    /// Number of requests without a response. A shutdown waits until there is none.
    count: usize,
    /// Expected bytes of the large responses that the process has yet to send.
    large_bytes: usize,
}

/// The handle of a connection's task. Dropping it reports the connection to the process as closed.
pub struct Connection {
    clients: Clients,
    id: ConnectionId,
}

impl Clients {
    /// Creates an empty set of connections with the shipped [`Limits`], except for the number of requests without a
    /// response that each connection may have.
    ///
    /// # Panics
    /// Panics if `in_flight` is zero.
    pub fn new(in_flight: usize) -> Self {
        Self::with_limits(Limits { in_flight, ..Limits::SHIPPED })
    }

    /// Creates an empty set of connections with these limits.
    ///
    /// # Panics
    /// Panics if `limits.in_flight` is zero.
    pub fn with_limits(limits: Limits) -> Self {
        assert!(limits.in_flight > 0, "a connection must be allowed a request");
        Clients(Rc::new(RefCell::new(ClientTable {
            limits,
            has_queries: true,
            forecast: None,
            notifications: VecDeque::new(),
            turns: VecDeque::new(),
            driver: None,
            gates: Vec::new(),
            lines: Vec::new(),
            free: Vec::new(),
            owed: OwedResponses::default(),
            total: 0,
            steps: 0,
        })))
    }

    /// Makes every request wait for room, whatever its bytes are. Use this for a process with its own encoding: by
    /// default, what looks like a query to a replica of `seedfast-core` needs no bytes of the room.
    #[must_use]
    pub fn with_opaque_requests(self) -> Self {
        self.0.borrow_mut().has_queries = false;
        self
    }

    /// Adds a connection.
    pub fn connect(&self) -> Connection {
        let mut shared = self.0.borrow_mut();
        let place = shared.free.pop().unwrap_or_else(|| {
            shared.lines.push(ConnectionState { generation: BEFORE_FIRST, ..ConnectionState::default() });
            shared.lines.len() as u32 - 1
        });
        let active = shared.step();
        let line = &mut shared.lines[place as usize];
        // The generation is never 0, so no connection has the id 0.
        let generation = line.generation.wrapping_add(1).max(1);
        *line = ConnectionState { generation, open: true, active, ..ConnectionState::default() };
        invariant!(
            "I18",
            shared.lines.iter().filter(|line| line.open).count() + shared.free.len() == shared.lines.len(),
            "the place of a closed connection was not released"
        );
        let id = ConnectionId(u64::from(generation) << 32 | u64::from(place));
        Connection { clients: self.clone(), id }
    }

    pub(crate) fn connect_internally(&self) -> Connection {
        let connection = self.connect();
        self.0.borrow_mut().lines[connection.id.0 as u32 as usize].is_internal = true;
        connection
    }

    /// Whether a client has this connection open.
    pub(crate) fn is_of_client(&self, connection: ConnectionId) -> bool {
        let shared = self.0.borrow();
        let line = shared.lines.get(connection.0 as u32 as usize);
        line.is_some_and(|line| {
            line.open && !line.is_internal && u64::from(line.generation) == connection.0 >> 32
        })
    }

    /// Delivers a response of the process. It is discarded if the connection is closed.
    pub fn respond(&self, connection: ConnectionId, bytes: Buffer) {
        let mut shared = self.0.borrow_mut();
        let place = (connection.0 as u32) as usize;
        let is_there = |line: &ConnectionState| line.open && u64::from(line.generation) == connection.0 >> 32;
        if !shared.lines.get(place).is_some_and(is_there) {
            return;
        }
        if let ClientTable { forecast: Some(forecast), lines, .. } = &mut *shared {
            forecast.responded(&mut lines[place].forecast, &bytes);
        }
        let (answered, produced) = shared.change(place, |line| {
            let expected = line.expected.pop_front().unwrap_or_default() as usize;
            line.producing -= expected;
            if line.evicted.is_none() {
                line.delivered += bytes.len();
                line.responses.push_back(bytes);
            }
            let answered = line.in_flight.min(1);
            line.in_flight -= answered;
            line.wake();
            (answered, expected)
        });
        shared.owed.count -= answered;
        shared.owed.large_bytes -= if is_large(produced) { produced } else { 0 };
    }

    /// Evicts a connection whose response was discarded for lack of memory.
    pub(crate) fn evict_unanswered(&self, connection: ConnectionId) {
        let mut shared = self.0.borrow_mut();
        let place = (connection.0 as u32) as usize;
        if shared.lines.get(place).is_some_and(|line| u64::from(line.generation) == connection.0 >> 32) {
            shared.evict(place, Evicted::Memory);
        }
    }

    /// Returns the limits if the responses are forecast, and so may turn out to exceed them.
    pub(crate) fn forecast_limits(&self) -> Option<Limits> {
        let shared = self.0.borrow();
        shared.forecast.is_some().then_some(shared.limits)
    }

    /// Number of requests without a response, over all connections.
    pub fn in_flight(&self) -> usize {
        self.0.borrow().owed.count
    }

    /// Bytes that all connections hold together, as [`Limits::total`] counts them.
    pub fn held(&self) -> usize {
        self.0.borrow().total
    }

    /// Evicts connections whose clients have left a request incomplete for [`Limits::patience`]. Must be called
    /// periodically; the time starts with the first call that finds the request incomplete.
    pub fn expire(&self, now: Instant) {
        let mut shared = self.0.borrow_mut();
        let patience = shared.limits.patience;
        for place in 0..shared.lines.len() {
            let line = &mut shared.lines[place];
            line.half_sent = match (line.held.partial, line.half_sent) {
                (None, _) => None,
                (Some(number), Some((known, since))) if known == number => Some((number, since)),
                (Some(number), _) => Some((number, now)),
            };
            if line.half_sent.is_some_and(|(_, since)| now.since(since) >= patience) {
                shared.evict(place, Evicted::HalfSent);
            }
        }
    }

    /// Implements [`protocol_clients`](crate::protocol_clients).
    pub(crate) fn with_forecast(limits: Limits) -> Self {
        let clients = Clients::with_limits(limits).with_opaque_requests();
        clients.0.borrow_mut().forecast = Some(ResponseForecast::new(limits.total));
        clients
    }

    /// Implements [`wake_connections`](crate::wake_connections).
    pub(crate) fn wake_all(&self) {
        self.0.borrow_mut().lines.iter_mut().for_each(ConnectionState::wake);
    }
}

impl ClientTable {
    fn step(&mut self) -> u64 {
        self.steps += 1;
        self.steps
    }

    /// Changes a connection's state and updates everything that depends on it: the total, its turn, and evictions.
    fn change<T>(&mut self, place: usize, change: impl FnOnce(&mut ConnectionState) -> T) -> T {
        let line = &mut self.lines[place];
        let (before, was_unread) = (line.bytes(), line.unread());
        let result = change(line);
        let (after, unread) = (line.bytes(), line.unread());
        if let Scheduling::Blocked(response) = line.turn
            && line.takes(response, &self.limits)
        {
            line.turn = Scheduling::Queued;
            self.turns.push_back(place as u32);
            self.wake_driver();
        }
        self.total = self.total - before + after;
        self.change_unread(was_unread, unread);
        if after > before && self.total > self.limits.total {
            self.make_room();
            ensures!("I18", self.total <= self.limits.total, "connections hold {} bytes", self.total);
        }
        result
    }

    #[inline]
    fn change_unread(&mut self, before: usize, after: usize) {
        if self.forecast.as_mut().is_some_and(|forecast| forecast.change_unread(before, after)) {
            self.wake_driver();
        }
    }

    fn wake_driver(&mut self) {
        if let Some(driver) = self.driver.take() {
            driver.wake();
        }
    }

    /// Evicts connections until the total is within its limit. Only connections with at least an equal share are
    /// evicted, so that few evictions suffice and none hits a connection that holds little.
    fn make_room(&mut self) {
        while self.total > self.limits.total {
            let holding = self.lines.iter().filter(|line| line.bytes() > 0).count();
            let share = self.total / holding.max(1);
            let large = self.lines.iter().enumerate().filter(|(_, line)| line.bytes() >= share.max(1));
            let Some((place, _)) = large.min_by_key(|(_, line)| line.active) else { return };
            self.evict(place, Evicted::Memory);
        }
    }

    /// Evicts a connection. Its task releases its buffers in its next turn, so they no longer count from now on.
    fn evict(&mut self, place: usize, why: Evicted) {
        let line = &mut self.lines[place];
        if line.open && line.evicted.is_none() {
            self.total -= line.bytes();
            let unread = line.unread();
            line.evicted = Some(why);
            line.wake();
            self.change_unread(unread, 0);
        }
    }
}

impl Connection {
    /// The id of the connection in the process's inputs and outputs.
    pub fn id(&self) -> ConnectionId {
        self.id
    }

    fn with<T>(&self, work: impl FnOnce(&mut ClientTable, usize) -> T) -> T {
        let mut shared = self.clients.0.borrow_mut();
        work(&mut shared, (self.id.0 as u32) as usize)
    }

    /// The limits that apply to this connection.
    pub fn limits(&self) -> Limits {
        self.with(|shared, _| shared.limits)
    }

    /// Whether the connection may submit another request now. If not, room becomes available no later than with the
    /// next response to this connection.
    pub fn has_room(&self) -> bool {
        self.with(|shared, place| {
            let (line, limits) = (&shared.lines[place], &shared.limits);
            let is_light = line.waiting < limits.requests
                && shared.total < limits.total / 2
                && shared.owed.count < MAX_IN_FLIGHT;
            // A protocol may need the next request before it responds to those that it has.
            let may_be_needed = shared.forecast.is_some() && line.waiting == 0;
            line.in_flight == 0 || line.in_flight < limits.in_flight && (is_light || may_be_needed)
        })
    }

    pub(crate) fn is_crowded(&self) -> bool {
        self.with(|shared, _| shared.owed.count >= MAX_IN_FLIGHT / 2)
    }

    /// Submits a request; each gets a response. The limits are not enforced here: the caller must check
    /// [`has_room`](Self::has_room) first. Each group takes some memory for good, so clients must not choose it freely.
    pub fn request(&self, group: GroupId, session: SessionId, sequence: u64, bytes: Buffer) {
        self.with(|shared, place| {
            let (active, gate) = (shared.step(), shared.gate_of(group));
            shared.owed.count += 1;
            let is_first = shared.change(place, |line| {
                let request = QueuedRequest { gate, session, sequence, bytes };
                line.waiting += request.weight();
                line.requests.push_back(request);
                line.in_flight += 1;
                line.active = active;
                line.turn == Scheduling::Idle
            });
            if is_first {
                shared.lines[place].turn = Scheduling::Queued;
                shared.turns.push_back(place as u32);
                shared.wake_driver();
            }
        });
    }

    /// Submits an operator's command; it gets a response too.
    pub fn control(&self, bytes: Buffer) {
        let connection = self.id;
        self.with(|shared, place| {
            shared.owed.count += 1;
            let line = &mut shared.lines[place];
            line.in_flight += 1;
            line.expected.push_back(0);
            shared.notifications.push_back(Input::Control(ControlCommand { connection, bytes }));
            shared.wake_driver();
        });
    }

    /// Appends the responses that are ready, in order; pending if there is none. From then on the task must report
    /// their bytes with [`hold`](Self::hold).
    pub fn poll_answers(&self, cx: &mut Context<'_>, into: &mut Vec<Buffer>) -> Poll<()> {
        self.with(|shared, place| {
            let line = &mut shared.lines[place];
            if line.responses.is_empty() {
                remember(&mut line.task, cx);
                return Poll::Pending;
            }
            shared.change(place, |line| {
                into.extend(line.responses.drain(..));
                line.delivered = 0;
                line.shrink();
            });
            Poll::Ready(())
        })
    }

    /// Reports the bytes that this connection's task buffers for its client. Must be called at the end of every turn
    /// in which they have changed.
    pub fn hold(&self, held: BufferedBytes) {
        self.with(|shared, place| {
            let before = shared.lines[place].held;
            if before == held {
                return;
            }
            let active = shared.step();
            shared.change(place, |line| {
                line.held = held;
                if held.unsent + held.behind < before.unsent + before.behind || held.partial != before.partial
                {
                    line.active = active;
                }
            });
        });
    }

    /// Why this connection must be closed, if it must. Its task is woken on eviction.
    #[inline]
    pub fn evicted(&self) -> Option<Evicted> {
        self.with(|shared, place| shared.lines[place].evicted)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let connection = self.id;
        self.with(|shared, place| {
            let line = &mut shared.lines[place];
            // Requests that were not passed to the process are discarded with the connection: they never took effect,
            // and no client waits for them.
            let gone = core::mem::replace(
                line,
                ConnectionState { generation: line.generation, ..ConnectionState::default() },
            );
            shared.total -= gone.bytes();
            shared.owed.count -= gone.in_flight;
            shared.owed.large_bytes -= gone
                .expected
                .iter()
                .map(|bytes| *bytes as usize)
                .filter(|bytes| is_large(*bytes))
                .sum::<usize>();
            if gone.turn == Scheduling::Queued {
                shared.turns.retain(|queued| *queued as usize != place);
            }
            shared.change_unread(gone.unread(), 0);
            if let Some(forecast) = &mut shared.forecast {
                gone.forecast.into_iter().for_each(|request| forecast.release(request));
            }
            shared.free.push(place as u32);
            invariant!(
                "I18",
                shared.free.len() < shared.lines.len()
                    || (shared.total, shared.owed.count, shared.owed.large_bytes) == (0, 0, 0),
                "{} bytes and {} requests are counted without a connection",
                shared.total + shared.owed.large_bytes,
                shared.owed.count
            );
            shared.notifications.push_back(Input::Closed { connection });
            shared.wake_driver();
        });
    }
}
