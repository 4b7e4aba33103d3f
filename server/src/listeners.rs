//! Listeners for RESP clients, native clients, and monitoring over HTTP.

use crate::cluster::HostPort;
use crate::exit_error::ExitError;
use crate::security::{Audience, SecureListener, SecureRuntime, SecureStream};
use seedfast_core::Duration;
use seedfast_core::runtime::clients::Clients;
use seedfast_core::runtime::race::{Either, race};
use seedfast_core::runtime::{Error, Runtime, Stream, Task, accept};
use seedfast_kv::native::{self, Connections};
use seedfast_kv::server::{self, RespService};
use seedfast_kv::slot_map::GroupSlots;
use seedfast_runtime_real::{RealRuntime, RealTask, open_more_files};
use std::future::Future;
use std::pin::Pin;
use tracing::{debug, warn};

/// Maximum duration of an HTTP request for monitoring.
const HTTP: Duration = Duration::from_secs(10);
/// Maximum time until a native client has sent its password.
const PASSWORD: Duration = Duration::from_secs(10);
/// Maximum time to wait for a resource in use, then the interval between attempts.
const RELEASE: Duration = Duration::from_secs(2);
const GLANCE: Duration = Duration::from_millis(10);
/// Delay before the next accept after a failed one.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// Number of file descriptors that clients leave free, so that this replica can always reconnect to its peers and
/// respond to monitoring.
const RESERVED: u64 = 64;
/// Number of file descriptors that monitoring leaves free for the peers.
const RESERVED_FOR_PEERS: u64 = RESERVED / 2;
/// Minimum interval between two warnings that clients were disconnected for lack of file descriptors.
const WARNINGS: Duration = Duration::from_secs(10);

type Visit = Pin<Box<dyn Future<Output = ()>>>;

/// Listens at `address`. `whom` names the expected clients in error messages.
///
/// # Errors
/// The address cannot be used.
pub(crate) async fn listen(
    runtime: &SecureRuntime,
    audience: Audience,
    whom: &str,
    address: &HostPort,
) -> Result<SecureListener, ExitError> {
    let address = address.to_string();
    let listener = retry_while_in_use(&runtime.real, || runtime.listen_for(audience, &address)).await;
    listener.map_err(|why| listen_error(whom, &address, &why))
}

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

/// Retries `attempt` while its resource is in use. A killed process holds its addresses and files until the kernel has
/// released its io_uring requests, and a restart right after that must not fail.
pub(crate) async fn retry_while_in_use<T, F: Future<Output = Result<T, Error>>>(
    runtime: &RealRuntime,
    mut attempt: impl FnMut() -> F,
) -> Result<T, Error> {
    let until = runtime.now().monotonic + RELEASE;
    loop {
        match attempt().await {
            Err(Error::InUse(_)) if runtime.now().monotonic < until => {
                runtime.sleep(runtime.now().monotonic + GLANCE).await;
            }
            had => return had,
        }
    }
}

/// Returns the error for an address at which the process cannot listen.
pub(crate) fn listen_error(whom: &str, address: &str, why: &Error) -> ExitError {
    ExitError::usage(match why {
        Error::InUse(_) => format!(
            "cannot listen for {whom} at {address}: the address is in use by another process; end that one, or name \
             another address"
        ),
        why => format!("cannot listen for {whom} at {address}: {why}"),
    })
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
                let late = host.sleep(host.now().monotonic + PASSWORD);
                if let Either::First(true) = race(&host, credentials.admit_native(&mut stream), late).await {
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

/// Accepts streams and serves each in its own task, until the returned task is cancelled. Streams that would use one of
/// the last `reserved` file descriptors are closed.
fn accept_all(
    runtime: &RealRuntime,
    whom: &'static str,
    mut listener: SecureListener,
    reserved: u64,
    mut serve_stream: impl FnMut(SecureStream) -> Visit + 'static,
) -> RealTask {
    let host = runtime.clone();
    let usable = open_more_files().map_or(u64::MAX, |files| files - reserved.min(files / 2));
    runtime.spawn(async move {
        let mut number = 0_u64;
        let mut next_warning = host.now().monotonic;
        loop {
            match accept(&mut listener).await {
                // The kernel assigns the lowest free descriptor, so all lower ones are in use.
                Ok(stream) if stream.ends().is_some_and(|ends| ends.descriptor as u64 >= usable) => {
                    let now = host.now().monotonic;
                    if now >= next_warning {
                        next_warning = now + WARNINGS;
                        warn!(
                            "{whom} was disconnected, because the last {reserved} file descriptors are reserved for \
                             other replicas: raise the limit of open files (ulimit -Hn)"
                        );
                    }
                }
                Ok(stream) => {
                    number += 1;
                    debug!(number, "{whom} connected");
                    let visit = serve_stream(stream);
                    // Hundreds of clients with much to parse would otherwise delay heartbeats beyond an election timeout.
                    host.spawn_background(async move {
                        visit.await;
                        debug!(number, "{whom} disconnected");
                    });
                }
                // Most likely no descriptor is free. Clients that disconnect release theirs.
                Err(why) => {
                    warn!("{whom} could not be accepted: {why}");
                    host.sleep(host.now().monotonic + ACCEPT_RETRY_DELAY).await;
                }
            }
        }
    })
}
