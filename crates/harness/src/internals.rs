//! What the other crates need of private state. As methods, these would show on the types that users see.

use crate::checkers::{ClientHistory, ConsistencyModel, HistoryFile, MalformedHistory};
use crate::judges::{Judges, LineSelector, LogJudge, LogLine, RunLog};
use crate::printed::PrintedHistory;
use crate::rules::StrikeTracker;
use crate::sampler::Draws;
use crate::{OperationWording, RuleSurface};
use seedfast_boundary::{Instant, NodeId};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{FailureRecord, Fault, Schedule};
use std::ops::Range;

/// Whether a judge can fail at the end of a run because a line is missing.
pub fn demands_lines(judges: &Judges) -> bool {
    judges.demands_lines()
}

/// Whether a judge fails on this line, whatever the other lines are.
pub fn forbids_line(judges: &Judges, line: &LogLine) -> bool {
    judges.forbids(line)
}

/// Whether the verdict of a judge may depend on this line.
pub fn reads_line(judges: &Judges, line: &LogLine) -> bool {
    judges.reads(line)
}

/// Judges a line as [`LogJudge::line`] does, and returns a record for each judge that is violated.
pub fn line_failures(judge: &mut LogJudge, line: LogLine) -> Vec<FailureRecord> {
    judge.failures_by(line)
}

/// Returns the lines that a judge has received.
pub fn judged_log(judge: &LogJudge) -> &RunLog {
    judge.log()
}

/// Whether a selector matches a line.
pub fn selects_line(selector: &LineSelector, line: &LogLine) -> bool {
    selector.select(line).is_some()
}

/// Judges the end of a run as [`LogJudge::finish`] does, and adds a record for each judge that is violated.
pub fn add_final_failures(judge: &LogJudge, end: Instant, failures: &mut Vec<FailureRecord>) {
    judge.add_final_failures(end, failures);
}

/// Prepares the rules for one run.
pub fn strike_tracker(surface: &RuleSurface<'_>, schedule: &Schedule) -> Result<StrikeTracker, String> {
    StrikeTracker::of_run(surface, schedule)
}

/// Adds the evidence of the rules.
pub fn add_rule_evidence(
    tracker: &StrikeTracker,
    evidence: &mut Evidence,
    has_met: &dyn Fn(NodeId, &Fault) -> bool,
) {
    tracker.add_evidence(evidence, has_met);
}

/// Adds client endpoints to a schedule that has none.
pub fn add_clients(schedule: &mut Schedule, draws: &Draws, clients: u8) {
    crate::sampler::generic::add_clients(schedule, draws, clients);
}

/// The beginning of the subject of the evidence about a fault rule.
pub const RULE_SUBJECT: &str = "rule ";

/// The beginning of the subject of the evidence about a role.
pub const ROLE_SUBJECT: &str = "role ";

/// Makes the sentences about an operation use the words of its protocol.
pub fn set_wording(history: &mut ClientHistory, operation: u32, wording: OperationWording) {
    history.wording.insert(operation, wording);
}

/// Reads a history as [`HistoryFile::read`] does. For a model that ignores real time, it may lack its invocations.
pub fn read_history(
    source: &mut dyn std::io::BufRead,
    model: Option<ConsistencyModel>,
) -> Result<HistoryFile, MalformedHistory> {
    HistoryFile::read_for(source, model)
}

/// Moves an operation to another process, if only its completion shows to which session it belongs.
pub fn set_process(history: &mut ClientHistory, operation: u32, process: u64) {
    history.set_process(operation, process);
}

/// Returns the node and the times of each operation that has completed.
pub fn operation_times(history: &PrintedHistory) -> Vec<(u16, Range<u64>)> {
    history.operation_times()
}

/// Judges a history as [`PrintedHistory::judge`] does, and returns the anomalies that each judge finds.
pub fn history_failures(history: &mut PrintedHistory) -> Vec<FailureRecord> {
    history.failures()
}
