//! Asks git which files its rules ignore. The index does not count, so that a file which was added by mistake is ignored too.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

/// Returns those of the files that are ignored. All paths are absolute, and have no links to directories.
pub(super) fn select(project: &Path, files: &[&Path]) -> BTreeSet<PathBuf> {
    let mut by_tree: BTreeMap<&Path, Vec<&Path>> = BTreeMap::new();
    for file in files {
        // The rules of a repository also cover one that is nested in it.
        let mut trees = Vec::from_iter(file.ancestors().skip(1).filter(|top| top.join(".git").exists()));
        if trees.is_empty() {
            trees.extend(file.ancestors().last());
        }
        trees.into_iter().for_each(|top| by_tree.entry(top).or_default().push(file));
    }
    let mut ignored = BTreeSet::new();
    for (top, mut files) in by_tree {
        files.extend(Some(project).filter(|project| project.starts_with(top) && *project != top));
        let mut found = ignored_in(top, &files);
        // A project in an ignored directory, such as `target`, would be private as a whole.
        if found.remove(project) {
            files.retain(|file| file.starts_with(project) && *file != project);
            found.retain(|file| !file.starts_with(project));
            found.append(&mut ignored_in(project, &files));
            // Git applies no further rule below an ignored directory.
            found.append(&mut may_be_ignored(top, &files, Some(project)));
        }
        ignored.append(&mut found);
    }
    ignored
}

fn ignored_in(top: &Path, files: &[&Path]) -> BTreeSet<PathBuf> {
    let own = top.join(".git");
    let answer =
        if own.exists() { check_ignore(&own, top, files) } else { check_without_repository(top, files) };
    answer.unwrap_or_else(|| may_be_ignored(top, files, None))
}

/// Git needs a repository even to apply `.gitignore`, so this gives it an empty one.
fn check_without_repository(top: &Path, files: &[&Path]) -> Option<BTreeSet<PathBuf>> {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let name = format!("seedfast-git-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
    let empty = std::path::absolute(std::env::temp_dir().join(name)).ok()?;
    std::fs::create_dir(&empty).ok()?;
    let created = ["objects", "refs"]
        .iter()
        .try_for_each(|name| std::fs::create_dir(empty.join(name)))
        .and_then(|()| std::fs::write(empty.join("HEAD"), "ref: refs/heads/main\n"));
    let answer = created.ok().and_then(|()| check_ignore(&empty, top, files));
    let _ = std::fs::remove_dir_all(empty);
    answer
}

/// Returns `None` if git is not installed, or fails.
fn check_ignore(repository: &Path, top: &Path, files: &[&Path]) -> Option<BTreeSet<PathBuf>> {
    let mut by_name = BTreeMap::new();
    for file in files {
        // Without the dot, a name that begins with a colon would be a pathspec.
        let name = Path::new(".").join(file.strip_prefix(top).ok()?);
        by_name.insert(name.into_os_string().into_encoded_bytes(), *file);
    }
    let mut command = Command::new("git");
    command.current_dir(top).arg("--git-dir").arg(repository).args(["--work-tree", "."]);
    command.args(["check-ignore", "--no-index", "--stdin", "-z"]);
    let mut git = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().ok()?;
    let mut input = git.stdin.take()?;
    let names = Vec::from_iter(by_name.keys().flat_map(|name| name.iter().copied().chain([0])));
    // Git answers while it reads, so one thread would block once both pipes are full.
    let writer = std::thread::Builder::new().spawn(move || input.write_all(&names));
    let output = git.wait_with_output().ok()?;
    writer.ok()?.join().ok()?.ok()?;
    // The status 1 means that no file is ignored.
    let found = output.stdout.split(|byte| *byte == 0).filter_map(|name| by_name.get(name));
    matches!(output.status.code(), Some(0 | 1)).then(|| found.map(|file| file.to_path_buf()).collect())
}

/// Errs on the safe side without git: selects each file whose path has the literal parts of any pattern, in their order.
///
/// With an `exempt` directory, only the rules above it count, and of those only the ones that do not match it.
fn may_be_ignored(top: &Path, files: &[&Path], exempt: Option<&Path>) -> BTreeSet<PathBuf> {
    let read = |path: &Path| String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned();
    let configuration = std::env::var_os("XDG_CONFIG_HOME").filter(|path| !path.is_empty());
    let configuration =
        configuration.map(PathBuf::from).or_else(|| Some(std::env::home_dir()?.join(".config")));
    let excludes =
        configuration.map(|path| path.join("git/ignore")).into_iter().chain([top.join(".git/info/exclude")]);
    let excludes = Vec::from_iter(excludes.map(|path| read(&path))).join("\n");
    let mut rules: BTreeMap<&Path, String> = BTreeMap::new();
    let mut found = BTreeSet::new();
    for file in files {
        for directory in file.ancestors().skip(1).take_while(|directory| directory.starts_with(top)) {
            if exempt.is_some_and(|exempt| directory.starts_with(exempt)) {
                continue;
            }
            let own = rules.entry(directory).or_insert_with(|| read(&directory.join(".gitignore")));
            let below = |path: &Path| format!("/{}/", path.strip_prefix(directory).unwrap_or(path).display());
            let (path, exempt) = (below(file), exempt.map(below));
            let inherited = if directory == top { excludes.as_str() } else { "" };
            let applies = |pattern: &str| {
                may_match(pattern, &path) && !exempt.as_ref().is_some_and(|exempt| may_match(pattern, exempt))
            };
            if own.lines().chain(inherited.lines()).any(applies) {
                found.insert(file.to_path_buf());
            }
        }
    }
    found
}

/// Whether a line of rules may match a path that begins and ends with a slash. Negations do not count.
fn may_match(line: &str, mut path: &str) -> bool {
    let pattern = line.trim_start_matches('\u{feff}').trim_end();
    if pattern.is_empty() || pattern.starts_with(['#', '!']) {
        return false;
    }
    let mut pattern = format!("/{}/", pattern.trim_matches('/')).replace("**/", "*");
    if let (Some(open), Some(close)) = (pattern.find('['), pattern.rfind(']'))
        && open < close
    {
        pattern.replace_range(open..=close, "*");
    }
    pattern.split(['*', '?', '\\']).all(|part| path.split_once(part).map(|(_, rest)| path = rest).is_some())
}
