//! The errors that a protocol can handle, and the reasons for which the log halts its process.

use super::format::GROUP;
use seedfast_runtime::journal::Refusal;
use seedfast_typed::StoredFailure;
use std::fmt;

/// Why a [`TypedLog`](super::TypedLog) refused a record or a checkpoint.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// let mut log = TypedLog::<u64>::default();
/// assert_eq!(log.append(7), Err(LogError::NotOpen));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LogError {
    /// There is no space for the record. A whole checkpoint frees it at once, and one in parts with its last part, unless
    /// the device has fallen so far behind that the pending records would fill the log twice.
    Full,
    /// The record or the checkpoint can never be stored on this device.
    #[non_exhaustive]
    TooLarge {
        /// The length of its encoding in bytes.
        bytes: u64,
        /// The maximum length in bytes.
        limit: u64,
    },
    /// The value has more than 2,048 levels of nesting, and the protocol does not state
    /// `Protocol::deep_values`. The log halts the process at its next input.
    TooDeep,
    /// The log has not been opened.
    NotOpen,
    /// The log has not returned the last event of its recovery yet.
    Recovering,
    /// The log has halted the process, which ends after this burst.
    Halted,
}

impl fmt::Display for LogError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LogError::Full => f.write_str("the log is full: write a checkpoint, or wait for the pending one"),
            LogError::TooLarge { bytes, limit } => write!(
                f,
                "the value takes {bytes} bytes and the log's limit is {limit}: store less, or use a larger device (`grow --size` moves a stopped node to one)"
            ),
            LogError::TooDeep => write!(f, "{}", StoredFailure::TooDeep),
            LogError::NotOpen => f.write_str("the log is not open: call `TypedLog::open` in `start`"),
            LogError::Recovering => f.write_str(
                "the log is being recovered: wait for the events of `TypedLog::input` until `is_ready`",
            ),
            LogError::Halted => f.write_str("the log has halted the process: see the reason of the halt"),
        }
    }
}

impl std::error::Error for LogError {}

pub(super) const DEVICE_FAILED: &str =
    "the log's device reported an error: check it, then restart the process to recover the log";

pub(super) fn damaged(what: &str) -> String {
    format!(
        "the log is damaged ({what}): keep this node out of the cluster, because it may have lost acknowledged data"
    )
}

pub(super) fn other_program(what: &str) -> String {
    format!("the log's device contains {what}: run the program that wrote it")
}

/// Explains why a value was not decoded. `what` describes it if it is malformed.
pub(super) fn unreadable(failure: StoredFailure, what: &str) -> String {
    match failure {
        StoredFailure::Malformed => other_program(what),
        StoredFailure::TooDeep | StoredFailure::OutOfMemory => failure.to_string(),
    }
}

/// Explains a refusal of the journal, whose own messages are for operators of Paxos replicas.
pub(super) fn refused(refusal: Refusal) -> String {
    match refusal {
        Refusal::Unformatted => "the log's device is blank: reattach the one that this node had".into(),
        Refusal::TooShort { has, takes } => {
            format!("the log's device has {has} of {takes} bytes: reattach the original, or a whole copy")
        }
        Refusal::Alignment { demands, unit } => format!(
            "the log's device needs writes of {demands} bytes, not {unit}: use the kind of device that was formatted"
        ),
        Refusal::NotAJournal => other_program("other data than a `TypedLog`"),
        Refusal::NewerFormat { .. } | Refusal::NewerRecord { .. } => other_program("a newer format"),
        Refusal::Foreign { group, .. } if group != GROUP => other_program("the journal of a Paxos replica"),
        Refusal::Foreign { cluster, node, .. } => {
            format!(
                "the log's device belongs to node {} of cluster {:032x}: give this node its own",
                node.0, cluster.0
            )
        }
        Refusal::Contradiction | Refusal::MetadataLost | Refusal::StaleMetadata => {
            damaged("its metadata is invalid")
        }
        Refusal::Damage { offset, .. } | Refusal::Malformed { offset, .. } => {
            damaged(&format!("durable records are missing from byte {offset} on"))
        }
        Refusal::Unreadable { offset } => {
            format!("the log's device cannot read byte {offset}: check it, then restart the process")
        }
        Refusal::Poisoned { offset } => damaged(&format!("byte {offset} is in a poisoned page")),
        Refusal::Device => DEVICE_FAILED.into(),
    }
}
