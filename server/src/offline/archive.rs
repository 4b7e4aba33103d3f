//! The file format of a backup: the parts in use of one device, each with its checksum (`docs/operating/backup.md`).
//!
//! A backup can be read like the original device. Ranges that it does not contain read as zeros.
//!
//! Numbers are little endian; bytes that are not listed are zero. Checksums are XXH3-64.
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 8 | checksum of bytes 8 to 128, seeded with the eight bytes `SFBACKUP` as a number |
//! | 8 | 8 | `SFBACKUP` |
//! | 16 | 4 | format version: 3 if it has a lineage, and otherwise 1 |
//! | 20 | 4 | how many parts |
//! | 24 | 8 | length of the file |
//! | 32 | 8 | content: checksum of the concatenated checksums of the parts |
//! | 40 | 8 | when it was made, in seconds since 1970 |
//! | 48 | 8 | length of the journal |
//! | 56 | 4 | length of the text |
//! | 64 | 8 | checksum of the text, seeded as the header's |
//! | 128 | | the text: that of the file `identity`, and from version 2 on the line `lineage:`, the lines of the lineage, from version 3 on the lines `seen` of all histories, and `outdated: true` if the replica was excluded or outvoted |
//! | | | the parts |
//!
//! A part is a range of the journal, at most 1 MiB: checksum of the rest of the part, seeded with the part's index from
//! 0 (8 bytes), offset in the journal (8), length (8), the bytes. Bytes that no part covers are zeros. The header is
//! written last, after a sync: a file that begins with zeros was not finished.

use super::medium::JournalSource;
use crate::directory::private_file;
use crate::identity::{self, DirectoryIdentity, UnusableIdentity};
use seedfast_core::checksum::xxh3_64_with_seed;
use seedfast_core::storage::{Failure, Range};
use seedfast_node::lineage::{ClusterLineage, IdentityRecord, KnownHistories};
use std::fs::File;
use std::hash::Hasher as _;
use std::io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use twox_hash::XxHash3_64;

const MAGIC: &[u8; 8] = b"SFBACKUP";
const VERSION: u32 = 3;
const HEADER: usize = 128;
/// The size of a part's header: checksum, offset and length.
const PART: usize = 24;
/// The maximum number of bytes in a part, which bounds the range in which damage is located.
const LARGEST: u64 = 1 << 20;
/// The maximum length of the text, which normally has a few kilobytes.
const TEXT: u64 = 128 << 10;
/// The line between the identity and the lineage.
const SEPARATOR: &str = "lineage:\n";
/// The last line of the text if the replica was excluded.
const OUTDATED: &str = "outdated: true\n";
const SEED: u64 = u64::from_le_bytes(*MAGIC);

/// The reason why a file cannot be used as a backup.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unusable {
    #[error("{0}: {1}")]
    Io(PathBuf, io::Error),
    /// The file begins with something else.
    #[error("{0} is not a backup of seedfast-kv")]
    NoBackup(PathBuf),
    #[error("{0}: the backup was interrupted while it was written: create it again")]
    Unfinished(PathBuf),
    #[error("{0} has format version {1} and this program reads up to {VERSION}: use a newer program")]
    Newer(PathBuf, u32),
    /// The data directory that was saved has an unknown format.
    #[error("the data directory in {0} {1}")]
    Directory(PathBuf, UnusableIdentity),
    /// The header, the identity, or the part at this offset of the file is damaged.
    #[error("{0} is damaged at byte {1}: take another copy of it, or the backup of another replica")]
    Damaged(PathBuf, u64),
    #[error("{path} has {has} bytes and the backup takes {takes}: copy the complete file")]
    Short { path: PathBuf, has: u64, takes: u64 },
}

impl Unusable {
    /// Returns whether the path or the program is the wrong one, or the file cannot be read here, so that no backup is
    /// known to be damaged.
    pub(crate) fn is_usage(&self) -> bool {
        match self {
            Unusable::Io(..) | Unusable::NoBackup(_) | Unusable::Newer(..) | Unusable::Directory(..) => true,
            Unusable::Unfinished(_) | Unusable::Damaged(..) | Unusable::Short { .. } => false,
        }
    }
}

/// An open backup, all bytes of which were verified.
pub(crate) struct Archive {
    file: File,
    /// The size in bytes of the device that the backup was made from.
    capacity: u64,
    /// The digest of the contents. Backups with the same parts have the same digest.
    pub(crate) content: u64,
    /// The time of the backup, in seconds since 1970.
    pub(crate) taken: u64,
    pub(crate) identity: DirectoryIdentity,
    /// The founding and the generation of the cluster, unless an earlier release has made the backup.
    pub(crate) lineage: Option<ClusterLineage>,
    /// What the replica knew of its own starts and those of its peers; nothing before version 3.
    pub(crate) histories: KnownHistories,
    /// Whether its directory was superseded or had gone back in time, so that the state is older than the backup.
    pub(crate) is_outdated: bool,
    /// The range of each part on the device, and its offset in the file.
    parts: Vec<(Range, u64)>,
}

fn word(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

fn long(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

/// Returns whether a file begins like a backup, or like an interrupted one, which has the identity after a header of
/// zeros.
pub(crate) fn is_one(path: &Path) -> bool {
    let mut front = [0; HEADER + identity::TITLE.len()];
    let read = File::open(path).and_then(|file| file.read_exact_at(&mut front, 0));
    let (header, text) = front.split_at(HEADER);
    let interrupted = header.iter().all(|byte| *byte == 0) && text == identity::TITLE.as_bytes();
    read.is_ok() && (header[8..16] == *MAGIC || interrupted)
}

impl Archive {
    /// Opens a backup and verifies all of it.
    ///
    /// # Errors
    /// The file is not a backup, or is incomplete or damaged.
    pub(crate) fn open(path: &Path) -> Result<Self, Unusable> {
        let failed = |why: io::Error| Unusable::Io(path.to_owned(), why);
        let damaged = |at: u64| Unusable::Damaged(path.to_owned(), at);
        let file = File::open(path).map_err(failed)?;
        let has = (&file).seek(SeekFrom::End(0)).map_err(failed)?;
        let mut header = [0; HEADER];
        if has < HEADER as u64 {
            return Err(Unusable::NoBackup(path.to_owned()));
        }
        file.read_exact_at(&mut header, 0).map_err(failed)?;
        if header == [0; HEADER] {
            return Err(Unusable::Unfinished(path.to_owned()));
        }
        if header[8..16] != *MAGIC {
            return Err(Unusable::NoBackup(path.to_owned()));
        }
        let version = word(&header, 16);
        if version > VERSION {
            return Err(Unusable::Newer(path.to_owned(), version));
        }
        if long(&header, 0) != xxh3_64_with_seed(&header[8..], SEED) || version == 0 {
            return Err(damaged(0));
        }
        let (count, takes, content) = (word(&header, 20), long(&header, 24), long(&header, 32));
        if has != takes {
            return Err(Unusable::Short { path: path.to_owned(), has, takes });
        }
        let text_length = u64::from(word(&header, 56));
        let mut reader = BufReader::new(&file);
        reader.seek(SeekFrom::Start(HEADER as u64)).map_err(failed)?;
        let mut text = vec![0; text_length.min(TEXT) as usize];
        reader.read_exact(&mut text).map_err(failed)?;
        if long(&header, 64) != xxh3_64_with_seed(&text, SEED) {
            return Err(damaged(HEADER as u64));
        }
        // The text is as it was written, so it is not damaged.
        let (own, lineage, histories) = split_text(&text, version)
            .ok_or_else(|| Unusable::Directory(path.to_owned(), UnusableIdentity::Unknown))?;
        let identity = identity::parse(own).map_err(|why| match why {
            UnusableIdentity::Newer(..) => Unusable::Directory(path.to_owned(), why),
            _ => Unusable::Directory(path.to_owned(), UnusableIdentity::Unknown),
        })?;
        let mut at = HEADER as u64 + text_length;
        let (mut parts, mut digest) = (Vec::new(), XxHash3_64::new());
        for index in 0..u64::from(count) {
            let mut front = [0; PART];
            reader.read_exact(&mut front).map_err(|_| damaged(at))?;
            let range = Range { at: long(&front, 8), length: long(&front, 16) };
            let fits = range.at.checked_add(range.length).is_some_and(|end| end <= long(&header, 48));
            if range.length > LARGEST || !fits {
                return Err(damaged(at));
            }
            let mut bytes = front.to_vec();
            bytes.resize(PART + range.length as usize, 0);
            reader.read_exact(&mut bytes[PART..]).map_err(|_| damaged(at))?;
            if long(&front, 0) != xxh3_64_with_seed(&bytes[8..], index) {
                return Err(damaged(at));
            }
            digest.write(&front[..8]);
            parts.push((range, at + PART as u64));
            at += PART as u64 + range.length;
        }
        if at != takes || digest.finish() != content {
            return Err(damaged(at.min(takes)));
        }
        Ok(Archive {
            file,
            capacity: long(&header, 48),
            content,
            taken: long(&header, 40),
            identity,
            lineage,
            histories,
            is_outdated: text.ends_with(OUTDATED.as_bytes()),
            parts,
        })
    }
}

/// Returns the text of the identity, and the lineage and the histories after it.
fn split_text(text: &[u8], version: u32) -> Option<(&[u8], Option<ClusterLineage>, KnownHistories)> {
    if version == 1 {
        return Some((text, None, KnownHistories::default()));
    }
    let (identity, rest) = str::from_utf8(text).ok()?.split_once(SEPARATOR)?;
    Some((identity.as_bytes(), Some(ClusterLineage::parse(rest)?), KnownHistories::parse(rest)?))
}

impl JournalSource for Archive {
    fn length(&self) -> u64 {
        self.capacity
    }

    fn read(&self, range: Range) -> Result<Vec<u8>, Failure> {
        let mut bytes = vec![0; range.length as usize];
        for (part, at) in &self.parts {
            let from = range.at.max(part.at);
            let to = (range.at + range.length).min(part.at + part.length);
            if from < to {
                let place = &mut bytes[(from - range.at) as usize..(to - range.at) as usize];
                self.file.read_exact_at(place, at + from - part.at).map_err(|_| Failure::Device)?;
            }
        }
        Ok(bytes)
    }
}

/// Writes a durable backup of `ranges` of `source` to a new file. The header is written last, so that an interrupted
/// backup is recognised.
///
/// # Errors
/// The file exists, or the file system or the medium fails. An incomplete file is removed.
pub(crate) fn write(
    path: &Path,
    source: &dyn JournalSource,
    identity: &DirectoryIdentity,
    record: Option<&IdentityRecord>,
    ranges: &[Range],
    taken: u64,
) -> io::Result<()> {
    let file = private_file().create_new(true).open(path)?;
    let written = fill(&file, source, identity, record, ranges, taken);
    if written.is_err() {
        let _ = std::fs::remove_file(path);
        return written;
    }
    // The directory is synced so that the file's name is durable as well.
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    File::open(parent.unwrap_or(Path::new(".")))?.sync_all()
}

fn fill(
    file: &File,
    source: &dyn JournalSource,
    identity: &DirectoryIdentity,
    record: Option<&IdentityRecord>,
    ranges: &[Range],
    taken: u64,
) -> io::Result<()> {
    let mut out = BufWriter::new(file);
    let mut text = identity.encode();
    if let Some(record) = record {
        text += &format!("{SEPARATOR}{}{}", record.lineage, KnownHistories::of(identity.node, record));
        text += if record.is_outdated() { OUTDATED } else { "" };
    }
    let version = if record.is_some() { VERSION } else { 1 };
    out.write_all(&[0; HEADER])?;
    out.write_all(text.as_bytes())?;
    let mut length = (HEADER + text.len()) as u64;
    let (mut index, mut digest) = (0_u64, XxHash3_64::new());
    for range in ranges {
        let end = range.at + range.length;
        let mut at = range.at;
        while at < end {
            let part = Range { at, length: LARGEST.min(end - at) };
            let read = source.read(part);
            let read =
                read.map_err(|_| io::Error::other(format!("the device cannot be read at byte {at}")))?;
            let mut bytes = vec![0; 8];
            bytes.extend_from_slice(&part.at.to_le_bytes());
            bytes.extend_from_slice(&part.length.to_le_bytes());
            bytes.extend_from_slice(&read);
            let checksum = xxh3_64_with_seed(&bytes[8..], index).to_le_bytes();
            bytes[..8].copy_from_slice(&checksum);
            digest.write(&checksum);
            out.write_all(&bytes)?;
            length += bytes.len() as u64;
            (index, at) = (index + 1, at + part.length);
        }
    }
    out.flush()?;
    file.sync_data()?;
    let mut header = [0; HEADER];
    header[8..16].copy_from_slice(MAGIC);
    header[16..20].copy_from_slice(&version.to_le_bytes());
    header[20..24].copy_from_slice(&(index as u32).to_le_bytes());
    header[24..32].copy_from_slice(&length.to_le_bytes());
    header[32..40].copy_from_slice(&digest.finish().to_le_bytes());
    header[40..48].copy_from_slice(&taken.to_le_bytes());
    header[48..56].copy_from_slice(&source.length().to_le_bytes());
    header[56..60].copy_from_slice(&(text.len() as u32).to_le_bytes());
    header[64..72].copy_from_slice(&xxh3_64_with_seed(text.as_bytes(), SEED).to_le_bytes());
    let checksum = xxh3_64_with_seed(&header[8..], SEED);
    header[..8].copy_from_slice(&checksum.to_le_bytes());
    file.write_all_at(&header, 0)?;
    file.sync_all()
}
