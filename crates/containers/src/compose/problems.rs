//! What keeps a project from being simulated, and the tables of a cluster file that leave those parts out.

use super::{ComposeError, ComposePlace};
use std::fmt;

/// The parts of a service that a simulation goes without.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServiceOmission {
    /// The name of the service.
    pub service: String,
    /// The keys to pass over instead of refusing them.
    pub keys: Vec<String>,
    /// The targets of the volumes, bind mounts, secrets and configs to leave out.
    pub mounts: Vec<String>,
}

/// A part of a project that is invalid, or that needs what a simulation lacks.
#[derive(Debug)]
#[non_exhaustive]
pub struct ComposeProblem {
    /// Its place and its cause.
    pub error: ComposeError,
    /// What to leave out so that it is gone; `None` if the project has to be corrected.
    pub remedy: Option<ServiceOmission>,
}

impl From<ComposeError> for ComposeProblem {
    fn from(error: ComposeError) -> Self {
        ComposeProblem { error, remedy: None }
    }
}

impl fmt::Display for ComposeProblem {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.error.fmt(out)
    }
}

/// Collects the problems of a project.
#[derive(Default)]
pub(super) struct ProblemList {
    pub(super) found: Vec<ComposeProblem>,
    /// The service that is being read, with what the request leaves out of it.
    pub(super) current: ServiceOmission,
}

impl ProblemList {
    /// Adds a mistake, unless its line has one. An anchor repeats a line, and a missing variable makes its value invalid.
    pub(super) fn add(&mut self, error: ComposeError) {
        if !self.found.iter().any(|known| known.remedy.is_none() && known.error.place == error.place) {
            self.found.push(error.into());
        }
    }

    pub(super) fn omits_key(&self, key: &str) -> bool {
        self.current.keys.iter().any(|omitted| omitted == key)
    }

    pub(super) fn refuse_key(&mut self, key: &str, place: &ComposePlace, why: &str) {
        if !self.omits_key(key) {
            self.refuse(
                place,
                why,
                ServiceOmission { keys: vec![key.to_owned()], ..ServiceOmission::default() },
            );
        }
    }

    pub(super) fn refuse_mount(&mut self, target: &str, place: &ComposePlace, why: &str) {
        self.refuse(
            place,
            why,
            ServiceOmission { mounts: vec![target.to_owned()], ..ServiceOmission::default() },
        );
    }

    fn refuse(&mut self, place: &ComposePlace, why: &str, remedy: ServiceOmission) {
        let service = self.current.service.clone();
        let error = place.error(format!("`{service}` {why}"));
        self.found.push(ComposeProblem { error, remedy: Some(ServiceOmission { service, ..remedy }) });
    }
}

/// Returns a string of TOML.
fn quoted(text: &str) -> String {
    let escaped = text.chars().map(|letter| match letter {
        '"' | '\\' => format!("\\{letter}"),
        _ if letter.is_control() => format!("\\u{:04x}", u32::from(letter)),
        _ => letter.to_string(),
    });
    format!("\"{}\"", String::from_iter(escaped))
}

/// Returns the remedies of all problems as tables `[[omit]]`, which are valid at the end of any cluster file.
pub fn omissions(problems: &[ComposeProblem]) -> String {
    let remedies = Vec::from_iter(problems.iter().filter_map(|problem| problem.remedy.as_ref()));
    let tables = remedies.chunk_by(|one, next| one.service == next.service).map(|of_service| {
        let line = |key: &str, values: fn(&ServiceOmission) -> &[String]| {
            let mut values =
                Vec::from_iter(of_service.iter().flat_map(|one| values(one)).map(|text| quoted(text)));
            values.dedup();
            if values.is_empty() { String::new() } else { format!("{key} = [{}]\n", values.join(", ")) }
        };
        // Between double quotes, a name that is also a password would be masked like a program's output.
        let name = &of_service[0].service;
        let needs_escapes = name.contains(|letter: char| letter == '\'' || letter.is_control());
        let service = if needs_escapes { quoted(name) } else { format!("'{name}'") };
        format!(
            "[[omit]]\nservice = {service}\n{}{}",
            line("keys", |one| &one.keys),
            line("mounts", |one| &one.mounts)
        )
    });
    Vec::from_iter(tables).join("\n")
}
