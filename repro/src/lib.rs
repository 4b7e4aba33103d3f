//! Runs seeded fault schedules, whose scenarios judge them, and replays failures byte for byte.
//!
//! - [`prelude`]: what a protocol of your own and its scenario need
//! - [`cli`]: the command line, for the scenarios of this repository or those of a user
//! - [`campaign`]: many seeds on many workers, with a result that does not depend on the number of workers
//! - [`rerun`]: runs a seed again and compares the bytes, and reports the first event that differs
//! - [`bundle`]: a failing seed as one text file; [`recorded`]: the events in it; [`identity`]: the build that wrote it
//! - [`replay`]: one run in detail; `show`: one run as a picture; `recording`: the recordings of a replica
//! - `shrink`: finds the simplest run that breaks the same invariant; [`replay_bundle`] runs it as a test
//! - [`testing`]: scenarios under `cargo test`
#![forbid(unsafe_code)]

mod annotate;
mod base64;
mod board;
pub mod bundle;
pub mod campaign;
mod ci;
pub mod cli;
mod collect;
mod compat;
mod conclusion;
pub mod duration;
mod events;
pub mod execute;
mod explore;
mod explore_report;
mod failure_kind;
pub mod files;
pub mod identity;
mod interrupt;
mod json;
mod junit;
pub mod layout;
mod markup;
mod merge;
pub mod names;
mod panics;
pub mod prelude;
mod progress;
pub mod recorded;
mod recording;
mod refusal;
pub mod replay;
mod report;
pub mod rerun;
mod run;
mod scenarios;
pub mod seeds;
mod show;
mod shrink;
mod state;
pub mod tally;
pub mod testing;
pub mod text;
pub mod user_error;
mod worker;

pub use compat::names::root::*;
pub use seedfast_macros::test;
pub use seedfast_scenarios::replicated::Replicated;
pub use seedfast_scenarios::story;
pub use shrink::{judge_bundle, replay_bundle};
pub use testing::{Check, check};
