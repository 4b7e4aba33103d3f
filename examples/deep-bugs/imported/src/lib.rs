//! The examples raft-rs, OmniPaxos and CRAQ as modules, which `build.rs` takes from the history.

use std::cell::Cell;

include!(concat!(env!("OUT_DIR"), "/modules.rs"));

thread_local! {
    /// The position of the enabled mutant in [`CRAQ_MUTANTS`], counted from 1. With 0, CRAQ is correct.
    pub static CRAQ_MUTANT: Cell<usize> = const { Cell::new(0) };
}

#[cfg(feature = "craq")]
pub static CRAQ: &dyn seedfast_sim::Scenario = &craq_simulation::scenario::Craq;

/// Replaces the prelude of `seedfast-campaign`, which takes long to build.
pub mod prelude {
    pub use seedfast_boundary::wal::{Wal, WalError, WalEvent};
    pub use seedfast_boundary::{
        Buffer, BufferMut, DeviceId, Duration, Input, NodeId, PeerSet, Start, TimerId,
    };
    pub use seedfast_harness::judges::{Judged, RunLog};
    pub use seedfast_harness::process_cluster::{ProcessCluster, ProcessSetup};
    pub use seedfast_harness::sampler::generic::FaultFamily;
    pub use seedfast_typed::{Context, Typed, TypedProcess, TypedWal};
}
