//! Byte streams: over the world's client connections, over frames between nodes, and within one node.
//!
//! The world's connections lose messages at a cut, and frames may arrive twice or damaged. A stream is therefore cut
//! into chunks ([`StreamChunk`]), and each end is a small state machine that acknowledges, retransmits and gives credit
//! ([`Pipe`]). Code sees the behaviour of TCP: bytes in order in pieces of any size, a writer that has to wait for
//! the reader, the end of one half, a stream that breaks.

mod table;

pub use seedfast_sim::stream::{Pipe, StreamChunk, flag};
pub(crate) use table::{Path, StreamKey, Streams};

use crate::runtime::SimRuntime;
use seedfast_boundary::NodeId;
use seedfast_runtime::runtime::{Error, Listener, Stream, remember};
use std::task::{Context, Poll};

/// One end of a byte stream.
pub struct SimStream {
    runtime: SimRuntime,
    key: StreamKey,
}

/// A port that accepts streams.
pub struct SimListener {
    runtime: SimRuntime,
    node: NodeId,
    port: u16,
}

/// Parses an address: `n3:7000` is port 7000 of node 3.
///
/// # Errors
/// The text is not an address.
pub(crate) fn parse(address: &str) -> Result<(NodeId, u16), Error> {
    let parts = address.strip_prefix('n').and_then(|rest| rest.split_once(':'));
    let parsed = parts.and_then(|(node, port)| Some((NodeId(node.parse().ok()?), port.parse().ok()?)));
    parsed.ok_or_else(|| Error::Invalid(format!("`{address}` is not an address: write `n3:7000` for node 3")))
}

impl SimStream {
    pub(crate) fn new(runtime: SimRuntime, key: StreamKey) -> Self {
        SimStream { runtime, key }
    }

    /// Ready once the stream is open, or with the reason why it cannot be opened.
    pub(crate) fn poll_open(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        let (path, _) = self.key;
        let mut streams = self.runtime.streams();
        let Some(entry) = streams.entries.get_mut(&self.key) else {
            return Poll::Ready(Err(Error::Broken));
        };
        if entry.pipe.broken {
            let whom = match path {
                Path::Server(node) | Path::Peer(node) => node.to_string(),
                _ => "this node".to_string(),
            };
            let error = if entry.refused { Error::Refused(whom) } else { Error::Unreachable(whom) };
            return Poll::Ready(Err(error));
        }
        if entry.pipe.opening {
            remember(&mut entry.reader, cx);
            return Poll::Pending;
        }
        Poll::Ready(Ok(()))
    }
}

impl Drop for SimStream {
    fn drop(&mut self) {
        self.runtime.streams().disown(self.key);
    }
}

impl Stream for SimStream {
    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        into: &mut Vec<u8>,
        most: usize,
    ) -> Poll<Result<usize, Error>> {
        let now = self.runtime.instant();
        let mut streams = self.runtime.streams();
        let Some(entry) = streams.entries.get_mut(&self.key) else {
            return Poll::Ready(Err(Error::Broken));
        };
        let at_hand = entry.pipe.unread.len().min(most);
        if at_hand > 0 {
            self.runtime.count_use();
            // A read may return less than is available.
            let choices = self.runtime.choices();
            let count = if choices.below(8) == 0 { choices.below(at_hand) + 1 } else { at_hand };
            return Poll::Ready(Ok(entry.pipe.read(into, count, now)));
        }
        if entry.pipe.ended {
            return Poll::Ready(Ok(0));
        }
        if entry.pipe.broken {
            return Poll::Ready(Err(Error::Broken));
        }
        remember(&mut entry.reader, cx);
        Poll::Pending
    }

    fn unread(&self) -> usize {
        self.runtime.streams().entries.get(&self.key).map_or(0, |entry| entry.pipe.unread.len())
    }

    fn write(&mut self, bytes: &mut Vec<u8>) {
        if !bytes.is_empty() {
            self.runtime.count_use();
        }
        match self.runtime.streams().entries.get_mut(&self.key) {
            Some(entry) => entry.pipe.write(bytes),
            None => bytes.clear(),
        }
    }

    fn backlog(&self) -> usize {
        self.runtime.streams().entries.get(&self.key).map_or(0, table::StreamEnd::backlog)
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        let mut streams = self.runtime.streams();
        let Some(entry) = streams.entries.get_mut(&self.key).filter(|entry| !entry.pipe.broken) else {
            return Poll::Ready(Err(Error::Broken));
        };
        if entry.backlog() == 0 {
            return Poll::Ready(Ok(()));
        }
        remember(&mut entry.writer, cx);
        Poll::Pending
    }

    fn close(&mut self) {
        if let Some(entry) = self.runtime.streams().entries.get_mut(&self.key) {
            entry.pipe.closed = true;
        }
    }
}

impl SimListener {
    pub(crate) fn new(runtime: SimRuntime, node: NodeId, port: u16) -> Self {
        SimListener { runtime, node, port }
    }
}

impl Drop for SimListener {
    fn drop(&mut self) {
        self.runtime.streams().stop_listening(self.port);
    }
}

impl Listener for SimListener {
    type Stream = SimStream;

    fn address(&self) -> String {
        format!("{}:{}", self.node, self.port)
    }

    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<Result<SimStream, Error>> {
        let mut streams = self.runtime.streams();
        let listening = streams.listeners.entry(self.port).or_default();
        match listening.queue.pop_front() {
            Some(key) => Poll::Ready(Ok(SimStream::new(self.runtime.clone(), key))),
            None => {
                remember(&mut listening.waker, cx);
                Poll::Pending
            }
        }
    }
}
