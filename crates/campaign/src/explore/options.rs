//! The flags of `explore`, and the bounds that follow from them and from the scenario's scope.

use crate::base::duration::exact;
use crate::base::text::shell_word;
use crate::base::user_error::UserError;
use crate::base::{panics, seeds};
use crate::options::commands::CampaignOptions;
use crate::options::words::FromWords;
use crate::options::{moment, nanoseconds, number};
use seedfast_sim::scope::{DeviationKind, ExplorationScope};
use seedfast_sim::sorting::CollectTree;
use seedfast_sim::{Fault, Nanos, Scenario};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

/// The default and the maximum of `--bound`.
pub(crate) const BOUND: u8 = 1;
pub(crate) const MAX_BOUND: u8 = 16;
/// The default of `--seed`. It does not depend on the build, so that counts can be pinned.
pub(crate) const SEED: u64 = 1;
/// The default of `--delay` for a reply, which exceeds the usual timeouts of up to a minute, and its maximum.
const HOLD: Nanos = 65_000_000_000;
const LONGEST_HOLD: Nanos = 3_600_000_000_000;

/// The options of `explore`.
#[cfg_attr(feature = "commands", derive(clap::Args))]
#[derive(FromWords)]
pub(crate) struct ExploreArgs {
    /// A cluster file or scenario
    pub(crate) scenario: String,
    /// Maximum number of faults in one schedule, up to 16
    #[arg(long, short = 'k', value_name = "K", default_value_t = BOUND, value_parser = bound)]
    pub(crate) bound: u8,
    /// The kinds of faults, among loss,delay,duplicate,timer,crash,power,tear; or requests [default: requests with a suite, or else the scenario's, without duplicate]
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    pub(crate) deviations: Vec<DeviationKind>,
    /// Explore only the tests of a suite whose names contain this; may be repeated
    #[arg(long, value_name = "TEXT")]
    pub(crate) test: Vec<String>,
    /// The seed of the workload, the latencies and all other draws
    #[arg(long, default_value_t = SEED, value_parser = seeds::seed)]
    pub(crate) seed: u64,
    /// Simulated time from which faults are injected [default: the start]
    #[arg(long, value_name = "TIME", value_parser = moment)]
    pub(crate) from: Option<Duration>,
    /// Simulated time before which faults are injected [default: the heal]
    #[arg(long, value_name = "TIME", value_parser = nanoseconds)]
    pub(crate) until: Option<Duration>,
    /// How much later a delayed message or a duplicate arrives [default: 20 maximum latencies, unless the scenario sets it; 65s for requests]
    #[arg(long, value_name = "TIME", value_parser = nanoseconds)]
    pub(crate) delay: Option<Duration>,
    /// Time from a crash to the restart; not for programs [default: 20 maximum latencies, unless the scenario sets it]
    #[arg(long, value_name = "TIME", value_parser = nanoseconds)]
    pub(crate) downtime: Option<Duration>,
    /// Also run the schedules that are equivalent to another one
    #[arg(long)]
    pub(crate) no_skip: bool,
    /// Do not try the files in seedfast-regressions before faults at requests
    #[arg(long)]
    pub(crate) no_regressions: bool,
    #[command(flatten)]
    pub(crate) campaign: CampaignOptions,
}

/// Everything beside the scenario and the build that determines which schedules there are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ExplorationBounds {
    /// Maximum number of faults in one schedule.
    pub bound: u8,
    /// The seed of the workload, the latencies and all other draws.
    pub seed: u64,
    /// The kinds of faults.
    pub deviations: BTreeSet<DeviationKind>,
    /// Simulated time from which faults are injected.
    pub from: Nanos,
    /// Simulated time before which faults are injected.
    pub until: Nanos,
    /// Whether faults end with the last response that a client receives, if no request follows.
    pub ends_when_idle: bool,
    /// How much later a delayed message or a duplicate arrives.
    pub delay: Nanos,
    /// `None` for programs, which crash at their calls and are restarted by their supervisor.
    pub downtime: Option<Nanos>,
    /// Whether a schedule is left out if it is equivalent to another one.
    pub skips_equivalent: bool,
    /// The values of `--test`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tests: Vec<String>,
}

fn bound(text: &str) -> Result<u8, UserError> {
    number(text, 0..=MAX_BOUND.into()).map(|bound| bound as u8)
}

pub(super) fn time(nanos: Nanos) -> String {
    exact(Duration::from_nanos(nanos))
}

impl ExploreArgs {
    /// Applies the flags to the scenario's scope.
    pub(crate) fn resolve(
        &self,
        scenario: &dyn Scenario,
    ) -> Result<(ExplorationScope, ExplorationBounds), UserError> {
        let refused =
            |why: &str| UserError::new(format!("scenario `{}` cannot be explored: {why}", scenario.name()));
        let scope = panics::quietly(|| scenario.exploration_scope(self.seed)).map_err(|panic| {
            refused(&format!("it panicked when it drew its plan for seed {}: {panic}", self.seed))
        })?;
        let is_of_programs = scope.request_for_offers.is_some();
        if is_of_programs && self.downtime.is_some() {
            return Err(refused("its plan decides when a program restarts; omit --downtime"));
        }
        let nanos = |flag: Option<Duration>, default| {
            flag.map_or(default, |time| time.as_nanos().try_into().unwrap_or(Nanos::MAX))
        };
        let kinds = if self.deviations.is_empty() { &scope.kinds } else { &self.deviations };
        if kinds.contains(&DeviationKind::Requests) {
            let usual = ExplorationBounds::of_requests(scenario, &scope, self.seed);
            let bounds = ExplorationBounds {
                bound: self.bound,
                deviations: kinds.iter().copied().collect_set(),
                from: nanos(self.from, usual.from),
                until: nanos(self.until, usual.until),
                delay: nanos(self.delay, usual.delay),
                skips_equivalent: !self.no_skip,
                tests: self.test.clone(),
                ..usual
            };
            bounds.check_requests(&scope).map_err(|why| refused(&why))?;
            return Ok((scope, bounds));
        }
        if !self.test.is_empty() {
            return Err(refused("--test needs a table [suite.NAME], and --deviations requests"));
        }
        let bounds = ExplorationBounds {
            bound: self.bound,
            seed: self.seed,
            deviations: kinds.iter().copied().collect_set(),
            from: nanos(self.from, scope.window.start),
            until: nanos(self.until, scope.window.end),
            ends_when_idle: scope.ends_when_idle,
            delay: nanos(self.delay, scope.delay.min(scope.plan.schedule.end)),
            downtime: (!is_of_programs)
                .then(|| nanos(self.downtime, scope.downtime.min(scope.plan.schedule.end))),
            skips_equivalent: !self.no_skip,
            tests: Vec::new(),
        };
        bounds.check(&scope).map_err(|why| refused(&why))?;
        Ok((scope, bounds))
    }
}

impl ExplorationBounds {
    /// Returns the default bounds of faults at requests.
    pub fn of_requests(scenario: &dyn Scenario, scope: &ExplorationScope, seed: u64) -> Self {
        // The times of a suite are those of its tests.
        let has_suite = scope.kinds == [DeviationKind::Requests];
        let warm_up = scenario.executor().and_then(|executor| executor.faults_begin());
        ExplorationBounds {
            bound: BOUND,
            seed,
            deviations: BTreeSet::from([DeviationKind::Requests]),
            from: if has_suite { 0 } else { warm_up.unwrap_or(scope.window.start) },
            until: if has_suite { 0 } else { scope.window.end },
            ends_when_idle: false,
            delay: HOLD,
            downtime: None,
            skips_equivalent: true,
            tests: Vec::new(),
        }
    }

    pub(crate) fn is_of_requests(&self) -> bool {
        self.deviations.contains(&DeviationKind::Requests)
    }

    fn check_requests(&self, scope: &ExplorationScope) -> Result<(), String> {
        let has_suite = scope.kinds == [DeviationKind::Requests];
        if scope.request_for_offers.is_none() && !has_suite {
            Err("only programs send requests; for a protocol, choose --deviations loss,delay".to_owned())
        } else if self.deviations.len() > 1 {
            Err("`requests` cannot be combined with other deviations; explore them separately".to_owned())
        } else if self.bound > 1 {
            Err("a run has at most one fault at a request; omit --bound".to_owned())
        } else if !(1..=LONGEST_HOLD).contains(&self.delay) {
            Err(format!("choose a --delay above 0 and up to {}", time(LONGEST_HOLD)))
        } else if has_suite {
            Ok(())
        } else {
            self.check_window(scope)
        }
    }

    fn check_window(&self, scope: &ExplorationScope) -> Result<(), String> {
        if self.until > scope.end_of_faults() {
            return Err(format!(
                "its faults end at {}; choose an --until up to that",
                time(scope.end_of_faults())
            ));
        }
        if self.from >= self.until {
            let (from, until) = (time(self.from), time(self.until));
            return Err(format!("no time lies from {from} until {until}; choose a --from before --until"));
        }
        Ok(())
    }

    fn check(&self, scope: &ExplorationScope) -> Result<(), String> {
        let schedule = &scope.plan.schedule;
        schedule.check()?;
        let mut faults = schedule.faults.iter().map(|timed| &timed.fault);
        let is_drawn =
            |fault: &Fault| fault.triggers().is_some() || (fault.is_plain() && !fault.is_command());
        if let Some(fault) = faults.find(|fault| **fault != Fault::Heal && is_drawn(fault)) {
            return Err(format!(
                "the plan of its scope has the fault `{fault}`; leave only commands and the heal"
            ));
        }
        if self.deviations.is_empty() {
            return Err("it allows no fault that `explore` can inject; if its judges tolerate some, name them with --deviations".to_owned());
        }
        self.check_window(scope)?;
        for (flag, value) in [("--delay", Some(self.delay)), ("--downtime", self.downtime)] {
            if value.is_some_and(|value| !(1..=schedule.end).contains(&value)) {
                return Err(format!(
                    "a run lasts {}; choose a {flag} above 0 and up to that",
                    time(schedule.end)
                ));
            }
        }
        Ok(())
    }

    /// Returns the flags that select these bounds.
    pub(crate) fn flags(&self) -> String {
        let kinds: Vec<_> = self.deviations.iter().map(|kind| kind.name()).collect();
        let flags = [
            Some(format!("--bound {} --seed {} --deviations {}", self.bound, self.seed, kinds.join(","))),
            (self.until > 0).then(|| format!("--from {} --until {}", time(self.from), time(self.until))),
            Some(format!("--delay {}", time(self.delay))),
            self.downtime.map(|downtime| format!("--downtime {}", time(downtime))),
            (!self.skips_equivalent).then(|| "--no-skip".to_owned()),
        ];
        let tests = self.tests.iter().map(|part| format!("--test={}", shell_word(part)));
        flags.into_iter().flatten().chain(tests).collect::<Vec<_>>().join(" ")
    }
}
