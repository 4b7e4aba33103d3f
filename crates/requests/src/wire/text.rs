//! Turns bytes into one line of text. Whatever is left out is marked.

use seedfast_campaign::text::count;

/// Maximum number of bytes of a value, a statement or a body that become text.
pub(crate) const LONGEST_TEXT: usize = 16 << 10;
/// The least number of printable bytes in a row that count as text within binary data.
const SHORTEST_TEXT: usize = 3;
/// Maximum number of bytes of binary data that are shown one by one.
pub(crate) const SHORT_BINARY: usize = 24;
/// What follows a text that was cut.
pub(crate) const CUT_MARK: &str = " .. (cut)";

/// Returns the bytes as a string, unless they are binary data.
pub(crate) fn as_text(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes)
        .ok()
        .filter(|text| !text.contains(|c: char| c.is_control() && !"\r\n\t".contains(c)))
}

/// Returns the first bytes of a text, without a part of a character at their end.
pub(crate) fn beginning(bytes: &[u8]) -> &[u8] {
    let bytes = &bytes[..bytes.len().min(LONGEST_TEXT)];
    match str::from_utf8(bytes) {
        Err(error) if error.error_len().is_none() => &bytes[..error.valid_up_to()],
        _ => bytes,
    }
}

/// Cuts a text that is too long.
pub(crate) fn bounded(mut text: String) -> String {
    if text.len() > LONGEST_TEXT {
        text.truncate(text.floor_char_boundary(LONGEST_TEXT));
        text += CUT_MARK;
    }
    text
}

/// Returns lines of text as one, with plain white space, and of binary data what can be read.
pub(crate) fn printable(bytes: &[u8]) -> String {
    if let [20..=23, 3, 1..=3, high, low, rest @ ..] = bytes
        && (bytes.len() > SHORT_BINARY || rest.len() == usize::from(u16::from_be_bytes([*high, *low])))
    {
        return described(bytes, "TLS");
    }
    match as_text(bytes) {
        Some(text) => {
            escaped(text.trim_end_matches(['\r', '\n']).replace('\r', "").replace('\t', " ").as_bytes())
        }
        None => escaped(bytes),
    }
}

/// Returns a value as one line. Unlike [`printable`], it keeps all white space.
pub(crate) fn escaped(all: &[u8]) -> String {
    let (bytes, mark) = if all.len() > LONGEST_TEXT { (beginning(all), CUT_MARK) } else { (all, "") };
    if let Some(text) = as_text(bytes) {
        return text.replace('\r', "\\r").replace('\n', "\\n").replace('\t', "\\t") + mark;
    }
    let text = String::from_utf8_lossy(bytes);
    let is_binary = |c: char| c == char::REPLACEMENT_CHARACTER || (c.is_control() && !"\r\n\t".contains(c));
    if bytes.len() <= SHORT_BINARY || 10 * text.matches(is_binary).count() <= bytes.len() {
        return bytes.escape_ascii().to_string().replace("\\\"", "\"").replace("\\'", "'") + mark;
    }
    if bytes.starts_with(b"\x1f\x8b") {
        return described(all, "gzip");
    }
    let runs =
        text.split(|c: char| !c.is_ascii_graphic() && c != ' ').filter(|run| run.len() >= SHORTEST_TEXT);
    match Vec::from_iter(runs).join(" .. ") {
        runs if runs.is_empty() => {
            format!("({} bytes) {}..", all.len(), bytes[..SHORT_BINARY / 2].escape_ascii())
        }
        runs => format!("({} bytes) {runs}{mark}", all.len()),
    }
}

/// Stands for data that cannot be read: `(47 bytes of br)`.
pub(crate) fn described(bytes: &[u8], format: &str) -> String {
    format!("({} of {format})", count(bytes.len() as u64, "byte"))
}

/// Returns the shortest digits that identify a float.
pub(crate) fn float(number: impl std::fmt::Debug) -> String {
    format!("{number:?}").trim_end_matches(".0").replace("inf", "Infinity")
}
