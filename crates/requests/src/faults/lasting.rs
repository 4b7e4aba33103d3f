//! Makes one finding of all faults after which a test keeps failing in the same way, whichever request they have met.

use super::RequestSchedule;
use super::call_site::RequestSender;
use super::comparison::{ControlRunner, RunComparison};
use super::judge;
use super::symptoms::{RunSymptoms, are_alike};
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{mask, test_name};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{FailureRule, RequestDeviation, RequestLabel, TestEnding};
use std::collections::BTreeSet;

/// The number of the last requests of a test at which the symptom of an item is sought. There, a failure skips least.
const MAX_WITNESSES: usize = 8;

/// How the last repeat of a test fails. It has no message, because those contain the values of a run.
#[derive(PartialEq, Eq)]
struct LastingSymptom {
    error: String,
    place: String,
}

impl LastingSymptom {
    fn of(run: &RunSymptoms, background: &BTreeSet<u32>) -> Option<Self> {
        let test = &run.relapse.as_ref()?.0.last;
        let has_ended = matches!(test.ending, TestEnding::Failed | TestEnding::Raised);
        let error = match test.ending {
            TestEnding::Hung => "hang",
            TestEnding::Crashed => "crash",
            _ if test.exception.class.is_empty() => "failure",
            _ => &test.exception.class,
        };
        let raiser = RequestSender::of(&test.exception.frames);
        let label = RequestLabel { line: raiser.line, function: raiser.function, ..RequestLabel::default() };
        let name = test_name(&test.test);
        let mut place = match (label.caller(), &test.statement) {
            // Any test may call the function that is broken.
            (Some(function), _) if !raiser.is_in_tests => function,
            // Unlike the number of its line, a statement survives an edit.
            (_, Some(statement)) if !statement.trim().is_empty() => {
                format!("`{}` in {name}", statement.trim())
            }
            _ if has_ended && !test.line.is_empty() => format!("{} in {name}", test.line),
            _ => name.to_owned(),
        };
        // One assertion fails both if a worker has ended, and if it runs and misses its work.
        if has_ended && !background.is_empty() && background.is_disjoint(&run.background) {
            place += ", without background requests";
        }
        Some(LastingSymptom { error: mask(error), place: mask(&place) })
    }
}

impl RunComparison<'_> {
    fn lasting_symptom(&mut self, run: &RunSymptoms) -> Result<Option<LastingSymptom>, UserError> {
        Ok(LastingSymptom::of(run, &self.runner.repeats(self.schedule.baseline)?.background))
    }

    /// Returns all schedules of this test.
    fn siblings(&self) -> Vec<RequestSchedule> {
        self.runner
            .space
            .schedules
            .iter()
            .copied()
            .filter(|one| one.baseline == self.schedule.baseline)
            .collect()
    }

    /// Whether another schedule is a finding with the symptom of this run.
    fn shares_symptom(&mut self, schedule: RequestSchedule) -> Result<bool, UserError> {
        let run = self.runner.symptoms(schedule)?;
        if self.lasting_symptom(&run)? != self.lasting_symptom(&self.run.clone())? {
            return Ok(false);
        }
        let ControlRunner { space, before_run, .. } = self.runner;
        let runner = ControlRunner { space, world: self.runner.world, before_run };
        Ok(judge::decide(&mut RunComparison { runner, schedule, run })? == judge::UNRECOVERED)
    }

    /// Whether an item shows nothing but the symptom of a finding, and so is a part of that.
    pub(super) fn shows_finding(&mut self) -> Result<bool, UserError> {
        let run = self.run.clone();
        let Some((repeat, _)) = &run.relapse else { return Ok(false) };
        let has_own_failure =
            run.test.ending.is_failure() && !are_alike(&run.test, &repeat.last) && !self.is_reported();
        if has_own_failure || run.has_waited || !self.fails_again()? {
            return Ok(false);
        }
        // A stored finding that is explored again is judged as by the release that wrote it.
        if self.labelled(self.schedule.request).label.predates_lasting() {
            return Ok(false);
        }
        let mut witnesses = self.siblings();
        witnesses.retain(|one| one.fault == self.schedule.fault);
        witnesses.shared_sort();
        for schedule in witnesses.into_iter().rev().take(MAX_WITNESSES) {
            if self.shares_symptom(schedule)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Names the finding of this run by its symptom. A bundle of 0.1.7 may have the kind of one of its requests instead. If
    /// that is explored again, the finding keeps the kind, or it would count as fixed.
    pub(super) fn name_lasting(&mut self, deviation: &mut RequestDeviation) -> Result<(), UserError> {
        let symptom =
            self.lasting_symptom(&self.run.clone())?.filter(|_| !deviation.label.predates_lasting());
        let Some((symptom, test)) = symptom.zip(self.baseline().test.as_ref()) else { return Ok(()) };
        let space = self.runner.space;
        let names = space.scenario.node_names();
        let identity =
            |deviation: &RequestDeviation| deviation.identity(&test.suite, FailureRule::NoRecovery, &names);
        let own = identity(deviation);
        deviation.label.set_lasting(&symptom.error, &symptom.place);
        let explored = space.former.as_ref().filter(|former| former.label.lasting().is_some()).map(identity);
        let Some(explored) = explored.filter(|explored| *explored != identity(deviation)) else {
            return Ok(());
        };
        let mut is_kept = own == explored;
        let mut others = self.siblings().into_iter();
        while !is_kept && let Some(schedule) = others.next() {
            let label = self.labelled(schedule.request).label;
            let other = identity(&RequestDeviation { label, ..space.deviation(schedule) });
            is_kept = other == explored && self.shares_symptom(schedule)?;
        }
        if is_kept {
            deviation.label.set_lasting(&explored.program, &explored.frames.concat());
        }
        Ok(())
    }
}
