//! The frames of an ordered link, format 1. Numbers are little-endian.
//!
//! ```text
//! purpose u8 | sender's token u64 | receiver's token u64 | number u64 | received u64 | message | inverted XXH3-64
//! ```
//! The checksum is inverted so that no such frame is taken for a plain message, or the reverse.

use seedfast_boundary::checksum::xxh3_64;
use seedfast_boundary::codec::{Reader, Write};
use seedfast_boundary::{Buffer, BufferMut, LINK_CONTROL};

/// Bytes that a frame has in addition to its message.
pub(crate) const OVERHEAD: usize = 41;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FramePurpose {
    Message = 0,
    /// It differs from a `Message` only in reports.
    Resent = 1,
    /// It also accepts a `Connect`, and keeps an idle connection alive.
    Ack = 2,
    /// The sender has no connection, and asks for the receiver's token.
    Connect = 3,
    /// The connection of these two tokens has ended.
    Reset = 4,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LinkFrame<'a> {
    pub(super) purpose: FramePurpose,
    pub(super) from: u64,
    pub(super) to: u64,
    /// The position of the message in its connection, from 0.
    pub(super) number: u64,
    /// Number of messages that the sender has received in order.
    pub(super) received: u64,
    pub(super) message: &'a [u8],
}

/// Returns the encoded message in a frame between nodes, whether or not their link is ordered.
pub fn message_in(frame: &[u8]) -> &[u8] {
    LinkFrame::decode(frame).map_or(frame, |frame| frame.message)
}

/// Whether two frames of an ordered link are transmissions of one message.
pub fn is_same_message(one: &[u8], other: &[u8]) -> bool {
    let place = |frame| LinkFrame::decode(frame).map(|frame| (frame.from, frame.to, frame.number));
    place(one).is_some_and(|own| place(other) == Some(own))
}

impl<'a> LinkFrame<'a> {
    pub(super) fn control(purpose: FramePurpose, from: u64, to: u64) -> Self {
        LinkFrame { purpose, from, to, number: 0, received: 0, message: &[] }
    }

    pub(super) fn encode(&self, mut buffer: BufferMut) -> Buffer {
        let bytes = &mut *buffer;
        bytes.u8(self.purpose as u8);
        for word in [self.from, self.to, self.number, self.received] {
            bytes.u64(word);
        }
        bytes.extend_from_slice(self.message);
        bytes.u64(!xxh3_64(bytes));
        buffer.freeze()
    }

    pub(crate) fn decode(bytes: &'a [u8]) -> Option<Self> {
        use FramePurpose::{Ack, Connect, Message, Resent, Reset};
        let (body, _) =
            bytes.split_last_chunk().filter(|(body, sum)| !xxh3_64(body) == u64::from_le_bytes(**sum))?;
        let mut reader = Reader::new(body);
        Some(LinkFrame {
            purpose: *[Message, Resent, Ack, Connect, Reset].get(usize::from(reader.u8().ok()?))?,
            from: reader.u64().ok()?,
            to: reader.u64().ok()?,
            number: reader.u64().ok()?,
            received: reader.u64().ok()?,
            message: &body[reader.position()..],
        })
    }

    pub(crate) fn describe(&self, message: impl FnOnce(&[u8]) -> Option<String>) -> Option<String> {
        match self.purpose {
            FramePurpose::Message => message(self.message),
            FramePurpose::Resent => Some(message(self.message)? + " (resent)"),
            FramePurpose::Ack => Some(format!("{LINK_CONTROL} ack {}", self.received)),
            FramePurpose::Connect => Some(format!("{LINK_CONTROL} connect")),
            FramePurpose::Reset => Some(format!("{LINK_CONTROL} reset")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn format_1_is_pinned_and_a_damaged_frame_is_refused() {
        let frame = LinkFrame {
            purpose: FramePurpose::Resent,
            from: 2,
            to: 3,
            number: 4,
            received: 5,
            message: b"m",
        };
        let body = b"\x01\x02\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x04\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0m";
        let bytes = [&body[..], &(!xxh3_64(body)).to_le_bytes()].concat();
        assert_eq!(frame.encode(BufferMut::new()).to_vec(), bytes);
        assert_eq!((LinkFrame::decode(&bytes), bytes.len()), (Some(frame), OVERHEAD + 1));
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            assert_eq!(LinkFrame::decode(&damaged).or(LinkFrame::decode(&bytes[..at])), None);
        }
    }
}
