//! The list of reasons why the default seeds do not execute all of a function.

use super::functions::untaken_by_function;
use crate::{TaskResult, cannot, shell};
use std::collections::BTreeMap;

pub(super) const REASONS: &str = "dev/xtask/coverage/reasons.toml";

/// For each file, the names of functions with spaces between them, or `*` for all, and their reason.
pub(super) struct CoverageReasons(BTreeMap<String, BTreeMap<String, String>>);

impl CoverageReasons {
    /// Parses the list, and checks that what it names exists.
    pub(super) fn parse(text: &str) -> TaskResult<Self> {
        let list = CoverageReasons(toml::from_str(text).or_else(|error| {
            cannot(format!(
                "{REASONS} must have a table for each file, with lines like `function = \"reason\"`: {error}"
            ))
        })?);
        for (file, reasons) in &list.0 {
            let functions = untaken_by_function(file, &shell::read(&shell::root().join(file))?, &[])?;
            for (names, reason) in reasons {
                if let Some(name) =
                    names.split(' ').find(|name| *name != "*" && !functions.contains_key(*name))
                {
                    return cannot(format!("{file} has no function `{name}`: remove it from {REASONS}"));
                }
                if reason.trim().is_empty() {
                    return cannot(format!("{REASONS} gives no reason for `{names}` of {file}: add one"));
                }
            }
        }
        Ok(list)
    }

    pub(super) fn of(&self, file: &str, function: &str) -> Option<&str> {
        let reasons = self.0.get(file)?;
        let named = reasons.iter().find(|(names, _)| names.split(' ').any(|name| name == function));
        named.map(|(_, reason)| reason).or(reasons.get("*")).map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_names_only_functions_that_exist() -> TaskResult {
        CoverageReasons::parse(&shell::read(&shell::root().join(REASONS))?).map(drop)
    }

    #[test]
    fn a_reason_counts_only_for_the_functions_that_it_names() -> TaskResult {
        let parse = |line| CoverageReasons::parse(&format!("['{}']\n{line}", file!()));
        let list = parse("of = 'why'")?;
        assert_eq!(
            [list.of(file!(), "of"), list.of(file!(), "parse"), list.of("b.rs", "of")],
            [Some("why"), None, None]
        );
        assert!(["'of absent' = 'why'", "of = ' '", "of = 1"].into_iter().all(|line| parse(line).is_err()));
        Ok(())
    }
}
