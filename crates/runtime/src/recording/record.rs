//! The records of a block.

use super::input;
use crate::buffer::Buffer;
use crate::codec::{Malformed, Reader, Write};
use crate::input::Input;
use crate::time::{Instant, Now, WallTime};
use alloc::vec::Vec;
use core::fmt;

/// The clocks of the turns that follow in this block.
const CLOCKS: u8 = 0x01;
/// The length of that record in bytes.
const CLOCKS_LENGTH: usize = 17;
/// The outputs of the previous turn.
const OUTPUTS: u8 = 0x02;
/// The end of the recording.
const END: u8 = 0x03;

/// One record of a recording.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordingEntry {
    /// A turn.
    Turn {
        /// The readings of the clocks in this turn.
        now: Now,
        /// The input of this turn.
        input: Input,
    },
    /// The outputs of the previous turn. A turn without this record had none.
    Outputs {
        /// Number of outputs, without observations.
        count: u32,
        /// The hash of the outputs of this turn and of all turns before it.
        hash: u64,
    },
    /// The recording was ended deliberately.
    End {
        /// The reason.
        why: RecordingEnd,
        /// Number of turns.
        turns: u64,
        /// The hash of all their outputs.
        hash: u64,
    },
}

/// Why a recording was ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecordingEnd {
    /// The process was stopped.
    Stopped,
    /// The process halted.
    Halted,
    /// The recording has reached its limit.
    Full,
    /// The sink of the recording was slower than the process, which does not wait for it.
    TooSlow,
    /// The sink of the recording failed.
    Failed,
}

impl fmt::Display for RecordingEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            RecordingEnd::Stopped => "the replica was asked to end",
            RecordingEnd::Halted => "the replica halted",
            RecordingEnd::Full => "the recording had reached its limit; the replica continued",
            RecordingEnd::TooSlow => {
                "the recording could not be written as fast as the replica ran; the replica continued"
            }
            RecordingEnd::Failed => "the recording could not be written; the replica continued",
        })
    }
}

pub(super) fn put_clocks(bytes: &mut Vec<u8>, now: Now) {
    bytes.u8(CLOCKS);
    bytes.u64(now.monotonic.as_nanos());
    bytes.u64(now.wall.0 as u64);
}

pub(super) fn put_outputs(bytes: &mut Vec<u8>, count: u32, hash: u64) {
    bytes.u8(OUTPUTS);
    bytes.u32(count);
    bytes.u64(hash);
}

pub(super) fn put_end(bytes: &mut Vec<u8>, why: RecordingEnd, turns: u64, hash: u64) {
    bytes.u8(END);
    bytes.u8(match why {
        RecordingEnd::Stopped => 0,
        RecordingEnd::Halted => 1,
        RecordingEnd::Full => 2,
        RecordingEnd::TooSlow => 3,
        RecordingEnd::Failed => 4,
    });
    bytes.u64(turns);
    bytes.u64(hash);
}

/// Reads the records of one block.
pub(super) struct RecordingEntries {
    content: Buffer,
    at: usize,
    now: Now,
}

impl RecordingEntries {
    pub(super) fn new(content: Buffer) -> Self {
        RecordingEntries { content, at: 0, now: Now::default() }
    }

    /// Whether only a record of the clocks is left.
    pub(super) fn ends_with_clocks(&self) -> bool {
        self.content.len() - self.at == CLOCKS_LENGTH && self.content[self.at] == CLOCKS
    }

    /// Returns the next record; `None` at the end of the block.
    pub(super) fn next(&mut self) -> Result<Option<RecordingEntry>, Malformed> {
        let rest = self.content.slice(self.at, self.content.len());
        let mut reader = Reader::new(&rest);
        let mut record = None;
        while record.is_none() && reader.remaining() > 0 {
            record = match reader.u8()? {
                CLOCKS => {
                    let monotonic = Instant::from_nanos(reader.u64()?);
                    self.now = Now { monotonic, wall: WallTime(reader.u64()? as i64) };
                    None
                }
                OUTPUTS => Some(RecordingEntry::Outputs { count: reader.u32()?, hash: reader.u64()? }),
                END => {
                    let why = match reader.u8()? {
                        0 => RecordingEnd::Stopped,
                        1 => RecordingEnd::Halted,
                        2 => RecordingEnd::Full,
                        3 => RecordingEnd::TooSlow,
                        4 => RecordingEnd::Failed,
                        _ => return Err(Malformed),
                    };
                    Some(RecordingEntry::End { why, turns: reader.u64()?, hash: reader.u64()? })
                }
                tag => {
                    Some(RecordingEntry::Turn { now: self.now, input: input::take(tag, &mut reader, &rest)? })
                }
            };
        }
        self.at += reader.position();
        Ok(record)
    }
}
