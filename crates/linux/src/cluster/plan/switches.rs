//! Thread switches as a family of faults: how a plan asks for them, and how drawn ones become lines of its schedule.

use crate::cluster::Cluster;
use crate::kernel::settings::crashes::CrashPointPlan;
use crate::kernel::settings::switches::{REACHES_WAKES, SwitchPlan};
use seedfast_harness::sampler::Draws;
use seedfast_sim::strike::StrikeEffect;
use seedfast_sim::{CommandReceiver, Plan, PlanKey, ProgramFault, Target, Timed, command_mistake};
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
        self.slow_threads(false)
    }

    /// Preempts the threads of the executable that was added last after a drawn number of instructions, instead of at atomic
    /// ones. That finds races in Python and between plain loads and stores, and adds about a second to a seed.
    ///
    /// # Panics
    /// If no program was added yet.
    #[track_caller]
    pub fn preempt_by_steps(mut self) -> Self {
        let name = self.last().name;
        self.stepped_programs.push(name);
        self.changed()
    }

    pub(crate) fn draw_preemption(&self, draws: &Draws) -> [(PlanKey, u64); 2] {
        let percent = if self.preempts { draws.of("preempt-percent").one_of(&PERCENTS) } else { 0 };
        let reach = if percent > 0 { draws.of("preempt-reach").between(1, REACHES_WAKES) } else { 0 };
        [(PlanKey::PreemptPercent, percent), (PlanKey::PreemptReach, reach)]
    }

    /// Returns the faults that the kernels read from a plan themselves.
    pub(crate) fn placed_faults(&self, plan: &Plan) -> Result<(SwitchPlan, CrashPointPlan), String> {
        let stepped =
            self.nodes().zip(0..).filter(|((program, _), _)| self.stepped_programs.contains(&program.name));
        let mut switches = SwitchPlan {
            percent: plan.get(&PlanKey::PreemptPercent).unwrap_or_default(),
            reach: plan.get(&PlanKey::PreemptReach).unwrap_or_default(),
            stepped_nodes: stepped.map(|(_, node)| node).collect(),
            ..SwitchPlan::default()
        };
        let mut points = CrashPointPlan::default();
        for Timed { at, fault } in &plan.schedule.faults {
            let node = match fault.target() {
                Some(Target::Node(node)) if *at == 0 && node < plan.schedule.nodes => Some(node),
                _ => None,
            };
            let parts = fault.effect().map(StrikeEffect::parts).unwrap_or_default();
            for part in parts.iter().chain([fault]) {
                if let Some(advice) = command_mistake(part, CommandReceiver::Kernel) {
                    return Err(format!("cannot {part}: {advice}"));
                }
            }
            let Some(placed) = fault.program().filter(|own| own.is_placed()) else { continue };
            let node =
                node.ok_or_else(|| format!("cannot {fault}: send it at time 0, to a node that exists"))?;
            match *placed {
                ProgramFault::Preemption { switch, .. } => _ = switches.listed.insert(switch.trigger, switch),
                ProgramFault::CrashAtPoint { severity, point, .. } => {
                    _ = points.crashes.insert((node, point), severity)
                }
                ProgramFault::OfferCrashPoints => points.offers = true,
                _ => {}
            }
        }
        Ok((switches, points))
    }
}

/// Returns a plan without its listed switches and crash points, which the kernels read themselves. As inputs they would cause turns that
/// a run with the same switches, drawn, does not have.
pub(crate) fn for_world(plan: &Plan) -> Cow<'_, Plan> {
    let is_listed = |timed: &Timed| timed.fault.is_placed();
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
    plan.workload.entry(PlanKey::PreemptPercent).and_modify(|percent| *percent = 0);
    plan.schedule
        .faults
        .retain(|timed| !matches!(timed.fault.program(), Some(ProgramFault::Preemption { .. })));
    plan.schedule.faults.extend(switches);
    plan
}
