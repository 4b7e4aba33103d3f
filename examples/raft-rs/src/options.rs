//! The choices that raft-rs leaves to an application.

/// How the application uses raft-rs in one run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    pub(crate) nodes: u64,
    /// The first members: voters from id 1 on, then learners.
    pub(crate) voters: u64,
    pub(crate) learners: u64,
    /// Whether the node goes on while it writes (`advance_append_async`).
    pub(crate) background: bool,
    pub(crate) writes: RaftWrites,
    /// Whether committed entries are applied up to 30 ms later.
    pub(crate) lazy: bool,
    /// Number of compactions per million applied entries.
    pub(crate) compactions: u64,
    /// Whether changes without content are proposed with a transition.
    pub(crate) empty_changes: bool,

    // Fields of `raft::Config`.
    pub(crate) pre_vote: bool,
    pub(crate) check_quorum: bool,
    pub(crate) batch_append: bool,
    pub(crate) skip_bcast_commit: bool,
    pub(crate) max_size_per_msg: u64,
    pub(crate) max_committed_size_per_ready: u64,
    pub(crate) priorities: bool,

    /// Avoids defect 4: a new leader's messages wait until its term is durable.
    pub(crate) hold_early_messages: bool,
    /// Avoids defects 8 and 9: no election starts while a write is in flight.
    pub(crate) wait_for_disk: bool,
    /// Avoids defect 5: a leader that is no voter gets no reads.
    pub(crate) refuse_demoted_reads: bool,
    /// Avoids defects 6 and 7: a process halts when it applies its own removal.
    pub(crate) stop_when_removed: bool,
}

/// How the entries and the `HardState` of one `Ready` are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RaftWrites {
    /// In one atomic record, with the current commit index. This avoids defect 3.
    Atomic,
    /// In two writes, in the documented order. A `HardState` that needs no sync is written up to 200 ms later.
    Split,
    /// In two writes. A `HardState` that needs no sync is durable with the next entries, as in one log file.
    SplitInOneFile,
}
