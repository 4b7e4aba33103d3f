//! Writes files atomically.

use crate::base::encoding::decode;
use crate::base::user_error::UserError;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// Writes a file so that it is never left half-written, even if the disk is full or another process reads it: the bytes
/// go into a temporary file in the same directory, which is synced and then renamed. A path that is not a regular file
/// (a pipe, `/dev/stdout`) is written directly.
///
/// # Errors
/// If the file cannot be written; the error contains the reason.
pub fn write(path: &Path, bytes: &[u8]) -> Result<(), UserError> {
    let written = match fs::metadata(path) {
        Ok(found) if found.is_dir() => Err(io::Error::new(io::ErrorKind::IsADirectory, "it is a directory")),
        Ok(found) if !found.is_file() => {
            fs::OpenOptions::new().write(true).open(path).and_then(|mut file| file.write_all(bytes))
        }
        _ => write_atomically(path, bytes),
    };
    written.map_err(|error| {
        let remedy =
            if error.kind() == io::ErrorKind::NotFound { "create its directory" } else { "free some space" };
        UserError::new(format!(
            "cannot write {}: {}; {remedy} or give another path (no incomplete file was left)",
            path.display(),
            plain(&error)
        ))
    })
}

fn write_atomically(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let name = path
        .file_name()
        .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "the path has no file name"))?;
    let temporary = path.with_file_name(format!(".{}.{}.tmp", name.to_string_lossy(), std::process::id()));
    let attempt = || {
        let mut file = fs::File::create(&temporary)?;
        file.write_all(bytes)?;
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
        let written = fs::File::create(&probe).and_then(|mut file| {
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
        let reader = fs::File::open(&path).expect("it was just written");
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
