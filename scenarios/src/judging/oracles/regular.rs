//! I32, equal snapshots: in a run without faults every replica takes a snapshot at each slot that is a multiple of
//! `Config::snapshot_slots`.
//!
//! Replicas write the same bytes only if they take their snapshots at the same slots, and only then can a transfer go
//! on at another peer when its source fails. A transfer that begins anew succeeds as well, so that no fault reveals
//! replicas that disagree about the slots.
//!
//! Late messages alone can leave a replica behind a peer's trimmed log. It then fetches a snapshot, and neither it nor
//! its source takes another one meanwhile.

use super::{By, Oracle, ProtocolStep, Verdict, broken};
use seedfast_core::paxos::{Config, Slot};
use seedfast_sim::{Fault, Schedule};

/// Number of snapshots in a row that a replica may take late although it was writing no other one. An update of the
/// journal's metadata may be in flight when one is due, or a stale request may begin a transfer that no step shows.
const TOLERATED: u32 = 1;

#[derive(Clone, Debug, Default)]
struct NodeSnapshots {
    /// The slots at which a snapshot was due since the last one was reported.
    due: Vec<Slot>,
    /// Number of snapshots in a row that were taken late.
    late: u32,
    /// The first slot that is not applied.
    applied: Slot,
    /// Whether a transfer may have delayed the next snapshot.
    is_excused: bool,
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
            ProtocolStep::Apply { slot, .. } => {
                node.applied = slot.next();
                if (self.first_slot + node.applied.0).is_multiple_of(self.every) {
                    node.due.push(node.applied);
                }
            }
            ProtocolStep::Snapshot { slot, .. } => {
                // Whatever was due at a higher slot was due while this one was being written.
                let (taken, is_late) = (node.due.contains(&slot), node.due.iter().any(|due| *due < slot));
                node.due.clear();
                let is_excused = std::mem::take(&mut node.is_excused);
                node.late = if taken || is_excused { 0 } else { node.late + u32::from(is_late) };
                if node.late > TOLERATED {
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
            ProtocolStep::Install { slot, .. } => {
                *node = NodeSnapshots { applied: slot, ..Default::default() }
            }
            ProtocolStep::Trim { below } if self.nodes.iter().any(|peer| peer.applied < below) => {
                self.nodes.iter_mut().for_each(|node| node.is_excused = true);
            }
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
    fn snapshots_may_be_late_in_a_row_only_while_a_peer_is_behind_the_log() {
        let story = |below| {
            let mut story = applied(9);
            story.splice(7..7, [at(0).apply(0, 7, 1, &[]), at(1).snapshot(7, 1), at(1).trim(below)]);
            story.push(at(1).snapshot(9, 1));
            story
        };
        assert_holds(&mut oracle(), &story(2));
        assert_breaks(&mut oracle(), "I32", &story(1));
    }
}
