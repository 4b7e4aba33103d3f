//! A recording of one run of a process: all its inputs, and a hash of all its outputs.
//!
//! The state of a process follows from its construction, [`Start`](seedfast_boundary::Start) and the inputs (`docs/internals/boundary.md`,
//! "Determinism"). So a recorder, which observes a [`drive`](crate::runtime::drive::drive), stores the construction in
//! a header and then each input with the clocks of its turn. A reader reads them back, and a
//! [`Replay`] passes them to a new process and compares the hash of its outputs turn by turn.
//!
//! `docs/operating/recording.md` specifies the format. A recording is a sequence of checksummed blocks, each of whole bursts
//! unless a burst is very long. If the process is killed while it writes, at most the last block is torn, and
//! everything before it can be replayed.

mod block;
mod input;
mod output;
mod protocol;
mod reading;
mod record;
mod recorder;
mod replay;

pub use block::seal;
pub use reading::{RecordingSource, Unreadable};
pub use record::{RecordingEnd, RecordingEntry};
pub use recorder::Sink;
pub use replay::{Replay, ReplayDifference, ReplayedTurn};

/// The first bytes of every recording; the last of them is the version of the format.
pub const MAGIC: [u8; 8] = *b"SEEDREC\x01";

/// What the other crates of Seedfast need. It may change in any release.
#[doc(hidden)]
pub mod __private {
    pub use super::protocol::{ProtocolHeader, text};
    pub use super::reading::TurnReader;
    pub use super::recorder::TurnRecorder;
}
