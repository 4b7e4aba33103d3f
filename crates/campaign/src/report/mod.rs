//! The views of a campaign's [result](conclusion): text, [`json`], [`junit`], [annotations](annotate) and a [`page`].
//! Nothing here runs a plan.

pub(crate) mod annotate;
mod behaviours;
mod canaries;
pub(crate) mod conclusion;
mod costs;
mod counters;
mod effects;
pub(crate) mod evidence;
pub(crate) mod failure;
pub(crate) mod json;
pub(crate) mod junit;
pub(crate) mod kinds;
pub(crate) mod notes;
pub(crate) mod page;
mod regressions;
pub(crate) mod requests;
pub(crate) mod review;
mod rules;
mod summary;
pub(crate) mod time_scale;
mod untested;
pub(crate) mod warning_class;

use crate::base::duration::human;
use crate::base::hint::ReplayHint;
use crate::base::identity::BuildIdentity;
use crate::base::text::{Paint, count, grouped};
use crate::engine::campaign::{Findings, Stuck};
use crate::engine::refusal::RefusedSeeds;
use crate::report::conclusion::Conclusion;
use crate::run::rerun::{Difference, Mismatch, Origin};
use seedfast_harness::reporting::{mismatch_advice, seeding_obstacle};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::PathBuf;

/// The paths of written bundles, by their keys.
pub(crate) type Saved = BTreeMap<String, PathBuf>;

/// Formats the whole result. `is_verbose` puts all counters in the place of the summary, and adds the last events.
pub(crate) fn text(conclusion: &Conclusion, is_verbose: bool, paint: Paint) -> String {
    let mut text = match is_verbose {
        true => {
            counters::text(conclusion, paint)
                + &requests::details(conclusion, paint)
                + &evidence::paragraphs(&conclusion.warnings(), conclusion.noun(), paint)
        }
        false => summary::text(conclusion, paint),
    };
    text += &failures(conclusion, is_verbose, paint);
    text.extend(conclusion.missing.names.iter().map(|what| format!("{}  {what}\n", paint.bad("MISSING"))));
    text + &conclusion.last_line(paint)
}

/// Formats the warnings and the failures, for where the summary has no place: beside JSON, and in a test's panic.
pub(crate) fn problems(conclusion: &Conclusion) -> String {
    evidence::paragraphs(&conclusion.warnings(), conclusion.noun(), Paint(false))
        + &failures(conclusion, false, Paint(false))
}

fn failures(conclusion: &Conclusion, is_verbose: bool, paint: Paint) -> String {
    let mut text = review::text(conclusion, is_verbose, paint) + &irregular_seeds(conclusion, paint);
    for (_, signature) in conclusion.findings.new_kinds() {
        text += &failure::report(conclusion, signature, paint);
        let has_details = is_verbose && conclusion.findings.test_finding(signature).is_none();
        text.extend(has_details.then(|| failure::details(conclusion, signature, paint)));
    }
    text + &kinds::text(conclusion, paint)
}

/// Formats the regressions that failed, and the seeds that were refused, differed when run again, or did not end.
fn irregular_seeds(conclusion: &Conclusion, paint: Paint) -> String {
    let Conclusion { findings, refusals, .. } = conclusion;
    let again = conclusion.hint();
    let mut text = String::new();
    text.extend(
        conclusion
            .failed_regressions()
            .map(|(tried, failure)| regressions::report(conclusion, tried, failure, paint)),
    );
    for (scenario, seeds) in &refusals.0 {
        text.push_str(&refused(scenario, seeds, paint, again));
    }
    for (scenario, tally) in &findings.scenarios {
        let mut of_scenario = findings.mismatches.iter().filter(|one| one.scenario == *scenario);
        let Some(first) = of_scenario.next() else { continue };
        text.push_str(&mismatch(first, paint, again));
        let others: Vec<u64> = of_scenario.take(OTHERS).map(|one| one.seed).collect();
        if !others.is_empty() {
            let others = with_more(&others, tally.rerun_mismatches - 1, again.noun());
            let _ = writeln!(text, "  two runs of {others} differed too");
        }
        text.push('\n');
    }
    if let Some(stuck) = &findings.stuck {
        text.push_str(&self::stuck(stuck, paint, again));
    }
    text
}

/// Maximum number of further seeds that are listed for each kind of failure.
const OTHERS: usize = 2;
/// Maximum number of kinds in the last line. The list above it has all.
const KINDS_IN_VERDICT: usize = 10;

/// Lists some seeds, and how many more there are of `all`: `seeds 7, 8 and 998 more`.
fn with_more(seeds: &[u64], all: u64, noun: &str) -> String {
    let named: Vec<String> = seeds.iter().map(u64::to_string).collect();
    let noun = if all == 1 { noun.to_owned() } else { format!("{noun}s") };
    match all.saturating_sub(seeds.len() as u64) {
        0 => format!("{noun} {}", named.join(", ")),
        more => format!("{noun} {} and {} more", named.join(", "), grouped(more)),
    }
}

/// Formats the command that replays a seed, and the build that is needed.
fn how_to_replay(scenario: &str, seed: u64, paint: Paint, again: ReplayHint<'_>) -> String {
    let mut text = format!("  replay it    {}\n", paint.bold(&again.command(scenario, seed)));
    if let Some(checkout) = BuildIdentity::current().checkout() {
        let _ = writeln!(text, "  built from   {checkout}");
    }
    text
}

/// Returns the usual causes of differences between two runs.
pub(crate) fn suspects(origin: Option<Origin>) -> String {
    const USUAL: &str =
        "thread_rng, the order of a HashMap, Instant::now, an address, a static, the environment";
    const UNSEEDED: &str = "statics, addresses, threads and files,\n  and thus not fastrand, ahash, hashbrown's default hasher \
        or tokio::select! outside a `TokioNode` (docs/protocols/libraries.md)";
    let seeded = match seeding_obstacle() {
        Some(obstacle) => {
            format!("rand, getrandom, HashMap, Instant and SystemTime are not seeded here: {obstacle};\n  seeding also cannot cover")
        }
        None => "in a `Protocol`, rand, getrandom, HashMap, Instant and SystemTime follow the seed, unless an old program \
                 lacks that;\n  seeding cannot cover"
            .to_owned(),
    };
    let (what, remedy) = match origin {
        Some(Origin::Process) => (
            "something in the process uses randomness, a clock or state of its own",
            "use the entropy of `Start` and the times of the turns instead",
        ),
        Some(Origin::Client) => (
            "that event is a client's, so it is the scene that differs, which simulates the clients",
            "use the entropy of the client's `Start`, or draw random numbers from the seed",
        ),
        Some(Origin::Judge) => (
            "that event is the verdict, so it is the scene that differs, which judges the run",
            "judge only by the observations of this run",
        ),
        None => (
            "a process or the scene uses randomness, a clock or state of its own",
            "use the entropy of `Start`, or draw random numbers from the seed",
        ),
    };
    format!("  {what};\n  common causes: {USUAL};\n  {remedy}\n  {seeded} {UNSEEDED}\n{}", mismatch_advice())
}

/// Formats the first event that differs, with both versions of it and the event before it.
pub(crate) fn difference(difference: &Difference, paint: Paint) -> String {
    let Difference { offset, event, last, before, first, second, sides, .. } = difference;
    let offset =
        offset.map_or_else(String::new, |offset| format!(" (byte {} of the trace)", grouped(offset)));
    let number = grouped(*event);
    let mut text = if event == last {
        format!("  the first event that differs is number {number}{offset}:\n")
    } else {
        format!("  the first event that differs is one of numbers {number} to {}{offset}:\n", grouped(*last))
    };
    if let Some(before) = before {
        let _ = writeln!(text, "    {}", paint.dim(&format!("both    {before}")));
    }
    let [one, other] = sides;
    let _ = writeln!(text, "    {one:<6}  {first}\n    {other:<6}  {second}");
    text
}

/// Formats two runs that differed, with both versions of the first event that differs.
pub(crate) fn mismatch(mismatch: &Mismatch, paint: Paint, again: ReplayHint<'_>) -> String {
    let Mismatch { scenario, seed, between, difference } = mismatch;
    let noun = again.noun();
    let mut text = format!(
        "{}  {scenario}, {noun} {seed}: two runs of one {noun} differed\n\n  {between}\n",
        paint.bad("NOT THE SAME")
    );
    match difference {
        Some(difference) => text.push_str(&self::difference(difference, paint)),
        None => {
            text.push_str("  no further pair of runs differed, so the first event that differs is unknown\n")
        }
    }
    let origin = difference.as_ref().and_then(|difference| difference.origin);
    let _ = writeln!(text, "\n{}", suspects(origin));
    let _ = writeln!(text, "  reproduce it   {}", paint.bold(&again.check(scenario, *seed)));
    text
}

/// Formats the seeds of a scenario that could not be run.
pub(crate) fn refused(scenario: &str, seeds: &RefusedSeeds, paint: Paint, again: ReplayHint<'_>) -> String {
    let examples: Vec<u64> = seeds.examples.iter().map(|example| example.seed).collect();
    let mut text = format!(
        "{}  {scenario}, {}\n\n",
        paint.bad("REFUSED"),
        with_more(&examples, seeds.seeds, again.noun())
    );
    for example in &seeds.examples {
        let _ = writeln!(text, "  {}", example.why);
    }
    format!("{text}\n{}\n", how_to_replay(scenario, examples[0], paint, again))
}

/// Formats a seed that did not end.
pub(crate) fn stuck(stuck: &Stuck, paint: Paint, again: ReplayHint<'_>) -> String {
    let (scenario, noun, seed) = (stuck.scenario.name(), again.noun(), stuck.seed);
    let option = if matches!(again, ReplayHint::Test(_)) { "`Check::watchdog`" } else { "--watchdog TIME" };
    let cause = match crate::run::executor::busiest(stuck.scenario, seed) {
        Some(node) => {
            format!("of which {node} took the most; `replay --verbose` shows the events until then")
        }
        None => "so it is slow, or a turn loops forever".to_owned(),
    };
    format!(
        "{}  {scenario}, {noun} {seed}\n\n  it has been running for {}, {cause}\n  ({option} sets a longer limit)\n\n{}\n",
        paint.bad("STUCK"),
        human(stuck.after.as_nanos()),
        how_to_replay(scenario, seed, paint, again)
    )
}

/// Formats a panic that did not come from a process.
pub(crate) fn harness_panic(at: Option<(&'static str, u64)>, message: &str, again: ReplayHint<'_>) -> String {
    let line = match at {
        Some((scenario, seed)) => {
            let (line, noun) = (again.command(scenario, seed), again.noun());
            format!(" while it ran scenario `{scenario}`, {noun} {seed}:\n  {line}\n")
        }
        None => "\n".to_owned(),
    };
    format!("the harness panicked ({message}){line}")
}

/// Words what seeds without a new failure have shown.
fn claim(findings: &Findings) -> String {
    match findings.total.known.seeds {
        0 => "no invariant broken".to_owned(),
        known => format!("no new failure ({} known)", grouped(known)),
    }
}

/// Formats the last line, which is the verdict.
pub(crate) fn verdict(findings: &Findings, noun: &str, paint: Paint) -> String {
    let Findings { total, stuck, .. } = findings;
    let seeds = count(total.seeds, noun);
    let mut kinds: Vec<String> =
        findings.new_kinds().map(|((scenario, kind), _)| format!("{kind} in {scenario}")).collect();
    if findings.new_kinds().any(|(_, signature)| findings.test_finding(signature).is_some()) {
        kinds = vec![count(kinds.len() as u64, "finding")];
    }
    if kinds.len() > KINDS_IN_VERDICT {
        let more = kinds.split_off(KINDS_IN_VERDICT).len();
        kinds.push(format!("and {more} more"));
    }
    let claim = claim(findings);
    // A seed that does not end is not among those that were counted.
    let stuck = stuck
        .as_ref()
        .map(|stuck| format!("{noun} {} of {} does not end", stuck.seed, stuck.scenario.name()));
    match (total.rerun_mismatches, total.new_failures(), stuck) {
        (0, 0, None) => format!("{}  {seeds}, {claim}\n", paint.good("HELD")),
        (0, 0, Some(stuck)) => {
            let others = if total.seeds == 0 { String::new() } else { format!("; {claim} in {seeds}") };
            format!("{}  {stuck}{others}\n", paint.bad("BROKEN"))
        }
        (0, broken, stuck) => {
            let stuck = stuck.map_or_else(String::new, |stuck| format!("; {stuck}"));
            let broken = grouped(broken);
            format!("{}  {broken} of {seeds}: {}{stuck}\n", paint.bad("BROKEN"), kinds.join(", "))
        }
        (different, broken, stuck) => format!(
            "{}  {} of {seeds} gave different bytes when run again, {} broke an invariant{}\n",
            paint.bad("NOT THE SAME"),
            grouped(different),
            grouped(broken),
            stuck.map_or_else(String::new, |stuck| format!("; {stuck}"))
        ),
    }
}
