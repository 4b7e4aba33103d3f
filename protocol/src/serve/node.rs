//! What a protocol's node supplies to [the host](host), for `serve` and for applications.

use super::addresses::KnownAddresses;
use super::backup::{DirectoryStorage, NodeBackups};
use super::data::{NodeIdentity, default_directory, if_lost};
use super::fixed::FixedValues;
use super::handle::{NodeAddresses, NodeError};
use super::health::{ServerHealth, ServiceFacts};
use super::options::ServeNodeArgs;
use super::process::{HostedProcess, SharedProcess};
use super::shapes::PeerDifferences;
use super::{founding, monitor, panics, shapes};
use crate::definition::{NodeConfig, ProtocolDefinition, served_config, settings_of};
use crate::recording::RecordingTap;
use crate::stack::backup::{SnapshotControl, SnapshotDevice, SnapshotLimits};
use crate::stack::{self, ClientFrontEnd, NodeRoster, greeting};
use seedfast_boundary::{Duration, ObservationKind, Range, Start, one_line};
use seedfast_node::assembly::{AfterRun, ProcessOwner};
use seedfast_node::exit_error::ExitError;
use seedfast_node::file_writer::FileWriter;
use seedfast_node::host::{
    self, BoundAddresses, ClientPort, NodeHost, NodeLayout, OpenTransport, ProcessConventions, ServerParts,
    ServerProgram, StoredNode,
};
use seedfast_node::log::LogFormat;
use seedfast_node::record;
use seedfast_node::security::{ObservationSink, SecureRuntime};
use seedfast_runtime::identity::IdentityGuard;
use seedfast_runtime::report_queues;
use seedfast_runtime::runtime::drive::DriveEnd;
use seedfast_runtime::runtime::race::race;
use seedfast_runtime::runtime::{Runtime, Task};
use seedfast_runtime_real::{RealDevice, RealRuntime, RealTask};
use seedfast_typed::{OVERFLOW_ADVICE, with_overflow_report};
use std::path::PathBuf;
use std::rc::Rc;
use tracing::{Level, debug, error_span, info};

/// Maximum time for which a founder that has reached all others delays its start until the cluster has formed.
const FORMING_TIMEOUT: Duration = Duration::from_secs(1);

/// Called on the node's thread once the protocol has started.
pub(super) type OnStart = Box<dyn FnOnce(NodeAddresses, Rc<ServerHealth>)>;

/// A node whose flags and data directory have been checked.
struct ServedNode {
    definition: ProtocolDefinition,
    config: NodeConfig,
    options: ServeNodeArgs,
    data: PathBuf,
    identity: NodeIdentity,
    known: KnownAddresses,
    on_start: Option<OnStart>,
    /// The task that calls it.
    announcing: Option<RealTask>,
}

/// What follows the peers from the opening of the transport on.
struct ProtocolPeers {
    roster: NodeRoster<SecureRuntime>,
    differences: PeerDifferences,
    front_end: ClientFrontEnd,
}

/// Runs `serve`, which has the whole process for its node.
pub(super) fn command(definition: ProtocolDefinition, options: ServeNodeArgs) -> Result<(), ExitError> {
    options.server.log.begin();
    panics::install_hook();
    match run(definition, options, ProcessOwner::Server, Box::new(|_, _| {})) {
        Ok(AfterRun::Nothing) => Ok(()),
        Ok(AfterRun::Restart) => record::again(),
        Err(NodeError::Refused(why)) => Err(ExitError::usage(why)),
        Err(error) => Err(ExitError::halted(error.to_string())),
    }
}

/// Runs one incarnation on this thread.
pub(super) fn run(
    definition: ProtocolDefinition,
    options: ServeNodeArgs,
    owner: ProcessOwner,
    on_start: OnStart,
) -> Result<AfterRun, NodeError> {
    let served = ServedNode::check(definition, options, on_start).map_err(NodeError::of)?;
    let layout = served.layout().map_err(NodeError::of)?;
    let id = served.config.node.0;
    let _span = error_span!("node", id).entered();
    let report = overflow_line(id, layout.flags.log.format);
    let serve = || host::run(layout, owner, served);
    panics::catch(|| with_overflow_report(Some(report.into()), serve))
        .map_err(|panic| NodeError::Panicked(format!("node {id} {panic}")))?
        .map_err(NodeError::of)
}

/// Returns the line of the log for a stack overflow. It is prepared in advance, so it has no time.
fn overflow_line(id: u8, format: LogFormat) -> String {
    let message = format!("stack overflow: {OVERFLOW_ADVICE}");
    match format {
        LogFormat::Text => format!("ERROR node{{id={id}}}: {message}\n"),
        LogFormat::Json => {
            let span = serde_json::json!({ "id": id, "name": "node" });
            format!("{}\n", serde_json::json!({ "level": "ERROR", "message": message, "span": span }))
        }
    }
}

impl ServedNode {
    fn check(
        definition: ProtocolDefinition,
        options: ServeNodeArgs,
        on_start: OnStart,
    ) -> Result<Self, ExitError> {
        let settings = options.settings.values(&definition)?;
        let data = options.data.clone().or_else(|| Some(default_directory(&definition, options.id?)));
        let data = data.ok_or_else(|| ExitError::usage("no node is named: add --id or --data"))?;
        let identity = NodeIdentity::read(&definition, &data)?;
        FixedValues::of(&definition, &settings).check_stored(&data)?;
        let known = KnownAddresses::resolve(&definition, &identity, &data, &options)?;
        let (origin, node, nodes) = (identity.origin(), identity.node, identity.members.voters());
        let config = served_config(node, nodes, known.members(), origin, identity.refounding, settings);
        Ok(ServedNode {
            definition,
            config,
            options,
            data,
            identity,
            known,
            on_start: Some(on_start),
            announcing: None,
        })
    }

    fn layout(&self) -> Result<NodeLayout, ExitError> {
        let ServedNode { config, identity, .. } = self;
        let flags = self.options.server.clone();
        let cluster = self.known.nodes();
        let me = cluster.replica(config.node).map_err(ExitError::usage)?.clone();
        let has_port = self.has_client_port();
        let port =
            ClientPort { whom: "clients", address: flags.listen.as_ref().unwrap_or(&me.clients).clone() };
        Ok(NodeLayout {
            flags,
            data: self.data.clone(),
            media: identity.media,
            journals: vec![Range { at: 0, length: identity.size }],
            dax: None,
            cluster: identity.cluster,
            me,
            nodes: cluster.replicas,
            admin_port: (!has_port).then(|| port.address.clone()),
            client_ports: has_port.then_some(port).into_iter().collect(),
            process: ProcessConventions {
                observations: tracing::enabled!(Level::DEBUG).then(log_sink),
                numbers_incarnations: true,
                is_completed: self.definition.is_completed,
                refuse_input: None,
            },
        })
    }

    fn has_client_port(&self) -> bool {
        let ServedNode { definition, config, .. } = self;
        // `format --join` asks at the port for clients, so some node needs one.
        let is_contact = definition.has_address_book() && definition.servers(config.nodes).is_empty();
        definition.group_of(config.node).serves_clients || is_contact
    }

    fn fixed_values(&self) -> FixedValues {
        FixedValues::of(&self.definition, settings_of(&self.config))
    }

    fn backups(&self, host: &NodeHost, roster: NodeRoster<SecureRuntime>) -> NodeBackups {
        let identity = NodeIdentity { members: self.known.founders().clone(), ..self.identity.clone() };
        NodeBackups {
            runtime: host.secure.clone(),
            stop: host.stop.clone(),
            device: SnapshotControl::new(identity.size, SnapshotLimits::SHIPPED),
            guard: host.guard.clone(),
            roster,
            crash_limit: self.definition.crash_limit,
            storage: DirectoryStorage {
                data: self.data.clone(),
                identity: identity.encode(),
                files: host.files.clone(),
            },
        }
    }

    fn facts(&self, host: &NodeHost) -> ServiceFacts {
        let definition = &self.definition;
        let usual = greeting::encode(definition.name, host.node, host.secure.credentials.has_password());
        ServiceFacts {
            greeting: if self.has_client_port() { usual } else { greeting::of_admin_port(&usual) },
            serves_clients: definition.group_of(host.node).serves_clients,
            is_administrative: definition.is_administrative,
            has_admin_password: self.options.server.security.admin_password_file.is_some(),
            is_restored: self.identity.is_restored,
            if_lost: if_lost(definition),
        }
    }
}

impl ServerProgram for ServedNode {
    type Peers = ProtocolPeers;
    type Service = ServerHealth;
    type Process = SharedProcess;
    type Tap = RecordingTap;
    type Device = SnapshotDevice<RealDevice>;

    async fn load(
        &self,
        _: &RealRuntime,
        files: &FileWriter,
        _: &mut Vec<RealDevice>,
    ) -> Result<StoredNode, ExitError> {
        let fixed = self.fixed_values();
        let identity = self.identity.clone();
        let data = self.data.clone();
        let load = move || fixed.store(&data).and_then(|()| founding::load(&identity, &data));
        let (file, record) = files.run(load).await?;
        let transport_id = record.lineage.transport_id(self.identity.cluster);
        let founders = self.known.awaited_founders(&record.lineage);
        Ok(StoredNode { journal: self.identity.journal(), transport_id, founders, record, file })
    }

    fn attach(&self, transport: OpenTransport<'_>) -> (Rc<IdentityGuard<SecureRuntime>>, ProtocolPeers) {
        let OpenTransport { runtime, mesh, files, record, store, .. } = transport;
        let differences = shapes::check_peers(mesh, &self.definition, self.fixed_values());
        let mut front_end = ClientFrontEnd::new(self.options.client_timeout.into());
        front_end.needs_subscription = !self.definition.has_address_book();
        let (roster, guard) = self.known.attach(runtime, mesh, &front_end, files, record, store);
        report_queues(mesh);
        (guard, ProtocolPeers { roster, differences, front_end })
    }

    async fn assemble(
        &self,
        host: &Rc<NodeHost>,
        peers: ProtocolPeers,
        _: &Start,
    ) -> Result<ServerParts<Self>, ExitError> {
        let ServedNode { definition, config, .. } = self;
        let ProtocolPeers { roster, differences, front_end } = peers;
        meet_peers(host, &roster).await;
        let record = self.options.server.record.clone();
        let tape = record.begin(host.node, &host.files).await?;
        let tap = RecordingTap::begin(tape, definition, self.identity.cluster, config);
        let backups = self.backups(host, roster.clone());
        let hosted = HostedProcess::new(
            definition.with_inner_kinds().process(config),
            config.nodes,
            roster,
            host.clone(),
        );
        let process = SharedProcess {
            hosted: Rc::new(hosted.into()),
            allows_caught_panics: definition.allows_caught_panics,
        };
        let clients = front_end.clients.clone();
        let service =
            ServerHealth::new(host, &process, differences, front_end, &tap, self.facts(host), backups);
        let needs_renewal = tap.needs_renewal();
        let health = service.clone();
        let may_restart = move || needs_renewal() && health.disconnected_members().is_empty();
        let renewal = record.renewal(host.node, host.runtime().clone(), host.files.clone(), may_restart);
        Ok(ServerParts { service, process, tap, clients, renewal: Box::pin(renewal) })
    }

    fn wrap_device(health: &ServerHealth, device: RealDevice) -> SnapshotDevice<RealDevice> {
        SnapshotDevice::new(device, health.backups.device.clone())
    }

    fn announce(&mut self, health: &Rc<ServerHealth>, addresses: BoundAddresses) {
        let BoundAddresses { peers, clients, metrics } = addresses;
        info!(
            protocol = self.definition.name,
            generation = self.identity.generation.as_ref().map(|generation| generation.name()),
            peers,
            clients,
            metrics,
            settings = ?settings_of(&self.config),
            "listening"
        );
        let runtime = health.host.runtime();
        runtime.spawn(monitor::run(health.clone()));
        let health = health.clone();
        // It does not run if the first burst ends the node.
        let call =
            |on_start: OnStart| async move { on_start(NodeAddresses { peers, clients, metrics }, health) };
        self.announcing = self.on_start.take().map(|on_start| runtime.spawn(call(on_start)));
    }

    fn finish(self, _: SharedProcess, tap: RecordingTap, ended: &DriveEnd) {
        self.announcing.into_iter().for_each(Task::cancel);
        tap.finish(ended);
    }
}

/// Gives the peers that run the time to object to this node, and stores what they have reported.
async fn meet_peers(host: &NodeHost, roster: &NodeRoster<SecureRuntime>) {
    let NodeHost { secure, mesh, guard, .. } = host;
    let peers = || roster.members().without(host.node);
    stack::await_peers(secure, mesh, peers()).await;
    if peers().and_not(mesh.reached_peers()).is_empty() {
        // The last founder of a new cluster reports its start only after its first turn, as any other node does.
        let late = secure.sleep(secure.now().monotonic + FORMING_TIMEOUT);
        race(secure, guard.until(|guard| guard.is_admitted() || guard.is_excluded()), late).await;
    }
    host.files.flush(secure).await;
}

/// Returns the sink that logs the lines of `Context::log`.
fn log_sink() -> ObservationSink {
    Rc::new(|kind, bytes| {
        if kind == ObservationKind::LOG {
            // The subscriber of an application may not escape line breaks.
            debug!("{}", one_line(&String::from_utf8_lossy(bytes)));
        }
    })
}
