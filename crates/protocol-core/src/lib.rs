//! What the seeds of a protocol execute: its nodes, their log, stack and client, and their simulation.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! Cargo optimises by crate, and a new protocol optimises this one. What no seed executes belongs in `seedfast-protocol`,
//! which it leaves unoptimised: the builder `Protocol`, the server, recordings and the command line. That crate
//! re-exports the names that users see, so what only it needs of their types is a function, and no method.
//!
//! - [`definition`]: the nodes and the settings of a protocol, without their types; [`types`]: the shapes of those
//! - [`log`]: a node's storage; [`stack`]: its transport and front end; [`client`]: the calls of applications
//! - [`specification`]: rules for the steps of nodes; [`turns`]: the nodes of an old program
//! - `simulation`, with the feature `sim`: statements, the plans that are drawn from them, and their runs
//! - `tokio_node`, with the feature `tokio-node`: async code as a node
#![cfg_attr(not(any(feature = "sim", feature = "serve")), forbid(unsafe_code))]
#![expect(
    async_fn_in_trait,
    reason = "only the client for Tokio has to be `Send`, and its own types show that"
)]
// On a nightly compiler, rustdoc then labels each item with its features.
#![cfg_attr(docsrs, feature(doc_cfg))]
// Parts of the definition serve only the simulator. A build with it still finds dead code.
#![cfg_attr(not(feature = "sim"), allow(dead_code))]

pub mod client;
pub mod crash_limit;
pub mod definition;
pub mod log;
pub mod retry;
#[cfg(feature = "sim")]
pub mod simulation;
pub mod specification;
pub mod stack;
#[cfg(all(unix, any(feature = "serve", feature = "sim")))]
pub mod sys_overflow;
#[cfg(feature = "tokio-node")]
pub mod tokio_node;
pub mod turns;
pub mod types;

pub use definition::{NodeConfig, NodeOrigin, Refounding};
pub use log::{LogError, LogEvent, LogLimits, TypedLog};
pub use specification::{BrokenRule, RuleChecker, Specification};
#[cfg(feature = "tokio-node")]
pub use tokio_node::{PeerEvent, TokioHandle, TokioNode};
