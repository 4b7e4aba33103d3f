//! The two logical clocks of the store. One says what a write depends on, and the other which of two writes wins.

use seedfast::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// For each node, the number of its writes that are included.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VersionVector(BTreeMap<u8, u64>);

// Reports show many of them in one line.
impl fmt::Debug for VersionVector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl VersionVector {
    pub(crate) fn count(&self, node: NodeId) -> u64 {
        self.0.get(&node.0).copied().unwrap_or(0)
    }

    pub(crate) fn increment(&mut self, node: NodeId) {
        *self.0.entry(node.0).or_default() += 1;
    }

    pub(crate) fn includes(&self, other: &VersionVector) -> bool {
        other.0.iter().all(|(node, count)| self.count(NodeId(*node)) >= *count)
    }
}

/// A time of a hybrid logical clock (Kulkarni et al., "Logical Physical Clocks", 2014). It follows the wall clock, but is
/// later than every time that its node has seen, so a write wins against all writes that it depends on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct HybridTime {
    millis: i64,
    counter: u64,
}

impl HybridTime {
    /// Returns the time of a new write, if this is the latest one that the node has seen.
    pub(crate) fn next(self, wall_millis: i64) -> HybridTime {
        if wall_millis > self.millis {
            HybridTime { millis: wall_millis, counter: 0 }
        } else {
            HybridTime { millis: self.millis, counter: self.counter + 1 }
        }
    }
}
