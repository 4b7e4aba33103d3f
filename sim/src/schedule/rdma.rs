//! Behaviour of the RDMA cards that carry out one-sided writes.

use super::{MICRO, MILLI, Nanos, Ppm};
use serde::{Deserialize, Serialize};

/// Behaviour of one-sided RDMA. Writes travel over the links of the network, and suffer their faults too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Rdma {
    /// Time after which a write that is not acknowledged fails, and its connection with it.
    pub timeout: Nanos,
    /// Probability that a connection breaks at a write: before it, within it or after it.
    pub failure: Ppm,
    /// Probability that the owner of a connection's region cannot flush it. Its writes then complete as volatile, like
    /// all those into memory that is not persistent.
    pub unflushed: Ppm,
    /// Maximum duration of a flush. It does not depend on the owner's other devices.
    pub flush_max: Nanos,
    /// Number of receives that the owner posts for each connection. A write that wakes its process takes one until the
    /// process has run.
    pub receives: u32,
}

impl Default for Rdma {
    fn default() -> Self {
        Rdma { timeout: 500 * MILLI, failure: 0, unflushed: 0, flush_max: 2 * MICRO, receives: 64 }
    }
}

impl Rdma {
    pub(crate) fn is_default(&self) -> bool {
        *self == Rdma::default()
    }
}
