//! Copy-before-write around the device of a process.
//!
//! After a cut, the operations of the process are held in order. Once all earlier ones have completed, the device has the
//! contents of the cut, and each held one continues as soon as the chunks that it overwrites have been read. So the process
//! waits only for its own device, and sees nothing but a later completion.

use super::snapshot::SnapshotControl;
use seedfast_boundary::storage::Chain;
use seedfast_boundary::{Durability, Geometry, Incarnation, Input, OperationId, Outbox, Range, Step};
use seedfast_runtime::runtime::{Device, remember};
use std::collections::VecDeque;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

/// The incarnation in the ids of a snapshot's reads, whose numbers are the indices of their chunks. No process reaches it.
const SNAPSHOT_READS: Incarnation = Incarnation(u32::MAX);

/// A device of which snapshots can be taken. Without a snapshot, it only counts the operations in flight.
pub struct SnapshotDevice<D> {
    device: D,
    control: Rc<SnapshotControl>,
    /// The number of the cut to which the other fields refer.
    cut: u64,
    /// Whether all operations from before that cut have completed.
    is_drained: bool,
    in_flight: usize,
    held: VecDeque<HeldOperation>,
}

enum HeldOperation {
    Submit(OperationId, Chain, Durability),
    Read(OperationId, Range),
}

impl HeldOperation {
    fn writes(&self) -> impl Iterator<Item = Range> {
        let steps = match self {
            HeldOperation::Submit(_, chain, _) => &chain[..],
            HeldOperation::Read(..) => &[],
        };
        steps.iter().filter_map(|step| match step {
            Step::Write { at, buffer } => Some(Range { at: *at, length: buffer.len() as u64 }),
            Step::Barrier | Step::Drain | Step::Persist(_) => None,
        })
    }
}

impl<D: Device> SnapshotDevice<D> {
    /// Wraps a device that has no operation in flight.
    pub fn new(device: D, control: Rc<SnapshotControl>) -> Self {
        SnapshotDevice { device, control, cut: 0, is_drained: false, in_flight: 0, held: VecDeque::new() }
    }

    fn begin(&mut self, operation: HeldOperation) {
        self.control.is_used.set(true);
        if self.held.is_empty() && self.control.state.borrow().is_none() {
            return self.pass_on(operation);
        }
        self.note_cut();
        self.held.push_back(operation);
        self.advance();
    }

    fn pass_on(&mut self, operation: HeldOperation) {
        self.in_flight += 1;
        match operation {
            HeldOperation::Submit(op, chain, durability) => self.device.submit(op, chain, durability),
            HeldOperation::Read(op, range) => self.device.read(op, range),
        }
    }

    fn release(&mut self, count: usize) {
        for _ in 0..count {
            let operation = self.held.pop_front().expect("the caller has counted them");
            self.pass_on(operation);
        }
    }

    /// What a former snapshot still holds was submitted before a new cut, and so belongs to it.
    fn note_cut(&mut self) {
        if self.cut != self.control.cuts.get() {
            self.cut = self.control.cuts.get();
            self.is_drained = false;
            self.release(self.held.len());
        }
    }

    /// Starts the reads of the snapshot, and the held operations, that may begin.
    fn advance(&mut self) {
        self.note_cut();
        let released = self.read_chunks();
        self.release(released);
    }

    /// Returns how many of the held operations wait for no chunk.
    fn read_chunks(&mut self) -> usize {
        let mut state = self.control.state.borrow_mut();
        let Some(state) = state.as_mut().filter(|state| state.failure.is_none()) else {
            return self.held.len();
        };
        self.is_drained |= self.in_flight == 0;
        if !self.is_drained {
            return 0;
        }
        let mut read = |index: usize, range| {
            self.in_flight += 1;
            self.device.read(OperationId { incarnation: SNAPSHOT_READS, number: index as u32 }, range);
        };
        let mut released = self.held.len();
        for (position, operation) in self.held.iter().enumerate() {
            for range in operation.writes() {
                if !state.preserve(range, &mut read) {
                    released = released.min(position);
                }
            }
        }
        state.read_ahead(&mut read);
        released
    }

    /// Takes the completion of a snapshot's read, and returns false for any other input.
    fn take_own(&self, input: &Input) -> bool {
        let Input::Completed { op: OperationId { incarnation: SNAPSHOT_READS, number }, result } = input
        else {
            return false;
        };
        // Until the device is drained, such reads are those of a former snapshot.
        if self.is_drained
            && let Some(state) =
                self.control.state.borrow_mut().as_mut().filter(|state| state.failure.is_none())
        {
            state.complete_read(*number as usize, result);
        }
        true
    }
}

impl<D: Device> Device for SnapshotDevice<D> {
    fn geometry(&self) -> Geometry {
        self.device.geometry()
    }

    fn queue_depth(&self) -> u32 {
        self.device.queue_depth()
    }

    fn submit(&mut self, op: OperationId, chain: Chain, durability: Durability) {
        self.begin(HeldOperation::Submit(op, chain, durability));
    }

    fn read(&mut self, op: OperationId, range: Range) {
        self.begin(HeldOperation::Read(op, range));
    }

    fn poll_completed(&mut self, cx: &mut Context<'_>, into: &mut Vec<Input>, most: usize) -> Poll<()> {
        remember(&mut self.control.driver.borrow_mut(), cx);
        self.advance();
        let first = into.len();
        while into.len() == first {
            ready!(self.device.poll_completed(cx, into, most));
            self.in_flight -= into.len() - first;
            into.extract_if(first.., |input| self.take_own(input)).for_each(drop);
            self.advance();
        }
        Poll::Ready(())
    }

    fn reclaim(&mut self, out: &mut Outbox) {
        self.device.reclaim(out);
    }
}
