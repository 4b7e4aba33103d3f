//! What the model of the store leaves open, judged by comparing a store with a changed copy of itself: its limits, its
//! estimates, damaged snapshots, and the rules of release 0.1.0.

use super::STORE;
use seedfast_core::WallTime;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::random::Random;
use seedfast_kv::{Command, Error, Limits, Reply, Store};
use seedfast_scenarios::first_version_with;
use seedfast_scenarios::oracles::model::StoreModel;
use seedfast_scenarios::oracles::{Verdict, broken};

/// Bytes of a reply that are not stored data: its type and a length.
const REPLY_HEADER: usize = 5;

fn check(holds: bool, command: &[u8], what: &str) -> Verdict {
    if holds { Ok(()) } else { broken(STORE, format!("{:?} {what}", Command::decode(command))) }
}

fn reply_to(store: &mut Store, time: WallTime, command: &[u8]) -> Vec<u8> {
    let mut reply = Vec::new();
    store.apply(time, command, &mut reply);
    reply
}

/// Returns a copy that was restored from a snapshot, unless the state exceeds `limits`.
fn restored(store: &Store, limits: Limits) -> Option<Store> {
    let (mut bytes, mut copy) = (Vec::new(), Store::with_limits(limits));
    store.clone().snapshot(&mut bytes);
    copy.restore(&bytes).ok().map(|()| copy)
}

/// Checks that a command was refused only if its result would exceed a limit, and that its reply keeps to the limit.
pub(super) fn judge_limits(store: &Store, time: WallTime, command: &[u8], reply: &[u8]) -> Verdict {
    let (limits, Ok(decoded)) = (store.limits(), Command::decode(command)) else { return Ok(()) };
    let is_list =
        matches!(decoded, Command::MultiGet { .. } | Command::ListRange { .. } | Command::Keys { .. });
    if !matches!(Reply::decode(reply), Ok(Reply::Error(Error::TooLarge | Error::Full))) {
        return check(
            !is_list || reply.len() <= limits.reply + REPLY_HEADER,
            command,
            "exceeds the limit of replies",
        );
    }
    let mut unlimited = store.clone();
    unlimited.configure(&Store::new().settings());
    let length = reply_to(&mut unlimited, time, command).len();
    // Some commands are checked before their effect is known.
    let may_exceed = match decoded {
        Command::Set { key, value, .. } => {
            let has_expired = reply_to_get(&unlimited, key).len() < REPLY_HEADER;
            key.len() > limits.key || value.len() > limits.value || has_expired
        }
        Command::MultiSet { pairs } => {
            store.bytes() + command.len() + REPLY_HEADER * pairs.len() > limits.total
        }

        Command::PushRight { elements, .. } => elements.iter().any(|element| element.len() > limits.value),
        Command::MultiGet { keys } => length + REPLY_HEADER * keys.len() > limits.reply,
        _ => is_list && length > limits.reply + REPLY_HEADER,
    };
    check(may_exceed || restored(&unlimited, limits).is_none(), command, "is refused although it fits")
}

fn reply_to_get(store: &Store, key: &[u8]) -> Vec<u8> {
    let mut reply = Vec::new();
    store.answer(&Command::Get { key }, &mut reply);
    reply
}

/// Checks a command that was just applied as a query. A read must have the same reply, which depends on a `later` time
/// exactly if the model says so, and whose size is estimated well enough for the server to bound its memory.
pub(super) fn judge_query(
    store: &Store,
    model: &StoreModel,
    later: WallTime,
    command: &[u8],
    applied: &[u8],
) -> Verdict {
    let mut reply = Vec::new();
    store.query(command, &mut reply);
    check(store.version_of(command) == first_version_with(command), command, "is given the wrong version")?;
    let has_work = model.expiries().any(|at| at <= later);
    check(store.is_outdated(later, None) || !has_work, command, "leaves an expiry that is not reported")?;
    if !Command::decode(command).is_ok_and(|command| command.is_read_only()) {
        return check(
            matches!(Reply::decode(&reply), Ok(Reply::Error(Error::NotAQuery))),
            command,
            "is served as a query",
        );
    }
    check(reply == applied, command, "has another reply as a query")?;
    let is_stale = model.is_stale(later, command);
    check(
        store.is_outdated(later, Some(command)) == is_stale,
        command,
        "depends on the time otherwise than reported",
    )?;
    // Values of up to 256 bytes are not estimated, and a command needs 6 bytes to name one.
    let unestimated = command.len() * if store.reply_size(command) == 0 { 44 } else { 16 };
    check(
        reply.len() <= store.reply_size(command) + unestimated,
        command,
        "has a much longer reply than estimated",
    )
}

/// Checks that a snapshot which is cut, extended or has a flipped bit is refused, and leaves the state as it was.
pub(super) fn judge_damage(store: &mut Store, snapshot: &[u8], random: &mut Random) -> Verdict {
    let (mut damaged, at, digest) =
        (snapshot.to_vec(), random.below(snapshot.len() as u64) as usize, store.digest());
    match random.below(4) {
        0 => damaged.truncate(at),
        1 => damaged.push(0),
        _ => damaged[at] ^= 1 << random.below(8),
    }
    if store.restore(&damaged).is_ok() || store.digest() != digest {
        return broken(
            STORE,
            format!("a snapshot of {} bytes takes effect although it is damaged", damaged.len()),
        );
    }
    Ok(())
}

/// A store of release 0.1.0 beside a new one. Before and after its migration, only revisions and sizes may differ.
pub(super) struct LegacyPair {
    legacy: Store,
    current: Store,
    is_upgraded: bool,
}

impl LegacyPair {
    pub(super) fn new() -> Self {
        LegacyPair { legacy: Store::legacy(Limits::DEFAULT), current: Store::new(), is_upgraded: false }
    }

    pub(super) fn execute(&mut self, time: WallTime, command: &[u8], random: &mut Random) -> Verdict {
        if !self.is_upgraded && random.below(200) == 0 {
            self.is_upgraded = true;
            // Otherwise the slot with the settings was lost, and the first newer command migrates the store.
            if random.below(2) == 0 {
                self.legacy.migrate();
            }
        }
        if uses_revisions(command) || !self.is_upgraded && first_version_with(command) > 1 {
            return Ok(());
        }
        let is_same = reply_to(&mut self.legacy, time, command) == reply_to(&mut self.current, time, command);
        check(is_same, command, "has another reply in a legacy store")?;
        let is_counted = self.legacy.bytes() + 17 * self.legacy.len() == self.current.bytes();
        check(is_counted && self.legacy.is_legacy(), command, "is not measured as in release 0.1.0")?;
        if random.below(30) == 0 {
            let copy = restored(&self.legacy, Limits::DEFAULT)
                .filter(|copy| copy.digest() == self.legacy.digest() && copy.audit());
            check(copy.is_some(), command, "leaves a legacy store that its snapshot does not restore")?;
            self.legacy = copy.unwrap_or_default();
        }
        Ok(())
    }
}

fn uses_revisions(command: &[u8]) -> bool {
    match Command::decode(command) {
        Ok(Command::Transaction { watched, commands }) => {
            !watched.is_empty() || commands.iter().any(uses_revisions)
        }
        command => matches!(command, Ok(Command::Revision)),
    }
}
