//! Draws schedules for clusters of any protocol or program.
//!
//! Each seed enables only some families of faults (Groce et al., "Swarm Testing", 2012), so that a frequent failure of
//! one family does not hide the others.

use super::{Draw, Draws, MICRO, MILLI, SECOND, environment};
use seedfast_sim::scope::DeviationKind;
use seedfast_sim::{Cut, Disk, Fault, Loss, Nanos, Network, Place, Schedule, Target, Timed};
use std::ops::Range;

/// A family of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
    /// Draws a schedule without client endpoints.
    pub fn schedule(&self, draws: &Draws) -> Schedule {
        let mut swarm = draws.of("families");
        let mut families: Vec<_> = self.families.iter().copied().filter(|_| swarm.percent(50)).collect();
        if families.is_empty() && !self.families.is_empty() {
            families.push(swarm.one_of(self.families));
        }
        let mut schedule = Schedule {
            nodes: self.nodes,
            end: self.window.end + self.settle,
            network: Network::lan(),
            disk: environment::calm_disk(),
            ..Schedule::default()
        };
        for family in families {
            let mut draw = draws.of(&format!("{family:?}"));
            match family {
                FaultFamily::Messages => {
                    schedule.network =
                        environment::unreliable(environment::network(&mut draw), &mut draw, 20_000);
                }
                FaultFamily::Clocks => {
                    schedule.clocks = environment::clocks(&mut draw, self.nodes, 1_000_000)
                }
                FaultFamily::SlowDisks => schedule.disk = environment::disk(&mut draw),
                _ => {}
            }
            for _ in 0..if self.targets.is_empty() { 0 } else { draw.between(1, 3) } {
                let at = self.time(&mut draw);
                let drawn = self.faults(family, &mut draw);
                schedule.faults.extend(drawn.into_iter().map(|fault| Timed { at, fault }));
            }
        }
        schedule.faults.sort_by_key(|timed| timed.at);
        schedule.faults.push(Timed { at: self.window.end, fault: Fault::Heal });
        schedule
    }

    /// Draws a schedule with client endpoints. A partition leaves each client on one of its sides, and clients still reach
    /// an isolated node: only they can show that it serves stale data.
    pub fn schedule_with_clients(&self, draws: &Draws, clients: u8) -> Schedule {
        let mut schedule = Schedule { clients, ..self.schedule(draws) };
        let mut draw = draws.of("sides of clients");
        for timed in &mut schedule.faults {
            match &mut timed.fault {
                Fault::Isolate { clients_too, .. } => *clients_too = false,
                Fault::Partition { groups, .. } => {
                    for client in self.nodes..self.nodes.saturating_add(clients) {
                        groups[draw.one_of(&[0, 1])].push(client);
                    }
                }
                _ => {}
            }
        }
        schedule
    }

    /// Draws a time before the heal. Half of them are early, because a short workload may be over soon.
    pub fn time(&self, draw: &mut Draw) -> Nanos {
        let halvings = if draw.percent(50) { 0 } else { draw.between(1, 9) };
        let length = (self.window.end - self.window.start) >> halvings;
        draw.time(&(self.window.start..self.window.start + length))
    }

    /// Draws a duration between a millisecond and half of the window, with a preference for long ones.
    fn duration(&self, draw: &mut Draw) -> Nanos {
        let longest = (self.window.end - self.window.start) >> draw.one_of(&[1, 1, 2, 3, 5, 7]);
        draw.between(MILLI, longest.max(MILLI))
    }

    fn faults(&self, family: FaultFamily, draw: &mut Draw) -> Vec<Fault> {
        let node = draw.one_of(self.targets);
        let (target, lasts, device) = (Target::Node(node), self.duration(draw), 0);
        let crash = |draw: &mut Draw, node, loss| {
            let cut = draw.one_of(&[
                Cut::Now,
                Cut::Now,
                Cut::Drawn,
                Cut::Drawn,
                Cut::AfterOutput(1),
                Cut::AfterWrite,
            ]);
            Fault::Crash { target: Target::Node(node), loss, cut, restart_after: Some(lasts) }
        };
        let fault = match (family, draw.between(0, 3)) {
            (FaultFamily::Messages, _) => {
                let network = environment::unreliable(environment::network(draw), draw, 300_000);
                Fault::Degrade { from: None, to: None, network, lasts }
            }
            (FaultFamily::Partitions, _) if self.nodes < 2 => return Vec::new(),
            (FaultFamily::Partitions, kind) => self.partition(draw, kind, node, lasts),
            (FaultFamily::Crashes, _) => crash(draw, node, Loss::Process),
            (FaultFamily::PowerLosses, 0) => {
                return self.targets.iter().map(|node| crash(draw, *node, Loss::Power)).collect();
            }
            (FaultFamily::PowerLosses, _) => crash(draw, node, Loss::Power),
            (FaultFamily::Pauses, 0) => Fault::Slow { target, turn: draw.between(100, 5_000) * MICRO, lasts },
            (FaultFamily::Pauses, _) => Fault::Pause { target, lasts, sampled: draw.percent(50) },
            (FaultFamily::Clocks, 0) => Fault::Drift { target, drift: draw.around_zero(50_000_000) },
            (FaultFamily::Clocks, _) => Fault::Step { target, by: draw.around_zero(100 * SECOND) },
            (FaultFamily::SlowDisks, _) => {
                let (stall, stall_max) =
                    (draw.between(10_000, 400_000) as u32, draw.between(20, 600) * MILLI);
                let disk = Disk { stall, stall_max, ..environment::disk(draw) };
                Fault::DiskDegrade { target, disk, lasts }
            }
            (FaultFamily::DiskErrors, 0) => Fault::FailWrite { target, device },
            (FaultFamily::DiskErrors, 1) => Fault::FailSync { target, device },
            (FaultFamily::DiskErrors, _) => Fault::DiskFull { target, device, lasts },
            (FaultFamily::DiskDamage, 0) => Fault::LoseWrite { target, device },
            (FaultFamily::DiskDamage, 1) => Fault::Misdirect { target, device },
            (FaultFamily::DiskDamage, _) => Fault::Rot { target, device, place: Place::Drawn(1), bits: 1 },
        };
        vec![fault]
    }

    fn partition(&self, draw: &mut Draw, kind: u64, node: u8, lasts: Nanos) -> Fault {
        let other = (node + 1 + draw.node(self.nodes - 1)) % self.nodes;
        let (from, to) = if draw.percent(50) { (node, other) } else { (other, node) };
        match kind {
            0 => Fault::Isolate { target: Target::Node(node), clients_too: true, lasts },
            1 => {
                let (near, far): (Vec<u8>, Vec<u8>) =
                    (0..self.nodes).partition(|each| *each == node || (*each != other && draw.percent(50)));
                Fault::Partition { groups: vec![near, far], lasts: Some(lasts) }
            }
            2 => Fault::Sever { from, to, lasts },
            _ => Fault::Clog { from, to, lasts },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
