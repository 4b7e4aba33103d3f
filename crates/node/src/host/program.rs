//! What a server supplies to the host.

use super::NodeHost;
use crate::assembly::ServerFlags;
use crate::cluster::{ClusterMember, HostPort};
use crate::directory::StorageKind;
use crate::exit_error::ExitError;
use crate::file_writer::FileWriter;
use crate::history::RecordFile;
use crate::listeners::Visit;
use crate::security::{ClientAuthenticator, ObservationSink, SecureRuntime, SecureStream};
use seedfast_boundary::{ClusterId, Duration, Input, Outbox, PeerSet, Process, Range, Start};
use seedfast_runtime::MonitoringRoutes;
use seedfast_runtime::identity::{IdentityGuard, IdentityRecord, RecordStore};
use seedfast_runtime::runtime::Device;
use seedfast_runtime::runtime::clients::Clients;
use seedfast_runtime::runtime::drive::{DriveEnd, Tap};
use seedfast_runtime::transport::{JournalId, Mesh};
use seedfast_runtime_real::{RealDevice, RealRuntime};
use std::path::PathBuf;
use std::pin::Pin;
use std::rc::Rc;

/// What follows from the flags and the file `identity` of a node.
pub struct NodeLayout {
    /// The flags that every `serve` has.
    pub flags: ServerFlags,
    /// The data directory.
    pub data: PathBuf,
    /// The storage of its journal.
    pub media: StorageKind,
    /// The parts of that device which are journals.
    pub journals: Vec<Range>,
    /// The DAX device for one-sided accepts.
    pub dax: Option<PathBuf>,
    /// The id of the cluster, as the process receives it.
    pub cluster: ClusterId,
    /// This node.
    pub me: ClusterMember,
    /// All nodes whose addresses are known, including this one.
    pub nodes: Vec<ClusterMember>,
    /// The ports for clients.
    pub client_ports: Vec<ClientPort>,
    /// The address for administrators of a node that serves no clients. The node also runs without that port.
    pub admin_port: Option<HostPort>,
    /// How the host treats the process.
    pub process: ProcessConventions,
}

/// What the host has to know about the inputs and outputs of a process.
pub struct ProcessConventions {
    /// Receives the observations of the process.
    pub observations: Option<ObservationSink>,
    /// Whether the process receives the number of its [incarnation](crate::incarnation). Otherwise that is always 1.
    pub numbers_incarnations: bool,
    /// Whether a response of the process is the result of its request.
    pub is_completed: fn(&[u8]) -> bool,
    /// Responds to inputs while the process may not run. Without it, they wait.
    pub refuse_input: Option<fn(Input, &mut Outbox)>,
}

/// A port for clients.
pub struct ClientPort {
    /// Names its clients in errors.
    pub whom: &'static str,
    /// The listen address.
    pub address: HostPort,
}

/// The identity that a locked directory stores.
pub struct StoredNode {
    /// The journal, as peers record it.
    pub journal: JournalId,
    /// The id of the cluster, as peers compare it.
    pub transport_id: ClusterId,
    /// The nodes that have to meet before it runs its process; `None` if it was added to a running cluster.
    pub founders: Option<PeerSet>,
    /// The record, without this start.
    pub record: IdentityRecord,
    /// The file that is to store it.
    pub file: RecordFile,
}

/// A transport whose tasks have not run yet, and what its guard needs.
pub struct OpenTransport<'a> {
    /// Its runtime.
    pub runtime: &'a SecureRuntime,
    /// The transport.
    pub mesh: &'a mut Mesh<SecureRuntime>,
    /// The writer of the files in the data directory.
    pub files: &'a FileWriter,
    /// The journal of this node.
    pub journal: JournalId,
    /// The stored record, which has this start.
    pub record: IdentityRecord,
    /// Stores its later changes.
    pub store: RecordStore,
}

/// The addresses to which the ports are bound.
pub struct BoundAddresses {
    /// That for peers.
    pub peers: String,
    /// The first one for clients.
    pub clients: Option<String>,
    /// That for monitoring.
    pub metrics: Option<String>,
}

/// The process of a server, and what surrounds it.
pub struct ServerParts<P: ServerProgram> {
    /// Serves clients and monitoring.
    pub service: Rc<P::Service>,
    /// The process to drive.
    pub process: P::Process,
    /// Observes its turns.
    pub tap: P::Tap,
    /// The queues between the connections of clients and the process.
    pub clients: Clients,
    /// Completes when the node should restart to begin a new recording.
    pub renewal: Pin<Box<dyn Future<Output = ()>>>,
}

/// The steps of a start and a stop that differ between servers. The host calls each once, in this order.
pub trait ServerProgram: Sized + 'static {
    /// What `attach` passes to `assemble`.
    type Peers;
    /// As in [`ServerParts`].
    type Service: NodeService;
    /// As in [`ServerParts`].
    type Process: Process;
    /// As in [`ServerParts`].
    type Tap: Tap;
    /// What the process has in place of a device.
    type Device: Device;

    /// Reads the locked directory. `devices` has its journal, and may get further ones.
    fn load(
        &self,
        runtime: &RealRuntime,
        files: &FileWriter,
        devices: &mut Vec<RealDevice>,
    ) -> impl Future<Output = Result<StoredNode, ExitError>>;

    /// Creates the guard, and has the peers screened. It cannot wait, because the transport would accept peers meanwhile.
    fn attach(&self, transport: OpenTransport<'_>) -> (Rc<IdentityGuard<SecureRuntime>>, Self::Peers);

    /// Creates the process, whose first input will be `start`.
    fn assemble(
        &self,
        host: &Rc<NodeHost>,
        peers: Self::Peers,
        start: &Start,
    ) -> impl Future<Output = Result<ServerParts<Self>, ExitError>>;

    /// Returns what the process uses of a device.
    fn wrap_device(service: &Self::Service, device: RealDevice) -> Self::Device;

    /// Reports that the node serves, and starts its periodic tasks.
    fn announce(&mut self, service: &Rc<Self::Service>, addresses: BoundAddresses);

    /// Ends the recordings of the run.
    fn finish(self, process: Self::Process, tap: Self::Tap, ended: &DriveEnd);
}

/// What the host asks of a running server. Its `metrics_text` lacks the [node's own metrics](NodeHost::metrics).
pub trait NodeService: MonitoringRoutes + 'static {
    /// The interval at which the host calls `members`, `voters` and `check_accepted`.
    const CHECK_INTERVAL: Duration;

    /// Serves one client of the port with this index in [`NodeLayout::client_ports`].
    fn serve_client(
        self: Rc<Self>,
        port: usize,
        stream: SecureStream,
        authenticator: Option<ClientAuthenticator>,
    ) -> Visit;

    /// Returns the number of connected clients.
    fn connected(&self) -> usize;

    /// Returns the present members of the cluster.
    fn members(&self) -> PeerSet;

    /// Returns those that vote, or none if the node does not know them yet.
    fn voters(&self) -> PeerSet;

    /// Whether turns are still being recorded, or `None` if no recording was begun.
    fn is_recording(&self) -> Option<bool>;

    /// Fails with the node's exit error once it must not run on this directory, as when its cluster disowns it.
    fn check_accepted(&self) -> Result<(), ExitError>;

    /// Called once the guard has excluded the node. No turn of the process follows.
    fn exclude(&self) {}

    /// Begins the shutdown: makes the node unready, and passes its duties on. Clients are still served meanwhile.
    fn withdraw(&self) -> impl Future<Output = ()>;

    /// Lets each connection end after its pending responses.
    fn close(&self);

    /// Returns the exit error for a process that has halted with this reason.
    fn halt_error(&self, why: &str) -> ExitError;
}
