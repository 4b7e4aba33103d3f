//! The list of mutants: `dev/components/mutants/*.toml`, written by hand (the parent module has an example).

use crate::campaign::SimulatorProgram;
use crate::{TaskError, TaskResult, cannot, lines, shell};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The scenario of a mutant that names none.
const USUAL_SCENARIO: &str = "everything";

/// The name of the list of changes that are no bugs.
pub(super) const HARMLESS: &str = "harmless";

/// A small change that is a bug, unless it is in the list [`HARMLESS`].
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Mutant {
    /// Its name, unique in all lists.
    pub(crate) id: String,
    /// The name of its list, without the extension.
    #[serde(skip)]
    pub(crate) list: String,
    /// The bug, in one sentence.
    #[serde(alias = "what")]
    pub(crate) bug: String,
    /// The source file, relative to the repository.
    pub(crate) file: String,
    /// The function that contains the text; needed if several do.
    pub(crate) function: Option<String>,
    /// The text that is replaced. White space and comment lines are ignored.
    pub(crate) old: String,
    /// The replacement.
    pub(crate) new: String,
    /// Further edits that belong to the same bug.
    #[serde(default)]
    pub(crate) also: Vec<SourceEdit>,
    /// Whether it edits more than function bodies and constants, and so needs a build of its own.
    #[serde(default)]
    pub(crate) standalone: bool,
    /// What has to detect it. Each entry is a planted bug of `cargo xtask bugs`.
    #[serde(default)]
    pub(crate) expect: Vec<ExpectedDetection>,
    /// The finding that it reproduces, if any: `M2`, `A8`.
    pub(crate) source: Option<String>,
    /// A scenario that is run if the default mix does not find it; `explore-journal` is the explorer of crash images.
    pub(crate) scenario: Option<String>,
    /// Why no run can differ from the original. Mutants without this field count as bugs.
    pub(crate) equivalent: Option<String>,
    /// Why campaigns do not find it today.
    pub(crate) survives: Option<String>,
}

/// One replacement in a source file. The fields are those of a [`Mutant`].
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SourceEdit {
    /// The mutant's file if there is none.
    pub(crate) file: Option<String>,
    pub(crate) function: Option<String>,
    pub(crate) old: String,
    pub(crate) new: String,
}

/// The scenario and the invariants that have to detect a mutant.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ExpectedDetection {
    /// The name of the planted bug; the mutant's id if there is none.
    name: Option<String>,
    /// The bug of another system that it is modelled on: `P01`, `S06`.
    source: Option<String>,
    /// The mutant's own scenario if there is none.
    scenario: Option<String>,
    /// One of these has to be violated with contracts off.
    invariants: Vec<String>,
    /// Whether they are those of an early judge, such as the audit. Then they have to be violated with contracts on.
    #[serde(default)]
    early: bool,
}

/// A mutant with one of its expectations, whose defaults are filled in.
pub(crate) struct PlantedBug<'a> {
    pub(crate) mutant: &'a Mutant,
    pub(crate) name: &'a str,
    pub(crate) source: &'a str,
    pub(crate) scenario: &'a str,
    pub(crate) invariants: &'a [String],
    pub(crate) is_early: bool,
}

impl Mutant {
    /// Returns all of its edits, by file.
    pub(crate) fn edits(&self) -> BTreeMap<String, Vec<SourceEdit>> {
        let (function, old, new) = (self.function.clone(), self.old.clone(), self.new.clone());
        let mut edits = BTreeMap::<String, Vec<SourceEdit>>::new();
        for edit in [SourceEdit { file: None, function, old, new }].into_iter().chain(self.also.clone()) {
            edits.entry(edit.file.as_ref().unwrap_or(&self.file).clone()).or_default().push(edit);
        }
        edits
    }

    /// Returns the program that contains it.
    pub(crate) fn program(&self) -> SimulatorProgram {
        SimulatorProgram::of(&self.file)
    }

    /// Returns the scenario that suits it best.
    pub(crate) fn own_scenario(&self) -> &str {
        self.scenario.as_deref().unwrap_or(USUAL_SCENARIO)
    }

    /// Returns one planted bug for each of its expectations.
    pub(crate) fn bugs(&self) -> impl Iterator<Item = PlantedBug<'_>> {
        self.expect.iter().map(|expected| PlantedBug {
            mutant: self,
            name: expected.name.as_deref().unwrap_or(&self.id),
            source: expected.source.as_deref().unwrap_or("own"),
            scenario: expected.scenario.as_deref().unwrap_or(self.own_scenario()),
            invariants: &expected.invariants,
            is_early: expected.early,
        })
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct MutantFile {
    #[serde(alias = "change")]
    mutant: Vec<Mutant>,
}

/// Returns the mutants of one file.
pub(crate) fn read_file(path: &Path) -> TaskResult<Vec<Mutant>> {
    let file: MutantFile = toml::from_str(&shell::read(path)?).map_err(|error| {
        TaskError::Cannot(format!("{} is not a valid list of mutants: {error}", shell::name(path)))
    })?;
    let list = path.file_stem().unwrap_or_default().to_string_lossy();
    Ok(file.mutant.into_iter().map(|mutant| Mutant { list: list.to_string(), ..mutant }).collect())
}

/// Every harmless change and every mutant, in the order of the files and of their lines.
pub(crate) fn read() -> TaskResult<Vec<Mutant>> {
    let mut all = read_file(&shell::root().join(format!("dev/components/{HARMLESS}.toml")))?;
    for path in lines::files(&shell::root().join("dev/components/mutants"), "toml") {
        all.extend(read_file(&path)?);
    }
    let (mut ids, mut names) = (BTreeSet::new(), BTreeSet::new());
    if let Some(twice) = all.iter().find(|mutant| !ids.insert(mutant.id.as_str())) {
        return cannot(format!("two mutants have the id `{}`; rename one", twice.id));
    }
    if let Some(twice) = all.iter().flat_map(Mutant::bugs).find(|bug| !names.insert(bug.name)) {
        return cannot(format!("two planted bugs are called `{}`; give one `expect` a `name`", twice.name));
    }
    if all.is_empty() { cannot("dev/components/mutants contains no mutant") } else { Ok(all) }
}

/// Selects the mutants with one of these ids, lists, sources or names of planted bugs, or all bugs if `names` is empty.
pub(crate) fn choose(all: &[Mutant], names: &[String]) -> TaskResult<Vec<Mutant>> {
    let is_called = |mutant: &Mutant, name: &String| {
        mutant.id == *name
            || mutant.list == *name
            || mutant.source.as_ref() == Some(name)
            || mutant.bugs().any(|bug| bug.name == name) && all.iter().all(|other| other.id != *name)
    };
    if let Some(unknown) = names.iter().find(|name| !all.iter().any(|mutant| is_called(mutant, name))) {
        return cannot(format!("dev/components/mutants has no mutant `{unknown}`"));
    }
    let wanted = |mutant: &&Mutant| {
        names.is_empty() && mutant.list != HARMLESS || names.iter().any(|name| is_called(mutant, name))
    };
    Ok(all.iter().filter(wanted).cloned().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edits_and_expectations_take_their_defaults_from_the_mutant() {
        let text = r#"
            id = "a"
            bug = "A bug."
            file = "x.rs"
            old = "1"
            new = "2"
            scenario = "rdma"
            also = [{ old = "3", new = "4" }, { file = "y.rs", old = "5", new = "6" }]
            expect = [{ invariants = ["I1"] }, { name = "b", source = "S01", scenario = "store", invariants = ["I4"] }]
        "#;
        let mutant: Mutant = toml::from_str(text).expect("it is a mutant");
        let edits = mutant.edits();
        assert_eq!((edits["x.rs"].len(), edits["y.rs"].len()), (2, 1));
        let bugs: Vec<_> = mutant.bugs().map(|bug| (bug.name, bug.source, bug.scenario)).collect();
        assert_eq!(bugs, [("a", "own", "rdma"), ("b", "S01", "store")]);
    }
}
