//! Measures what the requests of a run cost, and compares that with the protocol's budget.

use super::slow_settings::TimeDependence;
use crate::simulation::plan::phases::RunPhases;
use crate::simulation::statements::{SimulationSpec, nanos};
use seedfast_harness::time_stretch;
use seedfast_sim::evidence::Evidence;
use seedfast_sim::{FailureName, FailureRecord, FailureRule, MeasuredCosts, Nanos, NodeTraffic, add_costs};
use std::time::Duration;

/// Limits on the costs of each seed. A campaign reports the costs of its worst seeds, from which you can choose them.
///
/// The costs for a request are those of the whole run, including heartbeats and recoveries, divided by its requests.
///
/// A run that has fewer requests than the workload's `operations` still gets the budget for that number.
///
/// Neither figures nor budgets cover seeds that fail, seeds of the full stack, seeds with small limits or an old build, or
/// seeds in which the operator sent a request, a disk was lost or a rare branch was taken. In sparse runs, they cover only
/// the latency and the pause. Percentiles have an error of up to 7 %.
///
/// ```
/// use seedfast_protocol::prelude::*;
///
/// let budget = CostBudget::new().messages_per_request(40).pause(Duration::from_secs(3));
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[must_use = "pass it to `Protocol::budget`"]
pub struct CostBudget {
    messages: Option<u64>,
    bytes: Option<u64>,
    syncs: Option<u64>,
    latency: Option<Nanos>,
    pause: Option<Nanos>,
}

impl CostBudget {
    /// Creates a budget without limits.
    pub fn new() -> Self {
        Self::default()
    }

    /// Limits the messages between nodes. A broadcast counts once for each receiver.
    pub fn messages_per_request(self, max: u64) -> Self {
        CostBudget { messages: Some(max), ..self }
    }

    /// Limits the bytes of those messages.
    pub fn bytes_per_request(self, max: u64) -> Self {
        CostBudget { bytes: Some(max), ..self }
    }

    /// Limits the syncs of all nodes together.
    pub fn syncs_per_request(self, max: u64) -> Self {
        CostBudget { syncs: Some(max), ..self }
    }

    /// Limits the latency, including retries, of each request that begins after the faults and completes.
    pub fn latency(self, max: impl Into<Duration>) -> Self {
        CostBudget { latency: Some(nanos(max)), ..self }
    }

    /// Limits the time after the faults for which clients wait while no request completes.
    pub fn pause(self, max: impl Into<Duration>) -> Self {
        CostBudget { pause: Some(nanos(max)), ..self }
    }
}

/// Follows the requests of all clients.
#[derive(Default)]
pub(in crate::simulation) struct RequestMeter {
    costs: MeasuredCosts,
    healed: Option<Nanos>,
    pending: usize,
    /// When a request last began or ended.
    updated: Nanos,
    /// The time with pending requests since the last completion. A client that rests between two does not prolong it.
    pause: Nanos,
}

impl RequestMeter {
    pub(super) fn healed(&mut self, now: Nanos) {
        self.healed = Some(now);
    }

    pub(super) fn begin(&mut self, now: Nanos) {
        self.advance(now);
        self.pending += 1;
        self.costs.requests += 1;
    }

    pub(super) fn end(&mut self, began: Nanos, now: Nanos, is_completed: bool) {
        self.advance(now);
        self.pending -= 1;
        if is_completed {
            self.pause = 0;
            self.costs.latencies.add(now - began);
            if self.healed.is_some_and(|healed| healed <= began) {
                self.costs.longest_latency = self.costs.longest_latency.max(now - began);
            }
        }
    }

    fn advance(&mut self, now: Nanos) {
        if let Some(healed) = self.healed.filter(|_| self.pending > 0) {
            self.pause += now - self.updated.max(healed);
            self.costs.longest_pause = self.costs.longest_pause.max(self.pause);
        }
        self.updated = now;
    }
}

/// Returns how an exceeded budget depends on time.
pub(super) fn time_dependence(failure: &FailureRecord) -> Option<TimeDependence> {
    matches!(failure.identity.rule, FailureRule::Latency | FailureRule::Pause).then_some(TimeDependence::Late)
}

/// The rules for the costs of a run, and its result.
#[derive(Clone, Default)]
pub struct CostJudge {
    pub budget: CostBudget,
    pub allows_storms: bool,
    /// Number of operations of the workload.
    operations: u64,
    /// Whether the run reports no costs, and meets every budget.
    pub(super) is_left_out: bool,
    /// Whether only the latency and the pause of the run count.
    ignores_traffic: bool,
    pub(super) traffic: NodeTraffic,
    measured: Option<MeasuredCosts>,
}

impl CostJudge {
    pub(super) fn of_run(spec: &SimulationSpec, phases: &RunPhases) -> Result<Self, String> {
        if spec.clients.is_none() && spec.costs.budget != CostBudget::new() {
            return Err(
                "a `budget` limits the costs of requests, and there are none: add `clients`".to_owned()
            );
        }
        let operations = spec
            .clients
            .as_ref()
            .map_or(0, |clients| clients.operations.saturating_mul(phases.operations_factor));
        // A seed that is longer than usual, but has no more requests, would measure only heartbeats.
        let usual = nanos(spec.processes.faults.duration).saturating_mul(time_stretch(phases.timeout));
        let ignores_traffic =
            phases.window / phases.operations_factor > usual || phases.operations_divisor > 1;
        Ok(CostJudge { operations, ignores_traffic, ..spec.costs.clone() })
    }

    pub(in crate::simulation) fn has_budget(&self) -> bool {
        self.budget != CostBudget::new()
    }

    /// Measures a run that has had no other failure, and returns the limits that it exceeds.
    pub(super) fn finish(&mut self, now: Nanos, meter: Option<&mut RequestMeter>) -> Vec<FailureRecord> {
        if self.is_left_out {
            return Vec::new();
        }
        let mut meter = meter.map(std::mem::take).unwrap_or_default();
        meter.advance(now);
        let MeasuredCosts { longest_latency, longest_pause, .. } = meter.costs;
        let costs = self.measured.insert(match self.ignores_traffic {
            true => MeasuredCosts { longest_latency, longest_pause, ..MeasuredCosts::default() },
            false => MeasuredCosts { traffic: self.traffic, duration: now, ..meter.costs },
        });

        let mut failures = Vec::new();
        let mut fail = |quantity: FailureRule, what: String| {
            let mut failure = FailureRecord::new(FailureName::Budget, what);
            failure.identity.rule = quantity;
            failures.push(failure);
        };
        let CostBudget { messages, bytes, syncs, latency, pause } = self.budget;
        // Shrinking and explorations leave operations out, after which heartbeats alone would exceed any budget.
        let requests = costs.requests.max(self.operations);
        for ((name, total), max) in costs.traffic.named().into_iter().zip([messages, bytes, syncs]) {
            if let Some(max) = max.filter(|max| total > max.saturating_mul(requests)) {
                fail(
                    FailureRule::other(name),
                    format!(
                        "the run took {total} {name}, and its budget is {max} for each of {requests} requests"
                    ),
                );
            }
        }
        for (name, subject, time, max) in [
            (FailureRule::Latency, "a request took", costs.longest_latency, latency),
            (FailureRule::Pause, "no request completed for", costs.longest_pause, pause),
        ] {
            if let Some(max) = max.filter(|max| time > *max) {
                let [time, max] = [time, max].map(Duration::from_nanos);
                fail(name, format!("after the faults, {subject} {time:.3?}, and the budget is {max:?}"));
            }
        }
        failures
    }

    pub(super) fn evidence(&self, evidence: &mut Evidence) {
        if let Some(costs) = &self.measured {
            add_costs(evidence, costs.clone());
        }
    }
}
