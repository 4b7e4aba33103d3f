//! What a scenario leaves for the reports of `seedfast-campaign`, on which it does not depend: notes, its time scale,
//! the causes of mismatches, and the words that both have to spell alike.

use crate::sampler::MILLI;
use seedfast_sim::evidence::{Evidence, SubjectEvidence, SubjectKind};
use seedfast_sim::{Plan, PlanKey};
use std::sync::OnceLock;

/// The flag for an old program. Among the parameters of a scenario it is the name of the program's label, and in
/// `with_parameters` that of its path.
pub const UPGRADE_FROM: &str = "--upgrade-from";
/// Begins the reason of a refusal that ends a campaign, because later seeds would meet the same program.
pub const OLD_PROGRAM_FAILED: &str = "the old program has failed: ";
/// The level of the logged line with which a replay shows a panic that a node has caught.
pub const CAUGHT_PANIC_LEVEL: &str = "PANIC";

/// Makes one line of at most about `width` characters.
pub fn clipped(text: &str, width: usize) -> String {
    match text.char_indices().nth(width) {
        Some((end, _)) => text[..end].replace('\n', " ") + "..",
        None => text.replace('\n', " "),
    }
}

/// The prefix of the subjects that are notes.
pub const NOTE_SUBJECT: &str = "note on ";

/// Adds a note of at most 200 characters about a subject. Reports show the counts that are added to the result.
pub fn add_note<'a>(evidence: &'a mut Evidence, subject: &str, text: &str) -> &'a mut SubjectEvidence {
    evidence.of_kind(SubjectKind::Note, &format!("{NOTE_SUBJECT}{subject}")).quote(text)
}

/// The note that counts seeds by the protocol's main timeout.
pub const MAIN_TIMEOUT: &str = "the main timeout";
/// The note that counts seeds by the timeout to which they have scaled their faults.
pub const SEED_TIMEOUT: &str = "the timeout of seeds";
/// The note that counts seeds by the time for which they inject faults.
pub const FAULT_LENGTH: &str = "the length of faults";

/// The time scale of one run, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct TimeScale {
    main_timeout: u64,
    timeout: u64,
    faults: u64,
}

impl TimeScale {
    /// Returns that of a plan, if a seed of a protocol has drawn it.
    pub fn of_plan(plan: &Plan) -> Option<Self> {
        let schedule = &plan.schedule;
        Some(TimeScale {
            main_timeout: plan.get(&PlanKey::TimeoutMillis)?,
            timeout: plan.get(&PlanKey::SeedTimeoutMillis)?,
            faults: schedule.heal_time().unwrap_or(schedule.end) / MILLI,
        })
    }

    /// Adds it to the evidence of its run.
    pub fn add_to(self, evidence: &mut Evidence) {
        let quantities =
            [(MAIN_TIMEOUT, self.main_timeout), (SEED_TIMEOUT, self.timeout), (FAULT_LENGTH, self.faults)];
        for (quantity, millis) in quantities {
            evidence
                .of_kind(SubjectKind::Note, &format!("{NOTE_SUBJECT}{quantity}"))
                .count(&millis.to_string(), 1);
        }
    }
}

static SEEDING_OBSTACLE: OnceLock<&str> = OnceLock::new();

/// Notes why the randomness and the clocks of std do not follow the seed in this program, for the reports of mismatches.
pub fn set_unseeded_std(obstacle: &'static str) {
    SEEDING_OBSTACLE.get_or_init(|| obstacle);
}

/// Returns the obstacle of [`set_unseeded_std`].
pub fn seeding_obstacle() -> Option<&'static str> {
    SEEDING_OBSTACLE.get().copied()
}

static MISMATCH_ADVICE: OnceLock<&str> = OnceLock::new();

/// Adds a line to the reports of mismatches. It names a likely cause that only this program has.
pub fn set_mismatch_advice(advice: &'static str) {
    MISMATCH_ADVICE.get_or_init(|| advice);
}

/// Returns the line of [`set_mismatch_advice`] with its indentation and its end, or an empty string.
pub fn mismatch_advice() -> String {
    MISMATCH_ADVICE.get().map(|advice| format!("  {advice}\n")).unwrap_or_default()
}
