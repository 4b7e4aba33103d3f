//! What scenarios and their judges need: `use seedfast::prelude::*`.

pub use seedfast_boundary::wal::{Wal, WalError, WalEvent};
pub use seedfast_boundary::{
    Buffer, BufferMut, DeviceId, Duration, Input, NodeId, Now, Outbox, PeerSet, Process, Start, TimerId,
};
pub use seedfast_harness::judges::{Judged, KeyScope, LineRule, LineSelector, LogLine, RunLog};
pub use seedfast_harness::process_cluster::{ProcessCluster, ProcessSetup};
pub use seedfast_harness::rules::{FaultRole, FaultRule, FaultShape};
pub use seedfast_harness::sampler::generic::FaultFamily;
pub use seedfast_sim::scope::DeviationKind;
pub use seedfast_sim::{Scenario, Schedule};
pub use seedfast_typed::{Context, PendingRequests, ReplyTo, Typed, TypedProcess, TypedWal, TypedWalEvent};
