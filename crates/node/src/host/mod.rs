//! The host of a node, for `seedfast-kv` and for protocols. It takes these steps on one thread, and calls a
//! [`ServerProgram`] for what only that server has:
//!
//! | step | the host | the program |
//! |---|---|---|
//! | start | locks the directory, waits for the credentials, checks the persistence, stores the start, opens the ports | `load` |
//! | identity | keeps the guard, and stops a node that its cluster disowns | `attach` |
//! | service | accepts clients, serves monitoring with the node's own metrics, awaits the shutdown | `assemble`, `announce` |
//! | run | counts the incarnation, and drives the process while the guard admits it | |
//! | stop | stores the record, flushes the files, and returns the exit code | `finish` |

mod driving;
mod figures;
mod metrics;
mod program;
mod start;

pub use figures::{BurstFigures, DeviceFigures};
pub use metrics::NodeMetric;
pub use program::{
    BoundAddresses, ClientPort, NodeLayout, NodeService, OpenTransport, ProcessConventions, ServerParts,
    ServerProgram, StoredNode,
};

use crate::assembly::{self, AfterRun, ProcessOwner};
use crate::backend::log_backend;
use crate::diagnostics::NodeDiagnostics;
use crate::directory::log_write_strategy;
use crate::exit_error::ExitError;
use crate::file_writer::FileWriter;
use crate::security::SecureRuntime;
use metrics::HostRoutes;
use seedfast_boundary::{Instant, NodeId, PeerSet};
use seedfast_runtime::identity::IdentityGuard;
use seedfast_runtime::runtime::drive::{self, DriveEnd, Ports, Stop};
use seedfast_runtime::runtime::{Listener, Runtime};
use seedfast_runtime::transport::MeshView;
use seedfast_runtime_real::RealRuntime;
use seedfast_runtime_real::device::WriteStrategy;
use start::OpenPorts;
use std::cell::{Cell, RefCell};
use std::path::PathBuf;
use std::rc::Rc;

/// A node whose ports are open and guarded. Its tasks share it.
pub struct NodeHost {
    /// The id of the node.
    pub node: NodeId,
    /// Its data directory.
    pub data: PathBuf,
    /// The runtime of the transport.
    pub secure: SecureRuntime,
    /// The writer of the files in the data directory.
    pub files: FileWriter,
    /// The signal for the loop that drives the process.
    pub stop: Stop,
    /// The transport.
    pub mesh: MeshView<SecureRuntime>,
    /// Decides whether the process may run.
    pub guard: Rc<IdentityGuard<SecureRuntime>>,
    /// The warnings about the ports and the certificates.
    pub diagnostics: NodeDiagnostics,
    /// How the journal is written.
    pub means: WriteStrategy,
    /// What the host has counted of the process.
    pub figures: RefCell<BurstFigures>,
    /// The number of this start, or 0 until it is counted.
    incarnation: Cell<u32>,
    started: Instant,
}

/// Runs one incarnation of a node on this thread. Afterwards, all ports and devices are free again.
///
/// # Errors
/// The node cannot start, or cannot continue.
pub fn run(
    layout: NodeLayout,
    owner: ProcessOwner,
    program: impl ServerProgram,
) -> Result<AfterRun, ExitError> {
    let options = layout.flags.backend.runtime_options().busy_poll(layout.flags.busy_poll);
    let main = move |runtime| async move {
        assembly::tune_process(&owner);
        let (host, open) = start::open(runtime, &layout, owner, &program).await?;
        serve(&host, &layout, open, program).await
    };
    match seedfast_runtime_real::run(options, main).map_err(ExitError::of_runtime)? {
        Err(error) if error.is_stop() => Ok(AfterRun::Nothing),
        ended => ended,
    }
}

async fn serve<P: ServerProgram>(
    host: &Rc<NodeHost>,
    layout: &NodeLayout,
    open: OpenPorts<P::Peers>,
    mut program: P,
) -> Result<AfterRun, ExitError> {
    let OpenPorts { mut assembly, listeners, endpoint, devices, peers } = open;
    let start = drive::start(&host.secure, layout.cluster, host.node, &endpoint, &devices);
    let assembled = async {
        let parts = program.assemble(host, peers, &start).await?;
        parts.service.check_accepted()?;
        // An admitted node does not wait again before its first turn, so it is announced only once that has run.
        if host.guard.is_admitted() {
            host.count_incarnation(layout).await?;
        }
        Ok(parts)
    };
    let ServerParts { service, mut process, mut tap, clients, renewal } = match assembled.await {
        Ok(parts) => parts,
        Err(why) => {
            host.release_directory().await;
            return Err(why);
        }
    };

    log_backend(host.runtime());
    log_write_strategy(layout.journals.iter().map(|journal| journal.length).sum(), host.means);
    let addresses = BoundAddresses {
        peers: endpoint.address().to_owned(),
        clients: listeners.first().filter(|_| layout.admin_port.is_none()).map(Listener::address),
        metrics: assembly.monitor(Rc::new(HostRoutes { host: host.clone(), service: service.clone() })),
    };
    for (port, listener) in listeners.into_iter().enumerate() {
        let service = service.clone();
        assembly.accept("a client", listener, move |stream, authenticator| {
            service.clone().serve_client(port, stream, authenticator)
        });
    }
    let after_run = assembly.supervise(service.clone(), renewal, host.stop.clone());
    host.runtime().spawn(host.clone().watch(service.clone()));
    program.announce(&service, addresses);

    let devices = devices.into_iter().map(|device| P::wrap_device(&service, device)).collect();
    let mut ports = Ports { endpoint, devices, clients, stop: host.stop.clone() };
    let ended = host.drive(layout, &*service, (&mut process, &mut tap), start, &mut ports).await;
    program.finish(process, tap, ended.as_ref().unwrap_or(&DriveEnd::Stopped));
    host.release_directory().await;
    service.check_accepted()?;
    match ended? {
        DriveEnd::Stopped => Ok(after_run.get()),
        DriveEnd::Halted(why) => Err(service.halt_error(&why)),
    }
}

impl NodeHost {
    /// Returns the runtime of the node's thread.
    pub fn runtime(&self) -> &RealRuntime {
        &self.secure.real
    }

    /// Returns the peers that are connected in both directions.
    pub fn connected_peers(&self) -> PeerSet {
        self.mesh.connected_peers().and(self.mesh.reached_peers())
    }

    /// Keeps the guard and the diagnostics up to date, and stops the node once it is refused.
    async fn watch<S: NodeService>(self: Rc<Self>, service: Rc<S>) {
        let runtime = self.runtime();
        while service.check_accepted().is_ok() {
            self.guard.set_members(service.voters());
            self.diagnostics.update(service.members());
            runtime.sleep(runtime.now().monotonic + S::CHECK_INTERVAL).await;
        }
        self.stop.ask();
    }

    /// Ends all writes to the small files, while the journal is still locked.
    async fn release_directory(&self) {
        self.guard.finish();
        self.files.flush(self.runtime()).await;
    }
}
