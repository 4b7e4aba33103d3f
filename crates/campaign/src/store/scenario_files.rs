//! Scenarios that a file describes. The path of the file, as the user typed it, is the name of the scenario, so every
//! command that takes or prints a name works for them.
//!
//! This crate does not know their format. The program [installs](install) a parser, and the reader of
//! git's rules, which a protocol then need not compile.

use crate::base::parameters;
pub use crate::base::parameters::scenario_words;
use crate::base::secrets;
use crate::base::user_error::UserError;
use crate::run::executor::with_reads;
use crate::store::inputs::ScenarioInputs;
pub use crate::store::scenario_source::ScenarioSource;
use seedfast_sim::Scenario;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, OnceLock, PoisonError};

/// Builds a scenario from its files.
pub type ScenarioParser = fn(&mut ScenarioSource) -> Result<&'static dyn Scenario, UserError>;

/// Returns those of a project's files that git ignores or does not track. All paths are absolute, and have no links to
/// directories.
pub type UnsharedFilter = fn(project: &Path, files: &[&Path]) -> BTreeSet<PathBuf>;

static INSTALLED: OnceLock<(ScenarioParser, UnsharedFilter)> = OnceLock::new();
static LOADED: Mutex<Vec<(&'static dyn Scenario, &'static ScenarioSource)>> = Mutex::new(Vec::new());

/// Lets the commands of this process take the path of a `.toml` file as a scenario.
pub fn install(parser: ScenarioParser, unshared: UnsharedFilter) {
    INSTALLED.get_or_init(|| (parser, unshared));
}

pub(super) fn file_name(name: &str) -> &str {
    parameters::split(name).0.rsplit('/').next().unwrap_or(name)
}

/// Returns the name of the file without its directory and extension, if `name` is that of a scenario in a file.
pub(crate) fn stem(name: &str) -> Option<&str> {
    let (stem, extension) = file_name(name).rsplit_once('.')?;
    extension.eq_ignore_ascii_case("toml").then_some(stem)
}

/// Loads a scenario. The texts that a bundle has `saved` take the place of the files.
pub(crate) fn load(name: &str, saved: Option<&ScenarioInputs>) -> Result<&'static dyn Scenario, UserError> {
    let (parse, unshared) = INSTALLED.get().ok_or_else(|| {
        UserError::new(format!(
            "this program cannot run {name}: a cluster file needs `seedfast` with its default features, on Linux \
             x86-64 with glibc; on such a system, `cargo run --release --` starts it from a checkout"
        ))
    })?;
    parameters::refuse_redacted(name)?;
    let mut source = ScenarioSource::new(name, saved, *unshared);
    secrets::add_own_words();
    secrets::add_name(source.name());
    for argument in std::env::args_os() {
        let argument = argument.to_string_lossy();
        if !parameters::secrets_of(name).any(|(name, value)| argument.ends_with(&format!("{name}={value}"))) {
            secrets::add_name(&argument);
        }
    }
    // The parser may run a boot to measure it, and every later run depends on that.
    let (parsed, reads) = with_reads(|| parse(&mut source));
    // An error has to be masked too.
    source.find_private_files();
    let scenario = parsed?;
    scenario.node_names().iter().for_each(|node| secrets::add_name(node));
    source.needed.extend(reads.unwrap_or_default().sources);
    let source = &*Box::leak(Box::new(source));
    LOADED.lock().unwrap_or_else(PoisonError::into_inner).push((scenario, source));
    Ok(scenario)
}

/// Returns what was read for a scenario, if it was loaded from a file.
pub(crate) fn read_for(scenario: &dyn Scenario) -> Option<&'static ScenarioSource> {
    let loaded = LOADED.lock().unwrap_or_else(PoisonError::into_inner);
    loaded.iter().find(|(one, _)| std::ptr::addr_eq(*one, scenario)).map(|(_, source)| *source)
}
