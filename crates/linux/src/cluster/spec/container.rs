//! The settings that a program has in common with a container: its image, entry point, user, directory and mounts.

use crate::cluster::spec::users;
use crate::cluster::spec::volumes::{ClusterMounts, MountSpec, VolumeName};
use crate::cluster::{Cluster, ProgramSpec, strings};
use crate::kernel::settings::VisiblePath;
use crate::kernel::settings::container::{
    MOUNTABLE_DEVICES, MountBoundary, MountSource, NodeContainer, NodeMount, NodeUser, RootTree,
};
use crate::kernel::{USUAL_GROUPS, USUAL_USERS, WORKING_DIRECTORY};
use crate::platform::{FileContents, ProgramMain};
use libc::{S_IFDIR, S_IFLNK, S_IFMT, S_IFREG};
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The files in which Debian, Alpine and Red Hat keep the certificates that programs trust.
const TRUST_STORES: [&str; 2] =
    ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem"];
const MOST_LINKS: usize = 40;
/// Maximum length of a file of an image that is read before a run.
const LONGEST_TEXT: u64 = 16 << 20;

/// A container image, with the settings that apply unless the program has its own.
pub(crate) struct ProgramImage {
    pub(crate) name: String,
    pub(crate) digest: String,
    pub(crate) tree: Arc<dyn RootTree>,
    pub(crate) entrypoint: Vec<String>,
    pub(crate) command: Vec<String>,
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) user: String,
    pub(crate) working_directory: String,
    pub(crate) volumes: Vec<String>,
    #[cfg(feature = "cluster-file")]
    pub(crate) health_check: Option<crate::HealthCheck>,
}

impl ProgramImage {
    /// Returns the position of a file of this type. Links are followed within the image.
    pub(crate) fn find(&self, path: &Path, file_type: u32) -> Option<u32> {
        let mut pending = Vec::from_iter(path.iter().rev());
        let mut reached = Vec::new();
        let mut links = 0..MOST_LINKS;
        while let Some(name) = pending.pop() {
            match name.as_bytes() {
                b"/" => reached.clear(),
                b"." => {}
                b".." => _ = reached.pop(),
                name => {
                    let position = self.tree.child(reached.last().copied().unwrap_or(0), name)?;
                    let entry = self.tree.entry(position);
                    if entry.mode & S_IFMT == S_IFLNK {
                        links.next()?;
                        pending.extend(Path::new(OsStr::from_bytes(entry.target)).iter().rev());
                    } else {
                        reached.push(position);
                    }
                }
            }
        }
        reached.pop().filter(|position| self.tree.entry(*position).mode & S_IFMT == file_type)
    }
}

#[derive(Default)]
pub(crate) struct ContainerSpec {
    pub(crate) image: Option<ProgramImage>,
    /// Why the image could not be loaded.
    pub(crate) problem: Option<String>,
    entrypoint: Option<Vec<String>>,
    user: Option<String>,
    added_groups: Vec<String>,
    has_init: bool,
    working_directory: Option<String>,
    pub(crate) mounts: BTreeMap<String, MountSpec>,
    pub(crate) read_only: Vec<String>,
    pub(crate) volumes_from: Vec<String>,
    /// Whether it stems from a Compose file, so that the volumes of its image are strict.
    pub(crate) is_service: bool,
}

pub(crate) fn is_mountable_device(path: &Path) -> bool {
    MOUNTABLE_DEVICES.iter().any(|device| path == Path::new(device))
}

fn mount_key(path: &str) -> String {
    PathBuf::from_iter(Path::new(path)).display().to_string()
}

impl MountSpec {
    pub(crate) fn can_be_shared(&self) -> bool {
        match &self.mount.source {
            MountSource::Tmpfs => false,
            MountSource::Machine(path) if is_mountable_device(path) => false,
            _ => self.mount.boundary != MountBoundary::Invisible,
        }
    }
}

impl ContainerSpec {
    pub(crate) fn mount_at(&mut self, path: &str) -> Option<&mut MountSpec> {
        self.mounts.get_mut(&mount_key(path))
    }
}

/// A regular file of an image or of a mount.
pub(crate) struct ContainerFile {
    pub(crate) on_machine: PathBuf,
    /// Its permissions, unless they are those on the machine.
    pub(crate) mode: Option<u32>,
}

impl Cluster {
    /// Makes a container image the root of the executable that was added last: an archive of `docker save`, an OCI layout
    /// or archive, a directory, or a name. This needs the feature `images`.
    ///
    /// The program and its arguments follow the image's entry point. An empty program stands for the image's command.
    ///
    /// # Panics
    /// If no program was added yet, as do the other settings of a container.
    #[track_caller]
    pub fn image(self, reference: impl AsRef<str>) -> Self {
        let text = reference.as_ref();
        cfg_select! {
            feature = "cluster-file" => {
                self.load_image(seedfast_containers::image::ImageReference::PathOrName(text), None, Path::new(""), None)
            }
            _ => self.without_image(format!("the image `{text}` cannot be used: enable the feature `images` of seedfast-host")),
        }
    }

    pub(crate) fn without_image(mut self, problem: String) -> Self {
        self.last().container.problem = Some(problem);
        self.changed()
    }

    /// Adds an archive or a layout in which later calls of [`image`](Self::image) look for a name, before they ask
    /// docker, podman or skopeo.
    pub fn image_archive(mut self, path: impl Into<PathBuf>) -> Self {
        self.executables.image_archives.push(path.into());
        self.changed()
    }

    /// Sets the words before the executable that was added last. As in Docker, its image's command then no longer applies.
    #[track_caller]
    pub fn entrypoint(mut self, words: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.last().container.entrypoint = Some(strings(words));
        self.changed()
    }

    /// Starts the executable that was added last as `USER` or `USER:GROUP`, which are names or numbers.
    #[track_caller]
    pub fn user(mut self, user: impl Into<String>) -> Self {
        self.last().container.user = Some(user.into());
        self.changed()
    }

    /// Gives the [user](Self::user) of the executable that was added last a further group, by name or number.
    #[track_caller]
    pub fn group_add(mut self, group: impl Into<String>) -> Self {
        self.last().container.added_groups.push(group.into());
        self.changed()
    }

    /// Runs the program that was added last below an init that forwards signals and reaps orphans, as `docker run --init`
    /// does. Otherwise a program with an [image](Self::image) is process 1 itself; one without always has an init.
    #[track_caller]
    pub fn with_init(mut self) -> Self {
        self.last().container.has_init = true;
        self.changed()
    }

    /// Starts the executable that was added last in this absolute directory, which is created if necessary. The relative
    /// paths of its [files](Self::file) refer to it.
    #[track_caller]
    pub fn working_directory(mut self, path: impl Into<String>) -> Self {
        self.last().container.working_directory = Some(path.into());
        self.changed()
    }

    /// Shows a file or a directory of the machine to the program that was added last, in place of what it has at an
    /// absolute path. The node's user owns it, and changes stay on the node. `/dev/null` hides a file.
    #[track_caller]
    pub fn mount(mut self, on_machine: impl Into<PathBuf>, on_node: impl Into<String>) -> Self {
        let on_machine: PathBuf = on_machine.into();
        let on_machine = on_machine.canonicalize().unwrap_or(on_machine);
        let on_node: String = on_node.into();
        if is_mountable_device(&on_machine) {
            return self.add_mount(&on_node, MountSource::Machine(on_machine));
        }
        // Bundles name what was read by this path, which no node can look up.
        let label = format!("{}:{on_node}", self.last().name);
        self.executables
            .moved_paths
            .push(VisiblePath { on_node: label.into(), on_machine: on_machine.clone() });
        self.add_mount(&on_node, MountSource::Machine(on_machine))
    }

    /// Gives the program that was added last a directory with what its image has there, even below a [mount](Self::mount).
    #[track_caller]
    pub fn volume(self, path: impl AsRef<str>) -> Self {
        self.add_mount(path.as_ref(), MountSource::Volume)
    }

    /// Gives the program that was added last a directory that all users may write, and that is empty at each start.
    #[track_caller]
    pub fn tmpfs(self, path: impl AsRef<str>) -> Self {
        self.add_mount(path.as_ref(), MountSource::Tmpfs)
    }

    /// Like [`volume`](Self::volume), without what the image has there.
    #[track_caller]
    pub fn empty_volume(self, path: impl AsRef<str>) -> Self {
        self.add_mount(path.as_ref(), MountSource::New)
    }

    /// Makes an absolute path, such as `/` or that of a mount, read-only for the program that was added last. The mounts
    /// below it stay writable.
    #[track_caller]
    pub fn read_only(mut self, path: impl Into<String>) -> Self {
        self.last().container.read_only.push(path.into());
        self.changed()
    }

    #[track_caller]
    fn add_mount(mut self, path: &str, source: MountSource) -> Self {
        let mount = NodeMount { path: mount_key(path), source, boundary: MountBoundary::Device };
        self.last().container.mounts.insert(mount_key(path), mount.into());
        self.changed()
    }

    /// Lets other nodes have the files of a mount of the program that was added last.
    pub(crate) fn share(mut self, path: &str, name: VolumeName) -> Self {
        if let Some(spec) = self.last().container.mount_at(path).filter(|spec| spec.can_be_shared()) {
            spec.name = Some(name);
        }
        self.changed()
    }
}

impl ProgramSpec {
    /// Returns the directory in which it starts.
    pub(crate) fn directory(&self) -> &Path {
        Path::new(self.stated_directory().unwrap_or(WORKING_DIRECTORY))
    }

    fn stated_directory(&self) -> Option<&str> {
        let ContainerSpec { working_directory, image, .. } = &self.container;
        working_directory.as_deref().or(image.as_ref().map(|image| &*image.working_directory))
    }

    pub(crate) fn entrypoint(&self) -> &[String] {
        let ContainerSpec { entrypoint, image, .. } = &self.container;
        let words = entrypoint.as_deref().or(image.as_ref().map(|image| &*image.entrypoint));
        // That is how Docker stores an entry point that was removed.
        words.filter(|words| *words != [""]).unwrap_or_default()
    }

    /// Returns what really starts for it, and the words before the program's own arguments.
    pub(crate) fn entry(&self) -> (ProgramMain, Vec<String>) {
        let ProgramMain::Executable(program) = &self.main else { return (self.main.clone(), Vec::new()) };
        let has_own =
            self.container.entrypoint.is_some() || !program.is_empty() || !self.arguments.is_empty();
        let default = self.container.image.iter().filter(|_| !has_own).flat_map(|image| &image.command);
        let mut words = self
            .entrypoint()
            .iter()
            .chain(default)
            .chain(Some(program).filter(|own| !own.is_empty()))
            .cloned();
        (ProgramMain::Executable(words.next().unwrap_or_default()), words.collect())
    }

    /// Returns the variables of its image.
    pub(crate) fn image_environment(&self) -> &[(String, String)] {
        self.container.image.as_ref().map_or(&[], |image| &image.environment)
    }

    /// Returns the file that its mounts or its image have at an absolute path.
    pub(crate) fn container_file(&self, path: &Path) -> Option<ContainerFile> {
        // A command such as `../venv/bin/python` leads to a mount beside the working directory.
        let mut direct = PathBuf::new();
        path.iter().for_each(|name| {
            if name == ".." {
                direct.pop();
            } else {
                direct.push(name)
            }
        });
        let mut mounts = self.container.mounts.iter().rev();
        match mounts
            .find_map(|(on_node, spec)| Some((&spec.mount.source, direct.strip_prefix(on_node).ok()?)))
        {
            Some((MountSource::Tmpfs | MountSource::New | MountSource::Shared(_), _)) => None,
            Some((MountSource::Machine(top), below)) => {
                let on_machine = PathBuf::from_iter(top.iter().chain(below));
                on_machine.is_file().then_some(ContainerFile { on_machine, mode: None })
            }
            Some((MountSource::Volume, _)) | None => {
                let image = self.container.image.as_ref()?;
                let position = image.find(path, S_IFREG)?;
                Some(ContainerFile {
                    on_machine: image.tree.contents(position),
                    mode: Some(image.tree.entry(position).mode),
                })
            }
        }
    }

    /// Returns the names that its image and its mounts have in a directory, including those that a mount hides.
    pub(crate) fn container_names(&self, directory: &Path) -> Vec<OsString> {
        let mut names = Vec::new();
        if let Some(image) = &self.container.image
            && let Some(position) = image.find(directory, S_IFDIR)
        {
            let children = image.tree.entry(position).children;
            names.extend(children.map(|child| OsStr::from_bytes(image.tree.entry(child).name).to_owned()));
        }
        for (on_node, spec) in &self.container.mounts {
            if let MountSource::Machine(on_machine) = &spec.mount.source {
                names.extend(crate::cluster::spec::executables::mounted_names(
                    directory,
                    on_node.as_ref(),
                    on_machine,
                ));
            }
        }
        names
    }

    fn initial_text(&self, path: &str) -> Option<String> {
        let read = || {
            let file = self.container_file(path.as_ref())?.on_machine;
            (file.metadata().ok()?.len() <= LONGEST_TEXT).then(|| std::fs::read(file).ok())?
        };
        Some(
            String::from_utf8_lossy(&self.own_file(path.as_ref()).map(Vec::from).or_else(read)?).into_owned(),
        )
    }

    pub(crate) fn node_user(&self) -> Result<Option<NodeUser>, String> {
        let ContainerSpec { user, image, added_groups, .. } = &self.container;
        let stated = user.as_deref().or(image.as_ref().map(|image| &*image.user));
        let Some(user) = stated.or(added_groups.first().map(|_| "service")) else { return Ok(None) };
        let [users, groups] =
            [("/etc/passwd", USUAL_USERS), ("/etc/group", USUAL_GROUPS)].map(|(path, usual)| {
                self.initial_text(path)
                    .or_else(|| image.is_none().then(|| usual.to_owned()))
                    .unwrap_or_default()
            });
        users::resolve(user, added_groups, &users, &groups)
            .map(Some)
            .map_err(|why| format!("`{}` cannot start, because {why}", self.name))
    }

    /// Checks all settings but the user, whom one of its files may define.
    pub(crate) fn check_container(&self) -> Result<(), String> {
        let ContainerSpec { problem, entrypoint, user, working_directory, mounts, read_only, .. } =
            &self.container;
        problem.clone().map_or(Ok(()), Err)?;
        mounts.values().flat_map(|spec| &spec.name).try_for_each(VolumeName::check)?;
        let needs_executable = self.stated_directory().is_some()
            || entrypoint.is_some()
            || user.is_some()
            || !self.container.added_groups.is_empty();
        if needs_executable && !matches!(self.main, ProgramMain::Executable(_)) {
            return Err(format!(
                "`{}` is a function: only an executable can have an image, an entry point, a user or a directory",
                self.name
            ));
        }
        if let Some(path) =
            mounts.keys().chain(working_directory).chain(read_only).find(|path| !path.starts_with('/'))
        {
            return Err(format!(
                "`{path}` is no absolute path on the nodes of `{}`: begin it with a slash",
                self.name
            ));
        }
        if let Some(path) = mounts.keys().find(|path| Path::new(path).file_name().is_none()) {
            return Err(format!(
                "nothing can be mounted at `{path}` of `{}`: a root needs `image`",
                self.name
            ));
        }
        Ok(())
    }

    /// Whether an absolute path lies in a volume that another program may fill.
    pub(crate) fn may_receive(&self, path: &Path) -> bool {
        match self.container.mounts.values().rfind(|spec| path.starts_with(&spec.mount.path)) {
            Some(MountSpec { name, mount, .. }) => {
                name.is_some() && !matches!(mount.source, MountSource::Machine(_))
            }
            None => !self.container.volumes_from.is_empty(),
        }
    }

    pub(crate) fn image_volumes(&self) -> impl Iterator<Item = MountSpec> {
        let boundary = if self.container.is_service { MountBoundary::Strict } else { MountBoundary::Device };
        self.container.image.iter().flat_map(|image| &image.volumes).map(move |path| {
            let path = mount_key(&format!("/{path}"));
            NodeMount { path, source: MountSource::Volume, boundary }.into()
        })
    }

    /// Returns the settings for the kernel of one of its nodes.
    pub(crate) fn node_container(
        &self,
        node: u8,
        mounts: &ClusterMounts<'_>,
    ) -> Result<NodeContainer, String> {
        self.check_container()?;
        let image = &self.container.image;
        let all = Vec::from_iter(mounts.uses.iter().filter(|one| one.node == usize::from(node)));
        let read_only = all.iter().filter(|one| one.is_read_only).map(|one| &one.spec.mount.path);
        // A further mount may hide such a directory.
        let is_visible = |path: &&PathBuf| {
            let nearest = all.iter().rfind(|one| path.starts_with(&one.spec.mount.path));
            nearest.is_some_and(|one| one.spec.detached.contains(path))
        };
        Ok(NodeContainer {
            detached: all.iter().flat_map(|one| &one.spec.detached).filter(is_visible).cloned().collect(),
            root: image.as_ref().map(|image| image.tree.clone()),
            user: self.node_user()?,
            has_init: self.container.has_init,
            // A mount may cover the usual directory.
            working_directory: self
                .stated_directory()
                .or((!all.is_empty()).then_some(WORKING_DIRECTORY))
                .map(str::to_owned),
            mounts: all.iter().map(|one| one.spec.mount.clone()).collect(),
            read_only: self.container.read_only.iter().chain(read_only).cloned().collect(),
        })
    }

    /// Returns the trust stores of its image with the cluster's certificates added, if there are any.
    pub(crate) fn trust_stores(
        &self,
        certificates: &str,
    ) -> impl Iterator<Item = (String, Arc<FileContents>)> {
        let is_needed = self.container.image.is_some() && !certificates.is_empty();
        TRUST_STORES.into_iter().filter(move |_| is_needed).map(move |path| {
            let text = self.initial_text(path).unwrap_or_default() + "\n" + certificates;
            (path.to_owned(), Arc::new(FileContents::on_heap(text.into_bytes())))
        })
    }
}
