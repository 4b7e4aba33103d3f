//! What a protocol, its simulation and its `main` need: `use seedfast::prelude::*`.
//!
//! Import the other items by their names.
//!
//! The items of [`simulation`](crate::simulation), and those for faults, judges and scenarios, need the feature `sim`.

pub use crate::{LogError, LogEvent, NoClients, NodeConfig, NodeOrigin, Protocol, TypedLog};
pub use seedfast_boundary::wal::{Wal, WalError, WalEvent};
pub use seedfast_boundary::{Buffer, BufferMut, Now, Outbox, Process};
pub use seedfast_boundary::{DeviceId, Duration, Input, Instant, Media, NodeId, PeerSet, Start, TimerId};
pub use seedfast_boundary::{ensures, invariant, requires};
pub use seedfast_protocol_core::crash_limit::NodeLimit;
pub use seedfast_typed::{
    Context, Disposition, MetricSet, PendingRequests, ReplyTo, Typed, TypedProcess, TypedService, TypedWal,
    TypedWalEvent, ValueTimers,
};
pub use std::process::ExitCode;

#[cfg(feature = "sim")]
pub use {
    crate::simulation::{
        ClientWorkload, ClusterState, CostBudget, DirectedCluster, ObservedEvent, Operator, ProcessCluster,
        ProcessSetup, ReferenceModel, RequestDraw, RequestId, Returned, StateJudge, TxnStep,
    },
    seedfast_harness::assumptions::LastingFault,
    seedfast_harness::checkers::ConsistencyModel,
    seedfast_harness::judges::{Judged, KeyScope, LineRule, LineSelector, LogLine, RunLog},
    seedfast_harness::rules::{FaultRole, FaultRule, FaultShape},
    seedfast_harness::sampler::generic::FaultFamily,
    seedfast_sim::scope::DeviationKind,
    seedfast_sim::{Scenario, Schedule},
};
