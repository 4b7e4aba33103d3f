//! Records the TCP traffic of a whole cluster, in which an exploration finds the places of requests.
//!
//! Unlike the tap of a diagnostic replay it takes no stacks, so it is cheap enough for every run.

use seedfast_sim::explanation::{SocketChannel, SourceFrame, TrafficKind};
use seedfast_sim::{BTreeMap, Conversation, RequestPlace, StreamWrite};

/// Maximum number of bytes that are kept of one stream, and of all.
const STREAM_BYTES: usize = 4 << 20;
const ALL_BYTES: usize = 32 << 20;
/// Maximum number of writes that are kept of one stream.
const STREAM_WRITES: usize = 100_000;

#[derive(Default)]
struct LoggedConnection {
    conversation: Conversation,
    /// Whether the caller has written since the boot.
    is_used: bool,
}

/// The connections of all nodes.
#[derive(Default)]
pub struct ConversationLog {
    connections: BTreeMap<RequestPlace, LoggedConnection>,
    kept_bytes: usize,
    /// The time of the current turn.
    pub(in crate::kernel) now: u64,
    /// The number of system calls since the boot.
    pub(in crate::kernel) calls: u64,
    /// The request at which the run ends, so that its sender can be examined.
    pub sought: Option<RequestPlace>,
    /// Whether the current call has sent that request.
    pub(in crate::kernel) is_at_sought: bool,
    /// The stack that has sent it.
    pub sender: Vec<SourceFrame>,
}

impl ConversationLog {
    pub(super) fn record(
        &mut self,
        channel: SocketChannel,
        is_opener: bool,
        kind: TrafficKind,
        bytes: &[u8],
    ) {
        let [(caller, _), (server, port)] = channel.ends;
        let start =
            RequestPlace { caller, server, stream: channel.stream.unwrap_or_default(), request: 0, reply: 0 };
        if kind == TrafficKind::Opened && is_opener {
            let conversation = Conversation { end: start, port, ..Conversation::default() };
            self.connections.insert(start, LoggedConnection { conversation, ..LoggedConnection::default() });
        }
        let Some(LoggedConnection { conversation, is_used }) = self.connections.get_mut(&start) else {
            return;
        };
        let side = usize::from(!is_opener);
        match kind {
            TrafficKind::Sent if !bytes.is_empty() => {
                let length =
                    if is_opener { &mut conversation.end.request } else { &mut conversation.end.reply };
                let written = *length;
                *length += bytes.len() as u64;
                if is_opener && !std::mem::replace(is_used, true) {
                    conversation.earlier_calls = self.calls;
                }
                self.is_at_sought |= self.sought.is_some_and(|place| {
                    is_opener
                        && RequestPlace { request: 0, reply: 0, ..place } == start
                        && (written..*length).contains(&place.request)
                });
                if conversation.writes[side].len() < STREAM_WRITES {
                    conversation.writes[side].push(StreamWrite {
                        at: self.now,
                        written,
                        read: conversation.read[side],
                    });
                    let kept = &mut conversation.bytes[side];
                    if kept.len() as u64 == written
                        && kept.len() < STREAM_BYTES
                        && self.kept_bytes < ALL_BYTES
                    {
                        kept.extend_from_slice(bytes);
                        self.kept_bytes += bytes.len();
                    }
                }
            }
            TrafficKind::Received => conversation.read[side] += bytes.len() as u64,
            TrafficKind::Reset if is_opener && conversation.closed.is_none() => conversation.is_reset = true,
            TrafficKind::Closed if is_opener => _ = conversation.closed.get_or_insert(self.now),
            _ => {}
        }
    }

    /// Discards the connections that have ended within a shared boot, which each run would otherwise copy.
    pub fn end_boot(&mut self) {
        self.connections.retain(|_, logged| logged.conversation.closed.is_none());
        self.connections.values_mut().for_each(|logged| logged.is_used = false);
        self.kept_bytes = 0;
        self.calls = 0;
    }

    /// Returns the connection of a place, with the numbers of bytes that were written to it as the offsets.
    pub fn written(&self, place: RequestPlace) -> RequestPlace {
        let start = RequestPlace { request: 0, reply: 0, ..place };
        self.connections.get(&start).map_or(start, |logged| logged.conversation.end)
    }

    pub fn conversations(&self) -> impl Iterator<Item = &Conversation> {
        self.connections.values().map(|logged| &logged.conversation)
    }

    /// Removes the connections, and returns those that were used.
    pub fn take(&mut self) -> Vec<Conversation> {
        let all = std::mem::take(&mut self.connections).into_values();
        all.filter(|logged| logged.is_used).map(|logged| logged.conversation).collect()
    }
}
