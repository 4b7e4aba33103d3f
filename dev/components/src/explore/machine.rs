//! One device with its operations in progress. It executes a journal's submissions one micro-operation at a time, so
//! that a crash can occur between any two.
//!
//! On NVM a submission is a series of stores, flushes and fences, produced by the production lowering, and only one
//! submission executes at a time. On a disk the writes between two barriers are in flight together and land one by one,
//! each as a whole, in random order. A sync covers the writes whose completion was delivered before the sync was
//! submitted, and the earlier writes of its own chain. [`Medium`] determines what a crash leaves of either device.

use seedfast_core::nvm::{DirtyLines, Lowering, Micro};
use seedfast_core::storage::Chain;
use seedfast_core::{Buffer, Completion, Durability, Failure, OperationId, Range, Step};
use seedfast_crash_images::{CrashModel, Medium};
use seedfast_sim::draw::KeyedDraws;

/// The effect of one step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum IoEvent {
    /// A word was stored and changed the visible contents.
    Stored,
    /// A line was flushed: its current contents are captured for the next fence.
    Flushed,
    /// The flushed lines became durable.
    Fenced,
    /// Disk writes were submitted and are in flight.
    Launched,
    /// A disk write became visible.
    Landed,
    /// Disk writes became durable.
    Synced,
    /// The step changed nothing on the device.
    Passed,
    /// An operation completed.
    Completed(OperationId, Completion),
}

/// An error that the next operation of its kind encounters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DeviceError {
    /// A sync fails. Each sector that it would have covered is either lost or kept, and reads still return what was
    /// written.
    Sync,
    /// One submission with a write fails because the device is full.
    Full,
}

#[derive(Debug)]
enum IoKind {
    Chain { chain: Chain, durable: bool },
    Read(Range),
}

#[derive(Debug)]
struct PendingIo {
    op: OperationId,
    work: IoKind,
    lowering: Lowering,
    /// Index of the chain's next step.
    step: usize,
    /// Writes that were submitted together and have not landed yet.
    flying: Vec<u32>,
    /// All writes that the chain has submitted so far.
    own: Vec<u32>,
    /// The machine's counter at the time of submission.
    mark: u64,
    synced: bool,
}

/// A write that a crashed process left in flight and that may still land.
#[derive(Clone, Debug)]
struct Late {
    at: u64,
    bytes: Vec<u8>,
}

/// The device of one node with its operations in progress.
#[derive(Debug)]
pub(super) struct ExploredDevice {
    pub(super) medium: Medium,
    lines: DirtyLines,
    flights: Vec<PendingIo>,
    spare: Vec<PendingIo>,
    /// For each write, the counter when its operation's completion was delivered; `u64::MAX` until then.
    completed: Vec<u64>,
    places: Vec<(u64, u32)>,
    counter: u64,
    late: Vec<Late>,
    steps: u64,
    pub(super) error: Option<DeviceError>,
}

impl ExploredDevice {
    pub(super) fn new(model: CrashModel, capacity: usize) -> Self {
        ExploredDevice {
            medium: Medium::new(model, capacity),
            lines: DirtyLines::default(),
            flights: Vec::new(),
            spare: Vec::new(),
            completed: Vec::new(),
            places: Vec::new(),
            counter: 0,
            late: Vec::new(),
            steps: 0,
            error: None,
        }
    }

    fn is_disk(&self) -> bool {
        self.medium.model() == CrashModel::Sectors
    }

    /// Resets the state but keeps the allocated memory. Later behaviour does not depend on anything before the call.
    pub(super) fn clear(&mut self) {
        self.spare.append(&mut self.flights);
        self.completed.clear();
        self.places.clear();
        self.late.clear();
        (self.counter, self.steps, self.error) = (0, 0, None);
        self.lines = DirtyLines::default();
    }

    /// Starts a new incarnation from the image that a power loss left.
    pub(super) fn power_on(&mut self, bytes: &[u8]) {
        self.medium.reset(bytes);
        self.new_incarnation();
        self.late.clear();
    }

    fn new_incarnation(&mut self) {
        self.lines = DirtyLines::default();
        self.spare.append(&mut self.flights);
        // From here on every landed write counts as completed.
        self.counter += 1;
        let now = self.counter;
        self.completed.iter_mut().for_each(|at| *at = (*at).min(now));
        self.error = None;
    }

    /// Simulates a crash of the process of `other`: this machine continues with the caches and the visible contents
    /// that it leaves. Each of a disk's writes in flight lands now, later or never. A later write lands at the latest
    /// when the new incarnation drains the device.
    pub(super) fn take_over(&mut self, other: &ExploredDevice, draws: KeyedDraws) {
        self.medium.copy_from(&other.medium);
        self.completed.clone_from(&other.completed);
        self.places.clone_from(&other.places);
        self.counter = other.counter;
        self.late.clear();
        if self.is_disk() {
            for flight in &other.flights {
                for &write in &flight.flying {
                    let draws = draws.part(u64::from(write));
                    match draws.below(0, 3) {
                        0 => {}
                        1 => self.medium.land(write),
                        _ => {
                            let (at, step) = self.places[write as usize];
                            if let IoKind::Chain { chain, .. } = &flight.work
                                && let Some(Step::Write { buffer, .. }) = chain.get(step as usize)
                            {
                                self.late.push(Late { at, bytes: buffer.to_vec() });
                            }
                        }
                    }
                }
            }
            self.medium.resolve(|_| false);
        }
        self.new_incarnation();
    }

    /// Crashes the process on this machine.
    pub(super) fn kill(&mut self, draws: KeyedDraws, scratch: &mut ExploredDevice) {
        scratch.take_over(self, draws);
        std::mem::swap(&mut scratch.medium, &mut self.medium);
        std::mem::swap(&mut scratch.late, &mut self.late);
        self.new_incarnation();
    }

    fn flight(&mut self, op: OperationId, work: IoKind) {
        let mut flight = self.spare.pop().unwrap_or_else(|| PendingIo {
            op,
            work: IoKind::Read(Range::default()),
            lowering: Lowering::default(),
            step: 0,
            flying: Vec::new(),
            own: Vec::new(),
            mark: 0,
            synced: false,
        });
        flight.op = op;
        flight.work = work;
        flight.lowering = Lowering::default();
        flight.step = 0;
        flight.flying.clear();
        flight.own.clear();
        flight.mark = self.counter;
        flight.synced = false;
        self.flights.push(flight);
    }

    pub(super) fn submit(&mut self, op: OperationId, chain: Chain, durability: Durability) {
        let durable = durability == Durability::Durable;
        self.flight(op, IoKind::Chain { chain, durable });
    }

    pub(super) fn read(&mut self, op: OperationId, range: Range) {
        self.flight(op, IoKind::Read(range));
    }

    /// Whether no operation is in progress.
    pub(super) fn is_idle(&self) -> bool {
        self.flights.is_empty()
    }

    /// Executes one step. Returns `None` if no operation is in progress.
    pub(super) fn step(&mut self, draws: KeyedDraws) -> Option<IoEvent> {
        if self.flights.is_empty() {
            return None;
        }
        self.steps += 1;
        if !self.is_disk() {
            return Some(self.step_nvm());
        }
        // Writes of a crashed process may land even if no drain is submitted.
        if !self.late.is_empty() && draws.part(self.steps).chance(7, 30_000) {
            self.land_late();
            return Some(IoEvent::Landed);
        }
        let index = draws.part(self.steps).below(0, self.flights.len() as u64) as usize;
        Some(self.step_disk(index, draws))
    }

    fn land_late(&mut self) {
        for late in std::mem::take(&mut self.late) {
            let write = self.name(late.at, u32::MAX);
            self.medium.launch(write, late.at, &late.bytes);
            self.medium.land(write);
            self.completed[write as usize] = self.counter;
        }
    }

    fn name(&mut self, at: u64, step: u32) -> u32 {
        self.completed.push(u64::MAX);
        self.places.push((at, step));
        self.completed.len() as u32 - 1
    }

    fn done(&mut self, index: usize, completion: Completion) -> IoEvent {
        let mut flight = self.flights.remove(index);
        self.counter += 1;
        for &write in &flight.own {
            self.completed[write as usize] = self.counter;
        }
        flight.work = IoKind::Read(Range::default());
        let op = flight.op;
        self.spare.push(flight);
        IoEvent::Completed(op, completion)
    }

    fn data(&self, range: Range) -> Completion {
        let (from, to) = (range.at as usize, (range.at + range.length) as usize);
        Completion::Data(Buffer::copy_from(&self.medium.visible()[from..to]))
    }

    fn step_nvm(&mut self) -> IoEvent {
        let flight = &mut self.flights[0];
        let (chain, durable) = match &flight.work {
            IoKind::Read(range) => {
                let range = *range;
                let data = self.data(range);
                return self.done(0, data);
            }
            IoKind::Chain { chain, durable } => (chain, *durable),
        };
        if self.error == Some(DeviceError::Full) && flight.step == 0 && chain.iter().any(is_write) {
            self.error = None;
            return self.done(0, Completion::Failed(Failure::NoSpace));
        }
        flight.step = 1;
        let durability = if durable { Durability::Durable } else { Durability::Visible };
        match flight.lowering.next(chain, durability, &mut self.lines) {
            Some(Micro::Store { at, value }) => {
                if self.medium.store(at, value) {
                    IoEvent::Stored
                } else {
                    IoEvent::Passed
                }
            }
            Some(Micro::Flush(range)) => {
                self.medium.flush(range);
                IoEvent::Flushed
            }
            Some(Micro::Fence) => {
                self.medium.fence();
                IoEvent::Fenced
            }
            None => self.done(0, Completion::Done),
        }
    }

    fn step_disk(&mut self, index: usize, draws: KeyedDraws) -> IoEvent {
        let flight = &mut self.flights[index];
        let (length, durable) = match &flight.work {
            IoKind::Read(range) => {
                let range = *range;
                let data = self.data(range);
                return self.done(index, data);
            }
            IoKind::Chain { chain, durable } => (chain.len(), *durable),
        };
        if !flight.flying.is_empty() {
            let which = draws.part(self.steps).below(1, flight.flying.len() as u64) as usize;
            let write = flight.flying.remove(which);
            self.medium.land(write);
            return IoEvent::Landed;
        }
        if flight.step == length {
            if durable && !flight.synced {
                flight.synced = true;
                return self.sync(index, draws);
            }
            return self.done(index, Completion::Done);
        }
        let IoKind::Chain { chain, .. } = &flight.work else { unreachable!("a read has no steps") };
        match &chain[flight.step] {
            Step::Write { .. } => {
                if self.error == Some(DeviceError::Full) {
                    self.error = None;
                    return self.done(index, Completion::Failed(Failure::NoSpace));
                }
                self.launch(index);
                IoEvent::Launched
            }
            Step::Barrier => {
                flight.step += 1;
                self.sync(index, draws)
            }
            Step::Drain => {
                flight.step += 1;
                self.land_late();
                IoEvent::Landed
            }
            Step::Persist(range) => {
                let range = *range;
                flight.step += 1;
                self.medium.persist(range);
                IoEvent::Synced
            }
        }
    }

    /// Submits all writes up to the chain's next step of another kind.
    fn launch(&mut self, index: usize) {
        loop {
            let flight = &self.flights[index];
            let IoKind::Chain { chain, .. } = &flight.work else { return };
            let Some(Step::Write { at, buffer }) = chain.get(flight.step) else { return };
            let (at, buffer, step) = (*at, buffer.clone(), flight.step as u32);
            let write = self.name(at, step);
            self.medium.launch(write, at, &buffer);
            let flight = &mut self.flights[index];
            flight.step += 1;
            flight.flying.push(write);
            flight.own.push(write);
        }
    }

    fn sync(&mut self, index: usize, draws: KeyedDraws) -> IoEvent {
        let (completed, flight) = (&self.completed, &self.flights[index]);
        let covers = |write: u32| completed[write as usize] <= flight.mark || flight.own.contains(&write);
        if self.error == Some(DeviceError::Sync) {
            self.error = None;
            let draws = draws.part(self.steps);
            self.medium.fail_sync(covers, |at| draws.part(at).chance(0, 500_000));
            return self.done(index, Completion::Failed(Failure::Device));
        }
        self.medium.sync(covers);
        IoEvent::Synced
    }
}

fn is_write(step: &Step) -> bool {
    matches!(step, Step::Write { .. })
}
