//! The clients with which applications call a protocol: a blocking one, and one for Tokio.
//!
//! They differ only in their `socket`. Each runs a `call` over `connection`s to the nodes of its `routes`, whose cluster
//! `identity` decides, and whose generation `lineage` follows.
//! `budget` limits the number of connections.
#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "it runs outside of the simulation")]

mod budget;
mod call;
mod connection;
mod identity;
mod lineage;
mod routes;
mod socket;
mod status;
#[cfg(feature = "tokio")]
mod tokio;

#[cfg(feature = "tokio")]
pub use self::tokio::TokioClient;
pub(crate) use connection::{ConnectFailure, NodeDialer, SurveyReply};
pub(crate) use identity::{latest_generation, listed_cluster};
pub(crate) use status::ask_for_status;

use crate::retry::ATTEMPT_TIMEOUT;
use crate::stack::members::{DEFAULT_PORT, loopback};
use crate::types::client_shapes;
use call::RetryingCall;
use identity::ExpectedCluster;
use routes::ClientRoutes;
use seedfast_boundary::NodeId;
use seedfast_node::__private::access::{Access, BlockingStream};
use seedfast_runtime::__private::cluster::Cluster;
use seedfast_typed::__private::TypeShapes;
use seedfast_typed::TypedService;
use socket::{ClientSocket, block_on};
use std::marker::PhantomData;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use std::{fmt, io};

/// Longer timeouts are cut to a century, so that a deadline cannot overflow.
const MAX_TIMEOUT: Duration = Duration::from_hours(100 * 365 * 24);

/// A client that sends one request at a time. Give each thread its own.
///
/// It follows redirects and retries by the same rules as simulated clients: a request that may have been executed is
/// sent again only if it [is idempotent](TypedService::is_idempotent). If the protocol
/// [changes its members](crate::Protocol::changes_members), the client follows them beyond its list.
///
/// ```no_run
/// # use seedfast_protocol::{CallError, Client, prelude::TypedService};
/// # fn example<Raft: TypedService>(request: Raft::Request) -> std::io::Result<()> {
/// let mut client = Client::<Raft>::new("raft", "0=a:7300,1=b:7300,2=c:7300")?;
/// match client.call(&request) {
///     Ok(response) => println!("{response:?}"),
///     Err(CallError::NotExecuted(why)) => println!("safe to send again: {why}"),
///     Err(error) => println!("{error}"),
/// }
/// # Ok(()) }
/// ```
pub struct Client<S> {
    core: ClientCore<BlockingStream>,
    service: PhantomData<fn() -> S>,
}

/// The settings and the state of either client.
struct ClientCore<T> {
    dialer: NodeDialer,
    shapes: TypeShapes,
    timeout: Duration,
    attempt_timeout: Duration,
    only: Option<NodeId>,
    /// It is never locked while a call waits.
    routes: Mutex<ClientRoutes<T>>,
}

impl<T: ClientSocket> ClientCore<T> {
    fn routes(&self) -> MutexGuard<'_, ClientRoutes<T>> {
        self.routes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn node(&self) -> NodeId {
        self.routes().next
    }

    /// Returns the time that a call must have left for an attempt. A later one would only turn a request that was not
    /// executed into one in doubt.
    fn min_attempt_time(&self) -> Duration {
        self.attempt_timeout.min(self.timeout / 5)
    }

    /// Returns a copy that shares nothing with this one.
    fn without_connections<U>(&self) -> ClientCore<U> {
        let ClientCore { timeout, attempt_timeout, only, .. } = *self;
        let routes = Mutex::new(self.routes().without_connections());
        ClientCore {
            dialer: self.dialer.clone(),
            shapes: self.shapes.clone(),
            timeout,
            attempt_timeout,
            only,
            routes,
        }
    }
}

/// Why a call has no result. The string describes the last attempt at each node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallError {
    /// The request was not executed, and never will be.
    NotExecuted(String),
    /// The request may have been executed, or may be executed later.
    InDoubt(String),
    /// The request was not executed, because it needs an administrator's password.
    Forbidden(String),
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CallError::NotExecuted(why) | CallError::Forbidden(why) => {
                write!(f, "the request was not executed: {why}")
            }
            CallError::InDoubt(why) => write!(f, "the request is in doubt: {why}"),
        }
    }
}

impl std::error::Error for CallError {}

impl<S: TypedService> Client<S> {
    /// Creates a client of the protocol with this name. `cluster` is written as for `--cluster`, and may leave nodes
    /// out. The client connects on first use, and from then on refuses the nodes of any other cluster.
    ///
    /// # Errors
    /// `cluster` is malformed.
    pub fn new(protocol: &str, cluster: &str) -> io::Result<Self> {
        let cluster: Cluster = cluster.parse().map_err(invalid_input)?;
        Ok(Client::of(protocol, cluster.clone(), Some(cluster)))
    }

    /// Creates a client of the cluster that the command `local` starts by default.
    ///
    /// # Panics
    /// Unless there are 1 to 64 nodes.
    pub fn local(protocol: &str, nodes: u8) -> Self {
        let cluster = loopback(nodes.into(), DEFAULT_PORT).parse().expect("a cluster has 1 to 64 nodes");
        Client::of(protocol, cluster, None)
    }

    /// Creates a client that sends to the nodes of `cluster`. `given` is the whole list that the user wrote, if any.
    pub(crate) fn of(protocol: &str, cluster: Cluster, given: Option<Cluster>) -> Self {
        let expected = given.map_or(ExpectedCluster::Any, ExpectedCluster::Listed);
        let core = ClientCore {
            dialer: NodeDialer::new(protocol, Access::default()),
            shapes: client_shapes::<S>(),
            timeout: Duration::from_secs(10),
            attempt_timeout: ATTEMPT_TIMEOUT.into(),
            only: None,
            routes: Mutex::new(ClientRoutes::new(cluster, expected)),
        };
        Client { core, service: PhantomData }
    }

    /// Uses only nodes that were formatted with this `--name`. Without it, the client infers its cluster from the nodes
    /// that respond first.
    #[must_use]
    pub fn with_cluster_name(self, name: &str) -> Self {
        let list = self.core.routes().list.clone();
        *self.core.routes() = ClientRoutes::new(list, ExpectedCluster::Named(name.to_owned()));
        self
    }

    /// Sends requests only to this node, whether or not it is a member. The listed nodes may supply its address.
    #[must_use]
    pub fn with_only_node(mut self, node: NodeId) -> Self {
        self.core.only = Some(node);
        self
    }

    /// Sets the maximum duration of a call, including retries. The default is 10 s.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.core.timeout = timeout.min(MAX_TIMEOUT);
        self
    }

    /// Sets how long the client waits for a connection, or for the response to an idempotent request, before it tries
    /// another node. The default is 2 s, and a later response still completes the call. Other requests cannot be repeated,
    /// so they wait until the call times out.
    #[must_use]
    pub fn with_attempt_timeout(mut self, timeout: Duration) -> Self {
        self.core.attempt_timeout = timeout.min(MAX_TIMEOUT);
        self
    }

    /// Uses TLS with the authorities in the PEM file `tls_ca`, and the first password in `password_file`.
    ///
    /// # Errors
    /// A file cannot be used, or TLS is requested without the feature `tls`.
    pub fn with_credentials(self, tls_ca: Option<&Path>, password_file: Option<&Path>) -> io::Result<Self> {
        let mut core = self.core.without_connections();
        core.dialer.access = Access::from_files(tls_ca, password_file).map_err(invalid_input)?;
        Ok(Client { core, ..self })
    }

    /// Returns the node at which the next call begins. After a successful call, that is the one that responded.
    pub fn node(&self) -> NodeId {
        self.core.node()
    }

    /// Sends a request, and returns the first response that is [completed](seedfast_typed::Disposition::Completed).
    ///
    /// # Errors
    /// There is no such response in time, or the request must not be sent again.
    pub fn call(&mut self, request: &S::Request) -> Result<S::Response, CallError> {
        block_on(RetryingCall::<S, _>::new(&self.core, request).run(Instant::now() + self.core.timeout))
    }
}

impl<S> fmt::Debug for Client<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Client({}, {})", self.core.dialer.protocol, self.core.routes().list)
    }
}

fn invalid_input(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, why)
}
