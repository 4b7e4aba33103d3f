//! The owner of a journal, the layout of its parts on the device, and formatting.

use super::frame::HEADER;
use super::metadata::{FIXED, Head, Metadata};
use crate::id::{ClusterId, GroupId, NodeId};
use crate::storage::{Geometry, Range};
use alloc::vec;
use alloc::vec::Vec;
use core::fmt;

/// Every offset and length of the format is a multiple of this, in bytes: a cache line.
pub const GRAIN: u64 = 64;
/// Minimum size in bytes of the place for one metadata copy. The size is a power of two.
pub const COPY_MIN: u64 = 256;
/// Maximum size in bytes of the place for one metadata copy.
pub const COPY_MAX: u64 = 16 << 10;
/// Maximum size in bytes of the log by default. It is limited because recovery holds the log in memory.
const LOG_DEFAULT: u64 = 256 << 20;

/// Whether a device is its node's first one or a replacement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeviceOrigin {
    /// The device was formatted when the node joined the group, so the node has made no promises that are not on it.
    Founding,
    /// The device replaced a lost one. The node may have made promises and votes that are not on it, so it must not
    /// vote.
    Replacement,
}

/// The owner of a device, and the serial of its formatting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The cluster.
    pub cluster: ClusterId,
    /// The group.
    pub group: GroupId,
    /// The node.
    pub node: NodeId,
    /// A number that must be different for every formatting of every device. It seeds the checksums of records and
    /// marks, so that nothing that was written before the formatting, on another device, or by a client can be taken
    /// for a record.
    pub serial: u64,
    /// Whether the device is the node's first one or a replacement.
    pub origin: DeviceOrigin,
}

/// The options for formatting a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// Size in bytes of the place for one metadata copy: a power of two from `COPY_MIN` to `COPY_MAX`, and a
    /// multiple of the unit. The bytes after the first `FIXED` ones are room for the configuration.
    pub copy: u64,
    /// Size in bytes of each of the two snapshot areas; 0 for a journal without snapshots.
    pub area: u64,
    /// Size in bytes of one segment of the log. A record lies within one segment, so it cannot be larger.
    pub segment: u64,
    /// Number of segments of the log; at least 2.
    pub segments: u32,
}

impl Options {
    /// Returns the default options for a device: a quarter of it for the two snapshot areas, the rest for a log of 16
    /// segments (fewer on a tiny device) and at most 256 MiB; what remains is added to the areas.
    pub fn of(geometry: &Geometry) -> Self {
        let unit = unit_of(geometry);
        let mut copy = COPY_MIN.max(unit.next_power_of_two());
        while copy < 4096 && copy * 64 < geometry.capacity {
            copy *= 2;
        }
        let rest = geometry.capacity.saturating_sub(2 * copy + 2 * unit);
        let area = rest / 8 / unit * unit;
        let log = (rest - 2 * area).min(LOG_DEFAULT);
        let segments = [16, 8, 4].into_iter().find(|count| log / count >= 4096).unwrap_or(2);
        let segment = log / segments / unit * unit;
        let area = (rest - segment * segments) / 2 / unit * unit;
        Options { copy, area, segment, segments: segments as u32 }
    }
}

/// Why a device cannot be formatted with the given options.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FormatError {
    /// `copy` is not a power of two in its range, or not a multiple of the unit.
    Copy,
    /// The snapshot area or the segment is not a multiple of the unit.
    Alignment,
    /// A segment is too small for a record without payload, or there are fewer than two segments.
    Segments,
    /// The layout needs this many bytes, which is more than the device has.
    TooSmall(u64),
}

impl fmt::Display for FormatError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FormatError::Copy => f.write_str(
                "the place of a metadata copy must be a power of two from 256 to 16384 and a multiple of the unit",
            ),
            FormatError::Alignment => {
                f.write_str("snapshot areas and segments must be multiples of the device's unit")
            }
            FormatError::Segments => {
                f.write_str("the log needs at least two segments, each large enough for a record")
            }
            FormatError::TooSmall(needed) => {
                write!(f, "the device is too small: this layout takes {needed} bytes")
            }
        }
    }
}

impl core::error::Error for FormatError {}

/// The layout of a journal on its device. It is stored in the metadata, so that a reader needs nothing else.
///
/// ```text
/// metadata copy A | metadata copy B | mark A | mark B | snapshot area A | snapshot area B | log
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    /// The unit of the device in bytes when it was formatted: the larger of its alignment and its atomic write size,
    /// and at least 64. No two parts, no two groups and no two snapshot pieces share a unit.
    pub unit: u64,
    /// Size in bytes of the place for one metadata copy.
    pub copy: u64,
    /// Size in bytes of one snapshot area.
    pub area: u64,
    /// Size in bytes of one segment of the log.
    pub segment: u64,
    /// Number of segments of the log.
    pub segments: u32,
}

/// Returns the unit of a device in bytes: the larger of its alignment and its atomic write size, and at least a cache
/// line.
pub(super) fn unit_of(geometry: &Geometry) -> u64 {
    u64::from(geometry.alignment.max(geometry.atomic)).max(GRAIN)
}

impl Layout {
    /// Returns the layout of a device that is formatted with `options`.
    ///
    /// # Errors
    /// The reason why the options are invalid or do not fit the device.
    pub fn new(geometry: &Geometry, options: &Options) -> Result<Self, FormatError> {
        let Options { copy, area, segment, segments } = *options;
        let layout = Layout { unit: unit_of(geometry), copy, area, segment, segments };
        layout.check()?;
        if layout.end() > geometry.capacity {
            return Err(FormatError::TooSmall(layout.end()));
        }
        Ok(layout)
    }

    /// Checks that the numbers are valid and consistent. A layout that was read from a device is checked before it is
    /// used.
    pub(super) fn check(&self) -> Result<(), FormatError> {
        let Layout { unit, copy, area, segment, segments } = *self;
        let is_plausible = unit.is_power_of_two() && (GRAIN..=COPY_MAX).contains(&unit);
        if !is_plausible || !copy.is_power_of_two() || !(COPY_MIN.max(unit)..=COPY_MAX).contains(&copy) {
            return Err(FormatError::Copy);
        }
        // Sums of these must not overflow.
        if area % unit != 0
            || segment % unit != 0
            || area >> 56 != 0
            || segment >> 32 != 0
            || segments >> 24 != 0
        {
            return Err(FormatError::Alignment);
        }
        if segments < 2 || segment < 2 * GRAIN {
            return Err(FormatError::Segments);
        }
        Ok(())
    }

    /// The offset of metadata copy A (0) or B (1).
    pub const fn metadata(&self, index: u64) -> u64 {
        index * self.copy
    }

    /// The offset of mark copy A (0) or B (1).
    pub const fn mark(&self, index: u64) -> u64 {
        2 * self.copy + index * self.unit
    }

    /// The offset of snapshot area A (0) or B (1).
    pub const fn snapshot(&self, index: u64) -> u64 {
        2 * self.copy + 2 * self.unit + index * self.area
    }

    /// The offset of the log.
    #[inline]
    pub const fn log(&self) -> u64 {
        self.snapshot(2)
    }

    /// Size of the log in bytes: one lap of the ring.
    pub const fn lap(&self) -> u64 {
        self.segment * self.segments as u64
    }

    /// Number of bytes of the device that the journal takes.
    pub const fn end(&self) -> u64 {
        self.log() + self.lap()
    }

    /// The device offset of a position in the log. Positions grow forever, and wrap around the ring.
    pub const fn offset(&self, position: u64) -> u64 {
        self.log() + position % self.lap()
    }

    /// Number of bytes from a position to the end of its segment.
    pub(super) fn left(&self, position: u64) -> u64 {
        self.segment - position % self.segment
    }

    /// The range of the device that the log takes.
    pub const fn log_range(&self) -> Range {
        Range { at: self.log(), length: self.lap() }
    }

    /// The unit in bytes. Every group begins and ends at a multiple of it.
    pub const fn unit(&self) -> u64 {
        self.unit
    }

    /// `bytes` rounded up to the unit.
    #[inline]
    pub const fn padded(&self, bytes: u64) -> u64 {
        // The unit is a power of two, and every command needs this, so a mask replaces the division.
        (bytes + (self.unit - 1)) & !(self.unit - 1)
    }

    /// The length in bytes of the longest snapshot that fits into an area in pieces of `piece` bytes.
    pub fn area_capacity(&self, piece: u32) -> u64 {
        let padded = self.padded(HEADER as u64 + u64::from(piece));
        self.area / padded * u64::from(piece) + (self.area % padded).saturating_sub(HEADER as u64)
    }
}

/// Returns the offsets and bytes that format a device. They must be written and made durable before the first start.
/// The other bytes of the device may have any contents.
///
/// # Errors
/// The reason why the options are invalid or do not fit the device.
pub fn format(
    identity: &Identity,
    geometry: &Geometry,
    options: &Options,
) -> Result<Vec<(u64, Vec<u8>)>, FormatError> {
    let layout = Layout::new(geometry, options)?;
    let metadata = Metadata {
        identity: *identity,
        layout,
        capacity: geometry.capacity,
        generation: 1,
        incarnation: 0,
        promised: 0,
        decided: 0,
        mark: 0,
        head: Head { number: 1, position: 0, previous: 0 },
        snapshot: None,
        epoch: 0,
        configuration: Vec::new(),
    };
    let mut copy = Vec::new();
    metadata.encode(&mut copy);
    debug_assert_eq!(copy.len() as u64, FIXED);
    copy.resize(layout.copy as usize, 0);
    Ok(vec![
        (layout.metadata(0), copy.clone()),
        (layout.metadata(1), copy),
        (layout.mark(0), vec![0; 2 * layout.unit as usize]),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_default_fits_its_device() {
        for geometry in
            [Geometry::disk(8 << 10), Geometry::disk(1 << 20), Geometry::disk(1 << 40), Geometry::nvm(4096)]
        {
            let layout = Layout::new(&geometry, &Options::of(&geometry)).expect("it fits");
            assert!(layout.end() <= geometry.capacity);
            assert!(layout.end() > geometry.capacity / 2 || layout.lap() == LOG_DEFAULT, "{layout:?}");
        }
    }

    #[test]
    fn a_journal_fits_into_four_kibibytes() {
        let nvm = Options { copy: 256, area: 512, segment: 512, segments: 4 };
        assert!(Layout::new(&Geometry::nvm(4096), &nvm).is_ok());
        let disk = Options { copy: 512, area: 512, segment: 512, segments: 2 };
        assert!(Layout::new(&Geometry::disk(4096), &disk).is_ok());
        let disk = Options { copy: 512, area: 0, segment: 1024, segments: 2 };
        assert!(Layout::new(&Geometry::disk(4096), &disk).is_ok());
    }

    #[test]
    fn invalid_options_are_named() {
        let geometry = Geometry::disk(1 << 20);
        let good = Options { copy: 512, area: 512, segment: 1024, segments: 2 };
        let bad = |options| Layout::new(&geometry, &options).expect_err("it makes no sense");
        assert_eq!(bad(Options { copy: 768, ..good }), FormatError::Copy);
        assert_eq!(bad(Options { copy: 256, ..good }), FormatError::Copy);
        assert_eq!(bad(Options { area: 100, ..good }), FormatError::Alignment);
        assert_eq!(bad(Options { segments: 1, ..good }), FormatError::Segments);
        assert_eq!(
            bad(Options { segment: 1 << 20, ..good }),
            FormatError::TooSmall(1024 + 1024 + 1024 + (2 << 20))
        );
    }
}
