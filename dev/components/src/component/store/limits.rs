//! Moves each limit to the size that a command needs: the command must have its usual effect there, and must be refused
//! one byte below. Random commands would seldom meet a fixed limit exactly.

use super::driver::{StoreDriver, draw_keys, encoded, require, require_equal, transaction};
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::random::Random;
use seedfast_kv::{Command, Error, Limits, Reply, ScanCursor, Store};
use seedfast_scenarios::oracles::Verdict;

/// The bytes that an item of a reply counts for in addition to its content.
pub(super) const ITEM: usize = 5;
/// The bytes that a key counts for in addition to its name and its value.
const ENTRY: usize = 17;
/// The size of commands and values up to which a store saves the lookups of an estimate.
const UNESTIMATED: usize = 256;

/// Returns the size of the stored data in a reply.
fn stored_size(command: &Command<'_>, reply: &Reply<'_>) -> usize {
    let size = |items: &[Option<&[u8]>]| items.iter().map(|item| ITEM + item.map_or(0, <[u8]>::len)).sum();
    match (command, reply) {
        (Command::Type { .. }, _) => 0,
        (Command::Scan { .. }, Reply::List(items)) => size(&items[1..]),
        (_, Reply::List(items)) => size(items),
        (_, Reply::Bytes(bytes)) => bytes.len(),
        _ => 0,
    }
}

/// Returns the lowest limit of replies that permits `reply`.
fn needed_for_reply(command: &Command<'_>, reply: &Reply<'_>) -> usize {
    match (command, reply) {
        (Command::Transaction { commands, .. }, Reply::Several(replies)) => {
            let parts = commands.iter().flat_map(Command::decode).zip(replies);
            let sizes = parts.map(|(part, reply)| stored_size(&part, reply)).enumerate();
            // Replies without stored data may exceed the limit.
            let ends = sizes.filter(|(_, size)| *size > 0).map(|(index, size)| {
                let mut earlier = Vec::new();
                Reply::Several(replies[..index].to_vec()).encode(&mut earlier);
                earlier.len() + size_of::<u32>() + size
            });
            ends.max().unwrap_or(0)
        }
        (_, Reply::List(_)) => stored_size(command, reply),
        _ => 0,
    }
}

/// Returns the lowest limits on stored data that permit a command. They are 0 for reads and removals.
fn needed_for_state(command: &Command<'_>, before: &Store, after: &StoreDriver) -> Limits {
    let none = Limits { key: 0, value: 0, list: 0, reply: 0, total: 0 };
    let total = if after.store.digest() == before.digest() { 0 } else { after.store.bytes() };
    match *command {
        Command::Set { key, value, .. } => Limits { key: key.len(), value: value.len(), total, ..none },
        Command::IncrementBy { key, .. } => Limits { key: key.len(), total, ..none },
        Command::Append { key, .. } => {
            let value = after.query(&encoded(Command::Get { key })).len() - ITEM;
            Limits { key: key.len(), value, total, ..none }
        }
        Command::PushRight { key, elements } => {
            let all = after.query(&encoded(Command::ListRange { key, start: 0, stop: -1 }));
            let Ok(Reply::List(all)) = Reply::decode(&all) else { return none };
            let list = all.iter().flatten().map(|element| size_of::<u32>() + element.len()).sum();
            let value = elements.iter().map(<[u8]>::len).max().unwrap_or(0);
            Limits { key: key.len(), value, list, total, ..none }
        }
        // Every key counts as a new one.
        Command::MultiSet { pairs } => {
            pairs.pairs().fold(Limits { total: before.bytes(), ..none }, |most, (key, value)| Limits {
                key: most.key.max(key.len()),
                value: most.value.max(value.len()),
                total: most.total + ENTRY + key.len() + value.len(),
                ..most
            })
        }
        Command::Expire { .. } if after.store.len() == before.len() => Limits { total, ..none },
        _ => none,
    }
}

/// Returns the limits in which one of those on stored data is lower by a byte, each with the error that it causes.
pub(super) fn one_byte_below(limits: Limits) -> impl Iterator<Item = (Limits, Error)> {
    let lowered = [
        limits.key.checked_sub(1).map(|key| (Limits { key, ..limits }, Error::TooLarge)),
        limits.value.checked_sub(1).map(|value| (Limits { value, ..limits }, Error::TooLarge)),
        limits.list.checked_sub(1).map(|list| (Limits { list, ..limits }, Error::TooLarge)),
        limits.total.checked_sub(1).map(|total| (Limits { total, ..limits }, Error::Full)),
    ];
    lowered.into_iter().flatten()
}

/// Applies a command to copies of a store whose limits just permit it, and to copies whose limits just do not.
pub(super) fn judge_edges(before: &StoreDriver, bytes: &[u8]) -> Verdict {
    let under = |limits| {
        let mut copy = before.clone();
        copy.set_limits(limits);
        (copy.apply(bytes), copy)
    };
    let (usual, after) = under(Limits::DEFAULT);
    let (Ok(command), Ok(reply)) = (Command::decode(bytes), Reply::decode(&usual)) else { return Ok(()) };
    // A set needs room even if its deadline has passed, which the state does not show.
    let is_gone = |key| Reply::decode(&after.query(&encoded(Command::Get { key }))) == Ok(Reply::Nil);
    if matches!(reply, Reply::Error(_)) || matches!(command, Command::Set { key, .. } if is_gone(key)) {
        return Ok(());
    }
    let judge = |limits, right: &Reply<'_>, state: &Store| {
        let (reply, copy) = under(limits);
        let (found, right) =
            ((Reply::decode(&reply), copy.store.digest()), (Ok(right.clone()), state.digest()));
        require_equal(format_args!("reply and digest after {command:?} with {limits:?}"), found, right)
    };
    let is_transaction = matches!(command, Command::Transaction { .. });
    let state =
        if is_transaction { Limits::DEFAULT } else { needed_for_state(&command, &before.store, &after) };
    let needed = Limits { reply: needed_for_reply(&command, &reply), ..state };
    judge(needed, &reply, &after.store)?;
    if !is_transaction {
        one_byte_below(needed)
            .try_for_each(|(lower, error)| judge(lower, &Reply::Error(error), &before.store))?;
    }
    let Some(lower) = needed.reply.checked_sub(1).map(|reply| Limits { reply, ..needed }) else {
        return Ok(());
    };
    if is_transaction || matches!(command, Command::Scan { .. }) {
        require(under(lower).0 != usual, "a transaction or a page exceeds the limit of replies")
    } else {
        judge(lower, &Reply::Error(Error::TooLarge), &before.store)
    }
}

/// Checks the estimates by which a server bounds the memory of replies. Keys of one length make them exact.
pub(super) fn estimates(random: &mut Random) -> Verdict {
    let length = 8 + random.below(9) as usize;
    let (keys, value) = (draw_keys(random, 5, length), vec![b'v'; UNESTIMATED + random.below(2) as usize]);
    let mut driver = StoreDriver::with_keys(&keys, &value);
    let (key, count) = (keys[0].as_slice(), 1 + random.below(8) as u32);
    let get = Command::Get { key };
    let scan = Command::Scan { cursor: ScanCursor::new(0), count, pattern: b"*", kind: None };
    let unpadded = encoded(Command::MultiGet { keys: [key, b""][..].into() }).len();
    let padding = vec![b'.'; UNESTIMATED + random.below(2) as usize - unpadded];
    let padded = [key, &padding];
    let reads = [get, Command::MultiGet { keys: padded[..].into() }, scan, Command::Keys { pattern: b"*" }];
    let mut sum = 0;
    for read in reads {
        let bytes = encoded(read);
        let size = Reply::decode(&driver.query(&bytes)).map_or(0, |reply| stored_size(&read, &reply));
        let lists_keys = matches!(read, Command::Scan { .. } | Command::Keys { .. });
        let right = if lists_keys || value.len().max(bytes.len()) > UNESTIMATED { size } else { 0 };
        require_equal(format_args!("the estimate of {read:?}"), driver.store.reply_size(&bytes), right)?;
        sum += size;
    }
    let all = transaction(None, &reads);
    require_equal("the estimate of a read-only transaction", driver.store.reply_size(&all), sum)?;
    let doubling = transaction(None, &[Command::Append { key, suffix: &value }, get]);
    let is_covered = driver.store.reply_size(&doubling) >= 2 * value.len();
    require(is_covered, "the estimate of a transaction leaves out what it writes and then reads")?;
    driver.set_limits(Limits { reply: sum - 1, ..Limits::DEFAULT });
    driver.store.configure(b"invalid settings are ignored");
    require_equal("the estimate of a reply above the limit", driver.store.reply_size(&all), sum - 1)
}

/// The quota rests on the reported growth: it covers what a longer value adds, and a shorter one is free (I48).
pub(super) fn growth_of_overwrites(random: &mut Random) -> Verdict {
    let mut driver = StoreDriver::new(Store::new());
    for _ in 0..12 {
        let value = vec![b'v'; random.below(200) as usize];
        let pair = [b"key", &value[..]];
        let commands = [Command::set(b"key", &value), Command::MultiSet { pairs: pair[..].into() }];
        let command = encoded(commands[random.below(2) as usize]);
        let (before, reported) = (driver.store.bytes(), driver.store.growth(&command).unwrap_or(0));
        driver.apply(&command);
        let added = driver.store.bytes().saturating_sub(before) as u64;
        require(reported >= added, "a value adds more than its reported growth")?;
        require(added > 0 || reported == 0, "a value that adds nothing has a growth")?;
    }
    Ok(())
}
