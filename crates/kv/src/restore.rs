//! Restores a snapshot from chunks of any size into a new table. It replaces the old table only when it is complete and
//! valid.

use crate::expiry::NEVER;
use crate::limits::Limits;
use crate::lineage::Lineage;
use crate::snapshot::{HEAD, LEGACY_HEAD, LIST, REMOVAL, STRING, VOLATILE};
use crate::table::{BulkLoad, GROUPS, Revised, Table, hash_of};
use crate::value::{List, StoredValue, Text};
use alloc::boxed::Box;
use alloc::vec::Vec;
use seedfast_core::WallTime;
use seedfast_core::codec::{Malformed, Reader};

/// A snapshot that is being restored.
#[derive(Clone, Debug, Default)]
pub(crate) struct Restoring {
    table: Table,
    expected: NextItem,
    /// The number of entries that are still missing.
    left: u64,
    /// The revision of the snapshot. No entry in it has a higher one.
    revision: u64,
    /// The received bytes of an incomplete item, whose size is bounded by the limits.
    bytes: Vec<u8>,
    /// The number of clocks in the snapshot. With any, it must have a key that expires.
    clocks: usize,
    /// The entries so far. They are moved into the table after the last one.
    entries: BulkLoad,
    /// Whether the bytes have a known version and contradict themselves.
    pub(crate) is_damaged: bool,
}

/// The next expected item.
#[derive(Clone, Debug, Default)]
enum NextItem {
    #[default]
    Head,
    Entry,
    /// An element of the list at `key`. `left` elements are missing.
    Element {
        key: Box<[u8]>,
        revision: u64,
        deadline: i64,
        list: Box<List>,
        left: u32,
    },
    Digest,
    Nothing,
}

impl Restoring {
    /// Processes the next bytes.
    pub(crate) fn take(&mut self, bytes: &[u8], limits: &Limits) -> Result<(), Malformed> {
        // Only the item that spans two chunks is copied. Its length is unknown, so its bytes are doubled until it is
        // complete.
        let mut rest = bytes;
        while !self.bytes.is_empty() && !rest.is_empty() {
            let mut pending = core::mem::take(&mut self.bytes);
            let (before, more) = (pending.len(), pending.len().min(rest.len()));
            pending.extend_from_slice(&rest[..more]);
            let taken = self.items(&pending, limits)?;
            if taken >= before {
                rest = &rest[taken - before..];
                pending.clear();
            } else {
                rest = &rest[more..];
                pending.drain(..taken);
            }
            self.bytes = pending;
        }
        let taken = self.items(rest, limits)?;
        self.bytes.extend_from_slice(&rest[taken..]);
        Ok(())
    }

    /// Parses the complete items at the front of `bytes` and returns their length.
    fn items(&mut self, bytes: &[u8], limits: &Limits) -> Result<usize, Malformed> {
        let mut at = 0;
        loop {
            let rest = &bytes[at..];
            let taken = match self.expected {
                NextItem::Head => self.head(rest)?,
                NextItem::Entry => self.entry(rest, limits)?,
                NextItem::Element { .. } => self.element(rest, limits)?,
                NextItem::Digest => self.digest(rest)?,
                NextItem::Nothing => {
                    require(rest.is_empty())?;
                    None
                }
            };
            let Some(taken) = taken else { return Ok(at) };
            at += taken;
        }
    }

    /// Checks that the snapshot is complete.
    pub(crate) fn check(&self) -> Result<(), Malformed> {
        require(matches!(self.expected, NextItem::Nothing))
    }

    /// Returns the restored table if the snapshot is complete.
    pub(crate) fn end(self) -> Result<Table, Malformed> {
        self.check()?;
        Ok(self.table)
    }

    /// Parses the item at the front of `rest` and returns its length, or `None` if it is incomplete.
    fn head(&mut self, rest: &[u8]) -> Result<Option<usize>, Malformed> {
        let Some(version) = rest.first() else { return Ok(None) };
        let (lineage, clocks) = Lineage::of_version(*version).ok_or(Malformed)?;
        self.table.set_lineage(lineage);
        self.clocks = clocks;
        if lineage == Lineage::Legacy {
            let Ok(entries) = Reader::new(&rest[1..]).u64() else { return Ok(None) };
            self.left = entries;
            self.go_on();
            return Ok(Some(LEGACY_HEAD));
        }
        let Some(head) = rest.get(..HEAD) else { return Ok(None) };
        let mut fields = Reader::new(&head[1..]);
        (self.left, self.revision) = (fields.u64()?, fields.u64()?);
        let removals = fields.u32()? as usize;
        require(removals <= usize::from(GROUPS))?;
        let end = HEAD + REMOVAL * removals;
        let Some(removals) = rest.get(HEAD..end) else { return Ok(None) };
        let mut after = Reader::new(&rest[end..]);
        if self.clocks > 0 {
            let Ok(clock) = after.u64() else { return Ok(None) };
            self.table.advance(WallTime(clock.cast_signed()));
        }
        if self.clocks > 1 {
            let Ok(wall) = after.u64() else { return Ok(None) };
            self.table.clocks.wall = Some(WallTime(wall.cast_signed()));
        }
        let (mut fields, mut last) = (Reader::new(removals), None);
        while fields.remaining() > 0 {
            let (group, revision) = (fields.u16()?, fields.u64()?);
            self.require_intact(
                last.is_none_or(|last| last < group) && group < GROUPS && revision <= self.revision,
            )?;
            self.table.note_removal(group, revision);
            last = Some(group);
        }
        self.go_on();
        Ok(Some(end + after.position()))
    }

    /// Checks what holds in every snapshot of a known version, whatever the limits were.
    fn require_intact(&mut self, condition: bool) -> Result<(), Malformed> {
        self.is_damaged = !condition;
        require(condition)
    }

    fn go_on(&mut self) {
        self.expected = if self.left == 0 { NextItem::Digest } else { NextItem::Entry };
    }

    fn entry(&mut self, rest: &[u8], limits: &Limits) -> Result<Option<usize>, Malformed> {
        let mut fields = Reader::new(rest);
        let lineage = self.table.lineage();
        let Ok(kind) = fields.u8() else { return Ok(None) };
        let revision = match lineage {
            Lineage::Current => fields.u64().ok(),
            Lineage::Legacy => Some(0),
            Lineage::Migrated => leb128(&mut fields)?,
        };
        let Some(revision) = revision else { return Ok(None) };
        let Some(length) = length_in(&mut fields, lineage)? else { return Ok(None) };
        self.require_intact(kind <= LIST | VOLATILE && revision <= self.revision)?;
        // A length is checked before its bytes have arrived, so that no large invalid item is buffered.
        require(length as usize <= limits.key)?;
        let Ok(key) = fields.bytes(length as usize) else { return Ok(None) };
        let Some(length) = length_in(&mut fields, lineage)? else { return Ok(None) };
        let (is_volatile, kind) = (kind & VOLATILE != 0, kind & !VOLATILE);
        let deadline = if is_volatile { fields.u64().map(u64::cast_signed) } else { Ok(NEVER) };
        let Ok(deadline) = deadline else { return Ok(None) };
        require(is_volatile == (deadline != NEVER))?;
        if kind == LIST {
            require(length > 0)?;
            self.expected =
                NextItem::Element { key: key.into(), revision, deadline, list: Box::default(), left: length };
            return Ok(Some(fields.position()));
        }
        debug_assert_eq!(kind, STRING);
        require(length as usize <= limits.value)?;
        let Ok(bytes) = fields.bytes(length as usize) else { return Ok(None) };
        self.insert(
            key,
            Revised { value: StoredValue::String(Text::new(bytes)), revision, deadline },
            limits,
        )?;
        Ok(Some(fields.position()))
    }

    fn element(&mut self, rest: &[u8], limits: &Limits) -> Result<Option<usize>, Malformed> {
        let NextItem::Element { list, left, .. } = &mut self.expected else { return Err(Malformed) };
        let mut fields = Reader::new(rest);
        let Ok(length) = fields.u32() else { return Ok(None) };
        let length = length as usize;
        require(length <= limits.value && list.size() + length + 4 <= limits.list)?;
        let Ok(element) = fields.bytes(length) else { return Ok(None) };
        list.push(element);
        *left -= 1;
        if *left == 0
            && let NextItem::Element { key, revision, deadline, list, .. } =
                core::mem::take(&mut self.expected)
        {
            self.insert(&key, Revised { value: StoredValue::List(list), revision, deadline }, limits)?;
        }
        Ok(Some(fields.position()))
    }

    fn insert(&mut self, key: &[u8], content: Revised, limits: &Limits) -> Result<(), Malformed> {
        let hash = hash_of(key);
        let is_in_order = self.entries.push(&mut self.table, hash, key, content);
        self.require_intact(is_in_order)?;
        require(self.table.bytes() <= limits.total)?;
        self.left -= 1;
        self.go_on();
        Ok(())
    }

    fn digest(&mut self, rest: &[u8]) -> Result<Option<usize>, Malformed> {
        let Some(digest) = rest.get(..8) else { return Ok(None) };
        core::mem::take(&mut self.entries).finish(&mut self.table);
        self.table.set_revision(self.revision);
        self.require_intact(Reader::new(digest).u64()? == self.table.digest())?;
        require(self.clocks == self.table.saved_clocks().count())?;
        self.expected = NextItem::Nothing;
        Ok(Some(8))
    }
}

/// Reads the length of a key or of a value, or returns `None` if it is incomplete.
fn length_in(fields: &mut Reader<'_>, lineage: Lineage) -> Result<Option<u32>, Malformed> {
    if lineage != Lineage::Migrated {
        return Ok(fields.u32().ok());
    }
    leb128(fields)?.map(u32::try_from).transpose().map_err(|_| Malformed)
}

/// Reads a number in its shortest LEB128 encoding, or returns `None` if it is incomplete.
fn leb128(fields: &mut Reader<'_>) -> Result<Option<u64>, Malformed> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let Ok(byte) = fields.u8() else { return Ok(None) };
        let bits = u64::from(byte & 0x7f);
        require(bits.leading_zeros() >= shift && (byte > 0 || shift == 0))?;
        number |= bits << shift;
        if byte < 0x80 {
            return Ok(Some(number));
        }
    }
    Err(Malformed)
}

fn require(condition: bool) -> Result<(), Malformed> {
    if condition { Ok(()) } else { Err(Malformed) }
}
