//! Writes commands and replies of the store as JSON, for exports and messages: commands as the arguments that a Redis
//! client sends.

use seedfast_kv::resp::answer::{RespValue, take};
use seedfast_kv::resp::ask;
use seedfast_kv::{Command, Reply};

/// How commands and replies are written.
#[derive(Clone, Copy, Debug, Default)]
pub enum Notation {
    /// As those of the store.
    #[default]
    Store,
    /// As strings, with `\x00` for bytes that are not printable: the encoding of a user's machine is unknown.
    Bytes,
}

impl Notation {
    pub(crate) fn command(self, encoded: &[u8]) -> String {
        match self {
            Notation::Store => command(encoded),
            Notation::Bytes => string(encoded.escape_ascii().to_string().as_bytes()),
        }
    }

    pub(crate) fn reply(self, encoded: &[u8]) -> String {
        match self {
            Notation::Store => reply(encoded),
            Notation::Bytes => self.command(encoded),
        }
    }
}

/// Writes an encoded command: `["SET","key-3","7","GET"]`.
pub fn command(encoded: &[u8]) -> String {
    let Ok(command) = Command::decode(encoded) else { return string(b"malformed") };
    let mut request = Vec::new();
    ask::request(&command, &mut request);
    // A request is an array of byte strings, which the parser of replies can read; a transaction consists of several.
    let mut words = Vec::new();
    while let Ok(Some(RespValue::Row(row))) = take(&mut request) {
        words.extend(row.iter().map(|word| match word {
            RespValue::Bytes(bytes) => string(bytes),
            _ => string(b"malformed"),
        }));
    }
    format!("[{}]", words.join(","))
}

/// Writes an encoded reply: a number, a string, null, an array of these, or an object with an error.
pub fn reply(encoded: &[u8]) -> String {
    Reply::decode(encoded).map_or_else(|_| string(b"malformed"), |reply| value(&reply))
}

fn value(reply: &Reply<'_>) -> String {
    let item = |item: &Option<&[u8]>| item.map_or_else(|| "null".to_owned(), string);
    match reply {
        Reply::Nil | Reply::NotSwapped | Reply::Aborted => "null".into(),
        Reply::Ok => string(b"OK"),
        Reply::Integer(number) => number.to_string(),
        Reply::Bytes(bytes) => string(bytes),
        Reply::List(items) => format!("[{}]", items.iter().map(item).collect::<Vec<_>>().join(",")),
        Reply::Several(replies) => format!("[{}]", replies.iter().map(value).collect::<Vec<_>>().join(",")),
        Reply::Error(error) => format!("{{\"error\":{}}}", string(error.to_string().as_bytes())),
    }
}

/// Truncates a long text for a message.
pub fn short(words: &str) -> String {
    words.chars().take(200).collect()
}

/// Writes a string of JSON. Invalid UTF-8 is replaced by replacement characters.
fn string(bytes: &[u8]) -> String {
    let mut out = String::from('"');
    for letter in String::from_utf8_lossy(bytes).chars() {
        match letter {
            '"' | '\\' => out.extend(['\\', letter]),
            letter if letter.is_control() => out.push_str(&format!("\\u{:04x}", u32::from(letter))),
            letter => out.push(letter),
        }
    }
    out.push('"');
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_and_replies_are_written_as_json() {
        let mut encoded = Vec::new();
        Command::Set {
            key: b"a\"b",
            value: b"\n",
            condition: seedfast_kv::command::Condition::IfAbsent,
            return_old: true,
            expiry: seedfast_kv::Expiry::Never,
        }
        .encode(&mut encoded);
        assert_eq!(command(&encoded), r#"["SET","a\"b","\u000a","NX","GET"]"#);
        let shown = |shown: &Reply<'_>| {
            let mut encoded = Vec::new();
            shown.encode(&mut encoded);
            reply(&encoded)
        };
        assert_eq!(shown(&Reply::List(vec![Some(b"x"), None])), r#"["x",null]"#);
        assert_eq!(shown(&Reply::Integer(-3)), "-3");
        assert_eq!(shown(&Reply::Ok), r#""OK""#);
        assert!(shown(&Reply::Error(seedfast_kv::reply::Error::Full)).starts_with(r#"{"error":""#));
    }
}
