//! Sets back the time of a group that has run ahead, when its backups found a new cluster.
//!
//! The target is the time at which the newest backup was made, and not the clock of this machine: all replicas are
//! restored separately, and have to get the same state.

use super::archive::Archive;
use super::decode::ID;
use super::history::MergedBackups;
use crate::exit_error::ExitError;
use crate::format;
use crate::identity::DirectoryIdentity;
use crate::machine::ServedMachine;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::__private::{latest_timestamp, rewind_snapshot};
use seedfast_core::{Duration, GroupId, PeerSet};

/// A group that is ahead by up to this many seconds keeps its time. It raises no alarm.
const TOLERATED_SECONDS: u64 = 10;

/// Returns by how many seconds the time of a history is ahead of its backups, if that is too many.
pub(super) fn seconds_ahead(history: &MergedBackups, archives: &[Archive]) -> Option<u64> {
    let pieces = history.snapshot.as_ref().map_or(&[][..], |(.., pieces)| pieces);
    let time = latest_timestamp(pieces, history.values.iter().filter_map(|value| value.get(ID..)))?;
    let taken = archives.iter().map(|archive| archive.taken).max()?;
    u64::try_from(time.0 / 1_000_000_000).ok()?.checked_sub(taken).filter(|ahead| *ahead > TOLERATED_SECONDS)
}

/// Whether the time of this state machine can be set back.
pub(super) fn is_supported(machine: &ServedMachine, source: &DirectoryIdentity) -> bool {
    machine.initial(source.size).rewind(Duration::ZERO)
}

/// Sets back the time of a history that was [condensed](super::former::condense).
///
/// # Errors
/// The state machine refuses.
pub(super) fn set_back(
    history: &mut MergedBackups,
    seconds: u64,
    source: &DirectoryIdentity,
    group: GroupId,
    machine: &ServedMachine,
) -> Result<(), ExitError> {
    let Some((_, digest, pieces)) = &mut history.snapshot else { return Ok(()) };
    let config = format::config(source.size, group, PeerSet::one(source.node));
    let initial = machine.for_cluster(source).initial(source.size);
    (*digest, *pieces) =
        rewind_snapshot(config, source.cluster, initial, pieces, Duration::from_secs(seconds)).ok_or_else(
            || ExitError::wrong("the state machine cannot set its time back: pass --keep-time"),
        )?;
    Ok(())
}
