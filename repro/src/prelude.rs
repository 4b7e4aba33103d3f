//! What a protocol, its scenario and its judges need: `use seedfast::prelude::*`.

pub use seedfast_core::wal::{Wal, WalError, WalEvent};
pub use seedfast_core::{DeviceId, Duration, Input, NodeId, Now, Outbox, PeerSet, Process, Start, TimerId};
pub use seedfast_scenarios::judges::{Judged, LogLine, RunLog};
pub use seedfast_scenarios::process_cluster::{ProcessCluster, ProcessSetup};
pub use seedfast_scenarios::sampler::generic::FaultFamily;
pub use seedfast_sim::Scenario;
pub use seedfast_typed::{Context, PendingRequests, ReplyTo, Typed, TypedProcess};
