//! What a scenario is made of, whatever protocol or program it tests.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! - [`sampler`] draws plans from seeds: the environment, and faults by family
//! - [`rules`] steer those faults
//! - [`judges`] are rules of one line each over what nodes log
//! - [`checkers`] check histories of any values against the standard models of a database test
//! - [`linearizable`] checks typed calls against any sequential model
//! - [`workloads`] draws the operations of clients
//! - [`process_cluster`] combines these into a scenario for any [`Process`](seedfast_boundary::Process)
#![forbid(unsafe_code)]

pub mod assumptions;
pub mod checkers;
pub mod inert;
mod internals;
pub mod judges;
pub mod linearizable;
pub mod process_cluster;
mod process_spec;
pub mod reporting;
pub mod rules;
pub mod sampler;
mod timers;
pub mod warnings;
pub mod workloads;

pub use assumptions::budget::{FaultBudget, ImpairedNodes};
pub use assumptions::declared::FaultAssumptions;
pub use checkers::by_kind::{
    HistoryChecker, check_bank, check_counter, check_fenced_lock, check_queue, check_registers, check_set,
    check_stream, check_transactions, check_unique_ids,
};
pub use checkers::datum::keyword;
pub use checkers::history::OperationWording;
pub use checkers::syntax::{DatumParser, history_value};
pub use checkers::verdict::{ModelJudge, check_history, expect_results};
pub use internals::{
    add_clients, add_final_failures, add_rule_evidence, demands_lines, forbids_line, judged_log,
    line_failures, malformed_text, mark_final, reads_line, selects_line, set_process, set_wording,
    strike_tracker,
};
pub use judges::fields::find as find_field;
pub use process_spec::{ProcessObserver, ProcessSpec, SettingRanges};
pub use rules::drawing::{KernelFaults, RuleSurface};
pub use rules::failovers::{add_rolling_outage, replica_cut};
pub use rules::kinds::{RIVALS_TIMEOUTS, SEED_KINDS, STEADY_ENDING};
pub use rules::lasting::draw_impairment;
pub use rules::programs::{SEED_CYCLE, default_strike, default_targets, is_quiet};
pub use rules::search::{ClientPattern, OperatorPattern, ProtocolSearch, SeedKind, SeedShare};
pub use rules::spec::FaultSpec;
pub use rules::triggers::triggered_schedule;
pub use timers::{TIMER_LENGTHS, TimerProfile, time_stretch};
pub use workloads::ending::{EndingProgress, WorkloadEnding};
pub use workloads::source::WorkloadSource;
pub use workloads::values::{UniqueValues, ValueOrder};
