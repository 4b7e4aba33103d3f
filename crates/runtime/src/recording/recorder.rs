//! Records a process while it is driven, and passes the recording to a sink in blocks.

use super::block::HEAD;
use super::{MAGIC, RecordingEnd, input, output, record};
use crate::input::Input;
use crate::output::Output;
use crate::runtime::drive::Tap;
use crate::time::{Duration, Instant, Now};
use alloc::vec::Vec;

/// Length in bytes from which a block is passed to the sink, at the end of the burst.
const BLOCK: usize = 512 << 10;
/// Age from which a block is passed to the sink, at the end of the burst. It limits what is lost if the process is
/// killed.
const OLDEST: Duration = Duration::from_millis(100);
/// Length in bytes from which a block is passed to the sink within a burst. This happens after a turn, so that no
/// record is split.
const MOST: usize = 64 << 20;

/// Stores the blocks of a recording.
pub trait Sink {
    /// Number of bytes before the next block that belong to the sink, for a file that is written in whole pages.
    fn front(&self) -> usize {
        0
    }

    /// Takes `block`, in which the 24 bytes after the sink's [`front`](Self::front) are reserved for
    /// [`seal`](super::seal), and leaves a vector for the next block, a used one if there is one. It never waits.
    ///
    /// # Errors
    /// Why the sink accepts no more blocks; `block` was not taken. A call to [`last`](Self::last) follows.
    fn take(&mut self, block: &mut Vec<u8>) -> Result<(), RecordingEnd>;

    /// Takes the small last block, regardless of all limits.
    fn last(&mut self, block: Vec<u8>);
}

/// The flight recorder of one run of a process. A turn needs no allocation once the buffers have grown.
///
/// If it is dropped without [`finish`](Self::finish), as when the process panics, it passes on what it has: the
/// recording then has no end record, and its last turn is the one that panicked.
pub struct TurnRecorder<S: Sink> {
    sink: S,
    block: Vec<u8>,
    /// The offset of the content in `block`.
    content: usize,
    scratch: Vec<u8>,
    now: Now,
    /// The reading of the clock when the block was started.
    begun: Option<Instant>,
    turns: u64,
    hash: u64,
    /// Number of turns and hash of what was passed to the sink.
    kept: (u64, u64),
    /// Whether the outputs of the last input are still to come.
    is_in_turn: bool,
    /// Bytes at the start of the content that complete the last turn of the previous block, if it ended within one.
    continued: Option<usize>,
    ended: Option<RecordingEnd>,
}

impl<S: Sink> TurnRecorder<S> {
    /// Starts a recording. The sink must write [`MAGIC`] before its first block.
    pub fn new(header: &[u8], sink: S) -> Self {
        let mut recorder = TurnRecorder {
            sink,
            block: Vec::with_capacity(BLOCK + (BLOCK >> 2)),
            content: 0,
            scratch: Vec::new(),
            now: Now::default(),
            begun: None,
            turns: 0,
            hash: u64::from_le_bytes(MAGIC),
            kept: (0, u64::from_le_bytes(MAGIC)),
            is_in_turn: false,
            continued: None,
            ended: None,
        };
        recorder.clear();
        recorder.block.extend_from_slice(header);
        recorder.hand_over();
        recorder
    }

    /// Why the recording has ended; `None` while it continues.
    pub fn ended(&self) -> Option<RecordingEnd> {
        self.ended
    }

    /// Ends the recording, because the process has ended for this reason.
    pub fn finish(&mut self, why: RecordingEnd) {
        self.hand_over();
        self.end(why);
    }

    /// Passes the turns so far to the sink.
    pub fn hand_over(&mut self) {
        if self.ended.is_some() || self.block.len() <= self.content {
            return;
        }
        match self.sink.take(&mut self.block) {
            Ok(()) => {
                self.kept = (self.turns, self.hash);
                self.clear();
                self.begun = None;
                self.continued = self.is_in_turn.then_some(0);
            }
            Err(why) => self.end(why),
        }
    }

    /// Number of turns that have begun.
    pub fn turns(&self) -> u64 {
        self.turns
    }

    /// Passes the turns so far to the sink, on behalf of a thread that is idle, hangs or has crashed. If that thread is in
    /// a turn, a record of the clocks after its input says so.
    pub fn rescue(&mut self) {
        if self.ended.is_none() && self.is_in_turn && self.block.len() > self.content {
            record::put_clocks(&mut self.block, self.now);
        }
        self.hand_over();
    }

    /// Starts the next block in the same buffer.
    fn clear(&mut self) {
        self.content = self.sink.front() + HEAD;
        self.block.clear();
        self.block.resize(self.content, 0);
    }

    /// Ends the recording after what was passed to the sink.
    fn end(&mut self, why: RecordingEnd) {
        if self.ended.is_some() {
            return;
        }
        self.ended = Some(why);
        let mut last = core::mem::take(&mut self.block);
        last.truncate(self.content + self.continued.unwrap_or(0));
        record::put_end(&mut last, why, self.kept.0, self.kept.1);
        self.sink.last(last);
    }
}

impl<S: Sink> Tap for TurnRecorder<S> {
    fn input(&mut self, now: Now, input: &Input) {
        if self.ended.is_some() {
            return;
        }
        // All turns of a burst have the same readings, which are recorded once.
        if self.begun.is_none() || self.now != now {
            record::put_clocks(&mut self.block, now);
            self.now = now;
        }
        self.begun.get_or_insert(now.monotonic);
        self.turns += 1;
        self.is_in_turn = true;
        input::put(&mut self.block, input);
    }

    fn outputs(&mut self, outputs: &[Output]) {
        if self.ended.is_some() {
            return;
        }
        let count = output::count(outputs);
        let is_rescued = self.kept.0 == self.turns;
        // A rescued turn looks unfinished until a record follows it.
        if count > 0 || is_rescued {
            self.hash = output::hash(self.hash, outputs, &mut self.scratch);
            record::put_outputs(&mut self.block, count, self.hash);
        }
        self.is_in_turn = false;
        if is_rescued {
            // The sink has this turn's input, so an end record must follow its outputs.
            self.continued = Some(self.block.len() - self.content);
            self.kept.1 = self.hash;
        }
        if self.block.len() >= MOST {
            self.hand_over();
        }
    }

    fn burst(&mut self) {
        let old = self.begun.is_some_and(|begun| self.now.monotonic.since(begun) >= OLDEST);
        if old || self.continued.is_some() || self.block.len() >= BLOCK {
            self.hand_over();
        }
    }
}

impl<S: Sink> Drop for TurnRecorder<S> {
    fn drop(&mut self) {
        self.hand_over();
    }
}
