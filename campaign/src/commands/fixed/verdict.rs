//! What the runs of `fixed` have ruled out, and what they have not.

use super::trials::StageCounts;
use crate::base::text::{count, grouped};
use crate::store::bundle::FailureRate;

/// Number of fresh seeds if the rate of the failure is unknown.
const SEEDS_WITHOUT_RATE: u64 = 1_000;

/// Everything that the verdict follows from.
#[derive(Default)]
pub(super) struct FixEvidence {
    pub(super) bundle: StageCounts,
    pub(super) nearby: StageCounts,
    pub(super) shifted: StageCounts,
    pub(super) fresh: StageCounts,
    /// The former rate among seeds.
    pub(super) rate: Option<FailureRate>,
    /// The former rate among the shifted variations.
    pub(super) variation_rate: Option<FailureRate>,
    pub(super) confidence: f64,
    pub(super) first_seed: u64,
    /// The place of a switch of the bundle that the program no longer has.
    pub(super) lost_trigger: Option<String>,
}

impl FixEvidence {
    pub(super) fn seeds_needed(&self) -> u64 {
        self.rate
            .filter(|_| self.lost_trigger.is_none())
            .map_or(SEEDS_WITHOUT_RATE, |rate| rate.seeds_for(self.confidence))
    }

    pub(super) fn variations_needed(&self) -> Option<u64> {
        self.variation_rate.map(|rate| rate.seeds_for(self.confidence))
    }

    fn has_recurred(&self) -> bool {
        self.bundle.same + self.nearby.same + self.shifted.same + self.fresh.same > 0
    }

    pub(super) fn rules_out_seeds(&self) -> bool {
        !self.has_recurred()
            && self.lost_trigger.is_none()
            && self.rate.is_some()
            && self.fresh.held >= self.seeds_needed()
    }

    pub(super) fn rules_out_variations(&self) -> bool {
        !self.has_recurred() && self.variations_needed().is_some_and(|needed| self.shifted.held >= needed)
    }

    /// Returns the exit code, the verdict and its reason.
    pub(super) fn verdict(&self) -> (u8, &'static str, String) {
        let FixEvidence { bundle, nearby, shifted, fresh, confidence, .. } = self;
        let held = count(fresh.held, "fresh seed");
        let bound = 100.0 * (1.0 - (1.0 - confidence / 100.0).powf(1.0 / fresh.held as f64));
        if bundle.same > 0 {
            (1, "NOT FIXED", "the bundle still fails".to_owned())
        } else if self.has_recurred() {
            let run = if fresh.same > 0 { "a fresh seed" } else { "a variation of it" };
            (1, "NOT FIXED", format!("the bundle no longer shows the failure, but {run} does"))
        } else if bundle.other + nearby.other + shifted.other + fresh.other > 0 {
            (1, "BROKEN", "the failure did not recur, but something else broke, which may hide it".to_owned())
        } else if let Some(place) = &self.lost_trigger {
            let reason = format!(
                "the failure's trigger no longer exists: no thread is preempted {place}, so the race may only be harder \
                 to reach; {held} held; if the change has closed the race, state a rate to rule out with --rate FAILED/SEEDS"
            );
            (2, "UNDECIDED", reason)
        } else if self.rules_out_seeds() {
            (
                0,
                "FIXED",
                format!("{held} held, which rules out the former rate with {confidence} % confidence"),
            )
        } else if self.rules_out_variations() && fresh.held > 0 {
            let reason = format!(
                "{} of the shrunk failure held, which rules out their former rate with {confidence} % confidence; {held} \
                 held, so other faults may still cause it in up to {bound:.1} % of seeds",
                count(shifted.held, "shifted variation")
            );
            (0, "FIXED", reason)
        } else if fresh.held < self.seeds_needed() {
            let remedy = if fresh.refused > 0 {
                "the scenario refused seeds"
            } else if fresh.known > fresh.held {
                "most ended in known failures, which may hide it"
            } else {
                "--for allows more time"
            };
            let so_far = match fresh.held {
                0 => String::new(),
                _ => format!(" (so under {bound:.2} % of seeds fail, with {confidence} % confidence)"),
            };
            (
                2,
                "UNDECIDED",
                format!(
                    "{held} held, of the {} that are needed; {remedy}{so_far}",
                    grouped(self.seeds_needed())
                ),
            )
        } else {
            let reason = format!(
                "under {bound:.2} % of seeds fail, with {confidence} % confidence, but the bundle does not record how \
                 many failed before; state that with --rate FAILED/SEEDS"
            );
            (2, "UNDECIDED", reason)
        }
    }

    pub(super) fn text(&self) -> String {
        let confidence = self.confidence;
        let rate = self.rate.map_or("unknown".to_owned(), |FailureRate { failed, seeds }| {
            let (seeds, needed) = (count(seeds, "seed"), count(self.seeds_needed(), "fresh seed"));
            match self.lost_trigger {
                Some(_) => format!("{failed} of {seeds}, with a trigger that no longer exists"),
                None => format!("{failed} of {seeds}, so {confidence} % confidence takes {needed}"),
            }
        });
        let mut text = format!(
            "  former rate  {rate}\n  the bundle   {}\n  variations   {}\n",
            self.bundle.text(),
            self.nearby.text()
        );
        if let Some(rate @ FailureRate { failed, seeds }) = self.variation_rate {
            text += &format!(
                "  shifted      {} (formerly {failed} of {seeds} failed, so {confidence} % confidence takes {})\n",
                self.shifted.text(),
                grouped(rate.seeds_for(confidence))
            );
        }
        text + &format!("  fresh seeds  {} (from seed {})\n", self.fresh.text(), self.first_seed)
    }
}
