//! Replicas on one thread, over devices in memory and a network without latency.

use crate::device::MemoryDevice;
use crate::sum::Sum;
use seedfast_core::blocking::steps;
use seedfast_core::client::{Request, Response, Status, Verb};
use seedfast_core::journal::Options;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{Address, Message};
use seedfast_core::paxos::{Config, Replica, ReplicaStatus, founding};
use seedfast_core::{
    Buffer, ClusterId, Completion, ConnectionId, Duration, Geometry, GroupId, Incarnation, Input, Instant,
    Kind, NodeId, Now, Outbox, Output, PeerSet, Process, SessionId, Start, TimerId, WallTime,
};
use std::collections::VecDeque;
use std::mem::take;

/// The group of every cluster here.
pub const GROUP: GroupId = GroupId(1);
/// The cluster of every cluster here.
pub const CLUSTER: ClusterId = ClusterId(7);
/// The address in every frame.
pub const ADDRESS: Address = Address { cluster: CLUSTER, group: GROUP, epoch: 0 };
/// The usual capacity of a device in bytes.
pub const DEVICE_BYTES: usize = 8 << 20;
/// Format of the devices: a log of seven segments of one mebibyte.
pub const OPTIONS: Options = Options { copy: 512, area: 4096, segment: 1 << 20, segments: 7 };

/// A replica and its machine.
pub struct TestNode<M> {
    /// The replica. While the node is down, this is the next one, which has not started.
    pub replica: Replica<M>,
    /// The inputs of its next burst.
    pub inbox: VecDeque<Input>,
    /// The device with its journal.
    pub device: MemoryDevice,
    timers: [Option<Instant>; Timer::ALL.len()],
    incarnation: u32,
    /// Whether the node has started and not crashed since.
    pub is_up: bool,
    /// Whether the node is partitioned from its peers and its clients.
    pub cut: bool,
    /// Number of frames, storage steps and completions after which the node crashes.
    pub crash_after: Option<u64>,
    /// Results of the next submissions. When it is empty, submissions succeed.
    pub completions: VecDeque<Completion>,
    /// The reason of the halt, if the replica has halted.
    pub halted: Option<String>,
    /// How far its wall clock is ahead, in nanoseconds.
    pub wall_offset: i64,
}

/// A group of replicas.
pub struct TestCluster<M = Sum> {
    /// The nodes, by their ids.
    pub nodes: Vec<TestNode<M>>,
    config: Config,
    /// The outbox of all turns.
    pub out: Outbox,
    /// Every output and its node, if the test has put a vector here.
    pub log: Option<Vec<(usize, Output)>>,
    /// The responses to all clients.
    pub responses: Vec<Buffer>,
    /// The time in nanoseconds. Only the test advances it.
    pub now: u64,
    /// Maximum frame length in bytes; a longer frame fails the test.
    pub longest_frame: usize,
    /// Number of frames sent, by kind.
    pub sent: [usize; 32],
    /// A node that is suspended: its timers do not fire, and frames to it are lost.
    pub down: Option<usize>,
    /// A node whose writes do not complete.
    pub hanging: Option<usize>,
    /// Frames of this kind are lost on the network.
    pub lost: Option<Kind>,
    /// Duration of each write.
    pub write_time: Duration,
    /// The only node whose writes take that long, if there is one.
    pub slow: Option<usize>,
    /// Writes in progress: completion time, node, and the input that reports the completion.
    writing: Vec<(u64, usize, Input)>,
}

/// Returns the first input of incarnation `incarnation` of node `id`.
pub fn start(id: usize, incarnation: u32) -> Start {
    Start {
        incarnation: Incarnation(incarnation),
        entropy: [id as u8 + 1; 32],
        cluster: CLUSTER,
        node: NodeId(id as u8),
        devices: vec![Geometry::disk(DEVICE_BYTES as u64)],
        queue_depth: 16,
        frame_limit: 16 << 20,
    }
}

impl TestCluster {
    /// Creates `count` formatted replicas that have not started yet. `change` modifies the default configuration.
    pub fn new(count: usize, change: impl Fn(&mut Config)) -> Self {
        Self::with_log(count, &OPTIONS, change)
    }

    /// Like `new`, with a log of another size, which may exceed the memory that is kept of it.
    pub fn with_log(count: usize, options: &Options, change: impl Fn(&mut Config)) -> Self {
        Self::of(count, options, change)
    }
}

impl<M: ChunkedMachine + Default> TestCluster<M> {
    /// Like `with_log`, for any state machine.
    pub fn of(count: usize, options: &Options, change: impl Fn(&mut Config)) -> Self {
        let log = options.segment * u64::from(options.segments);
        let geometry = Geometry::disk((log + (1 << 20)).max(DEVICE_BYTES as u64));
        Self::on(count, geometry, options, change)
    }

    /// Like `of`, on devices of this geometry.
    pub fn on(count: usize, geometry: Geometry, options: &Options, change: impl Fn(&mut Config)) -> Self {
        let mut config = Config::new(GROUP, PeerSet::first(count));
        change(&mut config);
        let node = |id| TestNode {
            replica: Replica::new(config.clone(), M::default()).expect("the configuration is valid"),
            inbox: VecDeque::from([Input::Start(Start { devices: vec![geometry], ..start(id, 1) })]),
            device: MemoryDevice::formatted(&founding(CLUSTER, GROUP, NodeId(id as u8)), geometry, options),
            timers: Default::default(),
            incarnation: 1,
            is_up: true,
            cut: false,
            crash_after: None,
            completions: VecDeque::new(),
            halted: None,
            wall_offset: 0,
        };
        let nodes = (0..count).map(node).collect();
        TestCluster {
            nodes,
            config,
            log: None,
            out: Outbox::new(false),
            responses: Vec::new(),
            now: 0,
            longest_frame: usize::MAX,
            sent: [0; 32],
            down: None,
            hanging: None,
            lost: None,
            write_time: Duration::ZERO,
            slow: None,
            writing: Vec::new(),
        }
    }

    /// Crashes a node. If its device keeps durable bytes apart, this is a power failure.
    pub fn crash(&mut self, id: usize) {
        let node = &mut self.nodes[id];
        node.replica = Replica::new(self.config.clone(), M::default()).expect("the configuration is valid");
        (node.is_up, node.timers, node.crash_after, node.halted) = (false, Default::default(), None, None);
        node.inbox.clear();
        if let Some(durable) = &node.device.durable {
            node.device.bytes.clone_from(durable);
        }
    }

    /// Starts the next incarnation of a node that has crashed.
    pub fn start(&mut self, id: usize) {
        let node = &mut self.nodes[id];
        (node.is_up, node.incarnation) = (true, node.incarnation + 1);
        let devices = vec![node.device.geometry];
        node.inbox.push_back(Input::Start(Start { devices, ..start(id, node.incarnation) }));
    }

    /// Crashes a node, and starts it with other settings for one incarnation.
    pub fn restart_with(&mut self, id: usize, change: impl FnOnce(&mut Config)) {
        let usual = self.config.clone();
        change(&mut self.config);
        self.crash(id);
        self.config = usual;
        self.start(id);
    }

    /// The status of a replica that has read its journal.
    pub fn status(&self, id: usize) -> ReplicaStatus {
        self.nodes[id].replica.status().expect("the replica runs")
    }

    /// Runs a burst of node `to` with a message of `from`.
    pub fn deliver(&mut self, to: usize, from: NodeId, message: &Message) {
        let frame = message.encode(&ADDRESS, from, &mut self.out);
        self.turn(to, Input::Receive { from, kind: message.kind(), group: GROUP, frame });
        self.turn(to, Input::EndOfBurst);
    }

    /// Runs a burst of node `id` for each input, until its inbox is empty. No other node runs.
    pub fn settle_node(&mut self, id: usize) {
        while let Some(input) = self.nodes[id].inbox.pop_front() {
            self.turn(id, input);
            self.turn(id, Input::EndOfBurst);
        }
    }

    /// The clock readings of a node without an offset.
    pub fn now(&self) -> Now {
        Now { monotonic: Instant::from_nanos(self.now), wall: WallTime(self.now as i64) }
    }

    /// Runs one turn of node `id` and executes its outputs.
    pub fn turn(&mut self, id: usize, input: Input) {
        let (mut now, bytes) = (self.now(), input.bytes());
        now.wall.0 += self.nodes[id].wall_offset;
        self.nodes[id].replica.turn(now, input, &mut self.out);
        self.out.pool().recycle(bytes);
        if !self.out.outputs().is_empty() {
            self.carry_out_all(id);
        }
    }

    #[inline(never)]
    fn carry_out_all(&mut self, id: usize) {
        let mut outputs = take(self.out.outputs_mut());
        for mut output in outputs.drain(..) {
            if !self.nodes[id].is_up {
                break;
            }
            if let Some(log) = &mut self.log {
                log.push((id, output.clone()));
            }
            match output {
                Output::Respond { bytes, .. } if !self.nodes[id].cut => self.responses.push(bytes),
                _ => self.carry_out(id, &mut output),
            }
        }
        *self.out.outputs_mut() = outputs;
    }

    /// Counts an effect of a node. Returns whether the node crashed instead.
    fn crashes(&mut self, id: usize) -> bool {
        match &mut self.nodes[id].crash_after {
            Some(0) => self.crash(id),
            Some(left) => *left -= 1,
            None => {}
        }
        !self.nodes[id].is_up
    }

    #[inline(never)]
    fn carry_out(&mut self, id: usize, output: &mut Output) {
        match *output {
            Output::Send { to, kind, group, ref frame } => {
                assert!(frame.len() <= self.longest_frame, "a frame of {} bytes", frame.len());
                self.sent[usize::from(kind.0)] += 1;
                if self.crashes(id) || self.lost == Some(kind) || self.nodes[id].cut {
                    return;
                }
                for peer in to.iter().map(|peer| usize::from(peer.0)) {
                    let (node, from) = (&mut self.nodes[peer], NodeId(id as u8));
                    if node.is_up && !node.cut && self.down != Some(peer) {
                        node.inbox.push_back(Input::Receive { from, kind, group, frame: frame.clone() });
                    }
                }
            }
            Output::Timer { id: TimerId(timer), at } => self.nodes[id].timers[timer as usize] = at,
            Output::Submit { op, ref mut chain, durability, .. } => {
                for step in steps(chain, durability) {
                    if self.crashes(id) {
                        return;
                    }
                    self.nodes[id].device.execute(step);
                }
                if self.crashes(id) {
                    return;
                }
                self.out.recycle_chain(take(chain));
                let result = self.nodes[id].completions.pop_front().unwrap_or(Completion::Done);
                if self.write_time > Duration::ZERO && self.slow.is_none_or(|slow| slow == id) {
                    let at = self.now + self.write_time.as_nanos();
                    self.writing.push((at, id, Input::Completed { op, result }));
                } else if self.hanging == Some(id) {
                    self.writing.push((u64::MAX, id, Input::Completed { op, result }));
                } else {
                    self.nodes[id].inbox.push_back(Input::Completed { op, result });
                }
            }
            Output::Read { op, range, .. } => {
                let result = self.nodes[id].device.read(range);
                self.nodes[id].inbox.push_back(Input::Completed { op, result });
            }
            Output::Halt { ref why } => {
                self.nodes[id].halted = Some(String::from_utf8_lossy(why).into_owned())
            }
            _ => {}
        }
    }

    /// Runs one burst of every node: all inputs in its inbox, then the end of the burst.
    pub fn round(&mut self) {
        for id in 0..self.nodes.len() {
            let mut waiting = self.nodes[id].inbox.len();
            if waiting == 0 {
                continue;
            }
            while waiting > 0
                && let Some(input) = self.nodes[id].inbox.pop_front()
            {
                self.turn(id, input);
                waiting -= 1;
            }
            self.turn(id, Input::EndOfBurst);
        }
    }

    /// Delivers all timers that are due and all writes that have completed.
    pub fn fire_timers(&mut self) {
        for (_, id, input) in self.writing.extract_if(.., |(at, ..)| *at <= self.now) {
            self.nodes[id].inbox.push_back(input);
        }
        let down = self.down;
        for id in (0..self.nodes.len()).filter(|id| down != Some(*id)) {
            for timer in 0..Timer::ALL.len() {
                if self.nodes[id].timers[timer].is_some_and(|at| at <= self.now().monotonic) {
                    self.nodes[id].timers[timer] = None;
                    self.turn(id, Input::Timer { id: TimerId(timer as u16) });
                    self.turn(id, Input::EndOfBurst);
                }
            }
        }
    }

    /// Makes the device of this node hang, or none, and completes the writes that hung before.
    pub fn hang(&mut self, id: Option<usize>) {
        self.hanging = id;
        for (_, id, input) in self.writing.extract_if(.., |(at, ..)| *at == u64::MAX) {
            self.nodes[id].inbox.push_back(input);
        }
    }

    /// Whether all inboxes are empty.
    pub fn idle(&self) -> bool {
        self.nodes.iter().all(|node| node.inbox.is_empty())
    }

    /// Runs bursts until all inboxes are empty.
    pub fn settle(&mut self) {
        while !self.idle() {
            self.round();
        }
    }

    /// Advances simulated time by `time`, in steps of 5 ms.
    pub fn run(&mut self, time: Duration) {
        let until = self.now + time.as_nanos();
        self.settle();
        while self.now < until {
            self.now += Duration::from_millis(5).as_nanos();
            self.fire_timers();
            self.settle();
        }
    }

    /// Removes the responses so far, and returns their statuses.
    pub fn statuses(&mut self) -> Vec<Status> {
        self.responses
            .drain(..)
            .map(|bytes| Response::decode(&bytes).expect("a valid response").status)
            .collect()
    }

    /// Advances simulated time until there is a leader, and returns it.
    pub fn elect(&mut self) -> usize {
        loop {
            self.settle();
            let leads =
                |node: &TestNode<M>| node.replica.status().is_some_and(|status| status.leads.is_some());
            if let Some(leader) = self.nodes.iter().position(leads) {
                return leader;
            }
            self.now += Duration::from_millis(10).as_nanos();
            self.fire_timers();
        }
    }

    /// Puts a request of `session`, on a connection with the same number, into the inbox of `to`.
    pub fn request(&mut self, to: usize, verb: Verb, session: SessionId, sequence: u64, payload: &[u8]) {
        self.send(to, session, sequence, Request { verb, acknowledged_below: sequence, payload });
    }

    /// Like `request`, for a request that does not acknowledge all earlier ones.
    #[inline]
    pub fn send(&mut self, to: usize, session: SessionId, sequence: u64, request: Request<'_>) {
        let mut bytes = self.out.buffer();
        request.encode(&mut bytes);
        let bytes = bytes.freeze();
        let connection = ConnectionId(session.0);
        // The input is built in its place, as the outbox builds outputs.
        let input = || Input::Request { group: GROUP, connection, session, sequence, bytes };
        self.nodes[to].inbox.extend(std::iter::once_with(input));
    }
}
