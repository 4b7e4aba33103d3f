//! The values of `--set`. They are part of the scenario's name, as in `db.toml --set sync=off`, so that bundles, saved
//! campaigns and reports keep them, and results for different values are never mixed. In place of a secret, the name
//! has a mark. The label of an old program is one more of these values.

use crate::base::old_program::{self, UPGRADE_FROM};
use crate::base::secrets;
use crate::base::text::shell_word;
use crate::base::user_error::UserError;
use seedfast_sim::sorting::CollectTree;
use std::cell::RefCell;
use std::collections::BTreeMap;

const FLAG: &str = " --set ";
/// What a redacted bundle has in place of each value, and any name in place of a secret.
const REDACTED: &str = "<redacted>";

thread_local! {
    /// The values on the command line that this thread runs.
    static GIVEN: RefCell<Vec<(String, String)>> = const { RefCell::new(Vec::new()) };
}

/// The options of a command that loads cluster files.
#[cfg(feature = "commands")]
#[derive(clap::Args)]
pub(crate) struct WithParameters<T: clap::Args> {
    #[command(flatten)]
    options: T,
    /// Give a parameter of the cluster file another value; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = assignment)]
    set: Vec<(String, String)>,
    /// Run the nodes as this earlier build of the program at first, and upgrade them under faults
    // Only the program of a protocol shows it.
    #[arg(long, value_name = "PROGRAM", hide = true)]
    upgrade_from: Option<String>,
}

#[cfg(feature = "commands")]
impl<T: clap::Args> WithParameters<T> {
    /// Runs the command. The values apply to every scenario that it looks up.
    pub(crate) fn run(self, command: impl FnOnce(&T) -> Result<u8, UserError>) -> Result<u8, UserError> {
        GIVEN.set(self.set);
        let result = match &self.upgrade_from {
            Some(path) => old_program::with_old_program(path, |_| command(&self.options)).flatten(),
            None => command(&self.options),
        };
        GIVEN.take();
        result
    }
}

#[cfg(feature = "commands")]
fn assignment(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE, such as version=3.5")?;
    if name == UPGRADE_FROM {
        return Err("write --upgrade-from PROGRAM without `--set`");
    }
    if format!("{text} ").contains(FLAG) || text.contains(char::is_control) {
        return Err("a value cannot contain `--set` or a control character; write it in the file");
    }
    Ok((name.to_owned(), value.to_owned()))
}

/// Splits the name of a scenario into the path of its file and the values.
pub fn split(name: &str) -> (&str, BTreeMap<&str, &str>) {
    let (name, label) = old_program::split(name);
    let mut parts = name.split(FLAG);
    let path = parts.next().unwrap_or(name);
    // A file must not pass a value off as the path of an old program.
    let values = parts.filter_map(|part| part.split_once('=')).filter(|(name, _)| *name != UPGRADE_FROM);
    (path, values.chain(label.map(|label| (UPGRADE_FROM, label))).collect_map())
}

pub(crate) fn join(path: &str, values: &BTreeMap<&str, &str>) -> String {
    let set = values.iter().filter(|(name, _)| **name != UPGRADE_FROM);
    let name = set.fold(path.to_owned(), |all, (name, value)| format!("{all}{FLAG}{name}={value}"));
    match values.get(UPGRADE_FROM) {
        Some(label) => format!("{name} {UPGRADE_FROM} {label}"),
        None => name,
    }
}

/// Returns a name with its parameters, but without their values.
pub(crate) fn redacted(name: &str) -> String {
    let (path, mut values) = split(name);
    values.iter_mut().filter(|(name, _)| **name != UPGRADE_FROM).for_each(|(_, value)| *value = REDACTED);
    join(path, &values)
}

/// Returns a name without the values that are secrets.
pub fn without_secrets(name: &str) -> String {
    let (path, mut values) = split(name);
    values.extend(secrets_of(name).map(|(name, _)| (name, REDACTED)));
    join(path, &values)
}

/// Returns the parameters in the name of a scenario whose values are secret.
pub fn secrets_of(name: &str) -> impl Iterator<Item = (&str, &str)> {
    let values = split(old_program::split(name).0).1;
    values.into_iter().filter(|(name, value)| !secrets::of_parameter(name, value).is_empty())
}

/// Fails if values are missing because they are secret or were [`redacted`].
pub(crate) fn refuse_redacted(name: &str) -> Result<(), UserError> {
    let missing = split(name).1.into_iter().filter(|(_, value)| *value == REDACTED);
    let flags: String = missing.map(|(name, _)| format!("{FLAG}{name}=VALUE")).collect();
    match flags.is_empty() {
        true => Ok(()),
        false => Err(UserError::new(format!(
            "the bundle lacks the values of secret or redacted parameters; add{flags}"
        ))),
    }
}

/// Calls `load` as if the command line had only the values that a name lacks.
pub(crate) fn without_given<T>(name: &str, load: impl FnOnce() -> T) -> T {
    let given = GIVEN.take();
    let (_, stored) = split(name);
    GIVEN.set(
        given.iter().filter(|(name, _)| stored.get(name.as_str()) == Some(&REDACTED)).cloned().collect(),
    );
    let result = load();
    GIVEN.set(given);
    result
}

/// Returns a name with the values of the command line, which replace those that it has.
pub(crate) fn with_given(name: &str) -> String {
    let old = old_program::named();
    GIVEN.with_borrow(|given| {
        let (path, mut values) = split(name);
        if let Some(old) = &old
            && !values.get(UPGRADE_FROM).is_some_and(|stored| old_program::is_same(stored, &old.label))
        {
            values.insert(UPGRADE_FROM, &old.label);
        }
        values.extend(given.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        join(path, &values)
    })
}

/// Formats a flag for a shell. A secret comes from a variable, without which the shell stops.
fn flag((name, value): (&str, &str)) -> String {
    if name == UPGRADE_FROM {
        return old_program::flag(value);
    }
    let variable = name.to_ascii_uppercase().replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let word = match value == REDACTED || !secrets::of_parameter(name, value).is_empty() {
        // A shell sets this one itself.
        true if variable == "PWD" => "\"${PASSWORD:?}\"".to_owned(),
        true => format!("\"${{{variable}:?}}\""),
        false => shell_word(value),
    };
    format!("{FLAG}{}={word}", shell_word(name))
}

/// Formats the flags of the command line that its bundles lack.
pub(crate) fn secret_flags() -> String {
    let old = old_program::named().map(|old| old_program::flag(&old.label));
    secrets_of(&with_given("")).map(flag).chain(old).collect()
}

/// Formats the name of a scenario as the arguments of a command.
pub fn scenario_words(name: &str) -> String {
    let (path, values) = split(name);
    shell_word(path) + &values.into_iter().map(flag).collect::<String>()
}
