//! Explains a run to the author of its programs, from a diagnostic replay.
//!
//! [`story`] selects what the programs did, [`threads`] shows where they wait, and [`faults`] finds what
//! struck them. [`cut`] and [`debugger`] stop a run at a chosen moment, and [`inputs`] notices what changes a run
//! from outside.
//!
//! # Limits
//!
//! Of more than seven faults, a report lists the six likeliest causes. That is a guess, which only shrinking confirms.
//! A protocol's timeline leaves out the levels DEBUG and TRACE of `tracing` and `log`. Each node keeps its last 200,000
//! events. Writes through `io_uring` or a mapping are not listed, and a protocol's values are cut after 400 characters.
//!
//! Stacks end at generated code and signal handlers, and separate debug files are not read. There are none for
//! greenlets. Node's tasks come from a heap snapshot, which can take seconds and omits any function that awaits an
//! unreachable promise.

pub(crate) mod cut;
pub(crate) mod debugger;
pub(crate) mod faults;
pub(crate) mod inputs;
pub(crate) mod node_files;
pub(crate) mod operations;
pub(crate) mod pcap;
pub(crate) mod replayed;
mod story;
mod threads;
mod timeline;

pub(crate) use story::{FailureStory, client_requests};
pub(crate) use timeline::action_lines;

use crate::base::duration::time;
use crate::base::interrupt;
use crate::base::user_error::UserError;
use crate::base::watchdog::{DIAGNOSIS_SLOWDOWN, guarded};
use crate::run::execute::execute;
use crate::run::trial::Trial;
use seedfast_sim::explanation::{Explanation, ExplanationRequest};
use seedfast_sim::trace::Memory;
use seedfast_sim::{Nanos, RunRequest, Scenario, TraceSink, World};
use std::time::Duration;

/// Maximum number of lines for the causes that were recognised.
const CAUSE_LINES: usize = 9;
/// Maximum number of remedies.
const REMEDY_LINES: usize = 4;
/// Maximum number of lines of the backtrace of a panic.
const BACKTRACE_LINES: usize = 6;

/// A line in or around a window.
pub(crate) struct WindowLine {
    pub(crate) at: Nanos,
    /// Whether it happened in the window, or was under way in it.
    pub(crate) is_inside: bool,
    pub(crate) text: String,
}

impl WindowLine {
    /// Formats an event that is no step of the story as one of its rows.
    pub(crate) fn story_text(at: Nanos, who: &str, what: &str) -> String {
        format!("  {:>9}  {who}  {what}", time(at))
    }
}

/// Runs the diagnostic replay. Returns `None` for a scenario whose trace contains all that there is to report.
pub(crate) fn explain(
    scenario: &dyn Scenario,
    request: ExplanationRequest<'_>,
    trace: &mut dyn TraceSink,
) -> Result<Option<Explanation>, UserError> {
    let explained = scenario.executor().map_or(Ok(None), |executor| executor.explain(request, trace));
    explained.map_err(|why| UserError::new(format!("the diagnostic replay failed: {why}")))
}

/// Runs the diagnostic replay of a whole case under a watchdog, and also returns its trace.
pub(crate) fn of_case(
    scenario: &'static dyn Scenario,
    case: &Trial,
    watchdog: Duration,
) -> Result<(Option<Explanation>, Vec<u8>), UserError> {
    let Trial { seed, plan } = case.clone();
    let work = move || {
        let mut trace = Memory::default();
        let explanation =
            explain(scenario, ExplanationRequest::of(RunRequest::whole(seed, &plan)), &mut trace)?;
        if trace.0.is_empty() {
            execute(&mut World::new(), scenario, seed, &plan, &mut trace)?;
        }
        Ok((explanation, trace.0))
    };
    guarded(watchdog.saturating_mul(DIAGNOSIS_SLOWDOWN), work)?.unwrap_or_else(|| {
        Err(UserError::new(match interrupt::received() {
            Some(_) => "the diagnostic replay was interrupted",
            None => "the diagnostic replay took longer than the watchdog allows",
        }))
    })
}

/// Formats the explanation of its first failure in at most `most` lines.
pub(crate) fn sections(explanation: &Explanation, most: usize) -> Vec<String> {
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

/// Number of lines that [`section`] adds.
pub(crate) const HEADING_LINES: usize = 2;

/// Indents lines below a heading, unless there are none.
pub(crate) fn section(heading: &str, lines: Vec<String>) -> Vec<String> {
    if lines.is_empty() {
        return lines;
    }
    let heading = [String::new(), format!("  {heading}:")];
    heading.into_iter().chain(lines.iter().map(|line| format!("    {line}"))).collect()
}

/// Replaces the lines that exceed `most` with their number.
pub(crate) fn at_most(mut lines: Vec<String>, most: usize) -> Vec<String> {
    if lines.len() > most {
        let omitted = lines.split_off(most.saturating_sub(1)).len();
        lines.push(format!("and {omitted} more"));
    }
    lines
}

/// Formats a true time to the microsecond.
pub(crate) fn seconds(nanos: u64) -> String {
    format!("{}.{:06}s", nanos / 1_000_000_000, nanos % 1_000_000_000 / 1_000)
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
