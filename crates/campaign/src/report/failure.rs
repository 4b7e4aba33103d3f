//! The report of a failure: what broke, the account of its run, and the next commands.

use super::conclusion::Conclusion;
use super::{kinds, requests, with_more};
use crate::base::hint::ReplayHint;
use crate::base::identity::BuildIdentity;
use crate::base::secrets;
use crate::base::text::{Paint, clipped, count, violation_text};
use crate::engine::campaign::Signature;
use crate::engine::worker::FailedSeed;
use crate::explain::{seconds, section};
use crate::investigation::account::halts;
use seedfast_sim::FailureName;
use std::path::PathBuf;

/// Maximum number of characters of the violation in a [`notice`].
const NOTICE_WIDTH: usize = 200;

/// Formats what broke. `run` names the scenario and the seed, and `when` is the line below the violation.
pub(crate) fn head(run: &str, invariant: &FailureName, what: &str, when: &str, paint: Paint) -> String {
    let violation = violation_text(invariant, what, paint);
    format!("{}  {run}\n\n{violation}  {}\n", paint.bad("BROKEN"), paint.dim(when))
}

/// Formats what is shown of a failure at once. Its report may follow minutes later.
pub(crate) fn notice(failure: &FailedSeed, bundle: Option<&PathBuf>, hint: ReplayHint<'_>) -> String {
    let FailedSeed { scenario, seed, invariant, what, .. } = failure;
    // A secret that is cut in two would not be recognised.
    let what = secrets::mask(what);
    let headline =
        clipped(&format!("{invariant}: {}", what.lines().next().unwrap_or_default()), NOTICE_WIDTH);
    let saved = bundle.map(|path| format!("  saved        {}\n", path.display()));
    format!("  found        {scenario}, {} {seed}: {headline}\n{}", hint.noun(), saved.unwrap_or_default())
}

/// Formats the report of one kind of failure. The command, a test, JUnit and the page all show this text.
pub(crate) fn report(conclusion: &Conclusion, signature: &Signature, paint: Paint) -> String {
    let steps = next_steps(conclusion, signature, paint).into_iter();
    let steps = String::from_iter(steps.map(|(label, text)| format!("  {label:13}{text}\n")));
    if let Some(finding) = requests::finding(conclusion, signature, paint) {
        return finding + &steps + "\n";
    }
    let failure = signature.shown();
    let noun = conclusion.noun();
    let again = match failure.repeats {
        true if failure.lacks_new_process => {
            "run again and replayed from its bundle: the same, but only in this process, as no new one could run it"
        }
        true => "run again and replayed from its bundle: the same",
        false if failure.is_unconfirmed() => "not confirmed: its replay was interrupted or could not run",
        false => "it does not replay: see above",
    };
    let mut when = format!("at {}; {again}", seconds(failure.at));
    let others = Vec::from_iter(
        signature.examples.iter().map(|other| other.seed).filter(|seed| *seed != failure.seed),
    );
    if !others.is_empty() {
        when += &format!("; it also failed in {}", with_more(&others, signature.seeds - 1, noun));
    }
    let mut lines = match conclusion.investigation(signature) {
        Some(found) => found.lines.clone(),
        None => halts(failure.halts.clone()),
    };
    lines.push(String::new());
    lines.push(steps);
    let run = format!("{}, {noun} {}", failure.scenario, failure.seed);
    head(&run, &failure.invariant, &failure.what, &when, paint) + &lines.join("\n") + "\n"
}

fn next_steps(conclusion: &Conclusion, signature: &Signature, paint: Paint) -> Vec<(&'static str, String)> {
    let failure = signature.shown();
    let hint = conclusion.hint();
    let is_at_request = !conclusion.findings.total.requests.is_empty();
    let bundle = conclusion.saved.get(&failure.bundle.key());
    let found = conclusion.investigation(signature);
    let shrunk = found.and_then(|found| found.shrunk_bundle.as_ref());
    // A seed alone stands for its first kind.
    let is_further = failure.bundle.ordinal.is_some();
    let replay = match bundle.filter(|_| is_further) {
        Some(path) => hint.replay_of(path),
        None => hint.command(failure.scenario, failure.seed),
    };
    let mut steps = vec![("replay it", paint.bold(&replay))];
    steps.extend(shrunk.map(|path| ("shrunk", hint.replay_of(path))));
    // Every exploration runs such a test, so it needs neither `fixed` nor a regression.
    let needs_no_fault =
        conclusion.findings.test_finding(signature).is_some_and(|group| group.faults.is_empty());
    if !failure.repeats && !failure.is_unconfirmed() {
        steps
            .push(("unreliable", "the bundle: its replay may fail in another way, or not at all".to_owned()));
    } else if let Some(path) = bundle.filter(|_| !needs_no_fault) {
        let command = |verb| {
            if is_further { hint.on_file(verb, path) } else { hint.on_bundle(verb, failure.seed, path) }
        };
        steps.extend((!is_at_request).then(|| ("its cause", command("why"))));
        steps.push(("after a fix", command("fixed")));
        steps.push(("keep it", hint.on_file("keep", shrunk.unwrap_or(path))));
    }
    if failure.repeats && failure.invariant != FailureName::Nondeterminism {
        steps.push(("if known", kinds::known_line(failure.scenario, &failure.kind().name)));
        let identity = failure.bundle.verdict.as_ref().and_then(|verdict| verdict.failure.as_ref());
        let intended = identity.and_then(|identity| kinds::intended_line(failure.scenario, identity));
        steps.extend(intended.map(|line| ("if intended", line)));
    }
    if is_at_request {
        return steps;
    }
    steps.extend(bundle.map(|path| ("its bundle", path.display().to_string())));
    let quickest = &signature.quickest;
    if quickest.seed != failure.seed {
        let path = conclusion.saved.get(&quickest.bundle.key()).map(|path| format!(": {}", path.display()));
        let after = count(quickest.event, "event");
        steps.push((
            "soonest",
            format!("{} {} failed after {after}{}", hint.noun(), quickest.seed, path.unwrap_or_default()),
        ));
    }
    steps.extend(BuildIdentity::current().checkout().map(|checkout| ("built from", checkout)));
    steps
}

/// Formats what `--verbose` adds: the last events and the shrunk plan, in the terms of the simulator.
pub(super) fn details(conclusion: &Conclusion, signature: &Signature, paint: Paint) -> String {
    let failure = signature.shown();
    let heading =
        format!("the last events of {} {}, up to number {}", conclusion.noun(), failure.seed, failure.event);
    let mut text =
        section(&heading, failure.last_events.clone()).join("\n").trim_start_matches('\n').to_owned()
            + "\n\n";
    if let Some(found) = conclusion.investigation(signature)
        && let Some(shrunk) = &found.shrunk
    {
        text += &shrunk.summary(found.shrunk_bundle.as_deref(), paint);
        text.push('\n');
    }
    text
}
