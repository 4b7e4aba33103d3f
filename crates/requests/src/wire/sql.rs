//! What the protocols of SQL databases share: statements with their parameters, and rows.

use super::request::{RequestSubject, TypedRequest};
use super::text::{LONGEST_TEXT, bounded, escaped};
use seedfast_campaign::mask_data;
use seedfast_campaign::text::count;

/// The text of a login, without the user and the password.
pub(super) const LOGIN: &str = "log in";

/// A request to a database, for readers and as data.
#[derive(Clone)]
pub(super) struct SqlRequest {
    pub(super) text: String,
    pub(super) typed: TypedRequest,
}

impl SqlRequest {
    /// Returns a command of the protocol itself, which has no SQL.
    pub(super) fn command(verb: &str, operand: &str) -> Self {
        let text = format!("{verb} {operand}").trim().to_owned();
        SqlRequest { text, typed: TypedRequest::new(verb, RequestSubject::Operand(operand.to_owned())) }
    }

    pub(super) fn login() -> Self {
        SqlRequest { text: LOGIN.to_owned(), typed: TypedRequest::new("", RequestSubject::Login) }
    }

    pub(super) fn prepared(self) -> Self {
        SqlRequest { text: format!("prepare {}", self.text), ..Self::command("prepare", &self.typed.verb) }
    }
}

/// The rules by which a server splits a statement into strings, comments and parameters.
#[derive(Clone, Copy)]
pub(super) struct SqlDialect {
    pub(super) is_mysql: bool,
    /// The quotes within which a backslash escapes. That is a setting of the session.
    pub(super) escaping_quotes: &'static [u8],
}

#[derive(PartialEq)]
enum SqlToken {
    /// White space, or a comment up to the end of its line, which within one line would hide the rest.
    Space,
    Comment,
    Parameter,
    /// A string or a name between two equal quotes.
    Quoted,
    Other,
}

fn is_in_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || !byte.is_ascii()
}

/// Returns the end of the bytes from `start` on that are `wanted`.
fn run_end(sql: &[u8], start: usize, wanted: impl Fn(u8) -> bool) -> usize {
    start + sql[start..].iter().take_while(|byte| wanted(**byte)).count()
}

/// Returns the end of the string whose opening quote is at `start`.
fn quote_end(sql: &[u8], start: usize, has_escapes: bool) -> Option<usize> {
    let quote = sql[start];
    let mut at = start + 1;
    loop {
        at += match *sql.get(at)? {
            b'\\' if has_escapes => 2,
            byte if byte != quote => 1,
            _ if sql.get(at + 1) == Some(&quote) => 2,
            _ => return Some(at + 1),
        };
    }
}

fn comment_end(sql: &[u8], may_nest: bool) -> Option<usize> {
    let mut depth = 1;
    let mut at = 2;
    while depth > 0 {
        let change = match sql.get(at..at + 2)? {
            b"*/" => -1,
            b"/*" if may_nest => 1,
            _ => 0,
        };
        depth += change;
        at += if change == 0 { 1 } else { 2 };
    }
    Some(at)
}

/// Returns the end of `$tag$..$tag$`, or of a `$` that opens none.
fn dollar_quote_end(sql: &[u8]) -> Option<usize> {
    let Some(tag @ [.., b'$']) = sql.get(..=run_end(sql, 1, is_in_name)) else { return Some(1) };
    Some(sql[tag.len()..].windows(tag.len()).position(|part| part == tag)? + 2 * tag.len())
}

impl SqlDialect {
    /// Returns the first token and its length, or `None` if that is not closed.
    fn token(self, sql: &[u8]) -> Option<(SqlToken, usize)> {
        use SqlToken::{Comment, Other, Parameter, Quoted, Space};
        Some(match (self.is_mysql, sql) {
            (true, [b'#', ..] | [b'-', b'-'] | [b'-', b'-', ..=b' ' | 0x7f, ..]) => {
                (Space, run_end(sql, 0, |byte| byte != b'\n'))
            }
            // MySQL executes what such a comment holds.
            (true, [b'/', b'*', b'!', ..] | [b'/', b'*', b'M', b'!', ..]) => (Other, 2),
            (true, [b'?', ..]) => (Parameter, 1),
            (false, [b'-', b'-', ..]) => (Space, run_end(sql, 0, |byte| !b"\r\n".contains(&byte))),
            (false, [b'$', b'0'..=b'9', ..]) => (Parameter, run_end(sql, 1, |byte| byte.is_ascii_digit())),
            (false, [b'$', ..]) => (Other, dollar_quote_end(sql)?),
            (false, [b'E' | b'e', b'\'', ..]) => (Other, quote_end(sql, 1, true)?),
            (true, [quote @ b'`', ..]) | (_, [quote @ (b'\'' | b'"'), ..]) => {
                (Quoted, quote_end(sql, 0, self.escaping_quotes.contains(quote))?)
            }
            (_, [b'/', b'*', ..]) => (Comment, comment_end(sql, !self.is_mysql)?),
            (_, [first, ..]) if first.is_ascii_whitespace() => (Space, 1),
            (_, [first, ..]) if is_in_name(*first) => {
                (Other, run_end(sql, 0, |byte| is_in_name(byte) || byte == b'$'))
            }
            _ => (Other, 1),
        })
    }

    fn tokens(self, mut sql: &[u8]) -> impl Iterator<Item = (SqlToken, &[u8])> {
        std::iter::from_fn(move || {
            let (token, length) = self.token(sql).unwrap_or((SqlToken::Other, sql.len()));
            Some((token, sql.split_off(..length)?))
        })
    }

    pub(super) fn count_parameters(self, sql: &[u8]) -> usize {
        self.tokens(sql).filter(|(token, _)| *token == SqlToken::Parameter).count()
    }

    /// Reads a query. Its text is one line, with the values in place of `$1` or of `?`.
    pub(super) fn statement(self, sql: &[u8], values: &[String]) -> SqlRequest {
        let mut text = String::new();
        let mut words = Vec::new();
        let mut word = String::new();
        let mut unused = values.iter();
        let numbered =
            |digits| values.get(str::from_utf8(digits).ok()?.parse::<usize>().ok()?.checked_sub(1)?);
        for (token, bytes) in self.tokens(sql) {
            let piece = match token {
                _ if text.len() > LONGEST_TEXT => break,
                SqlToken::Space if text.is_empty() || text.ends_with(' ') => continue,
                SqlToken::Space => " ".to_owned(),
                SqlToken::Parameter => {
                    match if self.is_mysql { unused.next() } else { numbered(&bytes[1..]) } {
                        // In PostgreSQL, the two signs would read as a comment.
                        Some(value) if !self.is_mysql && value.starts_with('-') && text.ends_with('-') => {
                            format!("({value})")
                        }
                        Some(value) => value.clone(),
                        None => escaped(bytes),
                    }
                }
                SqlToken::Quoted => {
                    format!("{0}{1}{0}", char::from(bytes[0]), escaped(&bytes[1..bytes.len() - 1]))
                }
                SqlToken::Comment | SqlToken::Other => escaped(bytes),
            };
            match token {
                SqlToken::Space | SqlToken::Comment => words.push(std::mem::take(&mut word)),
                // Within a string or a value, these signs are no syntax.
                _ if piece.len() > 1 && piece.contains(['(', ')', ';']) => word += "''",
                _ => word += &piece,
            }
            text += &piece;
        }
        words.push(word);
        words.retain(|word| !word.is_empty());
        SqlRequest { text: bounded(text).trim_end().to_owned(), typed: super::statement::typed(&words) }
    }
}

pub(super) fn literal(bytes: &[u8]) -> String {
    match escaped(bytes) {
        // A secret with a doubled quote could not be masked later.
        text if text.contains('\'') => format!("'{}'", mask_data(&text).replace('\'', "''")),
        text => format!("'{text}'"),
    }
}

/// Shows a value whose type is unknown, or that is no value of its type, so that it is not taken for a string.
pub(super) fn unknown(type_number: Option<usize>, bytes: &[u8]) -> String {
    let number = type_number.map(|number| format!(" {number}")).unwrap_or_default();
    format!("(unknown type{number}, bytes {})", literal(bytes))
}

/// Formats a time of day or a duration, which is given in microseconds.
pub(super) fn clock(micros: u128) -> String {
    let seconds = micros / 1_000_000;
    let fraction = format!(".{:06}", micros % 1_000_000);
    format!(
        "{:02}:{:02}:{:02}{}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60,
        fraction.trim_end_matches(['0', '.'])
    )
}

/// Removes the quotes of a value where that makes it look like no other.
fn bare(value: &str) -> &str {
    let is_plain = |text: &&str| {
        !matches!(*text, "" | "NULL") && text.trim() == *text && !text.contains('\'') && !text.contains(", ")
    };
    value.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')).filter(is_plain).unwrap_or(value)
}

/// Formats a result: `2 rows: (1, a), (2, b)`.
pub(super) fn rows(rows: &[Vec<String>]) -> String {
    let row = |values: &Vec<String>| {
        let text = Vec::from_iter(values.iter().map(|value| bare(value))).join(", ");
        if values.len() == 1 { text } else { format!("({text})") }
    };
    let separator = if rows.is_empty() { "" } else { ": " };
    count(rows.len() as u64, "row") + separator + &Vec::from_iter(rows.iter().map(row)).join(", ")
}
