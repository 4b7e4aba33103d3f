//! Numbers the crash points of a server, offers them to an exploration, and crashes at those that the plan names.

use super::{ClusterProgress, ClusterSettings, NodeSetup, ProgramRole};
use seedfast_boundary::{ObservationKind, Outbox};
use seedfast_sim::deviation::CrashSeverity;
use seedfast_sim::{AimedCrash, Loss, ProgramFault, offer_of};

/// The state of a node's crash points, which outlasts its crashes.
#[derive(Default)]
pub(super) struct CrashPoints {
    passed: u64,
    /// Whether the power loss that is happening now leaves no unsynced change.
    loses_everything: bool,
}

/// Counts the changes and the syncs of files. Each method returns the crash that is due instead, if any.
pub(super) struct CrashCounter<'a> {
    pub(super) points: &'a mut CrashPoints,
    /// The crash that awaits the running program.
    pub(super) aimed: &'a mut Option<AimedCrash>,
    pub(super) setup: &'a NodeSetup,
    pub(super) cluster: &'a ClusterSettings,
    pub(super) progress: &'a ClusterProgress,
    pub(super) out: &'a mut Outbox,
}

impl CrashCounter<'_> {
    /// Counts a change that is about to happen.
    pub(super) fn count_change(&mut self) -> Option<Loss> {
        if let Some(loss) = self.pass_point() {
            return Some(loss);
        }
        let crash = self.aimed.as_mut().filter(|_| !self.progress.recovery.is_healed.get())?;
        if crash.changes == 0 {
            return Some(crash.loss);
        }
        crash.changes -= 1;
        None
    }

    /// Counts a sync that has begun. Only for a power loss does that differ from the time after it.
    pub(super) fn count_sync(&mut self) -> Option<Loss> {
        if self.aimed.is_some_and(|crash| crash.loss == Loss::Power) {
            self.count_change()
        } else {
            self.pass_point()
        }
    }

    /// Returns, once, whether the power loss that is happening now leaves no unsynced change.
    pub(super) fn take_total_loss(&mut self) -> bool {
        std::mem::take(&mut self.points.loses_everything)
    }

    pub(super) fn pass_point(&mut self) -> Option<Loss> {
        if self.setup.role != ProgramRole::Server || self.progress.recovery.is_healed.get() {
            return None;
        }
        self.points.passed += 1;
        let (node, point) = (self.setup.node, self.points.passed);
        if let Some(&severity) = self.cluster.files.crash_points.crashes.get(&(node, point)) {
            self.points.loses_everything = severity == CrashSeverity::Power;
            return Some(severity.loss());
        }
        if self.cluster.files.crash_points.offers {
            for &severity in CrashSeverity::ALL {
                let host = &self.cluster.names[usize::from(node)];
                let remark = format!("{host} loses {severity} at its crash point {point}");
                let offer = offer_of(&ProgramFault::CrashAtPoint { severity, point, remark });
                // No judge receives a probe, so the run is the same without it.
                self.out.observe(ObservationKind::PROBE, |to| to.extend(offer.bytes()));
            }
        }
        None
    }
}
