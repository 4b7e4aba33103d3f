//! Verifies the current snapshot while it is read, so that at most one of its pieces is held in memory.

use super::found::SnapshotFound;
use crate::journal::decide;
use crate::journal::metadata::{Metadata, Snapshot};
use crate::journal::pieces::{self, Draft, NextPiece, Piece};
use crate::journal::refusal::Refusal;
use crate::journal::row::{Row, Rows};
use crate::storage::Range;
use alloc::vec::Vec;

/// The verification of the snapshot that the metadata refers to.
pub(super) struct SnapshotScan {
    snapshot: Snapshot,
    /// The bytes of the device that it takes.
    pub(super) range: Range,
    /// The pieces that were verified.
    draft: Draft,
    /// Number of bytes of the area that were processed.
    taken: u64,
    /// The beginning of a piece that continues in the next read.
    partial: Vec<u8>,
    /// The length that `partial` must reach before it is examined again.
    needed: usize,
    has_ended: bool,
}

impl SnapshotScan {
    /// Returns `None` if the metadata refers to no snapshot.
    pub(super) fn new(metadata: &Metadata) -> Option<Self> {
        let snapshot = metadata.snapshot?;
        Some(SnapshotScan {
            snapshot,
            range: Range { at: metadata.layout.snapshot(snapshot.area.into()), length: snapshot.bytes },
            draft: Draft::empty(snapshot.area),
            taken: 0,
            partial: Vec::new(),
            needed: 0,
            has_ended: false,
        })
    }

    /// Processes the next bytes of the snapshot, and passes the payload of each piece that they complete to `each`.
    /// `bad` must include their unreadable ranges.
    pub(super) fn take(
        &mut self,
        metadata: &Metadata,
        mut bytes: &[u8],
        bad: &[Range],
        each: &mut dyn FnMut(&[u8]),
    ) {
        let end = self.taken + bytes.len() as u64;
        self.taken = end;
        while !self.has_ended {
            // The first byte of the next piece that was not processed yet.
            let next = self.draft.end + self.partial.len() as u64;
            if next >= end {
                return;
            }
            bytes = &bytes[bytes.len() - (end - next) as usize..];
            // A piece that lies within one read is not copied.
            let is_copied = !self.partial.is_empty();
            if is_copied {
                self.partial.extend_from_slice(&bytes[..bytes.len().min(self.needed - self.partial.len())]);
            }
            let rest = if is_copied { &self.partial } else { bytes };
            match self.draft.extend(&metadata.identity, &metadata.layout, rest, bad) {
                NextPiece::Whole(payload) => {
                    each(payload);
                    self.partial.clear();
                }
                NextPiece::Needs(length) => {
                    self.needed = length;
                    if !is_copied {
                        self.partial.extend_from_slice(bytes);
                    }
                }
                NextPiece::Missing => self.has_ended = true,
            }
        }
    }
}

/// Decides about the snapshot after all of its bytes were processed.
///
/// # Errors
/// A medium error hides a piece.
pub(super) fn verdict(
    scan: Option<SnapshotScan>,
    bad: &[Range],
    rows: &mut Rows,
) -> Result<(SnapshotFound, Vec<Piece>), Refusal> {
    let Some(SnapshotScan { snapshot, range, draft, .. }) = scan else {
        rows.meet(Row::NoSnapshot);
        return Ok((SnapshotFound::None, Vec::new()));
    };
    if let Some(whole) = pieces::whole(&snapshot, draft) {
        rows.meet(Row::WholeSnapshot);
        return Ok((SnapshotFound::Whole(snapshot), whole));
    }
    rows.meet(Row::DamagedSnapshot);
    if let Some(bad) = bad.iter().find(|bad| decide::overlaps(&[**bad], range)) {
        rows.meet(Row::Unreadable);
        return Err(Refusal::Unreadable { offset: bad.at });
    }
    Ok((SnapshotFound::Damaged(snapshot), Vec::new()))
}
