//! The rules that each seed draws for itself.
//!
//! No distribution is best for all bugs, so each gets a share of the seeds. A seed also enables only some families, and
//! often only some of their shapes (Groce et al., "Swarm Testing", 2012), so that one fault does not hide the others.

use super::drawing::ScheduleDraft;
use super::{FaultRule, HostKind, RuleSurface};
use crate::sampler::generic::{FaultFamily, early_time};
use crate::sampler::{Draw, Draws, MILLI, SECOND, environment};
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{Clock, Disk, Fault, Nanos, Network, Target, Timed};
use std::ops::Range;

/// The time for which one pace holds. A longer run has more rounds, so that faults come at a rate.
pub(super) const ROUND: Nanos = 10 * SECOND;
/// The number of rounds beyond which they get longer instead, so that a plan stays small.
pub(super) const MOST_ROUNDS: u64 = 60;
/// The number of rounds with episodes that a long run has on average. Each restart of a server costs real time.
const DENSE_ROUNDS: u64 = 4;
/// The share of the rounds in which the network, and in which the disks, are slow throughout.
const SLOW_PERCENT: u64 = 25;
/// The longest delay of a message in a test without partitions, whose timeouts may rely on that bound.
const LONGEST_DELAY: Nanos = 300 * MILLI;
/// The furthest that all steps together move a wall clock. Certificates and tokens rightly fail at some distance.
const FURTHEST_STEP: i64 = 300 * SECOND as i64;

/// Whether a family takes a node out of service, which most bugs need.
fn is_outage(family: FaultFamily) -> bool {
    matches!(
        family,
        FaultFamily::Partitions | FaultFamily::Crashes | FaultFamily::PowerLosses | FaultFamily::Pauses
    )
}

impl RuleSurface<'_> {
    fn families_of_seed(&self, draw: &mut Draw) -> Vec<FaultFamily> {
        let mut offered = self.mix.families.to_vec();
        offered.retain(|family| !self.book.rules.iter().any(|(_, rule)| rule.replaces(*family)));
        let mut families = offered.clone();
        families
            .retain(|family| draw.percent(if is_outage(*family) || offered.len() <= 3 { 80 } else { 45 }));
        if families.is_empty() && !offered.is_empty() {
            families.push(draw.one_of(&offered));
        }
        families
    }
}

impl ScheduleDraft<'_> {
    pub(super) fn add_defaults(&mut self, draws: &Draws) {
        let mut rules = Vec::new();
        for family in self.surface.families_of_seed(&mut draws.of("families")) {
            let mut draw = draws.of(&format!("{family:?}"));
            self.draw_environment(family, &mut draw);
            let mut shapes = self.surface.shapes_of(&FaultRule::of_family(family));
            if draw.percent(40) {
                shapes = vec![draw.one_of(&shapes), draw.one_of(&shapes)];
            }
            rules.push((family, FaultRule::new(shapes)));
        }
        if rules.is_empty() || self.surface.nodes(&|_, host| host.kind == HostKind::Server).is_empty() {
            return;
        }
        let mut draw = draws.of("rounds");
        let whole = self.surface.length();
        // Timeouts of minutes need faults of minutes.
        let usual =
            draw.one_of(&[ROUND, ROUND, ROUND, 3 * ROUND, 6 * ROUND, whole]).max(whole / MOST_ROUNDS).max(1);
        for phase in self.phases {
            let rounds = ((phase.end - phase.start) / usual).max(1);
            let length = (phase.end - phase.start) / rounds;
            for start in (0..rounds).map(|round| phase.start + round * length) {
                self.add_round(&rules, start..start + length, &mut draw);
            }
        }
        self.bound_steps();
    }

    /// Draws what a family changes for the whole run.
    pub(super) fn draw_environment(&mut self, family: FaultFamily, draw: &mut Draw) {
        let phases = self.phases;
        let surface = self.surface;
        let spared = surface.nodes(&|node, _| surface.spares(node, family));
        match family {
            FaultFamily::Messages => {
                let network = environment::unreliable(environment::network(draw), draw, 20_000);
                if phases.len() == 1 {
                    self.schedule.network = network;
                } else {
                    phases.iter().for_each(|phase| self.degrade_network(network, phase.clone()));
                }
            }
            FaultFamily::SlowDisks => {
                let disk = environment::disk(draw);
                if phases.len() == 1 && spared.is_empty() {
                    self.schedule.disk = disk;
                } else {
                    phases.iter().for_each(|phase| self.degrade_disks(disk, phase.clone()));
                }
            }
            FaultFamily::Clocks => {
                self.schedule.clocks = environment::clocks(draw, self.schedule.nodes, 1_000_000);
                spared
                    .into_iter()
                    .for_each(|node| self.schedule.clocks[usize::from(node)] = Clock::default());
            }
            _ => {}
        }
    }

    pub(super) fn degrade_network(&mut self, network: Network, time: Range<Nanos>) {
        let fault = Fault::Degrade { from: None, to: None, network, lasts: time.end - time.start };
        self.schedule.faults.push(Timed::new(time.start, fault));
    }

    fn degrade_disks(&mut self, disk: Disk, time: Range<Nanos>) {
        for node in self.surface.servers(Some(FaultFamily::SlowDisks)) {
            let fault = Fault::DiskDegrade { target: Target::Node(node), disk, lasts: time.end - time.start };
            self.schedule.faults.push(Timed::new(time.start, fault));
        }
    }

    fn add_round(&mut self, rules: &[(FaultFamily, FaultRule)], round: Range<Nanos>, draw: &mut Draw) {
        let length = round.end - round.start;
        let is_first = round.start == self.surface.mix.window.start;
        let is_sparse =
            draw.percent(10) || (!is_first && draw.between(0, self.surface.length()) > DENSE_ROUNDS * length);
        let has_outages = rules.iter().any(|(family, _)| is_outage(*family));
        let mut paced = Vec::new();
        for (family, rule) in rules {
            if draw.percent(SLOW_PERCENT) {
                self.add_slowness(*family, &round, draw);
            }
            if !is_sparse
                && (is_outage(*family) || !has_outages || draw.percent(if rules.len() > 2 { 30 } else { 70 }))
            {
                paced.push(rule);
                continue;
            }
            for _ in 0..draw.between(1, 3) {
                let longest = length >> draw.one_of(&[1, 1, 2, 3, 5, 7]);
                let lasts = draw.between(MILLI, longest.max(MILLI));
                self.strike("", rule, early_time(&round, draw), lasts, draw);
            }
        }
        if paced.is_empty() {
            return;
        }
        // A short workload may be over before the first period is.
        let first = draw.one_of(&paced);
        let beginning = round.start..round.start + (length >> draw.between(4, 9));
        self.strike("", first, draw.time(&beginning), (length >> draw.between(3, 9)).max(MILLI), draw);
        let periods = self.draw_periods(&paced, length, draw);
        let period = length / periods;
        for start in (0..periods).map(|index| round.start + index * period) {
            self.add_episode(&paced, start..start + period, draw);
        }
    }

    /// Draws the number of episodes in a round: a few long ones, or a storm.
    fn draw_periods(&self, rules: &[&FaultRule], length: Nanos, draw: &mut Draw) -> u64 {
        let restarts_programs =
            self.surface.kernel_faults.is_some() && rules.iter().any(|rule| rule.ends_programs());
        // Starts are most of what a program costs, so a storm of them takes as long as several other seeds.
        if draw.percent(if restarts_programs { 75 } else { 50 }) {
            return draw.between(2, 5);
        }
        // The warm-up shows how long a start takes. A server that never gets beyond it has nothing to lose.
        let shortest = if restarts_programs { self.surface.mix.window.start.max(1) } else { 1 };
        draw.one_of(&[8, 12, 16, 24, 32]).min((length / shortest).max(8))
    }

    /// Adds faults that overlap, and leaves the rest of their period quiet: bugs show when the system goes on working.
    fn add_episode(&mut self, rules: &[&FaultRule], period: Range<Nanos>, draw: &mut Draw) {
        let length = period.end - period.start;
        let busy = draw.between(length / 5 * 2, length / 5 * 4);
        let start = draw.time(&(period.start..period.end - busy));
        let leading = draw.between(0, rules.len() as u64 - 1) as usize;
        for (index, rule) in rules.iter().enumerate() {
            if index == leading {
                let lasts = busy >> draw.one_of(&[0, 0, 0, 0, 2, 7]);
                self.strike("", rule, start, lasts.max(MILLI), draw);
            }
            // A second partition would replace the first.
            let may_follow = index != leading || !rule.has_family(FaultFamily::Partitions);
            if may_follow && draw.percent(50) {
                let offset = draw.between(0, busy) >> draw.one_of(&[0, 0, 3]);
                let lasts = (busy - offset) >> draw.one_of(&[0, 0, 2, 7]);
                self.strike("", rule, start + offset, lasts.max(MILLI), draw);
            }
        }
    }

    /// Adds lasting slowness. It ends early enough for what it has delayed to arrive within the round.
    fn add_slowness(&mut self, family: FaultFamily, round: &Range<Nanos>, draw: &mut Draw) {
        let longest = (round.end - round.start).min(ROUND) >> draw.between(3, 7);
        let time = round.start..round.end - longest;
        if family == FaultFamily::Messages {
            let has_clogs = self.surface.mix.families.contains(&FaultFamily::Partitions);
            let tail_max = if has_clogs { longest } else { longest.min(LONGEST_DELAY) };
            let tail = draw.between(10_000, 300_000) as u32;
            self.degrade_network(Network { tail, tail_max, ..self.schedule.network }, time);
        } else if family == FaultFamily::SlowDisks {
            let calm = environment::calm_disk();
            self.degrade_disks(Disk { sync_max: longest.clamp(calm.sync_max, 600 * MILLI), ..calm }, time);
        }
    }

    pub(super) fn bound_steps(&mut self) {
        self.schedule.faults.shared_sort_by_key(|timed| timed.at);
        let mut sums = [0; 256];
        for timed in &mut self.schedule.faults {
            if let Fault::Step { target: Target::Node(node), by } = &mut timed.fault {
                let sum: &mut i64 = &mut sums[usize::from(*node)];
                if (*sum + *by).abs() > FURTHEST_STEP {
                    *by = -*by;
                }
                *sum += *by;
            }
        }
    }
}
