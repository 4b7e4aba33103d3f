//! Generates histories of transactions from a small multi-version database, for tests and benchmarks.

use crate::checkers::{ClientHistory, CompletionType, ConsistencyModel, Datum, EntrySource};
use crate::sampler::Draws;

const CLIENTS: u64 = 10;
/// Number of keys that are in use at a time.
const ACTIVE_KEYS: u64 = 10;
/// Number of transactions after which the oldest key is replaced, so that lists stay short.
const KEY_PERIOD: u64 = 25;

#[derive(Clone, Default)]
struct VersionedRow {
    /// The written values with the times of their commits; `u64::MAX` before the commit.
    values: Vec<(i64, u64)>,
    /// The transaction that holds the write lock.
    owner: Option<u32>,
}

struct RunningTransaction {
    number: u32,
    began: u64,
    /// The key of each step, with the value if it is a write.
    steps: Vec<(u64, Option<i64>)>,
    results: Vec<Datum>,
}

struct VersionedDatabase {
    isolation: ConsistencyModel,
    has_lists: bool,
    rows: Vec<VersionedRow>,
}

impl VersionedDatabase {
    fn encode(&self, (key, written): (u64, Option<i64>), read: Datum) -> Datum {
        let write = if self.has_lists { "append" } else { "w" };
        Datum::list([written.map_or("r", |_| write).into(), key.into(), written.map_or(read, Datum::Int)])
    }

    /// Executes the next step. Once the transaction is over, returns whether it may commit.
    fn step(&mut self, transaction: &mut RunningTransaction, now: u64) -> Option<bool> {
        let snapshot =
            if self.isolation == ConsistencyModel::ReadCommitted { now } else { transaction.began };
        let has_changed = |row: &VersionedRow| row.values.iter().any(|(_, at)| (snapshot..now).contains(at));
        let Some(&(key, written)) = transaction.steps.get(transaction.results.len()) else {
            let is_current = !transaction.steps.iter().any(|(key, _)| has_changed(&self.rows[*key as usize]));
            return Some(is_current || self.isolation == ConsistencyModel::SnapshotIsolation);
        };
        let row = &mut self.rows[key as usize];
        if let Some(value) = written {
            if has_changed(row) || *row.owner.get_or_insert(transaction.number) != transaction.number {
                return Some(false);
            }
            row.values.push((value, u64::MAX));
        }
        let is_owner = row.owner == Some(transaction.number);
        let mut visible =
            row.values.iter().filter(|(_, at)| *at < snapshot || is_owner).map(|(value, _)| *value);
        let read = if self.has_lists { Datum::list(visible) } else { visible.next_back().into() };
        transaction.results.push(self.encode((key, written), read));
        None
    }

    fn finish(&mut self, transaction: &RunningTransaction, commits: bool, now: u64) {
        for (key, _) in &transaction.steps {
            let row = &mut self.rows[*key as usize];
            if row.owner.take_if(|owner| *owner == transaction.number).is_some() {
                row.values.retain(|(_, at)| commits || *at < now);
                row.values.iter_mut().for_each(|(_, at)| *at = now.min(*at));
            }
        }
    }
}

/// Returns `count` transactions of ten clients over lists or registers, some of which fail or are in doubt. With
/// `ReadCommitted` and `SnapshotIsolation`, the history is full of the anomalies that these permit. With any other
/// model it is strictly serializable.
#[doc(hidden)]
pub fn generate_transactions(
    seed: u64,
    count: usize,
    isolation: ConsistencyModel,
    has_lists: bool,
) -> ClientHistory {
    let mut draw = Draws::new("transactions", seed).of("clients");
    let rows = vec![VersionedRow::default(); (count as u64 / KEY_PERIOD + ACTIVE_KEYS) as usize];
    let mut database = VersionedDatabase { isolation, has_lists, rows };
    let mut history = ClientHistory::default();
    let mut clients: Vec<(u64, Option<RunningTransaction>)> =
        (0..CLIENTS).map(|process| (process, None)).collect();
    let mut values = 1..;
    let mut now = 0;
    while history.operations().len() < count {
        now += 1_000;
        let (process, running) = &mut clients[draw.between(0, CLIENTS - 1) as usize];
        let Some(transaction) = running else {
            let oldest = history.operations().len() as u64 / KEY_PERIOD;
            let steps: Vec<_> = (0..draw.between(1, 4))
                .map(|_| {
                    (oldest + draw.between(0, ACTIVE_KEYS - 1), values.next().filter(|_| draw.percent(40)))
                })
                .collect();
            let argument = Datum::list(steps.iter().map(|step| database.encode(*step, Datum::Null)));
            let number = history.invoke(now, EntrySource::Unknown, *process, "txn", Datum::Null, argument);
            *running = Some(RunningTransaction { number, began: now, steps, results: Vec::new() });
            continue;
        };
        let Some(commits) = database.step(transaction, now) else { continue };
        database.finish(transaction, commits, now);
        let (outcome, result) = if draw.percent(2) {
            *process += CLIENTS;
            (CompletionType::Info, Datum::Null)
        } else if commits {
            (CompletionType::Ok, Datum::list(transaction.results.drain(..)))
        } else {
            (CompletionType::Fail, Datum::Null)
        };
        history.complete(now, EntrySource::Unknown, transaction.number, outcome, result);
        *running = None;
    }
    history
}
