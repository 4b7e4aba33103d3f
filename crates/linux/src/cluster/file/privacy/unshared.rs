//! Finds the files that a project does not share through git: those that its repository does not track, and those
//! that its rules ignore. The rules also count without a repository, and for a file that was added by mistake.

use encoding_rs::UTF_8;
use ignore::gitignore::{Gitignore, GitignoreBuilder, gitconfig_excludes_path};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns those of a project's files that git ignores or does not track. All paths are absolute, and have no links to
/// directories.
pub(super) fn unshared_files(project: &Path, files: &[&Path]) -> BTreeSet<PathBuf> {
    let of_project = repository_of(project);
    let mut trees = BTreeMap::new();
    let is_unshared = |file: &&Path| {
        let repository = of_project.or_else(|| repository_of(file)).map(Path::to_path_buf);
        let tree = trees.entry(repository.clone()).or_insert_with(|| WorkTree::new(repository));
        tree.lacks(file) || tree.ignores(file)
    };
    files.iter().copied().filter(is_unshared).map(Path::to_path_buf).collect()
}

fn repository_of(path: &Path) -> Option<&Path> {
    path.ancestors().find(|top| top.join(".git").exists())
}

/// Asks git for the files of a repository. If git is missing or fails, no file is known to be shared.
fn tracked_files(top: &Path) -> BTreeSet<PathBuf> {
    let mut git = Command::new("git");
    // In a container, the checkout often belongs to another user, and git reads it only if it is named. The monitor is
    // a program that the repository's configuration could start.
    git.current_dir(top).args(["--git-dir=.git", "--work-tree=.", "-c", "core.fsmonitor=false"]);
    git.args(["ls-files", "-z", "--recurse-submodules"]);
    let names = git.output().map(|output| output.stdout).unwrap_or_default();
    names.split(|byte| *byte == 0).map(|name| top.join(OsStr::from_bytes(name))).collect()
}

/// A repository, or the whole machine where there is none.
struct WorkTree {
    top: PathBuf,
    tracked: Option<BTreeSet<PathBuf>>,
    rules_by_directory: BTreeMap<PathBuf, Gitignore>,
}

impl WorkTree {
    fn new(repository: Option<PathBuf>) -> Self {
        WorkTree {
            tracked: repository.as_deref().map(tracked_files),
            top: repository.unwrap_or_else(|| "/".into()),
            rules_by_directory: BTreeMap::new(),
        }
    }

    /// Whether a file is untracked. One that only a bundle has is not.
    fn lacks(&self, file: &Path) -> bool {
        self.tracked.as_ref().is_some_and(|tracked| !tracked.contains(file) && file.exists())
    }

    /// Whether a file or a directory above it is ignored. No negation applies below an ignored directory.
    fn ignores(&mut self, file: &Path) -> bool {
        file.ancestors().any(|step| self.matches(step, step != file))
    }

    /// Returns the verdict of the nearest directory that has a rule for the path itself.
    fn matches(&mut self, path: &Path, is_directory: bool) -> bool {
        for directory in path.ancestors().skip(1).take_while(|directory| directory.starts_with(&self.top)) {
            let rules = self.rules_by_directory.entry(directory.to_owned());
            let verdict = rules.or_insert_with(|| rules_of(directory, &self.top)).matched(path, is_directory);
            if !verdict.is_none() {
                return verdict.is_ignore();
            }
        }
        false
    }
}

fn rules_of(directory: &Path, top: &Path) -> Gitignore {
    let mut files = Vec::new();
    if directory == top {
        // The user's and the repository's excludes yield to every `.gitignore`.
        files.extend(gitconfig_excludes_path());
        files.push(top.join(".git/info/exclude"));
    }
    files.push(directory.join(".gitignore"));
    let texts: Vec<_> =
        files.iter().flat_map(fs::read).map(|bytes| UTF_8.decode(&bytes).0.into_owned()).collect();
    // A lone carriage return stays, because the usual rule for macOS's file `Icon\r` has one.
    compile(directory, &texts.iter().flat_map(|text| text.lines()).collect::<Vec<_>>())
}

fn compile(directory: &Path, lines: &[&str]) -> Gitignore {
    let mut rules = GitignoreBuilder::new(directory);
    for line in lines {
        // To git, braces are plain characters, as in `{{project}}/`, and a malformed pattern matches nothing.
        let line = line.replace(r"\{", "{").replace(r"\}", "}").replace('{', r"\{").replace('}', r"\}");
        let _ = rules.add_line(None, &line);
    }
    // Rules that are too large to compile must not make a file public.
    rules.build().unwrap_or_else(|_| compile(directory, &["*"]))
}
