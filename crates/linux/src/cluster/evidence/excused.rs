//! The crashes and assertions of a program that did not fail its run. They show `fixed` that a bug is still there.

use super::output::OutputTail;
use super::program::WatchedProgram;
use crate::kernel::ProgramRole;
use seedfast_languages::{PrintedError, RuntimeErrors};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{FailureIdentity, FailureName};
use std::collections::BTreeSet;

#[derive(Clone, Default)]
pub(super) struct ExcusedErrors {
    /// The failures that the program has declared.
    pub(super) declared: BTreeSet<FailureIdentity>,
    /// The other errors, as a failure would name them.
    errors: BTreeSet<String>,
    /// The number of uncaught exceptions that have been read.
    read: usize,
}

impl ExcusedErrors {
    pub(super) fn add(&mut self, message: &str, output: &OutputTail) {
        let error = output.error_of(message).unwrap_or_else(|| PrintedError::new(message, None));
        self.errors.insert(error.essence);
    }

    /// Adds the new uncaught exceptions. The output must still have their stacks.
    pub(super) fn add_uncaught(&mut self, errors: &RuntimeErrors, output: &OutputTail) {
        for message in errors.uncaught.iter().skip(self.read) {
            self.add(message, output);
        }
        self.read = errors.uncaught.len();
    }

    pub(super) fn report(self, program: WatchedProgram, evidence: &mut Evidence) {
        let identity = |invariant: &FailureName, error: String| FailureIdentity {
            invariant: invariant.clone(),
            program: program.name.to_owned(),
            error,
            ..FailureIdentity::default()
        };
        let invariant =
            if program.role == ProgramRole::Client { FailureName::Assertion } else { FailureName::Crash };
        self.errors.into_iter().for_each(|error| evidence.excuse(identity(&invariant, error)));
        self.declared.into_iter().for_each(|failure| evidence.excuse(failure));
        // Without the checks, any failure of these invariants may have occurred.
        if program.allows_panics {
            let unchecked: &[FailureName] = if program.is_executable {
                &[FailureName::Crash, FailureName::Assertion]
            } else {
                &[FailureName::Panic]
            };
            unchecked.iter().for_each(|invariant| evidence.excuse(identity(invariant, String::new())));
        }
    }
}
