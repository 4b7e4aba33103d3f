//! A minimal model of the store's commands. It checks [`Store`](seedfast_kv::Store) independently.
//!
//! The copy that executes the log is a store like those of the replicas, so it would share any mistake in the meaning
//! of a command. This model shares only the decoder of commands. It has no limits: a command that a store refuses
//! because of its size changes nothing here either. Every change of a key counts as one revision.

mod clocks;
mod scan;
#[cfg(test)]
mod tests;

use clocks::{ModelClocks, ModelDeadline};
use seedfast_core::WallTime;
use seedfast_core::checksum::xxh3_64;
use seedfast_core::machine::TimeStep;
use seedfast_kv::command::{Command, Condition};
use seedfast_kv::{ExpireIf, Expiry};
use seedfast_sim::{BTreeMap, BTreeSet};

#[derive(Clone, Debug, PartialEq, Eq)]
enum ModelValue {
    Text(Vec<u8>),
    List(Vec<Vec<u8>>),
}

/// All keys and their values.
#[derive(Clone, Debug, Default)]
pub struct StoreModel {
    values: BTreeMap<Vec<u8>, ModelValue>,
    /// The number of changes so far. `changed` holds, for each key that was ever set, the number of its last change.
    pub revision: u64,
    changed: BTreeMap<Vec<u8>, u64>,
    /// The number of the last change that removed a key.
    last_removal: u64,
    /// The number of each key's last removal by a command, also if the key exists again.
    #[cfg(test)]
    removals: BTreeMap<Vec<u8>, u64>,
    pub(super) clocks: ModelClocks,
    deadlines: BTreeMap<Vec<u8>, ModelDeadline>,
    /// The timestamp of the last slot.
    time: Option<WallTime>,
    /// The most expired keys that a store may not have freed yet. They count for its size, and not yet for its revision.
    pub(super) backlog: usize,
    /// Whether release 0.1.0 created the store, so that only keys and values count for its size.
    pub(super) is_legacy: bool,
    /// Whether such a store has yet to be migrated, and counts no revisions.
    pub(super) lacks_revisions: bool,
}

/// Number of expired keys that each slot has to free (`docs/operating/commands.md`).
const FREED_IN_A_SLOT: usize = 1_024;

const NIL: &[u8] = &[0];
const OK: &[u8] = &[1];
const NOT_SWAPPED: &[u8] = &[5];
const ABORTED: &[u8] = &[8];
const WRONG_TYPE: &[u8] = &[6, 1];
const NOT_AN_INTEGER: &[u8] = &[6, 2];
const OVERFLOW: &[u8] = &[6, 3];
/// The replies to a command that is refused because of the size of a key, a value or the reply, or because the store is
/// full.
pub(super) const REFUSED: [&[u8]; 2] = [&[6, 5], &[6, 6]];
const SEVERAL: u8 = 7;

fn integer(number: i64) -> Vec<u8> {
    [&[2], &number.to_le_bytes()[..]].concat()
}

fn count(number: usize) -> Vec<u8> {
    integer(number as i64)
}

fn block(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_le_bytes(), bytes].concat()
}

fn text(bytes: &[u8]) -> Vec<u8> {
    [vec![3], block(bytes)].concat()
}

fn digest(text: &[u8]) -> Vec<u8> {
    format!("{:016x}", xxh3_64(text)).into_bytes()
}

fn list<'a>(items: impl ExactSizeIterator<Item = Option<&'a [u8]>>) -> Vec<u8> {
    let mut reply = [&[4], &(items.len() as u32).to_le_bytes()[..]].concat();
    for item in items {
        match item {
            None => reply.push(0),
            Some(item) => {
                reply.push(1);
                reply.extend(block(item));
            }
        }
    }
    reply
}

impl StoreModel {
    /// Executes an encoded command and compares the result with `reply`, the store's reply.
    ///
    /// # Errors
    /// The correct reply, if `reply` differs from it.
    pub fn execute(&mut self, command: &[u8], reply: &[u8]) -> Result<(), Vec<u8>> {
        let Ok(command) = Command::decode(command) else { return Ok(()) };
        if REFUSED.contains(&reply) {
            return Ok(());
        }
        let right = match command {
            Command::Transaction { watched, commands } => {
                let watched: Vec<(u64, &[u8])> = watched.iter().filter_map(watched_key).collect();
                // Without revisions, a store cannot show that a key is unchanged.
                let has_changed = |(since, key): &(u64, &[u8])| {
                    self.lacks_revisions || self.changed.get(*key).is_some_and(|at| at > since)
                };
                if watched.iter().any(has_changed) {
                    return if reply == ABORTED { Ok(()) } else { Err(ABORTED.into()) };
                }
                // A store need not record exactly when a key was removed, so it may abort a transaction that watches an
                // absent key if any key was removed since.
                let is_in_doubt = |(since, key): &(u64, &[u8])| {
                    *since < self.last_removal && !self.values.contains_key(*key)
                };
                if reply == ABORTED && watched.iter().any(is_in_doubt) {
                    return Ok(());
                }
                let replies = parts(reply).filter(|replies| replies.len() == commands.len());
                let Some(replies) = replies else { return Err(vec![SEVERAL]) };
                return commands.iter().zip(replies).try_for_each(|(part, reply)| self.execute(part, reply));
            }
            Command::Scan { cursor, count, pattern, kind } => {
                self.page(cursor.number(), count, pattern, kind, reply)
            }
            Command::Count if (0..=self.backlog).any(|left| reply == count(self.values.len() + left)) => {
                return Ok(());
            }
            Command::Revision
                if (0..=self.backlog).any(|left| reply == integer(self.revision as i64 - left as i64)) =>
            {
                return Ok(());
            }
            command => self.answer(&command).unwrap_or_else(|error| error),
        };
        if right == reply { Ok(()) } else { Err(right) }
    }

    fn text(&self, key: &[u8]) -> Result<Option<&Vec<u8>>, Vec<u8>> {
        match self.values.get(key) {
            None => Ok(None),
            Some(ModelValue::Text(text)) => Ok(Some(text)),
            Some(ModelValue::List(_)) => Err(WRONG_TYPE.into()),
        }
    }

    fn list(&self, key: &[u8]) -> Result<&[Vec<u8>], Vec<u8>> {
        match self.values.get(key) {
            None => Ok(&[]),
            Some(ModelValue::List(list)) => Ok(list),
            Some(ModelValue::Text(_)) => Err(WRONG_TYPE.into()),
        }
    }

    fn put(&mut self, key: &[u8], value: ModelValue) {
        self.values.insert(key.to_vec(), value);
        self.note_change(key);
    }

    fn remove(&mut self, key: &[u8]) -> bool {
        self.deadlines.remove(key);
        let was_there = self.values.remove(key).is_some();
        if was_there {
            self.note_change(key);
            self.last_removal = self.revision;
            #[cfg(test)]
            self.removals.insert(key.to_vec(), self.revision);
        }
        was_there
    }

    /// Begins a slot that states no elapsed time.
    pub fn advance(&mut self, time: WallTime) {
        self.expire(time, ModelClocks { steady: time.0, wall: None });
    }

    /// Begins a slot with elapsed time. The clocks of a store without deadlines start anew, which affects their rounding.
    pub(super) fn advance_by(&mut self, time: WallTime, step: TimeStep, has_deadlines: bool) {
        let anew = ModelClocks {
            steady: step.wall.unwrap_or(time).0,
            wall: Some(step.wall.map_or(0, |wall| wall.0)),
        };
        self.expire(time, if has_deadlines { self.clocks.after(step) } else { anew });
    }

    /// Sets the time and removes the keys that have expired. The store may remove them in another order, so each counts
    /// as changed by the first of these revisions.
    fn expire(&mut self, time: WallTime, clocks: ModelClocks) {
        self.clocks = clocks;
        let first = self.revision + 1;
        for (key, _) in self.deadlines.extract_if(.., |_, deadline| clocks.has_passed(*deadline)) {
            self.values.remove(&key);
            self.changed.insert(key, first);
            self.revision += 1;
            self.last_removal = self.revision;
            self.backlog += 1;
        }
        if self.time.replace(time) != Some(time) {
            self.backlog = self.backlog.saturating_sub(FREED_IN_A_SLOT);
        }
    }

    /// Number of keys that have not expired.
    pub(super) fn len(&self) -> usize {
        self.values.len()
    }

    /// Whether a read that was sent at `time` must not be served from this state, because it would show a key that has
    /// expired by then, or more time to live than is left.
    pub fn is_stale(&self, time: WallTime, read: &[u8]) -> bool {
        let now = self.clocks.at(time);
        let has_expired =
            |key: &[u8]| self.deadlines.get(key).is_some_and(|deadline| now.has_passed(*deadline));
        match Command::decode(read) {
            Ok(Command::TimeToLive { key, .. }) => {
                let is_shorter = |deadline| now.time_to_live(deadline) < self.clocks.time_to_live(deadline);
                has_expired(key) || self.deadlines.get(key).copied().is_some_and(is_shorter)
            }
            Ok(
                Command::Get { key }
                | Command::StringLength { key }
                | Command::Type { key }
                | Command::Digest { key },
            ) => has_expired(key),
            Ok(Command::ListLength { key } | Command::ListRange { key, .. }) => has_expired(key),
            Ok(Command::Exists { keys } | Command::MultiGet { keys }) => keys.iter().any(has_expired),
            Ok(Command::Count | Command::Revision | Command::Keys { .. } | Command::Scan { .. }) => {
                self.deadlines.values().any(|deadline| now.has_passed(*deadline))
            }
            Ok(Command::Transaction { watched, commands }) => {
                watched.iter().filter_map(watched_key).any(|(_, key)| has_expired(key))
                    || commands.iter().any(|part| self.is_stale(time, part))
            }
            _ => false,
        }
    }

    /// The times at which keys expire.
    pub fn expiries(&self) -> impl Iterator<Item = WallTime> {
        let expiries = self.deadlines.values().filter_map(|deadline| self.clocks.expiry(*deadline));
        expiries.collect::<BTreeSet<_>>().into_iter()
    }

    /// The deadline of a key before and after `expiry`.
    fn deadlines_of(&self, key: &[u8], expiry: Expiry) -> (Option<ModelDeadline>, Option<ModelDeadline>) {
        let old = self.deadlines.get(key).copied();
        match expiry {
            Expiry::Never => (old, None),
            Expiry::Keep => (old, old),
            Expiry::After(millis) => (old, Some(self.clocks.relative(millis))),
            Expiry::At(millis) => (old, Some(self.clocks.absolute(millis))),
        }
    }

    fn set_deadline(&mut self, key: &[u8], deadline: Option<ModelDeadline>) {
        match deadline {
            Some(deadline) if self.clocks.has_passed(deadline) => {
                self.remove(key);
                return;
            }
            Some(deadline) => self.deadlines.insert(key.to_vec(), deadline),
            None => self.deadlines.remove(key),
        };
        self.note_change(key);
    }

    /// Replaces a value. Another deadline is a second change.
    fn set(&mut self, key: &[u8], value: &[u8], expiry: Expiry) {
        self.put(key, ModelValue::Text(value.to_vec()));
        let (old, new) = self.deadlines_of(key, expiry);
        if new != old {
            self.set_deadline(key, new);
        }
    }

    fn note_change(&mut self, key: &[u8]) {
        self.revision += u64::from(!self.lacks_revisions);
        self.changed.insert(key.to_vec(), self.revision);
    }

    /// The size of all entries in a snapshot: for each entry its key, its value and 17 bytes, and 4 bytes for each
    /// element of a list and 8 for a deadline.
    pub fn bytes(&self) -> usize {
        let size = |value: &ModelValue| match value {
            ModelValue::Text(text) => text.len(),
            ModelValue::List(list) => list.iter().map(|item| item.len() + 4).sum(),
        };
        let overhead = if self.is_legacy { 0 } else { 17 };
        self.values.iter().map(|(key, value)| overhead + key.len() + size(value)).sum::<usize>()
            + 8 * self.deadlines.len()
    }

    fn holds(&self, key: &[u8], condition: Condition<'_>) -> Result<bool, Vec<u8>> {
        Ok(match condition {
            Condition::Always => true,
            Condition::IfAbsent => !self.values.contains_key(key),
            Condition::IfPresent => self.values.contains_key(key),
            Condition::IfEqual(other) => self.text(key)?.is_some_and(|text| text == other),
            Condition::IfNotEqual(other) => !self.holds(key, Condition::IfEqual(other))?,
            Condition::IfDigestEqual(other) => {
                self.text(key)?.is_some_and(|text| digest(text) == other.to_ascii_lowercase())
            }
            Condition::IfDigestNotEqual(other) => !self.holds(key, Condition::IfDigestEqual(other))?,
        })
    }

    fn answer(&mut self, command: &Command<'_>) -> Result<Vec<u8>, Vec<u8>> {
        let or_nil = |found: Option<&Vec<u8>>| found.map_or(NIL.to_vec(), |found| text(found));
        Ok(match *command {
            Command::Get { key } => or_nil(self.text(key)?),
            Command::Digest { key } => or_nil(self.text(key)?.map(|text| digest(text)).as_ref()),
            Command::DeleteIf { key, condition } => {
                integer((self.holds(key, condition)? && self.remove(key)).into())
            }
            Command::Take { key } => {
                let old = or_nil(self.text(key)?);
                self.remove(key);
                old
            }
            Command::Set { key, value, condition, return_old, expiry } => {
                let old = if return_old { self.text(key)?.cloned() } else { None };
                let is_set = self.holds(key, condition)?;
                if is_set {
                    self.set(key, value, expiry);
                }
                match (return_old, is_set) {
                    (true, _) => or_nil(old.as_ref()),
                    (false, true) => OK.into(),
                    (false, false) => NOT_SWAPPED.into(),
                }
            }
            Command::Delete { keys } => count(keys.iter().filter(|key| self.remove(key)).count()),
            Command::Exists { keys } => {
                count(keys.iter().filter(|key| self.values.contains_key(*key)).count())
            }
            Command::IncrementBy { key, by } => {
                let old = match self.text(key)? {
                    None => 0,
                    Some(old) => {
                        let number = std::str::from_utf8(old).ok().and_then(|old| old.parse::<i64>().ok());
                        // Redis does not accept `+1` and `007` as integers.
                        let number = number.filter(|number| number.to_string().as_bytes() == old);
                        number.ok_or(NOT_AN_INTEGER)?
                    }
                };
                let sum = old.checked_add(by).ok_or(OVERFLOW)?;
                self.put(key, ModelValue::Text(sum.to_string().into_bytes()));
                integer(sum)
            }
            Command::Append { key, suffix } => {
                let whole = [self.text(key)?.map_or(&[][..], Vec::as_slice), suffix].concat();
                let length = whole.len();
                self.put(key, ModelValue::Text(whole));
                count(length)
            }
            Command::StringLength { key } => count(self.text(key)?.map_or(0, Vec::len)),
            Command::PushRight { key, elements } => {
                self.list(key)?;
                let mut whole = match self.values.remove(key) {
                    Some(ModelValue::List(list)) => list,
                    _ => Vec::new(),
                };
                whole.extend(elements.iter().map(<[u8]>::to_vec));
                let length = whole.len();
                self.put(key, ModelValue::List(whole));
                count(length)
            }
            Command::ListRange { key, start, stop } => {
                let all = self.list(key)?;
                let place =
                    |index: i64| if index < 0 { index.saturating_add(all.len() as i64) } else { index };
                let within = place(start)..=place(stop);
                let some = all.iter().zip(0..).filter(|(_, index)| within.contains(index));
                let some: Vec<_> = some.map(|(item, _)| Some(item.as_slice())).collect();
                list(some.into_iter())
            }
            Command::ListLength { key } => count(self.list(key)?.len()),
            Command::MultiGet { keys } => {
                let found = keys.iter().map(|key| self.text(key).ok().flatten().map(Vec::as_slice));
                list(found.collect::<Vec<_>>().into_iter())
            }
            Command::MultiSet { pairs } => {
                let all: Vec<&[u8]> = pairs.iter().collect();
                all.chunks(2).for_each(|pair| self.set(pair[0], pair[1], Expiry::Never));
                OK.into()
            }
            Command::Expire { key, expiry, condition } => {
                let (old, new) = self.deadlines_of(key, expiry);
                let left = |deadline: Option<_>| deadline.map_or(i64::MAX, |at| self.clocks.time_to_live(at));
                let order = match (new, old) {
                    (Some(ModelDeadline::Wall(new)), Some(ModelDeadline::Both(old))) => new.cmp(&old),
                    _ => left(new).cmp(&left(old)),
                };
                let holds = match condition {
                    ExpireIf::Always => true,
                    ExpireIf::Persistent => old.is_none(),
                    ExpireIf::Volatile => old.is_some(),
                    ExpireIf::Later => order.is_gt(),
                    ExpireIf::Earlier => order.is_lt(),
                    ExpireIf::VolatileAndEarlier => old.is_some() && order.is_lt(),
                };
                let is_set = holds && self.values.contains_key(key);
                if is_set {
                    self.set_deadline(key, new);
                }
                integer(is_set.into())
            }
            Command::TimeToLive { key, in_seconds } => integer(match self.deadlines.get(key) {
                Some(deadline) if in_seconds => (self.clocks.time_to_live(*deadline) + 500) / 1_000,
                Some(deadline) => self.clocks.time_to_live(*deadline),
                None if self.values.contains_key(key) => -1,
                None => -2,
            }),
            Command::Count => count(self.values.len()),
            Command::Type { key } => text(match self.values.get(key) {
                None => b"none",
                Some(ModelValue::Text(_)) => b"string",
                Some(ModelValue::List(_)) => b"list",
            }),
            Command::Revision => integer(self.revision as i64),
            Command::Keys { pattern } => self.keys(pattern),
            Command::Flush => {
                // All keys are removed in one change.
                self.revision += u64::from(!self.values.is_empty());
                self.changed
                    .extend(std::mem::take(&mut self.values).into_keys().map(|key| (key, self.revision)));
                self.deadlines.clear();
                self.last_removal = self.revision;
                OK.into()
            }
            // These are judged in `execute`.
            Command::Transaction { .. } | Command::Scan { .. } => Vec::new(),
        })
    }
}

/// Decodes the revision and the key of a watched block.
fn watched_key(block: &[u8]) -> Option<(u64, &[u8])> {
    let (revision, key) = block.split_first_chunk()?;
    Some((u64::from_le_bytes(*revision), key))
}

/// Splits the reply of a transaction into the replies of its commands.
fn parts(reply: &[u8]) -> Option<Vec<&[u8]>> {
    let number = |bytes: &[u8]| Some(u32::from_le_bytes(bytes.get(..4)?.try_into().ok()?) as usize);
    let mut rest = reply.strip_prefix(&[SEVERAL])?;
    let mut parts = Vec::new();
    let expected = number(rest)?;
    rest = &rest[4..];
    while !rest.is_empty() {
        let end = 4 + number(rest)?;
        parts.push(rest.get(4..end)?);
        rest = &rest[end..];
    }
    (parts.len() == expected).then_some(parts)
}
