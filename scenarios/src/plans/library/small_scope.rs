//! What `seedfast explore` enumerates for the scenarios of the replicated store.

use crate::sampler::{MILLI, Sketch};
use crate::workload::{self, Workload};
use seedfast_sim::Plan;
use seedfast_sim::scope::{DeviationKind, ExplorationScope};

/// Returns the scope of a drawn plan.
pub(crate) fn of_plan(plan: Plan) -> ExplorationScope {
    // The scene refuses an invalid workload later.
    let workload = Workload::from_plan(&plan.workload).unwrap_or(workload::calm());
    let mut scope = ExplorationScope::without_faults(plan);
    // An early timer is a jump of a clock, which exceeds the drift that leases assume.
    scope.kinds.retain(|kind| workload.clock_drift == 0 || *kind != DeviationKind::Timer);
    // These clients measure a run without faults, and take any refusal or delay for a defect.
    if workload.scripts > 1 || workload.patient > 0 || workload.smallest > 0 {
        scope.kinds.clear();
    }
    scope
}

/// Returns the small scope: three replicas from their first election on, and one client with three operations on one list.
/// With the default seed these are an append, a read and an append.
pub(super) fn three_operations() -> ExplorationScope {
    // The time until the heal has room for two more elections.
    let mut sketch = Sketch::calm(3, 1, 3, 450 * MILLI);
    sketch.workload = Workload {
        commands: 3,
        read_percent: 33,
        journal_kib: 32,
        // Every heartbeat and every retry adds schedules, so few of them fit into an election timeout.
        heartbeat_millis: 42,
        election_min_millis: 100,
        election_max_millis: 200,
        attempt_millis: 100,
        ..workload::calm()
    };
    let mut scope = of_plan(sketch.plan());
    // Until the first pre-vote, the client only polls for a leader.
    (scope.window.start, scope.ends_when_idle) = (79 * MILLI, true);
    // These records fit into a sector. `cargo components explore journal` tears longer ones in every way.
    scope.kinds.retain(|kind| *kind != DeviationKind::Tear);
    scope
}
