//! The world: one thread and one total order of events, from which everything else follows.
//!
//! What may happen and what can never happen is documented where it is decided: messages in `network.rs`, streams in
//! `clients.rs`, turns in `turn.rs`, clocks in `clock.rs`, devices in `disk.rs` and `storage.rs`, faults in
//! `faults.rs` (and, for users, in `docs/simulating/faults.md`). For the world as a whole:
//!
//! - Events happen in the order of (time, sequence number) and of nothing else.
//! - A node is a machine that runs a process. Its clocks, devices and links survive the process.
//! - Only allocated capacity survives [`World::reset`]: the same seed gives the same bytes in a new world and in one
//!   that has run a thousand other seeds.

use crate::clients::{ClientConnection, ClientEndpoint};
use crate::draw::{Purpose, SeedKeys};
use crate::effects::EffectCounters;
use crate::event::QueuedEvent;
use crate::faults::Active;
use crate::network::Link;
use crate::node::Node;
use crate::outcome::{Broken, Outcome};
use crate::queue::Queue;
use crate::rdma::RemoteConnection;
use crate::scene::{ClientId, ClientOutput, Progress, Scene, Violation};
use crate::schedule::{Disk, Fault, Network, Rdma, Schedule, Turns};
use crate::storage::{LongReads, Submission};
use crate::trace::{TraceSink, encode::Trace};
use seedfast_boundary::{Buffer, ClusterId, Incarnation, Instant, NodeId, Outbox, Process, SessionId};
use std::collections::BTreeMap;

/// Identifier of the cluster in every [`Start`](seedfast_boundary::Start).
pub const CLUSTER: ClusterId = ClusterId(0x5eed_fa57_0000_0000_0000_0000_0000_0001);
/// Maximum number of storage operations that a process may have in flight; one more is a violation.
pub const QUEUE_DEPTH: u32 = 128;
/// The maximum length of a frame between nodes, in bytes, unless the schedule sets another limit; a longer frame is a
/// violation.
pub const FRAME_LIMIT: u32 = 16 << 20;
/// Maximum number of turns at one simulated instant; more are a livelock.
pub const TURNS_PER_INSTANT: u32 = 100_000;

/// A simulated world, reusable between seeds.
pub struct World {
    pub(crate) now: u64,
    pub(crate) queue: Queue<QueuedEvent>,
    pub(crate) draw: SeedKeys,
    pub(crate) trace: Trace,
    pub(crate) effects: EffectCounters,
    pub(crate) out: Outbox,
    pub(crate) client_spare: Vec<ClientOutput>,

    pub(crate) nodes: Vec<Node>,
    /// Number of `nodes` that this run uses; the others are kept to reuse their memory.
    pub(crate) node_count: usize,
    pub(crate) clients: Vec<ClientEndpoint>,
    pub(crate) client_count: usize,
    pub(crate) connections: Vec<ClientConnection>,
    /// Directed links, at index `from * endpoints + to`.
    pub(crate) links: Vec<Link>,
    /// Messages held by clogged links, in order, each with its link.
    pub(crate) held: Vec<(usize, QueuedEvent)>,
    pub(crate) messages: u64,
    pub(crate) submissions: Vec<Submission>,
    pub(crate) free_submissions: Vec<u32>,
    pub(crate) long_reads: LongReads,
    /// The pending steps of devices that hang, in order, each with its node.
    pub(crate) hanging: Vec<(usize, QueuedEvent)>,
    /// Every grant of this run for one-sided writes, in order.
    pub(crate) grants: Vec<RemoteConnection>,

    pub(crate) rdma: Rdma,
    pub(crate) network: Network,
    pub(crate) disk: Disk,
    pub(crate) turns: Turns,
    /// The maximum length of a frame, in bytes.
    pub(crate) frame_limit: u32,
    pub(crate) restart_halted_after: Option<u64>,
    pub(crate) halt_on_panic: bool,
    pub(crate) end: u64,
    pub(crate) faults: Vec<Fault>,
    pub(crate) active: Vec<Active>,
    pub(crate) starving: bool,
    /// Bit `n` is set once damage has struck node `n`.
    pub(crate) damaged: u64,

    pub(crate) checks: bool,
    pub(crate) instant_turns: u32,
    /// The node whose turn is running, to be named if it panics.
    pub(crate) running: Option<u8>,
    pub(crate) delivered: u64,
    pub(crate) probes: BTreeMap<String, u64>,
    pub(crate) broken: Option<Broken>,
    /// Whether an observation was made or a client took a turn, so that the scene's progress must be checked.
    pub(crate) moved: bool,
    pub(crate) over: bool,
}

impl Default for World {
    fn default() -> Self {
        World::new()
    }
}

impl World {
    /// Creates an empty world.
    pub fn new() -> Self {
        World {
            now: 0,
            queue: Queue::new(),
            draw: SeedKeys::new(0),
            trace: Trace::new(),
            effects: EffectCounters::new(),
            out: Outbox::new(true),
            client_spare: Vec::new(),
            nodes: Vec::new(),
            node_count: 0,
            clients: Vec::new(),
            client_count: 0,
            connections: Vec::new(),
            links: Vec::new(),
            held: Vec::new(),
            messages: 0,
            submissions: Vec::new(),
            free_submissions: Vec::new(),
            long_reads: LongReads::default(),
            hanging: Vec::new(),
            grants: Vec::new(),
            rdma: Rdma::default(),
            network: Network::default(),
            disk: Disk::default(),
            turns: Turns::default(),
            frame_limit: FRAME_LIMIT,
            restart_halted_after: None,
            halt_on_panic: false,
            end: 0,
            faults: Vec::new(),
            active: Vec::new(),
            starving: false,
            damaged: 0,
            checks: false,
            instant_turns: 0,
            running: None,
            delivered: 0,
            probes: BTreeMap::new(),
            broken: None,
            moved: false,
            over: false,
        }
    }

    /// Prepares the world for a seed and starts all nodes and clients at true time zero. An invalid schedule is
    /// reported as the violation `schedule`.
    pub fn reset(&mut self, seed: u64, schedule: &Schedule, scene: &mut dyn Scene) {
        self.forget();
        if let Err(what) = schedule.check() {
            self.trace.begin(seed, 0, 0, 0);
            self.violate(Violation { invariant: "schedule".into(), what });
            return;
        }
        self.draw = SeedKeys::new(seed);
        self.trace.begin(seed, schedule.nodes, schedule.clients, schedule.end);
        self.node_count = usize::from(schedule.nodes);
        self.client_count = usize::from(schedule.clients);
        (self.network, self.disk, self.turns) = (schedule.network, schedule.disk, schedule.turns);
        self.frame_limit = if schedule.frame_limit == 0 { FRAME_LIMIT } else { schedule.frame_limit };
        (self.restart_halted_after, self.halt_on_panic) =
            (schedule.restart_halted_after, schedule.halt_on_panic);
        (self.end, self.rdma) = (schedule.end, schedule.rdma);
        self.checks = scene.checks_every_turn();

        let endpoints = self.endpoints();
        self.links.resize_with(self.links.len().max(endpoints * endpoints), Link::default);
        for from in 0..endpoints {
            for to in 0..endpoints {
                let link = &mut self.links[from * endpoints + to];
                link.reset(self.draw.key(Purpose::Network, (from << 8 | to) as u64));
                link.configure(&self.network);
            }
        }
        self.nodes.resize_with(self.nodes.len().max(self.node_count), Node::default);
        for (index, node) in self.nodes[..self.node_count].iter_mut().enumerate() {
            let clock = schedule.clocks.get(index).copied().unwrap_or_default();
            node.reset(clock, self.draw.key(Purpose::Burst, index as u64), self.disk);
            let devices = scene.devices(NodeId(index as u8));
            node.install_devices(&devices);
        }
        self.clients.resize_with(self.clients.len().max(self.client_count), ClientEndpoint::default);
        for client in &mut self.clients[..self.client_count] {
            client.reset(self.node_count);
        }

        // Faults are queued first, so that a fault strikes before any other event of the same instant.
        for (number, timed) in schedule.faults.iter().enumerate() {
            self.faults.push(timed.fault.clone());
            self.queue.push(timed.at, QueuedEvent::Fault(number as u32));
        }
        for node in 0..self.node_count {
            self.start(node, scene);
        }
        for client in 0..self.client_count {
            self.start_client(client, scene);
        }
    }

    /// Discards all state of the last run and keeps the allocated capacity.
    fn forget(&mut self) {
        self.now = 0;
        self.queue.clear();
        self.effects = EffectCounters::new();
        // A panic can have left outputs behind.
        self.out.outputs_mut().clear();
        self.client_spare.clear();
        for node in &mut self.nodes {
            node.process = None;
        }
        self.node_count = 0;
        self.client_count = 0;
        self.connections.clear();
        self.held.clear();
        self.messages = 0;
        self.submissions.clear();
        self.free_submissions.clear();
        self.hanging.clear();
        self.grants.clear();
        self.faults.clear();
        self.active.clear();
        self.starving = false;
        self.damaged = 0;
        self.instant_turns = 0;
        self.running = None;
        self.delivered = 0;
        self.probes.clear();
        self.broken = None;
        self.moved = false;
        self.over = false;
    }

    /// Processes the next event. Returns false when the run is over (done, violated, its end reached, stopped by the
    /// sink) or no event is left.
    pub fn step(&mut self, scene: &mut dyn Scene, trace: &mut dyn TraceSink) -> bool {
        if self.over {
            return false;
        }
        let Some(first) = self.queue.first() else { return false };
        let at = first.at();
        if at > self.end {
            self.now = self.end;
            self.over = true;
            return false;
        }
        if at != self.now {
            self.now = at;
            self.instant_turns = 0;
        }
        let event = self.queue.remove(first);
        self.handle_event(event, scene);
        self.settle(scene, trace)
    }

    /// Checks after an event whether the run continues.
    #[inline]
    pub(crate) fn settle(&mut self, scene: &mut dyn Scene, trace: &mut dyn TraceSink) -> bool {
        if self.moved {
            self.moved = false;
            if scene.progress() == Progress::Done {
                self.over = true;
            }
        }
        if self.trace.is_full() && self.trace.flush(trace).is_break() {
            self.over = true;
        }
        !self.over
    }

    #[inline(always)]
    fn handle_event(&mut self, event: QueuedEvent, scene: &mut dyn Scene) {
        match event {
            QueuedEvent::Deliver(message) => self.deliver(message, scene),
            QueuedEvent::Timer { endpoint, slot, incarnation } => {
                self.check_timer(endpoint, slot, incarnation, scene);
            }
            QueuedEvent::BurstEnd { node, burst } => self.burst_end(usize::from(node), burst, scene),
            QueuedEvent::Stream { id, connection, payload } => {
                self.stream_arrives(id, connection, payload, scene)
            }
            QueuedEvent::Storage { submission, generation, milestone } => {
                self.storage_event(submission, generation, milestone, scene);
            }
            QueuedEvent::SlowTurnEnd { node, incarnation } => {
                self.slow_turn_end(usize::from(node), incarnation, scene);
            }
            QueuedEvent::Remote(event) => self.remote_event(event, scene),
            QueuedEvent::Restart { node, incarnation } => self.restart(usize::from(node), incarnation, scene),
            QueuedEvent::Fault(number) => self.inject_fault(number, scene),
            QueuedEvent::FaultEnd(number) => self.fault_ends(number, scene),
        }
    }

    /// Processes all events up to and including true time `at`, and advances the clock to it.
    pub fn run_until(&mut self, at: Instant, scene: &mut dyn Scene, trace: &mut dyn TraceSink) {
        while !self.over && self.queue.first().is_some_and(|next| next.at() <= at.as_nanos()) {
            self.step(scene, trace);
        }
        if !self.over && self.now < at.as_nanos() {
            self.now = at.as_nanos();
            self.instant_turns = 0;
        }
    }

    /// Makes a fault strike now.
    pub fn inject(&mut self, fault: Fault, scene: &mut dyn Scene, trace: &mut dyn TraceSink) {
        let number = self.faults.len() as u32;
        self.faults.push(fault);
        self.inject_fault(number, scene);
        self.settle(scene, trace);
    }

    /// Sends a request from a client, as if the scene had output it.
    pub fn request(
        &mut self,
        client: ClientId,
        to: NodeId,
        session: SessionId,
        sequence: u64,
        bytes: Buffer,
    ) {
        self.client_output(usize::from(client.0), ClientOutput::Request { to, session, sequence, bytes });
    }

    /// The current true time.
    pub fn now(&self) -> Instant {
        Instant::from_nanos(self.now)
    }

    /// The first violation, if there was one.
    pub fn broken(&self) -> Option<&Broken> {
        self.broken.as_ref()
    }

    /// Number of times an effect has occurred so far.
    pub fn count(&self, effect: crate::effects::Effect) -> u64 {
        self.effects.of(effect)
    }

    /// The probes reached so far, and how often each was.
    pub fn probes(&self) -> &BTreeMap<String, u64> {
        &self.probes
    }

    /// Whether a process runs on `node`.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.process(node).is_some()
    }

    /// Incarnation of the process on `node`, or of the last one if the node is down.
    pub fn incarnation(&self, node: NodeId) -> Incarnation {
        Incarnation(self.nodes.get(usize::from(node.0)).map_or(0, |node| node.incarnation))
    }

    /// The process that runs on `node`.
    pub fn process(&self, node: NodeId) -> Option<&dyn Process> {
        self.nodes[..self.node_count].get(usize::from(node.0))?.process.as_deref()
    }

    /// Runs the final check and returns the outcome. The world must be reset before it is used again.
    pub fn finish(&mut self, scene: &mut dyn Scene, trace: &mut dyn TraceSink) -> Outcome {
        self.judge(scene);
        self.stop(scene, trace)
    }

    /// Returns the outcome of a run that is cut short here: as [`finish`](Self::finish), but without the final check,
    /// which applies to complete runs only. The world must be reset before it is used again.
    pub fn stop(&mut self, scene: &mut dyn Scene, trace: &mut dyn TraceSink) -> Outcome {
        self.over = true;
        let (invariant, what) = match &self.broken {
            Some(broken) => (broken.violation.invariant.as_str(), broken.violation.what.as_str()),
            None => ("", ""),
        };
        self.trace.verdict(self.now, invariant, what);
        // The run is over, so it does not matter whether the sink wants more.
        let _ = self.trace.flush(trace);
        let (trace_hash, trace_bytes) = self.trace.digest();
        let mut effects = self.effects.seen();
        for (name, count) in crate::panics::catch(|| scene.effects()).unwrap_or_default() {
            *effects.entry(name).or_default() += count;
        }
        Outcome {
            broken: self.broken.clone(),
            trace_hash,
            trace_bytes,
            events: self.trace.records(),
            delivered: self.delivered,
            sim_nanos: self.now,
            effects,
            probes: core::mem::take(&mut self.probes),
        }
    }

    pub(crate) fn judge(&mut self, scene: &mut dyn Scene) {
        if self.broken.is_none()
            && let Err(violation) = scene.finish(Instant::from_nanos(self.now))
        {
            self.violate(violation);
        }
        self.over = true;
    }

    /// Ends the run with a violation; only the first one is kept.
    #[cold]
    pub(crate) fn violate(&mut self, violation: Violation) {
        self.over = true;
        if self.broken.is_none() {
            self.broken = Some(Broken { violation, at: self.now, event: self.trace.records() });
        }
    }

    pub(crate) fn panicked(&mut self, panic: &str) {
        let who = self.running.map_or("the scene".to_string(), |node| format!("n{node}"));
        let number = panic.strip_prefix("contract ").and_then(|rest| rest.split([' ', ':']).next());
        let invariant = number.unwrap_or("panic").to_string();
        self.violate(Violation { invariant, what: format!("{who}: {panic}") });
    }

    pub(crate) fn endpoints(&self) -> usize {
        self.node_count + self.client_count
    }

    #[inline]
    pub(crate) fn link(&self, from: usize, to: usize) -> usize {
        from * self.endpoints() + to
    }

    /// Returns the identifier of the next message.
    #[inline]
    pub(crate) fn next_id(&mut self) -> u64 {
        self.messages += 1;
        self.messages
    }
}
