//! A recording of one run of a process: all its inputs, and a hash of all its outputs.
//!
//! The state of a process follows from its construction, [`Start`](crate::Start) and the inputs (`docs/internals/boundary.md`,
//! "Determinism"). So a [`Recorder`], which observes a [`drive`](crate::runtime::drive::drive), stores the construction in
//! a [`RecordingHeader`] and then each input with the clocks of its turn. [`RecordingReader`] reads them back, and a
//! [`Replay`] passes them to a new process and compares the hash of its outputs turn by turn.
//!
//! `docs/operating/recording.md` specifies the format. A recording is a sequence of checksummed blocks, each of whole bursts
//! unless a burst is very long. If the process is killed while it writes, at most the last block is torn, and
//! everything before it can be replayed.

mod block;
mod header;
mod input;
mod output;
mod reading;
mod record;
mod recorder;
mod replay;

pub use crate::compat::names::recording::*;
pub use block::seal;
pub use header::RecordingHeader;
pub use reading::{RecordingReader, RecordingSource, Unreadable};
pub use record::{RecordingEnd, RecordingEntry};
pub use recorder::{Recorder, Sink};
pub use replay::{Replay, ReplayDifference, ReplayedTurn};

/// The first bytes of every recording; the last of them is the version of the format.
pub const MAGIC: [u8; 8] = *b"SEEDREC\x01";

#[cfg(test)]
mod tests;
