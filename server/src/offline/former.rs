//! Condenses a history into one snapshot, for a cluster whose journals have another size than the original ones.
//!
//! The limits of the store follow from the journal's size (`docs/operating/server.md`), and a command that exceeded them was
//! refused. Under other limits a replay could accept a refused command, or refuse an acknowledged one, and so reach
//! another state. Therefore the history is replayed under the former limits, and the new cluster starts with
//! the resulting state.

use super::dry::{self, SyncDriver};
use super::history::MergedBackups;
use super::medium::Fresh;
use super::restore;
use super::startup::{OfflineReplica, quietly};
use crate::exit_error::ExitError;
use crate::format;
use crate::identity::DirectoryIdentity;
use crate::machine::ServedMachine;
use crate::size;
use seedfast_core::blocking::{BlockingDevice, RecoveryOutcome};
use seedfast_core::journal::{DeviceOrigin, ExpectedOwner, SnapshotFound};
use seedfast_core::paxos::control;
use seedfast_core::{ConnectionId, ControlCommand, GroupId, Input, Step};
use seedfast_kv::Store;
use std::fs::{self, OpenOptions};
use std::path::Path;

/// Name of the journal of the former size. The file is unlinked as soon as it is open.
pub(crate) const TEMPORARY: &str = "journal.former";

/// The advice if the history does not fit the temporary journal, whose size does not depend on `--size`.
const ALONE: &str = "restore from one backup, which may lack the last writes";

/// Replaces `history`, which is of the cluster of `source`, by one snapshot of its final state, for journals of `size`
/// bytes. `directory` holds a temporary file meanwhile.
///
/// # Errors
/// The history cannot be replayed, or its state does not fit into such a journal.
pub(crate) fn condense(
    history: &mut MergedBackups,
    source: &DirectoryIdentity,
    group: GroupId,
    directory: &Path,
    size: u64,
    machine: &ServedMachine,
) -> Result<(), ExitError> {
    if history.end == 0 {
        return Ok(());
    }
    // The first backup may be of a replacement, which never votes. The replica started here has the whole history.
    // Its journal is larger than its limits call for, so that a history or a state that has outgrown the former size can
    // be restored into a larger one.
    let machine = &machine.for_cluster(source);
    let source =
        &DirectoryIdentity { origin: DeviceOrigin::Founding, size: 4 * source.size, ..source.clone() };
    let path = directory.join(TEMPORARY);
    let made = OpenOptions::new().read(true).write(true).create_new(true).open(&path);
    let made = made.and_then(|file| fs::remove_file(&path).and(file.set_len(source.size)).map(|()| file));
    let file =
        made.map_err(|why| ExitError::usage(format!("{} cannot be created: {why}", path.display())))?;
    let mut driver = SyncDriver::new(Fresh(file, dry::range(0, source.size)));
    let former = "a journal of the former size";
    format::empty(source, group, &dry::geometry(&driver.medium), 0)
        .map_err(|why| ExitError::wrong(format!("{former} cannot be created: {why}")))?
        .into_iter()
        .try_for_each(|(at, bytes)| driver.medium.execute_step(&Step::Write { at, buffer: bytes.into() }))
        .map_err(|why| ExitError::usage(format!("{} cannot be written: {why:?}", path.display())))?;
    let metadata = restore::fill(&mut driver, former, source, group, history, ALONE)?;
    let replayed = quietly(|| {
        let (mut replica, current) = OfflineReplica::begin(driver.medium, &metadata, machine)?;
        if current.applied.0 != history.end {
            return Err(format!("it has applied the slots below {}", current.applied.0));
        }
        let bytes = replica.store(Store::bytes) as u64;
        let snapshot =
            ControlCommand { connection: ConnectionId(0), bytes: control::Control::Snapshot.encode() };
        let current = replica.process(Input::Control(snapshot))?;
        if current.snapshot.0 != history.end {
            return Err(format!("its snapshot is of slots below {}", current.snapshot.0));
        }
        Ok((replica.end(), bytes))
    });
    let (medium, bytes) = replayed.map_err(|why| {
        ExitError::wrong(format!(
            "the commands in the backups cannot be applied below slot {}: {why}",
            history.end
        ))
    })?;
    let most = format::limits(size).total as u64;
    if bytes > most {
        return Err(ExitError::wrong(format!(
            "the state has {bytes} bytes of keys and values, and a journal of {} holds at most {most} bytes of them: give \
             a larger --size",
            size::print(size)
        )));
    }
    let mut driver = SyncDriver::new(medium);
    let expected = ExpectedOwner { cluster: source.cluster, group, node: source.node };
    if let (_, RecoveryOutcome::Recovered(mut journal, restored)) = driver.recover(expected, &mut |_| ())
        && let SnapshotFound::Whole(snapshot) = restored.snapshot
        && let Some(pieces) = driver.pieces(&mut journal, &snapshot)
    {
        history.snapshot = Some((snapshot.slot, snapshot.digest, pieces));
        history.values.clear();
        return Ok(());
    }
    Err(ExitError::wrong("the restored state cannot be decoded: report this bug"))
}
