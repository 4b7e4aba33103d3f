//! The steps that a node of Raft reports.

use seedfast_boundary::{NodeId, PeerSet};
use serde::{Deserialize, Serialize};

/// A step of Raft (`docs/protocols/raft-specification.md`). Indexes begin at 1, and an empty log ends at index 0 and term 0.
///
/// Report `Votes` and `Acknowledges` with [`step_when_durable`](crate::TypedLog::step_when_durable), and all others at
/// once, with `cx.step`. Pre-votes, rejections and the compaction of a log are no steps.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// # use seedfast::RaftStep;
/// fn become_leader(term: u64, cx: &mut Context<'_, impl TypedProcess>) {
///     cx.step(|| RaftStep::Leads { term });
/// }
/// ```
///
/// # Special cases
///
/// - It does no harm to repeat `Votes`, `Leads`, `Acknowledges` or `Commits`, or to report `ChangesMembers` on followers
///   too.
/// - `Appends` without terms is a truncation, so report none for a duplicate message that has no new entries.
/// - A follower that keeps its log when it receives a snapshot reports only `Commits`.
/// - If your storage is not a `TypedLog`, report `Votes` and `Acknowledges` with `cx.step` when the write has completed.
/// - If the founders begin with entries or a snapshot, their first `Recovers` names the last entry. All those entries count
///   as committed, and as having that term.
/// - If the first voters are not the founders, a founder reports `ChangesMembers` with index 0, after `Recovers`.
/// - An only voter may win and commit before its writes are durable, if no other node sees that. Only the clients' history
///   shows a response that it sends too early.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RaftStep {
    /// The node has read its stored state. This is the first step of every incarnation, also on an empty device.
    Recovers {
        /// Its current term.
        term: u64,
        /// Its vote in that term.
        vote: Option<NodeId>,
        /// The index of its last entry, which may be in a snapshot.
        last_index: u64,
        /// The term of that entry.
        last_term: u64,
    },
    /// The node's vote is durable. A candidate also reports its own.
    Votes {
        /// The term of the election.
        term: u64,
        /// The node for which it votes.
        candidate: NodeId,
    },
    /// The node has won an election.
    Leads {
        /// The term of the election.
        term: u64,
    },
    /// A leader or a follower changes its log in memory. It discards any entries from `index` on, and appends new ones.
    Appends {
        /// The index of the first new entry.
        index: u64,
        /// The term of each new entry. Without any, the step is a truncation.
        terms: Vec<u64>,
    },
    /// The node replaces its whole log with a snapshot.
    Installs {
        /// The index of the snapshot's last entry.
        index: u64,
        /// The term of that entry.
        term: u64,
    },
    /// The node durably has a part of the leader's log. A leader also reports its own copy.
    Acknowledges {
        /// The term of the leader.
        term: u64,
        /// The index up to which the two logs are equal.
        index: u64,
    },
    /// A leader or a follower raises its commit index.
    Commits {
        /// The new commit index.
        index: u64,
    },
    /// An entry that the leader has just appended changes the voters. Learners are no voters.
    ChangesMembers {
        /// The index of the entry. With 0, the step names the first voters, if those are not the founders.
        index: u64,
        /// The new voters.
        voters: PeerSet,
        /// The former voters in a joint configuration, and otherwise empty.
        outgoing: PeerSet,
    },
    /// The node confirms a leader with a response that acknowledges no entries.
    Follows {
        /// The term of the leader.
        term: u64,
    },
    /// The leader accepts a read that does not go through the log. The retry of a pending read is no step.
    BeginsRead {
        /// The number of the read, or of a batch of reads that share one confirmation. Their latest beginning counts.
        id: u64,
    },
    /// The leader has confirmed its leadership for a read.
    GrantsRead {
        /// The number from `BeginsRead`.
        id: u64,
        /// The read will reflect the entries up to this index.
        index: u64,
    },
}

impl RaftStep {
    /// The steps that every Raft has.
    pub(super) const REQUIRED: &[&str] =
        &["Recovers", "Votes", "Leads", "Appends", "Acknowledges", "Commits"];
}
