//! Finds the shared libraries of a cluster's executables before any run, with the machine's own dynamic loader.

use crate::cluster::{Cluster, ProgramSpec};
use crate::job::causes::denied;
use crate::job::sys_job::prepare_for_children;
use crate::kernel::settings::SYSTEM_PATHS;
use crate::platform::{ExecutableFormat, ProgramMain};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};

/// With `--list`, it maps an executable and its libraries, and runs none of their code.
const LOADER: &str = "/lib64/ld-linux-x86-64.so.2";
/// Where the loaders of common distributions search.
const LIBRARY_DIRECTORIES: [&str; 7] = [
    "/lib",
    "/lib64",
    "/usr/lib",
    "/usr/lib64",
    "/usr/local/lib",
    "/lib/x86_64-linux-gnu",
    "/usr/lib/x86_64-linux-gnu",
];
/// The number of scripts that Linux follows to an executable.
const MOST_INTERPRETERS: usize = 4;

/// The libraries of an executable, or what the loader reports instead.
type LibraryList = Result<Vec<PathBuf>, String>;

fn list(executable: &Path, directories: String) -> io::Result<LibraryList> {
    static LISTS: Mutex<BTreeMap<(PathBuf, String), LibraryList>> = Mutex::new(BTreeMap::new());
    let mut lists = LISTS.lock().unwrap_or_else(PoisonError::into_inner);
    let ask = |(executable, directories): &(PathBuf, String)| {
        prepare_for_children();
        let mut loader = Command::new(LOADER);
        loader.env_clear().env("LD_LIBRARY_PATH", directories).arg("--list").arg(executable);
        let output = loader.output()?;
        let [listed, errors] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        if !output.status.success() {
            let error = errors.lines().next().unwrap_or_default();
            return Ok(Err(error.rsplit("shared libraries: ").next().unwrap_or(error).to_owned()));
        }
        let paths = listed.lines().filter_map(|line| line.rsplit_once(" (0x")?.0.rsplit("=> ").next());
        io::Result::Ok(Ok(paths
            .map(str::trim)
            .filter(|path| path.starts_with('/'))
            .filter_map(|path| std::fs::canonicalize(path).ok())
            .collect()))
    };
    let key = (executable.to_owned(), directories);
    if !lists.contains_key(&key) {
        lists.insert(key.clone(), ask(&key)?);
    }
    Ok(lists[&key].clone())
}

impl Cluster {
    /// Returns the machine's files that the programs need in order to start, or a sentence about one that is missing.
    pub(crate) fn needed_code(&self) -> Result<BTreeSet<PathBuf>, String> {
        let visible = self.visible_paths()?;
        let is_visible = |path: &PathBuf| {
            SYSTEM_PATHS.iter().any(|system| path.starts_with(system))
                || visible.iter().any(|visible| path.starts_with(&visible.on_machine))
        };
        let mut needed = BTreeSet::new();
        // The machine's loader knows nothing of an image, which its digest describes.
        for spec in self.programs.iter().filter(|spec| spec.container.image.is_none()) {
            for main in [Some(&spec.entry().0), spec.setup.main.as_ref(), self.crashes.audits.get(spec.name)]
            {
                let Some(ProgramMain::Executable(program)) = main else { continue };
                let problem = |why| format!("the executable `{program}` of `{}` {why}", spec.name);
                let files = self.code_of(spec, program).map_err(problem)?;
                if let Some(hidden) = files.iter().find(|path| !is_visible(path)) {
                    return Err(problem(format!(
                        "needs {}, which nodes do not see: add the directory of both to the machine paths, and start \
                         it from there",
                        hidden.display()
                    )));
                }
                needed.extend(files);
            }
        }
        Ok(needed)
    }

    /// Returns an executable, its interpreters and their libraries, as far as they are files of the machine.
    fn code_of(&self, spec: &ProgramSpec, program: &str) -> LibraryList {
        let (settings, mut program, mut files) = (&self.executables, program.to_owned(), Vec::new());
        for _ in 0..=MOST_INTERPRETERS {
            let path = settings.locate(spec, &program);
            if path.is_none() && spec.may_receive_program(&program) {
                break;
            }
            let path = path.ok_or_else(|| {
                format!("needs the interpreter {program}, which does not exist: install it")
            })?;
            let on_machine = spec
                .container_file(&path)
                .map_or_else(|| settings.on_machine(&path), |file| file.on_machine)
                .canonicalize()
                .ok()
                .filter(|_| spec.own_file(&path).is_none());
            files.extend(on_machine.clone());
            match (settings.format(spec, &path)?, on_machine) {
                (Some(ExecutableFormat::Script(words)), _) => {
                    let is_name = |word: &&Vec<u8>| words[0].ends_with(b"/env") && !word.starts_with(b"-");
                    program =
                        String::from_utf8_lossy(words.get(1).filter(is_name).unwrap_or(&words[0])).into();
                    continue;
                }
                (Some(ExecutableFormat::Elf(elf)), Some(path))
                    if elf.interpreter.as_deref() == Some(LOADER.as_bytes()) =>
                {
                    files.extend(self.libraries_of(spec, &path)?);
                }
                _ => {}
            }
            break;
        }
        Ok(files)
    }

    fn libraries_of(&self, spec: &ProgramSpec, executable: &Path) -> LibraryList {
        let search = spec.environment.iter().rfind(|(name, _)| name == "LD_LIBRARY_PATH");
        let directories = search.into_iter().flat_map(|(_, value)| value.split(':'));
        let directories = directories
            .map(|directory| self.executables.on_machine(directory.as_ref()).display().to_string());
        let listed = list(executable, Vec::from_iter(directories).join(":")).map_err(|why| {
            format!("cannot be examined: {}", denied("start the dynamic loader", &why, std::process::id()))
        })?;
        listed.or_else(|why| {
            // The real loader cannot find a library on a simulated disk, or under another path.
            let library = why.split(':').next().unwrap_or_default();
            let stated = search.into_iter().flat_map(|(_, value)| value.split(':'));
            let is_moved = stated
                .chain(LIBRARY_DIRECTORIES)
                .any(|directory| self.executables.is_provided(spec, &Path::new(directory).join(library)));
            match is_moved || spec.files.iter().any(|(path, _)| Path::new(path).ends_with(library)) {
                true => Ok(Vec::new()),
                false => Err(format!("lacks a library ({why}): install it, or set LD_LIBRARY_PATH")),
            }
        })
    }

    /// Returns the code that is needed or was used, by its paths on a node.
    pub(crate) fn known_code(&self) -> Vec<String> {
        let files = self.needed_code().unwrap_or_default().into_iter().chain(self.machine_files_used());
        files.map(|path| self.executables.on_node(&path).display().to_string()).collect()
    }
}
