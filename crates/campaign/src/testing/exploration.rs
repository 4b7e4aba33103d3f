//! Runs an exploration under `cargo test`.

use super::{Check, captured, cargo, requested_command};
use crate::base::duration::exact;
use crate::base::identity;
use crate::commands::explore;
use crate::options::words::CommandWords;
use seedfast_harness::inert;
use seedfast_sim::scope::DeviationKind;
use seedfast_sim::sorting::CollectTree;
use std::collections::BTreeMap;
use std::time::Duration;

/// An exploration that will be run as a test. [`Check::explore`] creates it.
#[must_use = "nothing runs before `run` is called"]
pub struct ExplorationCheck {
    check: Check,
    /// The flags of the command `explore`, which checks their values.
    flags: BTreeMap<&'static str, String>,
    expected: Option<u64>,
}

impl Check {
    /// Runs every schedule with up to `bound` deviations from a run without faults, instead of seeds.
    ///
    /// ```no_run
    /// # use seedfast_campaign as seedfast;
    /// # fn register() -> seedfast_scenarios::toy::Toy { seedfast_scenarios::toy::TOY }
    /// seedfast::check(register()).explore(2).until(std::time::Duration::from_millis(20)).run();
    /// ```
    pub fn explore(self, bound: u8) -> ExplorationCheck {
        ExplorationCheck {
            check: self,
            flags: [("--bound", bound.to_string())].into_iter().collect_map(),
            expected: None,
        }
    }
}

impl ExplorationCheck {
    fn with(mut self, flag: &'static str, value: String) -> Self {
        self.flags.insert(flag, value);
        self
    }

    /// Sets the kinds of deviations; by default those of the scenario's faults.
    pub fn deviations(self, kinds: impl IntoIterator<Item = DeviationKind>) -> Self {
        self.with("--deviations", Vec::from_iter(kinds.into_iter().map(DeviationKind::name)).join(","))
    }

    /// Sets the seed of the workload, the latencies and all other draws; 1 by default.
    pub fn seed(self, seed: u64) -> Self {
        self.with("--seed", seed.to_string())
    }

    /// Sets the simulated time from which deviations strike.
    pub fn from(self, time: Duration) -> Self {
        self.with("--from", exact(time))
    }

    /// Sets the simulated time before which deviations strike; by default that of the heal.
    pub fn until(self, time: Duration) -> Self {
        self.with("--until", exact(time))
    }

    /// Sets how much later a delayed message arrives.
    pub fn delay(self, time: Duration) -> Self {
        self.with("--delay", exact(time))
    }

    /// Sets the time from the crash of a protocol's node to its restart.
    pub fn downtime(self, time: Duration) -> Self {
        self.with("--downtime", exact(time))
    }

    /// Pins the number of schedules, so that the test cannot come to cover less unnoticed.
    pub fn expect_schedules(self, schedules: u64) -> Self {
        ExplorationCheck { expected: Some(schedules), ..self }
    }

    /// Runs the test. `SEEDFAST` and `SEEDFAST_SEED` replace it as they do for [`Check::run`].
    ///
    /// # Panics
    /// With the report, if a schedule fails or their number is not the expected one; or if a setting is invalid.
    #[track_caller]
    pub fn run(self) {
        let ExplorationCheck { check, flags, expected } = self;
        if check.skips() {
            return;
        }
        if requested_command().is_some() || std::env::var_os("SEEDFAST_SEED").is_some() {
            return check.run();
        }
        let Some(_entry) = check.enter() else { return };
        identity::set_test_command(cargo::command(&check.name()));
        let line: String = flags.iter().map(|(flag, value)| format!("{flag} {value} ")).collect();
        let result = captured(|console| {
            let mut options = check.explore_options(CommandWords::split(&line, super::cargo::as_typed)?)?;
            options.campaign.no_shrink = check.shrink_for.is_zero();
            explore::explore(&[check.scenario], &options, console)
        });
        match (result, expected) {
            (Ok(((0, schedules), report)), Some(expected)) if schedules != expected => {
                panic!("\n\n{report}there are {schedules} schedules, but the test expects {expected}")
            }
            (Ok(((0, _), report)), _) => {
                if let Some(verdict) =
                    report.lines().rfind(|line| line.starts_with("HELD") && line.contains(" warning"))
                {
                    check.show_warnings(verdict);
                }
                print!("{report}");
            }
            (Ok((_, report)), _) => panic!("\n\n{report}"),
            (Err(problem), _) => panic!("{}", inert::text(&problem.to_string())),
        }
    }
}
