//! Finds a secret that a program has escaped or encoded, as for a URL, JSON, HTML or a header.

use base64::prelude::{BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE_NO_PAD, Engine};
use std::ops::Range;

/// The encoding of a shorter value occurs in other data by chance.
const SHORTEST_ENCODED: usize = 6;
/// The escapes that do not follow from the number of a character.
const NAMED_ESCAPES: [(char, &str); 9] = [
    (' ', "+"),
    ('\t', "\\t"),
    ('&', "&amp;"),
    ('<', "&lt;"),
    ('>', "&gt;"),
    ('"', "&quot;"),
    ('\'', "&apos;"),
    ('\'', "''"),
    ('\'', r"'\''"),
];

/// Returns a value in hexadecimal, and what any text in base64 has of it.
pub(super) fn encoded_forms(value: &str) -> Vec<String> {
    if value.len() < SHORTEST_ENCODED {
        return Vec::new();
    }
    let hex = each_byte(value, "");
    let mut forms = vec![hex.to_ascii_uppercase(), hex];
    for offset in 0..3_usize {
        let shifted = " ".repeat(offset) + value;
        // The first and the last digit may also have bits of the neighbours.
        let own = (offset * 4).div_ceil(3)..shifted.len() * 4 / 3;
        for alphabet in [BASE64_STANDARD_NO_PAD, BASE64_URL_SAFE_NO_PAD] {
            forms.push(alphabet.encode(&shifted)[own.clone()].to_owned());
        }
    }
    forms
}

fn each_byte(text: &str, prefix: &str) -> String {
    text.bytes().map(|byte| format!("{prefix}{byte:02x}")).collect()
}

/// Returns the length of the character or its escape, if a text begins with either.
fn spelled(text: &str, letter: char) -> Option<usize> {
    let literal = text.starts_with(letter).then_some(letter.len_utf8());
    if letter.is_ascii_alphanumeric() || !text.starts_with(['%', '\\', '&', '+', '\'', '\u{fffd}']) {
        return literal;
    }
    let number = u32::from(letter);
    let mut escapes = vec![
        each_byte(&letter.to_string(), "%25"),
        each_byte(&letter.to_string(), "%"),
        each_byte(&letter.to_string(), "\\x"),
        letter.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")).collect(),
        format!("\\x{number:02x}"),
        format!("\\{letter}"),
        format!("&#{number};"),
        format!("&#{number:03};"),
        format!("&#x{number:x};"),
    ];
    escapes
        .extend(NAMED_ESCAPES.iter().filter(|(named, _)| *named == letter).map(|(_, name)| name.to_string()));
    // That remains of a byte of Latin-1.
    escapes.extend((!letter.is_ascii()).then(|| char::REPLACEMENT_CHARACTER.to_string()));
    // A report that quotes a line escapes it once more.
    let quoted = escapes.iter().map(|escape| escape.replace('\\', r"\\").replace('"', "\\\""));
    let begins =
        |escape: &String| text.get(..escape.len()).is_some_and(|own| own.eq_ignore_ascii_case(escape));
    quoted.chain(escapes.clone()).find(begins).map(|escape| escape.len()).or(literal)
}

/// Returns the places of a value of which some characters are escaped. Libraries differ in which they escape.
pub(super) fn escaped_places(text: &str, value: &str) -> impl Iterator<Item = Range<usize>> {
    let plain = value.find(|letter: char| !letter.is_ascii_alphanumeric()).map(|end| &value[..end]);
    plain.into_iter().flat_map(|plain| text.match_indices(plain)).filter_map(move |(start, _)| {
        let end = value.chars().try_fold(start, |at, letter| Some(at + spelled(&text[at..], letter)?))?;
        (text[start..end] != *value).then_some(start..end)
    })
}
