//! Scenarios that a file describes. The path of the file, as the user typed it, is the name of the scenario, so every
//! command that takes or prints a name works for them.
//!
//! This crate does not know their format. The program [installs](install) a loader, which also decides which files are
//! private, so a protocol compiles neither.

use crate::base::parameters;
pub use crate::base::parameters::scenario_words;
use crate::base::user_error::UserError;
pub use crate::store::inputs::{SECRET_DIGITS, ScenarioInputs, hash, hash_of_file, is_same_hash};
use seedfast_sim::Scenario;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Mutex, OnceLock, PoisonError};

/// The files from which a scenario was built. `reads` has the copies on nodes that a run has read, if those are known.
pub trait LoadedFiles: Sync {
    /// Returns what a bundle records. Without `reads`, all copies count as unread, so that a replay lacks only those
    /// that it reads.
    fn inputs(&self, reads: Option<&BTreeSet<String>>) -> ScenarioInputs;

    /// Keeps on this machine the files that a new bundle with these inputs lacks because of their secrets.
    fn keep_local_copies(&self, inputs: &ScenarioInputs, reads: Option<&BTreeSet<String>>);

    /// Returns the files that were edited on the disk, although the scenario was built from a bundle's copies of them.
    fn edited_files(&self) -> Vec<String>;

    /// Returns the files in whose place nodes have other bytes, because this machine lacks them.
    fn stand_ins(&self) -> Vec<String>;

    /// Whether a path of the machine leads to a file of which a bundle may have only a short hash.
    fn is_private_place(&self, path: &Path) -> bool;
}

/// A scenario with its files.
pub type LoadedScenario = (&'static dyn Scenario, &'static dyn LoadedFiles);

/// Builds the scenario of a name. The texts that a bundle has `saved` take the place of the files.
pub type ScenarioLoader = fn(name: &str, saved: Option<&ScenarioInputs>) -> Result<LoadedScenario, UserError>;

static INSTALLED: OnceLock<ScenarioLoader> = OnceLock::new();
static LOADED: Mutex<Vec<LoadedScenario>> = Mutex::new(Vec::new());

/// Lets the commands of this process take the path of a `.toml` file as a scenario.
pub fn install(loader: ScenarioLoader) {
    INSTALLED.get_or_init(|| loader);
}

/// Returns the name of a scenario's file, without its directory and its parameters.
pub fn file_name(name: &str) -> &str {
    parameters::split(name).0.rsplit('/').next().unwrap_or(name)
}

/// Returns the name of the file without its directory and extension, if `name` is that of a scenario in a file.
pub(crate) fn stem(name: &str) -> Option<&str> {
    let (stem, extension) = file_name(name).rsplit_once('.')?;
    extension.eq_ignore_ascii_case("toml").then_some(stem)
}

/// Loads a scenario. The texts that a bundle has `saved` take the place of the files.
pub(crate) fn load(name: &str, saved: Option<&ScenarioInputs>) -> Result<&'static dyn Scenario, UserError> {
    let load = INSTALLED.get().ok_or_else(|| {
        UserError::new(format!(
            "this program cannot run {name}: a cluster file needs `seedfast` with its default features, on Linux \
             x86-64 with glibc; on such a system, `cargo run --release --` starts it from a checkout"
        ))
    })?;
    parameters::refuse_redacted(name)?;
    let (scenario, source) = load(name, saved)?;
    LOADED.lock().unwrap_or_else(PoisonError::into_inner).push((scenario, source));
    Ok(scenario)
}

/// Returns what was read for a scenario, if it was loaded from a file.
pub(crate) fn read_for(scenario: &dyn Scenario) -> Option<&'static dyn LoadedFiles> {
    let loaded = LOADED.lock().unwrap_or_else(PoisonError::into_inner);
    loaded.iter().find(|(one, _)| std::ptr::addr_eq(*one, scenario)).map(|(_, source)| *source)
}
