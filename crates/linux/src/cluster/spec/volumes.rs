//! Decides which mounts of a cluster show the same files, and what those volumes begin with.
//!
//! | cluster file | shares |
//! |---|---|
//! | `{ volume = "NAME" }` | a volume that begins with what the first image has at that path. As in Docker, a service comes after those on which it depends |
//! | `{ volume = "NAME", empty = true }` | the same, without this image's files (`nocopy`) |
//! | `{ from = "src", shared = true }` | a file or directory of the machine, which itself never changes. With `empty = true` it need not exist |
//! | `volumes_from = ["web:ro"]` | all volumes and mounts of another program's first instance, including those of its image |
//!
//! A test mounts a volume of a Compose file by its `name`, or else by its key. A missing subpath is created. Mounts of
//! nested paths, such as `.` and `./uploads`, share their files. A volume with only one mount stays on its node's disk,
//! and so do `files`, secrets and further mounts below a shared one.
//!
//! # Faults
//!
//! If all nodes but one mount a volume `read_only` (`:ro` in Compose), the volume is on that writer's disk. It meets
//! the writer's disk errors, and loses unsynced data when the writer loses power. Its readers then lose power too, as
//! on one host. Damage and `wipe` do not reach it. Programs that run outside the faults, such as `after_boot` and
//! `after_heal`, may write as well; their changes are durable at once.
//!
//! A volume with several writers is on no disk, so every completed write stays, synced or not. The same holds if a
//! reader cannot lose power, because it is a test under the faults or is spared. A power loss of a node that has
//! changed files there raises the warning `untested-volume`.
//!
//! A node that is killed or loses power releases its locks, and a paused node keeps them. Partitions have no effect.
//!
//! # What nodes share
//!
//! Each change is visible to all nodes at once. File locks, inotify, Unix stream and `SOCK_SEQPACKET` sockets and
//! shared mappings work between nodes, so SQLite's WAL mode does too. A process on another node has the id 0.
//!
//! FIFOs, Unix datagrams, passed descriptors and futexes in a mapped file work only within a node. Between nodes, they
//! fail the run as `unsupported`.
//!
//! Files from the machine, and the root of a volume that no image fills, belong to each node's own user until a
//! `chown`. New files belong to their creator, so services with different users need the permissions that they need
//! under Docker.
//!
//! All shared volumes together have the cluster's `disk_size`, and count towards the `max_file_data` of each node that
//! mounts one.
//!
//! # Data directories in a project
//!
//! If one service binds `.:/app` and another `./pg:/var/lib/postgresql/data`, the database keeps that directory on its
//! own disk, so that power losses test it. This applies to a writable bind mount of a Compose file if:
//!
//! - its target is a `VOLUME` of the image, lies in `/var/lib`, or is called `data`; and
//! - it overlaps only with mounts of the Compose file's directory, or of one above, which show it at another path.
//!
//! Those mounts keep showing the files of the machine, and creating a file in `/app/pg` fails the run as `unsupported`.
//! To share the directory instead:
//!
//! ```toml
//! server.db.mounts."/var/lib/postgresql/data" = { from = "pg", shared = true }
//! ```
//!
//! # Devices
//!
//! Each mount has its own `st_dev`, and so does `/data` on a node without an image. If a mount is shared, is a `tmpfs`
//! or comes from a Compose file, a rename or link across it fails with `EXDEV`, and removing its mount point with
//! `EBUSY`.
//!
//! A mount of `/dev/null` hides a file. `/dev/zero`, `/dev/full`, `/dev/random` and `/dev/urandom` can be mounted too.

use crate::cluster::{Cluster, ProgramSpec};
use crate::kernel::settings::container::{MountSource, NodeMount, SharedMount, VolumeOrigin, VolumeWriter};
use libc::S_IFDIR;
use seedfast_boundary::{NodeId, PeerSet};
use seedfast_harness::rules::HostKind;
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_sim::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};

/// What identifies the files of a mount. Two mounts share files if the path of one begins with that of the other.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum VolumeName {
    /// The name of a volume, followed by a subpath.
    Named(PathBuf),
    Machine(PathBuf),
    /// A host name followed by the path of its mount, which only `volumes_from` can share.
    Anonymous(String),
}

impl VolumeName {
    /// Returns the name of a path of the machine that need not exist.
    pub(crate) fn of_machine(path: &Path) -> Self {
        let path = std::path::absolute(path).unwrap_or_default();
        let canonical = path.ancestors().find_map(|top| {
            Some(top.canonicalize().ok()?.iter().chain(path.strip_prefix(top).ok()?).collect())
        });
        VolumeName::Machine(canonical.unwrap_or(path))
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        let VolumeName::Named(name) = self else { return Ok(()) };
        if name.file_name().is_some() && name.components().all(|part| matches!(part, Component::Normal(_))) {
            return Ok(());
        }
        Err(format!("`{}` cannot name a volume: write NAME or NAME/SUBPATH, without `..`", name.display()))
    }

    /// Returns the outermost of `all` that contains it, and its path there.
    fn within(&self, all: &BTreeSet<&Self>) -> (Self, PathBuf) {
        let (path, named): (_, fn(PathBuf) -> Self) = match self {
            VolumeName::Named(path) => (path, VolumeName::Named),
            VolumeName::Machine(path) => (path, VolumeName::Machine),
            VolumeName::Anonymous(_) => return (self.clone(), PathBuf::new()),
        };
        let top = path.ancestors().filter(|top| all.contains(&named(top.into()))).last().unwrap_or(path);
        (named(top.into()), path.iter().skip(top.iter().count()).collect())
    }
}

/// A mount as it is if no other has its files, and the name by which others can have them.
#[derive(Clone)]
pub(crate) struct MountSpec {
    pub(crate) mount: NodeMount,
    pub(crate) name: Option<VolumeName>,
    /// The paths of the node within it of which another mount has its own copy.
    pub(crate) detached: Vec<PathBuf>,
}

impl From<NodeMount> for MountSpec {
    fn from(mount: NodeMount) -> Self {
        MountSpec { mount, name: None, detached: Vec::new() }
    }
}

/// A mount of one node.
pub(crate) struct MountUse<'a> {
    pub(crate) node: usize,
    pub(crate) spec: MountSpec,
    pub(crate) is_read_only: bool,
    /// The program that has declared it.
    pub(crate) program: &'a ProgramSpec,
}

impl MountUse<'_> {
    /// Returns the path at which it shows the root of another mount, if both come from the machine.
    pub(crate) fn path_of(&self, inner: &Self) -> Option<PathBuf> {
        let (VolumeName::Machine(top), VolumeName::Machine(path)) =
            (self.spec.name.as_ref()?, inner.spec.name.as_ref()?)
        else {
            return None;
        };
        Some(Path::new(&self.spec.mount.path).join(path.strip_prefix(top).ok()?))
    }

    pub(crate) fn is_file(&self) -> bool {
        matches!(&self.spec.mount.source, MountSource::Machine(path) if path.is_file())
    }

    /// Whether it shows the files of another mount of the machine in a second place, and one of them can write.
    fn exchanges_with(&self, inner: &Self) -> bool {
        let Some(path) = self.path_of(inner) else { return false };
        let is_elsewhere = self.node != inner.node || path != Path::new(&inner.spec.mount.path);
        is_elsewhere && !(self.is_read_only && inner.is_read_only)
    }
}

/// The mounts of all nodes.
pub(crate) struct ClusterMounts<'a> {
    pub(crate) uses: Vec<MountUse<'a>>,
    /// The volumes that are shared, by their numbers.
    pub(crate) shared: Vec<VolumeName>,
}

impl Cluster {
    /// Mounts a volume at an absolute path of the program that was added last. All instances of all programs that mount
    /// the same name see the same files, as on one Docker host. `NAME/SUBPATH` mounts a part of it.
    ///
    /// It begins with what the first of their images has at that path. If all nodes but one mount it
    /// [read-only](Self::read_only), it loses unsynced data with that writer, and its readers then lose power too.
    #[track_caller]
    pub fn shared_volume(self, name: impl AsRef<str>, path: impl AsRef<str>) -> Self {
        self.volume(&path).share(path.as_ref(), VolumeName::Named(name.as_ref().into()))
    }

    /// Like [`shared_volume`](Self::shared_volume), without what this program's image has there.
    #[track_caller]
    pub fn empty_shared_volume(self, name: impl AsRef<str>, path: impl AsRef<str>) -> Self {
        self.empty_volume(&path).share(path.as_ref(), VolumeName::Named(name.as_ref().into()))
    }

    /// Like [`mount`](Self::mount), but all nodes that mount these files in this way see each other's changes, as in a
    /// [`shared_volume`](Self::shared_volume). The files of the machine never change.
    #[track_caller]
    pub fn shared_mount(self, on_machine: impl AsRef<Path>, on_node: impl AsRef<str>) -> Self {
        let name = VolumeName::of_machine(on_machine.as_ref());
        self.mount(on_machine.as_ref(), on_node.as_ref()).share(on_node.as_ref(), name)
    }

    /// Gives the program that was added last the volumes and mounts of the first instance of another, at the same paths.
    /// With `PROGRAM:ro`, it can only read them.
    #[track_caller]
    pub fn volumes_from(mut self, program: impl Into<String>) -> Self {
        self.last().container.volumes_from.push(program.into());
        self.changed()
    }

    /// Returns the mounts of an instance by their paths. `heirs` are the programs whose `volumes_from` have led to it.
    fn mounts_of<'a>(
        &'a self,
        program: &'a ProgramSpec,
        instance: u8,
        heirs: &[&str],
    ) -> Result<BTreeMap<String, MountUse<'a>>, String> {
        if heirs.contains(&program.name) {
            return Err(format!("the `volumes_from` of `{}` lead back to it: remove one", program.name));
        }
        let own = |mut spec: MountSpec| {
            let path = spec.mount.path.clone();
            if spec.can_be_shared() {
                spec.name.get_or_insert_with(|| {
                    VolumeName::Anonymous(format!("{}-{instance}:{path}", program.name))
                });
            }
            let is_read_only =
                program.container.read_only.iter().any(|own| Path::new(own) == Path::new(&path));
            (path, MountUse { node: 0, spec, is_read_only, program })
        };
        let mut mounts = BTreeMap::from_iter(program.image_volumes().map(own));
        for entry in &program.container.volumes_from {
            let name = entry.strip_suffix(":ro").or(entry.strip_suffix(":rw")).unwrap_or(entry);
            let other = self.programs.iter().find(|other| other.name == name).ok_or_else(|| {
                format!(
                    "`{}` has `volumes_from` `{name}`, which is no program: correct the name",
                    program.name
                )
            })?;
            for (path, mut mount) in self.mounts_of(other, 0, &[heirs, &[program.name]].concat())? {
                mount.is_read_only |= entry.ends_with(":ro");
                mounts.extend(mount.spec.name.is_some().then_some((path, mount)));
            }
        }
        mounts.extend(program.container.mounts.values().cloned().map(own));
        Ok(mounts)
    }

    pub(crate) fn mounts(&self) -> Result<ClusterMounts<'_>, String> {
        let mut uses = Vec::new();
        for (node, (program, instance)) in self.nodes().enumerate() {
            uses.extend(
                self.mounts_of(program, instance, &[])?.into_values().map(|one| MountUse { node, ..one }),
            );
        }
        let names = BTreeSet::from_iter(uses.iter().filter_map(|one| one.spec.name.as_ref()));
        // The order is that of the description, because the paths of the machine differ in a replay.
        let mut volumes = Vec::<(VolumeName, Vec<(usize, PathBuf)>)>::new();
        for (index, one) in uses.iter().enumerate() {
            let Some((top, subpath)) = one.spec.name.as_ref().map(|name| name.within(&names)) else {
                continue;
            };
            match volumes.iter_mut().find(|(name, _)| *name == top) {
                Some((_, members)) => members.push((index, subpath)),
                None => volumes.push((top, vec![(index, subpath)])),
            }
        }
        let mut mounts = ClusterMounts { uses, shared: Vec::new() };
        for (name, members) in volumes {
            if !needs_sharing(&name, &Vec::from_iter(members.iter().map(|(index, _)| &mounts.uses[*index]))) {
                continue;
            }
            let whole = members.iter().filter(|(_, subpath)| subpath.as_os_str().is_empty());
            let origin = self.origin(&Vec::from_iter(whole.map(|(index, _)| &mounts.uses[*index])));
            let volume = mounts.shared.len() as u32;
            for (index, subpath) in members {
                let is_file = mounts.uses[index].is_file();
                mounts.uses[index].spec.mount.source = MountSource::Shared(SharedMount {
                    volume,
                    origin: origin.clone(),
                    subpath,
                    is_file,
                    writer: None,
                });
            }
            mounts.shared.push(name);
        }
        Ok(mounts)
    }

    /// Puts each shared volume on the disk of its writer, if it has only one and all its readers can lose power.
    pub(crate) fn assign_writers(&self, mounts: &mut ClusterMounts<'_>) {
        for volume in 0..mounts.shared.len() as u32 {
            let is_member = |one: &&mut MountUse<'_>| matches!(&one.spec.mount.source, MountSource::Shared(shared) if shared.volume == volume);
            let members = Vec::from_iter(mounts.uses.iter_mut().filter(is_member));
            let writer = self.sole_writer(&members);
            for one in members {
                if let MountSource::Shared(shared) = &mut one.spec.mount.source {
                    shared.writer = writer;
                }
            }
        }
    }

    fn sole_writer(&self, uses: &[&mut MountUse<'_>]) -> Option<VolumeWriter> {
        let surface = self.fault_surface();
        // A migration or a final check runs outside the faults, so it neither competes with the writer nor sees a loss.
        let active = || uses.iter().filter(|one| surface.hosts[one.node].kind != HostKind::Idle);
        let node = active().find(|one| !one.is_read_only)?.node as u8;
        let mut readers = PeerSet::EMPTY;
        for other in active().filter(|one| one.node != usize::from(node)) {
            // A reader that kept running would see data vanish, which no real host can show.
            let keeps_power =
                other.program.runs_once || surface.spares(other.node as u8, FaultFamily::PowerLosses);
            if !other.is_read_only || keeps_power {
                return None;
            }
            readers = readers.with(NodeId(other.node as u8));
        }
        Some(VolumeWriter { node, readers })
    }

    /// Docker fills an empty volume from the image of each container that it creates, and creates dependencies first.
    fn origin(&self, uses: &[&MountUse<'_>]) -> VolumeOrigin {
        let mut directories = Vec::new();
        for MountUse { spec: MountSpec { mount, .. }, program, .. } in uses {
            match (&mount.source, &program.container.image) {
                (MountSource::Machine(path), _) => return VolumeOrigin::Machine(path.clone()),
                (MountSource::Volume, Some(image)) => {
                    let found = image.find(mount.path.as_ref(), S_IFDIR);
                    directories.extend(found.map(|position| (program, &image.tree, position)));
                }
                _ => {}
            }
        }
        let first = directories.into_iter().min_by_key(|(program, tree, position)| {
            let entry = tree.entry(*position);
            let is_empty = entry.children.is_empty();
            // An empty directory supplies only its owner, and root can write to that of another user.
            (is_empty, is_empty && entry.owner.user == 0, self.count_dependencies(program))
        });
        first.map_or(VolumeOrigin::Empty, |(_, tree, position)| VolumeOrigin::Image(tree.clone(), position))
    }

    /// Counts the programs for which one waits, directly or not.
    fn count_dependencies(&self, program: &ProgramSpec) -> usize {
        let mut found = BTreeSet::new();
        let mut pending = vec![program];
        while let Some(next) = pending.pop() {
            for (name, _) in next.lifecycle.after.iter().filter(|(name, _)| found.insert(*name)) {
                pending.extend(self.programs.iter().find(|other| other.name == *name));
            }
        }
        found.len()
    }
}

/// What needs no sharing stays on the disk of its node, where faults reach it.
fn needs_sharing(name: &VolumeName, uses: &[&MountUse<'_>]) -> bool {
    match name {
        VolumeName::Machine(_) => {
            uses.iter().any(|outer| uses.iter().any(|inner| outer.exchanges_with(inner)))
        }
        _ => uses.len() > 1,
    }
}
