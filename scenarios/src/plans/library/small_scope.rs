//! What `seedfast explore` enumerates for the scenarios of the replicated store.

use crate::sampler::{MILLI, Sketch};
use crate::workload::{self, Workload};
use seedfast_sim::Plan;
use seedfast_sim::scope::{DeviationKind, ExplorationScope};

/// Returns the scope of a drawn plan.
pub(crate) fn of_plan(plan: Plan) -> ExplorationScope {
    let has_leases = Workload::from_plan(&plan.workload).is_ok_and(|workload| workload.clock_drift > 0);
    let mut scope = ExplorationScope::without_faults(plan);
    // An early timer is a jump of a clock, which exceeds the drift that leases assume.
    scope.kinds.retain(|kind| !has_leases || *kind != DeviationKind::Timer);
    scope
}

/// Returns the small scope: three replicas from their first start on, and one client with three operations on one list.
/// With the default seed these are an append, a read and an append.
pub(super) fn three_operations() -> ExplorationScope {
    // The time until the heal has room for two more elections.
    let mut sketch = Sketch::calm(3, 1, 3, 450 * MILLI);
    sketch.workload = Workload {
        commands: 3,
        read_percent: 33,
        journal_kib: 32,
        // Every heartbeat and every retry adds schedules, so few of them fit into an election timeout.
        heartbeat_millis: 40,
        election_min_millis: 100,
        election_max_millis: 200,
        attempt_millis: 100,
        ..workload::calm()
    };
    let mut scope = of_plan(sketch.plan());
    scope.ends_when_idle = true;
    scope
}
