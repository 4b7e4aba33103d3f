//! The run that the arguments of a command name: a seed of a scenario, or a bundle.

use crate::base::hint::ReplayHint;
use crate::base::identity::{BuildIdentity, RELEASE};
use crate::base::old_program::{self, UPGRADE_FROM};
use crate::base::text::{Console, wrapped};
use crate::base::user_error::UserError;
use crate::base::{parameters, seeds};
use crate::run::execute;
use crate::run::failure_kind::FailureKind;
use crate::store::bundle::{Bundle, SavedVerdict};
use crate::store::origin::RunOrigin;
use crate::store::{scenario_files, scenarios};
use seedfast_sim::{Outcome, Plan, PlanKey, Scenario};
use std::path::Path;

/// The run to replay.
pub(crate) struct ReplayTarget {
    pub(crate) scenario: &'static dyn Scenario,
    pub(crate) seed: u64,
    pub(crate) plan: Plan,
    /// The bundle from which the run was read, if any.
    pub(crate) bundle: Option<Bundle>,
}

impl ReplayTarget {
    /// Returns the kind of failure that the bundle is about.
    pub(crate) fn kind(&self) -> Option<FailureKind> {
        self.bundle.as_ref().filter(|bundle| !bundle.is_edited())?.kind()
    }

    pub(crate) fn origin(&self) -> RunOrigin {
        self.bundle.as_ref().map_or(RunOrigin::Seed(self.seed), |bundle| RunOrigin::of(bundle, self.scenario))
    }
}

impl Bundle {
    /// Returns the release that ran the seed, unless it is that of this build.
    pub(crate) fn other_release(&self) -> Option<&str> {
        self.release.as_deref().filter(|release| *release != RELEASE)
    }

    fn is_directed(&self) -> bool {
        self.plan.clone().has(&PlanKey::Directed)
    }

    /// Checks that the command line names an old program if the run had one, and only then. Returns the labels of both if
    /// they differ.
    pub(crate) fn check_old_program(
        &self,
        verb: &str,
        path: &Path,
    ) -> Result<Option<[String; 2]>, UserError> {
        let file = path.display();
        match (old_program::split(&self.scenario).1, old_program::named()) {
            (None, None) => Ok(None),
            (None, Some(_)) => {
                Err(UserError::new(format!("{file} ran without an old program; leave out {UPGRADE_FROM}")))
            }
            (Some(stored), None) => Err(UserError::new(format!(
                "{file} ran beside the old program {stored}, which only you can start; write, with its path: {}{}",
                ReplayHint::Seed.on_file(verb, path),
                old_program::flag(stored)
            ))),
            (Some(stored), Some(named)) if old_program::is_same(stored, &named.label) => Ok(None),
            (Some(stored), Some(named)) => Ok(Some([stored.to_owned(), named.label])),
        }
    }

    /// Checks that variations of the run can be judged. Those of a directed test would lack its conditions and assertions.
    pub(super) fn check_variable(&self, path: &Path) -> Result<(), UserError> {
        if !self.is_directed() {
            return Ok(());
        }
        Err(UserError::new(format!(
            "{} is from a directed test, whose run cannot be varied: use `replay` or `show`, or run the test",
            path.display()
        )))
    }
}

/// Interprets the arguments `SCENARIO SEED`, `BUNDLE` or `FILE.toml BUNDLE` of a command.
pub(crate) fn find(
    scenarios: &[&'static dyn Scenario],
    what: &str,
    seed: Option<&str>,
    command: &str,
) -> Result<ReplayTarget, UserError> {
    let path = Path::new(what);
    if let Some(seed) = seed {
        if scenario_files::stem(what).is_some() && seeds::seed(seed).is_err() && Path::new(seed).is_file() {
            let bundle = Bundle::read(Path::new(seed))?;
            let name = parameters::join(what, &parameters::split(&bundle.scenario).1);
            return of_bundle(scenarios::find(scenarios, &name)?, bundle, seed);
        }
        let scenario = scenarios::find(scenarios, what)?;
        let seed = seeds::seed(seed)?;
        return Ok(ReplayTarget { scenario, seed, plan: execute::plan(scenario, seed)?, bundle: None });
    }
    if !path.exists() {
        return Err(match scenarios::find(scenarios, what) {
            Ok(scenario) => UserError::new(format!(
                "which seed of `{name}`? write: {command} {name} SEED",
                name = scenario.name()
            )),
            Err(_) if seeds::seed(what).is_ok() => {
                let name = if let [only] = scenarios { only.name() } else { "SCENARIO" };
                UserError::new(format!("seed {what} needs its scenario; write: {command} {name} {what}"))
            }
            Err(_) => UserError::new(format!(
                "there is no file or scenario {what}; check the path, and write: {command} BUNDLE, or: {command} SCENARIO SEED"
            )),
        });
    }
    let bundle = Bundle::read(path).map_err(|problem| match scenario_files::stem(what) {
        Some(_) => UserError::new(format!("which seed of {what}? write: {command} {what} SEED")),
        None => problem,
    })?;
    if !["replay", "show"].contains(&command) {
        bundle.check_variable(path)?;
    }
    // `warn` reports another old program, which may be the same source after a new build.
    bundle.check_old_program(command, path)?;
    of_bundle(scenarios::of_bundle(scenarios, &bundle)?, bundle, what)
}

fn of_bundle(scenario: &'static dyn Scenario, bundle: Bundle, what: &str) -> Result<ReplayTarget, UserError> {
    bundle.plan.schedule.check().map_err(|why| {
        UserError::new(format!("{what}: its plan cannot be run: {why}; correct it by hand"))
    })?;
    Ok(ReplayTarget { scenario, seed: bundle.seed, plan: bundle.plan.clone(), bundle: Some(bundle) })
}

/// Prints in which parts the build and the files of a bundle differ from those here, and whether the bundle was edited.
/// Returns these parts.
pub(crate) fn warn(scenario: &dyn Scenario, bundle: &Bundle, console: &mut Console<'_>) -> Vec<String> {
    let mut of_build = BuildIdentity::current().differences(&bundle.build);
    if let Some(release) = bundle.other_release() {
        of_build.insert(0, format!("release {release} there, {RELEASE} here"));
    }
    let of_files = bundle.inputs.as_ref().map_or_else(Vec::new, |inputs| inputs.differences(scenario));
    let stored = parameters::without_secrets(&bundle.scenario);
    let is_changed = [scenario.name(), &parameters::redacted(scenario.name())]
        .iter()
        .all(|name| parameters::split(&stored).1 != parameters::split(name).1);
    let of_values = Vec::from_iter(is_changed.then(|| format!("{stored} there, {} here", scenario.name())));
    let has_other_program = old_program::split(&stored).1 != old_program::split(scenario.name()).1;
    let with_others = if has_other_program {
        "this bundle ran beside another old program"
    } else {
        "this bundle ran with other parameters"
    };
    for (cause, parts) in [
        (with_others, &of_values),
        ("another build wrote this bundle", &of_build),
        ("this bundle ran with other files or on another CPU", &of_files),
    ] {
        if !parts.is_empty() {
            console
                .note(&format!("warning: {cause}, so its run may differ here:\n  {}\n", parts.join("\n  ")));
        }
    }
    let edited = scenario_files::read_for(scenario).map_or_else(Vec::new, |source| source.edited_files());
    if !edited.is_empty() {
        console.note(&format!(
            "note: this run uses the bundle's copy of {}, which differs from the one on the disk; for that, write {} \
             before the bundle\n",
            edited.join(" and "),
            scenario.name()
        ));
    }
    if bundle.is_edited() {
        console.note(
            "warning: the bundle was edited after it was written (its scenario, seed or plan), so its recorded \
             verdict no longer applies: this replay uses the edited contents\n",
        );
    }
    if bundle.is_directed() {
        console.note("note: this repeats the steps and any failed assertion of a directed test; to check a fix, run the test\n");
    }
    [of_build, of_files, of_values].concat()
}

/// Prints which files the variations of a bundle's run must do without.
pub(crate) fn warn_of_stand_ins(scenario: &dyn Scenario, console: &mut Console<'_>) {
    let lacking = scenario_files::read_for(scenario).map_or_else(Vec::new, |source| source.stand_ins());
    if !lacking.is_empty() {
        console.note(&format!(
            "note: the bundle has only the hashes of files that its run did not read, and these are missing or differ \
             here: {}; a variation that reads one is skipped, so work in the project's directory to try all\n",
            wrapped(&lacking, 1).concat()
        ));
    }
}

/// Returns the verdict that a replay must reproduce.
pub(crate) fn recorded(case: &ReplayTarget) -> Option<&SavedVerdict> {
    case.bundle.as_ref().filter(|bundle| !bundle.is_edited())?.verdict.as_ref()
}

/// Returns the invariant that broke in the run of the bundle, if `outcome`, which is of a whole run, has no failure.
pub(crate) fn vanished_failure<'a>(case: &'a ReplayTarget, outcome: &Outcome) -> Option<&'a str> {
    recorded(case).filter(|_| outcome.broken.is_none())?.invariant.as_deref()
}
