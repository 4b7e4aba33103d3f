//! Draws schedules for clusters of any protocol or program.

use super::{Draw, Draws};
use crate::rules::RuleBook;
use crate::rules::drawing::RuleSurface;
use crate::rules::triggers::draw_pace;
use seedfast_sim::scope::DeviationKind;
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Fault, Nanos, Network, Schedule};
use std::ops::Range;
use std::time::Duration;

/// A family of faults.
///
/// ```
/// # use seedfast_harness::sampler::generic::FaultFamily;
/// let with_damage = [&FaultFamily::DEFAULT[..], &[FaultFamily::DiskDamage]].concat();
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FaultFamily {
    /// Messages are lost, duplicated, reordered, corrupted or late.
    Messages,
    /// Nodes are partitioned, and single links are cut or clogged.
    Partitions,
    /// A process crashes at any output, and restarts.
    Crashes,
    /// One node or all lose their power, and with it the data that were not synced.
    PowerLosses,
    /// A node is suspended or slow.
    Pauses,
    /// Clocks differ, drift and jump.
    Clocks,
    /// A disk is slow and stalls.
    SlowDisks,
    /// A disk is full, or fails a write or a sync.
    DiskErrors,
    /// A disk of a minority of the nodes silently flips bits, or loses or misdirects a write.
    DiskDamage,
}

impl FaultFamily {
    /// Returns the deviations that an exploration tries for a scenario with this family.
    pub fn deviations(&self) -> &'static [DeviationKind] {
        match self {
            FaultFamily::Messages => &[DeviationKind::Loss, DeviationKind::Delay],
            FaultFamily::Clocks => &[DeviationKind::Timer],
            FaultFamily::Crashes => &[DeviationKind::Crash],
            FaultFamily::PowerLosses => &[DeviationKind::Power, DeviationKind::Tear],
            _ => &[],
        }
    }

    /// All families except [`DiskDamage`](Self::DiskDamage), which only software with checksums can survive.
    pub const DEFAULT: [FaultFamily; 8] = {
        use FaultFamily::*;
        [Messages, Partitions, Crashes, PowerLosses, Pauses, Clocks, SlowDisks, DiskErrors]
    };
}

/// The cluster for which a schedule is drawn.
#[derive(Clone, Debug)]
pub struct FaultMix<'a> {
    /// Number of nodes.
    pub nodes: u8,
    /// The nodes that faults may strike. The others are affected through their links only.
    pub targets: &'a [u8],
    /// The families to draw from.
    pub families: &'a [FaultFamily],
    /// The time in which faults strike. The heal is at its end.
    pub window: Range<Nanos>,
    /// The time from the heal to the end of the run.
    pub settle: Nanos,
}

impl FaultMix<'_> {
    /// Draws a schedule without client endpoints. The limits of triggers are [listed](Schedule::list_limits) among its
    /// faults, so that removing or shortening those also reaches the triggered ones.
    pub fn schedule(&self, draws: &Draws) -> Schedule {
        let mut schedule = self.draw(draws);
        schedule.list_limits();
        schedule
    }

    fn draw(&self, draws: &Draws) -> Schedule {
        let (mut schedule, _) =
            RuleSurface::of_processes(self, &RuleBook::default()).schedule_of_seed(None, draws);
        draw_pace(&mut schedule, draws);
        schedule
    }

    /// Draws a schedule with client endpoints. A partition leaves each client on one of its sides, and clients still reach
    /// an isolated node: only they can show that it serves stale data.
    pub fn schedule_with_clients(&self, draws: &Draws, clients: u8) -> Schedule {
        let mut schedule = self.draw(draws);
        add_clients(&mut schedule, draws, clients);
        schedule.list_limits();
        schedule
    }

    /// Draws a time before the heal. Half of them are early, because a short workload may be over soon.
    pub fn time(&self, draw: &mut Draw) -> Nanos {
        early_time(&self.window, draw)
    }
}

/// Adds client endpoints as [`FaultMix::schedule_with_clients`] describes, also to the faults of rules.
pub(crate) fn add_clients(schedule: &mut Schedule, draws: &Draws, clients: u8) {
    schedule.clients = clients;
    let endpoints = schedule.nodes..schedule.nodes.saturating_add(clients);
    let mut draw = draws.of("sides of clients");
    let mut place_clients = |fault: &mut Fault| match fault {
        Fault::Isolate { clients_too, .. } => *clients_too = false,
        Fault::Partition { groups, .. } => {
            for client in endpoints.clone() {
                groups[draw.one_of(&[0, 1])].push(client);
            }
        }
        _ => {}
    };
    for timed in &mut schedule.faults {
        match &mut timed.fault {
            Fault::Strike(PlannedStrike { effect: StrikeEffect::Faults(faults), .. }) => {
                faults.iter_mut().for_each(&mut place_clients)
            }
            fault => place_clients(fault),
        }
    }
}

/// Changes a drawn schedule for a protocol that assumes bounded delays: each message arrives within `longest`, or never.
///
/// Links that would hold messages back drop them instead. A node that is paused still handles its messages late, and the
/// faults of a scenario's own rules stay as they are.
pub fn bound_delays(schedule: &mut Schedule, longest: Duration) {
    /// A message that is reordered takes up to this many latencies.
    const REORDERED: u64 = 4;
    let longest = Nanos::try_from(longest.as_nanos()).unwrap_or(Nanos::MAX);
    let bound = |network: &mut Network| {
        network.latency_max = network.latency_max.min(longest / (REORDERED + 1));
        network.latency_min = network.latency_min.min(network.latency_max);
        network.tail_max = network.tail_max.min(longest - REORDERED * network.latency_max);
    };
    bound(&mut schedule.network);
    for timed in &mut schedule.faults {
        match timed.fault {
            Fault::Degrade { ref mut network, .. } => bound(network),
            // Clogs can overlap, so shorter ones would not do. Without them, triggers make no message late either.
            Fault::Clog { from, to, lasts } => timed.fault = Fault::Sever { from, to, lasts },
            _ => {}
        }
    }
}

pub(crate) fn early_time(window: &Range<Nanos>, draw: &mut Draw) -> Nanos {
    let halvings = if draw.percent(50) { 0 } else { draw.between(1, 9) };
    draw.time(&(window.start..window.start + ((window.end - window.start) >> halvings)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sampler::{MILLI, SECOND};
    use seedfast_sim::Target;

    #[test]
    fn a_partition_leaves_no_client_alone() {
        let families = &[FaultFamily::Partitions];
        let mix = FaultMix { nodes: 3, targets: &[0, 1], families, window: MILLI..SECOND, settle: SECOND };
        let faults = (0..20).flat_map(|seed| mix.schedule_with_clients(&Draws::new("a", seed), 2).faults);
        let endpoints = faults.filter_map(|timed| match timed.fault {
            Fault::Partition { groups, .. } => Some(groups.concat().len()),
            _ => None,
        });
        assert_eq!(endpoints.min(), Some(5));
    }

    #[test]
    fn schedules_are_valid_and_spare_other_nodes() {
        let families = [&FaultFamily::DEFAULT[..], &[FaultFamily::DiskDamage]].concat();
        for (nodes, targets) in [(1, &[0][..]), (2, &[]), (5, &[1, 2, 3])] {
            let mix = FaultMix { nodes, targets, families: &families, window: MILLI..SECOND, settle: SECOND };
            for seed in 0..300 {
                let schedule = mix.schedule(&Draws::new("generic", seed));
                assert_eq!(schedule.check(), Ok(()));
                for timed in &schedule.faults {
                    if let Fault::Crash { target: Target::Node(node), .. } = timed.fault {
                        assert!(targets.contains(&node) && timed.at < SECOND);
                    }
                }
            }
        }
    }
}
