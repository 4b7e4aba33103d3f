//! The incompatibilities that are permitted, each of which the upgrade notes have to name.

use super::compare::Incompatibility;
use super::{RELEASES, entries};
use crate::{TaskResult, cannot};

/// One line of `dev/xtask/interface/exceptions`.
struct Exception<'a> {
    /// The index in [`RELEASES`] of the newest release that it applies to.
    age: usize,
    /// The path of an item or member. For the first release only, `Type::*` stands for a type with its members,
    /// `Type::+` for its growth, and `*::Send` for that trait of any type.
    item: &'a str,
    is_used: bool,
}

/// All permitted incompatibilities.
pub(super) struct Exceptions<'a>(Vec<Exception<'a>>);

impl Exception<'_> {
    fn permits(&self, age: usize, found: &Incompatibility) -> bool {
        // The first two releases contradict each other, and the second one wins. Since then types may only grow.
        if self.age > 0 {
            // The first release may have called the type by another name.
            let member = |item: &str| item.rsplit("::").next().map(str::to_owned);
            let is_same =
                if age == 0 { member(&found.item) == member(self.item) } else { found.item == self.item };
            return age <= self.age && found.is_growth && is_same;
        }
        let is_within = |owner: &str| {
            found.item.strip_prefix(owner).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
        };
        age == 0
            && match self.item.rsplit_once("::") {
                Some((owner, "*")) => is_within(owner),
                Some((owner, "+")) => is_within(owner) && found.is_growth,
                Some(("*", member)) => found.item.rsplit("::").next() == Some(member),
                _ => found.item == self.item,
            }
    }

    /// Whether one line of `notes` has the name of the item, and that of its member, as code.
    fn is_named_in(&self, notes: &str) -> bool {
        let parts: Vec<&str> = self
            .item
            .split("::")
            .flat_map(|part| part.split('.'))
            .filter(|part| !["*", "+"].contains(part))
            .collect();
        let first = parts
            .iter()
            .position(|part| part.starts_with(char::is_uppercase))
            .unwrap_or(parts.len().saturating_sub(1));
        notes.lines().any(|line| {
            let code = line.split('`').skip(1).step_by(2);
            let words: Vec<&str> =
                code.flat_map(|code| code.split(|c: char| !c.is_alphanumeric() && c != '_')).collect();
            parts[first..].iter().all(|part| words.contains(part))
        })
    }
}

impl<'a> Exceptions<'a> {
    /// Parses lines of a version and an item.
    pub(super) fn parse(text: &'a str) -> TaskResult<Self> {
        let parse = |line: &'a str| {
            let (version, item) = line.split_once(' ').unwrap_or_default();
            match RELEASES.iter().position(|release| release.version == version) {
                Some(age) => Ok(Exception { age, item, is_used: false }),
                None => cannot(format!(
                    "dev/xtask/interface/exceptions: `{line}` is not a released version and an item"
                )),
            }
        };
        entries(text).map(parse).collect::<TaskResult<_>>().map(Exceptions)
    }

    /// Whether an incompatibility with the release of index `age` is permitted.
    pub(super) fn permit(&mut self, age: usize, found: &Incompatibility) -> bool {
        let permitting = self.0.iter_mut().filter(|exception| exception.permits(age, found));
        permitting.fold(false, |_, exception| {
            exception.is_used = true;
            true
        })
    }

    /// Returns a sentence for each exception that was not needed, or that `notes` lack.
    pub(super) fn problems(&self, notes: &str) -> Vec<String> {
        let problem = |exception: &Exception<'_>| match (exception.is_used, exception.is_named_in(notes)) {
            (false, _) => Some(format!("{} needs no exception", exception.item)),
            (_, false) => Some(format!("{} has no line in the upgrade notes", exception.item)),
            _ => None,
        };
        self.0.iter().filter_map(problem).collect()
    }
}
