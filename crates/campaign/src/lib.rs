//! Runs the seeds of any scenario, and replays, shrinks and draws those that fail.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! - [`testing`]: scenarios under `cargo test`, and the variables that replay a seed
//! - [`bundle`]: a failing seed as one text file; [`replay_bundle`] runs it as a regression test
//! - [`execute`](mod@execute): one run, in a world and with a trace of the caller's
//!
//! # Features
//!
//! | feature, all on by default | adds |
//! |---|---|
//! | `cli` | the module `cli`: the commands `run`, `explore`, `replay`, `shrink`, `show`, `play`, `why`, `fixed`, `keep` and `merge` for your scenarios |
//! | `commands` | the same without `check` |
//! | `jepsen` | the command `check` |
//! | `typed` | the stacks and the limits of nesting that `seedfast-typed` needs |
//! | `contracts` | the evaluation of `requires!`, `ensures!` and `invariant!` of `seedfast-boundary` |
#![forbid(unsafe_code)]
// Only the command line uses all of the engine. The compiler generates no code for what is unused.
#![cfg_attr(not(feature = "cli"), allow(dead_code, unreachable_pub, unused_imports))]

// `dev/xtask/tests/tidy/` has the order in which these rooms may use each other.
mod base;
#[cfg(feature = "commands")]
pub mod cli;
mod commands;
mod engine;
mod explain;
mod explore;
mod internals;
mod investigation;
pub mod jepsen;
pub mod model;
pub mod options;
pub mod otlp;
#[cfg(feature = "commands")]
mod play;
mod report;
mod run;
mod show;
mod shrink;
mod store;
pub mod testing;
mod why;

pub use base::{identity, user_error};
pub use run::execute;
pub use seedfast_macros::test;
pub use shrink::{judge_bundle, replay_bundle};
pub use store::bundle;
pub use testing::{Check, check};

pub use base::encoding::{InvalidText, decode, decode_allowing_latin_1, decode_leniently, is_utf16};
pub use base::exact_time::{TimeUnit, exact_down_to};
pub use base::fix_verdict::FixVerdict;
pub use base::memory::machine_memory;
pub use base::old_program::with_old_program;
pub use base::progress::Meter;
pub use base::secrets::{
    SECRET_PLACEHOLDER, conceal_variable, is_secret_field, is_secret_header, is_secret_name, looks_generated,
    mask, mask_data,
};
pub use base::stack::STACK_BYTES;
pub use base::status::{StatusEntry, pause_status};
pub use base::user_error::FailedStart;
pub use base::watchdog::guarded;
pub use explore::NumberedSchedules;
pub use explore::census::{Census, CensusLevel};
pub use explore::options::ExplorationBounds;
pub use explore::requests::findings::{
    FixCriteria, RepeatedFinding, RequestEvidence, ScheduleResults, StoredFinding,
};
pub use explore::requests::tally::*;
pub use explore::requests::{RequestSupport, SURVEY_SHARE, SurveyOptions, install_request_support};
pub use internals::{
    before_deadline, drawn_plan, is_interrupted, load_scenario_file, set_deadline, with_listed_faults,
    without_advice,
};
pub use model::faults::FaultWording;
pub use run::events::matches_words;
pub use run::execute::{execute, run};
pub use run::extra_runs::extra_run;
pub use run::failure_kind::{FailureKind, is_panic_kind, is_same_kind, panic_kind, without_folders};
pub use run::known::{ITEM_MARK, KnownTally, known_exit, review_items, short_id};
pub use run::monitor::{RunMonitor, is_repetition, run_subject};
pub use run::pool::{PooledRun, RunPool, run_one};
pub use run::template::template;
pub use run::threads::WorkerThreads;
pub use run::trial::Trial;
pub use seedfast_harness::reporting::{add_note, clipped, mismatch_advice};
pub use seedfast_worker::watchdog::{DIAGNOSIS_SLOWDOWN, stretched};
pub use show::otlp::file::{export_error, print_summary, write_traces};
pub use show::otlp::masking::mask_value;
pub use show::recorded::RecordedPicture;
pub use store::legacy_plan::LegacyPlan;
pub use store::numbered_plan::{is_switch, remove_switches};
pub use store::other_failures::OtherFailures;
pub use store::written_times::without_units;
pub use testing::directed::{judge_directed, name_with_settings};
pub use {
    base::{duration, files, layout, names, panics, parameters, secrets, seeds, stamp, text},
    commands::replay,
    engine::{campaign, tally},
    explain::{debugger::CoreFiles, programs},
    run::{events::VIOLATION, executor, rerun},
    store::{recorded, scenario_files},
};
