//! The bundle of a failing seed: one text file that replays without the sampler, on another machine and with later
//! builds.
//!
//! A bundle consists of a header (format, scenario, seed, what broke, the trace's hash, the build that ran it) and the
//! explicit plan. It may be edited by hand: the header contains a hash of what is run, so that a replay detects that
//! the recorded verdict no longer applies.
//!
//! Format 2 adds events, 3 a failure rate, 4 deviations and executables, 5 programs and `strike`, 6 unread files and the
//! kind of the failure, 7 the typed plan, and 8 upgrades, ages, lies, duplicates and faults at time zero. Format 9 hashes
//! the plan as it is written. It adds `has_judge` to the verdict, faults of the kind `branch`, `is_spaced` to triggers,
//! `groups_exits` to the label of a request, `poisons_pages` to the disk, and further numbers of a plan, whose names begin with `seedfast-`.
//! Format 10 adds `release`, and has no setting that selects the behaviour of an earlier release.
//!
//! A bundle of any format runs under the present engine, with every judge. Its trace binds only the release that wrote it.

pub(crate) mod legacy;
mod sentence;

use crate::base::files;
use crate::base::identity::{BuildIdentity, RELEASE};
use crate::base::old_program;
use crate::base::secrets;
use crate::base::user_error::UserError;
use crate::run::failure_kind::{self, FailureKind};
use crate::store::recorded::RecordedEvents;
use crate::store::scenario_files;
use crate::store::written_plan::{self, WrittenPlan};
use seedfast_sim::evidence::Evidence;
use seedfast_sim::sorting::CollectTree;
use seedfast_sim::{FailureIdentity, MachineReads, Outcome, Plan, Scenario};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::path::Path;

pub use crate::run::events::hash;
pub use crate::store::inputs::ScenarioInputs;
pub use crate::store::rate::FailureRate;

/// The format that this build writes. It also reads those of all earlier builds.
pub const FORMAT: i64 = 10;
/// The first format in which the name of a user's judge differs from an equal one of the engine.
const FORMAT_WITH_MARKED_NAMES: i64 = 10;

/// Everything that is saved about a failing seed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Bundle {
    /// The format of the file that it was read from, or else [`FORMAT`].
    pub format: i64,
    /// The release of Seedfast that ran the seed, or the range of those that may have written an early format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// The scenario's name.
    pub scenario: String,
    /// The seed of all random draws that the plan does not determine.
    pub seed: u64,
    /// The number of the schedule, if an exploration found the failure. All of its schedules have the same seed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explored: Option<u64>,
    /// The verdict on the run; absent in a bundle that was written without running it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<SavedVerdict>,
    /// How often the campaign that found the failure saw it; absent if the seed was chosen by hand.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<FailureRate>,
    /// How many variations of this case failed in the same way, if shrinking has measured that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variation_rate: Option<FailureRate>,
    /// Which of the kinds of its seed this one is, from 2 on; absent for the first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ordinal: Option<usize>,
    /// What else the exploration found, if the failure is that of a fault at a request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub finding: Option<FindingExtent>,
    /// A hash of `scenario`, `seed` and `plan` as this build writes them, unless they were edited.
    pub plan_hash: String,
    /// The build that ran the seed.
    pub build: BuildIdentity,
    /// The plan that is run.
    #[serde(serialize_with = "written_plan::serialize", deserialize_with = "legacy::read_any_plan")]
    pub plan: Plan,
    /// The cluster file, and the hashes of executables and libraries; or the origin of a shrunk case.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inputs: Option<ScenarioInputs>,
    /// The events of the run that were kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub events: Option<RecordedEvents>,
}

/// The extent of a finding within its exploration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[doc(hidden)]
pub struct FindingExtent {
    /// The affected tests, as the numbers of a plan that select them.
    pub(crate) tests: Vec<String>,
    /// The short names of the other kinds, which a fix of this one need not remove.
    pub(crate) other_kinds: Vec<String>,
}

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SavedVerdict {
    /// The invariant that broke; absent if all held.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub invariant: Option<String>,
    /// A description of what was observed, in one sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub what: Option<String>,
    /// True time in nanoseconds at which the invariant broke.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<u64>,
    /// XXH3-128 of the canonical trace, in hexadecimal: what `xxh128sum` prints for the file of `--trace`.
    pub trace_hash: String,
    /// Number of events in the trace.
    pub events: u64,
    /// What the kind of the failure follows from; absent before format 6, in some files up to format 9, and in printed tests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub failure: Option<FailureIdentity>,
    /// Whether the invariant is a judge or a test, which an edit can remove. Formats before 9 do not record that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_judge: bool,
}

impl SavedVerdict {
    /// Returns the verdict on `outcome`.
    pub fn of(outcome: &Outcome) -> Self {
        let broken = outcome.broken.as_ref();
        SavedVerdict {
            invariant: broken.map(|broken| broken.violation.invariant.clone()),
            what: broken.map(|broken| secrets::mask(&broken.violation.what)),
            at: broken.map(|broken| broken.at),
            trace_hash: hash(outcome.trace_hash),
            events: outcome.events,
            failure: outcome.failures.first().map(|record| failure_kind::masked(&record.identity)),
            has_judge: outcome
                .failed_check()
                .is_some_and(|check| has_judge(&outcome.evidence, check.judge())),
        }
    }
}

/// Whether a judge, a test or a suite with this name has reported what it examined.
pub(crate) fn has_judge(evidence: &Evidence, judge: Option<&str>) -> bool {
    let Some(judge) = judge else { return false };
    let subjects = [judge.to_owned(), format!("test {judge}"), format!("suite {judge}")];
    subjects.iter().any(|subject| evidence.subjects().contains_key(subject))
}

/// Everything except the plan, in an order that is useful to readers.
#[derive(Serialize)]
struct HeadText<'a> {
    format: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    release: Option<&'a str>,
    scenario: &'a str,
    seed: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    explored: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ordinal: Option<usize>,
    plan_hash: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    verdict: Option<&'a SavedVerdict>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rate: Option<FailureRate>,
    #[serde(skip_serializing_if = "Option::is_none")]
    variation_rate: Option<FailureRate>,
    #[serde(skip_serializing_if = "Option::is_none")]
    finding: Option<&'a FindingExtent>,
    build: &'a BuildIdentity,
}

/// The fields that a bundle of any format is expected to have.
#[derive(Deserialize)]
struct BundleHeader {
    format: Option<i64>,
    build: Option<HeadBuild>,
}

#[derive(Deserialize)]
struct HeadBuild {
    commit: Option<String>,
}

impl Bundle {
    /// Creates the bundle of a seed and, if it was run, of the result.
    ///
    /// # Errors
    /// If the plan holds something that the format cannot express.
    pub fn new(
        scenario: &str,
        seed: u64,
        mut plan: Plan,
        outcome: Option<&Outcome>,
    ) -> Result<Self, UserError> {
        plan.schedule.gather_limits();
        Ok(Bundle {
            format: FORMAT,
            release: Some(RELEASE.to_owned()),
            explored: None,
            scenario: scenario.to_owned(),
            seed,
            verdict: outcome.map(SavedVerdict::of),
            plan_hash: plan_hash(scenario, seed, &plan)?,
            build: BuildIdentity::current().clone(),
            plan,
            rate: None,
            variation_rate: None,
            ordinal: None,
            finding: None,
            inputs: None,
            events: None,
        })
    }

    /// Creates the bundle of a run of this process, with the inputs of its scenario.
    pub(crate) fn of(
        scenario: &dyn Scenario,
        seed: u64,
        plan: Plan,
        outcome: &Outcome,
    ) -> Result<Self, UserError> {
        Ok(Bundle::new(scenario.name(), seed, plan, Some(outcome))?.with_inputs(scenario))
    }

    pub(crate) fn with_inputs(self, scenario: &dyn Scenario) -> Self {
        let inputs = ScenarioInputs::of(scenario);
        if let (Some(source), Some(inputs)) = (scenario_files::read_for(scenario), &inputs) {
            source.keep_local_copies(inputs, None);
        }
        Bundle { inputs: inputs.or(self.inputs), ..self }
    }

    /// Adds what a run of programs has read of this machine, and of the files of its scenario.
    pub(crate) fn with_machine(mut self, scenario: &dyn Scenario, reads: Option<&MachineReads>) -> Self {
        if let (Some(executor), Some(reads)) = (scenario.executor(), reads) {
            let inputs = self.inputs.get_or_insert_default();
            let source = scenario_files::read_for(scenario);
            if let Some(source) = source {
                let code = std::mem::take(&mut inputs.code);
                *inputs = ScenarioInputs { code, ..source.inputs(Some(&reads.sources)) };
                source.keep_local_copies(inputs, Some(&reads.sources));
            }
            let is_private = |path: &Path| source.is_some_and(|source| source.is_private_place(path));
            inputs.machine = Some(executor.describe_machine(reads, &is_private));
        }
        self
    }

    /// Adds the events from the trace of the run, so that a later build can report the first one that differs.
    pub fn with_events(self, trace: &[u8]) -> Self {
        // Messages and writes can contain, in any encoding, whatever a program has read of a project.
        let is_private = scenario_files::stem(&self.scenario).is_some() || secrets::exist();
        let events = if is_private { RecordedEvents::redacted(trace) } else { RecordedEvents::of(trace) };
        Bundle { events, ..self }
    }

    /// Returns what identifies the bundle within a campaign.
    pub(crate) fn key(&self) -> String {
        self.plan_hash.clone() + &self.ordinal_suffix()
    }

    fn ordinal_suffix(&self) -> String {
        self.ordinal.map(|ordinal| format!("-kind{ordinal}")).unwrap_or_default()
    }

    /// Reads a bundle that has to record a failure, and returns it with the kind.
    pub(crate) fn read_failure(path: &Path) -> Result<(Self, FailureKind), UserError> {
        let bundle = Bundle::read(path)?;
        bundle.check_variable(path)?;
        let file = path.display();
        let invalid =
            |why| UserError::new(format!("{file}: its plan cannot be run: {why}; correct it by hand"));
        bundle.plan.schedule.check().map_err(invalid)?;
        match bundle.kind() {
            Some(kind) => Ok((bundle, kind)),
            None => Err(UserError::new(format!(
                "{file} records no failure; name the bundle of a seed that failed"
            ))),
        }
    }

    /// Writes the file. The replay of one seed measures no rate, so it keeps that of the same failure in the former file.
    pub(crate) fn write(&self, path: &Path) -> Result<(), UserError> {
        let mut bundle = self.clone();
        // An exploration has no rates.
        if self.explored.is_none() {
            bundle.rate = self.rate.or_else(|| self.former_rate(path));
        }
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        bundle.write_text(path, &bundle.text_named(&name)?)
    }

    /// Returns the file's name, which consists of the scenario and the seed or the number of the schedule.
    pub fn file_name(&self) -> String {
        format!("{}.repro", self.stem(self.seed))
    }

    /// Returns how the names of its files begin, if it stems from `seed`.
    pub(crate) fn stem(&self, seed: u64) -> String {
        self.explored
            .map_or_else(|| file_stem(&self.scenario, seed), |number| schedule_stem(&self.scenario, number))
            + &self.ordinal_suffix()
    }

    /// Returns the file's text.
    ///
    /// # Errors
    /// If the plan holds something that the format cannot express.
    pub fn to_text(&self) -> Result<String, UserError> {
        self.text_named(&self.file_name())
    }

    /// Returns the text of a file with this name.
    pub(crate) fn text_named(&self, name: &str) -> Result<String, UserError> {
        self.text_titled("A failing seed", name)
    }

    /// Returns the text of a file with this name, whose first comment begins with `title`.
    pub(crate) fn text_titled(&self, title: &str, name: &str) -> Result<String, UserError> {
        let head = HeadText {
            format: FORMAT,
            release: self.release.as_deref(),
            scenario: &self.scenario,
            seed: self.seed,
            explored: self.explored,
            plan_hash: &self.plan_hash,
            verdict: self.verdict.as_ref(),
            rate: self.rate,
            variation_rate: self.variation_rate,
            ordinal: self.ordinal,
            finding: self.finding.as_ref(),
            build: &self.build,
        };
        let mut body = toml::to_string(&head).map_err(|error| unwritable(&error))?;
        body.push('\n');
        body.push_str(&written_plan::text("plan", &self.plan).map_err(|error| unwritable(&error))?);
        if let Some(inputs) = &self.inputs {
            body.push_str(match inputs.code.is_empty() && inputs.has_origin() {
                true => "\n# The origin of this shrunk case.\n",
                false => "\n# The files on which the run depended, with their hashes.\n",
            });
            body.push_str(&section("inputs", inputs)?);
        }
        if let Some(events) = &self.events {
            body.push_str("\n# The events of the run, for `replay --check`; they may be cut off.\n");
            body.push_str(&section("events", events)?);
        }
        Ok(format!(
            "# {title} of {program}. This replays it:\n\
             #     {command} replay {name}{old}\n\
             # [plan] may be edited: probabilities are parts per million, clock rates parts per billion, and times without a\n\
             # unit nanoseconds. Without a fault it replays the same run without that fault.\n\n{body}",
            program = self.build.program,
            command = self.build.command(),
            old = old_program::split(&self.scenario).1.map(old_program::unnamed_flag).unwrap_or_default(),
        ))
    }

    /// Parses a bundle's text; `name` is the name that errors contain.
    ///
    /// # Errors
    /// If the text is not a bundle of a known format.
    pub fn from_text(text: &str, name: &str) -> Result<Self, UserError> {
        let head: BundleHeader = toml::from_str(text).map_err(|error| {
            UserError::new(format!("{name} is not a valid bundle: {}", located(&error, text)))
        })?;
        let bundle = match head.format {
            Some(FORMAT) => Self::parse(text),
            Some(format @ 1..FORMAT) => legacy::parse(text, format),
            Some(other) => {
                let commit = head.build.and_then(|build| build.commit);
                let commit = commit.map_or_else(String::new, |commit| format!(" (commit {commit})"));
                return Err(UserError::new(format!(
                    "{name} is a bundle of format {other}, this build reads formats 1 to {FORMAT}; replay it with the \
                     build that wrote it{commit}"
                )));
            }
            None => {
                return Err(UserError::new(format!(
                    "{name} is not a valid bundle: it does not begin with a line such as `format = {FORMAT}`"
                )));
            }
        };
        bundle.map_err(|why| UserError::new(format!("{name} cannot be replayed: {why}")))
    }

    fn parse(text: &str) -> Result<Self, String> {
        let plan = read_plan::<WrittenPlan>(text)?.into_plan()?;
        let bundle = Self::around(plan, text)?;
        if bundle.has_edited_triggers() {
            bundle.plan.schedule.check_triggers()?;
        }
        Ok(bundle)
    }

    /// Reads all of a bundle but its plan.
    fn around(plan: Plan, text: &str) -> Result<Self, String> {
        Ok(Bundle { plan, ..toml::from_str(text).map_err(|error| located(&error, text))? })
    }

    /// Whether its triggers need a check. What a scenario has drawn always replays.
    fn has_edited_triggers(&self) -> bool {
        self.plan.schedule.has_triggers() && self.is_edited()
    }

    /// Reads a bundle from a file.
    ///
    /// # Errors
    /// If the file cannot be read or is not a bundle of a known format.
    pub fn read(path: &Path) -> Result<Self, UserError> {
        Bundle::from_text(&files::read_text(path)?, &path.display().to_string())
    }

    /// Returns the kind of the recorded failure.
    pub(crate) fn kind(&self) -> Option<FailureKind> {
        let SavedVerdict { invariant, what, failure, .. } = self.verdict.as_ref()?;
        Some(match failure {
            Some(identity) if self.format < FORMAT_WITH_MARKED_NAMES => {
                FailureKind::of_identity(identity).unmarked()
            }
            Some(identity) => FailureKind::of_identity(identity),
            None => sentence::kind(invariant.as_ref()?, what.as_deref().unwrap_or_default()),
        })
    }

    /// Whether the scenario, the seed or the plan was changed after the bundle had been written.
    pub fn is_edited(&self) -> bool {
        plan_hash(&self.scenario, self.seed, &self.plan).map_or(true, |hash| hash != self.plan_hash)
    }

    /// Removes the values of `--set` from a bundle that was not edited.
    pub(crate) fn without_parameter_values(self) -> Result<Self, UserError> {
        let scenario = crate::base::parameters::redacted(&self.scenario);
        Ok(Bundle { plan_hash: plan_hash(&scenario, self.seed, &self.plan)?, scenario, ..self })
    }
}

/// Returns how the names of the files of one run begin.
pub(crate) fn file_stem(scenario: &str, seed: u64) -> String {
    let scenario = scenario_files::stem(scenario).unwrap_or(crate::base::parameters::split(scenario).0);
    format!("{}-{seed}", scenario.replace(|c: char| !c.is_alphanumeric() && c != '-', "_"))
}

/// Returns how the names of the files of an explored schedule begin.
pub(crate) fn schedule_stem(scenario: &str, number: u64) -> String {
    file_stem(&format!("{scenario}-schedule"), number)
}

/// Returns a hash of everything that determines what a replay runs.
pub(super) fn plan_hash(scenario: &str, seed: u64, plan: &Plan) -> Result<String, UserError> {
    let plan = written_plan::text("plan", plan).map_err(|error| unwritable(&error))?;
    Ok(hash_of_text(scenario, seed, &plan))
}

fn hash_of_text(scenario: &str, seed: u64, plan: &str) -> String {
    let text = format!("{scenario}\n{seed}\n{plan}");
    format!("{:016x}", seedfast_boundary::checksum::xxh3_64(text.as_bytes()))
}

/// Reads only the plan of a bundle. With the type of its format, errors have their lines.
fn read_plan<P: DeserializeOwned>(text: &str) -> Result<P, String> {
    #[derive(Deserialize)]
    struct OnlyPlan<P> {
        plan: P,
    }
    toml::from_str(text).map(|OnlyPlan { plan }| plan).map_err(|error| located(&error, text))
}

fn section(name: &str, contents: &impl Serialize) -> Result<String, UserError> {
    toml::to_string(&std::iter::once((name, contents)).collect_map()).map_err(|error| unwritable(&error))
}

pub(super) fn unwritable(error: &toml::ser::Error) -> UserError {
    UserError::new(format!("the scenario drew a plan that a bundle cannot express: {error}"))
}

/// Formats an error and its location in one line.
pub(super) fn located(error: &toml::de::Error, text: &str) -> String {
    let message = error.message().replace('\n', " ");
    match error.span() {
        Some(span) => {
            let line = text.get(..span.start).map_or(1, |before| before.matches('\n').count() + 1);
            format!("line {line}: {message}")
        }
        None => message,
    }
}

#[cfg(test)]
mod tests;
