//! Turns: how an input reaches a process. Its outputs take effect in `outputs.rs`.
//!
//! For each input the node's clocks are read, the process takes its turn, and the outputs are carried out in order.
//! [`Input::EndOfBurst`] follows when `nodes/burst.rs` decides. A node that is paused or busy with a slow turn takes no
//! input; arriving inputs are queued in order.
//!
//! What can never happen: a turn of a crashed process; an output after the crash that cut its turn; a timer of a
//! former incarnation, or one that was moved or cancelled after it became due; a turn within a turn.

use super::{CLUSTER, QUEUE_DEPTH, TURNS_PER_INSTANT, World};
use crate::class::EventClass;
use crate::failure::FailureName;
use crate::host::{ProcessCreation, process_host};
use crate::nodes::{NextTurn, Node};
use crate::scene::Scene;
use crate::schedule::Loss;
use crate::trace::encode::Carried;
use seedfast_boundary::{Buffer, ConnectionId, ControlCommand, Input, NodeId, Start};

impl World {
    /// Starts a new incarnation of `n`. Does nothing if a process is running or if the node is kept down.
    #[cold]
    pub(super) fn start(&mut self, n: usize, scene: &mut dyn Scene) {
        let id = NodeId(n as u8);
        if !self.nodes[n].may_start() || scene.starts().is_some_and(|starts| starts.is_switched_off(id)) {
            return;
        }
        if let Some(devices) = scene.starts().and_then(|starts| starts.sabotaged_devices(id)) {
            self.storage.swap_devices(n, self.nodes[n].incarnation(), &devices, &mut self.cx);
        }
        self.cx.status.attribute_panics(Some(id.0));
        let process = match process_host(scene) {
            Some(host) => {
                let creation = ProcessCreation {
                    now: self.nodes.read_clocks(n, self.cx.now()),
                    entropy: self.cx.keys.entropy(id.0, self.nodes[n].incarnation() + 1),
                    is_described: self.cx.writes.is_some(),
                };
                host.create(creation, &mut || scene.process(id))
            }
            None => scene.process(id),
        };
        self.cx.status.attribute_panics(None);
        let incarnation = self.nodes[n].begin_incarnation(process);
        self.storage.open_devices(n);
        let start = Start {
            incarnation,
            entropy: self.cx.keys.entropy(id.0, incarnation.0),
            cluster: CLUSTER,
            node: id,
            devices: self.storage.devices(n).iter().map(|device| device.geometry()).collect(),
            queue_depth: QUEUE_DEPTH,
            frame_limit: self.network.frame_limit(),
        };
        scene.lifecycle(self.cx.instant(), id, incarnation, true);
        self.cx.status.scene_changed();
        if self.triggers.is_watching() {
            self.watch_event(n, EventClass::Start, None);
        }
        self.arrive(n, Input::Start(start), Carried::default(), scene);
    }

    /// Restarts the node after the crash of this incarnation, unless a later incarnation has started since.
    pub(super) fn restart(&mut self, n: usize, incarnation: u32, scene: &mut dyn Scene) {
        if self.nodes[n].incarnation() == incarnation {
            self.start(n, scene);
        }
    }

    /// Delivers an operator's command to a node.
    pub(crate) fn command(&mut self, n: usize, bytes: Buffer, scene: &mut dyn Scene) {
        if self.nodes.get(n).is_some_and(Node::is_up) {
            let command = ControlCommand { connection: ConnectionId(0), bytes };
            self.arrive(n, Input::Control(command), Carried::default(), scene);
        }
    }

    /// Delivers an input to a running process.
    #[inline(never)]
    pub(super) fn arrive(&mut self, n: usize, input: Input, carried: Carried, scene: &mut dyn Scene) {
        if matches!(input, Input::Completed { .. }) {
            self.cx.storms.completed(n);
        }
        self.arrive_inlined(n, input, carried, scene);
    }

    /// Does the same in a copy of the whole turn, which only the most frequent kind of input repays in build time.
    #[inline(always)]
    pub(super) fn arrive_inlined(&mut self, n: usize, input: Input, carried: Carried, scene: &mut dyn Scene) {
        let node = &mut self.nodes[n];
        if node.must_queue() {
            return node.enqueue(input, carried, &mut self.cx);
        }
        self.take(n, input, carried, scene);
        self.serve(n, scene);
    }

    /// Runs turns until the node is blocked or has no more input.
    #[inline(never)]
    pub(super) fn serve(&mut self, n: usize, scene: &mut dyn Scene) {
        while !self.cx.status.is_over() {
            match self.nodes[n].next_turn() {
                None => return,
                Some(NextTurn::Queued) => self.run_queued_input(n, scene),
                Some(NextTurn::EndOfBurst) => {
                    self.turn(n, Input::EndOfBurst, Carried::default(), scene);
                    // Most calls end here, and need not go through the other conditions again.
                    if !self.nodes[n].has_queued() {
                        return;
                    }
                }
            }
        }
    }

    #[cold]
    fn run_queued_input(&mut self, n: usize, scene: &mut dyn Scene) {
        if let Some((input, carried)) = self.nodes[n].dequeue() {
            self.take(n, input, carried, scene);
        }
    }

    /// Runs the turn of one input of a burst.
    #[inline(always)]
    fn take(&mut self, n: usize, input: Input, carried: Carried, scene: &mut dyn Scene) {
        self.nodes[n].extend_burst(&self.rules.turns, &mut self.cx);
        let bytes = input.bytes();
        self.turn(n, input, carried, scene);
        self.cx.out.pool().recycle(bytes);
    }

    /// Ends an open burst.
    pub(super) fn burst_end(&mut self, n: usize, burst: u32, scene: &mut dyn Scene) {
        if self.nodes[n].expire_burst(burst) {
            self.serve(n, scene);
        }
    }

    /// Runs one turn. Each caller has its own copy of this function, which is faster if it knows the kind of the input.
    #[inline(always)]
    fn turn(&mut self, n: usize, input: Input, carried: Carried, scene: &mut dyn Scene) {
        if !self.cx.timeline.admit_turn() {
            return self.livelock(n);
        }
        self.show_time(scene);
        let node = &mut self.nodes[n];
        if let Input::Completed { op, .. } = input
            && node.is_up()
        {
            self.storage.acknowledge(n, op);
        }
        if node.turn(input, carried, self.rules.halt_on_panic, &mut self.cx) {
            if !self.cx.out.outputs().is_empty() {
                self.execute_outputs(n, scene);
            }
            if self.rules.checks_every_turn {
                self.check_turn(n, scene);
            }
        }
        if self.rules.has_rare_branches {
            self.record_branches(scene);
        }
    }

    #[inline(always)]
    pub(super) fn show_time(&mut self, scene: &mut dyn Scene) {
        if self.rules.needs_time_of_turns {
            self.nodes.show_time(self.cx.instant(), scene);
        }
    }

    #[cold]
    fn livelock(&mut self, n: usize) {
        let what =
            format!("n{n} and its peers took more than {TURNS_PER_INSTANT} turns while no time passed");
        self.cx.fail(FailureName::Livelock, Some(n), what);
    }

    #[inline(never)]
    fn check_turn(&mut self, n: usize, scene: &mut dyn Scene) {
        if let Some(process) = self.nodes[n].process()
            && let Err(violation) = scene.after_turn(NodeId(n as u8), process)
        {
            self.cx.violate(violation);
        }
        if self.rules.has_kernels {
            self.wake_nodes(scene);
        }
    }

    pub(super) fn wake_nodes(&mut self, scene: &mut dyn Scene) {
        let Some(kernels) = scene.kernels() else { return };
        if let Some(node) = kernels.next_unpowered() {
            let n = usize::from(node.0);
            // A node that is down keeps its time of restart. The crash ends with this function, and so reaches the next.
            let restart_after = self.nodes[n].is_up().then_some(0);
            return self.crash(n, Loss::Power, restart_after, 0, scene);
        }
        for node in kernels.take_woken().iter() {
            self.nodes[usize::from(node.0)].wake(&mut self.cx);
        }
    }

    /// Carries out the outputs of a slow turn.
    #[cold]
    pub(super) fn slow_turn_end(&mut self, n: usize, incarnation: u32, scene: &mut dyn Scene) {
        if !self.nodes[n].end_slow_turn(incarnation, &mut self.cx) {
            return;
        }
        self.show_time(scene);
        self.execute_outputs(n, scene);
        if self.rules.checks_every_turn {
            self.check_turn(n, scene);
        }
        self.serve(n, scene);
    }
}
