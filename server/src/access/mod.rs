//! Connections of clients to a replica, with TLS and a password if it requires them, and the one place that reads
//! files with passwords, secrets, certificates and keys.

mod passwords;
mod pem;
mod resp;
mod text;
mod uninterrupted;

pub(crate) use passwords::PasswordFile;
#[doc(hidden)]
pub use passwords::read_passwords;
pub(crate) use pem::read_key;
#[doc(hidden)]
pub use pem::{read_authorities, read_certificates};
#[doc(hidden)]
pub use resp::RespConnection;
pub(crate) use text::read_bytes;

use crate::security::SecureStream;
use rustls::client::WantsClientCert;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, ConfigBuilder, RootCertStore, StreamOwned};
use seedfast_core::runtime::Stream;
use seedfast_runtime_real::RealStream;
use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use uninterrupted::Uninterrupted;

/// Maximum length of a password in bytes.
pub const LONGEST_PASSWORD: usize = 512;

/// What a client needs to be admitted. The default is a plain connection without a password.
#[derive(Clone, Default)]
pub struct Access {
    tls: Option<Arc<ClientConfig>>,
    /// The spellings of the password; none if there is no password.
    spellings: Vec<String>,
}

impl Access {
    /// Reads the certificates of the authorities to trust, and the first password of a password file.
    ///
    /// # Errors
    /// Which file cannot be used and why, in one sentence.
    pub fn from_files(authorities: Option<&Path>, passwords: Option<&Path>) -> Result<Self, String> {
        let anonymous = |roots| Arc::new(trusting(roots).with_no_client_auth());
        Ok(Access {
            tls: authorities.map(read_authorities).transpose()?.map(anonymous),
            spellings: passwords
                .map(PasswordFile::read)
                .transpose()?
                .map_or(Vec::new(), |file| file.first().to_vec()),
        })
    }

    /// The password, which each protocol sends in its own way.
    pub fn password(&self) -> Option<&str> {
        self.spellings.first().map(String::as_str)
    }

    /// Returns the password as it is in its file and, if an editor has added to it, without that. A replica may know
    /// either.
    pub(crate) fn spellings(&self) -> &[String] {
        &self.spellings
    }

    /// Puts TLS, if there is an authority to trust, around a stream of the runtime that is connected to `host:port`.
    ///
    /// # Errors
    /// The host is neither a name nor an IP address.
    pub fn secure(&self, socket: RealStream, address: &str) -> Result<impl Stream + use<>, String> {
        let tls = self.tls.clone().map(|config| client_of(config, address)).transpose()?;
        Ok(SecureStream::new(socket, tls.map(Into::into)))
    }

    /// Connects to `host:port` and completes the handshake. `timeout` applies to each step, and to later reads and writes.
    ///
    /// # Errors
    /// The replica cannot be reached, or its certificate is not valid for that host.
    pub fn connect(&self, address: &str, timeout: Duration) -> io::Result<BlockingStream> {
        let mut socket = Err(io::Error::other("the host name has no address"));
        for address in address.to_socket_addrs()? {
            socket = socket.or_else(|_| TcpStream::connect_timeout(&address, timeout));
        }
        let socket = socket?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(timeout))?;
        socket.set_write_timeout(Some(timeout))?;
        let Some(config) = self.tls.clone() else { return Ok(BlockingStream::Plain(socket)) };
        let mut tls = client_of(config, address).map_err(io::Error::other)?;
        tls.complete_io(&mut Uninterrupted(&socket))?;
        Ok(BlockingStream::Tls(Box::new(StreamOwned::new(tls, socket))))
    }
}

/// A connection that [`Access::connect`] has opened. Interrupted reads and writes are retried within the timeouts of its
/// socket.
pub enum BlockingStream {
    /// Without TLS.
    Plain(TcpStream),
    /// With TLS.
    Tls(Box<StreamOwned<ClientConnection, TcpStream>>),
}

impl BlockingStream {
    /// The socket, for its timeouts.
    pub fn socket(&self) -> &TcpStream {
        match self {
            BlockingStream::Plain(socket) => socket,
            BlockingStream::Tls(stream) => &stream.sock,
        }
    }

    /// Sends all of `bytes`.
    ///
    /// # Errors
    /// The connection is broken, or the timeout has passed.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            BlockingStream::Plain(socket) => Uninterrupted(socket).write_all(bytes),
            BlockingStream::Tls(stream) => {
                let mut socket = Uninterrupted(&stream.sock);
                let mut tls = rustls::Stream::new(&mut stream.conn, &mut socket);
                tls.write_all(bytes).and_then(|()| tls.flush())
            }
        }
    }
}

impl Read for BlockingStream {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match self {
            BlockingStream::Plain(socket) => Uninterrupted(socket).read(into),
            BlockingStream::Tls(stream) => {
                rustls::Stream::new(&mut stream.conn, &mut Uninterrupted(&stream.sock)).read(into)
            }
        }
    }
}

/// Returns the cryptographic library.
#[expect(
    deprecated,
    reason = "`ring` has no post-quantum key exchange; docs/internals/dependencies.md explains the choice"
)]
#[doc(hidden)]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Begins the configuration of a client that trusts these authorities.
#[doc(hidden)]
pub fn trusting(roots: RootCertStore) -> ConfigBuilder<ClientConfig, WantsClientCert> {
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    builder.expect("the default provider has the default versions").with_root_certificates(roots)
}

/// Begins a TLS connection that accepts only a certificate for the host in `host:port`.
///
/// # Errors
/// The host is neither a name nor an IP address.
#[doc(hidden)]
pub fn client_of(config: Arc<ClientConfig>, address: &str) -> Result<ClientConnection, String> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned()).map_err(|why| format!("{host}: {why}"))?;
    ClientConnection::new(config, name).map_err(|why| why.to_string())
}
