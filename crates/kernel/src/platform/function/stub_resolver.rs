//! Asks the DNS servers of `/etc/resolv.conf` for a name that the cluster lacks. Source: `resolv.conf(5)`.
//!
//! This runs on the thread of the function that has called `getaddrinfo`, so its files and sockets are simulated.

use crate::platform::internet::dns::{self, DnsKey, DnsMessage, DomainName};
use libc::{EAI_AGAIN, EAI_NONAME};
use std::io::{ErrorKind, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

/// The number of servers that glibc uses (`MAXNS`).
const MOST_SERVERS: usize = 3;

struct ResolverSettings<'a> {
    servers: Vec<IpAddr>,
    search: Vec<&'a str>,
    /// The number of dots from which a name is first tried without a search domain.
    dots: usize,
    timeout: Duration,
    attempts: usize,
}

impl<'a> ResolverSettings<'a> {
    fn parse(text: &'a str) -> Self {
        let mut servers = Vec::new();
        let mut search = Vec::new();
        let mut options = Vec::new();
        for mut words in text.lines().map(str::split_whitespace) {
            match words.next() {
                Some("nameserver") => servers.extend(words.next().and_then(|ip| ip.parse::<IpAddr>().ok())),
                Some("search" | "domain") => search = words.collect(),
                Some("options") => options.extend(words),
                _ => {}
            }
        }
        servers.resize(servers.len().clamp(1, MOST_SERVERS), Ipv4Addr::LOCALHOST.into());
        let option =
            |name: &str| options.iter().rev().find_map(|word| word.strip_prefix(name)?.parse::<usize>().ok());
        ResolverSettings {
            servers,
            search,
            dots: option("ndots:").unwrap_or(1),
            timeout: Duration::from_secs(option("timeout:").unwrap_or(5).clamp(1, 30) as u64),
            attempts: option("attempts:").unwrap_or(2).clamp(1, 5),
        }
    }

    /// Returns the names that are tried, in order.
    fn candidates(&self, name: &str) -> Vec<String> {
        if let Some(absolute) = name.strip_suffix('.') {
            return vec![absolute.into()];
        }
        let mut names = Vec::from_iter(
            self.search.iter().map(|domain| format!("{name}.{}", domain.trim_end_matches('.'))),
        );
        names.insert(if name.matches('.').count() >= self.dots { 0 } else { names.len() }, name.into());
        names
    }

    /// Returns the first response that is no failure of its server.
    fn query(&self, question: &DnsKey) -> Option<DnsMessage> {
        let servers = (0..self.attempts).flat_map(|_| &self.servers);
        let mut responses = servers.filter_map(|ip| self.exchange((*ip, dns::PORT).into(), question));
        responses.find(|response| matches!(response.flags & dns::RCODE, dns::NOERROR | dns::NXDOMAIN))
    }

    fn exchange(&self, server: SocketAddr, question: &DnsKey) -> Option<DnsMessage> {
        let socket = UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).ok()?;
        let id = socket.local_addr().ok()?.port();
        let questions = vec![question.clone()];
        let query =
            DnsMessage { id, flags: dns::RECURSION_DESIRED, questions, ..DnsMessage::default() }.encode();
        socket.connect(server).and_then(|()| socket.send(&query)).ok()?;
        let deadline = Instant::now() + self.timeout;
        let mut buffer = vec![0; u16::MAX.into()];
        loop {
            socket.set_read_timeout(Some(deadline - Instant::now())).ok()?;
            let length = match socket.recv(&mut buffer) {
                // A call with a timeout is not restarted after a handler, even with `SA_RESTART`.
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                result => result.ok()?,
            };
            match DnsMessage::decode_header(&buffer[..length]).filter(|header| header.id == id) {
                Some(header) if header.flags & dns::TRUNCATED != 0 => {
                    return DnsMessage::decode(&self.exchange_over_tcp(server, &query).ok()?);
                }
                Some(_) => return DnsMessage::decode(&buffer[..length]),
                None => {}
            }
        }
    }

    fn exchange_over_tcp(&self, server: SocketAddr, query: &[u8]) -> std::io::Result<Vec<u8>> {
        let mut stream = TcpStream::connect_timeout(&server, self.timeout)?;
        stream.set_read_timeout(Some(self.timeout))?;
        stream.write_all(&dns::with_length(query))?;
        let mut length = [0; 2];
        stream.read_exact(&mut length)?;
        let mut response = vec![0; u16::from_be_bytes(length).into()];
        stream.read_exact(&mut response).map(|()| response)
    }
}

/// Returns the addresses of IPv4 that a name has, or the error of `getaddrinfo`. IPv6 reaches no other host.
pub(super) fn look_up(name: &str) -> Result<Vec<IpAddr>, i32> {
    let text = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let settings = ResolverSettings::parse(&text);
    let mut error = EAI_NONAME;
    for name in settings.candidates(name).iter().filter_map(|name| DomainName::parse(name)) {
        let Some(response) = settings.query(&DnsKey { name, kind: dns::A, class: dns::CLASS_INTERNET })
        else {
            error = EAI_AGAIN;
            continue;
        };
        // The server has followed aliases, so the records may have another name.
        let records = response.answers.iter().filter(|record| record.key.kind == dns::A);
        let addresses =
            Vec::from_iter(records.filter_map(|record| Some(IpAddr::from(*record.data.first_chunk::<4>()?))));
        if !addresses.is_empty() {
            return Ok(addresses);
        }
    }
    Err(error)
}
