//! What runs cost, and how large their messages and records become. Like all [`Evidence`], this consists of sums and
//! maxima, so it adds up in any order. It raises no warning.

use crate::evidence::Evidence;
use crate::schedule::Nanos;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// What all nodes together have sent to each other, and synced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeTraffic {
    /// Number of messages, counted for each receiver, whether or not they arrive.
    pub messages: u64,
    /// The sum of their lengths.
    pub bytes: u64,
    /// Number of syncs of disks, and of fences of NVM.
    pub syncs: u64,
}

impl NodeTraffic {
    /// Returns the quantities after their names.
    pub fn named(self) -> [(&'static str, u64); 3] {
        [("messages", self.messages), ("bytes", self.bytes), ("syncs", self.syncs)]
    }
}

/// Counts times in buckets, of which each power of two has eight.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LatencyHistogram(Vec<u64>);

impl LatencyHistogram {
    /// Counts a time.
    pub fn add(&mut self, time: Nanos) {
        let shift = time.max(8).ilog2() - 3;
        let bucket = 8 * shift as usize + (time >> shift) as usize;
        self.0.resize(self.0.len().max(bucket + 1), 0);
        self.0[bucket] += 1;
    }

    /// Returns the number of times.
    pub fn count(&self) -> u64 {
        self.0.iter().fold(0, |sum, count| sum.saturating_add(*count))
    }

    /// Returns a percentile, with an error of at most a sixteenth; `None` without any time.
    pub fn percentile(&self, percent: u64) -> Option<Nanos> {
        let mut left = self.count().saturating_mul(percent).div_ceil(100).max(1);
        let bucket = self.0.iter().position(|count| {
            left = left.saturating_sub(*count);
            left == 0
        })? as u32;
        let shift = (bucket / 8).saturating_sub(1);
        Some(u64::from(bucket - 8 * shift).checked_shl(shift)? + (1 << shift) / 2)
    }

    fn merge(&mut self, other: &Self) {
        self.0.resize(self.0.len().max(other.0.len()), 0);
        self.0.iter_mut().zip(&other.0).for_each(|(sum, count)| add(sum, *count));
    }
}

/// The costs of one run.
#[derive(Clone, Debug, Default)]
pub struct MeasuredCosts {
    /// What the nodes have sent and synced.
    pub traffic: NodeTraffic,
    /// The simulated time.
    pub duration: Nanos,
    /// Number of requests that clients have begun. A retry is no new request.
    pub requests: u64,
    /// The latencies of those that completed.
    pub latencies: LatencyHistogram,
    /// The longest latency of a request that began after the faults.
    pub longest_latency: Nanos,
    /// The longest time after the faults for which clients waited while no request completed.
    pub longest_pause: Nanos,
}

/// The greatest value of any run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeedMaximum {
    /// The value.
    pub value: u64,
    /// The lowest seed that has it.
    pub seed: u64,
}

impl SeedMaximum {
    fn of(value: u64) -> Self {
        SeedMaximum { value, seed: 0 }
    }

    fn rank(self) -> (u64, Reverse<u64>) {
        (self.value, Reverse(self.seed))
    }

    fn merge(&mut self, other: Self) {
        if other.rank() > self.rank() {
            *self = other;
        }
    }
}

/// The costs of several runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "`MeasuredCosts` documents the fields of the same names")]
pub struct CostEvidence {
    /// Number of runs that have reported their costs.
    pub runs: u64,
    pub traffic: NodeTraffic,
    /// The simulated time in milliseconds, because a sum of nanoseconds could overflow.
    pub millis: u64,
    pub requests: u64,
    /// The most traffic for a request, rounded up, in the order of [`NodeTraffic::named`].
    pub most_per_request: [SeedMaximum; 3],
    pub latencies: LatencyHistogram,
    pub longest_latency: SeedMaximum,
    pub longest_pause: SeedMaximum,
}

impl CostEvidence {
    pub(crate) fn set_seed(&mut self, seed: u64) {
        let times = [&mut self.longest_latency, &mut self.longest_pause];
        self.most_per_request.iter_mut().chain(times).for_each(|maximum| maximum.seed = seed);
    }
}

/// Something whose size has a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[allow(missing_docs, reason = "the glossary defines them")]
pub enum SizedItem {
    Message,
    Request,
    Response,
    Record,
    Checkpoint,
}

impl SizedItem {
    /// Returns its name in reports.
    pub fn name(self) -> &'static str {
        match self {
            Self::Message => "message",
            Self::Request => "request",
            Self::Response => "response",
            Self::Record => "record",
            Self::Checkpoint => "checkpoint",
        }
    }
}

/// The largest item of one type in one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MeasuredSize {
    /// The type.
    pub what: SizedItem,
    /// Its size in bytes.
    pub largest: u64,
    /// Its limit in bytes.
    pub limit: u64,
    /// Whether such items became larger as the run went on.
    pub grew: bool,
}

/// The largest item of one type in several runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SizeEvidence {
    /// Its size in bytes.
    pub largest: SeedMaximum,
    /// The limit in its run.
    pub limit: u64,
    /// Number of runs that had such items.
    pub runs: u64,
    /// Number of runs in which they grew.
    pub grew_in: u64,
}

impl Evidence {
    pub(crate) fn merge_costs(&mut self, other: &CostEvidence) {
        let Some(sum) = &mut self.costs else {
            self.costs = Some(Box::new(other.clone()));
            return;
        };
        add(&mut sum.runs, other.runs);
        add(&mut sum.traffic.messages, other.traffic.messages);
        add(&mut sum.traffic.bytes, other.traffic.bytes);
        add(&mut sum.traffic.syncs, other.traffic.syncs);
        add(&mut sum.millis, other.millis);
        add(&mut sum.requests, other.requests);
        sum.most_per_request.iter_mut().zip(other.most_per_request).for_each(|(own, other)| own.merge(other));
        sum.latencies.merge(&other.latencies);
        sum.longest_latency.merge(other.longest_latency);
        sum.longest_pause.merge(other.longest_pause);
    }

    pub(crate) fn merge_size(&mut self, item: SizedItem, other: SizeEvidence) {
        let sum = self.sizes.entry(item).or_insert(SizeEvidence { runs: 0, grew_in: 0, ..other });
        if (other.largest.rank(), other.limit) > (sum.largest.rank(), sum.limit) {
            sum.largest = other.largest;
            sum.limit = other.limit;
        }
        add(&mut sum.runs, other.runs);
        add(&mut sum.grew_in, other.grew_in);
    }
}

fn add(sum: &mut u64, number: u64) {
    *sum = sum.saturating_add(number);
}

/// Reports the costs of a run. One that does not is left out of all figures.
pub fn add_costs(evidence: &mut Evidence, run: MeasuredCosts) {
    let per_request = |total: u64| if run.requests == 0 { 0 } else { total.div_ceil(run.requests) };
    evidence.merge_costs(&CostEvidence {
        runs: 1,
        traffic: run.traffic,
        millis: run.duration / 1_000_000,
        requests: run.requests,
        most_per_request: run.traffic.named().map(|(_, total)| SeedMaximum::of(per_request(total))),
        latencies: run.latencies,
        longest_latency: SeedMaximum::of(run.longest_latency),
        longest_pause: SeedMaximum::of(run.longest_pause),
    });
}

/// Reports a size of a run. Call it once for each type of item that the run had.
pub fn add_size(evidence: &mut Evidence, MeasuredSize { what, largest, limit, grew }: MeasuredSize) {
    evidence.merge_size(
        what,
        SizeEvidence { largest: SeedMaximum::of(largest), limit, runs: 1, grew_in: grew.into() },
    );
}

/// Returns the costs, if any run has reported them.
pub fn costs_of(evidence: &Evidence) -> Option<&CostEvidence> {
    evidence.costs.as_deref()
}

/// Returns the sizes that runs have reported.
pub fn sizes_of(evidence: &Evidence) -> &BTreeMap<SizedItem, SizeEvidence> {
    &evidence.sizes
}
