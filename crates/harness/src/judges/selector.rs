//! Which lines a judge examines, and which part of each is its key.

use super::LogLine;
use regex_lite::Regex;
use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The name of the capture that is the value of a line, and no part of its key.
const VALUE: &str = "value";
/// What a pattern often contains, and a literal text rarely.
const PATTERN_SIGNS: [&str; 12] =
    ["\\d", "\\w", "\\s", "\\S", "\\b", ".*", ".+", "]+", "0-9]", "|", "(?", "^"];

/// What a judge requires of the lines that it selects.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum LineRule {
    /// There is no such line.
    Never(LineSelector),
    /// No key occurs twice.
    Unique(LineSelector),
    /// Lines with equal keys have equal values. Without a value, the whole lines are compared.
    Agree(LineSelector),
    /// The value of each key is a number that never decreases. Without a value, the key is that number.
    NeverDecreases(LineSelector),
    /// There is such a line by the end of the run.
    AtEnd(LineSelector),
    /// There is such a line within this time after the heal.
    Eventually(LineSelector, Duration),
    /// As `Eventually`, and also in each of the quiet stretches that the seeds then leave between their faults.
    Recovers(LineSelector, Duration),
    /// By the end of the run, each key of the first selector is also one of the second.
    Has(LineSelector, LineSelector),
    /// Each key of the first selector was one of the second in an earlier line.
    Follows(LineSelector, LineSelector),
}

impl LineRule {
    /// Returns the first selector.
    pub(super) fn selector(&self) -> &LineSelector {
        match self {
            Self::Never(first)
            | Self::Unique(first)
            | Self::Agree(first)
            | Self::NeverDecreases(first)
            | Self::AtEnd(first)
            | Self::Eventually(first, _)
            | Self::Recovers(first, _)
            | Self::Has(first, _)
            | Self::Follows(first, _) => first,
        }
    }

    pub(super) fn scope(&self) -> KeyScope {
        // Replicas lag behind each other, so their numbers are not comparable.
        let usual = if matches!(self, Self::NeverDecreases(_)) { KeyScope::Node } else { KeyScope::Cluster };
        self.selector().scope.unwrap_or(usual)
    }
}

/// Which lines are compared with each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeyScope {
    /// Those of all nodes. This is the default, except for [`LineRule::NeverDecreases`].
    Cluster,
    /// Those of one node.
    Node,
    /// Those of one node, from a start of its program to the next.
    Start,
}

type LineKey = Arc<dyn Fn(&LogLine) -> Option<&str> + Send + Sync>;

#[derive(Clone)]
pub(super) enum LineMatcher {
    /// A literal text, and the pattern that it may have been meant as.
    Text(String, Option<Regex>),
    Pattern(Regex),
    Function(LineKey),
}

/// Selects lines, and gives each a key and possibly a value.
///
/// ```
/// # use seedfast_harness::judges::LineSelector;
/// let any_leader = LineSelector::text("leads term");
/// let by_term = LineSelector::by(|line| line.after("leads term "));
/// ```
#[derive(Clone)]
#[must_use]
pub struct LineSelector {
    pub(super) matcher: LineMatcher,
    pub(super) key_fields: Vec<String>,
    value_field: Option<String>,
    pub(super) programs: Vec<String>,
    scope: Option<KeyScope>,
}

impl fmt::Debug for LineSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LineSelector")
            .field("key_fields", &self.key_fields)
            .field("value_field", &self.value_field)
            .field("programs", &self.programs)
            .finish_non_exhaustive()
    }
}

pub(crate) struct SelectedLine<'a> {
    pub(super) key: Cow<'a, str>,
    pub(super) value: Option<&'a str>,
}

impl LineSelector {
    fn new(matcher: LineMatcher) -> Self {
        LineSelector { matcher, key_fields: Vec::new(), value_field: None, programs: Vec::new(), scope: None }
    }

    /// Selects the lines that contain a text. The key is the rest of the line.
    pub fn text(text: &str) -> Self {
        let is_like_pattern = PATTERN_SIGNS.iter().any(|sign| text.contains(sign));
        let pattern = is_like_pattern.then(|| Regex::new(text).ok()).flatten();
        // A text such as `| ERROR |` would match every line as a pattern.
        Self::new(LineMatcher::Text(text.to_owned(), pattern.filter(|pattern| !pattern.is_match(" "))))
    }

    /// Selects the lines in which a regular expression matches. Its captures are the key, except one named `value`.
    /// Without any capture, the whole match is the key.
    ///
    /// # Errors
    /// If the pattern is not valid in the syntax of the crate `regex-lite`.
    pub fn pattern(pattern: &str) -> Result<Self, String> {
        let pattern = Regex::new(pattern).map_err(|why| format!("this is not a valid pattern: {why}"))?;
        Ok(Self::new(LineMatcher::Pattern(pattern)))
    }

    /// Selects the lines for which a function returns a key.
    pub fn by(key: impl Fn(&LogLine) -> Option<&str> + Send + Sync + 'static) -> Self {
        Self::new(LineMatcher::Function(Arc::new(key)))
    }

    /// Makes a [field](LogLine::field) the key, or a further part of it. Lines without the field are not selected.
    pub fn field(mut self, name: &str) -> Self {
        self.key_fields.push(name.to_owned());
        self
    }

    /// Makes a field the value. The rest of the line is then no longer the key of a text.
    pub fn value(mut self, field: &str) -> Self {
        self.value_field = Some(field.to_owned());
        self
    }

    /// Selects only the lines of this program, and of those that further calls name.
    pub fn in_program(mut self, program: &str) -> Self {
        self.programs.push(program.to_owned());
        self
    }

    /// Sets which lines are compared. The first selector of a rule decides.
    pub fn per(mut self, scope: KeyScope) -> Self {
        self.scope = Some(scope);
        self
    }

    pub(crate) fn key_of<'a>(&self, line: &'a LogLine) -> Option<Cow<'a, str>> {
        self.select(line).map(|selected| selected.key)
    }

    pub(crate) fn names_program(&self, program: &str) -> bool {
        self.programs.iter().any(|watched| watched == program)
    }

    pub(crate) fn is_pattern(&self) -> bool {
        matches!(self.matcher, LineMatcher::Pattern(_))
    }

    pub(crate) fn in_words(&self) -> String {
        match &self.matcher {
            LineMatcher::Text(text, _) if !text.is_empty() => format!("a line with {text:?}"),
            LineMatcher::Pattern(pattern) => format!("a line that matches '{pattern}'"),
            _ => "a selected line".to_owned(),
        }
    }

    pub(super) fn watches(&self, line: &LogLine) -> bool {
        self.programs.is_empty() || self.programs.iter().any(|watched| watched == line.program())
    }

    pub(crate) fn select<'a>(&self, line: &'a LogLine) -> Option<SelectedLine<'a>> {
        if !self.watches(line) {
            return None;
        }
        let mut selected = self.matcher.find(line)?;
        if let Some(name) = &self.value_field {
            selected.value = Some(line.field(name)?);
            if matches!(self.matcher, LineMatcher::Text(..)) {
                selected.key = Cow::Borrowed("");
            }
        }
        if !self.key_fields.is_empty() {
            let parts: Option<Vec<&str>> = self.key_fields.iter().map(|name| line.field(name)).collect();
            selected.key = parts?.join("\n").into();
        }
        Some(selected)
    }
}

impl LineMatcher {
    pub(super) fn find<'a>(&self, line: &'a LogLine) -> Option<SelectedLine<'a>> {
        let key = match self {
            Self::Text(text, _) => line.after(text)?.trim(),
            Self::Function(key) => key(line)?,
            Self::Pattern(pattern) if pattern.captures_len() == 1 => pattern.find(&line.text)?.as_str(),
            Self::Pattern(pattern) => {
                let captures = pattern.captures(&line.text)?;
                let groups = captures.iter().zip(pattern.capture_names()).skip(1);
                // Groups that took no part are left out, so that both sides of `a (\d)|b (\d)` give the same key.
                let parts = groups.filter_map(|(group, name)| group.filter(|_| name != Some(VALUE)));
                let key = Vec::from_iter(parts.map(|part| part.as_str())).join("\n").into();
                return Some(SelectedLine { key, value: captures.name(VALUE).map(|value| value.as_str()) });
            }
        };
        Some(SelectedLine { key: key.into(), value: None })
    }
}
