//! What programs and reports ask about a socket or an interface.

use super::{InternetSocket, NetworkInterface, SocketObject, encode_address};
use crate::kernel::CallStop::Errno;
use crate::kernel::arguments::{CallArgument, choices};
use crate::kernel::descriptors::ObjectId;
use crate::kernel::sockets::{EncodedAddress, OptionValue};
use crate::kernel::{CallResult, Kernel};
use libc::*;
use seedfast_sim::stream::Pipe;
use std::net::Ipv4Addr;

const SIOCATMARK: u32 = 0x8905;
const SIOCGSTAMP: u32 = 0x8906;
/// The second byte of the requests that are specific to sockets.
const REQUEST_TYPE: u8 = 0x89;

choices! {
    pub(in crate::kernel) enum SocketRequest {
        modelled: [
            FIONREAD, TIOCOUTQ, SIOCOUTQNSD, SIOCATMARK, SIOCGIFINDEX, SIOCGIFNAME, SIOCGIFFLAGS, SIOCGIFMTU,
            SIOCGIFADDR, SIOCGIFNETMASK, SIOCGIFCONF, SIOCGIFHWADDR, SIOCGIFBRDADDR,
        ],
        ignored: [SIOCETHTOOL => "it fails with `EOPNOTSUPP`, as with a driver that lacks it"],
        refused: [SIOCGSTAMP],
    }
}

/// The states of TCP that a program can see, with the numbers of `tcp_info`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum TcpState {
    Established = 1,
    SynSent = 2,
    FinWait1 = 4,
    FinWait2 = 5,
    Closed = 7,
    CloseWait = 8,
    LastAck = 9,
    Listen = 10,
}

impl InternetSocket {
    pub(super) fn tcp_state(&self) -> TcpState {
        match self
            .connection
            .as_ref()
            .filter(|connection| !connection.is_over)
            .map(|connection| &connection.pipe)
        {
            None if self.options.is_listening => TcpState::Listen,
            None => TcpState::Closed,
            Some(Pipe { opening: true, .. }) => TcpState::SynSent,
            Some(Pipe { closed: false, ended: false, .. }) => TcpState::Established,
            Some(Pipe { closed: false, .. }) => TcpState::CloseWait,
            Some(Pipe { ended: true, .. }) => TcpState::LastAck,
            Some(Pipe { end_acknowledged: true, .. }) => TcpState::FinWait2,
            Some(_) => TcpState::FinWait1,
        }
    }
}

impl Kernel {
    pub(super) fn internet_name(&mut self, id: ObjectId, of_peer: bool) -> CallResult<EncodedAddress> {
        let (_, socket) = self.internet(id)?;
        let is_open = socket.is_udp() || !matches!(socket.tcp_state(), TcpState::Closed | TcpState::SynSent);
        let peer = socket.peer.filter(|peer| is_open && peer.port() != 0).ok_or(Errno(ENOTCONN));
        Ok(socket.show(if of_peer { peer? } else { socket.local }))
    }

    /// Describes a socket in the user's terms.
    pub(in crate::kernel) fn describe_socket(&self, object: &SocketObject) -> String {
        let socket = &self.network.sockets[object.slot];
        let own = format!("{} :{}", if object.is_udp { "UDP" } else { "TCP" }, socket.local.port());
        let host =
            socket.connection.as_ref().and_then(|one| self.cluster.names.get(usize::from(one.key.host())));
        match (socket.peer, host) {
            (Some(peer), Some(host)) => format!("{own} to {host}:{}", peer.port()),
            (Some(peer), None) => format!("{own} to {peer}"),
            (None, _) => own,
        }
    }

    /// Returns the node and the port of both ends of a TCP connection, its own first.
    pub(in crate::kernel) fn connection_ends(&self, id: ObjectId) -> Option<[(u8, u16); 2]> {
        let crate::kernel::descriptors::ObjectKind::Socket(object) = &self.objects.peek(id)?.kind else {
            return None;
        };
        let socket = &self.network.sockets[object.slot];
        Some([
            (self.setup.node, socket.local.port()),
            (socket.connection.as_ref()?.key.host(), socket.peer?.port()),
        ])
    }

    /// Implements `ioctl`. A socket of any domain answers the requests about interfaces.
    pub(in crate::kernel) fn socket_ioctl(
        &mut self,
        id: ObjectId,
        request: u32,
        argument: usize,
    ) -> CallResult {
        use SocketRequest as R;
        let is_specific = request.to_le_bytes()[1] == REQUEST_TYPE;
        let request =
            R::decode(request as usize).map_err(|stop| if is_specific { stop } else { Errno(ENOTTY) })?;
        if request == R::SIOCGIFCONF {
            return self.list_interfaces(argument).map(|()| 0);
        }
        if !matches!(request, R::FIONREAD | R::TIOCOUTQ | R::SIOCOUTQNSD | R::SIOCATMARK) {
            return self.interface_ioctl(request, argument).map(|()| 0);
        }
        let (_, socket) = self.internet(id).or(Err(Errno(ENOTTY)))?;
        let count = match (request, &socket.connection) {
            (R::SIOCOUTQNSD | R::SIOCATMARK, _) if socket.is_udp() => return Err(Errno(ENOTTY)),
            (R::SIOCATMARK, _) => 0,
            _ if socket.options.is_listening => return Err(Errno(EINVAL)),
            (R::FIONREAD, None) => {
                socket.datagrams.received.front().map_or(0, |next| next.datagram.payload.len())
            }
            (R::FIONREAD, Some(connection)) => connection.pipe.unread.len(),
            (R::TIOCOUTQ, Some(connection)) => connection.pipe.unacknowledged(),
            (_, connection) => connection.as_ref().map_or(0, |connection| connection.pipe.backlog()),
        };
        self.caller.put_value(argument, count as i32).map(|()| 0)
    }

    /// Completes an `ifconf`. Without a buffer, it reports the length that one needs.
    fn list_interfaces(&mut self, list: usize) -> CallResult<()> {
        let (room, buffer) = (
            self.caller.get_u32(list)? as i32,
            self.caller.get_word(list + std::mem::offset_of!(ifconf, ifc_ifcu))?,
        );
        let mut length = 0;
        for interface in NetworkInterface::ALL {
            if buffer != 0 {
                if (length + size_of::<ifreq>()) as i32 > room {
                    break;
                }
                let address = encode_address((interface.address(self.setup.node), 0).into());
                self.caller.put_fields(
                    buffer + length,
                    size_of::<ifreq>(),
                    &[(0, interface.name().to_bytes()), (IFNAMSIZ, &address)],
                )?;
            }
            length += size_of::<ifreq>();
        }
        self.caller.put_value(list, length as i32)
    }

    /// Completes an `ifreq`.
    fn interface_ioctl(&mut self, request: SocketRequest, name: usize) -> CallResult<()> {
        let value = name + IFNAMSIZ;
        let found = match request {
            SocketRequest::SIOCGIFNAME => NetworkInterface::numbered(self.caller.get_u32(value)? as i32),
            _ => NetworkInterface::named(OptionValue(&self.caller.get::<[u8; IFNAMSIZ]>(name)?).name()),
        };
        let (interface, encode) =
            (found.ok_or(Errno(ENODEV))?, |ip: Ipv4Addr| encode_address((ip, 0).into()));
        match request {
            SocketRequest::SIOCGIFNAME => self.caller.put(name, interface.name().to_bytes_with_nul()),
            SocketRequest::SIOCGIFFLAGS => self.caller.put(value, &(interface.flags() as i16).to_ne_bytes()),
            SocketRequest::SIOCGIFMTU => self.caller.put(value, &interface.mtu().to_ne_bytes()),
            SocketRequest::SIOCGIFADDR => self.caller.put(value, &encode(interface.address(self.setup.node))),
            SocketRequest::SIOCGIFNETMASK => self.caller.put(value, &encode(interface.netmask())),
            SocketRequest::SIOCGIFBRDADDR => self
                .caller
                .put(value, &encode(interface.select(Ipv4Addr::UNSPECIFIED, interface.broadcast()))),
            SocketRequest::SIOCGIFHWADDR => {
                let address = interface.hardware_address(self.setup.node);
                self.caller.put(value, &[&interface.hardware_type().to_ne_bytes()[..], &address].concat())
            }
            SocketRequest::SIOCETHTOOL => Err(Errno(EOPNOTSUPP)),
            _ => self.caller.put_value(value, interface as i32),
        }
    }
}
