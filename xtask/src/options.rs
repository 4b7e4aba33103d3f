//! The options that tasks accept: names, `--flag`, and `--flag VALUE`.

use crate::{TaskResult, cannot};

/// Flags that are followed by a value.
const WITH_VALUE: [&str; 22] = [
    "cuts",
    "seeds",
    "ranges",
    "only",
    "runs",
    "scenario",
    "contracts",
    "nodes",
    "for",
    "rounds",
    "seed",
    "clients",
    "out",
    "binary",
    "replayer",
    "failover",
    "members",
    "groups",
    "other-binary",
    "restart-after",
    "value-bytes",
    "jobs",
];

/// The arguments after the task's name.
#[derive(Debug, Default)]
pub(crate) struct Options {
    /// Arguments without dashes.
    pub(crate) names: Vec<String>,
    flags: Vec<(String, Option<String>)>,
}

impl Options {
    /// Parses the arguments after the task's name.
    pub(crate) fn parse(arguments: impl Iterator<Item = String>) -> TaskResult<Self> {
        let mut options = Options::default();
        let mut arguments = arguments;
        while let Some(argument) = arguments.next() {
            match argument.strip_prefix("--") {
                None => options.names.push(argument),
                Some(flag) if WITH_VALUE.contains(&flag) => match arguments.next() {
                    Some(value) => options.flags.push((flag.into(), Some(value))),
                    None => return cannot(format!("--{flag} needs a value")),
                },
                Some(flag) => options.flags.push((flag.into(), None)),
            }
        }
        Ok(options)
    }

    /// Rejects flags and names that this command does not accept. Only `bugs` and `mutants` accept names.
    pub(crate) fn only(&self, allowed: &[&str]) -> TaskResult {
        if let Some((flag, _)) = self.flags.iter().find(|(flag, _)| !allowed.contains(&flag.as_str())) {
            return cannot(format!("this task has no option --{flag}; `cargo xtask help` lists the options"));
        }
        match self.names.first() {
            Some(name) if !allowed.contains(&"ranges") && !allowed.contains(&"write-docs") => {
                cannot(format!("`{name}`: this task takes no names"))
            }
            _ => Ok(()),
        }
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
