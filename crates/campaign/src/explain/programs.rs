//! What reports, pages and commands ask about a run of programs and its [`Explanation`].
//!
//! The crate `seedfast-requests` answers. It lies above this one, so that a protocol does not compile it, and a cluster
//! of programs installs it.

pub use super::faults::FailureClue;
pub use super::operations::{PlottedOperation, PlottedResult};
pub use super::{HEADING_LINES, at_most, explain, seconds, section};

use crate::base::duration::time;
use crate::base::user_error::UserError;
use crate::options::ReplayArgs;
use crate::run::trial::Trial;
use seedfast_sim::explanation::{Explanation, ProgramAction, ProgramSnapshot, TrafficEvent};
use seedfast_sim::{FailureRecord, Nanos, Outcome, Scenario};
use std::path::Path;
use std::sync::OnceLock;
use std::time::Duration;

static VIEWS: OnceLock<&'static dyn ProgramViews> = OnceLock::new();

/// Copies the files of the run that had this outcome, and returns the lines that report it.
pub type FileCopier<'a> = Box<dyn FnOnce(&Trial, &Outcome) -> Result<String, UserError> + 'a>;

/// The views of what the programs of a run did.
pub trait ProgramViews: Sync {
    /// Formats the explanation of the first failure in at most `most` lines.
    fn sections(&self, explanation: &Explanation, most: usize) -> Vec<String>;

    /// Finds the story of a failure.
    fn story<'a>(&self, explanation: &'a Explanation, failure: &FailureRecord) -> Box<dyn ProgramStory + 'a>;

    /// Formats all of these actions.
    fn action_lines(&self, explanation: &Explanation, actions: &[&ProgramAction]) -> Vec<String>;

    /// Formats the threads, the descriptors and the files of a program.
    fn state_lines(&self, program: &ProgramSnapshot) -> Vec<String>;

    /// Returns the requests of the hosts that serve none themselves, as far as their protocols are understood.
    fn client_requests(&self, explanation: &Explanation) -> Vec<PlottedOperation>;

    /// Encodes traffic in the format of libpcap.
    fn packet_capture(&self, traffic: &[TrafficEvent]) -> Vec<u8>;

    /// Checks the options of `replay --files`, before any time is spent on the run.
    fn plan_file_copy<'a>(
        &self,
        scenario: &'static dyn Scenario,
        options: &'a ReplayArgs,
        destination: &'a Path,
    ) -> Result<FileCopier<'a>, UserError>;

    /// Returns a place of the switches of a case at which no run preempts a thread any more.
    fn lost_switch(
        &self,
        scenario: &'static dyn Scenario,
        case: &Trial,
        watchdog: Duration,
    ) -> Result<Option<String>, UserError>;
}

/// The few requests, files and lines of a run that explain a failure.
pub trait ProgramStory {
    /// Returns what the programs did in the story, as clues to the faults that matter.
    fn clues(&self) -> Vec<FailureClue>;

    /// Returns the rows of all faults of a window, of at most `most` other steps that were under way in it, and of
    /// `around` earlier steps of the story. The consequences get twice as many.
    /// `is_wanted` selects among the events of the trace in the window.
    fn window(
        &self,
        window: (Nanos, Nanos),
        most: usize,
        around: usize,
        is_wanted: &dyn Fn(u64) -> bool,
    ) -> Vec<WindowLine>;
}

/// A line in or around a window.
pub struct WindowLine {
    /// Its time.
    pub at: Nanos,
    /// Whether it happened in the window, or was under way in it.
    pub is_inside: bool,
    /// The whole line.
    pub text: String,
}

impl WindowLine {
    /// Formats an event that is no step of the story as one of its rows.
    pub(crate) fn story_text(at: Nanos, who: &str, what: &str) -> String {
        format!("  {:>9}  {who}  {what}", time(at))
    }
}

/// Makes all campaigns of this process use `views`. Further calls have no effect.
pub fn install_program_views(views: &'static dyn ProgramViews) {
    VIEWS.get_or_init(|| views);
}

/// Returns the views, for a caller that has an [`Explanation`].
pub(crate) fn program_views() -> &'static dyn ProgramViews {
    *VIEWS.get().expect("only a cluster explains its runs, and each installs the views when it is created")
}

/// Returns the views, if the scenario is a cluster of programs.
pub(crate) fn views_of(scenario: &dyn Scenario) -> Option<&'static dyn ProgramViews> {
    scenario.executor().and(VIEWS.get().copied())
}

/// Returns the copy that `replay --files` asks for, if any.
pub(crate) fn planned_file_copy<'a>(
    scenario: &'static dyn Scenario,
    options: &'a ReplayArgs,
) -> Result<Option<FileCopier<'a>>, UserError> {
    let Some(destination) = &options.files else { return Ok(None) };
    let Some(views) = views_of(scenario) else {
        let name = scenario.name();
        return Err(UserError::new(format!(
            "--files: `{name}` is no cluster of programs, and has no files; --at prints its state"
        )));
    };
    views.plan_file_copy(scenario, options, destination).map(Some)
}
