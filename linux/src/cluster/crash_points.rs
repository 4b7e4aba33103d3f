//! What `seedfast explore` enumerates for programs: a crash at every call of a server that changes or syncs a file.
//!
//! The world can crash a node only between outputs, and most of these calls have none. So each kernel numbers them
//! itself (`kernel/crash_points.rs`), and a schedule names a number.

use crate::cluster::Cluster;
use crate::kernel::ProgramRole;
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_sim::deviation::CrashSeverity;
use seedfast_sim::scope::ExplorationScope;
use seedfast_sim::{Fault, Plan, Target, Timed};
use std::collections::BTreeMap;

/// The command that makes the kernels offer their crash points in the trace.
const OFFER: &str = "offer crash points";
/// The command that is a crash point itself. No call follows a program's last change, which may be the unsynced one.
pub(crate) const LAST_POINT: &str = "last crash point";
const AT_POINT: &str = " at point ";

/// The crashes that a plan places at crash points.
#[derive(Default)]
pub(crate) struct CrashPointPlan {
    pub(crate) offers: bool,
    /// By node and point. The points of a node are numbered from 1 through all starts of its program.
    pub(crate) crashes: BTreeMap<(u8, u64), CrashSeverity>,
}

impl CrashPointPlan {
    pub(crate) fn of(plan: &Plan) -> Result<Self, String> {
        let mut found = CrashPointPlan::default();
        for timed in plan.schedule.faults.iter().filter(|timed| is_read_by_kernels(timed)) {
            if *timed == command(0, 0, OFFER) {
                found.offers = true;
                continue;
            }
            let (place, severity) = parse(timed).filter(|((node, _), _)| *node < plan.schedule.nodes).ok_or_else(|| {
                format!("cannot {}: write `crash|power|tear at point N`, at time 0 and for a node that exists", timed.fault)
            })?;
            found.crashes.insert(place, severity);
        }
        Ok(found)
    }
}

fn parse(timed: &Timed) -> Option<((u8, u64), CrashSeverity)> {
    let Timed { at: 0, fault: Fault::Control { target: Target::Node(node), command } } = timed else {
        return None;
    };
    let (severity, point) = command.split(" # ").next()?.split_once(AT_POINT)?;
    Some(((*node, point.parse().ok().filter(|point| *point > 0)?), CrashSeverity::named(severity)?))
}

/// Returns the command for a crash. The remark is for readers.
pub(crate) fn crash_command(severity: CrashSeverity, point: u64, host: &str) -> String {
    format!("{}{AT_POINT}{point} # {host} loses {severity} at its crash point {point}", severity.name())
}

/// Whether the kernels read this fault from the plan. As an input it would cause a turn, and so change the run.
pub(crate) fn is_read_by_kernels(timed: &Timed) -> bool {
    let Fault::Control { command, .. } = &timed.fault else { return false };
    command == OFFER
        || command.split(' ').next().and_then(CrashSeverity::named).is_some() && command.contains(AT_POINT)
}

fn command(at: u64, node: u8, text: &str) -> Timed {
    Timed { at, fault: Fault::Control { target: Target::Node(node), command: text.to_owned() } }
}

impl Cluster {
    /// Returns the scope around a plan, whose drawn signals and kills it leaves out too.
    pub(crate) fn scope_of(&self, plan: Plan) -> ExplorationScope {
        let mut scope = ExplorationScope::without_faults(plan);
        // A kernel has one timer for all deadlines, so that an early one would only be a jump of the clock.
        let families = self.families.iter().filter(|family| **family != FaultFamily::Clocks);
        scope.kinds = families.flat_map(FaultFamily::deviations).copied().collect();
        scope.request_for_offers = Some(command(0, 0, OFFER));
        if self.crashes.spares_first_start {
            scope.window.start = self.times.warm_up.as_nanos().try_into().unwrap_or(u64::MAX);
        }
        let servers =
            self.nodes().zip(0..u8::MAX).filter(|((program, _), _)| program.role == ProgramRole::Server);
        let last = scope.window.end.saturating_sub(1);
        let faults = &mut scope.plan.schedule.faults;
        faults.retain(|timed| timed.fault == Fault::Heal);
        faults.splice(0..0, servers.map(|(_, node)| command(last, node, LAST_POINT)));
        scope
    }
}
