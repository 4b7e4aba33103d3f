//! The end of a workload, after the faults: every client writes, and then every client reads everything.
//!
//! The final writes use new keys and values, so that they cannot hide a loss. A step is repeated until it succeeds, and the
//! caller decides for how long.

use super::expected::{ExpectedValues, ValueProof};
use super::request::{last_offset, steps};
use super::values::UniqueValues;
use super::writers::WriterRoles;
use super::{ACCOUNTS, FIRST_BALANCE, ReadyWorkload, WorkloadKind, WorkloadRequest};
use crate::checkers::{CompletionType, Datum};
use seedfast_sim::BTreeSet;
use seedfast_sim::sorting::SharedSort;

/// The number of empty results in a row that end a queue or a stream. One is no proof: a consumer that has just
/// subscribed receives nothing at first, and a broker needs time to take back what it had sent to a restarted one.
pub(super) const EMPTY_RESULTS: u32 = 3;
/// The number of times that a client repeats reads which have all final writes, but lack older values. It is bounded
/// because a real loss would otherwise cost all of `settle` in each run of the shrinking.
const REPEATED_READS: u32 = 6;

/// What a successful operation of the ending has achieved.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EndingProgress {
    /// The client continues with its next operation.
    Advanced,
    /// The result does not reflect an earlier write, as this clause describes. The client tries again after a pause.
    Behind(String),
    /// Another empty result would end a queue or a stream, so the client waits before it asks again.
    NearlyDrained,
    /// A queue or a stream has ended. The history gets this `drain` with its result. An adapter gets no `drain`, because
    /// one in doubt would excuse the loss of every element.
    Drained(WorkloadRequest, Datum),
}

/// The progress of one client.
#[derive(Clone, Default)]
struct EndingSession {
    /// The place of its next operation in [`WorkloadEnding::write_steps`].
    write_step: usize,
    has_finished_writing: bool,
    /// The value that it has written, the token that it holds, or the first balances that it has read.
    carried: Datum,
    /// Number of its final reads that are complete.
    reads: usize,
    /// Number of attempts in vain at its final write, or at its present read.
    setbacks: u32,
    repeated_reads: u32,
    /// Number of empty results in a row from a queue or a stream.
    empty_results: u32,
    /// The records that it has received from a stream.
    records: Vec<Datum>,
    /// Number of its final enqueues that were acknowledged.
    enqueued: u64,
    /// The balances of its latest final read of a bank, in ascending order, because they may come in any.
    balances: Option<Vec<Datum>>,
    /// The keys and the acknowledged values that its final reads lack.
    lost: Vec<(Datum, Datum)>,
}

/// The final writes and reads of one run.
pub struct WorkloadEnding {
    kind: WorkloadKind,
    sessions: Vec<EndingSession>,
    reads: Vec<WorkloadRequest>,
    /// The key of the first client's final write. The others have the following ones.
    first_key: u64,
    values: UniqueValues,
    /// The client that drains a queue.
    pub(crate) drainer: usize,
    dequeues_in_doubt: u64,
    /// Whether a read of a bank has differed from the first balances.
    has_visible_transfer: bool,
    pub(super) writers: WriterRoles,
    expected: ExpectedValues,
}

impl WorkloadEnding {
    /// Plans the end of these operations, which write none of `values`.
    pub(super) fn new<'a>(
        workload: ReadyWorkload,
        requests: impl Iterator<Item = &'a WorkloadRequest>,
        values: UniqueValues,
        clients: usize,
        drainer: usize,
    ) -> Self {
        let mut keys = BTreeSet::new();
        for request in requests {
            keys.extend(request.key);
            keys.extend(steps(&request.value).filter_map(|[_, key, _]| Some(key.as_int()? as u64)));
        }
        let first_key = keys.last().map_or(0, |last| last + 1);
        // The new keys come first, because a replica that has them has probably caught up with the others too.
        let keys = (first_key..first_key + clients as u64).chain(keys);
        WorkloadEnding {
            kind: workload.kind,
            sessions: vec![EndingSession::default(); clients],
            reads: final_reads(workload, keys),
            first_key,
            values,
            drainer,
            dequeues_in_doubt: 0,
            has_visible_transfer: false,
            writers: WriterRoles::new(clients),
            expected: ExpectedValues::new(workload.kind),
        }
    }

    /// Returns a value that no other operation has.
    pub(super) fn unused_value(&mut self) -> Datum {
        self.values.take().into()
    }

    /// Takes an operation that has succeeded.
    pub(super) fn observe(&mut self, request: &WorkloadRequest, result: &Datum, proof: ValueProof) {
        self.expected.add(request, result, proof);
        if self.kind == WorkloadKind::Bank && request.f == "read" {
            self.has_visible_transfer |=
                balances(result).iter().any(|balance| *balance != FIRST_BALANCE.into());
        }
    }

    /// Takes an operation that has not succeeded.
    pub(super) fn count_doubt(&mut self, request: &WorkloadRequest, outcome: CompletionType) {
        self.dequeues_in_doubt += u64::from(request.f == "dequeue" && outcome == CompletionType::Info);
    }

    /// Returns the functions of which a final write consists.
    fn write_steps(&self) -> &'static [&'static str] {
        match self.kind {
            WorkloadKind::Register => &["write"],
            WorkloadKind::CasRegister => &["write", "cas"],
            WorkloadKind::ListAppend | WorkloadKind::RwRegister => &["txn"],
            WorkloadKind::Set | WorkloadKind::Counter => &["add"],
            WorkloadKind::Queue => &["enqueue", "dequeue"],
            WorkloadKind::UniqueIds => &["generate"],
            WorkloadKind::Bank => &["read", "transfer", "read"],
            WorkloadKind::FencedLock => &["acquire", "write", "release"],
            WorkloadKind::Stream => &["send"],
        }
    }

    /// Whether a client has to wait before its final write. Clients take turns at a lock, so that none starves.
    pub fn awaits_turn(&self, client: usize) -> bool {
        self.kind == WorkloadKind::FencedLock
            && self.sessions[..client].iter().any(|other| !other.has_finished_writing)
    }

    /// Returns the next operation of a client's final write, or `None` if that is over.
    pub fn next_write(&mut self, client: usize) -> Option<WorkloadRequest> {
        let write_step = self.sessions[client].write_step;
        // In these kinds every operation changes the store, so a read-only replica is of no use.
        let has_reads =
            !matches!(self.kind, WorkloadKind::Queue | WorkloadKind::UniqueIds | WorkloadKind::FencedLock);
        let is_excused = has_reads && self.writers.try_to_excuse(client);
        let Some(&f) = self.write_steps().get(write_step).filter(|_| !is_excused) else {
            let session = &mut self.sessions[client];
            session.has_finished_writing = true;
            session.setbacks = 0;
            return None;
        };
        Some(self.write_request(client, f))
    }

    /// Returns one more write, which depends on no earlier one. No checker expects it, so it must follow the history.
    pub fn extra_write(&mut self, client: usize) -> WorkloadRequest {
        let f = self.write_steps().iter().find(|f| **f != "read").expect("a final write writes");
        self.write_request(client, f)
    }

    fn write_request(&mut self, client: usize, f: &'static str) -> WorkloadRequest {
        let EndingSession { setbacks, ref carried, .. } = self.sessions[client];
        let carried = carried.clone();
        let key = self.first_key + client as u64;
        let value = match (f, self.kind) {
            ("read" | "dequeue" | "generate" | "acquire", _) => Datum::Null,
            (_, WorkloadKind::FencedLock) => carried,
            (_, WorkloadKind::Counter) => 1.into(),
            ("cas", _) => Datum::list([carried, self.unused_value()]),
            ("txn", kind) => {
                let write = if kind == WorkloadKind::ListAppend { "append" } else { "w" };
                Datum::list([Datum::list([write.into(), key.into(), self.unused_value()])])
            }
            ("transfer", _) => {
                // An account may be empty, so each attempt takes another. The amounts differ, so that they rarely cancel.
                let from = (client as u64 + u64::from(setbacks)) % ACCOUNTS;
                return WorkloadRequest::transfer(from, u64::from(from == 0), 1 + client as u64 % 7);
            }
            _ => self.unused_value(),
        };
        let has_key = matches!(self.kind, WorkloadKind::Register | WorkloadKind::CasRegister);
        WorkloadRequest { f, key: has_key.then_some(key), value }
    }

    /// Whether a client has read a bank, and has to wait for the reads that its own is compared with.
    pub fn awaits_reads(&self, client: usize) -> bool {
        self.sessions[client].balances.is_some() && self.sessions.iter().any(|other| other.balances.is_none())
    }

    /// Returns the next operation of a client's final read, or `None` if that is complete.
    pub fn next_read(&self, client: usize) -> Option<WorkloadRequest> {
        let session = &self.sessions[client];
        let takes_part = self.kind != WorkloadKind::Queue || client == self.drainer;
        let mut request = self.reads.get(session.reads).filter(|_| takes_part)?.clone();
        if let Some(offset) = last_offset(&session.records) {
            request.value = offset.clone();
        }
        Some(request)
    }

    /// Takes the [result](WorkloadRequest::result) of an operation that has succeeded.
    pub fn succeeded(&mut self, client: usize, request: &WorkloadRequest, result: &Datum) -> EndingProgress {
        self.observe(request, result, ValueProof::FinalWrite);
        let progress = match self.sessions[client].has_finished_writing {
            false => self.write_succeeded(client, request, result),
            true => self.read_succeeded(client, result),
        };
        if matches!(progress, EndingProgress::Behind(_)) {
            self.set_back(client, false);
        }
        progress
    }

    /// Takes an operation that has failed or is in doubt.
    pub fn failed(&mut self, client: usize, request: &WorkloadRequest, outcome: CompletionType) {
        self.sessions[client].empty_results = 0;
        self.count_doubt(request, outcome);
        if request.is_write() {
            self.writers.refused_finally(client);
        }
        // A lock expires without it.
        if request.f == "release" {
            return self.advance_write(client);
        }
        self.set_back(client, outcome == CompletionType::Info || self.kind == WorkloadKind::FencedLock);
    }

    /// Counts an attempt in vain. A step may only need time, or depend on an earlier one that has been undone, so
    /// repetitions of the step alternate with those of the whole write.
    fn set_back(&mut self, client: usize, must_start_over: bool) {
        let session = &mut self.sessions[client];
        session.setbacks += 1;
        if must_start_over || session.setbacks.is_multiple_of(2) {
            session.write_step = 0;
        }
    }

    fn advance_write(&mut self, client: usize) {
        self.sessions[client].write_step += 1;
        if self.sessions[client].write_step == self.write_steps().len() {
            if !self.writers.has_final_write() {
                // The store is back, so the pauses of the other clients begin short again.
                self.sessions.iter_mut().for_each(|session| session.setbacks = 0);
            }
            self.writers.accepted_finally(client);
        }
    }

    fn write_succeeded(
        &mut self,
        client: usize,
        request: &WorkloadRequest,
        result: &Datum,
    ) -> EndingProgress {
        if request.is_write() {
            self.writers.accepted_in_part(client);
        }
        let session = &mut self.sessions[client];
        match request.f {
            "enqueue" => {
                session.enqueued += 1;
                // Each `dequeue` in doubt may still take one element, so only more than that reveal a queue that drops all.
                if session.enqueued <= self.dequeues_in_doubt {
                    return EndingProgress::Advanced;
                }
            }
            "read" if session.carried.is_null() => session.carried = result.clone(),
            // A bank that has never shown a transfer gets the warning of its checker instead.
            "read" if session.write_step > 0 && session.carried == *result && self.has_visible_transfer => {
                let what = format!("still returned {result}, although a `transfer` was acknowledged");
                return EndingProgress::Behind(what);
            }
            "write" | "acquire" => session.carried = result.clone(),
            _ => {}
        }
        self.advance_write(client);
        EndingProgress::Advanced
    }

    /// Ends the final reads of a bank once all clients have read the same balances.
    fn compare_balances(&mut self, client: usize, result: &Datum) -> EndingProgress {
        let own = balances(result);
        self.sessions[client].balances = Some(own.clone());
        if self.awaits_reads(client) || self.sessions[client].reads > 0 {
            return EndingProgress::Advanced;
        }
        if let Some(other) =
            self.sessions.iter().flat_map(|other| &other.balances).find(|other| **other != own)
        {
            let [own, other] = [&own, other].map(|balances| Datum::list(balances.iter().cloned()));
            return EndingProgress::Behind(format!(
                "still had the balances {own}, and that of another adapter {other} (both sorted)"
            ));
        }
        self.sessions.iter_mut().for_each(|session| session.reads = 1);
        EndingProgress::Advanced
    }

    pub(crate) fn read_succeeded(&mut self, client: usize, result: &Datum) -> EndingProgress {
        if self.kind == WorkloadKind::Bank {
            return self.compare_balances(client, result);
        }
        let session = &mut self.sessions[client];
        let is_drained = matches!(self.kind, WorkloadKind::Queue | WorkloadKind::Stream);
        if is_drained {
            let is_empty = result.is_null() || result.as_list() == Some(&[]);
            session.records.extend_from_slice(result.as_list().unwrap_or_default());
            session.empty_results = if is_empty { session.empty_results + 1 } else { 0 };
            if session.empty_results + 1 == EMPTY_RESULTS {
                return EndingProgress::NearlyDrained;
            }
            if session.empty_results < EMPTY_RESULTS {
                return EndingProgress::Advanced;
            }
        }
        let records = Datum::list(session.records.iter().cloned());
        let missing = self.expected.missing_in(if is_drained { &records } else { result });
        if let Some(worst) = missing.last() {
            let is_final_write = worst.proof == ValueProof::FinalWrite;
            if is_final_write || session.repeated_reads < REPEATED_READS {
                session.repeated_reads += u32::from(!is_final_write);
                let why = if worst.proof == ValueProof::Read { "read before" } else { "acknowledged" };
                return EndingProgress::Behind(format!("still lacked {}, which was {why}", worst.value));
            }
        }
        let lost = missing.into_iter().filter(|missing| missing.proof > ValueProof::Read);
        session.lost.extend(lost.map(|lost| (lost.key, lost.value)));
        session.reads += 1;
        session.setbacks = 0;
        match is_drained {
            true => EndingProgress::Drained(WorkloadRequest::new("drain", Datum::Null), records),
            false => EndingProgress::Advanced,
        }
    }

    /// Returns the number of a client's attempts in vain at its final write, or at its present read.
    pub fn setbacks(&self, client: usize) -> u32 {
        self.sessions[client].setbacks
    }

    /// Whether the final write of some client has succeeded.
    pub fn has_final_write(&self) -> bool {
        self.writers.has_final_write()
    }

    /// Returns the number of elements that the final writes have put into a queue.
    pub fn final_enqueues(&self) -> u64 {
        self.sessions.iter().map(|session| session.enqueued).sum()
    }

    /// Returns for each client that was excused from its final write whether it had written before.
    pub fn excused(&self) -> impl Iterator<Item = bool> {
        self.writers.excused()
    }

    /// Describes the acknowledged writes that the final read of a client lacks.
    pub fn lost_writes(&self, client: usize) -> Option<String> {
        let lost = &self.sessions[client].lost;
        let what = match lost.first()? {
            (Datum::Null, value) => format!("lacks {value}, which was acknowledged"),
            (key, value) => format!("of key {key} lacks {value}, which a committed transaction wrote"),
        };
        Some(format!("the final read {what} ({} lost in all)", lost.len()))
    }
}

/// Returns the balances in a read of a bank, in ascending order.
fn balances(result: &Datum) -> Vec<Datum> {
    let mut balances = match result {
        Datum::Map(accounts) => accounts.iter().map(|(_, balance)| balance.clone()).collect(),
        _ => result.as_list().unwrap_or_default().to_vec(),
    };
    balances.shared_sort();
    balances
}

/// Returns the operations that read everything. A lock and a source of identifiers have nothing to read.
fn final_reads(workload: ReadyWorkload, keys: impl Iterator<Item = u64>) -> Vec<WorkloadRequest> {
    let f = match workload.kind {
        WorkloadKind::Register | WorkloadKind::CasRegister => {
            return keys
                .map(|key| WorkloadRequest { f: "read", key: Some(key), value: Datum::Null })
                .collect();
        }
        WorkloadKind::ListAppend | WorkloadKind::RwRegister => {
            let reads = Vec::from_iter(keys.map(|key| Datum::list(["r".into(), key.into(), Datum::Null])));
            let transactions = reads.chunks(workload.max_transaction_length as usize);
            return transactions
                .map(|steps| WorkloadRequest::new("txn", Datum::List(steps.into())))
                .collect();
        }
        WorkloadKind::UniqueIds | WorkloadKind::FencedLock => return Vec::new(),
        WorkloadKind::Set | WorkloadKind::Counter | WorkloadKind::Bank => "read",
        WorkloadKind::Queue => "dequeue",
        WorkloadKind::Stream => "poll",
    };
    vec![WorkloadRequest::new(f, Datum::Null)]
}

#[cfg(test)]
mod tests {
    use super::{Datum, EndingProgress, ReadyWorkload, UniqueValues, WorkloadEnding, WorkloadKind};
    use crate::ValueOrder;
    use crate::sampler::Draws;

    #[test]
    fn only_three_empty_results_in_a_row_end_the_final_read() {
        for (kind, empty, full) in
            [(WorkloadKind::Queue, "null", "7"), (WorkloadKind::Stream, "[]", "[[1,7]]")]
        {
            let values = UniqueValues::after(0, ValueOrder::new(0, &Draws::new("ending", 0)));
            let mut ending = WorkloadEnding::new(ReadyWorkload::new(kind), [].iter(), values, 1, 0);
            let [empty, full]: [Datum; 2] = [empty, full].map(|text| text.parse().unwrap());
            for result in [&empty, &empty, &full, &empty] {
                assert!(!matches!(ending.read_succeeded(0, result), EndingProgress::Drained(..)));
            }
            assert_eq!(ending.read_succeeded(0, &empty), EndingProgress::NearlyDrained);
            assert!(matches!(ending.read_succeeded(0, &empty), EndingProgress::Drained(..)));
        }
    }
}
