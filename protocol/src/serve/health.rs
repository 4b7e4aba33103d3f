//! What a running node serves to clients and to its host. Readiness, metrics and status are computed between two bursts.

use super::backup::{self, NodeBackups};
use super::process::{HostedProcess, SharedProcess};
use super::shapes::PeerDifferences;
use super::{monitor, panics};
use crate::definition::InspectableProcess;
use crate::recording::RecordingTap;
use crate::stack::readiness::{HostedCondition, READING_LOG};
use crate::stack::{ClientFrontEnd, ClientPermissions};
use seedfast_boundary::{Duration, NodeId, PeerSet, one_line};
use seedfast_node::exit_error::ExitError;
use seedfast_node::host::{NodeHost, NodeService};
use seedfast_node::listeners::Visit;
use seedfast_node::security::{ClientAuthenticator, ClientRights, SecureStream, authenticate_native};
use seedfast_runtime::runtime::{Runtime, Stream};
use seedfast_runtime::transport::Refused;
use seedfast_runtime::{MonitoringRoutes, supersedes};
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

/// What the protocol, the flags and the directory of a node state about its service.
pub(super) struct ServiceFacts {
    /// What each client receives first.
    pub(super) greeting: Vec<u8>,
    pub(super) serves_clients: bool,
    pub(super) is_administrative: fn(&[u8]) -> bool,
    pub(super) has_admin_password: bool,
    pub(super) is_restored: bool,
    /// The advice for a node that has lost its data.
    pub(super) if_lost: &'static str,
}

/// Everything whose state is reported.
pub(super) struct ServerHealth {
    pub(super) host: Rc<NodeHost>,
    pub(super) hosted: Rc<RefCell<HostedProcess>>,
    pub(super) differences: PeerDifferences,
    pub(super) front_end: ClientFrontEnd,
    pub(super) facts: ServiceFacts,
    pub(super) backups: NodeBackups,
    /// It returns `None` without `--record`.
    is_recording: Box<dyn Fn() -> Option<bool>>,
    is_stopping: Cell<bool>,
    /// The first mistake of each of the protocol's methods for monitoring.
    mistakes: RefCell<BTreeMap<&'static str, String>>,
}

impl ServerHealth {
    pub(super) fn new(
        host: &Rc<NodeHost>,
        process: &SharedProcess,
        differences: PeerDifferences,
        front_end: ClientFrontEnd,
        tap: &RecordingTap,
        facts: ServiceFacts,
        backups: NodeBackups,
    ) -> Rc<Self> {
        Rc::new(ServerHealth {
            host: host.clone(),
            hosted: process.hosted.clone(),
            differences,
            front_end,
            facts,
            backups,
            is_recording: Box::new(tap.is_active()),
            is_stopping: Cell::new(false),
            mistakes: RefCell::default(),
        })
    }

    /// Returns the version of the decision on the members.
    fn members_version(&self) -> u64 {
        self.hosted.borrow().roster.version()
    }

    pub(super) fn disconnected_members(&self) -> PeerSet {
        self.members().without(self.host.node).and_not(self.host.connected_peers())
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
        let obstacle = match self.host.figures.borrow().device.check(self.host.runtime().now().monotonic) {
            _ if self.is_stopping.get() => Some("this node is stopping"),
            Err(why) => Some(why),
            Ok(()) => hosted.is_storing_types.get().then_some(READING_LOG),
        };
        HostedCondition { node: self.host.node, obstacle, progress: hosted.progress, members: self.members() }
    }

    fn check_admitted(&self) -> Result<(), String> {
        self.host.guard.obstacle().map_or(Ok(()), Err)
    }

    fn readiness(&self) -> Result<(), String> {
        self.check_admitted()?;
        let now = self.host.runtime().now().monotonic;
        self.condition()
            .check(|| self.ask("check_readiness", |process| process.check_readiness(now))?.map_err(shortened))
    }

    /// Returns all metrics.
    pub(super) fn metrics(&self) -> MetricSet {
        let mut metrics = self.protocol_metrics();
        for metric in self.host.metrics(self) {
            let sample = match metric.is_counter() {
                true => metrics.counter(&metric.name, metric.help, metric.value as u64),
                false => metrics.gauge(&metric.name, metric.help, metric.value),
            };
            metric.labels.iter().for_each(|(name, value)| _ = sample.label(name, value));
        }
        metrics
    }

    /// Returns the metrics that the host does not report.
    fn protocol_metrics(&self) -> MetricSet {
        let mut metrics = MetricSet::default();
        // After a panic, the samples before it remain.
        let _ = self.ask("report_metrics", |process| process.report_metrics(&mut metrics));
        if let Some(mistake) = remove_invalid_metrics(&mut metrics) {
            self.note_mistake("report_metrics", &mistake);
        }
        self.hosted.borrow().figures.report(&self.host.figures.borrow().device, &mut metrics);
        metrics.gauge(
            "seedfast_members_version",
            "Version of the decision on the members.",
            self.members_version(),
        );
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
        for peer in self.host.diagnostics.unreachable_peers() {
            failures.insert(peer.node.0, peer.explanation);
        }
        failures
    }

    pub(super) fn status(&self) -> NodeStatus {
        let reason = self.readiness().err();
        let state = self.ask("describe_state", |process| process.describe_state()).ok().flatten();
        // Collecting would sort, and users' sorts of such pairs would link to the unoptimised code of this crate.
        let mut metrics = BTreeMap::new();
        metrics.extend(self.metrics().values().filter(|(_, value)| value.is_finite()));
        let mut warnings: Vec<String> = self.mistakes.borrow().values().cloned().collect();
        warnings.extend(self.hosted.borrow().figures.full_warning());
        warnings.extend(self.hosted.borrow().figures.checkpoint_warning());
        warnings.extend(self.host.diagnostics.warnings());
        if self.is_recording() == Some(false) {
            warnings.push("the recording has ended: restart the node to begin the next one".into());
        }
        NodeStatus {
            node: self.host.node,
            release: env!("CARGO_PKG_VERSION").into(),
            ready: reason.is_none(),
            reason,
            members: self.members(),
            members_version: self.members_version(),
            connected: self.host.connected_peers(),
            connection_failures: self.connection_failures(),
            has_admin_password: self.facts.has_admin_password,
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

    /// The protocol's quorums are unknown here, so no other member may be missing or silent, and no link broken.
    fn check_stoppable(&self) -> Result<(), String> {
        // A protocol may be unready because its device is full, and only a restart with `grow` ends that.
        if self.hosted.borrow().figures.is_full() {
            self.check_admitted()?;
            self.condition().check(|| Ok(()))?;
        } else {
            self.check_ready()?;
        }
        self.host.diagnostics.check_restart()?;
        if let Some(NodeId(member)) = self.disconnected_members().iter().next() {
            return Err(format!("node {member} is not connected"));
        }
        let members = self.members();
        if let Some(NodeId(member)) = members.and(self.host.diagnostics.silent_peers()).iter().next() {
            return Err(format!("node {member} does not respond"));
        }
        self.host.diagnostics.check_links(members, members.len()).map_err(|link| link.to_string())
    }

    fn metrics_text(&self) -> String {
        self.protocol_metrics().to_string()
    }
}

impl NodeService for ServerHealth {
    const CHECK_INTERVAL: Duration = monitor::CHECK_INTERVAL;

    fn serve_client(
        self: Rc<Self>,
        _: usize,
        mut stream: SecureStream,
        authenticator: Option<ClientAuthenticator>,
    ) -> Visit {
        stream.write(&mut self.facts.greeting.clone());
        Box::pin(async move {
            let Some(rights) = authenticate_native(authenticator.as_ref(), &mut stream).await else { return };
            let is_forbidden: fn(&[u8]) -> bool = match rights {
                _ if !self.facts.serves_clients => |_| true,
                ClientRights::Ordinary => self.facts.is_administrative,
                ClientRights::All => |_| false,
            };
            let permissions = ClientPermissions { is_forbidden, may_back_up: rights == ClientRights::All };
            let runtime = self.host.runtime().clone();
            let mut front_end = self.front_end.clone();
            let health = self.clone();
            front_end.status = Rc::new(move || health.status().encode());
            if let Some(stream) = front_end.serve(runtime, stream, permissions).await {
                backup::serve(&self.backups, stream).await;
            }
        })
    }

    fn connected(&self) -> usize {
        self.front_end.connections.connected()
    }

    fn members(&self) -> PeerSet {
        self.hosted.borrow().roster.members()
    }

    fn voters(&self) -> PeerSet {
        self.members()
    }

    fn is_recording(&self) -> Option<bool> {
        (self.is_recording)()
    }

    fn check_accepted(&self) -> Result<(), ExitError> {
        let ServiceFacts { is_restored, if_lost, .. } = self.facts;
        let why = match self.host.mesh.reformatted() {
            Some(Refused::SelfReformatted { by: NodeId(peer), recorded, own })
                if is_restored && !supersedes(recorded, own) =>
            {
                format!(
                    "node {peer} has run with another directory of this node in this generation: restore all nodes \
                     under a new name, or {if_lost}"
                )
            }
            Some(why) => monitor::explain(why, &self.host.guard.advice_if_lost(if_lost)),
            None => return self.hosted.borrow().refusal.clone().map_or(Ok(()), Err),
        };
        Err(ExitError::usage(format!("{}: {why}", self.host.data.display())))
    }

    async fn withdraw(&self) {
        self.is_stopping.set(true);
    }

    fn close(&self) {
        self.front_end.connections.stop();
    }

    fn halt_error(&self, why: &str) -> ExitError {
        ExitError::halted(format!("node {} ({}) halted: {why}", self.host.node.0, self.host.data.display()))
    }
}
