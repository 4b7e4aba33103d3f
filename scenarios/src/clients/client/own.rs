//! I26, connection order: commands that one connection sends in order, without waiting for responses, take effect in
//! that order.
//!
//! A RESP client has keys that no other client uses, so every reply can be predicted, whatever the command: it is that
//! of a store that executes the commands in the order in which the connection sent them. Once the outcome of a command
//! is unknown, or two connections have commands in flight at the same time, the order is unknown too, and the client
//! continues with the next generation of keys.

use super::commands::{CommandScope, DrawnCommand};
use crate::words::{self, short};
use crate::workload::Workload;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::random::Random;
use seedfast_kv::{Command, Error, Limits, Reply, Store};

/// Number of keys in each generation.
const KEYS: u64 = 6;

/// The keys of one client and their expected values.
pub(super) struct Own {
    client: u64,
    generation: u32,
    store: Store,
    limits: Limits,
    version: u8,
    /// Whether the group begins below `version`, and may be upgraded at any time.
    begins_older: bool,
}

impl Own {
    /// The keys of client `client` in a store with these limits. The limit on the total size is left out, because how
    /// full the store is depends on all clients.
    pub(super) fn new(client: u64, limits: Limits, workload: &Workload) -> Self {
        let limits = Limits { total: Limits::DEFAULT.total, ..limits };
        let (version, begins_older) = (workload.version as u8, workload.old_builds_millis > 0);
        Own { client, generation: 0, store: Store::with_limits(limits), limits, version, begins_older }
    }

    /// The current generation of keys.
    pub(super) fn generation(&self) -> u32 {
        self.generation
    }

    /// Abandons this generation of keys, whose values are no longer known.
    pub(super) fn abandon(&mut self, generation: u32) {
        if generation == self.generation {
            self.generation += 1;
            self.store = Store::with_limits(self.limits);
        }
    }

    /// Draws the next command.
    pub(super) fn draw(
        &self,
        random: &mut Random,
        fresh: u64,
        longest: usize,
        workload: &Workload,
    ) -> DrawnCommand {
        let prefix = format!("own-{}-{}-", self.client, self.generation);
        let large_percent = workload.large_percent;
        let scope = CommandScope { prefix: &prefix, keys: KEYS, longest, large_percent, wild: false };
        match scope.draw_for(workload, random, fresh) {
            drawn if drawn.too_long => scope.small(random, fresh),
            drawn => drawn,
        }
    }

    /// Checks the reply to a command whose predecessors on the connection have all been answered.
    ///
    /// # Errors
    /// Describes in one sentence why the reply is wrong.
    pub(super) fn answered(&mut self, generation: u32, payload: &[u8], reply: &[u8]) -> Result<(), String> {
        if generation != self.generation {
            return Ok(());
        }
        match Reply::decode(reply) {
            // The command changed nothing.
            Ok(Reply::Error(Error::Full)) => return Ok(()),
            // One part of the transaction changed nothing. The effects of the other parts are not tracked.
            Ok(Reply::Several(parts)) if parts.contains(&Reply::Error(Error::Full)) => {
                self.abandon(generation);
                return Ok(());
            }
            _ => {}
        }
        let command =
            Command::decode(payload).map_err(|_| "a command of this client is malformed".to_owned())?;
        let mut expected = Vec::new();
        let is_too_large = |reply: &[u8]| Reply::decode(reply) == Ok(Reply::Error(Error::TooLarge));
        self.store.set_version(self.version);
        self.store.execute(&command, &mut expected);
        // The upgrade may be still to come. I49 judges whether the reply suits the version of its slot.
        if self.begins_older && is_too_large(&expected) && expected != reply {
            expected.clear();
            self.store.set_version(3);
            self.store.execute(&command, &mut expected);
        }
        if expected == reply {
            return Ok(());
        }
        Err(format!(
            "the reply to {} on a key of this connection was {}, but its earlier commands imply {}",
            short(&words::command(payload)),
            short(&words::reply(reply)),
            short(&words::reply(&expected))
        ))
    }
}
