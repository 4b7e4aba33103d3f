//! What a sender reads with `MSG_ERRQUEUE`: datagrams that were refused, and completions of `MSG_ZEROCOPY`.

use super::{InternetSocket, SocketSlot};
use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::sockets::{MessageFlags, ReceivedMessage};
use crate::kernel::{CallResult, Kernel};
use libc::*;
use std::net::IpAddr;

/// The origin, type, code and padding of a `sock_extended_err`.
const IPV4_UNREACHABLE: [u8; 4] = [SO_EE_ORIGIN_ICMP, 3, 3, 0];
const IPV6_UNREACHABLE: [u8; 4] = [SO_EE_ORIGIN_ICMP6, 1, 4, 0];
const ZEROCOPY_COPIED: [u8; 4] = [5, 0, 1, 0];
/// The flags of `SO_TIMESTAMPING` that would queue a timestamp for each send.
const ON_TRANSMISSION: u32 =
    SOF_TIMESTAMPING_TX_SOFTWARE | SOF_TIMESTAMPING_TX_SCHED | SOF_TIMESTAMPING_TX_ACK;

impl InternetSocket {
    #[inline]
    pub(super) fn has_error(&self) -> bool {
        self.options.error.is_some() || !self.datagrams.refused.is_empty() || !self.completed_sends.is_empty()
    }

    /// Takes an entry from the queue, and returns the payload that it quotes.
    pub(super) fn take_error(&mut self, to: &mut ReceivedMessage) -> CallResult<Vec<u8>> {
        if !self.completed_sends.is_empty() {
            let (first, end) = (self.completed_sends.start, self.completed_sends.end);
            self.completed_sends.start = end;
            self.push_error(
                [[0; 4], ZEROCOPY_COPIED, first.to_ne_bytes(), (end - 1).to_ne_bytes()],
                None,
                to,
            );
            return Ok(Vec::new());
        }
        let datagram = self.datagrams.refused.pop_front().ok_or(Errno(EAGAIN))?;
        self.datagrams.charged -= datagram.charge();
        self.options.error = self.datagrams.refused.front().map(|_| ECONNREFUSED);
        let cause = if datagram.to.is_ipv4() { IPV4_UNREACHABLE } else { IPV6_UNREACHABLE };
        self.push_error([ECONNREFUSED.to_ne_bytes(), cause, [0; 4], [0; 4]], Some(datagram.to.ip()), to);
        to.from = self.show(datagram.to);
        Ok(datagram.payload)
    }

    /// Appends a `sock_extended_err` and the address of the host that reported it.
    fn push_error(&self, error: [[u8; 4]; 4], offender: Option<IpAddr>, to: &mut ReceivedMessage) {
        let (level, kind, length) = match self.options.domain {
            AF_INET => (SOL_IP, IP_RECVERR, size_of::<sockaddr_in>()),
            _ => (SOL_IPV6, IPV6_RECVERR, size_of::<sockaddr_in6>()),
        };
        let address = offender.map_or(vec![0; length], |ip| self.show((ip, 0).into()));
        to.push_control(level, kind, &[error.as_flattened(), &address].concat());
        to.flags |= MSG_ERRQUEUE;
    }
}

impl Kernel {
    /// Ends a send of `count` bytes. They were copied, as Linux may do too, so the buffer is free at once.
    #[inline]
    pub(super) fn complete_send(
        &mut self,
        slot: SocketSlot,
        flags: MessageFlags,
        count: usize,
    ) -> CallResult {
        let socket = &mut self.network.sockets[slot];
        if socket
            .options
            .value(SOL_SOCKET, SO_TIMESTAMPING)
            .is_some_and(|set| set as u32 & ON_TRANSMISSION != 0)
        {
            return Err(Refused("a timestamp of a transmission (`SO_TIMESTAMPING`)"));
        }
        // A call that blocks has one completion for all of its parts.
        if flags.has(MSG_ZEROCOPY)
            && socket.options.is_on(SOL_SOCKET, SO_ZEROCOPY)
            && count > 0
            && self.caller.call.transferred == 0
        {
            socket.completed_sends.end += 1;
            socket.object.into_iter().for_each(|id| self.objects.edge(id));
        }
        Ok(count as i64)
    }
}
