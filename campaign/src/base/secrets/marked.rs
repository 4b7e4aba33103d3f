//! Finds the secrets that their place in a text marks as such: in a URL, a header, a form or JSON.

use super::SHORTEST_CREDENTIAL;
use super::names::{is_secret_name, looks_generated};
use std::ops::Range;

/// What ends a URL in a text.
const URL_ENDS: &str = " \t\r\n\"'`<>\\#";
/// The headers that are recognised outside a message, as in a line of a log. So are those that begin with `X-`.
const WELL_KNOWN_HEADERS: [&str; 4] = ["Authorization", "Proxy-Authorization", "Cookie", "Set-Cookie"];
/// The number of digits up to which a token or a session is a counter, which a story needs.
const LONGEST_COUNTER: usize = 9;
/// The length from which a parameter that is just called `key` may be that of an API instead of a record.
const SHORTEST_API_KEY: usize = 16;

/// Whether a value that a program has sent under a name is a secret.
pub(crate) fn is_secret_field(name: &str, value: &str) -> bool {
    let name_has = |part| name.to_ascii_lowercase().contains(part);
    let is_counter = value.len() <= LONGEST_COUNTER && value.bytes().all(|byte| byte.is_ascii_digit());
    if name.eq_ignore_ascii_case("key") || name.eq_ignore_ascii_case("keys") {
        return value.len() >= SHORTEST_API_KEY && looks_generated(value);
    }
    is_secret_name(name)
        && (name_has("pass") || name_has("secret") || (value.len() >= SHORTEST_CREDENTIAL && !is_counter))
        && !value.is_empty()
}

/// Returns the range from `start` to the first of the characters `ends`.
fn until(text: &str, start: usize, ends: &str) -> Range<usize> {
    start..text[start..].find(|letter| ends.contains(letter)).map_or(text.len(), |length| start + length)
}

/// Splits a text into the name at its end, and what precedes that.
fn split_name(text: &str) -> (&str, &str) {
    let before =
        text.trim_end_matches(|letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter));
    // The letter of an escaped line break is no part of a name.
    let is_escape = before.ends_with('\\') && text[before.len()..].starts_with('n');
    text.split_at(before.len() + usize::from(is_escape))
}

/// Returns the place of the password, or of a token that takes the place of the user, in the URL whose host is at `start`.
fn user_info(text: &str, start: usize) -> Option<Range<usize>> {
    let url = &text[until(text, start, URL_ENDS)];
    let (user_info, _) = url.split(['/', '?']).next()?.rsplit_once('@')?;
    let user = user_info.split(':').next()?;
    let first = if looks_generated(user) { 0 } else { user.len() + 1 };
    (first < user_info.len()).then_some(start + first..start + user_info.len())
}

/// Returns the place of the secret that follows the `=` or `:` at `at`.
fn value_after(text: &str, at: usize, is_data: bool) -> Option<Range<usize>> {
    let (left, right) = (&text[..at], &text[at + 1..]);
    if text[at..].starts_with("://") {
        return user_info(text, at + 3);
    }
    let (before, name) = split_name(left.trim_end_matches(['"', '\\']));
    let unspaced = right.trim_start_matches(' ');
    let start = text.len() - unspaced.len();
    let value = if text[at..].starts_with('=') {
        let is_of_form = is_data && (before.is_empty() || before.ends_with([' ', '"']));
        if !(before.ends_with(['?', '&']) || is_of_form) {
            return None;
        }
        let rest = until(text, at + 1, "&)] \t\r\n\"'`<>\\#");
        rest.start..rest.start + text[rest].trim_end_matches([':', ',', ';']).len()
    } else if left.ends_with('"') {
        let quoted = unspaced.trim_start_matches('\\').strip_prefix('"')?;
        // A store calls the names of its records so.
        if !before.ends_with('"') || name.eq_ignore_ascii_case("key") {
            return None;
        }
        until(text, text.len() - quoted.len(), "\"\\\n")
    } else if before.ends_with("\r\n")
        || before.ends_with("\\r\\n")
        || (name.starts_with("X-") || WELL_KNOWN_HEADERS.contains(&name))
    {
        until(text, start, "\r\n\"\\]")
    } else {
        return None;
    };
    is_secret_field(name, &text[value.clone()]).then_some(value)
}

/// Returns the places of such secrets. Only in a program's data does `password=x` count without a URL, because the
/// rest of a report has commands.
pub(super) fn places(text: &str, is_data: bool) -> impl Iterator<Item = Range<usize>> {
    let mut reached = 0;
    text.match_indices(['=', ':']).filter_map(move |(at, _)| {
        (at >= reached).then(|| value_after(text, at, is_data)).flatten().inspect(|place| reached = place.end)
    })
}
