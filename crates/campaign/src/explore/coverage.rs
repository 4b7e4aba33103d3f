//! States what an exploration has covered, as text and as JSON.

use super::census::{Census, CensusLevel};
use super::options::{ExplorationBounds, time};
use super::requests::tally::RequestCensus;
use crate::base::seeds::{SeedRange, Shard};
use crate::base::text::{Paint, count, grouped};
use seedfast_sim::scope::DeviationKind;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

/// The schedules that an exploration, or the merged parts of one, have run.
pub(crate) struct ScheduleCoverage {
    census: Census,
    /// How many of each level were run.
    run: Vec<u64>,
    /// The bundles of the schedules that reports name, by their numbers.
    pub(crate) bundles: BTreeMap<u64, PathBuf>,
}

impl ScheduleCoverage {
    pub(crate) fn none(census: &Census) -> Self {
        ScheduleCoverage {
            census: census.clone(),
            run: vec![0; census.levels.len()],
            bundles: BTreeMap::new(),
        }
    }

    /// Adds the lowest schedules of a shard.
    pub(crate) fn add(&mut self, shard: Shard, mut schedules: u64) {
        let mut first = 0;
        for (level, run) in self.census.levels.iter().zip(&mut self.run) {
            let end = level.schedules.saturating_add(first);
            let here = SeedRange { first, end, shard }.len().min(schedules);
            *run += here;
            (first, schedules) = (end, schedules - here);
        }
    }

    /// Notes which of these schedules have a bundle in a directory.
    pub(crate) fn find_bundles(&mut self, directory: &Path, scenario: &str, numbers: &[u64]) {
        let path = |number| directory.join(crate::store::bundle::schedule_stem(scenario, number) + ".repro");
        self.bundles
            .extend(numbers.iter().map(|&number| (number, path(number))).filter(|(_, path)| path.exists()));
    }

    /// Returns the tests and their requests, if faults at those were explored.
    pub(crate) fn requests(&self) -> Option<&RequestCensus> {
        self.census.requests.as_ref()
    }

    /// Returns the number of schedules that have a deviation.
    pub(crate) fn deviating_schedules(&self) -> u64 {
        self.census.levels.iter().skip(1).map(|level| level.schedules).fold(0, u64::saturating_add)
    }

    fn lacks_tests(&self) -> bool {
        self.requests().is_some_and(|found| found.tests_run < found.tests)
    }

    fn levels(&self) -> impl Iterator<Item = (&CensusLevel, u64)> {
        self.census.levels.iter().zip(self.run.iter().copied())
    }

    /// Returns the highest bound within which every schedule was run.
    fn exhausted_bound(&self) -> Option<u64> {
        (self.levels().take_while(|(level, run)| level.schedules == *run).count() as u64)
            .checked_sub(1)
            .filter(|_| !self.lacks_tests())
    }

    /// Returns what is missing although no schedule has failed, if the count ended early.
    pub(crate) fn uncounted(&self) -> Option<String> {
        let last = count(self.census.levels.len() as u64 - 1, "deviation");
        (!self.census.reaches_bound()).then(|| {
            format!("all schedules with more than {last}: one with {last} failed while they were counted")
        })
    }

    /// States in one line what was covered.
    pub(crate) fn claim(&self) -> String {
        let (run, all) = (self.run.iter().sum::<u64>(), self.census.schedules());
        let bound = count(self.census.levels.len() as u64 - 1, "deviation");
        let share = format!("{} of the {} with up to {bound}", grouped(run), count(all, "schedule"));
        match self.exhausted_bound() {
            _ if self.lacks_tests() => format!("{share}, in the tests that ran"),
            _ if run == all => format!("every schedule with up to {bound}"),
            Some(exhausted @ 1..) => format!("{share}, and every one with up to {exhausted}"),
            _ => share,
        }
    }

    /// States in one line what was varied.
    pub(crate) fn scope(&self) -> String {
        let ExplorationBounds { deviations, from, until, seed, .. } = &self.census.bounds;
        if self.requests().is_some_and(|found| found.tests > 0) {
            return format!("one fault at a request of a test; all other draws are those of seed {seed}");
        }
        let kinds = Vec::from_iter(deviations.iter().map(|kind| kind.name())).join(", ");
        format!(
            "{kinds} from {} until {}; all other draws are those of seed {seed}",
            time(*from),
            time(*until)
        )
    }

    /// Formats the counts, and what a deviation is.
    pub(crate) fn statement(&self, paint: Paint) -> String {
        let head = format!("{:>14}{:>14}  {}", "schedules", "run", "skipped as equivalent");
        let mut text = format!("  {}{}\n", paint.bold("deviations"), paint.dim(&head));
        for (deviations, (level, run)) in self.levels().enumerate() {
            let [schedules, run, skipped] = [level.schedules, run, level.skipped].map(grouped);
            let _ = writeln!(text, "  {deviations:>10}{schedules:>14}{run:>14}{skipped:>23}");
        }
        let bounds = &self.census.bounds;
        let _ = writeln!(text, "\n  covered  {}", self.claim());
        for &kind in &bounds.deviations {
            let _ = writeln!(text, "  {:8} {}", kind.name(), meaning(kind, bounds));
        }
        let idle = if bounds.ends_when_idle { ", or until the clients have their last response" } else { "" };
        if self.requests().is_none_or(|found| found.tests == 0) {
            let _ =
                writeln!(text, "  when     from {} until {}{idle}", time(bounds.from), time(bounds.until));
        }
        let _ = writeln!(
            text,
            "  fixed    the workload, the latencies and all other draws: those of seed {}\n",
            bounds.seed
        );
        text
    }

    pub(crate) fn json(&self) -> Value {
        json!({
            "bounds": self.census.bounds,
            "schedules": self.census.schedules(),
            "exhausted_bound": self.exhausted_bound(),
            "levels": self.levels().map(|(level, run)| json!({
                "schedules": level.schedules, "run": run, "skipped": level.skipped,
                "by_last_deviation": level.by_last_deviation,
            })).collect::<Vec<_>>(),
        })
    }
}

fn meaning(kind: DeviationKind, bounds: &ExplorationBounds) -> String {
    let place = match bounds.downtime {
        Some(downtime) => format!("at any output, for {}", time(downtime)),
        None => "at any call that changes or syncs a file".to_owned(),
    };
    match kind {
        DeviationKind::Loss => "any message is lost".to_owned(),
        DeviationKind::Delay => format!("any message arrives {} later", time(bounds.delay)),
        DeviationKind::Duplicate => {
            format!("any message between nodes arrives again {} later", time(bounds.delay))
        }
        DeviationKind::Timer => {
            "any timer of a node fires before a message that the node receives".to_owned()
        }
        DeviationKind::Requests => {
            format!(
                "a request or its reply is lost, the reply is {} late, or one side is killed",
                time(bounds.delay)
            )
        }
        DeviationKind::Crash => format!("a process crashes {place}"),
        DeviationKind::Power => format!("the power fails {place}; no unsynced write survives"),
        _ => format!("the power fails {place}; one drawn part of the unsynced writes survives"),
    }
}
