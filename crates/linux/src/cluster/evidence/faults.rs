//! When the faults of a run strike, and how many of them meet a request in flight.

use crate::cluster::Cluster;
use crate::cluster::plan::nanos;
use crate::cluster::printed::PrintedHistory;
use seedfast_sim::{BTreeMap, BTreeSet, Fault, Nanos, Schedule};

pub(super) struct FaultTimes {
    /// The times of the faults that were drawn for an instant.
    pub(super) drawn: Vec<Nanos>,
    /// The time of the first fault of any kind.
    pub(super) first: Nanos,
    /// The length of the time in which faults strike.
    pub(super) window: Nanos,
    warm_up: Nanos,
    /// The times at which faults have begun, each with the clients that waited for a reply on the network. They differ
    /// from `drawn` for the strikes that wait for an event.
    begun: BTreeMap<Nanos, Vec<u16>>,
}

impl FaultTimes {
    pub(super) fn new(cluster: &Cluster, schedule: &Schedule) -> Self {
        let warm_up = nanos(cluster.times.warm_up);
        let faults = schedule.faults.iter().filter(|timed| timed.fault != Fault::Heal);
        // What begins exactly with the clients is the environment of the whole run. Commands accompany crashes, or are
        // the deviations of an exploration.
        let drawn = schedule.faults.iter().filter(|timed| {
            timed.at > warm_up
                && timed.fault != Fault::Heal
                && !timed.fault.is_command()
                && timed.fault.deviation().is_none()
                && timed.fault.triggers().is_none()
        });
        FaultTimes {
            drawn: drawn.map(|timed| timed.at).collect(),
            first: faults.map(|timed| timed.at).min().unwrap_or(Nanos::MAX),
            window: nanos(cluster.faults.duration),
            warm_up,
            begun: BTreeMap::new(),
        }
    }

    pub(super) fn begin(&mut self, at: Nanos, waiting: Vec<u16>) {
        if at > self.warm_up {
            self.begun.entry(at).or_insert(waiting);
        }
    }

    /// Counts the faults that began during a request. For a node with a history, that is an operation of the history,
    /// which is more exact than what the network shows.
    pub(super) fn met_requests(&self, history: &PrintedHistory) -> u64 {
        let operations = history.operation_times();
        let with_history = BTreeSet::from_iter(operations.iter().map(|(node, _)| node));
        let met = self.begun.iter().filter(|(at, waiting)| {
            waiting.iter().any(|node| !with_history.contains(node))
                || operations.iter().any(|(_, times)| times.contains(at))
        });
        let mut drawn = BTreeMap::<Nanos, usize>::new();
        self.drawn.iter().for_each(|at| *drawn.entry(*at).or_default() += 1);
        let faults = met.map(|(at, _)| drawn.get(at).copied().unwrap_or(1));
        faults.sum::<usize>().min(self.drawn.len()) as u64
    }
}
