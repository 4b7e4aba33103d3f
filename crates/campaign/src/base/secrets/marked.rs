//! Finds the secrets that their place in a text marks as such: in a URL, a header, a form or JSON.

use super::SHORTEST_CREDENTIAL;
use super::names::{
    is_bare_key, is_password_name, is_reference, is_secret_name, looks_generated, without_scheme,
};
use std::ops::Range;

/// What ends a URL in a text.
const URL_ENDS: &str = " \t\r\n\"'`<>\\#";
/// The headers that are recognised outside a message, as in a line of a log. So are those that begin with `X-`.
const WELL_KNOWN_HEADERS: [&str; 8] = [
    "api-key",
    "apikey",
    "authentication-info",
    "authorization",
    "cookie",
    "private-token",
    "proxy-authorization",
    "set-cookie",
];
/// The parts of a header's name that make it secret, whatever its other words and its value.
const SECRET_HEADER_PARTS: [&str; 6] = ["auth", "cookie", "api-key", "apikey", "secret", "password"];
const QUOTES: [char; 2] = ['"', '\''];
/// The number of digits up to which a token or a session is a counter, which a story needs.
const LONGEST_COUNTER: usize = 9;
/// The length from which a parameter that is just called `key` may be that of an API instead of a record.
const SHORTEST_API_KEY: usize = 16;

/// Whether a value that a program has sent under a name is a secret.
pub fn is_secret_field(name: &str, value: &str) -> bool {
    let is_counter = value.len() <= LONGEST_COUNTER && value.bytes().all(|byte| byte.is_ascii_digit());
    if is_bare_key(name) {
        return value.len() >= SHORTEST_API_KEY && looks_generated(value);
    }
    (is_password_name(name) && !value.is_empty())
        || (is_secret_name(name) && value.len() >= SHORTEST_CREDENTIAL && !is_counter)
}

/// Whether the value of a header of HTTP is a secret.
pub fn is_secret_header(name: &str, value: &str) -> bool {
    let lower = name.to_ascii_lowercase();
    (SECRET_HEADER_PARTS.iter().any(|part| lower.contains(part)) && !value.is_empty())
        || is_secret_field(name, value)
}

fn is_header_name(name: &str) -> bool {
    matches!(name.as_bytes(), [b'x' | b'X', b'-', ..])
        || WELL_KNOWN_HEADERS.iter().any(|known| known.eq_ignore_ascii_case(name))
}

/// Returns the range from `start` to the first of the characters `ends`.
fn until(text: &str, start: usize, ends: &str) -> Range<usize> {
    start..text[start..].find(|letter| ends.contains(letter)).map_or(text.len(), |length| start + length)
}

/// Splits a text into the name at its end, and what precedes that.
fn split_name(text: &str) -> (&str, &str) {
    let before =
        text.trim_end_matches(|letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_'));
    // The letter of an escaped line break is no part of a name.
    let is_escape = before.ends_with('\\') && text[before.len()..].starts_with('n');
    text.split_at(before.len() + usize::from(is_escape))
}

/// Returns the place of the password, or of a token that takes the place of the user, in the URL whose host is at `start`.
fn user_info(text: &str, start: usize) -> Option<Range<usize>> {
    let url = &text[until(text, start, URL_ENDS)];
    let (user_info, _) = url.split(['/', '?']).next()?.rsplit_once('@')?;
    let user = user_info.split(':').next()?;
    let first = if looks_generated(user) && !is_reference(user) { 0 } else { user.len() + 1 };
    (first < user_info.len()).then_some(start + first..start + user_info.len())
}

/// Returns the place of the string at `start`, as JSON, JavaScript or Python write it, alone or as the first of a list.
fn string_at(text: &str, start: usize) -> Option<Range<usize>> {
    let opened = text[start..].trim_start_matches(['[', ' ', 'b', '\\']);
    let inner = opened.strip_prefix(QUOTES)?;
    Some(until(text, text.len() - inner.len(), if opened.starts_with('"') { "\"\\\n" } else { "'\\\n" }))
}

/// Returns the place of the secret that follows the `=` or `:` at `at`.
fn value_after(text: &str, at: usize, is_data: bool) -> Option<Range<usize>> {
    let (left, right) = (&text[..at], &text[at + 1..]);
    if text[at..].starts_with("://") {
        return user_info(text, at + 3);
    }
    let (before, name) = split_name(left.trim_end_matches(['"', '\'', '\\']));
    let unspaced = right.trim_start_matches(' ');
    let start = text.len() - unspaced.len();
    let is_header = is_header_name(name) || before.ends_with("\r\n") || before.ends_with("\\r\\n");
    let value = if text[at..].starts_with('=') {
        let is_of_form = is_data && (before.is_empty() || before.ends_with([' ', '"']));
        if !(before.ends_with(['?', '&']) || is_of_form) {
            return None;
        }
        let rest = until(text, at + 1, "&)] \t\r\n\"'`<>\\#");
        rest.start..rest.start + text[rest].trim_end_matches([':', ',', ';']).len()
    } else if left.ends_with(QUOTES) {
        // A store calls the names of its records so.
        if !before.ends_with(QUOTES) || name.eq_ignore_ascii_case("key") {
            return None;
        }
        string_at(text, start)?
    } else if is_header {
        // A host may have the name of a header, as in `authorization:8080`.
        if !name.contains(char::is_uppercase) && right.starts_with(|letter: char| letter.is_ascii_digit()) {
            return None;
        }
        // In `'Cookie: ' + value`, the quote ends a string.
        if QUOTES.iter().any(|quote| before.ends_with(*quote) && unspaced.starts_with(*quote)) {
            return None;
        }
        string_at(text, start).unwrap_or_else(|| until(text, start, "\r\n\"'\\]"))
    } else {
        return None;
    };
    let is_secret = if is_header { is_secret_header } else { is_secret_field };
    is_secret(name, &text[value.clone()]).then_some(value)
}

/// Whether a command has a variable in place of the secret, as in `Bearer $TOKEN` or `session=$ID`.
fn is_variable(value: &str) -> bool {
    without_scheme(value)
        .split(' ')
        .next()
        .and_then(|word| word.splitn(2, '=').last())
        .is_some_and(is_reference)
}

/// Returns the places of such secrets. Only in a program's data does `password=x` count without a URL, because the
/// rest of a report has commands.
pub(super) fn places(text: &str, is_data: bool) -> impl Iterator<Item = Range<usize>> {
    let mut reached = 0;
    text.match_indices(['=', ':']).filter_map(move |(at, _)| {
        let place = (at >= reached).then(|| value_after(text, at, is_data)).flatten();
        place
            .filter(|place| is_data || !is_variable(&text[place.clone()]))
            .inspect(|place| reached = place.end)
    })
}
