//! The names of the cluster's hosts, and the DNS server that each node has for them.
//!
//! The server is part of the kernel and holds no port, so that a program can bind port 53 too. Like `/etc/hosts`, whose
//! names it has, it responds at once and no fault strikes it.

use super::connection::{ConnectionKey, ConnectionOwner};
use super::datagrams::Datagram;
use super::{InternetSocket, NetworkStack, SocketSlot, node_address};
use crate::kernel::settings::HostNames;
use crate::kernel::sockets::{SocketCall, SocketOptions};
use crate::kernel::{CallResult, ClusterProgress};
use crate::platform::{DnsKey, DnsMessage, DnsRecord, DomainName, dns};
use libc::{AF_INET, IPPROTO_TCP, SOCK_STREAM};
use seedfast_boundary::Instant;
use seedfast_boundary::random::Random;
use seedfast_sim::MissingEndpoint;
use seedfast_sim::stream::{Pipe, StreamChunk};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

/// Docker has its server at this address, which configurations for containers therefore name.
pub(super) const NAME_SERVER: SocketAddr =
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(127, 0, 0, 11)), dns::PORT);
/// The search domain. Each name exists with and without it.
const DOMAIN: &str = "cluster.internal";
/// The time for which an answer may be cached, in seconds.
const TTL: u32 = 600;
/// The length of the longest datagram that the server announces with EDNS.
const EDNS_LENGTH: u16 = 1_232;
/// Parts of the TTL of an `OPT` record.
const EDNS_VERSION: u32 = 0xff << 16;
const BADVERS: u32 = 1 << 24;

/// The records of a cluster.
struct ClusterZone<'a> {
    hosts: &'a [String],
    further: &'a [HostNames],
    random: &'a mut Random,
    progress: &'a ClusterProgress,
    unknown_name: &'a mut Option<String>,
}

impl ClusterZone<'_> {
    /// `shop-1` stands for one node, and `shop` for all nodes of that program, beginning with a drawn one.
    fn nodes(&mut self, is_wanted: impl Fn(&str) -> bool) -> Vec<u8> {
        let matches = |host: &str| {
            is_wanted(host) || host.rsplit_once('-').is_some_and(|(program, _)| is_wanted(program))
        };
        let has_alias = |node: u8| {
            self.further
                .get(usize::from(node))
                .is_some_and(|names| names.aliases.iter().any(|alias| is_wanted(alias)))
        };
        let mut nodes = Vec::from_iter(
            (0..self.hosts.len() as u8)
                .filter(|node| matches(&self.hosts[usize::from(*node)]) || has_alias(*node)),
        );
        if nodes.len() > 1 {
            let first = self.random.below(nodes.len() as u64) as usize;
            nodes.rotate_left(first);
        }
        nodes
    }

    fn host_at(&self, address: Ipv4Addr) -> Option<&str> {
        let found = self.hosts.iter().zip(0..).find(|(_, node)| node_address(*node) == address);
        found.map(|(host, _)| &host[..]).or((address == Ipv4Addr::LOCALHOST).then_some("localhost"))
    }

    /// Returns the type and the data of the records of a name, unless it does not exist.
    fn records(&mut self, name: &str) -> Option<(u16, Vec<Vec<u8>>)> {
        if let Some(reversed) = name.strip_suffix(".in-addr.arpa") {
            let address = reversed.parse::<Ipv4Addr>().ok()?.to_bits().swap_bytes();
            return Some((dns::PTR, vec![DomainName::parse(self.host_at(address.into())?)?.encode()]));
        }
        let addresses = match name.strip_suffix(&format!(".{DOMAIN}")).unwrap_or(name) {
            // A resolver may conclude from NXDOMAIN that nothing exists below a name either (RFC 8020).
            "" | DOMAIN => return Some((dns::A, Vec::new())),
            "localhost" => vec![Ipv4Addr::LOCALHOST],
            name => self.nodes(|own| own.eq_ignore_ascii_case(name)).into_iter().map(node_address).collect(),
        };
        (!addresses.is_empty()).then(|| (dns::A, addresses.iter().map(|ip| ip.octets().into()).collect()))
    }

    /// Fills in the sections of a response, and returns its code with further flags.
    fn answer(&mut self, query: &DnsMessage, response: &mut DnsMessage) -> u16 {
        let [question] = &query.questions[..] else { return dns::FORMERR };
        response.questions.push(question.clone());
        if let Some(options) = edns_options(query) {
            let key = DnsKey { name: DomainName::default(), kind: dns::OPT, class: EDNS_LENGTH };
            let ttl = if options.ttl & EDNS_VERSION == 0 { 0 } else { BADVERS };
            response.additional.push(DnsRecord { key, ttl, data: Vec::new() });
            if ttl == BADVERS {
                return 0;
            }
        }
        if query.flags & dns::OPCODE != 0 {
            return dns::NOTIMP;
        }
        if !matches!(question.class, dns::CLASS_INTERNET | dns::ANY) {
            return dns::REFUSED;
        }
        let Some((kind, records)) = self.records(&question.name.to_lowercase()) else {
            let name = question.name.to_lowercase();
            if question.kind == dns::A {
                let name = name.strip_suffix(&format!(".{DOMAIN}")).unwrap_or(&name);
                *self.unknown_name = Some(name.to_owned());
                self.progress
                    .activity
                    .borrow_mut()
                    .contacts
                    .add_unreached(MissingEndpoint::Name(name.to_owned()));
            }
            return dns::AUTHORITATIVE | dns::NXDOMAIN;
        };
        if [kind, dns::ANY].contains(&question.kind) {
            let key = DnsKey { name: question.name.clone(), kind, class: dns::CLASS_INTERNET };
            response.answers.extend(records.into_iter().map(|data| DnsRecord {
                key: key.clone(),
                ttl: TTL,
                data,
            }));
        }
        dns::AUTHORITATIVE | dns::NOERROR
    }

    /// Returns the response to a message, unless that is no query.
    fn respond(&mut self, message: &[u8], is_datagram: bool) -> Option<Vec<u8>> {
        let mut response = DnsMessage::decode_header(message).filter(|one| one.flags & dns::RESPONSE == 0)?;
        let query = DnsMessage::decode(message).unwrap_or_default();
        response.flags &= dns::OPCODE | dns::RECURSION_DESIRED;
        response.flags |= dns::RESPONSE | dns::RECURSION_AVAILABLE | self.answer(&query, &mut response);
        let announced = edns_options(&query).map_or(0, |options| options.key.class.into());
        // The answers that fit stay, because musl before 1.2.4 does not repeat the query over TCP.
        while is_datagram && response.encode().len() > dns::LONGEST_DATAGRAM.max(announced) {
            response.answers.pop()?;
            response.flags |= dns::TRUNCATED;
        }
        Some(response.encode())
    }
}

fn edns_options(query: &DnsMessage) -> Option<&DnsRecord> {
    query.additional.iter().find(|record| record.key.kind == dns::OPT)
}

/// Takes the next message from a stream, if it is complete.
fn read_message(pipe: &mut Pipe, now: Instant) -> Option<Vec<u8>> {
    let prefix = [*pipe.unread.front()?, *pipe.unread.get(1)?];
    let length = prefix.len() + usize::from(u16::from_be_bytes(prefix));
    (pipe.unread.len() >= length).then(|| {
        let mut bytes = Vec::new();
        pipe.read(&mut bytes, length, now);
        bytes.split_off(prefix.len())
    })
}

impl NetworkStack {
    /// Returns the contents of `/etc/resolv.conf`. A program that serves port 53 of loopback takes precedence.
    pub(in crate::kernel) fn resolver_configuration(&self, progress: &ClusterProgress) -> String {
        if self.loopback_host(progress, (dns::PORT, true)).is_some() {
            "nameserver 127.0.0.1\n".into()
        } else {
            format!("nameserver {}\nsearch {DOMAIN}\n", NAME_SERVER.ip())
        }
    }

    /// Whether an address is that of the server, which gives way to a socket that is bound to exactly that.
    pub(super) fn is_name_server(&self, address: SocketAddr, is_udp: bool) -> bool {
        address == NAME_SERVER
            && self.holders(dns::PORT, is_udp).all(|slot| self.sockets[slot].local != address)
    }
}

impl SocketCall<'_> {
    fn zone(&mut self) -> ClusterZone<'_> {
        ClusterZone {
            hosts: &self.cluster.names,
            further: &self.cluster.further_names,
            random: self.random,
            progress: self.progress,
            unknown_name: &mut self.network.usage.unknown_name,
        }
    }

    /// Writes the name of the host that has an address, and returns its length, which is 0 if there is none.
    pub(in crate::kernel) fn host_name(&mut self, address: Ipv4Addr, to: usize) -> CallResult {
        let name = self.zone().host_at(address).unwrap_or_default().to_owned();
        self.caller.put(to, name.as_bytes()).map(|()| name.len() as i64)
    }

    /// Writes the nodes that a function's host name stands for, and returns their number. Its domain is ignored.
    pub(in crate::kernel) fn resolve(&mut self, name: usize, to: usize) -> CallResult {
        let name = self.caller.string(name)?;
        let label = name.split(|byte| *byte == b'.').next().unwrap_or_default();
        let nodes = self.zone().nodes(|own| own.as_bytes() == label || own.as_bytes() == &name[..]);
        self.caller.put(to, &nodes).map(|()| nodes.len() as i64)
    }

    pub(super) fn serve_dns_datagram(&mut self, query: &Datagram) {
        if let Some(payload) = self.zone().respond(&query.payload, true)
            && let Some(slot) = self.network.receiver(true, query.to, query.from)
        {
            self.queue_datagram(slot, Datagram { from: query.to, to: query.from, payload, ..*query });
        }
    }

    pub(super) fn accept_dns_stream(&mut self, key: ConnectionKey, chunk: &StreamChunk<'_>) {
        let options = SocketOptions::new(AF_INET, SOCK_STREAM, IPPROTO_TCP);
        let pipe = Pipe::accept(chunk, options.receive_buffer as u64, Instant::from_nanos(self.caller.now()));
        let slot = self.network.insert(InternetSocket::new(options));
        self.begin_connection(slot, key, pipe, ConnectionOwner::NameServer);
    }

    /// Responds to the queries of a connection while the client takes the responses, and closes it after the last.
    pub(super) fn serve_dns_stream(&mut self, slot: SocketSlot) {
        let mut zone = ClusterZone {
            hosts: &self.cluster.names,
            further: &self.cluster.further_names,
            random: self.random,
            progress: self.progress,
            unknown_name: &mut self.network.usage.unknown_name,
        };
        let socket = &mut self.network.sockets[slot];
        let Some(connection) = &mut socket.connection else { return };
        while connection.is_writable(&socket.options) {
            let pipe = &mut connection.pipe;
            let Some(query) = read_message(pipe, Instant::from_nanos(self.caller.now())) else {
                pipe.closed = pipe.ended;
                break;
            };
            if let Some(response) = zone.respond(&query, false) {
                pipe.write(&mut dns::with_length(&response));
            }
        }
    }
}
