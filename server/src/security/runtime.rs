//! The real runtime, with TLS around its streams wherever there is a certificate for them.

use super::{Audience, Credentials, RdmaUse, SecureStream};
use crate::access::client_of;
use rustls::ServerConnection;
use seedfast_core::runtime::{Error, Listener, Membership, Runtime};
use seedfast_core::transport::{Limits, Mesh};
use seedfast_core::{Now, ObservationKind};
use seedfast_runtime_real::{RDMA_PREFIX, RealDevice, RealListener, RealRuntime, RealTask};
use std::fs::File;
use std::io::Write;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

/// The runtime of the transport: it listens for peers and connects to them.
#[derive(Clone)]
pub(crate) struct SecureRuntime {
    pub(crate) real: RealRuntime,
    pub(crate) credentials: Credentials,
    pub(crate) rdma: RdmaUse,
    /// The file that receives the observations of the replica, if a simulator runs this program and asks for them.
    pub(crate) observations: Option<Rc<File>>,
}

pub(crate) struct SecureListener {
    /// One for each transport, all at the same address.
    listeners: Vec<RealListener>,
    audience: Audience,
    pub(crate) credentials: Credentials,
}

impl SecureRuntime {
    /// Listens at `address` with the certificate for `audience`.
    pub(crate) async fn listen_for(
        &self,
        audience: Audience,
        address: &str,
    ) -> Result<SecureListener, Error> {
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
        let config = match self.audience {
            Audience::Peers => self.credentials.current().from_peers.clone(),
            Audience::Clients => self.credentials.current().from_clients.clone(),
            Audience::Monitoring => None,
        };
        let tls =
            config.map(ServerConnection::new).transpose().map_err(|why| Error::Invalid(why.to_string()))?;
        Poll::Ready(Ok(SecureStream::new(socket, tls.map(Into::into))))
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
        let config = self.credentials.current().to_peers.clone();
        let tls = config.map(|config| client_of(config, address)).transpose().map_err(Error::Invalid)?;
        Ok(SecureStream::new(socket, tls.map(Into::into)))
    }

    fn observing(&self) -> bool {
        self.observations.is_some()
    }

    fn observe(&self, kind: ObservationKind, bytes: &[u8]) {
        if let Some(mut file) = self.observations.as_deref() {
            // The replica must behave the same whether or not its observations arrive.
            let _ = file.write_all(&[&[kind.0], bytes].concat());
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
