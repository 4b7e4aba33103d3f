//! `format`: makes the data directory of one replica.

use crate::cli;
use crate::exit_error::ExitError;
use crate::identity::{DirectoryIdentity, FILE, JOURNAL, StorageKind, UNFINISHED, journal};
use crate::machine::ServedMachine;
use crate::offline;
use crate::peers;
use crate::size;
use seedfast_core::groups::share;
use seedfast_core::journal::{self as core_journal, DeviceOrigin, FormatError};
use seedfast_core::paxos::{FIRST_VERSION, NEWEST_VERSION};
use seedfast_core::runtime::{Device, Error, Runtime};
use seedfast_core::{
    Buffer, Completion, Durability, Geometry, GroupId, Incarnation, Input, OperationId, Step,
};
use seedfast_kv::shipped::{SMALLEST, layout};
use seedfast_runtime_real::{Options, RealRuntime, device};
use std::fs;
use std::future::poll_fn;
use std::io;
use std::path::Path;

pub(crate) use seedfast_kv::shipped::{config, limits};

/// The size of a journal is a multiple of this number of bytes, so that it consists of whole blocks on every device.
const GRAIN: u64 = 4096;

/// Makes the data directory.
///
/// # Errors
/// The arguments are invalid, or a step fails. Then no data directory is created.
pub(crate) fn run(options: &cli::FormatArgs, machine: &ServedMachine) -> Result<(), ExitError> {
    let cli::FormatArgs { who, data, name, size, groups, nvm, replacement, compatible, .. } = options;
    who.replica()?;
    machine.only_for_store("--groups", *groups > 1)?;
    if *groups > 1 && *compatible == Some(FIRST_VERSION) {
        return Err(ExitError::usage(
            "--compatible 1 cannot be used with --groups, which needs version 2: leave one out",
        ));
    }
    machine.only_for_store("--legacy", options.legacy)?;
    let cli::MemberArgs { id, cluster } = who;
    let identity = DirectoryIdentity {
        media: if *nvm { StorageKind::Nvm } else { StorageKind::Disk },
        version: compatible.unwrap_or(NEWEST_VERSION),
        origin: if *replacement { DeviceOrigin::Replacement } else { DeviceOrigin::Founding },
        ..DirectoryIdentity::founder(*id, cluster, name.as_deref(), *size, *groups, machine.name)
            .with_legacy(options.legacy)
    };
    make(&identity, data)?;
    print_line!("{}: replica {} of cluster {:032x}", data.display(), id.0, identity.cluster.0);
    print_line!(
        "journal of {}, which holds {} of {}",
        size::print(identity.journal_bytes()),
        size::print(limits(*size).total as u64 * u64::from(*groups)),
        if machine.name.is_some() { "state" } else { "keys and values" }
    );
    Ok(())
}

/// Makes the data directory `directory` for `identity`.
///
/// # Errors
/// The size is invalid, the directory is not empty, or a step fails. Then no data directory is created.
pub(crate) fn make(identity: &DirectoryIdentity, directory: &Path) -> Result<(), ExitError> {
    make_with(identity, directory, |_| Ok(()))
}

/// Formats `directory` for `identity`, and lets `more` write to its journal. The identity is written last, so that no
/// replica starts from a directory that is only partly formatted. What an interrupted attempt has left is removed.
///
/// # Errors
/// As [`make`], and those of `more`.
pub(crate) fn make_with(
    identity: &DirectoryIdentity,
    directory: &Path,
    more: impl FnOnce(&Path) -> Result<(), ExitError>,
) -> Result<(), ExitError> {
    let at = directory.display();
    if identity.size < SMALLEST || !identity.size.is_multiple_of(GRAIN) {
        return Err(ExitError::usage(format!(
            "--size: a journal has at least {} and whole blocks of {GRAIN} bytes",
            size::print(SMALLEST)
        )));
    }
    let refused = |why: &io::Error| ExitError::usage(format!("{at} cannot be created: {why}"));
    let made = !directory.exists() && create(directory).map_err(|why| refused(&why))?;
    let filled = fill(identity, directory, more);
    // The directory is not removed if another process has created files in it meanwhile.
    if filled.is_err() && made {
        let _ = fs::remove_dir(directory);
    }
    filled
}

/// Creates `directory` and its parents, durably. Returns false if it already existed.
fn create(directory: &Path) -> io::Result<bool> {
    let parent = directory.parent().filter(|parent| !parent.as_os_str().is_empty());
    if let Some(missing) = parent.filter(|parent| !parent.exists()) {
        create(missing)?;
    }
    match fs::create_dir(directory) {
        Err(why) if why.kind() == io::ErrorKind::AlreadyExists => return Ok(false),
        made => made?,
    }
    // Otherwise a loss of power could take the directory, with all the votes that were synced into it.
    fs::File::open(parent.unwrap_or(Path::new(".")))?.sync_all().map(|()| true)
}

/// Fills a directory that is empty or unfinished. If two processes do this at the same time, the one that has the lock
/// continues, and the other one fails without changing any file.
fn fill(
    identity: &DirectoryIdentity,
    directory: &Path,
    more: impl FnOnce(&Path) -> Result<(), ExitError>,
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
    let is_empty = fs::read_dir(directory).map_err(refused)?.next().is_none();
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
        for file in [FILE, JOURNAL, peers::FILE, offline::TEMPORARY] {
            let _ = fs::remove_file(directory.join(file));
        }
        handle.sync_all()
    };
    // `member add` stores in this file which request may be in the log. That has to outlive a failed attempt.
    let unfinished = directory.join(UNFINISHED);
    let begun = fs::File::options()
        .create(true)
        .append(true)
        .open(&unfinished)
        .and_then(|_| clear())
        .map_err(refused);
    let filled = begun.and_then(|()| write_all(identity, directory, more));
    if filled.is_err() && clear().is_ok() && fs::metadata(&unfinished).is_ok_and(|file| file.len() == 0) {
        let _ = fs::remove_file(unfinished);
    }
    filled
}

/// Creates the journal with its initial contents, and then the identity file.
fn write_all(
    identity: &DirectoryIdentity,
    directory: &Path,
    more: impl FnOnce(&Path) -> Result<(), ExitError>,
) -> Result<(), ExitError> {
    let error = |why: Error| ExitError::usage(why.to_string());
    device::create(journal(directory), identity.journal_bytes()).map_err(error)?;
    let (owned, name) = (identity.clone(), identity.device(directory));
    seedfast_runtime_real::run(
        Options::new(),
        move |runtime| async move { write(&runtime, &owned, &name).await },
    )
    .map_err(error)??;
    more(directory)?;
    peers::record(directory)?;
    // The identity is written last, so that a directory with an identity has a complete journal.
    identity
        .write_as(directory, UNFINISHED)
        .map_err(|why| ExitError::usage(format!("{}: {why}", directory.join(FILE).display())))
}

/// Returns the contents of the empty journal of one group as offsets and bytes.
///
/// # Errors
/// The device is too small.
fn empty(
    identity: &DirectoryIdentity,
    group: GroupId,
    geometry: &Geometry,
    serial: u64,
) -> Result<Vec<(u64, Vec<u8>)>, FormatError> {
    let DirectoryIdentity { cluster, node, origin, .. } = *identity;
    let owner = core_journal::Identity { cluster, group, node, serial, origin };
    core_journal::format(&owner, geometry, &layout(geometry))
}

/// Writes the contents of an empty journal durably to the device `name`.
async fn write(runtime: &RealRuntime, identity: &DirectoryIdentity, name: &str) -> Result<(), ExitError> {
    let mut device = runtime.device(name).await.map_err(|why| ExitError::usage(why.to_string()))?;
    let (geometry, mut steps) = (share(&device.geometry(), identity.groups.into()), Vec::new());
    for (owner, range) in identity.journals() {
        let serial = u64::from_le_bytes(*runtime.entropy().first_chunk().expect("there are 32 bytes"));
        let contents = empty(identity, owner.group, &geometry, serial);
        let contents = contents.map_err(|why| ExitError::usage(format!("{name}: {why}")))?;
        steps.extend(
            contents
                .into_iter()
                .map(|(at, bytes)| Step::Write { at: range.at + at, buffer: Buffer::from(bytes) }),
        );
    }
    let op = OperationId { incarnation: Incarnation(1), number: 1 };
    device.submit(op, steps, Durability::Durable);
    let mut inputs = Vec::new();
    poll_fn(|cx| device.poll_completed(cx, &mut inputs, 1)).await;
    match inputs.pop() {
        Some(Input::Completed { result: Completion::Done, .. }) => Ok(()),
        other => Err(ExitError::usage(format!("{name} cannot be written: {other:?}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_core::journal::Layout;
    use seedfast_core::{NodeId, PeerSet};
    use seedfast_kv::Limits;
    use seedfast_kv::snapshot::BESIDE;

    /// Both processes have found the directory empty.
    #[test]
    fn of_two_processes_that_format_a_directory_the_second_fails() {
        seedfast_testkit::needs_io_uring!();
        let temporary = tempfile::tempdir().expect("a temporary directory");
        let directory = temporary.path().join("data");
        let members = "1=a:1,2=b:1".parse().expect("it is well written");
        let identity = |node| DirectoryIdentity::founder(NodeId(node), &members, None, SMALLEST, 1, None);
        let second = |directory: &Path, why: &str| {
            let before = fs::read(journal(directory)).expect("the first one made it");
            let refused = fill(&identity(2), directory, |_| Ok(())).expect_err("it is taken");
            assert!(refused.to_string().contains(why), "{refused}");
            assert!(fs::read(journal(directory)).expect("it is still there") == before);
        };
        let first = make_with(&identity(1), &directory, |directory| {
            second(directory, "another process");
            Ok(())
        });
        first.expect("nothing was in its way");
        second(&directory, "already a data directory");
        assert_eq!(DirectoryIdentity::read(&directory).expect("it is whole"), identity(1));
        fs::remove_dir_all(&directory).expect("it is there");
        let failed = make_with(&identity(1), &directory, |_| Err(ExitError::usage("no")));
        assert!(failed.is_err() && !directory.exists(), "a failed command must remove its directory");
    }

    /// The log of a cluster of version 1 does not state its limits, so all builds have to compute the same ones for it.
    #[test]
    fn the_limits_of_the_store_for_each_size_are_pinned() {
        let totals = [16 << 20, 256 << 20, 1 << 30, 1 << 33, 1 << 40].map(|size| limits(size).total);
        assert_eq!(totals, [3 << 20, 48 << 20, 192 << 20, (8 << 28) - (64 << 20), 4 << 30]);
        let Limits { key, value, list, reply, .. } = limits(SMALLEST);
        assert_eq!([key, value, list, reply], [4 << 10, 1 << 20, 16 << 20, 16 << 20]);
    }

    #[test]
    fn a_full_store_fits_the_snapshot_area_and_a_batch_fits_a_segment() {
        for size in [SMALLEST, 64 << 20, 256 << 20, 1 << 30, 1 << 36] {
            for geometry in [
                Geometry::disk(size),
                Geometry { alignment: 4096, ..Geometry::disk(size) },
                Geometry::nvm(size),
            ] {
                let options = layout(&geometry);
                let layout = Layout::new(&geometry, &options).expect("it fits");
                let config = config(size, GroupId(1), PeerSet::first(3));
                // A sixteenth of the area is left for the headers of the snapshot's pieces.
                let full = (limits(size).total + BESIDE) as u64 + config.session_table_bytes();
                assert!(full <= layout.area / 16 * 15, "{size}");
                assert_eq!(config.validate(), Ok(()));
                assert!(u64::from(config.batch_bytes) + 1024 < layout.segment, "{size}");
                assert!(config.log_bytes <= layout.lap().next_multiple_of(1 << 20));
            }
        }
    }
}
