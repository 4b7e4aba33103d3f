//! The clients with which applications call a protocol: a `blocking` one, and one for Tokio. Seeds run the same code.
//!
//! They differ only in their `socket` and their clock. Each runs a `call` over `connection`s to the nodes of its `routes`,
//! whose cluster `identity` decides.
//! `budget` limits the number of connections, and `permits` that of the calls on Tokio.

pub(crate) mod backup;
#[cfg(feature = "serve")]
mod blocking;
mod budget;
mod call;
mod connection;
mod identity;
#[cfg(feature = "tokio")]
mod permits;
#[cfg(not(feature = "serve"))]
mod plain;
mod routes;
mod socket;
#[cfg(feature = "serve")]
mod status;
#[cfg(feature = "tokio")]
mod tokio;

#[cfg(feature = "tokio")]
pub use self::tokio::TokioClient;
#[cfg(feature = "serve")]
pub use blocking::Client;
pub(crate) use connection::NodeDialer;
pub(crate) use identity::ExpectedCluster;
pub(crate) use socket::ClientRuntime;
#[cfg(feature = "serve")]
pub(crate) use {
    blocking::{BlockingRuntime, block_on},
    connection::{ConnectFailure, SurveyReply},
    status::ask_for_status,
};
#[cfg(feature = "sim")]
pub(crate) use {
    connection::SurveyQuery,
    socket::{CallEvent, ClientSocket},
};

use crate::retry::ATTEMPT_TIMEOUT;
use call::RetryingCall;
#[cfg(not(feature = "serve"))]
use plain as access;
use routes::ClientRoutes;
use seedfast_boundary::{Duration, NodeId, PeerSet};
#[cfg(feature = "serve")]
use seedfast_node::access;
use seedfast_runtime::cluster::Cluster;
use seedfast_typed::{TypeShapes, TypedService};
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The settings and the state of any client.
pub(crate) struct ClientCore<T: ClientRuntime> {
    dialer: NodeDialer<T>,
    shapes: TypeShapes,
    pub(crate) timeout: Duration,
    pub(crate) attempt_timeout: Duration,
    only: Option<NodeId>,
    /// It is never locked while a call waits.
    routes: Mutex<ClientRoutes<T>>,
}

impl<T: ClientRuntime> ClientCore<T> {
    /// Creates a client that sends to the nodes of `cluster`. `given` is the whole list that the user wrote, if any.
    pub(crate) fn new(
        runtime: T,
        protocol: &str,
        shapes: TypeShapes,
        cluster: Cluster,
        given: Option<Cluster>,
    ) -> Self {
        let expected = given.map_or_else(|| ExpectedCluster::at_defaults(&cluster), ExpectedCluster::listed);
        ClientCore {
            dialer: NodeDialer::new(runtime, protocol, access::Access::default()),
            shapes,
            timeout: Duration::from_secs(10),
            attempt_timeout: ATTEMPT_TIMEOUT,
            only: None,
            routes: Mutex::new(ClientRoutes::new(cluster, expected)),
        }
    }

    pub(crate) async fn call<S: TypedService>(&self, request: &S::Request) -> Result<S::Response, CallError> {
        RetryingCall::<S, _>::new(self, request).run(self.dialer.runtime.now() + self.timeout).await
    }

    fn routes(&self) -> MutexGuard<'_, ClientRoutes<T>> {
        self.routes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn node(&self) -> NodeId {
        self.routes().next
    }

    pub(crate) fn begin_at(&self, node: NodeId) {
        self.routes().next = node;
    }

    pub(crate) fn servers(&self) -> PeerSet {
        self.routes().servers()
    }

    /// Returns the time that a call must have left for an attempt. A later one would only turn a request that was not
    /// executed into one in doubt.
    fn min_attempt_time(&self) -> Duration {
        self.attempt_timeout.min(self.timeout.over(5))
    }

    /// Returns a copy that shares nothing with this one.
    fn without_connections<U: ClientRuntime>(&self, runtime: U) -> ClientCore<U> {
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
#[cfg_attr(not(feature = "serve"), expect(unreachable_pub, reason = "only `serve` exports it"))]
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
