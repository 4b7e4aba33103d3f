//! What the other crates need of private state. As methods, these would show on the types that users see.

use crate::base::user_error::UserError;
use crate::{FailedStart, Trial};
use seedfast_sim::{Plan, Scenario};
use std::time::Instant;

/// Returns the sentence of an error without its next step.
pub fn without_advice(error: UserError) -> String {
    error.without_advice()
}

/// Sets the time at which the runs of this thread become overdue.
pub fn set_deadline(deadline: Option<Instant>) {
    crate::run::executor::set_deadline(deadline);
}

/// Calls `run` under a deadline. Returns `None` if that has passed, because a run may then have been cut short.
pub fn before_deadline<T>(deadline: Option<Instant>, run: impl FnOnce() -> T) -> Option<T> {
    crate::run::executor::before(deadline, run)
}

/// Whether a signal has asked the command to stop.
pub fn is_interrupted() -> bool {
    crate::base::interrupt::received().is_some()
}

/// Returns the plan that the scenario draws for `seed`, or an error if it panics.
pub fn drawn_plan(scenario: &dyn Scenario, seed: u64) -> Result<Plan, UserError> {
    crate::run::execute::plan(scenario, seed)
}

/// Returns the same run as a case that lists the faults which its executor draws; `None` if it has none.
pub fn with_listed_faults(scenario: &dyn Scenario, case: &Trial) -> Result<Option<Trial>, UserError> {
    crate::shrink::drawn::listed(scenario, case)
}

/// Loads a cluster file, or returns the error with what is known of the start that has failed.
pub fn load_scenario_file(name: &str) -> Result<&'static dyn Scenario, (UserError, Box<FailedStart>)> {
    crate::store::scenario_files::load(name, None).map_err(|mut error| {
        let start = error.start.take().unwrap_or_default();
        (error, start)
    })
}

/// Makes the stamp of the calling crate a part of the identity of each executable that links the crate.
#[doc(hidden)]
#[macro_export]
macro_rules! register_stamp {
    () => {
        $crate::stamp::submit!($crate::stamp::BuildStamp {
            commit: env!("SEEDFAST_COMMIT"),
            dirty: env!("SEEDFAST_DIRTY"),
            sources: env!("SEEDFAST_SOURCES"),
            lock: env!("SEEDFAST_LOCK"),
        });
    };
}
