//! The readiness, the metrics and the status of a running node. They are computed on request, between two bursts.

use super::panics;
use super::process::{HostedProcess, SharedProcess};
use super::shapes::PeerDifferences;
use crate::definition::InspectableProcess;
use crate::recording::RecordingTap;
use crate::stack::readiness::{HostedCondition, READING_LOG};
use seedfast_boundary::{NodeId, PeerSet, one_line};
use seedfast_node::assembly::ServedClients;
use seedfast_node::diagnostics::{DiagnosticGauge, NodeDiagnostics};
use seedfast_node::security::SecureRuntime;
use seedfast_runtime::runtime::Runtime;
use seedfast_runtime::transport::MeshView;
use seedfast_runtime::{Connections, MonitoringRoutes, queue_overflows, transport_counters};
use seedfast_runtime_real::RealRuntime;
use seedfast_typed::{MetricSet, remove_invalid_metrics};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use tracing::warn;

/// Maximum length of a protocol's state or reason in a status, in bytes.
const MAX_TEXT: usize = 4096;

/// What a node reports about itself. `status --json` prints these fields.
///
/// It needs the feature `serve`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeStatus {
    /// The id of the node.
    pub node: NodeId,
    /// The version of Seedfast with which it was built.
    pub release: String,
    /// Whether clients should be sent to it.
    pub ready: bool,
    /// Why it is not ready.
    pub reason: Option<String>,
    /// The members of the cluster, according to this node.
    pub members: PeerSet,
    /// The version of that decision; 0 for the founders.
    pub members_version: u64,
    /// The nodes to which it is connected in both directions.
    pub connected: PeerSet,
    /// Why it cannot connect to a member, by the id of that member.
    pub connection_failures: BTreeMap<u8, String>,
    /// Whether it has an `--admin-password-file`.
    pub has_admin_password: bool,
    /// The first 4 KiB of the protocol's `describe_state`.
    pub state: Option<String>,
    /// What an operator should attend to, such as a checkpoint that will soon not fit.
    pub warnings: Vec<String>,
    /// The finite values of `/metrics`, by the names of their series.
    #[serde(serialize_with = "with_integers")]
    pub metrics: BTreeMap<String, f64>,
}

impl NodeStatus {
    pub(super) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("all keys are strings")
    }
}

/// Writes 5 instead of 5.0, so that a shell can compare it.
fn with_integers<S: Serializer>(metrics: &BTreeMap<String, f64>, serializer: S) -> Result<S::Ok, S::Error> {
    let number =
        |value: f64| if value as i64 as f64 == value { Value::from(value as i64) } else { value.into() };
    serializer.collect_map(metrics.iter().map(|(name, value)| (name, number(*value))))
}

/// Everything whose state is reported.
pub(super) struct ServerHealth {
    node: NodeId,
    pub(super) runtime: RealRuntime,
    pub(super) hosted: Rc<RefCell<HostedProcess>>,
    pub(super) mesh: MeshView<SecureRuntime>,
    pub(super) differences: PeerDifferences,
    diagnostics: NodeDiagnostics,
    connections: Connections,
    /// It returns `None` without `--record`.
    is_recording: Box<dyn Fn() -> Option<bool>>,
    is_stopping: Cell<bool>,
    has_admin_password: bool,
    /// The first mistake of each of the protocol's methods for monitoring.
    mistakes: RefCell<BTreeMap<&'static str, String>>,
}

impl ServerHealth {
    pub(super) fn new(
        node: NodeId,
        process: &SharedProcess,
        (mesh, differences): (MeshView<SecureRuntime>, PeerDifferences),
        diagnostics: NodeDiagnostics,
        connections: &Connections,
        tap: &RecordingTap,
        has_admin_password: bool,
    ) -> Rc<Self> {
        Rc::new(ServerHealth {
            node,
            runtime: process.clock.clone(),
            hosted: process.hosted.clone(),
            mesh,
            differences,
            diagnostics,
            connections: connections.clone(),
            is_recording: Box::new(tap.is_active()),
            is_stopping: Cell::new(false),
            has_admin_password,
            mistakes: RefCell::default(),
        })
    }

    /// Returns the present members, and the version of that decision.
    fn members(&self) -> (PeerSet, u64) {
        let roster = &self.hosted.borrow().roster;
        (roster.members(), roster.version())
    }

    fn connected_peers(&self) -> PeerSet {
        self.mesh.connected_peers().and(self.mesh.reached_peers())
    }

    pub(super) fn disconnected_members(&self) -> PeerSet {
        self.members().0.without(self.node).and_not(self.connected_peers())
    }

    pub(super) fn update_diagnostics(&self) {
        self.diagnostics.update(self.members().0);
    }

    /// Calls a method of the protocol that only reads. Its panic does not end the node: one scrape would end them all.
    fn ask<T>(
        &self,
        method: &'static str,
        call: impl FnOnce(&dyn InspectableProcess) -> T,
    ) -> Result<T, String> {
        if self.hosted.borrow().figures.incarnation == 0 {
            return Err("the protocol has not started".into());
        }
        panics::catch(|| call(&*self.hosted.borrow().process))
            .map_err(|panic| shortened(format!("`{method}` {panic}")))
            .inspect_err(|mistake| self.note_mistake(method, mistake))
    }

    fn note_mistake(&self, method: &'static str, mistake: &str) {
        self.mistakes.borrow_mut().entry(method).or_insert_with(|| {
            warn!("{mistake}");
            mistake.to_owned()
        });
    }

    fn condition(&self) -> HostedCondition {
        let hosted = self.hosted.borrow();
        let obstacle = match hosted.figures.device.check(self.runtime.now().monotonic) {
            _ if self.is_stopping.get() => Some("this node is stopping"),
            Err(why) => Some(why),
            Ok(()) => hosted.is_storing_types.get().then_some(READING_LOG),
        };
        HostedCondition { node: self.node, obstacle, progress: hosted.progress, members: self.members().0 }
    }

    fn check_admitted(&self) -> Result<(), String> {
        self.hosted.borrow().guard.obstacle().map_or(Ok(()), Err)
    }

    fn readiness(&self) -> Result<(), String> {
        self.check_admitted()?;
        let now = self.runtime.now().monotonic;
        self.condition()
            .check(|| self.ask("check_readiness", |process| process.check_readiness(now))?.map_err(shortened))
    }

    pub(super) fn metrics(&self) -> MetricSet {
        let mut metrics = MetricSet::default();
        // After a panic, the samples before it remain.
        let _ = self.ask("report_metrics", |process| process.report_metrics(&mut metrics));
        if let Some(mistake) = remove_invalid_metrics(&mut metrics) {
            self.note_mistake("report_metrics", &mistake);
        }
        self.hosted.borrow().figures.report(self.runtime.now().monotonic, &mut metrics);
        for (name, help, value) in transport_counters(&self.mesh.counts()) {
            metrics.counter(&format!("seedfast_{name}_total"), help, value);
        }
        let (overflows, _) = queue_overflows(&self.mesh);
        metrics.counter("seedfast_peers_queue_overflows_total", "Frames dropped at a full queue.", overflows);
        let ((members, version), peers) = (self.members(), self.connected_peers());
        let is_recording = (self.is_recording)();
        metrics.gauge("seedfast_ready", "Whether clients should be sent here.", self.readiness().is_ok());
        metrics.gauge("seedfast_connected_clients", "Clients connected now.", self.connections.connected());
        metrics.gauge(
            "seedfast_peers_connected",
            "Peers that are connected in both directions.",
            peers.len(),
        );
        metrics.gauge("seedfast_members", "Number of members of the cluster.", members.len());
        metrics.gauge("seedfast_members_version", "Version of the decision on the members.", version);
        metrics.gauge("seedfast_recording", "Whether turns are being recorded.", is_recording == Some(true));
        metrics.gauge(
            "seedfast_recording_ended",
            "Whether a recording has ended.",
            is_recording == Some(false),
        );
        for member in members.without(self.node).iter() {
            metrics
                .gauge(
                    "seedfast_member_connected",
                    "Whether that member is connected.",
                    peers.contains(member),
                )
                .label("peer", member.0);
        }
        for DiagnosticGauge { name, help, labels, value } in self.diagnostics.gauges() {
            let sample = metrics.gauge(&format!("seedfast_{name}"), help, value);
            labels.iter().for_each(|(name, value)| _ = sample.label(name, value));
        }
        metrics
    }

    fn connection_failures(&self) -> BTreeMap<u8, String> {
        let mut failures = BTreeMap::new();
        for peer in self.disconnected_members().iter() {
            if let Some(difference) = self.differences.borrow().get(&peer) {
                failures.insert(peer.0, format!("it {difference}"));
            }
        }
        // A peer that was refused may have stopped since.
        for peer in self.diagnostics.unreachable_peers() {
            failures.insert(peer.node.0, peer.explanation);
        }
        failures
    }

    pub(super) fn status(&self) -> NodeStatus {
        let (members, members_version) = self.members();
        let reason = self.readiness().err();
        let state = self.ask("describe_state", |process| process.describe_state()).ok().flatten();
        let metrics = self.metrics().values().filter(|(_, value)| value.is_finite()).collect();
        let mut warnings: Vec<String> = self.mistakes.borrow().values().cloned().collect();
        warnings.extend(self.hosted.borrow().figures.full_warning());
        warnings.extend(self.hosted.borrow().figures.checkpoint_warning());
        warnings.extend(self.diagnostics.warnings());
        if (self.is_recording)() == Some(false) {
            warnings.push("the recording has ended: restart the node to begin the next one".into());
        }
        NodeStatus {
            node: self.node,
            release: env!("CARGO_PKG_VERSION").into(),
            ready: reason.is_none(),
            reason,
            members,
            members_version,
            connected: self.connected_peers(),
            connection_failures: self.connection_failures(),
            has_admin_password: self.has_admin_password,
            state: state.map(shortened),
            warnings,
            metrics,
        }
    }
}

fn shortened(mut text: String) -> String {
    if text.len() > MAX_TEXT {
        text.replace_range(text.floor_char_boundary(MAX_TEXT).., "...");
    }
    text
}

impl MonitoringRoutes for ServerHealth {
    fn check_ready(&self) -> Result<(), String> {
        self.readiness().map_err(|why| one_line(&why))
    }

    /// The protocol's quorums are unknown here, so no other member may be missing or silent.
    fn check_stoppable(&self) -> Result<(), String> {
        // A protocol may be unready because its device is full, and only a restart with `grow` ends that.
        if self.hosted.borrow().figures.is_full() {
            self.check_admitted()?;
            self.condition().check(|| Ok(()))?;
        } else {
            self.check_ready()?;
        }
        self.diagnostics.check_restart()?;
        if let Some(NodeId(member)) = self.disconnected_members().iter().next() {
            return Err(format!("node {member} is not connected"));
        }
        match self.members().0.and(self.diagnostics.silent_peers()).iter().next() {
            Some(NodeId(member)) => Err(format!("node {member} does not respond")),
            None => Ok(()),
        }
    }

    fn metrics_text(&self) -> String {
        self.metrics().to_string()
    }
}

impl ServedClients for ServerHealth {
    fn connected(&self) -> usize {
        self.connections.connected()
    }

    async fn withdraw(&self) {
        self.is_stopping.set(true);
    }

    fn close(&self) {
        self.connections.stop();
    }
}
