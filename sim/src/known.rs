//! Failures that a team has accepted for now. A campaign counts them, and neither fails nor stops.

use crate::evidence::WarningKind;

/// The known failures of a [scenario](crate::Scenario::known_failures).
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct KnownFailures {
    entries: Vec<(String, String)>,
    /// Whether a campaign leaves out the warning that most of its seeds end in known failures.
    pub allows_majority: bool,
}

impl KnownFailures {
    /// The subject and the kind of that warning.
    pub const WARNING: (&str, WarningKind) = ("known failures", WarningKind::MostlyKnown);

    /// Adds the kinds that contain `pattern`. A `^` before it stands for their beginning, and a `$` after it for their end.
    ///
    /// # Panics
    /// If the reason or the pattern is empty.
    #[must_use]
    #[track_caller]
    pub fn known(mut self, reason: &str, pattern: &str) -> Self {
        if let Err(why) = Self::check(reason, pattern) {
            panic!("{why}");
        }
        let entry = (reason.to_owned(), pattern.to_owned());
        if !self.entries.contains(&entry) {
            self.entries.push(entry);
        }
        self
    }

    /// Checks an entry.
    ///
    /// # Errors
    /// One sentence, if the reason or the pattern is empty.
    pub fn check(reason: &str, pattern: &str) -> Result<(), String> {
        if reason.trim().is_empty() {
            return Err("a known failure has no reason; name its ticket, for example".to_owned());
        }
        if pattern.trim_start_matches('^').trim_end_matches('$').trim().is_empty() {
            return Err(format!(
                "the known failure `{reason}` has an empty pattern; copy a part of its kind from the report"
            ));
        }
        Ok(())
    }

    /// Returns the reasons with their patterns.
    pub fn entries(&self) -> impl Iterator<Item = (&str, &str)> {
        self.entries.iter().map(|(reason, pattern)| (reason.as_str(), pattern.as_str()))
    }
}
