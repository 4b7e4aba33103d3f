//! The link to one peer: how its connections begin and end.
//!
//! Each end draws a random token, pairs it with at most one token of the other end, and draws another when that
//! connection ends. Every frame names both, so none passes from one connection to the next. Incarnations could not
//! serve as tokens, because they repeat after a lost disk.

use super::connection::{LinkConnection, MessageQueue};
use super::frame::FramePurpose::{Ack, Connect, Reset};
use super::frame::LinkFrame;
use super::{CONTROL, LinkEvent, LinkTurn, retry_delay};
use seedfast_boundary::random::Random;
use seedfast_boundary::{Duration, Instant, Kind};

/// Maximum bytes of the messages that wait for one peer. Beyond them the link breaks.
const MAX_BACKLOG: usize = 64 << 20;
pub(super) const TOO_DEEP: &str = "a message is nested too deeply";

pub(super) struct PeerLink {
    tokens: Random,
    token: u64,
    connection: Option<LinkConnection>,
    /// The messages that wait for room in the window, or for the first connection.
    waiting: MessageQueue,
    /// Whether the protocol has learnt of a break, and not yet of a new connection. Its messages are discarded meanwhile.
    is_down: bool,
    /// Why a message was not sent. No later one may follow it, and the next timer breaks the link.
    gap: Option<&'static str>,
    /// Whether this end tries to connect. It accepts a connection in any case.
    pub(super) is_wanted: bool,
    connect_at: Instant,
    attempts: u32,
    /// The position of this connection among the node's reconnections; 0 for a first connection.
    pub(super) reconnection: u32,
}

impl PeerLink {
    pub(super) fn new(mut tokens: Random) -> Self {
        PeerLink {
            token: tokens.next(),
            tokens,
            connection: None,
            waiting: MessageQueue::default(),
            is_down: false,
            gap: None,
            is_wanted: false,
            connect_at: Instant::ZERO,
            attempts: 0,
            reconnection: 0,
        }
    }

    /// Returns the bytes that the peer has not acknowledged.
    pub(super) fn backlog(&self) -> usize {
        self.waiting.bytes + self.connection.as_ref().map_or(0, |connection| connection.in_flight.bytes)
    }

    pub(super) fn send(&mut self, kind: Kind, message: &[u8], turn: &mut LinkTurn<'_>) {
        self.is_wanted = true;
        if self.backlog() > MAX_BACKLOG {
            self.gap = Some("too many messages wait");
        }
        if self.is_down || self.gap.is_some() {
            return;
        }
        self.waiting.push(kind, message.to_vec());
        if let Some(connection) = &mut self.connection {
            connection.fill_window(&mut self.waiting, turn);
        }
    }

    /// Takes the place of [`send`](Self::send) for a message that is too deep.
    pub(super) fn skip_message(&mut self) {
        self.is_wanted = true;
        if !self.is_down {
            self.gap = Some(TOO_DEEP);
        }
    }

    pub(super) fn receive(&mut self, frame: LinkFrame<'_>, turn: &mut LinkTurn<'_>) {
        let tokens = (frame.to, frame.from);
        match (frame.purpose, &mut self.connection) {
            (Reset, Some(connection)) if connection.tokens == tokens => {
                self.close("the peer has reset it", turn)
            }
            (Reset, _) => {}
            // The request may be an old one. If the peer has really lost the connection, it responds with a reset.
            (Connect, Some(connection)) => connection.acknowledge(turn),
            (Connect, None) => turn.send(CONTROL, LinkFrame::control(Ack, self.token, frame.from)),
            (_, Some(connection)) if connection.tokens == tokens => {
                connection.receive(frame, turn);
                connection.fill_window(&mut self.waiting, turn);
            }
            (_, None) if frame.to == self.token => {
                turn.report(LinkEvent::Up { was_down: std::mem::take(&mut self.is_down) });
                self.connection = Some(LinkConnection::open(tokens, turn));
                self.receive(frame, turn);
                turn.report(LinkEvent::Room);
            }
            _ => turn.send(CONTROL, LinkFrame::control(Reset, frame.to, frame.from)),
        }
    }

    pub(super) fn close(&mut self, why: &'static str, turn: &mut LinkTurn<'_>) {
        if let Some(LinkConnection { tokens: (own, other), .. }) = self.connection {
            turn.send(CONTROL, LinkFrame::control(Reset, own, other));
        }
        *self = PeerLink { is_down: true, is_wanted: self.is_wanted, ..PeerLink::new(self.tokens.clone()) };
        turn.report(LinkEvent::Down { why });
    }

    pub(super) fn deadline(&self, timeout: Duration) -> Instant {
        match &self.connection {
            _ if self.gap.is_some() => Instant::ZERO,
            Some(connection) => connection.deadline(timeout),
            None if self.is_wanted => self.connect_at,
            None => Instant::FAR_FUTURE,
        }
    }

    /// Does what the deadline was for.
    pub(super) fn timer(&mut self, timeout: Duration, turn: &mut LinkTurn<'_>) {
        match &mut self.connection {
            _ if let Some(why) = self.gap => self.close(why, turn),
            Some(connection) if connection.breaks_at(timeout) <= turn.now => {
                self.close("it has timed out", turn)
            }
            Some(connection) => connection.timer(turn),
            None => {
                turn.send(CONTROL, LinkFrame::control(Connect, self.token, 0));
                self.connect_at = turn.now + retry_delay(self.attempts);
                self.attempts = self.attempts.saturating_add(1);
            }
        }
    }
}
