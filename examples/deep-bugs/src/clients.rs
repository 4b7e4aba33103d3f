//! The requests and responses of the small Raft and the small Paxos.

use serde::{Deserialize, Serialize};

#[derive(Debug, Serialize, Deserialize)]
pub enum BenchRequest {
    Put(u16, u64),
    Get(u16),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub enum BenchResponse {
    Written,
    Value(Option<u64>),
    /// Not executed. It names the leader, if one is known.
    Refused(Option<u8>),
    InDoubt,
}
