//! Measures how many variations of a shrunk failure fail, while its bug is still there. `fixed` runs the same ones.

use super::ShrinkResources;
use super::lab::TrialRunner;
use crate::base::status::StatusEntry;
use crate::base::user_error::UserError;
use crate::run::failure_kind::FailureKind;
use crate::run::pool::RunPool;
use crate::run::relatives::{FailureRelatives, FailureSample};
use crate::run::trial::Trial;
use crate::store::bundle::FailureRate;
use std::time::{Duration, Instant};

/// With this many failures, measuring a rate and ruling it out with 99 % confidence take the fewest runs together.
pub(crate) const ENOUGH_FAILURES: u64 = 5;
const MOST_RUNS: u64 = 300;
const MAX_RELATIVES: u64 = 20_000;
/// A failure is rare if it took more than this many seeds. Ruling that rate out takes up to 99 times as many.
pub(super) const RARE: u64 = 50;
/// Maximum time for measuring after a case was shrunk.
pub(crate) const LIMIT: Duration = Duration::from_secs(30);

/// Adds numbered cases to the rate `so_far`, until enough have failed or the time is up. Returns `None` if none has.
pub(crate) fn measure(
    lab: &mut TrialRunner,
    so_far: Option<FailureRate>,
    limit: Duration,
    case: &dyn Fn(u64) -> Option<Trial>,
) -> Result<Option<FailureRate>, UserError> {
    lab.deadline = Some(Instant::now() + limit);
    lab.is_late = false;
    let mut rate = so_far.unwrap_or(FailureRate { failed: 0, seeds: 0 });
    let end = rate.seeds.saturating_add(MOST_RUNS);
    while rate.failed < ENOUGH_FAILURES {
        let before = lab.looked_at;
        let hit = lab.first(&mut (rate.seeds..end).map_while(case), &mut |_| ())?;
        rate.seeds += lab.looked_at - before;
        if hit.is_none() {
            break;
        }
        rate.failed += 1;
    }
    Ok(rate.is_valid().then_some(rate))
}

/// Returns the rate among the relatives of a protocol's failure, unless none fails in time.
pub(super) fn of_relatives(
    relatives: &FailureRelatives,
    kind: &FailureKind,
    means: ShrinkResources,
) -> Option<FailureRate> {
    let _step = StatusEntry::step("measuring how often similar runs fail");
    let began = Instant::now();
    let pool = RunPool::start(relatives.scenario, means.jobs.max(1), means.watchdog).ok()?;
    let mut sample = FailureSample::default();
    while sample.failed < ENOUGH_FAILURES && sample.runs < MAX_RELATIVES && began.elapsed() < means.measuring
    {
        sample.extend(&pool, kind, &|number| relatives.mixed(number)).ok()?;
    }
    Some(FailureRate { failed: sample.failed, seeds: sample.runs }).filter(FailureRate::is_valid)
}
