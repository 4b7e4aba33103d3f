//! The result of a campaign, of which text, JSON, JUnit and HTML are views, with its exit code and its last line.

use crate::base::duration::human;
use crate::base::hint::ReplayHint;
use crate::base::interrupt::StopSignal;
use crate::base::text::{Paint, count, grouped};
use crate::base::user_error::UserError;
use crate::engine::behaviours::BehaviourCurve;
use crate::engine::campaign::{Campaign, CampaignState, Findings, Signature};
use crate::engine::refusal::Refusals;
use crate::engine::regressions::{RegressionFailure, RegressionResult, TriedRegression};
use crate::explore::coverage::ScheduleCoverage;
use crate::investigation::{Investigation, Investigations};
use crate::report;
use crate::report::evidence::{self, ScenarioWarning};
use crate::report::warning_class::Strictness;
use seedfast_sim::Probe;
use seedfast_sim::evidence::{Doubt, Evidence, WarningKind};
use seedfast_sim::sorting::SharedSort;
use std::path::Path;

/// Everything that the reports of a campaign, or of merged parts, contain.
pub(crate) struct Conclusion {
    pub(crate) findings: Findings,
    pub(crate) refusals: Refusals,
    pub(super) regressions: Vec<TriedRegression>,
    pub(crate) interruption: Option<Interruption>,
    /// What was covered, if the campaign is an exploration.
    pub(crate) coverage: Option<ScheduleCoverage>,
    /// `None` if behaviours were not counted.
    pub(crate) behaviours: Option<BehaviourCurve>,
    /// The time and the machines that it took, as words that follow the number of seeds.
    pub(crate) effort: String,
    pub(crate) saved: report::Saved,
    pub(crate) investigations: Investigations,
    pub(crate) missing: MissingParts,
    /// The command that runs the test, if the campaign is one.
    pub(crate) test_command: Option<String>,
    pub(crate) strictness: Strictness,
}

/// The parts or schedules of a campaign that were not run.
#[derive(Default)]
pub(crate) struct MissingParts {
    pub(crate) names: Vec<String>,
    /// Whether only those make the campaign fail.
    pub(crate) is_lacking: bool,
}

/// The end of a campaign by a signal.
pub(crate) struct Interruption {
    pub(crate) signal: StopSignal,
    /// The command that continues the campaign, or the reason why its state is not saved.
    pub(crate) resume: Result<String, UserError>,
}

impl Conclusion {
    /// Returns what is reported of the state of a campaign.
    pub(crate) fn of(campaign: &Campaign, state: CampaignState) -> Self {
        let refusals = state.refusals.clone();
        let effort =
            format!("in {} with {}", human(state.wall.as_nanos()), count(campaign.jobs as u64, "job"));
        let behaviours = state.curve(campaign.span);
        Conclusion { behaviours, ..Conclusion::new(campaign.findings(state), refusals, effort) }
    }

    pub(crate) fn new(mut findings: Findings, refusals: Refusals, effort: String) -> Self {
        for (_, tally) in &mut findings.scenarios {
            report::canaries::add_warning(tally);
        }
        Conclusion {
            findings,
            refusals,
            regressions: Vec::new(),
            interruption: None,
            coverage: None,
            behaviours: None,
            effort,
            saved: report::Saved::new(),
            investigations: Investigations::new(),
            missing: MissingParts::default(),
            test_command: None,
            strictness: Strictness::Campaign,
        }
    }

    /// Adds the results of the regressions, and a warning for each stale one.
    pub(crate) fn add_regressions(&mut self, regressions: Vec<TriedRegression>) {
        for TriedRegression { scenario, file, result } in &regressions {
            if let RegressionResult::Stale { why } = result
                && let Some((_, tally)) =
                    self.findings.scenarios.iter_mut().find(|(name, _)| name == scenario)
            {
                let doubt =
                    Doubt::new(format!("it was skipped: {why}"), "delete it, or keep its failure again");
                // The line that accepts the warning has to work in every checkout.
                let name = Path::new(file).file_name().unwrap_or_default().to_string_lossy();
                tally.evidence.of(&name).warn(WarningKind::StaleRegression, doubt.with_example(file));
            }
        }
        self.regressions = regressions;
    }

    pub(super) fn failed_regressions(&self) -> impl Iterator<Item = (&TriedRegression, &RegressionFailure)> {
        self.regressions.iter().filter_map(|tried| Some((tried, tried.failure()?)))
    }

    /// Returns the exit code of the seeds and the regressions.
    fn failure_code(&self) -> u8 {
        self.failed_regressions()
            .map(|(_, failure)| failure.exit_code())
            .fold(self.findings.exit_code(), u8::max)
    }

    /// Returns how the runs that reports name are replayed.
    pub(crate) fn hint(&self) -> ReplayHint<'_> {
        match (&self.coverage, &self.test_command) {
            (Some(coverage), _) => ReplayHint::Schedules(&coverage.bundles),
            (None, Some(command)) => ReplayHint::Test(command),
            (None, None) => ReplayHint::Seed,
        }
    }

    /// Returns what reports call one run.
    pub(crate) fn noun(&self) -> &'static str {
        self.hint().noun()
    }

    /// Returns the words that assign a line to a scenario, if there are several.
    pub(super) fn place(&self, scenario: &str) -> String {
        if self.findings.scenarios.len() > 1 { format!(" ({scenario})") } else { String::new() }
    }

    /// Returns the numbers of the runs that reports name.
    pub(crate) fn named_runs(&self) -> Vec<u64> {
        let Findings { signatures, mismatches, stuck, .. } = &self.findings;
        let failed =
            signatures.values().flat_map(|signature| signature.examples.iter().chain([&signature.quickest]));
        let mut numbers: Vec<u64> = failed.map(|failure| failure.seed).collect();
        numbers.extend(mismatches.iter().map(|mismatch| mismatch.seed));
        numbers.extend(stuck.map(|stuck| stuck.seed));
        numbers.extend(self.refusals.first().map(|(_, refused)| refused.seed));
        let items = report::review::items(self);
        numbers.extend(items.iter().filter(|item| item.known.is_none()).map(|item| item.raised.seed));
        numbers
    }

    /// Makes a campaign doubtful that has run no seed, unless it fails for another reason.
    pub(crate) fn warn_of_no_seeds(&mut self, remedy: &str) {
        if self.has_held()
            && let Some((_, tally)) = self.findings.scenarios.first_mut()
        {
            tally.evidence.of("campaign").warn(WarningKind::NoSeeds, Doubt::new("no new seed ran", remedy));
        }
    }

    /// Returns the evidence of the scenarios that held. A failure ends its run early, and leaves judges without work.
    pub(super) fn passes(&self) -> impl Iterator<Item = (&str, &Evidence)> {
        let held = self.findings.scenarios.iter().filter(|(_, tally)| tally.new_failures() == 0);
        held.map(|(scenario, tally)| (*scenario, &tally.evidence))
    }

    pub(crate) fn warnings(&self) -> Vec<ScenarioWarning<'_>> {
        let of_scenario = |(scenario, evidence)| ScenarioWarning::all_of(scenario, evidence, self.strictness);
        let mut all: Vec<_> = self.passes().flat_map(of_scenario).collect();
        all.shared_sort_by_key(|warning| !warning.counts);
        all
    }

    fn is_doubtful(&self) -> bool {
        self.warnings().iter().any(|warning| warning.counts)
            || report::review::items(self).iter().any(|item| item.counts)
    }

    /// Whether every seed was run, and no failure is new.
    pub(crate) fn has_held(&self) -> bool {
        self.failure_code() == 0 && self.refusals.is_empty()
    }

    pub(super) fn investigation(&self, signature: &Signature) -> Option<&Investigation> {
        self.investigations.get(&signature.shown().bundle.key())
    }

    /// Returns the probes that no seed reached. The small scope of an exploration is not meant to reach them all.
    pub(super) fn unreached(&self) -> &[Probe] {
        if self.coverage.is_some() { &[] } else { &self.findings.unreached }
    }

    /// Formats the verdict, or that only missing parts make the campaign fail.
    pub(super) fn last_line(&self, paint: Paint) -> String {
        if !self.missing.is_lacking {
            return self.verdict(paint);
        }
        let runs = count(self.findings.total.seeds, self.noun());
        format!("{}  {runs}, {} in these\n", paint.bad("INCOMPLETE"), report::claim(&self.findings))
    }

    /// Returns the code of the signal, or else that of the findings, or 2 if nothing broke but a seed was refused,
    /// or 1 if the result is doubtful.
    pub(crate) fn exit_code(&self) -> u8 {
        match (&self.interruption, self.failure_code()) {
            (Some(interruption), _) => interruption.signal.exit_code,
            (None, 0) if !self.refusals.is_empty() => 2,
            (None, 0) => u8::from(self.is_doubtful()),
            (None, code) => code,
        }
    }

    /// Returns the number of seeds that were run or refused.
    fn seeds(&self) -> u64 {
        self.findings.total.seeds + self.refusals.seeds()
    }

    /// Returns the line for the error stream that accompanies exit code 2.
    pub(crate) fn error(&self) -> Option<String> {
        let (scenario, first) = self.refusals.first().filter(|_| self.exit_code() == 2)?;
        let replay = self.hint().command(scenario, first.seed);
        Some(format!("error: {}; `{replay}` reproduces it\n", first.why))
    }

    /// Describes the interruption and how to continue.
    pub(crate) fn interrupted(&self) -> Option<String> {
        let Interruption { signal, resume } = self.interruption.as_ref()?;
        let total = &self.findings.total;
        let mut text = format!("by {} after {}", signal.name, count(self.seeds(), self.noun()));
        for (seeds, what) in [
            (total.failures, "broke an invariant"),
            (total.rerun_mismatches, "differed when run again"),
            (self.refusals.seeds(), "refused"),
        ] {
            if seeds > 0 {
                text += &format!(", {} {what}", grouped(seeds));
            }
        }
        Some(match resume {
            Ok(command) => format!("{text}; continue with: {command}"),
            Err(problem) => format!("{text}; its state is not saved: {problem}"),
        })
    }

    /// Formats the last line.
    pub(crate) fn verdict(&self, paint: Paint) -> String {
        if let Some(interrupted) = self.interrupted() {
            return format!("{}  {interrupted}\n", paint.bad("INTERRUPTED"));
        }
        let warnings = self.warnings();
        let extent = report::requests::extent(self);
        if self.has_held() && !(warnings.is_empty() && extent.is_empty()) {
            let held = if warnings.is_empty() { paint.good("HELD") } else { paint.bold("HELD") };
            let word = if self.is_doubtful() { paint.bad("DOUBTFUL") } else { held };
            let seeds = count(self.seeds(), self.noun());
            return format!(
                "{word}  {seeds}, {}{extent}{}\n",
                report::claim(&self.findings),
                evidence::clause(&warnings)
            );
        }
        let verdict = report::verdict(&self.findings, self.noun(), paint);
        let regressed = Vec::from_iter(
            self.failed_regressions()
                .map(|(tried, failure)| format!("{} in {}", failure.kind, tried.scenario)),
        );
        if !regressed.is_empty() {
            let start = if self.findings.exit_code() == 0 {
                paint.bad("BROKEN") + " "
            } else {
                format!("{};", verdict.trim_end())
            };
            let all = count(self.regressions.len() as u64, "regression");
            return format!("{start} {} of {all}: {}\n", regressed.len(), regressed.join(", "));
        }
        if self.refusals.is_empty() {
            return format!("{}{extent}\n", verdict.trim_end());
        }
        let scenarios = self.refusals.0.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
        let refused = self.refusals.seeds();
        if self.findings.exit_code() != 0 {
            return format!(
                "{}; {} refused in {scenarios}\n",
                verdict.trim_end(),
                count(refused, &format!("other {}", self.noun()))
            );
        }
        let others = if refused == self.seeds() {
            String::new()
        } else {
            format!("; {} in the others", report::claim(&self.findings))
        };
        let (refused, seeds) = (grouped(refused), count(self.seeds(), self.noun()));
        format!("{}  {refused} of {seeds} could not be run, in {scenarios}{others}\n", paint.bad("REFUSED"))
    }
}
