//! The calls of a socket of TCP.

use super::address::family_of;
use super::connection::{ConnectionKey, ConnectionOwner};
use super::multipath::MULTIPATH_OFFER;
use super::{DialResult, InternetSocket, RemoteEnd, SECOND, SocketSlot};
use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::base::{FAILED, HUNG_UP, READ_ENDED, READABLE, WRITABLE, when};
use crate::kernel::sockets::{EncodedAddress, MessageFlags, OutgoingMessage, ReceivedMessage, SocketCall};
use crate::kernel::{Awaited, CallResult};
use libc::*;
use seedfast_boundary::{Instant, NodeId, ObservationKind};
use seedfast_sim::explanation::TrafficKind;
use seedfast_sim::stream::Pipe;
use seedfast_sim::{KernelNotice, MissingEndpoint};
use std::net::SocketAddr;

impl InternetSocket {
    #[inline]
    pub(super) fn stream_readiness(&self) -> u32 {
        let failed = when(self.has_error(), FAILED);
        let Some(connection) = &self.connection else {
            return match self.options.is_listening {
                true => when(!self.accept_queue.is_empty(), READABLE),
                false => failed | WRITABLE | HUNG_UP,
            };
        };
        let has_ended = self.is_read_shut || connection.pipe.ended;
        let least = self.options.low_water.min(self.options.receive_buffer / 2);
        failed
            | when(connection.pipe.unread.len() >= least, READABLE)
            | when(has_ended, READABLE | READ_ENDED)
            | when(self.is_write_shut || connection.is_writable(&self.options), WRITABLE)
            | when(has_ended && self.is_write_shut, HUNG_UP)
    }
}

impl SocketCall<'_> {
    pub(in crate::kernel) fn tcp_listen(&mut self, slot: SocketSlot, backlog: usize) -> CallResult<()> {
        let socket = &self.network.sockets[slot];
        if socket.connection.is_some() {
            return Err(Errno(EINVAL));
        }
        if !socket.options.is_listening {
            self.ensure_port(slot)?;
            // Sockets with `SO_REUSEADDR` share a port only until one of them listens.
            self.network.check_port(slot, self.network.sockets[slot].local, self.caller.now())?;
        }
        let socket = &mut self.network.sockets[slot];
        (socket.options.is_listening, socket.backlog) = (true, backlog);
        self.network.usage.has_listened = true;
        Ok(())
    }

    pub(in crate::kernel) fn tcp_accept(
        &mut self,
        slot: SocketSlot,
        flags: i32,
    ) -> CallResult<(i64, EncodedAddress)> {
        let (has_descriptor, was_waiting) =
            (self.caller.check_free_descriptor(), self.caller.call.held.is_some());
        let listener = &mut self.network.sockets[slot];
        // On Linux, a call that already waits is not woken because descriptors run out.
        if !was_waiting || !listener.accept_queue.is_empty() {
            has_descriptor?;
        }
        let error = if listener.options.is_listening { EAGAIN } else { EINVAL };
        let slot = listener.accept_queue.pop_front().ok_or(Errno(error))?;
        let socket = &self.network.sockets[slot];
        let peer = socket.peer.map(|peer| socket.show(peer)).unwrap_or_default();
        Ok((self.open_socket(slot, flags)?, peer))
    }

    pub(in crate::kernel) fn tcp_connect(&mut self, slot: SocketSlot, address: &[u8]) -> CallResult<()> {
        let socket = &mut self.network.sockets[slot];
        if family_of(address)? == AF_UNSPEC {
            self.tcp_disconnect(slot);
            return Ok(());
        }
        match &mut socket.connection {
            None if !socket.options.is_listening => {
                let to = socket.destination(address)?;
                self.send_syn(slot, to).and(Err(Errno(EINPROGRESS)))
            }
            Some(connection) if connection.is_connecting => {
                match (connection.is_over, connection.pipe.opening) {
                    (true, _) => {
                        let error = socket.options.error.take().unwrap_or(ECONNABORTED);
                        self.tcp_disconnect(slot);
                        Err(Errno(error))
                    }
                    (_, true) => Err(Errno(EALREADY)),
                    _ => {
                        connection.is_connecting = false;
                        Ok(())
                    }
                }
            }
            _ => Err(Errno(EISCONN)),
        }
    }

    /// Records a destination whose port its node has never bound, or that leads to no node.
    fn note_unreached(&self, to: SocketAddr, node: Option<u8>) {
        let port = to.port();
        let host = match node {
            Some(node) if self.progress.ports.borrow().owners(port).contains(NodeId(node)) => return,
            _ if self.network.is_name_server(to, false) => return,
            _ if to.ip().is_loopback() => "localhost".to_owned(),
            Some(node) => self.cluster.names[usize::from(node)].clone(),
            None => to.ip().to_string(),
        };
        self.progress.activity.borrow_mut().contacts.add_unreached(MissingEndpoint::Port { host, port });
    }

    fn send_syn(&mut self, slot: SocketSlot, to: SocketAddr) -> CallResult<()> {
        self.network.usage.last_at = Some(self.caller.now());
        let route = self.route(&self.network.sockets[slot], to);
        self.note_unreached(to, route.as_ref().ok().map(|route| route.node));
        let route = route?;
        let network = &mut self.network;
        let mut local = SocketAddr::new(route.source, network.sockets[slot].local.port());
        if network.holds_port(slot) {
            let mut others = network.connections.values().map(|other| &network.sockets[*other]);
            if others.any(|other| (other.local, other.peer) == (local, Some(to))) {
                return Err(Errno(EADDRNOTAVAIL));
            }
            network.opened += 1;
        } else {
            local.set_port(network.ephemeral_port(false, |_, _| true).ok_or(Errno(EADDRNOTAVAIL))?);
        }
        network.hold_port(slot, local);
        if route.node != network.node {
            network.usage.dialled.entry(to.port()).or_insert((route.node, false));
            network
                .usage
                .peers
                .insert((route.node, to.port()), DialResult::Unanswered { since: self.caller.now() });
        }
        let socket = &mut network.sockets[slot];
        let offer = if socket.options.is_multipath() { MULTIPATH_OFFER } else { 0 };
        let stream = offer | network.opened << 16 | u64::from(local.port());
        (socket.peer, socket.options.error) = (Some(to), None);
        let pipe = Pipe::open(stream, to.port(), socket.options.receive_buffer as u64);
        let key = ConnectionKey { peer: RemoteEnd::Node(route.node), stream, is_opener: true };
        self.network.note_request(slot, route.node, self.caller.now());
        self.begin_connection(slot, key, pipe, ConnectionOwner::Program);
        self.deliver_loopback();
        Ok(())
    }

    /// Returns a socket to the state in which it can connect or listen.
    fn tcp_disconnect(&mut self, slot: SocketSlot) {
        self.network.tap_stream(slot, TrafficKind::Closed, &[]);
        self.stop_listening(slot);
        self.abort_connection(slot, ECONNRESET);
        self.network.release_ephemeral_port(slot);
        let socket = &mut self.network.sockets[slot];
        (socket.connection, socket.peer, socket.is_read_shut, socket.is_write_shut) =
            (None, None, false, false);
        socket.local.set_ip(socket.requested.ip());
        self.wake_socket(slot, READABLE | WRITABLE);
        self.deliver_loopback();
    }

    pub(in crate::kernel) fn tcp_shutdown(
        &mut self,
        slot: SocketSlot,
        reading: bool,
        writing: bool,
    ) -> CallResult<()> {
        let socket = &mut self.network.sockets[slot];
        let is_listening = socket.options.is_listening;
        match socket.open_connection() {
            None if is_listening && reading => self.tcp_disconnect(slot),
            None if is_listening => {}
            None => return Err(Errno(ENOTCONN)),
            Some(connection) if connection.pipe.opening => self.tcp_disconnect(slot),
            Some(connection) => {
                if writing {
                    connection.close_half();
                }
                socket.is_read_shut |= reading;
                socket.is_write_shut |= writing;
                self.wake_socket(slot, READABLE | WRITABLE);
                self.flush(slot);
            }
        }
        self.deliver_loopback();
        Ok(())
    }

    /// Makes the last `close` of a socket with `SO_LINGER` wait until its bytes are acknowledged.
    pub(in crate::kernel) fn linger(&mut self, fd: i32) -> CallResult<()> {
        if let Ok(id) = self.caller.object_id(fd)
            && self.objects.get(id)?.references == 1
            && let Ok((_, socket)) = self.internet(id)
            && socket.options.is_on(SOL_SOCKET, SO_LINGER)
            && socket
                .open_connection()
                .is_some_and(|one| one.pipe.unread.is_empty() && one.pipe.unacknowledged() > 0)
        {
            let timeout = u64::from(socket.options.linger_time) * SECOND;
            return self.caller.wait_at_most(Awaited::Object(id), Some(timeout));
        }
        Ok(())
    }

    /// Connects for `MSG_FASTOPEN`. As without a cookie of the server, the bytes are sent only after the handshake.
    fn open_for_send(&mut self, slot: SocketSlot, message: &OutgoingMessage) -> CallResult<()> {
        let may_wait = self.may_wait(slot, message.flags);
        match self.tcp_connect(slot, message.to.as_deref().unwrap_or_default()) {
            Err(Errno(EINPROGRESS | EALREADY)) if may_wait => Err(Errno(EAGAIN)),
            result => result,
        }
    }

    pub(in crate::kernel) fn tcp_send(&mut self, slot: SocketSlot, message: &OutgoingMessage) -> CallResult {
        if message.flags.has(MSG_OOB) {
            return Err(Refused("urgent data (`MSG_OOB`)"));
        }
        if message.flags.has(MSG_FASTOPEN) && self.caller.call.transferred == 0 {
            self.open_for_send(slot, message)?;
        }
        message
            .control
            .iter()
            .try_for_each(|control| super::udp::check_socket_control(control.level, control.kind))?;
        let socket = &mut self.network.sockets[slot];
        socket.options.report_error()?;
        let pipe = &socket.connection.as_ref().filter(|_| !socket.is_write_shut).ok_or(Errno(EPIPE))?.pipe;
        let room = socket.options.send_buffer.saturating_sub(pipe.unacknowledged());
        if pipe.opening || (room == 0 && self.caller.length_of(message.buffers)? > 0) {
            return Err(Errno(EAGAIN));
        }
        let count = self.caller.gather(message.buffers, room)?;
        self.network.tap_stream(slot, TrafficKind::Sent, &self.caller.scratch);
        let connection = self.network.sockets[slot].open_connection().ok_or(Errno(EPIPE))?;
        let key = connection.key;
        if key.is_opener {
            connection.watch.http.written(&self.caller.scratch);
            self.network.usage.last_at = Some(self.caller.now());
        }
        if self.may_inject() {
            self.inject_into_write(slot);
        }
        // A write at which its connection is reset still succeeds, because only a later call can report that.
        if let Some(connection) = self.network.sockets[slot].open_connection() {
            connection.pipe.write(&mut self.caller.scratch);
            if key.is_opener {
                connection.watch.note_request(self.caller.now());
            } else if connection.watch.note_acceptor_write(self.caller.now()) {
                self.progress
                    .excuses
                    .reply_ends
                    .borrow_mut()
                    .insert((key.host(), key.stream), connection.pipe.written());
            }
        }
        if key.is_opener {
            self.network.note_request(slot, key.host(), self.caller.now());
        }
        self.flush(slot);
        self.deliver_loopback();
        self.complete_send(slot, message.flags, count)
    }

    pub(in crate::kernel) fn tcp_receive(
        &mut self,
        slot: SocketSlot,
        most: usize,
        flags: MessageFlags,
        to: &mut ReceivedMessage,
    ) -> CallResult<()> {
        if flags.has(MSG_ERRQUEUE) {
            return self.network.sockets[slot].take_error(to).map(drop);
        }
        self.read_stream(slot, most, flags, to)?;
        if to.control_room() == 0 {
            return Ok(());
        }
        let (wall_offset, has_bytes) = (self.caller.clock().wall_offset, !self.caller.scratch.is_empty());
        let socket = &mut self.network.sockets[slot];
        let Some(connection) = &socket.connection else { return Ok(()) };
        if has_bytes {
            to.push_timestamps(&socket.options, wall_offset.wrapping_add_unsigned(connection.last_arrival));
        }
        if socket.options.is_on(SOL_TCP, TCP_INQ) {
            // The end counts as a byte, so that the program reads again.
            let left = connection.pipe.unread.len() + usize::from(connection.pipe.ended);
            to.push_control(SOL_TCP, TCP_CM_INQ, &(left as i32).to_ne_bytes());
        }
        Ok(())
    }

    fn read_stream(
        &mut self,
        slot: SocketSlot,
        most: usize,
        flags: MessageFlags,
        to: &mut ReceivedMessage,
    ) -> CallResult<()> {
        let now = Instant::from_nanos(self.caller.now());
        self.network.usage.last_at = Some(now.as_nanos());
        let socket = &mut self.network.sockets[slot];
        if flags.has(MSG_OOB) {
            return Err(Errno(EINVAL));
        }
        let Some(connection) = &mut socket.connection else {
            return socket.options.report_error().and(Err(Errno(ENOTCONN)));
        };
        let (pipe, offset) = (&mut connection.pipe, socket.options.peek_offset);
        let skipped = offset.filter(|_| flags.has(MSG_PEEK)).unwrap_or(0);
        if pipe.unread.len() <= skipped {
            if pipe.ended {
                self.note_end_of_stream(slot);
                return Ok(());
            }
            socket.options.report_error()?;
            return if socket.is_read_shut { Ok(()) } else { Err(Errno(EAGAIN)) };
        }
        if flags.has(MSG_PEEK) {
            // An offset moves with each attempt, so that the call must not be attempted again.
            to.is_at_boundary = pipe.ended || socket.is_read_shut || offset.is_some();
            self.caller.scratch.extend(pipe.unread.range(skipped..).take(most));
            socket.options.peek_offset = offset.map(|offset| offset + self.caller.scratch.len());
            return Ok(());
        }
        let count = pipe.read(&mut self.caller.scratch, most, now);
        if !pipe.is_idle() {
            self.network.activity.mark_busy(slot, connection);
        }
        socket.options.peek_offset = offset.map(|offset| offset.saturating_sub(count));
        connection.watch.http.read(&self.caller.scratch, |status, request| {
            let parts = KernelNotice::http_line(status, request);
            self.out
                .observe(ObservationKind::LOG, |to| parts.iter().for_each(|part| to.extend_from_slice(part)));
        });
        let is_loopback = connection.key.peer == RemoteEnd::Node(self.network.node);
        self.network.tap_stream(slot, TrafficKind::Received, &self.caller.scratch);
        self.note_received(slot);
        if is_loopback {
            self.flush(slot);
            self.deliver_loopback();
        }
        Ok(())
    }
}
