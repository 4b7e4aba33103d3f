//! The position of a journal: a number that every durable write raises, by which peers notice a journal that has gone back
//! in time. It is the number of the last durable record plus the generation of the metadata.
//!
//! A node needs the position before it recovers and writes again. So this reads only the metadata, the beginning of each
//! segment, and the newest segments. The result is never below the position that recovery finds.

use super::frame::{self, HEADER};
use super::layout::{COPY_MAX, GRAIN};
use super::mark::{Mark, MarkCopy};
use super::metadata::Metadata;
use super::{Journal, survey};
use crate::codec::long;
use crate::id::{Incarnation, OperationId};
use crate::input::Input;
use crate::runtime::Device;
use crate::storage::{Completion, Geometry, Range};
use alloc::vec::Vec;
use core::future::poll_fn;

/// The offset of a record's position in its header.
const POSITION_AT: usize = 72;
/// Maximum number of bytes per read.
const CHUNK: u64 = 1 << 20;

/// Returns the position of a journal that is in use.
pub fn durable_position(journal: &Journal) -> u64 {
    journal.durable() + journal.metadata().generation
}

/// Reads a range of a device that no process uses yet; `None` if that fails.
pub async fn read_range(device: &mut impl Device, range: Range) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    for done in (0..range.length).step_by(CHUNK as usize) {
        let chunk = Range { at: range.at + done, length: CHUNK.min(range.length - done) };
        device.read(OperationId { incarnation: Incarnation(0), number: 0 }, chunk);
        let mut inputs = Vec::new();
        poll_fn(|cx| device.poll_completed(cx, &mut inputs, 1)).await;
        let Some(Input::Completed { result: Completion::Data(data), .. }) = inputs.pop() else { return None };
        bytes.extend_from_slice(&data);
    }
    Some(bytes)
}

/// Reads the position of the journal in `part` of a device that no process uses yet; `None` if there is no readable one.
pub async fn stored_position(device: &mut impl Device, part: Range) -> Option<u64> {
    let geometry = Geometry { capacity: part.length, ..device.geometry() };
    let mut read = async |at: u64, length: u64| read_range(device, Range { at: part.at + at, length }).await;
    let metadata = survey::metadata(&read(0, part.length.min(2 * COPY_MAX)).await?, &[], &geometry).ok()?;
    let layout = metadata.layout;
    // The marks also cover a damaged journal, which the operator may yet put back.
    let mut last = metadata.mark;
    for copy in 0..2 {
        if let MarkCopy::Whole(mark) =
            Mark::read(&metadata.identity, &read(layout.mark(copy), layout.unit).await?)
        {
            last = last.max(mark.number);
        }
    }
    // The head may lie within its segment. Each later segment of this lap begins with a record.
    let first = metadata.head.position / layout.segment * layout.segment;
    for position in (0..u64::from(layout.segments)).rev().map(|index| first + index * layout.segment) {
        let front = read(layout.offset(position), layout.padded(HEADER as u64)).await?;
        if position != first && !(frame::begins(&front) && long(&front, POSITION_AT) == position) {
            continue;
        }
        if let Some(number) =
            last_record(&metadata, position, &read(layout.offset(position), layout.segment).await?)
        {
            last = last.max(number);
            break;
        }
    }
    last.checked_add(metadata.generation)
}

/// Returns the highest number of a whole record in the segment at `position`.
fn last_record(metadata: &Metadata, position: u64, segment: &[u8]) -> Option<u64> {
    let mut last = None;
    let mut at = 0;
    while let Some(distance) = frame::find(&segment[at..]) {
        at += distance;
        match frame::decode(metadata.identity.serial, &segment[at..]) {
            Ok(record) if record.header.position == position + at as u64 => {
                last = last.max(Some(record.header.number));
                at += record.header.padded() as usize;
            }
            Ok(_) | Err(_) => at += GRAIN as usize,
        }
    }
    last
}
