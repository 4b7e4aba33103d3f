//! The messages between replicas.
//!
//! A new message needs a struct and a line in the table below. The compiler then asks for its encoding, its checks, its
//! description and its handler.

use super::FrameError;
use super::entries::Entry;
use super::fields::{BodyReader, WireField};
use crate::buffer::Buffer;
use crate::id::Kind;
use crate::journal::layout::GRAIN;
use crate::paxos::{Ballot, Slot};
use alloc::vec::Vec;

/// Defines [`Message`] and the module [`kind`] from a table of numbers, constants, names and variants.
macro_rules! messages {
    ($($number:literal, $kind:ident, $name:literal => $variant:ident($body:ident);)*) => {
        /// A decoded message.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum Message {
            $(#[doc = concat!("See [`", stringify!($body), "`].")] $variant($body),)*
        }

        /// The kinds of message, as the transport sees them.
        pub mod kind {
            use crate::id::Kind;

            $(#[doc = concat!("The kind of `", $name, "` messages.")] pub const $kind: Kind = Kind($number);)*

            /// Every kind and its name.
            pub const ALL: [(Kind, &str); [$($number),*].len()] = [$(($kind, $name)),*];
        }

        impl Message {
            /// Returns the kind of the message.
            pub fn kind(&self) -> Kind {
                match self {
                    $(Message::$variant(_) => kind::$kind,)*
                }
            }

            pub(super) fn write_body(&self, out: &mut Vec<u8>) {
                match self {
                    $(Message::$variant(body) => body.write(out),)*
                }
            }

            #[inline(always)]
            pub(super) fn read_body(kind: Kind, body: &mut BodyReader<'_>) -> Result<Self, FrameError> {
                match kind {
                    $(kind::$kind => {
                        let fields = $body::read(body)?;
                        body.fields.end()?;
                        let message = Message::$variant(fields);
                        if message.is_consistent() { Ok(message) } else { Err(FrameError::Damaged) }
                    })*
                    _ => Err(FrameError::Damaged),
                }
            }
        }
    };
}

messages! {
    1, PRE_VOTE, "pre-vote" => PreVote(PreVote);
    2, PRE_VOTE_REPLY, "pre-vote-reply" => PreVoteReply(PreVoteReply);
    3, PREPARE, "prepare" => Prepare(Prepare);
    4, PROMISE, "promise" => Promise(Promise);
    5, REJECT, "reject" => Reject(Reject);
    6, ACCEPT, "accept" => Accept(Accept);
    7, ACCEPTED, "accepted" => Accepted(Accepted);
    8, HEARTBEAT, "heartbeat" => Heartbeat(Heartbeat);
    9, HEARTBEAT_REPLY, "heartbeat-reply" => HeartbeatReply(HeartbeatReply);
    10, CATCH_UP, "catch-up" => CatchUp(CatchUp);
    11, LEARN, "learn" => Learn(Learn);
    12, SNAPSHOT, "snapshot" => Snapshot(SnapshotOffer);
    13, FETCH, "fetch" => Fetch(Fetch);
    14, PIECE, "piece" => Piece(SnapshotPiece);
    15, NOMINATE, "nominate" => Nominate(Nominate);
    16, VOLUNTEER, "volunteer" => Volunteer(Volunteer);
    17, TAKE_OVER, "take-over" => TakeOver(TakeOver);
    18, LEASE_GRANT, "lease-grant" => LeaseGrant(LeaseGrant);
    19, LEASE_RELEASE, "lease-release" => LeaseRelease(LeaseRelease);
    20, READ_INDEX, "read-index" => ReadIndex(ReadIndex);
    21, REGION_OFFER, "region-offer" => RegionOffer(RegionOffer);
    22, REGION_BROKEN, "region-broken" => RegionBroken(RegionBroken);
    23, SLOW_SNAPSHOT, "slow-snapshot" => SlowSnapshot(SlowSnapshot);
}

/// Asks whether the receiver would promise a ballot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PreVote {
    /// The ballot that the sender would use.
    pub ballot: Ballot,
    /// Its decided prefix. A voter refuses a node that is far behind.
    pub decided: Slot,
}

/// The reply to a pre-vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PreVoteReply {
    /// The ballot of the pre-vote.
    pub ballot: Ballot,
    /// Whether the sender would promise it.
    pub granted: bool,
    /// The highest ballot that the sender has promised. The next ballot of the receiver must be above it.
    pub promised: Ballot,
    /// Its decided prefix. If the receiver is behind, it requests the values.
    pub decided: Slot,
}

/// A request to promise a ballot (phase 1a).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Prepare {
    /// The candidate's ballot.
    pub ballot: Ballot,
    /// The first slot for which votes are requested. Those below it are decided at the candidate, or the receiver
    /// has reported them already.
    pub from: Slot,
}

/// A promise with the sender's votes (phase 1b). A report that is longer than a frame is sent in parts: the
/// candidate requests the next one with a prepare from slot `to` on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Promise {
    /// The ballot promised.
    pub ballot: Ballot,
    /// The first slot whose vote is reported. Slots that the sender has trimmed are left out, so it may be higher
    /// than requested (I8).
    pub from: Slot,
    /// The first slot after this part, or [`Slot::END`] if the report is complete.
    pub to: Slot,
    /// All votes of the sender at or above `from` and below `to`, in ascending order of slots.
    pub votes: Vec<Entry>,
}

/// The sender has promised a higher ballot. A candidate or leader under a lower ballot gives up when it receives
/// this message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reject {
    /// The ballot that the sender has promised.
    pub promised: Ballot,
}

/// A request to vote for values (phase 2a).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accept {
    /// The leader's ballot.
    pub ballot: Ballot,
    /// The leader's decided prefix. Below it, a follower's vote under the same ballot is the decided value (I10).
    pub commit: Slot,
    /// The values to vote for, in ascending order of slots.
    pub entries: Vec<Entry>,
}

/// An acknowledgement of durable votes for `count` slots from `first` on (phase 2b).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Accepted {
    /// The ballot voted under.
    pub ballot: Ballot,
    /// The first slot.
    pub first: Slot,
    /// Number of slots.
    pub count: u32,
}

/// Sent by the leader at a fixed interval. While no values are proposed, only this message reports new decisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    /// Its ballot.
    pub ballot: Ballot,
    /// The read round that a reply confirms.
    pub round: u64,
    /// The leader's decided prefix.
    pub commit: Slot,
}

/// The reply to a heartbeat. It does not wait for the device of its sender, so it does not show that the sender can
/// vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeartbeatReply {
    /// The leader's ballot, which the sender still follows.
    pub ballot: Ballot,
    /// The round that it confirms.
    pub round: u64,
}

/// A request for the values that were decided from a slot on. Every node that has them may respond, not only the
/// leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CatchUp {
    /// The first slot that is requested, or the lowest slot of a useful snapshot.
    pub from: Slot,
    /// Whether the sender needs a snapshot instead of values, because it has no state or no room for the values in
    /// its journal.
    pub stateless: bool,
    /// Maximum number of messages with values in the response, from 1 to 128.
    pub messages: u8,
}

/// Decided values of consecutive slots. They need no ballot, because a decided value never changes (I3).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Learn {
    /// The sender's decided prefix.
    pub decided: Slot,
    /// The values.
    pub entries: Vec<Entry>,
}

/// The offer of a snapshot, because the requested values are no longer in the sender's log, or because the sender
/// does not have the snapshot that was requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotOffer {
    /// The name of the snapshot.
    pub name: SnapshotName,
    /// The digest of the state in it. The receiver compares it with that of the decoded state.
    pub digest: u64,
    /// The sender's decided prefix.
    pub decided: Slot,
}

/// A request for a range of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fetch {
    /// The name of the snapshot.
    pub name: SnapshotName,
    /// The first byte wanted.
    pub offset: u64,
    /// The offset after the last byte wanted.
    pub until: u64,
}

/// Bytes of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotPiece {
    /// The name of the snapshot.
    pub name: SnapshotName,
    /// The offset of the first byte in the snapshot.
    pub offset: u64,
    /// The bytes, at least one.
    pub bytes: Buffer,
}

/// Asks a follower whether it could lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Nominate {
    /// The leader's ballot.
    pub ballot: Ballot,
}

/// A nomination by a leader that refuses commands until its snapshot is written. It is meant only for followers
/// that write snapshots much faster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SlowSnapshot {
    /// The leader's ballot.
    pub ballot: Ballot,
    /// How long the snapshot has taken so far, in nanoseconds.
    pub nanos: u64,
}

impl SlowSnapshot {
    /// Creates the message of the leader of `ballot`, whose snapshot has taken `nanos` nanoseconds so far.
    pub fn new(ballot: Ballot, nanos: u64) -> Self {
        SlowSnapshot { ballot, nanos }
    }
}

/// A follower's offer to lead: it reaches a quorum and has caught up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Volunteer {
    /// The ballot of the leader that it follows.
    pub ballot: Ballot,
    /// The follower's priority.
    pub priority: u8,
    /// When the offer ends, in nanoseconds of the follower's own monotonic clock.
    pub expires: u64,
}

/// Lets a volunteer campaign at once. The leader has finished all its requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TakeOver {
    /// The leader's ballot.
    pub ballot: Ballot,
    /// The leader's decided prefix.
    pub commit: Slot,
    /// The end of the volunteer's offer, unchanged.
    pub expires: u64,
}

/// The reply to a heartbeat from a follower that also promises no other ballot for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseGrant {
    /// The leader's ballot.
    pub ballot: Ballot,
    /// The round that it confirms.
    pub round: u64,
    /// The duration of the grant in nanoseconds of the follower's clock.
    pub nanos: u64,
    /// A reading of the follower's clock in nanoseconds, from any origin.
    pub clock: u64,
}

/// The leader no longer relies on the grants up to a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseRelease {
    /// The leader's ballot.
    pub ballot: Ballot,
    /// The last round whose grants are released.
    pub round: u64,
}

/// The reply to a grant from a leader that holds a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadIndex {
    /// The leader's ballot.
    pub ballot: Ballot,
    /// Every write that was acknowledged before the grant was sent is below this slot.
    pub commit: Slot,
    /// The clock reading of the grant, unchanged.
    pub clock: u64,
}

/// Lets the leader write its accepts into a ring in the sender's memory. Later offers of the same grant raise the limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegionOffer {
    /// The leader's ballot.
    pub ballot: Ballot,
    /// The number of the grant, which is higher than those of the sender's earlier ones.
    pub number: u64,
    /// The name of the region for the runtime.
    pub region: u32,
    /// The seed of the checksums of records.
    pub key: u64,
    /// The size of the ring in bytes.
    pub ring: u32,
    /// The position up to which the leader may write. Positions begin at 0 and never wrap.
    pub until: u64,
    /// The first slot that the leader must not write.
    pub below: Slot,
}

/// A write into the receiver's region failed, so the leader needs a new grant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RegionBroken {
    /// The leader's ballot.
    pub ballot: Ballot,
    /// The number of the grant.
    pub number: u64,
}

/// The name of a snapshot, which follows from its contents: replicas that took a snapshot at the same slot have the
/// same bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SnapshotName {
    /// The snapshot contains the effects of all slots below this one.
    pub slot: Slot,
    /// Its length in bytes.
    pub bytes: u64,
    /// The XXH3-64 of these bytes.
    pub checksum: u64,
}

impl Message {
    /// Whether the fields agree with each other, as receivers assume.
    #[inline(always)]
    fn is_consistent(&self) -> bool {
        match *self {
            // The candidate treats all slots below `to` as reported, and a vote under its own ballot or a higher one
            // would take precedence over one that may have decided the slot (I6).
            Message::Promise(Promise { ballot, from, to, ref votes }) => {
                from <= to && votes.iter().all(|vote| (from..to).contains(&vote.slot) && vote.ballot < ballot)
            }
            // Ranges lie within their snapshot and are not empty.
            Message::Fetch(Fetch { name, offset, until }) => offset < until && until <= name.bytes,
            Message::Piece(SnapshotPiece { name, offset, ref bytes }) => {
                (1..=name.bytes.saturating_sub(offset)).contains(&(bytes.len() as u64))
            }
            Message::RegionOffer(RegionOffer { ring, .. }) => {
                ring > 0 && u64::from(ring).is_multiple_of(GRAIN)
            }
            _ => true,
        }
    }
}
