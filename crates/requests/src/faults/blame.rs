//! Applies a verdict to its run: names the request and its sender, keeps the failures that are findings, and counts it.

use super::comparison::RunComparison;
use super::judge::{self, RequestVerdict};
use super::symptoms::{are_alike, is_of_test};
use super::{story, traffic};
use crate::wire::shape::DataAccess;
use crate::wire::{AMQP, MONGODB};
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{
    FINDING, FailureKind, RequestGroup, RequestTally, Trial, known_exit, mask, short_id,
};
use seedfast_sim::KEY_MARK;
use seedfast_sim::evidence::{Doubt, WarningKind};
use seedfast_sim::{
    Nanos, Outcome, RequestDeviation, RequestFault, RequestLabel, SuiteTest, TestEnding, TestExecution,
};
use std::collections::BTreeSet;

/// Maximum number of pipelined writes that are tried as the cause of a finding.
const MAX_PIPELINED: usize = 4;
/// What precedes the number of a shape in a label.
const VARIANT: &str = " no. ";
/// What a symptom has in place of an error.
const PASSED: &str = "passed";

/// Whether a label is that of requests with this name.
pub(super) fn has_shape(label: &RequestLabel, name: &str) -> bool {
    label.shape_and_key().0.split(VARIANT).next() == Some(name)
        || (label.shape.is_empty() && was_unnamed(name))
}

/// Returns digests of a test and of the class of its error. Unlike a line, they survive an edit.
pub(super) fn symptom(test: &TestExecution) -> String {
    let ending =
        if test.ending == TestEnding::Passed { PASSED.to_owned() } else { short_id(&test.exception.class) };
    format!("{} {ending}", short_id(&test.test.key()))
}

/// Whether the [`symptom`] of a label is a failure of this test.
pub(super) fn has_failed_in(label: &RequestLabel, test: &SuiteTest) -> bool {
    label
        .digest()
        .split_once(' ')
        .is_some_and(|(own, ending)| own == short_id(&test.key()) && ending != PASSED)
}

/// Makes the violation of a run that of its first remaining failure.
pub(super) fn restate(outcome: &mut Outcome) {
    match (outcome.failures.first(), &mut outcome.broken) {
        (Some(first), Some(broken)) => broken.violation = first.violation(),
        (_, broken) => *broken = None,
    }
}

pub(super) fn headline(sentence: &str) -> String {
    mask(sentence.lines().next().unwrap_or_default())
}

impl RunComparison<'_> {
    /// Removes the failures of a run that are no findings, and adds the call site to the trial if one is.
    pub(super) fn conclude(
        mut self,
        number: u64,
        trial: &mut Trial,
        outcome: &mut Outcome,
    ) -> Result<RequestTally, UserError> {
        let verdict = match judge::decide(&mut self)? {
            RequestVerdict::Review(_) if self.shows_finding()? => judge::UNRECOVERED,
            verdict => verdict,
        };
        let space = self.runner.space;
        let names = space.scenario.node_names();
        // The kind, the sentence and the timeline of each group.
        let mut groups = Vec::new();
        let name = match verdict {
            RequestVerdict::Finding(rule) => {
                // Only the label moves to a later request, so that the finding keeps the trace of its schedule.
                let blamed = if verdict == judge::WRONG_RESULT { self.pipelined_cause()? } else { None };
                let mut deviation = self.labelled(blamed.unwrap_or(self.schedule.request));
                if verdict == judge::UNRECOVERED {
                    self.name_lasting(&mut deviation)?;
                }
                // The kind and the sentence follow from the plan, so that a replay has the same.
                *trial = space.trial_with(self.schedule, deviation.clone());
                *outcome = self.runner.execute(trial)?;
                outcome.failures.retain(|failure| failure.identity.rule == *rule || !is_of_test(failure));
                let requests = traffic::requests(&outcome.activity.conversations);
                let end = if verdict == judge::UNRECOVERED { Nanos::MAX } else { self.run.test.time.end };
                for failure in &outcome.failures {
                    let story = is_of_test(failure).then(|| story::rows(&requests, &deviation, end, &names));
                    let kind = FailureKind::of_identity(&failure.identity).name;
                    groups.push((kind, failure.what.clone(), story.unwrap_or_default()));
                }
                FINDING
            }
            RequestVerdict::Handled(name) => {
                if verdict == judge::REPEATED {
                    let clause = self.labelled(self.schedule.request).clause(&names);
                    groups.push((clause.clone(), format!("if {clause}, it is executed twice"), Vec::new()));
                }
                outcome.failures.clear();
                name
            }
            RequestVerdict::Review(reason) => {
                let deviation =
                    space.reviewed.get(self.schedule, || Ok(self.labelled(self.schedule.request)))?;
                let (kind, sentence) = self.raise_item(reason, &deviation, outcome)?;
                let requests = traffic::requests(&outcome.activity.conversations);
                let end = if verdict == judge::LEFTOVER { Nanos::MAX } else { self.run.test.time.end };
                groups.push((kind, sentence, story::rows(&requests, &deviation, end, &names)));
                reason.json
            }
        };
        restate(outcome);
        outcome.activity = Default::default();
        outcome.evidence.of("requests").expect(
            WarningKind::NothingDecided,
            !matches!(verdict, RequestVerdict::Review(_)),
            || {
                Doubt::new(
                    "no fault was decided",
                    "review the items, and add a test that checks the data after an error",
                )
            },
        );

        let mut tally = RequestTally::default();
        tally.verdicts.insert(name.to_owned(), 1);
        tally.shapes.extend(self.run.injected.map(|_| self.request().shape_id));
        for (kind, sentence, story) in groups {
            let tests = self.baseline().test.iter().map(SuiteTest::key).collect();
            let faults = BTreeSet::from([self.schedule.fault.name().to_owned()]);
            let group = RequestGroup {
                schedules: 1,
                tests,
                faults,
                first: number,
                sentence: headline(&sentence),
                story,
            };
            tally.groups.entry(name.to_owned()).or_default().entry(kind).or_insert(group);
        }
        Ok(tally)
    }

    /// Returns the fault of this run with the label of a request.
    pub(super) fn labelled(&self, request: usize) -> RequestDeviation {
        let space = self.runner.space;
        let sender = self.sender(request);
        let request = &self.baseline().requests[request];
        let mut shape = request.shape.name.clone();
        if request.shape.is_compound
            && (["", "<anonymous>"].contains(&&*sender.function) || sender.is_wrapper)
        {
            // All scripts, or all transactions, would otherwise be one finding.
            shape += &format!("{VARIANT}{:04x}", request.shape_id as u16);
        }
        let symptom = symptom(&self.run.test);
        // A finding that is explored again keeps its kind, or it would count as fixed.
        let groups_exits = space.former.as_ref().is_none_or(|former| former.label.groups_exits);
        let mut label =
            RequestLabel { shape, line: sender.line, function: sender.function, symptom, groups_exits };
        if !space.former.as_ref().is_some_and(|former| former.label.predates_keys()) {
            let former = space.former.as_ref().filter(|former| has_shape(&former.label, &label.shape));
            label.add_key(
                former
                    .and_then(|former| former_stream_key(&former.label.shape))
                    .unwrap_or(&request.shape.subject),
            );
        } else if was_unnamed(&label.shape) {
            label.shape.clear();
        }
        if !space.former.as_ref().is_some_and(|former| former.label.predates_lasting()) {
            label.set_lasting("", "");
        }
        label.add_script(&request.script_name);
        let mut deviation = RequestDeviation { label, ..space.deviation(self.schedule) };
        if space.former.is_none() {
            deviation.label.groups_exits =
                known_exit(space.scenario, &self.run.test.test.suite, &deviation).is_none();
        }
        deviation
    }

    /// Returns a later write whose lost reply explains the failure. A reset loses the replies to all requests in flight,
    /// so one bug would otherwise be a finding at each request that is pipelined before it.
    fn pipelined_cause(&mut self) -> Result<Option<usize>, UserError> {
        let own = self.request();
        let former = self.runner.space.former.as_ref();
        if self.schedule.fault != RequestFault::LostReply
            || former.is_some_and(|former| has_shape(&former.label, &own.shape.name))
        {
            return Ok(None);
        }
        let later = self.baseline().requests.iter().enumerate().skip(self.schedule.request + 1);
        let in_flight = later.take_while(|(_, other)| Some(other.at) < self.run.injected);
        let writes = in_flight.filter(|(_, other)| {
            (other.place.caller, other.place.stream) == (own.place.caller, own.place.stream)
                && other.shape.access >= DataAccess::Write
                && other.has_reply
        });
        let writes: Vec<_> = writes.map(|(index, _)| index).take(MAX_PIPELINED).collect();
        for write in writes.into_iter().rev() {
            if are_alike(&self.control(write, RequestFault::LostReply)?.test, &self.run.test)
                && self.control(write, RequestFault::LostRequest)?.test.ending == TestEnding::Passed
            {
                return Ok((!self.sender(write).is_direct).then_some(write));
            }
        }
        Ok(None)
    }
}

/// Whether 0.1.4 had no name for a request.
fn was_unnamed(request: &str) -> bool {
    matches!(request.split_once(' '), Some((AMQP | MONGODB, _)))
}

/// Returns the option that 0.1.5 took for the key of an `XREAD` or an `XREADGROUP`, if a shape or a kind ends in one.
fn former_stream_key(name: &str) -> Option<&str> {
    let (request, key) = name.split_once(KEY_MARK)?;
    let is_option =
        ["BLOCK", "COUNT", "GROUP", "STREAMS"].iter().any(|option| option.eq_ignore_ascii_case(key));
    (request.contains("XREAD") && is_option).then_some(key)
}
