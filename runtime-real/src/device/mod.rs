//! Devices: a file or a block device, memory-mapped NVM, or a region that peers write into.
//!
//! A device is identified by its path; the prefix `nvm:` opens it as persistent memory. A file is created with
//! [`create`] in full length, so that later writes can neither find the file system full nor change the file's
//! metadata. A device is open exclusively for as long as any operation on it is in flight: the lock (`flock(2)`)
//! belongs to the open file, and a request of a process that was killed keeps the file open until it has ended. That
//! is why [`Drain`](seedfast_boundary::storage::Step::Drain) requires no work.

mod file;
mod forced;
mod nvm;
mod quicker;
#[cfg(test)]
mod refusals;
mod region;

pub use region::{REGION_BYTES, REGION_PREFIX, dax_entry, poisoned_dax};

use crate::machine::Machine;
use crate::platform;
use file::FileDevice;
use nvm::NvmDevice;
use region::RegionDevice;
use seedfast_boundary::id::{NodeId, OperationId};
use seedfast_boundary::input::Input;
use seedfast_boundary::outbox::Outbox;
use seedfast_boundary::output::Output;
use seedfast_boundary::storage::{Chain, Durability, Failure, Geometry, Range, Step};
use seedfast_runtime::runtime::{Device, Error};
use std::fmt;
use std::fs::{File, Metadata, OpenOptions, TryLockError};
use std::io::{self, Seek, SeekFrom, Write};
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::rc::Rc;
use std::task::{Context, Poll};

/// How a device is written, and how writes are made durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteStrategy {
    /// Direct writes, which bypass the page cache (`O_DIRECT`), and `fdatasync`.
    Direct,
    /// Direct writes, each durable by itself (`RWF_DSYNC`) if no other write has to become durable with it.
    Through,
    /// Direct writes. If no other write has to become durable with it, a write is made durable by itself or by
    /// `fdatasync`, whichever has recently been faster.
    Quicker,
    /// Writes through the page cache, because the file system or the options allow no others, and
    /// `fdatasync`.
    Buffered,
    /// Store instructions; cache lines are written back by this instruction, and fenced.
    Lines(&'static str),
    /// Store instructions into the page cache, and `msync`, because this file is not on persistent memory.
    Pages,
}

impl fmt::Display for WriteStrategy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WriteStrategy::Direct => f.write_str("direct writes and fdatasync"),
            WriteStrategy::Through => f.write_str("direct writes that are durable by themselves"),
            WriteStrategy::Quicker => {
                f.write_str("direct writes, durable by themselves or by fdatasync, whichever is quicker")
            }
            WriteStrategy::Buffered => f.write_str("writes through the page cache and fdatasync"),
            WriteStrategy::Lines(instruction) => write!(f, "stores, {instruction} and a fence"),
            WriteStrategy::Pages => f.write_str("stores into the page cache and msync"),
        }
    }
}

/// A device of this machine.
pub struct RealDevice(Backend);

enum Backend {
    File(FileDevice),
    Nvm(Box<NvmDevice>),
    Region(RegionDevice),
}

/// Creates a file of `capacity` bytes that can be opened as a device: every byte is zero and allocated on the medium.
/// Only its owner may access it.
///
/// # Errors
/// The file exists ([`Error::InUse`]: a device is not overwritten), there is no room for it, or creating it is not
/// allowed.
pub fn create(path: impl AsRef<Path>, capacity: u64) -> Result<(), Error> {
    let path = path.as_ref();
    let name = path.display().to_string();
    let made = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    let mut file = made.map_err(|why| match why.kind() {
        io::ErrorKind::AlreadyExists => Error::InUse(name.clone()),
        _ => explain(&name, &why),
    })?;
    let fill = |file: &mut File| {
        platform::allocate(file, capacity)?;
        // Every byte is written once: otherwise the first write to each place would change metadata and make its sync
        // slower.
        let zeros = vec![0; 1 << 20];
        let mut left = capacity;
        while left > 0 {
            let count = left.min(zeros.len() as u64);
            file.write_all(&zeros[..count as usize])?;
            left -= count;
        }
        file.sync_all()?;
        // The directory entry must survive, too.
        let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
    };
    fill(&mut file).map_err(|why| {
        let _ = std::fs::remove_file(path);
        explain(&name, &why)
    })
}

/// Returns the path within sysfs of a device, or of the device whose file system holds a file.
pub fn sysfs_entry(found: &Metadata) -> String {
    let (class, number) = match found.file_type() {
        kind if kind.is_char_device() => ("char", found.rdev()),
        kind if kind.is_block_device() => ("block", found.rdev()),
        _ => ("block", found.dev()),
    };
    format!("dev/{class}/{}:{}", libc::major(number as libc::dev_t), libc::minor(number as libc::dev_t))
}

fn explain(name: &str, why: &io::Error) -> Error {
    match why.kind() {
        io::ErrorKind::NotFound => Error::NotFound(name.to_owned()),
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => Error::Denied(name.to_owned()),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::FileTooLarge => {
            Error::Exhausted(format!("{name}: there is not enough room ({why})"))
        }
        _ => Error::Other(format!("{name}: {why}")),
    }
}

/// Writes the cached pages of a file and removes them from the cache. After a failed sync, Linux keeps them there but
/// does not write them again, and recovery has to read what is on the medium.
fn empty_cache(file: &File, name: &str) -> Result<(), Error> {
    file.sync_all().and_then(|()| platform::discard_cache(file)).map_err(|why| explain(name, &why))
}

/// Opens a path exclusively. Returns the file, its length in bytes, and whether writes bypass the page cache.
fn open_alone(name: &str, direct: bool) -> Result<(File, u64, bool), Error> {
    let open = |flags| OpenOptions::new().read(true).write(true).custom_flags(flags).open(name);
    let flag = platform::DIRECT.filter(|_| direct);
    let direct = flag.is_some();
    let (mut file, direct) = match open(flag.unwrap_or(0)) {
        // The file system does not support direct I/O.
        Err(why) if direct && why.raw_os_error() == Some(libc::EINVAL) => {
            (open(0).map_err(|why| explain(name, &why))?, false)
        }
        other => (other.map_err(|why| explain(name, &why))?, direct),
    };
    match file.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => return Err(Error::InUse(name.to_owned())),
        Err(TryLockError::Error(why)) => return Err(explain(name, &why)),
    }
    let length = file.seek(SeekFrom::End(0)).map_err(|why| explain(name, &why))?;
    Ok((file, length, direct))
}

/// Opens an existing file for direct writes of whole pages, which bypass the page cache. Returns `None` if its file
/// system does not support that, or if it cannot be opened at all.
pub fn open_uncached(path: &Path) -> Option<File> {
    OpenOptions::new().write(true).custom_flags(platform::DIRECT?).open(path).ok()
}

/// Converts an error of a read or a write to a [`Failure`]; `None` if the operation can simply be repeated.
fn failure(error: i32) -> Option<Failure> {
    match error {
        libc::EINTR | libc::EAGAIN | libc::ECANCELED => None,
        libc::ENOSPC | libc::EDQUOT | libc::EFBIG => Some(Failure::NoSpace),
        libc::EIO | libc::ENODATA | libc::EBADMSG | libc::EILSEQ => Some(Failure::Media),
        _ => Some(Failure::Device),
    }
}

/// Asserts that a range fits the device, because anything else is a bug of the process.
fn check(geometry: &Geometry, at: u64, length: u64) {
    let alignment = u64::from(geometry.alignment);
    let aligned = at.is_multiple_of(alignment) && length.is_multiple_of(alignment);
    let within = at.checked_add(length).is_some_and(|end| end <= geometry.capacity);
    assert!(aligned && within, "{length} bytes at {at} do not fit {geometry:?}");
}

fn check_chain(geometry: &Geometry, chain: &Chain) {
    for step in chain {
        match step {
            Step::Write { at, buffer } => check(geometry, *at, buffer.len() as u64),
            Step::Persist(range) => check(geometry, range.at, range.length),
            Step::Barrier | Step::Drain => {}
        }
    }
}

impl RealDevice {
    /// Opens a device exclusively.
    ///
    /// # Errors
    /// The device does not exist, is empty, may not be used, is in use, or is not supported by this machine.
    pub(crate) fn open(machine: &Rc<Machine>, name: &str) -> Result<Self, Error> {
        if let Some(path) = name.strip_prefix(REGION_PREFIX) {
            return Ok(RealDevice(Backend::Region(RegionDevice::open(machine, path)?)));
        }
        let device = match name.strip_prefix("nvm:") {
            Some(path) => Backend::Nvm(Box::new(NvmDevice::open(machine, path)?)),
            None => Backend::File(FileDevice::open(machine, name)?),
        };
        Ok(RealDevice(device))
    }

    /// How the device is written, and how writes are made durable.
    pub fn means(&self) -> WriteStrategy {
        match &self.0 {
            Backend::File(device) => device.means(),
            Backend::Nvm(device) => device.means(),
            Backend::Region(device) => device.memory.borrow().means(),
        }
    }
}

impl Device for RealDevice {
    fn geometry(&self) -> Geometry {
        match &self.0 {
            Backend::File(device) => device.geometry(),
            Backend::Nvm(device) => device.geometry(),
            Backend::Region(device) => device.geometry(),
        }
    }

    fn queue_depth(&self) -> u32 {
        match &self.0 {
            Backend::File(device) => device.queue_depth(),
            Backend::Nvm(device) => device.queue_depth(),
            Backend::Region(_) => 1,
        }
    }

    fn submit(&mut self, op: OperationId, chain: Chain, durability: Durability) {
        check_chain(&self.geometry(), &chain);
        match &mut self.0 {
            Backend::File(device) => device.submit(op, chain, durability),
            Backend::Nvm(device) => device.submit(op, chain, durability),
            Backend::Region(device) => device.submit(op, &chain, durability),
        }
    }

    fn read(&mut self, op: OperationId, range: Range) {
        check(&self.geometry(), range.at, range.length);
        match &mut self.0 {
            Backend::File(device) => device.read(op, range),
            Backend::Nvm(device) => device.read(op, range),
            Backend::Region(device) => device.read(op, range),
        }
    }

    fn poll_completed(&mut self, cx: &mut Context<'_>, into: &mut Vec<Input>, most: usize) -> Poll<()> {
        match &mut self.0 {
            Backend::File(device) => device.poll_completed(cx, into, most),
            Backend::Nvm(device) => device.poll_completed(cx, into, most),
            Backend::Region(device) => device.inputs.poll(cx, into, most),
        }
    }

    fn one_sided(&mut self, output: &Output, address_of: &dyn Fn(NodeId) -> Option<String>) -> bool {
        let Backend::Region(device) = &mut self.0 else { return false };
        device.one_sided(output, address_of);
        true
    }

    fn reclaim(&mut self, out: &mut Outbox) {
        match &mut self.0 {
            Backend::File(device) => device.reclaim(out),
            Backend::Nvm(device) => device.reclaim(out),
            Backend::Region(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_classified_by_what_a_process_can_do_about_them() {
        assert_eq!(failure(libc::ENOSPC), Some(Failure::NoSpace));
        assert_eq!(failure(libc::EIO), Some(Failure::Media));
        assert_eq!(failure(libc::EBADF), Some(Failure::Device));
        assert_eq!(failure(libc::EINTR), None);
    }
}
