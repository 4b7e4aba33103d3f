//! Inspecting a journal without recovering it, for tools that show what is on a device and what is wrong with it.
//!
//! This module makes no decisions of its own. Whether a journal can be used is decided only by
//! [`Recovery`](super::Recovery).

use super::decide::{self, LogView};
use super::frame::{self, HEADER, Header, VERSION};
use super::layout::GRAIN;
use super::mark::MarkCopy;
use super::metadata::Metadata;
use super::pieces;
use super::refusal::Refusal;
use super::row::Rows;
use crate::storage::{Geometry, Range};

/// How recovery classifies a frame of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The frame continues the log.
    Counts,
    /// The header can be read, but the frame is torn, damaged, or of another serial.
    Unreadable,
    /// The frame belongs to another cluster or group.
    Foreign,
    /// The frame has a later format version.
    Newer,
    /// The frame is not at the position that its header states.
    Misdirected,
    /// The frame belongs to an earlier lap, and was not overwritten yet.
    EarlierLap,
    /// The frame belongs to this lap, but does not continue the log.
    Stray,
}

/// A frame of the log.
#[derive(Clone, Copy, Debug)]
pub struct SurveyedFrame<'a> {
    /// Its offset in bytes from the beginning of the device.
    pub offset: u64,
    /// Its header, which is verified unless the fate is [`Fate::Unreadable`] or [`Fate::Foreign`].
    pub header: Header,
    /// Its payload, which is verified under the same condition.
    pub payload: &'a [u8],
    /// How recovery classifies it.
    pub fate: Fate,
}

/// Returns the metadata that recovery would use, regardless of the device's owner. `front` are the device's first
/// bytes: as many as two metadata copies of the maximum size take, or the whole device if it is smaller. `bad` are the
/// ranges that could not be read.
///
/// # Errors
/// Why the metadata cannot be used.
pub fn metadata(front: &[u8], bad: &[Range], geometry: &Geometry) -> Result<Metadata, Refusal> {
    decide::device(front, bad, geometry, None, &mut Rows::default()).map(|device| device.metadata)
}

/// Passes every frame of the log area to `each`, whether it is part of the log or not, from the head on once around the
/// ring. `log` are the bytes of [`log_range`](super::Layout::log_range), with zeros in the ranges `bad` that could not
/// be read. `last` is the number of the log's last record according to recovery, if recovery determined it.
pub fn records(
    metadata: &Metadata,
    log: &[u8],
    bad: &[Range],
    last: Option<u64>,
    each: &mut dyn FnMut(SurveyedFrame<'_>),
) {
    let view = LogView {
        bytes: decide::LogBytes::Whole(log),
        bad,
        identity: &metadata.identity,
        layout: &metadata.layout,
        head: metadata.head,
        mark: metadata.mark,
        decided: metadata.decided,
        copies: [MarkCopy::Empty; 2],
    };
    let (mut number, mut previous, mut at) = (view.head.number, view.head.previous, view.head.position);
    let mut incarnation = 0;
    while last.is_none_or(|last| number <= last) {
        let Some((position, found)) = view.next(at, number, previous) else { break };
        let header = found.header;
        if header.version != VERSION || header.incarnation < incarnation {
            break;
        }
        aside(&view, at, position, each);
        let offset = view.layout.offset(position);
        each(SurveyedFrame { offset, header, payload: found.payload, fate: Fate::Counts });
        (number, previous, at) = (number + 1, found.checksum, position + header.padded());
        incarnation = header.incarnation;
    }
    aside(&view, at, (view.head.position + view.layout.lap()).max(at), each);
}

/// Passes the frames from position `from` to `to`, which are not part of the log, to `each`.
fn aside(view: &LogView<'_>, from: u64, to: u64, each: &mut dyn FnMut(SurveyedFrame<'_>)) {
    let mut at = from;
    while at < to {
        let rest = view.rest(at);
        let Ok(header) = Header::peek(rest) else {
            at += GRAIN;
            continue;
        };
        let is_in_place =
            header.position % view.layout.lap() == at % view.layout.lap() && header.position >> 62 == 0;
        let fate = if !view.is_ours(&header) {
            Fate::Foreign
        } else if view.frame(at, header.length).is_err() {
            Fate::Unreadable
        } else if header.version > frame::VERSION {
            Fate::Newer
        } else if !is_in_place {
            Fate::Misdirected
        } else if header.position < at {
            Fate::EarlierLap
        } else {
            Fate::Stray
        };
        let payload = &rest[HEADER..header.length as usize];
        each(SurveyedFrame { offset: view.layout.offset(at), header, payload, fate });
        // The length in an unverified header cannot be trusted, so the next frame may begin at any grain.
        let whole = !matches!(fate, Fate::Foreign | Fate::Unreadable);
        at += if whole { header.padded() } else { GRAIN };
    }
}

/// Returns the pieces that form a chain from the beginning of area A (0) or B (1), and the device offset at which the
/// next one would begin. `bytes` are the contents of the area.
pub fn pieces(metadata: &Metadata, area: u8, bytes: &[u8], bad: &[Range]) -> (pieces::Partial, u64) {
    let (draft, _) = pieces::chain(&metadata.identity, &metadata.layout, area, bytes, bad);
    (draft.partial(), metadata.layout.snapshot(area.into()) + draft.end)
}
