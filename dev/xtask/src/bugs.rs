//! Measures how quickly campaigns detect planted bugs: each patch of `scenarios/bugs/` is applied to a copy of the
//! tree.
//!
//! A patch begins with a header:
//!
//! ```text
//! # bug: the acceptor votes without looking at its promise
//! # source: P01
//! # expect: I1 I4
//! # scenario: everything
//! ```
//! `expect` names the invariants of which one must be found broken with contracts off. With contracts on, any failure
//! counts, because a contract that fails hides the judge behind it. The scenario `explore-journal` stands for `seedfast
//! explore journal`: its rules are J1 to J8 (`docs/internals/explore.md`), and its seeds are explored on both media.
//!
//! With `--shrink`, the first failure of each bug that a campaign finds is shrunk instead (`shrink.rs`).

use crate::campaign::{BUILD_FAST, Binary, EXPLORED, EXPLORER, FirstFailure, Flavour, lowest_failure};
use crate::copies::Copies;
use crate::shrink::{self, ShrinkResult};
use crate::{TaskError, TaskResult, cannot, failed, lines, shell};
use serde_json::json;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// A bug that takes more seeds than this, in the median, counts as missed.
const SEEDS: u64 = 5000;
/// Number of disjoint ranges of seeds that are searched.
const RANGES: u64 = 5;
/// The first seed of the first range, and the distance between the beginnings of two ranges.
const STRIDE: u64 = 1_000_003;

/// A planted bug.
struct Bug {
    name: String,
    path: PathBuf,
    source: String,
    expect: Vec<String>,
    scenario: String,
}

/// The results for one bug in one flavour.
struct BugResult {
    /// Number of seeds until the first failure, for each range; more than the limit if there was none.
    seeds: Vec<u64>,
    /// The invariants that were found broken, and in how many ranges.
    caught_by: BTreeMap<String, usize>,
}

#[derive(clap::Args)]
pub(crate) struct BugsArgs {
    /// Names of bugs, or rows of the list of public bugs [default: all]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// Print one JSON object for each bug
    #[arg(long)]
    json: bool,
    /// Seeds of each range. A bug that takes more, in the median, is missed
    #[arg(long, value_name = "N", default_value_t = SEEDS, value_parser = crate::positive())]
    seeds: u64,
    /// Disjoint ranges of seeds to search
    #[arg(long, value_name = "R", default_value_t = RANGES, value_parser = crate::positive())]
    ranges: u64,
    /// Search this scenario instead of each bug's own
    #[arg(long, value_name = "NAME")]
    scenario: Option<String>,
    /// Measure only with contracts on, or off [default: both]
    #[arg(long, value_parser = ["on", "off"])]
    contracts: Option<String>,
    /// Shrink the first failure of each bug, and measure the result
    #[arg(long)]
    shrink: bool,
    /// Has no effect
    #[arg(long, hide = true)]
    guide: bool,
}

/// Measures the named bugs, or all.
pub(crate) fn run(args: &BugsArgs) -> TaskResult {
    if args.guide {
        eprintln!("warning: --guide has no effect, because guided campaigns were removed: omit it");
    }
    let limit = args.seeds;
    let ranges = args.ranges;
    let flavours = flavours(args.contracts.as_deref())?;
    let mut bugs = choose(&args.names)?;
    if let Some(scenario) = &args.scenario {
        bugs.iter_mut().for_each(|bug| scenario.clone_into(&mut bug.scenario));
    }
    let copies = Copies::of_the_tree()?;
    if args.shrink {
        return shrink_all(&bugs, args, &flavours, limit, &copies);
    }
    let (mut missed, mut stale) = (Vec::new(), Vec::new());
    'bugs: for bug in &bugs {
        let mut report =
            json!({ "bug": bug.name, "source": bug.source, "expect": bug.expect, "limit": limit });
        let mut ok = true;
        for &(flavour, label) in &flavours {
            let binary = match bug.build(flavour, &copies) {
                Ok(binary) => binary,
                Err(TaskError::Failed(why)) => {
                    eprintln!("the patch {} no longer applies; update it: {why}", bug.name);
                    stale.push(bug.name.as_str());
                    continue 'bugs;
                }
                Err(cannot) => return Err(cannot),
            };
            let found = bug.search(&binary, limit, ranges)?;
            let median = lines::median(&found.seeds).unwrap_or(u64::MAX);
            let judged =
                flavour.contracts || bug.expect.iter().any(|name| found.caught_by.contains_key(name));
            ok &= median <= limit && judged;
            if !args.json {
                println!("{}", bug.line(label, &found, limit, judged));
            }
            report[label] = json!({
                "median_seeds": (median <= limit).then_some(median),
                "seeds": found.seeds.iter().map(|seeds| (*seeds <= limit).then_some(*seeds)).collect::<Vec<_>>(),
                "caught_by": found.caught_by,
            });
        }
        report["ok"] = json!(ok);
        if args.json {
            println!("{report}");
        }
        if !ok {
            missed.push(bug.name.as_str());
        }
    }
    if !stale.is_empty() {
        return cannot(format!("these patches no longer apply; update them: {}", stale.join(", ")));
    }
    if missed.is_empty() { Ok(()) } else { failed(format!("not caught as expected: {}", missed.join(", "))) }
}

/// Shrinks the first failure of each bug that a campaign finds; the explorer shrinks its own.
fn shrink_all(
    bugs: &[Bug],
    args: &BugsArgs,
    flavours: &[(Flavour, &'static str)],
    limit: u64,
    copies: &Copies,
) -> TaskResult {
    let (mut small, mut not): (Vec<ShrinkResult>, Vec<String>) = (Vec::new(), Vec::new());
    for bug in bugs.iter().filter(|bug| bug.scenario != EXPLORER) {
        // A bug that a contract detects at once does not show what campaigns detect, so the last flavour is used:
        // contracts are off unless only they were chosen.
        let Some((flavour, _)) = flavours.last() else { continue };
        let binary = match bug.build(*flavour, copies) {
            Ok(binary) => binary,
            Err(TaskError::Failed(why)) => {
                eprintln!("the patch {} no longer applies; update it: {why}", bug.name);
                not.push(bug.name.clone());
                continue;
            }
            Err(cannot) => return Err(cannot),
        };
        let Some(failure) = first_found(&binary, &bug.scenario, STRIDE, limit)? else {
            eprintln!("{}: no failure in {limit} seeds", bug.name);
            not.push(bug.name.clone());
            continue;
        };
        let one = match shrink::measure(&binary, &bug.name, &bug.scenario, &failure) {
            Ok(one) => one,
            Err(why) => {
                eprintln!("{} is not shrunk: {why}", bug.name);
                not.push(bug.name.clone());
                continue;
            }
        };
        if args.json {
            println!("{}", one.json());
        } else {
            println!("{}", one.row());
        }
        small.push(one);
    }
    shrink::judge(&small, args.json)?;
    if not.is_empty() { Ok(()) } else { failed(format!("not measured: {}", not.join(", "))) }
}

/// Returns the flavours that are measured, with the names of their figures.
fn flavours(contracts: Option<&str>) -> TaskResult<Vec<(Flavour, &'static str)>> {
    let (on, off) = ((Flavour::USUAL, "contracts_on"), (Flavour::PRODUCTION, "contracts_off"));
    match contracts {
        None => Ok(vec![on, off]),
        Some("on") => Ok(vec![on]),
        Some("off") => Ok(vec![off]),
        Some(other) => cannot(format!("--contracts takes `on` or `off`, not `{other}`")),
    }
}

fn choose(names: &[String]) -> TaskResult<Vec<Bug>> {
    let patches = lines::files(&shell::root().join("scenarios/bugs"), "patch");
    let mut bugs = patches.iter().map(|path| Bug::read(path)).collect::<TaskResult<Vec<Bug>>>()?;
    if let Some(unknown) = names.iter().find(|name| !bugs.iter().any(|bug| bug.is_called(name))) {
        let known: Vec<&str> = bugs.iter().map(|bug| bug.name.as_str()).collect();
        return cannot(format!("scenarios/bugs has no patch `{unknown}`; available: {}", known.join(", ")));
    }
    bugs.retain(|bug| names.is_empty() || names.iter().any(|name| bug.is_called(name)));
    if bugs.is_empty() { cannot("scenarios/bugs contains no patch") } else { Ok(bugs) }
}

impl Bug {
    fn read(path: &Path) -> TaskResult<Bug> {
        let text = shell::read(path)?;
        let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        let Some(expect) = lines::header(&text, "expect") else {
            return cannot(format!("{} has no header `# expect: ...`", shell::name(path)));
        };
        Ok(Bug {
            name,
            path: path.to_owned(),
            source: lines::header(&text, "source").unwrap_or_default().to_owned(),
            expect: expect.split([' ', ',']).filter(|word| !word.is_empty()).map(str::to_owned).collect(),
            scenario: lines::header(&text, "scenario").unwrap_or("everything").to_owned(),
        })
    }

    /// Whether `name` is its file's name or its row in the list of public bugs.
    fn is_called(&self, name: &str) -> bool {
        self.name == name || self.source.split_whitespace().any(|source| source == name)
    }

    /// Plants the bug and builds, unless a binary of exactly the same sources exists.
    fn build(&self, flavour: Flavour, copies: &Copies) -> TaskResult<Binary> {
        let patch = shell::read(&self.path)?;
        copies.build(&self.name, flavour, &BUILD_FAST, patch.as_bytes(), |tree| self.plant(tree))
    }

    fn plant(&self, tree: &Path) -> TaskResult {
        let mut git = shell::command("git");
        // The copy is inside the repository. Without a ceiling, git would silently patch nothing there.
        git.current_dir(tree).env("GIT_CEILING_DIRECTORIES", tree.parent().expect("it has one"));
        git.args(["apply", "--whitespace=nowarn"]).arg(&self.path);
        shell::text(&mut git).map(drop)
    }

    fn search(&self, binary: &Binary, limit: u64, ranges: u64) -> TaskResult<BugResult> {
        let mut found = BugResult { seeds: Vec::new(), caught_by: BTreeMap::new() };
        for range in 1..=ranges {
            let first = range * STRIDE;
            match first_found(binary, &self.scenario, first, limit)? {
                Some(FirstFailure { seed, invariant }) => {
                    found.seeds.push(seed - first + 1);
                    *found.caught_by.entry(invariant).or_default() += 1;
                }
                None => found.seeds.push(limit + 1),
            }
        }
        Ok(found)
    }

    fn line(&self, label: &str, found: &BugResult, limit: u64, judged: bool) -> String {
        let seeds: Vec<String> = found.seeds.iter().map(|&seeds| figure(seeds, limit)).collect();
        let caught: Vec<String> =
            found.caught_by.iter().map(|(name, times)| format!("{name} x{times}")).collect();
        let median = figure(lines::median(&found.seeds).unwrap_or(u64::MAX), limit);
        format!(
            "{:32} {label:13} median {median:>6} of [{}] by {}{}",
            self.name,
            seeds.join(" "),
            if caught.is_empty() { "nothing".into() } else { caught.join(", ") },
            if judged { String::new() } else { format!(", expected {}", self.expect.join(" or ")) },
        )
    }
}

fn figure(seeds: u64, limit: u64) -> String {
    if seeds > limit { format!(">{limit}") } else { seeds.to_string() }
}

/// Returns the failure of the lowest failing seed of `first..first + limit`. A campaign stops at it, whichever worker
/// was faster.
fn first_found(binary: &Binary, scenario: &str, first: u64, limit: u64) -> TaskResult<Option<FirstFailure>> {
    let summary = if scenario == EXPLORER {
        binary.explore(&["--seeds", &format!("{first}..{}", first + limit.min(EXPLORED))])?
    } else {
        // Only violations are of interest here, so no seed is rerun except failing ones, which always are.
        binary.run(&[scenario, "--rerun", "0", "--seeds", &format!("{first}..{}", first + limit)])?
    };
    lowest_failure(&summary, scenario)
}
