//! Runs the seeds of any scenario, and replays, shrinks and draws those that fail.
//!
//! This is the crate `seedfast` without the replicated core. Depend on it under that name, which the attribute
//! [`macro@test`] refers to: `seedfast = { package = "seedfast-campaign", path = ".." }`.
//!
//! - [`prelude`]: what a protocol of your own and its scenario need
//! - [`testing`]: scenarios under `cargo test`; [`replay_bundle`] runs a saved failure as a test
//! - `cli`: the command line for your scenarios, with the feature of that name
//! - [`campaign`]: many seeds on many workers, with a result that does not depend on the number of workers
//! - [`bundle`]: a failing seed as one text file
#![forbid(unsafe_code)]
// Only the command line uses all of the engine.
#![cfg_attr(not(feature = "cli"), allow(dead_code, unused_imports))]

mod board;
pub mod bundle;
pub mod campaign;
#[cfg(feature = "cli")]
pub mod cli;
mod collect;
mod compat;
mod conclusion;
#[doc(hidden)]
pub mod duration;
mod events;
pub mod execute;
mod failure_kind;
#[doc(hidden)]
pub mod files;
pub mod identity;
mod interrupt;
#[doc(hidden)]
pub mod layout;
mod markup;
#[doc(hidden)]
pub mod names;
#[doc(hidden)]
pub mod options;
#[doc(hidden)]
pub mod panics;
pub mod prelude;
#[doc(hidden)]
pub mod recorded;
mod refusal;
#[doc(hidden)]
pub mod replay;
mod report;
#[doc(hidden)]
pub mod rerun;
mod scenarios;
pub mod seeds;
mod show;
mod shrink;
pub mod tally;
pub mod testing;
pub mod text;
pub mod user_error;
mod worker;

pub use compat::names::root::*;
pub use seedfast_macros::test;
pub use shrink::{judge_bundle, replay_bundle};
pub use testing::{Check, check};
