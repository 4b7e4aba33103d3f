//! Transactions. Each is one command in one slot of the log, so its parts are executed without interleaving.
//!
//! If a watched key was set, changed or removed after its revision, the transaction is aborted and changes nothing.
//! Otherwise its commands are executed in order; as in Redis, the failure of one does not prevent the others. From
//! version 4 on, a lack of space is the exception: it refuses the whole transaction (I49).

use super::scan::ScanBudget;
use super::{Store, fits};
use crate::blocks::Blocks;
use crate::command::{Command, watched_key};
use crate::reply::{self, Error, Reply};
use alloc::vec::Vec;
use seedfast_core::codec::Malformed;

/// No command adds more bytes to the store than this many times its length. An increment of an empty key comes closest.
const MAX_EXPANSION: usize = 3;

impl Store {
    /// Executes a transaction unless a watched key has changed.
    pub(super) fn transact(&mut self, watched: Blocks<'_>, commands: Blocks<'_>, reply: &mut Vec<u8>) {
        if self.has_changed(watched) {
            return Reply::Aborted.encode(reply);
        }
        if self.has_whole_transactions && !self.has_room_for(commands) {
            return Reply::Error(Error::Full).encode(reply);
        }
        let (start, mut budget) = (reply.len(), ScanBudget::FULL);
        let mut replied_to_writes = 0;
        reply::encode_several(reply, commands.len(), commands.iter(), |command, reply| {
            // The trial has left out the reads, so their replies must not decide whether a write is executed.
            let counts_apart = self.has_whole_transactions && is_write(command);
            let before = reply.len();
            let replied = if counts_apart { replied_to_writes } else { before - start };
            match self.part(command, replied) {
                Ok(command @ (Command::Scan { .. } | Command::Keys { .. })) => {
                    self.list_keys(&command, &mut budget, replied, reply);
                }
                Ok(command) => self.execute(&command, reply),
                Err(error) => Reply::Error(error).encode(reply),
            }
            if counts_apart {
                replied_to_writes += reply.len() - before;
            }
        });
    }

    /// Executes a read-only transaction unless a watched key has changed.
    pub(super) fn answer_all(&self, watched: Blocks<'_>, commands: Blocks<'_>, reply: &mut Vec<u8>) {
        if self.has_changed(watched) {
            return Reply::Aborted.encode(reply);
        }
        let (start, mut budget) = (reply.len(), ScanBudget::FULL);
        reply::encode_several(reply, commands.len(), commands.iter(), |command, reply| {
            let replied = reply.len() - start;
            match self.part(command, replied) {
                Ok(command @ (Command::Scan { .. } | Command::Keys { .. })) => {
                    self.list_keys(&command, &mut budget, replied, reply);
                }
                Ok(command) => self.answer(&command, reply),
                Err(error) => Reply::Error(error).encode(reply),
            }
        });
    }

    fn has_changed(&self, watched: Blocks<'_>) -> bool {
        let changed = |(revision, key): (u64, &[u8])| self.table.has_changed(key, revision);
        watched.iter().any(|block| watched_key(block).is_ok_and(changed))
    }

    /// Decodes a command of a transaction whose replies have `replied` bytes so far, and checks the size of its reply.
    /// A command whose reply has no stored data is never refused, so that a transaction does not execute half of its
    /// writes.
    fn part<'a>(&self, command: &'a [u8], replied: usize) -> Result<Command<'a>, Error> {
        match Command::decode(command) {
            Ok(Command::Transaction { .. }) | Err(Malformed) => Err(Error::Malformed),
            // These check their replies themselves, because only an estimate is known beforehand.
            Ok(command @ (Command::Scan { .. } | Command::Keys { .. })) => Ok(command),
            Ok(command) => match self.size_of_reply(&command) {
                0 => Ok(command),
                size => fits(replied + size, self.limits.reply).map(|()| command),
            },
        }
    }

    /// Whether none of `commands` would find the store full. Near the limit, their writes are tried on a copy of the
    /// entries that they name.
    fn has_room_for(&self, commands: Blocks<'_>) -> bool {
        let length: usize = commands.iter().map(<[u8]>::len).sum();
        if self.bytes() + MAX_EXPANSION * length <= self.limits.total {
            return true;
        }
        let writes = || commands.iter().filter(|command| is_write(command));
        let table = self.table.excerpt(writes().flat_map(Command::decode).flat_map(written_keys));
        let mut trial = Store { table, limits: self.limits, ..Store::default() };
        // Expired entries count among the others. The real commands may free some, which only leaves more room.
        trial.limits.total = self.limits.total.saturating_sub(self.bytes() - trial.bytes());
        let mut replies = Vec::new();
        writes().all(|command| {
            let start = replies.len();
            match trial.part(command, start) {
                Ok(command) => {
                    if command == Command::Flush {
                        trial.limits = self.limits;
                    }
                    trial.execute(&command, &mut replies);
                }
                Err(error) => Reply::Error(error).encode(&mut replies),
            }
            Reply::decode(&replies[start..]) != Ok(Reply::Error(Error::Full))
        })
    }
}

fn is_write(command: &[u8]) -> bool {
    Command::decode(command).is_ok_and(|command| !command.is_read_only())
}

/// Returns the keys that a part of a transaction names and may change.
fn written_keys(command: Command<'_>) -> Vec<&[u8]> {
    match command {
        Command::Set { key, .. }
        | Command::IncrementBy { key, .. }
        | Command::Append { key, .. }
        | Command::PushRight { key, .. }
        | Command::Take { key }
        | Command::DeleteIf { key, .. }
        | Command::Expire { key, .. } => Vec::from([key]),
        Command::Delete { keys } => keys.iter().collect(),
        Command::MultiSet { pairs } => pairs.iter().step_by(2).collect(),
        _ => Vec::new(),
    }
}
