//! The process of a real node, and what its host does with the notes of each turn.

use super::shapes;
use crate::definition::InspectableProcess;
use crate::types::log_shapes;
use seedfast_boundary::__private::{HostNote, with_notes};
use seedfast_boundary::{Completion, Failure, Input, Now, Outbox, Process};
use seedfast_runtime::runtime::drive::Stop;
use seedfast_typed::__private::TypeShapes;
use std::cell::RefCell;
use std::path::PathBuf;
use std::rc::Rc;
use tracing::{info, warn};

/// Counts of what a protocol would not notice by itself.
#[derive(Default)]
pub(super) struct SilentLosses {
    pub(super) undecodable: u64,
    /// The description of the last undecodable message.
    pub(super) last_undecodable: String,
    pub(super) writes_without_space: u64,
}

pub(super) struct HostedProcess {
    process: Box<dyn InspectableProcess>,
    data: PathBuf,
    stop: Stop,
    is_first_start: bool,
    /// The shapes of the log, from when it is opened. A node has one device, so further logs are not checked.
    opened: Option<TypeShapes>,
    stored: Option<TypeShapes>,
    pub(super) losses: Rc<RefCell<SilentLosses>>,
    /// Why the node was stopped before it read its data.
    pub(super) refusal: Option<String>,
}

impl HostedProcess {
    pub(super) fn new(process: Box<dyn InspectableProcess>, data: PathBuf, stop: Stop) -> Self {
        let losses = Rc::default();
        HostedProcess {
            process,
            data,
            stop,
            is_first_start: false,
            opened: None,
            stored: None,
            losses,
            refusal: None,
        }
    }

    /// The reads of the log complete in a later burst, and the loop stops before that.
    fn check_types(&mut self, current: TypeShapes) {
        shapes::warn_if_untraceable(&current);
        match shapes::check_stored(&self.data, &current) {
            Ok(stored) => self.stored = stored,
            Err(why) => {
                self.refusal = Some(why);
                self.stop.ask();
            }
        }
        self.opened = Some(current);
    }

    /// Types are stored only after recovery, so that a wrong program leaves no trace in a directory without any.
    fn store_types(&mut self) {
        let Some(current) = &self.opened else { return };
        let updated = current.succeeding(&self.stored.clone().unwrap_or_default());
        if self.stored.is_none() && !self.is_first_start {
            info!("the data has no record of its types, so it is taken to have those of this program");
        }
        if self.stored.as_ref() != Some(&updated)
            && let Err(why) = shapes::store(&self.data, &updated)
        {
            // The journal is preallocated, so the node can still serve on a full file system.
            warn!(
                "the file `{}` cannot be written ({why}): restart this build before you deploy another",
                shapes::FILE
            );
        }
        self.stored = Some(updated);
    }
}

impl Process for HostedProcess {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        match &input {
            Input::Start(start) => self.is_first_start = start.incarnation.0 == 1,
            Input::Completed { result: Completion::Failed(Failure::NoSpace), .. } => {
                self.losses.borrow_mut().writes_without_space += 1;
            }
            _ => {}
        }
        for note in with_notes(out, |out| self.process.turn(now, input, out)) {
            match note {
                HostNote::Undecodable { from, why } => {
                    let mut losses = self.losses.borrow_mut();
                    losses.undecodable += 1;
                    losses.last_undecodable =
                        format!("a message of node {} was dropped, because it {why}", from.0);
                }
                HostNote::LogOpened(text) if self.opened.is_none() => self.check_types(log_shapes(text)),
                HostNote::LogRecovered => self.store_types(),
                HostNote::Members { .. } => {}
                HostNote::LogOpened(_) | HostNote::Record { .. } | HostNote::Checkpoint { .. } => {}
            }
        }
    }
}
