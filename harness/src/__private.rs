//! What only the crates of Seedfast need of this one. It may change in any release.

use crate::printed::PrintedHistory;
use std::ops::Range;

pub use crate::workloads::ending::{EndingProgress, WorkloadEnding};
pub use crate::workloads::source::WorkloadSource;

/// Returns the node and the times of each operation that has completed.
pub fn operation_times(history: &PrintedHistory) -> Vec<(u16, Range<u64>)> {
    history.operation_times()
}
