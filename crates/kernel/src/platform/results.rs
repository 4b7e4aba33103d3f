//! The results of pure computations, such as the scan of a library, which all jobs of a command share.
//!
//! They lie in a sparse file in memory, as a hash table with linear probing. A job can be killed at any time, so there
//! is no lock: a record counts only if its checksum is right.

use super::executable::sys_shared::memory_file;
use super::sys_status::job_status;
use seedfast_boundary::checksum::xxh3_64_with_seed;
use std::cell::Cell;
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::sync::OnceLock;

/// The distance between two records, and so the maximum length of one.
const SLOT: u64 = 64 << 20;
/// Each record takes at least a page, so that at most a quarter of these are ever in use.
const SLOTS: u64 = 1 << 20;
/// Maximum number of bytes of memory for all records. Further results are computed each time.
const CAPACITY: u64 = 1 << 30;
/// The unit in which Linux reports the space of a file.
const BLOCK: u64 = 512;
/// A record begins with the length of its result, and a checksum whose seed is its key.
const HEADER: u64 = 16;

thread_local! {
    static OF_JOB: Cell<Option<&'static ResultTable>> = const { Cell::new(None) };
}

/// Results by their keys. A checkpoint does not restore it.
pub struct ResultTable {
    file: File,
    capacity: u64,
}

impl ResultTable {
    fn new(capacity: u64) -> io::Result<Self> {
        Ok(ResultTable { file: memory_file(c"results")?, capacity })
    }

    /// Returns the table for the jobs that this process starts.
    pub fn for_jobs() -> io::Result<&'static Self> {
        static TABLE: OnceLock<ResultTable> = OnceLock::new();
        match TABLE.get() {
            Some(table) => Ok(table),
            None => Self::new(CAPACITY).map(|new| TABLE.get_or_init(|| new)),
        }
    }

    /// Makes this the table of the calling process, which is a new job. Returns the descriptor that has to stay open.
    pub fn adopt(&'static self) -> RawFd {
        OF_JOB.set(Some(self));
        self.file.as_raw_fd()
    }

    /// Returns the result for a key, or else the offset of a free slot.
    fn find(&self, key: u64) -> Result<Vec<u8>, u64> {
        let mut at = key % SLOTS * SLOT;
        let mut header = [[0; 8]; 2];
        while self.file.read_exact_at(header.as_flattened_mut(), at).is_ok() && header != [[0; 8]; 2] {
            let [length, checksum] = header.map(u64::from_le_bytes);
            let mut result = vec![0; length.min(SLOT) as usize];
            let is_whole = self.file.read_exact_at(&mut result, at + HEADER).is_ok();
            if is_whole && xxh3_64_with_seed(&result, key) == checksum {
                return Ok(result);
            }
            at += SLOT;
        }
        Err(at)
    }

    fn store(&self, at: u64, key: u64, result: &[u8]) -> io::Result<()> {
        let length = result.len() as u64;
        let room = self.capacity.saturating_sub(self.file.metadata()?.blocks() * BLOCK);
        if HEADER + length > room.min(SLOT) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let header = [length, xxh3_64_with_seed(result, key)].map(u64::to_le_bytes);
        self.file.write_all_at(result, at + HEADER)?;
        self.file.write_all_at(header.as_flattened(), at)
    }
}

/// Returns the result of a computation that depends only on `key`, and makes it only if no job has.
pub(crate) fn lasting_result(key: u64, compute: impl FnOnce() -> Vec<u8>) -> Vec<u8> {
    try_lasting_result(key, || Some(compute())).unwrap_or_default()
}

/// Like [`lasting_result`], for a computation that can fail. A failure is not stored.
pub(crate) fn try_lasting_result(key: u64, compute: impl FnOnce() -> Option<Vec<u8>>) -> Option<Vec<u8>> {
    let Some(table) = OF_JOB.get() else { return compute() };
    let free = match table.find(key) {
        Ok(result) => return Some(result),
        Err(free) => free,
    };
    let result = compute()?;
    // The watchdog may have cut the computation short. A result that is not stored costs only time.
    if !job_status().is_overdue() {
        let _ = table.store(free, key, &result);
    }
    Some(result)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::platform::PAGE;

    fn add(table: &ResultTable, key: u64, result: &[u8]) -> io::Result<()> {
        table.store(table.find(key).unwrap_err(), key, result)
    }

    #[test]
    fn keys_with_the_same_slot_keep_their_results_and_a_torn_record_is_skipped() {
        let table = ResultTable::new(CAPACITY).unwrap();
        add(&table, 7, b"first").unwrap();
        add(&table, 7 + SLOTS, b"").unwrap();
        assert_eq!(table.find(7), Ok(b"first".to_vec()));
        table.file.write_all_at(b"w", 7 * SLOT + HEADER).unwrap();
        assert_eq!(table.find(7), Err(9 * SLOT));
        assert_eq!(table.find(7 + SLOTS), Ok(Vec::new()));
    }

    #[test]
    fn a_full_table_stores_nothing_more() {
        let table = ResultTable::new(PAGE as u64).unwrap();
        add(&table, 1, &[1; PAGE - HEADER as usize]).unwrap();
        assert!(add(&table, 2, b"").is_err());
        assert!(table.find(1).is_ok() && table.find(2).is_err());
    }
}
