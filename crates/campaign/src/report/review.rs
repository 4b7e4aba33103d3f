//! Lists the items to review: what a fault has done to a test, where no comparison of runs can decide whether it is a bug.

use super::conclusion::Conclusion;
use super::kinds::known_line;
use super::warning_class::{Strictness, WarningClass};
use crate::base::text::{Paint, clipped, count};
use crate::run::known::{KnownTally, review_items};
use seedfast_sim::FailureRule;
use seedfast_sim::evidence::{Evidence, EvidenceWarning};
use seedfast_sim::sorting::SharedSort;
use serde_json::{Value, json};

/// Maximum number of characters of a sentence.
const WIDTH: usize = 360;
/// Maximum number of missing timeouts that a summary lists. One setting of a client usually causes all of them.
const MAX_WAITS: usize = 3;

/// The runs with one reason to review one place.
pub(crate) struct ReviewItem<'a> {
    pub(crate) scenario: &'a str,
    /// Its subject is the kind of the item.
    pub(crate) raised: EvidenceWarning<'a>,
    /// Why it is known, if it is.
    pub(crate) known: Option<&'a str>,
    /// Whether it makes the result doubtful.
    pub(crate) counts: bool,
    /// The command that replays its first run.
    pub(crate) replay: Option<String>,
}

impl<'a> ReviewItem<'a> {
    pub(crate) fn all_of(
        scenario: &'a str,
        evidence: &'a Evidence,
        known: &'a KnownTally,
        strictness: Strictness,
    ) -> impl Iterator<Item = Self> {
        review_items(evidence).map(move |(kind, raised)| {
            let known = known.reason(&kind);
            let counts = known.is_none() && WarningClass::Observed.counts(evidence, strictness);
            ReviewItem { scenario, raised, known, counts, replay: None }
        })
    }

    pub(crate) fn text(&self, paint: Paint) -> String {
        let EvidenceWarning { subject, doubt, weight, .. } = self.raised;
        if let Some(reason) = self.known {
            return format!("  {}{subject}  ({reason})\n", paint.bold("reviewed     "));
        }
        let mut text = format!(
            "{}  {} ({})\n",
            paint.bold("TO REVIEW"),
            clipped(self.headline(), WIDTH),
            count(weight, "run")
        );
        text.extend(doubt.what.lines().skip(1).map(|line| format!("{:15}{}\n", "", clipped(line, WIDTH))));
        text += &format!("  advice       {}\n", doubt.remedy);
        text.extend(self.replay.iter().map(|command| format!("  replay it    {command}\n")));
        text + &format!("  if known     {}\n\n", known_line(self.scenario, subject))
    }

    pub(super) fn headline(&self) -> &str {
        self.raised.doubt.what.lines().next().unwrap_or_default()
    }

    /// Whether a caller has only waited. The failure of a test would add a line.
    fn is_mere_wait(&self) -> bool {
        self.raised.subject.contains(&format!(" ({})", FailureRule::NoTimeout))
            && self.headline() == self.raised.doubt.what
    }

    pub(crate) fn json(&self) -> Value {
        let EvidenceWarning { subject, doubt, seed, weight, .. } = self.raised;
        json!({
            "scenario": self.scenario, "kind": subject, "what": self.headline(), "advice": doubt.remedy, "seed": seed,
            "known": self.known, "known_line": known_line(self.scenario, subject), "strict": self.counts,
            "details": doubt.what.lines().skip(1).collect::<Vec<_>>(), "runs": weight, "replay": self.replay,
        })
    }
}

/// Returns the items of all scenarios, the known ones last.
pub(crate) fn items(conclusion: &Conclusion) -> Vec<ReviewItem<'_>> {
    let scenarios = conclusion.findings.scenarios.iter();
    let mut items: Vec<_> = scenarios
        .flat_map(|(name, tally)| {
            ReviewItem::all_of(name, &tally.evidence, &tally.known, conclusion.strictness)
        })
        .collect();
    for item in items.iter_mut().filter(|item| item.known.is_none()) {
        item.replay = Some(conclusion.hint().command(item.scenario, item.raised.seed));
    }
    items.shared_sort_by_key(|item| (item.known.is_some(), item.raised.seed));
    items
}

pub(super) fn text(conclusion: &Conclusion, is_whole: bool, paint: Paint) -> String {
    let items = items(conclusion);
    let (waits, others): (Vec<_>, Vec<_>) =
        items.iter().partition(|item| item.is_mere_wait() && item.known.is_none());
    let (shown, omitted) = waits.split_at(if is_whole { waits.len() } else { waits.len().min(MAX_WAITS) });
    let mut text: String = shown.iter().map(|item| item.text(paint)).collect();
    if !omitted.is_empty() {
        let more = count(omitted.len() as u64, "more call");
        text += &format!(
            "{}  {more} without a timeout, in tests that pass; --verbose lists them\n\n",
            paint.bold("TO REVIEW")
        );
    }
    text.extend(others.iter().map(|item| item.text(paint)));
    text
}
