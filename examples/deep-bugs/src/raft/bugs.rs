//! The mistakes that can be switched on in the Raft, each modelled on a public report.

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum RaftBug {
    #[default]
    None,
    /// The leader answers reads without asking a quorum (etcd 741).
    LocalRead,
    /// The search for a new commit index stops at an entry of an older term (raftos 30).
    CommitStall,
    /// A follower acknowledges entries before they are durable (tikv 994).
    EarlyAck,
    /// The leader counts its own entries before they are durable (d-engine 329).
    SelfCount,
    /// Entries of older terms are committed by counting replicas (nats-server 7955).
    OldTermCommit,
    /// A message of the current leader erases the vote (camunda 5356).
    VoteErased,
    /// A write that completes after a truncation still raises the durable index (redpanda 3114).
    StaleFlush,
    /// The round that confirms a read is named by the request, which a retry repeats (etcd 20418).
    ReusedReadId,
}

pub const BUGS: [(&str, RaftBug); 8] = [
    ("local-read", RaftBug::LocalRead),
    ("commit-stall", RaftBug::CommitStall),
    ("early-ack", RaftBug::EarlyAck),
    ("self-count", RaftBug::SelfCount),
    ("old-term-commit", RaftBug::OldTermCommit),
    ("vote-erased", RaftBug::VoteErased),
    ("stale-flush", RaftBug::StaleFlush),
    ("reused-read-id", RaftBug::ReusedReadId),
];
