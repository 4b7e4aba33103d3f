//! The `run` command: derives a campaign from the flags, and writes bundles, a summary and the exit code from its
//! findings.

use crate::base::duration::{exact, human};
use crate::base::files;
use crate::base::hint::ReplayHint;
use crate::base::identity::{self, BuildIdentity};
use crate::base::interrupt;
use crate::base::parameters;
use crate::base::progress::Meter;
use crate::base::seeds::{self, SeedRange, Shard};
use crate::base::status::StatusEntry;
use crate::base::text::{Console, Paint, count, shell_path};
use crate::base::user_error::UserError;
use crate::commands::bundles::BundleDirectory;
use crate::commands::state::{Opened, StateFile};
use crate::engine::campaign::{Campaign, CampaignError, CampaignProgress, CampaignState};
use crate::explore::NumberedSchedules;
use crate::explore::census::Census;
use crate::explore::coverage::ScheduleCoverage;
use crate::investigation::pictures::{FinishedSeeds, Illustrator};
use crate::investigation::stored::StoredReports;
use crate::investigation::{ShrinkBudget, investigate};
use crate::options::commands::{
    CampaignOptions, DEFAULT_DIRECTORY, DEFAULT_DURATION, RERUN_PERCENT, RunArgs, WATCHDOG,
};
use crate::report;
use crate::report::conclusion::{Conclusion, Interruption};
use crate::report::json;
use crate::report::warning_class::Strictness;
use crate::store::bundle::{Bundle, schedule_stem};
use crate::store::regression_directories::RegressionDirectories;
use crate::store::scenarios;
use seedfast_harness::inert;
use seedfast_sim::{Scenario, World};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// After this time, a slow campaign reports where its CPU time goes, so that the user need not await its end.
const EARLY_USAGE: Duration = Duration::from_secs(45);

/// The settings of a campaign, which its report repeats.
pub(crate) struct RunSettings {
    pub(crate) campaign: Campaign,
    pub(crate) base: SeedBase,
    /// The directories of each scenario's regressions; empty if none are to be tried.
    pub(crate) regressions: Vec<RegressionDirectories>,
    /// The subcommand, with the words that select the same runs again.
    pub(crate) command: String,
    /// The schedules, if the campaign is an exploration.
    pub(crate) explored: Option<(Arc<dyn NumberedSchedules>, Census)>,
    pub(crate) until_flat: bool,
}

/// What has determined the first seed.
pub(crate) enum SeedBase {
    Given,
    /// The commit or the executable.
    Build,
    Fresh,
    /// An earlier `--fresh`, which is resumed.
    Saved,
}

impl CampaignOptions {
    /// Returns the campaign over some seeds, or numbers of schedules.
    pub(crate) fn over(&self, scenarios: Vec<&'static dyn Scenario>, numbers: Range<u64>) -> Campaign {
        Campaign {
            scenarios,
            span: SeedRange {
                first: numbers.start,
                end: numbers.end,
                shard: self.shard.unwrap_or(Shard::WHOLE),
            },
            jobs: self.jobs(),
            limit: self.limit,
            rerun_percent: self.rerun.unwrap_or(RERUN_PERCENT),
            keep_going: self.keep_going,
            watchdog: self.watchdog,
        }
    }
}

/// Runs a campaign and returns the exit code. A test has its own directory of `regressions`.
pub(crate) fn run(
    scenarios: &[&'static dyn Scenario],
    options: &RunArgs,
    regressions: Option<&Path>,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    conduct(&setting(scenarios, options, regressions)?, &options.campaign, console)
}

/// Runs the campaign of `run` or `explore`, reports it, and returns the exit code.
pub(crate) fn conduct(
    setting: &RunSettings,
    options: &CampaignOptions,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    interrupt::defer();
    let campaign = &setting.campaign;
    let directory = options.out.as_deref().unwrap_or(Path::new(DEFAULT_DIRECTORY));
    let mut bundles = BundleDirectory::new(directory);
    let mut opened = Opened::nothing(campaign);
    if options.out.is_some() {
        // An error in the directory is reported now, rather than after the campaign.
        files::prepare_directory(directory)?;
        opened = StateFile::open(directory, setting, options.resume)?;
    }
    options.ci.begin()?;
    if !options.json {
        console.print(&opening(setting))?;
    }
    if let Some(note) = opened.note {
        console.note(&note);
    }
    opened.state.space = setting.explored.as_ref().map(|(space, _)| space.clone());
    if setting.explored.is_some() {
        // Schedules are no random sample, so their curve would say nothing about later ones.
        opened.state.behaviours.clear();
    }
    opened.state.flags.until_flat = setting.until_flat;
    opened.state.flags.has_given_limit = options.limit.is_some();
    opened.state.flags.has_default_reruns = options.rerun.is_none();
    // A script that asks only for the verdict does not pay for a diagnostic replay.
    let has_reader = !options.json || options.ci.junit.is_some() || options.ci.html.is_some();
    opened.state.explained = (has_reader && options.no_shrink).then(BTreeMap::new);
    let no_bundles = BTreeMap::new();
    let hint = if setting.explored.is_some() { ReplayHint::Schedules(&no_bundles) } else { ReplayHint::Seed };
    let mut state_file = opened.state_file;
    // Each scenario reads the same unrelated directories.
    let mut skipped = BTreeSet::new();
    let regressions = campaign.try_regressions(&setting.regressions, directory, &mut |error| {
        if skipped.insert(error.to_string()) {
            console.note(&format!("warning: skipped {error}\n"));
        }
    })?;
    if let Some(state_file) = &mut state_file {
        state_file.set_regressions(&regressions);
    }
    let mut meter = Meter::new("starting the jobs");
    meter.scenarios.extend(campaign.scenarios.iter().map(|scenario| scenario.name()));
    let mut usage_due = Some(opened.state.wall + EARLY_USAGE);
    let shared = RefCell::new(&mut *console);
    let mut tick = |progress: &CampaignProgress| {
        let console = &mut **shared.borrow_mut();
        meter.show(progress, hint.noun(), console);
        if usage_due.take_if(|due| *due <= progress.elapsed).is_some() {
            note_usage(campaign, false, console);
        }
    };
    let mut announced = 0;
    let mut keep = |state: &CampaignState| {
        for failure in &state.found[announced..] {
            bundles.put(&failure.bundle);
            let path = bundles.saved.get(&failure.bundle.key());
            shared.borrow_mut().note(&report::failure::notice(failure, path, hint));
        }
        announced = state.found.len();
        if interrupt::received().is_some() {
            return ControlFlow::Break(());
        }
        // Bundles are written first, so that the saved state never refers to one that does not exist.
        if bundles.problem.is_none() {
            bundles.put_examples(&state.sums.signatures);
        }
        if let Some(state_file) = state_file.as_mut().filter(|state_file| state_file.is_due()) {
            state_file.keep(state);
        }
        ControlFlow::Continue(())
    };
    let resumed_seeds = opened.state.sums.seeds;
    let result = campaign.proceed_after(&regressions, opened.state, &mut tick, &mut keep);
    meter.clear();
    note_usage(campaign, options.ci.verbose, console);
    let saving = StatusEntry::step("saving the results");
    let mut state = match result {
        Ok(state) => state,
        Err(CampaignError::UserError(problem)) => return Err(problem),
        Err(CampaignError::Panicked { at, message }) => {
            // This is a bug in the harness and not a verdict, so the program ends with the same panic.
            console.note(&report::harness_panic(at, &message, hint));
            panic!("{}", inert::text(&message));
        }
    };
    let explained = state.explained.take().unwrap_or_default();
    let mut conclusion = Conclusion::of(campaign, state.clone());
    conclusion.add_regressions(regressions);
    if options.ci.strict {
        conclusion.strictness = Strictness::Strict;
    } else if campaign.span.shard != Shard::WHOLE {
        conclusion.strictness = Strictness::Part;
    }
    // An exploration reports the schedules that it lacks. A finished campaign that is resumed keeps its result, unless
    // the user has asked for fresh seeds.
    if setting.explored.is_none() && interrupt::received().is_none() {
        if state.sums.seeds == 0 {
            conclusion.warn_of_no_seeds("allow more time with --for");
        } else if matches!(setting.base, SeedBase::Saved) && state.sums.seeds == resumed_seeds {
            conclusion.warn_of_no_seeds("leave out --resume to begin at a fresh base");
        }
    }
    bundles.outdate();
    bundles.put_examples(&conclusion.findings.signatures);
    if state.is_complete || state.stuck.is_some() {
        bundles.put_quickest(&conclusion.findings.signatures);
    }
    let missing = cover(setting, &mut state, &mut conclusion, &mut bundles);
    if let Some(state_file) = &mut state_file {
        state_file.keep(&state);
    }
    // After a signal, the report comes first: whatever has sent it may kill the process within seconds.
    bundles.update(&conclusion.findings.signatures, || interrupt::received().is_none());
    conclusion.saved.clone_from(&bundles.saved);
    drop(saving);
    conclusion.missing.names.clone_from(&missing);
    conclusion.missing.is_lacking = !missing.is_empty();
    if has_reader || !options.no_shrink {
        let budget = if options.no_shrink { ShrinkBudget::default() } else { ShrinkBudget::OF_COMMAND };
        conclusion.investigations =
            investigate(campaign, &conclusion.findings, explained, budget, directory, console);
    }
    let unstored = state_file.as_ref().and_then(|_| {
        StoredReports::write(directory, &conclusion.findings, &conclusion.investigations).err()
    });
    let unsaved = state_file.as_mut().and_then(|state_file| state_file.problem.take());
    conclusion.interruption = interrupt::received().map(|signal| {
        let kept = match state_file {
            Some(_) => unsaved.clone().map_or(Ok(()), Err),
            None => keep_once(directory, setting, &state, console),
        };
        Interruption { signal, resume: kept.map(|()| resume_command(setting, options, directory)) }
    });

    let code = if missing.is_empty() { conclusion.exit_code() } else { 2 };
    if options.json {
        console.note(&report::problems(&conclusion));
        console.print_json(&json::line(&conclusion, json_fields(setting, &conclusion, code)))?;
    } else {
        console.print(&report::text(&conclusion, options.ci.verbose, console.paint()))?;
    }
    let scenarios = campaign.scenarios.iter().map(|scenario| scenario.name().to_owned()).collect();
    let seeds = FinishedSeeds { scenarios, span: campaign.span, count: state.sums.seeds };
    let illustrator = Illustrator { known: &campaign.scenarios, seeds, watchdog: campaign.watchdog };
    let written = options.ci.write(&conclusion, &illustrator, &missing, options.json, console);
    bundles.update(&conclusion.findings.signatures, || true);
    let problem = written.err().or(bundles.problem).or(unstored).or(unsaved);
    if conclusion.interruption.is_none() {
        console.note(&conclusion.error().unwrap_or_default());
        missing.iter().for_each(|what| {
            console.note(&format!("error: nothing broke, but the exploration lacks {what}\n"))
        });
        return problem.map_or(Ok(code), Err);
    }
    if let Some(problem) = &problem {
        console.note(&format!("error: {problem}\n"));
    }
    if options.json || problem.is_some() {
        console.note(&conclusion.verdict(Paint(false)));
    }
    Ok(conclusion.exit_code())
}

fn note_usage(campaign: &Campaign, is_verbose: bool, console: &mut Console<'_>) {
    for scenario in &campaign.scenarios {
        let note = scenario.executor().and_then(|executor| executor.usage_note(scenario.name(), is_verbose));
        if let Some(note) = note {
            console.note(&note);
        }
    }
}

/// Returns the fields that the object of `merge` lacks.
fn json_fields(setting: &RunSettings, conclusion: &Conclusion, exit_code: u8) -> Value {
    let campaign = &setting.campaign;
    let span = campaign.span;
    json!({
        "exit_code": exit_code,
        "interrupted": conclusion.interruption.as_ref().map(|interruption| json!({
            "signal": interruption.signal.name, "resume": interruption.resume.as_ref().ok(),
        })),
        "first_seed": span.first,
        "end_seed": json::end(span),
        "shard": span.shard.to_string(),
        "jobs": campaign.jobs,
        "shrunk": json::shrunk(conclusion),
        "build": BuildIdentity::current(),
    })
}

/// Adds its coverage to the conclusion of an exploration. Returns what that lacks, unless it has ended for a reason that
/// is reported anyway: unlike seeds, a part of the schedules is no pass.
fn cover(
    setting: &RunSettings,
    state: &mut CampaignState,
    conclusion: &mut Conclusion,
    bundles: &mut BundleDirectory<'_>,
) -> Vec<String> {
    let Some((space, census)) = &setting.explored else { return Vec::new() };
    let (span, scenario) = (setting.campaign.span, setting.campaign.scenarios[0].name());
    let named = conclusion.named_runs();
    // A number cannot be replayed as a seed can, so a schedule that is stuck, refused, unrepeatable or to review
    // needs a bundle too.
    bundles.put_quickest(&conclusion.findings.signatures);
    for &number in &named {
        let file = schedule_stem(scenario, number) + ".repro";
        if bundles.saved.values().any(|path| path.ends_with(&file)) {
            continue;
        }
        let space = space.clone();
        let trial = crate::base::watchdog::guarded(setting.campaign.watchdog.max(WATCHDOG), move || {
            space.shown_trial(&mut World::new(), number)
        });
        if let Ok(Some(Ok(trial))) = trial
            && let Ok(mut bundle) = Bundle::new(scenario, trial.seed, trial.plan.clone(), None)
        {
            bundle.explored = Some(number);
            bundles.put(&bundle.with_inputs(setting.campaign.scenarios[0]));
        }
    }
    let mut coverage = ScheduleCoverage::none(census);
    coverage.add(span.shard, state.sums.seeds);
    coverage.find_bundles(bundles.directory, scenario, &named);

    // Faults at requests are ordered so that their beginning is a sample, as seeds are.
    let is_sample = state.is_complete && !conclusion.findings.total.requests.is_empty();
    let left = if is_sample { 0 } else { span.len().saturating_sub(state.sums.seeds) };
    state.is_complete &= left == 0 || state.sums.is_over;
    let late =
        (left > 0).then(|| format!("{} for which --for left no time; raise it", count(left, "schedule")));
    let missing = late.into_iter().chain(coverage.uncounted()).collect();
    conclusion.coverage = Some(coverage);
    if conclusion.has_held() && interrupt::received().is_none() { missing } else { Vec::new() }
}

/// Saves the state of an interrupted campaign that has not saved it while it ran.
fn keep_once(
    directory: &Path,
    setting: &RunSettings,
    state: &CampaignState,
    console: &mut Console<'_>,
) -> Result<(), UserError> {
    files::prepare_directory(directory)?;
    let Opened { state_file, note, .. } = StateFile::open(directory, setting, false)?;
    let mut state_file = state_file
        .ok_or_else(|| UserError::new(format!("another campaign is running in {}", directory.display())))?;
    console.note(&note.unwrap_or_default());
    state_file.keep(state);
    state_file.problem.take().map_or(Ok(()), Err)
}

/// Returns the command that continues a campaign. It spells out the seeds and the shard, so that it also works outside
/// the job in which `--shard auto` was resolved.
fn resume_command(setting: &RunSettings, options: &CampaignOptions, directory: &Path) -> String {
    let flag = |name: &str, is_set: bool| is_set.then(|| name.to_owned());
    let options_given = [
        options.shard.map(|shard| format!("--shard {shard}")),
        options.limit.map(|limit| format!("--for {}", exact(limit))),
        options.jobs.map(|jobs| format!("--jobs {jobs}")),
        options.rerun.map(|percent| format!("--rerun {percent}")),
        (options.watchdog != WATCHDOG).then(|| format!("--watchdog {}", exact(options.watchdog))),
        flag("--keep-going", options.keep_going),
        flag("--no-shrink", options.no_shrink),
        flag("--json", options.json),
        flag("--verbose", options.ci.verbose),
        flag("--strict", options.ci.strict),
        flag("--annotate", options.ci.annotate),
        options.ci.html.as_ref().map(|path| format!("--html {}", shell_path(path))),
        options.ci.junit.as_ref().map(|path| format!("--junit {}", shell_path(path))),
    ];
    let mut words = vec![identity::as_typed(), setting.command.clone()];
    words.extend(options_given.into_iter().flatten());
    format!("{} --out {} --resume", words.join(" "), shell_path(directory))
}

/// Derives the settings from the command line.
fn setting(
    scenarios: &[&'static dyn Scenario],
    options: &RunArgs,
    regressions: Option<&Path>,
) -> Result<RunSettings, UserError> {
    let mut chosen: Vec<&'static dyn Scenario> = Vec::new();
    for name in &options.scenarios {
        let scenario = scenarios::find(scenarios, name)?;
        if chosen.iter().all(|other| other.name() != scenario.name()) {
            chosen.push(scenario);
        }
    }
    if chosen.is_empty() {
        chosen = scenarios::by_default(scenarios)?;
    }
    if chosen.is_empty() {
        return Err(UserError::new(
            "every scenario has a planted bug, so none is run by default; name the scenarios to run",
        ));
    }
    let until_flat = options.until_flat;
    if until_flat && let Some(programs) = chosen.iter().find(|scenario| scenario.executor().is_some()) {
        return Err(UserError::new(format!(
            "--until-flat counts the behaviours of protocols, and `{}` runs programs; use --for or --seeds instead",
            programs.name()
        )));
    }
    let ((first, end), base) = match seeds::bounds(options.seeds) {
        _ if options.fresh => super::fresh::bounds(options)?,
        (first, end, true) => ((first, end), SeedBase::Build),
        (first, end, false) => ((first, end), SeedBase::Given),
    };
    let regressions = match regressions {
        _ if options.no_regressions => Vec::new(),
        Some(directory) => vec![RegressionDirectories::of_test(chosen[0], directory)],
        None => chosen.iter().map(|&scenario| RegressionDirectories::of_program(scenario)).collect(),
    };
    let mut campaign = options.campaign.over(chosen, first..end);
    if campaign.span.is_empty() {
        let shard = campaign.span.shard;
        return Err(UserError::new(format!(
            "shard {shard} has none of the {}; ask for more seeds or fewer shards",
            count(end - first, "seed")
        )));
    }
    campaign.limit = campaign.limit.or((options.seeds.is_none() && !until_flat).then_some(DEFAULT_DURATION));
    let mut words = vec!["run".to_owned()];
    words.extend(
        options.scenarios.iter().map(|name| parameters::scenario_words(&parameters::with_given(name))),
    );
    if options.scenarios.is_empty() {
        words[0] = parameters::scenario_words(&parameters::with_given("run"));
    }
    words.extend(options.seeds.map(|_| format!("--seeds {first}..{end}")));
    words.extend((options.fresh && options.seeds.is_none()).then(|| "--fresh".to_owned()));
    words.extend(until_flat.then(|| "--until-flat".to_owned()));
    words.extend(options.no_regressions.then(|| "--no-regressions".to_owned()));
    Ok(RunSettings { campaign, base, regressions, command: words.join(" "), explored: None, until_flat })
}

/// Describes what is about to be run, and how to run the same again.
fn opening(setting: &RunSettings) -> String {
    let Campaign { scenarios, span, jobs, limit, .. } = &setting.campaign;
    let what = match scenarios.as_slice() {
        [one] => one.name().to_owned(),
        several => count(several.len() as u64, "scenario"),
    };
    let from = BuildIdentity::current().origin().1;
    let base = match setting.base {
        SeedBase::Given => String::new(),
        SeedBase::Build => format!(" (the base of this {from})"),
        SeedBase::Saved => " (the saved base)".to_owned(),
        SeedBase::Fresh => " (a fresh base)".to_owned(),
    };
    let until = if span.end == u64::MAX { String::new() } else { format!(" to {}", span.end - 1) };
    let shard = if span.shard == Shard::WHOLE { String::new() } else { format!(", shard {}", span.shard) };
    let limit = limit.map_or_else(String::new, |limit| format!(", for {}", human(limit.as_nanos())));
    let flat = if setting.until_flat { ", until flat" } else { "" };
    let runs = match &setting.explored {
        Some(_) => format!("exploring {what}, {}", count(span.end, "schedule")),
        None => format!("running {what}, seeds from {}{base}{until}", span.first),
    };
    format!("{}\n{runs}{shard}{limit}{flat}, {}\n\n", identity::banner(), count(*jobs as u64, "job"))
}
