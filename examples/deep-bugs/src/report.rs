//! Prints the table, and the geometric means of the ratios between rates.

use crate::measure::FindCount;
use crate::subjects::BenchSubject;

/// After no find, the expected number of finds is below this with a confidence of 95 %.
const POISSON_LIMIT: f64 = 3.0;

/// The finds with which a miss enters a mean, on either side. An upper limit would favour the side that has missed.
const FINDS_OF_A_MISS: f64 = 0.5;

pub struct SubjectRow {
    pub subject: BenchSubject,
    pub here: FindCount,
    pub earlier: Option<FindCount>,
}

pub fn print_header(against: Option<&str>) {
    let columns = format!("{:>8} {:>5} {:>7} {:>9} {:>9}", "seeds", "finds", "CPU s", "finds/s", "events/s");
    let earlier = against.map(|commit| format!(" | {columns} | ratio to {commit}")).unwrap_or_default();
    println!("{:<42} {columns}{earlier}", "subject (* is set aside)");
}

pub fn print_row(row: &SubjectRow, is_verbose: bool) {
    let name = row.subject.name() + if row.subject.is_set_aside { " *" } else { "" };
    let earlier = row
        .earlier
        .as_ref()
        .map(|earlier| format!(" | {} | {}", cells(earlier), mean_ratio(&[(&row.here, earlier)])));
    println!("{name:<42} {}{}", cells(&row.here), earlier.unwrap_or_default());
    if let Some((seed, violation)) = &row.here.first
        && (is_verbose || row.subject.is_control())
    {
        println!("    seed {seed}: {}", violation.lines().next().unwrap_or_default());
    }
}

fn cells(count: &FindCount) -> String {
    let FindCount { seeds, finds, cpu_seconds, .. } = count;
    let rate = format!("{}{:.2}", if *finds == 0 { "<" } else { "" }, rate_or_limit(count));
    let speed = match count.events {
        0 => "-".to_owned(),
        events => format!("{:.0}", events as f64 / cpu_seconds),
    };
    format!("{seeds:>8} {finds:>5} {cpu_seconds:>7.2} {rate:>9} {speed:>9}")
}

fn rate_or_limit(count: &FindCount) -> f64 {
    if count.finds == 0 { POISSON_LIMIT / count.cpu_seconds } else { count.rate() }
}

/// Formats the geometric mean of the ratios. A pair without any find has no ratio.
fn mean_ratio(pairs: &[(&FindCount, &FindCount)]) -> String {
    let found: Vec<_> = pairs.iter().filter(|(ours, theirs)| ours.finds + theirs.finds > 0).collect();
    if found.is_empty() {
        return "-".to_owned();
    }
    let rate = |count: &FindCount| count.rate().max(FINDS_OF_A_MISS / count.cpu_seconds);
    let sum: f64 = found.iter().map(|(ours, theirs)| (rate(ours) / rate(theirs)).ln()).sum();
    let sign = if found.iter().any(|(ours, theirs)| ours.finds.min(theirs.finds) == 0) { "~" } else { "" };
    format!("{sign}{:.2}", (sum / found.len() as f64).exp())
}

pub fn print_means(rows: &[SubjectRow]) {
    let bugs = || rows.iter().filter(|row| !row.subject.is_control());
    let print_against_commit = |title: &str, is_included: &dyn Fn(&BenchSubject) -> bool| {
        let rows = bugs().filter(|row| is_included(&row.subject));
        print_mean(title, rows.filter_map(|row| Some((&row.here, row.earlier.as_ref()?))).collect());
    };
    let mut families: Vec<_> = bugs().map(|row| row.subject.family).collect();
    families.dedup();
    for family in families {
        print_against_commit(family, &|subject| subject.family == family);
    }
    print_against_commit("all", &|_| true);
    print_against_commit("set aside", &|subject| subject.is_set_aside);
    for baseline in ["naive", "turmoil", "moonpool"] {
        let pairs = bugs().filter(|row| row.subject.family == baseline).filter_map(|theirs| {
            let name = format!("ported-raft/{}", theirs.subject.variant);
            Some((&bugs().find(|row| row.subject.name() == name)?.here, &theirs.here))
        });
        print_mean(&format!("ported-raft against {baseline}"), pairs.collect());
    }
}

fn print_mean(title: &str, pairs: Vec<(&FindCount, &FindCount)>) {
    if pairs.is_empty() {
        return;
    }
    let found_by = |sides| -> Vec<_> {
        pairs.iter().copied().filter(|(ours, theirs)| (ours.finds > 0, theirs.finds > 0) == sides).collect()
    };
    let both = found_by((true, true));
    println!(
        "{title}: geometric mean {}; {} found by both (mean {}), {} only here, {} only there, {} by neither",
        mean_ratio(&pairs),
        both.len(),
        mean_ratio(&both),
        found_by((true, false)).len(),
        found_by((false, true)).len(),
        found_by((false, false)).len(),
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_miss_counts_alike_on_both_sides() {
        let [none, few, many] =
            [0, 3, 12].map(|finds| FindCount { finds, cpu_seconds: 2.0, ..FindCount::default() });
        assert_eq!(mean_ratio(&[(&many, &few), (&few, &few), (&none, &none)]), "2.00");
        assert_eq!(mean_ratio(&[(&many, &none)]), "~24.00");
        assert_eq!(mean_ratio(&[(&none, &many)]), "~0.04");
        assert_eq!(mean_ratio(&[(&many, &none), (&none, &many)]), "~1.00");
        assert_eq!(mean_ratio(&[(&none, &none)]), "-");
    }
}
