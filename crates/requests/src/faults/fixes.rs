//! `fixed` for a fault at a request. It tries every fault at every request of the affected tests, so it needs no statistics.

use super::again::{FindingSchedules, JudgedSchedule};
use seedfast_campaign::text::{Console, count, grouped};
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{
    FailureKind, FixCriteria, FixVerdict, Meter, OtherFailures, RequestEvidence, ScheduleResults,
    StoredFinding, mask, review_items, short_id,
};
use seedfast_sim::{BTreeSet, Plan, PlanKey, Scenario, SuiteTest};
use std::ops::ControlFlow;
use std::time::Instant;

/// Runs the schedules of the tests that a finding has affected, and judges them.
pub(crate) fn check(
    finding: &StoredFinding<'_>,
    fix: &FixCriteria<'_>,
    console: &mut Console<'_>,
) -> Result<RequestEvidence, UserError> {
    let StoredFinding { scenario, seed, plan, deviation, jobs, watchdog } = *finding;
    let mut tests = BTreeSet::from_iter(SuiteTest::selected_by(plan));
    tests.extend(fix.tests.iter().filter_map(|key| SuiteTest::of_key(key)));
    let again = FindingSchedules::prepare(scenario, seed, deviation, Vec::from_iter(tests), jobs, watchdog)?
        .ok_or_else(|| {
            UserError::new(format!(
                "{} has none of the tests of this finding; explore it again",
                scenario.name()
            ))
        })?;
    let results = run_schedules(scenario, &again, fix, console)?;
    let verdict = verdict(&results, &again, plan, fix.needs_repeats);
    Ok(RequestEvidence { verdict, tests: again.census().tests, schedules: again.schedules(), results })
}

/// Returns the number of schedules that have run.
fn tried(results: &ScheduleResults) -> u64 {
    results.tally.verdicts.values().sum()
}

fn run_schedules(
    scenario: &dyn Scenario,
    again: &FindingSchedules,
    fix: &FixCriteria<'_>,
    console: &mut Console<'_>,
) -> Result<ScheduleResults, UserError> {
    let FixCriteria { kind, earlier_kinds: earlier, limit, .. } = *fix;
    let began = Instant::now();
    let mut meter = Meter::new("exploring the affected tests");
    let mut results = ScheduleResults { others: OtherFailures::new(scenario), ..Default::default() };
    let ended = again.run(again.schedules(), &mut |JudgedSchedule { trial, outcome, tally, remainder }| {
        results.tally.merge(&tally);
        results.examined.merge(&outcome.evidence);
        if tried(&results) <= again.nearest() {
            results.is_undecided |= remainder.is_some();
            results.nearest.merge(&outcome.evidence);
            for (kind, _) in review_items(&outcome.evidence) {
                results.reviewed.entry(kind.name).or_insert_with(|| trial.clone());
            }
        }
        if kind.is_in(&outcome) {
            results.same = Some(trial);
            return ControlFlow::Break(());
        }
        // Each schedule has one fault, so another finding hides nothing. But a new one may be this one, moved.
        let kinds = outcome.failures.iter().map(|failure| FailureKind::of_identity(&failure.identity));
        let new = Vec::from_iter(kinds.filter(|other| !earlier.contains(&short_id(&other.name))));
        results.has_moved |= results.others.add(kind, &new, &trial) && again.may_have_moved_to(&trial);
        let text = format!("{} of {}", grouped(tried(&results)), count(again.schedules(), "schedule"));
        meter.show_text(text, console);
        if began.elapsed() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    meter.clear();
    ended.map(|()| results)
}

/// Removes the position that distinguishes tests with one masked name.
fn without_position(name: &str) -> &str {
    name.rsplit_once(" #").filter(|(masked, _)| masked.contains("***")).map_or(name, |(masked, _)| masked)
}

fn verdict(
    results: &ScheduleResults,
    again: &FindingSchedules,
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
    if results.same.is_some() {
        (FixVerdict::NotFixed, "a fault at that request still causes the failure".to_owned())
    } else if let Some((test, why)) = census.left_out.iter().find(|(test, _)| !has_failed_before(test)) {
        (FixVerdict::Broken, format!("{test} now fails without faults: {why}"))
    } else if results.has_moved {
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
        (FixVerdict::Undecided, "an affected test is skipped or deleted now, or sends no request".to_owned())
    } else if needs_repeats && !again.checks_recovery() {
        (
            FixVerdict::Undecided,
            "an affected test no longer passes twice, so its recovery is not checked".to_owned(),
        )
    } else if tried(results) < again.schedules() {
        (FixVerdict::Undecided, format!("{} of {all} ran; --for allows more time", grouped(tried(results))))
    } else if results.is_undecided {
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
