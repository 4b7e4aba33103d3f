//! Finds the words that can be values, and shortens texts around them.

use crate::base::secrets::mask_data;

/// Returns the words of a text, without times of day, addresses and numbers of rows.
pub(super) fn words<'a>(text: &'a str) -> Vec<&'a str> {
    let mut words = Vec::new();
    let without_escape = |(index, part): (usize, &'a str)| match part.as_bytes() {
        [b'n' | b'r' | b't', ..] if index > 0 => &part[1..],
        [b'x', ..] if index > 0 => part.get(3..).unwrap_or(part),
        _ => part,
    };
    let is_separator = |c: char| !c.is_alphanumeric() && !matches!(c, '-' | '_' | '.' | ':');
    for chunk in text.split('\\').enumerate().map(without_escape).flat_map(|line| line.split(is_separator)) {
        let chunk = chunk.trim_end_matches(['.', ':']);
        let is_numeric = chunk.starts_with(|c: char| c.is_ascii_digit());
        if matches!(chunk, "row" | "rows") && words.len() == 1 {
            words.clear();
        } else if is_numeric && chunk.parse::<f64>().is_ok() {
            words.push(chunk);
        } else if !is_numeric || chunk.matches(['.', ':']).count() < 2 {
            words.extend(chunk.split(['.', ':']).filter(|word| word.contains(char::is_alphanumeric)));
        }
    }
    words
}

/// Returns the words of a failure's values, without places in the code and without long lists, which are only context.
pub(super) fn value_words(values: &[String]) -> Vec<&str> {
    let is_place =
        |part: &&str| part.split_once(':').is_some_and(|(file, line)| file.contains('.') && has_digit(line));
    let parts =
        values.iter().flat_map(|text| text.split(['[', ']'])).filter(|part| part.matches(',').count() <= 4);
    parts.flat_map(|part| part.split(' ')).filter(|part| !is_place(part)).flat_map(words).collect()
}

/// Removes the date and the time of day with which a logger begins a line.
pub(super) fn without_timestamp(line: &str) -> &str {
    let is_time =
        |bytes: &[u8]| matches!(bytes, [b'0'..=b'9', b':', b'0'..=b'5', b'0'..=b'9', b':', b'0'..=b'5']);
    let at = line.as_bytes().windows(6).take(32).position(is_time);
    let is_prefix =
        |at: &usize| line[..*at].matches(char::is_alphabetic).count() <= 4 && !line.starts_with('{');
    let rest = at.filter(is_prefix).and_then(|at| line[at..].split_once(' '));
    rest.filter(|(time, _)| !line.starts_with('[') || time.contains(']'))
        .map_or(line, |(_, rest)| rest.trim_start_matches("UTC "))
}

pub(super) fn has_digit(word: &str) -> bool {
    word.bytes().any(|byte| byte.is_ascii_digit())
}

/// Whether a word is a number that is likely to occur by chance.
pub(super) fn is_small_number(word: &str) -> bool {
    word.len() <= 3 && word.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns what a text has in common with those that differ from it only in their values.
pub(super) fn shape(text: &str) -> String {
    const WORDS: usize = 16;
    let words = words(&text[..text.floor_char_boundary(20 * WORDS)]);
    Vec::from_iter(words.into_iter().filter(|word| !has_digit(word)).take(WORDS)).join(" ")
}

/// Returns the places at which a value occurs in a text, other than as a part of a longer number.
pub(super) fn occurrences(text: &str, value: &str) -> impl Iterator<Item = usize> {
    let continues =
        move |c: char| c.is_ascii_digit() || (is_small_number(value) && (c.is_alphabetic() || c == '.'));
    let places = text.match_indices(value).map(|(at, _)| at);
    places.filter(move |at| {
        !text[..*at].trim_end_matches('n').ends_with(continues)
            && !text[at + value.len()..].starts_with(continues)
    })
}

/// Shortens a text to about `width` bytes: its beginning, and the part with the first of the values that it has, or
/// else its end.
pub(super) fn excerpt(text: &str, values: &[String], width: usize) -> String {
    // A secret that was cut could not be masked later.
    let text = &*mask_data(text);
    if text.len() <= width {
        return text.to_owned();
    }
    let head = text.floor_char_boundary(width / 2);
    let length = width - head;
    let found = values.iter().find_map(|value| {
        Some(occurrences(text, value).find(|at| at + value.len() > head)? + value.len() / 2)
    });
    let start = found.unwrap_or(usize::MAX).saturating_sub(length / 2).clamp(head, text.len() - length);
    let part = text.floor_char_boundary(start)..text.floor_char_boundary(start + length);
    let gap = if part.start > head { " .. " } else { "" };
    let rest = if part.end < text.len() { " .." } else { "" };
    [&text[..head], gap, &text[part], rest].concat()
}

/// Formats a time or a duration to the millisecond.
pub(super) fn time(nanos: u64) -> String {
    format!("{}.{:03} s", nanos / 1_000_000_000, nanos % 1_000_000_000 / 1_000_000)
}
