//! Executes storage operations on the calling thread, one at a time and in the order of their submission.
//!
//! The offline commands of the server use this over files, the explorer over crash images, and tests over memory. The
//! outbox is the only queue: an operation stays there until it is executed, and outputs of other kinds are left to the
//! caller.

use crate::journal::{Journal, JournalEvent, Record, Recovery, RecoveryStatus, Refusal, Restored, Rows};
use alloc::boxed::Box;
use seedfast_boundary::{Completion, Durability, Failure, OperationId, Outbox, Output, Pool, Range, Step};

/// How a recovery ended.
#[non_exhaustive]
pub enum RecoveryOutcome {
    /// The journal was recovered, and its repairs were written.
    Recovered(Box<Journal>, Restored),
    /// Recovery refused the device.
    Refused(Refusal),
    /// A repair or the sync before reading failed.
    Failed(Failure),
    /// Recovery has not ended, but it has no operation in progress or the caller stopped it.
    Stuck,
}

/// Returns the steps of a chain, including the barrier with which a durable one ends.
pub fn steps(chain: &[Step], durability: Durability) -> impl Iterator<Item = &Step> {
    chain.iter().chain((durability == Durability::Durable).then_some(&Step::Barrier))
}

/// A device whose operations have completed when their call returns.
pub trait BlockingDevice {
    /// Executes one step of a chain.
    ///
    /// # Errors
    /// The write or the sync failed.
    fn execute_step(&mut self, step: &Step) -> Result<(), Failure>;

    /// Reads `range`. The buffer may be taken from `pool`.
    fn read_range(&self, range: Range, pool: &mut Pool) -> Completion;

    /// Removes the oldest storage operation from `out` and executes it. Returns `None` if there is none.
    fn complete_next(&mut self, out: &mut Outbox) -> Option<(OperationId, Completion)> {
        let is_storage = |output: &Output| matches!(output, Output::Submit { .. } | Output::Read { .. });
        let oldest = out.outputs().iter().position(is_storage)?;
        match out.outputs_mut().remove(oldest) {
            Output::Submit { op, chain, durability, .. } => {
                let result = steps(&chain, durability).try_for_each(|step| self.execute_step(step));
                out.recycle_chain(chain);
                Some((op, result.map_or_else(Completion::Failed, |()| Completion::Done)))
            }
            Output::Read { op, range, .. } => Some((op, self.read_range(range, out.pool()))),
            _ => unreachable!("it is a storage operation"),
        }
    }

    /// Executes the oldest operation of `journal` and returns its event, or `None` if the journal is idle.
    fn next_event(&mut self, journal: &mut Journal, out: &mut Outbox) -> Option<JournalEvent> {
        let (op, result) = self.complete_next(out)?;
        Some(journal.completed(op, result, out))
    }

    /// Runs a recovery that was begun with `out` to its end, and passes every record to `each`. `may_continue` is
    /// called after every step. Returns the rows of the decision table that were used, and the outcome.
    fn run_recovery(
        &mut self,
        mut recovery: Recovery,
        out: &mut Outbox,
        each: &mut dyn FnMut(Record<'_>),
        mut may_continue: impl FnMut(&Recovery, &Outbox) -> bool,
    ) -> (Rows, RecoveryOutcome) {
        while let Some((op, result)) = self.complete_next(out) {
            let status = recovery.step(op, &result, each, out);
            if let Completion::Data(bytes) = result {
                out.pool().recycle(bytes);
            }
            let continues = may_continue(&recovery, out);
            match status {
                RecoveryStatus::Ignored | RecoveryStatus::More if continues => {}
                RecoveryStatus::Ignored | RecoveryStatus::More => break,
                RecoveryStatus::Recovered => {
                    let (rows, (journal, restored)) = (recovery.rows(), recovery.finish());
                    return (rows, RecoveryOutcome::Recovered(Box::new(journal), restored));
                }
                RecoveryStatus::Refused(why) => return (recovery.rows(), RecoveryOutcome::Refused(why)),
                RecoveryStatus::Failed(why) => return (recovery.rows(), RecoveryOutcome::Failed(why)),
            }
        }
        (recovery.rows(), RecoveryOutcome::Stuck)
    }
}

/// The bytes of a whole device, on which every write is durable at once.
impl BlockingDevice for [u8] {
    #[inline]
    fn execute_step(&mut self, step: &Step) -> Result<(), Failure> {
        if let Step::Write { at, buffer } = step {
            self[*at as usize..][..buffer.len()].copy_from_slice(buffer);
        }
        Ok(())
    }

    #[inline]
    fn read_range(&self, range: Range, pool: &mut Pool) -> Completion {
        Completion::Data(pool.copy_from(&self[range.at as usize..][..range.length as usize]))
    }
}
