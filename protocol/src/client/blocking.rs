//! The client that blocks its thread.
#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "it runs outside of the simulation")]

use super::cipher::RealCipher;
use crate::stack::introduction::NodeIntroduction;
use crate::stack::members::{DEFAULT_PORT, loopback};
use seedfast_boundary::{self as boundary, Instant, NodeId};
use seedfast_node::access::{Access, BlockingStream, NameLookup};
use seedfast_protocol_core::client::{
    CallError, ClientCore, ClientRuntime, ClientSocket, ConnectFailure, NodeDialer, SurveyQuery,
};
use seedfast_protocol_core::types::client_shapes;
use seedfast_runtime::cluster::Cluster;
use seedfast_typed::TypedService;
use std::io::{self, Read};
use std::marker::PhantomData;
use std::path::Path;
use std::pin::pin;
use std::sync::LazyLock;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use std::{fmt, thread};

/// A client that sends one request at a time. Give each thread its own. It needs the feature `serve`.
///
/// It follows redirects and retries, and seeds of the full stack run this code. A request that may have been executed is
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
    pub(super) core: ClientCore<BlockingRuntime>,
    service: PhantomData<fn() -> S>,
}

impl<S: TypedService> Client<S> {
    /// Creates a client of the protocol with this name. `cluster` is written as for `--cluster`, and may leave nodes
    /// out. The client connects on first use, and from then on refuses the nodes of any other cluster. If the list spans
    /// several clusters, it uses the one that has a majority of the list, or else none.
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

    /// Creates a client as [`ClientCore::new`] does.
    pub(crate) fn of(protocol: &str, cluster: Cluster, given: Option<Cluster>) -> Self {
        let core = ClientCore::new(BlockingRuntime, protocol, client_shapes::<S>(), cluster, given);
        Client { core, service: PhantomData }
    }

    /// Uses only nodes that were formatted with this `--name`. A rehearsal has the name of its original, so a majority of
    /// the list still decides between those.
    #[must_use]
    pub fn with_cluster_name(self, name: &str) -> Self {
        self.core.require_name(name);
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
        self.core.timeout = timeout.into();
        self
    }

    /// Sets how long the client waits for a connection, or for the response to an idempotent request, before it tries
    /// another node. The default is 2 s, and a later response still completes the call. Other requests cannot be repeated,
    /// so they wait until the call times out. The lookup of a name does not count.
    #[must_use]
    pub fn with_attempt_timeout(mut self, timeout: Duration) -> Self {
        self.core.attempt_timeout = timeout.into();
        self
    }

    /// Uses TLS with the authorities in the PEM file `tls_ca`, and the first password in `password_file`.
    ///
    /// # Errors
    /// A file cannot be used, or TLS is requested without the feature `tls`.
    pub fn with_credentials(self, tls_ca: Option<&Path>, password_file: Option<&Path>) -> io::Result<Self> {
        let mut core = self.core.without_connections(BlockingRuntime);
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
        block_on(self.core.call::<S>(request))
    }
}

impl<S> fmt::Debug for Client<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Client({}, {})", self.core.dialer.protocol, self.core.list())
    }
}

fn invalid_input(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, why)
}

/// Its futures block instead of being pending.
#[derive(Clone)]
pub(crate) struct BlockingRuntime;

impl ClientRuntime for BlockingRuntime {
    type Socket = BlockingSocket;
    type Cipher = RealCipher;

    fn now(&self) -> Instant {
        static ORIGIN: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);
        Instant::default() + ORIGIN.elapsed().into()
    }

    async fn sleep(&self, duration: boundary::Duration) {
        thread::sleep(duration.into());
    }

    async fn look_up(&self, address: &str, timeout: boundary::Duration) -> io::Result<()> {
        NameLookup::of(address).wait(timeout.into()).map(drop)
    }

    async fn connect(&self, address: &str, timeout: boundary::Duration) -> io::Result<BlockingSocket> {
        let deadline = self.now() + timeout;
        self.look_up(address, timeout).await?;
        Access::default().connect(address, self.time_left(deadline)?.into()).map(BlockingSocket)
    }

    fn discard_lookup(&self, address: &str) {
        NameLookup::discard(address);
    }

    fn spawn(&self, query: SurveyQuery<Self>) {
        let _ = thread::Builder::new().spawn(|| block_on(query.run()));
    }
}

/// Returns the node at an address, and its introduction. `timeout` begins after the lookup.
pub(crate) fn ask_node(
    dialer: &NodeDialer<BlockingRuntime>,
    address: &str,
    lookup_timeout: Duration,
    timeout: Duration,
) -> Result<(NodeId, NodeIntroduction), ConnectFailure> {
    NameLookup::of(address).wait(lookup_timeout)?;
    let (connection, introduction) = block_on(dialer.open(address, BlockingRuntime.now() + timeout.into()))?;
    Ok((connection.node, introduction))
}

pub(crate) struct BlockingSocket(BlockingStream);

impl ClientSocket for BlockingSocket {
    async fn write_all(&mut self, bytes: &[u8], timeout: boundary::Duration) -> io::Result<()> {
        self.0.socket().set_write_timeout(Some(timeout.into()))?;
        self.0.send(bytes)
    }

    async fn read(&mut self, into: &mut [u8], timeout: boundary::Duration) -> io::Result<usize> {
        self.0.socket().set_read_timeout(Some(timeout.into()))?;
        self.0.read(into)
    }

    fn read_now(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.0.socket().set_nonblocking(true)?;
        let result = self.0.read(into);
        self.0.socket().set_nonblocking(false).and(result)
    }
}

/// Runs a future that uses only blocking sockets.
pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    match pin!(future).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(value) => value,
        Poll::Pending => unreachable!("a blocking socket is never pending"),
    }
}
