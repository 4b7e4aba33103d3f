//! The distinct behaviours of a campaign, each with the lowest seed that had it. Minima add up in any order, so the curve
//! of merged shards is that of one campaign over their seeds.

use crate::base::seeds::SeedRange;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{BehaviourId, BehaviourSet, FLAT_SEEDS, MAX_BEHAVIOURS};
use serde::{Deserialize, Serialize};

/// A seed, and the behaviours that no lower one had.
type Discovery = (u64, Vec<BehaviourId>);

/// The behaviours of one scenario.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(from = "Vec<Discovery>", into = "Vec<Discovery>")]
pub(crate) struct ScenarioBehaviours {
    /// In the order of the seeds. None is empty, so there are at most [`MAX_BEHAVIOURS`].
    discoveries: Vec<Discovery>,
    seen: BehaviourSet,
}

impl ScenarioBehaviours {
    /// Adds behaviours of a seed that is higher than all before. Returns whether one of them is new.
    pub(crate) fn add(&mut self, seed: u64, mut ids: Vec<BehaviourId>) -> bool {
        ids.retain(|id| self.seen.insert(*id));
        let is_new = !ids.is_empty();
        if is_new {
            self.discoveries.push((seed, ids));
        }
        is_new
    }

    fn count(&self) -> usize {
        self.discoveries.iter().map(|(_, ids)| ids.len()).sum()
    }
}

impl From<Vec<Discovery>> for ScenarioBehaviours {
    fn from(mut discoveries: Vec<Discovery>) -> Self {
        discoveries.shared_sort_by_key(|(seed, _)| *seed);
        let mut all = ScenarioBehaviours::default();
        for (seed, ids) in discoveries {
            all.add(seed, ids);
        }
        all
    }
}

impl From<ScenarioBehaviours> for Vec<Discovery> {
    fn from(behaviours: ScenarioBehaviours) -> Self {
        behaviours.discoveries
    }
}

/// What one part of a campaign contributes to the curve.
pub(crate) struct CurvePart<'a> {
    /// By scenario; empty if they were not counted.
    pub(crate) behaviours: &'a [ScenarioBehaviours],
    pub(crate) span: SeedRange,
    /// Number of seeds of the span that were run.
    pub(crate) seeds: u64,
}

impl CurvePart<'_> {
    /// Returns the number of its seeds up to and including `seed`.
    fn seeds_until(&self, seed: u64) -> u64 {
        SeedRange { end: seed.saturating_add(1), ..self.span }.len().min(self.seeds)
    }
}

/// The number of distinct behaviours over the number of seeds.
pub(crate) struct BehaviourCurve {
    /// Numbers of seeds and of behaviours, for each seed with a new one. There is at least one.
    steps: Vec<(u64, u64)>,
    pub(crate) seeds: u64,
    pub(crate) last_new_seed: u64,
    /// Whether the table of a scenario is so full that most new behaviours collide with earlier ones.
    pub(crate) is_saturated: bool,
}

impl BehaviourCurve {
    /// Adds up disjoint parts with the same scenarios. Returns `None` if one has not counted, or nothing has run.
    pub(crate) fn of(parts: &[CurvePart<'_>]) -> Option<Self> {
        let scenarios = parts.iter().map(|part| part.behaviours.len()).min()?;
        let mut discoveries = Vec::new();
        let mut is_saturated = false;
        for place in 0..scenarios {
            let of_parts: Vec<_> =
                parts.iter().flat_map(|part| part.behaviours[place].discoveries.clone()).collect();
            let merged = ScenarioBehaviours::from(of_parts);
            is_saturated |= merged.count() > MAX_BEHAVIOURS / 2;
            discoveries.extend(merged.discoveries);
        }
        discoveries.shared_sort_by_key(|(seed, _)| *seed);
        let mut steps = Vec::new();
        let mut distinct = 0;
        for (seed, ids) in &discoveries {
            distinct += ids.len() as u64;
            steps.push((parts.iter().map(|part| part.seeds_until(*seed)).sum(), distinct));
        }
        let seeds = parts.iter().map(|part| part.seeds).sum();
        Some(BehaviourCurve { steps, seeds, last_new_seed: discoveries.last()?.0, is_saturated })
    }

    /// Returns the number of behaviours of this many of the lowest seeds.
    pub(crate) fn after(&self, seeds: u64) -> u64 {
        let reached = self.steps.partition_point(|(at, _)| *at <= seeds);
        self.steps[..reached].last().map_or(0, |(_, distinct)| *distinct)
    }

    pub(crate) fn distinct(&self) -> u64 {
        self.after(self.seeds)
    }

    /// Returns the number of seeds after the last one with a new behaviour.
    pub(crate) fn seeds_since_new(&self) -> u64 {
        self.seeds - self.steps.last().map_or(0, |(at, _)| *at)
    }

    pub(crate) fn is_flat(&self) -> bool {
        self.seeds_since_new() >= FLAT_SEEDS
    }

    /// Returns numbers of seeds that grow by an eighth each, up to all seeds, with their numbers of behaviours.
    pub(crate) fn points(&self) -> Vec<(u64, u64)> {
        let growing = std::iter::successors(Some(1_u64), |seeds| seeds.checked_add(seeds.div_ceil(8)));
        let numbers = growing.take_while(|seeds| *seeds < self.seeds).chain([self.seeds]);
        numbers.map(|seeds| (seeds, self.after(seeds))).collect()
    }
}
