//! Sets back the time of a group that has run ahead, when its backups found a new cluster.
//!
//! The target is the time at which the newest backup was made, and not the clock of this machine: all replicas are
//! restored separately, and have to get the same state. This clock can only stop the restore.
//!
//! The operator has to ask for it: on a machine whose clock is behind, a right time seems ahead, and keys would expire early.

use super::decode::ID;
use super::history::MergedBackups;
use crate::exit_error::ExitError;
use crate::format;
use crate::identity::DirectoryIdentity;
use crate::machine::ServedMachine;
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::__private::{latest_timestamp, rewind_snapshot};
use seedfast_core::{Duration, GroupId, PeerSet};
use std::time::{SystemTime, UNIX_EPOCH};

/// A group that is ahead by up to this many seconds keeps its time. It raises no alarm.
const TOLERATED_SECONDS: u64 = 10;

/// Returns the time of a history in seconds since 1970.
fn time_of(history: &MergedBackups) -> Option<u64> {
    let pieces = history.snapshot.as_ref().map_or(&[][..], |(.., pieces)| pieces);
    let time = latest_timestamp(pieces, history.values.iter().filter_map(|value| value.get(ID..)))?;
    u64::try_from(time.0 / 1_000_000_000).ok()
}

/// Returns by how many seconds the time of a history is ahead of `clock`, if that is too many.
fn ahead_of(history: &MergedBackups, clock: u64) -> Option<u64> {
    time_of(history)?.checked_sub(clock).filter(|ahead| *ahead > TOLERATED_SECONDS)
}

/// The same for the clock of this machine.
pub(super) fn ahead_of_now(history: &MergedBackups) -> Option<u64> {
    ahead_of(history, SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs()))
}

/// Returns by how many seconds the time of a history has to be set back, if its newest backup was `taken` then.
///
/// # Errors
/// Only the date of the backups calls for it. If their clock was behind, keys would expire early.
pub(super) fn distance(history: &MergedBackups, taken: u64) -> Result<Option<u64>, ExitError> {
    match ahead_of(history, taken) {
        Some(seconds) if ahead_of_now(history).is_none() => Err(ExitError::usage(format!(
            "the time of the log is {seconds} s ahead of the backups, but not of this machine's clock: if this clock \
             is right, restore every replica without --rewind-time"
        ))),
        seconds => Ok(seconds),
    }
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
            || ExitError::wrong("the state machine cannot set its time back: omit --rewind-time"),
        )?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_date_of_a_backup_alone_sets_no_time_back() {
        let a_day_after_its_backup = |seconds: u64| {
            let value = [&[0; ID][..], &(seconds * 1_000_000_000).to_le_bytes()].concat();
            let history = MergedBackups {
                snapshot: None,
                values: vec![value],
                end: 1,
                decided: 1,
                voters: PeerSet::EMPTY,
                members: Vec::new(),
            };
            distance(&history, seconds - 86_400).map_err(|why| why.to_string())
        };
        assert!(a_day_after_its_backup(1_000_000_000).is_err_and(|why| why.contains("--rewind-time")));
        assert_eq!(a_day_after_its_backup(9_000_000_000), Ok(Some(86_400)));
    }
}
