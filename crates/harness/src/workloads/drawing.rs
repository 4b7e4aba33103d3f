//! Draws the operations of a run with their times. Every value that is written is unique, so that a read names its write.

use super::values::UniqueValues;
use super::{ACCOUNTS, FIRST_BALANCE, ReadyWorkload, WorkloadKind, WorkloadRequest};
use crate::checkers::Datum;
use crate::sampler::{Draw, MILLI};
use seedfast_sim::Nanos;

/// The number of times that a whole set is read on average, at most. More would make a history grow quadratically.
const MOST_SET_READS: u64 = 40;
/// The probability that a step of a transaction is made to differ from the one before it.
const MIXED_PERCENT: u64 = 75;

/// An operation, without the arguments that depend on earlier results.
pub(super) struct DrawnOperation {
    /// The time from the beginning of the workload before which it is not invoked.
    pub(super) due: Nanos,
    pub(super) request: WorkloadRequest,
    /// The time for which a client that has acquired the lock waits before its write.
    pub(super) hold: Nanos,
    /// The number of values up to this operation. Unlike its value, shrinking keeps that.
    pub(super) writes: u64,
}

/// An endless sequence of operations. The mix and the contention differ between seeds, since no setting suits all bugs.
pub(super) struct OperationDraws {
    workload: ReadyWorkload,
    window: Nanos,
    draw: Draw,
    read_percent: u64,
    longest_burst: u64,
    /// The numbers of the operations that are due at the same time as the latest.
    burst: std::ops::Range<u64>,
    drawn: u64,
    /// The keys in use, each with its number of writes.
    keys: Vec<(u64, u64)>,
    writes_per_key: u64,
    unused_key: u64,
    pub(super) values: UniqueValues,
}

impl OperationDraws {
    pub(super) fn new(workload: ReadyWorkload, window: Nanos, values: UniqueValues, mut draw: Draw) -> Self {
        let (keys, writes_per_key, bursts): (&[u64], &[u64], &[u64]) = match workload.kind {
            // In a long burst, transactions begin while others are half done, which cycles of three need.
            WorkloadKind::ListAppend | WorkloadKind::RwRegister => {
                (&[2, 2, 2, 3, 3, 6], &[4, 5, 6, 7, 8, 24], &[30, 100, 200])
            }
            // Of a long burst of attempts on a lock, all but one would fail.
            WorkloadKind::FencedLock => (&[1], &[1], &[2, 3, 5]),
            _ => (&[1, 2, 3], &[8, 32], &[5, 15, 40]),
        };
        let keys = draw.one_of(keys);
        // A queue that is mostly empty has little to lose.
        let reads = if workload.kind == WorkloadKind::Queue { [0, 15, 35, 55] } else { [35, 50, 50, 60] };
        OperationDraws {
            workload,
            window,
            read_percent: draw.one_of(&reads),
            longest_burst: draw.one_of(bursts).min(workload.operations / 5).max(2),
            burst: 0..0,
            drawn: 0,
            keys: (0..keys).map(|key| (key, 0)).collect(),
            writes_per_key: draw.one_of(writes_per_key),
            unused_key: keys,
            values,
            draw,
        }
    }

    fn value(&mut self) -> Datum {
        self.values.take().into()
    }

    fn any_place(&mut self) -> usize {
        self.draw.between(0, self.keys.len() as u64 - 1) as usize
    }

    /// Uses a key. Keys are replaced after some writes: lists stay short, and inserts race as well as updates.
    fn key(&mut self, place: usize, is_read: bool) -> u64 {
        if !is_read && self.keys[place].1 == self.writes_per_key {
            self.keys[place] = (self.unused_key, 0);
            self.unused_key += 1;
        }
        self.keys[place].1 += u64::from(!is_read);
        self.keys[place].0
    }

    fn transaction(&mut self, write: &str) -> WorkloadRequest {
        // A single step takes part in few anomalies.
        let longest = self.workload.max_transaction_length;
        let length = if self.draw.percent(5) { 1 } else { self.draw.between(longest.min(2), longest) };
        let mut place = self.any_place();
        let mut is_read = false;
        let steps = (0..length).map(|step| {
            // Most cycles need transactions that read one key and write another, so those are drawn more often.
            let is_opposite = step == 1 && self.draw.percent(MIXED_PERCENT);
            is_read = if is_opposite { !is_read } else { self.draw.percent(self.read_percent) };
            let drawn = self.any_place();
            let moves_on = drawn == place && self.draw.percent(MIXED_PERCENT);
            place = (drawn + usize::from(moves_on)) % self.keys.len();
            let (f, value) = if is_read { ("r", Datum::Null) } else { (write, self.value()) };
            Datum::list([f.into(), self.key(place, is_read).into(), value])
        });
        WorkloadRequest::new("txn", Datum::list(steps))
    }

    fn transfer(&mut self) -> WorkloadRequest {
        let from = self.draw.between(0, ACCOUNTS - 1);
        let to = (from + self.draw.between(1, ACCOUNTS - 1)) % ACCOUNTS;
        WorkloadRequest::transfer(from, to, self.draw.between(1, FIRST_BALANCE / 2))
    }

    fn request(&mut self) -> WorkloadRequest {
        let is_read = match self.workload.kind {
            WorkloadKind::Set => {
                self.draw.between(1, self.workload.operations.max(4 * MOST_SET_READS)) <= MOST_SET_READS
            }
            _ => self.draw.percent(self.read_percent),
        };
        let (f, value) = match self.workload.kind {
            WorkloadKind::ListAppend => return self.transaction("append"),
            WorkloadKind::RwRegister => return self.transaction("w"),
            WorkloadKind::UniqueIds => ("generate", Datum::Null),
            WorkloadKind::FencedLock => ("acquire", Datum::Null),
            // The value is for the `enqueue` that may take its place.
            WorkloadKind::Queue if is_read => ("dequeue", self.value()),
            WorkloadKind::Stream if is_read => ("poll", Datum::Null),
            _ if is_read => ("read", Datum::Null),
            WorkloadKind::CasRegister if self.draw.percent(60) => ("cas", self.value()),
            WorkloadKind::Register | WorkloadKind::CasRegister => ("write", self.value()),
            WorkloadKind::Set => ("add", self.value()),
            WorkloadKind::Queue => ("enqueue", self.value()),
            WorkloadKind::Counter => ("add", self.draw.between(1, 5).into()),
            WorkloadKind::Bank => return self.transfer(),
            WorkloadKind::Stream => ("send", self.value()),
        };
        let place = self.any_place();
        let has_key = matches!(self.workload.kind, WorkloadKind::Register | WorkloadKind::CasRegister);
        WorkloadRequest { f, key: has_key.then(|| self.key(place, is_read)), value }
    }
}

impl Iterator for OperationDraws {
    type Item = DrawnOperation;

    fn next(&mut self) -> Option<DrawnOperation> {
        // Operations at even distances would hardly ever overlap, and a single burst would miss most faults.
        if self.drawn == self.burst.end {
            self.burst = self.drawn..self.drawn + self.draw.between(1, self.longest_burst);
        }
        self.drawn += 1;
        let due = self.window / self.workload.operations * self.burst.start;
        // A few holders stall, so that their leases expire, but none into the time of the final read.
        let longest_hold = if self.draw.percent(3) { self.window.saturating_sub(due) / 2 } else { 5 * MILLI };
        let request = self.request();
        Some(DrawnOperation {
            due,
            request,
            hold: self.draw.between(0, longest_hold),
            writes: self.values.taken,
        })
    }
}
