//! The models that a history can be checked against, and the recognition of its kind.

use super::object::has_keys_in_values;
use super::{ClientHistory, Datum};
use std::fmt;
use std::str::FromStr;

/// What a history is checked against. Where Elle, elle-cli, Knossos or Maelstrom has the model, it has their name.
///
/// ```
/// # use seedfast_harness::checkers::ConsistencyModel;
/// assert_eq!("fifo-queue".parse(), Ok(ConsistencyModel::FifoQueue));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum ConsistencyModel {
    /// Each key behaves as a single copy that executes every operation between its invocation and its completion.
    Linearizable,
    /// Registers with `read`, `write`, `cas` and `delete` are linearizable.
    CasRegister,
    /// Strings or lists with `get`, `put` and `append` are linearizable.
    Kv,
    /// A lock is never acquired while it is held, nor released while it is free.
    Mutex,
    /// The tokens of a lock increase, and no write with an outdated token succeeds. Leases may expire.
    FencedLock,
    /// The last read of a set has every acknowledged element, and only added ones.
    Set,
    /// No element that was acknowledged or read is lost, and every read has only added elements, once each.
    SetFull,
    /// As `set-full`, and the set is linearizable, so no read is stale.
    LinearizableSet,
    /// Every acknowledged element is delivered at least once, and only enqueued ones are.
    Queue,
    /// As `queue`, and no element is delivered twice.
    ExactlyOnceQueue,
    /// As `exactly-once-queue`, and no element overtakes another.
    FifoQueue,
    /// Every read lies between the additions that must and those that may have taken effect.
    Counter,
    /// No value is generated twice.
    UniqueIds,
    /// Every read of all accounts has the same total and no negative balance.
    Bank,
    /// All consumers of a log or watch receive the same records in the same order, without gaps.
    Stream,
    /// Transactions show no G0.
    ReadUncommitted,
    /// Transactions show neither G0 nor G1.
    ReadCommitted,
    /// Each transaction reads from one snapshot, and concurrent transactions write different keys.
    SnapshotIsolation,
    /// Transactions show none of G0, G1 and G2-item.
    RepeatableRead,
    /// Transactions appear to execute one at a time.
    Serializable,
    /// Transactions appear to execute one at a time, in an order that respects real time.
    StrictSerializable,
    /// As `read-uncommitted`, and transactions respect the order within each process.
    StrongSessionReadUncommitted,
    /// As `read-committed`, and transactions respect the order within each process.
    StrongSessionReadCommitted,
    /// As `snapshot-isolation`, and transactions respect the order within each process.
    StrongSessionSnapshotIsolation,
    /// As `serializable`, and transactions respect the order within each process.
    StrongSessionSerializable,
    /// As `read-uncommitted`, and transactions respect real time.
    StrongReadUncommitted,
    /// As `read-committed`, and transactions respect real time.
    StrongReadCommitted,
    /// As `snapshot-isolation`, and transactions respect real time.
    StrongSnapshotIsolation,
    /// Transactions over lists are strictly serializable.
    ListAppend,
    /// Transactions over registers are strictly serializable.
    RwRegister,
    /// No two reads observe independent writes in opposite orders.
    LongFork,
    /// As `read-committed`, and after a read of one write of a transaction, later reads miss none of its others.
    MonotonicAtomicView,
    /// As `read-committed`, and a transaction reads all writes of another or none.
    ReadAtomic,
    /// As `read-committed`, and no update is lost.
    CursorStability,
    /// As `read-atomic`, and no update is lost.
    UpdateAtomic,
    /// Transactions show none of G0, G1 and G-single.
    ConsistentView,
    /// Transactions over registers are linearizable. Values may repeat, which takes a search.
    MultiRegister,
    /// A read that has an element also has those that were acknowledged before its `write` began.
    Comments,
    /// A read that observes one of a process's inserts also observes its earlier ones.
    Sequential,
    /// As `set-full`, with `broadcast` in place of `add`.
    Broadcast,
    /// The final reads have the sum of the acknowledged additions and of some that are in doubt.
    PnCounter,
    /// Consumers of Jepsen's Kafka workload agree on the offsets, and neither skip nor repeat a record.
    Kafka,
    /// Every reply repeats its request.
    Echo,
    /// A read of a register misses no write on which it depends, through its own process or through values that were read.
    Causal,
    /// As `causal`, and all reads agree on one order of concurrent writes.
    CausalConvergence,
}

impl ConsistencyModel {
    /// Every model.
    pub const ALL: &[Self] = &[
        Self::Linearizable,
        Self::CasRegister,
        Self::Kv,
        Self::Mutex,
        Self::FencedLock,
        Self::Set,
        Self::SetFull,
        Self::LinearizableSet,
        Self::Queue,
        Self::ExactlyOnceQueue,
        Self::FifoQueue,
        Self::Counter,
        Self::UniqueIds,
        Self::Bank,
        Self::Stream,
        Self::ReadUncommitted,
        Self::ReadCommitted,
        Self::SnapshotIsolation,
        Self::RepeatableRead,
        Self::Serializable,
        Self::StrictSerializable,
        Self::StrongSessionReadUncommitted,
        Self::StrongSessionReadCommitted,
        Self::StrongSessionSnapshotIsolation,
        Self::StrongSessionSerializable,
        Self::StrongReadUncommitted,
        Self::StrongReadCommitted,
        Self::StrongSnapshotIsolation,
        Self::ListAppend,
        Self::RwRegister,
        Self::LongFork,
        Self::MonotonicAtomicView,
        Self::ReadAtomic,
        Self::CursorStability,
        Self::UpdateAtomic,
        Self::ConsistentView,
        Self::MultiRegister,
        Self::Comments,
        Self::Sequential,
        Self::Broadcast,
        Self::PnCounter,
        Self::Kafka,
        Self::Echo,
        Self::Causal,
        Self::CausalConvergence,
    ];

    /// Returns the kind of history that it applies to. `linearizable` also accepts mutexes, sets and transactions.
    pub fn kind(self) -> HistoryKind {
        match self {
            Self::Linearizable | Self::CasRegister | Self::Kv | Self::Causal | Self::CausalConvergence => {
                HistoryKind::Register
            }
            Self::Mutex => HistoryKind::Mutex,
            Self::FencedLock => HistoryKind::FencedLock,
            Self::Set
            | Self::SetFull
            | Self::LinearizableSet
            | Self::Comments
            | Self::Sequential
            | Self::Broadcast => HistoryKind::Set,
            Self::Queue | Self::ExactlyOnceQueue | Self::FifoQueue => HistoryKind::Queue,
            Self::Counter | Self::PnCounter => HistoryKind::Counter,
            Self::UniqueIds => HistoryKind::UniqueIds,
            Self::Bank => HistoryKind::Bank,
            Self::Stream | Self::Kafka => HistoryKind::Stream,
            Self::Echo => HistoryKind::Echo,
            _ => HistoryKind::Transactions,
        }
    }

    /// Whether it is one of the causal models, which judge sessions and ignore real time.
    pub fn is_causal(self) -> bool {
        matches!(self, Self::Causal | Self::CausalConvergence)
    }

    /// Whether its verdict can depend on the order in which the entries of different processes stand.
    #[doc(hidden)]
    pub fn needs_real_time(self) -> bool {
        if self.kind() == HistoryKind::Transactions {
            return super::transactions::needs_real_time(self);
        }
        !self.is_causal() && !matches!(self, Self::UniqueIds | Self::Echo)
    }

    /// Returns the functions that it can decide. For a set, the first one inserts.
    pub(super) fn functions(self) -> &'static [&'static str] {
        match self {
            Self::Comments | Self::Sequential => &["write", "read"],
            Self::Broadcast => &["broadcast", "read"],
            Self::Causal | Self::CausalConvergence => &["read", "write", "get", "put"],
            Self::Kafka => &["send", "poll", "assign", "subscribe", "crash", "debug-topic-partitions"],
            _ => self.kind().functions(),
        }
    }

    /// Returns the name by which users select it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Linearizable => "linearizable",
            Self::CasRegister => "cas-register",
            Self::Kv => "kv",
            Self::Mutex => "mutex",
            Self::FencedLock => "fenced-lock",
            Self::Set => "set",
            Self::SetFull => "set-full",
            Self::LinearizableSet => "linearizable-set",
            Self::Queue => "queue",
            Self::ExactlyOnceQueue => "exactly-once-queue",
            Self::FifoQueue => "fifo-queue",
            Self::Counter => "counter",
            Self::UniqueIds => "unique-ids",
            Self::Bank => "bank",
            Self::Stream => "stream",
            Self::ReadUncommitted => "read-uncommitted",
            Self::ReadCommitted => "read-committed",
            Self::SnapshotIsolation => "snapshot-isolation",
            Self::RepeatableRead => "repeatable-read",
            Self::Serializable => "serializable",
            Self::StrictSerializable => "strict-serializable",
            Self::StrongSessionReadUncommitted => "strong-session-read-uncommitted",
            Self::StrongSessionReadCommitted => "strong-session-read-committed",
            Self::StrongSessionSnapshotIsolation => "strong-session-snapshot-isolation",
            Self::StrongSessionSerializable => "strong-session-serializable",
            Self::StrongReadUncommitted => "strong-read-uncommitted",
            Self::StrongReadCommitted => "strong-read-committed",
            Self::StrongSnapshotIsolation => "strong-snapshot-isolation",
            Self::ListAppend => "list-append",
            Self::RwRegister => "rw-register",
            Self::LongFork => "long-fork",
            Self::MonotonicAtomicView => "monotonic-atomic-view",
            Self::ReadAtomic => "read-atomic",
            Self::CursorStability => "cursor-stability",
            Self::UpdateAtomic => "update-atomic",
            Self::ConsistentView => "consistent-view",
            Self::MultiRegister => "multi-register",
            Self::Comments => "comments",
            Self::Sequential => "sequential",
            Self::Broadcast => "broadcast",
            Self::PnCounter => "pn-counter",
            Self::Kafka => "kafka",
            Self::Echo => "echo",
            Self::Causal => "causal",
            Self::CausalConvergence => "causal-convergence",
        }
    }
}

impl fmt::Display for ConsistencyModel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for ConsistencyModel {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let canonical = match name {
            "register" | "lin-kv" => "cas-register",
            "unordered-queue" => "exactly-once-queue",
            "g-set" => "set-full",
            "g-counter" => "pn-counter",
            "txn-list-append" => "list-append",
            "txn-rw-register" => "rw-register",
            "PL-1" => "read-uncommitted",
            "PL-2" => "read-committed",
            "PL-CS" => "cursor-stability",
            "PL-2+" | "parallel-snapshot-isolation" => "consistent-view",
            "PL-SI" => "snapshot-isolation",
            "PL-2.99" => "repeatable-read",
            "PL-3" | "conflict-serializable" => "serializable",
            "strong-session-PL-1" => "strong-session-read-uncommitted",
            "strong-session-PL-2" => "strong-session-read-committed",
            "strong-PL-1" => "strong-read-uncommitted",
            "strong-PL-2" => "strong-read-committed",
            "total-queue" => "queue",
            "PL-SS" | "strong-serializable" => "strict-serializable",
            other => other,
        };
        Self::ALL.iter().copied().find(|model| model.name() == canonical).ok_or_else(|| {
            let names: Vec<&str> = Self::ALL.iter().map(|model| model.name()).collect();
            format!("there is no model {name:?}: choose one of {}", names.join(", "))
        })
    }
}

/// What the operations of a history apply to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum HistoryKind {
    /// Registers, or strings and lists that can also be appended to.
    Register,
    /// Locks without tokens.
    Mutex,
    /// Locks that return tokens.
    FencedLock,
    /// Sets that only grow.
    Set,
    /// Queues.
    Queue,
    /// Counters.
    Counter,
    /// Generators of identifiers.
    UniqueIds,
    /// Accounts.
    Bank,
    /// Logs or watches.
    Stream,
    /// Transactions over lists or registers.
    Transactions,
    /// Services that repeat a request.
    Echo,
}

impl HistoryKind {
    /// Recognises the kind by the functions and the results. Returns `None` if it is unknown or ambiguous.
    pub fn of(history: &ClientHistory) -> Option<HistoryKind> {
        let has = |names: &[&str]| names.iter().any(|name| history.functions.contains(*name));
        let is_paired = has_keys_in_values(history);
        let result = |f: &str| {
            let calls = history.operations.iter().filter(|operation| operation.is_ok() && &*operation.f == f);
            let mut results =
                calls.filter_map(
                    |call| if is_paired { call.result.as_list()?.last() } else { Some(&call.result) },
                );
            results.find(|result| !result.is_null())
        };
        let is_step = |step: &Datum| matches!(step.as_list(), Some([f, _, _]) if matches!(f.as_text(), Some("r" | "w" | "append")));
        let steps = history.operations.first()?.argument.as_list().unwrap_or_default();
        if has(&["txn"]) || steps.iter().any(is_step) {
            return Some(Self::Transactions);
        }
        let is_lock = has(&["acquire", "release"]);
        // A completion that only repeats its argument has no token.
        let has_tokens = is_lock
            && result("acquire").is_some_and(|token| token.as_int().is_some())
            && history
                .operations
                .iter()
                .any(|call| &*call.f == "acquire" && call.is_ok() && call.result != call.argument);
        let added = if has(&["add"]) { result("read") } else { None };
        let signs = [
            (Self::Register, !is_lock && has(&["write", "cas", "delete", "get", "put", "append", "list"])),
            (Self::Mutex, is_lock && !has_tokens),
            (Self::FencedLock, has_tokens),
            (Self::Set, matches!(added, Some(Datum::List(_)))),
            (Self::Counter, matches!(added, Some(Datum::Int(_)))),
            (Self::Queue, has(&["enqueue", "dequeue"])),
            (Self::UniqueIds, has(&["generate"])),
            (Self::Bank, has(&["transfer"])),
            (Self::Stream, has(&["send", "poll", "watch"])),
        ];
        let mut kinds = signs.into_iter().filter(|(_, fits)| *fits).map(|(kind, _)| kind);
        kinds.next().filter(|_| kinds.next().is_none())
    }

    /// Returns the functions that its operations may have.
    pub fn functions(self) -> &'static [&'static str] {
        match self {
            Self::Register => &["read", "write", "cas", "delete", "append", "get", "put", "list"],
            Self::Mutex => &["acquire", "release"],
            Self::FencedLock => &["acquire", "release", "write"],
            Self::Set | Self::Counter => &["add", "read"],
            Self::Queue => &["enqueue", "dequeue", "drain"],
            Self::UniqueIds => &["generate"],
            Self::Bank => &["transfer", "read"],
            Self::Stream => &["send", "poll", "watch", "drain"],
            Self::Transactions => &["txn"],
            Self::Echo => &["echo"],
        }
    }

    /// Returns the model to use if the user names none.
    pub fn default_model(self) -> ConsistencyModel {
        match self {
            Self::Register => ConsistencyModel::Linearizable,
            Self::Mutex => ConsistencyModel::Mutex,
            Self::FencedLock => ConsistencyModel::FencedLock,
            Self::Set => ConsistencyModel::SetFull,
            Self::Queue => ConsistencyModel::Queue,
            Self::Counter => ConsistencyModel::Counter,
            Self::UniqueIds => ConsistencyModel::UniqueIds,
            Self::Bank => ConsistencyModel::Bank,
            Self::Stream => ConsistencyModel::Stream,
            Self::Transactions => ConsistencyModel::StrictSerializable,
            Self::Echo => ConsistencyModel::Echo,
        }
    }
}
