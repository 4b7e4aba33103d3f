//! The client for Tokio.

use super::Client;
use super::blocking::BlockingRuntime;
use super::cipher::RealCipher;
use super::permits::{CallClass, CallPermits, MAX_CALLS};
use seedfast_boundary::{Duration, Instant, NodeId};
use seedfast_node::access::NameLookup;
use seedfast_protocol_core::client::{
    CallError, ClientCore, ClientRuntime, ClientSocket, RetryingCall, SurveyQuery,
};
use seedfast_typed::TypedService;
use socket2::SockRef;
use std::fmt;
use std::io::{self, Read};
use std::marker::PhantomData;
use std::sync::Arc;
use tokio::io::Interest;
use tokio::net::TcpStream;
use tokio::time;

/// A client for Tokio, with the rules and the settings of the [`Client`] from which it is made. It needs the feature `tokio`.
///
/// Clones share their connections, of which there are at most 384. Up to 256 calls run at once, for any time. Further
/// ones take turns in a reserve that long polls cannot fill, or wait within their timeouts. The runtime needs its drivers for I/O and time.
///
/// ```no_run
/// # use seedfast_protocol::{Client, prelude::TypedService};
/// # async fn example<Raft: TypedService<Response: Send>>(request: Raft::Request) -> Result<(), Box<dyn std::error::Error>> {
/// let client = Client::<Raft>::new("raft", "0=a:7300,1=b:7300,2=c:7300")?.into_tokio();
/// let response = client.call(&request).await?;
/// # Ok(()) }
/// ```
pub struct TokioClient<S> {
    core: Arc<ClientCore<TokioRuntime>>,
    permits: Arc<CallPermits>,
    service: PhantomData<fn() -> S>,
}

impl<S: TypedService> Client<S> {
    /// Converts this client into one for Tokio. Nothing connects before the first call.
    pub fn into_tokio(self) -> TokioClient<S> {
        TokioClient {
            core: Arc::new(self.core.without_connections(TokioRuntime)),
            permits: Arc::new(CallPermits::new()),
            service: PhantomData,
        }
    }
}

impl<S: TypedService<Response: Send>> TokioClient<S> {
    /// Sends a request, and returns the first response that is [completed](seedfast_typed::Disposition::Completed).
    ///
    /// Dropping the future leaves the request in doubt. It is not sent again, and no other call is affected.
    ///
    /// # Errors
    /// There is no such response in time, or the request must not be sent again.
    pub fn call<'a>(
        &'a self,
        request: &S::Request,
    ) -> impl Future<Output = Result<S::Response, CallError>> + Send + use<'a, S> {
        Box::pin(self.run(RetryingCall::new(&self.core, request)))
    }

    async fn run(&self, mut call: RetryingCall<'_, S, TokioRuntime>) -> Result<S::Response, CallError> {
        let core = &self.core;
        let deadline = TokioRuntime.now() + core.timeout;
        let mut class = CallClass::Kind(call.kind());
        let outcome = loop {
            let max_wait = (deadline - core.min_attempt_time()).since(TokioRuntime.now());
            let Ok(permit) = time::timeout(max_wait.into(), self.permits.acquire(class)).await else {
                let why = format!("{MAX_CALLS} other calls of this client were in progress");
                break Err(CallError::NotExecuted(why));
            };
            // In this time, a call gets past any nodes that hang.
            let round = core.attempt_timeout.times(core.servers().len() as u64);
            let is_limited = permit.is_from_reserve() && TokioRuntime.now() + round < deadline;
            let Some(repetition) = is_limited.then(|| call.repetition()).flatten() else {
                break call.run(deadline).await;
            };
            if let Ok(outcome) = time::timeout(round.into(), call.run(deadline)).await {
                break outcome;
            }
            call = repetition;
            class = CallClass::Slow;
        };
        outcome.map_err(|error| match (class, error) {
            (CallClass::Slow, CallError::NotExecuted(why) | CallError::Forbidden(why)) => {
                CallError::InDoubt(why)
            }
            (_, error) => error,
        })
    }

    /// Returns the node at which the next call begins.
    pub fn node(&self) -> NodeId {
        self.core.node()
    }
}

// A derived implementation would require `S: Clone`.
impl<S> Clone for TokioClient<S> {
    fn clone(&self) -> Self {
        TokioClient { core: self.core.clone(), permits: self.permits.clone(), service: PhantomData }
    }
}

impl<S> fmt::Debug for TokioClient<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TokioClient({}, {})", self.core.dialer.protocol, self.core.list())
    }
}

#[derive(Clone)]
struct TokioRuntime;

impl ClientRuntime for TokioRuntime {
    type Socket = TokioSocket;
    type Cipher = RealCipher;

    fn now(&self) -> Instant {
        BlockingRuntime.now()
    }

    async fn sleep(&self, duration: Duration) {
        time::sleep(duration.into()).await;
    }

    async fn look_up(&self, address: &str, timeout: Duration) -> io::Result<()> {
        let lookup = NameLookup::of(address);
        time::timeout(timeout.into(), lookup.finished())
            .await
            .map_err(|_| NameLookup::unfinished())?
            .map(drop)
    }

    async fn connect(&self, address: &str, timeout: Duration) -> io::Result<TokioSocket> {
        let connect = async {
            let places = NameLookup::of(address).finished().await?;
            TcpStream::connect(&places[..]).await
        };
        let socket = time::timeout(timeout.into(), connect).await??;
        socket.set_nodelay(true)?;
        Ok(TokioSocket(socket))
    }

    fn discard_lookup(&self, address: &str) {
        NameLookup::discard(address);
    }

    fn spawn(&self, query: SurveyQuery<Self>) {
        tokio::spawn(query.run());
    }
}

struct TokioSocket(TcpStream);

impl ClientSocket for TokioSocket {
    async fn write_all(&mut self, mut bytes: &[u8], timeout: Duration) -> io::Result<()> {
        let write = async {
            while !bytes.is_empty() {
                self.0.writable().await?;
                match self.0.try_write(bytes) {
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    written => bytes = &bytes[written?..],
                }
            }
            Ok(())
        };
        time::timeout(timeout.into(), write).await?
    }

    async fn read(&mut self, into: &mut [u8], timeout: Duration) -> io::Result<usize> {
        time::timeout(
            timeout.into(),
            self.0.async_io(Interest::READABLE, || (&*SockRef::from(&self.0)).read(into)),
        )
        .await?
    }

    // `try_read` would miss a close that the reactor has not seen yet, and the next request would be in doubt.
    fn read_now(&mut self, into: &mut [u8]) -> io::Result<usize> {
        (&*SockRef::from(&self.0)).read(into)
    }
}
