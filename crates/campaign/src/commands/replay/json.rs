//! Formats the result of a replay as one JSON object, which has the same keys for every result.
//!
//! | field | meaning |
//! |---|---|
//! | `seed`, `bundle` | what was replayed |
//! | `invariant`, `kind`, `what`, `known` | the failure, and its reason if it is known |
//! | `at`, `event` | when the failure was detected: in nanoseconds, and in events |
//! | `kinds` | all kinds of the run, such as one for each failed test |
//! | `trace_hash`, `trace_hash_recorded` | the hash of this run, and the one in the bundle |
//! | `stopped` | whether `--until` ended the run, so that the rest was not judged |
//! | `mismatches`, `stuck`, `interrupted`, `notes` | as for `run`; `stuck` has only `seconds`, and `interrupted` only `signal` |
//!
//! `replay --json` refuses recordings, cases of `explore journal`, `--verbose`, `--at` and `--gdb`.

use super::{ReplayResult, bundle_path};
use crate::base::interrupt;
use crate::options::ReplayArgs;
use crate::report::evidence::{self, ScenarioWarning};
use crate::report::notes;
use crate::report::warning_class::Strictness;
use crate::run::failure_kind::FailureKind;
use crate::run::known::KnownTally;
use crate::store::bundle;
use crate::store::target::{ReplayTarget, recorded};
use serde_json::json;

/// Returns the object on one line. A key that `run --json` also has means the same here.
pub(super) fn line(case: &ReplayTarget, options: &ReplayArgs, result: &ReplayResult) -> String {
    let scenario = case.scenario.name();
    let outcome = result.replayed.as_ref().map(|replayed| &replayed.outcome);
    let broken = outcome.and_then(|outcome| outcome.broken.as_ref());
    let kind = outcome.and_then(FailureKind::of);
    let kinds = outcome.map(FailureKind::all).unwrap_or_default();
    let known = KnownTally::of(case.scenario);
    let signal = interrupt::received().filter(|signal| signal.exit_code == result.exit_code);
    let is_stuck = outcome.is_none() && signal.is_none();
    let is_cut = result.replayed.as_ref().is_some_and(|replayed| replayed.is_cut);

    let mut examined = outcome.map(|outcome| outcome.evidence.clone()).unwrap_or_default();
    examined.set_seed(case.seed);
    // A warning doubts a pass, so only a whole run that has held can have one.
    let warnings = if broken.is_none() && !is_cut {
        ScenarioWarning::all_of(scenario, &examined, Strictness::Part)
    } else {
        Vec::new()
    };
    let mismatches = result.mismatch.iter().map(|mismatch| {
        let difference = mismatch.difference.as_ref();
        json!({
            "scenario": scenario, "seed": case.seed, "between": mismatch.between,
            "event": difference.map(|difference| difference.event),
            "first": difference.map(|difference| &difference.first),
            "second": difference.map(|difference| &difference.second),
        })
    });
    let object = json!({
        "exit_code": result.exit_code,
        "scenario": scenario,
        "seed": case.seed,
        "bundle": bundle_path(case, options),
        "invariant": broken.map(|broken| &broken.violation.invariant),
        "kind": kind.as_ref().map(|kind| &kind.name),
        "kinds": kinds.iter().map(|kind| &kind.name).collect::<Vec<_>>(),
        "known": kind.as_ref().and_then(|kind| known.reason(kind)),
        "what": broken.map(|broken| &broken.violation.what),
        "at": broken.map(|broken| broken.at),
        "event": broken.map(|broken| broken.event),
        "trace_hash": outcome.map(|outcome| bundle::hash(outcome.trace_hash)),
        "trace_hash_recorded": recorded(case).map(|verdict| &verdict.trace_hash),
        "stopped": is_cut,
        "stuck": is_stuck.then(|| json!({ "seconds": options.watchdog.as_secs_f64() })),
        "interrupted": signal.map(|signal| json!({ "signal": signal.name })),
        "mismatches": mismatches.collect::<Vec<_>>(),
        "evidence": evidence::json(&examined),
        "warnings": warnings.iter().map(ScenarioWarning::json).collect::<Vec<_>>(),
        "notes": notes::json(&examined),
    });
    format!("{object}\n")
}
