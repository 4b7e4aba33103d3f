//! What the other crates of Seedfast need. It may change in any release.

pub use crate::base::encoding::{InvalidText, decode, decode_allowing_latin_1, decode_leniently};
pub use crate::base::exact_time::{TimeUnit, exact_down_to};
pub use crate::base::old_program::{OLD_PROGRAM_FAILED, UPGRADE_FROM, with_old_program};
pub use crate::base::secrets::{
    is_secret_field, is_secret_header, is_secret_name, looks_generated, mask, mask_data,
};
pub use crate::base::stack::STACK_BYTES;
pub use crate::base::status::{StatusEntry, pause_status};
pub use crate::base::user_error::FailedStart;
pub use crate::base::watchdog::{stretched, within_watchdog};
pub use crate::explain::faults::FaultWording;
pub use crate::explore::NumberedSchedules;
pub use crate::explore::census::{Census, CensusLevel};
pub use crate::explore::options::ExplorationBounds;
pub use crate::explore::requests::tally::*;
pub use crate::explore::requests::{
    JudgedSchedule, RepeatedExploration, RequestSupport, RequestSurvey, TOO_LONG, install_request_support,
};
pub use crate::report::notes::add_note;
pub use crate::report::time_scale::TimeScale;
pub use crate::report::{mismatch_advice, set_mismatch_advice, set_seeded_std};
pub use crate::run::events::matches_words;
pub use crate::run::execute::{execute, run};
pub use crate::run::extra_runs::extra_run;
pub use crate::run::failure_kind::{FailureKind, is_same_kind};
pub use crate::run::known::{
    AMQP, ITEM_MARK, KnownTally, MONGODB, TO_REVIEW, former_stream_key, review_items, short_id, was_unnamed,
};
pub use crate::run::monitor::{
    ProgramUsage, ProgressPhase, ProgressPosition, RunMonitor, RunUsage, is_repetition,
};
pub use crate::run::pool::{PooledRun, RunPool, run_one};
pub use crate::run::template::template;
pub use crate::run::threads::WorkerThreads;
pub use crate::run::trial::Trial;
pub use crate::show::CAUGHT_PANIC_LEVEL;
pub use crate::show::recorded::{DescribedEvent, recorded_page};
pub use crate::store::written_times::without_units;
pub use crate::testing::directed::{judge_directed, name_with_settings};

pub mod traffic {
    pub use crate::traffic::*;
}

use crate::base::user_error::UserError;
use seedfast_sim::Scenario;
use std::time::Instant;

// The modules of the following functions were released, so a `pub` there would be a promise.

pub fn clipped(text: &str, width: usize) -> String {
    crate::base::text::clipped(text, width)
}

pub fn without_advice(error: UserError) -> String {
    error.without_advice()
}

pub fn set_deadline(deadline: Option<Instant>) {
    crate::run::executor::set_deadline(deadline);
}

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
