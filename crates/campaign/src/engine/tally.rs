//! The sums of a campaign. They consist only of sums and counts, so that they depend neither on the number of jobs nor
//! on the order of their results.

use crate::base::names::hexadecimal;
use crate::engine::canaries::CanaryTally;
use crate::explore::requests::tally::RequestTally;
use crate::run::known::KnownTally;
use seedfast_sim::Outcome;
use seedfast_sim::evidence::Evidence;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The number of occurrences, and the number of seeds with at least one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Frequency {
    /// Number of occurrences in all seeds together.
    pub times: u64,
    /// Number of seeds with at least one occurrence.
    pub seeds: u64,
}

impl Frequency {
    fn add(&mut self, times: u64) {
        self.times += times;
        self.seeds += u64::from(times > 0);
    }

    fn merge(&mut self, other: Frequency) {
        self.times += other.times;
        self.seeds += other.seeds;
    }
}

/// The sums over the seeds of one scenario, or of a whole campaign.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Number of seeds that were run to their verdict.
    pub seeds: u64,
    /// Number of seeds that broke an invariant.
    pub failures: u64,
    /// Number of events in all traces.
    pub events: u64,
    /// Number of messages delivered to processes.
    pub delivered: u64,
    /// Simulated time in nanoseconds.
    pub sim_nanos: u128,
    /// Size of all traces in bytes.
    pub trace_bytes: u64,
    /// The sum of all trace hashes. Equal campaigns have equal sums, in whatever order the seeds ran.
    #[serde(with = "hexadecimal")]
    pub trace_hash: u128,
    /// Number of seeds that were run again and compared.
    pub rerun_checked: u64,
    /// Number of seeds of which two runs differed.
    pub rerun_mismatches: u64,
    /// The effects of faults, by name.
    pub effects: BTreeMap<String, Frequency>,
    /// The probes that were reached, by name.
    pub probes: BTreeMap<String, Frequency>,
    /// What the judges examined.
    #[serde(default, skip_serializing_if = "Evidence::is_empty")]
    #[serde(serialize_with = "crate::base::secrets::serialize_masked")]
    pub evidence: Evidence,
    /// The known ones among the failures.
    #[serde(default, skip_serializing_if = "KnownTally::is_empty")]
    #[serde(serialize_with = "crate::base::secrets::serialize_masked")]
    pub known: KnownTally,
    /// Number of seeds with a kind for which the list of kinds had no room.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub unlisted: u64,
    /// What became of the faults at requests.
    #[serde(default, skip_serializing_if = "RequestTally::is_empty")]
    pub requests: RequestTally,
    /// What became of the canaries, once the campaign has held.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub canaries: Option<CanaryTally>,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Tally {
    /// Returns the number of seeds with a failure that is not known.
    pub(crate) fn new_failures(&self) -> u64 {
        self.failures.saturating_sub(self.known.seeds)
    }

    /// Adds the outcome of one run.
    pub fn add(&mut self, outcome: &Outcome) {
        self.seeds += 1;
        self.failures += u64::from(outcome.broken.is_some());
        self.events += outcome.events;
        self.delivered += outcome.delivered;
        self.sim_nanos += u128::from(outcome.sim_nanos);
        self.trace_bytes += outcome.trace_bytes;
        self.trace_hash = self.trace_hash.wrapping_add(outcome.trace_hash);
        self.evidence.merge(&outcome.evidence);
        for (name, times) in &outcome.effects {
            entry(&mut self.effects, name).add(*times);
        }
        for (name, times) in &outcome.probes {
            entry(&mut self.probes, name).add(*times);
        }
    }

    /// Adds another tally.
    pub fn merge(&mut self, other: &Tally) {
        self.seeds += other.seeds;
        self.failures += other.failures;
        self.events += other.events;
        self.delivered += other.delivered;
        self.sim_nanos += other.sim_nanos;
        self.trace_bytes += other.trace_bytes;
        self.trace_hash = self.trace_hash.wrapping_add(other.trace_hash);
        self.rerun_checked += other.rerun_checked;
        self.rerun_mismatches += other.rerun_mismatches;
        self.evidence.merge(&other.evidence);
        self.known.merge(&other.known);
        self.requests.merge(&other.requests);
        self.canaries = self.canaries.iter().chain(&other.canaries).min_by_key(|tally| tally.rank()).cloned();
        self.unlisted += other.unlisted;
        for (name, frequency) in &other.effects {
            entry(&mut self.effects, name).merge(*frequency);
        }
        for (name, frequency) in &other.probes {
            entry(&mut self.probes, name).merge(*frequency);
        }
    }
}

/// Returns the entry of `name`, and allocates the name only if it is new.
fn entry<'a>(map: &'a mut BTreeMap<String, Frequency>, name: &str) -> &'a mut Frequency {
    if !map.contains_key(name) {
        map.insert(name.to_owned(), Frequency::default());
    }
    map.get_mut(name).expect("it was just inserted")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tallies_add_up_in_any_order() {
        let outcome = |crashes| {
            let mut outcome = Outcome::default();
            outcome.events = 3;
            outcome.effects = BTreeMap::from([("crash", crashes)]);
            outcome
        };
        let (mut all, mut parts) = (Tally::default(), Tally::default());
        for crashes in [0, 2, 5] {
            all.add(&outcome(crashes));
            let mut one = Tally::default();
            one.add(&outcome(crashes));
            one.merge(&parts);
            parts = one;
        }
        assert_eq!(all, parts);
        assert_eq!(all.effects["crash"], Frequency { times: 7, seeds: 2 });
        assert_eq!((all.seeds, all.events), (3, 9));
    }
}
