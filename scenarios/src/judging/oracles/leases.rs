//! I36, leases do not overlap: no leader relies on its lease after a successor was elected. The history shows such a
//! read only if the successor has also acknowledged a write to the same key by then, which is far less likely.

use super::{By, Oracle, ProtocolStep, Verdict, broken};
use seedfast_core::paxos::Ballot;
use seedfast_sim::{Fault, Schedule};

/// The highest ballot that was elected.
pub struct ExclusiveLeases(Ballot);

impl ExclusiveLeases {
    /// Returns the oracle, unless a turn can be observed long after the time that its clock shows. The history alone
    /// is judged then.
    pub fn of(schedule: &Schedule) -> Option<Self> {
        let is_late = |fault: &Fault| {
            matches!(fault, Fault::Pause { sampled: true, .. } | Fault::Slow { .. } | Fault::Freeze { .. })
        };
        (!schedule.faults.iter().any(|timed| is_late(&timed.fault))).then_some(ExclusiveLeases(Ballot::ZERO))
    }
}

impl Oracle for ExclusiveLeases {
    fn see(&mut self, by: By, step: &ProtocolStep<'_>) -> Verdict {
        match *step {
            ProtocolStep::Leader { ballot } => self.0 = self.0.max(ballot),
            ProtocolStep::Ask { ballot, round: 0, .. } if ballot < self.0 => {
                return broken(
                    "I36",
                    format!("{} relies on the lease of {ballot} after {} was elected", by.node, self.0),
                );
            }
            _ => {}
        }
        Ok(())
    }
}
