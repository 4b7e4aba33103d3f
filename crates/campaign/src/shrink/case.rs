//! The case that is shrunk: a seed with its explicit plan, the failure that it must still show, and the order that
//! decides which of two cases is simpler.

use crate::store::bundle::SavedVerdict;
use seedfast_boundary::Duration;
use seedfast_sim::strike::PlannedStrike;
use seedfast_sim::{
    Cut, Disk, Fault, FaultDescription, Loss, Nanos, Network, Place, PlanNumbers, Schedule, Target, each_size,
};
use twox_hash::XxHash3_128;

pub(crate) use crate::run::trial::Trial;

impl Trial {
    /// Returns a hash that identifies the case.
    pub(crate) fn key(&self) -> u128 {
        // Plans consist of numbers and names, so they can always be written as JSON.
        XxHash3_128::oneshot(&serde_json::to_vec(&(self.seed, &self.plan)).unwrap_or_default())
    }

    /// Number of faults after the first heal, the heal not counted.
    fn late(&self) -> usize {
        let faults = &self.plan.schedule.faults;
        let heal = faults.iter().filter(|timed| timed.fault == Fault::Heal).map(|timed| timed.at).min();
        heal.map_or(0, |heal| {
            faults.iter().filter(|timed| timed.fault != Fault::Heal && timed.at >= heal).count()
        })
    }

    /// Whether this case may replace `other`: the world can execute it, and no more faults strike after a heal than
    /// before. (Judges that require a cluster to recover measure from the heal.)
    pub(crate) fn may_follow(&self, other: &Trial) -> bool {
        self.late() <= other.late() && self.plan.schedule.check().is_ok()
    }
}

/// What a run that broke has shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TrialResult {
    /// True time at which it broke.
    pub(crate) at: Nanos,
    /// Description of what broke, in one sentence.
    pub(crate) what: String,
    /// The hash of its trace.
    pub(crate) hash: u128,
    /// What its bundle would record.
    pub(crate) verdict: SavedVerdict,
}

/// How complex a case is to understand; the fields are ordered by importance. A case replaces another one only if it
/// costs less, so that shrinking terminates.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cost {
    faults: usize,
    /// The sum of the complexities of all faults.
    kinds: u64,
    nodes: u8,
    clients: u8,
    /// Number of settings that differ from those of a calm run.
    unlike: u64,
    /// Number of nodes, links, blocks and bits that are struck.
    reach: u64,
    /// Distance of the workload's numbers from the calm ones.
    work: u128,
    /// Duration of the run in tenths of a second.
    span: Nanos,
    /// Number of significant digits in all times and rates.
    digits: u32,
    /// Sum of all times and rates.
    size: u128,
}

/// A network without disturbances: every message takes a millisecond.
pub(crate) const CALM_NETWORK: Network = Network::between(1_000_000, 1_000_000);

/// Devices without disturbances: a write takes 100 microseconds, a sync a millisecond.
pub(crate) fn calm_disk() -> Disk {
    Disk { write_min: WRITE, write_max: WRITE, sync_min: SYNC, sync_max: SYNC, ..Disk::default() }
}

/// Duration of a write in a calm run.
pub(crate) const WRITE: Nanos = 100_000;
/// Duration of a sync in a calm run.
pub(crate) const SYNC: Nanos = 1_000_000;

/// Returns a changed copy of a plan or of one of its parts.
pub(crate) fn changed<T: Clone>(original: &T, change: impl FnOnce(&mut T)) -> T {
    let mut copy = original.clone();
    change(&mut copy);
    copy
}

/// Returns the number of digits without trailing zeros.
pub(crate) fn digits(number: u64) -> u32 {
    let mut rest = number;
    while rest > 0 && rest.is_multiple_of(10) {
        rest /= 10;
    }
    rest.checked_ilog10().map_or(0, |log| log + 1)
}

/// Returns the cost of `case` for a scenario whose calm workload is `calm`.
pub(crate) fn cost(case: &Trial, calm: &PlanNumbers) -> Cost {
    // What happens after a halt or a panic is the scenario's decision, which shrinking leaves alone.
    let Schedule {
        nodes,
        clients,
        end,
        frame_limit,
        network,
        disk,
        rdma,
        turns,
        clocks,
        faults,
        restart_halted_after: _,
        halt_on_panic: _,
    } = &case.plan.schedule;
    let endpoints = u64::from(*nodes) + u64::from(*clients);
    let mut cost = Cost {
        faults: faults.len(),
        nodes: *nodes,
        clients: *clients,
        span: end.div_ceil(100_000_000),
        ..Cost::default()
    };
    cost.unlike += u64::from(rdma.failure > 0) + u64::from(rdma.unflushed > 0);
    for (name, value) in &case.plan.workload {
        let distance = value.abs_diff(calm.get(name).copied().unwrap_or_default());
        cost.unlike += u64::from(distance > 0);
        cost.work += u128::from(distance);
    }
    cost.unlike += u64::from(*frame_limit > 0);
    cost.numbers(&[u64::from(*frame_limit)]);
    cost.network(network);
    cost.disk(disk);
    cost.unlike += u64::from(turns.burst > 0) + u64::from(turns.burst_max > 0);
    cost.numbers(&[turns.burst.into(), turns.burst_max, *end]);
    for clock in clocks {
        let parts = [clock.monotonic_offset, clock.wall_offset.unsigned_abs(), clock.drift.unsigned_abs()];
        cost.unlike += parts.iter().filter(|part| **part > 0).count() as u64;
        cost.unlike += [clock.wall_offset, clock.drift].iter().filter(|part| **part < 0).count() as u64;
        cost.numbers(&parts);
    }
    for timed in faults {
        cost.numbers(&[timed.at]);
        cost.fault(&timed.fault, endpoints);
    }
    cost
}

impl Cost {
    fn numbers(&mut self, numbers: &[u64]) {
        for number in numbers {
            self.digits += digits(*number);
            self.size += u128::from(*number);
        }
    }

    fn network(&mut self, network: &Network) {
        let (calm, n) = (CALM_NETWORK, network);
        self.unlike += u64::from((n.latency_min, n.latency_max) != (calm.latency_min, calm.latency_max));
        self.unlike += u64::from(n.latency_min != n.latency_max);
        let troubles = [n.tail, n.loss, n.duplication, n.reordering, n.corruption];
        self.unlike += troubles.iter().filter(|problem| **problem > 0).count() as u64;
        self.unlike += u64::from(n.throttle > 0);
        self.numbers(&troubles.map(u64::from));
        self.numbers(&[n.latency_min, n.latency_max, n.tail_max, n.throttle]);
    }

    fn disk(&mut self, disk: &Disk) {
        let calm = calm_disk();
        let times = |disk: &Disk| [disk.write_min, disk.write_max, disk.sync_min, disk.sync_max];
        for (mine, calm) in times(disk).chunks(2).zip(times(&calm).chunks(2)) {
            self.unlike += u64::from(mine != calm) + u64::from(mine[0] != mine[1]);
        }
        let d = disk;
        let failures =
            [d.stall, d.sync_failure, d.write_error, d.no_space, d.read_error, d.lost_write, d.misdirected];
        self.unlike += failures.iter().filter(|failure| **failure > 0).count() as u64;
        self.unlike += u64::from(d.caches != calm.caches) + u64::from(d.atlas != calm.atlas);
        self.numbers(&failures.map(u64::from));
        self.numbers(&times(disk));
        self.numbers(&[d.stall_max]);
    }

    fn fault(&mut self, fault: &Fault, endpoints: u64) {
        if fault.is_plain() {
            return self.plain_fault(fault, endpoints);
        }
        self.kinds += USUAL_RANK + u64::from(fault.target() == Some(Target::Focus));
        let Some(strike) = fault.strike() else { return };
        self.numbers(&strike.moment.as_ref().map_or([0, 0], |moment| [moment.skip, moment.delay]));
        if let Some(narrowing) = FaultDescription::of_effect(&strike.effect).narrowing {
            self.reach += narrowing.breadth(endpoints);
        }
        if strike.effect.is_group() {
            strike.effect.parts().iter().for_each(|part| self.fault(part, endpoints));
        } else {
            self.numbers(&[strike.lasts().unwrap_or_default()]);
            self.numbers(&strike_sizes(strike));
        }
    }

    // `Fault` is non-exhaustive, so this lint takes the place of the compiler's demand for a size.
    #[deny(clippy::wildcard_enum_match_arm)]
    fn plain_fault(&mut self, fault: &Fault, endpoints: u64) {
        self.kinds += rank(fault);
        self.numbers(&[fault.lasts().unwrap_or_default()]);
        match fault {
            Fault::Crash { cut, restart_after, .. } => {
                self.numbers(&[restart_after.unwrap_or_default()]);
                if let Cut::AfterOutput(count) = cut {
                    self.numbers(&[u64::from(*count)]);
                }
            }
            Fault::LoseDevices { restart_after, .. } => self.numbers(&[restart_after.unwrap_or_default()]),
            Fault::Slow { turn, .. } => self.numbers(&[*turn]),
            Fault::Flap { period, .. } => self.numbers(&[*period]),
            Fault::Drift { drift, .. } => self.numbers(&[drift.unsigned_abs()]),
            Fault::Step { by, .. } => self.numbers(&[by.unsigned_abs()]),
            Fault::Partition { groups, .. } => {
                self.reach += groups.iter().map(Vec::len).sum::<usize>() as u64;
            }
            Fault::Degrade { from, to, network, .. } => {
                self.reach += if from.is_some() { 1 } else { endpoints };
                self.reach += if to.is_some() { 1 } else { endpoints };
                self.network(network);
            }
            Fault::Starve { to, .. } => self.reach += if to.is_some() { 1 } else { endpoints },
            Fault::DiskDegrade { disk, .. } => self.disk(disk),
            Fault::Unreadable { place, .. } => self.place(*place),
            Fault::Rot { place, bits, .. } => {
                self.place(*place);
                self.reach += u64::from(*bits);
            }
            // Their rank and their duration are their whole size.
            Fault::Heal
            | Fault::Restart { .. }
            | Fault::Sever { .. }
            | Fault::Pause { .. }
            | Fault::Isolate { .. }
            | Fault::Clog { .. }
            | Fault::Freeze { .. }
            | Fault::Control { .. }
            | Fault::FailSync { .. }
            | Fault::FailWrite { .. }
            | Fault::LoseWrite { .. }
            | Fault::Misdirect { .. }
            | Fault::DiskFull { .. }
            | Fault::Impair { .. } => {}
            Fault::Strike(_) | Fault::Deviation { .. } | Fault::Program { .. } => {
                unreachable!("{fault} is not plain")
            }
            _ => {}
        }
    }

    fn place(&mut self, place: Place) {
        match place {
            Place::Drawn(blocks) => self.reach += u64::from(blocks),
            Place::Range { at, length } => {
                self.reach += length.div_ceil(64);
                self.numbers(&[at, length]);
            }
        }
    }
}

/// Returns the numbers of a strike's effect that shrinking lowers beside its duration.
pub(super) fn strike_sizes(strike: &PlannedStrike) -> Vec<u64> {
    let mut sizes = Vec::new();
    each_size(&mut strike.effect.clone(), &mut |size| sizes.push(*size));
    sizes
}

/// The rank of most faults, and of all that are not plain.
const USUAL_RANK: u64 = 3;

/// Returns how complex a fault is to understand.
// `Fault` is non-exhaustive, so this lint takes the place of the compiler's demand for a rank.
#[deny(clippy::wildcard_enum_match_arm)]
pub(crate) fn rank(fault: &Fault) -> u64 {
    let kind = match fault {
        Fault::Heal => 0,
        Fault::Restart { .. } | Fault::Sever { .. } => 1,
        Fault::Crash { loss, cut, restart_after, .. } => {
            let loss = if *loss == Loss::Process { 2 } else { 3 };
            let cut = match cut {
                Cut::Now => 0,
                Cut::AfterOutput(_) => 1,
                Cut::Drawn | Cut::AfterWrite | Cut::Tear => 2,
            };
            loss + cut + u64::from(restart_after.is_some())
        }
        Fault::Pause { sampled, .. } => 2 + u64::from(*sampled),
        Fault::Isolate { clients_too, .. } => 3 + u64::from(*clients_too),
        Fault::Slow { .. }
        | Fault::Flap { .. }
        | Fault::Clog { .. }
        | Fault::Starve { .. }
        | Fault::Drift { .. }
        | Fault::Step { .. }
        | Fault::Freeze { .. }
        | Fault::Control { .. }
        | Fault::FailSync { .. }
        | Fault::FailWrite { .. }
        | Fault::LoseWrite { .. }
        | Fault::Misdirect { .. }
        | Fault::DiskFull { .. }
        | Fault::Rot { .. }
        | Fault::Strike(_)
        | Fault::Deviation { .. }
        | Fault::Program { .. } => USUAL_RANK,
        Fault::Impair { lasts, .. } => 3 + u64::from(lasts.is_some()),
        Fault::Unreadable { lasts, .. } => 3 + u64::from(lasts.is_some()),
        Fault::Partition { .. } => 5,
        Fault::Degrade { .. } | Fault::DiskDegrade { .. } => 6,
        Fault::LoseDevices { restart_after, .. } => 6 + u64::from(restart_after.is_some()),
        _ => USUAL_RANK,
    };
    kind + u64::from(fault.target() == Some(Target::Focus))
}

/// Converts a time so that it is printed in readable units.
pub(crate) fn time(nanos: Nanos) -> Duration {
    Duration::from_nanos(nanos)
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedfast_sim::{Plan, PlanKey, Timed};

    #[test]
    fn trailing_zeros_are_not_counted_as_digits() {
        for (number, expected) in [(0, 0), (7, 1), (10, 1), (1_200_000, 2), (1_203, 4), (u64::MAX, 20)] {
            assert_eq!(digits(number), expected, "{number}");
        }
    }

    #[test]
    fn simpler_cases_cost_less() {
        let schedule =
            Schedule { nodes: 3, end: 1, network: CALM_NETWORK, disk: calm_disk(), ..Schedule::default() };
        let plan = Plan::new(schedule, PlanNumbers::new());
        let case = Trial { seed: 1, plan };
        let calm = PlanNumbers::new();
        let base = cost(&case, &calm);
        assert_eq!(base.unlike, 0);
        let changes: [fn(&mut Plan); 8] = [
            |plan| plan.schedule.nodes = 5,
            |plan| plan.schedule.network.loss = 1,
            |plan| plan.schedule.network.latency_max *= 2,
            |plan| plan.schedule.disk.write_min /= 2,
            |plan| plan.schedule.end = 7,
            |plan| plan.schedule.clocks = vec![seedfast_sim::Clock { drift: -1, ..Default::default() }],
            |plan| plan.set(PlanKey::named("commands"), 1),
            |plan| plan.schedule.faults.push(Timed::new(0, Fault::Heal)),
        ];
        for (number, change) in changes.into_iter().enumerate() {
            let mut worse = case.clone();
            change(&mut worse.plan);
            assert!(cost(&worse, &calm) > base, "change {number}");
        }
    }
}
