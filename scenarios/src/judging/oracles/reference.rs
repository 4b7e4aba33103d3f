//! The state machine with which [`replay`](super::replay) executes the log: the key-value store, or a user's machine.

use super::model::{REFUSED, StoreModel};
use super::transactions::judge_space;
use super::{Verdict, broken};
use crate::replicas::old_build::{UNKNOWN_COMMAND, lacks_command};
use crate::words::Notation;
use seedfast_core::WallTime;
use seedfast_core::machine::{ChunkedMachine, TimeStep};
use seedfast_core::paxos::{FIRST_VERSION, NEWEST_VERSION};
use seedfast_kv::{Command, Limits, Store};

/// A single copy of the replicated machine, with checks of its own results.
pub(crate) trait ReferenceMachine {
    /// How its commands and replies are written in messages.
    fn notation(&self) -> Notation;

    /// Receives the timestamp of a slot before its commands.
    fn advance(&mut self, time: WallTime);

    /// Replaces [`advance`](Self::advance) in a group that counts elapsed time.
    fn advance_by(&mut self, time: WallTime, step: TimeStep);

    /// Applies a command, writes its reply to the empty `reply`, and checks the reply and the new state.
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) -> Verdict;

    /// Receives the version in a slot's settings, after its commands.
    fn upgrade(&mut self, _version: u8) {}

    /// Returns the reply to a command that cannot be decoded, and `None` for any other.
    fn refusal_of(&self, command: &[u8]) -> Option<Vec<u8>>;

    /// Evaluates a query.
    fn query(&self, query: &[u8], reply: &mut Vec<u8>);

    /// Checks the reply that [`query`](Self::query) gave in the present state.
    fn check_query(&mut self, query: &[u8], reply: &[u8]) -> Verdict;

    /// Whether the present state is too old for a query that was sent at `time` (I35).
    fn is_stale(&self, _time: WallTime, _query: &[u8]) -> bool {
        false
    }

    /// The length in bytes of a snapshot of the present state, if it is known.
    fn snapshot_len(&self) -> Option<u64> {
        None
    }

    /// Counts of the features that the log has used, by name.
    fn effects(&self) -> Vec<(&'static str, u64)> {
        Vec::new()
    }
}

/// The key-value store, and an independent model that checks it.
pub(super) struct ModelledStore {
    store: Store,
    limits: Limits,
    model: StoreModel,
    expired: u64,
    /// Number of slots that could not free all expired keys.
    backlogs: u64,
    transactions: u64,
    /// The version in force.
    version: u8,
    /// The highest version in the settings of the log so far.
    logged_version: u8,
    /// Number of commands in the log that are of a later version than their slot.
    too_new: u64,
    /// Number of keys that were flushed.
    flushed: u64,
    /// Number of keys that a legacy store had at its migration.
    migrated: u64,
    /// Whether the last slot had no wall time, so that the clocks may be behind the true time.
    is_undated: bool,
}

impl ModelledStore {
    pub(super) fn new(store: Store, version: u8) -> Self {
        let mut model = StoreModel::default();
        model.is_legacy = store.is_legacy();
        model.lacks_revisions = store.is_legacy();
        ModelledStore {
            limits: store.limits(),
            store,
            model,
            version,
            logged_version: FIRST_VERSION,
            too_new: 0,
            flushed: 0,
            migrated: 0,
            is_undated: false,
            expired: 0,
            backlogs: 0,
            transactions: 0,
        }
    }

    fn advance_model(&mut self, advance: impl FnOnce(&mut StoreModel)) {
        let revision = self.model.revision;
        advance(&mut self.model);
        self.expired += self.model.revision - revision;
        self.backlogs += u64::from(self.model.backlog > 0);
    }

    /// Asks the store as a leader would whose clocks have run steadily until `time`.
    fn is_outdated(&self, time: WallTime, query: Option<&[u8]>) -> bool {
        match self.model.clocks.step_until(time) {
            Some(step) => self.store.is_outdated_after(step, query),
            None => self.store.is_outdated(time, query),
        }
    }

    /// Whether a command may reach a limit. An entry takes less than 8 times the bytes that name it in a command, and no
    /// drawn command reads a value more than 32 times.
    fn may_exceed_limit(&self, command: &[u8]) -> bool {
        let Limits { key, value, list, reply, total } = self.limits;
        let grown = self.model.bytes().max(self.store.bytes()) + 8 * command.len();
        command.len() > key || grown > value.min(list).min(total).min(reply / 32)
    }

    /// Checks that the store's reply is the one that the model expects.
    fn compare(&mut self, command: &[u8], reply: &[u8]) -> Verdict {
        if REFUSED.contains(&reply) && !self.may_exceed_limit(command) {
            return broken("I14", format!("{:?} is refused far below every limit", Command::decode(command)));
        }
        let is_enough = |version: &u8| !lacks_command(*version, self.model.lacks_revisions, command);
        let needed = (FIRST_VERSION..NEWEST_VERSION).find(is_enough).unwrap_or(NEWEST_VERSION);
        let stated = self.store.version_of(command);
        if stated != needed {
            return broken(
                "I38",
                format!("{:?} needs version {needed}, not {stated}", Command::decode(command)),
            );
        }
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

    fn snapshot_len(&self) -> Option<u64> {
        self.store.snapshot_len()
    }

    fn advance(&mut self, time: WallTime) {
        self.store.advance(time);
        self.advance_model(|model| model.advance(time));
    }

    fn advance_by(&mut self, time: WallTime, step: TimeStep) {
        let has_deadlines = self.store.volatile() > 0;
        self.store.advance_by(time, step);
        self.advance_model(|model| model.advance_by(time, step, has_deadlines));
        self.is_undated = step.wall.is_none();
    }

    fn effects(&self) -> Vec<(&'static str, u64)> {
        vec![
            ("effect.expiry", self.expired),
            ("effect.mass-expiry", self.backlogs),
            ("effect.transaction", self.transactions),
            ("effect.logged-too-new", self.too_new),
            ("effect.flushed-key", self.flushed),
            ("effect.migrated-key", self.migrated),
        ]
    }

    fn upgrade(&mut self, version: u8) {
        self.version = self.version.max(version);
        self.store.migrate();
        self.logged_version = self.logged_version.max(version);
        self.store.set_version(self.logged_version);
        if std::mem::take(&mut self.model.lacks_revisions) {
            self.migrated = self.model.len() as u64;
        }
    }

    fn refusal_of(&self, command: &[u8]) -> Option<Vec<u8>> {
        Command::decode(command).is_err().then(|| UNKNOWN_COMMAND.into())
    }

    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) -> Verdict {
        if self.version < NEWEST_VERSION && lacks_command(self.version, self.model.is_legacy, command) {
            self.too_new += 1;
            reply.extend(UNKNOWN_COMMAND);
            return Ok(());
        }
        if Command::decode(command) == Ok(Command::Flush) {
            self.flushed += self.model.len() as u64;
        }
        self.store.apply(time, command, reply);
        self.compare(command, reply)?;
        judge_space(&self.store, self.logged_version, self.model.backlog, command, reply)?;
        self.transactions += u64::from(matches!(Command::decode(command), Ok(Command::Transaction { .. })));
        let (counted, real, most) = (self.store.bytes(), self.model.bytes(), self.limits.total);
        let left = self.store.len().saturating_sub(self.model.len());
        if self.model.backlog > 0 && left > 0 {
            if left > self.model.backlog || !self.is_outdated(self.model.clocks.wall(), None) {
                return broken("I41", format!("the store does not free {left} expired keys in time"));
            }
        } else if counted != real || real > most {
            return broken(
                "I14",
                format!("a store of {real} bytes reports {counted} bytes; the limit is {most}"),
            );
        }
        if self.model.expiries().min().is_some_and(|first| !self.is_outdated(first, None)) {
            return broken("I41", "the store does not report the time at which its first key expires".into());
        }
        Ok(())
    }

    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        self.store.query(query, reply);
    }

    fn check_query(&mut self, query: &[u8], reply: &[u8]) -> Verdict {
        // The query may be repeated at any later time, and hardly ever is just when a key expires.
        let is_missed = |at| self.model.is_stale(at, query) && !self.is_outdated(at, Some(query));
        if self.model.expiries().any(is_missed) {
            return broken(
                "I35",
                format!("{:?} would be served after a key has expired", Command::decode(query)),
            );
        }
        self.compare(query, reply)
    }

    fn is_stale(&self, time: WallTime, query: &[u8]) -> bool {
        !self.is_undated && self.model.is_stale(time, query)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_kv::{Expiry, command::Condition};

    fn set(key: &[u8], millis: i64) -> Vec<u8> {
        let (mut bytes, expiry) = (Vec::new(), Expiry::After(millis));
        Command::Set { key, value: b"v", condition: Condition::Always, return_old: false, expiry }
            .encode(&mut bytes);
        bytes
    }

    /// I41.
    #[test]
    fn a_store_that_reports_its_first_expiry_late_is_caught() {
        let (mut copy, time) = (ModelledStore::new(Store::new(), NEWEST_VERSION), WallTime(1));
        copy.advance(time);
        assert_eq!(copy.apply(time, &set(b"a", 5), &mut Vec::new()), Ok(()));
        copy.store.apply(time, &set(b"a", 6), &mut Vec::new());
        assert_eq!(copy.apply(time, &set(b"b", 9), &mut Vec::new()).unwrap_err().invariant, "I41");
    }
}
