//! How a campaign ended: its findings, the seeds without a run, and from these the exit code and the last line.

use crate::campaign::Findings;
use crate::interrupt::StopSignal;
use crate::refusal::Refusals;
use crate::report::{self, ReplayHint};
use crate::text::{Paint, count, grouped};
use crate::user_error::UserError;

/// Everything that the reports of a campaign, or of merged parts, contain.
pub(crate) struct Conclusion {
    pub(crate) findings: Findings,
    pub(crate) refusals: Refusals,
    pub(crate) interruption: Option<Interruption>,
}

/// The end of a campaign by a signal.
pub(crate) struct Interruption {
    pub(crate) signal: StopSignal,
    /// The command that continues the campaign, or the reason why its state is not saved.
    pub(crate) resume: Result<String, UserError>,
}

impl Conclusion {
    /// Returns the code of the signal, or else that of the findings, or 2 if nothing broke but a seed was refused.
    pub(crate) fn exit_code(&self) -> u8 {
        match (&self.interruption, self.findings.exit_code()) {
            (Some(interruption), _) => interruption.signal.exit_code,
            (None, 0) if !self.refusals.is_empty() => 2,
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
        let replay = ReplayHint::Seed.command(scenario, first.seed);
        Some(format!("error: {}; `{replay}` reproduces it\n", first.why))
    }

    /// Describes the interruption and how to continue.
    pub(crate) fn interrupted(&self) -> Option<String> {
        let Interruption { signal, resume } = self.interruption.as_ref()?;
        let total = &self.findings.total;
        let mut text = format!("by {} after {}", signal.name, count(self.seeds(), "seed"));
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
        let verdict = report::verdict(&self.findings, paint);
        if self.refusals.is_empty() {
            return verdict;
        }
        let scenarios = self.refusals.0.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
        let refused = self.refusals.seeds();
        if self.findings.exit_code() != 0 {
            return format!(
                "{}; {} refused in {scenarios}\n",
                verdict.trim_end(),
                count(refused, "other seed")
            );
        }
        let others = if refused == self.seeds() { "" } else { "; no invariant broken in the others" };
        let (refused, seeds) = (grouped(refused), count(self.seeds(), "seed"));
        format!("{}  {refused} of {seeds} could not be run, in {scenarios}{others}\n", paint.bad("REFUSED"))
    }
}
