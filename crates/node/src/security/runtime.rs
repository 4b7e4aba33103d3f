//! The real runtime, with TLS around its streams wherever there is a certificate for them.

use super::{Audience, Credentials, RdmaUse, SecureStream};
use seedfast_boundary::{Now, ObservationKind};
use seedfast_runtime::runtime::{Error, Listener, Membership, Runtime};
use seedfast_runtime::transport::{Limits, Mesh};
use seedfast_runtime_real::{RDMA_PREFIX, RealDevice, RealListener, RealRuntime, RealTask};
use std::rc::Rc;
use std::task::{Context, Poll, ready};

/// Receives the observations of a process.
pub type ObservationSink = Rc<dyn Fn(ObservationKind, &[u8])>;

/// The runtime of the transport: it listens for peers and connects to them.
#[derive(Clone)]
pub struct SecureRuntime {
    /// The runtime that has the sockets.
    pub real: RealRuntime,
    /// The secrets and certificates of this node.
    pub credentials: Credentials,
    /// Whether peers are reached over RDMA.
    pub rdma: RdmaUse,
    /// Without a sink, the process produces no observations.
    pub observations: Option<ObservationSink>,
}

/// A listener whose streams are secured as their audience requires.
pub struct SecureListener {
    /// One for each transport, all at the same address.
    listeners: Vec<RealListener>,
    audience: Audience,
    /// The secrets and certificates of this node.
    pub credentials: Credentials,
}

impl SecureRuntime {
    /// Listens at `address` with the certificate for `audience`.
    pub async fn listen_for(&self, audience: Audience, address: &str) -> Result<SecureListener, Error> {
        let rdma = if matches!(audience, Audience::Peers) { self.rdma } else { RdmaUse::Never };
        Ok(SecureListener {
            listeners: rdma.listen(&self.real, address).await?,
            audience,
            credentials: self.credentials.clone(),
        })
    }
}

impl Listener for SecureListener {
    type Stream = SecureStream;

    fn address(&self) -> String {
        self.listeners[0].address().trim_start_matches(RDMA_PREFIX).to_owned()
    }

    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<Result<SecureStream, Error>> {
        let accepted =
            self.listeners.iter_mut().map(|listener| listener.poll_accept(cx)).find(Poll::is_ready);
        let socket = ready!(accepted.unwrap_or(Poll::Pending))?;
        if let (Audience::Peers, Some(secrets)) = (self.audience, &self.credentials.current().peer_secrets) {
            let secrets: Vec<String> = secrets.all().cloned().collect();
            return Poll::Ready(Ok(SecureStream::with_secret(socket, &secrets, true, || {})));
        }
        #[cfg(feature = "tls")]
        if let Some(tls) = self.credentials.current().tls.accept(self.audience)? {
            return Poll::Ready(Ok(SecureStream::with_tls(socket, tls.into())));
        }
        Poll::Ready(Ok(SecureStream::plain(socket)))
    }
}

impl Runtime for SecureRuntime {
    type Alarm = <RealRuntime as Runtime>::Alarm;
    type Task = RealTask;
    type Endpoint = Mesh<Self>;
    type Device = RealDevice;
    type Listener = SecureListener;
    type Stream = SecureStream;

    async fn listen(&self, address: &str) -> Result<SecureListener, Error> {
        self.listen_for(Audience::Peers, address).await
    }

    async fn connect(&self, address: &str) -> Result<SecureStream, Error> {
        let socket = self.rdma.connect(&self.real, address).await?;
        if let Some((secret, on_proven)) = self.credentials.secret_for(address) {
            return Ok(SecureStream::with_secret(socket, &[secret], false, on_proven));
        }
        #[cfg(feature = "tls")]
        if let Some(tls) = self.credentials.current().tls.connect(address)? {
            return Ok(SecureStream::with_tls(socket, tls.into()));
        }
        Ok(SecureStream::plain(socket))
    }

    fn observing(&self) -> bool {
        self.observations.is_some()
    }

    fn observe(&self, kind: ObservationKind, bytes: &[u8]) {
        if let Some(sink) = &self.observations {
            sink(kind, bytes);
        }
    }

    async fn endpoint(&self, membership: Membership) -> Result<Mesh<Self>, Error> {
        Mesh::open(self, membership, Limits::DEFAULT).await
    }

    async fn device(&self, name: &str) -> Result<RealDevice, Error> {
        self.real.device(name).await
    }

    fn now(&self) -> Now {
        self.real.now()
    }

    fn entropy(&self) -> [u8; 32] {
        self.real.entropy()
    }

    fn choose(&self, of: usize) -> usize {
        self.real.choose(of)
    }

    fn alarm(&self) -> Self::Alarm {
        self.real.alarm()
    }

    fn spawn(&self, task: impl Future<Output = ()> + 'static) -> RealTask {
        self.real.spawn(task)
    }
}
