//! The calls of sockets.

use super::address::shown_address;
use super::{BUFFER, ConnectionKey, ConnectionOwner, PortKey, TcpConnection};
use crate::kernel::CallStop::{Errno, Refused, Wait};
use crate::kernel::descriptors::{IoBuffers, ObjectId, ObjectKind};
use crate::kernel::poll::{FAILED, HUNG_UP, READ_ENDED, READABLE, WRITABLE, when};
use crate::kernel::{CallResult, Kernel, NOTICE};
use libc::*;
use seedfast_boundary::{Instant, ObservationKind};
use seedfast_sim::stream::Pipe;
use std::mem::offset_of;
use std::net::SocketAddr;

/// The longest payload of a datagram over IPv4.
const LONGEST_DATAGRAM: usize = 65_507;
const FIRST_EPHEMERAL_PORT: u64 = 32_768;

#[derive(Clone, Copy)]
pub(in crate::kernel) struct SocketObject {
    family: i32,
    pub(super) is_udp: bool,
    local: SocketAddr,
    /// Whether it holds the port of `local`.
    is_bound: bool,
    /// The peer as the program named it, and its node.
    peer: Option<(SocketAddr, u8)>,
    connection: Option<ConnectionKey>,
    /// The sender of the datagram that was read last.
    sender: (u8, u16),
    pub(super) reuses_port: bool,
    /// The timeouts of blocking reads and writes.
    pub(in crate::kernel) timeouts: [Option<u64>; 2],
}

impl SocketObject {
    fn port(&self) -> PortKey {
        (self.local.port(), self.is_udp)
    }
}

impl Kernel {
    #[inline]
    pub(super) fn socket_object(&mut self, id: ObjectId) -> CallResult<&mut SocketObject> {
        match &mut self.object(id)?.kind {
            ObjectKind::Socket(socket) => Ok(socket),
            _ => Err(Errno(ENOTSOCK)),
        }
    }

    #[inline]
    pub(super) fn connection(&mut self, id: ObjectId) -> CallResult<(ConnectionKey, &mut TcpConnection)> {
        let key = self.socket_object(id)?.connection.ok_or(Errno(ENOTCONN))?;
        Ok((key, self.network.connections.get_mut(&key).ok_or(Errno(ENOTCONN))?))
    }

    pub(in crate::kernel) fn socket(&mut self, family: i32, kind: i32) -> CallResult {
        let is_udp = match (family, kind & 0xf) {
            (AF_INET | AF_INET6 | AF_UNIX, SOCK_STREAM) => false,
            (AF_INET | AF_INET6 | AF_UNIX, SOCK_DGRAM) => true,
            (AF_INET | AF_INET6 | AF_UNIX, _) => return Err(Refused("a type of socket")),
            _ => return Err(Errno(EAFNOSUPPORT)),
        };
        let socket = SocketObject {
            family,
            is_udp,
            local: shown_address(family, (self.setup.node, 0)),
            is_bound: false,
            peer: None,
            connection: None,
            sender: (0, 0),
            reuses_port: false,
            timeouts: [None; 2],
        };
        self.open_object(ObjectKind::Socket(socket), kind)
    }

    fn ephemeral_port(&mut self, is_udp: bool) -> u16 {
        loop {
            self.network.opened += 1;
            let port = (FIRST_EPHEMERAL_PORT + self.network.opened % 28_000) as u16;
            if !self.network.ports.contains_key(&(port, is_udp)) {
                return port;
            }
        }
    }

    pub(in crate::kernel) fn bind(&mut self, fd: i32, address: usize, length: u32) -> CallResult {
        let (id, address) = (self.object_id(fd)?, self.get_address(address, length)?);
        self.bind_to(id, address)
    }

    fn bind_to(&mut self, id: ObjectId, mut address: SocketAddr) -> CallResult {
        let SocketObject { family, is_udp, is_bound, reuses_port, .. } = *self.socket_object(id)?;
        if is_bound {
            return Err(Errno(EINVAL));
        }
        if address.port() == 0 {
            address.set_port(self.ephemeral_port(is_udp));
        }
        let port = self.network.ports.entry((address.port(), is_udp)).or_default();
        if port.families.contains(&family) && !reuses_port {
            return Err(Errno(EADDRINUSE));
        }
        port.families.push(family);
        self.cluster.ports.borrow_mut().insert((address.port(), is_udp), self.setup.node);
        let socket = self.socket_object(id)?;
        (socket.local, socket.is_bound) = (address, true);
        Ok(0)
    }

    /// Binds a socket to an ephemeral port unless it has one, and returns it.
    fn bound(&mut self, id: ObjectId) -> CallResult<SocketObject> {
        if let SocketObject { is_bound: false, local, .. } = *self.socket_object(id)? {
            self.bind_to(id, local)?;
        }
        self.socket_object(id).copied()
    }

    pub(in crate::kernel) fn listen(&mut self, fd: i32) -> CallResult {
        let port = self.bound(self.object_id(fd)?)?.port();
        self.network.ports.entry(port).or_default().is_listening = true;
        Ok(0)
    }

    pub(in crate::kernel) fn close_socket(&mut self, socket: &SocketObject) {
        if let Some(key) = socket.connection {
            self.close_connection(key);
        }
        if let Some(port) = self.network.ports.get_mut(&socket.port()).filter(|_| socket.is_bound) {
            let own = port.families.iter().position(|family| *family == socket.family);
            own.map(|own| port.families.remove(own));
            if port.families.is_empty() {
                let queued = self.network.ports.remove(&socket.port()).unwrap_or_default().connections;
                queued.into_iter().for_each(|key| self.reset(key));
            }
        }
    }

    pub(in crate::kernel) fn accept(
        &mut self,
        fd: i32,
        address: usize,
        length: usize,
        flags: i32,
    ) -> CallResult {
        let id = self.object_id(fd)?;
        let result = self.accept_object(id, address, length, flags);
        self.blocking(id, false, result)
    }

    pub(in crate::kernel) fn accept_object(
        &mut self,
        id: ObjectId,
        address: usize,
        length: usize,
        flags: i32,
    ) -> CallResult {
        let listener = *self.socket_object(id)?;
        let port = self.network.ports.get_mut(&listener.port()).filter(|port| port.is_listening);
        let key = port.ok_or(Errno(EINVAL))?.connections.pop_front().ok_or(Errno(EAGAIN))?;
        let peer = shown_address(listener.family, (key.host(), key.stream as u16));
        let local = shown_address(listener.family, (self.setup.node, listener.local.port()));
        self.put_address(listener.family, peer, address, length)?;
        let socket = SocketObject {
            local,
            is_bound: false,
            peer: Some((peer, key.host())),
            connection: Some(key),
            ..listener
        };
        self.open_object(ObjectKind::Socket(socket), flags)
    }

    pub(in crate::kernel) fn connect(&mut self, fd: i32, address: usize, length: u32) -> CallResult {
        let id = self.object_id(fd)?;
        match self.connect_object(id, address, length) {
            Err(Errno(EAGAIN)) if self.object(id)?.is_nonblocking => Err(Errno(EINPROGRESS)),
            Err(Errno(EAGAIN)) => Err(Wait),
            result => result,
        }
    }

    pub(in crate::kernel) fn connect_object(
        &mut self,
        id: ObjectId,
        address: usize,
        length: u32,
    ) -> CallResult {
        let socket = *self.socket_object(id)?;
        if socket.connection.is_none() {
            let address = self.get_address(address, length)?;
            let peer = self.route(address, socket.is_udp)?;
            self.socket_object(id)?.peer = Some((address, peer));
            if socket.is_udp {
                return self.bound(id).map(|_| 0);
            }
            let ephemeral = self.ephemeral_port(false);
            let port = if socket.is_bound { socket.local.port() } else { ephemeral };
            let key = ConnectionKey {
                peer: super::RemoteEnd::Node(peer),
                stream: self.network.opened << 16 | u64::from(port),
                is_opener: true,
            };
            let pipe = Pipe::open(key.stream, address.port(), BUFFER as u64);
            self.network.connections.insert(key, TcpConnection::new(pipe, ConnectionOwner::Program));
            let socket = self.socket_object(id)?;
            socket.local.set_port(port);
            socket.connection = Some(key);
            self.flush(key);
        }
        let (_, connection) = self.connection(id)?;
        match connection.error.take() {
            Some(error) => Err(Errno(error)),
            None if connection.pipe.broken => Err(Errno(ECONNABORTED)),
            None if connection.pipe.opening => Err(Errno(EAGAIN)),
            None => Ok(0),
        }
    }

    pub(in crate::kernel) fn shutdown(&mut self, fd: i32, how: i32) -> CallResult {
        let id = self.object_id(fd)?;
        if let ObjectKind::Channel { other, .. } = self.object(id)?.kind {
            let ends = [(id, how != SHUT_WR), (other, how != SHUT_RD)];
            ends.into_iter().filter(|(_, is_shut)| *is_shut).for_each(|(end, _)| self.end_channel(end));
            return Ok(0);
        }
        let (key, connection) = self.connection(id)?;
        if connection.pipe.broken {
            return Err(Errno(ENOTCONN));
        }
        connection.is_read_shut |= how != SHUT_WR;
        connection.pipe.closed |= how != SHUT_RD;
        connection.edges += 1;
        self.turn.has_changed = true;
        self.flush(key);
        Ok(0)
    }

    pub(in crate::kernel) fn socket_name(
        &mut self,
        fd: i32,
        to: usize,
        length: usize,
        of_peer: bool,
    ) -> CallResult {
        let id = self.object_id(fd)?;
        if let ObjectKind::Channel { .. } = self.object(id)?.kind {
            return self.put_address(AF_UNIX, shown_address(AF_UNIX, (0, 0)), to, length);
        }
        let socket = *self.socket_object(id)?;
        let is_open =
            socket.is_udp || self.connection(id).is_ok_and(|(_, one)| !one.pipe.opening && !one.pipe.broken);
        let address = match socket.peer {
            _ if !of_peer => socket.local,
            Some((peer, _)) if is_open => peer,
            _ => return Err(Errno(ENOTCONN)),
        };
        self.put_address(socket.family, address, to, length)
    }

    #[inline]
    pub(in crate::kernel) fn socket_readiness(&self, socket: &SocketObject) -> (u32, u64) {
        if let Some(connection) = socket.connection.and_then(|key| self.network.connections.get(&key)) {
            let pipe = &connection.pipe;
            let state = when(!pipe.unread.is_empty(), READABLE)
                | when(pipe.ended || connection.is_read_shut || pipe.broken, READABLE | READ_ENDED)
                | when(connection.is_writable() || pipe.broken, WRITABLE)
                | when(pipe.broken || (pipe.ended && pipe.closed), HUNG_UP)
                | when(connection.error.is_some(), FAILED);
            return (state, connection.edges);
        }
        let port = self.network.ports.get(&socket.port()).filter(|_| socket.is_bound);
        let is_readable = port.is_some_and(|port| !port.connections.is_empty() || !port.datagrams.is_empty());
        (when(is_readable, READABLE) | when(socket.is_udp, WRITABLE), port.map_or(0, |port| port.edges))
    }

    /// Moves at most `most` bytes of a stream, or one datagram, to `scratch`.
    pub(in crate::kernel) fn read_socket(
        &mut self,
        id: ObjectId,
        most: usize,
        only_peeks: bool,
    ) -> CallResult<()> {
        let Some(key) = self.socket_object(id)?.connection else { return self.read_datagram(id, only_peeks) };
        let now = Instant::from_nanos(self.now());
        let connection = self.network.connections.get_mut(&key).ok_or(Errno(ENOTCONN))?;
        let pipe = &mut connection.pipe;
        if pipe.unread.is_empty() {
            return match connection.error.take() {
                Some(error) => Err(Errno(error)),
                None if pipe.ended || pipe.broken || connection.is_read_shut || most == 0 => Ok(()),
                None => Err(Errno(EAGAIN)),
            };
        }
        if only_peeks {
            self.scratch.extend(pipe.unread.iter().take(most));
            return Ok(());
        }
        pipe.read(&mut self.scratch, most, now);
        connection.http.read(&self.scratch, |status, request| {
            let parts = [NOTICE, "http ", status, " ", request];
            self.out
                .observe(ObservationKind::LOG, |to| parts.iter().for_each(|part| to.extend(part.as_bytes())));
        });
        Ok(())
    }

    fn read_datagram(&mut self, id: ObjectId, only_peeks: bool) -> CallResult<()> {
        let socket = *self.socket_object(id)?;
        if !socket.is_udp {
            return Err(Errno(ENOTCONN));
        }
        let queue = &mut self.network.ports.get_mut(&socket.port()).ok_or(Errno(EAGAIN))?.datagrams;
        if let Some((peer, node)) = socket.peer {
            queue.retain(|(sender, _)| *sender == (node, peer.port()));
        }
        let (sender, payload) = queue.front().ok_or(Errno(EAGAIN))?;
        let sender = *sender;
        self.scratch.extend_from_slice(payload);
        if !only_peeks {
            queue.pop_front();
        }
        self.socket_object(id)?.sender = sender;
        Ok(())
    }

    pub(in crate::kernel) fn write_socket(
        &mut self,
        id: ObjectId,
        buffers: IoBuffers,
        to: Option<SocketAddr>,
    ) -> CallResult {
        if self.socket_object(id)?.is_udp {
            let socket = self.bound(id)?;
            let to = to.or(socket.peer.map(|(peer, _)| peer)).ok_or(Errno(EDESTADDRREQ))?;
            let length = self.gather(buffers, LONGEST_DATAGRAM + 1)?;
            if length > LONGEST_DATAGRAM {
                return Err(Errno(EMSGSIZE));
            }
            self.send_datagram(socket.local.port(), (self.route(to, true)?, to.port()));
            return Ok(length as i64);
        }
        let (key, connection) = self.connection(id)?;
        let room = match connection.error.take() {
            Some(error) => return Err(Errno(error)),
            None if connection.pipe.broken || connection.pipe.closed => return Err(Errno(EPIPE)),
            None if !connection.is_writable() => return Err(Errno(EAGAIN)),
            None => BUFFER - connection.pipe.unacknowledged(),
        };
        let count = self.gather(buffers, room)?;
        let connection = self.network.connections.get_mut(&key).ok_or(Errno(ENOTCONN))?;
        if key.is_opener {
            connection.http.written(&self.scratch);
        }
        connection.pipe.write(&mut self.scratch);
        self.flush(key);
        Ok(count as i64)
    }

    #[inline]
    pub(in crate::kernel) fn send(
        &mut self,
        fd: i32,
        buffers: IoBuffers,
        flags: i32,
        (to, length): (usize, u32),
    ) -> CallResult {
        let id = self.object_id(fd)?;
        if to != 0 && self.socket_object(id)?.is_udp {
            let to = self.get_address(to, length)?;
            return self.write_socket(id, buffers, Some(to));
        }
        if flags & MSG_DONTWAIT == 0 {
            self.write(fd, buffers, None)
        } else {
            self.write_object(id, buffers, None, 0)
        }
    }

    #[inline]
    pub(in crate::kernel) fn recv(
        &mut self,
        fd: i32,
        buffers: IoBuffers,
        flags: i32,
        (from, length): (usize, usize),
    ) -> CallResult {
        let id = self.object_id(fd)?;
        let result = self.read_object(id, buffers, None, flags);
        let count = if flags & MSG_DONTWAIT == 0 { self.blocking(id, false, result) } else { result }?;
        if from != 0 {
            match self.socket_object(id).copied() {
                Ok(SocketObject { is_udp: true, family, sender, .. }) => {
                    self.put_address(family, shown_address(family, sender), from, length)?;
                }
                _ => self.put(length, &[0; 4])?,
            }
        }
        Ok(count)
    }

    /// Implements `sendmsg` and `recvmsg`. Control messages are neither sent nor received.
    pub(in crate::kernel) fn transfer_message(
        &mut self,
        fd: i32,
        header: usize,
        flags: i32,
        is_send: bool,
    ) -> CallResult {
        let (name, length) = (self.get_word(header)?, header + offset_of!(msghdr, msg_namelen));
        let (vector, count) = (header + offset_of!(msghdr, msg_iov), header + offset_of!(msghdr, msg_iovlen));
        let buffers = IoBuffers::vector(self.get_word(vector)?, self.get_word(count)?);
        if is_send {
            let length = self.get_u32(length)?;
            return self.send(fd, buffers, flags, (name, length));
        }
        let count = self.recv(fd, buffers, flags, (name, length))?;
        let flags = when((count as usize) < self.scratch.len(), MSG_TRUNC as u32);
        self.put_fields(header + offset_of!(msghdr, msg_controllen), 12, &[(8, &flags.to_ne_bytes())])?;
        Ok(count)
    }

    /// Implements `sendmmsg` and `recvmmsg`, which may transfer fewer messages than were passed.
    pub(in crate::kernel) fn transfer_first_message(
        &mut self,
        fd: i32,
        header: usize,
        flags: i32,
        is_send: bool,
    ) -> CallResult {
        let count = self.transfer_message(fd, header, flags, is_send)? as u32;
        self.put(header + offset_of!(mmsghdr, msg_len), &count.to_ne_bytes()).map(|()| 1)
    }
}
