//! `DIR/identity`: the owner of a data directory, as text. It has a title, `format: VERSION`, the fields of its server
//! as `NAME: VALUE`, and the XXH3-64 of all that as `checksum`.

use crate::directory::{is_empty, journal, private_file};
use crate::exit_error::ExitError;
use seedfast_boundary::checksum::xxh3_64;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;

/// The name of the file.
pub const FILE: &str = "identity";
/// The name of the file until its directory is complete. It is created first, so it proves that no replica has served
/// from the directory.
pub const UNFINISHED: &str = "unfinished";

/// The identity files of one kind of server.
pub struct IdentityFormat {
    /// The first line.
    pub title: &'static str,
    /// The name of the server in errors.
    pub owner: &'static str,
    /// The newest version that this build reads.
    pub newest: u8,
}

/// The next steps for a directory without an identity.
pub struct MissingIdentityAdvice<'a> {
    /// The advice for a directory that holds nothing.
    pub create: &'a str,
    /// The commands that create directories.
    pub creators: &'a str,
    /// The advice for a directory that has lost only its identity.
    pub lost: &'a str,
}

/// The reason why a text cannot be used as an identity. It is displayed after the name of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnusableIdentity {
    /// The text begins with something else.
    #[error("is not an identity file of {0}: check the directory")]
    Other(&'static str),
    /// The text is incomplete, or does not match its checksum.
    #[error("is damaged: put back the whole file, or replace this replica")]
    Damaged,
    /// The text has the first format, and this program reads up to the second.
    #[error("has format {0} and this program reads up to {1}: start a newer program")]
    Newer(u32, u8),
    /// The text matches its checksum, and has fields or values that this program does not know.
    #[error("is intact and has a format that this program does not know: start a newer program")]
    Unknown,
}

impl IdentityFormat {
    /// Checks the title, the version and the checksum, and returns the text before the checksum.
    pub fn verify(&self, bytes: &[u8]) -> Result<String, UnusableIdentity> {
        let text = String::from_utf8_lossy(bytes);
        let rest = text.strip_prefix(self.title).and_then(|rest| rest.strip_prefix("\nformat: "));
        let format = rest
            .ok_or(UnusableIdentity::Other(self.owner))?
            .lines()
            .next()
            .and_then(|format| format.parse().ok());
        // The version is compared first, because a later format may have another checksum.
        if let Some(format) = format.filter(|format| *format > u32::from(self.newest)) {
            return Err(UnusableIdentity::Newer(format, self.newest));
        }
        let (body, checksum) = text.rsplit_once("checksum: ").ok_or(UnusableIdentity::Damaged)?;
        if checksum.strip_suffix('\n') != Some(&format!("{:016x}", xxh3_64(body.as_bytes()))) {
            return Err(UnusableIdentity::Damaged);
        }
        Ok(body.to_owned())
    }
}

/// Appends the last line.
pub fn with_checksum(body: String) -> String {
    format!("{body}checksum: {:016x}\n", xxh3_64(body.as_bytes()))
}

/// Returns the value of a field.
pub fn field<'a>(body: &'a str, name: &str) -> Option<&'a str> {
    body.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}

/// Writes the file under the name `draft` and renames it, so that a crash leaves all of it or nothing.
pub fn write(directory: &Path, draft: &str, text: &str) -> io::Result<()> {
    let (path, draft) = (directory.join(FILE), directory.join(draft));
    let mut file = private_file().create(true).truncate(true).open(&draft)?;
    if let Ok(former) = fs::metadata(&path) {
        // The file keeps its readers, as far as this user and this file system allow that.
        let _ = fchown(&file, Some(former.uid()), Some(former.gid()));
        let _ = file.set_permissions(former.permissions());
    }
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(&draft, &path)?;
    File::open(directory)?.sync_all()
}

/// Reads and parses the identity of a data directory.
pub fn read<T>(
    directory: &Path,
    advice: &MissingIdentityAdvice<'_>,
    parse: fn(&[u8]) -> Result<T, UnusableIdentity>,
) -> Result<T, ExitError> {
    let path = directory.join(FILE);
    let at = path.display();
    let text = fs::read(&path).map_err(|why| match why.kind() {
        io::ErrorKind::NotFound => absent(directory, advice),
        _ => ExitError::unreadable(&path, &why),
    })?;
    parse(&text).map_err(|why| ExitError::usage(format!("{at} {why}")))
}

/// Returns the error for a directory without an identity.
fn absent(directory: &Path, advice: &MissingIdentityAdvice<'_>) -> ExitError {
    let MissingIdentityAdvice { create, creators, lost } = advice;
    let at = directory.display();
    ExitError::usage(match is_empty(directory) {
        Err(why) if why.kind() == io::ErrorKind::NotFound => {
            format!("{at} does not exist: {create}")
        }
        Err(why) => return ExitError::unreadable(directory, &why),
        Ok(true) => format!("{at} is empty: {create}"),
        Ok(false) if directory.join(UNFINISHED).exists() => {
            format!("{at} is incomplete, because {creators} was interrupted: run that command again")
        }
        Ok(false) if journal(directory).exists() => {
            format!("{at} has a journal and no file `{FILE}`: put the file back; if it is lost, {lost}")
        }
        Ok(false) if directory.join("node-0").join(FILE).exists() => {
            format!("{at} has the data directories of a whole cluster: name one of them, such as {at}/node-0")
        }
        Ok(false) => format!("{at} is not a data directory: it has no file `{FILE}`"),
    })
}
