//! What `seedfast init` detects: a project's environment, its program, its tests and its migrations.

mod sources;

pub use regex_lite::Regex;
pub use sources::{
    CONTAINERS_PLUGIN, MOST_ENTRIES, ProjectFile, listens, mentions, names_in, pattern, port, route,
    uses_http, variables_read_by,
};

use crate::LANGUAGES;
use std::collections::BTreeMap;
use std::env;
use std::ops::Deref;
use std::path::{Path, PathBuf};

/// The directory of a project, with the conventions by which the command reads files and writes commands.
pub trait ProjectView: Deref<Target = Path> {
    /// Returns the text of a small file, and an empty one for anything else.
    fn read(&self, path: &Path) -> String;
    fn shell_word(&self, word: &str) -> String;
    fn may_hold_secret(&self, command: &str) -> bool;

    /// Reads a file of the project.
    fn text(&self, name: &str) -> String {
        self.read(&self.join(name))
    }
}

/// How the projects of a language are recognised and run.
pub struct ProjectKind {
    pub name: &'static str,
    pub manifests: &'static [&'static str],
    /// The programs by which a command for its tests is recognised, separated by spaces.
    pub tools: &'static str,
    /// The endings of its sources, and whether those make a project only with a manifest.
    pub endings: &'static [&'static str],
    pub needs_manifest: bool,
    /// Notes what nodes need, and returns the variables of the programs.
    pub environment: fn(&dyn ProjectView, &mut ProjectNeeds) -> BTreeMap<String, String>,
    pub suite: fn(&dyn ProjectView, &[ProjectFile]) -> Option<ProjectSuite>,
    /// Returns further suites, to try if the first reaches no server.
    pub other_suites: fn(&dyn ProjectView) -> Vec<ProjectSuite>,
    /// Returns the suite for a user's command, and those to try if that does not start on a node.
    pub suites_for: fn(&dyn ProjectView, &[ProjectFile], &str) -> Vec<ProjectSuite>,
    pub program: fn(&dyn ProjectView, &[ProjectFile]) -> ProjectProgram,
    /// Returns the command of a tool that creates the project's tables.
    pub migration: fn(&dyn ProjectView) -> Option<String>,
}

impl ProjectKind {
    pub const NONE: Self = ProjectKind {
        name: "",
        manifests: &[],
        tools: "",
        endings: &[],
        needs_manifest: false,
        environment: |_, _| BTreeMap::new(),
        suite: |_, _| None,
        other_suites: |_| Vec::new(),
        suites_for: |_, _, command| vec![ProjectSuite::new(command)],
        program: |_, _| ProjectProgram::default(),
        migration: |_| None,
    };

    pub fn all() -> impl Iterator<Item = &'static Self> {
        // The last language is that of the pages, which a project of any other kind may have.
        let (first, last) = LANGUAGES.split_at(LANGUAGES.len() - 1);
        let [first, last] =
            [first, last].map(|languages| languages.iter().flat_map(|language| &language.project));
        first.chain(&OTHER_KINDS).chain(last)
    }

    /// Returns a kind of which only the manifests are known. The user has to complete the table of its tests.
    const fn without_runner(name: &'static str, manifests: &'static [&'static str]) -> Self {
        ProjectKind {
            name,
            manifests,
            suite: |_, _| {
                let lack = "its runner is unknown: let the `command` of [suite.tests] write JUnit XML, and set `junit`";
                Some(ProjectSuite { lack: Some(lack.to_owned()), ..ProjectSuite::new("") })
            },
            ..Self::NONE
        }
    }
}

/// The kinds whose tests need the user's command, and JUnit XML.
static OTHER_KINDS: [ProjectKind; 6] = [
    ProjectKind::without_runner(".NET", &[".sln", ".slnx", ".csproj", ".fsproj"]),
    ProjectKind::without_runner("Gradle", &["build.gradle", "build.gradle.kts"]),
    ProjectKind::without_runner("Scala", &["build.sbt"]),
    ProjectKind::without_runner("Mix", &["mix.exs"]),
    ProjectKind::without_runner("Clojure", &["project.clj", "deps.edn"]),
    ProjectKind::without_runner("Perl", &["cpanfile", "Makefile.PL"]),
];

/// What a project needs of the machine.
#[derive(Default)]
pub struct ProjectNeeds {
    pub machine_paths: Vec<String>,
    /// What the user has to do before the first run, each as a cause and its remedy.
    pub lacks: Vec<String>,
}

pub struct ProjectSuite {
    pub command: String,
    /// Further lines of its table.
    pub keys: String,
    /// The name and the contents of a file that it needs in the project.
    pub file: Option<(&'static str, &'static str)>,
    /// What the user has to do before it can run.
    pub lack: Option<String>,
}

impl ProjectSuite {
    pub fn new(command: impl Into<String>) -> Self {
        ProjectSuite { command: command.into(), keys: String::new(), file: None, lack: None }
    }

    /// Returns a suite that `tool` compiles on the machine.
    pub(crate) fn compiled(tool: &str, arguments: &str) -> Self {
        let lack = in_path(tool).is_none().then(|| format!("{tool} is not in PATH: install it"));
        ProjectSuite { lack, ..Self::new(format!("{tool} test{arguments}")) }
    }
}

#[derive(Default)]
pub struct ProjectProgram {
    /// It is empty if the project has no entry point.
    pub command: String,
    /// The command that compiles it. Without one, it runs from a copy of the project.
    pub build: Option<String>,
    /// The code of the project, that of the entry point first.
    pub source: String,
    /// What the user has to do before it can run.
    pub lack: Option<String>,
    /// The port, if the command determines it.
    pub(crate) port: Option<u16>,
}

impl ProjectProgram {
    pub fn is_server(&self) -> bool {
        !self.command.is_empty() && (self.port.is_some() || listens(&self.source))
    }

    pub fn port(&self) -> u16 {
        self.port.or_else(|| port(&self.source)).unwrap_or(8000)
    }
}

/// Whether a program is in the `PATH` that nodes have by default.
pub fn nodes_have(program: &str) -> bool {
    ["/usr/local/bin", "/usr/bin", "/bin"]
        .iter()
        .any(|directory| Path::new(directory).join(program).is_file())
}

/// Returns the file that the user's shell would run.
pub fn in_path(program: &str) -> Option<PathBuf> {
    env::split_paths(&env::var_os("PATH")?).find_map(|directory| directory.join(program).canonicalize().ok())
}

/// Returns what the user has to do if nodes will not find a program.
pub fn lack_of(program: &str, package: &str) -> Option<String> {
    (!nodes_have(program))
        .then(|| format!("{program} is not installed below /usr: install the package {package}"))
}

/// Returns the command of the first tool whose file the project has.
pub(crate) fn tool_command(project: &Path, tools: &[(&str, &str)]) -> Option<String> {
    tools.iter().find(|(file, _)| project.join(file).exists()).map(|(_, command)| (*command).to_owned())
}

pub(crate) fn search_path(top: &Path) -> (String, String) {
    ("PATH".to_owned(), format!("{}/bin:$PATH", top.display()))
}

/// Shows nodes an interpreter that a version manager has installed. `marker` is a path in such an installation.
pub(crate) fn interpreter(
    program: &str,
    marker: &str,
    package: &str,
    needs: &mut ProjectNeeds,
) -> BTreeMap<String, String> {
    let own = in_path(program).filter(|path| !path.starts_with("/usr"));
    let top = own.as_deref().and_then(|path| path.ancestors().nth(2)).filter(|top| top.join(marker).exists());
    match top {
        Some(top) => needs.machine_paths.push(top.display().to_string()),
        None => needs.lacks.extend(lack_of(program, package)),
    }
    top.map(search_path).into_iter().collect()
}

pub(crate) fn any_test(files: &[ProjectFile], fragments: &str) -> bool {
    files.iter().any(|file| file.is_test() && mentions(&file.text, fragments))
}

/// Returns the entry point that is most likely that of a service.
pub(crate) fn entry<'a>(
    files: &'a [ProjectFile],
    is_entry: &dyn Fn(&ProjectFile) -> bool,
) -> Option<&'a ProjectFile> {
    let entries = files.iter().filter(|file| !file.is_test() && is_entry(file));
    entries.min_by_key(|file| (!listens(&file.text), !mentions(&file.path, "serve|app|main|api|index")))
}

/// Returns a program that `build` writes to `path`.
pub(crate) fn compiled(project: &dyn ProjectView, path: &str, build: &str) -> ProjectProgram {
    let tool = build.split(' ').next().unwrap_or(build);
    let install = if in_path(tool).is_none() { format!("install {tool}, and ") } else { String::new() };
    let lack =
        (!project.join(path).is_file()).then(|| format!("{path} is not built: {install}run `{build}`"));
    ProjectProgram {
        command: project.shell_word(path),
        build: Some(build.to_owned()),
        lack,
        ..ProjectProgram::default()
    }
}

/// Returns a program that runs from a copy of the project.
pub(crate) fn interpreted(command: String, source: &str) -> ProjectProgram {
    ProjectProgram { command, source: source.to_owned(), ..ProjectProgram::default() }
}
