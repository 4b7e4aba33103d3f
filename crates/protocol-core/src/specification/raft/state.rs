//! The state of the specification of Raft: the nodes, and the logs of all leaders as one tree. It checks no rule.

use seedfast_boundary::{Incarnation, Instant, NodeId, PeerSet};
use std::collections::BTreeMap;
use std::fmt::{self, Display};

/// An entry, and thus the log that ends with it. The greater of two is more up to date. The default is the empty log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LogPosition {
    pub(super) term: u64,
    pub(super) index: u64,
}

impl Display for LogPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "entry {} of term {}", self.index, self.term)
    }
}

/// Returns the place of a node in a list that grows as needed. Every step looks up several, for which a map is too slow.
pub(super) fn of_node<T: Default>(list: &mut Vec<T>, node: NodeId) -> &mut T {
    let place = usize::from(node.0);
    if list.len() <= place {
        list.resize_with(place + 1, T::default);
    }
    &mut list[place]
}

/// What a node has reported since it last lost its disk.
#[derive(Clone, Debug, Default)]
pub(super) struct RaftNodeView {
    pub(super) incarnation: Option<Incarnation>,
    /// The highest term that is known to be durable, and its vote in that term.
    pub(super) term: u64,
    pub(super) vote: Option<NodeId>,
    pub(super) last: LogPosition,
    /// The entries that it must keep: those that it has acknowledged, unless a later leader lacks them.
    pub(super) acknowledged: LogPosition,
    pub(super) committed: LogPosition,
    /// The terms that this incarnation has led.
    pub(super) led: Vec<u64>,
    pub(super) reads: BTreeMap<u64, BegunRead>,
    /// The time of its latest step, and the last earlier time at which it took one.
    pub(super) stepped: Instant,
    pub(super) stepped_before: Instant,
}

impl RaftNodeView {
    pub(super) fn note_step(&mut self, at: Instant) {
        if at > self.stepped {
            self.stepped_before = std::mem::replace(&mut self.stepped, at);
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct BegunRead {
    /// The number of the step that began it.
    pub(super) began: u64,
    /// A node can be paused between checking its lease and reporting the read, but the check came after this time.
    pub(super) not_before: Instant,
    /// The leader's commit index at its beginning.
    pub(super) committed: u64,
}

/// The voters from an index on. In a joint configuration, a quorum needs a majority of each set.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct VoterSet {
    pub(super) index: u64,
    pub(super) voters: PeerSet,
    pub(super) outgoing: PeerSet,
}

impl VoterSet {
    fn sets(self) -> impl Iterator<Item = PeerSet> {
        [self.voters, self.outgoing].into_iter().filter(|set| !set.is_empty())
    }

    fn is_quorum(self, nodes: PeerSet) -> bool {
        !self.voters.is_empty() && self.sets().all(|set| set.and(nodes).len() >= set.majority())
    }

    /// Whether every quorum shares a node with every quorum of `other`.
    pub(super) fn overlaps(self, other: VoterSet) -> bool {
        self.sets().any(|ours| {
            other.sets().any(|theirs| ours.majority() + theirs.majority() > ours.or(theirs).len())
        })
    }
}

impl Display for VoterSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.voters)?;
        if self.outgoing.is_empty() { Ok(()) } else { write!(f, " jointly with {:?}", self.outgoing) }
    }
}

/// A term that has a leader. Its entries are a branch of the tree.
#[derive(Clone, Debug, Default)]
pub(super) struct LeaderTerm {
    /// It is `None` for the entries with which the founders begin.
    pub(super) leader: Option<NodeId>,
    pub(super) elected: Instant,
    /// The leader's log at its election, and now.
    pub(super) inherited: LogPosition,
    pub(super) last: LogPosition,
    committed: LogPosition,
    /// Whether the leader has committed that as the only voter, before it was durable.
    is_commit_local: bool,
    /// All voters in the leader's log, oldest first.
    configurations: Vec<VoterSet>,
    /// The leader's last index at the time when it could apply the latest change, which is committed and in its durable log.
    change_applicable_at: Option<u64>,
    /// For each node, the highest index that it has acknowledged, and the number of its latest response.
    responses: Vec<(u64, u64)>,
    /// The nodes that have appended an entry of this term, or responded in it.
    participants: PeerSet,
}

impl LeaderTerm {
    pub(super) fn founding(last: LogPosition) -> Self {
        LeaderTerm { last, committed: last, ..LeaderTerm::default() }
    }

    pub(super) fn voters(&self) -> VoterSet {
        self.configurations.last().copied().unwrap_or_default()
    }

    pub(super) fn is_changed_by(&self, new: VoterSet) -> bool {
        let old = self.voters();
        new.index > old.index && (new.voters, new.outgoing) != (old.voters, old.outgoing)
    }

    fn leader_alone(&self) -> PeerSet {
        self.leader.into_iter().collect()
    }

    pub(super) fn is_only_voter(&self) -> bool {
        self.voters().is_quorum(self.leader_alone())
    }

    /// An only voter need not wait for its device, as long as its messages and responses do.
    fn suffices(&self, voters: &VoterSet, nodes: PeerSet) -> bool {
        voters.is_quorum(nodes) || voters.is_quorum(self.leader_alone())
    }

    fn recent_voters(&self) -> impl Iterator<Item = &VoterSet> {
        self.configurations.iter().rev().take(2)
    }

    /// Whether these nodes are a quorum of the latest voters, or of those before them.
    pub(super) fn has_quorum(&self, nodes: PeerSet) -> bool {
        self.recent_voters().any(|voters| self.suffices(voters, nodes))
    }

    /// Whether they are a quorum of the latest voters, or of the latest up to `index`.
    pub(super) fn has_latest_quorum(&self, nodes: PeerSet, index: u64) -> bool {
        let at_index = self.configurations.iter().rfind(|voters| voters.index <= index);
        self.suffices(&self.voters(), nodes) || at_index.is_some_and(|voters| self.suffices(voters, nodes))
    }

    /// Whether they are a quorum of the latest voters, or the leader may not have applied those when it appended `index`.
    pub(super) fn has_applied_quorum(&self, nodes: PeerSet, index: u64) -> bool {
        self.change_applicable_at.is_none_or(|last| index <= last) || self.suffices(&self.voters(), nodes)
    }

    /// Notes that a candidate has applied the changes up to its commit index, as it must before an election.
    pub(super) fn note_candidacy(&mut self, committed: u64) {
        self.change_applicable_at = (committed >= self.voters().index).then_some(0);
    }

    fn note_applicable_change(&mut self) {
        let change = self.voters().index;
        if self.change_applicable_at.is_some() || self.committed.index < change {
            return;
        }
        let was_only_voter = self.recent_voters().any(|voters| voters.is_quorum(self.leader_alone()));
        if was_only_voter || !self.copies(change).and(self.leader_alone()).is_empty() {
            self.change_applicable_at = Some(self.last.index);
        }
    }

    pub(super) fn note_copy(&mut self, node: NodeId) {
        self.participants = self.participants.with(node);
    }

    pub(super) fn note_response(&mut self, node: NodeId, index: u64, now: u64) {
        self.note_copy(node);
        let response = of_node(&mut self.responses, node);
        *response = (response.0.max(index), now);
        self.note_applicable_change();
    }

    pub(super) fn has_followers(&self) -> bool {
        !self.participants.and_not(self.leader_alone()).is_empty()
    }

    /// Returns the nodes that have acknowledged an index.
    pub(super) fn copies(&self, index: u64) -> PeerSet {
        self.responders(|acknowledged, _| acknowledged >= index)
    }

    pub(super) fn followers_since(&self, step: u64) -> PeerSet {
        self.responders(|_, latest| latest > step)
    }

    fn responders(&self, counts: impl Fn(u64, u64) -> bool) -> PeerSet {
        let responses = (0..=u8::MAX).map(NodeId).zip(&self.responses);
        responses.filter(|(_, response)| counts(response.0, response.1)).map(|(node, _)| node).collect()
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct LogTree {
    /// In the order of their numbers.
    terms: Vec<(u64, LeaderTerm)>,
}

impl LogTree {
    /// Returns the place of a term, or else where it belongs. Most steps concern the latest.
    fn place(&self, term: u64) -> Result<usize, usize> {
        if self.latest() == Some(term) {
            return Ok(self.terms.len() - 1);
        }
        self.terms.binary_search_by_key(&term, |(number, _)| *number)
    }

    pub(super) fn latest(&self) -> Option<u64> {
        self.terms.last().map(|(term, _)| *term)
    }

    pub(super) fn get(&self, term: u64) -> Option<&LeaderTerm> {
        self.place(term).ok().map(|place| &self.terms[place].1)
    }

    pub(super) fn get_mut(&mut self, term: u64) -> Option<&mut LeaderTerm> {
        self.place(term).ok().map(|place| &mut self.terms[place].1)
    }

    fn led(&mut self, term: u64) -> &mut LeaderTerm {
        self.get_mut(term).expect("the term has a leader")
    }

    /// Adds a term that has had no leader.
    pub(super) fn insert(&mut self, term: u64, state: LeaderTerm) {
        let (Ok(place) | Err(place)) = self.place(term);
        self.terms.insert(place, (term, state));
    }

    pub(super) fn remove(&mut self, term: u64) {
        self.terms.retain(|(number, _)| *number != term);
    }

    /// Returns the log on which a term has begun. Its term is lower, even if a rule is turned off, so every walk ends.
    fn inherited(&self, term: u64) -> LogPosition {
        self.get(term).map(|state| state.inherited).filter(|log| log.term < term).unwrap_or_default()
    }

    pub(super) fn exists(&self, entry: LogPosition) -> bool {
        let is_in =
            |state: &LeaderTerm| state.inherited.index < entry.index && entry.index <= state.last.index;
        entry == LogPosition::default() || self.get(entry.term).is_some_and(is_in)
    }

    /// Returns the entry of a log at `index`.
    pub(super) fn entry(&self, mut log: LogPosition, index: u64) -> LogPosition {
        while log.term > 0 && index < log.index {
            let inherited = self.inherited(log.term);
            if inherited.index < index {
                break;
            }
            log = inherited;
        }
        LogPosition { term: log.term, index }
    }

    /// Returns the last entry that two logs share.
    pub(super) fn common(&self, mut one: LogPosition, mut other: LogPosition) -> LogPosition {
        while one.term != other.term {
            let later = if one.term > other.term { &mut one } else { &mut other };
            *later = self.inherited(later.term);
        }
        one.min(other)
    }

    pub(super) fn contains(&self, log: LogPosition, entry: LogPosition) -> bool {
        entry.index == 0 || self.common(log, entry) == entry
    }

    pub(super) fn after(&self, term: u64) -> impl Iterator<Item = (u64, &LeaderTerm)> {
        let first = self.place(term).map_or_else(|place| place, |place| place + 1);
        self.terms[first..].iter().map(|(term, state)| (*term, state))
    }

    pub(super) fn committed(&self) -> LogPosition {
        last_commit(&self.terms)
    }

    pub(super) fn committed_before(&self, term: u64) -> LogPosition {
        let (Ok(end) | Err(end)) = self.place(term);
        last_commit(&self.terms[..end])
    }

    /// Returns the term of a leader that is elected with this log.
    pub(super) fn branch(
        &self,
        leader: NodeId,
        log: LogPosition,
        first_voters: VoterSet,
        elected: Instant,
    ) -> LeaderTerm {
        let former = self.get(log.term).into_iter().flat_map(|state| &state.configurations);
        let changes = former.copied().filter(|voters| (1..=log.index).contains(&voters.index));
        let configurations = std::iter::once(first_voters).chain(changes).collect();
        LeaderTerm {
            leader: Some(leader),
            elected,
            inherited: log,
            last: log,
            configurations,
            ..LeaderTerm::default()
        }
    }

    pub(super) fn extend(&mut self, entry: LogPosition) {
        self.led(entry.term).last = entry;
    }

    pub(super) fn change_voters(&mut self, term: u64, voters: VoterSet) {
        let state = self.led(term);
        state.configurations.push(voters);
        state.change_applicable_at = None;
        // An only voter may have reported the commit first.
        state.note_applicable_change();
    }

    pub(super) fn commit(&mut self, term: u64, entry: LogPosition) {
        let state = self.led(term);
        let copies = state.copies(entry.index);
        state.committed = entry;
        let is_durable = state.recent_voters().any(|voters| voters.is_quorum(copies));
        state.is_commit_local = !is_durable;
        state.note_applicable_change();
    }

    /// Takes back what an only voter has committed in `term`, and lacks after a restart.
    pub(super) fn revoke_local_commit(&mut self, term: u64, recovered: LogPosition) {
        if let Some(state) = self.get(term).filter(|state| state.is_commit_local) {
            let kept = self.common(state.committed, recovered);
            self.led(term).committed = kept;
        }
    }
}

fn last_commit(terms: &[(u64, LeaderTerm)]) -> LogPosition {
    terms.iter().map(|(_, state)| state.committed).rfind(|entry| entry.index > 0).unwrap_or_default()
}
