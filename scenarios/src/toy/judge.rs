//! The judge of the toy consensus. It checks T1, T2 and T3 after every turn.

use super::node::{CAST, DECIDED, ToyNode, ToyState, ToyValue};
use super::{NODES, QUORUM, SendTiming};
use seedfast_core::{Geometry, NodeId, ObservationKind, Process};
use seedfast_sim::{Scene, SceneOptions, SceneReport, Seen, Violation};
use std::collections::BTreeMap;

/// Checks every vote and every decision as it is made.
///
/// A vote that a node announces during a turn is only a claim. It counts once some node holds it in its state at the
/// end of a turn, as its own vote or as a received one. If a crash cuts off the turn before any node could receive the
/// vote, the vote does not bind its node.
pub(super) struct ToyJudge {
    timing: SendTiming,
    /// The values for which each node announced a vote.
    claimed: [[bool; 2]; NODES],
    /// The first vote of each node, over all its incarnations, that any node held in its state.
    cast: [Option<ToyValue>; NODES],
    /// The first decision and the node that made it.
    decided: Option<(NodeId, ToyValue)>,
    casts: u64,
    decisions: u64,
}

impl ToyJudge {
    pub(super) fn new(timing: SendTiming) -> Self {
        let (claimed, cast) = ([[false; 2]; NODES], [None; NODES]);
        ToyJudge { timing, claimed, cast, decided: None, casts: 0, decisions: 0 }
    }

    /// Checks T3 for one vote of `voter` in the state of `witness`.
    fn same_vote(&mut self, witness: NodeId, voter: usize, vote: ToyValue) -> Result<(), Violation> {
        if !self.claimed[voter][usize::from(vote.0)] {
            let what = format!("{witness} holds a vote of n{voter} for {}, which it never cast", vote.0);
            return broken("T3", what);
        }
        let first = *self.cast[voter].get_or_insert(vote);
        if first == vote {
            return Ok(());
        }
        let what = if usize::from(witness.0) == voter {
            format!("{witness} voted for {} and then for {}", first.0, vote.0)
        } else {
            format!("n{voter} voted for {}, and {witness} holds a vote of it for {}", first.0, vote.0)
        };
        broken("T3", what)
    }

    /// Checks T1 and T2 for one decision.
    fn decision(&mut self, node: NodeId, value: ToyValue) -> Result<(), Violation> {
        let (first, agreed) = *self.decided.get_or_insert((node, value));
        if agreed != value {
            return broken("T1", format!("{first} decided {}, and {node} decided {}", agreed.0, value.0));
        }
        let votes = self.claimed.iter().filter(|claimed| claimed[usize::from(value.0)]).count();
        if votes < QUORUM {
            return broken(
                "T2",
                format!("{node} decided {}, for which {votes} of {NODES} nodes voted", value.0),
            );
        }
        Ok(())
    }

    fn check(&mut self, node: NodeId, state: &ToyState) -> Result<(), Violation> {
        for (voter, vote) in state.votes.iter().enumerate() {
            if let Some(vote) = vote {
                self.same_vote(node, voter, *vote)?;
            }
        }
        state.decided.map_or(Ok(()), |value| self.decision(node, value))
    }
}

fn broken(invariant: &str, what: String) -> Result<(), Violation> {
    Err(Violation { invariant: invariant.into(), what })
}

impl Scene for ToyJudge {
    fn process(&mut self, node: NodeId) -> Box<dyn Process> {
        Box::new(ToyNode::new(node, self.timing))
    }

    fn devices(&mut self, _node: NodeId) -> Vec<(Geometry, Vec<(u64, Vec<u8>)>)> {
        vec![(Geometry::disk(4096), Vec::new())]
    }

    fn observe(&mut self, seen: Seen<'_>) -> Result<(), Violation> {
        let &[value @ 0..=1] = seen.bytes else { return Ok(()) };
        match seen.kind {
            CAST => {
                self.casts += 1;
                self.claimed[usize::from(seen.node.0)][usize::from(value)] = true;
                Ok(())
            }
            DECIDED => {
                self.decisions += 1;
                self.decision(seen.node, ToyValue(value))
            }
            _ => Ok(()),
        }
    }

    fn after_turn(&mut self, node: NodeId, process: &dyn Process) -> Result<(), Violation> {
        self.check(node, &ToyState::from_bits(process.signature()))
    }

    fn effects(&self) -> BTreeMap<&'static str, u64> {
        BTreeMap::from([("toy-votes", self.casts), ("toy-decisions", self.decisions)])
    }

    fn options(&self) -> SceneOptions {
        SceneOptions { checks_every_turn: true, ..SceneOptions::default() }
    }

    fn report(&mut self) -> Option<&mut dyn SceneReport> {
        Some(self)
    }
}

impl SceneReport for ToyJudge {
    fn describe_step(&self, kind: ObservationKind, bytes: &[u8]) -> Option<String> {
        match (kind, bytes) {
            (CAST, [value]) => Some(format!("votes for {value}")),
            (DECIDED, [value]) => Some(format!("decides {value}")),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_core::{Incarnation, Instant, ObservationKind};
    use seedfast_sim::Devices;

    /// Passes observations and then states of node 0 to the judge, and returns the invariant that was violated.
    fn judged(history: &[(u8, ObservationKind, u8)], states: &[ToyState]) -> Option<String> {
        let mut judge = ToyJudge::new(SendTiming::OnceDurable);
        let seen = |(node, kind, value): &(u8, ObservationKind, u8), judge: &mut ToyJudge| {
            let (at, incarnation) = (Instant::ZERO, Incarnation(1));
            let devices = Devices::default();
            judge.observe(Seen {
                at,
                node: NodeId(*node),
                incarnation,
                kind: *kind,
                bytes: &[*value],
                devices,
            })
        };
        let verdict = history.iter().try_for_each(|event| seen(event, &mut judge));
        let mut check = |state| judge.check(NodeId(0), state);
        verdict
            .and_then(|()| states.iter().try_for_each(&mut check))
            .err()
            .map(|violation| violation.invariant)
    }

    fn state_of(votes: [Option<u8>; NODES], decided: Option<u8>) -> ToyState {
        ToyState { votes: votes.map(|vote| vote.map(ToyValue)), decided: decided.map(ToyValue) }
    }

    #[test]
    fn a_correct_history_passes() {
        let history =
            [(0, CAST, 1), (1, CAST, 0), (2, CAST, 1), (0, CAST, 1), (0, DECIDED, 1), (1, DECIDED, 1)];
        assert_eq!(judged(&history, &[state_of([Some(1), Some(0), Some(1)], Some(1))]), None);
    }

    #[test]
    fn a_vote_that_no_node_received_is_not_binding() {
        let history = [(0, CAST, 1), (0, CAST, 0)];
        assert_eq!(judged(&history, &[state_of([Some(0), None, None], None)]), None);
    }

    #[test]
    fn each_violated_invariant_is_reported() {
        let nothing = state_of([None; NODES], None);
        let votes = [(0, CAST, 1), (1, CAST, 1), (2, CAST, 0)];
        let then = |more: &[(u8, ObservationKind, u8)]| judged(&[&votes[..], more].concat(), &[nothing]);
        assert_eq!(then(&[(0, DECIDED, 1), (2, DECIDED, 0)]).as_deref(), Some("T1"));
        assert_eq!(then(&[(2, DECIDED, 0)]).as_deref(), Some("T2"));
        let twice = [state_of([None, None, Some(0)], None), state_of([None, None, Some(1)], None)];
        assert_eq!(judged(&[(2, CAST, 0), (2, CAST, 1)], &twice).as_deref(), Some("T3"));
        assert_eq!(judged(&[(2, CAST, 0)], &twice).as_deref(), Some("T3"), "a vote that was never cast");
    }

    #[test]
    fn a_decision_in_the_state_is_judged_without_its_observation() {
        let votes = [(0, CAST, 1), (1, CAST, 1), (2, CAST, 0), (1, DECIDED, 1)];
        let other = state_of([None; NODES], Some(0));
        assert_eq!(judged(&votes, &[other]).as_deref(), Some("T1"));
        assert_eq!(judged(&votes[1..3], &[other]).as_deref(), Some("T2"));
    }
}
