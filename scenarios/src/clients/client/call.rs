//! One request in flight: its content, the node that it was last sent to, and how often it was sent and refused.

use super::Answered;
use super::operations::{PlannedOperation, ReadMode};
use crate::history::{Key, OperationIndex};
use crate::replicas::old_build::{UNKNOWN_COMMAND, lacks_command};
use crate::workload::Workload;
use seedfast_core::client::{NEAR_QUOTA, Request, Response, Status, TIME_UNKNOWN, Verb};
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::observe::CommandSeen;
use seedfast_core::{Instant, NodeId, SessionId};
use seedfast_kv::Command;
use seedfast_sim::{ClientOutbox, ClientOutput};

/// The length in bytes up to which the manual promises that a command of unknown effect is admitted at the quota.
const SHORT_REMOVAL: usize = 64;
/// Sequence numbers of requests for a session begin here, far above those of commands; each client has a range of its
/// own.
const OPENINGS: u64 = 1 << 32;

/// Session ids of clients that send requests outside every session: the session table never assigns them.
const NAMED: u64 = 1 << 63;

/// The session id under which client `number` sends requests that belong to no session.
pub(super) fn outside_sessions(number: u64) -> SessionId {
    SessionId(NAMED | number)
}

/// Whether the command belongs to a session of the session table.
pub(crate) fn is_in_session(command: CommandSeen) -> bool {
    command.session != SessionId::NONE && command.session.0 & NAMED == 0
}

/// The content of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CallKind {
    /// A request to open a session.
    Open,
    /// The only command of a session, with the first sequence number that exceeds the session's window. It has to be
    /// refused.
    BeyondWindow,
    /// An operation on one list or register.
    Operation(PlannedOperation),
    /// Any command of the store, drawn at random.
    Any {
        /// Whether it is one byte longer than the group accepts, and has to be refused.
        too_long: bool,
    },
    /// Any command of the store, on keys that only this client's connection uses.
    Own {
        /// The generation of these keys.
        generation: u32,
    },
}

/// A request without a final response.
pub(super) struct Call {
    pub(super) what: CallKind,
    pub(super) verb: Verb,
    pub(super) session: SessionId,
    pub(super) sequence: u64,
    pub(super) payload: Vec<u8>,
    /// Its operation in the history and the process id that the operation uses; `None` for a request to open a session.
    pub(super) recorded: Option<(OperationIndex, u64)>,
    /// The node that it was last sent to.
    pub(super) to: NodeId,
    pub(super) attempts: u32,
    /// Number of attempts that were certainly not executed.
    pub(super) refusals: u32,
    /// Leader hints followed since it last backed off: two nodes may each name the other one as the leader.
    pub(super) hints: u32,
    /// Whether it was sent and a response is expected until `due`; otherwise it is sent again at `due`.
    pub(super) sent: bool,
    pub(super) due: Instant,
    /// The time at which the client gives up.
    pub(super) patience: Option<Instant>,
    /// The staleness in nanoseconds that a read allows, if a follower may serve it.
    pub(super) staleness: Option<u64>,
}

impl Call {
    /// Creates request `number` of client `client` to open a session.
    pub(super) fn open(client: u64, number: u64) -> Self {
        let sequence = OPENINGS * (client + 1) + number;
        Call::new(CallKind::Open, Verb::OpenSession, SessionId::NONE, sequence, Vec::new())
    }

    pub(super) fn new(
        what: CallKind,
        verb: Verb,
        session: SessionId,
        sequence: u64,
        payload: Vec<u8>,
    ) -> Self {
        Call {
            what,
            verb,
            session,
            sequence,
            payload,
            recorded: None,
            to: NodeId(0),
            attempts: 0,
            refusals: 0,
            hints: 0,
            sent: false,
            due: Instant::ZERO,
            patience: None,
            staleness: None,
        }
    }

    /// Returns the verb for an operation. `read_mode` selects the kind of read, and `once` sends a command outside
    /// every session.
    pub(super) fn verb_of(read_mode: ReadMode, once: bool) -> Verb {
        match read_mode {
            ReadMode::NotARead if once => Verb::Once,
            ReadMode::NotARead => Verb::Command,
            ReadMode::Confirmed => Verb::Query,
            ReadMode::InLog => Verb::QueryInLog,
        }
    }

    pub(super) fn key(&self) -> Option<Key> {
        match self.what {
            CallKind::Operation(operation) => Some(operation.key),
            _ => None,
        }
    }

    /// Whether the request may change the store.
    pub(super) fn is_command(&self) -> bool {
        matches!(self.verb, Verb::Command | Verb::Once)
    }

    /// Whether the command gives a key a deadline, for which a store of the first versions needs an agreed time.
    pub(super) fn sets_deadline(&self) -> bool {
        seedfast_kv::Store::new().needs_agreed_time(&self.payload)
    }

    /// Whether the quota must not give this `refusal`: it admits queries, new sessions and removals.
    pub(super) fn is_exempt_from(&self, refusal: &[u8], workload: &Workload) -> bool {
        let is_removal = matches!(
            Command::decode(&self.payload),
            Ok(Command::Delete { .. } | Command::DeleteIf { .. } | Command::Flush)
        );
        // Without sizes, what needs a slot may have to wait for a measurement. Without copies too, a removal has to be short.
        let needs_slot = !matches!(self.verb, Verb::Query | Verb::QueryAnywhere);
        let may_wait = workload.sizeless > 0 && refusal == NEAR_QUOTA && needs_slot;
        let is_too_long = workload.sizeless == 2 && self.payload.len() > SHORT_REMOVAL;
        !refusal.is_empty()
            && refusal != TIME_UNKNOWN
            && !may_wait
            && (!self.is_command() || (is_removal && !is_too_long))
    }

    pub(super) fn command(&self) -> CommandSeen {
        CommandSeen { session: self.session, sequence: self.sequence }
    }

    /// Returns the record of an outcome that has no reply of the store.
    pub(super) fn without_reply(&self, status: Status) -> Answered {
        Answered { command: self.command(), status, session: self.session, reply: Vec::new() }
    }

    /// Whether the request is retried only after a refusal, because no session would detect the duplicate, or because a
    /// retry would change the order of commands.
    fn is_sent_once(&self) -> bool {
        self.verb == Verb::Once || matches!(self.what, CallKind::Own { .. })
    }

    /// Whether every attempt so far was refused, so that the request was certainly never executed. Responses do not
    /// identify the attempt, so if several attempts may be in flight, this is certain only for a single attempt.
    pub(super) fn certainly_refused(&self) -> bool {
        self.attempts == self.refusals && (self.is_sent_once() || self.attempts == 1)
    }

    /// Whether the request may still be executed and must not be retried.
    pub(super) fn must_not_retry(&self) -> bool {
        self.is_sent_once() && !self.certainly_refused()
    }

    /// Whether a response belongs to this call. The response to a request to open a session has the new session's id,
    /// so only the sequence number is compared; these numbers are never used for other requests.
    pub(super) fn is_answered_by(&self, response: &Response<'_>) -> bool {
        let opened = self.what == CallKind::Open && response.status == Status::Done;
        response.sequence == self.sequence && (opened || response.session == self.session)
    }

    /// Whether the old builds of `workload` lack this request, or their version does. The audit of the leader judges
    /// whether the group still has that version.
    pub(super) fn may_be_unsupported(&self, workload: &Workload) -> bool {
        workload.old_builds_millis > 0
            && lacks_command(workload.old_version as u8, workload.legacy == 1, &self.payload)
    }

    /// Whether this is how an old build of `workload` refuses a read that it lacks.
    pub(super) fn is_unknown_read(&self, response: &Response<'_>, workload: &Workload) -> bool {
        let is_anywhere = self.staleness.is_some();
        let reply = response.payload.get(if is_anywhere { 8 } else { 0 }..);
        match response.status {
            Status::Malformed => is_anywhere && workload.old_builds_millis > 0 && workload.old_version == 1,
            Status::Done => {
                !self.is_command() && reply == Some(UNKNOWN_COMMAND) && self.may_be_unsupported(workload)
            }
            _ => false,
        }
    }

    /// Whether the copy that executes the log judges the reply. The history of its key judges any other.
    pub(super) fn is_replayed(&self, workload: &Workload) -> bool {
        self.verb != Verb::Query || matches!(self.what, CallKind::Any { .. }) || workload.flush_percent > 0
    }

    /// Sends the request to `to`.
    pub(super) fn send(&mut self, to: NodeId, acknowledged_below: u64, out: &mut dyn ClientOutbox) {
        self.to = to;
        self.attempts += 1;
        self.sent = true;
        let mut bytes = out.buffer();
        let (verb, acknowledged_below) =
            self.staleness.map_or((self.verb, acknowledged_below), |allowed| (Verb::QueryAnywhere, allowed));
        Request { verb, acknowledged_below, payload: &self.payload }.encode(&mut bytes);
        let (session, sequence) = (self.session, self.sequence);
        out.push(ClientOutput::Request { to, session, sequence, bytes: bytes.freeze() });
    }
}
