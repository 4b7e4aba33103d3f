//! I32, equal snapshots: in a run without faults every replica takes a snapshot at each slot that is a multiple of
//! `Config::snapshot_slots`.
//!
//! Replicas write the same bytes only if they take their snapshots at the same slots, and only then can a transfer go
//! on at another peer when its source fails. A transfer that begins anew succeeds as well, so that no fault reveals
//! replicas that disagree about the slots.

use super::{By, Oracle, ProtocolStep, Verdict, broken};
use seedfast_core::paxos::{Config, Slot};
use seedfast_sim::{Fault, Schedule};

/// Number of snapshots in a row that a replica may leave out although it was writing no other one. An update of the
/// journal's metadata may be in flight at the moment in which one is due.
const TOLERATED: u32 = 1;

#[derive(Clone, Debug, Default)]
struct NodeSnapshots {
    /// The slots at which a snapshot was due since the last one was reported.
    due: Vec<Slot>,
    /// Number of snapshots in a row that were left out.
    missed: u32,
}

/// The snapshots that each node owes.
#[derive(Clone, Debug)]
pub struct RegularSnapshots {
    every: u64,
    /// The slot that judges see as slot 0. Replicas count their multiples from the true one.
    first_slot: u64,
    nodes: Vec<NodeSnapshots>,
}

impl RegularSnapshots {
    /// Creates the oracle for a run of `schedule`; none if it has faults, because replicas that lag need other
    /// snapshots.
    pub fn of(schedule: &Schedule, config: &Config) -> Option<Self> {
        let is_calm = schedule.faults.iter().all(|timed| timed.fault == Fault::Heal);
        let nodes = vec![NodeSnapshots::default(); usize::from(schedule.nodes)];
        is_calm.then_some(RegularSnapshots { every: config.snapshot_slots, first_slot: 0, nodes })
    }

    /// Allows for a run that begins on [old devices](crate::old_device).
    pub(crate) fn starting_at(self, first_slot: u64) -> Self {
        RegularSnapshots { first_slot, ..self }
    }
}

impl Oracle for RegularSnapshots {
    fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        let node = &mut self.nodes[by.index()];
        match *step {
            ProtocolStep::Apply { slot, .. }
                if (self.first_slot + slot.next().0).is_multiple_of(self.every) =>
            {
                node.due.push(slot.next());
            }
            ProtocolStep::Snapshot { slot, .. } => {
                // Whatever was due at a higher slot was due while this one was being written.
                let (taken, missed) = (node.due.contains(&slot), node.due.iter().filter(|due| **due < slot));
                let missed = missed.count() as u32;
                node.due.clear();
                node.missed = if taken { 0 } else { node.missed + missed };
                if node.missed > TOLERATED {
                    let (node, every) = (by.node, self.every);
                    return broken(
                        "I32",
                        format!(
                            "{node} takes a snapshot at slot {slot}, but took none at the multiples of {every} before \
                             it, as its peers do"
                        ),
                    );
                }
            }
            ProtocolStep::Install { .. } => *node = NodeSnapshots::default(),
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::*;
    use super::*;
    use seedfast_core::{GroupId, PeerSet};

    fn oracle() -> RegularSnapshots {
        let schedule = Schedule { nodes: 2, ..Schedule::default() };
        let config = Config { snapshot_slots: 2, ..Config::new(GroupId(0), PeerSet::first(2)) };
        RegularSnapshots::of(&schedule, &config).expect("there are no faults")
    }

    fn applied(below: u64) -> Vec<Observed> {
        (0..below).map(|slot| at(1).apply(slot, 7, 1, &[])).collect()
    }

    #[test]
    fn snapshots_at_the_same_slots_pass_even_if_one_takes_long() {
        let mut oracle = oracle();
        assert_holds(&mut oracle, &applied(2));
        assert_holds(&mut oracle, &[at(1).snapshot(2, 1)]);
        assert_holds(&mut oracle, &applied(9));
        assert_holds(&mut oracle, &[at(1).snapshot(2, 1), at(1).snapshot(9, 1)]);
    }

    #[test]
    fn multiples_count_from_the_true_first_slot() {
        let mut story = applied(3);
        story.push(at(1).snapshot(3, 1));
        story.extend([at(1).apply(3, 7, 1, &[]), at(1).apply(4, 7, 1, &[]), at(1).snapshot(5, 1)]);
        assert_holds(&mut oracle().starting_at(101), &story);
        assert_breaks(&mut oracle().starting_at(100), "I32", &story);
    }

    #[test]
    fn a_replica_with_other_snapshot_slots_is_caught() {
        let mut story = applied(3);
        story.push(at(1).snapshot(3, 1));
        story.extend([at(1).apply(3, 7, 1, &[]), at(1).apply(4, 7, 1, &[]), at(1).snapshot(5, 1)]);
        assert_breaks(&mut oracle(), "I32", &story);
    }
}
