//! Decides from a trace whether a power loss would take more from a node than a crash of its process.
//!
//! It errs in one direction only: whatever is not known to be durable counts as volatile.

use crate::model::{OperationKind, RunFact, TurnInput};
use seedfast_boundary::OperationId;
use seedfast_sim::{BTreeMap, BTreeSet};

/// What the devices of one node may hold in their caches.
#[derive(Default)]
pub(super) struct VolatileState {
    in_flight: BTreeMap<OperationId, OperationInFlight>,
    /// The devices that were written to since their last sync.
    unsynced: BTreeSet<u8>,
    /// Whether an operation has failed, a write has outlived its process, or a peer has had access to the memory. What becomes
    /// of those is not followed.
    is_uncertain: bool,
}

enum OperationInFlight {
    Read,
    Write,
    /// Its completion leaves nothing unsynced on this device.
    Sync(u8),
}

impl VolatileState {
    pub(super) fn is_empty(&self) -> bool {
        self.in_flight.is_empty() && self.unsynced.is_empty() && !self.is_uncertain
    }

    /// Whether this operation is in flight and changes a device.
    pub(super) fn is_writing(&self, op: &OperationId) -> bool {
        matches!(self.in_flight.get(op), Some(OperationInFlight::Write | OperationInFlight::Sync(_)))
    }

    /// Follows an event of the node.
    pub(super) fn see(&mut self, fact: &RunFact<'_>) {
        match fact {
            RunFact::Submit(operation) => match operation.kind {
                OperationKind::Read => _ = self.in_flight.insert(operation.id, OperationInFlight::Read),
                OperationKind::Remote => self.is_uncertain = true,
                OperationKind::Write | OperationKind::Sync => {
                    self.submit(operation.id, operation.device, operation.is_durable);
                }
            },
            RunFact::Turn { input: TurnInput::Completion { operation, failure, .. }, .. } => {
                self.is_uncertain |= failure.is_some();
                if let Some(operation) = operation
                    && let Some(OperationInFlight::Sync(device)) = self.in_flight.remove(&operation.id)
                {
                    self.unsynced.remove(&device);
                }
            }
            RunFact::RemoteWrite => self.is_uncertain = true,
            RunFact::Stop { loses_power: true } => *self = Self::default(),
            // On NVM, a sync does not cover the stores of an earlier incarnation.
            RunFact::Stop { loses_power: false } => self.is_uncertain = !self.is_empty(),
            _ => {}
        }
    }

    fn submit(&mut self, op: OperationId, device: u8, is_durable: bool) {
        // A sync covers only the writes that had completed before it, so of two that overlap neither covers all.
        let mut overlaps = false;
        for other in self.in_flight.values_mut().filter(|other| !matches!(other, OperationInFlight::Read)) {
            (*other, overlaps) = (OperationInFlight::Write, true);
        }
        let operation =
            if is_durable && !overlaps { OperationInFlight::Sync(device) } else { OperationInFlight::Write };
        self.in_flight.insert(op, operation);
        self.unsynced.insert(device);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::{Incarnation, Instant, Now, WallTime};
    use seedfast_sim::trace::{Actor, Event, EventKind, TurnCause};

    #[test]
    fn a_sync_covers_only_the_completed_writes_of_its_own_incarnation() {
        let op = |number| OperationId { incarnation: Incarnation(1), number };
        let submit =
            |number, durable| EventKind::Submit { op: op(number), device: 0, durable, steps: Vec::new() };
        let done = |number| EventKind::Turn {
            local: Now { monotonic: Instant::ZERO, wall: WallTime(0) },
            reason: TurnCause::Completed { op: op(number), result: "done", data: None },
        };
        let leaves_nothing = |events: &[EventKind<'_>]| {
            let mut state = VolatileState::default();
            let record = |what| Event {
                index: 0,
                offset: 0,
                at: Instant::ZERO,
                who: Actor::Node(0),
                incarnation: 1,
                what,
            };
            crate::model::read_records(events.iter().cloned().map(record))
                .for_each(|event| state.see(&event.fact));
            state.is_empty()
        };
        let crash = EventKind::Down { power: false, dropped: 0 };
        assert!(leaves_nothing(&[submit(1, false), done(1), submit(2, true), done(2)]));
        assert!(!leaves_nothing(&[submit(1, false), submit(2, true), done(1), done(2)]));
        assert!(!leaves_nothing(&[submit(1, false), done(1), crash, submit(2, true), done(2)]));
    }
}
