//! What the other crates need of private state. As methods, these would show on the types that users see.

use crate::id::OperationId;
use crate::journal::{Journal, Recovery};
use crate::outbox::Outbox;
use crate::output::Output;
use crate::runtime::clients::{Clients, Connection, Limits};
use crate::runtime::drive::Stop;
use core::task::Poll;

/// Returns the limits under which the resident memory for clients stays within `limits.total`. The rest is for what is
/// not counted: spare capacity, the allocator's gaps, and connections that are being closed.
pub fn resident_limits(limits: Limits) -> Limits {
    Limits { total: limits.total / 2, ..limits }
}

/// Returns the connections of a user's protocol, whose requests are opaque and whose responses have no estimates.
pub fn protocol_clients(limits: Limits) -> Clients {
    Clients::with_forecast(resident_limits(limits))
}

/// Opens a connection for a task of the server, whose requests do not count as those of clients.
pub fn connect_internally(clients: &Clients) -> Connection {
    clients.connect_internally()
}

/// Returns the responses among these outputs that clients will receive.
pub fn client_responses<'a>(clients: &Clients, outputs: &'a [Output]) -> impl Iterator<Item = &'a [u8]> {
    outputs.iter().filter_map(|output| match output {
        Output::Respond { connection, bytes } if clients.is_of_client(*connection) => Some(&**bytes),
        _ => None,
    })
}

/// Wakes the task of each connection that waits for responses.
pub fn wake_connections(clients: &Clients) {
    clients.wake_all();
}

/// Whether all connections together have so many requests in progress that a front end should parse few ahead.
pub fn is_crowded(connection: &Connection) -> bool {
    connection.is_crowded()
}

/// Makes the loop that has this signal wait for `prerequisite` before the outputs of its current burst take effect. No
/// turn runs meanwhile, but the other tasks of the thread do.
pub fn defer_outputs(stop: &Stop, prerequisite: impl Future<Output = ()> + 'static) {
    stop.add_prerequisite(alloc::boxed::Box::pin(prerequisite));
}

/// Waits until the end of the loop that has this signal is requested, in place of that loop.
pub async fn until_stopped(stop: &Stop) {
    core::future::poll_fn(|cx| if stop.is_requested(cx) { Poll::Ready(()) } else { Poll::Pending }).await;
}

/// Position of the verb in a request to a replica of `seedfast-core`, after the checksum and the version.
pub const VERB_AT: usize = 9;

/// The verbs of its queries.
pub const QUERY_VERBS: [u8; 2] = [3, 6];

/// Whether a request to a replica of `seedfast-core` is a query.
#[inline]
pub fn is_query(frame: &[u8]) -> bool {
    frame.get(VERB_AT).is_some_and(|verb| *verb == QUERY_VERBS[0] || *verb == QUERY_VERBS[1])
}

/// Lets `choose` select the incarnation of the writer, given the lowest one that it may have.
pub fn choose_incarnation(recovery: &mut Recovery, choose: fn(u32) -> u32) {
    recovery.choose_incarnation = choose;
}

/// The private methods of [`Journal`] with these names, for an owner that manages the space of the log itself.
pub trait JournalInternals {
    /// Size of the log in bytes.
    fn lap(&self) -> u64;
    /// Whether `records` more bytes of records fit, if they may use all of the reserve.
    fn fits(&self, records: u64) -> bool;
    /// Number of bytes of the records that are appended and not submitted.
    fn unsubmitted(&self) -> u64;
    /// Whether every record is durable.
    fn is_log_idle(&self) -> bool;
    /// Whether [`rewrite`](Self::rewrite) may be called after the next records were appended.
    fn may_rewrite(&self) -> bool;
    /// Makes the records that were just appended the whole log. The caller has checked that they fit.
    fn rewrite(&mut self, promised: u64, out: &mut Outbox);
    /// Returns the id of a new operation, on any device.
    fn next_operation(&mut self) -> OperationId;
    /// Sets the decided prefix that the next record may state.
    fn set_appended_decided(&mut self, decided: u64);
}

impl JournalInternals for Journal {
    #[inline]
    fn lap(&self) -> u64 {
        Journal::lap(self)
    }

    #[inline]
    fn fits(&self, records: u64) -> bool {
        Journal::fits(self, records)
    }

    #[inline]
    fn unsubmitted(&self) -> u64 {
        Journal::unsubmitted(self)
    }

    #[inline]
    fn is_log_idle(&self) -> bool {
        Journal::is_log_idle(self)
    }

    #[inline]
    fn may_rewrite(&self) -> bool {
        Journal::may_rewrite(self)
    }

    #[inline]
    fn rewrite(&mut self, promised: u64, out: &mut Outbox) {
        Journal::rewrite(self, promised, out);
    }

    #[inline]
    fn next_operation(&mut self) -> OperationId {
        Journal::next_operation(self)
    }

    #[inline]
    fn set_appended_decided(&mut self, decided: u64) {
        self.appended_decided = decided;
    }
}
