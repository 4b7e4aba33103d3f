//! Why a run of programs is made, where it is, and what its real time is spent on. What is measured is only for the
//! user who waits: it enters no trace, verdict or saved result.

use crate::base::duration::human;
use crate::base::status::{StatusEntry, StatusText};
use crate::base::text::count;
use crate::run::executor::{self, RunPurpose};
use seedfast_sim::{Fault, Nanos, Plan, SuiteTest};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The parts of a run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ProgressPhase {
    /// The warm-up.
    Boot,
    /// The time until the heal.
    Faults,
    /// The time after the heal.
    Settling,
}

/// How far a run has come.
pub struct ProgressPosition<'a> {
    /// The plan of the run, unless it is only a boot.
    pub plan: Option<&'a Plan>,
    /// Whether it is a diagnostic replay.
    pub is_diagnostic: bool,
    /// The present phase.
    pub phase: ProgressPhase,
    /// The simulated time.
    pub simulated: Nanos,
    /// The node that has taken the most time, and how often its program has started.
    pub busiest: Option<(&'a str, u64)>,
}

/// What the instances of one program have used.
#[derive(Clone, Default)]
pub struct ProgramUsage {
    /// Whether the program starts during the boot.
    pub is_server: bool,
    /// The time of its turns, which includes their system calls.
    pub time: Duration,
    /// Number of its starts.
    pub starts: u64,
    /// Number of starts that the boots account for.
    pub boot_starts: u64,
}

/// What the runs of a scenario have used. A job always computes, so shares of its time are shares of its CPU time.
#[derive(Clone, Default)]
pub struct RunUsage {
    /// Number of runs, for any purpose.
    pub runs: u64,
    /// Number of times that the cluster has booted.
    pub boots: u64,
    /// The time of all runs.
    pub time: Duration,
    /// The part of it that boots took.
    pub boot_time: Duration,
    /// The programs by their names.
    pub programs: BTreeMap<&'static str, ProgramUsage>,
}

/// Returns the usage of all scenarios, by their names.
pub(crate) fn usages() -> MutexGuard<'static, BTreeMap<&'static str, RunUsage>> {
    static USAGES: Mutex<BTreeMap<&str, RunUsage>> = Mutex::new(BTreeMap::new());
    USAGES.lock().unwrap_or_else(PoisonError::into_inner)
}

thread_local! {
    /// The seed or schedule on which this thread works for a campaign, as a noun and a number.
    pub(crate) static SUBJECT: Cell<Option<(&'static str, u64)>> = const { Cell::new(None) };
}

/// Receives what an executor observes of one run.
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

    /// Adds to the usage of the scenario.
    pub fn charge(&self, add: &mut dyn FnMut(&mut RunUsage)) {
        add(usages().entry(self.scenario).or_default());
    }

    /// Puts the run into the status of the process.
    pub fn show(&mut self, position: &ProgressPosition<'_>) {
        let text = StatusText::Run { text: describe(position), scenario: self.scenario, began: self.began };
        self.entry.get_or_insert_with(StatusEntry::empty).set(Some(text));
    }
}

/// Whether only the trace of this thread's run is compared, so that the executor need not examine a failure further.
pub fn is_repetition() -> bool {
    matches!(executor::purpose(), RunPurpose::Rerun | RunPurpose::Confirmation)
}

fn describe(position: &ProgressPosition<'_>) -> String {
    let mut text = String::new();
    if let Some((noun, number)) = SUBJECT.get() {
        let purpose = match executor::purpose() {
            RunPurpose::Verdict => "",
            RunPurpose::Rerun => "rerun of ",
            RunPurpose::Confirmation => "confirming ",
            RunPurpose::Control => "control run of ",
        };
        text = format!("{purpose}{noun} {number}: ");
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
