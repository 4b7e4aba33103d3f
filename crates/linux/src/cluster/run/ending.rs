//! When a run ends.
//!
//! A client that retries hides a request that is stuck in a server, and is done long before that server's own timeout
//! reports it. So some seeds have an *epilogue*, in which the servers run on without clients and without new faults.
//!
//! A third of the seeds have one, or a tenth if all programs are functions. It lasts until `settle` is over or for
//! 2,000 events. A crash or a forbidden line then still fails the seed, but `has` and `at_end` do not see those lines.
//! If a server rightly fails after some idle time, set `settle` below that time.
//!
//! There is no epilogue in a cluster with a suite, actions, `eventually`, a limit such as `max_output`, or a client
//! that listens on a port.

use crate::cluster::Cluster;
use crate::kernel::ProgramRole;
use seedfast_harness::demands_lines;
use seedfast_harness::sampler::Draws;
use seedfast_sim::{Plan, PlanKey};
use std::cell::Cell;

/// The line that ends an epilogue early. The world asks a scene whether it is done only after an observation.
pub(crate) const END_OF_EPILOGUE: &[u8] = b"[seedfast] the run ends, because the clients are done";
/// The share of the seeds with an epilogue. One of functions takes as long as the rest of its seed, and their campaigns
/// have many more seeds.
const EXECUTABLE_PERCENT: u64 = 33;
const FUNCTION_PERCENT: u64 = 10;
/// The turns of all nodes after which an epilogue ends. They last for a minute if the servers' timers fire at 30 Hz.
const EPILOGUE_TURNS: u32 = 2_000;

impl Cluster {
    /// Returns the number of a plan that asks for an epilogue, if the seed has one.
    pub(crate) fn draw_epilogue(&self, draws: &Draws) -> Option<(PlanKey, u64)> {
        let has_servers = self.programs.iter().any(|program| program.role == ProgramRole::Server);
        let has_faults = self.preempts || !self.faults.families.is_empty();
        // A deadline may need the load of the clients, a limit is meant for the usual length of a run, and an operator
        // may still have to undo an action.
        let limits = [self.growth.descriptors, self.growth.threads, self.growth.memory, self.growth.output];
        let relies_on_end = !self.judges.longest_wait().is_zero()
            || limits.iter().any(Option::is_some)
            || self.has_operators()
            || !self.suites.is_empty()
            || self.outer.is_some();
        let is_possible = has_servers && self.has_clients() && has_faults && !relies_on_end;
        let percent = if self.has_executables() { EXECUTABLE_PERCENT } else { FUNCTION_PERCENT };
        (is_possible && draws.of("outlast-clients").percent(percent)).then_some((PlanKey::OutlastClients, 1))
    }
}

/// What decides the end of one run.
pub(crate) struct EndConditions {
    pub(crate) has_clients: bool,
    /// Whether a program or a judge demands anything after the heal, and so has to wait until the run has settled.
    pub(crate) demands_progress: bool,
    pub(crate) has_epilogue: Cell<bool>,
    /// What is left of [`EPILOGUE_TURNS`], once the epilogue has begun.
    turns_left: Cell<Option<u32>>,
}

impl EndConditions {
    pub(crate) fn new(cluster: &Cluster, plan: &Plan, has_clients: bool) -> Self {
        let has_demanding_judge = demands_lines(&cluster.judges) || !cluster.judges.longest_wait().is_zero();
        EndConditions {
            has_clients,
            demands_progress: has_clients
                || has_demanding_judge
                || cluster.has_clients()
                || cluster.has_operators(),
            has_epilogue: Cell::new(plan.get(&PlanKey::OutlastClients) == Some(1)),
            turns_left: Cell::new(None),
        }
    }

    pub(crate) fn begin_epilogue(&self) {
        self.turns_left.set(Some(EPILOGUE_TURNS));
    }

    pub(crate) fn is_in_epilogue(&self) -> bool {
        self.turns_left.get().is_some()
    }

    pub(crate) fn count_turn(&self) {
        self.turns_left.update(|left| left.map(|left| left.saturating_sub(1)));
    }

    pub(crate) fn is_epilogue_over(&self) -> bool {
        self.turns_left.get() == Some(0)
    }
}
