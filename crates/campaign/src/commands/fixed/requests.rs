//! The report and the bundles of `fixed` for a fault at a request. The crate `seedfast-requests` runs and judges the schedules.

use super::{FixCheck, doubt_of, violation, without_judge};
use crate::base::fix_verdict::FixVerdict;
use crate::base::hint::ReplayHint;
use crate::base::text::{Console, Paint, abbreviated};
use crate::base::user_error::UserError;
use crate::explore::requests::findings::{FixCriteria, RequestEvidence, StoredFinding};
use crate::explore::requests::require_request_support;
use crate::options::commands::DEFAULT_DIRECTORY;
use crate::report::evidence::{ScenarioWarning, paragraphs};
use crate::report::requests::outcomes;
use crate::report::review::ReviewItem;
use crate::report::warning_class::{Strictness, WarningClass};
use crate::run::failure_kind::FailureKind;
use crate::run::known::{KnownTally, short_id};
use crate::run::trial::Trial;
use crate::store::bundle::Bundle;
use crate::store::other_failures::{SavedFailure, save_failure, write_bundle};
use seedfast_sim::{FailureRule, RequestDeviation};
use serde_json::json;
use std::path::Path;

impl FixCheck<'_> {
    /// Judges the fix of a finding, and returns the exit code.
    pub(super) fn explore_again(
        &self,
        former: &RequestDeviation,
        kind: &FailureKind,
        console: &mut Console<'_>,
    ) -> Result<u8, UserError> {
        let FixCheck { scenario, ref bundle, options, jobs } = *self;
        let identity = bundle.verdict.as_ref().and_then(|verdict| verdict.failure.as_ref());
        let stored = StoredFinding {
            scenario,
            seed: bundle.seed,
            plan: &bundle.plan,
            deviation: former,
            jobs,
            watchdog: options.watchdog,
        };
        let criteria = FixCriteria {
            kind,
            tests: bundle.finding.iter().flat_map(|finding| &finding.tests).map(String::as_str).collect(),
            earlier_kinds: bundle
                .finding
                .as_ref()
                .map(|finding| &finding.other_kinds[..])
                .unwrap_or_default(),
            needs_repeats: identity.is_some_and(|identity| identity.rule == FailureRule::NoRecovery),
            limit: self.limit(),
        };
        let RequestEvidence { verdict, tests, schedules, results: evidence } =
            require_request_support()?.check_fix(&stored, &criteria, console)?;
        let known = KnownTally::of(scenario);
        let mut items: Vec<_> =
            ReviewItem::all_of(scenario.name(), &evidence.nearest, &known, Strictness::Strict).collect();
        let mut warnings = ScenarioWarning::all_of(scenario.name(), &evidence.examined, Strictness::Strict);
        // Only the affected tests have run, so other judges than the one that failed may have had nothing to examine.
        warnings.retain(|ScenarioWarning { warning, .. }| {
            Some(warning.subject) == kind.judge()
                || kind.judge().is_some_and(|judge| warning.subject.starts_with(&format!("{judge}, in ")))
                || WarningClass::of(warning.subject_kind, warning.kind) == WarningClass::Observed
        });
        let (verdict, reason) = match verdict {
            (FixVerdict::Fixed, _) if self.lacks_judge(kind, &evidence.examined) => without_judge(kind),
            (FixVerdict::Fixed, _) if !warnings.is_empty() => (FixVerdict::Undecided, doubt_of(&warnings)),
            other => other,
        };
        let (code, verdict) = verdict.code_and_word();

        let directory = options.out.as_deref().unwrap_or(Path::new(DEFAULT_DIRECTORY));
        let stem = bundle.stem(bundle.seed);
        let others = evidence.others.save(scenario, directory, &stem, options.watchdog)?;
        for item in items.iter_mut().filter(|item| item.known.is_none()) {
            let Trial { seed, plan } = evidence.reviewed[item.raised.subject].clone();
            let path = directory.join(format!("{stem}-item-{}.repro", short_id(item.raised.subject)));
            write_bundle(
                &Bundle::new(scenario.name(), seed, plan.clone(), None)?.with_inputs(scenario),
                &path,
            )?;
            item.replay = Some(ReplayHint::Seed.replay_of(&path));
        }
        let path = directory.join(format!("{stem}-unfixed.repro"));
        let found = match &evidence.same {
            Some(trial) => {
                save_failure(scenario, kind, std::slice::from_ref(trial), &path, options.watchdog)?
            }
            None => None,
        };
        if options.json {
            let fields = json!({
                "invariant": kind.invariant.as_str(), "kind": kind.name,
                "verdict": verdict.to_lowercase(), "reason": reason,
                "requests": { "tests": tests, "schedules": schedules, "verdicts": evidence.tally.verdicts },
                "failure": found.map(|found| json!({ "what": violation(&found), "bundle": path })),
                "warnings": warnings.iter().map(ScenarioWarning::json).collect::<Vec<_>>(),
                "other_kinds": others, "review": items.iter().map(|item| item.json()).collect::<Vec<_>>(),
            });
            return console.print_json(&self.json_line(&fields, &evidence.examined, code)).map(|()| code);
        }
        let headline = |bundle| abbreviated(violation(bundle).lines().next().unwrap_or_default());
        let mut text: String = items.iter().map(|item| item.text(console.paint())).collect();
        text +=
            &format!("  old failure  {}\n  faults       {}\n", headline(bundle), outcomes(&evidence.tally));
        if let Some(found) = &found {
            text += &format!(
                "  found        {}\n  replay it    {}\n",
                headline(found),
                ReplayHint::Seed.replay_of(&path)
            );
        }
        text.extend(others.iter().map(SavedFailure::line));
        if code == 2 && !warnings.is_empty() {
            text += &format!("\n{}\n", paragraphs(&warnings, "seed", console.paint()).trim_end());
        }
        let style = if code == 0 { Paint::good } else { Paint::bad };
        console.print(&format!("{text}\n{}  {reason}\n", style(console.paint(), verdict))).map(|()| code)
    }
}
