//! Write a sans-IO protocol, run it under seeded faults, and serve the same code on real machines.
#![forbid(unsafe_code)]

mod cli;
#[cfg(feature = "serve")]
mod client;
mod definition;
mod log;
pub mod prelude;
mod protocol;
mod retry;
#[cfg(feature = "serve")]
mod serve;
#[cfg(feature = "sim")]
pub mod simulation;

#[cfg(feature = "serve")]
pub use client::{CallError, Client};
pub use definition::NodeConfig;
pub use log::{LogError, LogEvent, TypedLog};
pub use protocol::Protocol;
pub use seedfast_boundary as boundary;
pub use seedfast_typed::{decode, encode, node_id};

#[cfg(feature = "sim")]
pub use seedfast_campaign::{Check, check, replay_bundle, test};
