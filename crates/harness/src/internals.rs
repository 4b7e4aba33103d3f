//! What the other crates need of private state. As methods, these would show on the types that users see.

use crate::checkers::{ClientHistory, MalformedHistory};
use crate::judges::{Judges, LineSelector, LogJudge, LogLine, RunLog};
use crate::rules::StrikeTracker;
use crate::sampler::Draws;
use crate::{OperationWording, RuleSurface};
use seedfast_boundary::{Instant, NodeId};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{FailureRecord, Fault, Schedule};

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

/// Makes the sentences about an operation use the words of its protocol.
pub fn set_wording(history: &mut ClientHistory, operation: u32, wording: OperationWording) {
    history.wording.insert(operation, wording);
}

/// Moves an operation to another process, if only its completion shows to which session it belongs.
pub fn set_process(history: &mut ClientHistory, operation: u32, process: u64) {
    history.set_process(operation, process);
}

/// Marks an operation as a read after the replicas had time to converge.
pub fn mark_final(history: &mut ClientHistory, operation: u32) {
    history.marked_final.insert(operation);
}

/// Returns the error of a text that is no history.
pub fn malformed_text(what: String) -> MalformedHistory {
    MalformedHistory { operation: None, what }
}
