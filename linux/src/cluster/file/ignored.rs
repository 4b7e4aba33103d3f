//! Finds the files that git's rules ignore. The index does not count, so that a file which was added by mistake is ignored
//! too.

use encoding_rs::UTF_8;
use ignore::gitignore::{Gitignore, GitignoreBuilder, gitconfig_excludes_path};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns those of a project's files that git ignores. All paths are absolute, and have no links to directories.
pub fn ignored_files(project: &Path, files: &[&Path]) -> BTreeSet<PathBuf> {
    let mut by_tree: BTreeMap<&Path, Vec<&Path>> = BTreeMap::new();
    for file in files {
        // The rules of a repository also cover one that is nested in it.
        let mut tops: Vec<_> = file.ancestors().skip(1).filter(|top| top.join(".git").exists()).collect();
        if tops.is_empty() {
            tops.extend(file.ancestors().last());
        }
        tops.into_iter().for_each(|top| by_tree.entry(top).or_default().push(file));
    }
    let mut ignored = BTreeSet::new();
    for (top, files) in by_tree {
        let mut tree = WorkTree::new(top, None);
        // A project in an ignored directory, such as `target`, would be private as a whole.
        let mut exempt =
            tree.ignores(project).then(|| [WorkTree::new(project, None), WorkTree::new(top, Some(project))]);
        let is_ignored = |file: &&Path| match &mut exempt {
            Some(trees) if file.starts_with(project) => trees.iter_mut().any(|tree| tree.ignores(file)),
            _ => tree.ignores(file),
        };
        ignored.extend(files.into_iter().filter(is_ignored).map(Path::to_path_buf));
    }
    ignored
}

/// The rules that apply below one directory.
struct WorkTree<'a> {
    top: &'a Path,
    /// A directory that the rules ignore. If there is one, only the rules above it count, without negations and
    /// without those that match it.
    exempt: Option<&'a Path>,
    /// The user's and the repository's excludes, which yield to every `.gitignore`.
    excludes: [PathBuf; 2],
    ignores_case: bool,
    by_directory: BTreeMap<PathBuf, Gitignore>,
}

impl<'a> WorkTree<'a> {
    fn new(top: &'a Path, exempt: Option<&'a Path>) -> Self {
        let of_user =
            setting(top, "path", "core.excludesFile").map(PathBuf::from).or_else(gitconfig_excludes_path);
        WorkTree {
            top,
            exempt,
            excludes: [top.join(of_user.unwrap_or_default()), repository(top).join("info/exclude")],
            ignores_case: setting(top, "bool", "core.ignoreCase").is_some_and(|value| value == "true"),
            by_directory: BTreeMap::new(),
        }
    }

    /// Whether the path or a directory above it is ignored. No negation applies below an ignored directory.
    fn ignores(&mut self, path: &Path) -> bool {
        let top = self.top;
        let is_directory = path.is_dir() && !path.is_symlink();
        let mut steps = path.ancestors().take_while(|step| step.starts_with(top) && *step != top);
        steps.any(|step| self.matches(step, is_directory || step != path))
    }

    /// Returns the verdict of the nearest directory that has a rule for the path itself.
    fn matches(&mut self, path: &Path, is_directory: bool) -> bool {
        for directory in path.ancestors().skip(1).take_while(|directory| directory.starts_with(self.top)) {
            if !self.by_directory.contains_key(directory) {
                self.by_directory.insert(directory.to_owned(), self.rules_of(directory));
            }
            let verdict = self.by_directory[directory].matched(path, is_directory);
            if !verdict.is_none() {
                return verdict.is_ignore();
            }
        }
        false
    }

    fn rules_of(&self, directory: &Path) -> Gitignore {
        let mut files = if directory == self.top { self.excludes.to_vec() } else { Vec::new() };
        files.push(directory.join(".gitignore"));
        // A lone carriage return stays, because the usual rule for macOS's file `Icon\r` has one.
        let texts: Vec<_> =
            files.iter().flat_map(fs::read).map(|bytes| UTF_8.decode(&bytes).0.into_owned()).collect();
        let applies = |line: &&str| {
            self.exempt.is_none_or(|exempt| {
                !directory.starts_with(exempt)
                    && !line.starts_with('!')
                    && self.compile(directory, &[line]).matched_path_or_any_parents(exempt, true).is_none()
            })
        };
        let lines: Vec<_> = texts.iter().flat_map(|text| text.lines()).filter(applies).collect();
        self.compile(directory, &lines)
    }

    fn compile(&self, directory: &Path, lines: &[&str]) -> Gitignore {
        let mut rules = GitignoreBuilder::new(directory);
        rules.case_insensitive(self.ignores_case).expect("it only sets a flag");
        for line in lines {
            // To git, braces are plain characters, as in `{{project}}/`, and a malformed pattern matches nothing.
            let line = line.replace(r"\{", "{").replace(r"\}", "}").replace('{', r"\{").replace('}', r"\}");
            let _ = rules.add_line(None, &line);
        }
        // Rules that are too large to compile must not make a file public.
        rules.build().unwrap_or_else(|_| self.compile(directory, &["*"]))
    }
}

/// Returns the directory that has `info/exclude`. In a linked worktree or a submodule, `.git` is a file that names it.
fn repository(top: &Path) -> PathBuf {
    let link = fs::read_to_string(top.join(".git")).unwrap_or_default();
    let own = top.join(link.trim_end().strip_prefix("gitdir: ").unwrap_or(".git"));
    own.join(fs::read_to_string(own.join("commondir")).unwrap_or_default().trim_end())
}

/// Asks git for a setting, because `ignore` reads neither the repository's configuration nor included files.
fn setting(top: &Path, kind: &str, key: &str) -> Option<String> {
    let mut git = Command::new("git");
    git.current_dir(top).args(["--git-dir", ".git", "config", "--type", kind, "--get", key]);
    let output = git.output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim_end_matches('\n').to_owned())
}
