//! The flags that every server has, and the ports of its [host](crate::host), from their opening to the shutdown.

use crate::backend::BackendOptions;
use crate::cluster::{ClusterMember, HostPort};
use crate::diagnostics::{BoundPort, NodeDiagnostics};
use crate::exit_error::ExitError;
use crate::file_writer::FileWriter;
use crate::host::NodeService;
use crate::listeners::{RESERVED, Visit, accept_all, listen_when_possible};
use crate::log::LogOptions;
use crate::persistence::PersistenceFlags;
use crate::record::{self, RecordOptions};
use crate::recovery::AbsentFlag;
use crate::security::{
    Audience, ClientAuthenticator, ClientGate, RdmaUse, SecureListener, SecureRuntime, SecureStream,
    SecurityOptions,
};
use crate::shutdown;
use seedfast_boundary::{ClusterId, Duration};
use seedfast_runtime::identity::IdentityGuard;
use seedfast_runtime::runtime::drive::Stop;
use seedfast_runtime::runtime::race::{Either, race};
use seedfast_runtime::runtime::{Error, Listener, Membership, Runtime, Task};
use seedfast_runtime::transport::{Identification, Limits, Mesh};
use seedfast_runtime::{MonitoringRoutes, serve_monitoring};
use seedfast_runtime_real::{RealRuntime, RealTask, keep_freed_memory, open_more_files};
use std::cell::Cell;
use std::path::Path;
use std::pin::Pin;
use std::rc::Rc;
use tracing::info;

/// Maximum duration of an HTTP request for monitoring.
const HTTP_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum time for which the node of an application waits for an address, or for its credentials. Its caller has no
/// handle yet to stop it with.
const EMBEDDED_PATIENCE: Duration = Duration::from_secs(60);
/// The time after which a node that does not listen yet begins to handle requests for its shutdown.
const USUAL_STEP_TIME: Duration = Duration::from_millis(200);

// The flags that every `serve` has. A doc comment here could replace the description of the command.
#[derive(clap::Args, Clone)]
#[expect(missing_docs, reason = "clap would put a doc comment into the help")]
pub struct ServerFlags {
    /// Client listen address [default: the one in --cluster]
    #[arg(long, value_name = "HOST:PORT")]
    pub listen: Option<HostPort>,
    /// Peer listen address [default: the one in --cluster]
    #[arg(long, value_name = "HOST:PORT")]
    pub listen_peers: Option<HostPort>,
    /// Listen address for /livez, /readyz, /stoppable and /metrics over HTTP
    #[arg(long, value_name = "HOST:PORT")]
    pub metrics: Option<HostPort>,
    /// Whether to connect to the peers over RDMA
    #[arg(long, value_name = "WHEN", value_enum, default_value_t)]
    pub rdma: RdmaUse,
    /// Spin instead of sleeping while no other thread needs the CPU: the lowest latency, but it occupies one CPU
    #[arg(long)]
    pub busy_poll: bool,
    /// Terminate at the end of standard input, for a server that must not outlive its parent process
    #[arg(long)]
    pub with_parent: bool,
    #[command(flatten)]
    pub absent: AbsentFlag,
    #[command(flatten)]
    pub persistence: PersistenceFlags,
    #[command(flatten)]
    pub record: RecordOptions,
    #[command(flatten)]
    pub backend: BackendOptions,
    #[command(flatten)]
    pub log: LogOptions,
    #[command(flatten)]
    pub security: SecurityOptions,
}

/// Who decides about the state of the operating system's process.
pub enum ProcessOwner {
    /// The server, which handles signals, tunes the allocator and raises the limit of open files.
    Server,
    /// An application. The server changes none of that, and shuts down when this future completes.
    Application(Pin<Box<dyn Future<Output = ()>>>),
}

/// What follows an orderly shutdown.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum AfterRun {
    /// The server ends.
    Nothing,
    /// The next run begins at once, with a new recording.
    Restart,
}

/// The credentials and the ports of a server.
pub(crate) struct ServerAssembly {
    /// The runtime of the transport.
    pub(crate) secure: SecureRuntime,
    flags: ServerFlags,
    /// Completes when the owner requests the shutdown.
    requested: Pin<Box<dyn Future<Output = ()>>>,
    /// Maximum time to wait for the address of a port.
    patience: Option<Duration>,
    gate: ClientGate,
    client_ports: Vec<BoundPort>,
    accepting: Vec<RealTask>,
    monitoring: Option<SecureListener>,
}

/// Adapts the operating system's process to a server, unless an application owns it.
pub(crate) fn tune_process(owner: &ProcessOwner) {
    if matches!(owner, ProcessOwner::Server) {
        keep_freed_memory();
        record::delay_crashes();
        // Listeners keep to whichever limit results.
        let _ = open_more_files();
    }
}

/// Runs a step of the start that may wait, and abandons it once the shutdown is `requested`.
async fn unless_stopped<T>(
    runtime: &RealRuntime,
    requested: impl Future<Output = ()>,
    step: impl Future<Output = Result<T, ExitError>>,
) -> Result<T, ExitError> {
    let stopped = async {
        // Until then signals keep their default action, which also ends a start that hangs later, on its disk.
        runtime.sleep(runtime.now().monotonic + USUAL_STEP_TIME).await;
        requested.await;
    };
    match race(runtime, step, stopped).await {
        Either::First(done) => done,
        Either::Second(()) => Err(ExitError::stopped()),
    }
}

impl ServerAssembly {
    /// Loads the credentials as soon as they can be used, unless the shutdown is requested first.
    pub(crate) async fn new(
        real: RealRuntime,
        files: &FileWriter,
        flags: ServerFlags,
        owner: ProcessOwner,
    ) -> Result<Self, ExitError> {
        let (mut requested, patience): (Pin<Box<dyn Future<Output = ()>>>, _) = match owner {
            ProcessOwner::Server => (Box::pin(shutdown::requested(real.clone(), flags.with_parent)), None),
            ProcessOwner::Application(requested) => (requested, Some(EMBEDDED_PATIENCE)),
        };
        let rdma = flags.rdma.available()?;
        let loading = flags.security.load_when_possible(&real, files, patience);
        let credentials = unless_stopped(&real, &mut requested, loading).await?;
        Ok(ServerAssembly {
            gate: ClientGate::start(&real, &credentials),
            secure: SecureRuntime { real, credentials, rdma, observations: None },
            flags,
            requested,
            patience,
            client_ports: Vec::new(),
            accepting: Vec::new(),
            monitoring: None,
        })
    }

    /// Opens a port as soon as its address is there, unless the shutdown is requested first.
    async fn open<T, F: Future<Output = Result<T, Error>>>(
        &mut self,
        whom: &str,
        address: &str,
        open: impl FnMut() -> F,
    ) -> Result<T, ExitError> {
        let runtime = &self.secure.real;
        let opening = listen_when_possible(runtime, whom, address, self.patience, open);
        unless_stopped(runtime, &mut self.requested, opening).await
    }

    async fn listen_for(
        &mut self,
        audience: Audience,
        whom: &str,
        address: &HostPort,
    ) -> Result<SecureListener, ExitError> {
        let (secure, address) = (self.secure.clone(), address.to_string());
        self.open(whom, &address, || secure.listen_for(audience, &address)).await
    }

    /// Opens a port for clients, before [`open_ports`](Self::open_ports). `whom` names them in errors.
    pub(crate) async fn listen(
        &mut self,
        whom: &str,
        address: &HostPort,
    ) -> Result<SecureListener, ExitError> {
        let listener = self.listen_for(Audience::Clients, whom, address).await?;
        self.client_ports.push(BoundPort { requested: address.clone(), bound: listener.address() });
        Ok(listener)
    }

    /// Opens the port of a node that serves no clients, unless it would be less protected than the node's data are so far.
    pub(crate) async fn listen_if_possible(&self, address: &HostPort) -> Option<SecureListener> {
        let security = &self.flags.security;
        let open = async {
            if !security.permits_admin_port() {
                return Err("it needs --password-file and --admin-password-file".to_owned());
            }
            let listener = self.secure.listen_for(Audience::Clients, &address.to_string()).await;
            let listener = listener.map_err(|why| why.to_string())?;
            security.check(Audience::Clients, &listener.address()).map_err(|why| why.to_string())?;
            Ok(listener)
        };
        let opened = open.await;
        opened
            .inspect_err(|why| {
                info!("`backup` cannot copy this node, because its port {address} stays closed: {why}")
            })
            .ok()
    }

    /// Opens the ports for monitoring and for peers, and checks that the security flags allow all ports. No peer is
    /// accepted before the caller next waits.
    pub(crate) async fn open_ports(
        &mut self,
        cluster: ClusterId,
        me: &ClusterMember,
        members: &[ClusterMember],
        identification: Identification,
    ) -> Result<Mesh<SecureRuntime>, ExitError> {
        let (secure, flags) = (self.secure.clone(), self.flags.clone());
        if let Some(address) = &flags.metrics {
            self.monitoring =
                Some(self.listen_for(Audience::Monitoring, "monitoring clients", address).await?);
        }
        let own = flags.listen_peers.as_ref().unwrap_or(&me.peers);
        let place = |peer: &ClusterMember| {
            (peer.node, if peer.node == me.node { own } else { &peer.peers }.to_string())
        };
        let membership = Membership { cluster, me: me.node, members: members.iter().map(place).collect() };
        let open =
            || Mesh::open_identified(&secure, membership.clone(), Limits::DEFAULT, identification.clone());
        let mesh = self.open("the other replicas", &own.to_string(), open).await?;
        flags.security.check(Audience::Peers, mesh.address())?;
        self.client_ports.iter().try_for_each(|port| flags.security.check(Audience::Clients, &port.bound))?;
        Ok(mesh)
    }

    /// Returns the diagnostics of the ports that are open.
    pub(crate) fn diagnostics(
        &self,
        me: &ClusterMember,
        mesh: &Mesh<SecureRuntime>,
        guard: Rc<IdentityGuard<SecureRuntime>>,
        data: &Path,
    ) -> NodeDiagnostics {
        let requested = self.flags.listen_peers.as_ref().unwrap_or(&me.peers).clone();
        let peer_port = BoundPort { requested, bound: mesh.address().to_owned() };
        NodeDiagnostics::new(
            &self.secure,
            (mesh.watch(), guard),
            &me.peers.host,
            peer_port,
            self.client_ports.clone(),
            self.flags.metrics.as_ref(),
            data,
        )
    }

    /// Serves each client of a port in its own task, until the shutdown.
    pub(crate) fn accept<F: Future<Output = ()> + 'static>(
        &mut self,
        whom: &'static str,
        listener: SecureListener,
        serve: impl Fn(SecureStream, Option<ClientAuthenticator>) -> F + 'static,
    ) {
        let gate = self.gate.clone();
        let visit = move |stream| gate.enter(stream, &serve);
        let gate = self.gate.clone();
        let may_displace = move || gate.may_displace();
        self.accepting.push(accept_all(&self.secure.real, whom, listener, RESERVED, may_displace, visit));
    }

    /// Serves monitoring, also during the shutdown, if the flags ask for it. Returns its address.
    pub(crate) fn monitor(&mut self, routes: Rc<impl MonitoringRoutes + 'static>) -> Option<String> {
        let (listener, runtime) = (self.monitoring.take()?, self.secure.real.clone());
        let address = listener.address();
        let visit = move |stream| -> Visit {
            let (runtime, routes) = (runtime.clone(), routes.clone());
            Box::pin(async move {
                let late = runtime.sleep(runtime.now().monotonic + HTTP_TIMEOUT);
                race(&runtime, serve_monitoring(&*routes, stream), late).await;
            })
        };
        // The other half of the reserved file descriptors is for the peers.
        accept_all(&self.secure.real, "a monitoring client", listener, RESERVED / 2, || false, visit);
        Some(address)
    }

    /// Returns what is to follow the run. On the owner's request, or after `renewal`, the server withdraws, lets pending requests
    /// finish for a bounded time, and stops the loop. Nothing has to be saved, because acknowledged writes are durable.
    pub(crate) fn supervise(
        self,
        clients: Rc<impl NodeService>,
        renewal: impl Future<Output = ()> + 'static,
        stop: Stop,
    ) -> Rc<Cell<AfterRun>> {
        let after_run = Rc::new(Cell::new(AfterRun::Nothing));
        let next = after_run.clone();
        let runtime = self.secure.real.clone();
        self.secure.spawn(async move {
            // The owner checks for requests that arrive from now on before it begins the next run.
            if let Either::Second(()) = race(&runtime, self.requested, renewal).await {
                info!(clients = clients.connected(), "restarting to begin a new recording");
                next.set(AfterRun::Restart);
            }
            info!(clients = clients.connected(), "shutting down: finishing pending requests");
            clients.withdraw().await;
            self.accepting.into_iter().for_each(Task::cancel);
            clients.close();
            shutdown::drain(&runtime, || clients.connected()).await;
            stop.ask();
        });
        after_run
    }
}
