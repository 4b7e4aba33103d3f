//! The replies and their encoding.
//!
//! ```text
//! tag u8  then
//!  0 nil
//!  1 ok
//!  2 integer      i64
//!  3 bytes        length u32 | bytes
//!  4 list         count u32 | count times: 0 (nothing), or 1 | length u32 | bytes
//!  5 not-swapped
//!  6 error        code u8
//!  7 several      count u32 | count times: length u32 | reply
//!  8 aborted
//! ```
//! `several` and `aborted` are replies to a transaction only; no reply within `several` is one of them. Integers are
//! little-endian, and no bytes may follow.
//!
//! After an `error`, nothing was changed. The codes are 1 wrong type, 2 not an integer, 3 overflow, 4 malformed, 5 too large,
//! 6 the store is full, and 7 a write was sent as a query.
//!
//! | command | reply |
//! |---|---|
//! | get, take, digest | bytes or nil |
//! | set | ok or not-swapped; the previous value or nil if it was requested |
//! | multi-set, flush | ok |
//! | list-range, multi-get, keys | list |
//! | scan | list: the next cursor in decimal, then the keys |
//! | type | bytes: `string`, `list` or `none` |
//! | transaction | several; aborted if a watched key changed after its revision; from version 4 on, the error of a write that exceeds a limit |
//! | all others | integer |

use alloc::vec::Vec;
use seedfast_core::codec::{Malformed, Reader, Write};

/// The reason why a command was refused. A refused command has changed nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The key holds a list where a string is needed, or vice versa.
    #[error("operation against a key holding the wrong kind of value")]
    WrongType = 1,
    /// The string is not the decimal form of a 64-bit signed integer.
    #[error("value is not an integer or out of range")]
    NotAnInteger = 2,
    /// The sum does not fit into a signed 64-bit integer.
    #[error("increment or decrement would overflow")]
    Overflow = 3,
    /// The bytes are not a valid command.
    #[error("the command is malformed")]
    Malformed = 4,
    /// A key, a value, a list, or the reply would be larger than the [`Limits`](crate::Limits) allow.
    #[error("a key, a value or the answer exceeds the configured size")]
    TooLarge = 5,
    /// The store has no space for the additional bytes.
    #[error("the store is full")]
    Full = 6,
    /// A command that can change something was sent as a query.
    #[error("a command that changes the state cannot be executed as a query")]
    NotAQuery = 7,
}

/// A reply. A decoded reply borrows from the bytes that it was decoded from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply<'a> {
    /// The key does not exist.
    Nil,
    /// The command was executed.
    Ok,
    /// A count, a length or a sum.
    Integer(i64),
    /// A string.
    Bytes(&'a [u8]),
    /// Elements or values in order. Only the reply to a multi-get contains `None`.
    List(Vec<Option<&'a [u8]>>),
    /// The condition of a set did not hold; nothing changed.
    NotSwapped,
    /// The command was refused.
    Error(Error),
    /// The replies to a transaction's commands, in their order.
    Several(Vec<Reply<'a>>),
    /// A key that the transaction watched has changed, so that no command was executed.
    Aborted,
}

const NIL: u8 = 0;
const OK: u8 = 1;
const INTEGER: u8 = 2;
const BYTES: u8 = 3;
const LIST: u8 = 4;
const NOT_SWAPPED: u8 = 5;
const ERROR: u8 = 6;
const SEVERAL: u8 = 7;
const ABORTED: u8 = 8;

impl<'a> Reply<'a> {
    /// Appends the encoding to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Reply::Nil => out.u8(NIL),
            Reply::Ok => out.u8(OK),
            Reply::Integer(number) => {
                out.u8(INTEGER);
                out.u64(number.cast_unsigned());
            }
            Reply::Bytes(bytes) => {
                out.u8(BYTES);
                out.block(bytes);
            }
            Reply::List(items) => encode_list(out, items.len(), items.iter().copied()),
            Reply::NotSwapped => out.u8(NOT_SWAPPED),
            Reply::Error(error) => {
                out.u8(ERROR);
                out.u8(*error as u8);
            }
            Reply::Several(replies) => {
                encode_several(out, replies.len(), replies.iter(), Reply::encode);
            }
            Reply::Aborted => out.u8(ABORTED),
        }
    }

    /// Decodes a reply that occupies all of `bytes`.
    ///
    /// # Errors
    /// [`Malformed`] if `bytes` are not a valid reply.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        Self::decode_within(bytes, false)
    }

    fn decode_within(bytes: &'a [u8], several: bool) -> Result<Self, Malformed> {
        let mut fields = Reader::new(bytes);
        let reply = match fields.u8()? {
            SEVERAL | ABORTED if several => return Err(Malformed),
            SEVERAL => {
                let count = fields.u32()? as usize;
                let mut replies = Vec::with_capacity(count.min(fields.remaining() / 5));
                for _ in 0..count {
                    replies.push(Self::decode_within(fields.block()?, true)?);
                }
                Reply::Several(replies)
            }
            ABORTED => Reply::Aborted,
            NIL => Reply::Nil,
            OK => Reply::Ok,
            INTEGER => Reply::Integer(fields.u64()?.cast_signed()),
            BYTES => Reply::Bytes(fields.block()?),
            LIST => Reply::List(decode_list(&mut fields)?),
            NOT_SWAPPED => Reply::NotSwapped,
            ERROR => Reply::Error(match fields.u8()? {
                1 => Error::WrongType,
                2 => Error::NotAnInteger,
                3 => Error::Overflow,
                4 => Error::Malformed,
                5 => Error::TooLarge,
                6 => Error::Full,
                7 => Error::NotAQuery,
                _ => return Err(Malformed),
            }),
            _ => return Err(Malformed),
        };
        fields.end()?;
        Ok(reply)
    }
}

/// Appends a list reply of `count` items without collecting them first.
pub(crate) fn encode_list<'a>(
    out: &mut Vec<u8>,
    count: usize,
    items: impl Iterator<Item = Option<&'a [u8]>>,
) {
    out.u8(LIST);
    out.u32(u32::try_from(count).expect("a list has fewer than 2^32 elements"));
    for item in items {
        match item {
            None => out.u8(0),
            Some(bytes) => {
                out.u8(1);
                out.block(bytes);
            }
        }
    }
}

/// Appends the reply to a transaction: `encode` appends the reply to each of its commands.
pub(crate) fn encode_several<T>(
    out: &mut Vec<u8>,
    count: usize,
    commands: impl Iterator<Item = T>,
    mut encode: impl FnMut(T, &mut Vec<u8>),
) {
    out.u8(SEVERAL);
    out.u32(u32::try_from(count).expect("a transaction has fewer than 2^32 commands"));
    for command in commands {
        let start = out.len();
        out.u32(0);
        encode(command, out);
        let length = (out.len() - start - 4) as u32;
        out[start..start + 4].copy_from_slice(&length.to_le_bytes());
    }
}

fn decode_list<'a>(fields: &mut Reader<'a>) -> Result<Vec<Option<&'a [u8]>>, Malformed> {
    let count = fields.u32()? as usize;
    // An item has at least one byte: a count that the bytes cannot hold must not reserve memory.
    if count > fields.remaining() {
        return Err(Malformed);
    }
    let mut items = Vec::with_capacity(count);
    for _ in 0..count {
        items.push(match fields.u8()? {
            0 => None,
            1 => Some(fields.block()?),
            _ => return Err(Malformed),
        });
    }
    Ok(items)
}
