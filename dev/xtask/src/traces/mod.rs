//! Checks runs of the real replica against `dev/spec/Trace.tla`: a model checker must walk each exported run to its end,
//! and must stop in each altered run at exactly the altered step.

mod alterations;
mod export;
mod walk;

use crate::campaign::{Binary, Flavour, build};
use crate::{TaskResult, cannot, failed, parallel, shell};
use alterations::{ALTERATIONS, Alteration};
use clap::builder::RangedU64ValueParser;
use export::{ExportedEvent, GroupEvents};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::path::{Path, PathBuf};
use twox_hash::XxHash3_64;
use walk::{RejectedStep, TraceWalker};

#[derive(clap::Args)]
pub(crate) struct TracesArgs {
    /// Check these files of `seedfast replay --events` instead of seeds
    #[arg(value_name = "FILE", value_parser = existing_file, conflicts_with_all = ["scenario", "seeds", "binary"])]
    files: Vec<PathBuf>,
    /// The scenario to run
    #[arg(long, value_name = "NAME", default_value = "everything")]
    scenario: String,
    /// Its seeds, without the last; they also determine the alterations
    #[arg(long, value_name = "A..B", default_value = "0..200", value_parser = seed_range)]
    seeds: Range<u64>,
    /// Number of altered runs [default: half the number of seeds; 0 for files]
    #[arg(long, value_name = "N")]
    altered: Option<usize>,
    /// Walk only this many events of a longer run; time and memory grow with their square
    #[arg(long, value_name = "N", default_value_t = 20_000)]
    #[arg(value_parser = RangedU64ValueParser::<usize>::new().range(2..))]
    max_events: usize,
    /// Run this `seedfast` instead of building it
    #[arg(long, value_name = "FILE", value_parser = existing_file)]
    binary: Option<PathBuf>,
    /// Check with TLC from this tla2tools.jar (needs Java)
    #[arg(long, value_name = "JAR", value_parser = existing_file)]
    tlc: Option<PathBuf>,
}

fn existing_file(path: &str) -> Result<PathBuf, &'static str> {
    Path::new(path).canonicalize().ok().filter(|path| path.is_file()).ok_or("there is no such file")
}

fn seed_range(text: &str) -> Result<Range<u64>, &'static str> {
    let range = text.split_once("..").and_then(|(first, end)| Some(first.parse().ok()?..end.parse().ok()?));
    range
        .filter(|range| !range.is_empty())
        .ok_or("write the first seed and the one after the last, as in 0..200")
}

/// The events of one group that the checker has walked.
struct WalkedGroup {
    module: String,
    group: GroupEvents,
    is_accepted: bool,
}

/// Walks the runs, and then the altered ones.
pub(crate) fn run(args: &TracesArgs) -> TaskResult {
    let walker = TraceWalker::new(args.tlc.clone())?;
    let runs = if args.files.is_empty() {
        let binary = args.binary.clone().map_or_else(|| build(Flavour::USUAL), |path| Ok(Binary { path }))?;
        let scenario = args.scenario.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
        parallel::map(args.seeds.clone(), |seed| {
            let name = format!("{scenario}_{seed}");
            let file = walker.directory.join(format!("{name}.jsonl"));
            export_run(&binary, &args.scenario, seed, &file)?;
            walk_file(&walker, &name, &file, args.max_events)
        })?
    } else {
        parallel::map(args.files.iter().zip(1..), |(file, number)| {
            walk_file(&walker, &format!("file_{number}"), file, args.max_events)
        })?
    };
    let accepted = runs.iter().filter(|run| run.iter().all(|group| group.is_accepted)).count();
    let cut = runs.iter().filter(|run| run.iter().any(|walked| walked.group.is_cut)).count();
    println!("{accepted} of {} runs accepted; {cut} were too long to be walked to their end", runs.len());
    println!("the modules are in {}", shell::name(&walker.directory));
    if accepted < runs.len() {
        return failed("dev/spec/Trace.tla rejects the steps above");
    }
    let groups: Vec<&WalkedGroup> = runs.iter().flatten().collect();
    print_kinds(&groups);
    match args.altered.unwrap_or(if args.files.is_empty() { runs.len() / 2 } else { 0 }) {
        0 => Ok(()),
        count => walk_altered(&walker, &draw_alterations(&groups, count, args.seeds.start)?),
    }
}

/// Writes the events of a seed. A seed that violates an invariant (exit code 1) has events as well.
fn export_run(binary: &Binary, scenario: &str, seed: u64, file: &Path) -> TaskResult {
    // The events of an earlier build must not pass for those of this one.
    shell::write(file, "")?;
    let mut command = binary.command();
    let output = shell::output(command.args(["replay", scenario, &seed.to_string(), "--events"]).arg(file))?;
    if matches!(output.status.code(), Some(0 | 1)) {
        return Ok(());
    }
    let errors = String::from_utf8_lossy(&output.stderr);
    cannot(format!("`{}` ended with {}\n{}", shell::line(&command), output.status, errors.trim_end()))
}

fn walk_file(walker: &TraceWalker, name: &str, file: &Path, limit: usize) -> TaskResult<Vec<WalkedGroup>> {
    let shown = shell::name(file);
    let groups = export::parse(&shell::read(file)?, limit).or_else(|why| {
        cannot(format!("{shown}: {why}; export a run of Paxos replicas with `seedfast replay --events`"))
    })?;
    let walk_group = |(number, group): (usize, GroupEvents)| {
        let module = if number == 0 { name.to_owned() } else { format!("{name}_group_{number}") };
        let rejected = walker.walk(&module, "A run as it was exported.", &group.events)?;
        if let Some(RejectedStep { line, rule }) = &rejected {
            let event = &group.events[line - 1];
            println!(
                "{shown}:{}: REJECTED by \"{rule}\"\n    event {line} of {module}.tla: {event}",
                event.line
            );
        } else if group.is_cut {
            println!("{shown}: only the first {} events were walked", group.events.len());
        }
        Ok(WalkedGroup { module, group, is_accepted: rejected.is_none() })
    };
    groups.into_iter().enumerate().map(walk_group).collect()
}

/// Prints how often each action of the specification was taken.
fn print_kinds(groups: &[&WalkedGroup]) {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for event in groups.iter().flat_map(|walked| &walked.group.events) {
        *counts.entry(&event.kind).or_default() += 1;
    }
    let longest = groups.iter().map(|walked| walked.group.events.len()).max().unwrap_or(0);
    let kinds: Vec<String> = counts.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
    println!("{} events, at most {longest} in a run: {}", counts.values().sum::<usize>(), kinds.join(", "));
}

/// An accepted run with one wrong event.
struct AlteredRun<'a> {
    original: &'a WalkedGroup,
    alteration: &'static Alteration,
    index: usize,
    wrong: ExportedEvent,
}

/// Takes the kinds of alteration in turn, each at a random place that it applies to. All are drawn before the checker
/// sees the first, and none is discarded.
fn draw_alterations<'a>(
    groups: &[&'a WalkedGroup],
    count: usize,
    seed: u64,
) -> TaskResult<Vec<AlteredRun<'a>>> {
    let mut kinds: VecDeque<&Alteration> = ALTERATIONS.iter().collect();
    let mut drawn = Vec::new();
    while drawn.len() < count {
        let Some(alteration) = kinds.pop_front() else {
            return cannot("these runs are too short to be altered: pass `--altered 0`, or longer runs");
        };
        let seed = seed.wrapping_add(drawn.len() as u64);
        let altered = shuffled(0..groups.len(), seed).find_map(|group| {
            let (original, events) = (groups[group], &groups[group].group.events);
            let places = (0..events.len()).filter(|index| events[*index].kind == alteration.kind);
            shuffled(places, seed).find_map(|index| {
                let wrong = alteration.wrong_event(events, index)?;
                Some(AlteredRun { original, alteration, index, wrong })
            })
        });
        if let Some(altered) = altered {
            drawn.push(altered);
            kinds.push_back(alteration);
        } else {
            println!("these runs have no place for the alteration {}", alteration.name);
        }
    }
    Ok(drawn)
}

fn shuffled(numbers: impl Iterator<Item = usize>, seed: u64) -> impl Iterator<Item = usize> {
    let mut numbers: Vec<usize> = numbers.collect();
    numbers.sort_by_cached_key(|number| XxHash3_64::oneshot_with_seed(seed, &(*number as u64).to_le_bytes()));
    numbers.into_iter()
}

fn walk_altered(walker: &TraceWalker, runs: &[AlteredRun<'_>]) -> TaskResult {
    let rules = parallel::map(runs.iter().enumerate(), |(number, run)| {
        let (name, line) = (format!("altered_{number}"), run.index + 1);
        let remark = format!("{} with {} as event {line}", run.original.module, run.alteration.name);
        let mut events = run.original.group.events.clone();
        events[run.index] = run.wrong.clone();
        match walker.walk(&name, &remark, &events)? {
            Some(step) if step.line == line => return Ok(Some((run.alteration.name, step.rule))),
            Some(step) => println!("{name}.tla, {remark}: WRONG, rejected at event {}", step.line),
            None => println!("{name}.tla, {remark}: WRONG, accepted"),
        }
        Ok(None)
    })?;
    let mut counts: BTreeMap<_, usize> = BTreeMap::new();
    for rejection in rules.into_iter().flatten() {
        *counts.entry(rejection).or_default() += 1;
    }
    for ((alteration, rule), count) in &counts {
        println!("{count:4} {alteration:32} {rule}");
    }
    let rejected: usize = counts.values().sum();
    println!("{rejected} of {} altered runs rejected at the altered step", runs.len());
    if rejected == runs.len() { Ok(()) } else { failed("dev/spec/Trace.tla allows the altered steps above") }
}
