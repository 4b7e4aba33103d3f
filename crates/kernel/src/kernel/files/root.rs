//! A read-only tree below the files of a node.
//!
//! As with the machine's files, a name enters the node's tree when it is first looked up. From then on it is a name like
//! any other. As in overlayfs, the contents of a file are copied to the disk when it is first opened for writing.

use super::inodes::{Inode, InodeKind, LinkTarget, Mount, SECOND};
use super::names::{EntryKey, ROOT};
use super::paths::{MOST_LINKS, ResolvedFile};
use super::shared::{is_shared, without_mount};
use super::system::FileGenerator;
use super::{FileCall, InodeId, NodeFiles};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::credentials::ProcessCredentials;
use crate::kernel::settings::container::{FileOwner, NodeContainer, RootTree, VolumeOrigin};
use crate::platform::{SharedPages, machine_files};
use libc::{AT_FDCWD, EACCES, ENOSPC, EROFS, S_IFDIR, S_IFLNK, S_IFMT, S_IFREG};
use seedfast_sim::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The inodes of the tree, by their positions in it.
pub(super) const TREE_INODES: Range<InodeId> = 1 << 30..1 << 31;

#[derive(Default)]
pub(super) struct RootView {
    pub(super) tree: Option<Arc<dyn RootTree>>,
    /// The owner of the files that the test has put on the node.
    pub(super) owner: FileOwner,
    /// The directories that hide what is below them, each with the machine's directory that it shows instead.
    pub(super) mounted: BTreeMap<InodeId, Option<PathBuf>>,
    /// The positions of the names that were imported. One that the node has removed must not return.
    imported: BTreeSet<u32>,
}

fn names(path: &[u8]) -> impl DoubleEndedIterator<Item = Vec<u8>> {
    path.split(|byte| *byte == b'/').filter(|name| !matches!(*name, b"" | b".")).map(Vec::from)
}

impl RootView {
    pub(super) fn new(container: &NodeContainer) -> Self {
        let owner = container.user.as_ref().map(|user| user.ids).unwrap_or_default();
        RootView { tree: container.root.clone(), owner, ..RootView::default() }
    }

    /// Returns the tree and the position of an inode that stems from it.
    fn origin(&self, inode: InodeId) -> Option<(&dyn RootTree, u32)> {
        let tree = self.tree.as_deref().filter(|_| inode == ROOT || TREE_INODES.contains(&inode))?;
        Some((tree, inode.saturating_sub(TREE_INODES.start) as u32))
    }
}

pub(super) fn tree_inode(tree: &dyn RootTree, position: u32) -> Inode {
    let entry = tree.entry(position);
    let kind = match entry.mode & S_IFMT {
        S_IFDIR => InodeKind::Directory,
        S_IFLNK => InodeKind::Link(LinkTarget::Path(entry.target.to_vec().into())),
        S_IFREG => InodeKind::Real(SharedPages::of_root(tree.contents(position), entry.length).into()),
        _ => InodeKind::Fifo,
    };
    let modified = i128::from(entry.modified) * SECOND;
    Inode { owner: entry.owner, ..Inode::new(kind, Mount::Disk, entry.mode & !S_IFMT, modified) }
}

impl NodeFiles {
    /// Whether a directory may have entries that were not imported yet.
    pub(super) fn is_lazy(&self, directory: InodeId) -> bool {
        let root = &self.machine.root;
        root.origin(directory).is_some()
            || matches!(root.mounted.get(&directory), Some(Some(_)))
            || self.shared.state.initial.origins.contains_key(&without_mount(directory))
    }

    /// Returns an entry of the node, of its tree or of a mount.
    pub(super) fn own_child(&mut self, directory: InodeId, name: &[u8]) -> Option<InodeId> {
        self.populate(directory);
        self.names.get(directory, name).or_else(|| self.import_lower(directory, name))
    }

    /// Adds the entry of the tree or of a mount for a name that the node lacks.
    pub(super) fn import_lower(&mut self, directory: InodeId, name: &[u8]) -> Option<InodeId> {
        if is_shared(directory) {
            return self.import_shared(directory, name);
        }
        if let Some(on_machine) = self.machine.root.mounted.get(&directory) {
            let path = on_machine.as_ref()?.join(OsStr::from_bytes(name));
            let key = (directory, name.to_vec());
            return self.machine.examined.insert(key.clone()).then(|| self.mount_machine_path(key, path))?;
        }
        let (tree, position) = self.machine.root.origin(directory)?;
        let position = tree.child(position, name)?;
        self.machine.root.imported.insert(position).then_some(())?;
        let tree = self.machine.root.tree.as_deref()?;
        let entry = tree.entry(position);
        let id = TREE_INODES.start + entry.first_name as usize;
        self.inodes.entry(id).or_insert_with(|| tree_inode(tree, position));
        if entry.links > 1 {
            *self.names.unlisted.entry(id).or_insert(entry.links) -= 1;
        }
        self.names.install((directory, name.to_vec()), id);
        Some(id)
    }

    /// Adds all such entries of a directory.
    pub(super) fn import_all_lower(&mut self, directory: InodeId) {
        let root = &self.machine.root;
        let names: Vec<Vec<u8>> = match (root.origin(directory), root.mounted.get(&directory)) {
            (_, Some(Some(path))) => {
                machine_files::list(path).iter().map(|name| name.as_bytes().into()).collect()
            }
            (Some((tree, position)), _) => {
                let new = tree.entry(position).children.filter(|child| !root.imported.contains(child));
                new.map(|child| tree.entry(child).name.into()).collect()
            }
            _ => self.initial_names(directory),
        };
        names.iter().for_each(|name| _ = self.own_child(directory, name));
    }

    pub(super) fn mount_machine_path(&mut self, key: EntryKey, path: PathBuf) -> Option<InodeId> {
        let inode = Inode { owner: self.machine.root.owner, ..self.machine_inode(path.clone())? };
        if self.machine.root.tree.is_none() && path.starts_with("/usr") {
            self.machine.follow_package_link(&inode);
        }
        let inode = self.add_inode(inode);
        if self.is_directory(inode) {
            self.machine.root.mounted.insert(inode, Some(path.clone()));
        }
        self.machine.unused.insert(inode, path);
        self.names.install(key, inode);
        Some(inode)
    }

    /// Creates an inode of the test, in place of what has its name.
    pub(super) fn add_initial(&mut self, key: EntryKey, kind: InodeKind, permissions: u32) -> InodeId {
        let inode = Inode::new(kind, Mount::Disk, permissions, self.formatted_at);
        let inode = self.add_inode(Inode { owner: self.machine.root.owner, ..inode });
        self.names.install(key, inode);
        inode
    }

    /// Returns a directory of a new disk, and creates what is missing of it. The links of the tree are followed.
    pub(super) fn make_directories(&mut self, path: &str) -> InodeId {
        self.plant_tree();
        let mut pending = Vec::from_iter(names(path.as_bytes()).rev());
        let mut reached = ROOT;
        let mut links = 0;
        while let Some(name) = pending.pop() {
            if name == b".." {
                reached = self.parent(reached);
                continue;
            }
            if let Some(link) = self.own_task_link(reached, &name) {
                reached = link;
                continue;
            }
            let found = self.own_child(reached, &name);
            reached = match found.map(|id| (id, self.inode(id))) {
                Some((id, Inode { kind: InodeKind::Directory, .. })) => id,
                Some((id, Inode { kind: InodeKind::Link(LinkTarget::Path(target)), .. }))
                    if (TREE_INODES.contains(&id) || is_shared(id)) && links < MOST_LINKS =>
                {
                    links += 1;
                    pending.extend(names(target).rev());
                    if target.starts_with(b"/") { ROOT } else { reached }
                }
                None if is_shared(reached) => self
                    .add_shared((reached, name), VolumeOrigin::Empty)
                    .expect("an empty directory needs no source"),
                _ => self.add_initial((reached, name), InodeKind::Directory, 0o755),
            };
        }
        reached
    }

    /// Returns the entry for an absolute path on a new disk, where it is about to be replaced.
    pub(super) fn make_room(&mut self, path: &str) -> EntryKey {
        let (parent, name) = path.trim_end_matches('/').rsplit_once('/').unwrap_or_default();
        let directory = self.make_directories(parent);
        // What is replaced must not appear when its replacement is removed.
        self.own_child(directory, name.as_bytes());
        (directory, name.into())
    }
}

impl FileCall<'_> {
    /// Gives a process that the supervisor starts the user and the working directory of its node.
    pub(in crate::kernel) fn enter_container(&mut self) -> CallResult<()> {
        let NodeContainer { user, working_directory, .. } = &self.node.setup.container;
        if let Some(path) = working_directory {
            // A container engine enters the directory even if the user could not.
            let own = std::mem::replace(self.caller.credentials_mut(), ProcessCredentials::of_supervisor());
            let entered =
                self.find_path(AT_FDCWD, path.as_bytes(), 0).and_then(|file| self.change_directory(file));
            *self.caller.credentials_mut() = own;
            entered?;
        }
        if let Some(user) = user {
            *self.caller.credentials_mut() = ProcessCredentials::of_user(user);
        }
        Ok(())
    }

    /// Fills a new directory of the machine with links to the libraries of the caller, if the node has a tree. A debugger
    /// asks for each by the name that the loader has looked up.
    pub(in crate::kernel) fn link_libraries(&mut self, directory: &Path) -> io::Result<()> {
        if self.files.machine.root.tree.is_none() {
            return Ok(());
        }
        let paths = self.files.inodes.own.keys().filter_map(|inode| self.files.names.path_of(*inode));
        let mut links = BTreeMap::new();
        for path in Vec::from_iter(paths.filter(|path| path.contains(".so"))) {
            let inode = self.find_path(AT_FDCWD, path.as_bytes(), 0).ok().and_then(ResolvedFile::inode);
            let mut sources =
                self.caller.process.mappings.regions().filter_map(|region| region.source.as_ref());
            let file = sources
                .find(|source| Some(source.inode) == inode)
                .and_then(|source| source.pages.machine_path());
            links.extend(
                Path::new(&path).file_name().map(|name| directory.join(name)).zip(file.map(Path::to_owned)),
            );
        }
        std::fs::create_dir(directory)?;
        links.iter().try_for_each(|(link, file)| std::os::unix::fs::symlink(file, link))
    }

    /// Turns a file that is about to be written into one of the disk, unless it is one.
    pub(super) fn copy_up(&mut self, id: InodeId) -> CallResult<()> {
        self.files.check_writable_mount(id)?;
        self.copy_contents(id)
    }

    /// Does the same even in a read-only mount.
    pub(super) fn copy_contents(&mut self, id: InodeId) -> CallResult<()> {
        let inode = self.files.inode(id);
        match &inode.kind {
            InodeKind::Real(file) if file.open().is_none() => return Err(Errno(EACCES)),
            InodeKind::Real(file) if file.length() > self.node.setup.disk.max_file_data => {
                return Err(Errno(ENOSPC));
            }
            InodeKind::Real(_) => {}
            InodeKind::Generated(FileGenerator::OfTask) => return Ok(()),
            InodeKind::Generated(_) if inode.mount == Mount::Disk => self.generate(id),
            // Docker mounts `/sys` and `/proc/sys` so.
            InodeKind::Generated(_) => return Err(Errno(EROFS)),
            _ => return Ok(()),
        }
        self.caller.scratch.clear();
        self.read_cached(id, 0..self.files.length(id));
        self.files.store.copy_up(id, std::mem::take(&mut self.caller.scratch));
        self.files.inode_mut(id).kind = InodeKind::File;
        Ok(())
    }
}
