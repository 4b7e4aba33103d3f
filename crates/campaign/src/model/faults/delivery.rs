//! Whether signals and pauses have met a process. Unlike an armed crash, they do not wait for the next one.

use super::InjectedFault;
use seedfast_sim::trace::{EventKind, TurnCause};
use seedfast_sim::{Fault, KernelNotice, Nanos, ProgramFault, received_fault};

/// Follows the signals and pauses of one node, by their indices among the injected faults.
#[derive(Default)]
pub(super) struct FaultDelivery {
    is_down: bool,
    /// The pauses that began while the node was down.
    pauses: Vec<usize>,
    /// The signals whose commands have had no turn yet, as in a pause.
    queued: Vec<usize>,
    /// The signal of the current turn. The kernel discards it if no program runs.
    current: Option<usize>,
}

impl FaultDelivery {
    /// Marks a fault as without effect if only later events can show one.
    pub(super) fn inject(&mut self, index: usize, fault: &mut InjectedFault) {
        match fault.what {
            Fault::Program { fault: ProgramFault::Terminate | ProgramFault::Signal { .. }, .. }
                if self.is_down => {}
            Fault::Program { fault: ProgramFault::Terminate | ProgramFault::Signal { .. }, .. } => {
                self.queued.push(index)
            }
            Fault::Pause { .. } if self.is_down => self.pauses.push(index),
            _ => return,
        }
        fault.has_effect = false;
    }

    /// Marks the faults whose effect an event of the node shows.
    pub(super) fn follow(&mut self, node: u8, event: &EventKind<'_>, at: Nanos, all: &mut [InjectedFault]) {
        match event {
            EventKind::Down { .. } => {
                self.is_down = true;
                self.queued.clear();
            }
            EventKind::Turn { reason, .. } => {
                self.is_down = false;
                for index in self.pauses.drain(..) {
                    all[index].has_effect = all[index].end >= at;
                }
                self.current = None;
                if let TurnCause::Control { bytes, .. } = reason {
                    let fault = received_fault(node, bytes);
                    let signal = fault.as_ref().and_then(Fault::program);
                    let place = self.queued.iter().position(|index| all[*index].what.program() == signal);
                    self.current = place.map(|place| self.queued.remove(place));
                }
            }
            EventKind::Observe { bytes, .. } => {
                if let Some(KernelNotice::ReceivedSignal(_)) = KernelNotice::of_bytes(bytes)
                    && let Some(index) = self.current.take()
                {
                    all[index].at = at;
                    all[index].end = at;
                    all[index].has_effect = true;
                }
            }
            _ => {}
        }
    }
}
