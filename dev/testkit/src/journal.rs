//! A journal over a device in memory. Submissions are executed when the test requests it.

use crate::device::MemoryDevice;
use seedfast_core::blocking::{BlockingDevice, RecoveryOutcome};
use seedfast_core::journal::{
    DeviceOrigin, ExpectedOwner, Identity, Journal, JournalEvent, Options, Record, RecordKind, Recovery,
    RecoveryOptions, Refusal, Restored, Rows,
};
use seedfast_core::storage::{Chain, Durability, Range, Step};
use seedfast_core::{
    ClusterId, DeviceId, Geometry, GroupId, Incarnation, NodeId, OperationId, Outbox, Output,
};
use std::mem::take;
use std::ops::{Deref, DerefMut};

/// The cluster of the journal.
pub const CLUSTER: ClusterId = ClusterId(0x1111_2222_3333_4444_5555_6666_7777_8888);
/// The group of the journal.
pub const GROUP: GroupId = GroupId(9);
/// The node that owns the journal.
pub const NODE: NodeId = NodeId(2);
/// The serial number of the journal.
pub const SERIAL: u64 = 0xfeed_f00d_dead_beef;
/// The owner that recovery expects.
pub const EXPECTED: ExpectedOwner = ExpectedOwner { cluster: CLUSTER, group: GROUP, node: NODE };
/// The identity with which devices are formatted.
pub const IDENTITY: Identity =
    Identity { cluster: CLUSTER, group: GROUP, node: NODE, serial: SERIAL, origin: DeviceOrigin::Founding };

/// A record that recovery returned.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields are those of `Record`")]
pub struct OwnedRecord {
    pub number: u64,
    pub kind: RecordKind,
    pub slot: u64,
    pub ballot: u64,
    pub decided: u64,
    pub payload: Vec<u8>,
}

/// A device, and the operations that its journal has submitted.
pub struct JournalHost {
    device: MemoryDevice,
    /// The outbox for all calls of the journal.
    pub out: Outbox,
    /// Submissions that have not been executed.
    pub submitted: Vec<(OperationId, Chain, Durability)>,
    /// Reads that have not been executed.
    pub reads: Vec<(OperationId, Range)>,
    /// The incarnation of the last recovery.
    pub incarnation: u32,
    /// Maximum number of operations that a recovered journal may have in flight.
    pub queue_depth: u32,
}

impl Deref for JournalHost {
    type Target = MemoryDevice;

    fn deref(&self) -> &MemoryDevice {
        &self.device
    }
}

impl DerefMut for JournalHost {
    fn deref_mut(&mut self) -> &mut MemoryDevice {
        &mut self.device
    }
}

/// The result of a recovery.
pub struct Recovered {
    /// The journal, ready for new records.
    pub journal: Journal,
    /// What the metadata stores.
    pub restored: Restored,
    /// The records in order.
    pub seen: Vec<OwnedRecord>,
    /// The cases of recovery that applied.
    pub rows: Rows,
    /// The ranges that were read, in order.
    pub reads: Vec<Range>,
    /// [`Recovery::inactive_bytes`] after each step.
    pub inactive_bytes: Vec<u64>,
}

impl JournalHost {
    /// Creates the host of a device.
    pub fn new(device: MemoryDevice) -> Self {
        JournalHost {
            device,
            out: Outbox::new(false),
            submitted: Vec::new(),
            reads: Vec::new(),
            incarnation: 0,
            queue_depth: 16,
        }
    }

    /// Creates the host of a device that is formatted for [`IDENTITY`].
    pub fn formatted(geometry: Geometry, options: &Options) -> Self {
        Self::new(MemoryDevice::formatted(&IDENTITY, geometry, options))
    }

    /// Creates the host of a device that holds only zeros.
    pub fn blank(geometry: Geometry) -> Self {
        Self::new(MemoryDevice::blank(geometry))
    }

    /// Collects the submissions and reads of the journal.
    pub fn collect(&mut self) {
        for output in take(self.out.outputs_mut()) {
            match output {
                Output::Submit { op, chain, durability, .. } => self.submitted.push((op, chain, durability)),
                Output::Read { op, range, .. } => self.reads.push((op, range)),
                other => panic!("unexpected output of a journal: {other:?}"),
            }
        }
    }

    /// Executes and completes all submissions and reads, including those that follow from them.
    pub fn settle(&mut self, journal: &mut Journal) -> Vec<JournalEvent> {
        self.collect();
        for (op, chain, durability) in self.submitted.drain(..) {
            self.out.submit(op, DeviceId(0), chain, durability);
        }
        self.reads.drain(..).for_each(|(op, range)| self.out.read(op, DeviceId(0), range));
        let happened = std::iter::from_fn(|| self.device.next_event(journal, &mut self.out)).collect();
        self.collect();
        happened
    }

    /// Recovers from the device with a new incarnation.
    pub fn recover(&mut self) -> Result<Recovered, Refusal> {
        self.recover_as(EXPECTED)
    }

    /// Recovers on behalf of another owner.
    pub fn recover_as(&mut self, expected: ExpectedOwner) -> Result<Recovered, Refusal> {
        self.recover_with_rows(expected).1
    }

    /// Recovers, and returns the rows even if recovery is refused, which must not change the device.
    pub fn recover_with_rows(&mut self, expected: ExpectedOwner) -> (Rows, Result<Recovered, Refusal>) {
        self.incarnation += 1;
        self.submitted.clear();
        self.out.outputs_mut().clear();
        let setting = RecoveryOptions {
            expected,
            incarnation: Incarnation(self.incarnation),
            device: DeviceId(0),
            geometry: self.geometry,
            queue_depth: self.queue_depth,
        };
        let before = self.writes;
        let recovery = Recovery::begin(setting, &mut self.out);
        // Before the first read, no earlier write may be in flight, and all visible bytes must be durable.
        let [Output::Submit { chain, durability: Durability::Durable, .. }] = self.out.outputs() else {
            panic!("recovery must begin with one durable chain")
        };
        assert_eq!(chain[..], [Step::Drain, Step::Persist(Range { at: 0, length: self.geometry.capacity })]);
        let (mut seen, mut reads, mut inactive_bytes) = (Vec::new(), Vec::new(), Vec::new());
        let mut each = |Record { number, kind, slot, ballot, decided, payload, .. }: Record<'_>| {
            seen.push(OwnedRecord { number, kind, slot, ballot, decided, payload: payload.to_vec() });
        };
        let (rows, outcome) =
            self.device.run_recovery(recovery, &mut self.out, &mut each, |recovery, out| {
                inactive_bytes.push(recovery.inactive_bytes());
                match out.outputs() {
                    [] | [Output::Submit { .. }] => {}
                    [Output::Read { range, .. }] => reads.push(*range),
                    other => panic!("recovery submits one operation at a time, not {other:?}"),
                }
                true
            });
        let result = match outcome {
            RecoveryOutcome::Recovered(journal, restored) => {
                Ok(Recovered { journal: *journal, restored, seen, rows, reads, inactive_bytes })
            }
            RecoveryOutcome::Refused(refusal) => {
                assert!(
                    self.out.outputs().is_empty() && self.writes == before,
                    "a refusal changed the device"
                );
                assert!(seen.is_empty(), "a refused recovery returned records");
                Err(refusal)
            }
            _ => panic!("recovery did not end, although no write failed"),
        };
        (rows, result)
    }
}
