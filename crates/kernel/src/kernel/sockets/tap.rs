//! Copies what passes through sockets, in a diagnostic replay.
//!
//! It lies below the calls, so that it also sees `sendfile`, an `io_uring`, the part of a blocked write that was sent,
//! and the sockets that close because their process ends.

use seedfast_sim::explanation::{SocketChannel, TrafficEvent, TrafficKind};

/// Number of bytes of a node's traffic that are kept whole.
const WHOLE_BYTES: usize = 16 << 20;
/// Number of bytes that are kept of each write after those.
const LEADING_BYTES: usize = 256;

#[derive(Default)]
pub(in crate::kernel) struct TrafficTap {
    /// The events that the diagnosis has not collected yet.
    pub(in crate::kernel) events: Vec<TrafficEvent>,
    copied: usize,
}

impl TrafficTap {
    #[cold]
    pub(in crate::kernel) fn record(
        &mut self,
        (channel, is_opener): (SocketChannel, bool),
        kind: TrafficKind,
        bytes: &[u8],
    ) {
        let event = self.events.push_mut(TrafficEvent::default());
        event.channel = channel;
        event.is_opener = is_opener;
        event.kind = kind;
        event.length = bytes.len();
        if kind == TrafficKind::Sent || channel.stream.is_none() {
            self.copied += bytes.len();
            let most = if self.copied > WHOLE_BYTES { LEADING_BYTES } else { usize::MAX };
            event.bytes = bytes[..bytes.len().min(most)].to_vec();
        }
    }
}
