//! `cargo xtask known-bugs --causes`: counts the reports that show the events which `causes.txt` lists for their bugs.

use super::files::DIRECTORY;
use super::search::{BugCampaign, BugEffort, BugSymptom};
use crate::benchmark_files::BenchmarkFile;
use crate::{TaskResult, cannot, failed, shell};
use regex_lite::Regex;
use std::collections::BTreeMap;
use std::path::Path;

/// The directory of the cluster files that only this benchmark has.
pub(super) const FURTHER_FILES: &str = "examples/known-bugs/causes";

struct CauseEvent {
    description: String,
    pattern: String,
}

impl CauseEvent {
    fn regex(&self, value: &str) -> Result<Regex, regex_lite::Error> {
        Regex::new(&self.pattern.replace("{n}", &regex_lite::escape(value)))
    }
}

#[derive(Default)]
struct BugCause {
    seed: u64,
    needed: Vec<CauseEvent>,
    misleading: Vec<CauseEvent>,
}

fn parse(text: &str) -> Result<BTreeMap<String, BugCause>, String> {
    let mut causes = Vec::<(String, BugCause)>::new();
    for (line, number) in text.lines().zip(1..).filter(|(line, _)| !line.is_empty() && !line.starts_with('#'))
    {
        if let (Some((description, pattern)), Some((_, cause))) = (line.split_once(": "), causes.last_mut()) {
            let event = CauseEvent { description: description.to_owned(), pattern: pattern.to_owned() };
            event.regex("0").map_err(|why| format!("line {number}: {why}"))?;
            let events =
                if description.starts_with("not ") { &mut cause.misleading } else { &mut cause.needed };
            events.push(event);
        } else if let Some((name, seed)) = line.split_once(' ')
            && let Ok(seed) = seed.parse::<u32>()
        {
            causes.push((name.to_owned(), BugCause { seed: seed.into(), ..BugCause::default() }));
        } else {
            return Err(format!("line {number}: write `BUG SEED`, and below that `EVENT: REGEX`"));
        }
    }
    Ok(causes.into_iter().collect())
}

fn read() -> TaskResult<BTreeMap<String, BugCause>> {
    let text = shell::read(&shell::root().join(DIRECTORY).join("causes.txt"))?;
    parse(&text).or_else(|why| cannot(format!("{DIRECTORY}/causes.txt, {why}")))
}

/// Returns the fewest events that get no line, if each line shows at most one. `value` is what `{n}` stands for.
fn missing<'a>(events: &'a [CauseEvent], lines: &[&str], value: &str) -> Vec<&'a str> {
    let [event, later @ ..] = events else { return Vec::new() };
    let regex = event.regex(value).expect("it was checked when it was read");
    let choices = lines.iter().enumerate().filter_map(|(index, line)| {
        let value = regex.captures(line)?.name("n").map_or(value, |bound| bound.as_str());
        Some(missing(later, &[&lines[..index], &lines[index + 1..]].concat(), value))
    });
    choices
        .min_by_key(Vec::len)
        .unwrap_or_else(|| [vec![&*event.description], missing(later, lines, value)].concat())
}

impl BugCause {
    fn defects_of(&self, report: &str) -> Vec<&str> {
        let mut defects = missing(&self.needed, &report.lines().collect::<Vec<_>>(), "0");
        let shown =
            self.misleading.iter().filter(|event| event.regex("0").is_ok_and(|regex| regex.is_match(report)));
        defects.extend(shown.map(|event| &*event.description));
        defects
    }
}

/// Returns the first seed from `first` on that shows the bug, with its report.
fn find_report(
    file: &BenchmarkFile,
    binary: &Path,
    first: u64,
    budget: f64,
) -> TaskResult<Option<(u64, String)>> {
    let campaign = BugCampaign::new(shell::command(binary), &file.path());
    let breaks = file.broken_invariants();
    if let Some(report) = campaign.report(first)?
        && breaks.iter().any(|name| report.contains(&format!("\n  {name}  ")))
    {
        return Ok(Some((first, report)));
    }
    let mut effort = BugEffort::default();
    let symptom = BugSymptom { breaks: &breaks, logs: file.header("logs") };
    campaign.search(first, budget, Some(&symptom), &mut effort)?;
    let Some(&seed) = effort.finds.first() else { return Ok(None) };
    Ok(campaign.report(seed)?.map(|report| (seed, report)))
}

/// Prints what the report of each file lacks, and saves the reports. `base` replaces the listed seeds.
pub(super) fn count(files: &[&BenchmarkFile], binary: &Path, base: Option<u32>, budget: f64) -> TaskResult {
    let causes = read()?;
    let directory = shell::target().join("causes");
    let mut complete = 0;
    for file in files {
        let Some(cause) = causes.get(&file.name) else {
            return cannot(format!("{DIRECTORY}/causes.txt lacks {}; list its events there", file.name));
        };
        let Some((seed, report)) = find_report(file, binary, base.map_or(cause.seed, u64::from), budget)?
        else {
            println!("{:32}NOT FOUND; raise --budget", file.name);
            continue;
        };
        shell::write(&directory.join(format!("{}.txt", file.name)), &report)?;
        let defects = cause.defects_of(&report);
        complete += usize::from(defects.is_empty());
        let verdict =
            if defects.is_empty() { "complete".to_owned() } else { format!("NEEDS {}", defects.join("; ")) };
        println!("{:32}seed {seed}: {verdict}", file.name);
    }
    println!("{complete} of {} reports show the cause; they are in {}", files.len(), shell::name(&directory));
    if 10 * complete < 9 * files.len() { failed("that is fewer than nine in ten") } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_bug_has_its_events() {
        let causes = read().unwrap();
        for directory in [DIRECTORY, FURTHER_FILES] {
            for file in crate::benchmark_files::read(directory).unwrap() {
                assert!(causes.get(&file.name).is_some_and(|cause| cause.needed.len() > 1), "{}", file.name);
            }
        }
    }

    #[test]
    fn events_share_a_value_but_no_line() {
        let causes = parse("bug 0\nfirst: put (?<n>.)\nsecond: put {n}\nnot the disk: disk").unwrap();
        assert!(causes["bug"].defects_of("put 1\nput 2\nput 2").is_empty());
        assert_eq!(causes["bug"].defects_of("put 1\nput 2\ndisk"), ["second", "not the disk"]);
        assert!(parse("bug 0\nfirst: (").is_err_and(|why| why.starts_with("line 2: ")));
    }
}
