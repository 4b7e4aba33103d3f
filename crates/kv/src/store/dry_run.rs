//! Finds out whether a write of a transaction would exceed a limit, before any is executed (I49).
//!
//! The dry run follows the sizes of the entries and borrows their strings, because copies of large values would stall
//! all replicas at once. Each command makes the same checks as when it is executed.

use super::size::DIGITS;
use super::{Store, fits, room};
use crate::blocks::Blocks;
use crate::command::{Command, Condition};
use crate::expiry::NEVER;
use crate::integer::{self, Decimal};
use crate::reply::Error;
use crate::table::deadline_size;
use crate::value::StoredValue;
use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

impl Store {
    /// # Errors
    /// That of the first write among `commands` that would exceed a limit.
    pub(super) fn check_limits(&self, commands: Blocks<'_>) -> Result<(), Error> {
        let mut run = DryRun {
            store: self,
            entries: BTreeMap::new(),
            is_flushed: false,
            used: self.bytes(),
            replied: 0,
        };
        commands.iter().flat_map(Command::decode).try_for_each(|command| match run.execute(command) {
            Err(error @ (Error::Full | Error::TooLarge)) => Err(error),
            _ => Ok(()),
        })
    }
}

/// An entry as the earlier commands would leave it.
struct DryEntry<'a> {
    /// The beginning of a string, or `None` for a list.
    front: Option<&'a [u8]>,
    appended: Vec<u8>,
    size: usize,
    deadline: i64,
}

impl<'a> DryEntry<'a> {
    fn string(text: &'a [u8], deadline: i64) -> Self {
        DryEntry { front: Some(text), appended: Vec::new(), size: text.len(), deadline }
    }

    fn list(size: usize, deadline: i64) -> Self {
        DryEntry { front: None, appended: Vec::new(), size, deadline }
    }

    fn text_len(&self) -> Result<usize, Error> {
        self.front.map(|_| self.size).ok_or(Error::WrongType)
    }

    /// Copies a string that was appended to, so it is only for commands that read all of it anyway.
    fn text(&self) -> Result<Cow<'a, [u8]>, Error> {
        let front = self.front.ok_or(Error::WrongType)?;
        Ok(if self.appended.is_empty() { front.into() } else { [front, &self.appended[..]].concat().into() })
    }
}

struct DryRun<'a> {
    store: &'a Store,
    /// The keys that the writes have named so far.
    entries: BTreeMap<&'a [u8], Option<DryEntry<'a>>>,
    is_flushed: bool,
    /// The size of the store. It includes expired entries: the real commands may free some, which only leaves more room.
    used: usize,
    /// The bytes of stored data in the replies of the writes.
    replied: usize,
}

impl<'a> DryRun<'a> {
    fn execute(&mut self, command: Command<'a>) -> Result<(), Error> {
        let (limits, clocks) = (self.store.limits, self.store.table.clocks);
        match command {
            Command::Set { key, value, condition, return_old, expiry } => {
                fits(key.len(), limits.key)?;
                fits(value.len(), limits.value)?;
                if return_old {
                    self.reply_with(key)?;
                }
                if self.holds(key, condition)? {
                    let deadline = clocks.deadline(expiry, self.deadline(key).unwrap_or(NEVER));
                    self.put(key, DryEntry::string(value, deadline))?;
                }
            }
            Command::MultiSet { pairs } => {
                self.store.check_pairs(pairs, self.used)?;
                pairs.pairs().try_for_each(|(key, value)| self.put(key, DryEntry::string(value, NEVER)))?;
            }
            Command::IncrementBy { key, by } => {
                fits(key.len(), limits.key)?;
                let old = match self.entry(key) {
                    Some(entry) if entry.text_len()? > DIGITS => return Err(Error::NotAnInteger),
                    Some(entry) => integer::parse(&entry.text()?).ok_or(Error::NotAnInteger)?,
                    None => 0,
                };
                let appended = Decimal::new(old.checked_add(by).ok_or(Error::Overflow)?).as_bytes().to_vec();
                let deadline = self.deadline(key).unwrap_or(NEVER);
                self.put(
                    key,
                    DryEntry { size: appended.len(), appended, ..DryEntry::string(b"", deadline) },
                )?;
            }
            Command::Append { key, suffix } => {
                fits(key.len(), limits.key)?;
                let size = self.entry(key).as_ref().map_or(Ok(0), DryEntry::text_len)? + suffix.len();
                fits(size, limits.value)?;
                let mut entry = self.remove(key).unwrap_or(DryEntry::string(b"", NEVER));
                entry.appended.extend_from_slice(suffix);
                self.put(key, DryEntry { size, ..entry })?;
            }
            Command::PushRight { key, elements } => {
                let grown = self.store.check_elements(key, elements)?;
                if self.entry(key).as_ref().is_some_and(|entry| entry.front.is_some()) {
                    return Err(Error::WrongType);
                }
                let old = self.remove(key).unwrap_or(DryEntry::list(0, NEVER));
                fits(old.size + grown, limits.list)?;
                self.put(key, DryEntry::list(old.size + grown, old.deadline))?;
            }
            Command::Expire { key, expiry, condition } => {
                let Some(old) = self.deadline(key) else { return Ok(()) };
                let deadline = clocks.deadline(expiry, old);
                if clocks.allows(condition, old, deadline)
                    && let Some(entry) = self.remove(key)
                    && !clocks.has_passed(deadline)
                {
                    self.put(key, DryEntry { deadline, ..entry })?;
                }
            }
            Command::Take { key } => {
                self.reply_with(key)?;
                self.remove(key);
            }
            Command::DeleteIf { key, condition } => {
                if self.holds(key, condition)? {
                    self.remove(key);
                }
            }
            Command::Delete { keys } => keys.iter().for_each(|key| _ = self.remove(key)),
            Command::Flush => (self.entries, self.is_flushed, self.used) = (BTreeMap::new(), true, 0),
            other => debug_assert!(
                other.is_read_only() || matches!(other, Command::Transaction { .. }),
                "a write is not followed"
            ),
        }
        Ok(())
    }

    fn entry(&mut self, key: &'a [u8]) -> &mut Option<DryEntry<'a>> {
        let (store, is_flushed) = (self.store, self.is_flushed);
        self.entries.entry(key).or_insert_with(|| {
            let deadline = store.table.deadline(key).filter(|_| !is_flushed)?;
            Some(match store.table.get(key)? {
                StoredValue::String(text) => DryEntry::string(text.as_bytes(), deadline),
                StoredValue::List(list) => DryEntry::list(list.size(), deadline),
            })
        })
    }

    fn deadline(&mut self, key: &'a [u8]) -> Option<i64> {
        self.entry(key).as_ref().map(|entry| entry.deadline)
    }

    fn holds(&mut self, key: &'a [u8], condition: Condition<'_>) -> Result<bool, Error> {
        let entry = self.entry(key).as_ref();
        if let (Condition::IfEqual(operand) | Condition::IfNotEqual(operand), Some(entry)) =
            (condition, entry)
            && entry.text_len()? != operand.len()
        {
            return Ok(matches!(condition, Condition::IfNotEqual(_)));
        }
        let text = condition.operand().and(entry).map(DryEntry::text).transpose()?;
        Ok(condition.holds(entry.is_some(), text.as_deref()))
    }

    fn reply_with(&mut self, key: &'a [u8]) -> Result<(), Error> {
        self.replied += self.entry(key).as_ref().map_or(Ok(0), DryEntry::text_len)?;
        fits(self.replied, self.store.limits.reply)
    }

    fn remove(&mut self, key: &'a [u8]) -> Option<DryEntry<'a>> {
        let entry = self.entry(key).take()?;
        self.used -= self.size_of(key, &entry);
        Some(entry)
    }

    fn put(&mut self, key: &'a [u8], entry: DryEntry<'a>) -> Result<(), Error> {
        self.remove(key);
        let used = self.used + self.size_of(key, &entry);
        room(used, self.store.limits.total)?;
        if !self.store.table.clocks.has_passed(entry.deadline) {
            self.used = used;
            self.entries.insert(key, Some(entry));
        }
        Ok(())
    }

    fn size_of(&self, key: &[u8], entry: &DryEntry<'_>) -> usize {
        self.store.table.overhead() + key.len() + entry.size + deadline_size(entry.deadline)
    }
}
