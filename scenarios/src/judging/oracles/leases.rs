//! I36, leases do not overlap: no leader relies on its lease after a successor was elected. The history shows such a
//! read only if the successor has also acknowledged a write to the same key by then, which is far less likely.

use super::{By, Oracle, ProtocolStep, Verdict, broken};
use seedfast_core::NodeId;
use seedfast_core::paxos::Ballot;
use seedfast_sim::{BTreeMap, Fault, Schedule};

/// The latest term that began.
#[derive(Default)]
pub struct ExclusiveLeases {
    /// Its configuration and its ballot. Ballots are ordered only within a configuration: a node that lost the decision of
    /// a stop-sign in a restart may be elected in the previous one, where it can only decide that stop-sign again.
    elected: (u32, Ballot),
    /// The configuration that each node is in, unless it is the first.
    epochs: BTreeMap<NodeId, u32>,
}

impl ExclusiveLeases {
    /// Returns the oracle, unless a turn can be observed long after the time that its clock shows. The history alone
    /// is judged then.
    pub fn of(schedule: &Schedule) -> Option<Self> {
        let is_late = |fault: &Fault| {
            matches!(fault, Fault::Pause { sampled: true, .. } | Fault::Slow { .. } | Fault::Freeze { .. })
        };
        (!schedule.has_fault(&is_late)).then(Self::default)
    }
}

impl Oracle for ExclusiveLeases {
    fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        let term = |ballot| (self.epochs.get(&by.node).copied().unwrap_or(0), ballot);
        match *step {
            ProtocolStep::Restart { .. } => _ = self.epochs.remove(&by.node),
            ProtocolStep::Configure { members } => _ = self.epochs.insert(by.node, members.epoch),
            ProtocolStep::Leader { ballot } => self.elected = self.elected.max(term(ballot)),
            ProtocolStep::Ask { ballot, round: 0, .. } if term(ballot) < self.elected => {
                return broken(
                    "I36",
                    format!(
                        "{} relies on the lease of {ballot} after {} was elected",
                        by.node, self.elected.1
                    ),
                );
            }
            _ => {}
        }
        Ok(())
    }
}
