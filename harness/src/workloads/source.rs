//! Deals the operations of a run out to its clients, and fills in the arguments that depend on earlier results.

use super::drawing::{DrawnOperation, OperationDraws};
use super::{ACCOUNTS, FIRST_BALANCE, ReadyWorkload, WorkloadKind, WorkloadRequest};
use crate::checkers::Datum;
use crate::sampler::{Draws, MICRO, MILLI};
use seedfast_boundary::random::mix;
use seedfast_sim::Nanos;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

/// The number of empty results in a row that end a queue or a stream. One is no proof: a consumer that has just
/// subscribed receives nothing at first, and a broker needs time to take back what it had sent to a restarted one.
pub(super) const EMPTY_RESULTS: u32 = 3;

/// What an idle client does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NextOperation {
    /// It invokes this operation.
    Invoke(WorkloadRequest),
    /// It asks again at this time.
    Wait(Nanos),
    /// Only the final read is left.
    Done,
}

/// What a client carries from one operation to the next.
#[derive(Clone, Default)]
struct SourceSession {
    /// The last offset of the stream that it has received.
    offset: Datum,
    /// The [`DrawnOperation::hold`] of its latest operation.
    hold: Nanos,
    /// Whether an operation of any client has been in doubt since its own last success.
    may_be_cut_off: bool,
    /// What it still does with the lock that it holds, each from a time on.
    while_holding: VecDeque<(Nanos, WorkloadRequest)>,
}

/// The operations of one run. Times count from the beginning of the workload, and clients from 0.
pub struct OperationSource {
    kind: WorkloadKind,
    operations: VecDeque<DrawnOperation>,
    sessions: Vec<SourceSession>,
    /// The value that each register was last seen to have, which a `cas` expects.
    latest: BTreeMap<u64, Datum>,
    /// The key of the draws that have no place in a sequence.
    salt: u64,
    /// The time within which the clients begin a burst.
    jitter: Nanos,
    final_reads: VecDeque<WorkloadRequest>,
    /// The number of empty results in a row in the final read of a queue or a stream.
    empty_results: u32,
    /// The records that the final read of a stream has received so far.
    records: Vec<Datum>,
    /// The values that committed transactions have written to each key.
    committed: BTreeMap<Datum, Vec<Datum>>,
    /// Those that the final read lacks, each after its key.
    lost: Vec<(Datum, Datum)>,
}

impl OperationSource {
    /// Draws a valid workload over the time `window`, and keeps the operations whose numbers are in `kept`. They and their
    /// times do not depend on that range, so that a shrunk run meets its faults as before.
    pub fn new(
        workload: ReadyWorkload,
        draws: &Draws,
        clients: usize,
        window: Nanos,
        kept: Range<usize>,
    ) -> Self {
        let drawn = OperationDraws::new(workload, window, draws.of("operations"));
        let operations = drawn.take(kept.end).skip(kept.start).collect();
        let mut draw = draws.of("clients");
        OperationSource {
            kind: workload.kind,
            final_reads: final_reads(workload, &operations),
            operations,
            sessions: vec![SourceSession::default(); clients],
            latest: BTreeMap::new(),
            salt: draw.between(0, u64::MAX),
            jitter: draw.one_of(&[50 * MICRO, 500 * MICRO, 2 * MILLI]),
            empty_results: 0,
            records: Vec::new(),
            committed: BTreeMap::new(),
            lost: Vec::new(),
        }
    }

    /// Returns the operation that prepares the database.
    pub fn setup(&self) -> WorkloadRequest {
        let balances =
            (self.kind == WorkloadKind::Bank).then(|| Datum::list([FIRST_BALANCE; ACCOUNTS as usize]));
        WorkloadRequest::new("setup", balances.into())
    }

    /// Gives the next operation to an idle client, if it is due.
    pub fn next_for(&mut self, client: usize, now: Nanos) -> NextOperation {
        let session = &mut self.sessions[client];
        if let Some((_, request)) = session.while_holding.pop_front_if(|(due, _)| *due <= now) {
            return NextOperation::Invoke(request);
        }
        if let Some((due, _)) = session.while_holding.front() {
            return NextOperation::Wait(*due);
        }
        let Some(first) = self.operations.front() else { return NextOperation::Done };
        let due = first.due + mix(mix(self.salt ^ first.due) ^ client as u64) % self.jitter;
        let Some(DrawnOperation { mut request, hold, .. }) = self.operations.pop_front_if(|_| due <= now)
        else {
            return NextOperation::Wait(due);
        };
        session.hold = hold;
        match (request.f, request.key.and_then(|key| self.latest.get(&key))) {
            ("cas", Some(expected)) => request.value = Datum::list([expected.clone(), request.value]),
            // Few databases compare with an absent value in the same way as with a present one.
            ("cas", None) => request.f = "write",
            // Each `dequeue` in doubt excuses a lost element, so those of an outage would hide what it has taken.
            ("dequeue", _) if session.may_be_cut_off => request.f = "enqueue",
            ("dequeue", _) => request.value = Datum::Null,
            ("poll", _) => request.value = session.offset.clone(),
            _ => {}
        }
        NextOperation::Invoke(request)
    }

    /// Takes the [result](WorkloadRequest::result) of an operation that has succeeded.
    pub fn succeeded(&mut self, client: usize, now: Nanos, request: &WorkloadRequest, result: &Datum) {
        let session = &mut self.sessions[client];
        session.may_be_cut_off = false;
        match (request.f, request.key, result) {
            (_, Some(key), Datum::Int(_)) => _ = self.latest.insert(key, result.clone()),
            ("cas", Some(key), Datum::List(values)) => _ = self.latest.insert(key, values[1].clone()),
            ("poll", ..) => session.offset = last_offset(result).unwrap_or(&request.value).clone(),
            ("txn", ..) => {
                for [_, key, value] in steps(result).filter(|[f, ..]| f.as_text() != Some("r")) {
                    self.committed.entry(key.clone()).or_default().push(value.clone());
                }
            }
            ("acquire", ..) => {
                let due = now + session.hold;
                let requests = ["write", "release"].map(|f| (due, WorkloadRequest::new(f, result.clone())));
                session.while_holding = requests.into();
            }
            _ => {}
        }
    }

    /// Notes that an operation is in doubt.
    pub fn doubted(&mut self) {
        self.empty_results = 0;
        self.sessions.iter_mut().for_each(|session| session.may_be_cut_off = true);
    }

    /// Notes that a client has lost its state, and with it any lock.
    pub fn restarted(&mut self, client: usize) {
        self.sessions[client].while_holding.clear();
    }

    /// Discards the operations that no client has invoked yet, and returns their number.
    pub fn discard_rest(&mut self) -> u64 {
        std::mem::take(&mut self.operations).len() as u64
    }

    /// Returns the client that makes the final read.
    pub fn final_reader(&self) -> usize {
        (self.salt % self.sessions.len() as u64) as usize
    }

    /// Returns the next operation of the final read, which stays the same until it has succeeded.
    pub fn final_read(&self) -> Option<&WorkloadRequest> {
        self.final_reads.front()
    }

    /// Takes the result of that operation. At the end of a queue or a stream, it returns a `drain` and its result for the
    /// history. An adapter gets no `drain`, because one in doubt would excuse the loss of every element.
    pub fn final_read_succeeded(&mut self, result: &Datum) -> Option<(WorkloadRequest, Datum)> {
        let empty_results = std::mem::take(&mut self.empty_results) + 1;
        match (self.kind, last_offset(result)) {
            (WorkloadKind::Queue, _) if !result.is_null() => {}
            (WorkloadKind::Stream, Some(offset)) => {
                self.final_reads[0].value = offset.clone();
                self.records.extend_from_slice(result.as_list()?);
            }
            (WorkloadKind::Queue | WorkloadKind::Stream, _) if empty_results < EMPTY_RESULTS => {
                self.empty_results = empty_results;
            }
            (WorkloadKind::Queue | WorkloadKind::Stream, _) => {
                self.final_reads.clear();
                return Some((
                    WorkloadRequest::new("drain", Datum::Null),
                    Datum::list(self.records.drain(..)),
                ));
            }
            (WorkloadKind::ListAppend | WorkloadKind::RwRegister, _) => {
                for [_, key, read] in steps(result) {
                    let is_lost =
                        |value: &Datum| read.as_list().map_or(read.is_null(), |list| !list.contains(value));
                    let lost = self.committed.remove(key).into_iter().flatten().filter(is_lost);
                    self.lost.extend(lost.map(|value| (key.clone(), value)));
                }
                self.final_reads.pop_front();
            }
            _ => _ = self.final_reads.pop_front(),
        }
        None
    }

    /// Whether another empty result would end the final read, so that its client should wait before it asks.
    pub fn is_nearly_drained(&self) -> bool {
        self.empty_results + 1 == EMPTY_RESULTS
    }

    /// Describes the committed writes that the final read lacks. An isolation level without real time permits that, since it
    /// may order the final read before them.
    pub fn lost_writes(&self) -> Option<String> {
        let (key, value) = self.lost.first()?;
        Some(format!(
            "the final read of key {key} lacks {value}, which a committed transaction wrote ({} lost in all)",
            self.lost.len()
        ))
    }
}

/// Returns the function, the key and the value of each step of a transaction.
fn steps(transaction: &Datum) -> impl Iterator<Item = &[Datum; 3]> {
    transaction.as_list().into_iter().flatten().filter_map(|step| step.as_list()?.first_chunk())
}

fn last_offset(records: &Datum) -> Option<&Datum> {
    records.as_list()?.last()?.as_list()?.first()
}

/// Returns the operations that read all that these have touched. For a lock or identifiers, they only show recovery.
fn final_reads(workload: ReadyWorkload, operations: &VecDeque<DrawnOperation>) -> VecDeque<WorkloadRequest> {
    let requests = operations.iter().map(|operation| &operation.request);
    let f = match workload.kind {
        WorkloadKind::Register | WorkloadKind::CasRegister => {
            let keys = BTreeSet::from_iter(requests.map(|request| request.key));
            return keys
                .into_iter()
                .map(|key| WorkloadRequest { f: "read", key, value: Datum::Null })
                .collect();
        }
        WorkloadKind::ListAppend | WorkloadKind::RwRegister => {
            let keys = BTreeSet::from_iter(
                requests.flat_map(|request| steps(&request.value)).map(|[_, key, _]| key),
            );
            let reads = Vec::from_iter(
                keys.into_iter().map(|key| Datum::list(["r".into(), key.clone(), Datum::Null])),
            );
            let transactions = reads.chunks(workload.max_transaction_length as usize);
            return transactions
                .map(|steps| WorkloadRequest::new("txn", Datum::List(steps.into())))
                .collect();
        }
        WorkloadKind::Set | WorkloadKind::Counter | WorkloadKind::Bank => "read",
        WorkloadKind::Queue => "dequeue",
        WorkloadKind::UniqueIds => "generate",
        WorkloadKind::FencedLock => "acquire",
        WorkloadKind::Stream => "poll",
    };
    [WorkloadRequest::new(f, Datum::Null)].into()
}

#[cfg(test)]
mod tests {
    use super::{Datum, Draws, MILLI, OperationSource, ReadyWorkload, WorkloadKind};

    #[test]
    fn only_three_empty_results_in_a_row_end_the_final_read() {
        for (kind, empty, full) in
            [(WorkloadKind::Queue, "null", "7"), (WorkloadKind::Stream, "[]", "[[1,7]]")]
        {
            let mut source =
                OperationSource::new(ReadyWorkload::new(kind), &Draws::new("", 0), 1, MILLI, 0..1);
            let [empty, full]: [Datum; 2] = [empty, full].map(|text| text.parse().unwrap());
            for result in [&empty, &empty, &full, &empty, &empty] {
                assert_eq!(source.final_read_succeeded(result), None);
            }
            assert!(source.is_nearly_drained());
            assert!(source.final_read_succeeded(&empty).is_some());
        }
    }
}
