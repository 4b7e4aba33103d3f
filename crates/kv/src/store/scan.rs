//! The commands that list keys, with bounded work: a replica sends no heartbeat while it executes one.
//!
//! A transaction can contain them, so their limits determine replies that sessions store. They are part of version 3.

use super::{ITEM, Store};
use crate::command::Command;
use crate::cursor::ScanCursor;
use crate::glob;
use crate::integer::Decimal;
use crate::limits::{KEYS_EXAMINED, PAGE_BYTES, PAGE_KEYS, PATTERN_STEPS};
use crate::reply::{self, Error, Reply};
use crate::table::KeyPosition;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::Bound;

/// A page ends once matching has taken this many steps.
const PAGE_STEPS: usize = PATTERN_STEPS / 16;

/// The work that is left for a command, or for all commands of a transaction together.
pub(super) struct ScanBudget {
    keys: usize,
    steps: usize,
}

impl ScanBudget {
    pub(super) const FULL: Self = ScanBudget { keys: KEYS_EXAMINED, steps: PATTERN_STEPS };
}

/// Which keys are listed.
struct KeyFilter<'a> {
    pattern: &'a [u8],
    kind: Option<&'a [u8]>,
    /// Whether any entry has expired, so that each has to be looked up.
    has_expired: bool,
}

impl Store {
    /// Executes a scan or a listing of keys after `replied` bytes of replies.
    pub(super) fn list_keys(
        &self,
        command: &Command<'_>,
        budget: &mut ScanBudget,
        replied: usize,
        reply: &mut Vec<u8>,
    ) {
        let room = self.limits.reply.saturating_sub(replied);
        let has_expired = self.table.first_expired(self.table.clocks).is_some();
        let result = match *command {
            Command::Scan { cursor, count, pattern, kind } => {
                let filter = KeyFilter { pattern, kind, has_expired };
                self.page(cursor, count as usize, &filter, budget, room).map(|(next, keys)| {
                    let next = Decimal::new(next.number().cast_signed());
                    let items = [next.as_bytes()].into_iter().chain(keys.iter().copied());
                    reply::encode_list(reply, 1 + keys.len(), items.map(Some));
                })
            }
            Command::Keys { pattern } => {
                let keys = self.all_keys(&KeyFilter { pattern, kind: None, has_expired }, budget, room);
                keys.map(|keys| reply::encode_list(reply, keys.len(), keys.into_iter().map(Some)))
            }
            _ => Err(Error::Malformed),
        };
        if let Err(error) = result {
            Reply::Error(error).encode(reply);
        }
    }

    /// Returns the size of the reply if all keys that a command examines are listed. It is not part of the state.
    pub(super) fn size_of_keys(&self, examined: usize) -> usize {
        examined.min(self.table.len()) * (ITEM + self.table.longest_key())
    }

    fn all_keys(
        &self,
        filter: &KeyFilter<'_>,
        budget: &mut ScanBudget,
        room: usize,
    ) -> Result<Vec<&[u8]>, Error> {
        if self.table.len() > budget.keys {
            return Err(Error::TooLarge);
        }
        let (mut keys, mut size) = (vec![], 0);
        for place in self.table.keys_from(Bound::Unbounded) {
            if self.is_listed(place, filter, budget).ok_or(Error::TooLarge)? {
                size += ITEM + place.key.len();
                super::fits(size, room)?;
                keys.push(&*place.key);
            }
        }
        Ok(keys)
    }

    /// Returns the next cursor and the keys before it. A page ends only between two positions, because a cursor cannot
    /// tell the keys at one position apart.
    fn page(
        &self,
        cursor: ScanCursor,
        count: usize,
        filter: &KeyFilter<'_>,
        budget: &mut ScanBudget,
        room: usize,
    ) -> Result<(ScanCursor, Vec<&[u8]>), Error> {
        let start = KeyPosition { hash: cursor.hash(), key: Arc::default() };
        let (mut keys, mut size, steps) = (vec![], 0, budget.steps);
        // The current position, and the number of listed keys before it unless it is the first one.
        let (mut position, mut complete) = (None, None);
        for (examined, place) in self.table.keys_from(Bound::Included(start)).enumerate() {
            let here = cursor.at(place.hash);
            if position.replace(here).is_some_and(|before| before != here) {
                if examined >= count.min(PAGE_KEYS)
                    || size >= PAGE_BYTES
                    || steps - budget.steps >= PAGE_STEPS
                {
                    return Ok((here, keys));
                }
                complete = Some(keys.len());
            }
            match self.is_listed(place, filter, budget) {
                Some(false) => {}
                Some(true) if size + ITEM + place.key.len() <= room => {
                    size += ITEM + place.key.len();
                    keys.push(&*place.key);
                }
                Some(true) | None => {
                    keys.truncate(complete.ok_or(Error::TooLarge)?);
                    return Ok((here, keys));
                }
            }
        }
        Ok((cursor.next_group(), keys))
    }

    /// Returns whether a key is listed, or `None` if the budget is used up.
    fn is_listed(
        &self,
        place: &KeyPosition,
        filter: &KeyFilter<'_>,
        budget: &mut ScanBudget,
    ) -> Option<bool> {
        budget.keys = budget.keys.checked_sub(1)?;
        let is_match = glob::matches(filter.pattern, &place.key, &mut budget.steps)?;
        if !is_match || !filter.has_expired && filter.kind.is_none() {
            return Some(is_match);
        }
        let content = self.table.at(place).filter(|content| !self.table.clocks.has_passed(content.deadline));
        Some(content.is_some_and(|content| {
            filter.kind.is_none_or(|kind| kind.eq_ignore_ascii_case(super::type_name(&content.value)))
        }))
    }
}
