//! The streams of one incarnation: its listeners, the assignment of chunks to streams, and the chunks to send.

use crate::alarms::wake;
use crate::choices::Choices;
use seedfast_boundary::{ConnectionId, Instant, NodeId};
use seedfast_sim::BTreeMap;
use seedfast_sim::stream::{CHUNK_HEADER, Pipe, StreamChunk, flag};
use std::collections::VecDeque;
use std::task::Waker;

/// The path that a stream's chunks take.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Path {
    /// From a client to a node: requests.
    Server(NodeId),
    /// From a node to a client: responses on this connection.
    Client(ConnectionId),
    /// Between nodes: frames.
    Peer(NodeId),
    /// From this node to itself, for the end that opened the stream.
    Out,
    /// From this node to itself, for the end that accepted the stream.
    In,
}

/// Identifies a stream of this incarnation by its path and the identifier that its opener chose.
pub(crate) type StreamKey = (Path, u64);

/// Maximum number of streams that wait to be accepted on a port.
const LONGEST_QUEUE: usize = 128;

/// One end of a stream.
pub(crate) struct StreamEnd {
    pub(crate) pipe: Pipe,
    /// Whether a handle of the stream exists, or the stream waits to be accepted.
    pub(crate) owned: bool,
    /// Whether the other end refused the stream because there is no listener.
    pub(crate) refused: bool,
    pub(crate) reader: Option<Waker>,
    pub(crate) writer: Option<Waker>,
    /// Whether the stream's chunks are cut at drawn positions.
    cuts: bool,
    /// Whether a write counts as sent as far as the other end has room at that moment, like a short write to a
    /// kernel's socket.
    at_once: bool,
}

impl StreamEnd {
    /// Number of bytes that the network has not accepted yet.
    pub(crate) fn backlog(&self) -> usize {
        let taken = if self.at_once { self.pipe.credit() } else { 0 };
        self.pipe.backlog().saturating_sub(taken)
    }

    fn wake(&mut self) {
        wake(&mut self.reader);
        wake(&mut self.writer);
    }
}

#[derive(Default)]
pub(crate) struct Listening {
    pub(crate) queue: VecDeque<StreamKey>,
    pub(crate) waker: Option<Waker>,
}

/// All streams and listeners.
#[derive(Default)]
pub(crate) struct Streams {
    pub(crate) entries: BTreeMap<StreamKey, StreamEnd>,
    pub(crate) listeners: BTreeMap<u16, Listening>,
    /// Every stream that was ever open, with the offset up to which it was received if it ended normally. A late
    /// first chunk therefore opens no new stream, and a peer that has not received the acknowledgement of its end
    /// gets it again.
    known: BTreeMap<StreamKey, Option<u64>>,
    opened: u64,
    /// When a stream next has to send or time out, as of the last [`flush`](Self::flush).
    due: Option<Instant>,
    /// The maximum length of a chunk with its header, if the world has a limit.
    pub(crate) longest: Option<u32>,
    /// Whether chunks are never cut at drawn positions.
    pub(crate) keeps_chunks_whole: bool,
    /// Responses for streams that this node does not have, or no longer has.
    answers: Vec<(Path, ControlReply)>,
}

enum ControlReply {
    Reset { stream: u64 },
    Ended { stream: u64, received: u64 },
}

/// Receive windows of client streams, in bytes; small ones make writers wait.
const WINDOWS: [u64; 4] = [4 << 10, 16 << 10, 64 << 10, 64 << 10];
/// Receive windows of streams between nodes, which carry more data; a kernel gives them more.
const PEER_WINDOWS: [u64; 2] = [64 << 10, 1 << 20];

impl Streams {
    fn entry(pipe: Pipe, choices: &Choices) -> StreamEnd {
        let (cuts, at_once) = (choices.below(4) == 0, choices.below(2) == 0);
        StreamEnd { pipe, owned: true, refused: false, reader: None, writer: None, cuts, at_once }
    }

    fn window(path: Path, choices: &Choices) -> u64 {
        match path {
            Path::Peer(_) => PEER_WINDOWS[choices.below(PEER_WINDOWS.len())],
            _ => WINDOWS[choices.below(WINDOWS.len())],
        }
    }

    /// Opens a stream. `prefix`, in the top 32 bits, distinguishes this incarnation's streams from all others.
    pub(crate) fn open(&mut self, path: Path, port: u16, prefix: u64, choices: &Choices) -> StreamKey {
        self.opened += 1;
        let key = (path, prefix << 32 | self.opened);
        let pipe = Pipe::open(key.1, port, Self::window(path, choices));
        self.entries.insert(key, Self::entry(pipe, choices));
        self.known.insert(key, None);
        key
    }

    /// Receives a chunk on a path.
    pub(crate) fn arrive(&mut self, path: Path, bytes: &[u8], now: Instant, choices: &Choices) {
        let Ok(chunk) = StreamChunk::decode(bytes) else { return };
        let key = (path, chunk.stream);
        let Some(entry) = self.entries.get_mut(&key) else {
            return self.arrive_unknown(key, &chunk, now, choices);
        };
        if !entry.owned && entry.pipe.has_new_bytes(&chunk) {
            // The handle was dropped, so these bytes would never be read.
            self.entries.remove(&key);
            return self.reset(key);
        }
        // A probe begins where the acknowledgements end. If that is beyond what has arrived here, an earlier incarnation
        // sent them, and a late copy of the first chunk has opened the stream again. TCP's sequence numbers reveal that.
        if chunk.has(flag::PROBE) && chunk.at > entry.pipe.received() {
            entry.pipe.broken = true;
            entry.wake();
            return self.reset(key);
        }
        let (opening, confirmed) = (entry.pipe.opening, entry.pipe.confirmed);
        if entry.pipe.arrive(&chunk, now) {
            entry.refused = opening && entry.pipe.broken;
            entry.wake();
        }
        if !confirmed && entry.pipe.confirmed {
            match self.listeners.get_mut(&chunk.port) {
                Some(listening) => {
                    listening.queue.push_back(key);
                    wake(&mut listening.waker);
                }
                None => {
                    self.entries.remove(&key);
                    self.reset(key);
                }
            }
        }
    }

    fn arrive_unknown(&mut self, key: StreamKey, chunk: &StreamChunk<'_>, now: Instant, choices: &Choices) {
        // An acknowledgement alone needs no response: two ends that have both discarded the stream would otherwise
        // respond to each other forever.
        let is_bare = chunk.payload.is_empty() && !chunk.has(flag::OPEN | flag::PROBE | flag::END);
        if chunk.has(flag::RESET) || is_bare && self.known.contains_key(&key) {
            return;
        }
        match self.known.get(&key) {
            // Both halves had ended, but the other end has not received the acknowledgement.
            Some(Some(received)) => {
                self.answers.push((key.0, ControlReply::Ended { stream: key.1, received: *received }));
            }
            None if chunk.has(flag::OPEN) => self.arrive_first(key, chunk, now, choices),
            _ => self.reset(key),
        }
    }

    fn arrive_first(&mut self, key: StreamKey, chunk: &StreamChunk<'_>, now: Instant, choices: &Choices) {
        match self.listeners.get(&chunk.port).map(|listening| listening.queue.len()) {
            // The other end will retransmit the chunk.
            Some(LONGEST_QUEUE..) => return,
            Some(_) => {
                let pipe = Pipe::accept(chunk, Self::window(key.0, choices), now);
                self.entries.insert(key, Self::entry(pipe, choices));
            }
            None => self.reset(key),
        }
        self.known.insert(key, None);
    }

    fn reset(&mut self, (path, stream): StreamKey) {
        self.answers.push((path, ControlReply::Reset { stream }));
    }

    /// Breaks all streams on a path, because the other end's process or connection is gone.
    pub(crate) fn break_path(&mut self, path: Path) {
        for (_, entry) in self.entries.range_mut((path, 0)..=(path, u64::MAX)) {
            entry.refused = entry.pipe.opening;
            entry.pipe.broken = true;
            entry.wake();
        }
    }

    /// Handles the drop of a stream's handle.
    pub(crate) fn disown(&mut self, key: StreamKey) {
        let Some(entry) = self.entries.get_mut(&key) else { return };
        entry.owned = false;
        entry.pipe.closed = true;
        entry.pipe.unread.clear();
        if entry.pipe.opening {
            self.entries.remove(&key);
            self.reset(key);
        }
    }

    /// Closes the listener at `port` and refuses the streams that wait to be accepted there.
    pub(crate) fn stop_listening(&mut self, port: u16) {
        for key in self.listeners.remove(&port).into_iter().flat_map(|listening| listening.queue) {
            self.entries.remove(&key);
            self.reset(key);
        }
    }

    /// Whether a task waits until everything is sent that it wrote to a stream.
    pub(crate) fn has_writer(&self, task: &Waker) -> bool {
        self.entries.values().any(|entry| entry.writer.as_ref().is_some_and(|writer| writer.will_wake(task)))
    }

    /// When to call [`flush`](Self::flush) again.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.due
    }

    pub(crate) fn tick(&mut self, now: Instant) {
        if self.due.is_none_or(|due| due > now) {
            return;
        }
        for entry in self.entries.values_mut() {
            if entry.pipe.tick(now) {
                entry.wake();
            }
        }
    }

    /// Passes every chunk that is to be sent now to `send`, and removes streams that are finished.
    pub(crate) fn flush(&mut self, now: Instant, choices: &Choices, mut send: impl FnMut(Path, Vec<u8>)) {
        for (path, answer) in self.answers.drain(..) {
            let chunk = match answer {
                ControlReply::Reset { stream } => {
                    StreamChunk { flags: flag::RESET, stream, ..StreamChunk::default() }
                }
                ControlReply::Ended { stream, received } => {
                    StreamChunk { stream, received, limit: received, ..StreamChunk::default() }
                }
            };
            let mut bytes = Vec::new();
            chunk.encode(&mut bytes);
            send(path, bytes);
        }
        let (mut done, mut due) = (false, None::<Instant>);
        let payload =
            self.longest.map_or(usize::MAX, |longest| (longest as usize).saturating_sub(CHUNK_HEADER).max(1));
        for ((path, _), entry) in self.entries.iter_mut().filter(|(_, entry)| !entry.pipe.is_idle()) {
            let cuts = entry.cuts && !self.keeps_chunks_whole;
            let cut = |most: usize| {
                let most = most.min(payload);
                if cuts && choices.below(2) == 0 { choices.below(most) + 1 } else { most }
            };
            let waiting = entry.pipe.backlog() > 0;
            loop {
                let mut bytes = Vec::new();
                if !entry.pipe.emit(now, cut, &mut bytes) {
                    break;
                }
                send(*path, bytes);
            }
            if waiting && entry.pipe.backlog() == 0 {
                wake(&mut entry.writer);
            }
            done |= Self::is_done(entry);
            due = due.into_iter().chain(entry.pipe.deadline()).min();
        }
        self.due = due;
        if done {
            for (key, entry) in self.entries.extract_if(.., |_, entry| Self::is_done(entry)) {
                self.known.insert(key, (!entry.pipe.broken).then(|| entry.pipe.received()));
            }
        }
    }

    fn is_done(entry: &StreamEnd) -> bool {
        let pipe = &entry.pipe;
        pipe.broken && !(entry.owned && pipe.confirmed) || !entry.owned && pipe.ended && pipe.end_acknowledged
    }
}

#[test]
fn a_stream_that_a_late_copy_has_opened_again_is_reset() {
    let (mut streams, choices, now) = (Streams::default(), Choices::new(), Instant::from_nanos(0));
    streams.listeners.insert(7, Listening::default());
    let resets = [(flag::OPEN, 0), (0, 80), (flag::PROBE, 0), (flag::PROBE, 80)].map(|(flags, at)| {
        let mut bytes = Vec::new();
        StreamChunk { flags, port: 7, stream: 1, at, ..StreamChunk::default() }.encode(&mut bytes);
        streams.arrive(Path::In, &bytes, now, &choices);
        let mut is_reset = false;
        streams
            .flush(now, &choices, |_, sent| is_reset |= StreamChunk::decode(&sent).unwrap().has(flag::RESET));
        is_reset
    });
    assert_eq!(resets, [false, false, false, true]);
}
