//! Runs one node with its data directory, its peers and its clients, all on one thread: for `serve`, and for applications.

use super::addresses::KnownAddresses;
use super::data::{NodeIdentity, default_directory, if_lost};
use super::fixed::FixedValues;
use super::handle::{NodeAddresses, NodeError};
use super::health::ServerHealth;
use super::options::ServeNodeArgs;
use super::process::{HostedProcess, SharedProcess};
use super::{founding, incarnation, monitor, panics, shapes};
use crate::definition::{NodeConfig, ProtocolDefinition};
use crate::recording::RecordingTap;
use crate::stack::{self, ClientFrontEnd, greeting};
use seedfast_boundary::{Duration, NodeId, ObservationKind, Range, Start, one_line};
use seedfast_node::assembly::{self, AfterRun, ProcessOwner, ServerAssembly};
use seedfast_node::backend::log_backend;
use seedfast_node::exit_error::ExitError;
use seedfast_node::log::LogFormat;
use seedfast_node::security::{
    ClientRights, ObservationSink, SecureListener, SecureRuntime, authenticate_native,
};
use seedfast_node::{directory, history, persistence, record};
use seedfast_runtime::identity::IdentityGuard;
use seedfast_runtime::runtime::drive::{DriveEnd, Ports, Stop, drive, start};
use seedfast_runtime::runtime::race::{Either, race};
use seedfast_runtime::runtime::{Listener, Runtime, Stream, Task};
use seedfast_runtime::transport::Refused;
use seedfast_runtime::{supersedes, until_stopped};
use seedfast_typed::{OVERFLOW_ADVICE, with_overflow_report};

use std::path::PathBuf;
use std::rc::Rc;
use tracing::{Level, debug, error, error_span, info};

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
    let served = ServedNode::check(definition, options).map_err(NodeError::of)?;
    let (id, flags) = (served.config.node.0, served.options.server.clone());
    let _span = error_span!("node", id).entered();
    let report = overflow_line(id, flags.log.format);
    let serve = || assembly::run(flags, owner, |server| served.serve(server, on_start));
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
    fn check(definition: ProtocolDefinition, options: ServeNodeArgs) -> Result<Self, ExitError> {
        let settings = options.settings.values(&definition)?;
        let data = options.data.clone().or_else(|| Some(default_directory(&definition, options.id?)));
        let data = data.ok_or_else(|| ExitError::usage("no node is named: add --id or --data"))?;
        let identity = NodeIdentity::read(&definition, &data)?;
        FixedValues::of(&definition, &settings).check_stored(&data)?;
        let known = KnownAddresses::resolve(&definition, &identity, &data, &options)?;
        let (origin, node, nodes) = (identity.origin(), identity.node, identity.members.voters());
        let config = NodeConfig {
            origin,
            refounding: identity.refounding,
            node,
            nodes,
            present_members: known.members(),
            settings,
            has_transport: true,
        };
        Ok(ServedNode { definition, config, options, data, identity, known })
    }

    async fn serve(self, mut server: ServerAssembly, on_start: OnStart) -> Result<(), ExitError> {
        let ServedNode { definition, config, options, data, identity, known } = &self;
        let (node, flags, cluster) = (config.node, &options.server, known.nodes());
        server.secure.observations = tracing::enabled!(Level::DEBUG).then(log_sink);
        let (secure, runtime, stop) =
            (server.secure.clone(), server.secure.real.clone(), server.stop.clone());
        let files = server.files.clone();
        let synced = data.clone();
        files.run(move || directory::sync(&synced)).await?;
        let mut devices = vec![directory::open_journal(&runtime, identity.media, data).await?];
        let (risks, checked, media) = (flags.persistence, data.clone(), identity.media);
        files.run(move || risks.check(persistence::SYSFS.as_ref(), &checked, media, None)).await?;
        let fixed = FixedValues::of(definition, &config.settings);
        let (stored, locked) = (fixed.clone(), data.clone());
        files.run(move || stored.store(&locked)).await?;
        log_backend(&runtime);
        directory::log_write_strategy(identity.size, devices[0].means());
        let me = cluster.replica(node).map_err(ExitError::usage)?;
        // `format --join` asks at the port for clients, so some node needs one.
        let is_contact = definition.has_address_book() && definition.servers(config.nodes).is_empty();
        let listener = match definition.group_of(node).serves_clients || is_contact {
            true => Some(server.listen("clients", flags.listen.as_ref().unwrap_or(&me.clients)).await?),
            false => None,
        };
        let (owner, loaded) = (identity.clone(), data.clone());
        let (file, mut record) = files.run(move || founding::load(&owner, &loaded)).await?;
        let journals = vec![Range { at: 0, length: identity.size }];
        let store = history::begin_start(&files, file, &mut record, &mut devices[0], journals).await?;
        let transport_id = record.lineage.transport_id(identity.cluster);
        let identification = directory::identification(data, identity.journal())?;
        let mut endpoint = server.open_ports(transport_id, me, &cluster.replicas, identification).await?;
        let differences = shapes::check_peers(&mut endpoint, definition, fixed);
        let mut front_end = ClientFrontEnd::new(options.client_timeout.into());
        front_end.needs_subscription = !definition.has_address_book();
        let (roster, guard) = known.attach(&secure, &endpoint, &front_end, &files, record, store);
        let (mesh, if_lost) = (endpoint.watch(), if_lost(definition));
        let check_accepted = || match mesh.reformatted() {
            Some(Refused::SelfReformatted { by: NodeId(peer), recorded, own })
                if identity.is_restored && !supersedes(recorded, own) =>
            {
                Err(ExitError::usage(format!(
                    "{}: node {peer} has run with another directory of this node in this generation: restore all nodes \
                     under a new name, or {if_lost}",
                    data.display()
                )))
            }
            Some(why) => {
                Err(ExitError::usage(format!("{}: {}", data.display(), monitor::explain(why, if_lost))))
            }
            None => Ok(()),
        };
        stack::join(&secure, &endpoint, roster.members().without(node)).await;
        if roster.members().without(node).and_not(mesh.reached_peers()).is_empty() {
            // The last founder of a new cluster reports its start only after its first turn, as any other node does.
            let late = secure.sleep(secure.now().monotonic + FORMING_TIMEOUT);
            race(&secure, guard.until(|guard| guard.is_admitted() || guard.is_excluded()), late).await;
        }
        files.flush(&runtime).await;
        check_accepted()?;

        let tape = flags.record.begin(node, &files).await?;
        let mut tap = RecordingTap::begin(tape, definition, identity.cluster, config);
        let count_start = async || {
            let counted = data.clone();
            files.run(move || incarnation::next(&counted)).await.map_err(|why| {
                ExitError::of_io(&why, format!("{}: this start cannot be counted: {why}", data.display()))
            })
        };
        // An admitted node does not wait again before its first turn, so it is announced only once that has run.
        let mut incarnation = if guard.is_admitted() { Some(count_start().await?) } else { None };
        let hosted = HostedProcess::new(
            definition.with_inner_kinds().process(config),
            config.nodes,
            roster,
            guard.clone(),
            data.clone(),
            files.clone(),
            stop.clone(),
        );
        let mut process = SharedProcess {
            hosted: Rc::new(hosted.into()),
            clock: runtime.clone(),
            allows_caught_panics: definition.allows_caught_panics,
        };
        let clients = front_end.clients.clone();
        let has_admin_password = flags.security.admin_password_file.is_some();
        let health = ServerHealth::new(
            node,
            &process,
            (endpoint.watch(), differences),
            server.diagnostics(me, &endpoint, data),
            &front_end.connections,
            &tap,
            has_admin_password,
        );
        let addresses = NodeAddresses {
            peers: endpoint.address().to_owned(),
            clients: listener.as_ref().map(Listener::address),
            metrics: server.monitor(health.clone()),
        };
        if let Some(listener) = listener {
            self.accept_clients(&mut server, listener, front_end, health.clone());
        }
        let (needs_renewal, watched) = (tap.needs_renewal(), health.clone());
        let may_restart = move || needs_renewal() && watched.disconnected_members().is_empty();
        server.supervise(
            health.clone(),
            flags.record.clone().renewal(node, runtime.clone(), files.clone(), may_restart),
        );
        runtime.spawn(monitor::run(health.clone(), clients.clone(), stop.clone(), if_lost));
        info!(
            protocol = definition.name,
            generation = identity.generation.as_ref().map(|generation| generation.name()),
            peers = addresses.peers,
            clients = addresses.clients,
            metrics = addresses.metrics,
            settings = ?config.settings,
            "listening"
        );
        // It does not run if the first burst ends the node.
        let announcing = runtime.spawn(async move { on_start(addresses, health) });

        if incarnation.is_none() && await_admission(&secure, &guard, &stop).await {
            incarnation = Some(count_start().await?);
        }
        let mut ports = Ports { endpoint, devices, clients, stop };
        let mut ended = None;
        if let Some(incarnation) = incarnation {
            let start = Start {
                incarnation,
                ..start(&secure, identity.cluster, node, &ports.endpoint, &ports.devices)
            };
            ended = guard.while_admitted(drive(&secure, &mut process, start, &mut ports, &mut tap)).await;
        }
        if ended.is_none()
            && let Some(why) = guard.obstacle().filter(|_| guard.is_excluded())
        {
            error!("{why}");
            // It keeps responding to probes and to `status`, which name the cause.
            until_stopped(&ports.stop).await;
        }
        let ended = ended.unwrap_or(DriveEnd::Stopped);
        guard.finish();
        announcing.cancel();
        tap.finish(&ended);
        files.flush(&runtime).await;
        check_accepted()?;
        if let Some(why) = &process.hosted.borrow().refusal {
            return Err(why.clone());
        }
        match ended {
            DriveEnd::Stopped => Ok(()),
            DriveEnd::Halted(why) => {
                Err(ExitError::halted(format!("node {} ({}) halted: {why}", node.0, data.display())))
            }
        }
    }

    fn accept_clients(
        &self,
        server: &mut ServerAssembly,
        listener: SecureListener,
        mut front_end: ClientFrontEnd,
        health: Rc<ServerHealth>,
    ) {
        let greeting =
            greeting::encode(self.definition.name, self.config.node, listener.credentials.has_password());
        front_end.status = Rc::new(move || health.status().encode());
        let serves_clients = self.definition.group_of(self.config.node).serves_clients;
        let is_administrative = self.definition.is_administrative;
        let shared = (server.secure.clone(), front_end);
        server.accept("a client", listener, move |mut stream, authenticator| {
            let (secure, front_end) = shared.clone();
            stream.write(&mut greeting.clone());
            async move {
                let is_forbidden: fn(&[u8]) -> bool =
                    match authenticate_native(authenticator.as_ref(), &mut stream).await {
                        Some(_) if !serves_clients => |_| true,
                        Some(ClientRights::Ordinary) => is_administrative,
                        Some(ClientRights::All) => |_| false,
                        None => return,
                    };
                front_end.serve(secure.real, stream, is_forbidden).await;
            }
        });
    }
}

/// Waits until the cluster has formed. Returns false if the node is excluded or stopped first.
async fn await_admission(runtime: &SecureRuntime, guard: &IdentityGuard<SecureRuntime>, stop: &Stop) -> bool {
    if let Some(why) = guard.obstacle().filter(|_| !guard.is_excluded()) {
        info!("{why}");
    }
    let decided = guard.until(|guard| guard.is_admitted() || guard.is_excluded());
    race(runtime, decided, until_stopped(stop)).await == Either::First(()) && guard.is_admitted()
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
