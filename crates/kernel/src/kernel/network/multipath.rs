//! Multipath TCP. With one path it behaves as TCP, so the ends only have to learn whether both asked for it.

use super::RemoteEnd;
use super::connection::ConnectionKey;
use crate::kernel::CallResult;
use crate::kernel::CallStop::Refused;
use crate::kernel::sockets::SocketOptions;
use libc::{IPPROTO_MPTCP, IPPROTO_TCP, SO_PROTOCOL, SOL_SOCKET};

pub(super) const SOL_MPTCP: i32 = 284;
const MPTCP_INFO: i32 = 1;
/// The length of `struct mptcp_info` in Linux 6.1.
const INFO_LENGTH: usize = 48;
/// The bit of a stream's number by which its opener offers MPTCP.
pub(super) const MULTIPATH_OFFER: u64 = 1 << 63;

impl ConnectionKey {
    #[inline]
    pub(super) fn offers_multipath(self) -> bool {
        self.stream & MULTIPATH_OFFER != 0 && matches!(self.peer, RemoteEnd::Node(_))
    }
}

impl SocketOptions {
    /// Whether it has asked for MPTCP, and has not fallen back to TCP.
    pub(super) fn is_multipath(&self) -> bool {
        self.is_on(SOL_MPTCP, MPTCP_INFO)
    }

    pub(super) fn set_multipath(&mut self, is_multipath: bool) {
        self.store(SOL_MPTCP, MPTCP_INFO, is_multipath.into());
        self.store(SOL_SOCKET, SO_PROTOCOL, if is_multipath { IPPROTO_MPTCP } else { IPPROTO_TCP });
    }

    /// Notes that the acceptor has declined. The socket keeps its protocol.
    pub(super) fn fall_back_to_tcp(&mut self) {
        self.store(SOL_MPTCP, MPTCP_INFO, 0);
    }
}

pub(super) fn multipath_option(name: i32) -> CallResult<Vec<u8>> {
    if name == MPTCP_INFO { Ok(vec![0; INFO_LENGTH]) } else { Err(Refused("an option of `SOL_MPTCP`")) }
}
