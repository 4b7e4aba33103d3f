//! Drives one replica on a device in memory. Operations complete and timers expire only when a case asks for it.

use super::machine::HashMachine;
use super::values::{DrawnRequest, entry};
use seedfast_core::blocking::BlockingDevice;
use seedfast_core::client::{Request, Response, Status};
use seedfast_core::journal::{DeviceOrigin, Identity, Options, format};
use seedfast_core::paxos::observe::Observation;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::{Address, ClockFrame, DigestFrame, HEADER, Learn, Message};
use seedfast_core::paxos::{Config, NEWEST_VERSION, Replica, ReplicaStatus, Slot, founding};
use seedfast_core::{
    Buffer, ClusterId, Completion, ConnectionId, ControlCommand, DeviceId, Duration, Geometry, GroupId,
    Incarnation, Input, Instant, Kind, NodeId, Now, ObservationKind, Outbox, Output, PeerSet, Process, Start,
    Step, TimerId, codec,
};
use seedfast_sim::BTreeMap;
use seedfast_sim::sorting::SharedSort;

pub(super) const HOME: Address = Address { cluster: ClusterId(7 << 64 | 9), group: GroupId(5), epoch: 0 };
pub(super) const OTHER_CLUSTER: ClusterId = ClusterId(8 << 64 | 9);
pub(super) const ME: NodeId = NodeId(2);
/// The voter that sends values and snapshots.
pub(super) const PEER: NodeId = NodeId(1);
/// A journal for a few slots, which is cheap to recover.
pub(super) const SMALL: Options = Options { copy: 512, area: 1 << 10, segment: 2 << 10, segments: 4 };
/// A journal for some dozens of short values.
pub(super) const MEDIUM: Options = Options { copy: 512, area: 4 << 10, segment: 10 << 10, segments: 4 };
/// A journal that no case fills.
pub(super) const LARGE: Options = Options { copy: 512, area: 192 << 10, segment: 16 << 10, segments: 8 };
/// A journal for long values.
pub(super) const WIDE: Options = Options { copy: 512, area: 4 << 10, segment: 68 << 10, segments: 48 };
/// No case needs this many bursts without a new input.
const MAX_BURSTS: usize = 20_000;

/// Returns a configuration with which the requests of one burst make up one batch.
pub(super) fn config(voters: PeerSet) -> Config {
    let session_bytes = Config::USUAL_SESSION_BYTES;
    Config { batch_bytes: 1 << 10, gather: Duration::ZERO, session_bytes, ..Config::new(HOME.group, voters) }
}

/// Returns the first input of a process with this device.
pub(super) fn first_start(device: Geometry) -> Start {
    let (incarnation, cluster, devices) = (Incarnation(1), HOME.cluster, vec![device]);
    Start { incarnation, entropy: [1; 32], cluster, node: ME, devices, queue_depth: 8, frame_limit: 1 << 20 }
}

/// The outputs of a replica that cases judge.
#[derive(Default)]
pub(super) struct ReplicaOutputs {
    pub(super) sent: Vec<Message>,
    /// The nodes that have received a message of each kind.
    pub(super) receivers: BTreeMap<Kind, PeerSet>,
    /// The frames that name an area and a window, with their receivers.
    pub(super) limits: Vec<(PeerSet, DigestFrame)>,
    pub(super) responses: Vec<(ConnectionId, Buffer)>,
    pub(super) observed: Vec<Observation>,
    pub(super) probes: Vec<Buffer>,
    pub(super) is_halted: bool,
}

pub(super) struct LoneReplica {
    pub(super) replica: Replica<HashMachine>,
    pub(super) config: Config,
    /// The machine with which each incarnation starts.
    pub(super) initial: HashMachine,
    pub(super) start: Start,
    pub(super) now: Now,
    pub(super) outputs: ReplicaOutputs,
    /// Whether the device completes no operation.
    pub(super) is_stalled: bool,
    pub(super) device: Vec<u8>,
    /// The contents of the second device, and the completions of its operations.
    pub(super) ring: Vec<u8>,
    ring_completions: Vec<Input>,
    /// The nodes whose addresses this incarnation has passed to its transport.
    connected: PeerSet,
    /// The newest version that the frames of peers state.
    pub(super) peer_version: u8,
    /// Between turns it holds only the operations in flight.
    out: Outbox,
    timers: BTreeMap<TimerId, Instant>,
}

impl LoneReplica {
    /// Formats the device of a replica that has not started.
    pub(super) fn new(config: Config, initial: HashMachine, layout: Options, origin: DeviceOrigin) -> Self {
        let geometry =
            Geometry::nvm(3 * layout.copy + 2 * layout.area + layout.segment * u64::from(layout.segments));
        let identity = Identity { origin, ..founding(HOME.cluster, HOME.group, ME) };
        let mut device = vec![0; geometry.capacity as usize];
        for (at, bytes) in format(&identity, &geometry, &layout).expect("the journal fits its device") {
            device[at as usize..][..bytes.len()].copy_from_slice(&bytes);
        }
        let replica = Replica::new(config.clone(), initial.clone()).expect("the configuration is valid");
        let (start, out, (now, outputs, timers)) =
            (first_start(geometry), Outbox::new(true), Default::default());
        LoneReplica {
            replica,
            config,
            initial,
            start,
            now,
            outputs,
            is_stalled: false,
            device,
            ring: Vec::new(),
            connected: PeerSet::EMPTY,
            ring_completions: Vec::new(),
            peer_version: NEWEST_VERSION,
            out,
            timers,
        }
    }

    /// Starts the only voter of a group, and lets it elect itself.
    pub(super) fn leading(config: Config, initial: HashMachine) -> Self {
        let mut lone = LoneReplica::new(config, initial, LARGE, DeviceOrigin::Founding);
        lone.restart();
        lone.wait(lone.config.election_max);
        lone
    }

    /// Starts a new incarnation, and lets it read its journal.
    pub(super) fn restart(&mut self) {
        self.replica = Replica::new(self.config.clone(), self.initial.clone()).expect("it was valid before");
        self.out.outputs_mut().clear();
        (self.timers, self.outputs, self.ring_completions, self.connected) = Default::default();
        self.start.incarnation.0 += 1;
        self.turn(Input::Start(self.start.clone()));
        self.settle();
    }

    /// Flips a bit in the snapshot of the current state.
    pub(super) fn damage_snapshot(&mut self) {
        let state = self.replica.machine().encode();
        let at = self.device.windows(state.len()).position(|bytes| bytes == state);
        self.device[at.expect("the snapshot is on the device")] ^= 1;
    }

    pub(super) fn status(&self) -> ReplicaStatus {
        self.replica.status().expect("the replica has no reason to halt")
    }

    pub(super) fn turn(&mut self, input: Input) {
        self.replica.turn(self.now, input, &mut self.out);
        let stays = |output: &Output| {
            matches!(output, Output::Submit { .. } | Output::Read { device: DeviceId(0), .. })
        };
        for output in self.out.outputs_mut().extract_if(.., |output| !stays(output)) {
            match output {
                Output::Send { kind: ClockFrame::KIND, .. } => {}
                Output::Send { kind: DigestFrame::KIND, to, frame, .. } => {
                    self.outputs
                        .limits
                        .push((to, DigestFrame::decode(&frame).expect("a replica sends valid frames")));
                }
                Output::Send { to, kind, frame, .. } => {
                    self.outputs.receivers.entry(kind).or_default().0 |= to.0;
                    assert!(frame.len() <= self.start.frame_limit as usize, "a frame exceeds the limit");
                    let address = Address { epoch: codec::word(&frame, HEADER - 4), ..HOME };
                    let message = Message::decode(&address, ME, kind, &frame);
                    self.outputs.sent.push(message.expect("a replica sends valid frames"));
                }
                Output::Timer { id, at } => _ = self.timers.insert(id, at.unwrap_or(Instant::FAR_FUTURE)),
                Output::Respond { connection, bytes } => self.outputs.responses.push((connection, bytes)),
                Output::Observe { kind: ObservationKind::PROBE, bytes } => self.outputs.probes.push(bytes),
                Output::Observe { kind, bytes } => {
                    self.outputs.observed.extend(Observation::decode(kind, &bytes).ok().flatten());
                }
                Output::Grant { op, .. } | Output::Revoke { op, .. } => {
                    self.ring_completions.push(Input::Completed { op, result: Completion::Done })
                }
                Output::Read { op, range, .. } => {
                    let bytes = Buffer::copy_from(&self.ring[range.at as usize..][..range.length as usize]);
                    self.ring_completions.push(Input::Completed { op, result: Completion::Data(bytes) });
                }
                Output::Peer { node, address: Some(_) } => self.connected = self.connected.with(node),
                Output::Halt { .. } => self.outputs.is_halted = true,
                _ => {}
            }
        }
        let mut added = self.replica.members().into_iter().flat_map(|members| members.addresses.keys());
        assert!(
            added.all(|node| self.connected.contains(*node)),
            "the transport lacks the address of a member"
        );
    }

    /// Ends the burst, and completes the oldest operation or continues unfinished work. Returns whether there was any.
    pub(super) fn step(&mut self) -> bool {
        self.turn(Input::EndOfBurst);
        if let Some(completion) = self.ring_completions.pop() {
            self.turn(completion);
            return true;
        }
        let completed = if self.is_stalled { None } else { self.device.complete_next(&mut self.out) };
        let Some((op, result)) = completed else {
            return self.continue_work();
        };
        self.turn(Input::Completed { op, result });
        true
    }

    /// Ends the burst, and executes the first `count` steps of the oldest write, as before a crash. With `is_reordered`,
    /// only the last of those that no barrier follows reaches the device.
    pub(super) fn execute_some_steps(&mut self, count: usize, is_reordered: bool) {
        self.turn(Input::EndOfBurst);
        if let Some(Output::Submit { chain, .. }) = self.out.outputs().first() {
            let mut steps = Vec::from_iter(chain.iter().take(count));
            let fenced = steps.iter().rposition(|step| matches!(step, Step::Barrier)).unwrap_or(0);
            if is_reordered {
                steps.drain(fenced..steps.len().saturating_sub(1));
            }
            for step in steps {
                self.device.execute_step(step).expect("memory does not fail");
            }
        }
    }

    /// Gives the replica the turn that it requested for a snapshot or for reads, and returns whether it did request one.
    pub(super) fn continue_work(&mut self) -> bool {
        self.expire(Timer::Snapshot.id(), self.now.monotonic + Duration::from_millis(1))
    }

    /// Lets a timer expire if it is due by `limit`, and returns whether it was.
    fn expire(&mut self, id: TimerId, limit: Instant) -> bool {
        let Some(&at) = self.timers.get(&id).filter(|at| **at <= limit) else { return false };
        self.timers.remove(&id);
        self.now.monotonic = self.now.monotonic.max(at);
        self.turn(Input::Timer { id });
        true
    }

    /// Runs until the replica waits for a peer, a client or a timeout.
    pub(super) fn settle(&mut self) {
        assert!((0..MAX_BURSTS).any(|_| !self.step()), "the replica never becomes idle");
    }

    /// Lets `time` pass, and all timers expire that are due by then.
    pub(super) fn wait(&mut self, time: Duration) {
        let limit = self.now.monotonic + time;
        let has_passed = (0..MAX_BURSTS).any(|_| {
            self.settle();
            let next = self.timers.iter().min_by_key(|(_, at)| **at).map(|(id, _)| *id);
            !next.is_some_and(|id| self.expire(id, limit))
        });
        assert!(has_passed, "the replica's timers let no time pass");
        self.now.monotonic = self.now.monotonic.max(limit);
    }

    /// Delivers a message of [`PEER`] in the current configuration.
    pub(super) fn receive(&mut self, message: &Message) {
        self.receive_from(PEER, message);
    }

    pub(super) fn receive_from(&mut self, from: NodeId, message: &Message) {
        let epoch = self.replica.members().map_or(0, |members| members.epoch);
        let frame = message.encode_as(&Address { epoch, ..HOME }, from, self.peer_version, &mut self.out);
        self.turn(Input::Receive { from, kind: message.kind(), group: HOME.group, frame });
    }

    /// Delivers the decided values of the next slots.
    pub(super) fn learn(&mut self, values: &[Vec<u8>]) {
        let first = self.status().decided;
        let entries = (first.0..).zip(values).map(|(slot, value)| entry(Slot(slot), value)).collect();
        self.receive(&Message::Learn(Learn { decided: first.plus(values.len() as u64), entries }));
    }

    pub(super) fn request(&mut self, group: GroupId, connection: u64, command: &DrawnRequest) {
        let DrawnRequest { verb, session, sequence, acknowledged_below, ref payload } = *command;
        let (connection, mut bytes) = (ConnectionId(connection), Vec::new());
        Request { verb, acknowledged_below, payload }.encode(&mut bytes);
        self.turn(Input::Request { group, connection, session, sequence, bytes: bytes.into() });
    }

    /// Delivers an operator's command, and returns the status of its response.
    pub(super) fn control(&mut self, text: &str) -> Option<Status> {
        let bytes = Buffer::copy_from(text.as_bytes());
        self.turn(Input::Control(ControlCommand { connection: ConnectionId(0), bytes }));
        self.take_responses(|response| response.status).pop()
    }

    /// Removes the responses so far, and returns a part of each, in the order of their connections.
    pub(super) fn take_responses<T>(&mut self, part: impl Fn(Response<'_>) -> T) -> Vec<T> {
        self.outputs.responses.shared_sort_by_key(|(connection, _)| *connection);
        let responses = self.outputs.responses.drain(..);
        responses.map(|(_, bytes)| part(Response::decode(&bytes).expect("responses are valid"))).collect()
    }
}
