//! The directories in which images are unpacked, and their removal however that ends.
//!
//! Each has a file `lock`, which its process keeps locked, and a directory `work`. The lock ends with the process, so
//! any other can distinguish what was abandoned from what is being written.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

fn own_directories() -> MutexGuard<'static, BTreeSet<PathBuf>> {
    static OWN: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
    OWN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A directory that is removed with this value, unless it was renamed.
pub(super) struct CacheScratch {
    top: PathBuf,
    _lock: File,
}

impl CacheScratch {
    pub(super) fn create(parent: &Path) -> io::Result<Self> {
        // Containers that share the cache may have the same process ids.
        let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
        let top = parent.join(format!("{}-{:?}-{now}", std::process::id(), std::thread::current().id()));
        let mut own = own_directories();
        fs::create_dir(&top)?;
        own.insert(top.clone());
        // The file gets its name only when it is locked, or another process could take it for abandoned.
        let lock = File::create(top.join("new"))?;
        lock.lock()?;
        fs::rename(top.join("new"), top.join("lock"))?;
        fs::create_dir(top.join("work"))?;
        Ok(CacheScratch { top, _lock: lock })
    }

    pub(super) fn path(&self) -> PathBuf {
        self.top.join("work")
    }
}

impl Drop for CacheScratch {
    fn drop(&mut self) {
        let mut own = own_directories();
        remove(&self.top);
        own.remove(&self.top);
    }
}

/// Removes a directory, the lock last. What an error leaves is for a later process.
fn remove(top: &Path) {
    // After the rename, a thread that is still unpacking can neither add a file nor publish a part.
    let _ = fs::rename(top.join("work"), top.join("removed"));
    let _ = fs::remove_dir_all(top.join("removed"));
    let _ = fs::remove_dir_all(top);
}

/// Whether [`CacheScratch::create`] has made an entry. A user may have linked the parent to a directory with others.
fn is_scratch(entry: &fs::DirEntry) -> bool {
    entry.file_name().to_string_lossy().contains("-ThreadId(")
        && entry.file_type().is_ok_and(|kind| kind.is_dir())
}

/// Removes what killed processes have left. Release 0.1.3 takes no lock, so a directory without one is removed only if
/// no other process has the cache open.
pub(super) fn remove_abandoned(parent: &Path, is_alone: bool) {
    for entry in parent.read_dir().into_iter().flatten().flatten().filter(is_scratch) {
        let lock = File::options().write(true).open(entry.path().join("lock"));
        if is_alone || lock.is_ok_and(|lock| lock.try_lock().is_ok()) {
            remove(&entry.path());
        }
    }
}

/// Removes what this process is unpacking. It must be exiting, because its threads that unpack block from here on.
pub fn remove_scratch_at_exit() {
    let own = own_directories();
    own.iter().for_each(|top| remove(top));
    // They would otherwise report that their directories are gone.
    std::mem::forget(own);
}
