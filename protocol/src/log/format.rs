//! How a typed log is stored in a journal (`docs/internals/journal.md`).
//!
//! | in the journal | here |
//! |---|---|
//! | the group | [`GROUP`], so that this log and a Paxos replica refuse each other's devices |
//! | the configuration | [`VERSION`] in one byte, then the checkpoint interval in four; 0 for none |
//! | the snapshot | the encoded checkpoint; its slot is its generation, which counts checkpoints from 1 |
//! | a learned value | a batch of encoded records, each behind its length in four bytes |
//! | its slot | the generation of the checkpoint that the batch follows; 0 for none |

use super::error::other_program;
use crate::definition::DeviceWrites;
use seedfast_boundary::codec::Write;
use seedfast_boundary::{ClusterId, Geometry, GroupId, NodeId};
use seedfast_runtime::journal::layout::{COPY_MIN, GRAIN};
use seedfast_runtime::journal::metadata::MetadataCopy;
use seedfast_runtime::journal::{self, DeviceOrigin, Identity, Metadata, Options};

pub(super) const GROUP: GroupId = GroupId(u32::from_le_bytes(*b"TLOG"));
const VERSION: u8 = 1;
/// Number of bytes in front of each record of a batch.
pub(super) const LENGTH_PREFIX: usize = 4;
/// Maximum number of bytes of a checkpoint in one write.
pub(super) const PIECE: u32 = 256 << 10;
/// A batch lies within one segment, and a checkpoint frees all segments but one.
const SEGMENTS: u32 = 8;
/// Maximum size of the ring in bytes. Recovery reads all of it.
const MAX_RING: u64 = 64 << 20;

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
pub(crate) fn format(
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
            metadata.configuration.u8(VERSION);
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
        Some(([VERSION], interval)) => Ok(Some(u32::from_le_bytes(*interval)).filter(|records| *records > 0)),
        _ => Err(other_program("a newer format")),
    }
}
