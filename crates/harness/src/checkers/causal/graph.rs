//! The causal order of a history, as edges and as vector clocks.

use crate::checkers::object::DatumNumbers;
use crate::checkers::{ClientHistory, ClientOperation, Datum};
use seedfast_sim::BTreeMap;

/// Maximum number of entries of all vector clocks, which then take 512 MiB.
const MAX_CLOCK_ENTRIES: usize = 1 << 27;

/// What a read has returned.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ReadSource {
    Initial,
    Write(u32),
    Unwritten,
}

/// A read that depends on `loser` has returned a concurrent write, which therefore has to come later on every replica.
#[derive(Clone, Copy)]
pub(super) struct WriteConflict {
    pub(super) loser: u32,
    pub(super) read: u32,
}

/// Why an operation comes before another.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CausalEdge {
    Session,
    ReadsFrom,
    /// This read has chosen the later write.
    Conflict(u32),
}

/// A write's place in a *chain*: a sequence of writes, each of which precedes the next.
#[derive(Clone, Copy)]
struct ChainPlace {
    chain: u32,
    /// It begins at 1, so that 0 in a clock stands for no write.
    position: u32,
}

/// A write with its position in its chain, so that a search among writes reads no vertex.
#[derive(Clone, Copy)]
struct ChainedWrite {
    position: u32,
    write: u32,
}

#[derive(Clone, Default)]
struct CausalVertex {
    key: u32,
    /// The latest earlier operation of its process that has certainly taken effect.
    previous: Option<u32>,
    /// Present for a read that has succeeded.
    source: Option<ReadSource>,
    /// Whether it is a write that has taken effect.
    is_write: bool,
    /// For a write that has succeeded: the preceding such write of its process, and whether a later one follows.
    previous_write: Option<u32>,
    has_next_write: bool,
    /// Present for a write, once the clocks are known.
    place: Option<ChainPlace>,
    /// For each chain, the position of the latest write that precedes or is this operation. It lacks the later chains.
    clock: Vec<u32>,
    /// By the chain of the loser. The latest loser of a chain implies the earlier ones.
    conflicts: BTreeMap<u32, WriteConflict>,
}

pub(super) struct CausalGraph<'a> {
    pub(super) history: &'a ClientHistory,
    /// The reads that have succeeded.
    pub(super) reads: Vec<u32>,
    operations: Vec<CausalVertex>,
    /// For each key and each chain that writes it, those writes in their order.
    writes_by_key: Vec<BTreeMap<u32, Vec<ChainedWrite>>>,
}

fn is_read(operation: &ClientOperation) -> bool {
    matches!(&*operation.f, "read" | "get")
}

impl<'a> CausalGraph<'a> {
    /// Finds the edges. The error says why the history cannot be decided.
    pub(super) fn new(history: &'a ClientHistory, initial: &Datum) -> Result<Self, String> {
        let mut graph = CausalGraph {
            history,
            reads: Vec::new(),
            operations: vec![CausalVertex::default(); history.operations().len()],
            writes_by_key: Vec::new(),
        };
        graph.find_sources(initial)?;
        graph.link_sessions();
        Ok(graph)
    }

    fn find_sources(&mut self, initial: &Datum) -> Result<(), String> {
        let numbered = || self.history.operations().iter().zip(0..);
        let mut keys = DatumNumbers::default();
        let mut values = DatumNumbers::default();
        let mut writes = BTreeMap::<(u32, u32), u32>::new();
        for (operation, number) in numbered() {
            let key = keys.number(&operation.key);
            self.operations[number as usize].key = key;
            if is_read(operation) || operation.is_failed() {
                continue;
            }
            let problem = if !matches!(&*operation.f, "write" | "put") {
                "is neither a read nor a write: use only those".to_owned()
            } else if operation.argument == *initial {
                "writes the initial value: write another one".to_owned()
            } else if let Some(first) = writes.insert((key, values.number(&operation.argument)), number) {
                format!("repeats {}: write each value only once", self.history.describe(first))
            } else {
                continue;
            };
            return Err(format!(
                "causal models need registers with unique values, and {} {problem}",
                self.describe(number)
            ));
        }
        self.writes_by_key.resize_with(keys.values.len(), BTreeMap::new);

        for (read, number) in numbered().filter(|(operation, _)| is_read(operation) && operation.is_ok()) {
            let own = &mut self.operations[number as usize];
            own.source = Some(match writes.get(&(own.key, values.number(&read.result))) {
                Some(write) => ReadSource::Write(*write),
                None if read.result == *initial => ReadSource::Initial,
                None => ReadSource::Unwritten,
            });
            self.reads.push(number);
        }
        Ok(())
    }

    /// Links the operations of each process. A write in doubt counts only if it was read, and it may have taken effect
    /// after the later operations of its process.
    fn link_sessions(&mut self) {
        let mut is_observed = vec![false; self.operations.len()];
        for read in &self.reads {
            if let ReadSource::Write(write) = self.source(*read) {
                is_observed[write as usize] = true;
            }
        }
        let mut latest_operations = BTreeMap::<u64, u32>::new();
        let mut latest_writes = BTreeMap::<u64, u32>::new();
        for (operation, number) in self.history.operations().iter().zip(0..) {
            if !operation.is_ok() && !is_observed[number as usize] {
                continue;
            }
            let own = &mut self.operations[number as usize];
            own.previous = latest_operations.get(&operation.process).copied();
            if operation.is_ok() {
                latest_operations.insert(operation.process, number);
            }
            own.is_write = !is_read(operation);
            if own.is_write
                && operation.is_ok()
                && let Some(earlier) = latest_writes.insert(operation.process, number)
            {
                own.previous_write = Some(earlier);
                self.operations[earlier as usize].has_next_write = true;
            }
        }
    }

    pub(super) fn len(&self) -> usize {
        self.operations.len()
    }

    pub(super) fn source(&self, read: u32) -> ReadSource {
        self.operations[read as usize].source.expect("the read has succeeded")
    }

    /// Returns the writes that have taken effect.
    pub(super) fn writes(&self) -> impl Iterator<Item = u32> {
        (0..self.len() as u32).filter(|number| self.operations[*number as usize].is_write)
    }

    /// Whether an operation is a write to the key of another.
    pub(super) fn writes_key_of(&self, write: u32, other: u32) -> bool {
        let write = &self.operations[write as usize];
        write.is_write && write.key == self.operations[other as usize].key
    }

    pub(super) fn add_conflict(&mut self, winner: u32, conflict: WriteConflict) {
        let chain = self.place(conflict.loser).chain;
        let known = self.operations[winner as usize].conflicts.get(&chain);
        if known.is_none_or(|known| self.precedes(known.loser, conflict.loser)) {
            self.operations[winner as usize].conflicts.insert(chain, conflict);
        }
    }

    /// Returns the operations that have an edge to this one.
    pub(super) fn causes(&self, number: u32) -> impl Iterator<Item = (u32, CausalEdge)> {
        let own = &self.operations[number as usize];
        let write = match own.source {
            Some(ReadSource::Write(write)) => Some((write, CausalEdge::ReadsFrom)),
            _ => None,
        };
        let losers =
            own.conflicts.values().map(|conflict| (conflict.loser, CausalEdge::Conflict(conflict.read)));
        own.previous.map(|previous| (previous, CausalEdge::Session)).into_iter().chain(write).chain(losers)
    }

    /// Returns all operations, each after its causes. The error is an operation on a cycle.
    pub(super) fn sorted(&self) -> Result<Vec<u32>, u32> {
        #[derive(Clone, Copy, PartialEq)]
        enum SortingMark {
            New,
            Open,
            Sorted,
        }
        let mut marks = vec![SortingMark::New; self.len()];
        let mut order = Vec::with_capacity(self.len());
        // A chain of causes can be as long as the history, so the search has a stack of its own.
        let mut stack = Vec::new();
        for root in 0..self.len() as u32 {
            if marks[root as usize] == SortingMark::New {
                marks[root as usize] = SortingMark::Open;
                stack.push((root, self.causes(root)));
            }
            while let Some((number, causes)) = stack.last_mut() {
                let Some((cause, _)) = causes.next() else {
                    marks[*number as usize] = SortingMark::Sorted;
                    order.push(*number);
                    stack.pop();
                    continue;
                };
                match marks[cause as usize] {
                    SortingMark::New => {
                        marks[cause as usize] = SortingMark::Open;
                        stack.push((cause, self.causes(cause)));
                    }
                    SortingMark::Open => return Err(cause),
                    SortingMark::Sorted => {}
                }
            }
        }
        Ok(order)
    }

    /// Computes the vector clocks, in an order that has each operation after its causes. The error says that they are too large.
    pub(super) fn set_clocks(&mut self, order: &[u32]) -> Result<(), String> {
        // The last write of each chain so far.
        let mut tails: Vec<u32> = Vec::new();
        let mut entries = 0;
        for &number in order {
            let mut clock = vec![0; tails.len()];
            for (cause, _) in self.causes(number) {
                for (own, other) in clock.iter_mut().zip(&self.operations[cause as usize].clock) {
                    *own = (*own).max(*other);
                }
            }
            if self.operations[number as usize].is_write {
                let chain = self.chain_for(number, &clock, &tails).unwrap_or_else(|| {
                    tails.push(number);
                    clock.push(0);
                    tails.len() - 1
                });
                tails[chain] = number;
                clock[chain] += 1;
                let own = &mut self.operations[number as usize];
                let position = clock[chain];
                own.place = Some(ChainPlace { chain: chain as u32, position });
                let writes = self.writes_by_key[own.key as usize].entry(chain as u32).or_default();
                writes.push(ChainedWrite { position, write: number });
            }
            entries += clock.len();
            if entries > MAX_CLOCK_ENTRIES {
                return Err(format!(
                    "{} concurrent sessions are too many for {} operations: use fewer of either",
                    tails.len(),
                    self.len()
                ));
            }
            clock.shrink_to_fit();
            self.operations[number as usize].clock = clock;
        }
        Ok(())
    }

    /// Returns a chain that a write can continue. Clients often get a new process after a timeout, so one that has ended
    /// passes its chain on, and the clocks stay short.
    fn chain_for(&self, write: u32, clock: &[u32], tails: &[u32]) -> Option<usize> {
        if let Some(previous) = self.operations[write as usize].previous_write {
            return Some(self.place(previous).chain as usize);
        }
        tails.iter().zip(clock).position(|(tail, seen)| {
            !self.operations[*tail as usize].has_next_write && self.place(*tail).position == *seen
        })
    }

    fn place(&self, write: u32) -> ChainPlace {
        self.operations[write as usize].place.expect("the write has taken effect")
    }

    /// Whether a write causally precedes another operation.
    pub(super) fn precedes(&self, write: u32, later: u32) -> bool {
        let ChainPlace { chain, position } = self.place(write);
        let seen = self.operations[later as usize].clock.get(chain as usize);
        write != later && seen.is_some_and(|seen| *seen >= position)
    }

    /// Returns for each chain the latest write to the key of a read that precedes the read.
    pub(super) fn latest_writes_before(&self, read: u32) -> impl Iterator<Item = u32> {
        let own = &self.operations[read as usize];
        self.writes_by_key[own.key as usize].iter().filter_map(|(chain, writes)| {
            let seen = *own.clock.get(*chain as usize)?;
            let preceding = writes.partition_point(|write| write.position <= seen);
            Some(writes[..preceding].last()?.write)
        })
    }

    /// Describes an operation with its key, because a chain passes through several.
    pub(super) fn describe(&self, number: u32) -> String {
        let call = self.history.describe(number);
        match &self.history.operations()[number as usize].key {
            Datum::Null => call,
            // A protocol's own request names its key.
            _ if self.history.wording.contains_key(&number) => call,
            key => format!("key {}: {call}", key.brief()),
        }
    }
}
