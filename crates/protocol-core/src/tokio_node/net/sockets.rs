//! The listeners and streams that tasks own.

use super::address::resolve;
use super::network::{SharedNetwork, StreamEndKey, UnacceptedStreams};
use crate::tokio_node::current::CURRENT;
use crate::tokio_node::mailbox::{TaskMailbox, lock};
use seedfast_boundary::NodeId;
use std::fmt::{self, Debug};
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// It outlasts the break of a link and its reconnection, and is shorter than the time that a seed allows for recovery.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// One in this many reads is short, which exposes code that expects a whole message, and costs little time.
const SHORT_READ_ODDS: u64 = 8;

/// Returns the network of the running node, and the node and port of `address`.
fn locate(address: &str) -> io::Result<(SharedNetwork, NodeId, u16)> {
    // A library would retry after an error, and hide it.
    let shared = CURRENT.with_borrow(|node| node.network.clone()).expect(
        "this task belongs to no node with streams: create its node with `TokioNode::new(..).streams(..)`",
    );
    let network = lock(&shared);
    let (node, port) = resolve(address, &network.hosts, network.node)?;
    drop(network);
    Ok((shared, node, port))
}

/// A port of this node that accepts [streams](super). Its drop frees the port.
pub struct TcpListener {
    network: SharedNetwork,
    port: u16,
    accepted: UnacceptedStreams,
}

impl TcpListener {
    /// Listens at `host:port`. All nodes can connect, whichever name of this node the host is.
    ///
    /// # Errors
    /// If the address is malformed or another node's, or the port has a listener.
    ///
    /// # Panics
    /// Outside of a node with [streams](crate::TokioNode::streams).
    pub async fn bind(address: impl ToString) -> io::Result<Self> {
        let address = address.to_string();
        let (shared, node, port) = locate(&address)?;
        let mut network = lock(&shared);
        if node != network.node {
            let why = format!("`{address}` is an address of {node}: bind `0.0.0.0:{port}`");
            return Err(io::Error::new(ErrorKind::AddrNotAvailable, why));
        }
        if network.listeners.contains_key(&port) {
            let why = format!("port {port} has a listener: drop that one, or bind another port");
            return Err(io::Error::new(ErrorKind::AddrInUse, why));
        }
        let accepted = Arc::new(TaskMailbox::new());
        network.listeners.insert(port, accepted.clone());
        Ok(TcpListener { network: shared.clone(), port, accepted })
    }

    /// Waits for a connection, and returns it with the node that has opened it. A cancelled wait loses none.
    ///
    /// # Errors
    /// Never; the result is that of Tokio's method.
    pub async fn accept(&self) -> io::Result<(TcpStream, NodeId)> {
        poll_fn(|cx| self.poll_accept(cx)).await
    }

    /// Like [`accept`](Self::accept), for a library whose listener is polled.
    pub fn poll_accept(&self, cx: &mut Context<'_>) -> Poll<io::Result<(TcpStream, NodeId)>> {
        self.accepted.poll_pop(cx).map(|key| Ok((TcpStream { network: self.network.clone(), key }, key.peer)))
    }
}

impl Drop for TcpListener {
    fn drop(&mut self) {
        let mut network = lock(&self.network);
        network.listeners.remove(&self.port);
        while let Some(key) = self.accepted.pop() {
            network.close(key);
        }
    }
}

impl Debug for TcpListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TcpListener").field("port", &self.port).finish_non_exhaustive()
    }
}

/// A [stream](super) of bytes in both directions, between two nodes or within one. Its drop closes the connection.
pub struct TcpStream {
    network: SharedNetwork,
    key: StreamEndKey,
}

impl TcpStream {
    /// Connects to `host:port`.
    ///
    /// # Errors
    /// If the address is malformed or unknown, the port has no listener, the link breaks, or 5 s pass without a response.
    ///
    /// # Panics
    /// Outside of a node with [streams](crate::TokioNode::streams).
    pub async fn connect(address: impl ToString) -> io::Result<Self> {
        let address = address.to_string();
        let (network, peer, port) = locate(&address)?;
        let key = lock(&network).connect(peer, port);
        let stream = TcpStream { network, key };
        let opened = poll_fn(|cx| {
            let mut network = lock(&stream.network);
            let (connection, _, _) = network.parts(key);
            connection.poll_open(cx)
        });
        match tokio::time::timeout(CONNECT_TIMEOUT, opened).await.unwrap_or(Err(ErrorKind::TimedOut.into())) {
            Ok(()) => Ok(stream),
            Err(error) => {
                Err(io::Error::new(error.kind(), format!("cannot connect to `{address}`: {error}")))
            }
        }
    }
}

impl AsyncRead for TcpStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut network = lock(&self.network);
        let (connection, outgoing, random) = network.parts(self.key);
        let shorten = |length: usize| {
            let is_short = length > 1 && random.below(SHORT_READ_ODDS) == 0;
            if is_short { 1 + random.below(length as u64 - 1) as usize } else { length }
        };
        connection.poll_read(cx, buffer, shorten, outgoing)
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let mut network = lock(&self.network);
        let length = bytes.len().min(network.max_data);
        let (connection, outgoing, _) = network.parts(self.key);
        connection.poll_write(cx, &bytes[..length], outgoing)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut network = lock(&self.network);
        let (connection, outgoing, _) = network.parts(self.key);
        connection.shutdown(outgoing);
        Poll::Ready(Ok(()))
    }
}

impl Drop for TcpStream {
    fn drop(&mut self) {
        lock(&self.network).close(self.key);
    }
}

impl Debug for TcpStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TcpStream").field("peer", &self.key.peer).finish_non_exhaustive()
    }
}
