//! A register on two nodes: a primary, which serves clients, and a backup. Both store the value in memory only. After
//! a crash, a node fetches the value from the other one, so the register survives any number of crashes, one at a time.
//!
//! Clients number their writes, and the highest number wins, so a repeated write has no effect. The primary responds to
//! a write when the backup has stored it, and reads return the highest write that the backup is known to have. Messages
//! are repeated until they are acknowledged, because the network may lose, duplicate and reorder them.
//!
//! `tests/register.rs` tests it under crashes.
#![forbid(unsafe_code)]

use seedfast_boundary::codec::{Malformed, Reader};
use seedfast_boundary::{
    Buffer, ConnectionId, Duration, GroupId, Incarnation, Input, Kind, NodeId, Now, Outbox, PeerSet, Process,
    TimerId,
};

/// The node that serves clients.
pub const PRIMARY: NodeId = NodeId(0);
/// The node that stores a copy.
pub const BACKUP: NodeId = NodeId(1);

/// Store this write: its number.
const COPY: Kind = Kind(1);
/// The highest write stored: its number.
const HAVE: Kind = Kind(2);
/// Request for the highest write: the incarnation that sends it.
const FETCH: Kind = Kind(3);
/// Response to [`FETCH`]: the incarnation that requested it, and the number of the highest write.
const STATE: Kind = Kind(4);

const REPEAT: TimerId = TimerId(1);
const REPEAT_EVERY: Duration = Duration::from_millis(5);

/// When the primary responds to a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// When the backup has stored it.
    OnceCopied,
    /// Immediately. This is a bug: the write is lost if the primary crashes before the backup has it.
    AtOnce,
}

/// One incarnation of one of the two nodes.
#[derive(Debug)]
pub struct Register {
    answer: Answer,
    me: NodeId,
    incarnation: Incarnation,
    /// The highest write stored; `None` after a restart until the other node has sent it.
    newest: Option<u64>,
    /// On the primary: the highest write that the backup is known to have.
    copied: u64,
    /// Writes that wait for the backup.
    waiting: Vec<(u64, ConnectionId)>,
}

impl Register {
    /// Creates a node that has not started.
    pub fn new(answer: Answer) -> Self {
        Register {
            answer,
            me: PRIMARY,
            incarnation: Incarnation(0),
            newest: None,
            copied: 0,
            waiting: Vec::new(),
        }
    }

    fn send(&self, kind: Kind, numbers: &[u64], out: &mut Outbox) {
        let mut frame = out.buffer();
        numbers.iter().for_each(|number| frame.extend(number.to_le_bytes()));
        out.send(PeerSet::first(2).without(self.me), kind, GroupId(0), frame.freeze());
    }

    /// Sends every message again that was not acknowledged, and sets the timer for the next repetition.
    fn repeat(&mut self, now: Now, out: &mut Outbox) {
        match self.newest {
            None => self.send(FETCH, &[u64::from(self.incarnation.0)], out),
            Some(newest) if self.me == PRIMARY && self.copied < newest => self.send(COPY, &[newest], out),
            Some(_) => {}
        }
        out.timer(REPEAT, Some(now.monotonic + REPEAT_EVERY));
    }

    /// Processes a client's request: the number of a write, or nothing for a read. A restarted node ignores requests
    /// until it has fetched the value.
    fn request(&mut self, bytes: &[u8], connection: ConnectionId, out: &mut Outbox) {
        let (PRIMARY, Some(newest)) = (self.me, self.newest) else { return };
        let mut fields = Reader::new(bytes);
        match fields.u64() {
            Err(Malformed) => respond(connection, self.copied, out),
            Ok(write) => {
                self.newest = Some(newest.max(write));
                self.waiting.push((write, connection));
                if self.answer == Answer::AtOnce {
                    self.copied = newest.max(write);
                }
                self.send(COPY, &[newest.max(write)], out);
                self.respond_to_waiting(out);
            }
        }
    }

    fn respond_to_waiting(&mut self, out: &mut Outbox) {
        let copied = self.copied;
        self.waiting.retain(|(write, connection)| {
            if *write <= copied {
                respond(*connection, *write, out);
            }
            *write > copied
        });
    }

    fn receive(&mut self, kind: Kind, frame: &Buffer, out: &mut Outbox) -> Result<(), Malformed> {
        let mut fields = Reader::new(frame);
        match (kind, self.newest) {
            (COPY, Some(newest)) if self.me == BACKUP => {
                let newest = newest.max(fields.u64()?);
                self.newest = Some(newest);
                self.send(HAVE, &[newest], out);
            }
            (HAVE, Some(_)) if self.me == PRIMARY => {
                self.copied = self.copied.max(fields.u64()?);
                self.respond_to_waiting(out);
            }
            (FETCH, Some(newest)) => self.send(STATE, &[fields.u64()?, newest], out),
            // A response to an earlier incarnation may be older than writes that this incarnation acknowledged later.
            (STATE, None) if fields.u64()? == u64::from(self.incarnation.0) => {
                let newest = fields.u64()?;
                (self.newest, self.copied) = (Some(newest), newest);
                out.sometimes(true, "state-fetched");
            }
            _ => {}
        }
        Ok(())
    }
}

fn respond(connection: ConnectionId, number: u64, out: &mut Outbox) {
    let mut bytes = out.buffer();
    bytes.extend(number.to_le_bytes());
    out.respond(connection, bytes.freeze());
}

impl Process for Register {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        match input {
            Input::Start(start) => {
                (self.me, self.incarnation) = (start.node, start.incarnation);
                // Only the first incarnation can be sure that there is no earlier write.
                self.newest = (self.incarnation == Incarnation(1)).then_some(0);
                self.repeat(now, out);
            }
            Input::Timer { id: REPEAT } => self.repeat(now, out),
            // A frame that is too short was damaged, and is sent again later.
            Input::Receive { kind, frame, .. } => _ = self.receive(kind, &frame, out),
            Input::Request { connection, bytes, .. } => self.request(&bytes, connection, out),
            Input::Closed { connection, .. } => self.waiting.retain(|(_, waits)| *waits != connection),
            _ => {}
        }
    }

    fn describe(&self, kind: Kind, frame: &[u8]) -> Option<String> {
        let mut fields = Reader::new(frame);
        let mut number = || fields.u64().map_or("?".to_owned(), |number| number.to_string());
        match kind {
            COPY => Some(format!("store {}", number())),
            HAVE => Some(format!("stored {}", number())),
            FETCH => Some(format!("incarnation {} requests the highest write", number())),
            STATE => Some(format!("for incarnation {}: {}", number(), number())),
            _ => None,
        }
    }
}
