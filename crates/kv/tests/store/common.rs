//! Commands as owned values, with generators that use only a few keys.
#![allow(dead_code, reason = "each test file uses a part of it")]

use proptest::prelude::*;
use seedfast_core::WallTime;
use seedfast_core::machine::ChunkedMachine;
use seedfast_kv::{Blocks, Command, Condition, Expiry, Store};

pub(crate) type Bytes = Vec<u8>;

/// A command that owns its bytes.
#[derive(Clone, Debug)]
pub(crate) enum Op {
    Get(Bytes),
    Set(Bytes, Bytes, When, bool),
    Delete(Vec<Bytes>),
    Exists(Vec<Bytes>),
    IncrementBy(Bytes, i64),
    Append(Bytes, Bytes),
    StringLength(Bytes),
    PushRight(Bytes, Vec<Bytes>),
    ListRange(Bytes, i64, i64),
    ListLength(Bytes),
    MultiGet(Vec<Bytes>),
    MultiSet(Vec<(Bytes, Bytes)>),
    Count,
    Take(Bytes),
    Type(Bytes),
    Revision,
    /// The watched keys with the revisions since which they must not have changed, and the commands.
    Transaction(Vec<(u64, Bytes)>, Vec<Op>),
}

#[derive(Clone, Debug)]
pub(crate) enum When {
    Always,
    IfAbsent,
    IfPresent,
    IfEqual(Bytes),
}

impl Op {
    /// Returns a set without a condition.
    pub(crate) fn set(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Op {
        Op::Set(key.into(), value.into(), When::Always, false)
    }

    /// Calls `with` with the borrowed command.
    pub(crate) fn with<R>(&self, with: impl FnOnce(&Command<'_>) -> R) -> R {
        let several: Vec<Bytes> = match self {
            Op::Delete(keys) | Op::Exists(keys) | Op::MultiGet(keys) => keys.clone(),
            Op::PushRight(_, elements) => elements.clone(),
            Op::MultiSet(pairs) => {
                pairs.iter().flat_map(|(key, value)| [key.clone(), value.clone()]).collect()
            }
            Op::Transaction(_, ops) => ops.iter().map(Op::encoded).collect(),
            _ => Vec::new(),
        };
        let keys: Vec<Bytes> = match self {
            Op::Transaction(keys, _) => keys.iter().map(|(revision, key)| watch(*revision, key)).collect(),
            _ => Vec::new(),
        };
        let slices: Vec<&[u8]> = several.iter().map(Vec::as_slice).collect();
        let keys: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
        let blocks = Blocks::from(&slices[..]);
        let command = match self {
            Op::Get(key) => Command::Get { key },
            Op::Set(key, value, when, return_old) => {
                let condition = match when {
                    When::Always => Condition::Always,
                    When::IfAbsent => Condition::IfAbsent,
                    When::IfPresent => Condition::IfPresent,
                    When::IfEqual(old) => Condition::IfEqual(old),
                };
                Command::Set { key, value, condition, return_old: *return_old, expiry: Expiry::Never }
            }
            Op::Delete(_) => Command::Delete { keys: blocks },
            Op::Exists(_) => Command::Exists { keys: blocks },
            Op::IncrementBy(key, by) => Command::IncrementBy { key, by: *by },
            Op::Append(key, suffix) => Command::Append { key, suffix },
            Op::StringLength(key) => Command::StringLength { key },
            Op::PushRight(key, _) => Command::PushRight { key, elements: blocks },
            Op::ListRange(key, start, stop) => Command::ListRange { key, start: *start, stop: *stop },
            Op::ListLength(key) => Command::ListLength { key },
            Op::MultiGet(_) => Command::MultiGet { keys: blocks },
            Op::MultiSet(_) => Command::MultiSet { pairs: blocks },
            Op::Count => Command::Count,
            Op::Take(key) => Command::Take { key },
            Op::Type(key) => Command::Type { key },
            Op::Revision => Command::Revision,
            Op::Transaction(..) => {
                Command::Transaction { watched: Blocks::from(&keys[..]), commands: blocks }
            }
        };
        with(&command)
    }

    pub(crate) fn encoded(&self) -> Bytes {
        let mut bytes = Vec::new();
        self.with(|command| command.encode(&mut bytes));
        bytes
    }
}

fn watch(revision: u64, key: &[u8]) -> Bytes {
    let mut block = Vec::new();
    seedfast_kv::command::watched(revision, key, &mut block);
    block
}

/// Applies an encoded command and returns the encoded reply.
pub(crate) fn apply(store: &mut Store, command: &[u8]) -> Bytes {
    let mut reply = Vec::new();
    store.apply(WallTime(0), command, &mut reply);
    reply
}

/// Returns a new store after these commands.
pub(crate) fn store(ops: &[Op]) -> Store {
    let mut store = Store::new();
    for op in ops {
        apply(&mut store, &op.encoded());
    }
    store
}

pub(crate) fn snapshot(store: &Store) -> Bytes {
    let mut bytes = Vec::new();
    // A copy is used, so that a snapshot in progress is not affected.
    store.clone().snapshot(&mut bytes);
    bytes
}

/// Generates one of a few keys, so that commands interact.
pub(crate) fn key() -> impl Strategy<Value = Bytes> {
    prop_oneof![
        8 => (b'a'..=b'd').prop_map(|letter| vec![letter]),
        1 => Just(Vec::new()),
        1 => proptest::collection::vec(any::<u8>(), 0..10),
    ]
}

/// Generates numbers, extreme numbers, short strings, and occasionally one that fills several blocks of the hash.
pub(crate) fn value() -> impl Strategy<Value = Bytes> {
    prop_oneof![
        4 => (-3i64..4).prop_map(|number| number.to_string().into_bytes()),
        1 => prop_oneof![Just(i64::MAX), Just(i64::MIN)].prop_map(|number| number.to_string().into_bytes()),
        1 => Just(b"01".to_vec()),
        3 => proptest::collection::vec(any::<u8>(), 0..6),
        1 => (any::<u8>(), 1000usize..2100).prop_map(|(byte, length)| vec![byte; length]),
    ]
}

fn index() -> impl Strategy<Value = i64> {
    prop_oneof![8 => -5i64..6, 1 => Just(i64::MAX), 1 => Just(i64::MIN)]
}

/// Generates a command, occasionally a transaction.
pub(crate) fn op() -> impl Strategy<Value = Op> {
    let watched = proptest::collection::vec((0u64..60, key()), 0..3);
    let transaction = (watched, proptest::collection::vec(single(), 0..5));
    prop_oneof![
        9 => single(),
        1 => transaction.prop_map(|(watched, ops)| Op::Transaction(watched, ops)),
    ]
}

/// Generates a command that is not a transaction.
pub(crate) fn single() -> impl Strategy<Value = Op> {
    let keys = || proptest::collection::vec(key(), 1..4);
    let when = prop_oneof![
        2 => Just(When::Always),
        1 => Just(When::IfAbsent),
        1 => Just(When::IfPresent),
        2 => value().prop_map(When::IfEqual),
    ];
    let by = prop_oneof![6 => -3i64..4, 1 => Just(i64::MAX), 1 => Just(i64::MIN)];
    prop_oneof![
        2 => key().prop_map(Op::Get),
        4 => (key(), value(), when, any::<bool>()).prop_map(|(k, v, w, old)| Op::Set(k, v, w, old)),
        2 => keys().prop_map(Op::Delete),
        1 => keys().prop_map(Op::Exists),
        3 => (key(), by).prop_map(|(k, by)| Op::IncrementBy(k, by)),
        3 => (key(), value()).prop_map(|(k, v)| Op::Append(k, v)),
        1 => key().prop_map(Op::StringLength),
        4 => (key(), proptest::collection::vec(value(), 1..4)).prop_map(|(k, e)| Op::PushRight(k, e)),
        2 => (key(), index(), index()).prop_map(|(k, start, stop)| Op::ListRange(k, start, stop)),
        1 => key().prop_map(Op::ListLength),
        1 => keys().prop_map(Op::MultiGet),
        2 => proptest::collection::vec((key(), value()), 1..4).prop_map(Op::MultiSet),
        1 => Just(Op::Count),
        1 => key().prop_map(Op::Take),
        1 => key().prop_map(Op::Type),
        1 => Just(Op::Revision),
    ]
}

pub(crate) fn ops(most: usize) -> impl Strategy<Value = Vec<Op>> {
    proptest::collection::vec(op(), 0..most)
}
