//! Finds the entry of a history in what a logger has put around it.

use super::MARKER;
use super::words::{completion, is_function, is_placeholder, split_word};
use seedfast_harness::checkers::Datum;
use seedfast_harness::find_field;
use seedfast_sim::NOTICE;
use std::borrow::Cow;

const WORD: &str = "history";
/// What a logger that is named `history` prints between that name and the message.
const LABELS: [&str; 9] = ["-", "|", ":", "INFO", "INFO:", "[INFO]", "[info]", "DEBUG", "[DEBUG]"];
/// The fields in which structured loggers print their name, and their message.
const NAME_FIELDS: [&str; 4] = ["logger", "logger_name", "name", "target"];
const MESSAGE_FIELDS: [&str; 3] = ["msg", "message", "event"];

/// How a line shows that it belongs to the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Marking {
    /// The line begins with the marker.
    Plain,
    /// The marker has a prefix, or other punctuation.
    Wrapped,
    /// The word stands without brackets, so the line may be prose.
    Unbracketed,
    Misspelt,
    /// The line has an operation in JSON, and no marker.
    Missing,
}

pub(super) fn is_json(entry: &str) -> bool {
    entry.strip_prefix('{').is_some_and(|rest| rest.trim_start().starts_with(['"', '\'', ':']))
}

/// Whether a text has enough of an entry to be meant as one.
pub(super) fn resembles_entry(text: &str) -> bool {
    let is_verb = |word: &str| is_function(word) || completion(word).is_some();
    let mut words = text.split_whitespace().take(3).filter_map(|word| word.split(['"', '\\', ',']).next());
    is_json(text) || words.any(|word| is_verb(&word.to_ascii_lowercase()))
}

fn without_labels(text: &str) -> &str {
    let mut text = text.trim_start_matches([':', ' ', '\t']);
    while let (first, rest) = split_word(text)
        && LABELS.contains(&first)
    {
        text = rest;
    }
    text
}

/// Returns the message of a structured logger that is named `history`, unless the line has the marker too.
fn message_of_named_logger(line: &str) -> Option<(Marking, Cow<'_, str>)> {
    if !line.contains(WORD)
        || line.contains(MARKER.trim_end())
        || !NAME_FIELDS.iter().any(|name| find_field(line, name) == Some(WORD))
    {
        return None;
    }
    let message = MESSAGE_FIELDS.iter().find_map(|name| find_field(line, name))?;
    let message: Datum = format!("\"{message}\"").parse().ok()?;
    let entry = message.as_text().filter(|text| resembles_entry(text))?;
    Some((Marking::Unbracketed, entry.trim().to_owned().into()))
}

/// Returns where a second entry begins in a plain line. Python's `print` writes the line break separately, so that the
/// entries of two threads can share a line.
pub(super) fn end_of_first_entry(line: &str) -> Option<usize> {
    let entries = line.strip_prefix(MARKER)?;
    let mut starts = entries.match_indices('[').map(|(at, _)| at);
    let first = &entries[..starts.find(|at| entries[*at..].starts_with(MARKER))?];
    (!is_json(first) || first.ends_with('}')).then_some(MARKER.len() + first.len())
}

/// Returns what follows the marker, if the line has one.
pub(super) fn open(line: &str) -> Option<(Marking, Cow<'_, str>)> {
    if let Some(entry) = line.strip_prefix(MARKER) {
        return Some((Marking::Plain, entry.trim().into()));
    }
    // `sh -x` prints each command before it runs, and the simulator quotes paths and panics.
    if line.starts_with("+ ") || line.starts_with("++") || line.starts_with(NOTICE) {
        return None;
    }
    let found = message_of_named_logger(line).or_else(|| behind_marker(line));
    if found.as_ref().is_some_and(|(_, entry)| !entry.is_empty()) {
        return found;
    }
    // A structured logger may have the marker as its message, and the operation as its fields.
    match line
        .find('{')
        .filter(|_| ["\"f\"", "\"process\"", "\"type\""].iter().all(|name| line.contains(name)))
    {
        Some(at) => Some((found.map_or(Marking::Missing, |(marking, _)| marking), line[at..].into())),
        None => found,
    }
}

fn behind_marker(line: &str) -> Option<(Marking, Cow<'_, str>)> {
    let (marking, start, end) = find_marker(line)?;
    let prefix = &line[..start];
    // A traceback shows the statement that prints an entry.
    if prefix.strip_suffix(['"', '\'', '`']).is_some_and(|call| call.trim_end_matches('f').ends_with('(')) {
        return None;
    }
    if let Some(Datum::Text(message)) = string_around(line, start).and_then(|string| string.parse().ok()) {
        let (marking, entry) = behind_marker(&without_colours(&message))
            .map(|(marking, entry)| (marking, entry.into_owned()))?;
        return Some((marking, entry.into()));
    }
    let mut entry = without_labels(&line[end..]);
    if prefix.ends_with('\'') {
        entry = entry.split('\'').next()?;
    }
    // Some loggers separate the message from its fields by a tab.
    let parts = entry.split_once('\t').filter(|(message, rest)| {
        message.contains(' ') && (is_json(rest) || split_word(rest).0.contains('='))
    });
    // Monolog ends each line with its context and its extra data.
    let message = parts.map_or(entry.strip_suffix(" [] []").unwrap_or(entry), |(message, _)| message);
    Some((marking, message.trim().into()))
}

/// Removes the colours that reached the console as escapes within a string.
fn without_colours(message: &str) -> String {
    let mut parts = message.split("\x1b[");
    let first = parts.next();
    first.into_iter().chain(parts.map(|part| part.split_once('m').map_or(part, |(_, rest)| rest))).collect()
}

/// Returns the kind, the start and the end of the marker. A logger that is named `history` puts another in front of it.
fn find_marker(line: &str) -> Option<(Marking, usize, usize)> {
    let mut found = None;
    for (start, _) in line.match_indices('[') {
        let rest = &line[start + 1..];
        let (word, after) = rest.split_at(rest.bytes().take_while(u8::is_ascii_alphabetic).count());
        let end = start + word.len() + 2;
        if after.starts_with(']') && word.eq_ignore_ascii_case(WORD) {
            // Some loggers print the template of a message too, before or after the message.
            let between = found.map(|(_, _, earlier)| without_labels(&line[earlier..start]));
            if between.is_some_and(|text| resembles_entry(text) && !is_placeholder(split_word(text).0)) {
                break;
            }
            found = Some((Marking::Wrapped, start, end));
        } else if after.starts_with(']') && found.is_none() && is_misspelt(word) {
            found = Some((Marking::Misspelt, start, end));
        }
    }
    if found.is_some() || !(line.contains("istory") || line.contains("ISTORY")) {
        return found;
    }
    let start = line.to_ascii_lowercase().find(WORD)?;
    let end = start + WORD.len();
    let is_word =
        !line[..start].ends_with(|letter: char| letter.is_alphanumeric() || "_/-.".contains(letter));
    let is_label = line[end..].starts_with([':', ']', ' ', '\t']);
    (is_word && is_label).then_some((Marking::Unbracketed, start, end + 1))
}

fn is_misspelt(word: &str) -> bool {
    let has = |letter: &u8| word.bytes().any(|other| other.eq_ignore_ascii_case(letter));
    word.eq_ignore_ascii_case("hist")
        || ((6..=9).contains(&word.len()) && WORD.bytes().filter(has).count() >= 6)
}

/// Returns the string in double quotes that contains a place, with these quotes.
fn string_around(line: &str, place: usize) -> Option<&str> {
    let mut opened = None;
    let mut bytes = line.bytes().enumerate();
    while let Some((at, byte)) = bytes.next() {
        match (byte, opened) {
            (_, None) if at >= place => break,
            (b'\\', Some(_)) => _ = bytes.next(),
            (b'"', None) => opened = Some(at),
            (b'"', Some(start)) if at > place => return Some(&line[start..=at]),
            (b'"', Some(_)) => opened = None,
            _ => {}
        }
    }
    None
}

/// Returns how the fields begin that a logger has added to an entry of words, such as ` service=`.
pub(super) fn added_field(marking: Marking, entry: &str) -> Option<String> {
    let mut words = entry.split_whitespace().skip(1);
    let is_completion = completion(words.next()?).is_some();
    // The key of a plain line may contain anything. The fields of its completion show where it ends.
    if is_json(entry) || (marking == Marking::Plain && !is_completion) {
        return None;
    }
    words.skip(if is_completion { 0 } else { 2 }).find_map(|word| {
        if word.starts_with("{\"") && !is_completion {
            return Some(format!(" {}", word.split_inclusive(':').next()?));
        }
        let (name, value) = word.split_once('=')?;
        let bare = if is_completion { name } else { name.trim_start_matches(['[', '{', '(']) };
        let is_name = bare.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte));
        // To cut off a result would turn a read into one of nothing.
        let is_result = ["v", "val", "value", "values", "result", "got"].contains(&bare);
        (is_name && !is_result && !matches!(value, "" | "=")).then(|| format!(" {name}="))
    })
}
