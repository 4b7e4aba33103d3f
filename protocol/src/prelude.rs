//! What a protocol, its simulation and its `main` need: `use seedfast::prelude::*`.
//!
//! Import the other items by their names.
//!
//! The items of [`simulation`](crate::simulation), and those for faults, judges and scenarios, need the feature `sim`.

pub use crate::{LogError, LogEvent, NoClients, NodeConfig, NodeOrigin, Protocol, TypedLog};
pub use seedfast_boundary::{DeviceId, Duration, Input, Instant, Media, NodeId, PeerSet, Start, TimerId};
pub use seedfast_boundary::{ensures, invariant, requires};
pub use seedfast_typed::{
    Context, Disposition, MetricSet, ReplyTo, TypedProcess, TypedService, TypedWal, ValueTimers,
};
pub use std::process::ExitCode;

#[cfg(feature = "sim")]
pub use {
    crate::simulation::{
        ClientWorkload, ClusterState, CostBudget, DirectedCluster, ObservedEvent, Operator, ReferenceModel,
        RequestDraw, RequestId, Returned, StateJudge, TxnStep,
    },
    seedfast_harness::assumptions::{LastingFault, NodeLimit},
    seedfast_harness::checkers::ConsistencyModel,
    seedfast_harness::judges::{Judged, LineRule, LineSelector},
    seedfast_harness::rules::{FaultRole, FaultRule, FaultShape},
    seedfast_harness::sampler::generic::FaultFamily,
    seedfast_sim::Scenario,
};
