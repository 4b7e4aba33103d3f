//! The commands on deadlines, and which queries depend on the time.

use super::{Store, integer, room};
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
        let (now, used) = (self.table.now(), self.table.bytes());
        let new = expiry.deadline(now, old);
        if !condition.holds(old, new) {
            return integer(0, reply);
        }
        if new > now {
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
            Some(deadline) => deadline.saturating_sub(self.table.now()).saturating_add(unit / 2) / unit,
        }
    }

    /// Whether the reply to a query could differ if the store's clock showed `now`.
    pub(super) fn changes_by(&self, now: i64, query: &Command<'_>) -> bool {
        let expires = |key: &[u8]| self.table.deadline(key).is_some_and(|deadline| deadline <= now);
        match *query {
            Command::Get { key }
            | Command::StringLength { key }
            | Command::ListRange { key, .. }
            | Command::ListLength { key }
            | Command::Digest { key }
            | Command::Type { key } => expires(key),
            Command::Exists { keys } | Command::MultiGet { keys } => keys.iter().any(expires),
            Command::TimeToLive { key, .. } => now > self.table.now() && self.time_to_live(key, false) >= 0,
            // A key that had expired before a `WATCH` would otherwise seem to change after it.
            Command::Count | Command::Revision => self.table.first_deadline() <= now,
            Command::Scan { .. } | Command::Keys { .. } => self.table.first_deadline() <= now,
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
