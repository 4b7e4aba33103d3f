//! The flight recorder of a replica (`docs/operating/recording.md`): writes the replica's inputs to files without ever blocking
//! the replica.
//!
//! [`recordings`] is the directory and its size limit, [`tape`] the thread that writes one recording, [`pages`] how its
//! file grows, and [`renew`] the restart that begins the next recording.

mod pages;
mod recordings;
mod renew;
mod tape;

use crate::exit_error::ExitError;
use crate::security::SecureRuntime;
use crate::shared_replica::SharedReplica;
use crate::size;
use clap::Args;
use recordings::RecordingDirectory;
pub(crate) use renew::again;
use renew::{Renewal, is_again, is_worth};
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::Config;
use seedfast_core::paxos::wire::newest_of;
use seedfast_core::process::Room;
use seedfast_core::recording::{Recorder, RecordingEnd};
use seedfast_core::runtime::drive::{DriveEnd, Tap};
use seedfast_core::transport::MeshView;
use seedfast_core::{GroupId, Input, NodeId, Now, Outbox, Process, Start};
use seedfast_kv::{Limits, recorded};
use seedfast_runtime_real::RealRuntime;
use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::path::PathBuf;
use std::rc::Rc;
use std::task::Poll;
use tape::Tape;
use tracing::warn;

/// The lowest limit of recordings, in bytes.
const SMALLEST: u64 = 1 << 20;

/// The options for recordings.
#[derive(Args, Clone)]
pub(crate) struct Options {
    /// Record all inputs of this replica in this directory, for `seedfast replay`; recordings contain the data of
    /// clients
    #[arg(long = "record", value_name = "DIR")]
    directory: Option<PathBuf>,
    /// Maximum total size of this replica's recordings; the oldest are removed first
    #[arg(
        long = "record-limit",
        value_name = "SIZE",
        default_value = "1GiB",
        value_parser = limit,
        requires = "directory"
    )]
    limit: u64,
    /// When a recording is full, restart to begin the next one, as soon as this replica is a follower and connected to
    /// all others, but not within this number of seconds after its start
    #[arg(
        long = "record-restart",
        value_name = "SECONDS",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "60",
        value_parser = clap::value_parser!(u32).range(1..=86_400),
        requires = "directory"
    )]
    restart: Option<u32>,
}

impl Options {
    /// Whether the run is to be recorded.
    pub(crate) fn is_enabled(&self) -> bool {
        self.directory.is_some()
    }

    /// Returns the options for one of `groups` groups, which has a subdirectory and an equal share of the limit.
    pub(crate) fn of_group(&self, group: GroupId, groups: u8) -> Self {
        let own = |all: PathBuf| if groups > 1 { all.join(format!("group-{}", group.0)) } else { all };
        Options {
            directory: self.directory.clone().map(own),
            limit: (self.limit / u64::from(groups)).max(SMALLEST),
            ..*self
        }
    }
}

fn limit(text: &str) -> Result<u64, String> {
    match size::parse(text)? {
        bytes @ SMALLEST.. => Ok(bytes),
        _ => Err("a recording needs at least 1MiB".into()),
    }
}

/// The replica of one group, whose run is recorded if the options ask for that. The recording contains only this
/// group, so it is replayed in the same way however many share the process.
pub(crate) struct RecordedReplica {
    options: Options,
    recorder: Option<Recorder<Tape>>,
    shared: SharedReplica,
    /// Whether the recording became full while the replica served, so that a restart is worthwhile.
    full: Rc<Cell<bool>>,
    /// Whether the end of the recording was already noticed.
    over: bool,
    /// Shared with the tape: whether the replica still reads its journal.
    is_recovering: Rc<Cell<bool>>,
}

impl RecordedReplica {
    /// Begins to record the run that begins with `start`.
    ///
    /// # Errors
    /// The directory cannot be used.
    pub(crate) fn begin(
        options: Options,
        config: &Config,
        limits: Limits,
        start: &Start,
        shared: SharedReplica,
        now: Now,
    ) -> Result<Self, ExitError> {
        let tape =
            |directory| RecordingDirectory::open(directory, start.node, options.limit).and_then(Tape::begin);
        let tape = match options.directory.as_deref().map(tape) {
            // The replica restarted itself, so there is no operator who could name another directory.
            Some(Err(why)) if is_again() => {
                warn!("the replica runs without a recording: {why}");
                None
            }
            tape => tape.transpose()?,
        };
        let header = || {
            let mut header = recorded::header(config, limits, start, now.wall);
            if shared.store(ChunkedMachine::is_legacy) {
                header.machine = recorded::LEGACY_MACHINE.into();
            }
            header
        };
        let is_recovering = tape.as_ref().map_or_else(Rc::default, |tape| tape.is_recovering.clone());
        is_recovering.set(true);
        let recorder = tape.map(|tape| Recorder::new(&header(), tape));
        Ok(RecordedReplica { options, recorder, shared, full: Rc::default(), over: false, is_recovering })
    }

    /// Returns a future that completes once the replica should restart because its recording is full. It never
    /// completes if the options do not ask for restarts.
    pub(crate) fn renewal(
        &self,
        runtime: &RealRuntime,
        node: NodeId,
        mesh: MeshView<SecureRuntime>,
    ) -> impl Future<Output = ()> + use<> {
        let (options, shared, full) = (self.options.clone(), self.shared.clone(), self.full.clone());
        Renewal { options, shared, full, node, mesh }.due(runtime.clone())
    }

    /// Finishes the recording at the end of the run.
    pub(crate) fn end(self, ended: &DriveEnd) {
        if let Some(recorder) = self.recorder {
            recorder.finish(match ended {
                DriveEnd::Stopped => RecordingEnd::Stopped,
                DriveEnd::Halted(_) => RecordingEnd::Halted,
            });
        }
    }
}

impl RecordedReplica {
    fn recorded_turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        let (is_last, earlier) = (matches!(input, Input::EndOfBurst), out.outputs().len());
        self.recorder.iter_mut().for_each(|recorder| recorder.input(now, &input));
        self.shared.turn(now, input, out);
        if is_last {
            self.shared.publish();
        }
        let Some(recorder) = &mut self.recorder else { return };
        let outputs = &out.outputs()[earlier..];
        recorder.outputs(outputs);
        if is_last {
            recorder.burst();
            self.is_recovering.set(!self.shared.began());
            if let Some(end) = recorder.ended().filter(|_| !self.over) {
                self.over = true;
                self.full.set(is_worth(end, self.shared.began()));
            }
        }
    }
}

impl Process for RecordedReplica {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        let sender = match &input {
            Input::Receive { from, frame, .. } => Some((*from, newest_of(frame))),
            _ => None,
        };
        self.recorded_turn(now, input, out);
        // This is not recorded, because a replay has no transport.
        if let Some((peer, newest)) = sender {
            self.shared.check_peer(peer, newest, out);
        }
    }

    fn room(&self, group: GroupId) -> Room {
        self.shared.get().room(group)
    }

    fn response_size(&self, group: GroupId, request: &[u8]) -> usize {
        self.shared.get().response_size(group, request)
    }
}

/// Completes as soon as one of the [renewals](RecordedReplica::renewal) does.
pub(crate) async fn first_of(renewals: Vec<impl Future<Output = ()>>) {
    let mut renewals: Vec<_> = renewals.into_iter().map(Box::pin).collect();
    poll_fn(|cx| {
        renewals
            .iter_mut()
            .map(|renewal| renewal.as_mut().poll(cx))
            .find(Poll::is_ready)
            .unwrap_or(Poll::Pending)
    })
    .await
}
