//! Writes files atomically, without replacing a link or widening a mode.

use crate::base::encoding::decode;
use crate::base::user_error::UserError;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

#[cfg(unix)]
mod unix;
#[cfg(unix)]
use unix as system;

/// What remains of modes, hard links and streams on other systems.
#[cfg(not(unix))]
mod system {
    use std::fs::{File, Metadata};
    use std::io;
    use std::path::Path;

    pub(super) fn mode_of(_: &Metadata) -> u32 {
        super::ANY_MODE
    }

    pub(super) fn has_other_names(_: &Metadata) -> bool {
        false
    }

    pub(super) fn own_stream(_: &Path) -> Option<File> {
        None
    }

    pub(super) fn open(path: &Path, _: u32) -> io::Result<File> {
        File::create(path)
    }

    pub(super) fn create_like(path: &Path, _: Option<&Metadata>, _: u32) -> io::Result<File> {
        File::create_new(path)
    }
}

const ANY_MODE: u32 = 0o777;
const OWNER_ONLY: u32 = 0o600;

/// Writes a file so that it is never left half-written, even if the disk is full or another process reads it: the bytes
/// go into a temporary file in the same directory, which is synced and then renamed. The file keeps its mode. A link, a
/// pipe or a device is written in place.
///
/// # Errors
/// If the file cannot be written; the error contains the reason.
pub fn write(path: &Path, mut bytes: &[u8]) -> Result<(), UserError> {
    write_within_mode(path, &mut bytes, ANY_MODE)
}

/// Like [`write_private`], for contents that may not fit into memory.
///
/// # Errors
/// If the contents cannot be read, or the file cannot be written.
pub fn write_private_from(path: &Path, mut contents: impl Read) -> Result<(), UserError> {
    write_within_mode(path, &mut contents, OWNER_ONLY)
}

/// Like [`write()`], for contents that cannot be masked. Only the owner may read the file.
///
/// # Errors
/// If the file cannot be written, or its mode cannot be narrowed.
pub fn write_private(path: &Path, mut bytes: &[u8]) -> Result<(), UserError> {
    write_within_mode(path, &mut bytes, OWNER_ONLY)
}

/// Like [`write()`], for what stems from the file `original`, whose mode it must not exceed.
pub(crate) fn write_derived(path: &Path, mut bytes: &[u8], original: &Path) -> Result<(), UserError> {
    let widest = original.metadata().map_or(OWNER_ONLY, |found| system::mode_of(&found));
    write_within_mode(path, &mut bytes, widest)
}

/// Whether every user may read a file, or enter a directory.
pub fn is_open_to_others(found: &fs::Metadata) -> bool {
    let needed = if found.is_dir() { 0o001 } else { 0o004 };
    system::mode_of(found) & needed != 0
}

/// Creates a directory that only its owner may enter.
pub(crate) fn create_private_directory(path: &Path) -> io::Result<()> {
    let mut builder = fs::DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(path)
}

/// Whether a second write to a path would follow the first instead of replacing it.
pub(crate) fn is_stream(path: &Path) -> bool {
    path.metadata().is_ok_and(|found| !found.is_file() && !found.is_dir())
        || (path.is_symlink() && system::own_stream(path).is_some())
}

/// Like [`write()`] or [`write_private`], for contents that `fill` produces piece by piece, and may refuse midway.
pub(crate) fn write_with<T>(
    path: &Path,
    is_private: bool,
    fill: impl FnOnce(&mut File) -> Result<T, UserError>,
) -> Result<T, UserError> {
    let mut filled = None;
    let written = fill_within_mode(path, if is_private { OWNER_ONLY } else { ANY_MODE }, |file| {
        filled = Some(fill(file).map_err(io::Error::other)?);
        Ok(())
    });
    written.map_err(|error| error.downcast().unwrap_or_else(|error| write_error(path, &error)))?;
    Ok(filled.expect("the file has been filled"))
}

/// Returns the sentence for a write that has failed.
pub(crate) fn write_error(path: &Path, error: &io::Error) -> UserError {
    let remedy = match error.kind() {
        io::ErrorKind::NotFound => "create its directory",
        io::ErrorKind::PermissionDenied => "check its owner and mode",
        _ => "free some space",
    };
    UserError::new(format!(
        "cannot write {}: {}; {remedy} or give another path",
        path.display(),
        plain(error)
    ))
}

fn write_within_mode(path: &Path, contents: &mut dyn Read, widest: u32) -> Result<(), UserError> {
    fill_within_mode(path, widest, |file| io::copy(contents, file).map(drop))
        .map_err(|error| write_error(path, &error))
}

fn fill_within_mode(
    path: &Path,
    widest: u32,
    fill: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    match path.symlink_metadata() {
        _ if path.is_dir() => Err(io::Error::new(io::ErrorKind::IsADirectory, "it is a directory")),
        Ok(found) if !found.is_file() || system::has_other_names(&found) => {
            fill(&mut system::open(path, widest)?)
        }
        found => write_atomically(path, fill, found.ok().as_ref(), widest),
    }
}

fn write_atomically(
    path: &Path,
    fill: impl FnOnce(&mut File) -> io::Result<()>,
    former: Option<&fs::Metadata>,
    widest: u32,
) -> io::Result<()> {
    let name = path
        .file_name()
        .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "the path has no file name"))?;
    let temporary = path.with_file_name(format!(".{}.{}.tmp", name.to_string_lossy(), std::process::id()));
    // A killed process with the same id may have left one, with another mode.
    let _ = fs::remove_file(&temporary);
    let attempt = || {
        let mut file = system::create_like(&temporary, former, widest)?;
        fill(&mut file)?;
        file.sync_all()?;
        fs::rename(&temporary, path)
    };
    attempt().inspect_err(|_| {
        let _ = fs::remove_file(&temporary);
    })
}

/// Creates a directory and checks that it is writable, before a long campaign needs it for its bundles.
///
/// # Errors
/// If the directory cannot be created or written to; the error contains the reason.
pub fn prepare_directory(path: &Path) -> Result<(), UserError> {
    let probe: PathBuf = path.join(format!(".seedfast.{}.tmp", std::process::id()));
    let attempt = || {
        fs::create_dir_all(path)?;
        let written = File::create(&probe).and_then(|mut file| {
            file.write_all(b"room for a bundle\n")?;
            file.sync_all()
        });
        let _ = fs::remove_file(&probe);
        written
    };
    attempt().map_err(|error| {
        UserError::new(format!(
            "bundles cannot be written into {}: {}; use another directory with --out",
            path.display(),
            plain(&error)
        ))
    })
}

/// Returns the checksum of a file, without holding the file in memory.
pub(crate) fn checksum(path: &Path) -> io::Result<u64> {
    seedfast_sim::checksum_in_pieces(&mut File::open(path)?)
}

/// Reads a text file of at most 64 MiB.
///
/// # Errors
/// If the file cannot be read, is larger, or is not text.
pub fn read_text(path: &Path) -> Result<String, UserError> {
    const LARGEST: u64 = 64 << 20;
    let problem = |why: String| UserError::new(format!("cannot read {}: {why}", path.display()));
    let found = fs::metadata(path).map_err(|error| problem(plain(&error)))?;
    if found.is_dir() {
        return Err(problem("it is a directory; name the bundle itself".to_owned()));
    }
    if found.len() > LARGEST {
        return Err(problem(format!("it has {} bytes, a bundle has at most {LARGEST}", found.len())));
    }
    let bytes = fs::read(path).map_err(|error| problem(plain(&error)))?;
    decode(&bytes).map_err(|why| problem(format!("{why} if it is a bundle")))
}

/// Formats an error without the number that the standard library appends.
pub fn plain(error: &io::Error) -> String {
    let text = error.to_string();
    let text = text.split(" (os error").next().unwrap_or(&text);
    let mut characters = text.chars();
    characters.next().map_or_else(String::new, |first| first.to_lowercase().chain(characters).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_replaced_atomically_and_no_temporary_file_remains() {
        let temporary = tempfile::tempdir().expect("a temporary directory");
        let directory = temporary.path().join("new");
        prepare_directory(&directory).expect("the temporary directory can be written");
        let path = directory.join("a.repro");
        write(&path, b"first").expect("a writable directory");
        let reader = File::open(&path).expect("it was just written");
        write(&path, b"second").expect("a writable directory");
        // A write in place would show this reader the new bytes, or a part of them.
        assert_eq!(io::read_to_string(reader).expect("it is still open"), "first");
        assert_eq!(read_text(&path).expect("it was just written"), "second");
        assert_eq!(fs::read_dir(&directory).expect("it exists").count(), 1);
        let under_a_file = path.join("deeper");
        assert!(prepare_directory(&under_a_file).is_err());
        assert!(write(&under_a_file.join("b.repro"), b"x").is_err());
        assert!(write(&directory, b"x").unwrap_err().to_string().contains("is a directory"));
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_full_device_is_reported_in_one_sentence() {
        let sentence = write(Path::new("/dev/full"), b"x").unwrap_err().to_string();
        assert!(sentence.contains("no space left on device"), "{sentence}");
    }
}
