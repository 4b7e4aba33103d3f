//! A snapshot over a device that executes its operations in any order, and the format of the messages.

use super::snapshot::{DeviceSnapshot, SnapshotFailure};
use super::wire::{BACK_UP, BackupReply, BackupRequest, DirectoryAtCut, DirectoryFiles};
use super::{DeviceChunk, SnapshotControl, SnapshotDevice, SnapshotLimits};
use seedfast_boundary::random::Random;
use seedfast_boundary::storage::Chain;
use seedfast_boundary::{
    Completion, Durability, Duration, Failure, Geometry, Incarnation, Input, OperationId, Outbox, Range, Step,
};
use seedfast_runtime::runtime::Device;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

/// The last chunk is shorter than the others.
const CAPACITY: u64 = 20 * 64 + 8;
const LIMITS: SnapshotLimits = SnapshotLimits { chunk: 64, spill: 128, memory: usize::MAX };

#[derive(Default)]
struct ShuffledMedium {
    bytes: Vec<u8>,
    /// A read has no steps.
    in_flight: Vec<(OperationId, Chain, Option<Range>)>,
    completed: Vec<Input>,
    is_unreadable: bool,
}

#[derive(Clone)]
struct ShuffledDevice(Rc<RefCell<ShuffledMedium>>);

impl Device for ShuffledDevice {
    fn geometry(&self) -> Geometry {
        Geometry::nvm(CAPACITY)
    }

    fn queue_depth(&self) -> u32 {
        64
    }

    fn submit(&mut self, op: OperationId, chain: Chain, _: Durability) {
        self.0.borrow_mut().in_flight.push((op, chain, None));
    }

    fn read(&mut self, op: OperationId, range: Range) {
        self.0.borrow_mut().in_flight.push((op, Vec::new(), Some(range)));
    }

    fn poll_completed(&mut self, _: &mut Context<'_>, into: &mut Vec<Input>, _: usize) -> Poll<()> {
        let completed = &mut self.0.borrow_mut().completed;
        if completed.is_empty() {
            return Poll::Pending;
        }
        into.append(completed);
        Poll::Ready(())
    }

    fn reclaim(&mut self, _: &mut Outbox) {}
}

/// A process that writes at random places.
struct RandomWriter {
    random: Random,
    medium: Rc<RefCell<ShuffledMedium>>,
    control: Rc<SnapshotControl>,
    device: SnapshotDevice<ShuffledDevice>,
    /// The contents once all submitted writes have completed.
    submitted: Vec<u8>,
    writes: u32,
    pending: BTreeMap<u32, std::ops::Range<usize>>,
}

impl RandomWriter {
    fn new(seed: u8, limits: SnapshotLimits) -> Self {
        let submitted = vec![1; CAPACITY as usize];
        let medium = Rc::new(RefCell::new(ShuffledMedium { bytes: submitted.clone(), ..Default::default() }));
        let control = SnapshotControl::new(CAPACITY, limits);
        let device = SnapshotDevice::new(ShuffledDevice(medium.clone()), control.clone());
        let random = Random::new(&[seed; 32]);
        RandomWriter { random, medium, control, device, submitted, writes: 0, pending: BTreeMap::new() }
    }

    fn write(&mut self) {
        let at = 8 * self.random.below(CAPACITY / 8) as usize;
        let range = at..(at + 8 + 8 * self.random.below(20) as usize).min(CAPACITY as usize);
        if self.pending.values().any(|other| other.start < range.end && range.start < other.end) {
            return;
        }
        self.writes += 1;
        self.submitted[range.clone()].fill(if self.writes.is_multiple_of(3) { 0 } else { self.writes as u8 });
        let write = Step::Write { at: at as u64, buffer: self.submitted[range.clone()].to_vec().into() };
        self.pending.insert(self.writes, range);
        let op = OperationId { incarnation: Incarnation(1), number: self.writes };
        self.device.submit(op, vec![write], Durability::Durable);
    }

    /// Completes any one operation in flight, and polls the device.
    fn complete(&mut self) {
        let mut medium = self.medium.borrow_mut();
        if let count @ 1.. = medium.in_flight.len() {
            let (op, chain, read) = medium.in_flight.remove(self.random.below(count as u64) as usize);
            if let [Step::Write { at, buffer }] = &chain[..] {
                medium.bytes[*at as usize..][..buffer.len()].copy_from_slice(buffer);
            }
            let result = match read {
                None => Completion::Done,
                Some(_) if medium.is_unreadable => Completion::Failed(Failure::Media),
                Some(Range { at, length }) => {
                    Completion::Data(medium.bytes[at as usize..][..length as usize].to_vec().into())
                }
            };
            medium.completed.push(Input::Completed { op, result });
        }
        drop(medium);
        let mut inputs = Vec::new();
        let _ = self.device.poll_completed(&mut Context::from_waker(Waker::noop()), &mut inputs, usize::MAX);
        for input in inputs {
            assert!(
                matches!(input, Input::Completed { op, .. } if self.pending.remove(&op.number).is_some())
            );
        }
    }

    fn run(&mut self, steps: u64) {
        for _ in 0..steps {
            if self.random.below(2) == 0 { self.write() } else { self.complete() }
        }
    }

    /// Checks that all writes complete without any help of a snapshot's reader.
    fn settle(&mut self) {
        (0..200).for_each(|_| self.complete());
        assert!(self.pending.is_empty() && self.medium.borrow().bytes == self.submitted);
    }

    fn copy(&mut self, snapshot: &DeviceSnapshot) -> Result<Vec<u8>, SnapshotFailure> {
        let cx = Context::from_waker(Waker::noop());
        let mut chunks = Vec::new();
        while (chunks.len() as u64) < snapshot.chunks() {
            self.run(5);
            if let Poll::Ready(excess) = snapshot.poll_excess(&cx) {
                chunks.extend(excess?);
            }
            if let Poll::Ready(chunk) = snapshot.poll_chunk(&cx) {
                chunks.push(chunk?);
            }
        }
        let mut image = vec![0; CAPACITY as usize];
        for DeviceChunk { at, bytes } in chunks {
            image[at as usize..][..bytes.len()].copy_from_slice(&bytes);
        }
        Ok(image)
    }
}

#[test]
fn a_snapshot_has_exactly_the_writes_before_its_cut() {
    for seed in 0..100 {
        let mut writer = RandomWriter::new(seed, LIMITS);
        writer.run(40);
        // An abandoned snapshot leaves reads in flight, and writes that it holds.
        let abandoned = writer.control.cut();
        writer.run(u64::from(seed) % 40);
        drop(abandoned);
        let at_cut = writer.submitted.clone();
        let snapshot = writer.control.cut();
        assert_eq!(writer.copy(&snapshot), Ok(at_cut), "seed {seed}");
        writer.settle();
    }
}

#[test]
fn writes_wait_neither_for_the_reader_nor_for_a_snapshot_that_has_failed() {
    let small = SnapshotLimits { memory: 256, ..LIMITS };
    for (limits, is_unreadable) in [(LIMITS, false), (small, false), (LIMITS, true)] {
        let mut writer = RandomWriter::new(1, limits);
        writer.medium.borrow_mut().is_unreadable = is_unreadable;
        let at_cut = writer.submitted.clone();
        let snapshot = writer.control.cut();
        writer.run(500);
        writer.settle();
        match writer.copy(&snapshot) {
            Ok(image) => assert!(image == at_cut && limits.memory == usize::MAX && !is_unreadable),
            Err(SnapshotFailure::OutOfMemory) => assert_eq!(limits.memory, small.memory),
            Err(SnapshotFailure::Unreadable(_)) => assert!(is_unreadable),
        }
    }
}

#[test]
fn format_1_is_pinned_and_every_flipped_bit_is_refused() {
    let requests =
        [BackupRequest::Pause(Duration::from_millis(100)), BackupRequest::Resume, BackupRequest::Copy];
    let files =
        DirectoryFiles { identity: "i".into(), types: "t".into(), settings: "s".into(), incarnation: 3 };
    let directory = DirectoryAtCut {
        size: 1 << 20,
        chunks: 4,
        is_used: true,
        record: "r".into(),
        book: "b".into(),
        files,
    };
    let replies = [
        BackupReply::Ready,
        BackupReply::Paused,
        BackupReply::Resumed,
        BackupReply::Expired,
        BackupReply::Directory(Box::new(directory)),
        BackupReply::Chunk(DeviceChunk { at: 1 << 18, bytes: vec![1, 2, 3] }),
        BackupReply::Refused("no".into()),
    ];
    let mut messages = vec![BACK_UP.to_vec()];
    for request in requests {
        assert_eq!(BackupRequest::decode(&request.encode()), Ok(request));
        messages.push(request.encode());
    }
    for reply in replies {
        assert_eq!(BackupReply::decode(&reply.encode()).as_ref(), Ok(&reply));
        messages.push(reply.encode());
    }
    for message in &messages {
        for bit in 0..8 * message.len() {
            let mut flipped = message.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(BackupRequest::decode(&flipped).is_err() && BackupReply::decode(&flipped).is_err());
        }
    }
    let line =
        |message: &Vec<u8>| message.iter().map(|byte| format!("{byte:02x}")).collect::<String>() + "\n";
    let text: String = messages.iter().map(line).collect();
    assert_eq!(text, include_str!("../../../../../protocol/tests/fixtures/backup-1"));
}
