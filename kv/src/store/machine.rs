//! The store as the state machine of a replica.

use super::Store;
use crate::command::{Command, lists_keys};
use crate::expiry::Expiry;
use crate::limits::Limits;
use crate::lineage::Lineage;
use crate::reply::{Error, Reply};
use crate::snapshot;
use crate::table::millis;
use alloc::boxed::Box;
use alloc::vec::Vec;
use seedfast_core::WallTime;
use seedfast_core::codec::Malformed;
use seedfast_core::machine::{Chunk, ChunkedMachine};
use seedfast_core::paxos::FIRST_VERSION;

/// If neither a value nor the command exceeds this size, in bytes, the reply is small: the command names few keys.
const SMALL: usize = 256;
/// The first version of a group in which keys can expire.
const WITH_EXPIRY: u8 = 2;
/// The first version in which replicas execute commands on all keys. Queries need no version: only one replica does.
const WITH_KEYSPACE: u8 = 3;

impl Store {
    /// Returns the empty store of a cluster that release 0.1.0 created. It applies that release's log with the same
    /// results: only keys and values count against [`Limits::total`], and revisions begin with the
    /// [migration](ChunkedMachine::migrate).
    pub fn legacy(limits: Limits) -> Self {
        let mut store = Store::with_limits(limits);
        store.table.set_lineage(Lineage::Legacy);
        store
    }
}

impl ChunkedMachine for Store {
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        // The slot with the settings may be lost with its leader, while a later command of that leader is decided. A
        // legacy snapshot has no place for the effects of such a command.
        if self.table.lineage() == Lineage::Legacy && self.version_of(command) > FIRST_VERSION {
            self.migrate();
        }
        self.advance(time);
        match Command::decode(command) {
            Ok(command) => self.execute(&command, reply),
            Err(Malformed) => Reply::Error(Error::Malformed).encode(reply),
        }
    }

    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        match Command::decode(query) {
            Ok(question) => self.answer(&question, reply),
            Err(Malformed) => Reply::Error(Error::Malformed).encode(reply),
        }
    }

    fn advance(&mut self, time: WallTime) {
        self.table.advance(time);
    }

    fn is_outdated(&self, now: WallTime, query: Option<&[u8]>) -> bool {
        // The leader's clock may be behind that of its predecessor, and expired entries are still to be removed then.
        let now = millis(now).max(self.table.now());
        match query {
            // An idle replica would otherwise keep the memory of flushed entries.
            None if self.table.has_detached() => true,
            _ if self.table.volatile() == 0 => false,
            Some(query) => Command::decode(query).is_ok_and(|query| self.changes_by(now, &query)),
            None => self.table.first_deadline() <= now,
        }
    }

    fn reply_size(&self, command: &[u8]) -> usize {
        // Called for every request: if all values are small, no lookup is needed.
        if self.table.largest() <= SMALL && command.len() <= SMALL && !lists_keys(command) {
            return 0;
        }
        Command::decode(command).map_or(0, |command| self.size_of_reply(&command).min(self.limits.reply))
    }

    fn settings(&self) -> Vec<u8> {
        self.limits.encode()
    }

    fn configure(&mut self, settings: &[u8]) {
        self.limits = Limits::decode(settings).map_or(self.limits, Limits::clamped);
    }

    fn version_of(&self, command: &[u8]) -> u8 {
        match Command::decode(command) {
            Ok(Command::Set { expiry: Expiry::Never, .. }) => FIRST_VERSION,
            Ok(Command::Set { .. } | Command::Expire { .. } | Command::TimeToLive { .. }) => WITH_EXPIRY,
            Ok(Command::Scan { .. } | Command::Keys { .. } | Command::Flush) => WITH_KEYSPACE,
            Ok(Command::Transaction { commands, .. }) => {
                commands.iter().map(|part| self.version_of(part)).fold(FIRST_VERSION, u8::max)
            }
            _ => FIRST_VERSION,
        }
    }

    fn is_legacy(&self) -> bool {
        self.table.lineage() != Lineage::Current
    }

    fn migrate(&mut self) {
        if self.table.lineage() == Lineage::Legacy {
            self.table.set_lineage(Lineage::Migrated);
        }
    }

    fn digest(&self) -> u64 {
        self.table.digest()
    }

    fn freeze(&mut self) {
        snapshot::freeze(&mut self.table);
    }

    fn chunk(&mut self, most: usize, bytes: &mut Vec<u8>) -> Chunk {
        snapshot::chunk(&mut self.table, most, bytes)
    }

    fn thaw(&mut self) {
        self.table.thaw();
    }

    fn restore_begin(&mut self) {
        self.restoring = Some(Box::default());
    }

    fn restore_chunk(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        let taken = self.restoring.as_mut().ok_or(Malformed)?.take(bytes, &self.limits);
        if taken.is_err() {
            self.restoring = None;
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
