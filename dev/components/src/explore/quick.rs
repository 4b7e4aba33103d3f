//! Fast recovery directly on the bytes of an image. Every operation completes at once, and every change is undone
//! afterwards.

use super::ledger::{BrokenRule, Demand, JournalModel, RecordChecker, RecoverySummary, Rule, wrong};
use super::sequence::Shape;
use seedfast_core::blocking::{BlockingDevice, RecoveryOutcome};
use seedfast_core::journal::{
    DeviceOrigin, ExpectedOwner, Identity, Journal, JournalEvent, Record, RecordKind, Recovery,
    RecoveryOptions, Rows,
};
use seedfast_core::{
    ClusterId, Completion, DeviceId, Failure, GroupId, Incarnation, NodeId, Outbox, Pool, Range, Step,
};
use seedfast_crash_images::{hash, hash_word};

/// Maximum number of operations in progress.
pub(super) const QUEUE_DEPTH: u32 = 8;
/// A recovery that needs more completions than this is considered endless.
const ENDLESS: u32 = 10_000;

/// The identity of the explored journals. Every formatting has its own serial number.
pub(super) fn identity(seed: u64) -> Identity {
    Identity {
        cluster: ClusterId(0x5eed_fa57_0000_0000_0000_0000_0000_0001),
        group: GroupId(7),
        node: NodeId(1),
        serial: seedfast_core::random::mix(seed ^ 0x5e41_a100_0000_0000) | 1,
        origin: DeviceOrigin::Founding,
    }
}

/// The parameters with which a journal is started. The incarnation is the same each time, as on a real machine: the
/// journal itself has to continue with a higher one.
pub(super) fn setting(shape: &Shape) -> RecoveryOptions {
    let Identity { cluster, group, node, .. } = identity(0);
    RecoveryOptions {
        expected: ExpectedOwner { cluster, group, node },
        incarnation: Incarnation(1),
        device: DeviceId(0),
        geometry: shape.geometry(),
        queue_depth: QUEUE_DEPTH,
    }
}

#[derive(Clone, Copy)]
struct Undo {
    at: u32,
    length: u32,
    saved: u32,
}

/// The changes to an image, with the bytes that they replaced.
#[derive(Default)]
pub(super) struct ImageChanges {
    writes: Vec<Undo>,
    saved: Vec<u8>,
    difference: u128,
    /// A range whose reads fail with a medium error until it is overwritten.
    pub(super) poison: Option<Range>,
}

impl ImageChanges {
    /// Undoes every change since the last call.
    pub(super) fn undo(&mut self, bytes: &mut [u8]) {
        for undo in self.writes.drain(..).rev() {
            let (at, length, saved) = (undo.at as usize, undo.length as usize, undo.saved as usize);
            bytes[at..at + length].copy_from_slice(&self.saved[saved..saved + length]);
        }
        self.saved.clear();
        self.difference = 0;
    }

    /// Number of writes since the last undo.
    pub(super) fn writes(&self) -> usize {
        self.writes.len()
    }

    /// A hash of the places written since the last undo. It is zero if there were none.
    pub(super) fn places(&self) -> u128 {
        let places = self.writes.iter().map(|undo| hash_word(u64::from(undo.at), u64::from(undo.length)));
        places.fold(0, |all, place| all ^ place)
    }

    /// The difference in the hash of the bytes since the last undo, combined by exclusive or.
    pub(super) fn difference(&self) -> u128 {
        self.difference
    }
}

/// An image as a device whose writes can be undone.
struct UndoableImage<'a>(&'a mut [u8], &'a mut ImageChanges);

impl BlockingDevice for UndoableImage<'_> {
    fn execute_step(&mut self, step: &Step) -> Result<(), Failure> {
        let UndoableImage(bytes, changes) = self;
        if let Step::Write { at, buffer } = step {
            let old = &bytes[*at as usize..][..buffer.len()];
            let saved = changes.saved.len() as u32;
            changes.saved.extend_from_slice(old);
            changes.writes.push(Undo { at: *at as u32, length: buffer.len() as u32, saved });
            changes.difference ^= hash(*at, old) ^ hash(*at, buffer);
            changes.poison.take_if(|bad| *at <= bad.at && bad.at + bad.length <= at + buffer.len() as u64);
        }
        bytes.execute_step(step)
    }

    fn read_range(&self, range: Range, pool: &mut Pool) -> Completion {
        match self.1.poison {
            Some(bad) if bad.at < range.at + range.length && range.at < bad.at + bad.length => {
                Completion::Failed(Failure::Media)
            }
            _ => self.0.read_range(range, pool),
        }
    }
}

/// Recovers images and reuses its buffers between recoveries.
pub(super) struct Quick {
    out: Outbox,
    pub(super) changes: ImageChanges,
    /// The records of the last recovery.
    pub(super) found: RecordChecker,
    /// Whether the device was damaged at rest.
    pub(super) struck: bool,
    /// The rows of the decision table that the last recovery used.
    pub(super) rows: Rows,
}

impl Default for Quick {
    fn default() -> Self {
        Quick {
            out: Outbox::new(false),
            changes: ImageChanges::default(),
            found: RecordChecker::default(),
            struck: false,
            rows: Rows::default(),
        }
    }
}

impl Quick {
    /// Recovers from `bytes` and judges the result. The changes made by recovery remain until [`ImageChanges::undo`].
    ///
    /// # Errors
    /// The broken rule.
    pub(super) fn recover(
        &mut self,
        bytes: &mut [u8],
        shape: &Shape,
        ledger: &JournalModel,
        demand: &Demand,
    ) -> Result<(Box<Journal>, RecoverySummary), BrokenRule> {
        match self.run_recovery(bytes, shape, ledger) {
            RecoveryOutcome::Recovered(journal, restored) => {
                let outcome = ledger.judge(&self.found, &restored, demand)?;
                if journal.durable() != restored.last || journal.position() != restored.last {
                    return wrong(
                        Rule::GoesOn,
                        format!(
                            "recovered up to record {}, but the journal ends at {} and is durable up to {}",
                            restored.last,
                            journal.position(),
                            journal.durable()
                        ),
                    );
                }
                Ok((journal, outcome))
            }
            RecoveryOutcome::Refused(refusal) => {
                let rule = if demand.struck { Rule::Struck } else { Rule::NoFalseAlarm };
                wrong(rule, format!("recovery refused the image of a crash: {refusal}"))
            }
            RecoveryOutcome::Failed(failure) => wrong(
                Rule::NoFalseAlarm,
                format!("recovery failed with {failure:?}, but no operation had failed"),
            ),
            _ => wrong(Rule::NoFalseAlarm, "recovery has not ended, but no operation is in progress"),
        }
    }

    /// Recovers from `bytes` and compares only the records with the ledger.
    pub(super) fn run_recovery(
        &mut self,
        bytes: &mut [u8],
        shape: &Shape,
        ledger: &JournalModel,
    ) -> RecoveryOutcome {
        self.found.clear();
        self.out.outputs_mut().clear();
        let recovery = Recovery::begin(setting(shape), &mut self.out);
        let mut each = |record: Record<'_>| self.found.take(ledger, &record);
        let (mut image, mut left) = (UndoableImage(bytes, &mut self.changes), 1..ENDLESS);
        let (rows, outcome) =
            image.run_recovery(recovery, &mut self.out, &mut each, |_, _| left.next().is_some());
        // A write that is submitted together with a refusal changes the device, too.
        while image.complete_next(&mut self.out).is_some() {}
        self.rows = rows;
        outcome
    }

    /// Appends a promise to a recovered journal, makes it durable and recovers again. The ledger is restored
    /// afterwards.
    ///
    /// # Errors
    /// [`Rule::GoesOn`], or the rule that the second recovery broke.
    pub(super) fn goes_on(
        &mut self,
        bytes: &mut [u8],
        shape: &Shape,
        ledger: &mut JournalModel,
        mut journal: Box<Journal>,
        outcome: &RecoverySummary,
    ) -> Result<(), BrokenRule> {
        let stash = ledger.branch(&ledger.exactly(outcome));
        let result = self.goes_on_branch(bytes, shape, ledger, &mut journal, outcome);
        ledger.rejoin(stash);
        result
    }

    fn goes_on_branch(
        &mut self,
        bytes: &mut [u8],
        shape: &Shape,
        ledger: &mut JournalModel,
        journal: &mut Journal,
        outcome: &RecoverySummary,
    ) -> Result<(), BrokenRule> {
        let mut demand = ledger.exactly(outcome);
        demand.struck = self.struck;
        let ballot = ledger.promised() + 1;
        self.pieces(bytes, journal)?;
        let number = journal.append(RecordKind::Promise, 0, ballot, 1, &[], &mut self.out);
        if number != outcome.last + 1 {
            let last = outcome.last;
            return wrong(Rule::GoesOn, format!("the record after {last} got the number {number}"));
        }
        ledger.append(RecordKind::Promise, (0, ballot, 1), Vec::new());
        let decided = journal.durable_decided();
        if journal.commit(decided, false, &mut self.out).is_err() {
            // A full log is not an error. It is one if the recovered journal reports that it is full although it has
            // room for an ordinary record.
            if journal.has_room(0) {
                return wrong(Rule::GoesOn, "the journal has room, but reports that it is full");
            }
            return Ok(());
        }
        while UndoableImage(bytes, &mut self.changes).next_event(journal, &mut self.out).is_some() {}
        if journal.durable() != number {
            let durable = journal.durable();
            return wrong(
                Rule::GoesOn,
                format!("record {number} was appended after recovery, but the last durable one is {durable}"),
            );
        }
        demand.acked = number;
        let (_, again) = self.recover(bytes, shape, ledger, &demand)?;
        if again.last != number {
            return wrong(
                Rule::GoesOn,
                format!("record {number} was the last one, but {} was recovered after it", again.last),
            );
        }
        Ok(())
    }

    /// Reads every piece of the current snapshot and compares it with what was written.
    fn pieces(&mut self, bytes: &mut [u8], journal: &mut Journal) -> Result<(), BrokenRule> {
        let Some(snapshot) = journal.snapshot().copied() else { return Ok(()) };
        let mut expected = Vec::new();
        for number in 1..=snapshot.pieces {
            if journal.read_piece(number, &mut self.out).is_err() {
                // A damaged snapshot cannot be read. Whether it may be damaged was judged before.
                return Ok(());
            }
            while let Some(happened) =
                UndoableImage(bytes, &mut self.changes).next_event(journal, &mut self.out)
            {
                let JournalEvent::Piece { number: found, payload, .. } = happened else {
                    return wrong(
                        Rule::Metadata,
                        format!("piece {number} of the snapshot gave {happened:?}"),
                    );
                };
                super::ledger::fill(piece_id(snapshot.digest, number), payload.len(), &mut expected);
                if found != number || expected[..] != payload[..] {
                    let slot = snapshot.slot;
                    return wrong(
                        Rule::Metadata,
                        format!("piece {number} of the snapshot at slot {slot} holds other bytes"),
                    );
                }
            }
        }
        Ok(())
    }
}

/// Returns the identifier that determines the bytes of a snapshot's piece.
pub(super) fn piece_id(digest: u64, number: u32) -> u64 {
    digest << 16 | u64::from(number)
}
