//! The decision about the metadata: which copy counts, and whether the device belongs to this node.

use super::{ExpectedOwner, overlaps};
use crate::journal::frame::VERSION;
use crate::journal::layout::{COPY_MAX, COPY_MIN, DeviceOrigin};
use crate::journal::metadata::{FIXED, Metadata, MetadataCopy};
use crate::journal::refusal::Refusal;
use crate::journal::row::{Row, Rows};
use crate::storage::{Geometry, Range};

/// The valid metadata, and the offset of the other copy if that must be rewritten.
#[derive(Debug)]
pub(crate) struct ValidMetadata {
    pub(crate) metadata: Metadata,
    pub(crate) stale: Option<u64>,
}

/// Selects the valid metadata from the device's first bytes. `bad` are the ranges of the device that could not be read.
/// Without `expected`, the device may belong to any node.
pub(crate) fn device(
    front: &[u8],
    bad: &[Range],
    geometry: &Geometry,
    expected: Option<&ExpectedOwner>,
    rows: &mut Rows,
) -> Result<ValidMetadata, Refusal> {
    let refuse = |rows: &mut Rows, refusal: Refusal| {
        refusal.row().into_iter().for_each(|row| rows.meet(row));
        Err(refusal)
    };
    let has = geometry.capacity;
    if has < 2 * COPY_MIN || (front.len() as u64) < 2 * COPY_MIN {
        return refuse(rows, Refusal::TooShort { has, takes: 2 * COPY_MIN });
    }
    let read = |at: u64, most: u64| {
        let rest = front.get(at as usize..).unwrap_or_default();
        let place = &rest[..rest.len().min(most as usize)];
        if overlaps(bad, Range { at, length: FIXED }) {
            return MetadataCopy::Damaged;
        }
        match Metadata::read(place) {
            // Unreadable bytes are zeros here, and must not be taken for a configuration that consists of zeros.
            MetadataCopy::Whole(found)
                if overlaps(bad, Range { at, length: FIXED + found.configuration.len() as u64 }) =>
            {
                MetadataCopy::Damaged
            }
            found => found,
        }
    };
    let first = read(0, COPY_MAX);
    let (at, second) = match &first {
        MetadataCopy::Whole(found) => {
            let (at, length) = (found.layout.copy, FIXED as usize + found.configuration.len());
            let same = front.get(at as usize..at as usize + length) == front.get(..length)
                && !overlaps(bad, Range { at, length: length as u64 });
            (at, if same { None } else { Some(read(at, at)) })
        }
        // Only the copies themselves store how large the place of a copy is. Without copy A, copy B is therefore
        // searched for at every possible offset, and is valid where it states that offset itself.
        _ => {
            let mut places = (0..).map(|shift| COPY_MIN << shift).take_while(|at| *at <= COPY_MAX);
            let own = |found: &MetadataCopy, at| match found {
                MetadataCopy::Whole(found) => found.layout.copy == at,
                MetadataCopy::Newer(_) => true,
                _ => false,
            };
            let whole = places.clone().map(|at| (at, read(at, at))).find(|(at, found)| own(found, *at));
            match whole {
                Some((at, found)) => (at, Some(found)),
                None => match places.find(|at| read(*at, *at) == MetadataCopy::Damaged) {
                    Some(at) => (at, Some(MetadataCopy::Damaged)),
                    None => (COPY_MIN, Some(read(COPY_MIN, COPY_MIN))),
                },
            }
        }
    };
    let decided = match (first, second) {
        (MetadataCopy::Newer(version), _) | (_, Some(MetadataCopy::Newer(version))) => {
            return refuse(rows, Refusal::NewerFormat { version });
        }
        (MetadataCopy::Whole(metadata), None) => ValidMetadata { metadata, stale: None },
        (MetadataCopy::Whole(a), Some(MetadataCopy::Whole(b))) => {
            let one = a.identity == b.identity && a.layout == b.layout && a.capacity == b.capacity;
            if !one || a.generation == b.generation {
                return refuse(rows, Refusal::Contradiction);
            }
            if a.generation > b.generation {
                ValidMetadata { metadata: a, stale: Some(at) }
            } else {
                ValidMetadata { metadata: b, stale: Some(0) }
            }
        }
        (MetadataCopy::Whole(metadata), Some(_)) => ValidMetadata { metadata, stale: Some(at) },
        (_, Some(MetadataCopy::Whole(metadata))) => ValidMetadata { metadata, stale: Some(0) },
        // A later format may compute its checksums differently, so a version that both copies contain is believed.
        (MetadataCopy::Damaged, Some(MetadataCopy::Damaged))
            if bad.is_empty() && front[12] > VERSION && front[at as usize + 12] == front[12] =>
        {
            return refuse(rows, Refusal::NewerFormat { version: front[12] });
        }
        (MetadataCopy::Damaged, _) | (_, Some(MetadataCopy::Damaged)) => {
            let refusal = match bad.iter().find(|bad| bad.at < 2 * COPY_MAX) {
                Some(bad) => Refusal::Unreadable { offset: bad.at },
                None => Refusal::MetadataLost,
            };
            return refuse(rows, refusal);
        }
        (MetadataCopy::Empty, Some(MetadataCopy::Empty)) => return refuse(rows, Refusal::Unformatted),
        _ => return refuse(rows, Refusal::NotAJournal),
    };
    let Metadata { identity, layout, capacity, .. } = &decided.metadata;
    let found = ExpectedOwner { cluster: identity.cluster, group: identity.group, node: identity.node };
    if expected.is_some_and(|expected| found != *expected) {
        let ExpectedOwner { cluster, group, node } = found;
        return refuse(rows, Refusal::Foreign { cluster, group, node });
    }
    if *capacity > has {
        return refuse(rows, Refusal::TooShort { has, takes: *capacity });
    }
    let demands = u64::from(geometry.alignment);
    if layout.unit % demands != 0 {
        return refuse(rows, Refusal::Alignment { demands, unit: layout.unit });
    }
    if decided.stale.is_some() {
        rows.meet(Row::OneMetadataCopy);
    }
    if identity.origin == DeviceOrigin::Replacement {
        rows.meet(Row::Replacement);
    }
    Ok(decided)
}
