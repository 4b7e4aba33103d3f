//! Draws the plans of a replicated group, with the streams of [`seedfast_harness::sampler`].
//!
//! - [`Sketch`] collects a plan; [`faults`] and [`media`] draw faults
//! - [`bounds`] draws the bounds of replicas and of the store, [`age`] how long the cluster has served
//! - `shared` draws faults from the table that the seeds of a user's protocol have

pub mod age;
pub mod bounds;
pub mod clients;
pub(crate) mod clocks;
pub(crate) mod cost;
pub mod faults;
pub(crate) mod features;
pub mod impaired;
pub mod media;
pub mod operator;
pub mod rdma;
pub(crate) mod shared;
pub(crate) mod space;

pub use seedfast_harness::sampler::{Draw, Draws, MICRO, MILLI, SECOND, environment, generic};

use crate::deadlines::Deadlines;
use crate::paxos_scene;
use crate::workload::{self, Workload};
use seedfast_core::paxos::wire::least_frame_limit;
use seedfast_core::transport::Limits;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{
    Clock, Disk, Fault, Impairment, Nanos, Network, Plan, Rdma, Schedule, Target, Timed, Turns,
};
use std::ops::{Range, RangeInclusive};

/// A function that adds faults of one kind within a period of time.
pub(crate) type Family = fn(&mut Sketch, &mut Draw, &Range<Nanos>);

/// A plan in preparation.
#[derive(Clone, Debug)]
pub struct Sketch {
    /// Number of replicas.
    pub nodes: u8,
    /// Number of clients that issue the workload, without the probe.
    pub workers: u8,
    /// The workload and the settings of the replicas.
    pub workload: Workload,
    /// The time at which faults end.
    pub heal: Nanos,
    /// The maximum length of a frame between replicas, in bytes.
    pub frame_limit: u32,
    /// The properties of every link.
    pub network: Network,
    /// The properties of every device.
    pub disk: Disk,
    /// The properties of one-sided RDMA.
    pub rdma: Rdma,
    /// How inputs are gathered into bursts.
    pub turns: Turns,
    /// The clocks at the beginning of the run.
    pub clocks: Vec<Clock>,
    /// The faults before the heal, and the impairments.
    pub faults: Vec<Timed>,
}

impl Sketch {
    /// Creates a cluster without faults, in which clients issue `commands` commands until `heal`.
    pub fn calm(nodes: u8, workers: u8, commands: u64, heal: Nanos) -> Self {
        // On average a client pauses for half of `think`, and its operation takes some milliseconds.
        let cycle = heal * u64::from(workers) / commands.max(1) / MICRO;
        let workload = Workload {
            commands,
            lists: 4,
            registers: 2,
            register_percent: 20,
            read_percent: 20,
            in_log_percent: 20,
            once_percent: 20,
            audited: 2,
            think_micros: (2 * cycle).saturating_sub(16_000).min(10_000_000),
            ..workload::calm()
        };
        Sketch {
            nodes,
            workers,
            workload,
            heal,
            frame_limit: Limits::default().frame,
            network: environment::calm_network(),
            disk: environment::calm_disk(),
            rdma: Rdma::default(),
            turns: Turns::default(),
            clocks: Vec::new(),
            faults: Vec::new(),
        }
    }

    /// Adds a fault at `at`, unless that is after the heal, or the fault concerns the link of a replica to itself.
    pub fn fault(&mut self, at: Nanos, fault: Fault) {
        let alone = match fault {
            Fault::Sever { from, to, .. } | Fault::Flap { from, to, .. } | Fault::Clog { from, to, .. } => {
                from == to
            }
            Fault::Degrade { from, to, .. } => from.is_some() && from == to,
            _ => false,
        };
        if at < self.heal && !alone {
            self.faults.push(Timed { at, fault });
        }
    }

    /// Adds the faults of `family` a drawn number of times.
    pub(crate) fn several(
        &mut self,
        draw: &mut Draw,
        times: RangeInclusive<u64>,
        family: Family,
        when: &Range<Nanos>,
    ) {
        (0..draw.between(*times.start(), *times.end())).for_each(|_| family(self, draw, when));
    }

    /// Impairs a node from `at` on, before or after the heal. The impairment is permanent if `lasts` is `None`.
    pub fn impair(&mut self, at: Nanos, target: Target, how: Impairment, lasts: Option<Nanos>) {
        self.faults.push(Timed { at, fault: Fault::Impair { target, how, lasts } });
    }

    /// Whether a fault damages or replaces a device, so that its node may never vote again.
    pub fn may_lose_votes(&self) -> bool {
        use Fault::{LoseDevices, LoseWrite, Misdirect, Rot, Unreadable};
        self.faults.iter().any(|timed| {
            matches!(
                timed.fault,
                Rot { .. } | Misdirect { .. } | LoseWrite { .. } | Unreadable { .. } | LoseDevices { .. }
            )
        })
    }

    /// Whether a fault may outlast the heal.
    pub(crate) fn has_permanent_fault(&self) -> bool {
        self.may_lose_votes() || self.faults.iter().any(|timed| matches!(timed.fault, Fault::Impair { .. }))
    }

    /// Lets clients continue after the heal, at the same rate, until the oracles of service can judge every
    /// impairment: a permanent one by whether a leader serves in time, a temporary one by whether the node catches up
    /// in time.
    pub fn go_on(&mut self) {
        let config = paxos_scene::config(self.nodes, &self.workload);
        let schedule = Schedule { network: self.network, disk: self.disk, ..Schedule::default() };
        let deadlines = Deadlines::of(&config, &schedule, &self.workload);
        let enough = |timed: &Timed| match timed.fault {
            Fault::Impair { lasts: Some(lasts), .. } => {
                let returns = timed.at + lasts;
                returns + deadlines.converged(self.workload.commands * returns / self.heal).as_nanos()
            }
            _ => timed.at + deadlines.election.as_nanos(),
        };
        let end = self.faults.iter().map(enough).max().unwrap_or_default().max(self.heal) + SECOND;
        self.workload.after_heal_millis = (end - self.heal) / MILLI;
        self.workload.commands = self.workload.commands * end / self.heal;
        // The log has to hold what is written during two snapshots. Clients that write more for good overload
        // the group, and no service can be required then (`docs/internals/paxos.md`, "Sustained overload").
        let state = self.workload.commands * self.workload.padding;
        let piece = paxos_scene::config(self.nodes, &self.workload).piece_bytes;
        let snapshot = state / u64::from(piece) * self.disk.write_min.midpoint(self.disk.write_max);
        let kib_during = |time: Nanos| (state >> 10) * time.min(end) / end;
        // A snapshot also takes four syncs. It begins when half of the journal is in use, and the open slots need room too.
        // Clients that wait for these syncs write no more in each than they may have in flight.
        let in_flight = u64::from(self.workers) * self.workload.pipeline * self.workload.padding;
        let during_syncs =
            kib_during(16 * self.workload.groups * self.disk.sync_max).min((8 * in_flight) >> 10);
        let needed = kib_during(2 * snapshot).max(during_syncs).next_multiple_of(16);
        self.workload.journal_kib = self.workload.journal_kib.max(needed);
    }

    /// Returns the plan: all faults and the heal in order of time. The run continues after the clients' last request
    /// for twice the time that liveness allows, and the frame limit is at least what the largest batch needs.
    pub fn plan(mut self) -> Plan {
        // What depends on other settings is derived here, because no draw follows that could change them.
        if self.workload.has_quota() {
            // Clients that go on after a refusal fill any table, and liveness needs one that the area holds.
            let sessions = 2 * u64::from(self.workers) + 18 + self.workload.openings;
            self.workload.sessions = self.workload.sessions.min(sessions);
            let least = paxos_scene::least_area_percent(&self.workload);
            self.workload.area_percent = self.workload.area_percent.max(least);
        }
        let config = paxos_scene::config(self.nodes, &self.workload);
        let frame_limit = match self.frame_limit {
            // This stands for the world's default.
            0 => 0,
            drawn => drawn.max(least_frame_limit(config.batch_bytes)),
        };
        self.faults.push(Timed { at: self.heal, fault: Fault::Heal });
        self.faults.shared_sort_by_key(|timed| timed.at);
        let mut schedule = Schedule {
            nodes: self.nodes,
            clients: self.workers + 1,
            end: 0,
            frame_limit,
            network: self.network,
            disk: self.disk,
            rdma: self.rdma,
            turns: self.turns,
            clocks: self.clocks,
            faults: self.faults,
            ..Schedule::default()
        };
        let bound = Deadlines::of(&config, &schedule, &self.workload).converged(self.workload.commands);
        schedule.end = self.heal + self.workload.after_heal_millis * MILLI + 2 * bound.as_nanos() + SECOND;
        Plan { workload: self.workload.to_plan(), schedule }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_ends_with_a_heal_and_enough_time_for_liveness() {
        let mut sketch = Sketch::calm(3, 2, 10, 5 * SECOND);
        sketch.fault(2 * SECOND, Fault::Restart { node: 1 });
        sketch.fault(SECOND, Fault::Restart { node: 0 });
        sketch.fault(6 * SECOND, Fault::Restart { node: 2 });
        let plan = sketch.plan();
        let times: Vec<Nanos> = plan.schedule.faults.iter().map(|timed| timed.at).collect();
        assert_eq!(times, [SECOND, 2 * SECOND, 5 * SECOND]);
        assert_eq!(plan.schedule.faults.last().map(|timed| &timed.fault), Some(&Fault::Heal));
        assert_eq!((plan.schedule.end, plan.schedule.clients), (22 * SECOND, 3));
    }
}
