//! The replicas and their addresses: the value of `--cluster`.
//!
//! ```text
//! 1=127.0.0.1:7101,2=127.0.0.1:7102,3=127.0.0.1:7103
//! 1=10.0.0.1:7101/6379,2=10.0.0.2:7101/6379,3=10.0.0.3:7101/kv3.example.org:6379
//! ```
//! The address before the slash is for other replicas, the one after it for clients: a port of the same host, or
//! another host and port. Without a slash the port for clients is [`CLIENTS_ABOVE`] above the one for replicas. Every
//! replica needs the addresses of all others, because a follower redirects clients to the leader.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;
use seedfast_boundary::id::MAX_NODES;
use seedfast_boundary::{NodeId, PeerSet};

/// Default distance from the port for replicas up to the port for clients.
pub const CLIENTS_ABOVE: u16 = 1000;

/// A host and a port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostPort {
    /// A name, an IPv4 address, or an IPv6 address without its brackets.
    pub host: String,
    /// The TCP port.
    pub port: u16,
}

impl FromStr for HostPort {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || {
            format!("{text:?} is not a valid address: write host:port, as in 127.0.0.1:7101 or [::1]:7101")
        };
        let (host, port) = text.rsplit_once(':').ok_or_else(wrong)?;
        let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            Some(host) => host,
            None if host.contains(':') => return Err(wrong()),
            None => host,
        };
        let sane = |c: char| c.is_ascii_alphanumeric() || "-_.:%".contains(c);
        let port: u16 = port.parse().map_err(|_| wrong())?;
        if host.is_empty() || !host.chars().all(sane) {
            return Err(wrong());
        }
        Ok(HostPort { host: host.into(), port })
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

/// One replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterMember {
    /// Its id.
    pub node: NodeId,
    /// The address for other replicas.
    pub peers: HostPort,
    /// The address for clients.
    pub clients: HostPort,
}

impl ClusterMember {
    /// Whether the two replicas cannot run at the same time.
    pub fn shares_address(&self, other: &ClusterMember) -> bool {
        [&self.peers, &self.clients]
            .into_iter()
            .any(|address| [&other.peers, &other.clients].contains(&address))
    }
}

/// All replicas of a cluster, in ascending order of their numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// The replicas.
    pub replicas: Vec<ClusterMember>,
}

impl Cluster {
    /// Returns the replica with this number.
    ///
    /// # Errors
    /// No replica has this number.
    pub fn replica(&self, node: NodeId) -> Result<&ClusterMember, String> {
        self.replicas.iter().find(|replica| replica.node == node).ok_or_else(|| {
            format!(
                "--id {} is not among the replicas of --cluster {self}: add it there, or correct it",
                node.0
            )
        })
    }

    /// Returns all voting replicas.
    pub fn voters(&self) -> PeerSet {
        self.replicas.iter().map(|replica| replica.node).collect()
    }

    /// Returns the members with their peer addresses, which identify a cluster without a name.
    pub fn peers(&self) -> String {
        let peers = self.replicas.iter().map(|replica| format!("{}={}", replica.node.0, replica.peers));
        peers.collect::<Vec<_>>().join(",")
    }
}

impl FromStr for Cluster {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut replicas: Vec<ClusterMember> = Vec::new();
        for entry in text.split(',') {
            let replica = replica(entry)?;
            if replicas.iter().any(|known| known.node == replica.node) {
                return Err(format!(
                    "replica {} is listed twice: give each replica its own id",
                    replica.node.0
                ));
            }
            for address in [&replica.peers, &replica.clients] {
                let taken = replicas.iter().any(|known| known.peers == *address || known.clients == *address);
                if taken || replica.peers == replica.clients {
                    return Err(format!("{address} is listed twice: give each replica its own addresses"));
                }
            }
            replicas.push(replica);
        }
        replicas.sort_by_key(|replica| replica.node);
        Ok(Cluster { replicas })
    }
}

/// Parses one entry of the list.
pub fn replica(entry: &str) -> Result<ClusterMember, String> {
    let form = || {
        format!(
            "{entry:?} is not a valid replica: write id=host:port, or id=host:port/clientport, as in 1=127.0.0.1:7101"
        )
    };
    let (number, places) = entry.trim().split_once('=').ok_or_else(form)?;
    let number: u8 = number.parse().map_err(|_| form())?;
    if usize::from(number) >= MAX_NODES {
        return Err(format!("replica {number}: ids range from 0 to {}", MAX_NODES - 1));
    }
    let (peers, clients) = match places.split_once('/') {
        Some((peers, clients)) => (peers, Some(clients)),
        None => (places, None),
    };
    let peers: HostPort = peers.parse()?;
    let clients = match clients {
        Some(port) if port.parse::<u16>().is_ok() => {
            HostPort { host: peers.host.clone(), port: port.parse().map_err(|_| form())? }
        }
        Some(address) => address.parse()?,
        None => {
            let port = peers.port.checked_add(CLIENTS_ABOVE).ok_or_else(|| {
                format!(
                    "replica {number}: there is no port {CLIENTS_ABOVE} above {}; specify the port for clients, as \
                     in {number}={peers}/6379",
                    peers.port
                )
            })?;
            HostPort { host: peers.host.clone(), port }
        }
    };
    if peers.port == 0 || clients.port == 0 {
        return Err(format!("replica {number}: other replicas cannot connect to port 0; specify a port"));
    }
    Ok(ClusterMember { node: NodeId(number), peers, clients })
}

/// Parses the id of a replica.
pub fn node(text: &str) -> Result<NodeId, String> {
    match text.parse() {
        Ok(number @ 0..=63) => Ok(NodeId(number)),
        _ => Err("replica ids range from 0 to 63".into()),
    }
}

/// Checks the name of a cluster or of a state machine.
pub fn name(text: &str) -> Result<String, String> {
    let sane = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    match text.len() {
        1..=64 if text.chars().all(sane) => Ok(text.into()),
        _ => Err("a name has 1 to 64 letters, digits, dots, dashes and underscores".into()),
    }
}

impl fmt::Display for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, ClusterMember { node, peers, clients }) in self.replicas.iter().enumerate() {
            let comma = if index > 0 { "," } else { "" };
            write!(f, "{comma}{}={peers}", node.0)?;
            if clients.host != peers.host {
                write!(f, "/{clients}")?;
            } else if Some(clients.port) != peers.port.checked_add(CLIENTS_ABOVE) {
                write!(f, "/{}", clients.port)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    fn parse(text: &str) -> Cluster {
        text.parse().expect("it is well written")
    }

    #[test]
    fn a_list_contains_the_addresses_for_peers_and_clients() {
        let cluster = parse("2=b.example:7101/6379,1=127.0.0.1:7101,3=[::1]:7101/kv3.example.org:1");
        let parsed: Vec<_> = cluster
            .replicas
            .iter()
            .map(|ClusterMember { node, peers, clients }| format!("{node} {peers} {clients}"))
            .collect();
        let expected = [
            "n1 127.0.0.1:7101 127.0.0.1:8101",
            "n2 b.example:7101 b.example:6379",
            "n3 [::1]:7101 kv3.example.org:1",
        ];
        assert_eq!(parsed, expected);
        let text = "1=127.0.0.1:7101,2=b.example:7101/6379,3=[::1]:7101/kv3.example.org:1";
        assert_eq!(cluster.to_string(), text);
        assert_eq!(parse(text), cluster);
    }

    #[test]
    fn invalid_members_are_named() {
        for (text, part) in [
            ("", "id=host:port"),
            ("1=a:1,", "id=host:port"),
            ("1", "id=host:port"),
            ("x=a:1", "id=host:port"),
            ("64=a:1", "0 to 63"),
            ("1=a", "host:port"),
            ("1=:7101", "host:port"),
            ("1=a:99999", "host:port"),
            ("1=::1:7101", "host:port"),
            ("1=a b:7101", "host:port"),
            ("1=a:7101/", "host:port"),
            ("1=a:0", "port 0"),
            ("1=a:65000", "6379"),
            ("1=a:1,1=b:1", "twice"),
            ("1=a:1,2=a:1", "twice"),
            ("1=a:1,2=b:1/a:1001", "twice"),
        ] {
            let error = text.parse::<Cluster>().expect_err(text);
            assert!(error.contains(part), "{text}: {error}");
        }
    }
}
