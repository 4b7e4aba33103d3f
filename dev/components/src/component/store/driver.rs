//! A store with a clock, for the cases that prepare a state of their own.

use super::STORE;
use seedfast_core::WallTime;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::random::Random;
use seedfast_kv::command::watched;
use seedfast_kv::{Command, ExpireIf, Expiry, Limits, Reply, Store};
use seedfast_scenarios::oracles::{Verdict, broken};
use seedfast_sim::WALL_EPOCH;
use std::fmt::{Debug, Display};

/// A millisecond, the unit of deadlines, in nanoseconds.
pub(super) const MILLISECOND: i64 = 1_000_000;

pub(super) fn require(holds: bool, otherwise: &str) -> Verdict {
    if holds { Ok(()) } else { broken(STORE, otherwise.to_owned()) }
}

pub(super) fn require_equal<T: Debug + PartialEq>(what: impl Display, found: T, right: T) -> Verdict {
    if found == right { Ok(()) } else { broken(STORE, format!("{what}: {found:?} instead of {right:?}")) }
}

pub(super) fn pick<T: Copy>(random: &mut Random, choices: &[T]) -> T {
    choices[random.below(choices.len() as u64) as usize]
}

/// Draws `count` different keys of `length` bytes, which is at least 8.
pub(super) fn draw_keys(random: &mut Random, count: usize, length: usize) -> Vec<Vec<u8>> {
    let padded = |number: u64| {
        let mut key = number.to_le_bytes().to_vec();
        key.resize(length, b'.');
        key
    };
    (random.next() / 2..).take(count).map(padded).collect()
}

pub(super) fn encoded(command: Command<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    command.encode(&mut bytes);
    bytes
}

/// Encodes a transaction, which may watch a key since a revision.
pub(super) fn transaction(watch: Option<(u64, &[u8])>, parts: &[Command<'_>]) -> Vec<u8> {
    let mut block = Vec::new();
    let watch = watch.map(|(since, key)| {
        watched(since, key, &mut block);
        block.as_slice()
    });
    let parts: Vec<Vec<u8>> = parts.iter().copied().map(encoded).collect();
    let parts: Vec<&[u8]> = parts.iter().map(Vec::as_slice).collect();
    encoded(Command::Transaction { watched: watch.as_slice().into(), commands: parts.as_slice().into() })
}

/// A store, and the timestamp of the slot in which it applies commands.
#[derive(Clone)]
pub(super) struct StoreDriver {
    pub(super) store: Store,
    pub(super) time: WallTime,
}

impl StoreDriver {
    pub(super) fn new(store: Store) -> Self {
        StoreDriver { store, time: WallTime(WALL_EPOCH) }
    }

    pub(super) fn with_keys(keys: &[Vec<u8>], value: &[u8]) -> Self {
        let mut driver = Self::new(Store::new());
        keys.iter().for_each(|key| driver.set(key, value));
        driver
    }

    /// Applies an encoded command and returns the reply.
    pub(super) fn apply(&mut self, command: &[u8]) -> Vec<u8> {
        let mut reply = Vec::new();
        self.store.apply(self.time, command, &mut reply);
        reply
    }

    pub(super) fn query(&self, query: &[u8]) -> Vec<u8> {
        let mut reply = Vec::new();
        self.store.query(query, &mut reply);
        reply
    }

    pub(super) fn run(&mut self, command: Command<'_>) {
        self.apply(&encoded(command));
    }

    pub(super) fn set(&mut self, key: &[u8], value: &[u8]) {
        self.run(Command::set(key, value));
    }

    pub(super) fn push(&mut self, key: &[u8], elements: &[&[u8]]) {
        self.run(Command::PushRight { key, elements: elements.into() });
    }

    pub(super) fn delete(&mut self, key: &[u8]) {
        self.run(Command::Delete { keys: [key][..].into() });
    }

    pub(super) fn expire(&mut self, key: &[u8], millis: i64) {
        self.run(Command::Expire { key, expiry: Expiry::After(millis), condition: ExpireIf::Always });
    }

    /// Begins a slot whose timestamp is later by `nanos`.
    pub(super) fn advance(&mut self, nanos: i64) {
        self.time.0 += nanos;
        self.store.advance(self.time);
    }

    /// Whether an idle leader would propose a slot.
    pub(super) fn has_work(&self) -> bool {
        self.store.is_outdated(self.time, None)
    }

    pub(super) fn set_limits(&mut self, limits: Limits) {
        self.store.configure(&Store::with_limits(limits).settings());
    }

    pub(super) fn revision(&self) -> u64 {
        match Reply::decode(&self.query(&encoded(Command::Revision))) {
            Ok(Reply::Integer(revision)) => revision.cast_unsigned(),
            other => panic!("the revision of a store is {other:?}"),
        }
    }

    /// Checks whether a transaction that watches `key` is aborted, as a query and as a command.
    pub(super) fn judge_watch(&mut self, what: &str, since: u64, key: &[u8], aborts: bool) -> Verdict {
        let command = transaction(Some((since, key)), &[]);
        let right = Ok(if aborts { Reply::Aborted } else { Reply::Several(Vec::new()) });
        [self.query(&command), self.apply(&command)].iter().try_for_each(|reply| {
            require_equal(format_args!("a transaction that watches {what}"), &Reply::decode(reply), &right)
        })
    }

    pub(super) fn snapshot(&mut self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.store.snapshot(&mut bytes);
        bytes
    }

    /// Continues with a store that is restored from a snapshot of this one.
    pub(super) fn restart(&mut self) -> Verdict {
        let (snapshot, digest) = (self.snapshot(), self.store.digest());
        self.store = Store::with_limits(self.store.limits());
        require(self.store.restore(&snapshot).is_ok(), "a store refuses its own snapshot")?;
        require_equal("the digest of a restored store", self.store.digest(), digest)
    }
}
