//! The faults that a plan has from 0 s on without an entry in its schedule, such as a lossy network.
//!
//! Removing one would change the past. So after 0 s it is ended by repairs: entries that override it from their time on.
//! Ordinary latencies are no faults, and stay.

use crate::base::duration::approximate;
use crate::explain::faults::of_setting;
use crate::model::faults::sentences::{of_disk, of_network, share};
use crate::model::faults::{FaultCourse, FaultWording, InjectedFault};
use seedfast_sim::strike::{PlannedStrike, StrikeEffect};
use seedfast_sim::{Clock, DirectedStep, Disk, Fault, Nanos, Network, Plan, PlanKey, Schedule, Target};

/// The settings with which kernels draw faults.
const SETTINGS: [PlanKey; 2] = [PlanKey::SplitPercent, PlanKey::PreemptPercent];

/// The entries that end a fault which has no duration.
#[derive(Default)]
pub(super) struct Repairs {
    pub(super) faults: Vec<Fault>,
    /// Whether a heal ends the repairs but not the fault, so that they must be repeated after it.
    pub(super) outlasts_heal: bool,
}

impl Repairs {
    /// Returns the repairs of an entry that has struck.
    pub(super) fn of_injected(fault: &InjectedFault) -> Self {
        let drifts = fault.parts().into_iter().filter(|(_, part)| matches!(part, Fault::Drift { .. }));
        let mut faults: Vec<_> = drifts.map(|(node, _)| true_rate(node)).collect();
        if let Some(StrikeEffect::Directed(DirectedStep::Cut { .. })) = fault.what.effect() {
            faults.push(PlannedStrike::new(0, StrikeEffect::Directed(DirectedStep::Reconnect)).into());
        }
        Repairs { faults, outlasts_heal: false }
    }

    /// Returns when their fault ends, which has begun `at` some time; `None` if there are no repairs.
    pub(super) fn end(&self, at: Nanos, injected: &[InjectedFault]) -> Option<Nanos> {
        let ends_it = |later: &&InjectedFault| {
            let heals = later.course == FaultCourse::Heal && !self.outlasts_heal;
            later.at >= at && (heals || self.faults.contains(&later.what))
        };
        (!self.faults.is_empty()).then(|| injected.iter().find(ends_it).map_or(Nanos::MAX, |later| later.at))
    }

    /// Whether the last heal has ended the repairs and not their fault. A scene of programs admits no entry after it.
    pub(super) fn is_undone(&self, injected: &[InjectedFault]) -> bool {
        let is_repair = |fault: &InjectedFault| self.faults.contains(&fault.what);
        let last = injected.iter().rfind(|fault| fault.course == FaultCourse::Heal || is_repair(fault));
        self.outlasts_heal && injected.iter().any(is_repair) && !last.is_some_and(is_repair)
    }

    fn of_network(schedule: &Schedule) -> Self {
        let network = calm_network(&schedule.network);
        let repair = Fault::Degrade { from: None, to: None, network, lasts: schedule.end };
        Repairs { faults: vec![repair], outlasts_heal: false }
    }

    fn of_disks(schedule: &Schedule) -> Self {
        let disk = calm_disk(&schedule.disk);
        let repair = |node| Fault::DiskDegrade { target: Target::Node(node), disk, lasts: schedule.end };
        Repairs { faults: (0..schedule.nodes).map(repair).collect(), outlasts_heal: false }
    }
}

fn true_rate(node: u8) -> Fault {
    Fault::Drift { target: Target::Node(node), drift: 0 }
}

fn calm_network(network: &Network) -> Network {
    Network::between(network.latency_min, network.latency_max)
}

fn calm_disk(disk: &Disk) -> Disk {
    let Disk { write_min, write_max, sync_min, sync_max, caches, atlas, .. } = *disk;
    Disk { write_min, write_max, sync_min, sync_max, caches, atlas, ..Disk::default() }
}

/// Whether an entry is a repair, as a saved game has them. Cancelling it would bring a fault back.
pub(super) fn is_repair(fault: &Fault, schedule: &Schedule) -> bool {
    match fault {
        Fault::Drift { drift, .. } => *drift == 0,
        Fault::Degrade { .. } => Repairs::of_network(schedule).faults.contains(fault),
        Fault::DiskDegrade { .. } => Repairs::of_disks(schedule).faults.contains(fault),
        _ => fault.effect() == Some(&StrikeEffect::Directed(DirectedStep::Reconnect)),
    }
}

/// Removes all conditions.
pub(super) fn remove(plan: &mut Plan) {
    let schedule = &mut plan.schedule;
    schedule.network = calm_network(&schedule.network);
    schedule.disk = calm_disk(&schedule.disk);
    schedule.rdma.failure = 0;
    schedule.rdma.unflushed = 0;
    for clock in &mut schedule.clocks {
        clock.wall_offset = 0;
        clock.drift = 0;
    }
    for key in SETTINGS {
        plan.workload.entry(key).and_modify(|percent| *percent = 0);
    }
}

/// Returns each condition in words, with its repairs. No entry overrides RDMA or a setting, and correcting a wall clock
/// would be a further fault, so those can only be removed.
pub(super) fn of(plan: &Plan, wording: &FaultWording<'_>) -> Vec<(String, Repairs)> {
    let schedule = &plan.schedule;
    let Schedule { network, disk, .. } = *schedule;
    // A heal ends losses and errors, and leaves delays.
    let losses = Network { tail: 0, reordering: 0, throttle: 0, ..network };
    let delays = Network { loss: 0, duplication: 0, corruption: 0, ..network };
    let stalls = Disk { stall: disk.stall, stall_max: disk.stall_max, ..Disk::default() };
    let lasting = |repairs| Repairs { outlasts_heal: true, ..repairs };
    let mut all = vec![
        (of_network(&losses, Nanos::MAX).join(", "), Repairs::of_network(schedule)),
        (of_network(&delays, Nanos::MAX).join(", "), lasting(Repairs::of_network(schedule))),
        (of_disk(&Disk { stall: 0, ..disk }, Nanos::MAX).join(", "), Repairs::of_disks(schedule)),
        (of_disk(&stalls, Nanos::MAX).join(", "), lasting(Repairs::of_disks(schedule))),
    ];
    all.retain(|(flaws, _)| !flaws.is_empty());
    let mut permanent = Vec::new();
    for (node, &Clock { wall_offset, drift, .. }) in (0..schedule.nodes).zip(&schedule.clocks) {
        if drift != 0 {
            let text = wording.of_planned(&Fault::Drift { target: Target::Node(node), drift });
            all.push((text, Repairs { faults: vec![true_rate(node)], outlasts_heal: false }));
        }
        if wall_offset != 0 {
            let side = if wall_offset < 0 { "behind" } else { "ahead" };
            let error = approximate(wall_offset.unsigned_abs());
            permanent.push(format!("the wall clock of {} is {error} {side}", wording.of(node)));
        }
    }
    for (chance, what) in [
        (schedule.rdma.failure, "of RDMA writes break their connection"),
        (schedule.rdma.unflushed, "of RDMA connections cannot flush"),
    ] {
        permanent.extend((chance > 0).then(|| format!("{} {what}", share(chance.into()))));
    }
    for key in SETTINGS {
        permanent
            .extend(plan.get(&key).filter(|percent| *percent > 0).and_then(|value| of_setting(&key, value)));
    }
    all.extend(permanent.into_iter().map(|text| (text, Repairs::default())));
    all
}
