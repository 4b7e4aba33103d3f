//! A machine: its clocks, its devices, and the process that may run on it.

use crate::clock::LocalClock;
use crate::disk::DeviceModel;
use crate::effects::{Effect, EffectCounters};
use crate::scene::Formatted;
use crate::schedule::{Clock, Cut, Disk, Loss};
use crate::timers::Timers;
use crate::trace::encode::Carried;
use seedfast_boundary::{Incarnation, Input, Now, OperationId, Output, Process};
use std::collections::VecDeque;

/// A write that a crash tears.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tear {
    pub(crate) op: OperationId,
    /// Position of the write in its chain.
    pub(crate) step: u16,
    /// The device's atomic unit, in bytes.
    pub(crate) unit: u64,
    pub(crate) at: u64,
    pub(crate) length: u64,
}

impl Tear {
    /// Whether a unit of a write survives the crash, or `None` if the tear does not decide it. The first atomic unit
    /// of the write survives (its first 64 bytes where units are smaller), and the next unit does not.
    pub(crate) fn keeps(&self, op: OperationId, step: u16, unit: u64) -> Option<bool> {
        if (op, step) != (self.op, self.step) {
            return None;
        }
        let behind = self.at / self.unit + (64 / self.unit).max(1);
        (unit <= behind).then_some(unit < behind)
    }
}

/// A crash that is to happen within the node's next suitable turn.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingCrash {
    pub(crate) cut: Cut,
    pub(crate) loss: Loss,
    pub(crate) restart_after: Option<u64>,
}

/// Clock faults that no turn has observed yet.
pub(crate) mod unseen {
    pub(crate) const DRIFT: u8 = 1;
    pub(crate) const STEP: u8 = 2;
    pub(crate) const FREEZE: u8 = 4;
}

/// One machine. It must be [reset](Self::reset) before each run, also the first.
#[derive(Default)]
pub(crate) struct Node {
    pub(crate) process: Option<Box<dyn Process>>,
    /// Incarnation of the running process, or of the last one.
    pub(crate) incarnation: u32,
    pub(crate) clock: LocalClock,
    pub(crate) unseen: u8,
    pub(crate) timers: Timers,
    pub(crate) devices: Vec<DeviceModel>,
    pub(crate) device_count: usize,
    pub(crate) disk: Disk,
    /// Bit `d` is set while device `d` is full.
    pub(crate) full: u64,
    /// Whether the node's devices hang, so that no storage operation makes progress.
    pub(crate) hangs: bool,
    /// Storage operations of this incarnation in flight, in no particular order.
    pub(crate) in_flight: Vec<OperationId>,

    /// Whether no process may start on the node.
    pub(crate) kept_down: bool,
    pub(crate) paused: bool,
    /// Whether a slow turn is in progress; its outputs wait in `late`.
    pub(crate) busy: bool,
    /// Duration of a turn, in nanoseconds.
    pub(crate) slow: u64,
    pub(crate) late: Vec<Output>,
    /// Inputs that arrived while the node was paused or busy.
    pub(crate) inbox: VecDeque<(Input, Carried)>,
    /// Clock reading for the next input taken, if a pause fell between the reading and the turn.
    pub(crate) stale: Option<Now>,
    /// Whether the clocks are to be read when the first input of this pause arrives.
    pub(crate) sampling: bool,

    pub(crate) burst_key: u64,
    pub(crate) burst_open: bool,
    /// Number of the open burst, so that the end of an earlier one does not close it.
    pub(crate) burst: u32,
    pub(crate) last_burst_at: u64,
    pub(crate) burst_ordinal: u64,
    /// Whether the burst ends as soon as the inbox is empty.
    pub(crate) close_due: bool,
    /// Number of inputs in this burst so far.
    pub(crate) burst_inputs: u32,

    pub(crate) pending_crash: Option<PendingCrash>,
    /// Incarnation that was running when faults ended.
    pub(crate) incarnation_at_heal: Option<u32>,
    /// The write that the crash happening now tears.
    pub(crate) tear: Option<Tear>,
    /// Whether this incarnation has sent anything.
    pub(crate) has_sent: bool,
}

impl Node {
    /// Restores the state at the beginning of a run; only allocated capacity is kept.
    pub(crate) fn reset(&mut self, clock: Clock, burst_key: u64, disk: Disk) {
        self.end_incarnation();
        self.incarnation = 0;
        self.incarnation_at_heal = None;
        self.clock = LocalClock::new(clock);
        self.unseen = if clock.drift != 0 { unseen::DRIFT } else { 0 };
        self.disk = disk;
        self.full = 0;
        self.hangs = false;
        self.kept_down = false;
        self.paused = false;
        self.slow = 0;
        self.burst_key = burst_key;
        self.burst = 0;
        self.last_burst_at = u64::MAX;
        self.burst_ordinal = 0;
    }

    /// Replaces the node's devices by freshly formatted ones.
    pub(crate) fn install_devices(&mut self, devices: &Formatted) {
        self.device_count = devices.len();
        self.devices.resize_with(self.devices.len().max(devices.len()), Default::default);
        for (device, (geometry, contents)) in self.devices.iter_mut().zip(devices) {
            device.format(*geometry, contents);
        }
    }

    /// Discards the process and all state that belongs to it.
    pub(crate) fn end_incarnation(&mut self) {
        self.process = None;
        self.timers.clear();
        self.in_flight.clear();
        self.busy = false;
        self.late.clear();
        self.inbox.clear();
        self.stale = None;
        self.sampling = false;
        self.burst_open = false;
        self.close_due = false;
        self.burst_inputs = 0;
        self.pending_crash = None;
        self.has_sent = false;
    }

    /// Whether the running incarnation may use this identifier for a new operation.
    ///
    /// # Errors
    /// One sentence that describes the error and the remedy.
    pub(crate) fn check_name(&self, op: OperationId) -> Result<(), String> {
        let (number, incarnation) = (op.number, op.incarnation.0);
        if op.incarnation != Incarnation(self.incarnation) {
            return Err(format!(
                "operation {number} carries incarnation {incarnation}, but this is incarnation {}: use the \
                 incarnation given in `Start`",
                self.incarnation
            ));
        }
        // A completion that waits in the inbox has not reached the process yet.
        let undelivered =
            |(input, _): &(Input, Carried)| matches!(input, Input::Completed { op: o, .. } if *o == op);
        if self.in_flight.contains(&op) || self.inbox.iter().any(undelivered) {
            return Err(format!(
                "operation {number} is in flight already: do not reuse its number before its \
                 `Completed` has arrived"
            ));
        }
        Ok(())
    }

    /// Counts the faults of the clocks that a turn sees for the first time, and returns the turn's reading: `now`, or
    /// the one from before a pause.
    #[cold]
    pub(crate) fn observe_clock_faults(&mut self, now: Now, effects: &mut EffectCounters) -> Now {
        let faults = [
            (unseen::DRIFT, Effect::Drift),
            (unseen::STEP, Effect::ClockStep),
            (unseen::FREEZE, Effect::Freeze),
        ];
        faults
            .into_iter()
            .filter(|(bit, _)| self.unseen & bit != 0)
            .for_each(|(_, effect)| effects.count(effect));
        self.unseen = 0;
        self.stale.take().inspect(|_| effects.count(Effect::StaleSample)).unwrap_or(now)
    }

    /// Whether inputs must wait.
    #[inline]
    pub(crate) fn is_blocked(&self) -> bool {
        self.paused | self.busy
    }

    pub(crate) fn devices(&mut self) -> &mut [DeviceModel] {
        &mut self.devices[..self.device_count]
    }
}
