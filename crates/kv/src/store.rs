//! The state machine: the effect of every command on the map.
//!
//! A command either takes effect completely or returns an [`Error`] and changes nothing: everything that can refuse it
//! is checked before the first change. Decoded commands borrow their bytes, replies are written directly into the
//! output buffer, and a replaced string keeps its allocation, so a command allocates only for the data that it stores.

mod dry_run;
mod expire;
pub(crate) mod machine;
mod scan;
mod size;
mod transaction;
mod work;

use crate::blocks::Blocks;
use crate::command::{Command, Condition};
use crate::condition::digest_of;
use crate::expiry::{Expiry, NEVER};
use crate::integer::{self, Decimal};
use crate::limits::{KEYS_EXAMINED, Limits, PAGE_KEYS};
use crate::reply::{self, Error, Reply};
use crate::restore::Restoring;
use crate::table::{Table, deadline_size, hash_of};
use crate::value::{self, List, StoredValue, Text};
use alloc::boxed::Box;
use alloc::vec::Vec;
use scan::ScanBudget;

/// The complete state of the key-value service.
#[derive(Clone, Debug, Default)]
pub struct Store {
    table: Table,
    limits: Limits,
    /// The version of the group, or 0 if no replica has stated one.
    version: u8,
    /// The snapshot that is being restored, if there is one.
    restoring: Option<Box<Restoring>>,
    /// Whether the snapshot that was last written or read is damaged.
    found_damage: bool,
}

impl Store {
    /// Returns an empty store with the default [`Limits`].
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns an empty store with the given limits, which must be the same on every replica.
    pub fn with_limits(limits: Limits) -> Self {
        Store { limits: limits.clamped(), ..Self::default() }
    }

    /// Returns the limits that apply now, which the log or a snapshot may have set.
    pub fn limits(&self) -> Limits {
        self.limits
    }

    /// Returns the number of keys.
    pub fn len(&self) -> usize {
        self.table.len()
    }

    /// Returns the number of keys that expire.
    pub fn volatile(&self) -> usize {
        self.table.volatile()
    }

    /// Returns whether there are no keys.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the size of all entries, as [`Limits::total`] measures it.
    pub fn bytes(&self) -> usize {
        self.table.bytes()
    }

    /// Sets the number of changes so far, so that a test can begin with the revision of an old store.
    pub fn set_revision(&mut self, revision: u64) {
        self.table.set_revision(revision);
    }

    /// Returns whether the digest, which is updated with every change, matches the content, and no string keeps much
    /// unused memory. This reads every byte. It is for tests, and for operators who suspect faulty memory.
    pub fn audit(&self) -> bool {
        self.table.audit()
    }

    /// Executes a decoded command and appends the reply.
    pub fn execute(&mut self, command: &Command<'_>, reply: &mut Vec<u8>) {
        let result = match *command {
            Command::Set { key, value, condition, return_old, expiry } => {
                self.set(key, value, condition, return_old, expiry, reply)
            }
            Command::Expire { key, expiry, condition } => self.expire(key, expiry, condition, reply),
            Command::Delete { keys } => {
                let removed = keys.iter().filter(|key| self.table.remove(key)).count();
                integer(removed, reply)
            }
            Command::IncrementBy { key, by } => self.increment(key, by, reply),
            Command::Append { key, suffix } => self.append(key, suffix, reply),
            Command::PushRight { key, elements } => self.push(key, elements, reply),
            Command::MultiSet { pairs } => self.set_all(pairs, reply),
            Command::Take { key } => self.take(key, reply),
            Command::DeleteIf { key, condition } => self.delete_if(key, condition, reply),
            Command::Flush => {
                self.table.flush();
                return Reply::Ok.encode(reply);
            }
            Command::Transaction { watched, commands } => {
                return self.transact(watched, commands, reply);
            }
            ref question => return self.answer(question, reply),
        };
        if let Err(error) = result {
            Reply::Error(error).encode(reply);
        }
    }

    /// Executes a decoded read-only command and appends the reply.
    pub fn answer(&self, question: &Command<'_>, reply: &mut Vec<u8>) {
        let result = match *question {
            Command::Get { key } => self.text(key).map(|text| match text {
                Some(text) => Reply::Bytes(text).encode(reply),
                None => Reply::Nil.encode(reply),
            }),
            Command::Digest { key } => self.text(key).map(|text| match text {
                Some(text) => Reply::Bytes(&digest_of(text)).encode(reply),
                None => Reply::Nil.encode(reply),
            }),
            Command::Exists { keys } => {
                integer(keys.iter().filter(|key| self.table.get(key).is_some()).count(), reply)
            }
            Command::StringLength { key } => {
                self.text(key).and_then(|text| integer(text.map_or(0, <[u8]>::len), reply))
            }
            Command::ListLength { key } => {
                self.list(key).and_then(|list| integer(list.map_or(0, List::len), reply))
            }
            Command::ListRange { key, start, stop } => self.range(key, start, stop, reply),
            Command::MultiGet { keys } => self.get_all(keys, reply),
            Command::Count => integer(self.table.len(), reply),
            Command::Type { key } => {
                Reply::Bytes(self.table.get(key).map_or(b"none", type_name)).encode(reply);
                Ok(())
            }
            Command::TimeToLive { key, in_seconds } => {
                Reply::Integer(self.time_to_live(key, in_seconds)).encode(reply);
                Ok(())
            }
            Command::Revision => integer(self.table.revision() as usize, reply),
            Command::Scan { .. } | Command::Keys { .. } => {
                return self.list_keys(question, &mut { ScanBudget::FULL }, 0, reply);
            }
            Command::Transaction { watched, commands } if question.is_read_only() => {
                return self.answer_all(watched, commands, reply);
            }
            _ => Err(Error::NotAQuery),
        };
        if let Err(error) = result {
            Reply::Error(error).encode(reply);
        }
    }

    /// Returns the number of bytes of stored data that the reply would contain. For a transaction that reads after it
    /// writes, this is an estimate, which can be much too large.
    fn size_of_reply(&self, command: &Command<'_>) -> usize {
        let text = |key| match self.table.get(key) {
            Some(StoredValue::String(text)) => text.as_bytes().len(),
            _ => 0,
        };
        match *command {
            Command::Get { key } | Command::Take { key } | Command::Set { key, return_old: true, .. } => {
                text(key)
            }
            Command::MultiGet { keys } => keys.iter().map(|key| ITEM + text(key)).sum(),
            Command::ListRange { key, start, stop } => self.list(key).ok().flatten().map_or(0, |list| {
                let indexes = value::indexes(list.len(), start, stop);
                ITEM * indexes.len() + list.range_size(indexes)
            }),
            Command::Scan { count, .. } => self.size_of_keys(PAGE_KEYS.min(count as usize)),
            Command::Keys { .. } => self.size_of_keys(KEYS_EXAMINED),
            Command::Transaction { commands, .. } => {
                // A read also returns what earlier writes of the transaction store. Their length bounds what they add
                // to each value that is read.
                let (mut size, mut written) = (0, 0);
                for bytes in &commands {
                    let Ok(part) = Command::decode(bytes) else { continue };
                    let values = match part {
                        Command::Get { .. }
                        | Command::Take { .. }
                        | Command::Set { return_old: true, .. }
                        | Command::Scan { .. }
                        | Command::Keys { .. }
                        | Command::ListRange { .. } => 1,
                        Command::MultiGet { keys } => keys.len(),
                        _ => 0,
                    };
                    size += self.size_of_reply(&part) + values * written;
                    written += if part.is_read_only() { 0 } else { bytes.len() };
                }
                size
            }
            _ => 0,
        }
    }

    fn take(&mut self, key: &[u8], reply: &mut Vec<u8>) -> Result<(), Error> {
        match self.text(key)? {
            Some(text) => Reply::Bytes(text).encode(reply),
            None => Reply::Nil.encode(reply),
        }
        self.table.remove(key);
        Ok(())
    }

    fn delete_if(&mut self, key: &[u8], condition: Condition<'_>, reply: &mut Vec<u8>) -> Result<(), Error> {
        let holds = self.text(key)?.is_some_and(|text| condition.holds(true, Some(text)));
        integer(usize::from(holds && self.table.remove(key)), reply)
    }

    fn text(&self, key: &[u8]) -> Result<Option<&[u8]>, Error> {
        match self.table.get(key) {
            None => Ok(None),
            Some(StoredValue::String(text)) => Ok(Some(text.as_bytes())),
            Some(StoredValue::List(_)) => Err(Error::WrongType),
        }
    }

    fn list(&self, key: &[u8]) -> Result<Option<&List>, Error> {
        match self.table.get(key) {
            None => Ok(None),
            Some(StoredValue::List(list)) => Ok(Some(list)),
            Some(StoredValue::String(_)) => Err(Error::WrongType),
        }
    }

    fn set(
        &mut self,
        key: &[u8],
        bytes: &[u8],
        condition: Condition<'_>,
        return_old: bool,
        expiry: Expiry,
        reply: &mut Vec<u8>,
    ) -> Result<(), Error> {
        let (limits, overhead) = (self.limits, self.table.overhead());
        fits(key.len(), limits.key)?;
        fits(bytes.len(), limits.value)?;
        let (hash, used, clocks) = (hash_of(key), self.table.bytes(), self.table.clocks);
        let found = self.table.find(hash, key);
        let before = found.as_ref().map_or(NEVER, |found| found.deadline());
        let deadline = clocks.deadline(expiry, before);
        let old = match found.as_ref().map(|found| found.value()) {
            None => None,
            Some(StoredValue::String(text)) => Some(text.as_bytes()),
            // The type of the old value matters only to a set that reads this value.
            Some(StoredValue::List(_)) if return_old || condition.operand().is_some() => {
                return Err(Error::WrongType);
            }
            Some(StoredValue::List(_)) => None,
        };
        let holds = condition.holds(found.is_some(), old);
        if holds {
            let added = if found.is_some() { bytes.len() } else { overhead + key.len() + bytes.len() };
            let gone = found.as_ref().map_or(0, |found| found.value().size());
            let (gone, added) = (gone + deadline_size(before), added + deadline_size(deadline));
            room(used - gone + added, limits.total)?;
        }
        match (return_old, old, holds) {
            (true, Some(old), _) => Reply::Bytes(old).encode(reply),
            (true, None, _) => Reply::Nil.encode(reply),
            (false, _, true) => Reply::Ok.encode(reply),
            (false, _, false) => Reply::NotSwapped.encode(reply),
        }
        if holds {
            match found {
                Some(mut found) => found.put(bytes),
                None => self.table.insert(hash, key, StoredValue::String(Text::new(bytes))),
            }
            if deadline != before {
                self.table.set_deadline(key, deadline);
            }
        }
        Ok(())
    }

    fn increment(&mut self, key: &[u8], by: i64, reply: &mut Vec<u8>) -> Result<(), Error> {
        fits(key.len(), self.limits.key)?;
        let (hash, used) = (hash_of(key), self.table.bytes());
        let sum = match self.table.find(hash, key) {
            None => {
                let decimal = Decimal::new(by);
                room(used + self.table.overhead() + key.len() + decimal.as_bytes().len(), self.limits.total)?;
                self.table.insert(hash, key, StoredValue::String(Text::new(decimal.as_bytes())));
                by
            }
            Some(mut found) => {
                let StoredValue::String(text) = found.value() else { return Err(Error::WrongType) };
                let old = integer::parse(text.as_bytes()).ok_or(Error::NotAnInteger)?;
                let sum = old.checked_add(by).ok_or(Error::Overflow)?;
                let decimal = Decimal::new(sum);
                let grown = used - text.as_bytes().len() + decimal.as_bytes().len();
                room(grown, self.limits.total)?;
                found.put(decimal.as_bytes());
                sum
            }
        };
        Reply::Integer(sum).encode(reply);
        Ok(())
    }

    fn append(&mut self, key: &[u8], suffix: &[u8], reply: &mut Vec<u8>) -> Result<(), Error> {
        fits(key.len(), self.limits.key)?;
        let (hash, used) = (hash_of(key), self.table.bytes());
        let length = match self.table.find(hash, key) {
            None => {
                fits(suffix.len(), self.limits.value)?;
                room(used + self.table.overhead() + key.len() + suffix.len(), self.limits.total)?;
                self.table.insert(hash, key, StoredValue::String(Text::new(suffix)));
                suffix.len()
            }
            Some(mut found) => {
                let StoredValue::String(text) = found.value() else { return Err(Error::WrongType) };
                let length = text.as_bytes().len() + suffix.len();
                fits(length, self.limits.value)?;
                room(used + suffix.len(), self.limits.total)?;
                found.change(|value| {
                    if let StoredValue::String(text) = value {
                        text.append(suffix);
                    }
                });
                length
            }
        };
        integer(length, reply)
    }

    /// Checks the arguments of a push, and returns what they add to the list.
    fn check_elements(&self, key: &[u8], elements: Blocks<'_>) -> Result<usize, Error> {
        let limits = self.limits;
        fits(key.len(), limits.key)?;
        let mut grown = 0;
        for element in &elements {
            fits(element.len(), limits.value)?;
            grown += element.len() + 4;
        }
        Ok(grown)
    }

    fn push(&mut self, key: &[u8], elements: Blocks<'_>, reply: &mut Vec<u8>) -> Result<(), Error> {
        let (limits, grown) = (self.limits, self.check_elements(key, elements)?);
        let (hash, used) = (hash_of(key), self.table.bytes());
        let length = match self.table.find(hash, key) {
            // A push without elements creates no list, because a store keeps no empty list. Such a command cannot be
            // decoded, only passed to `execute`.
            None if elements.is_empty() => 0,
            None => {
                fits(grown, limits.list)?;
                room(used + self.table.overhead() + key.len() + grown, limits.total)?;
                let mut list = List::new();
                elements.iter().for_each(|element| list.push(element));
                self.table.insert(hash, key, StoredValue::List(Box::new(list)));
                elements.len()
            }
            Some(mut found) => {
                let StoredValue::List(list) = found.value() else { return Err(Error::WrongType) };
                fits(list.size() + grown, limits.list)?;
                room(used + grown, limits.total)?;
                found.change(|value| match value {
                    StoredValue::List(list) => {
                        elements.iter().for_each(|element| list.push(element));
                        list.len()
                    }
                    StoredValue::String(_) => 0,
                })
            }
        };
        integer(length, reply)
    }

    /// Checks that `pairs` can be set in a store of `used` bytes.
    fn check_pairs(&self, pairs: Blocks<'_>, used: usize) -> Result<(), Error> {
        // The size is computed as if every key were new. Existing and repeated keys need less.
        let mut grown = 0;
        for (key, value) in pairs.pairs() {
            fits(key.len(), self.limits.key)?;
            fits(value.len(), self.limits.value)?;
            grown += self.table.overhead() + key.len() + value.len();
        }
        room(used + grown, self.limits.total)
    }

    fn set_all(&mut self, pairs: Blocks<'_>, reply: &mut Vec<u8>) -> Result<(), Error> {
        self.check_pairs(pairs, self.table.bytes())?;
        for (key, value) in pairs.pairs() {
            self.table.put(key, value);
        }
        Reply::Ok.encode(reply);
        Ok(())
    }

    fn range(&self, key: &[u8], start: i64, stop: i64, reply: &mut Vec<u8>) -> Result<(), Error> {
        let Some(list) = self.list(key)? else {
            reply::encode_list(reply, 0, core::iter::empty());
            return Ok(());
        };
        let indexes = value::indexes(list.len(), start, stop);
        fits(ITEM * indexes.len() + list.range_size(indexes.clone()), self.limits.reply)?;
        reply::encode_list(reply, indexes.len(), list.range(indexes).map(Some));
        Ok(())
    }

    fn get_all(&self, keys: Blocks<'_>, reply: &mut Vec<u8>) -> Result<(), Error> {
        let text = |key| self.text(key).ok().flatten();
        // A key can be repeated, so that a small request could otherwise have a huge reply.
        let mut size = 0;
        for key in &keys {
            size += ITEM + text(key).map_or(0, <[u8]>::len);
            fits(size, self.limits.reply)?;
        }
        reply::encode_list(reply, keys.len(), keys.iter().map(text));
        Ok(())
    }
}

/// The encoded size of an item in a list reply without its bytes.
const ITEM: usize = 5;

fn type_name(value: &StoredValue) -> &'static [u8] {
    match value {
        StoredValue::String(_) => b"string",
        StoredValue::List(_) => b"list",
    }
}

#[inline]
fn fits(size: usize, limit: usize) -> Result<(), Error> {
    if size <= limit { Ok(()) } else { Err(Error::TooLarge) }
}

#[inline]
fn room(size: usize, limit: usize) -> Result<(), Error> {
    if size <= limit { Ok(()) } else { Err(Error::Full) }
}

#[inline]
fn integer(count: usize, reply: &mut Vec<u8>) -> Result<(), Error> {
    Reply::Integer(count as i64).encode(reply);
    Ok(())
}
