//! Transactions of one connection: the commands queued since `MULTI` and the keys watched by `WATCH`, which `EXEC`
//! combines into one command.
//!
//! `WATCH` reads the store's revision linearizably, and the transaction contains this revision and the watched keys.
//! When the transaction's slot is applied, the replicas compare it with the revisions of these keys. Apart from the
//! client's connection, only the replicated state is involved, so a change of leader cannot hide a change of a key. No
//! further request is taken until `WATCH` has its response: a later read must not return a state older than the
//! revision.

use crate::blocks::BlocksBuilder;
use crate::command::{Command, watched};
use crate::resp::reply::TransactionReply;
use crate::resp::translate::{ReplyForm, Translation};
use crate::resp::{ReplyWriter, RespVersion, slot_of};
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

/// The error for a transaction that exceeds its size limit.
pub(super) const TOO_LARGE: &str =
    "ERR the transaction is larger than this server takes and is discarded: split it into smaller ones";

/// The transaction state of one connection.
#[derive(Default)]
pub(super) struct Transaction {
    /// The commands queued since `MULTI`; `None` outside a transaction.
    gathered: Option<OpenTransaction>,
    watched: BlocksBuilder,
    /// The keys in `watched`. A key that is watched again keeps its first revision, which is the stricter condition.
    keys: BTreeSet<Vec<u8>>,
    /// The new keys of a `WATCH` that waits for its response.
    watching: Option<BTreeSet<Vec<u8>>>,
    /// Whether a `WATCH` was refused, so that the next transaction must not be executed.
    unwatched: bool,
}

#[derive(Default)]
struct OpenTransaction {
    commands: BlocksBuilder,
    parts: Vec<TransactionReply>,
    /// The length in bytes of the replies that are already encoded.
    written: usize,
    slot: Option<u16>,
    write: bool,
    /// Whether a command was refused, which discards the transaction.
    refused: bool,
}

/// The result of `EXEC`.
pub(super) enum Executed {
    /// A command for the replicas was appended; these are the parts of its reply.
    Asked(Translation, Box<[TransactionReply]>),
    /// The transaction needs no replica; this is its reply.
    Written(Vec<TransactionReply>),
    /// The transaction was refused with this error.
    Refused(&'static str),
}

/// The encoded length of the resulting transaction: a verb, and at least two counts.
fn encoded(watched: &BlocksBuilder, commands: &BlocksBuilder) -> usize {
    1 + watched.len().max(4) + commands.len().max(4)
}

impl Transaction {
    /// Whether commands are queued instead of being executed.
    pub(super) fn is_open(&self) -> bool {
        self.gathered.is_some()
    }

    /// The hash slot of a key that is queued or watched, if there is one.
    pub(super) fn slot(&self) -> Option<u16> {
        let queued = self.gathered.as_ref().and_then(|gathered| gathered.slot);
        queued.or_else(|| self.keys.first().map(|key| slot_of(key)))
    }

    /// Whether a `WATCH` waits for its response.
    pub(super) fn is_watching(&self) -> bool {
        self.watching.is_some()
    }

    /// The memory that it holds, in bytes.
    pub(super) fn held(&self) -> usize {
        let gathered = self.gathered.as_ref().map_or(0, |gathered| {
            gathered.commands.len() + gathered.written + gathered.parts.len() * size_of::<TransactionReply>()
        });
        // The watched keys are stored twice.
        gathered + 2 * self.watched.len() + self.watching.iter().flatten().map(Vec::len).sum::<usize>()
    }

    /// Handles `MULTI`.
    pub(super) fn begin(&mut self) -> Result<(), &'static str> {
        if self.is_open() {
            return Err("ERR MULTI calls can not be nested");
        }
        self.gathered = Some(OpenTransaction::default());
        Ok(())
    }

    /// Discards the open transaction after a refused command: its other commands must not be executed without it.
    pub(super) fn refuse(&mut self) {
        if let Some(gathered) = &mut self.gathered {
            *gathered = OpenTransaction { refused: true, ..OpenTransaction::default() };
        }
    }

    /// Queues a command for the replicas, which `translate` appends. As in Redis, invalid arguments do not discard the
    /// transaction: their error is the command's part of the reply.
    pub(super) fn gather(
        &mut self,
        translate: impl FnOnce(&mut Vec<u8>) -> Result<Translation, Cow<'static, str>>,
        most: usize,
    ) -> Result<(), &'static str> {
        let Some(gathered) = self.gathered.as_mut().filter(|gathered| !gathered.refused) else {
            return Ok(());
        };
        let asked = match gathered.commands.push(translate) {
            Ok(asked) => asked,
            Err(error) => {
                let mut reply = Vec::new();
                ReplyWriter::new(&mut reply, RespVersion::Resp2).error(error);
                return self.write(reply, most);
            }
        };
        gathered.parts.push(TransactionReply::Replicas(asked.form));
        gathered.write |= asked.write;
        gathered.slot.get_or_insert(asked.slot);
        if encoded(&self.watched, &gathered.commands) <= most {
            return Ok(());
        }
        self.refuse();
        Err(TOO_LARGE)
    }

    /// Queues the reply of a command that needs no replica.
    pub(super) fn write(&mut self, reply: Vec<u8>, most: usize) -> Result<(), &'static str> {
        let Some(gathered) = self.gathered.as_mut().filter(|gathered| !gathered.refused) else {
            return Ok(());
        };
        gathered.written += reply.len();
        gathered.parts.push(TransactionReply::Written(reply));
        if gathered.written < most {
            return Ok(());
        }
        self.refuse();
        Err(TOO_LARGE)
    }

    /// Discards all queued commands and watched keys: `DISCARD`, `UNWATCH` and `RESET`.
    pub(super) fn forget(&mut self) {
        *self = Transaction::default();
    }

    /// Handles `WATCH`. If it succeeds, the caller has to read the revision from the replicas.
    pub(super) fn watch<'a>(
        &mut self,
        keys: impl Iterator<Item = &'a [u8]>,
        most: usize,
    ) -> Result<(), &'static str> {
        let new: BTreeSet<&[u8]> = keys.filter(|key| !self.keys.contains(*key)).collect();
        if self.watched.len() + new.iter().map(|key| key.len() + 12).sum::<usize>() >= most {
            self.unwatched();
            return Err("ERR these are more watched keys than this server takes in one transaction");
        }
        self.watching = Some(new.into_iter().map(<[u8]>::to_vec).collect());
        Ok(())
    }

    /// Records that a `WATCH` was refused.
    pub(super) fn unwatched(&mut self) {
        self.watching = None;
        self.unwatched = true;
    }

    /// Completes the pending `WATCH` with the revision that the store had.
    pub(super) fn watched(&mut self, revision: u64) {
        for key in self.watching.take().unwrap_or_default() {
            let _ = self.watched.push(|out| {
                watched(revision, &key, out);
                Ok::<_, ()>(())
            });
            self.keys.insert(key);
        }
    }

    /// Handles `EXEC`: appends the transaction to `out`. In every case it ends the transaction and its watches.
    pub(super) fn execute(&mut self, most: usize, out: &mut Vec<u8>) -> Executed {
        if !self.is_open() {
            return Executed::Refused("ERR EXEC without MULTI");
        }
        let slot = self.slot().unwrap_or_default();
        let Transaction { gathered, watched, unwatched, .. } = core::mem::take(self);
        let OpenTransaction { commands, parts, write, refused, .. } = gathered.unwrap_or_default();
        if refused {
            return Executed::Refused("EXECABORT Transaction discarded because of previous errors.");
        }
        if unwatched {
            return Executed::Refused(
                "EXECABORT Transaction discarded because a WATCH before it was refused.",
            );
        }
        if encoded(&watched, &commands) > most {
            return Executed::Refused(TOO_LARGE);
        }
        let (commands, watched) = (commands.blocks(), watched.blocks());
        if commands.is_empty() && watched.is_empty() {
            return Executed::Written(parts);
        }
        Command::Transaction { watched, commands }.encode(out);
        Executed::Asked(Translation { slot, write, reads: true, form: ReplyForm::Plain }, parts.into())
    }
}
