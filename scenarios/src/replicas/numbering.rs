//! Runs replicas with the numbers of an old production cluster, while the simulation numbers nodes and slots from 0.
//!
//! Operators choose the numbers of replicas, from 0 to 63; a cluster that has served for years has high slots and
//! ballots; and a process on a real machine cannot count its incarnations (`crates/runtime/src/runtime/drive.rs`). Schedules,
//! traces and oracles use small dense numbers. `Renumbered` translates between the two, in both directions and only
//! here.

use crate::workload::Workload;
use seedfast_core::client::Response;
use seedfast_core::id::MAX_NODES;
use seedfast_core::paxos::control::Control;
use seedfast_core::paxos::observe::{MembersSeen, Observation, VoteSeen};
use seedfast_core::paxos::{Ballot, MemberChange, Slot};
use seedfast_core::random::{Random, mix};
use seedfast_core::{Incarnation, Input, NodeId, Now, OperationId, Outbox, Output, PeerSet, Process};

/// The numbering of the replicas in one run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Numbering {
    /// The numbers of the replicas, in the order of the world's nodes.
    members: PeerSet,
    /// The first slot of the run.
    first_slot: u64,
    /// The highest round that was used before the run.
    last_round: u64,
    /// Whether each incarnation of a process starts as number 1.
    uncounted: bool,
}

impl Numbering {
    /// Creates the numbering of a run with `nodes` nodes.
    pub fn new(workload: &Workload, nodes: u8) -> Self {
        let count = usize::from(nodes);
        let mut members = PeerSet::EMPTY;
        if workload.node_numbers == 0 {
            members = PeerSet::first(count);
        } else {
            let mut entropy = [0; 32];
            entropy[..8].copy_from_slice(&mix(workload.node_numbers).to_le_bytes());
            let mut random = Random::new(&entropy);
            while members.len() < count {
                members = members.with(NodeId(random.below(MAX_NODES as u64) as u8));
            }
        }
        Numbering {
            members,
            first_slot: workload.first_slot,
            last_round: workload.last_round,
            uncounted: workload.uncounted == 1,
        }
    }

    /// The numbers of all replicas.
    pub fn members(&self) -> PeerSet {
        self.members
    }

    /// The number of the world's node `index`.
    pub fn number(&self, index: NodeId) -> NodeId {
        self.members.iter().nth(index.0.into()).unwrap_or(index)
    }

    /// The world's index of the replica `number`.
    fn index(&self, number: NodeId) -> NodeId {
        NodeId(self.members.and(PeerSet::first(number.0.into())).len() as u8)
    }

    fn indices(&self, numbers: PeerSet) -> PeerSet {
        numbers.iter().map(|number| self.index(number)).collect()
    }

    /// The highest ballot that was promised before the run.
    pub fn last_ballot(&self) -> Ballot {
        match self.last_round {
            0 => Ballot::ZERO,
            round => Ballot::new(round, self.number(NodeId(0))),
        }
    }

    /// Translates a ballot for the oracles; one from before the run becomes [`Ballot::ZERO`].
    fn ballot(&self, ballot: Ballot) -> Ballot {
        match ballot.round().checked_sub(self.last_round) {
            None | Some(0) => Ballot::ZERO,
            Some(round) => Ballot::new(round, self.index(ballot.node())),
        }
    }

    /// Translates a slot for the oracles. One from before the run wraps to a number that they reject.
    fn slot(&self, slot: Slot) -> Slot {
        Slot(slot.0.wrapping_sub(self.first_slot))
    }

    fn vote(&self, vote: VoteSeen) -> VoteSeen {
        VoteSeen { slot: self.slot(vote.slot), ballot: self.ballot(vote.ballot), value: vote.value }
    }

    fn configuration(&self, seen: MembersSeen) -> MembersSeen {
        MembersSeen {
            first: self.slot(seen.first),
            voters: self.indices(seen.voters),
            all: self.indices(seen.all),
            ..seen
        }
    }

    fn votes(&self, votes: Vec<VoteSeen>) -> Vec<VoteSeen> {
        votes.into_iter().map(|vote| self.vote(vote)).collect()
    }

    /// Translates an observation for the oracles. Returns `None` for the snapshot that replaces the time before the
    /// run, because the oracles start from the empty state that it holds.
    fn observation(&self, seen: Observation) -> Option<Observation> {
        let (slot, ballot) = (|slot| self.slot(slot), |ballot| self.ballot(ballot));
        Some(match seen {
            Observation::Snapshot { slot, .. } | Observation::Install { slot, .. }
                if slot.0 == self.first_slot =>
            {
                return None;
            }
            Observation::Prepare { ballot: b, from } => {
                Observation::Prepare { ballot: ballot(b), from: slot(from) }
            }
            Observation::Promise { ballot: b, from, votes } => {
                Observation::Promise { ballot: ballot(b), from: slot(from), votes: self.votes(votes) }
            }
            Observation::Propose { ballot: b, slot: s, value, quorum, commands } => Observation::Propose {
                ballot: ballot(b),
                slot: slot(s),
                value,
                quorum: self.indices(quorum),
                commands,
            },
            Observation::Accept { vote } => Observation::Accept { vote: self.vote(vote) },
            Observation::RemoteVote { voter, grant, vote } => {
                Observation::RemoteVote { voter: self.index(voter), grant, vote: self.vote(vote) }
            }
            Observation::RegionClosed { ballot: b, grant, first, votes } => Observation::RegionClosed {
                ballot: ballot(b),
                grant,
                first: slot(first),
                votes: self.votes(votes),
            },
            Observation::Decide { slot: s, value } => Observation::Decide { slot: slot(s), value },
            Observation::Leader { ballot: b } => Observation::Leader { ballot: ballot(b) },
            Observation::StepDown { ballot: b } => Observation::StepDown { ballot: ballot(b) },
            Observation::Restart { promised, first, votes } => Observation::Restart {
                promised: ballot(promised),
                // A device that replaced a lost one is empty, and begins at slot 0.
                first: Slot(first.0.saturating_sub(self.first_slot)),
                votes: self.votes(votes),
            },
            Observation::Apply { slot: s, value, time, digest, executed } => {
                Observation::Apply { slot: slot(s), value, time, digest, executed }
            }
            Observation::Ask { index, ballot: b, round } => {
                Observation::Ask { index: slot(index), ballot: ballot(b), round }
            }
            Observation::Read { index, ballot: b, round, quorum } => Observation::Read {
                index: slot(index),
                ballot: ballot(b),
                round,
                quorum: self.indices(quorum),
            },
            Observation::Refused { from, why } => Observation::Refused { from: self.index(from), why },
            Observation::Snapshot { slot: s, digest } => Observation::Snapshot { slot: slot(s), digest },
            Observation::Install { slot: s, digest } => Observation::Install { slot: slot(s), digest },
            Observation::Trim { below } => Observation::Trim { below: slot(below) },
            Observation::StopSign(value, next) => Observation::StopSign(value, self.configuration(next)),
            Observation::Configure(members) => Observation::Configure(self.configuration(members)),
            same @ (Observation::Halt { .. } | Observation::Amnesiac | Observation::Durable { .. }) => same,
        })
    }

    /// Whether the replicas use the same numbers as the simulated world.
    fn is_plain(&self) -> bool {
        let Numbering { members, first_slot, last_round, uncounted } = *self;
        members == PeerSet::first(members.len()) && (first_slot, last_round, uncounted) == (0, 0, false)
    }

    /// Wraps `process` so that the simulated world receives its own numbers.
    pub fn translate(self, process: Box<dyn Process>) -> Box<dyn Process> {
        if self.is_plain() {
            return process;
        }
        let incarnation = Incarnation::default();
        Box::new(Renumbered { numbering: self, process, incarnation })
    }
}

/// A replica whose inputs and outputs are translated by a [`Numbering`].
struct Renumbered {
    numbering: Numbering,
    process: Box<dyn Process>,
    /// The incarnation as the simulated world counts it.
    incarnation: Incarnation,
}

impl Renumbered {
    #[deny(clippy::wildcard_enum_match_arm)]
    fn input(&mut self, input: &mut Input) {
        let numbering = &self.numbering;
        match input {
            Input::Start(start) => {
                start.node = numbering.number(start.node);
                self.incarnation = start.incarnation;
                if numbering.uncounted {
                    start.incarnation = Incarnation(1);
                }
            }
            Input::Receive { from, .. } | Input::Writable { peer: from } | Input::Landed { from, .. } => {
                *from = numbering.number(*from);
            }
            Input::QueueRelease(release) => release.peer = numbering.number(release.peer),
            // On a real machine, a process never receives a completion of an earlier incarnation.
            Input::Completed { op, .. } if numbering.uncounted => {
                op.incarnation = Incarnation(u32::from(op.incarnation == self.incarnation));
            }
            Input::Completed { .. }
            | Input::Timer { .. }
            | Input::EndOfBurst
            | Input::Request { .. }
            | Input::Closed { .. } => {}
            Input::Control(command) => {
                if let Some(Control::Transfer(Some(to))) = Control::parse(&command.bytes) {
                    command.bytes = Control::Transfer(Some(numbering.number(to))).encode();
                } else if let Some(change) = MemberChange::parse(&command.bytes) {
                    let number = |node| numbering.number(node);
                    let change = match change {
                        MemberChange::Remove(node) => MemberChange::Remove(number(node)),
                        MemberChange::Add { node, address, replaces } => {
                            MemberChange::Add { node: number(node), address, replaces: replaces.map(number) }
                        }
                    };
                    command.bytes = change.to_string().into_bytes().into();
                }
            }
            _ => unreachable!("the input `{}` has no translation", input.name()),
        }
    }

    /// Translates an output; returns false if it is to be dropped.
    fn output(&self, output: &mut Output, out: &mut Outbox) -> bool {
        let numbering = &self.numbering;
        let named = |op: &mut OperationId| op.incarnation = self.incarnation;
        match output {
            Output::Send { to, .. } => *to = numbering.indices(*to),
            Output::Submit { op, .. } | Output::Read { op, .. } | Output::Revoke { op, .. } => named(op),
            Output::RemoteWrite { op, to, .. } | Output::Grant { op, to, .. } => {
                named(op);
                *to = numbering.index(*to);
            }
            Output::Peer { node, .. } => *node = numbering.index(*node),
            Output::Respond { bytes, .. } => {
                if let Ok(response) = Response::decode(bytes)
                    && let Some(leader) = response.leader
                    && numbering.index(leader) != leader
                {
                    let mut again = out.buffer();
                    Response { leader: Some(numbering.index(leader)), ..response }.encode(&mut again);
                    out.pool().recycle(core::mem::replace(bytes, again.freeze()));
                }
            }
            Output::Observe { kind, bytes } => {
                if let Ok(Some(seen)) = Observation::decode(*kind, bytes) {
                    let Some(seen) = numbering.observation(seen) else { return false };
                    let mut again = out.buffer();
                    seen.encode(&mut again);
                    out.pool().recycle(core::mem::replace(bytes, again.freeze()));
                }
            }
            Output::Timer { .. } | Output::Halt { .. } => {}
        }
        true
    }
}

impl Process for Renumbered {
    fn turn(&mut self, now: Now, mut input: Input, out: &mut Outbox) {
        self.input(&mut input);
        // Where a runtime drives the process, the outbox still holds the outputs of the burst's earlier turns.
        let earlier = out.outputs().len();
        self.process.turn(now, input, out);
        if out.outputs().len() == earlier {
            return;
        }
        let (mut outputs, mut count) = (Vec::new(), 0);
        out.swap(&mut outputs);
        outputs.retain_mut(|output| {
            count += 1;
            count <= earlier || self.output(output, out)
        });
        out.swap(&mut outputs);
    }

    super::forward_queries_to!(process);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::EXAMPLE;
    use seedfast_core::paxos::ValueId;

    #[test]
    fn nodes_have_numbers_up_to_63_in_the_order_of_their_indices() {
        let mut highest = 0;
        for drawn in 0..200 {
            let numbering = Numbering::new(&Workload { node_numbers: drawn, ..EXAMPLE }, 7);
            assert_eq!(numbering.members().len(), 7);
            let numbers: Vec<NodeId> = (0..7).map(|index| numbering.number(NodeId(index))).collect();
            assert!(numbers.is_sorted());
            assert!((0..7).all(|index| numbering.index(numbers[usize::from(index)]) == NodeId(index)));
            highest = highest.max(numbers[6].0);
        }
        assert_eq!(highest, 63);
    }

    #[test]
    fn slots_and_ballots_are_counted_from_the_beginning_of_the_run() {
        let workload = Workload { node_numbers: 3, first_slot: 1 << 32, last_round: 1 << 16, ..EXAMPLE };
        let numbering = Numbering::new(&workload, 3);
        let (last, node) = (numbering.number(NodeId(2)), NodeId(2));
        assert_eq!(numbering.ballot(numbering.last_ballot()), Ballot::ZERO);
        let vote = |slot, ballot| VoteSeen { slot: Slot(slot), ballot, value: ValueId(5) };
        let seen = Observation::Accept { vote: vote((1 << 32) + 7, Ballot::new((1 << 16) + 2, last)) };
        let counted = Observation::Accept { vote: vote(7, Ballot::new(2, node)) };
        assert_eq!(numbering.observation(seen), Some(counted));
    }
}
