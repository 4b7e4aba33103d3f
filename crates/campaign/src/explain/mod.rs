//! Explains a run to the author of its programs, from a diagnostic replay.
//!
//! [`programs`] reports what the programs did and where they wait, and [`faults`] selects what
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
pub(crate) mod operations;
pub(crate) mod pcap;
pub mod programs;
pub(crate) mod replayed;

use crate::base::interrupt;
use crate::base::user_error::UserError;
use crate::base::watchdog::{DIAGNOSIS_SLOWDOWN, guarded};
use crate::run::execute::execute;
use crate::run::trial::Trial;
use seedfast_sim::explanation::{Explanation, ExplanationRequest};
use seedfast_sim::trace::Memory;
use seedfast_sim::{RunRequest, Scenario, TraceSink, World};
use std::time::Duration;

/// Runs the diagnostic replay. Returns `None` for a scenario whose trace contains all that there is to report.
pub fn explain(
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

/// Number of lines that [`section`] adds.
pub const HEADING_LINES: usize = 2;

/// Indents lines below a heading, unless there are none.
pub fn section(heading: &str, lines: Vec<String>) -> Vec<String> {
    if lines.is_empty() {
        return lines;
    }
    let heading = [String::new(), format!("  {heading}:")];
    heading.into_iter().chain(lines.iter().map(|line| format!("    {line}"))).collect()
}

/// Replaces the lines that exceed `most` with their number.
pub fn at_most(mut lines: Vec<String>, most: usize) -> Vec<String> {
    if lines.len() > most {
        let omitted = lines.split_off(most.saturating_sub(1)).len();
        lines.push(format!("and {omitted} more"));
    }
    lines
}

/// Formats a true time to the microsecond.
pub fn seconds(nanos: u64) -> String {
    format!("{}.{:06}s", nanos / 1_000_000_000, nanos % 1_000_000_000 / 1_000)
}
