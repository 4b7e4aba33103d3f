//! The time scale of a protocol: the timeouts to which its seeds have scaled their faults, and how long those last.
//!
//! Each quantity is a [note](super::notes) without a text, which counts the seeds by their values in milliseconds. So it
//! adds up over seeds and shards, and a protocol has only a few such values.

use super::conclusion::Conclusion;
use crate::base::duration::approximate;
use seedfast_harness::reporting::{FAULT_LENGTH, MAIN_TIMEOUT, NOTE_SUBJECT, SEED_TIMEOUT};
use seedfast_harness::sampler::MILLI;
use seedfast_sim::evidence::Evidence;
use serde_json::{Value, json};

/// The values of one quantity over some seeds, in milliseconds.
struct MillisSpread {
    min: u64,
    /// The value that most seeds have.
    usual: u64,
    max: u64,
}

impl MillisSpread {
    fn of(evidence: &Evidence, quantity: &str) -> Option<Self> {
        let counts = evidence.subjects().get(&format!("{NOTE_SUBJECT}{quantity}"))?.counts();
        let seeds = counts.iter().filter_map(|(millis, seeds)| Some((*seeds, millis.parse::<u64>().ok()?)));
        let values = seeds.clone().map(|(_, millis)| millis);
        Some(MillisSpread { min: values.clone().min()?, usual: seeds.max()?.1, max: values.max()? })
    }

    fn text(&self) -> String {
        let time = |millis: u64| approximate(millis.saturating_mul(MILLI));
        if self.min == self.max {
            return time(self.usual);
        }
        format!("{} ({} to {})", time(self.usual), time(self.min), time(self.max))
    }

    fn json(&self) -> Value {
        json!({ "min": self.min, "usual": self.usual, "max": self.max })
    }
}

/// Describes the time scale of a run, or of the seeds of one scenario.
pub(crate) fn sentence(evidence: &Evidence) -> Option<String> {
    let text = |quantity| MillisSpread::of(evidence, quantity).map(|spread| spread.text());
    Some(format!(
        "main timeout {}; faults for {}, scaled to a timeout of {}",
        text(MAIN_TIMEOUT)?,
        text(FAULT_LENGTH)?,
        text(SEED_TIMEOUT)?
    ))
}

/// Formats one line for each scenario that has a time scale.
pub(super) fn of_campaign(conclusion: &Conclusion) -> Vec<String> {
    let scenarios = &conclusion.findings.scenarios;
    let mut lines = Vec::new();
    for (name, tally) in scenarios.iter() {
        let place = if scenarios.len() > 1 { format!("{name}: ") } else { String::new() };
        lines.extend(sentence(&tally.evidence).map(|sentence| place + &sentence));
    }
    lines
}

pub(super) fn json(evidence: &Evidence) -> Option<Value> {
    let field = |quantity| MillisSpread::of(evidence, quantity).map(|spread| spread.json());
    Some(json!({
        "main_timeout_millis": field(MAIN_TIMEOUT)?,
        "timeout_millis": field(SEED_TIMEOUT)?,
        "faults_millis": field(FAULT_LENGTH)?,
    }))
}
