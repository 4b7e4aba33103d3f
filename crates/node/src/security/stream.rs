//! A stream that may have TLS around it, or begin with the proof of a secret. Reads drive either handshake; what is
//! written before its end waits for it.

use super::secret::SecretHandshake;
#[cfg(feature = "tls")]
use super::tls::TlsState;
use seedfast_runtime::DialFailure;
use seedfast_runtime::runtime::{Ends, Error, Stream};
use seedfast_runtime_real::RealStream;
use std::cell::Cell;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tracing::warn;

/// Minimum interval between two warnings about failed connections, which anyone can cause.
const WARNINGS: Duration = Duration::from_secs(5);

/// A stream with the authentication and the encryption that its port requires.
pub struct SecureStream {
    socket: RealStream,
    #[cfg(feature = "tls")]
    tls: Option<Box<TlsState>>,
    /// The exchange of proofs, until the other end has proven itself.
    unproven: Option<Box<UnprovenState>>,
}

struct UnprovenState {
    handshake: SecretHandshake,
    /// The beginning of the next message.
    received: Vec<u8>,
    /// What was written meanwhile.
    held: Vec<u8>,
    on_proven: Box<dyn FnOnce()>,
}

impl SecureStream {
    pub(crate) fn plain(socket: RealStream) -> Self {
        SecureStream {
            socket,
            #[cfg(feature = "tls")]
            tls: None,
            unproven: None,
        }
    }

    #[cfg(feature = "tls")]
    pub(crate) fn with_tls(mut socket: RealStream, connection: rustls::Connection) -> Self {
        let tls = Some(Box::new(TlsState::new(connection, &mut socket)));
        SecureStream { socket, tls, unproven: None }
    }

    /// Creates a stream that carries no data until both ends have proven that they know one of `secrets`.
    pub(super) fn with_secret(
        mut socket: RealStream,
        secrets: &[String],
        is_listener: bool,
        on_proven: impl FnOnce() + 'static,
    ) -> Self {
        let (handshake, mut first) =
            SecretHandshake::new(secrets, seedfast_runtime_real::entropy(), is_listener);
        socket.write(&mut first);
        let unproven = Some(Box::new(UnprovenState {
            handshake,
            received: Vec::new(),
            held: Vec::new(),
            on_proven: Box::new(on_proven),
        }));
        SecureStream { unproven, ..SecureStream::plain(socket) }
    }

    fn poll_proven(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        while let Some(UnprovenState { handshake, received, held, .. }) = self.unproven.as_deref_mut() {
            let missing = handshake.expected() - received.len();
            if missing > 0 {
                if ready!(self.socket.poll_read(cx, received, missing))? == 0 {
                    return Poll::Ready(Err(Error::Broken));
                }
                continue;
            }
            let refusal =
                "a peer did not prove the secret: check that all replicas have the same --peer-secret-file";
            let (mut reply, is_proven) =
                handshake.receive(received).map_err(|_| failed(&self.socket, refusal))?;
            received.clear();
            if is_proven {
                reply.append(held);
                self.unproven.take().into_iter().for_each(|state| (state.on_proven)());
            }
            self.socket.write(&mut reply);
        }
        Poll::Ready(Ok(()))
    }
}

pub(super) fn failed(socket: &RealStream, why: &str) -> Error {
    thread_local!(static WARNED: Cell<Option<Instant>> = const { Cell::new(None) });
    if WARNED.get().is_none_or(|at| at.elapsed() >= WARNINGS) {
        WARNED.set(Some(Instant::now()));
        let (with, at) = socket.ends().map(|ends| (ends.peer, ends.local)).unzip();
        warn!(with, at, "{why}");
    }
    Error::Broken
}

impl Stream for SecureStream {
    fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        into: &mut Vec<u8>,
        most: usize,
    ) -> Poll<Result<usize, Error>> {
        ready!(self.poll_proven(cx))?;
        #[cfg(feature = "tls")]
        if let Some(tls) = &mut self.tls {
            return tls.poll_read(cx, &mut self.socket, into, most);
        }
        self.socket.poll_read(cx, into, most)
    }

    fn unread(&self) -> usize {
        #[cfg(feature = "tls")]
        if let Some(tls) = &self.tls {
            return self.socket.unread() + tls.received.len();
        }
        self.socket.unread()
    }

    fn write(&mut self, bytes: &mut Vec<u8>) {
        if let Some(unproven) = &mut self.unproven {
            return unproven.held.append(bytes);
        }
        #[cfg(feature = "tls")]
        if let Some(tls) = &mut self.tls {
            return tls.write(&mut self.socket, bytes);
        }
        self.socket.write(bytes);
    }

    fn backlog(&self) -> usize {
        self.socket.backlog()
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.socket.poll_flush(cx)
    }

    fn close(&mut self) {
        #[cfg(feature = "tls")]
        if let Some(tls) = &mut self.tls {
            tls.close(&mut self.socket);
        }
        self.socket.close();
    }

    fn abort(&mut self) {
        self.socket.abort();
    }

    fn abort_for_memory(&mut self) {
        self.socket.abort_for_memory();
    }

    fn handshake_failure(&self) -> Option<DialFailure> {
        #[cfg(feature = "tls")]
        if let Some(tls) = &self.tls {
            return tls.failure.clone().map(DialFailure::Tls);
        }
        self.unproven.as_ref()?.handshake.has_sent_proof().then_some(DialFailure::Secret)
    }

    fn ends(&self) -> Option<Ends> {
        self.socket.ends()
    }
}
