//! What `seedfast explore` enumerates for programs: a crash at every call of a server that changes or syncs a file.
//!
//! The world can crash a node only between outputs, and most of these calls have none. So each kernel numbers them
//! itself (`kernel/crash_points.rs`), and a schedule names a number.

use crate::cluster::Cluster;
use crate::kernel::ProgramRole;
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_sim::scope::ExplorationScope;
use seedfast_sim::{Fault, Plan, ProgramFault};

impl Cluster {
    /// Returns the scope around a plan, whose drawn signals and kills it leaves out too.
    pub(crate) fn scope_of(&self, plan: &Plan) -> ExplorationScope {
        let mut scope = ExplorationScope::without_faults(plan.clone());
        // A kernel has one timer for all deadlines, so that an early one would only be a jump of the clock.
        let families = self.faults.families.iter().filter(|family| **family != FaultFamily::Clocks);
        scope.kinds = families.flat_map(FaultFamily::deviations).copied().collect();
        scope.request_for_offers = Some(ProgramFault::OfferCrashPoints.timed(0, 0));
        if self.crashes.spares_first_start {
            scope.window.start = self.times.warm_up.as_nanos().try_into().unwrap_or(u64::MAX);
        }
        let servers =
            self.nodes().zip(0..u8::MAX).filter(|((program, _), _)| program.role == ProgramRole::Server);
        let last = scope.window.end.saturating_sub(1);
        let faults = &mut scope.plan.schedule.faults;
        faults.retain(|timed| timed.fault == Fault::Heal);
        faults.splice(0..0, servers.map(|(_, node)| ProgramFault::LastCrashPoint.timed(last, node)));
        scope
    }
}
