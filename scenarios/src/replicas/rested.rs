//! Damage to the newest records of an idle journal has to be detected.
//!
//! A log that has been idle for `Config::rest` gets a mark that names its last record (`docs/internals/journal.md`, section 5).
//! Faults seldom hit exactly these records, and seldom while the log is idle. So this judge takes the contents of a
//! device at the end of an idle period, destroys the records on both sides of it, and recovers: the production code has
//! to refuse that device, or nothing may be missing that was durable before the idle period.

use crate::oracles::{By, ProtocolStep, Verdict, broken};
use crate::paxos_scene::GROUP;
use seedfast_core::blocking::{BlockingDevice, RecoveryOutcome};
use seedfast_core::journal::{ExpectedOwner, Recovery, RecoveryOptions, Rows};
use seedfast_core::paxos::Config;
use seedfast_core::{
    Completion, DeviceId, Duration, Failure, Geometry, Incarnation, Instant, NodeId, Outbox, Pool, Range,
    Step,
};
use seedfast_sim::{CLUSTER, Devices, Fault, Schedule};

/// The newest records of a node.
#[derive(Clone, Copy, Debug)]
struct Newest {
    since: Instant,
    incarnation: Incarnation,
    last: u64,
    range: Range,
}

#[derive(Clone, Debug, Default)]
struct NodeMarks {
    newest: Option<Newest>,
    /// Number of idle periods so far.
    periods: u32,
}

/// The newest records of each node.
#[derive(Clone, Debug)]
pub struct IdleMarks {
    /// After this time without a new record the mark is written.
    idle: Duration,
    nodes: Vec<NodeMarks>,
}

impl IdleMarks {
    /// Creates the judge for a run of `schedule`; none if it has faults or devices that stall, because a mark may be
    /// late then.
    pub fn of(schedule: &Schedule, config: &Config) -> Option<Self> {
        let is_calm = schedule.faults.iter().all(|timed| timed.fault == Fault::Heal);
        let (disk, turns) = (&schedule.disk, &schedule.turns);
        // The time for the mark, and for the group that ends the idle period.
        let writes = Duration::from_nanos(2 * (disk.write_max + disk.sync_max) + 4 * turns.burst_max);
        let idle = config.rest + writes + Duration::from_millis(1);
        let nodes = vec![NodeMarks::default(); usize::from(schedule.nodes)];
        (is_calm && disk.stall == 0).then_some(IdleMarks { idle, nodes })
    }

    /// Judges a step of a node whose device has this geometry; `own` is the number of the node in its journal.
    ///
    /// # Errors
    /// The node would start from a device that lacks durable records.
    pub fn see(
        &mut self,
        by: By,
        step: &ProtocolStep<'_>,
        devices: Devices<'_>,
        own: NodeId,
        geometry: Geometry,
    ) -> Verdict {
        let ProtocolStep::Durable { last, at, length } = *step else { return Ok(()) };
        let node = &mut self.nodes[by.index()];
        let range = Range { at, length };
        let newest = Newest { since: by.at, incarnation: by.incarnation, last, range };
        let Some(before) = node.newest.replace(newest) else { return Ok(()) };
        if before.incarnation != by.incarnation || by.at < before.since + self.idle {
            return Ok(());
        }
        node.periods += 1;
        // A recovery costs as much as many steps, and the first idle periods are as good as any.
        if !node.periods.is_power_of_two() {
            return Ok(());
        }
        let mut bytes = devices.contents(DeviceId(0));
        for Range { at, length } in [before.range, range] {
            bytes[at as usize..(at + length) as usize].fill(0);
        }
        match recovered(&bytes, own, geometry, by.incarnation) {
            Some(found) if found < before.last => broken(
                "refusal",
                format!(
                    "{} was idle for {:?} after record {}, and would start without noticing that the records after \
                     {found} are lost",
                    by.node,
                    by.at.since(before.since),
                    before.last
                ),
            ),
            _ => Ok(()),
        }
    }
}

/// Recovers a journal from these bytes. Returns the number of its last record, or `None` if the device is refused.
fn recovered(bytes: &[u8], node: NodeId, geometry: Geometry, incarnation: Incarnation) -> Option<u64> {
    let (_, outcome) = run_recovery(bytes, node, geometry, incarnation);
    if let RecoveryOutcome::Recovered(_, restored) = outcome { Some(restored.last) } else { None }
}

/// A device that discards writes. The repairs of a recovery do not change what it has read.
struct ReadOnlyBytes<'a>(&'a [u8]);

impl BlockingDevice for ReadOnlyBytes<'_> {
    fn execute_step(&mut self, _: &Step) -> Result<(), Failure> {
        Ok(())
    }

    fn read_range(&self, range: Range, pool: &mut Pool) -> Completion {
        self.0.read_range(range, pool)
    }
}

/// Runs a recovery over these bytes, without its repairs.
pub(crate) fn run_recovery(
    bytes: &[u8],
    node: NodeId,
    geometry: Geometry,
    incarnation: Incarnation,
) -> (Rows, RecoveryOutcome) {
    let expected = ExpectedOwner { cluster: CLUSTER, group: GROUP, node };
    let setting = RecoveryOptions { expected, incarnation, device: DeviceId(0), geometry, queue_depth: 8 };
    let out = &mut Outbox::new(false);
    ReadOnlyBytes(bytes).run_recovery(Recovery::begin(setting, out), out, &mut |_| {}, |_, _| true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::paxos_scene::{config, device_of, format_of};
    use crate::workload;
    use seedfast_core::paxos::{format, founding};

    #[test]
    fn a_new_device_has_no_records_and_an_erased_one_is_refused() {
        let (node, workload) = (NodeId(1), workload::calm());
        let geometry = device_of(&workload, node);
        let identity = founding(CLUSTER, GROUP, node);
        let mut bytes = vec![0; geometry.capacity as usize];
        assert_eq!(recovered(&bytes, node, geometry, Incarnation(1)), None);
        for (at, part) in format(&identity, &geometry, &format_of(&workload)).expect("it fits") {
            bytes[at as usize..at as usize + part.len()].copy_from_slice(&part);
        }
        assert_eq!(recovered(&bytes, node, geometry, Incarnation(1)), Some(0));
    }

    #[test]
    fn only_runs_without_faults_are_judged() {
        let config = config(3, &workload::calm());
        let mut schedule = Schedule { nodes: 3, ..Schedule::default() };
        assert!(IdleMarks::of(&schedule, &config).is_some());
        schedule.disk.stall = 1;
        assert!(IdleMarks::of(&schedule, &config).is_none());
    }
}
