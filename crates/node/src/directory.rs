//! A data directory: its journal, its identity, and the serials of its peers' journals.

use crate::exit_error::ExitError;
use crate::identity::{self, FILE, UNFINISHED};
use crate::{history, listeners, size};
use seedfast_boundary::{Buffer, Completion, Durability, Geometry, Incarnation, Input, OperationId, Step};
use seedfast_runtime::runtime::{Device, Error, Runtime};
use seedfast_runtime::transport::{Identification, JournalId, REGISTRY};
use seedfast_runtime_real::device::WriteStrategy;
use seedfast_runtime_real::{IoBackend, Options, RealDevice, RealRuntime, device, entropy};
use std::future::poll_fn;
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::{fs, io};
use tracing::{info, warn};

/// The name of the journal.
pub const JOURNAL: &str = "journal";
/// The name of the file that records the serials of the peers. A peer with another serial has lost its data, and is
/// refused.
pub const PEERS: &str = "peers";
/// The size of a journal is a multiple of this number of bytes, so that it consists of whole blocks on every device.
const GRAIN: u64 = 4096;

/// The kind of storage that holds the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StorageKind {
    /// A file that is written and synced.
    Disk,
    /// A memory-mapped file. On persistent memory (DAX) stores are made durable without the kernel, elsewhere with
    /// `msync`.
    Nvm,
}

impl StorageKind {
    /// Returns its word in an identity file.
    pub fn name(self) -> &'static str {
        match self {
            StorageKind::Disk => "disk",
            StorageKind::Nvm => "nvm",
        }
    }

    /// Parses that word.
    pub fn from_name(name: &str) -> Option<Self> {
        [StorageKind::Disk, StorageKind::Nvm].into_iter().find(|kind| kind.name() == name)
    }

    /// Returns the runtime's name for the journal in `directory`.
    pub fn device(self, directory: &Path) -> String {
        let path = journal(directory);
        match self {
            StorageKind::Disk => path.display().to_string(),
            StorageKind::Nvm => format!("nvm:{}", path.display()),
        }
    }
}

/// Returns the path of the journal in a data directory.
pub fn journal(directory: &Path) -> PathBuf {
    directory.join(JOURNAL)
}

/// Returns the options to write a file that, if it is created, only its owner may access.
pub fn private_file() -> fs::OpenOptions {
    let mut options = fs::File::options();
    options.write(true).mode(0o600);
    options
}

/// Returns a builder of directories that only their owner may access.
pub fn private_directory() -> fs::DirBuilder {
    let mut builder = fs::DirBuilder::new();
    builder.mode(0o700);
    builder
}

/// Replaces a file of a data directory durably and atomically.
pub fn replace_file(data: &Path, name: &str, text: &str) -> io::Result<()> {
    let draft = data.join(name).with_extension("new");
    let mut file = private_file().create(true).truncate(true).open(&draft)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(draft, data.join(name))?;
    fs::File::open(data)?.sync_all()
}

/// Draws the serial of a new journal.
pub fn draw_serial() -> u64 {
    u64::from_le_bytes(*entropy().first_chunk().expect("there are 32 bytes"))
}

/// Checks the value of `--size`.
pub fn check_size(bytes: u64, smallest: u64) -> Result<(), ExitError> {
    if bytes < smallest || !bytes.is_multiple_of(GRAIN) {
        return Err(ExitError::usage(format!(
            "--size: a journal has at least {} and whole blocks of {GRAIN} bytes",
            size::print(smallest)
        )));
    }
    Ok(())
}

/// Makes a data directory with this identity, whose journal `write` creates. What an interrupted attempt has left is
/// removed, including the `temporary` files of `write`.
///
/// # Errors
/// The directory is not empty, or a step fails. Then no data directory is created.
pub fn make(
    directory: &Path,
    identity: &str,
    temporary: &[&str],
    write: impl FnOnce() -> Result<(), ExitError>,
) -> Result<(), ExitError> {
    let at = directory.display();
    let refused = |why: &io::Error| ExitError::usage(format!("{at} cannot be created: {why}"));
    let made = !directory.exists() && create(directory, &private_directory()).map_err(|why| refused(&why))?;
    let filled = fill(directory, identity, temporary, write);
    // The directory is not removed if another process has created files in it meanwhile.
    if filled.is_err() && made {
        let _ = fs::remove_dir(directory);
    }
    filled
}

/// Creates `directory` and its parents, durably. Returns false if it already existed.
pub fn create(directory: &Path, builder: &fs::DirBuilder) -> io::Result<bool> {
    let parent = directory.parent().filter(|parent| !parent.as_os_str().is_empty());
    if let Some(missing) = parent.filter(|parent| !parent.exists()) {
        // A script may pass only the data directory to another user, who must be able to reach it.
        create(missing, &fs::DirBuilder::new())?;
    }
    match builder.create(directory) {
        Err(why) if why.kind() == io::ErrorKind::AlreadyExists => return Ok(false),
        made => made?,
    }
    // Otherwise a loss of power could take the directory, with all the votes that were synced into it.
    fs::File::open(parent.unwrap_or(Path::new(".")))?.sync_all().map(|()| true)
}

/// Whether a directory has no entry but the `lost+found` that `mkfs` creates at the root of a file system.
pub fn is_empty(directory: &Path) -> io::Result<bool> {
    let is_from_mkfs = |entry: fs::DirEntry| {
        entry.file_name() == "lost+found" && entry.file_type().is_ok_and(|kind| kind.is_dir())
    };
    Ok(fs::read_dir(directory)?.all(|entry| entry.is_ok_and(is_from_mkfs)))
}

/// Fills a directory that is empty or unfinished. If two processes do this at the same time, the one that has the lock
/// continues, and the other one fails without changing any file.
fn fill(
    directory: &Path,
    identity: &str,
    temporary: &[&str],
    write: impl FnOnce() -> Result<(), ExitError>,
) -> Result<(), ExitError> {
    let at = directory.display();
    let refused = |why: io::Error| ExitError::usage(format!("{at} cannot be created: {why}"));
    let handle = fs::File::open(directory).map_err(refused)?;
    handle.try_lock().map_err(|why| match why {
        fs::TryLockError::WouldBlock => ExitError::usage(format!(
            "{at}: another process is creating a data directory there: choose another directory"
        )),
        fs::TryLockError::Error(why) => refused(why),
    })?;
    let is_empty = is_empty(directory).map_err(refused)?;
    if directory.join(FILE).exists() {
        return Err(ExitError::usage(format!(
            "{at} is already a data directory, and formatting it again would destroy the replica's promises and \
             votes: serve from it, or name another directory"
        )));
    }
    if !is_empty && !directory.join(UNFINISHED).exists() {
        return Err(ExitError::usage(format!("{at} is not empty: choose an empty directory, or a new one")));
    }
    let clear = || {
        for file in [FILE, JOURNAL, PEERS, history::FILE].iter().chain(temporary) {
            let _ = fs::remove_file(directory.join(file));
        }
        handle.sync_all()
    };
    // `member add` stores in this file which request may be in the log. That has to outlive a failed attempt.
    let unfinished = directory.join(UNFINISHED);
    let begun =
        private_file().create(true).append(true).open(&unfinished).and_then(|_| clear()).map_err(refused);
    let filled = begun.and_then(|()| {
        write()?;
        create_registry(directory)?;
        history::allocate(directory).map_err(refused)?;
        // The identity is written last, so that a directory with an identity has a complete journal.
        identity::write(directory, UNFINISHED, identity)
            .map_err(|why| ExitError::usage(format!("{}: {why}", directory.join(FILE).display())))
    });
    if filled.is_err() && clear().is_ok() && fs::metadata(&unfinished).is_ok_and(|file| file.len() == 0) {
        let _ = fs::remove_file(unfinished);
    }
    filled
}

/// Creates a journal of `bytes` bytes, and durably writes what `contents` returns as offsets and bytes.
pub fn create_journal(
    directory: &Path,
    media: StorageKind,
    bytes: u64,
    contents: impl FnOnce(&Geometry) -> Result<Vec<(u64, Vec<u8>)>, String> + 'static,
) -> Result<(), ExitError> {
    let error = |why: Error| ExitError::usage(why.to_string());
    device::create(journal(directory), bytes).map_err(error)?;
    let name = media.device(directory);
    let write = move |runtime: RealRuntime| async move {
        let mut device = runtime.device(&name).await.map_err(error)?;
        let contents =
            contents(&device.geometry()).map_err(|why| ExitError::usage(format!("{name}: {why}")))?;
        let steps =
            contents.into_iter().map(|(at, bytes)| Step::Write { at, buffer: Buffer::from(bytes) }).collect();
        let op = OperationId { incarnation: Incarnation(1), number: 1 };
        device.submit(op, steps, Durability::Durable);
        let mut inputs = Vec::new();
        poll_fn(|cx| device.poll_completed(cx, &mut inputs, 1)).await;
        match inputs.pop() {
            Some(Input::Completed { result: Completion::Done, .. }) => Ok(()),
            other => Err(ExitError::usage(format!("{name} cannot be written: {other:?}"))),
        }
    };
    // One write gains nothing from `io_uring`, so the tools need neither a flag for it nor a permission.
    seedfast_runtime_real::run(Options::new().backend(IoBackend::Portable), write).map_err(error)?
}

/// Creates the file [`PEERS`] if it is missing: directories formatted by earlier versions have none.
///
/// # Errors
/// The file cannot be created.
fn create_registry(data: &Path) -> Result<(), ExitError> {
    let path = data.join(PEERS);
    // A crash while the file was created can leave it too short. No serial was recorded in it then.
    if fs::metadata(&path).is_ok_and(|found| found.is_file() && found.len() < REGISTRY) {
        fs::remove_file(&path).map_err(|why| {
            ExitError::of_io(&why, format!("{} is incomplete and cannot be removed: {why}", path.display()))
        })?;
    }
    match device::create(path, REGISTRY) {
        Ok(()) | Err(Error::InUse(_)) => Ok(()),
        Err(why) => Err(ExitError::of_runtime(why)),
    }
}

/// Returns what a node with this journal sends to its peers, and where it records their journals.
pub fn identification(data: &Path, journal: JournalId) -> Result<Identification, ExitError> {
    create_registry(data)?;
    Ok(Identification { journal, registry: data.join(PEERS).display().to_string() })
}

/// Syncs a directory before a node serves from it.
pub fn sync(data: &Path) -> Result<(), ExitError> {
    // If `format` was killed before its last sync, a loss of power could make the directory look unfinished again, and
    // the next `format` would erase votes.
    fs::File::open(data)
        .and_then(|directory| directory.sync_all())
        .map_err(|why| ExitError::of_io(&why, format!("{} cannot be synced: {why}", data.display())))
}

/// Checks that the journal has at least, or exactly, the length with which it was formatted. `lost` is the advice if not.
pub fn check_length(data: &Path, formatted: u64, is_exact: bool, lost: &str) -> Result<(), ExitError> {
    let path = journal(data);
    let at = path.display();
    let length = fs::metadata(&path).map(|found| found.len());
    match length {
        Err(why) => Err(ExitError::of_io(&why, format!("{at} cannot be opened ({why}): {lost}"))),
        Ok(length) if length < formatted || (is_exact && length > formatted) => Err(ExitError::usage(
            format!("{at} has {length} bytes and was formatted with {formatted}: {lost}"),
        )),
        Ok(_) => Ok(()),
    }
}

/// Logs how a journal of this size is written, and warns if that is slower than it could be.
pub fn log_write_strategy(bytes: u64, means: WriteStrategy) {
    info!(bytes, "the journal is written by {means}");
    match means {
        // No file system of macOS has direct writes.
        WriteStrategy::Buffered if cfg!(target_os = "macos") => {}
        WriteStrategy::Buffered => {
            warn!("this file system has no direct writes: each goes through the page cache")
        }
        WriteStrategy::Pages => {
            warn!("the journal does not lie on persistent memory (DAX): every sync is an msync")
        }
        WriteStrategy::Direct | WriteStrategy::Through | WriteStrategy::Quicker | WriteStrategy::Lines(_) => {
        }
    }
}

/// Opens the journal for exclusive use by this process.
pub async fn open_journal(
    runtime: &RealRuntime,
    media: StorageKind,
    data: &Path,
) -> Result<RealDevice, ExitError> {
    let name = media.device(data);
    let device = listeners::retry_while_in_use(runtime, || runtime.device(&name)).await;
    device.map_err(|why| match why {
        Error::InUse(_) => ExitError::transient(format!(
            "{} is in use by another process: each replica needs its own data directory; stop that process first",
            data.display()
        )),
        why => ExitError::of_runtime(why),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incomplete_file_is_created_again_and_a_complete_one_is_kept() {
        let temporary = tempfile::tempdir().expect("a temporary directory");
        let data = temporary.path().to_owned();
        let file = data.join(PEERS);
        for incomplete in [0, REGISTRY as usize - 1] {
            fs::write(&file, vec![1; incomplete]).expect("a file in it");
            assert!(create_registry(&data).is_ok());
            assert_eq!(fs::read(&file).expect("it was created"), vec![0; REGISTRY as usize]);
        }
        let complete = vec![1; REGISTRY as usize];
        fs::write(&file, &complete).expect("a file in it");
        assert!(create_registry(&data).is_ok());
        assert_eq!(fs::read(&file).expect("it was kept"), complete);
    }
}
