//! Recognises a history whose registers begin at a value that the command line does not state.

use crate::base::text::shell_word;
use seedfast_harness::checkers::{Analysis, CheckSettings, ClientHistory, check_with};

/// The anomalies of a read whose value was never written, in registers and in transactions.
const UNWRITTEN_READS: [&str; 2] = ["unexpected", "garbage-read"];

/// Suggests `--initial-value` if a second check with the first unwritten value explains the reads of that value.
pub(super) fn hint(history: &ClientHistory, analysis: &Analysis) -> Option<String> {
    let value = analysis.unwritten_value.as_ref()?;
    let first = analysis.anomalies.iter().find(|anomaly| UNWRITTEN_READS.contains(&anomaly.name))?;
    let reader = first.operations.last()?;
    let mut settings = CheckSettings::default();
    settings.initial_value = value.clone();
    let second = check_with(history, analysis.model, &settings).ok()?;

    let explained = analysis.count(first.name).saturating_sub(second.count(first.name));
    // A single read that only becomes stale is more likely corrupt.
    let is_still_wrong = second.anomalies.iter().any(|anomaly| anomaly.operations.contains(reader));
    let is_likely = second.undecided.is_none() && explained > u64::from(is_still_wrong);
    is_likely.then(|| {
        let argument = shell_word(&value.to_string());
        format!("if the registers begin at {}, add --initial-value {argument}", value.brief())
    })
}
