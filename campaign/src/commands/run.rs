//! The `run` command: derives a campaign from the flags, and writes bundles, a summary and the exit code from its
//! findings.

use crate::bundle::Bundle;
use crate::campaign::{Campaign, CampaignError, CampaignProgress, CampaignState, Signatures, processors};
use crate::commands::json;
use crate::commands::progress::Meter;
use crate::commands::state::{Opened, StateFile};
use crate::commands::{self, FormerName, RunArgs, summary};
use crate::conclusion::Interruption;
use crate::duration::human;
use crate::files;
use crate::identity::{self, BuildIdentity};
use crate::interrupt;
use crate::report::{self, ReplayHint, Saved};
use crate::scenarios;
use crate::seeds::{self, SeedRange, Shard};
use crate::shrink;
use crate::text::{Console, Paint, count, shell_path, shell_word};
use crate::user_error::UserError;
use seedfast_harness::inert;
use seedfast_sim::Scenario;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Default duration of a campaign or an exploration if neither a number of seeds nor a duration was given.
pub const DEFAULT_DURATION: Duration = Duration::from_secs(20);
/// Default directory for bundles and cases, without `--out`.
pub const DEFAULT_DIRECTORY: &str = "seedfast-failures";

/// The settings of a campaign, which its report repeats.
pub(crate) struct RunSettings {
    pub(crate) campaign: Campaign,
    /// Whether the seeds begin at the base that is derived from the commit or the executable.
    pub(crate) from_base: bool,
}

/// Runs a campaign and returns the exit code.
pub(crate) fn run(
    scenarios: &[&'static dyn Scenario],
    options: &RunArgs,
    former: FormerName,
    console: &mut Console<'_>,
) -> Result<u8, UserError> {
    options.removed.warn(console);
    interrupt::defer();
    let setting = setting(scenarios, options)?;
    let campaign = &setting.campaign;
    let directory = options.out.as_deref().unwrap_or(Path::new(DEFAULT_DIRECTORY));
    let mut bundles = BundleDirectory::new(directory);
    let mut opened = Opened::nothing(campaign);
    if options.out.is_some() {
        // An error in the directory is reported now, rather than after the campaign.
        files::prepare_directory(directory)?;
        opened = StateFile::open(directory, campaign, options.resume)?;
    }
    options.ci.begin()?;
    if !options.json {
        console.print(&opening(&setting))?;
    }
    if let Some(note) = opened.note {
        console.note(&note);
    }
    let mut state_file = opened.state_file;
    let mut meter = Meter::bar(console.live);
    let mut tick = |progress: &CampaignProgress| {
        if let Some(line) = meter.show(progress) {
            console.note(&line);
        }
    };
    let mut keep = |state: &CampaignState| {
        if interrupt::received().is_some() {
            return ControlFlow::Break(());
        }
        if let Some(state_file) = state_file.as_mut().filter(|state_file| state_file.is_due()) {
            // Bundles are written first, so that the saved state never refers to one that does not exist.
            bundles.put_examples(&state.sums.signatures);
            state_file.keep(state);
        }
        ControlFlow::Continue(())
    };
    let result = campaign.proceed(opened.state, &mut tick, &mut keep);
    meter.clear();
    let state = match result {
        Ok(state) => state,
        Err(CampaignError::UserError(problem)) => return Err(problem),
        Err(CampaignError::Panicked { at, message }) => {
            // This is a bug in the harness and not a verdict, so the program ends with the same panic.
            console.note(&report::harness_panic(at, &message, ReplayHint::Seed));
            panic!("{}", inert::text(&message));
        }
    };
    let mut conclusion = campaign.conclude(state.clone());
    // The bundles that were written meanwhile lack their rates.
    bundles.saved.clear();
    bundles.put_examples(&conclusion.findings.signatures);
    if state.is_complete || state.stuck.is_some() {
        bundles.put_quickest(&conclusion.findings.signatures);
    }
    if let Some(state_file) = &mut state_file {
        state_file.keep(&state);
    }
    let BundleDirectory { saved, problem, .. } = bundles;
    let small = match options.no_shrink || interrupt::received().is_some() {
        true => Vec::new(),
        false => shrink::campaign(campaign, &conclusion.findings, directory, console),
    };
    let unsaved = state_file.as_mut().and_then(|state_file| state_file.problem.take());
    conclusion.interruption = interrupt::received().map(|signal| {
        let kept = match state_file {
            Some(_) => unsaved.clone().map_or(Ok(()), Err),
            None => keep_once(directory, campaign, &state, console),
        };
        Interruption { signal, resume: kept.map(|()| resume_command(&setting, options, directory)) }
    });

    let paint = console.paint();
    if options.json {
        console.note(&report::failures(&conclusion, &saved, Paint(false)));
        console.print_json(&json::findings(&setting, &conclusion, &saved, &small, former))?;
    } else {
        let mut text = summary::summary(&setting, &conclusion.findings, paint);
        text.push_str(&report::failures(&conclusion, &saved, paint));
        text.push_str(&shrink::report(&small, paint));
        text.push_str(&conclusion.verdict(paint));
        console.print(&text)?;
    }
    let written = options.ci.write(&conclusion, &saved, &[], options.json, console);
    let problem = written.err().or(problem).or(unsaved);
    if conclusion.interruption.is_none() {
        console.note(&conclusion.error().unwrap_or_default());
        return problem.map_or(Ok(conclusion.exit_code()), Err);
    }
    if let Some(problem) = &problem {
        console.note(&format!("error: {problem}\n"));
    }
    if options.json || problem.is_some() {
        console.note(&conclusion.verdict(Paint(false)));
    }
    Ok(conclusion.exit_code())
}

/// Saves the state of an interrupted campaign that has not saved it while it ran.
fn keep_once(
    directory: &Path,
    campaign: &Campaign,
    state: &CampaignState,
    console: &mut Console<'_>,
) -> Result<(), UserError> {
    files::prepare_directory(directory)?;
    let Opened { state_file, note, .. } = StateFile::open(directory, campaign, false)?;
    let mut state_file = state_file
        .ok_or_else(|| UserError::new(format!("another campaign is running in {}", directory.display())))?;
    console.note(&note.unwrap_or_default());
    state_file.keep(state);
    state_file.problem.map_or(Ok(()), Err)
}

/// Returns the command that continues a campaign. It spells out the seeds and the shard, so that it also works outside
/// the job in which `--shard auto` was resolved.
fn resume_command(setting: &RunSettings, options: &RunArgs, directory: &Path) -> String {
    let SeedRange { first, end, shard } = setting.campaign.span;
    let time = |time: Duration| match time.subsec_nanos() {
        0 => format!("{}s", time.as_secs()),
        nanos => format!("{}.{}s", time.as_secs(), format!("{nanos:09}").trim_end_matches('0')),
    };
    let flag = |name: &str, is_set: bool| is_set.then(|| name.to_owned());
    let options_given = [
        options.seeds.map(|_| format!("--seeds {first}..{end}")),
        options.shard.map(|_| format!("--shard {shard}")),
        options.limit.map(|limit| format!("--for {}", time(limit))),
        options.jobs.map(|jobs| format!("--jobs {jobs}")),
        (options.rerun != commands::RERUN_PERCENT).then(|| format!("--rerun {}", options.rerun)),
        (options.watchdog != commands::WATCHDOG).then(|| format!("--watchdog {}", time(options.watchdog))),
        flag("--keep-going", options.keep_going),
        flag("--no-shrink", options.no_shrink),
        flag("--json", options.json),
        flag("--annotate", options.ci.annotate),
        options.ci.junit.as_ref().map(|path| format!("--junit {}", shell_path(path))),
    ];
    let mut words = vec![identity::as_typed(), "run".to_owned()];
    words.extend(options.scenarios.iter().map(|name| shell_word(name)));
    words.extend(options_given.into_iter().flatten());
    format!("{} --out {} --resume", words.join(" "), shell_path(directory))
}

/// Derives the settings from the command line.
fn setting(scenarios: &[&'static dyn Scenario], options: &RunArgs) -> Result<RunSettings, UserError> {
    let mut chosen: Vec<&'static dyn Scenario> = Vec::new();
    for name in &options.scenarios {
        let scenario = scenarios::find(scenarios, name)?;
        if chosen.iter().all(|other| other.name() != scenario.name()) {
            chosen.push(scenario);
        }
    }
    if chosen.is_empty() {
        chosen.extend(scenarios.iter().copied().filter(|scenario| scenario.planted().is_none()));
    }
    if chosen.is_empty() {
        return Err(UserError::new(
            "every scenario has a planted bug, so none is run by default; name the scenarios to run",
        ));
    }
    let (first, end, from_base) = seeds::bounds(options.seeds);
    let shard = options.shard.unwrap_or(Shard::WHOLE);
    let span = SeedRange { first, end, shard };
    if span.is_empty() {
        return Err(UserError::new(format!(
            "shard {shard} has none of the {}; ask for more seeds or fewer shards",
            count(end - first, "seed")
        )));
    }
    let limit = options.limit.or(options.seeds.is_none().then_some(DEFAULT_DURATION));
    let campaign = Campaign {
        scenarios: chosen,
        span,
        jobs: options.jobs.map_or_else(processors, usize::from),
        limit,
        rerun_percent: options.rerun,
        keep_going: options.keep_going,
        watchdog: options.watchdog,
    };
    Ok(RunSettings { campaign, from_base })
}

/// Describes what is about to be run, and how to run the same again.
fn opening(setting: &RunSettings) -> String {
    let Campaign { scenarios, span, jobs, limit, .. } = &setting.campaign;
    let what = match scenarios.as_slice() {
        [one] => one.name().to_owned(),
        several => count(several.len() as u64, "scenario"),
    };
    let from = BuildIdentity::current().origin().1;
    let base = if setting.from_base { format!(" (the base of this {from})") } else { String::new() };
    let until = if span.end == u64::MAX { String::new() } else { format!(" to {}", span.end - 1) };
    let shard = if span.shard == Shard::WHOLE { String::new() } else { format!(", shard {}", span.shard) };
    let limit = limit.map_or_else(String::new, |limit| format!(", for {}", human(limit.as_nanos())));
    format!(
        "{}\nrunning {what}, seeds from {}{base}{until}{shard}{limit}, {}\n\n",
        commands::banner(),
        span.first,
        count(*jobs as u64, "job"),
    )
}

/// The directory for bundles.
struct BundleDirectory<'a> {
    directory: &'a Path,
    saved: Saved,
    /// The first error that occurred when a bundle was written.
    problem: Option<UserError>,
}

impl<'a> BundleDirectory<'a> {
    fn new(directory: &'a Path) -> Self {
        BundleDirectory { directory, saved: Saved::new(), problem: None }
    }

    /// Writes the bundles of the kept examples of each signature, unless they exist already.
    fn put_examples(&mut self, signatures: &Signatures) {
        for signature in signatures.values() {
            signature.examples.iter().for_each(|failure| self.put(&failure.bundle));
        }
    }

    /// Writes the quickest failures. A later seed may replace these as long as the campaign runs.
    fn put_quickest(&mut self, signatures: &Signatures) {
        signatures.values().for_each(|signature| self.put(&signature.quickest.bundle));
    }

    fn put(&mut self, bundle: &Bundle) {
        if self.saved.contains_key(&bundle.plan_hash) {
            return;
        }
        let directory = self.directory;
        let path: PathBuf = directory.join(bundle.file_name());
        let written = std::fs::create_dir_all(directory)
            .map_err(|error| {
                let why = files::plain(&error);
                UserError::new(format!(
                    "cannot create {}: {why}; name another place with --out",
                    directory.display()
                ))
            })
            .and_then(|()| bundle.write(&path));
        match written {
            Ok(()) => {
                self.saved.insert(bundle.plan_hash.clone(), path);
            }
            Err(problem) => {
                self.problem.get_or_insert(problem);
            }
        }
    }
}
