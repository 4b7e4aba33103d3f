//! Thread switches as a family of faults: how a plan asks for them, and how drawn ones become lines of its schedule.

use crate::cluster::Cluster;
use crate::kernel::settings::crashes::is_read_by_kernels;
use crate::kernel::settings::switches::{PREEMPT, is_switch};
use seedfast_harness::sampler::Draws;
use seedfast_sim::{Plan, Timed};
use std::borrow::Cow;

const PERCENTS: [u64; 6] = [0, 25, 35, 50, 70, 100];

impl Cluster {
    /// Lets threads be preempted at atomic instructions and at calls that do not wait. That is the default, but
    /// [`faults`](Self::faults) replaces this family too.
    pub fn with_preemption(mut self) -> Self {
        self.preempts = true;
        self.changed()
    }

    /// Lets each thread run until it waits, yields or spins.
    pub fn without_preemption(mut self) -> Self {
        self.preempts = false;
        self.changed()
    }

    pub(crate) fn draw_preemption(&self, draws: &Draws) -> u64 {
        if self.preempts { draws.of(PREEMPT).one_of(&PERCENTS) } else { 0 }
    }
}

/// Returns a plan without its listed switches and crash points, which the kernels read themselves. As inputs they would cause turns that
/// a run with the same switches, drawn, does not have.
pub(crate) fn for_world(plan: &Plan) -> Cow<'_, Plan> {
    let is_listed = |timed: &Timed| is_switch(timed) || is_read_by_kernels(timed);
    if plan.schedule.faults.iter().any(is_listed) {
        let mut plan = plan.clone();
        plan.schedule.faults.retain(|timed| !is_listed(timed));
        Cow::Owned(plan)
    } else {
        Cow::Borrowed(plan)
    }
}

/// Returns the plan that lists exactly these switches and draws none. They come last, so that the other faults keep
/// their numbers.
pub(crate) fn with_listed(plan: &Plan, switches: Vec<Timed>) -> Plan {
    let mut plan = plan.clone();
    plan.workload.entry(PREEMPT.to_owned()).and_modify(|percent| *percent = 0);
    plan.schedule.faults.retain(|timed| !is_switch(timed));
    plan.schedule.faults.extend(switches);
    plan
}
