//! `fixed` for a fault at a request. It tries every fault at every request of the affected tests, so it needs no statistics.

use super::verdict::FixVerdict;
use super::{FixCheck, doubt_of, violation, without_judge};
use crate::base::hint::ReplayHint;
use crate::base::progress::Meter;
use crate::base::secrets::mask;
use crate::base::text::{Console, Paint, abbreviated, count, grouped};
use crate::base::user_error::UserError;
use crate::explore::requests::tally::RequestTally;
use crate::explore::requests::{JudgedSchedule, RepeatedExploration, require_request_support};
use crate::options::commands::DEFAULT_DIRECTORY;
use crate::report::evidence::{ScenarioWarning, paragraphs};
use crate::report::requests::outcomes;
use crate::report::review::ReviewItem;
use crate::report::warning_class::{Strictness, WarningClass};
use crate::run::failure_kind::FailureKind;
use crate::run::known::{KnownTally, review_items, short_id};
use crate::run::trial::Trial;
use crate::store::bundle::Bundle;
use crate::store::other_failures::{OtherFailures, SavedFailure, save_failure, write_bundle};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{BTreeSet, NO_RECOVERY, Plan, PlanKey, RequestDeviation, SuiteTest};
use serde_json::json;
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::Instant;

/// Removes the position that distinguishes tests with one masked name.
fn without_position(name: &str) -> &str {
    name.rsplit_once(" #").filter(|(masked, _)| masked.contains("***")).map_or(name, |(masked, _)| masked)
}

/// What the schedules have shown.
#[derive(Default)]
struct RequestEvidence {
    tally: RequestTally,
    /// The run in which the finding has recurred.
    same: Option<Trial>,
    others: OtherFailures,
    /// Whether one of those may be the finding in another place.
    has_moved: bool,
    /// Whether a schedule like that of the finding cannot be decided.
    is_undecided: bool,
    /// It has the items to review of such schedules.
    nearest: Evidence,
    /// What the judges examined in all schedules.
    examined: Evidence,
    /// The first run of each item to review, by its kind.
    reviewed: BTreeMap<String, Trial>,
}

impl RequestEvidence {
    fn schedules(&self) -> u64 {
        self.tally.verdicts.values().sum()
    }

    fn verdict(
        &self,
        again: &dyn RepeatedExploration,
        stored: &Plan,
        needs_repeats: bool,
    ) -> (FixVerdict, String) {
        let census = again.census();
        // A suite that runs as a whole may have had failing tests beside the finding.
        // Several tests may have one masked name, so they are counted.
        let has_failed_before = |test: &str| {
            let is_same = |other: &str| without_position(&mask(other)) == without_position(test);
            let before = stored
                .workload
                .keys()
                .filter(|key| matches!(key, PlanKey::LeftOut(failed) if is_same(&failed.name)));
            census.left_out.keys().filter(|other| is_same(other)).count() <= before.count()
        };
        let all = count(again.schedules(), "schedule");
        if self.same.is_some() {
            (FixVerdict::NotFixed, "a fault at that request still causes the failure".to_owned())
        } else if let Some((test, why)) = census.left_out.iter().find(|(test, _)| !has_failed_before(test)) {
            (FixVerdict::Broken, format!("{test} now fails without faults: {why}"))
        } else if self.has_moved {
            (
                FixVerdict::Broken,
                "the failure did not recur, but another did, to which it may have moved".to_owned(),
            )
        } else if let Some(test) = again.missing().first() {
            (FixVerdict::Undecided, format!("the test {test} no longer exists; explore the suite again"))
        } else if census.tests_with_requests < census.tests
            || again.lacks_own_test(stored)
            || again.schedules() == 0
        {
            (
                FixVerdict::Undecided,
                "an affected test is skipped or deleted now, or sends no request".to_owned(),
            )
        } else if needs_repeats && !again.checks_recovery() {
            (
                FixVerdict::Undecided,
                "an affected test no longer passes twice, so its recovery is not checked".to_owned(),
            )
        } else if self.schedules() < again.schedules() {
            (
                FixVerdict::Undecided,
                format!("{} of {all} ran; --for allows more time", grouped(self.schedules())),
            )
        } else if self.is_undecided {
            (
                FixVerdict::Undecided,
                "that fault now causes an item to review; mark it as known if it is intended".to_owned(),
            )
        } else {
            let place =
                if census.tests == 0 { "the run".to_owned() } else { count(census.tests, "affected test") };
            (FixVerdict::Fixed, format!("no fault at any request of {place} causes it ({all})"))
        }
    }
}

impl FixCheck<'_> {
    /// Judges the fix of a finding, and returns the exit code.
    pub(super) fn explore_again(
        &self,
        former: &RequestDeviation,
        kind: &FailureKind,
        console: &mut Console<'_>,
    ) -> Result<u8, UserError> {
        let FixCheck { scenario, ref bundle, options, jobs } = *self;
        let mut tests = BTreeSet::from_iter(SuiteTest::selected_by(&bundle.plan));
        tests.extend(
            bundle.finding.iter().flat_map(|finding| &finding.tests).filter_map(|key| SuiteTest::of_key(key)),
        );
        let tests = Vec::from_iter(tests);
        let again = require_request_support()?
            .explore_again(scenario, bundle.seed, former, tests, jobs, options.watchdog)?
            .ok_or_else(|| {
                UserError::new(format!(
                    "{} has none of the tests of this finding; explore it again",
                    scenario.name()
                ))
            })?;
        let evidence = self.run_schedules(&*again, kind, console)?;
        let known = KnownTally::of(scenario);
        let mut items: Vec<_> =
            ReviewItem::all_of(scenario.name(), &evidence.nearest, &known, Strictness::Strict).collect();
        let identity = bundle.verdict.as_ref().and_then(|verdict| verdict.failure.as_ref());
        let mut warnings = ScenarioWarning::all_of(scenario.name(), &evidence.examined, Strictness::Strict);
        // Only the affected tests have run, so other judges than the one that failed may have had nothing to examine.
        warnings.retain(|ScenarioWarning { warning, .. }| {
            warning.subject == kind.invariant
                || warning.subject.starts_with(&format!("{}, in ", kind.invariant))
                || WarningClass::of(warning.subject, warning.kind) == WarningClass::Observed
        });
        let needs_repeats = identity.is_some_and(|identity| identity.rule == NO_RECOVERY);
        let (verdict, reason) = match evidence.verdict(&*again, &bundle.plan, needs_repeats) {
            (FixVerdict::Fixed, _) if self.lacks_judge(kind, &evidence.examined) => without_judge(kind),
            (FixVerdict::Fixed, _) if !warnings.is_empty() => (FixVerdict::Undecided, doubt_of(&warnings)),
            other => other,
        };
        let (code, verdict) = verdict.code_and_word();

        let directory = options.out.as_deref().unwrap_or(Path::new(DEFAULT_DIRECTORY));
        let stem = bundle.stem(bundle.seed);
        let others = evidence.others.save(scenario, directory, &stem, options.watchdog)?;
        for item in items.iter_mut().filter(|item| item.known.is_none()) {
            let Trial { seed, plan } = evidence.reviewed[item.raised.subject].clone();
            let path = directory.join(format!("{stem}-item-{}.repro", short_id(item.raised.subject)));
            write_bundle(
                &Bundle::new(scenario.name(), seed, plan.clone(), None)?.with_inputs(scenario),
                &path,
            )?;
            item.replay = Some(ReplayHint::Seed.replay_of(&path));
        }
        let path = directory.join(format!("{stem}-unfixed.repro"));
        let found = match &evidence.same {
            Some(trial) => {
                save_failure(scenario, kind, std::slice::from_ref(trial), &path, options.watchdog)?
            }
            None => None,
        };
        if options.json {
            let fields = json!({
                "invariant": kind.invariant, "kind": kind.name,
                "verdict": verdict.to_lowercase(), "reason": reason,
                "requests": { "tests": again.census().tests, "schedules": again.schedules(), "verdicts": evidence.tally.verdicts },
                "failure": found.map(|found| json!({ "what": violation(&found), "bundle": path })),
                "warnings": warnings.iter().map(ScenarioWarning::json).collect::<Vec<_>>(),
                "other_kinds": others, "review": items.iter().map(|item| item.json()).collect::<Vec<_>>(),
            });
            return console.print_json(&self.json_line(&fields, &evidence.examined, code)).map(|()| code);
        }
        let headline = |bundle| abbreviated(violation(bundle).lines().next().unwrap_or_default());
        let mut text: String = items.iter().map(|item| item.text(console.paint())).collect();
        text +=
            &format!("  old failure  {}\n  faults       {}\n", headline(bundle), outcomes(&evidence.tally));
        if let Some(found) = &found {
            text += &format!(
                "  found        {}\n  replay it    {}\n",
                headline(found),
                ReplayHint::Seed.replay_of(&path)
            );
        }
        text.extend(others.iter().map(SavedFailure::line));
        if code == 2 && !warnings.is_empty() {
            text += &format!("\n{}\n", paragraphs(&warnings, "seed", console.paint()).trim_end());
        }
        let style = if code == 0 { Paint::good } else { Paint::bad };
        console.print(&format!("{text}\n{}  {reason}\n", style(console.paint(), verdict))).map(|()| code)
    }

    fn run_schedules(
        &self,
        again: &dyn RepeatedExploration,
        kind: &FailureKind,
        console: &mut Console<'_>,
    ) -> Result<RequestEvidence, UserError> {
        let began = Instant::now();
        let mut meter = Meter::new("exploring the affected tests");
        let mut evidence =
            RequestEvidence { others: OtherFailures::new(self.scenario), ..Default::default() };
        let earlier =
            self.bundle.finding.as_ref().map(|finding| &finding.other_kinds[..]).unwrap_or_default();
        let ended =
            again.run(again.schedules(), &mut |JudgedSchedule { trial, outcome, tally, remainder }| {
                evidence.tally.merge(&tally);
                evidence.examined.merge(&outcome.evidence);
                if evidence.schedules() <= again.nearest() {
                    evidence.is_undecided |= remainder.is_some();
                    evidence.nearest.merge(&outcome.evidence);
                    for (kind, _) in review_items(&outcome.evidence) {
                        evidence.reviewed.entry(kind.name).or_insert_with(|| trial.clone());
                    }
                }
                if kind.is_in(&outcome) {
                    evidence.same = Some(trial);
                    return ControlFlow::Break(());
                }
                // Each schedule has one fault, so another finding hides nothing. But a new one may be this one, moved.
                let kinds =
                    outcome.failures.iter().map(|failure| FailureKind::of_identity(&failure.identity));
                let new = Vec::from_iter(kinds.filter(|other| !earlier.contains(&short_id(&other.name))));
                evidence.has_moved |=
                    evidence.others.add(kind, &new, &trial) && again.may_have_moved_to(&trial);
                let text =
                    format!("{} of {}", grouped(evidence.schedules()), count(again.schedules(), "schedule"));
                meter.show_text(text, console);
                if began.elapsed() < self.limit() {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                }
            });
        meter.clear();
        ended.map(|()| evidence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_masked_name_has_a_position() {
        assert_eq!(without_position("rejects *** #2"), "rejects ***");
        assert_eq!(without_position("rejects ***"), "rejects ***");
        assert_eq!(without_position("order #2"), "order #2");
    }
}
