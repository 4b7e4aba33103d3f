//! The blocking client with which applications call a protocol.
#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "it runs outside of the simulation")]

mod connection;
mod identity;
mod status;

pub(crate) use identity::listed_cluster;
pub(crate) use status::ask_for_status;

use crate::retry::{ATTEMPT_TIMEOUT, AttemptFailure, RequestAttempts};
use crate::serve::members::{DEFAULT_PORT, loopback};
use crate::types::{ADVICE, client_shapes};
use connection::{ConnectFailure, NodeConnection};
use identity::ExpectedCluster;
use seedfast_boundary::{BufferMut, NodeId, PeerSet};
use seedfast_node::__private::access::Access;
use seedfast_node::__private::cluster::Cluster;
use seedfast_typed::__private::{MALFORMED_REQUEST, MAX_REQUEST, TypeShapes};
use seedfast_typed::{Disposition, TypedService, decode, encode};
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fmt, io, thread};

/// Maximum number of attempts of one call that have timed out, and whose responses are still accepted. The oldest stay.
const MAX_OVERDUE: usize = 8;
/// The time for which the client waits on each connection in turn, while it has several.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Longer timeouts are cut to a century, so that a deadline cannot overflow.
const MAX_TIMEOUT: Duration = Duration::from_hours(100 * 365 * 24);

/// A client that sends one request at a time. Give each thread its own.
///
/// It follows redirects and retries by the same rules as simulated clients: a request that may have been executed is
/// sent again only if it [is idempotent](TypedService::is_idempotent).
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
    protocol: String,
    cluster: Cluster,
    expected: ExpectedCluster,
    shapes: TypeShapes,
    access: Access,
    timeout: Duration,
    attempt_timeout: Duration,
    node: NodeId,
    /// The connections on which no request is pending.
    connections: BTreeMap<NodeId, NodeConnection>,
    /// The attempts of the current call that have timed out. A request may simply take that long at every node.
    overdue: Vec<(NodeId, NodeConnection)>,
    service: PhantomData<fn() -> S>,
}

/// Why a call has no result. The string describes the last attempt at each node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum CallError {
    /// The request was not executed, and never will be.
    NotExecuted(String),
    /// The request may have been executed, or may be executed later.
    InDoubt(String),
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CallError::NotExecuted(why) => write!(f, "the request was not executed: {why}"),
            CallError::InDoubt(why) => write!(f, "the request is in doubt: {why}"),
        }
    }
}

impl std::error::Error for CallError {}

struct FailedAttempt {
    failure: AttemptFailure,
    why: String,
    /// Whether the node would fail further attempts in the same way.
    is_permanent: bool,
}

impl FailedAttempt {
    fn transient(failure: AttemptFailure, why: String) -> Self {
        FailedAttempt { failure, why, is_permanent: false }
    }

    fn broken(error: io::Error) -> Self {
        FailedAttempt::transient(AttemptFailure::InDoubt, connection::describe(&error))
    }

    fn permanent(failure: AttemptFailure, why: impl Into<String>) -> Self {
        FailedAttempt { failure, why: why.into(), is_permanent: true }
    }
}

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
        Client {
            protocol: protocol.to_owned(),
            node: cluster.replicas[0].node,
            cluster,
            expected: given.map_or(ExpectedCluster::Any, ExpectedCluster::Listed),
            shapes: client_shapes::<S>(),
            access: Access::default(),
            timeout: Duration::from_secs(10),
            attempt_timeout: ATTEMPT_TIMEOUT.into(),
            overdue: Vec::new(),
            connections: BTreeMap::new(),
            service: PhantomData,
        }
    }

    /// Uses only nodes that were formatted with this `--name`. Without it, the client infers its cluster from the nodes
    /// that respond first.
    #[must_use]
    pub fn with_cluster_name(self, name: &str) -> Self {
        Client { expected: ExpectedCluster::Named(name.to_owned()), connections: BTreeMap::new(), ..self }
    }

    /// Sets the maximum duration of a call, including retries. The default is 10 s.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Client { timeout: timeout.min(MAX_TIMEOUT), ..self }
    }

    /// Sets how long the client waits for a connection, or for the response to an idempotent request, before it tries
    /// another node. The default is 2 s, and a later response still completes the call. Other requests cannot be repeated,
    /// so they wait until the call times out.
    #[must_use]
    pub fn with_attempt_timeout(self, timeout: Duration) -> Self {
        Client { attempt_timeout: timeout.min(MAX_TIMEOUT), ..self }
    }

    /// Uses TLS with the authorities in the PEM file `tls_ca`, and the first password in `password_file`.
    ///
    /// # Errors
    /// A file cannot be used, or TLS is requested without the feature `tls`.
    pub fn with_credentials(self, tls_ca: Option<&Path>, password_file: Option<&Path>) -> io::Result<Self> {
        let access = Access::from_files(tls_ca, password_file).map_err(invalid_input)?;
        Ok(Client { access, connections: BTreeMap::new(), ..self })
    }

    /// Returns the node at which the next call begins. After a successful call, that is the one that responded.
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// Sends a request, and returns the first response that is [completed](Disposition::Completed).
    ///
    /// # Errors
    /// There is no such response in time, or the request must not be sent again.
    pub fn call(&mut self, request: &S::Request) -> Result<S::Response, CallError> {
        let bytes = encode(request, BufferMut::new());
        if bytes.len() > MAX_REQUEST {
            return Err(CallError::NotExecuted(format!(
                "it has {} bytes, and the limit is {MAX_REQUEST}",
                bytes.len()
            )));
        }
        let result = self.retry(&bytes, S::is_idempotent(request));
        // Closing a connection releases what its node holds for the request.
        self.overdue.clear();
        result
    }

    fn retry(&mut self, request: &[u8], is_idempotent: bool) -> Result<S::Response, CallError> {
        let deadline = Instant::now() + self.timeout;
        // A retry just before the deadline would only turn a request that was not executed into one in doubt.
        let last_retry = deadline - self.attempt_timeout.min(self.timeout / 5);
        let servers = self.cluster.voters();
        let mut attempts = RequestAttempts::new(servers, self.node, is_idempotent);
        let mut reasons = BTreeMap::new();
        let mut unusable = PeerSet::EMPTY;
        loop {
            let failed = match self.attempt(request, is_idempotent, deadline) {
                Ok(response) => return Ok(response),
                Err(failed) => failed,
            };
            if let Some(response) = self.poll_overdue() {
                return Ok(response);
            }
            reasons.insert(self.node, format!("node {} at {}: {}", self.node.0, self.address(), failed.why));
            if failed.is_permanent {
                unusable = unusable.with(self.node);
            }
            let pause = attempts.fail(failed.failure).map(|pause| Duration::from_nanos(pause.as_nanos()));
            self.node = attempts.target();
            match pause {
                Some(pause) if unusable != servers && Instant::now() + pause < last_retry => {
                    thread::sleep(pause)
                }
                _ => break,
            }
        }
        while !self.overdue.is_empty() && Instant::now() < deadline {
            if let Some(response) = self.poll_overdue() {
                return Ok(response);
            }
        }
        let why = reasons.into_values().collect::<Vec<_>>().join("; ");
        Err(if attempts.is_in_doubt() { CallError::InDoubt(why) } else { CallError::NotExecuted(why) })
    }

    fn address(&self) -> String {
        self.cluster.replica(self.node).expect("attempts go to members").clients.to_string()
    }

    fn attempt(
        &mut self,
        request: &[u8],
        is_idempotent: bool,
        deadline: Instant,
    ) -> Result<S::Response, FailedAttempt> {
        use AttemptFailure::{InDoubt, NotExecuted};
        let attempt_deadline = deadline.min(Instant::now() + self.attempt_timeout);
        let deadline = if is_idempotent { attempt_deadline } else { deadline };
        // After an error the connection is dropped, which releases what the node holds for the request.
        let mut connection = self.connect(attempt_deadline).map_err(|failure| match failure {
            ConnectFailure::Unreachable(why) => FailedAttempt::transient(NotExecuted(None), why),
            ConnectFailure::Rejected(why) => FailedAttempt::permanent(NotExecuted(None), why),
        })?;
        connection.send(request, deadline).map_err(FailedAttempt::broken)?;
        let response = loop {
            let until = if self.overdue.is_empty() { deadline } else { Instant::now() + POLL_INTERVAL };
            if let Some(response) = Self::receive(&mut connection, until)? {
                break response;
            }
            if let Some(response) = self.poll_overdue() {
                return Ok(response);
            }
            if Instant::now() >= deadline {
                self.overdue.truncate(MAX_OVERDUE - 1);
                self.overdue.push((self.node, connection));
                return Err(FailedAttempt::broken(io::ErrorKind::TimedOut.into()));
            }
        };
        self.connections.insert(self.node, connection);
        let failure = match S::disposition(&response) {
            Disposition::Completed => return Ok(response),
            Disposition::Redirect(node) => NotExecuted(node),
            _ => InDoubt,
        };
        Err(FailedAttempt::transient(failure, format!("it responded {response:?}")))
    }

    /// Waits for the response to the last request of a connection. Returns `None` if it has not arrived in time.
    fn receive(
        connection: &mut NodeConnection,
        until: Instant,
    ) -> Result<Option<S::Response>, FailedAttempt> {
        loop {
            let bytes = match connection.receive(until) {
                Err(error) if connection::is_timeout(&error) => return Ok(None),
                received => received.map_err(FailedAttempt::broken)?,
            };
            if *bytes == *MALFORMED_REQUEST {
                let why = "it cannot decode the request: build both programs with the same types";
                return Err(FailedAttempt::permanent(AttemptFailure::NotExecuted(None), why));
            }
            let Ok((number, response)) = decode::<(u64, S::Response)>(&bytes) else {
                let why = "its response cannot be decoded: build both programs with the same types";
                return Err(FailedAttempt::permanent(AttemptFailure::InDoubt, why));
            };
            // Any other number belongs to a second response to an earlier request.
            if number == connection.sequence {
                return Ok(Some(response));
            }
        }
    }

    /// Returns the result of an attempt that has timed out, if one has arrived. Attempts that have failed are dropped.
    fn poll_overdue(&mut self) -> Option<S::Response> {
        for (node, mut connection) in std::mem::take(&mut self.overdue) {
            match Self::receive(&mut connection, Instant::now() + POLL_INTERVAL) {
                Ok(None) => self.overdue.push((node, connection)),
                Ok(Some(response)) if S::disposition(&response) == Disposition::Completed => {
                    self.node = node;
                    return Some(response);
                }
                Ok(Some(_)) | Err(_) => {}
            }
        }
        None
    }

    fn connect(&mut self, deadline: Instant) -> Result<NodeConnection, ConnectFailure> {
        if let Some(connection) = self.connections.remove(&self.node).filter(NodeConnection::is_reusable) {
            return Ok(connection);
        }
        let (connection, introduction) =
            NodeConnection::open(&self.access, &self.address(), &self.protocol, self.node, deadline)?;
        if let Some(found) = introduction {
            self.expected.admit(self.node, &found, &self.access, &self.protocol, deadline)?;
            self.shapes.compare(&found.shapes).map_err(|difference| {
                ConnectFailure::Rejected(format!("it has other types ({difference}): {ADVICE}"))
            })?;
        } else if matches!(self.expected, ExpectedCluster::Named(_)) {
            return Err(ConnectFailure::Rejected(
                "it runs Seedfast 0.1.5, which states no name: upgrade it".into(),
            ));
        }
        Ok(connection)
    }
}

impl<S> fmt::Debug for Client<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Client({}, {})", self.protocol, self.cluster)
    }
}

fn invalid_input(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, why)
}
