//! Parses replies, in both protocol versions, from a client's growing buffer.
//!
//! The nodes of this server reply with lines, integers, byte strings, null, and arrays of these, and also with verbatim
//! texts and with maps. Nesting deeper than [`DEEPEST`] is refused, because it would use too much stack.

use crate::integer;
use alloc::string::String;
use alloc::vec::Vec;

/// The maximum depth of nested arrays.
pub const DEEPEST: usize = 8;
/// The maximum length of a line in bytes.
const LONGEST_LINE: usize = 64 << 10;
/// The maximum length of a byte string in bytes.
const LONGEST: usize = 512 << 20;

/// A reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RespValue {
    /// A simple string, usually `OK`.
    Line(String),
    /// An error. Its first word is the error's code.
    Error(String),
    /// An integer.
    Integer(i64),
    /// A byte string, or a verbatim text with its format in front.
    Bytes(Vec<u8>),
    /// Null.
    Null,
    /// An array or set, or the keys and values of a map one after another.
    Row(Vec<RespValue>),
}

/// The error for bytes that are not a valid reply. The bytes after them cannot be parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InvalidReply;

/// Removes the first complete reply from `came` and returns it.
///
/// # Errors
/// The bytes are not a valid reply.
pub fn take(came: &mut Vec<u8>) -> Result<Option<RespValue>, InvalidReply> {
    let mut cursor = Cursor { bytes: came, at: 0 };
    match cursor.answer(0) {
        Ok(answer) => {
            let end = cursor.at;
            came.drain(..end);
            Ok(Some(answer))
        }
        Err(DecodeError::Short) => Ok(None),
        Err(DecodeError::InvalidFrame) => Err(InvalidReply),
    }
}

enum DecodeError {
    /// The reply is incomplete.
    Short,
    InvalidFrame,
}

struct Cursor<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Cursor<'a> {
    fn answer(&mut self, depth: usize) -> Result<RespValue, DecodeError> {
        let kind = *self.bytes.get(self.at).ok_or(DecodeError::Short)?;
        self.at += 1;
        let line = self.line()?;
        Ok(match kind {
            b'+' => RespValue::Line(text(line)?),
            b'-' => RespValue::Error(text(line)?),
            b':' => RespValue::Integer(integer::parse(line).ok_or(DecodeError::InvalidFrame)?),
            b'_' if line.is_empty() => RespValue::Null,
            b'$' | b'=' => match count(line)? {
                Some(length) if length <= LONGEST => RespValue::Bytes(self.bytes(length)?.to_vec()),
                Some(_) => return Err(DecodeError::InvalidFrame),
                None => RespValue::Null,
            },
            b'*' | b'~' | b'>' => self.row(count(line)?, 1, depth)?,
            b'%' => self.row(count(line)?, 2, depth)?,
            _ => return Err(DecodeError::InvalidFrame),
        })
    }

    fn row(&mut self, count: Option<usize>, each: usize, depth: usize) -> Result<RespValue, DecodeError> {
        let Some(count) = count else { return Ok(RespValue::Null) };
        if depth == DEEPEST {
            return Err(DecodeError::InvalidFrame);
        }
        // No memory is reserved for replies that have not arrived.
        let mut row = Vec::new();
        for _ in 0..count.checked_mul(each).ok_or(DecodeError::InvalidFrame)? {
            row.push(self.answer(depth + 1)?);
        }
        Ok(RespValue::Row(row))
    }

    /// Returns the bytes before the next CRLF.
    fn line(&mut self) -> Result<&'a [u8], DecodeError> {
        let rest = &self.bytes[self.at..];
        match rest.windows(2).position(|pair| pair == b"\r\n") {
            Some(length) => {
                self.at += length + 2;
                Ok(&rest[..length])
            }
            None if rest.len() > LONGEST_LINE => Err(DecodeError::InvalidFrame),
            None => Err(DecodeError::Short),
        }
    }

    fn bytes(&mut self, length: usize) -> Result<&'a [u8], DecodeError> {
        let rest = &self.bytes[self.at..];
        match rest.get(length..length + 2) {
            Some(b"\r\n") => {
                self.at += length + 2;
                Ok(&rest[..length])
            }
            Some(_) => Err(DecodeError::InvalidFrame),
            None => Err(DecodeError::Short),
        }
    }
}

fn text(line: &[u8]) -> Result<String, DecodeError> {
    core::str::from_utf8(line).map(String::from).map_err(|_| DecodeError::InvalidFrame)
}

/// Parses a count. A count of -1 means null and returns `None`.
fn count(line: &[u8]) -> Result<Option<usize>, DecodeError> {
    match integer::parse(line) {
        Some(-1) => Ok(None),
        Some(count) => usize::try_from(count).map(Some).map_err(|_| DecodeError::InvalidFrame),
        None => Err(DecodeError::InvalidFrame),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn replies_are_parsed_however_their_bytes_are_split() {
        let stream = b"+OK\r\n-MOVED 7 h:1\r\n:-5\r\n$-1\r\n_\r\n$4\r\na\r\nb\r\n*2\r\n:1\r\n*1\r\n$0\r\n\r\n%1\r\n+k\r\n:2\r\n*-1\r\n";
        let expected = [
            RespValue::Line("OK".into()),
            RespValue::Error("MOVED 7 h:1".into()),
            RespValue::Integer(-5),
            RespValue::Null,
            RespValue::Null,
            RespValue::Bytes(b"a\r\nb".to_vec()),
            RespValue::Row(vec![RespValue::Integer(1), RespValue::Row(vec![RespValue::Bytes(vec![])])]),
            RespValue::Row(vec![RespValue::Line("k".into()), RespValue::Integer(2)]),
            RespValue::Null,
        ];
        for cut in 1..stream.len() {
            let (mut came, mut answers) = (Vec::new(), Vec::new());
            for piece in stream.chunks(cut) {
                came.extend_from_slice(piece);
                while let Some(answer) = take(&mut came).expect("they make sense") {
                    answers.push(answer);
                }
            }
            assert_eq!((&answers[..], came.len()), (&expected[..], 0), "pieces of {cut}");
        }
    }

    #[test]
    fn invalid_and_deeply_nested_replies_are_refused() {
        let senseless: [&[u8]; 7] =
            [b"?\r\n", b":x\r\n", b"$-2\r\n", b"$1\r\nabc", b"*x\r\n", b"+\xff\r\n", b"$9999999999\r\n"];
        for bytes in senseless {
            assert_eq!(take(&mut bytes.to_vec()), Err(InvalidReply), "{}", bytes.escape_ascii());
        }
        let nested = |depth: usize| [b"*1\r\n".repeat(depth), b":1\r\n".to_vec()].concat();
        assert!(matches!(take(&mut nested(DEEPEST)), Ok(Some(RespValue::Row(_)))));
        assert_eq!(take(&mut nested(DEEPEST + 1)), Err(InvalidReply));
        assert_eq!(take(&mut b"*1000000000\r\n".to_vec()), Ok(None), "nothing is reserved for it");
    }
}
