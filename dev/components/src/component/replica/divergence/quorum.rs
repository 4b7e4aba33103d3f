//! Neither a repair nor an operator's command takes the state of a majority (I55).

use super::super::{CaseVerdict, EdgeDraws};
use super::QUORUM;
use super::damage::flip;
use super::group::{DivergingGroup, MOMENT};
use seedfast_core::client::Status;
use seedfast_core::paxos::wire::kind;
use seedfast_core::random::Random;
use seedfast_core::{NodeId, PeerSet};

/// Damages the memory of replica 0, and loses all offers, so that it stays without a state.
pub(super) fn lose_state(group: &mut DivergingGroup<'_>) -> CaseVerdict {
    group.lose(|_, _, kind| kind == kind::SNAPSHOT);
    flip(group)?;
    group.control(0, "snapshot")?;
    group.until("a snapshot finds the damage", |group| group.members[0].is_quarantined())?;
    group.invariant = QUORUM;
    group.run(MOMENT)
}

/// An operator names a source that is down, or would leave most voters without a state.
pub(in super::super) fn adoptions(random: &mut Random) -> CaseVerdict {
    let group = &mut DivergingGroup::new(random, 3)?;
    group.invariant = QUORUM;
    let (choices, most, what) = match group.random.below(5) {
        0 => {
            group.members[2].is_up = false;
            (&[(0, 2)][..], 0, "a source that is down is refused")
        }
        1 => (&[(0, 1), (1, 0)][..], 1, "two replicas do not adopt each other"),
        2 => (&[(0, 2), (1, 2)][..], 1, "two commands at once leave a majority"),
        3 => {
            group.lose(|from, to, _| from != 2 && to != 2);
            (&[(0, 2), (1, 2)][..], 1, "two replicas that reach only their source leave a majority")
        }
        _ => {
            lose_state(group)?;
            (&[(1, 2)][..], 0, "a command leaves a majority beside a damaged replica")
        }
    };
    let accepted = group.try_to_adopt(choices)?;
    group.expect(accepted <= most, what)?;
    group.heal()
}

/// A leader is not removed while the others are damaged or down. Its report of them ends with the repair.
pub(in super::super) fn removals(random: &mut Random) -> CaseVerdict {
    let size = random.pick(&[2, 3, 4]);
    let group = &mut DivergingGroup::new(random, size)?;
    group.lead(1)?;
    lose_state(group)?;
    if size == 4 {
        group.members[3].is_up = false;
        group.run(4 * MOMENT)?;
    }
    let stateless = |group: &DivergingGroup<'_>| group.members[1].replica.stateless_peers();
    group.expect(stateless(group) == PeerSet::one(NodeId(0)), "a peer without a state is reported")?;
    let status = group.control(1, "remove 1")?;
    group.expect(status != Some(Status::Done), "a state that the majority needs is not removed")?;
    group.heal()?;
    group.until("a repaired peer is not reported", |group| stateless(group).is_empty())
}

/// Writes go on although the majority needs a replica that is repaired again and again.
pub(in super::super) fn repeated_repairs(random: &mut Random) -> CaseVerdict {
    let group = &mut DivergingGroup::new(random, 3)?;
    group.invariant = QUORUM;
    group.lead(1)?;
    for is_last in [false, true] {
        group.diverge(&[0])?;
        group.reconnect();
        group.until("a replica is outvoted", |group| group.members[0].is_quarantined())?;
        group.members[2].is_up = !is_last;
        group.heal()?;
    }
    group.set(b"later", b"")
}
