//! What the runs of `fixed` have ruled out, and what they have not.

use super::trials::StageCounts;
use crate::base::fix_verdict::FixVerdict;
use crate::base::text::{count, grouped};
use crate::report::warning_class::WarningClass;
use crate::store::bundle::FailureRate;
use seedfast_sim::evidence::{Evidence, SubjectKind, WarningKind};

/// Number of fresh seeds if the rate of the failure is unknown.
const SEEDS_WITHOUT_RATE: u64 = 1_000;
/// Shifted variations keep the numbers and settings of one case, so this many fresh seeds have to hold as well.
const FEWEST_SEEDS: u64 = 8;

/// Everything that the verdict follows from.
#[derive(Default)]
pub(super) struct FixEvidence {
    pub(super) bundle: StageCounts,
    /// Other bundles of the same failure.
    pub(super) saved: StageCounts,
    pub(super) nearby: StageCounts,
    pub(super) shifted: StageCounts,
    /// Whether the relatives of a protocol's failure take the place of shifted variations.
    pub(super) has_relatives: bool,
    pub(super) fresh: StageCounts,
    /// The former rate among seeds.
    pub(super) rate: Option<FailureRate>,
    /// Whether that is the recorded rate of a protocol's first seed, which the user may have chosen because it fails.
    pub(super) is_rate_biased: bool,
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

    pub(super) fn fewest_seeds(&self) -> u64 {
        self.seeds_needed().min(FEWEST_SEEDS)
    }

    fn total(&self, runs: fn(&StageCounts) -> u64) -> u64 {
        [&self.bundle, &self.saved, &self.nearby, &self.shifted, &self.fresh].into_iter().map(runs).sum()
    }

    fn has_recurred(&self) -> bool {
        self.total(|stage| stage.same) > 0
    }

    /// Returns the known kind in which the runs with the failure's trigger end. Those that hold then only lack the trigger.
    pub(super) fn hiding_kind(&self) -> Option<&str> {
        // An edit that moves the timing may let the bundle itself miss the trigger.
        let kind = self.bundle.known_kind.as_deref().or(self.nearby.known_kind.as_deref());
        kind.filter(|_| self.nearby.known >= self.nearby.held)
    }

    /// Whether the runs with the failure's trigger still have it, and it is only excused.
    fn is_only_excused(&self) -> bool {
        let excused = self.bundle.excused_same + self.nearby.excused_same;
        excused > 0 && excused >= self.bundle.held + self.nearby.held
    }

    /// Whether no number of runs without the trigger could confirm the fix.
    pub(super) fn is_hidden(&self) -> bool {
        self.hiding_kind().is_some() || self.is_only_excused()
    }

    /// Formats how many runs are no evidence, as the end of a verdict.
    pub(super) fn left_out(&self) -> String {
        let known = match self.total(|stage| stage.known) {
            0 => String::new(),
            runs => format!("; this leaves out {} with a known failure", count(runs, "run")),
        };
        let excused = match self.total(|stage| stage.excused) {
            0 => String::new(),
            runs => format!("; this leaves out {} with an excused failure", count(runs, "run")),
        };
        known + &excused + if self.bundle.refused > 0 { "; the bundle itself could not be run" } else { "" }
    }

    /// Returns what the judges examined in the runs that decide, and what any run has shown.
    pub(super) fn examined(&self) -> Evidence {
        let is_observed = |subject: SubjectKind, kind: &WarningKind| {
            WarningClass::of(subject, kind) == WarningClass::Observed
        };
        // A shrunk case lacks most faults on purpose.
        let mut examined = self.shifted.examined.clone();
        examined.allow(|_, subject, kind| subject != SubjectKind::Property && !is_observed(subject, kind));
        for stage in [&self.bundle, &self.saved, &self.nearby] {
            let mut observed = stage.examined.clone();
            observed.allow(|_, subject, kind| !is_observed(subject, kind));
            examined.merge(&observed);
        }
        examined.merge(&self.fresh.examined);
        examined
    }

    pub(super) fn rules_out_seeds(&self) -> bool {
        !self.has_recurred()
            && !self.is_hidden()
            && self.lost_trigger.is_none()
            && self.rate.is_some()
            && !self.is_rate_biased
            && self.fresh.held >= self.seeds_needed()
    }

    pub(super) fn rules_out_variations(&self) -> bool {
        !self.has_recurred() && self.variations_needed().is_some_and(|needed| self.shifted.held >= needed)
    }

    /// Returns the verdict and its reason.
    pub(super) fn verdict(&self) -> (FixVerdict, String) {
        let FixEvidence { bundle, saved, shifted, fresh, confidence, .. } = self;
        let held = count(fresh.held, "fresh seed");
        let bound = 100.0 * (1.0 - (1.0 - confidence / 100.0).powf(1.0 / fresh.held as f64));
        if bundle.same > 0 {
            (FixVerdict::NotFixed, "the bundle still fails".to_owned())
        } else if self.has_recurred() {
            let run = if fresh.same > 0 {
                "a fresh seed"
            } else if saved.same > 0 {
                "another bundle of it"
            } else {
                "a variation of it"
            };
            (FixVerdict::NotFixed, format!("the bundle no longer shows the failure, but {run} does"))
        } else if self.total(|stage| stage.other) > 0 {
            (
                FixVerdict::Broken,
                "the failure did not recur, but something else broke, which may hide it".to_owned(),
            )
        } else if let Some(kind) = self.hiding_kind() {
            let reason = format!(
                "the bundle or a variation now ends in the known failure `{kind}`, which may hide it; fix that first, or name \
                 another bundle"
            );
            (FixVerdict::Undecided, reason)
        } else if self.is_only_excused() {
            let reason = "the bundle or its variations still have such a failure, which is now excused by a \
                declaration, or by the cause that `replay` of the bundle notes";
            (FixVerdict::Undecided, reason.to_owned())
        } else if let Some(place) = &self.lost_trigger {
            let reason = format!(
                "the failure's trigger no longer exists: no thread is preempted {place}, so the race may only be harder \
                 to reach; {held} held; if the change has closed the race, state a rate to rule out with --rate FAILED/SEEDS"
            );
            (FixVerdict::Undecided, reason)
        } else if self.rules_out_seeds() {
            (
                FixVerdict::Fixed,
                format!("{held} held, which rules out the former rate with {confidence} % confidence"),
            )
        } else if self.rules_out_variations() && fresh.held >= self.fewest_seeds() {
            let reason = format!(
                "{} of the shrunk failure held, which rules out their former rate with {confidence} % confidence; {held} \
                 held, so other faults may still cause it in up to {bound:.1} % of seeds",
                count(shifted.held, if self.has_relatives { "variation" } else { "shifted variation" })
            );
            (FixVerdict::Fixed, reason)
        } else if self.is_rate_biased {
            let reason = format!(
                "{held} held, but the former rate is that of a single seed, and no rate of related runs was ruled out; \
                 measure it with `run --keep-going` on the former code, or state a rate with --rate FAILED/SEEDS"
            );
            (FixVerdict::Undecided, reason)
        } else if fresh.held < self.seeds_needed() {
            let remedy = if fresh.refused > 0 {
                "the scenario refused seeds"
            } else if fresh.known > fresh.held {
                "most ended in known failures, which may hide it"
            } else if fresh.excused > fresh.held {
                "most had an excused failure, and count for nothing"
            } else if self.variation_rate.is_none() {
                "--for allows more time, and a lower --confidence needs fewer runs; so may a `shrink` before the fix"
            } else {
                "--for allows more time"
            };
            let so_far = match fresh.held {
                0 => String::new(),
                _ => format!(" (so under {bound:.2} % of seeds fail, with {confidence} % confidence)"),
            };
            (
                FixVerdict::Undecided,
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
            (FixVerdict::Undecided, reason)
        }
    }

    pub(super) fn text(&self) -> String {
        let confidence = self.confidence;
        let rate = self.rate.map_or("unknown".to_owned(), |FailureRate { failed, seeds }| {
            let (seeds, needed) = (count(seeds, "seed"), count(self.seeds_needed(), "fresh seed"));
            match self.lost_trigger {
                Some(_) => format!("{failed} of {seeds}, with a trigger that no longer exists"),
                None if self.is_rate_biased => format!("{failed} of {seeds}, which is too few for a rate"),
                None => format!("{failed} of {seeds}, so {confidence} % confidence needs {needed}"),
            }
        });
        let mut text = format!("  former rate  {rate}\n  the bundle   {}\n", self.bundle.text());
        if self.saved.runs() > self.saved.refused {
            text += &format!("  more bundles {}\n", self.saved.text());
        }
        text += &format!("  variations   {}\n", self.nearby.text());
        let label = if self.has_relatives { "related runs" } else { "shifted" };
        if let Some(rate @ FailureRate { failed, seeds }) = self.variation_rate {
            text += &format!(
                "  {label:13}{} (formerly {failed} of {seeds} failed, so {confidence} % confidence needs {})\n",
                self.shifted.text(),
                grouped(rate.seeds_for(confidence))
            );
        } else if self.has_relatives {
            text += &format!("  {label:13}{}\n", self.shifted.text());
        }
        text + &format!("  fresh seeds  {} (from seed {})\n", self.fresh.text(), self.first_seed)
    }
}

#[cfg(test)]
mod tests {
    use super::{FixEvidence, StageCounts};

    #[test]
    fn fresh_seeds_alone_do_not_rule_out_the_rate_of_a_first_seed() {
        let held = |held| StageCounts { held, ..StageCounts::default() };
        for (is_rate_biased, related, expected) in
            [(false, 0, "FIXED"), (true, 11, "UNDECIDED"), (true, 12, "FIXED")]
        {
            let evidence = FixEvidence {
                rate: "1/1".parse().ok(),
                is_rate_biased,
                variation_rate: "5/10".parse().ok(),
                confidence: 99.0,
                shifted: held(related),
                fresh: held(99),
                ..FixEvidence::default()
            };
            assert_eq!(evidence.verdict().0.code_and_word().1, expected);
        }
    }

    #[test]
    fn variations_that_end_in_a_known_failure_outweigh_bundles_that_hold() {
        let held = |held| StageCounts { held, ..StageCounts::default() };
        for (known, expected) in [(5, Some("ping")), (4, None)] {
            let nearby = StageCounts { known, known_kind: Some("ping".to_owned()), ..held(5) };
            let evidence = FixEvidence { bundle: held(1), saved: held(1), nearby, ..FixEvidence::default() };
            assert_eq!(evidence.hiding_kind(), expected);
        }
    }
}
