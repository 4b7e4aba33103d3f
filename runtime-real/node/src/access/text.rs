//! Reads a file with credentials, in the encodings in which editors and shells save text.

use std::fs::File;
use std::io::Read;
use std::path::Path;

/// Maximum size of such a file in bytes. A bundle of all public authorities has about 200 KiB.
const LARGEST: u64 = 16 << 20;

/// Returns the bytes of a file.
///
/// # Errors
/// It cannot be read, or is too large.
pub(crate) fn read_bytes(path: &Path) -> Result<Vec<u8>, String> {
    let (at, mut bytes) = (path.display(), Vec::new());
    File::open(path)
        .and_then(|file| file.take(LARGEST + 1).read_to_end(&mut bytes))
        .map_err(|why| format!("{at} cannot be read: {why}"))?;
    match bytes.len() as u64 > LARGEST {
        true => Err(format!("{at} is larger than {} MiB: check that it is the right file", LARGEST >> 20)),
        false => Ok(bytes),
    }
}

/// Converts UTF-16 with a byte order mark, which Windows PowerShell writes by default, to UTF-8 without one. Other bytes
/// stay as they are.
pub(super) fn to_utf8(bytes: Vec<u8>) -> Vec<u8> {
    let (unit, rest): (fn([u8; 2]) -> u16, _) = match &bytes[..] {
        [0xff, 0xfe, rest @ ..] => (u16::from_le_bytes, rest),
        [0xfe, 0xff, rest @ ..] => (u16::from_be_bytes, rest),
        _ => return bytes,
    };
    let (pairs, []) = rest.as_chunks() else { return bytes };
    String::from_utf16(&pairs.iter().copied().map(unit).collect::<Vec<_>>()).map_or(bytes, String::into_bytes)
}

/// Removes what an editor does not show at the ends of a line: white space, a byte order mark (also of a file that was
/// appended), a zero-width space, and the end-of-file mark of DOS.
pub(super) fn trim(line: &str) -> &str {
    line.trim_matches(|c: char| c.is_whitespace() || ['\u{feff}', '\u{200b}', '\u{1a}'].contains(&c))
}
