//! A backup of a journal that this process serves from.
//!
//! Each group's journal is read into memory: first the metadata and the marks, then what they refer to. The log only grows
//! at its end meanwhile, so the result is what a crash could have left, unless a checkpoint has freed space for other
//! contents. The journal is read again then.

use super::archive::{self, Archive};
use super::backup::counts;
use super::dry;
use super::examine::examine;
use super::medium::{GroupJournal, JournalSource, LockedFile};
use crate::identity::{self, DirectoryIdentity};
use seedfast_core::journal::layout::COPY_MAX;
use seedfast_core::journal::{ExpectedOwner, Metadata, survey};
use seedfast_core::{Failure, Range};
use seedfast_node::history::{RecordFile, seconds_now};
use std::path::Path;

/// How often a journal is read before it counts as damaged or too busy.
const ATTEMPTS: usize = 8;

/// Parts of a journal in memory, with their offsets. The rest reads as zeros.
struct JournalParts {
    length: u64,
    parts: Vec<(u64, Vec<u8>)>,
}

impl JournalSource for JournalParts {
    fn length(&self) -> u64 {
        self.length
    }

    fn read(&self, range: Range) -> Result<Vec<u8>, Failure> {
        let mut bytes = vec![0; range.length as usize];
        for (at, part) in &self.parts {
            let (from, to) = (range.at.max(*at), (range.at + range.length).min(at + part.len() as u64));
            if from < to {
                bytes[(from - range.at) as usize..(to - range.at) as usize]
                    .copy_from_slice(&part[(from - at) as usize..(to - at) as usize]);
            }
        }
        Ok(bytes)
    }
}

/// Writes a durable backup of the directory `data` to the new file `to`, and reads it back. No group has a later version
/// than `version`.
///
/// # Errors
/// Why there is no such backup.
pub(crate) fn back_up_live(data: &Path, version: u8, to: &Path) -> Result<(), String> {
    let mut identity = DirectoryIdentity::read(data).map_err(|why| why.to_string())?;
    identity.version = identity.version.max(version);
    let file = LockedFile::served(&identity::journal(data)).map_err(|why| why.to_string())?;
    let mut image = JournalParts { length: file.length(), parts: Vec::new() };
    for (owner, range) in identity.journals() {
        let journal = GroupJournal(&file, range);
        let copy = (0..ATTEMPTS).find_map(|_| read_group(&journal, owner));
        let copy = copy.ok_or("the journal is damaged, or changes faster than it can be read")?;
        image.parts.extend(copy.parts.into_iter().map(|(at, bytes)| (range.at + at, bytes)));
    }
    let ranges: Vec<_> = image.parts.iter().map(|(at, bytes)| dry::range(*at, bytes.len() as u64)).collect();
    // Without its lineage, the state is still worth preserving.
    let record = RecordFile::read(data).ok().and_then(|(_, record)| record);
    archive::write(to, &image, &identity, record.as_ref(), &ranges, seconds_now())
        .map_err(|why| why.to_string())?;
    Archive::open(to).map(drop).map_err(|why| why.to_string())
}

/// Returns the parts of a journal that are in use, if recovery accepts them.
fn read_group(journal: &GroupJournal<'_>, owner: ExpectedOwner) -> Option<JournalParts> {
    let before = read_metadata(journal)?;
    let mut whole = read_parts(journal, &counts(&before, before.layout.lap()))?;
    if read_metadata(journal)?.generation != before.generation {
        return None;
    }
    let report = examine("", &whole, Some(owner), None, &mut |_| ()).report;
    let used = report.journal.filter(|_| report.recovery.recovers)?.log.used;
    let in_use = counts(&before, used);
    whole.parts.truncate(in_use.len());
    for ((_, bytes), range) in whole.parts.iter_mut().zip(in_use) {
        bytes.truncate(range.length as usize);
        bytes.shrink_to_fit();
    }
    Some(whole)
}

fn read_metadata(journal: &GroupJournal<'_>) -> Option<Metadata> {
    let front = journal.read(dry::range(0, journal.length().min(2 * COPY_MAX))).ok()?;
    survey::metadata(&front, &[], &dry::geometry(journal)).ok()
}

fn read_parts(source: &dyn JournalSource, ranges: &[Range]) -> Option<JournalParts> {
    let parts = ranges.iter().map(|range| Some((range.at, source.read(*range).ok()?)));
    Some(JournalParts { length: source.length(), parts: parts.collect::<Option<_>>()? })
}
