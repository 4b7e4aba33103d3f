//! Names and words the items to review. Runs are one item only if the same fault makes a test fail in the same way.

use super::comparison::RunComparison;
use super::judge::{self, RequestVerdict, ReviewReason};
use super::symptoms::without_words;
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{FailureKind, ITEM_MARK, mask, mask_data, template, test_name};
use seedfast_sim::evidence::{Doubt, WarningKind};
use seedfast_sim::{
    ErrorOrigin, FailureIdentity, FailureName, FailureRule, Outcome, RequestDeviation, RequestLabel,
    TestEnding, TestExecution,
};

/// What distinguishes the items that have one reason.
pub(super) struct ItemIdentity {
    /// The code to review. With the reason, it is the whole kind of 0.1.5.
    subject: String,
    /// The fault, and then what has failed.
    pub(super) details: Vec<String>,
}

impl ItemIdentity {
    /// Begins an item that no single fault at a request explains.
    pub(super) fn of_drawn(subject: &str) -> Self {
        ItemIdentity { subject: subject.to_owned(), details: vec!["random faults".to_owned()] }
    }

    /// Adds the error of a test and its place, unless it has passed.
    pub(super) fn add_failure(&mut self, test: &TestExecution) {
        let TestExecution { ending, line, exception, origin, .. } = without_words(test);
        let error = match ending {
            TestEnding::Passed => return,
            TestEnding::Skipped => "skipped".to_owned(),
            TestEnding::Hung => "hang".to_owned(),
            TestEnding::Failed if origin != ErrorOrigin::Unknown => exception.class,
            // One line may pass on very different errors, all of one class or of none.
            _ => template(&mask_data(&test.error)),
        };
        let place = if line.is_empty() { test_name(&test.test) } else { &line };
        self.details.push(format!("{error} at {place}"));
    }

    /// Adds the item to the evidence of a run, and returns its kind.
    pub(super) fn raise(
        self,
        reason: ReviewReason,
        suite: &str,
        text: &str,
        outcome: &mut Outcome,
    ) -> String {
        let identity = FailureIdentity {
            invariant: FailureName::user(suite),
            rule: FailureRule::other(reason.rule),
            program: mask(&self.subject),
            ..FailureIdentity::default()
        };
        let details = mask(&self.details.join(", ")).replace(char::is_control, " ");
        let kind = format!("{}{ITEM_MARK}{details}", FailureKind::of_identity(&identity).name);
        outcome.evidence.of(&kind).warn(WarningKind::ToReview, Doubt::new(mask(text), reason.advice));
        kind
    }
}

impl RunComparison<'_> {
    pub(super) fn item(&self, verdict: RequestVerdict) -> ItemIdentity {
        ItemIdentity { subject: self.subject(verdict), details: vec![self.schedule.fault.name().to_owned()] }
    }

    /// Replaces the failures of a run by an item that shows all of them. Returns its kind and its text.
    pub(super) fn raise_item(
        &mut self,
        reason: ReviewReason,
        deviation: &RequestDeviation,
        outcome: &mut Outcome,
    ) -> Result<(String, String), UserError> {
        let verdict = RequestVerdict::Review(reason);
        let has_relapse = self.fails_again()?;
        let mut item = self.item(verdict);
        // An error that was rightly passed on is not what is left to review.
        let shows_first_run =
            verdict != judge::LEFTOVER || (self.run.test.ending.is_failure() && !self.is_reported());
        let tests =
            outcome.activity.tests.iter().filter(|test| shows_first_run && test.test == self.run.test.test);
        let repeats = outcome.activity.repeats.iter().map(|repeat| &repeat.last).filter(|_| has_relapse);
        tests.chain(repeats).for_each(|test| item.add_failure(test));
        if item.details.len() == 1 {
            // Nothing has failed, so the place is that of the call.
            let label = &deviation.label;
            item.details.push(format!("at {}", label.caller().as_deref().unwrap_or(label.shape_and_key().0)));
        }

        let space = self.runner.space;
        let names = space.scenario.node_names();
        let condition = format!("if {}, ", space.deviation(self.schedule).clause(&names));
        let failures = std::mem::take(&mut outcome.failures);
        let rules = [
            (FailureRule::FaultAtRequest, shows_first_run),
            (FailureRule::NoRecovery, has_relapse),
            (FailureRule::NoTimeout, verdict == judge::WAITED),
        ];
        let shown = rules.into_iter().filter_map(|(rule, is_shown)| {
            failures.iter().find(|failure| is_shown && failure.identity.rule == rule)
        });
        let effects: Vec<_> = shown.map(|failure| failure.what.trim_start_matches(&condition)).collect();
        let effects =
            if effects.is_empty() { "the run has no verdict".to_owned() } else { effects.join("\n") };
        let text = format!("if {}, {effects}", deviation.clause(&names));
        let suite = self.baseline().test.as_ref().map_or("requests", |test| &test.suite);
        Ok((item.raise(reason, suite, &text, outcome), text))
    }

    /// Returns the place that an item asks to review: as near to the handler of the error as the runs show.
    fn subject(&self, verdict: RequestVerdict) -> String {
        let names = self.runner.space.scenario.node_names();
        let route = self.runner.space.deviation(self.schedule).route(&names);
        match (verdict, self.run.raiser(), self.run.status()) {
            (judge::REPLACED, Some(frame), _) => {
                let label = RequestLabel {
                    line: frame.place.clone(),
                    function: frame.function.clone(),
                    ..RequestLabel::default()
                };
                format!("{} at {}", self.run.test.exception.class, label.caller().unwrap_or(route))
            }
            (judge::SWALLOWED, _, Some(status @ 300..)) => {
                format!("status {status} after a call from {route}")
            }
            (judge::SWALLOWED, ..) => self.labelled(self.schedule.request).label.caller().unwrap_or(route),
            _ => route,
        }
    }
}
