//! Reads a file with credentials, in the encodings in which editors and shells save text.

use crate::exit_error::ExitError;
use encoding_rs::UTF_8;
use std::fs::File;
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};

/// Maximum size of such a file in bytes. A bundle of all public authorities has about 200 KiB.
const LARGEST: u64 = 16 << 20;
/// What the first line of a PEM section begins with.
pub(super) const PEM_BEGIN: &str = "-----BEGIN ";

/// A file as it was read.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct CredentialFile {
    pub(crate) path: PathBuf,
    pub(crate) bytes: Vec<u8>,
}

/// Why credentials cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{sentence}")]
pub(crate) struct CredentialError {
    pub(crate) fault: CredentialFault,
    pub(crate) sentence: String,
}

/// The kinds of such errors, by what may end them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(not(feature = "tls"), expect(dead_code, reason = "only certificates can fail to match"))]
pub(crate) enum CredentialFault {
    /// A file is missing, cannot be read for now, or has not been written to its end.
    Incomplete,
    /// The clock is before the validity of a certificate.
    NotYetValid,
    /// The clock is after it.
    Expired,
    /// A certificate does not fit its key or its authority.
    Mismatch,
    /// The path, the permissions or the contents of one file are wrong.
    Invalid,
}

impl CredentialFault {
    pub(crate) fn because(self, sentence: impl Into<String>) -> CredentialError {
        CredentialError { fault: self, sentence: sentence.into() }
    }
}

impl CredentialFile {
    /// # Errors
    /// It cannot be read, or is too large.
    pub(crate) fn read(path: &Path) -> Result<Self, CredentialError> {
        let mut bytes = Vec::new();
        File::open(path).and_then(|file| file.take(LARGEST + 1).read_to_end(&mut bytes)).map_err(|why| {
            let error = ExitError::unreadable(path, &why);
            let may_pass = why.kind() == ErrorKind::NotFound || error.is_transient();
            let fault = if may_pass { CredentialFault::Incomplete } else { CredentialFault::Invalid };
            fault.because(error.to_string())
        })?;
        if bytes.len() as u64 > LARGEST {
            let (at, limit) = (path.display(), LARGEST >> 20);
            return Err(CredentialFault::Invalid
                .because(format!("{at} is larger than {limit} MiB: check that it is the right file")));
        }
        Ok(CredentialFile { path: path.to_owned(), bytes })
    }

    /// Whether it looks like the beginning of a file: it has no text yet, or ends within a PEM section or its markers.
    pub(crate) fn is_unfinished(&self) -> bool {
        let bytes = to_utf8(self.bytes.clone());
        let text = String::from_utf8_lossy(&bytes);
        let text = trim(&text);
        match text.rsplit_once(PEM_BEGIN) {
            Some((_, section)) => {
                !section.split_once("-----END ").is_some_and(|(_, end)| end.contains("-----"))
            }
            None => PEM_BEGIN.starts_with(text),
        }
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
