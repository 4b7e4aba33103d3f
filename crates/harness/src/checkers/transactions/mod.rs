//! Checks transactions over lists and registers for the anomalies that an isolation level forbids. The definitions are
//! Adya's, and the inference from what clients observed is that of Elle (Kingsbury and Alvaro, 2020).
//!
//! [`keys`] sorts the steps by key. [`lists`] and [`registers`] find the write that each read observed and the order of
//! the versions, and add the resulting dependencies to a [`graph`]. [`cycles`] searches it, and [`explain`] describes
//! what it finds.
//!
//! # Steps
//!
//! | step | meaning |
//! |---|---|
//! | `["append", KEY, ELEMENT]` | appends to a list |
//! | `["w", KEY, VALUE]` | writes a register |
//! | `["r", KEY, null]` | reads; the `ok` entry has the list or value in place of `null`, unless the key is empty |
//!
//! Keys start empty, unless `--initial-value` or a judge's `initial_value` states what registers hold at first. No
//! transaction may write that value, and lists cannot have one. A value may be written to a key only once, except that
//! a failed transaction may be retried. A history that repeats a value is refused, except by the model
//! `multi-register`.
//!
//! A transaction in doubt counts as committed once another has read one of its writes. Its own reads are ignored, and
//! it may have committed at any time after its invocation.
//!
//! # Models and anomalies
//!
//! T1 precedes T2 if T2 wrote after T1's write (`ww`), if T2 read T1's write (`wr`), or if T1's read missed T2's write
//! (`rw`). Each model also forbids the anomalies above its own.
//!
//! | model | forbids | meaning |
//! |---|---|---|
//! | `read-uncommitted` | `G0` | a cycle of `ww` |
//! | | `garbage-read` | a value that no transaction wrote |
//! | | `duplicate-elements` | a list that has an element twice |
//! | `read-committed` | `G1a` | a dirty read of a failed transaction's write |
//! | | `G1b` | a dirty read of a write that was not its transaction's last on the key |
//! | | `G1c` | a cycle of `ww` and `wr` |
//! | | `dirty-update` | an append on top of a failed one |
//! | | `future-read` | a read of the transaction's own later write |
//! | | `incompatible-order` | a list that contradicts another read, or the order of one transaction's appends |
//! | `snapshot-isolation` | `internal` | a read that contradicts its transaction's earlier reads or writes |
//! | | `lost-update` | two transactions read the same version of a key, and both wrote to it |
//! | | `G-single` | a cycle with one `rw`, such as read skew |
//! | | `G-nonadjacent` | a cycle in which no `rw` directly follows another, such as a long fork |
//! | | `cyclic-versions` | every order of the writes to registers gives a cycle that the model forbids |
//! | `repeatable-read`, `serializable` | `G2-item` | any other cycle, such as write skew |
//!
//! PostgreSQL's `REPEATABLE READ` is `snapshot-isolation`. The last two models differ only for predicate reads, which
//! are not checked.
//!
//! None of these forbids a stale read. Before any of them but `repeatable-read`, the prefix `strong-session-` adds the
//! order of each process's transactions, and `strong-` adds real time. `strong-serializable` is `strict-serializable`.
//! A cycle that needs such an order is named like `G-single-process` or `G-single-realtime`. A final read that lacks a
//! committed write can pass for a stale one, so test durability with a `strong-` model from `strong-snapshot-isolation`
//! up.
//!
//! Five more levels lie between `read-committed` and `snapshot-isolation`, and take no prefix:
//!
//! | model | also forbids |
//! |---|---|
//! | `cursor-stability` | `lost-update` |
//! | `monotonic-atomic-view` | `fractured-read`: after reading one write of a transaction, a read misses another. In registers it may show as `cyclic-versions` |
//! | `read-atomic` | the same with the reads in either order, and `internal` |
//! | `update-atomic` | those of `read-atomic`, and `lost-update` |
//! | `consistent-view` | `internal`, `lost-update` and `G-single`. `check` also calls it `parallel-snapshot-isolation` |
//!
//! Elle does not look for fractured reads at these levels, so it accepts more. `--consistency-models` takes a list,
//! also with Adya's names such as `PL-2`. Elle's `monotonic-view`, `monotonic-snapshot-read`, `causal-cerone`,
//! `prefix`, `forward-consistent-view` and `update-serializable` have no checker. A history breaks them if it breaks a
//! weaker level, holds if it satisfies a stronger one, and is otherwise `UNCHECKED`. Levels for which Elle defines no
//! anomaly, such as `PRAM`, are refused. For registers, there is `--model causal`.
//!
//! As in elle-cli, `list-append` and `rw-register` mean `strict-serializable`, and `long-fork` only compares reads of
//! keys that are written once. Unlike in Elle, a `garbage-read` breaks these models too.
//!
//! # Limits
//!
//! - Prefer lists, and read every key at the end. The verdict is then exact, because the reads show the order of all
//!   writes.
//! - The order of a register's writes is inferred from what each transaction read, and from the process or real time
//!   where the model respects those. Writes without a preceding read can hide an anomaly, but never cause a false
//!   report. Elle infers less by default, so it accepts some histories that fail here.
//! - The count of a type of cycle is the number of transactions that are the latest of such a cycle and of no worse
//!   one.
//! - The search for the shortest cycle and the counts follows at most two million edges, and 200 more for each
//!   transaction. Beyond that, counts can be too low and a longer cycle may be shown. The verdict does not depend on
//!   this bound, except that `consistent-view` is then `undecided`.
//!
//! `cargo test -p seedfast-harness brute_force` compares the verdicts with those of a checker that tries every
//! execution.

mod cycles;
mod explain;
mod fractured;
mod generate;
mod graph;
mod keys;
mod lists;
mod long_fork;
mod multi_register;
#[cfg(test)]
mod property_tests;
mod registers;
#[cfg(test)]
mod tests;

pub use generate::generate_transactions;

use super::{Analysis, CheckSettings, ClientHistory, ConsistencyModel, MalformedHistory};
use cycles::{CycleClass, CycleFinder};
use graph::{Basis, Dependency, DependencyGraph, DependencyKind};
use keys::KeyAccesses;
use seedfast_sim::BTreeMap;
use seedfast_sim::sorting::SharedSort;

/// The anomalies that need no search, each with the class of cycles along with which a level forbids it. Those that
/// can cause others come first.
const DIRECT_ANOMALIES: [(&str, CycleClass); 9] = [
    ("garbage-read", CycleClass::G0),
    ("duplicate-elements", CycleClass::G0),
    ("G1a", CycleClass::G1c),
    ("dirty-update", CycleClass::G1c),
    ("G1b", CycleClass::G1c),
    ("future-read", CycleClass::G1c),
    ("incompatible-order", CycleClass::G1c),
    ("internal", CycleClass::Single),
    ("lost-update", CycleClass::Single),
];

/// What is wrong with the value of a garbage read.
const UNWRITTEN: &str =
    "which no transaction wrote there (keys start empty, unless an initial value is stated)";

/// Number of reads from which it is no accident that all of them are empty.
const MANY_READS: u64 = 20;

/// An isolation level.
#[derive(Clone, Copy)]
struct Isolation {
    model: ConsistencyModel,
    /// The widest class of cycles that it forbids.
    forbidden: CycleClass,
    /// The order that transactions must respect.
    order: Basis,
}

/// Whether the verdict of a model of transactions depends on their order in real time.
pub(super) fn needs_real_time(model: ConsistencyModel) -> bool {
    model != ConsistencyModel::LongFork && Isolation::of(model).order == Basis::Realtime
}

impl Isolation {
    fn of(model: ConsistencyModel) -> Isolation {
        use ConsistencyModel as Model;
        let (forbidden, order) = match model {
            Model::ReadUncommitted => (CycleClass::G0, Basis::Data),
            Model::StrongSessionReadUncommitted => (CycleClass::G0, Basis::Process),
            Model::StrongReadUncommitted => (CycleClass::G0, Basis::Realtime),
            Model::ReadCommitted
            | Model::CursorStability
            | Model::MonotonicAtomicView
            | Model::ReadAtomic
            | Model::UpdateAtomic => (CycleClass::G1c, Basis::Data),
            Model::ConsistentView => (CycleClass::Single, Basis::Data),
            Model::StrongSessionReadCommitted => (CycleClass::G1c, Basis::Process),
            Model::StrongReadCommitted => (CycleClass::G1c, Basis::Realtime),
            Model::SnapshotIsolation => (CycleClass::Nonadjacent, Basis::Data),
            Model::StrongSessionSnapshotIsolation => (CycleClass::Nonadjacent, Basis::Process),
            Model::StrongSnapshotIsolation => (CycleClass::Nonadjacent, Basis::Realtime),
            // These two differ only for predicates, which the histories do not have.
            Model::RepeatableRead | Model::Serializable => (CycleClass::G2, Basis::Data),
            Model::StrongSessionSerializable => (CycleClass::G2, Basis::Process),
            _ => (CycleClass::G2, Basis::Realtime),
        };
        Isolation { model, forbidden, order }
    }

    /// Returns whether it forbids one of the [`DIRECT_ANOMALIES`], or a fractured read. Levels from G-single on report
    /// the latter as that cycle.
    fn forbids(self, name: &str) -> bool {
        use ConsistencyModel::{CursorStability, MonotonicAtomicView, ReadAtomic, UpdateAtomic};
        match (name, self.model) {
            ("fractured-read", MonotonicAtomicView | ReadAtomic | UpdateAtomic)
            | ("internal", ReadAtomic | UpdateAtomic)
            | ("lost-update", CursorStability | UpdateAtomic) => true,
            _ => DIRECT_ANOMALIES.iter().any(|(other, class)| *other == name && *class <= self.forbidden),
        }
    }

    /// Returns whether the read at `step` must observe the writes of a transaction of which `first_read` observed one.
    fn must_observe(self, first_read: u32, step: u32) -> bool {
        match self.model {
            ConsistencyModel::MonotonicAtomicView => first_read < step,
            _ => self.forbidden >= CycleClass::Single || self.forbids("fractured-read"),
        }
    }
}

/// The state of one check. A transaction has the number of its operation.
struct TransactionChecker<'a> {
    history: &'a ClientHistory,
    isolation: Isolation,
    settings: &'a CheckSettings,
    analysis: &'a mut Analysis,
    /// Whether each transaction is known to have committed. Only those have dependencies.
    committed: Vec<bool>,
    graph: DependencyGraph,
}

pub(super) fn check(
    history: &ClientHistory,
    model: ConsistencyModel,
    settings: &CheckSettings,
    analysis: &mut Analysis,
) -> Result<(), MalformedHistory> {
    if model == ConsistencyModel::MultiRegister {
        return multi_register::check(history, &settings.initial_value, analysis);
    }
    let mut keys = keys::index(history, &settings.initial_value)?;
    let accesses = || keys.iter().flat_map(|key| &key.accesses);
    analysis.add("reads", accesses().filter(|access| !access.is_write).count());
    analysis.add("writes", accesses().filter(|access| access.is_write).count());
    let has_seen_data =
        accesses().any(|read| !read.is_write && !read.value.is_null() && read.value.as_list() != Some(&[]));
    if analysis.count("reads") == 0 {
        analysis.unchecked =
            Some("no transaction with a read succeeded: read the keys that are written".into());
    } else if !has_seen_data && (analysis.count("writes") == 0 || analysis.count("reads") >= MANY_READS) {
        analysis.unchecked =
            Some("every read was empty: write to the keys, and record what the reads return".into());
    }
    if model == ConsistencyModel::LongFork {
        return long_fork::check(history, &keys, settings, analysis);
    }
    let mut checker = TransactionChecker {
        history,
        isolation: Isolation::of(model),
        settings,
        analysis,
        committed: history.operations().iter().map(|operation| operation.is_ok()).collect(),
        graph: DependencyGraph::new(history.operations().len() as u32),
    };
    // A read of any key can prove that a transaction committed, so all reads precede the first dependency.
    for key in &mut keys {
        if key.is_list {
            checker.resolve_list(key)
        } else {
            checker.resolve_register(key)
        }
        checker.check_internal(key);
        checker.check_lost_updates(key);
    }
    checker
        .analysis
        .anomalies
        .shared_sort_by_key(|found| DIRECT_ANOMALIES.iter().position(|(name, _)| *name == found.name));
    if checker.isolation.forbids("fractured-read") {
        checker.check_fractured_reads(&keys);
    }
    checker.order_by_reads(&mut keys);
    for key in &mut keys {
        if key.is_list { checker.link_list(key) } else { checker.link_register(key) }
    }
    checker.link_clients();
    checker.check_cycles(&keys);
    Ok(())
}

impl TransactionChecker<'_> {
    /// Reports one of the [`DIRECT_ANOMALIES`], or only counts it if the level permits it.
    fn found(&mut self, name: &'static str, transactions: &[u32], what: &dyn Fn() -> String) {
        if !self.isolation.forbids(name) {
            return self.analysis.add(name, 1);
        }
        self.analysis.report(name, transactions, &|| what() + &explain::legend(self.history, transactions));
    }

    /// Returns the transaction that wrote a version, if it committed.
    fn installer(&self, key: &KeyAccesses<'_>, version: u32) -> Option<u32> {
        key.version(version).writer.filter(|writer| self.committed[*writer as usize])
    }

    /// Checks that a value in a read was written, and by a transaction that may have committed.
    fn observe(&mut self, key: &KeyAccesses<'_>, reader: u32, version: u32) {
        let read = || format!("T1 read {} from {key}", key.version(version).value.brief());
        match key.version(version).writer {
            None if self.settings.allow_unwritten_values => self.analysis.add("garbage-read", 1),
            None => {
                self.analysis.note_unwritten(key.version(version).value);
                self.found("garbage-read", &[reader], &|| format!("{}, {UNWRITTEN}", read()));
            }
            Some(writer) if self.history.operations()[writer as usize].is_failed() => {
                self.found("G1a", &[reader, writer], &|| format!("{}, but its writer T2 failed", read()));
            }
            // Where dirty reads are permitted, a read does not resolve a doubt.
            Some(writer) => self.committed[writer as usize] |= self.isolation.forbidden >= CycleClass::G1c,
        }
    }

    /// Checks that the latest write that a read observed is its writer's last one on the key.
    fn check_intermediate(&mut self, key: &KeyAccesses<'_>, reader: u32, version: u32) {
        let version = key.version(version);
        if let Some(writer) = version.writer.filter(|writer| *writer != reader && !version.is_final) {
            self.found("G1b", &[reader, writer], &|| {
                format!(
                    "T1 read {key} as T2 had left it after writing {}, but T2 then wrote to it again",
                    version.value.brief()
                )
            });
        }
    }

    /// Checks each read against the other steps of its own transaction.
    fn check_internal(&mut self, key: &KeyAccesses<'_>) {
        for steps in key.by_transaction().filter(|steps| steps.len() > 1) {
            let mut previous: Option<usize> = None;
            for (place, read) in steps.iter().enumerate().filter(|(_, step)| !step.is_write) {
                let transaction = read.transaction;
                let is_consistent = if key.is_list {
                    let appends = &steps[previous.map_or(0, |previous| previous + 1)..place];
                    let (old, new) =
                        read.elements().split_at(read.elements().len().saturating_sub(appends.len()));
                    new.iter().eq(appends.iter().map(|append| append.value))
                        && previous.is_none_or(|previous| steps[previous].elements() == old)
                } else {
                    place == 0 || steps[place - 1].value == read.value
                };
                previous = Some(place);
                let subject = || format!("T1 read {key} as {}", read.value.brief());
                if !is_consistent {
                    self.found("internal", &[transaction], &|| {
                        format!("{}, which contradicts its own earlier steps", subject())
                    });
                }
                let observed = if key.is_list { read.elements() } else { std::slice::from_ref(read.value) };
                if let Some(write) =
                    steps[place..].iter().find(|step| step.is_write && observed.contains(step.value))
                {
                    self.found("future-read", &[transaction], &|| {
                        format!("{} before it wrote {} itself", subject(), write.value.brief())
                    });
                }
            }
        }
    }

    /// Finds two transactions that read the same version and then wrote. Either order of their writes closes a cycle
    /// with a single anti-dependency, so that order need not be known.
    fn check_lost_updates(&mut self, key: &KeyAccesses<'_>) {
        let mut updaters = vec![None; key.versions.len()];
        for steps in key.by_transaction().filter(|steps| !steps[0].is_write) {
            let (Some(version), Some(write)) = (steps[0].version, steps.iter().rfind(|step| step.is_write))
            else {
                continue;
            };
            if let Some(other) = updaters[version as usize].replace(write) {
                let (first, second) = (other.transaction, write.transaction);
                if !self.isolation.forbids("lost-update") {
                    self.analysis.add("lost-update", 1);
                    continue;
                }
                self.analysis.report_cycle("lost-update", &[first, second], &|| {
                    explain::lost_update(self.history, key, steps[0].value, [other, write])
                });
            }
        }
    }

    /// Lets each reader of a key follow the writer of the version that it read.
    fn link_reads(&mut self, key: &KeyAccesses<'_>) {
        for (reader, version) in key.reads() {
            if let Some(writer) = self.installer(key, version) {
                let why = Dependency {
                    kind: DependencyKind::WriteRead,
                    basis: Basis::Data,
                    key: key.number,
                    version,
                };
                self.graph.add(writer, reader, why);
            }
        }
    }

    /// Adds the order within each process and that of real time, as far as the level demands them. A transaction in
    /// doubt follows others, but precedes none: it may commit at any later time.
    fn link_clients(&mut self) {
        let order = |basis| Dependency { kind: DependencyKind::Order, basis, key: 0, version: 0 };
        if self.isolation.order == Basis::Data {
            return;
        }
        let operations = self.history.operations();
        let committed: Vec<u32> =
            (0..operations.len() as u32).filter(|number| self.committed[*number as usize]).collect();
        let mut latest = BTreeMap::new();
        for &number in &committed {
            let operation = &operations[number as usize];
            if let Some(previous) = latest.get(&operation.process) {
                self.graph.add(*previous, number, order(Basis::Process));
            }
            if operation.is_ok() {
                latest.insert(operation.process, number);
            }
        }
        if self.isolation.order == Basis::Realtime {
            let suffixes = self.graph.suffixes(&committed);
            let began: Vec<u32> =
                committed.iter().map(|number| operations[*number as usize].invoked.index).collect();
            for &number in &committed {
                let returned = operations[number as usize].returned();
                if let Some(later) = suffixes.get(began.partition_point(|index| *index < returned)) {
                    self.graph.add(number, *later, order(Basis::Realtime));
                }
            }
        }
    }

    fn check_cycles(self, keys: &[KeyAccesses<'_>]) {
        let TransactionChecker { history, isolation, analysis, graph, .. } = self;
        let mut search = CycleFinder::new(graph);
        let mut report = |analysis: &mut Analysis, class, basis| {
            for cycle in search.find(class, basis) {
                let transactions: Vec<u32> = cycle.iter().map(|edge| edge.from).collect();
                analysis.report_cycle(cycles::name(&cycle), &transactions, &|| {
                    explain::cycle(history, keys, &cycle)
                });
            }
            if class == CycleClass::Single && class == isolation.forbidden && !search.is_exhaustive {
                analysis.undecided =
                    Some("the search for G-single exceeded its budget: check a shorter history".into());
            }
        };
        // Forbidden cycles come first, because a transaction closes only the first cycle that is found for it.
        let (forbidden, permitted) = CycleClass::ALL.split_at(isolation.forbidden as usize + 1);
        for basis in [Basis::Data, Basis::Process, Basis::Realtime] {
            if basis <= isolation.order {
                forbidden.iter().for_each(|class| report(analysis, *class, basis));
            }
        }
        // Another anomaly would refute the premise of these dependencies.
        if analysis.anomalies.is_empty() && keys.iter().any(|key| !key.is_list) {
            report(analysis, isolation.forbidden, Basis::FreshReads);
        }
        for class in permitted {
            search.find(*class, Basis::Data).iter().for_each(|cycle| analysis.add(cycles::name(cycle), 1));
        }
    }
}
