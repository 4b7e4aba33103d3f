//! The members of one configuration, and the rules by which the next configuration follows from them.
//!
//! ```text
//! members: cluster u128 | epoch u32 | first u64 | ballot u64 | voters u64 | retired u64
//!          | learner u8 | replaced u8 | leaving u8 | (node u8 | length u8 | address) ...
//! ```
//! 255 stands for no node. The same bytes are in stop-signs, in snapshots and in the metadata of the journal.

use super::{Ballot, Slot, batch};
use crate::codec::{Malformed, Reader, Write};
use crate::id::{ClusterId, MAX_NODES, NodeId, PeerSet};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

/// Maximum length of an address in bytes.
const MAX_ADDRESS_LEN: usize = u8::MAX as usize;
/// Maximum length of the encoding in bytes.
pub(crate) const MAX_MEMBERS_LEN: usize = 55 + MAX_NODES * (2 + MAX_ADDRESS_LEN);
/// No cluster reaches this round. A stop-sign of a faulty peer must leave rounds for later elections.
const HIGHEST_ROUND: u64 = 3 << 54;
const NO_NODE: u8 = u8::MAX;

/// The members of a configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Members {
    /// The cluster that decided it. A cluster that was restored from backups ignores the configurations in them.
    pub cluster: ClusterId,
    /// The number of configurations before this one.
    pub epoch: u32,
    /// The first slot that this configuration decides.
    pub first: Slot,
    /// The ballot under which it was first proposed. Its own ballots are higher, also those of a new voter.
    pub ballot: Ballot,
    /// The members whose majority decides.
    pub voters: PeerSet,
    /// The nodes that were removed. Their numbers are never used again, so that an old device or a late message of one
    /// of them cannot count for a new member.
    pub retired: PeerSet,
    /// A member that is catching up. The leader makes it a voter when it has.
    pub learner: Option<NodeId>,
    /// The voter that is removed when the learner becomes a voter.
    pub replaced: Option<NodeId>,
    /// The node that the last change removed. It may be the only one with the decision, so peers stay connected to it.
    pub leaving: Option<NodeId>,
    /// The addresses of the nodes that were added, in a notation that only the driver interprets.
    pub addresses: BTreeMap<NodeId, String>,
}

/// An operator's request to change the members. As an [`Input::Control`](crate::Input::Control) it is the text
/// `add N ADDRESS`, `replace OLD N ADDRESS` or `remove N`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberChange {
    /// Adds a node as a learner, and makes it a voter once it has caught up.
    Add {
        /// A number that no member has ever had.
        node: NodeId,
        /// Where its peers reach it.
        address: String,
        /// A voter that is removed in the same step in which the new node begins to vote.
        replaces: Option<NodeId>,
    },
    /// Removes a voter, or a learner that will not catch up.
    Remove(NodeId),
}

/// Why a leader refuses a [`MemberChange`] or an upgrade.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChangeRefused {
    Busy,
    Joining(NodeId),
    AlreadyMember(NodeId),
    Retired(NodeId),
    NotMember(NodeId),
    LastVoter,
    NoQuorum,
    TooLong,
    OldVersion,
    OldBuild(NodeId),
    Silent(NodeId),
}

impl Members {
    /// Returns the first configuration of a group.
    pub fn initial(cluster: ClusterId, voters: PeerSet) -> Self {
        Members {
            cluster,
            epoch: 0,
            first: Slot(0),
            ballot: Ballot::ZERO,
            voters,
            retired: PeerSet::EMPTY,
            learner: None,
            replaced: None,
            leaving: None,
            addresses: BTreeMap::new(),
        }
    }

    /// Returns the configuration that a value begins, if it is a well-formed stop-sign.
    #[inline]
    pub fn of_value(value: &[u8]) -> Option<Self> {
        Members::decode(batch::stop_sign(value)?).ok()
    }

    /// The voters and the learner.
    pub fn all(&self) -> PeerSet {
        self.learner.map_or(self.voters, |learner| self.voters.with(learner))
    }

    /// The nodes that receive heartbeats: the members, and the leaving node, which redirects its clients.
    pub(crate) fn audience(&self) -> PeerSet {
        self.leaving.map_or(self.all(), |leaving| self.all().with(leaving))
    }

    /// Whether `node` is or ever was a member.
    #[inline]
    pub(crate) fn was_ever_member(&self, node: NodeId) -> bool {
        self.voters.contains(node) || self.learner == Some(node) || self.retired.contains(node)
    }

    /// Returns the configuration after `change`. Its first slot and its ballot are set when it is proposed.
    ///
    /// # Errors
    /// Why the change does not apply to these members.
    pub(crate) fn changed(&self, change: MemberChange) -> Result<Self, ChangeRefused> {
        if let Some(learner) = self.learner.filter(|learner| change != MemberChange::Remove(*learner)) {
            return Err(ChangeRefused::Joining(learner));
        }
        match change {
            MemberChange::Add { node, .. } | MemberChange::Remove(node) if self.retired.contains(node) => {
                Err(ChangeRefused::Retired(node))
            }
            MemberChange::Add { node, .. } if self.voters.contains(node) => {
                Err(ChangeRefused::AlreadyMember(node))
            }
            MemberChange::Add { replaces: Some(node), .. } | MemberChange::Remove(node)
                if !self.all().contains(node) =>
            {
                Err(ChangeRefused::NotMember(node))
            }
            MemberChange::Remove(node) if self.voters == PeerSet::one(node) => Err(ChangeRefused::LastVoter),
            MemberChange::Remove(node) => Ok(self.next(Some(node))),
            MemberChange::Add { node, address, replaces } => {
                let mut next = Members { learner: Some(node), replaced: replaces, ..self.next(None) };
                next.addresses.insert(node, address);
                Ok(next)
            }
        }
    }

    /// Returns the configuration in which `learner` votes.
    pub(crate) fn promoted(&self, learner: NodeId) -> Self {
        let next = self.next(self.replaced);
        Members { voters: next.voters.with(learner), ..next }
    }

    /// Returns a successor without a learner and without `leaving`.
    fn next(&self, leaving: Option<NodeId>) -> Self {
        let mut next =
            Members { epoch: self.epoch + 1, learner: None, replaced: None, leaving, ..self.clone() };
        next.addresses.retain(|node, _| !self.retired.contains(*node));
        if let Some(node) = leaving {
            (next.voters, next.retired) = (self.voters.without(node), self.retired.with(node));
        }
        next
    }

    /// Returns the encoding.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::from(self.cluster.0.to_le_bytes());
        bytes.u32(self.epoch);
        for word in [self.first.0, self.ballot.0, self.voters.0, self.retired.0] {
            bytes.u64(word);
        }
        bytes.extend(
            [self.learner, self.replaced, self.leaving].map(|node| node.map_or(NO_NODE, |node| node.0)),
        );
        for (node, address) in &self.addresses {
            bytes.extend([node.0, address.len() as u8]);
            bytes.bytes(address.as_bytes());
        }
        bytes
    }

    /// Decodes a configuration.
    ///
    /// # Errors
    /// [`Malformed`] if the bytes encode none, or one that no sequence of changes leads to.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let node = |fields: &mut Reader<'_>| match fields.u8()? {
            NO_NODE => Ok(None),
            number if usize::from(number) < MAX_NODES => Ok(Some(NodeId(number))),
            _ => Err(Malformed),
        };
        let fields = &mut Reader::new(bytes);
        let mut members = Members {
            cluster: ClusterId(fields.u128()?),
            epoch: fields.u32()?,
            first: Slot(fields.u64()?),
            ballot: Ballot(fields.u64()?),
            voters: PeerSet(fields.u64()?),
            retired: PeerSet(fields.u64()?),
            learner: node(fields)?,
            replaced: node(fields)?,
            leaving: node(fields)?,
            addresses: BTreeMap::new(),
        };
        while fields.remaining() > 0 {
            let (node, length) = (node(fields)?.ok_or(Malformed)?, fields.u8()?);
            let address = core::str::from_utf8(fields.bytes(length.into())?).map_err(|_| Malformed)?;
            members.addresses.insert(node, address.into());
        }
        // Each node is added, promoted and removed at most once, which bounds the number of configurations.
        let is_possible = (1..=3 * MAX_NODES as u32).contains(&members.epoch)
            && members.ballot.round() <= HIGHEST_ROUND
            && !members.voters.is_empty()
            && members.all().and(members.retired).is_empty()
            && members.learner.is_none_or(|learner| !members.voters.contains(learner));
        if is_possible { Ok(members) } else { Err(Malformed) }
    }
}

impl MemberChange {
    /// Returns the change that `text` requests.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let node =
            |word: &str| word.parse().ok().filter(|number| usize::from(*number) < MAX_NODES).map(NodeId);
        let words: Vec<&str> = core::str::from_utf8(text).ok()?.splitn(5, ' ').collect();
        let (replaces, new, address) = match words[..] {
            ["remove", old] => return node(old).map(MemberChange::Remove),
            ["add", new, address] => (None, new, address),
            ["replace", old, new, address] => (Some(node(old)?), new, address),
            _ => return None,
        };
        let change = MemberChange::Add { node: node(new)?, address: address.into(), replaces };
        (1..=MAX_ADDRESS_LEN).contains(&address.len()).then_some(change)
    }
}

impl fmt::Display for MemberChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MemberChange::Add { node, address, replaces: None } => write!(f, "add {} {address}", node.0),
            MemberChange::Add { node, address, replaces: Some(old) } => {
                write!(f, "replace {} {} {address}", old.0, node.0)
            }
            MemberChange::Remove(node) => write!(f, "remove {}", node.0),
        }
    }
}

impl fmt::Display for ChangeRefused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            ChangeRefused::Busy => f.write_str("the leader or the members are changing: try again in a second"),
            ChangeRefused::Joining(NodeId(node)) => {
                write!(f, "replica {node} is still being added: wait until it votes, or remove it")
            }
            ChangeRefused::AlreadyMember(NodeId(node)) => {
                write!(f, "replica {node} is a member already: give a new replica a new id")
            }
            ChangeRefused::Retired(NodeId(node)) => {
                write!(f, "replica {node} was removed, and its id is never used again: give a new replica a new id")
            }
            ChangeRefused::NotMember(NodeId(node)) => write!(f, "replica {node} is not a member: check its id"),
            ChangeRefused::LastVoter => f.write_str("the last voter cannot be removed: add another one first"),
            ChangeRefused::NoQuorum => f.write_str(
                "fewer than a majority of the remaining voters respond and can vote: start, replace or remove the others \
                 first",
            ),
            ChangeRefused::OldVersion => f.write_str("the members cannot change in version 1: finish the upgrade first"),
            ChangeRefused::OldBuild(NodeId(node)) => {
                write!(f, "replica {node} runs an older build: restart it with the new one first")
            }
            ChangeRefused::Silent(NodeId(node)) => write!(
                f,
                "replica {node} does not respond or does not vote, so its build is unknown: start it, or force the \
                 upgrade if it will never run an older build again"
            ),
            ChangeRefused::TooLong => {
                f.write_str("the addresses of all members are too long for one batch: use shorter ones")
            }
        }
    }
}
