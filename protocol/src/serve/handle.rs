//! A node on a thread of an application, and the handle with which the application controls it.

use super::health::{NodeStatus, ServerHealth};
use super::options::ServeNodeArgs;
use super::{node, panics};
use crate::definition::ProtocolDefinition;
use seedfast_node::assembly::{AfterRun, ProcessOwner};
use seedfast_node::awaited::AwaitedValue;
use seedfast_node::exit_error::ExitError;
use seedfast_runtime::runtime::Runtime;
use seedfast_typed::MetricSet;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::mpsc;
use std::time::Duration;
use std::{fmt, thread};

/// Maximum time that a query waits for the node's thread, and maximum number of queries that wait.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_QUERIES: usize = 1024;
/// Minimum interval between two batches of queries.
const QUERY_PAUSE: Duration = Duration::from_millis(1);

/// Why a node does not run or does not respond. Each string is one sentence for an operator.
///
/// It needs the feature `serve`.
///
/// ```
/// # use seedfast_protocol::NodeError;
/// /// A refused start would be refused again, but a node recovers from its log after a halt.
/// fn should_restart(error: &NodeError) -> bool {
///     matches!(error, NodeError::Halted(_) | NodeError::Panicked(_))
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum NodeError {
    /// An option is wrong, or this machine, the data directory or a peer does not allow it. `serve` exits with 2.
    Refused(String),
    /// The protocol has halted, or a condition that may pass, such as a port in use, has prevented the start. `serve` exits with 3.
    Halted(String),
    /// The protocol has panicked. `serve` exits with 3.
    Panicked(String),
    /// The node was queried after it had stopped on request.
    Stopped,
    /// The node has not responded to a query within five seconds.
    Unresponsive,
}

impl NodeError {
    pub(super) fn of(error: ExitError) -> Self {
        let error = error.for_serve();
        if error.is_halt() {
            NodeError::Halted(error.to_string())
        } else {
            NodeError::Refused(error.to_string())
        }
    }
}

impl fmt::Display for NodeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            NodeError::Refused(why) | NodeError::Halted(why) | NodeError::Panicked(why) => why,
            NodeError::Stopped => "the node has stopped on request",
            NodeError::Unresponsive => {
                "the node does not respond: check whether a turn of the protocol hangs"
            }
        })
    }
}

impl std::error::Error for NodeError {}

/// The addresses at which a node listens, as `IP:PORT`.
///
/// It needs the feature `serve`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeAddresses {
    /// The address for peers.
    pub peers: String,
    /// The address for clients, if this type of node serves any.
    pub clients: Option<String>,
    /// The address for monitoring over HTTP, if the options have one.
    pub metrics: Option<String>,
}

type HealthQuery = Box<dyn FnOnce(&ServerHealth) + Send>;

#[derive(Default)]
struct HandleState {
    /// They are set once the node has started.
    addresses: Option<NodeAddresses>,
    queries: Vec<HealthQuery>,
    is_stop_requested: bool,
    /// It is set once the node's ports and files are free.
    outcome: Option<Result<(), NodeError>>,
}

type SharedHandleState = Arc<AwaitedValue<HandleState>>;

/// A node that runs on a thread of this process. Dropping the handle stops the node, and waits for its end.
///
/// It needs the feature `serve`.
#[must_use = "the node stops when its handle is dropped"]
pub struct EmbeddedNode(SharedHandleState);

impl EmbeddedNode {
    pub(super) fn start(definition: ProtocolDefinition, options: ServeNodeArgs) -> Result<Self, NodeError> {
        let shared = SharedHandleState::default();
        let own = shared.clone();
        let nesting = definition.nesting;
        let builder = thread::Builder::new().name(definition.name.into()).stack_size(nesting.stack_bytes());
        let spawned = builder.spawn(move || {
            let outcome = panics::catch(|| nesting.adopt(|| run_until_stopped(definition, options, &own)))
                .unwrap_or_else(|panic| Err(NodeError::Panicked(format!("the node {panic}"))));
            own.update(|state| {
                state.outcome = Some(outcome);
                state.queries.clear();
            });
        });
        spawned.map_err(|why| NodeError::Halted(format!("the node's thread cannot be started: {why}")))?;
        shared.wait(|state| if state.addresses.is_some() { Some(Ok(())) } else { state.outcome.clone() })?;
        Ok(EmbeddedNode(shared))
    }

    /// Returns the addresses at which the node listens, with the ports that were chosen for a port of 0.
    pub fn addresses(&self) -> NodeAddresses {
        self.0.read(|state| state.addresses.clone()).expect("the node has started")
    }

    /// Returns the node's readiness, members and state. It blocks until the current burst of turns has ended.
    ///
    /// # Errors
    /// The node has ended, or does not respond.
    pub fn status(&self) -> Result<NodeStatus, NodeError> {
        self.query(ServerHealth::status)
    }

    /// Returns the metrics of `/metrics`. It blocks and fails like [`status`](Self::status).
    ///
    /// # Errors
    /// The node has ended, or does not respond.
    pub fn metrics(&self) -> Result<MetricSet, NodeError> {
        self.query(ServerHealth::metrics)
    }

    /// Begins the shutdown, as SIGTERM does for `serve`, and returns at once.
    pub fn request_stop(&self) {
        self.0.update(|state| state.is_stop_requested = true);
    }

    /// Shuts the node down, and waits for its end. Pending requests get five seconds to finish.
    ///
    /// # Errors
    /// As for [`wait`](Self::wait).
    pub fn stop(&self) -> Result<(), NodeError> {
        self.request_stop();
        self.wait()
    }

    /// Blocks until the node has ended, and has released its ports and its data directory.
    ///
    /// # Errors
    /// It has halted or panicked, or its data or its peers did not allow it to continue.
    pub fn wait(&self) -> Result<(), NodeError> {
        self.0.wait(|state| state.outcome.clone())
    }

    /// Like [`wait`](Self::wait), for any async executor. It may be cancelled.
    ///
    /// # Errors
    /// As for [`wait`](Self::wait).
    pub async fn ended(&self) -> Result<(), NodeError> {
        self.0.until(|state| state.outcome.clone()).await
    }

    fn query<T: Send + 'static>(&self, read: fn(&ServerHealth) -> T) -> Result<T, NodeError> {
        let (sender, receiver) = mpsc::channel();
        self.0.update(move |state| {
            if state.outcome.is_none() && state.queries.len() < MAX_QUERIES {
                state.queries.push(Box::new(move |health| _ = sender.send(read(health))));
            }
        });
        receiver.recv_timeout(QUERY_TIMEOUT).map_err(|_| match self.0.read(|state| state.outcome.clone()) {
            Some(Ok(())) => NodeError::Stopped,
            Some(Err(error)) => error,
            None => NodeError::Unresponsive,
        })
    }
}

impl fmt::Debug for EmbeddedNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("EmbeddedNode").field(&self.addresses()).finish()
    }
}

impl Drop for EmbeddedNode {
    fn drop(&mut self) {
        let _ = self.stop();
    }
}

/// Where `serve` replaces its process to begin a new recording, this begins another incarnation on the same thread.
fn run_until_stopped(
    definition: ProtocolDefinition,
    mut options: ServeNodeArgs,
    shared: &SharedHandleState,
) -> Result<(), NodeError> {
    loop {
        let (for_stop, for_start) = (shared.clone(), shared.clone());
        let requested = async move { for_stop.until(|state| state.is_stop_requested.then_some(())).await };
        let on_start = move |addresses, health: Rc<ServerHealth>| {
            for_start.update(|state| state.addresses = Some(addresses));
            health.host.runtime().spawn(respond_to_queries(for_start, health.clone()));
        };
        let owner = ProcessOwner::Application(Box::pin(requested));
        let next = node::run(definition.clone(), options.clone(), owner, Box::new(on_start))?;
        if next == AfterRun::Nothing || shared.read(|state| state.is_stop_requested) {
            return Ok(());
        }
        // The ports that were chosen for a port of 0 stay, because the application may have published them.
        if let Some(NodeAddresses { peers, clients, metrics }) = shared.read(|state| state.addresses.clone())
        {
            options.server.listen_peers = peers.parse().ok();
            options.server.listen = clients.and_then(|address| address.parse().ok());
            options.server.metrics = metrics.and_then(|address| address.parse().ok());
        }
    }
}

async fn respond_to_queries(shared: SharedHandleState, health: Rc<ServerHealth>) {
    loop {
        let take =
            |state: &mut HandleState| Some(std::mem::take(&mut state.queries)).filter(|all| !all.is_empty());
        shared.until(take).await.into_iter().for_each(|query| query(&health));
        // Threads that query in a loop would otherwise leave no time for turns.
        health.host.runtime().sleep(health.host.runtime().now().monotonic + QUERY_PAUSE.into()).await;
    }
}
