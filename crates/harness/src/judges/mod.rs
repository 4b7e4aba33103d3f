//! Judges of one line each, over the lines that nodes log ([`ObservationKind::LOG`](seedfast_boundary::ObservationKind)).
//!
//! A scenario that owns [`Judges`] implements [`Judged`] to offer them. Its scene creates a `LogJudge` for each run.
//! The name of a judge is the name of the invariant in reports.

pub(crate) mod doubts;
pub(crate) mod fields;
mod numbers;
mod run;
mod selector;
#[cfg(test)]
mod tests;

pub use run::LogJudge;
pub use selector::{KeyScope, LineRule, LineSelector};

use seedfast_boundary::{Incarnation, Instant, NodeId};
use seedfast_sim::sorting::CollectTree;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Maximum number of characters of a line that a violation quotes.
const LONGEST_QUOTE: usize = 500;

/// Returns a line in quotes, without its end if it is long.
#[doc(hidden)]
pub fn quoted(line: &str) -> String {
    match line.char_indices().nth(LONGEST_QUOTE) {
        Some((end, _)) => format!("{:?} and {} more bytes", &line[..end], line.len() - end),
        None => format!("{line:?}"),
    }
}

/// A line that a node logged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    /// True time at which it was logged.
    pub at: Instant,
    /// The node.
    pub node: NodeId,
    /// The name of the node, such as `shop-0`.
    pub name: String,
    /// The incarnation of the node.
    pub incarnation: Incarnation,
    /// The text, without a line break.
    pub text: String,
}

impl LogLine {
    /// Whether the text contains `part`.
    pub fn contains(&self, part: &str) -> bool {
        self.text.contains(part)
    }

    /// Returns the text behind the first occurrence of `marker`.
    pub fn after(&self, marker: &str) -> Option<&str> {
        // `split_once` analyses the marker in every call, which takes longer than scanning a line.
        let marker = marker.as_bytes();
        let Some(last) = marker.len().checked_sub(1) else { return Some(&self.text) };
        let is_marker = |part: &[u8]| part[0] == marker[0] && part[last] == marker[last] && part == marker;
        let start = self.text.as_bytes().windows(marker.len()).position(is_marker)?;
        self.text.get(start + marker.len()..)
    }

    /// Returns the value of a field of JSON or logfmt, as it was printed but without its quotes. Of several fields with
    /// the name, the outermost counts; `order.id` names a field inside another.
    pub fn field(&self, name: &str) -> Option<&str> {
        fields::find(&self.text, name)
    }

    fn program(&self) -> &str {
        self.name.rsplit_once('-').map_or(&self.name, |(program, _)| program)
    }

    fn logged(&self) -> String {
        format!("{} logged {}", self.name, quoted(&self.text))
    }
}

/// The lines of all nodes so far, in order of true time.
#[derive(Clone, Debug, Default)]
pub struct RunLog {
    lines: Vec<LogLine>,
    /// The number of lines at the heal.
    before_heal: Option<usize>,
    /// The markers that the current judge has passed to `values`.
    markers: Arc<AskedMarkers>,
    impaired: seedfast_boundary::PeerSet,
}

/// Markers, and whether a line had each. They are behind a lock because a predicate gets only a shared reference.
#[derive(Debug, Default)]
struct AskedMarkers(Mutex<Vec<(String, bool)>>);

impl AskedMarkers {
    fn lock(&self) -> MutexGuard<'_, Vec<(String, bool)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl RunLog {
    /// Whether a node has a lasting fault that its `Protocol` tolerates, so that it need not keep up.
    pub fn is_impaired(&self, node: NodeId) -> bool {
        self.impaired.contains(node)
    }

    /// Returns all lines.
    pub fn lines(&self) -> &[LogLine] {
        &self.lines
    }

    /// Returns the lines that were logged after all faults had ended.
    pub fn since_heal(&self) -> &[LogLine] {
        &self.lines[self.before_heal.unwrap_or(self.lines.len())..]
    }

    /// Whether any line contains `part`.
    pub fn contains(&self, part: &str) -> bool {
        self.lines.iter().any(|line| line.contains(part))
    }

    /// Returns the texts behind `marker` in all lines that contain it.
    pub fn values(&self, marker: &str) -> BTreeSet<&str> {
        let values: BTreeSet<&str> = self.lines.iter().filter_map(|line| line.after(marker)).collect_set();
        self.markers.lock().push((marker.to_owned(), !values.is_empty()));
        values
    }
}

type LogPredicate = Arc<dyn Fn(&RunLog) -> bool + Send + Sync>;

#[derive(Clone)]
enum LogRule {
    Always(LogPredicate),
    AtEnd(LogPredicate),
    Eventually(LogPredicate, Duration),
    Lines(Arc<LineRule>),
}

impl LogRule {
    /// Returns the time after the heal within which a condition of liveness has to be met.
    fn deadline(&self) -> Option<Duration> {
        match self {
            LogRule::Eventually(_, within) => Some(*within),
            LogRule::Lines(rule) if let LineRule::Eventually(_, within) = **rule => Some(within),
            _ => self.recovery(),
        }
    }

    /// Returns the same, if it also applies between faults.
    fn recovery(&self) -> Option<Duration> {
        match self {
            LogRule::Lines(rule) if let LineRule::Recovers(_, within) = **rule => Some(within),
            _ => None,
        }
    }
}

/// The judges of a scenario, each with its name.
#[derive(Clone, Default)]
pub struct Judges(Vec<(&'static str, LogRule)>);

impl Judges {
    /// Returns the longest time after the heal that a judge waits for its condition.
    pub fn longest_wait(&self) -> Duration {
        self.0.iter().filter_map(|(_, rule)| rule.deadline()).max().unwrap_or_default()
    }

    /// Returns the longest time that a judge allows for a recovery between faults.
    #[doc(hidden)]
    pub fn longest_recovery(&self) -> Option<Duration> {
        self.0.iter().filter_map(|(_, rule)| rule.recovery()).max()
    }

    /// Whether a judge requires lines by the end of the run, without a deadline of its own.
    #[doc(hidden)]
    pub fn demands_lines(&self) -> bool {
        self.0.iter().any(|(_, rule)| match rule {
            LogRule::Lines(rule) => matches!(**rule, LineRule::AtEnd(_) | LineRule::Has(..)),
            rule => matches!(rule, LogRule::AtEnd(_)),
        })
    }

    pub(crate) fn forbids(&self, line: &LogLine) -> bool {
        self.0.iter().any(|(_, rule)| match rule {
            LogRule::Lines(rule) => {
                matches!(&**rule, LineRule::Never(selector) if selector.select(line).is_some())
            }
            LogRule::Always(_) | LogRule::AtEnd(_) | LogRule::Eventually(..) => false,
        })
    }

    pub(crate) fn reads(&self, line: &LogLine) -> bool {
        self.0.iter().any(|(_, rule)| match rule {
            // A missing line of the second selector fails such a judge, and so hides nothing.
            LogRule::Lines(rule) => rule.selector().select(line).is_some(),
            LogRule::Always(_) | LogRule::AtEnd(_) | LogRule::Eventually(..) => true,
        })
    }

    /// Whether there is no judge.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the names of the judges that have no deadline.
    #[doc(hidden)]
    pub fn names_without_deadline(&self) -> impl Iterator<Item = &'static str> {
        self.0.iter().filter(|(_, rule)| rule.deadline().is_none()).map(|(name, _)| *name)
    }
}

/// A scenario to which judges can be added.
pub trait Judged: Sized {
    /// Returns the judges that were added so far.
    fn judges(&mut self) -> &mut Judges;

    /// Requires that `holds` is true after every line.
    #[must_use]
    fn always(self, name: &'static str, holds: impl Fn(&RunLog) -> bool + Send + Sync + 'static) -> Self {
        with(self, name, LogRule::Always(Arc::new(holds)))
    }

    /// Requires that `holds` is true when the run ends.
    #[must_use]
    fn at_end(self, name: &'static str, holds: impl Fn(&RunLog) -> bool + Send + Sync + 'static) -> Self {
        with(self, name, LogRule::AtEnd(Arc::new(holds)))
    }

    /// Requires that no line `matches`.
    #[must_use]
    fn never(self, name: &'static str, matches: impl Fn(&LogLine) -> bool + Send + Sync + 'static) -> Self {
        self.line_rule(name, LineRule::Never(LineSelector::by(move |line| matches(line).then_some(""))))
    }

    /// Requires that no two lines have the same `key`. Lines without one are ignored.
    #[must_use]
    fn unique(
        self,
        name: &'static str,
        key: impl Fn(&LogLine) -> Option<&str> + Send + Sync + 'static,
    ) -> Self {
        self.line_rule(name, LineRule::Unique(LineSelector::by(key)))
    }

    /// Requires that all lines with the same `key` have the same text. Lines without one are ignored.
    #[must_use]
    fn agree(
        self,
        name: &'static str,
        key: impl Fn(&LogLine) -> Option<&str> + Send + Sync + 'static,
    ) -> Self {
        self.line_rule(name, LineRule::Agree(LineSelector::by(key)))
    }

    /// Requires that each `key` is also the `counterpart` of some line, earlier or later, when the run ends. Unlike
    /// [`at_end`](Self::at_end), it reports the line that has none.
    #[must_use]
    fn matched(
        self,
        name: &'static str,
        key: impl Fn(&LogLine) -> Option<&str> + Send + Sync + 'static,
        counterpart: impl Fn(&LogLine) -> Option<&str> + Send + Sync + 'static,
    ) -> Self {
        self.line_rule(name, LineRule::Has(LineSelector::by(key), LineSelector::by(counterpart)))
    }

    /// Requires that the `number` of a line is never less than that of an earlier line of the same node, even across a
    /// restart. Lines without one are ignored.
    #[must_use]
    fn never_decreases(
        self,
        name: &'static str,
        number: impl Fn(&LogLine) -> Option<&str> + Send + Sync + 'static,
    ) -> Self {
        self.line_rule(name, LineRule::NeverDecreases(LineSelector::by(number)))
    }

    /// Adds any rule of a cluster file's table `[judges]`, with patterns, fields and scopes.
    #[must_use]
    fn line_rule(self, name: &'static str, rule: LineRule) -> Self {
        with(self, name, LogRule::Lines(Arc::new(rule)))
    }

    /// Requires that `holds` is true at the heal or becomes true [`within`](Eventually::within) a time after it.
    fn eventually(
        self,
        name: &'static str,
        holds: impl Fn(&RunLog) -> bool + Send + Sync + 'static,
    ) -> Eventually<Self> {
        Eventually { scenario: self, name, holds: Arc::new(holds) }
    }
}

fn with<S: Judged>(mut scenario: S, name: &'static str, rule: LogRule) -> S {
    scenario.judges().0.push((name, rule));
    scenario
}

/// A condition of liveness that still lacks its deadline.
#[must_use = "call `within` to give the condition a deadline"]
pub struct Eventually<S> {
    scenario: S,
    name: &'static str,
    holds: LogPredicate,
}

impl<S: Judged> Eventually<S> {
    /// Sets the deadline, counted from the heal.
    pub fn within(self, deadline: Duration) -> S {
        with(self.scenario, self.name, LogRule::Eventually(self.holds, deadline))
    }
}
