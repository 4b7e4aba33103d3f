//! The score of a random sample: how many mutants campaigns catch, how soon, and which survive.

use super::list::Mutant;
use super::report::replace_generated;
use super::sample::LABELS;
use super::search::MutantResult;
use crate::{TaskResult, bench, failed};

/// The comment before the generated part of the page.
const MARK: &str = "<!-- written by `cargo xtask mutants --sample N --write-docs` -->\n";

/// The results of a sample.
pub(super) struct SampleScore<'a> {
    pub(super) results: &'a [(Mutant, MutantResult)],
    pub(super) seeds: u64,
    pub(super) draw: u64,
}

impl SampleScore<'_> {
    fn survivors(&self) -> Vec<&(Mutant, MutantResult)> {
        let mut survivors: Vec<_> = self.results.iter().filter(|(_, found)| found.by().is_none()).collect();
        survivors.sort_by_key(|(mutant, _)| &mutant.bug);
        survivors
    }

    /// Number of mutants that are not labelled as equivalent.
    fn bugs(&self) -> usize {
        self.results.iter().filter(|(mutant, _)| mutant.equivalent.is_none()).count()
    }

    fn rates(&self) -> String {
        let (all, bugs) = (self.results.len(), self.bugs());
        let caught = all - self.survivors().len();
        let share = |of: usize| format!("{caught} of {of} ({} %)", 100 * caught / of.max(1));
        let rate = format!(
            "Within {} seeds of the default mix each, {} mutants are caught.",
            self.seeds,
            share(all)
        );
        let equivalent = all - bugs;
        if equivalent == 0 {
            return rate;
        }
        format!(
            "{rate}\nWithout the {equivalent} that are model-labelled as equivalent, {} are.",
            share(bugs)
        )
    }

    /// The median processor time until a bug is caught. Survivors count as the slowest.
    fn median(&self) -> String {
        let caught = self.results.iter().filter(|(_, found)| found.by().is_some());
        let Some(mut times) = caught.map(|(_, found)| found.mix.cpu_seconds).collect::<Option<Vec<f64>>>()
        else {
            return "not measured on this system".to_owned();
        };
        times.sort_by(f64::total_cmp);
        let median = times.get(self.bugs() / 2);
        median.map_or_else(
            || format!("more than {} seeds take", self.seeds),
            |seconds| format!("{seconds:.2} s"),
        )
    }

    /// Fails if a label is refuted. The rate has no verdict, because only reading survivors shows which are equivalent.
    pub(super) fn check_labels(&self) -> TaskResult {
        match self.results.iter().find(|(mutant, found)| mutant.equivalent.is_some() && found.by().is_some())
        {
            Some((mutant, _)) => {
                failed(format!("{} was caught, so it is not equivalent: remove it from {LABELS}", mutant.id))
            }
            None => Ok(()),
        }
    }

    /// Describes the survivors and the figures, for a terminal.
    pub(super) fn summary(&self) -> String {
        let line = |(mutant, found): &(Mutant, MutantResult)| {
            let label = if mutant.equivalent.is_some() { ", equivalent" } else { "" };
            format!("{}  [traces {}{label}]  {}\n", mutant.id, traces(found), mutant.bug)
        };
        let survivors: String = self.survivors().into_iter().map(line).collect();
        format!("{survivors}{}\nMedian CPU time until a bug is caught: {}", self.rates(), self.median())
    }

    /// Writes the rates and the median to the page on testing.
    pub(super) fn publish(&self) -> TaskResult {
        let (count, seeds, draw) = (self.results.len(), self.seeds, self.draw);
        let head = format!(
            "\n`cargo xtask mutants --sample {count} --seeds {seeds} --draw {draw}`\n\n{}.\n\n",
            bench::origin()?
        );
        let median = format!("The median CPU time until a mutant is caught is {}.", self.median());
        replace_generated("docs/internals/testing.md", MARK, &format!("{head}{}\n{median}\n\n", self.rates()))
    }
}

fn traces(found: &MutantResult) -> &'static str {
    match found.changes_traces {
        Some(true) => "differ",
        Some(false) => "same",
        None => "unknown",
    }
}

#[cfg(test)]
mod tests {
    use super::super::search::{CampaignResult, CaughtBy};
    use super::*;

    fn result(caught_after: Option<f64>, equivalent: Option<&str>) -> (Mutant, MutantResult) {
        let by = caught_after.map(|_| CaughtBy { scenario: "a".into(), seed: None, invariant: "I1".into() });
        let mix = CampaignResult { by, cpu_seconds: caught_after, ..CampaignResult::default() };
        let mutant = Mutant {
            id: "m".into(),
            bug: "a || b".into(),
            equivalent: equivalent.map(Into::into),
            ..Mutant::default()
        };
        (mutant, MutantResult { mix, own: None, changes_traces: Some(false) })
    }

    #[test]
    fn equivalent_mutants_count_only_in_the_raw_rate() {
        let results = [
            result(Some(3.0), None),
            result(Some(1.0), None),
            result(None, None),
            result(None, Some("Implied.")),
        ];
        let score = SampleScore { results: &results, seeds: 9, draw: 1 };
        assert!(score.rates().contains("2 of 4 (50 %)") && score.rates().contains("2 of 3 (66 %)"));
        assert_eq!(score.median(), "3.00 s");
        assert!(score.summary().contains("m  [traces same, equivalent]  a || b\n"));
        assert!(score.check_labels().is_ok());
        assert_eq!(SampleScore { results: &results[1..], ..score }.median(), "more than 9 seeds take");
    }

    #[test]
    fn a_caught_mutant_refutes_its_label() {
        let results = &[result(Some(1.0), Some("Implied."))];
        assert!(SampleScore { results, seeds: 9, draw: 1 }.check_labels().is_err());
    }
}
