//! Mutation testing of campaigns: finds out which small bugs in production code the campaigns miss.
//!
//! All mutants of `scenarios/mutants/` are planted in one copy of the tree (`plant.rs`), and an environment variable of
//! its binary enables one of them. Each is run with the same seeds of the default mix. Results are cached, so that an
//! interrupted search continues where it stopped, and only new mutants are run again.

mod list;
mod medians;
mod plant;
mod report;
mod search;

use crate::campaign::{Binary, Flavour};
use crate::copies::Copies;
use crate::{TaskError, TaskResult, cannot, shell};
use list::Mutant;
use plant::{Change, SourceFile};
use search::{MutantSearch, ResultCache};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

/// Number of seeds of the default mix that are run for each mutant.
const SEEDS: u64 = 5000;

#[derive(clap::Args)]
pub(crate) struct MutantsArgs {
    /// Ids of mutants [default: all]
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
    /// Only check that every mutant can be planted
    #[arg(long)]
    check: bool,
    /// Write the score and the survivors to docs/internals/mutants.md
    #[arg(long)]
    write_docs: bool,
    /// Search N ranges of each mutant's own scenario instead, and print medians with contracts on and off
    #[arg(long, value_name = "N", value_parser = crate::positive())]
    ranges: Option<u64>,
}

/// Runs campaigns against the named mutants, or against all, and reports which survive.
pub(crate) fn run(args: &MutantsArgs) -> TaskResult {
    let all = list::read()?;
    let chosen = list::choose(&all, &args.names)?;
    let files = plant(&all)?;
    if args.check {
        println!("{} mutants can be planted", all.len());
        return Ok(());
    }
    let copies = Copies::of_the_tree()?;
    let binary = build(&all, &files, &copies, Flavour::USUAL)?;
    let seeds = args.seeds;
    if let Some(ranges) = args.ranges {
        let binaries = [binary, build(&all, &files, &copies, Flavour::PRODUCTION)?];
        return medians::run(&chosen, &binaries, seeds, ranges);
    }
    let mut kept = ResultCache::open(&copies);
    let search = MutantSearch { binary: &binary, seeds, jobs: args.jobs.as_deref() };
    eprintln!("to run a single mutant: {}=ID {} run", search::SWITCH, shell::name(&binary.path));
    search.holds("", &mut kept)?;
    let mut results = Vec::new();
    for mutant in chosen {
        let found = search.mutant(&mutant, &mut kept)?;
        if args.json {
            println!("{}", report::json(&mutant, &found));
        } else {
            println!("{}", report::row(&mutant, &found));
        }
        results.push((mutant, found));
    }
    if args.write_docs {
        if results.len() < all.len() {
            return cannot("docs/internals/mutants.md lists all mutants; --write-docs takes no names");
        }
        report::write(&results, seeds)?;
    }
    report::judge(&results, seeds, args.json)
}

/// Plants all mutants; returns the text of each changed file by its path.
fn plant(mutants: &[Mutant]) -> TaskResult<BTreeMap<String, String>> {
    let mut changes: BTreeMap<&str, Vec<Change<'_>>> = BTreeMap::new();
    for (index, Mutant { id, file, function, old, new, .. }) in mutants.iter().enumerate() {
        let change = Change { number: index + 1, id, function: function.as_deref(), old, new };
        changes.entry(file).or_default().push(change);
    }
    let (mut files, mut wrong) = (BTreeMap::new(), String::new());
    for (file, changes) in changes {
        let selector = if file.starts_with("core/") { "crate" } else { "seedfast_core" };
        let selector = format!("{selector}::mutant::planted()");
        let text = shell::read(&shell::root().join(file))?;
        let source = SourceFile::parse(&text).map_err(|why| TaskError::Cannot(format!("{file}: {why}")))?;
        // Plant each change alone first, so that the error lists every mutant that no longer matches the code.
        for change in &changes {
            if let Err(why) = source.plant(&[*change], &selector) {
                let _ = write!(wrong, "\n{} in {file}: {why}", change.id);
            }
        }
        let planted = source.plant(&changes, &selector).unwrap_or_default();
        files.insert(file.to_owned(), planted);
    }
    if wrong.is_empty() {
        Ok(files)
    } else {
        cannot(format!("these mutants no longer match the code; update them in scenarios/mutants:{wrong}"))
    }
}

/// Builds the copy with all mutants and the switch that selects one.
fn build(
    mutants: &[Mutant],
    files: &BTreeMap<String, String>,
    copies: &Copies,
    flavour: Flavour,
) -> TaskResult<Binary> {
    let mut change = String::new();
    files.iter().for_each(|(name, text)| change.extend([name, text.as_str()]));
    mutants.iter().for_each(|mutant| change.push_str(&mutant.id));
    // This binary runs hundreds of campaigns, so all optimisations pay.
    let built = copies.build("mutants", flavour, &[], change.as_bytes(), |tree| {
        for (name, text) in files {
            shell::write(&tree.join(name), text)?;
        }
        switch(mutants, tree)
    });
    built.map_err(|problem| match problem {
        TaskError::Failed(errors) => TaskError::Cannot(blame(files, &errors)),
        other => other,
    })
}

/// Adds the module `core::mutant` to a copy of the tree: it holds the number of the enabled mutant, which `main` sets
/// from the environment.
fn switch(mutants: &[Mutant], tree: &Path) -> TaskResult {
    let names: String = mutants.iter().map(|mutant| format!("    {:?},\n", mutant.id)).collect();
    let module = include_str!("switch.rs.txt").replace("    NAMES\n", &names);
    shell::write(&tree.join("core/src/mutant.rs"), module)?;
    let (library, main) = (tree.join("core/src/lib.rs"), tree.join("repro/src/main.rs"));
    shell::write(&library, format!("{}\npub mod mutant;\n", shell::read(&library)?))?;
    let text = shell::read(&main)?;
    let Some((head, body)) = text.split_once("-> ExitCode {\n") else {
        return cannot(
            "repro/src/main.rs has no `fn main() -> ExitCode {` any more, which switches mutants on",
        );
    };
    let set = format!(
        "if let Ok(name) = std::env::var({:?}) {{ seedfast_core::mutant::plant(&name); }}",
        search::SWITCH
    );
    shell::write(&main, format!("{head}-> ExitCode {{\n{set}\n{body}"))
}

/// Adds to the compiler's errors the names of the mutants in whose code they are.
fn blame(files: &BTreeMap<String, String>, errors: &str) -> String {
    let place = |line: &str| {
        let (file, rest) = line.trim().strip_prefix("--> ")?.split_once(':')?;
        let line = rest.split(':').next()?.parse().ok()?;
        Some(format!("{} in {file}", plant::planted_at(files.get(file)?, line)?))
    };
    let mut wrong: Vec<String> = errors.lines().filter_map(place).collect();
    wrong.sort();
    wrong.dedup();
    format!(
        "{errors}\nthese mutants do not compile, or contain the error of another one: {}",
        wrong.join(", ")
    )
}
