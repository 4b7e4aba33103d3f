//! Several groups in one process, each a stub that emits drawn outputs. Every input has to reach the group that it
//! concerns and no other, and the groups have to share the device as `crates/boundary/src/lib.rs` states.

use super::driver::{PEER, first_start};
use super::{CaseVerdict, EdgeDraws, same};
use seedfast_core::groups::{Groups, MAX_GROUPS, addressed};
use seedfast_core::process::Room;
use seedfast_core::random::Random;
use seedfast_core::{
    Buffer, Completion, ConnectionId, ControlCommand, DeviceId, Durability, Failure, Geometry, GroupId,
    Incarnation, Input, Kind, NodeId, Now, ObservationKind, OperationId, Outbox, Output, Process, Range,
    Start, Step, TimerId,
};
use seedfast_sim::{BTreeMap, BTreeSet};
use std::cell::RefCell;
use std::mem::take;
use std::rc::Rc;

/// The id of the first group.
const FIRST: u32 = 3;

#[derive(Default)]
struct StubTraffic {
    /// The inputs so far, each with the index of its group.
    inputs: Vec<(usize, Input)>,
    /// The output of the next turn.
    output: Option<Output>,
}

struct StubGroup(usize, Rc<RefCell<StubTraffic>>);

impl Process for StubGroup {
    fn turn(&mut self, _: Now, input: Input, out: &mut Outbox) {
        let mut traffic = self.1.borrow_mut();
        traffic.inputs.push((self.0, input));
        out.outputs_mut().extend(traffic.output.take());
    }

    fn room(&self, _: GroupId) -> Room {
        Room { requests: self.0, ..Room::ANY }
    }
}

/// The index of a group, and the id that it gave to an operation.
type StubOperation = (usize, OperationId);

struct GroupsCase {
    groups: Groups<StubGroup>,
    traffic: Rc<RefCell<StubTraffic>>,
    /// Bytes of the device for each group.
    share: u64,
    /// The groups that had an input in this burst.
    active: BTreeSet<usize>,
    in_flight: BTreeMap<OperationId, Vec<StubOperation>>,
    syncing: Option<OperationId>,
    /// The chains with a sync that the device has not received, with their offsets on it.
    waiting: Vec<(StubOperation, Vec<Step>, Durability)>,
}

fn control(text: &str) -> Input {
    Input::Control(ControlCommand { connection: ConnectionId(1), bytes: Buffer::copy_from(text.as_bytes()) })
}

fn only_writes(chain: &[Step]) -> bool {
    chain.iter().all(|step| matches!(step, Step::Write { .. }))
}

pub(super) fn test(random: &mut Random) -> CaseVerdict {
    let count = random.pick(&[2, 3, 4, MAX_GROUPS]);
    let (mut case, mut removers) = (GroupsCase::new(count), BTreeSet::new());
    case.start(random, count)?;
    for number in 0..100 {
        let index = random.below(count as u64) as usize;
        match random.below(12) {
            0 => case.route(random.pick(&[FIRST - 1, FIRST + index as u32, FIRST + count as u32]), count)?,
            1 => {
                let input = random
                    .pick(&[Input::Writable { peer: PEER }, Input::Closed { connection: ConnectionId(1) }]);
                case.deliver(input.clone(), (0..count).map(|index| (index, input.clone())))?;
            }
            2 => {
                let own = TimerId(random.pick(&[0, 1, 255]));
                let outputs = case.emit(index, Output::Timer { id: own, at: Some(Now::default().monotonic) });
                let [Output::Timer { id, at: Some(_) }] = outputs[..] else {
                    return same("the outputs for a timer", Some(outputs), None);
                };
                case.deliver(Input::Timer { id }, [(index, Input::Timer { id: own })])?;
                let outputs = case.emit(index, Output::Timer { id: own, at: None });
                same("the outputs for a cancelled timer", outputs, vec![Output::Timer { id, at: None }])?;
            }
            3 => {
                let addition = Output::Peer { node: NodeId(9), address: Some(vec![number as u8].into()) };
                same("the outputs for an added peer", case.emit(index, addition.clone()), vec![addition])?;
                let removal = Output::Peer { node: PEER, address: None };
                removers.insert(index);
                let expected = Vec::from_iter((removers.len() == count).then(|| removal.clone()));
                same("the outputs for a removed peer", case.emit(index, removal), expected)?;
            }
            4 => {
                let observation =
                    |bytes: Vec<u8>| Output::Observe { kind: ObservationKind(1), bytes: bytes.into() };
                same(
                    "an observation",
                    case.emit(index, observation(vec![9])),
                    vec![observation(vec![index as u8, 9])],
                )?;
            }
            5 | 6 => case.end_burst()?,
            7 | 8 => case.complete(random)?,
            _ => case.submit(random, (index, OperationId { incarnation: Incarnation(1), number }))?,
        }
    }
    let halt = |why: &str| Output::Halt { why: Buffer::copy_from(why.as_bytes()) };
    same("a halt", case.emit(1, halt("no")), vec![halt(&format!("group {}: no", FIRST + 1))])?;
    case.deliver(control("drain"), [])?;
    case.deliver(Input::EndOfBurst, [])
}

impl GroupsCase {
    fn new(count: usize) -> Self {
        let (traffic, active, in_flight, waiting) = Default::default();
        let groups = Groups::new(
            GroupId(FIRST),
            (0..count).map(|index| StubGroup(index, Rc::clone(&traffic))).collect(),
        );
        GroupsCase { groups, traffic, share: 0, active, in_flight, syncing: None, waiting }
    }

    /// Runs one turn, and returns the inputs of the groups and the outputs other than probes.
    fn turn(&mut self, input: Input) -> (Vec<(usize, Input)>, Vec<Output>) {
        let mut out = Outbox::new(true);
        self.groups.turn(Now::default(), input, &mut out);
        let inputs = take(&mut self.traffic.borrow_mut().inputs);
        self.active.extend(inputs.iter().map(|(index, _)| *index));
        out.outputs_mut()
            .retain(|output| !matches!(output, Output::Observe { kind: ObservationKind::PROBE, .. }));
        (inputs, take(out.outputs_mut()))
    }

    /// Checks that `input` causes the expected inputs of groups, and no output.
    fn deliver(&mut self, input: Input, expected: impl IntoIterator<Item = (usize, Input)>) -> CaseVerdict {
        let found = self.turn(input.clone());
        same(format_args!("the effects of {input:?}"), found, (expected.into_iter().collect(), Vec::new()))
    }

    /// Makes a group emit `output`, and returns the outputs of the process.
    fn emit(&mut self, index: usize, output: Output) -> Vec<Output> {
        self.traffic.borrow_mut().output = Some(output);
        self.turn(control(&addressed(GroupId(FIRST + index as u32), "emit"))).1
    }

    fn start(&mut self, random: &mut Random, count: usize) -> CaseVerdict {
        let (atomic, alignment, unit) = random.pick(&[(8, 8, 64), (512, 4096, 4096), (4096, 512, 4096)]);
        self.share = unit * (1 + random.below(9));
        let capacity = self.share * count as u64 + random.below(unit * count as u64);
        let device = Geometry { atomic, alignment, ..Geometry::disk(capacity) };
        let start = Start { queue_depth: random.pick(&[1, 8, 64]), ..first_start(device) };
        let mut entropies = BTreeSet::new();
        for (_, input) in self.turn(Input::Start(start.clone())).0 {
            let Input::Start(found) = input else { continue };
            let devices = vec![Geometry { capacity: self.share, ..device }];
            let (entropy, queue_depth) = (found.entropy, (start.queue_depth / count as u32).max(1));
            entropies.insert(entropy);
            same("the start of a group", found, Start { entropy, devices, queue_depth, ..start })?;
        }
        same("the number of different entropies", entropies.len(), count)
    }

    /// Sends inputs for a group that may not exist. The first group receives those, so that it refuses them.
    fn route(&mut self, id: u32, count: usize) -> CaseVerdict {
        let (group, index) = (GroupId(id), (FIRST..).take(count).position(|known| known == id));
        same("the room of a group", self.groups.room(group).requests, index.unwrap_or(usize::MAX))?;
        let frame = Input::Receive { from: PEER, kind: Kind(1), group, frame: Buffer::new() };
        self.deliver(frame.clone(), [(index.unwrap_or(0), frame)])?;
        let command = control(&addressed(group, "priority 1"));
        self.deliver(command.clone(), [index.map_or((0, command), |index| (index, control("priority 1")))])
    }

    fn submit(&mut self, random: &mut Random, owner: StubOperation) -> CaseVerdict {
        let ((index, op), device) = (owner, DeviceId(0));
        let at = random.pick(&[0, self.share - 8]);
        let (own, shared) =
            (Range { at, length: 8 }, Range { at: index as u64 * self.share + at, length: 8 });
        if random.one_in(6) {
            let outputs = self.emit(index, Output::Read { op, device, range: own });
            return self.begin(outputs, vec![owner], |op| Output::Read { op, device, range: shared });
        }
        let (last, durability) =
            (random.below(7) as usize, random.pick(&[Durability::Visible, Durability::Durable]));
        let is_empty = durability == Durability::Durable && random.one_in(5);
        let [own, chain] = [own, shared].map(|range| {
            let mut chain = vec![Step::Write { at: range.at, buffer: vec![op.number as u8; 8].into() }];
            chain.extend([Step::Barrier, Step::Drain, Step::Persist(range)].get(last).cloned());
            if is_empty { Vec::new() } else { chain }
        });
        let outputs = self.emit(index, Output::Submit { op, device, chain: own, durability });
        if durability == Durability::Visible && only_writes(&chain) {
            return self.begin(outputs, vec![owner], |op| Output::Submit { op, device, chain, durability });
        }
        self.waiting.push((owner, chain, durability));
        same("the outputs for a sync within a burst", outputs, Vec::new())
    }

    /// Checks that `outputs` are the expected operation under an unused id, and records it.
    fn begin(
        &mut self,
        outputs: Vec<Output>,
        owners: Vec<StubOperation>,
        expected: impl FnOnce(OperationId) -> Output,
    ) -> CaseVerdict {
        let number = match outputs[..] {
            [Output::Submit { op, .. } | Output::Read { op, .. }] => op.number,
            _ => 0,
        };
        let op = OperationId { incarnation: Incarnation(1), number };
        same("the operations of the device", outputs, vec![expected(op)])?;
        same("the operations in flight under the same id", self.in_flight.insert(op, owners), None)
    }

    fn end_burst(&mut self) -> CaseVerdict {
        let expected = self.active.iter().map(|index| (*index, Input::EndOfBurst)).collect();
        let (inputs, outputs) = self.turn(Input::EndOfBurst);
        self.active.clear();
        same("the groups whose burst ends", inputs, expected)?;
        if self.syncing.is_some() || self.waiting.is_empty() {
            return same("the outputs at the end of a burst", outputs, Vec::new());
        }
        let (oldest, mut chain, durability) = self.waiting.remove(0);
        let (mut owners, is_shared) = (vec![oldest], durability == Durability::Durable);
        for (owner, writes, _) in self.waiting.extract_if(.., |(_, chain, _)| is_shared && only_writes(chain))
        {
            owners.push(owner);
            chain.extend(writes);
        }
        if let [Output::Submit { op, .. }] = outputs[..] {
            self.syncing = Some(op);
        }
        self.begin(outputs, owners, |op| Output::Submit { op, device: DeviceId(0), chain, durability })
    }

    /// Completes any operation. All groups with a part in it receive its result.
    fn complete(&mut self, random: &mut Random) -> CaseVerdict {
        let Some(&op) = self.in_flight.keys().nth(random.below(self.in_flight.len() as u64) as usize) else {
            return Ok(());
        };
        let result = random.pick(&[Completion::Done, Completion::Failed(Failure::Device)]);
        let completed = |op| Input::Completed { op, result: result.clone() };
        self.syncing.take_if(|syncing| *syncing == op);
        let owners = self.in_flight.remove(&op).unwrap_or_default();
        self.deliver(completed(op), owners.into_iter().map(|(index, op)| (index, completed(op))))
    }
}
