//! Keeps idle connections out of the work of each turn.
//!
//! A connection is *busy* from any change until it has nothing to send and awaits no response. Only a timeout, such as
//! that of keep-alive, can then become due, and that does not move.

use super::connection::{ConnectionKey, TcpConnection};
use super::{NetworkStack, SocketSlot};
use crate::kernel::earlier;
use crate::kernel::sockets::SocketCall;
use libc::ETIMEDOUT;
use seedfast_sim::BTreeSet;

#[derive(Default)]
pub(super) struct ConnectionActivity {
    /// The busy connections, in the order of their keys.
    busy: Vec<(ConnectionKey, SocketSlot)>,
    /// The timeouts of the idle connections that have one.
    timeouts: BTreeSet<(u64, SocketSlot)>,
}

/// Where a connection is listed in [`ConnectionActivity`].
#[derive(Clone, Copy)]
pub(super) enum ActivityEntry {
    Busy,
    Idle { timeout: Option<u64> },
}

impl ConnectionActivity {
    /// Notes a change that may give a connection something to send, or another deadline.
    #[inline]
    pub(super) fn mark_busy(&mut self, slot: SocketSlot, connection: &mut TcpConnection) {
        if !matches!(connection.activity, ActivityEntry::Busy) && !connection.is_over {
            self.remove(slot, connection);
            let index = self.busy.partition_point(|(key, _)| *key < connection.key);
            self.busy.insert(index, (connection.key, slot));
            connection.activity = ActivityEntry::Busy;
        }
    }

    fn mark_idle(&mut self, slot: SocketSlot, connection: &mut TcpConnection) {
        let timeout = connection.deadline();
        self.remove(slot, connection);
        self.timeouts.extend(timeout.map(|at| (at, slot)));
        connection.activity = ActivityEntry::Idle { timeout };
    }

    pub(super) fn remove(&mut self, slot: SocketSlot, connection: &TcpConnection) {
        match connection.activity {
            ActivityEntry::Busy => self.busy.retain(|(_, other)| *other != slot),
            ActivityEntry::Idle { timeout: Some(at) } => _ = self.timeouts.remove(&(at, slot)),
            ActivityEntry::Idle { timeout: None } => {}
        }
    }
}

impl NetworkStack {
    #[inline]
    pub(super) fn connections_deadline(&self) -> Option<u64> {
        let busy =
            self.activity.busy.iter().map(|(_, slot)| self.sockets[*slot].connection.as_ref()?.deadline());
        busy.fold(self.activity.timeouts.first().map(|(at, _)| *at), earlier)
    }

    /// Handles the timers that are due, and returns the connections that have timed out.
    fn expire(&mut self, now: u64) -> Vec<SocketSlot> {
        while let Some(&(_, slot)) = self.activity.timeouts.first().filter(|(at, _)| *at <= now) {
            let connection = self.sockets[slot].open_connection().expect("a listed connection is open");
            self.activity.mark_busy(slot, connection);
        }
        let slots = self.activity.busy.iter().map(|(_, slot)| *slot);
        slots
            .filter(|slot| self.sockets[*slot].open_connection().is_some_and(|one| one.expire(now)))
            .collect()
    }
}

impl SocketCall<'_> {
    pub(in crate::kernel) fn expire_connections(&mut self) {
        for slot in self.network.expire(self.caller.now()) {
            // Of the timers, only keep-alive sends a reset.
            if self.network.sockets[slot].open_connection().is_some_and(|one| one.is_probing()) {
                self.abort_connection(slot, ETIMEDOUT);
            } else {
                self.end_connection(slot, Some(ETIMEDOUT));
            }
        }
        self.release_datagrams();
    }

    /// Sends what all connections have to send. Returns whether a call that waits might complete because of that.
    pub(in crate::kernel) fn flush_connections(&mut self) -> bool {
        let mut index = 0;
        while let Some(&(_, slot)) = self.network.activity.busy.get(index) {
            let connection =
                self.network.sockets[slot].open_connection().expect("a listed connection is open");
            if connection.pipe.is_idle() {
                self.network.activity.mark_idle(slot, connection);
                continue;
            }
            self.flush(slot);
            match self.network.sockets[slot].open_connection() {
                // A pipe whose own half is closed never counts as idle, although it may wait for the other for ever.
                Some(one) if one.pipe.deadline().is_none() => self.network.activity.mark_idle(slot, one),
                Some(_) => index += 1,
                // It has ended, and left the list.
                None => {}
            }
        }
        self.objects.wakeups.needs_round()
    }
}
