//! Runs the seeds of any scenario, and replays, shrinks and draws those that fail.
//!
//! This is the crate `seedfast` without the replicated core, so it builds in less time. Depend on it under that name,
//! which the attribute [`macro@test`] refers to:
//!
//! ```toml
//! [dev-dependencies]
//! seedfast = { package = "seedfast-campaign", path = "../seedfast/campaign" }
//! ```
//!
//! # A protocol and its test
//!
//! Node 0 repeats a value to the others. Whatever was lost before, each must have it within a second after the faults
//! have ended.
//!
//! ```test_harness
//! # use seedfast_campaign as seedfast;
//! use seedfast::prelude::*;
//!
//! struct Broadcast;
//!
//! impl TypedProcess for Broadcast {
//!     type Message = u64;
//!
//!     fn start(&mut self, _: &Start, cx: &mut Context<'_, Self>) {
//!         if cx.node == NodeId(0) {
//!             self.timer(TimerId(0), cx);
//!         }
//!     }
//!
//!     fn timer(&mut self, id: TimerId, cx: &mut Context<'_, Self>) {
//!         cx.broadcast(&42);
//!         cx.set_timer(id, Duration::from_millis(100));
//!     }
//!
//!     fn receive(&mut self, _: NodeId, value: u64, cx: &mut Context<'_, Self>) {
//!         cx.log(format!("{} received {value}", cx.node));
//!     }
//! }
//!
//! #[seedfast::test(seeds = 20)]
//! fn every_node_receives_the_value() -> impl Scenario {
//!     ProcessCluster::new("broadcast", 3, |setup| Typed::new(Broadcast, setup.nodes))
//!         .faults(&[FaultFamily::Messages, FaultFamily::Partitions, FaultFamily::Crashes])
//!         .eventually("all receive it", |log| log.contains("n1 received") && log.contains("n2 received"))
//!         .within(std::time::Duration::from_secs(1))
//! }
//! ```
//!
//! `docs/protocols/tutorial.md` builds a protocol with storage step by step.
//!
//! - [`prelude`]: what a protocol and its scenario need
//! - [`testing`]: scenarios under `cargo test`, and the variables that replay a seed
//! - [`bundle`]: a failing seed as one text file; [`replay_bundle`] runs it as a regression test
//! - [`execute`]: one run, in a world and with a trace of the caller's
//!
//! # Features
//!
//! | feature, all on by default | adds |
//! |---|---|
//! | `cli` | the module `cli`: the commands `run`, `explore`, `replay`, `shrink`, `show`, `play`, `why`, `fixed`, `keep` and `merge` for your scenarios |
//! | `commands` | the same without `check` |
//! | `jepsen` | the command `check` |
//! | `programs`, `http2` | the same as `jepsen`; every cluster of programs has all decoders |
//! | `typed` | `TypedProcess` and the rest of `seedfast-typed` in the prelude |
//! | `contracts` | the evaluation of `requires!`, `ensures!` and `invariant!` of `seedfast-boundary` |
#![forbid(unsafe_code)]
// Only the command line uses all of the engine. The compiler generates no code for what is unused.
#![cfg_attr(not(feature = "cli"), allow(dead_code, unreachable_pub, unused_imports))]

// `dev/xtask/tests/tidy.rs` has the order in which these rooms may use each other.
mod base;
#[cfg(feature = "commands")]
pub mod cli;
mod commands;
mod compat;
mod engine;
mod explain;
#[doc(hidden)]
mod explore;
mod investigation;
#[doc(hidden)]
pub mod options;
#[cfg(feature = "commands")]
mod play;
pub mod prelude;
mod report;
mod run;
mod show;
mod shrink;
mod store;
pub mod testing;
#[doc(hidden)]
mod traffic;
mod why;

pub use base::{identity, user_error};
pub use compat::execute;
pub use compat::names::root::*;
pub use seedfast_macros::test;
pub use shrink::{judge_bundle, replay_bundle};
pub use store::bundle;
pub use testing::{Check, check};

#[doc(hidden)]
pub use {
    base::{duration, files, layout, names, panics, seeds, text},
    commands::replay,
    engine::{campaign, tally},
    explain::debugger::CoreFiles,
    run::{events::VIOLATION, executor, rerun},
    store::{recorded, scenario_files},
};

#[doc(hidden)]
pub mod __private;
