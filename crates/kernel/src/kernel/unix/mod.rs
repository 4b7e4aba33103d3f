//! Unix sockets: their names, connections and readiness.
//!
//! Both ends are objects of one program. A connection's second end exists from `connect` on, and gets its descriptor
//! from `accept`. [`bridges`] joins two such connections on different nodes.

mod bridges;
mod listing;
mod messages;

pub(super) use listing::{ListedUnixSocket, list_unix_sockets};

use super::CallResult;
use super::CallStop::Errno;
use super::base::arguments::{Address, Dependent};
use super::calls::calls;
use super::descriptors::{ObjectKind, ObjectTable};
use super::sockets::{EncodedAddress, SocketCall, SocketOptions, SocketType, decode_socket_type};
use crate::kernel::Awaited;
use crate::kernel::base::{FAILED, HUNG_UP, ObjectId, READ_ENDED, READABLE, WRITABLE, when};
use bridges::{BridgeRole, UnixBridge};
use libc::*;
use messages::UnixMessage;
use seedfast_sim::explanation::{SocketChannel, TrafficKind};
use seedfast_sim::{BTreeMap, MissingEndpoint};
use std::collections::VecDeque;

const FAMILY: [u8; 2] = (AF_UNIX as u16).to_ne_bytes();

calls! { |kernel, _|
    /// Unix sockets pass descriptors and credentials. Out-of-band data is refused.
    SYS_socketpair(domain: Dependent, kind: Dependent, protocol: Dependent, to: Address) with [SocketType] =>
        kernel.with_sockets(|call| call.socket_pair(domain as i32, kind, protocol, to));
}

/// How the Unix sockets of a node find each other.
#[derive(Default)]
pub(super) struct UnixDirectory {
    names: BTreeMap<UnixName, ObjectId>,
    /// The open sockets of type `SOCK_DGRAM`.
    datagram: Vec<ObjectId>,
    /// The connections to other nodes, by their numbers.
    bridges: BTreeMap<u64, UnixBridge>,
}

/// The device and the inode number of a socket's file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SocketFile {
    pub(super) device: u64,
    pub(super) number: u64,
}

/// What leads to a bound socket.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum UnixName {
    File(SocketFile),
    /// A type of socket and a name. Each type has its own abstract names.
    Abstract(i32, Vec<u8>),
}

/// What a socket records about its peer at the time of the connection.
#[derive(Default)]
struct PeerIdentity {
    path: Vec<u8>,
    /// The process that called `connect`, `listen` or `socketpair` for the peer. A listener has its own.
    process: Option<ucred>,
    /// `None` if the peer is on the same node.
    bridge: Option<BridgeRole>,
}

pub(super) struct UnixSocket {
    pub(super) options: SocketOptions,
    /// The `sun_path` that it reports, which is empty until it is bound.
    path: Vec<u8>,
    name: Option<UnixName>,
    /// The socket to which it is connected. That may have been closed.
    peer: Option<ObjectId>,
    remote: PeerIdentity,
    is_read_shut: bool,
    is_write_shut: bool,
    received: VecDeque<UnixMessage>,
    /// The memory of the messages that it has sent and that are unread, which `SO_SNDBUF` limits.
    charged: usize,
    /// The senders that found its queue of datagrams full.
    blocked_senders: Vec<ObjectId>,
    backlog: usize,
    /// The connections that have not been accepted.
    pending: VecDeque<ObjectId>,
}

impl UnixSocket {
    fn new(kind: i32, peer: Option<ObjectId>) -> Box<Self> {
        Box::new(UnixSocket {
            options: SocketOptions::new(AF_UNIX, kind, 0),
            path: Vec::new(),
            name: None,
            peer,
            remote: PeerIdentity::default(),
            is_read_shut: false,
            is_write_shut: false,
            received: VecDeque::new(),
            charged: 0,
            blocked_senders: Vec::new(),
            backlog: 0,
            pending: VecDeque::new(),
        })
    }

    fn has_connections(&self) -> bool {
        self.options.kind != SOCK_DGRAM
    }

    fn passes_credentials(&self) -> bool {
        self.options.is_on(SOL_SOCKET, SO_PASSCRED)
    }

    /// Whether `poll` finds its send buffer writable, for which three quarters have to be free.
    fn has_room(&self) -> bool {
        !self.options.is_listening && 4 * self.charged < self.options.send_buffer
    }

    fn open_peer<'a>(&self, objects: &'a ObjectTable) -> Option<&'a UnixSocket> {
        match &objects.peek(self.peer?)?.kind {
            ObjectKind::Unix(peer) => Some(peer),
            _ => None,
        }
    }

    #[inline]
    pub(super) fn readiness(&self, id: ObjectId, objects: &ObjectTable) -> u32 {
        let is_unconnected = self.has_connections() && self.peer.is_none() && !self.options.is_listening;
        let is_held_back =
            !self.has_connections() && self.open_peer(objects).is_some_and(|peer| peer.is_full_for(id));
        when(!self.received.is_empty() || !self.pending.is_empty(), READABLE)
            | when(self.is_read_shut, READABLE | READ_ENDED)
            | when(self.has_room() && !is_held_back, WRITABLE | EPOLLWRBAND as u32)
            | when(is_unconnected || (self.is_read_shut && self.is_write_shut), HUNG_UP)
            | when(self.options.error.is_some(), FAILED)
    }

    /// Returns the connection of a stream that is no socket pair, and whether this end has opened it.
    fn channel(&self, id: ObjectId, node: u8) -> Option<(SocketChannel, bool)> {
        let has_name = !self.path.is_empty() || !self.remote.path.is_empty();
        let peer = self.peer.filter(|_| has_name && self.options.kind == SOCK_STREAM)?;
        match self.remote.bridge {
            // `connect` creates the second end, which so has the higher id.
            None => Some((SocketChannel::new([(node, 0); 2], Some(id.max(peer) as u64)), id < peer)),
            Some(BridgeRole::End(channel, is_opener)) => Some((channel, is_opener)),
            Some(BridgeRole::Proxy) => None,
        }
    }

    pub(super) fn describe(&self) -> String {
        let shown = |path: &[u8]| String::from_utf8_lossy(path).trim_end_matches('\0').replace('\0', "@");
        match (&self.path[..], &self.remote.path[..]) {
            ([], []) => "a Unix socket".into(),
            ([], peer) => format!("a Unix socket to {}", shown(peer)),
            (own, _) => format!("the Unix socket {}", shown(own)),
        }
    }
}

fn check_type(kind: SocketType, protocol: usize) -> CallResult<i32> {
    match (kind, protocol as i32) {
        (SocketType::SOCK_RDM, 0 | PF_UNIX) => Err(Errno(ESOCKTNOSUPPORT)),
        (_, 0 | PF_UNIX) => Ok(kind as i32),
        _ => Err(Errno(EPROTONOSUPPORT)),
    }
}

/// Returns the abstract name in a `sockaddr_un` with its leading zero, or the path without its terminator.
fn decode_path(address: &[u8]) -> CallResult<&[u8]> {
    match address.strip_prefix(&FAMILY).filter(|_| address.len() <= size_of::<sockaddr_un>()) {
        None | Some([]) => Err(Errno(EINVAL)),
        Some(name @ [0, ..]) => Ok(name),
        Some(path) => Ok(path.split(|byte| *byte == 0).next().unwrap_or(path)),
    }
}

fn encode_path(path: &[u8]) -> EncodedAddress {
    [&FAMILY, path].concat()
}

impl SocketCall<'_> {
    fn unix(&mut self, id: ObjectId) -> CallResult<&mut UnixSocket> {
        match &mut self.objects.get(id)?.kind {
            ObjectKind::Unix(socket) => Ok(socket),
            _ => Err(Errno(ENOTSOCK)),
        }
    }

    /// Returns the process that `SO_PEERCRED` reports.
    pub(super) fn peer_process(&mut self, id: ObjectId) -> Option<ucred> {
        self.unix(id).ok()?.remote.process
    }

    pub(super) fn unix_socket(&mut self, kind: SocketType, protocol: usize, flags: i32) -> CallResult {
        self.open_unix(UnixSocket::new(check_type(kind, protocol)?, None), flags)
    }

    fn open_unix(&mut self, socket: Box<UnixSocket>, flags: i32) -> CallResult {
        let datagram = (!socket.has_connections()).then_some(self.objects.next_id());
        let fd = self.objects.open(self.caller, ObjectKind::Unix(socket), flags)?;
        self.objects.unix_sockets.datagram.extend(datagram);
        Ok(fd)
    }

    fn socket_pair(&mut self, domain: i32, kind: usize, protocol: usize, to: usize) -> CallResult {
        let (kind, flags) = decode_socket_type(kind)?;
        self.caller.put_free_pair(to)?;
        let kind = match domain {
            AF_UNIX => check_type(kind, protocol)?,
            AF_INET | AF_INET6 => return Err(Errno(EOPNOTSUPP)),
            _ => return Err(Errno(EAFNOSUPPORT)),
        };
        for peer in [self.objects.next_id() + 1, self.objects.next_id()] {
            let mut end = UnixSocket::new(kind, Some(peer));
            end.remote.process = Some(self.caller.as_peer());
            self.open_unix(end, flags.bits())?;
        }
        Ok(0)
    }

    pub(super) fn bind_unix(&mut self, id: ObjectId, address: &[u8]) -> CallResult<()> {
        if address == FAMILY {
            return self.autobind(id);
        }
        let (path, socket) = (decode_path(address)?, self.unix(id)?);
        let (kind, is_bound) = (socket.options.kind, !socket.path.is_empty());
        let (name, path) = match path {
            [1..=u8::MAX, ..] if is_bound && self.socket_file(path, None)?.is_ok() => {
                return Err(Errno(EADDRINUSE));
            }
            _ if is_bound => return Err(Errno(EINVAL)),
            [0, ..] => (UnixName::Abstract(kind, path.to_vec()), path.to_vec()),
            _ => (UnixName::File(self.socket_file(path, Some(id))??), [path, &[0]].concat()),
        };
        if *self.objects.unix_sockets.names.entry(name.clone()).or_insert(id) != id {
            return Err(Errno(EADDRINUSE));
        }
        let socket = self.unix(id)?;
        (socket.name, socket.path) = (Some(name), path);
        self.publish_socket(id)
    }

    /// Gives a socket without a name an abstract one of five hexadecimal digits.
    fn autobind(&mut self, id: ObjectId) -> CallResult<()> {
        while self.unix(id)?.path.is_empty() {
            let address = encode_path(format!("\0{:05x}", self.random.below(1 << 20)).as_bytes());
            // If the name is in use, another is drawn.
            let _ = self.bind_unix(id, &address);
        }
        Ok(())
    }

    /// Returns the socket that a socket reaches under an address.
    fn find_unix(&mut self, from: ObjectId, address: &[u8]) -> CallResult<ObjectId> {
        let name = self.resolve_unix(from, address)?;
        self.local_socket(from, &name)
    }

    fn resolve_unix(&mut self, from: ObjectId, address: &[u8]) -> CallResult<UnixName> {
        let kind = self.unix(from)?.options.kind;
        let name = match decode_path(address)? {
            name @ [0, ..] => UnixName::Abstract(kind, name.to_vec()),
            path => UnixName::File(self.socket_file(path, None)??),
        };
        if self.unix(from)?.passes_credentials() {
            self.autobind(from)?;
        }
        Ok(name)
    }

    fn local_socket(&mut self, from: ObjectId, name: &UnixName) -> CallResult<ObjectId> {
        let kind = self.unix(from)?.options.kind;
        if let Some((_, remote)) = self.remote_socket(name) {
            return Err(if remote.kind == kind {
                bridges::refusal("datagrams", &remote.path)
            } else {
                Errno(EPROTOTYPE)
            });
        }
        let found = *self.objects.unix_sockets.names.get(name).ok_or(Errno(ECONNREFUSED))?;
        if self.unix(found)?.options.kind == kind { Ok(found) } else { Err(Errno(EPROTOTYPE)) }
    }

    pub(super) fn listen_unix(&mut self, id: ObjectId, backlog: usize) -> CallResult<()> {
        let socket = self.unix(id)?;
        if !socket.has_connections() {
            return Err(Errno(EOPNOTSUPP));
        }
        if socket.path.is_empty() || socket.peer.is_some() {
            return Err(Errno(EINVAL));
        }
        (socket.options.is_listening, socket.backlog) = (true, backlog);
        self.unix(id)?.remote.process = Some(self.caller.as_peer());
        self.objects.notify(Awaited::Backlog);
        self.publish_socket(id)
    }

    fn note_missing_socket(&self, address: &[u8]) {
        let Ok(path) = decode_path(address).map(String::from_utf8_lossy) else { return };
        // libc tries these in every program, and does without them.
        if !path.ends_with("/nscd/socket") && path != "/dev/log" {
            let endpoint = MissingEndpoint::Socket(path.into_owned());
            self.progress.activity.borrow_mut().contacts.add_unreached(endpoint);
        }
    }

    pub(super) fn connect_unix(&mut self, id: ObjectId, address: &[u8]) -> CallResult<()> {
        if !self.unix(id)?.has_connections() {
            return self.connect_unix_datagrams(id, address);
        }
        let name = self.resolve_unix(id, address).inspect_err(|_| self.note_missing_socket(address))?;
        if let Some((file, server)) = self.remote_socket(&name) {
            return self.connect_remote(id, file, server);
        }
        let (found, second) = (self.local_socket(id, &name)?, self.objects.next_id());
        let listener = self.unix(found)?;
        if !listener.options.is_listening || listener.is_read_shut {
            return Err(Errno(ECONNREFUSED));
        }
        if listener.pending.len() > listener.backlog {
            return Err(Errno(EAGAIN));
        }
        let mut end = UnixSocket::new(listener.options.kind, Some(id));
        end.path.clone_from(&listener.path);
        end.options.store(SOL_SOCKET, SO_PASSCRED, listener.passes_credentials().into());
        let server = listener.remote.process;
        end.remote.process = Some(self.caller.as_peer());
        let socket = self.unix(id)?;
        if socket.peer.is_some() || socket.options.is_listening {
            return Err(Errno(if socket.peer.is_some() { EISCONN } else { EINVAL }));
        }
        (socket.peer, socket.remote.path, end.remote.path) =
            (Some(second), end.path.clone(), socket.path.clone());
        socket.remote.process = server;
        self.objects.create(self.caller, ObjectKind::Unix(end), 0);
        self.objects.retain(second);
        self.unix(found)?.pending.push_back(second);
        self.objects.wake(found, READABLE);
        self.tap_unix(id, TrafficKind::Opened, 0);
        self.tap_unix(second, TrafficKind::Opened, 0);
        Ok(())
    }

    /// Records an event with the first `count` bytes of `scratch`, in a diagnostic replay.
    #[inline]
    fn tap_unix(&mut self, id: ObjectId, kind: TrafficKind, count: usize) {
        let node = self.network.node();
        if let Some(tap) = &mut self.network.usage.tap
            && let Some(ObjectKind::Unix(socket)) = self.objects.kind_of(id)
            && let Some(end) = socket.channel(id, node)
        {
            tap.record(end, kind, &self.caller.scratch[..count]);
        }
    }

    fn connect_unix_datagrams(&mut self, id: ObjectId, address: &[u8]) -> CallResult<()> {
        if address.starts_with(&(AF_UNSPEC as u16).to_ne_bytes()) {
            return self.change_peer(id, None);
        }
        let found = self.find_unix(id, address)?;
        let peer = self.unix(found)?;
        if peer.peer.is_some_and(|other| other != id) {
            return Err(Errno(EPERM));
        }
        self.unix(id)?.remote.path = peer.path.clone();
        self.change_peer(id, Some(found))
    }

    /// Changes the peer of a datagram socket, and discards what it has received from the former one.
    fn change_peer(&mut self, id: ObjectId, peer: Option<ObjectId>) -> CallResult<()> {
        self.objects.notify(Awaited::Object(id));
        self.notify_senders(id);
        let socket = self.unix(id)?;
        let former = std::mem::replace(&mut socket.peer, peer);
        if let Some(former) = former.filter(|_| former != peer && !socket.received.is_empty()) {
            std::mem::take(&mut socket.received).into_iter().for_each(|message| self.free_message(message));
            if let Some(other) = self.unix(former).ok().filter(|other| other.peer == Some(id)) {
                other.options.error = Some(ECONNRESET);
                self.objects.edge(former);
            }
        }
        Ok(())
    }

    pub(super) fn accept_unix(&mut self, id: ObjectId, flags: i32) -> CallResult<(i64, EncodedAddress)> {
        self.caller.check_free_descriptor()?;
        let is_nonblocking = self.objects.get(id)?.is_nonblocking;
        let listener = self.unix(id)?;
        let end = match listener.pending.pop_front() {
            Some(end) => end,
            None if !listener.has_connections() => return Err(Errno(EOPNOTSUPP)),
            None if listener.options.is_listening && (is_nonblocking || !listener.is_read_shut) => {
                return Err(Errno(EAGAIN));
            }
            None => return Err(Errno(EINVAL)),
        };
        self.objects.get(end)?.is_nonblocking = flags & SOCK_NONBLOCK != 0;
        let fd = self.objects.add_descriptor(self.caller, end, 0, flags & SOCK_CLOEXEC != 0)?;
        self.release_later(end);
        self.objects.notify(Awaited::Backlog);
        Ok((fd, self.unix_address(end, true)?))
    }

    pub(super) fn shutdown_unix(&mut self, id: ObjectId, reading: bool, writing: bool) -> CallResult<()> {
        let socket = self.unix(id)?;
        if let Some(peer) = socket.peer.filter(|_| socket.has_connections()) {
            self.shut_end(peer, writing, reading);
        }
        self.shut_end(id, reading, writing);
        self.notify_senders(id);
        Ok(())
    }

    /// Lets the calls that a full queue of datagrams holds back be attempted again, before that socket changes.
    #[inline]
    fn notify_senders(&mut self, id: ObjectId) {
        if self.unix(id).is_ok_and(|socket| socket.is_full()) {
            self.notify_datagram_sockets();
        }
    }

    /// Notifies all Unix sockets of datagrams, because one that only polls is not known to its peer.
    fn notify_datagram_sockets(&mut self) {
        for index in 0..self.objects.unix_sockets.datagram.len() {
            self.objects.notify(Awaited::Object(self.objects.unix_sockets.datagram[index]));
        }
    }

    fn shut_end(&mut self, id: ObjectId, reading: bool, writing: bool) {
        if let Ok(socket) = self.unix(id) {
            socket.is_read_shut |= reading;
            socket.is_write_shut |= writing;
            self.objects.edge(id);
        }
    }

    pub(super) fn unix_address(&mut self, id: ObjectId, of_peer: bool) -> CallResult<EncodedAddress> {
        let named = if of_peer { self.unix(id)?.peer.ok_or(Errno(ENOTCONN))? } else { id };
        match self.unix(named) {
            Ok(socket) => Ok(encode_path(&socket.path)),
            Err(_) => Ok(encode_path(&self.unix(id)?.remote.path)),
        }
    }

    pub(super) fn close_unix(&mut self, id: ObjectId, socket: UnixSocket) {
        let node = self.network.node();
        if let Some(tap) = &mut self.network.usage.tap
            && let Some(end) = socket.channel(id, node)
        {
            tap.record(end, TrafficKind::Closed, &[]);
        }
        if socket.options.is_listening {
            self.objects.notify(Awaited::Backlog);
        }
        if socket.is_full() {
            self.notify_datagram_sockets();
        }
        if !socket.has_connections() {
            self.objects.unix_sockets.datagram.retain(|other| *other != id);
        }
        if let Some(name) = &socket.name {
            self.objects.unix_sockets.names.remove(name);
            self.withdraw_socket(name);
        }
        if let Some(peer) = socket.peer.filter(|_| socket.has_connections()) {
            if !socket.received.is_empty() {
                self.reset_unix(peer);
            }
            self.shut_end(peer, true, true);
        }
        for end in socket.pending {
            if let Ok(&mut UnixSocket { peer: Some(client), .. }) = self.unix(end) {
                self.reset_unix(client);
            }
            self.release_later(end);
        }
        socket.received.into_iter().for_each(|message| self.free_message(message));
        socket.blocked_senders.into_iter().for_each(|sender| self.objects.wake(sender, WRITABLE));
    }

    fn reset_unix(&mut self, id: ObjectId) {
        if let Ok(socket) = self.unix(id) {
            socket.options.error = Some(ECONNRESET);
        }
    }
}
