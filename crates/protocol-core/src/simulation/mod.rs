//! A protocol in the simulated world. Only generic adapters know its types, so the rest is compiled once.
//!
//! - `statements`: what the user has stated; `plan`: the draws of a seed; `run`: the scene that executes a plan
//! - `scenario` joins the three

mod plan;
mod run;
mod scenario;
mod statements;

pub use run::byzantine::{Liar, LieMaker};
pub use run::cluster_state::ClusterState;
pub use run::commits::{CommitHistory, ElectableJudge, ReplicatedLog};
pub use run::costs::CostBudget;
pub use run::directed::{
    DirectedCluster, DirectedTest, DirectedTools, IntoNodeId, MessageHold, ScriptedRequest, directed_test,
};
pub use run::full_stack::backups::{BackupCounts, with_backups};
pub(crate) use run::full_stack::intruders::IntruderPlan;
pub use run::full_stack::intruders::{GuardedHost, IntruderKind, SmallFiles, with_intruders};
pub use run::host;
pub use run::judges::{CheckedWhen, IntoVerdict, NodesJudge, ObservedEvent, StateJudge};
pub use run::traffic::ProtocolTraffic;
pub use run::workload::{ClientWorkload, ReferenceModel, RequestDraw, RequestId, Returned, TxnStep};
pub use statements::old_build::{DeployedBuild, Rollback};
pub use statements::operator::Operator;
pub use statements::{ProtocolPlanner, SimulationSpec, nanos};
