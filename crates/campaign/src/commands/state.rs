//! The state that a campaign saves in its directory, so that it can be continued and its parts can be merged: one file,
//! which is replaced atomically and contains the sums over the lowest seeds.
//!
//! A campaign may be killed at any time. Then the file contains the last saved state, and later seeds are run again.
//! Because sums are merged in the order of the seeds, the result is bit for bit that of an uninterrupted campaign,
//! except for the duration.

use crate::base::identity::BuildIdentity;
use crate::base::names::{self, Name};
use crate::base::seeds::{SeedRange, Shard};
use crate::base::text::count;
use crate::base::user_error::UserError;
use crate::base::{files, interrupt};
use crate::commands::run::RunSettings;
use crate::engine::behaviours::ScenarioBehaviours;
use crate::engine::campaign::{Campaign, CampaignState, Stuck, Sums};
use crate::engine::refusal::Refusals;
use crate::engine::regressions::{RegressionResult, TriedRegression};
use crate::engine::tally::Tally;
use crate::explore::census::Census;
use crate::store::inputs::{self, FileHashes, ScenarioInputs};
use crate::store::old_subjects;
use seedfast_sim::{Scenario, costs_of, sizes_of};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The name of the file.
pub(crate) const FILE: &str = "campaign.json";
/// The new name of an unfinished campaign's file after another campaign has started in its directory.
const INTERRUPTED: &str = "campaign.interrupted.json";
/// The lock file, which is locked while a campaign runs.
const LOCK: &str = ".campaign.lock";
/// The format of a campaign without refused seeds.
const FORMAT: &str = "seedfast campaign, format 1";
/// The format that adds `refusals`. Builds that cannot report them must not read such a file.
const FORMAT_WITH_REFUSALS: &str = "seedfast campaign, format 2";
/// The format that adds `inputs`, and `explored`, with which all seeds in the file are numbers of schedules.
const FORMAT_WITH_INPUTS: &str = "seedfast campaign, format 3";
/// The format that adds `evidence`, and whose failures have bundles of format 5.
const FORMAT_WITH_EVIDENCE: &str = "seedfast campaign, format 4";
/// The format that adds known failures, regressions and requests, and whose failures have bundles of format 6.
const FORMAT_WITH_KINDS: &str = "seedfast campaign, format 5";
/// The format that adds `behaviours`.
const FORMAT_WITH_BEHAVIOURS: &str = "seedfast campaign, format 6";
/// The format that adds costs and sizes, and whose failures have bundles of format 7.
const FORMAT_WITH_COSTS: &str = "seedfast campaign, format 7";
/// The format whose failures have bundles of format 8.
const FORMAT_WITH_UPGRADES: &str = "seedfast campaign, format 8";
/// The format whose failures have their plans as bundles write them, and may have `lacks_new_process`.
/// It adds `canaries` and the `rules` of evidence.
const FORMAT_WITH_CANARIES: &str = "seedfast campaign, format 9";
/// The format whose failures have bundles of format 10. It adds the `kind` of subjects, and `user(NAME)` for warnings.
const NEWEST_FORMAT: &str = "seedfast campaign, format 10";
/// Minimum time between two saves.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// A save takes at most one part in this number of the campaign's time.
const SHARE: u32 = 20;

/// The contents of the file.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SavedCampaign {
    /// The oldest format from [`FORMAT`] to [`NEWEST_FORMAT`] that can express the contents.
    pub(crate) format: String,
    /// The build that ran the campaign.
    pub(crate) build: BuildIdentity,
    /// The scenarios among which seeds are distributed.
    pub(crate) scenarios: Vec<String>,
    /// The files on which each scenario depends, if it has any.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    inputs: BTreeMap<String, FileHashes>,
    /// The first seed, before sharding.
    pub(crate) first: u64,
    /// The end of the seeds, excluded, before sharding.
    pub(crate) end: u64,
    /// The part's number from 0, and the number of parts.
    pub(crate) shard: (u64, u64),
    /// Percentage of seeds that are run twice.
    pub(crate) rerun_percent: u8,
    /// Whether the campaign continues after a failure.
    pub(crate) keep_going: bool,
    /// Whether the campaign has ended: after all its seeds, at its time limit, or after a failure.
    pub(crate) is_complete: bool,
    /// The duration so far.
    pub(crate) wall_nanos: u64,
    /// The seed that did not end.
    pub(crate) stuck: Option<SavedStuck>,
    /// The results so far.
    pub(crate) sums: Sums,
    /// The behaviours of each scenario; empty if they were not counted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) behaviours: Vec<ScenarioBehaviours>,
    /// The seeds that could not be run.
    #[serde(default, skip_serializing_if = "Refusals::is_empty")]
    pub(crate) refusals: Refusals,
    /// The regressions that were tried before the seeds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(serialize_with = "crate::base::secrets::serialize_masked")]
    pub(crate) regressions: Vec<TriedRegression>,
    /// The schedules, if the campaign is an exploration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) explored: Option<Census>,
    /// The state of the search, in the file of a build that had `run --guide`.
    #[serde(default, skip_serializing, rename = "guided")]
    _guided: IgnoredAny,
}

/// A seed that did not end.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SavedStuck {
    #[serde(deserialize_with = "names::one")]
    pub(crate) scenario: Name,
    pub(crate) seed: u64,
    pub(crate) after_nanos: u64,
}

impl SavedCampaign {
    fn of(settings: &RunSettings) -> Self {
        let (campaign, explored) =
            (&settings.campaign, settings.explored.as_ref().map(|(_, census)| census.clone()));
        let SeedRange { first, end, shard } = campaign.span;
        let mut saved = SavedCampaign {
            format: FORMAT.to_owned(),
            explored,
            inputs: BTreeMap::new(),
            build: BuildIdentity::current().clone(),
            scenarios: campaign.scenarios.iter().map(|scenario| scenario.name().to_owned()).collect(),
            first,
            end,
            shard: (shard.index, shard.count),
            rerun_percent: campaign.rerun_percent,
            keep_going: campaign.keep_going,
            is_complete: false,
            wall_nanos: 0,
            stuck: None,
            sums: Sums::none(campaign.scenarios.len()),
            behaviours: Vec::new(),
            refusals: Refusals::default(),
            regressions: Vec::new(),
            _guided: IgnoredAny,
        };
        for scenario in &campaign.scenarios {
            let inputs = ScenarioInputs::of(*scenario);
            saved.inputs.extend(inputs.map(|inputs| (scenario.name().to_owned(), inputs.hashes())));
        }
        saved.set_format();
        saved
    }

    /// Chooses the oldest format that can express the contents.
    fn set_format(&mut self) {
        let has_kinds = self.sums.tallies.iter().any(|tally| !tally.known.is_empty() || tally.unlisted > 0)
            || self.explored.as_ref().is_some_and(|census| census.requests.is_some())
            || !self.regressions.is_empty();
        let has_evidence = self.sums.tallies.iter().any(|tally| !tally.evidence.is_empty());
        let mut evidence = self.sums.tallies.iter().map(|tally| &tally.evidence);
        let has_costs =
            evidence.any(|evidence| costs_of(evidence).is_some() || !sizes_of(evidence).is_empty());
        let has_warnings =
            self.regressions.iter().any(|tried| matches!(tried.result, RegressionResult::Stale { .. }))
                || self.sums.tallies.iter().any(|Tally { evidence, .. }| {
                    evidence.warnings().next().is_some() || !evidence.accepted().is_empty()
                });
        let has_canaries_or_rules = self.sums.tallies.iter().any(|tally| {
            tally.canaries.is_some()
                || tally.evidence.subjects().values().any(|subject| !subject.rules().is_empty())
        });
        let has_subjects = self.sums.tallies.iter().any(|tally| !tally.evidence.subjects().is_empty());
        let format = if !self.sums.signatures.is_empty() || has_subjects {
            NEWEST_FORMAT
        } else if has_warnings || has_canaries_or_rules {
            FORMAT_WITH_CANARIES
        } else if has_costs {
            FORMAT_WITH_COSTS
        } else if !self.behaviours.is_empty() {
            FORMAT_WITH_BEHAVIOURS
        } else if has_kinds {
            FORMAT_WITH_KINDS
        } else if has_evidence {
            FORMAT_WITH_EVIDENCE
        } else if !self.inputs.is_empty() || self.explored.is_some() {
            FORMAT_WITH_INPUTS
        } else if !self.refusals.is_empty() {
            FORMAT_WITH_REFUSALS
        } else {
            FORMAT
        };
        format.clone_into(&mut self.format);
    }

    /// Names the files of common scenarios that `other` had in another version.
    pub(crate) fn differing_inputs(&self, other: &SavedCampaign) -> Vec<String> {
        let mut parts = Vec::new();
        for (scenario, there) in &self.inputs {
            let Some(here) = other.inputs.get(scenario) else { continue };
            // A state that was first saved after some runs also lists the executables of their child processes.
            let [mut there, mut here] = [there.clone(), here.clone()];
            there.retain(|path, _| here.contains_key(path));
            here.retain(|path, _| there.contains_key(path));
            parts.extend(inputs::differences(&there, &here));
        }
        parts
    }

    /// Reads the file of a directory; `None` if it does not exist.
    ///
    /// # Errors
    /// If the file does not belong to a campaign, has another format, or is inconsistent.
    pub(crate) fn read(directory: &Path) -> Result<Option<Self>, UserError> {
        #[derive(Deserialize)]
        struct Head {
            format: String,
        }
        let path = directory.join(FILE);
        if !path.exists() {
            return Ok(None);
        }
        let name = path.display();
        let wrong = |why: String| UserError::new(format!("{name} cannot be read: {why}"));
        // With the bundles of many kinds, it exceeds the limit of `files::read_text`.
        let text = fs::read_to_string(&path).map_err(|error| wrong(files::plain(&error)))?;
        let head: Head = serde_json::from_str(&text)
            .map_err(|_| wrong("it is not the file of a campaign; name another directory".to_owned()))?;
        if ![
            FORMAT,
            FORMAT_WITH_REFUSALS,
            FORMAT_WITH_INPUTS,
            FORMAT_WITH_EVIDENCE,
            FORMAT_WITH_KINDS,
            FORMAT_WITH_BEHAVIOURS,
            FORMAT_WITH_COSTS,
            FORMAT_WITH_UPGRADES,
            FORMAT_WITH_CANARIES,
            NEWEST_FORMAT,
        ]
        .contains(&head.format.as_str())
        {
            let format = head.format;
            return Err(wrong(format!(
                "it is `{format}`, this build reads `{FORMAT}` and formats 2 to 10; use the build that wrote it"
            )));
        }
        let mut kept: SavedCampaign =
            serde_json::from_str(&text).map_err(|error| wrong(error.to_string()))?;
        let shard = kept.shard.1 > 0 && kept.shard.0 < kept.shard.1;
        let lacks_examples = kept.refusals.0.values().any(|refused| refused.examples.is_empty())
            || kept.sums.signatures.values().any(|signature| signature.examples.is_empty());
        if !shard
            || lacks_examples
            || kept.explored.as_ref().is_some_and(|census| {
                (kept.first, kept.end, kept.scenarios.len()) != (0, census.schedules(), 1)
            })
            || kept.first >= kept.end
            || kept.sums.tallies.len() != kept.scenarios.len()
            || ![0, kept.scenarios.len()].contains(&kept.behaviours.len())
        {
            return Err(wrong("its contents are inconsistent".to_owned()));
        }
        kept.sums.tallies.iter_mut().for_each(|tally| old_subjects::state_kinds(&mut tally.evidence));
        Ok(Some(kept))
    }

    /// Returns the seeds that the campaign was to run.
    pub(crate) fn span(&self) -> SeedRange {
        let (index, count) = self.shard;
        SeedRange { first: self.first, end: self.end, shard: Shard { index, count } }
    }

    /// Returns what one run is called.
    pub(crate) fn noun(&self) -> &'static str {
        if self.explored.is_some() { "schedule" } else { "seed" }
    }

    /// Returns the command, with the flags that select the schedules of an exploration.
    pub(crate) fn command(&self) -> String {
        self.explored
            .as_ref()
            .map_or_else(|| "`run`".to_owned(), |census| format!("`explore {}`", census.bounds.flags()))
    }

    /// Returns the duration so far.
    pub(crate) fn wall(&self) -> Duration {
        Duration::from_nanos(self.wall_nanos)
    }

    /// Returns the seed that did not end, if its scenario is one of `scenarios`.
    pub(crate) fn stuck(&self, scenarios: &[&'static dyn Scenario]) -> Option<Stuck> {
        let SavedStuck { scenario, seed, after_nanos } = self.stuck.as_ref()?;
        let scenario = crate::store::scenarios::find(scenarios, scenario).ok()?;
        Some(Stuck { scenario, seed: *seed, after: Duration::from_nanos(*after_nanos) })
    }

    /// Returns descriptions of the settings in which `other` differs from this campaign.
    pub(crate) fn differences(&self, other: &SavedCampaign) -> Vec<String> {
        let mut parts = Vec::new();
        let mut compare = |name: &str, there: String, here: String| {
            if there != here {
                parts.push(format!("{name} {there} there, {here} here"));
            }
        };
        compare("scenarios", self.scenarios.join(" "), other.scenarios.join(" "));
        compare("command", self.command(), other.command());
        compare(&format!("{}s", self.noun()), seeds(self), seeds(other));
        compare("shard", self.span().shard.to_string(), other.span().shard.to_string());
        compare("--rerun", self.rerun_percent.to_string(), other.rerun_percent.to_string());
        compare("--keep-going", yes(self.keep_going), yes(other.keep_going));
        parts.extend(other.build.differences(&self.build));
        parts.extend(self.differing_inputs(other));
        parts
    }
}

fn seeds(kept: &SavedCampaign) -> String {
    if kept.end == u64::MAX { format!("{}..", kept.first) } else { format!("{}..{}", kept.first, kept.end) }
}

fn yes(on: bool) -> String {
    if on { "yes" } else { "no" }.to_owned()
}

/// Saves a campaign's state while it runs.
pub(crate) struct StateFile {
    path: PathBuf,
    kept: SavedCampaign,
    due: Option<Instant>,
    /// The error of the last save, if it failed.
    pub(crate) problem: Option<UserError>,
    /// The locked lock file.
    lock: Option<File>,
}

impl Drop for StateFile {
    fn drop(&mut self) {
        // Closing it is not enough while a child of this process has a copy of the descriptor.
        let _ = self.lock.as_ref().map(File::unlock);
    }
}

/// The state from which a campaign continues.
pub(crate) struct Opened {
    /// `None` if another running process uses the directory.
    pub(crate) state_file: Option<StateFile>,
    /// The results so far.
    pub(crate) state: CampaignState,
    /// A note for the user.
    pub(crate) note: Option<String>,
}

impl Opened {
    /// Returns the state of a new campaign without a directory.
    pub(crate) fn nothing(campaign: &Campaign) -> Self {
        Opened { state_file: None, state: campaign.start(), note: None }
    }
}

impl StateFile {
    /// Opens `directory`, which must exist, for a campaign. Continues from the saved state only if `resumes` is set.
    ///
    /// # Errors
    /// If the campaign is to continue but cannot, because the directory belongs to another campaign or is in use.
    pub(crate) fn open(directory: &Path, settings: &RunSettings, resumes: bool) -> Result<Opened, UserError> {
        let name = directory.display();
        let (fresh, campaign) = (SavedCampaign::of(settings), &settings.campaign);
        let begin =
            |state_file: Option<StateFile>, note| Opened { state_file, note, ..Opened::nothing(campaign) };
        let lock = match lock(directory) {
            Ok(lock) => lock,
            Err(()) if resumes => {
                return Err(UserError::new(format!(
                    "another process is running a campaign in {name}; let it end, or name another directory with --out"
                )));
            }
            Err(()) => {
                let note = format!(
                    "note: another campaign saves its results in {name}; this one saves only its bundles\n"
                );
                return Ok(begin(None, Some(note)));
            }
        };
        sweep(directory);
        let path = directory.join(FILE);
        let state_file = StateFile { path, kept: fresh.clone(), due: None, problem: None, lock };
        let Some(found) = SavedCampaign::read(directory)? else { return Ok(begin(Some(state_file), None)) };
        if resumes {
            let differences = found.differences(&fresh);
            if !differences.is_empty() {
                return Err(UserError::new(format!(
                    "{name} contains another campaign ({}); name another directory with --out",
                    differences.join("; ")
                )));
            }
            let note = (found.sums.seeds > 0).then(|| {
                let seeds = count(found.sums.seeds, found.noun());
                format!("continuing after {seeds} that were run before in {name}\n")
            });
            let before = found.wall();
            let mut state = CampaignState::new(found.sums, found.refusals, before);
            // A campaign that was killed before its first seed has saved no lists.
            state.behaviours =
                if state.sums.seeds == 0 { campaign.start().behaviours } else { found.behaviours };
            return Ok(Opened { state_file: Some(state_file), state, note });
        }
        let note = (!found.is_complete).then(|| {
            let kept = directory.join(INTERRUPTED);
            let seeds = count(found.sums.seeds, found.noun());
            match fs::rename(directory.join(FILE), &kept) {
                Ok(()) => format!(
                    "note: {name} held a campaign that was interrupted after {seeds}; without --resume it \
                     is not continued, and its state was moved to {}\n",
                    kept.display()
                ),
                Err(_) => String::new(),
            }
        });
        // The present file belongs to a campaign that is over. It is replaced now, so that it cannot be mistaken for
        // the state of this one if this one is killed soon.
        state_file.write()?;
        Ok(begin(Some(state_file), note))
    }

    fn write(&self) -> Result<(), UserError> {
        serde_json::to_vec(&self.kept)
            .map_err(|error| UserError::new(format!("the campaign's sums cannot be written: {error}")))
            .and_then(|bytes| files::write(&self.path, &bytes))
    }

    pub(crate) fn set_regressions(&mut self, regressions: &[TriedRegression]) {
        self.kept.regressions = regressions.to_vec();
    }

    /// Whether it is time to save the state again.
    pub(crate) fn is_due(&self) -> bool {
        self.due.is_none_or(|due| Instant::now() >= due)
    }

    /// Saves the state.
    pub(crate) fn keep(&mut self, state: &CampaignState) {
        let began = Instant::now();
        self.kept.sums.clone_from(&state.sums);
        self.kept.refusals.clone_from(&state.refusals);
        self.kept.behaviours.clone_from(&state.behaviours);
        self.kept.set_format();
        self.kept.wall_nanos = nanos(state.wall);
        self.kept.is_complete = state.is_complete;
        self.kept.stuck = state.stuck.map(|Stuck { scenario, seed, after }| SavedStuck {
            scenario: scenario.name(),
            seed,
            after_nanos: nanos(after),
        });
        self.problem = interrupt::saving(|| self.write()).err();
        self.due = Some(Instant::now() + SAVE_INTERVAL.max(began.elapsed() * SHARE));
    }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

/// Locks the directory. Returns `None` if the lock file cannot be opened or locks are not supported, and an error if
/// another process holds the lock.
fn lock(directory: &Path) -> Result<Option<File>, ()> {
    let Ok(file) = File::options().create(true).truncate(false).write(true).open(directory.join(LOCK)) else {
        return Ok(None);
    };
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => Err(()),
        Err(TryLockError::Error(_)) => Ok(None),
    }
}

/// Removes temporary files that a killed process has left.
fn sweep(directory: &Path) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let name = entry.file_name();
        let name = name.to_string_lossy();
        let is_of = |file: &str| name.starts_with(&format!(".{file}."));
        let is_ours = is_of(FILE) || is_of("reports.json") || is_of("seedfast") || name.contains(".repro.");
        if name.starts_with('.') && name.ends_with(".tmp") && is_ours {
            let _ = fs::remove_file(entry.path());
        }
    }
}
