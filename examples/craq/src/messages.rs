//! What nodes exchange with clients and with each other, and what they report to the judges.

use crate::chain::{ChainTable, ChainVersion, LocalState};
use crate::store::{Inventory, ObjectVersion, Revision};
use seedfast_core::NodeId;
use serde::{Deserialize, Serialize};

/// Maximum length in bytes of a key and its value together.
pub const MAX_OBJECT: usize = 4096;

/// A client's request to a member.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum CraqRequest {
    /// Reads a key, at any serving member.
    Read(String),
    /// Sets a key to a value, at the head.
    Write(String, String),
    /// Returns the member's copy of the chain table.
    Status,
}

/// A member's response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CraqResponse {
    /// The value of the key, if it has one.
    Value(Option<String>),
    /// The write is committed.
    Written,
    /// The member's copy of the chain table.
    Status(ChainTable),
    /// The request had no effect, and another member may serve it.
    Refused,
    /// The head left the chain, and the write may still be committed. A retry would be a second write.
    InDoubt,
    /// The request exceeds [`MAX_OBJECT`].
    Invalid,
}

/// A message between nodes. `chain` is the version of the sender's table, and a reply repeats the `id` of its request.
#[derive(Debug, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum CraqMessage {
    /// From a member to the managers.
    Heartbeat { chain: ChainVersion, id: u64, local: LocalState },
    /// The managers have applied a heartbeat, with this result.
    Lease { id: u64, table: ChainTable },
    /// To the successor: this revision is durable from the head to the sender.
    Update { chain: ChainVersion, revision: Revision },
    /// To the predecessor: this version is committed.
    Ack { chain: ChainVersion, key: String, version: ObjectVersion },
    /// To the tail, for a read of a dirty key.
    VersionQuery { chain: ChainVersion, id: u64, key: String },
    /// The newest committed version of that key.
    VersionReply { chain: ChainVersion, id: u64, version: Option<ObjectVersion> },
    /// From the syncing member to the tail: its versions of one page of keys from `first` on.
    SyncRequest { chain: ChainVersion, first: String, held: Inventory },
    /// The revisions of that page that it lacks, and the first key of the next page.
    SyncPage { chain: ChainVersion, first: String, missing: Vec<Revision>, next: Option<String> },
}

impl CraqMessage {
    pub(crate) fn chain(&self) -> ChainVersion {
        match self {
            Self::Lease { table, .. } => table.version,
            Self::Heartbeat { chain, .. }
            | Self::Update { chain, .. }
            | Self::Ack { chain, .. }
            | Self::VersionQuery { chain, .. }
            | Self::VersionReply { chain, .. }
            | Self::SyncRequest { chain, .. }
            | Self::SyncPage { chain, .. } => *chain,
        }
    }
}

/// What a node reports to the judges of a simulation.
#[derive(Debug, Serialize, Deserialize)]
pub enum CraqEvent {
    /// A manager has applied this table.
    Decided(ChainTable),
    /// A member has restarted, and found these versions on its disk.
    Recovered(Inventory),
    /// A member asks to join the chain, with these versions on its disk.
    Joining(Inventory),
    /// A member has this version of a key on its disk.
    Stored(String, ObjectVersion),
    /// A member treats this version of a key as committed.
    Committed(String, ObjectVersion),
    /// A member accepts a read.
    Reading,
    /// A member begins the version query with this id.
    Querying(u64),
    /// A member accepts the reply of this tail to that query.
    Resolved(u64, #[serde(with = "seedfast::node_id")] NodeId),
}
