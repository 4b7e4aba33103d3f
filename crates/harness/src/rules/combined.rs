//! Faults that a seed of any kind may get too. None of them is worse than what the default rules draw.

use super::drawing::ScheduleDraft;
use super::shapes::shuffle;
use super::{FaultShape, RuleSurface};
use crate::sampler::{Draw, MILLI, SECOND};
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Cut, Fault, Loss, Nanos, Ppm, Target, Timed};
use std::ops::Range;

/// The number of faults of one kind beyond which they get rarer, so that a plan stays small.
const MAX_FAULTS: u64 = 128;
const DUPLICATION: [Ppm; 2] = [100_000, 300_000];
/// The greatest drift of a clock, in parts per billion. A margin that is too small shows only at the extremes.
const MAX_DRIFT: i64 = 50_000_000;
/// The greatest jump of a wall clock.
const MAX_JUMP: Nanos = 100 * SECOND;
/// The share of the seeds with quick restarts in which they all hit one node, so that its incarnations can be confused.
const SAME_NODE_PERCENT: u64 = 60;
/// The share of the changes of links after which some nodes still reach both sides.
const PARTIAL_PERCENT: u64 = 40;

impl RuleSurface<'_> {
    pub(super) fn allows_changing_links(&self) -> bool {
        self.exposed_to(FaultShape::Bridge).len() > 1
    }
}

impl ScheduleDraft<'_> {
    pub(super) fn add(&mut self, at: Nanos, fault: impl Into<Fault>) {
        self.schedule.faults.push(Timed::new(at, fault));
    }

    /// Divides the phases into periods of about some length, and leaves out the first of each, in which the cluster forms.
    pub(super) fn periods(&self, mean: Nanos, draw: &mut Draw) -> Vec<Range<Nanos>> {
        let mean = mean.max(self.surface.length() / MAX_FAULTS).max(MILLI);
        let mut periods = Vec::new();
        for phase in self.phases {
            let mut start = phase.start + draw.between(0, mean);
            // The limits of triggers lie just before the end.
            while start + MILLI < phase.end {
                let end = phase.end.min(start + draw.between(mean / 8, 2 * mean));
                periods.push(start..end);
                start = end;
            }
        }
        periods
    }

    pub(super) fn add_duplicates(&mut self, draw: &mut Draw) {
        if self.surface.allows_latency() {
            self.schedule.network.duplication = draw.one_of(&DUPLICATION);
        }
    }

    /// Lets each clock run at one of its limits, and wall clocks jump by a few timeouts.
    pub(super) fn add_clock_jumps(&mut self, timeout: Nanos, draw: &mut Draw) {
        for node in self.surface.exposed_to(FaultShape::ClockStep) {
            let target = Target::Node(node);
            for phase in self.phases {
                self.add(phase.start, Fault::Drift { target, drift: draw.one_of(&[-MAX_DRIFT, MAX_DRIFT]) });
            }
            for period in self.periods(4 * timeout, draw) {
                self.add(
                    period.start,
                    Fault::Step { target, by: draw.around_zero(MAX_JUMP.min(5 * timeout)) },
                );
            }
        }
        self.bound_steps();
    }

    /// Restarts nodes faster than their peers can notice.
    pub(super) fn add_quick_restarts(&mut self, timeout: Nanos, draw: &mut Draw) {
        let nodes = self.schedule.nodes;
        let only = draw.percent(SAME_NODE_PERCENT).then(|| draw.node(nodes));
        for period in self.periods(timeout / draw.one_of(&[1, 2, 4]), draw) {
            self.add_quick_restart(only.unwrap_or_else(|| draw.node(nodes)), period.start, draw);
        }
    }

    pub(super) fn add_quick_restart(&mut self, node: u8, at: Nanos, draw: &mut Draw) {
        let (shape, loss) =
            draw.one_of(&[(FaultShape::Kill, Loss::Process), (FaultShape::PowerLoss, Loss::Power)]);
        if self.surface.exposed_to(shape).contains(&node) {
            self.add(
                at,
                Fault::Crash { target: Target::Node(node), loss, cut: Cut::Now, restart_after: Some(MILLI) },
            );
        }
    }

    /// Lets one partition follow the other, without a rest between them.
    pub(super) fn add_changing_links(&mut self, timeout: Nanos, skews_clocks: bool, draw: &mut Draw) {
        for period in self.periods(timeout, draw) {
            self.add_split(period, skews_clocks, draw);
        }
    }

    /// Adds a complete or a partial partition. Clients reach all nodes.
    pub(super) fn add_split(&mut self, period: Range<Nanos>, skews_clocks: bool, draw: &mut Draw) {
        if !self.surface.allows_changing_links() {
            return;
        }
        let mut nodes = self.surface.exposed_to(FaultShape::Bridge);
        let count = nodes.len() as u64;
        shuffle(&mut nodes, draw);
        let is_partial = count > 2 && draw.percent(PARTIAL_PERCENT);
        let divided = if is_partial { draw.between(2, count - 1) } else { count };
        // Even sides leave a bare majority.
        let near = draw.between(1, divided / 2).max(draw.between(1, divided / 2));
        let (near, far) = nodes[..divided as usize].split_at(near as usize);
        let split =
            StrikeEffect::Split { sides: [near.to_vec(), far.to_vec()], lasts: period.end - period.start };
        self.add(period.start, PlannedStrike::new(near[0], split));
        if skews_clocks {
            // The lease of a leader that is cut off then ends last, and the promises of the others end first.
            for node in self.surface.exposed_to(FaultShape::ClockDrift) {
                let drift = if near.contains(&node) { -MAX_DRIFT } else { MAX_DRIFT };
                self.add(period.start, Fault::Drift { target: Target::Node(node), drift });
            }
        }
    }
}
