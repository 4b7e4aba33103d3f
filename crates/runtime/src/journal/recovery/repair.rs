//! What recovery writes: marks that were unreadable, and zeros over poisoned pages and over records that are not part
//! of the log.

use crate::journal::decide::{LogEnd, LogView};
use crate::journal::layout::Layout;
use crate::journal::mark::{Mark, MarkCopy};
use crate::journal::metadata::Metadata;
use crate::outbox::Outbox;
use crate::storage::{Chain, Range, Step};

/// Overwrites the unreadable ranges with zeros. None of them has live data, or recovery would have refused the device.
/// Adjacent ones become one write, which then covers their poisoned pages.
pub(super) fn clear_poison(bad: &[Range], chain: &mut Chain, out: &mut Outbox) {
    let mut bad = bad.to_vec();
    bad.sort_unstable_by_key(|range| range.at);
    for adjacent in bad.chunk_by(|one, next| one.at + one.length == next.at) {
        let mut zeros = out.buffer();
        zeros.resize(adjacent.iter().map(|range| range.length as usize).sum(), 0);
        chain.push(Step::Write { at: adjacent[0].at, buffer: zeros.freeze() });
    }
    // The other repairs may write to the same pages.
    chain.push(Step::Barrier);
}

/// Rewrites the unreadable copies of the mark. Returns whether there was one.
pub(super) fn rewrite_marks(
    metadata: &Metadata,
    copies: &[MarkCopy; 2],
    end: &LogEnd,
    writer: u32,
    chain: &mut Chain,
    out: &mut Outbox,
) -> bool {
    let identity = &metadata.identity;
    let mut any = false;
    for (index, copy) in copies.iter().enumerate() {
        if *copy != MarkCopy::Unreadable {
            continue;
        }
        any = true;
        let mut bytes = out.buffer();
        if end.tail.last > 0 {
            let mark = Mark {
                cluster: identity.cluster,
                group: identity.group,
                incarnation: writer,
                number: end.tail.last,
                checksum: end.tail.checksum,
            };
            bytes.extend_from_slice(&mark.encode(identity.serial));
        }
        bytes.resize(metadata.layout.unit as usize, 0);
        chain.push(Step::Write { at: metadata.layout.mark(index as u64), buffer: bytes.freeze() });
    }
    any
}

/// Overwrites every stray record with zeros. The other bytes of its units are written back as they were read.
pub(super) fn erase(view: &LogView<'_>, end: &LogEnd, chain: &mut Chain, out: &mut Outbox) {
    if end.strays.is_empty() {
        return;
    }
    let Layout { unit, .. } = *view.layout;
    let mut strays = end.strays.clone();
    strays.sort_unstable_by_key(|stray| stray.at);
    let mut open: Option<(u64, crate::buffer::BufferMut)> = None;
    for stray in strays {
        let (from, to) = (stray.at / unit * unit, (stray.at + stray.length).next_multiple_of(unit));
        let (start, mut bytes) = match open.take() {
            // Two strays in one unit are one write.
            Some((start, mut bytes)) if start + bytes.len() as u64 >= from => {
                let reached = start + bytes.len() as u64;
                if to > reached {
                    bytes.extend_from_slice(&view.rest(reached)[..(to - reached) as usize]);
                }
                (start, bytes)
            }
            done => {
                push_write(view, done, chain);
                let mut bytes = out.buffer();
                bytes.extend_from_slice(&view.rest(from)[..(to - from) as usize]);
                (from, bytes)
            }
        };
        let at = (stray.at - start) as usize;
        bytes[at..at + stray.length as usize].fill(0);
        open = Some((start, bytes));
    }
    push_write(view, open, chain);
}

fn push_write(view: &LogView<'_>, write: Option<(u64, crate::buffer::BufferMut)>, chain: &mut Chain) {
    if let Some((start, bytes)) = write {
        chain.push(Step::Write { at: view.layout.log() + start, buffer: bytes.freeze() });
    }
}
