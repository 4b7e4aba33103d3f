//! The methods of AMQP 0-9-1 with the extensions of RabbitMQ, and the frames that carry them.

use crate::wire::WireCursor;
use crate::wire::text::escaped;
use AmqpArgument::{Flags, Name, Number, Skip, Tag};
use seedfast_sim::BTreeMap;
use std::ops::Range;

const METHOD_FRAME: u8 = 1;
const HEADER_FRAME: u8 = 2;
const BODY_FRAME: u8 = 3;
const FRAME_END: u8 = 0xce;

enum AmqpArgument {
    /// This many bytes are not shown.
    Skip(usize),
    /// A short string, after its label.
    Name(&'static str),
    /// An integer of this many bytes, after its label.
    Number(&'static str, usize),
    /// The number of a delivery or a publication on its channel.
    Tag,
    /// The names of the bits of one byte, from the lowest.
    Flags(&'static str),
}

const RESERVED: AmqpArgument = Skip(2);
const TARGET: AmqpArgument = Name("");
const EXCHANGE: AmqpArgument = Name("exchange ");
const CONSUMER: AmqpArgument = Name("consumer ");
const NO_WAIT: AmqpArgument = Flags("no-wait");
const MESSAGES: AmqpArgument = Number("messages ", 4);
const REASON: &[AmqpArgument] = &[Number("", 2), Name("")];
const BINDING: &[AmqpArgument] = &[RESERVED, TARGET, EXCHANGE, Name("key "), NO_WAIT];

/// The class, the number, the name and the first arguments of each method. Those with credentials have no arguments.
const METHODS: &[(usize, usize, &str, &[AmqpArgument])] = &[
    (10, 10, "connection.start", &[]),
    (10, 11, "connection.start-ok", &[]),
    (10, 20, "connection.secure", &[]),
    (10, 21, "connection.secure-ok", &[]),
    (10, 30, "connection.tune", &[]),
    (10, 31, "connection.tune-ok", &[]),
    (10, 40, "connection.open", &[Name("host ")]),
    (10, 41, "connection.open-ok", &[]),
    (10, 50, "connection.close", REASON),
    (10, 51, "connection.close-ok", &[]),
    (10, 60, "connection.blocked", &[Name("")]),
    (10, 61, "connection.unblocked", &[]),
    (10, 70, "connection.update-secret", &[]),
    (10, 71, "connection.update-secret-ok", &[]),
    (20, 10, "channel.open", &[]),
    (20, 11, "channel.open-ok", &[]),
    (20, 20, "channel.flow", &[Flags("active")]),
    (20, 21, "channel.flow-ok", &[]),
    (20, 40, "channel.close", REASON),
    (20, 41, "channel.close-ok", &[]),
    (
        40,
        10,
        "exchange.declare",
        &[RESERVED, TARGET, Name(""), Flags("passive durable auto-delete internal no-wait")],
    ),
    (40, 11, "exchange.declare-ok", &[]),
    (40, 20, "exchange.delete", &[RESERVED, TARGET, Flags("if-unused no-wait")]),
    (40, 21, "exchange.delete-ok", &[]),
    (40, 30, "exchange.bind", BINDING),
    (40, 31, "exchange.bind-ok", &[]),
    (40, 40, "exchange.unbind", BINDING),
    (40, 51, "exchange.unbind-ok", &[]),
    (50, 10, "queue.declare", &[RESERVED, TARGET, Flags("passive durable exclusive auto-delete no-wait")]),
    (50, 11, "queue.declare-ok", &[TARGET, MESSAGES]),
    (50, 20, "queue.bind", BINDING),
    (50, 21, "queue.bind-ok", &[]),
    (50, 30, "queue.purge", &[RESERVED, TARGET, NO_WAIT]),
    (50, 31, "queue.purge-ok", &[MESSAGES]),
    (50, 40, "queue.delete", &[RESERVED, TARGET, Flags("if-unused if-empty no-wait")]),
    (50, 41, "queue.delete-ok", &[MESSAGES]),
    (50, 50, "queue.unbind", &[RESERVED, TARGET, EXCHANGE, Name("key ")]),
    (50, 51, "queue.unbind-ok", &[]),
    (60, 10, "basic.qos", &[Skip(4), Number("prefetch ", 2)]),
    (60, 11, "basic.qos-ok", &[]),
    (60, 20, "basic.consume", &[RESERVED, TARGET, CONSUMER, Flags("no-local no-ack exclusive no-wait")]),
    (60, 21, "basic.consume-ok", &[]),
    (60, 30, "basic.cancel", &[CONSUMER, NO_WAIT]),
    (60, 31, "basic.cancel-ok", &[]),
    (60, 40, "basic.publish", &[RESERVED, EXCHANGE, TARGET, Flags("mandatory immediate")]),
    (60, 50, "basic.return", &[Number("", 2), Name(""), EXCHANGE, TARGET]),
    (60, 60, "basic.deliver", &[CONSUMER, Tag, Flags("redelivered"), EXCHANGE, TARGET]),
    (60, 70, "basic.get", &[RESERVED, TARGET, Flags("no-ack")]),
    (60, 71, "basic.get-ok", &[Tag, Flags("redelivered")]),
    (60, 72, "basic.get-empty", &[]),
    (60, 80, "basic.ack", &[Tag, Flags("multiple")]),
    (60, 90, "basic.reject", &[Tag, Flags("requeue")]),
    (60, 100, "basic.recover-async", &[Flags("requeue")]),
    (60, 110, "basic.recover", &[Flags("requeue")]),
    (60, 111, "basic.recover-ok", &[]),
    (60, 120, "basic.nack", &[Tag, Flags("multiple requeue")]),
    (85, 10, "confirm.select", &[NO_WAIT]),
    (85, 11, "confirm.select-ok", &[]),
    (90, 10, "tx.select", &[]),
    (90, 11, "tx.select-ok", &[]),
    (90, 20, "tx.commit", &[]),
    (90, 21, "tx.commit-ok", &[]),
    (90, 30, "tx.rollback", &[]),
    (90, 31, "tx.rollback-ok", &[]),
];

/// The number of a channel, and how often that number has been opened.
pub(super) type ChannelId = (usize, usize);

/// A method with the content that follows it.
#[derive(Default)]
pub(super) struct AmqpMethod {
    pub(super) range: Range<usize>,
    pub(super) channel: ChannelId,
    pub(super) name: &'static str,
    /// Its first string that is not empty: a queue, an exchange, or a routing key of the default exchange.
    pub(super) target: String,
    pub(super) tag: usize,
    arguments: Vec<String>,
    flags: Vec<&'static str>,
    body: Vec<u8>,
}

/// Returns the bytes that follow their length, which has `width` bytes.
fn counted<'a>(from: &mut WireCursor<'a>, width: usize) -> Option<&'a [u8]> {
    let length = from.big_endian(width)?;
    from.take(length)
}

/// Reads the delivery mode in the header of a content. It decides whether a message survives a restart.
fn is_persistent(mut header: WireCursor<'_>) -> Option<bool> {
    // The class, the weight and the size of the body.
    header.take(12)?;
    let present = header.big_endian(2)?;
    // The type, the encoding and the application's headers.
    for (bit, width) in [(0x8000, 1), (0x4000, 1), (0x2000, 4)] {
        if present & bit != 0 {
            counted(&mut header, width)?;
        }
    }
    Some(present & 0x1000 != 0 && header.byte()? == 2)
}

impl AmqpMethod {
    fn read(mut from: WireCursor<'_>) -> Option<Self> {
        let id = (from.big_endian(2)?, from.big_endian(2)?);
        let &(.., name, arguments) = METHODS.iter().find(|(class, number, ..)| (*class, *number) == id)?;
        let mut method = AmqpMethod { name, ..Self::default() };
        for argument in arguments {
            match *argument {
                Skip(length) => _ = from.take(length)?,
                Number(label, width) => method.arguments.push(format!("{label}{}", from.big_endian(width)?)),
                Name(label) => {
                    let text = escaped(counted(&mut from, 1)?);
                    method.arguments.extend((!text.is_empty()).then(|| format!("{label}{text}")));
                    if method.target.is_empty() {
                        method.target = text;
                    }
                }
                Tag => {
                    method.tag = from.big_endian(8)?;
                    method.arguments.push(format!("tag {}", method.tag));
                }
                Flags(names) => {
                    let bits = from.byte()?;
                    let set = names.split(' ').enumerate().filter(|(index, _)| bits & (1 << index) != 0);
                    method.flags.extend(set.map(|(_, name)| name));
                }
            }
        }
        Some(method)
    }

    pub(super) fn has_flag(&self, name: &str) -> bool {
        self.flags.contains(&name)
    }

    /// Whether the peer responds with a method of the same name and `-ok`.
    pub(super) fn is_synchronous(&self) -> bool {
        !self.has_flag("no-wait")
            && METHODS.iter().any(|(.., name, _)| name.strip_suffix("-ok") == Some(self.name))
    }

    pub(super) fn text(&self) -> String {
        let parts: Vec<_> =
            self.arguments.iter().map(String::as_str).chain(self.flags.iter().copied()).collect();
        let head = format!("{} {}", self.name, parts.join(", ")).trim_end().to_owned();
        if self.body.is_empty() { head } else { format!("{head}: {}", escaped(&self.body)) }
    }
}

/// Returns the type, the channel and the payload of a frame.
fn frame<'a>(from: &mut WireCursor<'a>) -> Option<(u8, usize, WireCursor<'a>)> {
    let frame = (from.byte()?, from.big_endian(2)?, WireCursor::new(counted(from, 4)?));
    (from.byte()? == FRAME_END).then_some(frame)
}

/// Returns the methods that one side has sent. Heartbeats are left out.
pub(super) fn methods(mut stream: WireCursor<'_>) -> Vec<AmqpMethod> {
    let mut all = Vec::<AmqpMethod>::new();
    let mut openings = BTreeMap::<usize, usize>::new();
    let mut start = stream.at;
    while let Some((kind, channel, payload)) = frame(&mut stream) {
        if kind == METHOD_FRAME
            && let Some(method) = AmqpMethod::read(payload)
        {
            let opened = openings.entry(channel).or_default();
            *opened += usize::from(method.name.starts_with("channel.open"));
            all.push(AmqpMethod { range: start..stream.at, channel: (channel, *opened), ..method });
        } else if matches!(kind, HEADER_FRAME | BODY_FRAME)
            && let Some(method) = all.iter_mut().rfind(|method| method.channel.0 == channel)
        {
            method.range.end = stream.at;
            if kind == BODY_FRAME {
                method.body.extend(payload.rest);
            } else if method.name == "basic.publish" && is_persistent(payload) == Some(false) {
                method.flags.push("transient");
            }
        }
        start = stream.at;
    }
    all
}
