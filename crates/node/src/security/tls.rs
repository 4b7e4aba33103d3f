//! The certificates of a node, and TLS on one of its streams.

use super::expiry::{CertificateDates, client_dates, first_refused};
use super::stream::failed;
use super::{Audience, FilesAsRead, SecurityOptions, parse_file};
use crate::access::{
    CredentialError, CredentialFault, client_of, parse_authorities, parse_certificates, parse_key, provider,
    trusting,
};
use rustls::client::Resumption;
use rustls::pki_types::UnixTime;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{
    CertificateError, ClientConfig, ConfigBuilder, Connection, ServerConfig, ServerConnection, WantsVerifier,
};
use seedfast_runtime::runtime::{Error, Stream};
use seedfast_runtime_real::RealStream;
use std::io::{BufRead, Write};
use std::path::Path;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

/// Maximum number of bytes that are taken from the socket at once, and that an empty buffer keeps.
const CHUNK: usize = 16 << 10;

#[derive(Default)]
pub(super) struct TlsConfigs {
    from_peers: Option<Arc<ServerConfig>>,
    to_peers: Option<Arc<ClientConfig>>,
    from_clients: Option<Arc<ServerConfig>>,
}

impl TlsConfigs {
    /// Begins TLS on an accepted stream, if there is a certificate for `audience`.
    pub(super) fn accept(&self, audience: Audience) -> Result<Option<ServerConnection>, Error> {
        let config = match audience {
            Audience::Peers => self.from_peers.clone(),
            Audience::Clients => self.from_clients.clone(),
            Audience::Monitoring => None,
        };
        config.map(ServerConnection::new).transpose().map_err(|why| Error::Invalid(why.to_string()))
    }

    /// Begins TLS on a stream to the peer at `address`, if peers have certificates.
    pub(super) fn connect(&self, address: &str) -> Result<Option<rustls::ClientConnection>, Error> {
        self.to_peers.clone().map(|config| client_of(config, address)).transpose().map_err(Error::Invalid)
    }
}

impl SecurityOptions {
    pub(super) fn load_tls(
        &self,
        files: &FilesAsRead,
    ) -> Result<(TlsConfigs, Vec<CertificateDates>), CredentialError> {
        let mut configs = TlsConfigs::default();
        let mut dates = Vec::new();
        let unusable = |certificate: &Path, why| {
            CredentialFault::Mismatch.because(format!(
                "{} cannot be used with its key ({why}): check both files",
                certificate.display()
            ))
        };
        if let (Some(authorities), Some(certificate), Some(key)) =
            (&self.peer_ca, &self.peer_cert, &self.peer_key)
        {
            let roots = parse_file(files, authorities, parse_authorities)?;
            let chain = parse_file(files, certificate, parse_certificates)?;
            let key = parse_file(files, key, parse_key)?;
            let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone().into(), provider())
                .build()
                .map_err(|why| CredentialFault::Invalid.because(why.to_string()))?;
            let verify = |seconds| {
                let time = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
                verifier.verify_client_cert(&chain[0], &chain[1..], time)
            };
            // Open connections would hide such a mistake until all replicas have it.
            let now = UnixTime::now().as_secs();
            verify(now).map_err(|why| refusal(certificate, &why))?;
            let last = first_refused(&chain, now, |seconds| verify(seconds).is_ok());
            dates.extend(last.map(|last| last.dates(Audience::Peers, certificate)));
            let server = server_builder()
                .with_client_cert_verifier(verifier)
                .with_single_cert(chain.clone(), key.clone_key());
            let client = trusting(roots).with_client_auth_cert(chain, key);
            let (mut server, mut client) =
                server.and_then(|server| Ok((server, client?))).map_err(|why| unusable(certificate, why))?;
            // A resumed session would outlive the certificate that it began with.
            (server.session_storage, client.resumption) =
                (Arc::new(NoServerSessionStorage {}), Resumption::disabled());
            (configs.from_peers, configs.to_peers) = (Some(Arc::new(server)), Some(Arc::new(client)));
        }
        if let (Some(certificate), Some(key)) = (&self.tls_cert, &self.tls_key) {
            let chain = parse_file(files, certificate, parse_certificates)?;
            let key = parse_file(files, key, parse_key)?;
            dates.extend(client_dates(&chain, certificate));
            let server = server_builder().with_no_client_auth().with_single_cert(chain, key);
            configs.from_clients = Some(Arc::new(server.map_err(|why| unusable(certificate, why))?));
        }
        Ok((configs, dates))
    }
}

fn refusal(certificate: &Path, why: &rustls::Error) -> CredentialError {
    use CertificateError::{Expired, ExpiredContext, NotValidYet, NotValidYetContext};
    let (fault, advice) = match why {
        rustls::Error::InvalidCertificate(NotValidYet | NotValidYetContext { .. }) => {
            (CredentialFault::NotYetValid, "check the clock")
        }
        rustls::Error::InvalidCertificate(Expired | ExpiredContext { .. }) => {
            (CredentialFault::Expired, "renew it, or check the clock")
        }
        _ => (CredentialFault::Mismatch, "check it and its authority"),
    };
    fault.because(format!("peers would refuse {} ({why}): {advice}", certificate.display()))
}

fn server_builder() -> ConfigBuilder<ServerConfig, WantsVerifier> {
    let builder = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    builder.expect("the default provider has the default versions")
}

pub(super) struct TlsState {
    connection: Connection,
    /// Received records that are not decrypted yet.
    pub(super) received: Vec<u8>,
    /// An empty buffer for the next records to send.
    spare: Vec<u8>,
    /// Why the connection has failed.
    pub(super) failure: Option<String>,
}

impl TlsState {
    pub(super) fn new(mut connection: Connection, socket: &mut RealStream) -> Self {
        // Records go to the socket at once, whose backlog the callers limit.
        connection.set_buffer_limit(None);
        let mut tls = TlsState { connection, received: Vec::new(), spare: Vec::new(), failure: None };
        tls.send(socket);
        tls
    }

    pub(super) fn poll_read(
        &mut self,
        cx: &mut Context<'_>,
        socket: &mut RealStream,
        into: &mut Vec<u8>,
        most: usize,
    ) -> Poll<Result<usize, Error>> {
        let mut count = 0;
        while count < most {
            let mut reader = self.connection.reader();
            match reader.fill_buf() {
                Ok([]) => break,
                Ok(plain) => {
                    let length = plain.len().min(most - count);
                    into.extend_from_slice(&plain[..length]);
                    reader.consume(length);
                    count += length;
                }
                Err(_) => match self.poll_records(cx, socket)? {
                    Poll::Ready(true) => {}
                    Poll::Pending if count == 0 => return Poll::Pending,
                    Poll::Pending | Poll::Ready(false) => break,
                },
            }
        }
        Poll::Ready(Ok(count))
    }

    pub(super) fn write(&mut self, socket: &mut RealStream, bytes: &mut Vec<u8>) {
        // This fails only if the keys are used up. No later bytes may follow the gap.
        if self.connection.writer().write_all(bytes).is_err() {
            socket.abort();
        }
        bytes.clear();
        self.send(socket);
    }

    pub(super) fn close(&mut self, socket: &mut RealStream) {
        self.connection.send_close_notify();
        self.send(socket);
    }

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
        self.failure = result.as_ref().err().map(ToString::to_string);
        let explain = |why| {
            format!("a TLS connection failed ({why}): check that both ends use TLS, and their certificates")
        };
        Poll::Ready(result.map(|_| taken > 0).map_err(|why| failed(socket, &explain(why))))
    }
}
