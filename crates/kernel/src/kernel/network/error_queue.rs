//! What a sender reads with `MSG_ERRQUEUE`: datagrams that were refused, and completions of `MSG_ZEROCOPY`.

use super::{InternetSocket, SocketSlot};
use crate::kernel::CallResult;
use crate::kernel::CallStop::{Errno, Refused};
use crate::kernel::sockets::{MessageFlags, ReceivedMessage, SocketCall};
use crate::platform::bytes_of;
use libc::*;
use std::net::IpAddr;

const IPV4_UNREACHABLE: sock_extended_err = extended_error(ECONNREFUSED, SO_EE_ORIGIN_ICMP, 3, 3);
const IPV6_UNREACHABLE: sock_extended_err = extended_error(ECONNREFUSED, SO_EE_ORIGIN_ICMP6, 1, 4);
const ZEROCOPY_COPIED: sock_extended_err = extended_error(0, SO_EE_ORIGIN_ZEROCOPY, 0, 1);
const SO_EE_ORIGIN_ZEROCOPY: u8 = 5;
/// The flags of `SO_TIMESTAMPING` that would queue a timestamp for each send.
const ON_TRANSMISSION: u32 =
    SOF_TIMESTAMPING_TX_SOFTWARE | SOF_TIMESTAMPING_TX_SCHED | SOF_TIMESTAMPING_TX_ACK;

const fn extended_error(error: i32, ee_origin: u8, ee_type: u8, ee_code: u8) -> sock_extended_err {
    sock_extended_err {
        ee_errno: error as u32,
        ee_origin,
        ee_type,
        ee_code,
        ee_pad: 0,
        ee_info: 0,
        ee_data: 0,
    }
}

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
                sock_extended_err { ee_info: first, ee_data: end - 1, ..ZEROCOPY_COPIED },
                None,
                to,
            );
            return Ok(Vec::new());
        }
        let datagram = self.datagrams.refused.pop_front().ok_or(Errno(EAGAIN))?;
        self.datagrams.charged -= datagram.charge();
        self.options.error = self.datagrams.refused.front().map(|_| ECONNREFUSED);
        let cause = if datagram.to.is_ipv4() { IPV4_UNREACHABLE } else { IPV6_UNREACHABLE };
        self.push_error(cause, Some(datagram.to.ip()), to);
        to.from = self.show(datagram.to);
        Ok(datagram.payload)
    }

    /// Appends a `sock_extended_err` and the address of the host that reported it.
    fn push_error(&self, error: sock_extended_err, offender: Option<IpAddr>, to: &mut ReceivedMessage) {
        let (level, kind, length) = match self.options.domain {
            AF_INET => (SOL_IP, IP_RECVERR, size_of::<sockaddr_in>()),
            _ => (SOL_IPV6, IPV6_RECVERR, size_of::<sockaddr_in6>()),
        };
        let address = offender.map_or(vec![0; length], |ip| self.show((ip, 0).into()));
        to.push_control(level, kind, &[bytes_of(&error), &address].concat());
        to.flags |= MSG_ERRQUEUE;
    }
}

impl SocketCall<'_> {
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
