//! I49: from version 4 on, a transaction is refused as a whole exactly if a write of it would exceed a limit.
//! Under earlier versions only that part is refused, because their logs have to keep their meaning (I38).

use super::{Verdict, broken};
use seedfast_core::machine::ChunkedMachine;
use seedfast_kv::{Command, Error, Reply, Store};

const FULL: Reply<'_> = Reply::Error(Error::Full);

/// Judges the reply that `store` has just given under `version`. Expired keys in a `backlog` may count for its size.
pub fn judge_space(store: &Store, version: u8, backlog: usize, command: &[u8], reply: &[u8]) -> Verdict {
    let Ok(command @ Command::Transaction { commands, .. }) = Command::decode(command) else { return Ok(()) };
    let is_refused_write = |(reply, part): (&Reply<'_>, &[u8])| {
        matches!(reply, Reply::Error(Error::Full | Error::TooLarge))
            && Command::decode(part).is_ok_and(|part| !part.is_read_only())
    };
    match Reply::decode(reply) {
        Ok(Reply::Several(parts))
            if version >= 4 && parts.iter().zip(commands.iter()).any(is_refused_write) =>
        {
            broken("I49", format!("a limit splits a transaction: {parts:?}"))
        }
        Ok(Reply::Error(Error::Full | Error::TooLarge)) if version < 4 => {
            broken("I38", format!("a whole transaction is refused in version {version}"))
        }
        Ok(Reply::Error(Error::Full | Error::TooLarge)) if backlog == 0 && fits(store, &command) => {
            broken("I49", format!("{command:?} is refused although each of its commands fits"))
        }
        _ => Ok(()),
    }
}

/// Whether no part of a transaction reaches a limit if they are executed one by one.
fn fits(store: &Store, transaction: &Command<'_>) -> bool {
    let (mut copy, mut reply) = (store.clone(), Vec::new());
    copy.set_version(3);
    copy.execute(transaction, &mut reply);
    let Ok(Reply::Several(parts)) = Reply::decode(&reply) else { return true };
    !parts.contains(&FULL) && !parts.contains(&Reply::Error(Error::TooLarge))
}
