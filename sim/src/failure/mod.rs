//! A failure as data. Its detector fills in the record, and kinds, stories and pictures read only its fields.

mod name;
pub(crate) mod program_error;

use crate::otlp::RequestKey;
use crate::scene::Violation;
use seedfast_boundary::NodeId;
use serde::{Deserialize, Serialize};

pub use name::{FailureName, FailureRule};

/// The beginnings of the messages that Rust itself gives to panics, which are the same in many places.
const STANDARD_PANICS: [&str; 7] = [
    "called `",
    "index out of",
    "range ",
    "attempt to ",
    "assertion `left",
    "internal error:",
    "explicit panic",
];

/// The part of a record that distinguishes one bug from another. Bundles store it. What does not apply is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct FailureIdentity {
    /// The check that has failed. [`Violation::invariant`] is its printed name.
    pub invariant: FailureName,
    /// The fixed name of the way in which it failed: a rule, an anomaly, a signal or a system call.
    #[serde(skip_serializing_if = "FailureRule::is_none")]
    pub rule: FailureRule,
    /// The program, without the number of its instance.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub program: String,
    /// The test of a suite.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub test: String,
    /// The exception or the line of the error, in the program's words. It may contain values of the run.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub error: String,
    /// The functions or the file in which it failed or waits, without numbers of lines.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub frames: Vec<String>,
}

/// What an explanation has to look for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum FailureClass {
    /// Something has happened that must not.
    #[default]
    Event,
    /// A condition on the whole log is false.
    Condition,
    /// A line has no counterpart by the end of the run.
    Unmatched,
    /// Several transactions contradict each other, and no others matter.
    Transactions,
    /// The program of the node still runs, and should have finished or become ready.
    Hang,
    /// Something has not happened in time.
    Deadline,
}

/// A line that shows a failure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuotedLine {
    /// The node that printed it.
    pub node: u8,
    /// The whole line.
    pub text: String,
}

/// An operation of an anomaly.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedOperation {
    /// The node of its client.
    pub node: u8,
    /// True time of its invocation, in nanoseconds.
    pub invoked: u64,
    /// True time of its completion, if it has one.
    pub completed: Option<u64>,
}

/// A request whose response a judge has rejected. Unlike times, its key distinguishes the operations of a pipeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RejectedRequest {
    /// The number of its client.
    pub client: u8,
    /// What all its attempts have in common.
    pub key: RequestKey,
    /// The judge's verdict. The run may have ended with another violation.
    pub violation: Violation,
}

/// A transaction of a cycle, with its dependency on the next one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CycleLink {
    /// Its reads and writes.
    pub steps: String,
    /// Its client and its times, for readers.
    pub place: String,
    /// The kind of the dependency, such as `rw`.
    pub dependency: String,
    /// Why the dependency exists.
    pub reason: String,
}

/// One failure of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureRecord {
    /// What its kind follows from.
    pub identity: FailureIdentity,
    /// What an explanation has to look for.
    pub class: FailureClass,
    /// The description for readers, as in [`Violation::what`]. No kind or verdict depends on it, but the timeline of
    /// a protocol prefers the rows that share its words.
    pub what: String,
    /// An end of the description that is no part of the trace, such as a place that depends on debug information. The
    /// world moves it to `what` when the run ends.
    pub remark: String,
    /// A description in one line, if `what` quotes a program's output.
    pub headline: Option<String>,
    /// The node at which it showed.
    pub node: Option<u8>,
    /// The client whose response, or lack of one, revealed it.
    pub client: Option<u8>,
    /// The other nodes that the engine names in `what`.
    pub named_nodes: Vec<u8>,
    /// The part of `what` that a judge, a workload or a panic has worded. A timeline prefers the rows that share its
    /// names and numbers.
    pub message: String,
    /// The lines that show it.
    pub lines: Vec<QuotedLine>,
    /// The operations that conflict.
    pub operations: Vec<NamedOperation>,
    /// The cycle that the first operations form, in their order.
    pub cycle: Vec<CycleLink>,
    /// Texts of the user's programs or judges that contain the offending values.
    pub values: Vec<String>,
    /// The lines of a test's output that `what` shows.
    pub output: Vec<String>,
    /// The true time by which a history had become illegal, if that is certain.
    pub illegal_at: Option<u64>,
}

impl FailureIdentity {
    /// Sets the error and the place of a panic of Rust.
    pub fn set_panic(&mut self, message: &str, path: &str, column: Option<u32>) {
        self.error = message.lines().next().unwrap_or_default().to_owned();
        self.frames = vec![portable_path(path)];
        // A panic has no function name. Unlike the line, the column separates two `unwrap`s and survives edits above.
        if STANDARD_PANICS.iter().any(|start| message.starts_with(start)) {
            self.frames.extend(column.map(|column| format!("column {column}")));
        }
    }
}

/// Returns the part of a source file's path that is the same on every machine.
fn portable_path(path: &str) -> String {
    let mut parts = Vec::new();
    for part in path.split(['/', '\\']) {
        match part {
            "" | "." => {}
            ".." => _ = parts.pop(),
            _ => parts.push(part),
        }
    }
    // Cargo passes the files of a workspace relative to its root, and those of other crates with their whole path.
    if !path.starts_with(['/', '\\']) && !path.contains(':') {
        return parts.join("/");
    }
    let file = parts.len().saturating_sub(1);
    // The folders above `out`, into which a build script writes, depend on the build.
    let root = parts.iter().rposition(|part| ["src", "out"].contains(part)).unwrap_or(file);
    let within_crate = parts[root..].join("/");
    match parts[..root] {
        [.., "registry", "src", _, package] => {
            let mut hyphens = package.match_indices('-').map(|(at, _)| at);
            // A name has no dot, and a version has one before any hyphen.
            let version = hyphens.rfind(|at| !package[..*at].contains('.')).unwrap_or(package.len());
            format!("{}/{within_crate}", &package[..version])
        }
        _ => within_crate,
    }
}

impl FailureRecord {
    /// Creates a record without details.
    pub fn new(invariant: FailureName, what: impl Into<String>) -> Self {
        let identity = FailureIdentity { invariant, ..FailureIdentity::default() };
        FailureRecord { identity, what: what.into(), ..FailureRecord::default() }
    }

    /// Creates a record whose whole description is the message of its check.
    pub fn with_message(invariant: FailureName, message: impl Into<String>) -> Self {
        let message = message.into();
        FailureRecord { message: message.clone(), ..FailureRecord::new(invariant, message) }
    }

    /// Creates the record of a violation that a scene has reported without one. Its name is never one of the engine.
    pub fn of_violation(Violation { invariant, what }: &Violation) -> Self {
        let mut record = FailureRecord::with_message(FailureName::user(invariant), what);
        record.values.push(what.clone());
        if let Some((_, rule)) = what.strip_suffix(']').and_then(|rest| rest.rsplit_once(" [rule ")) {
            record.identity.rule = FailureRule::other(rule);
        }
        record
    }

    /// Sets the [message](Self::message).
    #[must_use]
    pub fn quoting(self, message: &str) -> Self {
        FailureRecord { message: message.to_owned(), ..self }
    }

    /// Adds to the [named nodes](Self::named_nodes).
    #[must_use]
    pub fn naming(mut self, nodes: impl IntoIterator<Item = NodeId>) -> Self {
        self.named_nodes.extend(nodes.into_iter().map(|node| node.0));
        self
    }

    /// Returns the failure as scenes and released interfaces report it.
    pub fn violation(&self) -> Violation {
        Violation { invariant: self.identity.invariant.to_string(), what: self.what.clone() }
    }

    /// Returns the verdict of a judge that has found these failures.
    ///
    /// # Errors
    /// The first of them.
    pub fn verdict(failures: &[FailureRecord]) -> Result<(), Violation> {
        failures.first().map_or(Ok(()), |first| Err(first.violation()))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_path_keeps_the_folders_that_do_not_depend_on_the_machine() {
        for (path, portable) in [
            ("src/bin/../log/mod.rs", "src/log/mod.rs"),
            ("store/src/lib.rs", "store/src/lib.rs"),
            ("/a/src/store/src/log/mod.rs", "src/log/mod.rs"),
            (r"C:\a\store\src\lib.rs", "src/lib.rs"),
            ("/a/.cargo/registry/src/index-1f/raft-rs-0.7.0-rc.1/src/log/mod.rs", "raft-rs/src/log/mod.rs"),
            ("/a/src/store/target/debug/build/store-1f/out/api.rs", "out/api.rs"),
            ("/tmp/1f/main.rs", "main.rs"),
            ("", ""),
        ] {
            assert_eq!(super::portable_path(path), portable);
        }
    }
}
