//! Joins the events of sockets into connections, and finds when each message was written and read.

use super::steps::PROMPT;
use crate::wire::timeline::StoryMoment;
use crate::wire::{
    self, DataAccess, ExchangeTraits, ScriptNames, TrafficExchange, WireMessage, WireProtocol, printable,
};
use seedfast_sim::BTreeMap;
use seedfast_sim::explanation::{Explanation, ProgramAction, SocketChannel, TrafficEvent, TrafficKind};
use std::ops::Range;

const DNS_PORT: u16 = 53;
/// The number of consecutive awaited replies from which a client is taken to await each one.
const MANY_TURNS: usize = 8;
/// The number of writes within which a client begins TLS, also if it first asks a database for that.
const OPENING_WRITES: usize = 4;

/// A message, and what became of it.
pub(super) struct MessageFate<'a> {
    pub(super) text: String,
    pub(super) sent: StoryMoment,
    pub(super) sender: &'a ProgramAction,
    /// The last read that returned a part of it.
    pub(super) read: Option<StoryMoment>,
    pub(super) reader: &'a str,
    /// The number of its bytes that each read returned. A datagram may arrive more than once.
    pub(super) pieces: Vec<usize>,
    pub(super) length: usize,
}

/// When one side of a connection ended, and how. The kind is `None` if its program crashed.
pub(super) type SideEnd = (StoryMoment, Option<TrafficKind>);

/// A request with its reply, a message by itself, or a failed attempt to connect, whose request has no bytes.
pub(super) struct StoryExchange<'a> {
    /// The number of the connection; `None` for a datagram.
    pub(super) connection: Option<usize>,
    /// The sender and the receiver of the request.
    pub(super) nodes: [u8; 2],
    pub(super) ends: [Option<SideEnd>; 2],
    pub(super) request: MessageFate<'a>,
    pub(super) reply: Option<MessageFate<'a>>,
    pub(super) traits: ExchangeTraits,
    pub(super) protocol: WireProtocol,
    pub(super) access: DataAccess,
    /// Whether it is the last of a connection that its client keeps open, although that is used no more.
    pub(super) is_left_open: bool,
    /// When the client's last wait for the reply timed out.
    pub(super) expired: Option<StoryMoment>,
    /// When the client, which until then had awaited each reply, sent another request without having read this reply.
    pub(super) abandoned: Option<StoryMoment>,
    /// When the client cancelled the request, if it had not read the reply by then.
    pub(super) cancelled: Option<StoryMoment>,
}

impl StoryExchange<'_> {
    /// Returns when the last message that is due was read.
    pub(super) fn completed(&self) -> Option<StoryMoment> {
        if self.traits.is_one_way { self.request.read } else { self.reply.as_ref()?.read }
    }

    /// Returns whether another request is pending on its connection at the same time, and either may be answered first.
    pub(super) fn interleaves_with(&self, other: &StoryExchange<'_>) -> bool {
        self.traits.is_multiplexed
            && !other.traits.is_one_way
            && self.connection == other.connection
            && other.request.sent < self.served()
            && self.request.sent < other.served()
    }

    /// Returns when the receiver was done with the request.
    pub(super) fn served(&self) -> StoryMoment {
        let ended = self.ends[1].map(|(moment, _)| moment);
        self.reply.as_ref().map(|reply| reply.sent).or(ended).unwrap_or(StoryMoment::NEVER)
    }
}

/// One write or read.
#[derive(Clone)]
struct StreamPiece<'a> {
    range: Range<usize>,
    moment: StoryMoment,
    event: &'a TrafficEvent,
}

/// The bytes that one side has sent.
#[derive(Default)]
struct OneWayStream<'a> {
    writes: Vec<StreamPiece<'a>>,
    reads: Vec<StreamPiece<'a>>,
    opened: Option<(StoryMoment, &'a TrafficEvent)>,
    end: Option<SideEnd>,
    /// When the waits of this side for data timed out.
    expiries: Vec<StoryMoment>,
}

impl<'a> OneWayStream<'a> {
    fn bytes(&self) -> Option<Vec<u8>> {
        let is_whole = self.writes.iter().all(|write| write.event.bytes.len() == write.event.length);
        is_whole.then(|| joined(&self.writes))
    }

    /// Returns the write with which the stream has reached a length.
    fn write_up_to(&self, length: usize) -> Option<&StreamPiece<'a>> {
        self.writes.get(self.writes.partition_point(|write| write.range.end < length))
    }

    fn fate(&self, WireMessage { range, text }: WireMessage) -> Option<MessageFate<'a>> {
        let write = self.write_up_to(range.end)?;
        let reads = &self.reads[self.reads.partition_point(|read| read.range.end <= range.start)..];
        let reads = &reads[..reads.partition_point(|read| read.range.start < range.end)];
        let pieces =
            reads.iter().map(|read| read.range.end.min(range.end) - read.range.start.max(range.start));
        Some(MessageFate {
            read: reads.last().map(|read| read.moment),
            reader: reads.last().map_or("", |read| &read.event.origin.thread),
            pieces: pieces.collect(),
            length: range.len(),
            ..unread(text, write.moment, write.event)
        })
    }

    /// Takes as one message what a thread wrote at once, up to the end of a line or a read of `other`.
    fn messages(&self, other: &OneWayStream<'_>, from: usize) -> Vec<(StoryMoment, WireMessage)> {
        let context = |write: &StreamPiece<'a>| {
            let origin = &write.event.origin;
            (origin.event, &origin.thread, other.reads.partition_point(|read| read.moment < write.moment))
        };
        let writes = &self.writes[self.writes.partition_point(|write| write.range.start < from)..];
        let groups =
            writes.chunk_by(|one, next| context(one) == context(next) && !one.event.bytes.ends_with(b"\n"));
        let message = |group: &[StreamPiece<'_>]| {
            let range = group[0].range.start..group[group.len() - 1].range.end;
            (
                group[0].moment,
                WireMessage { range, text: written_text(group.iter().map(|write| write.event)) },
            )
        };
        groups.map(message).collect()
    }
}

fn joined(writes: &[StreamPiece<'_>]) -> Vec<u8> {
    Vec::from_iter(writes.iter().map(|write| &write.event.bytes[..])).concat()
}

/// Returns the text of writes, up to the first of which only the beginning was kept.
fn written_text<'a>(writes: impl IntoIterator<Item = &'a TrafficEvent>) -> String {
    let mut bytes = Vec::new();
    for write in writes {
        bytes.extend(&write.bytes);
        if write.bytes.len() < write.length {
            return printable(&bytes) + wire::CUT_MARK;
        }
    }
    printable(&bytes)
}

fn unread(text: String, sent: StoryMoment, event: &TrafficEvent) -> MessageFate<'_> {
    MessageFate {
        text,
        sent,
        sender: &event.origin,
        read: None,
        reader: "",
        pieces: Vec::new(),
        length: event.length,
    }
}

/// Returns the messages of an unknown protocol from these offsets on. They are paired only if the sides take turns.
fn undecoded(
    [client, server]: &[OneWayStream<'_>; 2],
    from: [usize; 2],
    has_replies: bool,
) -> Vec<TrafficExchange> {
    let writes = &client.writes[client.writes.partition_point(|write| write.range.start < from[0])..];
    if let Some(text) = wire::unreadable(&joined(&writes[..writes.len().min(OPENING_WRITES)])) {
        let mut exchange = TrafficExchange::of_request(writes[0].range.clone(), text.into());
        exchange.traits.is_one_way = true;
        return vec![exchange];
    }
    let requests = client.messages(server, from[0]);
    let replies = server.messages(client, from[1]);
    let take_turns = has_replies
        && requests.len() <= replies.len() + 1
        && replies
            .iter()
            .zip(1..)
            .all(|((sent, _), number)| requests.partition_point(|(asked, _)| asked < sent) == number);
    let mut replies = replies.into_iter().map(|(_, reply)| reply);
    let mut exchanges = Vec::new();
    for (_, request) in requests {
        let exchange = exchanges.push_mut(TrafficExchange::of_request(request.range, request.text));
        exchange.traits.is_one_way = !take_turns;
        exchange.reply = take_turns.then(|| replies.next()).flatten();
    }
    exchanges.extend(replies.map(|reply| TrafficExchange::of_server(reply.range, reply.text)));
    exchanges
}

fn decoded(
    sides: &[OneWayStream<'_>; 2],
    port: u16,
    has_replies: bool,
    decoder: &mut ScriptNames,
) -> (WireProtocol, Vec<TrafficExchange>) {
    if sides[0].opened.is_none() {
        return (WireProtocol::Unknown, undecoded(sides, [0; 2], false));
    }
    let mut known = || decoder.decode(&sides[0].bytes()?, &sides[1].bytes()?, port);
    let Some((protocol, mut exchanges)) = known() else {
        return (WireProtocol::Unknown, undecoded(sides, [0; 2], has_replies));
    };
    if let Some(TrafficExchange { request: Some(request), reply: Some(reply), .. }) =
        exchanges.iter().find(|one| one.traits.is_upgrade)
    {
        let from = [request.range.end, reply.range.end];
        exchanges.extend(undecoded(sides, from, false));
    }
    (protocol, exchanges)
}

fn lone(request: MessageFate<'_>, channel: SocketChannel) -> StoryExchange<'_> {
    StoryExchange {
        connection: None,
        nodes: channel.ends.map(|(node, _)| node),
        ends: [None; 2],
        request,
        reply: None,
        traits: ExchangeTraits { is_one_way: channel.stream.is_none(), ..ExchangeTraits::default() },
        protocol: WireProtocol::Unknown,
        access: DataAccess::default(),
        is_left_open: false,
        expired: None,
        abandoned: None,
        cancelled: None,
    }
}

/// Finds the requests of a connection for whose replies its client has stopped waiting.
fn mark_abandoned(exchanges: &mut [StoryExchange<'_>], expiries: &[StoryMoment]) {
    let mut requests = exchanges.iter_mut().filter(|exchange| !exchange.traits.is_one_way).peekable();
    let mut is_overlapping = false;
    let mut was_abandoned = false;
    // The durations of the exchanges since the last overlap.
    let mut turns = Vec::new();
    while let Some(exchange) = requests.next() {
        let sent = exchange.request.sent;
        let next = requests.peek().map_or(StoryMoment::NEVER, |next| next.request.sent);
        let read = exchange.completed().unwrap_or(StoryMoment::NEVER);
        if read < next {
            is_overlapping = false;
            turns.push(read.at.saturating_sub(sent.at));
            continue;
        }
        let before_next = &expiries[..expiries.partition_point(|expiry| *expiry < next)];
        exchange.expired = before_next.last().copied().filter(|expiry| *expiry > sent);
        // One write may hold a pipeline.
        if next < read && next != sent && !exchange.traits.is_routine && !exchange.traits.is_multiplexed {
            // The timeouts of an event loop are invisible, so an unusually long wait stands for one. It counts only once,
            // because a client that shares the connection overlaps its requests all the time.
            let waited = next.at.saturating_sub(sent.at);
            let is_long = waited > PROMPT
                || turns
                    .last_chunk::<MANY_TURNS>()
                    .is_some_and(|last| last.iter().all(|turn| waited > *turn));
            if exchange.expired.is_some() || (is_long && !is_overlapping && !was_abandoned) {
                exchange.abandoned = Some(next);
                was_abandoned = true;
            }
            is_overlapping = true;
            turns.clear();
        }
    }
}

fn of_connection<'a>(
    number: usize,
    sides: &[OneWayStream<'a>; 2],
    channel: SocketChannel,
    has_replies: bool,
    decoder: &mut ScriptNames,
) -> Vec<StoryExchange<'a>> {
    let ends = [sides[0].end, sides[1].end];
    let (protocol, decoded) = decoded(sides, channel.ends[1].1, has_replies, decoder);
    let located = |TrafficExchange { request, reply, traits, typed }| {
        let fate = |side: usize, mut message: WireMessage| {
            // A read within the range may be of another stream, so only that of the last byte counts.
            if traits.is_multiplexed {
                message.range.start = message.range.end - 1;
            }
            sides[side].fate(message)
        };
        let mut reply = reply.and_then(|reply| fate(1, reply));
        let is_of_server = request.is_none();
        let request = request.map_or_else(|| reply.take(), |request| fate(0, request))?;
        let mut exchange = StoryExchange {
            connection: Some(number),
            ends,
            reply,
            traits,
            protocol,
            access: typed,
            ..lone(request, channel)
        };
        let cancelled =
            traits.cancelled_at.and_then(|at| sides[0].write_up_to(at + 1)).map(|write| write.moment);
        exchange.cancelled =
            cancelled.filter(|moment| exchange.completed().is_none_or(|read| *moment < read));
        if is_of_server {
            exchange.nodes.reverse();
            exchange.ends.reverse();
        }
        Some(exchange)
    };
    let mut exchanges = Vec::from_iter(decoded.into_iter().filter_map(located));
    mark_abandoned(&mut exchanges, &sides[0].expiries);
    if let Some(last) = exchanges.iter_mut().max_by_key(|exchange| exchange.request.sent) {
        last.is_left_open = ends[0].is_none() && !last.traits.is_one_way;
    } else if let Some((moment, event)) = sides[0].opened
        && sides[1].opened.is_none_or(|(reached, _)| ends[0].is_some_and(|(end, _)| end < reached))
    {
        let attempt = unread(format!("connect to port {}", channel.ends[1].1), moment, event);
        exchanges.push(StoryExchange {
            ends,
            expired: sides[0].expiries.last().copied(),
            ..lone(attempt, channel)
        });
    }
    exchanges
}

/// Returns the exchanges of a run, in no order. `crashes` has the nodes and the moments at which programs crashed.
pub(super) fn exchanges<'a>(
    explanation: &'a Explanation,
    crashes: &[(u8, StoryMoment)],
) -> Vec<StoryExchange<'a>> {
    let mut connections = Vec::<(SocketChannel, [OneWayStream<'a>; 2])>::new();
    let mut numbers = BTreeMap::new();
    let mut datagrams = BTreeMap::<_, Vec<StoryExchange<'a>>>::new();
    for (index, event) in explanation.traffic.iter().enumerate() {
        let TrafficEvent { channel, kind, .. } = *event;
        let moment = StoryMoment { order: (event.position, index), at: event.origin.at };
        if channel.ends.iter().any(|(_, port)| *port == DNS_PORT) {
            continue;
        }
        if channel.stream.is_none() {
            let alike = datagrams
                .entry((channel, event.length, &event.bytes[..event.bytes.len().min(256)]))
                .or_default();
            if kind == TrafficKind::Sent {
                alike.push(lone(unread(format!("UDP {}", written_text([event])), moment, event), channel));
            } else if let Some(last) = alike.len().checked_sub(1) {
                // Equal datagrams cannot be distinguished.
                let index = alike.iter().rposition(|one| one.request.read.is_none()).unwrap_or(last);
                alike[index].request.read = Some(moment);
                alike[index].request.pieces.push(event.length);
            }
            continue;
        }
        if (kind == TrafficKind::Opened && event.is_opener) || !numbers.contains_key(&channel) {
            numbers.insert(channel, connections.len());
            connections.push((channel, Default::default()));
        }
        let [client, server] = &mut connections[numbers[&channel]].1;
        let (own, other) = if event.is_opener { (client, server) } else { (server, client) };
        match kind {
            TrafficKind::Opened => own.opened = Some((moment, event)),
            TrafficKind::Sent | TrafficKind::Received => {
                let pieces = if kind == TrafficKind::Sent { &mut own.writes } else { &mut other.reads };
                let start = pieces.last().map_or(0, |last| last.range.end);
                pieces.extend((event.length > 0).then_some(StreamPiece {
                    range: start..start + event.length,
                    moment,
                    event,
                }));
            }
            TrafficKind::WaitExpired => own.expiries.push(moment),
            _ => own.end = own.end.or(Some((moment, Some(kind)))),
        }
    }
    let mut replies_of_ports = BTreeMap::<u16, bool>::new();
    for (channel, sides) in &mut connections {
        *replies_of_ports.entry(channel.ends[1].1).or_default() |= !sides[1].writes.is_empty();
        if sides[0].opened.is_none() || (sides[1].opened.is_none() && !sides[0].writes.is_empty()) {
            // Its beginning was discarded, so that reads cannot be matched with writes. A message that counts as read
            // at once gets no remark.
            for side in &mut *sides {
                side.opened = None;
                side.reads = side.writes.clone();
            }
        }
        for (side, (node, _)) in sides.iter_mut().zip(channel.ends) {
            let span = side.opened.map_or(StoryMoment::NEVER, |(moment, _)| moment)
                ..side.end.map_or(StoryMoment::NEVER, |(moment, _)| moment);
            let crash = crashes.iter().find(|(crashed, moment)| *crashed == node && span.contains(moment));
            side.end = crash.map(|(_, moment)| (*moment, None)).or(side.end);
        }
    }

    let mut decoder = ScriptNames::default();
    let of_streams = connections.iter().enumerate().flat_map(|(number, (channel, sides))| {
        of_connection(number, sides, *channel, replies_of_ports[&channel.ends[1].1], &mut decoder)
    });
    let mut all: Vec<_> = of_streams.chain(datagrams.into_values().flatten()).collect();
    all.iter_mut().for_each(|exchange| decoder.complete(&mut exchange.request.text));
    all
}
