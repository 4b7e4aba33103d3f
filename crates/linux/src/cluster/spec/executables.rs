//! The part of a cluster's description that concerns executables and the files of the machine.

use crate::cluster::spec::environments::{needed_by_program, needed_by_venv};
use crate::cluster::{Cluster, ProgramSpec, strings};
use crate::kernel::settings::VisiblePath;
use crate::kernel::{ProgramRole, WORKING_DIRECTORY};
use crate::platform::{ExecutableFormat, ProgramMain};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::File;
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Component, Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Mutex, PoisonError};

/// The variable `PATH` of an executable, unless the test sets it.
pub(crate) const USUAL_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

#[derive(Default)]
pub(crate) struct ExecutableSettings {
    machine_paths: Vec<PathBuf>,
    /// The paths of the machine that nodes see under another.
    pub(crate) moved_paths: Vec<VisiblePath>,
    pub(crate) image_archives: Vec<PathBuf>,
    #[cfg(feature = "cluster-file")]
    pub(crate) open_archives: seedfast_containers::OpenArchives,
    /// The relative machine paths of a cluster file, on a node and on the machine, which each program mounts.
    #[cfg(feature = "cluster-file")]
    pub(crate) project_paths: Vec<(String, String)>,
    /// The files of the machine that runs have executed.
    pub(crate) used: Mutex<BTreeSet<PathBuf>>,
}

#[track_caller]
pub(crate) fn split_command(mut words: Vec<String>) -> (ProgramMain, Vec<String>) {
    assert!(!words.is_empty(), "a command begins with its program");
    (ProgramMain::Executable(words.remove(0)), words)
}

impl Cluster {
    /// Adds instances of a server that is an executable or a script. Faults strike these nodes.
    ///
    /// `program` is a [file](Self::file) of the node, a path on the machine, or a name that is searched in the node's
    /// `PATH`. It has to stay in the foreground: as in a container, all processes of a node end with the first.
    pub fn executables(self, name: &'static str, instances: u8, program: impl Into<String>) -> Self {
        self.add(name, instances, ProgramRole::Server, ProgramMain::Executable(program.into()))
    }

    /// Like [`clients`](Self::clients), for an [executable](Self::executables).
    pub fn client_executables(self, name: &'static str, instances: u8, program: impl Into<String>) -> Self {
        self.add(name, instances, ProgramRole::Client, ProgramMain::Executable(program.into()))
    }

    /// Like [`after_heal`](Self::after_heal), for an [executable](Self::executables).
    pub fn after_heal_executable(self, name: &'static str, program: impl Into<String>) -> Self {
        self.add(name, 1, ProgramRole::AfterHeal, ProgramMain::Executable(program.into()))
    }

    /// Like [`setup`](Self::setup), with another executable and its arguments. The disk is synced after its success.
    ///
    /// # Panics
    /// If no program was added yet, or the command is empty.
    #[track_caller]
    pub fn setup_command(mut self, command: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let (main, arguments) = split_command(strings(command));
        self.last().setup.main = Some(main);
        self.setup(arguments)
    }

    /// Like [`audit_disk`](Self::audit_disk), with an executable and its arguments.
    ///
    /// # Panics
    /// If the program that was added last is not a server, or the command is empty.
    #[track_caller]
    pub fn audit_command(mut self, command: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let (main, arguments) = split_command(strings(command));
        self.last().audit_arguments = Some(arguments);
        self.audit_with(main)
    }

    /// Lets all programs read a file or a directory of the machine, under the same absolute path. Executables see `/usr`,
    /// `/bin`, `/sbin` and `/lib` without this call. Nothing of the machine is ever written.
    pub fn machine_path(mut self, path: impl Into<PathBuf>) -> Self {
        self.executables.machine_paths.push(path.into());
        self.changed()
    }

    /// Like [`machine_path`](Self::machine_path), under another path on the nodes. Runs then do not depend on where the
    /// files are, so that a seed replays in another checkout.
    pub fn machine_path_at(mut self, on_machine: impl Into<PathBuf>, on_node: impl AsRef<Path>) -> Self {
        let on_node = Path::new(WORKING_DIRECTORY).join(on_node);
        self.executables.moved_paths.push(VisiblePath { on_node, on_machine: on_machine.into() });
        self.changed()
    }

    /// Returns the files of the machine that the runs so far have executed or loaded as libraries, in any process.
    pub fn machine_files_used(&self) -> Vec<PathBuf> {
        self.executables.used.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
    }

    /// Checks that the executables, their interpreters and libraries, and the paths of the machine exist. The first run
    /// does that too.
    ///
    /// # Errors
    /// One sentence that names what is missing.
    pub fn check_executables(&self) -> Result<(), String> {
        self.needed_code().map(drop)
    }

    /// Returns the paths of the machine that the description names.
    pub(crate) fn stated_paths(&self) -> Result<Vec<VisiblePath>, String> {
        let unreadable = |path: &Path, why| {
            format!(
                "the machine's path {} cannot be read ({why}): install it, or leave it out",
                path.display()
            )
        };
        let mut paths = Vec::new();
        for VisiblePath { on_node, on_machine } in &self.executables.moved_paths {
            let on_machine = on_machine.canonicalize().map_err(|why| unreadable(on_machine, why))?;
            paths.push(VisiblePath { on_node: on_node.clone(), on_machine });
        }
        for path in &self.executables.machine_paths {
            let absolute = path.metadata().and_then(|_| std::path::absolute(path));
            add_with_links(&absolute.map_err(|why| unreadable(path, why))?, &mut paths);
        }
        Ok(paths)
    }

    /// Returns what programs without an image see of the machine beside [`SYSTEM_PATHS`].
    pub(crate) fn visible_paths(&self) -> Result<Vec<VisiblePath>, String> {
        let mut paths = self.stated_paths()?;
        let stated = BTreeSet::from_iter(paths.iter().map(|stated| stated.on_machine.clone()));
        stated.iter().flat_map(|top| needed_by_venv(top)).for_each(|path| add_with_links(&path, &mut paths));
        for spec in &self.programs {
            spec.check_container()?;
            let (entry, _) = spec.entry();
            if matches!(&entry, ProgramMain::Executable(program) if program.is_empty()) {
                return Err(format!(
                    "`{}` has no command, and no image that supplies one: give it a `command`",
                    spec.name
                ));
            }
            let further = Vec::from_iter(spec.further_executables().cloned().map(ProgramMain::Executable));
            let mains = [Some(&entry), spec.setup.main.as_ref(), self.crashes.audits.get(spec.name)];
            for main in mains.into_iter().chain(further.iter().map(Some)) {
                if let Some(ProgramMain::Executable(program)) = main {
                    let is_check = !matches!(&entry, ProgramMain::Executable(own) if own == program)
                        && spec.health_command().is_some_and(|words| words[0] == *program);
                    let advice = if is_check {
                        "; `ready = false` in its table turns the health check off"
                    } else {
                        ""
                    };
                    self.executables.add(spec, program, &mut paths).map_err(|why| {
                        format!("the executable `{program}` of `{}` {why}{advice}", spec.name)
                    })?;
                }
            }
        }
        Ok(paths)
    }
}

/// Adds a program of the machine, and its environment if it has one.
fn add_program(program: &Path, paths: &mut Vec<VisiblePath>) {
    add_with_links(program, paths);
    needed_by_program(program).iter().for_each(|path| add_with_links(path, paths));
}

/// Returns the names that a directory of a node gets from a path of the machine that the node sees.
pub(crate) fn mounted_names(directory: &Path, on_node: &Path, on_machine: &Path) -> Vec<OsString> {
    match directory.strip_prefix(on_node) {
        Ok(below) => on_machine
            .join(below)
            .read_dir()
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.file_name())
            .collect(),
        Err(_) => {
            on_node.strip_prefix(directory).into_iter().flatten().take(1).map(ToOwned::to_owned).collect()
        }
    }
}

/// Adds an absolute path that exists, and the symbolic links that lead to it.
fn add_with_links(path: &Path, paths: &mut Vec<VisiblePath>) {
    let (mut components, mut reached) = (path.components(), PathBuf::new());
    while let Some(component) = components.next() {
        match component {
            Component::ParentDir => _ = reached.pop(),
            _ => reached.push(component),
        }
        if let Ok(target) = reached.read_link() {
            paths.push(VisiblePath::in_place(reached.clone()));
            reached.pop();
            return add_with_links(&reached.join(target).join(components), paths);
        }
    }
    paths.push(VisiblePath::in_place(reached));
}

impl ProgramSpec {
    pub(crate) fn own_file(&self, path: &Path) -> Option<&[u8]> {
        // A project has many files, and joining a path costs far more than a search for its name.
        let name = path.file_name()?.to_str()?;
        let mut candidates = self.files.iter().filter(|(own, _)| own.contains(name));
        let (_, contents) = candidates.rfind(|(own, _)| self.directory().join(own) == path)?;
        contents.origin.iter().for_each(|origin| origin.is_inspected.store(true, Ordering::Relaxed));
        Some(contents)
    }

    pub(crate) fn may_receive_program(&self, program: &str) -> bool {
        program.contains('/') && self.may_receive(&self.directory().join(program))
    }

    fn sees_on_machine(&self, file: &Path) -> bool {
        self.container.image.is_none() && file.is_file()
    }

    pub(crate) fn search_path(&self) -> &str {
        self.image_environment()
            .iter()
            .chain(&self.environment)
            .rfind(|(name, _)| name == "PATH")
            .map_or(USUAL_PATH, |(_, value)| value)
    }
}

impl ExecutableSettings {
    /// Returns the names that the stated paths of the machine give to a directory of the nodes.
    pub(crate) fn visible_names(&self, directory: &Path) -> Vec<OsString> {
        let moved = self.moved_paths.iter().map(|moved| (&moved.on_node, &moved.on_machine));
        let all = moved.chain(self.machine_paths.iter().map(|path| (path, path)));
        all.flat_map(|(on_node, on_machine)| mounted_names(directory, on_node, on_machine)).collect()
    }

    pub(crate) fn may_execute(&self, spec: &ProgramSpec, path: &str) -> bool {
        self.locate(spec, path).is_some_and(|path| matches!(self.format(spec, &path), Ok(Some(_))))
    }

    /// Returns the file of the machine that nodes see under another path.
    fn moved_file(&self, on_node: &Path) -> Option<PathBuf> {
        VisiblePath::translate(&self.moved_paths, on_node).filter(|path| path.is_file())
    }

    pub(crate) fn on_machine(&self, on_node: &Path) -> PathBuf {
        VisiblePath::translate(&self.moved_paths, on_node).unwrap_or_else(|| on_node.to_owned())
    }

    /// Returns the path on a node for a canonical one of the machine.
    pub(crate) fn on_node(&self, on_machine: &Path) -> PathBuf {
        let moved = self.moved_paths.iter().filter_map(|moved| {
            let below = on_machine.strip_prefix(moved.on_machine.canonicalize().ok()?).ok()?;
            Some((below.as_os_str().len(), moved.on_node.iter().chain(below).collect()))
        });
        moved.min_by_key(|(rest, _)| *rest).map_or_else(|| on_machine.to_owned(), |(_, path)| path)
    }

    pub(crate) fn format(&self, spec: &ProgramSpec, path: &Path) -> Result<Option<ExecutableFormat>, String> {
        let Some(contents) = spec.own_file(path) else {
            return match spec.container_file(path) {
                Some(file) => format_on_machine(&file.on_machine, file.mode),
                None => format_on_machine(&self.on_machine(path), None),
            };
        };
        Ok(ExecutableFormat::of(&mut |at, most| {
            contents.iter().skip(at as usize).take(most).copied().collect()
        }))
    }

    pub(crate) fn is_provided(&self, spec: &ProgramSpec, path: &Path) -> bool {
        let is_stated = || {
            spec.container.image.is_some() && self.machine_paths.iter().any(|stated| path.starts_with(stated))
        };
        spec.own_file(path).is_some()
            || spec.container_file(path).is_some()
            || (is_stated() && path.is_file())
            || self.moved_file(path).is_some()
    }

    /// Returns the absolute path under which the nodes of a program find an executable.
    pub(crate) fn locate(&self, spec: &ProgramSpec, program: &str) -> Option<PathBuf> {
        let own = spec.directory().join(program);
        // As in Docker, a file of the image or of a mount does not hide a name in `PATH`.
        if self.is_provided(spec, &own) && (program.contains('/') || spec.container_file(&own).is_none()) {
            return Some(own);
        }
        if program.contains('/') {
            // The name stays, because an executable with several names acts by it.
            let path = Some(Path::new(program)).filter(|path| spec.sees_on_machine(path))?;
            return Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?));
        }
        let mut candidates =
            spec.search_path().split(':').map(|directory| Path::new(directory).join(program));
        candidates
            .find(|path| path.is_absolute() && (self.is_provided(spec, path) || spec.sees_on_machine(path)))
    }

    /// Checks an executable, and adds the paths of the machine that it needs in order to start.
    fn add(&self, spec: &ProgramSpec, program: &str, paths: &mut Vec<VisiblePath>) -> Result<(), String> {
        if self.locate(spec, program).is_none() && spec.may_receive_program(program) {
            return Ok(());
        }
        let path = self.locate(spec, program).ok_or_else(|| match program.contains('/') {
            _ if let Some(image) = &spec.container.image => format!(
                "is not in the image `{}`: give its absolute path there, or add it with `files`",
                image.name
            ),
            true => "does not exist: build or install it, or correct its path".to_owned(),
            false => format!("is not in {}: install it, or give its path", spec.search_path()),
        })?;
        if !self.is_provided(spec, &path) {
            add_program(&path, paths);
        }
        let format = self.format(spec, &path)?;
        let interpreter =
            match format.ok_or("is not built for Linux on x86-64; if it is a script, begin it with `#!`")? {
                ExecutableFormat::Script(words) => words.into_iter().next(),
                ExecutableFormat::Elf(program) => program.interpreter,
            };
        match interpreter.map(|path| spec.directory().join(&*String::from_utf8_lossy(&path))) {
            Some(path) if spec.sees_on_machine(&path) => add_program(&path, paths),
            Some(path) if path.to_string_lossy().ends_with('\r') => {
                return Err("has the line ends of Windows: save it with those of Unix".to_owned());
            }
            Some(path) if !self.is_provided(spec, &path) => {
                return Err(format!(
                    "needs the interpreter {}, which does not exist{}: install it",
                    path.display(),
                    if spec.container.image.is_some() { " in its image" } else { "" }
                ));
            }
            _ => {}
        }
        Ok(())
    }
}

/// `mode` is that of a file in the cache of images.
fn format_on_machine(path: &Path, mode: Option<u32>) -> Result<Option<ExecutableFormat>, String> {
    let remedy = if mode.is_some() { "run `seedfast images --clean`" } else { "make it readable" };
    let file = File::open(path).map_err(|why| format!("cannot be read ({why}): {remedy}"))?;
    if file.metadata().is_ok_and(|metadata| mode.unwrap_or(metadata.permissions().mode()) & 0o111 == 0) {
        return Err("may not be executed: run `chmod +x` on it".to_owned());
    }
    Ok(ExecutableFormat::of(&mut |at, most| {
        let mut bytes = vec![0; most];
        let length = file.read_at(&mut bytes, at).unwrap_or(0);
        bytes.truncate(length);
        bytes
    }))
}
