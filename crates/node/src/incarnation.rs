//! Counts the starts of a protocol's node in the name of an empty file of its data directory, `incarnation-N`.
//!
//! Renaming is atomic and needs no free block, so a node also starts on a full file system.

use seedfast_boundary::Incarnation;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

const PREFIX: &str = "incarnation-";
/// The file of a node that has never started.
pub const UNUSED: &str = "incarnation-0";

/// Creates the file with such a name durably.
pub fn create(file: &Path) -> io::Result<()> {
    File::options().write(true).create_new(true).mode(0o600).open(file)?.sync_all()
}

/// Returns the name of the file with this number.
pub fn name(number: u32) -> String {
    format!("{PREFIX}{number}")
}

/// Returns the numbers of the files. Copying a directory over an earlier copy leaves several.
pub fn numbers(data: &Path) -> io::Result<Vec<u32>> {
    let mut numbers = Vec::new();
    for entry in fs::read_dir(data)? {
        let name = entry?.file_name();
        numbers.extend(name.to_str().and_then(|name| name.strip_prefix(PREFIX)?.parse::<u32>().ok()));
    }
    Ok(numbers)
}

/// Returns the number of the latest start.
pub fn last(data: &Path) -> io::Result<Option<u32>> {
    Ok(numbers(data)?.into_iter().max())
}

/// Whether no protocol has ever run on this directory.
pub fn is_unused(data: &Path) -> bool {
    last(data).is_ok_and(|last| last == Some(0))
}

/// Durably counts a start, and returns its number. The caller holds the lock of the journal.
pub(crate) fn next(data: &Path) -> io::Result<Incarnation> {
    let last = last(data)?;
    let file = |number: u32| data.join(name(number));
    // A directory of 0.1.5 has no file, and all of its starts had the number 1.
    let next = last.unwrap_or(1).checked_add(1).ok_or_else(|| io::Error::other("all numbers are used"))?;
    match last {
        Some(last) => fs::rename(file(last), file(next))?,
        None => create(&file(next))?,
    }
    File::open(data)?.sync_all()?;
    Ok(Incarnation(next))
}
