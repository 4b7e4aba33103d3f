//! The thread switches that a plan asks for, and their lines in a schedule.

use seedfast_sim::{Fault, Plan, Target, Timed};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The number of the workload that sets how often switches are drawn. A plan without it draws none.
pub const PREEMPT: &str = "preempt-percent";
/// The number that allows switches between the calls of executables and, from [`REACHES_WAKES`], after the wakes of
/// functions. A plan without it has neither.
pub const REACH: &str = "preempt-reach";
pub const REACHES_WAKES: u64 = 2;
/// The first point of those switches. The address of a breakpoint or the kind of an event is added to it. After an event,
/// the depth of a trigger is the number of that event, and its pass the number of steps or sites since.
pub(crate) const BETWEEN_CALLS: usize = 1_000_000_000_000_000;
const VERB: &str = "preempt ";

/// When a switch happens. It names no thread and no time, so that it stays valid when shrinking changes those.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SwitchTrigger {
    pub(crate) node: u8,
    /// Which start of the node's program it is, from 1. Only those with a second thread count.
    pub(crate) start: u64,
    /// The instruction or the call.
    pub(crate) point: usize,
    /// The bytes on the stack, which distinguish the callers of a shared function, or 0 for any caller.
    pub(crate) depth: usize,
    /// How often a thread has been there, including this time.
    pub(crate) pass: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ThreadSwitch {
    pub(crate) trigger: SwitchTrigger,
    /// Whether the instruction or the call is executed first.
    pub(crate) is_after: bool,
    /// The nanoseconds for which the thread does not run.
    pub(crate) hold: u64,
    /// A digest of the executable's sites. The number of a point has a meaning only together with it.
    pub(crate) build: u32,
}

impl ThreadSwitch {
    /// Returns its line of a schedule. The remark is for readers.
    pub(crate) fn to_fault(self, remark: &str) -> Timed {
        let ThreadSwitch { trigger: SwitchTrigger { node, start, point, depth, pass }, hold, build, .. } =
            self;
        let side = if self.is_after { "after" } else { "before" };
        let command = format!(
            "{VERB}{side} {point} depth {depth} pass {pass} start {start} nanos {hold} build {build} # {remark}"
        );
        Timed { at: 0, fault: Fault::Control { target: Target::Node(node), command } }
    }

    fn parse(timed: &Timed, nodes: u8) -> Option<Self> {
        let Timed { at: 0, fault: Fault::Control { target: Target::Node(node), command } } = timed else {
            return None;
        };
        let words: Vec<&str> = command.split(' ').take_while(|word| *word != "#").collect();
        let [_, side, point, "depth", depth, "pass", pass, "start", start, "nanos", hold, "build", build] =
            words[..]
        else {
            return None;
        };
        let (point, depth) = (point.parse().ok()?, depth.parse().ok()?);
        let trigger =
            SwitchTrigger { node: *node, start: start.parse().ok()?, point, depth, pass: pass.parse().ok()? };
        let (hold, build) = (hold.parse::<u32>().ok()?.into(), build.parse().ok()?);
        (*node < nodes && matches!(side, "before" | "after")).then_some(ThreadSwitch {
            trigger,
            is_after: side == "after",
            hold,
            build,
        })
    }
}

pub fn is_switch(timed: &Timed) -> bool {
    matches!(&timed.fault, Fault::Control { command, .. } if command.starts_with(VERB))
}

/// A call after which a thread of an executable makes no other unless it is preempted.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct CountingLoop {
    pub(crate) node: u8,
    /// The turn, and a number that grows with each of its calls.
    pub(crate) from: (u64, i32),
    /// The instruction pointer and the stack pointer.
    pub(crate) place: [usize; 2],
}

impl CountingLoop {
    /// Whether another is the same call or a repetition, which probably leads into the same loop.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        self.node == other.node && self.place == other.place && self.from <= other.from
    }
}

/// The switches of one run, which its kernels share.
#[derive(Default)]
pub struct SwitchPlan {
    pub percent: u64,
    pub reach: u64,
    /// The nodes whose threads are preempted after single steps.
    pub stepped_nodes: Vec<u8>,
    /// The loops that earlier attempts of the run have found.
    pub loops: Vec<CountingLoop>,
    pub listed: BTreeMap<SwitchTrigger, ThreadSwitch>,
    /// Whether the switches that happen are recorded.
    pub is_recorded: bool,
}

impl SwitchPlan {
    pub fn of(plan: &Plan) -> Result<Self, String> {
        let listed = plan.schedule.faults.iter().filter(|timed| is_switch(timed)).map(|timed| {
            ThreadSwitch::parse(timed, plan.schedule.nodes).map(|switch| (switch.trigger, switch)).ok_or_else(|| {
                format!(
                    "\"{}\" is not a thread switch: send `preempt before|after N depth N pass N start N nanos N build N` \
                     to a node at time 0",
                    timed.fault
                )
            })
        });
        let percent = plan.workload.get(PREEMPT).copied().unwrap_or_default();
        let reach = plan.workload.get(REACH).copied().unwrap_or_default();
        Ok(SwitchPlan { percent, reach, listed: listed.collect::<Result<_, _>>()?, ..SwitchPlan::default() })
    }
}
