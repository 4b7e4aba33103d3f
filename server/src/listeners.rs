//! Listeners for RESP clients, native clients, and monitoring over HTTP.

use crate::cluster::HostPort;
use crate::exit_error::ExitError;
use crate::security::{Audience, SecureListener, SecureRuntime};
use seedfast_core::Duration;
use seedfast_core::runtime::clients::Clients;
use seedfast_core::runtime::race::race;
use seedfast_core::runtime::{Runtime, Task};
use seedfast_kv::native::{self, Connections};
use seedfast_kv::server::{self, RespService};
use seedfast_kv::slot_map::GroupSlots;
use seedfast_node::__private::listeners::{RESERVED, Visit, accept_all, admit};
use seedfast_runtime_real::{RealRuntime, RealTask};

pub(crate) use seedfast_node::__private::listeners::{PROBATION, listen, open_mesh};

/// Maximum duration of an HTTP request for monitoring.
const HTTP: Duration = Duration::from_secs(10);
/// Number of file descriptors that monitoring leaves free for the peers.
const RESERVED_FOR_PEERS: u64 = RESERVED / 2;

/// Listens for the native clients of each of `groups` groups, on consecutive ports from that of `first` on.
///
/// # Errors
/// One of the addresses cannot be used.
pub(crate) async fn listen_native(
    runtime: &SecureRuntime,
    first: &HostPort,
    groups: u8,
) -> Result<Vec<SecureListener>, ExitError> {
    let last = first.port.checked_add(u16::from(groups) - 1);
    let last = last
        .ok_or_else(|| ExitError::usage(format!("--native: {groups} ports are needed: name a lower one")))?;
    let mut listeners = Vec::new();
    for port in first.port..=last {
        listeners.push(
            listen(runtime, Audience::Clients, "native clients", &HostPort { port, ..first.clone() }).await?,
        );
    }
    Ok(listeners)
}

/// The open listeners for clients.
pub(crate) struct Listeners {
    tasks: Vec<RealTask>,
    connections: Connections,
}

impl Listeners {
    /// Starts to accept RESP clients.
    pub(crate) fn open(
        runtime: &RealRuntime,
        listener: SecureListener,
        service: &RespService,
        clients: &Clients,
    ) -> Self {
        let (service, clients) = (service.clone(), clients.clone());
        let serve_stream =
            move |stream| -> Visit { Box::pin(server::serve(service.clone(), stream, clients.connect())) };
        let tasks = vec![accept_all(runtime, "a client", listener, RESERVED, serve_stream)];
        Listeners { tasks, connections: Connections::default() }
    }

    /// Starts to accept native clients.
    pub(crate) fn native(
        &mut self,
        runtime: &RealRuntime,
        listener: SecureListener,
        group: GroupSlots,
        clients: &Clients,
    ) {
        let (host, clients, connections) = (runtime.clone(), clients.clone(), self.connections.clone());
        let credentials = listener.credentials.clone();
        let serve_stream = move |mut stream| -> Visit {
            let (host, credentials, group) = (host.clone(), credentials.clone(), group.clone());
            let (clients, connections) = (clients.clone(), connections.clone());
            Box::pin(async move {
                if admit(&host, &credentials, &mut stream).await {
                    native::serve(host, stream, clients.connect(), group, connections).await;
                }
            })
        };
        self.tasks.push(accept_all(runtime, "a native client", listener, RESERVED, serve_stream));
    }

    /// Starts to accept HTTP connections for monitoring. This listener stays open until the process ends.
    pub(crate) fn watchers(runtime: &RealRuntime, listener: SecureListener, service: &RespService) {
        let (timer, service) = (runtime.clone(), service.clone());
        let serve_stream = move |stream| -> Visit {
            let (timer, service) = (timer.clone(), service.clone());
            Box::pin(async move {
                let late = timer.sleep(timer.now().monotonic + HTTP);
                race(&timer, server::http::serve(service, stream), late).await;
            })
        };
        accept_all(runtime, "a monitoring client", listener, RESERVED_FOR_PEERS, serve_stream);
    }

    /// Returns the handle of the connected native clients.
    pub(crate) fn connections(&self) -> Connections {
        self.connections.clone()
    }

    /// Stops accepting clients.
    pub(crate) fn close(self) {
        self.tasks.into_iter().for_each(Task::cancel);
    }
}
