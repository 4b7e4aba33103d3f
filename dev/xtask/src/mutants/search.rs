//! Runs campaigns with a mutant enabled, within limits of time and memory, and caches their results.

use super::SEEDS;
use super::builder::MutantBuilder;
use super::list::Mutant;
use crate::campaign::{EXPLORER, FirstFailure, Flavour, SimulatorProgram, lowest_failure};
use crate::copies::{ChangedFiles, Copies};
use crate::shell::children_cpu_s;
use crate::{TaskError, TaskResult, cannot, failed, shell};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

/// The first seed, and the distance between the beginnings of two ranges. It is the same for all mutants, so that they
/// can be compared.
const FIRST: u64 = 1_000_003;
/// Maximum number of seeds of the explorer in one range; each has hundreds of thousands of crash images.
const MOST_EXPLORED: u64 = 200;
/// Number of seeds of the explorer of crash images that are run with [`SEEDS`] seeds of the default mix.
const EXPLORER_SEEDS: u64 = 40;
/// Limit of a campaign's virtual memory in KiB; the original needs a tenth of it.
const MEMORY: &str = "6291456";
/// A campaign starts no seed after this time, because some mutants only slow everything down.
const LONGEST: &str = "10m";
/// A campaign that has not ended after this time is killed, and its mutant counts as caught.
const HANGS: Duration = Duration::from_secs(660);

/// The result of one campaign.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct CampaignResult {
    /// Number of seeds that were run, up to and including the one that failed.
    pub(super) seeds: u64,
    /// What failed; `None` if the mutant survived.
    pub(super) by: Option<CaughtBy>,
    /// The processor time of the campaign, including the replay of its failure.
    pub(super) cpu_seconds: Option<f64>,
    /// The sum of the hashes of all traces, if no seed failed.
    pub(super) traces: Option<String>,
}

/// What caught a mutant.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct CaughtBy {
    pub(super) scenario: String,
    pub(super) seed: Option<u64>,
    /// The invariant, or `hang`, `out of memory`, `mismatch`, `crash`.
    pub(super) invariant: String,
}

/// The results for one mutant.
#[derive(Clone, Debug)]
pub(super) struct MutantResult {
    /// In the default mix.
    pub(super) mix: CampaignResult,
    /// In its own scenario, if it has one and the default mix did not catch it.
    pub(super) own: Option<CampaignResult>,
    /// Whether a survivor changed any trace of the default mix. If so, a judge is missing or the change is harmless. If
    /// not, it is equivalent or no schedule reaches it.
    pub(super) changes_traces: Option<bool>,
}

impl MutantResult {
    /// What caught it, if anything did.
    pub(super) fn by(&self) -> Option<&CaughtBy> {
        self.mix.by.as_ref().or_else(|| self.own.as_ref()?.by.as_ref())
    }
}

/// The results of one mutant in several disjoint ranges of seeds.
pub(super) struct RangeResults(pub(super) Vec<CampaignResult>);

impl RangeResults {
    /// Returns the median number of seeds and what failed there, unless half of the ranges or more have no failure.
    pub(super) fn median(&self) -> Option<(u64, &str)> {
        let caught =
            self.0.iter().filter_map(|found| Some((found.seeds, found.by.as_ref()?.invariant.as_str())));
        let mut caught: Vec<(u64, &str)> = caught.collect();
        caught.sort_unstable();
        caught.get(self.0.len() / 2).copied()
    }

    /// Returns each invariant that failed, with its number of ranges.
    pub(super) fn caught_by(&self) -> BTreeMap<&str, usize> {
        let mut counts = BTreeMap::new();
        for by in self.0.iter().filter_map(|found| found.by.as_ref()) {
            *counts.entry(by.invariant.as_str()).or_default() += 1;
        }
        counts
    }
}

/// The seeds of one campaign, and the build that runs them.
#[derive(Clone, Copy)]
struct MutantCampaign<'a> {
    program: SimulatorProgram,
    flavour: Flavour,
    /// Empty for the default mix.
    scenario: &'a str,
    first: u64,
    limit: u64,
}

/// The builds, the settings and the cached results of a search.
pub(super) struct MutantSearch<'a> {
    pub(super) builder: MutantBuilder,
    seeds: u64,
    jobs: Option<&'a str>,
    kept: ResultCache,
}

impl<'a> MutantSearch<'a> {
    /// Prepares campaigns of `seeds` seeds each.
    pub(super) fn new(all: &[Mutant], seeds: u64, jobs: Option<&'a str>) -> TaskResult<Self> {
        let builder = MutantBuilder::new(all)?;
        Ok(MutantSearch { kept: ResultCache::open(&builder.copies), builder, seeds, jobs })
    }

    /// Runs the default mix with a mutant, and its own scenario if that finds nothing.
    pub(super) fn mutant(&mut self, mutant: &Mutant) -> TaskResult<MutantResult> {
        let campaign = MutantCampaign {
            program: mutant.program(),
            flavour: Flavour::USUAL,
            scenario: "",
            first: FIRST,
            limit: self.seeds,
        };
        let mix = self.caught(mutant, campaign)?;
        let own = match mutant.scenario.as_deref().filter(|_| mix.by.is_none()) {
            Some(scenario) => {
                let share = if scenario == EXPLORER { SEEDS / EXPLORER_SEEDS } else { 1 };
                Some(self.caught(
                    mutant,
                    MutantCampaign { scenario, limit: self.seeds.div_ceil(share), ..campaign },
                )?)
            }
            None => None,
        };
        let original = match mix.by {
            None => self.cached(None, campaign)?.traces,
            Some(_) => None,
        };
        // A mutant that slows runs down may not have finished its seeds.
        let changes_traces =
            original.filter(|_| mix.seeds == self.seeds).map(|original| mix.traces != Some(original));
        Ok(MutantResult { mix, own, changes_traces })
    }

    /// Runs `count` ranges of one scenario with a mutant.
    pub(super) fn ranges(
        &mut self,
        mutant: &Mutant,
        flavour: Flavour,
        scenario: &str,
        count: u64,
    ) -> TaskResult<RangeResults> {
        let limit = if scenario == EXPLORER { self.seeds.min(MOST_EXPLORED) } else { self.seeds };
        let program = mutant.program();
        let range = |range| {
            self.caught(mutant, MutantCampaign { program, flavour, scenario, first: range * FIRST, limit })
        };
        (1..=count).map(range).collect::<TaskResult<_>>().map(RangeResults)
    }

    /// Runs a campaign with a mutant. A failure counts only if the original passes the same seed, or the whole campaign
    /// if the seed is unknown.
    fn caught(&mut self, mutant: &Mutant, campaign: MutantCampaign<'_>) -> TaskResult<CampaignResult> {
        let found = self.cached(Some(mutant), campaign)?;
        let Some(by) = &found.by else { return Ok(found) };
        let control = by.seed.map_or(campaign, |first| MutantCampaign { first, limit: 1, ..campaign });
        match self.cached(None, control)?.by {
            None => Ok(found),
            Some(CaughtBy { scenario, seed, invariant }) => failed(format!(
                "{invariant} fails in {scenario}, seed {}, without any mutant: fix that first, or reduce --seeds",
                seed.map_or_else(|| "unknown".to_owned(), |seed| seed.to_string())
            )),
        }
    }

    /// Returns the result of a campaign, from the cache if possible.
    fn cached(
        &mut self,
        mutant: Option<&Mutant>,
        campaign: MutantCampaign<'_>,
    ) -> TaskResult<CampaignResult> {
        let key = ResultCache::key(mutant, campaign);
        if let Some(found) = self.kept.found.get(&key) {
            match found.by {
                Some(_) if found.seeds <= campaign.limit => return Ok(found.clone()),
                // The sum of the traces is comparable only for the same seeds.
                None if found.seeds == campaign.limit => return Ok(found.clone()),
                _ => {}
            }
        }
        let found = self.run(mutant, campaign)?;
        self.kept.put(key, found.clone())?;
        Ok(found)
    }

    fn run(&self, mutant: Option<&Mutant>, campaign: MutantCampaign<'_>) -> TaskResult<CampaignResult> {
        let MutantCampaign { program, flavour, scenario, first, limit } = campaign;
        let binary = self.builder.binary(program, mutant, flavour)?;
        let output = |end: &str| shell::target().join(format!("bugs/mutant.{end}"));
        let seeds = format!("{first}..{}", first + limit);
        // The shell sets the memory limit. If its `ulimit` cannot, the campaign runs without one.
        let mut command = shell::command("sh");
        command.args(["-c", "ulimit -v \"$0\" 2>/dev/null; exec \"$@\"", MEMORY]).arg(&binary.path);
        match scenario {
            EXPLORER => command.args(["explore", "journal", "--no-shrink"]),
            "" => command.args(["run", "--no-shrink", "--rerun", "0"]),
            name => command.args(["run", name, "--no-shrink", "--rerun", "0"]),
        };
        command
            .args(["--json", "--for", LONGEST, "--seeds", &seeds, "--out"])
            .arg(shell::target().join("bugs/bundles"));
        command.args(self.jobs.iter().flat_map(|jobs| ["--jobs", jobs]));
        binary.enable(&mut command);
        let before = children_cpu_s().ok();
        let ended = ended(&mut command, HANGS, &output("json"), &output("log"))?;
        let cpu_seconds = before.zip(children_cpu_s().ok()).map(|(before, after)| after - before);
        let caught = |invariant: &str| CampaignResult {
            cpu_seconds,
            seeds: 1,
            traces: None,
            by: Some(CaughtBy { scenario: scenario.to_owned(), seed: None, invariant: invariant.to_owned() }),
        };
        match ended.map(|status| status.code()) {
            Some(Some(0 | 1)) => {
                let text = shell::read(&output("json"))?;
                let summary = serde_json::from_str(&text).map_err(|error| {
                    TaskError::Failed(format!(
                        "`{}` did not print valid JSON: {error}",
                        shell::line(&command)
                    ))
                })?;
                Ok(CampaignResult { cpu_seconds, ..read(&summary, scenario, first, limit)? })
            }
            None => Ok(caught("hang")),
            Some(Some(3)) => Ok(caught("mismatch")),
            Some(code) => {
                let errors = shell::read(&output("log"))?;
                match (code, errors.contains("memory allocation of")) {
                    (_, true) => Ok(caught("out of memory")),
                    // The mutant caused this, if the original then succeeds with the same arguments.
                    _ if mutant.is_some() => Ok(caught("crash")),
                    _ => cannot(format!("`{}` fails\n{}", shell::line(&command), errors.trim_end())),
                }
            }
        }
    }
}

/// Reads a campaign's result from the JSON object that it printed.
fn read(summary: &Value, scenario: &str, first: u64, limit: u64) -> TaskResult<CampaignResult> {
    let Some(FirstFailure { seed, invariant }) = lowest_failure(summary, scenario)? else {
        return Ok(CampaignResult {
            cpu_seconds: None,
            seeds: summary["seeds"].as_u64().unwrap_or(limit),
            traces: summary["trace_hash_sum"].as_str().map(str::to_owned),
            by: None,
        });
    };
    let rows = summary["failed"].as_array().into_iter().flatten().chain([&summary["stuck"]]);
    let name = rows.filter(|row| row["seed"] == seed).find_map(|row| row["scenario"].as_str());
    let by = CaughtBy { scenario: name.unwrap_or(scenario).to_owned(), seed: Some(seed), invariant };
    Ok(CampaignResult { cpu_seconds: None, seeds: seed - first + 1, by: Some(by), traces: None })
}

/// Runs a command until it exits; `None` if it exceeded `limit` and was killed.
fn ended(
    command: &mut Command,
    limit: Duration,
    output: &Path,
    errors: &Path,
) -> TaskResult<Option<ExitStatus>> {
    let create = |path: &Path| {
        let made = path.parent().map_or(Ok(()), std::fs::create_dir_all).and_then(|()| File::create(path));
        made.map_err(|error| TaskError::Cannot(format!("{} cannot be written: {error}", shell::name(path))))
    };
    command.stdout(Stdio::from(create(output)?)).stderr(Stdio::from(create(errors)?));
    let line = shell::line(command);
    let lost = |error| TaskError::Cannot(format!("`{line}` cannot be run: {error}"));
    let begin = Instant::now();
    let mut child = command.spawn().map_err(lost)?;
    loop {
        if let Some(status) = child.try_wait().map_err(lost)? {
            return Ok(Some(status));
        }
        if begin.elapsed() > limit {
            child.kill().and_then(|()| child.wait()).map_err(lost)?;
            return Ok(None);
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// The cache of results, valid for one state of the tree.
#[derive(Serialize, Deserialize)]
pub(super) struct ResultCache {
    tree: String,
    found: BTreeMap<String, CampaignResult>,
}

impl ResultCache {
    fn path() -> PathBuf {
        shell::target().join("bugs/mutants.json")
    }

    /// Reads the cache from disk, or starts an empty one if it belongs to another state of the tree.
    pub(super) fn open(copies: &Copies) -> Self {
        let tree = format!("{:016x}", copies.state(&ChangedFiles::new()));
        let text = std::fs::read_to_string(Self::path()).unwrap_or_default();
        let known = serde_json::from_str::<Self>(&text).ok().filter(|known| known.tree == tree);
        known.unwrap_or(ResultCache { tree, found: BTreeMap::new() })
    }

    fn key(mutant: Option<&Mutant>, campaign: MutantCampaign<'_>) -> String {
        let code = mutant.map_or_else(
            || format!("{} seeds of the original of {}", campaign.limit, campaign.program.main),
            |mutant| {
                let edits = format!("{:?}", mutant.edits());
                format!("{} {:016x}", mutant.id, twox_hash::XxHash3_64::oneshot(edits.as_bytes()))
            },
        );
        format!("{code} {} {} {}", campaign.flavour.name(), campaign.first, campaign.scenario)
    }

    fn put(&mut self, key: String, found: CampaignResult) -> TaskResult {
        self.found.insert(key, found);
        shell::write(&Self::path(), serde_json::to_string(self).expect("text and numbers"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_number_of_seeds_is_read_from_the_json_result() {
        let failed = json!({ "seeds": 9, "failures": 1, "stuck": null,
            "failed": [{ "seed": FIRST + 7, "invariant": "I4", "scenario": "crashes" }] });
        let found = read(&failed, "", FIRST, 100).expect("it is one");
        assert_eq!(found.seeds, 8);
        assert!(found.by.is_some_and(|by| by.scenario == "crashes" && by.invariant == "I4"));
        let held = json!({ "seeds": 50, "failures": 0, "stuck": null, "failed": [] });
        let found = read(&held, "", FIRST, 100).expect("it is one");
        assert!(found.seeds == 50 && found.by.is_none());
    }

    #[test]
    fn a_mutant_is_caught_by_the_default_mix_or_by_its_own_scenario() {
        let by = || Some(CaughtBy { scenario: "a".into(), seed: None, invariant: "I1".into() });
        let found = |by| CampaignResult { cpu_seconds: None, seeds: 1, by, traces: None };
        assert!(MutantResult { mix: found(by()), own: None, changes_traces: None }.by().is_some());
        assert!(
            MutantResult { mix: found(None), own: Some(found(by())), changes_traces: None }.by().is_some()
        );
        assert!(MutantResult { mix: found(None), own: None, changes_traces: None }.by().is_none());
    }

    #[test]
    fn a_range_without_a_failure_counts_as_the_slowest() {
        let range = |seeds, invariant: Option<&str>| CampaignResult {
            cpu_seconds: None,
            traces: None,
            seeds,
            by: invariant.map(|name| CaughtBy { scenario: "a".into(), seed: None, invariant: name.into() }),
        };
        let mut ranges = RangeResults(vec![range(9, Some("I4")), range(1, None), range(2, Some("I1"))]);
        assert_eq!(ranges.median(), Some((9, "I4")));
        assert_eq!(ranges.caught_by(), BTreeMap::from([("I1", 1), ("I4", 1)]));
        ranges.0.push(range(1, None));
        assert_eq!(ranges.median(), None);
    }

    #[test]
    fn a_command_that_exceeds_its_time_limit_is_killed() {
        let output = |end: &str| std::env::temp_dir().join(format!("seedfast-{}-{end}", std::process::id()));
        let code = |script, limit| {
            let ended = ended(Command::new("sh").args(["-c", script]), limit, &output("a"), &output("b"));
            ended.expect("the shell runs").and_then(|status| status.code())
        };
        assert_eq!(code("exit 7", Duration::from_secs(60)), Some(7));
        assert_eq!(code("exec sleep 60", Duration::from_millis(50)), None);
        ["a", "b"].map(output).iter().for_each(|path| std::fs::remove_file(path).expect("it was written"));
    }
}
