//! Exhaustive crash testing of the journal. Every image that a crash may leave, at every point where a crash can occur,
//! is recovered by the production code and judged against an independent model.
//!
//! - [`sequence`]: the operations on a journal, as data; [`generate`]: random sequences from a seed, and named ones
//! - `machine`: a device that records its micro-operations, one at a time; `journal_run`: one incarnation of a journal
//!   on it
//! - `ledger`: the model of what was requested from the journal and what it acknowledged; the judge
//! - [`explorer`]: crash points, images and crashes inside recoveries; `quick`: fast recovery from an image
//! - [`strike`]: damage at rest; `reserve`: the room that a full log keeps for promises
//! - [`case`]: a violation as text; [`shrink`]: its minimization
//!
//! # Method
//!
//! `cargo components explore journal` tests recovery on the images that a crash may leave on a disk or NVM. It runs sequences
//! of appends, snapshots, restarts and failures on a journal of at most 4 KiB, and crashes after every store, flush,
//! fence, write, sync and completion, even inside recovery.
//!
//! It builds all images of a crash point if there are at most 4,096, and otherwise a sample. Whenever the journal is
//! idle, it also damages each unit in turn. The production code recovers each image, and an independent model checks
//! these rules:
//!
//! | rule | statement |
//! |---|---|
//! | J1 | every acknowledged record is there, unless a durable snapshot covers it |
//! | J2 | every record was appended, bit for bit, and none that a recovery cut off reappears |
//! | J3 | the records are contiguous, and a snapshot covers those before the first |
//! | J4 | metadata and snapshot have values that were written, and none older than was acknowledged |
//! | J5 | a crash is never reported as damage, and recovery terminates |
//! | J6 | the journal stays usable |
//! | J7 | a damaged journal is recovered completely, or refused unchanged; one damaged copy of metadata or mark causes no loss |
//! | J8 | nothing panics |
//!
//! A violation is shrunk, and saved as editable text for `replay`.
//!
//! The search leaves out undetectable damage (`docs/internals/journal.md`), most pairs of damaged units, and journals
//! so large that recovery reads them in pieces.

pub mod case;
pub mod explorer;
pub mod generate;
mod journal_run;
mod ledger;
mod machine;
mod quick;
mod reserve;
pub mod sequence;
pub mod shrink;
pub mod strike;
pub mod tally;

pub use case::CrashCase;
pub use explorer::{Crash, CrashViolation, Explorer, Limits};
pub use ledger::{BrokenRule, Rule};
pub(crate) use reserve::check_reserve;
pub use sequence::{Op, Sequence, Shape, model_name};
pub use tally::ExplorerTally;
