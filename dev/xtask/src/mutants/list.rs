//! The list of mutants: `scenarios/mutants/*.toml`, written by hand (`docs/internals/mutants.md` explains each field).

use crate::{TaskError, TaskResult, cannot, lines, shell};
use serde::Deserialize;
use std::collections::BTreeSet;

/// A small change that is a bug.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Mutant {
    /// Its name, unique in all lists.
    pub(crate) id: String,
    /// The name of its list, without the extension.
    #[serde(skip)]
    pub(crate) list: String,
    /// The bug, in one sentence.
    pub(crate) bug: String,
    /// The source file, relative to the repository.
    pub(crate) file: String,
    /// The function that contains the text; needed if several do.
    pub(crate) function: Option<String>,
    /// The text that is replaced. White space and comment lines are ignored.
    pub(crate) old: String,
    /// The replacement.
    pub(crate) new: String,
    /// The finding that it reproduces, if any: `M2`, `A8`.
    pub(crate) source: Option<String>,
    /// A scenario that is run if the default mix does not find it; `explore-journal` is the explorer of crash images.
    pub(crate) scenario: Option<String>,
    /// Why no run can differ from the original. Mutants without this field count as bugs.
    pub(crate) equivalent: Option<String>,
    /// Why campaigns do not find it today.
    pub(crate) survives: Option<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct MutantFile {
    mutant: Vec<Mutant>,
}

/// Every mutant, in the order of the files and of their lines.
pub(crate) fn read() -> TaskResult<Vec<Mutant>> {
    let mut all = Vec::new();
    for path in lines::files(&shell::root().join("scenarios/mutants"), "toml") {
        let file: MutantFile = toml::from_str(&shell::read(&path)?).map_err(|error| {
            TaskError::Cannot(format!("{} is not a valid list of mutants: {error}", shell::name(&path)))
        })?;
        let list = path.file_stem().unwrap_or_default().to_string_lossy();
        all.extend(file.mutant.into_iter().map(|mutant| Mutant { list: list.to_string(), ..mutant }));
    }
    let mut ids = BTreeSet::new();
    if let Some(twice) = all.iter().find(|mutant| !ids.insert(mutant.id.as_str())) {
        return cannot(format!("two mutants have the id `{}`; rename one", twice.id));
    }
    if all.is_empty() { cannot("scenarios/mutants contains no mutant") } else { Ok(all) }
}

/// Selects the mutants with one of these ids, lists or sources, or all if `names` is empty.
pub(crate) fn choose(all: &[Mutant], names: &[String]) -> TaskResult<Vec<Mutant>> {
    let is_called = |mutant: &Mutant, name: &String| {
        mutant.id == *name || mutant.list == *name || mutant.source.as_ref() == Some(name)
    };
    if let Some(unknown) = names.iter().find(|name| !all.iter().any(|mutant| is_called(mutant, name))) {
        return cannot(format!("scenarios/mutants has no mutant `{unknown}`"));
    }
    let wanted = |mutant: &&Mutant| names.is_empty() || names.iter().any(|name| is_called(mutant, name));
    Ok(all.iter().filter(wanted).cloned().collect())
}
