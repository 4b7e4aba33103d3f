//! The alarms about the size of a group's state.

use crate::shared_replica::SharedReplica;
use seedfast_core::paxos::QuotaStatus;
use seedfast_kv::Store;

/// The free bytes below which a store counts as full. A store that refuses commands is rarely full to the last byte: one
/// has up to 256 KiB, and many tiny keys count about twice their length.
const RESERVE: usize = 512 << 10;
const REMEDY: &str = "remove data, or restore backups with a larger --size (docs/operating/operations.md)";

/// Whether the store may refuse a command for lack of room.
pub(super) fn is_full(store: &Store) -> bool {
    store.bytes() + RESERVE > store.limits().total
}

/// The alarm for a state that is near its limit.
pub(super) fn near_quota(replica: &SharedReplica) -> Option<String> {
    let QuotaStatus { used, limit, .. } = replica.get().quota().filter(QuotaStatus::is_near)?;
    Some(format!(
        "the state uses {used} bytes of its quota of {limit}, beyond which commands are refused: {REMEDY}"
    ))
}

/// The alarm for a store that is at its own limit.
pub(super) fn store_full(replica: &SharedReplica) -> Option<String> {
    replica
        .store(is_full)
        .then(|| format!("the store is full, and refuses commands that would exceed its limit: {REMEDY}"))
}

/// The alarm for a snapshot that did not fit.
pub(super) fn snapshot_too_large(replica: &SharedReplica) -> Option<String> {
    let is_oversized = replica.get().quota()?.is_oversized;
    is_oversized.then(|| format!("a snapshot does not fit its area, so the log is not trimmed: {REMEDY}"))
}
