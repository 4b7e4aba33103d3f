//! Injects faults into single connections: those that a plan places at a request, and the resets of strikes.
//!
//! Each cuts a stream at an offset, as a proxy between the two ends could. A placed reset is injected where the bytes
//! arrive, because from the sender it could overtake the bytes before its offset.

use super::connection::{ConnectionKey, ConnectionOwner};
use super::{NetworkStack, RemoteEnd, SocketSlot};
use crate::kernel::sockets::SocketCall;
use libc::ECONNRESET;
use seedfast_boundary::{Instant, NodeId, ObservationKind};
use seedfast_sim::strike::ResetPoint;
use seedfast_sim::{KernelNotice, NOTICE, RequestFault, reset_sentence};
use std::ops::Range;

/// A strike that waits for a request or a reply.
pub(in crate::kernel) struct ArmedReset {
    pub(in crate::kernel) rule: String,
    pub(in crate::kernel) point: ResetPoint,
    pub(in crate::kernel) skip: u32,
    pub(in crate::kernel) only_accepted: bool,
    pub(in crate::kernel) includes_loopback: bool,
}

impl ArmedReset {
    fn applies_to(&self, key: ConnectionKey, node: u8) -> bool {
        !(self.only_accepted && key.is_opener) && (self.includes_loopback || key.host() != node)
    }
}

#[derive(Default)]
pub(super) struct PendingInjections {
    reset: Option<ArmedReset>,
    /// Whether the program is killed before any of its threads completes another call.
    is_kill_due: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum StreamSide {
    Sender,
    Receiver,
}

impl NetworkStack {
    #[inline]
    pub(in crate::kernel) fn take_due_kill(&mut self) -> bool {
        std::mem::take(&mut self.links.injections.is_kill_due)
    }

    pub(in crate::kernel) fn disarm_reset(&mut self) {
        self.links.injections.reset = None;
    }

    /// Returns the node that has opened a connection, and the one that has accepted it.
    fn caller_and_server(&self, key: ConnectionKey) -> (u8, u8) {
        if key.is_opener { (self.node, key.host()) } else { (key.host(), self.node) }
    }
}

impl SocketCall<'_> {
    #[inline]
    pub(super) fn may_inject(&self) -> bool {
        self.network.links.injections.reset.is_some() || !self.cluster.request_faults.is_empty()
    }

    /// Resets a connection, or waits for the moment to do so in place of an earlier strike.
    pub(in crate::kernel) fn arm_reset(&mut self, mut reset: ArmedReset) {
        self.network.disarm_reset();
        if reset.point == ResetPoint::Now {
            let node = self.network.node;
            let open = self.network.select_connections(|one| {
                one.owner == ConnectionOwner::Program
                    && !one.pipe.opening
                    && !one.pipe.ended
                    && reset.applies_to(one.key, node)
            });
            if let Some(&slot) = open.get(reset.skip as usize % open.len().max(1)) {
                self.report_reset(slot, reset);
                return self.reset_both_ends(slot);
            }
            reset.point = ResetPoint::Request;
            reset.skip = 0;
        }
        self.network.links.injections.reset = Some(reset);
    }

    /// Injects the fault that lies in the bytes of a write, and leaves those in the scratch buffer that still go to the pipe.
    #[cold]
    pub(super) fn inject_into_write(&mut self, slot: SocketSlot) {
        // One call of a ring can make several writes.
        if self.network.links.injections.is_kill_due {
            return self.caller.scratch.clear();
        }
        let Some(connection) = self.network.sockets[slot].open_connection() else { return };
        let start = connection.pipe.written();
        let bytes = start..start + self.caller.scratch.len() as u64;
        let Some((fault, offset)) = self.take_fault(slot, StreamSide::Sender, bytes) else { return };
        let rest = self.caller.scratch.split_off((offset - start) as usize);
        match fault {
            RequestFault::HeldReply(hold) | RequestFault::HeldRequest(hold) => {
                let connection = self.network.sockets[slot].open_connection().expect("it was open above");
                connection.pipe.write(&mut self.caller.scratch);
                connection.pipe.withhold(Instant::from_nanos(self.caller.now().saturating_add(hold)));
                self.caller.scratch.extend(rest);
            }
            RequestFault::LostRequest | RequestFault::LostReply => self.reset_both_ends(slot),
            _ => self.request_kill(),
        }
    }

    /// Injects the fault that lies in the bytes that have just arrived, from the offset `start` on. Returns whether it did.
    #[cold]
    pub(super) fn inject_into_arrival(&mut self, slot: SocketSlot, start: u64) -> bool {
        let Some(connection) = self.network.sockets[slot].open_connection() else { return false };
        let end = connection.pipe.received() - u64::from(connection.pipe.ended);
        match self.take_fault(slot, StreamSide::Receiver, start..end) {
            None => return false,
            // The bytes stay unread, so the peer gets a reset when the socket is closed.
            Some((RequestFault::CallerKilled, _)) => self.request_kill(),
            // Its twin has read the request, so the caller has to see the same orderly end.
            Some((RequestFault::ServerKilledEarly, _)) => {
                self.network.sockets[slot].open_connection().expect("it was open above").pipe.unread.clear();
                self.request_kill();
            }
            Some((_, offset)) => {
                let pipe = &mut self.network.sockets[slot].open_connection().expect("it was open above").pipe;
                pipe.unread.truncate(pipe.unread.len() - (end - offset) as usize);
                pipe.ended = false;
                self.reset_both_ends(slot);
            }
        }
        true
    }

    /// Reports and returns the fault that this side injects into some bytes of a stream, with its offset.
    fn take_fault(
        &mut self,
        slot: SocketSlot,
        side: StreamSide,
        bytes: Range<u64>,
    ) -> Option<(RequestFault, u64)> {
        let key = self.network.sockets[slot].open_connection().filter(|_| !bytes.is_empty())?.key;
        let is_request = key.is_opener == (side == StreamSide::Sender);
        let ends = self.network.caller_and_server(key);
        let placed = self.cluster.request_faults.iter().enumerate().filter_map(|(index, &(fault, place))| {
            let offset = match (fault, side, is_request) {
                (RequestFault::LostRequest | RequestFault::ServerKilledEarly, StreamSide::Receiver, true)
                | (
                    RequestFault::HeldRequest(_) | RequestFault::CallerKilledEarly,
                    StreamSide::Sender,
                    true,
                ) => place.request,
                (RequestFault::LostReply | RequestFault::CallerKilled, StreamSide::Receiver, false)
                | (RequestFault::HeldReply(_) | RequestFault::ServerKilled, StreamSide::Sender, false) => {
                    place.reply
                }
                _ => return None,
            };
            let is_here = (place.caller, place.server) == ends && place.stream == key.stream;
            (is_here && bytes.contains(&offset)).then_some((offset, index, fault))
        });
        if let Some((offset, index, fault)) = placed.min() {
            self.progress.activity.borrow_mut().injected.get_or_insert(self.caller.world_time);
            self.log(KernelNotice::RequestFault(index));
            return Some((fault, offset));
        }

        let (point, fault) = if is_request {
            (ResetPoint::Request, RequestFault::LostRequest)
        } else {
            (ResetPoint::Reply, RequestFault::LostReply)
        };
        let node = self.network.node;
        // Within a node the same bytes pass both sides, and count once.
        if self.progress.recovery.is_healed.get() || (key.host() == node && key.is_opener) {
            return None;
        }
        let armed = &mut self.network.links.injections.reset;
        let reset = armed.as_mut().filter(|reset| reset.point == point && reset.applies_to(key, node))?;
        if reset.skip > 0 {
            reset.skip -= 1;
            return None;
        }
        let reset = armed.take()?;
        self.report_reset(slot, reset);
        Some((fault, bytes.start))
    }

    fn report_reset(&mut self, slot: SocketSlot, reset: ArmedReset) {
        let Some(key) = self.network.sockets[slot].open_connection().map(|one| one.key) else { return };
        let (caller, server) = self.network.caller_and_server(key);
        let name = |node: u8| self.cluster.names.get(usize::from(node)).map_or("a client", String::as_str);
        let connection = format!("a connection from {} to {}", name(caller), name(server));
        self.progress.strikes.uncounted.borrow_mut().push(reset.rule);
        self.log(KernelNotice::ConnectionReset(&reset_sentence(&connection, reset.point)));
    }

    fn log(&mut self, notice: KernelNotice<'_>) {
        self.out.observe(ObservationKind::LOG, |to| to.extend(format!("{NOTICE}{notice}").bytes()));
    }

    fn reset_both_ends(&mut self, slot: SocketSlot) {
        let Some(key) = self.network.sockets[slot].open_connection().map(|one| one.key) else { return };
        let board = &self.progress.strikes;
        board.resets.update(|count| count + 1);
        if matches!(key.peer, RemoteEnd::Node(_)) {
            let (caller, _) = self.network.caller_and_server(key);
            board.reset_callers.update(|all| all.with(NodeId(caller)));
        }
        self.abort_connection(slot, ECONNRESET);
    }

    /// Leaves a kill to the next round, because the current call still uses the process.
    fn request_kill(&mut self) {
        self.network.links.injections.is_kill_due = true;
        // This holds the running thread at its next call.
        self.caller.clock().budget = 0;
        self.objects.wakeups.request_round();
    }
}
