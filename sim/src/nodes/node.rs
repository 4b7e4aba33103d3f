//! A machine: its clocks and timers, the process that may run on it, and the inputs that wait for that process.

use super::burst::InputBurst;
use super::clock::LocalClock;
use crate::behaviours::InputClass;
use crate::context::{QueuedEvent, WorldContext};
use crate::deviation::CrashSeverity;
use crate::effects::{Effect, EffectCounters};
use crate::faults::NodeCondition;
use crate::schedule::{Clock, Cut, Loss, Turns};
use crate::timers::{NEVER, TimerCheck, Timers};
use crate::trace::encode::Carried;
use seedfast_boundary::{Incarnation, Input, Now, OperationId, Output, Process, TimerId};
use std::collections::VecDeque;

/// A crash that is to happen within the node's next suitable turn.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingCrash {
    pub(crate) position: CrashPosition,
    pub(crate) loss: Loss,
    pub(crate) restart_after: Option<u64>,
}

/// Where a pending crash falls.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CrashPosition {
    Cut(Cut),
    /// As in [`Deviation::Crash`](crate::deviation::Deviation::Crash).
    Exact {
        skip: u32,
        outputs: u32,
        severity: CrashSeverity,
    },
}

/// A turn that a node is ready to take.
pub(crate) enum NextTurn {
    /// That of the input which has waited longest.
    Queued,
    EndOfBurst,
}

/// Clock faults that no turn has observed yet.
mod unseen {
    pub(super) const DRIFT: u8 = 1;
    pub(super) const STEP: u8 = 2;
    pub(super) const FREEZE: u8 = 4;
}

/// One machine. It must be [reset](Self::reset) before each run, also the first.
#[derive(Default)]
pub(crate) struct Node {
    id: u8,
    process: Option<Box<dyn Process>>,
    /// Incarnation of the running process, or of the last one.
    incarnation: u32,
    pub(super) clock: LocalClock,
    unseen: u8,
    timers: Timers,
    burst: InputBurst,

    /// Whether no process may start on the node.
    kept_down: bool,
    paused: bool,
    /// Whether a slow turn is in progress; its outputs wait in `late`.
    busy: bool,
    /// Duration of a turn, in nanoseconds.
    slow: u64,
    late: Vec<Output>,
    /// Inputs that arrived while the node was paused or busy.
    inbox: VecDeque<(Input, Carried)>,
    /// Clock reading for the next input taken, if a pause fell between the reading and the turn.
    stale: Option<Now>,
    /// Whether the clocks are to be read when the first input of this pause arrives.
    sampling: bool,

    pending_crash: Option<PendingCrash>,
    /// Incarnation that was running when faults ended.
    incarnation_at_heal: Option<u32>,
    /// Whether this incarnation has sent anything.
    has_sent: bool,
}

/// Incarnations.
impl Node {
    /// Restores the state at the beginning of a run; only allocated capacity is kept.
    pub(super) fn reset(&mut self, id: u8, clock: Clock, burst_key: u64) {
        self.end_incarnation();
        self.id = id;
        self.incarnation = 0;
        self.incarnation_at_heal = None;
        self.clock = LocalClock::new(clock);
        self.unseen = if clock.drift != 0 { unseen::DRIFT } else { 0 };
        self.kept_down = false;
        self.paused = false;
        self.slow = 0;
        self.burst = InputBurst::new(burst_key);
    }

    /// Position of the node in its table.
    #[inline(always)]
    pub(crate) fn number(&self) -> usize {
        usize::from(self.id)
    }

    #[inline(always)]
    pub(crate) fn process(&self) -> Option<&dyn Process> {
        self.process.as_deref()
    }

    #[inline(always)]
    pub(crate) fn is_up(&self) -> bool {
        self.process.is_some()
    }

    /// Incarnation of the running process, or of the last one.
    #[inline(always)]
    pub(crate) fn incarnation(&self) -> u32 {
        self.incarnation
    }

    /// Whether this incarnation is running.
    #[inline(always)]
    pub(crate) fn runs(&self, incarnation: u32) -> bool {
        self.incarnation == incarnation && self.is_up()
    }

    pub(crate) fn may_start(&self) -> bool {
        !self.is_up() && !self.kept_down
    }

    pub(crate) fn begin_incarnation(&mut self, process: Box<dyn Process>) -> Incarnation {
        self.incarnation += 1;
        self.process = Some(process);
        Incarnation(self.incarnation)
    }

    #[inline(always)]
    pub(crate) fn mark_sent(&mut self) {
        self.has_sent = true;
    }

    /// Traces and counts the crash of the running process, which prevented `dropped` outputs.
    pub(crate) fn record_crash(&self, loss: Loss, dropped: u32, cx: &mut WorldContext) {
        cx.trace.down(cx.now(), self.id, self.incarnation, loss == Loss::Power, dropped);
        cx.effects.count(match loss {
            Loss::Process => Effect::Crash,
            Loss::Power => Effect::PowerLoss,
        });
        if self.incarnation > 1 && !self.has_sent {
            cx.effects.count(Effect::CrashInRecovery);
        }
    }

    /// Discards the process and all state that belongs to it.
    pub(crate) fn end_incarnation(&mut self) {
        self.process = None;
        self.timers.clear();
        self.busy = false;
        self.late.clear();
        self.inbox.clear();
        self.stale = None;
        self.sampling = false;
        self.burst.close();
        self.pending_crash = None;
        self.has_sent = false;
    }

    /// Whether the running incarnation may use this identifier for a new operation, beside those `in_flight`.
    ///
    /// # Errors
    /// One sentence that describes the error and the remedy.
    pub(crate) fn check_name(&self, op: OperationId, in_flight: &[OperationId]) -> Result<(), String> {
        let (number, incarnation) = (op.number, op.incarnation.0);
        if op.incarnation != Incarnation(self.incarnation) {
            return Err(format!(
                "operation {number} carries incarnation {incarnation}, but this is incarnation {}: use the \
                 incarnation given in `Start`",
                self.incarnation
            ));
        }
        // A completion that waits in the inbox has not reached the process yet.
        let undelivered = |input: &Input| matches!(input, Input::Completed { op: o, .. } if *o == op);
        if in_flight.contains(&op) || self.queued().any(undelivered) {
            return Err(format!(
                "operation {number} is in flight already: do not reuse its number before its \
                 `Completed` has arrived"
            ));
        }
        Ok(())
    }
}

/// Inputs and turns.
impl Node {
    #[inline(always)]
    fn is_blocked(&self) -> bool {
        self.paused | self.busy
    }

    /// Whether an input that arrives now must wait.
    #[inline(always)]
    pub(crate) fn must_queue(&self) -> bool {
        self.is_blocked() || self.has_queued()
    }

    #[inline(always)]
    pub(crate) fn has_queued(&self) -> bool {
        !self.inbox.is_empty()
    }

    /// The inputs that wait, oldest first.
    #[inline]
    pub(crate) fn queued(&self) -> impl Iterator<Item = &Input> {
        self.inbox.iter().map(|(input, _)| input)
    }

    /// Queues an input that [must wait](Self::must_queue).
    #[cold]
    pub(crate) fn enqueue(&mut self, input: Input, carried: Carried, cx: &mut WorldContext) {
        if self.paused {
            cx.effects.count(Effect::Paused);
            if self.sampling {
                self.sampling = false;
                self.stale = Some(self.clock.read(cx.now()));
            }
        }
        self.inbox.push_back((input, carried));
    }

    /// Removes the input that has waited longest, and returns it unless it is a timer that was set again meanwhile.
    pub(crate) fn dequeue(&mut self) -> Option<(Input, Carried)> {
        let (input, carried) = self.inbox.pop_front()?;
        if matches!(input, Input::Timer { id } if !self.timers.is_current(id.0, carried.id as u32)) {
            self.stale = None;
            return None;
        }
        Some((input, carried))
    }

    /// Decides which turn follows without a further event. If that is the end of the burst, the burst is closed.
    #[inline(always)]
    pub(crate) fn next_turn(&mut self) -> Option<NextTurn> {
        if !self.is_up() || self.is_blocked() {
            None
        } else if !self.burst.is_full() && self.has_queued() {
            Some(NextTurn::Queued)
        } else if self.burst.is_due() {
            self.burst.close();
            Some(NextTurn::EndOfBurst)
        } else {
            None
        }
    }

    /// Draws the ends of later bursts from another key.
    pub(super) fn rekey(&mut self, burst_key: u64) {
        self.burst.rekey(burst_key);
    }

    /// Counts the input of the next turn as a part of the current burst.
    #[inline(always)]
    pub(crate) fn extend_burst(&mut self, turns: &Turns, cx: &mut WorldContext) {
        self.burst.add_input(self.id, turns, cx);
    }

    /// Handles the queued end of a burst. Returns whether that burst was still open.
    #[inline]
    pub(crate) fn expire_burst(&mut self, number: u32) -> bool {
        self.is_up() && self.burst.expire(number)
    }

    /// Runs one turn of the process. Returns whether its outputs are in the outbox and take effect now, which those of
    /// a slow turn do not.
    #[inline(always)]
    pub(crate) fn turn(
        &mut self,
        input: Input,
        carried: Carried,
        halt_on_panic: bool,
        cx: &mut WorldContext,
    ) -> bool {
        let mut now = self.clock.read(cx.now());
        if self.is_up() && (self.stale.is_some() || self.unseen != 0) {
            now = self.observe_clock_faults(now, &mut cx.effects);
        }
        let Some(process) = self.process.as_deref_mut() else { return false };
        cx.trace.turn(cx.now(), self.id, self.incarnation, now, &input, carried);
        if matches!(input, Input::Start(_)) && self.incarnation > 1 {
            cx.effects.count(Effect::Recovery);
        }
        cx.status.attribute_panics(Some(self.id));
        let class = InputClass::of(&input);
        cx.run_turn(process, now, input, halt_on_panic);
        cx.status.attribute_panics(None);
        if let Some(behaviours) = &mut cx.behaviours {
            behaviours.add_turn(self.id, class, cx.out.outputs());
        }
        if self.slow != 0 {
            self.begin_slow_turn(cx);
            return false;
        }
        true
    }

    /// Counts the faults of the clocks that a turn sees for the first time, and returns the turn's reading: `now`, or
    /// the one from before a pause.
    #[cold]
    fn observe_clock_faults(&mut self, now: Now, effects: &mut EffectCounters) -> Now {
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

    /// Holds the outputs of a turn back until its time has passed.
    #[cold]
    fn begin_slow_turn(&mut self, cx: &mut WorldContext) {
        debug_assert!(self.late.is_empty());
        cx.out.swap(&mut self.late);
        self.busy = true;
        let event = QueuedEvent::SlowTurnEnd { node: self.id, incarnation: self.incarnation };
        cx.timeline.push(cx.now() + self.slow, event);
    }

    /// Moves the outputs of a slow turn back to the outbox. Returns false if that incarnation is over.
    pub(crate) fn end_slow_turn(&mut self, incarnation: u32, cx: &mut WorldContext) -> bool {
        if !self.busy || !self.runs(incarnation) {
            return false;
        }
        self.busy = false;
        cx.out.swap(&mut self.late);
        if !cx.out.outputs().is_empty() {
            cx.effects.count(Effect::Slowed);
        }
        cx.trace.slow_turn_ended(cx.now(), self.id, incarnation);
        true
    }
}

/// Timers.
impl Node {
    /// Sets a timer to a reading of the monotonic clock, or cancels it with `NEVER`.
    #[inline(always)]
    pub(crate) fn set_timer(&mut self, id: TimerId, due: u64, cx: &mut WorldContext) {
        cx.trace.set_timer(id.0, due);
        let slot = self.timers.set(id.0, due);
        self.arm(slot, due, cx);
    }

    /// Gives a running process a turn soon, unless such a turn is due already.
    pub(crate) fn wake(&mut self, cx: &mut WorldContext) {
        const TIMER: u16 = u16::MAX;
        const LONGEST_DELAY: u64 = 20_000;
        if self.is_up() && !self.timers.is_set(TIMER) {
            // The delay varies, so that the same node does not always win a contended lock.
            let delay = 1 + seedfast_boundary::random::mix(cx.now() ^ u64::from(self.id)) % LONGEST_DELAY;
            let due = self.clock.monotonic(cx.now()) + delay;
            let slot = self.timers.set(TIMER, due);
            self.arm(slot, due, cx);
        }
    }

    /// Makes sure that the timer is checked no later than it is due.
    #[inline(never)]
    fn arm(&mut self, slot: u16, due: u64, cx: &mut WorldContext) {
        if due == NEVER {
            return;
        }
        let check = self.timers.check_at(slot);
        // An earlier check arms the timer again by itself; comparing readings avoids the division of the inverse.
        if check != NEVER && self.clock.monotonic(check) <= due {
            return;
        }
        if let Some(at) = self.clock.when(due, cx.now())
            && at < check
        {
            self.timers.checking(slot, at);
            let (endpoint, incarnation) = (self.id, self.incarnation);
            cx.timeline.push_with(at, || QueuedEvent::Timer { endpoint, slot, incarnation });
        }
    }

    /// Arms the timers again after a change of the clocks, because they are now due at other times.
    fn rearm(&mut self, cx: &mut WorldContext) {
        let armed: Vec<(u16, u64)> = self.timers.armed().collect();
        for (slot, due) in armed {
            self.arm(slot, due, cx);
        }
    }

    /// Handles the queued check of a timer. Returns the timer and its generation if it is due.
    #[inline(always)]
    pub(crate) fn check_timer(
        &mut self,
        slot: u16,
        incarnation: u32,
        cx: &mut WorldContext,
    ) -> Option<(TimerId, u32)> {
        if !self.runs(incarnation) {
            return None;
        }
        match self.timers.on_check(slot, cx.now(), self.clock.monotonic(cx.now())) {
            TimerCheck::Stale => {}
            TimerCheck::Later(due) => self.arm(slot, due, cx),
            TimerCheck::Due(id, generation) => return Some((TimerId(id), generation)),
        }
        None
    }
}

/// Faults.
impl Node {
    pub(crate) fn crash_in_next_turn(&mut self, crash: PendingCrash) {
        self.pending_crash = Some(crash);
    }

    #[inline(always)]
    pub(crate) fn pending_crash(&self) -> Option<&PendingCrash> {
        self.pending_crash.as_ref()
    }

    pub(crate) fn drift_clocks(&mut self, drift: i64, cx: &mut WorldContext) {
        self.clock.drift(cx.now(), drift);
        self.unseen |= unseen::DRIFT;
        self.rearm(cx);
    }

    /// Advances the monotonic clock to the time of a timer, and queues the timers that are due then as inputs.
    pub(crate) fn fire_early(&mut self, id: u16, cx: &mut WorldContext) {
        for (due, id, generation) in self.timers.take_until(id) {
            self.clock.advance_to(cx.now(), due);
            self.enqueue(
                Input::Timer { id: TimerId(id) },
                Carried { id: generation.into(), changed: false },
                cx,
            );
        }
        self.rearm(cx);
    }

    pub(crate) fn step_wall_clock(&mut self, by: i64) {
        self.clock.step(by);
        self.unseen |= unseen::STEP;
    }

    /// See [`LocalClock::undo_steps`].
    pub(super) fn undo_clock_steps(&mut self) -> (i64, i64) {
        self.clock.undo_steps()
    }

    /// Makes the next turn count a freeze, even if that has ended by then.
    pub(crate) fn mark_frozen(&mut self) {
        self.unseen |= unseen::FREEZE;
    }

    /// Makes a pause that begins now fall between a reading of the clocks and the turn that uses it.
    pub(crate) fn sample_before_pause(&mut self, now: u64) {
        if self.paused {
            return;
        }
        // The input must have been harvested before the clock is sampled. An input that already waits has been
        // harvested; any other is harvested when it arrives.
        if self.inbox.is_empty() {
            self.sampling = true;
        } else {
            self.stale = Some(self.clock.read(now));
        }
    }

    /// Makes the node behave as the active faults require.
    pub(crate) fn set_condition(&mut self, condition: &NodeCondition, cx: &mut WorldContext) {
        (self.paused, self.slow, self.kept_down) = (condition.paused, condition.slow, condition.kept_down);
        self.sampling &= self.paused;
        self.clock.freeze(cx.now(), condition.frozen);
        self.rearm(cx);
    }

    /// Ends the drift, and cancels a pending crash.
    pub(crate) fn heal(&mut self, cx: &mut WorldContext) {
        self.clock.drift(cx.now(), 0);
        self.rearm(cx);
        self.pending_crash = None;
        self.incarnation_at_heal = self.is_up().then_some(self.incarnation);
    }

    /// Whether this incarnation was already running when faults ended.
    pub(crate) fn predates_heal(&self) -> bool {
        self.incarnation_at_heal == Some(self.incarnation)
    }
}
