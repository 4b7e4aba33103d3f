//! The keys `files` and `templates`: texts, files, directories, patterns and the whole project.

use super::programs::{plain, read, unreadable};
use super::projects::is_installed;
use super::values::{ParseResult, TomlEntry, in_order};
use crate::cluster::file::source::ScenarioSource;
use crate::platform::FileOrigin;
use seedfast_campaign::decode;
use seedfast_containers::compose::join_path;
use seedfast_sim::sorting::SharedSort;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// What changes without a change of the project: the output of campaigns, and what tools and editors leave behind.
pub(super) const VOLATILE: &str = "seedfast-failures seedfast-regressions __pycache__ .pytest_cache .mypy_cache \
    .ruff_cache .hypothesis .ipynb_checkpoints .eslintcache .nyc_output .phpunit.cache .phpunit.result.cache \
    .rspec_status .*.sw? .#*";
/// Only the project and patterns leave these out. In a directory that is named by itself they may be a test's data.
const LEFTOVERS: &str = "*.repro .coverage .DS_Store Thumbs.db .idea #*# *~";
/// Only the project and patterns leave these out. A directory that is named by itself may be a test's repository.
pub(super) const REPOSITORIES: [&str; 3] = [".git", ".hg", ".jj"];
const REPORT_MARKS: [&str; 2] = [r#"<testsuites name="seedfast""#, r#"name="generator" content="seedfast"#];
const WILDCARDS: [char; 2] = ['*', '?'];

type ReadFile = (Vec<u8>, Option<FileOrigin>);

/// What a key puts on a node.
#[derive(Default)]
pub(super) struct PlacedFiles {
    /// The paths of files on the node, and their contents, and where those come from.
    pub(super) copied: Vec<(String, Vec<u8>, Option<FileOrigin>)>,
    /// The paths of the directories that are too large to copy, on the node and on the machine.
    pub(super) mounted: Vec<(String, String)>,
    /// Whether the parser itself reads the contents.
    are_templates: bool,
}

impl PlacedFiles {
    /// Reads paths, and tables from paths on the node to texts or to `{ from = PATH }`.
    pub(super) fn of(entry: Option<TomlEntry<'_>>, source: &mut ScenarioSource) -> ParseResult<Self> {
        let are_templates = entry.is_some_and(|entry| entry.key == "templates");
        let mut files = PlacedFiles { are_templates, ..PlacedFiles::default() };
        for element in entry.into_iter().flat_map(TomlEntry::elements) {
            match element.value.as_table() {
                Some(table) => in_order(table).into_iter().try_for_each(|file| files.place(file, source))?,
                None => files.copy(element, None, source)?,
            }
        }
        Ok(files)
    }

    fn place(&mut self, file: TomlEntry<'_>, source: &mut ScenarioSource) -> ParseResult<()> {
        let to = destination(file, file.key)?;
        match (file.value.as_str(), file.get("from")) {
            (Some(text), _) => self.add(file, to, (text.into(), None)),
            (_, Some(from)) => file.fields("", &["from"]).and_then(|_| self.copy(from, Some(to), source)),
            _ => Err(file.needs("its text or { from = \"PATH\" }, and quotes if its name has a dot")),
        }
    }

    fn add(&mut self, entry: TomlEntry<'_>, to: &str, (bytes, origin): ReadFile) -> ParseResult<()> {
        if to == "." {
            return Err(entry.mistake("\".\" cannot be a path on the node for one file; give it a name"));
        }
        self.copied.push((to.to_owned(), bytes, origin));
        Ok(())
    }

    /// Reads a file, all files below a directory, or those that match a pattern.
    fn copy(
        &mut self,
        from: TomlEntry<'_>,
        to: Option<&str>,
        source: &mut ScenarioSource,
    ) -> ParseResult<()> {
        let path = Some(plain(from.text()?)).filter(|path| !path.is_empty()).unwrap_or(".");
        let is_literal = source.has_file(path) || source.directory().join(path).exists();
        let (top, pattern) =
            match path.find(WILDCARDS).filter(|_| !is_literal).map(|at| path[..at].rfind('/')) {
                None => (path, None),
                Some(None) => (".", Some(path)),
                Some(Some(slash)) => (&path[..slash.max(1)], Some(&path[slash + 1..])),
            };
        let to = to.map_or_else(|| destination(from, top), Ok)?;
        let Some(names) = names_below(top, pattern, source) else {
            return self.add(from, to, self.contents(from, path, true, source)?);
        };
        if names.is_empty() && pattern.is_some() {
            let directory = source.directory().display();
            return Err(from.mistake(format!("no file in {directory} matches {path}; correct or remove it")));
        }
        for name in names {
            let on_machine = format!("{top}/{name}");
            if name.ends_with('/') {
                self.mounted.push((join_path(to, &name), on_machine));
            } else {
                let contents = self.contents(from, &on_machine, false, source)?;
                self.add(from, &join_path(to, &format!("./{name}")), contents)?;
            }
        }
        Ok(())
    }

    fn contents(
        &self,
        from: TomlEntry<'_>,
        path: &str,
        is_named: bool,
        source: &mut ScenarioSource,
    ) -> ParseResult<ReadFile> {
        super::secrets::conceal_if_env_file(path, source);
        if self.are_templates {
            return Ok((as_script(read(from, path, source)?), None));
        }
        let bytes = source.read_for_nodes(path, is_named, as_script);
        let bytes = bytes.map_err(|why| unreadable(from, path, source, &why))?;
        let origin = FileOrigin {
            path: path.to_owned(),
            is_stand_in: source.is_stand_in(path),
            is_private: false.into(),
            is_inspected: false.into(),
        };
        Ok((bytes, Some(origin)))
    }
}

fn destination<'a>(entry: TomlEntry<'_>, path: &'a str) -> ParseResult<&'a str> {
    if (path != "." && Path::new(path).file_name().is_none()) || path.split('/').any(|step| step == "..") {
        return Err(entry.mistake(format!(
            "{path:?} cannot be a path on the node; choose one with {{ \"NAME\" = {{ from = {path:?} }} }}"
        )));
    }
    Ok(plain(path))
}

/// Converts a script with a byte order mark or with the line breaks of Windows, which Linux cannot start.
fn as_script(bytes: Vec<u8>) -> Vec<u8> {
    // Only its first bytes are examined at first, because decoding copies a file, which may be large.
    let may_be_script =
        bytes.iter().take(4).any(|byte| *byte == b'#') && bytes.iter().take(6).any(|byte| *byte == b'!');
    let script = may_be_script.then(|| decode(&bytes).ok()).flatten().filter(|text| text.starts_with("#!"));
    script.map_or(bytes, String::into_bytes)
}

/// Returns the paths below `top`, unless that is a file. Those of directories to mount end with a slash.
fn names_below(top: &str, pattern: Option<&str>, source: &mut ScenarioSource) -> Option<Vec<String>> {
    let directory = source.directory().join(top);
    let is_project = top == "." || pattern.is_some();
    let question = format!("files {top}/{}", pattern.unwrap_or_default());
    // A bundle lists a plain directory by the hashes of its files, as those of release 0.1.2 list all.
    let is_listed = pattern.is_none() && source.is_bundle() && !source.has_answer(&question);
    if is_listed || !(is_project || source.is_bundle() || directory.is_dir()) {
        return source.list(top);
    }
    let mut names = Vec::new();
    if !is_project && is_installed(&directory) {
        names.push("./".to_owned());
    } else if !source.has_answer(&question) {
        let steps = Vec::from_iter(pattern.into_iter().flat_map(|pattern| pattern.split('/')));
        walk(&directory, "", &steps, is_project, &mut names);
    }
    names.shared_sort();
    names.dedup();
    let is_plain = !is_project && !source.is_bundle() && names.iter().all(|name| !name.ends_with('/'));
    Some(if is_plain { names } else { source.answer(&question, names) })
}

/// Collects what is below `top/prefix` and matches the remaining `steps` of a pattern.
fn walk(top: &Path, prefix: &str, steps: &[&str], is_project: bool, names: &mut Vec<String>) {
    let (step, mut rest) = steps.split_first().unwrap_or((&"*", &[]));
    if *step == "**" {
        walk(top, prefix, rest, is_project, names);
        rest = steps;
    }
    for entry in top.join(prefix).read_dir().into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let path = entry.path();
        let is_volatile = || {
            let mut patterns = VOLATILE.split(' ').chain(LEFTOVERS.split(' ').filter(|_| is_project));
            // A step such as `*.conf~` asks for these files.
            patterns.any(|volatile| matches(volatile, &name) && !matches(volatile, step))
                || is_output(&path)
                || (is_project && REPOSITORIES.contains(&&*name))
        };
        // As in a shell, a wildcard does not match the dot that begins a name.
        let is_hidden = !steps.is_empty() && name.starts_with('.') && !step.starts_with('.');
        if is_hidden || !matches(step, &name) || (*step != name && is_volatile()) {
            continue;
        }
        if !path.is_dir() {
            names.extend(
                (rest.is_empty() && (path.is_file() || !is_project)).then(|| format!("{prefix}{name}")),
            );
        } else if (rest.is_empty() || *step == "**") && (path.is_symlink() || is_installed(&path)) {
            // A link is not followed, because it may form a cycle.
            names.extend(rest.is_empty().then(|| format!("{prefix}{name}/")));
        } else {
            walk(top, &format!("{prefix}{name}/"), rest, is_project, names);
        }
    }
}

/// Whether Seedfast has written a report, or saved the state of a campaign in a directory.
fn is_output(path: &Path) -> bool {
    if path.extension().is_some_and(|end| end == "xml" || end == "html") && path.is_file() {
        let mut head = [0; 256];
        let length = File::open(path).and_then(|mut file| file.read(&mut head)).unwrap_or(0);
        return REPORT_MARKS.iter().any(|mark| String::from_utf8_lossy(&head[..length]).contains(mark));
    }
    std::fs::read_to_string(path.join("campaign.json"))
        .is_ok_and(|state| state.contains("seedfast campaign, format"))
}

/// Whether a name matches a pattern with `*` and `?`.
fn matches(pattern: &str, name: &str) -> bool {
    let name = Vec::from_iter(name.chars());
    // The lengths of the beginnings of the name that the pattern so far matches, in ascending order.
    let lengths = pattern.chars().fold(vec![0], |lengths, wanted| match (wanted, lengths.first()) {
        ('*', Some(least)) => (*least..=name.len()).collect(),
        _ => {
            let fits = |at: &usize| name.get(*at).is_some_and(|letter| wanted == '?' || wanted == *letter);
            lengths.into_iter().filter(fits).map(|at| at + 1).collect()
        }
    });
    lengths.contains(&name.len())
}
