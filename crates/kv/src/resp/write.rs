//! Writes replies in the client's protocol version.
//!
//! RESP3 has additional types. A RESP2 client receives them as from Redis: null as `$-1`, a map as an array of keys and
//! values, a set as an array, and verbatim text as a byte string.

use crate::integer::Decimal;
use alloc::vec::Vec;
use core::fmt::{self, Display, Write};

/// The RESP version of a connection. It is 2 until the client sends `HELLO 3`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RespVersion {
    /// The original version, which every client supports.
    #[default]
    Resp2,
    /// The version with types for maps, sets and null.
    Resp3,
}

/// Appends replies to a buffer. An array, map or set begins with its size, and its items are the replies written next.
pub struct ReplyWriter<'a> {
    out: &'a mut Vec<u8>,
    pub(crate) version: RespVersion,
}

impl<'a> ReplyWriter<'a> {
    /// Creates a writer that appends to `out`.
    #[inline]
    pub fn new(out: &'a mut Vec<u8>, version: RespVersion) -> Self {
        ReplyWriter { out, version }
    }

    /// Writes `+OK`.
    #[inline]
    pub fn ok(&mut self) {
        self.out.extend_from_slice(b"+OK\r\n");
    }

    /// Writes a short text as a simple string. It must not contain line ends.
    pub fn simple(&mut self, text: &str) {
        debug_assert!(!text.contains(['\r', '\n']), "a line end would end the reply");
        self.out.push(b'+');
        self.out.extend_from_slice(text.as_bytes());
        self.end();
    }

    /// Writes an error. Its first word, in capitals, is the error's code. The text may contain data of the client: line
    /// ends are replaced by blanks, and the caller must replace bytes that are not UTF-8.
    pub fn error(&mut self, error: impl Display) {
        self.out.push(b'-');
        // Writing into a vector cannot fail.
        let _ = write!(OneLine(self.out), "{error}");
        self.end();
    }

    /// Writes a byte string.
    #[inline]
    pub fn bulk(&mut self, bytes: &[u8]) {
        self.head(b'$', bytes.len());
        self.out.extend_from_slice(bytes);
        self.end();
    }

    /// Writes an integer.
    #[inline]
    pub fn integer(&mut self, value: i64) {
        self.out.push(b':');
        self.out.extend_from_slice(Decimal::new(value).as_bytes());
        self.end();
    }

    /// Writes null.
    #[inline]
    pub fn null(&mut self) {
        self.out.extend_from_slice(match self.version {
            RespVersion::Resp2 => b"$-1\r\n",
            RespVersion::Resp3 => b"_\r\n",
        });
    }

    /// Writes a null array: the reply where an array was expected.
    pub fn null_array(&mut self) {
        self.out.extend_from_slice(match self.version {
            RespVersion::Resp2 => b"*-1\r\n",
            RespVersion::Resp3 => b"_\r\n",
        });
    }

    /// Appends a reply that is already encoded.
    pub fn written(&mut self, reply: &[u8]) {
        self.out.extend_from_slice(reply);
    }

    /// Writes the head of an array of `count` replies.
    #[inline]
    pub fn array(&mut self, count: usize) {
        self.head(b'*', count);
    }

    /// Writes the head of a map of `count` pairs.
    pub fn map(&mut self, count: usize) {
        match self.version {
            RespVersion::Resp2 => self.head(b'*', 2 * count),
            RespVersion::Resp3 => self.head(b'%', count),
        }
    }

    /// Writes the head of a set of `count` replies.
    pub fn set(&mut self, count: usize) {
        match self.version {
            RespVersion::Resp2 => self.head(b'*', count),
            RespVersion::Resp3 => self.head(b'~', count),
        }
    }

    /// Writes human-readable text of several lines.
    pub fn text(&mut self, text: &str) {
        match self.version {
            RespVersion::Resp2 => self.bulk(text.as_bytes()),
            RespVersion::Resp3 => {
                self.head(b'=', text.len() + 4);
                self.out.extend_from_slice(b"txt:");
                self.out.extend_from_slice(text.as_bytes());
                self.end();
            }
        }
    }

    #[inline]
    fn head(&mut self, kind: u8, count: usize) {
        self.out.push(kind);
        self.out.extend_from_slice(Decimal::new(count as i64).as_bytes());
        self.end();
    }

    #[inline]
    fn end(&mut self) {
        self.out.extend_from_slice(b"\r\n");
    }
}

/// A writer that replaces line ends by blanks.
struct OneLine<'a>(&'a mut Vec<u8>);

impl Write for OneLine<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.extend(text.bytes().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { byte }));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(write: impl Fn(&mut ReplyWriter<'_>), resp2: &str, resp3: &str) {
        for (version, expected) in [(RespVersion::Resp2, resp2), (RespVersion::Resp3, resp3)] {
            let mut out = Vec::new();
            write(&mut ReplyWriter::new(&mut out, version));
            assert_eq!(out.escape_ascii().to_string(), expected, "{version:?}");
        }
    }

    use alloc::string::ToString;

    #[test]
    fn each_kind_of_reply_in_both_versions() {
        check(|w| w.ok(), r"+OK\r\n", r"+OK\r\n");
        check(|w| w.simple("PONG"), r"+PONG\r\n", r"+PONG\r\n");
        check(|w| w.error("ERR a\r\nb"), r"-ERR a  b\r\n", r"-ERR a  b\r\n");
        check(|w| w.bulk(b"a\r\n"), r"$3\r\na\r\n\r\n", r"$3\r\na\r\n\r\n");
        check(|w| w.integer(i64::MIN), r":-9223372036854775808\r\n", r":-9223372036854775808\r\n");
        check(|w| w.null(), r"$-1\r\n", r"_\r\n");
        check(|w| w.null_array(), r"*-1\r\n", r"_\r\n");
        check(|w| w.array(0), r"*0\r\n", r"*0\r\n");
        check(|w| w.map(7), r"*14\r\n", r"%7\r\n");
        check(|w| w.set(2), r"*2\r\n", r"~2\r\n");
        check(|w| w.text("a\nb"), r"$3\r\na\nb\r\n", r"=7\r\ntxt:a\nb\r\n");
    }
}
