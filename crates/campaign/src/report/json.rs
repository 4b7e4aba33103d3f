//! Formats the results of a campaign as one JSON object.
//!
//! What is absent is `null` or an empty list. Only tables of names, such as `evidence`, `faults` and `probes`, have
//! keys that vary. Beside `exit_code` and `scenario`, the object of `run` has:
//!
//! | field | meaning |
//! |---|---|
//! | `failures` | seeds that failed |
//! | `new_failures` | seeds and regressions with a new kind |
//! | `known_failures` | seeds with only known kinds |
//! | `unlisted` | seeds with a kind beyond the limit |
//! | `signatures` | each `kind`, with its `seeds`, `bundle`, `known` reason and `known_line` |
//! | `known` | each `reason` and `pattern`, with its matching `seeds` and `regressions` |
//! | `regressions` | each `file` with its `result`: `held`, `failed`, `known`, `stale` or `skipped`. `unconfirmed` explains a replay that could not run |
//! | `seeds`, `first_seed` | how many seeds ran, and the first of them |
//! | `failed` | examples of failed seeds, each with `seed`, `invariant`, `kind`, `what`, `at`, `event`, `trace_hash`, `bundle` and the command `replay` |
//! | `shrunk` | each shrunk failure, with its `kind`, `faults` and `bundle` |
//! | `canaries`, `rules`, `not_tested` | the judge that caught each canary, the checks of each rule, and what a pass leaves out |
//! | `mismatches`, `stuck`, `interrupted` | runs that differed, the seed that did not end, and the signal that ended the campaign |
//! | `refused`, `refusals` | the seeds that were refused; for each `scenario`, its `seeds`, `examples` and a command `replay` |
//!
//! `--json` has `evidence` by subject, and `warnings`, each with `scenario`, `subject`, `kind`, `what`, `remedy`,
//! `example`, `seed`, `allow_line`, and `strict`, which is true if it counts. Its `notes` fail no campaign, and have
//! `subject`, `text`, `seed` and `counts`.
//!
//! In JSON, `exploration.requests` has the counts of `tests`, `requests` and `shapes` (distinct pairs of a command and
//! its key, table or path), the tests `left_out`, the `outcomes`, and `groups` with a sentence, the tests and a
//! timeline (`story`) each. `verdicts` divides the outcomes further. The list `review` has the `kind`, `what`,
//! `details`, `runs`, `replay`, `advice`, `known` and `known_line` of each item. In JUnit, an item is a failed case, or
//! a skipped one if it is known.

use crate::base::hint::ReplayHint;
use crate::base::seeds::SeedRange;
use crate::engine::campaign::{Signature, Stuck};
use crate::engine::tally::{Frequency, Tally};
use crate::engine::worker::FailedSeed;
use crate::report::conclusion::Conclusion;
use crate::report::evidence::{self, ScenarioWarning};
use crate::report::{Saved, costs, kinds};
use crate::store::bundle;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Returns the object on one line, with the fields that only its command has.
pub(crate) fn line(conclusion: &Conclusion, fields: Value) -> String {
    format!("{}\n", joined(object(conclusion), fields))
}

/// Returns the list of the failures that were shrunk.
pub(crate) fn shrunk(conclusion: &Conclusion) -> Value {
    let one = |signature| {
        let found = conclusion.investigation(signature)?;
        let shrunk = found.shrunk.as_ref()?;
        let failure = Signature::shown(signature);
        Some(json!({
            "scenario": failure.scenario,
            "seed": failure.bundle.seed,
            "invariant": failure.invariant.as_str(),
            "kind": failure.kind().name,
            "faults": shrunk.faults,
            "settings": shrunk.settings(),
            "whole": shrunk.is_whole,
            "bundle": found.shrunk_bundle,
        }))
    };
    conclusion.findings.signatures.values().filter_map(one).collect()
}

/// Returns the end of the seeds, unless they have no end.
pub(crate) fn end(span: SeedRange) -> Option<u64> {
    (span.end != u64::MAX).then_some(span.end)
}

/// Returns an object with the fields of both.
fn joined(mut object: Value, fields: Value) -> Value {
    if let (Value::Object(object), Value::Object(fields)) = (&mut object, fields) {
        object.extend(fields);
    }
    object
}

/// Returns the fields with the findings.
fn object(conclusion: &Conclusion) -> Value {
    let Conclusion { findings, refusals, saved, .. } = conclusion;
    let hint = conclusion.hint();
    // A seed with several kinds is still one entry of `failed`.
    let mut listed = BTreeSet::new();
    let known_kinds = findings.signatures.values().filter(|one| findings.known_reason(one).is_some());
    let new_first = findings.new_kinds().map(|(_, signature)| signature).chain(known_kinds);
    let stuck = u64::from(findings.stuck.is_some());
    let mut fields = json!({
        "warnings": conclusion.warnings().iter().map(ScenarioWarning::json).collect::<Vec<_>>(),
        "refused": refusals.seeds(),
        "refusals": refusals.0.iter().map(|(scenario, refused)| json!({
            "scenario": scenario, "seeds": refused.seeds, "examples": refused.examples,
            "replay": hint.command(scenario, refused.examples[0].seed),
        })).collect::<Vec<_>>(),
        "failures": findings.total.failures + stuck,
        "new_failures": findings.total.new_failures() + stuck + conclusion.failed_regressions().count() as u64,
        "known": known(conclusion),
        "regressions": conclusion.regressions,
        "scenario": if let [(one, _)] = findings.scenarios.as_slice() { one } else { "mixed" },
        "wall_seconds": findings.wall.as_secs_f64(),
        "probes_not_reached": findings.unreached.iter().map(|probe| probe.name).collect::<Vec<_>>(),
        "failed": new_first
            .flat_map(|signature| signature.examples.iter().map(move |one| (one, findings.known_reason(signature))))
            .filter(|(one, _)| listed.insert((one.scenario, one.seed)))
            .map(|(one, reason)| joined(failure(one, saved, hint), json!({ "known": reason }))).collect::<Vec<_>>(),
        "signatures": findings.signatures.iter()
            .map(|((scenario, kind), signature)| json!({
                "scenario": scenario, "invariant": signature.quickest.invariant.as_str(), "kind": kind,
                "seeds": signature.seeds, "soonest": failure(&signature.quickest, saved, hint),
                "bundle": saved.get(&signature.shown().bundle.key()),
                "known": findings.known_reason(signature), "known_line": kinds::known_line(scenario, kind),
            })).collect::<Vec<_>>(),
        "mismatches": findings.mismatches.iter().map(|one| json!({
            "scenario": one.scenario, "seed": one.seed, "between": one.between,
            "event": one.difference.as_ref().map(|difference| difference.event),
            "first": one.difference.as_ref().map(|difference| &difference.first),
            "second": one.difference.as_ref().map(|difference| &difference.second),
        })).collect::<Vec<_>>(),
        "stuck": findings.stuck.map(|Stuck { scenario, seed, after }| json!({
            "scenario": scenario.name(), "seed": seed, "seconds": after.as_secs_f64(),
            "replay": hint.command(scenario.name(), seed),
        })),
        "scenarios": findings.scenarios.iter()
            .map(|(name, sums)| joined(tally(sums, findings.wall), json!({ "scenario": name })))
            .collect::<Vec<_>>(),
    });
    fields["review"] = super::review::items(conclusion).iter().map(super::review::ReviewItem::json).collect();
    fields["canaries"] = super::canaries::json(conclusion).into();
    fields["rules"] = super::rules::json(conclusion).into();
    fields["behaviours"] = conclusion.behaviours.as_ref().map(super::behaviours::json).into();
    if let Some(coverage) = &conclusion.coverage {
        fields["exploration"] = coverage.json();
    }
    if let Some(requests) = super::requests::json(conclusion) {
        fields["exploration"]["requests"] = requests;
    }
    joined(tally(&findings.total, findings.wall), fields)
}

/// Returns the patterns of known failures, with how often each was seen.
fn known(conclusion: &Conclusion) -> Vec<Value> {
    let mut all = Vec::new();
    for (scenario, tally) in &conclusion.findings.scenarios {
        for entry in &tally.known.entries {
            let regressions = kinds::regressions_with(conclusion, scenario, entry);
            all.push(joined(json!(entry), json!({ "scenario": scenario, "regressions": regressions })));
        }
    }
    all
}

/// Returns the fields with the sums of one scenario or of all.
fn tally(tally: &Tally, wall: Duration) -> Value {
    let times = |map: &BTreeMap<String, Frequency>| -> Map<String, Value> {
        map.iter().map(|(name, frequency)| (name.clone(), json!(frequency.times))).collect()
    };
    // The share of seeds in which an effect occurred at least once: the campaign's efficacy.
    let efficacy: Map<String, Value> = tally
        .effects
        .iter()
        .map(|(name, frequency)| (name.clone(), json!(frequency.seeds as f64 / tally.seeds.max(1) as f64)))
        .collect();
    json!({
        "seeds": tally.seeds,
        "failures": tally.failures,
        "new_failures": tally.new_failures(),
        "known_failures": tally.known.seeds,
        "unlisted": tally.unlisted,
        "events": tally.events,
        "delivered": tally.delivered,
        "trace_bytes": tally.trace_bytes,
        "sim_seconds": tally.sim_nanos as f64 / 1e9,
        "seeds_per_second": tally.seeds as f64 / wall.as_secs_f64().max(1e-9),
        "rerun_checked": tally.rerun_checked,
        "rerun_mismatches": tally.rerun_mismatches,
        "trace_hash_sum": format!("{:032x}", tally.trace_hash),
        "faults": times(&tally.effects),
        "probes": times(&tally.probes),
        "efficacy": efficacy,
        "evidence": evidence::json(&tally.evidence),
        "not_tested": super::untested::joined(tally),
        "notes": super::notes::json(&tally.evidence),
        "time_scale": super::time_scale::json(&tally.evidence),
        "cost": costs::cost_json(&tally.evidence),
        "sizes": costs::sizes_json(&tally.evidence),
    })
}

fn failure(failure: &FailedSeed, saved: &Saved, hint: ReplayHint<'_>) -> Value {
    let FailedSeed { scenario, seed, invariant, what, at, event, bundle, repeats, .. } = failure;
    // A seed alone stands for its first kind.
    let further = saved.get(&bundle.key()).filter(|_| bundle.ordinal.is_some());
    json!({
        "scenario": scenario,
        "seed": seed,
        "invariant": invariant.as_str(),
        "kind": failure.kind().name,
        "what": what,
        "at": at,
        "event": event,
        "repeats": repeats,
        "trace_hash": bundle.verdict.as_ref().map(|verdict| &verdict.trace_hash),
        "bundle": saved.get(&bundle.key()),
        "replay": further.map_or_else(|| hint.command(scenario, *seed), |path| hint.replay_of(path)),
        "format": bundle::FORMAT,
    })
}
