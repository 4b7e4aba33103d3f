//! Mutation testing of campaigns: finds out which small bugs in production code the campaigns miss.
//!
//! The lists in `dev/components/mutants/` (`list.rs`) are planted and built once (`builder.rs`), and one search (`search.rs`)
//! serves all tasks: `mutants` scores the default mix, `bugs` checks the mutants that have an `expect`, and `harmless`
//! the changes that no judge may object to. Results are cached, so that an interrupted search continues where it stopped.
//!
//! A *mutant* is a small realistic bug, written as an edit of the source in `dev/components/mutants/*.toml`. A *planted bug*
//! is a mutant with an `expect`, which names the invariants that have to detect it. A judge is trusted only after it
//! has detected one.
//!
//! ```text
//! cargo xtask mutants                       # the lists: 5,000 seeds of the default mix for each mutant
//! cargo xtask mutants --sample 150 --seeds 2000  # the score: mutants that are drawn at random
//! cargo xtask bugs                          # each planted bug in its scenario: five ranges of 5,000 seeds
//! cargo xtask harmless                      # retunings to which no judge may object: 2,000 seeds each
//! ```
//!
//! # Method
//!
//! The default mix is that of `dev/components/`: the built-in scenarios, and those of single components.
//!
//! All mutants share one build of that program, in which `SEEDFAST_MUTANT=ID` enables one. A mutant is caught by any failure that the
//! original does not have on the same seed, including a hang, nondeterminism or more than 6 GiB of memory. Contracts
//! and early judges such as the audit (`docs/internals/paxos.md`) would hide the oracles, so a run with contracts off
//! disables both (`SEEDFAST_ONLY_ORACLES`).
//!
//! `mutants` fails if less than 95 % are caught, if an `equivalent` one is, or if one survives that campaigns once
//! missed (its `source` begins with `M`). `bugs` fails if a median exceeds `--seeds`, or if no range violates an
//! expected invariant.
//!
//! # Adding one
//!
//! Append a mistake that a programmer could make to a list:
//!
//! ```toml
//! [[mutant]]
//! id = "session-busiest-evicted"
//! bug = "A new session evicts the one that was used last."
//! expect = [{ invariants = ["I24"] }]
//! file = "core/src/paxos/sessions.rs"
//! old = 'min_by_key'
//! new = 'max_by_key'
//! ```
//!
//! `old` has to occur exactly once, and `dev/xtask/src/mutants/list.rs` explains the other fields. A `source` such as
//! `P01` or `S06` marks a textbook mistake or another project's public bug. To debug a mutant,
//! `cargo xtask mutants ID --apply` edits the working tree.
//!
//! # Harmless changes
//!
//! A judge that objects to every change would catch every mutant. So the retunings in `dev/components/harmless.toml` have to
//! alter a trace and still pass.
//!
//! # Random samples
//!
//! `--sample N` draws small changes of Paxos and the store, such as a constant condition or a missing statement. It
//! leaves out macros, constant functions and text that occurs twice in a function.
//!
//! A mutant is *equivalent* if no input makes an output differ, other than by moving a heuristic's threshold by one
//! unit. Code that campaigns merely do not reach is not equivalent. `dev/xtask/equivalent.toml` has a model-labelled
//! reason for each.
//!
//! A model wrote the three `blind-` lists without seeing a plan or a judge.
//! `cargo xtask mutants blind-store --seeds 2000` has to catch 85 % of that list.

pub(crate) mod bugs;
mod builder;
pub(crate) mod harmless;
mod list;
mod plant;
mod report;
mod sample;
mod score;
mod search;

use crate::campaign::{Flavour, SimulatorProgram};
use crate::copies::ChangedFiles;
use crate::{TaskResult, cannot, failed, shell};
use list::Mutant;
use search::MutantSearch;
use std::hash::{BuildHasher, RandomState};

/// Number of seeds of one campaign with a mutant.
const SEEDS: u64 = 5000;

#[derive(clap::Args)]
pub(crate) struct MutantsArgs {
    /// Ids, lists or sources of mutants [default: all]
    #[arg(value_name = "ID")]
    names: Vec<String>,
    /// Print one JSON object for each mutant
    #[arg(long)]
    json: bool,
    /// Seeds for each mutant
    #[arg(long, value_name = "N", default_value_t = SEEDS, value_parser = crate::positive())]
    seeds: u64,
    /// Workers of each campaign
    #[arg(long, value_name = "J")]
    jobs: Option<String>,
    /// Only check that every mutant can be planted, and list those of a sample
    #[arg(long)]
    check: bool,
    /// Make the edits of one mutant in the working tree instead, to debug it or to run tests with it
    #[arg(long, conflicts_with = "check")]
    apply: bool,
    /// Write the rates and the median of a sample to docs/internals/testing.md
    #[arg(long)]
    write_docs: bool,
    /// Search N ranges of each mutant's own scenario instead, and print medians with contracts on and off
    #[arg(long, value_name = "N", value_parser = crate::positive())]
    ranges: Option<u64>,
    /// Draw N mutants at random from the sources of the protocol and the store, and score these [with --write-docs: 150]
    #[arg(long, default_value_if("write_docs", "true", "150"), value_name = "N", value_parser = crate::positive())]
    sample: Option<u64>,
    /// The number that determines the sample [default: a random one]
    #[arg(long, value_name = "N", requires = "sample")]
    draw: Option<u64>,
}

/// Runs campaigns against the named mutants, or against all, and reports which survive.
pub(crate) fn run(args: &MutantsArgs) -> TaskResult {
    let (mut all, mut names) = (list::read()?, args.names.clone());
    if args.write_docs && !names.is_empty() {
        return cannot(
            "docs/internals/testing.md has the rate of a whole sample; --write-docs takes no names",
        );
    }
    let draw = args.draw.unwrap_or_else(|| RandomState::new().hash_one(0) >> 32);
    if let Some(count) = args.sample {
        all.extend(sample::draw(count, draw)?);
        if names.is_empty() {
            names.push(sample::LIST.to_owned());
        }
    }
    let chosen = list::choose(&all, &names)?;
    if args.check {
        builder::plant(&all)?;
        power_controls()?;
        for mutant in chosen.iter().filter(|mutant| mutant.list == sample::LIST) {
            println!("{}  {}", mutant.id, mutant.bug);
        }
        println!("{} mutants can be planted", all.len());
        return Ok(());
    }
    if args.apply {
        return apply(&chosen);
    }
    let mut search = MutantSearch::new(&all, args.seeds, args.jobs.as_deref())?;
    if let Some(ranges) = args.ranges {
        return medians(&chosen, &mut search, args.seeds, ranges);
    }
    let program = chosen.last().map_or(SimulatorProgram::COMPONENTS, Mutant::program);
    let binary = search.builder.binary(program, None, Flavour::USUAL)?;
    eprintln!("to run a single mutant: {}=ID {} run", builder::SWITCH, shell::name(&binary.path));
    let mut results = Vec::new();
    for mutant in chosen {
        let found = search.mutant(&mutant)?;
        if args.json {
            println!("{}", report::json(&mutant, &found));
        } else {
            println!("{}", report::row(&mutant, &found));
        }
        results.push((mutant, found));
    }
    if args.sample.is_some() {
        let score = score::SampleScore { results: &results, seeds: args.seeds, draw };
        score.check_labels()?;
        if !args.json {
            println!("\n{}", score.summary());
        }
        return if args.write_docs { score.publish() } else { Ok(()) };
    }

    report::judge(&results, args.seeds, args.json)
}

/// Returns the files with which the server omits syncs, for the controls of `cargo xtask power`.
pub(crate) fn power_controls() -> TaskResult<ChangedFiles> {
    builder::apply_file("dev/guest/controls.toml")
}

/// Makes the edits of one mutant in the working tree.
fn apply(chosen: &[Mutant]) -> TaskResult {
    let [mutant] = chosen else {
        return cannot(format!("--apply takes the id of one mutant, but {} are selected", chosen.len()));
    };
    for (file, text) in builder::apply(mutant)? {
        shell::write(&shell::root().join(&file), text)?;
        println!("changed {file}");
    }
    Ok(())
}

/// Prints one row of a Markdown table for each mutant: the median number of seeds of its own scenario that find it.
fn medians(mutants: &[Mutant], search: &mut MutantSearch<'_>, seeds: u64, ranges: u64) -> TaskResult {
    println!("| mutant | source | scenario | with contracts | without |\n|---|---|---|---|---|");
    let mut missed = Vec::new();
    for mutant in mutants {
        let (source, scenario) = (mutant.source.as_deref().unwrap_or_default(), mutant.own_scenario());
        let mut row = format!("| `{}` | {source} | `{scenario}` |", mutant.id);
        for flavour in [Flavour::USUAL, Flavour::PRODUCTION] {
            row += &match search.ranges(mutant, flavour, scenario, ranges)?.median() {
                Some((seeds, invariant)) => format!(" {seeds} ({invariant}) |"),
                None => {
                    missed.push(mutant.id.as_str());
                    format!(" more than {seeds} |")
                }
            };
        }
        println!("{row}");
    }
    missed.dedup();
    if missed.is_empty() {
        Ok(())
    } else {
        failed(format!("not found within {seeds} seeds: {}", missed.join(", ")))
    }
}
