//! Exhaustive crash testing of the journal. Every image that a crash may leave, at every point where a crash can occur,
//! is recovered by the production code and judged against an independent model.
//!
//! `docs/internals/explore.md` states what is explored, which rules must hold (J1 to J8) and what it costs.
//!
//! - [`sequence`]: the operations on a journal, as data; [`generate`]: random sequences from a seed, and named ones
//! - `machine`: a device that records its micro-operations, one at a time; `journal_run`: one incarnation of a journal
//!   on it
//! - `ledger`: the model of what was requested from the journal and what it acknowledged; the judge
//! - [`explorer`]: crash points, images and crashes inside recoveries; `quick`: fast recovery from an image
//! - [`strike`]: damage at rest
//! - [`case`]: a violation as text; [`shrink`]: its minimization

pub mod case;
pub mod explorer;
pub mod generate;
mod journal_run;
mod ledger;
mod machine;
mod quick;
pub mod sequence;
pub mod shrink;
pub mod strike;
pub mod tally;
#[cfg(test)]
mod tests;

pub use crate::compat::names::explore::*;
pub use case::CrashCase;
pub use explorer::{Crash, CrashViolation, Explorer, Limits};
pub use ledger::{BrokenRule, Rule};
pub use sequence::{Op, Sequence, Shape, model_name};
pub use tally::ExplorerTally;
