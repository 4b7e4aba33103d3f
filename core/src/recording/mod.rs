//! The recording of one run of a replica: a recording of `seedfast-runtime` that begins with a [`RecordingHeader`].
//!
//! A [`Recorder`] writes it, a [`RecordingReader`] reads it back, and a [`Replay`] passes its turns to a new process.
//! `crates/runtime/src/recording/mod.rs` specifies the format.

mod header;

pub use header::RecordingHeader;
pub use parts::{decode_header, encode_header, rescue, was_running};
pub use seedfast_runtime::recording::{
    MAGIC, RecordingEnd, RecordingEntry, RecordingSource, Replay, ReplayDifference, ReplayedTurn, Sink,
    Unreadable, seal,
};

use crate::runtime::drive::Tap;
use crate::{Input, Now, Output};
use seedfast_runtime::recording::{TurnReader, TurnRecorder};

/// The flight recorder of one run of a replica.
///
/// If it is dropped without [`finish`](Self::finish), as when the process panics, it passes on what it has: the
/// recording then has no end record, and its last turn is the one that panicked.
pub struct Recorder<S: Sink>(TurnRecorder<S>);

impl<S: Sink> Recorder<S> {
    /// Starts a recording. The sink must write [`MAGIC`] before its first block.
    pub fn new(header: &RecordingHeader, sink: S) -> Self {
        Recorder(TurnRecorder::new(&encode_header(header), sink))
    }

    /// Why the recording has ended; `None` while it continues.
    pub fn ended(&self) -> Option<RecordingEnd> {
        self.0.ended()
    }

    /// Ends the recording, because the process has ended for this reason.
    pub fn finish(mut self, why: RecordingEnd) {
        self.0.finish(why);
    }
}

impl<S: Sink> Tap for Recorder<S> {
    fn input(&mut self, now: Now, input: &Input) {
        self.0.input(now, input);
    }

    fn outputs(&mut self, outputs: &[Output]) {
        self.0.outputs(outputs);
    }

    fn burst(&mut self) {
        self.0.burst();
    }
}

// The field would do this too, but the implementation is part of the released interface.
impl<S: Sink> Drop for Recorder<S> {
    fn drop(&mut self) {
        self.0.hand_over();
    }
}

/// Reads the recording of a replica from its beginning.
pub struct RecordingReader<S> {
    header: RecordingHeader,
    turns: TurnReader<S>,
}

impl<S: RecordingSource> RecordingReader<S> {
    /// Reads the header.
    ///
    /// # Errors
    /// The bytes are not a recording, or its header cannot be read.
    pub fn open(source: S) -> Result<Self, Unreadable<S::Error>> {
        let turns = TurnReader::open(source)?;
        let header = RecordingHeader::decode(turns.header()).map_err(|_| Unreadable::Version(MAGIC[7]))?;
        Ok(RecordingReader { header, turns })
    }

    /// The parameters from which the process was created.
    pub fn header(&self) -> &RecordingHeader {
        &self.header
    }

    /// Returns the next record; `None` if the bytes end after a complete block.
    ///
    /// # Errors
    /// The next block is torn, damaged or cannot be read. Everything before it was intact.
    pub fn record(&mut self) -> Result<Option<RecordingEntry>, Unreadable<S::Error>> {
        self.turns.record()
    }
}

mod parts;
#[cfg(test)]
mod tests;
