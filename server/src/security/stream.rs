//! A stream that may have TLS around it, or begin with the proof of a secret. Reads drive either handshake; what is
//! written before its end waits for it.

use super::secret::SecretHandshake;
use rustls::Connection;
use seedfast_core::runtime::{Ends, Error, Stream};
use seedfast_runtime_real::RealStream;
use std::cell::Cell;
use std::io::{BufRead, Write};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tracing::warn;

/// Maximum number of bytes that are taken from the socket at once, and that an empty buffer keeps.
const CHUNK: usize = 16 << 10;
/// Minimum interval between two warnings about failed connections, which anyone can cause.
const WARNINGS: Duration = Duration::from_secs(5);

pub(crate) struct SecureStream {
    socket: RealStream,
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

struct TlsState {
    connection: Connection,
    /// Received records that are not decrypted yet.
    received: Vec<u8>,
    /// An empty buffer for the next records to send.
    spare: Vec<u8>,
}

impl SecureStream {
    pub(crate) fn new(mut socket: RealStream, tls: Option<Connection>) -> Self {
        let tls = tls.map(|mut connection| {
            // Records go to the socket at once, whose backlog the callers limit.
            connection.set_buffer_limit(None);
            let mut tls = Box::new(TlsState { connection, received: Vec::new(), spare: Vec::new() });
            tls.send(&mut socket);
            tls
        });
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
        SecureStream { socket, tls: None, unproven }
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

impl TlsState {
    fn send(&mut self, socket: &mut RealStream) {
        while self.connection.wants_write() {
            self.connection.write_tls(&mut self.spare).expect("a vector takes all bytes");
        }
        socket.write(&mut self.spare);
        self.spare.shrink_to(CHUNK);
    }

    /// Decrypts some more records. Returns false at the end of the stream.
    fn poll_records(&mut self, cx: &mut Context<'_>, socket: &mut RealStream) -> Poll<Result<bool, Error>> {
        // Many clients close without a notice. That truncates no request, because each has a length or a terminator.
        if self.received.is_empty() && ready!(socket.poll_read(cx, &mut self.received, CHUNK))? == 0 {
            return Poll::Ready(Ok(false));
        }
        let taken = self.connection.read_tls(&mut &self.received[..]).map_err(|_| Error::Broken)?;
        self.received.drain(..taken);
        self.received.shrink_to(CHUNK);
        let result = self.connection.process_new_packets();
        self.send(socket);
        let explain = |why| {
            format!("a TLS connection failed ({why}): check that both ends use TLS, and their certificates")
        };
        Poll::Ready(result.map(|_| taken > 0).map_err(|why| failed(socket, &explain(why))))
    }
}

fn failed(socket: &RealStream, why: &str) -> Error {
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
        let Some(tls) = &mut self.tls else { return self.socket.poll_read(cx, into, most) };
        let mut count = 0;
        while count < most {
            let mut reader = tls.connection.reader();
            match reader.fill_buf() {
                Ok([]) => break,
                Ok(plain) => {
                    let length = plain.len().min(most - count);
                    into.extend_from_slice(&plain[..length]);
                    reader.consume(length);
                    count += length;
                }
                Err(_) => match tls.poll_records(cx, &mut self.socket)? {
                    Poll::Ready(true) => {}
                    Poll::Pending if count == 0 => return Poll::Pending,
                    Poll::Pending | Poll::Ready(false) => break,
                },
            }
        }
        Poll::Ready(Ok(count))
    }

    fn unread(&self) -> usize {
        self.socket.unread() + self.tls.as_ref().map_or(0, |tls| tls.received.len())
    }

    fn write(&mut self, bytes: &mut Vec<u8>) {
        if let Some(unproven) = &mut self.unproven {
            return unproven.held.append(bytes);
        }
        let Some(tls) = &mut self.tls else { return self.socket.write(bytes) };
        // This fails only if the keys are used up. No later bytes may follow the gap.
        if tls.connection.writer().write_all(bytes).is_err() {
            self.socket.abort();
        }
        bytes.clear();
        tls.send(&mut self.socket);
    }

    fn backlog(&self) -> usize {
        self.socket.backlog()
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.socket.poll_flush(cx)
    }

    fn close(&mut self) {
        if let Some(tls) = &mut self.tls {
            tls.connection.send_close_notify();
            tls.send(&mut self.socket);
        }
        self.socket.close();
    }

    fn abort(&mut self) {
        self.socket.abort();
    }

    fn ends(&self) -> Option<Ends> {
        self.socket.ends()
    }
}
