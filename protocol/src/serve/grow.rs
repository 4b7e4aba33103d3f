//! `grow`: moves the log of a stopped node to a larger device.
//!
//! The copy replaces the journal in one rename. The identity states the size too, and cannot change in the same step. So an
//! empty file, `growing-to-BYTES`, permits the new size until the identity has it. The serial stays, and with it the node's
//! standing among its peers.

use super::data::{NodeIdentity, default_directory};
use crate::definition::ProtocolDefinition;
use crate::log::OfflineLog;
use clap::Args;
use seedfast_boundary::{Completion, Failure, NodeId, Pool, Range, Step};
use seedfast_node::exit_error::ExitError;
use seedfast_node::launcher::{POLL_INTERVAL, poll};
use seedfast_node::{cluster, directory, history, identity, size};
use seedfast_runtime::blocking::BlockingDevice;
use seedfast_runtime_real::device;
use std::error::Error;
use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, fchown};
use std::path::{Path, PathBuf};
use std::time::Duration;

#[cfg(test)]
mod tests;

const PERMIT: &str = "growing-to-";
/// Maximum time to wait for the journal. The kernel keeps the lock of a killed node until its I/O has completed.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);

type GrowthResult<T = ()> = Result<T, Box<dyn Error>>;

#[derive(Args)]
pub(super) struct GrowDeviceArgs {
    /// The new size of the device; the file system needs that much free space
    #[arg(long, value_name = "SIZE", value_parser = size::parse)]
    size: u64,
    /// The id of this node [default: the one of the data directory]
    #[arg(long, value_name = "N", value_parser = cluster::node)]
    id: Option<NodeId>,
    /// The data directory [default: PROTOCOL-data/node-N]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
}

/// Returns the size of a device that has grown, if the identity may not state it yet.
pub(super) fn permitted_size(data: &Path) -> Option<u64> {
    let length = fs::metadata(directory::journal(data)).ok()?.len();
    data.join(format!("{PERMIT}{length}")).exists().then_some(length)
}

/// Runs `grow`, and returns the line to print.
pub(super) fn run(definition: &ProtocolDefinition, options: &GrowDeviceArgs) -> Result<String, ExitError> {
    let data = options.data.clone().or_else(|| Some(default_directory(definition, options.id?)));
    let data = data.ok_or_else(|| ExitError::usage("no node is named: add --id or --data"))?;
    let identity = NodeIdentity::read(definition, &data)?;
    identity.check(definition, &data, options.id.unwrap_or(identity.node), &identity.members)?;
    let (at, node) = (data.display(), identity.node);
    let refused = |why: Box<dyn Error>| ExitError::usage(format!("{at} cannot grow: {why}"));
    if definition.group_of(node).formatter.is_some() {
        return Err(refused(
            "the protocol formats its own device, and only a `TypedLog` can be moved".into(),
        ));
    }
    if options.size < identity.size {
        let present = size::print(identity.size);
        return Err(refused(
            format!("its device has {present} and cannot shrink, so give --size more").into(),
        ));
    }
    directory::check_size(options.size, identity.size)?;
    let mut growth = DeviceGrowth::begin(&data, identity, options.size).map_err(refused)?;
    if let Err(why) = growth.steps().iter().try_for_each(|step| step(&mut growth)) {
        // The node needs no copy to start, and a full file system needs the space.
        let _ = growth.remove_copy();
        return Err(refused(why));
    }
    Ok(format!("{at}: node {} has a device of {}", node.0, size::print(options.size)))
}

struct DeviceGrowth {
    data: PathBuf,
    identity: NodeIdentity,
    size: u64,
    log: OfflineLog,
    /// The journal without symbolic links, and its copy on the same file system.
    journal: PathBuf,
    copy: PathBuf,
    /// Both files stay locked, so that no node starts on either.
    locks: Vec<File>,
}

impl DeviceGrowth {
    /// Each step is durable before the next one begins, and the node can start after any of them.
    const STEPS: [fn(&mut Self) -> GrowthResult; 8] = [
        Self::remove_copy,
        Self::end_start,
        Self::allocate_copy,
        Self::fill_copy,
        Self::permit_size,
        Self::replace_journal,
        Self::update_identity,
        Self::remove_permits,
    ];

    fn steps(&self) -> &'static [fn(&mut Self) -> GrowthResult] {
        if self.size > self.identity.size {
            return &Self::STEPS;
        }
        // An earlier attempt may have been interrupted after it replaced the journal.
        &[Self::remove_copy, Self::update_identity, Self::remove_permits]
    }

    /// Locks and reads the log, and changes nothing.
    fn begin(data: &Path, identity: NodeIdentity, size: u64) -> GrowthResult<Self> {
        let journal = fs::canonicalize(directory::journal(data))?;
        let mut original = LockedJournal::open(&journal, false)?;
        if fs::metadata(&journal)?.len() != identity.size {
            return Err("another `grow` has just changed it, so run this one again".into());
        }
        let log = OfflineLog::read(identity.cluster, identity.node, identity.size, &mut original)?;
        let copy = journal.with_added_extension("growing");
        Ok(DeviceGrowth {
            data: data.to_owned(),
            identity,
            size,
            log,
            journal,
            copy,
            locks: vec![original.file],
        })
    }

    fn remove_copy(&mut self) -> GrowthResult {
        if self.copy.exists() {
            fs::remove_file(&self.copy)?;
        }
        // This also makes the rename of an attempt durable that was killed right after it.
        sync_parent(&self.journal)
    }

    /// The copy numbers its records anew, so the next start could not tell how far the last one has come.
    fn end_start(&mut self) -> GrowthResult {
        if let (mut file, Some(mut record)) = history::read_owned(&self.data, self.identity.serial)? {
            record.history.end_start(self.identity.size, Some(self.log.position()));
            file.write(&record)?;
        }
        Ok(())
    }

    fn allocate_copy(&mut self) -> GrowthResult {
        Ok(device::create(&self.copy, self.size)?)
    }

    fn fill_copy(&mut self) -> GrowthResult {
        let mut copy = LockedJournal::open(&self.copy, true)?;
        // An administrator may run this command for the user of the node.
        let original = fs::metadata(&self.journal)?;
        let _ = fchown(&copy.file, Some(original.uid()), Some(original.gid()));
        let _ = copy.file.set_permissions(original.permissions());
        let copied = copy.fill_with(&self.log, self.size);
        self.locks.push(copy.file);
        copied
    }

    fn permit_size(&mut self) -> GrowthResult {
        let permit = self.data.join(format!("{PERMIT}{}", self.size));
        directory::private_file().create(true).open(&permit)?.sync_all()?;
        sync_parent(&permit)
    }

    fn replace_journal(&mut self) -> GrowthResult {
        fs::rename(&self.copy, &self.journal)?;
        sync_parent(&self.journal)
    }

    fn update_identity(&mut self) -> GrowthResult {
        self.identity.size = self.size;
        identity::write(&self.data, "identity.new", &self.identity.encode()).map_err(|why| {
            format!("its identity cannot be written ({why}), so run this command again").into()
        })
    }

    fn remove_permits(&mut self) -> GrowthResult {
        for entry in fs::read_dir(&self.data)? {
            let entry = entry?;
            if entry.file_name().to_string_lossy().starts_with(PERMIT) {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }
}

fn sync_parent(file: &Path) -> GrowthResult {
    Ok(File::open(file.with_file_name("."))?.sync_all()?)
}

/// A journal with the lock that a node takes. Plain reads and writes also reach a file on NVM.
pub(super) struct LockedJournal {
    pub(super) file: File,
    path: PathBuf,
    /// If not, the repairs of recovery are left out.
    is_writable: bool,
    error: Option<io::Error>,
}

impl LockedJournal {
    pub(super) fn open(path: &Path, is_writable: bool) -> GrowthResult<Self> {
        let file = File::options().read(true).write(true).open(path)?;
        Ok(LockedJournal { is_writable, ..Self::lock(file, path, File::try_lock)? })
    }

    /// Opens a backup, which may be on a read-only medium, and from which several nodes may be restored at once.
    pub(super) fn open_shared(path: &Path) -> GrowthResult<Self> {
        Self::lock(File::open(path)?, path, File::try_lock_shared)
    }

    fn lock(file: File, path: &Path, try_lock: fn(&File) -> Result<(), TryLockError>) -> GrowthResult<Self> {
        let attempt = || match try_lock(&file) {
            Err(TryLockError::WouldBlock) => None,
            result => Some(result),
        };
        poll(LOCK_TIMEOUT, POLL_INTERVAL, attempt)
            .ok_or("it is in use by another process, so stop the node first")??;
        Ok(LockedJournal { file, path: path.to_owned(), is_writable: false, error: None })
    }

    /// Stores a log in this blank journal of `size` bytes.
    pub(super) fn fill_with(&mut self, log: &OfflineLog, size: u64) -> GrowthResult {
        let copied = log.copy_to(size, self);
        match self.error.take() {
            Some(why) => Err(format!("{} cannot be written: {why}", self.path.display()).into()),
            None => Ok(copied?),
        }
    }
}

impl BlockingDevice for LockedJournal {
    fn execute_step(&mut self, step: &Step) -> Result<(), Failure> {
        let result = match step {
            Step::Write { at, buffer } if self.is_writable => self.file.write_all_at(buffer, *at),
            Step::Barrier if self.is_writable => self.file.sync_all(),
            _ => Ok(()),
        };
        result.map_err(|why| {
            self.error = Some(why);
            Failure::Device
        })
    }

    fn read_range(&self, range: Range, _: &mut Pool) -> Completion {
        let mut bytes = vec![0; range.length as usize];
        match self.file.read_exact_at(&mut bytes, range.at) {
            Ok(()) => Completion::Data(bytes.into()),
            Err(_) => Completion::Failed(Failure::Media),
        }
    }
}
