//! I31, every request is answered: each request that a client sends after faults have ended gets a response, or its
//! connection is closed, within the bound. Only a limited share of the requests is refused as overload.

use super::{Verdict, broken};
use seedfast_core::client::{NEAR_QUOTA, OVER_QUOTA, Response, Status};
use seedfast_core::{Duration, Instant, NodeId, SessionId};
use seedfast_sim::{ClientId, ClientInput, ClientOutput, Violation};

/// The minimum number of responses from which the share of refusals is judged. A few refusals are normal: a leader may
/// refuse for two seconds while a replica fetches its snapshot (`docs/internals/paxos.md`, transfer).
const ENOUGH: u64 = 300;

/// A request without a response. A response carries the request's sequence number; the one that opens a session
/// carries the new session's id instead of the request's.
struct OpenRequest {
    client: ClientId,
    node: NodeId,
    session: SessionId,
    sequence: u64,
    bytes: usize,
    at: Instant,
}

/// A state whose size only snapshots show. While small commands go on, any of them may have made room, so the leader
/// refuses growth as `near quota` even if the state is full.
pub(crate) struct MeasuredState {
    /// The length in bytes of the longest snapshot that fits into the smallest area.
    capacity: u64,
    /// The true length in bytes of the state's snapshot.
    pub(crate) len: u64,
    /// The least length at which a refusal has reported `over quota`.
    full_len: Option<u64>,
}

impl MeasuredState {
    pub(crate) fn new(capacity: u64) -> Self {
        MeasuredState { capacity, len: 0, full_len: None }
    }

    /// Half of an area leaves the core free to size its reserve and its margins. Long kept replies can lower the quota
    /// further, and then only `over quota` excuses.
    fn may_lack_room_for(&self, request_len: usize) -> bool {
        self.len + request_len as u64 > self.capacity / 2
    }
}

/// Tracks every request until its response arrives.
pub struct Answers {
    bound: Duration,
    /// The maximum percentage of refusals among the responses.
    most_refused: u64,
    pub(crate) measured: Option<MeasuredState>,
    healed: bool,
    /// The requests without a response, in the order in which they were sent.
    open: Vec<OpenRequest>,
    answered: u64,
    refused: u64,
    /// For each `near quota` among those, the length of the measured state and the request. It is excused at the end if
    /// that is at least half of a length at which the state was found full.
    near_quota: Vec<u64>,
}

impl Answers {
    /// Creates the oracle. A response may take up to `bound`, and up to `most_refused` percent of the responses may be
    /// refusals.
    pub fn new(bound: Duration, most_refused: u64) -> Self {
        Answers {
            bound,
            most_refused,
            measured: None,
            healed: false,
            open: Vec::new(),
            answered: 0,
            refused: 0,
            near_quota: Vec::new(),
        }
    }

    /// Records that faults have ended: every request sent from now on must get a response.
    pub fn healed(&mut self) {
        self.healed = true;
    }

    /// Restarts the bound at `at` for all open requests, because a fault or an impairment began or ended.
    pub fn disturbed(&mut self, at: Instant) {
        self.open.iter_mut().for_each(|request| request.at = at);
        (self.answered, self.refused, self.near_quota) = (0, 0, Vec::new());
    }

    /// Records an output of a client.
    pub fn sent(&mut self, at: Instant, client: ClientId, output: &ClientOutput) {
        match *output {
            ClientOutput::Request { to: node, session, sequence, ref bytes } if self.healed => {
                self.open.push(OpenRequest { client, node, session, sequence, bytes: bytes.len(), at });
            }
            ClientOutput::Close { to } => self.closed(client, to),
            _ => {}
        }
    }

    fn closed(&mut self, client: ClientId, node: NodeId) {
        self.open.retain(|request| (request.client, request.node) != (client, node));
    }

    /// Records an input of a client.
    pub fn received(&mut self, client: ClientId, input: &ClientInput) {
        match input {
            ClientInput::Response { node, bytes, .. } if !self.open.is_empty() => {
                let Ok(response) = Response::decode(bytes) else { return };
                let answers = |request: &OpenRequest| {
                    (request.client, request.node, request.sequence) == (client, *node, response.sequence)
                        && (request.session == response.session || request.session == SessionId::NONE)
                };
                let place = self.open.iter().position(answers);
                let request_len = place.map_or(0, |place| self.open.remove(place).bytes);
                self.answered += u64::from(response.status != Status::NotLeader);
                if response.status == Status::Overloaded {
                    self.note_refusal(response.payload, request_len);
                }
            }
            ClientInput::Closed { node, .. } => self.closed(client, *node),
            _ => {}
        }
    }

    /// Counts the refusal of a request, unless the state may have no room for it. The audit judges each `over quota`.
    fn note_refusal(&mut self, payload: &[u8], request_len: usize) {
        match (payload, &mut self.measured) {
            (OVER_QUOTA, Some(state)) => {
                state.full_len = Some(state.len.min(state.full_len.unwrap_or(u64::MAX)))
            }
            (OVER_QUOTA, None) => {}
            (NEAR_QUOTA, Some(state)) if state.may_lack_room_for(request_len) => {}
            (NEAR_QUOTA, Some(state)) => {
                self.refused += 1;
                self.near_quota.push(state.len + request_len as u64);
            }
            _ => self.refused += 1,
        }
    }

    #[inline]
    fn overdue(&self, at: Instant) -> Option<&OpenRequest> {
        self.open.first().filter(|request| at > request.at + self.bound)
    }

    /// Returns the client that has waited too long, if `violation` is the verdict of [`look`](Self::look) at `at`.
    pub(crate) fn client_of(&self, violation: &Violation, at: Instant) -> Option<u8> {
        let request = self.overdue(at)?;
        self.look(at).is_err_and(|own| own == *violation).then_some(request.client.0)
    }

    /// Checks the oldest open request at time `at`, whenever a client takes a turn.
    ///
    /// # Errors
    /// I31 if the oldest request has waited for longer than the bound.
    pub fn look(&self, at: Instant) -> Verdict {
        let Some(request) = self.overdue(at) else { return Ok(()) };
        let (client, node, sequence) = (request.client.0, request.node, request.sequence);
        let waited = at.since(request.at);
        let what = format!(
            "client {client} sent request {sequence} to {node}, which has neither answered it nor closed the connection for \
             {waited}"
        );
        broken("I31", what)
    }

    /// Checks the share of refused requests at the end of the run.
    ///
    /// # Errors
    /// I31 if it exceeds the limit.
    pub fn finish(&self) -> Verdict {
        let full_len = self.measured.as_ref().and_then(|state| state.full_len).unwrap_or(u64::MAX);
        let excused = self.near_quota.iter().filter(|len| **len >= full_len / 2).count() as u64;
        let (refused, answered) = (self.refused - excused, self.answered);
        if answered < ENOUGH || refused * 100 <= answered * self.most_refused {
            return Ok(());
        }
        broken(
            "I31",
            format!("{refused} of {answered} requests were refused as overload after the last disturbance"),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::second;
    use super::*;
    use seedfast_core::{Buffer, ConnectionId};

    const CLIENT: ClientId = ClientId(2);
    const NODE: NodeId = NodeId(1);

    fn healed() -> Answers {
        let mut answers = Answers::new(Duration::from_secs(6), 50);
        answers.healed();
        answers
    }

    fn ask(answers: &mut Answers, seconds: u64, session: u64, sequence: u64) {
        let (session, bytes) = (SessionId(session), Buffer::from(vec![0; 20]));
        let request = ClientOutput::Request { to: NODE, session, sequence, bytes };
        answers.sent(second(seconds), CLIENT, &request);
    }

    fn answer(answers: &mut Answers, session: u64, sequence: u64, status: Status) {
        let mut bytes = Vec::new();
        let session = SessionId(session);
        Response { status, leader: None, session, sequence, payload: &[] }.encode(&mut bytes);
        let (connection, bytes) = (ConnectionId(1), Buffer::from(bytes));
        answers.received(CLIENT, &ClientInput::Response { connection, node: NODE, bytes });
    }

    #[test]
    fn a_request_without_a_response_is_caught() {
        let mut answers = healed();
        ask(&mut answers, 1, 5, 1);
        ask(&mut answers, 2, 0, 2);
        assert_eq!(answers.look(second(7)), Ok(()));
        let violation = answers.look(second(8)).unwrap_err();
        assert!(violation.what.contains("request 1 to n1"));
        let client = answers.client_of(&violation, second(8)).unwrap();
        assert!(violation.what.starts_with(&format!("client {client} ")));
        answer(&mut answers, 5, 1, Status::Done);
        assert_eq!(answers.look(second(8)), Ok(()));
        assert_eq!(answers.look(second(9)).unwrap_err().invariant, "I31");
        answer(&mut answers, 77, 2, Status::Done);
        assert_eq!(answers.look(second(60)), Ok(()), "the session was opened");
    }

    #[test]
    fn a_closed_connection_ends_all_its_requests() {
        let by_node = ClientInput::Closed { connection: ConnectionId(1), node: NODE };
        let closes: [&dyn Fn(&mut Answers); 2] =
            [&|answers| answers.received(CLIENT, &by_node), &|answers| {
                answers.sent(second(1), CLIENT, &ClientOutput::Close { to: NODE })
            }];
        for close in closes {
            let mut answers = healed();
            (1..4).for_each(|sequence| ask(&mut answers, 1, 5, sequence));
            assert!(answers.look(second(8)).is_err());
            close(&mut answers);
            assert_eq!(answers.look(second(8)), Ok(()));
        }
    }

    #[test]
    fn near_quota_is_excused_only_for_a_measured_state_that_is_half_full_or_was_full() {
        for (len, last, holds) in [
            (Some(0), OVER_QUOTA, true),
            // With the request, these are half of the area and one byte more.
            (Some(1_580), NEAR_QUOTA, false),
            (Some(1_581), NEAR_QUOTA, true),
            (None, OVER_QUOTA, false),
        ] {
            let mut answers = healed();
            answers.measured = len.map(|len| MeasuredState { len, ..MeasuredState::new(3_200) });
            for sequence in 0..400 {
                ask(&mut answers, 1, 5, sequence);
                let (payload, mut bytes) = (if sequence < 399 { NEAR_QUOTA } else { last }, Vec::new());
                let (status, session) = (Status::Overloaded, SessionId(5));
                Response { status, leader: None, session, sequence, payload }.encode(&mut bytes);
                let (connection, bytes) = (ConnectionId(1), Buffer::from(bytes));
                answers.received(CLIENT, &ClientInput::Response { connection, node: NODE, bytes });
            }
            assert_eq!(answers.finish().is_ok(), holds);
        }
    }

    #[test]
    fn near_quota_is_not_excused_after_most_of_a_full_state_was_removed() {
        for (len, holds) in [(1_000, true), (100, false)] {
            let mut answers = healed();
            answers.measured = Some(MeasuredState { len, full_len: Some(1_500), capacity: 3_200 });
            (0..400).for_each(|_| answers.note_refusal(NEAR_QUOTA, 20));
            answers.answered = 400;
            assert_eq!(answers.finish().is_ok(), holds);
        }
    }

    #[test]
    fn more_refusals_than_the_bound_are_caught() {
        let mut answers = healed();
        for sequence in 0..400 {
            ask(&mut answers, 1, 5, sequence);
            let status = if sequence % 2 == 0 { Status::Overloaded } else { Status::Done };
            answer(&mut answers, 5, sequence, status);
        }
        assert_eq!(answers.finish(), Ok(()));
        ask(&mut answers, 1, 5, 400);
        answer(&mut answers, 5, 400, Status::Overloaded);
        assert_eq!(answers.finish().unwrap_err().invariant, "I31");
    }
}
