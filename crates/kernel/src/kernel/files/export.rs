//! Reads the files of a node whose replay has stopped, as its programs would see them.

use super::inodes::{Inode, InodeKind, LinkTarget, Mount};
use super::root::TREE_INODES;
use super::shared::without_mount;
use super::store::{PAGE, WHOLE_FILE};
use super::{FileCall, InodeId, NodeFiles};
use crate::kernel::credentials::ProcessCredentials;
use seedfast_boundary::checksum::{xxh3_64, xxh3_64_with_seed};
use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

/// Where Compose puts secrets. One that stems from a variable has no private file as its origin.
const SECRETS: &str = "/run/secrets";

pub enum ExportedKind {
    Directory,
    Regular,
    Link(PathBuf),
    /// A private file, or one of the machine.
    Withheld,
}

pub struct ExportedFile {
    /// Its absolute path, which leads through no link.
    pub path: PathBuf,
    pub inode: usize,
    pub kind: ExportedKind,
    pub permissions: u32,
    pub modified: SystemTime,
}

fn as_path(bytes: &[u8]) -> &Path {
    OsStr::from_bytes(bytes).as_ref()
}

impl NodeFiles {
    /// Whether a program has created, changed or moved an inode.
    fn is_written(&self, id: InodeId) -> bool {
        let times = self.inode(id).times;
        let is_initial = times.created == self.formatted_at
            || TREE_INODES.contains(&id)
            || self.shared.state.initial.origins.contains_key(&without_mount(id));
        times.changed != times.created || !is_initial
    }

    /// Returns a digest of the paths and contents of what was created, changed or removed from a wall time on.
    pub(in crate::kernel) fn digest_of_changes(&self, since: i128, is_ignored: &dyn Fn(&str) -> bool) -> u64 {
        let mut sum = 0_u64;
        for (&id, inode) in self.inodes.own.iter().filter(|(_, inode)| inode.times.changed >= since) {
            // A temporary file leaves nothing.
            let has_changed = !self.is_removed(id) || inode.times.created < since;
            let is_stored = matches!(inode.mount, Mount::Disk | Mount::Memory)
                && !matches!(inode.kind, InodeKind::Real(_));
            let path = self.path_of(id);
            if has_changed && is_stored && !is_ignored(&path) {
                let mut digest =
                    xxh3_64(format!("{path} {} {}", inode.permissions, self.size(id)).as_bytes());
                if let InodeKind::Link(LinkTarget::Path(target)) = &inode.kind {
                    digest = xxh3_64_with_seed(target, digest);
                }
                for page in self.store.written_pages(id, 0) {
                    digest = xxh3_64_with_seed(self.store.page(id, page), digest ^ page);
                }
                sum = sum.wrapping_add(digest);
            }
        }
        sum
    }

    /// Returns `None` for what exists only within a kernel.
    fn exported_kind(&self, id: InodeId, path: &Path) -> Option<ExportedKind> {
        let inode = self.inode(id);
        let origin = self.machine.copies.origin(id);
        let is_private =
            origin.is_some_and(|origin| origin.is_stand_in || origin.is_private.load(Ordering::Relaxed));
        Some(match &inode.kind {
            _ if matches!(inode.mount, Mount::Proc | Mount::Sys | Mount::Terminals) => return None,
            InodeKind::Directory => ExportedKind::Directory,
            InodeKind::Link(LinkTarget::Path(target)) => ExportedKind::Link(as_path(target).into()),
            InodeKind::Link(_) | InodeKind::Device(_) | InodeKind::Fifo | InodeKind::Socket => return None,
            InodeKind::Real(file) if !file.is_of_root => ExportedKind::Withheld,
            _ if is_private || path.starts_with(SECRETS) || path.starts_with(format!("/var{SECRETS}")) => {
                ExportedKind::Withheld
            }
            _ => ExportedKind::Regular,
        })
    }
}

impl FileCall<'_> {
    /// Returns the inode at a path, and the path without links.
    fn exported_top(&mut self, path: &str) -> Result<(InodeId, PathBuf), String> {
        *self.caller.credentials_mut() = ProcessCredentials::of_supervisor();
        let target = self.resolve_path(libc::AT_FDCWD, path.as_bytes(), true, Default::default()).ok();
        let Some((inode, target)) = target.and_then(|target| Some((target.inode?, target))) else {
            return Err(format!("has no {path} at that time; --at without --files lists its files"));
        };
        let direct = if self.files.is_directory(inode) {
            as_path(&self.files.absolute_path(inode)).into()
        } else {
            as_path(&self.files.absolute_path(target.directory)).join(as_path(&target.name))
        };
        match self.files.exported_kind(inode, &direct) {
            Some(_) => Ok((inode, direct)),
            None => Err(format!("stores nothing in {path}; name a regular file or a directory of its disk")),
        }
    }

    pub(super) fn exported_files(&mut self, path: Option<&str>) -> Result<Vec<ExportedFile>, String> {
        let takes_all = path.is_some();
        let mut pending = vec![self.exported_top(path.unwrap_or("/"))?];
        let mut found = Vec::new();
        while let Some((inode, path)) = pending.pop() {
            let Some(kind) = self.files.exported_kind(inode, &path) else { continue };
            if matches!(kind, ExportedKind::Directory) {
                // What the node has written is among the names that it has looked up.
                let children = if takes_all {
                    self.children(inode)
                } else {
                    self.files.names.entries(inode).map(|(name, child)| (name.to_vec(), child)).collect()
                };
                pending.extend(children.iter().map(|(name, child)| (*child, path.join(as_path(name)))));
            }
            self.collect_mapped(inode, WHOLE_FILE);
            if takes_all || self.files.is_written(inode) {
                let Inode { permissions, times, .. } = *self.files.inode(inode);
                let modified =
                    SystemTime::UNIX_EPOCH + Duration::from_nanos(times.modified.try_into().unwrap_or(0));
                found.push(ExportedFile { path, inode, kind, permissions, modified });
            }
        }
        Ok(found)
    }

    /// Writes only the pages that have data, so that holes stay holes.
    pub(super) fn export_contents(&mut self, inode: InodeId, to: &File) -> io::Result<()> {
        if let InodeKind::Real(file) = &self.files.inode(inode).kind
            && let Some(path) = file.machine_path()
        {
            // The kernel would keep a descriptor for each file of the image.
            if file.length() > 0 {
                io::copy(&mut File::open(path)?, &mut &*to)?;
            }
            return Ok(());
        }
        self.generate(inode);
        let store = &self.files.store;
        for page in store.written_pages(inode, 0) {
            to.write_all_at(store.page(inode, page), page * PAGE)?;
        }
        to.set_len(store.length(inode))
    }
}
