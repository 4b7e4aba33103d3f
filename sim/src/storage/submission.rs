//! The state of one storage operation in flight.

use super::execute::OpenWrite;
use crate::draw::KeyedDraws;
use seedfast_boundary::nvm::Lowering;
use seedfast_boundary::storage::Chain;
use seedfast_boundary::{Failure, OperationId, Range, Step};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SubmissionPhase {
    /// Writes are in flight, or no step has begun yet.
    Writing,
    Syncing,
    /// The chain waits until no write of a former incarnation is in flight.
    Draining,
    Reporting,
    Reading(Range),
    /// The operations of a chain for NVM are in progress.
    Executing,
}

/// An operation in flight. Its identifier is its position in the list of submissions, which is reused with another
/// generation.
#[derive(Debug)]
pub(super) struct Submission {
    pub(super) generation: u32,
    pub(super) live: bool,
    pub(super) node: u8,
    pub(super) device: u8,
    pub(super) op: OperationId,
    /// Its place among the operations of its incarnation if the scene reuses their numbers, and 0 otherwise.
    pub(super) ordinal: u64,
    pub(super) chain: Chain,
    pub(super) durable: bool,
    pub(super) step: u16,
    pub(super) outstanding: u32,
    /// The device's counter at the time of submission.
    pub(super) mark: u64,
    /// The draws for the durations of its steps.
    pub(super) timing: KeyedDraws,
    pub(super) phase: SubmissionPhase,
    /// Whether the process that submitted it is gone.
    pub(super) orphan: bool,
    /// Whether a part of it vanished, so that it will never complete.
    pub(super) broken: bool,
    /// The failure of one of its steps, after which no further step begins.
    pub(super) failed: Option<Failure>,
    /// On NVM, the progress of the lowering.
    pub(super) lowering: Lowering,
    /// On NVM, the write whose words are being stored.
    pub(super) open: Option<OpenWrite>,
    /// On NVM, whether one of its fences has taken effect.
    pub(super) fenced: bool,
    /// On NVM, whether it has accessed a page that was poisoned after the start of its process.
    pub(super) has_bus_error: bool,
}

impl Submission {
    /// Whether a barrier of this chain has made earlier writes of it durable.
    pub(super) fn has_durable(&self) -> bool {
        if self.fenced {
            return true;
        }
        let begun = &self.chain[..usize::from(self.step).min(self.chain.len())];
        let barrier = begun.iter().rposition(|step| matches!(step, Step::Barrier));
        barrier.is_some_and(|barrier| begun[..barrier].iter().any(is_write))
    }

    /// Number of its writes that wait for an earlier step to finish.
    pub(super) fn waiting_writes(&self) -> usize {
        self.chain.iter().skip(usize::from(self.step)).filter(|step| is_write(step)).count()
    }
}

fn is_write(step: &Step) -> bool {
    matches!(step, Step::Write { buffer, .. } if !buffer.is_empty())
}
