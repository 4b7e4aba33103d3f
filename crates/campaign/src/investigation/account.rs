//! The middle of a failure's report: the faults that struck, and the story of the run.

use crate::base::text::{clipped, count, masked_violation_lines, violation_lines, wrapped};
use crate::explain::faults::{self, FailureClue};
use crate::explain::programs::program_views;
use crate::explain::{HEADING_LINES, at_most, seconds, section};
use crate::model::faults::{FaultCourse, FaultWording, InjectedFault, RunPeriods};
use crate::model::records;
use crate::run::events;
use crate::run::failure_kind::FailureKind;
use crate::run::trial::Trial;
use crate::show::mentions::concerns;
use crate::show::picture::PictureUse;
use crate::show::{self, Drawing};
use crate::shrink::Shrunk;
use crate::shrink::UNLISTED;
use seedfast_sim::explanation::Explanation;
use seedfast_sim::{FailureName, FailureRecord, Nanos, PlanKey, ProgramFault, Scenario};
use std::ops::RangeInclusive;
use std::time::Duration;

/// Maximum number of lines of a report. That leaves room in 60 for the lines of a command or a panic around it.
const REPORT_LINES: usize = 53;
/// Maximum number of lines before the account, without those of the violation, and after it.
const FRAME_LINES: usize = 3 + 10;
/// Maximum numbers of lines of the parts of a report.
const SHRUNK_VIOLATION_LINES: usize = 5;
const FAULT_LINES: usize = 7;
const CONDITION_LINES: usize = 2;
const HALT_LINES: usize = 3;
const STATE_LINES: usize = 6;
/// Maximum number of characters of the line of a fault.
const WIDTH: usize = 220;
/// Minimum number of rows of a protocol's timeline, even if the report gets longer. A deep bug takes several elections.
const STORY_ROWS: usize = 24;
/// Number of records, the last ones, in which the story of a protocol is sought.
const STORY_RECORDS: usize = 100_000;

const UNSYNCED_BOOT_NOTE: &str = "its files were not durable yet, as in a new cluster's first minute; `durable_boot = true` leaves such seeds out";

/// Returns the number of lines that a report has left for the account of this violation.
pub(crate) fn room_beside(what: &str) -> usize {
    REPORT_LINES - FRAME_LINES - violation_lines(what).len()
}

/// A failing run after its diagnostic replay.
pub(crate) struct RunAccount<'a> {
    pub(crate) scenario: &'static dyn Scenario,
    pub(crate) trial: &'a Trial,
    pub(crate) trace: &'a [u8],
    /// What its programs did; `None` for a protocol.
    pub(crate) explanation: Option<Explanation>,
    /// The violation, as the run that was found describes it.
    pub(crate) what: &'a str,
    /// Its kind, which selects it among the failures of the run. The default is the first new one.
    pub(crate) kind: Option<FailureKind>,
    /// The search that led from that run to this one.
    pub(crate) shrunk: Option<&'a Shrunk>,
    pub(crate) watchdog: Duration,
}

impl RunAccount<'_> {
    /// Formats the account in at most `most` lines, which only the timeline of a protocol may exceed.
    pub(crate) fn lines(mut self, most: usize) -> Vec<String> {
        let schedule = &self.trial.plan.schedule;
        let names = FaultWording::new(self.scenario, schedule);
        let is_protocol = self.scenario.executor().is_none();
        let drawing = is_protocol.then(|| {
            show::draw_guarded(
                self.scenario,
                self.trial.clone(),
                self.kind.clone(),
                STORY_RECORDS,
                PictureUse::Timeline,
                self.watchdog,
            )
        });
        let mut struck = match &drawing {
            Some(Ok(drawing)) => drawing.faults().to_vec(),
            _ => RunPeriods::of(schedule, self.trace, &names).faults,
        };
        struck.retain(|fault| fault.has_effect);
        let what = self.shrunk.map_or(self.what, |shrunk| &shrunk.seen.what);
        let drawn = drawing.as_ref().and_then(|drawing| drawing.as_ref().ok()?.outcome.failures.first());
        let failure = drawn.or(self.failure());
        // A history is judged at the end of the run. A fault that shrinking could not remove is needed, however late.
        let end = failure
            .and_then(|failure| failure.illegal_at)
            .filter(|_| !self.shrunk.is_some_and(|shrunk| shrunk.is_whole));
        let during = failure.and_then(time_of_operations);
        let (struck, later): (Vec<_>, Vec<_>) =
            struck.into_iter().partition(|fault| end.is_none_or(|end| fault.at <= end));
        let later = later.iter().filter(|fault| fault.course != FaultCourse::Heal).count();
        if let Some(explanation) = &mut self.explanation {
            // In the story, a crash has an action of its own.
            let shown =
                struck.iter().filter(|fault| !matches!(fault.course, FaultCourse::Crash | FaultCourse::Heal));
            faults::reword(
                explanation,
                &shown.cloned().chain(faults::clock_corrections(&struck)).collect::<Vec<_>>(),
            );
        }
        let mut lines = halts(events::halts(self.trace));
        let ended = match &drawing {
            Some(Ok(drawing)) => drawing.outcome.sim_nanos,
            _ => records(self.trace).last().map_or(0, |event| event.at.as_nanos()),
        };
        let violation = self.shrunk_violation(drawing.as_ref().and_then(|drawing| drawing.as_ref().ok()));
        lines.extend(self.faults(&struck, &names, drawn, during.unwrap_or(ended..=ended), ended, violation));
        if let Some(end) = end.filter(|_| later > 0) {
            let faults = count(later as u64, "later fault");
            lines.push(format!(
                "    {:>10}  the operations that it names have ended; not listed: {faults}",
                seconds(end)
            ));
        }

        if let Some(Ok(drawing)) = &drawing {
            lines.extend(self.states(drawing, what));
        }
        let room = most.saturating_sub(lines.len());
        if let Some(explanation) = &self.explanation {
            lines.extend(program_views().sections(explanation, room));
            lines.truncate(most);
        } else if let Some(drawing) = drawing {
            let is_listed =
                |fault: &InjectedFault| lines.iter().any(|line| line.ends_with(&fault_row(fault)));
            let rows = room.saturating_sub(HEADING_LINES).max(STORY_ROWS);
            match drawing.map(|drawing| drawing.story(what, &is_listed, rows)) {
                Ok(story) => {
                    lines.extend(section("timeline of what led to it (`..`: after an omission)", story))
                }
                Err(problem) => lines.push(format!("  unexplained  {problem}")),
            }
        }
        lines.iter().map(|line| line.replace('\n', " ")).collect()
    }

    fn faults(
        &self,
        struck: &[InjectedFault],
        names: &FaultWording<'_>,
        drawn: Option<&FailureRecord>,
        during: RangeInclusive<Nanos>,
        end: Nanos,
        violation: Vec<String>,
    ) -> Vec<String> {
        let schedule = &self.trial.plan.schedule;
        let placed = schedule.faults.iter().filter(|timed| faults::is_placed(self.scenario, timed));
        // A fault at a request is among those that struck, if the run has reached it.
        let placed = placed.filter(|timed| !matches!(timed.fault.program(), Some(ProgramFault::Request(_))));
        let placed = Vec::from_iter(placed.map(|timed| clipped(&names.of_planned(&timed.fault), WIDTH)));
        let number = placed.len() + struck.iter().filter(|fault| fault.course != FaultCourse::Heal).count();
        let placed = at_most(placed, FAULT_LINES - struck.len().min(FAULT_LINES / 2));
        let mut rows = if number == 0 {
            Vec::new()
        } else {
            self.timed_rows(struck, names, drawn, during, FAULT_LINES - placed.len())
        };
        rows.extend(placed);
        rows.extend(self.shrunk.and_then(Shrunk::size_change).map(|change| format!("cluster     {change}")));
        let mut conditions = super::ages::describe(&self.trial.plan);
        conditions.extend(names.conditions(schedule));
        conditions.extend(self.workload());
        for (line, label) in wrapped(&conditions, CONDITION_LINES).iter().zip(["throughout", ""]) {
            rows.push(format!("{label:10}  {line}"));
        }
        rows.extend(self.lasting_conditions(struck, names, end));
        rows.extend(super::ages::advice(&self.trial.plan));
        rows.extend(violation);
        let heading = self.heading(number);
        if rows.is_empty() { vec![String::new(), format!("  {heading}")] } else { section(&heading, rows) }
    }

    /// Returns the rows on the violation of the shrunk run. The states of a protocol have a section of their own.
    fn shrunk_violation(&self, drawing: Option<&Drawing>) -> Vec<String> {
        let Some(Shrunk { seen, signature, .. }) = self.shrunk else { return Vec::new() };
        let what = self.failure().and_then(|failure| failure.headline.as_ref()).unwrap_or(&seen.what);
        let what = match drawing {
            _ if seen.what == self.what => "as above".to_owned(),
            Some(drawing) => drawing.without_states(what),
            None => what.clone(),
        };
        let most = if self.explanation.is_some() { SHRUNK_VIOLATION_LINES } else { STATE_LINES };
        let mut rows = masked_violation_lines(&signature.invariant, &what, most);
        rows[0].insert_str(0, &format!("{:>10}  violation: ", seconds(seen.at)));
        rows
    }

    /// Returns the section with the states at the violation `what`, unless the head of the report has them.
    fn states(&self, drawing: &Drawing, what: &str) -> Vec<String> {
        let printed = if what == self.what { violation_lines(what) } else { Vec::new() };
        let is_panic = drawing.outcome.failed_check() == Some(FailureName::Panic);
        let heading = if is_panic { "the nodes at the panic" } else { "the nodes at the violation" };
        section(heading, at_most(drawing.states_at_violation(&printed), STATE_LINES))
    }

    /// Lists faults in at most `most` lines: all of them, or those that are closest to the story.
    fn timed_rows(
        &self,
        struck: &[InjectedFault],
        names: &FaultWording<'_>,
        drawn: Option<&FailureRecord>,
        during: RangeInclusive<Nanos>,
        most: usize,
    ) -> Vec<String> {
        let faults = struck.iter().filter(|fault| struck.len() <= most || fault.course != FaultCourse::Heal);
        let all = faults.clone().count();
        if all <= most {
            return faults.map(fault_row).collect();
        }
        let clues = match self.explanation.as_ref().zip(self.failure()) {
            Some((explanation, failure)) => program_views().story(explanation, failure).clues(),
            None => {
                let is_named =
                    |node: &u8| drawn.is_some_and(|failure| concerns(failure, *node, names.of(*node)));
                let nodes = (0..self.trial.plan.schedule.nodes).filter(is_named).collect();
                vec![FailureClue { nodes, during, is_troubled: false, weight: 1.0 }]
            }
        };
        let kept = faults::most_relevant(struck, &clues, most - 1);
        let rest = format!("{:10}  and {} more that seem to matter less", "", all - kept.len());
        kept.into_iter().map(fault_row).chain([rest]).collect()
    }

    fn failure(&self) -> Option<&FailureRecord> {
        self.explanation.as_ref()?.failures.first()
    }

    /// Returns the rows on the first boot, and on what still acts at the violation.
    fn lasting_conditions(
        &self,
        struck: &[InjectedFault],
        names: &FaultWording<'_>,
        end: Nanos,
    ) -> Vec<String> {
        let plan = &self.trial.plan;
        let mut rows = Vec::new();
        let has_crashes = struck.iter().any(|fault| fault.course == FaultCourse::Crash);
        if has_crashes && plan.get(&PlanKey::UnsyncedBoot) == Some(1) {
            rows.push(format!("first boot  {UNSYNCED_BOOT_NOTE}"));
        }
        if struck.iter().any(|fault| fault.long_outage(&plan.schedule).is_some()) {
            rows.push(
                "outage      if the programs need not survive one this long, set `longest_outage`".to_owned(),
            );
        }
        let mut acting = faults::wrong_clocks(&plan.schedule, struck, names);
        let lasting = struck.iter().filter(|fault| fault.acts_at(end));
        acting.extend(lasting.map(|fault| clipped(&fault.sentence, WIDTH)));
        for (line, label) in wrapped(&acting, CONDITION_LINES).iter().zip(["ongoing", ""]) {
            rows.push(format!("{label:10}  {line}"));
        }
        rows
    }

    fn heading(&self, number: usize) -> String {
        let faults =
            if number == 0 { "no scheduled fault".to_owned() } else { count(number as u64, "fault") };
        let Some(shrunk) = self.shrunk else { return format!("{faults} injected") };
        let before =
            shrunk.before.faults.iter().filter(|timed| timed.fault != seedfast_sim::Fault::Heal).count();
        let kept =
            if number > 0 && before > number { format!("{number} of {before} faults") } else { faults };
        if shrunk.case.plan.draws_strikes() {
            format!("{kept} injected (not minimal: {UNLISTED}; the shrunk run follows)")
        } else if shrunk.is_whole || number == 0 {
            format!("minimal reproduction: {kept} (the shrunk run follows)")
        } else {
            format!(
                "{kept} injected (perhaps not minimal: shrinking timed out, and `shrink` continues it; the shrunk run follows)"
            )
        }
    }

    /// Describes the numbers of the workload that are faults, and those that the shrinker found necessary.
    fn workload(&self) -> Vec<String> {
        let calm = self.scenario.calm();
        let is_needed = self.shrunk.is_some_and(|shrunk| shrunk.is_whole);
        let numbers = self.trial.plan.numbers_by_name().into_iter();
        let unusual = numbers.filter(|(name, value)| **value != calm.get(*name).copied().unwrap_or_default());
        let shown = unusual.filter(|(key, _)| is_needed || faults::is_fault_setting(key));
        shown.filter_map(|(key, value)| faults::of_setting(key, *value)).collect()
    }
}

fn fault_row(fault: &InjectedFault) -> String {
    format!("{:>10}  {}", seconds(fault.at), clipped(&fault.sentence, WIDTH))
}

/// Returns the time from the first to the last of the operations that contradict each other. One without a completion
/// matters only if another has seen its effect, so it does not extend that time.
fn time_of_operations(failure: &FailureRecord) -> Option<RangeInclusive<Nanos>> {
    // The effect of a single operation may be lost long after it has ended.
    if failure.operations.len() < 2 {
        return None;
    }
    let operations = failure.operations.iter();
    let times = operations.flat_map(|operation| [Some(operation.invoked), operation.completed]).flatten();
    Some(times.clone().min()?..=times.max()?)
}

/// Formats the reasons for which processes halted.
pub(crate) fn halts(reasons: Vec<String>) -> Vec<String> {
    let line =
        |(index, halt): (usize, &String)| format!("  {:<13}{halt}", if index == 0 { "halted" } else { "" });
    at_most(reasons, HALT_LINES).iter().enumerate().map(line).collect()
}
