//! Runs in which an old program runs beside this build (`docs/protocols/upgrades.md`).
//!
//! - `builds` follows the upgrades of a run, with what that means for the judges
//! - `process` is a node of the old build, which takes its turns in a child process

mod builds;
mod process;

pub(super) use builds::{ForeignEvent, RunBuilds, assign_builds};
pub(super) use process::refused_sequence;
