//! The operator of a simulated cluster, with its spares and its lost disks (`docs/protocols/operator.md`).
//!
//! - `cluster` withholds the steps and lost disks that would exceed the assumptions, because only the run shows who the members are
//! - `changes` derives the memberships that may be in effect, and `client` sends the requests
//! - `incarnations` lets a node with a new disk count its starts from 1 again, and `tally` has the counts of the report

mod changes;
mod client;
mod cluster;
mod incarnations;
mod tally;

pub(super) use cluster::{OperatedCluster, operated_cluster};
pub(super) use incarnations::turn_on_new_disk;
