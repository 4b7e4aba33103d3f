//! Calls a node's methods for monitoring now and then, so that their panics and invalid metrics fail a seed.

use crate::definition::InspectableProcess;
use seedfast_boundary::Instant;
use seedfast_sim::__private::FailureRecord;
use seedfast_typed::__private::remove_invalid_metrics;
use seedfast_typed::MetricSet;

/// Number of bursts between two calls. They are more frequent after a start, where most states are unusual.
const INTERVAL: u64 = 512;

/// The monitoring of one incarnation. It draws nothing and leaves no trace, so it changes no seed.
#[derive(Clone, Default)]
pub(super) struct SimulatedScrapes {
    bursts: u64,
}

impl SimulatedScrapes {
    pub(super) fn after_burst(
        &mut self,
        process: &dyn InspectableProcess,
        now: Instant,
    ) -> Option<FailureRecord> {
        self.bursts += 1;
        if !self.bursts.is_power_of_two() && !self.bursts.is_multiple_of(INTERVAL) {
            return None;
        }
        let _ = process.check_readiness(now);
        let mut metrics = MetricSet::default();
        process.report_metrics(&mut metrics);
        remove_invalid_metrics(&mut metrics).map(|mistake| FailureRecord::new("invalid metric", mistake))
    }
}
