//! The members of a directory or of a tar file that holds images.

use super::cache::ImageCache;
use super::damaged;
use super::layer::MOST_BYTES;
use super::stream::{ProgressReader, StreamFormat, decompressed};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Error, Read, Seek, SeekFrom, Take};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use tar::EntryType;

const LONGEST_DOCUMENT: u64 = 8 << 20;
const MOST_MEMBERS: usize = 100_000;

pub(super) struct ImageArchive {
    pub(super) path: PathBuf,
    /// The uncompressed tar file, unless the path is a directory.
    file: Option<File>,
    /// The offset and the length of each member of that file.
    members: BTreeMap<String, (u64, u64)>,
}

/// Whether a directory holds images, and is not itself the root of one.
pub(super) fn is_layout(path: &Path) -> bool {
    ["oci-layout", "index.json", "manifest.json"].iter().any(|name| path.join(name).is_file())
}

/// Removes `.` and `..` from a path; `None` if it leads above its start.
pub(super) fn normalized(path: &[u8]) -> Option<Vec<u8>> {
    let mut names = Vec::new();
    for name in path.split(|byte| *byte == b'/') {
        match name {
            b"" | b"." => {}
            b".." => _ = names.pop()?,
            _ => names.push(name),
        }
    }
    Some(names.join(&b'/'))
}

fn member_name(path: &[u8]) -> Option<String> {
    String::from_utf8(normalized(path)?).ok()
}

fn list(file: &File) -> io::Result<BTreeMap<String, (u64, u64)>> {
    let mut members = BTreeMap::new();
    let mut links = Vec::new();
    for entry in tar::Archive::new(file).entries_with_seek()?.take(MOST_MEMBERS) {
        let entry = entry?;
        let Some(name) = member_name(&entry.path_bytes()) else { continue };
        let target = entry.link_name_bytes().unwrap_or_default();
        // A layer that occurs twice is stored once.
        match entry.header().entry_type() {
            EntryType::Regular => _ = members.insert(name, (entry.raw_file_position(), entry.size())),
            EntryType::Link => links.push((member_name(&target), name)),
            EntryType::Symlink => {
                links.push((member_name(&[name.as_bytes(), b"/../", &target].concat()), name))
            }
            _ => {}
        }
    }
    for (target, name) in links {
        let place = target.and_then(|target| members.get(&target).copied());
        members.extend(place.map(|place| (name, place)));
    }
    Ok(members)
}

impl ImageArchive {
    pub(super) fn open(cache: &ImageCache, path: &Path) -> io::Result<Self> {
        let metadata = path.metadata()?;
        if !metadata.is_file() {
            return Ok(ImageArchive { path: path.into(), file: None, members: BTreeMap::new() });
        }
        let mut file = File::open(path)?;
        let mut start = [0; 8];
        let length = file.read_at(&mut start, 0)?;
        if !matches!(StreamFormat::of(&start[..length])?, StreamFormat::Plain) {
            let mut from =
                ProgressReader::new(file.take(metadata.len()), &format!("decompressing {}", path.display()));
            file = cache.unnamed_file()?;
            let copied = io::copy(&mut decompressed(&mut from)?.take(MOST_BYTES), &mut file);
            if copied.map_err(|why| cache.blame(why, "the archive"))? == MOST_BYTES {
                return Err(Error::other(format!(
                    "there are more than {} GiB; save each image by itself",
                    MOST_BYTES >> 30
                )));
            }
            file.rewind()?;
        }
        let members = list(&file).map_err(|_| damaged("there is no complete tar archive"))?;
        Ok(ImageArchive { path: path.into(), file: Some(file), members })
    }

    pub(super) fn has(&self, name: &str) -> bool {
        member_name(name.as_bytes())
            .is_some_and(|name| self.members.contains_key(&name) || self.path.join(name).is_file())
    }

    /// Opens a member. All members of a tar file share one position, so only one can be read at a time.
    pub(super) fn member(&self, name: &str) -> io::Result<Take<File>> {
        let found = member_name(name.as_bytes()).filter(|name| self.has(name));
        let name = found.ok_or_else(|| damaged(format_args!("{name} is missing")))?;
        let Some(whole) = &self.file else {
            let file = File::open(self.path.join(name))?;
            let length = file.metadata()?.len();
            return Ok(file.take(length));
        };
        let (offset, length) = self.members[&name];
        let mut file = whole.try_clone()?;
        file.seek(SeekFrom::Start(offset))?;
        Ok(file.take(length))
    }

    pub(super) fn document(&self, name: &str) -> io::Result<Vec<u8>> {
        let mut member = self.member(name)?;
        if member.limit() > LONGEST_DOCUMENT {
            return Err(damaged(format_args!("{name} is longer than {} MiB", LONGEST_DOCUMENT >> 20)));
        }
        let mut bytes = Vec::new();
        member.read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}
