//! The calls of sockets.

use super::address::{decode_address, encode_address, shown_address};
use super::{BUFFER, ConnectionKey, ConnectionOwner, PortKey, TcpConnection};
use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::arguments::choices;
use crate::kernel::descriptors::{IoBuffers, ObjectId, ObjectKind};
use crate::kernel::poll::{FAILED, HUNG_UP, READ_ENDED, READABLE, WRITABLE, when};
use crate::kernel::sockets::{
    EncodedAddress, MessageFlags, ReceivedMessage, SocketOperations, SocketOptions, SocketType,
};
use crate::kernel::{CallResult, Kernel, NOTICE};
use libc::*;
use seedfast_boundary::{Instant, ObservationKind};
use seedfast_sim::stream::Pipe;
use std::net::SocketAddr;

/// The longest payload of a datagram over IPv4.
const LONGEST_DATAGRAM: usize = 65_507;
const FIRST_EPHEMERAL_PORT: u64 = 32_768;

choices! {
    pub(in crate::kernel) enum InternetProtocol { modelled: [IPPROTO_IP, IPPROTO_TCP, IPPROTO_UDP] }
}

pub(in crate::kernel) const OPERATIONS: SocketOperations = SocketOperations {
    options: |kernel, id| kernel.network.options.get_mut(&id).ok_or(Errno(ENOTSOCK)),
    bind: |kernel, id, address| kernel.bind_to(id, decode_address(address)?).map(drop),
    listen: |kernel, id, _| kernel.listen_tcp(id).map(drop),
    accept: Kernel::accept_tcp,
    connect: |kernel, id, address| kernel.connect_internet(id, address).map(drop),
    shutdown: |kernel, id, reading, writing| kernel.shutdown_tcp(id, reading, writing).map(drop),
    name: Kernel::internet_name,
    send: |kernel, id, message| {
        kernel.send_internet(id, message.buffers, message.to.as_deref().map(decode_address).transpose()?)
    },
    receive: Kernel::receive_internet,
};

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
    id: ObjectId,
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

    pub(in crate::kernel) fn internet_socket(
        &mut self,
        family: i32,
        kind: SocketType,
        protocol: InternetProtocol,
        flags: i32,
    ) -> CallResult {
        let (is_udp, protocol) = match (kind as i32, protocol as i32) {
            (SOCK_STREAM, 0 | IPPROTO_TCP) => (false, IPPROTO_TCP),
            (SOCK_DGRAM, 0 | IPPROTO_UDP) => (true, IPPROTO_UDP),
            _ => return Err(Refused("a type of socket")),
        };
        let id = self.next_object_id();
        self.network.options.insert(id, SocketOptions::new(family, kind as i32, protocol));
        let socket = SocketObject {
            family,
            is_udp,
            local: shown_address(family, (self.setup.node, 0)),
            is_bound: false,
            peer: None,
            connection: None,
            id,
        };
        self.open_object(ObjectKind::Socket(socket), flags)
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

    fn bind_to(&mut self, id: ObjectId, mut address: SocketAddr) -> CallResult {
        let SocketObject { family, is_udp, is_bound, .. } = *self.socket_object(id)?;
        let reuses_port = self.socket_options(id)?.is_on(SOL_SOCKET, SO_REUSEPORT);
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

    fn listen_tcp(&mut self, id: ObjectId) -> CallResult {
        self.socket_options(id)?.is_listening = true;
        let port = self.bound(id)?.port();
        self.network.ports.entry(port).or_default().is_listening = true;
        Ok(0)
    }

    pub(in crate::kernel) fn close_socket(&mut self, socket: &SocketObject) {
        self.network.options.remove(&socket.id);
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

    fn accept_tcp(&mut self, id: ObjectId, flags: i32) -> CallResult<(i64, EncodedAddress)> {
        self.check_free_descriptor()?;
        let listener = *self.socket_object(id)?;
        let port = self.network.ports.get_mut(&listener.port()).filter(|port| port.is_listening);
        let key = port.ok_or(Errno(EINVAL))?.connections.pop_front().ok_or(Errno(EAGAIN))?;
        let peer = shown_address(listener.family, (key.host(), key.stream as u16));
        let local = shown_address(listener.family, (self.setup.node, listener.local.port()));
        let (mut options, id) = (self.socket_options(id)?.clone(), self.next_object_id());
        options.is_listening = false;
        self.network.options.insert(id, options);
        let socket = SocketObject {
            id,
            local,
            is_bound: false,
            peer: Some((peer, key.host())),
            connection: Some(key),
            ..listener
        };
        Ok((self.open_object(ObjectKind::Socket(socket), flags)?, encode_address(peer)))
    }

    fn connect_internet(&mut self, id: ObjectId, address: &[u8]) -> CallResult {
        let socket = *self.socket_object(id)?;
        if socket.connection.is_none() {
            let address = decode_address(address)?;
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
            None if connection.pipe.opening => Err(Errno(EINPROGRESS)),
            None => Ok(0),
        }
    }

    fn shutdown_tcp(&mut self, id: ObjectId, reading: bool, writing: bool) -> CallResult {
        let (key, connection) = self.connection(id)?;
        if connection.pipe.broken {
            return Err(Errno(ENOTCONN));
        }
        connection.is_read_shut |= reading;
        connection.pipe.closed |= writing;
        connection.edges += 1;
        self.turn.has_changed = true;
        self.flush(key);
        Ok(0)
    }

    fn internet_name(&mut self, id: ObjectId, of_peer: bool) -> CallResult<EncodedAddress> {
        let socket = *self.socket_object(id)?;
        let is_open =
            socket.is_udp || self.connection(id).is_ok_and(|(_, one)| !one.pipe.opening && !one.pipe.broken);
        let address = match socket.peer {
            _ if !of_peer => socket.local,
            Some((peer, _)) if is_open => peer,
            _ => return Err(Errno(ENOTCONN)),
        };
        Ok(encode_address(address))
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
    fn receive_internet(
        &mut self,
        id: ObjectId,
        most: usize,
        flags: MessageFlags,
        to: &mut ReceivedMessage,
    ) -> CallResult<()> {
        let only_peeks = flags.has(MSG_PEEK);
        let Some(key) = self.socket_object(id)?.connection else {
            return self.read_datagram(id, only_peeks, to);
        };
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

    fn read_datagram(&mut self, id: ObjectId, only_peeks: bool, to: &mut ReceivedMessage) -> CallResult<()> {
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
        to.from = encode_address(shown_address(socket.family, sender));
        Ok(())
    }

    fn send_internet(&mut self, id: ObjectId, buffers: IoBuffers, to: Option<SocketAddr>) -> CallResult {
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
}
