//! Test processes whose behaviour is a closure, and a scene that records their reports.

use seedfast_boundary::{
    Buffer, DeviceId, Durability, Geometry, GroupId, Incarnation, Input, Instant, Kind, NodeId, Now,
    ObservationKind, OperationId, Outbox, PeerSet, Process, Range, Start, Step, TimerId,
};
use seedfast_sim::*;
use std::rc::Rc;

/// A process's behaviour: its node, the time, the input, the outbox.
pub(crate) trait Behaviour: Fn(&mut Toy, Now, Input, &mut Outbox) + 'static {}

impl<F: Fn(&mut Toy, Now, Input, &mut Outbox) + 'static> Behaviour for F {}

pub(crate) struct Toy {
    pub(crate) node: NodeId,
    pub(crate) incarnation: Incarnation,
    pub(crate) count: u64,
    behaviour: Rc<dyn Behaviour>,
}

impl Process for Toy {
    fn turn(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if let Input::Start(Start { incarnation, .. }) = &input {
            self.incarnation = *incarnation;
        }
        self.behaviour.clone()(self, now, input, out);
    }
}

impl Toy {
    pub(crate) fn op(&self, number: u32) -> OperationId {
        OperationId { incarnation: self.incarnation, number }
    }

    /// Sends `bytes` to one node.
    pub(crate) fn send(&self, out: &mut Outbox, to: u8, bytes: &[u8]) {
        let mut frame = out.buffer();
        frame.extend_from_slice(bytes);
        out.send(PeerSet::one(NodeId(to)), Kind(1), GroupId(0), frame.freeze());
    }

    /// Sets timer 0 to `after` nanoseconds from now.
    pub(crate) fn wake(&self, out: &mut Outbox, now: Now, after: u64) {
        out.timer(TimerId(0), Some(now.monotonic + seedfast_boundary::Duration::from_nanos(after)));
    }

    /// Writes one byte repeated over whole sectors.
    pub(crate) fn write(
        &self,
        out: &mut Outbox,
        number: u32,
        sector: u64,
        sectors: usize,
        byte: u8,
        how: Durability,
    ) {
        self.submit(out, number, &[filled(sector * 512, sectors * 512, byte)], how);
    }

    /// Submits one chain to the first device.
    pub(crate) fn submit(&self, out: &mut Outbox, number: u32, steps: &[Step], how: Durability) {
        out.submit(self.op(number), DeviceId(0), steps.to_vec(), how);
    }

    /// Reads `length` bytes of the first device.
    pub(crate) fn read(&self, out: &mut Outbox, number: u32, at: u64, length: u64) {
        out.read(self.op(number), DeviceId(0), Range { at, length });
    }

    /// Reports bytes to the scene, as an observation.
    pub(crate) fn report(&self, out: &mut Outbox, bytes: &[u8]) {
        out.observe(ObservationKind(1), |to| to.extend_from_slice(bytes));
    }
}

/// A write of one byte, repeated `length` times.
pub(crate) fn filled(at: u64, length: usize, byte: u8) -> Step {
    Step::Write { at, buffer: Buffer::copy_from(&vec![byte; length]) }
}

/// The byte that each atomic unit of `bytes` consists of; a unit must never be torn.
pub(crate) fn unit_bytes(bytes: &[u8], unit: usize) -> Vec<u8> {
    assert!(bytes.chunks(unit).all(|unit| unit.iter().all(|byte| *byte == unit[0])), "a torn unit");
    bytes.iter().step_by(unit).copied().collect()
}

/// A report that the scene received: its time, the node, the incarnation, and the bytes.
pub(crate) type Report = (u64, u8, u32, Vec<u8>);

pub(crate) struct Stage {
    pub(crate) behaviour: Rc<dyn Behaviour>,
    /// The devices of each node.
    pub(crate) devices: Formatted,
    /// The contents of a device that replaces a lost one.
    pub(crate) replacement: Vec<(u64, Vec<u8>)>,
    pub(crate) may_damage: fn(&Damage<'_>) -> bool,
    pub(crate) reports: Vec<Report>,
    pub(crate) focus: Option<NodeId>,
    pub(crate) client: fn(u64, ClientInput, &mut dyn ClientOutbox),
    pub(crate) client_inputs: Vec<(u64, ClientInput)>,
    pub(crate) lifecycle: Vec<(u64, u8, u32, bool)>,
    pub(crate) healed: Option<u64>,
    pub(crate) impaired: Vec<(u64, bool)>,
}

impl Stage {
    pub(crate) fn new(behaviour: impl Behaviour) -> Self {
        Stage {
            behaviour: Rc::new(behaviour),
            devices: vec![],
            replacement: vec![],
            may_damage: |_| true,
            reports: vec![],
            focus: None,
            client: |_, _, _| (),
            client_inputs: vec![],
            lifecycle: vec![],
            healed: None,
            impaired: vec![],
        }
    }

    pub(crate) fn with_device(geometry: Geometry, behaviour: impl Behaviour) -> Self {
        Stage { devices: vec![(geometry, vec![])], ..Stage::new(behaviour) }
    }

    pub(crate) fn with_disk(behaviour: impl Behaviour) -> Self {
        Stage::with_device(Geometry::disk(1 << 20), behaviour)
    }

    /// The reports of `node`, each with its time.
    pub(crate) fn reports_of(&self, node: u8) -> Vec<(u64, Vec<u8>)> {
        let reports = self.reports.iter().filter(|report| report.1 == node);
        reports.map(|report| (report.0, report.3.clone())).collect()
    }

    /// The reports of `node`, without their times.
    pub(crate) fn bytes_of(&self, node: u8) -> Vec<Vec<u8>> {
        self.reports_of(node).into_iter().map(|report| report.1).collect()
    }
}

impl Scene for Stage {
    fn process(&mut self, node: NodeId) -> Box<dyn Process> {
        Box::new(Toy { node, incarnation: Incarnation(0), count: 0, behaviour: self.behaviour.clone() })
    }

    fn devices(&mut self, _node: NodeId) -> Formatted {
        self.devices.clone()
    }

    fn replacement_devices(&mut self, _node: NodeId, lost: &[Geometry]) -> Formatted {
        lost.iter().map(|geometry| (*geometry, self.replacement.clone())).collect()
    }

    fn may_damage(&self, damage: &Damage<'_>) -> bool {
        (self.may_damage)(damage)
    }

    fn client(&mut self, _client: ClientId, now: Instant, input: ClientInput, out: &mut dyn ClientOutbox) {
        self.client_inputs.push((now.as_nanos(), input.clone()));
        (self.client)(now.as_nanos(), input, out);
    }

    fn observe(&mut self, seen: Seen<'_>) -> Result<(), Violation> {
        self.reports.push((seen.at.as_nanos(), seen.node.0, seen.incarnation.0, seen.bytes.to_vec()));
        Ok(())
    }

    fn lifecycle(&mut self, at: Instant, node: NodeId, incarnation: Incarnation, up: bool) {
        self.lifecycle.push((at.as_nanos(), node.0, incarnation.0, up));
    }

    fn healed(&mut self, at: Instant) {
        self.healed = Some(at.as_nanos());
    }

    fn impaired(&mut self, at: Instant, _: NodeId, is: bool) {
        self.impaired.push((at.as_nanos(), is));
    }

    fn focus(&self) -> Option<NodeId> {
        self.focus
    }
}

/// One millisecond.
pub(crate) const MS: u64 = 1_000_000;

/// `nodes` nodes, links of exactly one millisecond, the end at one second.
pub(crate) fn calm(nodes: u8) -> Schedule {
    Schedule {
        nodes,
        end: 1_000 * MS,
        network: Network { latency_min: MS, latency_max: MS, ..Network::default() },
        disk: Disk { write_min: MS, write_max: 2 * MS, sync_min: MS, sync_max: 2 * MS, ..Disk::default() },
        ..Schedule::default()
    }
}

/// `schedule` with one more fault.
pub(crate) fn with(mut schedule: Schedule, at: u64, fault: Fault) -> Schedule {
    schedule.faults.push(Timed { at, fault });
    schedule
}

/// A crash of `node`.
pub(crate) fn crash(node: u8, loss: Loss, cut: Cut, restart_after: Option<u64>) -> Fault {
    Fault::Crash { target: Target::Node(node), loss, cut, restart_after }
}

/// A crash of node 0 between two turns, and its restart a millisecond later.
pub(crate) fn restart(loss: Loss) -> Fault {
    crash(0, loss, Cut::Now, Some(MS))
}

/// Runs a seed in a new world.
pub(crate) fn run(seed: u64, schedule: &Schedule, stage: &mut Stage) -> Outcome {
    World::new().run(seed, schedule, stage, &mut NoTrace)
}

/// Runs seed 1 with nodes that have no device.
pub(crate) fn simulate(schedule: &Schedule, behaviour: impl Behaviour) -> (Stage, Outcome) {
    let mut stage = Stage::new(behaviour);
    let outcome = run(1, schedule, &mut stage);
    (stage, outcome)
}

/// How often an effect was counted.
pub(crate) fn count(outcome: &Outcome, effect: Effect) -> u64 {
    outcome.effects.get(effect.name()).copied().unwrap_or_default()
}

/// A beacon: node 0 sends its counter to node 1 every ten milliseconds; node 1 reports what it receives.
pub(crate) fn beacon(toy: &mut Toy, now: Now, input: Input, out: &mut Outbox) {
    match input {
        Input::Start(_) | Input::Timer { .. } if toy.node.0 == 0 => {
            let counter = toy.count.to_le_bytes();
            toy.count += 1;
            toy.send(out, 1, &counter);
            toy.wake(out, now, 10 * MS);
        }
        Input::Receive { frame, .. } => toy.report(out, &frame),
        _ => {}
    }
}
