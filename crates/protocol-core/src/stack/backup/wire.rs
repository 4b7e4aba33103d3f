//! What the command `backup` and a node exchange, in the frames of a client's connection.
//!
//! ```text
//! the command              the node
//! BACK_UP                  BACK_UP, then Ready
//! Pause                    Paused
//! Resume                   Resumed, or Expired; the command may then pause again
//! Copy                     Directory, then each Chunk once, in any order
//! ```
//! The node may send `Refused` in place of any message, and closes the connection then. A message is a tag, its fields, and
//! the XXH3-64 of both. Integers are little-endian, and strings follow their length in four bytes.
//! `protocol/tests/fixtures/backup-1` has one of each.

use super::DeviceChunk;
use seedfast_boundary::Duration;
use seedfast_boundary::checksum::xxh3_64;
use seedfast_boundary::codec::{Malformed, Reader, Write};

/// The request with which a connection becomes that of a backup. It has no checksum, so no protocol decodes it, and an
/// earlier release responds that it is malformed.
pub(crate) const BACK_UP: &[u8] = b"back up, format 1";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BackupRequest {
    /// The node resumes by itself after this lease.
    Pause(Duration),
    Resume,
    Copy,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum BackupReply {
    Ready,
    Paused,
    /// The node was still paused.
    Resumed,
    /// The lease had ended the pause.
    Expired,
    Directory(Box<DirectoryAtCut>),
    Chunk(DeviceChunk),
    /// The cause and the next step, as a sentence about "it".
    Refused(String),
}

/// A data directory without the contents of its journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DirectoryAtCut {
    /// The size of the journal in bytes, and the number of its chunks.
    pub(crate) size: u64,
    pub(crate) chunks: u64,
    /// Whether the process has read or written the journal.
    pub(crate) is_used: bool,
    /// The lines of the identity record, and those of the book.
    pub(crate) record: String,
    pub(crate) book: String,
    pub(crate) files: DirectoryFiles,
}

/// The files that only a start changes. One that does not exist is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DirectoryFiles {
    /// The contents of the file `identity`.
    pub identity: String,
    /// The contents of the file `types`.
    pub types: String,
    /// The contents of the file `settings`.
    pub settings: String,
    /// The number of the node's present incarnation.
    pub incarnation: u32,
}

fn with_checksum(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.u64(xxh3_64(&bytes));
    bytes
}

fn verified(bytes: &[u8]) -> Result<Reader<'_>, Malformed> {
    match bytes.split_last_chunk() {
        Some((body, checksum)) if xxh3_64(body).to_le_bytes() == *checksum => Ok(Reader::new(body)),
        _ => Err(Malformed),
    }
}

fn string(reader: &mut Reader<'_>) -> Result<String, Malformed> {
    str::from_utf8(reader.block()?).map(str::to_owned).map_err(|_| Malformed)
}

impl BackupRequest {
    pub(crate) fn encode(self) -> Vec<u8> {
        let mut bytes = Vec::new();
        match self {
            BackupRequest::Pause(lease) => {
                bytes.u8(1);
                bytes.u64(lease.as_nanos());
            }
            BackupRequest::Resume => bytes.u8(2),
            BackupRequest::Copy => bytes.u8(3),
        }
        with_checksum(bytes)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = verified(bytes)?;
        let request = match reader.u8()? {
            1 => BackupRequest::Pause(Duration::from_nanos(reader.u64()?)),
            2 => BackupRequest::Resume,
            3 => BackupRequest::Copy,
            _ => return Err(Malformed),
        };
        reader.end().map(|()| request)
    }
}

impl BackupReply {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        match self {
            BackupReply::Ready => bytes.u8(1),
            BackupReply::Paused => bytes.u8(2),
            BackupReply::Resumed => bytes.u8(3),
            BackupReply::Expired => bytes.u8(4),
            BackupReply::Directory(directory) => {
                bytes.u8(5);
                directory.encode(&mut bytes);
            }
            BackupReply::Chunk(chunk) => {
                // The checksum must not make a long vector grow.
                bytes.reserve(chunk.bytes.len() + 32);
                bytes.u8(6);
                bytes.u64(chunk.at);
                bytes.block(&chunk.bytes);
            }
            BackupReply::Refused(why) => {
                bytes.u8(7);
                bytes.block(why.as_bytes());
            }
        }
        with_checksum(bytes)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut reader = verified(bytes)?;
        let reply = match reader.u8()? {
            1 => BackupReply::Ready,
            2 => BackupReply::Paused,
            3 => BackupReply::Resumed,
            4 => BackupReply::Expired,
            5 => BackupReply::Directory(Box::new(DirectoryAtCut::decode(&mut reader)?)),
            6 => BackupReply::Chunk(DeviceChunk { at: reader.u64()?, bytes: reader.block()?.to_vec() }),
            7 => BackupReply::Refused(string(&mut reader)?),
            _ => return Err(Malformed),
        };
        reader.end().map(|()| reply)
    }
}

impl DirectoryAtCut {
    fn encode(&self, bytes: &mut Vec<u8>) {
        let DirectoryFiles { identity, types, settings, incarnation } = &self.files;
        bytes.u64(self.size);
        bytes.u64(self.chunks);
        bytes.u8(self.is_used.into());
        for text in [&self.record, &self.book, identity, types, settings] {
            bytes.block(text.as_bytes());
        }
        bytes.u32(*incarnation);
    }

    fn decode(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(DirectoryAtCut {
            size: reader.u64()?,
            chunks: reader.u64()?,
            is_used: reader.u8()? != 0,
            record: string(reader)?,
            book: string(reader)?,
            files: DirectoryFiles {
                identity: string(reader)?,
                types: string(reader)?,
                settings: string(reader)?,
                incarnation: reader.u32()?,
            },
        })
    }
}
