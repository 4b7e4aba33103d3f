//! Starts replicas as processes on loopback, for the server's tests, the torture, the benchmarks and the fixtures.
//! The guest runs the same commands in its shell.
//!
//! It requires only commands and flags of release 0.1.0, so that it can run any build. Every error is a sentence that
//! names what failed.

mod cluster;
mod info;
mod roaming;

pub use cluster::{LoopbackCluster, LoopbackReplica};
pub use info::ReplicaInfo;
pub use roaming::{RoamingClient, Unanswered};
pub use seedfast_node::launcher::{ChildProcess, PATIENCE, POLL_INTERVAL, PortPool, loopback, poll, signal};

use std::io::{self, Read, Write};
use std::net::TcpStream;

/// Sends an HTTP request to a port of loopback, and returns the status line and the body of the response.
pub fn http_get(port: u16, path: &str) -> io::Result<(String, String)> {
    let (mut stream, mut text) = (TcpStream::connect(loopback(port))?, String::new());
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n").as_bytes())?;
    stream.read_to_string(&mut text)?;
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or((&text, ""));
    Ok((head.lines().next().unwrap_or_default().into(), body.into()))
}
