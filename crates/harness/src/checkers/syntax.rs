//! Parses values of JSON (RFC 8259) and EDN from a stream, so that the text of a long history is never in memory.
//!
//! The readers of histories lie in `seedfast-campaign`. The parser is here because [`Datum`] implements [`FromStr`] with it.

use super::Datum;
use seedfast_sim::sorting::SharedSort;
use std::io::{BufRead, ErrorKind};
use std::str::FromStr;

/// Maximum nesting of values. The parser recurses, and so does everything that handles a [`Datum`].
const MAX_DEPTH: usize = 64;

/// Maximum length in bytes of a string, a word or a line of a log.
const MAX_TOKEN: usize = 64 << 20;

const DAMAGED_UTF16: &str = "the text is damaged UTF-16, or has the replacement character U+FFFD";

/// A parser with its place in the input. An error is a sentence without the line.
pub struct DatumParser<'a> {
    source: &'a mut dyn BufRead,
    /// A copy of the source's buffer, which saves a virtual call for each byte.
    chunk: Vec<u8>,
    offset: usize,
    token: Vec<u8>,
    /// The elements of all open collections, so that each is allocated once, with its exact size.
    elements: Vec<Datum>,
    /// Whether `1.0` becomes `1`. In a word that a program prints, it may be a version or an identifier.
    normalises_numbers: bool,
    /// Whether the source was converted from UTF-16. The decoder turns all damage into U+FFFD, which is then refused,
    /// because different values would compare equal.
    pub was_utf16: bool,
    /// The line of the next byte, counted from 1.
    pub line: u32,
    /// The error that ended the input early.
    pub read_error: Option<std::io::Error>,
}

fn is_in_word(byte: u8) -> bool {
    byte > b' ' && !matches!(byte, b',' | b';' | b'"' | b'[' | b']' | b'{' | b'}' | b'(' | b')')
}

/// Parses a number as JSON spells it.
fn number(word: &str) -> Option<Datum> {
    if let Ok(integer) = word.parse() {
        return Some(Datum::Int(integer));
    }
    let is_digit = |letter: char| letter.is_ascii_digit();
    let has_digits = word.trim_start_matches('-').split('.').all(|part| part.starts_with(is_digit));
    (has_digits && word.parse::<f64>().is_ok()).then(|| Datum::Number(word.into()))
}

/// Returns the one spelling of a number's value. It works on the digits, because a float would merge long numbers.
fn normal_form(number: &str) -> Option<Datum> {
    const MOST_PADDING: i64 = 40;
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (sign, mantissa) = mantissa.split_at(usize::from(mantissa.starts_with('-')));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all = format!("{whole}{fraction}");
    let digits = all.trim_matches('0');
    let zeros = all.len() - all.trim_end_matches('0').len();
    let exponent = i64::from(exponent.parse::<i32>().ok()?) + zeros as i64 - fraction.len() as i64;
    let places = exponent.unsigned_abs() as usize;
    let text = match exponent {
        _ if digits.is_empty() => "0".into(),
        _ if exponent.abs() > MOST_PADDING => format!("{sign}{digits}e{exponent}"),
        0.. => format!("{sign}{digits}{}", "0".repeat(places)),
        _ => {
            let (whole, fraction) = digits.split_at(digits.len().saturating_sub(places));
            format!("{sign}{whole:0>1}.{fraction:0>places$}")
        }
    };
    Some(text.parse().map_or_else(|_| Datum::Number(text.into()), Datum::Int))
}

impl<'a> DatumParser<'a> {
    /// Begins at the first line of `source`.
    pub fn new(source: &'a mut dyn BufRead) -> Self {
        DatumParser {
            source,
            chunk: Vec::new(),
            offset: 0,
            token: Vec::new(),
            elements: Vec::new(),
            normalises_numbers: true,
            was_utf16: false,
            line: 1,
            read_error: None,
        }
    }

    /// Returns the next byte.
    #[inline]
    pub fn peek(&mut self) -> Option<u8> {
        self.chunk.get(self.offset).copied().or_else(|| self.refill(0))
    }

    /// Reads until the byte that lies `ahead` of the next one is there, and returns it.
    #[cold]
    fn refill(&mut self, ahead: usize) -> Option<u8> {
        self.chunk.drain(..self.offset);
        self.offset = 0;
        while self.chunk.len() <= ahead && self.read_error.is_none() {
            match self.source.fill_buf() {
                Ok([]) => break,
                Ok(bytes) => {
                    let length = bytes.len().min(1 << 16);
                    self.chunk.extend_from_slice(&bytes[..length]);
                    self.source.consume(length);
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => self.read_error = Some(error),
            }
        }
        self.chunk.get(ahead).copied()
    }

    fn peek_second(&mut self) -> Option<u8> {
        self.chunk.get(self.offset + 1).copied().or_else(|| self.refill(1))
    }

    #[inline]
    fn take(&mut self) -> Option<u8> {
        let byte = self.peek()?;
        self.offset += 1;
        self.line = self.line.saturating_add(u32::from(byte == b'\n'));
        Some(byte)
    }

    /// Consumes the next byte if it is this one.
    pub fn accept(&mut self, byte: u8) -> bool {
        self.peek() == Some(byte) && self.take().is_some()
    }

    /// Returns the error that the next byte is not what was `expected`.
    pub fn unexpected(&mut self, expected: &str) -> String {
        match self.peek() {
            None => format!("expected {expected}, but the text ends"),
            Some(_) if self.was_utf16 && self.chunk[self.offset..].starts_with("\u{fffd}".as_bytes()) => {
                DAMAGED_UTF16.into()
            }
            Some(byte) if byte.is_ascii_graphic() => {
                format!("expected {expected}, found `{}`", char::from(byte))
            }
            Some(byte) => format!("expected {expected}, found the byte {byte:#04x}"),
        }
    }

    /// Adds bytes to the token while they are `wanted`.
    #[inline]
    fn extend_token(&mut self, wanted: impl Fn(u8) -> bool) -> Result<(), String> {
        while let Some(byte) = self.peek().filter(|byte| wanted(*byte)) {
            if self.token.len() >= MAX_TOKEN {
                return Err(format!("a string or line is longer than {} MiB", MAX_TOKEN >> 20));
            }
            self.token.push(byte);
            self.take();
        }
        Ok(())
    }

    fn token_text(&self) -> Result<&str, String> {
        match str::from_utf8(&self.token) {
            Ok(text) if self.was_utf16 && text.contains(char::REPLACEMENT_CHARACTER) => {
                Err(DAMAGED_UTF16.into())
            }
            Ok(text) => Ok(text),
            Err(_) => Err("the text is not UTF-8".into()),
        }
    }

    fn word(&mut self) -> Result<&str, String> {
        self.token.clear();
        self.extend_token(is_in_word)?;
        if self.token.is_empty() {
            return Err(self.unexpected("a value"));
        }
        self.token_text()
    }

    /// Returns the rest of the line, and stays before its end.
    pub fn rest_of_line(&mut self) -> Result<String, String> {
        self.token.clear();
        self.extend_token(|byte| byte != b'\n' && byte != b'\r')?;
        if self.was_utf16 {
            return self.token_text().map(String::from);
        }
        Ok(String::from_utf8_lossy(&self.token).into_owned())
    }

    /// Skips white space, and returns the next byte.
    pub fn skip_space(&mut self) -> Option<u8> {
        while self.peek()?.is_ascii_whitespace() {
            self.take();
        }
        self.peek()
    }

    /// Skips what EDN ignores: white space, commas, comments and discarded values. Returns the next byte.
    pub fn skip_ignored(&mut self, depth: usize) -> Result<Option<u8>, String> {
        loop {
            match self.skip_space() {
                Some(b',') => self.offset += 1,
                Some(b';') => _ = self.rest_of_line()?,
                Some(b'#') if self.peek_second() == Some(b'_') => {
                    self.offset += 2;
                    self.edn(depth + 1)?;
                }
                next => return Ok(next),
            }
        }
    }

    /// Parses a string after its opening quote. Only those of EDN may span lines.
    fn string(&mut self, is_edn: bool) -> Result<Datum, String> {
        self.token.clear();
        loop {
            self.extend_token(|byte| byte != b'"' && byte != b'\\' && (is_edn || byte != b'\n'))?;
            if self.accept(b'"') {
                return self.token_text().map(Datum::from);
            }
            if !self.accept(b'\\') {
                return Err("a string has no closing quote".into());
            }
            let letter = match self.take() {
                Some(byte @ (b'"' | b'\\' | b'/')) => char::from(byte),
                Some(b'b') => '\x08',
                Some(b'f') => '\x0c',
                Some(b'n') => '\n',
                Some(b'r') => '\r',
                Some(b't') => '\t',
                Some(b'u') => self.unicode_escape().ok_or("a string has an invalid escape `\\u`")?,
                _ => return Err("a string has an unknown escape after `\\`".into()),
            };
            self.token.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
        }
    }

    /// Parses a regular expression of Clojure after its `#"`. Its escapes stay as they are.
    fn pattern(&mut self) -> Result<Datum, String> {
        self.token.clear();
        loop {
            self.extend_token(|byte| byte != b'"' && byte != b'\\')?;
            if self.accept(b'"') {
                return self.token_text().map(Datum::from);
            }
            let (mark, escaped) = self.take().zip(self.take()).ok_or("a pattern has no closing quote")?;
            self.token.extend([mark, escaped]);
        }
    }

    fn code_unit(&mut self) -> Option<u16> {
        (0..4).try_fold(0, |unit, _| Some(unit * 16 + char::from(self.take()?).to_digit(16)? as u16))
    }

    fn unicode_escape(&mut self) -> Option<char> {
        let first = self.code_unit()?;
        let is_pair = (0xd800..0xdc00).contains(&first) && self.accept(b'\\') && self.accept(b'u');
        let second = if is_pair { self.code_unit()? } else { 0 };
        char::decode_utf16([first, second]).next()?.ok()
    }

    /// Makes a list or a map of the elements from `start`.
    fn collection(&mut self, start: usize, is_map: bool) -> Result<Datum, String> {
        let mut elements = self.elements.drain(start..);
        if !is_map {
            return Ok(Datum::List(elements.collect()));
        }
        let mut entries = Vec::with_capacity(elements.len() / 2);
        while let Some(key) = elements.next() {
            entries.push((key, elements.next().ok_or("a map has a key without a value")?));
        }
        entries.shared_sort();
        match entries.windows(2).find(|pair| pair[0].0 == pair[1].0) {
            Some(pair) => Err(format!("a map has the key {} twice", pair[0].0.brief())),
            None => Ok(Datum::Map(entries.into())),
        }
    }

    fn check_depth(depth: usize) -> Result<(), String> {
        if depth >= MAX_DEPTH { Err(format!("values are nested more than {MAX_DEPTH} deep")) } else { Ok(()) }
    }

    fn json(&mut self, depth: usize) -> Result<Datum, String> {
        Self::check_depth(depth)?;
        if let Some(opening @ (b'"' | b'[' | b'{')) = self.skip_space() {
            self.take();
            return if opening == b'"' {
                self.string(false)
            } else {
                self.json_collection(opening == b'{', depth)
            };
        }
        let value = match self.word()? {
            "null" => Datum::Null,
            "true" => Datum::Bool(true),
            "false" => Datum::Bool(false),
            word => number(word).ok_or_else(|| format!("`{word:.40}` is not a value of JSON"))?,
        };
        Ok(self.normalised(value))
    }

    fn normalised(&self, value: Datum) -> Datum {
        match &value {
            Datum::Number(number) if self.normalises_numbers => normal_form(number).unwrap_or(value),
            _ => value,
        }
    }

    fn only_json(mut self) -> Result<Datum, String> {
        let value = self.json(0)?;
        if self.skip_space().is_some() { Err(self.unexpected("nothing after the value")) } else { Ok(value) }
    }

    fn json_collection(&mut self, is_map: bool, depth: usize) -> Result<Datum, String> {
        let start = self.elements.len();
        let closing = if is_map { b'}' } else { b']' };
        while self.skip_space() != Some(closing) {
            if self.elements.len() > start && !self.accept(b',') {
                return Err(self.unexpected(&format!("`,` or `{}`", char::from(closing))));
            }
            if is_map {
                self.skip_space();
                if !self.accept(b'"') {
                    return Err(self.unexpected("a name in double quotes"));
                }
                let name = self.string(false)?;
                self.elements.push(name);
                self.skip_space();
                if !self.accept(b':') {
                    return Err(self.unexpected("`:`"));
                }
            }
            let value = self.json(depth + 1)?;
            self.elements.push(value);
        }
        self.take();
        self.collection(start, is_map)
    }

    /// Parses a value of EDN that lies within `depth` collections.
    pub fn edn(&mut self, depth: usize) -> Result<Datum, String> {
        Self::check_depth(depth)?;
        let Some(opening @ (b'"' | b'[' | b'(' | b'{' | b'#' | b'\\')) = self.skip_ignored(depth)? else {
            return self.edn_word().map(|value| self.normalised(value));
        };
        self.take();
        match opening {
            b'"' => self.string(true),
            b'[' => self.edn_collection(b']', false, depth),
            b'(' => self.edn_collection(b')', false, depth),
            b'{' => self.edn_collection(b'}', true, depth),
            b'\\' => {
                // A character, which may be a delimiter.
                self.token = Vec::from_iter(self.take());
                self.extend_token(is_in_word)?;
                self.token_text().map(Datum::from)
            }
            _ if self.accept(b'{') => {
                let mut set = self.edn_collection(b'}', false, depth)?;
                if let Datum::List(elements) = &mut set {
                    elements.shared_sort();
                }
                Ok(set)
            }
            _ if self.accept(b'"') => self.pattern(),
            _ if self.accept(b'#') || self.accept(b'\'') => self.word().map(Datum::from),
            _ => {
                // A tag, such as that of a record or an instant, is dropped.
                self.word()?;
                self.edn(depth + 1)
            }
        }
    }

    fn edn_word(&mut self) -> Result<Datum, String> {
        Ok(match self.word()? {
            "nil" => Datum::Null,
            "true" => Datum::Bool(true),
            "false" => Datum::Bool(false),
            // As symbols, these would be values that no client wrote.
            word @ ("null" | ":") => return Err(format!("`{word}` is JSON, but the entry began as EDN")),
            word => match word.strip_prefix(':') {
                Some(keyword) => keyword.into(),
                // Symbols, ratios and hexadecimal addresses occur in the exceptions that Jepsen records.
                None => number(word.strip_suffix(['N', 'M']).unwrap_or(word)).unwrap_or_else(|| word.into()),
            },
        })
    }

    fn edn_collection(&mut self, closing: u8, is_map: bool, depth: usize) -> Result<Datum, String> {
        let start = self.elements.len();
        while !matches!(self.skip_ignored(depth)?, None | Some(b']' | b')' | b'}')) {
            let value = self.edn(depth + 1)?;
            self.elements.push(value);
        }
        if !self.accept(closing) {
            return Err(self.unexpected(&format!("`{}`", char::from(closing))));
        }
        self.collection(start, is_map)
    }

    /// Parses the map of an entry. Its first key shows the notation: a string in JSON, a keyword in EDN.
    pub fn entry(&mut self) -> Result<Datum, String> {
        if self.accept(b'#') {
            self.word()?;
            self.skip_space();
        }
        if !self.accept(b'{') {
            return Err(self.unexpected("the `{` of an entry"));
        }
        match self.skip_space() {
            Some(b':' | b';' | b',' | b'#') => self.edn_collection(b'}', true, 0),
            _ => self.json_collection(true, 0),
        }
    }
}

/// Parses exactly one value of JSON.
impl FromStr for Datum {
    type Err = String;

    fn from_str(text: &str) -> Result<Datum, String> {
        DatumParser { normalises_numbers: false, ..DatumParser::new(&mut text.as_bytes()) }.only_json()
    }
}

/// Parses one value of JSON as it would be read in the file of a history, where `1.0` is `1`.
pub fn history_value(text: &str) -> Result<Datum, String> {
    DatumParser::new(&mut text.as_bytes()).only_json()
}
