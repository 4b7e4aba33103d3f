//! The client with which applications call a protocol. Seeds run it over the world, and `seedfast-protocol` over threads
//! and over Tokio.
//!
//! These differ only in their `socket` and their clock. Each runs a `call` over `connection`s to the nodes of its `routes`,
//! whose cluster `identity` decides. `budget` limits the number of connections.

pub mod backup;
mod budget;
mod call;
mod connection;
mod identity;
mod routes;
mod socket;

pub use budget::MAX_ATTEMPTS;
pub use call::RetryingCall;
pub use connection::{ConnectFailure, NodeConnection, NodeDialer, SurveyQuery, SurveyReply, describe};
pub use identity::ExpectedCluster;
pub use socket::{CallEvent, ClientAccess, ClientRuntime, ClientSocket, ConnectionCipher};

use crate::retry::ATTEMPT_TIMEOUT;
use routes::ClientRoutes;
use seedfast_boundary::{Duration, NodeId, PeerSet};
use seedfast_runtime::cluster::Cluster;
use seedfast_typed::{TypeShapes, TypedService};
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The settings and the state of any client.
pub struct ClientCore<T: ClientRuntime> {
    /// What opens the connections.
    pub dialer: NodeDialer<T>,
    shapes: TypeShapes,
    /// The maximum duration of a call, including retries.
    pub timeout: Duration,
    /// The maximum wait for a connection, or for the response to an idempotent request.
    pub attempt_timeout: Duration,
    /// The one node that gets all requests, if the user has named one.
    pub only: Option<NodeId>,
    /// It is never locked while a call waits.
    routes: Mutex<ClientRoutes<T>>,
}

impl<T: ClientRuntime> ClientCore<T> {
    /// Creates a client that sends to the nodes of `cluster`. `given` is the whole list that the user wrote, if any.
    pub fn new(
        runtime: T,
        protocol: &str,
        shapes: TypeShapes,
        cluster: Cluster,
        given: Option<Cluster>,
    ) -> Self {
        let expected = given.map_or_else(|| ExpectedCluster::at_defaults(&cluster), ExpectedCluster::listed);
        ClientCore {
            dialer: NodeDialer::new(runtime, protocol, Default::default()),
            shapes,
            timeout: Duration::from_secs(10),
            attempt_timeout: ATTEMPT_TIMEOUT,
            only: None,
            routes: Mutex::new(ClientRoutes::new(cluster, expected)),
        }
    }

    /// Sends a request, with retries, and returns the first completed response.
    pub async fn call<S: TypedService>(&self, request: &S::Request) -> Result<S::Response, CallError> {
        RetryingCall::<S, _>::new(self, request).run(self.dialer.runtime.now() + self.timeout).await
    }

    fn routes(&self) -> MutexGuard<'_, ClientRoutes<T>> {
        self.routes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Discards the routes, and from now on uses only those with this `--name`.
    pub fn require_name(&self, name: &str) {
        let mut routes = self.routes();
        *routes = ClientRoutes::new(routes.list.clone(), routes.expected.clone().with_name(Some(name)));
    }

    /// Returns the nodes that the client was given.
    pub fn list(&self) -> Cluster {
        self.routes().list.clone()
    }

    /// Returns the node at which the next call begins.
    pub fn node(&self) -> NodeId {
        self.routes().next
    }

    pub(crate) fn begin_at(&self, node: NodeId) {
        self.routes().next = node;
    }

    /// Returns the nodes to which requests may be sent.
    pub fn servers(&self) -> PeerSet {
        self.routes().servers()
    }

    /// Returns the time that a call must have left for an attempt. A later one would only turn a request that was not
    /// executed into one in doubt.
    pub fn min_attempt_time(&self) -> Duration {
        self.attempt_timeout.min(self.timeout.over(5))
    }

    /// Returns a copy that shares nothing with this one.
    pub fn without_connections<U: ClientRuntime<Cipher = T::Cipher>>(&self, runtime: U) -> ClientCore<U> {
        let ClientCore { timeout, attempt_timeout, only, .. } = *self;
        let routes = Mutex::new(self.routes().without_connections());
        ClientCore {
            dialer: NodeDialer::new(runtime, &self.dialer.protocol, self.dialer.access.clone()),
            shapes: self.shapes.clone(),
            timeout,
            attempt_timeout,
            only,
            routes,
        }
    }
}

/// Why a call has no result. The string describes the last attempt at each node.
///
/// It needs the feature `serve`.
///
/// ```
/// # use seedfast_protocol::CallError;
/// /// A request that is not idempotent may be repeated only if it has certainly had no effect.
/// fn may_repeat(error: &CallError) -> bool {
///     matches!(error, CallError::NotExecuted(_))
/// }
/// ```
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
