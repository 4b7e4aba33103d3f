//! The replicated state machine, with the requests and responses of its clients.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum number of keys. A snapshot then fits into one message, and into a checkpoint on a device of 16 MiB.
const MAX_KEYS: usize = 50_000;

/// A client's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoreRequest {
    /// Reads a key.
    Get(u64),
    /// Sets a key to a value.
    Put(u64, u64),
    /// Sets a key to the second value if it has the first.
    Cas(u64, u64, u64),
}

/// A node's response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoreResponse {
    /// The value of the key, if it has one.
    Value(Option<u64>),
    /// The write is committed.
    Written,
    /// The key has another value than the compare-and-set expects.
    Mismatch,
    /// There is no room for another key.
    Full,
    /// This node cannot serve the request now, and has not executed it. It names the leader if it can.
    Refused(Option<u8>),
    /// The node has lost its leadership, and its successor may still commit the write.
    InDoubt,
}

/// The value of each key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RegisterStore(BTreeMap<u64, u64>);

impl RegisterStore {
    pub(crate) fn read(&self, key: u64) -> StoreResponse {
        StoreResponse::Value(self.0.get(&key).copied())
    }

    pub(crate) fn apply(&mut self, request: StoreRequest) -> StoreResponse {
        match request {
            StoreRequest::Get(key) => self.read(key),
            StoreRequest::Cas(key, old, _) if self.0.get(&key) != Some(&old) => StoreResponse::Mismatch,
            StoreRequest::Put(key, _) if self.0.len() == MAX_KEYS && !self.0.contains_key(&key) => {
                StoreResponse::Full
            }
            StoreRequest::Put(key, value) | StoreRequest::Cas(key, _, value) => {
                self.0.insert(key, value);
                StoreResponse::Written
            }
        }
    }
}
