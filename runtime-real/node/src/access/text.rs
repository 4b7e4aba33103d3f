//! Reads a file with credentials, in the encodings in which editors and shells save text.

use encoding_rs::UTF_8;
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

/// Converts UTF-16 with a byte order mark, which Windows PowerShell writes by default, to UTF-8 without one.
///
/// Other bytes stay as they are: the mark of UTF-8 belongs to one spelling of a password, and a damaged password has to be
/// refused, not repaired.
pub(super) fn to_utf8(bytes: Vec<u8>) -> Vec<u8> {
    match UTF_8.decode(&bytes) {
        (text, encoding, false) if encoding != UTF_8 => text.into_owned().into_bytes(),
        _ => bytes,
    }
}

/// Removes what an editor does not show at the ends of a line: white space, a byte order mark (also of a file that was
/// appended), a zero-width space, and the end-of-file mark of DOS.
pub(super) fn trim(line: &str) -> &str {
    line.trim_matches(|c: char| c.is_whitespace() || ['\u{feff}', '\u{200b}', '\u{1a}'].contains(&c))
}
