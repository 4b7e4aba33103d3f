//! Panics that a node catches itself, as a runtime does for its tasks. They would otherwise go unnoticed.

use super::lines::add_line;
use seedfast_boundary::{Instant, NodeId, one_line};
use seedfast_harness::reporting::{CAUGHT_PANIC_LEVEL, add_note};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{BTreeSet, FailureIdentity, FailureRecord, with_caught_panic};
use std::cell::{Cell, OnceCell, RefCell};

/// The caught panics of one run.
#[derive(Default)]
pub(in crate::simulation) struct CaughtPanics {
    /// Whether they fail the seed. Otherwise they change neither its verdict nor its trace.
    pub(in crate::simulation) are_failures: Cell<bool>,
    /// The true time before which they do not fail it nevertheless.
    pub(in crate::simulation) excused_until: Cell<Instant>,
    /// The first of those that did not fail it, with its node.
    first: OnceCell<String>,
    excused: RefCell<BTreeSet<FailureIdentity>>,
}

impl CaughtPanics {
    /// Runs code of a node. Returns its result, and the failure if it has caught a panic that is not permitted.
    #[inline]
    pub(in crate::simulation) fn watch<T>(
        &self,
        node: NodeId,
        now: &Cell<Instant>,
        work: impl FnOnce() -> T,
    ) -> (T, Option<FailureRecord>) {
        let (result, panic) = with_caught_panic(node, work);
        let is_failure = || self.are_failures.get() && now.get() >= self.excused_until.get();
        (result, panic.and_then(|panic| self.judge_as(*panic, is_failure())))
    }

    /// Whether the plan excuses early panics, so that the run has to keep the time.
    pub(in crate::simulation) fn has_excuse(&self) -> bool {
        self.excused_until.get() > Instant::ZERO
    }

    /// Returns the failure if such a panic is one in its build, and otherwise keeps it for a note.
    #[cold]
    pub(in crate::simulation) fn judge_as(
        &self,
        mut panic: FailureRecord,
        is_failure: bool,
    ) -> Option<FailureRecord> {
        add_line(format!("{CAUGHT_PANIC_LEVEL} caught in {}", panic.what));
        if !is_failure {
            self.first.get_or_init(|| one_line(&panic.what));
            self.excused.borrow_mut().insert(panic.identity);
            return None;
        }
        panic.remark =
            "\nthe node has caught this panic; if that is intended, declare `allow_caught_panics`".to_owned();
        Some(panic)
    }

    /// Returns a line for the report of another failure, which such a panic has probably caused.
    pub(in crate::simulation) fn remark(&self) -> String {
        self.first
            .get()
            .map(|what| format!("\nnote: a panic was caught earlier, in {what}"))
            .unwrap_or_default()
    }

    pub(super) fn evidence(&self, evidence: &mut Evidence) {
        self.excused.borrow().iter().for_each(|panic| evidence.excuse(panic.clone()));
        if let Some(what) = self.first.get() {
            add_note(evidence, "caught panic", what).count("seeds", 1);
        }
    }
}
