//! A campaign on one screen: what ran, which faults struck, what was checked, and the warnings.

use super::conclusion::Conclusion;
use super::{
    behaviours, canaries, costs, effects, evidence, notes, regressions, requests, rules, time_scale, untested,
};
use crate::base::duration::human;
use crate::base::text::{Paint, clipped, count, grouped, wrapped};
use crate::engine::campaign::Findings;
use seedfast_sim::sorting::SharedSort;

/// Maximum number of lines. With the opening, the progress of a default run and the verdict, there are 25.
const SUMMARY_LINES: usize = 19;
/// Maximum numbers of lines of its parts. The evidence gets what they leave.
const FAULT_LINES: usize = 3;
const UNREACHED_LINES: usize = 2;
/// Further lines of warnings lengthen the summary, because each has a line that the user may need.
const WARNING_LINES: usize = 7;
/// Maximum number of further lines for the costs and sizes of protocols.
const COST_LINES: usize = 5;
/// Maximum number of further lines for their time scales.
const SCALE_LINES: usize = 3;
/// Maximum number of further lines for their canaries, and for what they leave untested.
const UNTESTED_LINES: usize = 6;
/// Maximum number of characters of a row.
const WIDTH: usize = 200;

pub(super) fn labelled(label: &str, rows: Vec<String>, paint: Paint) -> Vec<String> {
    let line = |(index, row): (usize, &String)| {
        let label = format!("{:13}", if index == 0 { label } else { "" });
        format!("  {}{}", paint.bold(&label), clipped(row, WIDTH))
    };
    rows.iter().enumerate().map(line).collect()
}

/// Describes how much was run.
pub(super) fn extent(conclusion: &Conclusion) -> String {
    let total = &conclusion.findings.total;
    let noun = conclusion.noun();
    let again = match (total.rerun_checked, total.rerun_mismatches) {
        (0, _) => format!("no {noun} was run twice"),
        (checked, 0) => format!("{} run twice, byte for byte the same", grouped(checked)),
        (checked, different) => format!("{} run twice, {} differed", grouped(checked), grouped(different)),
    };
    format!(
        "{} {}, {} simulated; {again}",
        count(total.seeds, noun),
        conclusion.effort,
        human(total.sim_nanos)
    )
}

/// Formats the summary. Before the report of a failure, it has only the extent and the warnings of other scenarios.
pub(super) fn text(conclusion: &Conclusion, paint: Paint) -> String {
    let mut lines = labelled("ran", vec![extent(conclusion)], paint);
    lines.extend(labelled(
        "regressions",
        Vec::from_iter(regressions::counts(&conclusion.regressions)),
        paint,
    ));
    let warnings = evidence::brief_warnings(&conclusion.warnings(), conclusion.noun(), paint);
    let has_held = conclusion.has_held();
    let of_requests = requests::census(conclusion);
    if of_requests.is_some() {
        let rows = requests::summary(conclusion, false).into_iter();
        lines.extend(rows.flat_map(|(label, rows)| labelled(label, rows, paint)));
    } else if let Some(coverage) = &conclusion.coverage {
        match has_held {
            true => lines.extend(labelled("covered", vec![coverage.claim(), coverage.scope()], paint)),
            false => lines = labelled("covered", vec![coverage.claim()], paint),
        }
    }
    if has_held && of_requests.is_none_or(|census| census.tests == 0) {
        if of_requests.is_none() {
            lines.extend(labelled("faults", faults(conclusion), paint));
        }
        let curve = conclusion.behaviours.iter().map(behaviours::sentence).collect();
        lines.extend(labelled("behaviours", curve, paint));
        let mut unreached = unreached(conclusion);
        let room = SUMMARY_LINES - 1 - lines.len() - unreached.len() - warnings.len().min(WARNING_LINES);
        lines.extend(labelled("checked", checked(conclusion, room), paint));
        lines.extend(labelled("canaries", at_most(UNTESTED_LINES, canaries::lines(conclusion)), paint));
        lines.extend(costs::lines(conclusion, COST_LINES, paint));
        lines.extend(labelled(
            "time scale",
            at_most(SCALE_LINES, time_scale::of_campaign(conclusion)),
            paint,
        ));
        unreached.extend(rules::unreached(conclusion));
        lines.extend(labelled("not reached", unreached, paint));
        lines.extend(labelled("not tested", at_most(UNTESTED_LINES, untested::lines(conclusion)), paint));
        lines.extend(labelled("note", notes::of_campaign(conclusion), paint));
    }
    lines.push(String::new());
    lines.extend(warnings);
    lines.join("\n") + "\n"
}

fn faults(conclusion: &Conclusion) -> Vec<String> {
    let struck =
        effects::by_frequency(&conclusion.findings.total).into_iter().filter(|(_, found)| found.seeds > 0);
    let items = Vec::from_iter(struck.enumerate().map(|(index, (name, found))| match index {
        0 => format!("{name} in {}", count(found.seeds, conclusion.noun())),
        _ => format!("{name} in {}", grouped(found.seeds)),
    }));
    if items.is_empty() {
        return vec!["no effect on a node, a link, a clock or a disk was counted".to_owned()];
    }
    wrapped(&items, FAULT_LINES)
}

fn at_most(limit: usize, mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > limit {
        let omitted = lines.split_off(limit - 1).len();
        lines.push(format!("and {omitted} more, which --verbose lists"));
    }
    lines
}

fn unreached(conclusion: &Conclusion) -> Vec<String> {
    let probes = conclusion.unreached();
    if probes.len() <= UNREACHED_LINES {
        return probes.iter().map(|probe| format!("{}: {}", probe.name, probe.meaning)).collect();
    }
    wrapped(&Vec::from_iter(probes.iter().map(|probe| probe.name.to_owned())), UNREACHED_LINES)
}

/// Lists the evidence in at most `most` lines, which are at least three.
fn checked(conclusion: &Conclusion, most: usize) -> Vec<String> {
    let Findings { scenarios, total, .. } = &conclusion.findings;
    let mut subjects = Vec::new();
    let mut silent = Vec::new();
    for (scenario, tally) in scenarios.iter().filter(|(_, tally)| tally.seeds > 0) {
        let place = conclusion.place(scenario);
        let before = subjects.len();
        subjects
            .extend(evidence::counted(&tally.evidence).map(|(name, subject)| (name, subject, place.clone())));
        silent.extend((subjects.len() == before).then(|| (*scenario).to_owned()));
    }
    subjects.shared_sort_by_key(|(_, subject, _)| !evidence::is_property(subject));

    if let Some(first) = silent.first_mut() {
        first.insert_str(0, "the invariants of ");
    }
    let mut rows = wrapped(&silent, if subjects.is_empty() { most - 1 } else { 1 });
    if subjects.is_empty() {
        let probes = count(total.probes.len() as u64, "probe");
        rows.push(format!(
            "over {} and {}; {probes} reached",
            count(total.events, "event"),
            count(total.delivered, "message")
        ));
    }
    let mut spare = (most - rows.len()).saturating_sub(subjects.len());
    for (name, subject, place) in subjects {
        rows.push(format!("{name}{place}: {}", evidence::counts(subject)));
        if let Some((_, line)) = subject.example().filter(|_| spare > 0) {
            rows.push(format!("  such as {line}"));
            spare -= 1;
        }
    }
    if rows.len() > most {
        let omitted = rows.split_off(most - 1).len();
        rows.push(format!("and {omitted} more, which --verbose lists"));
    }
    rows
}
