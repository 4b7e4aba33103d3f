//! Transactions. Each is one command in one slot of the log, so its parts are executed without interleaving.
//!
//! If a watched key was set, changed or removed after its revision, the transaction is aborted and changes nothing.
//! Otherwise its commands are executed in order; as in Redis, the failure of one does not prevent the others. From
//! version 4 on, a write that exceeds a limit is the exception: it refuses the whole transaction (I49).

use super::scan::ScanBudget;
use super::{Store, fits};
use crate::blocks::Blocks;
use crate::command::{Command, watched_key};
use crate::reply::{self, Error, Reply};
use alloc::vec::Vec;
use seedfast_core::codec::Malformed;

impl Store {
    /// Executes a transaction unless a watched key has changed.
    pub(super) fn transact(&mut self, watched: Blocks<'_>, commands: Blocks<'_>, reply: &mut Vec<u8>) {
        if self.has_changed(watched) {
            return Reply::Aborted.encode(reply);
        }
        if self.has_whole_transactions()
            && let Err(error) = self.check_limits(commands)
        {
            return Reply::Error(error).encode(reply);
        }
        let (start, mut budget) = (reply.len(), ScanBudget::FULL);
        reply::encode_several(reply, commands.len(), commands.iter(), |command, reply| {
            let replied = reply.len() - start;
            match self.part(command, replied) {
                Ok(command @ (Command::Scan { .. } | Command::Keys { .. })) => {
                    self.list_keys(&command, &mut budget, replied, reply);
                }
                Ok(command) => self.execute(&command, reply),
                Err(error) => Reply::Error(error).encode(reply),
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
            // The dry run has checked the replies of the writes, and those of the reads must not prevent one.
            Ok(command) if self.has_whole_transactions() && !command.is_read_only() => Ok(command),
            Ok(command) => match self.size_of_reply(&command) {
                0 => Ok(command),
                size => fits(replied + size, self.limits.reply).map(|()| command),
            },
        }
    }
}
