//! Commands that an operator can send to a replica as [`Input::Control`](crate::Input::Control), as text.
//!
//! The [`Response`](crate::client::Response) is sent at once and belongs to no session; the
//! [status](super::ReplicaStatus) of the replica shows the progress. Its payload is the first slot that is not applied,
//! as a u64. An invalid command gets [`Status::Malformed`], and a replica that has not read its journal yet responds
//! with [`Status::NotLeader`].
//!
//! A [`MemberChange`] is sent in the same way. For it and for an upgrade, the payload of the response is empty, or the
//! reason for a refusal as a sentence; the status is [`Status::Overloaded`] if the request may succeed in a moment.
//! The leader drops an accepted removal unless a majority of the remaining voters then votes for a new proposal.
//!
//! The commands for a [quarantine](super::QuarantineCause) get the same responses, from any replica:
//!
//! | command | effect |
//! |---|---|
//! | `repair` | a replica that [awaits it](super::Replica::awaits_repair) fetches the state of a peer. Copy its device first |
//! | `repair manually` | in this incarnation, a replica that is outvoted or has damaged memory awaits `repair` without a time limit |
//! | `adopt N` | once voter `N` has replied, the replica responds, discards its state and fetches that one |
//! | `adopt` with its own id | a quarantined replica uses its stored state again from its next start on |

use super::Slot;
use super::acceptor::Acceptor;
use super::leader::Leader;
use super::members::{ChangeRefused, MemberChange};
use super::protocol::{Paxos, Role};
use super::service::Waiter;
use super::snapshots::Snapshots;
use super::turn::Turn;
use super::versions::{Versions, WITH_STOP_SIGNS};
use crate::buffer::Buffer;
use crate::client::Status;
use crate::id::{MAX_NODES, NodeId, PeerSet, SessionId};
use crate::input::ControlCommand;
use crate::outbox::Outbox;
use crate::time::Now;
use alloc::string::ToString;
use core::fmt;

/// An operator's command. Except for an upgrade, its effect ends with the incarnation of the replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control {
    /// `snapshot`: takes a snapshot unless the durable one is as new.
    Snapshot,
    /// `transfer N`, `transfer`: hands leadership over to this voter, or to any. A follower responds with
    /// [`Status::NotLeader`], and a leader with another transfer in progress with [`Status::Overloaded`].
    Transfer(Option<NodeId>),
    /// `drain`: the replica hands over if it leads, and is elected only if no other one is. It continues to vote.
    Drain,
    /// `undrain`: ends the effect of `drain`.
    Undrain,
    /// `priority N`: the replica takes over from leaders with a lower priority. The default is 0.
    Priority(u8),
    /// `upgrade`, `upgrade force`: raises the version of the group to the leader's newest one, if all voters support
    /// that. Older builds cannot run afterwards.
    Upgrade {
        /// Whether voters that do not respond are disregarded.
        force: bool,
    },
}

impl Control {
    /// Returns the command that `text` contains.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let text = core::str::from_utf8(text).ok()?;
        let (verb, number) = match text.split_once(' ') {
            Some(("upgrade", "force")) => return Some(Control::Upgrade { force: true }),
            Some((verb, number)) => (verb, Some(number.parse::<u8>().ok()?)),
            None => (text, None),
        };
        Some(match (verb, number) {
            ("snapshot", None) => Control::Snapshot,
            ("transfer", to) if to.is_none_or(|to| usize::from(to) < MAX_NODES) => {
                Control::Transfer(to.map(NodeId))
            }
            ("upgrade", None) => Control::Upgrade { force: false },
            ("drain", None) => Control::Drain,
            ("undrain", None) => Control::Undrain,
            ("priority", Some(priority)) => Control::Priority(priority),
            _ => return None,
        })
    }

    /// Returns the text of the command.
    pub fn encode(self) -> Buffer {
        Buffer::from(self.to_string().into_bytes())
    }
}

impl fmt::Display for Control {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Control::Snapshot => f.write_str("snapshot"),
            Control::Transfer(None) => f.write_str("transfer"),
            Control::Transfer(Some(to)) => write!(f, "transfer {}", to.0),
            Control::Upgrade { force } => f.write_str(if *force { "upgrade force" } else { "upgrade" }),
            Control::Drain => f.write_str("drain"),
            Control::Undrain => f.write_str("undrain"),
            Control::Priority(priority) => write!(f, "priority {priority}"),
        }
    }
}

/// A command for a quarantine.
pub(crate) enum RepairCommand {
    Repair,
    Manual,
    Adopt(NodeId),
}

impl RepairCommand {
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        Some(match core::str::from_utf8(text).ok()? {
            "repair" => RepairCommand::Repair,
            "repair manually" => RepairCommand::Manual,
            text => RepairCommand::Adopt(NodeId(text.strip_prefix("adopt ")?.parse().ok()?)),
        })
    }
}

pub(crate) fn waiter(command: &ControlCommand) -> Waiter {
    Waiter { connection: command.connection, session: SessionId::NONE, sequence: 0 }
}

/// Rejects a command, because the replica has not read its journal yet.
pub(crate) fn refuse(command: &ControlCommand, out: &mut Outbox) {
    waiter(command).respond(Status::NotLeader, None, &[], out);
}

/// Processes an operator's command.
pub(crate) fn run(
    command: &ControlCommand,
    paxos: &mut Paxos,
    snapshots: &mut Snapshots,
    applied: Slot,
    turn: &mut Turn<'_>,
) {
    if let Some(change) = MemberChange::parse(&command.bytes) {
        if removes_needed_state(paxos, turn.now, &change) {
            let why =
                b"too few voters that run and have a state would remain: repair or start the others first";
            // A rejected state may wait for an operator. Any other is repaired in a moment.
            let is_lasting = !paxos.digests.standing.quarantined.is_empty();
            let status = if is_lasting { Status::Malformed } else { Status::Overloaded };
            return waiter(command).respond(status, paxos.leader, why, turn.out);
        }
        return at_leader(command, paxos, turn.out, |leader, acceptor, versions| {
            change_members(leader, acceptor, versions, turn.now, change)
        });
    }
    let mut status = Status::Done;
    match Control::parse(&command.bytes) {
        Some(Control::Snapshot) => snapshots.request_newest(applied),
        Some(Control::Transfer(to)) => status = transfer(paxos, turn, to),
        Some(Control::Drain) => {
            paxos.steering.drained_since.get_or_insert(turn.now.monotonic);
            // A pre-vote in progress could make this node the leader right after it was drained.
            paxos.cancel_pre_vote(turn);
            // Any successor will do now, and the one that an earlier command named may be down.
            stop_seeking(paxos);
            // The node is drained even if it has nothing to hand over, or is doing that already.
            transfer(paxos, turn, None);
        }
        Some(Control::Undrain) => {
            if paxos.steering.drained_since.take().is_some() {
                stop_seeking(paxos);
            }
        }
        Some(Control::Priority(priority)) => paxos.steering.set_priority(priority),
        Some(Control::Upgrade { force }) => {
            return at_leader(command, paxos, turn.out, |leader, acceptor, versions| {
                leader.upgrade(acceptor, versions, turn.now, force)
            });
        }
        None => status = Status::Malformed,
    }
    waiter(command).respond(status, paxos.leader, &applied.0.to_le_bytes(), turn.out);
}

/// Whether a healthy voter is to go although the next majority would need one without a state (I55). That responds like
/// any other, but cannot lead, and votes only until its log is full.
fn removes_needed_state(paxos: &Paxos, now: Now, change: &MemberChange) -> bool {
    let (&MemberChange::Remove(node), Role::Leader(leader)) = (change, &paxos.role) else { return false };
    let voters = paxos.acceptor.members.voters;
    let (stateless, silent) = (paxos.digests.stateless.and(voters), leader.silent(&paxos.acceptor, now));
    let healthy = PeerSet(voters.0 & !stateless.0 & !silent.0);
    !stateless.is_empty() && healthy.contains(node) && healthy.len() <= voters.without(node).majority()
}

fn change_members(
    leader: &mut Leader,
    acceptor: &Acceptor,
    versions: &Versions,
    now: Now,
    change: MemberChange,
) -> Result<(), ChangeRefused> {
    // An older build refuses the stop-sign, and without a quorum for it nothing more could be decided (I38).
    if versions.usable() < WITH_STOP_SIGNS {
        return Err(if leader.has_caught_up(acceptor) {
            ChangeRefused::OldVersion
        } else {
            ChangeRefused::Busy
        });
    }
    leader.change_members(acceptor, now, acceptor.members.changed(change)?)
}

/// Starts a change that only the leader can make, and responds with the reason if it is refused.
fn at_leader(
    command: &ControlCommand,
    paxos: &mut Paxos,
    out: &mut Outbox,
    start: impl FnOnce(&mut Leader, &Acceptor, &Versions) -> Result<(), ChangeRefused>,
) {
    let Role::Leader(leader) = &mut paxos.role else {
        return waiter(command).respond(Status::NotLeader, paxos.leader, &[], out);
    };
    let refused = start(leader, &paxos.acceptor, &paxos.versions).err();
    let status = match refused {
        None => Status::Done,
        Some(ChangeRefused::Busy) => Status::Overloaded,
        Some(_) => Status::Malformed,
    };
    let reason = refused.map(|why| why.to_string()).unwrap_or_default();
    waiter(command).respond(status, paxos.leader, reason.as_bytes(), out);
}

fn stop_seeking(paxos: &mut Paxos) {
    if let Role::Leader(leader) = &mut paxos.role {
        leader.stop_seeking();
    }
}

fn transfer(paxos: &mut Paxos, turn: &mut Turn<'_>, to: Option<NodeId>) -> Status {
    let acceptor = &paxos.acceptor;
    let (me, config) = (acceptor.me, &acceptor.config);
    let nominees = to.map_or(config.peers(me), PeerSet::one).and(config.voters);
    match &mut paxos.role {
        _ if nominees.is_empty() => Status::Malformed,
        Role::Leader(leader) if leader.is_transferring() => Status::Overloaded,
        Role::Leader(_) if to == Some(me) => Status::Done,
        Role::Leader(leader) => {
            leader.seek_successor(acceptor, turn, nominees);
            Status::Done
        }
        _ => Status::NotLeader,
    }
}
