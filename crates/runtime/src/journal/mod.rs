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
pub mod frame;
pub mod layout;
pub mod mark;
pub mod metadata;
pub mod pieces;
pub(crate) mod position;
pub mod recovery;
pub mod refusal;
pub mod row;
pub mod survey;
mod write_buffer;
pub mod writer;

pub use layout::{DeviceOrigin, FormatError, Identity, Layout, Options, format};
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
