//! Changes that only some groups have made. The groups change one after another, so an interrupted command leaves them
//! with different members or versions. A second change on top of that could leave a group with fewer voters than its
//! operator believes, so only the command that finishes or cancels the first one is accepted.

use seedfast_core::{NodeId, PeerSet};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The members and the version of one group.
pub(crate) struct GroupProgress {
    pub(crate) id: u32,
    pub(crate) version: u8,
    /// The voters and the learner.
    pub(crate) members: PeerSet,
    pub(crate) learner: Option<NodeId>,
    /// The voter that is removed when the learner begins to vote.
    pub(crate) replaced: Option<NodeId>,
    pub(crate) removed: PeerSet,
}

/// A change with the ids of the groups that have yet to make it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "change", rename_all = "lowercase")]
pub(crate) enum UnfinishedChange {
    Add { id: u8, groups: Vec<u32> },
    Remove { id: u8, groups: Vec<u32> },
    Upgrade { groups: Vec<u32> },
}

/// A change that an operator requests.
#[derive(Clone, Copy)]
pub(crate) enum ChangeRequest {
    Add { node: NodeId, replaces: Option<NodeId> },
    Remove(NodeId),
    Upgrade,
}

/// Returns the changes that need a command to finish. A learner that all groups have needs none.
pub(crate) fn find(groups: &[GroupProgress]) -> Vec<UnfinishedChange> {
    let ids = |holds: &dyn Fn(&GroupProgress) -> bool| -> Vec<u32> {
        groups.iter().filter(|group| holds(group)).map(|group| group.id).collect()
    };
    let nodes: PeerSet = groups.iter().flat_map(|group| group.members.iter()).collect();
    let changes = nodes.iter().filter_map(|node| {
        if groups.iter().any(|group| group.removed.contains(node)) {
            let groups = ids(&|group| group.members.contains(node) && group.replaced != Some(node));
            (!groups.is_empty()).then_some(UnfinishedChange::Remove { id: node.0, groups })
        } else {
            let groups = ids(&|group| !group.members.contains(node));
            (!groups.is_empty()).then_some(UnfinishedChange::Add { id: node.0, groups })
        }
    });
    let newest = groups.iter().map(|group| group.version).max();
    let older = ids(&|group| Some(group.version) < newest);
    changes.chain((!older.is_empty()).then_some(UnfinishedChange::Upgrade { groups: older })).collect()
}

/// Checks that no change is in progress, or that `request` finishes or cancels one. If there are several, any of them
/// may be the first, so that they cannot block each other.
///
/// # Errors
/// The change that is in the way, and what to do about it.
pub(crate) fn check(groups: &[GroupProgress], request: ChangeRequest) -> Result<(), String> {
    let (subject, leaves) = match request {
        ChangeRequest::Add { node, replaces } => (Some(node.0), replaces.map(|old| old.0)),
        ChangeRequest::Remove(node) => (Some(node.0), Some(node.0)),
        ChangeRequest::Upgrade => (None, None),
    };
    let changes = find(groups);
    let learners: Vec<u8> = groups.iter().filter_map(|group| Some(group.learner?.0)).collect();
    let continues = |change: &UnfinishedChange| match change {
        UnfinishedChange::Add { id, .. } => subject == Some(*id),
        // A replacement may finish a removal, but not while it would be a second learner.
        UnfinishedChange::Remove { id, .. } => {
            leaves == Some(*id) && (subject == leaves || learners.is_empty())
        }
        UnfinishedChange::Upgrade { .. } => subject.is_none(),
    };
    if changes.iter().any(continues) || subject.is_some_and(|id| learners.contains(&id)) {
        return Ok(());
    }
    match (changes.first(), learners.first().filter(|_| subject.is_some())) {
        (Some(change), _) => Err(format!("another change is unfinished: {change}")),
        (None, Some(id)) => Err(format!(
            "replica {id} is still being added: wait until it votes, or cancel that with `member remove {id}`"
        )),
        (None, None) => Ok(()),
    }
}

impl fmt::Display for UnfinishedChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (UnfinishedChange::Add { groups, .. }
        | UnfinishedChange::Remove { groups, .. }
        | UnfinishedChange::Upgrade { groups }) = self;
        let ids: Vec<String> = groups.iter().map(u32::to_string).collect();
        let groups = format!("group{} {}", if ids.len() > 1 { "s" } else { "" }, ids.join(", "));
        match self {
            UnfinishedChange::Add { id, .. } => write!(
                f,
                "replica {id} was not added to {groups}; repeat its `member add` or `member replace`, or cancel that with \
                 `member remove {id}`"
            ),
            UnfinishedChange::Remove { id, .. } => {
                write!(f, "replica {id} was not removed from {groups}; run `member remove {id}`")
            }
            UnfinishedChange::Upgrade { .. } => {
                write!(f, "the upgrade has not reached {groups}; repeat `upgrade`")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each group is written as its ids, with `+` before the learner, `<` before the voter that it replaces and `-`
    /// before removed ones.
    fn groups(text: &str) -> Vec<GroupProgress> {
        let group = |(text, id): (&str, u32)| {
            let with = |signs: &'static [&str]| {
                let words = text.split(' ').map(|word| word.split_at(word.len() - 1));
                words.filter(move |(sign, _)| signs.contains(sign)).map(|(_, id)| NodeId(id.parse().unwrap()))
            };
            GroupProgress {
                id,
                version: 2,
                members: with(&["", "+", "<"]).collect(),
                learner: with(&["+"]).next(),
                replaced: with(&["<"]).next(),
                removed: with(&["-"]).collect(),
            }
        };
        text.split(" | ").zip(1..).map(group).collect()
    }

    #[test]
    fn only_the_command_that_finishes_or_cancels_a_change_is_accepted() {
        let add =
            |node, old: Option<u8>| ChangeRequest::Add { node: NodeId(node), replaces: old.map(NodeId) };
        let remove = |node| ChangeRequest::Remove(NodeId(node));
        let requests = [
            ("+4", add(4, None)),
            ("+5", add(5, None)),
            ("3>5", add(5, Some(3))),
            ("-3", remove(3)),
            ("-4", remove(4)),
            ("up", ChangeRequest::Upgrade),
        ];
        for (state, unfinished, accepted) in [
            ("1 2 3 | 1 2 3", 0, "+4 +5 3>5 -3 -4 up"),
            ("1 2 3 +4 | 1 2 3", 1, "+4 -4"),
            ("1 2 3 4 | 1 2 3", 1, "+4 -4"),
            ("1 2 3 4 | 1 2 3 +4", 0, "+4 -4 up"),
            ("1 2 -3 4 | 1 2 <3 +4", 0, "+4 -4 up"),
            ("1 2 -3 | 1 2 3", 1, "3>5 -3"),
            ("1 2 3 -4 | 1 2 3", 0, "+4 +5 3>5 -3 -4 up"),
            ("1 2 3 +4 | 1 2 3 +5", 2, "+4 +5 3>5 -4"),
        ] {
            let groups = groups(state);
            let passed = requests.iter().filter(|(_, request)| check(&groups, *request).is_ok());
            assert_eq!(passed.map(|(name, _)| *name).collect::<Vec<_>>().join(" "), accepted, "{state}");
            assert_eq!(find(&groups).len(), unfinished, "{state}");
        }
        let mut groups = groups("1 2 3 | 1 2 3");
        groups[0].version += 1;
        assert_eq!(find(&groups), [UnfinishedChange::Upgrade { groups: vec![2] }]);
        assert!(check(&groups, ChangeRequest::Upgrade).is_ok() && check(&groups, remove(3)).is_err());
    }
}
