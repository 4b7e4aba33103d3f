//! One end of a byte stream over messages that may be lost, duplicated and reordered: a small version of TCP.
//!
//! Sans-IO: it takes chunks and the time, and returns chunks and a deadline. Bytes have offsets. The receiver
//! acknowledges up to which offset it has received and advertises up to which offset it has room, so that a late or
//! duplicated chunk changes nothing. Chunks after a gap are buffered until it is filled: messages overtake each
//! other, and a receiver that dropped them would receive one in a round trip. What is not acknowledged in time is
//! retransmitted from there on (go back N) with exponential backoff, and after `TRIES` attempts without a response
//! the stream is broken. Three duplicate acknowledgements mean that a chunk was lost (RFC 5681, section 3.2): then it
//! is retransmitted at once. A sender without credit probes for it in the same way. The end of a half counts as one
//! byte after its last one.
//!
//! What can never happen: a byte out of order, duplicated or invented; more unread bytes at the receiver than its
//! window.

use super::chunk::{StreamChunk, flag};
use seedfast_boundary::{Duration, Instant};
use std::collections::{BTreeMap, VecDeque};

/// The number of unanswered attempts after which a stream is broken: half a minute, as on a machine whose server sets
/// `TCP_USER_TIMEOUT` to `runtime-real`'s default.
const TRIES: u32 = 6;
/// The number of unanswered attempts after which opening a stream is given up.
const TRIES_TO_OPEN: u32 = 5;
const FIRST_RESEND: Duration = Duration::from_millis(250);
/// How long an acknowledgement is delayed, so that data can carry it.
const LATE_ACKNOWLEDGEMENT: Duration = Duration::from_millis(20);
/// The maximum number of bytes in a chunk.
const LARGEST_CHUNK: usize = 32 << 10;
/// The number of duplicate acknowledgements that mean that the chunk at the offset was lost.
const DUPLICATES: u32 = 3;

/// One end of a stream.
#[derive(Debug)]
pub struct Pipe {
    stream: u64,
    port: u16,
    /// Whether this end opened the stream and has received nothing from the other end yet.
    pub opening: bool,
    /// Whether the other end has received a chunk of this end, if it opened the stream. Its first chunk was then not
    /// a late one of a stream that is gone.
    pub confirmed: bool,
    /// Whether the stream was reset or timed out.
    pub broken: bool,

    /// Bytes taken from the writer and not acknowledged; they begin at offset `acknowledged`.
    outgoing: VecDeque<u8>,
    /// The bytes that follow `outgoing` and are [withheld](Self::withhold), after the time of their release.
    withheld: Option<Box<(Instant, Vec<u8>)>>,
    /// Number of bytes of `outgoing` that are in flight.
    sent: usize,
    acknowledged: u64,
    /// Number of duplicates of the last acknowledgement, and the offset up to which bytes were retransmitted because
    /// of them.
    duplicates: u32,
    recovered: u64,
    limit: u64,
    /// Whether the writer has closed this half.
    pub closed: bool,
    end_sent: bool,
    /// Whether the other end has received all of this half, including its end.
    pub end_acknowledged: bool,
    resend_at: Option<Instant>,
    tries: u32,

    /// Bytes received in order and not read yet.
    pub unread: VecDeque<u8>,
    received: u64,
    /// Chunks received after a gap: the bytes at each offset, and whether the half ends with them.
    ahead: BTreeMap<u64, (Vec<u8>, bool)>,
    window: u64,
    /// The last limit that was advertised to the other end.
    advertised: u64,
    /// Whether all of the other half has been received.
    pub ended: bool,
    /// When the delayed acknowledgement is due.
    acknowledge_at: Option<Instant>,
    probe: bool,
}

impl Pipe {
    fn new(stream: u64, port: u16, window: u64) -> Self {
        Pipe {
            stream,
            port,
            opening: false,
            confirmed: true,
            broken: false,
            outgoing: VecDeque::new(),
            withheld: None,
            sent: 0,
            acknowledged: 0,
            duplicates: 0,
            recovered: 0,
            limit: 0,
            closed: false,
            end_sent: false,
            end_acknowledged: false,
            resend_at: None,
            tries: 0,
            unread: VecDeque::new(),
            received: 0,
            ahead: BTreeMap::new(),
            window,
            advertised: 0,
            ended: false,
            acknowledge_at: None,
            probe: false,
        }
    }

    /// Opens a stream from this end, which accepts up to `window` unread bytes.
    pub fn open(stream: u64, port: u16, window: u64) -> Self {
        Pipe { opening: true, probe: true, ..Pipe::new(stream, port, window) }
    }

    /// Accepts a stream that the other end opened.
    pub fn accept(chunk: &StreamChunk<'_>, window: u64, now: Instant) -> Self {
        let mut pipe = Pipe::new(chunk.stream, chunk.port, window);
        (pipe.confirmed, pipe.probe) = (false, true);
        pipe.arrive(chunk, now);
        pipe
    }

    /// Receives a chunk of this stream. Returns whether anything changed that a reader or a writer may wait for.
    pub fn arrive(&mut self, chunk: &StreamChunk<'_>, now: Instant) -> bool {
        if self.broken {
            return false;
        }
        if chunk.has(flag::RESET) {
            self.broken = true;
            return true;
        }
        let mut news = core::mem::take(&mut self.opening);
        self.confirmed |= !chunk.has(flag::OPEN);
        self.tries = 0;
        news |= self.update_credit(chunk, now);
        if chunk.has(flag::OPEN | flag::PROBE) {
            self.acknowledge_at = Some(now);
        }
        news | self.ingest(chunk, now)
    }

    /// Applies the chunk's acknowledgement and credit to this end's half.
    fn update_credit(&mut self, chunk: &StreamChunk<'_>, now: Instant) -> bool {
        let end = self.acknowledged + self.outgoing.len() as u64;
        let mut news = false;
        if chunk.received > self.acknowledged && chunk.received <= end + u64::from(self.closed) {
            let bytes = (chunk.received.min(end) - self.acknowledged) as usize;
            self.outgoing.drain(..bytes);
            self.sent = self.sent.saturating_sub(bytes);
            self.acknowledged += bytes as u64;
            self.end_acknowledged |= chunk.received > end;
            self.duplicates = 0;
            self.resend_at = self.awaits_ack().then_some(now + FIRST_RESEND);
            news = true;
        } else if chunk.received == self.acknowledged && chunk.payload.is_empty() && self.sent > 0 {
            self.duplicates += 1;
            if self.duplicates == DUPLICATES && self.acknowledged >= self.recovered {
                self.recovered = self.acknowledged + self.sent as u64;
                self.go_back();
            }
        }
        if chunk.limit > self.limit {
            self.limit = chunk.limit;
            news = true;
        }
        news
    }

    /// Marks all unacknowledged bytes to be sent again.
    fn go_back(&mut self) {
        (self.sent, self.end_sent) = (0, false);
    }

    /// Takes the chunk's bytes, and buffers them if they are after a gap.
    fn ingest(&mut self, chunk: &StreamChunk<'_>, now: Instant) -> bool {
        let end = chunk.at + chunk.payload.len() as u64;
        let is_end = chunk.has(flag::END);
        if chunk.payload.is_empty() && !is_end {
            return false;
        }
        let old = end < self.received || (end == self.received && !is_end);
        if self.ended || old || chunk.at > self.received {
            // Nothing new, or a gap: acknowledge at once, so that the sender learns which bytes are missing.
            self.acknowledge_at = Some(now);
            if !old && end <= self.advertised {
                let (payload, ends) = self.ahead.entry(chunk.at).or_default();
                if chunk.payload.len() > payload.len() {
                    *payload = chunk.payload.to_vec();
                }
                *ends |= is_end;
            }
            return false;
        }
        let before = self.received;
        let mut whole = self.append(chunk.at, chunk.payload, is_end);
        while !self.ended
            && let Some(next) = self.ahead.first_entry().filter(|next| *next.key() <= self.received)
        {
            let (at, (payload, ends)) = next.remove_entry();
            whole &= self.append(at, &payload, ends);
        }
        let soon = self.ended
            || !whole
            || !self.ahead.is_empty()
            || self.advertised - self.received < self.window / 2;
        let due = if soon { now } else { now + LATE_ACKNOWLEDGEMENT };
        self.acknowledge_at = Some(self.acknowledge_at.map_or(due, |earlier| earlier.min(due)));
        self.received > before || self.ended
    }

    /// Appends the bytes at `at`, which is not after a gap, that were not received yet; returns whether there was
    /// room for all.
    fn append(&mut self, at: u64, payload: &[u8], is_end: bool) -> bool {
        let Some(fresh) = payload.get((self.received - at) as usize..) else { return true };
        let taken = &fresh[..fresh.len().min((self.advertised - self.received) as usize)];
        self.unread.extend(taken);
        self.received += taken.len() as u64;
        let whole = taken.len() == fresh.len();
        self.ended = is_end && whole;
        whole
    }

    /// Whether the other end has yet to acknowledge the opening, bytes or the end.
    pub fn awaits_ack(&self) -> bool {
        let end_in_transit = self.end_sent && !self.end_acknowledged;
        self.opening || !self.confirmed || end_in_transit || !self.outgoing.is_empty()
    }

    /// Takes bytes to send from the writer.
    pub fn write(&mut self, bytes: &mut Vec<u8>) {
        if !self.broken && !self.closed {
            match self.withheld.as_deref_mut() {
                Some((_, withheld)) => withheld.extend_from_slice(bytes),
                None => self.outgoing.extend(bytes.iter()),
            }
        }
        bytes.clear();
    }

    /// Keeps later bytes and the end back until a time, as a stalled proxy does. No acknowledgement of them is awaited.
    pub fn withhold(&mut self, until: Instant) {
        self.withheld.get_or_insert_with(|| Box::new((until, Vec::new()))).0 = until;
    }

    /// When the bytes that are [withheld](Self::withhold) are sent.
    #[inline]
    pub fn withheld_until(&self) -> Option<Instant> {
        self.withheld.as_deref().map(|(until, _)| *until)
    }

    /// Number of bytes that were taken from the writer.
    pub fn written(&self) -> u64 {
        self.acknowledged + self.unacknowledged() as u64
    }

    /// Whether the chunk contains bytes that this end does not have.
    pub fn has_new_bytes(&self, chunk: &StreamChunk<'_>) -> bool {
        !self.ended && chunk.at + chunk.payload.len() as u64 > self.received
    }

    /// The offset up to which this end has received the other half, including its end.
    pub fn received(&self) -> u64 {
        self.received + u64::from(self.ended)
    }

    /// Number of bytes that were taken from the writer and not sent.
    pub fn backlog(&self) -> usize {
        self.outgoing.len() - self.sent
    }

    /// Number of bytes that were taken from the writer and not acknowledged.
    pub fn unacknowledged(&self) -> usize {
        self.outgoing.len() + self.withheld.as_deref().map_or(0, |(_, bytes)| bytes.len())
    }

    /// Number of bytes that the other end still has room for.
    pub fn credit(&self) -> usize {
        self.limit.saturating_sub(self.acknowledged + self.sent as u64) as usize
    }

    /// Moves at most `most` bytes to the reader.
    pub fn read(&mut self, into: &mut Vec<u8>, most: usize, now: Instant) -> usize {
        let count = self.unread.len().min(most);
        let (first, second) = self.unread.as_slices();
        let of_first = count.min(first.len());
        into.extend_from_slice(&first[..of_first]);
        into.extend_from_slice(&second[..count - of_first]);
        self.unread.drain(..count);
        // Half a window of room that was not advertised to the other end justifies a chunk of its own.
        if !self.ended && self.own_limit() - self.advertised >= self.window.div_ceil(2) {
            self.acknowledge_at = Some(now);
        }
        count
    }

    fn own_limit(&self) -> u64 {
        (self.received - self.unread.len() as u64 + self.window).max(self.advertised)
    }

    /// Changes the number of unread bytes that this end accepts. Room that was advertised is not taken back.
    pub fn set_window(&mut self, window: u64) {
        self.window = window;
    }

    /// Makes a delayed acknowledgement due.
    pub fn acknowledge(&mut self, now: Instant) {
        self.acknowledge_at = self.acknowledge_at.map(|_| now);
    }

    /// When the response that this end waits for is overdue, if it waits for one.
    pub fn response_due(&self) -> Option<Instant> {
        self.resend_at
    }

    /// Sends again what is not acknowledged, requests a response, and doubles the wait for it `tries` times. An owner
    /// that decides itself when to give up calls this instead of [`tick`](Self::tick).
    pub fn retransmit(&mut self, tries: u32) {
        (self.tries, self.resend_at, self.probe) = (tries, None, true);
        self.go_back();
    }

    /// When [`tick`](Self::tick) has to be called next.
    #[inline]
    pub fn deadline(&self) -> Option<Instant> {
        if self.broken {
            return None;
        }
        let timer = match (self.resend_at, self.acknowledge_at) {
            (Some(resend), Some(acknowledge)) => Some(resend.min(acknowledge)),
            (resend, acknowledge) => resend.or(acknowledge),
        };
        self.withheld_until().map_or(timer, |release| Some(timer.map_or(release, |timer| timer.min(release))))
    }

    /// Handles expired timeouts. Returns whether the stream broke.
    pub fn tick(&mut self, now: Instant) -> bool {
        if self.broken || self.resend_at.is_none_or(|at| at > now) {
            return false;
        }
        self.tries += 1;
        if self.tries > if self.opening { TRIES_TO_OPEN } else { TRIES } {
            self.broken = true;
            return true;
        }
        self.retransmit(self.tries);
        false
    }

    /// Whether the stream is open, has nothing to send, and waits for no timeout.
    #[inline]
    pub fn is_idle(&self) -> bool {
        !(self.broken || self.closed || self.probe) && self.backlog() == 0 && self.deadline().is_none()
    }

    /// Writes the next chunk that is to be sent now, if there is one. `cut` shortens a chunk: it receives the number
    /// of bytes that could be sent and returns how many are, at least one.
    pub fn emit(&mut self, now: Instant, cut: impl Fn(usize) -> usize, out: &mut Vec<u8>) -> bool {
        if self.broken {
            return false;
        }
        if let Some(released) = self.withheld.take_if(|withheld| withheld.0 <= now) {
            self.outgoing.extend(released.1);
        }
        let at = self.acknowledged + self.sent as u64;
        let most = self.backlog().min(self.credit()).min(LARGEST_CHUNK);
        let count = if most > 0 { cut(most) } else { 0 };
        let end = self.closed
            && !self.end_sent
            && !self.opening
            && self.backlog() == count
            && self.withheld.is_none();
        let due = self.acknowledge_at.is_some_and(|at| at <= now);
        if count == 0 && !end && !due && !self.probe {
            if self.backlog() > 0 && self.resend_at.is_none() {
                // There is no credit: probe for it later.
                self.resend_at = Some(now + self.patience());
            }
            return false;
        }
        let probe = core::mem::take(&mut self.probe);
        let flags = [(self.opening, flag::OPEN), (end, flag::END), (probe, flag::PROBE)];
        let flags = flags.iter().filter(|(set, _)| *set).fold(0, |flags, (_, flag)| flags | flag);
        let sent = self.sent;
        self.sent += count;
        self.end_sent |= end;
        self.advertised = self.own_limit();
        self.acknowledge_at = None;
        let (stream, port, received, limit) = (self.stream, self.port, self.received(), self.advertised);
        let payload = &self.outgoing.make_contiguous()[sent..sent + count];
        StreamChunk { flags, port, stream, at, received, limit, payload }.encode(out);
        if self.resend_at.is_none() && self.awaits_ack() {
            self.resend_at = Some(now + self.patience());
        }
        true
    }

    fn patience(&self) -> Duration {
        // Doubled each time, without a bound of its own (RFC 6298, section 5.5): after a partition of some seconds an
        // end stays silent for as long again, unless a layer above the stream reacts earlier.
        FIRST_RESEND.times(1 << self.tries.min(TRIES))
    }
}
