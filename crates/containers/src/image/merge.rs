//! Applies the tables of layers to each other, and writes the index of the result.

use super::index::{
    DEVICE, DIRECTORY, HARD_LINK, ImageIndex, IndexEntry, IndexWriter, SYMBOLIC_LINK, TYPE_BITS,
};
use super::layer::{ImageUsage, quoted, refused};
use std::collections::BTreeMap;
use std::io;

const WHITEOUT: &[u8] = b".wh.";
const OPAQUE: &[u8] = b".wh..wh..opq";
const MOST_LINKS: usize = 40;
const ROOT: usize = 0;

struct MergedFile<'a> {
    entry: IndexEntry<'a>,
    parent: usize,
    children: BTreeMap<&'a [u8], usize>,
}

/// All files that any layer has had. Those that remain can be reached from the first.
#[derive(Default)]
struct MergedTree<'a> {
    files: Vec<MergedFile<'a>>,
    usage: ImageUsage,
}

fn names(path: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    path.split(|byte| *byte == b'/').filter(|name| !matches!(*name, b"" | b"."))
}

/// Returns the directory and the last name of a normalized path.
fn split(path: &[u8]) -> (&[u8], &[u8]) {
    path.split_at(path.iter().rposition(|byte| *byte == b'/').map_or(0, |slash| slash + 1))
}

impl<'a> MergedTree<'a> {
    fn kind(&self, file: usize) -> u32 {
        self.files[file].entry.mode & TYPE_BITS
    }

    fn child(&self, directory: usize, name: &[u8]) -> Option<usize> {
        self.files[directory].children.get(name).copied()
    }

    fn add(&mut self, parent: usize, name: &'a [u8], entry: IndexEntry<'a>) -> io::Result<usize> {
        self.usage.add(&entry)?;
        let file = self.files.len();
        self.files.push(MergedFile { entry, parent, children: BTreeMap::new() });
        self.files[parent].children.insert(name, file);
        Ok(file)
    }

    /// Returns a directory, and creates what is missing of it. Links are followed as if the image were the root.
    fn directory(&mut self, path: &'a [u8]) -> io::Result<usize> {
        let mut pending = Vec::from_iter(names(path).rev());
        let mut reached = ROOT;
        let mut links = 0;
        while let Some(name) = pending.pop() {
            reached = match self.child(reached, name) {
                _ if name == b".." => self.files[reached].parent,
                None => self.add(reached, name, implied_directory(name))?,
                Some(file) if self.kind(file) == DIRECTORY => file,
                Some(file) if self.kind(file) == SYMBOLIC_LINK && links < MOST_LINKS => {
                    let target = self.files[file].entry.target;
                    links += 1;
                    pending.extend(names(target).rev());
                    if target.starts_with(b"/") { ROOT } else { reached }
                }
                Some(_) => {
                    return Err(refused(format_args!("{} has entries, and is no directory", quoted(path))));
                }
            };
        }
        Ok(reached)
    }

    fn apply_whiteout(&mut self, path: &[u8]) {
        let (parent, name) = split(path);
        let Some(hidden) = name.strip_prefix(WHITEOUT) else { return };
        // No link is followed: an opaque directory that replaces one must not empty its target.
        match names(parent).try_fold(ROOT, |directory, name| self.child(directory, name)) {
            Some(directory) if name == OPAQUE => self.files[directory].children.clear(),
            Some(directory) => _ = self.files[directory].children.remove(hidden),
            None => {}
        }
    }

    fn apply(&mut self, entry: IndexEntry<'a>) -> io::Result<()> {
        let (parent, name) = split(entry.name);
        let parent = self.directory(parent)?;
        let existing = if name.is_empty() { Some(ROOT) } else { self.child(parent, name) };
        match (entry.mode & TYPE_BITS, existing) {
            (DIRECTORY, Some(file)) if self.kind(file) == DIRECTORY => self.files[file].entry = entry,
            (_, Some(ROOT)) => return Err(refused("the root is no directory")),
            (HARD_LINK, _) => {
                let (directory, target) = split(entry.target);
                let directory = self.directory(directory)?;
                let file = self.child(directory, target).filter(|file| self.kind(*file) != DIRECTORY);
                let file = file.ok_or_else(|| {
                    refused(format_args!(
                        "{} is a hard link to {}, which is no file of the image",
                        quoted(entry.name),
                        quoted(entry.target)
                    ))
                })?;
                self.files[parent].children.insert(name, file);
            }
            _ => _ = self.add(parent, name, entry)?,
        }
        Ok(())
    }

    /// Writes the entries breadth first, so that those of a directory are adjacent.
    fn index(mut self) -> io::Result<Vec<u8>> {
        let mut order = vec![(&b""[..], ROOT)];
        let mut position = 0;
        while let Some(&(_, file)) = order.get(position) {
            let start = order.len() as u32;
            // A node has only the devices of the model.
            let children = self.files[file].children.iter().filter(|(_, child)| self.kind(**child) != DEVICE);
            order.extend(children.map(|(name, child)| (*name, *child)));
            let entry = &mut self.files[file].entry;
            entry.children = start..order.len() as u32;
            if entry.links == 0 {
                entry.first_name = position as u32;
            }
            entry.links += 1;
            position += 1;
        }
        let mut index = IndexWriter::default();
        let mut usage = ImageUsage::default();
        for (name, file) in order {
            let entry = IndexEntry { name, ..self.files[file].entry.clone() };
            // Each hard link to a symbolic link repeats its target.
            usage.add(&IndexEntry { length: 0, ..entry.clone() })?;
            index.push(&entry);
        }
        Ok(index.finish())
    }
}

fn implied_directory(name: &[u8]) -> IndexEntry<'_> {
    IndexEntry { name, mode: DIRECTORY | 0o755, ..IndexEntry::default() }
}

/// Returns the index for the tables of layers, the lowest first.
pub(super) fn merge(tables: &[Vec<u8>]) -> io::Result<Vec<u8>> {
    let mut tree = MergedTree::default();
    tree.files.push(MergedFile { entry: implied_directory(b""), parent: ROOT, children: BTreeMap::new() });
    for (table, layer) in tables.iter().zip(0..) {
        // A whiteout hides only what lower layers have, wherever it stands in its own.
        ImageIndex(table).entries().for_each(|entry| tree.apply_whiteout(entry.name));
        for (entry, number) in ImageIndex(table).entries().zip(0..) {
            if !names(entry.name).any(|name| name.starts_with(WHITEOUT)) {
                tree.apply(IndexEntry { place: [layer, number], ..entry })?;
            }
        }
    }
    // Container engines ignore the entry of the root, which often has the mode of a temporary directory.
    tree.files[ROOT].entry = implied_directory(b"");
    tree.index()
}
