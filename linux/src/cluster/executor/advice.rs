//! Checks the remedies that blame a family of faults, by a run without that family.

use crate::cluster::Cluster;
use crate::cluster::judges::remedies::{DISK_ERRORS, POWER_LOSSES};
use crate::job::messages::JobRequest;
use seedfast_campaign::__private::{extra_run, is_same_kind};
use seedfast_sim::__private::DecodedFault;
use seedfast_sim::deviation::CrashSeverity;
use seedfast_sim::explanation::Explanation;
use seedfast_sim::strike::{FileFault, StrikeEffect};
use seedfast_sim::{Fault, Loss, NoTrace, Plan};

fn is_disk_error(fault: &Fault) -> bool {
    match DecodedFault::of(fault) {
        DecodedFault::Plain(
            Fault::FailSync { .. }
            | Fault::FailWrite { .. }
            | Fault::DiskFull { .. }
            | Fault::Unreadable { .. },
        ) => true,
        DecodedFault::Strike(strike) => {
            matches!(strike.effect, StrikeEffect::File { fault: FileFault::FailedSync(_), .. })
                || strike.effect.world_faults().iter().any(is_disk_error)
        }
        _ => false,
    }
}

/// Turns a power loss into a kill at the same moment.
fn keep_power(fault: &mut Fault) {
    let Some(target) = fault.target() else { return };
    let mut decoded = DecodedFault::of(fault);
    match &mut decoded {
        DecodedFault::Plain(Fault::Crash { loss, .. }) => *loss = Loss::Process,
        DecodedFault::CrashInWrite(crash) => crash.loss = Loss::Process,
        DecodedFault::CrashAtPoint { severity, .. } => *severity = CrashSeverity::Process,
        DecodedFault::Strike(strike) => {
            let StrikeEffect::Faults(parts) = &mut strike.effect else { return };
            parts.iter_mut().for_each(keep_power);
        }
        _ => return,
    }
    *fault = decoded.encode(target);
}

fn without(family: &str, plan: &Plan) -> Plan {
    let mut plan = plan.clone();
    if family == DISK_ERRORS {
        plan.schedule.faults.retain(|timed| !is_disk_error(&timed.fault));
    } else {
        plan.schedule.faults.iter_mut().for_each(|timed| keep_power(&mut timed.fault));
    }
    plan
}

impl Cluster {
    /// Removes the remedies whose faults the failure of this diagnostic replay does not need.
    pub(super) fn check_advice(&self, mut request: JobRequest, explanation: &mut Explanation) {
        let original = std::mem::take(&mut request.plan);
        request.wants_trace = false;
        for family in [DISK_ERRORS, POWER_LOSSES] {
            let Some(remedies) = explanation.remedies_by_family.get(family) else { continue };
            request.plan = without(family, &original);
            if request.plan == original {
                continue;
            }
            // A control that cannot run, or in which a trigger still injects such a fault, refutes nothing.
            let response = extra_run(|| self.run_checking_starts(&request, &mut NoTrace));
            if let Some(control) = response.and_then(|response| response.ok()?.explanation)
                && !control.remedies_by_family.contains_key(family)
                && control.failures.iter().any(|other| is_same_kind(&explanation.failures[0], other))
            {
                explanation.remedies.retain(|remedy| !remedies.contains(remedy));
            }
        }
    }
}
