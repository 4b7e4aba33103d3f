//! Sends and retries requests and handles their responses.

use super::attempts::cause_of;
use super::call::{Call, CallKind};
use super::operations::PlannedOperation;
use super::{
    Answered, ClientRole, ClientTurn, Ledger, MILLI, SentRequest, WINDOW_TESTS, WorkloadClient, rejection,
};
use crate::history::{Cause, Key, OperationEnd};
use crate::oracles::staleness;
use seedfast_core::client::{OVER_QUOTA, Response, Status, TIME_UNKNOWN, Verb};
use seedfast_core::{Instant, NodeId, SessionId};
use seedfast_sim::{ClientOutput, Violation};

/// A client with several operations in flight acknowledges responses late, but at most this many sequence numbers
/// late.
const MOST_LATE: u64 = 16;

/// The longest time in nanoseconds to which a client extends its wait for a response.
const LONGEST: u64 = 2_000 * MILLI;

impl WorkloadClient {
    /// Sends a call to the current target node.
    pub(super) fn attempt(&mut self, index: usize, turn: &mut ClientTurn<'_>) {
        let (to, oldest) = (self.choose_node(index), self.oldest());
        let Call { what, verb, session, sequence, attempts, .. } = self.calls[index];
        let acknowledged = if verb == Verb::Command && session == self.session {
            let late = oldest - self.acknowledged >= MOST_LATE
                || sequence.saturating_sub(self.acknowledged) >= self.workload.session_window;
            if self.workload.pipeline == 1 || late || self.random.below(4) == 0 {
                self.acknowledged = oldest;
            }
            self.acknowledged
        } else {
            0
        };
        if let CallKind::Own { generation } = what {
            let elsewhere =
                |other: &Call| other.sent && other.to != to && matches!(other.what, CallKind::Own { .. });
            if self.calls.iter().any(elsewhere) {
                self.own.abandon(generation);
            }
        }
        let call = &mut self.calls[index];
        let is_exclusive = matches!(what, CallKind::Any { .. });
        // A read outside the log is observed only by the node that responds to it.
        if attempts == 0 && !self.anonymous && call.is_replayed(&self.workload) {
            let (command, payload) = (call.command(), call.payload.clone());
            turn.ledger.sent.push(SentRequest { command, verb, payload, is_exclusive });
        }
        call.send(to, acknowledged, turn.out);
        let operation = call.recorded.map(|(operation, _)| operation);
        if let Some(operation) = operation.filter(|_| !self.anonymous) {
            turn.ledger.history.set_request(operation, self.number as u8, call.command());
        }
        turn.ledger.attempts.sent(self.number, to, turn.now, operation);
        // Responses may take longer than the first attempt waits for them.
        let call = &self.calls[index];
        let unanswered = call.attempts.saturating_sub(call.refusals + 1);
        let first = self.workload.attempt_millis * MILLI;
        let most = (first << unanswered.min(4)).min(LONGEST.max(first));
        self.calls[index].due = self.after(turn.now, most / 2, most);
    }

    /// Returns the node for the next attempt of a call. Some reads go to any node first.
    fn choose_node(&mut self, index: usize) -> NodeId {
        let (call, percent) = (&mut self.calls[index], self.workload.anywhere_percent);
        let may_stray =
            call.verb == Verb::Query && call.attempts == 0 && self.finals.is_empty() && !self.anonymous;
        if percent == 0 || !may_stray || self.random.below(100) >= percent {
            return self.target;
        }
        let is_list = matches!(call.key(), Some(Key::List(_)));
        call.staleness = Some(if is_list { self.workload.staleness_millis * MILLI } else { 0 });
        NodeId(self.random.below(self.nodes.into()) as u8)
    }

    /// Handles the result of a read that states its staleness.
    fn done_anywhere(&mut self, index: usize, response: &Response<'_>, turn: &mut ClientTurn<'_>) {
        let Some((stated, payload)) = response.payload.split_first_chunk() else {
            return self.reject(
                index,
                "reply",
                turn.ledger,
                "a response does not state its staleness".into(),
            );
        };
        let (stated, call) = (u64::from_le_bytes(*stated), &self.calls[index]);
        let (1.., CallKind::Operation(operation), Some((read, _)), Some(allowed)) =
            (stated, call.what, call.recorded, call.staleness)
        else {
            return self.done(index, &Response { payload, ..*response }, turn);
        };
        match operation
            .end(payload)
            .and_then(|end| staleness::judge(&turn.ledger.history, read, &end, stated, allowed))
        {
            // The history is checked for linearizability, so it must not contain this result.
            Ok(()) => self.finish(index, OperationEnd::Fail, Some(Cause::StaleRead), turn),
            Err(what) => self.reject(index, "I37", turn.ledger, what),
        }
    }

    /// Makes the next node the target if the target is `node`, which does not respond or does not lead.
    fn leave_target(&mut self, node: NodeId) {
        if self.target == node {
            self.target = NodeId((node.0 + 1) % self.nodes);
        }
    }

    /// Schedules a call to be retried after a random delay.
    fn back_off(&mut self, index: usize, now: Instant, least: u64, most: u64) {
        let due = self.after(now, least, most);
        let call = &mut self.calls[index];
        (call.sent, call.due) = (false, due);
    }

    /// Handles the timer: gives up calls whose time limit has passed, and retries those whose response is late.
    pub(super) fn on_timer(&mut self, turn: &mut ClientTurn<'_>) {
        let now = turn.now;
        let is_over = |call: &Call| call.patience.is_some_and(|patience| patience <= now);
        while let Some(index) = self.calls.iter().position(is_over) {
            let refused = self.calls[index].certainly_refused();
            let end = if refused { OperationEnd::Fail } else { OperationEnd::Info };
            self.finish(index, end, Some(Cause::OutOfPatience), turn);
        }
        let is_late = |call: &&Call| call.sent && call.due <= now;
        while let Some(node) = self.calls.iter().find(is_late).map(|call| call.to) {
            self.timed_out(node, turn);
        }
        for index in 0..self.calls.len() {
            if !self.calls[index].sent && self.calls[index].due <= now {
                self.attempt(index, turn);
            }
        }
    }

    /// Handles a missing response of `node`: retries the calls sent to it at another node, all of them or only the late
    /// ones.
    fn timed_out(&mut self, node: NodeId, turn: &mut ClientTurn<'_>) {
        let closes = self.random.below(4) == 0;
        if closes {
            turn.out.push(ClientOutput::Close { to: node });
            turn.ledger.attempts.closed(self.number, node, turn.now);
        }
        let all = closes || self.random.below(2) == 0;
        self.leave_target(node);
        let mut index = 0;
        while let Some(call) = self.calls.get_mut(index) {
            let is_late = call.due <= turn.now;
            if !call.sent || call.to != node || !(all || is_late) {
                index += 1;
            } else if !call.must_not_retry() {
                call.hints = 0;
                self.attempt(index, turn);
                index += 1;
            } else if closes || is_late {
                self.finish(index, OperationEnd::Info, Some(Cause::NoAnswer), turn);
            } else {
                index += 1;
            }
        }
    }

    /// The connection to `node` is closed, and the responses that were due on it are lost.
    pub(super) fn disconnected(&mut self, node: NodeId, turn: &mut ClientTurn<'_>) {
        turn.ledger.attempts.closed(self.number, node, turn.now);
        self.leave_target(node);
        let mut index = 0;
        while let Some(call) = self.calls.get(index) {
            if !call.sent || call.to != node {
                index += 1;
            } else if call.must_not_retry() {
                self.finish(index, OperationEnd::Info, Some(Cause::Disconnected), turn);
            } else {
                self.back_off(index, turn.now, MILLI, 40 * MILLI);
                index += 1;
            }
        }
    }

    /// Handles bytes received from `node`.
    pub(super) fn receive(&mut self, node: NodeId, bytes: &[u8], turn: &mut ClientTurn<'_>) {
        let Ok(response) = Response::decode(bytes) else {
            return self.violated(
                "reply",
                turn.ledger,
                "a response is corrupt, although streams are reliable".into(),
            );
        };
        let Some(index) = self.calls.iter().position(|call| call.is_answered_by(&response)) else {
            return;
        };
        let is_obstinate = self.is_obstinate();
        let call = &mut self.calls[index];
        let operation = call.recorded.map(|(operation, _)| operation);
        turn.ledger.attempts.answered(self.number, node, turn.now, operation, response.status);
        let cause = cause_of(response.status);
        match response.status {
            _ if call.is_unknown_read(&response, &self.workload) => {
                turn.ledger.answered.push(call.without_reply(Status::Unsupported));
                self.finish(index, OperationEnd::Fail, Some(Cause::TooNew), turn);
            }
            Status::Done if call.staleness.is_some() => self.done_anywhere(index, &response, turn),
            Status::Done => self.done(index, &response, turn),
            Status::Overloaded if call.is_exempt_from(response.payload, &self.workload) => {
                self.reject(
                    index,
                    "I48",
                    turn.ledger,
                    "a request that adds nothing was refused for the quota".into(),
                );
            }
            // The clocks may never agree again. The audit judges each of these refusals.
            Status::Overloaded if response.payload == TIME_UNKNOWN && call.sets_deadline() => {
                call.refusals += 1;
                let end = if call.certainly_refused() { OperationEnd::Fail } else { OperationEnd::Info };
                turn.ledger.served += 1;
                self.finish(index, end, cause, turn);
            }
            Status::Overloaded if response.payload == OVER_QUOTA => {
                call.refusals += 1;
                let end = if call.certainly_refused() { OperationEnd::Fail } else { OperationEnd::Info };
                // This is a final result, like the refusal of a full store.
                turn.ledger.served += 1;
                if matches!(self.part, ClientRole::Probe { .. }) {
                    self.verbs.is_over_quota = true;
                    self.left = 1;
                }
                self.finish(index, end, cause, turn);
            }
            Status::NotLeader | Status::Overloaded => {
                call.refusals += 1;
                // The call was sent to another node meanwhile.
                if call.to != node || !call.sent {
                    return;
                }
                let odds = if response.status == Status::NotLeader { 8 } else { 4 };
                if self.accepts_refusal(index, odds) {
                    self.finish(index, OperationEnd::Fail, cause, turn);
                } else if response.status == Status::NotLeader {
                    self.redirected(index, response.leader, turn);
                } else {
                    self.back_off(index, turn.now, 5 * MILLI, 80 * MILLI);
                }
            }
            // The RESP server sends some reads through the log.
            Status::InDoubt if call.verb == Verb::Query && !self.anonymous => {
                self.reject(
                    index,
                    "reply",
                    turn.ledger,
                    "a read outside the log is in doubt, although it has no effect".into(),
                );
            }
            Status::InDoubt if call.must_not_retry() => self.finish(index, OperationEnd::Info, cause, turn),
            Status::InDoubt => {
                if call.to == node {
                    self.leave_target(node);
                    self.back_off(index, turn.now, MILLI, 40 * MILLI);
                }
            }
            // No other attempt can be in flight, whose refusal would arrive later.
            Status::Malformed
                if call.what == CallKind::BeyondWindow
                    && self.workload.obstinate == 1
                    && self.session == SessionId::NONE
                    && call.attempts == call.refusals + 1 =>
            {
                self.resume(index, turn)
            }
            Status::Malformed
                if matches!(call.what, CallKind::Any { too_long: true } | CallKind::BeyondWindow) =>
            {
                self.finish(index, OperationEnd::Fail, cause, turn);
            }
            // The audit of the leader judges whether a user's machine has disabled the command.
            Status::Unsupported if call.may_be_unsupported(&self.workload) || self.machine.is_some() => {
                call.refusals += 1;
                let end = if call.certainly_refused() { OperationEnd::Fail } else { OperationEnd::Info };
                self.finish(index, end, cause, turn);
            }
            Status::Unsupported => self.reject(
                index,
                "I38",
                turn.ledger,
                "a request that every build of the run supports was refused as too new".into(),
            ),
            Status::Malformed => {
                let what = format!(
                    "a request with {} bytes was refused as malformed or too long",
                    call.payload.len()
                );
                self.reject(index, "reply", turn.ledger, what);
            }
            Status::SessionUnknown if call.verb == Verb::Command => {
                if call.session == self.session && !(is_obstinate && self.random.below(2) == 0) {
                    self.session = SessionId::NONE;
                }
                turn.ledger.answered.push(call.without_reply(response.status));
                self.finish(index, OperationEnd::Info, cause, turn);
            }
            // The command was executed, and its reply was too large to be kept for a retry.
            Status::Stale if call.verb == Verb::Command && call.attempts > 1 => {
                turn.ledger.answered.push(call.without_reply(response.status));
                self.finish(index, OperationEnd::Info, cause, turn);
            }
            Status::SessionUnknown | Status::Stale => {
                let what = format!(
                    "{:?} was returned for {:?} {} of session {:x}, which is outside every session or still in flight",
                    response.status, call.verb, call.sequence, call.session.0
                );
                self.reject(index, "reply", turn.ledger, what);
            }
        }
    }

    /// Whether to accept a refusal as the result, one time in `odds`. This is possible only for a call with a single
    /// attempt, because an earlier attempt may still be executed. A client that always retried would never detect a
    /// false refusal.
    fn accepts_refusal(&mut self, index: usize, odds: u64) -> bool {
        let call = &self.calls[index];
        call.recorded.is_some()
            && call.certainly_refused()
            && self.finals.is_empty()
            && matches!(self.part, ClientRole::Worker { .. })
            && self.random.below(odds) == 0
    }

    fn redirected(&mut self, index: usize, leader: Option<NodeId>, turn: &mut ClientTurn<'_>) {
        let call = &mut self.calls[index];
        let node = call.to;
        match leader.filter(|leader| leader.0 < self.nodes && *leader != node) {
            Some(leader) if call.hints < 2 => {
                call.hints += 1;
                self.target = leader;
                self.attempt(index, turn);
            }
            _ => {
                call.hints = 0;
                self.leave_target(node);
                self.back_off(index, turn.now, MILLI, 40 * MILLI);
            }
        }
    }

    /// Uses a new session for a command that exceeds its window. No other command may use the session meanwhile: a
    /// delayed copy of this one would be within the window once they were acknowledged.
    fn exceed_window(&mut self, session: SessionId, turn: &mut ClientTurn<'_>) {
        let mut payload = Vec::new();
        PlannedOperation::read(Key::List(0), false).encode(0, &mut payload);
        let sequence = 1 + self.workload.session_window;
        self.calls.push(Call::new(CallKind::BeyondWindow, Verb::Command, session, sequence, payload));
        self.attempt(self.calls.len() - 1, turn);
    }

    /// Whether the client goes on in a session after a refusal. The probe does not, because it has a deadline.
    fn is_obstinate(&self) -> bool {
        self.workload.obstinate == 1 && matches!(self.part, ClientRole::Worker { .. })
    }

    /// Moves the window of a session to the command that has exceeded it, sends that again, and keeps the session.
    fn resume(&mut self, index: usize, turn: &mut ClientTurn<'_>) {
        let call = &mut self.calls[index];
        call.what = CallKind::Any { too_long: false };
        self.session = call.session;
        self.sequence = call.sequence;
        self.acknowledged = call.sequence;
        self.resumed += 1;
        self.attempt(index, turn);
    }

    fn done(&mut self, index: usize, response: &Response<'_>, turn: &mut ClientTurn<'_>) {
        let call = &self.calls[index];
        if !self.anonymous && call.is_replayed(&self.workload) {
            let (command, status, session) = (call.command(), response.status, response.session);
            let reply = response.payload.to_vec();
            turn.ledger.answered.push(Answered { command, status, session, reply });
        }
        let (is_own, is_command) = (matches!(call.what, CallKind::Own { .. }), call.is_command());
        let end = match call.what {
            // A leader refuses a command that it cannot decode before it looks at the session.
            CallKind::BeyondWindow if !self.can_decode(&call.payload) => Ok(OperationEnd::Fail),
            CallKind::BeyondWindow => {
                Err("a command was executed although it exceeds the session's window".into())
            }
            CallKind::Open => {
                if self.session != SessionId::NONE || self.anonymous {
                    // A surplus session, which is not used.
                } else if self.opened.is_multiple_of(WINDOW_TESTS) || self.is_obstinate() && self.resumed == 0
                {
                    self.exceed_window(response.session, turn);
                } else {
                    (self.session, self.sequence, self.acknowledged) = (response.session, 0, 1);
                }
                Ok(OperationEnd::Info)
            }
            CallKind::Operation(operation) => operation.end(response.payload).and_then(|end| {
                if end == OperationEnd::Fail && !operation.may_exceed_limit(&self.workload) {
                    return Err(format!(
                        "{:?} of {} was refused below every limit",
                        operation.function, operation.key
                    ));
                }
                self.verbs.record(&operation, &end);
                Ok(end)
            }),
            CallKind::Any { too_long: true } => {
                Err("a command was executed although it exceeds the maximum length".into())
            }
            CallKind::Any { .. } => Ok(OperationEnd::Replied(response.payload.to_vec())),
            CallKind::Own { generation } => self
                .own
                .answered(generation, &call.payload, response.payload)
                .map(|()| OperationEnd::Replied(response.payload.to_vec())),
        };
        match end {
            Ok(end) => {
                turn.ledger.served += u64::from(is_command);
                self.finish(index, end, None, turn);
            }
            Err(what) => self.reject(index, if is_own { "I26" } else { "reply" }, turn.ledger, what),
        }
    }

    /// Reports that the response to a call violates an invariant.
    fn reject(&self, index: usize, invariant: &str, ledger: &mut Ledger, what: String) {
        if !self.anonymous {
            let violation = Violation { invariant: invariant.into(), what: what.clone() };
            ledger.rejected.get_or_insert(rejection(
                self.number as u8,
                self.calls[index].command(),
                &violation,
            ));
        }
        self.violated(invariant, ledger, what);
    }
}
