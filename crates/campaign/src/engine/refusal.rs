//! Seeds without a run, because their scenario refused the plan that it had drawn, or panicked before the run began.

use crate::engine::campaign::EXAMPLES;
use seedfast_sim::sorting::SharedSort;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A seed that could not be run.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RefusedSeed {
    pub(crate) seed: u64,
    /// One sentence that names the scenario, the seed and the cause.
    #[serde(serialize_with = "crate::base::secrets::serialize_masked")]
    pub(crate) why: String,
}

/// The refused seeds of one scenario.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RefusedSeeds {
    /// Their number.
    pub(crate) seeds: u64,
    /// The lowest ones, at least one and at most [`EXAMPLES`].
    pub(crate) examples: Vec<RefusedSeed>,
}

/// The refused seeds of a campaign, by the name of their scenario.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Refusals(pub(crate) BTreeMap<String, RefusedSeeds>);

impl Refusals {
    /// Adds seeds of a scenario, none of which was added before.
    pub(crate) fn add(&mut self, scenario: &str, more: RefusedSeeds) {
        let all = self.0.entry(scenario.to_owned()).or_default();
        all.seeds += more.seeds;
        all.examples.extend(more.examples);
        all.examples.shared_sort_by_key(|example| example.seed);
        all.examples.truncate(EXAMPLES);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the number of refused seeds.
    pub(crate) fn seeds(&self) -> u64 {
        self.0.values().map(|refused| refused.seeds).sum()
    }

    /// Returns the lowest refused seed and its scenario.
    pub(crate) fn first(&self) -> Option<(&str, &RefusedSeed)> {
        let firsts = self.0.iter().map(|(scenario, refused)| (scenario.as_str(), &refused.examples[0]));
        firsts.min_by_key(|(_, first)| first.seed)
    }
}
