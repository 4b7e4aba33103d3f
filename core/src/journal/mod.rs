//! The durable journal of one acceptor on one device: a format, a writer, and a recovery with a defined result for
//! every case.
//!
//! It is independent of Paxos (slots and ballots are numbers) and does no input or output: it submits chains of
//! operations to an [`Outbox`](crate::Outbox) and receives their completions. `docs/internals/journal.md` has the format byte by
//! byte, the decision table whose rows are [`Row`], and the cost of each operation.
//!
//! - [`layout`]: the owner of a device, the layout of its parts, formatting
//! - [`frame`], [`metadata`], [`mark`]: the encodings
//! - [`row`], [`refusal`]: the cases that recovery distinguishes, and its reasons to refuse a device
//! - [`recovery`]: reading a journal back; `decide` is its decision table, as functions over bytes
//! - [`survey`]: inspecting a journal without recovering it
//! - [`writer`]: group commit, the durable mark, checkpoints; [`pieces`]: snapshots

mod decide;
pub mod frame;
pub mod layout;
pub mod mark;
pub mod metadata;
pub mod pieces;
pub mod recovery;
pub mod refusal;
pub mod row;
pub mod survey;
pub mod writer;

pub use crate::compat::names::journal::*;
pub use decide::ExpectedOwner;
pub use frame::RecordKind;
pub use layout::{DeviceOrigin, FormatError, Identity, Layout, Options, format};
pub use metadata::{Head, Metadata, Snapshot};
pub use pieces::Partial;
pub use recovery::{Record, Recovery, RecoveryOptions, RecoveryStatus, Restored, SnapshotFound};
pub use refusal::Refusal;
pub use row::{Row, Rows};
pub use writer::{Checkpoint, Full, Journal, JournalEvent, NotNow, record_of};
