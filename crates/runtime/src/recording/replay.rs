//! Passes recorded turns to a new process, and compares its outputs.

use super::{MAGIC, RecordingEntry, output};
use crate::input::Input;
use crate::outbox::Outbox;
use crate::output::Output;
use crate::process::Process;
use crate::time::Now;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

/// A turn that was replayed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayedTurn {
    /// Its number, from 1.
    pub number: u64,
    /// The readings of the clocks in this turn.
    pub now: Now,
    /// The input of this turn.
    pub input: Input,
    /// The outputs in the replay, without observations.
    pub outputs: Vec<Output>,
}

/// A turn whose outputs differ from the recorded ones, or an end record that does not match the turns before it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayDifference {
    /// The turn in the replay.
    pub turn: ReplayedTurn,
    /// Number of outputs that were recorded.
    pub recorded: u32,
    /// The number of turns and the hash in the end record, if that is what differs. `turn` is then the last turn.
    pub end: Option<(u64, u64)>,
}

impl fmt::Display for ReplayDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (number, here, recorded) = (self.turn.number, self.turn.outputs.len(), self.recorded);
        match self.end {
            Some((turns, _)) if turns != number => {
                return write!(f, "the end is marked behind turn {turns}, and {number} turns were recorded");
            }
            Some((_, hash)) => {
                return write!(
                    f,
                    "the end is marked with hash {hash:016x}, and turn {number} has another one"
                );
            }
            None => {}
        }
        write!(f, "turn {number} has {here} outputs here, and {recorded} were recorded")?;
        if here as u32 == recorded { f.write_str(", which were others") } else { Ok(()) }
    }
}

/// A process that replays a recorded run.
pub struct Replay<P> {
    process: P,
    out: Outbox,
    spare: Vec<Output>,
    scratch: Vec<u8>,
    turn: Option<ReplayedTurn>,
    /// Whether the last turn's outputs were compared.
    compared: bool,
    turns: u64,
    hash: u64,
}

impl<P: Process> Replay<P> {
    /// Creates a replay by `process`, which was created from the recording's header and has not started.
    pub fn new(process: P) -> Self {
        Replay {
            process,
            // The state never depends on whether observations are recorded.
            out: Outbox::new(false),
            spare: Vec::new(),
            scratch: Vec::new(),
            turn: None,
            compared: true,
            turns: 0,
            hash: u64::from_le_bytes(MAGIC),
        }
    }

    /// Replays the next record.
    ///
    /// # Errors
    /// The first turn whose outputs are not those that were recorded, or an end record that does not match the turns.
    pub fn take(&mut self, record: RecordingEntry) -> Result<(), Box<ReplayDifference>> {
        match record {
            RecordingEntry::Turn { now, input } => {
                self.settle()?;
                self.run(now, input);
            }
            RecordingEntry::Outputs { count, hash } => {
                self.hash_outputs();
                self.compared = true;
                if self.hash != hash {
                    return Err(self.difference(count));
                }
            }
            RecordingEntry::End { turns, hash, .. } => {
                self.settle()?;
                if (turns, hash) != self.so_far() {
                    let end = Some((turns, hash));
                    return Err(Box::new(ReplayDifference { end, ..*self.difference(0) }));
                }
            }
        }
        Ok(())
    }

    /// The turn that was replayed last.
    pub fn turn(&self) -> Option<&ReplayedTurn> {
        self.turn.as_ref()
    }

    /// The number of replayed turns, and the hash of their outputs.
    pub fn so_far(&self) -> (u64, u64) {
        (self.turns, self.hash)
    }

    /// Whether the outputs of every turn were compared. Those of the last turn were not if the recording ends before
    /// their record: the process ended during that turn.
    pub fn compared(&self) -> bool {
        self.compared || self.is_silent()
    }

    fn is_silent(&self) -> bool {
        self.turn.as_ref().is_none_or(|turn| turn.outputs.is_empty())
    }

    /// The process.
    pub fn process(&self) -> &P {
        &self.process
    }

    fn run(&mut self, now: Now, input: Input) {
        self.turns += 1;
        let mut outputs = match self.turn.take() {
            Some(turn) => turn.outputs,
            None => Vec::new(),
        };
        outputs.clear();
        self.turn = Some(ReplayedTurn { number: self.turns, now, input: input.clone(), outputs: Vec::new() });
        self.compared = false;
        self.process.turn(now, input, &mut self.out);
        self.out.swap(&mut self.spare);
        outputs.extend(self.spare.drain(..).filter(|output| !matches!(output, Output::Observe { .. })));
        if let Some(turn) = &mut self.turn {
            turn.outputs = outputs;
        }
    }

    /// Checks that the last turn had no outputs, if there was no record of them.
    fn settle(&mut self) -> Result<(), Box<ReplayDifference>> {
        if !core::mem::replace(&mut self.compared, true) && !self.is_silent() {
            self.hash_outputs();
            return Err(self.difference(0));
        }
        Ok(())
    }

    fn hash_outputs(&mut self) {
        let outputs = self.turn.as_ref().map_or(&[][..], |turn| &turn.outputs);
        self.hash = output::hash(self.hash, outputs, &mut self.scratch);
    }

    fn difference(&self, recorded: u32) -> Box<ReplayDifference> {
        let none =
            || ReplayedTurn { number: 0, now: Now::default(), input: Input::EndOfBurst, outputs: Vec::new() };
        Box::new(ReplayDifference { turn: self.turn.clone().unwrap_or_else(none), recorded, end: None })
    }
}
