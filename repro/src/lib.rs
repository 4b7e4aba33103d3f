//! Runs seeded fault schedules, whose scenarios judge them, and replays failures byte for byte.
#![forbid(unsafe_code)]

pub mod cli;
mod explore;
mod recording;

pub use seedfast_campaign::*;
pub use seedfast_scenarios::replicated::Replicated;
pub use seedfast_scenarios::story;
