//! The send queue for one peer: bounded, with priority for short frames, and with a notice after frames were dropped.

use super::frame::{HEADER, HeaderBytes};
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// Maximum length in bytes of a short frame: heartbeats, votes and their replies. Short frames overtake long ones,
/// because a leader whose heartbeats wait behind megabytes of values would be replaced although it works.
const SHORT: usize = 1 << 10;
/// Long frames are passed to the connection only while it holds fewer bytes than this, which bounds the bytes that a
/// short frame has to wait for.
const WINDOW: usize = 256 << 10;

/// Frames for one peer that were not passed to its connection yet. Frames of one burst are sent together. Above the
/// limit whole frames are dropped, and [`settle`](Self::settle) reports once when there is room again.
#[derive(Debug)]
pub struct Outgoing {
    /// Bytes to pass to the connection next.
    next: Vec<u8>,
    /// Long frames that have to wait for the connection, each with its header, in order.
    long: VecDeque<Vec<u8>>,
    /// Total bytes of `long`.
    length: usize,
    limit: usize,
    /// Bytes that the connection holds and the network has not accepted yet.
    backlog: usize,
    dropped: bool,
}

impl Outgoing {
    /// Creates an empty queue of at most `limit` bytes, including those that the connection holds, and an eighth more
    /// for short frames. An empty queue accepts one frame of any length.
    pub fn new(limit: usize) -> Self {
        Outgoing { next: Vec::new(), long: VecDeque::new(), length: 0, limit, backlog: 0, dropped: false }
    }

    pub(super) fn held(&self) -> usize {
        self.next.len() + self.length + self.backlog
    }

    /// Appends a frame and its header; `false` if there was no room and the frame was dropped.
    pub fn offer(&mut self, header: &HeaderBytes, frame: &[u8]) -> bool {
        let (short, held) = (frame.len() <= SHORT, self.held());
        let limit = if short { self.limit + self.limit / 8 } else { self.limit };
        if held > 0 && held + HEADER + frame.len() > limit {
            self.dropped = true;
            return false;
        }
        // A long frame that can be passed on at once needs no allocation of its own.
        let goes_next = self.long.is_empty() && self.next.len() + self.backlog < WINDOW;
        if short || goes_next {
            self.next.extend_from_slice(header);
            self.next.extend_from_slice(frame);
        } else {
            let whole = [header, frame].concat();
            self.length += whole.len();
            self.long.push_back(whole);
        }
        true
    }

    /// Records that a frame was dropped because there is no connection.
    pub fn miss(&mut self) {
        self.dropped = true;
    }

    /// Returns the bytes to pass to the connection now, possibly none. The caller must leave the vector empty.
    pub fn next_bytes(&mut self) -> &mut Vec<u8> {
        while self.next.len() + self.backlog < WINDOW
            && let Some(mut whole) = self.long.pop_front()
        {
            self.length -= whole.len();
            match self.next.is_empty() {
                true => self.next = whole,
                false => self.next.append(&mut whole),
            }
        }
        &mut self.next
    }

    /// Updates the number of bytes that the connection holds. Returns `true` if frames had been dropped and at most
    /// half of the limit is in use again: once for any number of drops.
    pub fn settle(&mut self, backlog: usize) -> bool {
        self.backlog = backlog;
        self.dropped && self.held() <= self.limit / 2 && core::mem::take(&mut self.dropped)
    }

    /// Discards all waiting frames, because the connection is closed.
    pub fn clear(&mut self) {
        self.dropped |= self.held() > 0;
        self.next.clear();
        self.long.clear();
        (self.length, self.backlog) = (0, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    const EMPTY: HeaderBytes = [0; HEADER];
    /// Length of a long frame that takes 2000 bytes with its header.
    const LONG: usize = 2000 - HEADER;

    #[test]
    fn a_frame_that_does_not_fit_is_dropped_and_new_room_is_reported_once() {
        let mut outgoing = Outgoing::new(4000);
        assert!(outgoing.offer(&EMPTY, &[1; LONG]) && outgoing.offer(&EMPTY, &[2; LONG]));
        assert!(!outgoing.offer(&EMPTY, &[3; LONG]));
        assert_eq!(outgoing.next_bytes().len(), 4000);
        outgoing.next_bytes().clear();
        assert!(!outgoing.settle(4000), "the connection holds the bytes, the network has not accepted them");
        assert!(!outgoing.offer(&EMPTY, &[3; LONG]));
        assert!(!outgoing.settle(2001));
        assert!(outgoing.settle(2000), "half of the limit is free again");
        assert!(!outgoing.settle(0), "an edge, not a level");
    }

    #[test]
    fn short_frames_have_room_where_long_ones_have_none_and_leave_first() {
        let mut outgoing = Outgoing::new(8 << 20);
        while outgoing.offer(&EMPTY, &[1; 100 << 10]) {}
        assert!(outgoing.offer(&EMPTY, b"heartbeat"));
        let next = outgoing.next_bytes();
        assert!(next.ends_with(b"heartbeat"));
        assert!(next.len() < WINDOW + (101 << 10), "the heartbeat waits for {} bytes", next.len());
        next.clear();
        outgoing.settle(WINDOW);
        assert!(outgoing.next_bytes().is_empty(), "the connection holds enough");
        let mut short = 0;
        while outgoing.offer(&EMPTY, &[2; SHORT]) {
            short += SHORT + HEADER;
        }
        assert!((1 << 19..=2 << 20).contains(&short), "short frames are bounded, too: {short}");
    }

    #[test]
    fn without_dropped_frames_there_is_no_report() {
        let mut outgoing = Outgoing::new(200);
        assert!(outgoing.offer(&EMPTY, b"x"));
        outgoing.next_bytes().clear();
        assert!(!outgoing.settle(0));
        outgoing.clear();
        assert!(!outgoing.settle(0), "the connection went, but nothing was lost with it");
    }

    #[test]
    fn a_closed_connection_drops_its_queue_and_reports_that_later() {
        for length in [4, LONG] {
            let mut outgoing = Outgoing::new(4000);
            assert!(outgoing.offer(&EMPTY, &vec![1; length]));
            outgoing.clear();
            assert!(outgoing.next_bytes().is_empty());
            assert!(outgoing.settle(0));
        }
    }

    #[test]
    fn a_frame_above_the_limit_is_accepted_if_the_queue_is_empty() {
        let mut outgoing = Outgoing::new(64);
        assert!(outgoing.offer(&EMPTY, &[0; 100]));
        assert!(!outgoing.offer(&EMPTY, b"x"));
    }
}
