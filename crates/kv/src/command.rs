//! The commands and their encoding.
//!
//! Integers are little-endian. A `block` is a length in four bytes followed by that number of bytes. `blocks` are a
//! count in four bytes followed by that number of blocks. Every length is explicit and no bytes may follow, so that no
//! prefix of a command is a command, and every command has exactly one encoding.
//! ```text
//! verb u8  then                                         redis
//!  1 get             key block                          GET
//!  2 set             flags u8 | key | value | [old]     SET [NX | XX | IFEQ old] [GET]
//!  3 delete          keys blocks                        DEL
//!  4 exists          keys blocks                        EXISTS
//!  5 increment-by    by i64 | key block                 INCRBY, DECRBY
//!  6 append          key block | suffix block           APPEND
//!  7 string-length   key block                          STRLEN
//!  8 push-right      key block | elements blocks        RPUSH
//!  9 list-range      start i64 | stop i64 | key block   LRANGE
//! 10 list-length     key block                          LLEN
//! 11 multi-get       keys blocks                        MGET
//! 12 multi-set       keys and values blocks             MSET
//! 13 count           nothing                            DBSIZE
//! 14 take            key block                          GETDEL
//! 15 type            key block                          TYPE
//! 16 revision        nothing                            WATCH
//! 17 transaction     watched blocks | commands blocks   MULTI, ..., EXEC
//! 18 expire          flags u8 | key block | [time i64]  EXPIRE, PEXPIREAT, PERSIST, ...
//! 19 time-to-live    in seconds u8 | key block          TTL, PTTL
//! 20 scan            cursor u64 | groups u8 | count u32 SCAN
//!                    | pattern block | typed u8 | [type block]
//! 21 keys            pattern block                      KEYS
//! 22 flush           nothing                            FLUSHALL, FLUSHDB
//! 23 delete-if       flags u8 | key block | old block   DELEX
//! 24 digest          key block                          DIGEST
//! ```
//! The flags of a set: bits 0 and 1 are the condition (0 always, 1 if absent, 2 if present, 3 a comparison, which bit 5
//! negates and bit 6 applies to the digest). `old` follows only for a comparison. Bit 2 requests the old value in the
//! reply. Bits 3 and 4 are the [`Expiry`] (0 never, 1 keep, 2 after, 3 at); for the last two, a time i64 ends the command.
//! An expire has the same bits 3 and 4, and its [`ExpireIf`] below them (0 always, 1 NX, 2 XX, 3 GT, 4 LT, 5 XX LT). A delete-if
//! has a comparison. Other bits are zero. Times are milliseconds, since 1970 for `at`. A digest is 16 hexadecimal digits.
//! A watched key is a revision u64 and then the key. A client sends 0 as the `groups` of a scan.
//!
//! A command on several keys or elements has at least one of them; a multi-set has an even number of blocks.

use crate::blocks::Blocks;
use crate::condition::CONDITION_BITS;
use crate::cursor::ScanCursor;
use crate::expiry::{ExpireIf, Expiry};
use alloc::vec::Vec;
use seedfast_core::codec::{Malformed, Reader, Write};

pub use crate::condition::Condition;

/// A command, which may be read-only. A decoded command borrows from the bytes that it was decoded from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command<'a> {
    /// Returns the string at `key`: `Bytes` or `Nil`.
    Get {
        /// The key.
        key: &'a [u8],
    },
    /// Sets `key` to a string, regardless of the previous type: `Ok`, or `NotSwapped` if the condition did not hold.
    /// With `return_old` the reply is the previous string (`Bytes` or `Nil`) whether or not the condition held.
    Set {
        /// The key.
        key: &'a [u8],
        /// The new string.
        value: &'a [u8],
        /// The condition for the change.
        condition: Condition<'a>,
        /// Whether to reply with the previous value, which must then be a string.
        return_old: bool,
        /// When the key expires.
        expiry: Expiry,
    },
    /// Removes keys and returns how many of them existed, as an `Integer`.
    Delete {
        /// The keys.
        keys: Blocks<'a>,
    },
    /// Returns how many of the keys exist, as an `Integer`. A key that is named twice counts twice.
    Exists {
        /// The keys.
        keys: Blocks<'a>,
    },
    /// Adds to the integer in the string at `key`, which is 0 if absent, and returns the sum as an `Integer`.
    IncrementBy {
        /// The key.
        key: &'a [u8],
        /// The number to add. It may be negative.
        by: i64,
    },
    /// Appends to the string at `key`, which is empty if absent, and returns its new length in bytes as an `Integer`.
    Append {
        /// The key.
        key: &'a [u8],
        /// The bytes to append.
        suffix: &'a [u8],
    },
    /// Returns the length in bytes of the string at `key`, 0 if absent, as an `Integer`.
    StringLength {
        /// The key.
        key: &'a [u8],
    },
    /// Appends elements to the list at `key`, which is empty if absent, and returns its new length as an `Integer`.
    PushRight {
        /// The key.
        key: &'a [u8],
        /// The elements to append, in this order.
        elements: Blocks<'a>,
    },
    /// Returns the elements `start` to `stop` (inclusive; -1 is the last one) of the list at `key`, as a `List`.
    ListRange {
        /// The key.
        key: &'a [u8],
        /// The index of the first element.
        start: i64,
        /// The index of the last element.
        stop: i64,
    },
    /// Returns the number of elements of the list at `key`, 0 if absent, as an `Integer`.
    ListLength {
        /// The key.
        key: &'a [u8],
    },
    /// Returns the string at each key as a `List`, with nil for keys that are absent or hold another type.
    MultiGet {
        /// The keys.
        keys: Blocks<'a>,
    },
    /// Sets each key to a string, all of them or none: `Ok`. If a key is named twice, the last value is kept.
    MultiSet {
        /// The pairs as key, value, key, value, and so on.
        pairs: Blocks<'a>,
    },
    /// Returns the number of keys as an `Integer`.
    Count,
    /// Removes the string at `key` and returns it: `Bytes` or `Nil`.
    Take {
        /// The key.
        key: &'a [u8],
    },
    /// Returns the type of the value at `key`: `string`, `list` or `none`, as `Bytes`.
    Type {
        /// The key.
        key: &'a [u8],
    },
    /// Changes when `key` expires. Returns the `Integer` 1, or 0 if the key is absent or the condition does not hold.
    Expire {
        /// The key.
        key: &'a [u8],
        /// When it expires. A time that has come removes it.
        expiry: Expiry,
        /// The condition for the change.
        condition: ExpireIf,
    },
    /// Returns the time until `key` expires as an `Integer`: -1 if it does not expire, and -2 if it is absent.
    TimeToLive {
        /// The key.
        key: &'a [u8],
        /// Whether the unit is a second instead of a millisecond.
        in_seconds: bool,
    },
    /// Returns the store's revision, for a later [`Transaction`](Self::Transaction), as an `Integer`.
    Revision,
    /// Executes several commands atomically: `Several` replies, or `Aborted` if a watched key has changed.
    Transaction {
        /// The keys on which it depends, as [`watched`] encodes them.
        watched: Blocks<'a>,
        /// The encoded commands, none of which is a transaction. There may be none.
        commands: Blocks<'a>,
    },
    /// Returns a `List` of the next cursor in decimal form, followed by the matching keys before it.
    Scan {
        /// The position at which to continue.
        cursor: ScanCursor,
        /// The number of keys to examine.
        count: u32,
        /// The glob pattern that keys have to match.
        pattern: &'a [u8],
        /// The name of the type that their values must have.
        kind: Option<&'a [u8]>,
    },
    /// Returns all matching keys as a `List`.
    Keys {
        /// The glob pattern that keys have to match.
        pattern: &'a [u8],
    },
    /// Removes all keys: `Ok`.
    Flush,
    /// Removes the string at `key` if a comparison holds. Returns the `Integer` 1, or 0 if it is kept or absent.
    DeleteIf {
        /// The key.
        key: &'a [u8],
        /// The comparison. With any other condition the command is malformed.
        condition: Condition<'a>,
    },
    /// Returns the XXH3-64 of the string at `key` in 16 hexadecimal digits: `Bytes` or `Nil`.
    Digest {
        /// The key.
        key: &'a [u8],
    },
}

/// Appends a watched key of a transaction, which must not have changed since this revision of the store.
pub fn watched(revision: u64, key: &[u8], out: &mut Vec<u8>) {
    out.u64(revision);
    out.bytes(key);
}

/// Returns the revision and the key of a watched block.
pub(crate) fn watched_key(block: &[u8]) -> Result<(u64, &[u8]), Malformed> {
    let mut fields = Reader::new(block);
    let revision = fields.u64()?;
    Ok((revision, fields.bytes(fields.remaining())?))
}

const GET: u8 = 1;
const SET: u8 = 2;
const DELETE: u8 = 3;
const EXISTS: u8 = 4;
const INCREMENT_BY: u8 = 5;
const APPEND: u8 = 6;
const STRING_LENGTH: u8 = 7;
const PUSH_RIGHT: u8 = 8;
const LIST_RANGE: u8 = 9;
const LIST_LENGTH: u8 = 10;
const MULTI_GET: u8 = 11;
const MULTI_SET: u8 = 12;
const COUNT: u8 = 13;
const TAKE: u8 = 14;
const TYPE: u8 = 15;
const REVISION: u8 = 16;
const TRANSACTION: u8 = 17;
const EXPIRE: u8 = 18;
const TIME_TO_LIVE: u8 = 19;
const SCAN: u8 = 20;
const KEYS: u8 = 21;
const FLUSH: u8 = 22;
const DELETE_IF: u8 = 23;
const DIGEST: u8 = 24;

const RETURN_OLD: u8 = 1 << 2;
/// The position of the expiry in a command's flags.
const EXPIRY_SHIFT: u8 = 3;

impl<'a> Command<'a> {
    /// Returns the compare-and-set of Jepsen's registers, which sets `key` to `new` if it holds `old`.
    pub const fn compare_and_set(key: &'a [u8], old: &'a [u8], new: &'a [u8]) -> Self {
        Command::Set {
            key,
            value: new,
            condition: Condition::IfEqual(old),
            return_old: false,
            expiry: Expiry::Never,
        }
    }

    /// Returns an unconditional set.
    pub const fn set(key: &'a [u8], value: &'a [u8]) -> Self {
        Command::Set { key, value, condition: Condition::Always, return_old: false, expiry: Expiry::Never }
    }

    /// Returns whether the command is read-only, so that it may be sent as a query.
    pub fn is_read_only(&self) -> bool {
        match self {
            Command::Transaction { commands, .. } => {
                commands.iter().all(|command| Command::decode(command).is_ok_and(|part| part.is_read_only()))
            }
            Command::Get { .. }
            | Command::Exists { .. }
            | Command::StringLength { .. }
            | Command::ListRange { .. }
            | Command::ListLength { .. }
            | Command::MultiGet { .. }
            | Command::Count
            | Command::TimeToLive { .. }
            | Command::Type { .. }
            | Command::Digest { .. }
            | Command::Scan { .. }
            | Command::Keys { .. }
            | Command::Revision => true,
            Command::Set { .. }
            | Command::Take { .. }
            | Command::DeleteIf { .. }
            | Command::Expire { .. }
            | Command::Delete { .. }
            | Command::IncrementBy { .. }
            | Command::Append { .. }
            | Command::PushRight { .. }
            | Command::Flush
            | Command::MultiSet { .. } => false,
        }
    }

    /// Appends the encoding to `out`.
    ///
    /// # Panics
    /// If a part of the command has 4 GiB or more.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match *self {
            Command::Get { key } => one_key(out, GET, key),
            Command::Set { key, value, condition, return_old, expiry } => {
                let code = condition.code();
                out.u8(SET);
                out.u8(code | expiry.code() << EXPIRY_SHIFT | if return_old { RETURN_OLD } else { 0 });
                out.block(key);
                out.block(value);
                condition.operand().into_iter().for_each(|old| out.block(old));
                expiry.encode(out);
            }
            Command::Expire { key, expiry, condition } => {
                out.bytes(&[EXPIRE, condition as u8 | expiry.code() << EXPIRY_SHIFT]);
                out.block(key);
                expiry.encode(out);
            }
            Command::TimeToLive { key, in_seconds } => {
                out.bytes(&[TIME_TO_LIVE, in_seconds.into()]);
                out.block(key);
            }
            Command::Delete { keys } => several(out, DELETE, keys),
            Command::Exists { keys } => several(out, EXISTS, keys),
            Command::IncrementBy { key, by } => {
                out.u8(INCREMENT_BY);
                out.u64(by.cast_unsigned());
                out.block(key);
            }
            Command::Append { key, suffix } => {
                one_key(out, APPEND, key);
                out.block(suffix);
            }
            Command::StringLength { key } => one_key(out, STRING_LENGTH, key),
            Command::PushRight { key, elements } => {
                one_key(out, PUSH_RIGHT, key);
                elements.encode(out);
            }
            Command::ListRange { key, start, stop } => {
                out.u8(LIST_RANGE);
                out.u64(start.cast_unsigned());
                out.u64(stop.cast_unsigned());
                out.block(key);
            }
            Command::ListLength { key } => one_key(out, LIST_LENGTH, key),
            Command::MultiGet { keys } => several(out, MULTI_GET, keys),
            Command::MultiSet { pairs } => several(out, MULTI_SET, pairs),
            Command::Count => out.u8(COUNT),
            Command::Take { key } => one_key(out, TAKE, key),
            Command::Type { key } => one_key(out, TYPE, key),
            Command::Revision => out.u8(REVISION),
            Command::Transaction { watched, commands } => {
                several(out, TRANSACTION, watched);
                commands.encode(out);
            }
            Command::Scan { cursor, count, pattern, kind } => {
                out.u8(SCAN);
                out.u64(cursor.number());
                out.u8(cursor.groups());
                out.u32(count);
                out.block(pattern);
                out.u8(kind.is_some().into());
                kind.into_iter().for_each(|kind| out.block(kind));
            }
            Command::Keys { pattern } => one_key(out, KEYS, pattern),
            Command::Flush => out.u8(FLUSH),
            Command::DeleteIf { key, condition } => {
                out.bytes(&[DELETE_IF, condition.code()]);
                out.block(key);
                out.block(condition.operand().unwrap_or_default());
            }
            Command::Digest { key } => one_key(out, DIGEST, key),
        }
    }

    /// Decodes a command that occupies all of `bytes`.
    ///
    /// # Errors
    /// [`Malformed`] if `bytes` are not a valid command.
    #[inline]
    pub fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut fields = Reader::new(bytes);
        let command = match fields.u8()? {
            GET => Command::Get { key: fields.block()? },
            SET => {
                let flags = fields.u8()?;
                let (key, value) = (fields.block()?, fields.block()?);
                let condition = Condition::decode(flags & CONDITION_BITS, &mut fields)?;
                let expiry = Expiry::decode((flags & !CONDITION_BITS) >> EXPIRY_SHIFT, &mut fields)?;
                Command::Set { key, value, condition, return_old: flags & RETURN_OLD != 0, expiry }
            }
            EXPIRE => {
                let (flags, key) = (fields.u8()?, fields.block()?);
                let condition = *ExpireIf::ALL.get(usize::from(flags & 7)).ok_or(Malformed)?;
                Command::Expire {
                    key,
                    expiry: Expiry::decode(flags >> EXPIRY_SHIFT, &mut fields)?,
                    condition,
                }
            }
            TIME_TO_LIVE => match fields.u8()? {
                unit @ 0..=1 => Command::TimeToLive { key: fields.block()?, in_seconds: unit == 1 },
                _ => return Err(Malformed),
            },
            DELETE => Command::Delete { keys: some(&mut fields)? },
            EXISTS => Command::Exists { keys: some(&mut fields)? },
            INCREMENT_BY => {
                let by = fields.u64()?.cast_signed();
                Command::IncrementBy { key: fields.block()?, by }
            }
            APPEND => Command::Append { key: fields.block()?, suffix: fields.block()? },
            STRING_LENGTH => Command::StringLength { key: fields.block()? },
            PUSH_RIGHT => Command::PushRight { key: fields.block()?, elements: some(&mut fields)? },
            LIST_RANGE => {
                let (start, stop) = (fields.u64()?.cast_signed(), fields.u64()?.cast_signed());
                Command::ListRange { key: fields.block()?, start, stop }
            }
            LIST_LENGTH => Command::ListLength { key: fields.block()? },
            MULTI_GET => Command::MultiGet { keys: some(&mut fields)? },
            MULTI_SET => {
                let pairs = some(&mut fields)?;
                if pairs.len() % 2 != 0 {
                    return Err(Malformed);
                }
                Command::MultiSet { pairs }
            }
            COUNT => Command::Count,
            TAKE => Command::Take { key: fields.block()? },
            TYPE => Command::Type { key: fields.block()? },
            REVISION => Command::Revision,
            TRANSACTION => transaction(&mut fields)?,
            SCAN => scan(&mut fields)?,
            KEYS => Command::Keys { pattern: fields.block()? },
            FLUSH => Command::Flush,
            DELETE_IF => {
                let (flags, key) = (fields.u8()?, fields.block()?);
                Command::DeleteIf { key, condition: Condition::decode_comparison(flags, &mut fields)? }
            }
            DIGEST => Command::Digest { key: fields.block()? },
            _ => return Err(Malformed),
        };
        fields.end()?;
        Ok(command)
    }
}

fn one_key(out: &mut Vec<u8>, verb: u8, key: &[u8]) {
    out.u8(verb);
    out.block(key);
}

fn several(out: &mut Vec<u8>, verb: u8, blocks: Blocks<'_>) {
    out.u8(verb);
    blocks.encode(out);
}

/// Decodes a transaction and validates all its parts, so that a malformed one is refused before any part is executed.
fn transaction<'a>(fields: &mut Reader<'a>) -> Result<Command<'a>, Malformed> {
    let (watched, commands) = (Blocks::decode(fields)?, Blocks::decode(fields)?);
    watched.iter().try_for_each(|block| watched_key(block).map(drop))?;
    for command in &commands {
        // Checked before decoding: nested transactions must not cause recursion.
        if command.first() == Some(&TRANSACTION) {
            return Err(Malformed);
        }
        Command::decode(command)?;
    }
    Ok(Command::Transaction { watched, commands })
}

fn scan<'a>(fields: &mut Reader<'a>) -> Result<Command<'a>, Malformed> {
    let cursor = ScanCursor::checked(fields.u64()?, fields.u8()?).ok_or(Malformed)?;
    let (count, pattern) = (fields.u32()?, fields.block()?);
    match fields.u8()? {
        0 => Ok(Command::Scan { cursor, count, pattern, kind: None }),
        1 => Ok(Command::Scan { cursor, count, pattern, kind: Some(fields.block()?) }),
        _ => Err(Malformed),
    }
}

/// Returns whether encoded bytes begin as a set of version 1. Most commands do, and this saves decoding them.
#[inline]
pub(crate) fn is_plain_set(command: &[u8]) -> bool {
    matches!(command, [SET, flags, ..] if flags >> EXPIRY_SHIFT == 0)
}

/// Returns whether an encoded command lists keys, or is a transaction with such a command.
#[inline]
pub(crate) fn lists_keys(command: &[u8]) -> bool {
    let is_listing = |command: &[u8]| matches!(command, [SCAN | KEYS, ..]);
    is_listing(command)
        || command.first() == Some(&TRANSACTION)
            && matches!(Command::decode(command), Ok(Command::Transaction { commands, .. }) if commands.iter().any(is_listing))
}

#[inline]
fn some<'a>(fields: &mut Reader<'a>) -> Result<Blocks<'a>, Malformed> {
    let blocks = Blocks::decode(fields)?;
    if blocks.is_empty() { Err(Malformed) } else { Ok(blocks) }
}
