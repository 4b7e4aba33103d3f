//! A store into which commands inject faults.

use seedfast_core::machine::ChunkedMachine;
use seedfast_core::{NodeId, WallTime};
use seedfast_kv::{Command, Store, flip_bit};
use std::cell::Cell;

/// Setting this key makes the replicas whose ids are in the value differ, again whenever they replay the command.
pub(super) const DIVERGE: &[u8] = b"diverge";
/// Setting this key to a replica's id, its incarnation and a field flips a bit there, in the entry of [`VICTIM`].
pub(super) const FLIP: &[u8] = b"flip";
pub(super) const VICTIM: &[u8] = b"victim";
/// The key that only wrong states have.
pub(super) const WRONG: &[u8] = b"wrong";

pub(super) struct FaultyStore {
    pub(super) store: Store,
    pub(super) node: NodeId,
    pub(super) incarnation: u8,
    /// Whether it stores damage unnoticed, as release 0.1.3 does.
    pub(super) is_old: bool,
    /// Whether the bit has flipped. A repair may replay the command.
    pub(super) has_flipped: bool,
    /// Whether it acts as if keys kept expiring, so that its leader proposes slots without any client.
    pub(super) has_keys_to_expire: Cell<bool>,
}

impl FaultyStore {
    pub(super) fn new(node: NodeId, incarnation: u8, is_old: bool) -> Self {
        let has_keys_to_expire = Cell::new(false);
        FaultyStore { store: Store::new(), node, incarnation, is_old, has_flipped: false, has_keys_to_expire }
    }

    /// Whether the state has diverged, here or on a replica from which it came.
    pub(super) fn is_wrong(&self) -> bool {
        let [found, absent] = [WRONG, b"absent"].map(|key| {
            let mut reply = Vec::new();
            self.store.query(&encoded(&Command::Get { key }), &mut reply);
            reply
        });
        found != absent
    }
}

pub(super) fn encoded(command: &Command<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    command.encode(&mut bytes);
    bytes
}

impl ChunkedMachine for FaultyStore {
    fn apply(&mut self, time: WallTime, command: &[u8], reply: &mut Vec<u8>) {
        self.store.apply(time, command, reply);
        match Command::decode(command) {
            Ok(Command::Set { key: DIVERGE, value, .. }) if value.contains(&self.node.0) => {
                self.store.execute(&Command::set(WRONG, value), &mut Vec::new());
            }
            Ok(Command::Set { key: FLIP, value: &[node, incarnation, field], .. })
                if (node, incarnation) == (self.node.0, self.incarnation) && !self.has_flipped =>
            {
                flip_bit(&mut self.store, VICTIM, field);
                self.has_flipped = true;
            }
            _ => {}
        }
    }

    fn query(&self, query: &[u8], reply: &mut Vec<u8>) {
        self.store.query(query, reply);
    }

    fn snapshot_len(&self) -> Option<u64> {
        self.store.snapshot_len()
    }

    fn growth(&self, command: &[u8]) -> Option<u64> {
        self.store.growth(command)
    }

    fn found_damage(&self) -> bool {
        self.store.found_damage() && !self.is_old
    }

    seedfast_scenarios::forward_state_to!(store, has_keys_to_expire);
}
