//! Judges of one line each, over the lines that nodes log ([`ObservationKind::LOG`](seedfast_boundary::ObservationKind)).
//!
//! A scenario that owns [`Judges`] implements [`Judged`] to offer them. Its scene creates a `LogJudge` for each run.
//! The name of a judge is the name of the invariant in reports.

use seedfast_boundary::{Incarnation, Instant, NodeId};
use seedfast_sim::Violation;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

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
        self.text.split_once(marker).map(|(_, rest)| rest)
    }
}

/// The lines of all nodes so far, in order of true time.
#[derive(Clone, Debug, Default)]
pub struct RunLog {
    lines: Vec<LogLine>,
    /// The number of lines at the heal.
    before_heal: Option<usize>,
}

impl RunLog {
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
        self.lines.iter().filter_map(|line| line.after(marker)).collect()
    }
}

type LogPredicate = Arc<dyn Fn(&RunLog) -> bool + Send + Sync>;
type LineKey = Arc<dyn Fn(&LogLine) -> Option<&str> + Send + Sync>;

#[derive(Clone)]
enum LogRule {
    Always(LogPredicate),
    AtEnd(LogPredicate),
    Eventually(LogPredicate, Duration),
    Never(Arc<dyn Fn(&LogLine) -> bool + Send + Sync>),
    Unique(LineKey),
    Agree(LineKey),
    Matched(LineKey, LineKey),
}

/// The judges of a scenario, each with its name.
#[derive(Clone, Default)]
pub struct Judges(Vec<(&'static str, LogRule)>);

impl Judges {
    /// Returns the longest time after the heal that a judge waits for its condition.
    pub fn longest_wait(&self) -> Duration {
        let waits = self.0.iter().filter_map(|(_, rule)| match rule {
            LogRule::Eventually(_, within) => Some(*within),
            _ => None,
        });
        waits.max().unwrap_or_default()
    }

    /// Whether there is no judge.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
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
        with(self, name, LogRule::Never(Arc::new(matches)))
    }

    /// Requires that no two lines have the same `key`. Lines without one are ignored.
    #[must_use]
    fn unique(
        self,
        name: &'static str,
        key: impl Fn(&LogLine) -> Option<&str> + Send + Sync + 'static,
    ) -> Self {
        with(self, name, LogRule::Unique(Arc::new(key)))
    }

    /// Requires that all lines with the same `key` have the same text. Lines without one are ignored.
    #[must_use]
    fn agree(
        self,
        name: &'static str,
        key: impl Fn(&LogLine) -> Option<&str> + Send + Sync + 'static,
    ) -> Self {
        with(self, name, LogRule::Agree(Arc::new(key)))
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
        with(self, name, LogRule::Matched(Arc::new(key), Arc::new(counterpart)))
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

/// Applies [`Judges`] to one run.
pub struct LogJudge {
    /// The rules that still apply: a condition of liveness is removed when it is met.
    rules: Vec<(&'static str, LogRule)>,
    log: RunLog,
    /// The first line with each key, by the name of the judge.
    first: BTreeMap<(&'static str, String), usize>,
    healed: Option<Instant>,
}

impl LogJudge {
    /// Starts to judge a run.
    pub fn new(judges: &Judges) -> Self {
        LogJudge { rules: judges.0.clone(), log: RunLog::default(), first: BTreeMap::new(), healed: None }
    }

    /// Judges the next line.
    ///
    /// # Errors
    /// The first judge that it violates, or whose deadline passed before it.
    pub fn line(&mut self, line: LogLine) -> Result<(), Violation> {
        self.check_deadlines(line.at)?;
        self.log.lines.push(line);
        let (lines, number) = (&self.log.lines, self.log.lines.len() - 1);
        let line = &lines[number];
        for (name, rule) in &self.rules {
            let logged = |line: &LogLine| format!("{} logged {:?}", line.name, line.text);
            let what = match rule {
                LogRule::Always(holds) if !holds(&self.log) => format!("false after {}", logged(line)),
                LogRule::Never(matches) if matches(line) => logged(line),
                LogRule::Unique(key) | LogRule::Agree(key) => {
                    let Some(key) = key(line) else { continue };
                    let first = *self.first.entry((*name, key.to_owned())).or_insert(number);
                    let agrees = matches!(rule, LogRule::Agree(_)) && lines[first].text == line.text;
                    if first == number || agrees {
                        continue;
                    }
                    format!("{}, and then {}", logged(&lines[first]), logged(line))
                }
                _ => continue,
            };
            return Err(Violation { invariant: (*name).to_owned(), what });
        }
        self.remove_met();
        Ok(())
    }

    /// Notes that all faults have ended.
    pub fn healed(&mut self, at: Instant) {
        (self.healed, self.log.before_heal) = (Some(at), Some(self.log.lines.len()));
        self.remove_met();
    }

    /// Whether a condition of liveness is not met yet, so that the run has to continue.
    pub fn is_waiting(&self) -> bool {
        self.rules.iter().any(|(_, rule)| matches!(rule, LogRule::Eventually(..)))
    }

    /// Judges the end of a run. `end` is that of the schedule: an idle world stops earlier, but no line follows then.
    ///
    /// # Errors
    /// The first judge that is violated.
    pub fn finish(&self, end: Instant) -> Result<(), Violation> {
        self.check_deadlines(end)?;
        for (name, rule) in &self.rules {
            let what = match rule {
                LogRule::AtEnd(holds) if !holds(&self.log) => "false at the end of the run".to_owned(),
                LogRule::Matched(key, counterpart) => {
                    let present: BTreeSet<&str> =
                        self.log.lines.iter().filter_map(|line| counterpart(line)).collect();
                    let is_unmatched = |line: &&LogLine| key(line).is_some_and(|key| !present.contains(key));
                    let Some(line) = self.log.lines.iter().find(is_unmatched) else { continue };
                    format!("{} logged {:?}, and no line of the run matches it", line.name, line.text)
                }
                _ => continue,
            };
            return Err(Violation { invariant: (*name).to_owned(), what });
        }
        Ok(())
    }

    fn remove_met(&mut self) {
        if self.healed.is_some() {
            self.rules.retain(|(_, rule)| !matches!(rule, LogRule::Eventually(holds, _) if holds(&self.log)));
        }
    }

    fn check_deadlines(&self, now: Instant) -> Result<(), Violation> {
        let Some(healed) = self.healed else { return Ok(()) };
        let waited = Duration::from_nanos(now.since(healed).as_nanos());
        for (name, rule) in &self.rules {
            if let LogRule::Eventually(_, within) = rule
                && waited > *within
            {
                let what = format!("still false {within:?} after all faults had ended");
                return Err(Violation { invariant: (*name).to_owned(), what });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Judged for Judges {
        fn judges(&mut self) -> &mut Judges {
            self
        }
    }

    /// Judges one line a second, of which "heal" is the heal. Returns what was violated.
    fn verdict(judges: &Judges, texts: &[&str]) -> Option<String> {
        let mut judge = LogJudge::new(judges);
        let second = |number: usize| Instant::from_nanos(number as u64 * 1_000_000_000);
        let lines = texts.iter().enumerate().try_for_each(|(number, text)| {
            let (at, node, incarnation) = (second(number), NodeId(0), Incarnation(1));
            if *text == "heal" {
                judge.healed(at);
                return Ok(());
            }
            judge.line(LogLine { at, node, name: "a".into(), incarnation, text: (*text).into() })
        });
        lines.and_then(|()| judge.finish(second(texts.len()))).err().map(|violation| violation.what)
    }

    #[test]
    fn each_judge_of_safety_accepts_and_rejects() {
        let is_known = |log: &RunLog| log.values("got ").is_subset(&log.values("put "));
        let always = Judges::default().always("a", is_known);
        assert_eq!(verdict(&always, &["put 1", "got 1"]), None);
        assert_eq!(verdict(&always, &["got 1", "put 1"]).unwrap(), "false after a logged \"got 1\"");
        let at_end = Judges::default().at_end("a", is_known);
        assert_eq!(verdict(&at_end, &["got 1", "put 1"]), None);
        assert!(verdict(&at_end, &["got 2", "put 1"]).is_some());
        let matched = Judges::default().matched("a", |line| line.after("got "), |line| line.after("put "));
        assert_eq!(verdict(&matched, &["got 1", "put 1", "put 2"]), None);
        assert!(verdict(&matched, &["put 1", "got 1", "got 2"]).unwrap().starts_with("a logged \"got 2\""));
        let never = Judges::default().never("a", |line| line.contains("error"));
        assert_eq!([&["ok"], &["an error"]].map(|lines| verdict(&never, lines).is_some()), [false, true]);
        let unique = Judges::default().unique("a", |line| line.after("id "));
        assert_eq!(verdict(&unique, &["id 1", "id 2", "x", "x"]), None);
        assert!(verdict(&unique, &["id 1", "id 2", "id 1"]).is_some());
        let agree = Judges::default().agree("a", |line| line.after("slot "));
        assert_eq!(verdict(&agree, &["x in slot 1", "y in slot 2", "x in slot 1"]), None);
        assert!(verdict(&agree, &["x in slot 1", "y in slot 1"]).is_some());
    }

    #[test]
    fn liveness_counts_from_the_heal() {
        let serves = |log: &RunLog| log.since_heal().iter().any(|line| line.contains("ok"));
        let judges = Judges::default().eventually("a", serves).within(Duration::from_secs(2));
        assert_eq!(verdict(&judges, &["x", "x", "x", "x"]), None);
        assert_eq!(verdict(&judges, &["heal", "x", "ok", "x", "x"]), None);
        assert!(verdict(&judges, &["heal", "x", "x", "ok"]).is_some());
        assert!(verdict(&judges, &["ok", "heal", "x", "x"]).is_some());
    }
}
