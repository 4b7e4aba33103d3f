//! Numbers the crash points of a server, offers them to an exploration, and crashes at those that the plan names.

use super::{CallResult, Kernel, ProgramRole};
use crate::kernel::settings::crashes::crash_command;
use seedfast_boundary::ObservationKind;
use seedfast_sim::deviation::CrashSeverity;
use seedfast_sim::scope::OFFERED_CRASH;

/// The state of a node's crash points, which outlasts its crashes.
#[derive(Default)]
pub(super) struct CrashPoints {
    passed: u64,
    /// Whether the power loss that is happening now leaves no unsynced change.
    pub(super) loses_everything: bool,
}

impl Kernel {
    pub(super) fn pass_crash_point(&mut self) -> CallResult<()> {
        if self.setup.role != ProgramRole::Server || self.cluster.is_healed.get() {
            return Ok(());
        }
        self.crash_points.passed += 1;
        let (node, point) = (self.setup.node, self.crash_points.passed);
        if let Some(&severity) = self.cluster.files.crash_points.crashes.get(&(node, point)) {
            self.crash_points.loses_everything = severity == CrashSeverity::Power;
            return Err(self.crash_in_call(severity.loss()));
        }
        if self.cluster.files.crash_points.offers {
            for &severity in CrashSeverity::ALL {
                let command = crash_command(severity, point, &self.cluster.names[usize::from(node)]);
                // No judge receives a probe, so the run is the same without it.
                self.out.observe(ObservationKind::PROBE, |to| {
                    to.extend(OFFERED_CRASH.bytes().chain(command.bytes()))
                });
            }
        }
        Ok(())
    }
}
