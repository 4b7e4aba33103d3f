//! The metrics that every node has, whichever server it runs. The group `seedfast-nodes` of the alerts uses only these.

use super::{NodeHost, NodeService};
use seedfast_boundary::MetricWriter;
use seedfast_runtime::runtime::Runtime;
use seedfast_runtime::{MonitoringRoutes, queue_overflows, transport_counters};
use std::rc::Rc;
use std::time::Duration;

/// One sample of a node's own metrics.
pub struct NodeMetric {
    /// The name, with its prefix.
    pub name: String,
    /// The description.
    pub help: &'static str,
    /// The names and the values of its labels, in the order of the names, as in the keys of a protocol's status.
    pub labels: Vec<(&'static str, String)>,
    /// The current value.
    pub value: f64,
}

/// The routes of a server, with the node's own metrics.
pub(super) struct HostRoutes<S> {
    pub(super) host: Rc<NodeHost>,
    pub(super) service: Rc<S>,
}

impl NodeMetric {
    /// `name` lacks the prefix.
    pub(crate) fn new(name: &str, help: &'static str, value: impl Into<u64>) -> Self {
        NodeMetric { name: format!("seedfast_{name}"), help, labels: Vec::new(), value: value.into() as f64 }
    }

    fn seconds(name: &str, help: &'static str, time: Duration) -> Self {
        NodeMetric { value: time.as_secs_f64(), ..NodeMetric::new(name, help, 0_u64) }
    }

    pub(crate) fn label(mut self, name: &'static str, value: impl ToString) -> Self {
        self.labels.push((name, value.to_string()));
        self
    }

    /// Whether it is a counter, and not a gauge.
    pub fn is_counter(&self) -> bool {
        self.name.ends_with("_total")
    }
}

impl NodeHost {
    /// Returns the samples of the node's own metrics, of which those with one name are adjacent.
    pub fn metrics(&self, service: &impl NodeService) -> Vec<NodeMetric> {
        let mut metrics = self.process_metrics(service);
        metrics.extend(self.peer_metrics(service));
        metrics.extend(self.diagnostics.gauges());
        metrics
    }

    fn process_metrics(&self, service: &impl NodeService) -> Vec<NodeMetric> {
        let now = self.secure.now().monotonic;
        let uptime = Duration::from(now.since(self.started)).as_secs();
        let is_ready = service.check_ready().is_ok();
        let is_recording = service.is_recording();
        let figures = self.figures.borrow();
        let longest = figures.longest_burst(now).into();
        vec![
            NodeMetric::new(
                "incarnation",
                "Number of starts on this data directory.",
                self.incarnation.get(),
            ),
            NodeMetric::new("uptime_seconds", "Seconds since the start of this node.", uptime),
            NodeMetric::new("ready", "Whether clients should be sent here.", is_ready),
            NodeMetric::new("connected_clients", "Clients connected now.", service.connected() as u64),
            NodeMetric::new("recording", "Whether turns are being recorded.", is_recording == Some(true)),
            NodeMetric::new("recording_ended", "Whether a recording has ended.", is_recording == Some(false)),
            NodeMetric::seconds("longest_turn_seconds", "The longest recent burst of turns.", longest),
            NodeMetric::new("writes_failed_total", "Writes and syncs that failed.", figures.device.failed),
        ]
    }

    fn peer_metrics(&self, service: &impl NodeService) -> Vec<NodeMetric> {
        let members = service.members();
        let connected = self.connected_peers();
        let (overflows, _) = queue_overflows(&self.mesh);
        let mut metrics = vec![
            NodeMetric::new("members", "Number of members of the cluster.", members.len() as u64),
            NodeMetric::new(
                "peers_connected",
                "Peers that are connected in both directions.",
                connected.len() as u64,
            ),
            NodeMetric::new("peers_queue_overflows_total", "Frames dropped at a full queue.", overflows),
        ];
        for (name, help, value) in transport_counters(&self.mesh.counts()) {
            metrics.push(NodeMetric::new(&format!("{name}_total"), help, value));
        }
        for member in members.without(self.node).iter() {
            let help = "Whether that member is connected.";
            metrics.push(
                NodeMetric::new("member_connected", help, connected.contains(member)).label("peer", member.0),
            );
        }
        metrics
    }
}

impl<S: NodeService> MonitoringRoutes for HostRoutes<S> {
    fn check_ready(&self) -> Result<(), String> {
        self.service.check_ready()
    }

    fn check_stoppable(&self) -> Result<(), String> {
        self.service.check_stoppable()
    }

    fn metrics_text(&self) -> String {
        let mut text = self.service.metrics_text();
        for samples in self.host.metrics(&*self.service).chunk_by(|one, other| one.name == other.name) {
            let first = &samples[0];
            let kind = if first.is_counter() { "counter" } else { "gauge" };
            let mut metric = MetricWriter::begin(&mut text, &first.name, kind, first.help);
            for sample in samples {
                metric.sample(&sample.labels, sample.value);
            }
        }
        text
    }
}
