//! The metadata: two copies, updated one after the other, so that one of them is valid at every moment.
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 8 | checksum of bytes 8 to `length` |
//! | 8 | 4 | `SFJM` |
//! | 12 | 1 | format version, 1 |
//! | 13 | 1 | origin: 1 founding, 2 replacement |
//! | 16 | 4 | length: 200 and the configuration |
//! | 20 | 4 | group |
//! | 24 | 16 | cluster |
//! | 40 | 8 | serial |
//! | 48 | 4 | node |
//! | 52 | 4 | incarnation of its writer; 0 from formatting |
//! | 56 | 8 | generation, from 1 |
//! | 64 | 8 | capacity of the device when it was formatted |
//! | 72 | 4 | unit |
//! | 76 | 4 | copy |
//! | 80 | 4 | segments |
//! | 88 | 8 | segment |
//! | 96 | 8 | area |
//! | 104 | 8 | promised: a ballot at least as high was promised |
//! | 112 | 8 | decided: everything below is decided, its values in the snapshot or the log |
//! | 120 | 8 | mark: every record up to this number was durable |
//! | 128 | 8 | head: number of the oldest record that counts |
//! | 136 | 8 | head: its position |
//! | 144 | 8 | head: checksum of the record before it, 0 for number 1 |
//! | 152 | 8 | snapshot: its slot |
//! | 160 | 8 | snapshot: how many bytes of its area it takes |
//! | 168 | 8 | snapshot: checksum of its last piece |
//! | 176 | 8 | snapshot: digest of the state |
//! | 184 | 4 | snapshot: pieces |
//! | 188 | 4 | snapshot: 0 none, 1 in area A, 2 in area B |
//! | 192 | 4 | configuration: epoch. A replica keeps the standing of its state (`core/src/paxos/standing.rs`) above the lowest byte |
//! | 196 | 4 | configuration: its length |
//! | 200 | | the configuration |

use super::layout::{DeviceOrigin, Identity, Layout};
use crate::checksum::xxh3_64_with_seed;
use crate::codec::{Write, long, word};
use crate::id::{ClusterId, GroupId, NodeId};
use alloc::vec::Vec;

/// The bytes "SFJM" with which, after its checksum, a metadata copy begins.
pub const METADATA_MAGIC: u32 = u32::from_le_bytes(*b"SFJM");
/// The seed of a metadata copy's checksum. The serial cannot be the seed, because it is stored in the metadata itself.
pub const METADATA_SEED: u64 = u64::from_le_bytes(*b"SFJMETA1");
/// Length of the metadata in bytes without the configuration.
pub const FIXED: u64 = 200;

/// The beginning of the log: the oldest record that is still part of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// Its number.
    pub number: u64,
    /// Its position: lap times log size plus offset.
    pub position: u64,
    /// The checksum of the record before it; 0 for the first of all.
    pub previous: u64,
}

/// A reference to a complete snapshot on the device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// The snapshot area: 0 for A, 1 for B.
    pub area: u8,
    /// The snapshot covers all slots below this one.
    pub slot: u64,
    /// Number of pieces.
    pub pieces: u32,
    /// Number of bytes of the area that they take.
    pub bytes: u64,
    /// The checksum of the last piece. Each piece contains the checksum of the one before, so this one covers all of
    /// them.
    pub checksum: u64,
    /// The digest of the state, as the caller computed it.
    pub digest: u64,
}

/// The contents of a metadata copy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Metadata {
    /// The owner of the device.
    pub identity: Identity,
    /// The layout of the journal.
    pub layout: Layout,
    /// Size of the device in bytes when it was formatted.
    pub capacity: u64,
    /// The number of the update, from 1.
    pub generation: u64,
    /// The incarnation that wrote it; 0 for the formatting.
    pub incarnation: u32,
    /// A ballot at least as high as this one was promised.
    pub promised: u64,
    /// Every slot below this one is decided, and its value is in the snapshot or in the log.
    pub decided: u64,
    /// The number up to which every record was durable when this was written.
    pub mark: u64,
    /// The beginning of the log.
    pub head: Head,
    /// The current snapshot, if there is one.
    pub snapshot: Option<Snapshot>,
    /// The configuration's epoch.
    pub epoch: u32,
    /// The configuration, as the caller encoded it.
    pub configuration: Vec<u8>,
}

/// What was found at the place of a metadata copy.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(
    clippy::large_enum_variant,
    reason = "two values are on the stack for a short time, and none is stored in a collection"
)]
pub enum MetadataCopy {
    /// A valid copy.
    Whole(Metadata),
    /// Nothing but zeros.
    Empty,
    /// Bytes that are not a metadata copy.
    Unknown,
    /// A metadata copy that is torn or damaged.
    Damaged,
    /// A valid copy of a later format, with the version of that format.
    Newer(u8),
}

impl Metadata {
    /// Appends the encoding, without the zeros that fill the copy's place.
    pub fn encode(&self, bytes: &mut Vec<u8>) {
        let start = bytes.len();
        let length = FIXED as u32 + self.configuration.len() as u32;
        bytes.u64(0);
        bytes.u32(METADATA_MAGIC);
        bytes.u8(super::frame::VERSION);
        bytes.u8(match self.identity.origin {
            DeviceOrigin::Founding => 1,
            DeviceOrigin::Replacement => 2,
        });
        bytes.u16(0);
        bytes.u32(length);
        bytes.u32(self.identity.group.0);
        bytes.u128(self.identity.cluster.0);
        bytes.u64(self.identity.serial);
        bytes.u32(u32::from(self.identity.node.0));
        bytes.u32(self.incarnation);
        bytes.u64(self.generation);
        bytes.u64(self.capacity);
        bytes.u32(self.layout.unit as u32);
        bytes.u32(self.layout.copy as u32);
        bytes.u32(self.layout.segments);
        bytes.u32(0);
        bytes.u64(self.layout.segment);
        bytes.u64(self.layout.area);
        bytes.u64(self.promised);
        bytes.u64(self.decided);
        bytes.u64(self.mark);
        bytes.u64(self.head.number);
        bytes.u64(self.head.position);
        bytes.u64(self.head.previous);
        let none = Snapshot { area: 0, slot: 0, pieces: 0, bytes: 0, checksum: 0, digest: 0 };
        let snapshot = self.snapshot.unwrap_or(none);
        bytes.u64(snapshot.slot);
        bytes.u64(snapshot.bytes);
        bytes.u64(snapshot.checksum);
        bytes.u64(snapshot.digest);
        bytes.u32(snapshot.pieces);
        bytes.u32(self.snapshot.map_or(0, |snapshot| u32::from(snapshot.area) + 1));
        bytes.u32(self.epoch);
        bytes.u32(self.configuration.len() as u32);
        bytes.extend_from_slice(&self.configuration);
        let checksum = xxh3_64_with_seed(&bytes[start + 8..], METADATA_SEED);
        bytes[start..start + 8].copy_from_slice(&checksum.to_le_bytes());
    }

    /// Reads the metadata copy at the beginning of `bytes`, which end where the place of the copy ends.
    pub fn read(bytes: &[u8]) -> MetadataCopy {
        if bytes.len() < FIXED as usize || word(bytes, 8) != METADATA_MAGIC {
            let blank = bytes.iter().take(FIXED as usize).all(|byte| *byte == 0);
            return if blank { MetadataCopy::Empty } else { MetadataCopy::Unknown };
        }
        let length = word(bytes, 16) as usize;
        if !(FIXED as usize..=bytes.len()).contains(&length)
            || long(bytes, 0) != xxh3_64_with_seed(&bytes[8..length], METADATA_SEED)
        {
            return MetadataCopy::Damaged;
        }
        if bytes[12] > super::frame::VERSION {
            return MetadataCopy::Newer(bytes[12]);
        }
        Self::fields(&bytes[..length]).map_or(MetadataCopy::Damaged, MetadataCopy::Whole)
    }

    /// Decodes a copy with a valid checksum. Returns `None` if its fields are inconsistent.
    fn fields(bytes: &[u8]) -> Option<Metadata> {
        let origin = match bytes[13] {
            1 => DeviceOrigin::Founding,
            2 => DeviceOrigin::Replacement,
            _ => return None,
        };
        let layout = Layout {
            unit: u64::from(word(bytes, 72)),
            copy: u64::from(word(bytes, 76)),
            segments: word(bytes, 80),
            segment: long(bytes, 88),
            area: long(bytes, 96),
        };
        layout.check().ok()?;
        let head = Head { number: long(bytes, 128), position: long(bytes, 136), previous: long(bytes, 144) };
        let snapshot = match word(bytes, 188) {
            0 => None,
            area @ 1..=2 => Some(Snapshot {
                area: area as u8 - 1,
                slot: long(bytes, 152),
                bytes: long(bytes, 160),
                checksum: long(bytes, 168),
                digest: long(bytes, 176),
                pieces: word(bytes, 184),
            }),
            _ => return None,
        };
        let configuration = bytes[FIXED as usize..].to_vec();
        let is_plausible = bytes[12] > 0
            && word(bytes, 48) < 256
            && word(bytes, 196) as usize == configuration.len()
            && head.number > 0
            && head.position.is_multiple_of(super::layout::GRAIN)
            && head.position < 1 << 62
            && layout.end() <= long(bytes, 64)
            && snapshot.is_none_or(|snapshot| snapshot.bytes <= layout.area);
        is_plausible.then_some(Metadata {
            identity: Identity {
                cluster: ClusterId(u128::from(long(bytes, 24)) | u128::from(long(bytes, 32)) << 64),
                group: GroupId(word(bytes, 20)),
                node: NodeId(bytes[48]),
                serial: long(bytes, 40),
                origin,
            },
            layout,
            capacity: long(bytes, 64),
            generation: long(bytes, 56),
            incarnation: word(bytes, 52),
            promised: long(bytes, 104),
            decided: long(bytes, 112),
            mark: long(bytes, 120),
            head,
            snapshot,
            epoch: word(bytes, 192),
            configuration,
        })
    }
}
