//! Ends a run soon after its judges of lines are satisfied, instead of at their deadlines.

use crate::simulation::plan::phases::RunPhases;
use seedfast_boundary::{Duration, Instant};
use seedfast_harness::ProcessObserver;

/// The time after the heal within which a node that has halted may turn out to be in a restart loop.
const RESTART_LOOP_TIME: Duration = Duration::from_secs(2);

pub(super) struct SettlingRun {
    /// The time for which the run continues after that, because the recovery may still break something.
    afterwards: Duration,
    /// Whether a judge was still waiting when the run was last extended.
    was_waiting: bool,
}

impl SettlingRun {
    pub(super) fn new(phases: &RunPhases) -> Self {
        SettlingRun { afterwards: Duration::from_nanos(phases.settling()), was_waiting: false }
    }

    /// Returns a later end, if the run needs one. `halted_after` is the time of the heal, if a node has halted since.
    pub(super) fn later(
        &mut self,
        at: Instant,
        observer: &ProcessObserver,
        halted_after: Option<Instant>,
    ) -> Option<Instant> {
        let is_waiting =
            observer.is_waiting(at) || halted_after.is_some_and(|heal| at < heal + RESTART_LOOP_TIME);
        let was_waiting = std::mem::replace(&mut self.was_waiting, is_waiting);
        (is_waiting || was_waiting).then(|| at + self.afterwards)
    }
}
