//! Counts the schedules of an exploration, by running all that have fewer deviations than the bound.

use super::options::{ExplorationBounds, time};
use super::requests::tally::RequestCensus;
use super::space::ScheduleSpace;
use crate::base::progress::Meter;
use crate::base::text::{self, Console, grouped};
use crate::base::user_error::UserError;

use crate::options::commands::CampaignOptions;
use crate::run::pool::RunPool;
use seedfast_sim::scope::DeviationKind;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

/// Maximum number of schedules that are extended. Each takes eight bytes of memory, twice while it is counted.
const MAX_INNER: u64 = 100_000_000;
/// Number of runs that are queued for each worker.
const QUEUED: usize = 16;

/// How many schedules there are within some bounds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Census {
    /// The bounds within which the schedules were counted.
    pub bounds: ExplorationBounds,
    /// By the number of deviations, from 0. It ends before the bound if a schedule of its last level has failed.
    pub levels: Vec<CensusLevel>,
    /// The tests and their requests, if the faults are at requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests: Option<RequestCensus>,
}

/// The schedules with one number of deviations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CensusLevel {
    /// Number of schedules that are run.
    pub schedules: u64,
    /// Number of further ones that are equivalent to one of these. They are neither run nor extended.
    pub skipped: u64,
    /// Number of those schedules by the kind of their last deviation.
    pub by_last_deviation: BTreeMap<DeviationKind, u64>,
}

impl Census {
    pub(crate) fn schedules(&self) -> u64 {
        self.levels.iter().map(|level| level.schedules).fold(0, u64::saturating_add)
    }

    pub(crate) fn reaches_bound(&self) -> bool {
        self.levels.len() > usize::from(self.bounds.bound)
    }
}

/// Counts and numbers the schedules of a new space.
pub(crate) fn count(
    space: &Arc<ScheduleSpace>,
    options: &CampaignOptions,
    console: &mut Console<'_>,
) -> Result<Census, UserError> {
    let shared = space.clone();
    let pool = RunPool::of(
        move |world, number: &u64| shared.expand(world, *number),
        options.jobs(),
        options.watchdog,
    )?;
    let mut counter = LevelCounter {
        space,
        pool,
        options,
        began: Instant::now(),
        meter: Meter::new("counting the schedules"),
    };
    let census = counter.count_all(console);
    counter.meter.clear();
    census
}

struct LevelCounter<'a> {
    space: &'a ScheduleSpace,
    pool: RunPool<u64, super::space::Expansion>,
    options: &'a CampaignOptions,
    began: Instant,
    meter: Meter,
}

impl LevelCounter<'_> {
    fn count_all(&mut self, console: &mut Console<'_>) -> Result<Census, UserError> {
        let root = CensusLevel { schedules: 1, ..CensusLevel::default() };
        let mut census = Census { bounds: self.space.bounds.clone(), levels: vec![root], requests: None };
        let mut parents = 0..1;
        while !census.reaches_bound() {
            if parents.end > MAX_INNER {
                return Err(UserError::new(format!(
                    "--bound {} already has {} schedules, too many to extend; lower the bound, or narrow --until or \
                     --deviations",
                    census.levels.len() - 1,
                    grouped(parents.end)
                )));
            }
            let Some(level) = self.count_children(parents.clone(), console)? else { break };
            if parents.start == 0 && level.schedules == 0 {
                return Err(UserError::new(format!(
                    "the run of `{}` has no place for a deviation from {} until {}; choose other times or --deviations",
                    self.space.scenario.name(),
                    time(census.bounds.from),
                    time(census.bounds.until)
                )));
            }
            parents = parents.end..parents.end + level.schedules;
            census.levels.push(level);
        }
        Ok(census)
    }

    /// Returns `None` if the exploration ends at one of `parents`. The campaign runs that one again, and reports it.
    fn count_children(
        &mut self,
        parents: Range<u64>,
        console: &mut Console<'_>,
    ) -> Result<Option<CensusLevel>, UserError> {
        let mut level = CensusLevel::default();
        let mut counts = vec![0; (parents.end - parents.start) as usize];
        let mut waiting = parents.clone().enumerate();
        for (index, number) in waiting.by_ref().take(QUEUED * self.options.jobs()) {
            self.pool.submit(index, number);
        }
        for done in 0..counts.len() {
            let Some((index, result)) = self.pool.await_result() else {
                return Ok(None);
            };
            let Ok(expansion) = result else { return Ok(None) };
            if expansion.is_broken && (!self.options.keep_going || parents.start == 0) {
                return Ok(None);
            }
            counts[index] = expansion.children.len() as u64;
            level.schedules += counts[index];
            level.skipped += expansion.skipped;
            for child in &expansion.children {
                *level.by_last_deviation.entry(child.kind).or_default() += 1;
            }
            if let Some((index, number)) = waiting.next() {
                self.pool.submit(index, number);
            }
            self.tick(parents.start + done as u64, parents.end, console)?;
        }
        self.space.number_children(&counts);
        Ok(Some(level))
    }

    fn tick(&mut self, done: u64, of: u64, console: &mut Console<'_>) -> Result<(), UserError> {
        let elapsed = self.began.elapsed();
        if self.options.limit.is_some_and(|limit| elapsed >= limit) {
            return Err(UserError::new(
                "the time of --for was over before the schedules were counted; allow more, or lower --bound",
            ));
        }
        let text = format!("counting: {} of {} extended", grouped(done), text::count(of, "schedule"));
        self.meter.show_text(text, console);
        Ok(())
    }
}
