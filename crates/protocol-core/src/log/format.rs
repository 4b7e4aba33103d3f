//! How a typed log is stored in a journal (`docs/internals/journal.md`).
//!
//! | in the journal | here |
//! |---|---|
//! | the group | [`GROUP`], so that this log and a Paxos replica refuse each other's devices |
//! | the configuration | the version in one byte, then the checkpoint interval in four; 0 for none, or [`ADAPTIVE_INTERVAL`] |
//! | the snapshot | the checkpoint; its slot is its generation, which counts the checkpoints that have begun, from 1 |
//! | its digest | the [`CheckpointForm`] |
//! | a learned value | a batch of encoded records, each behind its length in four bytes |
//! | its slot | the generation of the last checkpoint that began before the batch; 0 for none |
//! | its ballot | how far that generation is above that of the last durable checkpoint |
//!
//! A checkpoint replaces the batches of lower generations. In version 1, every digest and ballot is 0. A log gets version 2
//! when its first checkpoint in parts begins, so until then a build of 0.1.5 can still open it.

use super::error::other_program;
use crate::definition::DeviceWrites;
use seedfast_boundary::codec::Write;
use seedfast_boundary::{ClusterId, Geometry, GroupId, NodeId};
use seedfast_runtime::journal::layout::{COPY_MIN, GRAIN};
use seedfast_runtime::journal::metadata::MetadataCopy;
use seedfast_runtime::journal::{self, DeviceOrigin, Identity, Metadata, Options};

pub(super) const GROUP: GroupId = GroupId(u32::from_le_bytes(*b"TLOG"));
const FIRST_VERSION: u8 = 1;
const PARTS_VERSION: u8 = 2;
/// Number of bytes in front of each record of a batch.
pub(super) const LENGTH_PREFIX: usize = 4;
/// Maximum number of bytes of a checkpoint in one write.
pub(super) const PIECE: u32 = 256 << 10;
/// A batch lies within one segment, and a checkpoint frees all segments but one.
const SEGMENTS: u32 = 8;
/// Maximum size of the ring in bytes. Recovery reads all of it.
const MAX_RING: u64 = 64 << 20;

/// The checkpoint interval of a real device, which depends on the room that the last checkpoint has left. Release 0.1.5
/// reads it as a number of records that is never reached.
pub const ADAPTIVE_INTERVAL: u32 = u32::MAX;

/// How the bytes of a checkpoint are encoded.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CheckpointForm {
    /// One value.
    Whole = 0,
    /// That value and then records, each behind its length.
    Parts = 1,
}

/// Divides a device: half of it is the ring of records, and the rest holds two checkpoints.
pub(super) fn options(geometry: &Geometry) -> Options {
    let unit = u64::from(geometry.alignment.max(geometry.atomic)).max(GRAIN);
    let copy = unit.max(COPY_MIN);
    let segment = (geometry.capacity / 2).min(MAX_RING) / u64::from(SEGMENTS) / unit * unit;
    let rest = geometry.capacity.saturating_sub(2 * copy + 2 * unit + segment * u64::from(SEGMENTS));
    Options { copy, area: rest / 2 / unit * unit, segment, segments: SEGMENTS }
}

/// Returns the writes that create an empty log. `serial` must differ for every formatting. With an interval, the log
/// needs a checkpoint after that many records.
pub fn format(
    cluster: ClusterId,
    node: NodeId,
    serial: u64,
    geometry: &Geometry,
    checkpoint_interval: Option<u32>,
) -> Result<DeviceWrites, String> {
    let identity = Identity { cluster, group: GROUP, node, serial, origin: DeviceOrigin::Founding };
    let mut writes = journal::format(&identity, geometry, &options(geometry)).map_err(|_| {
        format!(
            "a device of {} bytes in blocks of {} cannot hold a log: use at least 64 KiB, in blocks of at most 4 KiB",
            geometry.capacity, geometry.alignment
        )
    })?;
    for (_, bytes) in &mut writes {
        if let MetadataCopy::Whole(mut metadata) = Metadata::read(bytes) {
            metadata.configuration.u8(FIRST_VERSION);
            metadata.configuration.u32(checkpoint_interval.unwrap_or(0));
            bytes.clear();
            metadata.encode(bytes);
            bytes.resize(metadata.layout.copy as usize, 0);
        }
    }
    Ok(writes)
}

/// Checks the version in a journal's configuration, and returns the checkpoint interval.
pub(super) fn checkpoint_interval(configuration: &[u8]) -> Result<Option<u32>, String> {
    match configuration.split_last_chunk() {
        Some(([FIRST_VERSION | PARTS_VERSION], interval)) => {
            Ok(Some(u32::from_le_bytes(*interval)).filter(|records| *records > 0))
        }
        _ => Err(other_program("a newer format")),
    }
}

/// Returns a configuration that permits checkpoints in parts, unless this one does.
pub(super) fn upgraded(configuration: &[u8]) -> Option<Vec<u8>> {
    configuration.strip_prefix(&[FIRST_VERSION]).map(|rest| [&[PARTS_VERSION], rest].concat())
}

/// Returns how many bytes of a checkpoint in parts one turn processes, after `done` bytes. Only simulated logs have a short
/// interval. Their steps begin tiny, so that a small state takes several, and grow, so that a large one ends.
pub(super) fn step_length(checkpoint_interval: Option<u32>, done: usize) -> usize {
    checkpoint_interval.map_or(usize::MAX, |interval| (interval as usize).max(done / 4)).min(PIECE as usize)
}
