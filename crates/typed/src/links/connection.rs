//! One connection, which numbers, acknowledges, resends and orders messages.

use super::frame::{FramePurpose, LinkFrame, OVERHEAD};
use super::{CONTROL, LINK_TIMEOUT, LinkEvent, LinkTurn, retry_delay};
use seedfast_boundary::{Duration, Instant, Kind, QueueRelease};
use std::collections::{BTreeMap, VecDeque};

/// Maximum time for which an acknowledgement waits for a message that could carry it.
const ACK_DELAY: Duration = Duration::from_millis(20);
/// The interval of the acknowledgements of an idle connection.
const KEEPALIVE: Duration = Duration::from_millis(500);
/// Timeouts grow by this for each byte in flight, so that a slow network does not get a large message twice.
const TIME_PER_BYTE: Duration = Duration::from_micros(1);
/// The bytes in flight, in frames of the largest size. The other half of the transport's queue is for resent ones.
const WINDOW: usize = QueueRelease::FRAMES / 2;

/// Returns the bytes that a message takes in the queue of the transport.
fn queued_size(message: &[u8]) -> usize {
    QueueRelease::FRAME_HEADER + OVERHEAD + message.len()
}

/// Encoded messages, with the bytes that they would take in the transport.
#[derive(Default)]
pub(super) struct MessageQueue {
    messages: VecDeque<(Kind, Vec<u8>)>,
    pub(super) bytes: usize,
}

impl MessageQueue {
    pub(super) fn push(&mut self, kind: Kind, message: Vec<u8>) {
        self.bytes += queued_size(&message);
        self.messages.push_back((kind, message));
    }

    fn pop(&mut self) -> Option<(Kind, Vec<u8>)> {
        self.messages.pop_front().inspect(|(_, message)| self.bytes -= queued_size(message))
    }
}

#[derive(Default)]
pub(super) struct LinkConnection {
    /// The tokens of this end and of the other one.
    pub(super) tokens: (u64, u64),
    pub(super) in_flight: MessageQueue,
    /// The number of the first message in flight.
    acknowledged: u64,
    /// Since when that message has been the first, and when and how often it was resent.
    waits_since: Instant,
    resent_at: Instant,
    retries: u32,
    /// The number of the next message to deliver.
    received: u64,
    /// The messages that have overtaken it. The peer's window bounds them.
    early: BTreeMap<u64, Vec<u8>>,
    /// The bytes that have arrived since the last acknowledgement.
    unreported: usize,
    ack_at: Instant,
    last_arrival: Instant,
}

impl LinkConnection {
    pub(super) fn open(tokens: (u64, u64), turn: &mut LinkTurn<'_>) -> Self {
        let mut connection = LinkConnection { tokens, last_arrival: turn.now, ..Self::default() };
        connection.acknowledge(turn);
        connection
    }

    /// Begins a frame. Each one is also an acknowledgement.
    fn frame(&mut self, purpose: FramePurpose, now: Instant) -> LinkFrame<'static> {
        self.unreported = 0;
        self.ack_at = now + KEEPALIVE;
        LinkFrame { received: self.received, ..LinkFrame::control(purpose, self.tokens.0, self.tokens.1) }
    }

    pub(super) fn acknowledge(&mut self, turn: &mut LinkTurn<'_>) {
        turn.send(CONTROL, self.frame(FramePurpose::Ack, turn.now));
    }

    fn transmit(&mut self, index: usize, purpose: FramePurpose, turn: &mut LinkTurn<'_>) {
        let frame = self.frame(purpose, turn.now);
        let (kind, message) = &self.in_flight.messages[index];
        turn.send(*kind, LinkFrame { number: self.acknowledged + index as u64, message, ..frame });
    }

    /// Sends as many messages as the window has room for.
    pub(super) fn fill_window(&mut self, waiting: &mut MessageQueue, turn: &mut LinkTurn<'_>) {
        while self.in_flight.bytes < (WINDOW - 1) * turn.frame_limit
            && let Some((kind, message)) = waiting.pop()
        {
            let index = self.in_flight.messages.len();
            if index == 0 {
                self.restart_timeouts(turn.now);
            }
            self.in_flight.push(kind, message);
            self.transmit(index, FramePurpose::Message, turn);
        }
    }

    fn restart_timeouts(&mut self, now: Instant) {
        self.waits_since = now;
        self.resent_at = now;
        self.retries = 0;
    }

    pub(super) fn receive(&mut self, frame: LinkFrame<'_>, turn: &mut LinkTurn<'_>) {
        self.last_arrival = turn.now;
        if frame.purpose != FramePurpose::Ack {
            self.receive_message(frame, turn);
        }
        if frame.received <= self.acknowledged {
            return;
        }
        while self.acknowledged < frame.received && self.in_flight.pop().is_some() {
            self.acknowledged += 1;
        }
        // During an outage only the first message is resent. It has arrived, and the others were probably lost with it.
        if self.retries > 0 {
            for index in 0..self.in_flight.messages.len() {
                self.transmit(index, FramePurpose::Resent, turn);
            }
        }
        self.restart_timeouts(turn.now);
        turn.report(LinkEvent::Room);
    }

    fn receive_message(&mut self, frame: LinkFrame<'_>, turn: &mut LinkTurn<'_>) {
        if frame.number >= self.received {
            self.early.insert(frame.number, frame.message.to_vec());
        }
        while let Some(message) = self.early.remove(&self.received) {
            self.received += 1;
            self.unreported += queued_size(&message);
            turn.report(LinkEvent::Message(message));
        }
        // A duplicate needs an acknowledgement too, because the former one may be lost.
        self.ack_at = self.ack_at.min(turn.now + ACK_DELAY);
        if self.unreported >= turn.frame_limit {
            self.acknowledge(turn);
        }
    }

    /// Postpones a timeout by the time that the messages in flight may need. Without any, it never expires.
    fn after_transfer(&self, at: Instant) -> Instant {
        match self.in_flight.bytes {
            0 => Instant::FAR_FUTURE,
            bytes => at + TIME_PER_BYTE.times(bytes as u64),
        }
    }

    fn resend_at(&self) -> Instant {
        self.after_transfer(self.resent_at + retry_delay(self.retries))
    }

    pub(super) fn breaks_at(&self, timeout: Duration) -> Instant {
        // The short timeouts of the simulator would end an idle connection between two keepalives.
        self.after_transfer(self.waits_since + timeout).min(self.last_arrival + timeout.max(LINK_TIMEOUT))
    }

    pub(super) fn deadline(&self, timeout: Duration) -> Instant {
        self.ack_at.min(self.resend_at()).min(self.breaks_at(timeout))
    }

    pub(super) fn timer(&mut self, turn: &mut LinkTurn<'_>) {
        if self.resend_at() <= turn.now {
            self.retries += 1;
            self.resent_at = turn.now;
            self.transmit(0, FramePurpose::Resent, turn);
        } else if self.ack_at <= turn.now {
            self.acknowledge(turn);
        }
    }
}
