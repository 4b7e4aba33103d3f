//! The durable journal of one acceptor on one device: a format, a writer, and a recovery with a defined result for
//! every case.
//!
//! It is independent of Paxos (slots and ballots are numbers) and does no input or output: it submits chains of
//! operations to an [`Outbox`](seedfast_boundary::Outbox) and receives their completions. `docs/internals/journal.md` has the
//! layout, the decision table whose rows are `Row`, and the cost of each operation.
//!
//! - `layout`: the owner of a device, the layout of its parts, formatting
//! - `frame`, `metadata`, `mark`: the encodings
//! - `row`, `refusal`: the cases that recovery distinguishes, and its reasons to refuse a device
//! - `recovery`: reading a journal back; `decide` is its decision table, as functions over bytes
//! - `survey`: inspecting a journal without recovering it; `position`: how far it has come, for its peers
//! - `writer`: group commit, the durable mark, checkpoints; `pieces`: snapshots

mod decide;
#[doc(hidden)]
pub mod frame;
#[doc(hidden)]
pub mod layout;
#[doc(hidden)]
pub mod mark;
#[doc(hidden)]
pub mod metadata;
#[doc(hidden)]
pub mod pieces;
pub(crate) mod position;
#[doc(hidden)]
pub mod recovery;
#[doc(hidden)]
pub mod refusal;
#[doc(hidden)]
pub mod row;
#[doc(hidden)]
pub mod survey;
mod write_buffer;
#[doc(hidden)]
pub mod writer;

pub use layout::{DeviceOrigin, FormatError, Identity, Layout, Options, format};
#[doc(hidden)]
pub use {
    decide::ExpectedOwner,
    frame::RecordKind,
    metadata::{Head, Metadata, Snapshot},
    pieces::Partial,
    recovery::{Record, Recovery, RecoveryOptions, RecoveryStatus, Restored, SnapshotFound},
    refusal::Refusal,
    row::{Row, Rows},
    writer::{Checkpoint, Full, Journal, JournalEvent, NotNow, record_of},
};
