//! Drives a log over a [`Medium`], one operation at a time.

mod crashes;
mod held;
mod parts;
mod refusals;
mod writes;

use super::{DamageFilter, TypedLog, format};
use crate::definition::DeviceWrites;
use seedfast_boundary::{
    ClusterId, Completion, DeviceId, Failure, Geometry, Incarnation, Input, Media, NodeId, Outbox, Output,
    Pool, Range, Start, Step,
};
use seedfast_crash_images::{CrashModel, Medium};
use seedfast_runtime::blocking::BlockingDevice;

const CLUSTER: ClusterId = ClusterId(7);
const NODE: NodeId = NodeId(1);
const DISK: Geometry = Geometry::disk(16 << 10);
const NVM: Geometry = Geometry::nvm(4 << 10);

/// A checkpoint and the records after it.
type StoredValues = (Option<String>, Vec<String>);

fn image_of(geometry: Geometry, writes: DeviceWrites) -> Vec<u8> {
    let mut image = vec![0; geometry.capacity as usize];
    for (at, bytes) in writes {
        image[at as usize..][..bytes.len()].copy_from_slice(&bytes);
    }
    image
}

fn formatted(geometry: Geometry, interval: Option<u32>) -> Vec<u8> {
    image_of(geometry, format(CLUSTER, NODE, 99, &geometry, interval).unwrap())
}

fn start(geometry: Geometry) -> Start {
    Start {
        incarnation: Incarnation(1),
        entropy: [0; 32],
        cluster: CLUSTER,
        node: NODE,
        devices: vec![geometry],
        queue_depth: 8,
        frame_limit: 1024,
    }
}

fn halt_reason(out: &Outbox) -> Option<String> {
    out.outputs().iter().find_map(|output| match output {
        Output::Halt { why } => Some(String::from_utf8_lossy(why).into_owned()),
        _ => None,
    })
}

/// Completes the operations in `out` on `image` until there are none, and returns the events of `turn`.
fn run<E>(
    image: &mut [u8],
    out: &mut Outbox,
    mut turn: impl FnMut(&Input, &mut Outbox) -> Option<E>,
) -> Vec<E> {
    let mut events = Vec::new();
    loop {
        events.extend(turn(&Input::EndOfBurst, out));
        let Some((op, result)) = image.complete_next(out) else { return events };
        events.extend(turn(&Input::Completed { op, result }, out));
    }
}

/// Returns what a log recovers from `image`, or why it halts.
fn recover(geometry: Geometry, image: &[u8]) -> Result<StoredValues, String> {
    let (mut log, mut out) = (TypedLog::default(), Outbox::new(false));
    log.open(&start(geometry), DeviceId(0), &mut out);
    let event = run(&mut image.to_vec(), &mut out, |input, out| log.input(input, out)).pop();
    event.map(|event| (event.checkpoint, event.records)).ok_or_else(|| halt_reason(&out).unwrap())
}

struct TestDevice {
    medium: Medium,
    writes: u32,
    is_full: bool,
    fails_syncs: bool,
    unreadable: Option<u64>,
    /// What the log has reported as durable.
    durable: u64,
    /// If they are collected: the medium and `durable`, after each write and each event.
    crash_points: Option<Vec<(Medium, u64)>>,
}

impl TestDevice {
    fn note_crash_point(&mut self) {
        if let Some(points) = &mut self.crash_points {
            let mut copy = Medium::new(self.medium.model(), self.medium.capacity());
            copy.copy_from(&self.medium);
            points.push((copy, self.durable));
        }
    }
}

impl BlockingDevice for TestDevice {
    fn execute_step(&mut self, step: &Step) -> Result<(), Failure> {
        match step {
            Step::Write { .. } if self.is_full => return Err(Failure::NoSpace),
            Step::Write { at, buffer } => {
                self.writes += 1;
                if self.medium.model() == CrashModel::Sectors {
                    self.medium.launch(self.writes, *at, buffer);
                    self.medium.land(self.writes);
                } else {
                    for (at, word) in (*at..).step_by(8).zip(buffer.as_chunks().0) {
                        self.medium.store(at, u64::from_le_bytes(*word));
                    }
                }
                self.note_crash_point();
            }
            Step::Barrier if self.fails_syncs => return Err(Failure::Device),
            Step::Barrier => self.medium.persist(Range { at: 0, length: self.medium.capacity() as u64 }),
            Step::Persist(range) => self.medium.persist(*range),
            Step::Drain => {}
        }
        Ok(())
    }

    fn read_range(&self, range: Range, pool: &mut Pool) -> Completion {
        if self.unreadable.is_some_and(|at| (range.at..range.at + range.length).contains(&at)) {
            return Completion::Failed(Failure::Media);
        }
        self.medium.visible().read_range(range, pool)
    }
}

/// An unfinished checkpoint in parts.
struct DriverDraft {
    /// What the log holds if it ends now.
    contents: StoredValues,
    remaining: std::vec::IntoIter<String>,
}

/// One incarnation of a process with a log.
struct LogDriver {
    log: TypedLog<String, String>,
    out: Outbox,
    device: TestDevice,
    filter: DamageFilter,
    /// What was recovered, and the contents after each record and checkpoint since.
    history: Vec<StoredValues>,
    /// The records that were reported durable.
    returned: Vec<String>,
    draft: Option<DriverDraft>,
}

impl LogDriver {
    fn open(start: &Start, image: &[u8]) -> Self {
        let geometry = start.devices[0];
        let model = if geometry.media == Media::Disk { CrashModel::Sectors } else { CrashModel::Px86 };
        let mut medium = Medium::new(model, image.len());
        medium.reset(image);
        let device = TestDevice {
            medium,
            writes: 0,
            is_full: false,
            fails_syncs: false,
            unreadable: None,
            durable: 0,
            crash_points: None,
        };
        let (mut log, mut out) = (TypedLog::default(), Outbox::new(false));
        log.open(start, DeviceId(0), &mut out);
        LogDriver {
            log,
            out,
            device,
            filter: DamageFilter::new(&geometry),
            history: Vec::new(),
            returned: Vec::new(),
            draft: None,
        }
    }

    fn recovered(geometry: Geometry, image: &[u8]) -> Self {
        let mut node = LogDriver::open(&start(geometry), image);
        node.settle();
        node
    }

    fn empty(geometry: Geometry) -> Self {
        LogDriver::recovered(geometry, &formatted(geometry, None))
    }

    fn contents(&self) -> StoredValues {
        self.history.last().expect("recovery has ended").clone()
    }

    fn image(&self) -> Vec<u8> {
        self.device.medium.visible().to_vec()
    }

    fn append(&mut self, record: &str) -> Result<(), super::LogError> {
        self.log.append(record.into())?;
        let mut contents = self.contents();
        contents.1.push(record.into());
        self.history.push(contents);
        if let Some(draft) = &mut self.draft {
            draft.contents.1.push(record.into());
        }
        Ok(())
    }

    fn checkpoint(&mut self, state: &str) {
        self.log.checkpoint(&state.into()).unwrap();
        self.history.push((Some(state.into()), Vec::new()));
        self.draft = None;
    }

    /// Begins a checkpoint, which the following turns continue.
    fn begin_checkpoint(&mut self, head: &str, parts: &[&str]) {
        self.log.begin_checkpoint(&head.into()).unwrap();
        let parts: Vec<String> = parts.iter().map(|part| (*part).into()).collect();
        self.draft =
            Some(DriverDraft { contents: (Some(head.into()), parts.clone()), remaining: parts.into_iter() });
    }

    fn turn(&mut self, input: &Input) {
        let first = self.out.outputs().len();
        self.filter.before_turn(input);
        let event = self.log.input(input, &mut self.out);
        self.filter.after_turn(&self.out.outputs()[first..]);
        match event {
            Some(event) if event.is_recovery => self.history.push((event.checkpoint, event.records)),
            Some(event) => {
                self.returned.extend(event.records);
                if let Some(draft) = self
                    .draft
                    .take_if(|draft| self.log.continue_checkpoint(|_| draft.remaining.next()).unwrap())
                {
                    self.history.push(draft.contents);
                }
                self.device.durable = self.log.durable();
                self.device.note_crash_point();
            }
            None => {}
        }
    }

    /// Ends a burst, and begins the next one with a completion. Returns whether there was one.
    fn step(&mut self) -> bool {
        self.turn(&Input::EndOfBurst);
        let Some((op, result)) = self.device.complete_next(&mut self.out) else { return false };
        self.turn(&Input::Completed { op, result });
        true
    }

    fn settle(&mut self) {
        assert!((0..1000).any(|_| !self.step()), "the log spins");
    }

    /// Writes a checkpoint and three batches, of which it replaces the first.
    fn write_sample(&mut self) {
        self.append("replaced").unwrap();
        self.settle();
        self.checkpoint("state");
        self.append("a").unwrap();
        self.append("b").unwrap();
        self.settle();
        self.append("c").unwrap();
        self.settle();
    }
}
