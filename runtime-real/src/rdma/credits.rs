//! Flow control of one end of an RDMA stream, without any I/O.
//!
//! A message that finds no posted receive breaks the connection. So a message with bytes needs a credit, which the
//! receiver returns once they were read. Credits travel in the immediate data of every message. Empty messages, which
//! only return credits or end the stream, need none: there are spare receives for as many as can be under way.

/// The number of messages with bytes that may be under way or unread.
pub(super) const CREDITS: u16 = 64;
/// The number of credits from which they are returned in an empty message.
const RETURN: u16 = CREDITS / 2;
/// The number of posted receives: the credits, the empty messages that can return them all, and the end.
pub(super) const RECEIVES: usize = (CREDITS + CREDITS / RETURN + 1) as usize;
/// The number of sends that may be posted and not known to be complete.
pub(super) const SENDS: u64 = 64;
/// One send in this many is signalled. Its completion implies those of all sends before it.
const SIGNAL: u64 = SENDS / 2;

/// The immediate data of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MessageHeader {
    credits: u16,
    /// Whether no bytes follow this message.
    is_end: bool,
}

impl MessageHeader {
    pub(super) fn encode(self) -> [u8; 4] {
        (u32::from(self.is_end) << 16 | u32::from(self.credits)).to_be_bytes()
    }

    pub(super) fn decode(bytes: [u8; 4]) -> Self {
        MessageHeader { credits: u16::from_be_bytes([bytes[2], bytes[3]]), is_end: bytes[1] != 0 }
    }
}

/// A message that has to be sent now.
#[derive(Clone, Copy, Debug)]
pub(super) struct NextMessage {
    /// The number of sends before it.
    pub(super) number: u64,
    pub(super) header: MessageHeader,
    pub(super) has_bytes: bool,
    pub(super) is_signalled: bool,
}

#[derive(Debug, Default)]
pub(super) struct FlowControl {
    /// The number of this end's credits that the other end has not returned.
    spent: u16,
    /// The number of the other end's credits that are not returned, and how many of them could be.
    held: u16,
    due: u16,
    posted: u64,
    completed: u64,
    /// The number of the send that ended the stream.
    end: Option<u64>,
    /// Whether the other end has ended its stream.
    pub(super) has_ended: bool,
}

impl FlowControl {
    /// Returns an empty first message, whose completion shows that the device can send, and counts it as posted.
    ///
    /// No receive is reserved for it, because the accepting end reads a greeting before it writes much, and has then
    /// posted that receive again.
    pub(super) fn probe(&mut self) -> Option<NextMessage> {
        if self.posted > 0 {
            return None;
        }
        self.posted = 1;
        let header = MessageHeader { credits: 0, is_end: false };
        Some(NextMessage { number: 0, header, has_bytes: false, is_signalled: true })
    }

    /// Whether any send has completed.
    pub(super) fn has_sent(&self) -> bool {
        self.completed > 0
    }

    /// Returns the next message, if one can and should be sent, and counts it as posted.
    pub(super) fn next(&mut self, has_unsent: bool, is_closed: bool) -> Option<NextMessage> {
        let has_bytes = has_unsent && self.spent < CREDITS;
        let is_end = is_closed && !has_unsent && self.end.is_none();
        if self.posted - self.completed == SENDS || !(has_bytes || is_end || self.due >= RETURN) {
            return None;
        }
        let (number, credits) = (self.posted, std::mem::take(&mut self.due));
        (self.posted, self.held, self.spent) =
            (number + 1, self.held - credits, self.spent + u16::from(has_bytes));
        self.end = self.end.or(is_end.then_some(number));
        let is_signalled = is_end || self.posted.is_multiple_of(SIGNAL);
        Some(NextMessage { number, header: MessageHeader { credits, is_end }, has_bytes, is_signalled })
    }

    /// Records the completion of a send.
    pub(super) fn sent(&mut self, number: u64) {
        self.completed = number + 1;
    }

    /// Records a received message. Returns false if the other end broke the rules.
    pub(super) fn received(&mut self, header: MessageHeader, has_bytes: bool) -> bool {
        if header.credits > self.spent || (has_bytes && (self.held == CREDITS || self.has_ended)) {
            return false;
        }
        (self.spent, self.held) = (self.spent - header.credits, self.held + u16::from(has_bytes));
        self.has_ended |= header.is_end;
        true
    }

    /// Records that the bytes of a message were read, and that its receive is posted again.
    pub(super) fn read(&mut self) {
        self.due += 1;
    }

    /// Whether the other end has received everything up to the end of this end's stream.
    pub(super) fn is_delivered(&self) -> bool {
        self.end.is_some_and(|end| end < self.completed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_boundary::random::Random;
    use std::collections::VecDeque;

    /// One end, with the queues that the device has.
    #[derive(Default)]
    struct ModelledEnd {
        flow: FlowControl,
        unsent: u32,
        /// Sends that have not arrived, sends that are complete, and receives that are complete.
        sending: VecDeque<NextMessage>,
        sent: VecDeque<u64>,
        received: VecDeque<NextMessage>,
        unread: usize,
        read: u32,
    }

    #[test]
    fn every_message_finds_a_receive_and_all_arrive_even_if_one_end_does_not_read() {
        let mut most_used = 0;
        for seed in 0..300 {
            let mut random = Random::from_seed(seed);
            let lengths = [400, random.below(400) as u32];
            let mut ends = lengths.map(|unsent| ModelledEnd { unsent, ..ModelledEnd::default() });
            while !ends.iter().all(|end| end.flow.is_delivered() && end.unread + end.received.len() == 0) {
                let (own, step) = (random.below(2) as usize, random.below(5));
                // The second end reads only when it has written everything.
                let reads = own == 0 || ends[1].flow.is_delivered();
                for _ in 0..=random.below(100) {
                    let end = &mut ends[own];
                    match step {
                        0 => end.flow.next(end.unsent > 0, true).into_iter().for_each(|message| {
                            end.unsent -= u32::from(message.has_bytes);
                            end.sending.push_back(message);
                        }),
                        1 => end.sent.pop_front().into_iter().for_each(|number| end.flow.sent(number)),
                        2 => {
                            end.received.pop_front().into_iter().for_each(|message| {
                                assert!(end.flow.received(
                                    MessageHeader::decode(message.header.encode()),
                                    message.has_bytes
                                ));
                                end.unread += usize::from(message.has_bytes);
                            })
                        }
                        3 if reads && end.unread > 0 => {
                            (end.unread, end.read) = (end.unread - 1, end.read + 1);
                            end.flow.read();
                        }
                        _ => {
                            let Some(message) = end.sending.pop_front() else { break };
                            end.sent.extend(message.is_signalled.then_some(message.number));
                            let other = &mut ends[1 - own];
                            other.received.push_back(message);
                            most_used = most_used.max(other.received.len() + other.unread);
                        }
                    }
                }
            }
            assert!(most_used <= RECEIVES, "seed {seed}: {most_used}");
            assert_eq!([ends[1].read, ends[0].read], lengths);
        }
        assert!(most_used > CREDITS.into(), "no seed used a spare receive");
    }

    #[test]
    fn a_peer_that_exceeds_its_credits_or_returns_too_many_is_refused() {
        let (mut flow, plain) = (FlowControl::default(), MessageHeader { credits: 0, is_end: false });
        assert!(!flow.received(MessageHeader { credits: 1, ..plain }, false));
        assert!((0..CREDITS).all(|_| flow.received(plain, true)) && !flow.received(plain, true));
        let mut flow = FlowControl::default();
        assert!(flow.received(MessageHeader { is_end: true, ..plain }, false) && !flow.received(plain, true));
    }
}
