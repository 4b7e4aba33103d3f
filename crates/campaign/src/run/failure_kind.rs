//! Decides which failures are the same bug. A kind is a pure function of the identity in a failure's record.

use super::template::template;
use crate::base::secrets::{mask, mask_data, mask_within_names};
use seedfast_sim::explanation::Explanation;
use seedfast_sim::{FailureIdentity, FailureName, FailureRecord, FailureRule, Outcome};
use std::borrow::Cow;
use std::fmt;

/// Maximum number of bytes of an error that a bundle stores with its values.
const LONGEST_ERROR: usize = 500;

/// One bug, as far as its failures show.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FailureKind {
    /// The check that has failed.
    pub invariant: FailureName,
    /// One line without secrets: `suite: test_pay: AssertionError: charged # times`.
    pub name: String,
    /// All that is known of a kind that stems from a sentence. It includes each kind that only adds to that.
    coarse: Option<Box<FailureIdentity>>,
    /// Whether it stems from a file that does not distinguish the names of users from those of the engine.
    is_unmarked: bool,
}

/// Returns an identity as it may be stored.
pub(crate) fn masked(identity: &FailureIdentity) -> FailureIdentity {
    let error = mask_data(&identity.error);
    FailureIdentity {
        rule: match &identity.rule {
            FailureRule::Other(rule) => FailureRule::Other(mask(rule)),
            built_in => built_in.clone(),
        },
        test: mask(&identity.test),
        error: if error.len() > LONGEST_ERROR { template(&error) } else { error },
        frames: identity.frames.iter().map(|frame| mask(frame)).collect(),
        ..identity.clone()
    }
}

/// Whether two failures are the same bug.
pub fn is_same_kind(one: &FailureRecord, other: &FailureRecord) -> bool {
    FailureKind::of_identity(&one.identity).includes(other)
}

/// Returns the kind by which a program of a cluster declares this failure, if it is one that can be intended: a panic,
/// an abort or a failed assertion. It lacks the name of the program.
pub fn panic_kind(identity: &FailureIdentity) -> Option<String> {
    let is_panic =
        identity.invariant.is_panic() && matches!(identity.rule, FailureRule::None | FailureRule::Abort);
    (is_panic && !identity.program.is_empty()).then(|| {
        FailureKind::of_identity(&FailureIdentity { program: String::new(), ..identity.clone() }).name
    })
}

/// Whether a line that a user or an older file states has the form of a [`panic_kind`].
pub fn is_panic_kind(kind: &str) -> bool {
    ["crash", "crash (SIGABRT)", "panic", "assertion"].iter().any(|start| {
        kind.strip_prefix(start)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(": ") || rest.starts_with(" at "))
    })
}

/// Returns a kind as releases up to 0.1.7 wrote it, whose panics had no folders. Users' lines and stored files have those.
pub fn without_folders(kind: &str) -> String {
    let folders = || {
        let file = &kind[..kind.rfind(".rs")?];
        let start = file.rfind(" at ")? + " at ".len();
        Some(start..start + file[start..].rfind('/')? + 1)
    };
    let mut former = kind.to_owned();
    former.replace_range(folders().unwrap_or_default(), "");
    former
}

/// Returns the failures of a run. An outcome that was built by hand has only its violation.
fn records(outcome: &Outcome) -> Cow<'_, [FailureRecord]> {
    match &outcome.broken {
        Some(broken) if outcome.failures.is_empty() => {
            vec![FailureRecord::of_violation(&broken.violation)].into()
        }
        _ => Cow::Borrowed(&outcome.failures),
    }
}

impl FailureKind {
    /// Returns the kind of an invariant that has this name.
    pub fn named(invariant: FailureName, name: &str) -> Self {
        FailureKind { invariant, name: name.to_owned(), coarse: None, is_unmarked: false }
    }

    /// Returns the kind of a failure.
    pub fn of_identity(identity: &FailureIdentity) -> Self {
        // Secrets go first, because a part of one could not be recognised later.
        let FailureIdentity { invariant, rule, program, test, error, frames } = masked(identity);
        let mut name = mask(invariant.as_str());
        if !rule.is_none() {
            name += &format!(" ({rule})");
        }
        for part in [program, test, template(&error)] {
            if !part.is_empty() && part != invariant.as_str() {
                name += &format!(": {part}");
            }
        }
        if !frames.is_empty() {
            name += &format!(" at {}", frames.join(", "));
        }
        FailureKind::named(invariant, &name.replace(char::is_control, " "))
    }

    /// Returns the kind that includes every failure which only adds to this identity.
    pub(crate) fn coarse(identity: FailureIdentity) -> Self {
        let kind = FailureKind::of_identity(&identity);
        FailureKind { coarse: Some(Box::new(identity)), ..kind }
    }

    /// Returns it without the failures that only add to it.
    pub(crate) fn exact(self) -> Self {
        FailureKind { coarse: None, ..self }
    }

    /// Lets it include the failures of a user and of the engine that have its name.
    pub(crate) fn unmarked(self) -> Self {
        FailureKind { is_unmarked: true, ..self }
    }

    /// Returns the name under which its check may report what it has examined.
    pub(crate) fn judge(&self) -> Option<&str> {
        // A name of the engine may also be that of a user's judge.
        if self.is_unmarked { Some(self.invariant.as_str()) } else { self.invariant.judge() }
    }

    /// Whether it is a failure of this check.
    pub(crate) fn is_of(&self, invariant: &FailureName) -> bool {
        self.invariant.as_str() == invariant.as_str() && self.has_author_of(invariant)
    }

    fn has_author_of(&self, invariant: &FailureName) -> bool {
        self.is_unmarked || self.invariant.is_built_in() == invariant.is_built_in()
    }

    /// Returns the kind of the failure that the violation of a run describes.
    pub(crate) fn of(outcome: &Outcome) -> Option<Self> {
        records(outcome).first().map(|record| FailureKind::of_identity(&record.identity))
    }

    /// Returns the distinct kinds of a run, beginning with that of its violation.
    pub(crate) fn all(outcome: &Outcome) -> Vec<Self> {
        let mut kinds = Vec::new();
        for record in records(outcome).iter() {
            let kind = FailureKind::of_identity(&record.identity);
            if !kinds.contains(&kind) {
                kinds.push(kind);
            }
        }
        kinds
    }

    fn includes(&self, record: &FailureRecord) -> bool {
        let mut identity = record.identity.clone();
        if let Some(known) = &self.coarse {
            identity.program.clear();
            identity.test.clear();
            identity.frames.truncate(known.frames.len());
            if known.rule.is_none() {
                identity.rule = FailureRule::None;
            }
            if known.error.is_empty() {
                identity.error.clear();
            }
        }
        self.covers(&FailureKind::of_identity(&identity))
    }

    /// Whether this kind, which an earlier release may have stored, is the one that a run has now.
    pub(crate) fn covers(&self, found: &FailureKind) -> bool {
        if !self.has_author_of(&found.invariant) {
            return false;
        }
        [&found.name, &without_folders(&found.name)].into_iter().any(|name| {
            // It may have been stored with a value that is masked now.
            *name == self.name
                || *name == mask(&self.name)
                || (self.name.contains("***") && mask_within_names(name) == mask_within_names(&self.name))
        })
    }

    /// Whether a failure of which only some parts are known may be of this kind.
    pub(crate) fn may_include(&self, partial: &FailureIdentity) -> bool {
        let FailureIdentity { invariant, program, error, .. } = masked(partial);
        let has_error = self.name.contains(&template(&error));
        self.is_of(&invariant)
            && match &self.coarse {
                Some(known) => known.error.is_empty() || has_error,
                None => self.name.contains(&program) && has_error,
            }
    }

    /// Whether any failure of a run is of this kind.
    pub fn is_in(&self, outcome: &Outcome) -> bool {
        records(outcome).iter().any(|record| self.includes(record))
    }

    /// Makes the failure of this kind the violation of a run, and returns whether there is one.
    pub(crate) fn select(&self, outcome: &mut Outcome) -> bool {
        if self.select_in(&mut outcome.failures)
            && let Some(broken) = &mut outcome.broken
        {
            broken.violation = outcome.failures[0].violation();
        }
        self.is_in(outcome)
    }

    /// Makes an explanation that of the failure of this kind, and drops what it says about the node of another.
    pub(crate) fn select_explained(&self, explanation: &mut Explanation) {
        if self.select_in(&mut explanation.failures)
            && explanation.failures[0].node != explanation.failed_node
        {
            explanation.failed_node = explanation.failures[0].node;
            explanation.first_error = None;
            explanation.last_lines.clear();
            explanation.backtrace.clear();
            explanation.remedies.clear();
        }
    }

    /// Moves the failure of this kind to the front, and returns whether there is one.
    pub(crate) fn select_in(&self, failures: &mut [FailureRecord]) -> bool {
        let Some(index) = failures.iter().position(|record| self.includes(record)) else { return false };
        failures[..=index].rotate_right(1);
        true
    }
}

impl fmt::Display for FailureKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_sim::Broken;

    #[test]
    fn a_failure_of_a_user_is_not_that_of_the_engine_with_its_name() {
        let [ours, users] =
            [FailureName::Progress, FailureName::user("progress")].map(|name| FailureRecord::new(name, ""));
        let kind = FailureKind::of_identity(&ours.identity);
        assert_eq!(kind.name, FailureKind::of_identity(&users.identity).name);
        assert!(!is_same_kind(&ours, &users) && !is_same_kind(&users, &ours));
        assert_eq!(kind.judge(), None);
        let unmarked = kind.unmarked();
        assert!(unmarked.includes(&users));
        assert_eq!(unmarked.judge(), Some("progress"));
    }

    #[test]
    fn only_a_panic_can_be_declared() {
        let declared = |invariant| {
            panic_kind(&FailureIdentity { invariant, program: "db".into(), ..FailureIdentity::default() })
        };
        assert_eq!(declared(FailureName::Crash).as_deref(), Some("crash"));
        assert_eq!(
            [FailureName::user("crash"), FailureName::user("panic: at last")].map(declared),
            [None, None]
        );
    }

    #[test]
    fn panics_differ_by_folder_and_a_kind_without_one_covers_both() {
        let [log, vote, stored] = ["src/log/mod.rs", "src/vote/mod.rs", "mod.rs"].map(|path| {
            let mut failure = FailureRecord::new(FailureName::Panic, "");
            failure.identity.set_panic("attempt to look at a/b.rs", path, Some(5));
            failure
        });
        assert!(!is_same_kind(&log, &vote));
        assert!(is_same_kind(&stored, &log) && is_same_kind(&stored, &vote));
    }

    #[test]
    fn each_failure_of_a_run_has_its_kind_whatever_its_wording() {
        let run = |wordings: [&str; 2]| {
            let mut failures =
                wordings.map(|what| FailureRecord::new(FailureName::user("suite"), what)).to_vec();
            failures[0].identity.test = "test_v1".into();
            failures[1].identity.test = "test_v2".into();
            let broken = Some(Broken { violation: failures[0].violation(), at: 0, event: 0 });
            let mut outcome = Outcome::default();
            outcome.broken = broken;
            outcome.failures = failures;
            outcome
        };
        let mut outcome = run(["first", "second"]);
        let kinds = FailureKind::all(&outcome);
        assert_eq!(kinds, FailureKind::all(&run(["a [rule b]", "c"])));
        assert!(
            FailureKind::coarse(FailureRecord::new(FailureName::user("suite"), "").identity).is_in(&outcome)
        );
        assert!(!FailureKind::named(FailureName::user("suite"), "suite").is_in(&outcome));
        assert!(kinds[1].select(&mut outcome));
        assert_eq!(FailureKind::of(&outcome).unwrap().name, "suite: test_v2");
        assert_eq!(outcome.broken.unwrap().violation.what, "second");
    }
}
