//! What a diagnostic replay reports about a run of programs, in their own terms: calls, threads, files and lines of code.
//!
//! None of it is part of the trace, because it depends on the debug information and would slow a campaign down.

use crate::RunRequest;
use crate::failure::FailureRecord;
use crate::failure::program_error::LoggedError;
use serde::{Deserialize, Serialize};

/// The run that a diagnostic replay repeats.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct ExplanationRequest<'a> {
    /// The run. The state of the nodes is that at its end, or at [`RunRequest::until`].
    pub run: RunRequest<'a>,
    /// Further variables for all programs. They may change the run.
    pub environment: &'a [(String, String)],
    /// Where [`debugger_stop`] is called.
    pub stop: Option<StopPoint>,
    /// The files to copy out. The explanation then has only the hash, and [`ProgramSnapshot::copied`] with the names.
    pub files: Option<&'a FileCopyRequest>,
}

impl<'a> ExplanationRequest<'a> {
    /// Requests the explanation of a run as it is.
    pub fn of(run: RunRequest<'a>) -> Self {
        ExplanationRequest { run, environment: &[], stop: None, files: None }
    }
}

/// Which files of the nodes are copied to the machine when a replay stops.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FileCopyRequest {
    /// A directory that belongs to this request. It is replaced by one with a directory for each node.
    pub directory: std::ffi::OsString,
    /// Each node with an absolute path, or with `None` for all that it has written.
    pub sources: Vec<(u8, Option<String>)>,
}

/// What was copied of one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CopiedFiles {
    /// The number of regular files.
    pub count: u64,
    /// The sum of their lengths.
    pub bytes: u64,
    /// The paths that were left out, because they are private or the machine's.
    pub withheld: Vec<String>,
}

/// The moment at which a debugger takes over.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopPoint {
    /// The node; `None` for any.
    pub node: Option<u8>,
    /// The earliest true time in nanoseconds; `None` for the failure.
    pub at: Option<u64>,
}

/// The function on which a debugger has its breakpoint.
#[inline(never)]
pub fn debugger_stop() {
    // A body of its own keeps the function from being removed, or merged with another. If that were inlined, gdb would
    // stop in the standard library, at a line whose source the user may not have.
    #[inline(never)]
    fn mark() {
        std::hint::black_box("seedfast stops here");
    }
    mark();
}

/// The result of a diagnostic replay.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Explanation {
    /// The hash of the replay's trace.
    pub trace_hash: u128,
    /// What the programs did and what struck them, in the order of the trace.
    pub actions: Vec<ProgramAction>,
    /// What passed through the sockets of TCP, UDP and Unix streams, in the order of the trace.
    pub traffic: Vec<TrafficEvent>,
    /// The state of each node when the replay stopped.
    pub nodes: Vec<ProgramSnapshot>,
    /// The causes that were recognised, such as a cycle of locks. Each is a sentence, and may have further lines.
    pub causes: Vec<String>,
    /// The node at which the failure showed.
    pub failed_node: Option<u8>,
    /// The backtrace of the thread that panicked or crashed, the innermost frame first.
    pub backtrace: Vec<SourceFrame>,
    /// Whether the failure is a lack of progress, so that the waiting threads matter.
    pub is_hang: bool,
    /// The first line that reports an error, in the latest start of the program that has failed.
    #[serde(default)]
    pub first_error: Option<String>,
    /// The last lines of that start, if the failure is that the program does not come up.
    #[serde(default)]
    pub last_lines: Vec<String>,
    /// What may help, the most relevant first. Each is one line, with the evidence for it.
    #[serde(default)]
    pub remedies: Vec<String>,
    /// The remedies that blame a family of faults, by its name, before they were checked by a run without it.
    #[serde(default)]
    pub remedies_by_family: std::collections::BTreeMap<String, Vec<String>>,
    /// The failures of the run. The story is about the first.
    #[serde(default)]
    pub failures: Vec<FailureRecord>,
}

/// The subject of an action.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ActionKind {
    /// A line that a program printed.
    #[default]
    Log,
    /// The start or the end of a program or a thread, or a signal.
    Lifecycle,
    /// A socket began to listen, or a connection was opened or closed.
    Connection,
    /// Data was written to a socket.
    Send,
    /// Data was read from a socket.
    Receive,
    /// A file was opened or read.
    FileRead,
    /// A file or a name was changed or synced.
    FileChange,
    /// A fault of the schedule.
    Fault,
    /// What a crash or a power loss discarded.
    Loss,
    /// A thread was preempted.
    Switch,
}

/// What an action is within its [`ActionKind`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ActionVerb {
    /// None of the following.
    #[default]
    Other,
    /// The setup of the program started.
    StartSetup,
    /// The program started.
    Start,
    /// It became ready.
    Ready,
    /// It, or its setup, exited with this status.
    Exit(i32),
    /// It was stopped at the end of its workload.
    EndWorkload,
    /// It was killed.
    Kill,
    /// Its node lost power.
    LosePower,
    /// A power loss took data from the object.
    LoseData,
    /// A power loss undid the creation, removal or rename of the object.
    LoseName,
    /// The kernel logged an HTTP response that the program read.
    HttpResponse,
    /// A file was opened, and kept its contents.
    Open,
    /// A file or a socket was read.
    Read,
    /// A file or a socket was written.
    Write,
    /// A file was synced.
    Sync,
    /// A file was renamed.
    Rename,
    /// A socket began to connect.
    Connect,
    /// A socket was shut down.
    Shutdown,
}

/// The arguments and the result of an action. A string is empty if it does not apply.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ActionDetails {
    /// The name of the call: `fdatasync`.
    pub call: String,
    /// The number of bytes that were transferred, or the new length.
    pub bytes: Option<u64>,
    /// The offset in the file.
    pub offset: Option<u64>,
    /// The second path, or the peer of a datagram.
    pub target: String,
    /// The options of the call: `append`.
    pub options: Vec<String>,
    /// The number of the error.
    pub errno: Option<i32>,
    /// Whether the timeout of a socket expired.
    pub has_timed_out: bool,
}

/// One thing that a program did, or that happened to it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProgramAction {
    /// The true time in nanoseconds.
    pub at: u64,
    /// The index of the trace's event to which it belongs: a turn, a fault or a crash.
    pub event: u64,
    /// The node; `None` for a fault that strikes no single one.
    pub node: Option<u8>,
    /// The name of the thread; empty if no thread acted.
    pub thread: String,
    /// The subject.
    pub kind: ActionKind,
    /// What happened.
    #[serde(default)]
    pub verb: ActionVerb,
    /// The arguments and the result.
    #[serde(default)]
    pub details: ActionDetails,
    /// The printed line, or what happened in words that may change: `rename /data/state.new to /data/state`.
    pub text: String,
    /// The file or the connection; empty if there is none.
    pub object: String,
    /// The first bytes that were transferred, quoted; empty if there are none.
    pub data: String,
    /// The text that was written to a file or read back. Of binary data it has the printable parts, each after a NUL,
    /// without those that an earlier write to the file had.
    pub contents: String,
    /// The user's lines of code that led to it, the innermost first: `src/store.rs:12`.
    pub places: Vec<String>,
    /// Whether the call failed.
    pub has_failed: bool,
    /// The error that begins with this printed line.
    #[serde(default)]
    pub(crate) error: Option<Box<LoggedError>>,
}

impl ProgramAction {
    /// Returns a call in words, with `object` in place of its object. Any other action gives its text.
    pub fn describe(&self, object: &str) -> String {
        let ActionDetails { call, bytes, offset, target, options, errno, has_timed_out } = &self.details;
        let amount = match bytes {
            None => String::new(),
            Some(0) if self.verb == ActionVerb::Read => " 0 bytes (the end)".to_owned(),
            Some(1) => " 1 byte".to_owned(),
            Some(count) => format!(" {count} bytes"),
        };
        let mut text = match (self.kind, self.verb) {
            _ if call.is_empty() => return self.text.clone(),
            (ActionKind::Send | ActionKind::Receive, _) => format!("{call}{amount} on {object}"),
            (_, ActionVerb::Write | ActionVerb::Connect) => format!("{call}{amount} to {object}"),
            (_, ActionVerb::Read) => format!("{call}{amount} of {object}"),
            _ if bytes.is_some() => format!("{call} {object} to{amount}"),
            _ => format!("{call} {object}"),
        };
        text.extend(offset.map(|offset| format!(" at offset {offset}")));
        if !target.is_empty() {
            text += &format!(" {} {target}", if self.verb == ActionVerb::Read { "from" } else { "to" });
        }
        text.extend(options.iter().map(|option| format!(", {option}")));
        if *has_timed_out {
            text += " FAILS: its timeout expired";
        } else if let Some(errno) = errno {
            let error = std::io::Error::from_raw_os_error(*errno).to_string();
            text += &format!(" FAILS: {}", error.split(" (os error").next().unwrap_or_default());
        }
        text
    }
}

/// The state of one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ProgramSnapshot {
    /// The host name.
    pub name: String,
    /// The threads, and the async tasks that wait. There are none if no program runs.
    pub threads: Vec<ThreadSnapshot>,
    /// The paths and lengths of the files.
    pub files: Vec<(String, u64)>,
    /// The open descriptors, and what they refer to.
    pub descriptors: Vec<(i32, String)>,
    /// Whether its program is stuck, or a stuck one awaits its reply, directly or through other nodes.
    #[serde(default)]
    pub is_awaited: bool,
    /// The result of [`ExplanationRequest::files`], if that names the node.
    #[serde(default)]
    pub copied: Option<Result<CopiedFiles, String>>,
}

/// What a thread or a task waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum WaitKind {
    /// None of the following, or unknown.
    #[default]
    Other,
    /// Nothing: it can run.
    Runnable,
    /// A lock.
    Lock,
    /// Data from a descriptor.
    Read,
    /// Room to write.
    Write,
    /// Another thread's notification, as of a condition variable or a channel.
    Notification,
    /// A new connection, or any of several descriptors.
    Poll,
    /// A timer, a signal, or the end of a thread or a process.
    Sleep,
}

/// A thread or an async task.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ThreadSnapshot {
    /// The name: `thread main`, `task 7`.
    pub name: String,
    /// What it does: `waits in read of TCP :40001 to shop-0:8080`.
    pub state: String,
    /// What it waits for.
    #[serde(default)]
    pub wait: WaitKind,
    /// The true time in nanoseconds since which it does that.
    pub since: u64,
    /// The backtrace, the innermost frame first.
    pub frames: Vec<SourceFrame>,
}

/// One frame of a backtrace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SourceFrame {
    /// The path of the function.
    pub function: String,
    /// The file and the line; empty without debug information.
    pub place: String,
    /// Whether it is the user's code, and not that of a dependency or the standard library.
    pub is_own: bool,
    /// Whether it is a frame of Python or JavaScript.
    #[serde(default)]
    pub is_interpreted: bool,
}

/// A connection, or the way of a datagram.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SocketChannel {
    /// The node and the port that opened it or sent the datagram, and those of the peer. Unix sockets have port 0.
    pub ends: [(u8, u16); 2],
    /// A number that distinguishes the connections between these ends; `None` for a datagram.
    pub stream: Option<u64>,
}

impl SocketChannel {
    /// Creates a channel from its fields.
    pub fn new(ends: [(u8, u16); 2], stream: Option<u64>) -> Self {
        SocketChannel { ends, stream }
    }
}

/// What happened at one end of a channel.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum TrafficKind {
    /// The program began to connect, or that attempt reached a listener.
    #[default]
    Opened,
    /// The program wrote bytes.
    Sent,
    /// The program read bytes.
    Received,
    /// The program closed its socket.
    Closed,
    /// The connection was refused or reset.
    Reset,
    /// TCP gave the connection up.
    TimedOut,
    /// The program waited for data on this socket alone, until its own timeout expired.
    WaitExpired,
}

/// One event of a socket.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TrafficEvent {
    /// The time, the node, the thread and the lines of code.
    pub origin: ProgramAction,
    /// The number of [`Explanation::actions`] that precede it.
    pub position: usize,
    /// The connection.
    pub channel: SocketChannel,
    /// Whether it happened at the first of the channel's ends.
    pub is_opener: bool,
    /// What happened.
    pub kind: TrafficKind,
    /// The number of bytes that were written or read.
    pub length: usize,
    /// The bytes of a write or of a datagram; only the first ones if the node has sent very many.
    pub bytes: Vec<u8>,
}
