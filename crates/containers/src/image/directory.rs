//! A directory of the machine as an image of one layer. It is copied, so that a bundle outlasts changes to it.

use super::cache::{ImageCache, stamp};
use super::index::{ImageIndex, IndexEntry, IndexWriter, REGULAR, TYPE_BITS};
use super::layer::{ImageUsage, store};
use super::stream::{ContentDigest, HashingReader, announce};
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Error};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The time of all files, 1 January 2000, so that a copy of the directory has the same digest.
const MODIFIED: u32 = 946_684_800;

fn unreadable(path: &Path, why: &Error) -> Error {
    Error::other(format!("{} cannot be read ({why}); make it readable, or use an archive", path.display()))
}

/// Returns the table of a directory, and a text that changes with any file in it.
fn scan(root: &Path) -> io::Result<(Vec<u8>, String)> {
    let top = root.metadata()?;
    let mut table = IndexWriter::default();
    let mut stamps = String::new();
    let mut usage = ImageUsage::default();
    let mut pending = vec![PathBuf::new()];
    while let Some(below) = pending.pop() {
        let path = root.join(&below);
        let file = path.symlink_metadata().map_err(|why| unreadable(&path, &why))?;
        let is_of_kernel = matches!(below.to_str(), Some("dev" | "proc" | "sys"));
        if is_of_kernel || !(file.is_dir() || file.is_file() || file.is_symlink()) {
            continue;
        }
        let target = if file.is_symlink() { path.read_link()? } else { PathBuf::new() };
        // Python compiles a module again at every start unless it has the time that its cache has recorded.
        let is_compiled =
            below.extension().is_some_and(|end| end == "py") && path.with_file_name("__pycache__").exists();
        let entry = IndexEntry {
            name: below.as_os_str().as_bytes(),
            target: target.as_os_str().as_bytes(),
            mode: file.mode(),
            // A user without privileges owns what root owned in the archive that it has extracted.
            owner: [(file.uid(), top.uid()), (file.gid(), top.gid())]
                .map(|(id, own)| if id == own { 0 } else { id }),
            modified: if is_compiled { file.mtime() as u32 } else { MODIFIED },
            length: if file.is_file() { file.len() } else { 0 },
            ..IndexEntry::default()
        };
        usage.add(&entry)?;
        table.push(&entry);
        stamps += &stamp(&file);
        if file.is_dir() {
            let start = pending.len();
            for child in path.read_dir().map_err(|why| unreadable(&path, &why))? {
                pending.push(below.join(child?.file_name()));
            }
            pending[start..].sort_unstable();
        }
    }
    Ok((table.finish(), stamps))
}

/// Returns the digest of a table and its files, and copies these if there is a place for them.
fn hash(root: &Path, table: &[u8], copies: Option<&Path>) -> io::Result<ContentDigest> {
    let mut digests = ContentDigest::of(table).to_string();
    for (entry, number) in
        ImageIndex(table).entries().zip(0..).filter(|(entry, _)| entry.mode & TYPE_BITS == REGULAR)
    {
        let path = root.join(OsStr::from_bytes(entry.name));
        let mut file = File::open(&path).map_err(|why| unreadable(&path, &why))?;
        let mut contents = HashingReader::new(&mut file);
        if let Some(copies) = copies {
            store(copies, number, &mut contents)?;
        }
        digests += contents.finish()?.hex();
    }
    Ok(ContentDigest::of(digests.as_bytes()))
}

pub(super) fn import(cache: &ImageCache, root: &Path) -> io::Result<ContentDigest> {
    let (table, stamps) = scan(root)?;
    let import = || {
        announce(format_args!("unpacking {}: {} files", root.display(), ImageIndex(&table).count()));
        let layer = hash(root, &table, None)?;
        let copy = |copies: &Path| match hash(root, &table, Some(copies))? == layer && scan(root)?.1 == stamps
        {
            true => Ok(table.clone()),
            false => Err(Error::other("it has changed while it was read; try again")),
        };
        let config =
            format!(r#"{{"architecture":"amd64","os":"linux","rootfs":{{"diff_ids":["{layer}"]}}}}"#);
        cache
            .add_image(config.as_bytes(), &[cache.layer(&layer, &copy)?], &root.display().to_string())
            .map(Some)
    };
    Ok(cache.remember(&stamps, import)?.expect("a directory is always an image"))
}
