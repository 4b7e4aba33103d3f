//! Changes of the members. The last value of a configuration is a stop-sign that names the next one (Lamport, Malkhi
//! and Zhou, "Stoppable Paxos", 2008). This file is about entering that one; `leader/closing.rs` proposes stop-signs,
//! and `Candidate::respect_stop_sign` makes sure that no value is decided above one (C1).
//!
//! Each configuration elects its own leaders, and frames and votes carry its number, so its quorums need not intersect
//! those of any other. Only decided values and snapshots pass between configurations.

use super::Slot;
use super::members::Members;
use super::observe::{Observation, observe};
use super::protocol::Paxos;
use super::turn::Turn;
use super::wire::{CatchUp, Heartbeat, HeartbeatReply, Learn, Message};
use crate::buffer::Buffer;
use crate::id::{NodeId, PeerSet};
use crate::outbox::Outbox;
use crate::output::Output;
use crate::requires;
use alloc::vec::Vec;

impl Paxos {
    /// Enters the configuration that the decided prefix has reached.
    ///
    /// This need not be durable. After a restart in the previous configuration, this node can only help to decide the
    /// same stop-sign again, and `Acceptor::vote` protects its later votes.
    pub(crate) fn enter(&mut self, turn: &mut Turn<'_>, next: Members) {
        let (acceptor, me, previous_leader) = (&self.acceptor, self.acceptor.me, self.leader);
        if !acceptor.is_later(&next) {
            // The metadata of a small device has no room for the addresses, which arrive with the snapshot then.
            if (next.cluster, next.epoch) == (acceptor.members.cluster, acceptor.members.epoch) {
                connect(&next, turn.out);
                self.acceptor.set_members(next);
            }
            return;
        }
        requires!("C1", next.first <= acceptor.log.decided(), "configuration {} is not decided", next.epoch);
        // An election of the previous configuration gives no right to propose in this one, even if it has the same
        // voters: their votes from here on are counted separately.
        self.step_down(turn);
        self.cancel_deferred();
        self.leader = None;
        self.acceptor.set_members(next);
        self.announce_members(turn.out);
        // A leader serves no reads after it has proposed a stop-sign, and earlier leases ended before its election.
        self.grantor.release_all();
        self.election.restart(turn, &self.acceptor);
        let members = &self.acceptor.members;
        turn.out.sometimes(members.retired.contains(me), "member-removed");
        let Some(leader) = previous_leader else { return };
        // Clients wait for one phase 1 and not for an election timeout. If the node that is chosen here fails, the
        // timeouts of the others start an ordinary election.
        let (stays, lowest) = (members.voters.contains(leader), members.voters.iter().next());
        if leader == me {
            // The others cannot vote in the new configuration before they know that the stop-sign is decided, so they
            // get it as if they had asked.
            let request =
                CatchUp { from: Slot(members.first.0.saturating_sub(1)), stateless: false, messages: 1 };
            for peer in members.audience().without(me).iter() {
                self.on_catch_up(turn, peer, request);
            }
        }
        self.steering.expect_leader(turn, &self.acceptor.config);
        if leader == me && self.may_campaign(turn) {
            self.campaign(turn, self.next_ballot());
        } else if !stays && lowest == Some(me) {
            // This node may be catching up with an old change, so it must not disturb a leader.
            self.start_pre_vote(turn);
        }
    }

    /// Reports the configuration to the driver and to the oracles. They start with the first one.
    pub(crate) fn announce_members(&self, out: &mut Outbox) {
        let members = &self.acceptor.members;
        if members.epoch > 0 {
            observe(out, || Observation::Configure(members.into()));
            connect(members, out);
        }
    }

    /// Processes a message about ballots or votes of another configuration. It counts for nothing here, but shows which
    /// of the two nodes has to catch up. That is also how a removed node learns of its removal.
    pub(crate) fn on_other_epoch(&mut self, turn: &mut Turn<'_>, from: NodeId, epoch: u32) {
        let decided = self.acceptor.log.decided();
        turn.out.sometimes(true, "message-of-other-configuration");
        if epoch > self.acceptor.members.epoch {
            // The sender has decided a stop-sign that this node lacks, so it has at least one more slot.
            self.note_commit(turn, from, decided.next());
        } else {
            let hint = Message::Learn(Learn { decided, entries: Vec::new() });
            self.acceptor.send(PeerSet::one(from), &hint, turn.out);
        }
    }

    /// Replies to a heartbeat if this node is the learner and may become a voter: it has learned within one election
    /// timeout everything that was decided when that time began (Ongaro, section 4.2.1). Under load it never has
    /// everything, and a quorum that needs a slower node would hold up clients.
    pub(crate) fn report_progress(&mut self, turn: &mut Turn<'_>, from: NodeId, heartbeat: Heartbeat) {
        let (acceptor, now) = (&self.acceptor, turn.now.monotonic);
        if acceptor.members.learner != Some(acceptor.me) || acceptor.amnesiac || !acceptor.has_state {
            return;
        }
        let Heartbeat { ballot, round, commit } = heartbeat;
        if self.repair.goal.1 <= now {
            self.repair.goal = (commit, now + acceptor.config.election_max);
        }
        let is_stalled = turn.storage.is_stalled(turn.now, acceptor.config.election_max);
        if acceptor.log.decided() >= self.repair.goal.0 && !is_stalled {
            acceptor.send(
                PeerSet::one(from),
                &Message::HeartbeatReply(HeartbeatReply { ballot, round }),
                turn.out,
            );
        }
    }
}

/// Passes the addresses of added nodes to the transport, and closes the connections to removed ones.
fn connect(members: &Members, out: &mut Outbox) {
    for node in members.retired.iter().filter(|node| members.leaving != Some(*node)) {
        out.push(Output::Peer { node, address: None });
    }
    for (node, address) in &members.addresses {
        out.push(Output::Peer { node: *node, address: Some(Buffer::copy_from(address.as_bytes())) });
    }
}
