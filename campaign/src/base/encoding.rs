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
    let (text, _, has_errors) = UTF_8.decode(bytes);
    let text = normalised(&text);
    if has_errors {
        let intact = text.lines().take_while(|line| !line.contains(char::REPLACEMENT_CHARACTER));
        return Err(InvalidText { line: intact.count() + 1 });
    }
    Ok(text)
}

/// Decodes a file of another tool that accepts any bytes, such as `.env` or a test runner's report.
///
/// A byte that is not UTF-8 counts as Latin-1. A replacement character would lose it, and masking would then miss
/// the password that a program prints.
pub fn decode_leniently(bytes: &[u8]) -> String {
    let (text, encoding, has_errors) = UTF_8.decode(bytes);
    if !has_errors || encoding != UTF_8 {
        return normalised(&text);
    }
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        text += chunk.valid();
        text.extend(chunk.invalid().iter().copied().map(char::from));
    }
    normalised(&text)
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
        assert_eq!(decode(b"\xff\xfea\0\n\0b"), Err(InvalidText { line: 2 }));
        assert_eq!(decode(b"\xff\xfe\x00\xd8a\0"), Err(InvalidText { line: 1 }));
    }

    #[test]
    fn latin_1_beside_utf_8_keeps_both() {
        assert_eq!(decode_leniently(b"\xef\xbb\xbf# caf\xe9\r\nA=gr\xc3\xbcn"), "# café\nA=grün");
    }
}
