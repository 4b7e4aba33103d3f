//! Changes of members, and the memberships to which they may lead.
//!
//! A protocol may use a membership before it is decided, and may execute a request long after its sender has given up.
//! So the limits have to hold after any sequence of the changes that are pending or in doubt.

use seedfast_boundary::PeerSet;

/// The number of possible memberships beyond which the operator requests no further change.
pub(super) const MAX_OUTCOMES: usize = 64;

/// It removes some nodes, and adds others.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct MemberUpdate {
    pub(super) adds: PeerSet,
    pub(super) removes: PeerSet,
}

impl MemberUpdate {
    pub(super) fn adding(nodes: PeerSet) -> Self {
        MemberUpdate { adds: nodes, removes: PeerSet::EMPTY }
    }

    pub(super) fn removing(nodes: PeerSet) -> Self {
        MemberUpdate { adds: PeerSet::EMPTY, removes: nodes }
    }

    /// Returns the change after which, of the `candidates`, exactly these are members.
    pub(super) fn setting(members: PeerSet, candidates: PeerSet) -> Self {
        MemberUpdate { adds: members.and(candidates), removes: candidates.and_not(members) }
    }

    pub(super) fn with(self, other: Self) -> Self {
        MemberUpdate { adds: self.adds.or(other.adds), removes: self.removes.or(other.removes) }
    }

    pub(super) fn nodes(self) -> PeerSet {
        self.adds.or(self.removes)
    }

    pub(super) fn applied_to(self, members: PeerSet) -> PeerSet {
        members.and_not(self.removes).or(self.adds)
    }

    pub(super) fn holds_in(self, members: PeerSet) -> bool {
        self.applied_to(members) == members
    }

    pub(super) fn overlaps(self, other: Self) -> bool {
        !self.nodes().and(other.nodes()).is_empty()
    }
}

/// Returns the present members, and all that any sequence of these changes makes of them.
pub(super) fn outcomes(present: PeerSet, changes: &[MemberUpdate]) -> Vec<PeerSet> {
    let mut found = vec![present];
    let mut next = 0;
    while let Some(&members) = found.get(next) {
        for outcome in changes.iter().map(|change| change.applied_to(members)) {
            if !found.contains(&outcome) {
                found.push(outcome);
            }
        }
        next += 1;
    }
    found
}
