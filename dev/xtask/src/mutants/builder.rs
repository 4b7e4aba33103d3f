//! Builds the binaries that contain mutants.
//!
//! All mutants are planted in one copy of the tree (`plant.rs`), which is built once. One environment variable enables a
//! mutant, and another one disables contracts and early judges. Only a `standalone` mutant needs a build of its own.

use super::list::{self, Mutant, SourceEdit};
use super::plant::{self, Change, SourceFile};
use crate::campaign::{Flavour, SimulatorProgram};
use crate::copies::{ChangedFiles, Copies};
use crate::{TaskError, TaskResult, cannot, shell};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::PathBuf;
use std::process::Command;

/// The environment variable that selects the mutant in the shared binary.
pub(super) const SWITCH: &str = "SEEDFAST_MUTANT";
/// The environment variable with which only the oracles judge a run.
const ONLY_ORACLES: &str = "SEEDFAST_ONLY_ORACLES";

/// Holds the number of the enabled mutant, from 1. It is added to `boundary`, on which every other crate depends.
const SWITCH_MODULE: &str = "
#[doc(hidden)]
pub mod mutant {
    use core::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
    static PLANTED: AtomicUsize = AtomicUsize::new(0);
    #[inline]
    pub fn planted() -> usize { PLANTED.load(Relaxed) }
    pub fn plant(number: usize) { PLANTED.store(number, Relaxed) }
    static ONLY_ORACLES: AtomicBool = AtomicBool::new(false);
    #[inline]
    pub fn only_oracles() -> bool { ONLY_ORACLES.load(Relaxed) }
    pub fn leave_to_oracles() { ONLY_ORACLES.store(true, Relaxed) }
}
";

/// A binary, and the mutant that it runs with.
pub(super) struct MutantBinary {
    pub(super) path: PathBuf,
    enabled: Option<String>,
    has_contracts: bool,
}

impl MutantBinary {
    /// Selects the mutant in the environment of a command.
    pub(super) fn enable(&self, command: &mut Command) {
        command.env_remove(SWITCH).envs(self.enabled.iter().map(|id| (SWITCH, id)));
        command.env_remove(ONLY_ORACLES).envs((!self.has_contracts).then_some((ONLY_ORACLES, "1")));
    }
}

/// The working tree, and the files in which the shared copy differs from it.
pub(super) struct MutantBuilder {
    pub(super) copies: Copies,
    planted: ChangedFiles,
}

impl MutantBuilder {
    /// Plants all mutants, whichever are chosen, so that every later command finds the same binary in the cache.
    pub(super) fn new(all: &[Mutant]) -> TaskResult<Self> {
        let (copies, is_sample) =
            (Copies::of_the_tree()?, all.iter().any(|mutant| mutant.list == super::sample::LIST));
        // The processor time of a sample is published, and most of it goes to the campaigns of survivors.
        Ok(MutantBuilder {
            planted: plant(all)?,
            copies: if is_sample { copies.optimised() } else { copies },
        })
    }

    /// Returns the binary that runs a mutant, or the original code. It is built unless it is cached.
    pub(super) fn binary(
        &self,
        program: SimulatorProgram,
        mutant: Option<&Mutant>,
        flavour: Flavour,
    ) -> TaskResult<MutantBinary> {
        let has_contracts = flavour.contracts;
        if let Some(mutant) = mutant.filter(|mutant| mutant.standalone) {
            let mut files = apply(mutant)?;
            add_switch(&[], &mut files)?;
            let built = self.copies.build(&mutant.id, program, Flavour::USUAL, &files);
            let built = built.map_err(|why| TaskError::Cannot(format!("{}: {why}", mutant.id)))?;
            return Ok(MutantBinary { path: built.path, enabled: None, has_contracts });
        }
        match self.copies.build(
            &format!("{}-mutants", program.artifact),
            program,
            Flavour::USUAL,
            &self.planted,
        ) {
            Ok(built) => Ok(MutantBinary {
                path: built.path,
                enabled: mutant.map(|mutant| mutant.id.clone()),
                has_contracts,
            }),
            Err(TaskError::Failed(errors)) => cannot(blame(&self.planted, &errors)),
            Err(other) => Err(other),
        }
    }
}

/// Returns the files that the only mutant of a list changes.
pub(super) fn apply_file(file: &str) -> TaskResult<ChangedFiles> {
    match list::read_file(&shell::root().join(file))?.as_slice() {
        [mutant] => apply(mutant),
        _ => cannot(format!("{file} has to contain exactly one mutant")),
    }
}

fn read(file: &str) -> TaskResult<String> {
    shell::read(&shell::root().join(file))
}

/// Returns the files that one mutant changes, as if its edits were made by hand.
pub(crate) fn apply(mutant: &Mutant) -> TaskResult<ChangedFiles> {
    let edit = |(file, edits): (String, Vec<SourceEdit>)| {
        let text = read(&file)?;
        match SourceFile::parse(&text).and_then(|source| source.apply(&edits, mutant.standalone)) {
            Ok(changed) => Ok((file, changed)),
            Err(why) => cannot(format!("{} in {file}: {why}", mutant.id)),
        }
    };
    mutant.edits().into_iter().map(edit).collect()
}

/// Returns the files of the shared copy. Fails with a list of all mutants that do not match the code.
pub(super) fn plant(all: &[Mutant]) -> TaskResult<ChangedFiles> {
    let (standalone, shared): (Vec<&Mutant>, Vec<&Mutant>) = all.iter().partition(|mutant| mutant.standalone);
    let mut wrong: String =
        standalone.into_iter().filter_map(|mutant| Some(format!("\n{}", apply(mutant).err()?))).collect();
    let mut changes: BTreeMap<String, Vec<Change<'_>>> = BTreeMap::new();
    for (index, mutant) in shared.iter().enumerate() {
        for (file, edits) in mutant.edits() {
            changes.entry(file).or_default().push(Change { number: index + 1, id: &mutant.id, edits });
        }
    }
    let mut files = ChangedFiles::new();
    for (file, changes) in changes {
        let (text, selector) = (read(&file)?, selector(&file)?);
        let source = SourceFile::parse(&text).map_err(|why| TaskError::Cannot(format!("{file}: {why}")))?;
        match source.plant(&changes, &selector) {
            // Inlined into each body of each caller, the bodies of a function would take gigabytes to compile.
            Ok(planted) => drop(files.insert(file, planted.replace("#[inline(always)]", "#[inline]"))),
            Err(errors) => errors.iter().for_each(|(id, why)| _ = write!(wrong, "\n{id} in {file}: {why}")),
        }
    }
    if !wrong.is_empty() {
        return cannot(format!(
            "these mutants do not match the code; update them in dev/components/mutants:{wrong}"
        ));
    }
    add_switch(&shared, &mut files)?;
    Ok(files)
}

/// Returns the expression with which the code of a file reads the number of the enabled mutant.
fn selector(file: &str) -> TaskResult<String> {
    let owner = match file.split_once("/src/").map_or("", |(directory, _)| directory) {
        "crates/boundary" => "crate",
        other if read(&format!("./{other}/Cargo.toml"))?.contains("\nseedfast-boundary") => {
            "seedfast_boundary"
        }
        _ => "seedfast_core",
    };
    Ok(format!("{owner}::mutant::planted()"))
}

/// Adds the switch, and the statement in `main` that sets it. The ids are listed only there, so that a new mutant
/// rebuilds no crate below its own.
fn add_switch(shared: &[&Mutant], files: &mut ChangedFiles) -> TaskResult {
    for (file, text) in apply_file("dev/xtask/early-judges.toml")? {
        if files.insert(file.clone(), text).is_some() {
            return cannot(format!("{file} has an early judge and can have no mutant; remove that"));
        }
    }
    let reexport = "\npub use seedfast_boundary::mutant;\n";
    for (library, addition) in [("crates/boundary/src/lib.rs", SWITCH_MODULE), ("core/src/lib.rs", reexport)]
    {
        let text = files.remove(library).map_or_else(|| read(library), Ok)?;
        files.insert(library.to_owned(), text + addition);
    }
    let programs = [SimulatorProgram::COMPONENTS, SimulatorProgram::CRAQ];
    programs.iter().try_for_each(|program| set_switch(program.main, shared, files))
}

fn set_switch(main: &str, shared: &[&Mutant], files: &mut ChangedFiles) -> TaskResult {
    let text = read(main)?;
    let Some((head, body)) = text.split_once("-> ExitCode {\n") else {
        return cannot(format!("{main} has no `fn main() -> ExitCode {{`, in which mutants are enabled"));
    };
    let ids: Vec<&str> = shared.iter().map(|mutant| mutant.id.as_str()).collect();
    let enable = format!(
        "if std::env::var_os({ONLY_ORACLES:?}).is_some() {{ seedfast_core::mutant::leave_to_oracles(); }}
        if let Ok(name) = std::env::var({SWITCH:?}) {{
            let index = {ids:?}.iter().position(|id: &&str| *id == name);
            seedfast_core::mutant::plant(1 + index.expect(\"there is no mutant of that name\"));
        }}"
    );
    files.insert(main.to_owned(), format!("{head}-> ExitCode {{\n{enable}\n{body}"));
    Ok(())
}

/// Adds to the compiler's errors the names of the mutants in whose code they are.
fn blame(files: &ChangedFiles, errors: &str) -> String {
    let place = |line: &str| {
        let (file, rest) = line.trim().strip_prefix("--> ")?.split_once(':')?;
        let line = rest.split(':').next()?.parse().ok()?;
        Some(format!("{} in {file}", plant::planted_at(files.get(file)?, line)?))
    };
    let mut wrong: Vec<String> = errors.lines().filter_map(place).collect();
    wrong.sort();
    wrong.dedup();
    format!(
        "{errors}\nthese mutants do not compile, or contain the error of another one: {}",
        wrong.join(", ")
    )
}
