//! What programs and reports ask about a socket or an interface.

use super::{InternetSocket, NetworkInterface, NetworkStack, SocketObject, SocketSlot, encode_address};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::ObjectId;
use crate::kernel::base::arguments::{CallArgument, choices};
use crate::kernel::descriptors::{ObjectKind, ObjectTable};
use crate::kernel::sockets::{EncodedAddress, OptionValue, SocketCall};
use crate::platform::{InterfaceList, InterfaceRequest, bytes_of};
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
pub(in crate::kernel) enum TcpState {
    Established = 1,
    SynSent = 2,
    SynReceived = 3,
    FinWait1 = 4,
    FinWait2 = 5,
    TimeWait = 6,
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
            Some(Pipe { confirmed: false, .. }) => TcpState::SynReceived,
            Some(Pipe { closed: false, ended: false, .. }) => TcpState::Established,
            Some(Pipe { closed: false, .. }) => TcpState::CloseWait,
            Some(Pipe { ended: true, .. }) => TcpState::LastAck,
            Some(Pipe { end_acknowledged: true, .. }) => TcpState::FinWait2,
            Some(_) => TcpState::FinWait1,
        }
    }
}

impl NetworkStack {
    pub(in crate::kernel) fn internet_name(
        &self,
        slot: SocketSlot,
        of_peer: bool,
    ) -> CallResult<EncodedAddress> {
        let socket = &self.sockets[slot];
        let is_open = socket.is_udp() || !matches!(socket.tcp_state(), TcpState::Closed | TcpState::SynSent);
        let peer = socket.peer.filter(|peer| is_open && peer.port() != 0).ok_or(Errno(ENOTCONN));
        Ok(socket.show(if of_peer { peer? } else { socket.local }))
    }

    /// Describes a socket in the user's terms.
    pub(in crate::kernel) fn describe_socket(&self, object: &SocketObject, names: &[String]) -> String {
        let socket = &self.sockets[object.slot];
        let own = format!("{} :{}", if object.is_udp { "UDP" } else { "TCP" }, socket.local.port());
        let host = socket.connection.as_ref().and_then(|one| names.get(usize::from(one.key.host())));
        match (socket.peer, host) {
            (Some(peer), Some(host)) => format!("{own} to {host}:{}", peer.port()),
            (Some(peer), None) => format!("{own} to {peer}"),
            (None, _) => own,
        }
    }

    /// Returns the node and the port of both ends of a TCP connection, its own first.
    pub(in crate::kernel) fn connection_ends(
        &self,
        objects: &ObjectTable,
        id: ObjectId,
    ) -> Option<[(u8, u16); 2]> {
        let ObjectKind::Socket(object) = &objects.peek(id)?.kind else {
            return None;
        };
        let socket = &self.sockets[object.slot];
        Some([
            (self.node, socket.local.port()),
            (socket.connection.as_ref()?.key.host(), socket.peer?.port()),
        ])
    }
}

impl SocketCall<'_> {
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
    fn list_interfaces(&mut self, address: usize) -> CallResult<()> {
        let mut list: InterfaceList = self.caller.get(address)?;
        let entries = NetworkInterface::ALL.map(|interface| InterfaceRequest {
            name: OptionValue(interface.name().to_bytes()).padded(),
            value: OptionValue(&encode_address((interface.address(self.network.node), 0).into())).padded(),
        });
        let mut length = size_of_val(&entries);
        if list.buffer != 0 {
            length = length.min(list.length.max(0) as usize / size_of::<ifreq>() * size_of::<ifreq>());
            self.caller.put(list.buffer, &bytes_of(&entries)[..length])?;
        }
        list.length = length as i32;
        self.caller.put_value(address, list)
    }

    /// Completes an `ifreq`.
    fn interface_ioctl(&mut self, request: SocketRequest, address: usize) -> CallResult<()> {
        use SocketRequest as R;
        let mut entry: InterfaceRequest = self.caller.get(address)?;
        let found = match request {
            R::SIOCGIFNAME => NetworkInterface::numbered(OptionValue(&entry.value).int()?),
            _ => NetworkInterface::named(OptionValue(&entry.name).name()),
        };
        let interface = found.ok_or(Errno(ENODEV))?;
        let node = self.network.node;
        let encode = |ip: Ipv4Addr| encode_address((ip, 0).into());
        let result = match request {
            R::SIOCGIFNAME => interface.name().to_bytes_with_nul().into(),
            R::SIOCGIFFLAGS => bytes_of(&(interface.flags() as i16)).into(),
            R::SIOCGIFMTU => bytes_of(&interface.mtu()).into(),
            R::SIOCGIFADDR => encode(interface.address(node)),
            R::SIOCGIFNETMASK => encode(interface.netmask()),
            R::SIOCGIFBRDADDR => encode(interface.select(Ipv4Addr::UNSPECIFIED, interface.broadcast())),
            R::SIOCGIFHWADDR => {
                [bytes_of(&interface.hardware_type()), &interface.hardware_address(node)].concat()
            }
            R::SIOCETHTOOL => return Err(Errno(EOPNOTSUPP)),
            _ => bytes_of(&(interface as i32)).into(),
        };
        let field = if request == R::SIOCGIFNAME { &mut entry.name[..] } else { &mut entry.value };
        field[..result.len()].copy_from_slice(&result);
        self.caller.put_value(address, entry)
    }
}
