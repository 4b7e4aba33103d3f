//! Keeps a simulation from injecting damage that recovery could not distinguish from a crash.
//!
//! [`Damage::later`] is not sufficient: what became durable later may be a torn batch or a piece of a checkpoint, and
//! neither proves that the batch before it was durable.

use super::format::options;
use seedfast_boundary::{Completion, Geometry, Input, OperationId, Output, Range, Step};
use seedfast_runtime::journal::Layout;
use seedfast_runtime::journal::frame::Header;
use seedfast_sim::{Damage, DamageKind};

/// Follows the writes of a node to its only device, over all of its incarnations.
pub(crate) struct DamageFilter {
    layout: Layout,
    /// The last batch that completed, which proves that all earlier ones were durable, and those submitted since.
    newest: Vec<Range>,
    /// The write of the last of these, until it completes.
    in_flight: Option<OperationId>,
}

impl DamageFilter {
    pub(crate) fn new(geometry: &Geometry) -> Self {
        // A device that cannot hold a log has no metadata to spare.
        let layout = Layout::new(geometry, &options(geometry)).unwrap_or_default();
        DamageFilter { layout, newest: Vec::new(), in_flight: None }
    }

    /// Follows a device to which a log was copied. Any part of it may be the last batch, until a further one completes.
    pub(crate) fn of_copy(geometry: &Geometry) -> Self {
        DamageFilter { newest: vec![Range { at: 0, length: geometry.capacity }], ..Self::new(geometry) }
    }

    /// Notes the input of a turn.
    pub(crate) fn before_turn(&mut self, input: &Input) {
        match input {
            Input::Start(_) => self.in_flight = None,
            Input::Completed { op, result: Completion::Done } if self.in_flight == Some(*op) => {
                self.in_flight = None;
                self.newest.drain(..self.newest.len() - 1);
            }
            _ => {}
        }
    }

    /// Notes the outputs of that turn.
    pub(crate) fn after_turn(&mut self, outputs: &[Output]) {
        for output in outputs {
            if let Output::Submit { op, chain, .. } = output
                && let [Step::Write { at, buffer }] = &chain[..]
                && *at >= self.layout.log()
                && Header::peek(buffer).is_ok()
            {
                self.newest.push(Range { at: *at, length: buffer.len() as u64 });
                self.in_flight = Some(*op);
            }
        }
    }

    pub(crate) fn may_damage(&self, damage: &Damage<'_>) -> bool {
        let Range { at, length } = damage.range;
        match damage.kind {
            DamageKind::DeviceLost => true,
            // One outdated copy of the metadata and one damaged copy look like a crash during a checkpoint.
            DamageKind::Lost | DamageKind::Misdirected if at < self.layout.mark(0) => false,
            _ => {
                damage.later
                    && !self.newest.iter().any(|batch| batch.at < at + length && at < batch.at + batch.length)
            }
        }
    }
}
