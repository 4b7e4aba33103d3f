//! What recovery returns.

use crate::journal::frame::RecordKind;
use crate::journal::layout::DeviceOrigin;
use crate::journal::metadata::Snapshot;
use crate::journal::pieces::Partial;
use alloc::vec::Vec;

/// A record as recovery returns it, in the order of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    /// Its number.
    pub number: u64,
    /// Its kind.
    pub kind: RecordKind,
    /// The slot of the vote or learned value.
    pub slot: u64,
    /// The ballot of the promise or vote.
    pub ballot: u64,
    /// The configuration's epoch.
    pub epoch: u32,
    /// The incarnation that wrote it.
    pub incarnation: u32,
    /// Every slot below this one is decided, and its value is in the snapshot or in records up to and including this
    /// one.
    pub decided: u64,
    /// What follows the header.
    pub payload: &'a [u8],
}

/// The state of the snapshot that the metadata refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotFound {
    /// The metadata refers to no snapshot.
    None,
    /// Every piece is present and valid.
    Whole(Snapshot),
    /// A piece is missing or damaged. Promises and votes are valid, but the state must be fetched from a peer.
    Damaged(Snapshot),
}

/// What recovery found in addition to the records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restored {
    /// Whether the device is the node's first one or a replacement.
    pub origin: DeviceOrigin,
    /// The promised ballot that the metadata stores. The records may contain a higher one.
    pub promised: u64,
    /// The decided prefix that the metadata stores. The values below it are in the snapshot or in the records, and the
    /// records may contain a higher prefix.
    pub decided: u64,
    /// The number of the last record.
    pub last: u64,
    /// The number up to which every record was known to be durable.
    pub mark: u64,
    /// The snapshot.
    pub snapshot: SnapshotFound,
    /// Pieces of a later snapshot, to which no metadata refers.
    pub partial: Option<Partial>,
    /// The configuration's epoch.
    pub epoch: u32,
    /// The configuration, as the caller encoded it.
    pub configuration: Vec<u8>,
}
