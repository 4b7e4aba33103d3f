//! Turns: how an input reaches a process. Its outputs take effect in `outputs.rs`.
//!
//! For each input the node's clocks are read, the process takes its turn, and the outputs are carried out in order.
//! After the first input of a burst the seed draws whether the burst ends at once, that is as soon as no more input
//! is waiting, or stays open for a while. [`Input::EndOfBurst`] closes it, after 64 inputs at the latest. A node that
//! is paused or busy with a slow turn takes no input; arriving inputs are queued in order.
//!
//! What can never happen: a turn of a crashed process; an output after the crash that cut its turn; a timer of a
//! former incarnation, or one that was moved or cancelled after it became due; a turn within a turn.

use crate::draw::KeyedDraws;
use crate::effects::Effect;
use crate::event::QueuedEvent;
use crate::scene::{Scene, Violation};
use crate::timers::{NEVER, TimerCheck};
use crate::trace::encode::Carried;
use crate::world::{CLUSTER, QUEUE_DEPTH, TURNS_PER_INSTANT, World};
use seedfast_boundary::{
    Buffer, ConnectionId, ControlCommand, Incarnation, Input, Instant, NodeId, Start, TimerId,
};

/// Maximum number of inputs in a burst, even if more are waiting.
const MAX_BURST: u32 = 64;

impl World {
    /// Starts a new incarnation of `n`. Does nothing if a process is running or if the node is kept down.
    #[cold]
    pub(crate) fn start(&mut self, n: usize, scene: &mut dyn Scene) {
        if self.nodes[n].process.is_some() || self.nodes[n].kept_down {
            return;
        }
        let id = NodeId(n as u8);
        self.running = Some(id.0);
        let process = scene.process(id);
        self.running = None;
        let node = &mut self.nodes[n];
        node.incarnation += 1;
        node.process = Some(process);
        let start = Start {
            incarnation: Incarnation(node.incarnation),
            entropy: self.draw.entropy(id.0, node.incarnation),
            cluster: CLUSTER,
            node: id,
            devices: node.devices[..node.device_count].iter().map(|device| device.geometry()).collect(),
            queue_depth: QUEUE_DEPTH,
            frame_limit: self.frame_limit,
        };
        scene.lifecycle(Instant::from_nanos(self.now), id, start.incarnation, true);
        self.moved = true;
        self.arrive(n, Input::Start(start), Carried::default(), scene);
    }

    /// Restarts the node after the crash of this incarnation, unless a later incarnation has started since.
    pub(crate) fn restart(&mut self, n: usize, incarnation: u32, scene: &mut dyn Scene) {
        if self.nodes[n].incarnation == incarnation {
            self.start(n, scene);
        }
    }

    /// Delivers an operator's command to a node.
    pub(crate) fn command(&mut self, n: usize, bytes: Buffer, scene: &mut dyn Scene) {
        if n < self.node_count && self.nodes[n].process.is_some() {
            let command = ControlCommand { connection: ConnectionId(0), bytes };
            self.arrive(n, Input::Control(command), Carried::default(), scene);
        }
    }

    /// Delivers an input to a running process.
    #[inline(always)]
    pub(crate) fn arrive(&mut self, n: usize, input: Input, carried: Carried, scene: &mut dyn Scene) {
        let node = &self.nodes[n];
        if node.is_blocked() || !node.inbox.is_empty() {
            return self.enqueue_input(n, input, carried);
        }
        self.take(n, input, carried, scene);
        self.serve(n, scene);
    }

    /// Queues an input for a node that takes none now.
    #[cold]
    fn enqueue_input(&mut self, n: usize, input: Input, carried: Carried) {
        let node = &mut self.nodes[n];
        if node.paused {
            self.effects.count(Effect::Paused);
            if node.sampling {
                node.sampling = false;
                node.stale = Some(node.clock.read(self.now));
            }
        }
        node.inbox.push_back((input, carried));
    }

    /// Runs turns until the node is blocked or has no more input.
    #[inline(never)]
    pub(crate) fn serve(&mut self, n: usize, scene: &mut dyn Scene) {
        loop {
            let node = &mut self.nodes[n];
            if self.over || node.process.is_none() || node.is_blocked() {
                return;
            }
            if node.burst_inputs < MAX_BURST && !node.inbox.is_empty() {
                self.run_queued_input(n, scene);
            } else if node.close_due || node.burst_inputs >= MAX_BURST {
                node.close_due = false;
                node.burst_open = false;
                node.burst_inputs = 0;
                self.turn(n, Input::EndOfBurst, Carried::default(), scene);
                // Most calls end here, and need not go through the other conditions again.
                if self.nodes[n].inbox.is_empty() {
                    return;
                }
            } else {
                return;
            }
        }
    }

    /// Runs the turn of the input that has waited longest, unless it is a timer that was set again meanwhile.
    #[cold]
    fn run_queued_input(&mut self, n: usize, scene: &mut dyn Scene) {
        let node = &mut self.nodes[n];
        let Some((input, carried)) = node.inbox.pop_front() else { return };
        if matches!(input, Input::Timer { id } if !node.timers.is_current(id.0, carried.id as u32)) {
            node.stale = None;
        } else {
            self.take(n, input, carried, scene);
        }
    }

    /// Runs the turn of one input and decides when its burst ends.
    #[inline(always)]
    fn take(&mut self, n: usize, input: Input, carried: Carried, scene: &mut dyn Scene) {
        let node = &mut self.nodes[n];
        node.burst_inputs += 1;
        if !node.burst_open && !node.close_due {
            node.close_due = true;
            if self.turns.burst != 0 {
                self.open_burst(n);
            }
        }
        let bytes = input.bytes();
        self.turn(n, input, carried, scene);
        self.out.pool().recycle(bytes);
    }

    #[inline(never)]
    fn open_burst(&mut self, n: usize) {
        let node = &mut self.nodes[n];
        node.burst_ordinal = if node.last_burst_at == self.now { node.burst_ordinal + 1 } else { 0 };
        node.last_burst_at = self.now;
        let draws = KeyedDraws::of(node.burst_key, self.now.rotate_left(20) ^ node.burst_ordinal);
        if draws.chance(0, self.turns.burst) {
            node.close_due = false;
            node.burst_open = true;
            node.burst = node.burst.wrapping_add(1);
            let at = self.now + draws.below(1, self.turns.burst_max) + 1;
            self.queue.push(at, QueuedEvent::BurstEnd { node: n as u8, burst: node.burst });
        }
    }

    /// Ends an open burst.
    pub(crate) fn burst_end(&mut self, n: usize, burst: u32, scene: &mut dyn Scene) {
        let node = &mut self.nodes[n];
        if node.burst_open && node.burst == burst && node.process.is_some() {
            node.burst_open = false;
            node.close_due = true;
            self.serve(n, scene);
        }
    }

    /// Runs one turn. Each caller has its own copy of this function, in which the kind of the input is known.
    #[inline(always)]
    fn turn(&mut self, n: usize, input: Input, carried: Carried, scene: &mut dyn Scene) {
        if self.instant_turns >= TURNS_PER_INSTANT {
            return self.livelock(n);
        }
        self.instant_turns += 1;
        let node = &mut self.nodes[n];
        let mut now = node.clock.read(self.now);
        if node.process.is_some() && (node.stale.is_some() || node.unseen != 0) {
            now = node.observe_clock_faults(now, &mut self.effects);
        }
        let Some(process) = node.process.as_deref_mut() else { return };
        self.trace.turn(self.now, n as u8, node.incarnation, now, &input, carried);
        match &input {
            // The process receives the completion in this turn: barriers submitted from now on cover its writes.
            Input::Completed { op, .. } => {
                node.devices[..node.device_count].iter_mut().for_each(|device| device.complete(*op));
            }
            Input::Start(_) if node.incarnation > 1 => self.effects.count(Effect::Recovery),
            _ => {}
        }
        self.running = Some(n as u8);
        if self.halt_on_panic {
            crate::panics::turn_or_halt(process, now, input, &mut self.out);
        } else {
            process.turn(now, input, &mut self.out);
        }
        self.running = None;
        if node.slow != 0 {
            return self.begin_slow_turn(n);
        }
        if !self.out.outputs().is_empty() {
            self.execute_outputs(n, scene);
        }
        if self.checks {
            self.check_turn(n, scene);
        }
    }

    #[cold]
    fn livelock(&mut self, n: usize) {
        let what =
            format!("n{n} and its peers took more than {TURNS_PER_INSTANT} turns while no time passed");
        self.violate(Violation { invariant: "livelock".into(), what });
    }

    /// Holds the outputs of a turn back until its time has passed.
    #[cold]
    fn begin_slow_turn(&mut self, n: usize) {
        let node = &mut self.nodes[n];
        debug_assert!(node.late.is_empty());
        self.out.swap(&mut node.late);
        node.busy = true;
        let event = QueuedEvent::SlowTurnEnd { node: n as u8, incarnation: node.incarnation };
        self.queue.push(self.now + node.slow, event);
    }

    #[inline(never)]
    fn check_turn(&mut self, n: usize, scene: &mut dyn Scene) {
        if let Some(process) = self.nodes[n].process.as_deref()
            && let Err(violation) = scene.after_turn(NodeId(n as u8), process)
        {
            self.violate(violation);
        }
    }

    /// Carries out the outputs of a slow turn.
    #[cold]
    pub(crate) fn slow_turn_end(&mut self, n: usize, incarnation: u32, scene: &mut dyn Scene) {
        let node = &mut self.nodes[n];
        if !node.busy || node.incarnation != incarnation || node.process.is_none() {
            return;
        }
        node.busy = false;
        self.out.swap(&mut node.late);
        if !self.out.outputs().is_empty() {
            self.effects.count(Effect::Slowed);
        }
        self.trace.slow_turn_ended(self.now, n as u8, incarnation);
        self.execute_outputs(n, scene);
        if self.checks {
            self.check_turn(n, scene);
        }
        self.serve(n, scene);
    }

    /// Makes sure that the timer is checked no later than it is due.
    #[inline(never)]
    pub(crate) fn arm(&mut self, n: usize, slot: u16, due: u64) {
        if due == NEVER {
            return;
        }
        let node = &mut self.nodes[n];
        let check = node.timers.check_at(slot);
        // An earlier check arms the timer again by itself; comparing readings avoids the division of the inverse.
        if check != NEVER && node.clock.monotonic(check) <= due {
            return;
        }
        if let Some(at) = node.clock.when(due, self.now)
            && at < check
        {
            node.timers.checking(slot, at);
            let incarnation = node.incarnation;
            self.queue.push_with(at, || QueuedEvent::Timer { endpoint: n as u8, slot, incarnation });
        }
    }

    /// Arms the timers again after a change of the node's clocks, because they are now due at other times.
    pub(crate) fn rearm(&mut self, n: usize) {
        let armed: Vec<(u16, u64)> = self.nodes[n].timers.armed().collect();
        for (slot, due) in armed {
            self.arm(n, slot, due);
        }
    }

    /// Checks whether a timer is due.
    #[inline(never)]
    pub(crate) fn check_timer(&mut self, endpoint: u8, slot: u16, incarnation: u32, scene: &mut dyn Scene) {
        let n = usize::from(endpoint);
        if n >= self.node_count {
            self.check_client_timer(n - self.node_count, slot, scene);
            return;
        }
        let node = &mut self.nodes[n];
        if node.incarnation != incarnation || node.process.is_none() {
            return;
        }
        match node.timers.on_check(slot, self.now, node.clock.monotonic(self.now)) {
            TimerCheck::Stale => {}
            TimerCheck::Later(due) => self.arm(n, slot, due),
            TimerCheck::Due(id, generation) => {
                let carried = Carried { id: u64::from(generation), changed: false };
                self.arrive(n, Input::Timer { id: TimerId(id) }, carried, scene);
            }
        }
    }
}
