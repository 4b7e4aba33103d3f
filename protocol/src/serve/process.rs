//! The process of a real node, and what its host does with the notes of each turn.

use super::figures::{CheckpointSize, TurnFigures};
use super::{panics, shapes};
use crate::definition::InspectableProcess;
use crate::stack::NodeRoster;
use crate::stack::readiness::ReportedProgress;
use seedfast_boundary::{HostNote, Input, Now, Outbox, PeerSet, Process, with_notes};
use seedfast_node::exit_error::ExitError;
use seedfast_node::host::NodeHost;
use seedfast_node::security::SecureRuntime;
use seedfast_protocol_core::types::log_shapes;
use seedfast_runtime::defer_outputs;
use seedfast_typed::TypeShapes;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use tracing::{info, warn};

/// The process as the loop drives it. Monitoring reads it between two bursts.
pub(super) struct SharedProcess {
    pub(super) hosted: Rc<RefCell<HostedProcess>>,
    pub(super) allows_caught_panics: bool,
}

pub(super) struct HostedProcess {
    pub(super) process: Box<dyn InspectableProcess>,
    host: Rc<NodeHost>,
    pub(super) progress: ReportedProgress,
    pub(super) roster: NodeRoster<SecureRuntime>,
    pub(super) is_storing_types: Rc<Cell<bool>>,
    /// The shapes of the log, from when it is opened. A node has one device, so further logs are not checked.
    opened: Option<TypeShapes>,
    stored: Option<TypeShapes>,
    pub(super) figures: TurnFigures,
    /// Why the node was stopped before it read its data.
    pub(super) refusal: Option<ExitError>,
}

impl HostedProcess {
    pub(super) fn new(
        process: Box<dyn InspectableProcess>,
        founders: PeerSet,
        roster: NodeRoster<SecureRuntime>,
        host: Rc<NodeHost>,
    ) -> Self {
        HostedProcess {
            process,
            host,
            progress: ReportedProgress::new(founders),
            roster,
            is_storing_types: Rc::default(),
            opened: None,
            stored: None,
            figures: TurnFigures::default(),
            refusal: None,
        }
    }

    /// Warns at once about each further tenth of the limit, because the protocol may halt in this turn.
    fn note_checkpoint(&mut self, size: CheckpointSize) {
        let before = self.figures.checkpoint_percent();
        self.figures.checkpoint = Some(size);
        if self.figures.checkpoint_percent() / 10 > before / 10
            && let Some(warning) = self.figures.checkpoint_warning()
        {
            warn!("{warning}");
        }
    }

    /// The reads of the log complete in a later burst, and the loop stops before that.
    fn check_types(&mut self, current: TypeShapes) {
        shapes::warn_if_untraceable(&current);
        match shapes::check_stored(&self.host.data, &current) {
            Ok(stored) => self.stored = stored,
            Err(why) => {
                self.refusal = Some(why);
                self.host.stop.ask();
            }
        }
        self.opened = Some(current);
    }

    /// Types are stored only after recovery, so that a wrong program leaves no trace in a directory without any.
    fn store_types(&mut self) {
        let Some(current) = &self.opened else { return };
        let updated = current.succeeding(&self.stored.clone().unwrap_or_default());
        if self.stored.is_none() && self.figures.incarnation > 1 {
            info!("the data has no record of its types, so it is taken to have those of this program");
        }
        if self.stored.replace(updated.clone()).as_ref() == Some(&updated) {
            return;
        }
        let data = self.host.data.clone();
        let written = self.host.files.run(move || shapes::store(&data, &updated));
        let is_storing = self.is_storing_types.clone();
        is_storing.set(true);
        // No record of a new type may reach the log before the file makes older builds refuse it.
        defer_outputs(&self.host.stop, async move {
            if let Err(why) = written.await {
                // The journal is preallocated, so the node can still serve on a full file system.
                warn!(
                    "the file `{}` cannot be written ({why}): restart this build before you deploy another",
                    shapes::FILE
                );
            }
            is_storing.set(false);
        });
    }

    fn take_note(&mut self, note: HostNote) {
        self.progress = self.progress.with_note(&note);
        match note {
            HostNote::Undecodable { from, why } => {
                self.figures.undecodable += 1;
                self.figures.last_undecodable =
                    format!("a message of node {} was dropped, because it {why}", from.0);
            }
            HostNote::LogOpened(text) if self.opened.is_none() => self.check_types(log_shapes(text)),
            HostNote::LogRecovered => self.store_types(),
            HostNote::Checkpoint { bytes, limit } => self.note_checkpoint(CheckpointSize { bytes, limit }),
            HostNote::LogFull(is_full) => self.figures.is_log_full = is_full,
            HostNote::LogPosition(position) => self.host.guard.set_position(position),
            HostNote::Members { version, members } => self.roster.set_members(version, members),
            HostNote::LogOpened(_) | HostNote::WalFlushed | HostNote::Event(..) | HostNote::Record { .. } => {
            }
        }
    }
}

impl Process for SharedProcess {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        let hosted = &mut *self.hosted.borrow_mut();
        let earlier = out.outputs().len();
        hosted.figures.count_input(&input);
        let notes = with_notes(out, |out| hosted.process.turn(now, input, out));
        panics::check_tasks(self.allows_caught_panics);
        for note in notes {
            hosted.take_note(note);
        }
        for output in out.outputs().iter().skip(earlier) {
            hosted.figures.count_output(output);
        }
    }
}
