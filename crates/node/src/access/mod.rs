//! Connections of clients to a replica, with TLS and a password if it requires them, and the one place that reads
//! files with passwords, secrets, certificates and keys.

mod cipher;
mod lookup;
mod passwords;
#[cfg(feature = "tls")]
mod pem;
mod text;
#[cfg(feature = "tls")]
mod tls;
mod uninterrupted;

pub use cipher::ClientCipher;
pub use lookup::NameLookup;
pub(crate) use passwords::PasswordFile;
pub use passwords::read_passwords;
#[cfg(feature = "tls")]
pub(crate) use pem::{parse_authorities, parse_certificates, parse_key};
pub(crate) use text::{CredentialError, CredentialFault, CredentialFile};
#[cfg(feature = "tls")]
pub use {
    pem::{read_authorities, read_certificates},
    tls::{client_of, provider, trusting},
};

use crate::security::SecureStream;
use seedfast_runtime::runtime::Stream;
use seedfast_runtime_real::RealStream;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;
use uninterrupted::Uninterrupted;
#[cfg(feature = "tls")]
use {
    rustls::{ClientConfig, ClientConnection, StreamOwned},
    std::sync::Arc,
};

/// Maximum length of a password in bytes.
pub const LONGEST_PASSWORD: usize = 512;

/// What a client needs to be admitted. The default is a plain connection without a password.
#[derive(Clone, Default)]
pub struct Access {
    #[cfg(feature = "tls")]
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
        check_tls_feature(authorities.is_some())?;
        #[cfg(feature = "tls")]
        let anonymous = |roots| Arc::new(trusting(roots).with_no_client_auth());
        Ok(Access {
            #[cfg(feature = "tls")]
            tls: authorities.map(read_authorities).transpose()?.map(anonymous),
            spellings: passwords
                .map(|path| CredentialFile::load(path, PasswordFile::parse))
                .transpose()?
                .map_or(Vec::new(), |file| file.first().to_vec()),
        })
    }

    /// The password, which each protocol sends in its own way.
    pub fn password(&self) -> Option<&str> {
        self.spellings.first().map(String::as_str)
    }

    /// Puts TLS, if there is an authority to trust, around a stream of the runtime that is connected to `host:port`.
    ///
    /// # Errors
    /// The host is neither a name nor an IP address.
    #[cfg_attr(not(feature = "tls"), expect(unused_variables))]
    pub fn secure(&self, socket: RealStream, address: &str) -> Result<impl Stream + use<>, String> {
        #[cfg(feature = "tls")]
        if let Some(config) = self.tls.clone() {
            return Ok(SecureStream::with_tls(socket, client_of(config, address)?.into()));
        }
        Ok(SecureStream::plain(socket))
    }

    /// Connects to `host:port` and completes the handshake. `timeout` applies to each step after the lookup of the host,
    /// and to later reads and writes.
    ///
    /// # Errors
    /// The replica cannot be reached, or its certificate is not valid for that host.
    pub fn connect(&self, address: &str, timeout: Duration) -> io::Result<BlockingStream> {
        let mut socket = Err(io::Error::other("the host name has no address"));
        for place in NameLookup::of(address).wait(Duration::MAX)? {
            socket = socket.or_else(|_| TcpStream::connect_timeout(&place, timeout));
        }
        let socket = socket.inspect_err(|_| NameLookup::discard(address))?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(timeout))?;
        socket.set_write_timeout(Some(timeout))?;
        #[cfg(feature = "tls")]
        if let Some(config) = self.tls.clone() {
            let mut tls = client_of(config, address).map_err(io::Error::other)?;
            tls.complete_io(&mut Uninterrupted(&socket))?;
            return Ok(BlockingStream::Tls(Box::new(StreamOwned::new(tls, socket))));
        }
        Ok(BlockingStream::Plain(socket))
    }
}

/// A connection that [`Access::connect`] has opened. Interrupted reads and writes are retried within the timeouts of its
/// socket.
pub enum BlockingStream {
    /// Without TLS.
    Plain(TcpStream),
    /// With TLS.
    #[cfg(feature = "tls")]
    Tls(Box<StreamOwned<ClientConnection, TcpStream>>),
}

impl BlockingStream {
    /// The socket, for its timeouts.
    pub fn socket(&self) -> &TcpStream {
        match self {
            BlockingStream::Plain(socket) => socket,
            #[cfg(feature = "tls")]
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
            #[cfg(feature = "tls")]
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
            #[cfg(feature = "tls")]
            BlockingStream::Tls(stream) => {
                rustls::Stream::new(&mut stream.conn, &mut Uninterrupted(&stream.sock)).read(into)
            }
        }
    }
}

/// Returns the password as it is in its file and, if an editor has added to it, without that. A replica may know
/// either.
pub fn spellings(access: &Access) -> &[String] {
    &access.spellings
}

/// Sends the password of a native client, and returns whether it is right. If not, the node closes the connection.
pub fn send_password(stream: &mut BlockingStream, password: &str) -> io::Result<bool> {
    let mut verdict = [0];
    stream.send(&[&(password.len() as u32).to_le_bytes(), password.as_bytes()].concat())?;
    stream.read_exact(&mut verdict)?;
    Ok(verdict == [1])
}

/// Fails if TLS is requested of a build without it.
pub(crate) fn check_tls_feature(is_requested: bool) -> Result<(), String> {
    if is_requested && !cfg!(feature = "tls") {
        return Err(
            "this program was built without TLS: enable the feature `tls` of seedfast-protocol".into()
        );
    }
    Ok(())
}
