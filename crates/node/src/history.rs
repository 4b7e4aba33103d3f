//! `DIR/history`: the file with a node's [record](IdentityRecord).
//!
//! It has two copies of 128 KiB, each a text with a checksum up to its first zero byte. Both are allocated in advance, so a
//! node also starts on a full file system. An update syncs one copy before it touches the other, and the next update begins
//! with that other one. A crash therefore leaves a whole copy, and damage to one loses nothing.

use crate::directory::private_file;
use crate::exit_error::ExitError;
use crate::file_writer::FileWriter;
use crate::identity::{IdentityFormat, UnusableIdentity, field, with_checksum};
use seedfast_boundary::Range;
use seedfast_runtime::identity::{IdentityRecord, RecordStore};
use seedfast_runtime::runtime::Device;
use seedfast_runtime::stored_position;
use seedfast_runtime_real::RealDevice;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::UNIX_EPOCH;
use tracing::warn;

/// The name of the file.
pub const FILE: &str = "history";
const COPY: usize = 128 << 10;
const FORMAT: IdentityFormat = IdentityFormat { title: "seedfast history", owner: "this program", newest: 1 };

/// The file of one directory. The process that writes it holds the lock of the journal, or is creating the directory.
pub struct RecordFile {
    path: PathBuf,
    /// The number of the latest update.
    sequence: u64,
}

/// Returns the time in seconds since 1970.
pub fn seconds_now() -> u64 {
    UNIX_EPOCH.elapsed().map_or(0, |since| since.as_secs())
}

/// Creates the file of a directory durably, unless it is complete.
pub(crate) fn allocate(data: &Path) -> io::Result<()> {
    let mut file = private_file().create(true).append(true).open(data.join(FILE))?;
    let missing = (2 * COPY).saturating_sub(file.metadata()?.len() as usize);
    file.write_all(&vec![0; missing])?;
    // This also covers the last update of a process that was killed.
    file.sync_all()?;
    File::open(data)?.sync_all()
}

fn encode(sequence: u64, record: &IdentityRecord) -> String {
    with_checksum(format!("{}\nformat: {}\nsequence: {sequence}\n{record}", FORMAT.title, FORMAT.newest))
}

fn decode(copy: &[u8]) -> Result<(u64, IdentityRecord), UnusableIdentity> {
    let body = FORMAT.verify(copy.split(|byte| *byte == 0).next().unwrap_or_default())?;
    let sequence = field(&body, "sequence").and_then(|number| number.parse().ok());
    sequence.zip(IdentityRecord::parse(&body)).ok_or(UnusableIdentity::Unknown)
}

impl RecordFile {
    /// Reads the record of a directory, if it has one.
    ///
    /// # Errors
    /// The file cannot be read, has a newer format, or has two damaged copies.
    pub fn read(data: &Path) -> Result<(Self, Option<IdentityRecord>), ExitError> {
        let path = data.join(FILE);
        let unusable = |why: String| ExitError::usage(format!("{} {why}", path.display()));
        let bytes = match fs::read(&path) {
            Err(why) if why.kind() == io::ErrorKind::NotFound => Vec::new(),
            bytes => bytes.map_err(|why| ExitError::unreadable(&path, &why))?,
        };
        let mut whole = Vec::new();
        let mut damaged = 0;
        for copy in bytes.chunks(COPY).take(2).filter(|copy| copy.iter().any(|byte| *byte != 0)) {
            match decode(copy) {
                Ok(decoded) => whole.push(decoded),
                Err(newer @ UnusableIdentity::Newer(..)) if is_sealed(copy) => {
                    return Err(unusable(newer.to_string()));
                }
                Err(UnusableIdentity::Unknown) => {
                    return Err(unusable(UnusableIdentity::Unknown.to_string()));
                }
                Err(_) => damaged += 1,
            }
        }
        // A crash can tear only one copy, also in the first update.
        if damaged == 2 {
            return Err(unusable(
                "is damaged: put it back, or replace this node; without the file, the node's peers take the directory \
                 for an outdated one"
                    .into(),
            ));
        }
        let (sequence, record) = whole.into_iter().max_by_key(|(sequence, _)| *sequence).unzip();
        Ok((RecordFile { path, sequence: sequence.unwrap_or(0) }, record))
    }

    /// Replaces the record durably.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(&mut self, record: &IdentityRecord) -> Result<(), ExitError> {
        allocate(self.path.parent().expect("it is in a directory"))
            .and_then(|()| self.update(record, seconds_now()))
            .map_err(|why| ExitError::usage(format!("{} cannot be written: {why}", self.path.display())))
    }

    fn update(&mut self, record: &IdentityRecord, stored_at: u64) -> io::Result<()> {
        let sequence = self.sequence + 1;
        let record = IdentityRecord { stored_at, ..record.clone() };
        let text = encode(sequence, &record) + "\0";
        if text.len() > COPY {
            return Err(io::Error::other("the record exceeds its space"));
        }
        let file = File::options().write(true).open(&self.path)?;
        let offset = |copy: u64| copy % 2 * COPY as u64;
        file.write_all_at(text.as_bytes(), offset(sequence))?;
        file.sync_data()?;
        self.sequence = sequence;
        file.write_all_at(text.as_bytes(), offset(sequence + 1))
    }
}

/// Whether a copy matches its checksum. A flipped bit in the version must not pass for a newer format.
fn is_sealed(copy: &[u8]) -> bool {
    let any_version = IdentityFormat { newest: u8::MAX, ..FORMAT };
    any_version.verify(copy.split(|byte| *byte == 0).next().unwrap_or_default()).is_ok()
}

/// Gives a directory that is being created its first record.
///
/// # Errors
/// The file cannot be written.
pub fn create(data: &Path, record: &IdentityRecord) -> Result<(), ExitError> {
    RecordFile { path: data.join(FILE), sequence: 0 }.write(record)
}

/// Like [`create`], for a backup: the record keeps the time that it states.
///
/// # Errors
/// The file cannot be written.
pub fn create_dated(data: &Path, record: &IdentityRecord) -> io::Result<()> {
    allocate(data)?;
    RecordFile { path: data.join(FILE), sequence: 0 }.update(record, record.stored_at)?;
    // An update leaves its second copy to the next sync.
    allocate(data)
}

/// Returns the record that belongs to the journal with this serial. A backup of an earlier release that is unpacked over
/// another directory leaves the file of that one.
///
/// # Errors
/// As for [`RecordFile::read`].
pub fn read_owned(data: &Path, serial: u64) -> Result<(RecordFile, Option<IdentityRecord>), ExitError> {
    let (file, record) = RecordFile::read(data)?;
    Ok((file, record.filter(|record| record.owner.is_none_or(|owner| owner == serial))))
}

/// Stores a new start in `record`, before the node's transport or process runs. `journals` are the parts of the device.
/// Returns what stores the later changes.
///
/// # Errors
/// The file cannot be written.
pub async fn begin_start(
    files: &FileWriter,
    mut file: RecordFile,
    record: &mut IdentityRecord,
    device: &mut RealDevice,
    journals: Vec<Range>,
) -> Result<RecordStore, ExitError> {
    let mut position = Some(0_u64);
    for part in journals {
        position =
            position.zip(stored_position(device, part).await).and_then(|(sum, own)| sum.checked_add(own));
    }
    record.begin_start(crate::directory::draw_serial(), device.geometry().capacity, position);
    let begun = record.clone();
    let written = files.run(move || file.write(&begun).map(|()| file)).await;
    // A supervisor restarts a node after this exit code, and a full file system may have room by then.
    let file = written
        .map_err(|why| ExitError::halted(format!("{why}: check the disk, and free 256 KiB if it is full")))?;
    let file = Arc::new(Mutex::new(file));
    let has_failed = Arc::new(AtomicBool::new(false));
    let files = files.clone();
    Ok(Box::new(move |record| {
        let (file, has_failed) = (file.clone(), has_failed.clone());
        Box::pin(files.run(move || {
            let written = file.lock().expect("no holder panics").update(&record, seconds_now());
            if !has_failed.swap(written.is_err(), Ordering::Relaxed)
                && let Err(why) = &written
            {
                warn!("the file `{FILE}` cannot be written ({why}): check the disk");
            }
            written.is_ok()
        }))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = include_str!("../tests/history-1");

    fn directory_with(copies: [&str; 2]) -> tempfile::TempDir {
        let data = tempfile::tempdir().unwrap();
        let padded = copies.map(|text| format!("{text}{}", "\0".repeat(COPY - text.len())));
        fs::write(data.path().join(FILE), padded.concat()).unwrap();
        data
    }

    fn read(copies: [&str; 2]) -> Result<Option<IdentityRecord>, String> {
        RecordFile::read(directory_with(copies).path())
            .map(|(_, record)| record)
            .map_err(|why| why.to_string())
    }

    #[test]
    fn format_1_is_read_and_written_as_stored() {
        let (sequence, record) = decode(STORED.as_bytes()).unwrap();
        assert!(record.exclusion.is_some() && record.lineage.intent().is_some() && record.seen.len() == 2);
        assert_eq!(encode(sequence, &record), STORED);
    }

    #[test]
    fn the_lines_about_forks_are_read_and_written_as_stored() {
        let stored = include_str!("../tests/history-1-forked");
        let (sequence, record) = decode(stored.as_bytes()).unwrap();
        assert!(record.readmission.is_some() && record.forks.len() == 1 && record.members.len() == 3);
        assert_eq!(encode(sequence, &record), stored);
    }

    #[test]
    fn the_largest_record_fits_its_copy() {
        let (number, id, end) = (1_u64 << 36, format!("{:x}", u64::MAX), u64::MAX);
        let earlier = format!(" {number}:{id}:{end}").repeat(16);
        let mut text = STORED.to_owned();
        for node in 0..64 {
            text += &format!("fork: {node} {node}\n");
            text += &format!("seen: {node} {id} {number} {id} {end} served={number} abandoned{earlier}\n");
        }
        text += &format!("start: {number} {id} {end}\n").repeat(1000);
        assert!(encode(u64::MAX, &IdentityRecord::parse(&text).unwrap()).len() < COPY);
    }

    #[test]
    fn one_whole_copy_suffices_and_a_newer_format_is_refused() {
        let record = read([STORED, STORED]).unwrap();
        let flipped = STORED.replace("format: 1", "format: 3");
        assert!(record.is_some());
        assert_eq!(
            [read([&STORED[..200], STORED]), read([STORED, &flipped])],
            [Ok(record.clone()), Ok(record)]
        );
        assert_eq!(read([&STORED[..200], ""]), Ok(None), "the first update was torn");
        assert!(read([&STORED[..200], &flipped]).unwrap_err().contains("is damaged"));
        let newer = with_checksum(flipped.rsplit_once("checksum").unwrap().0.into());
        assert!(read([STORED, &newer]).unwrap_err().contains("start a newer program"));
    }

    #[test]
    fn an_update_reaches_both_copies() {
        let data = directory_with([STORED, STORED]);
        let (mut file, _) = RecordFile::read(data.path()).unwrap();
        file.write(&IdentityRecord::default()).unwrap();
        let bytes = fs::read(data.path().join(FILE)).unwrap();
        assert!(bytes.chunks(COPY).all(|copy| decode(copy).unwrap().1.exclusion.is_none()));
    }
}
