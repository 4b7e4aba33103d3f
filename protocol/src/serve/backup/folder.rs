//! The folder of a backup. It has the data directory of each member as `node-N`, in the formats of a running node.
//!
//! It is written as `DIR.unfinished`, and one rename makes it `DIR` once all of it is durable. That cannot replace an earlier
//! backup. The identities are written last, so that no node starts on a directory that was taken out of the remains.

use crate::client::backup::{BackupFailure, BackupSink, CopiedMember};
use crate::serve::data::{node_directory, replace_file};
use crate::serve::{addresses, fixed, shapes};
use crate::stack::backup::DeviceChunk;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_node::directory::{self, private_directory, private_file};
use seedfast_node::exit_error::ExitError;
use seedfast_node::{history, identity, incarnation, recovery};
use seedfast_runtime::identity::{IdentityRecord, parse_node};
use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{self, Path, PathBuf};

const UNFINISHED: &str = "unfinished";
/// A journal is synced after this number of bytes. One long sync would delay the syncs of a node on the same disk.
const SYNC_INTERVAL: usize = 2 << 20;

/// A backup that is being written. Dropping it removes what it has written.
pub(super) struct BackupFolder {
    target: PathBuf,
    draft: PathBuf,
    /// The draft, whose lock keeps a second command out of it.
    lock: File,
    has_address_book: bool,
    /// The time of the cut, in seconds since 1970.
    time: u64,
    members: BTreeMap<NodeId, MemberDirectory>,
    is_finished: bool,
}

struct MemberDirectory {
    identity: String,
    journal: File,
    unsynced: usize,
}

fn is_draft(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == UNFINISHED)
}

fn id_of(entry: &fs::DirEntry) -> Option<NodeId> {
    parse_node(entry.file_name().to_str()?.strip_prefix("node-")?)
}

fn nodes_in(folder: &Path) -> PeerSet {
    fs::read_dir(folder).into_iter().flatten().flatten().filter_map(|entry| id_of(&entry)).collect()
}

/// Returns the path that a rename has to replace: absolute, and without a link at its end.
fn check_target(to: &Path) -> Result<PathBuf, String> {
    let at = to.display();
    let unusable = |why: io::Error| format!("{at} cannot be used: {why}");
    let target = match fs::canonicalize(to) {
        Err(why) if why.kind() == io::ErrorKind::NotFound && !to.is_symlink() => {
            path::absolute(to).map_err(unusable)?.components().collect()
        }
        existing => existing.map_err(unusable)?,
    };
    let Some(parent) = target.parent().filter(|_| target.file_name().is_some() && !is_draft(&target)) else {
        return Err(format!("{at} cannot be the name of a backup: choose another one"));
    };
    if let Ok(existing) = fs::metadata(&target) {
        if existing.dev() != fs::metadata(parent).map_err(unusable)?.dev() {
            return Err(format!("{at} is a mount point: name a new folder in it"));
        }
        if !existing.is_dir() || fs::read_dir(&target).map_err(unusable)?.next().is_some() {
            return Err(format!("{at} exists, and a backup replaces nothing: name a new folder"));
        }
    }
    Ok(target)
}

/// Creates the draft and its parents, or empties the one that an interrupted command has left. Returns it with its lock.
fn open_draft(draft: &Path) -> io::Result<File> {
    directory::create(draft, &private_directory())?;
    let lock = File::open(draft)?;
    lock.try_lock().map_err(|why| match why {
        TryLockError::WouldBlock => io::Error::other("another backup is being written there"),
        TryLockError::Error(why) => why,
    })?;
    let entries = fs::read_dir(draft)?.collect::<io::Result<Vec<_>>>()?;
    let is_written = |data: PathBuf| {
        let is_marked = [identity::UNFINISHED, identity::FILE].iter().any(|name| data.join(name).exists());
        is_marked || fs::read_dir(data).is_ok_and(|mut files| files.next().is_none())
    };
    if !entries.iter().all(|entry| id_of(entry).is_some() && is_written(entry.path())) {
        return Err(io::Error::other("it has files that no backup has written"));
    }
    entries.iter().try_for_each(|entry| fs::remove_dir_all(entry.path()))?;
    Ok(lock)
}

impl BackupFolder {
    pub(super) fn create(to: &Path, has_address_book: bool) -> Result<Self, BackupFailure> {
        let target = check_target(to).map_err(BackupFailure::Rejected)?;
        let draft = target.with_added_extension(UNFINISHED);
        let lock = open_draft(&draft).map_err(|why| {
            BackupFailure::Rejected(format!(
                "{} cannot be created ({why}): name another --to",
                draft.display()
            ))
        })?;
        Ok(BackupFolder {
            target,
            draft,
            lock,
            has_address_book,
            time: 0,
            members: BTreeMap::new(),
            is_finished: false,
        })
    }

    fn unwritable(&self, why: &io::Error) -> BackupFailure {
        let at = self.draft.display();
        BackupFailure::Void(format!(
            "{at} cannot be written ({why}): free space on that disk, or name another --to"
        ))
    }

    fn add(&mut self, member: CopiedMember) -> io::Result<()> {
        let data = node_directory(&self.draft, member.node);
        private_directory().create(&data)?;
        private_file().create_new(true).open(data.join(identity::UNFINISHED))?;
        let record = IdentityRecord { stored_at: self.time, ..member.record };
        history::create_dated(&data, &record)?;
        if self.has_address_book {
            addresses::store(&data, &member.book)?;
        }
        for (name, text) in [(shapes::FILE, &member.files.types), (fixed::FILE, &member.files.settings)] {
            if !text.is_empty() {
                replace_file(&data, name, text)?;
            }
        }
        incarnation::create(&data.join(incarnation::name(member.files.incarnation)))?;
        // The chunks of zeros stay holes. `restore` allocates all of its copy.
        let journal = private_file().create_new(true).open(directory::journal(&data))?;
        journal.set_len(member.size)?;
        self.members
            .insert(member.node, MemberDirectory { identity: member.files.identity, journal, unsynced: 0 });
        Ok(())
    }

    /// Makes the backup whole, and returns the line to print.
    pub(super) fn finish(mut self) -> Result<String, BackupFailure> {
        self.sync().map_err(|why| self.unwritable(&why))?;
        let at = self.target.display();
        fs::rename(&self.draft, &self.target).map_err(|why| {
            BackupFailure::Rejected(format!("{at} cannot be created ({why}): name another --to"))
        })?;
        if let Err(why) = File::open(self.target.with_file_name(".")).and_then(|parent| parent.sync_all()) {
            // A backup that the command reports as failed must not look whole.
            let _ = fs::rename(&self.target, &self.draft);
            return Err(self.unwritable(&why));
        }
        self.is_finished = true;
        let nodes: Vec<_> = self.members.keys().map(|NodeId(node)| format!("node-{node}")).collect();
        Ok(format!("{at}: the backup of {} has {}", recovery::with_age(self.time), nodes.join(", ")))
    }

    fn sync(&self) -> io::Result<()> {
        self.members.values().try_for_each(|member| member.journal.sync_all())?;
        for (node, member) in &self.members {
            identity::write(&node_directory(&self.draft, *node), identity::UNFINISHED, &member.identity)?;
        }
        self.lock.sync_all()
    }
}

impl MemberDirectory {
    fn write(&mut self, chunk: &DeviceChunk) -> io::Result<()> {
        self.journal.write_all_at(&chunk.bytes, chunk.at)?;
        self.unsynced += chunk.bytes.len();
        if self.unsynced >= SYNC_INTERVAL {
            self.unsynced = 0;
            self.journal.sync_data()?;
        }
        Ok(())
    }
}

impl BackupSink for BackupFolder {
    fn note_cut(&mut self) {
        self.time = history::seconds_now();
    }

    async fn begin(&mut self, members: Vec<CopiedMember>) -> Result<(), BackupFailure> {
        members.into_iter().try_for_each(|member| self.add(member)).map_err(|why| self.unwritable(&why))
    }

    async fn write(&mut self, node: NodeId, chunk: DeviceChunk) -> Result<(), BackupFailure> {
        let member = self.members.get_mut(&node).expect("all members were added");
        member.write(&chunk).map_err(|why| self.unwritable(&why))
    }
}

impl Drop for BackupFolder {
    fn drop(&mut self) {
        if !self.is_finished {
            // On NFS, a directory with an open file cannot be removed.
            self.members.clear();
            let _ = fs::remove_dir_all(&self.draft);
        }
    }
}

/// Which directory `restore` takes from the folder of a whole cluster.
pub(in crate::serve) enum WantedDirectory {
    /// That of the node of `--id`.
    Own(Option<NodeId>),
    /// None. Only the protocol knows which member has every write, so the operator has to choose.
    Named,
}

/// Returns the data directory that a flag of `restore` names: `path` itself, or one in it.
pub(in crate::serve) fn find_directory(path: &Path, wanted: &WantedDirectory) -> Result<PathBuf, ExitError> {
    let at = path.display();
    let resolved = fs::canonicalize(path).unwrap_or_else(|_| path.with_added_extension(UNFINISHED));
    let nodes = nodes_in(path);
    let lacks_identity = |data: &Path| !data.join(identity::FILE).is_file();
    let is_interrupted = |data: &Path| lacks_identity(data) && data.join(identity::UNFINISHED).exists();
    let is_unfinished =
        resolved.ancestors().take(2).any(|folder| is_draft(folder) && !nodes_in(folder).is_empty())
            || is_interrupted(path)
            || nodes.iter().any(|node| is_interrupted(&node_directory(path, node)));
    if is_unfinished {
        return Err(ExitError::usage(format!(
            "{at} is no whole backup, because the command that writes it was interrupted or still runs: name another one"
        )));
    }
    let data = match (nodes.iter().next().filter(|_| lacks_identity(path)), wanted) {
        (None, _) => path.to_owned(),
        (Some(first), WantedDirectory::Named) => {
            return Err(ExitError::usage(format!(
                "{at} has the directories of a whole cluster: restore it with --from, which keeps every write, or name one \
                 directory, such as {}",
                node_directory(path, first).display()
            )));
        }
        (Some(_), WantedDirectory::Own(Some(node))) if nodes.contains(*node) => node_directory(path, *node),
        (Some(_), WantedDirectory::Own(_)) => {
            let ids: Vec<_> = nodes.iter().map(|NodeId(node)| node.to_string()).collect();
            return Err(ExitError::usage(format!(
                "{at} has the directories of a whole cluster: give --id one of {}",
                ids.join(", ")
            )));
        }
    };
    if lacks_identity(&data) {
        return Err(ExitError::usage(format!(
            "{} is no copy of a data directory, because it has no file `{}`: name such a copy, and unpack an archive first",
            data.display(),
            identity::FILE
        )));
    }
    if let Some(nested) = nested_backup(&data) {
        return Err(ExitError::usage(format!(
            "{} has another data directory in it, as after a second `cp -a` to the same place: move {} out of it, and \
             name the one that you mean",
            data.display(),
            nested.display()
        )));
    }
    Ok(data)
}

/// Returns a data directory at any depth within `directory`. Links are not followed.
fn nested_backup(directory: &Path) -> Option<PathBuf> {
    let entries = fs::read_dir(directory).ok()?.flatten();
    entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).find_map(|entry| {
        let path = entry.path();
        if path.join(identity::FILE).is_file() { Some(path) } else { nested_backup(&path) }
    })
}
