//! Reads files on the kernel's own behalf, to decide whether a start can be [cached](crate::kernel::starts). None of this
//! waits for the disk, changes a time or notifies a watch.

use super::inodes::{CharacterDevice, InodeKind, LinkTarget};
use super::paths::ResolvedFile;
use super::{FileCall, InodeId, NodeFiles};
use libc::{AT_FDCWD, R_OK};
use seedfast_boundary::checksum::xxh3_64;
use seedfast_languages::starts::SourceTree;
use serde::{Deserialize, Serialize};

/// Maximum length of a source that is scanned. Each start repeats the scan.
const LONGEST_SOURCE: u64 = 1 << 20;

/// What a path leads to, in terms that two kernels can compare.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::kernel) enum PathIdentity {
    Missing,
    Unreadable,
    Directory,
    /// A file of the model, such as `/etc/hosts`.
    Generated,
    /// A file of the machine or of an image, or a link, with a hash of its origin or its target.
    Fixed(u64),
    /// A file that the node has written, or a device.
    Variable,
}

impl NodeFiles {
    /// Adds a file to a new file system. Reading it needs no disk.
    pub(in crate::kernel) fn install_cached(&mut self, path: &str, contents: Vec<u8>) {
        let entry = self.make_room(path);
        let inode = self.add_initial(entry, InodeKind::File, 0o644);
        self.store.copy_up(inode, contents);
    }

    /// Returns the names in a directory in order, without those of the machine or the image that were never looked up.
    pub(in crate::kernel) fn present_names(&self, directory: InodeId) -> impl Iterator<Item = String> {
        self.names.entries(directory).map(|(name, _)| String::from_utf8_lossy(&name).into_owned())
    }
}

impl FileCall<'_> {
    pub(in crate::kernel) fn inode_at(&mut self, path: &str) -> Option<InodeId> {
        self.find_path(AT_FDCWD, path.as_bytes(), 0).ok()?.inode()
    }

    /// Of `flags`, this heeds `AT_SYMLINK_NOFOLLOW`.
    pub(in crate::kernel) fn identify(&mut self, path: &str, flags: i32) -> PathIdentity {
        let inode = match self.find_path(AT_FDCWD, path.as_bytes(), flags) {
            Ok(ResolvedFile::Inode(inode)) => self.files.inode(inode),
            Ok(ResolvedFile::Anonymous(_)) => return PathIdentity::Variable,
            Err(_) => return PathIdentity::Missing,
        };
        match &inode.kind {
            _ if inode.check_access(self.caller.credentials(), R_OK).is_err() => PathIdentity::Unreadable,
            InodeKind::Directory => PathIdentity::Directory,
            InodeKind::Generated(_) | InodeKind::Device(CharacterDevice::Null) => PathIdentity::Generated,
            InodeKind::Real(file) => file.machine_path().map_or(PathIdentity::Variable, |path| {
                PathIdentity::Fixed(xxh3_64(path.as_os_str().as_encoded_bytes()) ^ file.length())
            }),
            InodeKind::Link(LinkTarget::Path(target)) => PathIdentity::Fixed(xxh3_64(target)),
            _ => PathIdentity::Variable,
        }
    }

    /// Returns all names in a directory, each with whether it is a regular file, or `None` if the path leads to another kind of file.
    pub(in crate::kernel) fn names_at(&mut self, path: &str) -> Option<Vec<(String, bool)>> {
        let Some(inode) = self.inode_at(path) else { return Some(Vec::new()) };
        self.files.is_directory(inode).then(|| {
            self.import_all(inode);
            self.children(inode)
                .into_iter()
                .filter_map(|(name, child)| {
                    Some((
                        String::from_utf8(name).ok()?,
                        self.files.inode(child).file_type() == libc::S_IFREG,
                    ))
                })
                .collect()
        })
    }

    /// Returns the contents of a regular file of at most `longest` bytes.
    pub(in crate::kernel) fn text_at(&mut self, path: &str, longest: u64) -> Option<String> {
        let inode = self.inode_at(path)?;
        match &self.files.inode(inode).kind {
            InodeKind::File => self.files.machine.copies.note_read(inode),
            InodeKind::Real(file) => _ = file.open()?,
            _ => return None,
        }
        let length = Some(self.files.length(inode)).filter(|length| *length <= longest)?;
        self.caller.scratch.clear();
        self.read_cached(inode, 0..length);
        String::from_utf8(std::mem::take(&mut self.caller.scratch)).ok()
    }
}

impl SourceTree for FileCall<'_> {
    fn real_path(&mut self, path: &str) -> Option<String> {
        self.inode_at(path).map(|inode| self.files.path_of(inode))
    }

    fn names(&mut self, directory: &str) -> Option<Vec<(String, bool)>> {
        self.names_at(directory)
    }

    fn text(&mut self, path: &str) -> Option<String> {
        self.text_at(path, LONGEST_SOURCE)
    }
}
