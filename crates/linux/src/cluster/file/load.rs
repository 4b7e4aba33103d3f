//! Loads a cluster file for the commands of `seedfast`, and registers the secrets and the names in it.

use super::source::ScenarioSource;
use seedfast_campaign::executor::with_reads;
use seedfast_campaign::scenario_files::{LoadedScenario, ScenarioInputs};
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{parameters, secrets};

/// Builds the cluster of a file. The texts that a bundle has `saved` take the place of the files.
pub fn load(name: &str, saved: Option<&ScenarioInputs>) -> Result<LoadedScenario, UserError> {
    let mut source = ScenarioSource::new(name, saved);
    secrets::add_own_words();
    secrets::add_name(source.name());
    for argument in std::env::args_os() {
        let argument = argument.to_string_lossy();
        if !parameters::secrets_of(name).any(|(name, value)| argument.ends_with(&format!("{name}={value}"))) {
            secrets::add_name(&argument);
        }
    }
    // The parser may run a boot to measure it, and every later run depends on that.
    let (parsed, reads) = with_reads(|| super::parse(&mut source));
    // An error has to be masked too.
    source.find_private_files();
    let scenario = parsed?;
    scenario.node_names().iter().for_each(|node| secrets::add_name(node));
    source.needed.extend(reads.unwrap_or_default().sources);
    Ok((scenario, Box::leak(Box::new(source))))
}
