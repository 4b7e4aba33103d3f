//! Why a run of programs is made, and its entry in the status. This is only for the user who waits: it enters no trace,
//! verdict or saved result.

use crate::base::status::{StatusEntry, StatusText};
use crate::run::executor::{self, RunPurpose};
use std::cell::Cell;
use std::time::Instant;

thread_local! {
    /// The seed or schedule on which this thread works for a campaign, as a noun and a number.
    pub(crate) static SUBJECT: Cell<Option<(&'static str, u64)>> = const { Cell::new(None) };
}

/// Shows what an executor observes of one run.
pub struct RunMonitor {
    scenario: &'static str,
    began: Instant,
    entry: Option<StatusEntry>,
}

impl RunMonitor {
    /// Begins a run of this thread.
    pub fn new(scenario: &'static str) -> Self {
        RunMonitor { scenario, began: Instant::now(), entry: None }
    }

    /// Puts the run into the status of the process.
    pub fn show(&mut self, text: String) {
        let text = StatusText::Run { text, scenario: self.scenario, began: self.began };
        self.entry.get_or_insert_with(StatusEntry::empty).set(Some(text));
    }
}

/// Whether only the trace of this thread's run is compared, so that the executor need not examine a failure further.
pub fn is_repetition() -> bool {
    matches!(executor::purpose(), RunPurpose::Rerun | RunPurpose::Confirmation)
}

/// Names the run of this thread with its purpose, such as `rerun of seed 7`, if it belongs to a campaign.
pub fn run_subject() -> Option<String> {
    let (noun, number) = SUBJECT.get()?;
    let purpose = match executor::purpose() {
        RunPurpose::Verdict => "",
        RunPurpose::Rerun => "rerun of ",
        RunPurpose::Confirmation => "confirming ",
        RunPurpose::Control => "control run of ",
    };
    Some(format!("{purpose}{noun} {number}"))
}
