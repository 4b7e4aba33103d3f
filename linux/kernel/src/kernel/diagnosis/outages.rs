//! Recognises the errors that only say that a peer was out of reach. The fault decides their wording.
//!
//! `is_io_error` excuses a program and so accepts much. A match here joins failures, and so has to be certain.

use super::runtimes::exception_class;

/// The beginnings of clauses, in lower case.
const DISCONNECTS: &str = "connection refused|connection reset|connection closed|connection aborted|connection lost|\
    connection terminated|connection is closed|broken pipe|socket hang up|socket closed|other side closed|server closed|\
    server disconnected|remote end closed|fetch failed|empty reply|failed to connect|connect call failed|no route to|\
    network is unreachable|host is unreachable|connectionrefused|connectionreset|connectionaborted|brokenpipe";
const TIMEOUTS: &str = "i/o timeout|read timed out|connect timed out|connection timed out|operation timed out|\
    timeout reading|timeout writing|timeout connecting";
const DISCONNECT_CODES: [&str; 6] =
    ["ECONNREFUSED", "ECONNRESET", "ECONNABORTED", "EPIPE", "EHOSTUNREACH", "ENETUNREACH"];
/// The classes that add nothing to such a message.
const GENERAL_CLASSES: &str = "Error Exception OSError IOError URLError TypeError TimeoutError ConnectionError \
    ConnectionRefusedError ConnectionResetError ConnectionAbortedError BrokenPipeError IOException ConnectException \
    SocketException SocketTimeoutException NoRouteToHostException";

/// Returns the name under which an outage counts, if the message reports one.
pub(super) fn outage(message: &str) -> Option<&str> {
    let lower = message.to_ascii_lowercase();
    if lower.contains("assert") {
        return None;
    }
    // `an order is lost after a connection reset` is a finding.
    let clauses = || lower.split([':', '.', '(', ')', ']', '"', '\'']).map(str::trim);
    let has = |starts: &str| clauses().any(|clause| starts.split('|').any(|start| clause.starts_with(start)));
    let is_disconnect = has(DISCONNECTS)
        || DISCONNECT_CODES.iter().any(|code| message.contains(code))
        || message.ends_with("\": EOF")
        || matches!(message, "EOF" | "ConnectionError");
    let is_timeout = has(TIMEOUTS)
        || message.contains("ETIMEDOUT")
        || lower.ends_with("error: timed out")
        || lower.ends_with("error timed out>");
    let general = if is_disconnect { "ConnectionError" } else { is_timeout.then_some("TimeoutError")? };
    let class =
        exception_class(message).filter(|class| !GENERAL_CLASSES.split(' ').any(|known| known == *class));
    Some(class.unwrap_or(general))
}
