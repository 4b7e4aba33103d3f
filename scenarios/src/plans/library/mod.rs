//! The scenarios of the replicated store. Each file describes one kind of run and draws its plans.

pub mod clocks;
pub mod crashes;
pub mod everything;
pub mod leases;
pub mod lossy;
pub mod media;
pub mod partial;
pub mod partitions;
pub(crate) mod poison;
pub mod rdma;
pub mod reconfiguration;
pub(crate) mod slow_failover;
pub(crate) mod small_scope;
pub mod standard;
pub mod steady;
pub mod steering;
pub mod succession;
pub mod upgrade;

use crate::paxos_scene::PaxosScene;
use crate::probes;
use crate::workload;
use seedfast_sim::scope::ExplorationScope;
use seedfast_sim::{Plan, PlanNumbers, Probe, Scenario, Scene};

pub use clocks::CLOCKS;
pub use crashes::CRASHES;
pub use everything::EVERYTHING;
pub use leases::LEASES;
pub use lossy::LOSSY;
pub use media::{AMNESIA, BIT_ROT, FULL_DISK, NO_GOOD_COPY, SLOW_DISK, SNAPSHOTS, TORN_DISK, TORN_NVM};
pub use partial::PARTIAL_FAILURE;
pub use partitions::PARTITIONS;
pub use rdma::RDMA;
pub use reconfiguration::RECONFIGURATION;
pub use standard::STANDARD;
pub use steady::STEADY;
pub use steering::STEERING;
pub use succession::SUCCESSION;
pub use upgrade::UPGRADE;

/// A scenario of the replicated store: a name, a description in one line, and the function that draws a plan from a
/// seed.
pub struct Mix {
    name: &'static str,
    about: &'static str,
    plan: fn(u64) -> Plan,
    scene: SceneOfPlan,
    /// What is explored instead of a drawn plan.
    scope: Option<fn() -> ExplorationScope>,
    relative_cost: u8,
}

type SceneOfPlan = fn(&Plan, u64) -> Result<Box<dyn Scene>, String>;

impl Mix {
    /// Creates a scenario in which the world passes inputs to the replicas directly.
    pub(crate) const fn new(name: &'static str, about: &'static str, plan: fn(u64) -> Plan) -> Self {
        Mix {
            name,
            about,
            plan,
            scope: None,
            relative_cost: 1,
            scene: |plan, seed| Ok(Box::new(PaxosScene::new(plan, seed)?)),
        }
    }

    /// Sets [`Scenario::relative_cost`]: the mean CPU time of a seed, in seeds of `everything`.
    pub(crate) const fn with_cost(self, relative_cost: u8) -> Self {
        Mix { relative_cost, ..self }
    }

    /// Runs the plans in another scene.
    pub(crate) const fn with_scene(self, scene: SceneOfPlan) -> Self {
        Mix { scene, ..self }
    }
}

impl Scenario for Mix {
    fn name(&self) -> &'static str {
        self.name
    }

    fn about(&self) -> &'static str {
        self.about
    }

    fn is_primary(&self) -> bool {
        self.name == EVERYTHING.name
    }

    fn relative_cost(&self) -> u8 {
        self.relative_cost
    }

    fn plan(&self, seed: u64) -> Plan {
        (self.plan)(seed)
    }

    fn exploration_scope(&self, seed: u64) -> ExplorationScope {
        self.scope.map_or_else(|| small_scope::of_plan(self.plan(seed)), |scope| scope())
    }

    fn calm(&self) -> PlanNumbers {
        workload::calm().to_plan()
    }

    fn probes(&self) -> Vec<Probe> {
        probes::of_a_replica()
    }

    fn scene(&self, plan: &Plan, seed: u64) -> Result<Box<dyn Scene>, String> {
        (self.scene)(plan, seed)
    }
}

/// The scenarios of this library, the default mix first. The length is part of the released type, so later ones are
/// only in [`all`](crate::all).
pub const ALL: [&dyn Scenario; 22] = [
    &EVERYTHING,
    &STEADY,
    &PARTITIONS,
    &PARTIAL_FAILURE,
    &CRASHES,
    &SUCCESSION,
    &STEERING,
    &RECONFIGURATION,
    &LEASES,
    &UPGRADE,
    &CLOCKS,
    &LOSSY,
    &TORN_DISK,
    &TORN_NVM,
    &BIT_ROT,
    &NO_GOOD_COPY,
    &FULL_DISK,
    &SLOW_DISK,
    &AMNESIA,
    &SNAPSHOTS,
    &RDMA,
    &STANDARD,
];
