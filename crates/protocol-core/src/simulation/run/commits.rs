//! The ready judges of a replicated log, which remember every commit of a run.

use super::cluster_state::ClusterState;
use super::judges::StateJudge;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_sim::BTreeMap;
use seedfast_sim::evidence::{Doubt, SubjectEvidence, WarningKind};
use seedfast_typed::TypedProcess;
use std::fmt::Debug;

/// A node with a replicated log, as `Protocol::commits_survive` and
/// `Protocol::electable_hold_commits` read it. The first entry has the index 1.
///
/// It needs the feature `sim`.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// # impl TypedProcess for Replica {
/// #     type Message = ();
/// #     fn start(&mut self, _: &Start, _: &mut Context<'_, Self>) {}
/// #     fn receive(&mut self, _: NodeId, _: (), _: &mut Context<'_, Self>) {}
/// # }
/// struct Replica {
///     /// The term of each entry.
///     terms: Vec<u64>,
///     committed: u64,
/// }
///
/// impl seedfast::ReplicatedLog for Replica {
///     type Entry = u64;
///
///     fn commit_index(&self) -> Option<u64> {
///         Some(self.committed)
///     }
///
///     fn entry(&self, index: u64) -> Option<u64> {
///         self.terms.get(index.checked_sub(1)? as usize).copied()
///     }
/// }
/// ```
///
/// # Who could win an election
///
/// `electable_hold_commits` takes a function that states your rule of elections. With votes of a majority, as in Raft, it is
/// true of a member whose log is at least as up to date as those of a majority. With a set of in-sync replicas, as in Kafka,
/// it is true if the controller has durably stored that the node's present incarnation is in that set.
///
/// - Return false when in doubt. The function gets only the running nodes. Count no vote of a node that is recovering, or
///   that abstains after the loss of its disk.
/// - Use the members that the candidate would use, which may differ from `cluster.members()` during a change.
/// - If a new leader fetches what it lacks, as in Multi-Paxos, return true only for a node that could lead without doing so.
///
/// Both judges trust the contents of a snapshot, and warn if no seed had a commit.
pub trait ReplicatedLog: TypedProcess + 'static {
    /// What distinguishes two entries at one index: the entry itself, or its term.
    type Entry: PartialEq + Debug;

    /// Returns the index up to which the node has all entries and regards them as committed, or `None` while it recovers.
    ///
    /// They must be durable on a quorum. An only voter that commits before its sync returns at most its durable index.
    fn commit_index(&self) -> Option<u64>;

    /// Returns an entry, committed or not. It is `None` beyond either end of the log.
    fn entry(&self, index: u64) -> Option<Self::Entry>;

    /// Returns the index up to which a snapshot has replaced the entries.
    fn snapshot_index(&self) -> u64 {
        0
    }
}

/// Judges that no committed entry is replaced or lost.
pub struct CommitHistory<N: ReplicatedLog> {
    /// The committed entries. It lacks those that went into a snapshot in the turn of their commit.
    entries: BTreeMap<u64, N::Entry>,
    /// The highest commit index that any node has had.
    highest: u64,
    /// For each node, the index up to which its log agrees with the commits. A turn compares only from there on.
    matched: BTreeMap<NodeId, u64>,
    /// The commit index of each node at the last update.
    commits: BTreeMap<NodeId, u64>,
    /// The nodes that were running and had recovered at the last update.
    recovered: PeerSet,
}

// A derived implementation would require `N: Default`.
impl<N: ReplicatedLog> Default for CommitHistory<N> {
    fn default() -> Self {
        CommitHistory {
            entries: BTreeMap::new(),
            highest: 0,
            matched: BTreeMap::new(),
            commits: BTreeMap::new(),
            recovered: PeerSet::EMPTY,
        }
    }
}

impl<N: ReplicatedLog> CommitHistory<N> {
    fn holds(&self, log: &N, index: u64) -> bool {
        match log.entry(index) {
            Some(own) => self.entries.get(&index).is_none_or(|committed| *committed == own),
            None => index <= log.snapshot_index(),
        }
    }

    /// Adds the commits of a node, and finds how far its log agrees with all commits.
    fn update(&mut self, node: NodeId, log: &N, commit: u64) -> Result<(), String> {
        self.highest = self.highest.max(commit);
        // After a restart or a truncation, the whole log is compared again.
        let former = self.matched.get(&node).copied().unwrap_or_default();
        let former_commit = self.commits.insert(node, commit).unwrap_or_default();
        // Multi-Paxos replaces single entries, so one that has matched may differ by the time that the node commits it.
        let mut new_commits = former_commit.max(log.snapshot_index()) + 1..=commit.min(former);
        let is_intact = self.recovered.contains(node)
            && (former == 0 || self.holds(log, former))
            && new_commits.all(|index| self.holds(log, index));
        let first = if is_intact { former + 1 } else { 1 };
        let mut index = first.max(log.snapshot_index());
        while index <= self.highest && self.holds(log, index) {
            if !self.entries.contains_key(&index) {
                // Only a node that commits an entry can tell which one is right.
                if index > commit {
                    break;
                }
                self.entries.extend(log.entry(index).map(|entry| (index, entry)));
            }
            index += 1;
        }
        self.matched.insert(node, index - 1);
        if index > commit {
            return Ok(());
        }
        Err(match (log.entry(index), self.entries.get(&index)) {
            (Some(own), Some(earlier)) => {
                format!("{node} commits {own:?} at index {index}, where {earlier:?} was committed")
            }
            _ => format!(
                "{node} has the commit index {commit}, but neither an entry nor a snapshot at index {index}"
            ),
        })
    }

    /// Returns the index of the first commit that a recovered node lacks.
    fn first_lacking(&self, node: NodeId, log: &N) -> Option<u64> {
        (self.matched[&node] + 1..=self.highest).find(|index| !self.holds(log, *index))
    }
}

impl<N: ReplicatedLog> StateJudge for CommitHistory<N> {
    fn after_turn(&mut self, cluster: &ClusterState<'_>) -> Result<(), String> {
        let mut recovered = PeerSet::EMPTY;
        for (node, log) in cluster.nodes::<N>() {
            if let Some(commit) = log.commit_index() {
                self.update(node, log, commit)?;
                recovered = recovered.with(node);
            }
        }
        self.recovered = recovered;
        Ok(())
    }

    fn converged(&mut self, cluster: &ClusterState<'_>) -> Result<(), String> {
        self.after_turn(cluster)?;
        // A member that is down or still recovers may have what the others lack.
        let is_unknown = |node: &NodeId| cluster.members().contains(*node) && !self.recovered.contains(*node);
        let mut logs = cluster.nodes::<N>().filter(|(node, _)| self.recovered.contains(*node));
        let is_held = logs.any(|(node, log)| self.first_lacking(node, log).is_none());
        let has_old = !cluster.old.and(cluster.members()).is_empty();
        if is_held || has_old || self.recovered.is_empty() || self.matched.keys().any(is_unknown) {
            return Ok(());
        }
        Err(format!("the entries up to index {} were committed, but no node has them all", self.highest))
    }

    fn evidence(&self, evidence: &mut SubjectEvidence) {
        evidence.count("commits", self.highest).expect(WarningKind::NoCommits, self.highest > 0, || {
            Doubt::new("it has seen no commit", "check `commit_index`, and that the nodes get requests")
        });
    }
}

/// Judges that a node which could be elected holds all commits: Leader Completeness, before the election takes place.
pub struct ElectableJudge<N: ReplicatedLog> {
    /// The entries that have been committed so far.
    pub history: CommitHistory<N>,
    /// Whether a node could be elected, and lead with its present log.
    pub is_electable: fn(NodeId, &N, &ClusterState<'_>) -> bool,
    /// Whether any node has been electable since the first commit.
    pub has_seen_electable: bool,
}

impl<N: ReplicatedLog> StateJudge for ElectableJudge<N> {
    fn after_turn(&mut self, cluster: &ClusterState<'_>) -> Result<(), String> {
        self.history.after_turn(cluster)?;
        for (node, log) in cluster.nodes::<N>().filter(|(node, _)| self.history.recovered.contains(*node)) {
            if !self.has_seen_electable && self.history.highest > 0 {
                self.has_seen_electable = (self.is_electable)(node, log, cluster);
            }
            if let Some(index) = self.history.first_lacking(node, log)
                && (self.is_electable)(node, log, cluster)
            {
                return Err(format!(
                    "{node} could be elected, but lacks the committed entry at index {index}"
                ));
            }
        }
        Ok(())
    }

    fn evidence(&self, evidence: &mut SubjectEvidence) {
        self.history.evidence(evidence);
        if self.history.highest > 0 {
            evidence.expect(WarningKind::NoElectable, self.has_seen_electable, || {
                Doubt::new("no node was ever electable", "check that its function is true of a leader")
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::Start;
    use seedfast_typed::Context;

    /// A log with one letter for each entry.
    struct LetterLog(&'static str);

    impl TypedProcess for LetterLog {
        type Message = ();

        fn start(&mut self, _: &Start, _: &mut Context<'_, Self>) {}

        fn receive(&mut self, _: NodeId, (): (), _: &mut Context<'_, Self>) {}
    }

    impl ReplicatedLog for LetterLog {
        type Entry = char;

        fn commit_index(&self) -> Option<u64> {
            None
        }

        fn entry(&self, index: u64) -> Option<char> {
            self.0.chars().nth(index as usize - 1)
        }
    }

    #[test]
    fn an_entry_that_has_matched_is_compared_again_at_its_commit() {
        let mut history = CommitHistory { recovered: PeerSet::first(2), ..Default::default() };
        history.update(NodeId(0), &LetterLog("abcde"), 5).unwrap();
        history.update(NodeId(1), &LetterLog("abcde"), 2).unwrap();
        history.update(NodeId(1), &LetterLog("abxde"), 2).unwrap();
        let what = history.update(NodeId(1), &LetterLog("abxde"), 5).unwrap_err();
        assert_eq!(what, "n1 commits 'x' at index 3, where 'c' was committed");
    }
}
