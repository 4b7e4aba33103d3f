//! The files of an earlier start that a host removes before a server starts again.

use super::inodes::InodeKind;
use super::names::ROOT;
use super::shared::{is_shared, without_mount};
use super::{FileCall, InodeId, NodeFiles, PowerDamage};
use seedfast_sim::{BTreeMap, BTreeSet};

/// The directories that are a `tmpfs` on a host, by their components.
const RUN_DIRECTORIES: [&[&str]; 2] = [&["run"], &["var", "run"]];

/// What crashes have left on a disk.
#[derive(Default)]
pub(in crate::kernel) struct CrashRemains {
    pub(super) power_losses: u64,
    /// What a power loss has last done to each path, after the number of that loss.
    pub(in crate::kernel) damage: BTreeMap<String, (u64, PowerDamage)>,
    /// The pid files that have lost data in one.
    pub(super) torn_pid_files: BTreeSet<InodeId>,
    /// The last of the inodes that the test and the setup have created, which are never cleaned up.
    pub(super) last_installed: InodeId,
    /// A file of this node that a power loss has spared, because its shared volume is on no disk.
    pub(in crate::kernel) spared_file: Option<String>,
    pub(super) data: super::reloads::DataFiles,
}

impl NodeFiles {
    /// Whether the program itself has created an inode, and not the test, the setup or an image.
    pub(super) fn is_of_program(&self, inode: InodeId) -> bool {
        (self.remains.last_installed + 1..=self.last_inode).contains(&inode)
    }

    /// Removes the pid files that a crash has left empty or torn, and returns their paths.
    ///
    /// No server can tell such a file from that of an instance that is just starting, and PostgreSQL refuses to start.
    /// A complete one stays, because a server has to notice that its process is gone.
    pub(in crate::kernel) fn remove_torn_pid_files(&mut self) -> Vec<String> {
        let is_torn = |id: InodeId| {
            self.store.length(id) == 0 || self.remains.torn_pid_files.contains(&without_mount(id))
        };
        let files = self
            .inodes
            .own
            .iter()
            .filter(|(id, inode)| self.is_of_program(**id) && matches!(inode.kind, InodeKind::File));
        // Another node may be about to fill such a file, or hold a lock on it.
        let shared = self.shared.pid_files.iter().filter(|id| self.inode(**id).opens == 0);
        let files = files.map(|(id, _)| id).chain(shared);
        let named = files.filter_map(|id| Some((*id, self.names.entry_of(*id)?)));
        let torn = named.filter(|(id, entry)| is_pid_file(&entry.1) && is_torn(*id));
        let torn = Vec::from_iter(torn.map(|(id, entry)| (id, entry.into_owned())));
        let mut paths = Vec::new();
        for (id, entry) in torn {
            paths.extend(self.names.path_of_entry(&entry));
            if self.is_on_disk(id) {
                self.names.change(vec![(entry, None)]);
            } else {
                self.names.set(&entry, None);
            }
            self.reclaim_if_unused(id);
        }
        paths
    }
}

impl FileCall<'_> {
    /// Removes the pid files, locks and sockets that the program has put into `/run`, as a reboot does. Other files stay,
    /// because tests may keep data there. In a container, `/run` is an ordinary directory.
    pub(super) fn empty_run_directories(&mut self) {
        if self.files.machine.root.tree.is_some() {
            return;
        }
        for path in RUN_DIRECTORIES {
            let found =
                path.iter().try_fold(ROOT, |parent, name| self.files.names.get(parent, name.as_bytes()));
            found.into_iter().for_each(|directory| self.remove_files_of_program(directory));
        }
    }

    fn remove_files_of_program(&mut self, directory: InodeId) {
        let path = self.files.path_of(directory);
        if is_shared(directory) || self.node.setup.container.mounts.iter().any(|mount| mount.path == path) {
            return;
        }
        let entries = self.files.names.entries(directory).map(|(name, id)| ((directory, name.to_vec()), id));
        for (entry, inode) in Vec::from_iter(entries) {
            if self.files.machine.examined.contains(&entry) {
                // It is a file of the machine.
                continue;
            }
            self.remove_files_of_program(inode);
            let is_marker = entry.1.ends_with(b"pid")
                || entry.1.ends_with(b"lock")
                || matches!(self.files.inode(inode).kind, InodeKind::Socket);
            if is_marker
                && self.files.is_of_program(inode)
                && self.files.names.entries(inode).next().is_none()
            {
                self.files.names.set(&entry, None);
                self.files.reclaim_if_unused(inode);
            }
        }
    }
}

/// Whether a file holds its server's process id. PostgreSQL keeps a second one beside its socket. Other `*.lock` files
/// are often empty on purpose.
pub(super) fn is_pid_file(name: &[u8]) -> bool {
    name.ends_with(b".pid") || (name.starts_with(b".s.PGSQL.") && name.ends_with(b".lock"))
}

#[cfg(test)]
mod tests {
    use super::is_pid_file;

    #[test]
    fn a_lock_counts_only_if_it_holds_a_process_id() {
        let names = ["postmaster.pid", ".s.PGSQL.5432.lock", ".s.PGSQL.5432", "mongod.lock"];
        assert_eq!(names.map(|name| is_pid_file(name.as_bytes())), [true, true, false, false]);
    }
}
