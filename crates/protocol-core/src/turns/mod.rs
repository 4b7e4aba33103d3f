//! The hidden command `turns`, with which a program runs its nodes for the simulator of a later build, and its format.
//!
//! The format is a promise: every later release runs the programs of this one. `protocol/tests/fixtures/turns-1` pins it.
//!
//! The simulator starts `PROGRAM turns NEWEST_VERSION` with two `channels`, which the program's prints cannot reach. The
//! program sends `MAGIC`, the version that it has chosen (1), and its description. From then on it sends one reply to each
//! call, until a channel closes.
//!
//! A *message* is a length (4) and then facts. A *fact* is a tag (1) and a block. A *block* is a length (4) and that many
//! bytes. Numbers are little-endian. Readers skip facts that they do not know, and bytes after the fields that they know,
//! so a release may add both without a new version. The constants below list the fields of each fact.

pub(crate) mod channels;
pub mod command;
pub(crate) mod description;
pub(crate) mod outputs;

use seedfast_boundary::codec::{Malformed, Reader, Write};
use seedfast_boundary::{Buffer, Input, Instant, Now, WallTime};
use seedfast_runtime::recording::take_input;
use std::io::{self, Read};

/// The name of the hidden command.
pub const COMMAND: &str = "turns";
pub(crate) const MAGIC: [u8; 8] = *b"SEEDTURN";
pub(crate) const VERSION: u8 = 1;
/// Maximum length of a message in bytes.
const MAX_MESSAGE: usize = 1 << 30;

/// The facts of a call. All but the first begin with a node (1).
pub(crate) mod call {
    /// Discards all nodes. Seed (8). It is alone in its call.
    pub(crate) const BEGIN_RUN: u8 = 1;
    /// Formats a device. Records between checkpoints (4, or 0), cluster (16), NVM (1), atomic unit (4), alignment (4),
    /// capacity (8).
    pub(crate) const FORMAT: u8 = 2;
    /// Begins an incarnation. Founders (8), origin (1: founder, spare, lost data), clocks (16), entropy (32), whether turns
    /// are described (1), number of settings (4), of each its name (block) and value (8), and the present members (8).
    pub(crate) const CREATE: u8 = 3;
    /// Timeout of ordered links in nanoseconds (8), whether kinds are those of inner enums (1).
    pub(crate) const MESSAGING: u8 = 4;
    /// Whether it is described (1), clocks (16), and an input as in a recording. It is skipped if the call has had a halt.
    pub(crate) const TURN: u8 = 5;
    // These are queries. Their reply has an `ANSWER`, unless the node has none.
    /// The answer is the text of `describe_state`.
    pub(crate) const STATE: u8 = 6;
    /// The answer is the value of `state_digest` (8).
    pub(crate) const DIGEST: u8 = 7;
    /// The answer is whether `max_down` counts the node as recovering (1).
    pub(crate) const RECOVERING: u8 = 8;
    /// Monotonic time (8). The answer is the reason why the node is not ready.
    pub(crate) const UNREADY: u8 = 9;
}

/// The facts of a reply. `description` has those of the first message.
pub(crate) mod reply {
    /// One output, as `outputs` encodes it.
    pub(crate) const OUTPUT: u8 = 32;
    /// One note for the host, as `outputs` encodes it.
    pub(crate) const NOTE: u8 = 33;
    /// What an operation writes, or a line of a library. Operation (8), text (block).
    pub(crate) const DESCRIBED: u8 = 34;
    /// A panic that has ended the call. Message (block), file (block), line (4), column (4).
    pub(crate) const PANIC: u8 = 35;
    /// The same for the first panic that the node has caught itself.
    pub(crate) const CAUGHT_PANIC: u8 = 36;
    /// The program ends after this reply, because it cannot unwind.
    pub(crate) const EXITS: u8 = 37;
    /// One write of a formatting. Offset (8), bytes (block).
    pub(crate) const WRITE: u8 = 38;
    /// Why a call cannot be executed (block).
    pub(crate) const ERROR: u8 = 39;
    /// The answer to a query (block).
    pub(crate) const ANSWER: u8 = 40;
}

/// A message that is being written.
pub(crate) struct FactWriter(Vec<u8>);

impl Default for FactWriter {
    fn default() -> Self {
        FactWriter(vec![0; 4])
    }
}

impl FactWriter {
    pub(crate) fn add(&mut self, tag: u8, fill: impl FnOnce(&mut Vec<u8>)) {
        self.0.bytes(&[tag, 0, 0, 0, 0]);
        let start = self.0.len();
        fill(&mut self.0);
        self.set_length_before(start);
    }

    fn set_length_before(&mut self, start: usize) {
        let length = (self.0.len() - start) as u32;
        self.0[start - 4..start].copy_from_slice(&length.to_le_bytes());
    }

    /// Sends the message, and begins the next.
    pub(crate) fn send(&mut self, mut to: impl io::Write) -> io::Result<()> {
        self.set_length_before(4);
        let result = to.write_all(&self.0);
        self.0.truncate(4);
        result
    }
}

/// The facts of a message that was received, each after its tag.
pub(crate) type ReceivedFacts = Vec<(u8, Buffer)>;

pub(crate) fn receive(from: &mut impl Read) -> io::Result<ReceivedFacts> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    let length = u32::from_le_bytes(length) as usize;
    if length > MAX_MESSAGE {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut message = vec![0; length];
    from.read_exact(&mut message)?;
    split_facts(&message.into()).map_err(|Malformed| io::ErrorKind::InvalidData.into())
}

fn split_facts(message: &Buffer) -> Result<ReceivedFacts, Malformed> {
    let mut reader = Reader::new(message);
    let mut facts = Vec::new();
    while reader.remaining() > 0 {
        facts.push((reader.u8()?, reader.block_of(message)?));
    }
    Ok(facts)
}

pub(crate) fn take_text(reader: &mut Reader<'_>) -> Result<String, Malformed> {
    Ok(String::from_utf8_lossy(reader.block()?).into_owned())
}

pub(crate) fn put_clocks(bytes: &mut Vec<u8>, now: Now) {
    bytes.u64(now.monotonic.as_nanos());
    bytes.u64(now.wall.0.cast_unsigned());
}

fn take_clocks(reader: &mut Reader<'_>) -> Result<Now, Malformed> {
    Ok(Now { monotonic: Instant::from_nanos(reader.u64()?), wall: WallTime(reader.u64()?.cast_signed()) })
}

fn take_turn(reader: &mut Reader<'_>, fact: &Buffer) -> Result<(Now, Input), Malformed> {
    Ok((take_clocks(reader)?, take_input(reader.u8()?, reader, fact)?))
}
