//! Small parsers that all languages share.

pub(crate) fn is_indented(line: &str) -> bool {
    line.starts_with([' ', '\t'])
}

pub(crate) fn before<'a>(text: &'a str, end: &str) -> &'a str {
    text.split_once(end).map_or(text, |(start, _)| start)
}

/// Returns the lines after a heading, up to the first that begins with one of `ends`.
pub(crate) fn section<'a>(lines: &'a [&'a str], heading: usize, ends: &[&str]) -> &'a [&'a str] {
    let rest = &lines[heading + 1..];
    let end = rest.iter().position(|line| ends.iter().any(|end| line.trim_start().starts_with(end)));
    &rest[..end.unwrap_or(rest.len())]
}

/// Whether a text begins with one of the words of a list.
pub(crate) fn begins_with_any(text: &str, list: &str) -> bool {
    list.split_ascii_whitespace().any(|beginning| text.starts_with(beginning))
}

pub(crate) fn contains_any(text: &str, list: &str) -> bool {
    list.split_ascii_whitespace().any(|part| text.contains(part))
}

/// Reads `app.go:12`, which other words may follow.
pub(crate) fn path_and_line(place: &str) -> Option<(&str, usize)> {
    let (path, rest) = place.rsplit_once(':')?;
    Some((path, before(rest, " ").parse().ok()?))
}

pub(crate) fn between<'a>(text: &'a str, before: &str, after: &str) -> Option<&'a str> {
    Some(text.split_once(before)?.1.split_once(after)?.0)
}
