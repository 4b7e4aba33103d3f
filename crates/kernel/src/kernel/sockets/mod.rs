//! The calls of sockets, as far as they are the same for every protocol.
//!
//! This layer copies addresses and messages, and does all waiting. [`protocols`] leads to the rest.

mod call;
mod filter;
mod messages;
mod options;
mod protocols;
pub(super) mod tap;

pub(super) use call::SocketCall;
pub(super) use messages::{MessageFlags, OutgoingMessage, ReceivedMessage};
pub(super) use options::{OptionValue, SocketOptions, decode_option};

use super::CallStop::Errno;
use super::base::arguments::{
    Address, CallArgument, Dependent, Fd, Length, Signed, Unsigned, choices, flags,
};
use super::calls::calls;
use super::descriptors::IoBuffers;
use super::netlink::{NetlinkOption, NetlinkProtocol, RouteRequest};
use super::network::{
    InternetProtocol, Ipv4Control, Ipv4Option, Ipv6Control, Ipv6Option, SocketControl, TcpOption, UdpOption,
};
use super::{CallResult, pseudo};
use crate::kernel::CallStop::Wait;
use crate::kernel::base::ObjectId;
use crate::kernel::{Awaited, CallPhase};
use call::SocketEffect;
use libc::*;
use options::SocketOption;

/// The bits of the second argument of `socket` that are not flags.
pub(super) const TYPE_MASK: usize = 0xf;
/// The default of `net.core.somaxconn`.
const LONGEST_BACKLOG: u32 = 4_096;
const SOCK_PACKET: i32 = 10;

choices! {
    pub(super) enum SocketType {
        modelled: [SOCK_STREAM, SOCK_DGRAM, SOCK_SEQPACKET, SOCK_RDM],
        refused: [SOCK_RAW, SOCK_DCCP, SOCK_PACKET],
        otherwise: EINVAL,
    }
    enum SocketDomain { modelled: [AF_INET, AF_INET6, AF_UNIX, AF_NETLINK], otherwise: EAFNOSUPPORT }
    enum ShutdownMode { modelled: [SHUT_RD, SHUT_WR, SHUT_RDWR], otherwise: EINVAL }
}

flags! {
    pub(super) struct SocketFlags { modelled: [SOCK_NONBLOCK, SOCK_CLOEXEC], otherwise: EINVAL }
}

calls! { |kernel, _|
    pseudo::RESOLVE(name: Address, to: Address) =>
        kernel.with_sockets(|call| call.resolve(name, to));
    pseudo::HOST_NAME(address: Unsigned, to: Address) =>
        kernel.with_sockets(|call| call.host_name(address.into(), to));
    pseudo::OWN_NODE() => Ok(kernel.setup.node.into());
    /// Netlink reports links, addresses, routes and sockets. Other domains fail as in a service with
    /// `RestrictAddressFamilies`.
    SYS_socket(domain: Dependent, kind: Dependent, protocol: Dependent)
        with [SocketDomain, SocketType, SocketFlags, InternetProtocol, NetlinkProtocol] =>
        kernel.with_sockets(|call| call.socket(domain, kind, protocol));
    SYS_bind(fd: Fd, address: Address, length: Unsigned) =>
        kernel.with_sockets(|call| call.bind(call.caller.object_id(fd)?, address, length));
    SYS_listen(fd: Fd, backlog: Unsigned) =>
        kernel.with_sockets(|call| call.listen(call.caller.object_id(fd)?, backlog));
    SYS_accept(fd: Fd, address: Address, length: Address) =>
        kernel.with_sockets(|call| call.accept(fd, address, length, 0));
    SYS_accept4(fd: Fd, address: Address, length: Address, flags: SocketFlags) =>
        kernel.with_sockets(|call| call.accept(fd, address, length, flags.bits()));
    SYS_connect(fd: Fd, address: Address, length: Unsigned) =>
        kernel.with_sockets(|call| call.connect(fd, address, length));
    SYS_shutdown(fd: Fd, how: Dependent) with [ShutdownMode] =>
        kernel.with_sockets(|call| call.shutdown_object(call.caller.object_id(fd)?, how));
    SYS_getsockname(fd: Fd, to: Address, length: Address) =>
        kernel.with_sockets(|call| call.socket_name(fd, to, length, false));
    SYS_getpeername(fd: Fd, to: Address, length: Address) =>
        kernel.with_sockets(|call| call.socket_name(fd, to, length, true));
    /// With `SO_TIMESTAMPING`, a send that would get a timestamp is refused. With a filter whose result depends on the packet,
    /// the receipt of one is. There are no security modules, no modules for `TCP_ULP`, and no address translation.
    SYS_setsockopt(fd: Fd, level: Dependent, name: Dependent, value: Address, length: Signed)
        with [SocketOption, TcpOption, UdpOption, Ipv4Option, Ipv6Option, NetlinkOption] =>
        kernel.with_sockets(|call| call.set_option(fd, level as i32, name as i32, value, length));
    /// It has the options of `setsockopt`.
    SYS_getsockopt(fd: Fd, level: Dependent, name: Dependent, to: Address, length: Address) =>
        kernel.with_sockets(|call| call.get_option(fd, level as i32, name as i32, to, length));
    SYS_sendto(fd: Fd, from: Address, count: Length, flags: MessageFlags, to: Address, length: Unsigned) =>
        kernel.with_sockets(|call| call.send_to(call.caller.object_id(fd)?, IoBuffers::One(from, count), flags, to, length));
    SYS_recvfrom(fd: Fd, to: Address, count: Length, flags: MessageFlags, from: Address, length: Address) =>
        kernel.with_sockets(|call| call.receive_from(call.caller.object_id(fd)?, IoBuffers::One(to, count), flags, from, length));
    SYS_sendmsg(fd: Fd, header: Address, flags: MessageFlags) with [SocketControl, Ipv4Control, Ipv6Control, RouteRequest] =>
        kernel.with_sockets(|call| call.send_message(call.caller.object_id(fd)?, header, flags));
    SYS_recvmsg(fd: Fd, header: Address, flags: MessageFlags) =>
        kernel.with_sockets(|call| call.receive_message(call.caller.object_id(fd)?, header, flags));
    SYS_sendmmsg(fd: Fd, headers: Address, count: Unsigned, flags: MessageFlags) =>
        kernel.with_sockets(|call| call.send_messages(call.caller.object_id(fd)?, headers, count, flags));
    SYS_recvmmsg(fd: Fd, headers: Address, count: Unsigned, flags: MessageFlags, timeout: Address) =>
        kernel.with_sockets(|call| call.receive_messages(call.caller.object_id(fd)?, headers, count, flags, timeout));
}

/// The bytes of a `sockaddr`.
pub(super) type EncodedAddress = Vec<u8>;

/// Splits the second argument of `socket` and `socketpair`.
pub(super) fn decode_socket_type(word: usize) -> CallResult<(SocketType, SocketFlags)> {
    let flags = SocketFlags::decode(word & !TYPE_MASK)?;
    Ok((SocketType::decode(word & TYPE_MASK)?, flags))
}

impl SocketCall<'_> {
    pub(super) fn socket(&mut self, domain: usize, kind: usize, protocol: usize) -> CallResult {
        let domain = SocketDomain::decode(domain)?;
        if domain == SocketDomain::AF_NETLINK {
            return self.netlink_socket(kind, protocol);
        }
        let (kind, flags) = decode_socket_type(kind)?;
        match domain {
            SocketDomain::AF_UNIX => self.unix_socket(kind, protocol, flags.bits()),
            _ => self.internet_socket(domain as i32, kind, InternetProtocol::decode(protocol)?, flags.bits()),
        }
    }

    /// Returns at once if the socket does not block, and otherwise when its timeout has expired.
    #[inline]
    fn wait_for_socket(&mut self, id: ObjectId, is_write: bool) -> CallResult<()> {
        if self.objects.get(id)?.is_nonblocking {
            return Ok(());
        }
        let timeout = self.socket_options(id)?.timeouts[usize::from(is_write)];
        self.caller.wait_at_most(Awaited::Object(id), timeout)
    }

    fn get_address(&mut self, address: usize, length: u32) -> CallResult<EncodedAddress> {
        if length as usize > size_of::<sockaddr_storage>() {
            return Err(Errno(EINVAL));
        }
        Ok(self.caller.bytes(address, length as usize)?.to_vec())
    }

    /// Writes as much of an address as there is room for, and its whole length.
    fn put_address(&mut self, address: &[u8], to: usize, length: usize) -> CallResult<()> {
        let room = usize::try_from(self.caller.get_u32(length)? as i32).or(Err(Errno(EINVAL)))?;
        self.caller.put(to, &address[..address.len().min(room)])?;
        self.caller.put_value(length, address.len() as u32)
    }

    fn bind(&mut self, id: ObjectId, address: usize, length: u32) -> CallResult {
        let socket = self.handle(id)?;
        let address = self.get_address(address, length)?;
        socket.bind(self, &address).map(|()| 0)
    }

    fn listen(&mut self, id: ObjectId, backlog: u32) -> CallResult {
        self.handle(id)?.listen(self, backlog.min(LONGEST_BACKLOG) as usize).map(|()| 0)
    }

    fn accept(&mut self, fd: i32, address: usize, length: usize, flags: i32) -> CallResult {
        let id = self.caller.object_id(fd)?;
        match self.accept_object(id, address, length, flags) {
            Err(Errno(EAGAIN)) => self.wait_for_socket(id, false).and(Err(Errno(EAGAIN))),
            result => result,
        }
    }

    /// Accepts a connection without waiting.
    pub(super) fn accept_object(
        &mut self,
        id: ObjectId,
        address: usize,
        length: usize,
        flags: i32,
    ) -> CallResult {
        let (fd, peer) = self.handle(id)?.accept(self, flags)?;
        self.socket_options(id)?.check_filters()?;
        if address != 0
            && let Err(error) = self.put_address(&peer, address, length)
        {
            self.effects.push(SocketEffect::Close(fd as i32));
            return Err(error);
        }
        Ok(fd)
    }

    fn connect(&mut self, fd: i32, address: usize, length: u32) -> CallResult {
        let id = self.caller.object_id(fd)?;
        let socket = self.handle(id)?;
        let address = self.get_address(address, length)?;
        match socket.connect(self, &address) {
            Err(Errno(error @ (EAGAIN | EINPROGRESS | EALREADY))) => {
                // A call that began the handshake reports that at its timeout.
                if error == EINPROGRESS {
                    self.caller.call.phase = CallPhase::Connecting;
                }
                let waited = self.wait_for_socket(id, true);
                if error == EAGAIN && matches!(waited, Err(Wait(_))) {
                    return Err(Wait(Awaited::Backlog));
                }
                waited?;
                Err(Errno(if self.caller.call.phase == CallPhase::New { error } else { EINPROGRESS }))
            }
            result => result.map(|()| 0),
        }
    }

    /// Begins or continues to connect, and fails with `EAGAIN` until that has a result.
    pub(super) fn connect_object(&mut self, id: ObjectId, address: usize, length: u32) -> CallResult {
        let socket = self.handle(id)?;
        let address = self.get_address(address, length)?;
        match socket.connect(self, &address) {
            Err(Errno(EINPROGRESS | EALREADY)) => Err(Errno(EAGAIN)),
            result => result.map(|()| 0),
        }
    }

    pub(super) fn shutdown_object(&mut self, id: ObjectId, how: usize) -> CallResult {
        let socket = self.handle(id)?;
        let how = ShutdownMode::decode(how)?;
        self.objects.notify(Awaited::Object(id));
        self.objects.notify(Awaited::Backlog);
        socket.shutdown(self, how != ShutdownMode::SHUT_WR, how != ShutdownMode::SHUT_RD).map(|()| 0)
    }

    fn socket_name(&mut self, fd: i32, to: usize, length: usize, of_peer: bool) -> CallResult {
        let id = self.caller.object_id(fd)?;
        let address = self.handle(id)?.name(self, of_peer)?;
        self.put_address(&address, to, length).map(|()| 0)
    }
}
