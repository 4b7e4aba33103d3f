//! The `merge` command: adds up the findings of a campaign's parts, wherever these ran, and reports missing parts.
//!
//! Parts must be disjoint: a seed that two of them ran would count twice, so it is refused. They must come from one
//! build, because sums over two builds describe neither of them.

use crate::base::duration::human;
use crate::base::seeds::{SeedRange, Shard};
use crate::base::text::{Console, count};
use crate::base::user_error::UserError;
use crate::base::{identity, names};
use crate::commands::state::{FILE, SavedCampaign};
use crate::engine::behaviours::{BehaviourCurve, CurvePart};
use crate::engine::campaign::{Findings, Sums};
use crate::engine::collect::MISMATCHES;
use crate::engine::refusal::Refusals;
use crate::engine::regressions::{RegressionResult, TriedRegression};
use crate::engine::tally::Tally;
use crate::explore::coverage::ScheduleCoverage;
use crate::investigation::pictures::{FinishedSeeds, Illustrator};
use crate::investigation::stored::StoredReports;
use crate::options::commands::{Merge, WATCHDOG};
use crate::report::conclusion::Conclusion;
use crate::report::json;
use crate::report::warning_class::Strictness;
use crate::report::{self, Saved};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{BTreeMap, BTreeSet, Probe, Scenario};
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Maximum number of missing parts that are listed.
const MAX_LISTED: usize = 8;

/// One part of a campaign.
pub(crate) struct CampaignPart {
    pub(crate) directory: PathBuf,
    pub(crate) kept: SavedCampaign,
}

/// The merged parts.
pub(crate) struct Merged {
    pub(crate) conclusion: Conclusion,
    pub(crate) parts: Vec<CampaignPart>,
    /// Total duration of all parts; the findings contain that of the longest one.
    pub(crate) work: Duration,
}

/// Merges parts and returns the exit code: that of `run`, or 2 if nothing broke but something is missing.
pub(crate) fn merge(
    scenarios: &[&'static dyn Scenario],
    options: &Merge,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    options.ci.begin()?;
    let mut merged = add_up(scenarios, parts(&options.directories)?)?;
    merged.conclusion.saved = bundles(&merged);
    add_reports(&mut merged, console);
    let is_complete = merged.conclusion.missing.names.is_empty();
    let is_lacking = merged.conclusion.has_held() && !is_complete && !options.partial;
    let has_shards = merged.parts.iter().any(|part| part.kept.span().shard != Shard::WHOLE);
    let has_seeds = merged.conclusion.findings.total.seeds > 0;
    // Shards leave the warnings that they can have by chance to the sum of all.
    let is_strict = options.ci.strict || (has_shards && is_complete);
    merged.conclusion.strictness = if is_strict { Strictness::Strict } else { Strictness::Campaign };
    if !has_seeds {
        merged.conclusion.warn_of_no_seeds("allow the parts more time with --for");
    }
    merged.conclusion.missing.is_lacking = is_lacking;
    let conclusion = &merged.conclusion;
    let code = if is_lacking { 2 } else { conclusion.exit_code() };
    if options.json {
        console.note(&report::problems(conclusion));
        console.print_json(&json::line(conclusion, json_fields(&merged, code)))?;
    } else {
        let text = report::text(conclusion, options.ci.verbose, console.paint());
        console.print(&format!("{}\n{}\n\n{text}", identity::banner(), opening(&merged)))?;
    }
    let absent = if code == 2 && !options.partial { conclusion.missing.names.as_slice() } else { &[] };
    let first = &merged.parts[0].kept;
    let seeds =
        FinishedSeeds { scenarios: first.scenarios.clone(), span: first.span(), count: first.sums.seeds };
    let illustrator = Illustrator { known: scenarios, seeds, watchdog: WATCHDOG };
    options.ci.write(conclusion, &illustrator, absent, options.json, console)?;
    console.note(&conclusion.error().unwrap_or_default());
    if is_lacking {
        console.note(
            "error: nothing broke, but parts of the campaign are missing; run them, or accept the present parts with \
             --partial\n",
        );
    }
    Ok(code)
}

/// Returns the fields that the object of `run` lacks.
fn json_fields(merged: &Merged, exit_code: u8) -> Value {
    json!({
        "exit_code": exit_code,
        "work_seconds": merged.work.as_secs_f64(),
        "missing": merged.conclusion.missing.names,
        "parts": merged.parts.iter().map(|part| {
            let (kept, span) = (&part.kept, part.kept.span());
            json!({
                "directory": part.directory,
                "shard": span.shard.to_string(),
                "first_seed": span.first,
                "end_seed": json::end(span),
                "seeds": kept.sums.seeds,
                "complete": kept.is_complete,
                "wall_seconds": kept.wall().as_secs_f64(),
            })
        }).collect::<Vec<_>>(),
        "build": merged.parts.first().map(|part| &part.kept.build),
    })
}

/// Adds what the parts have saved for their reports. The verdict does not depend on it.
fn add_reports(merged: &mut Merged, console: &mut Console<'_>) {
    let Conclusion { findings, investigations, .. } = &mut merged.conclusion;
    for CampaignPart { directory, kept } in &merged.parts {
        let traces = kept.sums.tallies.iter().map(|tally| tally.trace_hash).fold(0, u128::wrapping_add);
        let stored = StoredReports::read(directory, traces).unwrap_or_else(|problem| {
            console.note(&format!("warning: {problem}\n"));
            StoredReports::default()
        });
        investigations.extend(stored.failures);
        let unreached =
            stored.unreached.iter().filter(|(name, _)| !findings.total.probes.contains_key(*name));
        findings.unreached.extend(
            unreached.map(|(name, meaning)| Probe { name: names::kept(name), meaning: names::kept(meaning) }),
        );
    }
    findings.unreached.shared_sort();
    findings.unreached.dedup();
}

/// Reads the parts: each directory is a part, or contains directories that are.
fn parts(directories: &[PathBuf]) -> Result<Vec<CampaignPart>, UserError> {
    let mut parts = Vec::new();
    for directory in directories {
        if let Some(kept) = SavedCampaign::read(directory)? {
            parts.push(CampaignPart { directory: directory.clone(), kept });
            continue;
        }
        let mut below: Vec<PathBuf> =
            fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()).collect();
        below.shared_sort();
        let before = parts.len();
        for directory in below {
            if let Some(kept) = SavedCampaign::read(&directory)? {
                parts.push(CampaignPart { directory, kept });
            }
        }
        if parts.len() == before {
            return Err(UserError::new(format!(
                "there is no {FILE} in {} nor in a directory right below it; parts write one with: run --shard I/N \
                 --out DIR",
                directory.display()
            )));
        }
    }
    parts.shared_sort_by(|a, b| key(&a.kept).cmp(&key(&b.kept)).then_with(|| a.directory.cmp(&b.directory)));
    Ok(parts)
}

/// Returns the fields that the parts of one campaign have in common, and the part's number.
fn key(kept: &SavedCampaign) -> (&[String], u64, u64, u64, u64) {
    (&kept.scenarios, kept.first, kept.end, kept.shard.1, kept.shard.0)
}

/// Adds up the parts.
///
/// # Errors
/// If two parts are of different builds, or ran the same seed.
fn add_up(scenarios: &[&'static dyn Scenario], parts: Vec<CampaignPart>) -> Result<Merged, UserError> {
    let first = parts.first().expect("at least one directory was named, and it had a part");
    for (index, part) in parts.iter().enumerate() {
        let mut differences = first.kept.build.differences(&part.kept.build);
        differences.extend(part.kept.differing_inputs(&first.kept));
        if !differences.is_empty() {
            return Err(UserError::new(format!(
                "{} and {} are of different builds ({}); merge those of one build",
                part.directory.display(),
                first.directory.display(),
                differences.join("; ")
            )));
        }
        same_exploration(first, part)?;
        parts[..index].iter().try_for_each(|earlier| disjoint(earlier, part))?;
    }
    let mut names: Vec<&'static str> = Vec::new();
    let (mut sums, mut refusals) = (Sums::default(), Refusals::default());
    let (mut stuck, mut work, mut longest) = (None, Duration::ZERO, Duration::ZERO);
    for part in &parts {
        let kept = &part.kept;
        for (name, tally) in kept.scenarios.iter().zip(&kept.sums.tallies) {
            let place = names.iter().position(|known| known == name).unwrap_or_else(|| {
                names.push(names::kept(name));
                sums.tallies.push(Tally::default());
                names.len() - 1
            });
            sums.tallies[place].merge(tally);
        }
        kept.sums.signatures.values().for_each(|signature| sums.add_failures(signature.clone()));
        kept.refusals.0.iter().for_each(|(scenario, refused)| refusals.add(scenario, refused.clone()));
        sums.mismatches.extend(kept.sums.mismatches.iter().cloned());
        if kept.stuck.is_some() {
            let here = kept.stuck(scenarios).ok_or_else(|| {
                UserError::new(format!(
                    "a seed in {} did not end, and its scenario is not one of this program; merge with the program \
                     that ran it, and with any secret --set of that run",
                    part.directory.display()
                ))
            })?;
            stuck = stuck.or(Some(here));
        }
        work += kept.wall();
        longest = longest.max(kept.wall());
    }
    let mut of_each = BTreeMap::<_, u64>::new();
    sums.mismatches.shared_sort_by_key(|mismatch| mismatch.seed);
    sums.mismatches.retain(|mismatch| {
        let kept = of_each.entry(mismatch.scenario).or_default();
        *kept += 1;
        *kept <= MISMATCHES
    });
    let run: Vec<_> = scenarios.iter().copied().filter(|one| names.contains(&one.name())).collect();
    let findings = Findings::of(&names, sums, stuck, longest).with_unreached(&run);
    let effort = format!("in {} ({} together)", count(parts.len() as u64, "part"), human(work.as_nanos()));
    let mut conclusion = Conclusion::new(findings, refusals, effort);
    conclusion.add_regressions(regressions(&parts));
    conclusion.behaviours = curve(&parts);
    let mut missing = missing(&parts);
    if let Some(census) = &first.kept.explored {
        let mut coverage = ScheduleCoverage::none(census);
        for CampaignPart { directory, kept } in &parts {
            coverage.add(kept.span().shard, kept.sums.seeds);
            let mut named = conclusion.named_runs();
            named.retain(|number| number % kept.shard.1 == kept.shard.0);
            coverage.find_bundles(directory, names[0], &named);
        }
        missing.extend(coverage.uncounted().filter(|_| conclusion.has_held()));
        conclusion.coverage = Some(coverage);
    }
    conclusion.missing.names = missing;
    Ok(Merged { conclusion, work, parts })
}

/// Returns the curve of all parts, unless their scenarios differ: the seeds of one say nothing about another.
fn curve(parts: &[CampaignPart]) -> Option<BehaviourCurve> {
    let mut counted = Vec::new();
    for CampaignPart { kept, .. } in parts {
        if kept.scenarios != parts[0].kept.scenarios {
            return None;
        }
        counted.push(CurvePart { behaviours: &kept.behaviours, span: kept.span(), seeds: kept.sums.seeds });
    }
    BehaviourCurve::of(&counted)
}

/// Returns the regressions of all parts, with their bundles where the parts are now.
fn regressions(parts: &[CampaignPart]) -> Vec<TriedRegression> {
    let mut all = Vec::new();
    for CampaignPart { directory, kept } in parts {
        for mut tried in kept.regressions.iter().cloned() {
            if let RegressionResult::Failed(failure) = &mut tried.result {
                failure.bundle =
                    failure.bundle.as_deref().and_then(Path::file_name).map(|name| directory.join(name));
            }
            all.push(tried);
        }
    }
    // Parts that have ranges instead of shards have all tried the same files.
    all.shared_sort_by_key(|tried| (tried.scenario.clone(), tried.file.clone(), tried.failure().is_none()));
    all.dedup_by(|one, other| one.scenario == other.scenario && one.file == other.file);
    all
}

/// Fails if one part is of an exploration and the other is not of the same one, whose numbers mean other runs.
fn same_exploration(one: &CampaignPart, other: &CampaignPart) -> Result<(), UserError> {
    let [here, there] =
        [one, other].map(|part| part.kept.explored.as_ref().map(|census| (census, &part.kept.scenarios)));
    if here == there {
        return Ok(());
    }
    let [here, there] = [one, other].map(|CampaignPart { directory, kept }| {
        format!("{} ({} of {})", directory.display(), kept.command(), kept.scenarios.join(" "))
    });
    Err(UserError::new(format!(
        "{here} and {there} are not parts of one exploration; merge parts with the same flags"
    )))
}

/// Fails if two parts ran the same seed of the same scenario.
fn disjoint(one: &CampaignPart, other: &CampaignPart) -> Result<(), UserError> {
    let (here, there) = (one.directory.display(), other.directory.display());
    if one.kept.scenarios != other.kept.scenarios {
        let shared = one.kept.scenarios.iter().find(|name| other.kept.scenarios.contains(name));
        return shared.map_or(Ok(()), |name| {
            Err(UserError::new(format!(
                "{here} and {there} ran `{name}` among different scenarios, so which of its seeds both ran is \
                 unknown; merge parts of one campaign"
            )))
        });
    }
    let run = |part: &CampaignPart| (part.kept.span(), part.kept.sums.seeds);
    match shared(run(one), run(other)) {
        Some(seed) => Err(UserError::new(format!(
            "{here} (shard {}) and {there} (shard {}) both ran seed {seed}, which must not count twice; leave one of \
             them out",
            one.kept.span().shard,
            other.kept.span().shard
        ))),
        None => Ok(()),
    }
}

/// Returns a seed that both spans contain among the given number of their first seeds.
fn shared(one: (SeedRange, u64), other: (SeedRange, u64)) -> Option<u64> {
    let ends = |(span, seeds): (SeedRange, u64)| {
        let last = span.get(seeds.checked_sub(1)?)?;
        Some((i128::from(span.get(0)?), i128::from(last), i128::from(span.shard.count)))
    };
    let ((low, last, step), (other_low, other_last, other_step)) = (ends(one)?, ends(other)?);
    // The seeds of a shard have the same remainder, so the Chinese remainder theorem applies.
    let (divisor, inverse) = euclid(step, other_step);
    let apart = other_low - low;
    if apart % divisor != 0 {
        return None;
    }
    let period = step / divisor * other_step;
    let turns = (apart / divisor).rem_euclid(other_step / divisor) * inverse.rem_euclid(other_step / divisor);
    let common = low + step * turns.rem_euclid(other_step / divisor);
    let lowest = low.max(other_low);
    let found = lowest + (common - lowest).rem_euclid(period);
    (found <= last.min(other_last)).then_some(found as u64)
}

/// Returns the greatest common divisor of two numbers, and the factor by which the first one gives it modulo the
/// second.
fn euclid(one: i128, other: i128) -> (i128, i128) {
    let (mut left, mut right) = ((one, 1), (other, 0));
    while right.0 != 0 {
        let times = left.0 / right.0;
        (left, right) = (right, (left.0 - times * right.0, left.1 - times * right.1));
    }
    left
}

/// Returns descriptions of the parts that are missing from their campaigns.
fn missing(parts: &[CampaignPart]) -> Vec<String> {
    let mut missing = Vec::new();
    let mut present = BTreeMap::<_, BTreeSet<u64>>::new();
    for part in parts {
        let (scenarios, first, end, shards, index) = key(&part.kept);
        present.entry((scenarios, first, end, shards)).or_default().insert(index);
        if !part.kept.is_complete {
            let why = if part.kept.stuck.is_some() {
                "stopped at a seed that does not end"
            } else {
                "was interrupted"
            };
            missing.push(format!(
                "shard {} in {} {why} after {} of {}",
                part.kept.span().shard,
                part.directory.display(),
                count(part.kept.sums.seeds, part.kept.noun()),
                seeds_of(&part.kept)
            ));
        }
    }
    for ((_, first, end, count), there) in present {
        // An empty shard has nothing to report, and `run` refuses it.
        let absent: Vec<String> = (0..count)
            .map(|index| Shard { index, count })
            .filter(|shard| {
                !there.contains(&shard.index) && !SeedRange { first, end, shard: *shard }.is_empty()
            })
            .map(|shard| shard.to_string())
            .collect();
        match absent.len() {
            0 => {}
            1 => missing.push(format!("shard {}", absent[0])),
            _ => missing.push(format!("shards {}", listed(&absent))),
        }
    }
    missing
}

/// Lists the first shards, and how many more there are.
fn listed(shards: &[String]) -> String {
    match shards.len().saturating_sub(MAX_LISTED) {
        0 => shards.join(", "),
        more => format!("{} and {more} more", shards[..MAX_LISTED].join(", ")),
    }
}

/// Formats the number of seeds that a part was to run, if it is known.
fn seeds_of(kept: &SavedCampaign) -> String {
    if kept.end == u64::MAX {
        "an unlimited number of seeds".to_owned()
    } else {
        count(kept.span().len(), kept.noun())
    }
}

/// Describes what is merged.
fn opening(merged: &Merged) -> String {
    let shards: Vec<String> = merged.parts.iter().map(|part| part.kept.span().shard.to_string()).collect();
    format!(
        "merging {}: shard {} of {}",
        count(merged.parts.len() as u64, "part"),
        listed(&shards),
        count(merged.conclusion.findings.scenarios.len() as u64, "scenario")
    )
}

/// Returns the paths of the bundles that the parts saved and that still exist.
fn bundles(merged: &Merged) -> Saved {
    let mut saved = Saved::new();
    for CampaignPart { directory, kept } in &merged.parts {
        for signature in kept.sums.signatures.values() {
            for failure in signature.examples.iter().chain([&signature.quickest]) {
                let path: &Path = &directory.join(failure.bundle.file_name());
                if path.exists() {
                    saved.insert(failure.bundle.key(), path.to_owned());
                }
            }
        }
    }
    saved
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_in_both_spans_is_found() {
        let mut random = 7_u64;
        let mut draw = |below: u64| {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (random >> 33) % below
        };
        let (mut met, mut disjoint) = (0, 0);
        for _ in 0..20_000 {
            let mut span = || {
                let (first, shards) = (draw(40), draw(9) + 1);
                let span = SeedRange {
                    first,
                    end: first + draw(60) + 1,
                    shard: Shard { index: draw(shards), count: shards },
                };
                (span, draw(span.len() + 1))
            };
            let (one, other) = (span(), span());
            let all = |(span, seeds): (SeedRange, u64)| (0..seeds).map_while(move |index| span.get(index));
            let expected = all(one).find(|seed| all(other).any(|theirs| theirs == *seed));
            assert_eq!(shared(one, other), expected, "{one:?} {other:?}");
            met += u64::from(expected.is_some());
            disjoint += u64::from(expected.is_none());
        }
        assert!(met > 1000 && disjoint > 1000, "{met} {disjoint}");
        let whole = SeedRange { first: 0, end: u64::MAX, shard: Shard { index: 4, count: 7 } };
        assert_eq!(shared((whole, 1 << 60), (whole, 1)), Some(4));
    }
}
