//! Parses requests from a growing buffer.
//!
//! A request is an array of byte strings (`*2 $3 GET $1 a`, each part terminated by CRLF) or an inline command, which
//! is one line of text. Anything else that RESP can express, such as nested arrays, is not a request and is refused at
//! its first byte, so that [`Limits`] bound the memory and stack that a client can use. The parser keeps its state
//! across an incomplete request, so that each byte is parsed once, however the stream is divided.
//!
//! Two deviations that Redis accepts are errors here, because only a client that counts wrongly sends them: a byte
//! string that is not terminated by CRLF, and a line of an array that is terminated by CR without LF.

use super::inline;
use crate::integer;
use alloc::vec::Vec;
use core::fmt;

/// Size limits of one request, in bytes unless stated otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum length of an argument. A longer one is refused as soon as its length was read.
    pub argument: usize,
    /// The maximum number of arguments, including the command's name.
    pub arguments: usize,
    /// The maximum length of an inline command.
    pub line: usize,
    /// The maximum size of an array, including lengths and line ends.
    pub request: usize,
}

impl Limits {
    /// Arguments of 1 MiB, requests of 2 MiB, and Redis's limits for the number of arguments and the length of a line.
    /// The replicas refuse commands of more than 256 KiB. Up to the limits here, this is an error after which the
    /// connection continues.
    pub const DEFAULT: Limits =
        Limits { argument: 1 << 20, arguments: 1 << 20, line: 64 << 10, request: 2 << 20 };
}

impl Default for Limits {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// The error for bytes that are not a request. The bytes after them cannot be parsed, so the connection closes after
/// the error was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProtocolError {
    /// The line with the number of arguments does not end.
    #[error("Protocol error: too big mbulk count string")]
    CountTooLong,
    /// The number of arguments is invalid or larger than [`Limits::arguments`].
    #[error("Protocol error: invalid multibulk length")]
    Count,
    /// The line with an argument's length does not end.
    #[error("Protocol error: too big bulk count string")]
    LengthTooLong,
    /// The length of an argument is invalid or larger than [`Limits::argument`].
    #[error("Protocol error: invalid bulk length")]
    Length,
    /// An argument begins with this byte instead of `$`.
    #[error("Protocol error: expected '$', got '{}'", char::from(*.0).escape_default())]
    NoArgument(u8),
    /// An argument is not followed by CRLF.
    #[error("Protocol error: expected CRLF after an argument")]
    Unterminated,
    /// A quote in an inline command is not closed, or its end is not followed by a blank.
    #[error("Protocol error: unbalanced quotes in request")]
    Quotes,
    /// An inline command is longer than [`Limits::line`].
    #[error("Protocol error: too big inline request")]
    LineTooLong,
    /// A request is larger than [`Limits::request`].
    #[error("Protocol error: too big request")]
    TooLarge,
}

/// The range of an argument, relative to the beginning of the request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ArgumentRange {
    pub(super) start: u32,
    pub(super) end: u32,
}

/// The borrowed arguments of one request, including the command's name.
#[derive(Clone, Copy)]
pub struct Args<'a> {
    bytes: &'a [u8],
    spans: &'a [ArgumentRange],
}

impl<'a> Args<'a> {
    /// Returns the number of arguments, which is at least 1.
    #[inline]
    #[expect(clippy::len_without_is_empty, reason = "an empty request is passed over")]
    pub fn len(&self) -> usize {
        self.spans.len()
    }

    /// Returns the argument at `index`. The one at 0 is the command's name.
    ///
    /// # Panics
    /// If there is no such argument.
    #[inline]
    pub fn get(&self, index: usize) -> &'a [u8] {
        let span = self.spans[index];
        &self.bytes[span.start as usize..span.end as usize]
    }

    /// Iterates over the arguments from `index` on. There are none after the end.
    #[inline]
    pub fn from(&self, index: usize) -> impl ExactSizeIterator<Item = &'a [u8]> + Clone + use<'a> {
        let bytes = self.bytes;
        let spans = self.spans.get(index..).unwrap_or_default();
        spans.iter().map(move |span| &bytes[span.start as usize..span.end as usize])
    }
}

impl fmt::Debug for Args<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.from(0).map(|word| word.escape_ascii())).finish()
    }
}

/// Parses requests one after another.
#[derive(Clone, Debug, Default)]
pub struct Parser {
    limits: Limits,
    spans: Vec<ArgumentRange>,
    /// The arguments of an inline command without quotes and escapes.
    words: Vec<u8>,
    /// The offset up to which the request was parsed.
    at: usize,
    state: ParserState,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ParserState {
    /// At the beginning of a request.
    #[default]
    Begin,
    /// `missing` more arguments follow.
    Length { missing: usize },
    /// The bytes of an argument follow, and after it `missing` more arguments.
    Argument { length: usize, missing: usize },
    /// Within an inline command.
    Line,
    /// The last request was returned, and its state is not cleared yet.
    Done,
}

/// The number of arguments for which an idle parser keeps its memory.
const KEPT: usize = 1024;
/// The maximum length of a line with a number in its canonical form.
const NUMBER: usize = 32;

impl Parser {
    /// Creates a parser with these limits.
    pub fn new(limits: Limits) -> Self {
        Parser { limits, ..Self::default() }
    }

    /// Returns the number of bytes of memory that the parser holds in addition to its input.
    pub fn held(&self) -> usize {
        self.spans.capacity() * size_of::<ArgumentRange>() + self.words.capacity()
    }

    /// Returns the next request in `bytes` and the number of bytes that it takes. If there is no complete request,
    /// returns `(None, n)`: the first `n` bytes can be discarded, and more are needed. `bytes` must begin where the
    /// previous request ended, and must contain at least the bytes of the previous call.
    ///
    /// # Errors
    /// [`ProtocolError`] if the bytes are not a request. The parser must not be used after that.
    #[inline]
    pub fn next<'a>(&'a mut self, bytes: &'a [u8]) -> Result<(Option<Args<'a>>, usize), ProtocolError> {
        if self.state == ParserState::Done {
            self.forget();
        }
        let mut empty = 0;
        loop {
            let rest = &bytes[empty..];
            if !self.advance(rest)? {
                return Ok((None, empty));
            }
            if !self.spans.is_empty() {
                break;
            }
            // An empty array or line is no command and gets no reply.
            empty += self.at;
            self.forget();
        }
        let typed = self.state == ParserState::Line;
        let (consumed, rest) = (empty + self.at, &bytes[empty..]);
        self.state = ParserState::Done;
        let bytes = if typed { &self.words[..] } else { rest };
        Ok((Some(Args { bytes, spans: &self.spans }), consumed))
    }

    fn forget(&mut self) {
        self.spans.clear();
        self.words.clear();
        if self.spans.capacity() > KEPT {
            self.spans = Vec::new();
        }
        self.at = 0;
        self.state = ParserState::Begin;
    }

    /// Parses the available bytes. Returns whether the request is complete.
    #[inline]
    fn advance(&mut self, bytes: &[u8]) -> Result<bool, ProtocolError> {
        loop {
            match self.state {
                ParserState::Begin => match bytes.first() {
                    None => return Ok(false),
                    Some(b'*') => {
                        let count = number(bytes, 1, ProtocolError::CountTooLong, ProtocolError::Count)?;
                        let Some((count, end)) = count else { return Ok(false) };
                        // A negative count is an empty request, as for Redis.
                        let missing = usize::try_from(count).unwrap_or(0);
                        if missing > self.limits.arguments {
                            return Err(ProtocolError::Count);
                        }
                        self.at = end;
                        self.state = ParserState::Length { missing };
                    }
                    Some(_) => self.state = ParserState::Line,
                },
                ParserState::Length { missing: 0 } => return Ok(true),
                ParserState::Length { missing } => {
                    match bytes.get(self.at) {
                        None => return Ok(false),
                        Some(b'$') => {}
                        Some(byte) => return Err(ProtocolError::NoArgument(*byte)),
                    }
                    let length =
                        number(bytes, self.at + 1, ProtocolError::LengthTooLong, ProtocolError::Length)?;
                    let Some((length, end)) = length else { return Ok(false) };
                    let length = usize::try_from(length).map_err(|_| ProtocolError::Length)?;
                    if length > self.limits.argument {
                        return Err(ProtocolError::Length);
                    }
                    if end + length + 2 > self.limits.request {
                        return Err(ProtocolError::TooLarge);
                    }
                    self.at = end;
                    self.state = ParserState::Argument { length, missing: missing - 1 };
                }
                ParserState::Argument { length, missing } => {
                    let (start, end) = (self.at, self.at + length);
                    if bytes.len() < end + 2 {
                        return Ok(false);
                    }
                    if bytes[end..end + 2] != *b"\r\n" {
                        return Err(ProtocolError::Unterminated);
                    }
                    self.spans.push(ArgumentRange { start: start as u32, end: end as u32 });
                    self.at = end + 2;
                    self.state = ParserState::Length { missing };
                }
                ParserState::Line => return self.line(bytes),
                ParserState::Done => return Ok(true),
            }
        }
    }

    fn line(&mut self, bytes: &[u8]) -> Result<bool, ProtocolError> {
        let Some(end) = bytes[self.at..].iter().position(|byte| *byte == b'\n') else {
            self.at = bytes.len();
            return if self.at > self.limits.line { Err(ProtocolError::LineTooLong) } else { Ok(false) };
        };
        let end = self.at + end;
        if end > self.limits.line {
            return Err(ProtocolError::LineTooLong);
        }
        let line = bytes[..end].strip_suffix(b"\r").unwrap_or(&bytes[..end]);
        inline::split(line, &mut self.words, &mut self.spans).ok_or(ProtocolError::Quotes)?;
        self.at = end + 1;
        Ok(true)
    }
}

/// Returns the number in the line that begins at `start`, and the start of the next line, or `None` if the line is
/// incomplete.
#[inline]
fn number(
    bytes: &[u8],
    start: usize,
    too_long: ProtocolError,
    wrong: ProtocolError,
) -> Result<Option<(i64, usize)>, ProtocolError> {
    let line = &bytes[start..bytes.len().min(start + NUMBER)];
    let Some(length) = line.iter().position(|byte| *byte == b'\r') else {
        return if line.len() == NUMBER { Err(too_long) } else { Ok(None) };
    };
    let end = start + length;
    match bytes.get(end + 1) {
        None => return Ok(None),
        Some(b'\n') => {}
        Some(_) => return Err(wrong),
    }
    let value = integer::parse(&line[..length]).ok_or(wrong)?;
    Ok(Some((value, end + 2)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::{String, ToString};
    use alloc::vec;

    const TIGHT: Limits = Limits { argument: 8, arguments: 4, line: 40, request: 59 };

    /// Returns all requests in `bytes`, each as one string. The parser receives `step` more bytes at a time.
    fn all(bytes: &[u8], step: usize, limits: Limits) -> (Vec<String>, Option<ProtocolError>) {
        let (mut parser, mut found, mut start) = (Parser::new(limits), vec![], 0);
        for end in (0..bytes.len()).step_by(step).map(|from| bytes.len().min(from + step)) {
            loop {
                match parser.next(&bytes[start..end]) {
                    Ok((Some(args), consumed)) => {
                        found.push(args.from(0).map(|word| word.escape_ascii().to_string() + "|").collect());
                        start += consumed;
                    }
                    Ok((None, consumed)) => {
                        start += consumed;
                        break;
                    }
                    Err(error) => return (found, Some(error)),
                }
            }
        }
        (found, None)
    }

    #[test]
    fn requests_are_parsed_however_their_bytes_are_split() {
        let bytes = b"*2\r\n$3\r\nGET\r\n$1\r\na\r\nPING\r\n*0\r\n\r\n*-1\r\n*1\r\n$0\r\n\r\n set k 'a b'\n*1\r\n$2\r\n\r\n\r\n";
        let expected = ["GET|a|", "PING|", "|", "set|k|a b|", "\\r\\n|"].map(String::from).to_vec();
        for step in 1..=bytes.len() {
            assert_eq!(all(bytes, step, Limits::DEFAULT), (expected.clone(), None), "{step} bytes at a time");
        }
    }

    #[test]
    fn each_error_is_detected_and_has_the_message_of_redis() {
        let long = "9".repeat(40);
        let cases: [(&[u8], &str); 22] = [
            (b"*abc\r\n", "invalid multibulk length"),
            (b"*5\r\n", "invalid multibulk length"),
            (b"*01\r\n$4\r\nPING\r\n", "invalid multibulk length"),
            (b"*+1\r\n", "invalid multibulk length"),
            (b"*1 \r\n", "invalid multibulk length"),
            (b"*1\rx", "invalid multibulk length"),
            (b"*\r\n", "invalid multibulk length"),
            (&["*", &long].concat().into_bytes(), "too big mbulk count string"),
            (b"*1\r\n+PING\r\n", "expected '$', got '+'"),
            (b"*1\r\n*1\r\n$4\r\nPING\r\n", "expected '$', got '*'"),
            (b"*1\r\n\r\n", "expected '$', got '\\r'"),
            (b"*1\r\n$abc\r\n", "invalid bulk length"),
            (b"*1\r\n$-1\r\n", "invalid bulk length"),
            (b"*1\r\n$9\r\n", "invalid bulk length"),
            (b"*1\r\n$04\r\nPING\r\n", "invalid bulk length"),
            (&["*1\r\n$", &long].concat().into_bytes(), "too big bulk count string"),
            (b"*1\r\n$4\r\nPINGxx", "expected CRLF after an argument"),
            (b"SET a \"b\r\n", "unbalanced quotes in request"),
            (b"SET a 'b c'x\r\n", "unbalanced quotes in request"),
            (&[b'x'; 41], "too big inline request"),
            (&[&[b'x'; 41][..], b"\n"].concat(), "too big inline request"),
            (
                b"*4\r\n$8\r\n12345678\r\n$8\r\n12345678\r\n$8\r\n12345678\r\n$8\r\n12345678\r\n",
                "too big request",
            ),
        ];
        for (bytes, words) in cases {
            for step in [1, bytes.len()] {
                let (found, error) = all(bytes, step, TIGHT);
                let error = error.map(|error| error.to_string());
                let expected = Some(["Protocol error: ", words].concat());
                assert_eq!((found, error), (vec![], expected), "{}", bytes.escape_ascii());
            }
        }
    }

    #[test]
    fn memory_depends_on_received_bytes_and_not_on_announced_lengths() {
        let mut parser = Parser::default();
        assert!(matches!(parser.next(b"*1048576\r\n$1048576\r\n"), Ok((None, 0))));
        assert!(parser.spans.capacity() < 16 && parser.words.capacity() == 0);
    }
}
