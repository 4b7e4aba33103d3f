//! C1, configurations chain: each begins at the slot after the stop-sign that its predecessor decided, and only its own
//! voters promise, vote and decide in it.
//!
//! A configuration is an instance of Paxos of its own. Each therefore has its own oracles for I6, I8 and I10, which see
//! only the steps under its ballots.

use super::majority::Majority;
use super::phase_one::PhaseOne;
use super::promises::TruthfulPromises;
use super::remote_votes::RemoteVotes;
use super::{By, Oracle, ProtocolStep, Verdict, broken};
use seedfast_core::PeerSet;
use seedfast_core::paxos::observe::MembersSeen;
use seedfast_core::paxos::{Ballot, Slot, ValueId};
use seedfast_sim::BTreeMap;

struct ConfigurationOracles {
    members: MembersSeen,
    promises: TruthfulPromises,
    phase_one: PhaseOne,
    majority: Majority,
    remote_votes: RemoteVotes,
}

/// The decided configurations of one group.
pub struct Configurations {
    chain: Vec<ConfigurationOracles>,
    /// The configuration that each node is in.
    nodes: Vec<usize>,
    /// The configuration of each ballot that was prepared.
    ballots: BTreeMap<Ballot, usize>,
    /// The configuration that each proposed stop-sign names.
    stop_signs: BTreeMap<ValueId, MembersSeen>,
    /// The slot of the stop-sign that each ballot has proposed.
    stopped: BTreeMap<Ballot, Slot>,
    /// The slot after the highest decided one.
    end: Slot,
}

impl Configurations {
    /// Creates the oracle for `nodes` nodes, of which `voters` are the first configuration.
    pub fn new(nodes: usize, voters: PeerSet) -> Self {
        let mut all = Configurations {
            chain: Vec::new(),
            nodes: vec![0; nodes],
            ballots: BTreeMap::new(),
            stop_signs: BTreeMap::new(),
            stopped: BTreeMap::new(),
            end: Slot(0),
        };
        all.push(MembersSeen { epoch: 0, first: Slot(0), voters, all: voters }, TruthfulPromises::new(nodes));
        all
    }

    /// The last configuration that was decided.
    pub fn latest(&self) -> MembersSeen {
        self.chain[self.chain.len() - 1].members
    }

    /// Returns the voters of each earlier configuration that no `intact` one of them has left. These may not be able to
    /// learn that its stop-sign is decided.
    pub(super) fn unfinished(&self, intact: PeerSet) -> Vec<PeerSet> {
        let has_left = |members: &MembersSeen| {
            members
                .voters
                .and(intact)
                .iter()
                .any(|node| self.nodes[usize::from(node.0)] > members.epoch as usize)
        };
        let earlier = self.chain.iter().rev().skip(1).map(|oracles| oracles.members);
        earlier.filter(|members| !has_left(members)).map(|members| members.voters).collect()
    }

    fn push(&mut self, members: MembersSeen, promises: TruthfulPromises) {
        let (phase_one, majority) = (PhaseOne::new(members.voters), Majority::new(members.voters.len()));
        self.chain.push(ConfigurationOracles {
            members,
            promises,
            phase_one,
            majority,
            remote_votes: RemoteVotes::default(),
        });
    }

    fn epoch_of(&self, ballot: Ballot) -> usize {
        if self.chain.len() == 1 { 0 } else { self.ballots.get(&ballot).copied().unwrap_or(0) }
    }

    /// Returns the oracles of the configuration that `ballot` belongs to, in which the node must be a voter.
    fn under(
        &mut self,
        by: By,
        ballot: Ballot,
    ) -> Result<&mut ConfigurationOracles, seedfast_sim::Violation> {
        let epoch = self.epoch_of(ballot);
        if !self.chain[epoch].members.voters.contains(by.node) {
            broken(
                "C1",
                format!("{} acts under {ballot}, but is no voter of its configuration {epoch}", by.node),
            )?;
        }
        Ok(&mut self.chain[epoch])
    }

    fn proposed(&mut self, by: By, ballot: Ballot, slot: Slot, value: ValueId) -> Verdict {
        let first = self.under(by, ballot)?.members.first;
        if slot < first || self.stopped.get(&ballot).is_some_and(|stop| slot > *stop) {
            return broken(
                "C1",
                format!("{} proposed slot {slot}, outside the configuration of {ballot}", by.node),
            );
        }
        if self.stop_signs.contains_key(&value) {
            self.stopped.insert(ballot, slot);
        }
        Ok(())
    }

    fn decided(&mut self, slot: Slot, value: ValueId) -> Verdict {
        self.end = self.end.max(slot.next());
        let last = self.latest();
        let Some(&next) = self.stop_signs.get(&value).filter(|_| slot >= last.first) else { return Ok(()) };
        let was_member = |node| self.chain.iter().any(|earlier| earlier.members.all.contains(node));
        let wrong = if self.end > slot.next() {
            "a later slot was decided before it"
        } else if (next.epoch, next.first) != (last.epoch + 1, slot.next()) {
            "it does not follow the last configuration"
        } else if next.voters.and(last.all) != next.voters {
            "a new voter was no learner before"
        } else if next.all.iter().any(|node| !last.all.contains(node) && was_member(node)) {
            "a removed node is a member again"
        } else if last.all != last.voters && next.all != next.voters {
            "another change began before the learner was promoted or removed"
        } else {
            let promises = self.chain[last.epoch as usize].promises.end_at(next.first);
            self.push(next, promises);
            return Ok(());
        };
        broken("C1", format!("the stop-sign at slot {slot} begins configuration {}, but {wrong}", next.epoch))
    }
}

impl Oracle for Configurations {
    #[inline]
    fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        match *step {
            ProtocolStep::Prepare { ballot, .. } | ProtocolStep::Promise { ballot, .. } => {
                let own = self.nodes[by.index()];
                if *self.ballots.entry(ballot).or_insert(own) != own {
                    return broken(
                        "C1",
                        format!("{} uses {ballot} of another configuration in {own}", by.node),
                    );
                }
                if let ProtocolStep::Promise { votes, .. } = step
                    && let Some(vote) = votes.iter().find(|vote| self.epoch_of(vote.ballot) != own)
                {
                    return broken("C1", format!("{} reports a void vote at slot {}", by.node, vote.slot));
                }
                let oracles = self.under(by, ballot)?;
                oracles.promises.see(by, step)?;
                oracles.remote_votes.see(by, step, |slot| oracles.majority.proven(slot))?;
                oracles.phase_one.see(by, step)
            }
            ProtocolStep::StopSign { value, next } => {
                self.stop_signs.insert(value, next);
                self.chain[self.nodes[by.index()]].phase_one.see(by, step)
            }
            ProtocolStep::Propose { ballot, slot, value, .. } => {
                self.proposed(by, ballot, slot, value)?;
                self.under(by, ballot)?.phase_one.see(by, step)
            }
            ProtocolStep::Accept { vote } => {
                let oracles = self.under(by, vote.ballot)?;
                oracles.promises.see(by, step)?;
                oracles.majority.see(by, step)
            }
            // A node that has left the configuration of the ballot never promises in it again.
            ProtocolStep::RegionClosed { ballot, .. } if self.epoch_of(ballot) == self.nodes[by.index()] => {
                let oracles = &mut self.chain[self.nodes[by.index()]];
                oracles.remote_votes.see(by, step, |slot| oracles.majority.proven(slot))
            }
            ProtocolStep::RemoteVote { voter, vote, .. } => {
                let voter = By { node: voter, ..by };
                let oracles = self.under(voter, vote.ballot)?;
                oracles.remote_votes.see(by, step, |slot| oracles.majority.proven(slot))?;
                oracles.majority.see(voter, &ProtocolStep::Accept { vote })
            }
            ProtocolStep::Decide { slot, value } | ProtocolStep::Apply { slot, value, .. } => {
                let epoch = self.chain.partition_point(|oracles| oracles.members.first <= slot) - 1;
                self.chain[epoch].majority.see(by, step)?;
                self.decided(slot, value)
            }
            ProtocolStep::Configure { members } => {
                let epoch = members.epoch as usize;
                if self.chain.get(epoch).is_none_or(|decided| decided.members != members) {
                    return broken(
                        "C1",
                        format!("{} entered configuration {epoch}, which is not decided", by.node),
                    );
                }
                self.nodes[by.index()] = epoch;
                Ok(())
            }
            ProtocolStep::Restart { .. } | ProtocolStep::Trim { .. } => {
                if matches!(step, ProtocolStep::Restart { .. }) {
                    self.nodes[by.index()] = 0;
                }
                self.chain.iter_mut().try_for_each(|oracles| oracles.promises.see(by, step))
            }
            _ => Ok(()),
        }
    }
}
