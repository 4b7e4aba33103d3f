//! Which group serves a key. The hash slots are divided into equal ranges, one for each group.

use crate::command::{Command, watched_key};
use crate::resp::slot::{SLOTS, slot_of};
use core::ops::Range;
use seedfast_core::GroupId;

/// The groups of a cluster. Their number never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlotMap {
    /// The group of the lowest slots. The others have the next ids.
    pub first: GroupId,
    /// Number of groups, at least 1.
    pub groups: usize,
}

/// One group and its hash slots.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupSlots {
    /// The group.
    pub id: GroupId,
    /// The slots that it serves.
    pub slots: Range<u16>,
}

impl SlotMap {
    /// Returns the map in which `group` serves every key.
    pub const fn single(group: GroupId) -> Self {
        SlotMap { first: group, groups: 1 }
    }

    /// Returns the group that serves a hash slot.
    #[inline]
    pub fn group_of(self, slot: u16) -> GroupId {
        GroupId(self.first.0 + u32::from(slot) * self.groups as u32 / u32::from(SLOTS))
    }

    /// Returns the position of one of the groups, from 0.
    #[inline]
    pub fn index(self, group: GroupId) -> usize {
        (group.0 - self.first.0) as usize
    }

    /// Returns the groups in ascending order.
    pub fn iter(self) -> impl ExactSizeIterator<Item = GroupSlots> {
        let start = move |index: usize| (index * usize::from(SLOTS)).div_ceil(self.groups) as u16;
        (0..self.groups).map(move |index| GroupSlots {
            id: GroupId(self.first.0 + index as u32),
            slots: start(index)..start(index + 1),
        })
    }
}

/// The only group of a cluster.
impl From<GroupId> for GroupSlots {
    fn from(id: GroupId) -> Self {
        GroupSlots { id, slots: 0..SLOTS }
    }
}

impl GroupSlots {
    /// Whether an encoded command names no key of another group.
    pub(crate) fn serves(&self, command: &[u8]) -> bool {
        if self.slots == (0..SLOTS) {
            return true;
        }
        let is_own = |key: &[u8]| self.slots.contains(&slot_of(key));
        let Ok(command) = Command::decode(command) else { return true };
        match command {
            Command::Get { key }
            | Command::Set { key, .. }
            | Command::IncrementBy { key, .. }
            | Command::Append { key, .. }
            | Command::StringLength { key }
            | Command::PushRight { key, .. }
            | Command::ListRange { key, .. }
            | Command::ListLength { key }
            | Command::Take { key }
            | Command::DeleteIf { key, .. }
            | Command::Digest { key }
            | Command::Type { key }
            | Command::Expire { key, .. }
            | Command::TimeToLive { key, .. } => is_own(key),
            Command::Delete { keys } | Command::Exists { keys } | Command::MultiGet { keys } => {
                keys.iter().all(is_own)
            }
            Command::MultiSet { pairs } => pairs.iter().step_by(2).all(is_own),
            Command::Count
            | Command::Revision
            | Command::Scan { .. }
            | Command::Keys { .. }
            | Command::Flush => true,
            // A transaction that contains another one cannot be decoded, so this recurses only once.
            Command::Transaction { watched, commands } => {
                watched.iter().flat_map(watched_key).all(|(_, key)| is_own(key))
                    && commands.iter().all(|part| self.serves(part))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ranges_cover_every_slot_once_and_agree_with_the_routing() {
        for groups in 1..=seedfast_core::groups::MAX_GROUPS {
            let map = SlotMap { first: GroupId(1), groups };
            let listed = map.iter().flat_map(|GroupSlots { id, slots }| slots.map(move |slot| (slot, id)));
            assert!(listed.eq((0..SLOTS).map(|slot| (slot, map.group_of(slot)))), "{groups} groups");
        }
    }
}
