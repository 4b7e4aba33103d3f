//! Reads a recording, block by block, as far as it is intact.

use super::block::{BlockHeader, HEAD};
use super::record::RecordingEntries;
use super::{MAGIC, RecordingEntry};
use crate::buffer::Buffer;
use alloc::vec::Vec;
use core::convert::Infallible;
use core::fmt;

/// The source of a recording's bytes.
pub trait RecordingSource {
    /// The error of a failed read.
    type Error;

    /// Appends the next `count` bytes; fewer only at the end.
    ///
    /// # Errors
    /// The bytes cannot be read.
    fn read(&mut self, into: &mut Vec<u8>, count: usize) -> Result<(), Self::Error>;
}

impl RecordingSource for &[u8] {
    type Error = Infallible;

    fn read(&mut self, into: &mut Vec<u8>, count: usize) -> Result<(), Infallible> {
        let (taken, rest) = self.split_at(count.min(self.len()));
        into.extend_from_slice(taken);
        *self = rest;
        Ok(())
    }
}

/// Why a recording cannot be read any further.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unreadable<E> {
    /// The bytes cannot be read from the source.
    Source(E),
    /// The bytes do not begin like a recording.
    NotOne,
    /// The recording has a version of the format that this build does not support. If that is the version of this
    /// build, a block matches its checksum and has contents that this build does not know.
    Version(u8),
    /// A block that was written completely is damaged.
    Damaged {
        /// The offset of the block in bytes.
        at: u64,
    },
    /// The last block is incomplete: the process that wrote it was killed, or is still writing.
    Torn {
        /// The offset of the block in bytes.
        at: u64,
    },
}

impl<E: fmt::Display> fmt::Display for Unreadable<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unreadable::Source(why) => write!(f, "it cannot be read: {why}"),
            Unreadable::NotOne => f.write_str("it is not a recording: it does not begin like one"),
            Unreadable::Version(version) if *version == MAGIC[7] => f.write_str(
                "it is intact and has a format that this build does not know: replay it with the build that recorded it",
            ),
            Unreadable::Version(version) => {
                write!(f, "it is a recording of format {version}, and this build reads format {}: replay it with the build that \
                 recorded it", MAGIC[7])
            }
            Unreadable::Damaged { at } => {
                write!(f, "it is damaged at byte {at}: what follows cannot be replayed")
            }
            Unreadable::Torn { at } => write!(
                f,
                "its last block, at byte {at}, is incomplete: the process that wrote it was killed, or still writes"
            ),
        }
    }
}

/// Reads a recording from its beginning.
pub struct TurnReader<S> {
    source: S,
    /// The offset of the next block.
    at: u64,
    number: u32,
    header: Vec<u8>,
    records: RecordingEntries,
}

impl<S: RecordingSource> TurnReader<S> {
    /// Reads the header.
    ///
    /// # Errors
    /// The bytes are not a recording, or its header cannot be read.
    pub fn open(mut source: S) -> Result<Self, Unreadable<S::Error>> {
        let mut magic = Vec::new();
        source.read(&mut magic, MAGIC.len()).map_err(Unreadable::Source)?;
        if magic != MAGIC {
            return Err(match magic.split_last() {
                Some((version, name)) if name == &MAGIC[..7] => Unreadable::Version(*version),
                _ if MAGIC.starts_with(&magic) => Unreadable::Torn { at: 0 },
                _ => Unreadable::NotOne,
            });
        }
        let at = magic.len() as u64;
        let content = content(&mut source, at, 0)?.ok_or(Unreadable::Torn { at })?;
        let next = at + (HEAD + content.len()) as u64;
        let records = RecordingEntries::new(Buffer::new());
        Ok(TurnReader { source, at: next, number: 0, header: content, records })
    }

    /// The encoded parameters from which the process was created.
    pub fn header(&self) -> &[u8] {
        &self.header
    }

    /// Whether the turn that was just read was still running when its block was written.
    pub fn was_running(&self) -> bool {
        self.records.ends_with_clocks()
    }

    /// Returns the next record; `None` if the bytes end after a complete block.
    ///
    /// # Errors
    /// The next block is torn, damaged or cannot be read. Everything before it was intact.
    pub fn record(&mut self) -> Result<Option<RecordingEntry>, Unreadable<S::Error>> {
        loop {
            match self.records.next() {
                Ok(None) => {}
                Ok(record) => return Ok(record),
                Err(_) => return Err(Unreadable::Version(MAGIC[7])),
            }
            self.number += 1;
            let Some(content) = content(&mut self.source, self.at, self.number)? else { return Ok(None) };
            self.at += (HEAD + content.len()) as u64;
            self.records = RecordingEntries::new(Buffer::from(content));
        }
    }
}

/// Returns the content of block `number`, which begins at `at`; `None` at the end.
fn content<S: RecordingSource>(
    source: &mut S,
    at: u64,
    number: u32,
) -> Result<Option<Vec<u8>>, Unreadable<S::Error>> {
    let mut bytes = Vec::new();
    source.read(&mut bytes, HEAD).map_err(Unreadable::Source)?;
    if bytes.is_empty() {
        return Ok(None);
    }
    let Some(head) = bytes.first_chunk::<HEAD>() else { return Err(Unreadable::Torn { at }) };
    let Some(head) = BlockHeader::read(head, number) else {
        // A power loss may leave zeros where the file had been extended.
        while bytes.iter().all(|byte| *byte == 0) {
            bytes.clear();
            source.read(&mut bytes, 64 << 10).map_err(Unreadable::Source)?;
            if bytes.is_empty() {
                return Err(Unreadable::Torn { at });
            }
        }
        return Err(Unreadable::Damaged { at });
    };
    bytes.clear();
    source.read(&mut bytes, head.length).map_err(Unreadable::Source)?;
    if bytes.len() < head.length {
        return Err(Unreadable::Torn { at });
    }
    if head.holds(&bytes) { Ok(Some(bytes)) } else { Err(Unreadable::Damaged { at }) }
}
