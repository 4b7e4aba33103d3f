//! Resolves `host:port` to a node and a port.

use seedfast_boundary::NodeId;
use seedfast_boundary::id::MAX_NODES;
use std::io::{self, ErrorKind};

/// The hosts that stand for the caller's own node.
const LOCAL_HOSTS: [&str; 5] = ["localhost", "127.0.0.1", "0.0.0.0", "[::1]", "[::]"];

/// `hosts` has the names of the nodes, in the order of their ids.
pub(super) fn resolve(address: &str, hosts: &[String], own: NodeId) -> io::Result<(NodeId, u16)> {
    let parts = address.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let Some((host, port @ 1..)) = parts else {
        let why = format!("`{address}` is no address: write `host:port`, with a port from 1 to 65535");
        return Err(io::Error::new(ErrorKind::InvalidInput, why));
    };
    if LOCAL_HOSTS.contains(&host) {
        return Ok((own, port));
    }
    let named = hosts.iter().position(|name| name == host);
    match named.or_else(|| host.strip_prefix('n')?.parse().ok()) {
        Some(id) if id < MAX_NODES => Ok((NodeId(id as u8), port)),
        _ => {
            let why = format!(
                "no node has the name `{host}`: list it in `TokioNode::streams`, or write `n0`, `n1`, ..."
            );
            Err(io::Error::new(ErrorKind::NotFound, why))
        }
    }
}
