//! The commands on deadlines, and which queries depend on the time.

use super::{Store, integer, room};
use crate::clocks::StoreClocks;
use crate::command::{Command, watched_key};
use crate::expiry::{ExpireIf, Expiry, NEVER};
use crate::reply::Error;
use crate::table::deadline_size;
use alloc::vec::Vec;

impl Store {
    pub(super) fn expire(
        &mut self,
        key: &[u8],
        expiry: Expiry,
        condition: ExpireIf,
        reply: &mut Vec<u8>,
    ) -> Result<(), Error> {
        let Some(old) = self.table.deadline(key) else { return integer(0, reply) };
        let (clocks, used) = (self.table.clocks, self.table.bytes());
        let new = clocks.deadline(expiry, old);
        if !clocks.allows(condition, old, new) {
            return integer(0, reply);
        }
        if !clocks.has_passed(new) {
            room(used - deadline_size(old) + deadline_size(new), self.limits.total)?;
        }
        self.table.set_deadline(key, new);
        integer(1, reply)
    }

    /// Returns the time until a key expires, rounded to the nearest unit; -1 if it does not, and -2 if it is absent.
    pub(super) fn time_to_live(&self, key: &[u8], in_seconds: bool) -> i64 {
        let unit = if in_seconds { 1_000 } else { 1 };
        match self.table.deadline(key) {
            None => -2,
            Some(NEVER) => -1,
            Some(deadline) => self.table.clocks.remaining(deadline).saturating_add(unit / 2) / unit,
        }
    }

    /// Whether a slot that sets the clocks to `now` would change the reply to `query` or, without one, has work to do.
    pub(super) fn is_outdated_at(&self, now: StoreClocks, query: Option<&[u8]>) -> bool {
        match query {
            // An idle replica would otherwise keep the memory of flushed entries.
            None if self.table.has_detached() => true,
            _ if self.table.volatile() == 0 => false,
            Some(query) => Command::decode(query).is_ok_and(|query| self.changes_by(now, &query)),
            None => self.table.first_expired(now).is_some(),
        }
    }

    /// Whether the reply to a query could differ if the store's clocks showed `now`.
    fn changes_by(&self, now: StoreClocks, query: &Command<'_>) -> bool {
        let expires = |key: &[u8]| self.table.deadline(key).is_some_and(|deadline| now.has_passed(deadline));
        match *query {
            Command::Get { key }
            | Command::StringLength { key }
            | Command::ListRange { key, .. }
            | Command::ListLength { key }
            | Command::Digest { key }
            | Command::Type { key } => expires(key),
            Command::Exists { keys } | Command::MultiGet { keys } => keys.iter().any(expires),
            Command::TimeToLive { key, .. } => {
                let differs = |deadline| now.remaining(deadline) != self.table.clocks.remaining(deadline);
                expires(key) || self.table.deadline(key).is_some_and(differs)
            }
            // A key that had expired before a `WATCH` would otherwise seem to change after it.
            Command::Count | Command::Revision => self.table.first_expired(now).is_some(),
            Command::Scan { .. } | Command::Keys { .. } => self.table.first_expired(now).is_some(),
            Command::Transaction { watched, commands } => {
                watched.iter().flat_map(watched_key).any(|(_, key)| expires(key))
                    || commands.iter().flat_map(Command::decode).any(|part| self.changes_by(now, &part))
            }
            Command::Set { .. }
            | Command::Delete { .. }
            | Command::IncrementBy { .. }
            | Command::Append { .. }
            | Command::PushRight { .. }
            | Command::MultiSet { .. }
            | Command::Take { .. }
            | Command::DeleteIf { .. }
            | Command::Flush
            | Command::Expire { .. } => false,
        }
    }
}
