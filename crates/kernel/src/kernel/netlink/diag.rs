//! The sockets of a node, as bodies of netlink messages. Source: `sock_diag(7)`.
//!
//! Protocols other than TCP, UDP and Unix sockets get `ENOENT`, as from a kernel without their modules.

use super::{attribute, diag_filter, push_attribute};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::ObjectId;
use crate::kernel::network::{ListedSocket, TcpState};
use crate::kernel::sockets::{OptionValue, SocketCall};
use crate::kernel::unix::{ListedUnixSocket, list_unix_sockets};
use crate::platform::{
    InetDiagId, InetDiagRequest, InetDiagResponse, OldInetDiagRequest, UnixDiagRequest, UnixDiagResponse,
    bytes_of,
};
use libc::{
    AF_INET, AF_INET6, AF_UNIX, EINVAL, ENOENT, EOPNOTSUPP, ESTALE, IP_TOS, IPPROTO_TCP, IPPROTO_UDP,
    IPV6_TCLASS, IPV6_V6ONLY, SOL_IP, SOL_IPV6, tcp_info,
};
use std::net::IpAddr;

/// The types of requests.
const TCPDIAG_GETSOCK: i32 = 18;
const DCCPDIAG_GETSOCK: i32 = 19;
const SOCK_DIAG_BY_FAMILY: i32 = 20;
const SOCK_DESTROY: i32 = 21;
/// The attributes of a request.
const INET_DIAG_REQ_BYTECODE: u16 = 1;
const INET_DIAG_REQ_PROTOCOL: u16 = 3;
/// The attributes of a response. Bit `n - 1` of a request's extensions asks for attribute `n`.
const INET_DIAG_MEMINFO: u16 = 1;
const INET_DIAG_INFO: u16 = 2;
const INET_DIAG_CONG: u16 = 4;
const INET_DIAG_TOS: u16 = 5;
const INET_DIAG_TCLASS: u16 = 6;
const INET_DIAG_SKMEMINFO: u16 = 7;
const INET_DIAG_SHUTDOWN: u16 = 8;
const INET_DIAG_SKV6ONLY: u16 = 11;
/// Those for a Unix socket. Up to the sixth, bit `n` of `show` asks for attribute `n`.
const UNIX_DIAG_NAME: u16 = 0;
const UNIX_DIAG_VFS: u16 = 1;
const UNIX_DIAG_PEER: u16 = 2;
const UNIX_DIAG_ICONS: u16 = 3;
const UNIX_DIAG_RQLEN: u16 = 4;
const UNIX_DIAG_MEMINFO: u16 = 5;
const UNIX_DIAG_SHUTDOWN: u16 = 6;
const UNIX_DIAG_UID: u16 = 7;
const UDIAG_SHOW_UID: u32 = 0x40;
const ANY_COOKIE: [u32; 2] = [u32::MAX; 2];

/// Returns the value of `SO_COOKIE`.
fn cookie(object: ObjectId) -> [u32; 2] {
    [object as u32 + 1, 0]
}

fn shutdown_mask([reading, writing]: [bool; 2]) -> [u8; 1] {
    [u8::from(reading) | u8::from(writing) << 1]
}

fn is_among(states: u32, state: TcpState) -> bool {
    states & 1 << state as u32 != 0
}

fn identify(socket: &ListedSocket<'_>) -> InetDiagId {
    let ends = [socket.local, socket.peer];
    InetDiagId {
        ports: ends.map(|end| end.port().to_be_bytes()),
        addresses: ends.map(|end| match end.ip() {
            IpAddr::V4(ip) => OptionValue(&ip.octets()).padded(),
            IpAddr::V6(ip) => ip.octets(),
        }),
        interface: socket.interface(),
        cookie: socket.object.map(cookie).unwrap_or_default(),
    }
}

/// Whether a value is the wanted one or a wildcard.
fn covers<T: Default + PartialEq>(one: T, wanted: T) -> bool {
    one == wanted || one == T::default()
}

fn describe_unix(socket: &ListedUnixSocket<'_>, show: u32, user: u32) -> Vec<u8> {
    let mut body = Vec::from(bytes_of(&UnixDiagResponse {
        family: AF_UNIX as u8,
        kind: socket.options.kind as u8,
        state: socket.state as u8,
        padding: 0,
        inode: socket.inode,
        cookie: cookie(socket.object),
    }));
    let words = |words: &[u32]| Vec::from_iter(words.iter().flat_map(bytes_of).copied());
    for (kind, value) in [
        (UNIX_DIAG_NAME, (!socket.path.is_empty()).then(|| socket.path.to_vec())),
        (UNIX_DIAG_VFS, socket.file.map(|file| words(&[file.number as u32, file.device as u32]))),
        (UNIX_DIAG_PEER, socket.peer_inode.map(|inode| words(&[inode]))),
        (UNIX_DIAG_ICONS, socket.options.is_listening.then(|| words(&socket.clients))),
        (UNIX_DIAG_RQLEN, Some(words(&socket.queues.map(|length| length as u32)))),
        (UNIX_DIAG_MEMINFO, Some(socket.options.memory_info())),
    ] {
        if let Some(value) = value.filter(|_| show & 1 << kind != 0) {
            push_attribute(&mut body, kind, &value);
        }
    }
    push_attribute(&mut body, UNIX_DIAG_SHUTDOWN, &shutdown_mask(socket.is_shut));
    if show & UDIAG_SHOW_UID != 0 {
        push_attribute(&mut body, UNIX_DIAG_UID, bytes_of(&user));
    }
    body
}

impl SocketCall<'_> {
    /// Returns the entries that a request selects, or the one that it names.
    pub(super) fn diagnose_sockets(&self, kind: i32, body: &[u8], is_dump: bool) -> CallResult<Vec<Vec<u8>>> {
        let family = i32::from(body[0]);
        match (kind, family) {
            (SOCK_DIAG_BY_FAMILY, AF_UNIX) => self.diagnose_unix(OptionValue(body).get()?, is_dump),
            (SOCK_DIAG_BY_FAMILY, AF_INET | AF_INET6) => {
                let mut request: InetDiagRequest = OptionValue(body).get()?;
                if let Some(protocol) = attribute::<InetDiagRequest>(body, INET_DIAG_REQ_PROTOCOL) {
                    request.protocol = protocol.int()?.try_into().or(Err(Errno(ENOENT)))?;
                }
                let filter = attribute::<InetDiagRequest>(body, INET_DIAG_REQ_BYTECODE);
                if is_dump {
                    self.dump_internet(&request, &[family], filter)
                } else {
                    self.find_internet(&request)
                }
            }
            (TCPDIAG_GETSOCK, _) => {
                let OldInetDiagRequest { family, extensions, id, states, .. } = OptionValue(body).get()?;
                let request = InetDiagRequest {
                    family,
                    protocol: IPPROTO_TCP as u8,
                    extensions,
                    raw_protocol: 0,
                    states,
                    id,
                };
                let filter = attribute::<OldInetDiagRequest>(body, INET_DIAG_REQ_BYTECODE);
                if is_dump {
                    self.dump_internet(&request, &[AF_INET, AF_INET6], filter)
                } else {
                    self.find_internet(&request)
                }
            }
            (SOCK_DIAG_BY_FAMILY | DCCPDIAG_GETSOCK, _) => Err(Errno(ENOENT)),
            (SOCK_DESTROY, _) => Err(Errno(EOPNOTSUPP)),
            _ => Err(Errno(EINVAL)),
        }
    }

    fn diagnose_unix(&self, request: UnixDiagRequest, is_dump: bool) -> CallResult<Vec<Vec<u8>>> {
        let mut sockets = list_unix_sockets(self.objects);
        sockets.retain(|one| {
            one.inode != 0
                && if is_dump { is_among(request.states, one.state) } else { one.inode == request.inode }
        });
        match sockets.first() {
            _ if is_dump => {}
            None => return Err(Errno(if request.inode == 0 { EINVAL } else { ENOENT })),
            Some(one) if ![ANY_COOKIE, cookie(one.object)].contains(&request.cookie) => {
                return Err(Errno(ESTALE));
            }
            Some(_) => {}
        }
        Ok(sockets
            .iter()
            .map(|socket| describe_unix(socket, request.show, self.caller.credentials().user.effective))
            .collect())
    }

    fn list_internet(&self, domain: i32, protocol: u8) -> CallResult<Vec<ListedSocket<'_>>> {
        match protocol.into() {
            protocol @ (IPPROTO_TCP | IPPROTO_UDP) => {
                Ok(self.network.list(domain, protocol == IPPROTO_UDP, self.caller.now()))
            }
            _ => Err(Errno(ENOENT)),
        }
    }

    fn dump_internet(
        &self,
        request: &InetDiagRequest,
        domains: &[i32],
        filter: Option<OptionValue<'_>>,
    ) -> CallResult<Vec<Vec<u8>>> {
        let mut entries = Vec::new();
        for domain in domains {
            for socket in self.list_internet(*domain, request.protocol)? {
                if is_among(request.states, socket.state)
                    && request
                        .id
                        .ports
                        .into_iter()
                        .zip(identify(&socket).ports)
                        .all(|(asked, own)| covers(asked, own))
                    && filter.map_or(Ok(true), |program| diag_filter::accepts(program.0, &socket))?
                {
                    entries.push(self.describe_internet(&socket, request.extensions));
                }
            }
        }
        Ok(entries)
    }

    /// Returns the socket that would receive a packet between the ends of a request.
    fn find_internet(&self, request: &InetDiagRequest) -> CallResult<Vec<Vec<u8>>> {
        let mut wanted = request.id;
        // For UDP, Linux takes the ends in the opposite order.
        if i32::from(request.protocol) == IPPROTO_UDP {
            wanted.ports.reverse();
            wanted.addresses.reverse();
        }
        let receives = |own: InetDiagId| {
            (0..2).all(|end| {
                covers(own.ports[end], wanted.ports[end]) && covers(own.addresses[end], wanted.addresses[end])
            })
        };
        let sockets = self.list_internet(request.family.into(), request.protocol)?;
        let best =
            sockets.iter().filter(|one| receives(identify(one))).max_by_key(|one| (one.peer, one.local));
        let found = best.filter(|one| [ANY_COOKIE, identify(one).cookie].contains(&wanted.cookie));
        Ok(vec![self.describe_internet(found.ok_or(Errno(ENOENT))?, request.extensions)])
    }

    fn describe_internet(&self, socket: &ListedSocket<'_>, extensions: u8) -> Vec<u8> {
        let is_ipv6 = socket.local.is_ipv6();
        let mut body = Vec::from(bytes_of(&InetDiagResponse {
            family: if is_ipv6 { AF_INET6 } else { AF_INET } as u8,
            state: socket.state as u8,
            timer: socket.timer(),
            retransmissions: 0,
            id: identify(socket),
            expires: (socket.time_left / 1_000_000) as u32,
            receive_queue: socket.receive_queue as u32,
            send_queue: socket.send_queue as u32,
            user: socket.options.map_or(0, |_| self.caller.credentials().user.effective),
            inode: socket.object.map_or(0, |id| self.objects.object_inode_number(id) as u32),
        }));
        let Some(options) = socket.options else { return body };
        let is_tcp = options.protocol == IPPROTO_TCP;
        let byte = |level, name| vec![options.value(level, name).unwrap_or(0) as u8];
        push_attribute(&mut body, INET_DIAG_SHUTDOWN, &shutdown_mask(socket.is_shut));
        if is_ipv6 && matches!(socket.state, TcpState::Listen | TcpState::Closed) {
            push_attribute(&mut body, INET_DIAG_SKV6ONLY, &byte(SOL_IPV6, IPV6_V6ONLY));
        }
        let info: [u8; size_of::<tcp_info>()] = OptionValue(&[socket.state as u8]).padded();
        for (kind, applies, value) in [
            (INET_DIAG_TOS, true, byte(SOL_IP, IP_TOS)),
            (INET_DIAG_TCLASS, is_ipv6, byte(SOL_IPV6, IPV6_TCLASS)),
            (INET_DIAG_MEMINFO, true, bytes_of(&[0u32; 4]).into()),
            (INET_DIAG_SKMEMINFO, true, options.memory_info()),
            (INET_DIAG_INFO, is_tcp, info.into()),
            (INET_DIAG_CONG, is_tcp, [options.congestion_control(), "\0"].concat().into()),
        ] {
            if applies && extensions & 1 << (kind - 1) != 0 {
                push_attribute(&mut body, kind, &value);
            }
        }
        body
    }
}
