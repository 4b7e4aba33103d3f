//! All counters of a campaign, for `--verbose`: its tables of effects, probes and scenarios.

use super::evidence;
use crate::base::duration::human;
use crate::base::text::{Paint, count, grouped, percent, rate};
use crate::engine::campaign::Findings;
use crate::engine::tally::{Frequency, Tally};
use crate::report::conclusion::Conclusion;
use seedfast_sim::Probe;
use seedfast_sim::sorting::SharedSort;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// Formats the tables of a campaign.
pub(super) fn text(conclusion: &Conclusion, paint: Paint) -> String {
    let Findings { total, scenarios, unreached, wall, .. } = &conclusion.findings;
    let mut text = String::new();
    histogram(&mut text, "what happened, by effect", &total.effects, conclusion, paint);
    histogram(&mut text, "probes reached", &total.probes, conclusion, paint);
    match &conclusion.coverage {
        // A small scope is not meant to reach every probe.
        Some(coverage) => text.push_str(&coverage.statement(paint)),
        None => not_reached(&mut text, unreached, paint),
    }
    if scenarios.len() > 1 {
        per_scenario(&mut text, scenarios, paint);
    }
    for (scenario, examined) in conclusion.passes() {
        let of = if scenarios.len() > 1 { format!(" in {scenario}") } else { String::new() };
        text += &evidence::table(&format!("what was checked{of}"), examined, conclusion.noun(), paint);
    }
    text.extend(super::costs::lines(conclusion, usize::MAX, paint).into_iter().map(|line| line + "\n"));
    if let Some(curve) = &conclusion.behaviours {
        let _ = writeln!(text, "  behaviours: {}", super::behaviours::sentence(curve));
    }
    for line in super::time_scale::of_campaign(conclusion) {
        let _ = writeln!(text, "  time scale: {line}");
    }
    for line in super::canaries::lines(conclusion) {
        let _ = writeln!(text, "  canaries: {line}");
    }
    for line in super::untested::lines(conclusion) {
        let _ = writeln!(text, "  not tested: {line}");
    }
    for line in super::notes::of_campaign(conclusion) {
        let _ = writeln!(text, "  note: {line}");
    }
    let _ = writeln!(text, "  {}", super::summary::extent(conclusion));
    let _ = writeln!(
        text,
        "  {}, {} delivered; {} {}s a second, {} times real time\n",
        count(total.events, "event"),
        count(total.delivered, "message"),
        rate(total.seeds as f64 / wall.as_secs_f64().max(0.001)),
        conclusion.noun(),
        grouped(total.sim_nanos / wall.as_nanos().max(1))
    );
    text
}

/// Appends a table of what happened, with the number of seeds and of occurrences, the most frequent first.
fn histogram(
    text: &mut String,
    title: &str,
    rows: &BTreeMap<String, Frequency>,
    conclusion: &Conclusion,
    paint: Paint,
) {
    if rows.is_empty() {
        return;
    }
    let mut rows: Vec<(&String, &Frequency)> = rows.iter().collect();
    rows.shared_sort_by_key(|(name, frequency)| (std::cmp::Reverse(frequency.seeds), *name));
    let names = rows.iter().map(|(name, _)| name.chars().count()).max().unwrap_or(0).max(title.len());
    let title = format!("{title:names$}");
    let head = format!("{:>12} {:>8}  {:>13}", format!("{}s", conclusion.noun()), "", "times");
    let _ = writeln!(text, "  {}{}", paint.bold(&title), paint.dim(&head));
    for (name, Frequency { times, seeds: in_seeds }) in rows {
        let _ = writeln!(
            text,
            "  {name:names$}{:>12} {:>8}  {:>13}",
            grouped(*in_seeds),
            percent(*in_seeds, conclusion.findings.total.seeds),
            grouped(*times)
        );
    }
    text.push('\n');
}

fn not_reached(text: &mut String, unreached: &[Probe], paint: Paint) {
    if unreached.is_empty() {
        return;
    }
    let title = format!("{} not reached", count(unreached.len() as u64, "probe"));
    let _ = writeln!(text, "  {}", paint.bold(&title));
    let names = unreached.iter().map(|probe| probe.name.len()).max().unwrap_or(0);
    for Probe { name, meaning } in unreached {
        let _ = writeln!(text, "  {name:names$}  {}", paint.dim(meaning));
    }
    text.push('\n');
}

fn per_scenario(text: &mut String, scenarios: &[(&'static str, Tally)], paint: Paint) {
    let names = scenarios.iter().map(|(name, _)| name.len()).max().unwrap_or(0).max("scenario".len());
    let title = format!("{:names$}", "scenario");
    let head = format!("{:>12}  {:>8}  {:>14}  {:>14}", "seeds", "failures", "events", "simulated");
    let _ = writeln!(text, "  {}{}", paint.bold(&title), paint.dim(&head));
    for (name, tally) in scenarios {
        let _ = writeln!(
            text,
            "  {name:names$}{:>12}  {:>8}  {:>14}  {:>14}",
            grouped(tally.seeds),
            grouped(tally.failures),
            grouped(tally.events),
            human(tally.sim_nanos)
        );
    }
    text.push('\n');
}
