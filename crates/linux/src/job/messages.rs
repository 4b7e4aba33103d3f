//! What a worker and its job send each other. A trace is sent in pieces while it grows, so that a job keeps little of it.

use crate::kernel::settings::StartMode;
use crate::kernel::settings::switches::CountingLoop;
use crate::platform::function::sys_coverage::CoverageCounts;
use seedfast_campaign::CoreFiles;
use seedfast_sim::MachineReads;
use seedfast_sim::draw::Branch;
use seedfast_sim::evidence::Evidence;
use seedfast_sim::explanation::{Explanation, FileCopyRequest, SourceFrame, StopPoint};
use seedfast_sim::{FailureRecord, Plan, RunActivity, ServerContacts, Timed};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct JobRequest {
    pub(crate) seed: u64,
    pub(crate) plan: Plan,
    pub(crate) branch: Option<Branch>,
    pub(crate) until: Option<u64>,
    pub(crate) wants_history: bool,
    pub(crate) wants_trace: bool,
    pub(crate) wants_reads: bool,
    pub(crate) control: Option<RunControl>,
    /// What is wanted of a run that is made only for that.
    pub(crate) query: Option<JobQuery>,
    /// The loops in which threads are held. `None` in the first attempt, whose trace ends before any such loop.
    pub(crate) loops: Option<Vec<CountingLoop>>,
    /// The overtime of clients that are late. With `None`, the trace of such a run lacks its end.
    pub(crate) overtime: Option<u64>,
    pub(crate) diagnosis: Option<DiagnosisRequest>,
}

/// What is changed in a run that tests whether a failure depends on that.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RunControl {
    /// The crash model of ext4 replaces that of the cluster.
    Ext4,
    Starts(StartMode),
}

/// What a run can find out beside its verdict.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum JobQuery {
    /// The thread switches that it draws.
    Switches,
    /// The stack that sends the request of its fault. The run ends there.
    Sender,
    /// Only its trace and its length. A failure is not examined.
    Trace,
}

/// What makes a run a diagnostic replay.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct DiagnosisRequest {
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) stop: Option<StopPoint>,
    pub(crate) core_files: Option<CoreFiles>,
    pub(crate) files: Option<FileCopyRequest>,
}

/// The results of a run.
#[derive(Serialize, Deserialize)]
pub(crate) struct JobResponse {
    pub(crate) failures: Vec<FailureRecord>,
    /// The time and the event at which they were detected.
    pub(crate) detected: Option<(u64, u64)>,
    pub(crate) trace_hash: u128,
    /// The bytes of the trace, its events, the delivered messages and the simulated nanoseconds.
    pub(crate) counts: [u64; 4],
    pub(crate) effects: BTreeMap<String, u64>,
    pub(crate) probes: BTreeMap<String, u64>,
    pub(crate) evidence: Evidence,
    pub(crate) activity: RunActivity,
    pub(crate) declared: BTreeSet<String>,
    pub(crate) executed: BTreeSet<PathBuf>,
    pub(crate) reads: Option<MachineReads>,
    /// The calls that the last turns of all nodes had left, which distinguishes two places within a turn.
    pub(crate) calls_left: i64,
    pub(crate) history: String,
    pub(crate) switches: Vec<Timed>,
    pub(crate) sender: Vec<SourceFrame>,
    pub(crate) explanation: Option<Explanation>,
    pub(crate) losses_beyond_ext4: Vec<String>,
    pub(crate) is_cut: bool,
    pub(crate) is_judged_at_end: bool,
    pub(crate) is_tainted: bool,
    pub(crate) has_late_clients: bool,
    pub(crate) has_cached_start: bool,
    /// Whether the verdict needs a second run from the beginning, which a job that has booted cannot make.
    pub(crate) needs_hindsight: bool,
    /// The loop that has ended the run, and whether a thread was still in one of those of the request.
    pub(crate) counting_loop: Option<CountingLoop>,
    pub(crate) is_in_counting_loop: bool,
    pub(crate) coverage: CoverageCounts,
}

/// What a job has measured in a boot, up to the moment at which all servers were ready.
#[derive(Serialize, Deserialize)]
pub(crate) struct BootReport {
    pub(crate) ready_at: u64,
    pub(crate) start_costs: Vec<(u8, u64)>,
    pub(crate) executed: BTreeSet<PathBuf>,
}

/// Why the servers of a boot have not become ready.
#[derive(Serialize, Deserialize)]
pub(crate) struct BootFailure {
    pub(crate) failure: FailureRecord,
    pub(crate) explanation: Explanation,
    pub(crate) contacts: ServerContacts,
}

/// How the boot that a job has measured has ended.
pub(crate) enum MeasuredBoot {
    Ready(Box<BootReport>),
    /// It has failed, with this trace.
    Failed(Box<BootFailure>, Vec<u8>),
    /// Only a further run can show whether the servers start.
    Undecided,
}

/// A message of a job. A piece of the trace follows it, which ends with an event.
#[derive(Serialize, Deserialize)]
pub(crate) enum JobMessage {
    /// The piece begins at this offset. A second run of the plan sends the same pieces again, except for the last.
    Progress(u64),
    /// The boot has ended, and the job awaits its first request.
    Booted(Option<Box<BootReport>>),
    /// A program has failed in a measured boot, and gets another attempt. The sentence is for the user.
    BootRetry(String),
    BootFailed(Box<BootFailure>),
    Ended(Result<Box<JobResponse>, String>),
}

/// One end of the connection between a worker and its job.
///
/// Each direction has a socket of its own. On a shared one, Linux wakes the side that awaits an answer as soon as its
/// own message is read, which doubles the context switches of a run.
pub(crate) struct JobStream {
    pub(crate) input: UnixStream,
    pub(crate) output: UnixStream,
}

impl JobStream {
    pub(crate) fn pair() -> io::Result<(Self, Self)> {
        let requests = UnixStream::pair()?;
        let responses = UnixStream::pair()?;
        Ok((
            JobStream { input: responses.0, output: requests.0 },
            JobStream { input: requests.1, output: responses.1 },
        ))
    }
}

/// Sends a value and the bytes that belong to it.
pub(crate) fn send(stream: &JobStream, value: &impl Serialize, bytes: &[u8]) -> io::Result<()> {
    let mut to = &stream.output;
    let value = serde_json::to_vec(value)?;
    to.write_all(&[&value.len().to_ne_bytes()[..], &bytes.len().to_ne_bytes(), &value].concat())?;
    to.write_all(bytes)
}

pub(crate) fn receive<T: DeserializeOwned>(mut from: impl Read) -> io::Result<(T, Vec<u8>)> {
    let mut lengths = [[0; 8]; 2];
    from.read_exact(lengths.as_flattened_mut())?;
    let [mut value, mut bytes] = lengths.map(|length| vec![0; usize::from_ne_bytes(length)]);
    from.read_exact(&mut value)?;
    from.read_exact(&mut bytes)?;
    Ok((serde_json::from_slice(&value)?, bytes))
}
