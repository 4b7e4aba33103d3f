//! Unpacks one layer: each regular file under the number of its entry, and a table of all entries.

use super::archive::normalized;
use super::index::{
    DEVICE, DIRECTORY, FIFO, HARD_LINK, IndexEntry, IndexWriter, REGULAR, SYMBOLIC_LINK, TYPE_BITS,
};
use std::cell::Cell;
use std::fs::File;
use std::io::{self, BufWriter, Error, ErrorKind, Read, Write};
use std::path::Path;
use tar::EntryType;

/// The limits of one image, over all of its layers.
pub(super) const MOST_BYTES: u64 = 32 << 30;
pub(super) const MOST_ENTRIES: usize = 2_000_000;
const MOST_NAME_BYTES: usize = 256 << 20;
/// Maximum length of the headers of one entry, which the parser keeps in memory.
const LONGEST_HEADERS: u64 = 1 << 20;

/// Returns the error for an image that is intact, and cannot be accepted.
pub(super) fn refused(what: impl std::fmt::Display) -> Error {
    Error::new(ErrorKind::Unsupported, format!("{what}; build the image without that"))
}

/// What the layers of an image have used of its limits.
#[derive(Clone, Copy, Default)]
pub(super) struct ImageUsage {
    bytes: u64,
    entries: usize,
    name_bytes: usize,
}

impl ImageUsage {
    pub(super) fn add(&mut self, entry: &IndexEntry<'_>) -> io::Result<()> {
        self.bytes = self.bytes.saturating_add(entry.length);
        self.entries += 1;
        self.name_bytes += entry.name.len() + entry.target.len();
        let limit = if self.bytes > MOST_BYTES {
            format!("{} GiB of files", MOST_BYTES >> 30)
        } else if self.entries > MOST_ENTRIES {
            format!("{MOST_ENTRIES} entries")
        } else if self.name_bytes > MOST_NAME_BYTES {
            format!("{} MiB of names", MOST_NAME_BYTES >> 20)
        } else {
            return Ok(());
        };
        Err(refused(format_args!("{} exceeds the limit of {limit}", quoted(entry.name))))
    }
}

pub(super) fn quoted(path: &[u8]) -> String {
    format!("`{:.200}`", String::from_utf8_lossy(path))
}

/// Stores the contents of the entry with a number.
pub(super) fn store(directory: &Path, number: u32, contents: &mut dyn Read) -> io::Result<u64> {
    let mut file = BufWriter::with_capacity(1 << 16, File::create_new(directory.join(number.to_string()))?);
    let length = io::copy(contents, &mut file)?;
    file.flush().map(|()| length)
}

/// A reader whose limit can be renewed while the parser owns it.
struct MeteredReader<'a> {
    from: &'a mut dyn Read,
    left: &'a Cell<u64>,
}

impl Read for MeteredReader<'_> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let length = self.from.read(to)?;
        let left = self.left.get().checked_sub(length as u64);
        self.left.set(left.ok_or_else(|| refused("an entry has more than 1 MiB of headers"))?);
        Ok(length)
    }
}

fn checked_path(path: &[u8]) -> io::Result<Vec<u8>> {
    if path.len() >= 4_096
        || path.contains(&0)
        || path.split(|byte| *byte == b'/').any(|name| name.len() > 255)
    {
        return Err(refused(format_args!("Linux cannot store the name {}", quoted(path))));
    }
    normalized(path).ok_or_else(|| refused(format_args!("{} leads outside the image", quoted(path))))
}

/// Unpacks a tar stream into an empty directory, and returns its table.
pub(super) fn unpack(from: &mut dyn Read, directory: &Path, mut usage: ImageUsage) -> io::Result<Vec<u8>> {
    // `umoci insert` ends a layer with the last byte of its last file. The digest shows whether more is missing.
    let mut padded = from.chain(&[0; 1_024][..]);
    let left = Cell::new(LONGEST_HEADERS);
    let mut table = IndexWriter::default();
    for member in tar::Archive::new(MeteredReader { from: &mut padded, left: &left }).entries()? {
        let mut member = member?;
        let path = checked_path(&member.path_bytes())?;
        let kind = match member.header().entry_type() {
            EntryType::XGlobalHeader => continue,
            EntryType::Regular if member.path_bytes().ends_with(b"/") => DIRECTORY,
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => REGULAR,
            EntryType::Directory => DIRECTORY,
            EntryType::Symlink => SYMBOLIC_LINK,
            EntryType::Link => HARD_LINK,
            EntryType::Fifo => FIFO,
            EntryType::Char | EntryType::Block => DEVICE,
            _ => return Err(refused(format_args!("{} has an unknown type", quoted(&path)))),
        };
        if member
            .pax_extensions()?
            .into_iter()
            .flatten()
            .flatten()
            .any(|field| field.key_bytes().starts_with(b"GNU.sparse."))
        {
            return Err(refused(format_args!("{} is a sparse file in the pax format", quoted(&path))));
        }
        let target = member.link_name_bytes().unwrap_or_default();
        let target = if kind == HARD_LINK { checked_path(&target)? } else { target.into_owned() };
        let header = member.header();
        // Go's parser, which container engines use, takes an empty field for 0.
        let number = |field: io::Result<u64>| field.map_or(0, |number| number.try_into().unwrap_or(u32::MAX));
        let entry = IndexEntry {
            name: &path,
            target: &target,
            mode: kind | if kind == SYMBOLIC_LINK { 0o777 } else { header.mode().unwrap_or(0) & 0o7777 },
            owner: [number(header.uid()), number(header.gid())],
            modified: number(header.mtime()),
            length: member.size(),
            ..IndexEntry::default()
        };
        usage.add(&entry)?;
        left.set(entry.length);
        if entry.mode & TYPE_BITS == REGULAR && store(directory, table.count, &mut member)? != entry.length {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        left.set(LONGEST_HEADERS);
        table.push(&entry);
    }
    Ok(table.finish())
}
