//! The alarms about the size of a group's state.

use crate::shared_replica::SharedReplica;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::QuotaStatus;
use seedfast_kv::Store;

/// The free bytes below which a store counts as full. A store that refuses commands is rarely full to the last byte: one
/// has up to 256 KiB, and many tiny keys count about twice their length.
const RESERVE: usize = 512 << 10;
const REMEDY: &str = "remove data, or restore backups with a larger --size (docs/operating/operations.md)";

/// The consequence of a machine that [lacks sizes](lacks_sizes).
pub(super) const LACKS_SIZES: &str = "the state machine reports no size, so its state can outgrow the journal by more than \
    small removals can undo: implement `snapshot_len` and `growth` (docs/simulating/state-machine.md)";

/// Whether only snapshots show the size of the state, and the machine does not limit it.
pub(super) fn lacks_sizes(replica: &SharedReplica) -> bool {
    let replica = replica.get();
    replica.machine().snapshot_len().is_none() && replica.machine().max_snapshot_len().is_none()
}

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
    let cause = if lacks_sizes(replica) { format!("; {LACKS_SIZES}") } else { String::new() };
    is_oversized
        .then(|| format!("a snapshot does not fit its area, so the log is not trimmed: {REMEDY}{cause}"))
}
