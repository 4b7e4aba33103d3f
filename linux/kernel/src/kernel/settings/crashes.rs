//! The commands of a schedule that crash a node within a call.

use seedfast_sim::deviation::CrashSeverity;
use seedfast_sim::{Fault, Loss, Plan, Target, Timed};
use std::collections::BTreeMap;
use std::fmt;

const NEXT_START: &str = " in the next start";
/// The command that makes the kernels offer their crash points in the trace.
pub const OFFER: &str = "offer crash points";
/// The command that is a crash point itself. No call follows a program's last change, which may be the unsynced one.
pub const LAST_POINT: &str = "last crash point";
const AT_POINT: &str = " at point ";

/// A command of a schedule, such as `kill after 3` or `power off after 0 in the next start`.
#[derive(Clone, Copy)]
pub struct AimedCrash {
    pub loss: Loss,
    /// The number of changes to files that precede it. For a power loss, syncs count too.
    pub changes: u8,
    pub is_for_next_start: bool,
}

impl AimedCrash {
    pub fn parse(command: &str) -> Option<Self> {
        let (verb, count) = command.strip_suffix(NEXT_START).unwrap_or(command).split_once(" after ")?;
        let loss = [Loss::Process, Loss::Power].into_iter().find(|loss| Self::verb(*loss) == verb)?;
        Some(AimedCrash {
            loss,
            changes: count.parse().ok()?,
            is_for_next_start: command.ends_with(NEXT_START),
        })
    }

    fn verb(loss: Loss) -> &'static str {
        if loss == Loss::Power { "power off" } else { "kill" }
    }
}

impl fmt::Display for AimedCrash {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let start = if self.is_for_next_start { NEXT_START } else { "" };
        write!(to, "{} after {}{start}", Self::verb(self.loss), self.changes)
    }
}

/// The crashes that a plan places at crash points.
#[derive(Default)]
pub struct CrashPointPlan {
    pub(crate) offers: bool,
    /// By node and point. The points of a node are numbered from 1 through all starts of its program.
    pub(crate) crashes: BTreeMap<(u8, u64), CrashSeverity>,
}

impl CrashPointPlan {
    pub fn of(plan: &Plan) -> Result<Self, String> {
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
pub fn is_read_by_kernels(timed: &Timed) -> bool {
    let Fault::Control { command, .. } = &timed.fault else { return false };
    command == OFFER
        || command.split(' ').next().and_then(CrashSeverity::named).is_some() && command.contains(AT_POINT)
}

pub fn command(at: u64, node: u8, text: &str) -> Timed {
    Timed { at, fault: Fault::Control { target: Target::Node(node), command: text.to_owned() } }
}
