//! Sources of journals (a device of a stopped replica, a backup, or memory), and media to which new ones are written.

use crate::exit_error::ExitError;
use seedfast_core::blocking::BlockingDevice;
use seedfast_core::{Buffer, Completion, Failure, Pool, Range, Step};
use std::fs::{File, TryLockError};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

/// A source from which a journal can be read.
pub(crate) trait JournalSource {
    /// Returns the length in bytes.
    fn length(&self) -> u64;

    /// Reads the bytes of `range`, which must lie within the source.
    ///
    /// # Errors
    /// [`Failure::Media`] if the medium cannot return the bytes, [`Failure::Device`] for any other error.
    fn read(&self, range: Range) -> Result<Vec<u8>, Failure>;
}

/// Maximum time to wait for a lock. The kernel completes the I/O of a killed process, and keeps its lock, for a moment
/// longer.
const PATIENCE: Duration = Duration::from_secs(1);

/// A file or block device that is locked so that no replica serves from it meanwhile.
pub(crate) struct LockedFile {
    file: File,
    length: u64,
}

impl LockedFile {
    /// Opens a journal whose lock this process holds, because it serves from it.
    pub(crate) fn served(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let length = io::Seek::seek(&mut &file, io::SeekFrom::End(0))?;
        Ok(LockedFile { file, length })
    }

    /// Opens a file for reading. Other processes may read it too, but a replica that starts meanwhile finds it in use.
    ///
    /// # Errors
    /// The file does not exist, cannot be read, or is used by a replica.
    pub(crate) fn open(path: &Path) -> Result<Self, ExitError> {
        let at = path.display();
        let refused = |why: io::Error| ExitError::usage(format!("{at} cannot be read: {why}"));
        let file = File::open(path).map_err(refused)?;
        let until = Instant::now() + PATIENCE;
        loop {
            match file.try_lock_shared() {
                Ok(()) => break,
                Err(TryLockError::WouldBlock) if Instant::now() < until => thread::sleep(PATIENCE / 50),
                Err(TryLockError::WouldBlock) => {
                    let advice = "stop that one first, or look at a copy made while it was stopped";
                    return Err(ExitError::usage(format!("{at}: a process serves from it: {advice}")));
                }
                Err(TryLockError::Error(why)) => return Err(refused(why)),
            }
        }
        if file.metadata().map_err(refused)?.is_dir() {
            return Err(refused(io::ErrorKind::IsADirectory.into()));
        }
        let length = io::Seek::seek(&mut &file, io::SeekFrom::End(0)).map_err(refused)?;
        Ok(LockedFile { file, length })
    }
}

impl JournalSource for LockedFile {
    fn length(&self) -> u64 {
        self.length
    }

    fn read(&self, range: Range) -> Result<Vec<u8>, Failure> {
        read(&self.file, range)
    }
}

fn read(file: &File, range: Range) -> Result<Vec<u8>, Failure> {
    let mut bytes = vec![0; range.length as usize];
    match file.read_exact_at(&mut bytes, range.at) {
        Ok(()) => Ok(bytes),
        // EIO, ENODATA, EBADMSG and EILSEQ are errors of the medium, as for the device of a running replica.
        Err(why) if matches!(why.raw_os_error(), Some(5 | 61 | 74 | 84)) => Err(Failure::Media),
        Err(_) => Err(Failure::Device),
    }
}

/// The journal of one group within a source.
pub(crate) struct GroupJournal<'a>(pub(crate) &'a dyn JournalSource, pub(crate) Range);

impl JournalSource for GroupJournal<'_> {
    fn length(&self) -> u64 {
        self.1.length.min(self.0.length().saturating_sub(self.1.at))
    }

    fn read(&self, range: Range) -> Result<Vec<u8>, Failure> {
        self.0.read(Range { at: self.1.at + range.at, ..range })
    }
}

/// A range of a file that a new journal is written to.
pub(crate) struct Fresh(pub(crate) File, pub(crate) Range);

impl JournalSource for Fresh {
    fn length(&self) -> u64 {
        self.1.length
    }

    fn read(&self, range: Range) -> Result<Vec<u8>, Failure> {
        read(&self.0, Range { at: self.1.at + range.at, ..range })
    }
}

impl BlockingDevice for Fresh {
    fn execute_step(&mut self, step: &Step) -> Result<(), Failure> {
        match step {
            Step::Write { at, buffer } => {
                self.0.write_all_at(buffer, self.1.at + at).map_err(|why| match why.kind() {
                    io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Failure::NoSpace,
                    _ => Failure::Device,
                })
            }
            Step::Barrier => self.0.sync_data().map_err(|_| Failure::Device),
            // Only the first chain of a recovery has these, and it ends with a barrier.
            Step::Drain | Step::Persist(_) => Ok(()),
        }
    }

    fn read_range(&self, range: Range, _: &mut Pool) -> Completion {
        self.read(range).map_or_else(Completion::Failed, |bytes| Completion::Data(bytes.into()))
    }
}

/// A medium that never changes the underlying source: writes are kept in memory.
pub(crate) struct Shielded<'a> {
    behind: &'a dyn JournalSource,
    writes: Vec<(u64, Buffer)>,
}

impl<'a> Shielded<'a> {
    pub(crate) fn new(behind: &'a dyn JournalSource) -> Self {
        Shielded { behind, writes: Vec::new() }
    }

    /// Returns the ranges that would have been written, in order.
    pub(crate) fn writes(&self) -> impl Iterator<Item = Range> + '_ {
        self.writes.iter().map(|(at, bytes)| Range { at: *at, length: bytes.len() as u64 })
    }
}

impl JournalSource for Shielded<'_> {
    fn length(&self) -> u64 {
        self.behind.length()
    }

    fn read(&self, range: Range) -> Result<Vec<u8>, Failure> {
        let mut bytes = self.behind.read(range)?;
        for (at, written) in &self.writes {
            let from = range.at.max(*at);
            let to = (range.at + range.length).min(at + written.len() as u64);
            if from < to {
                bytes[(from - range.at) as usize..(to - range.at) as usize]
                    .copy_from_slice(&written[(from - at) as usize..(to - at) as usize]);
            }
        }
        Ok(bytes)
    }
}

impl BlockingDevice for Shielded<'_> {
    fn execute_step(&mut self, step: &Step) -> Result<(), Failure> {
        if let Step::Write { at, buffer } = step {
            self.writes.push((*at, buffer.clone()));
        }
        Ok(())
    }

    fn read_range(&self, range: Range, _: &mut Pool) -> Completion {
        self.read(range).map_or_else(Completion::Failed, |bytes| Completion::Data(bytes.into()))
    }
}

/// Reads a range and returns its bytes, with zeros in place of unreadable ones, and the unreadable ranges. These are
/// narrowed down to `unit` bytes.
pub(crate) fn read_around(source: &dyn JournalSource, range: Range, unit: u64) -> (Vec<u8>, Vec<Range>) {
    const CHUNK: u64 = 1 << 20;
    let mut bytes = vec![0; range.length as usize];
    let mut bad = Vec::new();
    let mut pending: Vec<Range> = (0..range.length.div_ceil(CHUNK))
        .rev()
        .map(|index| Range { at: range.at + index * CHUNK, length: CHUNK.min(range.length - index * CHUNK) })
        .collect();
    while let Some(part) = pending.pop() {
        match source.read(part) {
            Ok(found) => {
                let at = (part.at - range.at) as usize;
                bytes[at..at + found.len()].copy_from_slice(&found);
            }
            Err(_) if part.length > unit => {
                let half = (part.length / 2).next_multiple_of(unit);
                pending.push(Range { at: part.at + half, length: part.length - half });
                pending.push(Range { at: part.at, length: half });
            }
            Err(_) => bad.push(part),
        }
    }
    (bytes, bad)
}
