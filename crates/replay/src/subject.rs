//! The process that replays a recording.

use seedfast_boundary::{
    ClusterId, Input, NodeId, Now, OperationId, Outbox, Process, described_writes, with_bounded_responses,
};
use seedfast_runtime::recording::ProtocolHeader;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// The recordings that a program can replay.
pub trait RecordingFormat: Send + Sync {
    /// Creates the process that a header describes.
    ///
    /// # Errors
    /// Why this program cannot replay the recording, and what to do.
    fn subject(&self, header: &[u8]) -> Result<ReplaySubject, String>;

    /// Whether these are recordings of a user's protocol. Their turns are printed with log lines and described writes,
    /// and a file that ends before its first turn is an error only if all files do.
    fn is_protocol(&self) -> bool;

    /// Begins to intercept the crashes of threads, if this program can.
    fn intercept_crashes(&self) -> Option<Box<dyn CrashInterceptor>> {
        None
    }
}

/// Suspends a thread that crashes, which would otherwise end the program.
pub trait CrashInterceptor {
    /// Returns the signal of the suspended thread, if there is one.
    fn signal(&self) -> Option<&'static str>;

    /// Lets the program continue without that thread.
    fn abandon_thread(&self);
}

/// A process that has not started, and the run that it is to repeat.
pub struct ReplaySubject {
    /// The process.
    pub process: Box<dyn Process>,
    /// The run.
    pub origin: RecordingOrigin,
    /// Returns a panic that the process has caught since the last call, if a real node stops after such a panic.
    pub take_fatal_panic: fn() -> Option<String>,
    /// Returns why its last turn may differ from the recorded one, the likeliest cause first.
    pub likely_causes: Box<dyn Fn() -> Vec<String>>,
}

/// Identifies a recorded run.
#[derive(Clone)]
pub struct RecordingOrigin {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
    /// The incarnation of the node.
    pub incarnation: u32,
    /// Further rows of the report, each with its label.
    pub rows: Vec<(&'static str, String)>,
    /// Why the replay may differ.
    pub warning: Option<String>,
    /// The commit that reproduces the recording, if it is known and is not this one.
    pub other_commit: Option<String>,
}

impl RecordingOrigin {
    /// Returns the rows that describe the run.
    pub(crate) fn about(&self) -> String {
        let (node, cluster, incarnation) = (self.node, self.cluster.0, self.incarnation);
        let mut text =
            format!("  replica      {node} of cluster {cluster:032x}, incarnation {incarnation}\n");
        text.extend(self.rows.iter().map(|(label, value)| format!("  {label:<12} {value}\n")));
        text
    }
}

/// Whether the node that wrote this header bounded the responses of a turn. The first release that recorded protocols
/// did not.
pub(crate) fn was_bounded(header: &[u8]) -> bool {
    matches!(ProtocolHeader::decode(header), Ok(Some(header)) if header.release != "0.1.5")
}

/// Keeps what a process reports about its last turn. A replay compares none of it, so a log line can be added to debug.
pub(crate) struct ObservedProcess {
    pub(crate) process: Box<dyn Process>,
    /// Whether its responses are bounded, as they were on the node.
    pub(crate) is_bounded: bool,
    /// The outputs with their observations, also of a turn that panicked. It stays empty unless it is observing.
    pub(crate) out: Outbox,
    pub(crate) writes: Vec<(OperationId, String)>,
    /// Whether only the turns of timers are described, for the messages of the node to itself.
    pub(crate) describes_only_timers: Cell<bool>,
}

impl Process for ObservedProcess {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        let is_described = !self.describes_only_timers.get() || matches!(input, Input::Timer { .. });
        let turn = |out: &mut Outbox| match self.is_bounded {
            true => drop(with_bounded_responses(out, |out| self.process.turn(now, input, out))),
            false => self.process.turn(now, input, out),
        };
        if !self.out.observing() {
            return turn(out);
        }
        self.out.outputs_mut().clear();
        let mut result = Ok(());
        let caught_turn = |out: &mut Outbox| result = catch_unwind(AssertUnwindSafe(|| turn(out)));
        if is_described {
            self.writes = described_writes(&mut self.out, caught_turn);
        } else {
            self.writes.clear();
            caught_turn(&mut self.out);
        }
        result.unwrap_or_else(|panic| resume_unwind(panic));
        out.outputs_mut().extend_from_slice(self.out.outputs());
    }
}
