//! The client side of the protocol without I/O: it selects the replica, encodes requests, sets timeouts, retries, and
//! reports each request's outcome.
//!
//! One request is in progress at a time. A command of a session is retransmitted with the same sequence number, to any
//! replica, until a response arrives or the deadline passes, and is executed once. A command without a session is
//! retransmitted only if it was refused. The caller does the I/O: it calls [`ClientState::next`] in a loop and performs
//! the action returned. The callers are [`Client`](super::Client), over any runtime, and the server's blocking client,
//! over the standard library's streams.

use super::frame::{InvalidFrame, put_request, take_answer};
use alloc::string::String;
use alloc::vec::Vec;
use seedfast_core::client::{OVER_QUOTA, Request, Response, Status, TOO_COSTLY, Verb};
use seedfast_core::random::Random;
use seedfast_core::transport::Backoff;
use seedfast_core::{Duration, Instant, NodeId, SessionId};

/// The number of consecutive leader hints followed without a pause: two replicas may each name the other as leader.
const HINTS: u32 = 2;

/// The timeouts and retry delays of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Patience {
    /// Timeout of one attempt, including the connection setup, after which the client tries another replica.
    pub attempt: Duration,
    /// The first delay before a retry. Delays double up to `max_delay`.
    pub min_delay: Duration,
    /// The longest delay before a retry.
    pub max_delay: Duration,
}

impl Default for Patience {
    fn default() -> Self {
        Patience {
            attempt: Duration::from_secs(1),
            min_delay: Duration::from_millis(20),
            max_delay: Duration::from_millis(500),
        }
    }
}

/// The outcome of a request that failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failed {
    /// The request was not executed and never will be.
    #[error("not carried out: {0}")]
    Refused(FailureReason),
    /// The request may have been executed, or may still be.
    #[error("unknown whether it was carried out: {0}")]
    Unknown(FailureReason),
}

/// The reason why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FailureReason {
    /// A replica was unreachable or sent no response in time.
    #[error("{0}: {1}")]
    Connection(NodeId, String),
    /// No replica accepted the request as leader.
    #[error("no leader was found")]
    NoLeader,
    /// The replicas have no room for more requests, or the command would exceed the quota of the state.
    #[error(
        "the replicas have no room for more requests, or the state is at its quota; if removals are refused too, \
         the state machine needs `snapshot_len` and `growth`"
    )]
    Overloaded,
    /// The leader lost leadership while the request was in progress.
    #[error("the leader changed")]
    LeaderChanged,
    /// The replicas have evicted the session.
    #[error("the replicas have evicted the session")]
    SessionEvicted,
    /// The session has already discarded the response to this sequence number as acknowledged.
    #[error("the session has used its number before")]
    Stale,
    /// The replicas cannot decode the request, it is too large, or it names a key of another group.
    #[error("it is malformed or too large, or has a key of another group")]
    Malformed,
    /// The command needs a newer version than the cluster has been upgraded to.
    #[error("the upgrade of the cluster is not finished")]
    Unsupported,
    /// A replica sent a response that violates the protocol.
    #[error("{0}")]
    InvalidReply(&'static str),
}

/// The next action for the request in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientAction {
    /// Send `bytes` to `node`, on the existing stream to it or on a new one, and pass the received bytes to
    /// [`ClientState::receive`] until it returns true. If it does not by `until`, or if the stream fails, drop the
    /// stream and call [`ClientState::unanswered`].
    Ask {
        /// The replica.
        node: NodeId,
        /// The request, framed for a stream.
        bytes: Vec<u8>,
        /// The deadline of the attempt.
        until: Instant,
    },
    /// Wait before the next attempt.
    Pause {
        /// The time of the next attempt.
        until: Instant,
    },
    /// The request has completed, with the state machine's reply or an error.
    Ended(Result<Vec<u8>, Failed>),
}

/// A request and the state of its attempts.
struct PendingCall {
    verb: Verb,
    payload: Vec<u8>,
    until: Instant,
    /// Session and sequence number that identify the request; `None` until its session is open.
    name: Option<(SessionId, u64)>,
    /// Sequence number of the request that opens the session, while there is none.
    opening: u64,
    /// Set if an earlier attempt may have been executed, or may still be: the reason why that is unknown.
    doubt: Option<FailureReason>,
    last: Option<FailureReason>,
    hints: u32,
    /// Whether to wait before the next attempt.
    pauses: bool,
    ended: Option<Result<Vec<u8>, Failed>>,
}

/// The protocol state of one client.
pub struct ClientState {
    nodes: Vec<NodeId>,
    /// The replica for the next attempt: an index into `nodes`.
    at: usize,
    session: Option<SessionId>,
    sequence: u64,
    /// Identifies this client's requests that belong to no session.
    outside: SessionId,
    numbers: u64,
    patience: Patience,
    backoff: Backoff,
    random: Random,
    invalid_frames: u64,
    call: Option<PendingCall>,
}

impl ClientState {
    /// Creates a client of these replicas. `entropy` seeds its random choices: clients must not retry in lockstep.
    ///
    /// # Panics
    /// If there is no replica.
    pub fn new(nodes: Vec<NodeId>, patience: Patience, entropy: &[u8; 32]) -> Self {
        assert!(!nodes.is_empty(), "a client needs at least one replica");
        let mut random = Random::new(entropy);
        let at = random.below(nodes.len() as u64) as usize;
        // Session tables assign no numbers from the upper half, so this one belongs to no session.
        let outside = SessionId(1 << 63 | random.next() >> 1);
        // Distinct from the numbers of commands, whose responses may arrive late, and from those of other clients.
        let numbers = 1 << 62 | random.next() >> 2;
        let backoff = Backoff::new(patience.min_delay, patience.max_delay);
        ClientState {
            nodes,
            at,
            session: None,
            sequence: 0,
            outside,
            numbers,
            patience,
            backoff,
            random,
            invalid_frames: 0,
            call: None,
        }
    }

    /// Starts a request with the deadline `until`. A request in progress is abandoned.
    pub fn begin(&mut self, verb: Verb, payload: &[u8], until: Instant) {
        self.backoff = Backoff::new(self.patience.min_delay, self.patience.max_delay);
        self.call = Some(PendingCall {
            verb,
            payload: payload.to_vec(),
            until,
            name: None,
            opening: 0,
            doubt: None,
            last: None,
            hints: 0,
            pauses: false,
            ended: None,
        });
    }

    /// Abandons the session, so that the next command opens a new one.
    pub fn discard_session(&mut self) {
        self.session = None;
    }

    /// Abandons the session because the cluster was restored, where its id may belong to another client. A command in
    /// progress continues in a new session, unless an earlier attempt may have been executed.
    pub fn lose_session(&mut self) {
        self.session = None;
        let Some(call) = self.call.as_mut().filter(|call| call.verb == Verb::Command) else { return };
        match call.doubt {
            Some(_) => call.end(FailureReason::SessionEvicted),
            None => call.name = None,
        }
    }

    /// Returns the verb, the session and the sequence number of the last attempt.
    ///
    /// # Panics
    /// If no request is in progress.
    pub fn name(&self) -> (Verb, SessionId, u64) {
        let call = self.call.as_ref().expect("a request is in flight");
        match call.name {
            Some((session, number)) => (call.verb, session, number),
            None => (Verb::OpenSession, SessionId::NONE, call.opening),
        }
    }

    /// Returns the replica that the next attempt is sent to.
    pub fn node(&self) -> NodeId {
        self.nodes[self.at]
    }

    /// Returns the next action.
    ///
    /// # Panics
    /// If no request was started since the last one completed.
    pub fn next(&mut self, now: Instant) -> ClientAction {
        let mut call = self.call.take().expect("a request was started");
        if let Some(ended) = call.ended.take() {
            return ClientAction::Ended(ended);
        }
        if now >= call.until
            && let Some(last) = call.last.take()
        {
            return ClientAction::Ended(Err(call.doubt.map_or(Failed::Refused(last), Failed::Unknown)));
        }
        if core::mem::take(&mut call.pauses) {
            let wait = self.backoff.ended(Duration::ZERO, &mut self.random);
            let until = call.until.min(now + wait);
            self.call = Some(call);
            return ClientAction::Pause { until };
        }
        let mut request = Vec::new();
        let (session, sequence) = self.address(&mut call);
        let opens = call.name.is_none();
        let (verb, payload) =
            if opens { (Verb::OpenSession, &[][..]) } else { (call.verb, call.payload.as_slice()) };
        // One request is in progress at a time, so all lower numbers were answered or abandoned.
        Request { verb, acknowledged_below: sequence, payload }.encode(&mut request);
        let mut bytes = Vec::new();
        put_request(&mut bytes, session, sequence, &request);
        let until = call.until.min(now + self.patience.attempt);
        self.call = Some(call);
        ClientAction::Ask { node: self.nodes[self.at], bytes, until }
    }

    /// Returns the session and sequence number of the next attempt, which sends the request or opens the session that
    /// it needs.
    fn address(&mut self, call: &mut PendingCall) -> (SessionId, u64) {
        if let Some(name) = call.name {
            return name;
        }
        let name = match (call.verb, self.session) {
            (Verb::Command, None) => {
                self.numbers += 1;
                call.opening = self.numbers;
                return (SessionId::NONE, call.opening);
            }
            (Verb::Command, Some(session)) => {
                self.sequence += 1;
                (session, self.sequence)
            }
            _ => {
                self.numbers += 1;
                (self.outside, self.numbers)
            }
        };
        call.name = Some(name);
        name
    }

    /// Consumes whole responses from the bytes received on the stream. Returns true once the response to the current
    /// attempt was found; responses to earlier attempts are discarded.
    ///
    /// # Errors
    /// The bytes violate the protocol, so the rest of the stream cannot be decoded either: drop the stream and call
    /// [`unanswered`](Self::unanswered).
    pub fn receive(&mut self, received: &mut Vec<u8>) -> Result<bool, InvalidFrame> {
        let result = self.find_answer(received);
        self.invalid_frames += u64::from(result.is_err());
        result
    }

    /// Returns the number of times that a replica violated the protocol.
    pub fn invalid_frames(&self) -> u64 {
        self.invalid_frames
    }

    fn find_answer(&mut self, received: &mut Vec<u8>) -> Result<bool, InvalidFrame> {
        while let Some(answer) = take_answer(received)? {
            let response = Response::decode(&answer).map_err(|_| InvalidFrame)?;
            if self.is_answer(&response) {
                self.answered(&response);
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn is_answer(&self, response: &Response<'_>) -> bool {
        self.call.as_ref().is_some_and(|call| match call.name {
            Some(name) => (response.session, response.sequence) == name,
            // This response carries the number of the new session, so only the sequence number can match.
            None => response.sequence == call.opening,
        })
    }

    fn answered(&mut self, response: &Response<'_>) {
        let Some(mut call) = self.call.take() else { return };
        let in_session = call.name.is_some_and(|(session, _)| session != self.outside);
        match response.status {
            Status::Done if call.name.is_none() => {
                (self.session, self.sequence) = (Some(response.session), 0)
            }
            Status::Done => call.ended = Some(Ok(response.payload.to_vec())),
            Status::NotLeader => {
                call.last = Some(FailureReason::NoLeader);
                self.redirect(&mut call, response.leader);
            }
            Status::Overloaded if response.payload == OVER_QUOTA => call.end(FailureReason::Overloaded),
            Status::Overloaded if response.payload == TOO_COSTLY => call.end(FailureReason::Malformed),
            Status::Overloaded => {
                call.last = Some(FailureReason::Overloaded);
                call.pauses = true;
            }
            Status::InDoubt => {
                self.doubt(&mut call, FailureReason::LeaderChanged);
                self.redirect(&mut call, response.leader);
            }
            Status::SessionUnknown if in_session => {
                self.session = None;
                // This attempt was not executed: a retry in a new session is safe unless an earlier one may have been.
                match call.doubt {
                    Some(_) => call.end(FailureReason::SessionEvicted),
                    None => (call.name, call.last) = (None, Some(FailureReason::SessionEvicted)),
                }
            }
            Status::Stale if in_session => {
                self.session = None;
                call.end(FailureReason::Stale);
            }
            Status::Unsupported => call.end(FailureReason::Unsupported),
            Status::Malformed => call.end(FailureReason::Malformed),
            Status::SessionUnknown | Status::Stale => {
                call.end(FailureReason::InvalidReply(
                    "a request without a session was refused for its session",
                ));
            }
        }
        self.call = Some(call);
    }

    /// Reports that the attempt ended without a response. `sent`: the replica may have received a part of it.
    pub fn unanswered(&mut self, sent: bool, why: impl Into<String>) {
        let Some(mut call) = self.call.take() else { return };
        let why = FailureReason::Connection(self.nodes[self.at], why.into());
        if sent {
            self.doubt(&mut call, why);
        } else {
            call.last = Some(why);
        }
        call.hints = 0;
        self.at = (self.at + 1) % self.nodes.len();
        call.pauses = true;
        self.call = Some(call);
    }

    /// Records that the attempt may have been executed.
    fn doubt(&mut self, call: &mut PendingCall, why: FailureReason) {
        call.last = Some(why.clone());
        let changes = matches!(call.verb, Verb::Command | Verb::Once);
        if call.name.is_some() && changes {
            call.doubt = Some(why.clone());
        }
        // No session detects a duplicate: a retry could execute the request a second time.
        if call.name.is_some() && call.verb == Verb::Once {
            call.end(why);
        }
    }

    /// Selects the replica named as leader for the next attempt, or the next replica after a pause.
    fn redirect(&mut self, call: &mut PendingCall, leader: Option<NodeId>) {
        let hint = leader.and_then(|leader| self.nodes.iter().position(|node| *node == leader));
        match hint.filter(|hint| *hint != self.at && call.hints < HINTS) {
            Some(hint) => {
                call.hints += 1;
                self.at = hint;
            }
            None => {
                call.hints = 0;
                self.at = (self.at + 1) % self.nodes.len();
                call.pauses = true;
            }
        }
    }
}

impl PendingCall {
    /// Completes the request with an error.
    fn end(&mut self, why: FailureReason) {
        self.ended = Some(Err(match self.doubt.take() {
            Some(_) => Failed::Unknown(why),
            None => Failed::Refused(why),
        }));
    }
}

#[cfg(test)]
mod tests;
