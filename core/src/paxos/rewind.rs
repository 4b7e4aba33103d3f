//! Sets back the time in a snapshot from which a new cluster starts. Within a cluster, time never decreases (I25).

use super::batch::time_of;
use super::config::Config;
use super::replica::Replica;
use super::snapshot::{SnapshotReader, SnapshotWriter};
use crate::buffer::Buffer;
use crate::id::ClusterId;
use crate::machine::ChunkedMachine;
use crate::time::{Duration, WallTime};
use alloc::vec::Vec;

/// The offset of the time in a snapshot, after its version and its slot.
const TIME_AT: usize = 9;

/// Returns the group's time after the pieces of a snapshot and the values that follow it.
pub fn latest_timestamp<'a>(pieces: &[Buffer], values: impl Iterator<Item = &'a [u8]>) -> Option<WallTime> {
    let stored: Vec<u8> =
        pieces.iter().flat_map(|piece| piece.iter().copied()).skip(TIME_AT).take(8).collect();
    values.flat_map(time_of).chain(time_of(&stored)).max()
}

/// Returns the digest and the pieces of a snapshot of `cluster` whose time is set back `by` that much. Returns `None` if
/// `machine`, which is in its initial state, cannot read the snapshot or cannot [rewind](ChunkedMachine::rewind).
pub fn rewind_snapshot(
    config: Config,
    cluster: ClusterId,
    machine: impl ChunkedMachine,
    pieces: &[Buffer],
    by: Duration,
) -> Option<(u64, Vec<Buffer>)> {
    let piece_bytes = config.piece_bytes as usize;
    let mut service = Replica::new(config, machine).ok()?.service;
    let mut reader = SnapshotReader::begin(cluster, &mut service.machine, &service.sessions);
    pieces.iter().try_for_each(|piece| reader.take(&mut service.machine, piece)).ok()?;
    let mut head = reader.end(&mut service.machine, &mut service.sessions).ok()?;
    head.time.0 = head.time.0.saturating_sub_unsigned(by.as_nanos());
    service.installed(&head);
    if !service.machine.rewind(by) {
        return None;
    }
    let mut bytes = Vec::new();
    let mut writer =
        SnapshotWriter::begin(service.head(), &mut service.machine, &mut service.sessions, &mut bytes);
    while !writer.is_done() {
        writer.fill(&mut service.machine, &mut service.sessions, bytes.len() + piece_bytes, &mut bytes);
    }
    Some((writer.head.digest, bytes.chunks(piece_bytes).map(Buffer::copy_from).collect()))
}
