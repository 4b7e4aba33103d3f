//! Reads a file with credentials, in the encodings in which editors and shells save text.

use crate::exit_error::ExitError;
use encoding_rs::UTF_8;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

/// Maximum size of such a file in bytes. A bundle of all public authorities has about 200 KiB.
const LARGEST: u64 = 16 << 20;

/// A file as it was read.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct CredentialFile {
    pub(crate) path: PathBuf,
    pub(crate) bytes: Vec<u8>,
}

impl CredentialFile {
    /// # Errors
    /// It cannot be read, or is too large.
    pub(crate) fn read(path: &Path) -> Result<Self, ExitError> {
        let mut bytes = Vec::new();
        File::open(path)
            .and_then(|file| file.take(LARGEST + 1).read_to_end(&mut bytes))
            .map_err(|why| ExitError::unreadable(path, &why))?;
        if bytes.len() as u64 > LARGEST {
            let (at, limit) = (path.display(), LARGEST >> 20);
            return Err(ExitError::usage(format!(
                "{at} is larger than {limit} MiB: check that it is the right file"
            )));
        }
        Ok(CredentialFile { path: path.to_owned(), bytes })
    }

    /// Reads and parses a file, for callers that need only a sentence as the error.
    pub(super) fn load<T>(path: &Path, parse: fn(&Self) -> Result<T, String>) -> Result<T, String> {
        parse(&Self::read(path).map_err(|why| why.to_string())?)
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
