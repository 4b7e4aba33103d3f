//! Recognises the errors that only say that a peer was out of reach. The fault decides their wording.
//!
//! `is_io_error` only ranks lines, and so accepts much. A match here joins failures, and so has to be certain.

use super::words::exception_class;
use crate::words_of_all;

/// The beginnings of clauses, in lower case.
const DISCONNECTS: &str = "connection refused|connection reset|connection closed|connection aborted|connection lost|\
    connection terminated|connection is closed|broken pipe|socket hang up|socket closed|other side closed|server closed|\
    server disconnected|remote end closed|fetch failed|empty reply|failed to connect|connect call failed|no route to|\
    network is unreachable|host is unreachable|connectionrefused|connectionreset|connectionaborted|brokenpipe";
const TIMEOUTS: &str = "i/o timeout|read timed out|connect timed out|connection timed out|operation timed out|\
    timeout reading|timeout writing|timeout connecting";
const DISCONNECT_CODES: [&str; 6] =
    ["ECONNREFUSED", "ECONNRESET", "ECONNABORTED", "EPIPE", "EHOSTUNREACH", "ENETUNREACH"];
/// The words that libraries, runtimes and loggers put before such a message, in lower case.
const TRANSPORT_WORDS: &str = "a address an at by call called cannot cause caused client code connect connecting \
    connection consuming could curl data default delete desc dial dialing err errno establish exceeded failed failure \
    fatal for from get head host http httpconnectionpool https httpsconnectionpool input io is kind level max message \
    msg multiple exceptions new not object on os panic patch port post psql put query read reading reason receive recv \
    redis request response result retries root rpc send sending server socket source ssl syscall tcp the time to \
    transport ts udp unable unavailable unix unwrap url urlopen value while with write writing";
/// What precedes the name of a host, in lower case.
const BEFORE_HOST: [&str; 5] = ["host=", "server at", "connect to", "connecting to", "reading from"];

/// Whether a text in lower case has only classes, addresses and transport words. Any other word may state a finding.
fn is_transport(text: &str) -> bool {
    let is_separator = |c: char| !c.is_alphanumeric() && !"./-_?&%".contains(c);
    let mut start = 0;
    text.split_inclusive(is_separator).all(|piece| {
        let word = piece.trim_end_matches(is_separator).trim_end_matches(['.', '-']);
        let before = text[..start].trim_end_matches([' ', '"', '\'']);
        start += piece.len();
        let is_address = word.contains(|c: char| c.is_ascii_digit() || "./".contains(c))
            || (piece.ends_with(':') && text[start..].starts_with(char::is_numeric))
            || before.rsplit([' ', '"']).next().is_some_and(|url| url.contains('?') && url.ends_with('='))
            || BEFORE_HOST.iter().any(|words| before.ends_with(words));
        word.is_empty()
            || is_address
            || word.ends_with("error")
            || word.ends_with("exception")
            || TRANSPORT_WORDS.split(' ').any(|known| known == word)
    })
}

/// Returns the name under which an outage counts, if the message reports one.
pub fn outage(message: &str) -> Option<&str> {
    let lower = message.to_ascii_lowercase();
    if lower.contains("assert") {
        return None;
    }
    let begins_clause = |at: usize| {
        let before = lower[..at].trim_end();
        before.is_empty() || before.ends_with([':', '.', '(', ')', ']', '"', '\''])
    };
    let has = |starts: &str| {
        let places = starts.split('|').flat_map(|start| lower.match_indices(start)).map(|(at, _)| at);
        places.filter(|at| begins_clause(*at)).min().is_some_and(|at| is_transport(&lower[..at]))
    };
    let has_code = |code: &str| message.find(code).is_some_and(|at| is_transport(&lower[..at]));
    let has_end = |end: &str| {
        lower.ends_with(end) && is_transport(lower.trim_end_matches('>').trim_end_matches("timed out"))
    };
    let is_disconnect = has(DISCONNECTS)
        || DISCONNECT_CODES.into_iter().any(has_code)
        || lower.strip_suffix("\": eof").is_some_and(is_transport)
        || matches!(message, "EOF" | "ConnectionError");
    let is_timeout =
        has(TIMEOUTS) || has_code("ETIMEDOUT") || has_end("error: timed out") || has_end("error timed out>");
    let general = if is_disconnect { "ConnectionError" } else { is_timeout.then_some("TimeoutError")? };
    let class = exception_class(message).filter(|class| {
        !words_of_all(|language| language.errors.general_classes).any(|known| known == *class)
    });
    Some(class.unwrap_or(general))
}
