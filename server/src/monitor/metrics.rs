//! The metrics of the groups, of RDMA and of the ring.

use super::alarms::ALARMS;
use super::{Monitor, capacity};
use crate::machine::of_store;
use seedfast_core::MetricWriter;
use seedfast_core::machine::BoxedMachine;
use seedfast_core::paxos::{Replica, ReplicaStatus};
use seedfast_kv::Store;

type GroupMetric = fn(&Replica<BoxedMachine>, &ReplicaStatus) -> u64;

/// The name, the description and the value of each metric of a group.
const OF_A_GROUP: [(&str, &str, GroupMetric); 18] = [
    ("drained", "Whether this replica leads only if no other one can.", |_, status| {
        status.steering.is_drained.into()
    }),
    ("leads_group", "Whether this replica leads the group.", |_, status| status.leads.is_some().into()),
    ("group_version", "The version of the log and of snapshots.", |replica, _| replica.version().into()),
    ("ballot_round", "The round of the highest ballot promised.", |_, status| status.promised.round()),
    ("decided_slots", "Below this slot, everything is known to be decided.", |_, status| status.decided.0),
    ("applied_slots", "Below this slot, everything is applied.", |_, status| status.applied.0),
    ("snapshot_slot", "The slot of the durable snapshot.", |_, status| status.snapshot.0),
    ("log_used_bytes", "Bytes of the journal's log in use.", |_, status| status.log_used),
    ("log_free_bytes", "Bytes of the journal's log that are free; a snapshot frees more.", |_, status| {
        status.log_bytes - status.log_used
    }),
    ("log_slots", "Slots held as a log.", |_, status| status.decided.0.saturating_sub(status.first.0)),
    ("learns_only", "Whether this replica lost its journal and does not vote.", |_, status| {
        status.amnesiac.into()
    }),
    ("keys", "Number of keys.", |replica, _| of_store(replica.machine(), Store::len) as u64),
    ("stored_bytes", "Bytes of keys and values.", |replica, _| {
        of_store(replica.machine(), Store::bytes) as u64
    }),
    ("stored_bytes_limit", "Maximum bytes of keys and values.", |replica, _| {
        of_store(replica.machine(), |store| store.limits().total) as u64
    }),
    (
        "store_full",
        "Whether the store is so close to its limit that it may refuse a command.",
        |replica, _| of_store(replica.machine(), capacity::is_full).into(),
    ),
    ("state_bytes", "Bytes of the state in a snapshot.", |replica, _| {
        replica.quota().map_or(0, |quota| quota.used)
    }),
    ("state_bytes_limit", "Bytes up to which the state may grow.", |replica, _| {
        replica.quota().map_or(0, |quota| quota.limit)
    }),
    ("foreign_frames_total", "Refused frames of another cluster or group.", |replica, _| {
        replica.foreign_frames()
    }),
];

impl Monitor {
    /// Appends the metrics in Prometheus's text format.
    pub(super) fn metrics(&self, text: &mut String) {
        for (name, help, value) in OF_A_GROUP {
            let mut metric = begin(text, name, help);
            for replica in &self.replicas {
                let Some(status) = replica.status() else { continue };
                let group = replica.label().map(|group| ("group", group.to_string()));
                metric.sample(group.as_slice(), value(&replica.get(), &status));
            }
        }
        let mut alarms = begin(text, "alarm", "Whether the alarm of this name is raised.");
        for replica in &self.replicas {
            for (name, check) in ALARMS {
                let mut labels = vec![("name", name.to_string())];
                labels.extend(replica.label().map(|group| ("group", group.to_string())));
                alarms.sample(&labels, u8::from(check(replica).is_some()));
            }
        }
        let mut metric = |name: &str, help: &str, value: u64| begin(text, name, help).sample(&[], value);
        metric(
            "rdma_connections",
            "Open connections over RDMA.",
            self.host.runtime().rdma_counts().connections,
        );
        let ring = self.host.runtime().counts();
        metric("ring_enters_total", "System calls that hand requests to the kernel and wait.", ring.enters);
        metric("ring_requests_total", "Requests handed to the kernel.", ring.submissions);
    }
}

fn begin<'a>(text: &'a mut String, name: &str, help: &str) -> MetricWriter<'a> {
    let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
    MetricWriter::begin(text, &format!("seedfast_{name}"), kind, help)
}
