//! Connects the driver of one adapter to its kernel, and to the judges of the run.

use super::adapter::{AdapterOutput, AdapterPhase, AdapterState, AdapterStep, POLL};
use super::ending::never_succeeded;
use super::output;
use super::run::WorkloadRun;
use crate::kernel::{DrivenProgram, ProgramDriver};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{FailureName, FailureRecord};
use std::cell::RefCell;
use std::rc::Rc;

/// The driver of one instance of an adapter.
pub(crate) struct AdapterDriver {
    pub(crate) node: usize,
    run: Rc<RefCell<WorkloadRun>>,
    state: RefCell<AdapterState>,
    /// It is apart from the state, because a program that is stopped within a step prints its incomplete line.
    output: RefCell<AdapterOutput>,
}

impl AdapterDriver {
    pub(super) fn new(node: usize, client: usize, run: Rc<RefCell<WorkloadRun>>) -> Self {
        let state = AdapterState { client, process: client, ..AdapterState::default() };
        AdapterDriver { node, run, state: state.into(), output: RefCell::default() }
    }

    /// Whether it acts for the whole workload.
    fn is_first(&self) -> bool {
        self.state.borrow().client == 0
    }

    /// Continues a boot, in which no operation is due, with the operations of a seed.
    pub(crate) fn adopt(&self, of_seed: &AdapterDriver) {
        if self.is_first() {
            std::mem::swap(&mut self.run.borrow_mut().source, &mut of_seed.run.borrow_mut().source);
            // It depends on the warm-up, which a boot may not have had yet.
            self.run.borrow_mut().cutoff = of_seed.run.borrow().cutoff;
        }
    }

    pub(crate) fn evidence(&self, evidence: &mut Evidence) {
        if self.is_first() {
            self.run.borrow().evidence(evidence);
        }
    }

    pub(crate) fn judge_durability(&self) -> Option<(u8, FailureRecord)> {
        let loss = self.run.borrow().source.ending.lost_writes(self.state.borrow().client)?.to_string();
        Some((self.node as u8, FailureRecord::new(FailureName::Durability, loss)))
    }

    /// Judges a run whose time is up: it fails if the setup, the final write or the final read has been attempted in vain.
    pub(crate) fn judge_overdue(&self) -> Option<(u8, FailureRecord)> {
        const TOO_SHORT: &str = "the run ended first, so raise `settle`";
        let state = self.state.borrow();
        let what = match (&state.last_failure, &state.sent) {
            (Some(failure), _) => failure.clone(),
            (None, Some(_)) if state.phase == AdapterPhase::Setup => TOO_SHORT.to_owned(),
            (None, Some(sent)) => never_succeeded(&sent.request, TOO_SHORT),
            (None, None) => return None,
        };
        let (invariant, what) = match state.phase {
            AdapterPhase::Setup => (
                if state.has_silent_peer { FailureName::NoReply } else { FailureName::Adapter },
                format!("the operation `setup` never succeeded: {what}"),
            ),
            AdapterPhase::FinalWrite if self.run.borrow().source.ending.has_final_write() => {
                (FailureName::FinalWrite, format!("{what}; the final write of another adapter succeeded"))
            }
            AdapterPhase::FinalWrite => {
                (FailureName::FinalWrite, format!("{what}; no adapter completed its final write"))
            }
            AdapterPhase::FinalRead => (FailureName::FinalRead, what),
            _ => return None,
        };
        Some((self.node as u8, FailureRecord::new(invariant, what)))
    }
}

impl ProgramDriver for AdapterDriver {
    fn take_line(&self, line: &[u8]) -> bool {
        let line = String::from_utf8_lossy(line.trim_ascii());
        let mut output = self.output.borrow_mut();
        let Some(result) = output::parse(&line) else {
            if !line.is_empty() {
                output.stray_line = Some(line.chars().take(200).collect());
            }
            return false;
        };
        output.results.push(result);
        output.results.truncate(2);
        true
    }

    fn step(&self, program: &mut DrivenProgram<'_>) -> Option<u64> {
        let state = &mut *self.state.borrow_mut();
        let run = &mut *self.run.borrow_mut();
        let now = program.now();
        let booted_at = *state.booted_at.get_or_insert_with(|| {
            // A server without a sign of readiness gets a moment to listen.
            state.idle_until = now + POLL;
            now
        });
        let begins = booted_at + program.warm_up();
        if run.tally.stray_line.is_none() {
            run.tally.stray_line.clone_from(&self.output.borrow().stray_line);
        }
        let mut step = AdapterStep { state, run, output: &self.output, program, now, begins };
        if let Err(failure) = step.receive() {
            step.program.report(*failure);
            step.state.phase = AdapterPhase::Finished;
            return None;
        }
        step.await_result().or_else(|| step.advance())
    }
}
