//! The state machine with which [`replay`](super::replay) executes the log: the key-value store, or a user's machine.

use super::model::StoreModel;
use super::{Verdict, broken};
use crate::words::Notation;
use seedfast_core::WallTime;
use seedfast_core::machine::ChunkedMachine;
use seedfast_kv::{Command, Limits, Store};

/// A single copy of the replicated machine, with checks of its own results.
pub(crate) trait ReferenceMachine {
    /// How its commands and replies are written in messages.
    fn notation(&self) -> Notation;

    /// Receives the timestamp of a slot before its commands.
    fn advance(&mut self, time: WallTime);

    /// Applies a command, writes its reply to the empty `reply`, and checks the reply and the new state.
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) -> Verdict;

    /// Evaluates a query.
    fn query(&self, query: &[u8], reply: &mut Vec<u8>);

    /// Checks the reply that [`query`](Self::query) gave in the present state.
    fn check_query(&mut self, query: &[u8], reply: &[u8]) -> Verdict;

    /// Whether the present state is too old for a query that was sent at `time` (I35).
    fn is_stale(&self, _time: WallTime, _query: &[u8]) -> bool {
        false
    }
}

/// The key-value store, and an independent model that checks it.
pub(super) struct ModelledStore {
    store: Store,
    /// The limit on the size of the store, in bytes.
    most: usize,
    model: StoreModel,
}

impl ModelledStore {
    pub(super) fn new(limits: Limits) -> Self {
        ModelledStore { store: Store::with_limits(limits), most: limits.total, model: StoreModel::default() }
    }

    /// Checks that the store's reply is the one that the model expects.
    fn compare(&mut self, command: &[u8], reply: &[u8]) -> Verdict {
        self.model.execute(command, reply).or_else(|right| {
            let command = Command::decode(command);
            broken("I14", format!("the reply to {command:?} is {reply:?} instead of {right:?}"))
        })
    }
}

impl ReferenceMachine for ModelledStore {
    fn notation(&self) -> Notation {
        Notation::Store
    }

    fn advance(&mut self, time: WallTime) {
        self.store.advance(time);
        self.model.advance(time);
    }

    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) -> Verdict {
        self.store.apply(time, command, reply);
        self.compare(command, reply)?;
        let (counted, real, most) = (self.store.bytes(), self.model.bytes(), self.most);
        if counted != real || real > most {
            return broken(
                "I14",
                format!("a store of {real} bytes reports {counted} bytes; the limit is {most}"),
            );
        }
        Ok(())
    }

    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        self.store.query(query, reply);
    }

    fn check_query(&mut self, query: &[u8], reply: &[u8]) -> Verdict {
        self.compare(query, reply)
    }

    fn is_stale(&self, time: WallTime, query: &[u8]) -> bool {
        self.model.is_stale(time, query)
    }
}
