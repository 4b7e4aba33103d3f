//! The crashes that a plan places at crash points.

use seedfast_sim::BTreeMap;
use seedfast_sim::deviation::CrashSeverity;

/// The crash points of a run.
#[derive(Clone, Default)]
pub struct CrashPointPlan {
    /// Whether the kernels offer them in the trace.
    pub offers: bool,
    /// By node and point. The points of a node are numbered from 1 through all starts of its program.
    pub crashes: BTreeMap<(u8, u64), CrashSeverity>,
}
