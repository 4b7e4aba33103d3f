//! The store as the state machine of a replica.

use super::Store;
use crate::clocks::StoreClocks;
use crate::command::{Command, is_plain_set, lists_keys};
use crate::condition::Condition::{IfDigestEqual, IfDigestNotEqual, IfNotEqual};
use crate::expiry::Expiry;
use crate::limits::Limits;
use crate::lineage::Lineage;
use crate::reply::{Error, Reply};
use crate::snapshot;
use alloc::boxed::Box;
use alloc::vec::Vec;
use seedfast_core::codec::Malformed;
use seedfast_core::machine::{Chunk, ChunkedMachine, TimeStep};
use seedfast_core::paxos::FIRST_VERSION;
use seedfast_core::{Duration, WallTime};

/// If neither a value nor the command exceeds this size, in bytes, the reply is small: the command names few keys.
const SMALL: usize = 256;
/// The first version of a group in which keys can expire.
const WITH_EXPIRY: u8 = 2;
/// The first version in which replicas execute commands on all keys. Queries need no version: only one replica does.
const WITH_KEYSPACE: u8 = 3;
/// The first version with comparisons other than the equality of a set.
const WITH_COMPARISONS: u8 = 4;
/// The first version in which a limit never splits a transaction.
const WITH_WHOLE_TRANSACTIONS: u8 = 4;
/// The first version in which relative deadlines count elapsed time.
const WITH_ELAPSED_TIME: u8 = 5;

impl Store {
    /// Returns the empty store of a cluster that release 0.1.0 created. It applies that release's log with the same
    /// results: only keys and values count against [`Limits::total`], and revisions begin with the
    /// [migration](ChunkedMachine::migrate).
    pub fn legacy(limits: Limits) -> Self {
        let mut store = Store::with_limits(limits);
        store.table.set_lineage(Lineage::Legacy);
        store
    }

    pub(super) fn has_whole_transactions(&self) -> bool {
        self.version >= WITH_WHOLE_TRANSACTIONS
    }
}

/// Flips a bit of the entry of `key` as faulty memory would, for tests. `field` selects the value (0), the revision (1) or
/// the deadline (2).
pub fn flip_bit(store: &mut Store, key: &[u8], field: u8) {
    store.table.flip_bit(key, field);
}

/// Returns the first version with a command. `added` is that of the commands that release 0.1.1 added without a version.
fn needed_version(command: &[u8], added: u8) -> u8 {
    if is_plain_set(command) {
        return FIRST_VERSION;
    }
    match Command::decode(command) {
        Ok(
            Command::Set { condition: IfNotEqual(_) | IfDigestEqual(_) | IfDigestNotEqual(_), .. }
            | Command::DeleteIf { .. }
            | Command::Digest { .. },
        ) => WITH_COMPARISONS,
        Ok(Command::Set { .. } | Command::Expire { .. } | Command::TimeToLive { .. }) => WITH_EXPIRY,
        Ok(Command::Scan { .. } | Command::Keys { .. } | Command::Flush) => WITH_KEYSPACE,
        Ok(Command::Take { .. } | Command::Type { .. } | Command::Revision) => added,
        Ok(Command::Transaction { commands, .. }) => {
            commands.iter().map(|part| needed_version(part, added)).fold(added, u8::max)
        }
        _ => FIRST_VERSION,
    }
}

impl ChunkedMachine for Store {
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        // In version 3, a replica passes on newer commands, which release 0.1.2 logged as malformed ones. A wrapper that
        // does not forward `set_version` hides that version.
        if self.version <= WITH_KEYSPACE && self.version_of(command) > WITH_KEYSPACE {
            return self.refusal(reply);
        }
        // A legacy snapshot has no place for the effects of a newer command. No replica passes one before the migration,
        // but a program that uses the store by itself may.
        if self.table.lineage() == Lineage::Legacy && needed_version(command, FIRST_VERSION) > FIRST_VERSION {
            self.migrate();
        }
        if self.table.clocks.wall.is_none() {
            self.advance(time);
        }
        match Command::decode(command) {
            Ok(command) => self.execute(&command, reply),
            Err(Malformed) => Reply::Error(Error::Malformed).encode(reply),
        }
    }

    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        match Command::decode(query) {
            Ok(Command::Transaction { .. }) if self.is_too_costly(query, 0) => {
                Reply::Error(Error::TooLarge).encode(reply)
            }
            Ok(question) => self.answer(&question, reply),
            Err(Malformed) => Reply::Error(Error::Malformed).encode(reply),
        }
    }

    fn advance(&mut self, time: WallTime) {
        self.table.advance(time);
    }

    fn is_outdated(&self, now: WallTime, query: Option<&[u8]>) -> bool {
        // The leader's clock may be behind that of its predecessor, and expired entries are still to be removed then.
        self.is_outdated_at(StoreClocks::at(now.max(self.table.clocks.steady)), query)
    }

    fn counts_elapsed_time(&self) -> bool {
        true
    }

    fn advance_by(&mut self, time: WallTime, step: TimeStep) {
        self.table.advance_by(time, step);
    }

    fn is_outdated_after(&self, step: TimeStep, query: Option<&[u8]>) -> bool {
        self.is_outdated_at(self.table.clocks_after(step), query)
    }

    fn needs_agreed_time(&self, command: &[u8]) -> bool {
        !is_plain_set(command)
            && match Command::decode(command) {
                Ok(Command::Set { expiry, .. } | Command::Expire { expiry, .. }) => match expiry {
                    Expiry::Never | Expiry::Keep => false,
                    Expiry::After(_) => self.version < WITH_ELAPSED_TIME,
                    Expiry::At(_) => true,
                },
                Ok(Command::Transaction { commands, .. }) => {
                    commands.iter().any(|part| self.needs_agreed_time(part))
                }
                _ => false,
            }
    }

    fn is_too_costly(&self, command: &[u8], pending: usize) -> bool {
        !is_plain_set(command)
            && Command::decode(command).is_ok_and(|command| self.exceeds_work(&command, pending))
    }

    fn reply_size(&self, command: &[u8]) -> usize {
        // Called for every request: if all values are small, no lookup is needed.
        if self.table.largest() <= SMALL && command.len() <= SMALL && !lists_keys(command) {
            return 0;
        }
        Command::decode(command).map_or(0, |command| {
            // The reads and the writes of a transaction may each reach the limit.
            let counts_apart = self.has_whole_transactions()
                && matches!(command, Command::Transaction { .. })
                && !command.is_read_only();
            self.size_of_reply(&command).min(self.limits.reply.saturating_mul(if counts_apart {
                2
            } else {
                1
            }))
        })
    }

    fn snapshot_len(&self) -> Option<u64> {
        Some(self.encoded_len() as u64)
    }

    fn max_snapshot_len(&self) -> Option<u64> {
        (!self.is_legacy()).then(|| self.limits.total.saturating_add(snapshot::BESIDE) as u64)
    }

    fn growth(&self, command: &[u8]) -> Option<u64> {
        Some(self.growth_by(command) as u64)
    }

    fn settings(&self) -> Vec<u8> {
        self.limits.encode()
    }

    fn configure(&mut self, settings: &[u8]) {
        self.limits = Limits::decode(settings).map_or(self.limits, Limits::clamped);
    }

    fn version_of(&self, command: &[u8]) -> u8 {
        // Release 0.1.0 refused the commands that 0.1.1 added to version 1, so its groups get them with their migration.
        let added = if self.table.lineage() == Lineage::Legacy { WITH_EXPIRY } else { FIRST_VERSION };
        needed_version(command, added)
    }

    fn can_decode(&self, command: &[u8]) -> bool {
        Command::decode(command).is_ok()
    }

    fn refusal(&self, reply: &mut Vec<u8>) {
        Reply::Error(Error::Malformed).encode(reply);
    }

    fn is_legacy(&self) -> bool {
        self.table.lineage() != Lineage::Current
    }

    fn migrate(&mut self) {
        if self.table.lineage() == Lineage::Legacy {
            self.table.set_lineage(Lineage::Migrated);
        }
    }

    fn set_version(&mut self, version: u8) {
        self.version = version;
    }

    fn rewind(&mut self, by: Duration) -> bool {
        self.table.rewind(by);
        true
    }

    #[inline]
    fn digest(&self) -> u64 {
        self.table.digest()
    }

    fn freeze(&mut self) {
        snapshot::freeze(&mut self.table);
    }

    fn chunk(&mut self, most: usize, bytes: &mut Vec<u8>) -> Chunk {
        snapshot::chunk(&mut self.table, most, bytes, &mut self.found_damage)
    }

    fn found_damage(&self) -> bool {
        self.found_damage
    }

    fn thaw(&mut self) {
        self.table.thaw();
    }

    fn restore_begin(&mut self) {
        self.restoring = Some(Box::default());
        self.found_damage = false;
    }

    fn restore_chunk(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        let taken = self.restoring.as_mut().ok_or(Malformed)?.take(bytes, &self.limits);
        if taken.is_err() {
            self.found_damage = self.restoring.take().is_some_and(|restoring| restoring.is_damaged);
        }
        taken
    }

    fn restore_check(&self) -> Result<(), Malformed> {
        self.restoring.as_ref().ok_or(Malformed)?.check()
    }

    fn restore_end(&mut self) -> Result<(), Malformed> {
        self.table = self.restoring.take().ok_or(Malformed)?.end()?;
        Ok(())
    }
}
