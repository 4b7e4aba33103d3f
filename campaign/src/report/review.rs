//! Lists the items to review: what a fault has done to a test, where no comparison of runs can decide whether it is a bug.

use super::conclusion::Conclusion;
use super::kinds::known_line;
use crate::base::text::{Paint, clipped};
use crate::run::known::{KnownTally, review_items};
use seedfast_sim::evidence::{Evidence, EvidenceWarning};
use serde_json::{Value, json};

/// Maximum number of characters of a sentence.
const WIDTH: usize = 360;

/// The runs with one reason to review one place.
pub(crate) struct ReviewItem<'a> {
    pub(crate) scenario: &'a str,
    /// Its subject is the kind of the item.
    pub(crate) raised: EvidenceWarning<'a>,
    /// Why it is known, if it is.
    pub(crate) known: Option<&'a str>,
    /// Whether it fails the campaign.
    pub(crate) is_strict: bool,
}

impl<'a> ReviewItem<'a> {
    pub(crate) fn all_of(
        scenario: &'a str,
        evidence: &'a Evidence,
        known: &'a KnownTally,
    ) -> impl Iterator<Item = Self> {
        review_items(evidence).map(move |(kind, raised)| {
            let known = known.reason(&kind);
            ReviewItem { scenario, raised, known, is_strict: evidence.is_strict() && known.is_none() }
        })
    }

    pub(crate) fn text(&self, paint: Paint) -> String {
        let EvidenceWarning { subject, doubt, .. } = self.raised;
        match self.known {
            Some(reason) => format!("  {}{subject}  ({reason})\n", paint.bold("reviewed     ")),
            None => format!(
                "{}  {}\n  advice       {}\n  if known     {}\n\n",
                paint.bold("TO REVIEW"),
                clipped(&doubt.what, WIDTH),
                doubt.remedy,
                known_line(self.scenario, subject)
            ),
        }
    }

    pub(crate) fn json(&self) -> Value {
        let EvidenceWarning { subject, doubt, seed, .. } = self.raised;
        json!({
            "scenario": self.scenario, "kind": subject, "what": doubt.what, "advice": doubt.remedy, "seed": seed,
            "known": self.known, "known_line": known_line(self.scenario, subject), "strict": self.is_strict,
        })
    }
}

/// Returns the items of all scenarios, the known ones last.
pub(crate) fn items(conclusion: &Conclusion) -> Vec<ReviewItem<'_>> {
    let scenarios = conclusion.findings.scenarios.iter();
    let mut items: Vec<_> =
        scenarios.flat_map(|(name, tally)| ReviewItem::all_of(name, &tally.evidence, &tally.known)).collect();
    items.sort_by_cached_key(|item| (item.known.is_some(), item.raised.seed));
    items
}

pub(super) fn text(conclusion: &Conclusion, paint: Paint) -> String {
    items(conclusion).iter().map(|item| item.text(paint)).collect()
}
