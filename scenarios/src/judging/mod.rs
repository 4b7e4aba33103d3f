//! How a run of replicas is judged, and how its faults and probes are counted.

pub(crate) mod audit;
pub mod deadlines;
pub mod efficacy;
pub mod linearizable;
pub mod oracles;
pub mod probes;
