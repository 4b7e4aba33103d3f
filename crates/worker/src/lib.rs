//! The threads on which scenarios run: their stacks, their panics and their watchdog.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! Campaigns start such threads, and so does a protocol, for the pilot run from which it draws its plans.
#![forbid(unsafe_code)]

pub mod panics;
pub mod stack;
pub mod threads;
pub mod watchdog;
