//! Decodes a trace into typed events, for display, for diagrams, and to find the first event that differs.

use super::event::{
    Actor, Event, EventKind, ImageWrite, Placement, RemoteAction, SendOutcome, TracedStep, TurnCause,
};
use super::{MAGIC, fate, stop, tag};
use seedfast_boundary::codec::{Malformed, Reader};
use seedfast_boundary::{Geometry, Incarnation, Instant, Media, Now, OperationId, Range, WallTime};

/// Iterates over the events of a trace; ends after the first malformed record.
#[derive(Clone, Debug)]
pub struct TraceReader<'a> {
    fields: Reader<'a>,
    index: u64,
    failed: bool,
    seed: u64,
    nodes: u8,
    clients: u8,
    /// Time, node and incarnation of the last turn, which the following outputs belong to.
    turn: (Instant, Actor, u32),
}

impl<'a> TraceReader<'a> {
    /// Reads the header of a trace.
    ///
    /// # Errors
    /// [`Malformed`] if the bytes are not a trace, or have another version.
    pub fn new(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut fields = Reader::new(bytes);
        if fields.bytes(8)? != MAGIC {
            return Err(Malformed);
        }
        let (seed, nodes, clients, _end) = (fields.u64()?, fields.u8()?, fields.u8()?, fields.u64()?);
        let turn = (Instant::ZERO, Actor::World, 0);
        Ok(TraceReader { fields, index: 0, failed: false, seed, nodes, clients, turn })
    }

    /// Returns the reader of the next piece of a trace whose pieces end with records. Offsets count within a piece.
    pub fn continued<'b>(&self, piece: &'b [u8]) -> TraceReader<'b> {
        let TraceReader { index, failed, seed, nodes, clients, turn, .. } = *self;
        TraceReader { fields: Reader::new(piece), index, failed, seed, nodes, clients, turn }
    }

    /// The seed of the run.
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Number of nodes in the run.
    pub fn nodes(&self) -> u8 {
        self.nodes
    }

    /// Number of clients in the run.
    pub fn clients(&self) -> u8 {
        self.clients
    }

    /// The event whose record contains the byte at `offset`.
    pub fn event_at(self, offset: u64) -> Option<Event<'a>> {
        let mut found = None;
        for event in self {
            let event = event.ok()?;
            if event.offset > offset {
                return found;
            }
            found = Some(event);
        }
        found
    }

    fn at(&mut self) -> Result<Instant, Malformed> {
        self.fields.u64().map(Instant::from_nanos)
    }

    fn due(&mut self) -> Result<Option<Instant>, Malformed> {
        let due = self.fields.u64()?;
        Ok((due != u64::MAX).then_some(Instant::from_nanos(due)))
    }

    fn op(&mut self) -> Result<OperationId, Malformed> {
        Ok(OperationId { incarnation: Incarnation(self.fields.u32()?), number: self.fields.u32()? })
    }

    /// Reads a byte that is an index into `values`.
    fn one_of<T: Copy, const N: usize>(&mut self, values: [T; N]) -> Result<T, Malformed> {
        values.get(usize::from(self.fields.u8()?)).copied().ok_or(Malformed)
    }

    fn range(&mut self) -> Result<Range, Malformed> {
        Ok(Range { at: self.fields.u64()?, length: self.fields.u64()? })
    }

    fn text(&mut self) -> Result<&'a str, Malformed> {
        core::str::from_utf8(self.fields.block()?).map_err(|_| Malformed)
    }

    fn sent(&mut self, message: u64, to: u8) -> Result<SendOutcome, Malformed> {
        let bits = self.fields.u8()?;
        let mut sent = SendOutcome { message, to, at: None, copy: None, fate: "" };
        if bits & 0x0f == fate::IN_TRANSIT {
            sent.at = Some(self.at()?);
            if bits & fate::DUPLICATED != 0 {
                sent.copy = Some(self.at()?);
            }
        }
        let damaged = bits & (fate::CORRUPT | fate::COPY_CORRUPT) != 0;
        sent.fate = match bits & 0x0f {
            fate::IN_TRANSIT => match (damaged, bits & fate::HELD_BACK != 0) {
                (false, false) => "on its way",
                (true, false) => "damaged",
                (false, true) => "held back",
                (true, true) => "damaged and held back",
            },
            fate::LOST => "lost",
            fate::CUT => "cut",
            fate::STARVED => "starved",
            fate::NO_RECEIVER => "no receiver",
            _ => return Err(Malformed),
        };
        Ok(sent)
    }

    fn reason(&mut self, tag: u8) -> Result<TurnCause<'a>, Malformed> {
        Ok(match tag {
            tag::START => {
                let entropy = self.fields.bytes(32)?;
                let queue_depth = self.fields.u32()?;
                let frame_limit = self.fields.u32()?;
                let count = self.fields.u8()?;
                let mut devices = Vec::new();
                for _ in 0..count {
                    devices.push(Geometry {
                        media: self.one_of([Media::Disk, Media::Nvm, Media::Memory])?,
                        atomic: self.fields.u32()?,
                        alignment: self.fields.u32()?,
                        capacity: self.fields.u64()?,
                    });
                }
                TurnCause::Start { entropy, queue_depth, frame_limit, devices }
            }
            tag::RECEIVE => {
                let (message, from, kind) = (self.fields.u64()?, self.fields.u8()?, self.fields.u8()?);
                let changed = if self.fields.u8()? != 0 { Some(self.fields.block()?) } else { None };
                TurnCause::Receive { message, from, kind, changed }
            }
            tag::TIMER => TurnCause::Timer { id: self.fields.u16()? },
            tag::END_OF_BURST => TurnCause::EndOfBurst,
            tag::COMPLETED => {
                let op = self.op()?;
                let (result, data) = match self.fields.u8()? {
                    0 => ("done", None),
                    1 => ("data", Some((self.fields.u32()?, self.fields.u64()?))),
                    2 => (self.one_of(["device failed", "no space", "medium error"])?, None),
                    3 => ("unknown", None),
                    4 => ("volatile", None),
                    _ => return Err(Malformed),
                };
                TurnCause::Completed { op, result, data }
            }
            tag::REQUEST => TurnCause::Request {
                message: self.fields.u64()?,
                connection: self.fields.u64()?,
                session: self.fields.u64()?,
                sequence: self.fields.u64()?,
            },
            tag::CLOSED => TurnCause::Closed { connection: self.fields.u64()? },
            tag::CONTROL => {
                TurnCause::Control { connection: self.fields.u64()?, bytes: self.fields.block()? }
            }
            tag::WRITABLE => TurnCause::Writable { peer: self.fields.u8()? },
            tag::LANDED_REMOTE => TurnCause::Landed {
                from: self.fields.u8()?,
                region: self.fields.u32()?,
                range: self.range()?,
            },
            _ => return Err(Malformed),
        })
    }

    /// Decodes the record of an output.
    fn output(&mut self, tag: u8) -> Result<EventKind<'a>, Malformed> {
        Ok(match tag {
            tag::SEND => {
                let (kind, group) = (self.fields.u8()?, self.fields.u32()?);
                let (to, first) = (self.fields.u64()?, self.fields.u64()?);
                let frame = self.fields.block()?;
                let mut messages = Vec::new();
                for node in seedfast_boundary::PeerSet(to).iter() {
                    messages.push(self.sent(first + messages.len() as u64, node.0)?);
                }
                EventKind::Send { kind, group, frame, messages }
            }
            tag::SET_TIMER => EventKind::SetTimer { id: self.fields.u16()?, due: self.due()? },
            tag::SUBMIT => {
                let op = self.op()?;
                let (device, durable) = (self.fields.u8()?, self.fields.u8()? != 0);
                let count = self.fields.u16()?;
                let mut steps = Vec::new();
                for _ in 0..count {
                    steps.push(match self.fields.u8()? {
                        0 => TracedStep::Write { at: self.fields.u64()?, bytes: self.fields.block()? },
                        1 => TracedStep::Barrier,
                        2 => TracedStep::Drain,
                        3 => TracedStep::Persist(self.range()?),
                        _ => return Err(Malformed),
                    });
                }
                EventKind::Submit { op, device, durable, steps }
            }
            tag::READ => EventKind::Read { op: self.op()?, device: self.fields.u8()?, range: self.range()? },
            tag::RESPOND => {
                let (connection, message) = (self.fields.u64()?, self.fields.u64()?);
                let bytes = self.fields.block()?;
                EventKind::Respond { connection, sent: self.sent(message, 255)?, bytes }
            }
            tag::OBSERVE => EventKind::Observe { kind: self.fields.u8()?, bytes: self.fields.block()? },
            tag::REMOTE => {
                use RemoteAction::{Grant, Revoke, Write, WriteAndFlush};
                let (op, action) = (self.op()?, self.one_of([Grant, Revoke, Write, WriteAndFlush])?);
                let (peer, region, range) = (self.fields.u8()?, self.fields.u32()?, self.range()?);
                EventKind::Remote { op, action, peer, region, range, bytes: self.fields.block()? }
            }
            tag::PEER => {
                let (node, known) = (self.fields.u8()?, self.fields.u8()? != 0);
                let address = self.fields.block()?;
                EventKind::Peer { node, address: known.then_some(address) }
            }
            tag::HALT => EventKind::Halt { why: self.fields.block()? },
            _ => return Err(Malformed),
        })
    }

    /// Decodes the record of a client.
    fn client(&mut self, tag: u8) -> Result<EventKind<'a>, Malformed> {
        Ok(match tag {
            tag::CLIENT_START => EventKind::ClientStart { entropy: self.fields.bytes(32)? },
            tag::CLIENT_RESPONSE => {
                EventKind::ClientResponse { connection: self.fields.u64()?, message: self.fields.u64()? }
            }
            tag::CLIENT_CLOSED => EventKind::ClientClosed { connection: self.fields.u64()? },
            tag::CLIENT_TIMER => EventKind::ClientTimer { id: self.fields.u16()? },
            tag::CLIENT_REQUEST => {
                let to = self.fields.u8()?;
                let (connection, session) = (self.fields.u64()?, self.fields.u64()?);
                let (sequence, message) = (self.fields.u64()?, self.fields.u64()?);
                let bytes = self.fields.block()?;
                EventKind::ClientRequest {
                    connection,
                    session,
                    sequence,
                    sent: self.sent(message, to)?,
                    bytes,
                }
            }
            tag::CLIENT_CLOSE => {
                let (to, connection) = (self.fields.u8()?, self.fields.u64()?);
                let message = self.fields.u64()?;
                EventKind::ClientClose { connection, sent: self.sent(message, to)? }
            }
            tag::CLIENT_SET_TIMER => EventKind::ClientSetTimer { id: self.fields.u16()?, due: self.due()? },
            _ => return Err(Malformed),
        })
    }

    /// Decodes a record of the world, or one of a node that is neither a turn nor an output.
    fn world(&mut self, tag: u8) -> Result<(Actor, u32, EventKind<'a>), Malformed> {
        Ok(match tag {
            tag::STOPPED => {
                let message = self.fields.u64()?;
                let why = match self.fields.u8()? {
                    stop::CUT => "cut",
                    stop::NODE_DOWN => "the node is down",
                    stop::CLOGGED => "clogged, held",
                    stop::CONNECTION_GONE => "the connection is gone",
                    _ => return Err(Malformed),
                };
                (Actor::World, 0, EventKind::Stopped { message, why })
            }
            tag::FAULT => {
                let (number, target) = (self.fields.u32()?, self.fields.u8()?);
                let text = self.text()?;
                (
                    Actor::World,
                    0,
                    EventKind::Fault { number, target: (target != 255).then_some(target), text },
                )
            }
            tag::FAULT_ENDED => (Actor::World, 0, EventKind::FaultEnded { number: self.fields.u32()? }),
            tag::DOWN => {
                let (node, incarnation) = (self.fields.u8()?, self.fields.u32()?);
                let (power, dropped) = (self.fields.u8()? != 0, self.fields.u32()?);
                (Actor::Node(node), incarnation, EventKind::Down { power, dropped })
            }
            tag::IMAGE => {
                let (node, device, count) = (self.fields.u8()?, self.fields.u8()?, self.fields.u32()?);
                let mut writes = Vec::new();
                for _ in 0..count {
                    let (op, step, at) = (self.op()?, self.fields.u16()?, self.fields.u64()?);
                    let units = self.fields.u32()?;
                    let survived = self.fields.bytes(units.div_ceil(8) as usize)?;
                    writes.push(ImageWrite { op, step, at, units, survived });
                }
                (Actor::Node(node), 0, EventKind::Image { device, writes })
            }
            tag::WRITE_LANDED | tag::DURABLE | tag::VANISHED => {
                let (node, device) = (self.fields.u8()?, self.fields.u8()?);
                let (op, step) = (self.op()?, self.fields.u16()?);
                let what = match tag {
                    tag::WRITE_LANDED => EventKind::Landed { device, op, step },
                    tag::DURABLE => EventKind::Durable { device, op, step },
                    _ => EventKind::Vanished { device, op, step },
                };
                (Actor::Node(node), op.incarnation.0, what)
            }
            tag::PLACED => {
                let (node, incarnation) = (self.fields.u8()?, self.fields.u32()?);
                let (from, op) = (self.fields.u8()?, self.op()?);
                let placement = self.one_of([Placement::Part, Placement::Whole, Placement::Durable])?;
                (Actor::Node(node), incarnation, EventKind::Placed { from, op, placement })
            }
            tag::VERDICT => {
                (Actor::World, 0, EventKind::Verdict { invariant: self.text()?, what: self.text()? })
            }
            _ => return Err(Malformed),
        })
    }

    fn event(&mut self) -> Result<Event<'a>, Malformed> {
        let offset = self.fields.position() as u64;
        let tag = self.fields.u8()?;
        let (at, who, incarnation, what) = match tag {
            tag::SLOW_TURN_ENDED | 0x10..=0x19 => {
                let (at, node, incarnation) = (self.at()?, self.fields.u8()?, self.fields.u32()?);
                self.turn = (at, Actor::Node(node), incarnation);
                let what = if tag == tag::SLOW_TURN_ENDED {
                    EventKind::SlowTurnEnded
                } else {
                    let monotonic = self.at()?;
                    let wall = WallTime(self.fields.u64()? as i64);
                    EventKind::Turn { local: Now { monotonic, wall }, reason: self.reason(tag)? }
                };
                (at, Actor::Node(node), incarnation, what)
            }
            0x20..=0x2f => {
                let (at, who, incarnation) = self.turn;
                (at, who, incarnation, self.output(tag)?)
            }
            0x40..=0x4f => {
                let (at, client) = (self.at()?, self.fields.u8()?);
                (at, Actor::Client(client), 0, self.client(tag)?)
            }
            _ => {
                let at = self.at()?;
                let (who, incarnation, what) = self.world(tag)?;
                (at, who, incarnation, what)
            }
        };
        self.index += 1;
        Ok(Event { index: self.index, offset, at, who, incarnation, what })
    }
}

impl<'a> Iterator for TraceReader<'a> {
    type Item = Result<Event<'a>, Malformed>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.failed || self.fields.remaining() == 0 {
            return None;
        }
        let event = self.event();
        self.failed = event.is_err();
        Some(event)
    }
}
