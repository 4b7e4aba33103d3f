//! Runs the core's own recovery, or a complete replica, on a medium turn by turn, without a runtime.

use super::medium::{JournalSource, WritableSource};
use seedfast_core::journal::{
    ExpectedOwner, Journal, JournalEvent, Record, Recovery, RecoveryOptions, RecoveryStatus, Refusal,
    Restored, Rows, Snapshot,
};
use seedfast_core::storage::{Chain, Durability, Failure, Step};
use seedfast_core::{
    Buffer, Completion, DeviceId, Geometry, Incarnation, Media, OperationId, Outbox, Output, Range,
};
use std::collections::VecDeque;

/// Returns the geometry for reading a device here. Any byte can be read, so that only the journal itself is checked.
pub(crate) fn geometry(source: &dyn JournalSource) -> Geometry {
    Geometry { media: Media::Disk, atomic: 64, alignment: 1, capacity: source.length() }
}

/// Executes storage operations on the only device. Discards all other outputs except a halt.
pub(crate) struct SyncDriver<M> {
    pub(crate) medium: M,
    pub(crate) out: Outbox,
    outputs: Vec<Output>,
    ended: VecDeque<(OperationId, Completion)>,
    /// The reason why the process halted.
    pub(crate) halted: Option<String>,
}

impl<M: WritableSource> SyncDriver<M> {
    pub(crate) fn new(medium: M) -> Self {
        SyncDriver {
            medium,
            out: Outbox::new(false),
            outputs: Vec::new(),
            ended: VecDeque::new(),
            halted: None,
        }
    }

    /// Returns the next completed operation, if there is one.
    pub(crate) fn next(&mut self) -> Option<(OperationId, Completion)> {
        self.collect();
        self.ended.pop_front()
    }

    /// Executes the operations requested since the last call.
    pub(crate) fn collect(&mut self) {
        let mut outputs = std::mem::take(&mut self.outputs);
        self.out.swap(&mut outputs);
        for output in outputs.drain(..) {
            match output {
                Output::Submit { op, chain, durability, .. } => {
                    let result = match self.carry_out(&chain, durability) {
                        Ok(()) => Completion::Done,
                        Err(failure) => Completion::Failed(failure),
                    };
                    self.ended.push_back((op, result));
                }
                Output::Read { op, range, .. } => {
                    let result = match self.medium.read(range) {
                        Ok(bytes) => Completion::Data(bytes.into()),
                        Err(failure) => Completion::Failed(failure),
                    };
                    self.ended.push_back((op, result));
                }
                Output::Halt { why } => self.halted = Some(String::from_utf8_lossy(&why).into_owned()),
                _ => {}
            }
        }
        self.outputs = outputs;
    }

    fn carry_out(&mut self, chain: &Chain, durability: Durability) -> Result<(), Failure> {
        for step in chain {
            match step {
                Step::Write { at, buffer } => self.medium.write(*at, buffer)?,
                Step::Barrier => self.medium.sync()?,
                Step::Drain | Step::Persist(_) => {}
            }
        }
        if durability == Durability::Durable { self.medium.sync() } else { Ok(()) }
    }

    /// Executes all outstanding operations of a journal.
    ///
    /// # Errors
    /// The first failure of the medium.
    pub(crate) fn settle(&mut self, journal: &mut Journal) -> Result<Vec<JournalEvent>, Failure> {
        let mut happened = Vec::new();
        while let Some((op, result)) = self.next() {
            match journal.completed(op, result, &mut self.out) {
                JournalEvent::NoSpace => return Err(Failure::NoSpace),
                JournalEvent::Dead(failure) => return Err(failure),
                other => happened.push(other),
            }
        }
        Ok(happened)
    }

    /// Reads the pieces of the current snapshot. Returns `None` if one of them cannot be read.
    pub(crate) fn pieces(&mut self, journal: &mut Journal, snapshot: &Snapshot) -> Option<Vec<Buffer>> {
        let piece = |number| {
            journal.read_piece(number, &mut self.out).ok()?;
            self.settle(journal).ok()?.into_iter().find_map(|happened| match happened {
                JournalEvent::Piece { payload, .. } => Some(payload),
                _ => None,
            })
        };
        (1..=snapshot.pieces).map(piece).collect()
    }
}

/// The outcome of recovery on a medium.
pub(crate) enum DryRunOutcome {
    /// The journal was recovered, with its repairs written.
    Recovered(Box<Journal>, Restored),
    Refused(Refusal),
    /// The medium could not be written, or not be read completely.
    Failed,
}

/// Recovers the journal of `expected` from the medium of `driver`, and passes every record to `each`.
pub(crate) fn recover<M: WritableSource>(
    driver: &mut SyncDriver<M>,
    expected: ExpectedOwner,
    each: &mut dyn FnMut(Record<'_>),
) -> (Rows, DryRunOutcome) {
    let setting = RecoveryOptions {
        expected,
        incarnation: Incarnation(1),
        device: DeviceId(0),
        geometry: geometry(&driver.medium),
        queue_depth: 64,
    };
    let mut recovery = Recovery::begin(setting, &mut driver.out);
    while let Some((op, result)) = driver.next() {
        let step = recovery.step(op, &result, each, &mut driver.out);
        let rows = recovery.rows();
        match step {
            RecoveryStatus::Ignored | RecoveryStatus::More => {}
            RecoveryStatus::Recovered => {
                let (journal, restored) = recovery.finish();
                return (rows, DryRunOutcome::Recovered(Box::new(journal), restored));
            }
            RecoveryStatus::Refused(refusal) => return (rows, DryRunOutcome::Refused(refusal)),
            RecoveryStatus::Failed(_) => return (rows, DryRunOutcome::Failed),
        }
    }
    unreachable!("recovery waits for an operation that it did not begin")
}

/// Returns the range `at..at + length`.
pub(crate) fn range(at: u64, length: u64) -> Range {
    Range { at, length }
}
