//! One turn as the duties see it. It does not depend on the type of the state machine, so they are compiled once.

use super::super::RoleAudits;
use super::super::exchange::TurnMessages;
use super::super::term::TermRecord;
use super::super::timers::TimerAudit;
use crate::judging::audit::AuditedTurn;
use seedfast_core::client::{Request, Response, Status};
use seedfast_core::machine::ChunkedMachine;
use seedfast_core::paxos::control::Control;
use seedfast_core::paxos::timer::Timer;
use seedfast_core::paxos::wire::Message;
use seedfast_core::paxos::{Config, Members, ReplicaProgress, ReplicaStatus};
use seedfast_core::process::Room;
use seedfast_core::{
    Duration, GroupId, Input, Instant, Kind, NodeId, ObservationKind, Output, PeerSet, Process,
};

/// What a driver or an operator can ask a running replica after the turn.
pub(super) trait ReplicaQueries {
    fn progress(&self) -> ReplicaProgress;
    fn room(&self, group: GroupId) -> Room;
    fn version_of(&self, peer: NodeId) -> Option<u8>;
    fn is_stalled(&self, time: Duration) -> bool;
    fn is_outdated(&self, query: Option<&[u8]>) -> bool;
}

impl<M: ChunkedMachine> ReplicaQueries for AuditedTurn<'_, M> {
    fn progress(&self) -> ReplicaProgress {
        self.replica.progress(self.now.monotonic).expect("only running replicas are audited")
    }

    fn room(&self, group: GroupId) -> Room {
        self.replica.room(group)
    }

    fn version_of(&self, peer: NodeId) -> Option<u8> {
        self.replica.version_of(peer)
    }

    fn is_stalled(&self, time: Duration) -> bool {
        self.replica.is_stalled(self.now, time)
    }

    fn is_outdated(&self, query: Option<&[u8]>) -> bool {
        AuditedTurn::is_outdated(self, query)
    }
}

/// A turn. Whatever is not named `before` is the state after it.
pub(super) struct DutyTurn<'a> {
    pub(super) now: Instant,
    pub(super) me: NodeId,
    pub(super) config: &'a Config,
    pub(super) members: &'a Members,
    pub(super) ends_configuration: bool,
    pub(super) input: &'a Input,
    pub(super) outputs: &'a [Output],
    pub(super) messages: &'a TurnMessages,
    pub(super) before: &'a ReplicaStatus,
    pub(super) after: &'a ReplicaStatus,
    pub(super) timers: &'a TimerAudit,
    pub(super) roles: &'a RoleAudits,
    pub(super) replica: &'a dyn ReplicaQueries,
}

/// The input.
impl DutyTurn<'_> {
    pub(super) fn ends_burst(&self) -> bool {
        matches!(self.input, Input::EndOfBurst)
    }

    pub(super) fn is_timer(&self, timer: Timer) -> bool {
        matches!(self.input, Input::Timer { id } if *id == timer.id())
    }

    pub(super) fn received(&self) -> Option<(NodeId, &Message)> {
        self.messages.received.as_ref().map(|(from, message)| (*from, message))
    }

    pub(super) fn request(&self) -> Option<Request<'_>> {
        let Input::Request { bytes, .. } = self.input else { return None };
        Request::decode(bytes).ok()
    }

    pub(super) fn command(&self) -> Option<Control> {
        let Input::Control(command) = self.input else { return None };
        Control::parse(&command.bytes)
    }
}

/// The outputs.
impl DutyTurn<'_> {
    pub(super) fn has_probe(&self, probe: &str) -> bool {
        self.outputs.iter().any(
            |output| matches!(output, Output::Observe { kind: ObservationKind::PROBE, bytes } if bytes[..] == *probe.as_bytes()),
        )
    }

    /// The receivers of the messages of one kind.
    pub(super) fn receivers(&self, wanted: Kind) -> PeerSet {
        self.outputs.iter().fold(PeerSet::EMPTY, |all, output| match output {
            Output::Send { to, kind, .. } if *kind == wanted => PeerSet(all.0 | to.0),
            _ => all,
        })
    }

    pub(super) fn sends(&self, kind: Kind) -> bool {
        !self.receivers(kind).is_empty()
    }

    pub(super) fn responses(&self) -> impl Iterator<Item = Response<'_>> {
        self.outputs.iter().filter_map(|output| match output {
            Output::Respond { bytes, .. } => Response::decode(bytes).ok(),
            _ => None,
        })
    }

    /// The status with which the request or the command of this turn is answered at once.
    pub(super) fn status(&self) -> Option<Status> {
        self.responses()
            .next()
            .filter(|response| match *self.input {
                Input::Request { session, sequence, .. } => {
                    (response.session, response.sequence) == (session, sequence)
                }
                _ => matches!(self.input, Input::Control(_)),
            })
            .map(|response| response.status)
    }
}

/// The state.
impl DutyTurn<'_> {
    pub(super) fn term(&self) -> Option<&TermRecord> {
        self.roles.term.as_ref().map(|term| &term.record)
    }

    /// Whether this replica leads, and has decided the slots of its predecessors and its own first one.
    pub(super) fn has_caught_up(&self) -> bool {
        self.term().is_some_and(|term| term.inherited.is_some_and(|end| self.after.decided >= end))
    }

    pub(super) fn is_voter(&self) -> bool {
        self.members.voters.contains(self.me) && !self.after.amnesiac
    }

    pub(super) fn peers(&self) -> PeerSet {
        self.members.voters.without(self.me)
    }

    /// Whether this node and `peers` include a majority of the voters.
    pub(super) fn is_quorum(&self, peers: PeerSet) -> bool {
        peers.with(self.me).and(self.members.voters).len() >= self.members.voters.majority()
    }

    pub(super) fn has_state(&self) -> bool {
        self.replica.progress().applied.is_some()
    }

    /// Whether requests wait in the driver for the next leader.
    pub(super) fn holds_requests(&self) -> bool {
        let room = self.replica.room(self.config.group);
        room.requests == 0 && room.largest == usize::MAX
    }

    /// Whether a leader reports that its window, its log and its journal have room for another batch.
    pub(super) fn has_room_for_a_batch(&self) -> bool {
        let room = self.replica.room(self.config.group);
        room.first > room.largest
    }
}
