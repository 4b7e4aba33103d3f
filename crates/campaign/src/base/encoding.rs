//! Decodes the files that users save: UTF-8, or UTF-16 with a byte order mark. All line breaks become `\n`.

use encoding_rs::UTF_8;
use std::fmt;

/// The error of [`decode`].
#[derive(Debug, PartialEq, Eq)]
pub struct InvalidText {
    /// The first line with a character that cannot be decoded, counted from 1.
    line: usize,
}

impl fmt::Display for InvalidText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {} is not text in UTF-8 or UTF-16; save the file as UTF-8", self.line)
    }
}

/// Decodes a file in which every character matters.
///
/// # Errors
/// If the file is damaged, or has another encoding.
pub fn decode(bytes: &[u8]) -> Result<String, InvalidText> {
    let (text, _, has_errors) = UTF_8.decode(without_stray_byte(bytes));
    let text = normalised(&text);
    if has_errors {
        let intact = text.lines().take_while(|line| !line.contains(char::REPLACEMENT_CHARACTER));
        return Err(InvalidText { line: intact.count() + 1 });
    }
    Ok(text)
}

/// Like [`decode`], but a byte that is not UTF-8 counts as Latin-1, as in a comment of `.env`.
///
/// # Errors
/// If the file is damaged UTF-16.
pub fn decode_allowing_latin_1(bytes: &[u8]) -> Result<String, InvalidText> {
    if is_utf16(bytes) { decode(bytes) } else { Ok(decode_leniently(bytes)) }
}

/// Decodes any bytes, such as a file of secrets to mask or a test runner's report. Damage in UTF-16 becomes U+FFFD.
///
/// A byte that is not UTF-8 counts as Latin-1. A replacement character would lose it, and masking would then miss
/// the password that a program prints.
pub fn decode_leniently(bytes: &[u8]) -> String {
    if is_utf16(bytes) {
        return normalised(&UTF_8.decode(without_stray_byte(bytes)).0);
    }
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        text += chunk.valid();
        text.extend(chunk.invalid().iter().copied().map(char::from));
    }
    normalised(&text)
}

/// Returns whether a file begins with a byte order mark of UTF-16.
pub fn is_utf16(bytes: &[u8]) -> bool {
    matches!(bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..])
}

/// Drops the odd last byte of UTF-16, such as the line break that `echo >>` appends.
fn without_stray_byte(bytes: &[u8]) -> &[u8] {
    if is_utf16(bytes) { &bytes[..bytes.len() - bytes.len() % 2] } else { bytes }
}

fn normalised(text: &str) -> String {
    // A tool that converts a file may keep the former mark behind its own.
    text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_and_line_breaks_change_nothing() {
        let saved = "\u{feff}é\r\n🦀\rb\n";
        let utf16 = |unit: fn(u16) -> [u8; 2]| saved.encode_utf16().flat_map(unit).collect();
        for bytes in [Vec::from(saved), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
            assert_eq!(decode(&bytes).as_deref(), Ok("é\n🦀\nb\n"));
            assert_eq!(decode_leniently(&bytes), "é\n🦀\nb\n");
        }
    }

    #[test]
    fn damage_is_refused_with_its_line() {
        assert_eq!(decode(b"a\r\ncaf\xe9\nb"), Err(InvalidText { line: 2 }));
        assert_eq!(decode(b"\xff\xfea\0\n\0\x00\xd8"), Err(InvalidText { line: 2 }));
        assert_eq!(decode(b"\xff\xfe\x00\xd8a\0"), Err(InvalidText { line: 1 }));
    }

    #[test]
    fn a_stray_byte_after_utf_16_is_dropped() {
        for bytes in [b"\xff\xfea\0\n", b"\xfe\xff\0a\n"] {
            assert_eq!(decode(bytes).as_deref(), Ok("a"));
            assert_eq!(decode_leniently(bytes), "a");
        }
    }

    #[test]
    fn a_value_may_be_latin_1_but_not_damaged_utf_16() {
        assert_eq!(decode_allowing_latin_1(b"# caf\xe9\nA=gr\xfcn").as_deref(), Ok("# café\nA=grün"));
        assert_eq!(decode_allowing_latin_1(b"\xff\xfeA\0=\0\x00\xd8"), Err(InvalidText { line: 1 }));
    }

    #[test]
    fn latin_1_beside_utf_8_keeps_both() {
        assert_eq!(decode_leniently(b"\xef\xbb\xbf# caf\xe9\r\nA=gr\xc3\xbcn"), "# café\nA=grün");
    }
}
