//! A baseline: a minimal simulator without time. Each step delivers or drops any message,
//! fires any timer, completes any write, crashes any node or sends a request, with weights that the seed draws.

#[cfg(test)]
mod tests;

use crate::clients::{BenchRequest, BenchResponse};
use crate::subjects::SubjectNodes;
use seedfast_boundary::random::Random;
use seedfast_boundary::{
    Buffer, BufferMut, ClusterId, Completion, ConnectionId, Geometry, GroupId, Incarnation, Input, Instant,
    NodeId, Now, ObservationKind, Outbox, Output, Process, SessionId, Start, Step, TimerId, WallTime,
};
use seedfast_typed::PendingRequests;
use std::collections::BTreeMap;

pub const CAPACITY: u64 = 512 << 10;

struct NaiveWorld {
    random: Random,
    factory: SubjectNodes,
    batch: usize,
    nodes: Vec<Box<dyn Process>>,
    disks: Vec<Vec<u8>>,
    operations: Vec<(usize, Output)>,
    messages: Vec<(usize, Input)>,
    timers: Vec<(usize, TimerId)>,
    /// Each request has its value if it is a put, and the highest index that a client had seen before it.
    requests: PendingRequests<(u64, u64)>,
    seen: u64,
    indexes: BTreeMap<u64, u64>,
    lines: BTreeMap<(bool, u64), String>,
}

impl NaiveWorld {
    fn new(random: Random, factory: SubjectNodes, batch: usize) -> Self {
        let mut world = NaiveWorld {
            random,
            nodes: (0..3).map(|_| factory(batch)).collect(),
            factory,
            batch,
            disks: vec![vec![0; CAPACITY as usize]; 3],
            operations: Vec::new(),
            messages: Vec::new(),
            timers: Vec::new(),
            requests: PendingRequests::default(),
            seen: 0,
            indexes: BTreeMap::new(),
            lines: BTreeMap::new(),
        };
        (0..3).for_each(|node| world.start(node));
        world
    }

    fn request(&mut self, node: usize, request: BenchRequest, value: u64) {
        let (sequence, bytes) = self.requests.begin(&request, (value, self.seen), BufferMut::new());
        self.turn(
            node,
            Input::Request {
                group: GroupId(0),
                connection: ConnectionId(0),
                session: SessionId::NONE,
                sequence,
                bytes,
            },
        );
    }

    fn start(&mut self, node: usize) {
        self.operations.retain(|operation| operation.0 != node);
        self.timers.retain(|timer| timer.0 != node);
        self.nodes[node] = (self.factory)(self.batch);
        let input = start_input(NodeId(node as u8), &mut self.random);
        self.turn(node, input);
    }

    fn turn(&mut self, node: usize, input: Input) {
        let (now, mut out) = (Now { monotonic: Instant::ZERO, wall: WallTime(0) }, Outbox::new(true));
        self.nodes[node].turn(now, input, &mut out);
        self.nodes[node].turn(now, Input::EndOfBurst, &mut out);
        for output in std::mem::take(out.outputs_mut()) {
            match output {
                Output::Send { to, kind, group, frame } => self.messages.extend(to.iter().map(|to| {
                    (
                        to.0.into(),
                        Input::Receive { from: NodeId(node as u8), kind, group, frame: frame.clone() },
                    )
                })),
                Output::Timer { id, .. } if !self.timers.contains(&(node, id)) => {
                    self.timers.push((node, id))
                }
                Output::Submit { .. } | Output::Read { .. } => self.operations.push((node, output)),
                Output::Observe { kind: ObservationKind::LOG, bytes } => {
                    self.judge(std::str::from_utf8(&bytes).expect("text"))
                }
                Output::Respond { bytes, .. } => match self.requests.finish(&bytes) {
                    Some(((value, _), BenchResponse::Written)) => {
                        self.seen = self.seen.max(self.indexes[&value])
                    }
                    Some(((_, before), BenchResponse::Value(value))) => {
                        let index = value.map_or(0, |value| self.indexes[&value]);
                        assert!(index >= before, "a read is stale");
                        self.seen = self.seen.max(index);
                    }
                    _ => {}
                },
                _ => {}
            }
        }
    }

    fn judge(&mut self, line: &str) {
        let number = line.rsplit(' ').next().and_then(|word| word.parse().ok()).expect("a number");
        let first = self.lines.entry((line.starts_with("applies"), number)).or_insert_with(|| line.into());
        assert!(first == line, "{line:?} follows {first:?}");
        if let Some((value, _)) = line.strip_prefix("applies Some((0, ").and_then(|rest| rest.split_once(')'))
        {
            self.indexes.insert(value.parse().expect("a value"), number);
        }
    }

    fn complete(&mut self, node: usize, operation: Output) {
        let input = execute(operation, &mut self.disks[node]);
        self.turn(node, input);
    }
}

/// Returns the first input of an incarnation.
pub fn start_input(node: NodeId, random: &mut Random) -> Input {
    Input::Start(Start {
        incarnation: Incarnation(1),
        entropy: std::array::from_fn(|_| random.next() as u8),
        cluster: ClusterId(1),
        node,
        devices: vec![Geometry::disk(CAPACITY)],
        queue_depth: 8,
        frame_limit: 1 << 20,
    })
}

/// Executes a storage operation atomically, and returns its completion.
pub fn execute(operation: Output, disk: &mut [u8]) -> Input {
    let (op, result) = match operation {
        Output::Read { op, range, .. } => {
            (op, Completion::Data(Buffer::copy_from(&disk[range.at as usize..][..range.length as usize])))
        }
        Output::Submit { op, chain, .. } => {
            for step in chain {
                if let Step::Write { at, buffer } = step {
                    disk[at as usize..][..buffer.len()].copy_from_slice(&buffer);
                }
            }
            (op, Completion::Done)
        }
        _ => unreachable!(),
    };
    Input::Completed { op, result }
}

fn take<T>(from: &mut Vec<T>, random: &mut Random) -> Option<T> {
    (!from.is_empty()).then(|| from.swap_remove(random.below(from.len() as u64) as usize))
}

/// Runs one seed, and panics at a violation of safety.
pub fn run(seed: u64, factory: SubjectNodes) {
    let mut random = Random::from_seed(seed);
    let batch = 1 + random.below(8) as usize;
    let weights = [
        100,
        random.below(30),
        1 + random.below(10),
        5 + random.below(60),
        random.below(3),
        1 + random.below(15),
    ];
    let mut world = NaiveWorld::new(random, factory, batch);
    for step in 1..3000 {
        let mut ticket = world.random.below(weights.iter().sum());
        let kind =
            weights.iter().position(|weight| ticket.checked_sub(*weight).map(|rest| ticket = rest).is_none());
        let node = world.random.below(3) as usize;
        match kind.expect("a kind") {
            0 => _ = take(&mut world.messages, &mut world.random).map(|(to, input)| world.turn(to, input)),
            1 => _ = take(&mut world.messages, &mut world.random),
            2 => {
                _ = take(&mut world.timers, &mut world.random)
                    .map(|(node, id)| world.turn(node, Input::Timer { id }))
            }
            3 => {
                _ = take(&mut world.operations, &mut world.random)
                    .map(|(node, operation)| world.complete(node, operation))
            }
            4 => world.start(node),
            _ => {
                let request = if world.random.below(100) < 40 {
                    BenchRequest::Put(0, step)
                } else {
                    BenchRequest::Get(0)
                };
                world.request(node, request, step);
            }
        }
    }
}
