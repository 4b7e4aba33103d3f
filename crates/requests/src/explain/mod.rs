//! Explains a run to the author of its programs: [`story`] selects what they did, [`actions`] lists all of it, [`threads`]
//! shows where they wait, [`pcap`] exports their traffic, and [`node_files`] copies their files. [`switches`] compares the
//! places of their thread switches after an edit.

mod actions;
mod node_files;
mod pcap;
mod story;
mod switches;
mod threads;

use seedfast_campaign::Trial;
use seedfast_campaign::options::ReplayArgs;
use seedfast_campaign::programs::{
    FileCopier, HEADING_LINES, PlottedOperation, ProgramStory, ProgramViews, at_most, seconds, section,
};
use seedfast_campaign::user_error::UserError;
use seedfast_sim::explanation::{Explanation, ProgramAction, ProgramSnapshot, TrafficEvent};
use seedfast_sim::{FailureRecord, Scenario};
use std::path::Path;
use std::time::Duration;

/// Maximum number of lines for the causes that were recognised.
const CAUSE_LINES: usize = 9;
/// Maximum number of remedies.
const REMEDY_LINES: usize = 4;
/// Maximum number of lines of the backtrace of a panic.
const BACKTRACE_LINES: usize = 6;

pub(crate) struct ProgramReports;

impl ProgramViews for ProgramReports {
    fn sections(&self, explanation: &Explanation, most: usize) -> Vec<String> {
        sections(explanation, most)
    }

    fn story<'a>(&self, explanation: &'a Explanation, failure: &FailureRecord) -> Box<dyn ProgramStory + 'a> {
        Box::new(story::FailureStory::new(explanation, failure))
    }

    fn action_lines(&self, explanation: &Explanation, actions: &[&ProgramAction]) -> Vec<String> {
        actions::lines(explanation, actions)
    }

    fn state_lines(&self, program: &ProgramSnapshot) -> Vec<String> {
        threads::program_lines(program)
    }

    fn client_requests(&self, explanation: &Explanation) -> Vec<PlottedOperation> {
        story::client_requests(explanation)
    }

    fn packet_capture(&self, traffic: &[TrafficEvent]) -> Vec<u8> {
        pcap::encode(traffic)
    }

    fn plan_file_copy<'a>(
        &self,
        scenario: &'static dyn Scenario,
        options: &'a ReplayArgs,
        destination: &'a Path,
    ) -> Result<FileCopier<'a>, UserError> {
        let copy = node_files::PlannedCopy::of(scenario, options, destination)?;
        Ok(Box::new(move |case, outcome| copy.write(case, outcome)))
    }

    fn lost_switch(
        &self,
        scenario: &'static dyn Scenario,
        case: &Trial,
        watchdog: Duration,
    ) -> Result<Option<String>, UserError> {
        switches::lost_place(scenario, case, watchdog)
    }
}

/// Formats the explanation of its first failure in at most `most` lines.
fn sections(explanation: &Explanation, most: usize) -> Vec<String> {
    let causes = explanation.causes.iter().flat_map(|cause| cause.lines()).map(str::to_owned).collect();
    let mut lines = section("the cause", at_most(causes, CAUSE_LINES));
    lines.extend(section("its last start printed", last_start(explanation)));
    lines.extend(section("what may help", at_most(explanation.remedies.clone(), REMEDY_LINES)));
    lines.extend(section("its backtrace", threads::backtrace(&explanation.backtrace, BACKTRACE_LINES)));
    let story =
        story::FailureStory::new(explanation, &explanation.failures.first().cloned().unwrap_or_default());
    if story.has_stuck_program() {
        let room = most.saturating_sub(lines.len()) / 4;
        lines.extend(section("where the programs wait", threads::waiting(explanation, room)));
    }
    lines.extend(story.lines(most.saturating_sub(lines.len())));
    lines
}

/// Returns the last lines of a program that does not come up, after its first error if that is not among them.
fn last_start(explanation: &Explanation) -> Vec<String> {
    let last = &explanation.last_lines;
    let first = explanation.first_error.iter().filter(|error| !last.is_empty() && !last.contains(error));
    first.flat_map(|error| [error.clone(), "..".to_owned()]).chain(last.iter().cloned()).collect()
}

/// Joins places in the code, the innermost first, without repeating a file: `src/store.rs:12 < :40 < src/main.rs:7`.
fn call_chain<'a>(places: impl IntoIterator<Item = &'a String>) -> String {
    let mut former = "";
    let abbreviate = |place: &'a String| {
        let (file, line) = place.split_at(place.rfind(':').unwrap_or(place.len()));
        if std::mem::replace(&mut former, file) == file { line } else { place }
    };
    let mut places = Vec::from_iter(places);
    places.dedup();
    places.into_iter().map(abbreviate).collect::<Vec<_>>().join(" < ")
}
