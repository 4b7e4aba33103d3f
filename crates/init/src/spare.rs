//! The variables that a draft gets only after an error has named them.

use super::servers::spare_variables;
use super::settings::ProjectSettings;
use super::sources::ProjectFile;
use std::collections::{BTreeMap, BTreeSet};

pub(super) struct SpareVariables<'a> {
    pub(super) settings: &'a ProjectSettings,
    /// `None` stands for a value that is private or unknown.
    values: BTreeMap<String, Option<String>>,
    /// The files above the project that were tried, each with the variable that it supplies, unless that has failed.
    outer_files: BTreeMap<&'a str, Option<String>>,
    /// The variables that the current trial has named in vain.
    pub(super) unset: BTreeSet<String>,
}

impl<'a> SpareVariables<'a> {
    pub(super) fn new(code: &[ProjectFile], settings: &'a ProjectSettings) -> Self {
        let values = spare_variables(code, settings);
        SpareVariables { settings, values, outer_files: BTreeMap::new(), unset: BTreeSet::new() }
    }

    /// Returns the paths of the files above the project that its code seems to read.
    pub(super) fn outer_files(&self) -> impl Iterator<Item = &'a str> {
        self.outer_files.iter().filter(|(_, supplied)| supplied.is_some()).map(|(path, _)| *path)
    }

    /// Supplies the variables that errors name: first by a file that the code may load, and then one by one.
    pub(super) fn supply(&mut self, errors: &[&String], variables: &mut BTreeMap<String, String>) {
        let words =
            errors.iter().flat_map(|error| error.split(|c: char| !c.is_ascii_alphanumeric() && c != '_'));
        let missing: BTreeSet<_> =
            words.filter(|word| self.values.contains_key(*word) && !variables.contains_key(*word)).collect();
        for supplied in self.outer_files.values_mut() {
            supplied.take_if(|name| missing.contains(name.as_str()));
        }
        for name in &missing {
            if let Some(path) = self.settings.outer_files.get(*name)
                && !self.outer_files.contains_key(path.as_str())
            {
                self.outer_files.insert(path, Some((*name).to_owned()));
                return;
            }
        }
        for name in missing {
            match &self.values[name] {
                Some(value) => _ = variables.insert(name.to_owned(), value.clone()),
                None => _ = self.unset.insert(name.to_owned()),
            }
        }
    }

    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let files = self.outer_files().map(|path| format!("the draft needs {path}, also in CI"));
        let note =
            |name| format!("an error names the variable {name}, which the draft lacks: set it in `env`");
        files.chain(self.unset.iter().map(note))
    }
}
