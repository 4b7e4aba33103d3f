//! Checks the remedies that blame a family of faults, by a run without that family.

use crate::cluster::Cluster;
use crate::cluster::judges::remedies::{DISK_ERRORS, POWER_LOSSES};
use crate::job::messages::JobRequest;
use seedfast_campaign::{extra_run, is_same_kind};
use seedfast_sim::deviation::CrashSeverity;
use seedfast_sim::explanation::Explanation;
use seedfast_sim::strike::{FileFault, StrikeEffect};
use seedfast_sim::{Fault, FaultDescription, Loss, NoTrace, NodeOutage, Plan, ProgramFault};

fn is_disk_error(fault: &Fault) -> bool {
    match fault {
        Fault::FailSync { .. }
        | Fault::FailWrite { .. }
        | Fault::DiskFull { .. }
        | Fault::Unreadable { .. } => true,
        Fault::Strike(strike) => {
            matches!(strike.effect, StrikeEffect::File { fault: FileFault::FailedSync(_), .. })
                || FaultDescription::of(fault).outage == Some(NodeOutage::Failing)
                || strike.effect.parts().iter().any(is_disk_error)
        }
        _ => false,
    }
}

/// Turns a power loss into a kill at the same moment.
fn keep_power(fault: &mut Fault) {
    if let Some(rule) = fault.triggers_mut() {
        return rule.limits.iter_mut().for_each(keep_power);
    }
    match fault {
        Fault::Crash { loss, .. } => *loss = Loss::Process,
        Fault::Program { fault: ProgramFault::CrashInWrite(crash), .. } => crash.loss = Loss::Process,
        Fault::Program { fault: ProgramFault::CrashAtPoint { severity, .. }, .. } => {
            *severity = CrashSeverity::Process
        }
        Fault::Strike(strike) if strike.effect.is_group() => {
            let mut parts = strike.effect.parts();
            parts.iter_mut().for_each(keep_power);
            strike.effect = StrikeEffect::Faults(parts);
        }
        _ => {}
    }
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
