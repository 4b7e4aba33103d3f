//! Summarises connections for the explanation of a start that fails: their protocols, and what a database lacks.

use super::{WireCursor, WireProtocol, decode};
use seedfast_campaign::{clipped, mask};
use seedfast_sim::{Conversation, MissingObject, RunActivity, ServerContacts, ServerSession};

/// Maximum number of characters of a test's error, where the problems of its run follow.
const ERROR_WIDTH: usize = 200;
/// The SQLSTATE of a missing table, as PostgreSQL and MySQL encode it.
const MISSING_TABLE: [&[u8]; 2] = [b"\0C42P01\0", b"#42S02"];
/// Those of PostgreSQL for a missing user and a missing database.
const REFUSED_LOGIN: [&[u8]; 2] = [b"\0C28000\0", b"\0C3D000\0"];
/// The beginning of MySQL's error 1049, whose message quotes the missing database.
const UNKNOWN_DATABASE: &[u8] = b"\xff\x19\x04";
const MEMCACHED_VERBS: [&str; 9] =
    ["get", "gets", "set", "add", "delete", "incr", "stats", "version", "flush_all"];

/// Returns the scheme of a protocol in which the client sends first.
fn scheme(sent: &[u8]) -> Option<&'static str> {
    let line = WireCursor::new(sent).line().unwrap_or_default();
    Some(match sent {
        [b'*', b'1'..=b'9', ..] => "redis",
        // The startup message of version 3, or a request for encryption.
        [0, 0, _, _, 0, 3, ..] if startup_parameter(sent, b"user\0").is_some() => "postgres",
        [0, 0, 0, 8, 0x04, 0xd2, ..] => "postgres",
        [b'A', b'M', b'Q', b'P', ..] => "amqp",
        // The opcodes `OP_QUERY` and `OP_MSG`.
        _ if matches!(sent.get(12..16), Some([0xd4 | 0xdd, 0x07, 0, 0])) => "mongodb",
        _ if MEMCACHED_VERBS.contains(&line.split_whitespace().next()?) => "memcached",
        _ => return None,
    })
}

/// Returns the bytes after the first occurrence of a marker.
fn after<'a>(bytes: &'a [u8], marker: &[u8]) -> Option<&'a [u8]> {
    bytes.windows(marker.len()).position(|part| part == marker).map(|at| &bytes[at + marker.len()..])
}

/// Returns a parameter of PostgreSQL's startup message.
fn startup_parameter(sent: &[u8], name: &[u8]) -> Option<String> {
    let value = WireCursor::new(after(sent, &[b"\0", name].concat())?).until(0)?;
    String::from_utf8(value.to_vec()).ok().filter(|value| !value.is_empty())
}

fn missing_object(sent: &[u8], error: &[u8]) -> Option<MissingObject> {
    let has_any = |codes: [&[u8]; 2]| codes.iter().any(|code| after(error, code).is_some());
    if has_any(MISSING_TABLE) {
        return Some(MissingObject::Table);
    }
    if has_any(REFUSED_LOGIN) {
        let user = startup_parameter(sent, b"user\0");
        let database = startup_parameter(sent, b"database\0").or(user.clone())?;
        return Some(MissingObject::Login { user, database });
    }
    let name = after(error, UNKNOWN_DATABASE)?.split(|byte| *byte == b'\'').nth(1)?;
    Some(MissingObject::Login { user: None, database: String::from_utf8_lossy(name).into_owned() })
}

/// Summarises a connection, given the names of the nodes.
pub fn session_of(conversation: &Conversation, hosts: &[String]) -> ServerSession {
    let [sent, replied] = &conversation.bytes;
    let (protocol, exchanges) = decode(sent, replied, conversation.port).unwrap_or_default();
    // A driver tries optional commands when it connects, and goes on after their errors.
    let last = exchanges.len().saturating_sub(1);
    let errors = exchanges.into_iter().enumerate().filter_map(|(index, exchange)| {
        let matters = protocol == WireProtocol::Database && (!exchange.traits.is_routine || index == last);
        let reply = exchange.reply.filter(|_| exchange.traits.is_error && matters)?;
        Some((reply.text, missing_object(sent, replied.get(reply.range)?)))
    });
    let (error, missing) = errors.min_by_key(|(_, missing)| missing.is_none()).unzip();
    ServerSession {
        host: hosts.get(usize::from(conversation.end.server)).cloned().unwrap_or_default(),
        port: conversation.port,
        scheme: scheme(sent).map(str::to_owned),
        error,
        missing: missing.flatten(),
    }
}

/// Returns the contacts of a run and of its boot.
pub(crate) fn contacts_of(activity: &RunActivity, hosts: &[String]) -> ServerContacts {
    let mut contacts = activity.contacts.clone();
    for conversation in &activity.conversations {
        contacts.add_session(session_of(conversation, hosts));
    }
    contacts
}

/// Adds to the error of a test that fails without faults what its servers have responded, which applications often hide.
pub fn explain_failed_test(activity: &mut RunActivity, hosts: &[String]) {
    // The contacts of a whole suite belong to no test in particular.
    if activity.tests.is_empty() || !activity.tests.iter().all(|test| test.ending.is_failure()) {
        return;
    }
    let problems = contacts_of(activity, hosts).problems().join(", and ");
    for test in activity.tests.iter_mut().filter(|_| !problems.is_empty()) {
        test.error = format!("{}; {problems}", clipped(&mask(&test.error), ERROR_WIDTH));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn postgres(query: &[u8], before: &[u8], code: &str) -> ServerSession {
        let sent = [b"\0\0\0\x20\0\x03\0\0user\0ann\0database\0shop\0\0", query].concat();
        let replied = [before, b"E\0\0\0\x17SFATAL\0C", code.as_bytes(), b"\0Mno\0\0"].concat();
        session_of(&Conversation { bytes: [sent, replied], ..Conversation::default() }, &[])
    }

    #[test]
    fn the_code_of_an_error_shows_what_is_missing() {
        let login = MissingObject::Login { user: Some("ann".into()), database: "shop".into() };
        assert_eq!(postgres(b"", b"", "3D000").missing, Some(login));
        let query = |code| postgres(b"Q\0\0\0\x0dSELECT a\0", b"Z\0\0\0\x05I", code);
        assert_eq!(query("42P01").missing, Some(MissingObject::Table));
        assert_eq!(query("23505").missing, None);
        assert_eq!(query("23505").error.as_deref(), Some("FATAL: no"));
    }
}
