//! Passes each operation to the protocol of its socket. No operation waits: it fails with `EAGAIN`, and is attempted again.

use super::{EncodedAddress, MessageFlags, OutgoingMessage, ReceivedMessage, SocketCall, SocketOptions};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::ObjectId;
use crate::kernel::descriptors::ObjectKind;
use crate::kernel::network::{SocketObject, SocketSlot};
use SocketHandle::{Netlink, Tcp, Udp, Unix};
use libc::{ENOTSOCK, EOPNOTSUPP};

/// An open socket, as its protocol finds it.
#[derive(Clone, Copy)]
pub(super) enum SocketHandle {
    Tcp(SocketSlot),
    Udp(SocketSlot),
    Unix(ObjectId),
    Netlink(ObjectId),
}

impl SocketHandle {
    pub(super) fn bind(self, call: &mut SocketCall<'_>, address: &[u8]) -> CallResult<()> {
        match self {
            Tcp(slot) | Udp(slot) => call.bind_internet(slot, address),
            Unix(id) => call.bind_unix(id, address),
            Netlink(id) => call.bind_netlink(id, address),
        }
    }

    pub(super) fn listen(self, call: &mut SocketCall<'_>, backlog: usize) -> CallResult<()> {
        match self {
            Tcp(slot) => call.tcp_listen(slot, backlog),
            Unix(id) => call.listen_unix(id, backlog),
            Udp(_) | Netlink(_) => Err(Errno(EOPNOTSUPP)),
        }
    }

    /// Returns the new descriptor and the address of its peer.
    pub(super) fn accept(self, call: &mut SocketCall<'_>, flags: i32) -> CallResult<(i64, EncodedAddress)> {
        match self {
            Tcp(slot) => call.tcp_accept(slot, flags),
            Unix(id) => call.accept_unix(id, flags),
            Udp(_) | Netlink(_) => Err(Errno(EOPNOTSUPP)),
        }
    }

    /// `EINPROGRESS` and `EALREADY` make a blocking call wait too.
    pub(super) fn connect(self, call: &mut SocketCall<'_>, address: &[u8]) -> CallResult<()> {
        match self {
            Tcp(slot) => call.tcp_connect(slot, address),
            Udp(slot) => call.udp_connect(slot, address),
            Unix(id) => call.connect_unix(id, address),
            Netlink(id) => call.connect_netlink(id, address),
        }
    }

    pub(super) fn shutdown(self, call: &mut SocketCall<'_>, reading: bool, writing: bool) -> CallResult<()> {
        match self {
            Tcp(slot) => call.tcp_shutdown(slot, reading, writing),
            Udp(slot) => call.udp_shutdown(slot, reading, writing),
            Unix(id) => call.shutdown_unix(id, reading, writing),
            Netlink(_) => Err(Errno(EOPNOTSUPP)),
        }
    }

    pub(super) fn name(self, call: &mut SocketCall<'_>, of_peer: bool) -> CallResult<EncodedAddress> {
        match self {
            Tcp(slot) | Udp(slot) => call.network.internet_name(slot, of_peer),
            Unix(id) => call.unix_address(id, of_peer),
            Netlink(id) => call.netlink_address(id, of_peer),
        }
    }

    /// Takes bytes from the caller's buffers, and returns their number.
    #[inline(always)]
    pub(super) fn send(self, call: &mut SocketCall<'_>, message: &OutgoingMessage) -> CallResult {
        match self {
            Tcp(slot) => call.tcp_send(slot, message),
            Udp(slot) => call.udp_send(slot, message),
            Unix(id) => call.send_unix(id, message),
            Netlink(id) => call.send_netlink(id, message),
        }
    }

    /// Appends at most `most` bytes of a stream, or one whole datagram, to the caller's `scratch`.
    #[inline(always)]
    pub(super) fn receive(
        self,
        call: &mut SocketCall<'_>,
        most: usize,
        flags: MessageFlags,
        to: &mut ReceivedMessage,
    ) -> CallResult<()> {
        match self {
            Tcp(slot) => call.tcp_receive(slot, most, flags, to),
            Udp(slot) => call.udp_receive(slot, flags, to),
            Unix(id) => call.receive_unix(id, most, flags, to),
            Netlink(id) => call.receive_netlink(id, flags, to),
        }
    }
}

impl SocketCall<'_> {
    #[inline]
    pub(super) fn handle(&mut self, id: ObjectId) -> CallResult<SocketHandle> {
        match self.objects.get(id)?.kind {
            ObjectKind::Socket(SocketObject { slot, is_udp: false }) => Ok(Tcp(slot)),
            ObjectKind::Socket(SocketObject { slot, is_udp: true }) => Ok(Udp(slot)),
            ObjectKind::Unix(_) => Ok(Unix(id)),
            ObjectKind::Netlink(_) => Ok(Netlink(id)),
            _ => Err(Errno(ENOTSOCK)),
        }
    }

    #[inline]
    pub(in crate::kernel) fn socket_options(&mut self, id: ObjectId) -> CallResult<&mut SocketOptions> {
        match &mut self.objects.get(id)?.kind {
            ObjectKind::Socket(socket) => Ok(self.network.options(socket.slot)),
            ObjectKind::Unix(socket) => Ok(&mut socket.options),
            ObjectKind::Netlink(socket) => Ok(&mut socket.options),
            _ => Err(Errno(ENOTSOCK)),
        }
    }
}
