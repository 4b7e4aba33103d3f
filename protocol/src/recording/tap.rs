//! Records the turns of a node that serves.

use crate::definition::{NodeConfig, NodeOrigin, ProtocolDefinition, settings_of};
use seedfast_boundary::{ClusterId, Input, Now, OperationId, Output, Step};
use seedfast_node::record::{Tape, WatchedRecorder};
use seedfast_runtime::recording::ProtocolHeader;
use seedfast_runtime::runtime::drive::{DriveEnd, Tap};
use seedfast_typed::Nesting;

/// Records one run of a node, if its options ask for that.
#[derive(Default)]
pub(crate) struct RecordingTap {
    recorder: Option<WatchedRecorder>,
    /// Recovery lasts until the first burst after which no read or sync is pending.
    pending: Vec<OperationId>,
}

impl RecordingTap {
    pub(crate) fn begin(
        tape: Option<Tape>,
        definition: &ProtocolDefinition,
        cluster: ClusterId,
        config: &NodeConfig,
    ) -> Self {
        let NodeConfig { node, nodes, .. } = *config;
        let Some(tape) = tape else { return Self::default() };
        let header = ProtocolHeader {
            protocol: definition.name.into(),
            release: env!("CARGO_PKG_VERSION").into(),
            cluster,
            node,
            // The real runtime calls every incarnation the first.
            incarnation: tape.number as u32,
            nodes,
            present_members: config.present_members,
            has_lost_data: config.origin == NodeOrigin::LostData,
            refounding: config.refounding.map(|refounding| (refounding.number, refounding.source)),
            has_deep_values: definition.nesting == Nesting::Deep,
            settings: settings_of(config).clone(),
        };
        RecordingTap { recorder: Some(WatchedRecorder::new(&header.encode(), tape)), pending: Vec::new() }
    }

    /// Returns a function that says whether the recording has ended, and a restart would yield a useful new one.
    pub(crate) fn needs_renewal(&self) -> impl Fn() -> bool + use<> {
        let is_needed = self.recorder.as_ref().map(WatchedRecorder::needs_renewal);
        move || is_needed.as_ref().is_some_and(|is_needed| is_needed())
    }

    /// Returns a function that says whether turns are still being recorded, if a recording was begun.
    pub(crate) fn is_active(&self) -> impl Fn() -> Option<bool> + use<> {
        let is_active = self.recorder.as_ref().map(WatchedRecorder::is_active);
        move || is_active.as_ref().map(|is_active| is_active())
    }

    /// Marks the end of the run, and waits a limited time for the file.
    pub(crate) fn finish(self, end: &DriveEnd) {
        if let Some(recorder) = self.recorder {
            recorder.finish(end);
        }
    }
}

impl Tap for RecordingTap {
    fn input(&mut self, now: Now, input: &Input) {
        let Some(recorder) = &mut self.recorder else { return };
        recorder.input(now, input);
        if let Input::Completed { op, .. } = input {
            self.pending.retain(|pending| pending != op);
        }
    }

    fn outputs(&mut self, outputs: &[Output]) {
        let Some(recorder) = &mut self.recorder else { return };
        recorder.outputs(outputs);
        if recorder.is_recovering() {
            self.pending.extend(outputs.iter().filter_map(read_or_sync));
        }
    }

    fn burst(&mut self) {
        let Some(recorder) = &mut self.recorder else { return };
        recorder.burst();
        if self.pending.is_empty() {
            recorder.end_recovery();
        }
    }
}

fn read_or_sync(output: &Output) -> Option<OperationId> {
    let is_write = |step: &Step| matches!(step, Step::Write { .. });
    match output {
        Output::Read { op, .. } => Some(*op),
        Output::Submit { op, chain, .. } if !chain.iter().any(is_write) => Some(*op),
        _ => None,
    }
}
