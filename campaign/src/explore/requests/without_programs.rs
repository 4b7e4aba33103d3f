//! Takes the place of `mod.rs` without the feature `programs`. The tally remains, because saved campaigns contain it.

pub(crate) mod tally;

pub(crate) mod drawn {
    use crate::base::user_error::UserError;
    use crate::run::pool::RunPool;
    use seedfast_sim::Scenario;
    use std::time::Duration;

    /// Starts plain workers, because only the tests of programs have controls.
    pub(crate) fn pool_with_controls(
        scenario: &'static dyn Scenario,
        jobs: usize,
        watchdog: Duration,
    ) -> Result<RunPool, UserError> {
        RunPool::start(scenario, jobs, watchdog)
    }
}
