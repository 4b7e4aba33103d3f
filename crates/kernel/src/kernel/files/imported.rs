//! The files of the real machine that a node can read, and the files that it executes.
//!
//! A name of the machine enters the node's tree when it is first looked up, unless the node has that name itself. It
//! belongs to root, and the real file is only ever opened for reading. Its inode number and its times are the model's.

use super::inodes::{Inode, InodeKind, LinkTarget, Mount, SECOND};
use super::names::EntryKey;
use super::shared::{is_shared, without_mount};
use super::store::WHOLE_FILE;
use super::system::FileGenerator;
use super::{FileCall, InodeId, NodeFiles};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::ObjectId;
use crate::kernel::settings::{SYSTEM_PATHS, VisiblePath};
use crate::platform::{ExecutableFormat, PathAspect, SharedPages, machine_files};
use libc::*;
use seedfast_languages::starts::bytecode_formats;
use seedfast_sim::{BTreeMap, BTreeSet};
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The files that make an executable's own libc resolve names from `/etc/hosts`, and then by DNS.
const RESOLVER_FILES: [(&str, &str); 2] = [
    (
        "/etc/nsswitch.conf",
        "passwd: files\ngroup: files\nhosts: files dns\nservices: files\nprotocols: files\n",
    ),
    ("/etc/host.conf", "multi on\n"),
];

#[derive(Default)]
pub(super) struct MachineView {
    /// Whether [`SYSTEM_PATHS`] are visible, which they are once the node has started a child or an executable.
    shows_system: bool,
    /// The names that were looked up on the machine. One that the node has removed must not return.
    pub(super) examined: BTreeSet<EntryKey>,
    /// The machine's paths of the inodes that no path has led to yet. A listing adds many, on which the run does not depend.
    pub(super) unused: BTreeMap<InodeId, PathBuf>,
    /// The files in `/etc` that are visible because a link in `/usr` leads to them.
    linked: Vec<PathBuf>,
    pub(super) root: super::root::RootView,
    pub(super) mounts: super::mounts::MountTable,
    pub(super) copies: super::copies::ProjectCopies,
}

/// Whether a link may show this file of the machine. Debian moves the editable files of a package, such as a runtime's
/// security policy, to a directory in `/etc`. The machine's own settings, its trust and its secrets stay hidden.
fn is_package_configuration(path: &Path) -> bool {
    let Ok(within) = path.strip_prefix("/etc") else { return false };
    let grants = |path: &Path, kind, bit| {
        path.symlink_metadata().is_ok_and(|found| found.mode() & (S_IFMT | bit) == kind | bit)
    };
    within.iter().count() > 1
        && !within.iter().any(|name| name == ".." || name == "ssl" || name == "pki")
        && grants(path, S_IFREG, S_IROTH)
        && path.ancestors().skip(1).all(|directory| grants(directory, S_IFDIR, S_IXOTH))
}

impl MachineView {
    /// Shows the configuration to which a file of a package is a link, if it is one.
    pub(super) fn follow_package_link(&mut self, inode: &Inode) {
        if let InodeKind::Link(LinkTarget::Path(target)) = &inode.kind {
            let target = PathBuf::from(OsStr::from_bytes(target));
            if !self.linked.contains(&target) && is_package_configuration(&target) {
                self.linked.push(target);
            }
        }
    }
}

impl NodeFiles {
    /// Whether an open object is the cache of the dynamic loader.
    pub(in crate::kernel) fn is_loader_cache(&self, object: ObjectId) -> bool {
        let kind = self.inode_of_object(object).map(|inode| &self.inode(inode).kind);
        matches!(kind, Some(InodeKind::Real(file)) if file.machine_path().is_some_and(|path| path.ends_with("ld.so.cache")))
    }

    pub(super) fn machine_inode(&self, path: PathBuf) -> Option<Inode> {
        let of_root = |kind, permissions| Inode::new(kind, Mount::Disk, permissions, self.formatted_at);
        if let Some((_, text)) = RESOLVER_FILES.iter().find(|(own, _)| path == Path::new(own)) {
            return Some(of_root(InodeKind::Generated(FileGenerator::Text(text)), 0o644));
        }
        let metadata =
            path.symlink_metadata().inspect_err(|_| machine_files::record(PathAspect::Entry, &path)).ok()?;
        match metadata.mode() & S_IFMT {
            S_IFDIR => Some(of_root(InodeKind::Directory, 0o755)),
            S_IFLNK => {
                let target = path.read_link().ok()?.into_os_string().into_vec();
                Some(of_root(InodeKind::Link(LinkTarget::Path(target.into())), 0o777))
            }
            S_IFREG => {
                // An interpreter compiles a module again at every start unless it has the time that its cache has recorded.
                let keeps_time = path.extension().is_some_and(|extension| {
                    bytecode_formats().any(|format| extension == format.source_extension)
                });
                let kind = InodeKind::Real(SharedPages::of_machine(path, metadata.len()).into());
                let mut inode = of_root(kind, if metadata.mode() & 0o111 == 0 { 0o644 } else { 0o755 });
                if keeps_time {
                    inode.times.modified = i128::from(metadata.mtime()) * SECOND;
                }
                Some(inode)
            }
            // Devices, sockets and FIFOs would reach beyond the simulation.
            _ => None,
        }
    }

    /// Makes [`SYSTEM_PATHS`] visible, unless the node has a root of its own.
    pub(in crate::kernel) fn show_system_paths(&mut self) {
        self.machine.shows_system = self.machine.root.tree.is_none();
    }
}

impl FileCall<'_> {
    fn machine_paths(&self) -> &[VisiblePath] {
        let settings = &self.cluster.files;
        if self.files.machine.root.tree.is_some() { &settings.stated_paths } else { &settings.machine_paths }
    }

    fn visible_paths(&self) -> impl Iterator<Item = &Path> {
        let system = if self.files.machine.shows_system { &SYSTEM_PATHS[..] } else { &[] };
        system
            .iter()
            .map(Path::new)
            .chain(self.machine_paths().iter().map(|visible| &*visible.on_node))
            .chain(self.files.machine.linked.iter().map(PathBuf::as_path))
    }

    /// Returns the path of a directory, if anything of the machine can be in it.
    fn path_for_import(&self, directory: InodeId) -> Option<PathBuf> {
        self.visible_paths()
            .next()
            .filter(|_| !matches!(self.files.inode(directory).mount, Mount::Proc | Mount::Sys))
            .filter(|_| !is_shared(directory) && !self.files.machine.root.mounted.contains_key(&directory))?;
        Some(OsString::from_vec(self.files.absolute_path(directory)).into())
    }

    fn is_visible(&self, path: &Path) -> bool {
        self.visible_paths().any(|visible| path.starts_with(visible))
    }

    fn on_machine(&self, path: PathBuf) -> PathBuf {
        VisiblePath::translate(self.machine_paths(), &path).unwrap_or(path)
    }

    /// Adds the machine's entry for a name that the node lacks.
    pub(super) fn import(&mut self, directory: InodeId, name: &[u8]) -> Option<InodeId> {
        let path = self.path_for_import(directory)?.join(OsStr::from_bytes(name));
        let is_of_resolver = || {
            self.files.machine.root.tree.is_none()
                && RESOLVER_FILES.iter().any(|(own, _)| path == Path::new(own))
        };
        let is_visible = self.is_visible(&path) || is_of_resolver();
        let is_on_the_way =
            |call: &Self| call.visible_paths().any(|visible| visible.starts_with(&path) && visible != path);
        if !(is_visible || is_on_the_way(self))
            || !self.files.machine.examined.insert((directory, name.to_vec()))
        {
            return None;
        }
        let on_machine = self.is_visible(&path).then(|| self.on_machine(path.clone()));
        let is_of_package = on_machine.iter().chain([&path]).any(|path| path.starts_with("/usr"));
        let inode =
            match is_visible.then(|| self.files.machine_inode(self.on_machine(path.clone()))).flatten() {
                Some(inode) => inode,
                None if is_on_the_way(self) => Inode {
                    owner: self.files.machine.root.owner,
                    ..Inode::new(InodeKind::Directory, Mount::Disk, 0o755, self.files.formatted_at)
                },
                None => return None,
            };
        if is_of_package {
            self.files.machine.follow_package_link(&inode);
        }
        let inode = self.files.add_inode(inode);
        self.files.machine.unused.extend(on_machine.map(|path| (inode, path)));
        self.files.names.install((directory, name.to_vec()), inode);
        Some(inode)
    }

    /// Returns the inode for a component of a path, and records that the run depends on it if it is the machine's.
    pub(super) fn follow_name(&mut self, directory: InodeId, name: &[u8]) -> Option<InodeId> {
        let inode = self.child(directory, name)?;
        let unused = if is_shared(inode) {
            &mut self.files.shared.state.initial.unused
        } else {
            &mut self.files.machine.unused
        };
        if let Some(path) = unused.remove(&without_mount(inode)) {
            machine_files::record(PathAspect::Entry, &path);
        }
        Some(inode)
    }

    /// Adds all entries of the machine to a directory that is about to be listed.
    pub(super) fn import_all(&mut self, directory: InodeId) {
        let Some(path) = self.path_for_import(directory) else { return };
        // The order decides the inode numbers, so it must not be that of the real directory.
        let below =
            self.visible_paths().filter_map(|visible| visible.strip_prefix(&path).ok()?.iter().next());
        let mut names: BTreeSet<OsString> = below.map(OsStr::to_owned).collect();
        if self.is_visible(&path) {
            names.append(&mut machine_files::list(&self.on_machine(path)));
        }
        names.iter().for_each(|name| _ = self.child(directory, name.as_bytes()));
    }

    /// Records that the run depends on the code in a file, if that is one of the machine.
    pub(in crate::kernel) fn note_executed(&self, file: &SharedPages) {
        self.progress
            .findings
            .executed
            .borrow_mut()
            .extend(file.machine_path().filter(|_| !file.is_of_root).map(Path::to_owned));
    }

    /// Returns a file that `execve` may run, once it is in the page cache.
    pub(in crate::kernel) fn executable_file(
        &mut self,
        fd: i32,
        path: &[u8],
        flags: i32,
    ) -> CallResult<(InodeId, ExecutableFormat)> {
        let found = self.find_path(fd, path, flags)?.inode();
        let inode =
            found.filter(|inode| self.files.inode(*inode).file_type() == S_IFREG).ok_or(Errno(EACCES))?;
        self.files.inode(inode).check_access(self.caller.credentials(), X_OK)?;
        if let InodeKind::Real(file) = &self.files.inode(inode).kind {
            file.open().ok_or(Errno(EACCES))?;
            self.note_executed(file);
        }
        self.load(inode, WHOLE_FILE)?;
        let length = self.files.length(inode);
        let format = ExecutableFormat::of(&mut |at, most| {
            self.caller.scratch.clear();
            self.read_cached(inode, at.min(length)..at.saturating_add(most as u64).min(length));
            self.caller.scratch.clone()
        });
        Ok((inode, format.ok_or(Errno(ENOEXEC))?))
    }
}
