//! Reads the files of the real machine for the kernels of a job, and records each path for the bundle of a failure.

use super::sys_status::{abandon, exhausted};
use seedfast_sim::BTreeSet;
use std::cell::RefCell;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

/// What a run has read of a path.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
pub enum PathAspect {
    Contents,
    Listing,
    /// Whether it exists, and its attributes.
    Entry,
    /// The contents of its copy on a node. The path is that of the [origin](super::FileOrigin).
    Copy,
    /// The contents of what a node has in place of that copy.
    StandIn,
}

thread_local! {
    /// A checkpoint includes this, so the reads of a boot count for each seed. Strings compare faster than paths.
    static READS: RefCell<BTreeSet<(PathAspect, OsString)>> = const { RefCell::new(BTreeSet::new()) };
}

/// Records that the run depends on an aspect of a path.
pub(crate) fn record(aspect: PathAspect, path: &Path) {
    READS.with_borrow_mut(|reads| reads.insert((aspect, path.into())));
}

/// Returns what was recorded since the last call.
pub fn take_reads() -> impl Iterator<Item = (PathAspect, PathBuf)> {
    READS.take().into_iter().map(|(aspect, path)| (aspect, path.into()))
}

/// Runs work that only some runs do, and on whose reads none depends.
pub(crate) fn unrecorded<T>(work: impl FnOnce() -> T) -> T {
    let recorded = READS.take();
    let result = work();
    READS.set(recorded);
    result
}

/// Returns `None` for an error that concerns the file. A program must not see one that concerns the machine.
fn if_readable<T>(result: io::Result<T>) -> Option<T> {
    match result {
        Err(error) if matches!(error.raw_os_error(), Some(libc::EMFILE | libc::ENFILE | libc::ENOMEM)) => {
            exhausted("open a file", error)
        }
        result => result.ok(),
    }
}

pub(crate) fn open(path: &Path) -> Option<File> {
    record(PathAspect::Contents, path);
    if_readable(File::open(path))
}

/// Opens a file of a container image. A program must not see that the cache has lost it.
pub(crate) fn open_cached(path: &Path, length: u64) -> File {
    let file =
        if_readable(File::open(path)).filter(|file| file.metadata().is_ok_and(|found| found.len() == length));
    file.unwrap_or_else(|| abandon("the cache of container images is damaged; run `seedfast images --clean`"))
}

pub(crate) fn list(path: &Path) -> BTreeSet<OsString> {
    record(PathAspect::Listing, path);
    let names = if_readable(path.read_dir()).into_iter().flatten().flatten().map(|entry| entry.file_name());
    // A campaign creates this in a mounted project, between a run and its replay.
    names.filter(|name| name != "seedfast-failures").collect()
}
