//! Netlink sockets, through which programs ask the kernel for interfaces and sockets. Source: `netlink(7)`.
//!
//! Interfaces never change, so a subscription to a group is accepted and receives nothing.

mod diag;
mod diag_filter;
mod route;

pub(super) use route::RouteRequest;

use super::CallResult;
use super::CallStop::{Errno, Refused};
use super::base::arguments::{CallArgument, choices};
use super::descriptors::{ObjectKind, ObjectTable};
use super::sockets::{
    EncodedAddress, MessageFlags, OptionValue, OutgoingMessage, ReceivedMessage, SocketCall, SocketFlags,
    SocketOptions, TYPE_MASK,
};
use crate::kernel::base::{ObjectId, READABLE, WRITABLE, when};
use crate::platform::{Unpadded, bytes_of, sys_plain};
use libc::*;
use linux_raw_sys::netlink::rtattr;
use std::collections::VecDeque;

const HEADER: usize = size_of::<nlmsghdr>();
const ALIGNMENT: usize = 4;
/// The length at which a dump continues in another datagram, so that a buffer of one page suffices (`NLMSG_GOODSIZE`).
const DUMP_DATAGRAM: usize = 3_776;
/// The flag of an acknowledgement that quotes only the header of its request.
const NLM_F_CAPPED: i32 = 0x100;
/// Ports count down from this one once the id of the process is taken.
const FIRST_SPARE_PORT: i32 = -4_097;

choices! {
    pub(super) enum NetlinkProtocol {
        modelled: [NETLINK_ROUTE, NETLINK_SOCK_DIAG],
        refused: [
            NETLINK_USERSOCK, NETLINK_XFRM, NETLINK_AUDIT, NETLINK_CONNECTOR, NETLINK_NETFILTER,
            NETLINK_KOBJECT_UEVENT, NETLINK_GENERIC,
        ],
        otherwise: EPROTONOSUPPORT,
    }
    pub(super) enum NetlinkOption {
        modelled: [NETLINK_CAP_ACK, NETLINK_PKTINFO, NETLINK_GET_STRICT_CHK],
        ignored: [
            NETLINK_ADD_MEMBERSHIP | NETLINK_DROP_MEMBERSHIP | NETLINK_NO_ENOBUFS | NETLINK_BROADCAST_ERROR
                => "there are no notifications",
            NETLINK_EXT_ACK => "an error need not have a text",
        ],
        refused: [NETLINK_LIST_MEMBERSHIPS, NETLINK_LISTEN_ALL_NSID],
        otherwise: ENOPROTOOPT,
    }
}

impl NetlinkOption {
    pub(super) fn check(level: i32, name: i32) -> CallResult<()> {
        if level == SOL_NETLINK { Self::decode(name as usize).map(drop) } else { Err(Errno(ENOPROTOOPT)) }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct NetlinkAddress {
    port: i32,
    groups: u32,
}

impl NetlinkAddress {
    /// A socket has this address too until it is bound.
    const KERNEL: Self = NetlinkAddress { port: 0, groups: 0 };

    fn decode(bytes: &[u8]) -> CallResult<Self> {
        let address: sockaddr_nl = OptionValue(bytes).get()?;
        if i32::from(address.nl_family) != AF_NETLINK {
            return Err(Errno(EINVAL));
        }
        Ok(NetlinkAddress { port: address.nl_pid as i32, groups: address.nl_groups })
    }

    fn encode(self) -> EncodedAddress {
        let mut bytes = vec![0; size_of::<sockaddr_nl>()];
        sys_plain::encode(&mut bytes, |address: &mut sockaddr_nl| {
            address.nl_family = AF_NETLINK as u16;
            address.nl_pid = self.port as u32;
            address.nl_groups = self.groups;
        });
        bytes
    }
}

/// Finds an attribute among those that follow the header `T`.
fn attribute<T>(body: &[u8], wanted: u16) -> Option<OptionValue<'_>> {
    let mut rest = body.get(size_of::<T>()..)?;
    loop {
        let header: rtattr = OptionValue(rest).get().ok()?;
        let length = usize::from(header.rta_len);
        let value = rest.get(size_of::<rtattr>()..length)?;
        if header.rta_type == wanted {
            return Some(OptionValue(value));
        }
        rest = rest.get(length.next_multiple_of(ALIGNMENT)..)?;
    }
}

fn push_attribute(body: &mut Vec<u8>, kind: u16, value: &[u8]) {
    body.extend(bytes_of(&rtattr { rta_len: (size_of::<rtattr>() + value.len()) as u16, rta_type: kind }));
    body.extend(value);
    body.resize(body.len().next_multiple_of(ALIGNMENT), 0);
}

fn with_attributes(header: impl Unpadded, attributes: &[(u16, &[u8])]) -> Vec<u8> {
    let mut body = bytes_of(&header).to_vec();
    attributes.iter().for_each(|(kind, value)| push_attribute(&mut body, *kind, value));
    body
}

fn check_is_kernel(address: &[u8]) -> CallResult<()> {
    match NetlinkAddress::decode(address)? {
        NetlinkAddress::KERNEL => Ok(()),
        _ => Err(Refused("a netlink peer other than the kernel")),
    }
}

/// The type and the bodies of the responses to a request.
enum NetlinkReply {
    None,
    One(i32, Vec<u8>),
    Dump(i32, Vec<Vec<u8>>),
}

pub(super) struct NetlinkSocket {
    pub(super) options: SocketOptions,
    local: NetlinkAddress,
    received: VecDeque<Vec<u8>>,
}

impl NetlinkSocket {
    pub(super) fn readiness(&self) -> u32 {
        WRITABLE | when(!self.received.is_empty(), READABLE)
    }

    /// Returns its protocol, its port and its groups.
    pub(super) fn listed(&self) -> (i32, u32, u32) {
        (self.options.protocol, self.local.port as u32, self.local.groups)
    }

    fn response(&self, request: &nlmsghdr, kind: i32, flags: i32, body: &[u8]) -> Vec<u8> {
        let header = nlmsghdr {
            nlmsg_len: (HEADER + body.len()) as u32,
            nlmsg_type: kind as u16,
            nlmsg_flags: flags as u16,
            nlmsg_seq: request.nlmsg_seq,
            nlmsg_pid: self.local.port as u32,
        };
        [bytes_of(&header), body].concat()
    }

    fn queue_dump(&mut self, request: &nlmsghdr, kind: i32, entries: &[Vec<u8>]) {
        let mut datagrams = Vec::<Vec<u8>>::new();
        for part in entries.iter().map(|entry| self.response(request, kind, NLM_F_MULTI, entry)) {
            match datagrams.last_mut() {
                Some(last) if last.len() + part.len() <= DUMP_DATAGRAM => last.extend(part),
                _ => datagrams.push(part),
            }
        }
        datagrams.push(self.response(request, NLMSG_DONE, NLM_F_MULTI, bytes_of(&0i32)));
        self.received.extend(datagrams);
    }

    /// Queues the responses to one message.
    fn respond(&mut self, request: &[u8], result: CallResult<NetlinkReply>) -> CallResult<()> {
        let header: nlmsghdr = OptionValue(request).get()?;
        let mut error = 0;
        match result {
            Ok(NetlinkReply::Dump(kind, entries)) => {
                self.queue_dump(&header, kind, &entries);
                return Ok(());
            }
            Ok(NetlinkReply::One(kind, entry)) => {
                self.received.push_back(self.response(&header, kind, 0, &entry))
            }
            Ok(NetlinkReply::None) => {}
            Err(Errno(number)) => error = -number,
            Err(stop) => return Err(stop),
        }
        if error != 0 || i32::from(header.nlmsg_flags) & NLM_F_ACK != 0 {
            let is_capped = error == 0 || self.options.is_on(SOL_NETLINK, NETLINK_CAP_ACK);
            let (flags, quoted) = if is_capped { (NLM_F_CAPPED, &request[..HEADER]) } else { (0, request) };
            let body = [bytes_of(&error), quoted].concat();
            self.received.push_back(self.response(&header, NLMSG_ERROR, flags, &body));
        }
        Ok(())
    }
}

pub(super) fn netlink_sockets(objects: &ObjectTable) -> impl Iterator<Item = (ObjectId, &NetlinkSocket)> {
    (0..objects.next_id()).filter_map(|id| match &objects.peek(id)?.kind {
        ObjectKind::Netlink(socket) => Some((id, &**socket)),
        _ => None,
    })
}

impl SocketCall<'_> {
    fn netlink(&mut self, id: ObjectId) -> CallResult<&mut NetlinkSocket> {
        match &mut self.objects.get(id)?.kind {
            ObjectKind::Netlink(socket) => Ok(socket),
            _ => Err(Errno(ENOTSOCK)),
        }
    }

    pub(super) fn netlink_socket(&mut self, kind: usize, protocol: usize) -> CallResult {
        let (flags, kind) = (SocketFlags::decode(kind & !TYPE_MASK)?, (kind & TYPE_MASK) as i32);
        if !matches!(kind, SOCK_RAW | SOCK_DGRAM) {
            return Err(Errno(ESOCKTNOSUPPORT));
        }
        let options = SocketOptions::new(AF_NETLINK, kind, NetlinkProtocol::decode(protocol)? as i32);
        let socket = NetlinkSocket { options, local: NetlinkAddress::KERNEL, received: VecDeque::new() };
        self.objects.open(self.caller, ObjectKind::Netlink(Box::new(socket)), flags.bits())
    }

    fn is_netlink_port_used(&self, protocol: i32, port: i32) -> bool {
        netlink_sockets(self.objects)
            .any(|(_, one)| one.options.protocol == protocol && one.local.port == port)
    }

    fn ensure_netlink_port(&mut self, id: ObjectId) -> CallResult<()> {
        if self.netlink(id)?.local.port == 0 {
            let protocol = self.netlink(id)?.options.protocol;
            let mut ports = [self.caller.process.id()].into_iter().chain((i32::MIN..=FIRST_SPARE_PORT).rev());
            self.netlink(id)?.local.port =
                ports.find(|port| !self.is_netlink_port_used(protocol, *port)).ok_or(Errno(EADDRINUSE))?;
        }
        Ok(())
    }

    pub(super) fn bind_netlink(&mut self, id: ObjectId, address: &[u8]) -> CallResult<()> {
        let address = NetlinkAddress::decode(address)?;
        let protocol = self.netlink(id)?.options.protocol;
        let former = self.netlink(id)?.local.port;
        match former {
            0 if address.port != 0 && self.is_netlink_port_used(protocol, address.port) => {
                return Err(Errno(EADDRINUSE));
            }
            port if port != 0 && port != address.port => return Err(Errno(EINVAL)),
            _ => self.netlink(id)?.local = address,
        }
        self.ensure_netlink_port(id)
    }

    pub(super) fn connect_netlink(&mut self, id: ObjectId, address: &[u8]) -> CallResult<()> {
        check_is_kernel(address)?;
        self.ensure_netlink_port(id)
    }

    pub(super) fn netlink_address(&mut self, id: ObjectId, of_peer: bool) -> CallResult<EncodedAddress> {
        Ok(if of_peer { NetlinkAddress::KERNEL } else { self.netlink(id)?.local }.encode())
    }

    fn netlink_reply(&mut self, id: ObjectId, header: &nlmsghdr, body: &[u8]) -> CallResult<NetlinkReply> {
        let kind = i32::from(header.nlmsg_type);
        let flags = i32::from(header.nlmsg_flags);
        // Linux only acknowledges such a message.
        if flags & NLM_F_REQUEST == 0 || kind < NLMSG_MIN_TYPE || body.is_empty() {
            return Ok(NetlinkReply::None);
        }
        let is_dump = flags & NLM_F_DUMP != 0;
        let options = &self.netlink(id)?.options;
        if options.protocol == NETLINK_SOCK_DIAG {
            let entries = self.diagnose_sockets(kind, body, is_dump)?;
            return Ok(if is_dump {
                NetlinkReply::Dump(kind, entries)
            } else {
                NetlinkReply::One(kind, entries.concat())
            });
        }
        let is_strict = options.is_on(SOL_NETLINK, NETLINK_GET_STRICT_CHK);
        let request = RouteRequest::decode(kind as usize)?;
        Ok(if is_dump {
            NetlinkReply::Dump(request.response(), request.dump(body, is_strict, self.network.node())?)
        } else {
            NetlinkReply::One(request.response(), request.look_up(body, self.network.node())?)
        })
    }

    pub(super) fn send_netlink(&mut self, id: ObjectId, message: &OutgoingMessage) -> CallResult {
        let length = self.caller.length_of(message.buffers)?;
        match length {
            _ if message.flags.has(MSG_OOB) => return Err(Errno(EOPNOTSUPP)),
            0 => return Err(Errno(ENODATA)),
            _ if length > self.netlink(id)?.options.send_buffer => return Err(Errno(EMSGSIZE)),
            _ => message.to.as_deref().map_or(Ok(()), check_is_kernel)?,
        }
        self.ensure_netlink_port(id)?;
        self.caller.gather(message.buffers, length)?;
        let (bytes, mut at) = (self.caller.scratch.clone(), 0);
        // Linux ignores everything from the first message with a wrong length.
        while let Ok(header) = OptionValue(bytes.get(at..).unwrap_or_default()).get::<nlmsghdr>()
            && let Some(request) =
                bytes[at..].get(..header.nlmsg_len as usize).filter(|request| request.len() >= HEADER)
        {
            let reply = self.netlink_reply(id, &header, &request[HEADER..]);
            self.netlink(id)?.respond(request, reply)?;
            at += request.len().next_multiple_of(ALIGNMENT);
        }
        self.objects.wake(id, READABLE);
        Ok(length as i64)
    }

    pub(super) fn receive_netlink(
        &mut self,
        id: ObjectId,

        flags: MessageFlags,
        to: &mut ReceivedMessage,
    ) -> CallResult<()> {
        if flags.has(MSG_OOB) {
            return Err(Errno(EOPNOTSUPP));
        }
        let socket = self.netlink(id)?;
        let next =
            if flags.has(MSG_PEEK) { socket.received.front().cloned() } else { socket.received.pop_front() };
        let datagram = next.ok_or(Errno(EAGAIN))?;
        to.from = NetlinkAddress::KERNEL.encode();
        if socket.options.is_on(SOL_NETLINK, NETLINK_PKTINFO) {
            to.push_control(SOL_NETLINK, NETLINK_PKTINFO, &[0; size_of::<nl_pktinfo>()]);
        }
        if socket.options.is_on(SOL_SOCKET, SO_PASSCRED) {
            to.push_control(SOL_SOCKET, SCM_CREDENTIALS, &[0; size_of::<ucred>()]);
        }
        self.caller.scratch.extend(datagram);
        Ok(())
    }
}
