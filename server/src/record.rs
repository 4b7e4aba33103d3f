//! Records the replica of one group (`docs/operating/recording.md`), and decides when it can restart for a new recording.

use crate::exit_error::ExitError;
use crate::shared_replica::SharedReplica;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::Config;
use seedfast_core::process::Room;
use seedfast_core::recording::encode_header;
use seedfast_core::runtime::drive::{DriveEnd, Tap};
use seedfast_core::{GroupId, Input, Now, Outbox, Output, Process, Start};
use seedfast_kv::{Limits, recorded};
use seedfast_node::file_writer::FileWriter;
use seedfast_node::host::NodeHost;
use seedfast_node::record::WatchedRecorder;
pub(crate) use seedfast_node::record::{RecordOptions, again};
use std::future::{Future, poll_fn};
use std::rc::Rc;
use std::task::Poll;

/// The replica of one group, whose run is recorded if the options ask for that. The recording contains only this
/// group, so it is replayed in the same way however many share the process.
pub(crate) struct RecordedReplica {
    options: RecordOptions,
    recorder: Option<WatchedRecorder>,
    shared: SharedReplica,
}

impl RecordedReplica {
    /// Begins to record the run that begins with `start`.
    ///
    /// # Errors
    /// The directory cannot be used.
    pub(crate) async fn begin(
        options: RecordOptions,
        files: &FileWriter,
        config: &Config,
        limits: Limits,
        start: &Start,
        shared: SharedReplica,
        now: Now,
    ) -> Result<Self, ExitError> {
        let tape = options.begin(start.node, files).await?;
        let header = || {
            let mut header = recorded::header(config, limits, start, now.wall);
            if shared.store(ChunkedMachine::is_legacy) {
                header.machine = recorded::LEGACY_MACHINE.into();
            }
            header
        };
        let recorder = tape.map(|tape| WatchedRecorder::new(&encode_header(&header()), tape));
        Ok(RecordedReplica { options, recorder, shared })
    }

    /// Returns a future that completes once the replica should restart because its recording is full. It never
    /// completes if the options do not ask for restarts.
    pub(crate) fn renewal(&self, host: &Rc<NodeHost>) -> impl Future<Output = ()> + use<> {
        let (options, shared) = (self.options.clone(), self.shared.clone());
        let is_needed = self.recorder.as_ref().map(WatchedRecorder::needs_renewal);
        let host = host.clone();
        options.renewal(host.node, host.runtime().clone(), host.files.clone(), move || {
            is_needed.as_ref().is_some_and(|is_needed| is_needed())
                && shared.status().is_some_and(|status| status.leads.is_none())
                && shared.members().is_some_and(|members| {
                    members.voters.and(host.mesh.connected_peers().with(host.node)) == members.voters
                })
        })
    }

    /// Returns a function that says whether turns are still being recorded, if a recording was begun.
    pub(crate) fn is_active(&self) -> Option<Box<dyn Fn() -> bool>> {
        Some(Box::new(self.recorder.as_ref()?.is_active()))
    }

    /// Finishes the recording at the end of the run.
    pub(crate) fn end(self, ended: &DriveEnd) {
        if let Some(recorder) = self.recorder {
            recorder.finish(ended);
        }
    }
}

impl Process for RecordedReplica {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        let (is_last, earlier) = (matches!(input, Input::EndOfBurst), out.outputs().len());
        self.recorder.iter_mut().for_each(|recorder| recorder.input(now, &input));
        self.shared.turn(now, input, out);
        // The burst of a halt has no end.
        if is_last || matches!(out.outputs().last(), Some(Output::Halt { .. })) {
            self.shared.publish();
        }
        let Some(recorder) = &mut self.recorder else { return };
        let outputs = &out.outputs()[earlier..];
        recorder.outputs(outputs);
        if is_last {
            if self.shared.began() {
                recorder.end_recovery();
            }
            recorder.burst();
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
