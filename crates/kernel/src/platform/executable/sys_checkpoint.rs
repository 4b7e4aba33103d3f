//! Saves and restores the descriptors and the shared memory of a job, for its [checkpoints](super::checkpoints).
//!
//! Shared memory lies in files, which are copied and written back. That includes the simulator's stack, so it continues
//! from [`JobSnapshot::save`] again. The [contents of simulated files](super::sys_pages) need no copy.
#![expect(unsafe_code, reason = "all memory and all descriptors of the simulator are replaced")]

use super::sys_process::{continue_kernel, suspend_kernel};
use super::sys_shared::MEMORY_FILE_NAME;
use super::templates::{SPARE_SLOT, read_slot, write_slot};
use crate::platform::addresses::{CHECKPOINT, checkpoint_slot};
use crate::platform::function::sys_thread::raw_call;
use crate::platform::sys_mappings::map;
use crate::platform::sys_status::OrExhausted;
use libc::*;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::Metadata;
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

/// What follows the last file in the store, in place of a descriptor and a length.
const END_OF_FILES: [usize; 2] = [usize::MAX, 0];
/// The record of the duplicates that no run closes: the number of each, the set of the slots that use it, and the device
/// and inode of its file. An application may have thousands of files open, so all snapshots share them.
const DUPLICATES: usize = SPARE_SLOT + 2;
/// The first of the records with the open descriptors of a snapshot, each followed by its duplicate.
const DESCRIPTORS: usize = DUPLICATES + 1;

#[derive(Serialize, Deserialize)]
pub(super) struct JobSnapshot {
    pub(super) slot: usize,
    /// The bytes of the files in memory.
    pub(super) bytes: usize,
    highest_descriptor: u64,
    /// The files in memory, with their lengths.
    #[serde(skip)]
    files: Vec<[usize; 2]>,
}

/// Reads the machine's monotonic clock without the vDSO, whose `rdtsc` would trap.
pub(super) fn real_time() -> Duration {
    let mut time = timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the call writes only this value.
    unsafe { raw_call(SYS_clock_gettime, [CLOCK_MONOTONIC as usize, &raw mut time as usize, 0, 0, 0, 0]) };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Maps the memory for all snapshots of a job.
pub(super) fn open_store() -> io::Result<()> {
    // SAFETY: the mapping replaces nothing.
    unsafe {
        map(CHECKPOINT, PROT_READ | PROT_WRITE, MAP_FIXED_NOREPLACE)?;
        for advice in [MADV_DONTFORK, MADV_DONTDUMP] {
            raw_call(SYS_madvise, [CHECKPOINT.start, CHECKPOINT.len(), advice as usize, 0, 0, 0]);
        }
    }
    Ok(())
}

fn read_rows<const N: usize>(record: usize) -> Vec<[u64; N]> {
    let bytes = read_slot(record).unwrap_or_default();
    bytes.as_chunks().0.as_chunks().0.iter().map(|row: &[[u8; 8]; N]| row.map(u64::from_le_bytes)).collect()
}

fn write_rows<const N: usize>(record: usize, rows: &[[u64; N]]) {
    let words: Vec<_> = rows.as_flattened().iter().map(|word| word.to_le_bytes()).collect();
    write_slot(record, words.as_flattened());
}

/// Returns the open descriptors, except for some that are in ascending order.
fn open_descriptors(excepted: &[[u64; 4]]) -> io::Result<Vec<(u64, Metadata)>> {
    let entries = std::fs::read_dir("/proc/self/fd")?.flatten();
    // The descriptor of the directory itself is closed before the links are read, and so left out.
    let mut numbers: Vec<u64> =
        entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
    numbers.retain(|fd| excepted.binary_search_by_key(fd, |[number, ..]| *number).is_err());
    let describe = |fd| Some((fd, std::fs::metadata(format!("/proc/self/fd/{fd}")).ok()?));
    Ok(numbers.into_iter().filter_map(describe).collect())
}

fn seek(fd: usize, from: usize, what: c_int) -> Option<usize> {
    // SAFETY: the call takes no memory.
    unsafe { raw_call(SYS_lseek, [fd, from, what as usize, 0, 0, 0]) }.try_into().ok()
}

/// Reads or writes a whole range of a file at `memory`.
unsafe fn transfer(number: c_long, fd: usize, range: &Range<usize>, memory: usize) {
    let mut done = 0;
    while done < range.len() {
        // SAFETY: the caller passes memory of the range's length.
        let count =
            unsafe { raw_call(number, [fd, memory + done, range.len() - done, range.start + done, 0, 0]) };
        assert!(count != 0, "the range lies within the file");
        done += count.or_exhausted("copy the booted cluster");
    }
}

/// Stores the descriptor and the length of each file, and then each range that is no hole, followed by its bytes.
unsafe extern "C" fn save(snapshot: usize) -> ! {
    // SAFETY: the store is mapped, and the files fit into the slot.
    unsafe {
        let snapshot = &*(snapshot as *const JobSnapshot);
        let mut record = checkpoint_slot(CHECKPOINT, snapshot.slot).start as *mut Range<usize>;
        for &[fd, length] in &snapshot.files {
            record.cast::<[usize; 2]>().write_unaligned([fd, length]);
            record = record.add(1);
            let mut next = 0;
            while next < length {
                let start = seek(fd, next, SEEK_DATA).unwrap_or(length);
                next = seek(fd, start, SEEK_HOLE).unwrap_or(length);
                record.write_unaligned(start..next);
                transfer(SYS_pread64, fd, &(start..next), record.add(1) as usize);
                record = record.add(1).byte_add(next - start);
            }
        }
        record.cast::<[usize; 2]>().write_unaligned(END_OF_FILES);
        continue_kernel()
    }
}

unsafe extern "C" fn restore(slot: usize) -> ! {
    const PUNCH: usize = (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE) as usize;
    let mut record = checkpoint_slot(CHECKPOINT, slot).start as *const Range<usize>;
    // SAFETY: this reads what `save` has written. It uses no memory that it replaces.
    unsafe {
        while let file @ [fd, length] = record.cast::<[usize; 2]>().read_unaligned()
            && file != END_OF_FILES
        {
            record = record.add(1);
            raw_call(SYS_ftruncate, [fd, length, 0, 0, 0, 0]);
            let mut next = 0;
            while next < length {
                let data = record.read_unaligned();
                if seek(fd, next, SEEK_DATA).is_some_and(|added| added < data.start) {
                    raw_call(SYS_fallocate, [fd, PUNCH, next, data.start - next, 0, 0]);
                }
                transfer(SYS_pwrite64, fd, &data, record.add(1) as usize);
                (record, next) = (record.add(1).byte_add(data.len()), data.end);
            }
        }
        continue_kernel()
    }
}

impl JobSnapshot {
    /// Lists the files in memory, and duplicates the open descriptors.
    pub(super) fn prepare(slot: usize, others: &[&JobSnapshot]) -> io::Result<Self> {
        let duplicates = read_rows(DUPLICATES);
        let open = open_descriptors(&duplicates)?;
        let highest_descriptor = open.iter().map(|(fd, _)| *fd).max().unwrap_or(0);
        let mut snapshot = JobSnapshot { slot, bytes: 0, highest_descriptor, files: Vec::new() };
        let own_name = format!("/memfd:{} ", MEMORY_FILE_NAME.to_string_lossy());
        for (fd, file) in &open {
            if std::fs::read_link(format!("/proc/self/fd/{fd}"))?.to_string_lossy().starts_with(&own_name) {
                snapshot.files.push([*fd as usize, file.len() as usize]);
                snapshot.bytes += file.blocks() as usize * 512;
            }
        }
        if snapshot.bytes > checkpoint_slot(CHECKPOINT, slot).len() / 2 {
            return Err(io::Error::from_raw_os_error(ENOMEM));
        }
        if !snapshot.duplicate(&open, duplicates, others) {
            snapshot.discard();
            return Err(io::Error::from_raw_os_error(EMFILE));
        }
        Ok(snapshot)
    }

    /// Returns whether there were enough descriptors.
    fn duplicate(
        &self,
        open: &[(u64, Metadata)],
        mut duplicates: Vec<[u64; 4]>,
        others: &[&JobSnapshot],
    ) -> bool {
        // A duplicate must not have a number that another snapshot restores.
        let lowest = others.iter().map(|other| other.highest_descriptor + 1).max().unwrap_or(0);
        let known: BTreeMap<_, _> =
            duplicates.iter().zip(0..).map(|([_, _, file @ ..], index)| (*file, index)).collect();
        let mut descriptors = Vec::new();
        for (fd, file) in open {
            // The simulator uses its files by offsets, so any descriptor of one is as good as another.
            let shared =
                known.get(&[file.dev(), file.ino()]).filter(|_| file.is_file() && *fd > STDERR_FILENO as u64);
            let index = shared.copied().unwrap_or(duplicates.len());
            if shared.is_none() {
                // SAFETY: the call takes no memory.
                let Ok(number) = u64::try_from(unsafe { fcntl(*fd as c_int, F_DUPFD, lowest as c_int) })
                else {
                    break;
                };
                let inode = if *fd > STDERR_FILENO as u64 { file.ino() } else { 0 };
                duplicates.push([number, 0, file.dev(), inode]);
            }
            let [number, users, ..] = &mut duplicates[index];
            *users |= 1 << self.slot;
            descriptors.push([*fd, *number]);
        }
        duplicates.sort_unstable();
        write_rows(DUPLICATES, &duplicates);
        write_rows(DESCRIPTORS + self.slot, &descriptors);
        // SAFETY: the call takes no memory.
        let limit = unsafe { getdtablesize() } as usize;
        // A run must not lack descriptors because of a snapshot that only saves time.
        descriptors.len() == open.len()
            && (others.is_empty() || open.len() + duplicates.len() < limit / 3 * 2)
    }

    /// Copies the files. Returns once now, and once more after each [`Self::restore`].
    pub(super) fn save(&self) {
        // SAFETY: everything that safe code can reach is restored together.
        unsafe { suspend_kernel(std::ptr::from_ref(self) as usize, save) }
    }

    /// Replaces the state of the job. The processes of the run must have ended.
    pub(super) fn restore(&self) -> ! {
        let descriptors = read_rows(DESCRIPTORS + self.slot);
        let duplicates = read_rows::<4>(DUPLICATES).into_iter().map(|[number, ..]| number as c_int);
        let mut kept: Vec<c_int> =
            descriptors.iter().map(|[fd, _]: &[u64; 2]| *fd as c_int).chain(duplicates).collect();
        kept.sort_unstable();
        // SAFETY: the owners of the descriptors that are closed are discarded, and those of the others are restored.
        unsafe {
            for (fd, next) in kept.iter().zip(kept[1..].iter().chain([&c_int::MAX])) {
                if fd + 1 < *next {
                    raw_call(SYS_close_range, [*fd as usize + 1, *next as usize - 1, 0, 0, 0, 0]);
                }
            }
            descriptors.iter().for_each(|[fd, duplicate]| _ = dup2(*duplicate as c_int, *fd as c_int));
            suspend_kernel(self.slot, restore);
        }
        unreachable!("the simulator continues from the snapshot")
    }

    pub(super) fn discard(self) {
        let store = checkpoint_slot(CHECKPOINT, self.slot);
        let mut duplicates = read_rows::<4>(DUPLICATES);
        duplicates.iter_mut().for_each(|[_, users, ..]| *users &= !(1 << self.slot));
        // SAFETY: no other snapshot uses these duplicates or this slot.
        unsafe {
            for [number, ..] in duplicates.extract_if(.., |[_, users, ..]| *users == 0) {
                close(number as c_int);
            }
            raw_call(SYS_madvise, [store.start, store.len(), MADV_DONTNEED as usize, 0, 0, 0]);
        }
        write_rows(DUPLICATES, &duplicates);
    }
}
