//! A failure as a small file to commit. Unlike a bundle, it has nothing of the programs or of the build.
//!
//! For a protocol, the file says how many related runs of each sort to try:
//!
//! | key in `[search.runs]` | its runs have |
//! |---|---|
//! | `shrunk`, `unshrunk` | one of the two plans |
//! | `stretched` | the shrunk faults, with more time and the whole workload |
//! | `similar` | fresh seeds with the same types of faults |
//!
//! If the unshrunk plan has a type of fault that you have since turned off, the plan that its seed draws now takes its
//! place.
//!
//! `keep` plans at most 20 million events, so it catches a very rare bug less reliably. You can raise the numbers in
//! the file, and keeping the case again never lowers them. If the bug is already fixed, `keep` uses the rates in the
//! bundle.
//!
//! If the warm-up changes under a script or a rule with `at`, the failure has to be kept again. Faults that the cluster
//! no longer draws are still injected until the file is deleted.
//!
//! Regressions run outside the time of `--for`. If one fails, the seeds run only with `--keep-going`. A damaged
//! regression file is an error. A protocol's program only warns if the file belongs to another scenario or test. In a
//! sharded campaign, one shard tries each file. Replaying one seed with `SEEDFAST_SEED` skips the regressions.
//! `explore` tries them only when it injects faults at requests.

use crate::base::encoding::decode;
use crate::base::old_program::{self, UPGRADE_FROM};
use crate::base::user_error::UserError;
use crate::base::{files, layout, parameters, secrets};
use crate::run::known::short_id;
use crate::run::relatives::{FailureRelatives, RunRelation};
use crate::run::trial::Trial;
use crate::run::{execute, variation};
use crate::store::bundle::{Bundle, located, plan_hash, unwritable};
use crate::store::legacy_plan::LegacyPlan;
use crate::store::numbered_plan::{NamedNumbers, NumberedPlan};
use crate::store::scenario_files;
use crate::store::written_plan::{self, WrittenPlan};
use seedfast_sim::{Nanos, Plan, PlanKey, Scenario, Schedule};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The directory that has one directory of regressions for each scenario or test.
pub(crate) const DIRECTORY: &str = "seedfast-regressions";
const EXTENSION: &str = "regression";
/// The format with a [`LegacyPlan`].
const FIRST_FORMAT: &str = "seedfast regression, format 1";
/// The format that adds `unshrunk` and `search`, and writes plans as bundles do.
const FORMAT_WITH_SEARCH: &str = "seedfast regression, format 2";
/// The same, with the faults and the settings of a bundle of format 8 or 9.
const FORMAT_WITH_UPGRADES: &str = "seedfast regression, format 3";
/// The format that this build writes: the same, with the settings of a bundle of format 10.
const FORMAT: &str = "seedfast regression, format 4";
/// Maximum number of words of the kind in the name of a file, and of characters of each.
const NAME_WORDS: usize = 6;
const WORD_LENGTH: usize = 20;

/// A kept failure.
pub(crate) struct Regression {
    plan: Plan,
    pub(crate) search: Option<RegressionSearch>,
    failure: RegressionOrigin,
}

/// The [relatives](FailureRelatives) that a campaign tries after the case itself.
pub(crate) struct RegressionSearch {
    pub(crate) unshrunk: Trial,
    pub(crate) runs: RelativeCounts,
}

/// The number of runs of each relation.
pub(crate) type RelativeCounts = BTreeMap<RunRelation, u32>;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct WrittenSearch {
    unshrunk_seed: u64,
    runs: RelativeCounts,
}

/// The contents of a file, whose format determines the type of its plans.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RegressionFile<P> {
    plan: P,
    unshrunk: Option<P>,
    search: Option<WrittenSearch>,
    /// It comes last, so that a file which was cut off is not read as a plan with fewer faults.
    failure: RegressionOrigin,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RegressionOrigin {
    kind: String,
    seed: u64,
    /// The name of a scenario without a file. Several of those can share the directory of a test.
    scenario: Option<String>,
    /// The names of the parameters that were set.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    parameters: Vec<String>,
    /// The nodes for which the numbers in the plan stand.
    nodes: Vec<String>,
    /// The end of the warm-up, which moves when programs boot more slowly.
    warm_up: Option<Nanos>,
    format: String,
}

/// Returns the directory of a scenario's regressions: beside its file, or else below the working directory.
pub(crate) fn directory_of(scenario: &str) -> PathBuf {
    match scenario_files::stem(scenario) {
        Some(stem) => Path::new(parameters::split(scenario).0).with_file_name(DIRECTORY).join(stem),
        None => Path::new(DIRECTORY)
            .join(parameters::split(scenario).0.replace(|c: char| !c.is_alphanumeric() && c != '-', "_")),
    }
}

impl FailureRelatives {
    pub(crate) fn unshrunk_hash(&self) -> Option<String> {
        plan_hash("", self.unshrunk.seed, &self.unshrunk.plan).ok()
    }
}

impl Bundle {
    /// Returns the seed that failed, which shrinking may have replaced.
    pub(crate) fn original_seed(&self) -> u64 {
        self.inputs.as_ref().and_then(|inputs| inputs.shrunk_from).unwrap_or(self.seed)
    }

    /// Marks it as the shrunk case of this seed.
    pub(crate) fn set_original_seed(&mut self, seed: u64) {
        self.inputs.get_or_insert_default().shrunk_from = Some(seed);
    }

    /// Whether its rate of variations is that of these relatives. After an edit of the timers, a seed draws another plan.
    pub(crate) fn has_measured(&self, relatives: &FailureRelatives) -> bool {
        let stored = self.inputs.as_ref().and_then(|inputs| inputs.unshrunk_hash.clone());
        stored.is_some() && stored == relatives.unshrunk_hash()
    }

    /// Returns the relatives of its failure, unless that is one of programs, whose runs are too slow for a search.
    pub(crate) fn relatives(&self, scenario: &'static dyn Scenario) -> Option<FailureRelatives> {
        if scenario.executor().is_some() {
            return None;
        }
        let seed = self.original_seed();
        let unshrunk = Trial { seed, plan: execute::plan(scenario, seed).ok()? };
        Some(FailureRelatives {
            scenario,
            shrunk: Trial { seed: self.seed, plan: self.plan.clone() },
            unshrunk,
        })
    }
}

impl Regression {
    pub(crate) fn new(scenario: &dyn Scenario, kind: String, Trial { seed, mut plan }: Trial) -> Self {
        // The bundle of an early release may have an excuse, but a lasting test needs every judge.
        plan.remove(&PlanKey::PanicsExcusedUntil);
        let name = scenario.name();
        let warm_up = variation::warm_up(scenario);
        let failure = RegressionOrigin {
            kind,
            seed,
            scenario: scenario_files::stem(name).is_none().then(|| parameters::split(name).0.to_owned()),
            parameters: parameters::split(name).1.into_keys().map(str::to_owned).collect(),
            nodes: scenario.node_names(),
            warm_up,
            format: FORMAT.to_owned(),
        };
        Regression { plan, search: None, failure }
    }

    pub(crate) fn set_search(&mut self, search: RegressionSearch) {
        self.search = Some(search);
    }

    fn plans_text(&self) -> Result<String, toml::ser::Error> {
        let Some(RegressionSearch { unshrunk, .. }) = &self.search else {
            return written_plan::text("plan", &self.plan);
        };
        Ok([written_plan::text("plan", &self.plan)?, written_plan::text("unshrunk", &unshrunk.plan)?]
            .join("\n"))
    }

    /// Formats the search, with at least the runs of the file that it replaces, which may have been measured before the fix.
    fn search_text(&self, replaced: &Path) -> Result<String, toml::ser::Error> {
        let Some(search) = &self.search else { return Ok(String::new()) };
        let former = std::fs::read(replaced).ok().and_then(|bytes| Self::parse(&bytes).ok()?.search);
        let mut runs = former.map(|former| former.runs).unwrap_or_default();
        for (relation, count) in &search.runs {
            let kept = runs.entry(*relation).or_default();
            *kept = (*kept).max(*count);
        }
        let table = layout::table("search", &WrittenSearch { unshrunk_seed: search.unshrunk.seed, runs })?;
        Ok(format!("# More runs catch the bug more reliably, and take longer.\n{table}\n"))
    }

    /// Returns the name of its scenario, if that is another.
    pub(crate) fn other_scenario(&self, scenario: &dyn Scenario) -> Option<&str> {
        self.failure.scenario.as_deref().filter(|own| *own != parameters::split(scenario.name()).0)
    }

    /// Whether it was found in a scenario of this name. That of a cluster file names none.
    pub(super) fn names(&self, scenario: &dyn Scenario) -> bool {
        self.failure.scenario.as_deref() == Some(parameters::split(scenario.name()).0)
    }

    /// The kind of the failure that was kept.
    pub(crate) fn kind(&self) -> &str {
        &self.failure.kind
    }

    /// Returns the flags with which the failure was found, if any.
    pub(crate) fn flags(&self) -> Option<String> {
        let flag = |name: &String| {
            if name == UPGRADE_FROM { format!("{name} ..") } else { format!("--set {name}=..") }
        };
        let flags = Vec::from_iter(self.failure.parameters.iter().map(flag));
        (!flags.is_empty()).then(|| flags.join(" "))
    }

    /// Returns why it does not apply, if only one of the failure and the scenario has an old program.
    pub(crate) fn other_builds(&self, scenario: &dyn Scenario) -> Option<String> {
        let had_old_program = self.failure.parameters.iter().any(|name| name == UPGRADE_FROM);
        match old_program::split(scenario.name()).1 {
            None if had_old_program => Some(format!("needs {UPGRADE_FROM}")),
            Some(_) if !had_old_program => Some(format!("applies only to a run without {UPGRADE_FROM}")),
            _ => None,
        }
    }

    /// Whether a parameter of the failure is not set now.
    pub(crate) fn lacks_parameter(&self, scenario: &dyn Scenario) -> bool {
        let (_, given) = parameters::split(scenario.name());
        self.failure.parameters.iter().any(|name| !given.contains_key(name.as_str()))
    }

    /// Writes the file into `directory`, and returns its path. Only the same case has the same name.
    pub(crate) fn write(&self, directory: &Path) -> Result<PathBuf, UserError> {
        let plan = self.plans_text().map_err(|error| unwritable(&error))?;
        if secrets::is_in_plan(&plan) {
            return Err(UserError::new(
                "a fault of this failure quotes a secret, so it must not be committed; remove the secret from its rule",
            ));
        }
        let failure = toml::to_string(&self.failure).map_err(|error| unwritable(&error))?;
        let text = |search: &str| {
            format!(
                "# Seedfast tries this case before its seeds. Commit the file.\n\n{plan}\n{search}[failure]\n{failure}"
            )
        };
        let kind = self.failure.kind.to_lowercase();
        let words = kind.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
        let name = String::from_iter(words.take(NAME_WORDS).map(|word| format!("{word:.WORD_LENGTH$}-")));
        let path = directory.join(format!("{name}{}.{EXTENSION}", short_id(&text(""))));
        std::fs::create_dir_all(directory).map_err(|error| {
            UserError::new(format!("cannot create {}: {}", directory.display(), files::plain(&error)))
        })?;
        let search = self.search_text(&path).map_err(|error| unwritable(&error))?;
        files::write(&path, text(&search).as_bytes()).map(|()| path)
    }

    /// Reads the regressions among these files. Other files are ignored.
    pub(super) fn read_all(paths: Vec<PathBuf>) -> Result<Vec<(PathBuf, Regression)>, UserError> {
        let mut all = Vec::new();
        for path in paths {
            let wrong = |why: String| UserError::new(format!("{}: {why}", path.display()));
            if path.extension().unwrap_or_default().eq_ignore_ascii_case(EXTENSION) {
                let bytes = std::fs::read(&path).map_err(|error| wrong(files::plain(&error)))?;
                all.push((path.clone(), Regression::parse(&bytes).map_err(wrong)?));
            }
        }
        Ok(all)
    }

    fn parse(bytes: &[u8]) -> Result<Self, String> {
        #[derive(Deserialize)]
        struct AnyFile {
            failure: AnyOrigin,
        }
        #[derive(Deserialize)]
        struct AnyOrigin {
            format: String,
        }
        let damaged = |why: String| format!("this is not a valid regression ({why}); restore or delete it");
        let text = decode(bytes).map_err(|why| why.to_string())?;
        let invalid = |error: toml::de::Error| damaged(located(&error, &text));
        let format = toml::from_str::<AnyFile>(&text).map_err(invalid)?.failure.format;
        let regression = match format.as_str() {
            FIRST_FORMAT => Self::of_file(toml::from_str(&text).map_err(invalid)?, |plan: LegacyPlan| {
                Ok(upgraded(&plan.into_numbered()))
            }),
            FORMAT_WITH_SEARCH | FORMAT_WITH_UPGRADES => {
                Self::of_file(toml::from_str(&text).map_err(invalid)?, |plan: WrittenPlan<NamedNumbers>| {
                    Ok(upgraded(&plan.into_numbered()?))
                })
            }
            FORMAT => Self::of_file(toml::from_str(&text).map_err(invalid)?, <WrittenPlan>::into_plan),
            _ => {
                return Err(format!(
                    "it is `{format}`, and this build reads up to `{FORMAT}`; use the build that wrote it"
                ));
            }
        };
        regression.map_err(damaged)
    }

    fn of_file<P>(file: RegressionFile<P>, read: fn(P) -> Result<Plan, String>) -> Result<Self, String> {
        let checked = |plan| read(plan).and_then(|plan| plan.schedule.check().map(|()| plan));
        let search = match (file.unshrunk, file.search) {
            (Some(plan), Some(WrittenSearch { unshrunk_seed: seed, runs })) => {
                Some(RegressionSearch { unshrunk: Trial { seed, plan: checked(plan)? }, runs })
            }
            (None, None) => None,
            _ => return Err("it has only one of [unshrunk] and [search]".to_owned()),
        };
        Ok(Regression { plan: checked(file.plan)?, search, failure: file.failure })
    }

    /// Returns the case as it was kept.
    pub(crate) fn stored_case(&self) -> Trial {
        Trial { seed: self.failure.seed, plan: self.plan.clone() }
    }

    /// Returns the case for the scenario as it is now, or why it no longer fits.
    pub(crate) fn case(&self, scenario: &dyn Scenario) -> Result<Trial, String> {
        let RegressionOrigin { seed, nodes, warm_up: former, .. } = &self.failure;
        let present = scenario.node_names();
        let mut case = self.stored_case();
        if *nodes != present
            && (scenario.executor().is_none() || !renumber(&mut case.plan.schedule, nodes, &present))
        {
            return Err(format!(
                "its faults are for the nodes [{}], not for [{}]",
                nodes.join(", "),
                present.join(", ")
            ));
        }
        if scenario.executor().is_none() {
            return Ok(case);
        }

        // Numbers may have been added to the cluster, or removed.
        let mut numbers = execute::plan(scenario, *seed).map_err(UserError::without_advice)?.workload.clone();
        // The seed may draw another test of a suite by now.
        numbers.retain(|key, _| key.test().is_none());
        for (key, value) in &case.plan.workload {
            if key.test().is_some() || numbers.contains_key(key) {
                numbers.insert(key.clone(), *value);
            }
        }
        case.plan.workload = numbers;
        let (former, warm_up) = former.zip(variation::warm_up(scenario)).unwrap_or_default();
        let schedule = &mut case.plan.schedule;
        for at in schedule.faults.iter_mut().map(|timed| &mut timed.at).chain([&mut schedule.end]) {
            if *at > 0 && *at >= former {
                *at = *at - former + warm_up;
            }
        }
        Ok(variation::completed(scenario, &case))
    }
}

/// Returns the plan of a regression up to format 3. Up to release 0.1.7, every protocol had `deep_values`.
fn upgraded(stored: &NumberedPlan) -> Plan {
    let mut plan = stored.to_plan();
    if stored.is_of_early_protocol() {
        plan.set(PlanKey::DeepValues, 0);
    }
    plan
}

/// Adapts a schedule to nodes that were added or reordered. Returns whether that is possible.
fn renumber(schedule: &mut Schedule, former: &[String], present: &[String]) -> bool {
    let places = Vec::from_iter(former.iter().map_while(|name| present.iter().position(|own| own == name)));
    if places.len() != usize::from(schedule.nodes) || schedule.clients > 0 {
        return false;
    }
    schedule.nodes = present.len() as u8;
    let clocks = std::mem::replace(&mut schedule.clocks, vec![Default::default(); present.len()]);
    clocks.into_iter().zip(&places).for_each(|(clock, place)| schedule.clocks[*place] = clock);
    for timed in &mut schedule.faults {
        timed
            .fault
            .each_endpoint(|node| *node = places.get(usize::from(*node)).map_or(*node, |place| *place as u8));
    }
    schedule.check().is_ok()
}
