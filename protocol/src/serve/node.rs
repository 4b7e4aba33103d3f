//! `serve`: runs one node with its data directory, its peers and its clients, all on one thread.

use super::data::{NodeIdentity, default_directory};
use super::introduction::NodeIntroduction;
use super::options::ServeNodeArgs;
use super::process::HostedProcess;
use super::{incarnation, members, monitor, shapes};
use crate::definition::{NodeConfig, NodeOrigin, ProtocolDefinition};
use crate::recording::RecordingTap;
use crate::stack::{self, ClientFrontEnd, greeting};
use seedfast_boundary::__private::{breaks_line, one_line};
use seedfast_boundary::{Duration, ObservationKind, Start};
use seedfast_node::__private::backend::log_backend;
use seedfast_node::__private::cluster::{Cluster, ClusterMember};
use seedfast_node::__private::exit_error::ExitError;
use seedfast_node::__private::listeners::{self, RESERVED, Visit};
use seedfast_node::__private::log::LogLevel;
use seedfast_node::__private::security::{
    Audience, ObservationSink, SecureListener, SecureRuntime, SecureStream,
};
use seedfast_node::__private::{directory, record, shutdown};
use seedfast_runtime::__private::Connections;
use seedfast_runtime::journal::DeviceOrigin;
use seedfast_runtime::runtime::drive::{DriveEnd, Ports, Stop, drive, start};
use seedfast_runtime::runtime::race::{Either, race};
use seedfast_runtime::runtime::{Listener, Membership, Runtime, Stream, Task};
use seedfast_runtime::transport::{JournalId, Mesh};
use seedfast_runtime_real::{RealRuntime, RealTask};
use std::backtrace::Backtrace;
use std::cell::Cell;
use std::io::{self, Write};
use std::panic::{self, AssertUnwindSafe};
use std::path::PathBuf;
use std::rc::Rc;
use std::{env, thread};
use tracing::{debug, error_span, info};

/// A node whose flags and data directory have been checked.
struct ServedNode {
    definition: ProtocolDefinition,
    config: NodeConfig,
    options: ServeNodeArgs,
    data: PathBuf,
    identity: NodeIdentity,
    cluster: Cluster,
}

/// Runs a node until it is asked to terminate.
pub(super) fn run(definition: ProtocolDefinition, options: ServeNodeArgs) -> Result<(), ExitError> {
    options.node.log.begin();
    let settings = options.node.settings(&definition)?;
    let data = options.data.clone().or_else(|| Some(default_directory(&definition, options.id?)));
    let data = data.ok_or_else(|| ExitError::usage("no node is named: add --id or --data"))?;
    let identity = NodeIdentity::read(&definition, &data)?;
    let node = options.id.unwrap_or(identity.node);
    let cluster = options.cluster.clone().unwrap_or_else(|| identity.members.clone());
    members::check(&definition, &cluster)?;
    identity.check(&data, node, &cluster)?;
    directory::sync(&data)?;

    let _span = error_span!("node", id = node.0).entered();
    seedfast_runtime_real::keep_freed_memory();
    let runtime = options.node.backend.runtime_options().busy_poll(options.busy_poll);
    let config = NodeConfig {
        origin: NodeOrigin::Founder,
        node,
        nodes: cluster.voters(),
        settings,
        has_transport: true,
    };
    let served = ServedNode { definition, config, options, data, identity, cluster };
    let restarts = catch_panic(|| seedfast_runtime_real::run(runtime, |runtime| served.serve(runtime)))
        .map_err(|panic| ExitError::halted(format!("node {} panicked{panic}", node.0)))?
        .map_err(|why| ExitError::usage(why.to_string()))??;
    if restarts { record::again() } else { Ok(()) }
}

impl ServedNode {
    /// Returns whether the node is to restart for a new recording.
    async fn serve(self, runtime: RealRuntime) -> Result<bool, ExitError> {
        let ServedNode { definition, config, options, data, identity, .. } = &self;
        let node = config.node;
        let secure = SecureRuntime {
            real: runtime.clone(),
            credentials: options.security.watch()?,
            rdma: options.rdma.available()?,
            observations: (options.node.log.level == Some(LogLevel::Debug)).then(log_sink),
        };
        let devices = vec![directory::open_journal(&runtime, identity.media, data).await?];
        log_backend(&runtime);
        directory::log_write_strategy(identity.size, devices[0].means());
        let me = self.cluster.replica(node).map_err(ExitError::usage)?;
        let listener = self.listen_for_clients(&secure, me).await?;
        let mut endpoint = self.connect_to_peers(&secure, me).await?;
        let differences = shapes::check_peers(&mut endpoint, (definition.peer_shapes)());
        let mesh = endpoint.watch();
        let check_accepted = || match mesh.reformatted() {
            Some(why) => Err(ExitError::usage(format!("{}: {}", data.display(), monitor::explain(why)))),
            None => Ok(()),
        };
        stack::join(&secure, &endpoint, config.nodes.without(node)).await;
        check_accepted()?;
        info!(
            protocol = definition.name,
            peers = endpoint.address(),
            clients = listener.as_ref().map(Listener::address),
            settings = ?config.settings,
            "listening"
        );

        let patience = Duration::from_nanos(options.client_timeout.as_nanos() as u64);
        let front_end = ClientFrontEnd::new(patience, &self.introduction());
        let accepting = listener.map(|listener| self.accept_clients(&runtime, listener, front_end.clone()));
        let ClientFrontEnd { clients, connections, .. } = front_end;
        let stop = Stop::default();
        let mut tap = RecordingTap::begin(&options.node.record, definition.name, identity.cluster, config)?;
        let (needs_renewal, view, nodes) = (tap.needs_renewal(), endpoint.watch(), config.nodes);
        let may_restart = move || needs_renewal() && view.connected_peers().with(node) == nodes;
        let renewal = options.node.record.clone().renewal(node, runtime.clone(), may_restart);
        let restarts = Rc::new(Cell::new(false));
        let reason = await_end(runtime.clone(), options.with_parent, renewal, restarts.clone());
        runtime.spawn(shut_down(runtime.clone(), reason, accepting, connections, stop.clone()));

        let mut process = HostedProcess::new(definition.process(config), data.clone(), stop.clone());
        let losses = process.losses.clone();
        runtime.spawn(monitor::run(
            runtime.clone(),
            endpoint.watch(),
            differences,
            losses,
            clients.clone(),
            stop.clone(),
        ));
        let incarnation = incarnation::next(data).map_err(|why| {
            ExitError::usage(format!("{}: this start cannot be counted: {why}", data.display()))
        })?;
        let start = Start { incarnation, ..start(&secure, identity.cluster, node, &endpoint, &devices) };
        let mut ports = Ports { endpoint, devices, clients, stop };
        let ended = drive(&secure, &mut process, start, &mut ports, &mut tap).await;
        tap.finish(&ended);
        check_accepted()?;
        if let Some(why) = process.refusal {
            return Err(ExitError::usage(why));
        }
        match ended {
            DriveEnd::Stopped => Ok(restarts.get()),
            DriveEnd::Halted(why) => {
                Err(ExitError::halted(format!("node {} ({}) halted: {why}", node.0, data.display())))
            }
        }
    }

    fn introduction(&self) -> String {
        let shapes = (self.definition.client_shapes)();
        shapes::warn_if_untraceable(&shapes);
        let NodeIdentity { cluster, ref name, .. } = self.identity;
        NodeIntroduction { cluster, name: name.clone(), members: self.cluster.clone(), shapes }.encode()
    }

    async fn listen_for_clients(
        &self,
        secure: &SecureRuntime,
        me: &ClusterMember,
    ) -> Result<Option<SecureListener>, ExitError> {
        if !self.definition.group_of(me.node).serves_clients {
            return Ok(None);
        }
        let address = self.options.listen.as_ref().unwrap_or(&me.clients);
        let listener = listeners::listen(secure, Audience::Clients, "clients", address).await?;
        self.options.security.check(Audience::Clients, &listener.address())?;
        Ok(Some(listener))
    }

    async fn connect_to_peers(
        &self,
        secure: &SecureRuntime,
        me: &ClusterMember,
    ) -> Result<Mesh<SecureRuntime>, ExitError> {
        let own = self.options.listen_peers.as_ref().unwrap_or(&me.peers).to_string();
        let address =
            |member: &ClusterMember| if member == me { own.clone() } else { member.peers.to_string() };
        let members = self.cluster.replicas.iter().map(|member| (member.node, address(member))).collect();
        let membership = Membership { cluster: self.identity.cluster, me: me.node, members };
        let journal = JournalId { serial: self.identity.serial, origin: DeviceOrigin::Founding };
        let identification = directory::identification(&self.data, journal)?;
        let mesh = listeners::open_mesh(secure, membership, identification, &own).await?;
        // No connection is accepted before this task next waits.
        self.options.security.check(Audience::Peers, mesh.address())?;
        Ok(mesh)
    }

    fn accept_clients(
        &self,
        runtime: &RealRuntime,
        listener: SecureListener,
        front_end: ClientFrontEnd,
    ) -> RealTask {
        let greeting =
            greeting::encode(self.definition.name, self.config.node, listener.credentials.has_password());
        let shared = (runtime.clone(), listener.credentials.clone(), front_end);
        let serve_stream = move |mut stream: SecureStream| -> Visit {
            let (runtime, credentials, front_end) = shared.clone();
            stream.write(&mut greeting.clone());
            Box::pin(async move {
                if listeners::admit(&runtime, &credentials, &mut stream).await {
                    front_end.serve(runtime, stream).await;
                }
            })
        };
        listeners::accept_all(runtime, "a client", listener, RESERVED, serve_stream)
    }
}

/// Waits for a request to terminate, or for `renewal`, which sets `restarts`.
async fn await_end(
    runtime: RealRuntime,
    with_parent: bool,
    renewal: impl Future<Output = ()>,
    restarts: Rc<Cell<bool>>,
) {
    let requested = shutdown::requested(runtime.clone(), with_parent);
    if let Either::Second(()) = race(&runtime, requested, renewal).await {
        info!("restarting to begin a new recording");
        restarts.set(true);
    }
}

/// Waits for a reason to end, lets pending requests finish for a bounded time, and stops the node.
async fn shut_down(
    runtime: RealRuntime,
    reason: impl Future<Output = ()>,
    accepting: Option<RealTask>,
    connections: Connections,
    stop: Stop,
) {
    reason.await;
    info!(clients = connections.connected(), "shutting down: finishing pending requests");
    if let Some(task) = accepting {
        task.cancel();
    }
    connections.stop();
    shutdown::drain(&runtime, || connections.connected()).await;
    stop.ask();
}

/// Returns the sink that logs the lines of `Context::log`.
fn log_sink() -> ObservationSink {
    Rc::new(|kind, bytes| {
        if kind == ObservationKind::LOG {
            debug!("{}", String::from_utf8_lossy(bytes));
        }
    })
}

/// Runs `work`, and returns the place and the message of its panic instead of printing them.
#[expect(clippy::disallowed_methods, reason = "it runs outside of the simulation")]
fn catch_panic<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    thread_local!(static LAST_PANIC: Cell<String> = const { Cell::new(String::new()) });
    let (print, owner) = (panic::take_hook(), thread::current().id());
    let wants_backtrace = env::var_os("RUST_BACKTRACE").is_some_and(|value| value != "0");
    panic::set_hook(Box::new(move |info| {
        let place = info.location().map(|place| format!(" at {place}")).unwrap_or_default();
        let panic = format!("{place}: {}", one_line(info.payload_as_str().unwrap_or("no message")));
        if wants_backtrace || cfg!(panic = "abort") || thread::current().id() != owner {
            // The previous hook would print the message as it is.
            if info.payload_as_str().is_some_and(|message| message.contains(breaks_line)) {
                let _ = writeln!(io::stderr(), "a thread panicked{panic}\n{}", Backtrace::capture());
            } else {
                print(info);
            }
        }
        LAST_PANIC.set(panic);
    }));
    panic::catch_unwind(AssertUnwindSafe(work)).map_err(|_| LAST_PANIC.take())
}
