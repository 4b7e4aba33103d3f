//! What a protocol, its simulation and its `main` need: `use seedfast::prelude::*`.

pub use crate::{LogError, LogEvent, NodeConfig, Protocol, TypedLog};
pub use seedfast_boundary::{DeviceId, Duration, Input, Instant, NodeId, PeerSet, Start, TimerId};
pub use seedfast_typed::{Context, Disposition, ReplyTo, TypedProcess, TypedService, TypedWal};
pub use std::process::ExitCode;
