//! Formats the results of regressions.

use super::conclusion::Conclusion;
use super::{failure, kinds};
use crate::base::text::Paint;
use crate::engine::regressions::{RegressionFailure, RegressionResult, TriedRegression};
use seedfast_sim::sorting::SharedSort;

/// Counts the regressions by their results, if there are any.
pub(super) fn counts(tried: &[TriedRegression]) -> Option<String> {
    let word = |tried: &TriedRegression| match &tried.result {
        RegressionResult::Skipped { why } => format!("skipped ({why})"),
        RegressionResult::Held => "held".to_owned(),
        RegressionResult::Known { .. } => "known".to_owned(),
        RegressionResult::Stale { .. } => "stale".to_owned(),
        RegressionResult::Failed(_) => "failed".to_owned(),
    };
    let mut words = Vec::from_iter(tried.iter().map(word));
    words.shared_sort();
    let parts =
        Vec::from_iter(words.chunk_by(PartialEq::eq).map(|same| format!("{} {}", same.len(), same[0])));
    (!parts.is_empty()).then(|| parts.join(", "))
}

/// Formats the report of a regression that failed.
pub(super) fn report(
    conclusion: &Conclusion,
    tried: &TriedRegression,
    failure: &RegressionFailure,
    paint: Paint,
) -> String {
    let RegressionFailure { kind, invariant, what, repeats, unconfirmed, bundle } = failure;
    let again = if failure.is_stuck() {
        "not run again"
    } else if let Some(why) = unconfirmed {
        &format!("not confirmed by its replay: {why}")
    } else if *repeats {
        "run again: the same"
    } else {
        "it does not replay: two runs of it differed"
    };
    let run = format!("{}, regression {}", tried.scenario, tried.file);
    let mut text = failure::head(&run, invariant, what, again, paint) + "\n";
    if let Some(path) = bundle {
        text += &format!("  replay it    {}\n", paint.bold(&conclusion.hint().replay_of(path)));
        text += &format!("  its bundle   {}\n", path.display());
    }
    if failure.exit_code() == 1 && !failure.is_stuck() {
        text += &format!("  if known     {}\n", kinds::known_line(&tried.scenario, kind));
    }
    text + "\n"
}
