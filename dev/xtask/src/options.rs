//! The options that tasks accept: names, `--flag`, and `--flag VALUE`.

use crate::{TaskResult, cannot};

/// Stands among the accepted flags of a task that also takes names.
pub(crate) const NAMES: &str = "NAME..";

/// The arguments after the task's name.
#[derive(Debug, Default)]
pub(crate) struct Options {
    /// Arguments without dashes.
    pub(crate) names: Vec<String>,
    flags: Vec<(String, Option<String>)>,
}

impl Options {
    /// Parses the arguments after the task's name, and rejects what the task does not accept. A flag that is followed
    /// by a value ends with `=` in `accepted`.
    pub(crate) fn parse(arguments: &[&str], accepted: &[&str]) -> TaskResult<Self> {
        let mut options = Options::default();
        let mut arguments = arguments.iter().copied();
        while let Some(argument) = arguments.next() {
            let Some(flag) = argument.strip_prefix("--") else {
                if !accepted.contains(&NAMES) {
                    return cannot(format!("`{argument}`: this task takes no names"));
                }
                options.names.push(argument.into());
                continue;
            };
            let value =
                match accepted.iter().find(|known| **known != NAMES && known.trim_end_matches('=') == flag) {
                    Some(known) if known.ends_with('=') => match arguments.next() {
                        Some(value) => Some(value.into()),
                        None => return cannot(format!("--{flag} needs a value")),
                    },
                    Some(_) => None,
                    None => {
                        return cannot(format!(
                            "this task has no option --{flag}; `cargo xtask help` lists the options"
                        ));
                    }
                };
            options.flags.push((flag.into(), value));
        }
        Ok(options)
    }

    /// Whether `--flag` was given.
    pub(crate) fn has(&self, flag: &str) -> bool {
        self.flags.iter().any(|(name, _)| name == flag)
    }

    /// Returns the value after `--flag`.
    pub(crate) fn value(&self, flag: &str) -> Option<&str> {
        self.flags.iter().find(|(name, _)| name == flag)?.1.as_deref()
    }

    /// Returns the number after `--flag`, at least 1, or `default`.
    pub(crate) fn number(&self, flag: &str, default: u64) -> TaskResult<u64> {
        match self.value(flag).map(str::parse) {
            None => Ok(default),
            Some(Ok(number)) if number > 0 => Ok(number),
            Some(_) => cannot(format!("--{flag} takes a number from 1 up")),
        }
    }
}
