//! The [commands](super::control) that steer a repair (I54, I55), and what a replica does without one.

use super::Slot;
use super::control::RepairCommand;
use super::digests::plain_frame;
use super::quarantine::QuarantineCause;
use super::running::Running;
use super::service::{Service, Waiter};
use super::wire::{CatchUp, DigestPurpose, Message};
use crate::client::Status;
use crate::id::{NodeId, PeerSet};
use crate::machine::ChunkedMachine;
use crate::outbox::Outbox;
use crate::time::{Duration, Instant, Now};

/// The time that a driver has to preserve an outvoted state, or to send `repair manually`.
const HOLD: Duration = Duration::from_secs(60);

const BUSY: (Status, &str) =
    (Status::Overloaded, "this replica is fetching a snapshot, or busy with an earlier choice: try again");

/// What an operator has requested in this incarnation.
#[derive(Default)]
pub(crate) struct RepairRequests {
    /// Whether the repair of an outvoted state or of damaged memory is held until the command `repair`.
    pub(super) is_manual: bool,
    /// Since when the present quarantine waits for an offer.
    pub(super) since: Instant,
    /// A command `adopt`, its source, and until when that may reply.
    pub(super) adoption: Option<(Waiter, NodeId, Instant)>,
}

impl Running {
    /// Processes a command, and responds unless it has to wait for the metadata or for a peer.
    #[cold]
    pub(super) fn steer_repair(
        &mut self,
        now: Now,
        command: RepairCommand,
        waiter: Waiter,
        out: &mut Outbox,
    ) {
        let (acceptor, digests) = (&self.paxos.acceptor, &mut self.paxos.digests);
        let (status, refusal) = match command {
            RepairCommand::Repair => {
                digests.standing.is_held = false;
                self.repairs.since = now.monotonic;
                (Status::Done, "")
            }
            RepairCommand::Manual => {
                self.repairs.is_manual = true;
                (Status::Done, "")
            }
            _ if self.snapshots.is_fetching()
                || self.snapshots.operator.is_some()
                || self.repairs.adoption.is_some() =>
            {
                BUSY
            }
            RepairCommand::Adopt(source) if source == acceptor.me && digests.standing.is_rejected() => {
                digests.standing.is_released = true;
                // The operator restarts the replica next, so the response waits for the metadata.
                self.snapshots.operator = Some(waiter);
                return self.snapshots.wake();
            }
            RepairCommand::Adopt(source) if source == acceptor.me => {
                (Status::Malformed, "this replica has not given up its stored state: name another one")
            }
            RepairCommand::Adopt(source) if !acceptor.members.voters.iter().any(|voter| voter == source) => {
                (Status::Malformed, "the group has no such voter: name the one whose state is right")
            }
            RepairCommand::Adopt(source) if digests.standing.quarantined.contains(source) => {
                (Status::Malformed, "that replica is quarantined: name one that has a state")
            }
            RepairCommand::Adopt(source) => {
                // The peers count this replica as stateless from now on, so that two commands at once cannot both rely on
                // the other's state. A source of any release replies: with its witnesses, or with an offer.
                plain_frame(acceptor, DigestPurpose::Doubt, Slot::END, 0).send(PeerSet::one(source), out);
                let request = Message::CatchUp(CatchUp { from: Slot(0), stateless: true, messages: 1 });
                acceptor.send(acceptor.members.voters, &request, out);
                digests.suppliers = PeerSet::EMPTY;
                self.repairs.adoption = Some((waiter, source, now.monotonic + acceptor.config.election_max));
                return;
            }
        };
        waiter.respond(status, self.paxos.leader, refusal.as_bytes(), out);
    }

    /// Permits the repair of an outvoted state whose log agrees, because a driver need not send any command. The peers
    /// have all writes of such a log.
    pub(super) fn end_hold_if_due(&mut self, now: Now) {
        let digests = &mut self.paxos.digests;
        let agreed_since = digests.logs.watched_since.map(|since| since.max(self.repairs.since));
        let is_due = agreed_since.is_some_and(|since| since + HOLD <= now.monotonic);
        let is_steered = self.repairs.is_manual || digests.standing.is_released;
        if is_due && !is_steered && digests.logs.contested_below.is_none() {
            digests.standing.is_held = false;
        }
    }

    /// Decides on a command `adopt` once its source has replied, or is overdue.
    #[cold]
    pub(super) fn finish_adoption<M: ChunkedMachine>(
        &mut self,
        service: &mut Service<M>,
        now: Now,
        out: &mut Outbox,
    ) {
        let Some((waiter, source, until)) = self.repairs.adoption else { return };
        let (acceptor, digests) = (&self.paxos.acceptor, &mut self.paxos.digests);
        let (voters, stateless) = (acceptor.members.voters, digests.stateless.with(acceptor.me));
        let has_replied = digests.suppliers.contains(source);
        let (status, refusal) = if !has_replied && now.monotonic < until {
            return;
        } else if !has_replied || stateless.contains(source) {
            (
                Status::Overloaded,
                "that replica does not reply, or has no state: start it, or name another one",
            )
        } else if acceptor.has_state && stateless.and(voters).len() >= voters.majority() {
            (Status::Overloaded, "a majority of the voters would have no state: repair the others first")
        } else if self.snapshots.is_fetching() {
            BUSY
        } else {
            digests.standing.concede(PeerSet::one(source));
            self.quarantine(service, now, QuarantineCause::Discarded, out);
            (Status::Done, "")
        };
        self.repairs.adoption = None;
        waiter.respond(status, self.paxos.leader, refusal.as_bytes(), out);
    }
}
