//! The metrics of the groups, of the transport and of the ring.

use super::alarms::ALARMS;
use super::{Monitor, capacity, transport_counters};
use crate::machine::of_store;
use seedfast_core::machine::BoxedMachine;
use seedfast_core::paxos::{Replica, ReplicaStatus};
use seedfast_kv::Store;
use seedfast_node::__private::diagnostics::DiagnosticGauge;
use std::fmt::Write;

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
            heading(text, name, help);
            for replica in &self.replicas {
                let Some(status) = replica.status() else { continue };
                let label = replica.label().map_or(String::new(), |group| format!("{{group=\"{group}\"}}"));
                let _ = writeln!(text, "seedfast_{name}{label} {}", value(&replica.get(), &status));
            }
        }
        heading(text, "alarm", "Whether the alarm of this name is raised.");
        for replica in &self.replicas {
            let group = replica.label().map_or(String::new(), |group| format!(",group=\"{group}\""));
            for (name, check) in ALARMS {
                let is_raised = u8::from(check(replica).is_some());
                let _ = writeln!(text, "seedfast_alarm{{name=\"{name}\"{group}}} {is_raised}");
            }
        }
        for samples in self.diagnostics.gauges().chunk_by(|one, other| one.name == other.name) {
            heading(text, samples[0].name, samples[0].help);
            for DiagnosticGauge { name, labels, value, .. } in samples {
                let labels: Vec<_> =
                    labels.iter().map(|(name, value)| format!("{name}=\"{value}\"")).collect();
                let labels =
                    if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.join(",")) };
                let _ = writeln!(text, "seedfast_{name}{labels} {value}");
            }
        }
        let mut metric = |name: &str, help: &str, value: u64| {
            heading(text, name, help);
            let _ = writeln!(text, "seedfast_{name} {value}");
        };
        metric(
            "peers_heard",
            "Deprecated: use seedfast_peers_connected.",
            self.mesh.connected_peers().len() as u64,
        );
        metric(
            "peers_connected",
            "Peers whose stream to this node is open.",
            self.mesh.connected_peers().len() as u64,
        );
        for (name, help, value) in transport_counters(&self.mesh.counts()) {
            metric(&[name, "_total"].concat(), help, value);
        }
        metric("rdma_connections", "Open connections over RDMA.", self.runtime.rdma_counts().connections);
        let ring = self.runtime.counts();
        metric("ring_enters_total", "System calls that hand requests to the kernel and wait.", ring.enters);
        metric("ring_requests_total", "Requests handed to the kernel.", ring.submissions);
    }
}

fn heading(text: &mut String, name: &str, help: &str) {
    let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
    let _ = writeln!(text, "# HELP seedfast_{name} {help}\n# TYPE seedfast_{name} {kind}");
}
