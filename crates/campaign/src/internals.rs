//! What the other crates need of private state. As methods, these would show on the types that users see.

use crate::FailedStart;
use crate::base::user_error::UserError;
use seedfast_sim::Scenario;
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
