//! How far a run has come, in the words of the status.

use seedfast_campaign::duration::human;
use seedfast_campaign::run_subject;
use seedfast_campaign::text::count;
use seedfast_sim::{Fault, Nanos, Plan, SuiteTest};

/// The parts of a run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ProgressPhase {
    /// The warm-up.
    Boot,
    /// The time until the heal.
    Faults,
    /// The time after the heal.
    Settling,
}

/// How far a run has come.
pub(super) struct ProgressPosition<'a> {
    /// The plan of the run, unless it is only a boot.
    pub(super) plan: Option<&'a Plan>,
    /// Whether it is a diagnostic replay.
    pub(super) is_diagnostic: bool,
    /// The present phase.
    pub(super) phase: ProgressPhase,
    /// The simulated time.
    pub(super) simulated: Nanos,
    /// The node that has taken the most time, and how often its program has started.
    pub(super) busiest: Option<(&'a str, u64)>,
}

pub(super) fn describe(position: &ProgressPosition<'_>) -> String {
    let mut text = String::new();
    if let Some(subject) = run_subject() {
        text = format!("{subject}: ");
    } else if position.is_diagnostic {
        text += "diagnostic replay: ";
    }
    let is_calm =
        position.plan.iter().flat_map(|plan| &plan.schedule.faults).all(|timed| timed.fault == Fault::Heal);
    let phase = match position.phase {
        ProgressPhase::Boot => "boot",
        _ if is_calm => "no faults",
        ProgressPhase::Faults => "faults",
        ProgressPhase::Settling => "settling",
    };
    text += &format!("{phase}, {} simulated", human(position.simulated.into()));
    if let Some((node, starts)) = position.busiest {
        text += &format!(", mostly in {node}");
        text.extend((starts > 1).then(|| format!(" ({})", count(starts, "start"))));
    }
    let tests = position.plan.map(SuiteTest::selected_by).unwrap_or_default();
    let named = tests.iter().find(|test| !test.name.is_empty() && position.phase != ProgressPhase::Boot);
    text.extend(named.map(|test| format!(", test {}", test.name)));
    text
}
