//! A typed layer over [`Process`](seedfast_boundary::Process): messages are values, encoded once for all receivers.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! - [`TypedProcess`] is what a protocol implements, [`Context`] is how it acts, and [`Typed`] makes it a process
//! - [`TypedService`] adds the requests and responses of clients; [`MetricSet`] takes its counters and gauges
//! - [`ReplyTo`] and [`PendingRequests`] match responses to requests, with any process
//! - [`TypedWal`] is a write-ahead log whose records are values, and [`ValueTimers`] are timers that carry one
//! - [`encode`] and [`decode`] are the format: postcard, followed by a checksum; [`node_id`] adds node ids to it
//!
//! Nothing here depends on the simulator, so the same protocol runs on a real runtime.
#![forbid(unsafe_code)]

mod description;
mod encoding;
mod kinds;
mod levels;
mod limits;
mod links;
mod metrics;
mod nesting;
pub mod node_id;
mod overflow;
mod prepared;
mod process;
mod requests;
mod service;
mod shape;
mod stack;
mod steps;
mod timers;
mod wal;

pub use description::describe_value;
pub use encoding::{
    StoredFailure, append_encoded, decode, decode_start, decode_stored, encode, encoded_len, sequence_of,
};
pub use kinds::{first_variant, nested_variants};
pub use levels::is_too_deep;
pub use limits::{MAX_REQUEST, MAX_RESPONSE, SizeLimits};
pub use links::frame::{is_same_message, message_in};
pub use links::{LINK_TIMEOUT, LINK_TIMER};
pub use metrics::{GaugeValue, MetricSample, MetricSet, remove_invalid_metrics};
pub use overflow::{OVERFLOW_ADVICE, overflow_report, report_overflow, with_overflow_report};
pub use prepared::PreparedOutput;
pub use process::branches::{BranchOracle, set_branch_oracle};
pub use process::intercepted::{InterceptedMessage, intercept_messages, release_messages};
pub use process::{Context, Messaging, Typed, TypedProcess, protocol_node, set_messaging};
pub use requests::{PendingRequests, ReplyTo};
pub use service::{
    Disposition, MALFORMED_REQUEST, ServingProcess, TypedService, is_administrative, is_completed,
};
pub use shape::TypeShapes;
pub use stack::Nesting;
pub use steps::{STEP, decode_step, split_step, step_type_name, step_variants, variant_of_step};
pub use timers::ValueTimers;
pub use wal::{TypedWal, TypedWalEvent};
