//! The planted bugs, with the reports that they follow.

#[derive(Clone, Copy, Default, PartialEq)]
pub enum FullRaftBug {
    #[default]
    None,
    /// A leader that receives nothing stays in office (decentralizedthoughts.github.io/2020-12-12-raft-liveness-full-omission).
    NoCheckQuorum,
    /// Any node that times out deposes the leader (the same article). So does one that was removed.
    NoPreVote,
    /// A granted pre-vote has the voter's old term and is dropped, and no node sends it the new one (etcd-io/etcd#8243).
    PreVoteStuck,
    /// A leader changes the members before it has committed an entry of its term (atomix/copycat#23).
    EarlyChange,
    /// A node whose removal is not committed no longer stands for election (cowsql/raft#150).
    RemovedAbstains,
    /// Votes are counted, not voters (xnnyygn/xraft#27).
    DoubleVote,
    /// A node that leads again still counts the acknowledgements of its former term (atomix/copycat#29).
    StaleMatch,
    /// A restart discards the promise not to vote during the lease (tikv/tikv#15035).
    LeaseRestart,
    /// The lease has no margin for the rates of clocks (discussed in sofastack/sofa-jraft#25).
    LeaseDrift,
    /// The lease is measured on the wall clock (sofastack/sofa-jraft#26).
    LeaseWall,
    /// The periodic check of the quorum takes the place of a lease (etcd-io/raft#166).
    LeaseByCheck,
    /// Each commit returns a little less quota than its proposal took (cockroachdb/cockroach#31689).
    QuotaLeak,
    /// All that a follower lacks goes into one message (moby/swarmkit#2374).
    WholeTransfer,
    /// Every acknowledgement causes another message, so each heartbeat adds an endless exchange.
    Storm,
    /// A leader that has left takes no requests, and its heartbeats prevent a successor (etcd-io/raft@72d62a12).
    RemovedLeaderStays,
    /// Adding a member at a node without a configuration panics (databendlabs/openraft@cd7ff90e).
    AddAtSpare,
    /// A node that has started as an observer does not sync, although it may become a voter (apache/kafka@ee711562).
    ObserverSkipsSync,
    /// Cutting the log leaves the discarded configurations in their table (sofastack/sofa-jraft@2cef7ec5).
    DiscardedChangeStays,
    /// A new replica does not apply what precedes its admission (nats-io/nats-server@6b379329).
    NewReplicaLacksState,
    /// Leadership is handed to a node that is still catching up (nats-io/nats-server@37cbac99).
    HandoverToLaggard,
}

pub const BUGS: [(&str, FullRaftBug); 8] = [
    ("no-check-quorum", FullRaftBug::NoCheckQuorum),
    ("no-pre-vote", FullRaftBug::NoPreVote),
    ("pre-vote-stuck", FullRaftBug::PreVoteStuck),
    ("double-vote", FullRaftBug::DoubleVote),
    ("stale-match", FullRaftBug::StaleMatch),
    ("quota-leak", FullRaftBug::QuotaLeak),
    ("whole-transfer", FullRaftBug::WholeTransfer),
    ("storm", FullRaftBug::Storm),
];

pub const LEASE_BUGS: [(&str, FullRaftBug); 4] = [
    ("lease-restart", FullRaftBug::LeaseRestart),
    ("lease-drift", FullRaftBug::LeaseDrift),
    ("lease-wall", FullRaftBug::LeaseWall),
    ("lease-by-check", FullRaftBug::LeaseByCheck),
];

pub const MEMBER_BUGS: [(&str, FullRaftBug); 3] = [
    ("member-early", FullRaftBug::EarlyChange),
    ("member-abstains", FullRaftBug::RemovedAbstains),
    ("member-disrupts", FullRaftBug::NoPreVote),
];

pub const OPERATOR_BUGS: [(&str, FullRaftBug); 6] = [
    ("removed-leader-stays", FullRaftBug::RemovedLeaderStays),
    ("add-at-spare", FullRaftBug::AddAtSpare),
    ("observer-skips-sync", FullRaftBug::ObserverSkipsSync),
    ("discarded-change-stays", FullRaftBug::DiscardedChangeStays),
    ("new-replica-lacks-state", FullRaftBug::NewReplicaLacksState),
    ("handover-to-laggard", FullRaftBug::HandoverToLaggard),
];
